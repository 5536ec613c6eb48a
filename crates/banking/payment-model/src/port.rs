//! The ledger interfaces that imports and statements need. They are implemented over gRPC for the command
//! line, and inside a node for its REST API.

use crate::{PaymentsError, PortError};
use ledger::EVENTS_PER_REQUEST_MAX;
use ledger::{
    Account, AccountId, AccountReply, Balances, CreateTransferResult, DescribeLedgerResult,
    LedgerDescription, LedgerId, RowKind, RowNumber, TimestampNs, Transfer, TransferId, TransferReply,
};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// An account to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewAccount {
    pub account: Account,
    /// JSON with sorted keys, identical on every import.
    pub metadata: Option<String>,
}

/// A transfer to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewTransfer {
    pub transfer: Transfer,
    /// JSON with sorted keys, at most 4 KiB, identical on every import.
    pub metadata: Option<String>,
}

/// The limit on the total metadata in one request. It keeps a request, including its other fields, well below
/// the node's default limit of 8 MiB.
pub const METADATA_BYTES_PER_CALL_MAX: usize = 4 << 20;

/// A transfer as stored in the ledger.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredTransfer {
    pub transfer: Transfer,
    /// JSON text, if any.
    pub metadata: Option<String>,
}

impl StoredTransfer {
    /// The metadata, or `null`.
    pub fn metadata_json(&self) -> serde_json::Value {
        self.metadata
            .as_deref()
            .and_then(|text| serde_json::from_str(text).ok())
            .unwrap_or_default()
    }
}

/// The state of a transfer id in the ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IdState {
    Unused,
    /// The transfer is scheduled, and due at this time.
    Scheduled(TimestampNs),
    Applied(TimestampNs),
    /// The transfer failed, for this reason if the ledger has recorded it.
    Failed(Option<CreateTransferResult>),
}

/// Selects booked transfers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryQuery {
    /// The debited account. A nonexistent account has no transfers.
    pub debtor: Option<AccountId>,
    /// In this and the next two fields, 0 matches any value.
    pub ledger: LedgerId,
    pub user_data_128: u128,
    pub user_data_64: u64,
    /// The execution date to match, in the format of `user_data_32`; 0 matches any.
    pub execution_day: u32,
    pub booked_between: RangeInclusive<TimestampNs>,
    /// Whether the query is denied if the caller's policies could hide a payment of the debtor.
    pub must_be_complete: bool,
}

/// The maximum number of values in one call of [`LedgerPort::visit_histories`].
pub const HISTORY_VALUES_MAX: usize = 2_000;

/// The condition that differs between the queries of [`LedgerPort::visit_histories`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HistoryKey {
    Debtor,
    /// `user_data_128`.
    PaymentReference,
    /// `user_data_64`.
    FileReference,
    /// The id of a refunded transfer, which its refunds have as their `user_data_128`.
    Refunded,
}

impl HistoryKey {
    #[must_use]
    pub fn value_of(self, transfer: &Transfer) -> u128 {
        match self {
            Self::Debtor => transfer.debit_account_id.0,
            Self::PaymentReference | Self::Refunded => transfer.user_data_128,
            Self::FileReference => transfer.user_data_64.into(),
        }
    }
}

impl HistoryQuery {
    pub const ALL: Self = Self {
        debtor: None,
        ledger: LedgerId(0),
        user_data_128: 0,
        user_data_64: 0,
        execution_day: 0,
        booked_between: TimestampNs(0)..=TimestampNs::MAX,
        must_be_complete: false,
    };

    /// Returns this query with one more condition.
    #[must_use]
    pub fn with(&self, key: HistoryKey, value: u128) -> Self {
        let mut query = self.clone();
        match key {
            HistoryKey::Debtor => query.debtor = Some(AccountId(value)),
            HistoryKey::PaymentReference | HistoryKey::Refunded => query.user_data_128 = value,
            HistoryKey::FileReference => query.user_data_64 = value as u64,
        }
        query
    }

    #[must_use]
    pub fn matches(&self, transfer: &Transfer) -> bool {
        self.debtor
            .is_none_or(|debtor| transfer.debit_account_id == debtor)
            && (self.ledger.0 == 0 || transfer.ledger == self.ledger)
            && (self.user_data_128 == 0 || transfer.user_data_128 == self.user_data_128)
            && (self.user_data_64 == 0 || transfer.user_data_64 == self.user_data_64)
            && (self.execution_day == 0 || transfer.user_data_32 == self.execution_day)
            && self.booked_between.contains(&transfer.timestamp)
    }
}

