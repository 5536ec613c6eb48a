//! Proves each statement's closing balance against the clearing account's balance.
//!
//! The caller reads that balance from the ledger. It is never derived from the book, so a transfer that the book has missed shows as an
//! unexplained difference.

use super::record::{Change, Leg, MinorBalance, Source, StatementHeader};
use super::{Book, OpenBreak, Record, check_note};
use crate::amount::format_signed;
use crate::{ReconcileError, decimal_string, memory};
use budget::checkpoint;
use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// How a statement's closing balance leads to the ledger's: `ledger_balance` is the sum of the other amounts. All are in minor units, and
/// money at the bank is positive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ReconciliationBalance")]
pub struct BalanceProof {
    /// The statement's id.
    pub statement_id: String,
    /// The statement's last day.
    #[schemars(with = "String")]
    pub date: Date,
    /// The statement's closing balance.
    #[serde(with = "decimal_string")]
    #[schemars(with = "String")]
    pub bank_balance: i128,
    /// The open breaks up to this statement: the ledger's minus the bank's.
    #[serde(with = "decimal_string")]
    #[schemars(with = "String")]
    pub open_items: i128,
    /// Matched entries that the other side booked after this statement, and the transfers since an import during its last day.
    #[serde(with = "decimal_string")]
    #[schemars(with = "String")]
    pub in_transit: i128,
    /// What people accepted with a note: closed breaks, matches of unequal amounts and the explained opening difference.
    #[serde(with = "decimal_string")]
    #[schemars(with = "String")]
    pub accepted_difference: i128,
    /// What nothing accounts for. It should be zero.
    #[serde(with = "decimal_string")]
    #[schemars(with = "String")]
    pub unexplained_difference: i128,
    /// The clearing account's posted balance at the end of the day.
    #[serde(with = "decimal_string")]
    #[schemars(with = "String")]
    pub ledger_balance: i128,
}

/// How the ledger differed from the bank before the first statement.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ReconciliationOpening")]
pub struct Opening {
    /// The ledger's balance minus the bank's in minor units, without the transfers that are matches or breaks.
    #[serde(with = "decimal_string")]
    #[schemars(with = "String")]
    pub difference: i128,
    /// The part that a person has explained.
    #[serde(with = "decimal_string")]
    #[schemars(with = "String")]
    pub explained: i128,
    /// The explanation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// The proof of a whole book.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Proof {
    /// The difference before the first statement.
    pub opening: Opening,
    /// One for each statement that has a closing balance, oldest first.
    pub balances: Vec<BalanceProof>,
}

impl Proof {
    /// The latest statement's unexplained difference, which includes all earlier ones that remain.
    #[must_use]
    pub fn unexplained_difference(&self) -> i128 {
        self.balances.last().map_or(0, |it| it.unexplained_difference)
    }
}

/// From when an entry is part of its side's balance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Place {
    Statement(usize),
    LedgerDay(Date),
}

impl Place {
    pub(super) fn of(leg: &Leg) -> Self {
        leg.source
            .statement()
            .map_or(Self::LedgerDay(leg.date), Self::Statement)
    }
}

/// What one statement adds to the columns, as debits.
#[derive(Clone, Copy, Default)]
struct Movement {
    open: i128,
    in_transit: i128,
    accepted: i128,
}

fn add(total: &mut i128, amount: i128) {
    *total = total.saturating_add(amount);
}

/// Assigns entries to the first statement whose balances include them.
struct Timeline<'a> {
    headers: Vec<&'a StatementHeader>,
    /// The position in `headers`, by the position in the order of import.
    rows: BTreeMap<usize, usize>,
    first_day: Option<Date>,
    /// The first row with a closing balance, from which the bank's opening balance is derived.
    first_row: usize,
    /// One more than there are statements, for what lies after them.
    movements: Vec<Movement>,
    /// The bank's entries up to `first_row`, and the transfers before `first_day`.
    before_opening: i128,
}

impl Timeline<'_> {
    fn row(&self, place: Place) -> usize {
        match place {
            Place::Statement(index) => self.rows.get(&index).copied().unwrap_or(self.headers.len()),
            Place::LedgerDay(day) => self.headers.partition_point(|it| it.last_day < day),
        }
    }

    fn enter(&mut self, place: Place, difference: i128, column: fn(&mut Movement) -> &mut i128) {
        let row = self.row(place);
        add(column(&mut self.movements[row]), difference);
        let is_early = match place {
            Place::Statement(_) => row <= self.first_row,
            Place::LedgerDay(day) => Some(day) < self.first_day,
        };
        if is_early {
            add(&mut self.before_opening, difference);
        }
    }

    fn enter_break(&mut self, leg: &Leg, column: fn(&mut Movement) -> &mut i128) {
        // The missing statement may have arrived after its gap was closed by hand.
        let is_filled = matches!(leg.source, Source::Gap(before, after)
            if self.row(Place::Statement(before)) + 1 != self.row(Place::Statement(after)));
        if !is_filled {
            self.enter(Place::of(leg), leg.difference(), column);
        }
    }
}

