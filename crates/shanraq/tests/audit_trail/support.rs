//! Calls to the audit trail's REST API.

use crate::on_postgres::support::Payments as _;
use harness::node::Node;
use harness::wait::wait_for;
use serde_json::{Value, json};

/// Sends a request that must succeed, and retries it while the node is unavailable.
pub fn call(node: &Node, headers: &str, method: &str, path: &str, body: &Value) -> Value {
    let body = if body.is_null() {
        String::new()
    } else {
        body.to_string()
    };
    wait_for(&format!("{method} {path} succeeds"), || {
        let (status, response) = node
            .try_request(method, path, headers, &body)
            .expect("the node responds");
        assert!(
            matches!(status, 200 | 201 | 503),
            "{method} {path}: {status}: {response}"
        );
        (status != 503).then_some(response)
    })
}

pub fn get(node: &Node, path: &str) -> Value {
    call(node, "", "GET", path, &Value::Null)
}

pub fn download(node: &Node, path: &str) -> Vec<u8> {
    let agent = ureq::Agent::config_builder().proxy(None).build().new_agent();
    wait_for(&format!("{path} is served"), || {
        match agent.get(format!("http://{}{path}", node.address)).call() {
            Ok(mut response) => Some(response.body_mut().read_to_vec().unwrap()),
            Err(ureq::Error::StatusCode(503)) => None,
            Err(error) => panic!("{path}: {error}"),
        }
    })
}

pub fn text(value: &Value) -> &str {
    value
        .as_str()
        .unwrap_or_else(|| panic!("{value} is not a string"))
}

/// Turns the trail on, and returns the log's key.
pub fn enable_audit(node: &Node) -> String {
    text(&call(node, "", "PUT", "/v1/audit", &json!({ "enabled": true }))["key"]).to_owned()
}

/// Signs a checkpoint, which also asks the witnesses.
pub fn checkpoint(node: &Node) -> String {
    String::from_utf8(download(node, "/v1/audit/log/checkpoint")).unwrap()
}

pub fn size_of(checkpoint: &str) -> u64 {
    checkpoint.lines().nth(1).unwrap().parse().unwrap()
}

/// Books one transfer per block.
pub fn pay_singly(node: &Node, ids: std::ops::Range<u32>) {
    ids.for_each(|id| assert_eq!(node.pay(id..id + 1), ["created"]));
}

/// The kinds of all cases, sorted.
pub fn case_kinds(node: &Node, headers: &str) -> Vec<String> {
    let list = call(node, headers, "GET", "/v1/cases", &Value::Null);
    let cases = list["cases"].as_array().unwrap().iter();
    let mut kinds: Vec<_> = cases.map(|case| text(&case["kind"]).to_owned()).collect();
    kinds.sort();
    kinds
}
