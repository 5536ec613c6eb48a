//! Authentication and authorization over both protocols, against a real node.

mod policies;
mod roles;

use crate::support::{HttpResponse, Server};
use gateway::bootstrap_message;
use serde_json::{Value, json};
use std::time::{SystemTime, UNIX_EPOCH};
use tonic::{Code, Request};
use wire::v1::ledger_client::LedgerClient;
use wire::v1::{LookupRequest, StatusRequest};

const JSON: (&str, &str) = ("content-type", "application/json");

fn now_s() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs()
}

fn bootstrap_body(server: &Server, name: &str, time_s: u64) -> String {
    let proof = &storage::first_administrator_proofs(server.node.keys(), &bootstrap_message(name, time_s))[0];
    json!({ "name": name, "time": time_s.to_string(), "proof": proof }).to_string()
}

/// Creates the first administrator, which enables authentication, and returns their key.
pub async fn enable_authentication(server: &Server) -> String {
    let response = server
        .post("/v1/access/open", &bootstrap_body(server, "root", now_s()))
        .await;
    response.ok()["key"].as_str().unwrap().to_owned()
}

pub async fn send_as(server: &Server, key: &str, method: &str, path: &str, body: Value) -> HttpResponse {
    let bearer = format!("Bearer {key}");
    let body = if body.is_null() {
        String::new()
    } else {
        body.to_string()
    };
    let headers = [JSON, ("authorization", bearer.as_str())];
    server.send(method, path, &headers, body.as_bytes()).await
}

/// Creates a service account with these roles and returns its key.
pub async fn create_service_account(server: &Server, root_key: &str, name: &str, roles: &[&str]) -> String {
    let actor = json!({ "name": name, "kind": "program", "roles": roles });
    send_as(server, root_key, "POST", "/v1/access/actors", actor)
        .await
        .ok();
    let issued = send_as(
        server,
        root_key,
        "POST",
        "/v1/access/keys",
        json!({ "name": name }),
    )
    .await
    .ok();
    issued["key"].as_str().unwrap().to_owned()
}

pub fn accounts_body(ledger: u32) -> Value {
    json!({ "accounts": [{ "id": (10 * ledger).to_string(), "ledger": ledger, "code": 1 },
        { "id": (10 * ledger + 1).to_string(), "ledger": ledger, "code": 1 }] })
}

