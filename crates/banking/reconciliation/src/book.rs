//! The reconciliation book of one clearing account: a deterministic fold over records.
//!
//! Planning decides everything and changes nothing. Applying a record repeats no decision, so a replay gives
//! the same book even after the matching rules have changed. A transfer is matched or resolved at most once.

mod import;
mod intake;
mod matching;
mod record;
mod types;

pub use record::Record;
pub use types::{Break, BreakKind, Import, LedgerEntry, Options, Origin, Report, Side, Summary};

use crate::ReconcileError;
use crate::references::BATCH_PREFIX;
use jiff::civil::Date;
use record::{Change, Digest, Finding, ImportChange, Source, StatementHeader, Terms, Version};
use std::collections::{BTreeMap, BTreeSet};

/// The length limit of a note.
pub const NOTE_CHARS_MAX: usize = 1_000;

const EPOCH: Date = jiff::civil::date(1970, 1, 1);

/// The imported statements, matched transfers and open breaks of one clearing account.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Book {
    record_count: u64,
    /// Set by the first import.
    terms: Option<Terms>,
    /// In the order of import. Records refer to a statement by its position here.
    statements: Vec<StatementHeader>,
    identities: BTreeSet<Digest>,
    contents: BTreeSet<Digest>,
    /// Every transfer that is matched, resolved or an open break.
    known_transfers: BTreeSet<u128>,
    /// The pairs of statements whose gap is an open or a resolved break.
    known_gaps: BTreeSet<(usize, usize)>,
    open: BTreeMap<u64, OpenBreak>,
    last_break_id: u64,
    automatic_matches: usize,
    manual_matches: usize,
    resolved_breaks: usize,
    last_import_ns: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct OpenBreak {
    finding: Finding,
    opened_ns: u64,
}

impl Book {
    /// Applies a record that was planned on this book in its current state, and returns `true`.
    ///
    /// Any other record is ignored, and the result is `false`. Of two records that were planned on the same
    /// state only the first takes effect, so the other must be planned again.
    pub fn apply(&mut self, record: &Record) -> bool {
        if record.sequence != self.record_count {
            return false;
        }
        self.record_count += 1;
        match &record.change {
            Change::Import(import) => self.apply_import(import, record.time_ns),
            Change::Match {
                statement_break,
                ledger_break,
                ..
            } => {
                self.open.remove(statement_break);
                self.open.remove(ledger_break);
                self.manual_matches += 1;
            }
            Change::Resolve { break_id, .. } => {
                self.open.remove(break_id);
                self.resolved_breaks += 1;
            }
        }
        true
    }

    fn apply_import(&mut self, import: &ImportChange, time_ns: u64) {
        self.last_import_ns = Some(time_ns);
        if import.terms.is_some() {
            self.terms.clone_from(&import.terms);
        }
        for header in &import.statements {
            self.identities.insert(header.identity.clone());
            self.contents.insert(header.content.clone());
            self.statements.push(header.clone());
        }
        for matched in &import.matches {
            self.known_transfers.extend(matched.transfers());
        }
        self.automatic_matches += import.matches.len();
        for id in &import.cleared {
            if let Some(Source::Gap(before, after)) =
                self.open.remove(id).map(|open| open.finding.item.source)
            {
                self.known_gaps.remove(&(before, after));
            }
        }
        for (id, kind, counterpart) in &import.reclassified {
            if let Some(open) = self.open.get_mut(id) {
                (open.finding.kind, open.finding.counterpart) = (*kind, *counterpart);
            }
        }
        for finding in &import.opened {
            match finding.item.source {
                Source::Transfer(id) => drop(self.known_transfers.insert(id.0)),
                Source::Gap(before, after) => drop(self.known_gaps.insert((before, after))),
                Source::Entry(..) | Source::Statement(_) => {}
            }
            self.last_break_id = self.last_break_id.max(finding.id);
            self.open.insert(
                finding.id,
                OpenBreak {
                    finding: finding.clone(),
                    opened_ns: time_ns,
                },
            );
        }
    }

    /// The number of records that were applied.
    #[must_use]
    pub fn record_count(&self) -> u64 {
        self.record_count
    }

    /// Plans to close a break without a match. Its entry is never matched afterwards.
    ///
    /// # Errors
    /// Fails if the break is not open, or if the note is blank or too long.
    pub fn plan_resolve(
        &self,
        break_id: u64,
        note: &str,
        now_ns: u64,
        actor: u64,
    ) -> Result<Record, ReconcileError> {
        self.open_finding(break_id)?;
        let note = check_note(note, true)?;
        Ok(self.record(Change::Resolve { break_id, note }, now_ns, actor))
    }

