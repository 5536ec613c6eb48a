//! Frozen accounts.

use crate::values::{Decimal, Note, Uint64};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Frozen accounts.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct FreezeList {
    /// Ordered by account id.
    pub freezes: Vec<AccountFreeze>,
    /// The `offset` of the next page, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_offset: Option<u32>,
}

/// Whether an account is frozen, and why.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct AccountFreeze {
    /// The account.
    pub account_id: Decimal,
    /// Whether all transfers from and to it are refused.
    pub frozen: bool,
    /// When the freeze began, in nanoseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Uint64>,
    /// The user who ordered the freeze.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ordered_by: Option<String>,
    /// Their reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The cases in which the account's holder is a sanctions hit.
    pub cases: Vec<Uint64>,
    /// The owner of the account, if that customer is frozen.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub customer: Option<Decimal>,
}

/// The reason for freezing or unfreezing an account.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangeFreeze {
    /// At most 1,000 characters. It stays in the journal, so leave out personal data.
    pub reason: Note,
}
