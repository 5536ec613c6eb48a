//! Passkey login against a real node, with software authenticators. The binary's tests cover a real browser.

use crate::access::{enable_authentication, send_as};
use crate::login::{
    PASSWORD, create_invitation, create_invited_user, json_str, key_status, log_in, set_up_login, totp_code,
};
use crate::support::{HttpResponse, Server};
use harness::authenticator::Device;
use serde_json::{Value, json};

fn new_device(server: &Server, number: u8) -> Device {
    Device::new(&format!("http://localhost:{}", server.address.port()), number)
}

/// Registers a passkey from `device` for the owner of this key or session.
async fn register(server: &Server, key: &str, device: &mut Device) -> HttpResponse {
    let challenge = send_as(server, key, "GET", "/v1/access/me/passkeys/begin", Value::Null).await;
    if challenge.status != 200 {
        return challenge;
    }
    let challenge = challenge.json();
    let credential = json!({ "question": challenge["question"], "answer": device.create(&challenge["options"]), "name": "phone" });
    send_as(server, key, "POST", "/v1/access/me/passkeys", credential).await
}

async fn login_challenge(server: &Server, body: Value) -> Value {
    let challenge = server
        .post("/v1/access/login/passkey/begin", &body.to_string())
        .await;
    challenge.ok()
}

/// A device's assertion for a new challenge.
async fn sign_challenge(server: &Server, device: &mut Device) -> Value {
    let challenge = login_challenge(server, json!({})).await;
    json!({ "question": challenge["question"], "answer": device.get(&challenge["options"]) })
}

