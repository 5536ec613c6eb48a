//! The anonymized export: accounts and transfers as CSV files, with replaced ids and rounded times.
//!
//! Rows are sorted by their exported values alone, so their order reveals nothing else. The same order puts
//! equal rows next to each other, which lets the export count the unique ones in constant memory. The
//! destination appears only when it is complete. No original id or exact time is ever written to disk.

mod directory;
mod error;
mod readme;
mod records;
mod rounding;
mod source;

pub use error::ExportError;
pub use records::{ACCOUNTS, Column, FILES, File, LEDGERS, TRANSFERS, Treatment};
pub use rounding::TimeUnit;
pub use source::{HistoryEntry, Order, Page, Source, SourceError};

use directory::StagingDirectory;
use external_sort::Sorter;
use ledger::{LedgerDescription, TimestampNs};
use records::{AccountRecord, Anonymizer, Pseudonym, TransferRecord};
use std::io;
use std::num::NonZeroU8;
use std::path::Path;

/// The default of [`Options::sort_memory_bytes`].
pub const SORT_MEMORY_BYTES: usize = 64 << 20;

/// How many written rows pass between two progress reports.
const ROWS_PER_REPORT: u64 = 8_192;

/// How much detail an export keeps.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Times are rounded down to this unit, in UTC.
    pub time_unit: TimeUnit,
    /// Amounts are rounded to this many significant digits. `None` keeps them exact.
    pub amount_digits: Option<NonZeroU8>,
    /// The memory for each of the two sorts that run at a time. Further rows go to temporary files.
    pub sort_memory_bytes: usize,
}

/// A pseudorandom function under a secret key that is used for one export only, such as truncated HMAC.
pub type KeyedHash<'a> = &'a dyn Fn(&[u8]) -> [u8; 16];

/// How far an export has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The current step, such as `reading transfers`.
    pub stage: &'static str,
    /// The rows that this step has handled.
    pub rows: u64,
}

/// What a complete export contains.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// The time of the newest exported event, or 0 if there is none. The files hold it only rounded.
    pub as_of: TimestampNs,
    /// The rows of `accounts.csv`.
    pub accounts: u64,
    /// The accounts whose columns, apart from the id, equal those of no other account.
    pub unique_accounts: u64,
    /// The rows of `transfers.csv`.
    pub transfers: u64,
    /// The transfers whose columns, apart from the ids, equal those of no other transfer.
    pub unique_transfers: u64,
    /// The accounts that a unique transfer debits or credits.
    pub accounts_with_unique_transfer: u64,
}

/// Exports everything that `source` holds now into the new directory `destination`.
///
/// # Errors
/// [`ExportError`]. The destination is then absent, unless only the final sync of its parent failed.
pub fn export(
    source: &mut dyn Source,
    keyed_hash: KeyedHash<'_>,
    options: Options,
    destination: &Path,
    progress: &mut dyn FnMut(Progress),
) -> Result<Summary, ExportError> {
    let staging = StagingDirectory::create(destination)?;
    let mut export = Export {
        staging: &staging,
        anonymizer: Anonymizer { keyed_hash, options },
        summary: Summary {
            as_of: source::newest_timestamp(source)?,
            ..Summary::default()
        },
        progress,
    };
    // An account is created before its transfers. Reading accounts last therefore finds all of them, even
    // while an import adds events with earlier timestamps.
    let transfers = export.read_transfers(source)?;
    staging.check(export.write_transfers(transfers))?;
    let accounts = export.read_accounts(source)?;
    staging.check(export.write_accounts(accounts))?;
    let ledgers = source.ledgers().map_err(ExportError::Read)?;
    staging.check(export.write_ledgers(&ledgers))?;
    let summary = export.summary;
    staging.check(staging.write_text("README.md", &readme::render(options, &summary)))?;
    staging.publish()?;
    Ok(summary)
}

struct Export<'a> {
    staging: &'a StagingDirectory,
    anonymizer: Anonymizer<'a>,
    summary: Summary,
    progress: &'a mut dyn FnMut(Progress),
}

impl Export<'_> {
    fn sorter<R: external_sort::Record>(&self) -> Sorter<R> {
        Sorter::new(
            self.staging.path().to_owned(),
            self.anonymizer.options.sort_memory_bytes,
        )
    }

    fn report(&mut self, stage: &'static str, rows: u64) {
        if rows % ROWS_PER_REPORT == 1 {
            (self.progress)(Progress { stage, rows });
        }
    }

    fn read_transfers(&mut self, source: &mut dyn Source) -> Result<Sorter<TransferRecord>, ExportError> {
        let mut sorter = self.sorter();
        source::read_until(
            self.summary.as_of,
            |token| source.transfers(Order::OldestFirst, token),
            |entry| {
                self.summary.transfers += 1;
                self.report("reading transfers", self.summary.transfers);
                self.staging.check(sorter.push(self.anonymizer.transfer(entry)))
            },
        )?;
        Ok(sorter)
    }

    fn read_accounts(&mut self, source: &mut dyn Source) -> Result<Sorter<AccountRecord>, ExportError> {
        let mut sorter = self.sorter();
        source::read_until(
            self.summary.as_of,
            |token| source.accounts(Order::OldestFirst, token),
            |account| {
                self.summary.accounts += 1;
                self.report("reading accounts", self.summary.accounts);
                self.staging.check(sorter.push(self.anonymizer.account(account)))
            },
        )?;
        Ok(sorter)
    }

    fn write_transfers(&mut self, transfers: Sorter<TransferRecord>) -> io::Result<()> {
        let mut file = self.staging.create_csv(&TRANSFERS)?;
        let mut exposed_accounts: Sorter<Pseudonym> = self.sorter();
        let mut rows = 0;
        transfers
            .finish()?
            .visit_by_key(TransferRecord::attributes, |transfer, occurrence| {
                if occurrence.is_first && occurrence.is_last {
                    self.summary.unique_transfers += 1;
                    exposed_accounts.push(transfer.debit_account)?;
                    exposed_accounts.push(transfer.credit_account)?;
                }
                rows += 1;
                self.report("writing transfers", rows);
                Ok(file.write_record(transfer.cells(self.anonymizer.options.time_unit))?)
            })?;
        assert_eq!(rows, self.summary.transfers, "the sort keeps every transfer");
        exposed_accounts
            .finish()?
            .visit_by_key(Pseudonym::clone, |_, occurrence| {
                self.summary.accounts_with_unique_transfer += u64::from(occurrence.is_first);
                Ok(())
            })?;
        directory::finish_csv(file)
    }

    fn write_accounts(&mut self, accounts: Sorter<AccountRecord>) -> io::Result<()> {
        let mut file = self.staging.create_csv(&ACCOUNTS)?;
        let mut rows = 0;
        accounts
            .finish()?
            .visit_by_key(AccountRecord::attributes, |account, occurrence| {
                self.summary.unique_accounts += u64::from(occurrence.is_first && occurrence.is_last);
                rows += 1;
                self.report("writing accounts", rows);
                Ok(file.write_record(account.cells(self.anonymizer.options.time_unit))?)
            })?;
        assert_eq!(rows, self.summary.accounts, "the sort keeps every account");
        directory::finish_csv(file)
    }

    fn write_ledgers(&self, ledgers: &[LedgerDescription]) -> io::Result<()> {
        let mut file = self.staging.create_csv(&LEDGERS)?;
        for ledger in ledgers {
            file.write_record(records::ledger_cells(ledger))?;
        }
        directory::finish_csv(file)
    }
}
