//! Budgets for a node's allocations and system calls per transfer, in a debug build.
//!
//! A slow machine adds background work to these counts, so a budget fails only if every attempt exceeds it.

use harness::binary::run;
use harness::deadlines::wait_for_exit;
use harness::node::{Node, serve_command};

const ATTEMPTS: usize = 3;

struct Budget {
    workload: &'static str,
    transfers: u32,
    allocations: f64,
    system_calls: f64,
}

const BUDGETS: &[Budget] = &[
    Budget {
        workload: "rest",
        transfers: 2_000,
        allocations: 70.0,
        system_calls: 12.0,
    },
    Budget {
        workload: "batch",
        transfers: 40_000,
        allocations: 0.2,
        system_calls: 0.05,
    },
];

#[test]
#[ignore = "slow: runs the binary"]
fn allocations_per_transfer_are_within_budget() {
    for budget in BUDGETS {
        assert_within(budget.workload, "allocations", budget.allocations, || {
            count_allocations(budget.workload, budget.transfers) / f64::from(budget.transfers)
        });
    }
}

#[test]
#[ignore = "needs root, for perf"]
fn system_calls_counted_by_root_are_within_budget() {
    for budget in BUDGETS {
        assert_within(budget.workload, "system calls", budget.system_calls, || {
            let line = format!(
                "tools bench --json --system-calls --workload {} --transfers {}",
                budget.workload, budget.transfers
            );
            run(&line).json()["system_calls_per_transfer"].as_f64().unwrap()
        });
    }
}

pub(super) fn assert_within(workload: &str, unit: &str, limit: f64, measure: impl Fn() -> f64) {
    let mut counts = Vec::new();
    for _ in 0..ATTEMPTS {
        let count = measure();
        println!("{workload}: {count:.3} {unit} per transfer");
        if count <= limit {
            return;
        }
        counts.push(count);
    }
    panic!("{workload}: measured {counts:.3?} {unit} per transfer, but the budget is {limit}");
}

/// What a node allocates beyond one that lives as long and books a single transfer.
fn count_allocations(workload: &str, transfers: u32) -> f64 {
    let directory = tempfile::tempdir().unwrap();
    let loads = [("idle", "rest", 1), ("loaded", workload, transfers)];
    let logs = loads.map(|(name, ..)| directory.path().join(format!("{name}.log")));
    let nodes = [0, 1].map(|index| {
        let mut serve = serve_command(&directory.path().join(loads[index].0));
        Node::start_with_log(serve.env("MIMALLOC_SHOW_STATS", "1"), &logs[index])
    });
    for (node, (_, workload, transfers)) in nodes.iter().zip(loads) {
        run(&format!(
            "tools bench --json --workload {workload} --transfers {transfers} --address {}",
            node.address
        ))
        .json();
    }
    nodes.iter().for_each(|node| node.signal("TERM"));
    for mut node in nodes {
        assert!(wait_for_exit(&mut node.child).success());
    }
    let [idle, loaded] = logs.map(|log| allocations_in(&std::fs::read_to_string(log).unwrap()));
    loaded - idle
}

/// The allocations in the whole life of a node, from the statistics that mimalloc prints at exit.
fn allocations_in(log: &str) -> f64 {
    let size_classes = log.lines().filter(|line| line.trim_start().starts_with("bin "));
    let count: f64 = size_classes.map(parse_count).sum();
    assert!(count > 0.0, "mimalloc printed no counts:\n{log}");
    count
}

/// A size class ends with its count and a remark, such as `19.5 K    not all freed`.
fn parse_count(line: &str) -> f64 {
    let mut scale = 1.0_f64;
    for word in line.split_whitespace().rev() {
        match word.parse::<f64>() {
            Ok(count) => return count * scale,
            Err(_) if word == "K" => scale = 1e3,
            Err(_) if word == "M" => scale = 1e6,
            Err(_) => {}
        }
    }
    panic!("no count in {line:?}");
}
