//! A write is authorized by its effects.

use super::bank::{Bank, FAR_FUTURE, result_names, transfer, wire_transfer};
use serde_json::{Value, json};
use wire::v1;

const NO_EXTRA_FIELDS: Value = Value::Null;

async fn teller_forbidden_when(condition: &str) -> (Bank, String) {
    let bank = Bank::with_accounts().await;
    bank.set_policies(&format!(
        r#"forbid (principal in Role::"teller", action in Action::"post", resource) when {{ {condition} }};"#
    ))
    .await;
    let teller_key = bank.create_service_account("anna", &["teller"]).await;
    (bank, teller_key)
}

fn post_or_void(id: u32, hold_id: u32, flag: &str, amount: u32) -> Value {
    json!({ "id": id.to_string(), "pending_id": hold_id.to_string(), "amount": amount.to_string(), "flags": [flag] })
}

#[tokio::test(flavor = "multi_thread")]
async fn linked_transfers_are_limited_by_their_sum_per_debited_account() {
    let (bank, teller_key) = teller_forbidden_when("context.amount > 1000").await;
    let posting = |account: &str, side: &str, amount: u32| json!({ "account_id": account, "ledger": 978, "side": side, "amount": amount });
    let credits = [posting("2", "credit", 600), posting("2", "credit", 600)];
    for (id, debits, expected) in [
        ("1", vec![posting("1", "debit", 1_200)], 403),
        (
            "2",
            vec![posting("1", "debit", 600), posting("3", "debit", 600)],
            200,
        ),
    ] {
        let transaction = json!({ "id": id, "code": 1, "postings": ([&debits[..], &credits].concat()) });
        assert_eq!(
            bank.post(&teller_key, "/v1/transactions", transaction)
                .await
                .status,
            expected
        );
    }
    let linked = || json!({ "flags": ["linked"] });
    assert_eq!(
        bank.book(
            &teller_key,
            &[
                transfer(3, 1, 2, 600, linked()),
                transfer(4, 1, 3, 600, NO_EXTRA_FIELDS)
            ]
        )
        .await,
        "403"
    );
    assert_eq!(
        bank.book(
            &teller_key,
            &[
                transfer(3, 1, 2, 600, NO_EXTRA_FIELDS),
                transfer(4, 1, 3, 600, NO_EXTRA_FIELDS)
            ]
        )
        .await,
        "created created"
    );
    let hold = transfer(5, 1, 2, 600, json!({ "flags": ["linked", "pending"] }));
    assert_eq!(
        bank.book(
            &teller_key,
            &[hold, post_or_void(6, 5, "post_pending_transfer", 600)]
        )
        .await,
        "created created"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_partial_post_is_also_limited_by_the_amount_that_it_releases() {
    let (bank, teller_key) = teller_forbidden_when("context.amount > 1000").await;
    bank.book(
        &bank.root_key,
        &[transfer(1, 1, 2, 1_500, json!({ "flags": ["pending"] }))],
    )
    .await;
    assert_eq!(
        bank.book(&teller_key, &[post_or_void(2, 1, "post_pending_transfer", 1)])
            .await,
        "403"
    );
    assert_eq!(
        bank.book(&teller_key, &[post_or_void(2, 1, "post_pending_transfer", 1_000)])
            .await,
        "created"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn policies_see_closing_reopening_importing_and_balancing() {
    let (bank, teller_key) =
        teller_forbidden_when("context.flags.closing || context.flags.imported || context.flags.balancing")
            .await;
    let closing = transfer(1, 1, 2, 0, json!({ "flags": ["pending", "closing_debit"] }));
    let imported = transfer(2, 2, 3, 1, json!({ "flags": ["imported"], "timestamp": "5" }));
    for forbidden_transfer in [
        closing.clone(),
        imported,
        transfer(2, 2, 3, 1, json!({ "flags": ["balancing_credit"] })),
    ] {
        assert_eq!(bank.book(&teller_key, &[forbidden_transfer]).await, "403");
    }
    assert_eq!(bank.book(&bank.root_key, &[closing]).await, "created");
    assert_eq!(
        bank.book(&teller_key, &[post_or_void(3, 1, "void_pending_transfer", 0)])
            .await,
        "403"
    );
    assert_eq!(
        bank.book(&teller_key, &[transfer(2, 2, 3, 1, NO_EXTRA_FIELDS)])
            .await,
        "created"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_scheduled_transfer_must_be_allowed_at_its_due_time_and_shows_its_author() {
    let (bank, teller_key) =
        teller_forbidden_when(r#"context.time >= datetime("2099-01-31T09:00:00Z")"#).await;
    assert_eq!(
        bank.book(
            &teller_key,
            &[transfer(1, 1, 2, 5, json!({ "not_before": FAR_FUTURE }))]
        )
        .await,
        "403"
    );
    assert_eq!(
        bank.book(
            &teller_key,
            &[transfer(
                1,
                1,
                2,
                5,
                json!({ "not_before": "2099-01-31T08:59:59Z" })
            )]
        )
        .await,
        "created"
    );
    bank.book(
        &bank.root_key,
        &[
            transfer(2, 1, 2, 5, NO_EXTRA_FIELDS),
            transfer(3, 1, 2, 5, json!({ "not_before": FAR_FUTURE })),
        ],
    )
    .await;
    let schedule = bank.get(&teller_key, "/v1/transfers/scheduled").await.ok();
    assert_eq!(
        [0, 1].map(|index| &schedule["transfers"][index]["author"]),
        ["anna", "root"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancellation_is_authorized_as_the_transfer_that_it_removes() {
    let (bank, teller_key) =
        teller_forbidden_when(r#"resource == Ledger::"840" || context.debit.owner == "103""#).await;
    let scheduled = [(1, 1, 2), (2, 11, 12), (3, 3, 2)]
        .map(|(id, debit, credit)| transfer(id, debit, credit, 5, json!({ "not_before": FAR_FUTURE })));
    assert_eq!(
        bank.book(&bank.root_key, &scheduled).await,
        "created created created"
    );
    let cancel = async |key: &str, ids: Value| {
        result_names(
            &bank
                .post(key, "/v1/transfers/cancel", json!({ "ids": ids }))
                .await,
        )
    };
    assert_eq!(cancel(&teller_key, json!(["1", "2"])).await, "403");
    assert_eq!(cancel(&teller_key, json!(["3"])).await, "403");
    let post_only_key = bank.issue_key(json!({ "name": "anna", "scope": ["post"] })).await;
    assert_eq!(
        cancel(&post_only_key, json!(["2", "1", "9"])).await,
        "transfer_not_found cancelled transfer_not_found"
    );
    assert_eq!(cancel(&teller_key, json!(["1"])).await, "already_cancelled");
    assert_eq!(
        cancel(&bank.root_key, json!(["2", "3"])).await,
        "cancelled cancelled"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn forbidding_transfers_forbids_transactions_and_forbidding_submit_only_the_stream() {
    let (bank, teller_key) =
        teller_forbidden_when(r#"action == Action::"createTransfers" && context.code == 1"#).await;
    let postings = [("1", "debit"), ("2", "credit")]
        .map(|(account, side)| json!({ "account_id": account, "ledger": 978, "side": side, "amount": 5 }));
    assert_eq!(
        bank.post(
            &teller_key,
            "/v1/transactions",
            json!({ "id": "1", "code": 1, "postings": postings })
        )
        .await
        .status,
        403
    );
    bank.set_policies(r#"forbid (principal in Role::"teller", action == Action::"submit", resource) when { context.amount > 5 };"#).await;
    let mut stream = bank.open_submit_stream(&teller_key).await.unwrap();
    assert_eq!(
        [
            stream.book(wire_transfer(1, 1, 2, 6)).await,
            stream.book(wire_transfer(1, 1, 2, 5)).await
        ],
        ["API-0019", "Created"]
    );
    assert_eq!(
        bank.book(&teller_key, &[transfer(2, 1, 2, 6, NO_EXTRA_FIELDS)])
            .await,
        "created"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_may_post_a_hold_that_its_previous_request_places() {
    let (bank, teller_key) = teller_forbidden_when(r#"resource != Ledger::"978""#).await;
    let mut stream = bank.open_submit_stream(&teller_key).await.unwrap();
    for hold_id in (2..40).step_by(2) {
        stream
            .send_transfer(v1::Transfer {
                flags: 2,
                ..wire_transfer(hold_id, 1, 2, 5)
            })
            .await;
        stream
            .send_transfer(v1::Transfer {
                id: hold_id + 1,
                pending_id: hold_id,
                amount: 5,
                flags: 4,
                ..Default::default()
            })
            .await;
        assert_eq!(
            [stream.next_outcome().await, stream.next_outcome().await],
            ["Created", "Created"]
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_account_or_hold_that_appears_during_authorization_is_not_missed() {
    let (bank, teller_key) =
        teller_forbidden_when(r#"context.credit.code == 77 || resource == Ledger::"840""#).await;
    for round in 1_000..1_100 {
        let account = json!({ "accounts": [{ "id": round.to_string(), "ledger": 978, "code": 77 }] });
        let (payment, hold) = (
            [transfer(round, 1, round, 5, NO_EXTRA_FIELDS)],
            [transfer(
                round + 1_000,
                11,
                12,
                5,
                json!({ "flags": ["pending"] }),
            )],
        );
        let post = [post_or_void(
            round as u32 + 2_000,
            round as u32 + 1_000,
            "post_pending_transfer",
            5,
        )];
        let (payment_result, _) = tokio::join!(
            bank.book(&teller_key, &payment),
            bank.post(&bank.root_key, "/v1/accounts", account)
        );
        let (post_result, _) = tokio::join!(bank.book(&teller_key, &post), bank.book(&bank.root_key, &hold));
        assert!(
            ["403", "credit_account_not_found"].contains(&&*payment_result),
            "{payment_result}"
        );
        assert!(
            ["403", "pending_transfer_not_found"].contains(&&*post_result),
            "{post_result}"
        );
    }
}
