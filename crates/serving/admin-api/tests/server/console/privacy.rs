//! A data protection officer's work in the console.

use super::administration::assert_shows;
use super::compliance::follow;
use super::controls::{approve, enable_approval, person, proposal_path};
use super::support::{CASH, Console};
use crate::support::HttpResponse;
use serde_json::{Value, json};

const SETTINGS: &str = "/console/privacy";
const ERASE: &str = "/console/data-requests/erase";
const OWNER: &str = "77";
const PERSON: &str = "/console/data-requests/person?owner=77";
const ACCOUNT: &str = "40";
const NAME: &str = "Saule Subject";
const REMITTANCE: &str = "Deposit of Saule";

/// Posts a form, and then the confirmation that it leads to.
async fn confirm(console: &Console, key: &str, path: &str, fields: &[(&str, &str)]) -> HttpResponse {
    let question = console.post(key, path, fields).await;
    assert_shows(&question, "name=\"confirmed\"");
    console
        .submit(key, path, &question, &[("confirmed", "yes")])
        .await
}

async fn change_setting(console: &Console, key: &str, fields: &[(&str, &str)]) -> String {
    let fields = [fields, &[("review", "yes")]].concat();
    follow(console, key, confirm(console, key, SETTINGS, &fields).await).await
}

async fn open_account(console: &Console, id: &str, owner: &str) {
    let account = json!({ "id": id, "ledger": 1, "code": 1, "user_data_128": owner });
    console
        .rest("POST", "/v1/accounts", json!({ "accounts": [account] }))
        .await;
}

/// Enables privacy, and opens the person's account with a name and with transfer 401 from the cash desk.
async fn add_person(console: &Console, key: &str) {
    change_setting(console, key, &[("action", "enable")]).await;
    open_account(console, ACCOUNT, OWNER).await;
    let label = json!({ "name": NAME, "aliases": [] });
    console
        .rest("PUT", &format!("/v1/accounts/{ACCOUNT}/label"), label)
        .await;
    let deposit = json!({ "debit_account_id": CASH.to_string(), "credit_account_id": ACCOUNT, "amount": 100,
        "ledger": 1, "code": 1, "metadata": { "remittance": REMITTANCE } });
    console.rest("PUT", "/v1/transfers/401", deposit).await;
}

async fn close_account(console: &Console) {
    let closing = json!({ "debit_account_id": ACCOUNT, "credit_account_id": CASH.to_string(), "amount": 0,
        "ledger": 1, "code": 1, "flags": ["pending", "closing_debit"] });
    console.rest("PUT", "/v1/transfers/402", closing).await;
}

/// The erasure form of the person's page. `immediately` is empty or `true`.
fn erasure(immediately: &str) -> [(&str, &str); 4] {
    [
        ("owner", OWNER),
        ("shown", ACCOUNT),
        ("reference", "<b>DSR-1"),
        ("immediately", immediately),
    ]
}

async fn status_of(console: &Console, account: &str) -> Value {
    let path = format!("/v1/persons?account_ids={account}");
    console.rest("GET", &path, Value::Null).await["status"].take()
}

async fn place_hold(console: &Console, key: &str, owner: &str) {
    let hold = [
        ("action", "place"),
        ("name", "lawsuit"),
        ("reason", "<i>Court order"),
        ("owner", owner),
    ];
    let page = follow(console, key, console.post(key, SETTINGS, &hold).await).await;
    assert!(page.contains("&lt;i&gt;Court order"), "{page}");
}

