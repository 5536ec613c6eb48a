//! Carries the text of a request's payments, as it was read at entry, to the controls.

use crate::writes::refused_text::TextRefusal;
use crate::{Write, Writes};
use compliance_jobs::BookedText;
use ledger::{CreateTransferResult, Events, Transfer, TransferFlags, TransferId};
use node::Reply;
use payment_view::StatedPayment;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Transfers that are ready to be written.
#[derive(Clone, Debug)]
pub struct Payments {
    /// What the ledger stores.
    pub(crate) stored: Events<Transfer>,
    /// The metadata in `stored`, by ascending index.
    pub(crate) texts: Vec<StatedText>,
    /// The transfers were built on the premise that these ids are unused. If anything is outdated, the write therefore fails
    /// with [`node::SubmitError::PreconditionFailed`], so that its caller can build it again.
    pub(crate) unused_ids: Vec<TransferId>,
    /// By index, the transfers whose text must not be journaled.
    pub(crate) refusals: BTreeMap<usize, TextRefusal>,
}

/// The metadata of one transfer of a request.
#[derive(Clone)]
pub(crate) struct StatedText {
    pub index: usize,
    pub stated: Arc<StatedPayment>,
}

/// Leaves out the text, which must not reach a log.
impl std::fmt::Debug for StatedText {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "StatedText({})", self.index)
    }
}

/// The metadata of the transfer at `index`.
pub(crate) fn text_at(texts: &[StatedText], index: usize) -> Option<&Arc<StatedPayment>> {
    let position = texts.binary_search_by_key(&index, |it| it.index).ok()?;
    Some(&texts[position].stated)
}

impl Payments {
    /// Adds the transfers of another request after its own.
    pub(crate) fn append(&mut self, other: Self) {
        let offset = self.stored.events.len();
        self.stored.events.extend(other.stored.events);
        for mut metadata in other.stored.metadata {
            metadata.index += offset as u32;
            self.stored.metadata.push(metadata);
        }
        self.texts.extend(other.texts.into_iter().map(|it| StatedText {
            index: it.index + offset,
            ..it
        }));
        let refusals = other.refusals.into_iter();
        self.refusals
            .extend(refusals.map(|(index, refusal)| (index + offset, refusal)));
    }

    /// Keeps the transfers at some indexes, with their text.
    pub(crate) fn retain(&mut self, is_kept: impl Fn(usize) -> bool) {
        let kept = Vec::from_iter((0..self.events.len()).filter(|index| is_kept(*index)));
        let moved = |index: usize| kept.binary_search(&index).ok();
        self.stored.events = kept.iter().map(|index| self.events[*index]).collect();
        self.stored
            .metadata
            .retain_mut(|it| moved(it.index as usize).map(|to| it.index = to as u32).is_some());
        self.texts
            .retain_mut(|it| moved(it.index).map(|to| it.index = to).is_some());
        let refusals = std::mem::take(&mut self.refusals).into_iter();
        self.refusals = refusals
            .filter_map(|(index, refusal)| Some((moved(index)?, refusal)))
            .collect();
    }

    /// Gives each transfer without an id the one at its position.
    pub fn fill_missing_ids(&mut self, ids: impl IntoIterator<Item = u128>) {
        for (transfer, id) in self.stored.events.iter_mut().zip(ids) {
            if transfer.id.0 == 0 {
                transfer.id.0 = id;
            }
        }
    }
}

impl std::ops::Deref for Payments {
    type Target = Events<Transfer>;

    fn deref(&self) -> &Events<Transfer> {
        &self.stored
    }
}

impl Writes {
    /// The texts that say all that monitoring needs to know, because their transfers move money now and inherit nothing.
    pub(crate) fn texts_for_monitor(&self, write: &Write, is_refund: bool) -> Vec<(TransferId, StatedText)> {
        match write {
            Write::Transfers(payments) if !is_refund && self.compliance.is_monitoring() => {
                let is_plain =
                    |it: &&StatedText| (payments.events[it.index].flags - TransferFlags::LINKED).is_empty();
                payments
                    .texts
                    .iter()
                    .filter(is_plain)
                    .map(|it| (payments.events[it.index].id, it.clone()))
                    .collect()
            }
            _ => Vec::new(),
        }
    }

    /// Only the request that created a transfer has its stored text.
    pub(crate) fn hand_to_monitor(&self, texts: Vec<(TransferId, StatedText)>, reply: &Reply) {
        if let Reply::Transfers(replies) = reply
            && !texts.is_empty()
        {
            let booked = texts
                .into_iter()
                .filter_map(|(id, StatedText { index, stated })| {
                    let reply = replies
                        .get(index)
                        .filter(|it| it.result == CreateTransferResult::Created)?;
                    Some(BookedText {
                        id,
                        timestamp: reply.timestamp,
                        stated,
                    })
                });
            self.compliance.offer_texts(booked.collect());
        }
    }
}
