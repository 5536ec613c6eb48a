//! Tests base backups, which let a restore skip the replay of earlier blocks.

use crate::command_line::backups::ArchiveFixture;
use harness::binary::CommandOutput;
use harness::node::Node;
use harness::wait::eventually;
use serde_json::{Value, json};
use std::fs;
use std::time::{Duration, Instant};

/// Takes a snapshot every few rows and flushes the index immediately.
const FREQUENT_SNAPSHOTS: &str = "[node]\nsnapshot_rows = 1\nindex_flush_rows = 1\n";

fn book(node: &Node, id: u32) {
    let amount = 10_u32.pow(id - 1);
    let args =
        format!("transfer create --id {id} --debit 1 --credit 2 --ledger 1 --code 1 --amount {amount}");
    node.run_ok(&args);
}

fn create_backup(fixture: &ArchiveFixture) -> Value {
    let data = fixture.path("data").display().to_string();
    let output = fixture.run_backup(&["create", "--json", "--dir", &data, "--to", &fixture.url()]);
    output.json()[0].clone()
}

fn credited_after(fixture: &ArchiveFixture, transfer: &str) -> (Value, String) {
    let node = fixture.serve_restored(&["--after-transfer", transfer]);
    let account = node.run_ok("account get 2 --json").json();
    let found = node.run_ok(&format!("transfer get {transfer} --json")).json();
    assert_eq!(found[0]["id"], transfer);
    let log = fs::read_to_string(fixture.path("past.log")).expect("the log is readable");
    (account[0]["credits_posted"].clone(), log)
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_served_restore_starts_from_a_base_backup_and_backups_are_named_and_expired() {
    let fixture = ArchiveFixture::new();
    let node = fixture.serve_with("data", FREQUENT_SNAPSHOTS);
    for id in [1, 2] {
        node.run_ok(&format!("account create --id {id} --ledger 1 --code 1"));
    }
    (1..=3).for_each(|id| book(&node, id));
    // A snapshot waits for twice as many rows as there are accounts.
    for id in 101..=104 {
        node.run_ok(&format!(
            "transfer create --id {id} --debit 2 --credit 1 --ledger 1 --code 1 --amount 1"
        ));
    }
    let started = Instant::now();
    let has_snapshot =
        || fs::read_dir(fixture.path("data/snapshots")).is_ok_and(|mut files| files.next().is_some());
    while !has_snapshot() {
        assert!(started.elapsed() < Duration::from_secs(60));
        std::thread::sleep(Duration::from_millis(10));
    }
    drop(node);
    fixture.keep_keys();
    while !create_backup(&fixture)["point"].is_string() {
        // The node stopped before its index caught up with its snapshot. That takes a while on a busy
        // machine.
        assert!(started.elapsed() < Duration::from_secs(300));
        let node = fixture.serve_with("data", FREQUENT_SNAPSHOTS);
        node.run_ok("transfer get 104");
    }
    let node = fixture.serve_with("data", FREQUENT_SNAPSHOTS);
    (4..=5).for_each(|id| book(&node, id));
    drop(node);
    create_backup(&fixture);

    let (credited, log) = credited_after(&fixture, "4");
    assert_eq!(credited, "1111");
    assert!(log.contains("from the base backup at block"), "{log}");
    let (credited, log) = credited_after(&fixture, "2");
    assert_eq!(credited, "11");
    assert!(!log.contains("from the base backup at block"), "{log}");

    let url = fixture.url();
    let run_on_archive = |args: &[&str]| -> CommandOutput {
        fixture.run_backup(&[args, &["--json", "--from", &url]].concat())
    };
    let names = || -> Vec<Value> {
        let points = run_on_archive(&["base-backups"]).json();
        let points = points.as_array().expect("the base backups are an array").iter();
        points.map(|point| point["names"].clone()).collect()
    };
    run_on_archive(&["name", "audit-2026"]).json();
    assert_eq!(names(), [json!([]), json!(["audit-2026"])]);
    run_on_archive(&["name", "audit-2026"]).assert_fails(1, &["ARC-0010", "taken"]);
    run_on_archive(&["name", "../audit"]).assert_fails(2, &["letters"]);
    run_on_archive(&["name", "other", "--height", "999"]).assert_fails(1, &["--height", "999"]);
    let no_retention = ["--daily", "0", "--weekly", "0", "--monthly", "0"];
    let expired = run_on_archive(&[&["expire"][..], &no_retention].concat()).json();
    assert_eq!(expired[0]["removed_points"], 1);
    run_on_archive(&["name", "audit-2026", "--remove"]).json();
    run_on_archive(&["name", "audit-2026", "--remove"]).assert_fails(1, &["audit-2026"]);
    assert_eq!(names(), [json!([])]);
    let status = run_on_archive(&["status"]).json();
    assert_eq!(status[0]["points"], 1);
    assert_eq!(status[0]["objects"], status[0]["objects_in_30_days"]);
    assert_ne!(status[0]["bytes"], json!(0));
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_legal_hold_reaches_an_expiry_and_outlasts_a_restore_to_before_its_release() {
    let fixture = ArchiveFixture::new();
    let node = fixture.serve("data");
    node.run_ok("account create --id 1 --ledger 1 --code 1");
    let is_held = || {
        let output = fixture.run_backup(&["expire", "--from", &fixture.url()]);
        output.stderr.contains("legal hold")
    };
    node.run_ok("privacy hold inquiry --everything --reason order");
    eventually(is_held);
    let height = node.get("/status")["height"].clone();
    node.run_ok("privacy release inquiry");
    eventually(|| !is_held());

    fixture.wait_for_archive(&node);
    fixture.keep_keys();
    let restored = fixture.restore("restored", &["--test", "--height", height.as_str().unwrap()]);
    assert_eq!(
        restored.json()[0]["restrictions_kept"],
        json!(["legal-hold:inquiry"])
    );
    let status = Node::start_in(&fixture.path("restored")).run("privacy status --json");
    assert!(status.stdout.contains("inquiry"), "{status:?}");
}
