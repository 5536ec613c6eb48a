//! Payments with many sanctions hits, each of which keeps a copy of its payment's metadata as evidence.

use super::{memory_setting, take_peak_mib};
use harness::client::Client;
use harness::environment::{Environment, Layout};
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
    let environment = Environment::start_with(Layout::Node, &[], |_| memory_setting(LIMIT_MIB));
    let list = format!(
        "name\n{}",
        String::from_iter((0..NAMES).map(|it| name(it) + "\n"))
    );
    let client = &environment.admin;
    let (status, _) = client
        .try_request("POST", "/v1/screening/lists", "content-type: text/csv", &list)
        .unwrap();
    assert_eq!(status, 200);
    let accounts = [1, 2].map(|id| json!({ "id": id, "ledger": 1, "code": 1 }));
    client.post("/v1/accounts", &json!({ "accounts": accounts }).to_string());
    environment
}

/// Each amount gets cases of its own.
fn pay(client: &Client, ids: Range<u64>, metadata: &Value) -> (u16, Value) {
    let transfer = |id| json!({ "id": id, "debit_account_id": 1, "credit_account_id": 2, "amount": id, "ledger": 1, "code": 1, "metadata": metadata });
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
