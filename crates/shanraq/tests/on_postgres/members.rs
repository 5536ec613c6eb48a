//! Tests three real nodes with a real PostgreSQL and etcd: any node accepts any request, one is the writer,
//! and another takes over when it exits.

use crate::on_postgres::support::{Fixture, Payments as _, all_results_are, payments_body};
use harness::binary::{run_checked, shanraq, stdout};
use harness::client::Client;
use harness::etcd::Servers;
use harness::node::Node;
use harness::postgres::StopMode;
use harness::wait::wait_for;
use serde_json::{Value, json};
use std::sync::atomic::{AtomicBool, Ordering};

pub fn status(node: &Node) -> Option<Value> {
    let (_, status) = node.try_request("GET", "/status", "", "")?;
    Some(status)
}

fn is_writer(node: &Node) -> bool {
    status(node).is_some_and(|status| status["role"] == "writer")
}

pub fn wait_for_writer(nodes: &[Node]) -> usize {
    wait_for("one node is the writer and all are ready", || {
        let writer_index = nodes.iter().position(is_writer)?;
        let ready = |node: &Node| {
            node.try_request("GET", "/readyz", "", "")
                .is_some_and(|(status, _)| status == 200)
        };
        nodes.iter().all(ready).then_some(writer_index)
    })
}

/// Starts a writer with two accounts and a lease that outlasts the test.
fn start_lone_writer(fixture: &Fixture, etcd: &Servers) -> Node {
    let node = fixture.serve_member_with_long_lease("a", &etcd.endpoints());
    wait_for("the node is the writer", || is_writer(&node).then_some(()));
    node.open_accounts();
    node
}

fn pay_until_done(node: &Node, ids: std::ops::Range<u32>) {
    wait_for("a node accepts writes", || {
        let results = node.try_pay(ids.clone())?;
        assert!(
            results
                .iter()
                .all(|result| result == "created" || result == "exists"),
            "{results:?}"
        );
        Some(())
    });
}

/// Asserts that the follower serves stale reads while the writer is frozen. Leaves the writer frozen, because
/// on a slow machine another node may have taken over.
fn assert_follower_reads_while_writer_is_frozen(writer: &Node, follower: &Node) {
    let credits = |consistency: &str| {
        // Mark the request as already forwarded, so that it is either served here or rejected.
        let header = format!("shanraq-consistency: {consistency}\r\nshanraq-forwarded-by: a-test\r\n");
        let (_, response) = follower.try_request("POST", "/v1/accounts/lookup", &header, "{\"ids\":[2]}")?;
        response["accounts"][0]["credits_posted"]
            .as_str()
            .map(str::to_owned)
    };
    let levels = ["any", "bounded; max-age-ms=60000"];
    for consistency in levels {
        // Nothing was written after the last payment, so only a message from the writer can tell the follower
        // that it is final.
        wait_for("the follower has the final blocks and knows their age", || {
            (credits(consistency)? == "150").then_some(())
        });
    }
    writer.signal("STOP");
    for consistency in levels {
        assert_eq!(credits(consistency).as_deref(), Some("150"), "{consistency}");
    }
}

/// Waits until the newest failover report has this reason and satisfies `has_settled`. On a slow machine, the
/// report's first check of the primary and the other nodes may time out; the check is repeated every second.
fn wait_for_report(node: &Node, reason: &str, has_settled: impl Fn(&Value) -> bool) -> Value {
    let mut last_degraded = Value::Null;
    wait_for(&format!("a report of {reason}"), || {
        let (code, report) = node.try_request("GET", "/cluster/reports/latest", "", "")?;
        if report["degraded"] != last_degraded {
            last_degraded = report["degraded"].clone();
            eprintln!("{report}");
        }
        (code == 200 && report["reason"] == reason && has_settled(&report)).then_some(report)
    })
}

fn assert_clean_transition(report: &Value) {
    let number = |value: &Value| value.as_u64().unwrap_or_else(|| panic!("{report}"));
    assert_eq!(report["chain"]["result"], "ok", "{report}");
    assert_eq!(report["books"]["result"], "ok", "{report}");
    assert_eq!(
        number(&report["after"]["height"]),
        number(&report["before"]["height"]) + 1
    );
    assert!(number(&report["after"]["epoch"]) > number(&report["before"]["epoch"]));
    assert!(
        number(&report["gap_ms"]) >= number(&report["took_ms"]),
        "{report}"
    );
    assert_eq!(report["primary"]["quorum_restored"], true, "{report}");
}

