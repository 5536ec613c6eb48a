//! The last pass over a payment file: books its new payments and reports the outcome of every row.
//!
//! The planning pass has recorded how each row relates to the transfers in the ledger ([`RowFindings`]). For
//! each chunk of rows, this pass first sets the outcome of the rows that must not be sent (already booked,
//! suspected duplicates, not due yet), then books the rest, and then reports all rows in file order.

use crate::booking::accounts::{AccountCache, AccountOpener};
use crate::booking::import::describe_ledgers;
use crate::booking::submission::{Booking, Submission};
use crate::booking::{ImportFailure, ReportSink};
use crate::planning::FuturePaymentPolicy;
use crate::planning::findings::RowFindings;
use crate::planning::fingerprint::MatchedTransfer;
use crate::planning::options::ImportContext;
use crate::planning::outline::FileOutline;
use crate::planning::resolve::IdConflict;
use crate::planning::rows::{self, PaymentRow};
use crate::planning::sorter::SortedRecords;
use jiff::tz::TimeZone;
use ledger::LedgerId;
use payment_model::calendar::{Day, format_date_time, to_timestamp};
use payment_model::references::provided_id;
use payment_model::uetr::normalize_uetr;
use payment_model::{
    BatchReport, ImportReport, LedgerPort, Outcome, OutcomeCounts, PaymentFile, PaymentReport, PaymentsError,
    Progress, Reason, Stage, Suspicion, SuspicionKind,
};
use std::collections::HashSet;

pub(crate) struct BookingPass<'a> {
    context: &'a ImportContext<'a>,
    outline: &'a FileOutline,
    report: ImportReport,
    /// Counts for the current batch.
    batch_counts: OutcomeCounts,
    accounts: AccountCache,
    described_ledgers: HashSet<LedgerId>,
    /// Set if a ledger request failed after booking had started. The remaining rows are then reported as
    /// pending.
    booking_error: Option<PaymentsError>,
    has_started_booking: bool,
    /// This and the next two fields count rows that were sent although they equal an earlier row of the file,
    /// reuse another payment's reference, or are suspected duplicates. Each becomes a note in the report.
    identical_rows: RowCounter,
    reused_reference_rows: RowCounter,
    /// Undated rows that were already paid more than `undated_window_days` ago. They are not paid again, but
    /// may belong to a new payment run that reuses the same ids.
    undated_already_paid: RowCounter,
    invalid_uetrs: RowCounter,
}

/// Counts the rows that meet a condition, and remembers the line of the first.
#[derive(Default)]
struct RowCounter {
    count: u64,
    first_line: u64,
}

impl RowCounter {
    fn count_if(&mut self, condition: bool, line: u64) {
        if condition && self.count == 0 {
            self.first_line = line;
        }
        self.count += u64::from(condition);
    }

    fn to_note(&self, description: &str) -> Option<String> {
        let Self { count, first_line } = self;
        (*count > 0).then(|| format!("{count} {description}; the first is at line {first_line}"))
    }
}

fn describe_transfer(transfer: MatchedTransfer) -> String {
    let state = if transfer.is_scheduled {
        "scheduled for"
    } else {
        "booked at"
    };
    format!(
        "transfer {}, {state} {}",
        transfer.id,
        format_date_time(transfer.timestamp, &TimeZone::UTC)
    )
}

