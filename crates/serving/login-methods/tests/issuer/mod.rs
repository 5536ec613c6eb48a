//! Tests bearer tokens and single sign-on against a real identity provider.

use harness::{provider, user_agent as browser};

use browser::Browser;
use connect::{Outbound, Secret};
use harness::certificates::{CertificateSpec, TestCa};
use harness::external_server::StubServer;
use ledger::TimestampNs;
use login_methods::issuer::{
    BearerVerifier, ClaimRules, Issuer, IssuerSettings, SignOn, SignOnError, SignOnSettings,
};
use login_methods::{IdentityError, Seed, TokenError};
use provider::Provider;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

const AUDIENCE: &str = "urn:ledger";
const CONSOLE_SECRET: &str = "a secret: with + signs & more, 32 at least";
const REDIRECT: &str = "http://127.0.0.1:1/signed-on";

fn now() -> TimestampNs {
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .expect("the clock is after 1970");
    TimestampNs(u64::try_from(now.as_nanos()).expect("the time fits in 64 bits"))
}

fn seconds_from_now(seconds: u64) -> TimestampNs {
    TimestampNs(now().0 + seconds * 1_000_000_000)
}

fn issuer(url: &str, name_claim: &str, roles_claim: &str) -> Arc<Issuer> {
    let settings = IssuerSettings {
        audiences: vec![AUDIENCE.to_owned()],
        claims: ClaimRules {
            name: name_claim.to_owned(),
            roles: Some(roles_claim.to_owned()),
            role_names: [("tills".to_owned(), "teller".to_owned())].into(),
            ..ClaimRules::default()
        },
        ..IssuerSettings::new(url)
    };
    Arc::new(Issuer::new(settings).expect("the settings are valid"))
}

/// The provider as an issuer, with the claim rules for human users.
fn user_issuer(provider: &Provider) -> Arc<Issuer> {
    issuer(&provider.url, "preferred_username", "groups")
}

/// Requests a token for the service account `payroll`.
fn request_token(endpoint: &str, audience: &str, scope: &str) -> String {
    let response = ureq::post(endpoint)
        .send_form([
            ("grant_type", "client_credentials"),
            ("client_id", "payroll"),
            ("client_secret", "another secret of at least 32 letters"),
            ("resource", audience),
            ("scope", scope),
        ])
        .expect("the provider issues a token")
        .body_mut()
        .read_to_string()
        .expect("the response is text");
    let response: serde_json::Value = serde_json::from_str(&response).expect("the response is JSON");
    response["access_token"]
        .as_str()
        .expect("the response has an access token")
        .to_owned()
}

#[test]
#[ignore = "needs Node.js"]
fn bearer_tokens_verify_after_key_rotation_and_during_an_issuer_outage() {
    let provider = Provider::start();
    let verifier =
        BearerVerifier::new(vec![issuer(&provider.url, "sub", "scope")], 100).expect("no duplicate issuers");
    let (first, second) = (
        request_token(&provider.token_endpoint(), AUDIENCE, "tills"),
        request_token(&provider.token_endpoint(), AUDIENCE, "tills"),
    );
    assert_eq!(verifier.cached_identity(&first, now()), None);
    let payroll = verifier.identify(&first, now()).expect("the token is valid");
    assert_eq!(
        (payroll.name.as_deref().unwrap(), payroll.roles.as_ref().unwrap()),
        ("payroll", &["teller".to_owned()].into())
    );
    assert_eq!(verifier.cached_identity(&first, now()), Some(payroll.clone()));
    assert_eq!(verifier.cached_identity(&first, payroll.expires_at), None);
    let wrong_audience = verifier.identify(
        &request_token(&provider.token_endpoint(), "urn:other", "tills"),
        now(),
    );
    assert!(
        matches!(
            wrong_audience,
            Err(IdentityError::Token(TokenError::WrongAudience))
        ),
        "{wrong_audience:?}"
    );

    let provider = provider.rotate_keys();
    let third = request_token(&provider.token_endpoint(), AUDIENCE, "tills");
    let before_refetch = verifier.identify(&third, now());
    assert!(
        matches!(before_refetch, Err(IdentityError::Token(TokenError::UnknownKey))),
        "{before_refetch:?}"
    );
    assert!(
        verifier.identify(&second, now()).is_ok(),
        "the old key is still cached"
    );
    assert!(verifier.identify(&third, seconds_from_now(31)).is_ok());
    assert_eq!(
        verifier.cached_identity(&first, now()),
        None,
        "the old key was revoked"
    );
    assert!(verifier.identify(&first, now()).is_err());

    let fourth = request_token(&provider.token_endpoint(), AUDIENCE, "tills");
    drop(provider);
    assert!(
        verifier.identify(&fourth, seconds_from_now(62)).is_ok(),
        "the new key is cached"
    );
}

