//! An order is captured and refunded by one amount or by account, and its reads show what moved.

use crate::authorization::bank::{Bank, transfer};
use crate::single_transfers::{WALLET, bank_with_wallet, outcome, put, resolve_hold};
use crate::transactions::{available, hold_sale, post, send_with_key, transaction};
use futures::future::join_all;
use serde_json::{Value, json};

pub fn by_account(amounts: &[(u128, u32)]) -> Value {
    let item = |(account, amount): &(u128, u32)| json!({ "account_id": account, "amount": amount });
    amounts.iter().map(item).collect()
}

pub async fn get(bank: &Bank, path: &str) -> Value {
    bank.get(&bank.root_key, &format!("/v1/{path}")).await.ok()
}

/// The state of a transaction, then what is held, captured, refunded and refundable.
pub async fn progress(bank: &Bank, id: u32) -> String {
    let shown = get(bank, &format!("transactions/{id}")).await;
    let amounts = ["held", "captured", "refunded", "refundable"].map(|it| &shown["totals"][0][it]);
    let texts = std::iter::once(&shown["state"]).chain(amounts);
    Vec::from_iter(texts.map(|it| it.as_str().unwrap())).join(" ")
}

pub async fn postings(bank: &Bank, id: u32) -> Value {
    let shown = get(bank, &format!("transactions/{id}")).await;
    let all = shown["postings"].as_array().unwrap().iter();
    all.map(|it| json!([it["side"], it["amount"]])).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_node_divides_an_amount_and_a_retry_divides_alike() {
    let bank = bank_with_wallet().await;
    hold_sale(&bank).await;
    let (held, captured) = ("held 100 0 0 0", "booked 0 50 0 50");
    #[rustfmt::skip]
    let steps = [
        ("capture", json!({ "id": 8, "amount": 0 }), "400 /amount", held),
        ("capture", json!({ "id": 8, "amount": 1, "accounts": [] }), "400 /amount", held),
        ("capture", json!({ "id": 8, "accounts": [] }), "400 /accounts", held),
        ("capture", json!({ "id": 8, "accounts": by_account(&[(2, 45)]) }), "400 /accounts", held),
        ("capture", json!({ "id": 8, "accounts": by_account(&[(WALLET, 5)]) }), "400 /accounts/0/account_id", held),
        ("capture", json!({ "id": 8, "amount": 101 }), "422 exceeds_pending_transfer_amount", held),
        ("capture", json!({ "amount": 50 }), "400 /id", held),
        ("capture", json!({ "id": 8, "amount": 50 }), "201 booked", captured),
        ("capture", json!({ "id": 8, "accounts": by_account(&[(3, 5), (2, 45)]) }), "200 booked", captured),
        ("refunds", json!({ "id": 11, "amount": 51 }), "422 exceeds_refundable_amount", captured),
        ("refunds", json!({ "id": 11, "amount": 17 }), "201 booked", "partly_refunded 0 50 17 33"),
        ("refunds", json!({ "id": 12, "accounts": by_account(&[(3, 3)]) }), "201 booked", "partly_refunded 0 50 20 30"),
        ("refunds", json!({ "id": 11, "amount": 17 }), "200 booked", "partly_refunded 0 50 20 30"),
        ("refunds", json!({ "id": 11, "amount": 18 }), "409 exists_with_different_amount", "partly_refunded 0 50 20 30"),
        ("refunds", json!({ "id": 13, "amount": 30 }), "201 booked", "refunded 0 50 50 0"),
        ("refunds", json!({ "id": 13, "amount": 30 }), "200 booked", "refunded 0 50 50 0"),
        ("refunds", json!({ "id": 14 }), "422 nothing_to_refund", "refunded 0 50 50 0"),
    ];
    for (route, body, expected, state) in steps {
        let result = post(&bank, &format!("transactions/7/{route}"), body.clone()).await;
        assert_eq!(result, expected, "{route} {body}");
        assert_eq!(progress(&bank, 7).await, state, "{route} {body}");
    }
    assert_eq!(available(&bank).await, "100");
    assert_eq!(get(&bank, "transfers/7/payment").await["state"], "refunded");
}

#[tokio::test(flavor = "multi_thread")]
async fn one_amount_is_refused_where_its_meaning_is_unclear() {
    let bank = bank_with_wallet().await;
    let fee_from_proceeds = transaction(7, &[(WALLET, -50), (2, 50), (2, -5), (3, 5)]);
    assert_eq!(
        post(&bank, "transactions", fee_from_proceeds).await,
        "200 committed"
    );
    let refund = json!({ "id": 8, "amount": 10 });
    assert_eq!(post(&bank, "transactions/7/refunds", refund).await, "400 /amount");
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_refunds_and_their_retries_return_exactly_the_order() {
    let bank = bank_with_wallet().await;
    let sale = transaction(7, &[(WALLET, -100), (2, 93), (3, 7)]);
    post(&bank, "transactions", sale).await;
    let refund = |id| post(&bank, "transactions/7/refunds", json!({ "id": id, "amount": 10 }));
    let results = join_all((10..20).chain(10..20).map(refund)).await;
    let count = |wanted: &str| results.iter().filter(|it| *it == wanted).count();
    assert_eq!(
        [count("201 booked"), count("200 booked")],
        [10, 10],
        "{results:?}"
    );
    assert_eq!(progress(&bank, 7).await, "refunded 0 100 100 0");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_capture_shows_only_what_it_posted_and_a_void_what_it_released() {
    for (route, body, expected) in [
        (
            "capture",
            json!({ "id": 8, "accounts": by_account(&[(2, 60), (3, 0)]) }),
            json!([["debit", "60"], ["credit", "60"]]),
        ),
        (
            "void",
            json!({ "id": 8 }),
            json!([["debit", "100"], ["credit", "90"], ["credit", "10"]]),
        ),
    ] {
        let bank = bank_with_wallet().await;
        hold_sale(&bank).await;
        post(&bank, &format!("transactions/7/{route}"), body).await;
        assert_eq!(postings(&bank, 8).await, expected);
        assert_eq!(postings(&bank, 7).await[0], json!(["debit", "100"]));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_capture_that_is_linked_to_a_new_hold_belongs_to_one_payment() {
    let bank = bank_with_wallet().await;
    let hold = |id, amount| transfer(id, WALLET, 2, amount, json!({ "flags": ["pending"] }));
    put(&bank, hold(10, 60)).await;
    let mut capture = resolve_hold(11, 10, "post_pending_transfer", Some(25));
    capture["flags"] = json!(["post_pending_transfer", "linked"]);
    bank.book(&bank.root_key, &[capture, hold(12, 35)]).await;
    let page = bank.post(
        &bank.root_key,
        "/v1/payments/query",
        json!({ "amount_min": 25, "amount_max": 60 }),
    );
    let ids = |rows: &Value| Value::from_iter(rows.as_array().unwrap().iter().map(|it| it["id"].clone()));
    let page = page.await.ok();
    let payments = page["payments"].as_array().unwrap().iter();
    assert_eq!(
        Value::from_iter(payments.map(|it| json!([ids(&it["legs"]), ids(&it["follow_ups"])]))),
        json!([[["12"], []], [["10"], ["11"]]])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_settled_leg_of_a_closed_account_does_not_block_the_rest() {
    let bank = bank_with_wallet().await;
    post(
        &bank,
        "transactions",
        transaction(7, &[(WALLET, -100), (2, 90), (3, 10)]),
    )
    .await;
    let settle = json!({ "id": 8, "accounts": by_account(&[(3, 10)]) });
    assert_eq!(post(&bank, "transactions/7/refunds", settle).await, "201 booked");
    let close = transfer(9, 3, 1, 0, json!({ "flags": ["pending", "closing_debit"] }));
    assert_eq!(put(&bank, close).await, "201 held");
    for expected in ["201 booked", "200 booked"] {
        let response = send_with_key(&bank, "POST", "transactions/7/reversal", json!({})).await;
        assert_eq!(outcome(&response), expected);
    }
    assert_eq!(available(&bank).await, "100");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_refund_stays_refused_when_it_would_need_fewer_transfers() {
    let bank = bank_with_wallet().await;
    post(
        &bank,
        "transactions",
        transaction(7, &[(1, -30), (WALLET, 20), (3, 10)]),
    )
    .await;
    put(&bank, transfer(20, WALLET, 2, 120, Value::Null)).await;
    let reverse = |id: u32| post(&bank, "transactions/7/reversal", json!({ "id": id }));
    assert_eq!(reverse(8).await, "422 exceeds_credits, new id");
    let settle = json!({ "id": 9, "accounts": by_account(&[(3, 10)]) });
    assert_eq!(post(&bank, "transactions/7/refunds", settle).await, "201 booked");
    put(&bank, transfer(21, 1, WALLET, 20, Value::Null)).await;
    assert_eq!(reverse(8).await, "422 exceeds_credits, new id");
    assert_eq!(reverse(10).await, "201 booked");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refund_id_refunds_once_whatever_the_route() {
    let bank = bank_with_wallet().await;
    post(&bank, "transactions", transaction(7, &[(WALLET, -100), (2, 100)])).await;
    let leg = format!("transfers/{}/refunds", wire::derive_leg_id(7, 0));
    let refund = |path, id: u32| post(&bank, path, json!({ "id": id, "amount": 1 }));
    for id in 10..30 {
        let mut routes = ["transactions/7/refunds", leg.as_str()];
        routes.rotate_left(id as usize % 2);
        let mut results = join_all(routes.map(|path| refund(path, id))).await;
        results.sort();
        assert_eq!(results, ["201 booked", "409 exists_with_different_flags"]);
    }
    // The id of the transfer that funded the wallet is no refund's.
    assert_eq!(refund("transactions/7/refunds", 1).await, "201 booked");
    assert_eq!(available(&bank).await, "21");
}

#[tokio::test(flavor = "multi_thread")]
async fn account_numbers_and_currency_codes_stand_for_ids_and_ledgers() {
    const IBAN: &str = "DE89370400440532013000";
    let bank = bank_with_wallet().await;
    bank.put(&bank.root_key, "/v1/ledgers/978", json!({ "currency": "EUR" }))
        .await
        .ok();
    bank.put(
        &bank.root_key,
        "/v1/accounts/2/number",
        json!({ "account_number": IBAN }),
    )
    .await
    .ok();
    let sale = |id: u32, credit: Value| {
        let mut credit = credit;
        (credit["side"], credit["amount"]) = (json!("credit"), json!(10));
        let debit = json!({ "account_id": WALLET, "side": "debit", "amount": 10 });
        json!({ "id": id, "code": 1, "currency": "eur", "postings": [debit, credit] })
    };
    #[rustfmt::skip]
    let cases = [
        (7, json!({}), "400 /postings/1/account_id"),
        (7, json!({ "account_id": 2, "account_number": IBAN }), "400 /postings/1/account_number"),
        (7, json!({ "account_id": 2, "ledger": 978, "currency": "EUR" }), "400 /postings/1/currency"),
        (7, json!({ "account_id": 2, "currency": "CHF" }), "400 /postings/1/currency"),
        (7, json!({ "account_number": "DE89370400440532013001" }), "400 /postings/1/account_number"),
        (6, json!({ "account_number": "unknown-1" }), "422 credit_account_not_found, new id"),
        (7, json!({ "account_number": "de89 3704 0044 0532 0130 00" }), "200 committed"),
        (7, json!({ "account_id": 2, "ledger": 978 }), "200 already_committed"),
    ];
    for (id, credit, expected) in cases {
        assert_eq!(
            post(&bank, "transactions", sale(id, credit.clone())).await,
            expected,
            "{credit}"
        );
    }
    for (number, expected) in [
        ("unknown-1", "400 /accounts/0/account_number"),
        (IBAN, "201 booked"),
    ] {
        let refund = json!({ "id": 8, "accounts": [{ "account_number": number, "amount": 4 }] });
        assert_eq!(post(&bank, "transactions/7/refunds", refund).await, expected);
    }
    assert_eq!(progress(&bank, 7).await, "partly_refunded 0 10 4 6");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_subscribers_get_one_event_for_each_change_of_an_order() {
    let bank = bank_with_wallet().await;
    hold_sale(&bank).await;
    post(
        &bank,
        "transactions/7/capture",
        json!({ "id": 8, "amount": 40, "final": false }),
    )
    .await;
    post(&bank, "transactions/7/void", json!({ "id": 9 })).await;
    post(&bank, "transactions/7/reversal", json!({ "id": 10 })).await;
    assert!(
        !get(&bank, "events")
            .await
            .to_string()
            .contains("transaction.updated")
    );
    let (mut position, mut seen, mut ids) = (
        "since=1".to_owned(),
        Vec::new(),
        std::collections::BTreeSet::new(),
    );
    loop {
        let page = get(
            &bank,
            &format!("events?types=transaction.updated,hold.voided&limit=1&{position}"),
        )
        .await;
        for event in page["events"].as_array().unwrap() {
            let order = &event["data"]["transaction"];
            seen.push(json!([order["id"], order["state"], order["totals"][0]["held"]]));
            assert!(ids.insert(event["id"].to_string()));
        }
        if page["has_more"] == false {
            break;
        }
        position = format!("cursor={}", page["cursor"].as_str().unwrap());
    }
    let void = json!([null, null, null]);
    let expected = json!([
        ["7", "held", "100"],
        ["7", "held", "60"],
        void,
        void,
        ["7", "booked", "0"],
        ["7", "refunded", "0"]
    ]);
    assert_eq!(json!(seen), expected);
}
