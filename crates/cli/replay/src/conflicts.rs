//! Tracks the lost ids that clients have since given to something else. An item that names one would pay the wrong customer,
//! or capture the wrong hold.

use backup::replay_list::{ReplayRequest, transfer_id};
use std::collections::{HashMap, HashSet};
use wire::convert::event_from_wire;
use wire::v1 as proto;

#[derive(Debug, Default)]
pub(super) struct Conflicts {
    accounts: HashSet<u128>,
    /// The transfers that nothing may build on, each with the reason.
    transfers: HashMap<u128, String>,
}

impl Conflicts {
    pub(super) fn add_accounts(&mut self, ids: impl IntoIterator<Item = u128>) {
        self.accounts.extend(ids);
    }

    pub(super) fn add_transfers(&mut self, ids: impl IntoIterator<Item = u128>) {
        let with_reason = |id| (id, format!("transfer {id} is now another transfer"));
        self.transfers.extend(ids.into_iter().map(with_reason));
    }

    /// Adds a chain that was not sent because of an obstacle. Nothing has checked who has its ids now.
    pub(super) fn add_withheld(&mut self, chain: &[proto::Transfer], reason: &str) {
        self.transfers
            .extend(chain.iter().map(|it| (transfer_id(it), reason.to_owned())));
    }

    /// Why an item must not be replayed, if it builds on a conflict.
    pub(super) fn obstacle(&self, item: &ReplayRequest) -> Option<String> {
        self.chain_obstacle(&item.transfers)
            .or_else(|| item.refunds.iter().find_map(|it| self.refund_obstacle(it)))
            .or_else(|| item.labels.iter().find_map(|(id, _)| self.account_obstacle(*id)))
            .or_else(|| item.numbered_ids.iter().find_map(|id| self.account_obstacle(*id)))
            .or_else(|| item.expired_ids.iter().find_map(|id| self.transfer_obstacle(*id)))
    }

    pub(super) fn chain_obstacle(&self, chain: &[proto::Transfer]) -> Option<String> {
        chain.iter().flat_map(event_from_wire).find_map(|it| {
            self.account_obstacle(it.debit_account_id.0)
                .or_else(|| self.account_obstacle(it.credit_account_id.0))
                .or_else(|| self.transfer_obstacle(it.pending_id.0))
        })
    }

    pub(super) fn refund_obstacle(&self, refund: &proto::Transfer) -> Option<String> {
        self.chain_obstacle(std::slice::from_ref(refund))
            .or_else(|| self.transfer_obstacle(event_from_wire(refund).ok()?.user_data_128))
    }

    pub(super) fn account_obstacle(&self, id: u128) -> Option<String> {
        self.accounts
            .contains(&id)
            .then(|| format!("account {id} is now another account"))
    }

    pub(super) fn transfer_obstacle(&self, id: u128) -> Option<String> {
        self.transfers.get(&id).cloned()
    }
}
