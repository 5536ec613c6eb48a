//! Tests the CA store against OpenSSL, which most services in a cluster use.

use pki::{Identity, IssuedCertificate, PemFile, RenewalKey, Role, RotationStage, Store, Subject};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::{Duration, SystemTime};
use tempfile::TempDir;

const DAY: Duration = Duration::from_secs(24 * 3600);

fn openssl(arguments: &[&str]) -> Output {
    Command::new("openssl")
        .args(arguments)
        .output()
        .expect("openssl runs")
}

fn path_str(path: &Path) -> &str {
    path.to_str().expect("the path is valid UTF-8")
}

/// Whether a service with the TLS files of `verifier` accepts the certificate of `peer`.
fn is_trusted(verifier: &IssuedCertificate, peer: &IssuedCertificate, purpose: &str) -> bool {
    let (verifier_directory, peer_directory) = (&verifier.directory, &peer.directory);
    let [authorities, crl_file] =
        ["authorities.pem", "revoked.pem"].map(|name| verifier_directory.join(name));
    let certificate = peer_directory.join("certificate.pem");
    let output = openssl(&[
        "verify",
        "-CAfile",
        path_str(&authorities),
        "-CRLfile",
        path_str(&crl_file),
        "-crl_check_all",
        "-purpose",
        purpose,
        "-x509_strict",
        path_str(&certificate),
    ]);
    output.status.success()
}

fn issue(store: &Store, role: Role, name: &str) -> IssuedCertificate {
    let names = vec!["127.0.0.2".parse().unwrap()];
    let subject = Subject::new(Identity::new(role, name).unwrap(), &names);
    store.issue(&subject, SystemTime::now()).unwrap()
}

fn create_store() -> (TempDir, Store) {
    let directory = tempfile::tempdir().unwrap();
    let store = Store::create(&directory.path().join("pki"), "books", 30, SystemTime::now()).unwrap();
    (directory, store)
}

#[test]
#[ignore = "needs OpenSSL"]
fn services_trust_each_other_until_one_is_revoked() {
    let (_directory, store) = create_store();
    let (node, etcd) = (issue(&store, Role::Node, "h1"), issue(&store, Role::Etcd, "h1"));
    for purpose in ["sslserver", "sslclient"] {
        assert!(is_trusted(&node, &etcd, purpose), "{purpose}");
    }
    let names: Vec<String> = node.certificate.names.iter().map(ToString::to_string).collect();
    assert_eq!(
        names,
        ["h1.books.shanraq", "127.0.0.2", "localhost", "127.0.0.1", "::1"]
    );
    assert_eq!(node.certificate.identity.as_ref(), Some(&node.identity));

    assert_eq!(store.revoke(&etcd.identity, SystemTime::now()).unwrap(), 1);
    assert!(!is_trusted(&node, &etcd, "sslclient"));
    assert!(is_trusted(&etcd, &node, "sslclient"));
    assert!(store.find(&etcd.identity).unwrap().unwrap().is_revoked);
    let reissued = issue(&store, Role::Etcd, "h1");
    assert!(
        is_trusted(&node, &reissued, "sslserver"),
        "a new certificate is trusted"
    );
}

#[test]
#[ignore = "needs OpenSSL"]
fn revocation_includes_earlier_certificates() {
    let (directory, store) = create_store();
    let first = issue(&store, Role::Client, "importer");
    let first_copy = directory.path().join("kept.pem");
    fs::copy(first.directory.join("certificate.pem"), &first_copy).unwrap();
    let renewed = store.renew(&first, RenewalKey::New, SystemTime::now()).unwrap();
    assert_eq!(renewed.certificate.names, first.certificate.names);
    assert_ne!(renewed.certificate.public_key, first.certificate.public_key);
    let with_same_key = store
        .renew(&renewed, RenewalKey::Same, SystemTime::now())
        .unwrap();
    assert_eq!(
        with_same_key.certificate.public_key,
        renewed.certificate.public_key
    );
    assert!(
        store.tls_files(&with_same_key.identity).unwrap().is_some(),
        "the key matches the certificate"
    );
    assert_eq!(store.revoke(&first.identity, SystemTime::now()).unwrap(), 3);
    assert_eq!(store.revoke(&first.identity, SystemTime::now()).unwrap(), 0);
    let crl_file = first.directory.join("revoked.pem");
    let authorities = first.directory.join("authorities.pem");
    let output = openssl(&[
        "verify",
        "-CAfile",
        path_str(&authorities),
        "-CRLfile",
        path_str(&crl_file),
        "-crl_check",
        path_str(&first_copy),
    ]);
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("revoked"),
        "{output:?}"
    );
}

