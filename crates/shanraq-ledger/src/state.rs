//! The complete ledger state: accounts, open pending transfers, recent ids, descriptions and the last
//! timestamp.
//!
//! The same state, time and command always produce the same state and outcome, so this module must not read
//! clocks, use randomness or perform I/O. The rules for each command are in their own modules.

use crate::accounts::Accounts;
use crate::hash::IdHasher;
use crate::hot_path::{PREFETCH_DISTANCE, prefetch};
use crate::pending::{DueTable, OpenPendings};
use crate::recent::RecentRows;
use crate::schedule::ScheduledTransfer;
use crate::undo::UndoLog;
use crate::{
    Account, AccountId, AccountNumber, Archive, ArchiveFault, Command, CommandBody, EncryptedMetadata, Guard,
    LedgerDescription, LedgerId, NoGuard, Outcome, RULES_VERSION, RULES_VERSION_FIRST, Row, RowKind,
    RowNumber, TimestampNs, Transfer, TransferId, Used,
};
use std::collections::BTreeMap;
use std::sync::Arc;

/// All accounts and open transfers, and the rules that change them.
#[derive(Debug)]
pub struct Ledger {
    pub(crate) accounts: Accounts,
    pub(crate) pendings: OpenPendings,
    pub(crate) scheduled: DueTable<ScheduledTransfer>,
    pub(crate) recent_rows: RecentRows,
    pub(crate) descriptions: Arc<BTreeMap<LedgerId, LedgerDescription>>,
    /// Timestamp of the last event of any kind.
    pub(crate) last_timestamp: TimestampNs,
    /// Timestamp of the last transfer or expiry. After an import it can be far behind `last_timestamp`.
    pub(crate) last_row_timestamp: TimestampNs,
    pub(crate) undo_log: UndoLog,
    /// The active rules version.
    pub(crate) rules_version: u32,
}

impl Default for Ledger {
    fn default() -> Self {
        Self::new()
    }
}

impl Ledger {
    /// Creates an empty ledger. If clients choose the ids, use [`Ledger::with_hash_seed`].
    #[must_use]
    pub fn new() -> Self {
        Self::with_hash_seed(0)
    }

    /// Creates an empty ledger whose hash tables use a secret seed, so that clients cannot craft colliding
    /// ids. The seed affects no result or observable order.
    #[must_use]
    pub fn with_hash_seed(seed: u64) -> Self {
        let hasher = IdHasher::new(seed);
        Self {
            accounts: Accounts::new(hasher),
            pendings: OpenPendings::new(hasher),
            scheduled: DueTable::new(hasher),
            recent_rows: RecentRows::starting_at(RowNumber(0), hasher),
            descriptions: Arc::default(),
            last_timestamp: TimestampNs(0),
            last_row_timestamp: TimestampNs(0),
            undo_log: UndoLog::default(),
            rules_version: RULES_VERSION_FIRST,
        }
    }

    /// Applies one command, clearing `outcome` first.
    ///
    /// `now` is the current time, or the journaled timestamp during replay. The first event gets the greater
    /// of `now` and the last timestamp plus 1, and each further event is one nanosecond later.
    ///
    /// # Errors
    /// [`ArchiveFault`] if the archive cannot determine whether an id was used. The command may then be
    /// partially applied, so the caller must discard both the ledger and the outcome.
    ///
    /// # Panics
    /// If the timestamp would exceed 2^63 − 1 nanoseconds, or if a balance invariant is violated.
    pub fn apply<A: Archive>(
        &mut self,
        archive: &A,
        now: TimestampNs,
        command: &Command,
        outcome: &mut Outcome,
    ) -> Result<(), ArchiveFault> {
        self.apply_guarded(archive, &mut NoGuard, now, command, outcome)
    }

