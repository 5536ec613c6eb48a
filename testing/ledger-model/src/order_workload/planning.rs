//! Loads an order and calls the rules, as the gateway does.

use super::{
    Attempt, INDEX_BITS, Order, OrderWorkload, Request, SELLERS, Submission, leg_position, transfer_id,
    without_metadata,
};
use crate::orders::{Amounts, Operation};
use ledger::envelope::Envelope;
use ledger::{Amount, CommandBody, EventMetadata, Events, RowKind, TimestampNs, TransferFlags, TransferId};
use payment_rules::{
    HoldChange, HoldRequest, IdUsage, Leg, NamedAccount, Originals, OwnId, Portion, Post, PostedLeg,
    RefundPlan, booked_at, spare_ids,
};

fn portion(amounts: &Amounts) -> Portion {
    match amounts {
        Amounts::All => Portion::All,
        Amounts::Total(total) => Portion::Total(Amount(*total)),
        Amounts::BySeller(listed) => {
            let pairs = SELLERS.into_iter().zip(listed);
            let named =
                pairs.filter_map(|(seller, amount)| Some((NamedAccount::Id(seller), Amount((*amount)?))));
            Portion::Accounts(named.collect())
        }
    }
}

impl Order {
    fn legs_before(&self, end: TimestampNs) -> Vec<PostedLeg> {
        let mut legs = Vec::from_iter(self.first_holds.iter().map(|hold| PostedLeg {
            leg: Leg::new(*hold),
            posts: Vec::new(),
        }));
        for row in self.hold_rows.iter().take_while(|it| it.transfer.timestamp < end) {
            let transfer = row.transfer;
            let PostedLeg { leg, posts } = &mut legs[leg_position(&transfer)];
            match row.kind == RowKind::Applied && transfer.flags.contains(TransferFlags::PENDING) {
                true => leg.renew(transfer),
                false => leg.resolve(&transfer),
            }
            if transfer.flags.contains(TransferFlags::POST_PENDING_TRANSFER) {
                posts.push(Post {
                    transfer,
                    capture_id: transfer.id.0 >> INDEX_BITS,
                });
            }
        }
        legs
    }
}

impl OrderWorkload {
    /// `None` if the rules refuse the request.
    pub(super) fn plan(&self, attempt: Attempt) -> Option<Submission> {
        let request = &self.requests[attempt.request];
        let change = match &request.operation {
            Operation::Refund(amounts) => return self.plan_refund(request, &portion(amounts), attempt),
            Operation::Void => HoldChange::Void,
            Operation::Capture { amounts, is_final } => HoldChange::Capture {
                portion: portion(amounts),
                is_final: *is_final,
            },
            Operation::Adjust { added, timeout } => HoldChange::Adjust {
                added: added.as_ref().map(portion),
                timeout: *timeout,
            },
        };
        self.plan_change(request, &change, attempt)
    }

    fn own_id(&self, id: TransferId) -> OwnId {
        OwnId {
            id,
            usage: self.used_ids.get(&id).copied().unwrap_or(IdUsage::Unused),
        }
    }

    fn plan_change(&self, request: &Request, change: &HoldChange, attempt: Attempt) -> Option<Submission> {
        let order = &self.orders[request.order];
        let indexes = 0..change.id_count(order.first_holds.len());
        let ids = Vec::from_iter(indexes.map(|index| self.own_id(transfer_id(request.number, index))));
        let legs = order.legs_before(booked_at(&ids).unwrap_or(TimestampNs::MAX));
        let legs = Vec::from_iter(legs.iter().map(|it| it.leg));
        let asked = HoldRequest {
            change,
            ids: &ids,
            proposed: &[],
        };
        let chain = payment_rules::plan(&legs, asked, attempt.planned_at).ok()?;
        if chain.earlier_failure(&ids).is_some() {
            return None;
        }
        let marks = chain.renewals.iter().map(|(index, mark)| {
            let envelope = Envelope {
                renewal: Some(*mark),
                ..Envelope::default()
            };
            EventMetadata {
                index: *index as u32,
                // The simulator starts under the previous rules, and headers are valid under all.
                sealed: envelope.encode_as_headers().expect("a renewal has a header"),
            }
        });
        Some(Submission {
            body: CommandBody::CreateTransfers(Events {
                events: chain.transfers.clone(),
                metadata: marks.collect(),
            }),
            is_refund: false,
            unused_ids: chain.premises(&ids),
            attempt: Some(attempt),
        })
    }

    fn plan_refund(&self, request: &Request, portion: &Portion, attempt: Attempt) -> Option<Submission> {
        let originals = Originals::of(&self.orders[request.order].legs_before(TimestampNs::MAX));
        let leg_id = |index: u32| transfer_id(request.number, index as usize);
        let plan = RefundPlan::of_transaction(originals, portion, request.number, leg_id).ok()?;
        let ids = Vec::from_iter(plan.ids.iter().map(|id| self.own_id(*id)));
        let transfers = plan.transfers(&self.records, &ids);
        Some(Submission {
            unused_ids: spare_ids(&ids, transfers.len()),
            body: CommandBody::CreateTransfers(without_metadata(transfers)),
            is_refund: true,
            attempt: Some(attempt),
        })
    }
}
