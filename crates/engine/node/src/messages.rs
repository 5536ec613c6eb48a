//! The requests, replies and errors that the API and the command line exchange with a node.

use access_state::{Change, ChangeResult};
use history::FilterError;
use ledger::{
    Account, AccountFlags, AccountId, AccountReply, ActorId, Balances, CancelTransferResult, Control,
    CreateTransferResult, DescribeLedgerResult, Events, Height, LedgerDescription, Row, RowNumber,
    TimestampNs, Transfer, TransferId, TransferReply,
};
use records::{PutDocument, RefundRefusal};
use std::time::{Duration, Instant};

/// A request that changes the ledger.
#[derive(Debug)]
pub struct Request {
    /// The caller, as authenticated by the API layer.
    pub actor: ActorId,
    /// The operation, with 1 to [`ledger::EVENTS_PER_REQUEST_MAX`] events.
    pub body: RequestBody,
    /// After the deadline the result is [`SubmitError::Unknown`], or [`SubmitError::Expired`] if nothing was
    /// applied.
    pub deadline: Option<Instant>,
}

/// The operation that a request performs.
#[derive(Clone, Debug)]
pub enum RequestBody {
    /// Create accounts, in order.
    CreateAccounts(Events<Account>),
    /// Create transfers, in order.
    CreateTransfers(Events<Transfer>),
    /// Create transfers that count against the refund cap of the transfers that they refund.
    Refund(Events<Transfer>),
    DescribeLedger(LedgerDescription),
    /// Write 1 to [`records::DOCUMENTS_PER_COMMAND_MAX`] documents.
    PutDocuments(Vec<PutDocument>),
    /// Cancel scheduled transfers, in order.
    CancelScheduled(Vec<TransferId>),
    /// Apply access-control changes atomically.
    ChangeAccess(Vec<Change>),
    /// Activate a newer rules version. The caller must ensure that every reader of the journal supports it.
    ActivateRules(u32),
    /// Acquire or release import locks. The reply is sent once all writes of earlier holders are final.
    LockImports(crate::LockRequest),
    /// Heartbeat from a holder of import locks.
    RenewImportLocks(u128),
    /// Apply a command of the controls, in the name of the request's actor.
    Controls(Box<controls_state::Command>),
    /// Check that the planned transfers of a payment file need no approval, or have it. Nothing is booked.
    CheckPaymentFile {
        /// The file's SHA-256 hash, in hexadecimal.
        sha256: String,
        events: Events<Transfer>,
    },
    /// Apply steps of the cross-shard protocol in order, up to the first that is refused or that fills the block.
    Shards(Vec<shards::Command>),
    /// Reproduce a step of lost history. The caller has checked its proof.
    Replay(Box<crate::replay::Step>),
}

impl RequestBody {
    /// The number of events, which may be outside the allowed range.
    #[must_use]
    pub fn events(&self) -> usize {
        match self {
            Self::CreateAccounts(events) => events.events.len(),
            Self::CreateTransfers(events) | Self::Refund(events) => events.events.len(),
            Self::PutDocuments(documents) => documents.len(),
            Self::DescribeLedger(_)
            | Self::ActivateRules(_)
            | Self::LockImports(_)
            | Self::Controls(_)
            | Self::Replay(_)
            | Self::CheckPaymentFile { .. }
            | Self::RenewImportLocks(_) => 1,
            Self::CancelScheduled(ids) => ids.len(),
            Self::ChangeAccess(changes) => changes.len(),
            Self::Shards(steps) => steps.len(),
        }
    }

    /// The transfers that the request would book or propose, with their attributes.
    pub(crate) fn transfers_mut(&mut self) -> Option<&mut Events<Transfer>> {
        match self {
            Self::CreateTransfers(events) | Self::Refund(events) | Self::CheckPaymentFile { events, .. } => {
                Some(events)
            }
            Self::Replay(step) => match &mut step.effect {
                crate::replay::Effect::Transfers { chain, .. } => Some(chain),
                _ => None,
            },
            // Commands of the controls and of the shards state the rules version that they need.
            Self::Controls(_)
            | Self::Shards(_)
            | Self::CreateAccounts(_)
            | Self::DescribeLedger(_)
            | Self::PutDocuments(_)
            | Self::CancelScheduled(_)
            | Self::ChangeAccess(_)
            | Self::ActivateRules(_)
            | Self::LockImports(_)
            | Self::RenewImportLocks(_) => None,
        }
    }
}

/// Two reserved transfer ids that record a request with an idempotency key: one derived from the key, one
/// from the whole request. They are marked as used in the block in which the ledger first stores any part of
/// the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IdempotencyMarkers {
    /// Derived from the key. In use if any request has used the key.
    pub key: TransferId,
    /// Derived from the key and the request. In use if this request has used the key.
    pub request: TransferId,
}

