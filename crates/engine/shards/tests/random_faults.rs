//! Random schedules with concurrent clients and every kind of fault.

use crate::simulation::{expect_seed, faults, seeds};
use std::collections::BTreeMap;

const DEFAULT_SEEDS: u64 = 100;

/// A simulation in which one of these never happens has become too weak.
const EXPECTED_EVENTS: &[&str] = &[
    "created",
    "exists",
    "exceeds_credits",
    "exceeds_debits",
    "debit_account_already_closed",
    "credit_account_not_found",
    "accounts_must_have_the_same_ledger",
    "pending_transfer_already_posted",
    "pending_transfer_expired",
    "id_already_failed",
    "overflows_credits_posted",
    "vetoed",
    "answered busy",
    "timeout",
    "expiry",
    "crash",
    "cut with legs in doubt",
    "Busy",
    "Duplicate",
    "Gap",
    "TooEarly",
];

#[test]
fn no_schedule_violates_an_invariant() {
    let mut totals = BTreeMap::<String, u64>::new();
    for seed in seeds(DEFAULT_SEEDS) {
        for (event, count) in expect_seed(seed, faults::run(seed, None)).statistics {
            *totals.entry(event).or_default() += count;
        }
    }
    println!("{totals:#?}");
    if seeds(DEFAULT_SEEDS).count() as u64 >= DEFAULT_SEEDS {
        for event in EXPECTED_EVENTS {
            assert!(totals.contains_key(*event), "no schedule reached {event}");
        }
    }
}

#[test]
fn a_seed_always_gives_the_same_journals() {
    let journals = || -> Vec<_> {
        let world = expect_seed(7, faults::run(7, None));
        world.nodes.iter().map(|node| format!("{:?}", node.log)).collect()
    };
    assert!(journals() == journals());
}
