//! Transfers, previews, holds and refunds.

use crate::accounts::{NetBalance, Totals};
use crate::payments::{PaymentDetails, PaymentFacts};
use crate::values::{Decimal, Id, Metadata, MinorUnits, Timestamp, Uint64, names};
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
    pub status: BookingStatus,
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
    #[serde(flatten, skip_deserializing)]
    #[schemars(!skip_deserializing)]
    pub details: PaymentDetails,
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
    #[serde(flatten, skip_deserializing)]
    #[schemars(!skip_deserializing)]
    pub details: PaymentDetails,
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
    pub state: HoldState,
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

/// An applied transfer, with the resulting totals of each account that you may read. Only `getTransfer` and payments add `hold`
/// and `refunds`.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct StoredTransfer {
    /// `expiry` means that the hold `pending_id` timed out and was released; `id` is then 0.
    pub kind: TransferKind,
    /// The transfer's id.
    pub id: Decimal,
    /// The debited account.
    pub debit_account_id: Decimal,
    /// The credited account.
    pub credit_account_id: Decimal,
    /// The amount moved or held, in minor units.
    pub amount: Decimal,
    /// The hold that this transfer posted or voided, or 0 for none.
    pub pending_id: Decimal,
    /// For your own reference, such as an order.
    pub user_data_128: Decimal,
    /// For your own reference, such as a time.
    #[schemars(with = "Uint64")]
    pub user_data_64: Decimal,
    /// For your own reference, such as a place.
    pub user_data_32: u32,
    /// Seconds until a hold expires, or 0 for never.
    pub timeout: u32,
    /// The ledger of both accounts.
    pub ledger: u32,
    /// The user-defined transfer category.
    pub code: u16,
    /// Flags that select the kind of transfer.
    #[schemars(with = "Vec<names::TransferFlag>")]
    pub flags: Vec<String>,
    /// When the event was applied, in nanoseconds since 1970.
    #[schemars(with = "Uint64")]
    pub timestamp: Decimal,
    /// The debit account's totals afterwards, unless a policy hides them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub debit_account: Option<Totals>,
    /// The credit account's totals afterwards, unless a policy hides them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credit_account: Option<Totals>,
    /// Any JSON object of at most 4096 bytes and 32 levels of nesting. Stored encrypted.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Metadata>")]
    pub metadata: Option<Value>,
    /// Why stored metadata is missing: `erased`, or `key_unavailable` if the key store cannot be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata_withheld: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hold: Option<HoldStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refunds: Option<RefundStatus>,
    /// Only from `getTransfer`: the transfers of its linked chain, if you may read several.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<String>")]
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

/// A page of transfers.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct TransferPage {
    /// The transfers.
    pub transfers: Vec<StoredTransfer>,
    /// In a lookup: the ids that are omitted because their transfers are still scheduled.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<String>")]
    pub scheduled: Vec<Decimal>,
    /// Pass this as `page` to get the next page. Absent on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_page: Option<String>,
}

/// Transfers to be created, in order.
#[derive(Clone, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct CreateTransfers {
    /// The transfers.
    #[schemars(length(min = 1, max = ledger::EVENTS_PER_REQUEST_MAX))]
    pub transfers: Vec<NewTransfer>,
}

/// A transfer to be created: money moves from the debit account to the credit account.
#[derive(Clone, Debug, Default, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct NewTransfer {
    /// Chosen by the client; must not be 0 or 2^128 - 1. Optional if the request has an Idempotency-Key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<Id>,
    /// The account to debit. Optional when posting or voiding a hold.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub debit_account_id: Option<Id>,
    /// The account to credit. Optional when posting or voiding a hold.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credit_account_id: Option<Id>,
    /// In minor units: 1250 for 12.50. Required unless the transfer posts or voids a hold. With `post_pending_transfer` it is
    /// the part of the hold to post, and the rest is released; 340282366920938463463374607431768211455 (2^128 - 1), or an
    /// omitted amount, posts the whole hold. With `void_pending_transfer` it must be 0 or omitted.
    pub amount: MinorUnits,
    /// The `pending` transfer (hold) to post or void.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pending_id: Option<Id>,
    /// With the `pending` flag: seconds until the hold expires, or 0 for never.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<u32>,
    /// The ledger of both accounts. If it is omitted, it is taken from them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ledger: Option<u32>,
    /// The code of the accounts' currency, such as EUR. The transfer is refused if they have another.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub currency: Option<String>,
    /// A user-defined transfer category; must not be 0. Default: 1, or the hold's when posting or voiding one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<u16>,
    /// Flags that select the kind of transfer.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<names::TransferFlag>")]
    pub flags: Vec<String>,
    /// Only with the `imported` flag: the event's original time, in nanoseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<Uint64>,
    /// The earliest time at which to apply the transfer; sets the `scheduled` flag. No funds are reserved until then.
    /// Nanoseconds since 1970, or RFC 3339.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Timestamp>")]
    pub not_before: Option<Decimal>,
    /// The day on which it counts in the financial reports, such as 2026-11-30. It must not be closed or in the future. A
    /// hold only shows it. A void, and a scheduled or imported transfer, cannot have one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accounting_date: Option<String>,
    /// For your own reference, such as an order.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_data_128: Option<Id>,
    /// For your own reference, such as a time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_data_64: Option<Uint64>,
    /// For your own reference, such as a place.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_data_32: Option<u32>,
    /// Any JSON object of at most 4096 bytes and 32 levels of nesting. Stored encrypted.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Metadata>")]
    pub metadata: Option<Value>,
    /// Searchable text of 1 to 140 characters, such as an order number. It need not be unique. Stored encrypted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    #[serde(flatten)]
    pub details: PaymentDetails,
}

/// The results of creating transfers.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct TransferResults {
    /// One for each transfer, in order.
    pub results: Vec<TransferResult>,
}

/// The result of creating one transfer. `created` and `exists` include the totals of both accounts.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct TransferResult {
    /// The assigned id, if the client did not choose one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<Decimal>,
    /// The result code. `created` and `exists` both mean that the transfer was applied exactly once.
    #[schemars(with = "names::TransferResult")]
    pub result: String,
    /// When the event was applied, in nanoseconds since 1970.
    #[schemars(with = "Uint64")]
    pub timestamp: Decimal,
    /// The debit account's totals afterwards, unless a policy hides them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub debit_account: Option<Totals>,
    /// The credit account's totals afterwards, unless a policy hides them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credit_account: Option<Totals>,
    /// With `id_already_failed`: the reason for the original failure, if known.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<names::TransferResult>")]
    pub reason: Option<String>,
    /// `limit` or `compliance`, if such a control refused the transfer, which uses up its id. `card_number` and
    /// `invalid_party` leave the id unused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refused_by: Option<String>,
    /// With `card_number` or `invalid_party`: the field to correct, such as `metadata.description` or `creditor.account_number`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refused_field: Option<String>,
}

named_enum! {
    /// What a transfer did when it was accepted.
    BookingStatus {
        Booked = "booked",
        Held = "held",
        Released = "released",
        Scheduled = "scheduled",
    }
}

named_enum! {
    /// What became of a hold.
    HoldState {
        Open = "open",
        Posted = "posted",
        Voided = "voided",
        Expired = "expired",
    }
}

named_enum! {
    /// The kind of a row in the history.
    TransferKind {
        Transfer = "transfer",
        Expiry = "expiry",
    }
}
