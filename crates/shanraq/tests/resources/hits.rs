//! Payments with many sanctions hits, each of which keeps a copy of its payment's metadata as evidence.

use super::{memory_setting, take_peak_mib};
use harness::client::Client;
use harness::environment::{Control, Environment, Layout};
use harness::wait::wait_for;
use serde_json::{Value, json};
use std::ops::Range;
use wire::v1::ledger_client::LedgerClient;
use wire::v1::{self, submit_reply, submit_request};

const LIMIT_MIB: u64 = 320;
const NAMES: usize = 60;

fn name(number: usize) -> String {
    let syllable =
        |place: usize| ["bri", "cla", "gno", "phu", "squa", "thy", "vre", "zwo"][number / place % 8];
    format!("O{0}{1}{0}th", syllable(1), syllable(8))
}

fn metadata() -> Value {
    json!({ "creditor_name": Value::from_iter((0..NAMES).map(name)), "description": "d".repeat(3_000) })
}

fn start() -> Environment {
    with_list_and_accounts(Environment::start_with(Layout::Node, &[], |_| {
        memory_setting(LIMIT_MIB)
    }))
}

/// The accounts are on the last shard.
fn with_list_and_accounts(environment: Environment) -> Environment {
    let list = format!(
        "name\n{}",
        String::from_iter((0..NAMES).map(|it| name(it) + "\n"))
    );
    let client = &environment.admin;
    let (status, _) = client
        .try_request("POST", "/v1/screening/lists", "content-type: text/csv", &list)
        .unwrap();
    assert_eq!(status, 200);
    let account = |id| json!({ "id": environment.id_on_last_shard(id).to_string(), "ledger": 1, "code": 1 });
    let accounts = [1, 2].map(account);
    client.call("POST", "/v1/accounts", &json!({ "accounts": accounts }));
    environment
}

/// Each amount gets cases of its own.
fn pay(client: &Client, ids: Range<u64>, metadata: &Value) -> (u16, Value) {
    pay_on_shard(client, 0, ids, metadata)
}

/// `base` is the id that is 0 within the shard.
fn pay_on_shard(client: &Client, base: u128, ids: Range<u64>, metadata: &Value) -> (u16, Value) {
    let id = |number: u64| (base + u128::from(number)).to_string();
    let transfer = |number: u64| json!({ "id": id(number), "debit_account_id": id(1), "credit_account_id": id(2), "amount": number, "ledger": 1, "code": 1, "metadata": metadata });
    let body = json!({ "transfers": Value::from_iter(ids.map(transfer)) });
    client
        .try_request("POST", "/v1/transfers", "request-timeout: 60", &body.to_string())
        .unwrap()
}

#[tokio::main(flavor = "current_thread")]
async fn submit(client: &Client, ids: Range<u64>) -> submit_reply::Body {
    let transfer = |id| v1::Transfer {
        id,
        debit_account_id: 1,
        credit_account_id: 2,
        amount: id,
        ledger: 1,
        code: 1,
        metadata_json: metadata().to_string(),
        ..Default::default()
    };
    let request = v1::SubmitRequest {
        timeout_ms: 60_000,
        body: Some(submit_request::Body::Transfers(v1::CreateTransfersRequest {
            transfers: ids.map(transfer).collect(),
        })),
        ..Default::default()
    };
    let mut client = LedgerClient::connect(format!("http://{}", client.address))
        .await
        .unwrap();
    let mut replies = client
        .submit(tokio_stream::iter([request]))
        .await
        .unwrap()
        .into_inner();
    replies.message().await.unwrap().unwrap().body.unwrap()
}

#[test]
fn a_request_whose_hits_cannot_be_recorded_books_nothing() {
    let environment = start();
    let client = &environment.admin;
    let (status, refusal) = pay(client, 1..500, &metadata());
    assert_eq!((status, &refusal["code"]), (400, &json!("API-0001")), "{refusal}");
    // These are below the limit, but too many for this node.
    assert_eq!(pay(client, 1..120, &metadata()).0, 504);
    assert!(matches!(submit(client, 1..120), submit_reply::Body::Failure(_)));
    assert_eq!(pay(client, 1..2, &json!({})).1["results"][0]["result"], "created");
    assert!(take_peak_mib(client) <= LIMIT_MIB);
}

