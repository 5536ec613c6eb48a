//! Recognizes a payment that is sent again with another date, currency or debtor.
//!
//! Rows and transfers are reduced to keys that such a correction leaves unchanged. Candidates are found through
//! the indexed `user_data_128` and `user_data_64`, which every release has written. A transfer that one row of
//! the file already accounts for says nothing about the other rows.

use crate::planning::findings::{Findings, Relation};
use crate::planning::fingerprint::MatchedTransfer;
use crate::planning::identity::{PaymentAttributes, hash};
use crate::planning::options::ImportContext;
use crate::planning::rows::BookableRow;
use crate::planning::sorter::{SortedRecords, Sorter};
use ledger::{Transfer, TransferFlags};
use payment_model::calendar::{Calendar, Day};
use payment_model::port::HISTORY_VALUES_MAX;
use payment_model::uetr::{spelling_references, uetr_reference};
use payment_model::{HistoryKey, HistoryQuery, LedgerPort, PaymentsError, StoredTransfer};

/// The key of the message id, payment id, creditor and amount.
pub(crate) fn message_key(facts: &PaymentAttributes) -> Option<u64> {
    let references = &facts.references;
    let message = references.message_id();
    (!message.is_empty()).then(|| hash(&(message, references.payment_id(), facts.creditor_and_amount)))
}

/// The key of the content and the text. Without a text, the payment id takes its place.
fn text_key(facts: &PaymentAttributes) -> u64 {
    match facts.remittance.as_str() {
        "" => hash(&(facts.content, facts.references.payment_id())),
        text => hash(&(facts.content, text)),
    }
}

#[derive(Default)]
pub(crate) struct Corrections {
    /// Records of key and row number.
    rows: Sorter<2>,
    /// Records of transfer (three words), key, and whether the key is a [`text_key`].
    transfers: Sorter<5>,
    has_late_payments: bool,
    /// The `user_data_128` and `user_data_64` values to look up, as high and low words.
    payment_references: Sorter<2>,
    file_references: Sorter<2>,
    last_file_reference: u64,
}

impl Corrections {
    /// The same transfer may be added more than once.
    pub(crate) fn add_transfer(
        &mut self,
        transfer: &Transfer,
        facts: &PaymentAttributes,
        is_scheduled: bool,
    ) {
        let [high, low, timestamp] = MatchedTransfer::new(transfer, is_scheduled).to_words();
        // `user_data_128` survives the erasure of the metadata.
        let reference = uetr_reference(&facts.references.uetr).unwrap_or(transfer.user_data_128);
        let uetr_key = (reference != 0).then(|| hash(&reference));
        for key in uetr_key.into_iter().chain(message_key(facts)) {
            self.transfers.push([high, low, timestamp, key, 0]);
        }
    }

    /// Adds an undated payment that was booked recently, but whose file was created too far from this one for the
    /// comparison by day. Must be called before any row is added.
    pub(crate) fn add_if_paid_late(
        &mut self,
        transfer: MatchedTransfer,
        facts: &PaymentAttributes,
        undated_day: Day,
        calendar: &Calendar,
    ) {
        let is_booked_near =
            |day: Day| calendar.is_within_undated_window(Day::from_date(facts.recorded_on), day);
        if facts.execution_date.is_none()
            && !calendar.is_within_undated_window(facts.comparison_date(), undated_day)
            && (is_booked_near(undated_day) || is_booked_near(Day::from_date(calendar.today())))
        {
            let [high, low, timestamp] = transfer.to_words();
            self.transfers.push([high, low, timestamp, text_key(facts), 1]);
            self.has_late_payments = true;
        }
    }

