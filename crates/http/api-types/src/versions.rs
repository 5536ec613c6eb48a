//! The history of an account's names, and of the payment mapping.

use crate::values::{Decimal, Uint64};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What an account is and was called. An erased account has neither names nor a number.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct NameHistory {
    /// Newest first.
    pub names: Vec<NameVersion>,
    /// Its number, which never changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account_number: Option<String>,
    /// When it got that number, in nanoseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub numbered: Option<Uint64>,
    /// The `offset` of the next page, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_offset: Option<u32>,
}

/// An account's name, aliases and corrected details during some time.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct NameVersion {
    /// The account.
    pub account_id: Decimal,
    /// Empty if it had no name.
    pub name: String,
    /// Its further search terms.
    pub aliases: Vec<String>,
    /// The holder's address, if it was corrected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// The holder's date of birth, if it was corrected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub date_of_birth: Option<String>,
    /// When it was set, in nanoseconds since 1970.
    pub since: Uint64,
    /// When it was replaced. Absent for the current one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<Uint64>,
    /// The user who replaced it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replaced_by: Option<String>,
}

/// The current mapping and the earlier ones.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct MappingHistory {
    /// Newest first.
    pub mappings: Vec<MappingVersion>,
    /// The `offset` of the next page, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_offset: Option<u32>,
}

/// The payment mapping during some time.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct MappingVersion {
    /// Its TOML text.
    pub mapping: String,
    /// When it was set, in nanoseconds since 1970.
    pub since: Uint64,
    /// When it was replaced. Absent for the current one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<Uint64>,
    /// The user who replaced it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replaced_by: Option<String>,
}