/// The response to a request. It is sent only after the block that it depends on is durable.
#[derive(Debug)]
pub enum Reply {
    /// One per account, in order.
    Accounts(Vec<AccountReply>),
    /// One per transfer, in order.
    Transfers(Vec<TransferReply>),
    LedgerDescribed(DescribeLedgerResult),
    /// One per transfer to cancel, in order.
    Cancelled(Vec<CancelTransferResult>),
    /// The result of an access-control change.
    Access(ChangeResult),
    /// The documents were written.
    DocumentsWritten,
    /// The active rules version.
    RulesActivated(u32),
    /// Whether the holder has the import locks.
    ImportLocksHeld(bool),
    /// The command of the controls is in the block at this height, or the payment file may be paid.
    Controls(Height),
    Shards(StepsApplied),
    Replayed(crate::replay::StepResult),
}

/// The result of [`RequestBody::Shards`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StepsApplied {
    /// Why a step was not applied. Duplicates are skipped without a refusal.
    pub refusal: Option<shards::Refusal>,
    /// If the steps deliver messages, how many of their sender's this shard has journaled.
    pub receipt: Option<shards::Receipt>,
}

/// Why a request cannot be spread over shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotAcrossShards {
    #[error("{}", shards::Refusal::NotAcrossShards)]
    Chain,
    #[error("{}", shards::Refusal::ReservedId)]
    ReservedId,
    /// The sender must claim the key on shard 0 first, and then submit the request without its markers.
    #[error("an idempotency key can be recorded in one step only with ids of shard 0")]
    FirstShardOnly,
    #[error("a preview across shards takes only new plain, pending or scheduled transfers")]
    Preview,
}

impl From<shards::Refusal> for SubmitError {
    fn from(refusal: shards::Refusal) -> Self {
        match refusal {
            shards::Refusal::NotAcrossShards => Self::NotAcrossShards(NotAcrossShards::Chain),
            shards::Refusal::ReservedId => Self::NotAcrossShards(NotAcrossShards::ReservedId),
            // The shards disagree about the placement, which a message in flight will correct.
            _ => Self::SHARD_UNAVAILABLE,
        }
    }
}

impl SubmitError {
    pub(crate) const LACKS_RULES: Self =
        Self::Invalid("the active rules version does not support this request");

    pub(crate) const SHARD_UNAVAILABLE: Self = Self::Unavailable {
        retry_after: Duration::from_millis(100),
    };
}

/// Why a request has no reply.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SubmitError {
    /// The queue is full. Nothing was done.
    #[error("overloaded; retry in {} ms", .retry_after.as_millis())]
    Overloaded {
        /// When to try again.
        retry_after: Duration,
    },
    /// The node is not accepting writes: it is shutting down or is not the writer. Nothing was done.
    #[error("no writer is available; retry in {} ms", .retry_after.as_millis())]
    Unavailable {
        /// When to try again.
        retry_after: Duration,
    },
    /// The disk is full. Nothing was done. Reads continue, and writes resume automatically once space is
    /// freed.
    #[error("storage is full; writes are rejected until space is freed")]
    StorageFull {
        /// When to try again.
        retry_after: Duration,
    },
    /// The request would add to a state that has filled its memory. Nothing was done.
    #[error("the memory for accounts, holds and scheduled transfers is full")]
    MemoryFull,
    /// The write must be stored in both regions, and the partner region is gone. Nothing was done.
    #[error("the partner region is unavailable; nothing was done")]
    PartnerUnavailable,
    /// The deadline passed before anything was done.
    #[error("the deadline passed before the request was processed; nothing was done")]
    Expired,
    /// The deadline passed while the request was in flight. Retrying with the same ids is always safe.
    #[error("the deadline passed; the outcome is unknown")]
    Unknown,
    /// The caller is unknown or has since lost access. Nothing was done.
    #[error("the caller is unknown or no longer has access; nothing was done")]
    AccessRevoked,
    /// The idempotency key was already used for a different request. Nothing was done.
    #[error("the idempotency key was already used for a different request; nothing was done")]
    IdempotencyKeyConflict,
    /// The request's holder no longer has its import locks. Nothing was done.
    #[error("the import lost its locks; nothing was done")]
    LockLost,
    /// One of the request's [`crate::Preconditions`] no longer holds. Nothing was done.
    #[error("the state changed after the request was authorized; nothing was done")]
    PreconditionFailed,
    /// The transfers are not valid refunds. Nothing was done.
    #[error("the refund was refused with {}; nothing was done", .0.name())]
    RefundRefused(RefundRefusal),
    /// The request needs a second person. Nothing was done, except that it may have become a proposal.
    #[error("the request needs approval: {reason}")]
    ApprovalRequired {
        reason: controls_state::Reason,
        /// The number of the pending or rejected proposal that holds the request.
        proposal: Option<u64>,
    },
    /// The controls refuse the command. Nothing was done.
    #[error("{0}; nothing was done")]
    ControlsRefused(controls_state::Refusal),
    /// Screening is on, and the request could not be screened or must wait for a rescreen. Nothing was done.
    #[error("the request cannot be screened now; nothing was done")]
    ScreeningUnavailable,
    /// The request ends a hold or a scheduled transfer that a replay has yet to decide. Nothing was done.
    #[error("the transfer waits for a replay; nothing was done")]
    AwaitsReplay,
    /// The request is of a kind that cannot cross shards. Nothing was done.
    #[error("{0}; nothing was done")]
    NotAcrossShards(NotAcrossShards),
    /// The request has no events or too many.
    #[error("{0}")]
    Invalid(&'static str),
}

