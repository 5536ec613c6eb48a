//! Transactions: several postings that are booked together.

use crate::accounts::Side;
use crate::payments::{PaymentDetails, PaymentState};
use crate::transfers::{StoredTransfer, TransferResult};
use crate::values::{Decimal, Id, Metadata, MinorUnits, ShortText, Uint64, names};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// One debit or credit of a transaction.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct Posting {
    /// The account.
    #[schemars(with = "Id")]
    pub account_id: Decimal,
    /// The account's ledger.
    pub ledger: u32,
    /// Whether the posting debits or credits the account.
    pub side: Side,
    /// In minor units; must be greater than 0.
    pub amount: Decimal,
}

/// One debit or credit of a new transaction. It needs `account_id` or `account_number`. A number also needs a `ledger` or a
/// `currency`, which may be that of the transaction.
#[derive(Clone, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct PostingInput {
    /// The account.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Id>")]
    pub account_id: Option<Decimal>,
    /// The account's IBAN or other number, in place of `account_id`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account_number: Option<String>,
    /// Default: the account's ledger.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ledger: Option<u32>,
    /// The code of the ledger's currency, such as EUR, in place of `ledger`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub currency: Option<String>,
    /// Whether the posting debits or credits the account.
    pub side: Side,
    /// In minor units; must be greater than 0.
    pub amount: Decimal,
}

impl From<&Posting> for PostingInput {
    fn from(posting: &Posting) -> Self {
        Self {
            account_id: Some(posting.account_id),
            account_number: None,
            ledger: Some(posting.ledger),
            currency: None,
            side: posting.side,
            amount: posting.amount,
        }
    }
}

/// A transaction between any number of accounts. Debits must equal credits in every ledger.
#[derive(Clone, Debug, Default, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct CreateTransaction {
    /// Chosen by the client; must not be 0 or 2^128 - 1. Optional if the request has an Idempotency-Key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<Id>,
    /// A user-defined transaction category; must not be 0. Default: 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<u16>,
    /// The debits and credits.
    #[schemars(length(min = 1, max = ledger::EVENTS_PER_REQUEST_MAX))]
    pub postings: Vec<PostingInput>,
    /// The currency code for the postings that have neither `ledger` nor `currency`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub currency: Option<String>,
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
    /// Whether to hold the amounts until the transaction is captured or voided.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pending: Option<bool>,
    /// With `pending`: seconds until the hold expires, or 0 for never.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<u32>,
    /// The day on which it counts in the financial reports, such as 2026-11-30. It must not be closed or in the future. A
    /// hold only shows it: each capture has a date of its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accounting_date: Option<String>,
    /// Whether it moves a year's result to equity, so that fiscal statements leave it out. It needs `accounting_date` and the
    /// permission `close_books`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub closing_entry: Option<bool>,
}

/// How much of one transfer of a transaction to capture or refund.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TransferAmount {
    /// The id of one of the transaction's transfers.
    pub transfer_id: Id,
    /// In minor units.
    pub amount: MinorUnits,
}

/// How much to capture or add for one account that a transaction credits, or to refund from it.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AccountAmount {
    /// An account that the transaction credits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account_id: Option<Id>,
    /// Its IBAN or other number, in place of `account_id`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account_number: Option<ShortText>,
    /// In minor units.
    pub amount: MinorUnits,
}

/// The capture of a held transaction or of one hold. Give at most one of `amount`, `accounts` and `transfers`, or none to
/// capture all that is held.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CaptureTransaction {
    /// The id of the capture, which is a transaction of its own. A retry with the same id books nothing more. Omit it to derive it from
    /// the `Idempotency-Key`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<Id>,
    /// In minor units. It is divided among the transfers in proportion to what they hold.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amount: Option<MinorUnits>,
    /// At least one amount must be above 0. A final capture must list every account for which something is held.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accounts: Option<Vec<AccountAmount>>,
    /// At least one amount must be above 0. A final capture must list every transfer that still holds something.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transfers: Option<Vec<TransferAmount>>,
    /// With `false`, the rest stays held for further captures. Default: `true`, which releases it.
    #[serde(rename = "final", skip_serializing_if = "Option::is_none")]
    pub is_final: Option<bool>,
    /// The day on which the capture counts in the financial reports, such as 2026-11-30. Default: the day on which it is booked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accounting_date: Option<String>,
    /// Any JSON object of at most 4096 bytes. Stored encrypted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Metadata>,
    #[serde(flatten, skip_deserializing)]
    #[schemars(!skip_deserializing)]
    pub details: PaymentDetails,
}

