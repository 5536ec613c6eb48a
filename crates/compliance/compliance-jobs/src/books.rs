//! Keeps each clearing account's reconciliation book, which is a fold over encrypted records in the journal.

mod entries;

use crate::{ComplianceError, Service, compute, oldest_first, posts_money};
use boxed_async::boxed;
use controls_report::facts::Breaks;
use controls_state::compliance::{Compliance, ComplianceAction};
use history::Filter;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use ledger::{AccountId, EVENTS_PER_REQUEST_MAX, TimestampNs, TransferId};
use node::AccountEntryFilter;
use payment_view::Ancestry;
use reconciliation::{
    Book, Break, Import, ImportDraft, LATE_BOOKING_DAYS, LedgerEntry, Options, Part, Proof, ReconcileError,
    Record, Report, Statement,
};
use std::collections::HashMap;
use std::sync::{Arc, PoisonError};

/// The limit on the transfers that an import holds in memory.
const LEDGER_ENTRIES_MAX: usize = 8_000_000;
/// An import that holds this many transfers stops looking for late bookings beyond the date window.
const LATE_ENTRIES_MAX: usize = 2_000_000;
const OPEN_BREAKS_MAX: usize = 500_000;
/// All books together may keep the memory limit divided by this. The rest leaves room to load them again.
const MEMORY_SHARE_DIVISOR: u64 = 6;
/// A part shares its block with payments, which a large one would delay.
const PART_BYTES_MAX: usize = 1 << 20;
/// What a proof needs for each statement.
const PROOF_ROW_BYTES: usize = 512;
const UNREADABLE: ComplianceError = ComplianceError::Unreadable("a reconciliation record");

/// Each book, and the journal time of its first record, which changes with a reset.
pub(crate) type Books = HashMap<AccountId, (Option<u64>, Arc<Book>)>;

/// What a count of the breaks depends on.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct BreaksVersion {
    /// Changes with each record and each reset.
    pub records: u64,
    /// Since the epoch.
    pub hour: u64,
    /// A transfer changes the proof without a record.
    minute: u64,
}

impl BreaksVersion {
    pub(crate) fn new(compliance: &Compliance, now_ns: u64) -> Self {
        let last_record = |account| compliance.reconciliation_records(account, 0).next_back();
        Self {
            records: compliance
                .clearing_accounts()
                .filter_map(last_record)
                .fold(0, u64::wrapping_add),
            hour: now_ns / 3_600_000_000_000,
            minute: now_ns / 60_000_000_000,
        }
    }
}

/// Statements to reconcile with a clearing account.
pub struct StatementImport {
    /// The clearing account.
    pub account: AccountId,
    /// The statements.
    pub statements: Vec<Statement>,
    /// How to match them.
    pub options: Options,
    /// The actor number of the user who imports them.
    pub actor: u64,
    /// Keeps other imports waiting until the work on this one has ended, even if its request is cancelled.
    pub permit: Arc<dyn Send + Sync>,
}

/// What all steps of an import share. Each job holds it, and with it the permit.
struct ImportScope {
    account: AccountId,
    options: Options,
    _permit: Arc<dyn Send + Sync>,
}

/// What parsing and applying a record takes besides its JSON.
fn loading_bytes(json_bytes: usize) -> usize {
    json_bytes + json_bytes / 2
}

/// Waits for memory on a thread that may block.
async fn reserve(bytes: usize) -> Result<(), ComplianceError> {
    let reserved = compute(move || budget::reserve(bytes)).await?;
    Ok(reserved.map_err(ReconcileError::from)?)
}

