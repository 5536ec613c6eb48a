//! Refunds and reversals share one cap: the amount that the transfer posted.

use crate::authorization::bank::{Bank, FAR_FUTURE, transfer};
use crate::single_transfers::{WALLET, bank_with_wallet, outcome, put, resolve_hold};
use serde_json::{Value, json};

/// Refunds `amount`, or without one reverses the transfer.
async fn refund(bank: &Bank, original: u128, id: u32, amount: Option<u32>) -> String {
    let operation = if amount.is_some() { "refunds" } else { "reversal" };
    let path = format!("/v1/transfers/{original}/{operation}");
    outcome(
        &bank
            .post(&bank.root_key, &path, json!({ "id": id, "amount": amount }))
            .await,
    )
}

async fn balance(bank: &Bank, account: u128) -> Value {
    bank.get(&bank.root_key, &format!("/v1/accounts/{account}"))
        .await
        .ok()["balance"]
        .take()
}

#[tokio::test(flavor = "multi_thread")]
async fn refunds_and_the_reversal_return_the_amount_once() {
    let bank = bank_with_wallet().await;
    assert_eq!(
        put(&bank, transfer(10, WALLET, 2, 90, Value::Null)).await,
        "201 booked"
    );
    for (id, amount, expected) in [
        (20, Some(91), "422 exceeds_refundable_amount"),
        (20, Some(0), "400 /amount"),
        (0, Some(30), "400 /id"),
        (20, Some(30), "201 booked"),
        (20, Some(30), "200 booked"),
        (20, Some(31), "409 exists_with_different_amount"),
        (20, None, "409 exists_with_different_amount"),
        (1, Some(1), "409 exists_with_different_debit_account_id"),
        (21, Some(61), "422 exceeds_refundable_amount"),
        (22, None, "201 booked"),
        (22, None, "200 booked"),
        (20, Some(30), "200 booked"),
        (23, None, "422 nothing_to_refund"),
        (23, Some(1), "422 exceeds_refundable_amount"),
    ] {
        assert_eq!(refund(&bank, 10, id, amount).await, expected, "{id} {amount:?}");
    }
    assert_eq!(refund(&bank, 20, 24, None).await, "422 transfer_is_a_refund");
    assert_eq!(refund(&bank, 99, 24, None).await, "404 API-0016");
    assert_eq!(balance(&bank, WALLET).await, "100");
    let get = async |id| {
        bank.get(&bank.root_key, &format!("/v1/transfers/{id}"))
            .await
            .ok()
    };
    assert_eq!(
        get(10).await["refunds"],
        json!({ "refunded": "90", "refundable": "0", "ids": ["20", "22"] })
    );
    let reversal = get(22).await;
    assert_eq!(
        (&reversal["refund_of"], &reversal["amount"]),
        (&json!("10"), &json!("60"))
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_cap_is_what_was_posted() {
    let bank = bank_with_wallet().await;
    let pay = |id, amount, extra| transfer(id, WALLET, 2, amount, extra);
    for request in [
        pay(10, 50, json!({ "flags": ["pending"] })),
        pay(11, 5, json!({ "flags": ["pending"] })),
        pay(12, 5, json!({ "not_before": FAR_FUTURE })),
    ] {
        put(&bank, request.clone()).await;
        let id = request["id"].as_str().unwrap().parse().unwrap();
        assert_eq!(refund(&bank, id, 30, None).await, "422 transfer_not_refundable");
    }
    put(&bank, resolve_hold(20, 10, "post_pending_transfer", Some(20))).await;
    put(&bank, resolve_hold(21, 11, "void_pending_transfer", None)).await;
    put(&bank, pay(22, 1_000, json!({ "flags": ["balancing_debit"] }))).await;
    for (original, id, amount, expected) in [
        (11, 30, None, "422 transfer_not_refundable"),
        (21, 30, None, "422 transfer_not_refundable"),
        // The hold and its post name the same money.
        (10, 30, Some(15), "201 booked"),
        (20, 31, Some(6), "422 exceeds_refundable_amount"),
        (20, 31, None, "201 booked"),
        (22, 32, Some(81), "422 exceeds_refundable_amount"),
        (22, 32, None, "201 booked"),
    ] {
        assert_eq!(refund(&bank, original, id, amount).await, expected, "{original}");
    }
    assert_eq!(balance(&bank, WALLET).await, "100");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refund_that_fails_or_only_looks_like_one_does_not_count() {
    let bank = bank_with_wallet().await;
    let lookalike = transfer(10, WALLET, 1, 60, json!({ "user_data_128": "1" }));
    assert_eq!(put(&bank, lookalike).await, "201 booked");
    assert_eq!(
        refund(&bank, 1, 10, Some(60)).await,
        "409 exists_with_different_flags"
    );
    for _ in 0..2 {
        assert_eq!(refund(&bank, 1, 11, None).await, "422 exceeds_credits, new id");
    }
    let original = bank.get(&bank.root_key, "/v1/transfers/1").await.ok();
    assert_eq!(
        original["refunds"],
        json!({ "refunded": "0", "refundable": "100", "ids": [] })
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_refunds_reversals_and_retries_never_exceed_the_cap() {
    let bank = bank_with_wallet().await;
    for original in 100..120 {
        put(&bank, transfer(original.into(), 2, 3, 50, Value::Null)).await;
        // Every id is sent twice, and one of the ids is a reversal.
        let attempts = (0..16).map(|attempt| {
            (
                100 * original + attempt % 8,
                (attempt % 8 != original % 8).then_some(9),
            )
        });
        let requests = attempts
            .clone()
            .map(|(id, amount)| refund(&bank, original.into(), id, amount));
        let outcomes = futures::future::join_all(requests).await;
        let details = bank
            .get(&bank.root_key, &format!("/v1/transfers/{original}"))
            .await
            .ok();
        for ((id, _), outcome) in attempts.zip(&outcomes) {
            let is_stored = details["refunds"]["ids"]
                .as_array()
                .unwrap()
                .contains(&json!(id.to_string()));
            assert_eq!(outcome.ends_with("booked"), is_stored, "{id}: {outcomes:?}");
        }
        assert_eq!(balance(&bank, 3).await, "0", "{outcomes:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_is_reversed_atomically_and_shares_the_cap_of_its_transfers() {
    let bank = bank_with_wallet().await;
    let postings = [(1, "debit", 50), (WALLET, "credit", 20), (3, "credit", 30)]
        .map(|(account, side, amount)| json!({ "account_id": account, "ledger": 978, "side": side, "amount": amount }));
    let transaction = json!({ "id": 7, "code": 1, "postings": postings });
    bank.post(&bank.root_key, "/v1/transactions", transaction)
        .await
        .ok();
    let reverse = async |id: u32| {
        outcome(
            &bank
                .post(&bank.root_key, "/v1/transactions/7/reversal", json!({ "id": id }))
                .await,
        )
    };
    assert_eq!(
        refund(&bank, wire::derive_leg_id(7, 1), 30, Some(10)).await,
        "201 booked"
    );
    put(&bank, transfer(10, WALLET, 2, 110, Value::Null)).await;
    for _ in 0..2 {
        assert_eq!(reverse(8).await, "422 exceeds_credits, new id");
    }
    assert_eq!(balance(&bank, 3).await, "20");
    assert_eq!(refund(&bank, 10, 31, None).await, "201 booked");
    assert_eq!(reverse(7).await, "409 exists_with_different_debit_account_id");
    assert_eq!(reverse(9).await, "201 booked");
    assert_eq!(reverse(9).await, "200 booked");
    assert_eq!(reverse(10).await, "422 nothing_to_refund");
    assert_eq!(
        [balance(&bank, 3).await, balance(&bank, WALLET).await],
        ["0", "100"]
    );
    let reversal = bank.get(&bank.root_key, "/v1/transactions/9").await.ok();
    assert_eq!(reversal["transfers"].as_array().unwrap().len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_exchange_is_reversed_only_as_a_whole() {
    let bank = Bank::with_accounts().await;
    let exchange = [
        transfer(1, 2, 1, 100, json!({ "flags": ["linked"] })),
        transfer(2, 11, 12, 108, Value::Null),
    ];
    bank.book(&bank.root_key, &exchange).await;
    for leg in [1, 2] {
        assert_eq!(refund(&bank, leg, 20, None).await, "400 /whole_transaction");
    }
    assert_eq!(
        [balance(&bank, 1).await, balance(&bank, 12).await],
        ["100", "108"]
    );
    assert_eq!(refund(&bank, 1, 21, Some(10)).await, "201 booked");
    let whole = json!({ "id": 20, "whole_transaction": true });
    let reversal = bank.post(&bank.root_key, "/v1/transfers/1/reversal", whole).await;
    assert_eq!(outcome(&reversal), "201 booked");
    assert_eq!([balance(&bank, 1).await, balance(&bank, 12).await], ["0", "0"]);
}
