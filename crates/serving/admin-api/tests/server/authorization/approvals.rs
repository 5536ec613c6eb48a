//! Two-person approval, as makers and approvers use it.

use super::bank::{Bank, FAR_FUTURE, result_names, transfer};
use super::payment_files::{bank_with_mapping, upload};
use crate::login::{create_invited_user, json_str, key_status, set_up_login};
use crate::support::HttpResponse;
use serde_json::{Value, json};

/// Creates a person with a password and an authenticator app, and returns their session.
pub async fn enrol(bank: &Bank, name: &str, roles: &[&str]) -> String {
    let invitation = create_invited_user(&bank.server, &bank.root_key, name, roles).await;
    json_str(&set_up_login(&bank.server, &invitation).await.1["key"]).to_owned()
}

/// Enrols the approvers `first` and `second`, turns approval on, and returns their sessions. In ledger 978, a
/// transfer may be 1,000 and a day's total 2,500.
pub async fn enable_approval(bank: &Bank) -> [String; 2] {
    let sessions = [
        enrol(bank, "first", &["approver", "teller"]).await,
        enrol(bank, "second", &["approver"]).await,
    ];
    let rules = json!({ "enabled": true, "rules": [{ "ledger": 978, "amount_max": "1000", "daily_total_max": "2500" }] });
    bank.put(&bank.root_key, "/v1/approval-rules", rules).await.ok();
    sessions
}

pub fn proposal_of(response: &HttpResponse) -> String {
    let problem = response.problem(403);
    assert_eq!(problem["code"], "API-0060");
    json_str(&problem["proposal"]).to_owned()
}

pub async fn approve(bank: &Bank, session: &str, id: &str) -> HttpResponse {
    let hash = bank
        .get(&bank.root_key, &format!("/v1/proposals/{id}"))
        .await
        .ok()["hash"]
        .take();
    bank.post(
        session,
        &format!("/v1/proposals/{id}/approval"),
        json!({ "hash": hash }),
    )
    .await
}

async fn pay(bank: &Bank, key: &str, id: u128, amount: u128, fields: Value) -> HttpResponse {
    bank.post(
        key,
        "/v1/transfers",
        json!({ "transfers": [transfer(id, 1, 2, amount, fields)] }),
    )
    .await
}

