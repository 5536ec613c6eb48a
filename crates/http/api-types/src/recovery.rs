//! Gaps in the ledger's history, and their replay.

use crate::values::{Id, Uint64};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Lost history, and its replay.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct RecoveryStatus {
    /// Oldest first.
    pub gaps: Vec<HistoryGap>,
    /// The number of holds, scheduled transfers and account numbers that wait until a replay ends or is waived.
    pub waiting: Uint64,
    /// Whether a replay has begun and not ended.
    pub replaying: bool,
    /// The closed periods whose figures differ from their seals.
    #[serde(default)]
    pub differing_periods: Vec<String>,
    /// Whether some period has yet to be compared with its seal. That happens once no replay is in progress.
    #[serde(default)]
    pub comparing_periods: bool,
}

/// A period whose history is lost. Times are in nanoseconds since 1970.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct HistoryGap {
    /// `restore`, `failover`, `forced_failover`, `shortened_journal` or `salvage`.
    pub cause: String,
    /// The time of the last entry that survived.
    pub after: Uint64,
    /// The time of the last lost entry that any copy held.
    pub known_until: Uint64,
    /// When the ledger recorded the gap.
    pub recorded: Uint64,
    /// The timelines whose replay lists the ledger accepts.
    pub timelines: Vec<String>,
}

/// The list to replay.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BeginReplay {
    /// For each batch, SHA-256 in hexadecimal over its proofs, each preceded by its length in 8 little-endian bytes.
    pub batches: Vec<String>,
    /// The timelines that the proofs name. Ending the replay ends the wait for them.
    pub timelines: Vec<String>,
}

/// A batch of the list.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ReplayBatch {
    /// At most 1,000 proofs, as the list has them.
    pub proofs: Vec<String>,
    /// The number of them that have a result already.
    pub first: u32,
    /// The position before which to stop. Default: the end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end: Option<u32>,
}

/// The results of the next proofs of a batch. Send the batch again for the rest.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ReplayResults {
    /// In order.
    pub results: Vec<ReplayResult>,
}

/// What became of one proof.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ReplayResult {
    /// `done`, `exists`, `skipped`, `refused`, `differs` or `not_authentic`.
    pub result: String,
    /// Why it was refused, or what differs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
}

/// What to end.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EndReplay {
    /// If given, only these holds and scheduled transfers stop waiting, and the replay continues.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ids: Option<Vec<Id>>,
}
