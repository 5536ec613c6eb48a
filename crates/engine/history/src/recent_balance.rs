//! Finds an account's current balances in the write buffers, so that the caller needs no thread that may block.

use crate::hash::KeyKind;
use crate::view::{RecordKind, RecordReader, View};
use ledger::{AccountNumber, Balances, RowNumber, TimestampNs};

/// Failed ids and other accounts with the same hash are skipped, but only this many.
const ROWS_MAX: usize = 16;

/// What memory knows about an account's last entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecentBalance {
    /// The row number, timestamp and balances of that entry.
    Found(RowNumber, TimestampNs, Balances),
    /// The account has no entries.
    NoEntries,
    /// Only [`crate::Reader::balance_at`] can tell.
    Unknown,
}

pub(crate) fn find(view: &View, account: AccountNumber) -> RecentBalance {
    let keys = [KeyKind::Debit, KeyKind::Credit].map(|side| view.hasher.key(side, u128::from(account.0)));
    let mut rows = RecordReader::new(view, RecordKind::Rows);
    let mut rows_left = ROWS_MAX;
    for table in view.write_buffers.iter().rev().map(|buffer| &buffer.rows) {
        let mut links = keys.map(|key| table.chain_head(key));
        // Both chains lead from newer to older rows, so the next row is the greater of their two.
        while let Some(link) = links
            .iter_mut()
            .filter(|link| **link != 0)
            .max_by_key(|link| table.chain_entry(**link).0)
        {
            let (offset, previous) = table.chain_entry(*link);
            *link = previous;
            let number = table.first_record + u64::from(offset);
            if number >= view.end(RecordKind::Rows) {
                continue;
            }
            let (Some(left), Ok((row, _))) = (rows_left.checked_sub(1), rows.row(number)) else {
                return RecentBalance::Unknown;
            };
            rows_left = left;
            if let Some(balances) = crate::query::entry_balances(&row, account) {
                return RecentBalance::Found(RowNumber(number), row.transfer.timestamp, balances);
            }
        }
    }
    if view.durable.position.next_row.0 == 0 {
        RecentBalance::NoEntries
    } else {
        RecentBalance::Unknown
    }
}
