//! Login with a password and a second factor, against a real node.

use crate::access::{enable_authentication, send_as};
use crate::support::{HttpResponse, Server};
pub use harness::totp::totp_code;
use serde_json::{Value, json};

pub const PASSWORD: &str = "nine herons over Tengiz";

pub fn json_str(value: &Value) -> &str {
    value
        .as_str()
        .unwrap_or_else(|| panic!("{value} is not a string"))
}

/// Creates a user with these roles and returns their invitation.
pub async fn create_invited_user(server: &Server, root_key: &str, name: &str, roles: &[&str]) -> String {
    let actor = json!({ "name": name, "kind": "person", "roles": roles });
    send_as(server, root_key, "POST", "/v1/access/actors", actor)
        .await
        .ok();
    create_invitation(server, root_key, name).await
}

pub async fn create_invitation(server: &Server, root_key: &str, name: &str) -> String {
    let path = format!("/v1/access/actors/{name}/invitation");
    let invitation = send_as(server, root_key, "POST", &path, Value::Null).await.ok();
    json_str(&invitation["key"]).to_owned()
}

/// Sets a password and an authenticator app. Returns the app's secret and the resulting session.
pub async fn set_up_login(server: &Server, invitation: &str) -> (String, Value) {
    let enrollment = send_as(server, invitation, "GET", "/v1/access/me/factor", Value::Null)
        .await
        .ok();
    let secret = json_str(&enrollment["secret"]).to_owned();
    assert!(json_str(&enrollment["link"]).contains(&secret));
    let set_login = || {
        let body =
            json!({ "password": PASSWORD, "factor": enrollment["factor"], "code": totp_code(&secret, -1) });
        send_as(server, invitation, "POST", "/v1/access/me/login", body)
    };
    let mut response = set_login().await;
    if response.status != 200 {
        // The time step ended while the request was in flight, so the previous step's code expired.
        response = set_login().await;
    }
    (secret.clone(), response.ok())
}

pub async fn log_in(server: &Server, name: &str, password: &str, extra_fields: Value) -> HttpResponse {
    let mut body = json!({ "name": name, "password": password });
    body.as_object_mut()
        .unwrap()
        .extend(extra_fields.as_object().unwrap().clone());
    server.post("/v1/access/login", &body.to_string()).await
}

async fn me(server: &Server, key: &str) -> HttpResponse {
    send_as(server, key, "GET", "/v1/access/me", Value::Null).await
}

