//! No user can escalate their own privileges, and nobody can be locked out permanently.

use super::bank::Bank;
use crate::access::send_as;
use crate::login::{create_invitation, create_invited_user, json_str, set_up_login};
use crate::recovery::recover_key;
use serde_json::{Value, json};

const IN_2099: &str = "4070908800000000000";

fn issuer_settings(extra_fields: Value) -> Value {
    let mut issuer = json!({ "url": "http://127.0.0.1:1", "audiences": ["ledger"] });
    issuer
        .as_object_mut()
        .unwrap()
        .extend(extra_fields.as_object().unwrap().clone());
    issuer
}

async fn assert_statuses(bank: &Bank, key: &str, table: &[(&str, &str, Value, u16)]) {
    for (method, path, body, status) in table {
        let response = send_as(
            &bank.server,
            key,
            method,
            &format!("/v1/access/{path}"),
            body.clone(),
        )
        .await;
        assert_eq!(
            response.status,
            *status,
            "{method} {path} {body}: {}",
            response.text()
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_security_officer_provisions_others_but_never_an_administrator_or_themselves() {
    let bank = Bank::with_accounts().await;
    let officer_key = bank
        .create_service_account("olga", &["security_officer", "restricted"])
        .await;
    bank.create_service_account("former", &["administrator"]).await;
    bank.set_policies(r#"forbid (principal in Role::"restricted", action == Action::"status", resource);"#)
        .await;
    let grants_administrator =
        issuer_settings(json!({ "roles_claim": "groups", "role_names": { "all": "administrator" } }));
    #[rustfmt::skip]
    let table = [
        ("PUT", "actors/olga", json!({ "roles": ["security_officer", "restricted", "teller"] }), 403),
        ("PUT", "actors/olga", json!({ "roles": ["security_officer"] }), 403),
        ("PUT", "actors/olga", json!({ "attributes": { "branch": "north" } }), 403),
        ("POST", "actors", json!({ "name": "second", "kind": "program", "roles": ["administrator"] }), 403),
        ("POST", "actors", json!({ "name": "anna", "kind": "person", "roles": ["teller"] }), 200),
        ("PUT", "actors/anna", json!({ "roles": ["administrator"] }), 403),
        ("POST", "keys", json!({ "name": "anna" }), 200),
        ("POST", "actors/anna/invitation", json!({}), 200),
        ("POST", "keys", json!({ "name": "root" }), 403),
        ("POST", "actors/root/invitation", json!({}), 403),
        ("PUT", "actors/root", json!({ "attributes": { "branch": "north" } }), 403),
        ("PUT", "actors/former", json!({ "roles": ["viewer"] }), 403),
        ("PUT", "actors/former", json!({ "disabled": true }), 200),
        ("PUT", "actors/former", json!({ "disabled": false }), 403),
        ("PUT", "issuers/own", grants_administrator, 403),
        ("PUT", "issuers/own", issuer_settings(json!({})), 200),
        ("PUT", "actors/root", json!({ "links": { "own": "1" } }), 403),
        ("PUT", "actors/anna", json!({ "links": { "own": "1" } }), 200),
    ];
    assert_statuses(&bank, &officer_key, &table).await;
    assert_statuses(
        &bank,
        &bank.root_key,
        &[("PUT", "actors/root", json!({ "links": { "own": "2" } }), 200)],
    )
    .await;
    assert_statuses(
        &bank,
        &officer_key,
        &[(
            "PUT",
            "issuers/own",
            issuer_settings(json!({ "name_claim": "nickname" })),
            403,
        )],
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_security_officer_applies_only_policies_that_give_them_nothing() {
    let bank = Bank::with_accounts().await;
    let officer_key = bank
        .create_service_account("olga", &["security_officer", "teller"])
        .await;
    let limit_policy = |amount| {
        format!(
            r#"forbid (principal in Role::"teller", action in Action::"post", resource) when {{ context.amount > {amount} }};"#
        )
    };
    bank.set_policies(&limit_policy(100)).await;
    let permit_policy = |scope: &str, condition: &str| {
        format!(
            r#"{} permit ({scope}, action == Action::"describeLedger", resource) when {{ {condition} }};"#,
            limit_policy(100)
        )
    };
    for (policies, expected) in [
        (String::new(), 403),
        (limit_policy(101), 403),
        (permit_policy(r#"principal == User::"olga""#, "true"), 403),
        (
            permit_policy(
                "principal",
                r#"principal.name like "ol*" && resource == Ledger::"7""#,
            ),
            403,
        ),
        (
            permit_policy("principal", r#"context.time > datetime("2099-01-01")"#),
            403,
        ),
        (permit_policy(r#"principal in Role::"till""#, "true"), 200),
        (permit_policy("principal", r#"principal.hasTag("branch")"#), 200),
        (limit_policy(99), 200),
    ] {
        assert_eq!(
            bank.try_set_policies(&officer_key, &policies).await.status,
            expected,
            "{policies}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_session_can_issue_a_credential_broader_than_itself() {
    let bank = Bank::with_accounts().await;
    let new_key = |fields: Value| {
        let mut key = fields;
        key["name"] = json!("root");
        key
    };
    let scoped_key = bank
        .issue_key(new_key(json!({ "scope": ["manage_access", "own_access"] })))
        .await;
    let expiring_key = bank.issue_key(new_key(json!({ "ends": IN_2099 }))).await;
    let own_access_key = bank
        .issue_key(new_key(json!({ "scope": ["own_access"], "ends": IN_2099 })))
        .await;
    let password = || json!({ "password": "plum kettle on a far shore" });
    for key in [&scoped_key, &expiring_key, &own_access_key] {
        #[rustfmt::skip]
        let table = [
            ("POST", "keys", new_key(json!({})), 403),
            ("POST", "keys", new_key(json!({ "scope": ["post"], "ends": "4070908800000000001" })), 403),
            ("POST", "keys", new_key(json!({ "scope": ["own_access"], "ends": IN_2099, "note": "invitation" })), 403),
            ("POST", "actors/root/invitation", json!({}), 403),
            ("PUT", "issuers/own", issuer_settings(json!({})), 403),
            ("POST", "me/login", password(), 403),
            ("GET", "me/passkeys/begin", Value::Null, 403),
        ];
        assert_statuses(&bank, key, &table).await;
    }
    assert_statuses(
        &bank,
        &scoped_key,
        &[("POST", "keys", new_key(json!({ "scope": ["endKey"] })), 200)],
    )
    .await;
    assert_statuses(
        &bank,
        &expiring_key,
        &[("POST", "keys", new_key(json!({ "ends": IN_2099 })), 200)],
    )
    .await;
    let (_, session) = set_up_login(
        &bank.server,
        &create_invitation(&bank.server, &bank.root_key, "root").await,
    )
    .await;
    assert_statuses(
        &bank,
        json_str(&session["key"]),
        &[("POST", "keys", new_key(json!({})), 200)],
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_newest_invitation_is_valid_and_only_for_setting_up_a_login() {
    let bank = Bank::with_accounts().await;
    let first = create_invited_user(&bank.server, &bank.root_key, "aida", &["viewer"]).await;
    let key = bank.issue_key(json!({ "name": "aida" })).await;
    let invite = || create_invitation(&bank.server, &bank.root_key, "aida");
    let (second, third) = tokio::join!(invite(), invite());
    let mut valid_invitations = Vec::new();
    for invitation in [&first, &second, &third] {
        valid_invitations
            .extend((bank.get(invitation, "/v1/access/me/factor").await.status == 200).then_some(invitation));
    }
    assert!(valid_invitations.len() == 1 && valid_invitations[0] != &first);
    let revoke_path = format!("me/keys/{}/end", key.split('_').nth(1).unwrap());
    assert_statuses(
        &bank,
        valid_invitations[0],
        &[
            ("POST", &revoke_path, json!({}), 403),
            ("GET", "me/keys", Value::Null, 403),
        ],
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disabled_user_gets_no_key_and_no_invitation() {
    let bank = Bank::with_accounts().await;
    create_invited_user(&bank.server, &bank.root_key, "aida", &[]).await;
    #[rustfmt::skip]
    let table = [
        ("PUT", "actors/aida", json!({ "disabled": true }), 200),
        ("POST", "keys", json!({ "name": "aida" }), 422),
        ("POST", "actors/aida/invitation", json!({}), 422),
    ];
    assert_statuses(&bank, &bank.root_key, &table).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_policy_stops_the_holder_of_the_key_file_from_replacing_the_policies() {
    let bank = Bank::with_accounts().await;
    let applied = bank
        .try_set_policies(&bank.root_key, "forbid (principal, action, resource);")
        .await
        .ok();
    assert_eq!(applied["warnings"].as_array().unwrap().len(), 1);
    assert_eq!(bank.try_set_policies(&bank.root_key, "").await.status, 403);
    let recovery_key = recover_key(&bank.server, "root", false).await;
    assert_eq!(bank.get(&recovery_key, "/v1/accounts/1").await.status, 403);
    assert_eq!(bank.get(&recovery_key, "/v1/access/policies").await.status, 200);
    bank.try_set_policies(&recovery_key, "").await.ok();
    assert_eq!(bank.get(&bank.root_key, "/v1/accounts/1").await.status, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stored_policy_that_would_be_refused_today_applies_with_a_warning() {
    let bank = Bank::with_accounts().await;
    let viewer_key = bank.create_service_account("vera", &["viewer"]).await;
    let conditions: Vec<String> = (2..600)
        .map(|id| format!(r#"context.account.id == "{id}""#))
        .collect();
    let policies = format!(
        r#"forbid (principal in Role::"viewer", action, resource) when {{ {} }};"#,
        conditions.join(" || ")
    );
    assert_eq!(
        bank.try_set_policies(&bank.root_key, &policies)
            .await
            .problem(400)["pointer"],
        "/policies"
    );
    bank.apply_access_changes(vec![access_state::Change::SetPolicies {
        instead_of: None,
        text: policies,
    }])
    .await;
    assert_eq!(
        [
            bank.get(&viewer_key, "/v1/accounts/1").await.status,
            bank.get(&viewer_key, "/v1/accounts/2").await.status
        ],
        [200, 404]
    );
    assert_eq!(
        bank.get(&bank.root_key, "/v1/access/policies").await.ok()["warnings"]
            .as_array()
            .unwrap()
            .len(),
        1
    );
}
