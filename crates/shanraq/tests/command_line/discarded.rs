//! Tests that what a point-in-time restore discarded can be listed and replayed.

use crate::command_line::backups::ArchiveFixture;
use harness::binary::{CommandOutput, shanraq};
use harness::node::Node;
use harness::wait::eventually;
use serde_json::{Value, json};
use std::fs;

fn post_transfer(node: &Node, transfer: &Value) {
    let mut transfer = transfer.clone();
    transfer["ledger"] = json!(1);
    transfer["code"] = json!(1);
    node.post("/v1/transfers", &json!({ "transfers": [transfer] }).to_string());
}

/// Performs one of every kind of operation, after the five initial transfers.
fn perform_every_operation(node: &Node) {
    node.run_ok("ledger describe --ledger 1 --name Main --currency EUR");
    let account = json!({ "id": "3", "ledger": 1, "code": 1, "metadata": { "name": "=1+1" } });
    node.post("/v1/accounts", &json!({ "accounts": [account] }).to_string());
    let transfer_to_3 = |id: &str, amount: &str| json!({ "id": id, "debit_account_id": "1", "credit_account_id": "3", "amount": amount });
    let mut hold = transfer_to_3("6", "40");
    hold["flags"] = json!(["pending"]);
    hold["metadata"] = json!({ "for": "Zoë, \"\n" });
    post_transfer(node, &hold);
    let mut posted = json!({ "id": "7", "pending_id": "6", "amount": "30" });
    posted["flags"] = json!(["post_pending_transfer"]);
    node.post("/v1/transfers", &json!({ "transfers": [posted] }).to_string());
    let posting = |account: u32, side: &str, amount: u32| json!({ "account_id": account, "ledger": 1, "side": side, "amount": amount });
    let postings = [
        posting(1, "debit", 9),
        posting(2, "credit", 4),
        posting(3, "credit", 5),
    ];
    node.post(
        "/v1/transactions",
        &json!({ "id": "50", "code": 1, "metadata": {}, "postings": postings }).to_string(),
    );
    let mut scheduled = transfer_to_3("8", "5");
    scheduled["not_before"] = json!("2100-01-01T00:00:00Z");
    post_transfer(node, &scheduled);
    let mut to_be_cancelled = transfer_to_3("9", "5");
    to_be_cancelled["not_before"] = json!("2100-01-01T00:00:00Z");
    post_transfer(node, &to_be_cancelled);
    node.run_ok("transfer cancel 9");
    // This transfer is rejected, and the replay must not book it.
    node.run("transfer create --id 10 --debit 1 --credit 77 --ledger 1 --code 1 --amount 1");
}

/// Returns the client-visible state, without timestamps.
fn visible_state(node: &Node) -> Vec<Value> {
    let mut state: Vec<Value> = ["1", "2", "3"]
        .map(|id| node.get(&format!("/v1/accounts/{id}")))
        .into();
    state.push(node.run_ok("transfer get 1 2 3 4 5 6 7 --json").json());
    state.push(node.run_ok("transfer get --state 8 9 --json").json());
    state.push(node.get("/v1/ledgers"));
    state.push(node.get("/v1/transactions/50"));
    state.iter_mut().for_each(remove_timestamps);
    state
}

