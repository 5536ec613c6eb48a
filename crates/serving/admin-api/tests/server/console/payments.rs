//! The console shows whole payments, and acts on all of their legs together.

use super::forms::{book_twice, preview};
use super::support::{AIDA, BOLAT, CASH, Console, HOLD, TRANSACTION};
use serde_json::{Value, json};

/// Holds 5.00 of Aida's money in two legs, and returns the path of the transaction's page.
pub async fn hold_transaction(console: &Console, id: u32) -> String {
    let postings = [(AIDA, "debit", 500), (BOLAT, "credit", 400), (CASH, "credit", 100)].map(
        |(id, side, amount)| json!({ "account_id": id.to_string(), "ledger": 1, "side": side, "amount": amount }),
    );
    let held = json!({ "id": id.to_string(), "code": 1, "postings": postings, "pending": true });
    console.rest("POST", "/v1/transactions", held).await;
    format!("/console/transactions/{id}")
}

async fn leg_path(console: &Console, transaction: u32) -> String {
    let stored = console
        .rest("GET", &format!("/v1/transactions/{transaction}"), Value::Null)
        .await;
    format!(
        "/console/transfers/{}",
        stored["transfers"][1]["id"].as_str().unwrap()
    )
}

async fn assert_shows(console: &Console, path: &str, text: &str) {
    let page = console.get(&console.root_key, path).await;
    assert!(page.text().contains(text), "{path} lacks {text}: {}", page.text());
}

/// Links transfer 801, from Aida to Bolat, with 802, from the cash desk to Aida.
async fn book_chain(console: &Console) {
    let transfers = json!([
        { "id": "801", "debit_account_id": "2", "credit_account_id": "3", "amount": "30", "ledger": 1, "code": 7, "flags": ["linked"] },
        { "id": "802", "debit_account_id": "1", "credit_account_id": "2", "amount": "20", "ledger": 1, "code": 1 },
    ]);
    console
        .rest("POST", "/v1/transfers", json!({ "transfers": transfers }))
        .await;
    assert_eq!(console.funds(AIDA).await[0], 96_990);
}

