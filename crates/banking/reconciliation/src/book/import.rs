//! Plans an import: admits the new statements, matches them together with the open breaks, and finds gaps.

use super::intake::{self, Admitted, shorten};
use super::matching::{self, Outcome};
use super::record::{
    Change, Finding, ImportChange, Item, Match, Rule, Source, StatementHeader, Terms, TransferId,
};
use super::{Book, BreakKind, EPOCH, Import, LedgerEntry, Options, Origin, Report, add_days, utc_date};
use crate::amount::format_signed;
use crate::references::reference;
use crate::{Entry, ReconcileError, Statement};
use jiff::civil::Date;
use std::collections::{BTreeMap, BTreeSet};

/// How far beyond the statements [`Book::ledger_range`] looks for late and backdated bookings.
const LATE_BOOKING_DAYS: i64 = 31;

impl Book {
    /// The first and the last day of the ledger entries that [`Book::plan_import`] needs for these statements.
    ///
    /// The last day may be in the future. Passing entries beyond the range is harmless, and lets references
    /// match over a longer time.
    #[must_use]
    pub fn ledger_range(&self, statements: &[Statement], options: &Options) -> (Date, Date) {
        let selected = intake::select(statements, options);
        let periods = selected.iter().filter_map(|statement| statement.period());
        let entry_dates = selected
            .iter()
            .flat_map(|statement| statement.booked_entries().filter_map(Entry::date));
        // The days between the last imported statement and these must be covered too.
        let covered_until = self.statements.iter().map(|header| header.last_day).max();
        let dates = periods
            .flat_map(|(first, last)| [first, last])
            .chain(entry_dates)
            .chain(covered_until);
        let (first, last) = dates
            .fold(None, |range: Option<(Date, Date)>, date| {
                Some(range.map_or((date, date), |(first, last)| (first.min(date), last.max(date))))
            })
            .unwrap_or((EPOCH, EPOCH));
        let waiting = self.open.values().map(|open| &open.finding.item);
        let first = waiting
            .filter(|item| item.source.origin() == Origin::Statement)
            .fold(first, |first, item| first.min(item.date))
            .max(add_days(first, -LATE_BOOKING_DAYS));
        let window = i64::from(options.window_days);
        (
            add_days(first, -window).max(EPOCH),
            add_days(last, window.max(LATE_BOOKING_DAYS)).max(EPOCH),
        )
    }

    /// Plans to import statements and to match them, and the open breaks, with the ledger's entries.
    ///
    /// `ledger_entries` must contain every posted transfer of the account in [`Book::ledger_range`]. Those
    /// that the book already knows are ignored. With no statements, only the open breaks are matched again.
    ///
    /// # Errors
    /// Fails if the statements or the options conflict with each other or with earlier imports, or if an amount
    /// has more decimal places than the ledger.
    pub fn plan_import(
        &self,
        statements: &[Statement],
        ledger_entries: &[LedgerEntry],
        options: &Options,
        now_ns: u64,
        actor: u64,
    ) -> Result<Import, ReconcileError> {
        let selected = intake::select(statements, options);
        let terms = intake::agree_terms(self.terms.as_ref(), statements, &selected, options)?;
        let mut plan = Plan {
            book: self,
            terms: &terms,
            change: ImportChange::default(),
            report: Report {
                bank_account: terms.bank_account.clone(),
                statements_skipped: statements.len() - selected.len(),
                open_breaks: self.open.len(),
                ..Report::default()
            },
            last_break_id: self.last_break_id,
        };
        let mut new_items = plan.admit(&selected, utc_date(now_ns))?;
        plan.update_gaps();
        new_items.extend(self.unknown_transfers(ledger_entries));
        plan.match_items(&new_items, options.window_days);

        let Plan {
            mut change,
            mut report,
            ..
        } = plan;
        let is_new = |id| !self.known_transfers.contains(&id);
        if change.statements.is_empty() && !change.matches.iter().flat_map(Match::transfers).any(is_new) {
            return Ok(Import { record: None, report });
        }
        count_changes(&change, &mut report);
        change.terms = Some(terms).filter(|terms| Some(terms) != self.terms.as_ref());
        Ok(Import {
            record: Some(self.record(Change::Import(change), now_ns, actor)),
            report,
        })
    }

    /// The entries that the book has not seen, in an order that does not depend on the caller's.
    fn unknown_transfers(&self, entries: &[LedgerEntry]) -> Vec<Item> {
        let unknown: BTreeMap<u128, &LedgerEntry> = entries
            .iter()
            .filter(|entry| entry.amount > 0 && !self.known_transfers.contains(&entry.transfer_id))
            .map(|entry| (entry.transfer_id, entry))
            .collect();
        let to_item = |entry: &LedgerEntry| Item {
            references: entry
                .references
                .iter()
                .filter_map(|text| reference(&shorten(text)))
                .collect(),
            ..Item::new(
                Source::Transfer(TransferId(entry.transfer_id)),
                entry.side,
                entry.amount,
                entry.date,
            )
        };
        let mut items: Vec<Item> = unknown.into_values().map(to_item).collect();
        items.sort_by_key(|item| item.date);
        items
    }
}

fn count_changes(change: &ImportChange, report: &mut Report) {
    for Match(_, rule, _) in &change.matches {
        match rule {
            Rule::Reference => report.matched_by_reference += 1,
            Rule::Batch => report.matched_by_batch += 1,
            Rule::Amount => report.matched_by_amount += 1,
        }
    }
    report.statements_imported = change.statements.len();
    report.breaks_opened = change.opened.len();
    report.breaks_cleared = change.cleared.len();
    report.open_breaks = report.open_breaks + report.breaks_opened - report.breaks_cleared;
}

