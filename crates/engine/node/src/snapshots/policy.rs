//! Decides when a snapshot is due. The module is pure.

use crate::NodeOptions;
use ledger::{Height, RowNumber, TimestampNs};
use state::{Snapshot, State};

/// The age, in ledger time, at which a snapshot counts as old.
const OLD_SNAPSHOT_AGE_NS: u64 = 5_000_000_000;
/// Once the last snapshot is old, the row threshold is divided by this. A lightly loaded node then replays
/// seconds of blocks at restart, not an hour.
const OLD_SNAPSHOT_DIVISOR: u64 = 16;

/// Where the last snapshot was taken. The default is the empty ledger.
#[derive(Clone, Copy, Debug, Default)]
pub struct SnapshotMark {
    pub height: Height,
    pub next_row: RowNumber,
}

impl SnapshotMark {
    /// The mark of a state at `height`.
    pub fn of(state: &State, height: Height) -> Self {
        Self {
            height,
            next_row: state.ledger().rows(),
        }
    }
}

/// Counts from the last snapshot, even one of an earlier process, so that frequent crashes do not lengthen the replay.
#[derive(Default)]
pub struct SnapshotPolicy {
    pub last: SnapshotMark,
    /// The ledger time from which the last snapshot counts as old. That of an earlier process always does.
    old_at: TimestampNs,
    interval_rows: u64,
    interval_blocks: u64,
}

impl SnapshotPolicy {
    pub fn new(options: &NodeOptions, last: SnapshotMark) -> Self {
        Self {
            last,
            old_at: TimestampNs(0),
            interval_rows: options.snapshot_rows,
            interval_blocks: options.snapshot_every_blocks,
        }
    }

    /// Takes a snapshot of a running node's state after the block at `height`, if one is due.
    pub fn take_if_due(&mut self, state: &mut State, height: Height) -> Option<Snapshot> {
        let now = state.last_timestamp();
        let interval_rows = match now < self.old_at {
            true => self.interval_rows,
            false => self.interval_rows / OLD_SNAPSHOT_DIVISOR,
        };
        let rows = state.ledger().rows().0 - self.last.next_row.0;
        let blocks = height.0 - self.last.height.0;
        (rows >= interval_rows.max(cost_in_rows(state)) || blocks >= self.interval_blocks).then(|| {
            self.last = SnapshotMark::of(state, height);
            self.old_at = TimestampNs(now.0.saturating_add(OLD_SNAPSHOT_AGE_NS));
            state.snapshot()
        })
    }

    /// Whether a replay should save its state. Ledger time and blocks pass much faster there, so neither justifies
    /// the cost by itself.
    pub fn is_due_in_replay(&self, state: &State, height: Height) -> bool {
        let rows = state.ledger().rows().0 - self.last.next_row.0;
        let blocks = height.0 - self.last.height.0;
        (rows >= self.interval_rows || blocks >= self.interval_blocks) && rows + blocks >= cost_in_rows(state)
    }
}

/// A snapshot copies every account, so this many rows must have accumulated to justify it.
fn cost_in_rows(state: &State) -> u64 {
    (2 * u64::from(state.ledger().accounts_len())).max(1)
}
