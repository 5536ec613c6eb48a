//! Verifies the blocks after one checkpoint, and compares the result with later checkpoints.

use super::{Verification, VerifyReport};
use crate::rebuild::Rebuild;
use crate::{NodeError, ShadowBalances, StagedCheckpoint, StagedSnapshot};
use history::{Filter, Order, Reader, Writer};
use journal::Block;
use ledger::{EVENTS_PER_REQUEST_MAX, Height, RowNumber, Snapshot, Transfer};
use state::State;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use storage::{KeyRing, Storage};

/// A scratch ledger with the checks of [`super::verify`]. Its methods fail if its index cannot be used.
pub struct IncrementalVerification {
    inner: Verification,
    /// The rows before this one were compared with an earlier checkpoint.
    compared_rows: RowNumber,
}

impl IncrementalVerification {
    /// Starts before the first block, with an index in an empty directory.
    pub fn new(storage: &Arc<dyn Storage>, directory: &Path, keys: &KeyRing) -> Result<Self, NodeError> {
        let (writer, reader) = Writer::open(storage.clone(), directory, keys, history::Options::default())?;
        let snapshot = StagedSnapshot {
            height: Height(0),
            state: State::with_hash_seed(crate::node::random_u64()),
        };
        Ok(Self::resume(StagedCheckpoint {
            snapshot,
            writer,
            reader,
        }))
    }

    /// Starts from a checkpoint that was verified before, and extends its index.
    #[must_use]
    pub fn resume(checkpoint: StagedCheckpoint) -> Self {
        let mut state = checkpoint.snapshot.state;
        Self {
            compared_rows: state.ledger().rows(),
            inner: Verification {
                shadow_balances: ShadowBalances::from_snapshot(state.snapshot().ledger()),
                state,
                resumed_at: None,
                scratch: Rebuild::without_snapshots(checkpoint.writer),
                scratch_reader: checkpoint.reader,
                outcomes: Vec::new(),
                report: VerifyReport {
                    height: checkpoint.snapshot.height,
                    ..VerifyReport::default()
                },
            },
        }
    }

    /// The last block that was applied.
    #[must_use]
    pub fn height(&self) -> Height {
        self.inner.report.height
    }

    /// The first problem. The state is unknown once there is one.
    #[must_use]
    pub fn problem(&self) -> Option<&str> {
        self.inner.report.problems.first().map(String::as_str)
    }

    /// Replays the next block.
    pub fn apply(&mut self, block: &Block) -> Result<(), NodeError> {
        self.inner.report.height = block.height;
        self.inner.replay_block(block)
    }

    /// Checks the invariants and every account's totals.
    pub fn check_totals(&mut self) {
        self.inner.check_totals();
    }

    /// Names a part in which a checkpoint differs. Its snapshot must be at [`Self::height`].
    pub fn difference_from(
        &mut self,
        checkpoint: StagedCheckpoint,
    ) -> Result<Option<&'static str>, NodeError> {
        let has_same_rows = self.has_same_rows(&checkpoint.reader)?;
        let (replayed, mut stored) = (&mut self.inner.state, checkpoint.snapshot.state);
        let (expected, actual) = (replayed.snapshot(), stored.snapshot());
        self.compared_rows = replayed.ledger().rows();
        let parts = [
            (
                "transfers",
                has_same_rows && self.compared_rows == stored.ledger().rows(),
            ),
            (
                "accounts",
                expected.ledger().accounts().eq(actual.ledger().accounts()),
            ),
            ("holds", holds(expected.ledger()) == holds(actual.ledger())),
            ("users", replayed.access().encode() == stored.access().encode()),
            (
                "controls",
                replayed.controls().encode() == stored.controls().encode(),
            ),
        ];
        Ok(parts
            .into_iter()
            .find(|(_, is_equal)| !is_equal)
            .map(|(name, _)| name))
    }

    fn has_same_rows(&self, index: &Reader) -> Result<bool, NodeError> {
        let end = self.inner.state.ledger().rows().0;
        let mut filter = Filter {
            limit: EVENTS_PER_REQUEST_MAX as u32,
            order: Order::OldestFirst,
            after: self.compared_rows.0.checked_sub(1).map(RowNumber),
            ..Filter::default()
        };
        loop {
            let mut expected = self.inner.scratch_reader.query_transfers(&filter)?.items;
            let mut actual = index.query_transfers(&filter)?.items;
            // Either index may be ahead of the snapshot.
            expected.retain(|row| row.number.0 < end);
            actual.retain(|row| row.number.0 < end);
            match expected.last() {
                Some(last) if expected == actual => filter.after = Some(RowNumber(last.number.0)),
                _ => return Ok(expected == actual),
            }
        }
    }
}

fn holds(snapshot: &Snapshot) -> BTreeMap<u128, &Transfer> {
    snapshot.open_pendings().map(|hold| (hold.id.0, hold)).collect()
}
