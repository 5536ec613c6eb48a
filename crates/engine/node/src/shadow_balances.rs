//! Recomputes balances from history rows alone, independently of the ledger that produced them. `verify` and
//! the continuous check use this to check each account's totals after every row. The module is pure.

use ledger::{
    AccountNumber, Amount, Balances, LedgerId, Row, RowKind, Snapshot, TimestampNs, TransferFlags, TransferId,
};
use std::collections::HashMap;

/// Balances that are computed from rows alone.
#[derive(Default)]
pub struct ShadowBalances {
    accounts: Vec<Balances>,
    /// Amounts of pending transfers that are neither posted, voided nor expired.
    open_holds: HashMap<TransferId, Amount>,
    last_row_timestamp: TimestampNs,
    last_account_timestamp: TimestampNs,
}

impl ShadowBalances {
    /// Starts from a snapshot's balances and open holds instead of from nothing.
    #[must_use]
    pub fn from_snapshot(snapshot: &Snapshot) -> Self {
        Self {
            accounts: snapshot.accounts().map(|account| account.balances).collect(),
            open_holds: snapshot
                .open_pendings()
                .map(|hold| (hold.id, hold.amount))
                .collect(),
            last_row_timestamp: snapshot.last_row_timestamp(),
            last_account_timestamp: snapshot
                .accounts()
                .last()
                .map_or(TimestampNs(0), |it| it.timestamp),
        }
    }

    /// Adds accounts with zero balances until there are `count`.
    pub fn grow_to(&mut self, count: u32) {
        self.accounts
            .resize(self.accounts.len().max(count as usize), Balances::default());
    }

    /// Sets the totals that an existing account had before the first applied row.
    pub fn adopt_balances(&mut self, account: AccountNumber, balances: Balances) {
        self.accounts[account.0 as usize] = balances;
    }

    /// Registers a hold that was created before the first applied row.
    pub fn adopt_hold(&mut self, id: TransferId, amount: Amount) {
        self.open_holds.insert(id, amount);
    }

    #[must_use]
    pub fn has_hold(&self, id: TransferId) -> bool {
        self.open_holds.contains_key(&id)
    }

    /// The ledgers whose debits differ from their credits. `ledgers` has the ledger of each account.
    #[must_use]
    pub fn unbalanced_ledgers(&self, ledgers: &[LedgerId]) -> Vec<LedgerId> {
        let accounts = ledgers.iter().copied().zip(self.accounts.iter().copied());
        let (.., unbalanced) = crate::trial_balance::summarize(accounts);
        unbalanced
    }

    /// Registers a new account with zero balances.
    ///
    /// # Errors
    /// A human-readable description of the inconsistency.
    pub fn add_account(&mut self, timestamp: TimestampNs) -> Result<(), String> {
        if timestamp <= self.last_account_timestamp {
            return Err(format!(
                "account timestamps are not increasing: {timestamp} after {}",
                self.last_account_timestamp
            ));
        }
        self.last_account_timestamp = timestamp;
        self.accounts.push(Balances::default());
        Ok(())
    }

    /// Applies a row and checks the totals recorded in it.
    ///
    /// # Errors
    /// A human-readable description of the inconsistency.
    pub fn apply_row(&mut self, row: &Row) -> Result<(), String> {
        if row.kind == RowKind::Burnt {
            return Ok(());
        }
        if row.transfer.timestamp <= self.last_row_timestamp {
            return Err(format!(
                "row timestamps are not increasing: {} after {}",
                row.transfer.timestamp, self.last_row_timestamp
            ));
        }
        self.last_row_timestamp = row.transfer.timestamp;
        let change = self.balance_change(row)?;
        let debit = self.balances_mut(row.debit)?;
        subtract(&mut debit.debits_pending, change.released)?;
        add(&mut debit.debits_pending, change.reserved)?;
        add(&mut debit.debits_posted, change.posted)?;
        if *debit != row.debit_balances {
            return Err(format!(
                "transfer {}: the debit account's totals are not the sum of its entries",
                row.transfer.id
            ));
        }
        let credit = self.balances_mut(row.credit)?;
        subtract(&mut credit.credits_pending, change.released)?;
        add(&mut credit.credits_pending, change.reserved)?;
        add(&mut credit.credits_posted, change.posted)?;
        if *credit != row.credit_balances {
            return Err(format!(
                "transfer {}: the credit account's totals are not the sum of its entries",
                row.transfer.id
            ));
        }
        Ok(())
    }

    /// The expected totals of an account.
    pub fn balances(&self, account: AccountNumber) -> Option<&Balances> {
        self.accounts.get(account.0 as usize)
    }

