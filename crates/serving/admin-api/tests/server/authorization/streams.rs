//! Open streams and sessions follow every permission change.

use super::bank::{Bank, transfer, wire_transfer};
use crate::access::{enable_authentication, send_as};
use crate::login::{create_invited_user, json_str, log_in};
use crate::support::Server;
use serde_json::{Value, json};
use tonic::Code;

/// Ways to revoke access, as method, path and body, each with the resulting error code and gRPC status.
fn revocations(key: &str) -> [(&'static str, String, Value, &'static str, Code); 5] {
    let user_path = || "/v1/access/actors/shop".to_owned();
    let id = key.split('_').nth(1).unwrap();
    let policies = json!({ "policies": r#"forbid (principal == User::"shop", action, resource);"# });
    [
        (
            "POST",
            format!("/v1/access/keys/{id}/end"),
            json!({}),
            "API-0018",
            Code::Unauthenticated,
        ),
        (
            "PUT",
            user_path(),
            json!({ "disabled": true }),
            "API-0018",
            Code::Unauthenticated,
        ),
        (
            "PUT",
            user_path(),
            json!({ "roles": [] }),
            "API-0019",
            Code::PermissionDenied,
        ),
        (
            "PUT",
            user_path(),
            json!({ "attributes": { "suspended": "yes" } }),
            "API-0019",
            Code::PermissionDenied,
        ),
        (
            "PUT",
            "/v1/access/policies".to_owned(),
            policies,
            "API-0019",
            Code::PermissionDenied,
        ),
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn every_revocation_stops_an_open_submit_stream_and_ends_an_idle_feed() {
    for index in 0..5 {
        let bank = Bank::with_accounts().await;
        bank.set_policies(r#"forbid (principal, action, resource) when { principal.hasTag("suspended") };"#)
            .await;
        let key = bank.create_service_account("shop", &["teller"]).await;
        let (mut stream, mut feed) = (
            bank.open_submit_stream(&key).await.unwrap(),
            bank.open_feed(&key).await.unwrap(),
        );
        assert_eq!(stream.book(wire_transfer(1, 1, 2, 5)).await, "Created");
        let (method, path, body, code, status) = revocations(&key)[index].clone();
        send_as(&bank.server, &bank.root_key, method, &path, body)
            .await
            .ok();
        assert_eq!(stream.book(wire_transfer(2, 1, 2, 5)).await, code, "{path}");
        bank.book(
            &bank.root_key,
            &[transfer(
                3,
                1,
                2,
                5,
                json!({ "metadata": { "note": "afterwards" } }),
            )],
        )
        .await;
        let error = loop {
            match feed.message().await {
                Ok(block) => assert!(!format!("{:?}", block.unwrap()).contains("afterwards"), "{path}"),
                Err(error) => break error,
            }
        };
        assert_eq!(error.code(), status, "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_feed_ends_when_its_key_expires_although_no_block_arrives() {
    let bank = Bank::with_accounts().await;
    bank.create_service_account("reports", &["viewer"]).await;
    let key = bank.issue_key(json!({ "name": "reports" })).await;
    let mut feed = bank.open_feed(&key).await.unwrap();
    let revoke_soon = json!({ "ends": (node::SystemClock::wall_clock_now().0 + 300_000_000).to_string() });
    bank.post(
        &bank.root_key,
        &format!("/v1/access/keys/{}/end", key.split('_').nth(1).unwrap()),
        revoke_soon,
    )
    .await
    .ok();
    let error = loop {
        if let Err(error) = feed.message().await {
            break error;
        }
    };
    assert_eq!(error.code(), Code::Unauthenticated);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_with_a_password_alone_never_does_more_than_a_viewer() {
    const PASSWORD: &str = "plum kettle on a far shore";
    let bank = Bank::with_accounts().await;
    let invitation = create_invited_user(&bank.server, &bank.root_key, "vera", &["viewer"]).await;
    bank.post(
        &invitation,
        "/v1/access/me/login",
        json!({ "password": PASSWORD }),
    )
    .await
    .ok();
    let session = log_in(&bank.server, "vera", PASSWORD, json!({})).await.ok();
    let session = json_str(&session["key"]);
    bank.set_policies(r#"permit (principal == User::"vera", action in Action::"post", resource);"#)
        .await;
    assert_eq!(bank.get(session, "/v1/accounts/1").await.status, 200);
    assert_eq!(
        bank.book(session, &[transfer(1, 1, 2, 5, Value::Null)]).await,
        "403"
    );
    bank.put(
        &bank.root_key,
        "/v1/access/actors/vera",
        json!({ "roles": ["teller"] }),
    )
    .await
    .ok();
    assert_eq!(bank.get(session, "/v1/accounts/1").await.status, 403);
    assert_eq!(bank.get(session, "/v1/access/me/factor").await.status, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_of_another_site_cannot_send_an_unsafe_request() {
    let server = crate::support::Server::start().await;
    for (method, header, expected) in [
        ("POST", ("sec-fetch-site", "cross-site"), 403),
        ("POST", ("sec-fetch-site", "same-site"), 403),
        ("POST", ("origin", "http://127.0.0.1:1"), 403),
        ("POST", ("origin", "null"), 403),
        ("POST", ("origin", "http://localhost"), 200),
        ("POST", ("sec-fetch-site", "same-origin"), 200),
        ("GET", ("sec-fetch-site", "cross-site"), 200),
    ] {
        let path = if method == "GET" {
            "/login"
        } else {
            "/cluster/activate"
        };
        assert_eq!(
            server.send(method, path, &[header], b"").await.status,
            expected,
            "{method} {header:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_probes_stream_keeps_working_when_authentication_is_enabled() {
    let bank = Bank {
        server: Server::start().await,
        root_key: String::new(),
    };
    let [debit, credit] = access_state::probe_accounts(0);
    let accounts = [debit, credit].map(|id| json!({ "id": id.0.to_string(), "ledger": u32::MAX, "code": 1 }));
    bank.server
        .post("/v1/accounts", &json!({ "accounts": accounts }).to_string())
        .await
        .ok();
    let probe_transfer = |number: u128| {
        wire::convert::event_to_wire(&ledger::Transfer {
            id: access_state::probe_transfer_id(number << 32),
            debit_account_id: debit,
            credit_account_id: credit,
            amount: ledger::Amount(1),
            ledger: access_state::PROBE_LEDGER,
            code: ledger::Code(1),
            ..ledger::Transfer::default()
        })
    };
    let key = storage::monitor_keys(bank.server.node.keys()).swap_remove(0);
    let mut stream = bank.open_submit_stream(&key).await.unwrap();
    assert_eq!(stream.book(probe_transfer(1)).await, "Created");
    enable_authentication(&bank.server).await;
    assert_eq!(stream.book(probe_transfer(2)).await, "Created");
}
