//! Plans an import: admits the new statements, matches them together with the open breaks, and finds gaps.

use super::intake::{self, Admitted, shorten, transfer_item};
use super::late_notices::{self, RestoredMatch};
use super::matching::{self, Outcome};
use super::record::{
    Change, Finding, ImportChange, Item, Match, MatchAmounts, MinorBalance, Notice, Rule, Source,
    StatementHeader, Terms, TransferId,
};
use super::{
    Book, BreakKind, EPOCH, Import, LedgerEntry, Options, Origin, Report, add_days, notices, utc_date,
};
use crate::amount::format_signed;
use crate::{Entry, ReconcileError, Statement};
use jiff::civil::Date;
use std::collections::{BTreeMap, BTreeSet};

/// How far beyond the statements [`Book::ledger_range`] looks for late and backdated bookings.
pub const LATE_BOOKING_DAYS: i64 = 31;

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

    /// The transfers that [`Book::plan_import`] needs whatever their day: the open breaks, and those that a correction or a notification could free.
    #[must_use]
    pub fn transfers_to_rematch(&self, statements: &[Statement]) -> BTreeSet<u128> {
        let days: BTreeSet<Date> = statements
            .iter()
            .filter(|it| !it.is_notification)
            .filter_map(Statement::period)
            .map(|(_, last)| last)
            .collect();
        let same_day: BTreeSet<usize> = (0..self.statements.len())
            .filter(|index| days.contains(&self.statements[*index].last_day))
            .collect();
        let settled = self
            .settlements_of(&same_day)
            .into_iter()
            .chain(self.notified_matches(statements))
            .flat_map(|(_, it)| it.legs);
        let open = self.open.values().map(|open| open.finding.item.source);
        settled
            .map(|leg| leg.source)
            .chain(open)
            .filter_map(Source::transfer)
            .collect()
    }

    /// Plans to import statements and to match them, and the open breaks, with the ledger's entries.
    ///
    /// `ledger_entries` must contain every posted transfer in [`Book::ledger_range`] that the book does not know, and
    /// [`Book::transfers_to_rematch`]. The report has no `balance` yet. With no statements, only the open breaks are matched again.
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
        let payments = plan.admit(&selected, options, utc_date(now_ns))?;
        plan.update_gaps();
        let mut candidates = plan.earlier_candidates();
        candidates.extend(payments.into_iter().map(Candidate::new));
        plan.apply_notices(&mut candidates, statements, ledger_entries);
        self.add_transfers(&mut candidates, ledger_entries);
        plan.match_items(&candidates, options.window_days);

        let Plan {
            mut change,
            mut report,
            ..
        } = plan;
        let has_new_file = !change.statements.is_empty() || !change.notifications.is_empty();
        if !has_new_file && change.matches.is_empty() && change.opened.is_empty() && change.cleared.is_empty()
        {
            return Ok(Import { record: None, report });
        }
        count_changes(&change, &mut report);
        change.terms = Some(terms).filter(|terms| Some(terms) != self.terms.as_ref());
        Ok(Import {
            record: Some(self.record(Change::Import(Box::new(change)), now_ns, actor)),
            report,
        })
    }

    /// Gives the candidates their current text, and adds the entries that the book has not seen, in an order that does not depend on
    /// the caller's.
    fn add_transfers(&self, candidates: &mut Vec<Candidate>, entries: &[LedgerEntry]) {
        let mut by_id: BTreeMap<u128, &LedgerEntry> =
            entries.iter().map(|entry| (entry.transfer_id, entry)).collect();
        for Candidate { item, .. } in candidates.iter_mut() {
            if let Some(entry) = item.source.transfer().and_then(|id| by_id.remove(&id)) {
                let stored = std::mem::replace(item, transfer_item(entry));
                // After an erasure, only the book has the references.
                if item.references.is_empty() {
                    item.references = stored.references;
                }
            }
        }
        by_id.retain(|id, entry| entry.amount > 0 && !self.knows_transfer(*id));
        let mut items: Vec<Item> = by_id.into_values().map(transfer_item).collect();
        items.sort_by_key(|item| item.date);
        candidates.extend(items.into_iter().map(Candidate::new));
    }
}

/// An item to match.
struct Candidate {
    item: Item,
    /// Its break, if that is already open.
    break_id: Option<u64>,
}

