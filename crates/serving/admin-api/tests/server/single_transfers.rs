//! `PUT /v1/transfers/{id}`, previews, and what became of a hold.

use crate::authorization::bank::{Bank, FAR_FUTURE, transfer};
use crate::support::HttpResponse;
use serde_json::{Value, json};

/// A euro account that cannot be overdrawn.
pub const WALLET: u128 = 4;

/// The accounts of [`Bank::with_accounts`], and a wallet that holds 100.
pub async fn bank_with_wallet() -> Bank {
    let bank = Bank::with_accounts().await;
    let wallet =
        json!({ "id": WALLET, "ledger": 978, "code": 10, "flags": ["debits_must_not_exceed_credits"] });
    bank.post(&bank.root_key, "/v1/accounts", json!({ "accounts": [wallet] }))
        .await
        .ok();
    assert_eq!(
        put(&bank, transfer(1, 1, WALLET, 100, Value::Null)).await,
        "201 booked"
    );
    bank
}

/// The HTTP status, then the transfer's status or the reason for its refusal.
pub fn outcome(response: &HttpResponse) -> String {
    let body = response.json();
    let reason = body["result"]
        .as_str()
        .or(body["pointer"].as_str())
        .or(body["code"].as_str());
    let text = reason.or(body["status"].as_str()).unwrap();
    let new_id = if body["new_id_required"] == true {
        ", new id"
    } else {
        ""
    };
    format!("{} {text}{new_id}", response.status)
}

pub async fn put(bank: &Bank, transfer: Value) -> String {
    let path = format!("/v1/transfers/{}", transfer["id"].as_str().unwrap());
    outcome(&bank.put(&bank.root_key, &path, transfer).await)
}

pub fn resolve_hold(id: u32, hold: u32, flag: &str, amount: Option<u32>) -> Value {
    json!({ "id": id.to_string(), "pending_id": hold, "flags": [flag], "amount": amount })
}

