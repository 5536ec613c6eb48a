//! The responses about payment files. Their names and doc comments are published in the OpenAPI specification.

use crate::rest::views::{Decimal, decimal64};
use auth::{Filtered, PaymentOutcome, ReceiptEntry, UploadStatus, VisiblePayment, VisibleReceipt};
use ledger::LedgerDescription;
use node::SystemClock;
use payments::{ImportReport, Issue, Outcome, PaymentReport, format_minor};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeMap;

/// How long after its deadline an upload may still store its receipt.
const RECEIPT_GRACE_NS: u64 = 60 * 1_000_000_000;

/// What became of a file's payments, or what would.
#[derive(Serialize, JsonSchema)]
pub(crate) struct PaymentFileOutcome {
    /// The id of the upload's receipt. Absent in a plan.
    #[serde(skip_serializing_if = "Option::is_none")]
    receipt_id: Option<Decimal>,
    /// The number of payments with each outcome.
    counts: PaymentCounts,
    /// Identifies this file's payments in the parameter `confirm`.
    confirmation_code: String,
    /// Remarks on the file as a whole, such as skipped rows.
    notes: Vec<String>,
    /// All payments, in the order of the file.
    payments: Vec<FilePayment>,
    /// The ISO 20022 status report (pain.002), if the upload asked for it. It is not stored.
    #[serde(skip_serializing_if = "Option::is_none")]
    status_report: Option<String>,
}

/// The number of payments with each outcome.
#[derive(Serialize, JsonSchema)]
struct PaymentCounts {
    /// Booked by this upload.
    paid: u32,
    /// Booked earlier; nothing changed.
    already_paid: u32,
    /// Scheduled by this upload.
    scheduled: u32,
    /// Scheduled earlier; nothing changed.
    already_scheduled: u32,
    /// Skipped because they are not due yet.
    not_due: u32,
    /// Not booked.
    refused: u32,
    /// The upload stopped before their outcome was known. Uploading the file again resolves them.
    unknown: u32,
}

/// One payment of a file. A receipt has no text from the file, so there the parties and the amount come from
/// the transfer, and are absent unless it is booked and you may read it.
#[derive(Serialize, JsonSchema)]
struct FilePayment {
    /// Its position among the file's payments, from 1.
    number: u32,
    /// The line on which it starts.
    line: u32,
    /// What became of it. In a plan, what would.
    #[schemars(with = "String", extend("enum" = ["paid", "already_paid", "scheduled", "already_scheduled", "not_due", "refused", "unknown"]))]
    outcome: PaymentOutcome,
    /// The id of its transfer.
    #[serde(skip_serializing_if = "Option::is_none")]
    transfer_id: Option<Decimal>,
    /// The ISO 20022 reason for a refusal, such as `AM04`.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason_code: Option<String>,
    /// The due date of a future payment, such as 2026-12-01.
    #[serde(skip_serializing_if = "Option::is_none")]
    due: Option<String>,
    #[serde(flatten)]
    details: PaymentDetails,
}

#[derive(Default, Serialize, JsonSchema)]
struct PaymentDetails {
    /// The payer's reference.
    #[serde(skip_serializing_if = "Option::is_none")]
    reference: Option<String>,
    /// The payer's IBAN or account number.
    #[serde(skip_serializing_if = "Option::is_none")]
    debtor_account: Option<String>,
    /// The payee's IBAN or account number.
    #[serde(skip_serializing_if = "Option::is_none")]
    creditor_account: Option<String>,
    /// A decimal number as in the file, such as 12.50. It is not in minor units.
    #[serde(skip_serializing_if = "Option::is_none")]
    amount: Option<String>,
    /// The currency code.
    #[serde(skip_serializing_if = "Option::is_none")]
    currency: Option<String>,
    /// Why it is refused or suspected. Absent in a receipt.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    /// True if it resembles an earlier payment, and is paid only if `confirm` names it. Absent otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    needs_confirmation: Option<bool>,
}

/// The summary of an upload.
#[derive(Serialize, JsonSchema)]
struct ReceiptSummary {
    /// The receipt's id.
    id: Decimal,
    /// A `failed` upload booked nothing. An `interrupted` one may have booked some payments, and uploading the
    /// file again pays the rest.
    #[schemars(with = "String", extend("enum" = ["running", "complete", "failed", "interrupted"]))]
    status: UploadStatus,
    /// When the upload started, in nanoseconds since 1970.
    started: Decimal,
    /// The user who uploaded the file. Absent if authentication was not enabled.
    #[serde(skip_serializing_if = "Option::is_none")]
    uploader: Option<String>,
    /// The file's format.
    #[schemars(extend("enum" = ["pain.001", "csv"]))]
    format: &'static str,
    /// The SHA-256 hash of the file, in hexadecimal. The file itself is not stored.
    sha256: String,
    /// The number of payments in the file.
    payment_count: u32,
    /// The outcomes that were recorded. All are 0 while the upload is running.
    counts: PaymentCounts,
}

/// A page of receipts.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ReceiptList {
    /// Newest first. If your policies can hide transfers, only your own uploads.
    receipts: Vec<ReceiptSummary>,
    /// Pass it as `page` to continue. Absent on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    next_page: Option<String>,
}

/// A receipt with a page of its payments.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ReceiptPage {
    /// Absent if somebody else uploaded the file and your policies can hide transfers. Then only the payments
    /// whose transfers you may read are listed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "ReceiptSummary")]
    receipt: Option<ReceiptSummary>,
    /// In the order of the file.
    payments: Vec<FilePayment>,
    /// Pass it as `page` to continue. Absent on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    next_page: Option<String>,
}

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

