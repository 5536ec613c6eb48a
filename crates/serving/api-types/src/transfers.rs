//! Transfers, previews, holds and refunds.

use crate::accounts::{NetBalance, Totals};
use crate::payments::PaymentFacts;
use crate::values::{Decimal, Id, Metadata, MinorUnits, Uint64};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A transfer that the ledger has accepted.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Booking {
    /// The id of the transfer, or of the transaction that captures, voids, adjusts or refunds another.
    pub id: Decimal,
    /// What the transfer did when it was accepted, or `scheduled` until it is due. `released` is a voided
    /// hold.
    #[schemars(extend("enum" = ["booked", "held", "released", "scheduled"]))]
    pub status: String,
    /// When the transfer was applied or scheduled, in nanoseconds since 1970.
    pub timestamp: Decimal,
    /// Whether an earlier request had already done this.
    pub repeated: bool,
    /// For a refund or the reversal of a transfer: the amount refunded, in minor units.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amount: Option<Decimal>,
    /// For a repeat of a hold: `open` if the money is still held. Otherwise `posted`, `voided`, `expired`, or `resolved` if
    /// you may not read which.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hold_state: Option<String>,
}

/// A partial or full refund.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateRefund {
    /// The id of the refund, chosen by the client. A retry with the same id books nothing more. Omit it to derive it from
    /// the `Idempotency-Key`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<Id>,
    /// In minor units. Together, a transfer's refunds never exceed the amount that it posted.
    pub amount: MinorUnits,
    /// Any JSON object of at most 4096 bytes. Stored encrypted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Metadata>,
}

/// A refund of all that has not been refunded yet.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateReversal {
    /// The id of the reversal, chosen by the client. A retry with the same id books nothing more. Omit it to derive it from
    /// the `Idempotency-Key`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<Id>,
    /// For a transfer: whether to also reverse all transfers that are linked with it. Default: false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub whole_transaction: Option<bool>,
    /// The day on which the reversal counts in the financial reports, such as 2026-11-30. Default: the day on which it is booked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accounting_date: Option<String>,
    /// Any JSON object of at most 4096 bytes. Stored encrypted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Metadata>,
}

/// What the ledger would answer now. Nothing was booked or reserved, so a later request may get another
/// result.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Preview {
    /// Whether the request would be accepted, or already was.
    pub accepted: bool,
    /// The result code, as in a batch: `created`, `exists`, or the reason for the refusal.
    pub result: String,
    /// With `id_already_failed`: `limit` or `compliance`, if such a control would refuse it. Names are not screened.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refused_by: Option<String>,
    /// For a refused transaction: the position of the transfer that would fail, from 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_transfer: Option<u32>,
    /// If the result is `created`: each account's balance afterwards. A scheduled transfer changes none.
    pub accounts: Vec<PreviewedAccount>,
}

/// An account's balance after a previewed request.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct PreviewedAccount {
    /// The account.
    pub account_id: Decimal,
    #[serde(flatten)]
    pub net: NetBalance,
}

/// What became of a hold.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct HoldStatus {
    /// `open` while the amount is reserved.
    #[schemars(extend("enum" = ["open", "posted", "voided", "expired"]))]
    pub state: String,
    /// When the hold times out, or would have, in nanoseconds since 1970. Absent if it has no timeout.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Decimal>,
    /// When the hold was posted, voided or expired, in nanoseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resolved_at: Option<Decimal>,
    /// The id of the transfer that posted or voided the hold.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resolved_by: Option<Decimal>,
    /// The part of the hold that was posted, in minor units. The rest was released, unless the hold was renewed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub posted_amount: Option<Decimal>,
    /// The hold that continues this one after a capture with `final: false` or an adjustment.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub renewed_by: Option<Decimal>,
}

/// The refunds of a transfer, as far as you may read them.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct RefundStatus {
    /// The sum of the refunds, in minor units.
    pub refunded: Decimal,
    /// How much more can be refunded, in minor units.
    pub refundable: Decimal,
    /// The ids of up to 1,000 refunds, oldest first.
    pub ids: Vec<Decimal>,
}

/// A row of the history. Only `getTransfer` and payments report `hold` and `refunds`, and only the former `leg_ids`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StoredTransfer {
    /// `transfer`, or `expiry` for a hold that timed out.
    pub kind: String,
    pub id: Decimal,
    pub debit_account_id: Decimal,
    pub credit_account_id: Decimal,
    pub amount: Decimal,
    /// The hold that it resolves, or 0.
    pub pending_id: Decimal,
    pub user_data_128: Decimal,
    pub user_data_64: Decimal,
    pub user_data_32: u32,
    /// In seconds, or 0 for none.
    pub timeout: u32,
    pub ledger: u32,
    pub code: u16,
    pub flags: Vec<String>,
    pub timestamp: Decimal,
    /// The debit account's totals afterwards, unless a policy hides them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub debit_account: Option<Totals>,
    /// The credit account's totals afterwards, unless a policy hides them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credit_account: Option<Totals>,
    /// Absent if there is none, or if it is hidden or withheld.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Value>,
    /// Why the metadata cannot be read, such as `erased`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata_withheld: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hold: Option<HoldStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refunds: Option<RefundStatus>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub leg_ids: Vec<Decimal>,
    #[serde(flatten)]
    pub facts: PaymentFacts,
}

impl StoredTransfer {
    /// Whether a flag such as `pending` is set.
    #[must_use]
    pub fn has_flag(&self, name: &str) -> bool {
        self.flags.iter().any(|flag| flag == name)
    }
}

/// The transfers that a lookup or a query found.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TransferPage {
    pub transfers: Vec<StoredTransfer>,
    /// For a lookup: the ids that are not due yet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub scheduled: Vec<Decimal>,
    /// Pass it as `page` to continue. Absent on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_page: Option<String>,
}

/// A batch of new transfers.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CreateTransfers {
    pub transfers: Vec<NewTransfer>,
}

/// A transfer to book or to preview.
#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NewTransfer {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<Id>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub debit_account_id: Option<Id>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credit_account_id: Option<Id>,
    pub amount: MinorUnits,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pending_id: Option<Id>,
    /// In seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ledger: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<u16>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub flags: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<Uint64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_before: Option<Decimal>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_data_128: Option<Id>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_data_64: Option<Uint64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_data_32: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
}

/// The results of a batch of transfers, in order.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TransferResults {
    pub results: Vec<TransferResult>,
}

/// The result of one new transfer.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TransferResult {
    /// Present if the client did not choose it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<Decimal>,
    /// `created`, `exists`, or the reason for the refusal.
    pub result: String,
    pub timestamp: Decimal,
    /// The debit account's totals afterwards, unless a policy hides them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub debit_account: Option<Totals>,
    /// The credit account's totals afterwards, unless a policy hides them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credit_account: Option<Totals>,
    /// With `id_already_failed`: why the first attempt failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The control that refused it, such as `limit`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refused_by: Option<String>,
}
