//! Finds the accounts of frozen customers, in the same step that freezes the customer or opens the account.
//!
//! Only an account's own shard knows its owner. That shard enforces the freeze at once, and tells the others.

use crate::State;
use ledger::AccountNumber;

/// Bounds the size of a message between shards.
const ACCOUNTS_PER_UPDATE: usize = 10_000;

/// What the freezes of customers covered before a command.
#[derive(Clone, Copy)]
pub(crate) struct Covered {
    customer_revision: u64,
    accounts: u32,
}

impl State {
    pub(crate) fn covered_by_customer_freezes(&self) -> Covered {
        Covered {
            customer_revision: self.controls.compliance().customer_revision(),
            accounts: self.ledger.accounts_len(),
        }
    }

    /// Visits every account after a customer was frozen, and otherwise only the new ones.
    pub(crate) fn extend_customer_freezes(&mut self, before: Covered) {
        let compliance = self.controls.compliance();
        let first = match compliance.customer_revision() == before.customer_revision {
            true => before.accounts,
            false => 0,
        };
        let found: Vec<(u128, u128)> = (first..self.ledger.accounts_len())
            .map(|number| self.ledger.account_at(AccountNumber(number)))
            .map(|account| (account.id.0, account.user_data_128))
            .filter(|(id, owner)| compliance.lacks_customer_freeze(*id, *owner))
            .collect();
        for accounts in found.chunks(ACCOUNTS_PER_UPDATE) {
            self.controls
                .freeze_with_customers(self.last_timestamp(), accounts);
            self.announce_frozen_accounts(accounts.to_vec());
        }
    }
}
