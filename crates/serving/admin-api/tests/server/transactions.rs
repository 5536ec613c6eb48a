//! Transactions are retried, held, captured, voided and refunded as a whole.

use crate::authorization::bank::{Bank, transfer};
use crate::single_transfers::{WALLET, bank_with_wallet, outcome, put, resolve_hold};
use crate::support::HttpResponse;
use serde_json::{Value, json};
use wire::derive_leg_id;

/// A negative amount is a debit.
pub fn transaction(id: u32, postings: &[(u128, i32)]) -> Value {
    let postings = postings.iter().map(|&(account, amount)| {
        let side = if amount < 0 { "debit" } else { "credit" };
        json!({ "account_id": account, "ledger": 978, "side": side, "amount": amount.abs() })
    });
    json!({ "id": id, "code": 1, "postings": postings.collect::<Vec<_>>() })
}

/// Holds 90 for account 2 and 10 for account 3, as transaction 7.
pub async fn hold_sale(bank: &Bank) -> Value {
    let mut sale = transaction(7, &[(WALLET, -100), (2, 90), (3, 10)]);
    sale["pending"] = json!(true);
    bank.post(&bank.root_key, "/v1/transactions", sale).await.ok()
}

/// Amounts for the legs of transaction 7, by index.
fn amounts(legs: &[(u32, u32)]) -> Value {
    legs.iter()
        .map(|&(index, amount)| json!({ "transfer_id": derive_leg_id(7, index).to_string(), "amount": amount }))
        .collect()
}

pub async fn post(bank: &Bank, path: &str, body: Value) -> String {
    outcome(&bank.post(&bank.root_key, &format!("/v1/{path}"), body).await)
}

pub async fn send_with_key(bank: &Bank, method: &str, path: &str, body: Value) -> HttpResponse {
    let authorization = format!("Bearer {}", bank.root_key);
    let headers = [
        ("authorization", authorization.as_str()),
        ("content-type", "application/json"),
        ("idempotency-key", "order-1"),
    ];
    let (path, body) = (format!("/v1/{path}"), body.to_string());
    bank.server.send(method, &path, &headers, body.as_bytes()).await
}

