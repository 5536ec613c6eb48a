//! Recognizes a row and its correction within one file, by the keys of [`crate::planning::corrections`].

use crate::planning::corrections::message_key;
use crate::planning::findings::Findings;
use crate::planning::identity::{PaymentAttributes, hash};
use crate::planning::sorter::{SortedRecords, Sorter};
use payment_model::uetr::uetr_reference;
use std::io;

#[derive(Default)]
pub(crate) struct CorrectedRows {
    /// Records of row number, key, variant, and whether the row is stored under one of its own ids. Rows with
    /// the same key conflict if their variants differ.
    rows: Sorter<4>,
}

impl CorrectedRows {
    pub(crate) fn add_row(&mut self, number: u64, facts: &PaymentAttributes, is_stored: bool) {
        if let Some(reference) = uetr_reference(&facts.references.uetr) {
            self.rows
                .push([number, hash(&reference), number, is_stored.into()]);
        }
        if let Some(key) = message_key(facts).filter(|_| !facts.references.payment_id().is_empty()) {
            // Equal payments may share an `EndToEndId`.
            let variant = hash(&(facts.content, facts.execution_date));
            self.rows.push([number, key, variant, is_stored.into()]);
        }
    }

    /// Records a finding for each row that conflicts with a stored row, or else with an earlier one. `claimed`
    /// comes from [`Findings::take_claimed`].
    pub(crate) fn finish(self, claimed: &SortedRecords<4>, findings: &mut Findings) -> io::Result<()> {
        let (mut claimed, mut matched) = (claimed.reader()?, Sorter::<1>::default());
        while let Some([.., row]) = claimed.read()? {
            matched.push([row]);
        }
        let (rows, matched) = (self.rows.finish()?, matched.finish()?);
        let (mut rows, mut matched) = (rows.reader()?, matched.reader()?);
        let mut by_key = Sorter::<4>::default();
        while let Some(&[row, ..]) = rows.peek() {
            let is_matched = matched.next_with_key(row)?.is_some();
            while let Some([_, key, variant, is_stored]) = rows.next_with_key(row)? {
                by_key.push([key, u64::from(is_stored == 0 && !is_matched), row, variant]);
            }
        }
        let by_key = by_key.finish()?;
        let mut by_key = by_key.reader()?;
        while let Some([key, _, original_row, original_variant]) = by_key.read()? {
            while let Some([_, _, row, variant]) = by_key.next_with_key(key)? {
                if variant != original_variant {
                    findings.record_original_row(row, original_row);
                }
            }
        }
        Ok(())
    }
}
