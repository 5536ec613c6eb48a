//! An overdraft limit relaxes `debits_must_not_exceed_credits` for new debits and holds.

use crate::authorization::bank::{Bank, transfer};
use crate::orders::get;
use crate::single_transfers::{WALLET, bank_with_wallet, put};
use crate::transactions::post;
use serde_json::{Value, json};

async fn set_limit(bank: &Bank, account: u128, limit: u32) -> Value {
    let path = format!("/v1/accounts/{account}/overdraft");
    bank.put(&bank.root_key, &path, json!({ "limit": limit }))
        .await
        .json()
}

async fn funds(bank: &Bank) -> Value {
    let shown = get(bank, &format!("accounts/{WALLET}")).await;
    json!([
        shown["available"],
        shown["overdraft_limit"],
        shown["available_with_overdraft"]
    ])
}

#[tokio::test(flavor = "multi_thread")]
async fn debits_and_holds_draw_on_the_limit_and_a_lower_one_stops_only_new_ones() {
    let bank = bank_with_wallet().await;
    let pay =
        |id, amount, flags: &[&str]| put(&bank, transfer(id, WALLET, 2, amount, json!({ "flags": flags })));
    assert_eq!(set_limit(&bank, 2, 50).await["pointer"], "/limit");
    assert_eq!(funds(&bank).await, json!(["100", null, null]));
    assert_eq!(set_limit(&bank, WALLET, 50).await["overdraft_limit"], "50");
    assert_eq!(pay(10, 90, &[]).await, "201 booked");
    assert_eq!(pay(11, 500, &["balancing_debit"]).await, "201 booked");
    assert_eq!(funds(&bank).await, json!(["0", "50", "50"]));
    assert_eq!(pay(12, 51, &["pending"]).await, "422 exceeds_credits, new id");
    assert_eq!(pay(13, 40, &["pending"]).await, "201 held");

    set_limit(&bank, WALLET, 5).await;
    assert_eq!(funds(&bank).await, json!(["-40", "5", "-35"]));
    assert_eq!(pay(14, 1, &[]).await, "422 exceeds_credits, new id");
    for (route, body, expected) in [
        (
            "capture",
            json!({ "id": 15, "amount": 10, "final": false }),
            "201 booked",
        ),
        ("adjust", json!({ "id": 16, "timeout": 600 }), "201 held"),
        (
            "adjust",
            json!({ "id": 17, "add_amount": 1 }),
            "422 exceeds_credits, new id",
        ),
        ("capture", json!({ "id": 18 }), "201 booked"),
    ] {
        assert_eq!(
            post(&bank, &format!("transfers/13/{route}"), body).await,
            expected
        );
    }
    set_limit(&bank, WALLET, 0).await;
    assert_eq!(funds(&bank).await, json!(["-40", null, null]));
}
