//! Tests `shanraq node keys` with a standalone node, and with real key providers.

mod providers;
mod rotation;
mod vault;

use crate::command_line::backups::ArchiveFixture;
use harness::binary::CommandOutput;
use harness::node::Node;
use serde_json::{Value, json};
use std::fs;

/// Runs `shanraq node keys LINE --json` on the data directory `data`.
fn keys(fixture: &ArchiveFixture, node: &Node, line: &str) -> CommandOutput {
    node.run(&format!(
        "node keys {line} --json --dir {}",
        fixture.path("data").display()
    ))
}

/// The state of each key in a command's output.
fn states(output: &Value) -> Vec<&str> {
    let keys = output["keys"].as_array().unwrap().iter();
    keys.map(|key| key["state"].as_str().unwrap()).collect()
}

fn read(fixture: &ArchiveFixture, name: &str) -> String {
    fs::read_to_string(fixture.path(name)).unwrap()
}

/// Copies the node's key file to `name`, and returns that path.
fn copy_key_file(fixture: &ArchiveFixture, name: &str) -> String {
    fs::copy(fixture.path("data/keys"), fixture.path(name)).unwrap();
    if name == "keys" {
        fixture.keep_keys();
    }
    fixture.path(name).display().to_string()
}

fn open_accounts(node: &Node) {
    for id in [1, 2] {
        node.run_ok(&format!("account create --id {id} --ledger 1 --code 1"));
    }
}

/// A transfer of 1 with metadata.
fn transfer(id: u64) -> Value {
    json!({
        "id": id.to_string(), "debit_account_id": "1", "credit_account_id": "2", "amount": "1",
        "ledger": 1, "code": 1, "metadata": { "order": id },
    })
}

/// Posts a request with an idempotency key, and returns the status and the body.
fn post(node: &Node, path: &str, idempotency_key: &str, body: &Value) -> (u16, Value) {
    let agent = ureq::Agent::config_builder()
        .http_status_as_error(false)
        .proxy(None);
    let request = agent
        .build()
        .new_agent()
        .post(format!("http://{}{path}", node.address));
    let request = request.header("idempotency-key", idempotency_key);
    let mut response = request
        .content_type("application/json")
        .send(body.to_string())
        .unwrap();
    let body = serde_json::from_str(&response.body_mut().read_to_string().unwrap()).unwrap();
    (response.status().as_u16(), body)
}

/// Books [`transfer`] under an idempotency key of its own, and returns the result.
#[track_caller]
fn pay(node: &Node, id: u64) -> String {
    let body = json!({ "transfers": [transfer(id)] });
    let (status, response) = post(node, "/v1/transfers", &format!("payment-{id}"), &body);
    assert_eq!(status, 200, "transfer {id}: {response}");
    response["results"][0]["result"].as_str().unwrap().to_owned()
}

/// Uploads a recovery bundle, and saves its recovery key to `recovery-key`.
fn upload_bundle(fixture: &ArchiveFixture) {
    let key_file = fixture.path("data/keys").display().to_string();
    let created = fixture.run_backup(&["bundle", "--to", &fixture.url(), "--key-file", &key_file]);
    assert_eq!(created.code, 0, "{created:#?}");
    fs::write(fixture.path("recovery-key"), created.stdout).unwrap();
}
