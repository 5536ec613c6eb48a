//! The tables, and the value of each column. This module is pure, and never sees metadata.

use ledger::{Account, AccountFlags, AccountId, AccountingDay, Balances, Row};

/// An amount is `high × AMOUNT_BASE + low`, because it has up to 39 digits and readers stop at 38.
const AMOUNT_BASE: u128 = 10_u128.pow(18);

/// Files have these columns from [`ledger::ATTRIBUTES_SINCE`] on. Until then, the previous release must be able to verify them.
const DAY_COLUMNS: [&str; 2] = ["accounting_day_end_s", "closing_entry"];

/// A table of the dataset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Table {
    Accounts,
    Transfers,
}

impl Table {
    /// In the order of their export, so that a shard's accounts usually appear before its transfers.
    pub const ALL: [Self; 2] = [Self::Accounts, Self::Transfers];

    /// The name of its folder.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Accounts => "accounts",
            Self::Transfers => "transfers",
        }
    }

    pub(crate) fn schema(self, has_days: bool) -> String {
        let text = match self {
            Self::Accounts => include_str!("schema/accounts.schema"),
            Self::Transfers => include_str!("schema/transfers.schema"),
        };
        let is_kept = |line: &&str| has_days || !DAY_COLUMNS.iter().any(|name| line.contains(name));
        text.split_inclusive('\n').filter(is_kept).collect()
    }
}

/// A row of either table. The columns of `accounts` are a subset of those of `transfers`.
#[derive(Clone, Copy, Default)]
pub(crate) struct Record {
    pub timestamp_ns: u64,
    id: u128,
    pub kind: &'static str,
    debit_account_id: u128,
    credit_account_id: u128,
    amount: u128,
    pending_id: u128,
    ledger: u32,
    code: u16,
    flags: u16,
    timeout_s: u32,
    user_data_128: u128,
    user_data_64: u64,
    user_data_32: u32,
    debit: Option<Balances>,
    credit: Option<Balances>,
    day: Option<AccountingDay>,
}

impl Record {
    /// What never changes about an account.
    pub fn account(account: &Account) -> Self {
        Self {
            timestamp_ns: account.timestamp.0,
            id: account.id.0,
            ledger: account.ledger.0,
            code: account.code.0,
            flags: account.flags.difference(AccountFlags::CLOSED).bits(),
            user_data_128: account.user_data_128,
            user_data_64: account.user_data_64,
            user_data_32: account.user_data_32,
            ..Self::default()
        }
    }

    /// A shard knows the totals of its own accounts only. For any other, the row has those of a mirror.
    pub fn transfer(row: &Row, is_own: impl Fn(AccountId) -> bool) -> Self {
        let transfer = &row.transfer;
        Self {
            timestamp_ns: transfer.timestamp.0,
            id: transfer.id.0,
            kind: sql_projection::kind_name(row),
            debit_account_id: transfer.debit_account_id.0,
            credit_account_id: transfer.credit_account_id.0,
            amount: transfer.amount.0,
            pending_id: transfer.pending_id.0,
            ledger: transfer.ledger.0,
            code: transfer.code.0,
            flags: transfer.flags.bits(),
            timeout_s: transfer.timeout,
            user_data_128: transfer.user_data_128,
            user_data_64: transfer.user_data_64,
            user_data_32: transfer.user_data_32,
            debit: is_own(transfer.debit_account_id).then_some(row.debit_balances),
            credit: is_own(transfer.credit_account_id).then_some(row.credit_balances),
            day: row.dated().day(),
        }
    }
}

/// The values of any column but `kind`. As in the SQL tables, an optional field is null where the API has 0.
pub(crate) fn numbers(column: &str, records: &[Record]) -> Vec<Option<u128>> {
    let map =
        |name, part: fn(u128) -> u128| Vec::from_iter(records.iter().map(field(name)).map(|it| it.map(part)));
    match column.rsplit_once('_') {
        Some((amount, "high")) => map(amount, |it| it / AMOUNT_BASE),
        Some((amount, "low")) => map(amount, |it| it % AMOUNT_BASE),
        _ => map(column, |it| it),
    }
}

fn field(name: &str) -> fn(&Record) -> Option<u128> {
    fn nonzero(value: impl Into<u128>) -> Option<u128> {
        Some(value.into()).filter(|it| *it != 0)
    }
    match name {
        "timestamp_ns" => |it| Some(it.timestamp_ns.into()),
        "id" => |it| nonzero(it.id),
        "debit_account_id" => |it| Some(it.debit_account_id),
        "credit_account_id" => |it| Some(it.credit_account_id),
        "amount" => |it| Some(it.amount),
        "pending_id" => |it| nonzero(it.pending_id),
        "ledger" => |it| Some(it.ledger.into()),
        "code" => |it| Some(it.code.into()),
        "flags" => |it| Some(it.flags.into()),
        "timeout_s" => |it| nonzero(it.timeout_s),
        "user_data_128" => |it| nonzero(it.user_data_128),
        "user_data_64" => |it| nonzero(it.user_data_64),
        "user_data_32" => |it| nonzero(it.user_data_32),
        "debit_debits_pending" => |it| Some(it.debit?.debits_pending.0),
        "debit_debits_posted" => |it| Some(it.debit?.debits_posted.0),
        "debit_credits_pending" => |it| Some(it.debit?.credits_pending.0),
        "debit_credits_posted" => |it| Some(it.debit?.credits_posted.0),
        "credit_debits_pending" => |it| Some(it.credit?.debits_pending.0),
        "credit_debits_posted" => |it| Some(it.credit?.debits_posted.0),
        "credit_credits_pending" => |it| Some(it.credit?.credits_pending.0),
        "credit_credits_posted" => |it| Some(it.credit?.credits_posted.0),
        "accounting_day_end_s" => |it| Some(it.day?.last_second().into()),
        "closing_entry" => |it| Some(it.day?.is_closing().into()),
        _ => unreachable!("the schema has the unknown column {name}"),
    }
}
