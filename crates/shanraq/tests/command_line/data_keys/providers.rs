//! Data keys that are wrapped by a real Vault or by SoftHSM.

use super::{copy_key_file, keys, open_accounts, pay, read, states, upload_bundle};
use crate::command_line::backups::ArchiveFixture;
use harness::binary::{CommandOutput, run, shanraq};
use harness::node::Node;
use harness::softhsm::{CONFIG_VARIABLE, PIN, SoftHsm};
use harness::vault::{KEY_PATH, Vault};
use harness::wait::eventually;
use serde_json::json;
use std::fs;
use std::process::Command;
use storage::KeyFile;

fn with_token(hsm: &SoftHsm, line: &str) -> Command {
    let mut command = shanraq();
    command
        .args(line.split(' '))
        .env(CONFIG_VARIABLE, hsm.config_file());
    command
}

fn serve_with_token(fixture: &ArchiveFixture, hsm: &SoftHsm) -> Node {
    let line = format!(
        "serve --json --listen 127.0.0.1:0 --dir {}",
        fixture.path("data").display()
    );
    Node::start_with_log(&mut with_token(hsm, &line), &fixture.path("log"))
}

fn keys_with_token(fixture: &ArchiveFixture, node: &Node, hsm: &SoftHsm, line: &str) -> CommandOutput {
    let (data, address) = (fixture.path("data"), &node.address);
    let line = format!(
        "node keys {line} --json --dir {} --address {address}",
        data.display()
    );
    CommandOutput::capture(&mut with_token(hsm, &line))
}

/// Starts a node that must wait for its provider, and runs `repair` once it does.
fn start_and_repair(
    fixture: &ArchiveFixture,
    start: impl FnOnce() -> Node + Send,
    repair: impl FnOnce(),
) -> Node {
    fs::write(fixture.path("log"), "").unwrap();
    std::thread::scope(|scope| {
        let starting = scope.spawn(start);
        eventually(|| read(fixture, "log").contains("KEY-0006") || starting.is_finished());
        assert!(!starting.is_finished(), "{}", read(fixture, "log"));
        repair();
        starting.join().unwrap()
    })
}

#[test]
#[ignore = "needs Vault"]
fn a_running_node_survives_an_outage_of_vault_and_a_starting_one_waits() {
    let mut vault = Vault::start();
    let fixture = ArchiveFixture::new();
    let node = fixture.serve("data");
    open_accounts(&node);
    keys(&fixture, &node, &format!("rewrap {}", vault.rewrap_options())).json();
    assert_eq!(pay(&node, 1), "created");
    keys(&fixture, &node, "rotate").json();
    fixture.wait_for_archive(&node);
    upload_bundle(&fixture);
    let wrapped = read(&fixture, "data/keys");

    vault.stop();
    assert_eq!([pay(&node, 1), pay(&node, 2)], ["exists", "created"]);
    node.get_text("/healthz/deep");
    keys(&fixture, &node, "rotate").assert_fails(1, &["KEY-0006"]);
    assert_eq!(read(&fixture, "data/keys"), wrapped);
    let status = keys(&fixture, &node, "status");
    assert!(
        status.code == 2 && status.stdout.contains("KEY-0006"),
        "{status:#?}"
    );
    fixture.wait_for_archive(&node);
    let first_log = read(&fixture, "log");
    drop(node);
    run(&format!("node verify --dir {}", fixture.path("data").display())).assert_fails(1, &["KEY-0006"]);

    let node = start_and_repair(
        &fixture,
        || fixture.serve("data"),
        || {
            vault.start_sealed();
            eventually(|| read(&fixture, "log").contains("Vault is sealed"));
            vault.unseal();
        },
    );
    assert_eq!(pay(&node, 2), "exists");
    drop(node);
    let logs = first_log + &read(&fixture, "log");
    copy_key_file(&fixture, "keys");
    fixture.restore("restored", &[]).json();
    assert_eq!(fixture.verified_balance("restored"), 2);

    // The bundle's keys need no provider.
    vault.stop();
    let (recovery_key, out) = (fixture.path("recovery-key"), fixture.path("out"));
    let (url, recovery_key, out) = (fixture.url(), recovery_key.display(), out.display());
    run(&format!(
        "backup unpack --json --from {url} --recovery-key-file {recovery_key} --out {out}"
    ))
    .json();
    let status = run(&format!("node keys status --json --offline --dir {out}")).json();
    assert_eq!(states(&status), ["decrypt-only", "current"]);
    let unwrapped = KeyFile::parse(&read(&fixture, "out/keys")).unwrap();
    assert!(unwrapped.provider.is_file());
    for secret in unwrapped
        .keys
        .iter()
        .map(|key| key.material.clone())
        .chain([vault.token()])
    {
        assert!(!logs.contains(&secret) && !wrapped.contains(&secret));
    }
}