/// The status of an authenticated request: 200 while the key is valid.
pub async fn key_status(server: &Server, key: &str) -> u16 {
    let request = send_as(server, key, "GET", "/v1/access/me/keys", Value::Null);
    request.await.status
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invited_user_sets_up_a_login_and_logs_in_with_password_and_app() {
    let server = Server::start().await;
    let root_key = enable_authentication(&server).await;
    let invitation = create_invited_user(&server, &root_key, "aida", &["teller"]).await;
    let read_status = |key: String| {
        let server = &server;
        async move {
            send_as(server, &key, "GET", "/v1/ledgers", Value::Null)
                .await
                .status
        }
    };
    assert_eq!(
        read_status(invitation.clone()).await,
        403,
        "an invitation can only set up a login"
    );

    let weak_password = json!({ "password": "aida-shanraq1" });
    let response = send_as(&server, &invitation, "POST", "/v1/access/me/login", weak_password).await;
    assert_eq!(response.problem(400)["pointer"], "/password");
    let (secret, session) = set_up_login(&server, &invitation).await;
    assert_eq!(session.get("scope"), None);
    assert_eq!(read_status(json_str(&session["key"]).to_owned()).await, 200);
    assert_eq!(
        key_status(&server, &invitation).await,
        401,
        "an invitation is single-use"
    );

    let code = totp_code(&secret, 0);
    let login = log_in(&server, "aida", PASSWORD, json!({ "code": code }))
        .await
        .ok();
    assert_eq!(me(&server, json_str(&login["key"])).await.ok()["name"], "aida");
    let failed_logins = [
        log_in(&server, "aida", PASSWORD, json!({ "code": code })).await,
        log_in(
            &server,
            "aida",
            PASSWORD,
            json!({ "code": totp_code(&secret, 9) }),
        )
        .await,
        log_in(&server, "aida", PASSWORD, json!({})).await,
        log_in(
            &server,
            "aida",
            "another password",
            json!({ "code": totp_code(&secret, 1) }),
        )
        .await,
        log_in(
            &server,
            "nobody",
            PASSWORD,
            json!({ "code": totp_code(&secret, 1) }),
        )
        .await,
    ];
    for response in &failed_logins {
        assert_eq!(response.problem(401)["code"], "API-0024");
        assert_eq!(response.body, failed_logins[0].body, "all failures look the same");
    }

    let recovery_code = json_str(&session["recovery_codes"][3]).to_uppercase();
    log_in(&server, "aida", PASSWORD, json!({ "code": recovery_code }))
        .await
        .ok();
    let reused_code_login = log_in(&server, "aida", PASSWORD, json!({ "code": recovery_code })).await;
    assert_eq!(reused_code_login.status, 401, "a recovery code is single-use");
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_second_factor_only_viewers_get_a_full_session() {
    let server = Server::start().await;
    let root_key = enable_authentication(&server).await;
    for (name, role, status) in [("vera", "viewer", 200), ("timur", "teller", 403)] {
        let invitation = create_invited_user(&server, &root_key, name, &[role]).await;
        let body = json!({ "password": PASSWORD });
        send_as(&server, &invitation, "POST", "/v1/access/me/login", body)
            .await
            .ok();
        let session = log_in(&server, name, PASSWORD, json!({})).await.ok();
        let key = json_str(&session["key"]);
        let ledgers = send_as(&server, key, "GET", "/v1/ledgers", Value::Null).await;
        assert_eq!(ledgers.status, status, "{name}");
        assert_eq!(session.get("scope").is_some(), status == 403);
    }

    let session = log_in(&server, "timur", PASSWORD, json!({})).await.ok();
    let key = json_str(&session["key"]);
    let enrollment = send_as(&server, key, "GET", "/v1/access/me/factor", Value::Null)
        .await
        .ok();
    let code = totp_code(json_str(&enrollment["secret"]), 0);
    let mut body = json!({ "factor": enrollment["factor"], "code": code });
    let without_password = send_as(&server, key, "POST", "/v1/access/me/login", body.clone()).await;
    assert_eq!(without_password.problem(400)["pointer"], "/current_password");
    body["current_password"] = PASSWORD.into();
    let full_session = send_as(&server, key, "POST", "/v1/access/me/login", body)
        .await
        .ok();
    let ledgers = send_as(
        &server,
        json_str(&full_session["key"]),
        "GET",
        "/v1/ledgers",
        Value::Null,
    )
    .await;
    assert_eq!(ledgers.status, 200);
    assert_eq!(
        key_status(&server, key).await,
        401,
        "the other sessions were revoked"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn users_list_and_revoke_only_their_own_sessions() {
    let server = Server::start().await;
    let root_key = enable_authentication(&server).await;
    let mut sessions = Vec::new();
    for name in ["aida", "bolat"] {
        let invitation = create_invited_user(&server, &root_key, name, &["viewer"]).await;
        sessions.push(set_up_login(&server, &invitation).await.1);
    }
    let (aida_key, bolat_key) = (json_str(&sessions[0]["key"]), json_str(&sessions[1]["key"]));
    let own_keys = send_as(&server, aida_key, "GET", "/v1/access/me/keys", Value::Null)
        .await
        .ok();
    assert_eq!(own_keys["keys"].as_array().unwrap().len(), 1);
    assert_eq!(
        own_keys["keys"][0]["session"]["factors"],
        json!(["password", "totp"])
    );
    assert_eq!(own_keys["keys"][0]["session"]["network"], "127.0.0.1");
    let revoke_path = format!("/v1/access/me/keys/{}/end", json_str(&own_keys["keys"][0]["id"]));
    assert_eq!(
        send_as(&server, bolat_key, "POST", &revoke_path, json!({}))
            .await
            .status,
        404
    );
    send_as(&server, aida_key, "POST", &revoke_path, json!({}))
        .await
        .ok();
    assert_eq!(key_status(&server, aida_key).await, 401);
    assert_eq!(key_status(&server, bolat_key).await, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn password_guessing_is_throttled_and_the_user_can_still_log_in() {
    let server = Server::start().await;
    let root_key = enable_authentication(&server).await;
    let invitation = create_invited_user(&server, &root_key, "aida", &["teller"]).await;
    let (secret, session) = set_up_login(&server, &invitation).await;
    for name in ["aida", "nobody"] {
        let mut throttled = None;
        for _ in 0..12 {
            let response = log_in(&server, name, "a guess that is wrong", json!({})).await;
            if response.status == 429 {
                throttled = Some(response);
                break;
            }
            assert_eq!(response.status, 401);
        }
        let throttled = throttled.expect("guesses are throttled");
        assert_eq!(throttled.problem(429)["code"], "API-0025", "{name}");
        assert!(throttled.header("retry-after").is_some());
    }
    let code = totp_code(&secret, 0);
    log_in(&server, "aida", PASSWORD, json!({ "code": code }))
        .await
        .ok();
    let device = json!({ "device": session["device"], "code": "000000" });
    let known_device_login = log_in(&server, "aida", "mistyped", device).await;
    assert_eq!(known_device_login.status, 401, "a known device is not throttled");

    // A user who lost their app is invited again, which removes the old app.
    let invitation = self::create_invitation(&server, &root_key, "aida").await;
    let body = json!({ "password": "eleven cranes by the Ural" });
    let session = send_as(&server, &invitation, "POST", "/v1/access/me/login", body)
        .await
        .ok();
    assert_eq!(session["scope"], json!(["own_access"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn totp_codes_cannot_be_brute_forced_with_the_password() {
    let server = Server::start().await;
    let root_key = enable_authentication(&server).await;
    let invitation = create_invited_user(&server, &root_key, "aida", &["teller"]).await;
    let (secret, session) = set_up_login(&server, &invitation).await;
    let valid_codes = [-1, 0, 1].map(|step_offset| totp_code(&secret, step_offset));
    let wrong_codes = (0..)
        .map(|code| format!("{code:06}"))
        .filter(|code| !valid_codes.contains(code));
    for code in wrong_codes.take(45) {
        let response = log_in(&server, "aida", PASSWORD, json!({ "code": code })).await;
        assert!(matches!(response.status, 401 | 429), "{}", response.text());
    }
    let correct_code = json!({ "code": totp_code(&secret, 1) });
    let throttled_login = log_in(&server, "aida", PASSWORD, correct_code.clone()).await;
    assert_eq!(
        throttled_login.problem(429)["code"],
        "API-0025",
        "the code could be a lucky guess"
    );
    // The real user can still log in with a secret that cannot be guessed.
    let recovery = json!({ "code": session["recovery_codes"][0] });
    log_in(&server, "aida", PASSWORD, recovery).await.ok();
    let mut with_device = correct_code;
    with_device["device"] = session["device"].clone();
    log_in(&server, "aida", PASSWORD, with_device).await.ok();
}
