//! Plans an import: admits the new statements, matches them together with the open breaks, and finds gaps.

mod notifications;

use super::intake::{self, Admitted, transfer_item};
use super::late_notices::{self, Notified};
use super::matching::{self, Outcome};
use super::record::{
    Change, Finding, ImportChange, Item, Match, MatchAmounts, MinorBalance, Rule, Source, StatementHeader,
    Terms, TransferId,
};
use super::{Book, BreakKind, EPOCH, Import, LedgerEntry, Options, Origin, Report, add_days, utc_date};
use crate::amount::format_signed;
use crate::{Entry, ReconcileError, Statement, memory};
use budget::{Refusal, checkpoint};
use jiff::civil::Date;
use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;
use std::sync::Arc;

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
        let selected = selected.iter().map(|at| &statements[*at]);
        let periods = selected.clone().filter_map(Statement::period);
        let entry_dates = selected.flat_map(|statement| statement.booked_entries().filter_map(Entry::date));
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
    ///
    /// # Errors
    /// Fails if the request is stopped.
    pub fn transfers_to_rematch(&self, statements: &[Statement]) -> Result<BTreeSet<u128>, ReconcileError> {
        let days: BTreeSet<Date> = statements
            .iter()
            .filter(|it| !it.is_notification)
            .filter_map(Statement::period)
            .map(|(_, last)| last)
            .collect();
        let same_day: BTreeSet<usize> = (0..self.statements.len())
            .filter(|index| days.contains(&self.statements[*index].last_day))
            .collect();
        let open = self.open.values().map(|open| open.finding.item.source);
        let mut transfers: BTreeSet<u128> = open.filter_map(Source::transfer).collect();
        let notified = Notified::new(statements)?;
        for found in self.settlements_of(&same_day).chain(notified.matches(self)) {
            let (_, settlement) = found?;
            transfers.extend(settlement.legs.iter().filter_map(|leg| leg.source.transfer()));
        }
        Ok(transfers)
    }

    /// Plans to import statements and to match them, and the open breaks, with the ledger's entries. It copies its input, so a
    /// large import uses an [`ImportDraft`] instead.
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
        let mut draft = ImportDraft::new(Arc::new(self.clone()), statements.to_vec(), options, now_ns)?;
        draft.add_transfers(ledger_entries)?;
        draft.finish(actor)
    }
}

/// An item to match.
struct Candidate {
    item: Arc<Item>,
    /// Its break, if that is already open.
    break_id: Option<u64>,
}

impl Candidate {
    fn new(item: impl Into<Arc<Item>>) -> Self {
        Self {
            item: item.into(),
            break_id: None,
        }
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
    report.statements_superseded += change.superseded.len();
    report.notifications_imported = change.notifications.len();
    report.breaks_opened = change.opened.len();
    report.breaks_cleared = change.cleared.len();
    report.open_breaks = report.open_breaks + report.breaks_opened - report.breaks_cleared;
}

/// [`Book::plan_import`] in steps. It frees the statements before it takes the ledger's entries, and keeps both in a compact form.
pub struct ImportDraft {
    book: Arc<Book>,
    terms: Terms,
    window_days: u32,
    now_ns: u64,
    change: ImportChange,
    report: Report,
    last_break_id: u64,
    notified: Notified,
    candidates: Vec<Candidate>,
    /// The positions of the transfers among `candidates`, by id.
    earlier_transfers: BTreeMap<u128, usize>,
    /// The ledger's other entries.
    transfers: Vec<Arc<Item>>,
}

impl ImportDraft {
    /// Admits the statements.
    ///
    /// # Errors
    /// Fails like [`Book::plan_import`], or if the request is stopped.
    pub fn new(
        book: Arc<Book>,
        statements: Vec<Statement>,
        options: &Options,
        now_ns: u64,
    ) -> Result<Self, ReconcileError> {
        let selected = intake::select(&statements, options);
        let terms = intake::agree_terms(book.terms.as_ref(), &statements, &selected, options)?;
        let mut draft = Self {
            window_days: options.window_days,
            now_ns,
            change: ImportChange::default(),
            report: Report {
                bank_account: terms.bank_account.clone(),
                statements_skipped: statements.len() - selected.len(),
                open_breaks: book.open.len(),
                ..Report::default()
            },
            last_break_id: book.last_break_id,
            notified: Notified::new(&statements)?,
            candidates: Vec::new(),
            earlier_transfers: BTreeMap::new(),
            transfers: Vec::new(),
            book,
            terms,
        };
        let new = draft.admit(&statements, &selected, options)?;
        let payments = draft.take_payments(statements, &new)?;
        draft.update_gaps()?;
        draft.candidates = draft.earlier_candidates()?;
        for (at, it) in draft.candidates.iter().enumerate() {
            checkpoint()?;
            draft
                .earlier_transfers
                .extend(it.item.source.transfer().map(|id| (id, at)));
        }
        memory::extend(&mut draft.candidates, payments.into_iter().map(Candidate::new))?;
        Ok(draft)
    }