    fn balance_change(&mut self, row: &Row) -> Result<BalanceChange, String> {
        let transfer = &row.transfer;
        let mut close_hold = |id: TransferId| {
            self.open_holds
                .remove(&id)
                .ok_or_else(|| format!("pending transfer {id} is resolved but was not open"))
        };
        if row.kind == RowKind::Expired {
            return Ok(BalanceChange {
                released: close_hold(transfer.pending_id)?,
                ..BalanceChange::default()
            });
        }
        if transfer.flags.contains(TransferFlags::POST_PENDING_TRANSFER) {
            return Ok(BalanceChange {
                released: close_hold(transfer.pending_id)?,
                posted: transfer.amount,
                ..BalanceChange::default()
            });
        }
        if transfer.flags.contains(TransferFlags::VOID_PENDING_TRANSFER) {
            return Ok(BalanceChange {
                released: close_hold(transfer.pending_id)?,
                ..BalanceChange::default()
            });
        }
        if transfer.flags.contains(TransferFlags::PENDING) {
            self.open_holds.insert(transfer.id, transfer.amount);
            return Ok(BalanceChange {
                reserved: transfer.amount,
                ..BalanceChange::default()
            });
        }
        Ok(BalanceChange {
            posted: transfer.amount,
            ..BalanceChange::default()
        })
    }

    fn balances_mut(&mut self, account: AccountNumber) -> Result<&mut Balances, String> {
        self.accounts
            .get_mut(account.0 as usize)
            .ok_or_else(|| format!("account number {account} does not exist"))
    }
}

#[derive(Clone, Copy, Default)]
struct BalanceChange {
    reserved: Amount,
    released: Amount,
    posted: Amount,
}

fn add(total: &mut Amount, amount: Amount) -> Result<(), String> {
    total.0 = total
        .0
        .checked_add(amount.0)
        .ok_or("an account total overflows 128 bits")?;
    Ok(())
}

fn subtract(total: &mut Amount, amount: Amount) -> Result<(), String> {
    total.0 = total
        .0
        .checked_sub(amount.0)
        .ok_or("the released amount exceeds the pending amount")?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use ledger::Transfer;

    fn row(
        id: u128,
        flags: TransferFlags,
        pending_id: u128,
        amount: u128,
        debit: Balances,
        credit: Balances,
    ) -> Row {
        let transfer = Transfer {
            id: TransferId(id),
            pending_id: TransferId(pending_id),
            amount: Amount(amount),
            timestamp: TimestampNs(id as u64 + 10),
            flags,
            ..Transfer::default()
        };
        Row {
            kind: RowKind::Applied,
            transfer,
            debit: AccountNumber(0),
            credit: AccountNumber(1),
            debit_balances: debit,
            credit_balances: credit,
            day_attribute: None,
        }
    }

    fn with_two_accounts() -> ShadowBalances {
        let mut shadow = ShadowBalances::default();
        shadow.add_account(TimestampNs(1)).unwrap();
        shadow.add_account(TimestampNs(2)).unwrap();
        shadow
    }

    #[test]
    fn a_partial_post_releases_the_rest() {
        let mut shadow = with_two_accounts();
        let debit = Balances {
            debits_pending: Amount(10),
            ..Balances::default()
        };
        let credit = Balances {
            credits_pending: Amount(10),
            ..Balances::default()
        };
        shadow
            .apply_row(&row(1, TransferFlags::PENDING, 0, 10, debit, credit))
            .unwrap();
        let debit = Balances {
            debits_posted: Amount(4),
            ..Balances::default()
        };
        let credit = Balances {
            credits_posted: Amount(4),
            ..Balances::default()
        };
        shadow
            .apply_row(&row(2, TransferFlags::POST_PENDING_TRANSFER, 1, 4, debit, credit))
            .unwrap();
        assert!(
            shadow
                .apply_row(&row(3, TransferFlags::VOID_PENDING_TRANSFER, 1, 0, debit, credit))
                .is_err()
        );
    }

    #[test]
    fn a_wrong_total_and_a_decreasing_timestamp_are_detected() {
        let credit = Balances {
            credits_posted: Amount(5),
            ..Balances::default()
        };
        let wrong_debit = Balances {
            debits_posted: Amount(6),
            ..Balances::default()
        };
        assert!(
            with_two_accounts()
                .apply_row(&row(1, TransferFlags::empty(), 0, 5, wrong_debit, credit))
                .is_err()
        );
        let correct_debit = Balances {
            debits_posted: Amount(5),
            ..Balances::default()
        };
        let mut shadow = with_two_accounts();
        shadow
            .apply_row(&row(2, TransferFlags::empty(), 0, 5, correct_debit, credit))
            .unwrap();
        assert!(
            shadow
                .apply_row(&row(1, TransferFlags::empty(), 0, 0, correct_debit, credit))
                .is_err()
        );
    }
}
