//! Overdraft limits.

use crate::values::{Decimal, MinorUnits};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A new overdraft limit.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SetOverdraft {
    /// How far the account's debits and holds may exceed its posted credits, in minor units. 0 removes the limit.
    pub limit: MinorUnits,
}

/// An account's overdraft limit.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct AccountOverdraft {
    /// The account.
    pub account_id: Decimal,
    /// In minor units.
    pub overdraft_limit: Decimal,
}
