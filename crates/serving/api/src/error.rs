//! The API's error type, its stable codes, and its two renderings (RFC 9457 problem documents and gRPC
//! statuses). Errors go to clients, so they must not carry text meant for operators.

mod conversions;

use axum::body::Body;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use schemars::JsonSchema;
use serde::Serialize;
use std::time::Duration;
use tonic::{Code, Status};
use wire::{ERROR_CODE, OUTCOME, RETRY_AFTER_MS, v1};

/// The part of a request that is invalid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ErrorLocation {
    /// RFC 6901 pointer into the JSON body, such as `/transfers/3/amount`.
    Pointer(String),
    /// A path or query parameter.
    Parameter(String),
    Header(&'static str),
    /// A field of a protobuf message, such as `transfers[3].code`.
    Field(String),
}

impl ErrorLocation {
    fn text(&self) -> &str {
        match self {
            Self::Pointer(text) | Self::Parameter(text) | Self::Field(text) => text,
            Self::Header(text) => text,
        }
    }

    /// The name shown in messages. The empty pointer refers to the whole body.
    fn name(&self) -> &str {
        match self.text() {
            "" => "the body",
            text => text,
        }
    }
}

/// Why a request failed. The codes are stable.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ApiError {
    /// A field, parameter or header is invalid.
    #[error("{}: {detail}", .location.name())]
    Invalid { location: ErrorLocation, detail: String },
    /// The body is not JSON.
    #[error("line {line}, column {column}: {detail}")]
    Syntax {
        /// 1-based.
        line: usize,
        /// 1-based; 0 means the end of the previous line.
        column: usize,
        /// The parser's error message.
        detail: String,
    },
    /// The body's media type is not JSON.
    #[error("Content-Type must be application/json")]
    UnsupportedMediaType,
    #[error("the body is larger than {limit_bytes} bytes")]
    BodyTooLarge { limit_bytes: usize },
    /// The request would not fit even if it were the only one.
    #[error("the request needs more than the {} MiB of memory that this node can give it; nothing was done. Ask for less at once, or give the node more memory", .available_bytes >> 20)]
    NeedsTooMuchMemory { available_bytes: u64 },
    #[error("no resource exists at this path")]
    NoSuchPath,
    /// The `Allow` header lists the supported methods.
    #[error("this path does not support the request method")]
    MethodNotAllowed,
    #[error("the account does not exist")]
    AccountNotFound,
    /// The resource identified by the id in the path does not exist.
    #[error("the {0} does not exist")]
    NotFound(&'static str),
    /// The transfer is still scheduled, so it cannot be read as an applied transfer yet.
    #[error("the transfer is scheduled and has not been applied yet; do not send it again under a new id")]
    TransferScheduled {
        /// When the transfer is due.
        not_before: ledger::TimestampNs,
    },
    /// The ledger refused a transfer. `result` is the name of its result code.
    #[error("{}", refusal_detail(.result, *.refused_by, *.new_id_required))]
    TransferRefused {
        result: &'static str,
        refused_by: Option<ledger::Control>,
        /// Whether the id is used up, so that repeating the request can never succeed.
        new_id_required: bool,
        /// The transfer's index, if it is one of a transaction.
        index: Option<usize>,
    },
    /// The id belongs to a transfer with other content. `result` names the first difference.
    #[error(
        "a transfer with different content is already booked under this id ({result}); this request changed \
         nothing. Look up that transfer before you pay again"
    )]
    TransferConflict {
        result: &'static str,
        index: Option<usize>,
    },
    /// An account that the body names does not exist.
    #[error("{pointer}: the account does not exist; nothing was done")]
    UnknownAccount { pointer: String },
    /// An account cannot have this number.
    #[error("the account was not given the number: {result}")]
    NumberRefused {
        result: &'static str,
        pointer: Option<String>,
    },
    /// The lock holder named in the request has lost its import locks.
    #[error("the import lost its locks; nothing was done")]
    LockLost,
    /// The postings do not form a valid transaction.
    #[error("{0}")]
    InvalidTransaction(String),
    /// Too many requests are in flight.
    #[error("the node is overloaded; nothing was done")]
    Overloaded { retry_after: Duration },
    /// The node cannot serve the request right now, for example because there is no writer.
    #[error("the node cannot accept this kind of request right now; nothing was done")]
    Unavailable { retry_after: Duration },
    /// A readiness check has failed. Anybody may see the reason.
    #[error("the node is not ready: {0}")]
    NotReady(String),
    /// The request needs both regions, and the partner is gone.
    #[error(
        "the request must be stored in both regions, but the partner region is unavailable; nothing was done"
    )]
    PartnerUnavailable,
    /// The request concerns durability across regions, and there are none.
    #[error("this ledger does not run in several regions; nothing was done")]
    NoRegions,
    /// The disk is full. Reads still work.
    #[error("storage is full; nothing was done, reads still work")]
    StorageFull { retry_after: Duration },
    #[error(
        "the node's memory has no room for new accounts, labels, holds, scheduled transfers or copies of other shards' accounts; nothing was done. Other payments still work"
    )]
    MemoryFull,
    /// The deadline passed before the request took effect.
    #[error("the deadline passed; nothing was done")]
    DeadlineExceeded,
    /// The deadline passed after submission.
    #[error("the deadline passed; the outcome is unknown, retrying with the same ids is safe")]
    OutcomeUnknown,
    /// The connection to the writer broke or the node stopped while the request was in flight. No deadline
    /// has passed.
    #[error("the response was lost; the outcome is unknown, retrying with the same ids is safe")]
    ResponseLost,
    /// The node cannot read its own files.
    #[error("internal error; see the node's log for the cause")]
    Internal,
    /// The idempotency key was already used for a different request.
    #[error(
        "{}: this key was already used for another request, and what that request booked stays booked; this \
         one changed nothing. Repeat that request unchanged, including its ids, to get its results",
        IDEMPOTENCY_KEY_HEADER
    )]
    IdempotencyKeyReused,
    /// The caller presented no credentials, or invalid ones.
    #[error("Authorization: {0}; nothing was done")]
    Unauthenticated(&'static str),
    /// Abuse detection has temporarily blocked the caller or its network.
    #[error("temporarily blocked as a suspected brute-force attempt; nothing was done. Retry later")]
    Blocked { retry_after: Duration },
    /// No role or policy permits the caller to perform the operation.
    #[error("permission denied ({0}); nothing was done")]
    NotAllowed(&'static str),
    /// The policies deny the transfers at these indexes of a batch.
    #[error("permission denied (createTransfers); nothing was done")]
    TransfersNotAllowed(Vec<usize>),
    /// A built-in rule that no policy can override forbids the request.
    #[error("{0}; nothing was done")]
    Forbidden(&'static str),
    /// The requested access control change was rejected.
    #[error("{0}; nothing was done")]
    AccessChangeRejected(String),
    /// Login failed. The response deliberately does not say which credential was wrong.
    #[error("name, password, code or passkey is wrong; nothing was done")]
    LoginRefused,
    /// Too many logins failed for this user name. The credentials were not checked.
    #[error(
        "too many failed logins for this user name: wait, send your authenticator app's code with the \
         password, or use a passkey"
    )]
    TooManyLogins { retry_after: Duration },
    /// The request needs a rules version that the cluster has not activated yet.
    #[error(
        "the rules version that this request needs is not active yet; nothing was done. Run \
         `shanraq cluster activate`, or send `POST /cluster/activate` to a standalone node. Activation \
         prevents a rollback to an earlier release"
    )]
    RulesNotActive,
    /// A restore drill cannot start.
    #[error("{0}; no drill was started")]
    DrillRefused(&'static str),
    /// The history of the live settings cannot be read from etcd.
    #[error("the settings cannot be read from etcd: {0}")]
    SettingsUnreadable(String),
    /// No monitoring host returned the requested alerts or logs.
    #[error("no monitoring host could provide this: {0}")]
    MonitorUnreachable(String),
    /// The state of an incident does not allow a step.
    #[error("{0}")]
    IncidentStepRefused(String),
    /// The request needs a shard whose writer does not answer.
    #[error("shard {0} is unavailable; nothing was done")]
    ShardUnavailable(u32),
    /// The request is of a kind that cannot cross shards.
    #[error("not_across_shards: {0}; nothing was done{advice}", advice = id_advice(.0))]
    NotAcrossShards(node::NotAcrossShards),
    /// A shard cannot be added or weighted, or a control cannot be combined with shards.
    #[error("{0}; nothing was done")]
    ShardsRefused(String),
    /// Deep health checks failed. The text lists the checks and the reasons.
    #[error("the node is unhealthy. {0}")]
    Unhealthy(String),
    /// The node serves a read-only, point-in-time view of the ledger.
    #[error("this is a read-only, point-in-time view of the ledger; nothing was done")]
    ReadOnly,
    /// A plaintext request arrived on a TLS-only port.
    #[error("this port accepts TLS only: use https:// and configure the client with the CA bundle to trust")]
    TlsRequired,
    /// The body's media type is not that of a file.
    #[error("Content-Type must be application/octet-stream, application/xml, text/xml or text/csv")]
    UnsupportedFileType,
    /// A payment file or a mapping is invalid as a whole. `line` is 1-based.
    #[error("{detail}")]
    InvalidFile { detail: String, line: Option<usize> },
    #[error("no mapping for payment files is stored; nothing was done. See `shanraq payment-file mapping`")]
    NoPaymentMapping,
    /// An upload stopped after it may have booked payments. `cause` is the code of the error that stopped it.
    #[error(
        "the upload was interrupted ({cause}), and some payments may have been booked; see receipt \
         {receipt_id}. Uploading the same file again is safe"
    )]
    UploadInterrupted { receipt_id: u128, cause: &'static str },
    /// The statement would be incomplete, or its format cannot represent the account.
    #[error("{0}")]
    StatementRefused(String),
    #[error(
        "the statement is larger than {limit_bytes} bytes; choose a shorter period, or use `shanraq account statement`"
    )]
    StatementTooLarge { limit_bytes: usize },
    /// A second person must approve the request. `proposal` is the pending proposal that holds it.
    #[error("{}", approval_detail(*.reason, *.proposal))]
    ApprovalRequired {
        reason: controls_state::Reason,
        proposal: Option<u64>,
    },
    #[error(
        "a second person must approve this request. It waits as proposal {proposal}, and nothing else was done; repeat \
         the request once that is approved"
    )]
    RepeatAfterApproval { proposal: u64 },
    #[error(
        "an approver has rejected this request as proposal {proposal}, with the reason {reason:?}; nothing was done"
    )]
    ProposalRejected { proposal: u64, reason: String },
    #[error(
        "a hold, scheduled transfer or account number of this request waits for the replay of lost history; nothing was done. Retry with \
         the same ids"
    )]
    AwaitsReplay,
    /// The rules for proposals and cases refuse the request.
    #[error("{0}; nothing was done")]
    ControlsRefused(controls_state::Refusal),
    #[error("the audit trail is off; see `shanraq audit enable`")]
    AuditDisabled,
    /// Nothing outside the ledger waits for approval.
    #[error("{0}; nothing was done")]
    NothingToPropose(&'static str),
    /// The log is being built, or too many audit records are not committed.
    #[error("{0}; nothing was done")]
    AuditUnavailable(&'static str),
    /// Screening is on, but the lists cannot be read or a rescreen is under way.
    #[error("the request cannot be checked at the moment; nothing was done. Retry with the same ids")]
    ScreeningUnavailable,
    /// A compliance operation does not fit the current state.
    #[error("{0}; nothing was done")]
    ComplianceRefused(String),
    /// Privacy is on, and the node cannot load the account keys.
    #[error(
        "the account keys cannot be loaded from the key store; nothing was done. Retry with the same ids"
    )]
    AccountKeysUnavailable,
    /// The storage that holds a block has failed or is unreachable.
    #[error("a block cannot be read, because the journal or the archives of pruned blocks are unavailable")]
    BlockUnavailable,
    /// The described field holds a card number, and those are refused.
    #[error("{0} holds a card number; nothing was done. Send a token from the card vault instead")]
    CardNumber(String),
}

