//! A compliance officer's day in the console.

use super::payment_files::post_multipart;
use super::support::{AIDA, BOLAT, CASH, Console};
use crate::support::HttpResponse;
use serde_json::json;

/// It has the cash desk's opening transfer, and a fee that the ledger lacks.
fn statement() -> String {
    let day = jiff::Timestamp::now().strftime("%y%m%d");
    format!(
        ":20:DAILY\n:25:KZ989980000000009000\n:28C:1/1\n:60F:C{day}KZT0,00\n:61:{day}C1000,00NTRFNONREF\n\
         :61:{day}D3,33NCHGNONREF\n:86:<b>Fee\n:62F:C{day}KZT996,67\n-\n"
    )
}

pub async fn follow(console: &Console, key: &str, response: HttpResponse) -> String {
    assert_eq!(response.status, 303, "{}", response.text());
    let page = console.get(key, response.header("location").unwrap()).await;
    assert!(
        page.status == 200 && !page.text().contains('⟦'),
        "{}",
        page.text()
    );
    page.text().to_owned()
}

/// Imports a list that names an account holder, reconciles a statement, sets a limit and closes a period, so that
/// every compliance page has content.
pub async fn fill_pages(console: &Console, key: &str) {
    let list = [("file", "name\nAida Customer\n")];
    follow(
        console,
        key,
        post_multipart(console, key, "/console/screening/lists", &list).await,
    )
    .await;
    let fields = [("account", "Cash desk"), ("file", &statement())];
    let page = follow(
        console,
        key,
        post_multipart(console, key, "/console/reconciliation", &fields).await,
    )
    .await;
    assert!(page.contains("&lt;b&gt;Fee"), "{page}");
    let limit = [
        ("action", "set"),
        ("scope", "account"),
        ("whose", "NUMBER-3"),
        ("daily_amount", "12.50"),
    ];
    follow(console, key, console.post(key, "/console/limits", &limit).await).await;
    let close = [("through", "now"), ("name", "First"), ("confirmed", "true")];
    let page = follow(console, key, console.post(key, "/console/periods", &close).await).await;
    assert!(page.contains("First"), "{page}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_officer_imports_a_list_reconciles_closes_the_period_and_clears_a_hit() {
    let console = Console::with_bank().await;
    let key = &console.key_of("compliance_officer").await;
    fill_pages(&console, key).await;
    let limits = console
        .rest("GET", &format!("/v1/limits?account_id={BOLAT}"), json!(null))
        .await;
    assert_eq!(limits["limits"][0]["caps"]["daily_amount"], "1250");
    let pay = async |id: &str| {
        let transfer = json!({ "id": id, "debit_account_id": CASH.to_string(), "credit_account_id": AIDA.to_string(),
            "amount": "1", "ledger": 1, "code": 1 });
        console
            .rest("POST", "/v1/transfers", json!({ "transfers": [transfer] }))
            .await["results"][0]
            .take()
    };
    assert_eq!(pay("901").await["refused_by"], "compliance");
    assert!(
        console
            .get(key, "/console/compliance-cases")
            .await
            .text()
            .contains("Aida Customer")
    );

    let case = "/console/compliance-cases/1";
    assert_eq!(
        console.post(key, case, &[("step", "clear")]).await.status,
        400,
        "a reason is required"
    );
    let page = follow(
        &console,
        key,
        console
            .post(key, case, &[("step", "clear"), ("note", "<i>namesake")])
            .await,
    )
    .await;
    assert!(page.contains("&lt;i&gt;namesake"), "{page}");
    assert_eq!(pay("902").await["result"], "created");
}

#[tokio::test(flavor = "multi_thread")]
async fn monitoring_is_turned_on_only_with_a_decision_for_each_currency() {
    let console = Console::with_bank().await;
    let (key, path) = (
        &console.key_of("compliance_officer").await,
        "/console/compliance-cases",
    );
    let mut form = vec![("enabled", "true")];
    assert_eq!(console.post(key, path, &form).await.status, 422);

    let status = console.rest("GET", "/v1/aml/rules", json!(null)).await;
    let other_ledgers = status["undecided_ledgers"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|it| **it != 1);
    let off: Vec<String> = other_ledgers.map(|it| format!("structuring_{it}_off")).collect();
    form.extend(off.iter().map(|name| (name.as_str(), "true")));
    form.push(("structuring_1", "10000.00"));
    follow(&console, key, console.post(key, path, &form).await).await;
    let status = console.rest("GET", "/v1/aml/rules", json!(null)).await;
    assert_eq!(status["enabled"], true);
    assert_eq!(
        status["rules"]["structuring"]["thresholds"],
        json!([{ "ledger": 1, "amount": "1000000" }])
    );
}
