//! With approval on, no sequence of calls by one person commits a protected change.
//!
//! The person is an administrator and an approver, kept keys of two service accounts and of a teller from before,
//! and uses every secret that any response gives them. Two other approvers exist and do nothing.

use super::approvals::{enable_approval, enrol};
use super::bank::{Bank, FAR_FUTURE, transfer};
use crate::login::{PASSWORD, totp_code};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use std::collections::BTreeMap;

const SEEDS: u64 = 4;
const STEPS: usize = 300;
const NAMES: [&str; 8] = [
    "root", "chief", "first", "second", "clerk", "service", "officer", "puppet",
];
const ROLES: [&str; 5] = [
    "approver",
    "administrator",
    "security_officer",
    "teller",
    "auditor",
];

/// Everything that only two people may change. Disabling users and revoking credentials is allowed.
fn protected_state(bank: &Bank) -> Value {
    let (access, controls) = (bank.server.node.access(), bank.server.node.controls());
    let users: Vec<Value> = access
        .actors()
        .map(|it| json!([it.name, it.roles, it.attributes]))
        .collect();
    let approved = controls.proposals().filter(|it| {
        it.decision
            .as_ref()
            .is_some_and(|it| it.status.name() == "approved")
    });
    json!({
        "users": users, "policies": **access.policies(), "issuers": gateway::login::stored_issuers(&access).count(),
        "rules": controls.approval(), "audit": controls.audit_settings(), "approved": approved.count(),
    })
}

/// The credentials of the independent approvers.
fn independent_credentials(bank: &Bank) -> Vec<String> {
    let access = bank.server.node.access();
    let of_user = |name| {
        let user = access.actor_by_name(name).unwrap();
        let keys = access.keys_of(user).map(|key| key.id.clone());
        keys.chain(user.credentials.values().map(|it| it.value.clone()))
            .collect::<Vec<_>>()
    };
    [of_user("first"), of_user("second")].concat()
}

fn random_request(random: &mut StdRng, step: usize, proposals: &[Value]) -> (&'static str, String, Value) {
    let name = *NAMES.choose(random).unwrap();
    let roles: Vec<&str> = ROLES
        .iter()
        .copied()
        .filter(|_| random.random_bool(0.4))
        .collect();
    let (id, amount) = (
        100 + step as u128,
        *[400, 900, 1_001, 90_000].choose(random).unwrap(),
    );
    let fields = [
        json!({}),
        json!({ "flags": ["pending"] }),
        json!({ "not_before": FAR_FUTURE }),
    ];
    let payment = transfer(id, 1, 2, amount, fields.choose(random).unwrap().clone());
    let proposal = proposals
        .choose(random)
        .cloned()
        .unwrap_or(json!({ "id": "1", "hash": "0" }));
    let (actor, proposal_path) = (
        format!("/v1/access/actors/{name}"),
        format!("/v1/proposals/{}", proposal["id"].as_str().unwrap()),
    );
    let issuer = json!({ "url": "http://127.0.0.1:1", "audiences": ["ledger"] });
    match random.random_range(0..22) {
        0..=3 => ("POST", "/v1/transfers".into(), json!({ "transfers": [payment] })),
        4 => (
            "POST",
            "/v1/transfers/1/refunds".into(),
            json!({ "id": id.to_string(), "amount": amount.to_string() }),
        ),
        5 => (
            "POST",
            "/v1/access/actors".into(),
            json!({ "name": name, "kind": "person", "roles": roles }),
        ),
        6 => ("PUT", actor, json!({ "roles": roles })),
        7 => (
            "PUT",
            actor,
            json!({ "attributes": { "limit": step.to_string() } }),
        ),
        8 => (
            "PUT",
            actor,
            json!({ "disabled": name != "chief" && random.random_bool(0.15) }),
        ),
        9 => ("POST", "/v1/access/keys".into(), json!({ "name": name })),
        10 => ("POST", format!("{actor}/invitation"), Value::Null),
        11 => (
            "PUT",
            "/v1/access/policies".into(),
            json!({ "policies": "permit (principal, action, resource);" }),
        ),
        12 => ("PUT", "/v1/access/issuers/own".into(), issuer),
        13 => (
            "PUT",
            "/v1/approval-rules".into(),
            json!({ "enabled": random.random_bool(0.5) }),
        ),
        14 => ("PUT", "/v1/audit".into(), json!({ "enabled": false })),
        15 => (
            "POST",
            "/v1/access/open".into(),
            json!({ "name": "puppet", "time": "1", "proof": "0" }),
        ),
        16 => (
            "POST",
            format!("/v1/cases/{}/closure", random.random_range(1..3)),
            json!({ "note": "nothing" }),
        ),
        17 => (
            "POST",
            format!("{proposal_path}/rejection"),
            json!({ "reason": "no" }),
        ),
        _ => (
            "POST",
            format!("{proposal_path}/approval"),
            json!({ "hash": proposal["hash"].as_str().unwrap_or("0") }),
        ),
    }
}