impl Service {
    /// The book of a clearing account as of the last final block. It is empty if nothing was imported.
    ///
    /// # Errors
    /// [`ComplianceError`] if a record cannot be read.
    #[boxed]
    pub async fn book(&self, account: AccountId) -> Result<Arc<Book>, ComplianceError> {
        let mut books = self.books.lock().await;
        let controls = self.node.controls();
        let started_at = controls.compliance().reconciliation_records(account.0, 0).next();
        if books.get(&account).is_some_and(|(at, _)| *at != started_at) {
            books.remove(&account);
        }
        let cached = books.get(&account);
        let mut book: Arc<Book> = cached.map(|(_, book)| book.clone()).unwrap_or_default();
        let missing = controls
            .compliance()
            .reconciliation_records(account.0, book.record_count());
        for stored_at in missing.collect::<Vec<_>>() {
            let bytes = self.stored_part(stored_at).await?;
            let part = Part::decode(&bytes);
            let Some(leading_count) = part.leading_count else {
                books.remove(&account);
                let next = compute(move || {
                    Arc::make_mut(&mut book).skip_part();
                    book
                });
                book = next.await?;
                books.insert(account, (started_at, book.clone()));
                continue;
            };
            let first = book.record_count().saturating_sub(u64::from(leading_count));
            let leading: Vec<u64> = controls
                .compliance()
                .reconciliation_records(account.0, first)
                .take(leading_count as usize)
                .collect();
            // Applying cannot stop halfway, so any refusal must come before the book leaves the cache.
            let json_bytes = leading.len() * PART_BYTES_MAX + part.json.len();
            reserve(json_bytes + loading_bytes(json_bytes)).await?;
            let mut json: Vec<u8> = Vec::with_capacity(json_bytes);
            for leading_at in leading {
                let bytes = self.stored_part(leading_at).await?;
                json.extend_from_slice(Part::decode(&bytes).json);
            }
            json.extend_from_slice(part.json);
            let record = compute(move || Record::from_parts(&json, leading_count)).await?;
            let mut record = record.ok_or(UNREADABLE)?;
            let transfers = self
                .bare_entries(account, record.transfers_without_amounts())
                .await?;
            let next = compute(move || {
                record.add_amounts(&transfers);
                Arc::make_mut(&mut book).apply(&record).then_some(book)
            });
            // Without the cache's reference, the book is updated in place instead of being copied.
            books.remove(&account);
            book = next.await?.ok_or(UNREADABLE)?;
            books.insert(account, (started_at, book.clone()));
        }
        Ok(book)
    }

    async fn stored_part(&self, stored_at: u64) -> Result<Vec<u8>, ComplianceError> {
        let encrypted = self.node.attachment(TimestampNs(stored_at)).await?;
        Ok(self.node.decrypt_metadata(Some(encrypted))?.unwrap_or_default())
    }

    /// Matches statements with the account's transfers. Nothing changes until the plan's record is journaled.
    ///
    /// # Errors
    /// [`ComplianceError`].
    #[boxed]
    pub async fn plan_import(&self, import: StatementImport) -> Result<Import, ComplianceError> {
        let StatementImport {
            account,
            statements,
            options,
            actor,
            permit,
        } = import;
        let import = Arc::new(ImportScope {
            account,
            options,
            _permit: permit,
        });
        // Without the account keys, the references of transfers would merely be missing.
        self.node.key_set()?;
        let book = self.book(import.account).await?;
        let now = self.node.now().0;
        let read_until = self
            .node
            .balance_at(import.account, TimestampNs::MAX)
            .await?
            .timestamp;
        let (range, mut missing, draft) = {
            let (book, import) = (book.clone(), import.clone());
            compute(move || {
                let range = book.ledger_range(&statements, &import.options);
                let missing = book.transfers_to_rematch(&statements)?;
                let draft = ImportDraft::new(book, statements, &import.options, now)?;
                Ok::<_, ReconcileError>((range, missing, draft))
            })
            .await??
        };
        let is_needed = |id: u128| missing.remove(&id) || !book.knows_transfer(id);
        let mut draft = self
            .add_period(&import, draft, range, read_until, is_needed)
            .await?;
        let mut dated = self.dated_books(self.own_calendar());
        let range_end = dated.calendar.end_of(range.1);
        for late in dated.booked_later(ledger::LedgerId(0), range_end).await? {
            let is_on_account = [late.debit_account_id, late.credit_account_id].contains(&import.account);
            if is_on_account && late.timestamp <= read_until && !book.knows_transfer(late.id.0) {
                missing.insert(late.id.0);
            }
        }
        let missing: Vec<TransferId> = missing.into_iter().map(TransferId).collect();
        for ids in missing.chunks(EVENTS_PER_REQUEST_MAX) {
            let transfers = self.node.transfers(ids.to_vec()).await?;
            draft = self.add_transfers(&import, draft, transfers).await?;
        }
        let planned = compute(move || {
            let _import = import;
            let mut plan = draft.finish(actor)?;
            if let Some(record) = &mut plan.record {
                record.set_read_until(read_until.0);
            }
            let after = plan
                .record
                .as_ref()
                .map(|record| book.preview(record))
                .transpose()?;
            Ok::<_, ReconcileError>((plan, after.map_or(book, Arc::new)))
        });
        let (mut plan, after) = planned.await??;
        plan.report.balance = self.prove_balances(account, after).await?.balances.pop();
        Ok(plan)
    }

