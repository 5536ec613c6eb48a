//! Checks whether a writer's time agrees with the members' clocks. The check is pure: it reads no clocks and
//! does no I/O.
//!
//! A forward jump would expire holds irreversibly. A block's timestamp may therefore be at most [`AHEAD_MAX`]
//! ahead of a majority of the members' clocks, and of the last known ledger time plus the time elapsed since.
//! A single wrong clock is rejected. If the clocks agree but the ledger's time is behind them, it continues
//! from its current value and catches up slowly.

use std::time::Duration;

/// How far block timestamps may be ahead of the reference time.
pub const AHEAD_MAX: Duration = Duration::from_millis(500);

/// A clock's offset from the time being checked, in nanoseconds. It is a range because the clock was read
/// over the network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockOffset {
    /// The lower bound of the offset.
    pub min_ns: i128,
    /// The upper bound of the offset.
    pub max_ns: i128,
}

/// The clock readings that a time is checked against.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClockReadings {
    /// The number of members, including this one.
    pub member_count: usize,
    /// The available readings of members' clocks, including this member's own.
    pub member_clocks: Vec<ClockOffset>,
    /// The ledger's time: the last known writer's time, advanced by the monotonic clock.
    pub ledger_clock: Option<ClockOffset>,
    /// An external clock, used when readings from a majority of members are unavailable.
    pub witness_clock: Option<ClockOffset>,
}

/// The reference that a verdict is based on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockReference {
    /// A majority of the members' clocks.
    Majority,
    /// The last known ledger time plus elapsed monotonic time, used when too few clocks are available.
    Ledger,
    /// The witness clock, used when neither enough clocks nor the ledger's time are available.
    Witness,
}

/// Whether a term may start or continue at the time being checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockVerdict {
    /// The time is acceptable.
    Agrees {
        /// The reference that was used.
        reference: ClockReference,
        /// How much earlier than the checked time the term must start to match the ledger's time, in
        /// nanoseconds.
        start_earlier_ns: u64,
    },
    /// The time is rejected, because it is ahead of the majority or of the witness.
    Ahead {
        reference: ClockReference,
        /// How far ahead the time is.
        ahead_by: Duration,
    },
    /// No reference is available to compare with.
    Unknown,
}

/// Checks a time against the available clock readings.
#[must_use]
pub fn check_clocks(clocks: &ClockReadings) -> ClockVerdict {
    let min_offset_ns = -to_signed_nanos(AHEAD_MAX);
    let majority = clocks.member_count / 2 + 1;
    let agrees = |reference| ClockVerdict::Agrees {
        reference,
        start_earlier_ns: clocks
            .ledger_clock
            .map_or(0, |ledger| match ledger.max_ns < min_offset_ns {
                true => u64::try_from(-ledger.max_ns).unwrap_or(u64::MAX),
                false => 0,
            }),
    };
    // A member's own clock cannot confirm itself, so at least two readings are required.
    if clocks.member_clocks.len() >= majority.max(2) {
        // Find the latest time that a majority of all members may have reached. Missing readings do not
        // count.
        let mut offsets_descending: Vec<i128> =
            clocks.member_clocks.iter().map(|clock| clock.max_ns).collect();
        offsets_descending.sort_unstable_by(|left, right| right.cmp(left));
        let majority_offset_ns = offsets_descending[majority - 1];
        return match majority_offset_ns >= min_offset_ns {
            true => agrees(ClockReference::Majority),
            false => ClockVerdict::Ahead {
                reference: ClockReference::Majority,
                ahead_by: to_duration(-majority_offset_ns),
            },
        };
    }
    match (clocks.ledger_clock, clocks.witness_clock) {
        (Some(_), _) => agrees(ClockReference::Ledger),
        (None, Some(witness)) if witness.max_ns < min_offset_ns => ClockVerdict::Ahead {
            reference: ClockReference::Witness,
            ahead_by: to_duration(-witness.max_ns),
        },
        (None, Some(_)) => agrees(ClockReference::Witness),
        (None, None) => ClockVerdict::Unknown,
    }
}

