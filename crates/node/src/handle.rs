//! What the edges (API, command line) may ask of a node. Owns: requests, replies and their errors.

use access::{Change, ChangeResult};
use history::FilterError;
use ledger::{
    Account, AccountId, AccountReply, ActorId, Balances, CancelTransferResult, CreateTransferResult,
    DescribeLedgerResult, Events, Height, LedgerDescription, Row, RowNumber, TimestampNs, Transfer,
    TransferId, TransferReply,
};
use std::time::{Duration, Instant};

/// A request that changes the ledger.
#[derive(Debug)]
pub struct Request {
    /// Who asks, as authenticated at the edge.
    pub actor: ActorId,
    /// What is asked; at most [`ledger::EVENTS_PER_REQUEST_MAX`] events, at least one.
    pub body: RequestBody,
    /// Past this moment the answer is [`SubmitError::Unknown`], or [`SubmitError::Expired`] when nothing was done.
    pub deadline: Option<Instant>,
}

/// What is asked.
#[derive(Debug)]
pub enum RequestBody {
    /// Create accounts, in order.
    CreateAccounts(Events<Account>),
    /// Create transfers, in order.
    CreateTransfers(Events<Transfer>),
    DescribeLedger(LedgerDescription),
    /// Take scheduled transfers off the schedule, in order.
    CancelScheduled(Vec<TransferId>),
    /// Change who may use the ledger; all of it or nothing.
    ChangeAccess(Vec<Change>),
    /// Follow later rules; whoever asks knows that every program that reads the journal knows them.
    ActivateRules(u32),
    /// Take or release import locks. The reply leaves once everything that earlier holders wrote is final.
    LockImports(crate::LockRequest),
    /// Tell the node that the holder of import locks is alive.
    RenewImportLocks(u128),
}

impl RequestBody {
    /// How many events it holds, allowed or not.
    #[must_use]
    pub fn events(&self) -> usize {
        match self {
            Self::CreateAccounts(events) => events.events.len(),
            Self::CreateTransfers(events) => events.events.len(),
            Self::DescribeLedger(_)
            | Self::ActivateRules(_)
            | Self::LockImports(_)
            | Self::RenewImportLocks(_) => 1,
            Self::CancelScheduled(ids) => ids.len(),
            Self::ChangeAccess(changes) => changes.len(),
        }
    }
}

/// By what a request with an idempotency key is remembered: two ids of transfers, made from the key and from the whole request,
/// which nobody else uses. Once the ledger knows anything of the request they are burnt, in the same block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyMarks {
    /// Of the key: used when some request came with it.
    pub key: TransferId,
    /// Of key and request: used when it was this one.
    pub request: TransferId,
}

/// The answer; it left only after the block that it rests on was durable.
#[derive(Debug)]
pub enum Reply {
    /// One per account, in order.
    Accounts(Vec<AccountReply>),
    /// One per transfer, in order.
    Transfers(Vec<TransferReply>),
    Described(DescribeLedgerResult),
    /// One per transfer that was to be cancelled, in order.
    Cancelled(Vec<CancelTransferResult>),
    /// What became of a change of access.
    Access(ChangeResult),
    /// The version of the rules in force.
    Activated(u32),
    /// Whether the holder has the import locks.
    Locked(bool),
}

/// Why there is no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SubmitError {
    /// The queue is full. Nothing was done.
    #[error("overloaded; retry in {} ms", .retry_after.as_millis())]
    Overloaded {
        /// When to try again.
        retry_after: Duration,
    },
    /// The node takes no writes now (it stops, or has no leadership). Nothing was done.
    #[error("no writer now; retry in {} ms", .retry_after.as_millis())]
    Unavailable {
        /// When to try again.
        retry_after: Duration,
    },
    /// The disk is full. Nothing was done; reads go on; writing resumes by itself when there is room.
    #[error("storage is full; writes are refused until there is room")]
    StorageFull {
        /// When to try again.
        retry_after: Duration,
    },
    /// The deadline passed before anything was done.
    #[error("the deadline passed before the request was taken up; nothing was done")]
    Expired,
    /// The deadline passed while the request was under way. Repeating the same ids is always safe.
    #[error("the deadline passed; the outcome is unknown")]
    Unknown,
    /// Whoever asks is nobody, or is kept out by now. Nothing was done.
    #[error("whoever asks is not admitted; nothing was done")]
    NotAdmitted,
    /// The idempotency key stands for another request. Nothing was done.
    #[error("the idempotency key stands for another request; nothing was done")]
    KeyTaken,
    /// The request's holder no longer has its import locks. Nothing was done.
    #[error("the import lost its locks; nothing was done")]
    LockLost,
    /// One of the request's [`crate::Preconditions`] no longer holds. Nothing was done.
    #[error("the state changed after the request was authorized; nothing was done")]
    Outdated,
    /// The request has no events or too many.
    #[error("{0}")]
    Invalid(&'static str),
}

/// Why something cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// The filter makes no sense.
    #[error(transparent)]
    Filter(#[from] FilterError),
    /// More ids than one request may hold, or none.
    #[error("ids: from 1 to 8190 are needed")]
    Ids,
    /// The account is not there.
    #[error("account {0} does not exist")]
    NoAccount(AccountId),
    /// The node is stopping or overloaded.
    #[error("reads are unavailable now")]
    Unavailable,
    /// The node cannot read its own files.
    #[error("the node cannot read its history")]
    Fault,
}