    /// Adds a row that is not stored under any of its own ids.
    pub(crate) fn add_row(&mut self, number: u64, row: &BookableRow, calendar: &Calendar) {
        let (facts, transfer) = (&row.identity.attributes, &row.plan.transfer);
        if let Some(references) = spelling_references(&facts.references.uetr) {
            for value in references.chain([transfer.user_data_128]) {
                self.rows.push([hash(&value), number]);
                self.payment_references.push([(value >> 64) as u64, value as u64]);
            }
        }
        if let Some(key) = message_key(facts) {
            self.rows.push([key, number]);
            if self.last_file_reference != transfer.user_data_64 {
                self.last_file_reference = transfer.user_data_64;
                self.file_references.push([0, transfer.user_data_64]);
            }
        }
        let is_recent =
            |date| calendar.is_within_undated_window(Day::from_date(date), Day::from_date(calendar.today()));
        if self.has_late_payments && facts.execution_date.is_none_or(is_recent) {
            self.rows.push([text_key(facts), number]);
        }
    }

    /// Reads the booked transfers of any debtor, day and currency that carry the rows' references. The scheduled ones
    /// were added with the debtors' history.
    fn load_candidates(
        &mut self,
        context: &ImportContext<'_>,
        port: &mut dyn LedgerPort,
    ) -> Result<(), PaymentsError> {
        if self.payment_references.is_empty() && self.file_references.is_empty() {
            return Ok(());
        }
        let lookups = [
            (
                HistoryKey::PaymentReference,
                std::mem::take(&mut self.payment_references).finish()?,
            ),
            (
                HistoryKey::FileReference,
                std::mem::take(&mut self.file_references).finish()?,
            ),
        ];
        let mut add = |stored: StoredTransfer| {
            if !stored
                .transfer
                .flags
                .intersects(TransferFlags::PENDING | TransferFlags::VOID_PENDING_TRANSFER)
                && let Some(facts) =
                    PaymentAttributes::from_stored(context.mapping, &context.calendar, &stored)
            {
                self.add_transfer(&stored.transfer, &facts, false);
            }
        };
        for (key, records) in lookups {
            let (mut records, mut values) = (records.reader()?, Vec::new());
            while let Some([high, low]) = records.read()? {
                if records.peek() != Some(&[high, low]) {
                    values.push(u128::from(high) << 64 | u128::from(low));
                }
                if values.len() == HISTORY_VALUES_MAX || records.peek().is_none() {
                    port.visit_histories(&HistoryQuery::ALL, key, &values, &mut add)?;
                    values.clear();
                }
            }
        }
        Ok(())
    }

    /// Records a finding for each row that shares a key with a transfer outside of `claimed`, which comes from
    /// [`Findings::take_claimed`].
    pub(crate) fn finish(
        mut self,
        context: &ImportContext<'_>,
        port: &mut dyn LedgerPort,
        claimed: &SortedRecords<4>,
        findings: &mut Findings,
    ) -> Result<(), PaymentsError> {
        self.load_candidates(context, port)?;
        if self.rows.is_empty() || self.transfers.is_empty() {
            return Ok(());
        }
        let transfers = self.transfers.finish()?;
        let (mut transfers, mut claimed) = (transfers.reader()?, claimed.reader()?);
        let mut unclaimed = Sorter::<5>::default();
        while let Some([high, low, timestamp, key, is_text_key]) = transfers.read()? {
            while claimed
                .peek()
                .is_some_and(|claim| (claim[0], claim[1]) < (high, low))
            {
                claimed.read()?;
            }
            if claimed.peek().is_none_or(|claim| claim[..2] != [high, low]) {
                unclaimed.push([key, is_text_key, high, low, timestamp]);
            }
        }
        let (unclaimed, rows) = (unclaimed.finish()?, self.rows.finish()?);
        let (mut unclaimed, mut rows) = (unclaimed.reader()?, rows.reader()?);
        while let Some([key, is_text_key, high, low, timestamp]) = unclaimed.read()? {
            let relation = if is_text_key == 0 {
                Relation::Corrected
            } else {
                Relation::Duplicate
            };
            while let Some([_, row]) = rows.next_with_key(key)? {
                findings.record_relation(row, relation, MatchedTransfer::from_words([high, low, timestamp]));
            }
        }
        Ok(())
    }
}