/// Returns the reason why an operator should review a row before it is paid.
fn find_suspicion(findings: &RowFindings) -> Option<(SuspicionKind, String)> {
    // A cancelled or reversed payment may have been replaced since, and the operator must know before confirming.
    let advice = || match findings.corrected_from.or(findings.duplicate_of) {
        Some(transfer) => format!(
            "it may have been replaced by {}; to pay both, confirm this one",
            describe_transfer(transfer)
        ),
        None => "unless it was paid in another way, confirm it to pay it".to_owned(),
    };
    if let (Some(row), None | Some(IdConflict::LegacyRejection)) =
        (findings.original_row, findings.unused_id.conflict)
    {
        let text = format!(
            "payment {row} of this file has the same UETR, or the same message or batch id, payment id, \
             creditor and amount; to pay both, confirm this one"
        );
        return Some((SuspicionKind::Changed, text));
    }
    Some(match (findings.unused_id.conflict, findings.duplicate_of, findings.changed_from) {
        (Some(IdConflict::Cancelled), ..) => {
            (SuspicionKind::Cancelled, format!("the payment was scheduled and then cancelled; {}", advice()))
        }
        (Some(IdConflict::Reversed), ..) => {
            (SuspicionKind::Cancelled, format!("the payment was booked and then reversed; {}", advice()))
        }
        (Some(IdConflict::DifferentEndToEndId), ..) => {
            (SuspicionKind::Duplicate, "a payment with the same id, debtor, creditor, amount and day was booked with a different end-to-end id".to_owned())
        }
        (Some(IdConflict::EarlierRun), ..) => {
            (SuspicionKind::Duplicate, "another file paid an undated payment with the same id, amount and text some time ago; if this is a new one, confirm it".to_owned())
        }
        (Some(IdConflict::Unreadable), ..) => {
            (SuspicionKind::Changed, format!("an equal payment with the same id was scheduled before; {}", advice()))
        }
        (_, Some(transfer), _) => {
            (SuspicionKind::Duplicate, format!("the debtor, creditor, amount and day match {}", describe_transfer(transfer)))
        }
        (_, _, Some(transfer)) => {
            let text = format!(
                "the file was changed: {} has the same reference, debtor and day, but a different creditor \
                 or amount; to pay both, confirm this one",
                describe_transfer(transfer)
            );
            (SuspicionKind::Changed, text)
        }
        _ => {
            let text = format!(
                "the payment was sent before: {} has the same UETR, or the same message or batch id, payment \
                 id, creditor and amount; to pay both, confirm this one",
                describe_transfer(findings.corrected_from?)
            );
            (SuspicionKind::Changed, text)
        }
    })
}

/// Sets the outcome of a row that the ledger already has.
pub(crate) fn mark_already_stored(
    context: &ImportContext<'_>,
    row: &mut PaymentRow,
    transfer: MatchedTransfer,
) {
    row.transfer_id = Some(transfer.id);
    row.set_outcome(match transfer.is_scheduled {
        true => Outcome::AlreadyScheduled(context.calendar.date_at(to_timestamp(transfer.timestamp))),
        false => Outcome::AlreadySettled,
    });
}

impl<'a> BookingPass<'a> {
    pub(crate) fn new(
        context: &'a ImportContext<'a>,
        outline: &'a FileOutline,
        report: ImportReport,
    ) -> Self {
        Self {
            context,
            outline,
            report,
            batch_counts: OutcomeCounts::default(),
            accounts: AccountCache::default(),
            described_ledgers: HashSet::new(),
            booking_error: None,
            has_started_booking: false,
            identical_rows: RowCounter::default(),
            reused_reference_rows: RowCounter::default(),
            undated_already_paid: RowCounter::default(),
            invalid_uetrs: RowCounter::default(),
        }
    }

