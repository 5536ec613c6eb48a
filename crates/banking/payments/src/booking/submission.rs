//! Sends the transfers of one chunk and handles the ledger's replies.
//!
//! A row is sent only if its accounts can accept it and its id was unused, so a rejection indicates a
//! concurrent change.

use crate::booking::accounts::AccountCache;
use crate::booking::run::mark_already_stored;
use crate::planning::id_prefix::{IdPrefix, IndependentPayments};
use crate::planning::identity::failure_marker_id;
use crate::planning::metadata::{add_file_code, build_metadata};
use crate::planning::options::ImportContext;
use crate::planning::outline::FileOutline;
use crate::planning::resolve::{Resolution, RowToResolve, UnusedId, resolve_ids};
use crate::planning::rows::PaymentRow;
use ledger::{Amount, CreateTransferResult, TimestampNs, Transfer, TransferFlags};
use payment_model::calendar::{encode_date, to_ledger_time};
use payment_model::port::{check_result_count, split_requests};
use payment_model::{LedgerPort, NewTransfer, Outcome, PaymentsError, Reason, ReviewState, rejection_reason};
use std::collections::BTreeMap;

/// A row that is about to be sent to the ledger.
#[derive(Clone, Copy)]
pub(crate) struct Submission {
    /// The row's index in the chunk.
    pub(crate) row: usize,
    pub(crate) unused_id: UnusedId,
}

pub(crate) struct Booking<'b> {
    pub(crate) context: &'b ImportContext<'b>,
    pub(crate) outline: &'b FileOutline,
    pub(crate) rows: &'b mut [PaymentRow],
    /// Set before the first transfer is sent.
    pub(crate) has_booked: &'b mut bool,
}

