//! Checks the invariants of a complete ledger state, for verification. The check never modifies or repairs
//! the state.

use crate::{
    Account, AccountFlags, AccountId, AccountNumber, Amount, Ledger, LedgerId, TransferFlags, TransferId,
};
use std::collections::{BTreeMap, HashSet};

/// A broken ledger invariant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Violation {
    /// Total posted debits do not equal total posted credits.
    #[error("LGR-0030: ledger {0}: posted debits and credits differ")]
    PostedUnbalanced(LedgerId),
    /// Total pending debits do not equal total pending credits.
    #[error("LGR-0031: ledger {0}: pending debits and credits differ")]
    PendingUnbalanced(LedgerId),
    /// The account exceeds a balance limit set by its flags.
    #[error("LGR-0032: account {0} exceeds its balance limit")]
    LimitExceeded(AccountId),
    /// The account's open pending transfers do not add up to its pending balances.
    #[error("LGR-0033: account {0}: open transfers do not add up to its pending balances")]
    PendingDiffers(AccountId),
    /// An open pending transfer's account numbers do not match its account ids.
    #[error("LGR-0034: pending transfer {0} refers to the wrong accounts")]
    PendingMisplaced(TransferId),
    /// The account is closed although nothing closed it, or open although it should be closed.
    #[error("LGR-0035: account {0}: closed flag does not match its creation flags and closing transfers")]
    ClosedWithoutCause(AccountId),
    /// The account's timestamp is not after the previous account's, or is after the ledger's last timestamp.
    #[error("LGR-0036: account {0} has an out-of-order timestamp")]
    TimestampOutOfOrder(AccountId),
}

/// A sum of amounts that can exceed 128 bits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct WideSum {
    carries: u64,
    low: u128,
}

impl WideSum {
    fn add(&mut self, amount: u128) {
        let (low, carry) = self.low.overflowing_add(amount);
        self.low = low;
        self.carries += u64::from(carry);
    }
}

#[derive(Default)]
struct LedgerTotals {
    debits_posted: WideSum,
    credits_posted: WideSum,
    debits_pending: WideSum,
    credits_pending: WideSum,
}

impl Ledger {
    /// Checks every account and open pending transfer in linear time, and returns all violations found.
    #[must_use]
    pub fn check_invariants(&self) -> Vec<Violation> {
        self.check_invariants_with(|_| Amount(0))
    }

    /// Like [`Ledger::check_invariants`], given the highest overdraft limit that each account has ever had.
    #[must_use]
    pub fn check_invariants_with(&self, overdraft_of: impl Fn(AccountId) -> Amount) -> Vec<Violation> {
        let mut violations = Vec::new();
        self.check_totals(&mut violations);
        self.check_accounts(&overdraft_of, &mut violations);
        self.check_pendings(&mut violations);
        violations
    }

    fn check_totals(&self, violations: &mut Vec<Violation>) {
        let mut ledgers: BTreeMap<LedgerId, LedgerTotals> = BTreeMap::new();
        for account in self.accounts.iter() {
            let totals = ledgers.entry(account.ledger).or_default();
            totals.debits_posted.add(account.balances.debits_posted.0);
            totals.credits_posted.add(account.balances.credits_posted.0);
            totals.debits_pending.add(account.balances.debits_pending.0);
            totals.credits_pending.add(account.balances.credits_pending.0);
        }
        for (ledger, totals) in ledgers {
            if totals.debits_posted != totals.credits_posted {
                violations.push(Violation::PostedUnbalanced(ledger));
            }
            if totals.debits_pending != totals.credits_pending {
                violations.push(Violation::PendingUnbalanced(ledger));
            }
        }
    }

    fn check_accounts(&self, overdraft_of: &dyn Fn(AccountId) -> Amount, violations: &mut Vec<Violation>) {
        let mut previous_timestamp = 0;
        for account in self.accounts.iter() {
            if exceeds_limit(account, overdraft_of(account.id)) {
                violations.push(Violation::LimitExceeded(account.id));
            }
            if account.timestamp.0 <= previous_timestamp || account.timestamp > self.last_timestamp {
                violations.push(Violation::TimestampOutOfOrder(account.id));
            }
            previous_timestamp = account.timestamp.0;
        }
    }

    fn check_pendings(&self, violations: &mut Vec<Violation>) {
        let mut pending_sums: BTreeMap<AccountNumber, (WideSum, WideSum)> = BTreeMap::new();
        let mut closed_by_transfer = HashSet::new();
        for pending in self.pendings.iter() {
            let transfer = &pending.transfer;
            let has_id = |number: AccountNumber, id| {
                number.0 < self.accounts.len() && self.accounts.get(number).id == id
            };
            if !has_id(pending.debit, transfer.debit_account_id)
                || !has_id(pending.credit, transfer.credit_account_id)
            {
                violations.push(Violation::PendingMisplaced(transfer.id));
            }
            pending_sums
                .entry(pending.debit)
                .or_default()
                .0
                .add(transfer.amount.0);
            pending_sums
                .entry(pending.credit)
                .or_default()
                .1
                .add(transfer.amount.0);
            if transfer.flags.contains(TransferFlags::CLOSING_DEBIT) {
                closed_by_transfer.insert(pending.debit);
            }
            if transfer.flags.contains(TransferFlags::CLOSING_CREDIT) {
                closed_by_transfer.insert(pending.credit);
            }
        }
        for (number, account) in (0..).map(AccountNumber).zip(self.accounts.iter()) {
            let (debits, credits) = pending_sums.get(&number).copied().unwrap_or_default();
            let expected = |amount: u128| WideSum {
                carries: 0,
                low: amount,
            };
            if debits != expected(account.balances.debits_pending.0)
                || credits != expected(account.balances.credits_pending.0)
            {
                violations.push(Violation::PendingDiffers(account.id));
            }
            let created_closed = self
                .accounts
                .flags_at_creation(number)
                .contains(AccountFlags::CLOSED);
            if account.flags.contains(AccountFlags::CLOSED)
                != (created_closed || closed_by_transfer.contains(&number))
            {
                violations.push(Violation::ClosedWithoutCause(account.id));
            }
        }
    }
}

/// A limit caps one side's total, including pending amounts, at the posted balance of the other side.
fn exceeds_limit(account: &Account, overdraft: Amount) -> bool {
    let balances = &account.balances;
    let exceeds = |pending: u128, posted: u128, limit: u128| {
        pending.checked_add(posted).is_none_or(|total| total > limit)
    };
    let debits_exceed = exceeds(
        balances.debits_pending.0,
        balances.debits_posted.0,
        balances.credits_posted.0.saturating_add(overdraft.0),
    );
    let credits_exceed = exceeds(
        balances.credits_pending.0,
        balances.credits_posted.0,
        balances.debits_posted.0,
    );
    (account
        .flags
        .contains(AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS)
        && debits_exceed)
        || (account
            .flags
            .contains(AccountFlags::CREDITS_MUST_NOT_EXCEED_DEBITS)
            && credits_exceed)
}