#[test]
#[ignore = "needs OpenSSL"]
fn services_trust_each_other_throughout_a_ca_rotation() {
    let (directory, store) = create_store();
    let initial = [issue(&store, Role::Node, "h1"), issue(&store, Role::Node, "h2")];
    // Copies the files of a host that has not received the update yet.
    let snapshot_files = |issued: &IssuedCertificate, step: &str| {
        let to = directory.path().join(step).join(issued.identity.name());
        copy_files(&issued.directory, &to);
        IssuedCertificate {
            directory: to,
            ..issued.clone()
        }
    };
    let (now, all_issued) = (SystemTime::now(), |store: &Store| {
        store.issued_certificates().unwrap()
    });
    let mut old: Vec<IssuedCertificate> = initial.iter().map(|issued| snapshot_files(issued, "0")).collect();
    let mut store = store;
    for step in ["1", "2", "3"] {
        store = match step {
            "1" => store.begin_rotation(30, now).unwrap(),
            "2" => store.switch_to_next_ca(RenewalKey::New, now).unwrap(),
            _ => store.finish_rotation(now).unwrap(),
        };
        let new: Vec<IssuedCertificate> = all_issued(&store)
            .iter()
            .map(|issued| snapshot_files(issued, step))
            .collect();
        for (old, new) in old.iter().zip(new.iter().rev()) {
            assert!(
                is_trusted(old, new, "sslserver") && is_trusted(new, old, "sslclient"),
                "step {step}"
            );
        }
        old = new;
    }
    assert!(matches!(store.stage(), RotationStage::Idle));
    assert!(!is_trusted(
        &old[0],
        &with_directory(&directory, "0/h2", &initial[1]),
        "sslserver"
    ));
}

#[test]
#[ignore = "needs OpenSSL"]
fn certificate_capped_by_ca_expiry_regains_its_validity_under_the_next_ca() {
    let (directory, store) = create_store();
    let now = SystemTime::now();
    let subject = |name: &str, days| Subject {
        validity_days: days,
        ..Subject::new(Identity::new(Role::Node, name).unwrap(), &[])
    };
    // The CA itself is valid for 30 days.
    for (name, days) in [("h1", 365), ("h2", 90), ("h3", 7)] {
        store.issue(&subject(name, days), now).unwrap();
    }
    let days_left = |store: &Store| -> Vec<u64> {
        let all = store.issued_certificates().unwrap();
        let left = all
            .iter()
            .map(|issued| issued.certificate.not_after.duration_since(now).unwrap());
        left.map(|left| (left.as_secs() + 60) / (24 * 3600)).collect()
    };
    assert_eq!(days_left(&store), [30, 30, 7]);
    let store = store
        .begin_rotation(3650, now)
        .unwrap()
        .switch_to_next_ca(RenewalKey::New, now)
        .unwrap();
    assert_eq!(days_left(&store), [365, 90, 7]);

    // Earlier versions did not record the requested validity.
    let register = directory.path().join("pki/register");
    let text = fs::read_to_string(&register).unwrap();
    let without_days = |line: &str| line.rsplit_once(' ').unwrap().0.to_owned() + "\n";
    fs::write(&register, text.lines().map(without_days).collect::<String>()).unwrap();
    for issued in store.issued_certificates().unwrap() {
        store.renew(&issued, RenewalKey::Same, now).unwrap();
    }
    assert_eq!(days_left(&store), [365, 90, 7]);
}

fn with_directory(directory: &TempDir, subdirectory: &str, issued: &IssuedCertificate) -> IssuedCertificate {
    IssuedCertificate {
        directory: directory.path().join(subdirectory),
        ..issued.clone()
    }
}

fn copy_files(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let path = entry.unwrap().path();
        fs::copy(&path, to.join(path.file_name().unwrap())).unwrap();
    }
}

