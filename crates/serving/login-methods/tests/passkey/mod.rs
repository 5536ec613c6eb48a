//! Tests passkeys with a real browser.

use harness::chromium as browser;

use browser::Browser as AnyBrowser;
use ledger::TimestampNs;
use login_methods::Seed;
use login_methods::local::{Passkey, PasskeyError, PasskeyUser, PendingPasskey, RelyingParty};
use serde_json::{Value, json};
use std::io::{Read as _, Write as _};
use std::net::TcpListener;

const ANNA: PasskeyUser<'_> = PasskeyUser {
    handle: "17",
    name: "anna",
};
const NOW: TimestampNs = TimestampNs(1_000_000_000_000);
const AFTER_TIMEOUT: TimestampNs = TimestampNs(NOW.0 + 601 * 1_000_000_000);

/// A browser showing an empty page on our origin.
struct Browser {
    browser: AnyBrowser,
    origin: String,
}

impl Browser {
    fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a loopback port is free");
        let port = listener.local_addr().expect("the listener is bound").port();
        std::thread::spawn(move || {
            for client in listener.incoming() {
                let mut client = client.expect("the connection is accepted");
                let _ = client.read(&mut [0; 4_096]);
                let _ =
                    client.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
            }
        });
        let (mut browser, origin) = (AnyBrowser::start(), format!("http://localhost:{port}"));
        browser.open(&origin);
        Self { browser, origin }
    }

    /// Returns the JSON result of `navigator.credentials.create`, or the name of the error.
    fn create(&mut self, options: &Value) -> String {
        self.call_credentials_api("create", "parseCreationOptionsFromJSON", options)
    }

    /// Like `create`, for `navigator.credentials.get`.
    fn get(&mut self, options: &Value) -> String {
        self.call_credentials_api("get", "parseRequestOptionsFromJSON", options)
    }

    fn call_credentials_api(&mut self, method: &str, parser: &str, options: &Value) -> String {
        let response = self.browser.evaluate(&format!(
            "navigator.credentials.{method}({{ publicKey: PublicKeyCredential.{parser}({options}) }})
                .then((it) => JSON.stringify(it.toJSON()), (error) => error.name)"
        ));
        response.as_str().expect("the result is a string").to_owned()
    }
}

fn relying_party_for(origin: &str) -> RelyingParty {
    RelyingParty::new(origin).expect("the origin is valid")
}

fn register(browser: &mut Browser, algorithm: i32) -> Passkey {
    let relying_party = relying_party_for(&browser.origin);
    let mut challenge = relying_party.begin_registration(ANNA, &[], &Seed::random(), NOW);
    let offered_algorithms = challenge.options["pubKeyCredParams"]
        .as_array_mut()
        .expect("`pubKeyCredParams` is an array");
    offered_algorithms.retain(|it| it["alg"] == algorithm);
    assert_eq!(offered_algorithms.len(), 1, "{algorithm} is offered");
    let response = browser.create(&challenge.options);
    let registered = relying_party.finish_registration(&challenge.pending, &response, NOW);
    registered.unwrap_or_else(|error| panic!("{algorithm}: {error}: {response}"))
}

#[test]
#[ignore = "needs Chromium"]
fn login_works_with_every_supported_algorithm() {
    let mut browser = Browser::start();
    let relying_party = relying_party_for(&browser.origin);
    for algorithm in [-8, -7, -257] {
        let registered = register(&mut browser, algorithm);
        let passkeys = [Passkey::from_text(&registered.to_text()).expect("the stored form parses")];
        assert_eq!(passkeys[0], registered);
        let challenge = relying_party.begin_login(&Seed::random(), NOW);
        let response = browser.get(&challenge.options);
        let pending =
            PendingPasskey::from_text(&challenge.pending.to_text()).expect("the stored form parses");
        let updated = relying_party.finish_login(&pending, &response, ANNA.handle, &passkeys, NOW);
        let updated = updated.unwrap_or_else(|error| panic!("{algorithm}: {error}: {response}"));
        assert_eq!(updated.id(), registered.id());
        let replayed = relying_party.finish_login(&pending, &response, ANNA.handle, &[updated], NOW);
        assert_eq!(replayed.err(), Some(PasskeyError::Replayed));
    }
}

#[test]
#[ignore = "needs Chromium"]
fn an_authenticator_refuses_a_duplicate_passkey_and_returns_the_user_handle() {
    let mut browser = Browser::start();
    let relying_party = relying_party_for(&browser.origin);
    let passkeys = [register(&mut browser, -7)];
    let duplicate_challenge = relying_party.begin_registration(ANNA, &passkeys, &Seed::random(), NOW);
    assert_eq!(browser.create(&duplicate_challenge.options), "InvalidStateError");

    let challenge = relying_party.begin_login(&Seed::random(), NOW);
    let response = browser.get(&challenge.options);
    assert_eq!(
        RelyingParty::claimed_user_handle(&response).as_deref(),
        Some(ANNA.handle)
    );
    let login = relying_party.finish_login(&challenge.pending, &response, ANNA.handle, &passkeys, NOW);
    assert!(login.is_ok(), "{login:?}");
}

