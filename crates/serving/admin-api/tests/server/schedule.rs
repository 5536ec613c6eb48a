//! Scheduled transfers over REST, from request to final state, against a real node.

use crate::support::Server;
use serde_json::{Value, json};
use std::time::{Duration, Instant, SystemTime};

async fn server_with_accounts() -> Server {
    let server = Server::start().await;
    let account = |id: u32| json!({ "id": id, "ledger": 7, "code": 1 });
    let limited_account =
        json!({ "id": 3, "ledger": 7, "code": 1, "flags": ["debits_must_not_exceed_credits"] });
    let body = json!({ "accounts": [account(1), account(2), limited_account] }).to_string();
    server.post("/v1/accounts", &body).await.ok();
    server
}

fn nanoseconds_from_now(ahead: Duration) -> String {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap();
    (now + ahead).as_nanos().to_string()
}

fn scheduled_transfer(id: u32, debit: u32, not_before: &str) -> Value {
    json!({ "id": id, "debit_account_id": debit, "credit_account_id": 2, "amount": 50, "ledger": 7, "code": 1,
        "not_before": not_before })
}

async fn states(server: &Server, ids: &[u32]) -> Vec<Value> {
    let response = server
        .post("/v1/transfers/states", &json!({ "ids": ids }).to_string())
        .await
        .ok();
    response["states"].as_array().unwrap().clone()
}

async fn post_for_results(server: &Server, path: &str, body: Value) -> Vec<Value> {
    let response = server.post(path, &body.to_string()).await.ok();
    response["results"].as_array().unwrap().clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_scheduled_transfer_is_listed_then_applied_and_a_failed_one_says_why() {
    let server = server_with_accounts().await;
    let soon = nanoseconds_from_now(Duration::from_millis(300));
    let far_future = "2096-12-31T09:00:00Z";
    let body = json!({ "transfers": [scheduled_transfer(10, 1, &soon), scheduled_transfer(11, 3, &soon), scheduled_transfer(12, 1, far_future)] });
    for result in post_for_results(&server, "/v1/transfers", body.clone()).await {
        assert_eq!(result["result"], "created");
    }
    let page = server.get("/v1/transfers/scheduled?account_id=1").await.ok();
    let scheduled = page["transfers"].as_array().unwrap();
    let last = scheduled.last().unwrap();
    assert_eq!((&last["id"], &last["amount"]), (&json!("12"), &json!("50")));
    assert_eq!(last["not_before"], "4007782800000000000");

    let deadline = Instant::now() + Duration::from_secs(30);
    let final_states = loop {
        let states = states(&server, &[10, 11, 12, 13]).await;
        if states[0]["state"] == "applied" && states[1]["state"] != "scheduled" {
            break states;
        }
        assert!(Instant::now() < deadline, "{states:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    };
    assert_eq!(
        final_states[1],
        json!({ "id": "11", "state": "failed", "reason": "exceeds_credits" })
    );
    assert_eq!(
        (&final_states[2]["state"], &final_states[3]["state"]),
        (&json!("scheduled"), &json!("unused"))
    );
    let stored = server.get("/v1/transfers/10").await.ok();
    assert!(stored["timestamp"].as_str().unwrap().parse::<u64>().unwrap() >= soon.parse().unwrap());
    assert_eq!(stored["flags"], json!(["scheduled"]));
    assert_eq!(server.get("/v1/accounts/2").await.ok()["credits_posted"], "50");

    let retry = post_for_results(&server, "/v1/transfers", body).await;
    assert_eq!(
        (&retry[0]["result"], &retry[2]["result"]),
        (&json!("exists"), &json!("exists"))
    );
    assert_eq!(
        (&retry[1]["result"], &retry[1]["reason"]),
        (&json!("id_already_failed"), &json!("exceeds_credits"))
    );

    let cancelled = post_for_results(&server, "/v1/transfers/cancel", json!({ "ids": [12, 10, 12] })).await;
    let names: Vec<_> = cancelled
        .iter()
        .map(|result| result["result"].as_str().unwrap())
        .collect();
    assert_eq!(
        names,
        ["cancelled", "transfer_already_applied", "already_cancelled"]
    );
    let still_scheduled = server.get("/v1/transfers/scheduled").await.ok();
    assert_eq!(still_scheduled, json!({ "transfers": [] }));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_schedule_times_and_tokens_are_rejected_by_name() {
    let server = server_with_accounts().await;
    let mut with_both_times = scheduled_transfer(10, 1, "2096-12-31T09:00:00Z");
    with_both_times["timestamp"] = json!("5");
    let response = server
        .post(
            "/v1/transfers",
            &json!({ "transfers": [with_both_times] }).to_string(),
        )
        .await;
    assert_eq!(response.problem(400)["pointer"], "/transfers/0/timestamp");
    let due_in_seconds = scheduled_transfer(10, 1, "4007782800");
    let response = server
        .post(
            "/v1/transfers",
            &json!({ "transfers": [due_in_seconds] }).to_string(),
        )
        .await;
    assert_eq!(response.problem(400)["pointer"], "/transfers/0/not_before");
    let response = server.get("/v1/transfers/scheduled?page=t1.5").await;
    assert_eq!(response.problem(400)["parameter"], "page");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reading_a_scheduled_transfer_by_id_says_that_it_is_scheduled() {
    let server = server_with_accounts().await;
    post_for_results(
        &server,
        "/v1/transfers",
        json!({ "transfers": [scheduled_transfer(12, 1, "2096-12-31T09:00:00Z")] }),
    )
    .await;
    let problem = server.get("/v1/transfers/12").await.problem(404);
    assert_eq!(
        (&problem["state"], &problem["not_before"]),
        (&json!("scheduled"), &json!("4007782800000000000"))
    );
    assert!(server.get("/v1/transfers/13").await.problem(404)["state"].is_null());
    let found = server
        .post("/v1/transfers/lookup", r#"{"ids":[12,13]}"#)
        .await
        .ok();
    assert_eq!(found, json!({ "transfers": [], "scheduled": ["12"] }));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn transfers_with_the_same_due_time_are_applied_in_the_order_accepted() {
    let server = server_with_accounts().await;
    // Account 3 has no funds until the transfer with the higher id covers it.
    let due = "2020-01-01T00:00:00Z";
    let mut funding = scheduled_transfer(21, 1, due);
    funding["credit_account_id"] = 3.into();
    post_for_results(
        &server,
        "/v1/transfers",
        json!({ "transfers": [funding, scheduled_transfer(20, 3, due)] }),
    )
    .await;
    let deadline = Instant::now() + Duration::from_secs(30);
    while states(&server, &[20]).await[0]["state"] == "scheduled" {
        assert!(Instant::now() < deadline, "the transfer was never applied");
    }
    assert_eq!(states(&server, &[20]).await[0]["state"], "applied");
    server.stop().await;
}
