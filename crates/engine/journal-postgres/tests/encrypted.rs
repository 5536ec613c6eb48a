//! Tests against a PostgreSQL server that requires TLS 1.3 and password authentication.

use crate::common;
use harness::certificates;

use certificates::{CertificateSpec, TestCa};
use common::Fixture;
use connect::Tls;
use connect::tls::{Credentials, TlsPaths};
use journal::Journal as _;
use journal_postgres::{ConnectOptions, PostgresJournal, PostgresOptions, PostgresReader};
use std::os::unix::fs::{MetadataExt as _, chown};

#[test]
#[ignore = "needs PostgreSQL"]
fn journal_works_over_tls_and_rejects_plaintext_and_untrusted_servers() {
    let fixture = Fixture::start(0);
    let (ca, certificate_directory) = (TestCa::new("bank"), tempfile::tempdir().unwrap());
    let paths = ca.write(certificate_directory.path(), &CertificateSpec::default());
    let server = &fixture.servers.primary;
    let owner = std::fs::metadata(&server.data_directory).unwrap();
    for name in ["certificate.pem", "key.pem"] {
        let server_copy = server.data_directory.join(name);
        std::fs::copy(certificate_directory.path().join(name), &server_copy).unwrap();
        chown(&server_copy, Some(owner.uid()), Some(owner.gid())).unwrap();
    }
    for (name, value) in [
        ("ssl_cert_file", "certificate.pem"),
        ("ssl_key_file", "key.pem"),
        ("ssl_min_protocol_version", "TLSv1.3"),
        ("ssl", "on"),
    ] {
        server.set_setting(name, value);
    }
    let rules = "local all all scram-sha-256\nhostssl all all 127.0.0.1/32 scram-sha-256\n";
    std::fs::write(server.data_directory.join("pg_hba.conf"), rules).unwrap();
    // Changing any setting triggers the reload of pg_hba.conf.
    server.set_setting("work_mem", "5MB");

    let client_paths = TlsPaths { own: None, ..paths };
    let options_with = |tls| PostgresOptions {
        connect: ConnectOptions {
            tls,
            ..fixture.user_options("writer")
        },
        ..fixture.options()
    };
    let tls = Tls::On(Credentials::read(client_paths.clone()).unwrap());
    let journal = PostgresJournal::open(options_with(tls.clone()), common::keys()).unwrap();
    assert_eq!(journal.head().height.0, 0);
    let tls_versions_sql = "select string_agg(distinct version, ',') from pg_stat_ssl join pg_stat_activity using (pid) \
                    where usename = 'test_writer'";
    assert_eq!(fixture.sql(tls_versions_sql), "TLSv1.3");
    let options = options_with(tls);
    PostgresReader::open(options.connect, options.shard, common::keys()).unwrap();

    let rejection_message = |tls| {
        let opened = PostgresJournal::open(options_with(tls), common::keys());
        error_chain(&opened.err().expect("the connection is rejected"))
    };
    let error = rejection_message(Tls::Off);
    assert!(error.contains("no encryption"), "{error}");
    let other_ca_files = tempfile::tempdir().unwrap();
    let other_ca_paths = TestCa::new("somebody").write(other_ca_files.path(), &CertificateSpec::default());
    let error = rejection_message(Tls::On(
        Credentials::read(TlsPaths {
            own: None,
            ..other_ca_paths
        })
        .unwrap(),
    ));
    assert!(error.contains("UnknownIssuer"), "{error}");
}

/// Formats an error with its chain of sources.
fn error_chain(error: &dyn std::error::Error) -> String {
    match error.source() {
        Some(source) => format!("{error}: {}", error_chain(source)),
        None => error.to_string(),
    }
}