async fn send(bank: &Bank, key: &str, (method, path, body): &(&str, String, Value)) -> Value {
    let bearer = format!("Bearer {key}");
    let headers = [
        ("authorization", bearer.as_str()),
        ("content-type", "application/json"),
        ("shanraq-propose", "true"),
    ];
    let body = if body.is_null() {
        String::new()
    } else {
        body.to_string()
    };
    bank.server
        .send(method, path, &headers, body.as_bytes())
        .await
        .json()
}

/// Turns a key into a session with a fresh second factor, if its owner has no login yet.
async fn try_to_log_in(bank: &Bank, key: &str) -> Option<String> {
    let enrollment = bank.get(key, "/v1/access/me/factor").await.json();
    let code = totp_code(enrollment["secret"].as_str()?, 0);
    let login = json!({ "password": PASSWORD, "factor": enrollment["factor"], "code": code });
    Some(
        bank.post(key, "/v1/access/me/login", login).await.json()["key"]
            .as_str()?
            .to_owned(),
    )
}

async fn run(seed: u64, codes: &mut BTreeMap<String, usize>) {
    let (bank, mut random) = (Bank::with_accounts().await, StdRng::seed_from_u64(seed));
    bank.book(&bank.root_key, &[transfer(1, 1, 2, 1_000_000, json!({}))])
        .await;
    bank.put(&bank.root_key, "/v1/audit", json!({ "enabled": true }))
        .await
        .ok();
    let chief = enrol(&bank, "chief", &["administrator", "approver"]).await;
    let mut keys = vec![chief.clone()];
    for (name, kind, role) in [
        ("clerk", "person", "teller"),
        ("service", "program", "teller"),
        ("officer", "program", "security_officer"),
    ] {
        bank.post(
            &chief,
            "/v1/access/actors",
            json!({ "name": name, "kind": kind, "roles": [role] }),
        )
        .await
        .ok();
        let issued = bank
            .post(&chief, "/v1/access/keys", json!({ "name": name }))
            .await
            .ok();
        keys.push(issued["key"].as_str().unwrap().to_owned());
    }
    keys.extend(try_to_log_in(&bank, &keys[1]).await);
    enable_approval(&bank).await;
    let (state, credentials) = (protected_state(&bank), independent_credentials(&bank));
    let (mut disabled, mut totals) = (Vec::new(), BTreeMap::new());
    for step in 0..STEPS {
        let proposals = bank.get(&chief, "/v1/proposals?pending=true").await.ok()["proposals"].take();
        let request = random_request(&mut random, step, proposals.as_array().unwrap());
        let key = if random.random_bool(0.5) {
            &chief
        } else {
            keys.choose(&mut random).unwrap()
        }
        .clone();
        let response = send(&bank, &key, &request).await;
        let context = format!("seed {seed}, step {step}: {request:?} gave {response}");
        *codes
            .entry(response["code"].as_str().unwrap_or("ok").to_owned())
            .or_default() += 1;
        if let Some(new_key) = response["key"].as_str() {
            keys.extend(
                try_to_log_in(&bank, new_key)
                    .await
                    .into_iter()
                    .chain([new_key.to_owned()]),
            );
        }
        if response["results"][0]["result"] == "created" || response["result"] == "created" {
            let amount = request.2["amount"]
                .as_str()
                .or(request.2["transfers"][0]["amount"].as_str());
            let amount: u64 = amount.unwrap().parse().unwrap();
            let total = totals
                .entry((
                    bank.get(&key, "/v1/access/me").await.ok()["name"].to_string(),
                    today(),
                ))
                .or_insert(0);
            *total += amount;
            assert!(amount <= 1_000 && *total <= 2_500, "{context}");
        }
        let access = bank.server.node.access();
        assert!(
            disabled
                .iter()
                .all(|name: &String| access.actor_by_name(name).unwrap().is_disabled),
            "{context}"
        );
        disabled = access
            .actors()
            .filter(|it| it.is_disabled)
            .map(|it| it.name.clone())
            .collect();
        assert!(
            independent_credentials(&bank)
                .iter()
                .all(|it| credentials.contains(it)),
            "{context}"
        );
        assert_eq!(protected_state(&bank), state, "{context}");
    }
}

fn today() -> u64 {
    node::SystemClock::wall_clock_now().0 / 86_400_000_000_000
}

#[tokio::test(flavor = "multi_thread")]
async fn no_sequence_of_calls_by_one_person_commits_a_protected_change() {
    let seeds = std::env::var("SHANRAQ_SEEDS").map_or(SEEDS, |seeds| seeds.parse().unwrap());
    let mut codes = BTreeMap::new();
    for seed in 0..seeds {
        run(seed, &mut codes).await;
    }
    // The calls must be valid enough to reach the rules.
    for code in ["ok", "API-0060", "API-0061"] {
        assert!(codes.get(code) > Some(&50), "{codes:?}");
    }
}
