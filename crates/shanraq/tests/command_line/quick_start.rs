//! `shanraq up` while it serves: the demo's waiting work, and an empty ledger with its setup link.

use harness::binary::{CommandOutput, shanraq};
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
        assert!(chart.contains(code), "{code}");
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

    drop(node);
    let mut without_archive = shanraq();
    without_archive
        .current_dir(dir.path())
        .args(["up", "--empty", "--once"]);
    CommandOutput::capture(&mut without_archive).assert_fails(1, &["backups would stop", "was-archived"]);
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_archive_and_the_key_that_the_first_start_shows_replace_the_disk() {
    let dir = tempfile::tempdir().expect("the directory is created");
    let run = |line: &str| {
        CommandOutput::capture(
            shanraq()
                .current_dir(dir.path())
                .args(line.split(' '))
                .arg("--json"),
        )
        .json()
    };
    let [first, second] = [(); 2].map(|()| run("up --once --archive backup"));
    assert_eq!(second["recovery_key"], Value::Null);
    fs::write(dir.path().join("key"), first["recovery_key"].as_str().unwrap()).unwrap();
    fs::remove_dir_all(dir.path().join("shanraq-data")).unwrap();
    run("backup unpack --from backup --recovery-key-file key --out bundle");
    run("backup verify --from backup --key-file bundle/keys");
    run("backup restore --from backup --key-file bundle/keys --to shanraq-data");
    let totals = |output: &Value| {
        let ledgers = output["trial_balance"].as_array().unwrap().iter();
        Vec::from_iter(ledgers.map(|it| it["totals"].clone()))
    };
    assert!(totals(&first)[0].is_object());
    assert_eq!(totals(&run("up --once --archive backup")), totals(&first));
}