impl Book {
    /// Converts a debit of the clearing account to money at the bank.
    pub(super) fn at_bank(&self, debit: i128) -> i128 {
        match self.terms.as_ref().is_none_or(|terms| terms.mirrored) {
            true => debit,
            false => debit.saturating_neg(),
        }
    }

    /// The times just before which [`Book::prove`] needs the account's balance: the start of the first statement, the end of each, and
    /// the end of what the last import saw. `zone` applies to statements whose record does not say when their days began.
    #[must_use]
    pub fn proof_times(&self, zone: &TimeZone) -> Vec<Timestamp> {
        let bounds = |it: &StatementHeader| {
            it.bounds
                .unwrap_or_else(|| day_bounds((it.first_day, it.last_day), zone))
        };
        let all: Vec<_> = self
            .current_statements()
            .into_iter()
            .map(|(_, it)| bounds(it))
            .collect();
        let start = all.iter().map(|(start, _)| *start).min();
        start
            .into_iter()
            .chain(all.iter().map(|(_, end)| *end))
            .chain(self.read_before)
            .collect()
    }

    /// Whether the statement's last day had not ended at the last import. The bank reports the rest of that day in a later statement.
    fn is_provisional(&self, header: &StatementHeader) -> bool {
        header
            .bounds
            .zip(self.last_import_ns)
            .is_some_and(|((_, end), imported_ns)| {
                i128::from(imported_ns) < end.as_nanosecond() && self.read_before < Some(end)
            })
    }

    /// `ledger_balances` are the account's posted debits minus its posted credits, one for each of [`Book::proof_times`].
    ///
    /// The time grows with the statements, the open breaks and the decisions by hand, but not with the automatic matches.
    #[must_use]
    pub fn prove(&self, ledger_balances: &[i128]) -> Proof {
        let timeline = self.timeline();
        let Some(first_closing) = timeline.headers.iter().find_map(|it| it.closing) else {
            return Proof::default();
        };
        assert_eq!(
            ledger_balances.len(),
            timeline.headers.len() + 1 + usize::from(self.read_before.is_some()),
            "one balance for each time"
        );
        let adjusted = self.at_bank(ledger_balances[0].saturating_sub(timeline.before_opening));
        let opening = self.opening(adjusted.saturating_sub(first_closing.0));
        let (mut open_items, mut in_transit, mut accepted_difference) = (0, 0, opening.explained);
        let mut balances = Vec::new();
        for ((header, movement), debit) in timeline
            .headers
            .iter()
            .zip(&timeline.movements)
            .zip(&ledger_balances[1..])
        {
            add(&mut open_items, self.at_bank(movement.open));
            add(&mut in_transit, self.at_bank(movement.in_transit));
            add(&mut accepted_difference, self.at_bank(movement.accepted));
            let Some(MinorBalance(bank_balance)) = header.closing else {
                continue;
            };
            let ledger_balance = self.at_bank(*debit);
            let unseen = match ledger_balances.get(timeline.headers.len() + 1) {
                Some(seen) if self.is_provisional(header) => debit.saturating_sub(*seen),
                _ => 0,
            };
            let in_transit = self.at_bank(unseen).saturating_add(in_transit);
            let explained = [bank_balance, open_items, in_transit, accepted_difference];
            balances.push(BalanceProof {
                statement_id: header.id.clone(),
                date: header.last_day,
                bank_balance,
                open_items,
                in_transit,
                accepted_difference,
                unexplained_difference: explained.into_iter().fold(ledger_balance, i128::saturating_sub),
                ledger_balance,
            });
        }
        Proof { opening, balances }
    }

