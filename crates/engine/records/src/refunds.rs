//! The refund cap: together, the refunds of a transfer never exceed the amount that it posted.
//!
//! A refund is an ordinary transfer in the opposite direction, whose `user_data_128` is the id of the refunded
//! transfer. Only the transfers of a refund command count as refunds.

use crate::Records;
use crate::refund_table::Refund;
use ledger::{
    Amount, Archive, ArchiveFault, Ledger, Outcome, RowKind, Transfer, TransferFlags, TransferId, Used,
};
use std::collections::{BTreeMap, BTreeSet};

/// From this rules version on, a refund may have `user_data_64` and `user_data_32`, which hold its accounting date.
pub const DATED_REFUNDS_SINCE: u32 = 10;

/// Why transfers are not valid refunds. They are then not applied, and their ids stay unused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefundRefusal {
    /// The transfer does not exist, posted nothing, or is not the opposite of its refund.
    NotRefundable,
    /// The transfer is itself a refund.
    IsRefund,
    /// The refund is larger than the part of the transfer that has not been refunded yet.
    ExceedsRefundable,
    /// The refund would move no money.
    NothingToRefund,
}

impl RefundRefusal {
    /// All refusals, in the order of their numbers.
    pub const ALL: [Self; 4] = [
        Self::NotRefundable,
        Self::IsRefund,
        Self::ExceedsRefundable,
        Self::NothingToRefund,
    ];

    /// The name used in the API.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::NotRefundable => "transfer_not_refundable",
            Self::IsRefund => "transfer_is_a_refund",
            Self::ExceedsRefundable => "exceeds_refundable_amount",
            Self::NothingToRefund => "nothing_to_refund",
        }
    }
}

/// Whether an applied transfer posted its amount. A hold and a void post nothing.
#[must_use]
pub fn is_refundable(transfer: &Transfer) -> bool {
    !transfer
        .flags
        .intersects(TransferFlags::PENDING | TransferFlags::VOID_PENDING_TRANSFER)
}

/// Builds the transfer that refunds `amount` of `original`.
#[must_use]
pub fn refund_of(original: &Transfer, id: TransferId, amount: Amount) -> Transfer {
    Transfer {
        id,
        debit_account_id: original.credit_account_id,
        credit_account_id: original.debit_account_id,
        amount,
        user_data_128: original.id.0,
        ledger: original.ledger,
        code: original.code,
        ..Transfer::default()
    }
}

impl Records {
    /// The sum of a transfer's refunds.
    #[must_use]
    pub fn refunded(&self, original: TransferId) -> Amount {
        self.refunds.total(original)
    }

    /// The amount of the refund with this id, if it is a refund of `original`.
    #[must_use]
    pub fn refund_amount(&self, original: TransferId, refund: TransferId) -> Option<Amount> {
        self.refunds.amount(original, refund)
    }

    /// The ids of a transfer's refunds, in ascending order.
    pub fn refund_ids(&self, original: TransferId) -> impl Iterator<Item = TransferId> {
        self.refunds.of(original).map(|it| it.id)
    }

    /// Records with only the refunds of these transfers.
    #[must_use]
    pub fn refunds_of(&self, originals: &[TransferId]) -> Self {
        let mut subset = Self::default();
        for original in originals.iter().collect::<BTreeSet<_>>() {
            for refund in self.refunds.of(*original) {
                subset.refunds.insert(refund);
            }
        }
        subset
    }

    /// The id of the transfer that this one refunds, if it is a refund.
    #[must_use]
    pub fn original_of(&self, transfer: &Transfer) -> Option<TransferId> {
        let original = TransferId(transfer.user_data_128);
        self.refund_amount(original, transfer.id).map(|_| original)
    }

    /// The reason why these transfers may not be applied as refunds, if there is one. A transfer whose id is
    /// already used is not checked, because the ledger will not apply it again.
    ///
    /// # Errors
    /// [`ArchiveFault`] if a transfer cannot be looked up.
    pub fn check_refunds<A: Archive>(
        &self,
        ledger: &Ledger,
        archive: &A,
        refunds: &[Transfer],
    ) -> Result<Option<RefundRefusal>, ArchiveFault> {
        let mut totals = BTreeMap::new();
        let (mut is_retry, mut moves_money) = (false, false);
        for refund in refunds {
            if ledger.is_used(archive, refund.id)? {
                is_retry = true;
                continue;
            }
            let usage = ledger.find_id_usage(archive, TransferId(refund.user_data_128))?;
            let Some(Used::Applied {
                transfer: original, ..
            }) = usage
            else {
                return Ok(Some(RefundRefusal::NotRefundable));
            };
            let mut expected = Transfer {
                flags: refund.flags & TransferFlags::LINKED,
                ..refund_of(&original, refund.id, refund.amount)
            };
            if ledger.rules_version() >= DATED_REFUNDS_SINCE {
                (expected.user_data_64, expected.user_data_32) = (refund.user_data_64, refund.user_data_32);
            }
            if !is_refundable(&original) || *refund != expected {
                return Ok(Some(RefundRefusal::NotRefundable));
            }
            if self.original_of(&original).is_some() {
                return Ok(Some(RefundRefusal::IsRefund));
            }
            let total = totals.entry(original.id).or_insert(self.refunded(original.id).0);
            if refund.amount.0 > original.amount.0 - *total {
                return Ok(Some(RefundRefusal::ExceedsRefundable));
            }
            *total += refund.amount.0;
            moves_money |= refund.amount.0 > 0;
        }
        Ok((!is_retry && !moves_money).then_some(RefundRefusal::NothingToRefund))
    }

    /// Records the transfers that a refund command created. The command must have passed
    /// [`Records::check_refunds`].
    pub fn record_refunds(&mut self, outcome: &Outcome) {
        for row in outcome.rows.iter().filter(|row| row.kind == RowKind::Applied) {
            let refund = &row.transfer;
            self.refunds
                .insert(Refund {
                    original: TransferId(refund.user_data_128),
                    id: refund.id,
                    amount: refund.amount,
                })
                .expect("refunds never exceed their transfer");
            self.changed_at = refund.timestamp;
        }
    }
}
