//! Measures how many payments a second one monitor observes with the default rules and a structuring threshold.
//!
//! Usage: `cargo run --release -p aml --example monitor_speed`. It needs Linux, because it divides by the thread's
//! CPU time, which other programs on the machine disturb less than elapsed time.

use aml::{Decimal, Monitor, Payment, Rules, StructuringRule, Threshold};
use std::error::Error;
use std::fs::read_to_string;

/// More than the default cap, so that the cost of forgetting payments is included.
const PAYMENTS: u64 = 1_500_000;

/// Chooses a payer and a payee from two random numbers.
type Parties = fn(u64, u64) -> (u64, u64);

const WORKLOADS: [(&str, Parties); 4] = [
    ("one account in every payment", |a, b| match a % 2 {
        0 => (0, 1 + b % 10_000),
        _ => (1 + b % 10_000, 0),
    }),
    ("10,000 accounts", |a, b| (a % 10_000, b % 10_000)),
    ("200,000 accounts", |a, b| (a % 200_000, b % 200_000)),
    ("new accounts in every payment", |a, b| (a, b)),
];

fn main() -> Result<(), Box<dyn Error>> {
    let rules = Rules {
        structuring: Some(StructuringRule {
            thresholds: Some(vec![Threshold {
                ledger: 1,
                amount: Decimal(1_000_000),
            }]),
            ..StructuringRule::default()
        }),
        ..Rules::default()
    };
    for (name, parties) in WORKLOADS {
        let mut monitor = Monitor::new(&rules);
        let mut state = 1_u64;
        let mut random = || {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            state >> 24
        };
        let started_ns = cpu_time_ns()?;
        let mut alerts = 0;
        for index in 0..PAYMENTS {
            let (payer, payee) = parties(random(), random());
            let payment = Payment {
                id: index.into(),
                payer: payer.into(),
                payee: payee.into(),
                ledger: 1,
                amount: (1 + random() % 2_000_000).into(),
                timestamp_ns: index * 1_000_000_000,
            };
            alerts += monitor.observe(payment).len();
        }
        let rate = PAYMENTS * 1_000_000_000 / (cpu_time_ns()? - started_ns);
        let truncated = monitor.counters().truncated_searches;
        println!("{name}: {rate} payments/s, {alerts} alerts, {truncated} truncated searches");
    }
    let status = read_to_string("/proc/self/status")?;
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    println!(
        "peak memory: {}",
        peak.ok_or("no VmHWM in the process status")?.trim()
    );
    Ok(())
}

fn cpu_time_ns() -> Result<u64, Box<dyn Error>> {
    let statistics = read_to_string("/proc/thread-self/schedstat")?;
    Ok(statistics.split(' ').next().unwrap_or_default().parse()?)
}
