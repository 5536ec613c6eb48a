//! `shanraq up` while it serves: the demo's waiting work, and an empty ledger with its setup link.

use harness::binary::shanraq;
use harness::node::Node;
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

fn up(directory: &Path, flags: &[&str]) -> Node {
    let mut command = shanraq();
    command.current_dir(directory).env("XDG_CONFIG_HOME", directory);
    command
        .args(["up", "--json", "--listen", "127.0.0.1:0"])
        .args(flags);
    Node::start_with_log(&mut command, &directory.join("log"))
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_version_names_a_release_of_the_changelog_and_its_commit() {
    let output = shanraq().arg("--version").output().expect("the binary runs");
    let version = String::from_utf8_lossy(&output.stdout);
    let release = version.split(' ').nth(1).expect("a number follows the name");
    let commit = env!("BUILD_COMMIT");
    assert_eq!(version, format!("shanraq {release} (commit {commit})\n"));
    assert!(include_str!("../../../../CHANGELOG.md").contains(&format!("\n## {release}\n")));
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_demo_has_a_case_a_receipt_and_a_break() {
    let dir = tempfile::tempdir().expect("the directory is created");
    let node = up(dir.path(), &[]);
    assert_eq!(node.get("/v1/payment-files")["receipts"][0]["counts"]["paid"], 3);
    assert_eq!(node.get("/v1/aml/rules")["enabled"], false);
    let list = node.get("/v1/reconciliations");
    assert_eq!(list["reconciliations"][0]["summary"]["open_breaks"], 1);
    assert_eq!(
        list["reconciliations"][0]["balance"]["unexplained_difference"],
        "0"
    );
    let clearing = list["reconciliations"][0]["account_id"]
        .as_str()
        .expect("the id is a string");
    assert_eq!(
        node.get(&format!("/v1/accounts/{clearing}"))["normal_side"],
        "debit"
    );
    let chart = node.get_text("/v1/chart-of-accounts");
    for code in [r#""code":1111"#, r#""code":2010"#] {
        assert!(
            chart.contains(code) && include_str!("../../../../README.md").contains(code),
            "{code}"
        );
    }
    let cutoff: u64 = harness::wait::wait_for("last month's seal", || {
        let period = node.get("/v1/periods")["periods"][0].take();
        period["seal"]
            .as_str()
            .and(period["cutoff"].as_str()?.parse().ok())
    });
    let [sheet, income] = ["balance-sheet", "income-statement"].map(|kind| {
        node.get(&format!(
            "/v1/financial-reports/{kind}?consolidated=true&to={}",
            cutoff - 1
        ))
    });
    assert_eq!(sheet["sections"][0]["total"]["amount"], sheet["result"]);
    assert_eq!(
        (&income["closed"], &income["result"]),
        (&json!(true), &json!("1061800"))
    );
    let overview = node.get_text("/console/");
    for work in [
        "Open sanctions and monitoring cases",
        "Reconciliation differences",
    ] {
        assert!(overview.contains(work), "{overview}");
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn an_empty_ledger_is_secured_by_its_link_and_starts_again() {
    let dir = tempfile::tempdir().expect("the directory is created");
    let flags = [
        "--empty",
        "--currency",
        "KZT",
        "--archive",
        "backup",
        "--shards",
        "2",
    ];
    let node = up(dir.path(), &flags);
    let ledgers = node.get("/v1/ledgers");
    assert_eq!(ledgers["ledgers"][0]["currency"], "KZT");
    assert!(ledgers["ledgers"][1].is_null());
    assert!(node.get("/v1/backups")["archive"].is_object());
    harness::wait::wait_until("the first upload", || {
        node.get("/v1/backups")["archive"]["height"] != "0"
    });
    node.call("POST", "/v1/backups/drills", &Value::Null);
    let drill = harness::wait::wait_for("the drill's result", || {
        node.get("/v1/backups")["drills"].get(0).cloned()
    });
    assert_eq!(drill["passed"], true, "{drill}");
    assert!(node.get_text("/console/backups").contains("Shard 1"));
    assert!(!node.get_text("/console/setup").contains(">Done<"));
    assert!(!node.get_text("/console/").contains("restore drill passed"));

    let file = dir.path().join("shanraq-data/setup-link");
    assert_eq!(fs::metadata(&file).expect("the file exists").mode() & 0o077, 0);
    let link = fs::read_to_string(&file).expect("the file is readable");
    let (_, token) = link
        .trim()
        .split_once("/login#setup=")
        .expect("the token is in the fragment");
    let (time, proof) = token.split_once('.').expect("the token has two parts");
    node.call(
        "POST",
        "/v1/access/open",
        &json!({ "name": "dana", "time": time, "proof": proof }),
    );
    drop(node);
    let log = fs::read_to_string(dir.path().join("log")).expect("the log is readable");
    assert!(!log.contains(proof));

    let node = up(dir.path(), &flags);
    assert!(!file.exists());
    assert_eq!(node.request("", "GET", "/v1/ledgers", &Value::Null).0, 401);

    let has_warning = || {
        let log = fs::read_to_string(dir.path().join("log")).expect("the log is readable");
        log.contains("backups have stopped")
    };
    assert!(!has_warning());
    drop(node);
    let _node = up(dir.path(), &["--empty"]);
    harness::wait::wait_until("the warning about the missing archive", has_warning);
}