#[tokio::test(flavor = "multi_thread")]
async fn reversing_a_leg_reverses_its_whole_chain() {
    let console = Console::with_bank().await;
    book_chain(&console).await;
    assert_shows(&console, "/console/transfers/802", "/console/transfers/801").await;
    book_twice(&console, "/console/transfers/802/reversal", &[]).await;
    assert_eq!(console.funds(AIDA).await[0], 97_000);
    let leg = leg_path(&console, TRANSACTION).await;
    assert_shows(&console, &leg, &format!("/console/transactions/{TRANSACTION}")).await;
    assert_shows(&console, &format!("{leg}/refund"), "only one leg").await;
    book_twice(&console, &format!("{leg}/reversal"), &[]).await;
    assert_eq!(console.funds(AIDA).await[0], 97_500);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chain_with_a_hidden_leg_is_not_reversed() {
    let console = Console::with_bank().await;
    book_chain(&console).await;
    let key = console.key_of("teller").await;
    let policy = r#"forbid (principal in Role::"teller", action, resource) when { context.code == 7 };"#;
    console
        .rest("PUT", "/v1/access/policies", json!({ "policies": policy }))
        .await;
    let path = "/console/transfers/802/reversal";
    let form = preview(&console, &key, path, &[]).await;
    let refusal = console.submit(&key, path, &form, &[("step", "confirm")]).await;
    assert!(
        refusal.text().contains("may not read all legs"),
        "{}",
        refusal.text()
    );
    assert_eq!(console.funds(AIDA).await[0], 96_990);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_held_transaction_is_captured_or_released_as_a_unit() {
    let console = Console::with_bank().await;
    for (id, action, state) in [(700, "capture", "Booked"), (710, "void", "Released")] {
        let path = hold_transaction(&console, id).await;
        let form = format!("{path}/{action}");
        assert_shows(&console, &path, "On hold").await;
        assert_shows(&console, &leg_path(&console, id).await, &form).await;
        book_twice(&console, &form, &[]).await;
        assert_shows(&console, &path, state).await;
        assert_eq!(console.funds(AIDA).await, [96_500, 95_500]);
    }
    book_twice(&console, "/console/transactions/700/reversal", &[]).await;
    assert_eq!(console.funds(AIDA).await, [97_000, 96_000]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_partly_captured_hold_shows_what_was_captured_and_a_form_refunds_what_it_shows() {
    let console = Console::with_bank().await;
    let (route, page) = (
        format!("/v1/transfers/{HOLD}/capture"),
        format!("/console/transfers/{HOLD}"),
    );
    assert_shows(&console, &page, r#"<p class="figure"><strong>10.00<"#).await;
    for (id, amount, headline) in [(801, 200, "2.00"), (802, 150, "3.50")] {
        let capture = json!({ "id": id, "amount": amount, "final": false });
        console.rest("POST", &route, capture).await;
        assert_shows(
            &console,
            &page,
            &format!(r#"<p class="figure"><strong>{headline}<"#),
        )
        .await;
    }

    let namesake =
        json!({ "debit_account_id": "1", "credit_account_id": "2", "amount": "20", "ledger": 1, "code": 1 });
    console.rest("PUT", "/v1/transfers/801", namesake).await;
    book_twice(&console, "/console/transfers/801/reversal", &[]).await;
    let reversed = console.rest("GET", "/v1/transfers/801", Value::Null).await;
    assert_eq!(reversed["refunds"]["refunded"], "20");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_search_finds_the_reference_of_every_form() {
    let console = Console::with_bank().await;
    let fields = [
        ("from", "aida"),
        ("to", "bolat"),
        ("amount", "1"),
        ("account1", "aida"),
        ("debit1", "1"),
        ("account2", "bolat"),
        ("credit2", "1"),
        ("reference", "order-5001"),
    ];
    for form in ["new", "new-hold", "new-transaction"] {
        book_twice(&console, &format!("/console/transfers/{form}"), &fields).await;
    }
    let found = console
        .post(&console.root_key, "/console/accounts", &[("query", "order-5001")])
        .await;
    assert_eq!(found.text().matches("Reference: <bdi>order-5001").count(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refund_shows_the_outside_party_and_text_of_its_original() {
    let console = Console::with_bank().await;
    let metadata =
        json!({ "creditor_name": "Acme", "creditor_agent": "COBADEFFXXX", "remittance": "Invoice 17" });
    let transfer = json!({ "debit_account_id": "2", "credit_account_id": "3", "amount": "9", "ledger": 1, "code": 1, "metadata": metadata });
    console.rest("PUT", "/v1/transfers/801", transfer).await;
    console
        .rest("POST", "/v1/transfers/801/reversal", json!({ "id": "802" }))
        .await;
    for path in [
        "/console/transfers/802",
        "/console/accounts/2",
        "/console/transfers",
    ] {
        for text in ["Acme", "COBADEFFXXX", "Invoice 17", ">Refund<"] {
            assert_shows(&console, path, text).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reversal_inherits_the_description_and_stores_no_copy() {
    let console = Console::with_bank().await;
    let bonus = json!({ "debit_account_id": "2", "credit_account_id": "3", "amount": "30", "ledger": 1, "code": 1, "metadata": { "remittance": "Bonus" } });
    console.rest("PUT", "/v1/transfers/801", bonus).await;
    book_twice(&console, "/console/transfers/801/reversal", &[]).await;
    let payment = console
        .rest("GET", "/v1/transfers/801/payment", Value::Null)
        .await;
    assert_eq!(payment["follow_ups"][0]["description"], "Bonus");
    assert_eq!(payment["follow_ups"][0]["metadata"], Value::Null);
}