impl Booking<'_> {
    /// Books the rows in the given order.
    pub(crate) fn book(
        mut self,
        submissions: &[Submission],
        accounts: &AccountCache,
        ledger: &mut dyn LedgerPort,
    ) -> Result<(), PaymentsError> {
        let (mut group, mut start) = (IndependentPayments::default(), 0);
        for (index, submission) in submissions.iter().enumerate() {
            if let Some(row) = &self.rows[submission.row].bookable
                && row.future_due.is_none()
                && let Ok([payer, payee]) = accounts.usable_pair(&row.plan.debit, &row.plan.credit)
                && group.add(row.identity.prefix, &payer, &payee)
            {
                self.book_group(&submissions[start..index], ledger)?;
                start = index;
            }
        }
        self.book_group(&submissions[start..], ledger)
    }

    fn book_group(
        &mut self,
        submissions: &[Submission],
        ledger: &mut dyn LedgerPort,
    ) -> Result<(), PaymentsError> {
        let conflicting_rows = self.send(submissions, ledger)?;
        // The id of a row's first attempt may have been taken by another payer's concurrent import, or by a
        // transfer hidden from this caller.
        let candidates = conflicting_rows
            .iter()
            .filter_map(|index| self.rows[*index].bookable.as_ref());
        let candidates: Vec<_> = candidates
            .map(|bookable| RowToResolve {
                identity: &bookable.identity,
                min_attempt: 1,
                file_code: self.outline.confirmation_code,
            })
            .collect();
        let resolutions = resolve_ids(self.context, &candidates, ledger)?;
        let mut retries = Vec::new();
        for (row, resolution) in conflicting_rows.into_iter().zip(resolutions) {
            match resolution {
                Resolution::AlreadyStored(transfer) => {
                    mark_already_stored(self.context, &mut self.rows[row], transfer)
                }
                Resolution::Unused(unused_id) => retries.push(Submission { row, unused_id }),
            }
        }
        self.send(&retries, ledger).map(drop)
    }

    /// Sends the rows, and returns those whose first-attempt id turned out to be taken.
    fn send(
        &mut self,
        submissions: &[Submission],
        ledger: &mut dyn LedgerPort,
    ) -> Result<Vec<usize>, PaymentsError> {
        let mut transfers: Vec<NewTransfer> = submissions
            .iter()
            .filter_map(|submission| self.build_transfer(*submission))
            .collect();
        check_result_count("payments", submissions.len(), transfers.len())?;
        let submissions = self.without_card_numbers(submissions, &mut transfers, ledger);
        let submissions = self.without_waiting(&submissions, &mut transfers, ledger)?;
        let (mut conflicting_rows, mut markers, mut remaining) = (Vec::new(), Vec::new(), submissions.iter());
        for request in split_requests(&transfers, |new_transfer| new_transfer.metadata.as_deref()) {
            *self.has_booked = true;
            let replies = ledger.create_transfers(request)?;
            check_result_count("transfers", request.len(), replies.len())?;
            for ((new_transfer, reply), submission) in request.iter().zip(replies).zip(&mut remaining) {
                use CreateTransferResult as R;
                let row = &mut self.rows[submission.row];
                row.transfer_id = Some(new_transfer.transfer.id);
                let is_id_taken = reply.result == R::IdAlreadyFailed
                    || reply.result.name().starts_with("exists_with_different");
                match (
                    reply.result,
                    row.bookable.as_ref().and_then(|bookable| bookable.future_due),
                ) {
                    (R::Created, None) => row.set_outcome(Outcome::Settled),
                    (R::Exists, None) => row.set_outcome(Outcome::AlreadySettled),
                    (R::Created, Some(due)) => row.set_outcome(Outcome::Scheduled(due.date)),
                    (R::Exists, Some(due)) => row.set_outcome(Outcome::AlreadyScheduled(due.date)),
                    _ if reply.is_refused_by_control() => {
                        row.refuse("", Reason::Narrative, control_refusal(new_transfer));
                    }
                    _ if is_id_taken && submission.unused_id.attempt == 0 => {
                        conflicting_rows.push(submission.row)
                    }
                    (result, _) => {
                        if result.burns_id()
                            && let Some(bookable) = &row.bookable
                        {
                            markers.extend(failure_marker(bookable.identity.prefix, &new_transfer.transfer));
                        }
                        let (reason, text) =
                            rejection_reason(result).unwrap_or((Reason::Narrative, String::new()));
                        row.refuse("", reason, text);
                    }
                }
            }
        }
        for request in split_requests(&markers, |_| None) {
            ledger.create_transfers(request)?;
        }
        Ok(conflicting_rows)
    }

    /// Refuses the rows that the ledger is known to refuse for a card number, and removes their transfers.
    fn without_card_numbers(
        &mut self,
        submissions: &[Submission],
        transfers: &mut Vec<NewTransfer>,
        ledger: &mut dyn LedgerPort,
    ) -> Vec<Submission> {
        let refused = ledger.refused_fields(transfers);
        let mut remaining = Vec::with_capacity(submissions.len());
        for (submission, NewTransfer { transfer, .. }) in submissions.iter().zip(&*transfers) {
            match refused.get(&transfer.id) {
                Some(field) => self.rows[submission.row].refuse(
                    "",
                    Reason::Narrative,
                    format!("{field} holds a card number"),
                ),
                None => remaining.push(*submission),
            }
        }
        transfers.retain(|it| !refused.contains_key(&it.transfer.id));
        remaining
    }

    /// Removes the rows that a review holds back, together with their transfers.
    fn without_waiting(
        &mut self,
        submissions: &[Submission],
        transfers: &mut Vec<NewTransfer>,
        ledger: &mut dyn LedgerPort,
    ) -> Result<Vec<Submission>, PaymentsError> {
        let mut waiting = BTreeMap::new();
        for request in split_requests(transfers, |new_transfer| new_transfer.metadata.as_deref()) {
            *self.has_booked = true;
            waiting.append(&mut ledger.hold_for_review(request)?);
        }
        let mut remaining = Vec::with_capacity(submissions.len());
        for (submission, NewTransfer { transfer, .. }) in submissions.iter().zip(&*transfers) {
            let row = &mut self.rows[submission.row];
            match waiting.get(&transfer.id) {
                Some(ReviewState::Waiting) => {
                    row.transfer_id = Some(transfer.id);
                    row.set_outcome(Outcome::Waiting);
                }
                Some(ReviewState::Duplicate) => row.refuse(
                    "",
                    Reason::Duplicate,
                    "a payment with this id, or these accounts and this amount, waits for approval"
                        .to_owned(),
                ),
                None => remaining.push(*submission),
            }
        }
        transfers.retain(|it| !waiting.contains_key(&it.transfer.id));
        Ok(remaining)
    }

    fn build_transfer(&self, submission: Submission) -> Option<NewTransfer> {
        let row = &self.rows[submission.row];
        let bookable = row.bookable.as_ref()?;
        let facts = &bookable.identity.attributes;
        let mut transfer = Transfer {
            id: bookable.identity.id_for_attempt(submission.unused_id.attempt),
            user_data_32: facts.execution_date.map_or(0, encode_date),
            ..bookable.plan.transfer
        };
        if let Some(due) = bookable.future_due {
            transfer.flags |= TransferFlags::SCHEDULED;
            transfer.timestamp = to_ledger_time(due.at);
        }
        let mut metadata = build_metadata(row.view(self.outline), facts.file_created);
        if facts.execution_date.or(facts.file_created).is_none() {
            add_file_code(&mut metadata, self.outline.confirmation_code);
        }
        Some(NewTransfer {
            transfer,
            metadata: Some(metadata),
        })
    }
}

/// A reply does not say which control has refused a payment.
fn control_refusal(refused: &NewTransfer) -> String {
    let metadata = refused.metadata.as_deref().unwrap_or_default();
    let text = "the bank's controls refused this payment";
    match card_numbers::fields_in_metadata(metadata.as_bytes()).first() {
        Some(field) => format!("{text}; {field} holds a card number"),
        None => text.to_owned(),
    }
}

/// Builds a marker for a failed id: a zero-amount hold and its void. Without one, the next import takes a failure of unknown
/// reason for a rejection by release `790cf8f`, and does not pay. The ledger records the reason, but hides it from a caller
/// whom policies restrict when its bounded search of the journal misses the attempt.
fn failure_marker(prefix: IdPrefix, failed: &Transfer) -> [NewTransfer; 2] {
    let id = failure_marker_id(prefix, failed.id);
    let hold = Transfer {
        id,
        amount: Amount(0),
        user_data_128: 0,
        user_data_64: 0,
        user_data_32: 0,
        flags: TransferFlags::PENDING | TransferFlags::LINKED,
        timestamp: TimestampNs(0),
        ..*failed
    };
    let void = Transfer {
        id: failure_marker_id(prefix, id),
        pending_id: id,
        flags: TransferFlags::VOID_PENDING_TRANSFER,
        ..hold
    };
    [hold, void].map(|transfer| NewTransfer {
        transfer,
        metadata: None,
    })
}