fn approval_detail(reason: controls_state::Reason, proposal: Option<u64>) -> String {
    match proposal {
        Some(id) => format!(
            "a second person must approve this request, because {reason}. It waits as proposal {id}, and nothing else \
             was done; see `shanraq approval show {id}`"
        ),
        None => format!(
            "a second person must approve this request, because {reason}; nothing was done. A service account proposes a \
             request with the header `Shanraq-Propose: true`. An import must use `shanraq payment-file upload` instead"
        ),
    }
}

/// The error code of a response, for its audit record.
#[derive(Clone, Copy)]
pub(crate) struct ErrorCode(pub &'static str);

fn refusal_detail(result: &str, refused_by: Option<ledger::Control>, new_id_required: bool) -> String {
    let cause = match result {
        _ if refused_by == Some(ledger::Control::Limit) => "it would exceed a limit".to_owned(),
        _ if refused_by.is_some() => "the bank's controls do not allow it".to_owned(),
        "exceeds_credits" => "the debit account has insufficient funds".to_owned(),
        "exceeds_debits" => "the credit account would exceed its limit".to_owned(),
        "exceeds_refundable_amount" => "the amount is more than what remains to be refunded".to_owned(),
        "transfer_not_refundable" => {
            "only money that has been posted can be refunded, and not what is still held".to_owned()
        }
        "transfer_is_a_refund" => "a refund cannot be refunded".to_owned(),
        result => result.replace('_', " "),
    };
    let can_succeed_later = ["exceeds_pending_transfer_amount", "transfer_not_refundable"].contains(&result);
    let advice = match new_id_required {
        true => {
            "This id is used up, so a new attempt needs a new id, and a new idempotency key if it has one"
        }
        false if can_succeed_later => {
            "The same request can succeed once the payment has changed, so repeat it only with the same id or idempotency key. \
             A corrected request needs a new key"
        }
        false => "A corrected request may use the same id. If it has an idempotency key, give it a new one",
    };
    format!("the transfer was refused: {cause}. No money moved. {advice}")
}

/// The header's spelling in problem documents.
const IDEMPOTENCY_KEY_HEADER: &str = "Idempotency-Key";

/// How long health check results are cached, and so the earliest useful retry.
const UNHEALTHY_RETRY_AFTER: Duration = Duration::from_secs(1);

/// The static properties of one kind of error.
struct ProblemType {
    code: &'static str,
    slug: &'static str,
    title: &'static str,
    status: StatusCode,
    grpc_code: Code,
}

const fn problem_type(
    code: &'static str,
    slug: &'static str,
    title: &'static str,
    status: StatusCode,
    grpc_code: Code,
) -> ProblemType {
    ProblemType {
        code,
        slug,
        title,
        status,
        grpc_code,
    }
}

fn id_advice(reason: &node::NotAcrossShards) -> &'static str {
    use node::NotAcrossShards::{Chain, FirstShardOnly, Preview, ReservedId};
    match reason {
        Chain => ". If you rely on an idempotency key for ids, supply an id on that shard",
        FirstShardOnly | ReservedId | Preview => "",
    }
}

