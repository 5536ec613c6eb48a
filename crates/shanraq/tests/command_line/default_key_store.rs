//! Tests that a ledger with default settings can erase a name, and keeps the others when its disk is lost.

use super::backups::ArchiveFixture;
use super::damage::{is_in_folder, list_files};
use harness::binary::{CommandOutput, shanraq};
use harness::files::copy_directory;
use harness::node::Node;
use harness::wait::eventually;
use serde_json::{Value, json};
use std::fs;

const ERASE: &str = "privacy person erase --account 2 --reference R-1 --now --yes --json";

fn run(fixture: &ArchiveFixture, line: &str) -> CommandOutput {
    CommandOutput::capture(shanraq().args(line.split(' ')).current_dir(fixture.path("")))
}

/// Names accounts 2 and 3, closes the first of them, and stores a bundle whose key is in the file `recovery-key`.
fn fill(fixture: &ArchiveFixture, node: &Node) {
    for (id, name) in [(1, "Till"), (2, "Solvang"), (3, "Lindqvist")] {
        node.run_ok(&format!("account create --id {id} --ledger 1 --code 1"));
        node.call(
            "PUT",
            &format!("/v1/accounts/{id}/label"),
            &json!({ "name": name }),
        );
    }
    node.run_ok("transfer create --id 1 --debit 2 --credit 1 --ledger 1 --code 1 --amount 0 --flag pending --flag closing_debit");
    fixture.wait_for_archive(node);
    let bundle = run(fixture, "backup bundle --json --to archive --key-file data/keys").json();
    fs::write(
        fixture.path("recovery-key"),
        bundle["recovery_key"][0].as_str().unwrap(),
    )
    .unwrap();
}

fn names(node: &Node) -> [Value; 2] {
    [2, 3].map(|id| node.get(&format!("/v1/accounts/{id}"))["name"].take())
}

