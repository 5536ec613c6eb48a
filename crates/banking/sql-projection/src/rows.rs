//! Collects a step's table changes while blocks are applied, and defines the row formats. This module is
//! pure.

use crate::replica::Replica;
use crate::values::{CopyBuffer, Numeric, Uuid};
use journal::{Block, BlockHash};
use ledger::{
    Account, Balances, Height, Outcome, Row, RowKind, TimestampNs, Transfer, TransferFlags, TransferId,
};
use std::collections::HashMap;
use std::ops::Range;

/// The table changes for a range of blocks.
#[derive(Debug, Default)]
pub(crate) struct TableChanges {
    /// The height of the last included block; 0 if there is none.
    pub(crate) height: Height,
    pub(crate) shard: journal::ShardId,
    pub(crate) hash: BlockHash,
    pub(crate) timestamp: TimestampNs,
    /// The rows that have not been written yet.
    pub(crate) transfers: CopyBuffer,
    written_transfers: u64,
    pub(crate) new_accounts: CopyBuffer,
    pub(crate) new_pendings: CopyBuffer,
    pub(crate) updated_accounts: UpdatedAccounts,
    /// Pending transfers that are no longer open.
    pub(crate) closed_pendings: Vec<Uuid>,
    /// Divides `transfers` into runs of one partition, each with the partition's number.
    pub(crate) partitions: Vec<(u64, Range<usize>)>,
    /// Whether a ledger was described.
    pub(crate) has_new_descriptions: bool,
    opened_pendings: HashMap<TransferId, Transfer>,
    touched_account_numbers: Vec<u32>,
    is_touched: Vec<bool>,
}

/// Existing accounts that the step changed, stored by column.
#[derive(Debug, Default)]
pub(crate) struct UpdatedAccounts {
    pub(crate) ids: Vec<Uuid>,
    pub(crate) flags: Vec<i32>,
    pub(crate) debits_pending: Vec<Numeric>,
    pub(crate) debits_posted: Vec<Numeric>,
    pub(crate) credits_pending: Vec<Numeric>,
    pub(crate) credits_posted: Vec<Numeric>,
}

impl TableChanges {
    /// Clears the changes but keeps the allocations.
    pub(crate) fn clear(&mut self) {
        for buffer in [
            &mut self.transfers,
            &mut self.new_accounts,
            &mut self.new_pendings,
        ] {
            buffer.clear();
        }
        (self.height, self.written_transfers) = (Height(0), 0);
        self.updated_accounts.clear();
        self.closed_pendings.clear();
        self.partitions.clear();
        self.opened_pendings.clear();
        self.has_new_descriptions = false;
        for number in self.touched_account_numbers.drain(..) {
            self.is_touched[number as usize] = false;
        }
    }

    /// The step's rows of `transfers`, written or not.
    pub(crate) fn transfer_count(&self) -> u64 {
        self.written_transfers + self.transfers.row_count()
    }

    /// Forgets the rows of `transfers`, once they are written.
    pub(crate) fn forget_written(&mut self) {
        self.written_transfers = self.transfer_count();
        self.transfers.clear();
        self.partitions.clear();
    }

    /// Records the outcome of part of a block. `accounts_before` is the account count at the start of the
    /// step.
    pub(crate) fn record_outcome(&mut self, outcome: &Outcome, accounts_before: u32, partition_ns: u64) {
        self.has_new_descriptions |= outcome.described.is_some();
        for row in &outcome.rows {
            if row.kind == RowKind::Burnt {
                continue;
            }
            let (partition, index) = (
                row.transfer.timestamp.0 / partition_ns,
                self.transfers.row_count() as usize,
            );
            match self.partitions.last_mut() {
                Some((last, rows)) if *last == partition => rows.end += 1,
                _ => self.partitions.push((partition, index..index + 1)),
            }
            put_transfer(&mut self.transfers, row);
            self.track_pending(row);
            for number in [row.debit.0, row.credit.0] {
                if number < accounts_before {
                    self.touch_account(number);
                }
            }
        }
    }

    /// Records this block as the step's last.
    pub(crate) fn block(&mut self, block: &Block) {
        self.height = block.height;
        self.shard = block.shard;
        self.hash = block.hash;
        self.timestamp = block.last_event_timestamp();
    }

    /// Adds the accounts and open pending transfers as of the end of the step.
    pub(crate) fn finish(&mut self, replica: &Replica, accounts_before: u32) {
        for number in accounts_before..replica.account_count() {
            put_account(&mut self.new_accounts, replica.account(number));
        }
        // Creation order is also the order of the rows on the server's pages.
        self.touched_account_numbers.sort_unstable();
        for &number in &self.touched_account_numbers {
            self.updated_accounts.push(replica.account(number));
        }
        for transfer in self.opened_pendings.values() {
            put_pending(&mut self.new_pendings, transfer);
        }
    }

    fn track_pending(&mut self, row: &Row) {
        let transfer = &row.transfer;
        if transfer.pending_id != TransferId(0) {
            if self.opened_pendings.remove(&transfer.pending_id).is_none() {
                self.closed_pendings.push(Uuid(transfer.pending_id.0));
            }
        } else if transfer.flags.contains(TransferFlags::PENDING) {
            self.opened_pendings.insert(transfer.id, *transfer);
        }
    }