fn assert_refused(response: &HttpResponse, detail: &str) {
    let problem = response.problem(422);
    assert!(
        problem["code"] == "API-0061" && json_str(&problem["detail"]).contains(detail),
        "{problem}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_transfer_is_booked_once_when_another_person_approves_it() {
    let bank = Bank::with_accounts().await;
    let viewer = bank.create_service_account("viewer", &["viewer"]).await;
    let [first, second] = enable_approval(&bank).await;
    let request = || {
        pay(
            &bank,
            &first,
            7,
            1_001,
            json!({ "metadata": { "payee": "a supplier" } }),
        )
    };
    let id = proposal_of(&request().await);
    assert_eq!(proposal_of(&request().await), id, "a retry finds its proposal");
    assert_eq!(bank.credits_posted(2).await, 0);
    let path = format!("/v1/proposals/{id}");
    let shown = bank.get(&second, &path).await.ok();
    assert_eq!(shown["transfers"][0]["metadata"], r#"{"payee":"a supplier"}"#);
    assert_eq!(
        (&shown["maker"], &shown["totals"][0]["amount"]),
        (&json!("first"), &json!("1001"))
    );
    assert_eq!(bank.get(&viewer, &path).await.status, 404);

    assert_refused(&approve(&bank, &first, &id).await, "another person");
    assert_refused(&approve(&bank, &bank.root_key, &id).await, "role approver");
    assert_refused(
        &bank
            .post(&second, &format!("{path}/approval"), json!({ "hash": "0" }))
            .await,
        "hash",
    );
    assert_eq!(approve(&bank, &second, &id).await.ok()["status"], "approved");
    assert_refused(&approve(&bank, &second, &id).await, "no longer pending");
    assert_eq!(result_names(&request().await), "exists");
    assert_eq!(bank.credits_posted(2).await, 1_001);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_way_to_commit_money_counts_and_splitting_hits_the_daily_total() {
    let bank = Bank::with_accounts().await;
    let service = bank.create_service_account("service", &["teller"]).await;
    assert_eq!(
        result_names(&pay(&bank, &service, 1, 5_000, json!({})).await),
        "created"
    );
    enable_approval(&bank).await;
    let scheduled = json!({ "not_before": FAR_FUTURE });
    for fields in [
        json!({}),
        json!({ "flags": ["pending"] }),
        json!({ "flags": ["balancing_credit"] }),
        scheduled,
    ] {
        let problem = pay(&bank, &service, 2, 1_001, fields).await.problem(403);
        assert!(
            problem["code"] == "API-0060" && problem["proposal"].is_null(),
            "{problem}"
        );
    }
    for accounts in [[(1, 2), (1, 3)], [(1, 3), (2, 3)]] {
        let [(debit, credit), (other_debit, other_credit)] = accounts;
        let chain = [
            transfer(2, debit, credit, 600, json!({ "flags": ["linked"] })),
            transfer(3, other_debit, other_credit, 600, json!({})),
        ];
        assert_eq!(bank.book(&service, &chain).await, "403", "{accounts:?}");
    }
    let refund = bank
        .post(&service, "/v1/transfers/1/reversal", json!({ "id": "2" }))
        .await;
    assert_eq!(refund.problem(403)["code"], "API-0060");
    let (bearer, body) = (
        format!("Bearer {service}"),
        json!({ "transfers": [transfer(2, 1, 2, 1_001, json!({}))] }),
    );
    let headers = [
        ("authorization", bearer.as_str()),
        ("content-type", "application/json"),
        ("shanraq-propose", "true"),
    ];
    proposal_of(
        &bank
            .server
            .send("POST", "/v1/transfers", &headers, body.to_string().as_bytes())
            .await,
    );

    for (id, amount, expected) in [
        (3, 1_000, "created"),
        (4, 1_000, "created"),
        (5, 501, "403"),
        (4, 1_000, "exists"),
        (6, 500, "created"),
    ] {
        assert_eq!(
            result_names(&pay(&bank, &service, id, amount, json!({})).await),
            expected,
            "{id}"
        );
    }
    let without_rule = transfer(9, 11, 12, 1, json!({}));
    assert_eq!(bank.book(&service, &[without_rule]).await, "403");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_approver_gets_a_login_that_neither_person_could_use_alone() {
    let bank = Bank::with_accounts().await;
    let old_session = enrol(&bank, "third", &["teller"]).await;
    let [first, _] = enable_approval(&bank).await;
    let early_key = bank
        .post(&bank.root_key, "/v1/access/keys", json!({ "name": "third" }))
        .await
        .ok();
    let promotion = bank
        .put(
            &bank.root_key,
            "/v1/access/actors/third",
            json!({ "roles": ["approver"] }),
        )
        .await;
    let approved = approve(&bank, &first, &proposal_of(&promotion)).await.ok();
    assert_eq!(
        approved["changes"][1],
        json!({ "item": "user third", "before": "person\nrole teller", "after": "person\nrole approver" })
    );
    assert_eq!(key_status(&bank.server, &old_session).await, 401);
    assert_refused(
        &approve(&bank, &first, json_str(&early_key["proposal"])).await,
        "outdated",
    );

    let invitation = bank
        .post(&bank.root_key, "/v1/access/actors/third/invitation", Value::Null)
        .await
        .ok();
    let (id, first_part) = (json_str(&invitation["proposal"]), json_str(&invitation["key"]));
    let approved = approve(&bank, &first, id).await.ok();
    assert!(
        bank.get(&bank.root_key, &format!("/v1/proposals/{id}"))
            .await
            .ok()["key_part"]
            .is_null()
    );
    for (offset, status) in [(1_000_000, 200), (1_000_001, 400)] {
        let path = format!("/v1/proposals/{id}?offset={offset}");
        assert_eq!(bank.get(&bank.root_key, &path).await.status, status, "{path}");
    }
    assert!(!approved.to_string().contains(&first_part[20..]));
    assert_eq!(bank.get(first_part, "/v1/access/me/factor").await.status, 401);
    let (_, session) = set_up_login(
        &bank.server,
        &format!("{first_part}{}", json_str(&approved["key_part"])),
    )
    .await;
    let payment = proposal_of(&pay(&bank, &first, 1, 2_000, json!({})).await);
    approve(&bank, json_str(&session["key"]), &payment).await.ok();
    assert_eq!(bank.credits_posted(2).await, 2_000);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proposal_ends_when_its_maker_is_disabled_or_somebody_rejects_it() {
    let bank = Bank::with_accounts().await;
    let [first, second] = enable_approval(&bank).await;
    let mut ids = Vec::new();
    for id in 1..=3 {
        ids.push(proposal_of(&pay(&bank, &first, id, 2_000, json!({})).await));
    }
    for (id, session, status) in [(&ids[0], &first, "withdrawn"), (&ids[1], &second, "rejected")] {
        let response = bank
            .post(
                session,
                &format!("/v1/proposals/{id}/rejection"),
                json!({ "reason": "wrong payee" }),
            )
            .await;
        assert_eq!(response.ok()["status"], status);
    }
    bank.put(
        &bank.root_key,
        "/v1/access/actors/first",
        json!({ "disabled": true }),
    )
    .await
    .ok();
    for (id, status) in ids.iter().zip(["withdrawn", "rejected", "outdated"]) {
        assert_refused(&approve(&bank, &second, id).await, status);
    }
    proposal_of(
        &bank
            .put(
                &bank.root_key,
                "/v1/access/actors/first",
                json!({ "disabled": false }),
            )
            .await,
    );
    assert_eq!(bank.credits_posted(2).await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_payment_file_is_approved_once_and_only_that_plan_can_be_paid() {
    let bank = bank_with_mapping().await;
    let [first, _] = enable_approval(&bank).await;
    let rows = "A,CFUND,C1,5.00,EUR\nB,CFUND,C2,20.00,EUR\n";
    let id = proposal_of(&upload(&bank, &bank.root_key, rows).await);
    assert_eq!(
        bank.get(&bank.root_key, "/v1/payment-files").await.ok()["receipts"],
        json!([])
    );
    let approved = approve(&bank, &first, &id).await.ok();
    assert_eq!(
        (&approved["kind"], &approved["transfer_count"]),
        (&json!("payment_file"), &json!(2))
    );
    assert_ne!(
        proposal_of(&upload(&bank, &bank.root_key, &rows.replace("C2", "C3")).await),
        id
    );
    for expected in ["paid", "already_paid"] {
        let outcome = upload(&bank, &bank.root_key, rows).await.ok();
        assert_eq!(outcome["payments"][1]["outcome"], expected, "{outcome}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_approved_payment_file_is_stopped_by_a_rejection_or_a_change_of_its_maker() {
    let bank = bank_with_mapping().await;
    let service = bank.create_service_account("service", &["accountant"]).await;
    let [first, _] = enable_approval(&bank).await;
    let rows = "A,CFUND,C1,20.00,EUR\n";
    let id = proposal_of(&upload(&bank, &service, rows).await);
    approve(&bank, &first, &id).await.ok();
    bank.post(
        &first,
        &format!("/v1/proposals/{id}/rejection"),
        json!({ "reason": "a mistake" }),
    )
    .await
    .ok();
    approve(&bank, &first, &proposal_of(&upload(&bank, &service, rows).await))
        .await
        .ok();
    let change = bank
        .put(
            &bank.root_key,
            "/v1/access/actors/service",
            json!({ "roles": ["accountant", "auditor"] }),
        )
        .await;
    approve(&bank, &first, &proposal_of(&change)).await.ok();
    proposal_of(&upload(&bank, &service, rows).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_approver_is_warned_about_a_key_of_an_exempt_service_account() {
    let bank = Bank::with_accounts().await;
    bank.create_service_account("core", &["teller"]).await;
    let [first, _] = enable_approval(&bank).await;
    let rules =
        json!({ "enabled": true, "rules": [{ "ledger": 978, "amount_max": "1", "exempt": ["core"] }] });
    approve(
        &bank,
        &first,
        &proposal_of(&bank.put(&bank.root_key, "/v1/approval-rules", rules).await),
    )
    .await
    .ok();
    let key = bank
        .post(&bank.root_key, "/v1/access/keys", json!({ "name": "core" }))
        .await
        .ok();
    let approved = approve(&bank, &first, json_str(&key["proposal"])).await.ok();
    assert!(
        json_str(&approved["changes"][0]["after"]).contains("any amount in ledger 978"),
        "{approved}"
    );
    assert_eq!(
        result_names(&pay(&bank, json_str(&key["key"]), 1, 9_999, json!({})).await),
        "created"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn setup_and_recovery_open_cases_and_a_recovered_approver_waits_for_the_other() {
    let bank = Bank::with_accounts().await;
    let rules = json!({ "enabled": true });
    assert_refused(
        &bank.put(&bank.root_key, "/v1/approval-rules", rules).await,
        "two people",
    );
    let chief = enrol(&bank, "chief", &["administrator", "approver"]).await;
    enrol(&bank, "deputy", &["approver"]).await;
    let invitation = create_invited_user(&bank.server, &bank.root_key, "late", &["teller"]).await;
    assert_refused(
        &bank
            .put(&bank.root_key, "/v1/approval-rules", json!({ "enabled": true }))
            .await,
        "invitation",
    );
    set_up_login(&bank.server, &invitation).await;
    let [first, second] = enable_approval(&bank).await;
    let time = node::SystemClock::wall_clock_now();
    let proofs = storage::recovery_proofs(
        bank.server.node.keys(),
        &gateway::recovery_message("chief", time, false),
    );
    let recovery = json!({ "name": "chief", "time": time.to_string(), "proof": proofs[0] });
    let recovered = bank
        .server
        .post("/v1/access/recover", &recovery.to_string())
        .await
        .ok();
    let cases = bank.get(&second, "/v1/cases?open=true").await.ok()["cases"].take();
    assert_eq!([&cases[0]["kind"], &cases[1]["kind"]], ["recovery", "setup"]);

    let id = proposal_of(&pay(&bank, &first, 1, 2_000, json!({})).await);
    assert_refused(&approve(&bank, &chief, &id).await, "recovered");
    let (closure, note) = (
        format!("/v1/cases/{}/closure", json_str(&cases[0]["id"])),
        json!({ "note": "confirmed" }),
    );
    assert_refused(&bank.post(&chief, &closure, note.clone()).await, "about you");
    assert_refused(
        &bank.post(&bank.root_key, &closure, note.clone()).await,
        "role approver",
    );
    assert_eq!(
        bank.post(&second, &closure, note).await.ok()["closed_by"],
        "second"
    );
    assert_eq!(
        approve(&bank, json_str(&recovered["key"]), &id)
            .await
            .problem(403)["code"],
        "API-0062"
    );
    approve(&bank, &chief, &id).await.ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_approver_neither_sees_nor_approves_transfers_that_policies_hide() {
    let bank = Bank::with_accounts().await;
    bank.set_policies(
        r#"forbid (principal == User::"second", action in Action::"read_books", resource == Ledger::"978");"#,
    )
    .await;
    let [first, second] = enable_approval(&bank).await;
    let id = proposal_of(&pay(&bank, &first, 1, 7_777, json!({})).await);
    for path in ["/v1/proposals".to_owned(), format!("/v1/proposals/{id}")] {
        let shown = bank.get(&second, &path).await.ok().to_string();
        assert!(
            !shown.contains("\"7777\"") && !shown.contains("\"hash\""),
            "{shown}"
        );
    }
    assert_eq!(
        approve(&bank, &second, &id).await.problem(403)["code"],
        "API-0019"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_person_can_decline_a_proposal() {
    let bank = Bank::with_accounts().await;
    let [first, _] = enable_approval(&bank).await;
    let bearer = format!("Bearer {first}");
    let headers = [
        ("authorization", bearer.as_str()),
        ("content-type", "application/json"),
        ("shanraq-propose", "false"),
    ];
    let body = json!({ "transfers": [transfer(1, 1, 2, 1_001, json!({}))] }).to_string();
    let problem = bank
        .server
        .send("POST", "/v1/transfers", &headers, body.as_bytes())
        .await
        .problem(403);
    assert_eq!(
        (&problem["code"], &problem["proposal"]),
        (&json!("API-0060"), &Value::Null)
    );
}
