//! A hold or a held order is captured several times, increased and extended, and stays one payment.

use crate::authorization::bank::{Bank, transfer};
use crate::orders::{by_account, get, postings, progress};
use crate::single_transfers::{WALLET, bank_with_wallet, outcome, put};
use crate::transactions::{available, hold_sale, post, send_with_key};
use futures::future::join_all;
use serde_json::{Value, json};
use wire::derive_leg_id;

async fn hold(bank: &Bank, extra: Value) {
    let mut request = transfer(10, WALLET, 2, 60, extra);
    request["flags"] = json!(["pending"]);
    assert_eq!(put(bank, request).await, "201 held");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_order_keeps_its_rest_until_a_final_capture() {
    let bank = bank_with_wallet().await;
    hold_sale(&bank).await;
    let part = |id: u32, amount: u32| json!({ "id": id, "amount": amount, "final": false });
    #[rustfmt::skip]
    let steps = [
        ("capture", part(8, 30), "201 booked", "held 70 30 0 30"),
        ("capture", part(9, 71), "422 exceeds_pending_transfer_amount", "held 70 30 0 30"),
        ("capture", json!({ "id": 9, "accounts": by_account(&[(3, 7)]), "final": false }), "201 booked", "held 63 37 0 37"),
        ("refunds", json!({ "id": 10 }), "201 booked", "held 63 37 37 0"),
        ("refunds", json!({ "id": 11, "amount": 1 }), "422 transfer_not_refundable", "held 63 37 37 0"),
        ("adjust", json!({ "id": 11 }), "400 /add_amount", "held 63 37 37 0"),
        ("adjust", json!({ "id": 11, "add_amount": 0 }), "400 /add_amount", "held 63 37 37 0"),
        ("adjust", json!({ "id": 11, "add_amount": 38 }), "422 exceeds_credits, new id", "held 63 37 37 0"),
        ("adjust", json!({ "id": 12, "add_accounts": by_account(&[(3, 1)]) }), "422 pending_transfer_already_posted, new id", "held 63 37 37 0"),
        ("adjust", json!({ "id": 13, "add_amount": 37 }), "201 held", "held 100 37 37 0"),
        ("capture", json!({ "id": 14, "accounts": by_account(&[(2, 80)]) }), "201 booked", "partly_refunded 0 117 37 80"),
        ("capture", part(8, 30), "200 booked", "partly_refunded 0 117 37 80"),
        ("capture", part(8, 31), "409 exists_with_different_amount", "partly_refunded 0 117 37 80"),
        ("adjust", json!({ "id": 13, "add_amount": 37 }), "200 held", "partly_refunded 0 117 37 80"),
        ("refunds", json!({ "id": 10 }), "200 booked", "partly_refunded 0 117 37 80"),
        ("void", json!({ "id": 15 }), "422 pending_transfer_already_posted, new id", "partly_refunded 0 117 37 80"),
    ];
    for (route, body, expected, state) in steps {
        let result = post(&bank, &format!("transactions/7/{route}"), body.clone()).await;
        assert_eq!(
            result.trim_end_matches(", new id"),
            expected.trim_end_matches(", new id"),
            "{route} {body}"
        );
        assert_eq!(progress(&bank, 7).await, state, "{route} {body}");
    }
    assert_eq!(available(&bank).await, "20");
    assert_eq!(
        postings(&bank, 8).await,
        json!([["debit", "30"], ["credit", "27"], ["credit", "3"]])
    );
    assert_eq!(progress(&bank, 8).await, "refunded 0 30 30 0");
    let payments = bank
        .post(&bank.root_key, "/v1/payments/query", json!({ "amount_max": 99 }))
        .await
        .ok();
    assert_eq!(payments["payments"].as_array().unwrap().len(), 1, "{payments}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_renewal_inherits_the_text_and_the_expiry_of_its_hold() {
    let bank = bank_with_wallet().await;
    hold(
        &bank,
        json!({ "timeout": 600, "reference": "stay-1", "metadata": { "creditor_name": "Hotel" } }),
    )
    .await;
    let capture = json!({ "id": 11, "amount": 25, "final": false, "metadata": { "description": "Night 1" } });
    assert_eq!(post(&bank, "transfers/10/capture", capture).await, "201 booked");
    let first = get(&bank, "transfers/10").await["hold"].take();
    let renewal = format!("transfers/{}", first["renewed_by"].as_str().unwrap());
    let rest = get(&bank, &renewal).await;
    let facts = json!([
        rest["renewal_of"],
        rest["amount"],
        rest["reference"],
        rest["creditor"]["name"],
        rest["description"]
    ]);
    assert_eq!(facts, json!(["10", "35", "stay-1", "Hotel", null]));
    let expiry = |hold: &Value| hold["expires_at"].as_str().unwrap().parse::<u64>().unwrap();
    assert!(expiry(&first).abs_diff(expiry(&rest["hold"])) < 30_000_000_000);

    assert_eq!(
        post(
            &bank,
            &format!("{renewal}/adjust"),
            json!({ "id": 12, "timeout": 0 })
        )
        .await,
        "201 held"
    );
    let extended = get(&bank, &format!("transfers/{}", derive_leg_id(12, 1))).await;
    assert_eq!(extended["hold"], json!({ "state": "open" }));
    assert_eq!(
        post(&bank, "transfers/10/void", json!({ "id": 13 })).await,
        "201 released"
    );
    let payment = get(&bank, &format!("{renewal}/payment")).await;
    assert_eq!(
        json!([payment["state"], payment["legs"][0]["id"]]),
        json!(["booked", "10"])
    );
    assert_eq!(available(&bank).await, "75");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_expiry_releases_the_rest() {
    let bank = bank_with_wallet().await;
    hold_sale(&bank).await;
    post(
        &bank,
        "transactions/7/capture",
        json!({ "id": 8, "amount": 30, "final": false }),
    )
    .await;
    let cursor = get(&bank, "events?cursor=now").await["cursor"].take();
    post(&bank, "transactions/7/adjust", json!({ "id": 9, "timeout": 1 })).await;
    let (mut cursor, mut states) = (cursor, Vec::new());
    while states.last() != Some(&json!("booked")) {
        let mut page = get(
            &bank,
            &format!(
                "events?types=transaction.updated&wait=10&cursor={}",
                cursor.as_str().unwrap()
            ),
        )
        .await;
        states.extend(
            page["events"]
                .as_array()
                .unwrap()
                .iter()
                .map(|it| it["data"]["transaction"]["state"].clone()),
        );
        cursor = page["cursor"].take();
    }
    assert_eq!(json!(states), json!(["held", "booked"]));
    assert_eq!(available(&bank).await, "70");
    assert!(
        post(&bank, "transactions/7/capture", json!({ "id": 10 }))
            .await
            .starts_with("422 pending_transfer_expired")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refund_of_a_hold_covers_all_of_its_captures_and_a_retry_none_that_came_later() {
    let bank = bank_with_wallet().await;
    hold(&bank, json!({})).await;
    let refund = || send_with_key(&bank, "POST", "transfers/10/refunds", json!({ "amount": 5 }));
    post(
        &bank,
        "transfers/10/capture",
        json!({ "id": 11, "amount": 20, "final": false }),
    )
    .await;
    assert_eq!(outcome(&refund().await), "201 booked");
    post(&bank, "transfers/10/capture", json!({ "id": 12, "amount": 30 })).await;
    assert_eq!(outcome(&refund().await), "200 booked");
    let rest = bank
        .post(&bank.root_key, "/v1/transfers/10/reversal", json!({ "id": 13 }))
        .await;
    assert_eq!(rest.json()["amount"], "45");
    assert_eq!(available(&bank).await, "100");
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_captures_and_their_retries_take_exactly_the_order() {
    let bank = bank_with_wallet().await;
    hold_sale(&bank).await;
    let capture = |id| {
        post(
            &bank,
            "transactions/7/capture",
            json!({ "id": id, "amount": 10, "final": false }),
        )
    };
    let results = join_all((10..20).chain(10..20).map(capture)).await;
    let count = |wanted: &str| results.iter().filter(|it| *it == wanted).count();
    assert_eq!(
        [count("201 booked"), count("200 booked")],
        [10, 10],
        "{results:?}"
    );
    assert_eq!(progress(&bank, 7).await, "booked 0 100 0 100");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_policy_judges_an_increase_with_what_was_already_captured() {
    let bank = bank_with_wallet().await;
    hold(&bank, json!({})).await;
    let teller = bank.create_service_account("till", &["teller"]).await;
    bank.set_policies(r#"forbid (principal in Role::"teller", action in Action::"post", resource) when { context.amount > 70 };"#).await;
    for (route, body, status) in [
        ("capture", json!({ "id": 11, "amount": 50, "final": false }), 201),
        ("adjust", json!({ "id": 12, "add_amount": 11 }), 403),
        ("adjust", json!({ "id": 12, "add_amount": 10 }), 201),
    ] {
        let response = bank
            .post(&teller, &format!("/v1/transfers/10/{route}"), body)
            .await;
        assert_eq!(response.status, status, "{}", response.json());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_capture_does_not_reopen_the_account_that_its_hold_has_closed() {
    let bank = bank_with_wallet().await;
    put(
        &bank,
        transfer(10, 3, 2, 0, json!({ "flags": ["pending", "closing_debit"] })),
    )
    .await;
    assert!(
        post(&bank, "transfers/10/capture", json!({ "id": 11 }))
            .await
            .starts_with("422")
    );
    assert_eq!(
        post(&bank, "transfers/10/adjust", json!({ "id": 12, "timeout": 1 })).await,
        "400 "
    );
    assert_eq!(get(&bank, "accounts/3").await["flags"], json!(["closed"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leg_that_has_expired_on_its_own_does_not_block_the_rest() {
    let bank = bank_with_wallet().await;
    hold_sale(&bank).await;
    post(
        &bank,
        &format!("transfers/{}/adjust", derive_leg_id(7, 1)),
        json!({ "id": 8, "timeout": 1 }),
    )
    .await;
    while get(&bank, "events?types=hold.expired&since=1&wait=10").await["events"][0].is_null() {}
    assert_eq!(
        post(&bank, "transactions/7/capture", json!({ "id": 9 })).await,
        "201 booked"
    );
    assert_eq!(progress(&bank, 7).await, "booked 0 90 0 90");
}