impl ApiError {
    /// The refusal of a drill by a node without an archive.
    pub const NO_ARCHIVE: Self = Self::DrillRefused("the node's configuration has no [archive] table");
    /// The answer about alerts and logs from a node without `cluster.monitors`.
    pub const NO_MONITOR: Self = Self::NotFound("monitoring host that would report alerts and logs");

    pub fn invalid_field(location: ErrorLocation, detail: impl Into<String>) -> Self {
        Self::Invalid {
            location,
            detail: detail.into(),
        }
    }

    /// Rejects a top-level field of a JSON body.
    pub fn invalid_body_field(name: &str, detail: impl Into<String>) -> Self {
        Self::invalid_field(ErrorLocation::Pointer(format!("/{name}")), detail)
    }

    /// Rejects a path or query parameter.
    pub fn invalid_parameter(name: &str, detail: impl Into<String>) -> Self {
        Self::invalid_field(ErrorLocation::Parameter(name.to_owned()), detail)
    }

    #[rustfmt::skip]
    fn problem_type(&self) -> ProblemType {
        use StatusCode as S;
        match self {
            Self::Invalid { .. } => problem_type("API-0001", "invalid-request", "The request is invalid", S::BAD_REQUEST, Code::InvalidArgument),
            Self::Syntax { .. } => problem_type("API-0002", "invalid-json", "The body is not valid JSON", S::BAD_REQUEST, Code::InvalidArgument),
            Self::UnsupportedMediaType | Self::UnsupportedFileType => problem_type("API-0003", "unsupported-media-type", "Unsupported media type", S::UNSUPPORTED_MEDIA_TYPE, Code::InvalidArgument),
            Self::NeedsTooMuchMemory { .. } => problem_type("API-0080", "needs-too-much-memory", "The request needs too much memory", S::PAYLOAD_TOO_LARGE, Code::OutOfRange),
            Self::BodyTooLarge { .. } => problem_type("API-0004", "body-too-large", "The body is too large", S::PAYLOAD_TOO_LARGE, Code::OutOfRange),
            Self::NoSuchPath => problem_type("API-0005", "no-such-path", "Path not found", S::NOT_FOUND, Code::Unimplemented),
            Self::MethodNotAllowed => problem_type("API-0006", "method-not-allowed", "Method not allowed", S::METHOD_NOT_ALLOWED, Code::Unimplemented),
            Self::AccountNotFound | Self::UnknownAccount { .. } => problem_type("API-0007", "account-not-found", "The account does not exist", S::NOT_FOUND, Code::NotFound),
            Self::InvalidTransaction(_) => problem_type("API-0008", "invalid-transaction", "The postings do not form a valid transaction", S::UNPROCESSABLE_ENTITY, Code::InvalidArgument),
            Self::Overloaded { .. } => problem_type("API-0009", "overloaded", "Overloaded", S::TOO_MANY_REQUESTS, Code::ResourceExhausted),
            Self::Unavailable { .. } | Self::NotReady(_) | Self::ShardUnavailable(_) => problem_type("API-0010", "unavailable", "Unavailable", S::SERVICE_UNAVAILABLE, Code::Unavailable),
            Self::PartnerUnavailable => problem_type("API-0065", "partner-unavailable", "The partner region is unavailable", S::SERVICE_UNAVAILABLE, Code::Unavailable),
            Self::NoRegions => problem_type("API-0066", "no-regions", "The cluster has no regions", S::UNPROCESSABLE_ENTITY, Code::FailedPrecondition),
            Self::StorageFull { .. } | Self::MemoryFull => problem_type("API-0011", "storage-full", "Storage is full", S::SERVICE_UNAVAILABLE, Code::Unavailable),
            Self::DeadlineExceeded => problem_type("API-0012", "deadline-exceeded", "The deadline passed", S::GATEWAY_TIMEOUT, Code::DeadlineExceeded),
            Self::OutcomeUnknown | Self::ResponseLost => problem_type("API-0013", "outcome-unknown", "The outcome is unknown", S::GATEWAY_TIMEOUT, Code::DeadlineExceeded),
            Self::Internal => problem_type("API-0014", "fault", "Internal error", S::INTERNAL_SERVER_ERROR, Code::Internal),
            Self::IdempotencyKeyReused => problem_type("API-0015", "idempotency-key-taken", "The idempotency key was used for another request", S::UNPROCESSABLE_ENTITY, Code::FailedPrecondition),
            Self::RulesNotActive => problem_type("API-0017", "not-in-force", "The required rules version is not active yet", S::UNPROCESSABLE_ENTITY, Code::FailedPrecondition),
            Self::ReadOnly => problem_type("API-0026", "read-only", "The ledger is read-only", S::UNPROCESSABLE_ENTITY, Code::FailedPrecondition),
            Self::DrillRefused(_) => problem_type("API-0050", "drill-refused", "The drill cannot start", S::UNPROCESSABLE_ENTITY, Code::FailedPrecondition),
            Self::SettingsUnreadable(_) => problem_type("API-0051", "settings-unreadable", "The settings cannot be read", S::SERVICE_UNAVAILABLE, Code::Unavailable),
            Self::MonitorUnreachable(_) => problem_type("API-0052", "monitor-unreachable", "Alerts and logs cannot be read", S::SERVICE_UNAVAILABLE, Code::Unavailable),
            Self::IncidentStepRefused(_) => problem_type("API-0071", "incident-step-refused", "The incident does not allow this step", S::UNPROCESSABLE_ENTITY, Code::FailedPrecondition),
            Self::NotAcrossShards(_) => problem_type("API-0072", "not-across-shards", "The request cannot cross shards", S::UNPROCESSABLE_ENTITY, Code::FailedPrecondition),
            Self::ShardsRefused(_) => problem_type("API-0073", "shards-refused", "The shards do not allow this change", S::UNPROCESSABLE_ENTITY, Code::FailedPrecondition),
            Self::Unhealthy(_) => problem_type("API-0027", "unwell", "The node is unhealthy", S::SERVICE_UNAVAILABLE, Code::Unavailable),
            Self::Unauthenticated(_) => problem_type("API-0018", "unauthenticated", "Authentication required", S::UNAUTHORIZED, Code::Unauthenticated),
            Self::NotAllowed(_) | Self::TransfersNotAllowed(_) | Self::Forbidden(_) => problem_type("API-0019", "not-allowed", "Permission denied", S::FORBIDDEN, Code::PermissionDenied),
            Self::AccessChangeRejected(_) => problem_type("API-0021", "access-refused", "The access change was rejected", S::UNPROCESSABLE_ENTITY, Code::FailedPrecondition),
            Self::LoginRefused => problem_type("API-0024", "login-refused", "Login failed", S::UNAUTHORIZED, Code::Unauthenticated),
            Self::TooManyLogins { .. } => problem_type("API-0025", "too-many-logins", "Too many failed logins", S::TOO_MANY_REQUESTS, Code::ResourceExhausted),
            Self::Blocked { .. } => problem_type("API-0022", "kept-off", "Blocked as a suspected brute-force attempt", S::TOO_MANY_REQUESTS, Code::ResourceExhausted),
            Self::TlsRequired => problem_type("API-0020", "wants-tls", "This port accepts TLS only", S::BAD_REQUEST, Code::FailedPrecondition),
            Self::LockLost => problem_type(wire::LOCK_LOST, "lock-lost", "The import lost its locks", S::CONFLICT, Code::Aborted),
            Self::TransferRefused { .. } => problem_type("API-0030", "transfer-refused", "The transfer was refused", S::UNPROCESSABLE_ENTITY, Code::FailedPrecondition),
            Self::TransferConflict { .. } => problem_type("API-0031", "transfer-conflict", "The id belongs to a different transfer", S::CONFLICT, Code::AlreadyExists),
            Self::InvalidFile { .. } => problem_type("API-0040", "invalid-file", "The file is invalid", S::UNPROCESSABLE_ENTITY, Code::InvalidArgument),
            Self::NumberRefused { .. } => problem_type("API-0079", "account-number-refused", "The account cannot have this number", S::CONFLICT, Code::FailedPrecondition),
            Self::NoPaymentMapping => problem_type("API-0041", "no-payment-mapping", "No mapping is stored", S::UNPROCESSABLE_ENTITY, Code::FailedPrecondition),
            Self::UploadInterrupted { .. } => problem_type("API-0042", "upload-interrupted", "The upload was interrupted", S::INTERNAL_SERVER_ERROR, Code::Aborted),
            Self::StatementRefused(_) => problem_type("API-0043", "statement-refused", "The statement cannot be produced", S::UNPROCESSABLE_ENTITY, Code::FailedPrecondition),
            Self::StatementTooLarge { .. } => problem_type("API-0044", "statement-too-large", "The statement is too large", S::UNPROCESSABLE_ENTITY, Code::OutOfRange),
            Self::ProposalRejected { .. } => problem_type("API-0074", "proposal-rejected", "An approver has rejected the request", S::FORBIDDEN, Code::PermissionDenied),
            Self::BlockUnavailable => problem_type("API-0076", "block-unavailable", "A block is unavailable", S::SERVICE_UNAVAILABLE, Code::Unavailable),
            Self::AwaitsReplay => problem_type("API-0075", "awaits-replay", "The transfer waits for a replay", S::SERVICE_UNAVAILABLE, Code::Unavailable),
            Self::ApprovalRequired { .. } | Self::RepeatAfterApproval { .. } => problem_type("API-0060", "approval-required", "A second person must approve the request", S::FORBIDDEN, Code::PermissionDenied),
            Self::ControlsRefused(controls_state::Refusal::StaleSecondFactor) => problem_type("API-0062", "second-factor-too-old", "A recent second factor is required", S::FORBIDDEN, Code::PermissionDenied),
            Self::ControlsRefused(_) | Self::NothingToPropose(_) => problem_type("API-0061", "controls-refused", "The approval rules refuse the request", S::UNPROCESSABLE_ENTITY, Code::FailedPrecondition),
            Self::AuditDisabled => problem_type("API-0063", "audit-disabled", "The audit trail is off", S::UNPROCESSABLE_ENTITY, Code::FailedPrecondition),
            Self::AuditUnavailable(_) => problem_type("API-0064", "audit-unavailable", "The audit trail is unavailable", S::SERVICE_UNAVAILABLE, Code::Unavailable),
            Self::ScreeningUnavailable => problem_type("API-0067", "screening-unavailable", "The request cannot be checked", S::SERVICE_UNAVAILABLE, Code::Unavailable),
            Self::ComplianceRefused(_) => problem_type("API-0068", "compliance-refused", "The compliance operation was refused", S::UNPROCESSABLE_ENTITY, Code::FailedPrecondition),
            Self::AccountKeysUnavailable => problem_type("API-0069", "account-keys-unavailable", "The account keys are unavailable", S::SERVICE_UNAVAILABLE, Code::Unavailable),
            Self::CardNumber(_) => problem_type("API-0070", "card-number", "The request holds a card number", S::BAD_REQUEST, Code::InvalidArgument),
            Self::TransferScheduled { .. } => problem_type("API-0016", "not-found", "The transfer is scheduled", S::NOT_FOUND, Code::NotFound),
            Self::NotFound(_) => problem_type("API-0016", "not-found", "Not found", S::NOT_FOUND, Code::NotFound),
        }
    }