#[test]
#[ignore = "needs OpenSSL"]
fn previous_ca_cannot_be_retired_while_its_certificates_are_in_use() {
    let (_directory, store) = create_store();
    let old = issue(&store, Role::Node, "h1");
    let (certificate, key) = (
        old.directory.join("certificate.pem"),
        old.directory.join("key.pem"),
    );
    let old_files = [&certificate, &key].map(|path| fs::read(path).unwrap());
    let store = store.begin_rotation(30, SystemTime::now()).unwrap();
    let store = store
        .switch_to_next_ca(RenewalKey::New, SystemTime::now())
        .unwrap();
    // Simulates a renewal that did not take effect.
    fs::write(&certificate, &old_files[0]).unwrap();
    fs::write(&key, &old_files[1]).unwrap();
    let message = store.finish_rotation(SystemTime::now()).unwrap_err().to_string();
    assert!(
        message.starts_with("PKI-0004") && message.contains("renew node/h1"),
        "{message}"
    );
}

#[test]
#[ignore = "needs OpenSSL"]
fn ca_is_never_overwritten_and_its_key_must_be_private() {
    let (directory, store) = create_store();
    let ca_directory = directory.path().join("pki");
    let name = store.signing_ca().certificate().name.clone();
    drop(store);
    let message = Store::create(&ca_directory, "books", 30, SystemTime::now())
        .unwrap_err()
        .to_string();
    assert!(
        message.starts_with("PKI-0004") && message.contains("already contains"),
        "{message}"
    );
    assert_eq!(
        Store::open(&ca_directory)
            .unwrap()
            .signing_ca()
            .certificate()
            .name,
        name
    );
    let key = ca_directory.join("authority.pem");
    assert_eq!(fs::metadata(&key).unwrap().permissions().mode() & 0o777, 0o600);
    fs::set_permissions(&key, fs::Permissions::from_mode(0o640)).unwrap();
    let message = Store::open(&ca_directory).unwrap_err().to_string();
    assert!(
        message.contains("authority.pem") && message.contains("640"),
        "{message}"
    );
}

#[test]
#[ignore = "needs OpenSSL"]
fn certificates_expire_with_their_ca_and_an_expired_ca_cannot_sign() {
    let (_directory, store) = create_store();
    let authority = store.signing_ca();
    let subject = Subject::new(Identity::new(Role::Node, "h1").unwrap(), &[]);
    let issued = store.issue(&subject, SystemTime::now()).unwrap();
    assert_eq!(issued.certificate.not_after, authority.certificate().not_after);
    let message = store
        .issue(&subject, SystemTime::now() + 31 * DAY)
        .unwrap_err()
        .to_string();
    assert!(
        message.starts_with("PKI-0004") && message.contains("expired"),
        "{message}"
    );
}

/// Generates a key and a signing request with OpenSSL.
fn generate_csr(directory: &Path, key_options: &str) -> (PathBuf, PathBuf) {
    let [key_file, request] = ["own.key", "own.csr"].map(|name| directory.join(name));
    let key_arguments: Vec<&str> = key_options.split(' ').collect();
    let arguments = [&["genpkey", "-out", path_str(&key_file)], &key_arguments[..]].concat();
    assert!(openssl(&arguments).status.success());
    let csr_arguments = [
        "req",
        "-new",
        "-key",
        path_str(&key_file),
        "-subj",
        "/CN=root",
        "-addext",
        "subjectAltName=DNS:everybody",
        "-out",
    ];
    assert!(
        openssl(&[&csr_arguments[..], &[path_str(&request)]].concat())
            .status
            .success()
    );
    (key_file, request)
}

