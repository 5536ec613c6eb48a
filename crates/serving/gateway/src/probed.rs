//! The ledger and ids that the monitoring probe may use for its test writes. Ids are shared by all ledgers,
//! so the probe is confined to a range that no client uses.

use crate::Write;
use ledger::{AccountId, LedgerId, TransferId};

/// The only ledger that the probe may access.
pub const PROBE_LEDGER: LedgerId = LedgerId(u32::MAX);

/// The prefix of all probe ids.
const ID_PREFIX: u128 = 0xFFFF_FFFE << 96;
/// The maximum number of probe accounts. Each probe uses two.
const ACCOUNTS_MAX: u128 = 1 << 16;

/// The accounts of a probe, derived from the hash of its name.
#[must_use]
pub fn probe_accounts(name_hash: u16) -> [AccountId; 2] {
    let first = ID_PREFIX | u128::from(name_hash & !1);
    [AccountId(first), AccountId(first | 1)]
}

/// The id of a probe transfer, derived from a random number.
#[must_use]
pub fn probe_transfer_id(random: u128) -> TransferId {
    TransferId(ID_PREFIX | random >> 32)
}

/// Whether a request uses only probe ids.
pub(crate) fn has_only_probe_ids(write: &Write) -> bool {
    match write {
        Write::Accounts(accounts) => {
            let mut ids = accounts.events.iter().map(|account| account.id.0);
            ids.all(|id| id >= ID_PREFIX && id - ID_PREFIX < ACCOUNTS_MAX)
        }
        Write::Transfers(transfers) => {
            let mut ids = transfers.events.iter().map(|transfer| transfer.id.0);
            ids.all(|id| id >> 96 == ID_PREFIX >> 96)
        }
        Write::Ledger(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ledger::{Account, Events, Transfer};

    #[test]
    fn only_ids_in_the_probe_range_are_accepted() {
        let accepts_account = |id| {
            let events = vec![Account {
                id: AccountId(id),
                ..Account::default()
            }];
            has_only_probe_ids(&Write::Accounts(Events {
                events,
                metadata: Vec::new(),
            }))
        };
        let [debit, credit] = probe_accounts(u16::MAX);
        assert_ne!(debit, credit);
        assert!(
            accepts_account(debit.0) && accepts_account(credit.0) && accepts_account(probe_accounts(0)[0].0)
        );
        assert!(!accepts_account(credit.0 + 1) && !accepts_account(7) && !accepts_account(ID_PREFIX - 1));
        let accepts_transfer = |id| {
            let events = vec![Transfer {
                id,
                ..Transfer::default()
            }];
            has_only_probe_ids(&Write::Transfers(crate::Payments {
                texts: Vec::new(),
                unused_ids: Vec::new(),
                stored: Events {
                    events,
                    metadata: Vec::new(),
                },
            }))
        };
        assert!(accepts_transfer(probe_transfer_id(u128::MAX)) && accepts_transfer(probe_transfer_id(0)));
        assert!(!accepts_transfer(TransferId(7)) && !accepts_transfer(TransferId(u128::MAX - 1)));
    }
}