pub async fn available(bank: &Bank) -> Value {
    let path = format!("/v1/accounts/{WALLET}");
    bank.get(&bank.root_key, &path).await.ok()["available"].take()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fee_is_paid_from_the_proceeds_wherever_it_is_listed() {
    let bank = bank_with_wallet().await;
    let sale = transaction(7, &[(WALLET, -200), (1, -900), (3, 200), (WALLET, 900)]);
    assert_eq!(
        post(&bank, "transactions/preview", sale.clone()).await,
        "200 created"
    );
    assert_eq!(post(&bank, "transactions", sale).await, "200 committed");
    assert_eq!(available(&bank).await, "800");
}

#[tokio::test(flavor = "multi_thread")]
async fn reordered_postings_repeat_a_transaction_and_other_amounts_conflict() {
    let bank = bank_with_wallet().await;
    let first = transaction(7, &[(WALLET, -30), (1, -20), (2, 30), (3, 20)]);
    let reordered = transaction(7, &[(WALLET, -30), (1, -20), (3, 20), (2, 30)]);
    for (body, expected) in [
        (first, "200 committed"),
        (reordered.clone(), "200 already_committed"),
    ] {
        assert_eq!(
            outcome(&send_with_key(&bank, "POST", "transactions", body).await),
            expected
        );
    }
    assert_eq!(
        post(&bank, "transactions/preview", reordered.clone()).await,
        "200 exists"
    );
    assert_eq!(
        post(&bank, "transactions", reordered).await,
        "200 already_committed"
    );
    let other = transaction(7, &[(WALLET, -30), (1, -20), (3, 30), (2, 20)]);
    assert_eq!(
        post(&bank, "transactions", other).await,
        "409 exists_with_different_credit_account_id"
    );
    assert_eq!(available(&bank).await, "70");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chain_that_was_split_in_request_order_is_repeated_and_reversed_whole() {
    let bank = bank_with_wallet().await;
    let fee = transfer(
        derive_leg_id(7, 0),
        WALLET,
        3,
        10,
        json!({ "code": 1, "flags": ["linked"] }),
    );
    let price = transfer(derive_leg_id(7, 1), 1, WALLET, 50, json!({ "code": 1 }));
    bank.book(&bank.root_key, &[fee, price]).await;
    let sale = transaction(7, &[(WALLET, -10), (1, -50), (3, 10), (WALLET, 50)]);
    assert_eq!(post(&bank, "transactions", sale).await, "200 already_committed");
    for (index, expected) in [(1, "201 booked"), (0, "200 booked")] {
        let path = format!("transfers/{}/reversal", derive_leg_id(7, index));
        let body = json!({ "id": 8, "whole_transaction": true });
        assert_eq!(post(&bank, &path, body).await, expected);
    }
    assert_eq!(available(&bank).await, "100");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_held_transaction_is_captured_and_refunded_atomically() {
    let bank = bank_with_wallet().await;
    assert_eq!(hold_sale(&bank).await["result"], "committed");
    assert_eq!(hold_sale(&bank).await["hold_state"], "open");
    #[rustfmt::skip]
    let steps = [
        ("refunds", 8, Value::Null, "422 transfer_not_refundable", "0"),
        ("capture", 8, amounts(&[]), "400 /transfers", "0"),
        ("capture", 8, amounts(&[(0, 45)]), "400 /transfers", "0"),
        ("capture", 8, amounts(&[(0, 0), (1, 0)]), "400 /transfers", "0"),
        ("capture", 8, amounts(&[(0, 1), (0, 1)]), "400 /transfers/1/transfer_id", "0"),
        ("capture", 8, amounts(&[(0, 1), (2, 1)]), "400 /transfers/1/transfer_id", "0"),
        ("capture", 8, amounts(&[(0, 45), (1, 11)]), "422 exceeds_pending_transfer_amount", "0"),
        ("capture", 9, amounts(&[(0, 45), (1, 5)]), "201 booked", "50"),
        ("capture", 9, amounts(&[(1, 5), (0, 45)]), "200 booked", "50"),
        ("capture", 9, amounts(&[(0, 45), (1, 6)]), "409 exists_with_different_amount", "50"),
        ("void", 10, Value::Null, "422 pending_transfer_already_posted", "50"),
        ("refunds", 11, amounts(&[(0, 46), (1, 1)]), "422 exceeds_refundable_amount", "50"),
        ("refunds", 11, amounts(&[(0, 9), (1, 1)]), "201 booked", "60"),
        ("refunds", 11, amounts(&[(0, 9), (1, 1)]), "200 booked", "60"),
        ("refunds", 11, amounts(&[(1, 1)]), "409 exists_with_different_flags", "60"),
        ("refunds", 12, amounts(&[(0, 5)]), "201 booked", "65"),
        ("reversal", 13, Value::Null, "201 booked", "100"),
        ("reversal", 13, Value::Null, "200 booked", "100"),
    ];
    for (route, id, transfers, expected, balance) in steps {
        let body = json!({ "id": id, "transfers": transfers });
        let result = post(&bank, &format!("transactions/7/{route}"), body.clone()).await;
        assert_eq!(result.trim_end_matches(", new id"), expected, "{route} {body}");
        assert_eq!(available(&bank).await, balance, "{route} {body}");
    }
    assert_eq!(hold_sale(&bank).await["hold_state"], "posted");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_hold_says_that_it_was_voided() {
    let bank = bank_with_wallet().await;
    hold_sale(&bank).await;
    for expected in ["201 released", "200 released"] {
        assert_eq!(
            post(&bank, "transactions/7/void", json!({ "id": 8 })).await,
            expected
        );
    }
    assert_eq!(hold_sale(&bank).await["hold_state"], "voided");
    let hold = transfer(10, WALLET, 2, 100, json!({ "flags": ["pending"] }));
    assert_eq!(put(&bank, hold.clone()).await, "201 held");
    put(&bank, resolve_hold(11, 10, "void_pending_transfer", None)).await;
    let repeat = bank.put(&bank.root_key, "/v1/transfers/10", hold).await.ok();
    assert_eq!(repeat["hold_state"], "voided");
}

#[tokio::test(flavor = "multi_thread")]
async fn one_key_books_one_request_of_each_kind() {
    let bank = bank_with_wallet().await;
    hold_sale(&bank).await;
    let payment = |id| transfer(id, 1, 2, 5, Value::Null);
    let capture = |id: u32| json!({ "id": id, "transfers": amounts(&[(0, 90), (1, 0)]) });
    #[rustfmt::skip]
    let steps = [
        ("PUT", "transfers/20", payment(20), "201 booked"),
        ("PUT", "transfers/20", payment(20), "200 booked"),
        ("PUT", "transfers/21", payment(21), "422 API-0015"),
        ("POST", "transactions/7/capture", capture(8), "201 booked"),
        ("POST", "transactions/7/capture", capture(8), "200 booked"),
        ("POST", "transactions/7/capture", capture(9), "422 API-0015"),
        ("POST", "transactions/7/reversal", json!({ "id": 10 }), "201 booked"),
        ("POST", "transactions/7/reversal", json!({ "id": 10 }), "200 booked"),
        ("POST", "transfers/20/refunds", json!({ "id": 22, "amount": 1 }), "422 API-0015"),
        ("POST", "transfers/20/reversal", json!({ "id": 22 }), "422 API-0015"),
    ];
    for (method, path, body, expected) in steps {
        assert_eq!(
            outcome(&send_with_key(&bank, method, path, body).await),
            expected,
            "{path}"
        );
    }
    assert_eq!(available(&bank).await, "100");
}
