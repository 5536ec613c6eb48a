//! Changes the runtime settings of three real nodes through a real etcd. All nodes apply valid settings and
//! reject invalid ones, and the ledger keeps working whatever is written to etcd.

use crate::on_postgres::support::{Fixture, Payments as _, all_results_are};
use etcd::Client;
use etcd::proto::TxnRequest;
use harness::binary::shanraq;
use harness::etcd::Servers;
use harness::node::Node;
use harness::wait::wait_until;
use serde_json::{Value, json};
use std::time::Duration;

/// Runs `shanraq cluster` commands against an etcd.
struct Operator {
    etcd_endpoint: String,
}

impl Operator {
    /// Returns the exit code, standard output and standard error.
    fn run(&self, args: &[&str]) -> (Option<i32>, String, String) {
        let output = shanraq()
            .arg("cluster")
            .args(args)
            .args(["--etcd", &self.etcd_endpoint])
            .output()
            .unwrap();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        (output.status.code(), text(&output.stdout), text(&output.stderr))
    }

    /// Runs with `--json`, and returns the exit code and parsed output.
    fn run_json(&self, args: &[&str]) -> (Option<i32>, Value) {
        let (code, output, errors) = self.run(&[args, &["--json"]].concat());
        let value = serde_json::from_str(&output);
        (
            code,
            value.unwrap_or_else(|_| panic!("{args:?}: {output}{errors}")),
        )
    }

    fn set_config(&self, args: &[&str]) -> (Option<i32>, Value) {
        let common_args = [
            "--reason",
            "a test",
            "--author",
            "tester@here",
            "--wait-seconds",
            "60",
        ];
        self.run_json(&[&["config", "set"], args, &common_args].concat())
    }

    fn put_etcd_key(&self, key: &str, value: &str) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.unwrap().block_on(async {
            let client =
                Client::new(std::slice::from_ref(&self.etcd_endpoint), Duration::from_secs(10)).unwrap();
            let request = TxnRequest {
                compare: Vec::new(),
                success: vec![etcd::put(key, value.into(), None)],
            };
            client.txn("write by hand", request).await.unwrap();
        });
    }
}

/// Returns the settings section of a node's status.
fn settings(node: &Node) -> Value {
    let (_, status) = node
        .try_request("GET", "/status", "", "")
        .expect("the node responds");
    status["settings"].clone()
}

/// Whether the node itself, without forwarding to the writer, accepts a read with this timeout.
fn accepts_timeout(node: &Node, timeout: &str) -> bool {
    let header = format!("shanraq-consistency: any\r\nrequest-timeout: {timeout}\r\n");
    let (code, response) = node
        .try_request("GET", "/v1/ledgers", &header, "")
        .expect("the node responds");
    assert!(code == 200 || code == 400, "{response}");
    code == 200
}

