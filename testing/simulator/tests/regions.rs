//! A short run of the regions' simulator, and a check that it detects injected bugs.

use clap::ValueEnum;
use simulator::{RegionCanary, RegionOptions, RegionStatistics, run_regions};

#[test]
fn region_invariants_hold_and_every_fault_occurs() {
    let mut total = RegionStatistics::default();
    for seed in 1..300 {
        match run_regions(seed, RegionOptions::default()) {
            Ok(statistics) => total += statistics,
            Err(failure) => panic!("{failure}\n{}", failure.trace.join("\n")),
        }
    }
    for (label, count) in total.all() {
        assert!(count > 0, "no {label}: the schedules prove nothing about them");
    }
}

#[test]
fn every_region_canary_breaks_its_invariant() {
    for &canary in RegionCanary::value_variants() {
        let expected = match canary {
            RegionCanary::IgnorePermit => "responded after generation",
            RegionCanary::OneRemoteCopy | RegionCanary::RespondBeforeCopy => "a region write is lost",
            RegionCanary::PublishBeforeCopy => "the feed has shown a lost block",
            RegionCanary::PromoteWhenAlone => "although the home was alone",
            RegionCanary::UnboundedLag => "too much is lost",
        };
        let options = RegionOptions {
            canary: Some(canary),
            ..RegionOptions::default()
        };
        let mut failures = (1..1_000).filter_map(|seed| run_regions(seed, options).err());
        assert!(
            failures.any(|failure| failure.reason.0.contains(expected)),
            "{canary:?}"
        );
    }
}
