//! Transactions: several postings that are booked together.

use crate::accounts::Side;
use crate::transfers::{StoredTransfer, TransferResult};
use crate::values::{Decimal, Id, Uint64};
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

/// A transaction to book or to preview.
#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CreateTransaction {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<Id>,
    pub code: u16,
    pub postings: Vec<Posting>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_data_128: Option<Id>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_data_64: Option<Uint64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_data_32: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Value>,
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
    pub transfers: Vec<TransferResult>,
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
    /// Absent if there is none, or if it is hidden or withheld.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Value>,
    /// Why the metadata cannot be read, such as `erased`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata_withheld: Option<String>,
}
