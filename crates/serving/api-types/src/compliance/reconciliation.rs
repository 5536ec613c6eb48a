//! The reconciliation of clearing accounts with bank statements.

use crate::values::{Decimal, Note, Uint64};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use reconciliation::{Break, BreakKind, Origin, Report, Side, Summary};

/// The clearing accounts that were ever reconciled.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ReconciliationList {
    /// Ordered by account id.
    pub reconciliations: Vec<ClearingAccount>,
}

/// The state of one clearing account's reconciliation.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ClearingAccount {
    /// The clearing account.
    pub account_id: Decimal,
    /// The totals.
    pub summary: Summary,
}

/// A clearing account's reconciliation with its open breaks.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Reconciliation {
    #[serde(flatten)]
    pub account: ClearingAccount,
    /// Oldest first.
    pub breaks: Vec<Break>,
    /// The `offset` of the next page of breaks, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_offset: Option<u32>,
}

/// A person's decision on a break.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ResolveBreak {
    /// The break to close.
    pub break_id: Uint64,
    /// A break on the other side that is the same payment. Both are then closed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub match_with: Option<Uint64>,
    /// Why, in at most 1,000 characters. Only a match of equal amounts needs none. Stored encrypted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<Note>,
}
