//! The seam to the ledger. Owns: what an import and a statement ask of it. The binary implements it over the client.

use crate::PortError;
use ledger::{
    Account, AccountId, AccountReply, Balances, Code, CreateTransferResult, DescribeLedgerResult,
    LedgerDescription, LedgerId, RowKind, RowNumber, TimestampNs, Transfer, TransferId, TransferReply,
};
use std::ops::RangeInclusive;

/// An account to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewAccount {
    /// As the ledger takes it.
    pub account: Account,
    /// JSON text with sorted keys, the same at every import.
    pub metadata: Option<String>,
}

/// A transfer to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewTransfer {
    /// As the ledger takes it.
    pub transfer: Transfer,
    /// JSON text with sorted keys, at most 4 KiB, the same at every import.
    pub metadata: Option<String>,
}

/// The most bytes of metadata in one call, together. With the other fields of its events a call then stays well below
/// the 8 MiB that a node takes by default.
pub const METADATA_BYTES_PER_CALL_MAX: usize = 4 << 20;

/// A transfer as it stands in the ledger.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredTransfer {
    /// As booked.
    pub transfer: Transfer,
    /// JSON text, if it has some.
    pub metadata: Option<String>,
}

impl StoredTransfer {
    /// The metadata, or `null`.
    pub(crate) fn fields(&self) -> serde_json::Value {
        self.metadata
            .as_deref()
            .and_then(|text| serde_json::from_str(text).ok())
            .unwrap_or_default()
    }
}

/// What became of a transfer id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IdState {
    Unused,
    /// With its due time.
    Scheduled(TimestampNs),
    Applied(TimestampNs),
    /// With the reason, if the ledger has recorded it.
    Failed(Option<CreateTransferResult>),
}

/// Selects booked transfers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryQuery {
    /// The debited account. One that does not exist has no transfers.
    pub debtor: Option<AccountId>,
    pub ledger: LedgerId,
    /// The `user_data_32`; 0 stands for any.
    pub day: u32,
    pub booked: RangeInclusive<TimestampNs>,
    /// Whether the query is denied if the caller's policies could hide a payment of the debtor.
    pub must_be_complete: bool,
}

impl HistoryQuery {
    #[must_use]
    pub fn matches(&self, transfer: &Transfer) -> bool {
        self.debtor
            .is_none_or(|debtor| transfer.debit_account_id == debtor)
            && transfer.ledger == self.ledger
            && (self.day == 0 || transfer.user_data_32 == self.day)
            && self.booked.contains(&transfer.timestamp)
    }
}

/// The ledger as an import needs it. Calls hold from 1 to [`ledger::EVENTS_PER_REQUEST_MAX`] events and at most
/// [`METADATA_BYTES_PER_CALL_MAX`] bytes of metadata. Implementations retry by themselves where that is
/// safe: every id here is derived from the file, so repeating is.
pub trait LedgerPort {
    /// Creates accounts, in order; one reply each.
    ///
    /// # Errors
    /// When there is no answer.
    fn create_accounts(&mut self, accounts: &[NewAccount]) -> Result<Vec<AccountReply>, PortError>;

    /// Creates transfers, in order; one reply each.
    ///
    /// # Errors
    /// When there is no answer.
    fn create_transfers(&mut self, transfers: &[NewTransfer]) -> Result<Vec<TransferReply>, PortError>;

    /// The accounts with these ids that are there, in any order.
    ///
    /// # Errors
    /// When there is no answer.
    fn accounts(&mut self, ids: &[AccountId]) -> Result<Vec<Account>, PortError>;

    /// The first accounts with this code that were made, at most that many.
    ///
    /// # Errors
    /// When there is no answer.
    fn accounts_of(&mut self, code: Code, limit: usize) -> Result<Vec<Account>, PortError>;

    /// The transfers with these ids that are there, in any order.
    ///
    /// # Errors
    /// When there is no answer.
    fn transfers(&mut self, ids: &[TransferId]) -> Result<Vec<StoredTransfer>, PortError>;

    /// What became of each id, in order.
    ///
    /// # Errors
    /// When there is no answer.
    fn transfer_states(&mut self, ids: &[TransferId]) -> Result<Vec<IdState>, PortError>;

    /// Visits all booked transfers that match, in any order.
    ///
    /// # Errors
    /// When there is no answer.
    fn history(
        &mut self,
        query: &HistoryQuery,
        each: &mut dyn FnMut(StoredTransfer),
    ) -> Result<(), PortError>;

    /// Visits the scheduled transfers of one account, or of all. Their timestamps are their due times.
    ///
    /// # Errors
    /// When there is no answer.
    fn scheduled(
        &mut self,
        account: Option<AccountId>,
        each: &mut dyn FnMut(StoredTransfer),
    ) -> Result<(), PortError>;

    /// The latest debits and credits of an account, the newest first. There are none if the account is missing or hidden.
    ///
    /// # Errors
    /// When there is no answer.
    fn latest_transfers(
        &mut self,
        account: AccountId,
        limit: usize,
    ) -> Result<Vec<StoredTransfer>, PortError>;

    /// Waits until no other import holds any of these locks, and takes them. If they are lost before [`LedgerPort::unlock`],
    /// [`LedgerPort::create_transfers`] fails with [`PortError::is_lock_lost`].
    ///
    /// # Errors
    /// When there is no answer, or the wait is too long.
    fn lock(&mut self, keys: &[u16]) -> Result<(), PortError>;

    /// Releases the locks. If that fails, they expire by themselves.
    fn unlock(&mut self);

    /// The ledgers that have been described.
    ///
    /// # Errors
    /// When there is no answer.
    fn descriptions(&mut self) -> Result<Vec<LedgerDescription>, PortError>;

    /// Names a ledger and gives it currency and scale.
    ///
    /// # Errors
    /// When there is no answer.
    fn describe_ledger(&mut self, description: &LedgerDescription)
    -> Result<DescribeLedgerResult, PortError>;
}

/// The ledger as a statement needs it.
pub trait StatementPort {
    /// The account, if it is there.
    ///
    /// # Errors
    /// When there is no answer.
    fn account(&mut self, id: AccountId) -> Result<Option<Account>, PortError>;

    /// Its totals after the last entry at or before the moment; zero when there was none.
    ///
    /// # Errors
    /// When there is no answer.
    fn balances_at(&mut self, id: AccountId, at: TimestampNs) -> Result<BalanceReading, PortError>;

    /// Its rows from `from` to `to`, both inclusive, the oldest first, beyond the row `after` when given.
    ///
    /// # Errors
    /// When there is no answer.
    fn entries(
        &mut self,
        id: AccountId,
        from: TimestampNs,
        to: TimestampNs,
        after: Option<RowNumber>,
    ) -> Result<EntryPage, PortError>;
}

/// The totals of an account, and as of when.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BalanceReading {
    /// After the last entry.
    pub balances: Balances,
    /// Of that entry; 0 when there was none. No entry is ever booked before one that was read.
    pub timestamp: TimestampNs,
}

/// Some rows of an account.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EntryPage {
    /// The oldest first.
    pub rows: Vec<EntryRow>,
    /// Give this as `after` for the next page; `None` when there is no more.
    pub next: Option<RowNumber>,
}

/// One row of an account's history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EntryRow {
    pub number: RowNumber,
    /// Applied or expired; burnt rows belong to no account.
    pub kind: RowKind,
    /// As stored.
    pub transfer: Transfer,
    /// JSON text, if it has some.
    pub metadata: Option<String>,
}
