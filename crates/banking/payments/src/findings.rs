//! The planning results for each row, kept on disk until the rows are booked.

use crate::fingerprint::MatchedTransfer;
use crate::resolve::{IdConflict, UnusedId};
use crate::sorter::{MergeReader, SortedRecords, Sorter};
use std::io;

/// How a row relates to a transfer in the ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Relation {
    /// The transfer was created from this very row, by an earlier import.
    AlreadyStored,
    /// The transfer has the row's content, but different references.
    Duplicate,
    /// The transfer has the row's reference, debtor and day, but a different creditor or amount.
    Changed,
}

const KIND_UNUSED_ID: u64 = 3;

/// The findings for one row. A row without findings is new and uses its primary id.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RowFindings {
    pub(crate) already_stored: Option<MatchedTransfer>,
    pub(crate) duplicate_of: Option<MatchedTransfer>,
    pub(crate) changed_from: Option<MatchedTransfer>,
    pub(crate) unused_id: UnusedId,
}

#[derive(Default)]
pub(crate) struct Findings(Sorter<5>);

impl Findings {
    pub(crate) fn record_relation(&mut self, row: u64, relation: Relation, transfer: MatchedTransfer) {
        let [high, low, timestamp] = transfer.to_words();
        self.0.push([row, relation as u64, high, low, timestamp]);
    }

    pub(crate) fn record_unused_id(&mut self, row: u64, unused_id: UnusedId) {
        if unused_id != UnusedId::default() {
            let obstacle = unused_id.conflict.map_or(u64::MAX, |obstacle| obstacle as u64);
            self.0.push([
                row,
                KIND_UNUSED_ID,
                unused_id.attempt.into(),
                obstacle,
                unused_id.is_primary_id_taken.into(),
            ]);
        }
    }

    pub(crate) fn finish(self) -> io::Result<SortedRecords<5>> {
        self.0.finish()
    }
}

impl RowFindings {
    /// Reads the findings for one row. Rows must be read in ascending order.
    pub(crate) fn read(reader: &mut MergeReader<'_, 5>, row: u64) -> io::Result<Self> {
        let mut findings = Self::default();
        while let Some([_, kind, a, b, c]) = reader.next_with_key(row)? {
            if kind == KIND_UNUSED_ID {
                let obstacles = [
                    IdConflict::Cancelled,
                    IdConflict::LegacyRejection,
                    IdConflict::DifferentEndToEndId,
                ];
                findings.unused_id = UnusedId {
                    attempt: a as u32,
                    conflict: obstacles.get(b as usize).copied(),
                    is_primary_id_taken: c != 0,
                };
            } else {
                let relations = [
                    &mut findings.already_stored,
                    &mut findings.duplicate_of,
                    &mut findings.changed_from,
                ];
                relations[kind as usize].get_or_insert(MatchedTransfer::from_words([a, b, c]));
            }
        }
        Ok(findings)
    }
}
