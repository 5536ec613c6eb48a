//! The balances of many accounts at one past time. A row holds the totals of both its accounts, and reading the
//! adjacent row is far cheaper than a lookup, so a backward scan finds the active accounts.

use crate::view::{RecordKind, RecordReader, View};
use crate::{HistoryError, query};
use ledger::{AccountNumber, Balances, TimestampNs};
use std::collections::HashMap;

/// The scan continues while it finds one account in this many rows.
const ROWS_PER_LOOKUP: usize = 128;
/// The most rows that the scan reads without finding an account.
const BUDGET_ROWS_MAX: usize = 4_096;

pub(crate) fn balances_at(
    view: &View,
    accounts: &[u32],
    at: TimestampNs,
) -> Result<HashMap<u32, Balances>, HistoryError> {
    let mut is_missing = vec![false; accounts.iter().max().map_or(0, |last| *last as usize + 1)];
    for &account in accounts {
        is_missing[account as usize] = true;
    }
    let mut found = HashMap::with_capacity(accounts.len());
    let mut rows = RecordReader::new(view, RecordKind::Rows);
    let mut unread_rows = view.count_before(RecordKind::Rows, at, true)?;
    let mut budget_rows = accounts.len().min(BUDGET_ROWS_MAX);
    while unread_rows > 0 && budget_rows > 0 && found.len() < accounts.len() {
        unread_rows -= 1;
        budget_rows -= 1;
        let mut sides = rows.row_accounts(unread_rows)?.into_iter().flatten();
        if !sides.any(|account| is_missing.get(account as usize) == Some(&true)) {
            continue;
        }
        let (row, _) = rows.row(unread_rows)?;
        for (account, balances) in [
            (row.debit.0, row.debit_balances),
            (row.credit.0, row.credit_balances),
        ] {
            if is_missing.get_mut(account as usize).is_some_and(std::mem::take) {
                found.insert(account, balances);
                budget_rows = (budget_rows + ROWS_PER_LOOKUP).min(BUDGET_ROWS_MAX);
            }
        }
    }
    for &account in accounts.iter().filter(|it| is_missing[**it as usize]) {
        let entry = match unread_rows {
            0 => None,
            _ => query::balance_at(view, AccountNumber(account), at)?,
        };
        found.insert(
            account,
            entry.map(|(_, _, balances)| balances).unwrap_or_default(),
        );
    }
    Ok(found)
}
