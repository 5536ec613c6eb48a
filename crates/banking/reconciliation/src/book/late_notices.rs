//! Checks automatic matches against the notifications that arrive after their statement.

use super::intake::{shorten, transfer_item};
use super::matching::{self, Outcome};
use super::notices::lacks_details;
use super::record::{Item, Leg, Outline};
use super::settlements::Settlement;
use super::{Book, LedgerEntry, Origin, Side};
use crate::{Entry, Statement};
use jiff::civil::Date;
use std::collections::{BTreeMap, BTreeSet};

/// What a match must keep of its statement entry, unless its transfers have the entry's references.
pub(super) fn outline(entry: &Item, transfers: &[&Item]) -> Option<Outline> {
    let is_shared = |text: &String| transfers.first().is_some_and(|it| it.references.contains(text));
    (lacks_details(entry) || !entry.references.iter().any(is_shared)).then(|| Outline {
        references: entry.references.clone(),
        is_reference_weak: entry.is_reference_weak,
        members: entry.members.clone(),
        bank_reference: entry.bank_reference.clone(),
        has_counterparty: !entry.counterparty.is_unknown() || entry.had_counterparty,
    })
}

impl Book {
    /// The automatic matches that share a booking day or a bank reference with a notification among these statements.
    pub(super) fn notified_matches(&self, statements: &[Statement]) -> Vec<(u64, Settlement)> {
        let notifications = statements.iter().filter(|it| it.is_notification);
        let entries: Vec<&Entry> = notifications.flat_map(|it| it.booked_entries()).collect();
        if entries.is_empty() {
            return Vec::new();
        }
        let days: BTreeSet<Date> = entries.iter().filter_map(|it| it.date()).collect();
        let references: BTreeSet<String> = entries
            .iter()
            .filter_map(|it| it.bank_reference.as_deref().map(shorten))
            .collect();
        let is_on_day = |leg: &Leg| leg.source.origin() == Origin::Statement && days.contains(&leg.date);
        let is_notified = |settlement: &Settlement| {
            let reference = settlement
                .outline
                .as_ref()
                .and_then(|it| it.bank_reference.as_ref());
            settlement.legs.iter().any(is_on_day) || reference.is_some_and(|it| references.contains(it))
        };
        let all = self.settlements.iter();
        all.filter(|(_, it)| it.rule.is_some() && is_notified(it))
            .collect()
    }
}

/// The items of an automatic match, as far as its outline and the ledger describe them.
pub(super) struct RestoredMatch {
    pub(super) id: u64,
    pub(super) entries: Vec<Item>,
    transfers: Vec<Item>,
}

impl RestoredMatch {
    pub(super) fn new(id: u64, settlement: &Settlement, ledger: &BTreeMap<u128, &LedgerEntry>) -> Self {
        let (mut transfers, mut entries): (Vec<Item>, Vec<Item>) = settlement
            .items()
            .into_iter()
            .partition(|it| it.source.origin() == Origin::Ledger);
        for item in &mut transfers {
            if let Some(entry) = item.source.transfer().and_then(|id| ledger.get(&id)) {
                *item = transfer_item(entry);
            }
        }
        for entry in &mut entries {
            *entry = Item::new(entry.source, entry.side, entry.amount, entry.date);
            if let Some(outline) = &settlement.outline {
                entry.references.clone_from(&outline.references);
                entry.is_reference_weak = outline.is_reference_weak;
                entry.members.clone_from(&outline.members);
                entry.bank_reference.clone_from(&outline.bank_reference);
                entry.had_counterparty = outline.has_counterparty;
            } else if let Some(transfer) = transfers.first() {
                entry.references.clone_from(&transfer.references);
            }
        }
        entries.shrink_to_fit();
        transfers.shrink_to_fit();
        Self {
            id,
            entries,
            transfers,
        }
    }

    /// Returns the items to match again if the notified payments contradict the match. `notified` has an element for each entry.
    pub(super) fn check(self, notified: Vec<Option<Vec<Item>>>, outgoing: Side) -> Option<Vec<Item>> {
        let (mut items, mut has_new_details) = (Vec::<Item>::new(), false);
        for (entry, payments) in self.entries.into_iter().zip(notified) {
            let Some(payments) = payments else {
                items.push(entry);
                continue;
            };
            has_new_details |=
                payments.len() > 1 || payments.iter().any(|it| it.references != entry.references);
            items.extend(payments);
        }
        let is_contradicted = if has_new_details {
            // The match has already accepted the distance between the days.
            let all: Vec<&Item> = items.iter().chain(&self.transfers).collect();
            let outcomes = matching::run(&all, u32::MAX, outgoing);
            outcomes.iter().any(|it| matches!(it, Outcome::Open(..)))
        } else {
            items.iter().any(|theirs| {
                self.transfers
                    .iter()
                    .any(|ours| theirs.side == ours.side && theirs.is_same_party(ours) == Some(false))
            })
        };
        items.extend(self.transfers);
        is_contradicted.then_some(items)
    }
}
