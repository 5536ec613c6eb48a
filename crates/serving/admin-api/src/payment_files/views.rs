//! Converts import reports and receipts to responses.

use api::views::decimal64;
use api_types::payment_files::{
    FilePayment, FilePaymentOutcome, PaymentCounts, PaymentDetails, PaymentFileOutcome, ReceiptList,
    ReceiptPage, ReceiptStatus, ReceiptSummary,
};
use api_types::values::Decimal;
use gateway::{Filtered, PaymentOutcome, ReceiptEntry, UploadStatus, VisiblePayment, VisibleReceipt};
use ledger::LedgerDescription;
use payments::{ImportReport, Issue, Outcome, PaymentReport, format_minor};
use serde_json::Value;
use std::collections::BTreeMap;

/// How long after its deadline an upload may still store its receipt.
const RECEIPT_GRACE_NS: u64 = 60 * 1_000_000_000;

pub(super) fn payments_of(report: &ImportReport) -> impl Iterator<Item = &PaymentReport> {
    report.batches.iter().flat_map(|batch| &batch.payments)
}

pub(super) fn receipt_entry(payment: &PaymentReport) -> ReceiptEntry {
    let (outcome, remark) = match &payment.outcome {
        Outcome::Settled => (PaymentOutcome::Paid, None),
        Outcome::AlreadySettled => (PaymentOutcome::AlreadyPaid, None),
        Outcome::Scheduled(due) => (PaymentOutcome::Scheduled, Some(due.to_string())),
        Outcome::AlreadyScheduled(due) => (PaymentOutcome::AlreadyScheduled, Some(due.to_string())),
        Outcome::NotDue(due) => (PaymentOutcome::NotDue, Some(due.to_string())),
        Outcome::Refused(issues) => (
            PaymentOutcome::Refused,
            issues.first().map(|issue| issue.reason.code().to_owned()),
        ),
        Outcome::Waiting => (PaymentOutcome::Waiting, None),
        Outcome::Pending => (PaymentOutcome::Unknown, None),
    };
    let transfer_id = payment.transfer_id.filter(|_| outcome != PaymentOutcome::Refused);
    ReceiptEntry(
        payment.line as u32,
        outcome,
        transfer_id.map_or(0, |id| id.0),
        remark,
    )
}

pub(super) fn count_outcomes(report: &ImportReport) -> BTreeMap<PaymentOutcome, u32> {
    let mut counts = BTreeMap::new();
    for payment in payments_of(report) {
        *counts.entry(receipt_entry(payment).1).or_default() += 1;
    }
    counts
}

fn payment_counts(counts: &BTreeMap<PaymentOutcome, u32>) -> PaymentCounts {
    let count = |outcome| counts.get(&outcome).copied().unwrap_or(0);
    PaymentCounts {
        paid: count(PaymentOutcome::Paid),
        already_paid: count(PaymentOutcome::AlreadyPaid),
        scheduled: count(PaymentOutcome::Scheduled),
        already_scheduled: count(PaymentOutcome::AlreadyScheduled),
        not_due: count(PaymentOutcome::NotDue),
        refused: count(PaymentOutcome::Refused),
        unknown: count(PaymentOutcome::Unknown),
        waiting: counts.get(&PaymentOutcome::Waiting).copied(),
    }
}

pub(super) fn file_outcome(report: &ImportReport) -> PaymentFileOutcome {
    let file_note = |issue: &Issue| format!("the whole file: {} {}", issue.reason.code(), issue.text);
    PaymentFileOutcome {
        receipt_id: None,
        counts: payment_counts(&count_outcomes(report)),
        confirmation_code: format!("{:08x}", report.confirmation_code),
        notes: report
            .notes
            .iter()
            .cloned()
            .chain(report.issues.iter().map(file_note))
            .collect(),
        payments: payments_of(report).map(payment_from_report).collect(),
        status_report: None,
    }
}

fn file_payment(
    number: u32,
    ReceiptEntry(line, outcome, transfer_id, remark): ReceiptEntry,
    details: PaymentDetails,
) -> FilePayment {
    let (reason_code, due) = match outcome {
        PaymentOutcome::Refused => (remark, None),
        _ => (None, remark),
    };
    FilePayment {
        number,
        line,
        outcome: match outcome {
            PaymentOutcome::Paid => FilePaymentOutcome::Paid,
            PaymentOutcome::AlreadyPaid => FilePaymentOutcome::AlreadyPaid,
            PaymentOutcome::Scheduled => FilePaymentOutcome::Scheduled,
            PaymentOutcome::AlreadyScheduled => FilePaymentOutcome::AlreadyScheduled,
            PaymentOutcome::NotDue => FilePaymentOutcome::NotDue,
            PaymentOutcome::Refused => FilePaymentOutcome::Refused,
            PaymentOutcome::Unknown => FilePaymentOutcome::Unknown,
            PaymentOutcome::Waiting => FilePaymentOutcome::Waiting,
        },
        transfer_id: (transfer_id != 0).then_some(Decimal(transfer_id)),
        reason_code,
        due,
        details,
    }
}