/// Why a read failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// The filter is invalid.
    #[error(transparent)]
    Filter(#[from] FilterError),
    /// The request has no ids or too many.
    #[error("ids: between 1 and 8190 ids are required")]
    InvalidIdCount,
    /// The account does not exist.
    #[error("account {0} does not exist")]
    AccountNotFound(AccountId),
    /// The node is stopping or overloaded.
    #[error("reads are temporarily unavailable")]
    Unavailable,
    /// The read needs another shard, whose writer does not answer.
    #[error("shard {0} is unavailable")]
    ShardUnavailable(shards::ShardId),
    /// The node cannot read its own files.
    #[error("the node cannot read its history")]
    HistoryUnreadable,
    /// The storage that holds a block has failed or is unreachable.
    #[error("a block cannot be read from the journal or its archives")]
    BlockUnavailable,
    /// Privacy is on, but the node has not been able to load the account keys.
    #[error("the account keys cannot be loaded from the key store")]
    AccountKeysUnavailable,
    /// The read is of a kind that cannot cross shards.
    #[error(transparent)]
    NotAcrossShards(#[from] NotAcrossShards),
}

/// The request remembers the reason.
impl From<budget::Refusal> for ReadError {
    fn from(_: budget::Refusal) -> Self {
        Self::Unavailable
    }
}

/// An account with its decrypted metadata.
#[derive(Clone, Debug)]
pub struct AccountView {
    /// The current state, including the closed flag.
    pub account: Account,
    /// The JSON text as submitted.
    pub metadata: Option<Vec<u8>>,
    /// Why stored metadata is missing here.
    pub withheld: Option<crate::Withheld>,
}

/// A history row with its decrypted metadata.
#[derive(Clone, Debug)]
pub struct TransferView {
    /// The row number, used for paging.
    pub number: RowNumber,
    /// Of kind `Applied` or `Expired`. If an account is on another shard than the row, its number is
    /// [`ledger::AccountNumber::NONE`] and its totals are unknown.
    pub row: Row,
    /// The transaction of which it is a leg. `None` for a leg that was booked before rules version 9.
    pub transaction_id: Option<u128>,
    /// Its own reference, unless that is withheld.
    pub reference: Option<String>,
    /// The JSON text as submitted.
    pub metadata: Option<Vec<u8>>,
    /// Why stored metadata is missing here.
    pub withheld: Option<crate::Withheld>,
}

/// An account's totals at a point in time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BalanceAt {
    /// Timestamp of the last entry at or before the requested time; 0 if there is none.
    pub timestamp: TimestampNs,
    /// The totals.
    pub balances: Balances,
    /// The account's current flags, which say on which side its balance is.
    pub flags: AccountFlags,
}

/// One page of results.
#[derive(Clone, Debug)]
pub struct Page<T> {
    /// In the requested order.
    pub items: Vec<T>,
    /// Pass this as `after` to get the next page; `None` on the last page.
    pub next_cursor: Option<RowNumber>,
}

/// The totals of a ledger at one height.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrialBalance {
    /// The ledger and its description (empty if it was never described).
    pub description: LedgerDescription,
    /// The height at which the totals were computed.
    pub height: Height,
    /// Timestamp of the last event at that height.
    pub timestamp: TimestampNs,
    /// Sums over all accounts of the ledger.
    pub totals: Balances,
    /// Sums per code, in ascending code order.
    pub by_code: Vec<TrialBalanceLine>,
    /// The number of accounts in the ledger.
    pub account_count: u64,
}

/// The totals of one code in a trial balance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TrialBalanceLine {
    /// 0 for the money that is in transit between shards.
    pub code: ledger::Code,
    /// The number of accounts with this code.
    pub account_count: u64,
    /// Their sums.
    pub balances: Balances,
}

/// A node's current status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeStatus {
    /// Whether the node accepts writes.
    pub writable: bool,
    /// Human-readable reason why the node is not writable; empty if it is.
    pub unwritable_reason: String,
    /// The last final block.
    pub height: Height,
    /// The last block that history has indexed.
    pub indexed_height: Height,
    /// Whether the node is a follower.
    pub is_follower: bool,
    /// The writer's term, as far as this node knows.
    pub epoch: u64,
    /// The active rules version.
    pub rules_version: u32,
}

