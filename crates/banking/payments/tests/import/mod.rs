//! Tests imports against the real ledger: what is booked, what is rejected and why, and idempotency.

mod accounts;
mod large_files;
mod limits;
mod references;
mod rejections;
mod retries;

use crate::support::MemoryLedger;
use payments::{AccountKind, AccountRef, account_id};

fn own_account_id(iban: &str, currency: &str) -> ledger::AccountId {
    account_id(AccountKind::Own, &AccountRef::Iban(iban.to_owned()), currency)
}

fn net_balance(ledger: &MemoryLedger, id: ledger::AccountId) -> i128 {
    let balances = ledger.balances(id).unwrap_or_default();
    balances.credits_posted.0 as i128 - balances.debits_posted.0 as i128
}

fn clearing_account_id(name: &str, currency: &str) -> ledger::AccountId {
    account_id(
        AccountKind::Clearing,
        &AccountRef::parse(name).expect("the account name is valid"),
        currency,
    )
}
