//! Users and service accounts authenticated by a real identity provider.

use harness::{provider, user_agent as browser};

use crate::access::{enable_authentication, send_as};
use crate::support::{HttpResponse, Server};
use browser::Browser;
use provider::Provider;
use serde_json::{Value, json};

const REDIRECT_URI: &str = "http://127.0.0.1:1/signed-on";
const VERIFIER: &str = "known to one command line alone";

/// Configures the provider as a trusted issuer of this ledger.
async fn trust_issuer(server: &Server, root_key: &str, provider: &Provider, extra_fields: Value) {
    let mut issuer = json!({ "url": provider.url, "audiences": ["urn:ledger"], "client": "console",
        "secret": "a secret: with + signs & more, 32 at least", "redirect": REDIRECT_URI, "scopes": ["profile"],
        "name_claim": "preferred_username" });
    issuer
        .as_object_mut()
        .unwrap()
        .extend(extra_fields.as_object().unwrap().clone());
    send_as(server, root_key, "PUT", "/v1/access/issuers/bank", issuer)
        .await
        .ok();
}

/// Starts a sign-on at the node, logs in at the provider as `person`, and follows the callback.
async fn sign_on(server: &Server, person: &'static str, query: &str) -> HttpResponse {
    let redirect = server.get(&format!("/login/bank{query}")).await;
    assert_eq!(redirect.status, 303, "{}", redirect.text());
    let cookie = redirect.header("set-cookie").unwrap().to_owned();
    assert!(
        cookie.contains("HttpOnly") && cookie.contains("SameSite=Lax"),
        "{cookie}"
    );
    let cookie = cookie.split(';').next().unwrap().to_owned();
    let url = redirect.header("location").unwrap().to_owned();
    let log_in_at_provider = move || Browser::new().log_in(&url, person, REDIRECT_URI);
    let callback_query = tokio::task::spawn_blocking(log_in_at_provider).await.unwrap();
    let callback_path = format!("/login/bank/back?{callback_query}");
    assert_eq!(
        server.get(&callback_path).await.status,
        401,
        "a browser without the cookie cannot finish the login"
    );
    server
        .send("GET", &callback_path, &[("cookie", &cookie)], b"")
        .await
}