fn payment_from_report(payment: &PaymentReport) -> FilePayment {
    let suspicion = payment.suspicion.as_ref();
    let details = PaymentDetails {
        reference: payment
            .instruction_id
            .clone()
            .or_else(|| payment.end_to_end_id.clone()),
        debtor_account: payment.debtor.as_ref().map(ToString::to_string),
        creditor_account: payment.creditor.as_ref().map(ToString::to_string),
        debtor_name: payment.debtor_name.clone(),
        creditor_name: payment.creditor_name.clone(),
        amount: payment.amount.map(payments::Decimal::to_text),
        currency: payment.currency.clone(),
        reason: match &payment.outcome {
            Outcome::Refused(issues) => {
                Some(issues.iter().map(Issue::sentence).collect::<Vec<_>>().join("; "))
            }
            _ => suspicion.map(|it| it.text.clone()),
        },
        needs_confirmation: suspicion.is_some_and(|it| !it.is_confirmed).then_some(true),
    };
    file_payment(payment.number as u32, receipt_entry(payment), details)
}

fn payment_from_receipt(payment: VisiblePayment, ledgers: &[LedgerDescription]) -> FilePayment {
    let details = payment.transfer.map(|visible| {
        let metadata: Value =
            serde_json::from_slice(&visible.metadata.unwrap_or_default()).unwrap_or_default();
        let field = |name: &str| metadata[name].as_str().map(str::to_owned);
        let ledger = ledgers.iter().find(|it| it.ledger == visible.transfer.ledger);
        PaymentDetails {
            reference: field("instruction_id").or_else(|| field("end_to_end_id")),
            debtor_account: field("debtor_account"),
            creditor_account: field("creditor_account"),
            debtor_name: field("debtor_name"),
            creditor_name: field("creditor_name"),
            amount: ledger.map(|it| format_minor(visible.transfer.amount.0, it.scale)),
            currency: ledger.map(|it| it.currency.clone()),
            ..PaymentDetails::default()
        }
    });
    file_payment(payment.number, payment.entry, details.unwrap_or_default())
}

fn receipt_summary(
    VisibleReceipt {
        id,
        receipt,
        uploader,
        ..
    }: VisibleReceipt,
    now: ledger::TimestampNs,
) -> ReceiptSummary {
    let is_overdue = now.0 > receipt.deadline_at + RECEIPT_GRACE_NS;
    ReceiptSummary {
        id: Decimal(id),
        status: match receipt.status {
            UploadStatus::Running if is_overdue => ReceiptStatus::Interrupted,
            UploadStatus::Running => ReceiptStatus::Running,
            UploadStatus::Complete => ReceiptStatus::Complete,
            UploadStatus::Failed => ReceiptStatus::Failed,
            UploadStatus::Interrupted => ReceiptStatus::Interrupted,
        },
        started: decimal64(receipt.started_at),
        uploader,
        format: if receipt.is_csv { "csv" } else { "pain.001" }.to_owned(),
        sha256: receipt.sha256,
        payment_count: receipt.payment_count,
        counts: payment_counts(&receipt.counts),
    }
}

/// `receipts` has more than `limit` items if there is a further page.
pub(super) fn receipt_list(
    receipts: Filtered<Vec<VisibleReceipt>>,
    limit: usize,
    now: ledger::TimestampNs,
) -> ReceiptList {
    ReceiptList {
        next_page: (receipts.len() > limit).then(|| receipts[limit - 1].written_at.0.to_string()),
        receipts: receipts
            .into_inner()
            .into_iter()
            .take(limit)
            .map(|receipt| receipt_summary(receipt, now))
            .collect(),
    }
}

pub(super) fn receipt_page(
    page: Filtered<gateway::ReceiptPage>,
    ledgers: &[LedgerDescription],
    now: ledger::TimestampNs,
) -> ReceiptPage {
    let gateway::ReceiptPage {
        receipt,
        payments,
        has_more,
    } = page.into_inner();
    ReceiptPage {
        receipt: receipt.map(|receipt| receipt_summary(receipt, now)),
        next_page: payments
            .last()
            .filter(|_| has_more)
            .map(|last| last.number.to_string()),
        payments: payments
            .into_iter()
            .map(|payment| payment_from_receipt(payment, ledgers))
            .collect(),
    }
}