    fn timeline(&self) -> Timeline<'_> {
        let (indexes, headers): (Vec<usize>, Vec<&StatementHeader>) =
            self.current_statements().into_iter().unzip();
        let mut timeline = Timeline {
            rows: indexes.into_iter().zip(0..).collect(),
            first_day: headers.iter().map(|it| it.first_day).min(),
            first_row: headers.iter().position(|it| it.closing.is_some()).unwrap_or(0),
            movements: vec![Movement::default(); headers.len() + 1],
            before_opening: 0,
            headers,
        };
        for open in self.open.values() {
            timeline.enter_break(&open.finding.item.leg(), |it| &mut it.open);
        }
        for (place, total) in &self.open_totals {
            timeline.enter(*place, *total, |it| &mut it.open);
        }
        for (place, total) in &self.matched_totals {
            timeline.enter(*place, *total, |it| &mut it.in_transit);
        }
        for decision in self.decided() {
            if decision.is_resolution() {
                timeline.enter_break(&decision.legs[0], |it| &mut it.accepted);
                continue;
            }
            // Once both sides have booked a match, what remains of it is no longer in transit.
            let row = decision.legs.iter().map(|leg| timeline.row(Place::of(leg))).max();
            let movement = &mut timeline.movements[row.unwrap_or(0)];
            add(&mut movement.in_transit, decision.difference().saturating_neg());
            add(&mut movement.accepted, decision.difference());
        }
        timeline
    }

    /// An explanation shrinks with the difference, as when an old cheque is matched, but never grows with it. A closed break that
    /// reverses exactly the difference, such as the booking of the opening balance, explains it too.
    fn opening(&self, difference: i128) -> Opening {
        let correction = self.decided().find(|it| {
            difference != 0
                && it.is_resolution()
                && self.at_bank(it.difference()) == difference.saturating_neg()
        });
        let (amount, note) = match (correction, &self.opening_explanation) {
            (Some(correction), _) => (difference, Some(correction.note)),
            (None, Some((amount, note))) => (*amount, Some(note.clone())),
            (None, None) => (0, None),
        };
        Opening {
            difference,
            explained: part_of(difference, amount),
            note,
        }
    }

    /// Plans to explain `amount` of the opening difference. It replaces an earlier explanation, and zero withdraws that.
    ///
    /// # Errors
    /// Fails if the amount is not a part of the difference, or if the note is blank or too long.
    pub fn plan_opening(
        &self,
        proof: &Proof,
        amount: i128,
        note: &str,
        now_ns: u64,
        actor: u64,
    ) -> Result<Record, ReconcileError> {
        let difference = proof.opening.difference;
        if proof.balances.is_empty() || part_of(difference, amount) != amount {
            let exponent = self.terms.as_ref().map_or(0, |terms| terms.exponent);
            return Err(ReconcileError::InvalidOpening(format_signed(
                difference, exponent,
            )));
        }
        let (amount, note) = (MinorBalance(amount), check_note(note, true)?);
        Ok(self.record(Change::Opening { amount, note }, now_ns, actor))
    }

    /// A book that has the proof which this one will have after an import. It has only the totals of the new matches and of
    /// the breaks, and serves nothing else.
    ///
    /// # Errors
    /// Fails if the request is stopped.
    pub fn preview(&self, record: &Record) -> Result<Self, ReconcileError> {
        let Change::Import(import) = &record.change else {
            let mut book = self.clone();
            book.apply(record);
            return Ok(book);
        };
        let mut book = Self {
            terms: import.terms.clone().or_else(|| self.terms.clone()),
            statements: memory::collect(self.statements.iter().chain(&import.statements).cloned())?,
            superseded: &self.superseded | &import.superseded,
            settlements: self.settlements.clone(),
            matched_totals: self.matched_totals.clone(),
            opening_explanation: self.opening_explanation.clone(),
            last_import_ns: Some(record.time_ns),
            read_before: import.read_before,
            ..Self::default()
        };
        for id in &import.undone {
            checkpoint()?;
            book.undo(*id);
        }
        for (matched, amounts) in import.matches.iter().zip(&import.amounts) {
            checkpoint()?;
            book.add_to_totals(&amounts.legs(matched), i128::wrapping_add);
        }
        let cleared: BTreeSet<u64> = import.cleared.iter().copied().collect();
        let earlier = self.open.values().map(|it| &it.finding);
        for finding in earlier
            .filter(|it| !cleared.contains(&it.id))
            .chain(&import.opened)
        {
            checkpoint()?;
            let leg = finding.item.leg();
            if let Source::Gap(..) = leg.source {
                let open = OpenBreak {
                    finding: finding.clone(),
                    opened_ns: record.time_ns,
                };
                book.open.insert(finding.id, open);
            } else {
                add(
                    book.open_totals.entry(Place::of(&leg)).or_default(),
                    leg.difference(),
                );
            }
        }
        Ok(book)
    }
}

fn part_of(whole: i128, amount: i128) -> i128 {
    amount.clamp(whole.min(0), whole.max(0))
}

/// The start of the first day, and the start of the day after the last.
pub(super) fn day_bounds((first, last): (Date, Date), zone: &TimeZone) -> (Timestamp, Timestamp) {
    let start_of = |day: Date| {
        day.to_zoned_datetime(zone.clone())
            .map_or(Timestamp::MAX, |it| it.timestamp())
    };
    (start_of(first), start_of(last.tomorrow().unwrap_or(last)))
}
