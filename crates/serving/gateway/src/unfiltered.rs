//! Lookups for the gateway's own decisions. Their results must pass the read filter before they leave this crate.

use crate::writes::effects::resolves_hold;
use crate::{AuthError, Enforcer};
use ledger::{Amount, EVENTS_PER_REQUEST_MAX, Transfer, TransferFlags as Flags, TransferId};
use node::TransferRecord;
use std::collections::{HashMap, HashSet};
use std::time::Instant;

/// The holds that a list of transfers posts or voids, by id.
#[derive(Default)]
pub(crate) struct Holds {
    pub(crate) by_id: HashMap<TransferId, Transfer>,
    pub unused_ids: Vec<TransferId>,
}

impl Holds {
    pub(crate) fn resolved_by(&self, transfer: &Transfer) -> Option<&Transfer> {
        resolves_hold(transfer).then(|| self.by_id.get(&transfer.pending_id))?
    }

    /// The transfer with the fields that it inherits from its hold, and with the largest amount that it can
    /// move.
    pub(crate) fn effective_transfer(&self, transfer: &Transfer) -> Transfer {
        let Some(hold) = self.resolved_by(transfer) else {
            let is_open_ended = resolves_hold(transfer)
                || transfer
                    .flags
                    .intersects(Flags::BALANCING_DEBIT | Flags::BALANCING_CREDIT);
            return match transfer.amount {
                Amount(0) if is_open_ended => Transfer {
                    amount: Amount(u128::MAX),
                    ..*transfer
                },
                _ => *transfer,
            };
        };
        Transfer {
            ledger: hold.ledger,
            code: hold.code,
            debit_account_id: hold.debit_account_id,
            credit_account_id: hold.credit_account_id,
            amount: match transfer.amount {
                Amount(0) => hold.amount,
                amount => amount.min(hold.amount),
            },
            // Releasing a hold reopens the accounts that it closed.
            flags: transfer.flags | hold.flags & (Flags::CLOSING_DEBIT | Flags::CLOSING_CREDIT),
            ..*transfer
        }
    }

    /// Adds the holds that the request itself creates. Returns false if the request has different transfers
    /// with the id of one hold, because it is then unknown which of them will be the hold.
    pub(crate) fn add_from_request(&mut self, transfers: &[Transfer]) -> bool {
        let unused_ids: HashSet<TransferId> = self.unused_ids.iter().copied().collect();
        let mut candidates = transfers
            .iter()
            .filter(|transfer| unused_ids.contains(&transfer.id));
        candidates.all(|transfer| *self.by_id.entry(transfer.id).or_insert(*transfer) == *transfer)
    }
}

impl Enforcer {
    /// Looks up the holds that these transfers refer to.
    pub(crate) async fn look_up_holds<'a>(
        &self,
        deadline: Instant,
        transfers: impl IntoIterator<Item = &'a Transfer>,
    ) -> Result<Holds, AuthError> {
        let resolving = transfers.into_iter().filter(|transfer| resolves_hold(transfer));
        let mut ids: Vec<TransferId> = resolving.map(|transfer| transfer.pending_id).collect();
        ids.sort_unstable();
        ids.dedup();
        let mut holds = Holds::default();
        for (id, record) in ids.iter().zip(self.transfer_records(deadline, &ids).await?) {
            match record {
                TransferRecord::Unused => holds.unused_ids.push(*id),
                record => holds.by_id.extend(record.transfer().map(|hold| (*id, *hold))),
            }
        }
        Ok(holds)
    }

    /// The unfiltered record of each id.
    pub(crate) async fn transfer_records(
        &self,
        deadline: Instant,
        ids: &[TransferId],
    ) -> Result<Vec<TransferRecord>, AuthError> {
        let mut records = Vec::with_capacity(ids.len());
        for ids in ids.chunks(EVENTS_PER_REQUEST_MAX) {
            records.extend(
                self.await_read(deadline, self.node.transfer_records(ids.to_vec()))
                    .await?,
            );
        }
        Ok(records)
    }
}