#[test]
#[ignore = "needs OpenSSL"]
fn csr_is_signed_for_the_given_subject_not_the_requested_one() {
    for key_options in [
        "-algorithm EC -pkeyopt ec_paramgen_curve:P-384",
        "-algorithm RSA",
        "-algorithm ED25519",
    ] {
        let (directory, store) = create_store();
        let (key, request) = generate_csr(directory.path(), key_options);
        let subject = Subject::new(Identity::new(Role::Client, "importer").unwrap(), &[]);
        let requested_keys = PemFile::read(&request).unwrap().csr_public_keys;
        let issued = store
            .issue_for_key(&subject, &requested_keys[0], SystemTime::now())
            .unwrap();
        assert_eq!(issued.certificate.name, "client/importer");
        assert_eq!(
            issued.certificate.names.len(),
            1,
            "{:?}",
            issued.certificate.names
        );
        assert_eq!(
            PemFile::read(&key).unwrap().public_keys,
            std::slice::from_ref(&issued.certificate.public_key),
            "{key_options}"
        );
        assert!(!issued.directory.join("key.pem").exists());
        let renewed = store.renew(&issued, RenewalKey::New, SystemTime::now()).unwrap();
        assert_eq!(
            renewed.certificate.public_key, issued.certificate.public_key,
            "a key that is stored elsewhere cannot be regenerated"
        );
    }
}

#[test]
#[ignore = "needs OpenSSL"]
fn pem_files_are_read_in_any_common_encoding() {
    let (directory, store) = create_store();
    let issued = issue(&store, Role::Node, "h1");
    let read = |name: &str| fs::read_to_string(issued.directory.join(name)).unwrap();
    let pem_text = format!(
        "Bag Attributes: x\n{}{}{}",
        read("certificate.pem"),
        read("authorities.pem"),
        read("key.pem")
    );
    let utf16: Vec<u8> = format!("\u{feff}{pem_text}")
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    let encodings = [
        pem_text.clone().into_bytes(),
        pem_text.replace('\n', "\r\n").into_bytes(),
        format!("\u{feff}{pem_text}").into_bytes(),
        utf16,
        pem_text.trim_end().as_bytes().to_vec(),
    ];
    let file = directory.path().join("saved.pem");
    for bytes in encodings {
        fs::write(&file, &bytes).unwrap();
        let read = PemFile::read(&file).unwrap();
        assert_eq!(read.certificates.len(), 2);
        assert_eq!(
            read.public_keys,
            std::slice::from_ref(&issued.certificate.public_key)
        );
    }
    // SEC1, OpenSSL's traditional key format.
    let key = issued.directory.join("key.pem");
    assert!(
        openssl(&["ec", "-in", path_str(&key), "-out", path_str(&file)])
            .status
            .success()
    );
    assert!(
        fs::read_to_string(&file)
            .unwrap()
            .contains("BEGIN EC PRIVATE KEY")
    );
    assert_eq!(
        PemFile::read(&file).unwrap().public_keys,
        std::slice::from_ref(&issued.certificate.public_key)
    );
}

#[test]
#[ignore = "needs OpenSSL"]
fn non_pem_file_is_rejected_with_a_conversion_command() {
    let (directory, store) = create_store();
    let issued = issue(&store, Role::Node, "h1");
    let [certificate, key] = ["certificate.pem", "key.pem"].map(|name| issued.directory.join(name));
    let (certificate, key, file) = (
        path_str(&certificate),
        path_str(&key),
        directory.path().join("other"),
    );
    let out = path_str(&file);
    let conversions: [(&[&str], &str); 4] = [
        (
            &["x509", "-in", certificate, "-outform", "DER", "-out", out],
            "openssl x509 -inform DER",
        ),
        (
            &[
                "pkcs12",
                "-export",
                "-in",
                certificate,
                "-inkey",
                key,
                "-passout",
                "pass:x",
                "-out",
                out,
            ],
            "openssl pkcs12",
        ),
        (
            &[
                "pkey",
                "-in",
                key,
                "-aes256",
                "-passout",
                "pass:secret",
                "-out",
                out,
            ],
            "key is encrypted",
        ),
        (
            &["crl2pkcs7", "-nocrl", "-certfile", certificate, "-out", out],
            "openssl pkcs7",
        ),
    ];
    for (arguments, expected) in conversions {
        assert!(openssl(arguments).status.success(), "{arguments:?}");
        let message = PemFile::read(&file).unwrap_err().to_string();
        assert!(message.contains(expected) && message.contains(out), "{message}");
    }
    fs::write(&file, "certificate = 1\n").unwrap();
    let message = PemFile::read(&file).unwrap_err().to_string();
    assert!(
        message.starts_with("PKI-0002") && message.contains("no PEM"),
        "{message}"
    );
}