    /// Like [`Ledger::apply`], and lets `guard` refuse events.
    ///
    /// # Errors
    /// Same as [`Ledger::apply`].
    pub fn apply_guarded<A: Archive>(
        &mut self,
        archive: &A,
        guard: &mut impl Guard,
        now: TimestampNs,
        command: &Command,
        outcome: &mut Outcome,
    ) -> Result<(), ArchiveFault> {
        let first_timestamp = self.begin_command(now, outcome);
        let event_count = match &command.body {
            CommandBody::CreateAccounts(events) => {
                self.create_accounts(archive, guard.closed_before(), first_timestamp, events, outcome)?;
                events.events.len()
            }
            CommandBody::CreateTransfers(events) => {
                self.create_transfers(archive, guard, first_timestamp, events, outcome)?;
                events.events.len()
            }
            CommandBody::ExpirePending { limit } => self.expire_pending(first_timestamp, *limit, outcome),
            CommandBody::DescribeLedger(description) => {
                outcome.described = Some(self.describe(description));
                1
            }
            CommandBody::ApplyScheduled(events) => {
                self.apply_scheduled(guard, first_timestamp, events, outcome)?;
                events.events.len()
            }
            CommandBody::CancelScheduled(ids) => {
                self.cancel_scheduled(archive, ids, outcome)?;
                ids.len()
            }
        };
        self.pass(TimestampNs(first_timestamp.0 + event_count.max(1) as u64 - 1));
        Ok(())
    }

    /// Resets the outcome, and returns the timestamp of the command's first event.
    #[inline]
    pub(crate) fn begin_command(&self, now: TimestampNs, outcome: &mut Outcome) -> TimestampNs {
        outcome.clear();
        let first_timestamp = TimestampNs(now.0.max(self.last_timestamp.0 + 1));
        outcome.timestamp = first_timestamp;
        outcome.first_row = self.rows();
        outcome.first_account = AccountNumber(self.accounts.len());
        first_timestamp
    }

    /// Advances the last timestamp to `to`. Used for events that another state machine handles.
    ///
    /// # Panics
    /// If `to` is not after the last timestamp, or exceeds 2^63 − 1 nanoseconds.
    pub fn pass(&mut self, to: TimestampNs) {
        assert!(to > self.last_timestamp, "timestamps must increase");
        assert!(to <= TimestampNs::MAX, "the timestamp exceeds the maximum");
        self.last_timestamp = to;
    }

    /// The active rules version.
    #[must_use]
    pub fn rules_version(&self) -> u32 {
        self.rules_version
    }

    /// Activates a rules version for all subsequent commands.
    ///
    /// # Panics
    /// If the version is unknown or older than the active one.
    pub fn follow_rules(&mut self, version: u32) {
        assert!(
            (self.rules_version..=RULES_VERSION).contains(&version),
            "cannot switch to rules version {version} from version {}",
            self.rules_version
        );
        self.rules_version = version;
        if version >= crate::ACCEPTANCE_ORDER_SINCE {
            self.scheduled.order_by_rank();
        }
    }

    /// The timestamp of the last event of any kind, or 0 if there is none.
    #[must_use]
    pub fn last_timestamp(&self) -> TimestampNs {
        self.last_timestamp
    }

    /// The number of the next row.
    #[must_use]
    pub fn rows(&self) -> RowNumber {
        self.recent_rows.next_row()
    }

    /// The number of accounts, which is also the next account number.
    #[must_use]
    pub fn accounts_len(&self) -> u32 {
        self.accounts.len()
    }

    /// The number of accounts in each ledger that has any. It visits no account.
    #[must_use]
    pub fn account_counts(&self) -> &BTreeMap<LedgerId, u32> {
        self.accounts.counts()
    }

    /// Looks up an account by id.
    #[must_use]
    pub fn account(&self, id: AccountId) -> Option<(AccountNumber, &Account)> {
        let number = self.accounts.find(id)?;
        Some((number, self.accounts.get(number)))
    }

    /// Returns the account with the given number.
    ///
    /// # Panics
    /// If the account does not exist.
    #[must_use]
    pub fn account_at(&self, number: AccountNumber) -> &Account {
        self.accounts.get(number)
    }

    /// Whether the account was created with metadata.
    ///
    /// # Panics
    /// If the account does not exist.
    #[must_use]
    pub fn account_has_metadata(&self, number: AccountNumber) -> bool {
        self.accounts.metadata_tag(number).is_some()
    }

    /// All accounts by number.
    pub fn accounts(&self) -> impl Iterator<Item = &Account> {
        self.accounts.iter()
    }

    /// How many pending transfers are open.
    #[must_use]
    pub fn open_pendings(&self) -> usize {
        self.pendings.len()
    }

    /// The open pending transfers, in no particular order.
    pub fn pendings(&self) -> impl Iterator<Item = &Transfer> {
        self.pendings.iter().map(|open| &open.transfer)
    }