    pub(crate) fn run(
        mut self,
        file: &mut dyn PaymentFile,
        findings: &SortedRecords<5>,
        port: &mut dyn LedgerPort,
        progress: &mut dyn FnMut(Progress),
        sink: &mut dyn ReportSink,
    ) -> Result<ImportReport, ImportFailure> {
        let mut findings_reader = findings.reader().map_err(PaymentsError::from)?;
        rows::for_each_chunk(self.context, self.outline, file, &mut |mut chunk| {
            self.check_budget()?;
            let mut submissions = Vec::new();
            for (index, row) in chunk.iter_mut().enumerate() {
                let findings = RowFindings::read(&mut findings_reader, row.number)?;
                self.screen_row(row, &findings);
                submissions.extend(row.bookable.is_some().then_some(Submission {
                    row: index,
                    unused_id: findings.unused_id,
                }));
            }
            if self.booking_error.is_none()
                && let Err(error) = self.book_chunk(&mut chunk, submissions, port)
            {
                if !self.has_started_booking {
                    return Err(error);
                }
                self.booking_error = Some(error);
            }
            chunk.into_iter().try_for_each(|row| self.report_row(row, sink))?;
            progress(Progress {
                stage: Stage::Booking,
                done: self.report.totals.total(),
                total: self.outline.row_count,
            });
            Ok(())
        })?;
        let notes = [
            self.undated_already_paid.to_note(
                "undated payments were paid some time ago under the same ids and texts, and were not paid again (a new run needs a new \
                 batch_id)",
            ),
            self.identical_rows.to_note("payments are identical to an earlier one in the file, and were also paid"),
            self.reused_reference_rows.to_note("payments reuse the reference of an earlier payment, and were paid separately"),
            self.invalid_uetrs.to_note("payments have a uetr that is not a valid UUID, so it cannot reveal a correction"),
        ];
        self.report.accounts_opened = self.accounts.opened_count;
        self.report
            .notes
            .extend(self.accounts.notes.into_iter().chain(notes.into_iter().flatten()));
        match self.booking_error {
            None => Ok(self.report),
            Some(error) => Err(ImportFailure {
                error,
                report: Some(Box::new(self.report)),
            }),
        }
    }

    /// A dry run stops at once. An import that has booked stops booking, and still reports every row.
    fn check_budget(&mut self) -> Result<(), PaymentsError> {
        let is_changing =
            budget::Allowance::current().is_some_and(|it| it.phase() == budget::Phase::Changing);
        match budget::reserve(0) {
            Err(refusal) if is_changing && self.has_started_booking => {
                self.booking_error.get_or_insert(refusal.into());
                Ok(())
            }
            result => Ok(result?),
        }
    }

    /// Sets the outcome of a row that must not be sent to the ledger: one that is already stored, needs an
    /// operator's approval, or is not due yet. Any other row stays bookable.
    fn screen_row(&mut self, row: &mut PaymentRow, findings: &RowFindings) {
        let ImportContext {
            options, calendar, ..
        } = self.context;
        let Some(bookable) = &row.bookable else { return };
        let future_due = bookable.future_due;
        if let Some(transfer) = findings.already_stored {
            let (attributes, booked_day) = (
                &bookable.identity.attributes,
                Day::from_date(calendar.date_at(to_timestamp(transfer.timestamp))),
            );
            let is_undated_and_old = attributes.execution_date.or(attributes.file_created).is_none()
                && !calendar.is_within_undated_window(booked_day, attributes.comparison_date());
            self.undated_already_paid
                .count_if(is_undated_and_old, row.payment.line);
            return mark_already_stored(self.context, row, transfer);
        }
        if let Some((path, reason, text)) =
            self.outline
                .branches
                .conflict(&row.batch, &row.payment, &bookable.plan)
        {
            return row.refuse(path, reason, text);
        }
        if findings.unused_id.conflict == Some(IdConflict::LegacyRejection)
            && !options.retry_legacy_rejections
        {
            let text = "an earlier version rejected this payment and asked for it to be resent under a new \
                        id; if it was never resent, use --retry-refused to pay it";
            return row.refuse("", Reason::Narrative, text.to_owned());
        }
        if let Some((kind, text)) = find_suspicion(findings) {
            let is_confirmed = options
                .confirmations
                .iter()
                .any(|confirmation| confirmation.covers(self.outline.confirmation_code, row.number, kind));
            row.suspicion = Some(Suspicion {
                kind,
                text: text.clone(),
                is_confirmed,
            });
            if !is_confirmed {
                let reason = if kind == SuspicionKind::Cancelled {
                    Reason::Narrative
                } else {
                    Reason::Duplicate
                };
                return row.refuse("", reason, text);
            }
        }
        match (future_due, options.future_payments) {
            (Some(due), FuturePaymentPolicy::Wait) => row.set_outcome(Outcome::NotDue(due.date)),
            (Some(due), FuturePaymentPolicy::Refuse) => {
                let text = format!(
                    "is not due before {}: import the file again then, or use --later",
                    calendar.format_due(due)
                );
                row.refuse("ReqdExctnDt", Reason::InvalidDate, text);
            }
            _ => {}
        }
    }