/// Why a review keeps a payment from being sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReviewState {
    /// It waits.
    Waiting,
    /// It may repeat another payment that waits.
    Duplicate,
}

/// The ledger operations that an import needs. Each call has 1 to [`ledger::EVENTS_PER_REQUEST_MAX`] events
/// and at most [`METADATA_BYTES_PER_CALL_MAX`] bytes of metadata. Implementations retry internally, which is
/// safe because every id is derived from the file.
pub trait LedgerPort {
    /// Creates accounts, in order; one reply each.
    ///
    /// # Errors
    /// Fails if the request fails.
    fn create_accounts(&mut self, accounts: &[NewAccount]) -> Result<Vec<AccountReply>, PortError>;

    /// Creates transfers, in order; one reply each.
    ///
    /// # Errors
    /// Fails if the request fails.
    fn create_transfers(&mut self, transfers: &[NewTransfer]) -> Result<Vec<TransferReply>, PortError>;

    /// The transfers that would be refused for a card number, each with its field. By default that is not known beforehand.
    fn refused_fields(&mut self, _transfers: &[NewTransfer]) -> BTreeMap<TransferId, String> {
        BTreeMap::new()
    }

    /// Makes the transfers with a hit wait for review, and returns those that must not be sent. By default there are none.
    ///
    /// # Errors
    /// Fails if the request fails.
    fn hold_for_review(
        &mut self,
        _transfers: &[NewTransfer],
    ) -> Result<BTreeMap<TransferId, ReviewState>, PortError> {
        Ok(BTreeMap::new())
    }

    /// Checks for a dry run that the caller may create these transfers, whose accounts all exist. By default
    /// nothing is checked.
    ///
    /// # Errors
    /// Fails as [`Self::create_transfers`] would if a policy denies them.
    fn authorize_transfers(&mut self, _transfers: Vec<Transfer>) -> Result<(), PortError> {
        Ok(())
    }

    /// Receives the transfers that a dry run would create. By default they are ignored.
    fn record_planned(&mut self, _transfers: &[NewTransfer]) {}

    /// Returns the existing accounts with these ids, in any order.
    ///
    /// # Errors
    /// Fails if the request fails.
    fn lookup_accounts(&mut self, ids: &[AccountId]) -> Result<Vec<Account>, PortError>;

    /// Returns the overdraft limits of those of the accounts that have one. By default none has.
    ///
    /// # Errors
    /// Fails if the request fails.
    fn overdraft_limits(
        &mut self,
        _ids: &[AccountId],
    ) -> Result<Vec<(AccountId, ledger::Amount)>, PortError> {
        Ok(Vec::new())
    }

    /// Returns which account each number names, in order. By default there is no directory.
    ///
    /// # Errors
    /// Fails if the request fails.
    fn number_states(
        &mut self,
        numbers: &[crate::AccountNumber],
    ) -> Result<Vec<crate::NumberState>, PortError> {
        Ok(vec![crate::NumberState::Derived; numbers.len()])
    }

    /// Returns the existing transfers with these ids, in any order.
    ///
    /// # Errors
    /// Fails if the request fails.
    fn lookup_transfers(&mut self, ids: &[TransferId]) -> Result<Vec<StoredTransfer>, PortError>;

    /// Returns the state of each id, in order.
    ///
    /// # Errors
    /// Fails if the request fails.
    fn transfer_states(&mut self, ids: &[TransferId]) -> Result<Vec<IdState>, PortError>;

    /// Visits all booked transfers that match. A hold comes before its post or void.
    ///
    /// # Errors
    /// Fails if the request fails.
    fn visit_history(
        &mut self,
        query: &HistoryQuery,
        visit: &mut dyn FnMut(StoredTransfer),
    ) -> Result<(), PortError>;

    /// Like [`Self::visit_history`] for each of the distinct values, in as few requests as possible.
    ///
    /// # Errors
    /// Fails if a request fails.
    fn visit_histories(
        &mut self,
        query: &HistoryQuery,
        key: HistoryKey,
        values: &[u128],
        visit: &mut dyn FnMut(StoredTransfer),
    ) -> Result<(), PortError> {
        for value in values {
            self.visit_history(&query.with(key, *value), visit)?;
        }
        Ok(())
    }

