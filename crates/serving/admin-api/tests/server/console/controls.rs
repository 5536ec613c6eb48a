//! The pages for approvals, cases, the audit trail and the data keys.

use super::administration::{assert_shows, confirm, secret};
use super::payment_files::{FILES, console_with_sample, post_multipart};
use super::support::{AIDA, BOLAT, Console, MARKUP, RENT};
use crate::access::send_as;
use crate::login::{create_invited_user, json_str, set_up_login};
use crate::support::HttpResponse;
use regex::Regex;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

const APPROVE_BUTTON: &str = ">Approve</button>";

/// Creates a person with a password and a second factor, and returns their session.
pub async fn person(console: &Console, name: &str, role: &str) -> String {
    let invitation = create_invited_user(&console.server, &console.root_key, name, &[role]).await;
    let (_, session) = set_up_login(&console.server, &invitation).await;
    json_str(&session["key"]).to_owned()
}

/// Enrols two approvers, requires approval above 10.00, and returns the first approver's session.
pub async fn enable_approval(console: &Console) -> String {
    let (approver, _) = tokio::join!(
        person(console, "anna", "approver"),
        person(console, "berik", "approver")
    );
    let rules = json!({ "enabled": true, "rules": [{ "ledger": 1, "amount_max": "1000" }] });
    console.rest("PUT", "/v1/approval-rules", rules).await;
    approver
}

/// The path of the proposal that a page says a request waits for.
#[track_caller]
pub fn proposal_path(page: &HttpResponse) -> String {
    assert_shows(page, "waits for approval as proposal");
    assert!(!page.text().contains("notice bad"), "{}", page.text());
    let link = Regex::new(r"/console/approvals/\d+").unwrap();
    link.find(page.text()).unwrap().as_str().to_owned()
}

/// Approves a proposal from its page, and returns the page as it is afterwards.
pub async fn approve(console: &Console, approver: &str, path: &str) -> HttpResponse {
    let page = console.get(approver, path).await;
    assert_shows(&page, APPROVE_BUTTON);
    let approved = console
        .submit(approver, &format!("{path}/approve"), &page, &[])
        .await;
    assert_eq!(approved.header("location"), Some(path), "{}", approved.text());
    console.get(approver, path).await
}

/// Pays 600.00 from Aida to Bolat with the form, and returns the path of the proposal.
pub async fn propose_payment(console: &Console, maker: &str) -> String {
    const PATH: &str = "/console/transfers/new";
    let (from, to) = (AIDA.to_string(), BOLAT.to_string());
    let fields = [
        ("step", "preview"),
        ("from", &from),
        ("to", &to),
        ("amount", "600"),
        ("description", MARKUP),
    ];
    let form = console.get(maker, PATH).await;
    let preview = console.submit(maker, PATH, &form, &fields).await;
    let waiting = console
        .submit(maker, PATH, &preview, &[("step", "confirm")])
        .await;
    assert_eq!(waiting.status, 202, "{}", waiting.text());
    proposal_path(&waiting)
}

