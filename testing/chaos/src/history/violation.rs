//! The kinds of consistency violation. Their names appear in reports.

use super::record::{Call, Read};
use ledger::{AccountId, CreateTransferResult, TimestampNs, TransferId};

/// The most violations that are described in full.
const REPORTED_VIOLATIONS_MAX: usize = 8;

/// A violated guarantee.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Violation {
    /// An acknowledged transfer is missing.
    Lost(TransferId),
    /// A transfer is stored more than once, or was acknowledged as new more than once.
    Duplicated(TransferId),
    /// A stored transfer differs from the request in the named field.
    Changed(TransferId, &'static str),
    /// A stored transfer's timestamp differs from the acknowledged one.
    TimestampChanged {
        id: TransferId,
        /// The timestamp that the client received.
        acknowledged: TimestampNs,
        /// The stored timestamp.
        persisted: TimestampNs,
    },
    /// The balances that the client received differ from those computed from the rows.
    BalancesChanged(TransferId),
    /// A row's balances differ from those computed from the rows up to it.
    RowBalancesDiffer(TimestampNs),
    /// A stored transfer was never requested.
    NeverRequested(TransferId),
    /// A transfer is stored although it was rejected.
    RejectedButApplied(TransferId, CreateTransferResult),
    /// A transfer is stored although none of its calls can have applied it.
    AppliedWithoutCause(TransferId),
    /// A result contradicts an earlier result for the same id.
    ContradictsEarlierResult(TransferId, CreateTransferResult),
    /// A result claims that the id was used before, which is impossible.
    NeverUsed(TransferId, CreateTransferResult),
    /// A linked chain was only partially applied.
    ChainTorn(TransferId),
    /// A row's timestamp is not after that of the previous row.
    OrderBroken(TimestampNs),
    /// A transfer was acknowledged before another was sent, but has the later timestamp.
    RealTimeBroken {
        /// The transfer that was acknowledged first.
        first: TransferId,
        /// The transfer that was sent afterwards.
        second: TransferId,
    },
    /// A transfer's timestamp was ahead of the test's clock when the response arrived, by more than the one
    /// second of allowed skew.
    StampedAhead {
        id: TransferId,
        /// The excess over the allowed skew, in milliseconds.
        by_ms: u64,
    },
    /// A pending transfer was posted or voided after it had expired.
    ResolvedLate(TransferId),
    /// A pending transfer expired before its timeout, or without having one.
    ExpiredEarly(TransferId),
    /// A transfer is still pending after its timeout.
    NotExpired(TransferId),
    /// A row is invalid at its position in the history.
    RowImpossible(TransferId, String),
    /// An account's totals differ from the sum of its rows.
    BalanceDiffers(AccountId),
    /// A read returned totals that the account never had.
    ReadImpossible(Read),
    /// A read missed a write acknowledged before it began, beyond any allowed staleness.
    ReadStale(Read),
    /// A linearizable read returned older totals than one that ended before it began.
    ReadWentBack(Read),
    /// A read reflected a transfer that was sent only after the read ended.
    ReadAhead(Read),
    /// Total debits do not equal total credits.
    Unbalanced(String),
    /// A ledger's reported totals differ from the sum of its accounts.
    TotalsDiffer(String),
    /// Two nodes, or a node and the SQL projection, report different states.
    StatesDiffer {
        /// The source that is used as the reference.
        first: String,
        /// The source that differs.
        second: String,
        /// The first difference.
        at: String,
    },
    /// The SQL projection has not reached the ledger's height.
    ProjectionBehind {
        /// The projection's height.
        projected: u64,
        /// The ledger's height before the projection was queried.
        height: u64,
    },
    /// The history recorded at the end of a round changed later.
    CheckpointChanged {
        round: u32,
        /// The difference.
        what: String,
    },
}

impl Violation {
    /// The transfer that the violation concerns, if any.
    #[must_use]
    pub fn transfer(&self) -> Option<TransferId> {
        match self {
            Self::Lost(id)
            | Self::Duplicated(id)
            | Self::Changed(id, _)
            | Self::TimestampChanged { id, .. }
            | Self::StampedAhead { id, .. }
            | Self::BalancesChanged(id)
            | Self::NeverRequested(id)
            | Self::RejectedButApplied(id, _)
            | Self::AppliedWithoutCause(id)
            | Self::ContradictsEarlierResult(id, _)
            | Self::NeverUsed(id, _)
            | Self::ChainTorn(id)
            | Self::RealTimeBroken { second: id, .. }
            | Self::ResolvedLate(id)
            | Self::ExpiredEarly(id)
            | Self::NotExpired(id)
            | Self::RowImpossible(id, _) => Some(*id),
            Self::RowBalancesDiffer(_)
            | Self::OrderBroken(_)
            | Self::BalanceDiffers(_)
            | Self::ReadImpossible(_)
            | Self::ReadStale(_)
            | Self::ReadWentBack(_)
            | Self::ReadAhead(_)
            | Self::Unbalanced(_)
            | Self::TotalsDiffer(_)
            | Self::StatesDiffer { .. }
            | Self::ProjectionBehind { .. }
            | Self::CheckpointChanged { .. } => None,
        }
    }
}

/// Formats violations, each with the calls for its transfer id.
pub fn describe_violations(violations: &[Violation], calls: &[Call]) -> Vec<String> {
    let mut descriptions: Vec<String> = Vec::new();
    for violation in violations.iter().take(REPORTED_VIOLATIONS_MAX) {
        let mut text = format!("{violation:?}");
        if let Some(id) = violation.transfer() {
            for call in calls.iter().filter(|call| call.transfer.id == id) {
                text += &format!(
                    "\n      {} to {} ns: {:?}",
                    call.started.0, call.ended.0, call.outcome
                );
            }
        }
        descriptions.push(text);
    }
    if violations.len() > REPORTED_VIOLATIONS_MAX {
        descriptions.push(format!(
            "and {} more violations",
            violations.len() - REPORTED_VIOLATIONS_MAX
        ));
    }
    descriptions
}

/// # Errors
/// There is a violation.
pub fn ensure_none(violations: &[Violation], calls: &[Call]) -> anyhow::Result<()> {
    let descriptions = describe_violations(violations, calls);
    anyhow::ensure!(
        descriptions.is_empty(),
        "the ledger contradicts its clients' history:\n{}",
        descriptions.join("\n")
    );
    Ok(())
}