    /// The stable code, such as `API-0001`.
    #[must_use]
    pub fn code(&self) -> &'static str {
        self.problem_type().code
    }

    /// The HTTP status.
    #[must_use]
    pub fn status(&self) -> StatusCode {
        self.problem_type().status
    }

    /// The gRPC status code.
    #[must_use]
    pub fn grpc_code(&self) -> Code {
        self.problem_type().grpc_code
    }

    /// Whether the request may have taken effect.
    pub fn is_outcome_unknown(&self) -> bool {
        matches!(
            self,
            Self::OutcomeUnknown | Self::ResponseLost | Self::UploadInterrupted { .. }
        )
    }

    fn retry_after(&self) -> Option<Duration> {
        match self {
            Self::Overloaded { retry_after }
            | Self::Blocked { retry_after }
            | Self::Unavailable { retry_after }
            | Self::StorageFull { retry_after }
            | Self::TooManyLogins { retry_after } => Some(*retry_after),
            Self::Unhealthy(_)
            | Self::NotReady(_)
            | Self::AuditUnavailable(_)
            | Self::PartnerUnavailable
            | Self::ShardUnavailable(_)
            | Self::AccountKeysUnavailable
            | Self::AwaitsReplay
            | Self::MemoryFull
            | Self::BlockUnavailable
            | Self::ScreeningUnavailable => Some(UNHEALTHY_RETRY_AFTER),
            _ => None,
        }
    }

    /// The retry delay in milliseconds, at least 1 if there is one.
    fn retry_after_ms(&self) -> Option<u32> {
        self.retry_after()
            .map(|delay| u32::try_from(delay.as_millis()).unwrap_or(u32::MAX).max(1))
    }

    /// The error as a reply in a Submit stream.
    #[must_use]
    pub fn to_stream_failure(&self) -> v1::Failure {
        v1::Failure {
            grpc_code: self.grpc_code() as u32,
            code: self.code().to_owned(),
            message: self.to_string(),
            field: match self {
                Self::Invalid { location, .. } => location.text().to_owned(),
                Self::TransfersNotAllowed(indexes) => {
                    let indexes: Vec<String> = indexes.iter().map(ToString::to_string).collect();
                    format!("transfers[{}]", indexes.join(","))
                }
                _ => String::new(),
            },
            retry_after_ms: self.retry_after_ms().unwrap_or(0),
            outcome_unknown: self.is_outcome_unknown(),
        }
    }
}

