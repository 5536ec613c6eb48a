//! Builds the transfers of a refund from what is already booked, so that every attempt with one id has the same effect.

use crate::writes::portions::{Share, divide};
use controls_state::accounting_dates::{CLOSING_MARKER, DATE_MARKER};
use ledger::{Amount, TimestampNs, Transfer, TransferFlags, TransferId};
use node::TransferRecord;
use records::{Records, is_refundable, refund_of};
use std::collections::HashMap;
use std::sync::Arc;

/// A refund whose amounts may still depend on earlier refunds.
pub(crate) struct RefundPlan {
    /// The id of the transaction that the refunds form. `None` for the refund of one transfer.
    pub transaction: Option<u128>,
    /// In the order in which they were booked.
    pub originals: Vec<Transfer>,
    /// For each original that is a post, when its capture began. Otherwise 0.
    pub captured_at: Vec<TimestampNs>,
    /// One for each original. A chain uses the first ones.
    pub ids: Vec<TransferId>,
    /// `None` for all that remains.
    pub shares: Option<Vec<Share>>,
    /// The last second of the accounting date.
    pub stored_date: Option<u32>,
}

/// What the ledger holds about a plan.
pub(crate) struct RefundHistory {
    /// The refunds of the originals.
    pub records: Arc<Records>,
    /// The record of each of [`RefundPlan::ids`].
    pub own: Vec<TransferRecord>,
}

impl RefundPlan {
    /// Whether other refunds can change the transfers.
    pub fn depends_on_history(&self) -> bool {
        self.shares
            .as_ref()
            .is_none_or(|shares| shares.iter().any(|it| it.positions.len() > 1))
    }

    /// The chain to submit. A repeat gets the amounts of its first attempt, and a leg of which nothing remains is omitted.
    pub fn transfers(&self, history: &RefundHistory) -> Vec<Transfer> {
        let booked = self.booked_amounts(history);
        let remaining = self.originals.iter().zip(&booked).map(|(original, own)| {
            let by_others = history.records.refunded(original.id).0 - own.unwrap_or(0);
            is_refundable(original).then(|| original.amount.0 - by_others)
        });
        let remaining: Vec<Option<u128>> = remaining.collect();
        let is_booked = |share: &Share| {
            let parts = share.positions.iter().filter_map(|it| booked[*it]);
            parts.fold(0, u128::saturating_add) == share.amount
        };
        let mut amounts = match &self.shares {
            None => self.without_later_captures(remaining, &booked),
            Some(shares) if shares.iter().all(is_booked) => {
                let mut covered = vec![None; booked.len()];
                for position in shares.iter().flat_map(|it| &it.positions) {
                    covered[*position] = booked[*position];
                }
                covered
            }
            Some(shares) => divide(shares, &remaining),
        };
        // Earlier releases booked a transfer of 0 for a settled leg.
        for (amount, own) in amounts.iter_mut().zip(&booked) {
            amount.take_if(|it| *it == 0 && (own.is_none() || self.shares.is_some()));
        }
        let count = amounts.iter().flatten().count();
        // A shorter chain would escape the id that a refused attempt has used up.
        let is_refused = self.depends_on_history()
            && history.own[count..]
                .iter()
                .any(|it| matches!(it, TransferRecord::Failed { .. }));
        match count == 0 || is_refused {
            true => self.chain_of_every_leg(&amounts),
            false => self.chain(&amounts),
        }
    }

    /// A chain that identifies the request whatever else is refunded, for the markers of an idempotency key.
    pub fn as_requested(&self) -> Vec<Transfer> {
        let mut amounts = vec![None; self.originals.len()];
        for share in self.shares.iter().flatten() {
            amounts[share.positions[0]] = Some(share.amount);
        }
        self.chain_of_every_leg(&amounts)
    }

    /// A repeat of a reversal leaves alone what was captured after its first attempt.
    fn without_later_captures(
        &self,
        mut amounts: Vec<Option<u128>>,
        booked: &[Option<u128>],
    ) -> Vec<Option<u128>> {
        let refunded = self
            .captured_at
            .iter()
            .zip(booked)
            .filter(|(_, own)| own.is_some());
        if let Some(last) = refunded.map(|(at, _)| at).max() {
            for (amount, at) in amounts.iter_mut().zip(&self.captured_at) {
                amount.take_if(|_| at > last);
            }
        }
        amounts
    }

    /// What an earlier attempt has refunded of each original.
    fn booked_amounts(&self, history: &RefundHistory) -> Vec<Option<u128>> {
        let mut amounts = HashMap::new();
        for record in &history.own {
            if let TransferRecord::Applied(refund, _) = record
                && let Some(original) = history.records.original_of(refund)
            {
                amounts.insert(original, refund.amount.0);
            }
        }
        Vec::from_iter(self.originals.iter().map(|it| amounts.get(&it.id).copied()))
    }

    fn chain_of_every_leg(&self, amounts: &[Option<u128>]) -> Vec<Transfer> {
        let is_included = |original| self.transaction.is_none() || is_refundable(original);
        let legs = self.originals.iter().zip(amounts);
        let amounts = legs.map(|(original, amount)| amount.or(is_included(original).then_some(0)));
        self.chain(&Vec::from_iter(amounts))
    }

    /// The last transfer is undone first, because it may have spent what an earlier one brought in.
    fn chain(&self, amounts: &[Option<u128>]) -> Vec<Transfer> {
        let legs = self.originals.iter().zip(amounts).rev();
        let legs = legs.filter_map(|(original, amount)| Some((original, (*amount)?)));
        let mut chain = Vec::new();
        for ((original, amount), id) in legs.zip(&self.ids) {
            let mut transfer = refund_of(original, *id, Amount(amount));
            if let Some(last_second) = self.stored_date {
                transfer.user_data_32 = last_second;
                transfer.user_data_64 = match original.user_data_64 {
                    CLOSING_MARKER => CLOSING_MARKER,
                    _ => DATE_MARKER,
                };
            }
            transfer.flags = TransferFlags::LINKED;
            chain.push(transfer);
        }
        if let Some(last) = chain.last_mut() {
            last.flags = TransferFlags::default();
        }
        chain
    }
}