impl Candidate {
    fn new(item: Item) -> Self {
        Self { item, break_id: None }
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
    report.statements_superseded = change.superseded.len();
    report.notifications_imported = change.notifications.len();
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
    /// The statements that are in force after the import, with their positions.
    fn headers(&self) -> impl Iterator<Item = (usize, &StatementHeader)> {
        let all = self
            .book
            .statements
            .iter()
            .chain(&self.change.statements)
            .enumerate();
        all.filter(|(index, _)| {
            !self.book.superseded.contains(index) && !self.change.superseded.contains(index)
        })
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
    fn admit(
        &mut self,
        statements: &[&Statement],
        options: &Options,
        today: Date,
    ) -> Result<Vec<Item>, ReconcileError> {
        let mut file_order: BTreeMap<String, usize> = BTreeMap::new();
        let mut new = Vec::new();
        for (position, statement) in statements.iter().enumerate() {
            let (content, parties) = (intake::content(statement), intake::parties(statement));
            // A statement that an earlier release imported is known by its content alone.
            let key = if self.book.contents.contains(&content) {
                content.clone()
            } else {
                format!("{content}{parties}")
            };
            let is_first = *file_order.entry(key.clone()).or_insert(position) == position;
            if !is_first || self.book.contents.contains(&key) {
                self.report.statements_already_imported += 1;
                continue;
            }
            let admitted = Admitted {
                statement,
                index: self.book.statements.len() + self.change.statements.len(),
                terms: self.terms,
                period: statement.period().unwrap_or((today, today)),
            };
            if statement.is_notification {
                self.change.notifications.push(key);
                let entries = admitted.notices()?;
                if notices::is_correction(&entries, self.book.notices.iter().chain(&self.change.notices)) {
                    return Err(ReconcileError::ConflictingNotification {
                        id: shorten(&statement.id),
                    });
                }
                self.change.notices.extend(entries);
                continue;
            }
            self.change
                .statements
                .push(admitted.header(content, parties, &options.zone)?);
            new.push(admitted);
        }
        self.change.superseded = self.book.superseded_by(&self.change.statements, &file_order)?;
        new.retain(|it| !self.change.superseded.contains(&it.index));
        let mut payments = Vec::new();
        for admitted in new {
            let statement = admitted.statement;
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
        let mut ordered: Vec<(usize, &StatementHeader)> = self.headers().collect();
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

    /// The entries that are open breaks, and those that were matched with a superseded statement. That statement's own are dropped.
    fn earlier_candidates(&mut self) -> Vec<Candidate> {
        let mut candidates = Vec::new();
        for (id, open) in &self.book.open {
            let item = &open.finding.item;
            match item.source {
                Source::Gap(..) => {}
                source if source.is_in(&self.change.superseded) => self.change.cleared.push(*id),
                Source::Statement(_) => {}
                Source::Entry(..) | Source::Transfer(_) => candidates.push(Candidate {
                    item: item.clone(),
                    break_id: Some(*id),
                }),
            }
        }
        for (id, settlement) in self.book.settlements_of(&self.change.superseded) {
            self.change.undone.push(id);
            let freed = settlement
                .items()
                .into_iter()
                .filter(|item| !item.source.is_in(&self.change.superseded));
            candidates.extend(freed.map(Candidate::new));
        }
        candidates
    }

    /// The matches that the new notices may describe.
    fn matches_to_check(&self, statements: &[Statement], ledger: &[LedgerEntry]) -> Vec<RestoredMatch> {
        if self.change.notices.is_empty() {
            return Vec::new();
        }
        let ledger: BTreeMap<u128, &LedgerEntry> = ledger.iter().map(|it| (it.transfer_id, it)).collect();
        let undone: BTreeSet<u64> = self.change.undone.iter().copied().collect();
        let matches = self.book.notified_matches(statements).into_iter();
        matches
            .filter(|(id, _)| !undone.contains(id))
            .map(|(id, it)| RestoredMatch::new(id, &it, &ledger))
            .collect()
    }

    /// Replaces statement entries with the payments that a notification lists for them, and undoes the matches that these contradict.
    fn apply_notices(
        &mut self,
        candidates: &mut Vec<Candidate>,
        statements: &[Statement],
        ledger: &[LedgerEntry],
    ) {
        let known = &self.book.notices;
        self.change
            .notices
            .retain(|digest, _| !known.contains_key(digest));
        if known.is_empty() && self.change.notices.is_empty() {
            return;
        }
        let first_day = self.change.statements.iter().map(|header| header.first_day).min();
        self.change.notices_kept_from = first_day.map(|day| add_days(day, -LATE_BOOKING_DAYS));
        let all: Vec<&Notice> = known.values().chain(self.change.notices.values()).collect();
        let matches = self.matches_to_check(statements, ledger);
        let matched = matches.iter().flat_map(|it| &it.entries);
        let items: Vec<&Item> = candidates.iter().map(|it| &it.item).chain(matched).collect();
        let mut described = notices::describe(&all, &items, |item, notice| {
            notice >= known.len() || candidates.get(item).is_some_and(|it| it.break_id.is_none())
        });
        let mut position = candidates.len();
        for (index, candidate) in std::mem::take(candidates).into_iter().enumerate() {
            match described.remove(&index) {
                Some(payments) => {
                    self.change.cleared.extend(candidate.break_id);
                    candidates.extend(payments.into_iter().map(Candidate::new));
                }
                None => candidates.push(candidate),
            }
        }
        for restored in matches {
            let (id, end) = (restored.id, position + restored.entries.len());
            let notified = (position..end).map(|index| described.remove(&index)).collect();
            position = end;
            if let Some(freed) = restored.check(notified, self.terms.side_of(-1)) {
                self.change.undone.push(id);
                candidates.extend(freed.into_iter().map(Candidate::new));
            }
        }
    }

    /// Matches the candidates, and turns the leftovers into breaks.
    fn match_items(&mut self, candidates: &[Candidate], window_days: u32) {
        let items: Vec<&Item> = candidates.iter().map(|it| &it.item).collect();
        let outcomes = matching::run(&items, window_days, self.terms.side_of(-1));

        let mut ids: Vec<Option<u64>> = Vec::new();
        let first_day = self.headers().map(|(_, header)| header.first_day).min();
        let last_day = self.headers().map(|(_, header)| header.last_day).max();
        for (Candidate { item, break_id }, outcome) in candidates.iter().zip(&outcomes) {
            // A transfer outside the statements' period is not overdue, unless a statement names it.
            let is_due = item.source.origin() == Origin::Statement
                || (first_day..=last_day).contains(&Some(item.date));
            let is_break = matches!(outcome, Outcome::Open(_, link) if is_due || link.is_some());
            ids.push(break_id.or_else(|| is_break.then(|| self.next_break_id())));
        }

        for (index, outcome) in outcomes.iter().enumerate() {
            if let Outcome::Matched(rule, others) = outcome {
                self.add_match(items[index], *rule, others.iter().map(|other| items[*other]));
            }
            let Some(id) = ids[index] else { continue };
            let Outcome::Open(kind, link) = *outcome else {
                self.change.cleared.push(id);
                continue;
            };
            let counterpart = link.and_then(|other| ids[other]);
            match self.book.open.get(&id).map(|open| &open.finding) {
                None => self.change.opened.push(Finding {
                    id,
                    kind,
                    counterpart,
                    item: items[index].stored(),
                }),
                Some(finding) if (finding.kind, finding.counterpart) != (kind, counterpart) => {
                    self.change.reclassified.push((id, kind, counterpart));
                }
                Some(_) => {}
            }
        }
    }

    fn add_match<'i>(&mut self, entry: &'i Item, rule: Rule, others: impl Iterator<Item = &'i Item>) {
        let (ours, further): (Vec<&Item>, Vec<&Item>) =
            others.partition(|it| it.source.origin() == Origin::Ledger);
        if let Some(outline) = late_notices::outline(entry, &ours) {
            self.change.outlines.push((self.change.matches.len(), outline));
        }
        let transfers = ours.iter().filter_map(|it| it.source.transfer()).map(TransferId);
        self.change
            .matches
            .push(Match(entry.source, rule, transfers.collect()));
        let sources = further.iter().map(|it| it.source).collect();
        let all = std::iter::once(entry).chain(ours).chain(further);
        let amounts = all.map(|it| (MinorBalance(it.signed()), it.date)).collect();
        self.change.amounts.push(MatchAmounts(amounts, sources));
    }
}