#[test]
fn hits_beyond_the_memory_for_cases_wait_on_disk_and_survive_a_restart() {
    let mut environment = start();
    let client = &environment.admin.clone();
    let check_cases = || {
        let percent = client.get("/status")["memory"]["state_percent"].as_u64().unwrap();
        assert!(percent < 80, "{percent}");
        assert!(client.get("/v1/aml/rules")["cases_on_disk"].as_u64().unwrap() > 0);
        let newest = client.get("/v1/compliance/cases?limit=1")["cases"][0]["id"].take();
        let case = client.get(&format!("/v1/compliance/cases/{}", newest.as_str().unwrap()));
        assert_eq!(case["observations"][0]["transfer_ids"], json!(["60"]));
    };
    for batch in 0..12 {
        let (status, response) = pay(client, 1 + 5 * batch..6 + 5 * batch, &metadata());
        assert_eq!(
            (status, &response["results"][0]["refused_by"]),
            (200, &json!("compliance")),
            "{response}"
        );
    }
    check_cases();
    assert!(take_peak_mib(client) <= LIMIT_MIB);
    environment.kill_and_restart();
    assert_eq!(
        pay(client, 100..101, &json!({})).1["results"][0]["result"],
        "created"
    );
    check_cases();
    assert!(take_peak_mib(client) <= LIMIT_MIB);
}

/// Every new case goes to disk once the evidence of the open ones exceeds a few MiB, which 20 payments reach.
/// The hits of four payments fit into one command, so their cases appear together.
fn fill_the_memory_for_cases(environment: &Environment) {
    let (client, base) = (&environment.admin, environment.id_on_last_shard(0));
    for first in [1, 5, 9, 13, 17] {
        let (status, response) = wait_for("the payments are screened", || {
            Some(pay_on_shard(client, base, first..first + 4, &metadata()))
                .filter(|(status, _)| *status != 503)
        });
        assert_eq!(
            (status, &response["results"][0]["refused_by"]),
            (200, &json!("compliance")),
            "{response}"
        );
    }
}

/// Waits for the cases of the last payment, which an added shard reports later. Returns how many cases are on disk, and the
/// summary of the newest, whose name comes from its evidence.
fn cases_on_disk(environment: &Environment) -> (u64, Value) {
    let get = |path: &str| environment.admin.call("GET", path, &Value::Null);
    let last_payment = json!([environment.id_on_last_shard(20).to_string()]);
    let newest = wait_for("the last payment has its cases", || {
        let newest = get("/v1/compliance/cases?limit=1")["cases"][0].clone();
        let case = get(&format!("/v1/compliance/cases/{}", newest["id"].as_str()?));
        (case["observations"][0]["transfer_ids"] == last_payment).then_some(newest)
    });
    assert_eq!(newest["status"], "open");
    assert!((0..NAMES).any(|it| newest["name"] == name(it)), "{newest}");
    let count = get("/v1/aml/rules")["cases_on_disk"].as_u64().unwrap();
    assert!(count > 0);
    (count, newest)
}

#[test]
fn open_cases_on_disk_survive_a_restore_from_the_archive() {
    let mut environment = with_list_and_accounts(Environment::start(Layout::Node, &[Control::Archive]));
    fill_the_memory_for_cases(&environment);
    let before = cases_on_disk(&environment);
    environment.restore("");
    assert_eq!(cases_on_disk(&environment), before);
}

#[test]
fn hits_on_an_added_shard_wait_on_disk_and_survive_a_restart() {
    let mut environment = with_list_and_accounts(Environment::start(Layout::Shards(2), &[]));
    fill_the_memory_for_cases(&environment);
    let before = cases_on_disk(&environment);
    environment.kill_and_restart();
    assert_eq!(cases_on_disk(&environment), before);
}
