//! REST as a client sees it, against a real node.

use crate::support::Server;
use api::{ApiConfig, RequestBounds, SettingsStatus};
use node::{BackpressureLimits, NodeOptions};
use serde_json::{Value, json};

async fn server_with_accounts() -> Server {
    let server = Server::start().await;
    let accounts = r#"{ "accounts": [
        { "id": "1", "ledger": 7, "code": 10 },
        { "id": "2", "ledger": 7, "code": 20, "flags": ["debits_must_not_exceed_credits"],
          "metadata": { "owner": "é", "n": 1.50 } },
        { "id": "3", "ledger": 7, "code": 20 } ] }"#;
    let response = server.post("/v1/accounts", accounts).await.ok();
    for result in response["results"].as_array().unwrap() {
        assert_eq!(result["result"], "created");
    }
    server
}

async fn book_transfer(server: &Server, transfer: Value) -> Value {
    let body = json!({ "transfers": [transfer] }).to_string();
    server.post("/v1/transfers", &body).await.ok()["results"][0].clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transfer_result_has_the_totals_of_both_accounts() {
    let server = server_with_accounts().await;
    let amount = "340282366920938463463374607431768211450";
    let event = json!({ "id": 100, "debit_account_id": 1, "credit_account_id": "2", "amount": amount,
        "ledger": 7, "code": 1, "metadata": { "note": [1, 2] } });
    let result = book_transfer(&server, event.clone()).await;
    assert_eq!(result["result"], "created");
    assert_eq!(result["debit_account"]["debits_posted"], amount);
    assert_eq!(result["credit_account"]["credits_posted"], amount);
    assert_eq!(result["credit_account"]["debits_posted"], "0");
    assert!(result.get("id").is_none(), "the client knows its own id");

    let retry = book_transfer(&server, event).await;
    assert_eq!(retry["result"], "exists");
    assert_eq!(retry["timestamp"], result["timestamp"]);

    let found = server
        .post("/v1/transfers/lookup", r#"{"ids":["100","101"]}"#)
        .await
        .ok();
    let found = found["transfers"].as_array().unwrap();
    assert_eq!(found.len(), 1);
    assert_eq!(found[0]["amount"], amount);
    assert_eq!(found[0]["kind"], "transfer");
    assert_eq!(found[0]["metadata"], json!({ "note": [1, 2] }));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rejection_is_a_result_and_does_not_affect_other_events() {
    let server = server_with_accounts().await;
    let body = json!({ "transfers": [
        { "id": 1, "debit_account_id": 2, "credit_account_id": 1, "amount": 5, "ledger": 7, "code": 1 },
        { "id": 2, "debit_account_id": 1, "credit_account_id": 2, "amount": 5, "ledger": 7, "code": 1 },
        { "id": 3, "debit_account_id": 1, "credit_account_id": 9, "amount": 5, "ledger": 7, "code": 1 },
    ] });
    let response = server.post("/v1/transfers", &body.to_string()).await.ok();
    let names: Vec<&str> = response["results"]
        .as_array()
        .unwrap()
        .iter()
        .map(|r| r["result"].as_str().unwrap())
        .collect();
    assert_eq!(names, ["exceeds_credits", "created", "credit_account_not_found"]);
    assert!(response["results"][0].get("debit_account").is_none());
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_omitted_amount_posts_the_whole_hold_and_is_otherwise_rejected() {
    let server = server_with_accounts().await;
    let hold = |id: u32| {
        json!({ "id": id, "debit_account_id": 1, "credit_account_id": 3, "amount": 4_000, "ledger": 7, "code": 1,
        "flags": ["pending"] })
    };
    for (id, flag, posted) in [
        (10, "post_pending_transfer", "4000"),
        (20, "void_pending_transfer", "4000"),
    ] {
        book_transfer(&server, hold(id)).await;
        let resolve = json!({ "id": id + 1, "pending_id": id, "flags": [flag] });
        let result = book_transfer(&server, resolve.clone()).await;
        assert_eq!(result["result"], "created");
        assert_eq!(result["credit_account"]["credits_posted"], posted);
        assert_eq!(result["credit_account"]["credits_pending"], "0");
        assert_eq!(book_transfer(&server, resolve).await["result"], "exists");
    }
    let body = json!({ "transfers": [
        { "id": 30, "debit_account_id": 1, "credit_account_id": 3, "amount": 1, "ledger": 7, "code": 1 },
        { "id": 31, "debit_account_id": 1, "credit_account_id": 3, "ledger": 7, "code": 1 } ] });
    let problem = server.post("/v1/transfers", &body.to_string()).await.problem(400);
    assert_eq!(problem["pointer"], "/transfers/1/amount");
    let account = server.get("/v1/accounts/3").await.ok();
    assert_eq!(
        account["credits_posted"], "4000",
        "nothing in a rejected request is booked"
    );
    server.stop().await;
}

/// No omitted field is silently accepted as zero.
#[tokio::test(flavor = "multi_thread")]
async fn other_omitted_transfer_fields_are_rejected_by_name_unless_they_have_a_default() {
    let server = server_with_accounts().await;
    let complete = json!({ "id": 1, "debit_account_id": 1, "credit_account_id": 3, "amount": 1, "ledger": 7, "code": 1 });
    for (name, result) in [
        ("id", "id_must_not_be_zero"),
        ("debit_account_id", "debit_account_id_must_not_be_zero"),
        ("credit_account_id", "credit_account_id_must_not_be_zero"),
        // These two have defaults, which equal the values above.
        ("ledger", "created"),
        ("code", "exists"),
    ] {
        let mut incomplete = complete.clone();
        incomplete.as_object_mut().unwrap().remove(name);
        assert_eq!(book_transfer(&server, incomplete).await["result"], result);
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_account_is_found_by_the_uuid_that_it_was_created_with() {
    let server = server_with_accounts().await;
    let uuid = "01938C5E-7b1a-7def-8123-456789abcdef";
    let body = json!({ "accounts": [{ "id": uuid, "ledger": 7, "code": 1 }] });
    server.post("/v1/accounts", &body.to_string()).await.ok();
    let event = json!({ "id": uuid, "debit_account_id": 1, "credit_account_id": uuid, "amount": 5, "ledger": 7, "code": 1 });
    assert_eq!(book_transfer(&server, event).await["result"], "created");
    let decimal_id = 0x0193_8c5e_7b1a_7def_8123_4567_89ab_cdef_u128.to_string();
    for id in [
        uuid,
        &decimal_id,
        &uuid.to_lowercase(),
        &format!("urn:uuid:{uuid}"),
    ] {
        let account = server.get(&format!("/v1/accounts/{id}")).await.ok();
        assert_eq!(account["id"], decimal_id.as_str());
        assert_eq!(account["credits_posted"], "5");
        let entries = server.get(&format!("/v1/accounts/{id}/transfers")).await.ok();
        assert_eq!(entries["transfers"][0]["id"], decimal_id.as_str());
        let balance = server.get(&format!("/v1/accounts/{id}/balance")).await.ok();
        assert_eq!(balance["credits_posted"], "5");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idempotency_key_makes_a_retry_safe() {
    let server = server_with_accounts().await;
    let body = json!({ "transfers": [
        { "debit_account_id": 1, "credit_account_id": 2, "amount": 5, "ledger": 7, "code": 1 },
        { "id": "77", "debit_account_id": 1, "credit_account_id": 3, "amount": 6, "ledger": 7, "code": 1 },
    ] })
    .to_string();
    let headers = [
        ("content-type", "application/json"),
        ("idempotency-key", "invoice 9"),
    ];
    let first = server
        .send("POST", "/v1/transfers", &headers, body.as_bytes())
        .await
        .ok();
    let second = server
        .send("POST", "/v1/transfers", &headers, body.as_bytes())
        .await
        .ok();
    let derived_id = wire::derive_id(ledger::ActorId(0), b"invoice 9", 0).to_string();
    assert_eq!(first["results"][0]["id"], derived_id);
    assert_eq!(first["results"][0]["result"], "created");
    for index in 0..2 {
        assert_eq!(second["results"][index]["result"], "exists");
        assert_eq!(
            second["results"][index]["timestamp"],
            first["results"][index]["timestamp"]
        );
    }
    let without_key = server.post("/v1/transfers", &body).await.ok();
    assert_eq!(without_key["results"][0]["result"], "id_must_not_be_zero");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_is_atomic_and_its_retry_reports_already_committed() {
    let server = server_with_accounts().await;
    let transaction = |id: u32, credit: u32| {
        json!({ "id": id, "code": 5, "postings": [
            { "account_id": 1, "ledger": 7, "side": "debit", "amount": "10" },
            { "account_id": 2, "ledger": 7, "side": "credit", "amount": "4" },
            { "account_id": 3, "ledger": 7, "side": "credit", "amount": credit },
        ], "metadata": { "order": 1 } })
        .to_string()
    };
    let first = server.post("/v1/transactions", &transaction(50, 6)).await.ok();
    assert_eq!(first["result"], "committed");
    assert_eq!(first["transfers"].as_array().unwrap().len(), 2);
    let leg_id = wire::derive_leg_id(50, 1).to_string();
    assert_eq!(first["transfers"][1]["id"], leg_id);
    let retry = server.post("/v1/transactions", &transaction(50, 6)).await.ok();
    assert_eq!(retry["result"], "already_committed");
    for leg in 0..2 {
        let (original, retried) = (&first["transfers"][leg], &retry["transfers"][leg]);
        assert_eq!(retried["result"], "exists", "transfer {leg}");
        assert_eq!(retried["timestamp"], original["timestamp"], "transfer {leg}");
        assert_eq!(
            retried["debit_account"]["debits_posted"], "10",
            "totals are current"
        );
        assert_eq!(
            retried["credit_account"], original["credit_account"],
            "transfer {leg}"
        );
    }
    let problem = server
        .post("/v1/transactions", &transaction(51, 7))
        .await
        .problem(422);
    assert_eq!(problem["code"], "API-0008");

    let without_id = transaction(51, 6).replace("\"id\":51,", "");
    assert_eq!(
        server.post("/v1/transactions", &without_id).await.problem(422)["outcome"],
        "nothing_done"
    );

    let overdrawn = json!({ "id": 52, "code": 5, "postings": [
        { "account_id": 3, "ledger": 7, "side": "debit", "amount": "1" },
        { "account_id": 2, "ledger": 7, "side": "debit", "amount": "100" },
        { "account_id": 1, "ledger": 7, "side": "credit", "amount": "101" },
    ] });
    let response = server
        .post("/v1/transactions", &overdrawn.to_string())
        .await
        .problem(422);
    assert_eq!(response["result"], "exceeds_credits");
    assert_eq!(response["failed_transfer"], 1);
    assert_eq!(response["outcome"], "nothing_done");
    assert_eq!(response["new_id_required"], true);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_different_transaction_under_a_used_id_is_rejected() {
    let server = server_with_accounts().await;
    let transaction = |amounts: &[(u32, &str, u32)]| {
        let postings: Vec<Value> = amounts
            .iter()
            .map(|(account, side, amount)| json!({ "account_id": account, "ledger": 7, "side": side, "amount": amount }))
            .collect();
        json!({ "id": 50, "code": 5, "postings": postings }).to_string()
    };
    let stored = transaction(&[(1, "debit", 10), (2, "credit", 4), (3, "credit", 6)]);
    let first = server.post("/v1/transactions", &stored).await.ok();
    assert_eq!(first["result"], "committed");
    for (other_postings, index, result) in [
        (
            [(1, "debit", 1_000), (2, "credit", 4), (1, "credit", 996)].as_slice(),
            1,
            "exists_with_different_credit_account_id",
        ),
        (
            &[(1, "debit", 11), (2, "credit", 4), (3, "credit", 7)],
            1,
            "exists_with_different_amount",
        ),
        (
            &[
                (1, "debit", 11),
                (2, "credit", 4),
                (3, "credit", 6),
                (2, "credit", 1),
            ],
            1,
            "exists_with_different_flags",
        ),
        (
            &[(1, "debit", 4), (2, "credit", 4)],
            0,
            "exists_with_different_flags",
        ),
    ] {
        let response = server
            .post("/v1/transactions", &transaction(other_postings))
            .await
            .problem(409);
        assert_eq!(response["result"], result, "{response}");
        assert_eq!(response["failed_transfer"], index, "{response}");
        assert_eq!(response["new_id_required"], false, "{response}");
    }
    let balance = server.get("/v1/accounts/1/balance").await.ok();
    assert_eq!(balance["debits_posted"], "10", "nothing else moved");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn accounts_are_read_with_balances_now_and_at_any_time() {
    let server = server_with_accounts().await;
    let transfer_of_5 = |id: u32| json!({ "id": id, "debit_account_id": 1, "credit_account_id": 2, "amount": 5, "ledger": 7, "code": 1 });
    let first = book_transfer(&server, transfer_of_5(1)).await;
    book_transfer(&server, transfer_of_5(2)).await;

    let account = server.get("/v1/accounts/2").await.ok();
    assert_eq!(account["credits_posted"], "10");
    assert_eq!(account["flags"], json!(["debits_must_not_exceed_credits"]));
    let raw_response = server.get("/v1/accounts/2").await;
    assert!(
        raw_response
            .text()
            .contains(r#""metadata":{"owner":"é","n":1.50}"#),
        "metadata is stored as given"
    );

    let first_timestamp = first["timestamp"].as_str().unwrap();
    let balance_after_first = server
        .get(&format!("/v1/accounts/2/balance?at={first_timestamp}"))
        .await
        .ok();
    assert_eq!(balance_after_first["credits_posted"], "5");
    assert_eq!(balance_after_first["timestamp"], first_timestamp);
    assert_eq!(
        server.get("/v1/accounts/2/balance").await.ok()["credits_posted"],
        "10"
    );
    let milliseconds = &first_timestamp[..13];
    let milliseconds_path = format!("/v1/accounts/2/balance?at={milliseconds}");
    let problem = server.get(&milliseconds_path).await.problem(400);
    assert_eq!(problem["parameter"], "at");
    let suggestion = format!("{milliseconds} milliseconds since 1970 are {milliseconds}000000");
    assert!(
        problem["detail"].as_str().unwrap().contains(&suggestion),
        "{problem}"
    );
    let balance_in_2001 = server
        .get("/v1/accounts/2/balance?at=2001-01-01T00:00:00Z")
        .await
        .ok();
    assert_eq!(balance_in_2001["credits_posted"], "0");
    assert_eq!(
        server.get("/v1/accounts/99/balance").await.problem(404)["code"],
        "API-0007"
    );
    assert_eq!(
        server.get("/v1/accounts/99").await.problem(404)["code"],
        "API-0007"
    );
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_accounts_transfers_are_paginated() {
    let server = server_with_accounts().await;
    for id in 1..=5 {
        let event = json!({ "id": id, "debit_account_id": 1, "credit_account_id": 2, "amount": id, "ledger": 7, "code": 1 });
        book_transfer(&server, event).await;
    }
    let mut seen_ids = Vec::new();
    let mut target = "/v1/accounts/1/transfers?limit=2&order=oldest_first".to_owned();
    loop {
        let page = server.get(&target).await.ok();
        seen_ids.extend(
            page["transfers"]
                .as_array()
                .unwrap()
                .iter()
                .map(|t| t["id"].as_str().unwrap().to_owned()),
        );
        let Some(next) = page.get("next_page").and_then(Value::as_str) else {
            break;
        };
        target = format!("/v1/accounts/1/transfers?limit=2&order=oldest_first&page={next}");
    }
    assert_eq!(seen_ids, ["1", "2", "3", "4", "5"]);
    let credits = server.get("/v1/accounts/1/transfers?debits=false").await.ok();
    assert_eq!(credits["transfers"], json!([]));
    let found = server
        .post("/v1/transfers/query", r#"{"ledger":7,"limit":1}"#)
        .await
        .ok();
    assert_eq!(found["transfers"][0]["id"], "5");
    let found = server
        .post("/v1/accounts/query", r#"{"code":20,"order":"oldest_first"}"#)
        .await
        .ok();
    assert_eq!(found["accounts"].as_array().unwrap().len(), 2);
    assert_eq!(
        server.get("/v1/accounts/99/transfers").await.problem(404)["code"],
        "API-0007"
    );
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_ledger_is_described_and_its_trial_balance_balances() {
    let server = server_with_accounts().await;
    let put = |body: &'static str| {
        let server = &server;
        async move {
            let headers = [("content-type", "application/json")];
            server
                .send("PUT", "/v1/ledgers/7", &headers, body.as_bytes())
                .await
                .ok()["result"]
                .clone()
        }
    };
    assert_eq!(
        put(r#"{"name":"Tenge","currency":"KZT","scale":2}"#).await,
        "described"
    );
    assert_eq!(
        put(r#"{"name":"Tenge","currency":"KZT","scale":2}"#).await,
        "unchanged"
    );
    assert_eq!(
        put(r#"{"name":"Tenge","currency":"KZT","scale":3}"#).await,
        "scale_must_not_change"
    );
    book_transfer(
        &server,
        json!({ "id": 1, "debit_account_id": 1, "credit_account_id": 2, "amount": 5, "ledger": 7, "code": 1 }),
    )
    .await;
    assert_eq!(
        put(r#"{"currency":"KZT"}"#).await,
        "unchanged",
        "omitted fields are unchanged"
    );
    let trial_balance = server.get("/v1/ledgers/7/trial-balance").await.ok();
    assert_eq!(trial_balance["currency"], "KZT");
    assert_eq!(trial_balance["totals"]["debits_posted"], "5");
    assert_eq!(trial_balance["totals"]["credits_posted"], "5");
    assert_eq!(trial_balance["by_code"].as_array().unwrap().len(), 2);
    let ledgers = server.get("/v1/ledgers").await.ok();
    assert_eq!(
        ledgers["ledgers"],
        json!([{ "ledger": 7, "name": "Tenge", "currency": "KZT", "scale": 2 }])
    );
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_invalid_request_gets_a_problem_document_with_its_location() {
    let config = ApiConfig {
        max_request_bytes: 4_096,
        ..ApiConfig::default()
    };
    let server = Server::start_with(config, |_| {}).await;
    let problem = server
        .post("/v1/transfers", "{\n  \"transfers\": [}")
        .await
        .problem(400);
    assert_eq!(
        (problem["code"].as_str(), problem["line"].as_u64()),
        (Some("API-0002"), Some(2))
    );
    let problem = server
        .post("/v1/transfers", r#"{"transfers":[{"id":1,"amuont":2}]}"#)
        .await
        .problem(400);
    assert_eq!(problem["pointer"], "/transfers/0/amuont");
    let wrong_content_type = server
        .send("POST", "/v1/transfers", &[("content-type", "text/plain")], b"{}")
        .await;
    assert_eq!(wrong_content_type.problem(415)["code"], "API-0003");
    let oversized_body = format!("{{\"ids\":[{}1]}}", "1,".repeat(4_096));
    assert_eq!(
        server
            .post("/v1/transfers/lookup", &oversized_body)
            .await
            .problem(413)["code"],
        "API-0004"
    );
    assert_eq!(server.get("/v2").await.problem(404)["code"], "API-0005");
    let wrong_method = server.send("DELETE", "/v1/transfers", &[], b"").await;
    assert_eq!(wrong_method.problem(405)["code"], "API-0006");
    assert_eq!(wrong_method.header("allow"), Some("POST"));
    let problem = server.get("/v1/accounts/x").await.problem(400);
    assert_eq!(problem["parameter"], "id");
    let problem = server.get("/v1/accounts/1?verbose=1").await.problem(400);
    assert_eq!(problem["parameter"], "verbose");
    for path in ["/v1/accounts/1", "/v1/placement"] {
        let invalid_timeout = server
            .send("GET", path, &[("request-timeout", "soon")], b"")
            .await;
        assert_eq!(invalid_timeout.problem(400)["header"], "Request-Timeout");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn health_readiness_metrics_and_openapi_are_served() {
    let server = Server::start().await;
    assert_eq!(server.get("/healthz").await.ok(), json!({ "status": "ok" }));
    assert_eq!(server.get("/readyz").await.ok()["ready"], true);
    assert_eq!(server.get("/openapi.json").await.ok()["openapi"], "3.1.0");
    let metrics = server.get("/metrics").await;
    assert!(
        metrics.text().contains(
            "shanraq_api_requests_total{protocol=\"rest\",operation=\"GET /healthz\",code=\"200\"} 1"
        )
    );
    let node = server.node.clone();
    tokio::task::spawn_blocking(move || node.stop()).await.unwrap();
    let response = server.get("/readyz").await;
    assert_eq!(response.problem(503)["code"], "API-0010");
    assert!(response.header("retry-after").is_some());
    let response = server
        .post("/v1/accounts", r#"{"accounts":[{"id":1,"ledger":1,"code":1}]}"#)
        .await;
    assert_eq!(response.problem(503)["outcome"], "nothing_done");
    assert_eq!(server.get("/healthz").await.status, 200);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn overload_is_429_with_a_delay_and_nothing_done() {
    let server = Server::start_with(ApiConfig::default(), |options| options.queue_requests_max = 0).await;
    let body = r#"{"accounts":[{"id":1,"ledger":1,"code":1},{"id":2,"ledger":1,"code":1}]}"#;
    let response = server.post("/v1/accounts", body).await;
    let problem = response.problem(429);
    assert_eq!(problem["outcome"], "nothing_done");
    assert!(problem["retry_after_ms"].as_u64().unwrap() > 0);
    assert!(response.header("retry-after").is_some());
    let found = server.post("/v1/accounts/lookup", r#"{"ids":[1,2]}"#).await.ok();
    assert_eq!(found["accounts"], json!([]));
    // Excess payments are not even parsed.
    assert_eq!(
        server.post("/v1/transfers", "{").await.problem(429)["outcome"],
        "nothing_done"
    );
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn changed_limits_apply_from_the_next_request() {
    let config = ApiConfig::default();
    let mut bounds = BackpressureLimits::from_options(&NodeOptions::new("unused"));
    let server = Server::start_with(config.clone(), |_| {}).await;
    let account = r#"{"accounts":[{"id":1,"ledger":1,"code":1}]}"#;
    bounds.queue_requests_max = 0;
    bounds.overload_retry_ms = 700;
    server.node.set_limits(&bounds);
    let problem = server.post("/v1/accounts", account).await.problem(429);
    assert_eq!(problem["retry_after_ms"], 700);
    bounds.queue_requests_max = 1;
    server.node.set_limits(&bounds);
    let created = server.post("/v1/accounts", account).await.ok();
    assert_eq!(created["results"][0]["result"], "created");

    let five_seconds = [("request-timeout", "5s")];
    assert_eq!(
        server.send("GET", "/v1/ledgers", &five_seconds, b"").await.status,
        200
    );
    config.bounds.set(&RequestBounds {
        timeout_max_ms: 2_000,
        ..RequestBounds::default()
    });
    let response = server.send("GET", "/v1/ledgers", &five_seconds, b"").await;
    assert!(
        response.problem(400)["detail"]
            .as_str()
            .unwrap()
            .contains("2000ms")
    );
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_status_reports_the_applied_live_settings() {
    let config = ApiConfig::default();
    let server = Server::start_with(config.clone(), |_| {}).await;
    assert_eq!(server.get("/status").await.ok()["settings"], Value::Null);
    config.settings.set(SettingsStatus {
        version: Some(7),
        origin: "copy",
        problem: Some("CFG-0002".to_owned()),
    });
    let status = server.get("/status").await.ok();
    let expected = json!({ "version": "7", "origin": "copy", "problem": "CFG-0002" });
    assert_eq!(status["settings"], expected);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn queries_have_a_smaller_body_limit_than_other_requests() {
    let server = Server::start().await;
    let spaces = " ".repeat(64 << 10);
    let query_response = server.post("/v1/transfers/query", &format!("{{{spaces}}}")).await;
    assert_eq!(query_response.problem(413)["code"], "API-0004");
    let ids = format!(r#"{{"ids":["1"]{spaces}}}"#);
    server.post("/v1/transfers/lookup", &ids).await.ok();
}