#[test]
#[ignore = "needs Vault and SoftHSM"]
fn keys_move_between_vault_and_an_hsm_and_back_to_the_same_version_2_file() {
    let vault = Vault::start();
    let (fixture, hsm) = (ArchiveFixture::new(), SoftHsm::create());
    let node = serve_with_token(&fixture, &hsm);
    open_accounts(&node);
    let original = read(&fixture, "data/keys");
    let rewrap = |options: &str| keys_with_token(&fixture, &node, &hsm, format!("rewrap {options}").trim());
    let to_vault = vault.rewrap_options();
    for (options, parts) in [
        (
            to_vault.replace("-key ledger", "-key typo"),
            ["KEY-0006", "HTTP 403"],
        ),
        (
            format!("{to_vault} --vault-mount typo"),
            ["KEY-0006", "/v1/typo/encrypt/ledger"],
        ),
        (
            format!("{to_vault} --vault-namespace bank"),
            ["KEY-0006", "/v1/bank/transit/"],
        ),
        (to_vault.replace("/token", "/typo"), ["KEY-0006", "token_file"]),
        (
            to_vault.split(" --vault-ca-file").next().unwrap().to_owned(),
            ["KEY-0006", "certificate"],
        ),
        (to_vault.replace("https://", ""), ["KEY-0009", "address"]),
        ("--vault-key ledger".to_owned(), ["--vault-key", "--to vault"]),
    ] {
        rewrap(&options).assert_fails(1, &parts);
        assert_eq!(read(&fixture, "data/keys"), original);
    }

    assert_eq!(rewrap(&to_vault).json()["provider"], "vault");
    assert!(read(&fixture, "data/keys").contains(" vault:v1:"));
    vault.call(&format!("{KEY_PATH}/rotate"), &json!({}));
    rewrap("").json();
    assert!(read(&fixture, "data/keys").contains(" vault:v2:"));
    vault.call(
        &format!("{KEY_PATH}/config"),
        &json!({ "min_decryption_version": 2 }),
    );
    assert_eq!(pay(&node, 1), "created");

    rewrap(&hsm.rewrap_options()).json();
    drop(vault);
    rewrap(&format!(
        "{} --pkcs11-mechanism aes-key-wrap",
        hsm.rewrap_options()
    ))
    .json();
    let wrapped = KeyFile::parse(&read(&fixture, "data/keys")).unwrap();
    assert_eq!(wrapped.keys[0].material.len(), 2 * 40);
    assert!(node.get_text("/metrics").contains("provider=\"pkcs11\""));
    rewrap("--to file").json();
    assert_eq!(read(&fixture, "data/keys"), original);
    assert_eq!(pay(&node, 1), "exists");
}

#[test]
#[ignore = "needs SoftHSM"]
fn a_token_wraps_rotated_keys_and_a_node_waits_for_the_right_pin() {
    let (fixture, hsm) = (ArchiveFixture::new(), SoftHsm::create());
    let node = serve_with_token(&fixture, &hsm);
    open_accounts(&node);
    let to_token = format!("rewrap {}", hsm.rewrap_options());
    for (right, wrong, setting) in [
        ("-token bank", "-token typo", "token:"),
        ("-key ledger", "-key typo", "key:"),
        (".so ", ".typo ", "module:"),
    ] {
        let line = to_token.replace(right, wrong);
        keys_with_token(&fixture, &node, &hsm, &line).assert_fails(1, &["KEY-0006", setting]);
    }
    keys_with_token(&fixture, &node, &hsm, &to_token).json();
    keys_with_token(&fixture, &node, &hsm, "rotate").json();
    assert_eq!(pay(&node, 1), "created");
    drop(node);

    fs::write(hsm.pin_file(), "a-wrong-pin").unwrap();
    let verify = format!("node verify --json --dir {}", fixture.path("data").display());
    CommandOutput::capture(&mut with_token(&hsm, &verify)).assert_fails(1, &["KEY-0006", "pin_file"]);
    fs::write(fixture.path("pin"), PIN).unwrap();
    let mut with_override = with_token(&hsm, &verify);
    with_override.env("SHANRAQ_PKCS11_PIN_FILE", fixture.path("pin"));
    assert_eq!(CommandOutput::capture(&mut with_override).json()["ok"], true);
    let repair = || fs::rename(fixture.path("pin"), hsm.pin_file()).unwrap();
    let node = start_and_repair(&fixture, || serve_with_token(&fixture, &hsm), repair);
    assert_eq!(pay(&node, 1), "exists");
    let log = read(&fixture, "log");
    assert!(!log.contains(PIN) && !log.contains("a-wrong-pin"), "{log}");
}

#[test]
#[ignore = "needs SoftHSM"]
fn a_rewrap_is_undone_if_the_node_cannot_use_the_new_provider() {
    let (fixture, hsm, other_hsm) = (ArchiveFixture::new(), SoftHsm::create(), SoftHsm::create());
    let node = serve_with_token(&fixture, &other_hsm);
    let original = read(&fixture, "data/keys");
    let line = format!("rewrap --within-seconds 2 {}", hsm.rewrap_options());
    keys_with_token(&fixture, &node, &hsm, &line).assert_fails(1, &["KEY-0013", "KEY-0010"]);
    assert_eq!(read(&fixture, "data/keys"), original);
    eventually(|| keys(&fixture, &node, "status").code == 0);
}