pub fn transfer_body(id: u32, ledger: u32, amount: u32) -> Value {
    json!({ "transfers": [{ "id": id.to_string(), "ledger": ledger, "code": 1, "amount": amount.to_string(),
        "debit_account_id": (10 * ledger).to_string(), "credit_account_id": (10 * ledger + 1).to_string() }] })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_is_required_only_once_the_first_administrator_exists() {
    let server = Server::start().await;
    assert_eq!(
        server
            .post("/v1/accounts", &accounts_body(1).to_string())
            .await
            .status,
        200
    );
    assert_eq!(server.get("/v1/access/me").await.ok()["closed"], false);
    let root_key = enable_authentication(&server).await;
    for (method, path) in [
        ("GET", "/v1/accounts/10"),
        ("POST", "/v1/transfers"),
        ("GET", "/metrics"),
        ("GET", "/status"),
    ] {
        let response = server.send(method, path, &[JSON], b"{}").await;
        assert_eq!(response.problem(401)["code"], "API-0018", "{method} {path}");
        assert_eq!(response.header("www-authenticate"), Some("Bearer"));
    }
    for path in ["/healthz", "/readyz", "/openapi.json", "/v1/access/me"] {
        assert_eq!(server.get(path).await.status, 200, "{path}");
    }
    send_as(&server, &root_key, "GET", "/v1/accounts/10", Value::Null)
        .await
        .ok();
    assert_eq!(
        send_as(&server, &root_key, "GET", "/v1/access/me", Value::Null)
            .await
            .ok()["name"],
        "root"
    );
    let second_bootstrap = server
        .post("/v1/access/open", &bootstrap_body(&server, "second", now_s()))
        .await;
    assert_eq!(second_bootstrap.problem(422)["code"], "API-0021");
}

/// The cluster's monitoring key is derived from the ledger's data keys.
#[tokio::test(flavor = "multi_thread")]
async fn the_monitoring_key_can_read_only_metrics() {
    let server = Server::start().await;
    let key = storage::monitor_keys(server.node.keys()).swap_remove(0);
    let get = async |key: &str, path: &str| send_as(&server, key, "GET", path, Value::Null).await.status;
    assert_eq!(
        get(&key, "/metrics").await,
        200,
        "the key also works before authentication is enabled"
    );
    let root_key = enable_authentication(&server).await;
    send_as(&server, &root_key, "POST", "/v1/accounts", accounts_body(1))
        .await
        .ok();
    assert_eq!(get(&key, "/metrics").await, 200);
    for path in [
        "/status",
        "/v1/accounts/10",
        "/v1/access/actors",
        "/cluster/reports",
    ] {
        assert_eq!(get(&key, path).await, 403, "{path}");
    }
    let transfer_response = send_as(&server, &key, "POST", "/v1/transfers", transfer_body(1, 1, 5)).await;
    assert_eq!(transfer_response.status, 403);
    let foreign_key = storage::monitor_keys(Server::start().await.node.keys()).swap_remove(0);
    assert_eq!(get(&foreign_key, "/metrics").await, 401);
}

#[tokio::test(flavor = "multi_thread")]
async fn creating_the_first_administrator_requires_the_key_file() {
    let server = Server::start().await;
    let other_ledger = Server::start().await;
    let error_pointer = |response: HttpResponse| response.problem(400)["pointer"].clone();
    let foreign_proof = bootstrap_body(&other_ledger, "root", now_s());
    assert_eq!(
        error_pointer(server.post("/v1/access/open", &foreign_proof).await),
        "/proof"
    );
    let expired_proof = bootstrap_body(&server, "root", now_s() - 3_600);
    assert_eq!(
        error_pointer(server.post("/v1/access/open", &expired_proof).await),
        "/time"
    );
    let mut renamed: Value = serde_json::from_str(&bootstrap_body(&server, "root", now_s())).unwrap();
    renamed["name"] = "somebody".into();
    assert_eq!(
        error_pointer(server.post("/v1/access/open", &renamed.to_string()).await),
        "/proof"
    );
    assert_eq!(
        server.get("/status").await.status,
        200,
        "authentication is still disabled"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_has_its_owners_roles_until_it_is_revoked() {
    let server = Server::start().await;
    let root_key = enable_authentication(&server).await;
    let teller_key = create_service_account(&server, &root_key, "till", &["teller"]).await;
    send_as(&server, &root_key, "POST", "/v1/accounts", accounts_body(1))
        .await
        .ok();
    let denied = send_as(&server, &teller_key, "POST", "/v1/accounts", accounts_body(2)).await;
    assert_eq!(denied.problem(403)["code"], "API-0019");
    let booked = send_as(
        &server,
        &teller_key,
        "POST",
        "/v1/transfers",
        transfer_body(1, 1, 5),
    )
    .await
    .ok();
    assert_eq!(booked["results"][0]["result"], "created");
    assert_eq!(
        send_as(&server, &teller_key, "GET", "/v1/access/keys", Value::Null)
            .await
            .status,
        403
    );

    let wrong_key = format!("{}0", &teller_key[..teller_key.len() - 1]);
    let wrong_key = if wrong_key == teller_key {
        format!("{}1", &teller_key[..teller_key.len() - 1])
    } else {
        wrong_key
    };
    assert_eq!(
        send_as(&server, &wrong_key, "GET", "/v1/accounts/10", Value::Null)
            .await
            .status,
        401
    );
    let id = teller_key.split('_').nth(1).unwrap();
    let scoped = json!({ "name": "till", "scope": ["read_books"] });
    let scoped = send_as(&server, &root_key, "POST", "/v1/access/keys", scoped)
        .await
        .ok();
    let read_only_key = scoped["key"].as_str().unwrap();
    assert_eq!(
        send_as(&server, read_only_key, "GET", "/v1/accounts/10", Value::Null)
            .await
            .status,
        200
    );
    assert_eq!(
        send_as(
            &server,
            read_only_key,
            "POST",
            "/v1/transfers",
            transfer_body(2, 1, 5)
        )
        .await
        .status,
        403
    );

    send_as(
        &server,
        &root_key,
        "POST",
        &format!("/v1/access/keys/{id}/end"),
        json!({}),
    )
    .await
    .ok();
    assert_eq!(
        send_as(&server, &teller_key, "GET", "/v1/accounts/10", Value::Null)
            .await
            .status,
        401
    );
    send_as(
        &server,
        &root_key,
        "PUT",
        "/v1/access/actors/till",
        json!({ "disabled": true }),
    )
    .await
    .ok();
    assert_eq!(
        send_as(&server, read_only_key, "GET", "/v1/accounts/10", Value::Null)
            .await
            .status,
        401
    );
    let disable_last_admin = send_as(
        &server,
        &root_key,
        "PUT",
        "/v1/access/actors/root",
        json!({ "disabled": true }),
    )
    .await;
    let problem = disable_last_admin.problem(422);
    assert_eq!(problem["code"], "API-0021");
    assert!(problem["detail"].as_str().unwrap().contains("no administrator"));
}

#[tokio::test(flavor = "multi_thread")]
async fn grpc_accepts_the_same_keys() {
    let server = Server::start().await;
    let root_key = enable_authentication(&server).await;
    let viewer_key = create_service_account(&server, &root_key, "screen", &["viewer"]).await;
    let mut client = LedgerClient::connect(format!("http://{}", server.address))
        .await
        .unwrap();
    let status = client.status(StatusRequest {}).await.unwrap_err();
    assert_eq!(status.code(), Code::Unauthenticated);
    let with_key = |key: &str| {
        let mut request = Request::new(LookupRequest {
            ids: vec![10_u128.into()],
        });
        request
            .metadata_mut()
            .insert("authorization", format!("Bearer {key}").parse().unwrap());
        request
    };
    client.lookup_accounts(with_key(&viewer_key)).await.unwrap();
    let denied = client.cancel_transfers(
        with_key(&viewer_key).map(|lookup| wire::v1::CancelTransfersRequest { ids: lookup.ids }),
    );
    assert_eq!(denied.await.unwrap_err().code(), Code::PermissionDenied);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_that_straddles_the_first_administrator_books_nothing_twice() {
    let server = Server::start().await;
    server
        .post("/v1/accounts", &accounts_body(1).to_string())
        .await
        .ok();
    let transfer = json!({ "transfers": [{ "debit_account_id": "10", "credit_account_id": "11", "amount": "5", "ledger": 1, "code": 1 }] });
    let idempotency_header = ("idempotency-key", "a retry");
    let first = server
        .send(
            "POST",
            "/v1/transfers",
            &[JSON, idempotency_header],
            transfer.to_string().as_bytes(),
        )
        .await
        .ok();
    let root_key = enable_authentication(&server).await;
    let teller_key = create_service_account(&server, &root_key, "till", &["teller"]).await;
    let bearer = format!("Bearer {teller_key}");
    let headers = [JSON, idempotency_header, ("authorization", bearer.as_str())];
    let second = server
        .send("POST", "/v1/transfers", &headers, transfer.to_string().as_bytes())
        .await
        .ok();
    assert_eq!(first["results"][0]["id"], second["results"][0]["id"]);
    assert_eq!(second["results"][0]["result"], "exists");
    // A previously unused idempotency key is scoped to its caller.
    let mut ids = Vec::new();
    for caller in [&teller_key, &root_key] {
        let bearer = format!("Bearer {caller}");
        let headers = [
            JSON,
            ("idempotency-key", "new"),
            ("authorization", bearer.as_str()),
        ];
        let response = server
            .send("POST", "/v1/transfers", &headers, transfer.to_string().as_bytes())
            .await
            .ok();
        assert_eq!(response["results"][0]["result"], "created");
        ids.push(response["results"][0]["id"].clone());
    }
    assert_ne!(ids[0], ids[1]);
}

/// Sends a request as a forwarding node would: with the member proof and the original caller.
async fn send_forwarded(
    server: &Server,
    actor: &str,
    key_id: &str,
    method: &str,
    path: &str,
    body: Value,
) -> u16 {
    let proof = &storage::member_proofs(server.node.keys())[0];
    let headers = [
        JSON,
        ("shanraq-member", proof),
        ("shanraq-actor", actor),
        ("shanraq-key", key_id),
    ];
    server
        .send(method, path, &headers, body.to_string().as_bytes())
        .await
        .status
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forwarded_request_is_limited_by_its_key() {
    let server = Server::start().await;
    let root_key = enable_authentication(&server).await;
    send_as(&server, &root_key, "POST", "/v1/accounts", accounts_body(1))
        .await
        .ok();
    create_service_account(&server, &root_key, "till", &["teller"]).await;
    let scoped = json!({ "name": "till", "scope": ["read_books"] });
    let scoped = send_as(&server, &root_key, "POST", "/v1/access/keys", scoped)
        .await
        .ok();
    let id = scoped["id"].as_str().unwrap();
    let read = async || send_forwarded(&server, "3", id, "GET", "/v1/accounts/10", json!({})).await;
    assert_eq!(read().await, 200);
    assert_eq!(
        send_forwarded(&server, "3", id, "POST", "/v1/transfers", transfer_body(1, 1, 5)).await,
        403
    );
    let revoke_path = format!("/v1/access/keys/{id}/end");
    send_as(&server, &root_key, "POST", &revoke_path, json!({}))
        .await
        .ok();
    assert_eq!(
        read().await,
        401,
        "the forwarding node may not know yet that the key was revoked"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_member_proof_allows_operating_nodes_but_not_booking() {
    let server = Server::start().await;
    let root_key = enable_authentication(&server).await;
    send_as(&server, &root_key, "POST", "/v1/accounts", accounts_body(1))
        .await
        .ok();
    let proof = &storage::member_proofs(server.node.keys())[0];
    let headers = [JSON, ("shanraq-member", proof)];
    let post = async |path: &str, body: Value| {
        let body = body.to_string();
        server.send("POST", path, &headers, body.as_bytes()).await.status
    };
    assert_eq!(post("/cluster/activate", json!({})).await, 200);
    assert_eq!(post("/v1/transfers", transfer_body(1, 1, 5)).await, 401);
}

/// The operation id of a gRPC method.
pub fn operation_id_of(method: &str) -> String {
    match method {
        "AccountBalance" => "getAccountBalance".to_owned(),
        "Placement" => "getPlacement".to_owned(),
        method => method[..1].to_lowercase() + &method[1..],
    }
}