impl PaymentCounts {
    fn new(counts: &BTreeMap<PaymentOutcome, u32>) -> Self {
        let count = |outcome| counts.get(&outcome).copied().unwrap_or(0);
        Self {
            paid: count(PaymentOutcome::Paid),
            already_paid: count(PaymentOutcome::AlreadyPaid),
            scheduled: count(PaymentOutcome::Scheduled),
            already_scheduled: count(PaymentOutcome::AlreadyScheduled),
            not_due: count(PaymentOutcome::NotDue),
            refused: count(PaymentOutcome::Refused),
            unknown: count(PaymentOutcome::Unknown),
        }
    }
}

impl PaymentFileOutcome {
    pub(super) fn new(report: &ImportReport) -> Self {
        let file_note = |issue: &Issue| format!("the whole file: {} {}", issue.reason.code(), issue.text);
        Self {
            receipt_id: None,
            counts: PaymentCounts::new(&count_outcomes(report)),
            confirmation_code: format!("{:08x}", report.confirmation_code),
            notes: report
                .notes
                .iter()
                .cloned()
                .chain(report.issues.iter().map(file_note))
                .collect(),
            payments: payments_of(report).map(FilePayment::from_report).collect(),
            status_report: None,
        }
    }

    pub(super) fn with_receipt(self, id: u128, status_report: Option<String>) -> Self {
        Self {
            receipt_id: Some(Decimal(id)),
            status_report,
            ..self
        }
    }
}

impl FilePayment {
    fn new(
        number: u32,
        ReceiptEntry(line, outcome, transfer_id, remark): ReceiptEntry,
        details: PaymentDetails,
    ) -> Self {
        let (reason_code, due) = match outcome {
            PaymentOutcome::Refused => (remark, None),
            _ => (None, remark),
        };
        Self {
            number,
            line,
            outcome,
            transfer_id: (transfer_id != 0).then_some(Decimal(transfer_id)),
            reason_code,
            due,
            details,
        }
    }

    fn from_report(payment: &PaymentReport) -> Self {
        let suspicion = payment.suspicion.as_ref();
        let details = PaymentDetails {
            reference: payment
                .instruction_id
                .clone()
                .or_else(|| payment.end_to_end_id.clone()),
            debtor_account: payment.debtor.as_ref().map(ToString::to_string),
            creditor_account: payment.creditor.as_ref().map(ToString::to_string),
            amount: payment.amount.map(payments::Decimal::to_text),
            currency: payment.currency.clone(),
            reason: match &payment.outcome {
                Outcome::Refused(issues) => Some(
                    issues
                        .iter()
                        .map(|issue| issue.text.as_str())
                        .collect::<Vec<_>>()
                        .join("; "),
                ),
                _ => suspicion.map(|it| it.text.clone()),
            },
            needs_confirmation: suspicion.is_some_and(|it| !it.is_confirmed).then_some(true),
        };
        Self::new(payment.number as u32, receipt_entry(payment), details)
    }

    fn from_receipt(payment: VisiblePayment, ledgers: &[LedgerDescription]) -> Self {
        let details = payment.transfer.map(|visible| {
            let metadata: Value =
                serde_json::from_slice(&visible.metadata.unwrap_or_default()).unwrap_or_default();
            let field = |name: &str| metadata[name].as_str().map(str::to_owned);
            let ledger = ledgers.iter().find(|it| it.ledger == visible.transfer.ledger);
            PaymentDetails {
                reference: field("instruction_id").or_else(|| field("end_to_end_id")),
                debtor_account: field("debtor_account"),
                creditor_account: field("creditor_account"),
                amount: ledger.map(|it| format_minor(visible.transfer.amount.0, it.scale)),
                currency: ledger.map(|it| it.currency.clone()),
                ..PaymentDetails::default()
            }
        });
        Self::new(payment.number, payment.entry, details.unwrap_or_default())
    }
}

impl From<VisibleReceipt> for ReceiptSummary {
    fn from(
        VisibleReceipt {
            id,
            receipt,
            uploader,
            ..
        }: VisibleReceipt,
    ) -> Self {
        let is_overdue = SystemClock::wall_clock_now().0 > receipt.deadline_at + RECEIPT_GRACE_NS;
        Self {
            id: Decimal(id),
            status: match receipt.status {
                UploadStatus::Running if is_overdue => UploadStatus::Interrupted,
                status => status,
            },
            started: decimal64(receipt.started_at),
            uploader,
            format: if receipt.is_csv { "csv" } else { "pain.001" },
            sha256: receipt.sha256,
            payment_count: receipt.payment_count,
            counts: PaymentCounts::new(&receipt.counts),
        }
    }
}

impl ReceiptList {
    /// `receipts` has more than `limit` items if there is a further page.
    pub(super) fn new(receipts: Filtered<Vec<VisibleReceipt>>, limit: usize) -> Self {
        Self {
            next_page: (receipts.len() > limit).then(|| receipts[limit - 1].written_at.0.to_string()),
            receipts: receipts
                .into_inner()
                .into_iter()
                .take(limit)
                .map(Into::into)
                .collect(),
        }
    }
}

impl ReceiptPage {
    pub(super) fn new(page: Filtered<auth::ReceiptPage>, ledgers: &[LedgerDescription]) -> Self {
        let auth::ReceiptPage {
            receipt,
            payments,
            has_more,
        } = page.into_inner();
        Self {
            receipt: receipt.map(Into::into),
            next_page: payments
                .last()
                .filter(|_| has_more)
                .map(|last| last.number.to_string()),
            payments: payments
                .into_iter()
                .map(|payment| FilePayment::from_receipt(payment, ledgers))
                .collect(),
        }
    }
}