/// Queries a follower, which forwards to the writer, then waits until every node has a copy.
fn assert_first_term_report(nodes: &[Node], follower: usize, writer: &str) {
    let first_report = wait_for_report(&nodes[follower], "first_term", |it| it["outcome"] == "completed");
    assert_eq!(first_report["node"], writer);
    assert_eq!(first_report["before"], Value::Null);
    assert_eq!(first_report["gap_ms"], Value::Null);
    nodes
        .iter()
        .for_each(|node| wait_for_report_copy(node, "first term"));
}

/// Waits until the node has its own copy of a failover report. Reports are copied periodically; forwarding a
/// query to the writer does not create a copy.
fn wait_for_report_copy(node: &Node, reason: &str) {
    wait_for("the node has a copy of the report", || {
        let printed = report_command(node).output().unwrap();
        stdout(&printed).contains(reason).then_some(())
    });
}

/// Builds `shanraq cluster report` for one node's own reports and its copies of the others'.
fn report_command(node: &Node) -> std::process::Command {
    let mut command = shanraq();
    command.args(["cluster", "report", "--last", "3", "--address", &node.address]);
    command
}

fn printed_reports(node: &Node) -> Value {
    let text = stdout(&run_checked(&mut report_command(node)));
    assert!(
        text.contains("handed over") && text.contains("lease lost"),
        "{text}"
    );
    println!("{text}");
    serde_json::from_str(&stdout(&run_checked(report_command(node).arg("--json")))).unwrap()
}

#[test]
#[ignore = "needs PostgreSQL"]
fn any_node_accepts_any_request_and_another_takes_over_when_the_writer_exits() {
    let (fixture, etcd) = (Fixture::start(0), Servers::start(1));
    let endpoints = etcd.endpoints();
    let start = |name: &str| fixture.serve_member(name, &endpoints);
    let mut nodes: Vec<Node> = ["a", "b", "c"].map(start).into();
    let first_writer = wait_for_writer(&nodes);
    let follower = (first_writer + 1) % 3;
    nodes[follower].open_accounts();
    for (round, node) in nodes.iter().enumerate() {
        let from = 100 + 10 * round as u32;
        assert!(all_results_are(&node.pay(from..from + 10), "created"));
        assert_eq!(
            node.credited_total(),
            (50 * (round + 1)).to_string(),
            "linearizable at any node"
        );
    }
    let follower_status = status(&nodes[follower]).unwrap();
    assert_eq!(follower_status["role"], "follower");
    assert_eq!(follower_status["writer"], ["a", "b", "c"][first_writer]);

    let names = ["a", "b", "c"];
    assert_first_term_report(&nodes, follower, names[first_writer]);

    assert_follower_reads_while_writer_is_frozen(&nodes[first_writer], &nodes[follower]);
    drop(nodes.remove(first_writer));
    pay_until_done(&nodes[0], 200..210);
    let second_writer = wait_for_writer(&nodes);
    let names: Vec<&str> = names
        .into_iter()
        .filter(|name| *name != names[first_writer])
        .collect();
    // The old writer is not restarted, and everything else is healthy.
    let unreachable_message = format!(
        "node {} is not responding",
        follower_status["writer"].as_str().unwrap()
    );
    let lease_lost_report = wait_for_report(&nodes[1 - second_writer], "lease_lost", |it| {
        it["degraded"] == json!([unreachable_message])
    });
    assert_eq!(lease_lost_report["node"], names[second_writer]);
    assert_eq!(lease_lost_report["before"]["node"], follower_status["writer"]);
    assert_clean_transition(&lease_lost_report);
    assert!(
        all_results_are(&nodes[1 - second_writer].pay(100..130), "exists"),
        "nothing acknowledged is lost"
    );
    for node in &nodes {
        assert_eq!(node.credited_total(), "200");
    }
    // A writer that steps down exits, and nothing restarts it here.
    wait_for_report_copy(&nodes[1 - second_writer], "lease lost");
    let (code, _) = nodes[1 - second_writer]
        .try_request("POST", "/cluster/handover", "", "")
        .expect("the node responds");
    assert_eq!(
        code, 200,
        "the request is forwarded to the writer, which steps down"
    );
    wait_for("the other node is the writer", || {
        is_writer(&nodes[1 - second_writer]).then_some(())
    });
    pay_until_done(&nodes[1 - second_writer], 300..310);
    assert_eq!(nodes[1 - second_writer].credited_total(), "250");
    let handover_report = wait_for_report(&nodes[1 - second_writer], "handed_over", |it| {
        it["primary"].is_object()
    });
    assert_eq!(handover_report["before"]["node"], names[second_writer]);
    assert_eq!(handover_report["before"]["epoch"], lease_lost_report["epoch"]);
    assert_clean_transition(&handover_report);
    let latest_reports = printed_reports(&nodes[1 - second_writer]);
    let reasons: Vec<&Value> = latest_reports
        .as_array()
        .unwrap()
        .iter()
        .map(|it| &it["reason"])
        .collect();
    assert_eq!(
        reasons,
        ["handed_over", "lease_lost", "first_term"],
        "includes copies of other nodes' reports"
    );
}

