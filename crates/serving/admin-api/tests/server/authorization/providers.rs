//! Maps tokens to users, for the token shapes of common identity providers.
//!
//! The provider is a loopback stub that signs any claims. The `sign_on` tests run against a real OpenID
//! provider.

use super::bank::{Bank, wire_transfer};
use crate::login::{create_invited_user, json_str};
use crate::support::HttpResponse;
use access_state::{Change, Key, KeyVerifier, Session};
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};
use data_encoding::BASE64URL_NOPAD;
use serde_json::{Value, json};
use std::sync::{Arc, Mutex};

struct StubProvider {
    url: String,
    key: EcdsaKeyPair,
    /// The body that every path returns.
    response: Arc<Mutex<Value>>,
}

fn merged(mut base: Value, extra_fields: Value) -> Value {
    base.as_object_mut()
        .unwrap()
        .extend(extra_fields.as_object().unwrap().clone());
    base
}

fn now_s() -> u64 {
    node::SystemClock::wall_clock_now().0 / 1_000_000_000
}

impl StubProvider {
    async fn start() -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let key = EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).unwrap();
        let [x, y] = [1..33, 33..65].map(|range| BASE64URL_NOPAD.encode(&key.public_key().as_ref()[range]));
        let response = Arc::new(Mutex::new(
            json!({ "issuer": url, "jwks_uri": url, "authorization_endpoint": url, "token_endpoint": url,
            "keys": [{ "kty": "EC", "crv": "P-256", "x": x, "y": y }] }),
        ));
        let served_response = response.clone();
        let router = axum::Router::new()
            .fallback(move |_: String| std::future::ready(served_response.lock().unwrap().to_string()));
        tokio::spawn(http_server::serve_router(listener, router, None));
        Self { url, key, response }
    }

    fn token(&self, claims: Value) -> String {
        let claims = merged(json!({ "iss": self.url, "exp": now_s() + 3_600 }), claims);
        let encoded = |value: Value| BASE64URL_NOPAD.encode(value.to_string().as_bytes());
        let signing_input = format!("{}.{}", encoded(json!({ "alg": "ES256" })), encoded(claims));
        let signature = self
            .key
            .sign(&SystemRandom::new(), signing_input.as_bytes())
            .unwrap();
        format!("{signing_input}.{}", BASE64URL_NOPAD.encode(signature.as_ref()))
    }

    fn settings(&self, extra_fields: Value) -> Value {
        let settings = json!({ "url": self.url, "audiences": ["ledger"], "client": "console", "redirect": "http://localhost/login/bank/back",
            "name_claim": "preferred_username" });
        merged(settings, extra_fields)
    }

    async fn register_as_issuer(&self, bank: &Bank, extra_fields: Value) {
        bank.put(
            &bank.root_key,
            "/v1/access/issuers/bank",
            self.settings(extra_fields),
        )
        .await
        .ok();
    }

    async fn sign_on(&self, bank: &Bank, claims: Value) -> HttpResponse {
        let redirect = bank.server.get("/login/bank").await;
        let parameter = |name: &str| {
            redirect
                .header("location")
                .unwrap()
                .split('&')
                .find_map(|pair| pair.strip_prefix(name))
                .unwrap()
        };
        assert!(parameter("max_age=").parse::<u32>().is_ok());
        let claims = merged(json!({ "aud": "console", "nonce": parameter("nonce=") }), claims);
        self.response.lock().unwrap()["id_token"] = self.token(claims).into();
        let cookie = redirect.header("set-cookie").unwrap().split(';').next().unwrap();
        let callback_path = format!("/login/bank/back?code=c&state={}", parameter("state="));
        bank.server
            .send("GET", &callback_path, &[("cookie", cookie)], b"")
            .await
    }

    /// The local user that a subject with this name signs on as, or the HTTP status of the rejection.
    async fn signs_on_as(&self, bank: &Bank, subject: &str, name: &str) -> String {
        match self
            .sign_on(bank, json!({ "sub": subject, "preferred_username": name }))
            .await
        {
            response if response.status == 200 => whoami(bank, json_str(&response.json()["key"])).await,
            rejection => rejection.status.to_string(),
        }
    }
}

