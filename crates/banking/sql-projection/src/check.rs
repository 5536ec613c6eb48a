//! Checks that the tables still equal the ledger, a page at a time between the projector's steps.
//!
//! A pass adds up every row of `ledger.transfers`. At the end, the number of rows and each account's sums must equal
//! the replica's, which follows the journal, and so must the balances in `ledger.accounts`.
//! With a retention window, the pass starts from the opening balances.

use crate::replica::Replica;
use crate::retention::opening_after;
use crate::target::TableWriter;
use crate::{Position, ProjectionError};
use ledger::{AccountId, TransferFlags};
use std::collections::HashMap;

/// One pass over the tables.
#[derive(Debug, Default)]
pub(crate) struct Pass {
    last_timestamp_ns: i64,
    rows: u64,
    /// The posted debits and credits of each account.
    sums: HashMap<AccountId, [u128; 2]>,
}

/// What a pass needs of a row of `ledger.transfers`.
pub(crate) struct CheckedRow {
    pub timestamp_ns: i64,
    pub accounts: [AccountId; 2],
    pub amount: u128,
    /// An expiry has the flags of its hold.
    pub flags: TransferFlags,
}

/// The outcome of a finished pass.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CheckResult {
    /// The tables equal the ledger.
    Equal,
    /// The first difference. The text names no account.
    Differs(String),
}

impl Pass {
    /// Reads up to `rows_max` further rows. Returns the outcome if that was the end of the table.
    pub(crate) fn advance(
        &mut self,
        tables: &TableWriter,
        (position, replica): (&Position, &Replica),
        rows_max: usize,
    ) -> Result<Option<CheckResult>, ProjectionError> {
        let rows = loop {
            let rows = tables.transfers_between(self.last_timestamp_ns, position.timestamp, rows_max)?;
            // Asked afterwards, because another projector may drop a partition at any time.
            let Some(opening) = opening_after(&tables.session, self.last_timestamp_ns)? else {
                break rows;
            };
            self.last_timestamp_ns = opening.last_timestamp_ns;
            self.rows = opening.rows;
            self.sums = opening.sums;
        };
        for row in &rows {
            (self.last_timestamp_ns, self.rows) = (row.timestamp_ns, self.rows + 1);
            if !row
                .flags
                .intersects(TransferFlags::PENDING | TransferFlags::VOID_PENDING_TRANSFER)
            {
                for (side, account) in row.accounts.into_iter().enumerate() {
                    let sum = &mut self.sums.entry(account).or_default()[side];
                    *sum = sum.wrapping_add(row.amount);
                }
            }
        }
        if rows.len() == rows_max {
            return Ok(None);
        }
        let (stored_position, stored) = tables.stored_state()?;
        // Another projector has moved on, and the next step will find that out.
        if stored_position.height != position.height {
            return Ok(None);
        }
        let differs = |number: &u32| {
            let account = replica.account(*number);
            let posted = [
                account.balances.debits_posted.0,
                account.balances.credits_posted.0,
            ];
            let row = stored
                .accounts
                .get(*number as usize)
                .map(|it| (it.id, it.balances));
            row != Some((account.id, account.balances))
                || self.sums.get(&account.id).copied().unwrap_or_default() != posted
        };
        let counts = [
            ("transfers", self.rows, position.transfers),
            (
                "accounts",
                stored.accounts.len() as u64,
                replica.account_count().into(),
            ),
        ];
        let wrong_count = counts.into_iter().find(|(_, found, expected)| found != expected);
        Ok(Some(
            match (wrong_count, (0..replica.account_count()).find(differs)) {
                (Some((table, found, expected)), _) => {
                    CheckResult::Differs(format!("ledger.{table} has {found} rows instead of {expected}"))
                }
                (None, Some(number)) => CheckResult::Differs(format!(
                    "the rows of account number {number} differ from the ledger"
                )),
                (None, None) => CheckResult::Equal,
            },
        ))
    }
}