    /// Looks up an open pending transfer. The transfer may already be due to expire.
    #[must_use]
    pub fn open_pending(&self, id: TransferId) -> Option<&Transfer> {
        self.pendings.get(id).map(|open| &open.transfer)
    }

    /// Returns when the next open pending transfer expires, or `None` if none has a timeout.
    #[must_use]
    pub fn next_expiry(&self) -> Option<TimestampNs> {
        self.pendings.next_due_time()
    }

    /// All ledger descriptions, ordered by ledger id.
    pub fn descriptions(&self) -> impl Iterator<Item = &LedgerDescription> {
        self.descriptions.values()
    }

    /// A ledger's description, if it has one.
    #[must_use]
    pub fn description(&self, ledger: LedgerId) -> Option<&LedgerDescription> {
        self.descriptions.get(&ledger)
    }

    /// Declares that all rows below `archived_below` are durable in the archive, so their ids can be evicted from
    /// memory. Eviction drops a generation at a time, which is cheap enough to call this after every command.
    pub fn forget_archived(&mut self, archived_below: RowNumber) {
        self.recent_rows.evict(archived_below.min(self.rows()));
    }

    /// The first row whose id is held in memory. Lookups for earlier rows go to the archive.
    #[must_use]
    pub fn remembered_from(&self) -> RowNumber {
        self.recent_rows.first_row()
    }

    /// Sets the minimum number of rows in a generation of in-memory ids (default 4,096). Intended for tests
    /// and tuning; it does not affect results.
    pub fn set_generation_rows_min(&mut self, rows: u32) {
        self.recent_rows.set_generation_rows_min(rows);
    }

    /// Whether a transfer id is taken by an applied transfer, a scheduled transfer or a failure that consumed
    /// it.
    ///
    /// # Errors
    /// [`ArchiveFault`] as for [`Ledger::apply`], but the ledger remains usable.
    pub fn is_used<A: Archive>(&self, archive: &A, id: TransferId) -> Result<bool, ArchiveFault> {
        Ok(self.scheduled.get(id).is_some() || self.find_id_usage(archive, id)?.is_some())
    }

    /// Looks up how an id was used, first in memory and then in the archive. A transfer that is still
    /// scheduled is not found.
    ///
    /// # Errors
    /// [`ArchiveFault`] as for [`Ledger::apply`], but the ledger remains usable.
    #[inline(always)]
    pub fn find_id_usage<A: Archive>(
        &self,
        archive: &A,
        id: TransferId,
    ) -> Result<Option<Used>, ArchiveFault> {
        if let Some(used) = self.recent_rows.find(id) {
            return Ok(Some(used));
        }
        match self.recent_rows.archive_search_end(id) {
            RowNumber(0) => Ok(None),
            end => archive.find(id, end),
        }
    }

    /// All writes to an account's balances and flags must go through here, so that a linked chain can undo
    /// them.
    #[inline]
    pub(crate) fn account_mut(&mut self, number: AccountNumber) -> &mut Account {
        let account = self.accounts.get_mut(number);
        self.undo_log.record_account(number, account);
        account
    }

    /// Appends a history row, with the day in its envelope. All rows must go through here.
    #[inline]
    pub(crate) fn push_row(
        &mut self,
        mut row: Row,
        encrypted_metadata: Option<&EncryptedMetadata>,
        outcome: &mut Outcome,
    ) {
        self.recent_rows.push(row.kind, &row.transfer, encrypted_metadata);
        if row.kind != RowKind::Burnt {
            assert!(
                row.transfer.timestamp > self.last_row_timestamp,
                "row timestamps must increase"
            );
            self.last_row_timestamp = row.transfer.timestamp;
        }
        if let Some(ciphertext) = encrypted_metadata {
            row.day_attribute = crate::envelope::Envelope::parse(ciphertext).accounting_day;
            outcome
                .row_metadata
                .push((outcome.rows.len() as u32, ciphertext.clone()));
        }
        outcome.rows.push(row);
        // Another thread read these buffers last.
        if let Some(upcoming) = outcome.rows.spare_capacity_mut().get(PREFETCH_DISTANCE) {
            prefetch(upcoming);
        }
        if let Some(upcoming) = outcome.transfers.spare_capacity_mut().get(PREFETCH_DISTANCE) {
            prefetch(upcoming);
        }
    }
}