fn remove_timestamps(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|name, _| name != "timestamp");
            fields.values_mut().for_each(remove_timestamps);
        }
        Value::Array(values) => values.iter_mut().for_each(remove_timestamps),
        _ => {}
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn discarded_requests_are_replayed_exactly_once() {
    let mut original_state = Vec::new();
    let fixture = ArchiveFixture::with_lost_node_after(|node| {
        perform_every_operation(node);
        original_state = visible_state(node);
    });
    let list = fixture.path("left-out");
    let list_name = list.to_str().expect("the path is UTF-8");
    let args = ["--after-transfer", "3", "--discarded", list_name];
    // Without --to, only the list is written.
    let mut list_only = shanraq();
    list_only.args([
        "backup",
        "restore",
        "--json",
        "--from",
        &fixture.url(),
        "--key-file",
    ]);
    let listed = CommandOutput::capture(list_only.arg(fixture.path("keys")).args(args)).json();
    assert_eq!(listed[0]["left_out_transfers"], 8, "{listed}");
    fixture
        .restore("new", &args)
        .assert_fails(1, &["--discarded", "already exists"]);
    let first_list = fs::read_to_string(&list).expect("the list is readable");
    fs::remove_file(&list).expect("the list exists");
    assert_eq!(fixture.restore("new", &args).json()[0]["left_out_transfers"], 8);
    assert_eq!(
        fs::read_to_string(&list).expect("the list is readable"),
        first_list
    );
    assert!(
        first_list
            .lines()
            .all(|line| line.starts_with("{\"booked\":\"20")),
        "{first_list}"
    );

    let node = fixture.serve("new");
    let replay = || node.run(&format!("transfer replay {list_name} --json"));
    let first_replay = replay().json();
    // The restore has carried the cancellation over, so it takes effect before its line is reached.
    assert_eq!(
        (&first_replay[0]["there_before"], &first_replay[0]["refused"]),
        (&json!(1), &json!(0)),
        "{first_replay}"
    );
    assert_eq!(visible_state(&node), original_state);
    assert_eq!(
        transfer_state(&node, "10"),
        "failed",
        "a refused transfer stays refused"
    );
    let second_replay = replay().json();
    assert_eq!(
        (&second_replay[0]["done"], &second_replay[0]["refused"]),
        (&json!(0), &json!(0)),
        "{second_replay}"
    );
    assert_eq!(visible_state(&node), original_state);

    fs::write(
        &list,
        format!("{first_list}{{\"transfers\":[{{\"id\":\"1e9\"}}]}}\n"),
    )
    .expect("the file is written");
    replay().assert_fails(1, &["nothing was sent", "line", "1e9"]);
    let other = Node::temporary();
    fs::write(&list, &first_list).expect("the file is written");
    let output = other.run(&format!("transfer replay {list_name}"));
    output.assert_fails(2, &["transfer 4: debit_account_not_found"]);
}

/// Schedules a transfer from account 3.
fn pay_when_due(node: &Node, id: &str, amount: &str, due: jiff::Timestamp) {
    post_transfer(
        node,
        &json!({ "id": id, "debit_account_id": "3", "credit_account_id": "2", "amount": amount, "not_before": due.to_string() }),
    );
}

