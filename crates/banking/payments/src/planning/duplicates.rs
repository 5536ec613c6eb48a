//! Duplicate detection: compares the rows of a file with the ledger's payments as multisets.
//!
//! Each transfer matches at most one row with the same content and day. References and remittance texts only
//! decide which of several equal rows that is. Every step is a join of sorted streams, so memory use does not
//! grow with the number of payments.

use crate::planning::findings::{Findings, Relation};
use crate::planning::fingerprint::{
    ComparisonDay, Evidence, FINGERPRINT_WORDS, Fingerprint, MatchedTransfer,
};
use crate::planning::sorter::{MergeReader, Sorter};
use payment_model::calendar::Calendar;
use std::collections::BTreeMap;
use std::io;

type FingerprintSorter = Sorter<FINGERPRINT_WORDS>;

/// Collects both sides of the comparison.
#[derive(Default)]
pub(crate) struct Comparison {
    rows: FingerprintSorter,
    transfers: FingerprintSorter,
    /// One record per reference of each row: reference, day, content hash, partial hashes and position.
    row_references: Sorter<5>,
}

impl Comparison {
    /// The same transfer may be added more than once.
    pub(crate) fn add_transfer(&mut self, transfer: Fingerprint) {
        self.transfers
            .push(transfer.to_words(Some(Evidence::AllReferences)));
    }

    pub(crate) fn has_transfers(&self) -> bool {
        !self.transfers.is_empty()
    }

    pub(crate) fn add_row(&mut self, row: Fingerprint) {
        self.rows.push(row.to_words(Some(Evidence::AllReferences)));
        for reference in row.reference_keys.into_iter().filter(|key| *key != 0) {
            self.row_references.push([
                reference,
                row.comparison_day.to_word(),
                row.content_hash,
                row.creditor_amount_hash,
                row.row_number,
            ]);
        }
    }

    pub(crate) fn finish(self, calendar: &Calendar, findings: &mut Findings) -> io::Result<()> {
        let mut transfer_references = Sorter::default();
        let (mut rows, mut transfers) = (self.rows, self.transfers);
        let passes = [
            (Relation::AlreadyStored, Some(Evidence::EndToEndIdAndText)),
            (Relation::Duplicate, Some(Evidence::Text)),
            (Relation::Duplicate, None),
        ];
        for (relation, next_evidence) in passes {
            let (mut unpaired_rows, mut unpaired_transfers) =
                (FingerprintSorter::default(), FingerprintSorter::default());
            pair_by_key(rows, transfers, |row, transfer| match (row, transfer) {
                (Some(row), Some(transfer)) if row.transfer.id.0 == 0 => {
                    findings.record_relation(row.row_number, relation, transfer.transfer)
                }
                (Some(row), None) if row.transfer.id.0 == 0 => {
                    unpaired_rows.push(row.to_words(next_evidence))
                }
                (None, Some(transfer)) => {
                    unpaired_transfers.push(transfer.to_words(next_evidence));
                    for reference in transfer
                        .reference_keys
                        .into_iter()
                        .filter(|key| *key != 0 && relation == Relation::AlreadyStored)
                    {
                        let [high, low, timestamp] = transfer.transfer.to_words();
                        transfer_references.push([
                            reference,
                            transfer.comparison_day.to_word(),
                            transfer.content_hash,
                            transfer.creditor_amount_hash,
                            high,
                            low,
                            timestamp,
                        ]);
                    }
                }
                // The row is already in the ledger under its own id, so it needs no finding.
                _ => {}
            })?;
            (rows, transfers) = (unpaired_rows, unpaired_transfers);
        }
        pair_by_day(rows, transfers, calendar, findings)?;
        find_changed(self.row_references, transfer_references, calendar, findings)
    }
}

/// Pairs rows and transfers with equal content and key, one to one. Unpaired ones are visited alone.
fn pair_by_key(
    rows: FingerprintSorter,
    transfers: FingerprintSorter,
    mut visit: impl FnMut(Option<Fingerprint>, Option<Fingerprint>),
) -> io::Result<()> {
    let (rows, transfers) = (rows.finish()?, transfers.finish()?);
    let (mut rows, mut transfers) = (rows.reader()?, transfers.reader()?);
    let peek_key =
        |reader: &MergeReader<'_, FINGERPRINT_WORDS>| reader.peek().map(|words| (words[0], words[1]));
    while let Some(min_key) = peek_key(&rows).into_iter().chain(peek_key(&transfers)).min() {
        budget::checkpoint()?;
        let take_if_min =
            |reader: &mut MergeReader<'_, FINGERPRINT_WORDS>| match peek_key(reader) == Some(min_key) {
                true => reader.read().map(|words| words.map(Fingerprint::from_words)),
                false => Ok(None),
            };
        let (row, transfer) = (take_if_min(&mut rows)?, take_if_min(&mut transfers)?);
        let transfer_id_of = |words: &[u64; FINGERPRINT_WORDS]| Fingerprint::from_words(*words).transfer.id;
        while peek_key(&transfers) == Some(min_key)
            && transfer
                .is_some_and(|transfer| transfers.peek().map(transfer_id_of) == Some(transfer.transfer.id))
        {
            transfers.read()?;
        }
        visit(row, transfer);
    }
    Ok(())
}

