//! The matches and closed breaks of a book: keeps them, lists them, and plans groups and reversals by hand.

use super::proof::Place;
use super::record::{Change, Finding, Item, Leg, Outline, Rule, Source, net};
use super::{Book, BreakKind, Origin, Record, Side, check_note};
use crate::{ReconcileError, decimal_string, memory};
use budget::Refusal;
use jiff::civil::Date;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// A batch can have a million entries, which no response should list.
const LISTED_ENTRIES_MAX: usize = 1_000;

/// A match, or a break that was closed without one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ReconciliationMatch")]
pub struct MatchView {
    /// The match's number, which is never reused.
    #[serde(with = "decimal_string")]
    #[schemars(with = "String")]
    pub id: u64,
    /// `reference`, `batch` (also for groups), `amount`, `manual`, or `resolved` for a break that was closed without a match.
    pub rule: String,
    /// The entries of both origins, up to 1,000.
    pub entries: Vec<MatchedEntry>,
    /// The number of further entries.
    pub entries_omitted: usize,
    /// The ledger's amounts minus the bank's, in minor units. Money that arrives at the bank is positive.
    #[serde(with = "decimal_string")]
    #[schemars(with = "String")]
    pub difference: i128,
    /// The note of the person who decided.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// A statement entry or a transfer in a match.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ReconciliationEntry")]
pub struct MatchedEntry {
    /// In minor units. Money that leaves the bank account is negative.
    #[serde(with = "decimal_string")]
    #[schemars(with = "String")]
    pub amount: i128,
    /// The booking day.
    #[schemars(with = "String")]
    pub date: Date,
    /// The id of the statement, unless this is a transfer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub statement_id: Option<String>,
    /// The entry's position in its statement, from 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub position: Option<usize>,
    /// The transfer's id in decimal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transfer_id: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Settlement {
    /// `None` for a person's decision.
    pub(super) rule: Option<Rule>,
    pub(super) legs: Vec<Leg>,
    pub(super) outline: Option<Box<Outline>>,
    /// The breaks that a person closed.
    pub(super) findings: Vec<Finding>,
    pub(super) note: String,
}

impl Settlement {
    pub(super) fn is_resolution(&self) -> bool {
        self.findings.len() == 1
    }

    fn matched_legs(&self) -> &[Leg] {
        if self.is_resolution() { &[] } else { &self.legs }
    }

    /// The ledger's debits minus the bank's.
    pub(super) fn difference(&self) -> i128 {
        self.legs
            .iter()
            .map(Leg::difference)
            .fold(0, i128::saturating_add)
    }

    /// The items as they are once this is undone.
    pub(super) fn items(&self) -> Result<Vec<Item>, Refusal> {
        let restore = |leg: &Leg| {
            let side = if leg.debit < 0 { Side::Credit } else { Side::Debit };
            let mut item = Item::new(leg.source, side, leg.debit.unsigned_abs(), leg.date);
            if let Source::Entry(_, position) = leg.source {
                item.description =
                    format!("The match of the statement's entry {} was undone.", position + 1).into();
            }
            item
        };
        let mut items: Vec<Item> = match self.rule {
            Some(_) => memory::collect(self.legs.iter().map(restore))?,
            None => self.findings.iter().map(|it| Item::clone(&it.item)).collect(),
        };
        for item in &mut items {
            item.is_manual |= !self.is_resolution() && item.source.origin() == Origin::Statement;
        }
        Ok(items)
    }
}

impl Book {
    pub(super) fn settle(&mut self, settlement: Settlement) {
        self.last_settlement_id += 1;
        self.add_to_totals(settlement.matched_legs(), i128::wrapping_add);
        self.settlements.insert(self.last_settlement_id, settlement);
    }

    pub(super) fn settle_by_hand(&mut self, breaks: &[u64], note: &str) {
        let findings: Vec<Finding> = breaks
            .iter()
            .filter_map(|id| self.open.remove(id))
            .map(|it| it.finding)
            .collect();
        self.settle(Settlement {
            rule: None,
            outline: None,
            legs: findings.iter().map(|it| it.item.leg()).collect(),
            findings,
            note: note.to_owned(),
        });
    }

    pub(super) fn undo(&mut self, id: u64) {
        let Some(settlement) = self.settlements.remove(id) else {
            return;
        };
        self.add_to_totals(settlement.matched_legs(), i128::wrapping_sub);
        for transfer in settlement.legs.iter().filter_map(|leg| leg.source.transfer()) {
            self.known_transfers.remove(transfer.to_be_bytes());
        }
    }

    pub(super) fn add_to_totals(&mut self, legs: &[Leg], add: fn(i128, i128) -> i128) {
        for leg in legs {
            let total = self.matched_totals.entry(Place::of(leg)).or_default();
            *total = add(*total, leg.difference());
        }
    }

    pub(super) fn decided(&self) -> impl Iterator<Item = Settlement> {
        self.settlements.decisions()
    }

