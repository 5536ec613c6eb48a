//! Account labels, search, and net balances.

use crate::authorization::bank::{Bank, transfer};
use crate::single_transfers::{WALLET, bank_with_wallet, put};
use payments::{AccountKind, AccountRef};
use serde_json::{Value, json};

/// The ids that a search finds, followed by `…` if there are more.
async fn search(bank: &Bank, key: &str, body: Value) -> String {
    let page = bank.post(key, "/v1/accounts/search", body).await.ok();
    let ids = page["accounts"]
        .as_array()
        .unwrap()
        .iter()
        .map(|account| account["id"].as_str().unwrap());
    let more = (page["has_more"] == true).then_some("…");
    ids.chain(more).collect::<Vec<_>>().join(" ")
}

#[tokio::test(flavor = "multi_thread")]
async fn an_account_is_found_by_its_current_label_its_id_and_its_iban() {
    let bank = Bank::with_accounts().await;
    let key = &bank.root_key;
    let iban = "DE89 3704 0044 0532 0130 00";
    let imported_id =
        payments::account_id(AccountKind::Own, &AccountRef::parse(iban).unwrap(), "EUR").to_string();
    bank.put(key, "/v1/ledgers/978", json!({ "currency": "EUR" }))
        .await
        .ok();
    bank.post(
        key,
        "/v1/accounts",
        json!({ "accounts": [{ "id": imported_id, "ledger": 978, "code": 1 }] }),
    )
    .await
    .ok();
    let labels = json!({ "accounts": [
        { "id": 1, "name": "Johanna Berg" },
        { "id": 2, "name": " Anna Müller ", "aliases": ["users:3"] },
        { "id": 11, "name": "Anna" },
    ] });
    assert_eq!(
        bank.post(key, "/v1/accounts/labels", labels).await.ok()["described"],
        3
    );
    let account = bank.get(key, "/v1/accounts/2").await.ok();
    assert_eq!(
        (&account["name"], &account["aliases"]),
        (&json!("Anna Müller"), &json!(["users:3"]))
    );
    for (body, expected) in [
        (json!({ "query": "anna" }), "11 2 1"),
        (json!({ "query": "anna", "limit": 2, "ledger": null }), "11 2 …"),
        (json!({ "query": "anna", "ledger": 978 }), "2 1"),
        (json!({ "query": "3" }), "3 2"),
        (json!({ "query": iban.to_lowercase() }), &imported_id),
        (json!({ "query": "nobody" }), ""),
    ] {
        assert_eq!(search(&bank, key, body.clone()).await, expected, "{body}");
    }
    for round in 0..10 {
        bank.put(
            key,
            "/v1/accounts/2/label",
            json!({ "name": format!("Berta {round}") }),
        )
        .await
        .ok();
        assert_eq!(search(&bank, key, json!({ "query": "anna" })).await, "11 1");
        assert_eq!(search(&bank, key, json!({ "query": "berta" })).await, "2");
    }
    assert_eq!(bank.get(key, "/v1/accounts/2").await.ok()["aliases"], Value::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_label_names_its_field_and_changes_nothing() {
    let bank = Bank::with_accounts().await;
    for (label, status, field) in [
        (json!({ "id": 99 }), 404, "id"),
        (json!({ "id": 2, "name": "ä".repeat(141) }), 400, "name"),
        (json!({ "id": 2, "name": "a\u{202e}b" }), 400, "name"),
        (json!({ "id": 2, "aliases": [" "] }), 400, "aliases/0"),
        (json!({ "id": 2, "aliases": vec!["a"; 9] }), 400, "aliases"),
    ] {
        let labels = json!({ "accounts": [{ "id": 1, "name": "Valid" }, label] });
        let problem = bank
            .post(&bank.root_key, "/v1/accounts/labels", labels)
            .await
            .problem(status);
        assert_eq!(problem["pointer"], format!("/accounts/1/{field}"));
    }
    assert_eq!(
        search(&bank, &bank.root_key, json!({ "query": "valid" })).await,
        ""
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_prohibition_of_the_older_read_binds_the_newer_one() {
    let bank = Bank::with_accounts().await;
    let key = bank.create_service_account("viewer", &["viewer"]).await;
    let actions = r#"[Action::"queryAccounts", Action::"getAccountBalance", Action::"getAccountTransfers"]"#;
    bank.set_policies(&format!("forbid (principal, action in {actions}, resource);"))
        .await;
    bank.post(&key, "/v1/accounts/search", json!({ "query": "1" }))
        .await
        .problem(403);
    bank.get(&key, "/v1/accounts/1/balances").await.problem(403);
    bank.get(&key, "/v1/accounts/1/holds").await.problem(403);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_balance_is_on_the_accounts_normal_side_now_and_over_time() {
    let bank = bank_with_wallet().await;
    let get = async |path: &str| bank.get(&bank.root_key, path).await.ok();
    let asset = json!({ "id": 5, "ledger": 978, "code": 1, "flags": ["credits_must_not_exceed_debits"] });
    bank.post(&bank.root_key, "/v1/accounts", json!({ "accounts": [asset] }))
        .await
        .ok();
    put(&bank, transfer(10, 5, WALLET, 50, Value::Null)).await;
    put(
        &bank,
        transfer(11, WALLET, 5, 20, json!({ "flags": ["pending"] })),
    )
    .await;
    put(&bank, transfer(12, 2, 3, u128::MAX, Value::Null)).await;
    let lowest = format!("-{}", u128::MAX);
    for (id, expected) in [
        (WALLET, ["150", "130", "credit"]),
        (5, ["50", "30", "debit"]),
        (2, [&lowest, &lowest, "credit"]),
    ] {
        for path in [format!("/v1/accounts/{id}"), format!("/v1/accounts/{id}/balance")] {
            let account = get(&path).await;
            assert_eq!(
                [
                    &account["balance"],
                    &account["available"],
                    &account["normal_side"]
                ],
                expected,
                "{path}"
            );
        }
    }
    let funded_at: u64 = get("/v1/transfers/1").await["timestamp"]
        .as_str()
        .unwrap()
        .parse()
        .unwrap();
    let series = get(&format!(
        "/v1/accounts/4/balances?from={}&to={}&points=3",
        funded_at - 1,
        funded_at + 1
    ))
    .await;
    let balances: Vec<_> = series["points"]
        .as_array()
        .unwrap()
        .iter()
        .map(|point| &point["balance"])
        .collect();
    assert_eq!(balances, ["0", "100", "100"]);
    assert_eq!(
        get("/v1/accounts/4/balances").await["points"][30]["available"],
        "130"
    );
    for (query, parameter) in [("points=201", "points"), ("from=2099-01-01T00:00:00Z", "from")] {
        let response = bank
            .get(&bank.root_key, &format!("/v1/accounts/4/balances?{query}"))
            .await;
        assert_eq!(response.problem(400)["parameter"], parameter);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_account_that_a_policy_hides_cannot_be_renamed() {
    let bank = Bank::with_accounts().await;
    let key = bank.create_service_account("clerk", &["accountant"]).await;
    let managing_key = bank
        .issue_key(json!({ "name": "clerk", "scope": ["manage_accounts"] }))
        .await;
    let policy =
        r#"forbid (principal, action in Action::"read_books", resource) when { context.account.id == "2" };"#;
    bank.set_policies(policy).await;
    for (key, id, status) in [(&key, 2, 404), (&key, 1, 200), (&managing_key, 1, 200)] {
        let response = bank
            .put(
                key,
                &format!("/v1/accounts/{id}/label"),
                json!({ "name": "Renamed" }),
            )
            .await;
        assert_eq!(response.status, status, "{id}");
    }
}