/// Orders an erasure, holds another owner's account and sets a period, so that every privacy page has content.
pub async fn fill_pages(console: &Console, key: &str) {
    add_person(console, key).await;
    close_account(console).await;
    follow(console, key, confirm(console, key, ERASE, &erasure("")).await).await;
    open_account(console, "50", "88").await;
    place_hold(console, key, "88").await;
    let periods = [
        ("action", "retention"),
        ("closed_cases_days", "1825"),
        ("grace_days", "7"),
    ];
    change_setting(console, key, &periods).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_officer_exports_and_erases_a_persons_data() {
    let console = Console::with_bank().await;
    let key = &console.key_of("compliance_officer").await;
    add_person(&console, key).await;
    let page = console.get(key, PERSON).await;
    for text in [NAME, "close it first", "Shared transfers"] {
        assert_shows(&page, text);
    }
    assert!(!page.text().contains(ERASE), "an open account cannot be erased");

    let file = console.get(key, "/console/data-requests/export?owner=77").await;
    assert_eq!(file.status, 200, "{}", file.text());
    assert!(
        file.header("content-disposition")
            .unwrap()
            .starts_with("attachment")
    );
    let export = file.json();
    assert_eq!(export["accounts"][0]["name"], NAME);
    assert_eq!(export["transfers"][0]["metadata"]["remittance"], REMITTANCE);

    close_account(&console).await;
    place_hold(&console, key, OWNER).await;
    assert_shows(&console.get(key, PERSON).await, "under legal hold lawsuit");
    assert_eq!(confirm(&console, key, ERASE, &erasure("")).await.status, 422);
    change_setting(&console, key, &[("action", "release"), ("hold", "lawsuit")]).await;

    assert_shows(&console.get(key, PERSON).await, "name=\"shown\" value=\"40\"");
    follow(&console, key, confirm(&console, key, ERASE, &erasure("")).await).await;
    assert_shows(
        &console.get(key, "/console/data-requests").await,
        "&lt;b&gt;DSR-1",
    );
    let transfer = console.get(key, "/console/transfers/401").await;
    assert_shows(&transfer, "The metadata is withheld");
    assert!(!transfer.text().contains(REMITTANCE));

    let page = console.get(key, PERSON).await;
    let cancelled = console
        .submit(key, "/console/data-requests/cancel", &page, &[])
        .await;
    assert!(follow(&console, key, cancelled).await.contains(NAME));

    // An account that the owner gains after the question is not erased.
    let question = console.post(key, ERASE, &erasure("true")).await;
    assert_eq!(status_of(&console, ACCOUNT).await, "readable");
    open_account(&console, "41", OWNER).await;
    let erased = console
        .submit(key, ERASE, &question, &[("confirmed", "yes")])
        .await;
    assert!(!follow(&console, key, erased).await.contains(NAME));
    assert_eq!(status_of(&console, ACCOUNT).await, "destroyed");
    assert_eq!(status_of(&console, "41").await, "readable");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_erasure_waits_for_a_second_person_while_approval_is_on() {
    let console = Console::with_bank().await;
    let officer = &person(&console, "dana", "compliance_officer").await;
    add_person(&console, officer).await;
    close_account(&console).await;
    let approver = enable_approval(&console).await;

    let waiting = confirm(&console, officer, ERASE, &erasure("")).await;
    assert_eq!(waiting.status, 202, "{}", waiting.text());
    assert_eq!(status_of(&console, ACCOUNT).await, "readable");
    approve(&console, &approver, &proposal_path(&waiting)).await;
    assert_eq!(status_of(&console, ACCOUNT).await, "pending");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_officer_changes_the_settings_that_a_teller_cannot_see() {
    let console = Console::with_bank().await;
    let key = &console.key_of("compliance_officer").await;
    fill_pages(&console, key).await;
    let exempt = [
        ("action", "card_numbers"),
        ("exempt", "reference, metadata.order"),
    ];
    change_setting(&console, key, &exempt).await;
    let status = console.rest("GET", "/v1/privacy", Value::Null).await;
    assert_eq!(
        status["retention"],
        json!({ "closed_cases_days": 1825, "grace_days": 7 })
    );
    assert_eq!(
        status["card_number_exemptions"],
        json!(["metadata.order", "reference"])
    );

    let teller = console.key_of("teller").await;
    for path in [SETTINGS, PERSON, "/console/data-requests"] {
        assert_eq!(console.get(&teller, path).await.status, 403, "{path}");
    }
}
