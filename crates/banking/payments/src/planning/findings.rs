//! The planning results for each row, kept on disk until the rows are booked.

use crate::planning::fingerprint::MatchedTransfer;
use crate::planning::resolve::{IdConflict, UnusedId};
use crate::planning::sorter::{MergeReader, SortedRecords, Sorter};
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
    /// The transfer has the row's UETR, or its message id, payment id, creditor and amount.
    Corrected,
    /// The transfer was created from this row, and then refunded in full.
    Reversed,
}

const KIND_UNUSED_ID: u64 = 5;
const KIND_ORIGINAL_ROW: u64 = 6;

/// The findings for one row. A row without findings is new and uses its primary id.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RowFindings {
    pub(crate) already_stored: Option<MatchedTransfer>,
    pub(crate) duplicate_of: Option<MatchedTransfer>,
    pub(crate) changed_from: Option<MatchedTransfer>,
    pub(crate) corrected_from: Option<MatchedTransfer>,
    /// The number of the row of the same file that this row seems to correct.
    pub(crate) original_row: Option<u64>,
    reversed: Option<MatchedTransfer>,
    pub(crate) unused_id: UnusedId,
}

#[derive(Default)]
pub(crate) struct Findings {
    records: Sorter<5>,
    claimed: Sorter<4>,
}

impl Findings {
    pub(crate) fn record_relation(&mut self, row: u64, relation: Relation, transfer: MatchedTransfer) {
        let [high, low, timestamp] = transfer.to_words();
        self.records.push([row, relation as u64, high, low, timestamp]);
        if relation == Relation::AlreadyStored {
            self.claimed.push([high, low, timestamp, row]);
        }
    }

    /// Records that a row is stored under one of its own ids, and was not reversed.
    pub(crate) fn record_own_transfer(&mut self, row: u64, transfer: MatchedTransfer) {
        let [high, low, timestamp] = transfer.to_words();
        self.records
            .push([row, Relation::AlreadyStored as u64, high, low, timestamp]);
        self.claimed.push([high, low, timestamp, 0]);
    }

    /// Returns the transfers that were created from rows of this file. Each record has the transfer's three words,
    /// and then the row's number, or 0 if the transfer is known not to be reversed.
    pub(crate) fn take_claimed(&mut self) -> io::Result<SortedRecords<4>> {
        std::mem::take(&mut self.claimed).finish()
    }

    pub(crate) fn record_unused_id(&mut self, row: u64, unused_id: UnusedId) {
        if unused_id != UnusedId::default() {
            let obstacle = unused_id.conflict.map_or(u64::MAX, |obstacle| obstacle as u64);
            self.records.push([
                row,
                KIND_UNUSED_ID,
                unused_id.attempt.into(),
                obstacle,
                unused_id.is_primary_id_taken.into(),
            ]);
        }
    }

    pub(crate) fn record_original_row(&mut self, row: u64, original_row: u64) {
        self.records.push([row, KIND_ORIGINAL_ROW, original_row, 0, 0]);
    }

    pub(crate) fn finish(self) -> io::Result<SortedRecords<5>> {
        self.records.finish()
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
                    IdConflict::Reversed,
                    IdConflict::Unreadable,
                    IdConflict::EarlierRun,
                ];
                findings.unused_id = UnusedId {
                    attempt: a as u32,
                    conflict: obstacles.get(b as usize).copied(),
                    is_primary_id_taken: c != 0,
                };
            } else if kind == KIND_ORIGINAL_ROW {
                findings.original_row = Some(a);
            } else {
                let relations = [
                    &mut findings.already_stored,
                    &mut findings.duplicate_of,
                    &mut findings.changed_from,
                    &mut findings.corrected_from,
                    &mut findings.reversed,
                ];
                relations[kind as usize].get_or_insert(MatchedTransfer::from_words([a, b, c]));
            }
        }
        if findings.reversed.is_some() || findings.unused_id.conflict == Some(IdConflict::Reversed) {
            findings.already_stored = None;
            findings.unused_id.conflict = Some(IdConflict::Reversed);
        }
        Ok(findings)
    }
}
