//! Tests erasure across restores, crashes and the loss of the key store.

use crate::command_line::backups::ArchiveFixture;
use crate::command_line::damage::list_files;
use harness::binary::{CommandOutput, run, shanraq};
use harness::node::Node;
use harness::vault::Vault;
use harness::wait::{eventually, wait_for};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

const ERASE: &str = "privacy person erase --owner 77 --reference R-1 --now --yes --json";
/// A node whose shards run in other processes has no default store, and does not turn privacy on.
const WITHOUT_DEFAULT: &str = "[shard]\nnumber = 0\nadvertise = '127.0.0.1:9'\n";

fn directory_table(fixture: &ArchiveFixture) -> String {
    format!("[privacy]\nkey_store = {:?}\n", fixture.path("store"))
}

/// Books transfer 1 to a person's account 2 and transfer 2 to somebody else's account 3, and closes both accounts.
fn fill(node: &Node) {
    let accounts = [(1, 0), (2, 77), (3, 88)]
        .map(|(id, owner)| json!({ "id": id, "user_data_128": owner, "ledger": 1, "code": 1 }));
    node.post("/v1/accounts", &json!({ "accounts": accounts }).to_string());
    for (id, name) in [(1, "Solvang"), (2, "Lindqvist")] {
        let to = id + 1;
        let accounts = format!("--debit 1 --credit {to} --ledger 1 --code 1");
        node.run_ok(&format!(
            r#"transfer create --id {id} {accounts} --amount 5 --metadata {{"name":"{name}"}}"#
        ));
        node.run_ok(&format!(
            "transfer create --id 1{id} {accounts} --amount 0 --flag pending --flag closing_credit"
        ));
    }
}

/// The name in each of the two transfers, or why it is withheld.
fn names(node: &Node) -> [Value; 2] {
    [1, 2].map(|id| {
        let transfer = node.get(&format!("/v1/transfers/{id}"));
        assert_eq!(transfer["amount"], "5");
        transfer["metadata"]
            .get("name")
            .unwrap_or(&transfer["metadata_withheld"])
            .clone()
    })
}

fn store_contents(fixture: &ArchiveFixture) -> BTreeMap<PathBuf, Vec<u8>> {
    let files = list_files(&fixture.path("store")).into_iter();
    files
        // A file with an extension is still being written.
        .filter(|file| file.extension().is_none())
        .map(|file| (file.clone(), fs::read(file).unwrap()))
        .collect()
}

