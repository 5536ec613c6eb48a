//! The calendar day of a stored accounting date, and the end of the proposals whose date a close overtakes.

use crate::{Controls, Proposal, ProposalStatus, SECOND_NS};
use ledger::{AccountingDay, Events, TimestampNs};
use std::sync::Arc;

const HOUR_S: i64 = 3_600;
const DAY_S: i64 = 24 * HOUR_S;
/// Every zone's offset is a multiple of this.
const OFFSET_STEP_S: i64 = 900;

/// The day that ends with this second in some zone, in days since the epoch.
///
/// The second reveals its zone's offset, except that +10 to +14 hours look like -14 to -10. `bank_offset_s` decides between those.
#[must_use]
pub fn day_ending_with(second: u32, bank_offset_s: i32) -> Option<i64> {
    let midnight = i64::from(second) + 1;
    let eastmost_s = match i64::from(bank_offset_s) <= -9 * HOUR_S {
        true => 12 * HOUR_S,
        false => 14 * HOUR_S,
    };
    (midnight % OFFSET_STEP_S == 0).then(|| (midnight + eastmost_s) / DAY_S - 1)
}

impl Proposal {
    /// Whether it has a transfer that is dated before a cut-off. `utc_offset_s` is that of the bank's zone at the cut-off.
    #[must_use]
    pub fn is_dated_before(&self, cutoff: u64, utc_offset_s: i32) -> bool {
        let transfers = self.request.content.transfers().into_iter();
        let days = transfers.flat_map(Events::all_dated).filter_map(|it| it.day());
        days.map(AccountingDay::last_second).any(|second| {
            let local_end = |day: i64| (day + 1) * DAY_S - 1 - i64::from(utc_offset_s);
            let end = day_ending_with(second, utc_offset_s).map_or(second.into(), local_end);
            (end.min(second.into()).max(0) as u64) * SECOND_NS < cutoff
        })
    }
}

impl Controls {
    /// The open proposals that a close at this cut-off would end.
    pub fn proposals_dated_before(
        &self,
        cutoff: u64,
        utc_offset_s: i32,
        now: TimestampNs,
    ) -> impl Iterator<Item = &Arc<Proposal>> {
        self.proposals()
            .filter(move |it| it.is_open(now) && !it.is_ended && it.is_dated_before(cutoff, utc_offset_s))
    }

    /// Their transfers would otherwise count on another day than the approver saw.
    pub(crate) fn outdate_closed_dates(&mut self, now: TimestampNs) {
        let last = self.compliance.periods().next_back();
        let Some((cutoff, days)) = last.and_then(|(cutoff, it)| Some((*cutoff, it.days.as_ref()?))) else {
            return;
        };
        let overtaken = self.proposals_dated_before(cutoff, days.utc_offset_s, now);
        for id in overtaken.map(|it| it.id).collect::<Vec<_>>() {
            self.decide(
                id,
                ProposalStatus::Outdated,
                0,
                now,
                "its accounting date is in a closed period",
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_day_is_recognized_from_any_zone_of_the_same_hemisphere() {
        const DAY: i64 = 20_787;
        for (offsets_h, bank_offsets_h) in [(-9..=14, -8..=14), (-11..=12, -12..=-9)] {
            for offset_h in offsets_h {
                let second = ((DAY + 1) * DAY_S - 1 - offset_h * HOUR_S) as u32;
                for bank_offset_h in bank_offsets_h.clone() {
                    assert_eq!(day_ending_with(second, bank_offset_h * 3_600), Some(DAY));
                }
                assert_eq!(day_ending_with(second - 1, 0), None);
            }
        }
    }
}