/// Returns how far the checked time is behind a majority of the members' clocks, if that exceeds
/// [`AHEAD_MAX`]. This is safe, but an operator should investigate.
#[must_use]
pub fn lag_behind_majority(clocks: &ClockReadings) -> Option<Duration> {
    let mut offsets_descending: Vec<i128> = clocks.member_clocks.iter().map(|clock| clock.min_ns).collect();
    offsets_descending.sort_unstable_by(|left, right| right.cmp(left));
    let majority_offset_ns = *offsets_descending.get(clocks.member_count / 2)?;
    (majority_offset_ns > to_signed_nanos(AHEAD_MAX)).then(|| to_duration(majority_offset_ns))
}

fn to_signed_nanos(duration: Duration) -> i128 {
    i128::try_from(duration.as_nanos()).unwrap_or(i128::MAX)
}

fn to_duration(nanoseconds: i128) -> Duration {
    Duration::from_nanos(u64::try_from(nanoseconds).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: i128 = 1_000_000;
    const HOUR: i128 = 3_600_000 * MS;

    fn exact_offset(ns: i128) -> ClockOffset {
        ClockOffset {
            min_ns: ns,
            max_ns: ns,
        }
    }

    /// A three-member cluster in which this member's own clock is the time being checked.
    fn three_member_readings(others: &[i128]) -> ClockReadings {
        let others = others.iter().map(|ns| exact_offset(*ns));
        ClockReadings {
            member_count: 3,
            member_clocks: [exact_offset(0)].into_iter().chain(others).collect(),
            ledger_clock: None,
            witness_clock: None,
        }
    }

    fn agrees(reference: ClockReference) -> ClockVerdict {
        ClockVerdict::Agrees {
            reference,
            start_earlier_ns: 0,
        }
    }

    fn ahead(reference: ClockReference, ns: i128) -> ClockVerdict {
        ClockVerdict::Ahead {
            reference,
            ahead_by: to_duration(ns),
        }
    }

    #[test]
    fn a_clock_ahead_of_the_majority_by_more_than_the_limit_is_rejected() {
        let verdict = check_clocks(&three_member_readings(&[-HOUR, -HOUR]));
        assert_eq!(verdict, ahead(ClockReference::Majority, HOUR));
        let verdict = check_clocks(&three_member_readings(&[-501 * MS, -502 * MS]));
        assert_eq!(verdict, ahead(ClockReference::Majority, 501 * MS));
        assert_eq!(
            check_clocks(&three_member_readings(&[-500 * MS, -HOUR])),
            agrees(ClockReference::Majority)
        );
    }

    #[test]
    fn two_agreeing_clocks_are_a_majority_of_three_but_not_of_five() {
        assert_eq!(
            check_clocks(&three_member_readings(&[-HOUR, 3 * MS])),
            agrees(ClockReference::Majority)
        );
        assert_eq!(
            check_clocks(&three_member_readings(&[3 * MS])),
            agrees(ClockReference::Majority)
        );
        let mut five_members = three_member_readings(&[-HOUR, 3 * MS]);
        five_members.member_count = 5;
        assert_eq!(check_clocks(&five_members), ahead(ClockReference::Majority, HOUR));
        five_members.member_clocks.push(exact_offset(0));
        assert_eq!(check_clocks(&five_members), agrees(ClockReference::Majority));
    }

    #[test]
    fn a_clock_that_is_behind_is_accepted_and_reported() {
        let clocks = three_member_readings(&[HOUR, HOUR]);
        assert_eq!(check_clocks(&clocks), agrees(ClockReference::Majority));
        assert_eq!(lag_behind_majority(&clocks), Some(to_duration(HOUR)));
        assert_eq!(lag_behind_majority(&three_member_readings(&[HOUR, 0])), None);
        assert_eq!(
            lag_behind_majority(&three_member_readings(&[HOUR])),
            None,
            "only one of three is ahead"
        );
        assert_eq!(
            lag_behind_majority(&three_member_readings(&[500 * MS, 500 * MS])),
            None
        );
    }

    #[test]
    fn uncertain_readings_do_not_count_against_a_clock() {
        let uncertain_offset = ClockOffset {
            min_ns: -HOUR,
            max_ns: -400 * MS,
        };
        let mut clocks = three_member_readings(&[]);
        clocks.member_clocks.extend([uncertain_offset, uncertain_offset]);
        assert_eq!(check_clocks(&clocks), agrees(ClockReference::Majority));
        let uncertain_offset = ClockOffset {
            min_ns: 0,
            max_ns: HOUR,
        };
        let mut clocks = three_member_readings(&[]);
        clocks.member_clocks.extend([uncertain_offset, uncertain_offset]);
        assert_eq!(lag_behind_majority(&clocks), None);
    }

    #[test]
    fn the_ledgers_time_does_not_jump_even_where_the_clocks_agree() {
        let mut clocks = three_member_readings(&[0, 0]);
        clocks.ledger_clock = Some(exact_offset(-HOUR));
        let starts_earlier = ClockVerdict::Agrees {
            reference: ClockReference::Majority,
            start_earlier_ns: HOUR as u64,
        };
        assert_eq!(check_clocks(&clocks), starts_earlier);
        clocks.ledger_clock = Some(exact_offset(-500 * MS));
        assert_eq!(
            check_clocks(&clocks),
            agrees(ClockReference::Majority),
            "500 ms is not a jump"
        );
        clocks.ledger_clock = Some(exact_offset(HOUR));
        assert_eq!(
            check_clocks(&clocks),
            agrees(ClockReference::Majority),
            "the previous block's timestamp already keeps time from going back"
        );
    }

    #[test]
    fn without_other_clocks_the_ledger_time_is_used_and_then_the_witness() {
        let mut clocks = three_member_readings(&[]);
        assert_eq!(check_clocks(&clocks), ClockVerdict::Unknown);
        clocks.witness_clock = Some(exact_offset(-HOUR));
        assert_eq!(check_clocks(&clocks), ahead(ClockReference::Witness, HOUR));
        clocks.witness_clock = Some(exact_offset(-400 * MS));
        assert_eq!(check_clocks(&clocks), agrees(ClockReference::Witness));
        clocks.witness_clock = Some(exact_offset(-HOUR));
        clocks.ledger_clock = Some(exact_offset(-HOUR));
        let starts_earlier = ClockVerdict::Agrees {
            reference: ClockReference::Ledger,
            start_earlier_ns: HOUR as u64,
        };
        assert_eq!(check_clocks(&clocks), starts_earlier);
    }

    #[test]
    fn a_single_member_cannot_confirm_its_own_clock() {
        let mut single_member = three_member_readings(&[]);
        single_member.member_count = 1;
        assert_eq!(check_clocks(&single_member), ClockVerdict::Unknown);
        single_member.witness_clock = Some(exact_offset(-HOUR));
        assert_eq!(check_clocks(&single_member), ahead(ClockReference::Witness, HOUR));
    }

    #[test]
    fn a_writer_ahead_of_the_majority_is_rejected_even_if_its_own_clock_jumped_too() {
        let writer = ClockReadings {
            member_count: 3,
            // The writer's wall clock is an hour ahead of its block time, which follows it slowly.
            member_clocks: vec![
                exact_offset(HOUR),
                exact_offset(-600 * MS),
                exact_offset(-600 * MS),
            ],
            ledger_clock: Some(exact_offset(0)),
            witness_clock: None,
        };
        assert_eq!(check_clocks(&writer), ahead(ClockReference::Majority, 600 * MS));
    }
}
