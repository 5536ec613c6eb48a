//! The errors of this crate. Except for `OutcomeUnknown` and `ResponseLost`, an error means that the request
//! had no effect.

use node::{ReadError, SubmitError};
use std::time::Duration;

/// A rejection or failure. Its messages are safe to show to the client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AuthError {
    /// The credential is missing or not valid.
    #[error("{0}")]
    Unauthenticated(&'static str),
    /// No role or policy allows the operation with this name.
    #[error("{0} is not allowed")]
    NotAllowed(&'static str),
    /// The policies deny the transfers at these indexes of a batch.
    #[error("createTransfers is not allowed")]
    TransfersNotAllowed(Vec<usize>),
    /// A follow-up has an id that already names something else on its route, or a refund on the other route.
    #[error("a different payment is already booked under this id")]
    FollowUpIdUsed,
    /// A rule that no policy can change forbids the request.
    #[error("{0}")]
    Forbidden(&'static str),
    /// A change to users, keys or policies cannot be made.
    #[error("{0}")]
    AccessChangeRejected(String),
    /// A login failed. The client is not told which part was wrong.
    #[error("the login was refused")]
    LoginRefused,
    /// Too many logins for this user name have failed.
    #[error("too many logins have failed")]
    TooManyLogins { retry_after: Duration },
    /// The caller is blocked after brute-force or enumeration attempts.
    #[error("the caller is blocked")]
    Blocked { retry_after: Duration },
    /// A field of the request body is invalid. `pointer` is a JSON pointer.
    #[error("{pointer}: {detail}")]
    Invalid { pointer: String, detail: String },
    /// The field with this description holds a card number.
    #[error("{0} holds a card number")]
    CardNumber(String),
    /// The account at this index of a request cannot have its number.
    #[error("the number was refused with {}", .refusal.name())]
    NumberRefused {
        index: usize,
        refusal: crate::NumberRefusal,
    },
    /// A header is invalid.
    #[error("{name}: {detail}")]
    InvalidHeader {
        name: &'static str,
        detail: &'static str,
    },
    /// The resource of the given kind does not exist, or is hidden from the caller.
    #[error("the {0} does not exist")]
    NotFound(&'static str),
    /// The request needs one transfer, and its id names a payment with several legs.
    #[error("the id names several legs")]
    SeveralLegs,
    /// The request moves money, and its id names both a transfer and a capture, a void, an adjustment or a refund.
    #[error("the id names two payments")]
    AmbiguousId,
    /// An event cursor names a block that this journal does not have.
    #[error("the cursor is unknown")]
    UnknownCursor,
    /// The cluster has not activated the rules version that the request needs.
    #[error("the rules version is not active")]
    RulesNotActive,
    /// The request concerns durability across regions, and the cluster has none.
    #[error("the cluster has no regions")]
    NoRegions,
    /// A shard cannot be added or weighted, for the reason given.
    #[error("{0}")]
    PlacementRefused(String),
    /// An approver has rejected this same request.
    #[error("proposal {proposal} was rejected")]
    ProposalRejected { proposal: u64, reason: String },
    /// The request waits as a proposal, and its maker must repeat it after the approval.
    #[error("the request waits as proposal {proposal}")]
    RepeatAfterApproval { proposal: u64 },
    /// The deadline passed before the request was submitted.
    #[error("the deadline passed")]
    DeadlineExceeded,
    /// The deadline passed after the request was submitted.
    #[error("the outcome is unknown")]
    OutcomeUnknown,
    /// The request was submitted, but its result was lost.
    #[error("the result was lost")]
    ResponseLost,
    /// An internal error, which has been logged.
    #[error("internal error")]
    Internal,
    #[error(transparent)]
    Submit(#[from] SubmitError),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Audit(#[from] audit::AuditError),
    #[error(transparent)]
    Compliance(#[from] compliance_jobs::ComplianceError),
    #[error(transparent)]
    Privacy(#[from] privacy::PrivacyError),
}

impl AuthError {
    pub(crate) fn invalid_field(pointer: impl Into<String>, detail: impl Into<String>) -> Self {
        Self::Invalid {
            pointer: pointer.into(),
            detail: detail.into(),
        }
    }

    pub(crate) fn access_change_rejected(reason: impl ToString) -> Self {
        Self::AccessChangeRejected(reason.to_string())
    }
}
