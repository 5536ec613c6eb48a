//! Finds the posts and refunds that name another party than their original, and marks them with a [`PartyChange`].
//!
//! Text can be erased, so only this module compares it. Approval, monitoring, replay and the verifier read the mark.

use crate::reads::read_filter::ReadFilter;
use crate::unfiltered::Holds;
use crate::writes::stated_texts::text_at;
use crate::{AuthError, Payments, Writes};
use boxed_async::boxed;
use foldhash::{HashMap, HashSet};
use ledger::envelope::{Envelope, PartyChange};
use ledger::{EventMetadata, Transfer, TransferFlags, TransferId};
use payment_view::{Ancestry, Fields, Role};
use std::time::Instant;

/// A post, a refund, or a void whose text other transfers can inherit.
pub(crate) struct Successor {
    pub index: usize,
    pub original: TransferId,
    /// The index of the transfer whose text it shows: its own, or else that of its chain's first leg.
    text_index: Option<usize>,
}

/// The successors among the transfers of a request.
pub(crate) fn successors(payments: &Payments, is_refund: bool) -> Vec<Successor> {
    let (mut found, mut first_leg) = (Vec::new(), 0);
    for (index, transfer) in payments.events.iter().enumerate() {
        let leads_chain = index == first_leg && transfer.flags.contains(TransferFlags::LINKED);
        if is_refund
            || transfer.flags.contains(TransferFlags::POST_PENDING_TRANSFER)
            || leads_chain && is_void(transfer)
        {
            found.push(Successor {
                index,
                original: if is_refund {
                    TransferId(transfer.user_data_128)
                } else {
                    transfer.pending_id
                },
                text_index: [index, first_leg]
                    .into_iter()
                    .find(|at| text_at(&payments.texts, *at).is_some()),
            });
        }
        if !transfer.flags.contains(TransferFlags::LINKED) {
            first_leg = index + 1;
        }
    }
    found
}

fn is_void(transfer: &Transfer) -> bool {
    transfer.flags.contains(TransferFlags::VOID_PENDING_TRANSFER)
}

fn json_at(payments: &Payments, index: Option<usize>) -> &[u8] {
    let text = index.and_then(|index| text_at(&payments.texts, index));
    text.map(|it| it.json().as_bytes()).unwrap_or_default()
}

fn to_json(fields: &Fields) -> Vec<u8> {
    serde_json::to_vec(&fields.0).expect("JSON values serialize")
}

/// `json` is the text of `stated`. It may repeat a key, of which `stated` has only the last value.
fn changes_party(stated: &Fields, json: &[u8], original: &Fields) -> bool {
    [Role::Debtor, Role::Creditor]
        .into_iter()
        .any(|role| !stated.keeps_party_of(original, role))
        || compliance_jobs::names_somebody_new(json, &to_json(original))
}

impl Successor {
    /// What the request states for this transfer.
    pub fn stated(&self, payments: &Payments, holds: &Holds) -> Fields {
        let fields = Fields::parse(json_at(payments, self.text_index));
        let [first, own] = [self.text_index.unwrap_or(self.index), self.index]
            .map(|at| holds.effective_transfer(&payments.events[at]));
        fields.for_later_leg(&first, &own)
    }

    fn changes_party_of(&self, original: &Fields, payments: &Payments, holds: &Holds) -> bool {
        let stated = self.stated(payments, holds);
        match self.text_index == Some(self.index) {
            true => changes_party(&stated, json_at(payments, self.text_index), original),
            false => changes_party(&stated, &to_json(&stated), original),
        }
    }
}

/// A transaction's text describes all of its legs, so a change in one makes the whole of it a new payment.
fn retain_changed(
    successors: &mut Vec<Successor>,
    originals: &HashMap<TransferId, Fields>,
    payments: &Payments,
    holds: &Holds,
) {
    let (mut changed_texts, no_text) = (HashSet::default(), Fields::default());
    for it in successors.iter() {
        if !changed_texts.contains(&it.text_index)
            && it.changes_party_of(originals.get(&it.original).unwrap_or(&no_text), payments, holds)
        {
            changed_texts.insert(it.text_index);
        }
    }
    successors.retain(|it| changed_texts.contains(&it.text_index) && !is_void(&payments.events[it.index]));
}

fn mark(metadata: &mut Vec<EventMetadata>, index: u32, effect: &Transfer) {
    let position = metadata.binary_search_by_key(&index, |it| it.index);
    let marked = Envelope {
        party_change: Some(PartyChange::new(effect)),
        ..position.map(|at| metadata[at].envelope()).unwrap_or_default()
    };
    let sealed = marked.encode();
    match position {
        Ok(at) => metadata[at].sealed = sealed,
        Err(at) => metadata.insert(at, EventMetadata { index, sealed }),
    }
}

impl Writes {
    /// Returns the ids of the holds that do not exist, and which must still be unused when the request is applied.
    #[boxed]
    pub(crate) async fn mark_party_changes(
        &self,
        deadline: Instant,
        payments: &mut Payments,
        is_refund: bool,
    ) -> Result<Vec<TransferId>, AuthError> {
        let (mut named, mut names_anybody) = (successors(payments, is_refund), HashMap::default());
        named.retain(|it| {
            *names_anybody.entry(it.text_index).or_insert_with(|| {
                let json = json_at(payments, it.text_index);
                changes_party(&Fields::parse(json), json, &Fields::default())
            })
        });
        if named.is_empty() {
            return Ok(Vec::new());
        }
        let mut holds = self.look_up_holds(deadline, &payments.events).await?;
        holds.add_from_request(&payments.events);
        let mut originals = self.original_fields(deadline, &[], &named, is_refund).await?;
        let unused: HashSet<TransferId> = holds.unused_ids.iter().copied().collect();
        for (index, hold) in payments
            .events
            .iter()
            .enumerate()
            .filter(|(_, it)| unused.contains(&it.id))
        {
            originals
                .entry(hold.id)
                .or_insert_with(|| Fields::parse(json_at(payments, Some(index))));
        }
        named.retain(|it| is_refund || holds.resolved_by(&payments.events[it.index]).is_some());
        retain_changed(&mut named, &originals, payments, &holds);
        for Successor { index, .. } in named {
            let effect = holds.effective_transfer(&payments.events[index]);
            mark(&mut payments.stored.metadata, index as u32, &effect);
        }
        Ok(holds.unused_ids)
    }

    /// What each stored original passes on, as far as the filters show it.
    #[boxed]
    pub(crate) async fn original_fields(
        &self,
        deadline: Instant,
        filters: &[&ReadFilter],
        successors: &[Successor],
        is_refund: bool,
    ) -> Result<HashMap<TransferId, Fields>, AuthError> {
        let ids = successors.iter().map(|it| it.original).collect();
        let mut views = self.await_read(deadline, self.node.transfers(ids)).await?;
        for filter in filters {
            let mut shown = self
                .reads
                .filter_rows(deadline, filter, views.clone())
                .await?
                .into_iter();
            views.retain(|_| shown.next().flatten().is_some());
        }
        let mut ancestry = self
            .await_read(deadline, Ancestry::of(&self.node, &views))
            .await?;
        self.reads
            .hide_unreadable(deadline, filters, &mut ancestry)
            .await?;
        let passed_on = views.iter().map(|view| {
            let fields = ancestry.fields_of(view);
            (
                view.row.transfer.id,
                if is_refund { fields.for_refund() } else { fields },
            )
        });
        Ok(passed_on.collect())
    }
}