/// The state of a transfer id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransferState {
    /// The id was never used.
    Unused,
    /// The transfer is scheduled.
    Scheduled {
        /// The due time.
        not_before: TimestampNs,
    },
    /// The transfer was applied.
    Applied {
        /// When the transfer was applied.
        timestamp: TimestampNs,
    },
    /// The transfer failed, and its id cannot be reused.
    Failed {
        /// The reason, if known.
        reason: Option<CreateTransferResult>,
        /// The control that refused it, if one did.
        refused_by: Option<Control>,
    },
}

/// What the ledger holds under a transfer id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransferRecord {
    /// The id was never used.
    Unused,
    /// A scheduled transfer. Its timestamp is its due time.
    Scheduled(Transfer),
    /// A transfer that was applied, its row of history, and the day in its envelope.
    Applied(Transfer, RowNumber, Option<ledger::AccountingDay>),
    /// A transfer that failed or was cancelled.
    Failed {
        /// Why, if that is known.
        reason: Option<CreateTransferResult>,
        /// The control that refused it, if one did.
        refused_by: Option<Control>,
        /// Its row of history.
        row: RowNumber,
        /// The timestamp of the last transfer that was applied before it failed.
        previous_timestamp: TimestampNs,
    },
}

impl TransferRecord {
    /// The transfer, if the record holds one.
    #[must_use]
    pub fn transfer(&self) -> Option<&Transfer> {
        match self {
            Self::Scheduled(transfer) | Self::Applied(transfer, ..) => Some(transfer),
            Self::Unused | Self::Failed { .. } => None,
        }
    }

    /// The transfer with its accounting day, if it was applied.
    #[must_use]
    pub fn applied(&self) -> Option<ledger::DatedTransfer> {
        match *self {
            Self::Applied(transfer, _, day) => Some(ledger::DatedTransfer::new(transfer, day)),
            Self::Unused | Self::Scheduled(_) | Self::Failed { .. } => None,
        }
    }

    /// The record without the transfer's fields.
    #[must_use]
    pub fn state(&self) -> TransferState {
        match *self {
            Self::Unused => TransferState::Unused,
            Self::Scheduled(transfer) => TransferState::Scheduled {
                not_before: transfer.timestamp,
            },
            Self::Applied(transfer, ..) => TransferState::Applied {
                timestamp: transfer.timestamp,
            },
            Self::Failed {
                reason, refused_by, ..
            } => TransferState::Failed { reason, refused_by },
        }
    }
}

/// A query for scheduled transfers.
#[derive(Clone, Copy, Debug)]
pub struct ScheduledQuery {
    /// Only transfers that debit or credit this account; 0 matches all.
    pub account: AccountId,
    /// Only transfers after this position, ordered by due time and id.
    pub after: Option<(TimestampNs, TransferId)>,
    /// The page size, from 1 to 8,190.
    pub limit: usize,
}

/// A scheduled transfer with its decrypted metadata.
#[derive(Clone, Debug)]
pub struct ScheduledTransferView {
    /// The transfer as submitted. Its timestamp is the earliest time at which it is applied.
    pub transfer: Transfer,
    /// When the transfer was accepted.
    pub accepted_at: TimestampNs,
    /// Its reference, unless that is withheld.
    pub reference: Option<String>,
    /// The JSON text as submitted.
    pub metadata: Option<Vec<u8>>,
    /// Why stored metadata is missing here.
    pub withheld: Option<crate::Withheld>,
}

/// One page of the schedule.
#[derive(Clone, Debug)]
pub struct ScheduledPage {
    /// Ordered by due time, earliest first.
    pub items: Vec<ScheduledTransferView>,
    /// Pass this as `after` to get the next page; `None` on the last page.
    pub next_cursor: Option<(TimestampNs, TransferId)>,
}

/// Selects the debit side, the credit side or both of an account's transfers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AccountEntryFilter {
    pub account: AccountId,
    /// Include transfers that debit the account.
    pub debits: bool,
    /// Include transfers that credit the account.
    pub credits: bool,
}

/// What the transparency log needs to know of a final block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockSummary {
    pub height: Height,
    pub hash: journal::BlockHash,
    /// The timestamp of the block's first entry.
    pub timestamp: TimestampNs,
    pub has_audit_records: bool,
}

impl From<&journal::Block> for BlockSummary {
    fn from(block: &journal::Block) -> Self {
        Self {
            height: block.height,
            hash: block.hash,
            timestamp: block.timestamp,
            has_audit_records: block
                .entries
                .iter()
                .any(|entry| entry.command.audit_batch().is_some()),
        }
    }
}
