//! The reconciliation book of one clearing account: a deterministic fold over records.
//!
//! Planning decides everything and changes nothing. Applying a record repeats no decision, so a replay gives
//! the same book even after the matching rules have changed. A transfer is in at most one match or break.

mod corrected_notices;
mod corrections;
mod counterparty;
mod footprint;
mod import;
mod intake;
mod keys;
mod late_notices;
mod matching;
mod mentions;
mod notices;
mod parts;
mod proof;
mod record;
mod settlement_table;
mod settlements;
mod types;

pub use counterparty::Counterparty;
pub use import::{ImportDraft, LATE_BOOKING_DAYS};
pub use parts::Part;
pub use proof::{BalanceProof, Opening, Proof};
pub use record::Record;
pub use settlements::{MatchView, MatchedEntry};
pub use types::{Break, BreakKind, Import, LedgerEntry, Options, Origin, Report, Side, Summary};

use crate::ReconcileError;
use crate::references::BATCH_PREFIX;
use jiff::civil::Date;
use record::{Change, Digest, Finding, ImportChange, Notice, Source, StatementHeader, Terms};
use settlements::Settlement;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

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
    /// The statements that a correction has replaced.
    superseded: BTreeSet<usize>,
    /// The entries of recent notifications.
    notices: BTreeMap<Digest, Arc<Notice>>,
    contents: BTreeSet<Digest>,
    /// Every transfer that is matched, resolved or an open break.
    known_transfers: spill::SpillMap<16>,
    /// The pairs of statements whose gap is an open or a resolved break.
    known_gaps: BTreeSet<(usize, usize)>,
    open: BTreeMap<u64, OpenBreak>,
    last_break_id: u64,
    /// The matches and closed breaks, numbered from 1 in the order of the records.
    settlements: settlement_table::SettlementTable,
    last_settlement_id: u64,
    /// The sum of the differences of all matched entries at each place.
    matched_totals: BTreeMap<proof::Place, i128>,
    /// Only in a [`Book::preview`]: the same for the open breaks that it leaves out of `open`.
    open_totals: BTreeMap<proof::Place, i128>,
    /// The explained amount, and the note.
    opening_explanation: Option<(i128, String)>,
    last_import_ns: Option<u64>,
    /// The last import saw the transfers before this time.
    read_before: Option<jiff::Timestamp>,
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
                note,
            } => self.settle_by_hand(&[*statement_break, *ledger_break], note),
            Change::Resolve { break_id, note } => self.settle_by_hand(&[*break_id], note),
            Change::Group { breaks, note } => self.settle_by_hand(breaks, note),
            Change::Unmatch { match_id, opened, .. } => {
                self.undo(*match_id);
                self.open_breaks(opened, record.time_ns);
            }
            Change::Opening { amount, note } => self.opening_explanation = Some((amount.0, note.clone())),
        }
        true
    }

    fn apply_import(&mut self, import: &ImportChange, time_ns: u64) {
        self.last_import_ns = Some(time_ns);
        self.read_before = import.read_before;
        if import.terms.is_some() {
            self.terms.clone_from(&import.terms);
        }
        for header in &import.statements {
            self.contents.insert(header.version_key());
            self.statements.push(header.clone());
        }
        self.superseded.extend(&import.superseded);
        for id in &import.undone {
            self.undo(*id);
        }
        self.contents.extend(import.notifications.iter().cloned());
        for digest in &import.withdrawn_notices {
            self.notices.remove(digest);
        }
        self.notices.extend(import.notices.clone());
        if let Some(day) = import.notices_kept_from {
            self.notices.retain(|_, notice| notice.entry.date >= day);
        }
        self.add_known_transfers(import.matches.iter().flat_map(|it| it.transfers()).collect());
        let mut outlines = import.outlines.iter().peekable();
        for (index, matched) in import.matches.iter().enumerate() {
            self.settle(Settlement {
                rule: Some(matched.1),
                outline: outlines
                    .next_if(|(position, _)| *position == index)
                    .map(|(_, it)| Box::new(it.clone())),
                legs: import
                    .amounts
                    .get(index)
                    .map(|it| it.legs(matched))
                    .unwrap_or_default(),
                findings: Vec::new(),
                note: String::new(),
            });
        }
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
        self.open_breaks(&import.opened, time_ns);
    }

    fn add_known_transfers(&mut self, mut ids: Vec<u128>) {
        // In this order, each page is rewritten only once.
        ids.sort_unstable();
        for id in ids {
            self.known_transfers.insert(id.to_be_bytes(), &[]);
        }
    }

    fn open_breaks(&mut self, findings: &[Finding], time_ns: u64) {
        self.add_known_transfers(
            findings
                .iter()
                .filter_map(|it| it.item.source.transfer())
                .collect(),
        );
        for finding in findings {
            if let Source::Gap(before, after) = finding.item.source {
                self.known_gaps.insert((before, after));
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

    /// The statements that are not superseded, with their positions, in the order in which the bank issued them.
    fn current_statements(&self) -> Vec<(usize, &StatementHeader)> {
        let all = self.statements.iter().enumerate();
        let mut current: Vec<_> = all
            .filter(|(index, _)| !self.superseded.contains(index))
            .collect();
        current.sort_by_key(|(_, header)| header.order());
        current
    }

    /// Whether a transfer is matched, resolved or an open break.
    #[must_use]
    pub fn knows_transfer(&self, id: u128) -> bool {
        self.known_transfers.get(id.to_be_bytes()).is_some()
    }

    /// The number of records that were applied, and of parts that were skipped.
    #[must_use]
    pub fn record_count(&self) -> u64 {
        self.record_count
    }

    /// Plans to close a break without a match. Its amount stays in the proof as an accepted difference.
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

    /// Whether any open break is of this day or an earlier one.
    #[must_use]
    pub fn has_breaks_until(&self, day: Date) -> bool {
        self.open.values().any(|open| open.finding.item.date <= day)
    }

    /// The ids of the open breaks in ascending order.
    pub fn break_ids(&self) -> impl Iterator<Item = u64> {
        self.open.keys().copied()
    }

    /// One open break.
    #[must_use]
    pub fn break_view(&self, id: u64, now_ns: u64) -> Option<Break> {
        Some(self.describe(self.open.get(&id)?, utc_date(now_ns)))
    }

    fn describe(&self, open: &OpenBreak, today: Date) -> Break {
        let Finding {
            id,
            kind,
            counterpart,
            item,
        } = &open.finding;
        let statement = item
            .source
            .statement()
            .and_then(|index| self.statements.get(index));
        let transfer_id = item.source.transfer().map(|id| id.to_string());
        let batch_id = || item.members.first()?.strip_prefix(BATCH_PREFIX);
        Break {
            id: *id,
            kind: *kind,
            origin: item.source.origin(),
            amount: item.amount,
            side: item.side,
            date: item.date,
            age_days: age_days(item.date, today),
            reference: item.references.first().or_else(batch_id).map(str::to_owned),
            description: match &*item.description {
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
        let statements = self.current_statements();
        let latest = statements.last().map(|(_, header)| *header);
        let resolved_breaks = self.settlements.resolution_count();
        let terms = self.terms.as_ref();
        Summary {
            bank_account: terms.map(|terms| terms.bank_account.clone()),
            currency: terms.and_then(|terms| terms.currency.clone()),
            exponent: terms.map(|terms| terms.exponent),
            statements: statements.len(),
            first_day: statements.iter().map(|(_, header)| header.first_day).min(),
            last_day: latest.map(|header| header.last_day),
            closing_balance: latest
                .and_then(|header| header.closing)
                .map(|balance| balance.0.to_string()),
            automatic_matches: self.settlements.automatic_count(),
            manual_matches: self.settlements.manual_count(),
            resolved_breaks,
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
            version: change.version(),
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