/// Pairs the remaining rows and transfers of the same content whose days match. Dated rows choose first, and
/// prefer dated transfers.
fn pair_by_day(
    rows: FingerprintSorter,
    transfers: FingerprintSorter,
    calendar: &Calendar,
    findings: &mut Findings,
) -> io::Result<()> {
    let (rows, transfers) = (rows.finish()?, transfers.finish()?);
    let (mut rows, mut transfers) = (rows.reader()?, transfers.reader()?);
    while let Some(&[content, ..]) = rows.peek() {
        let mut unpaired: BTreeMap<ComparisonDay, (u64, MatchedTransfer)> = BTreeMap::new();
        while let Some(transfer) = transfers.next_with_key(content)?.map(Fingerprint::from_words) {
            unpaired
                .entry(transfer.comparison_day)
                .or_insert((0, transfer.transfer))
                .0 += 1;
        }
        while let Some(row) = rows.next_with_key(content)?.map(Fingerprint::from_words) {
            budget::checkpoint()?;
            let ranges = row.comparison_day.matching(calendar).into_iter();
            let day = ranges
                .flat_map(|days| unpaired.range(days))
                .find_map(|(day, (count, _))| (*count > 0).then_some(*day));
            if let Some((count, counterpart)) = day.and_then(|day| unpaired.get_mut(&day)) {
                *count -= 1;
                findings.record_relation(row.row_number, Relation::Duplicate, *counterpart);
            }
        }
    }
    Ok(())
}

/// The rows of one day that share a reference, and the transfers with that reference.
#[derive(Default)]
struct ReferenceGroup {
    row_count: u64,
    transfer_count: u64,
    /// The position of the first row. The two hashes below also describe that row.
    row_number: u64,
    content_hash: u64,
    creditor_amount_hash: u64,
    /// The first transfer with the reference, and the first that also has the row's creditor or amount.
    first_transfer: Option<MatchedTransfer>,
    first_similar: Option<MatchedTransfer>,
    has_same_content: bool,
}

/// Finds rows that have a transfer's reference and day, but different content. A reference shared by several
/// rows on the same day is ignored. If several transfers share it, one of them must also have the row's
/// creditor or amount.
fn find_changed(
    rows: Sorter<5>,
    transfers: Sorter<7>,
    calendar: &Calendar,
    findings: &mut Findings,
) -> io::Result<()> {
    let (rows, transfers) = (rows.finish()?, transfers.finish()?);
    let (mut rows, mut transfers) = (rows.reader()?, transfers.reader()?);
    while let Some(&[reference, ..]) = rows.peek() {
        let mut groups: BTreeMap<ComparisonDay, ReferenceGroup> = BTreeMap::new();
        while let Some([_, day_word, content_hash, creditor_amount_hash, row_number]) =
            rows.next_with_key(reference)?
        {
            groups
                .entry(ComparisonDay::from_word(day_word))
                .or_insert(ReferenceGroup {
                    row_number,
                    content_hash,
                    creditor_amount_hash,
                    ..ReferenceGroup::default()
                })
                .row_count += 1;
        }
        groups.retain(|_, group| group.row_count == 1);
        while let Some(
            [
                _,
                day_word,
                content_hash,
                creditor_amount_hash,
                high,
                low,
                timestamp,
            ],
        ) = transfers.next_with_key(reference)?
        {
            let transfer = Some(MatchedTransfer::from_words([high, low, timestamp]));
            budget::checkpoint()?;
            for days in ComparisonDay::from_word(day_word).matching(calendar) {
                for (_, group) in groups.range_mut(days) {
                    let differing_bits = group.creditor_amount_hash ^ creditor_amount_hash;
                    group.transfer_count += 1;
                    group.has_same_content |= group.content_hash == content_hash;
                    group.first_transfer = group.first_transfer.or(transfer);
                    group.first_similar = group
                        .first_similar
                        .or(transfer.filter(|_| differing_bits >> 32 == 0 || differing_bits << 32 == 0));
                }
            }
        }
        for group in groups.values().filter(|group| !group.has_same_content) {
            if let Some(transfer) = group
                .first_similar
                .or(group.first_transfer.filter(|_| group.transfer_count == 1))
            {
                findings.record_relation(group.row_number, Relation::Changed, transfer);
            }
        }
    }
    Ok(())
}
