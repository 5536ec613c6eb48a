//! Compatibility with release 790cf8f: a data directory, and a journal in PostgreSQL with its projection.

use super::{
    Release, assert_accepts_writes, assert_matches_recorded, assert_projection_catches_up,
    assert_serves_at_least_the_floor, assert_table, items, verify,
};
use harness::node::Node;
use serde_json::{Value, json};

const RELEASE: Release = Release("790cf8f");

/// That release recorded no writes, so this sends its plain transfers and holds again.
fn assert_retries_book_nothing(node: &Node, expected: &Value) {
    const REQUEST_FIELDS: [&str; 11] = [
        "id",
        "debit_account_id",
        "credit_account_id",
        "amount",
        "user_data_128",
        "user_data_64",
        "user_data_32",
        "timeout",
        "ledger",
        "code",
        "flags",
    ];
    let mut retries = Vec::new();
    for stored in items(&expected["transfers"]["transfers"]) {
        if items(&stored["flags"]).iter().all(|flag| flag == "pending") {
            let mut retry = stored.as_object().unwrap().clone();
            retry.retain(|name, _| name == "metadata" || REQUEST_FIELDS.contains(&name.as_str()));
            retries.push(retry);
        }
    }
    let response = node.call("POST", "/v1/transfers", &json!({ "transfers": retries }));
    assert_eq!(items(&response["results"]).len(), 341);
    for result in items(&response["results"]) {
        assert_eq!(result["result"], "exists", "{result}");
    }
}

/// Repeats every request that was recorded from the release.
fn assert_recorded_responses(node: &Node) {
    let expected: Value = RELEASE.read_json("expected.json.gz");
    assert_retries_book_nothing(node, &expected);
    assert_serves_at_least_the_floor(node);
    for (kind, path) in [
        ("accounts", "/v1/accounts/lookup"),
        ("transfers", "/v1/transfers/lookup"),
    ] {
        let recorded = &expected[kind];
        let ids: Vec<&Value> = recorded[kind]
            .as_array()
            .unwrap()
            .iter()
            .map(|one| &one["id"])
            .collect();
        assert!(ids.len() >= 30, "{kind}");
        assert_matches_recorded(&node.call("POST", path, &json!({ "ids": ids })), recorded, kind);
    }
    for (account, recorded) in expected["entries"].as_object().unwrap() {
        let path = format!("/v1/accounts/{account}/transfers?limit=500");
        assert_matches_recorded(&node.get(&path), recorded, &path);
    }
    let timestamp = expected["moment"].as_str().unwrap();
    for (account, recorded) in expected["balances_at_moment"].as_object().unwrap() {
        let path = format!("/v1/accounts/{account}/balance?at={timestamp}");
        assert_matches_recorded(&node.get(&path), recorded, &path);
    }
    for (ledger, recorded) in expected["trial_balance"].as_object().unwrap() {
        let path = format!("/v1/ledgers/{ledger}/trial-balance");
        let mut comparable = recorded.clone();
        // The journal's end has moved, because a writer starts its term with a block.
        for name in ["height", "timestamp"] {
            comparable.as_object_mut().unwrap().remove(name);
        }
        assert_matches_recorded(&node.get(&path), &comparable, &path);
    }
    assert_matches_recorded(&node.get("/v1/ledgers"), &expected["ledgers"], "ledgers");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_data_directory_opens_completely() {
    let folder = RELEASE.unpack("embedded.tar.gz");
    let data = folder.path().join("data");
    assert_matches_recorded(&verify(&data), &RELEASE.read_json("verify.json"), "verify");
    let config = folder.path().join("node.toml");
    std::fs::write(&config, super::OLD_DATA).unwrap();
    let node = Node::start(harness::node::serve_command(&data).arg("--config").arg(config));
    assert_recorded_responses(&node);
    assert_accepts_writes(&node);
    drop(node);
    assert_eq!(verify(&data)["ok"], true);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_journal_in_postgresql_and_its_projection_open_completely() {
    let fixture = RELEASE.load_into_postgres(&RELEASE.file("postgres.keys"));
    assert_table(
        &fixture,
        "accounts",
        "id",
        &RELEASE.read_text("projection-accounts.csv"),
    );
    assert_table(
        &fixture,
        "transfers",
        "timestamp_ns",
        &RELEASE.read_text("projection-transfers.csv.gz"),
    );
    let node = fixture.serve("node");
    assert_recorded_responses(&node);
    assert_accepts_writes(&node);
    assert_projection_catches_up(&fixture);
}
