//! Statements over HTTP are complete, or they fail.

use super::bank::{Bank, transfer};
use serde_json::{Value, json};

const STATEMENT: &str = "/v1/accounts/1/statement";

/// Account 1 pays account 2, and has a hold in favour of account 3.
async fn bank_with_entries() -> Bank {
    let bank = Bank::with_accounts().await;
    let euro = json!({ "name": "Euro", "currency": "EUR", "scale": 2 });
    bank.put(&bank.root_key, "/v1/ledgers/978", euro).await.ok();
    let transfers = [
        transfer(1, 1, 2, 1_250, Value::Null),
        transfer(2, 1, 3, 700, json!({ "flags": ["pending"] })),
    ];
    assert_eq!(bank.book(&bank.root_key, &transfers).await, "created created");
    bank
}

#[tokio::test(flavor = "multi_thread")]
async fn a_statement_is_a_file_in_the_requested_format() {
    let bank = bank_with_entries().await;
    for (query, extension, content) in [
        ("", "xml", "camt.053.001.08"),
        ("format=camt053-v02&from=&to=", "xml", "camt.053.001.02"),
        ("pending=true", "xml", ">7.00<"),
        ("format=csv&from=2020-01-01&time_zone=%2B05:00", "csv", "12.50"),
        ("format=json&to=2099-01-01", "json", "12.50"),
    ] {
        let response = bank.get(&bank.root_key, &format!("{STATEMENT}?{query}")).await;
        assert!(
            response.status == 200 && response.text().contains(content),
            "{query}: {}",
            response.text()
        );
        let disposition = response.header("content-disposition").unwrap();
        assert!(disposition.starts_with("attachment; ") && disposition.ends_with(&format!(".{extension}\"")));
    }
    for (parameter, value) in [
        ("format", "pdf"),
        ("to", "20260301"),
        ("from", "2099-01-01"),
        ("time_zone", "Almaty"),
    ] {
        let response = bank
            .get(&bank.root_key, &format!("{STATEMENT}?{parameter}={value}"))
            .await;
        assert_eq!(response.problem(400)["parameter"], parameter);
    }
    bank.get(&bank.root_key, "/v1/accounts/99/statement")
        .await
        .problem(404);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_statement_fails_if_a_policy_hides_one_of_its_entries() {
    let bank = bank_with_entries().await;
    let key = bank.create_service_account("viewer", &["viewer"]).await;
    for action in [
        "action",
        r#"action == Action::"getAccountTransfers""#,
        r#"action == Action::"getStatement""#,
    ] {
        for (condition, query, status) in [
            (r#"context.credit.id == "2""#, "pending=false", 422),
            (r#"context.credit.id == "3""#, "pending=false", 200),
            (r#"context.credit.id == "3""#, "pending=true", 422),
            (r#"context.account.id == "1""#, "pending=false", 404),
        ] {
            bank.set_policies(&format!(
                r#"forbid (principal in Role::"viewer", {action}, resource) when {{ {condition} }};"#
            ))
            .await;
            let response = bank.get(&key, &format!("{STATEMENT}?{query}")).await;
            assert_eq!(
                response.status,
                status,
                "{action} {condition} {query}: {}",
                response.text()
            );
            assert_eq!(response.text().contains("PAY-0009"), status == 422);
        }
    }
}
