//! Tests the compliance commands, and that their state survives a kill and a restore.

use crate::command_line::backups::ArchiveFixture;
use harness::binary::run;
use harness::node::Node;
use harness::wait::eventually;
use serde_json::Value;
use std::path::Path;

fn write(directory: &Path, name: &str, content: &str) -> String {
    std::fs::write(directory.join(name), content).expect("the file is written");
    directory.join(name).display().to_string()
}

/// The result of a transfer from account 1, or the control that refused it.
fn pay(node: &Node, id: u32, credit: u32, options: &str) -> String {
    let line =
        format!("transfer create --json --id {id} --debit 1 --credit {credit} --ledger 1 --code 1 {options}");
    let output = node.run(&line);
    let result: Value = serde_json::from_str(&output.stdout).unwrap_or_else(|_| panic!("{output:#?}"));
    let outcome = result[0]["refused_by"].as_str().or(result[0]["result"].as_str());
    outcome.expect("there is a result").to_owned()
}

#[test]
#[ignore = "slow: runs the binary"]
fn lists_freezes_breaks_and_periods_survive_a_restore() {
    let files = tempfile::tempdir().unwrap();
    let list = write(
        files.path(),
        "list.csv",
        "\u{feff}Name;Reference\r\nOrlo Vantrek;A-1\r\n",
    );
    let day = jiff::Timestamp::now().strftime("%y%m%d");
    let statement = format!(
        ":20:D\n:25:DE89370400440532013000\n:28C:1/1\n:60F:C{day}EUR0,00\n:61:{day}C100,00NTRFNONREF\n\
         :61:{day}D0,07NCHGNONREF\n:62F:C{day}EUR99,93\n-\n"
    );
    let import = format!(
        "ledger reconcile import --account 1 {}",
        write(files.path(), "day.sta", &statement)
    );
    let fixture = ArchiveFixture::with_lost_node_after(|node| {
        node.run_ok("ledger describe --ledger 1 --name Main --currency EUR");
        node.run_ok("account create --id 3 --ledger 1 --code 1");
        node.run_ok(&format!("compliance screening import {list}"));
        node.run_ok("account freeze 3 --reason order");
        node.run_ok("compliance limit set --account 1 --daily-amount 5.00");
        assert_eq!(node.run(&import).code, 2, "the fee is a break");
        node.run_ok("ledger period close now --name first --yes");
    });
    let earlier = fixture.restore("earlier", &["--test", "--after-transfer", "5"]);
    assert!(
        ["kept: list:custom", "kept: freeze:3", "kept: period:first"]
            .iter()
            .all(|it| earlier.stderr.contains(it)),
        "{earlier:#?}"
    );
    fixture.restore("new", &[]).json();

    let node = fixture.serve("new");
    assert_eq!(
        pay(&node, 60, 2, r#"--amount 1 --metadata {"payee":"Vantrek,Orlo"}"#),
        "compliance"
    );
    assert_eq!(pay(&node, 61, 3, "--amount 1"), "compliance");
    assert_eq!(pay(&node, 62, 2, "--amount 5.01"), "limit");
    assert_eq!(pay(&node, 63, 2, "--amount 5.00"), "created");
    assert!(
        node.run_ok("compliance case list")
            .stdout
            .contains("Vantrek,Orlo")
    );
    let repeated: Value = serde_json::from_str(&node.run(&format!("{import} --json")).stdout).unwrap();
    assert_eq!(
        [
            &repeated[0]["statements_already_imported"],
            &repeated[0]["matched_by_amount"]
        ],
        [1, 0]
    );
    assert_eq!(
        node.run("ledger reconcile reset --account 1").code,
        1,
        "it needs --yes"
    );
    node.run_ok("ledger reconcile reset --account 1 --yes");
    let again: Value = serde_json::from_str(&node.run(&format!("{import} --json")).stdout).unwrap();
    assert_eq!(again[0]["statements_already_imported"], 0);
    let period = node.run_ok("ledger period show first --json").json();
    assert_eq!(period["ledgers"][0]["totals"]["debits_posted"], "11111");
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_scheduled_hit_fails_when_due_and_monitoring_resumes_after_a_kill() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data");
    let node = Node::start_in(&data);
    for id in 1..=4 {
        node.run_ok(&format!("account create --id {id} --ledger 1 --code 1"));
    }
    let rules = write(
        directory.path(),
        "rules.toml",
        "[fan_out]\nmin_counterparties = 3\n",
    );
    node.run(&format!("compliance aml enable --rules {rules}"))
        .assert_fails(1, &["--structuring 1=off"]);
    let output = node.run_ok(&format!(
        "compliance aml enable --rules {rules} --structuring 1=off"
    ));
    assert!(output.stderr.contains("off: structuring, sum."), "{output:?}");
    assert_eq!(
        [pay(&node, 1, 2, "--amount 1"), pay(&node, 2, 3, "--amount 1")],
        ["created"; 2]
    );
    drop(node);

    let node = Node::start_in(&data);
    assert_eq!(pay(&node, 3, 4, "--amount 1"), "created");
    eventually(|| node.run_ok("compliance case list").stdout.contains("fan_out"));
    assert!(node.run_ok("compliance aml backtest").stdout.contains("fan_out"));
    let shown = node.run_ok("compliance case show 1").stdout;
    assert!(
        shown.contains("minor units from account 1 to account 4"),
        "{shown}"
    );

    let describe = "ledger describe --ledger 978 --currency EUR";
    node.run(describe).assert_fails(1, &["--structuring"]);
    node.run_ok(&format!("{describe} --structuring 10000.00"));
    let rules = node.run_ok("compliance aml rules --json").json();
    assert_eq!(
        rules["rules"]["structuring"]["thresholds"][0]["amount"],
        "1000000"
    );

    // An attempt counts only if the list was in force before the transfer fell due.
    let list = write(directory.path(), "list.csv", "name\nOrlo Vantrek\n");
    for (id, delay_s) in (10..).zip([2, 10, 60]) {
        let due = jiff::Timestamp::now() + jiff::SignedDuration::from_secs(delay_s);
        let options = format!(r#"--amount 1 --not-before {due} --metadata {{"payee":"Vantrek,Orlo"}}"#);
        assert_eq!(pay(&node, id, 2, &options), "created");
        node.run_ok(&format!("compliance screening import {list}"));
        if jiff::Timestamp::now() < due {
            let state = || node.run(&format!("transfer get --state {id}")).stdout;
            eventually(|| state().contains("failed"));
            return assert!(state().contains("compliance"), "{}", state());
        }
        node.run_ok("compliance screening remove custom");
    }
    panic!("no import finished within a minute");
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_offline_forms_print_one_line_per_input() {
    let files = tempfile::tempdir().unwrap();
    let lines = |command: String, field: &str| -> Vec<Value> {
        let output = run(&command);
        assert_eq!(output.code, 0, "{output:#?}");
        output
            .stdout
            .lines()
            .map(|line| serde_json::from_str::<Value>(line).unwrap()[field].take())
            .collect()
    };
    let list = write(files.path(), "list.csv", "name\nOrlo Vantrek\n");
    let names = write(files.path(), "names.txt", "Maria Lindqvist\nОрло Вантрек\n");
    let hits = lines(
        format!("compliance screening check --list {list} --names {names} --json"),
        "hits",
    );
    assert_eq!(
        hits.iter()
            .map(|it| it.as_array().unwrap().len())
            .collect::<Vec<_>>(),
        [0, 1]
    );
    let pairs = write(
        files.path(),
        "pairs.csv",
        "name1,name2\nAcme Ltd,ACME LIMITED\nAcme Ltd,Borealis Ltd\n",
    );
    assert_eq!(
        lines(
            format!("compliance screening compare --pairs {pairs} --json"),
            "match"
        ),
        [true, false]
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_controls_report_has_three_forms_and_exits_with_2_if_a_control_fails() {
    let (node, files) = (Node::temporary(), tempfile::tempdir().unwrap());
    let page = files.path().join("report.html");
    let table = node.run(&format!("compliance report --html {}", page.display()));
    assert_eq!(table.code, 2, "authentication is off: {table:#?}");
    let is_failure = |line: &str| line.split_whitespace().take(2).eq(["fail", "authentication"]);
    assert!(table.stdout.lines().any(is_failure), "{table:#?}");

    let json = node.run("compliance report --json");
    let report: Value = serde_json::from_str(&json.stdout).unwrap();
    assert_eq!((json.code, &report["controls"][0]["status"]), (2, &"fail".into()));
    let page = std::fs::read_to_string(page).unwrap();
    for text in [
        &report["disclaimer"],
        &report["controls"][0]["evidence"],
        &report["duties"][0]["text"],
    ] {
        let text = text.as_str().unwrap();
        assert!(table.stdout.contains(text) && page.contains(text), "{text}");
    }
}