/// If load balancers checked whether a node can forward requests, every failover would remove all nodes from
/// the pool.
#[test]
#[ignore = "needs PostgreSQL"]
fn stale_reads_are_served_and_reported_ready_without_a_writer() {
    let (fixture, etcd) = (Fixture::start(0), Servers::start(1));
    let endpoints = etcd.endpoints();
    let nodes: Vec<Node> = ["a", "b"]
        .map(|name| fixture.serve_member(name, &endpoints))
        .into();
    let writer_index = wait_for_writer(&nodes);
    nodes[writer_index].open_accounts();
    assert!(all_results_are(&nodes[writer_index].pay(100..110), "created"));
    let follower = &nodes[1 - writer_index];
    let readiness_code = |role: &str| {
        let (code, _) = follower.try_request("GET", &format!("/readyz{role}"), "", "")?;
        Some(code)
    };
    assert_eq!(
        (
            readiness_code(""),
            readiness_code("?role=reader"),
            readiness_code("?role=writer")
        ),
        (Some(200), Some(200), Some(503))
    );
    assert_eq!(readiness_code("?role=boss"), Some(400));

    drop(etcd);
    wait_for("there is no writer", || {
        (readiness_code("")? == 503).then_some(())
    });
    assert_eq!(
        (readiness_code("?role=reader"), readiness_code("?role=writer")),
        (Some(200), Some(503))
    );
    let stale_read_header = "shanraq-consistency: any\r\n";
    let (code, response) = follower
        .try_request("POST", "/v1/accounts/lookup", stale_read_header, "{\"ids\":[2]}")
        .expect("the node responds");
    assert_eq!(
        (code, response["accounts"].as_array().map(Vec::len)),
        (200, Some(1))
    );
    assert_eq!(follower.try_pay(200..201), None, "writes are refused");
}

/// An etcd leader election takes a second or two, but the journal identifies the writer throughout.
#[test]
#[ignore = "needs PostgreSQL"]
fn linearizable_reads_succeed_without_etcd_while_blocks_are_written() {
    let (fixture, etcd) = (Fixture::start(0), Servers::start(1));
    let node = start_lone_writer(&fixture, &etcd);
    etcd.freeze(0);
    let reads_finished = AtomicBool::new(false);
    let read_succeeded = std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut ids = (0..).map(|round| 100 + 10 * round);
            while !reads_finished.load(Ordering::Relaxed) {
                let from = ids.next().expect("the range is unbounded");
                assert!(all_results_are(&node.pay(from..from + 10), "created"));
            }
        });
        let lookup = || node.try_request("POST", "/v1/accounts/lookup", "", "{\"ids\":[2]}");
        // A slow machine may need longer than the half-second timeout of an etcd request.
        let read_succeeded = (0..20).any(|_| lookup().is_some_and(|(code, _)| code == 200));
        reads_finished.store(true, Ordering::Relaxed);
        read_succeeded
    });
    etcd.thaw(0);
    assert!(read_succeeded);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_frozen_writer_is_replaced_before_its_lease_expires() {
    let (fixture, etcd) = (Fixture::start(0), Servers::start(1));
    let (endpoints, names) = (etcd.endpoints(), ["a", "b", "c"]);
    let mut nodes: Vec<Node> = names
        .map(|name| fixture.serve_member_with_long_lease(name, &endpoints))
        .into();
    let writer_index = wait_for_writer(&nodes);
    nodes[writer_index].open_accounts();
    assert!(all_results_are(&nodes[writer_index].pay(100..110), "created"));

    let mut frozen = nodes.remove(writer_index);
    frozen.signal("STOP");
    wait_for("another node is the writer", || {
        nodes.iter().find(|node| is_writer(node))
    });
    let member_key = format!("/shanraq/main/election/members/{}", names[writer_index]);
    assert!(
        etcd.has_key(&member_key),
        "the frozen writer's lease is still valid"
    );
    pay_until_done(&nodes[0], 105..120);

    frozen.signal("CONT");
    let exit_status = wait_for("the former writer exits for a restart", || {
        frozen.child.try_wait().unwrap()
    });
    assert_eq!(exit_status.code(), Some(75));
}

