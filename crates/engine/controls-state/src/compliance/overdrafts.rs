//! Overdraft limits: how far the debits of an account with `debits_must_not_exceed_credits` may exceed its credits.

use super::Compliance;
use serde::{Deserialize, Serialize};

/// An account's overdraft limit, in minor units.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Overdraft {
    /// What new debits and holds may draw on.
    pub limit: u128,
    /// The highest limit that the account has ever had. No balance exceeds it, and it bounds replays.
    pub highest: u128,
}

pub(crate) fn overdraft_item(account: u128) -> String {
    format!("overdraft limit of account {account}")
}

impl Compliance {
    /// An account's overdraft. Both figures are 0 if it has never had one.
    #[must_use]
    pub fn overdraft(&self, account: u128) -> Overdraft {
        self.overdrafts.get(&account).copied().unwrap_or_default()
    }

    /// The accounts that have ever had an overdraft limit, by id.
    pub fn overdrafts(&self) -> impl ExactSizeIterator<Item = (&u128, &Overdraft)> {
        self.overdrafts.iter()
    }

    pub(super) fn set_overdraft(&mut self, account: u128, limit: u128) {
        let highest = self.overdraft(account).highest.max(limit);
        self.store_overdraft(account, Overdraft { limit, highest });
    }

    /// Keeps the stricter limit, and lets the debits of lost history be replayed.
    pub(crate) fn carry_overdraft(&mut self, account: u128, lost: Overdraft) {
        self.revision += 1;
        let current = self.overdraft(account);
        let overdraft = Overdraft {
            limit: current.limit.min(lost.limit),
            highest: current.highest.max(lost.highest),
        };
        self.store_overdraft(account, overdraft);
    }

    fn store_overdraft(&mut self, account: u128, overdraft: Overdraft) {
        if overdraft.highest > 0 {
            self.overdrafts.insert_mut(account, overdraft);
        }
    }
}
