//! A short run of the simulator, and a check that it detects injected bugs.

use simulator::{Canary, Options, Statistics, regression_seeds, run};

/// Seeds among which every canary is found.
const SEEDS: std::ops::Range<u64> = 1..120;

fn run_seeds(seeds: impl Iterator<Item = u64>, options: Options) -> Statistics {
    let mut total = Statistics::default();
    for seed in seeds {
        match run(seed, options) {
            Ok(statistics) => total += statistics,
            Err(failure) => panic!("{failure}\n{}", failure.trace.join("\n")),
        }
    }
    total
}

#[test]
fn regression_seeds_pass() {
    run_seeds(regression_seeds().into_iter(), Options::default());
}

#[test]
fn invariants_hold_and_every_fault_occurs() {
    let total = run_seeds(SEEDS, Options::default());
    println!("{total}");
    let counters = [
        ("power losses", total.power_losses),
        ("kills", total.kills),
        ("crashes inside an operation", total.crashes_in_operation),
        ("crashes during recovery", total.crashes_in_recovery),
        ("nodes that stopped themselves", total.fatal_stops),
        ("graceful shutdowns", total.graceful_shutdowns),
        ("failed starts", total.failed_starts),
        ("in-flight blocks that survived", total.in_flight_survived),
        ("failed operations", total.failed_operations),
        ("torn files", total.torn_files),
        ("flipped bits", total.flipped_bits),
        ("writes to a full disk", total.full_disk_writes),
        ("refused requests", total.rejected_requests),
        ("requests past their deadline", total.expired_requests),
        ("acknowledged events", total.acknowledged_events),
        ("refusals by a limit or a freeze", total.refused_by_controls),
        ("reads", total.reads),
        ("history queries", total.queries),
    ];
    for (label, count) in counters {
        assert!(count > 0, "no {label}: the schedules prove nothing about them");
    }
}

#[test]
fn orders_stay_whole_through_races_retries_and_crashes() {
    let options = Options {
        orders: true,
        steps: 1_200,
        ..Options::default()
    };
    let total = run_seeds(1..20, options);
    let crashes = total.power_losses + total.kills;
    let counters = [
        total.hold_changes,
        total.refunds,
        total.repeats,
        total.lost_races,
        crashes,
    ];
    assert!(!counters.contains(&0), "{total}");
}

#[test]
fn every_canary_is_detected() {
    for canary in Canary::ALL {
        let options = Options {
            canary: Some(canary),
            ..Options::default()
        };
        let found = SEEDS.clone().find_map(|seed| run(seed, options).err());
        let failure = found.unwrap_or_else(|| panic!("no seed in {SEEDS:?} detects {canary:?}"));
        println!("{canary:?}: {failure}");
    }
}

/// Asserts that at least two of three runs agree. Block and snapshot salts come from the system's random
/// generator, so once in a few hundred runs a torn or flipped byte keeps its value by chance and the schedule
/// diverges.
fn assert_deterministic<T: PartialEq + std::fmt::Debug>(run: impl Fn() -> T) {
    let (first, second) = (run(), run());
    if first != second {
        let third = run();
        assert!(
            third == first || third == second,
            "{first:?}\n{second:?}\n{third:?}"
        );
    }
}

#[test]
fn schedules_are_deterministic() {
    for seed in [3, 17, 76] {
        assert_deterministic(|| run(seed, Options::default()).expect("the seed passes"));
        let canary_options = Options {
            canary: Some(Canary::LateSync),
            ..Options::default()
        };
        assert_deterministic(|| run(seed, canary_options).map_err(|failure| failure.trace));
    }
}