/// An error response (RFC 9457).
#[derive(Serialize, JsonSchema)]
pub struct Problem<'a> {
    /// A URN that names the kind of problem.
    #[serde(rename = "type")]
    kind: String,
    /// A human-readable summary of the kind of problem.
    title: &'static str,
    /// The HTTP status.
    #[schemars(with = "i32")]
    status: u16,
    /// A stable error code. Clients should match on this field.
    #[schemars(regex(pattern = "^API-[0-9]{4}$"))]
    code: &'static str,
    /// A human-readable explanation of this error.
    detail: String,
    /// A JSON pointer to the invalid field (RFC 6901).
    #[serde(skip_serializing_if = "Option::is_none")]
    pointer: Option<&'a str>,
    /// The invalid parameter.
    #[serde(skip_serializing_if = "Option::is_none")]
    parameter: Option<&'a str>,
    /// The invalid header.
    #[serde(skip_serializing_if = "Option::is_none")]
    header: Option<&'a str>,
    /// The 1-based line of the JSON syntax error.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<i32>")]
    line: Option<usize>,
    /// The 1-based column of the JSON syntax error.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<i32>")]
    column: Option<usize>,
    /// How many milliseconds to wait before retrying.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<i64>")]
    retry_after_ms: Option<u32>,
    /// The transfer exists but is still scheduled.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("enum" = ["scheduled"]))]
    state: Option<&'static str>,
    /// The due time of that transfer, in nanoseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    not_before: Option<String>,
    /// For a refused or conflicting transfer: the result code, such as `exceeds_credits`.
    #[serde(skip_serializing_if = "Option::is_none")]
    result: Option<&'static str>,
    /// `limit` or `compliance`, if such a control refused the transfer. The id is then used up.
    #[serde(skip_serializing_if = "Option::is_none")]
    refused_by: Option<&'static str>,
    /// Whether the transfer's id is used up, so that another attempt needs a new one.
    #[serde(skip_serializing_if = "Option::is_none")]
    new_id_required: Option<bool>,
    /// The zero-based index of the transfer that made a transaction fail.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<i32>", range(min = 0))]
    failed_transfer: Option<usize>,
    /// The number of the pending proposal that holds the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    proposal: Option<String>,
    /// The transfers of a batch that the policies deny. Absent if that could reveal a hidden record.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Vec<i32>>")]
    forbidden: Option<&'a [usize]>,
    /// `unknown` means that the request may have been applied. Retry it with the same ids or the same Idempotency-Key.
    #[schemars(extend("enum" = ["nothing_done", "unknown"]))]
    outcome: &'static str,
}

