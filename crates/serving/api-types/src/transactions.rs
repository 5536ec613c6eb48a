//! Transactions: several postings that are booked together.

use crate::accounts::Side;
use crate::transfers::{StoredTransfer, TransferResult};
use crate::values::{Decimal, Id, Metadata, MinorUnits, ShortText, Uint64};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// One debit or credit of a transaction.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Posting {
    pub account_id: Decimal,
    pub ledger: u32,
    pub side: Side,
    pub amount: Decimal,
}

/// A posting in a request. It has either an id or a number, and either a ledger or a currency.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PostingInput {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account_id: Option<Decimal>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account_number: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ledger: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub currency: Option<String>,
    pub side: Side,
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

/// A transaction to book or to preview.
#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CreateTransaction {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<Id>,
    pub code: u16,
    pub postings: Vec<PostingInput>,
    /// For the postings that have neither a ledger nor a currency.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub currency: Option<String>,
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
    /// Whether to hold the amounts instead of posting them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pending: Option<bool>,
    /// In seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<u32>,
    /// The day on which it counts in the financial reports.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accounting_date: Option<String>,
    /// Whether it moves a year's result to equity.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub closing_entry: Option<bool>,
}

/// How much of one transfer of a transaction to capture or refund.
#[derive(Clone, Debug, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TransferAmount {
    /// The id of one of the transaction's transfers.
    pub transfer_id: Id,
    /// In minor units.
    pub amount: MinorUnits,
}

/// How much to capture or add for one account that a transaction credits, or to refund from it.
#[derive(Clone, Debug, Serialize, Deserialize, schemars::JsonSchema)]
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
#[derive(Clone, Debug, Serialize, Deserialize, schemars::JsonSchema)]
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
    /// Any JSON object of at most 4096 bytes. Stored encrypted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Metadata>,
}

/// An increase or an extension of a held transaction or of one hold. Give `add_amount` or `add_accounts`, a `timeout`, or both.
#[derive(Clone, Debug, Serialize, Deserialize, schemars::JsonSchema)]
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
#[derive(Clone, Debug, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct VoidTransaction {
    /// The id of the void, which is a transaction of its own. A retry with the same id books nothing more. Omit it to derive it from
    /// the `Idempotency-Key`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<Id>,
    /// Any JSON object of at most 4096 bytes. Stored encrypted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Metadata>,
}

/// A refund of a transaction. Give at most one of `amount`, `accounts` and `transfers`, or none to refund all that remains.
#[derive(Clone, Debug, Serialize, Deserialize, schemars::JsonSchema)]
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
}

/// The result of a new transaction.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TransactionResult {
    /// `committed`, `already_committed`, or the reason for the refusal.
    pub result: String,
    pub id: Decimal,
    /// The position of the transfer that failed, from 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_transfer: Option<u32>,
    /// For a repeat of a held transaction: its current state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hold_state: Option<String>,
    pub transfers: Vec<TransferResult>,
}

/// The sums of a transaction's transfers in one ledger.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TransactionTotals {
    pub ledger: u32,
    pub held: Decimal,
    pub captured: Decimal,
    pub refunded: Decimal,
    pub refundable: Decimal,
}

/// A transaction directly after a change, as an event describes it.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TransactionUpdate {
    pub id: Decimal,
    pub code: u16,
    /// One of [`crate::payments::PAYMENT_STATES`].
    pub state: String,
    pub totals: Vec<TransactionTotals>,
    pub postings: Vec<Posting>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Metadata>,
}

/// A transaction with the transfers that it was split into.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StoredTransaction {
    pub id: Decimal,
    pub timestamp: Decimal,
    pub code: u16,
    pub user_data_128: Decimal,
    pub user_data_64: Decimal,
    pub user_data_32: u32,
    pub postings: Vec<Posting>,
    pub transfers: Vec<StoredTransfer>,
    /// One of [`crate::payments::PAYMENT_STATES`]. An earlier release omits it, and the totals.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub totals: Option<Vec<TransactionTotals>>,
    /// Absent if there is none, or if it is hidden or withheld.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Value>,
    /// Why the metadata cannot be read, such as `erased`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata_withheld: Option<String>,
}
