//! The REST API.

use crate::support::{Fixture, MASTERCARD, VISA};
use connect::http::HttpRequest;
use harness::deadlines::OutputWithTimeout;
use harness::postgres::{StopMode, binary_path};
use serde_json::json;
use std::collections::BTreeSet;
use std::process::Command;

const ALL: &str = "tokenize,detokenize,delete";

fn concurrently<T: Send>(count: usize, work: impl Fn(usize) -> T + Sync) -> Vec<T> {
    let (barrier, work) = (&std::sync::Barrier::new(count), &work);
    std::thread::scope(|scope| {
        let start = |index| {
            scope.spawn(move || {
                barrier.wait();
                work(index)
            })
        };
        let threads: Vec<_> = (0..count).map(start).collect();
        threads.into_iter().map(|thread| thread.join().unwrap()).collect()
    })
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_card_has_one_token_across_concurrent_requests_and_processes_until_it_is_deleted() {
    let fixture = Fixture::initialized();
    let _ = fixture.sql("alter database cards set default_transaction_isolation = 'serializable'");
    let (key, vaults) = (fixture.create_key(ALL), [fixture.serve(), fixture.serve()]);
    let forms = [VISA, "4111 1111 1111 1111", "4111-1111-1111-1111"];
    let tokens = concurrently(16, |index| {
        vaults[index % 2].tokenize(&key, forms[index % 3]).unwrap()
    });
    assert_eq!(BTreeSet::from_iter(&tokens).len(), 1);
    let (vault, token) = (&vaults[0], &tokens[0]);
    assert!(
        token.ends_with("1111") && token.matches(char::is_numeric).count() == 4,
        "{token}"
    );
    assert!(!card_numbers::contains(token));
    assert_ne!(&vault.tokenize(&key, MASTERCARD).unwrap(), token);
    assert_eq!(vault.detokenize(&key, token).unwrap(), VISA);

    vault.delete(&key, token).unwrap();
    assert_eq!(vault.detokenize(&key, token).unwrap_err(), "CRD-0005");
    assert_eq!(vault.delete(&key, token).unwrap_err(), "CRD-0005");
    assert_ne!(&vault.tokenize(&key, VISA).unwrap(), token);
    assert_eq!(fixture.outcomes("delete"), ["ok", "unknown_token"]);
    let metrics = vault.get("/metrics").1;
    assert!(metrics.contains(r#"shanraq_cards_requests_total{operation="delete",outcome="ok"} 1"#));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn each_operation_needs_its_own_permission_and_refusals_are_audited() {
    let fixture = Fixture::initialized();
    let (writer, reader) = (fixture.create_key("tokenize"), fixture.create_key("detokenize"));
    let vault = fixture.serve();
    let token = vault.tokenize(&writer, VISA).unwrap();
    assert_eq!(vault.tokenize(&reader, VISA).unwrap_err(), "CRD-0004");
    assert_eq!(vault.delete(&reader, &token).unwrap_err(), "CRD-0004");
    assert_eq!(vault.detokenize(&writer, &token).unwrap_err(), "CRD-0004");
    assert_eq!(vault.detokenize("", &token).unwrap_err(), "CRD-0003");
    let wrong_secret = format!("{}{}", &reader[..17], &writer[17..]);
    assert_eq!(vault.detokenize(&wrong_secret, &token).unwrap_err(), "CRD-0003");
    assert_eq!(vault.detokenize(&reader, &token).unwrap(), VISA);

    let id = &reader[4..16];
    fixture.run(&format!("key revoke {id}")).unwrap();
    assert_eq!(vault.detokenize(&reader, &token).unwrap_err(), "CRD-0003");
    let keys = fixture.run("key list").unwrap();
    assert!(
        keys[0]["revoked_at"].is_null() && keys[1]["revoked_at"].is_string(),
        "{keys:?}"
    );
    let refused = "unauthenticated";
    assert_eq!(
        fixture.outcomes("detokenize"),
        ["forbidden", refused, refused, "ok", refused]
    );
    assert_eq!(fixture.outcomes("revoke_key"), ["ok"]);
    let last = fixture
        .run(&format!("audit --token {token}"))
        .unwrap()
        .pop()
        .unwrap();
    let fields = ["api_key", "source", "reason"].map(|field| last[field].as_str().unwrap());
    assert_eq!(fields, [id, "127.0.0.1", "chargeback 20261228-17"]);
    assert!(
        fixture
            .run(&format!("audit --after {}", last["id"]))
            .unwrap()
            .is_empty()
    );
}

#[test]
#[ignore = "needs PostgreSQL"]
fn changing_rows_neither_widens_a_key_nor_swaps_cards_nor_erases_the_audit_log() {
    let fixture = Fixture::initialized();
    let (key, writer, vault) = (
        fixture.create_key(ALL),
        fixture.create_key("tokenize"),
        fixture.serve(),
    );
    let [first, second] = [VISA, MASTERCARD].map(|number| vault.tokenize(&key, number).unwrap());
    let _ = fixture.sql(&format!(
        "set search_path = card_vault; update api_keys set permissions = '{{{ALL}}}'; \
         update cards set sealed = (select sealed from cards where token = '{first}')"
    ));
    assert_eq!(vault.detokenize(&writer, &first).unwrap_err(), "CRD-0003");
    assert_eq!(vault.detokenize(&key, &second).unwrap_err(), "CRD-0009");
    assert_eq!(
        fixture.outcomes("detokenize"),
        ["unauthenticated", "undecryptable"]
    );
    assert!(
        fixture
            .servers
            .primary
            .try_sql("cards", "delete from card_vault.audit_log")
            .is_err()
    );
}

#[test]
#[ignore = "needs PostgreSQL"]
fn no_number_is_returned_if_its_audit_row_does_not_commit() {
    let fixture = Fixture::initialized();
    let (key, vault) = (fixture.create_key(ALL), fixture.serve());
    let token = vault.tokenize(&key, VISA).unwrap();
    let _ = fixture.sql(
        "create constraint trigger fail after insert on card_vault.audit_log initially deferred \
         for each row execute function card_vault.refuse_change()",
    );
    assert_eq!(vault.detokenize(&key, &token).unwrap_err(), "CRD-0008");
    assert_eq!(vault.delete(&key, &token).unwrap_err(), "CRD-0008");
    let _ = fixture.sql("drop trigger fail on card_vault.audit_log");
    assert_eq!(vault.detokenize(&key, &token).unwrap(), VISA);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_rate_limit_is_exact_per_key_across_processes() {
    let fixture = Fixture::initialized();
    fixture.configure("listen = '127.0.0.1:0'\ndetokenize_per_hour = 3");
    let (key, vaults) = (fixture.create_key(ALL), [fixture.serve(), fixture.serve()]);
    let token = vaults[0].tokenize(&key, VISA).unwrap();
    let results = concurrently(10, |index| vaults[index % 2].detokenize(&key, &token));
    let errors: Vec<_> = results.into_iter().filter_map(Result::err).collect();
    assert_eq!(errors, ["CRD-0006"; 7]);
    assert_eq!(fixture.outcomes("detokenize")[3..], ["rate_limited"; 7]);
    assert_eq!(
        vaults[0].detokenize(&fixture.create_key(ALL), &token).unwrap(),
        VISA
    );
    let _ = fixture.sql("update card_vault.api_keys set window_ends_at = now() - interval '1 hour'");
    assert_eq!(vaults[0].detokenize(&key, &token).unwrap(), VISA);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_vault_and_its_audit_log_survive_a_database_crash() {
    let mut fixture = Fixture::initialized();
    let _ = fixture.sql("alter database cards set synchronous_commit = off");
    let (key, vault) = (fixture.create_key(ALL), fixture.serve());
    let token = vault.tokenize(&key, VISA).unwrap();
    assert_eq!(vault.detokenize(&key, &token).unwrap(), VISA);
    fixture.servers.primary.stop(StopMode::Immediate);
    assert_eq!(vault.detokenize(&key, &token).unwrap_err(), "CRD-0008");
    assert_eq!((vault.get("/healthz").0, vault.get("/readyz").0), (200, 503));
    fixture.servers.primary.start();
    assert_eq!(vault.get("/readyz").0, 200);
    assert_eq!(vault.detokenize(&key, &token).unwrap(), VISA);
    assert_eq!(fixture.outcomes("detokenize"), ["ok", "ok"]);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn misplaced_numbers_are_refused_and_reach_no_log_and_no_table() {
    let fixture = Fixture::initialized();
    let (key, vault) = (fixture.create_key(ALL), fixture.serve());
    let token = vault.tokenize(&key, VISA).unwrap();
    assert_eq!(vault.detokenize(&key, &token).unwrap(), VISA);
    let with_reason = |reason: &str| json!({ "token": token, "reason": reason });
    for (operation, body, code) in [
        (
            "tokenize",
            json!({ "number": MASTERCARD, "cvv": "123" }),
            "CRD-0001",
        ),
        (
            "tokenize",
            json!({ "number": MASTERCARD, "reason": "123" }),
            "CRD-0001",
        ),
        ("tokenize", json!({ VISA: VISA }), "CRD-0001"),
        (
            "tokenize",
            json!({ "number": 4_111_111_111_111_111_u64 }),
            "CRD-0001",
        ),
        (
            "tokenize",
            json!({ "number": format!("{VISA:5000}") }),
            "CRD-0001",
        ),
        ("tokenize", json!(VISA), "CRD-0001"),
        ("tokenize", json!({ "number": "4111111111111112" }), "CRD-0002"),
        (
            "tokenize",
            json!({ "number": format!("{VISA}=2812101") }),
            "CRD-0002",
        ),
        ("detokenize", json!({ "token": token }), "CRD-0007"),
        ("detokenize", with_reason(" "), "CRD-0007"),
        ("detokenize", with_reason("one\ntwo\0"), "CRD-0007"),
        ("detokenize", with_reason(&format!("card {VISA}")), "CRD-0007"),
        ("detokenize", with_reason(&format!("{VISA}1228")), "CRD-0007"),
        ("detokenize", with_reason("4111/1111/1111/1111"), "CRD-0007"),
        (
            "detokenize",
            json!({ "token": VISA, "reason": "refund" }),
            "CRD-0005",
        ),
        ("delete", json!({ "token": VISA }), "CRD-0005"),
        (VISA, json!({}), "CRD-0010"),
    ] {
        assert_eq!(
            vault.post(&key, operation, &body.to_string()).unwrap_err(),
            code,
            "{body}"
        );
    }
    assert_eq!(vault.tokenize(VISA, VISA).unwrap_err(), "CRD-0003");
    fixture.assert_fails(
        &format!("key create --name {VISA} --permission tokenize"),
        "--name",
    );
    fixture.assert_fails(&format!("key revoke {VISA}"), "no API key");
    fixture.assert_fails(&format!("audit --token {VISA}"), "--token");
    assert_eq!(fixture.sql("select count(*) from card_vault.cards"), "1");
    let metrics = vault.get("/metrics").1;
    vault.stop();

    let server = &fixture.servers.primary;
    let dump = Command::new(binary_path("pg_dump"))
        .arg(format!("postgresql://vault@127.0.0.1:{}/cards", server.port))
        .env("PGPASSWORD", "only for tests")
        .output_with_timeout();
    // Each text must contain its marker, so that an empty one cannot pass.
    for (text, marker) in [
        (String::from_utf8(dump.stdout).unwrap(), token.as_str()),
        (server.log(), &token),
        (std::fs::read_to_string(fixture.path("log")).unwrap(), "is ready"),
        (metrics, "invalid_number"),
    ] {
        assert!(text.contains(marker), "{text}");
        let hex = storage::hex(VISA.as_bytes());
        for secret in [&VISA[..15], MASTERCARD, "4111/1111", &hex, &key[17..]] {
            assert!(!text.contains(secret), "{secret} is in {text}");
        }
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn no_damaged_body_causes_an_internal_error_or_echoes_a_number() {
    let fixture = Fixture::initialized();
    let (key, vault) = (fixture.create_key(ALL), fixture.serve());
    let token = vault.tokenize(&key, MASTERCARD).unwrap();
    for (operation, body) in [
        ("tokenize", json!({ "number": VISA })),
        ("detokenize", json!({ "token": token, "reason": "case 7" })),
        ("delete", json!({ "token": token })),
    ] {
        let body = body.to_string();
        for index in 0..body.len() {
            for replacement in ["", "\"", "é", "\\u0000", "\\ud800"] {
                let damaged = [&body[..index], replacement, &body[index + 1..]].concat();
                let (status, text) =
                    vault.send(&key, &format!("/v1/{operation}"), HttpRequest::Post(&damaged));
                assert!(status < 500 && !text.contains(VISA), "{damaged}: {status} {text}");
            }
        }
    }
}
