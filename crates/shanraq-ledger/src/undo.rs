//! The undo log that rolls back a failed linked chain.
//!
//! A rollback restores the state and outcome to what they were before the chain's first event, except that
//! time never moves backward. This module must not depend on ledger rules.

use crate::pending::OpenPending;
use crate::{
    Account, AccountFlags, AccountNumber, Balances, Ledger, Outcome, RowNumber, TimestampNs, TransferId,
};

/// One reversible change.
#[derive(Clone, Copy, Debug)]
enum UndoEntry {
    /// An account's balances and flags before a write.
    AccountChanged(AccountNumber, Balances, AccountFlags),
    /// An account was appended to the table.
    AccountCreated,
    /// The pending transfer was opened.
    PendingOpened(TransferId),
    /// The pending transfer was posted or voided.
    PendingResolved(OpenPending),
}

/// The position of the ledger and the outcome at the start of the chain.
#[derive(Clone, Copy, Debug)]
struct Savepoint {
    next_row: RowNumber,
    last_row_timestamp: TimestampNs,
    outcome_row_count: usize,
    outcome_account_count: usize,
}

/// The changes made by the current chain. Nothing is recorded outside a chain.
#[derive(Debug, Default)]
pub(crate) struct UndoLog {
    savepoint: Option<Savepoint>,
    changes: Vec<UndoEntry>,
}

impl UndoLog {
    /// Records an account's balances and flags before they are modified.
    #[inline]
    pub(crate) fn record_account(&mut self, number: AccountNumber, unmodified_account: &Account) {
        if self.savepoint.is_some() {
            self.changes.push(UndoEntry::AccountChanged(
                number,
                unmodified_account.balances,
                unmodified_account.flags,
            ));
        }
    }

    pub(crate) fn record_account_created(&mut self) {
        if self.savepoint.is_some() {
            self.changes.push(UndoEntry::AccountCreated);
        }
    }

    pub(crate) fn record_pending_opened(&mut self, id: TransferId) {
        if self.savepoint.is_some() {
            self.changes.push(UndoEntry::PendingOpened(id));
        }
    }

    /// The pending transfer that the current chain has resolved last.
    pub(crate) fn last_resolved(&self) -> Option<&OpenPending> {
        self.changes.iter().rev().find_map(|change| match change {
            UndoEntry::PendingResolved(pending) => Some(pending),
            _ => None,
        })
    }

    pub(crate) fn record_pending_resolved(&mut self, pending: OpenPending) {
        if self.savepoint.is_some() {
            self.changes.push(UndoEntry::PendingResolved(pending));
        }
    }
}

impl Ledger {
    /// Starts a chain and begins recording changes.
    pub(crate) fn begin_chain(&mut self, outcome: &Outcome) {
        assert!(self.undo_log.savepoint.is_none(), "chains do not nest");
        self.undo_log.savepoint = Some(Savepoint {
            next_row: self.rows(),
            last_row_timestamp: self.last_row_timestamp,
            outcome_row_count: outcome.rows.len(),
            outcome_account_count: outcome.new_accounts.len(),
        });
    }

    /// Keeps the changes of a successful chain.
    pub(crate) fn commit_chain(&mut self) {
        self.undo_log.savepoint = None;
        self.undo_log.changes.clear();
    }

    /// Undoes the changes of a failed chain in reverse order.
    pub(crate) fn roll_back_chain(&mut self, outcome: &mut Outcome) {
        let Some(savepoint) = self.undo_log.savepoint.take() else {
            return;
        };
        while let Some(change) = self.undo_log.changes.pop() {
            match change {
                UndoEntry::AccountChanged(number, balances, flags) => {
                    let account = self.accounts.get_mut(number);
                    account.balances = balances;
                    account.flags = flags;
                }
                UndoEntry::AccountCreated => self.accounts.pop(),
                UndoEntry::PendingOpened(id) => {
                    assert!(self.pendings.remove(id).is_some(), "the transfer is not open")
                }
                UndoEntry::PendingResolved(open) => self.pendings.insert(open),
            }
        }
        self.recent_rows.truncate(savepoint.next_row);
        self.last_row_timestamp = savepoint.last_row_timestamp;
        outcome.rows.truncate(savepoint.outcome_row_count);
        outcome.new_accounts.truncate(savepoint.outcome_account_count);
        truncate_metadata(&mut outcome.row_metadata, savepoint.outcome_row_count);
        truncate_metadata(&mut outcome.account_metadata, savepoint.outcome_account_count);
    }
}

fn truncate_metadata<S>(metadata: &mut Vec<(u32, S)>, len: usize) {
    while metadata.last().is_some_and(|&(index, _)| index as usize >= len) {
        metadata.pop();
    }
}
