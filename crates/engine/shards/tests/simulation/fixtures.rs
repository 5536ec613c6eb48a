//! Ids, accounts and transfers for the tests.

use super::node::events;
use ledger::{
    Account, AccountFlags, AccountId, ActorId, Amount, Code, LedgerId, Transfer, TransferFlags, TransferId,
};
use shards::{Chain, Prefix};

pub fn internal_prefix() -> Prefix {
    Prefix::new(0xF0_0000_0000).unwrap()
}

/// The prefix that the simulated operator gives to a shard.
pub fn prefix(shard: usize) -> Prefix {
    Prefix::new(0xA0_0000_0000 + shard as u64).unwrap()
}

pub fn id_on(shard: usize, number: u128) -> u128 {
    if shard == 0 {
        number
    } else {
        prefix(shard).id(number)
    }
}

/// An account without limits.
pub fn bank(shard: usize) -> AccountId {
    AccountId(id_on(shard, 1))
}

/// An account that cannot be overdrawn.
pub fn customer(shard: usize) -> AccountId {
    AccountId(id_on(shard, 2))
}

/// An account whose credits must not exceed its debits.
pub fn loan(shard: usize) -> AccountId {
    AccountId(id_on(shard, 3))
}

/// An account that may send [`CAP`] in total.
pub fn capped(shard: usize) -> AccountId {
    AccountId(id_on(shard, 4))
}

/// An account without limits in ledger 2.
pub fn foreign_currency(shard: usize) -> AccountId {
    AccountId(id_on(shard, 5))
}

/// A second account without limits in ledger 2.
pub fn foreign_bank(shard: usize) -> AccountId {
    AccountId(id_on(shard, 6))
}

pub const CAP: u128 = 300;

/// The accounts that the simulated operator creates on every shard.
pub fn standard_accounts(shard: usize) -> Vec<Account> {
    let accounts = [
        (bank(shard), 1, AccountFlags::empty()),
        (customer(shard), 1, AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS),
        (loan(shard), 1, AccountFlags::CREDITS_MUST_NOT_EXCEED_DEBITS),
        (capped(shard), 1, AccountFlags::empty()),
        (foreign_currency(shard), 2, AccountFlags::empty()),
        (foreign_bank(shard), 2, AccountFlags::empty()),
    ];
    let account = |(id, ledger, flags)| Account {
        id,
        ledger: LedgerId(ledger),
        code: Code(1),
        flags,
        ..Account::default()
    };
    accounts.map(account).to_vec()
}

pub fn transfer(id: u128, debit: AccountId, credit: AccountId, amount: u128) -> Transfer {
    Transfer {
        id: TransferId(id),
        debit_account_id: debit,
        credit_account_id: credit,
        amount: Amount(amount),
        ledger: LedgerId(1),
        code: Code(1),
        ..Transfer::default()
    }
}

pub fn hold(transfer: Transfer, timeout: u32) -> Transfer {
    Transfer {
        flags: transfer.flags | TransferFlags::PENDING,
        timeout,
        ..transfer
    }
}

pub fn post(id: u128, hold: u128, amount: u128) -> Transfer {
    Transfer {
        id: TransferId(id),
        pending_id: TransferId(hold),
        amount: Amount(amount),
        flags: TransferFlags::POST_PENDING_TRANSFER,
        ..Transfer::default()
    }
}

pub fn void(id: u128, hold: u128) -> Transfer {
    Transfer {
        flags: TransferFlags::VOID_PENDING_TRANSFER,
        ..post(id, hold, 0)
    }
}

/// Leaves only `room` below an overflow, in the debits of [`foreign_bank`] and the credits of [`foreign_currency`].
pub fn almost_overflowing(id: u128, shard: usize, room: u128) -> Transfer {
    Transfer {
        ledger: LedgerId(2),
        ..transfer(id, foreign_bank(shard), foreign_currency(shard), u128::MAX - room)
    }
}

/// Closes the debit account until the transfer is voided or expires.
pub fn closing(id: u128, account: AccountId, other: AccountId) -> Transfer {
    Transfer {
        flags: TransferFlags::PENDING | TransferFlags::CLOSING_DEBIT,
        ..transfer(id, account, other, 0)
    }
}

/// Links the transfers.
pub fn chain(transfers: &[Transfer]) -> Chain {
    let mut transfers = transfers.to_vec();
    for transfer in transfers.iter_mut().rev().skip(1) {
        transfer.flags |= TransferFlags::LINKED;
    }
    Chain {
        origin: None,
        actor: ActorId(0),
        is_refund: false,
        events: events(transfers),
        conditions: Default::default(),
    }
}

pub fn refund(id: u128, original: &Transfer, amount: u128) -> Chain {
    Chain {
        is_refund: true,
        ..chain(&[records::refund_of(original, TransferId(id), Amount(amount))])
    }
}
