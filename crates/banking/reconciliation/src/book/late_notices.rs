//! Checks automatic matches against the notifications that arrive after their statement.

use super::intake::shorten;
use super::matching::{self, Outcome};
use super::notices::lacks_details;
use super::record::{Item, Leg, Outline, Stated};
use super::settlements::Settlement;
use super::{Book, Origin, Side};
use crate::{Statement, memory};
use budget::{Refusal, checkpoint};
use jiff::civil::Date;
use std::collections::BTreeSet;
use std::sync::Arc;

/// What a match must keep of its statement entry, unless its transfers have the entry's references.
pub(super) fn outline(entry: &Item, transfers: &[&Item]) -> Option<Outline> {
    let is_shared = |text: &str| {
        transfers
            .first()
            .is_some_and(|it| it.references.iter().any(|own| own == text))
    };
    let is_needed = lacks_details(entry) || entry.stated.is_some() || !entry.references.iter().any(is_shared);
    is_needed.then(|| Outline {
        stated: entry.stated.clone().map(|it| {
            Box::new(Stated {
                description: Box::default(),
                ..*it
            })
        }),
        ..Outline::of(entry)
    })
}

impl Outline {
    pub(super) fn of(entry: &Item) -> Self {
        Self {
            references: entry.references.clone(),
            is_reference_weak: entry.is_reference_weak,
            members: entry.members.clone(),
            bank_reference: entry.bank_reference.clone(),
            has_counterparty: !entry.counterparty.is_unknown() || entry.had_counterparty,
            stated: None,
        }
    }

    pub(super) fn apply_to(&self, entry: &mut Item) {
        entry.references.clone_from(&self.references);
        entry.is_reference_weak = self.is_reference_weak;
        entry.members.clone_from(&self.members);
        entry.bank_reference.clone_from(&self.bank_reference);
        entry.had_counterparty = self.has_counterparty;
        entry.stated.clone_from(&self.stated);
    }
}

/// The booking days and the bank references in a file's notifications.
#[derive(Default)]
pub(super) struct Notified {
    days: BTreeSet<Date>,
    references: BTreeSet<Box<str>>,
}

impl Notified {
    pub(super) fn new(statements: &[Statement]) -> Result<Self, Refusal> {
        let mut notified = Self::default();
        let notifications = statements.iter().filter(|it| it.is_notification);
        for entry in notifications.flat_map(Statement::booked_entries) {
            checkpoint()?;
            notified.days.extend(entry.date());
            notified
                .references
                .extend(entry.bank_reference.as_deref().map(|it| shorten(it).into()));
        }
        Ok(notified)
    }

    /// The automatic matches that have one of these days or references.
    pub(super) fn matches(&self, book: &Book) -> impl Iterator<Item = Result<(u64, Settlement), Refusal>> {
        let is_on_day = |leg: &Leg| leg.source.origin() == Origin::Statement && self.days.contains(&leg.date);
        let is_notified = move |it: &Settlement| {
            let reference = it.outline.as_ref().and_then(|it| it.bank_reference.as_ref());
            it.rule.is_some()
                && (it.legs.iter().any(is_on_day) || reference.is_some_and(|it| self.references.contains(it)))
        };
        let has_entries = !self.days.is_empty() || !self.references.is_empty();
        has_entries
            .then(|| book.settlements.search(is_notified))
            .into_iter()
            .flatten()
    }
}

/// The items of an automatic match, as far as its outline and the ledger describe them.
pub(super) struct RestoredMatch {
    pub(super) id: u64,
    pub(super) entries: Vec<Item>,
    pub(super) transfers: Vec<Arc<Item>>,
}

impl RestoredMatch {
    /// `ledger` is sorted by transfer id.
    pub(super) fn new(id: u64, settlement: &Settlement, ledger: &[Arc<Item>]) -> Result<Self, Refusal> {
        let (mut transfers, mut entries) = (Vec::new(), Vec::new());
        for item in settlement.items()? {
            if item.source.origin() != Origin::Ledger {
                memory::push(&mut entries, item)?;
                continue;
            }
            let found = ledger.binary_search_by_key(&item.source.transfer(), |it| it.source.transfer());
            memory::push(
                &mut transfers,
                found.map_or_else(|_| item.into(), |at| ledger[at].clone()),
            )?;
        }
        for entry in &mut entries {
            checkpoint()?;
            *entry = Item::new(entry.source, entry.side, entry.amount, entry.date);
            if let Some(outline) = &settlement.outline {
                outline.apply_to(entry);
            } else if let Some(transfer) = transfers.first() {
                entry.references.clone_from(&transfer.references);
            }
        }
        Ok(Self {
            id,
            entries,
            transfers,
        })
    }

    /// Returns the items to match again if the notified payments contradict the match. `notified` has an element for each entry.
    pub(super) fn check(
        self,
        notified: Vec<Option<Vec<Item>>>,
        outgoing: Side,
    ) -> Result<Option<Vec<Arc<Item>>>, Refusal> {
        let (mut items, mut has_new_details) = (Vec::<Arc<Item>>::new(), false);
        for (entry, payments) in self.entries.into_iter().zip(notified) {
            let Some(payments) = payments else {
                memory::push(&mut items, entry.into())?;
                continue;
            };
            has_new_details |=
                payments.len() > 1 || payments.iter().any(|it| it.references != entry.references);
            memory::extend(&mut items, payments.into_iter().map(Arc::new))?;
        }
        let is_contradicted = if has_new_details {
            // The match has already accepted the distance between the days.
            let all: Vec<&Item> = items.iter().chain(&self.transfers).map(Arc::as_ref).collect();
            let outcomes = matching::run(&all, u32::MAX, outgoing)?;
            outcomes.iter().any(|it| matches!(it, Outcome::Open(..)))
        } else {
            items.iter().any(|theirs| {
                self.transfers
                    .iter()
                    .any(|ours| theirs.side == ours.side && theirs.is_same_party(ours) == Some(false))
            })
        };
        items.extend(self.transfers);
        Ok(is_contradicted.then_some(items))
    }
}
