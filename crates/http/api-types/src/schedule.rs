//! Scheduled transfers, and the states of transfer ids.

use crate::payments::PaymentDetails;
use crate::values::{Decimal, Metadata, Uint64, names};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A scheduled transfer.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ScheduledTransfer {
    /// The transfer's id.
    pub id: Decimal,
    /// The account to debit.
    pub debit_account_id: Decimal,
    /// The account to credit.
    pub credit_account_id: Decimal,
    /// In minor units.
    pub amount: Decimal,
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
    /// The earliest time at which the transfer is applied, in nanoseconds since 1970.
    #[schemars(with = "Uint64")]
    pub not_before: Decimal,
    /// When the transfer was accepted, in nanoseconds since 1970.
    #[schemars(with = "Uint64")]
    pub accepted: Decimal,
    /// The user who scheduled it. Absent for an anonymous client.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub author: Option<String>,
    /// Searchable text of 1 to 140 characters, such as an order number. It need not be unique. Stored encrypted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    /// Its `remittance`, or else the `description` of its metadata.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    #[serde(flatten)]
    pub details: PaymentDetails,
    /// Any JSON object of at most 4096 bytes and 32 levels of nesting. Stored encrypted.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Metadata>")]
    pub metadata: Option<Value>,
    /// Why stored metadata is missing: `erased`, or `key_unavailable` if the key store cannot be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata_withheld: Option<String>,
}

/// A page of scheduled transfers.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ScheduledTransferPage {
    /// The transfers.
    pub transfers: Vec<ScheduledTransfer>,
    /// Pass this as `page` to get the next page. Absent on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_page: Option<String>,
    /// True if your policies can hide scheduled transfers from you.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restricted: bool,
}

/// The results of cancelling transfers.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct CancelResults {
    /// One for each id, in order.
    pub results: Vec<CancelResult>,
}

/// The result of cancelling one scheduled transfer.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct CancelResult {
    /// The transfer's id.
    pub id: Decimal,
    /// `cancelled`, `already_cancelled`, or the reason for the rejection.
    #[schemars(with = "names::CancelResult")]
    pub result: String,
}

/// The states of the requested transfer ids.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct TransferStates {
    /// One for each id, in order.
    pub states: Vec<TransferState>,
}

/// The state of one transfer id.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct TransferState {
    /// The id.
    pub id: Decimal,
    /// The state of the transfer id.
    pub state: IdState,
    /// With `failed`: the reason, if known.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<names::TransferResult>")]
    pub reason: Option<String>,
    /// `limit` or `compliance`, if such a control refused the transfer. The id is then used up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refused_by: Option<String>,
    /// With `scheduled`: the due time, in nanoseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Uint64>")]
    pub not_before: Option<Decimal>,
    /// With `applied`: when the transfer was applied, in nanoseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Uint64>")]
    pub timestamp: Option<Decimal>,
}

named_enum! {
    /// The state of a transfer id.
    IdState {
        Unused = "unused",
        Scheduled = "scheduled",
        Applied = "applied",
        Failed = "failed",
    }
}