    /// Visits the scheduled transfers of one account, or of all. Their timestamps are their due times.
    ///
    /// # Errors
    /// Fails if the request fails.
    fn visit_scheduled(
        &mut self,
        account: Option<AccountId>,
        visit: &mut dyn FnMut(StoredTransfer),
    ) -> Result<(), PortError>;

    /// Returns the latest debits and credits of an account, newest first. The result is empty if the account
    /// is missing or hidden.
    ///
    /// # Errors
    /// Fails if the request fails.
    fn latest_transfers(
        &mut self,
        account: AccountId,
        limit: usize,
    ) -> Result<Vec<StoredTransfer>, PortError>;

    /// Waits until no other import holds any of these locks, and takes them. If they are lost before
    /// [`LedgerPort::unlock`], [`LedgerPort::create_transfers`] fails with [`PortError::is_lock_lost`].
    ///
    /// # Errors
    /// Fails if the request fails or the wait times out.
    fn lock(&mut self, keys: &[u16]) -> Result<(), PortError>;

    /// Releases the locks. If that fails, they expire by themselves.
    fn unlock(&mut self);

    /// Returns the descriptions of all ledgers that have one.
    ///
    /// # Errors
    /// Fails if the request fails.
    fn ledger_descriptions(&mut self) -> Result<Vec<LedgerDescription>, PortError>;

    /// Sets a ledger's name, currency and scale.
    ///
    /// # Errors
    /// Fails if the request fails.
    fn describe_ledger(&mut self, description: &LedgerDescription)
    -> Result<DescribeLedgerResult, PortError>;
}

/// The ledger operations that a statement needs.
pub trait StatementPort {
    /// Returns the account, if it exists.
    ///
    /// # Errors
    /// Fails if the request fails.
    fn account(&mut self, id: AccountId) -> Result<Option<Account>, PortError>;

    /// Returns the account's balances after the last entry at or before `at`; zero if there is no such entry.
    ///
    /// # Errors
    /// Fails if the request fails.
    fn balances_at(&mut self, id: AccountId, at: TimestampNs) -> Result<BalanceReading, PortError>;

    /// Returns a page of the account's rows from `from` to `to` inclusive, oldest first, starting after the
    /// row `after` if given.
    ///
    /// # Errors
    /// Fails if the request fails.
    fn entries(
        &mut self,
        id: AccountId,
        from: TimestampNs,
        to: TimestampNs,
        after: Option<RowNumber>,
    ) -> Result<EntryPage, PortError>;
}

/// An account's balances at a point in time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BalanceReading {
    /// The balances after the last entry.
    pub balances: Balances,
    /// The timestamp of that entry; 0 if there is none. No entry is ever booked earlier than one that has
    /// been read.
    pub timestamp: TimestampNs,
}

/// One page of an account's rows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EntryPage {
    /// Oldest first.
    pub rows: Vec<EntryRow>,
    /// Pass this as `after` to get the next page; `None` on the last page.
    pub next_cursor: Option<RowNumber>,
}

/// One row of an account's history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EntryRow {
    pub number: RowNumber,
    /// Applied or expired. Rows of failed transfers belong to no account.
    pub kind: RowKind,
    pub transfer: Transfer,
    /// JSON text, if any.
    pub metadata: Option<String>,
    /// The transfer's transaction, if that debits several accounts and credits several.
    pub pooled_in: Option<u128>,
}

/// The ledger's limits for an account's name and for one of its aliases.
pub const NAME_CHARS_MAX: usize = 140;

/// Splits events into requests within the count and size limits of [`LedgerPort`], preserving their order.
pub fn split_requests<T>(
    events: &[T],
    metadata_of: impl Fn(&T) -> Option<&str>,
) -> impl Iterator<Item = &[T]> {
    let mut rest = events;
    std::iter::from_fn(move || {
        let mut bytes = 0;
        let fitting_count = rest
            .iter()
            .take(EVENTS_PER_REQUEST_MAX)
            .take_while(|event| {
                bytes += metadata_of(event).map_or(0, str::len);
                bytes <= METADATA_BYTES_PER_CALL_MAX
            })
            .count();
        // A single event should never be too large. If it is, the ledger rejects it.
        let (request, remaining) = rest.split_at(fitting_count.max(1).min(rest.len()));
        rest = remaining;
        (!request.is_empty()).then_some(request)
    })
}

pub fn check_result_count(item_name: &str, requested: usize, received: usize) -> Result<(), PaymentsError> {
    if requested == received {
        return Ok(());
    }
    Err(PaymentsError::InvalidResponse(format!(
        "{received} results for {requested} {item_name}"
    )))
}
