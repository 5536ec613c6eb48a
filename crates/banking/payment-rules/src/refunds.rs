//! Builds the transfers of a refund from what is already booked, so that every attempt with one id has the same effect.

use crate::portions::{Share, divide};
use crate::{IdUsage, Originals, OwnId, Portion, Refusal};
use ledger::{Amount, CreateTransferResult, TransactionOutcome, Transfer, TransferFlags, TransferId};
use records::{Records, is_refundable, refund_of};
use std::collections::HashMap;

/// A refund whose amounts may still depend on earlier refunds.
#[derive(Clone, Debug)]
pub struct RefundPlan {
    /// The id of the transaction that the refunds form. `None` for the refund of one transfer.
    pub transaction: Option<u128>,
    pub originals: Originals,
    /// One for each original. A chain uses the first ones.
    pub ids: Vec<TransferId>,
    /// `None` for all that remains.
    shares: Option<Vec<Share>>,
}

impl RefundPlan {
    /// Returns an amount of the first original, or else all that remains of it, in one transfer.
    #[must_use]
    pub fn of_transfer(mut originals: Originals, amount: Option<Amount>, id: TransferId) -> Self {
        originals.transfers.truncate(1);
        let share = |Amount(amount): Amount| Share {
            positions: vec![0],
            amount,
        };
        Self {
            transaction: None,
            originals,
            ids: vec![id],
            shares: amount.map(|it| vec![share(it)]),
        }
    }

    /// Returns a portion of the originals in the transaction `id`. `leg_id` gives the id of its transfer at an index.
    ///
    /// # Errors
    /// [`Refusal`] if the portion does not fit the originals, or none of them has posted anything.
    pub fn of_transaction(
        originals: Originals,
        portion: &Portion,
        id: u128,
        leg_id: impl Fn(u32) -> TransferId,
    ) -> Result<Self, Refusal> {
        let shares = portion.shares(&originals.transfers, &originals.first_holds)?;
        if !originals.transfers.iter().any(is_refundable) {
            return Err(Refusal::NotRefundable);
        }
        Ok(Self {
            transaction: Some(id),
            ids: (0..).take(originals.transfers.len()).map(leg_id).collect(),
            originals,
            shares,
        })
    }

    /// The original that an accounting date must not precede.
    #[must_use]
    pub fn last_posted(&self) -> &Transfer {
        let originals = &self.originals.transfers;
        originals
            .iter()
            .rfind(|it| is_refundable(it))
            .unwrap_or(&originals[0])
    }

    /// Whether other refunds can change the transfers.
    #[must_use]
    pub fn depends_on_history(&self) -> bool {
        self.shares
            .as_ref()
            .is_none_or(|shares| shares.iter().any(|it| it.positions.len() > 1))
    }

    /// The chain to submit. A repeat gets the amounts of its first attempt, and a leg of which nothing remains is omitted.
    ///
    /// `records` has the refunds of the originals, and must not be older than `own`, the usage of [`Self::ids`].
    #[must_use]
    pub fn transfers(&self, records: &Records, own: &[OwnId]) -> Vec<Transfer> {
        let booked = self.booked_amounts(records, own);
        let remaining = self
            .originals
            .transfers
            .iter()
            .zip(&booked)
            .map(|(original, own)| {
                let by_others = records.refunded(original.id).0 - own.unwrap_or(0);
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
            && own[count..]
                .iter()
                .any(|it| matches!(it.usage, IdUsage::Failed(_)));
        match count == 0 || is_refused {
            true => self.chain_of_every_leg(&amounts),
            false => self.chain(&amounts),
        }
    }

    /// A chain that identifies the request whatever else is refunded, for the markers of an idempotency key.
    #[must_use]
    pub fn as_requested(&self) -> Vec<Transfer> {
        let mut amounts = vec![None; self.originals.transfers.len()];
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
            .originals
            .captured_at
            .iter()
            .zip(booked)
            .filter(|(_, own)| own.is_some());
        if let Some(last) = refunded.map(|(at, _)| at).max() {
            for (amount, at) in amounts.iter_mut().zip(&self.originals.captured_at) {
                amount.take_if(|_| at > last);
            }
        }
        amounts
    }

    /// What an earlier attempt has refunded of each original.
    fn booked_amounts(&self, records: &Records, own: &[OwnId]) -> Vec<Option<u128>> {
        let mut amounts = HashMap::new();
        for id in own {
            if let IdUsage::Stored(refund) = &id.usage
                && let Some(original) = records.original_of(refund)
            {
                amounts.insert(original, refund.amount.0);
            }
        }
        Vec::from_iter(
            self.originals
                .transfers
                .iter()
                .map(|it| amounts.get(&it.id).copied()),
        )
    }

    fn chain_of_every_leg(&self, amounts: &[Option<u128>]) -> Vec<Transfer> {
        let is_included = |original| self.transaction.is_none() || is_refundable(original);
        let legs = self.originals.transfers.iter().zip(amounts);
        let amounts = legs.map(|(original, amount)| amount.or(is_included(original).then_some(0)));
        self.chain(&Vec::from_iter(amounts))
    }

    /// The last transfer is undone first, because it may have spent what an earlier one brought in.
    fn chain(&self, amounts: &[Option<u128>]) -> Vec<Transfer> {
        let legs = self.originals.transfers.iter().zip(amounts).rev();
        let legs = legs.filter_map(|(original, amount)| Some((original, (*amount)?)));
        let mut chain = Vec::new();
        for ((original, amount), id) in legs.zip(&self.ids) {
            let mut transfer = refund_of(original, *id, Amount(amount));
            transfer.flags = TransferFlags::LINKED;
            chain.push(transfer);
        }
        if let Some(last) = chain.last_mut() {
            last.flags = TransferFlags::default();
        }
        chain
    }
}

/// Interprets the result codes of a chain of refunds. The ledger does not know which transfers are refunds, so a repeat
/// must also be in the records.
#[must_use]
pub fn refund_outcome(
    records: &Records,
    transfers: &[Transfer],
    codes: &[CreateTransferResult],
) -> TransactionOutcome {
    if codes[0] != CreateTransferResult::Exists {
        let is_cause = |code: &_| {
            ![
                CreateTransferResult::Created,
                CreateTransferResult::LinkedEventFailed,
            ]
            .contains(code)
        };
        return match codes.iter().position(is_cause).map(|index| (index, codes[index])) {
            None => TransactionOutcome::Committed,
            Some((index, CreateTransferResult::Exists)) => different_transfer(index),
            Some((index, result)) => TransactionOutcome::Refused { index, result },
        };
    }
    let is_recorded = |refund: &Transfer| {
        records.refund_amount(TransferId(refund.user_data_128), refund.id) == Some(refund.amount)
    };
    let mut replies = transfers.iter().zip(codes.iter().copied());
    match replies.position(|(refund, code)| code != CreateTransferResult::Exists || !is_recorded(refund)) {
        Some(index) => different_transfer(index),
        None => TransactionOutcome::AlreadyCommitted,
    }
}

/// The id belongs to a transfer that is not this refund.
fn different_transfer(index: usize) -> TransactionOutcome {
    TransactionOutcome::Refused {
        index,
        result: CreateTransferResult::ExistsWithDifferentFlags,
    }
}