#[test]
#[ignore = "needs Chromium"]
fn an_empty_user_handle_counts_as_none() {
    let mut browser = Browser::start();
    let relying_party = relying_party_for(&browser.origin);
    let passkeys = [register(&mut browser, -7)];
    let challenge = relying_party.begin_login(&Seed::random(), NOW);
    let mut response: Value =
        serde_json::from_str(&browser.get(&challenge.options)).expect("the response is JSON");
    response["response"]["userHandle"] = json!("");
    let login = relying_party.finish_login(
        &challenge.pending,
        &response.to_string(),
        ANNA.handle,
        &passkeys,
        NOW,
    );
    assert!(login.is_ok(), "{login:?}");
}

#[test]
#[ignore = "needs Chromium"]
fn a_decreasing_signature_counter_is_rejected_as_cloned() {
    let mut browser = Browser::start();
    let relying_party = relying_party_for(&browser.origin);
    let passkeys = [register(&mut browser, -7)];
    let [first, second] = [2, 1].map(|offset_ns| {
        let challenge = relying_party.begin_login(&Seed::random(), TimestampNs(NOW.0 + offset_ns));
        (browser.get(&challenge.options), challenge.pending)
    });
    let finish = |(response, pending): &(String, PendingPasskey), passkeys: &[Passkey]| {
        relying_party.finish_login(pending, response, ANNA.handle, passkeys, NOW)
    };
    let updated = finish(&second, &passkeys).expect("the counter increased");
    assert_eq!(finish(&first, &[updated]).err(), Some(PasskeyError::Cloned));
}

#[test]
#[ignore = "needs Chromium"]
fn a_response_is_rejected_for_another_challenge_origin_or_user() {
    let mut browser = Browser::start();
    let relying_party = relying_party_for(&browser.origin);
    let passkeys = [register(&mut browser, -7)];
    let challenge = relying_party.begin_login(&Seed::random(), NOW);
    let other_challenge = relying_party.begin_login(&Seed::random(), NOW);
    let response = browser.get(&challenge.options);
    let response_with = |field: &str, value: Value| {
        let mut response: Value = serde_json::from_str(&response).expect("the response is JSON");
        response["response"][field] = value;
        response.to_string()
    };
    let other_origin = self::relying_party_for("http://localhost:1");
    let mut without_verification = challenge.options.clone();
    without_verification["userVerification"] = json!("discouraged");
    let unverified = browser.get(&without_verification);
    let bad_signature = response_with("signature", json!("MEUCIQ"));

    let table = [
        (
            relying_party.finish_login(&other_challenge.pending, &response, ANNA.handle, &passkeys, NOW),
            PasskeyError::ChallengeMismatch,
        ),
        (
            relying_party.finish_login(
                &challenge.pending,
                &response,
                ANNA.handle,
                &passkeys,
                AFTER_TIMEOUT,
            ),
            PasskeyError::Expired,
        ),
        (
            other_origin.finish_login(&challenge.pending, &response, ANNA.handle, &passkeys, NOW),
            PasskeyError::OriginMismatch,
        ),
        (
            relying_party.finish_login(&challenge.pending, &response, "18", &passkeys, NOW),
            PasskeyError::UnknownPasskey,
        ),
        (
            relying_party.finish_login(&challenge.pending, &response, ANNA.handle, &[], NOW),
            PasskeyError::UnknownPasskey,
        ),
        (
            relying_party.finish_login(&challenge.pending, &bad_signature, ANNA.handle, &passkeys, NOW),
            PasskeyError::InvalidSignature,
        ),
        (
            relying_party.finish_login(&challenge.pending, &unverified, ANNA.handle, &passkeys, NOW),
            PasskeyError::UserNotVerified,
        ),
        (
            relying_party.finish_login(&challenge.pending, "NotAllowedError", ANNA.handle, &passkeys, NOW),
            PasskeyError::Malformed,
        ),
        (
            relying_party.finish_registration(&challenge.pending, &response, NOW),
            PasskeyError::Malformed,
        ),
    ];
    for (row, (result, expected)) in table.into_iter().enumerate() {
        assert_eq!(result.err(), Some(expected), "row {row}");
    }
    let passwordless = relying_party.finish_login(&challenge.pending, &response, ANNA.handle, &passkeys, NOW);
    assert!(passwordless.is_ok(), "{passwordless:?}");
    let second_factor =
        relying_party.finish_second_factor(&challenge.pending, &unverified, ANNA.handle, &passkeys, NOW);
    assert!(second_factor.is_ok(), "{second_factor:?}");
}
