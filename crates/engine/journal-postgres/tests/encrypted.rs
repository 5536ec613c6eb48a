//! Tests against a PostgreSQL server that requires TLS 1.3 and password authentication.

use crate::common;
use harness::certificates;

use certificates::{CertificateSpec, TestCa};
use common::Fixture;
use connect::Tls;
use connect::tls::{Credentials, TlsPaths};
use journal::Journal as _;
use journal_postgres::{ConnectOptions, PostgresJournal, PostgresOptions, PostgresReader};

#[test]
#[ignore = "needs PostgreSQL"]
fn journal_works_over_tls_and_rejects_plaintext_and_untrusted_servers() {
    let fixture = Fixture::start(0);
    let (ca, certificate_directory) = (TestCa::new("bank"), tempfile::tempdir().unwrap());
    let paths = ca.write(certificate_directory.path(), &CertificateSpec::default());
    let server = &fixture.servers.primary;
    server.set_setting("ssl_min_protocol_version", "TLSv1.3");
    server.enable_tls(|folder| _ = ca.write(folder, &CertificateSpec::default()));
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

#[test]
#[ignore = "needs PostgreSQL"]
fn an_expected_name_replaces_the_host_name_but_not_the_ca() {
    let fixture = Fixture::start(0);
    let (server, ca) = (&fixture.servers.primary, TestCa::new("instance"));
    let spec = CertificateSpec {
        names: &["localhost"],
        uri: "shanraq:node/bank:ledger",
        ..CertificateSpec::default()
    };
    server.enable_tls(|folder| _ = ca.write(folder, &spec));
    let files = tempfile::tempdir().unwrap();
    for (name, ca) in [("own", &ca), ("other", &TestCa::new("somebody"))] {
        std::fs::write(files.path().join(name), &ca.pem).unwrap();
    }
    for (ca, parameter, refusal) in [
        ("own", "sslservername=bank:ledger", None),
        ("own", "sslservername=localhost", None),
        ("own", "", Some("not valid for name")),
        (
            "own",
            "sslservername=bank:other",
            Some("its common name is \"bank:ledger\""),
        ),
        ("own", "sslservername=127.0.0.2", Some("its common name is")),
        ("other", "sslservername=bank:ledger", Some("UnknownIssuer")),
    ] {
        let url = format!(
            "postgresql://test_writer@127.0.0.1/shanraq?sslmode=verify-ca&sslrootcert={}&{parameter}",
            files.path().join(ca).display()
        );
        let options = ConnectOptions {
            tls: ConnectOptions::from_url(&url).unwrap().tls,
            ..fixture.user_options("writer")
        };
        let error = PostgresReader::open(options, common::SHARD, common::keys()).err();
        match (error.map(|it| error_chain(&it)), refusal) {
            (None, None) => {}
            (Some(error), Some(refusal)) if error.contains(refusal) => {}
            (error, _) => panic!("{ca} {parameter}: {error:?}"),
        }
    }
    let plaintext = ConnectOptions::from_url("postgresql://test_writer@127.0.0.1/shanraq?sslservername=a");
    assert_eq!(plaintext.unwrap_err().field, "sslservername");
}

/// Formats an error with its chain of sources.
fn error_chain(error: &dyn std::error::Error) -> String {
    match error.source() {
        Some(source) => format!("{error}: {}", error_chain(source)),
        None => error.to_string(),
    }
}