#[test]
#[ignore = "slow: runs the binary"]
fn no_restore_brings_erased_text_back_or_destroys_a_key_and_proofs_still_verify() {
    let fixture = ArchiveFixture::new();
    let (table, store) = (
        directory_table(&fixture),
        fixture.path("store").display().to_string(),
    );
    let node = fixture.serve_with("data", &table);
    let file = |name: &str| fixture.path(name).display().to_string();
    node.run_ok("privacy enable");
    node.run_ok("audit enable");
    fill(&node);
    fixture.keep_keys();
    fs::write(file("log.key"), node.run_ok("audit key").stdout).unwrap();
    fs::write(file("checkpoint"), node.run_ok("audit checkpoint").stdout).unwrap();
    let checkpoint = format!("--checkpoint {}", file("checkpoint"));
    node.run_ok(&format!(
        "audit prove 1 {checkpoint} --out {}",
        file("1.tlog-proof")
    ));
    assert!(
        node.run_ok("privacy person export --owner 77")
            .stdout
            .contains("Solvang")
    );
    node.run("privacy person erase --owner 77 --reference R-1")
        .assert_fails(1, &["--yes", "1 of them are shared"]);
    assert_eq!(node.run_ok(ERASE).json()["status"], "destroyed");
    node.run_ok("privacy hold suit --owner 88 --reason order");
    node.run_ok(&format!("audit export --out {}", file("export")));
    for evidence in ["1.tlog-proof", "export"] {
        let verified = run(&format!(
            "audit verify {} {checkpoint} --key {}",
            file(evidence),
            file("log.key")
        ));
        assert_eq!(verified.code, 0, "{verified:?}");
    }
    fixture.wait_for_archive(&node);
    drop(node);
    assert_eq!(run(&format!("node verify --dir {}", file("data"))).code, 0);
    let before = store_contents(&fixture);

    let view = fixture.serve_restored(&["--after-transfer", "12", "--key-store", &store]);
    assert_eq!(names(&view), ["erased", "Lindqvist"]);
    let discarded = [
        "--test",
        "--height",
        "1",
        "--key-store",
        &store,
        "--discarded",
        &file("discarded"),
    ];
    fixture.restore("first-block", &discarded).json();
    let list = fs::read_to_string(file("discarded")).unwrap();
    assert!(list.contains("Lindqvist") && !list.contains("Solvang"), "{list}");
    let status = Node::start_in(&fixture.path("first-block")).run("privacy status --json");
    assert!(status.code == 2 && status.stdout.contains("suit"), "{status:?}");
    assert!(status.stdout.contains("`archive.retention`"), "{status:?}");

    fixture
        .restore("earlier", &["--after-transfer", "12", "--key-store", &store])
        .json();
    let node = fixture.serve_with("earlier", &table);
    assert_eq!(names(&node), ["erased", "Lindqvist"]);
    let erase_other = ERASE.replace("77", "88");
    node.run(&erase_other).assert_fails(1, &["legal hold suit"]);
    node.run_ok("privacy release suit");
    assert_eq!(node.run(&erase_other).code, 2);
    let mut drill = shanraq();
    drill.args([
        "node",
        "drill",
        "run",
        "--config",
        &file("node.toml"),
        "--dir",
        &file("earlier"),
    ]);
    fixture.wait_for_archive(&node);
    let drill = CommandOutput::capture(&mut drill);
    assert_eq!(drill.code, 0, "{drill:?}");
    assert!(store_contents(&fixture) == before);
    node.run_ok("privacy adopt --yes");
    eventually(|| node.get("/v1/persons?owner=88")["status"] == "destroyed");
    assert!(store_contents(&fixture) != before);
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_restore_to_before_privacy_was_enabled_still_suppresses_old_text() {
    let fixture = ArchiveFixture::new();
    let node = fixture.serve_with("data", &format!("{}{WITHOUT_DEFAULT}", directory_table(&fixture)));
    fill(&node);
    node.run_ok("privacy enable");
    assert_eq!(node.run_ok(ERASE).json()["status"], "suppressed");
    fixture.wait_for_archive(&node);
    fixture.keep_keys();
    let store = fixture.path("store").display().to_string();
    let view = fixture.serve_restored(&["--after-transfer", "2", "--key-store", &store]);
    assert_eq!(names(&view), ["erased", "Lindqvist"]);
    fixture
        .restore("earlier", &["--test", "--after-transfer", "2"])
        .json();
    assert_eq!(
        names(&Node::start_in(&fixture.path("earlier"))),
        ["erased", "Lindqvist"]
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn money_survives_the_loss_of_the_key_store_and_an_old_copy_of_it_brings_no_key_back() {
    let fixture = ArchiveFixture::new();
    let table = directory_table(&fixture);
    fixture
        .serve_with("data", WITHOUT_DEFAULT)
        .run("privacy enable")
        .assert_fails(1, &["KEY-0020"]);
    let node = fixture.serve_with("data", &table);
    node.run_ok("privacy enable");
    fill(&node);
    let backup = wait_for("the store has every key", || {
        Some(store_contents(&fixture)).filter(|files| files.len() == 257)
    });
    node.run_ok(ERASE);
    let destroyed = store_contents(&fixture);
    drop(node);

    fs::remove_dir_all(fixture.path("store")).unwrap();
    let node = fixture.serve_with("data", &table);
    assert_eq!(names(&node), ["erased", "key_unavailable"]);
    assert_eq!(node.get("/v1/accounts/3")["credits_posted"], "5");
    node.run_ok("account create --id 4 --ledger 1 --code 1");
    let pay =
        |id: u32| format!("transfer create --id {id} --debit 1 --credit 4 --ledger 1 --code 1 --amount 1");
    node.run_ok(&pay(20));
    let with_text = json!({ "debit_account_id": 1, "credit_account_id": 4, "amount": 1, "ledger": 1, "code": 1, "metadata": { "a": 1 } });
    assert_eq!(
        node.request("", "PUT", "/v1/transfers/21", &with_text).1["code"],
        "API-0069"
    );
    assert_eq!(node.run("privacy status").code, 2);

    let copy = fixture.path("copy");
    fs::create_dir(&copy).unwrap();
    for (file, bytes) in &backup {
        fs::write(copy.join(file.file_name().unwrap()), bytes).unwrap();
    }
    fs::rename(copy, fixture.path("store")).unwrap();
    eventually(|| names(&node) == ["erased", "Lindqvist"] && store_contents(&fixture) == destroyed);
    node.run("privacy enable --replace-lost-keys --yes")
        .assert_fails(1, &["not lost"]);
    drop(node);

    fs::remove_dir_all(fixture.path("store")).unwrap();
    let node = fixture.serve_with("data", &table);
    node.run_ok("privacy enable --replace-lost-keys --yes");
    assert_eq!(node.request("", "PUT", "/v1/transfers/21", &with_text).0, 201);
    assert_eq!(names(&node), ["erased", "key_unavailable"]);
}

#[test]
#[ignore = "needs Vault"]
fn a_destruction_in_vault_resumes_after_an_outage_and_a_crash_and_leaves_no_earlier_version() {
    let mut vault = Vault::start();
    let (fixture, table) = (ArchiveFixture::new(), vault.privacy_table());
    let node = fixture.serve_with("data", &table);
    node.run_ok("privacy enable");
    fill(&node);
    vault.stop();
    assert_eq!(names(&node), ["Solvang", "Lindqvist"]);
    assert_eq!(node.run(ERASE).code, 2);
    drop(node);
    vault.start_sealed();
    let node = fixture.serve_with("data", &table);
    assert_eq!(names(&node), ["erased", "key_unavailable"]);
    vault.unseal();
    eventually(|| node.get("/v1/persons?owner=77")["status"] == "destroyed");
    assert_eq!(names(&node), ["erased", "Lindqvist"]);

    let objects = vault.read("accounts/metadata/main?list=true").unwrap();
    let names = objects["data"]["keys"].as_array().unwrap().iter();
    let first_versions = names.map(|name| {
        vault.read(&format!(
            "accounts/data/main/{}?version=1",
            name.as_str().unwrap()
        ))
    });
    let missing: Vec<String> = first_versions.filter_map(Result::err).collect();
    assert!(
        missing.len() == 1 && missing[0].contains(r#""destroyed":true"#),
        "{missing:?}"
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_refused_card_number_reaches_neither_the_journal_nor_the_audit_records_nor_the_log() {
    const CARD: &str = "5555555555554444";
    let fixture = ArchiveFixture::new();
    let node = fixture.serve_with("data", "[log]\nlevel = \"debug\"\n");
    node.run_ok("audit enable");
    node.run_ok("privacy card-numbers refuse");
    fill(&node);
    let pay = format!(
        r#"transfer create --id 9 --debit 1 --credit 2 --ledger 1 --code 1 --amount 5 --metadata {{"a":"{CARD}"}}"#
    );
    for line in [pay, format!("account describe 1 --name {CARD}")] {
        let refused = node.run(&line);
        refused.assert_fails(1, &["holds a card number"]);
        assert!(!refused.stderr.contains(CARD));
    }
    node.run(&format!("account search x{CARD}"));
    eventually(|| {
        node.run_ok("audit search --json")
            .stdout
            .contains("searchAccounts")
    });
    fixture.wait_for_archive(&node);
    fixture.keep_keys();
    let list = fixture.path("list").display().to_string();
    fixture
        .restore("copy", &["--test", "--height", "1", "--discarded", &list])
        .json();
    let texts = [
        fs::read_to_string(list).unwrap(),
        node.run_ok("audit search --json").stdout,
        node.get_text("/v1/accounts/1"),
        fs::read_to_string(fixture.path("log")).unwrap(),
    ];
    assert!(
        texts[0].contains("Solvang") && !texts.concat().contains(CARD),
        "{texts:#?}"
    );
}

#[test]
#[ignore = "needs Vault"]
fn a_vault_mount_that_would_lose_or_keep_keys_is_refused() {
    let vault = Vault::start();
    let (fixture, table) = (ArchiveFixture::new(), vault.privacy_table());
    let node = fixture.serve_with("data", &table);
    vault.call("accounts/config", &json!({ "delete_version_after": "1h" }));
    node.run("privacy enable")
        .assert_fails(1, &["delete_version_after"]);
    vault.call(
        "accounts/config",
        &json!({ "delete_version_after": "0s", "cas_required": true }),
    );
    node.run_ok("privacy enable");
    fill(&node);
    node.run_ok(ERASE);
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_restore_that_cannot_read_later_holds_holds_everything() {
    let fixture = ArchiveFixture::new();
    let table = directory_table(&fixture);
    let node = fixture.serve_with("data", &table);
    node.run_ok("privacy enable");
    fill(&node);
    fixture.keep_keys();
    fixture.wait_for_archive(&node);
    node.run_ok(&format!(
        "node keys rotate --key-file {}",
        fixture.path("data/keys").display()
    ));
    node.run_ok(ERASE);
    fixture.wait_for_archive(&node);
    drop(node);
    let restored = fixture.restore("earlier", &["--test", "--after-transfer", "12"]);
    assert!(
        restored.code == 0 && restored.stderr.contains("incomplete_restore"),
        "{restored:?}"
    );
    let mut serve = shanraq();
    serve
        .args(["serve", "--json", "--listen", "127.0.0.1:0", "--dir"])
        .arg(fixture.path("earlier"));
    let node = Node::start_with_log(
        serve.arg("--key-store").arg(fixture.path("store")),
        &fixture.path("log"),
    );
    assert_eq!(names(&node), ["erased", "Lindqvist"]);
    assert_eq!(node.get("/v1/persons?owner=77")["status"], "destroyed");
    node.run(&ERASE.replace("77", "88"))
        .assert_fails(1, &["incomplete_restore"]);
}