/// The member can read from the standby but has no route to the primary.
#[test]
#[ignore = "needs PostgreSQL"]
fn a_member_that_cannot_reach_the_primary_leaves_writing_to_another() {
    let (fixture, etcd) = (Fixture::start(1), Servers::start(1));
    let endpoints = etcd.endpoints();
    let isolated = fixture.serve_member_with_ports("a", &endpoints, &[fixture.servers.standbys[0].port]);
    wait_for("the member is elected", || {
        etcd.has_key("/shanraq/main/election/writer").then_some(())
    });
    let other = fixture.serve_member("b", &endpoints);
    wait_for("another node is the writer", || is_writer(&other).then_some(()));
    other.open_accounts();
    wait_for("the member forwards writes", || isolated.try_pay(100..101));
}

/// Turns the first server into a stale primary: it accepts a claim but waits forever for a standby, because
/// all of them follow the primary of a later timeline. Returns the ports of both primaries.
fn make_stale_primary(fixture: &mut Fixture) -> [u16; 2] {
    let [new_primary, other] = &mut fixture.servers.standbys[..] else {
        unreachable!("two were started")
    };
    // A standby with more WAL than the new primary had could never follow it.
    other.stop(StopMode::Fast);
    let end_lsn = fixture.servers.primary.sql("select pg_current_wal_flush_lsn()");
    new_primary.wait_for(&format!("select pg_last_wal_replay_lsn() >= '{end_lsn}'"), "t");
    let _ = new_primary.sql("select pg_promote()");
    other.follow(new_primary);
    other.start();
    new_primary.wait_for("select state from pg_stat_replication", "streaming");
    new_primary.set_setting("synchronous_standby_names", "ANY 1 (pg3)");
    [fixture.servers.primary.port, new_primary.port]
}

/// Counts the sessions that wait for a standby.
const SYNC_WAITERS_QUERY: &str = "select count(*) from pg_stat_activity where wait_event = 'SyncRep'";