    /// The settlements that involve one of these statements.
    pub(super) fn settlements_of(
        &self,
        statements: &BTreeSet<usize>,
    ) -> impl Iterator<Item = Result<(u64, Settlement), Refusal>> {
        let is_involved = |it: &Settlement| it.legs.iter().any(|leg| leg.source.is_in(statements));
        let found = (!statements.is_empty()).then(|| self.settlements.search(is_involved));
        found.into_iter().flatten()
    }

    /// The numbers of the matches and closed breaks, oldest first.
    pub fn match_ids(&self) -> impl Iterator<Item = u64> {
        self.settlements.ids()
    }

    /// The number of the match or closed break that contains a transfer. This may read all matches.
    ///
    /// # Errors
    /// Fails if the request is stopped.
    pub fn match_of(&self, transfer: u128) -> Result<Option<u64>, ReconcileError> {
        let has_transfer =
            |it: &Settlement| it.legs.iter().any(|leg| leg.source.transfer() == Some(transfer));
        let found = self.settlements.search(has_transfer).next().transpose()?;
        Ok(found.map(|(id, _)| id))
    }

    /// A match or a closed break, unless it was undone.
    #[must_use]
    pub fn match_view(&self, id: u64) -> Option<MatchView> {
        let settlement = self.settlements.get(id)?;
        let rule = match settlement.rule {
            Some(Rule::Reference) => "reference",
            Some(Rule::Batch) => "batch",
            Some(Rule::Amount) => "amount",
            None if settlement.is_resolution() => "resolved",
            None => "manual",
        };
        let entry = |leg: &Leg| MatchedEntry {
            amount: self.at_bank(leg.debit),
            date: leg.date,
            statement_id: leg
                .source
                .statement()
                .and_then(|index| self.statements.get(index))
                .map(|it| it.id.clone()),
            position: match leg.source {
                Source::Entry(_, position) => Some(position + 1),
                _ => None,
            },
            transfer_id: leg.source.transfer().map(|id| id.to_string()),
        };
        Some(MatchView {
            id,
            rule: rule.to_owned(),
            entries: settlement
                .legs
                .iter()
                .take(LISTED_ENTRIES_MAX)
                .map(entry)
                .collect(),
            entries_omitted: settlement.legs.len().saturating_sub(LISTED_ENTRIES_MAX),
            difference: self.at_bank(settlement.difference()),
            note: Some(settlement.note.clone()).filter(|note| !note.is_empty()),
        })
    }

    /// Plans to match two or more breaks in any order. The note may be empty if both origins have the same net amount.
    ///
    /// # Errors
    /// Fails if a break is not an open entry, is repeated, if an origin is missing, or if the note is missing or too long.
    pub fn plan_group(
        &self,
        breaks: &[u64],
        note: &str,
        now_ns: u64,
        actor: u64,
    ) -> Result<Record, ReconcileError> {
        let invalid = |problem: String| Err(ReconcileError::InvalidMatch(problem));
        let (mut theirs, mut ours, mut seen) = (Vec::new(), Vec::new(), BTreeSet::new());
        for id in breaks {
            let finding = self.open_finding(*id)?;
            if !seen.insert(id) {
                return invalid(format!("break {id} is named twice"));
            }
            match finding.item.source.origin() {
                Origin::Statement => theirs.push(finding),
                Origin::Ledger => ours.push(finding),
                Origin::Balance => return invalid(format!("break {id} is not an entry")),
            }
        }
        match (&theirs[..], &ours[..]) {
            ([], _) | (_, []) => invalid("all breaks have the same origin".to_owned()),
            ([theirs], [ours]) => self.plan_match(theirs.id, ours.id, note, now_ns, actor),
            _ => {
                let [theirs, ours] = [&theirs, &ours].map(|side| net(side.iter().map(|it| &*it.item)));
                let note = check_note(note, theirs.is_none() || theirs != ours)?;
                Ok(self.record(
                    Change::Group {
                        breaks: breaks.to_vec(),
                        note,
                    },
                    now_ns,
                    actor,
                ))
            }
        }
    }

    /// Plans to undo a match or the closing of a break. Its entries become new breaks.
    ///
    /// # Errors
    /// Fails if there is no such match, or if the note is too long.
    pub fn plan_unmatch(
        &self,
        match_id: u64,
        note: &str,
        now_ns: u64,
        actor: u64,
    ) -> Result<Record, ReconcileError> {
        let settlement = self
            .settlements
            .get(match_id)
            .ok_or(ReconcileError::UnknownMatch(match_id))?;
        let reopen = |(item, id): (Item, u64)| Finding {
            id,
            kind: match &settlement.findings[..] {
                [only] => only.kind,
                _ => BreakKind::missing(item.source.origin()),
            },
            counterpart: None,
            item: item.into(),
        };
        let items = settlement.items()?.into_iter();
        let change = Change::Unmatch {
            match_id,
            opened: memory::collect(items.zip(self.last_break_id + 1..).map(reopen))?,
            note: check_note(note, false)?,
        };
        Ok(self.record(change, now_ns, actor))
    }
}