fn transfer_state(node: &Node, id: &str) -> Value {
    node.run(&format!("transfer get --state {id} --json")).json()[0]["state"].clone()
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_replay_reproduces_expiries_and_scheduled_transfers_or_names_the_difference() {
    let balances = |node: &Node| {
        let mut accounts = json!(["2", "3"].map(|id| node.get(&format!("/v1/accounts/{id}"))));
        remove_timestamps(&mut accounts);
        accounts
    };
    let mut original_balances = Value::Null;
    let fixture = ArchiveFixture::with_lost_node_after(|node| {
        node.run_ok("account create --id 3 --ledger 1 --code 1 --flag debits_must_not_exceed_credits");
        let soon = jiff::Timestamp::now() + jiff::SignedDuration::from_secs(5);
        pay_when_due(node, "20", "800", soon);
        // The cancelled transfer is overdue by the time of the replay.
        pay_when_due(node, "21", "1", soon);
        node.post("/v1/transfers/cancel", r#"{"ids":["21"]}"#);
        post_transfer(
            node,
            &json!({ "id": "22", "debit_account_id": "1", "credit_account_id": "3", "amount": "1000" }),
        );
        post_transfer(
            node,
            &json!({ "id": "23", "debit_account_id": "3", "credit_account_id": "2", "amount": "200", "flags": ["pending"], "timeout": 2 }),
        );
        eventually(|| {
            transfer_state(node, "20") == "applied" && node.get("/v1/accounts/3")["debits_pending"] == "0"
        });
        // This one needs the money that the hold had reserved.
        post_transfer(
            node,
            &json!({ "id": "24", "debit_account_id": "3", "credit_account_id": "2", "amount": "200" }),
        );
        original_balances = balances(node);
    });
    assert_eq!(original_balances[1]["debits_posted"], "1000");
    let prepare_replay = |name: &str, target: &[&str]| {
        let list = fixture.path(&format!("{name}.list")).display().to_string();
        let report = fixture
            .restore(name, &[target, &["--test", "--discarded", &list]].concat())
            .json();
        // Transfer 20 counts once, even where only its execution is lost.
        if matches!(target, [_, "5" | "20"]) {
            assert_eq!(report[0]["left_out_transfers"], 5);
        }
        let edited = format!(
            "\u{feff}{}",
            fs::read_to_string(&list)
                .expect("the list is readable")
                .replace('\n', "\r\n\r\n")
        );
        fs::write(&list, edited).expect("the file is written");
        let node = Node::start_in(&fixture.path(name));
        (node, format!("transfer replay {list} --json"))
    };
    let (node, replay_command) = prepare_replay("all", &["--after-transfer", "5"]);
    for _ in 0..2 {
        node.run_ok(&replay_command);
        assert_eq!(balances(&node), original_balances);
    }
    // This scheduled transfer is overdue at startup, and waits for the deposit that funds it.
    let (node, replay_command) = prepare_replay("waiting", &["--after-transfer", "20"]);
    node.run_ok(&replay_command);
    assert_eq!(balances(&node), original_balances);

    let unlisted = fixture.restore("unlisted", &["--after-transfer", "20", "--test"]);
    assert!(unlisted.json()[0]["waiting"].as_u64() > Some(0));

    let (node, replay_command) = prepare_replay("unproven", &["--after-transfer", "5"]);
    node.run_ok(&format!("{replay_command} --as-requests"));
    assert_eq!(balances(&node), original_balances);

    let (node, replay_command) = prepare_replay("waived", &["--after-transfer", "20"]);
    node.run_ok("transfer replay --waive");
    eventually(|| transfer_state(&node, "20") == "failed");
    node.run(&replay_command).assert_fails(
        2,
        &["scheduled transfer 20: the result was created, and is now exceeds_credits"],
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_served_restore_answers_queries_and_rejects_writes() {
    let fixture = ArchiveFixture::with_lost_node();
    let list_timelines = || {
        fixture
            .run_backup(&["list", "--json", "--from", &fixture.url()])
            .json()
    };
    let original_timelines = list_timelines();
    let node = fixture.serve_restored(&["--after-transfer", "3"]);
    let account = node.run_ok("account get 2 --json").json();
    assert_eq!(account[0]["credits_posted"], "111");
    assert_eq!(
        node.run("transfer get 4").code,
        2,
        "transfer 4 is after the restore point"
    );
    let write_attempt =
        node.run("transfer create --id 20 --debit 1 --credit 2 --ledger 1 --code 1 --amount 1");
    write_attempt.assert_fails(1, &["read-only"]);
    node.run("audit checkpoint").assert_fails(1, &["read-only"]);
    let status = node.get("/status");
    assert!(
        status["reason"]
            .as_str()
            .expect("the field is a string")
            .contains("read-only"),
        "{status}"
    );
    let log = fs::read_to_string(fixture.path("past.log")).expect("the log is readable");
    assert!(log.contains("read only"), "{log}");
    drop(node);
    assert_eq!(list_timelines(), original_timelines, "nothing was written");
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_served_restore_enforces_the_permissions_of_that_time() {
    let fixture = ArchiveFixture::new();
    let node = fixture.serve("data");
    node.run_ok("account create --id 2 --ledger 1 --code 1");
    fixture.keep_keys();
    // `access init` saves the key in a private file.
    let key = fixture.path("key");
    let mut init = shanraq();
    init.args(["access", "init", "--json", "--key-file"])
        .arg(fixture.path("keys"));
    init.env("SHANRAQ_ADDRESS", &node.address)
        .env("SHANRAQ_KEY_FILE", &key);
    CommandOutput::capture(&mut init).json();
    drop(node);
    let data = fixture.path("data").display().to_string();
    fixture
        .run_backup(&["create", "--json", "--dir", &data, "--to", &fixture.url()])
        .json();

    let node = fixture.serve_restored(&[]);
    node.run("account get 2").assert_fails(1, &["Authorization"]);
    let mut with_key = shanraq();
    with_key
        .args(["account", "get", "2"])
        .env("SHANRAQ_ADDRESS", &node.address);
    let authenticated = CommandOutput::capture(with_key.env("SHANRAQ_KEY_FILE", &key));
    assert_eq!(authenticated.code, 0, "{authenticated:?}");
}