    /// Prepares the ledgers and accounts, rejects the rows whose accounts are unusable or lack funds, and
    /// books the rest.
    fn book_chunk(
        &mut self,
        rows: &mut [PaymentRow],
        mut submissions: Vec<Submission>,
        port: &mut dyn LedgerPort,
    ) -> Result<(), PaymentsError> {
        if submissions.is_empty() {
            return Ok(());
        }
        let plans = || rows.iter().filter_map(|row| Some(&row.bookable.as_ref()?.plan));
        let ledgers = plans().map(|plan| plan.transfer.ledger);
        let new_ledgers: Vec<LedgerId> = ledgers.filter(|it| self.described_ledgers.insert(*it)).collect();
        describe_ledgers(self.context.mapping, port, new_ledgers)?;
        self.accounts.load_and_open(
            port,
            plans().flat_map(|plan| [&plan.debit, &plan.credit]),
            AccountOpener::Payment,
        )?;
        self.accounts
            .load_overdrafts(port, plans().map(|plan| (plan.debit.id(), plan.transfer.amount)))?;
        submissions.retain(|submission| {
            let row = &mut rows[submission.row];
            let Some(bookable) = &row.bookable else {
                return false;
            };
            row.transfer_id = Some(bookable.identity.id_for_attempt(submission.unused_id.attempt));
            let (debit, credit) = (&bookable.plan.debit, &bookable.plan.credit);
            let account_check = match bookable.future_due {
                Some(_) => self.accounts.usable_pair(debit, credit).map(drop),
                None => self
                    .accounts
                    .reserve(debit, credit, bookable.plan.transfer.amount),
            };
            if let Err((reason, text)) = account_check {
                row.refuse("", reason, text);
                return false;
            }
            let line = row.payment.line;
            self.identical_rows
                .count_if(bookable.identity.repeat_rank > 0, line);
            self.reused_reference_rows
                .count_if(submission.unused_id.is_primary_id_taken, line);
            true
        });
        Booking {
            context: self.context,
            outline: self.outline,
            rows,
            has_booked: &mut self.has_started_booking,
        }
        .book(&submissions, &self.accounts, port)
    }

    fn report_row(&mut self, row: PaymentRow, sink: &mut dyn ReportSink) -> Result<(), PaymentsError> {
        let PaymentRow { payment, batch, .. } = row;
        let has_invalid_uetr =
            provided_id(payment.uetr.as_deref()).is_some_and(|text| normalize_uetr(text).is_none());
        self.invalid_uetrs.count_if(has_invalid_uetr, payment.line);
        let outcome = row.outcome.unwrap_or(Outcome::Pending);
        self.batch_counts.record(&outcome);
        self.report.totals.record(&outcome);
        sink.add_payment(PaymentReport {
            number: row.number,
            line: payment.line,
            instruction_id: payment.instruction_id,
            end_to_end_id: payment.end_to_end_id,
            uetr: payment.uetr,
            debtor: batch.debtor_account.account.clone(),
            creditor: payment.creditor_account.account,
            debtor_name: batch.debtor.name.clone(),
            creditor_name: payment.creditor.name,
            amount: payment.amount,
            currency: payment.currency,
            transfer_id: row.transfer_id,
            suspicion: row.suspicion,
            outcome,
        })?;
        match row.completed_batch {
            Some(batch) => sink.end_batch(BatchReport {
                totals: std::mem::take(&mut self.batch_counts),
                ..batch
            }),
            None => Ok(()),
        }
    }
}