impl ApiError {
    fn to_problem(&self) -> Problem<'_> {
        let problem_type = self.problem_type();
        let mut problem = Problem {
            kind: format!("urn:shanraq:problem:{}", problem_type.slug),
            title: problem_type.title,
            status: problem_type.status.as_u16(),
            code: problem_type.code,
            detail: self.to_string(),
            pointer: None,
            parameter: None,
            header: None,
            line: None,
            column: None,
            state: None,
            not_before: None,
            result: None,
            refused_by: None,
            new_id_required: None,
            failed_transfer: None,
            forbidden: None,
            proposal: None,
            retry_after_ms: self.retry_after_ms(),
            outcome: if self.is_outcome_unknown() {
                "unknown"
            } else {
                "nothing_done"
            },
        };
        match self {
            Self::Invalid { location, .. } => match location {
                ErrorLocation::Pointer(text) | ErrorLocation::Field(text) => problem.pointer = Some(text),
                ErrorLocation::Parameter(text) => problem.parameter = Some(text),
                ErrorLocation::Header(text) => problem.header = Some(text),
            },
            Self::TransferScheduled { not_before } => {
                problem.state = Some("scheduled");
                problem.not_before = Some(not_before.0.to_string());
            }
            Self::TransferRefused {
                result,
                refused_by,
                new_id_required,
                index,
            } => {
                problem.failed_transfer = *index;
                problem.refused_by = refused_by.map(ledger::Control::name);
                (problem.result, problem.new_id_required) = (Some(*result), Some(*new_id_required));
            }
            Self::TransferConflict { result, index } => {
                problem.failed_transfer = *index;
                (problem.result, problem.new_id_required) = (Some(*result), Some(false));
            }
            Self::TransfersNotAllowed(indexes) => problem.forbidden = Some(indexes.as_slice()),
            Self::UnknownAccount { pointer } => problem.pointer = Some(pointer),
            Self::NumberRefused { result, pointer } => {
                problem.result = Some(*result);
                problem.pointer = pointer.as_deref();
            }
            Self::ApprovalRequired { proposal, .. } => problem.proposal = proposal.map(|id| id.to_string()),
            Self::RepeatAfterApproval { proposal } => problem.proposal = Some(proposal.to_string()),
            Self::InvalidFile { line, .. } => problem.line = *line,
            Self::IdempotencyKeyReused => problem.header = Some(IDEMPOTENCY_KEY_HEADER),
            Self::Syntax { line, column, .. } => {
                problem.line = Some(*line);
                problem.column = Some(*column);
            }
            _ => {}
        }
        problem
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let body = serde_json::to_vec(&self.to_problem()).expect("strings and numbers serialize");
        let mut response = Response::new(Body::from(body));
        *response.status_mut() = self.status();
        response.extensions_mut().insert(ErrorCode(self.code()));
        let headers = response.headers_mut();
        headers.insert(
            header::CONTENT_TYPE,
            HeaderValue::from_static("application/problem+json"),
        );
        if matches!(self, Self::Unauthenticated(_) | Self::LoginRefused) {
            headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        if let Some(delay) = self.retry_after() {
            // `Retry-After` has whole seconds only, so round up. The body has the exact delay.
            let seconds = delay.as_millis().div_ceil(1_000).max(1);
            if let Ok(value) = HeaderValue::from_str(&seconds.to_string()) {
                headers.insert(header::RETRY_AFTER, value);
            }
        }
        response
    }
}

impl From<ApiError> for Status {
    fn from(error: ApiError) -> Self {
        let mut status = Self::new(error.grpc_code(), error.to_string());
        let mut insert = |name: &'static str, text: &str| {
            if let Ok(value) = text.parse() {
                status.metadata_mut().insert(name, value);
            }
        };
        insert(ERROR_CODE, error.code());
        insert(OUTCOME, error.to_problem().outcome);
        if let Some(ms) = error.retry_after_ms() {
            insert(RETRY_AFTER_MS, &ms.to_string());
        }
        status
    }
}

/// Whether the client expects a gRPC response.
pub(crate) fn is_grpc(headers: &axum::http::HeaderMap) -> bool {
    let content_type = headers.get(header::CONTENT_TYPE);
    content_type.is_some_and(|content_type| content_type.as_bytes().starts_with(b"application/grpc"))
}

/// Renders the error in the client's protocol.
pub(crate) fn error_response(error: ApiError, is_grpc: bool) -> Response {
    match is_grpc {
        true => Status::from(error).into_http(),
        false => error.into_response(),
    }
}

#[cfg(test)]
mod tests;
