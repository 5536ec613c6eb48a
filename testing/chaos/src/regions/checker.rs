//! Compares what the clients were told with what the ledger holds. This module is pure.

use super::load::{Ack, History, Kind, STALENESS_BOUND};
use crate::history::Consistency;
use anyhow::{Result, ensure};
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;

/// Checks the acknowledgements and the reads. `lost` has the acknowledged ids that the ledger lacked before any
/// salvage. `gap` is the period that the failover reported.
pub(super) fn check(
    history: &History,
    lost: &BTreeSet<u128>,
    gap: Option<&RangeInclusive<Duration>>,
    degraded_at: Duration,
) -> Result<()> {
    for ack in &history.acks {
        let may_be_local = match ack.kind {
            Kind::Local | Kind::MayDegrade => true,
            Kind::Region => ack.received > degraded_at,
            Kind::Header => false,
        };
        ensure!(
            ack.is_region || may_be_local,
            "a write was degraded without permission: {ack:?}"
        );
        if lost.contains(&ack.id) {
            ensure!(
                !ack.is_region,
                "a write that was acknowledged as region is lost: {ack:?}"
            );
            // A later acknowledgement would mean that both regions were responding.
            let is_in_gap = gap.is_some_and(|gap| gap.contains(&ack.booked) && gap.contains(&ack.received));
            ensure!(is_in_gap, "a lost write is outside the gap {gap:?}: {ack:?}");
        }
    }
    let survived = |ack: &&Ack| Some(&ack.account) == history.accounts.first() && !lost.contains(&ack.id);
    let survivors: Vec<Duration> = history
        .acks
        .iter()
        .filter(survived)
        .map(|ack| ack.received)
        .collect();
    for read in &history.reads {
        let as_of = match read.consistency {
            Consistency::Linearizable => read.sent,
            Consistency::Bounded(_) => read.sent - STALENESS_BOUND,
            Consistency::Any => continue,
        };
        let expected = survivors.partition_point(|received| *received < as_of) as u64;
        ensure!(
            read.total >= expected,
            "a read is too stale, because {expected} were acknowledged: {read:?}"
        );
    }
    Ok(())
}

/// The longest time without an acknowledgement of a `local` write.
pub(super) fn longest_pause(history: &History) -> Duration {
    let times: Vec<_> = history
        .acks
        .iter()
        .filter(|it| it.kind == Kind::Local)
        .map(|it| it.received)
        .collect();
    times
        .windows(2)
        .map(|pair| pair[1].saturating_sub(pair[0]))
        .max()
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::super::load::Read;
    use super::*;

    #[test]
    fn every_kind_of_broken_guarantee_is_found() {
        let at = Duration::from_secs;
        let problem = |kind, is_region, received, lost: &[u128], total| {
            let ack = Ack {
                id: 2,
                kind,
                account: 1,
                is_region,
                sent: at(10),
                booked: at(10),
                received: at(received),
            };
            let read = Read {
                consistency: Consistency::Linearizable,
                sent: at(40),
                total,
            };
            let history = History {
                acks: vec![ack],
                reads: vec![read],
                accounts: vec![1],
                calls: Vec::new(),
            };
            let result = check(
                &history,
                &lost.iter().copied().collect(),
                Some(&(at(9)..=at(20))),
                at(25),
            );
            result.err().map(|error| error.to_string()).unwrap_or_default()
        };
        assert_eq!(problem(Kind::Local, false, 11, &[2], 0), "");
        assert_eq!(problem(Kind::Region, false, 26, &[], 1), "");
        assert!(problem(Kind::Local, true, 11, &[2], 0).contains("as region is lost"));
        assert!(problem(Kind::Local, false, 21, &[2], 0).contains("outside the gap"));
        assert!(problem(Kind::Region, false, 11, &[], 1).contains("degraded"));
        assert!(problem(Kind::Header, false, 26, &[], 1).contains("degraded"));
        assert!(problem(Kind::Local, false, 11, &[], 0).contains("too stale"));
    }
}
