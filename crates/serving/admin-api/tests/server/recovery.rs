//! Administrator recovery with the ledger's key file, against a real node.

use crate::access::{create_service_account, enable_authentication, send_as};
use crate::support::{HttpResponse, Server};
use gateway::recovery_message;
use ledger::TimestampNs;
use serde_json::{Value, json};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

const RECOVER_PATH: &str = "/v1/access/recover";

fn now() -> TimestampNs {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    TimestampNs(now.as_nanos().try_into().unwrap())
}

/// A recovery request signed with the key file of `signer`.
fn recovery_body(signer: &Server, name: &str, time: TimestampNs, revokes_others: bool) -> Value {
    let message = recovery_message(name, time, revokes_others);
    let proof = &storage::recovery_proofs(signer.node.keys(), &message)[0];
    json!({ "name": name, "time": time.to_string(), "proof": proof, "ends_others": revokes_others })
}

pub async fn recover_key(server: &Server, name: &str, revokes_others: bool) -> String {
    let body = recovery_body(server, name, now(), revokes_others);
    let response = server.post(RECOVER_PATH, &body.to_string()).await;
    response.ok()["key"].as_str().unwrap().to_owned()
}

async fn me(server: &Server, key: &str) -> HttpResponse {
    send_as(server, key, "GET", "/v1/access/me", Value::Null).await
}

#[tokio::test(flavor = "multi_thread")]
async fn recovery_issues_a_new_key_and_revokes_the_others_only_on_request() {
    let server = Server::start().await;
    let lost_key = enable_authentication(&server).await;
    let teller_key = create_service_account(&server, &lost_key, "till", &["teller"]).await;
    let second_key = recover_key(&server, "root", false).await;
    for key in [&lost_key, &second_key] {
        assert_eq!(me(&server, key).await.ok()["name"], "root");
    }
    let third_key = recover_key(&server, "root", true).await;
    for key in [&lost_key, &second_key] {
        assert_eq!(me(&server, key).await.ok()["name"], Value::Null);
    }
    assert_eq!(
        me(&server, &teller_key).await.ok()["name"],
        "till",
        "other users keep their keys"
    );
    let actor = json!({ "name": "anna", "kind": "person", "roles": ["viewer"] });
    send_as(&server, &third_key, "POST", "/v1/access/actors", actor)
        .await
        .ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn recovery_creates_an_unknown_administrator_but_promotes_no_existing_user() {
    let server = Server::start().await;
    let before_bootstrap = recovery_body(&server, "root", now(), false).to_string();
    assert_eq!(
        server.post(RECOVER_PATH, &before_bootstrap).await.problem(422)["code"],
        "API-0021"
    );
    let root_key = enable_authentication(&server).await;
    create_service_account(&server, &root_key, "till", &["teller"]).await;
    let key = recover_key(&server, "second", true).await;
    let second_admin = me(&server, &key).await.ok();
    assert_eq!(
        (&second_admin["name"], &second_admin["roles"]),
        (&json!("second"), &json!(["administrator"]))
    );
    assert_eq!(
        me(&server, &root_key).await.ok()["name"],
        "root",
        "the old key stays valid"
    );

    let disabled = json!({ "disabled": true });
    send_as(&server, &key, "PUT", "/v1/access/actors/root", disabled)
        .await
        .ok();
    for name in ["till", "root"] {
        let body = recovery_body(&server, name, now(), false).to_string();
        let problem = server.post(RECOVER_PATH, &body).await.problem(422);
        assert_eq!(problem["code"], "API-0021", "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proof_is_single_use_and_bound_to_its_request_and_key_file() {
    let (server, other_ledger) = (Server::start().await, Server::start().await);
    enable_authentication(&server).await;
    let error_pointer = async |body: &Value| {
        let response = server.post(RECOVER_PATH, &body.to_string()).await;
        response.problem(400)["pointer"].as_str().unwrap().to_owned()
    };
    assert_eq!(
        error_pointer(&recovery_body(&other_ledger, "root", now(), false)).await,
        "/proof"
    );
    let bootstrap_proofs =
        storage::first_administrator_proofs(server.node.keys(), &recovery_message("root", now(), false));
    let mut body = recovery_body(&server, "root", now(), false);
    body["proof"] = bootstrap_proofs[0].as_str().into();
    assert_eq!(
        error_pointer(&body).await,
        "/proof",
        "the proof is for another purpose"
    );
    let mut body = recovery_body(&server, "root", now(), false);
    body["ends_others"] = true.into();
    assert_eq!(
        error_pointer(&body).await,
        "/proof",
        "the proof does not cover `ends_others`"
    );
    let hour_ns = Duration::from_secs(3_600).as_nanos() as u64;
    let expired = recovery_body(&server, "root", TimestampNs(now().0 - hour_ns), false);
    assert_eq!(error_pointer(&expired).await, "/time");

    let newer_proof = recovery_body(&server, "root", now(), false);
    let older_proof = recovery_body(&server, "second", TimestampNs(now().0 - 1_000_000_000), false);
    server.post(RECOVER_PATH, &newer_proof.to_string()).await.ok();
    assert_eq!(
        error_pointer(&newer_proof).await,
        "/time",
        "the proof was already used"
    );
    assert_eq!(
        error_pointer(&older_proof).await,
        "/time",
        "a newer proof was already used"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn only_one_of_several_concurrent_requests_with_one_proof_gets_a_key() {
    let server = Server::start().await;
    enable_authentication(&server).await;
    let body = recovery_body(&server, "root", now(), false).to_string();
    let responses = futures::future::join_all((0..8).map(|_| server.post(RECOVER_PATH, &body))).await;
    let issued = responses.iter().filter(|response| response.status == 200);
    assert_eq!(issued.count(), 1, "{responses:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn guessing_proofs_is_blocked_but_a_valid_proof_still_works() {
    let server = Server::start().await;
    enable_authentication(&server).await;
    let guess = async |proof: u32| {
        let mut body = recovery_body(&server, "root", now(), false);
        body["proof"] = proof.to_string().into();
        server.post(RECOVER_PATH, &body.to_string()).await.status
    };
    for proof in 0..20 {
        assert_eq!(guess(proof).await, 400);
    }
    assert_eq!(guess(20).await, 429);
    recover_key(&server, "root", false).await;
}