    /// Plans to match the break of a statement entry with the break of a ledger entry. The note may be empty
    /// if their amounts are equal.
    ///
    /// # Errors
    /// Fails if a break is not open or has another origin, if their directions differ, or if the note is
    /// missing or too long.
    pub fn plan_match(
        &self,
        statement_break: u64,
        ledger_break: u64,
        note: &str,
        now_ns: u64,
        actor: u64,
    ) -> Result<Record, ReconcileError> {
        let theirs = &self.open_finding(statement_break)?.item;
        let ours = &self.open_finding(ledger_break)?.item;
        let problem = if theirs.source.origin() != Origin::Statement {
            format!("break {statement_break} is not a statement entry")
        } else if ours.source.origin() != Origin::Ledger {
            format!("break {ledger_break} is not a ledger entry")
        } else if theirs.side != ours.side {
            "the directions differ".to_owned()
        } else {
            let note = check_note(note, theirs.amount != ours.amount)?;
            return Ok(self.record(
                Change::Match {
                    statement_break,
                    ledger_break,
                    note,
                },
                now_ns,
                actor,
            ));
        };
        Err(ReconcileError::InvalidMatch(problem))
    }

    /// The open breaks in the order of their ids.
    #[must_use]
    pub fn breaks(&self, now_ns: u64) -> Vec<Break> {
        let today = utc_date(now_ns);
        self.open
            .values()
            .map(|open| self.describe(open, today))
            .collect()
    }

    fn describe(&self, open: &OpenBreak, today: Date) -> Break {
        let Finding {
            id,
            kind,
            counterpart,
            item,
        } = &open.finding;
        let (statement, transfer_id) = match item.source {
            Source::Transfer(id) => (None, Some(id.0.to_string())),
            Source::Entry(index, _) | Source::Statement(index) | Source::Gap(_, index) => {
                (self.statements.get(index), None)
            }
        };
        let batch_id = || item.members.first()?.strip_prefix(BATCH_PREFIX);
        Break {
            id: *id,
            kind: *kind,
            origin: item.source.origin(),
            amount: item.amount,
            side: item.side,
            date: item.date,
            age_days: age_days(item.date, today),
            reference: item
                .references
                .first()
                .map(String::as_str)
                .or_else(batch_id)
                .map(str::to_owned),
            description: match item.description.as_str() {
                "" => kind.explanation().to_owned(),
                text => text.to_owned(),
            },
            statement_id: statement.map(|header| header.id.clone()),
            transfer_id,
            counterpart: counterpart.filter(|id| self.open.contains_key(id)),
            opened: open.opened_ns,
        }
    }

    /// The totals of the book.
    #[must_use]
    pub fn summary(&self, now_ns: u64) -> Summary {
        let items = || self.open.values().map(|open| &open.finding.item);
        let open_amount = |side| {
            let entries = items().filter(|item| item.side == side && item.source.origin() != Origin::Balance);
            entries.fold(0, |sum: u128, item| sum.saturating_add(item.amount))
        };
        let latest = self.statements.iter().max_by_key(|header| header.order());
        let terms = self.terms.as_ref();
        Summary {
            bank_account: terms.map(|terms| terms.bank_account.clone()),
            currency: terms.and_then(|terms| terms.currency.clone()),
            exponent: terms.map(|terms| terms.exponent),
            statements: self.statements.len(),
            first_day: self.statements.iter().map(|header| header.first_day).min(),
            last_day: latest.map(|header| header.last_day),
            closing_balance: latest
                .and_then(|header| header.closing)
                .map(|balance| balance.0.to_string()),
            automatic_matches: self.automatic_matches,
            manual_matches: self.manual_matches,
            resolved_breaks: self.resolved_breaks,
            open_breaks: self.open.len(),
            open_debits: open_amount(Side::Debit),
            open_credits: open_amount(Side::Credit),
            oldest_break_days: items()
                .map(|item| item.date)
                .min()
                .map(|date| age_days(date, utc_date(now_ns))),
            last_import: self.last_import_ns,
        }
    }

    fn open_finding(&self, id: u64) -> Result<&Finding, ReconcileError> {
        self.open
            .get(&id)
            .map(|open| &open.finding)
            .ok_or(ReconcileError::BreakNotOpen(id))
    }

    fn record(&self, change: Change, time_ns: u64, actor: u64) -> Record {
        Record {
            version: Version::V1,
            sequence: self.record_count,
            time_ns,
            actor,
            change,
        }
    }
}

fn check_note(note: &str, is_required: bool) -> Result<String, ReconcileError> {
    let note = note.trim();
    if (is_required && note.is_empty()) || note.chars().count() > NOTE_CHARS_MAX {
        return Err(ReconcileError::InvalidNote);
    }
    Ok(note.to_owned())
}

fn utc_date(time_ns: u64) -> Date {
    const DAY_NS: u64 = 86_400 * 1_000_000_000;
    add_days(EPOCH, (time_ns / DAY_NS) as i64)
}

fn add_days(date: Date, days: i64) -> Date {
    date.saturating_add(jiff::SignedDuration::from_hours(days * 24))
}

/// The days since 1970.
fn day_number(date: Date) -> i64 {
    date.duration_since(EPOCH).as_hours() / 24
}

fn age_days(date: Date, today: Date) -> u32 {
    u32::try_from(day_number(today) - day_number(date)).unwrap_or(0)
}