fn key_copies(fixture: &ArchiveFixture) -> Vec<std::path::PathBuf> {
    let files = list_files(&fixture.path("archive")).into_iter();
    files.filter(|it| is_in_folder(it, "account-keys")).collect()
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_archive_and_the_recovery_key_give_every_name_but_an_erased_one() {
    let fixture = ArchiveFixture::new();
    let node = fixture.serve("data");
    fill(&fixture, &node);
    copy_directory(&fixture.path("archive"), &fixture.path("earlier"));
    let before = key_copies(&fixture);
    assert_eq!(node.run_ok(ERASE).json()["status"], "destroyed");
    let after = key_copies(&fixture);
    assert!(
        before.len() == 1 && after.len() == 1 && before != after,
        "{before:?} {after:?}"
    );
    fixture.wait_for_archive(&node);
    drop(node);
    fs::copy(fixture.path("data/keys"), fixture.path("keys")).unwrap();
    fs::remove_dir_all(fixture.path("data")).unwrap();

    run(
        &fixture,
        "backup restore --json --test --from earlier --key-file keys --to stolen",
    )
    .json();
    assert_eq!(
        names(&Node::start_in(&fixture.path("stolen"))),
        [Value::Null, Value::Null]
    );
    fixture
        .restore("restored", &[])
        .assert_fails(1, &["account-keys", "--without-names"]);

    run(
        &fixture,
        "backup unpack --json --from archive --recovery-key-file recovery-key --out bundle",
    )
    .json();
    run(
        &fixture,
        "backup restore --json --from archive --key-file bundle/keys --to restored",
    )
    .json();
    run(&fixture, "serve --dir restored --listen 127.0.0.1:0").assert_fails(1, &["backups would stop"]);
    assert_eq!(
        names(&fixture.serve("restored")),
        [Value::Null, json!("Lindqvist")]
    );
    // Without the journal's record of the erasure, the name is still gone, because its key is.
    run(
        &fixture,
        "backup restore --json --test --from earlier --key-file bundle/keys --to past",
    )
    .json();
    assert_eq!(
        names(&Node::start_in(&fixture.path("past"))),
        [Value::Null, json!("Lindqvist")]
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn an_erasure_is_not_complete_while_the_archive_keeps_an_older_copy() {
    let fixture = ArchiveFixture::new();
    let node = fixture.serve("data");
    fill(&fixture, &node);
    fs::rename(fixture.path("archive"), fixture.path("away")).unwrap();
    let erasure = std::thread::scope(|scope| {
        let erasure = scope.spawn(|| node.run(ERASE));
        eventually(|| {
            node.get("/v1/privacy")["key_store_error"]
                .to_string()
                .contains("older copy")
        });
        assert_eq!(node.get("/v1/privacy")["completed_erasures"], 0);
        fs::rename(fixture.path("away"), fixture.path("archive")).unwrap();
        erasure.join().unwrap()
    });
    eventually(|| node.get("/v1/privacy")["completed_erasures"] == 1);
    assert_eq!(key_copies(&fixture).len(), 1, "{erasure:?}");
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_keys_move_to_a_store_that_is_named_later_and_leave_no_copy() {
    let fixture = ArchiveFixture::new();
    fill(&fixture, &fixture.serve("data"));
    let node = fixture.serve_with(
        "data",
        &format!("[privacy]\nkey_store = {:?}\n", fixture.path("store")),
    );
    assert_eq!(names(&node), ["Solvang", "Lindqvist"]);
    assert!(
        list_files(&fixture.path("data/account-keys")).len() <= 1,
        "only the set's id may stay"
    );
    assert_eq!(node.run_ok(ERASE).json()["status"], "destroyed");
    run(&fixture, "backup bundle --json --to archive --key-file data/keys").json();
    assert_eq!(key_copies(&fixture).len(), 0);
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_damaged_store_does_not_replace_its_copy() {
    let fixture = ArchiveFixture::new();
    fill(&fixture, &fixture.serve("data"));
    let before = key_copies(&fixture);
    let tree = list_files(&fixture.path("data/account-keys"))
        .into_iter()
        .find(|it| it.to_string_lossy().ends_with("-7f"));
    fs::write(tree.unwrap(), "damaged").unwrap();
    run(&fixture, "backup create --dir data --to archive").assert_fails(1, &["is damaged"]);
    assert_eq!(key_copies(&fixture), before);
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_ledger_that_starts_with_an_administrator_gets_account_keys() {
    let fixture = ArchiveFixture::new();
    let mut serve = harness::node::serve_command(&fixture.path("data"));
    let node = Node::start(
        serve
            .arg("--administrator-key-file")
            .arg(fixture.path("administrator")),
    );
    let administrator = node.with_key(&fs::read_to_string(fixture.path("administrator")).unwrap());
    assert_eq!(administrator.get("/v1/privacy")["keys_loaded"], true);
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_store_from_before_an_erasure_does_not_replace_the_later_copy() {
    let fixture = ArchiveFixture::new();
    let node = fixture.serve("data");
    fill(&fixture, &node);
    fixture.keep_keys();
    node.run_ok(ERASE);
    fixture.wait_for_archive(&node);
    drop(node);
    let clean = key_copies(&fixture);
    fixture.restore("restored", &[]).json();
    run(&fixture, "backup create --dir restored --to archive").assert_fails(1, &["privacy adopt"]);
    let mut node = fixture.serve("restored");
    node.get("/status");
    node.signal("TERM");
    harness::deadlines::wait_for_exit(&mut node.child);
    assert_eq!(key_copies(&fixture), clean);
}

#[test]
#[ignore = "slow: runs the binary"]
fn verify_fails_until_the_newest_recovery_key_opens_the_account_keys() {
    let fixture = ArchiveFixture::new();
    fill(&fixture, &fixture.serve("data"));
    fs::copy(fixture.path("data/keys"), fixture.path("keys")).unwrap();
    let verify = || run(&fixture, "backup verify --from archive --key-file keys");
    assert!(
        run(&fixture, "backup bundle --to archive --key-file keys")
            .stderr
            .contains("restores no names")
    );
    let refused = verify();
    assert_eq!(refused.code, 2);
    assert!(refused.stdout.contains("restores no names"));
    let _node = fixture.serve("data");
    eventually(|| verify().code == 0);
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_recovery_key_that_turns_up_undoes_the_replacement_of_lost_keys() {
    let fixture = ArchiveFixture::new();
    let node = fixture.serve("data");
    fill(&fixture, &node);
    drop(node);
    let original = run(&fixture, "backup list --json --from archive").json()[0]["line"].take();
    fs::copy(fixture.path("data/keys"), fixture.path("keys")).unwrap();
    fixture.restore("nameless", &["--without-names"]).json();
    let node = fixture.serve("nameless");
    node.run_ok("privacy enable --replace-lost-keys --yes");
    fixture.wait_for_archive(&node);
    drop(node);
    run(
        &fixture,
        "backup unpack --json --from archive --recovery-key-file recovery-key --out bundle",
    )
    .json();
    let restore = "backup restore --json --test --from archive --key-file bundle/keys --to again --timeline";
    run(&fixture, &format!("{restore} {}", original.as_str().unwrap())).json();
    assert_eq!(
        names(&Node::start_in(&fixture.path("again"))),
        ["Solvang", "Lindqvist"]
    );
}