fn wait_for_three_nodes(operator: &Operator) {
    wait_until("three nodes, one of which writes", || {
        let (_, listed) = operator.run_json(&["nodes"]);
        let nodes = listed["nodes"].as_array().unwrap();
        let has_report = |it: &&Value| !it["settings"].is_null();
        let writers = nodes.iter().filter(|it| it["role"] == "writer").count();
        nodes.iter().filter(has_report).count() == 3 && writers == 1
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_valid_setting_applies_on_all_three_nodes_and_an_invalid_one_on_none() {
    let (fixture, etcd) = (Fixture::start(0), Servers::start(1));
    let operator = Operator {
        etcd_endpoint: etcd.endpoints()[0].clone(),
    };
    let start = |name: &str| fixture.serve_member(name, &etcd.endpoints());
    let nodes: Vec<Node> = ["a", "b", "c"].map(start).into();
    wait_for_three_nodes(&operator);
    let (code, shown) = operator.run_json(&["config", "show"]);
    assert_eq!((code, &shown["document"]), (Some(0), &Value::Null));
    assert!(
        nodes
            .iter()
            .all(|node| settings(node)["origin"] == "file" && accepts_timeout(node, "5s"))
    );

    let (code, result) = operator.set_config(&["server.timeout_max_ms=2000", "log.level=debug"]);
    assert_eq!((code, &result["applied_by"]), (Some(0), &json!(3)), "{result}");
    for node in &nodes {
        let expected = json!({ "version": "1", "origin": "etcd", "problem": null });
        assert_eq!(settings(node), expected);
        assert!(
            accepts_timeout(node, "2s") && !accepts_timeout(node, "5s"),
            "the setting applies on every node"
        );
    }
    assert_invalid_settings_are_rejected(&operator);
    assert_nodes_survive_a_manual_write(&operator, &nodes);
    assert_rollback_restores_settings(&operator, &nodes);
    assert_lagging_nodes_are_reported(&operator);
}

fn assert_invalid_settings_are_rejected(operator: &Operator) {
    let cases = [
        (["node.overload_retry_ms=0"], "node.overload_retry_ms"),
        (["node.snapshot_rows=5"], "node.snapshot_rows"),
        (["log.level=loud"], "log.level"),
        (["server.default_timeout_ms=3000"], "server.default_timeout_ms"),
    ];
    for (args, field) in cases {
        let (code, _, errors) = operator.run(&[&["config", "set", "--reason", "a test"], &args[..]].concat());
        assert_eq!(code, Some(1), "{errors}");
        assert!(errors.contains(field), "{field}: {errors}");
    }
    let args = [
        "config",
        "set",
        "log.level=warn",
        "--reason",
        "a test",
        "--expect",
        "7",
    ];
    let (code, _, errors) = operator.run(&args);
    assert!(
        code == Some(1) && errors.contains("current version is 1"),
        "{errors}"
    );
    let (_, shown) = operator.run_json(&["config", "show"]);
    assert_eq!(shown["document"]["version"], 1, "nothing was written");
}

fn assert_nodes_survive_a_manual_write(operator: &Operator, nodes: &[Node]) {
    operator.put_etcd_key("/shanraq/main/configuration/current", "{\"schema\": 1}");
    for node in nodes {
        wait_until("the node to report the rejected settings", || {
            let problem = settings(node)["problem"].clone();
            problem.as_str().is_some_and(|it| it.contains("CFG-0002"))
        });
        assert_eq!(settings(node)["version"], "1");
        assert!(
            accepts_timeout(node, "2s") && !accepts_timeout(node, "5s"),
            "the previous settings stay active"
        );
    }
    nodes[0].open_accounts();
    assert!(
        all_results_are(&nodes[1].pay(100..110), "created"),
        "the ledger keeps working"
    );
    let (_, shown) = operator.run_json(&["config", "show"]);
    assert_eq!(shown["applied_by"], 0);
    assert!(shown["problem"].as_str().unwrap().contains("CFG-0002"), "{shown}");
    let (code, _, errors) = operator.run(&["config", "set", "log.level=warn", "--reason", "a test"]);
    assert!(code == Some(1) && errors.contains("rollback"), "{errors}");
}

fn assert_rollback_restores_settings(operator: &Operator, nodes: &[Node]) {
    let rollback_args = [
        "config",
        "rollback",
        "1",
        "--reason",
        "as it was",
        "--wait-seconds",
        "60",
    ];
    let (code, result) = operator.run_json(&rollback_args);
    assert_eq!((code, &result["applied_by"]), (Some(0), &json!(3)), "{result}");
    let (code, result) = operator.set_config(&["--unset", "server.timeout_max_ms"]);
    assert_eq!((code, &result["applied_by"]), (Some(0), &json!(3)), "{result}");
    for node in nodes {
        assert_eq!(settings(node)["version"], "3");
        assert!(
            accepts_timeout(node, "5s"),
            "the configuration file applies again"
        );
    }
    let (code, result) = operator.set_config(&["log.level=debug"]);
    assert_eq!(
        (code, &result["changed"]),
        (Some(0), &json!(false)),
        "nothing to change"
    );
    let (_, listed) = operator.run_json(&["config", "history"]);
    let versions = listed["versions"].as_array().unwrap();
    let numbers: Vec<_> = versions
        .iter()
        .map(|it| it["version"].as_u64().unwrap())
        .collect();
    assert_eq!(numbers, [3, 2, 1]);
    assert_eq!(versions[1]["restores"], 1);
    assert_eq!(
        (&versions[1]["why"], &versions[2]["who"]),
        (&json!("as it was"), &json!("tester@here"))
    );
    let (code, _, errors) = operator.run(&["config", "rollback", "9", "--reason", "a test"]);
    assert!(code == Some(1) && errors.contains("CFG-0004"), "{errors}");
}

fn assert_lagging_nodes_are_reported(operator: &Operator) {
    let lagging_status =
        json!({ "applied": { "origin": "etcd", "version": 1, "revision": 1 }, "rejected": null });
    operator.put_etcd_key(
        "/shanraq/main/configuration/nodes/ghost",
        &lagging_status.to_string(),
    );
    let args = [
        "config",
        "set",
        "log.level=warn",
        "--reason",
        "a test",
        "--wait-seconds",
        "0",
    ];
    let (code, output, errors) = operator.run(&args);
    assert_eq!(code, Some(2), "{output}{errors}");
    assert!(output.contains("ghost: settings version 1"), "{output}");
    operator.put_etcd_key("/shanraq/shanraq/sentinel/off", "a test");
    let (_, shown) = operator.run_json(&["config", "show"]);
    assert_eq!(shown["sentinel"], json!({ "scope": "shanraq", "off": true }));
    assert_eq!(shown["document"]["version"], 4);
}