fn sign_on(issuer: Arc<Issuer>, client: &str, secret: Option<&str>) -> SignOn {
    let settings = SignOnSettings {
        client_id: client.to_owned(),
        client_secret: secret.map(Secret::new),
        redirect_uri: REDIRECT.to_owned(),
        scopes: vec!["profile".to_owned()],
        assurance: Default::default(),
    };
    SignOn::new(issuer, settings).expect("the settings are valid")
}

#[test]
#[ignore = "needs Node.js"]
fn sign_on_accepts_only_the_callback_of_the_same_login() {
    let provider = Provider::start();
    let console = sign_on(user_issuer(&provider), "console", Some(CONSOLE_SECRET));
    let begin = || console.begin(&Seed::random(), now()).expect("the sign-on starts");
    let (anna_login, other_login) = (begin(), begin());
    let query = Browser::new().log_in(&anna_login.url, "anna", REDIRECT);

    let sign_on_error = |pending, query: &str, now| match console.finish(pending, query, now) {
        Err(IdentityError::SignOn(failure)) => failure,
        other => panic!("{other:?}"),
    };
    assert_eq!(
        sign_on_error(&other_login.pending, &query, now()),
        SignOnError::StateMismatch
    );
    assert_eq!(
        sign_on_error(&anna_login.pending, "", now()),
        SignOnError::StateMismatch
    );
    assert_eq!(
        sign_on_error(&anna_login.pending, &query, seconds_from_now(901)),
        SignOnError::Expired
    );
    let wrong_issuer_query = query.replace("iss=", "iss=x");
    assert_eq!(
        sign_on_error(&anna_login.pending, &wrong_issuer_query, now()),
        SignOnError::IssuerMismatch
    );
    let denied_query = query.replace("code=", "error=access_denied&no=");
    assert_eq!(
        sign_on_error(&anna_login.pending, &denied_query, now()),
        SignOnError::Denied
    );

    let pending = login_methods::issuer::PendingSignOn::from_text(&anna_login.pending.to_text())
        .expect("the state parses");
    let anna = console
        .finish(&pending, &query, now())
        .expect("anna is authenticated");
    assert_eq!(
        (anna.subject.as_str(), anna.name.as_deref().unwrap()),
        ("anna", "anna@bank")
    );
    assert_eq!(anna.roles, Some(["teller".to_owned()].into()));
    let reuse_error = console
        .finish(&pending, &query, now())
        .expect_err("a code is valid only once");
    assert_eq!(reuse_error.code(), "IDN-0002", "{reuse_error}");
    assert!(
        reuse_error.to_string().ends_with("400, invalid_grant"),
        "{reuse_error}"
    );
}

#[test]
#[ignore = "needs Node.js"]
fn a_public_client_signs_on_with_pkce_and_a_wrong_secret_is_rejected() {
    let provider = Provider::start();
    let finish = |sign_on: SignOn| {
        let started = sign_on.begin(&Seed::random(), now()).expect("the sign-on starts");
        let query = Browser::new().log_in(&started.url, "bert", REDIRECT);
        sign_on.finish(&started.pending, &query, now())
    };
    let bert = finish(sign_on(user_issuer(&provider), "public", None)).expect("bert is authenticated");
    assert_eq!(bert.name.as_deref().unwrap(), "bert@bank");
    let error =
        finish(sign_on(user_issuer(&provider), "console", Some("wrong"))).expect_err("the secret is wrong");
    assert_eq!(error.code(), "IDN-0002", "{error}");
    assert!(error.to_string().ends_with("401, invalid_client"), "{error}");
    assert!(!error.to_string().contains("wrong"), "{error}");
}

