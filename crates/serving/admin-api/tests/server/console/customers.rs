//! Daily work with customers and their payments.

use super::compliance::follow;
use super::payments::hold_transaction;
use super::support::{AIDA, Console, HOLD, form_id};
use crate::support::HttpResponse;
use serde_json::json;

#[track_caller]
fn assert_has(page: &str, texts: &[&str]) {
    for text in texts {
        assert!(page.contains(text) && !page.contains('⟦'), "{text}: {page}");
    }
}

async fn preview(console: &Console, key: &str, path: &str, fields: &[(&str, &str)]) -> HttpResponse {
    let form = console.get(key, path).await;
    console.submit(key, path, &form, fields).await
}

#[tokio::test(flavor = "multi_thread")]
async fn opening_an_account_warns_of_a_code_outside_the_chart() {
    let console = Console::with_bank().await;
    let chart = json!({ "accounts": [{ "code": 2010, "name": "Deposits", "account_type": "liability" }] });
    console.rest("PUT", "/v1/chart-of-accounts", chart).await;
    let form = console.get(&console.root_key, "/console/accounts/new").await;
    assert_has(form.text(), &["selected>Suggest one", "2010 · Deposits"]);
    for (code, warns) in [("1", true), ("2010", false), ("", false)] {
        let fields = [("name", "Dana"), ("ledger", "1"), ("code", code)];
        let shown = preview(&console, &console.root_key, "/console/accounts/new", &fields).await;
        assert_has(shown.text(), &["Deposits"]);
        assert_eq!(shown.text().contains("lacks this code"), warns);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_teller_pays_an_outside_iban_finds_the_payment_and_closes_the_account() {
    let console = Console::with_bank().await;
    let key = &console.key_of("teller").await;
    let (pay, close) = ("/console/transfers/new-outside", "/console/accounts/3/close");
    assert_eq!(preview(&console, key, close, &[]).await.status, 422);

    let fields = |iban| {
        [
            ("from", "bolat"),
            ("payee", "Erika Muster"),
            ("iban", iban),
            ("amount", "29 KZT"),
            ("clearing", "cash"),
        ]
    };
    assert_eq!(
        preview(&console, key, pay, &fields("DE88370400440532013000"))
            .await
            .status,
        422
    );
    for (clearing, error) in [
        ("aida", "This is a customer account."),
        ("", "No default is available"),
    ] {
        let mut fields = fields("DE89370400440532013000");
        fields[4].1 = clearing;
        assert_has(preview(&console, key, pay, &fields).await.text(), &[error]);
    }
    let shown = preview(&console, key, pay, &fields("DE89 3704 0044 0532 0130 00")).await;
    let paid = console.submit(key, pay, &shown, &[("step", "confirm")]).await;
    assert_has(
        &follow(&console, key, paid).await,
        &["DE89370400440532013000", "Booked by</dt><dd><bdi>teller"],
    );

    for export in ["", "csv"] {
        let filter = [
            ("amount", "29"),
            ("day", "2020-01-01"),
            ("last_day", "31.12.2200"),
            ("export", export),
        ];
        let found = console.post(key, "/console/transfers", &filter).await;
        assert_has(found.text(), &["Erika Muster", "29.00"]);
        assert!(!found.text().contains("Aida"));
    }

    let void = json!({ "pending_id": "103", "amount": "0", "flags": ["void_pending_transfer"] });
    console.rest("PUT", "/v1/transfers/900", void).await;
    let shown = preview(&console, key, close, &[]).await;
    let closed = console.submit(key, close, &shown, &[("step", "confirm")]).await;
    assert_has(
        &follow(&console, key, closed).await,
        &["The account was closed.", ">Closed<"],
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn controls_change_after_a_review_and_show_only_to_those_who_may_know() {
    let console = Console::with_bank().await;
    let (key, path) = (&console.root_key, "/console/limits");
    let correction = json!({ "address": "1 Abay Street", "date_of_birth": "1990-05-06" });
    console
        .rest("POST", "/v1/accounts/2/corrections", correction)
        .await;
    let limit = json!({ "owner": { "account_id": AIDA.to_string() }, "daily_amount": "54321" });
    console.rest("PUT", "/v1/limits", limit).await;
    let hourly = [
        ("review", "yes"),
        ("scope", "account"),
        ("whose", "aida"),
        ("hourly_count", "5"),
    ];
    assert_has(
        console.post(key, path, &hourly).await.text(),
        &["543.21 KZT", "removes a cap"],
    );

    let freeze = [
        ("review", "yes"),
        ("action", "freeze"),
        ("frozen_account", "aida"),
        ("reason", "Court order"),
    ];
    let review = console.post(key, path, &freeze).await;
    assert_has(review.text(), &["Not frozen"]);
    assert_eq!(
        console
            .submit(key, path, &review, &[("confirmed", "yes")])
            .await
            .status,
        303
    );

    let teller = console.key_of("teller").await;
    for page in ["/console/accounts/2", "/console/accounts/2/customer"] {
        assert_has(
            console.get(key, page).await.text(),
            &["1 Abay Street", "6 May 1990"],
        );
        assert_has(console.get(key, page).await.text(), &["Court order", "543.21"]);
        assert!(
            !console
                .get(&teller, page)
                .await
                .text()
                .to_lowercase()
                .contains("frozen")
        );
    }
    assert!(
        !console
            .get(key, "/console/accounts/3")
            .await
            .text()
            .contains("Court order")
    );
    let person = console
        .post(key, "/console/data-requests", &[("person", "Aida Customer")])
        .await;
    assert_eq!(
        person.header("location"),
        Some("/console/data-requests/person?account_ids=2")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_session_keeps_the_form() {
    let console = Console::start().await;
    let headers = [
        ("sec-fetch-site", "same-origin"),
        ("sec-fetch-mode", "navigate"),
        ("content-type", "application/x-www-form-urlencoded"),
    ];
    let page = console
        .server
        .send("POST", "/console/transfers/new", &headers, b"id=7&amount=12")
        .await;
    assert_eq!(page.status, 401);
    assert_has(
        page.text(),
        &[r#"name="id" value="7""#, r#"name="amount" value="12""#],
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_teller_with_a_hidden_account_pays_outside_but_not_to_its_iban() {
    let console = Console::with_bank().await;
    let key = &console.key_of("teller").await;
    let policies = r#"forbid (principal in Role::"teller", action in Action::"read_books", resource) when { context.account.id == "2" };"#;
    console
        .rest("PUT", "/v1/access/policies", json!({ "policies": policies }))
        .await;
    let fields = [
        ("from", "bolat"),
        ("payee", "Aida"),
        ("iban", "DE89370400440532013000"),
        ("amount", "1"),
        ("clearing", "cash"),
    ];
    let shown = preview(&console, key, "/console/transfers/new-outside", &fields).await;
    assert_eq!(shown.status, 200, "{}", shown.text());
    let number = json!({ "account_number": "DE89370400440532013000" });
    console.rest("PUT", "/v1/accounts/2/number", number).await;
    let refused = console
        .submit(
            key,
            "/console/transfers/new-outside",
            &shown,
            &[("step", "confirm")],
        )
        .await;
    assert_has(refused.text(), &["This IBAN belongs to this bank"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_payment_that_overtakes_the_closing_hold_keeps_the_account_open() {
    let console = Console::with_bank().await;
    let (key, path) = (&console.root_key, "/console/accounts/4/close");
    let accounts = json!({ "accounts": [{ "id": "4", "ledger": 1, "code": 1 }] });
    console.rest("POST", "/v1/accounts", accounts).await;
    let shown = preview(&console, key, path, &[]).await;
    let payment =
        json!({ "debit_account_id": "1", "credit_account_id": "4", "amount": "7", "ledger": 1, "code": 1 });
    console.rest("PUT", "/v1/transfers/900", payment.clone()).await;
    let hold = json!({ "debit_account_id": "4", "credit_account_id": "1", "amount": "0", "ledger": 1, "code": 1,
        "flags": ["pending", "closing_debit"] });
    console
        .rest("PUT", &format!("/v1/transfers/{}", form_id(&shown)), hold)
        .await;
    assert_has(
        console.get(key, "/console/accounts/4").await.text(),
        &["closed but not empty"],
    );
    let refused = console.submit(key, path, &shown, &[("step", "confirm")]).await;
    assert_has(refused.text(), &["remains open"]);
    console.rest("PUT", "/v1/transfers/901", payment).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_shows_its_accounting_date() {
    let console = Console::with_bank().await;
    let posting =
        |id: &str, side: &str| json!({ "account_id": id, "ledger": 1, "side": side, "amount": "1" });
    let postings = [posting("3", "debit"), posting("2", "credit")];
    let body = json!({ "id": "9000", "code": 1, "postings": postings, "accounting_date": "2020-05-17" });
    console.rest("POST", "/v1/transactions", body).await;
    let page = console.get(&console.root_key, "/console/transactions/9000").await;
    assert_has(page.text(), &["Stated accounting date", "17 May 2020"]);

    let (key, held) = (&console.root_key, hold_transaction(&console, 700).await);
    for page in [format!("/console/transfers/{HOLD}"), held] {
        let form = format!("{page}/capture");
        assert_has(console.get(key, &form).await.text(), &["Accounting date"]);
        let shown = preview(&console, key, &form, &[("accounting_date", "2020-05-18")]).await;
        assert_has(shown.text(), &["Accounting date: 2020-05-18"]);
        let booked = console.submit(key, &form, &shown, &[("step", "confirm")]).await;
        assert_eq!(booked.status, 303, "{}", booked.text());
        let capture = console
            .get(key, &format!("/console/transfers/{}", form_id(&shown)))
            .await;
        assert_has(capture.text(), &["Stated accounting date", "18 May 2020"]);
    }
}
