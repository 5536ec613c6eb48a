//! Keeps each clearing account's reconciliation book, which is a fold over encrypted records in the journal.

use crate::{ComplianceError, Service, compute, oldest_first, posts_money};
use controls::compliance::{Compliance, ComplianceAction};
use controls_report::facts::Breaks;
use history::Filter;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use ledger::{AccountId, TimestampNs, TransferId};
use node::{AccountEntryFilter, SystemClock};
use payment_view::Ancestry;
use reconciliation::{Book, Break, Import, LedgerEntry, Options, Record, Side, Statement};
use std::collections::HashMap;
use std::sync::{Arc, PoisonError};

const LEDGER_ENTRIES_MAX: usize = 2_000_000;

/// Each book, and the journal time of its first record, which changes with a reset.
pub(crate) type Books = HashMap<AccountId, (Option<u64>, Arc<Book>)>;

/// What a count of the breaks depends on.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct BreaksVersion {
    /// Changes with each record and each reset.
    pub records: u64,
    /// Since the epoch.
    pub hour: u64,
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
    /// The zone in which a transfer's timestamp becomes its booking day.
    pub zone: TimeZone,
    /// The actor number of the user who imports them.
    pub actor: u64,
}

impl Service {
    /// The book of a clearing account as of the last final block. It is empty if nothing was imported.
    ///
    /// # Errors
    /// [`ComplianceError`] if a record cannot be read.
    pub async fn book(&self, account: AccountId) -> Result<Arc<Book>, ComplianceError> {
        let mut books = self.books.lock().await;
        let controls = self.node.controls();
        let started_at = controls.compliance().reconciliation_records(account.0, 0).next();
        let cached = books.get(&account).filter(|(at, _)| *at == started_at);
        let mut book = cached.map(|(_, book)| book.clone()).unwrap_or_default();
        let missing = controls
            .compliance()
            .reconciliation_records(account.0, book.record_count());
        for stored_at in missing.collect::<Vec<_>>() {
            let encrypted = self.node.attachment(TimestampNs(stored_at)).await?;
            let json = self.node.decrypt_metadata(Some(encrypted))?.unwrap_or_default();
            let next = compute(move || {
                let record = serde_json::from_slice(&json).ok()?;
                Arc::make_mut(&mut book).apply(&record).then_some(book)
            });
            // Without the cache's reference, the book is updated in place instead of being copied.
            books.remove(&account);
            book = next
                .await?
                .ok_or(ComplianceError::Unreadable("a reconciliation record"))?;
            books.insert(account, (started_at, book.clone()));
        }
        Ok(book)
    }

    /// Matches statements with the account's transfers. Nothing changes until the plan's record is journaled.
    ///
    /// # Errors
    /// [`ComplianceError`].
    pub async fn plan_import(&self, import: Arc<StatementImport>) -> Result<Import, ComplianceError> {
        // Without the account keys, the references of transfers would merely be missing.
        self.node.key_set()?;
        let book = self.book(import.account).await?;
        let entries = self
            .ledger_entries(&import, book.ledger_range(&import.statements, &import.options))
            .await?;
        let now = SystemClock::wall_clock_now().0;
        let plan = compute(move || {
            book.plan_import(&import.statements, &entries, &import.options, now, import.actor)
        });
        Ok(plan.await??)
    }

    /// Removes the references that at most 8,190 breaks have copied from transfers that were erased since.
    ///
    /// # Errors
    /// [`ComplianceError::Read`].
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

    async fn ledger_entries(
        &self,
        StatementImport { account, zone, .. }: &StatementImport,
        (first_day, last_day): (Date, Date),
    ) -> Result<Vec<LedgerEntry>, ComplianceError> {
        let start_of = |day: Date| {
            let nanoseconds = day
                .to_zoned(zone.clone())
                .map_or(i128::MAX, |it| it.timestamp().as_nanosecond());
            TimestampNs(nanoseconds.clamp(1, TimestampNs::MAX.0.into()) as u64)
        };
        let mut filter = Filter {
            timestamp_min: start_of(first_day),
            timestamp_max: start_of(last_day.tomorrow().unwrap_or(last_day)),
            ..oldest_first()
        };
        let both_sides = AccountEntryFilter {
            account: *account,
            debits: true,
            credits: true,
        };
        let mut entries = Vec::new();
        loop {
            let page = self.node.query_transfers(Some(both_sides), filter).await?;
            let posted: Vec<_> = page.items.into_iter().filter(|it| posts_money(&it.row)).collect();
            let ancestry = Ancestry::of(&self.node, &posted).await?;
            let (account, zone) = (*account, zone.clone());
            entries.extend(compute(move || to_entries(account, &zone, &posted, &ancestry)).await?);
            if entries.len() > LEDGER_ENTRIES_MAX {
                return Err(ComplianceError::TooManyEntries(LEDGER_ENTRIES_MAX));
            }
            filter.after = page.next_cursor;
            if filter.after.is_none() {
                return Ok(entries);
            }
        }
    }

    /// Updates the metrics of the open breaks, once for each change and each hour.
    pub(crate) async fn measure_breaks(
        &self,
        measured: &mut Option<BreaksVersion>,
    ) -> Result<(), ComplianceError> {
        let (controls, now) = (self.node.controls(), SystemClock::wall_clock_now().0);
        let version = BreaksVersion::new(controls.compliance(), now);
        if Some(version) == *measured || self.node.shard() != node::ShardId::FIRST {
            return Ok(());
        }
        let mut breaks = Breaks {
            oldest_import_ns: now,
            ..Breaks::default()
        };
        for account in controls.compliance().clearing_accounts().collect::<Vec<_>>() {
            let summary = self.book(AccountId(account)).await?.summary(now);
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

fn to_entries(
    account: AccountId,
    zone: &TimeZone,
    posted: &[node::TransferView],
    ancestry: &Ancestry,
) -> Vec<LedgerEntry> {
    let to_entry = |view: &node::TransferView| {
        let transfer = &view.row.transfer;
        let time =
            jiff::Timestamp::from_nanosecond(transfer.timestamp.0.into()).expect("64 bits are in range");
        let metadata = ancestry
            .lineage(view)
            .into_iter()
            .filter_map(|it| it.metadata.as_ref());
        LedgerEntry {
            transfer_id: transfer.id.0,
            amount: transfer.amount.0,
            side: if transfer.debit_account_id == account {
                Side::Debit
            } else {
                Side::Credit
            },
            date: zone.to_datetime(time).date(),
            references: metadata
                .flat_map(|json| {
                    reconciliation::references_from_metadata(&wire::metadata::repaired(json.clone()))
                })
                .collect(),
        }
    };
    posted.iter().map(to_entry).collect()
}