/// An increase or an extension of a held transaction or of one hold. Give `add_amount` or `add_accounts`, a `timeout`, or both.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AdjustHold {
    /// The id of the adjustment, which is a transaction of its own. A retry with the same id changes nothing more. Omit it to derive it
    /// from the `Idempotency-Key`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<Id>,
    /// How much more to hold, in minor units. It is divided among the transfers in proportion to what they hold.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub add_amount: Option<MinorUnits>,
    /// How much more to hold for each listed account.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub add_accounts: Option<Vec<AccountAmount>>,
    /// The seconds from now until it expires, or 0 for never. Default: the expiry stays.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<u32>,
}

/// The release of what a transaction or one hold still holds.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct VoidTransaction {
    /// The id of the void, which is a transaction of its own. A retry with the same id books nothing more. Omit it to derive it from
    /// the `Idempotency-Key`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<Id>,
    /// Any JSON object of at most 4096 bytes. Stored encrypted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Metadata>,
    #[serde(flatten, skip_deserializing)]
    #[schemars(!skip_deserializing)]
    pub details: PaymentDetails,
}

/// A refund of a transaction. Give at most one of `amount`, `accounts` and `transfers`, or none to refund all that remains.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RefundTransaction {
    /// The id of the refund, which is a transaction of its own. A retry with the same id books nothing more. Omit it to derive it from
    /// the `Idempotency-Key`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<Id>,
    /// In minor units. It is divided among the transfers in proportion to what remains of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amount: Option<MinorUnits>,
    /// Only the listed accounts pay back.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accounts: Option<Vec<AccountAmount>>,
    /// Only the listed transfers are refunded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transfers: Option<Vec<TransferAmount>>,
    /// Any JSON object of at most 4096 bytes. Stored encrypted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Metadata>,
    #[serde(flatten, skip_deserializing)]
    #[schemars(!skip_deserializing)]
    pub details: PaymentDetails,
}

/// The result of creating a transaction.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct TransactionResult {
    /// `committed`, `already_committed`, or the reason why no money moved.
    #[schemars(with = "names::TransactionResult")]
    pub result: String,
    /// The transaction's id.
    pub id: Decimal,
    /// The zero-based index of the transfer that made the transaction fail.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<i32>", range(min = 0))]
    pub failed_transfer: Option<u32>,
    /// For a repeat of a held transaction: `open` if all of it is still held. Otherwise `partly_open`, `posted`, `voided`,
    /// `expired`, or `resolved` if you may not read which.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hold_state: Option<String>,
    /// The transfers that the transaction was split into, in order.
    pub transfers: Vec<TransferResult>,
}

/// The sums of a transaction's transfers in one ledger, in minor units, as far as you may read its captures and refunds.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct TransactionTotals {
    /// The ledger's number.
    pub ledger: u32,
    /// What is still reserved.
    pub held: Decimal,
    /// What was posted, at once or by a capture.
    pub captured: Decimal,
    /// How much of that was refunded.
    pub refunded: Decimal,
    /// How much of that can still be refunded.
    pub refundable: Decimal,
}

/// A transaction directly after a change.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct TransactionUpdate {
    /// The id of the transaction that was booked or held.
    pub id: Decimal,
    /// The user-defined transaction category.
    pub code: u16,
    /// `held` while any transfer is reserved. `refunded` once all that was posted has been refunded.
    pub state: PaymentState,
    /// What has become of its amounts, for each ledger.
    pub totals: Vec<TransactionTotals>,
    /// The debits and credits, as they were first booked or held.
    pub postings: Vec<Posting>,
    /// Searchable text of 1 to 140 characters, such as an order number. It need not be unique. Stored encrypted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    /// Any JSON object of at most 4096 bytes and 32 levels of nesting. Stored encrypted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Metadata>,
}

/// A committed transaction.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct StoredTransaction {
    /// The transaction's id.
    pub id: Decimal,
    /// When the event was applied, in nanoseconds since 1970.
    #[schemars(with = "Uint64")]
    pub timestamp: Decimal,
    /// The user-defined transaction category.
    pub code: u16,
    /// For your own reference, such as an order.
    pub user_data_128: Decimal,
    /// For your own reference, such as a time.
    #[schemars(with = "Uint64")]
    pub user_data_64: Decimal,
    /// For your own reference, such as a place.
    pub user_data_32: u32,
    /// The debits and credits, summed by account and side. A capture omits what it only released or kept.
    pub postings: Vec<Posting>,
    /// The transfers that the transaction was split into, in order.
    pub transfers: Vec<StoredTransfer>,
    /// `held` while any transfer is reserved. `refunded` once all that was posted has been refunded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<PaymentState>,
    /// What has become of its amounts, for each ledger.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub totals: Option<Vec<TransactionTotals>>,
    /// Any JSON object of at most 4096 bytes and 32 levels of nesting. Stored encrypted.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Metadata>")]
    pub metadata: Option<Value>,
    /// Why stored metadata is missing: `erased`, or `key_unavailable` if the key store cannot be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata_withheld: Option<String>,
}