#[tokio::test(flavor = "multi_thread")]
async fn the_status_says_what_happened_to_a_transfer_and_to_its_repeat() {
    let bank = bank_with_wallet().await;
    let pay = |id, amount, extra| transfer(id, WALLET, 2, amount, extra);
    let nulls = json!({ "not_before": null, "metadata": null, "flags": null, "timeout": null });
    let too_much = "422 exceeds_credits, new id";
    for (request, first, repeat) in [
        (pay(10, 30, nulls), "201 booked", "200 booked"),
        (
            pay(11, 30, json!({ "flags": ["pending"] })),
            "201 held",
            "200 held",
        ),
        (
            resolve_hold(12, 11, "void_pending_transfer", None),
            "201 released",
            "200 released",
        ),
        (
            pay(13, 500, json!({ "not_before": FAR_FUTURE })),
            "202 scheduled",
            "200 scheduled",
        ),
        (pay(14, 71, Value::Null), too_much, too_much),
        (
            pay(15, 1, json!({ "code": 0 })),
            "422 code_must_not_be_zero",
            "422 code_must_not_be_zero",
        ),
        (pay(15, 1, Value::Null), "201 booked", "200 booked"),
        (
            pay(16, 1, json!({ "flags": ["linked"] })),
            "400 /flags",
            "400 /flags",
        ),
        (
            pay(16, 1, json!({ "amount": null })),
            "400 /amount",
            "400 /amount",
        ),
    ] {
        assert_eq!(put(&bank, request.clone()).await, first, "{request}");
        assert_eq!(put(&bank, request.clone()).await, repeat, "{request}");
    }
    assert_eq!(
        put(&bank, pay(10, 31, Value::Null)).await,
        "409 exists_with_different_amount"
    );
    let other_id = bank
        .put(&bank.root_key, "/v1/transfers/17", pay(18, 1, Value::Null))
        .await;
    assert_eq!(outcome(&other_id), "400 /id");
    bank.post(&bank.root_key, "/v1/transfers/cancel", json!({ "ids": [13] }))
        .await
        .ok();
    let cancelled = pay(13, 500, json!({ "not_before": FAR_FUTURE }));
    assert_eq!(
        put(&bank, cancelled).await,
        "422 scheduled_transfer_cancelled, new id"
    );
    assert_eq!(bank.credits_posted(2).await, 31);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_preview_applies_the_real_rules_and_changes_nothing() {
    let bank = bank_with_wallet().await;
    let height = bank.server.node.status().height;
    let preview = async |path: &str, body| bank.post(&bank.root_key, path, body).await.ok();
    let hold = transfer(10, WALLET, 2, 60, json!({ "flags": ["pending"] }));
    assert_eq!(
        preview("/v1/transfers/preview", hold.clone()).await,
        json!({ "accepted": true, "result": "created", "accounts": [
            { "account_id": "4", "balance": "100", "available": "40" },
            { "account_id": "2", "balance": "0", "available": "0" },
        ] })
    );
    let scheduled = transfer(10, WALLET, 2, 60, json!({ "not_before": FAR_FUTURE }));
    for (request, result) in [
        (scheduled, "created"),
        (transfer(10, WALLET, 2, 101, Value::Null), "exceeds_credits"),
        (transfer(1, 1, WALLET, 100, Value::Null), "exists"),
        (
            transfer(1, 1, WALLET, 99, Value::Null),
            "exists_with_different_amount",
        ),
    ] {
        assert_eq!(preview("/v1/transfers/preview", request).await["result"], result);
    }
    let postings = [(WALLET, "debit", 120), (2, "credit", 60), (3, "credit", 60)]
        .map(|(account, side, amount)| json!({ "account_id": account, "ledger": 978, "side": side, "amount": amount }));
    assert_eq!(
        preview(
            "/v1/transactions/preview",
            json!({ "code": 1, "postings": postings })
        )
        .await,
        json!({ "accepted": false, "result": "exceeds_credits", "failed_transfer": 1, "accounts": [] })
    );
    // The audit trail records the previews whenever it next commits.
    let mut blocks = bank.server.node.feed(ledger::Height(height.0 + 1));
    for _ in height.0..bank.server.node.status().height.0 {
        for entry in &blocks.next().await.unwrap().unwrap().entries {
            assert!(entry.command.ledger_body().is_none(), "{entry:?}");
        }
    }
    assert_eq!(put(&bank, hold).await, "201 held");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_preview_needs_the_right_to_book_and_to_read() {
    let bank = bank_with_wallet().await;
    let viewer_key = bank.create_service_account("viewer", &["viewer"]).await;
    let teller_key = bank.create_service_account("teller", &["teller"]).await;
    let posting_key = bank
        .issue_key(json!({ "name": "teller", "scope": ["post"] }))
        .await;
    for (key, status) in [(&viewer_key, 403), (&posting_key, 403), (&teller_key, 200)] {
        let response = bank
            .post(
                key,
                "/v1/transfers/preview",
                transfer(9, WALLET, 2, 1, Value::Null),
            )
            .await;
        assert_eq!(response.status, status);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn policies_on_create_transfers_bind_every_route_that_books() {
    let bank = bank_with_wallet().await;
    let key = bank.create_service_account("teller", &["teller"]).await;
    let postings = [(1, "debit"), (2, "credit")]
        .map(|(account, side)| json!({ "account_id": account, "ledger": 978, "side": side, "amount": 51 }));
    let transaction = json!({ "id": 7, "code": 1, "postings": postings });
    bank.post(&key, "/v1/transactions", transaction.clone())
        .await
        .ok();
    bank.set_policies(
        r#"forbid (principal, action == Action::"createTransfers", resource) when { context.amount > 50 };"#,
    )
    .await;
    let payment = transfer(9, 1, 2, 51, Value::Null);
    bank.put(&key, "/v1/transfers/9", payment.clone())
        .await
        .problem(403);
    for (path, body) in [
        ("/v1/transfers/preview", payment),
        ("/v1/transactions/preview", transaction),
        ("/v1/transfers/1/refunds", json!({ "id": 9, "amount": 51 })),
        ("/v1/transfers/1/reversal", json!({ "id": 9 })),
        ("/v1/transactions/7/reversal", json!({ "id": 9 })),
    ] {
        assert_eq!(bank.post(&key, path, body).await.status, 403, "{path}");
    }
    let allowed = bank
        .post(&key, "/v1/transfers/1/refunds", json!({ "id": 9, "amount": 50 }))
        .await;
    assert_eq!(outcome(&allowed), "201 booked");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hold_is_listed_while_it_is_open_and_then_says_what_became_of_it() {
    let bank = bank_with_wallet().await;
    for (id, timeout) in [(10, 0), (11, 0), (12, 0), (13, 3_600), (14, 1)] {
        let hold = transfer(
            id,
            WALLET,
            2,
            10,
            json!({ "flags": ["pending"], "timeout": timeout }),
        );
        assert_eq!(put(&bank, hold).await, "201 held");
    }
    assert_eq!(
        put(&bank, resolve_hold(20, 10, "post_pending_transfer", Some(7))).await,
        "201 booked"
    );
    assert_eq!(
        put(&bank, resolve_hold(21, 11, "void_pending_transfer", None)).await,
        "201 released"
    );
    let get = async |path: &str| bank.get(&bank.root_key, path).await.ok();
    let mut blocks = bank.server.node.feed(bank.server.node.status().height);
    while get("/v1/transfers/14").await["hold"]["state"] == "open" {
        blocks.next().await.unwrap().unwrap();
    }
    for (id, expected) in [
        (10, json!(["posted", "20", "7"])),
        (11, json!(["voided", "21", null])),
        (13, json!(["open", null, null])),
        (14, json!(["expired", null, null])),
    ] {
        let hold = &get(&format!("/v1/transfers/{id}")).await["hold"];
        assert_eq!(
            json!([hold["state"], hold["resolved_by"], hold["posted_amount"]]),
            expected
        );
    }
    let first_page = get("/v1/accounts/2/holds?limit=1").await;
    assert_eq!(first_page["transfers"][0]["id"], "13");
    let token = first_page["next_page"].as_str().unwrap();
    let last_page = get(&format!("/v1/accounts/2/holds?limit=1&page={token}")).await;
    assert_eq!(
        (&last_page["transfers"][0]["id"], &last_page["next_page"]),
        (&json!("12"), &Value::Null)
    );
    assert_eq!(get("/v1/accounts/3/holds").await, json!({ "transfers": [] }));
}
