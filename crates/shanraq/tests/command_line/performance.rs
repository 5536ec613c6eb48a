//! Tests the benchmark, the profiler, and the settings and metrics for tuning. No test asserts a speed.

use harness::binary::{CommandOutput, run, shanraq};
use harness::node::Node;
use serde_json::Value;

#[test]
#[ignore = "slow: runs the binary"]
fn a_benchmark_can_be_repeated_on_one_ledger() {
    let node = Node::temporary();
    for workload in ["batch", "batch-random", "rest --request-rate 1000"].repeat(2) {
        let address = &node.address;
        let report = run(&format!(
            "tools bench --json --transfers 10 --address http://{address} --workload {workload}"
        ))
        .json();
        assert_eq!(report["transfers"], 10, "{report}");
        assert_eq!(report["errors"], 0, "{report}");
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn single_requests_book_every_transfer_and_report_their_traffic() {
    for workload in ["rest --tls on", "unary"] {
        let report = run(&format!(
            "tools bench --json --workload {workload} --transfers 100"
        ))
        .json();
        assert_eq!(
            (&report["transfers"], &report["errors"]),
            (&100.into(), &0.into())
        );
        assert!(
            report["wire_bytes_per_transfer"].as_f64().unwrap() > 100.0,
            "{report}"
        );
    }
    run("tools bench --workload rest --server /no/such/binary").assert_fails(1, &["/no/such/binary"]);
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_reads_workload_reaches_the_ledger_reads_with_all_controls_on() {
    let report = run("tools bench --json --workload reads --transfers 50000 --all-controls").json();
    for operation in [
        "getTransfer",
        "getStatement",
        "lookupTransfers",
        "queryTransfers",
        "searchAccounts",
        "trialBalance",
        "searchAudit",
    ] {
        assert!(report["read_ms"][operation].is_number(), "{operation}: {report}");
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_profile_shows_the_configured_threads() {
    let directory = tempfile::tempdir().unwrap();
    let config = directory.path().join("node.toml");
    let mut serve = shanraq();
    serve
        .args(["serve", "--json", "--listen", "127.0.0.1:0", "--config"])
        .arg(&config);
    serve.arg("--dir").arg(directory.path().join("data"));
    std::fs::write(&config, "[server]\nthreads = 0\n").unwrap();
    CommandOutput::capture(&mut serve).assert_fails(1, &["server.threads"]);

    std::fs::write(&config, "[server]\nthreads = 9\n").unwrap();
    let node = Node::start_with_log(&mut serve, &directory.path().join("log"));
    let command = format!(
        "monitor profile --json --threads-only --seconds 1 --pid {}",
        node.child.id()
    );
    let profile = run(&command).json();
    let count_of = |name: &str| {
        let threads = profile["threads"].as_array().unwrap();
        threads
            .iter()
            .find(|it| it["name"] == name)
            .and_then(|it| it["count"].as_u64())
    };
    assert_eq!(count_of("sequencer"), Some(1), "{profile}");
    // Short-lived threads for blocking calls have the same name.
    assert!(count_of("api") >= Some(9), "{profile}");
    drop(node);
    run(&command).assert_fails(1, &["cannot read process"]);
}

#[test]
#[ignore = "slow: runs the binary"]
fn only_committed_requests_count_towards_the_time_to_durable() {
    let node = Node::temporary();
    let account = serde_json::json!({ "accounts": [{ "id": "1", "ledger": 1, "code": 1 }] });
    assert_eq!(node.request("", "POST", "/v1/accounts", &account).0, 200);
    assert_eq!(
        node.request("", "POST", "/v1/accounts", &Value::Bool(true)).0,
        400
    );
    node.run_ok("account get 1");
    let response = ureq::get(format!("http://{}/metrics", node.address)).call();
    let metrics = response.unwrap().body_mut().read_to_string().unwrap();
    assert!(
        metrics.contains("\nshanraq_write_durable_seconds_count 1\n"),
        "{metrics}"
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn real_payments_reports_the_booked_payments_of_its_second_half() {
    let small = "tools bench --json --workload real-payments --transfers 320 --accounts 200 --list-names 30";
    for variant in ["new-names", "list-update", "single", "typed"] {
        let report = run(&format!("{small} --variant {variant}")).json();
        let count = |name: &str| report[name].as_u64().unwrap();
        assert_eq!(
            (
                count("transfers") + count("refused_by_screening"),
                count("errors")
            ),
            (160, 0),
            "{report}"
        );
        assert_eq!(report["forgotten_payments"], 0.0);
    }
    run("tools bench --workload rest --list-names 1").assert_fails(1, &["--list-names", "real-payments"]);
}