struct Plan<'a> {
    book: &'a Book,
    terms: &'a Terms,
    change: ImportChange,
    report: Report,
    last_break_id: u64,
}

impl Plan<'_> {
    fn headers(&self) -> impl Iterator<Item = &StatementHeader> {
        self.book.statements.iter().chain(&self.change.statements)
    }

    fn next_break_id(&mut self) -> u64 {
        self.last_break_id += 1;
        self.last_break_id
    }

    fn open_balance_break(&mut self, kind: BreakKind, item: Item) {
        let id = self.next_break_id();
        self.change.opened.push(Finding {
            id,
            kind,
            counterpart: None,
            item,
        });
    }

    /// Adds the statements that are new, and returns their payments.
    fn admit(&mut self, statements: &[&Statement], today: Date) -> Result<Vec<Item>, ReconcileError> {
        let (mut identities, mut contents) = (BTreeSet::new(), BTreeSet::new());
        let mut payments = Vec::new();
        for statement in statements {
            let (identity, content) = (intake::identity(statement), intake::content(statement));
            if self.book.contents.contains(&content) || !contents.insert(content.clone()) {
                self.report.statements_already_imported += 1;
                continue;
            }
            if self.book.identities.contains(&identity) || !identities.insert(identity.clone()) {
                return Err(ReconcileError::ConflictingStatement {
                    id: shorten(&statement.id),
                });
            }
            let admitted = Admitted {
                statement,
                index: self.book.statements.len() + self.change.statements.len(),
                terms: self.terms,
                period: statement.period().unwrap_or((today, today)),
            };
            self.change.statements.push(admitted.header(identity, content)?);
            payments.extend(admitted.payments()?);
            if let Some((kind, item)) = admitted.balance_break()? {
                self.open_balance_break(kind, item);
            }
            let booked = statement.booked_entries().count();
            self.report.entries += booked;
            self.report.pending_entries += statement.entries.len() - booked;
        }
        Ok(payments)
    }

    /// Opens a break for each new gap, and clears those that a late statement has come between.
    fn update_gaps(&mut self) {
        let mut ordered: Vec<(usize, &StatementHeader)> = self.headers().enumerate().collect();
        ordered.sort_by_key(|(_, header)| header.order());
        let mut gaps = BTreeMap::new();
        for ((before_index, before), (after_index, after)) in ordered.iter().zip(ordered.iter().skip(1)) {
            let (Some(closing), Some(opening)) = (before.closing, after.opening) else {
                continue;
            };
            if closing == opening {
                continue;
            }
            let text = |minor| format_signed(minor, self.terms.exponent);
            let description = format!(
                "The statement of {} closes with {}, but the next one opens with {}.",
                before.last_day,
                text(closing.0),
                text(opening.0)
            );
            let side = self.terms.side_of(opening.0.saturating_sub(closing.0));
            let source = Source::Gap(*before_index, *after_index);
            let item = Item::new(source, side, opening.0.abs_diff(closing.0), after.first_day);
            gaps.insert((*before_index, *after_index), Item { description, ..item });
        }
        for (id, open) in &self.book.open {
            if matches!(open.finding.item.source, Source::Gap(before, after) if !gaps.contains_key(&(before, after)))
            {
                self.change.cleared.push(*id);
            }
        }
        for (pair, item) in gaps {
            if !self.book.known_gaps.contains(&pair) {
                self.open_balance_break(BreakKind::BalanceGap, item);
            }
        }
    }

    /// Matches the open breaks and the new items, and turns the leftovers into breaks.
    fn match_items(&mut self, new_items: &[Item], window_days: u32) {
        let findings = self.book.open.values().map(|open| &open.finding);
        let earlier: Vec<&Finding> = findings
            .filter(|finding| finding.item.source.origin() != Origin::Balance)
            .collect();
        let items: Vec<&Item> = earlier
            .iter()
            .map(|finding| &finding.item)
            .chain(new_items)
            .collect();
        let outcomes = matching::run(&items, window_days);

        let mut ids: Vec<Option<u64>> = earlier.iter().map(|finding| Some(finding.id)).collect();
        let first_day = self.headers().map(|header| header.first_day).min();
        let last_day = self.headers().map(|header| header.last_day).max();
        for (item, outcome) in items.iter().zip(&outcomes).skip(earlier.len()) {
            // A transfer outside the statements' period is not overdue, unless a statement names it.
            let is_due = item.source.origin() == Origin::Statement
                || (first_day..=last_day).contains(&Some(item.date));
            let is_break = matches!(outcome, Outcome::Open(_, link) if is_due || link.is_some());
            ids.push(is_break.then(|| self.next_break_id()));
        }

        for (index, outcome) in outcomes.iter().enumerate() {
            if let Outcome::Matched(rule, ours) = outcome {
                let transfers = ours.iter().filter_map(|index| match items[*index].source {
                    Source::Transfer(id) => Some(id),
                    _ => None,
                });
                self.change
                    .matches
                    .push(Match(items[index].source, *rule, transfers.collect()));
            }
            let Some(id) = ids[index] else { continue };
            let Outcome::Open(kind, link) = *outcome else {
                self.change.cleared.push(id);
                continue;
            };
            let counterpart = link.and_then(|other| ids[other]);
            match earlier.get(index) {
                None => self.change.opened.push(Finding {
                    id,
                    kind,
                    counterpart,
                    item: items[index].clone(),
                }),
                Some(finding) if (finding.kind, finding.counterpart) != (kind, counterpart) => {
                    self.change.reclassified.push((id, kind, counterpart));
                }
                Some(_) => {}
            }
        }
    }
}