    /// Refuses a record after which the books of all accounts would keep more than their share of memory.
    ///
    /// # Errors
    /// [`ReconcileError::BooksTooLarge`].
    #[boxed]
    pub async fn check_growth(&self, account: AccountId, record: Arc<Record>) -> Result<(), ComplianceError> {
        let book = self.book(account).await?;
        let mut bytes = compute(move || book.growth_bytes(&record)).await?;
        if bytes == 0 {
            return Ok(());
        }
        let controls = self.node.controls();
        let accounts: Vec<u128> = controls.compliance().clearing_accounts().collect();
        for other in accounts {
            let book = match self.book(AccountId(other)).await {
                // One damaged book must not stop the work on the others.
                Err(ComplianceError::Unreadable(_)) => continue,
                loaded => loaded?,
            };
            bytes += compute(move || book.resident_bytes()).await?;
        }
        let max_bytes = (budget::Budget::of_process().shares.limit / MEMORY_SHARE_DIVISOR) as usize;
        if bytes > max_bytes {
            return Err(ReconcileError::BooksTooLarge { max_bytes }.into());
        }
        Ok(())
    }

    /// Compares a book's statements with the balances in the account's history.
    ///
    /// # Errors
    /// [`ComplianceError::Read`].
    #[boxed]
    pub async fn prove_balances(
        &self,
        account: AccountId,
        book: Arc<Book>,
    ) -> Result<Proof, ComplianceError> {
        let times: Vec<TimestampNs> = book
            .proof_times(&self.booking_zone())
            .into_iter()
            .map(|time| TimestampNs((time.as_nanosecond() - 1).clamp(1, TimestampNs::MAX.0.into()) as u64))
            .collect();
        let mut debits = Vec::new();
        for times in times.chunks(EVENTS_PER_REQUEST_MAX) {
            for at in self.node.balances_at(account, times.to_vec()).await? {
                let (debit, credit) = (at.balances.debits_posted.0, at.balances.credits_posted.0);
                let size = i128::try_from(debit.abs_diff(credit)).unwrap_or(i128::MAX);
                debits.push(if debit < credit { -size } else { size });
            }
        }
        reserve(debits.len() * PROOF_ROW_BYTES).await?;
        Ok(compute(move || book.prove(&debits)).await?)
    }

    /// The bank's zone, as far as the controls know it.
    pub(crate) fn booking_zone(&self) -> TimeZone {
        let controls = self.node.controls();
        let name = controls
            .compliance()
            .time_zone()
            .or(controls.compliance().mapping_time_zone());
        name.and_then(|name| TimeZone::get(name).ok())
            .unwrap_or(TimeZone::UTC)
    }

