//! Scheduled transfers, and the states of transfer ids.

use crate::values::Decimal;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A transfer that is not due yet.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ScheduledTransfer {
    pub id: Decimal,
    pub debit_account_id: Decimal,
    pub credit_account_id: Decimal,
    pub amount: Decimal,
    pub user_data_128: Decimal,
    pub user_data_64: Decimal,
    pub user_data_32: u32,
    pub timeout: u32,
    pub ledger: u32,
    pub code: u16,
    pub flags: Vec<String>,
    /// When it is due.
    pub not_before: Decimal,
    /// When it was scheduled.
    pub accepted: Decimal,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub author: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    /// Absent if there is none, or if it is hidden or withheld.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Value>,
    /// Why the metadata cannot be read, such as `erased`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata_withheld: Option<String>,
}

/// Scheduled transfers, ordered by due time.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ScheduledTransferPage {
    pub transfers: Vec<ScheduledTransfer>,
    /// Pass it as `page` to continue. Absent on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_page: Option<String>,
    /// Whether a policy may have hidden some.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restricted: bool,
}

/// The results of cancellations, in order.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CancelResults {
    pub results: Vec<CancelResult>,
}

/// The result of one cancellation.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CancelResult {
    pub id: Decimal,
    pub result: String,
}

/// The states of transfer ids, in order.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TransferStates {
    pub states: Vec<TransferState>,
}

/// What became of a transfer id.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TransferState {
    pub id: Decimal,
    /// `unused`, `scheduled`, `applied` or `failed`.
    pub state: String,
    /// Why it failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The control that refused it, such as `limit`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refused_by: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_before: Option<Decimal>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<Decimal>,
}
