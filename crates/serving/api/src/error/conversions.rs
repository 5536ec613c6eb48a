//! Decides which error a client sees for each error of the layers below the API.

use super::{ApiError, ErrorLocation};
use audit::AuditError;
use compliance_jobs::ComplianceError;
use controls_state::Refusal;
use controls_state::compliance::ComplianceRefusal;
use controls_state::privacy::PrivacyRefusal;
use gateway::AuthError;
use history::FilterError;
use node::{ReadError, SubmitError};
use payment_model::PaymentsError;
use privacy::PrivacyError;
use std::time::Duration;

/// How long a client waits after [`ReadError::Unavailable`], which carries no delay of its own.
const READ_RETRY_AFTER: Duration = Duration::from_millis(200);
const MEMORY_RETRY_AFTER: Duration = Duration::from_secs(1);

impl From<AuthError> for ApiError {
    fn from(error: AuthError) -> Self {
        match error {
            AuthError::Unauthenticated(reason) => Self::Unauthenticated(reason),
            AuthError::NotAllowed(operation) => Self::NotAllowed(operation),
            AuthError::TransfersNotAllowed(indexes) => Self::TransfersNotAllowed(indexes),
            AuthError::FollowUpIdUsed => Self::TransferConflict {
                result: ledger::CreateTransferResult::ExistsWithDifferentFlags.name(),
                index: None,
            },
            AuthError::Forbidden(reason) => Self::Forbidden(reason),
            AuthError::AccessChangeRejected(reason) => Self::AccessChangeRejected(reason),
            AuthError::LoginRefused => Self::LoginRefused,
            AuthError::TooManyLogins { retry_after } => Self::TooManyLogins { retry_after },
            AuthError::Blocked { retry_after } => Self::Blocked { retry_after },
            AuthError::Invalid { pointer, detail } => {
                Self::invalid_field(ErrorLocation::Pointer(pointer), detail)
            }
            AuthError::InvalidHeader { name, detail } => {
                Self::invalid_field(ErrorLocation::Header(name), detail)
            }
            AuthError::NumberRefused { index, refusal } => Self::NumberRefused {
                result: refusal.name(),
                pointer: Some(format!("/accounts/{index}/account_number")),
            },
            AuthError::NotFound(resource) => Self::NotFound(resource),
            AuthError::PlacementRefused(reason) => Self::ShardsRefused(reason),
            AuthError::SeveralLegs => Self::invalid_parameter(
                "id",
                "names a payment with several legs, but this route needs one; use the same route below /v1/transactions/{id}, or the id of one leg",
            ),
            AuthError::AmbiguousId => Self::invalid_parameter(
                "id",
                "names both a transfer and a capture, void, adjustment or refund; repeat the request with ?kind=transfer for the transfer, or below /v1/transactions/{id} for the other",
            ),
            AuthError::UnknownCursor => Self::invalid_parameter(
                "cursor",
                "is from another ledger, or from events that a restore or a failover discarded; continue with `since`",
            ),
            AuthError::RepeatAfterApproval { proposal } => Self::RepeatAfterApproval { proposal },
            AuthError::ProposalRejected { proposal, reason } => Self::ProposalRejected { proposal, reason },
            AuthError::NoRegions => Self::NoRegions,
            AuthError::RulesNotActive => Self::RulesNotActive,
            AuthError::DeadlineExceeded => Self::DeadlineExceeded,
            AuthError::OutcomeUnknown => Self::OutcomeUnknown,
            AuthError::ResponseLost => Self::ResponseLost,
            AuthError::Internal => Self::Internal,
            AuthError::Submit(error) => error.into(),
            AuthError::Read(error) | AuthError::Audit(AuditError::Read(error)) => error.into(),
            AuthError::Compliance(error) => error.into(),
            AuthError::CardNumber(field) => Self::CardNumber(field),
            AuthError::Privacy(PrivacyError::Read(error)) => error.into(),
            AuthError::Privacy(PrivacyError::Submit(error)) => error.into(),
            AuthError::Privacy(error) => Self::ComplianceRefused(error.to_string()),
            AuthError::Audit(AuditError::Disabled) => Self::AuditDisabled,
            AuthError::Audit(AuditError::NotReady) => {
                Self::AuditUnavailable("the transparency log is still being built")
            }
            AuthError::Audit(AuditError::NotDurable) => {
                Self::AuditUnavailable("the read's audit record cannot be stored")
            }
            AuthError::Audit(AuditError::Parameter { name, detail }) => Self::invalid_parameter(name, detail),
        }
    }
}

impl From<budget::Refusal> for ApiError {
    fn from(refusal: budget::Refusal) -> Self {
        match refusal {
            budget::Refusal::Busy => Self::Overloaded {
                retry_after: MEMORY_RETRY_AFTER,
            },
            budget::Refusal::TooLarge { available_bytes } => Self::NeedsTooMuchMemory { available_bytes },
            budget::Refusal::Cancelled => Self::DeadlineExceeded,
        }
    }
}

