//! The reconciliation of clearing accounts with bank statements.

use crate::values::{Decimal, Note, Uint64};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use reconciliation::{
    BalanceProof, Break, BreakKind, MatchView, MatchedEntry, Opening, Origin, Report, Side, Summary,
};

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
    /// The proof of the latest statement's balance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub balance: Option<BalanceProof>,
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
    /// Further breaks of either origin that belong to the match, such as a fee.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group_with: Option<Vec<Uint64>>,
    /// Why, in at most 1,000 characters. Only a match of equal amounts needs none. Stored encrypted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<Note>,
}

/// The proof of each statement's balance.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ReconciliationBalances {
    /// The totals, with the currency and its decimal places.
    pub summary: Summary,
    /// The difference before the first statement.
    pub opening: Opening,
    /// Newest first.
    pub balances: Vec<BalanceProof>,
    /// The `offset` of the next page, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_offset: Option<u32>,
}

/// A clearing account's matches and closed breaks.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ReconciliationMatches {
    /// The totals, with the currency and its decimal places.
    pub summary: Summary,
    /// Oldest first.
    pub matches: Vec<MatchView>,
    /// The `offset` of the next page, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_offset: Option<u32>,
}

/// A match or a closed break to undo.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UndoMatch {
    /// Its number in the list of matches.
    pub match_id: Uint64,
    /// Why, in at most 1,000 characters. Stored encrypted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<Note>,
}

/// An explanation of the opening difference. It replaces an earlier one.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ExplainOpening {
    /// The explained part in minor units, with the sign of the difference. Zero withdraws the explanation.
    pub amount: String,
    /// Why, in at most 1,000 characters. Stored encrypted.
    pub note: Note,
}
