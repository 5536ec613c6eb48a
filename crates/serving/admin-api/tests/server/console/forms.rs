//! The Money pages over plain HTTP, which also shows that they need no script.

use super::support::{AIDA, BOLAT, CASH, Console, HOLD, MARKUP, RENT, SCHEDULED, TRANSACTION, form_id};
use crate::support::HttpResponse;
use serde_json::{Value, json};

const NEW_TRANSFER: &str = "/console/transfers/new";
const CONFIRM: [(&str, &str); 1] = [("step", "confirm")];

/// Fills in a form and returns its preview.
pub async fn preview(console: &Console, key: &str, path: &str, fields: &[(&str, &str)]) -> HttpResponse {
    let form = console.get(key, path).await;
    assert_eq!(form.status, 200, "{path}: {}", form.text());
    console.submit(key, path, &form, fields).await
}

/// Previews a form, confirms it twice, and checks that both lead to the same page.
pub async fn book_twice(console: &Console, path: &str, fields: &[(&str, &str)]) {
    let key = &console.root_key;
    let preview = preview(console, key, path, fields).await;
    assert_eq!(preview.status, 200, "{path}: {}", preview.text());
    let first = console.submit(key, path, &preview, &CONFIRM).await;
    let second = console.submit(key, path, &preview, &CONFIRM).await;
    assert_eq!(
        (first.status, second.status),
        (303, 303),
        "{path}: {}",
        second.text()
    );
    assert_eq!(first.header("location"), second.header("location"));
    assert_eq!(
        console.get(key, first.header("location").unwrap()).await.status,
        200
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn every_money_form_books_once_when_it_is_submitted_twice() {
    let console = Console::with_bank().await;
    let payment = [("from", "aida"), ("to", "NUMBER-3"), ("amount", "12,5")];
    let postings = [
        ("account1", "aida"),
        ("debit1", "3"),
        ("account2", "bolat"),
        ("credit2", "2"),
        ("account3", "cash"),
        ("credit3", "1"),
    ];
    let steps = [
        ("transfers/new".to_owned(), &payment[..], [95_750, 94_750]),
        ("transfers/new-hold".to_owned(), &payment, [95_750, 93_500]),
        (
            format!("transfers/{HOLD}/capture"),
            &[("amount", "4")],
            [95_350, 94_100],
        ),
        (
            format!("transfers/{RENT}/refund"),
            &[("amount", "5")],
            [95_850, 94_600],
        ),
        (format!("transfers/{RENT}/reversal"), &[], [97_850, 96_600]),
        (
            format!("transactions/{TRANSACTION}/reversal"),
            &[],
            [98_350, 97_100],
        ),
        (
            "transfers/new-transaction".to_owned(),
            &postings,
            [98_050, 96_800],
        ),
    ];
    for (path, fields, funds) in steps {
        book_twice(&console, &format!("/console/{path}"), fields).await;
        assert_eq!(console.funds(AIDA).await, funds, "{path}");
    }
    let holds = console
        .rest("GET", &format!("/v1/accounts/{AIDA}/holds"), Value::Null)
        .await;
    let hold = holds["transfers"][0]["id"].as_str().unwrap();
    book_twice(&console, &format!("/console/transfers/{hold}/void"), &[]).await;
    assert_eq!(console.funds(AIDA).await, [98_050, 98_050]);
}

#[tokio::test(flavor = "multi_thread")]
async fn transfers_are_scheduled_and_cancelled() {
    let console = Console::with_bank().await;
    let (key, cancel) = (&console.root_key, format!("/console/schedule/{SCHEDULED}/cancel"));
    let question = console.get(key, &cancel).await;
    assert_eq!(
        console.submit(key, &cancel, &question, &CONFIRM).await.status,
        200
    );
    assert_eq!(
        console
            .get(key, &format!("/console/transfers/{SCHEDULED}"))
            .await
            .status,
        200
    );
    let tomorrow = jiff::Timestamp::now() + jiff::SignedDuration::from_hours(24);
    let due = tomorrow.strftime("%FT%H:%M").to_string();
    book_twice(
        &console,
        NEW_TRANSFER,
        &[("from", "aida"), ("to", "bolat"), ("amount", "1"), ("due", &due)],
    )
    .await;
    let schedule = console.rest("GET", "/v1/transfers/scheduled", Value::Null).await;
    assert_eq!(schedule["transfers"].as_array().unwrap().len(), 1);
    assert_eq!(schedule["transfers"][0]["amount"], "100");
    assert_eq!(console.funds(AIDA).await, [97_000, 96_000]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_account_brings_its_ledger() {
    let console = Console::start().await;
    book_twice(
        &console,
        "/console/accounts/new",
        &[
            ("name", "Till"),
            ("ledger", "new"),
            ("currency", "eur"),
            ("customer", "7"),
            ("overdraft_limit", "5"),
        ],
    )
    .await;
    let accounts = console.rest("POST", "/v1/accounts/query", json!({})).await;
    assert_eq!(accounts["accounts"].as_array().unwrap().len(), 1);
    let it = &accounts["accounts"][0];
    assert_eq!(
        json!([it["name"], it["code"], it["user_data_128"], it["overdraft_limit"]]),
        json!(["Till", 65502, "7", "500"])
    );
    let (path, fees) = ("/console/accounts/new", [("ledger", "978"), ("kind", "income")]);
    let with_limit = [fees[0], fees[1], ("overdraft_limit", "5")];
    assert_eq!(
        preview(&console, &console.root_key, path, &with_limit)
            .await
            .status,
        422
    );
    book_twice(&console, path, &fees).await;
    let income = console
        .rest("POST", "/v1/accounts/query", json!({ "code": 65505 }))
        .await;
    assert_eq!(income["accounts"][0]["user_data_128"], "0");
    assert_eq!(
        console.rest("GET", "/v1/ledgers", Value::Null).await["ledgers"][0]["currency"],
        "EUR"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_booked_form_with_other_values_keeps_its_id() {
    let console = Console::with_bank().await;
    let key = &console.root_key;
    let fields = [("from", "aida"), ("to", "bolat"), ("amount", "1")];
    let form = preview(&console, key, NEW_TRANSFER, &fields).await;
    assert_eq!(
        console.submit(key, NEW_TRANSFER, &form, &CONFIRM).await.status,
        303
    );
    for step in ["preview", "confirm"] {
        let conflict = console
            .submit(key, NEW_TRANSFER, &form, &[("amount", "2"), ("step", step)])
            .await;
        assert_eq!(form_id(&conflict), form_id(&form), "{step}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refusal_that_uses_up_the_id_gives_the_form_a_new_one() {
    let console = Console::with_bank().await;
    let key = &console.root_key;
    let fields = [("from", "aida"), ("to", "bolat"), ("amount", "900")];
    let late = preview(&console, key, NEW_TRANSFER, &fields).await;
    book_twice(&console, NEW_TRANSFER, &fields).await;
    let refused = console.submit(key, NEW_TRANSFER, &late, &CONFIRM).await;
    assert_eq!(refused.status, 422);
    assert_ne!(form_id(&refused), form_id(&late));
    let corrected = console
        .submit(key, NEW_TRANSFER, &refused, &[("amount", "1"), CONFIRM[0]])
        .await;
    assert_eq!(corrected.status, 303, "{}", corrected.text());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_ambiguous_account_or_amount_is_not_guessed() {
    let console = Console::with_bank().await;
    let key = &console.root_key;
    let fields = [
        ("from", "cash"),
        ("to", "number"),
        ("amount", "1,500"),
        CONFIRM[0],
    ];
    let question = preview(&console, key, NEW_TRANSFER, &fields).await;
    assert_eq!(question.status, 422);
    assert_eq!(question.text().matches("type=\"radio\"").count(), 3);
    assert_eq!(question.text().matches("aria-invalid").count(), 2);
    let answer = [("to_id", &*BOLAT.to_string()), ("amount", "1 500")];
    let preview = console.submit(key, NEW_TRANSFER, &question, &answer).await;
    // The confirmation books the previewed account, even if its name has moved to another.
    console
        .rest("PUT", &format!("/v1/accounts/{CASH}/label"), json!({}))
        .await;
    console
        .rest(
            "PUT",
            &format!("/v1/accounts/{AIDA}/label"),
            json!({ "name": "Cash" }),
        )
        .await;
    assert_eq!(
        console.submit(key, NEW_TRANSFER, &preview, &CONFIRM).await.status,
        303
    );
    assert_eq!(console.funds(BOLAT).await[0], 152_900);
    assert_eq!(console.funds(AIDA).await[0], 97_000);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_similar_account_is_offered_but_never_selected() {
    let console = Console::with_bank().await;
    let key = &console.root_key;
    let fields = [("from", "cash DESK"), ("to", "Aida Cust"), ("amount", "1")];
    let question = preview(&console, key, NEW_TRANSFER, &fields).await;
    assert_eq!(question.status, 422);
    assert_eq!(question.text().matches("type=\"radio\"").count(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_account_is_opened_only_with_a_valid_and_unused_iban() {
    let console = Console::with_bank().await;
    let path = "/console/accounts/new";
    let fields = |number: &'static str| [("name", "Alia"), ("ledger", "1"), ("account_number", number)];
    book_twice(&console, path, &fields("DE89 3704 0044 0532 0130 00")).await;
    for number in ["DE89370400440532013000", "DE89370400440532013001"] {
        assert_eq!(
            preview(&console, &console.root_key, path, &fields(number))
                .await
                .status,
            422
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn neither_another_site_nor_a_link_can_book() {
    let console = Console::with_bank().await;
    let fields = [
        ("id", "9"),
        ("from", "aida"),
        ("to", "bolat"),
        ("amount", "1"),
        ("code", "1"),
        CONFIRM[0],
    ];
    for site in ["cross-site", "same-site", "none"] {
        assert_eq!(
            console
                .post_from(site, &console.root_key, NEW_TRANSFER, &fields)
                .await
                .status,
            403,
            "{site}"
        );
    }
    console
        .get(
            &console.root_key,
            &format!("/console/transfers/{HOLD}/void?id=9&step=confirm"),
        )
        .await;
    assert_eq!(console.funds(AIDA).await, [97_000, 96_000]);
    assert_eq!(
        console
            .post(&console.root_key, NEW_TRANSFER, &fields)
            .await
            .status,
        303
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_visitor_without_a_session_is_sent_to_the_login_page() {
    let console = Console::with_bank().await;
    let path = "/console/accounts/2";
    for response in [
        console.server.get(path).await,
        console.get("shq_expired", path).await,
    ] {
        assert_eq!(
            response.header("location"),
            Some("/login?next=%2Fconsole%2Faccounts%2F2")
        );
    }
    let operator = console.key_of("operator").await;
    assert_eq!(console.get(&operator, path).await.status, 403);
}

/// The text of every Money page that could mention Bolat.
async fn pages_about_bolat(console: &Console, key: &str) -> String {
    let mut text = console
        .post(key, "/console/accounts", &[("query", "number")])
        .await
        .text()
        .to_owned();
    for path in [
        "accounts".to_owned(),
        format!("accounts/{AIDA}"),
        format!("accounts/{BOLAT}"),
        "transfers".to_owned(),
        format!("transfers/new?to={BOLAT}"),
        format!("transfers/{HOLD}"),
        format!("transfers/{RENT}"),
        format!("transactions/{TRANSACTION}"),
        "schedule".to_owned(),
    ] {
        text += console.get(key, &format!("/console/{path}")).await.text();
    }
    text
}

#[tokio::test(flavor = "multi_thread")]
async fn markup_in_names_and_descriptions_stays_text() {
    let console = Console::with_bank().await;
    let mut text = pages_about_bolat(&console, &console.root_key).await;
    text += console
        .post(&console.root_key, "/console/accounts", &[("query", MARKUP)])
        .await
        .text();
    assert!(text.contains("<bdi>&lt;img src=x onerror=alert(1)&gt; &quot;Bolat&quot;</bdi>"));
    assert!(!text.contains("<img"));
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_hide_what_a_policy_hides_from_rest() {
    let console = Console::with_bank().await;
    let label = json!({ "name": "Secret name", "aliases": ["NUMBER-3"] });
    console
        .rest("PUT", &format!("/v1/accounts/{BOLAT}/label"), label)
        .await;
    let teller = console.key_of("teller").await;
    // The last is Bolat's balance.
    let secrets = ["Secret name", "NUMBER-3", ">29.00"];
    let before = pages_about_bolat(&console, &teller).await;
    assert_eq!(secrets.map(|secret| before.contains(secret)), [true; 3]);
    let policy =
        r#"forbid (principal in Role::"teller", action, resource) when { context.account.id == "3" };"#;
    console
        .rest("PUT", "/v1/access/policies", json!({ "policies": policy }))
        .await;
    let after = pages_about_bolat(&console, &teller).await;
    assert_eq!(secrets.map(|secret| after.contains(secret)), [false; 3]);
    assert!(after.contains("Aida Customer"));
}

#[tokio::test(flavor = "multi_thread")]
async fn going_back_to_open_another_account_does_not_rename_the_first() {
    let console = Console::with_bank().await;
    let (key, path) = (&console.root_key, "/console/accounts/new");
    let fields = [
        ("name", "Carl"),
        ("ledger", "1"),
        ("kind", "customer"),
        ("code", "1"),
    ];
    let carl = preview(&console, key, path, &fields).await;
    for _ in 0..2 {
        assert_eq!(console.submit(key, path, &carl, &CONFIRM).await.status, 303);
    }
    let dana = console
        .submit(key, path, &carl, &[("name", "Dana"), CONFIRM[0]])
        .await;
    assert_eq!(dana.status, 422);
    assert_ne!(form_id(&dana), form_id(&carl));
    let account = console
        .rest("GET", &format!("/v1/accounts/{}", form_id(&carl)), Value::Null)
        .await;
    assert_eq!(account["name"], "Carl");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reversal_asks_again_if_its_amount_has_changed_since_the_preview() {
    let console = Console::with_bank().await;
    let key = &console.root_key;
    let transaction = console
        .rest("GET", &format!("/v1/transactions/{TRANSACTION}"), Value::Null)
        .await;
    let leg = transaction["transfers"][0]["id"].as_str().unwrap();
    for (subject, refunded) in [
        (format!("transfers/{RENT}"), RENT.to_string()),
        (format!("transactions/{TRANSACTION}"), leg.to_owned()),
    ] {
        let path = format!("/console/{subject}/reversal");
        let first_preview = preview(&console, key, &path, &[]).await;
        book_twice(
            &console,
            &format!("/console/transfers/{refunded}/refund"),
            &[("amount", "0.5")],
        )
        .await;
        let funds = console.funds(AIDA).await;
        let second_preview = console.submit(key, &path, &first_preview, &CONFIRM).await;
        assert_eq!(
            (second_preview.status, console.funds(AIDA).await),
            (200, funds),
            "{subject}"
        );
        assert_eq!(
            console.submit(key, &path, &second_preview, &CONFIRM).await.status,
            303,
            "{subject}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_link_to_a_form_for_a_finished_transfer_leads_to_the_transfer() {
    let console = Console::with_bank().await;
    book_twice(
        &console,
        &format!("/console/transfers/{HOLD}/capture"),
        &[("amount", "5")],
    )
    .await;
    book_twice(&console, &format!("/console/transfers/{RENT}/reversal"), &[]).await;
    for (id, form) in [
        (HOLD, "capture"),
        (HOLD, "void"),
        (RENT, "refund"),
        (RENT, "reversal"),
    ] {
        let page = console
            .get(&console.root_key, &format!("/console/transfers/{id}/{form}"))
            .await;
        assert_eq!(page.status, 303, "{form}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_probes_ledger_is_not_presented_as_the_banks() {
    let console = Console::with_bank().await;
    let accounts = ["901", "902"].map(|id| json!({ "id": id, "ledger": u32::MAX, "code": 1 }));
    console
        .rest("POST", "/v1/accounts", json!({ "accounts": accounts }))
        .await;
    let transfer = json!({ "debit_account_id": "901", "credit_account_id": "902", "amount": "1", "ledger": u32::MAX, "code": 1 });
    console.rest("PUT", "/v1/transfers/903", transfer).await;
    for path in ["", "live", "accounts/new", "transfers"] {
        let page = console.get(&console.root_key, &format!("/console/{path}")).await;
        assert!(!page.text().contains("429496729"), "{path}");
        assert_eq!(
            page.text().contains("Monitoring probe"),
            path == "transfers",
            "{path}"
        );
        assert_eq!(
            page.text().contains("Aida Customer"),
            path != "accounts/new",
            "{path}"
        );
    }
}
