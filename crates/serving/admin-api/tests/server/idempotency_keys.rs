//! The guarantees of idempotency keys, over REST and gRPC, against a real node.

use crate::support::{HttpResponse, Server};
use ledger::ActorId;
use serde_json::{Value, json};
use tonic::{Code, Request};
use wire::v1::ledger_client::LedgerClient;
use wire::v1::{self, feed_entry};

async fn server_with_accounts() -> Server {
    let server = Server::start().await;
    let account = |id: u32| json!({ "id": id, "ledger": 7, "code": 1 });
    let body = json!({ "accounts": [account(1), account(2), account(3)] }).to_string();
    server.post("/v1/accounts", &body).await.ok();
    server
}

async fn post_with_key(server: &Server, target: &str, key: &str, body: &str) -> HttpResponse {
    let headers = [("content-type", "application/json"), ("idempotency-key", key)];
    server.send("POST", target, &headers, body.as_bytes()).await
}

fn transfer(amount: u32) -> Value {
    json!({ "debit_account_id": 1, "credit_account_id": 2, "amount": amount, "ledger": 7, "code": 1 })
}

fn transfers_body(transfers: &[Value]) -> String {
    json!({ "transfers": transfers }).to_string()
}

fn result_names(response: &Value) -> Vec<&str> {
    let results = response["results"].as_array().unwrap();
    results
        .iter()
        .map(|result| result["result"].as_str().unwrap())
        .collect()
}

/// The total credited to account 2.
async fn total_credited(server: &Server) -> String {
    let account = server.get("/v1/accounts/2").await.ok();
    account["credits_posted"].as_str().unwrap().to_owned()
}

fn assert_key_reused(response: &HttpResponse) {
    let problem = response.problem(422);
    assert_eq!(problem["code"], "API-0015");
    assert_eq!(problem["header"], "Idempotency-Key");
    assert_eq!(problem["outcome"], "nothing_done");
}

