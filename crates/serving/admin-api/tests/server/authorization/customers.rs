//! What applications do with customers.

use super::approvals::{approve, enable_approval, proposal_of};
use super::bank::{Bank, transfer};
use super::compliance::{LISTED, cases};
use super::payment_files::send_file;
use serde_json::{Value, json};

const ANN: &str = "/v1/customers/7/corrections";

async fn open(bank: &Bank, accounts: Value) {
    let body = json!({ "accounts": accounts });
    bank.post(&bank.root_key, "/v1/accounts", body).await.ok();
}

async fn holder(bank: &Bank, id: u128) -> Value {
    let it = bank.get(&bank.root_key, &format!("/v1/accounts/{id}")).await.ok();
    json!([it["name"], it["address"], it["date_of_birth"]])
}

#[tokio::test(flavor = "multi_thread")]
async fn a_correction_has_a_history_and_a_date_of_birth_needs_approval() {
    let bank = Bank::empty().await;
    let key = &bank.root_key;
    let accounts = json!([
        { "id": 1, "currency": "EUR", "customer": 7, "name": "An Exampel", "aliases": ["users:7"] },
        { "id": 2, "currency": "USD", "customer": 7 },
        { "id": 3, "currency": "EUR", "customer": 8, "name": "Bo" },
    ]);
    open(&bank, accounts).await;
    for (body, pointer) in [
        (json!({}), "/name"),
        (json!({ "name": " " }), "/name"),
        (json!({ "address": "" }), "/address"),
        (json!({ "date_of_birth": "1990-02-30" }), "/date_of_birth"),
        (json!({ "date_of_birth": "19900203" }), "/date_of_birth"),
        (json!({ "date_of_birth": "2990-02-03" }), "/date_of_birth"),
    ] {
        assert_eq!(bank.post(key, ANN, body).await.problem(400)["pointer"], pointer);
    }
    for subject in ["customers/0", "customers/9", "accounts/9"] {
        let path = format!("/v1/{subject}/corrections");
        bank.post(key, &path, json!({ "name": "Ann" })).await.problem(404);
    }

    let auditor = bank.create_service_account("audit", &["auditor"]).await;
    let [approver, _] = enable_approval(&bank).await;
    let address = "1 Main Street, Cork, IE";
    let moved = json!({ "name": "Ann Example", "address": address });
    let corrected = bank.post(key, ANN, moved).await.ok();
    assert_eq!(corrected, json!({ "account_ids": ["1", "2"] }));
    let born = json!({ "date_of_birth": "1990-02-03" });
    let proposal = proposal_of(&bank.post(key, ANN, born.clone()).await);
    assert_eq!(holder(&bank, 2).await, json!(["Ann Example", address, null]));
    let shown = bank.get(key, &format!("/v1/proposals/{proposal}")).await.ok();
    assert!(shown["changes"].to_string().contains("1990-02-03"), "{shown}");
    approve(&bank, &approver, &proposal).await.ok();
    for _ in 0..2 {
        bank.post(key, ANN, born.clone()).await.ok();
    }
    bank.put(key, "/v1/accounts/2/label", json!({ "name": "Ann" }))
        .await
        .ok();
    assert_eq!(holder(&bank, 2).await, json!(["Ann", address, "1990-02-03"]));
    assert_eq!(holder(&bank, 3).await, json!(["Bo", null, null]));

    let history = bank.get(&auditor, "/v1/accounts/1/names").await.ok();
    let versions = history["names"].as_array().unwrap().iter();
    let versions =
        versions.map(|it| json!([it["name"], it["aliases"][0], it["address"], it["date_of_birth"]]));
    assert_eq!(
        Value::from_iter(versions),
        json!([
            ["Ann Example", "users:7", address, "1990-02-03"],
            ["Ann Example", "users:7", address, null],
            ["An Exampel", "users:7", null, null],
        ])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_correction_is_screened_and_ends_no_hit() {
    let bank = Bank::empty().await;
    let key = &bank.root_key;
    let list = format!("name,date_of_birth\n{LISTED},1920-03-02\n");
    send_file(&bank.server, key, "/v1/screening/lists", list.as_bytes())
        .await
        .ok();
    bank.put(key, "/v1/screening", json!({ "dismiss_by_birth_date": true }))
        .await
        .ok();
    let (young, old) = ("1990-05-06", "1920-03-02");
    let accounts = json!([
        { "id": 1, "currency": "EUR", "name": "Ann Example" },
        { "id": 2, "currency": "EUR", "name": "Bo Example" },
        { "id": 3, "currency": "EUR", "metadata": { "name": LISTED, "date_of_birth": young } },
        { "id": 4, "currency": "EUR", "metadata": { "date_of_birth": old } },
    ]);
    open(&bank, accounts).await;
    let is_frozen = |id: u128| bank.server.node.controls().compliance().freeze(id).is_some();
    assert_eq!([1, 2, 3, 4].map(is_frozen), [false; 4]);
    for (id, correction, freezes) in [
        (1, json!({ "name": LISTED }), true),
        (1, json!({ "date_of_birth": young }), true),
        (1, json!({ "name": "Ann Example" }), true),
        (2, json!({ "address": format!("c/o {LISTED}") }), true),
        (3, json!({ "date_of_birth": old }), true),
        (4, json!({ "date_of_birth": young }), false),
        (4, json!({ "name": LISTED }), false),
    ] {
        let path = format!("/v1/accounts/{id}/corrections");
        let response = bank.post(key, &path, correction.clone()).await.ok();
        assert_eq!(response, json!({ "account_ids": [id.to_string()] }));
        assert_eq!(is_frozen(id), freezes, "{id}: {correction}");
    }
    let cases = cases(&bank).await;
    assert_eq!(cases.iter().filter(|it| it["kind"] == "sanctions_hit").count(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn totals_cover_the_accounts_of_a_customer_that_the_caller_may_read() {
    let bank = Bank::empty().await;
    let key = &bank.root_key;
    let accounts = json!([
        { "id": 1, "currency": "EUR", "customer": 7 },
        { "id": 2, "currency": "EUR", "customer": 7, "code": 77, "flags": ["credits_must_not_exceed_debits"] },
        { "id": 3, "currency": "EUR", "customer": 8, "code": 10 },
        { "id": 11, "currency": "USD", "customer": 7 },
    ]);
    open(&bank, accounts).await;
    let loan_deposit_and_hold = [
        transfer(1, 2, 1, 100, json!({})),
        transfer(2, 3, 1, 30, json!({})),
        transfer(3, 1, 3, 5, json!({ "flags": ["pending"] })),
    ];
    assert_eq!(
        bank.book(key, &loan_deposit_and_hold).await,
        "created created created"
    );
    let path = "/v1/customers/7/totals";
    assert_eq!(
        bank.get(key, path).await.ok()["totals"],
        json!([
            { "ledger": 840, "currency": "USD", "scale": 2, "account_count": "1", "balance": "0", "available": "0" },
            { "ledger": 978, "currency": "EUR", "scale": 2, "account_count": "2", "balance": "30", "available": "25" },
        ])
    );
    let clerk = bank.create_service_account("clerk", &["accountant"]).await;
    let policy =
        r#"forbid (principal == User::"clerk", action, resource) when { context.account.code == 77 };"#;
    bank.set_policies(policy).await;
    assert_eq!(bank.get(&clerk, path).await.ok()["totals"][1]["balance"], "130");
    bank.get(key, "/v1/customers/9/totals").await.problem(404);

    bank.put(key, "/v1/compliance/customers", json!({ "enabled": false }))
        .await
        .ok();
    bank.get(key, path).await.problem(404);
    bank.post(key, ANN, json!({ "name": "Branch" }))
        .await
        .problem(404);
}
