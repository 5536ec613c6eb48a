//! Tests members with skewed clocks, using libfaketime to shift only the wall clock. Timestamps must never
//! jump, whichever node is the writer.

use crate::on_postgres::members::{status, wait_for_writer};
use crate::on_postgres::support::{Fixture, Payments as _};
use harness::binary::shanraq;
use harness::etcd::Servers;
use harness::node::Node;
use harness::wait::wait_for;
use serde_json::{Value, json};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

const HOUR_S: i64 = 3_600;

/// Makes payments, and asserts that no timestamp is more than a second ahead of the real clock.
fn pay_and_check_timestamps(node: &Node, ids: std::ops::Range<u32>) {
    let transfer = |id| json!({ "id": id, "debit_account_id": 1, "credit_account_id": 2, "amount": 5, "ledger": 1, "code": 7 });
    let body = json!({ "transfers": ids.map(transfer).collect::<Vec<_>>() }).to_string();
    let results = wait_for("payments", || {
        let (code, response) = node.try_request("POST", "/v1/transfers", "", &body)?;
        (code == 200).then(|| response["results"].clone())
    });
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    for result in results.as_array().unwrap() {
        let timestamp_ns = result["timestamp"].as_str().unwrap().parse().unwrap();
        let ahead = Duration::from_nanos(timestamp_ns).saturating_sub(now);
        assert!(
            ahead <= Duration::from_secs(1),
            "{result} is {ahead:?} ahead of {now:?}"
        );
    }
}

/// Waits until the node has been in contact with the writer, shown by its copy of the term's report.
fn wait_for_contact_with_writer(node: &Node) {
    wait_for("a copy of the writer's report", || {
        let mut command = shanraq();
        let report_command = command.args(["cluster", "report", "--json", "--address", &node.address]);
        let reports: Value = serde_json::from_slice(&report_command.output().unwrap().stdout).ok()?;
        (!reports.as_array()?.is_empty()).then_some(())
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_node_an_hour_ahead_never_becomes_the_writer_even_if_alone_or_requested() {
    let (fixture, etcd) = (Fixture::start(0), Servers::start(1));
    let endpoints = etcd.endpoints();
    let mut nodes = vec![
        fixture.serve_member("a", &endpoints),
        fixture.serve_member_with_clock_offset("b", &endpoints, HOUR_S),
        fixture.serve_member("c", &endpoints),
    ];
    assert_ne!(
        wait_for_writer(&nodes),
        1,
        "PostgreSQL's clock was the reference at startup"
    );
    nodes[0].open_accounts();
    pay_and_check_timestamps(&nodes[1], 100..110);

    let (code, response) = nodes[0]
        .try_request("POST", "/cluster/handover?to=b", "", "")
        .expect("the node responds");
    assert_eq!(code, 200, "{response}");
    let writer_index = wait_for("a node other than the requested one is the writer", || {
        let is_writer = |node: &Node| status(node).is_some_and(|it| it["role"] == "writer");
        [0, 2].into_iter().find(|at| is_writer(&nodes[*at]))
    });
    pay_and_check_timestamps(&nodes[1], 200..210);

    let address = nodes[writer_index].address.clone();
    drop(nodes.remove(writer_index));
    let skewed = nodes
        .iter()
        .find(|node| node.address != address && is_named(node, "b"));
    let skewed = skewed.expect("the skewed node is still running");
    for _ in 0..200 {
        assert_ne!(status(skewed).expect("the node responds")["role"], "writer");
        std::thread::sleep(Duration::from_millis(20));
    }
    let replacement = fixture.serve_member("d", &endpoints);
    wait_for("a node with a correct clock is the writer", || {
        (status(&replacement)?["role"] == "writer").then_some(())
    });
    pay_and_check_timestamps(skewed, 300..310);
}

/// Starts a single writer with a correct clock, and creates accounts.
fn start_first_writer(fixture: &Fixture, endpoints: &[String]) -> Node {
    let first = fixture.serve_member("a", endpoints);
    wait_for("the first node is the writer", || {
        (status(&first)?["role"] == "writer").then_some(())
    });
    first.open_accounts();
    first
}

fn is_named(node: &Node, name: &str) -> bool {
    status(node).is_some_and(|status| status["name"] == name)
}

#[test]
#[ignore = "needs PostgreSQL"]
fn ledger_time_does_not_jump_when_most_clocks_are_an_hour_ahead() {
    let (fixture, etcd) = (Fixture::start(0), Servers::start(1));
    let endpoints = etcd.endpoints();
    let first = start_first_writer(&fixture, &endpoints);
    let others = ["b", "c"].map(|name| fixture.serve_member_with_clock_offset(name, &endpoints, HOUR_S));
    others.iter().for_each(wait_for_contact_with_writer);
    pay_and_check_timestamps(&others[0], 100..110);
    drop(first);
    wait_for_writer(&others);
    pay_and_check_timestamps(&others[0], 200..210);
    pay_and_check_timestamps(&others[1], 300..310);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_writer_an_hour_behind_continues_from_the_last_blocks_timestamp() {
    let (fixture, etcd) = (Fixture::start(0), Servers::start(1));
    let endpoints = etcd.endpoints();
    let first = start_first_writer(&fixture, &endpoints);
    pay_and_check_timestamps(&first, 100..110);
    let slow_clock_node = fixture.serve_member_with_clock_offset("b", &endpoints, -HOUR_S);
    wait_for_contact_with_writer(&slow_clock_node);
    drop(first);
    pay_and_check_timestamps(&slow_clock_node, 200..210);
    let listed = slow_clock_node.call("POST", "/v1/transfers/lookup", &json!({ "ids": [109, 200] }));
    let timestamp_of = |at: usize| -> u64 {
        let transfer = &listed["transfers"][at];
        transfer["timestamp"].as_str().unwrap().parse().unwrap()
    };
    assert!(timestamp_of(0) < timestamp_of(1), "{listed}");
    assert!(
        timestamp_of(1) < timestamp_of(0) + 1_000_000,
        "{listed}: time continues from the last block"
    );
}