async fn me(server: &Server, session: &Value) -> Value {
    let key = session["key"].as_str().unwrap();
    send_as(server, key, "GET", "/v1/access/me", Value::Null)
        .await
        .ok()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Node.js"]
async fn users_sign_on_and_are_created_only_if_that_is_enabled() {
    let (server, provider) = (Server::start().await, Provider::start());
    let root_key = enable_authentication(&server).await;
    trust_issuer(&server, &root_key, &provider, json!({})).await;
    let problem = sign_on(&server, "anna", "").await.problem(422);
    assert!(
        problem["detail"].as_str().unwrap().contains("anna@bank"),
        "{problem}"
    );

    let anna = json!({ "name": "anna@bank", "kind": "person", "roles": ["accountant"] });
    send_as(&server, &root_key, "POST", "/v1/access/actors", anna)
        .await
        .ok();
    let session = sign_on(&server, "anna", "").await.ok();
    assert_eq!(me(&server, &session).await["roles"], json!(["accountant"]));
    let new_password = json!({ "password": "nine herons over Tengiz" });
    let set_password = send_as(
        &server,
        session["key"].as_str().unwrap(),
        "POST",
        "/v1/access/me/login",
        new_password,
    )
    .await;
    assert_eq!(
        set_password.status, 422,
        "a single sign-on user cannot set a local password"
    );

    let auto_create_settings =
        json!({ "adds_people": true, "roles_claim": "groups", "role_names": { "tills": "teller" } });
    trust_issuer(&server, &root_key, &provider, auto_create_settings).await;
    let session = sign_on(&server, "bert", "").await.ok();
    let bert = me(&server, &session).await;
    assert_eq!(
        (&bert["name"], &bert["roles"]),
        (&json!("bert@bank"), &json!(["teller"]))
    );
    let issuers = send_as(&server, &root_key, "GET", "/v1/access/issuers", Value::Null).await;
    assert!(!issuers.text().contains("a secret"), "{}", issuers.text());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Node.js"]
async fn the_login_page_gets_its_session_in_a_cookie_that_scripts_cannot_read() {
    let (server, provider) = (Server::start().await, Provider::start());
    let root_key = enable_authentication(&server).await;
    trust_issuer(&server, &root_key, &provider, json!({ "adds_people": true })).await;
    let page = server.get("/login").await;
    assert!(
        page.text().contains("href=\"/login/bank?page=true\""),
        "{}",
        page.text()
    );
    let callback = sign_on(&server, "anna", "?page=true").await;
    assert_eq!(
        (callback.status, callback.header("location"), callback.text()),
        (303, Some("/login"), "")
    );
    let cookie = callback.header("set-cookie").unwrap().split(';').next().unwrap();
    let headers = [("cookie", cookie), ("shanraq-session", "cookie")];
    let me = server.send("GET", "/v1/access/me", &headers, b"").await.ok();
    assert_eq!(me["name"], "anna@bank");
    let begin_passkey = server
        .send("GET", "/v1/access/me/passkeys/begin", &headers, b"")
        .await;
    assert_eq!(
        begin_passkey.status, 422,
        "a single sign-on user cannot add a passkey"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Node.js"]
async fn a_command_line_client_redeems_its_ticket_only_with_its_verifier() {
    let (server, provider) = (Server::start().await, Provider::start());
    let root_key = enable_authentication(&server).await;
    trust_issuer(&server, &root_key, &provider, json!({ "adds_people": true })).await;
    let query = format!("?port=4242&challenge={}", gateway::login::challenge(VERIFIER));
    let callback = sign_on(&server, "anna", &query).await;
    assert_eq!(callback.status, 303, "{}", callback.text());
    let ticket = callback
        .header("location")
        .unwrap()
        .strip_prefix("http://127.0.0.1:4242/?ticket=");
    let ticket = ticket.unwrap().to_owned();
    let redeem_body = |verifier: &str| json!({ "ticket": ticket, "word": verifier }).to_string();
    let wrong_verifier = server
        .post("/v1/access/login/ticket", &redeem_body("another"))
        .await;
    assert_eq!(wrong_verifier.status, 401);
    let session = server
        .post("/v1/access/login/ticket", &redeem_body(VERIFIER))
        .await
        .ok();
    assert_eq!(me(&server, &session).await["name"], "anna@bank");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Node.js"]
async fn a_service_account_token_works_only_while_its_issuer_is_trusted() {
    let (server, provider) = (Server::start().await, Provider::start());
    let root_key = enable_authentication(&server).await;
    let payroll = json!({ "name": "payroll", "kind": "program", "roles": ["viewer"] });
    send_as(&server, &root_key, "POST", "/v1/access/actors", payroll)
        .await
        .ok();
    let endpoint = provider.token_endpoint();
    let token = tokio::task::spawn_blocking(move || fetch_token(&endpoint))
        .await
        .unwrap();
    let list_ledgers = || send_as(&server, &token, "GET", "/v1/ledgers", Value::Null);
    assert_eq!(
        list_ledgers().await.problem(401)["code"],
        "API-0018",
        "the issuer is not trusted yet"
    );
    trust_issuer(&server, &root_key, &provider, json!({ "name_claim": "sub" })).await;
    list_ledgers().await.ok();
    let denied = send_as(&server, &token, "POST", "/v1/accounts", json!({})).await;
    assert_eq!(denied.status, 403);
    let forged_token = format!("{}AAAA", &token[..token.len() - 4]);
    assert_eq!(
        send_as(&server, &forged_token, "GET", "/v1/ledgers", Value::Null)
            .await
            .status,
        401
    );
    send_as(
        &server,
        &root_key,
        "POST",
        "/v1/access/issuers/bank/end",
        json!({}),
    )
    .await
    .ok();
    assert_eq!(list_ledgers().await.status, 401);
}

fn fetch_token(endpoint: &str) -> String {
    let form = [
        ("grant_type", "client_credentials"),
        ("client_id", "payroll"),
        ("client_secret", "another secret of at least 32 letters"),
        ("resource", "urn:ledger"),
        ("scope", "tills"),
    ];
    let mut response = ureq::post(endpoint)
        .send_form(form)
        .expect("the provider issues a token");
    let response: Value = serde_json::from_str(&response.body_mut().read_to_string().unwrap()).unwrap();
    response["access_token"].as_str().unwrap().to_owned()
}
