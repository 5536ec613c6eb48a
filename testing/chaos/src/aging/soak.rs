//! The soak test: one node serves a steady load with every control on, and its resource use must level off.
//!
//! The first third of the run fills the caches, which are small for that reason. The last third is compared with the
//! second, by medians, because merges and snapshots cause peaks.

use super::DEFAULT;
use super::bank::Running;
use super::report::{Report, Target};
use super::usage::{anonymous_bytes, entries};
use harness::binary::shanraq;
use harness::environment::{Control, Environment, Layout};
use harness::node::Node;
use serde_json::{Value, json};
use std::path::Path;
use std::time::{Duration, Instant};

const MEMORY_RATIO: Target = Target::AtMost(1.1);
/// The number of index runs varies between merges.
const ADDED_FILES: Target = Target::AtMost(8.0);
const ADDED_THREADS: Target = Target::AtMost(2.0);
const TRANSFERS_PER_SAMPLE: usize = 200;

struct Resources {
    memory_mb: f64,
    files: f64,
    threads: f64,
}

pub fn run(minutes: u64, report: &mut Report) {
    let mut bank = Environment::start_with(Layout::Node, Control::ALL, |_| {
        format!(
            "[log]\nlevel = 'warn'\n[node]\nblock_cache_bytes = 1048576\n{}",
            DEFAULT.node_settings()
        )
    });
    let rules = json!({ "max_payments": 1_000, "exempt_accounts": [], "structuring": { "enabled": false } });
    let monitoring = json!({ "enabled": true, "rules": rules });
    bank.administer("PUT", "/v1/aml/rules", &monitoring);
    let node = restart(&mut bank);
    let load = bank.start_load(2);
    let [_, second, last] = [1, 2, 3].map(|third| {
        let deadline = Instant::now() + Duration::from_secs(minutes * 60 / 3);
        let mut samples = Vec::new();
        while Instant::now() < deadline {
            load.wait_for_more(TRANSFERS_PER_SAMPLE);
            for path in ["/v1/accounts/2/transfers", "/v1/ledgers/1/trial-balance"] {
                node.admin.call("GET", path, &Value::Null);
            }
            assert_eq!(node.metric("shanraq_integrity_violated") as u64, 0);
            samples.push(Resources::sample(&node));
        }
        let median = Resources::median(&samples);
        println!(
            "third {third}: {:.1} MB, {} open files, {} threads",
            median.memory_mb, median.files, median.threads
        );
        median
    });
    report.check_ratio(
        "MB of anonymous memory",
        last.memory_mb,
        second.memory_mb,
        MEMORY_RATIO,
    );
    report.check("added open files", last.files - second.files, ADDED_FILES);
    report.check("added threads", last.threads - second.threads, ADDED_THREADS);
    println!(
        "{} transfers were booked exactly once",
        load.stop_and_verify().len()
    );
    node.stop();
}

/// Replaces the environment's node with one whose process id is known.
fn restart(bank: &mut Environment) -> Running {
    bank.kill();
    let started = Instant::now();
    let mut serve = shanraq();
    serve.args(["serve", "--json", "--config=node.toml", "--dir=data", "--listen"]);
    Running {
        process: Node::start(serve.arg(&bank.admin.address).current_dir(bank.path("."))),
        admin: bank.admin.clone(),
        start_seconds: started.elapsed().as_secs_f64(),
    }
}

impl Resources {
    fn sample(node: &Running) -> Self {
        let process = Path::new("/proc").join(node.process.child.id().to_string());
        Self {
            memory_mb: anonymous_bytes(node) as f64 / 1e6,
            files: entries(&process.join("fd")).len() as f64,
            threads: entries(&process.join("task")).len() as f64,
        }
    }

    fn median(samples: &[Self]) -> Self {
        let median_of = |field: fn(&Self) -> f64| {
            let mut values: Vec<f64> = samples.iter().map(field).collect();
            values.sort_by(f64::total_cmp);
            values[values.len() / 2]
        };
        Self {
            memory_mb: median_of(|it| it.memory_mb),
            files: median_of(|it| it.files),
            threads: median_of(|it| it.threads),
        }
    }
}
