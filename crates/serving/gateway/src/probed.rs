//! Confines the monitoring probe to its own ids.

use crate::Write;
use access_state::{is_probe_account, is_probe_transfer};

/// Whether a request uses only probe ids.
pub(crate) fn has_only_probe_ids(write: &Write) -> bool {
    match write {
        Write::Accounts(accounts) => accounts.events.iter().all(|it| is_probe_account(it.id)),
        Write::Transfers(transfers) => transfers.events.iter().all(|it| is_probe_transfer(it.id)),
        Write::Ledger(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use access_state::{probe_accounts, probe_transfer_id};
    use ledger::{Account, AccountId, Transfer, TransferId};

    #[test]
    fn only_ids_in_the_probe_range_are_accepted() {
        let accepts_account = |id| {
            let events = vec![Account {
                id: AccountId(id),
                ..Account::default()
            }];
            has_only_probe_ids(&Write::Accounts(fixtures::events(events)))
        };
        let [debit, credit] = probe_accounts(u16::MAX);
        assert_ne!(debit, credit);
        assert!(
            accepts_account(debit.0) && accepts_account(credit.0) && accepts_account(probe_accounts(0)[0].0)
        );
        assert!(
            !accepts_account(credit.0 + 1)
                && !accepts_account(7)
                && !accepts_account(probe_accounts(0)[0].0 - 1)
        );
        let accepts_transfer = |id| {
            let events = vec![Transfer {
                id,
                ..Transfer::default()
            }];
            has_only_probe_ids(&Write::Transfers(crate::Payments {
                texts: Vec::new(),
                unused_ids: Vec::new(),
                refusals: Default::default(),
                stored: fixtures::events(events),
            }))
        };
        assert!(accepts_transfer(probe_transfer_id(u128::MAX)) && accepts_transfer(probe_transfer_id(0)));
        assert!(!accepts_transfer(TransferId(7)) && !accepts_transfer(TransferId(u128::MAX - 1)));
    }
}