impl From<SubmitError> for ApiError {
    fn from(error: SubmitError) -> Self {
        match error {
            SubmitError::Overloaded { retry_after } => Self::Overloaded { retry_after },
            SubmitError::Unavailable { retry_after } => Self::Unavailable { retry_after },
            SubmitError::StorageFull { retry_after } => Self::StorageFull { retry_after },
            SubmitError::PartnerUnavailable => Self::PartnerUnavailable,
            SubmitError::MemoryFull => Self::MemoryFull,
            SubmitError::Expired => Self::DeadlineExceeded,
            SubmitError::Unknown => Self::OutcomeUnknown,
            SubmitError::PreconditionFailed => Self::Unavailable {
                retry_after: READ_RETRY_AFTER,
            },
            SubmitError::IdempotencyKeyConflict => Self::IdempotencyKeyReused,
            SubmitError::RefundRefused(refusal) => Self::TransferRefused {
                index: None,
                result: refusal.name(),
                refused_by: None,
                new_id_required: false,
            },
            SubmitError::ApprovalRequired { reason, proposal } => Self::ApprovalRequired { reason, proposal },
            SubmitError::ControlsRefused(Refusal::Compliance(refusal)) => match refusal {
                ComplianceRefusal::NoSuchCase => Self::NotFound("case"),
                ComplianceRefusal::NoSuchLimit => Self::NotFound("limit"),
                ComplianceRefusal::NoSuchList => Self::NotFound("sanctions list"),
                other => Self::ComplianceRefused(other.to_string()),
            },
            SubmitError::ControlsRefused(Refusal::Privacy(refusal)) => match refusal {
                PrivacyRefusal::NoSuchHold => Self::NotFound("legal hold"),
                other => Self::ComplianceRefused(other.to_string()),
            },
            SubmitError::ControlsRefused(Refusal::NotWithShards(conflict)) => {
                Self::ShardsRefused(conflict.to_string())
            }
            SubmitError::NotAcrossShards(reason) => Self::NotAcrossShards(reason),
            SubmitError::ScreeningUnavailable => Self::ScreeningUnavailable,
            SubmitError::ControlsRefused(refusal) => Self::ControlsRefused(refusal),
            SubmitError::AwaitsReplay => Self::AwaitsReplay,
            SubmitError::LockLost => Self::LockLost,
            SubmitError::AccessRevoked => {
                Self::Unauthenticated("a key is required, or yours is no longer valid")
            }
            SubmitError::Invalid(detail) => {
                Self::invalid_field(ErrorLocation::Pointer(String::new()), detail)
            }
        }
    }
}

impl From<ComplianceError> for ApiError {
    fn from(error: ComplianceError) -> Self {
        match error {
            ComplianceError::Read(error) => error.into(),
            ComplianceError::Submit(error) => error.into(),
            ComplianceError::Reconcile(_) | ComplianceError::TooManyEntries(_) => {
                Self::ComplianceRefused(error.to_string())
            }
            ComplianceError::Unreadable(_) => {
                tracing::error!(%error, "a compliance operation failed");
                Self::Internal
            }
        }
    }
}

impl From<ReadError> for ApiError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Filter(error) => Self::from(error),
            ReadError::InvalidIdCount => {
                Self::invalid_field(ErrorLocation::Pointer("/ids".to_owned()), error.to_string())
            }
            ReadError::AccountNotFound(_) => Self::AccountNotFound,
            ReadError::Unavailable => Self::Unavailable {
                retry_after: READ_RETRY_AFTER,
            },
            ReadError::ShardUnavailable(shard) => Self::ShardUnavailable(shard.0),
            ReadError::NotAcrossShards(reason) => Self::NotAcrossShards(reason),
            ReadError::HistoryUnreadable => Self::Internal,
            ReadError::BlockUnavailable => Self::BlockUnavailable,
            ReadError::AccountKeysUnavailable => Self::AccountKeysUnavailable,
        }
    }
}

impl From<&PaymentsError> for ApiError {
    fn from(error: &PaymentsError) -> Self {
        if let Some(refusal) = budget::Allowance::current().and_then(|it| it.refusal()) {
            return refusal.into();
        }
        match (error, error.location()) {
            (PaymentsError::Statement(_), _) => Self::StatementRefused(error.to_string()),
            (PaymentsError::Ledger { .. }, location) | (_, location @ Some(_)) => Self::InvalidFile {
                detail: error.to_string(),
                line: location.map(|it| it.line as usize).filter(|line| *line > 0),
            },
            _ => {
                tracing::error!(?error, "failed to process a payment file or statement");
                Self::Internal
            }
        }
    }
}

impl From<FilterError> for ApiError {
    fn from(error: FilterError) -> Self {
        let field = match error {
            FilterError::LimitOutOfRange => "limit",
            FilterError::EmptyTimeRange => "timestamp_min",
            FilterError::NoSideSelected => "debits",
        };
        Self::invalid_field(ErrorLocation::Pointer(format!("/{field}")), error.to_string())
    }
}
