//! Lets any thread look up accounts on a follower, so that its reads use all cores and wake no other thread.
//!
//! An idle follower moves its ledger here, and takes it back before it applies a block. A follower holds only final
//! blocks, so such a read has nothing to wait for. A writer never lends its ledger.

use crate::reads::FoundAccount;
use ledger::{AccountId, Ledger};
use std::sync::{PoisonError, RwLock};

#[derive(Default)]
pub struct LentLedger(RwLock<Option<Ledger>>);

impl LentLedger {
    /// Lends `ledger` while `wait` runs. Afterwards, it waits for the lookups in progress.
    pub fn lend_during(&self, ledger: &mut Ledger, wait: impl FnOnce()) {
        let lock = || self.0.write().unwrap_or_else(PoisonError::into_inner);
        *lock() = Some(std::mem::take(ledger));
        wait();
        *ledger = lock().take().expect("only the lender takes the ledger back");
    }

    /// The existing accounts in the requested order. `None` if the sequencer's thread must be asked. Never blocks.
    pub fn accounts(&self, ids: &[AccountId]) -> Option<Vec<FoundAccount>> {
        Some(FoundAccount::look_up(self.0.try_read().ok()?.as_ref()?, ids))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ledger::{ActorId, Command, CommandBody, NoArchive, Outcome, TimestampNs};

    #[test]
    fn accounts_are_readable_only_while_the_ledger_is_lent() {
        let account = fixtures::account(7);
        let body = CommandBody::CreateAccounts(fixtures::events(vec![account]));
        let (mut ledger, lent) = (Ledger::new(), LentLedger::default());
        let command = Command {
            actor: ActorId(1),
            body,
        };
        ledger
            .apply(&NoArchive, TimestampNs(1), &command, &mut Outcome::default())
            .unwrap();
        let found_ids = || {
            Some(
                lent.accounts(&[AccountId(8), AccountId(7)])?
                    .iter()
                    .map(|it| it.account.id)
                    .collect(),
            )
        };

        assert_eq!(found_ids(), None::<Vec<_>>);
        lent.lend_during(&mut ledger, || assert_eq!(found_ids(), Some(vec![AccountId(7)])));
        assert_eq!(found_ids(), None);
        assert_eq!(ledger.accounts_len(), 1);
    }
}
