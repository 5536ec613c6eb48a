//! Payment files: the mapping, plans, uploads and receipts.

use crate::values::Decimal;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A new mapping for uploaded payment files.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SetPaymentMapping {
    /// The text of a mapping file, in TOML. It says which accounts are the bank's own, and how others settle.
    pub mapping: String,
}

/// The mapping with which uploaded payment files are imported.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct PaymentMapping {
    /// The text of the mapping file, in TOML.
    pub mapping: String,
    /// When it was stored, in nanoseconds since 1970.
    pub timestamp: Decimal,
}

/// What became of a file's payments, or what would.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct PaymentFileOutcome {
    /// The id of the upload's receipt. Absent in a plan.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub receipt_id: Option<Decimal>,
    /// The number of payments with each outcome.
    pub counts: PaymentCounts,
    /// Identifies this file's payments in the parameter `confirm`.
    pub confirmation_code: String,
    /// Remarks on the file as a whole, such as skipped rows.
    pub notes: Vec<String>,
    /// All payments, in the order of the file.
    pub payments: Vec<FilePayment>,
    /// The ISO 20022 status report (pain.002), if the upload asked for it. It is not stored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status_report: Option<String>,
}

/// The number of payments with each outcome.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct PaymentCounts {
    /// Booked by this upload.
    pub paid: u32,
    /// Booked earlier; nothing changed.
    pub already_paid: u32,
    /// Scheduled by this upload.
    pub scheduled: u32,
    /// Scheduled earlier; nothing changed.
    pub already_scheduled: u32,
    /// Skipped because they are not due yet.
    pub not_due: u32,
    /// Not booked.
    pub refused: u32,
    /// The upload stopped before their outcome was known. Uploading the file again resolves them.
    pub unknown: u32,
    /// They wait for a second person. Only an upload with the header `Shanraq-Review: true` has any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waiting: Option<u32>,
}

/// One payment of a file. A receipt has no text from the file, so there the parties and the amount come from
/// the transfer, and are absent unless it is booked and you may read it.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct FilePayment {
    /// Its position among the file's payments, from 1.
    pub number: u32,
    /// The line on which it starts.
    pub line: u32,
    /// What became of it. In a plan, what would.
    #[schemars(with = "String", extend("enum" = ["paid", "already_paid", "scheduled", "already_scheduled", "not_due", "refused", "unknown"]))]
    pub outcome: FilePaymentOutcome,
    /// The id of its transfer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transfer_id: Option<Decimal>,
    /// The ISO 20022 reason for a refusal, such as `AM04`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason_code: Option<String>,
    /// The due date of a future payment, such as 2026-12-01.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub due: Option<String>,
    #[serde(flatten)]
    pub details: PaymentDetails,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct PaymentDetails {
    /// The payer's reference.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    /// The payer's IBAN or account number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub debtor_account: Option<String>,
    /// The payee's IBAN or account number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub creditor_account: Option<String>,
    /// The payer's name, as the file states it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub debtor_name: Option<String>,
    /// The payee's name, as the file states it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub creditor_name: Option<String>,
    /// A decimal number as in the file, such as 12.50. It is not in minor units.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amount: Option<String>,
    /// The currency code.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub currency: Option<String>,
    /// Why it is refused or suspected. Absent in a receipt.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// True if it resembles an earlier payment, and is paid only if `confirm` names it. Absent otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub needs_confirmation: Option<bool>,
}

/// The summary of an upload.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ReceiptSummary {
    /// The receipt's id.
    pub id: Decimal,
    /// A `failed` upload booked nothing. An `interrupted` one may have booked some payments, and uploading the
    /// file again pays the rest.
    #[schemars(with = "String", extend("enum" = ["running", "complete", "failed", "interrupted"]))]
    pub status: ReceiptStatus,
    /// When the upload started, in nanoseconds since 1970.
    pub started: Decimal,
    /// The user who uploaded the file. Absent if authentication was not enabled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uploader: Option<String>,
    /// The file's format.
    #[schemars(extend("enum" = ["pain.001", "csv"]))]
    pub format: String,
    /// The SHA-256 hash of the file, in hexadecimal. The file itself is not stored.
    pub sha256: String,
    /// The number of payments in the file.
    pub payment_count: u32,
    /// The outcomes that were recorded. All are 0 while the upload is running.
    pub counts: PaymentCounts,
}

/// A page of receipts.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ReceiptList {
    /// Newest first. If your policies can hide transfers, only your own uploads.
    pub receipts: Vec<ReceiptSummary>,
    /// Pass it as `page` to continue. Absent on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_page: Option<String>,
}

/// A receipt with a page of its payments.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ReceiptPage {
    /// Absent if somebody else uploaded the file and your policies can hide transfers. Then only the payments
    /// whose transfers you may read are listed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "ReceiptSummary")]
    pub receipt: Option<ReceiptSummary>,
    /// In the order of the file.
    pub payments: Vec<FilePayment>,
    /// Pass it as `page` to continue. Absent on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_page: Option<String>,
}

named_enum! {
    /// What became of a payment.
    FilePaymentOutcome {
        Paid = "paid",
        AlreadyPaid = "already_paid",
        Scheduled = "scheduled",
        AlreadyScheduled = "already_scheduled",
        NotDue = "not_due",
        Refused = "refused",
        Unknown = "unknown",
        Waiting = "waiting",
    }
}

named_enum! {
    /// How far an upload got.
    ReceiptStatus {
        Running = "running",
        Complete = "complete",
        Failed = "failed",
        Interrupted = "interrupted",
    }
}
