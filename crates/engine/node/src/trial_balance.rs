//! Trial balances: sums a ledger's accounts and checks that debits equal credits. This module is pure.

use crate::reads::LedgerView;
use crate::{TrialBalance, TrialBalanceLine};
use ledger::{Account, Amount, Balances, Height, LedgerId};
use std::collections::BTreeMap;

/// The totals of those of the accounts that are in the ledger.
pub fn compute(view: &LedgerView, ledger: LedgerId, accounts: impl Iterator<Item = Account>) -> TrialBalance {
    from_lines(
        empty(view, ledger),
        accounts.filter(|it| it.ledger == ledger).map(line_of),
    )
}

pub fn line_of(account: Account) -> TrialBalanceLine {
    TrialBalanceLine {
        code: account.code,
        account_count: 1,
        balances: account.balances,
    }
}

pub fn empty(view: &LedgerView, ledger: LedgerId) -> TrialBalance {
    TrialBalance {
        description: view.description(ledger),
        height: view.height,
        timestamp: view.timestamp,
        totals: Balances::default(),
        by_code: Vec::new(),
        account_count: 0,
    }
}

/// Adds up lines, of which several may have the same code.
pub fn from_lines(empty: TrialBalance, lines: impl Iterator<Item = TrialBalanceLine>) -> TrialBalance {
    let mut by_code = BTreeMap::new();
    let mut totals = Balances::default();
    let mut account_count = 0;
    for part in lines {
        let line = by_code.entry(part.code).or_insert(TrialBalanceLine {
            code: part.code,
            account_count: 0,
            balances: Balances::default(),
        });
        account_count += part.account_count;
        line.account_count += part.account_count;
        add_balances(&mut line.balances, &part.balances);
        add_balances(&mut totals, &part.balances);
    }
    TrialBalance {
        totals,
        by_code: by_code.into_values().collect(),
        account_count,
        ..empty
    }
}

/// The line for the money in transit between shards, which is what the totals of all mirror and transit accounts net
/// to. `None` if there is none.
pub fn in_transit(totals: impl Iterator<Item = Balances>) -> Option<TrialBalanceLine> {
    let mut sum = Balances::default();
    totals.for_each(|it| add_balances(&mut sum, &it));
    let excess = |one: Amount, other: Amount| Amount(one.0.saturating_sub(other.0));
    let balances = Balances {
        debits_pending: excess(sum.debits_pending, sum.credits_pending),
        debits_posted: excess(sum.debits_posted, sum.credits_posted),
        credits_pending: excess(sum.credits_pending, sum.debits_pending),
        credits_posted: excess(sum.credits_posted, sum.debits_posted),
    };
    (balances != Balances::default()).then_some(TrialBalanceLine {
        code: ledger::Code(0),
        account_count: 0,
        balances,
    })
}

/// The result of checking that every ledger balances at one height.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BalanceCheck {
    /// The height at which the check was made.
    pub height: Height,
    /// Ledgers that have accounts.
    pub ledger_count: u64,
    /// The number of accounts in all ledgers.
    pub account_count: u64,
    /// Ledgers whose posted or pending debits differ from their credits. This must always be empty.
    pub unbalanced: Vec<LedgerId>,
}

/// Checks that every ledger balances.
pub fn check(view: &LedgerView) -> BalanceCheck {
    let accounts = view.snapshot.accounts();
    let sums = accounts.map(|account| (account.ledger, account.balances));
    let (account_count, ledger_count, unbalanced) = summarize(sums);
    BalanceCheck {
        height: view.height,
        ledger_count,
        account_count,
        unbalanced,
    }
}

/// Returns the account count, the ledger count and the unbalanced ledgers.
pub fn summarize(accounts: impl Iterator<Item = (LedgerId, Balances)>) -> (u64, u64, Vec<LedgerId>) {
    // Debits minus credits, modulo 2^128: the sum may overflow, but a balanced ledger still sums to zero.
    let mut ledgers: BTreeMap<LedgerId, (u128, u128)> = BTreeMap::new();
    let mut count = 0;
    for (ledger, balances) in accounts {
        count += 1;
        let (posted, pending) = ledgers.entry(ledger).or_default();
        let difference = |debits: Amount, credits: Amount| debits.0.wrapping_sub(credits.0);
        *posted = posted.wrapping_add(difference(balances.debits_posted, balances.credits_posted));
        *pending = pending.wrapping_add(difference(balances.debits_pending, balances.credits_pending));
    }
    let unbalanced = ledgers.iter().filter(|(_, sums)| **sums != (0, 0));
    let unbalanced = unbalanced.map(|(ledger, _)| *ledger).collect();
    (count, ledgers.len() as u64, unbalanced)
}

/// Saturates at 128 bits, because a single account may already hold the maximum.
pub fn add_balances(sum: &mut Balances, addend: &Balances) {
    let add = |sum: &mut Amount, addend: Amount| sum.0 = sum.0.saturating_add(addend.0);
    add(&mut sum.debits_pending, addend.debits_pending);
    add(&mut sum.debits_posted, addend.debits_posted);
    add(&mut sum.credits_pending, addend.credits_pending);
    add(&mut sum.credits_posted, addend.credits_posted);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn account(
        ledger: u32,
        debits_posted: u128,
        credits_posted: u128,
        pending: u128,
    ) -> (LedgerId, Balances) {
        let balances = Balances {
            debits_posted: Amount(debits_posted),
            credits_posted: Amount(credits_posted),
            debits_pending: Amount(pending),
            credits_pending: Amount(0),
        };
        (LedgerId(ledger), balances)
    }

    #[test]
    fn unbalanced_ledgers_are_reported_but_overflowing_balanced_ones_are_not() {
        let balanced = [account(1, 7, 0, 0), account(1, 0, 7, 0)];
        assert_eq!(summarize(balanced.into_iter()), (2, 1, vec![]));
        let large_debits = [account(2, u128::MAX, 0, 0), account(2, 5, 0, 0)];
        let large_credits = [account(2, 0, u128::MAX, 0), account(2, 0, 5, 0)];
        assert_eq!(
            summarize(large_debits.into_iter().chain(large_credits)),
            (4, 1, vec![])
        );
        let unbalanced = [account(1, 7, 0, 0), account(1, 0, 6, 0), account(3, 0, 0, 1)];
        let expected_unbalanced = vec![LedgerId(1), LedgerId(3)];
        assert_eq!(
            summarize(balanced.into_iter().chain(unbalanced)),
            (5, 2, expected_unbalanced)
        );
    }

    #[test]
    fn imbalances_in_two_ledgers_do_not_cancel_out() {
        let crossed = [account(1, 7, 0, 0), account(2, 0, 7, 0)];
        assert_eq!(summarize(crossed.into_iter()).2, [LedgerId(1), LedgerId(2)]);
    }
}
