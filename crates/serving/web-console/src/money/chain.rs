//! The legs that were booked together, with what has happened to each.

use crate::problem::Problem;
use crate::visitor::Visitor;
use api_types::payments::Payment;
use api_types::transactions::StoredTransaction;
use api_types::transfers::{HoldState, StoredTransfer, TransferKind};
use api_types::values::Decimal;
use std::collections::{HashMap, HashSet};

/// A linked chain or a lone transfer, as far as the visitor may read it.
#[derive(Default)]
pub(super) struct Chain {
    pub(super) legs: Vec<StoredTransfer>,
    /// The legs, with all captures and voids in place of each hold, and then its renewal if that is still open.
    pub(super) settled: Vec<StoredTransfer>,
    /// Absent for a lone transfer, and if it could not be read.
    pub(super) payment: Option<Payment>,
}

pub(super) fn is_open(transfer: &StoredTransfer) -> bool {
    transfer
        .hold
        .as_ref()
        .is_some_and(|hold| hold.state == HoldState::Open)
}

/// A transfer that cannot be refunded, such as a hold, has no `refunds`.
pub(super) fn refundable(transfer: &StoredTransfer) -> u128 {
    transfer.refunds.as_ref().map_or(0, |it| it.refundable.0)
}

/// A chain can also follow up on several payments, so one payment may lack some of its legs.
async fn details(
    v: &Visitor,
    known: &HashMap<Decimal, StoredTransfer>,
    id: Decimal,
) -> Result<StoredTransfer, Problem> {
    match known.get(&id) {
        Some(transfer) => Ok(transfer.clone()),
        None => v.get_as(&format!("/v1/transfers/{id}")).await,
    }
}

impl Chain {
    async fn load(v: &Visitor, ids: &[Decimal]) -> Result<Self, Problem> {
        let mut chain = Self::default();
        if let Some(first) = ids.first()
            && v.can("getPayment")
        {
            chain.payment = v.get_as(&format!("/v1/transfers/{first}/payment")).await.ok();
        }
        let (known, mut seen) = (chain.payment_transfers(), HashSet::new());
        for &id in ids {
            let leg = details(v, &known, id).await?;
            // A renewal belongs to the held payment, and not to the capture or adjustment that placed it.
            let mut next = leg.facts.renewal_of.is_none().then(|| leg.clone());
            while let Some(current) = next.take() {
                let hold = current.hold.as_ref();
                if let Some(id) = hold.and_then(|it| it.renewed_by) {
                    next = Some(details(v, &known, id).await?);
                }
                let settled = match hold.and_then(|it| it.resolved_by) {
                    Some(id) => details(v, &known, id).await?,
                    None => current,
                };
                chain.settled.extend(seen.insert(settled.id).then_some(settled));
            }
            chain.legs.push(leg);
        }
        Ok(chain)
    }

    fn payment_transfers(&self) -> HashMap<Decimal, StoredTransfer> {
        let rows = self
            .payment
            .iter()
            .flat_map(|it| it.legs.iter().chain(&it.follow_ups));
        rows.filter(|it| it.kind != TransferKind::Expiry)
            .map(|it| (it.id, it.clone()))
            .collect()
    }

    pub(super) fn open_holds(&self) -> impl Iterator<Item = &StoredTransfer> {
        self.settled.iter().filter(|it| is_open(it))
    }

    pub(super) fn is_held(&self) -> bool {
        self.legs.iter().all(|it| it.has_flag("pending")) && self.open_holds().next().is_some()
    }

    pub(super) fn is_reversible(&self) -> bool {
        self.settled.iter().any(|it| refundable(it) > 0)
    }
}

/// A transfer with its chain.
pub(super) struct TransferInChain {
    pub(super) transfer: StoredTransfer,
    pub(super) chain: Chain,
    /// Not every hidden leg can be noticed here, so the API checks again when it reverses a chain.
    pub(super) has_hidden_legs: bool,
}

impl TransferInChain {
    pub(super) async fn read(v: &Visitor, id: u128) -> Result<Self, Problem> {
        let transfer: StoredTransfer = v.get_as(&format!("/v1/transfers/{id}")).await?;
        let chain = match transfer.leg_ids.is_empty() {
            true => Chain {
                legs: vec![transfer.clone()],
                settled: vec![transfer.clone()],
                payment: None,
            },
            false => Chain::load(v, &transfer.leg_ids).await?,
        };
        let mut has_hidden_legs = chain.legs.last().is_some_and(|it| it.has_flag("linked"));
        if let Some(id) = transfer.facts.transaction_id
            && v.can("getTransaction")
        {
            let whole = v.get(&format!("/v1/transactions/{id}")).await;
            has_hidden_legs |= whole.is_err_and(|problem| problem.is_not_found());
        }
        Ok(Self {
            transfer,
            chain,
            has_hidden_legs,
        })
    }
}

/// A transaction with its chain.
pub(super) struct WholeTransaction {
    pub(super) transaction: StoredTransaction,
    pub(super) chain: Chain,
}

impl WholeTransaction {
    pub(super) async fn read(v: &Visitor, id: u128) -> Result<Self, Problem> {
        let transaction: StoredTransaction = v.get_as(&format!("/v1/transactions/{id}")).await?;
        let ids: Vec<Decimal> = transaction.transfers.iter().map(|it| it.id).collect();
        let chain = match Chain::load(v, &ids).await {
            Err(problem) if problem.is_forbidden() => Chain::default(),
            chain => chain?,
        };
        Ok(Self { transaction, chain })
    }
}