    fn touch_account(&mut self, number: u32) {
        let index = number as usize;
        if self.is_touched.len() <= index {
            self.is_touched.resize(index + 1, false);
        }
        if !std::mem::replace(&mut self.is_touched[index], true) {
            self.touched_account_numbers.push(number);
        }
    }
}

impl UpdatedAccounts {
    fn clear(&mut self) {
        let Self {
            ids,
            flags,
            debits_pending,
            debits_posted,
            credits_pending,
            credits_posted,
        } = self;
        ids.clear();
        flags.clear();
        for column in [debits_pending, debits_posted, credits_pending, credits_posted] {
            column.clear();
        }
    }

    fn push(&mut self, account: &Account) {
        let balances = &account.balances;
        self.ids.push(Uuid(account.id.0));
        self.flags.push(account.flags.bits().into());
        self.debits_pending.push(Numeric(balances.debits_pending.0));
        self.debits_posted.push(Numeric(balances.debits_posted.0));
        self.credits_pending.push(Numeric(balances.credits_pending.0));
        self.credits_posted.push(Numeric(balances.credits_posted.0));
    }
}

/// The value of a row's `kind` column.
#[must_use]
pub fn kind_name(row: &Row) -> &'static str {
    let flags = row.transfer.flags;
    if row.kind == RowKind::Expired {
        "expiry"
    } else if flags.contains(TransferFlags::POST_PENDING_TRANSFER) {
        "post"
    } else if flags.contains(TransferFlags::VOID_PENDING_TRANSFER) {
        "void"
    } else if flags.contains(TransferFlags::PENDING) {
        "pending"
    } else {
        "transfer"
    }
}

pub(crate) const TRANSFER_COLUMNS: &str = "timestamp_ns, id, kind, debit_account_id, credit_account_id, amount, \
     pending_id, ledger, code, flags, timeout_s, user_data_128, user_data_64, user_data_32, debit_debits_pending, \
     debit_debits_posted, debit_credits_pending, debit_credits_posted, credit_debits_pending, credit_debits_posted, \
     credit_credits_pending, credit_credits_posted, accounting_day_end_s, closing_entry";

fn put_transfer(out: &mut CopyBuffer, row: &Row) {
    let transfer = &row.transfer;
    out.begin_row(24)
        .int8(transfer.timestamp.0 as i64)
        .uuid_or_null(transfer.id.0)
        .text(kind_name(row))
        .uuid(transfer.debit_account_id.0)
        .uuid(transfer.credit_account_id.0)
        .numeric(transfer.amount.0)
        .uuid_or_null(transfer.pending_id.0)
        .int8(transfer.ledger.0.into())
        .int4(transfer.code.0.into())
        .int4(transfer.flags.bits().into())
        .int8_or_null(transfer.timeout)
        .uuid_or_null(transfer.user_data_128)
        .numeric_or_null(transfer.user_data_64.into())
        .int8_or_null(transfer.user_data_32);
    put_balances(out, &row.debit_balances);
    put_balances(out, &row.credit_balances);
    match row.dated().day() {
        Some(day) => out.int8(day.last_second().into()).boolean(day.is_closing()),
        None => out.null().null(),
    };
}

fn put_balances(out: &mut CopyBuffer, balances: &Balances) {
    out.numeric(balances.debits_pending.0)
        .numeric(balances.debits_posted.0)
        .numeric(balances.credits_pending.0)
        .numeric(balances.credits_posted.0);
}

pub(crate) const ACCOUNT_COLUMNS: &str = "id, ledger, code, flags, debits_pending, debits_posted, credits_pending, \
     credits_posted, user_data_128, user_data_64, user_data_32, timestamp_ns";

fn put_account(out: &mut CopyBuffer, account: &Account) {
    out.begin_row(12)
        .uuid(account.id.0)
        .int8(account.ledger.0.into())
        .int4(account.code.0.into())
        .int4(account.flags.bits().into());
    put_balances(out, &account.balances);
    out.uuid_or_null(account.user_data_128)
        .numeric_or_null(account.user_data_64.into())
        .int8_or_null(account.user_data_32)
        .int8(account.timestamp.0 as i64);
}

pub(crate) const PENDING_COLUMNS: &str = "id, timestamp_ns, debit_account_id, credit_account_id, amount, ledger, \
     code, flags, timeout_s, user_data_128, user_data_64, user_data_32";

fn put_pending(out: &mut CopyBuffer, transfer: &Transfer) {
    out.begin_row(12)
        .uuid(transfer.id.0)
        .int8(transfer.timestamp.0 as i64)
        .uuid(transfer.debit_account_id.0)
        .uuid(transfer.credit_account_id.0)
        .numeric(transfer.amount.0)
        .int8(transfer.ledger.0.into())
        .int4(transfer.code.0.into())
        .int4(transfer.flags.bits().into())
        .int8_or_null(transfer.timeout)
        .uuid_or_null(transfer.user_data_128)
        .numeric_or_null(transfer.user_data_64.into())
        .int8_or_null(transfer.user_data_32);
}