/// An account with its metadata in clear.
#[derive(Clone, Debug)]
pub struct AccountView {
    /// As it stands, closed flag included.
    pub account: Account,
    /// JSON text as given.
    pub metadata: Option<Vec<u8>>,
}

/// A row of history with its metadata in clear.
#[derive(Clone, Debug)]
pub struct TransferView {
    /// Its number, for paging.
    pub number: RowNumber,
    /// Of kind `Applied` or `Expired`.
    pub row: Row,
    /// JSON text as given.
    pub metadata: Option<Vec<u8>>,
}

/// An account's totals at a moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BalanceAt {
    /// When the last entry at or before the moment was made; 0 when there was none.
    pub timestamp: TimestampNs,
    /// The totals.
    pub balances: Balances,
}

/// One page of results.
#[derive(Clone, Debug)]
pub struct Page<T> {
    /// In the order asked.
    pub items: Vec<T>,
    /// Give this as `after` for the next page; `None` when there is no more.
    pub next: Option<RowNumber>,
}

/// The totals of a ledger at one height.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrialBalance {
    /// Which ledger, with its description (empty when never described).
    pub description: LedgerDescription,
    /// The height at which all of it stands.
    pub height: Height,
    /// Timestamp of the last event at that height.
    pub timestamp: TimestampNs,
    /// Sums over all accounts of the ledger.
    pub totals: Balances,
    /// Sums by code, by rising code.
    pub by_code: Vec<TrialBalanceLine>,
    /// How many accounts the ledger has.
    pub accounts: u64,
}

/// The totals of one code in a trial balance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TrialBalanceLine {
    pub code: ledger::Code,
    /// How many accounts have it.
    pub accounts: u64,
    /// Their sums.
    pub balances: Balances,
}

/// How the node is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// Whether it takes writes.
    pub writable: bool,
    /// Why not, for people; empty when it does.
    pub reason: String,
    /// The last final block.
    pub height: Height,
    /// The last block that history has indexed.
    pub indexed: Height,
    /// Whether it follows another writer.
    pub follows: bool,
    /// The writer's term, as far as this node knows.
    pub epoch: u64,
    /// The version of the rules in force.
    pub rules_version: u32,
}

/// What became of an id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransferState {
    /// It was never used.
    Unused,
    /// The transfer is on the schedule.
    Scheduled {
        /// Its moment.
        not_before: TimestampNs,
    },
    /// The transfer was applied.
    Applied {
        /// When.
        timestamp: TimestampNs,
    },
    /// The transfer failed, and the id with it.
    Failed {
        /// Why, where that is known.
        reason: Option<CreateTransferResult>,
    },
}

/// What the ledger holds under a transfer id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransferRecord {
    /// Nothing.
    Unused,
    /// A transfer on the schedule. Its timestamp is its due time.
    Scheduled(Transfer),
    /// A transfer that was applied, and its row of history.
    Applied(Transfer, RowNumber),
    /// A transfer that failed or was cancelled.
    Failed {
        /// Why, if that is known.
        reason: Option<CreateTransferResult>,
        /// Its row of history.
        row: RowNumber,
        /// The timestamp of the last transfer that was applied before it failed.
        after: TimestampNs,
    },
}

impl TransferRecord {
    /// The transfer, if the record holds one.
    #[must_use]
    pub fn transfer(&self) -> Option<&Transfer> {
        match self {
            Self::Scheduled(transfer) | Self::Applied(transfer, _) => Some(transfer),
            Self::Unused | Self::Failed { .. } => None,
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
            Self::Applied(transfer, _) => TransferState::Applied {
                timestamp: transfer.timestamp,
            },
            Self::Failed { reason, .. } => TransferState::Failed { reason },
        }
    }
}

/// Which transfers on the schedule are asked for.
#[derive(Clone, Copy, Debug)]
pub struct ScheduledQuery {
    /// Those that debit or credit it; 0: all.
    pub account: AccountId,
    /// Those behind this one, by moment and id.
    pub after: Option<(TimestampNs, TransferId)>,
    /// At most so many, from 1 to 8,190.
    pub limit: usize,
}

/// A transfer on the schedule with its metadata in clear.
#[derive(Clone, Debug)]
pub struct WaitingTransfer {
    /// As asked; its timestamp is the moment before which it is not applied.
    pub transfer: Transfer,
    /// When it was taken in.
    pub accepted: TimestampNs,
    /// JSON text as given.
    pub metadata: Option<Vec<u8>>,
}

/// One page of the schedule.
#[derive(Clone, Debug)]
pub struct ScheduledPage {
    /// The first due first.
    pub items: Vec<WaitingTransfer>,
    /// Give this as `after` for the next page; `None` when there is no more.
    pub next: Option<(TimestampNs, TransferId)>,
}

/// Which sides of an account's transfers are asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AccountEntries {
    pub account: AccountId,
    /// Those that debit it.
    pub debits: bool,
    /// Those that credit it.
    pub credits: bool,
}