    /// Takes some of the ledger's entries, in any order. Those that are candidates already get their current text.
    ///
    /// # Errors
    /// Fails if the request is stopped.
    pub fn add_transfers(&mut self, entries: &[LedgerEntry]) -> Result<(), ReconcileError> {
        for entry in entries {
            checkpoint()?;
            let mut item = transfer_item(entry);
            let Some(at) = self.earlier_transfers.remove(&entry.transfer_id) else {
                memory::push(&mut self.transfers, Arc::new(item))?;
                continue;
            };
            let stored = &mut self.candidates[at].item;
            // After an erasure, only the book has the references.
            if item.references.is_empty() {
                item.references.clone_from(&stored.references);
            }
            *stored = Arc::new(item);
        }
        Ok(())
    }

    /// Matches the entries.
    ///
    /// # Errors
    /// Fails if the request is stopped.
    pub fn finish(mut self, actor: u64) -> Result<Import, ReconcileError> {
        let mut candidates = std::mem::take(&mut self.candidates);
        let mut transfers = std::mem::take(&mut self.transfers);
        // The result must not depend on the caller's order.
        transfers.sort_by_key(|it| it.source.transfer());
        transfers.dedup_by_key(|it| it.source);
        self.apply_notices(&mut candidates, &transfers)?;
        let first_new = candidates.len();
        for item in transfers {
            checkpoint()?;
            if item.amount > 0
                && !item
                    .source
                    .transfer()
                    .is_some_and(|id| self.book.knows_transfer(id))
            {
                memory::push(&mut candidates, Candidate::new(item))?;
            }
        }
        candidates[first_new..].sort_by_cached_key(|it| it.item.date);
        self.match_items(candidates)?;

        let (mut change, mut report) = (self.change, self.report);
        let has_new_file = !change.statements.is_empty() || !change.notifications.is_empty();
        if !has_new_file && change.matches.is_empty() && change.opened.is_empty() && change.cleared.is_empty()
        {
            return Ok(Import { record: None, report });
        }
        count_changes(&change, &mut report);
        change.terms = Some(self.terms).filter(|terms| Some(terms) != self.book.terms.as_ref());
        let record = self
            .book
            .record(Change::Import(Box::new(change)), self.now_ns, actor);
        Ok(Import {
            record: Some(record),
            report,
        })
    }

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
            item: item.into(),
        });
    }

    /// Adds the new notifications and the headers of the new statements. Returns the positions of those statements.
    fn admit(
        &mut self,
        statements: &[Statement],
        selected: &[usize],
        options: &Options,
    ) -> Result<Vec<usize>, ReconcileError> {
        let today = utc_date(self.now_ns);
        let mut file_order: BTreeMap<String, usize> = BTreeMap::new();
        let mut new = Vec::new();
        let mut notices = self.index_notices(statements, today)?;
        for &position in selected {
            checkpoint()?;
            let statement = &statements[position];
            let (content, parties) = (intake::content(statement)?, intake::parties(statement)?);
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
                terms: &self.terms,
                period: statement.period().unwrap_or((today, today)),
            };
            if statement.is_notification {
                self.change.notifications.push(key);
                let entries = admitted.notices()?;
                self.admit_notices(
                    statement,
                    entries,
                    &mut notices,
                    selected.last() == Some(&position),
                )?;
                continue;
            }
            memory::push(
                &mut self.change.statements,
                admitted.header(content, parties, &options.zone)?,
            )?;
            new.push(position);
        }
        self.change.superseded = self.book.superseded_by(&self.change.statements, &file_order)?;
        Ok(new)
    }

    /// Converts the new statements that are in force, and frees each entry as it goes.
    fn take_payments(
        &mut self,
        mut statements: Vec<Statement>,
        new: &[usize],
    ) -> Result<Vec<Arc<Item>>, ReconcileError> {
        let mut payments = Vec::new();
        for (number, &at) in new.iter().enumerate() {
            checkpoint()?;
            let (header, index) = (
                &self.change.statements[number],
                self.book.statements.len() + number,
            );
            if self.change.superseded.contains(&index) {
                continue;
            }
            let (terms, period) = (&self.terms, (header.first_day, header.last_day));
            let statement = &mut statements[at];
            let balance_break = Admitted {
                statement,
                terms,
                period,
            }
            .balance_break(index);
            let entries = std::mem::take(&mut statement.entries);
            let admitted = Admitted {
                statement,
                terms,
                period,
            };
            for (position, entry) in entries.into_iter().enumerate() {
                if entry.is_pending {
                    self.report.pending_entries += 1;
                    continue;
                }
                self.report.entries += 1;
                admitted.payments(Source::Entry(index, position), &entry, |item| {
                    memory::push(&mut payments, Arc::new(item))
                })?;
            }
            if let Some((kind, item)) = balance_break? {
                self.open_balance_break(kind, item);
            }
        }
        Ok(payments)
    }

    /// Opens a break for each new gap, and clears those that a late statement has come between.
    fn update_gaps(&mut self) -> Result<(), Refusal> {
        let mut ordered: Vec<(usize, &StatementHeader)> = self.headers().collect();
        ordered.sort_by_key(|(_, header)| header.order());
        let mut gaps = BTreeMap::new();
        for ((before_index, before), (after_index, after)) in ordered.iter().zip(ordered.iter().skip(1)) {
            checkpoint()?;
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
            )
            .into();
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
            checkpoint()?;
            if !self.book.known_gaps.contains(&pair) {
                self.open_balance_break(BreakKind::BalanceGap, item);
            }
        }
        Ok(())
    }

    /// The entries that are open breaks, and those that were matched with a superseded statement. That statement's own are dropped.
    fn earlier_candidates(&mut self) -> Result<Vec<Candidate>, Refusal> {
        let mut candidates = Vec::new();
        for (id, open) in &self.book.open {
            checkpoint()?;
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
        for found in self.book.settlements_of(&self.change.superseded) {
            let (id, settlement) = found?;
            self.change.undone.push(id);
            let freed = settlement
                .items()?
                .into_iter()
                .filter(|item| !item.source.is_in(&self.change.superseded));
            memory::extend(&mut candidates, freed.map(Candidate::new))?;
        }
        Ok(candidates)
    }

    /// Matches the candidates, and turns the leftovers into breaks.
    fn match_items(&mut self, candidates: Vec<Candidate>) -> Result<(), Refusal> {
        // Break ids start at 1, so they need no more room than the items' pointers.
        let mut ids: Vec<_> = candidates
            .iter()
            .map(|it| it.break_id.and_then(NonZeroU64::new))
            .collect();
        let mut items = memory::collect(candidates.into_iter().map(|it| Some(it.item)))?;
        let borrowed = memory::collect(items.iter().flatten().map(Arc::as_ref))?;
        let outcomes = matching::run(&borrowed, self.window_days, self.terms.side_of(-1))?;

        let first_day = self.headers().map(|(_, header)| header.first_day).min();
        let last_day = self.headers().map(|(_, header)| header.last_day).max();
        for ((item, id), outcome) in borrowed.into_iter().zip(&mut ids).zip(&outcomes) {
            // A transfer outside the statements' period is not overdue, unless a statement names it.
            let is_due = item.source.origin() == Origin::Statement
                || (first_day..=last_day).contains(&Some(item.date));
            let is_break = matches!(outcome, Outcome::Open(_, link) if is_due || link.is_some());
            if is_break && id.is_none() {
                *id = NonZeroU64::new(self.next_break_id());
            }
        }

        // Each item is freed once it is recorded, which makes room for the record.
        let mut take = |index: usize| items[index].take().expect("an item has one outcome");
        for (index, outcome) in outcomes.into_iter().enumerate() {
            checkpoint()?;
            if let Outcome::Matched(rule, others) = &outcome {
                let others: Vec<_> = others.iter().map(|other| take(*other)).collect();
                self.add_match(&take(index), *rule, &others)?;
            }
            let Some(id) = ids[index].map(u64::from) else {
                continue;
            };
            let Outcome::Open(kind, link) = outcome else {
                self.change.cleared.push(id);
                continue;
            };
            let counterpart = link.and_then(|other| ids[other as usize]).map(u64::from);
            match self.book.open.get(&id).map(|open| &open.finding) {
                None => {
                    let finding = Finding {
                        id,
                        kind,
                        counterpart,
                        item: take(index).stored(),
                    };
                    memory::push(&mut self.change.opened, finding)?;
                }
                Some(finding) if (finding.kind, finding.counterpart) != (kind, counterpart) => {
                    self.change.reclassified.push((id, kind, counterpart));
                }
                Some(_) => {}
            }
        }
        Ok(())
    }

    fn add_match(&mut self, entry: &Item, rule: Rule, others: &[Arc<Item>]) -> Result<(), Refusal> {
        let (ours, further): (Vec<&Item>, Vec<&Item>) = others
            .iter()
            .map(Arc::as_ref)
            .partition(|it| it.source.origin() == Origin::Ledger);
        if let Some(outline) = late_notices::outline(entry, &ours) {
            memory::push(&mut self.change.outlines, (self.change.matches.len(), outline))?;
        }
        let transfers = ours.iter().filter_map(|it| it.source.transfer()).map(TransferId);
        memory::push(
            &mut self.change.matches,
            Match(entry.source, rule, transfers.collect()),
        )?;
        let sources = further.iter().map(|it| it.source).collect();
        let all = std::iter::once(entry).chain(ours).chain(further);
        let amounts = all.map(|it| (MinorBalance(it.signed()), it.date)).collect();
        memory::push(&mut self.change.amounts, MatchAmounts(amounts, sources))
    }
}
