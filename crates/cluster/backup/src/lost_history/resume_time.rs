//! Chooses the time from which a ledger continues after a loss of history.

use crate::timestamp::format_timestamp;
use controls_state::recovery::GapCause;
use ledger::TimestampNs;
use node::SystemClock;

/// Lost entries that are less far ahead are put down to this machine's clock.
const SKEW_MAX_NS: u64 = 600_000_000_000;

/// Returns the time, and a warning if the clock and the entries disagree.
pub(super) fn resume_time(
    cause: GapCause,
    last_kept: TimestampNs,
    last_lost: TimestampNs,
) -> (TimestampNs, Option<String>) {
    let (wall, after_all) = (
        SystemClock::wall_clock_now(),
        last_kept.max(TimestampNs(last_lost.0 + 1)),
    );
    let [shown_lost, shown_wall, shown_end] = [last_lost, wall, after_all].map(format_timestamp);
    let is_future = |time: TimestampNs| time.0 > wall.0 + SKEW_MAX_NS;
    if is_future(after_all) && cause == GapCause::Restore && !is_future(last_kept) {
        let warning = format!(
            "the discarded entries reach {shown_lost}, in the future of this machine's clock; the ledger returns to {shown_wall}"
        );
        (wall.max(last_kept), Some(warning))
    } else if is_future(after_all) {
        (
            after_all,
            Some(format!(
                "the ledger continues at {shown_end}, in the future of this machine's clock; if the clock is right, restore to an earlier point"
            )),
        )
    } else if SystemClock::after(after_all).is_in_doubt() {
        (
            after_all,
            Some(format!(
                "this machine's clock is far ahead of the last entry, so the ledger continues at {shown_end}; a standalone node may need `shanraq node confirm-clock`"
            )),
        )
    } else {
        (wall.max(after_all), None)
    }
}