async fn submit_assertion(server: &Server, assertion: &Value) -> HttpResponse {
    server
        .post("/v1/access/login/passkey", &assertion.to_string())
        .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_passkey_outlives_its_data_key_but_a_challenge_does_not() {
    use storage::{DataKey, FileSystem, KeyId, KeyState, Storage, StoredKey};
    let server = Server::start().await;
    let root_key = enable_authentication(&server).await;
    let invitation = create_invited_user(&server, &root_key, "aida", &["teller"]).await;
    let mut phone = new_device(&server, 1);
    register(&server, &invitation, &mut phone).await.ok();
    let earlier_assertion = sign_challenge(&server, &mut phone).await;

    let mut rotated = server.node.keys().to_plain_file();
    rotated.keys[0].state = KeyState::DecryptOnly;
    let new_key = DataKey::generate(KeyId(2));
    rotated.keys.push(StoredKey::plain(&new_key, KeyState::Current));
    let directory = tempfile::tempdir().unwrap();
    let key_file = directory.path().join("keys");
    FileSystem
        .replace(&key_file, rotated.to_text().as_bytes())
        .unwrap();
    server.node.keys().reload(&FileSystem, &key_file).unwrap();

    assert_eq!(submit_assertion(&server, &earlier_assertion).await.status, 401);
    let assertion = sign_challenge(&server, &mut phone).await;
    submit_assertion(&server, &assertion).await.ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invited_person_needs_no_password_with_a_passkey() {
    let server = Server::start().await;
    let root_key = enable_authentication(&server).await;
    let invitation = create_invited_user(&server, &root_key, "aida", &["teller"]).await;
    let mut phone = new_device(&server, 1);
    let session = register(&server, &invitation, &mut phone).await.ok();
    assert_eq!(
        session.get("scope"),
        None,
        "a passkey also counts as a second factor"
    );
    assert_eq!(
        key_status(&server, &invitation).await,
        401,
        "an invitation is single-use"
    );

    let assertion = sign_challenge(&server, &mut phone).await;
    let login = submit_assertion(&server, &assertion).await.ok();
    let key = json_str(&login["key"]);
    let ledgers = send_as(&server, key, "GET", "/v1/ledgers", Value::Null).await;
    assert_eq!(ledgers.status, 200);
    let own_passkeys = send_as(&server, key, "GET", "/v1/access/me/passkeys", Value::Null)
        .await
        .ok();
    assert_eq!(
        (
            &own_passkeys["passkeys"][0]["name"],
            &own_passkeys["passkeys"][0]["proves_alone"]
        ),
        (&json!("phone"), &json!(true))
    );
    let actors = send_as(&server, &root_key, "GET", "/v1/access/actors", Value::Null)
        .await
        .ok();
    assert_eq!(actors["actors"][2]["credentials"], json!(["passkey"]));

    // The user's only credential cannot be removed until they have another.
    let remove_path = format!(
        "/v1/access/me/passkeys/{}/end",
        json_str(&own_passkeys["passkeys"][0]["id"])
    );
    assert_eq!(
        send_as(&server, key, "POST", &remove_path, Value::Null)
            .await
            .status,
        422
    );
    let mut security_key = new_device(&server, 2);
    let session = register(&server, key, &mut security_key).await.ok();
    assert_eq!(key_status(&server, key).await, 401, "the session was replaced");
    send_as(
        &server,
        json_str(&session["key"]),
        "POST",
        &remove_path,
        Value::Null,
    )
    .await
    .ok();
    let assertion = sign_challenge(&server, &mut phone).await;
    assert_eq!(
        submit_assertion(&server, &assertion).await.status,
        401,
        "the passkey was removed"
    );
    let assertion = sign_challenge(&server, &mut security_key).await;
    submit_assertion(&server, &assertion).await.ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_assertion_is_single_use_and_bound_to_origin_user_and_device() {
    let server = Server::start().await;
    let root_key = enable_authentication(&server).await;
    let (mut phone, mut other_device) = (new_device(&server, 1), new_device(&server, 2));
    for (name, device) in [("aida", &mut phone), ("bolat", &mut other_device)] {
        let invitation = create_invited_user(&server, &root_key, name, &["viewer"]).await;
        register(&server, &invitation, device).await.ok();
    }
    let valid = sign_challenge(&server, &mut phone).await;
    submit_assertion(&server, &valid).await.ok();
    assert_eq!(
        submit_assertion(&server, &valid).await.status,
        401,
        "the challenge was already used"
    );
    let challenge = login_challenge(&server, json!({})).await;
    let replayed = json!({ "question": challenge["question"], "answer": valid["answer"] });
    assert_eq!(
        submit_assertion(&server, &replayed).await.status,
        401,
        "the assertion is for another challenge"
    );

    let origin = phone.origin.clone();
    phone.origin = "http://localhost:1".to_owned();
    let assertion = sign_challenge(&server, &mut phone).await;
    assert_eq!(
        submit_assertion(&server, &assertion).await.status,
        401,
        "the assertion is for another origin"
    );
    phone.origin = origin;

    let other_assertion = other_device.get(&challenge["options"]);
    other_device.impersonate(&phone);
    let impersonating_assertion = sign_challenge(&server, &mut other_device).await;
    assert_eq!(
        submit_assertion(&server, &impersonating_assertion).await.status,
        401,
        "the passkey is another user's"
    );
    let mut swapped_handle = json!({ "question": challenge["question"], "answer": other_assertion });
    swapped_handle["answer"]["response"]["userHandle"] =
        impersonating_assertion["answer"]["response"]["userHandle"].clone();
    assert_eq!(
        submit_assertion(&server, &swapped_handle).await.status,
        401,
        "the user handle was swapped"
    );

    phone.verifies_user = false;
    let assertion = sign_challenge(&server, &mut phone).await;
    assert_eq!(
        submit_assertion(&server, &assertion).await.status,
        401,
        "the device did not verify the user"
    );
    phone.verifies_user = true;
    let assertion = sign_challenge(&server, &mut phone).await;
    submit_assertion(&server, &assertion).await.ok();

    let saved_counter = phone.sign_count;
    phone.sign_count = 0;
    let assertion = sign_challenge(&server, &mut phone).await;
    assert_eq!(
        submit_assertion(&server, &assertion).await.status,
        401,
        "the counter indicates a clone"
    );
    phone.sign_count = saved_counter;
    let assertion = sign_challenge(&server, &mut phone).await;
    submit_assertion(&server, &assertion).await.ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_passkey_without_user_verification_is_only_a_second_factor() {
    let server = Server::start().await;
    let root_key = enable_authentication(&server).await;
    let mut security_key = new_device(&server, 1);
    security_key.verifies_user = false;
    let invitation = create_invited_user(&server, &root_key, "aida", &["teller"]).await;
    let without_password = register(&server, &invitation, &mut security_key).await;
    assert!(json_str(&without_password.problem(422)["detail"]).contains("password"));
    let body = json!({ "password": PASSWORD });
    let session = send_as(&server, &invitation, "POST", "/v1/access/me/login", body)
        .await
        .ok();
    assert_eq!(session["scope"], json!(["own_access"]));
    let password_session = log_in(&server, "aida", PASSWORD, json!({})).await.ok();
    let session = register(&server, json_str(&session["key"]), &mut security_key)
        .await
        .ok();
    assert_eq!(session.get("scope"), None, "no further factor is required");
    let second_registration = register(
        &server,
        json_str(&password_session["key"]),
        &mut new_device(&server, 2),
    )
    .await;
    assert_eq!(
        second_registration.status, 422,
        "a password-only session cannot add another factor"
    );

    let assertion = sign_challenge(&server, &mut security_key).await;
    assert_eq!(
        submit_assertion(&server, &assertion).await.status,
        401,
        "the passkey is not sufficient alone"
    );
    assert_eq!(log_in(&server, "aida", PASSWORD, json!({})).await.status, 401);
    let challenge = login_challenge(&server, json!({ "name": "aida" })).await;
    let unknown_user_challenge = login_challenge(&server, json!({ "name": "nobody" })).await;
    let credential_count =
        |challenge: &Value| challenge["options"]["allowCredentials"].as_array().unwrap().len();
    assert_eq!(
        credential_count(&challenge),
        credential_count(&unknown_user_challenge),
        "the options must not reveal users"
    );
    let second_factor =
        json!({ "question": challenge["question"], "answer": security_key.get(&challenge["options"]) });
    assert_eq!(
        log_in(&server, "aida", "another password", second_factor.clone())
            .await
            .status,
        401
    );
    let login = log_in(&server, "aida", PASSWORD, second_factor.clone())
        .await
        .ok();
    let sessions = send_as(
        &server,
        json_str(&login["key"]),
        "GET",
        "/v1/access/me/keys",
        Value::Null,
    )
    .await
    .ok();
    let mut sessions = sessions["keys"].as_array().unwrap().iter();
    let current_session = sessions.find(|key| key["id"] == login["id"]).unwrap();
    assert_eq!(
        current_session["session"]["factors"],
        json!(["passkey", "password"])
    );
    assert_eq!(
        log_in(&server, "aida", PASSWORD, second_factor).await.status,
        401,
        "an assertion is single-use"
    );

    let recovery = json!({ "code": session["recovery_codes"][0] });
    log_in(&server, "aida", PASSWORD, recovery).await.ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn registration_needs_an_unused_challenge_and_a_recent_login() {
    let server = Server::start().await;
    let root_key = enable_authentication(&server).await;
    let begin_path = "/v1/access/me/passkeys/begin";
    let challenge = send_as(&server, &root_key, "GET", begin_path, Value::Null)
        .await
        .ok();
    let credential = new_device(&server, 1).create(&challenge["options"]);
    let credential = json!({ "question": challenge["question"], "answer": credential });
    let session = send_as(
        &server,
        &root_key,
        "POST",
        "/v1/access/me/passkeys",
        credential.clone(),
    )
    .await
    .ok();
    let replayed = send_as(
        &server,
        json_str(&session["key"]),
        "POST",
        "/v1/access/me/passkeys",
        credential,
    )
    .await;
    assert_eq!(replayed.problem(400)["pointer"], "/question");
    let without_login = send_as(&server, &root_key, "GET", begin_path, Value::Null).await;
    let problem = without_login.problem(422);
    assert_eq!(problem["code"], "API-0021");
    assert!(json_str(&problem["detail"]).contains("log in again"));
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_assertions_are_throttled_and_a_valid_one_is_not() {
    let server = Server::start().await;
    let root_key = enable_authentication(&server).await;
    let invitation = create_invited_user(&server, &root_key, "aida", &["viewer"]).await;
    let mut phone = new_device(&server, 1);
    register(&server, &invitation, &mut phone).await.ok();
    let mut forged_device = new_device(&server, 1);
    forged_device.impersonate(&phone);
    let mut throttled = None;
    for _ in 0..12 {
        let assertion = sign_challenge(&server, &mut forged_device).await;
        let response = submit_assertion(&server, &assertion).await;
        if response.status == 429 {
            throttled = Some(response);
            break;
        }
        assert_eq!(response.problem(401)["code"], "API-0024");
    }
    assert_eq!(
        throttled.expect("guesses are throttled").problem(429)["code"],
        "API-0025"
    );
    assert_eq!(
        log_in(&server, "aida", "a guess", json!({})).await.status,
        401,
        "throttling a user number must not reveal the name"
    );
    let assertion = sign_challenge(&server, &mut phone).await;
    submit_assertion(&server, &assertion).await.ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_invitation_removes_the_old_passkeys() {
    let server = Server::start().await;
    let root_key = enable_authentication(&server).await;
    let first_invitation = create_invited_user(&server, &root_key, "aida", &["teller"]).await;
    let mut lost_device = new_device(&server, 1);
    register(&server, &first_invitation, &mut lost_device).await.ok();
    let second_invitation = create_invitation(&server, &root_key, "aida").await;
    let mut replacement_device = new_device(&server, 2);
    register(&server, &second_invitation, &mut replacement_device)
        .await
        .ok();
    let assertion = sign_challenge(&server, &mut lost_device).await;
    assert_eq!(submit_assertion(&server, &assertion).await.status, 401);
    let assertion = sign_challenge(&server, &mut replacement_device).await;
    submit_assertion(&server, &assertion).await.ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_browser_session_cookie_is_valid_only_from_the_ledgers_own_page() {
    let server = Server::start().await;
    let root_key = enable_authentication(&server).await;
    let invitation = create_invited_user(&server, &root_key, "aida", &["teller"]).await;
    let (secret, _) = set_up_login(&server, &invitation).await;
    let body = json!({ "name": "aida", "password": PASSWORD, "code": totp_code(&secret, 0) }).to_string();
    let json_header = ("content-type", "application/json");
    let session_header = ("shanraq-session", "cookie");
    let log_in_from = async |origin: &'static str| {
        let headers = [
            json_header,
            session_header,
            ("origin", origin),
            ("sec-fetch-site", "same-origin"),
        ];
        server
            .send("POST", "/v1/access/login", &headers, body.as_bytes())
            .await
    };
    assert_eq!(
        log_in_from("http://ledger.example").await.problem(400)["header"],
        "origin"
    );
    let login = log_in_from("http://localhost:7400").await;
    assert_eq!(login.ok()["key"], "", "scripts cannot read the session");
    let cookie = login.header("set-cookie").unwrap();
    let (cookie, attributes) = cookie.split_once("; ").unwrap();
    assert!(
        attributes.contains("HttpOnly") && attributes.contains("SameSite=Strict"),
        "{attributes}"
    );

    let page_headers = [json_header, session_header, ("cookie", cookie)];
    let foreign_headers = [json_header, ("cookie", cookie)];
    let me = server.send("GET", "/v1/access/me", &page_headers, b"").await.ok();
    assert_eq!(me["name"], "aida");
    let logout_path = "/v1/access/me/logout";
    assert_eq!(
        server
            .send("POST", logout_path, &foreign_headers, b"")
            .await
            .status,
        401
    );
    let logout = server.send("POST", logout_path, &page_headers, b"").await;
    logout.ok();
    assert!(logout.header("set-cookie").unwrap().contains("Max-Age=0"));
    let me = server.send("GET", "/v1/access/me", &page_headers, b"").await.ok();
    assert_eq!(me["name"], Value::Null);
    // A stale cookie does not block the login page.
    assert_eq!(server.send("GET", "/login", &page_headers, b"").await.status, 200);
}