#[test]
#[ignore = "needs Node.js"]
fn an_issuer_needs_tls_1_3_and_a_certificate_from_a_trusted_ca() {
    let directory = tempfile::tempdir().expect("the temporary directory is created");
    let pair =
        rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("the certificate is generated");
    let (certificate, certificate_and_key) =
        (directory.path().join("a.pem"), directory.path().join("both.pem"));
    std::fs::write(&certificate, pair.cert.pem()).expect("the file is writable");
    let text = pair.cert.pem() + &pair.signing_key.serialize_pem();
    std::fs::write(&certificate_and_key, text).expect("the file is writable");
    let refresh = |provider: &Provider, authorities, allow_tls12| {
        let settings = IssuerSettings {
            authorities,
            ..IssuerSettings::new(&provider.url)
        };
        let issuer = Issuer::new(settings).expect("the settings are valid");
        issuer
            .with_outbound(Outbound {
                allow_tls12,
                ..Outbound::default()
            })
            .refresh(now())
            .map_err(|error| error.to_string())
    };

    let provider = Provider::start_tls(&certificate_and_key, "TLSv1.3");
    assert_eq!(refresh(&provider, Some(certificate.clone()), false), Ok(()));
    let untrusted_error = refresh(&provider, None, false).expect_err("the certificate is untrusted");
    assert!(
        untrusted_error.contains("UnknownIssuer") || untrusted_error.contains("no CA certificates"),
        "{untrusted_error}"
    );
    let provider = Provider::start_tls(&certificate_and_key, "TLSv1.2");
    assert_eq!(refresh(&provider, Some(certificate.clone()), true), Ok(()));
    let tls12_error = refresh(&provider, Some(certificate), false).expect_err("TLS 1.2 is not allowed");
    assert!(tls12_error.contains("ProtocolVersion"), "{tls12_error}");
}

#[test]
fn an_issuer_is_reached_with_the_outbound_settings() {
    let directory = tempfile::tempdir().expect("the temporary directory is created");
    let paths = TestCa::new("issuer").write(directory.path(), &CertificateSpec::default());
    let server = StubServer::tls12(directory.path(), |_| String::new());
    let proxy = StubServer::proxy(server.address);
    let outbound = Outbound {
        proxy: format!("http://{}", proxy.address).parse().ok(),
        ca_file: paths.authorities,
        allow_tls12: true,
    };
    let url = format!("https://{}", server.address);
    let issuer = Issuer::new(IssuerSettings::new(&url)).expect("the settings are valid");
    issuer
        .with_outbound(outbound)
        .refresh(now())
        .expect_err("the discovery document is empty");
    assert!(server.take_requests()[0].contains("/.well-known/"));
    assert!(!proxy.take_requests().is_empty());
}

/// Ignored by default because Keycloak is 170 MB and takes a minute to start. To run the test, unpack
/// `org.keycloak:keycloak-quarkus-dist`, copy `keycloak.json` to its `data/import`, run
/// `bin/kc.sh start-dev --import-realm --http-host=127.0.0.1 --http-port=18080`, and then
/// `cargo test -p login-methods manual_keycloak -- --ignored`.
#[test]
#[ignore = "needs a Keycloak on port 18080"]
fn manual_keycloak_authenticates_service_accounts_and_users() {
    let url = "http://127.0.0.1:18080/realms/bank";
    let issuer = issuer(url, "preferred_username", "realm_access.roles");
    let verifier = BearerVerifier::new(vec![issuer.clone()], 100).expect("no duplicate issuers");
    let token = request_token(
        &format!("{url}/protocol/openid-connect/token"),
        AUDIENCE,
        "profile",
    );
    let payroll = verifier.identify(&token, now()).expect("the token is valid");
    assert_eq!(payroll.name.as_deref().unwrap(), "service-account-payroll");
    assert_eq!(payroll.roles, Some(["teller".to_owned()].into()));

    let console = sign_on(issuer, "console", Some(CONSOLE_SECRET));
    let started = console.begin(&Seed::random(), now()).expect("the sign-on starts");
    let query = Browser::new().log_in(&started.url, "anna", REDIRECT);
    let anna = console
        .finish(&started.pending, &query, now())
        .expect("anna is authenticated");
    assert_eq!(anna.name.as_deref().unwrap(), "anna");
    assert!(anna.logged_in_at.is_some_and(|then| then <= now()), "{anna:?}");
}