#[test]
#[ignore = "needs PostgreSQL"]
fn a_member_on_a_stale_primary_switches_to_the_new_one_once_it_responds() {
    let (mut fixture, etcd) = (Fixture::start(2), Servers::start(1));
    let ports = make_stale_primary(&mut fixture);
    fixture.servers.standbys[0].freeze();
    let node = fixture.serve_member_with_ports("a", &etcd.endpoints(), &ports);
    fixture.servers.primary.wait_for(SYNC_WAITERS_QUERY, "1");
    fixture.servers.standbys[0].thaw();
    wait_for("the node is the writer", || is_writer(&node).then_some(()));
    node.open_accounts();
    assert!(all_results_are(&node.pay(100..110), "created"));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_member_that_knows_only_a_stale_primary_leaves_writing_to_another() {
    let (mut fixture, etcd) = (Fixture::start(2), Servers::start(1));
    let ports = make_stale_primary(&mut fixture);
    let isolated = fixture.serve_member_with_ports("a", &etcd.endpoints(), &ports[..1]);
    fixture.servers.primary.wait_for(SYNC_WAITERS_QUERY, "1");
    let other = fixture.serve_member_with_ports("b", &etcd.endpoints(), &ports);
    wait_for("another node is the writer", || is_writer(&other).then_some(()));
    other.open_accounts();
    wait_for("the member forwards writes", || isolated.try_pay(100..101));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_writer_exits_on_sigterm_even_if_an_append_hangs() {
    let (fixture, etcd) = (Fixture::start(1), Servers::start(1));
    let mut node = fixture.serve_member("a", &etcd.endpoints());
    wait_for("the node is the writer", || is_writer(&node).then_some(()));
    node.open_accounts();
    fixture.servers.standbys[0].freeze();
    let address = node.address.clone();
    let payment_thread = std::thread::spawn(move || Client::new(&address).try_pay(100..101));
    fixture.servers.primary.wait_for(SYNC_WAITERS_QUERY, "1");
    node.signal("TERM");
    wait_for("the process exits", || node.child.try_wait().unwrap());
    fixture.servers.standbys[0].thaw();
    assert_eq!(
        payment_thread.join().unwrap(),
        None,
        "the payment was not acknowledged"
    );
}

#[test]
#[ignore = "needs PostgreSQL"]
fn writes_are_rejected_without_enough_standbys_and_resume_automatically() {
    let (fixture, etcd) = (Fixture::start(1), Servers::start(1));
    let node = start_lone_writer(&fixture, &etcd);
    let pay = |ids| node.try_request("POST", "/v1/transfers", "", &payments_body(ids).to_string());
    let readiness_code = || {
        node.try_request("GET", "/readyz?role=writer", "", "")
            .map(|(code, _)| code)
    };
    fixture.servers.standbys[0].freeze();
    std::thread::scope(|scope| {
        let in_flight = scope.spawn(|| pay(100..101));
        wait_for("the node reports that it is not ready", || {
            (readiness_code() == Some(503)).then_some(())
        });
        let (code, response) = pay(101..102).expect("the node responds at once");
        assert_eq!(
            (code, &response["outcome"]),
            (503, &json!("nothing_done")),
            "{response}"
        );
        fixture.servers.standbys[0].thaw();
        let in_flight = in_flight.join().unwrap();
        assert!(in_flight.is_none_or(|(code, _)| code == 200 || code == 504));
    });
    wait_for("the node accepts writes again", || {
        (readiness_code() == Some(200)).then_some(())
    });
    assert!(all_results_are(&node.pay(101..102), "created"));
    assert!(
        all_results_are(&node.pay(100..101), "exists"),
        "the in-flight payment was committed"
    );
}

/// Headroom above the disk reserve. It is large, so that only the filler file, and no other user of the disk,
/// exhausts it.
const HEADROOM_BYTES: u64 = 2 << 30;

#[test]
#[ignore = "needs PostgreSQL"]
fn a_writer_with_a_full_disk_hands_over_to_a_member_with_free_space() {
    let (fixture, etcd) = (Fixture::start(0), Servers::start(1));
    let endpoints = etcd.endpoints();
    let folder = fixture.path("");
    let df_output = run_checked(
        std::process::Command::new("df")
            .args(["--output=avail", "-B1"])
            .arg(&folder),
    );
    let free_bytes: u64 = stdout(&df_output).lines().last().unwrap().trim().parse().unwrap();
    let full_disk_node = fixture.serve_member_with_reserve("a", &endpoints, free_bytes - HEADROOM_BYTES);
    wait_for("the node is the writer", || {
        is_writer(&full_disk_node).then_some(())
    });
    full_disk_node.open_accounts();
    assert!(all_results_are(&full_disk_node.pay(100..110), "created"));
    let other = fixture.serve_member("b", &endpoints);
    let filler = std::fs::File::create(fixture.path("filler")).unwrap();
    run_checked(
        std::process::Command::new("fallocate")
            .args(["-l", &(2 * HEADROOM_BYTES).to_string()])
            .arg(fixture.path("filler")),
    );
    wait_for("the other node is the writer", || is_writer(&other).then_some(()));
    filler.set_len(0).unwrap();
    pay_until_done(&other, 105..120);
    assert_eq!(other.credited_total(), "100");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_follower_of_an_idle_writer_gets_the_last_blocks_of_earlier_terms() {
    let (fixture, etcd) = (Fixture::start(0), Servers::start(1));
    fixture.serve("earlier").open_accounts();
    drop(fixture.serve("earlier"));
    let writer = fixture.serve_member_with_long_lease("a", &etcd.endpoints());
    wait_for("the node is the writer", || is_writer(&writer).then_some(()));
    let follower = fixture.serve_member("b", &etcd.endpoints());
    let height = |node: &Node| Some(status(node)?["height"].clone());
    wait_for("the follower has every block", || {
        (height(&follower)? == height(&writer)?).then_some(())
    });
}
