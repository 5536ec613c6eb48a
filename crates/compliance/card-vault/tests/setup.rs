//! Initialization, the key file and TLS.

use crate::support::{Fixture, MASTERCARD, VISA};
use connect::Tls;
use connect::http::{self, HttpRequest};
use harness::certificates::{CertificateSpec, TestCa};
use harness::deadlines::TIMEOUT;
use harness::softhsm::{CONFIG_VARIABLE, SoftHsm};
use serde_json::json;
use std::path::Path;
use storage::{DataKey, FileSystem, KeyFile, KeyId, KeyRing, KeyState, ProviderSettings, Storage, StoredKey};

fn write_keys(path: &Path, file: &KeyFile) {
    FileSystem.replace(path, file.to_text().as_bytes()).unwrap();
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_vault_needs_its_own_database_and_a_new_key_file() {
    let fixture = Fixture::empty();
    fixture.assert_fails("serve", "CRD-0013");
    let _ =
        fixture.sql("create schema shanraq; create table shanraq.journal (h bigint) partition by range (h)");
    fixture.assert_fails("init", "CRD-0012");
    fixture.assert_fails("serve", "CRD-0012");
    let _ = fixture.sql("drop schema shanraq cascade");
    assert!(!fixture.path("keys").exists());

    write_keys(&fixture.path("keys"), &KeyFile::new(&DataKey::generate(KeyId(1))));
    fixture.assert_fails("init", "CRD-0014");
    std::fs::remove_file(fixture.path("keys")).unwrap();
    assert_eq!(fixture.run("init").unwrap(), [json!({ "created": true })]);
    assert_eq!(fixture.run("init").unwrap(), [json!({ "created": false })]);
    let _ = fixture.sql("update card_vault.schema_version set version = 2");
    fixture.assert_fails("serve", "CRD-0015");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn tokens_survive_a_rotation_and_a_foreign_stale_or_missing_key_file_is_refused() {
    let fixture = Fixture::initialized();
    let (key, path) = (fixture.create_key("tokenize,detokenize"), fixture.path("keys"));
    let token = fixture.serve().tokenize(&key, VISA).unwrap();
    let original = KeyFile::read(&FileSystem, &path).unwrap();
    for id in [1, 2] {
        write_keys(&path, &KeyFile::new(&DataKey::generate(KeyId(id))));
        fixture.assert_fails("serve", "CRD-0011");
    }

    let mut rotated = original.clone();
    rotated.keys[0].state = KeyState::DecryptOnly;
    rotated
        .keys
        .push(StoredKey::plain(&DataKey::generate(KeyId(2)), KeyState::Current));
    write_keys(&path, &rotated);
    let vault = fixture.serve();
    assert_eq!(vault.tokenize(&key, VISA).unwrap(), token);
    assert_eq!(vault.detokenize(&key, &token).unwrap(), VISA);
    let new_token = vault.tokenize(&key, MASTERCARD).unwrap();
    assert_eq!(vault.detokenize(&key, &new_token).unwrap(), MASTERCARD);
    assert_eq!(
        fixture.sql("select data_key from card_vault.cards order by 1"),
        "1\n2"
    );

    write_keys(&path, &original);
    fixture.assert_fails("serve", "CRD-0011");
    std::fs::remove_file(&path).unwrap();
    fixture.assert_fails("init", "CRD-0011");
    fixture
        .run(&format!("key revoke {}", &key[4..16]))
        .expect("a revocation needs no key file");
}

const WRAP_VARIABLE: &str = "CARD_VAULT_TEST_WRAP";

/// Wraps a key file as `shanraq node keys rewrap` does. It needs a process of its own, because SoftHSM is
/// configured through the environment.
#[test]
#[ignore = "another test starts it as a child process"]
fn subprocess_rewrap() {
    let Ok(arguments) = std::env::var(WRAP_VARIABLE) else {
        return;
    };
    let (path, options) = arguments.split_once(" --to pkcs11 ").unwrap();
    let pairs = options
        .split("--pkcs11-")
        .filter_map(|pair| pair.trim().split_once(' '));
    let provider = ProviderSettings {
        name: "pkcs11".into(),
        values: pairs
            .map(|(name, value)| (name.replace('-', "_"), value.into()))
            .collect(),
    };
    let key = KeyRing::read_file(&FileSystem, Path::new(path))
        .unwrap()
        .current();
    let keys = vec![key_providers::wrap(&provider, &key, KeyState::Current).unwrap()];
    write_keys(
        Path::new(path),
        &KeyFile {
            provider,
            keys,
            is_rotating: false,
        },
    );
}

#[test]
#[ignore = "needs PostgreSQL and SoftHSM"]
fn the_key_can_be_wrapped_by_an_hsm() {
    use harness::deadlines::OutputWithTimeout;
    let (mut fixture, hsm) = (Fixture::initialized(), SoftHsm::create());
    let (key, path) = (fixture.create_key("tokenize,detokenize"), fixture.path("keys"));
    let token = fixture.serve().tokenize(&key, VISA).unwrap();
    let output = std::process::Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "setup::subprocess_rewrap", "--ignored"])
        .env(
            WRAP_VARIABLE,
            format!("{} {}", path.display(), hsm.rewrap_options()),
        )
        .env(CONFIG_VARIABLE, hsm.config_file())
        .output_with_timeout();
    assert!(
        !KeyFile::read(&FileSystem, &path).unwrap().provider.is_file(),
        "{output:?}"
    );
    fixture.environment.push((CONFIG_VARIABLE, hsm.config_file()));
    let vault = fixture.serve();
    assert_eq!(vault.detokenize(&key, &token).unwrap(), VISA);

    // The probe reports what would fail the next start, while the vault keeps serving.
    let working = KeyFile::read(&FileSystem, &path).unwrap();
    let mut broken = working.clone();
    let missing = fixture.path("missing").display().to_string();
    broken.provider.values.insert("pin_file".into(), missing);
    for (file, failing) in [(broken, 1), (working, 0)] {
        write_keys(&path, &file);
        let sample = format!("\nshanraq_key_provider_failing {failing}");
        harness::wait::eventually(|| vault.get("/metrics").1.contains(&sample));
        assert_eq!(vault.detokenize(&key, &token).unwrap(), VISA);
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn plaintext_is_served_only_on_loopback_and_never_beside_tls() {
    let fixture = Fixture::initialized();
    let key = fixture.create_key("tokenize");
    let credentials = TestCa::new("cards").issue(&fixture.path(""), &CertificateSpec::default());
    fixture.configure("listen = '127.0.0.1:0'\n[tls]\ncertificate = 'certificate.pem'\nkey = 'key.pem'");
    let mut vault = fixture.serve();
    assert!(
        http::send(
            &vault.address,
            "/healthz",
            HttpRequest::Get,
            &http::Options::new(TIMEOUT)
        )
        .is_err()
    );
    vault.tls = Tls::On(credentials);
    vault.tokenize(&key, VISA).unwrap();
    vault.stop();

    // Without its key file, the vault cannot go on to listen even if this check were broken.
    std::fs::remove_file(fixture.path("keys")).unwrap();
    fixture.configure("listen = '0.0.0.0:0'");
    fixture.assert_fails("serve", "not loopback");
}