async fn whoami(bank: &Bank, credential: &str) -> String {
    let response = bank.get(credential, "/v1/access/me").await;
    response.json()["name"]
        .as_str()
        .map_or_else(|| response.status.to_string(), str::to_owned)
}

async fn add_person(bank: &Bank, name: &str, role: &str) {
    bank.post(
        &bank.root_key,
        "/v1/access/actors",
        json!({ "name": name, "kind": "person", "roles": [role] }),
    )
    .await
    .ok();
}

async fn link_subject(bank: &Bank, name: &str, subject: &str) -> u16 {
    bank.put(
        &bank.root_key,
        &format!("/v1/access/actors/{name}"),
        json!({ "links": { "bank": subject } }),
    )
    .await
    .status
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_claims_only_an_ordinary_person_who_never_had_a_credential() {
    let (bank, provider) = (Bank::empty().await, StubProvider::start().await);
    provider.register_as_issuer(&bank, json!({})).await;
    for (name, role) in [("aida", "teller"), ("boss", "administrator"), ("bela", "teller")] {
        add_person(&bank, name, role).await;
    }
    let key = bank.issue_key(json!({ "name": "bela" })).await;
    bank.post(
        &key,
        &format!("/v1/access/me/keys/{}/end", key.split('_').nth(1).unwrap()),
        json!({}),
    )
    .await
    .ok();
    create_invited_user(&bank.server, &bank.root_key, "cora", &["teller"]).await;
    for name in ["root", "boss", "bela", "cora"] {
        assert_eq!(provider.signs_on_as(&bank, "9", name).await, "422", "{name}");
    }
    assert_eq!(provider.signs_on_as(&bank, "1", "Aida").await, "aida");
    assert_eq!(
        provider.signs_on_as(&bank, "2", "aida").await,
        "422",
        "the name was given to someone else"
    );
    assert_eq!(
        provider.signs_on_as(&bank, "1", "root").await,
        "aida",
        "she was renamed at the provider"
    );
    assert_eq!(
        [
            link_subject(&bank, "boss", "1").await,
            link_subject(&bank, "boss", "9").await
        ],
        [422, 200]
    );
    assert_eq!(provider.signs_on_as(&bank, "9", "anything").await, "boss");

    let session = provider.sign_on(&bank, json!({ "sub": "1" })).await.ok();
    assert_eq!(link_subject(&bank, "aida", "").await, 200);
    assert_eq!(
        bank.get(json_str(&session["key"]), "/v1/ledgers").await.status,
        401
    );
    assert_eq!(provider.signs_on_as(&bank, "1", "aida").await, "422");
    let session = provider.sign_on(&bank, json!({ "sub": "9" })).await.ok();
    bank.post(&bank.root_key, "/v1/access/issuers/bank/end", json!({}))
        .await
        .ok();
    assert_eq!(
        bank.get(json_str(&session["key"]), "/v1/ledgers").await.status,
        401
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_who_signed_on_before_links_existed_keeps_their_login() {
    // These are the commands that release `3974bf1` wrote: two administrators, one with a permanent key
    // and one who signed on and logged out.
    let (server, provider) = (crate::support::Server::start().await, StubProvider::start().await);
    let root_key = storage::generate_access_key();
    let stored = storage::StoredAccessKey::from_key(&root_key, server.node.keys()).unwrap();
    let key = |id: &str| {
        Key::new(
            id.to_owned(),
            KeyVerifier {
                data_key: stored.data_key,
                mac: stored.mac.clone(),
            },
        )
    };
    let administrator = |name: &str| Change::AddActor {
        name: name.to_owned(),
        kind: access_state::ActorKind::Person,
        roles: ["administrator".to_owned()].into(),
        attributes: Default::default(),
    };
    let setting = json!({ "issuer": { "url": provider.url, "claims": { "name": "preferred_username" } }, "adds_people": false, "set_by": 1,
        "sign_on": { "client": "console", "secret": null, "redirect": "http://localhost/login/bank/back", "scopes": [] } });
    let session = Session {
        factors: ["issuer.bank".to_owned()].into(),
        second_factor: None,
        network: String::new(),
    };
    let bank = Bank { server, root_key };
    bank.apply_access_changes(vec![
        administrator("root"),
        administrator("boss"),
        Change::AddKey {
            name: "root".to_owned(),
            key: key(&stored.id),
        },
        Change::Set {
            name: "issuer.bank".to_owned(),
            value: Some(setting.to_string()),
        },
        Change::AddKey {
            name: "boss".to_owned(),
            key: Key {
                session: Some(session),
                ..key("session")
            },
        },
        Change::EndKey {
            id: "session".to_owned(),
            at: 0,
        },
    ])
    .await;
    assert_eq!(provider.signs_on_as(&bank, "1", "root").await, "422");
    provider
        .register_as_issuer(&bank, json!({ "name_claim": "nickname" }))
        .await;
    assert_eq!(
        provider
            .sign_on(&bank, json!({ "sub": "2", "nickname": "boss" }))
            .await
            .status,
        422,
        "a different name claim may identify different users"
    );
    provider.register_as_issuer(&bank, json!({})).await;
    assert_eq!(provider.signs_on_as(&bank, "3", "boss").await, "boss");
    assert_eq!(provider.signs_on_as(&bank, "4", "boss").await, "422");
}

#[tokio::test(flavor = "multi_thread")]
async fn id_tokens_of_common_providers_create_users_with_their_roles() {
    let (bank, provider) = (Bank::empty().await, StubProvider::start().await);
    #[rustfmt::skip]
    let token_shapes = [
        ("Entra ID", "preferred_username", "groups", "anna.lee@localhost",
            json!({ "sub": "AAAAAAAAAAAAAAAAAAAAAIkzqFVrSaSaFHy782bbtaQ", "preferred_username": "Anna.Lee@localhost", "groups": ["tills"] })),
        ("Entra ID", "email", "roles", "bo@localhost", json!({ "sub": "b-_Q", "email": "Bo@localhost", "xms_edov": true, "roles": ["tills"] })),
        ("Entra ID", "oid", "roles", "690222be-", json!({ "sub": "c-_Q", "oid": "690222be-ff1a-4d56-abd1-7e4f7d38e474", "roles": ["tills"] })),
        ("Okta", "sub", "groups", "00uid4bxxw6i6tv4m0g3", json!({ "sub": "00uid4BxXw6I6TV4m0g3", "groups": ["Everyone", "tills"] })),
        ("Auth0", "sub", "http://localhost/roles", "auth0-5f7c8ec7-", json!({ "sub": "auth0|5f7c8ec7", "http://localhost/roles": ["tills"] })),
        ("Keycloak", "preferred_username", "realm_access.roles", "kim",
            json!({ "sub": "f:1:kim", "azp": "console", "preferred_username": "kim", "realm_access": { "roles": ["tills"] } })),
        ("Cognito", "cognito:username", "cognito:groups", "lee",
            json!({ "sub": "7d8ca528-4931-4254-9273-ea5ee853f271", "token_use": "id", "cognito:username": "Lee", "cognito:groups": ["tills"] })),
    ];
    for (product, name_claim, roles_claim, name, claims) in token_shapes {
        provider.register_as_issuer(&bank, json!({ "name_claim": name_claim, "roles_claim": roles_claim, "role_names": { "tills": "teller" }, "adds_people": true })).await;
        let session = provider.sign_on(&bank, claims).await.ok();
        let me = bank.get(json_str(&session["key"]), "/v1/access/me").await.ok();
        assert!(
            json_str(&me["name"]).starts_with(name) && me["roles"] == json!(["teller"]),
            "{product}: {me}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn group_overage_is_refused_and_removes_no_role() {
    let (bank, provider) = (Bank::empty().await, StubProvider::start().await);
    provider
        .register_as_issuer(
            &bank,
            json!({ "roles_claim": "groups", "role_names": { "tills": "teller" }, "adds_people": true }),
        )
        .await;
    let sign_on = async |extra_claims| {
        provider
            .sign_on(
                &bank,
                merged(json!({ "sub": "1", "preferred_username": "anna" }), extra_claims),
            )
            .await
    };
    let session = sign_on(json!({ "groups": ["tills"] })).await.ok();
    let roles = async || bank.get(json_str(&session["key"]), "/v1/access/me").await.ok()["roles"].clone();
    for overage in [
        json!({ "_claim_names": { "groups": "src1" } }),
        json!({ "hasgroups": true }),
    ] {
        assert_eq!(sign_on(overage).await.problem(422)["code"], "API-0021");
        assert_eq!(roles().await, json!(["teller"]));
    }
    sign_on(json!({})).await.ok();
    assert_eq!(roles().await, json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn acr_amr_and_max_age_decide_how_recent_a_second_factor_is() {
    let (bank, provider) = (Bank::empty().await, StubProvider::start().await);
    add_person(&bank, "anna", "teller").await;
    bank.set_policies(r#"forbid (principal in Role::"teller", action, resource) when { context.second_factor_age > 3600 };"#).await;
    let (recently, yesterday) = (now_s(), now_s() - 86_400);
    #[rustfmt::skip]
    let table = [
        (json!({}), json!({ "auth_time": recently, "amr": ["pwd", "otp"] }), 200),
        (json!({}), json!({ "auth_time": recently, "amr": ["mfa"] }), 200),
        (json!({}), json!({ "auth_time": recently, "acr": "urn:okta:loa:2fa:any" }), 200),
        (json!({}), json!({ "auth_time": recently, "amr": ["otp"] }), 403),
        (json!({}), json!({ "auth_time": yesterday, "amr": ["mfa"] }), 403),
        (json!({ "second_factor_acr": ["gold"] }), json!({ "auth_time": recently, "acr": "gold" }), 200),
        (json!({ "second_factor_acr": ["gold"] }), json!({ "auth_time": recently, "acr": "1", "amr": ["mfa"] }), 403),
        (json!({ "second_factor_amr": ["hwk"] }), json!({ "auth_time": recently, "amr": ["hwk"] }), 200),
        (json!({ "max_age": 3_600 }), json!({ "auth_time": yesterday, "amr": ["mfa"] }), 401),
        (json!({ "max_age": 3_600 }), json!({ "amr": ["mfa"] }), 401),
    ];
    for (settings, claims, expected) in table {
        provider.register_as_issuer(&bank, settings.clone()).await;
        let mut response = provider
            .sign_on(
                &bank,
                merged(
                    json!({ "sub": "1", "preferred_username": "anna" }),
                    claims.clone(),
                ),
            )
            .await;
        if response.status == 200 {
            response = bank.get(json_str(&response.json()["key"]), "/v1/ledgers").await;
        }
        assert_eq!(response.status, expected, "{settings} {claims}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_issuer_grants_no_more_than_the_user_who_configured_it_can_now() {
    let (bank, provider) = (Bank::empty().await, StubProvider::start().await);
    let deputy_key = bank.create_service_account("deputy", &["administrator"]).await;
    let settings = provider.settings(
        json!({ "roles_claim": "groups", "role_names": { "chiefs": "administrator" }, "adds_people": true }),
    );
    bank.put(&deputy_key, "/v1/access/issuers/bank", settings)
        .await
        .ok();
    let chief_claims = |name: &str| json!({ "sub": name, "preferred_username": name, "groups": ["chiefs"] });
    provider.sign_on(&bank, chief_claims("first")).await.ok();
    bank.put(
        &bank.root_key,
        "/v1/access/actors/deputy",
        json!({ "roles": ["security_officer"] }),
    )
    .await
    .ok();
    assert_eq!(provider.sign_on(&bank, chief_claims("second")).await.status, 422);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_access_token_is_a_service_account_by_link_or_by_name_but_never_an_administrator_by_name() {
    let (bank, provider) = (Bank::with_accounts().await, StubProvider::start().await);
    provider
        .register_as_issuer(&bank, json!({ "name_claim": "sub" }))
        .await;
    for (name, role) in [
        ("payroll", "teller"),
        ("0oabc", "teller"),
        ("ops", "administrator"),
    ] {
        bank.create_service_account(name, &[role]).await;
    }
    let token = |subject: &str| provider.token(json!({ "aud": "ledger", "sub": subject }));
    let cognito_token =
        provider.token(json!({ "token_use": "access", "client_id": "ledger", "sub": "payroll" }));
    assert_eq!(
        [
            whoami(&bank, &cognito_token).await,
            whoami(&bank, &token("0oAbC")).await,
            whoami(&bank, &token("ops")).await
        ],
        ["payroll", "0oabc", "401"]
    );
    assert_eq!(link_subject(&bank, "ops", "Xy|7@clients").await, 200);
    assert_eq!(whoami(&bank, &token("Xy|7@clients")).await, "ops");
    assert_eq!(
        bank.post(
            &token("Xy|7@clients"),
            "/v1/access/keys",
            json!({ "name": "ops" })
        )
        .await
        .status,
        403,
        "a token expires"
    );

    let mut stream = bank.open_submit_stream(&cognito_token).await.unwrap();
    assert_eq!(stream.book(wire_transfer(1, 1, 2, 5)).await, "Created");
    for (id, settings, expected) in [
        (
            2,
            json!({ "name_claim": "sub", "audiences": ["ledger", "other"] }),
            "Created",
        ),
        (
            3,
            json!({ "name_claim": "sub", "audiences": ["other"] }),
            "API-0018",
        ),
        (
            4,
            json!({ "name_claim": "sub", "name_prefix": "bank." }),
            "API-0018",
        ),
        (5, json!({ "name_claim": "sub" }), "Created"),
    ] {
        provider.register_as_issuer(&bank, settings).await;
        assert_eq!(stream.book(wire_transfer(id, 1, 2, 5)).await, expected);
    }
    bank.post(&bank.root_key, "/v1/access/issuers/bank/end", json!({}))
        .await
        .ok();
    assert_eq!(stream.book(wire_transfer(6, 1, 2, 5)).await, "API-0018");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_to_administrator_revokes_what_a_security_officer_could_have_kept() {
    let (bank, provider) = (Bank::empty().await, StubProvider::start().await);
    let officer_key = bank.create_service_account("olga", &["security_officer"]).await;
    let issue_as_officer = async |name: &str| {
        let issued = bank
            .post(&officer_key, "/v1/access/keys", json!({ "name": name }))
            .await
            .ok();
        json_str(&issued["key"]).to_owned()
    };
    let promotion_warns = async |name: &str| {
        let path = format!("/v1/access/actors/{name}");
        bank.put(&bank.root_key, &path, json!({ "roles": ["administrator"] }))
            .await
            .ok()["warnings"]
            .is_array()
    };

    // Keys that an administrator issued stay valid.
    let admin_issued_key = bank.create_service_account("shop", &["teller"]).await;
    assert!(!promotion_warns("shop").await);
    assert_eq!(whoami(&bank, &admin_issued_key).await, "shop");

    add_person(&bank, "anna", "teller").await;
    let officer_issued_key = issue_as_officer("anna").await;
    assert!(promotion_warns("anna").await);
    assert_eq!(bank.get(&officer_issued_key, "/v1/ledgers").await.status, 401);

    // The officer's own issuer claims a person by name.
    bank.put(
        &officer_key,
        "/v1/access/issuers/bank",
        provider.settings(json!({})),
    )
    .await
    .ok();
    add_person(&bank, "bela", "teller").await;
    assert_eq!(provider.signs_on_as(&bank, "1", "bela").await, "bela");
    assert!(promotion_warns("bela").await);
    assert_eq!(provider.signs_on_as(&bank, "1", "bela").await, "422");

    let settings =
        json!({ "roles_claim": "groups", "role_names": { "chiefs": "administrator" }, "adds_people": true });
    provider.register_as_issuer(&bank, settings).await;
    assert_eq!(provider.signs_on_as(&bank, "2", "cora").await, "cora");
    let officer_issued_key = issue_as_officer("cora").await;
    let session = provider
        .sign_on(&bank, json!({ "sub": "2", "groups": ["chiefs"] }))
        .await
        .ok();
    assert_eq!(
        bank.get(json_str(&session["key"]), "/v1/access/me").await.ok()["roles"],
        json!(["administrator"])
    );
    assert_eq!(bank.get(&officer_issued_key, "/v1/ledgers").await.status, 401);
}
