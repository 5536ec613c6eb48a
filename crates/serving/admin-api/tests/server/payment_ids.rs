//! Every id that a response returns names its payment, on the routes of transfers and on those of transactions.

use crate::authorization::bank::{Bank, FAR_FUTURE, transfer};
use crate::orders::{by_account, get, progress};
use crate::single_transfers::{WALLET, bank_with_wallet, outcome, put};
use crate::transactions::{hold_sale, post, transaction};
use serde_json::{Value, json};
use wire::derive_leg_id;

fn part(id: u32, amount: u32) -> Value {
    json!({ "id": id, "amount": amount, "final": false })
}

/// Each step is a route, a body, the expected outcome and the progress of `payment` afterwards.
async fn run(bank: &Bank, payment: u32, steps: &[(&str, Value, &str, &str)]) {
    for (route, body, expected, state) in steps {
        assert_eq!(post(bank, route, body.clone()).await, *expected, "{route} {body}");
        assert_eq!(progress(bank, payment).await, *state, "{route} {body}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_id_of_each_follow_up_of_a_hold_serves_for_the_next() {
    let bank = bank_with_wallet().await;
    put(
        &bank,
        transfer(10, WALLET, 2, 60, json!({ "flags": ["pending"] })),
    )
    .await;
    #[rustfmt::skip]
    let steps = [
        ("transfers/10/capture", part(11, 20), "201 booked", "held 40 20 0 20"),
        ("transfers/11/adjust", json!({ "id": 12, "add_amount": 10 }), "201 held", "held 50 20 0 20"),
        ("transfers/12/capture", part(13, 5), "201 booked", "held 45 25 0 25"),
        ("transactions/13/capture", part(14, 5), "201 booked", "held 40 30 0 30"),
        ("transfers/11/refunds", json!({ "id": 15, "amount": 21 }), "422 exceeds_refundable_amount", "held 40 30 0 30"),
        ("transfers/11/refunds", json!({ "id": 15, "amount": 4 }), "201 booked", "held 40 30 4 26"),
        ("transfers/11/refunds", json!({ "id": 15, "amount": 4 }), "200 booked", "held 40 30 4 26"),
        ("transfers/15/capture", part(16, 10), "201 booked", "held 30 40 4 36"),
        ("transfers/13/reversal", json!({ "id": 17 }), "201 booked", "held 30 40 9 31"),
        ("transactions/10/void", json!({ "id": 18 }), "201 released", "partly_refunded 0 40 9 31"),
        ("transfers/18/refunds", json!({ "id": 19, "amount": 1 }), "201 booked", "partly_refunded 0 40 10 30"),
        ("transfers/19/refunds", json!({ "id": 20, "amount": 1 }), "422 transfer_is_a_refund", "partly_refunded 0 40 10 30"),
        ("transfers/14/reversal", json!({ "id": 21, "whole_transaction": true }), "201 booked", "partly_refunded 0 40 15 25"),
        ("transfers/10/capture", part(13, 5), "200 booked", "partly_refunded 0 40 15 25"),
    ];
    run(&bank, 10, &steps).await;

    let capture = get(&bank, "transfers/11").await;
    assert_eq!(
        json!([
            capture["transaction_id"],
            capture["pending_id"],
            capture["amount"]
        ]),
        json!(["11", "10", "20"])
    );
    let adjustment = get(&bank, "transfers/12").await;
    assert_eq!(
        json!([adjustment["renewal_of"], adjustment["amount"]]),
        json!(["10", "50"])
    );
    for id in (10..=19).chain([21]) {
        get(&bank, &format!("transfers/{id}")).await;
        assert_eq!(
            get(&bank, &format!("transactions/{id}")).await["id"],
            id.to_string()
        );
        assert_eq!(
            get(&bank, &format!("transfers/{id}/payment")).await["legs"][0]["id"],
            "10"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_id_of_several_legs_acts_on_all_of_them_or_is_told_which_route_to_use() {
    let bank = bank_with_wallet().await;
    hold_sale(&bank).await;
    let by_fee = format!("transactions/{}", derive_leg_id(7, 1));
    let reversal = format!("{by_fee}/reversal");
    let fee_only = json!({ "id": 11, "accounts": by_account(&[(3, 1)]), "final": false });
    #[rustfmt::skip]
    let steps = [
        ("transfers/7/capture", part(8, 30), "201 booked", "held 70 30 0 30"),
        ("transfers/8/capture", part(9, 10), "201 booked", "held 60 40 0 40"),
        ("transfers/8/refunds", json!({ "id": 10, "amount": 10 }), "201 booked", "held 60 40 10 30"),
        ("transactions/9/capture", fee_only, "201 booked", "held 59 41 10 31"),
        ("transfers/11/void", json!({ "id": 12 }), "400 API-0001", "held 59 41 10 31"),
        ("transactions/11/void", json!({ "id": 12 }), "201 released", "partly_refunded 0 41 10 31"),
        (reversal.as_str(), json!({ "id": 13 }), "201 booked", "refunded 0 41 41 0"),
    ];
    run(&bank, 7, &steps).await;
    assert_eq!(get(&bank, &by_fee).await["id"], "7");
    for id in [7, 8, 10, 12, 13] {
        let shown = get(&bank, &format!("transfers/{id}")).await;
        assert_eq!(shown["id"], derive_leg_id(id, 0).to_string());
        assert_eq!(shown["leg_ids"][1], derive_leg_id(id, 1).to_string());
    }
    let void = bank
        .post(&bank.root_key, "/v1/transfers/11/void", json!({ "id": 14 }))
        .await;
    let problem = void.problem(400);
    assert_eq!(problem["parameter"], "id");
    assert!(
        problem["detail"]
            .as_str()
            .unwrap()
            .contains("/v1/transactions/{id}"),
        "{problem}"
    );

    let fee_from_proceeds = transaction(20, &[(1, -50), (2, 50), (2, -5), (3, 5)]);
    assert_eq!(
        post(&bank, "transactions", fee_from_proceeds).await,
        "200 committed"
    );
    assert_eq!(
        post(&bank, "transfers/20/reversal", json!({ "id": 21 })).await,
        "400 API-0001"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transfer_and_a_transaction_with_one_id_each_keep_their_own_routes() {
    let bank = bank_with_wallet().await;
    hold_sale(&bank).await;
    assert_eq!(put(&bank, transfer(7, 1, 2, 5, Value::Null)).await, "201 booked");
    let scheduled = transfer(9, 1, 2, 5, json!({ "not_before": FAR_FUTURE }));
    assert_eq!(put(&bank, scheduled).await, "202 scheduled");
    #[rustfmt::skip]
    let steps = [
        ("transfers/7/void", json!({ "id": 8 }), "422 pending_transfer_not_pending", "held 100 0 0 0"),
        ("transfers/7/reversal", json!({ "id": 8 }), "201 booked", "held 100 0 0 0"),
        ("transactions/7/capture", json!({ "id": 9 }), "201 booked", "booked 0 100 0 100"),
        ("transfers/9/reversal", json!({ "id": 10 }), "422 transfer_not_refundable", "booked 0 100 0 100"),
    ];
    run(&bank, 7, &steps).await;
    assert_eq!(get(&bank, "transfers/7").await["refunds"]["refunded"], "5");
    let problem = bank.get(&bank.root_key, "/v1/transfers/9").await.problem(404);
    assert_eq!(problem["state"], "scheduled");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follow_up_is_refused_if_its_id_would_name_another_transfer_on_its_route() {
    const CONFLICT: &str = "409 exists_with_different_flags";
    let bank = bank_with_wallet().await;
    hold_sale(&bank).await;
    assert_eq!(put(&bank, transfer(30, 1, 2, 5, Value::Null)).await, "201 booked");
    let (held, captured) = ("held 100 0 0 0", "held 70 30 0 30");
    #[rustfmt::skip]
    let steps = [
        ("transfers/7/capture", part(30, 30), CONFLICT, held),
        ("transfers/7/void", json!({ "id": 30 }), CONFLICT, held),
        ("transfers/7/adjust", json!({ "id": 30, "timeout": 60 }), CONFLICT, held),
        ("transfers/7/capture", part(8, 30), "201 booked", captured),
        ("transfers/8/refunds", json!({ "id": 30, "amount": 10 }), CONFLICT, captured),
        ("transfers/8/reversal", json!({ "id": 30, "whole_transaction": true }), CONFLICT, captured),
        ("transactions/8/refunds", json!({ "id": 30, "amount": 10 }), "201 booked", "held 70 30 10 20"),
    ];
    run(&bank, 7, &steps).await;
    assert_eq!(put(&bank, transfer(8, 1, 2, 5, Value::Null)).await, "201 booked");
    assert_eq!(
        post(&bank, "transfers/7/capture", part(8, 30)).await,
        "200 booked"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn no_money_moves_by_an_id_that_names_both_a_transfer_and_a_follow_up() {
    const AMBIGUOUS: &str = "400 API-0001";
    let bank = bank_with_wallet().await;
    let hold = transfer(10, WALLET, 2, 60, json!({ "flags": ["pending"] }));
    assert_eq!(put(&bank, hold).await, "201 held");
    let refund = |id: u32, amount: u32| json!({ "id": id, "amount": amount });
    assert_eq!(put(&bank, transfer(12, 1, 3, 9, Value::Null)).await, "201 booked");
    #[rustfmt::skip]
    let steps = [
        ("transfers/12/refunds", refund(20, 1), "201 booked", "held 60 0 0 0"),
        ("transfers/10/capture", part(11, 20), "201 booked", "held 40 20 0 20"),
        ("transfers/11/refunds", refund(21, 4), "201 booked", "held 40 20 4 16"),
        ("transactions/10/capture", part(12, 10), "201 booked", "held 30 30 4 26"),
        ("transfers/11/capture", part(13, 5), "201 booked", "held 25 35 4 31"),
        ("transfers/10/refunds", refund(14, 18), "201 booked", "held 25 35 22 13"),
    ];
    run(&bank, 10, &steps).await;
    let divided = get(&bank, "transfers/14").await;
    assert_eq!(
        json!([
            divided["id"],
            divided["amount"],
            divided["refund_of"],
            divided["leg_ids"][2]
        ]),
        json!(["14", "18", "10", derive_leg_id(14, 2).to_string()])
    );
    for id in [11, 14] {
        assert_eq!(put(&bank, transfer(id, 1, 3, 9, Value::Null)).await, "201 booked");
    }
    let same = "held 25 35 22 13";
    #[rustfmt::skip]
    let steps = [
        ("transfers/11/refunds", refund(30, 1), AMBIGUOUS, same),
        ("transfers/12/refunds", refund(30, 1), AMBIGUOUS, same),
        ("transfers/14/refunds", refund(30, 1), AMBIGUOUS, same),
        ("transfers/11/refunds", refund(13, 1), AMBIGUOUS, same),
        ("transfers/11/reversal", json!({ "id": 30 }), AMBIGUOUS, same),
        ("transfers/11/reversal", json!({ "id": 30, "whole_transaction": true }), AMBIGUOUS, same),
        ("transfers/11/capture", part(30, 1), AMBIGUOUS, same),
        ("transfers/11/void", json!({ "id": 30 }), AMBIGUOUS, same),
        ("transfers/11/adjust", json!({ "id": 30, "timeout": 60 }), AMBIGUOUS, same),
        ("transfers/11/refunds?kind=capture", refund(30, 1), "400 API-0001", same),
        ("transfers/12/refunds", refund(20, 1), "200 booked", same),
        ("transfers/11/refunds", refund(21, 4), "200 booked", same),
        ("transfers/11/capture", part(13, 5), "200 booked", same),
        ("transfers/10/refunds", refund(14, 18), "200 booked", same),
        ("transfers/11/refunds?kind=transfer", refund(30, 2), "201 booked", same),
        ("transfers/11/refunds", refund(30, 2), "200 booked", same),
        ("transactions/12/refunds", refund(31, 1), "201 booked", "held 25 35 23 12"),
    ];
    run(&bank, 10, &steps).await;
    for (id, refunded) in [(11, "2"), (12, "1"), (14, "0")] {
        let shown = get(&bank, &format!("transfers/{id}")).await;
        assert_eq!(shown["refunds"]["refunded"], refunded, "{id}");
    }

    // A capture that the caller may not read does not exist for them.
    let teller = bank.create_service_account("till", &["teller"]).await;
    bank.set_policies(
        r#"forbid (principal in Role::"teller", action, resource) when { context.credit.id == "2" };"#,
    )
    .await;
    let response = bank
        .post(&teller, "/v1/transfers/11/refunds", refund(32, 1))
        .await;
    assert_eq!(outcome(&response), "201 booked");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_payment_with_a_hidden_leg_is_missing_on_the_other_routes_too() {
    let bank = bank_with_wallet().await;
    hold_sale(&bank).await;
    let teller = bank.create_service_account("till", &["teller"]).await;
    bank.set_policies(
        r#"forbid (principal in Role::"teller", action, resource) when { context.credit.id == "3" };"#,
    )
    .await;
    let [shown, hidden] = [0, 1].map(|index| derive_leg_id(7, index));
    bank.get(&teller, &format!("/v1/transfers/{shown}")).await.ok();
    for (kind, id) in [
        ("transfers", 7),
        ("transactions", shown),
        ("transactions", hidden),
    ] {
        let path = format!("/v1/{kind}/{id}");
        let problem = bank.get(&teller, &path).await.problem(404);
        let missing = bank.get(&teller, &format!("/v1/{kind}/99")).await.problem(404);
        assert_eq!(problem["detail"], missing["detail"]);
        for route in ["void", "reversal"] {
            let response = bank
                .post(&teller, &format!("{path}/{route}"), json!({ "id": 8 }))
                .await;
            assert_eq!(outcome(&response), "404 API-0016", "{path}/{route}");
        }
    }
    assert_eq!(progress(&bank, 7).await, "held 100 0 0 0");
}