    async fn bare_entries(
        &self,
        account: AccountId,
        ids: Vec<u128>,
    ) -> Result<Vec<LedgerEntry>, ComplianceError> {
        let ids: Vec<TransferId> = ids.into_iter().map(TransferId).collect();
        let (zone, mut found) = (self.booking_zone(), Vec::new());
        for ids in ids.chunks(EVENTS_PER_REQUEST_MAX) {
            let transfers = self.node.transfers(ids.to_vec()).await?;
            found.extend(transfers.iter().map(|view| entries::bare(account, &zone, view)));
        }
        Ok(found)
    }

    async fn add_transfers(
        &self,
        import: &Arc<ImportScope>,
        mut draft: ImportDraft,
        transfers: Vec<node::TransferView>,
    ) -> Result<ImportDraft, ComplianceError> {
        let ancestry = Ancestry::of(&self.node, &transfers).await?;
        let import = import.clone();
        let calendar = self.own_calendar();
        let add = move || -> Result<ImportDraft, ReconcileError> {
            budget::checkpoint()?;
            for view in &transfers {
                let entry = entries::described(import.account, &import.options, &calendar, view, &ancestry);
                draft.add_transfers(&[entry])?;
            }
            Ok(draft)
        };
        Ok(compute(add).await??)
    }

    /// Removes the references that at most 8,190 breaks have copied from transfers that were erased since.
    ///
    /// # Errors
    /// [`ComplianceError::Read`].
    #[boxed]
    pub async fn withhold_erased_references(&self, breaks: &mut [Break]) -> Result<(), ComplianceError> {
        let transfer_id = |it: &Break| Some(TransferId(it.transfer_id.as_ref()?.parse().ok()?));
        let ids: Vec<TransferId> = breaks.iter().filter_map(transfer_id).collect();
        if ids.is_empty() {
            return Ok(());
        }
        let transfers = self.node.transfers(ids).await?;
        let ancestry = Ancestry::of(&self.node, &transfers).await?;
        let is_erased = |view: &node::TransferView| {
            let accounts = [
                view.row.transfer.debit_account_id,
                view.row.transfer.credit_account_id,
            ];
            view.withheld == Some(node::Withheld::Erased)
                || accounts.iter().any(|id| self.node.is_erased(*id))
        };
        let erased = transfers
            .iter()
            .filter(|it| ancestry.lineage(it).into_iter().any(is_erased));
        let erased: Vec<TransferId> = erased.map(|it| it.row.transfer.id).collect();
        for it in breaks
            .iter_mut()
            .filter(|it| transfer_id(it).is_some_and(|id| erased.contains(&id)))
        {
            it.reference = None;
        }
        Ok(())
    }

    /// The action that journals a record, and its attachment.
    #[must_use]
    pub fn reconciliation_command(&self, account: AccountId, record: &Record) -> (ComplianceAction, Vec<u8>) {
        let json = serde_json::to_vec(record).expect("a record serializes to JSON");
        let (account, sequence) = (account.0, record.sequence());
        (
            ComplianceAction::Reconcile { account, sequence },
            self.node.encrypt_metadata(&json).to_vec(),
        )
    }

    /// The actions that journal an import, each with its attachment. They must be submitted in order, and only the last has an effect.
    ///
    /// # Errors
    /// [`ReconcileError::TooManyBreaks`], [`ReconcileError::BooksTooLarge`], or [`ReconcileError::Stopped`] if the request cannot
    /// reserve the memory to load the record.
    #[boxed]
    pub async fn import_commands(
        &self,
        account: AccountId,
        record: Record,
        report: &Report,
    ) -> Result<Vec<(ComplianceAction, Vec<u8>)>, ComplianceError> {
        if report.open_breaks > OPEN_BREAKS_MAX && report.breaks_opened > report.breaks_cleared {
            let (count, max) = (report.open_breaks, OPEN_BREAKS_MAX);
            return Err(ReconcileError::TooManyBreaks { count, max }.into());
        }
        let record = Arc::new(record);
        self.check_growth(account, record.clone()).await?;
        let (node, account) = (self.node.clone(), account.0);
        let encode = move || -> Result<Vec<(ComplianceAction, Vec<u8>)>, ReconcileError> {
            let parts = record.to_parts(PART_BYTES_MAX)?;
            budget::reserve(loading_bytes(parts.iter().map(Vec::len).sum()))?;
            let mut commands = Vec::new();
            for (sequence, part) in (record.sequence()..).zip(parts) {
                let action = ComplianceAction::Reconcile { account, sequence };
                commands.push((action, node.encrypt_metadata(&part).to_vec()));
            }
            Ok(commands)
        };
        Ok(compute(encode).await??)
    }

