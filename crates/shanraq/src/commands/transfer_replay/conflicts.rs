//! Tracks the lost ids that clients have since given to something else. An item that names one would pay the wrong customer,
//! or capture the wrong hold.

use backup::replay_list::{ReplayRequest, transfer_id};
use std::collections::HashSet;
use wire::convert::{account_from_wire, event_from_wire};

#[derive(Default)]
pub(super) struct Conflicts {
    accounts: HashSet<u128>,
    transfers: HashSet<u128>,
}

impl Conflicts {
    /// Adds the ids that an item could not create.
    pub(super) fn add(&mut self, item: &ReplayRequest) {
        self.accounts
            .extend(item.accounts.iter().flat_map(account_from_wire).map(|it| it.id.0));
        self.transfers.extend(item.transfers.iter().map(transfer_id));
    }

    /// Why an item must not be replayed, if it builds on a conflict.
    pub(super) fn obstacle(&self, item: &ReplayRequest) -> Option<String> {
        let events = || {
            item.transfers
                .iter()
                .chain(&item.refunds)
                .flat_map(event_from_wire)
        };
        let accounts = events().flat_map(|it| [it.debit_account_id.0, it.credit_account_id.0]);
        if let Some(id) = accounts
            .chain(item.labels.iter().map(|(id, _)| *id))
            .find(|id| self.accounts.contains(id))
        {
            return Some(format!("account {id} is now another account"));
        }
        let refunded = item
            .refunds
            .iter()
            .flat_map(event_from_wire)
            .map(|it| it.user_data_128);
        let mut ended = events()
            .map(|it| it.pending_id.0)
            .chain(refunded)
            .chain(item.expired_ids.iter().copied());
        ended
            .find(|id| self.transfers.contains(id))
            .map(|id| format!("transfer {id} is now another transfer"))
    }
}