/// Proposes to give Berik a second role, and returns the path of the proposal.
pub async fn propose_role(console: &Console) -> String {
    let page = console.get(&console.root_key, "/console/users/berik").await;
    let fields = [("confirmed", "yes"), ("role", "approver"), ("role", "viewer")];
    let revision = Regex::new(r#"name="revision" value="(\w+)""#).unwrap();
    let revision = revision.captures(page.text()).unwrap();
    let fields = [&fields[..], &[("revision", &revision[1])]].concat();
    proposal_path(
        &console
            .post(&console.root_key, "/console/users/berik/roles", &fields)
            .await,
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_payment_is_booked_only_after_another_person_approves_it() {
    let console = Console::with_bank().await;
    let maker = person(&console, "timur", "teller").await;
    let approver = enable_approval(&console).await;
    let before = console.funds(AIDA).await;
    let mut paths = Vec::new();
    for _ in 0..3 {
        paths.push(propose_payment(&console, &maker).await);
    }
    let own = console.get(&maker, &paths[0]).await;
    for text in [
        "You cannot approve",
        "Withdraw",
        "600.00",
        "Aida Customer",
        "&lt;img",
    ] {
        assert_shows(&own, text);
    }
    assert!(!own.text().contains(APPROVE_BUTTON) && !own.text().contains("<img"));
    let inbox = console.get(&approver, "/console/approvals").await;
    for text in [&paths[0], "timur", "10.00", "anna, berik"] {
        assert_shows(&inbox, text);
    }
    let other_hash = console
        .post(
            &approver,
            &format!("{}/approve", paths[0]),
            &[("hash", &"0".repeat(64))],
        )
        .await;
    assert_shows(&other_hash, "API-0061");
    assert_eq!(console.funds(AIDA).await, before);

    assert_shows(&approve(&console, &approver, &paths[0]).await, "Approved");
    assert_shows(
        &approve(&console, &approver, &paths[1]).await,
        "insufficient funds",
    );
    console
        .post(
            &maker,
            &format!("{}/reject", paths[2]),
            &[("reason", "Entered twice")],
        )
        .await;
    for text in ["Withdrawn", "Entered twice"] {
        assert_shows(&console.get(&approver, &paths[2]).await, text);
    }
    assert_eq!(console.funds(AIDA).await, before.map(|funds| funds - 60_000));
}

#[tokio::test(flavor = "multi_thread")]
async fn access_changes_show_a_diff_and_an_invitation_needs_both_parts() {
    let console = Console::start().await;
    person(&console, "dana", "approver").await;
    let key = console
        .rest("POST", "/v1/access/keys", json!({ "name": "dana" }))
        .await;
    let approver = enable_approval(&console).await;
    let path = propose_role(&console).await;
    let page = console.get(&approver, &path).await;
    let added = Regex::new(r#"<ins class="good">[^<]*viewer"#).unwrap();
    assert!(added.is_match(page.text()), "{}", page.text());
    // A key has no recent second factor.
    let stale = console
        .submit(json_str(&key["key"]), &format!("{path}/approve"), &page, &[])
        .await;
    assert_shows(&stale, "Log in again");
    assert_shows(&approve(&console, &approver, &path).await, "Approved");

    let invited = confirm(&console, "/console/users/berik/invite", &[]).await;
    assert_shows(&invited, "last 32 characters");
    let approved = approve(&console, &approver, &proposal_path(&invited)).await;
    let invitation = secret(&invited) + &secret(&approved);
    let enrolment = send_as(
        &console.server,
        &invitation,
        "GET",
        "/v1/access/me/factor",
        Value::Null,
    )
    .await;
    assert_eq!(enrolment.status, 200, "{}", enrolment.text());

    let logged_out = console.submit(&approver, "/console/logout", &stale, &[]).await;
    let login = format!("/login?next={}", path.replace('/', "%2F"));
    assert_eq!(logged_out.header("location"), Some(&*login));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_approved_payment_file_is_paid_when_its_maker_uploads_it_again() {
    let (console, sample) = console_with_sample().await;
    let approver = enable_approval(&console).await;
    let rules = json!({ "enabled": true, "rules": [{ "ledger": 978, "amount_max": "1000" }] });
    let change = send_as(
        &console.server,
        &console.root_key,
        "PUT",
        "/v1/approval-rules",
        rules,
    )
    .await;
    let path = format!("/console/approvals/{}", json_str(&change.json()["proposal"]));
    approve(&console, &approver, &path).await;

    let file = [("file", sample.as_str())];
    let waiting = post_multipart(&console, &console.root_key, FILES, &file).await;
    let approved = approve(&console, &approver, &proposal_path(&waiting)).await;
    assert_shows(&approved, "upload the same file again");
    let paid = post_multipart(&console, &console.root_key, FILES, &file).await;
    assert_eq!(paid.status, 303, "{}", paid.text());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_approver_closes_the_setup_case_with_a_note() {
    let console = Console::start().await;
    let approver = enable_approval(&console).await;
    assert_shows(&console.get(&approver, "/console/cases").await, "Close case 1");
    let closed = console
        .post(&approver, "/console/cases/1/close", &[("note-1", MARKUP)])
        .await;
    assert_eq!(closed.status, 303, "{}", closed.text());
    let page = console.get(&approver, "/console/cases").await;
    assert_shows(&page, "&lt;img");
    assert!(!page.text().contains("Close case 1"));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_auditor_finds_a_read_and_downloads_a_proof() {
    let console = Console::with_bank().await;
    let (auditor, teller) = (console.key_of("auditor").await, console.key_of("teller").await);
    let transfer = format!("/console/transfers/{RENT}");
    console
        .rest("PUT", "/v1/audit", json!({ "enabled": false }))
        .await;
    for path in ["/console/audit", &transfer] {
        assert_shows(&console.get(&auditor, path).await, "shanraq audit enable");
    }
    console.rest("PUT", "/v1/audit", json!({ "enabled": true })).await;
    let page = console.get(&teller, &transfer).await;
    assert!(!page.text().contains("/proof") && !page.text().contains("/console/audit"));

    let search = format!("/console/audit?user=teller&transfer={RENT}&from=2020-01-01T00:00");
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        let page = console.get(&auditor, &search).await;
        if page.text().contains(">getTransfer<") {
            break assert_shows(&page, "Public key");
        }
        assert!(Instant::now() < deadline, "{}", page.text());
    }
    assert_shows(
        &console.get(&auditor, "/console/audit?user=nobody").await,
        "API-0001",
    );

    assert_shows(
        &console.get(&auditor, &transfer).await,
        "shanraq-verify transfer-102.tlog-proof",
    );
    let proof = console.get(&auditor, &format!("{transfer}/proof")).await;
    assert!(
        proof.text().starts_with("c2sp.org/tlog-proof"),
        "{}",
        proof.text()
    );
    assert_eq!(
        proof.header("content-disposition"),
        Some("attachment; filename=\"transfer-102.tlog-proof\"")
    );

    let keys = console.rest("GET", "/v1/data-keys", Value::Null).await;
    assert_shows(
        &console.get(&auditor, "/console/data-keys").await,
        json_str(&keys["keys"][0]["fingerprint"]),
    );
}