    async fn add_period(
        &self,
        import: &Arc<ImportScope>,
        mut draft: ImportDraft,
        (first_day, last_day): (Date, Date),
        read_until: TimestampNs,
        mut is_needed: impl FnMut(u128) -> bool + Send,
    ) -> Result<ImportDraft, ComplianceError> {
        let start_of = |day: Date| {
            let nanoseconds = day
                .to_zoned_datetime(import.options.zone.clone())
                .map_or(i128::MAX, |it| it.timestamp().as_nanosecond());
            TimestampNs(nanoseconds.clamp(1, TimestampNs::MAX.0.into()) as u64)
        };
        let mut filter = Filter {
            timestamp_min: start_of(first_day),
            timestamp_max: start_of(last_day.tomorrow().unwrap_or(last_day)).min(read_until),
            ..oldest_first()
        };
        if filter.timestamp_max < filter.timestamp_min {
            return Ok(draft);
        }
        let late_days = (LATE_BOOKING_DAYS - i64::from(import.options.window_days)).max(0);
        let window_end = last_day.saturating_sub(jiff::SignedDuration::from_hours(late_days * 24));
        let both_sides = AccountEntryFilter {
            account: import.account,
            debits: true,
            credits: true,
        };
        let (mut count, mut is_late) = (0, false);
        loop {
            let page = self.node.query_transfers(Some(both_sides), filter).await?;
            let mut posted = page.items;
            posted.retain(|it| posts_money(&it.row) && is_needed(it.row.transfer.id.0));
            count += posted.len();
            if count > LEDGER_ENTRIES_MAX {
                return Err(ComplianceError::TooManyEntries(LEDGER_ENTRIES_MAX));
            }
            filter.after = page.next_cursor;
            if let Some(last) = posted.last() {
                is_late = entries::bare(import.account, &import.options.zone, last).date > window_end;
            }
            draft = self.add_transfers(import, draft, posted).await?;
            if filter.after.is_none() || (is_late && count > LATE_ENTRIES_MAX) {
                return Ok(draft);
            }
        }
    }

    /// Updates the metrics of the open breaks and the differences, once for each change and each minute.
    pub(crate) async fn measure_breaks(
        &self,
        measured: &mut Option<BreaksVersion>,
    ) -> Result<(), ComplianceError> {
        let (controls, now) = (self.node.controls(), self.node.now().0);
        let version = BreaksVersion::new(controls.compliance(), now);
        if Some(version) == *measured || self.node.shard() != node::ShardId::FIRST {
            return Ok(());
        }
        let mut breaks = Breaks {
            oldest_import_ns: now,
            ..Breaks::default()
        };
        for account in controls.compliance().clearing_accounts().collect::<Vec<_>>() {
            let book = self.book(AccountId(account)).await?;
            let summary = book.summary(now);
            let proof = self.prove_balances(AccountId(account), book).await?;
            breaks.unexplained_accounts += u64::from(proof.unexplained_difference() != 0);
            breaks.open += summary.open_breaks as u64;
            breaks.oldest_days = breaks
                .oldest_days
                .max(summary.oldest_break_days.unwrap_or(0).into());
            breaks.oldest_import_ns = breaks.oldest_import_ns.min(summary.last_import.unwrap_or(0));
        }
        *self.metrics.breaks.lock().unwrap_or_else(PoisonError::into_inner) = Some((version, breaks));
        *measured = Some(version);
        Ok(())
    }
}