#[tokio::test(flavor = "multi_thread")]
async fn another_request_under_a_used_key_is_refused_as_a_whole() {
    let server = server_with_accounts().await;
    let first_body = transfers_body(&[transfer(100), transfer(20)]);
    let created = post_with_key(&server, "/v1/transfers", "order 1", &first_body)
        .await
        .ok();
    assert_eq!(result_names(&created), ["created", "created"]);
    let with_id = |id: u32| {
        let mut event = transfer(100);
        event["id"] = id.into();
        event
    };
    for other_body in [
        transfers_body(&[transfer(100), transfer(20), transfer(7)]),
        transfers_body(&[transfer(100)]),
        transfers_body(&[transfer(20), transfer(100)]),
        transfers_body(&[transfer(101), transfer(20)]),
        transfers_body(&[with_id(5)]),
        transfers_body(&[with_id(5), transfer(20)]),
    ] {
        assert_key_reused(&post_with_key(&server, "/v1/transfers", "order 1", &other_body).await);
    }
    assert_eq!(total_credited(&server).await, "120");
    let retry = post_with_key(&server, "/v1/transfers", "order 1", &first_body)
        .await
        .ok();
    assert_eq!(result_names(&retry), ["exists", "exists"]);
    let other_key = post_with_key(&server, "/v1/transfers", "order 2", &first_body)
        .await
        .ok();
    assert_eq!(result_names(&other_key), ["created", "created"]);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_id_for_each_attempt_moves_money_once() {
    let server = server_with_accounts().await;
    let attempt = |id: &str| {
        let mut with_id = transfer(700);
        with_id["id"] = id.into();
        transfers_body(&[with_id])
    };
    let uuids = [
        "01938c5e-7b1a-7def-8123-456789abcdef",
        "01938c5e-7b1a-7def-8123-456789abcdf0",
    ];
    let first = post_with_key(&server, "/v1/transfers", "order 2", &attempt(uuids[0])).await;
    assert_eq!(result_names(&first.ok()), ["created"]);
    assert_key_reused(&post_with_key(&server, "/v1/transfers", "order 2", &attempt(uuids[1])).await);
    let retry = post_with_key(&server, "/v1/transfers", "order 2", &attempt(uuids[0])).await;
    assert_eq!(result_names(&retry.ok()), ["exists"]);
    assert_eq!(total_credited(&server).await, "700");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_matches_regardless_of_json_formatting() {
    let server = server_with_accounts().await;
    let first = post_with_key(&server, "/v1/transfers", "k", &transfers_body(&[transfer(5)]))
        .await
        .ok();
    let id = &first["results"][0]["id"];
    let reformatted_bodies = [
        r#"{"transfers":[{"code":1,"ledger":7,"amount":"5","credit_account_id":"2","debit_account_id":1}]}"#.to_owned(),
        r#" { "transfers" : [ { "amount" : 5 , "flags" : [] , "timeout" : 0 , "user_data_64" : "0" , "debit_account_id" : 1,
            "credit_account_id" : 2 , "ledger" : 7 , "code" : 1 } ] } "#.to_owned(),
        // With the id that the first response returned.
        format!(
            r#"{{"transfers":[{{"id":{id},"debit_account_id":1,"credit_account_id":2,"amount":5,"ledger":7,"code":1}}]}}"#
        ),
    ];
    for body in &reformatted_bodies {
        let retry = post_with_key(&server, "/v1/transfers", "k", body).await.ok();
        assert_eq!(result_names(&retry), ["exists"], "{body}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_quoted_key_equals_the_unquoted_key() {
    let server = server_with_accounts().await;
    let body = transfers_body(&[transfer(5)]);
    let first = post_with_key(&server, "/v1/transfers", "k1", &body).await.ok();
    assert_eq!(result_names(&first), ["created"]);
    let retry = post_with_key(&server, "/v1/transfers", "\"k1\"", &body)
        .await
        .ok();
    assert_eq!(result_names(&retry), ["exists"]);
    assert_eq!(retry["results"][0]["id"], first["results"][0]["id"]);
    assert_key_reused(
        &post_with_key(
            &server,
            "/v1/transfers",
            "\"k1\"",
            &transfers_body(&[transfer(6)]),
        )
        .await,
    );
    server.stop().await;
}

/// Covers ids that were derived from a key including its quotes, by requests that did not record the key as
/// used.
#[tokio::test(flavor = "multi_thread")]
async fn transfers_booked_under_the_ids_of_a_quoted_key_are_recognized() {
    let server = server_with_accounts().await;
    let book = async |key: &str, amount| {
        let mut legacy_transfer = transfer(amount);
        legacy_transfer["id"] = wire::derive_id(ActorId(0), key.as_bytes(), 0).to_string().into();
        server
            .post("/v1/transfers", &transfers_body(&[legacy_transfer]))
            .await
            .ok();
    };
    book("\"old\"", 5).await;
    book("\"both\"", 6).await;
    book("both", 7).await;
    for (key, amount) in [("\"old\"", 5), ("old", 5), ("\"both\"", 6), ("both", 7)] {
        let retry = post_with_key(
            &server,
            "/v1/transfers",
            key,
            &transfers_body(&[transfer(amount)]),
        )
        .await;
        assert_eq!(result_names(&retry.ok()), ["exists"], "{key}");
    }
    assert_key_reused(&post_with_key(&server, "/v1/transfers", "old", &transfers_body(&[transfer(9)])).await);
    assert_eq!(total_credited(&server).await, "18");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_malformed_request_can_be_corrected_under_the_same_key() {
    let server = server_with_accounts().await;
    let mut zero_code = transfer(5);
    zero_code["code"] = 0.into();
    let response = post_with_key(&server, "/v1/transfers", "k", &transfers_body(&[zero_code]))
        .await
        .ok();
    assert_eq!(result_names(&response), ["code_must_not_be_zero"]);
    let corrected = post_with_key(&server, "/v1/transfers", "k", &transfers_body(&[transfer(5)])).await;
    assert_eq!(result_names(&corrected.ok()), ["created"]);

    let mut missing_account = transfer(5);
    missing_account["credit_account_id"] = 99.into();
    let response = post_with_key(&server, "/v1/transfers", "l", &transfers_body(&[missing_account]))
        .await
        .ok();
    assert_eq!(result_names(&response), ["credit_account_not_found"]);
    assert_key_reused(&post_with_key(&server, "/v1/transfers", "l", &transfers_body(&[transfer(5)])).await);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_are_scoped_to_the_kind_of_request() {
    let server = server_with_accounts().await;
    let account = |code: u32| json!({ "accounts": [{ "ledger": 7, "code": code }] }).to_string();
    let transaction = |amount: u32| {
        let posting = |account: u32, side: &str| json!({ "account_id": account, "ledger": 7, "side": side, "amount": amount });
        json!({ "code": 1, "postings": [posting(1, "debit"), posting(2, "credit")] }).to_string()
    };
    let key = "order 3";
    let created = post_with_key(&server, "/v1/accounts", key, &account(5))
        .await
        .ok();
    assert_eq!(result_names(&created), ["created"]);
    assert_key_reused(&post_with_key(&server, "/v1/accounts", key, &account(6)).await);
    assert_eq!(
        result_names(
            &post_with_key(&server, "/v1/accounts", key, &account(5))
                .await
                .ok()
        ),
        ["exists"]
    );

    let committed = post_with_key(&server, "/v1/transactions", key, &transaction(40))
        .await
        .ok();
    assert_eq!(committed["result"], "committed");
    assert_key_reused(&post_with_key(&server, "/v1/transactions", key, &transaction(41)).await);
    let retry = post_with_key(&server, "/v1/transactions", key, &transaction(40))
        .await
        .ok();
    assert_eq!(retry["result"], "already_committed");

    let created = post_with_key(&server, "/v1/transfers", key, &transfers_body(&[transfer(2)]))
        .await
        .ok();
    assert_eq!(result_names(&created), ["created"]);
    assert_eq!(total_credited(&server).await, "42");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_one_of_several_concurrent_requests_under_one_key_is_booked() {
    let server = server_with_accounts().await;
    let bodies: Vec<String> = (1..=20)
        .map(|amount| transfers_body(&[transfer(amount)]))
        .collect();
    let requests = bodies
        .iter()
        .map(|body| post_with_key(&server, "/v1/transfers", "race", body));
    let responses = futures::future::join_all(requests).await;
    let booked_indexes: Vec<usize> = (0..20).filter(|&at| responses[at].status == 200).collect();
    assert_eq!(booked_indexes.len(), 1);
    assert_eq!(total_credited(&server).await, (booked_indexes[0] + 1).to_string());
    for response in responses.iter().filter(|response| response.status != 200) {
        assert_key_reused(response);
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_is_shared_with_grpc_and_its_marks_are_not_in_the_feed() {
    let server = server_with_accounts().await;
    let first = post_with_key(&server, "/v1/transfers", "k", &transfers_body(&[transfer(5)]))
        .await
        .ok();
    assert_eq!(result_names(&first), ["created"]);
    let mut client = LedgerClient::connect(format!("http://{}", server.address))
        .await
        .unwrap();
    let mut create = async |amount| {
        let transfer = v1::Transfer {
            debit_account_id: 1,
            credit_account_id: 2,
            amount,
            ledger: 7,
            code: 1,
            ..v1::Transfer::default()
        };
        let mut request = Request::new(v1::CreateTransfersRequest {
            transfers: vec![transfer],
        });
        let key = "\"k\"".parse().unwrap();
        request.metadata_mut().insert("idempotency-key", key);
        client.create_transfers(request).await
    };
    let retry = create(5).await.unwrap().into_inner();
    assert_eq!(retry.results[0].result(), v1::CreateTransferResult::Exists);
    let status = create(6).await.unwrap_err();
    assert_eq!(status.code(), Code::FailedPrecondition);
    assert_eq!(status.metadata().get(wire::ERROR_CODE).unwrap(), "API-0015");
    assert_eq!(status.metadata().get(wire::OUTCOME).unwrap(), "nothing_done");

    let height = client
        .status(v1::StatusRequest {})
        .await
        .unwrap()
        .into_inner()
        .height;
    let feed = client.feed(v1::FeedRequest::default()).await;
    let (mut feed, mut amounts) = (feed.unwrap().into_inner(), Vec::new());
    loop {
        let block = feed.message().await.unwrap().unwrap();
        for entry in block.entries {
            if let Some(feed_entry::Body::Transfers(transfers)) = entry.body {
                amounts.extend(transfers.transfers.iter().map(|transfer| transfer.amount));
            }
        }
        if block.height == height {
            break;
        }
    }
    assert_eq!(amounts, [5, 5], "the transfer and its retry");
    server.stop().await;
}

/// Adds a new current data key, following the procedure in the manual.
fn add_data_key(file: &std::path::Path) {
    let text = std::fs::read_to_string(file).unwrap();
    let keys = text.split("check ").next().unwrap();
    let new_keys = format!("{keys}2 {}\n", "5a".repeat(32));
    std::fs::write(file, &new_keys).unwrap();
    let sha256sum = std::process::Command::new("sha256sum")
        .arg(file)
        .output()
        .unwrap();
    let checksum = String::from_utf8(sha256sum.stdout).unwrap()[..16].to_owned();
    std::fs::write(file, format!("{new_keys}check {checksum}\n")).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_is_recognised_under_a_new_data_key() {
    let directory = tempfile::tempdir().unwrap();
    let start = || {
        let directory = directory.path().to_owned();
        Server::start_with(api::ApiConfig::default(), move |options| {
            options.directory = directory
        })
    };
    let account =
        |id: u32, name: &str| json!({ "id": id, "ledger": 7, "code": 1, "metadata": { "name": name } });
    let accounts = |name| json!({ "accounts": [account(1, name), account(2, "b")] }).to_string();
    let payment_body = |note: &str| {
        let mut transfer = transfer(100);
        transfer["metadata"] = json!({ "note": note });
        transfers_body(&[transfer])
    };
    let mut with_id = transfer(5);
    with_id["id"] = json!(77);
    with_id["metadata"] = json!({ "note": "by id" });
    let with_id_body = transfers_body(&[with_id]);
    let server = start().await;
    server.post("/v1/accounts", &accounts("a")).await.ok();
    for (key, body) in [("order 1", &payment_body("first")), ("", &with_id_body)] {
        let created = match key {
            "" => server.post("/v1/transfers", body).await.ok(),
            key => post_with_key(&server, "/v1/transfers", key, body).await.ok(),
        };
        assert_eq!(result_names(&created), ["created"]);
    }
    server.stop().await;
    add_data_key(&directory.path().join("keys"));

    let server = start().await;
    let retry = server.post("/v1/accounts", &accounts("a")).await.ok();
    assert_eq!(result_names(&retry), ["exists", "exists"]);
    let changed_metadata = server.post("/v1/accounts", &accounts("other")).await.ok();
    assert_eq!(
        result_names(&changed_metadata),
        ["exists_with_different_metadata", "exists"]
    );
    let retry = post_with_key(&server, "/v1/transfers", "order 1", &payment_body("first"))
        .await
        .ok();
    assert_eq!(result_names(&retry), ["exists"]);
    assert_eq!(retry["results"][0]["credit_account"]["credits_posted"], "105");
    assert_key_reused(&post_with_key(&server, "/v1/transfers", "order 1", &payment_body("other")).await);
    assert_eq!(
        result_names(&server.post("/v1/transfers", &with_id_body).await.ok()),
        ["exists"]
    );
    server.stop().await;
}

fn linked(mut event: Value) -> Value {
    event["flags"] = json!(["linked"]);
    event
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retried_chain_reports_exists_for_every_event() {
    let server = server_with_accounts().await;
    let account = json!({ "ledger": 7, "code": 1 });
    let accounts = json!({ "accounts": [linked(account.clone()), account] }).to_string();
    let chains = transfers_body(&[
        linked(transfer(1)),
        transfer(2),
        transfer(4),
        linked(transfer(8)),
        linked(transfer(16)),
        transfer(32),
    ]);
    for (target, body, event_count) in [("/v1/accounts", accounts, 2), ("/v1/transfers", chains, 6)] {
        let first = post_with_key(&server, target, "order", &body).await.ok();
        let retry = post_with_key(&server, target, "order", &body).await.ok();
        assert_eq!(
            (result_names(&first), result_names(&retry)),
            (vec!["created"; event_count], vec!["exists"; event_count])
        );
        for index in 0..event_count {
            assert_eq!(
                retry["results"][index]["timestamp"],
                first["results"][index]["timestamp"]
            );
        }
    }
    assert_eq!(total_credited(&server).await, "63");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retried_chain_that_was_refused_gives_its_first_reason() {
    let server = server_with_accounts().await;
    let limited_account = json!({ "accounts": [{ "id": 4, "ledger": 7, "code": 1, "flags": ["debits_must_not_exceed_credits"] }] });
    server
        .post("/v1/accounts", &limited_account.to_string())
        .await
        .ok();
    let between = |debit: u32, credit: u32| json!({ "debit_account_id": debit, "credit_account_id": credit, "amount": 5, "ledger": 7, "code": 1 });
    post_with_key(
        &server,
        "/v1/transfers",
        "fund",
        &transfers_body(&[between(1, 4)]),
    )
    .await
    .ok();
    let chain = transfers_body(&[linked(between(4, 2)), between(1, 99)]);
    let first = post_with_key(&server, "/v1/transfers", "order", &chain)
        .await
        .ok();
    assert_eq!(
        result_names(&first),
        ["linked_event_failed", "credit_account_not_found"]
    );
    // After the first retry the funds are gone, so the ledger rejects the chain's first transfer.
    for _ in 0..3 {
        let retry = post_with_key(&server, "/v1/transfers", "order", &chain)
            .await
            .ok();
        assert_eq!(result_names(&retry), ["linked_event_failed", "id_already_failed"]);
        assert_eq!(retry["results"][1]["reason"], "credit_account_not_found");
        post_with_key(
            &server,
            "/v1/transfers",
            "spend",
            &transfers_body(&[between(4, 1)]),
        )
        .await
        .ok();
    }
    server.stop().await;
}

/// A request body with one transfer and additional members, in the order given.
fn body_with_members(members: &str) -> String {
    format!(
        r#"{{"transfers":[{{"debit_account_id":1,"credit_account_id":2,"amount":5,"ledger":7,"code":1,{members}}}]}}"#
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn the_order_of_members_in_metadata_does_not_matter_to_a_retry() {
    let server = server_with_accounts().await;
    for (key, extra_members) in [("now", ""), ("later", r#","not_before":"2096-12-31T09:00:00Z""#)] {
        let body = |metadata: &str| body_with_members(&format!(r#""metadata":{metadata}{extra_members}"#));
        let first = post_with_key(
            &server,
            "/v1/transfers",
            key,
            &body(r#"{"b":{"y":1,"x":2},"a":[1,2]}"#),
        )
        .await
        .ok();
        assert_eq!(result_names(&first), ["created"]);
        for reordered in [
            r#"{"a":[1,2],"b":{"x":2,"y":1}}"#,
            r#"{"b":{"x":2,"y":1},"a":[1,2]}"#,
        ] {
            assert_eq!(
                result_names(
                    &post_with_key(&server, "/v1/transfers", key, &body(reordered))
                        .await
                        .ok()
                ),
                ["exists"]
            );
        }
        assert_key_reused(
            &post_with_key(
                &server,
                "/v1/transfers",
                key,
                &body(r#"{"a":[2,1],"b":{"x":2,"y":1}}"#),
            )
            .await,
        );
    }
    assert_eq!(total_credited(&server).await, "5");
    server.stop().await;
}
