//! Tests that each request in a cluster leaves exactly one audit record, whichever node receives it.

use super::support::{call, download, enable_audit, get, text};
use crate::on_postgres::members::wait_for_writer;
use crate::on_postgres::support::{Fixture, Payments as _, payments_body};
use harness::etcd::Servers;
use harness::node::Node;
use harness::wait::wait_for;
use serde_json::Value;

/// Waits until the node's metrics have this line.
fn wait_for_metric(node: &Node, line: &str) {
    wait_for(line, || {
        let metrics = String::from_utf8(download(node, "/metrics")).unwrap();
        metrics.lines().any(|it| it == line).then_some(())
    });
}

/// Reads an account at this node. The header keeps the node from forwarding the read while it is behind.
fn read_locally(node: &Node, path: &str) {
    let headers = "shanraq-consistency: any\r\nshanraq-forwarded-by: a-test\r\n";
    call(node, headers, "GET", path, &Value::Null);
}

/// The node of each successful request that the query finds.
fn serving_nodes(node: &Node, query: &str) -> Vec<String> {
    let page = get(node, &format!("/v1/audit/records?{query}"));
    assert_eq!(page["next"], Value::Null);
    let records = page["records"].as_array().unwrap().iter();
    let successes = records.filter(|record| record["outcome"] == "ok");
    successes.map(|record| text(&record["node"]).to_owned()).collect()
}

#[test]
#[ignore = "needs PostgreSQL"]
fn each_request_is_recorded_once_by_the_node_that_served_it_even_without_a_writer() {
    let (fixture, etcd) = (Fixture::start(0), Servers::start(1));
    let endpoints = etcd.endpoints();
    // A reader never takes over, so the test decides when there is a writer.
    let nodes = [
        fixture.serve_member("a", &endpoints),
        fixture.serve_reader("r", &endpoints),
    ];
    assert_eq!(wait_for_writer(&nodes), 0);
    let [mut writer, follower] = nodes;
    writer.open_accounts();
    enable_audit(&writer);
    wait_for_metric(&follower, "shanraq_audit_enabled 1");

    call(&follower, "", "POST", "/v1/transfers", &payments_body(7..8));
    read_locally(&follower, "/v1/accounts/1");
    let (write, first_read, second_read) = (
        "operation=createTransfers&transfer=7",
        "operation=getAccount&account=1",
        "operation=getAccount&account=2",
    );
    wait_for("both records are committed", || {
        [write, first_read]
            .iter()
            .all(|query| !serving_nodes(&writer, query).is_empty())
            .then_some(())
    });

    writer.signal("TERM");
    writer.child.wait().unwrap();
    read_locally(&follower, "/v1/accounts/2");
    let nodes = [follower, fixture.serve_member("b", &endpoints)];
    let writer = &nodes[wait_for_writer(&nodes)];
    wait_for("the waiting record is committed", || {
        serving_nodes(writer, second_read).pop()
    });
    wait_for_metric(&nodes[0], "shanraq_audit_backlog_bytes 0");
    assert_eq!(serving_nodes(writer, write), ["a"]);
    assert_eq!(serving_nodes(writer, first_read), ["r"]);
    assert_eq!(serving_nodes(writer, second_read), ["r"]);
}
