//! Checks a shard's files against the manifest, and their rows against a replay of the journal.
//!
//! The replay uses neither the node's index nor the placement, from which the exporter takes its rows.

use crate::columns::Record;
use crate::file::StoredFile;
use crate::manifest::{Entry, Series, is_visible};
use crate::{ExportError, Objects, Result, Table};
use journal::{BlockReader, Results};
use ledger::{Height, RowKind, TimestampNs};
use sql_projection::Replica;
use std::collections::{BTreeMap, HashSet, VecDeque};
use storage::hex;

/// What was verified of one shard in one table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TableReport {
    pub table: Table,
    pub files: u64,
    pub rows: u64,
    /// The block that the last file names.
    pub height: u64,
    /// The rows that the journal has after the last file. `None` without a journal.
    pub unexported_rows: Option<u64>,
    /// The time of the first such row.
    pub unexported_since: Option<TimestampNs>,
}

/// One shard's part of a manifest.
pub struct ShardManifest<'a> {
    accounts: TableCheck<'a>,
    transfers: TableCheck<'a>,
}

impl<'a> ShardManifest<'a> {
    /// Reads the entries, and checks that they form a sequence and that readers see no other file.
    ///
    /// # Errors
    /// [`ExportError::Invalid`] for the first problem, or [`ExportError::Store`].
    pub fn read(objects: &'a dyn Objects, shard: u32) -> Result<Self> {
        let read = |table| {
            TableCheck::read(Series {
                objects,
                table,
                shard,
            })
        };
        Ok(Self {
            accounts: read(Table::Accounts)?,
            transfers: read(Table::Transfers)?,
        })
    }

    /// Whether the shard has no file.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.accounts.entries.is_empty() && self.transfers.entries.is_empty()
    }

    /// Reads every file. A journal must have been opened after the manifest was read. `progress` receives the number of
    /// files read so far, and that of all files.
    ///
    /// # Errors
    /// [`ExportError::Invalid`] for the first problem. Any other error leaves the answer open.
    pub fn verify(
        mut self,
        journal: Option<&dyn BlockReader>,
        progress: &mut dyn FnMut(usize, usize),
    ) -> Result<[TableReport; 2]> {
        match journal {
            Some(journal) => self.compare(journal, progress)?,
            None => {
                while self.accounts.open_next()? || self.transfers.open_next()? {
                    self.report(progress);
                }
            }
        }
        Ok([self.accounts, self.transfers].map(|it| TableReport {
            table: it.series.table,
            files: it.entries.len() as u64,
            rows: it.entries.iter().map(|entry| entry.extent.rows).sum(),
            height: it.entries.last().map_or(0, |entry| entry.extent.height),
            unexported_rows: journal.map(|_| it.unexported_rows),
            unexported_since: it.unexported_since,
        }))
    }

    fn report(&self, progress: &mut dyn FnMut(usize, usize)) {
        let total = self.accounts.entries.len() + self.transfers.entries.len();
        progress(self.accounts.opened + self.transfers.opened, total);
    }

    fn compare(&mut self, journal: &dyn BlockReader, progress: &mut dyn FnMut(usize, usize)) -> Result<()> {
        let mut unseen = BTreeMap::<u64, Vec<(String, String)>>::new();
        for table in [&self.accounts, &self.transfers] {
            for (number, Entry { extent, .. }) in (1..).zip(&table.entries) {
                let claim = (table.series.file_name(number), extent.hash.clone());
                unseen.entry(extent.height).or_default().push(claim);
            }
        }
        let lost = |file: &str, height| {
            ExportError::invalid(file, format!("its block {height} is not in the journal"))
        };
        let (mut replica, mut mirrors) = (Replica::default(), HashSet::new());
        for block in journal.scan(Height(1)) {
            let block = block.map_err(ExportError::ledger)?;
            let claims = unseen.remove(&block.height.0).unwrap_or_default();
            if let Some((file, _)) = claims.iter().find(|(_, hash)| *hash != hex(&block.hash.0)) {
                return Err(lost(file, block.height.0));
            }
            // Whatever a step of the cross-shard protocol writes is not the shard's own.
            let mut copies = HashSet::new();
            for entry in &block.entries {
                if let Results::Shard(step) = &entry.results {
                    mirrors.extend(step.accounts.iter().map(|it| it.id));
                    copies.extend(step.transfers.iter().map(|it| it.id));
                }
            }
            let (mut accounts, mut transfers) = (Vec::new(), Vec::new());
            let applied = replica.apply(&block, |outcome| {
                let own = outcome.new_accounts.iter().filter(|it| !mirrors.contains(&it.id));
                accounts.extend(own.map(Record::account));
                let booked = outcome.rows.iter().filter(|it| it.kind != RowKind::Burnt);
                let own = booked.filter(|it| !copies.contains(&it.transfer.id));
                transfers.extend(own.map(|it| Record::transfer(it, |account| !mirrors.contains(&account))));
            });
            applied.map_err(ExportError::ledger)?;
            self.accounts.expect(accounts)?;
            self.transfers.expect(transfers)?;
            self.report(progress);
        }
        if let Some((height, claims)) = unseen.first_key_value() {
            return Err(lost(&claims[0].0, *height));
        }
        self.accounts.require_exhausted()?;
        self.transfers.require_exhausted()
    }
}

struct TableCheck<'a> {
    series: Series<'a>,
    entries: Vec<Entry>,
    /// The number of the current file.
    opened: usize,
    file: Option<StoredFile>,
    /// The index and size of the current file's row groups that were not compared yet.
    groups: VecDeque<(usize, usize)>,
    /// The ledger's records that were not compared yet.
    expected: Vec<Record>,
    unexported_rows: u64,
    unexported_since: Option<TimestampNs>,
}

impl<'a> TableCheck<'a> {
    fn read(series: Series<'a>) -> Result<Self> {
        let folder = series.file_folder();
        let visible = series.objects.list(&folder, "")?;
        let last = series.list(0)?.entries.last().copied().unwrap_or(0);
        let mut entries = Vec::<Entry>::new();
        for number in 1..=last {
            let invalid = |problem| ExportError::invalid(&series.entry_name(number), problem);
            let entry = series.entry(number)?.ok_or_else(|| invalid("is missing"))?;
            if entry.extent.first != entries.last().map_or(0, |it| it.extent.end) {
                return Err(invalid("does not begin where the previous entry ends"));
            }
            entries.push(entry);
        }
        let listed = HashSet::<String>::from_iter((1..=last).map(|it| series.file_name(it)));
        let visible = visible.iter().filter(|it| is_visible(it));
        for name in visible
            .map(|it| format!("{folder}/{it}"))
            .filter(|it| !listed.contains(it))
        {
            // The newest file may be waiting for its entry, and is checked against its own footer.
            let is_newest = name == series.file_name(last + 1);
            let bytes = series.objects.get(&name)?.filter(|_| is_newest);
            let entry = bytes.map(|it| series.describe(last + 1, &it)).transpose()?;
            let end = entries.last().map_or(0, |it| it.extent.end);
            match entry {
                Some((entry, _)) if entry.extent.first == end => entries.push(entry),
                _ => return Err(ExportError::invalid(&name, "is not in the manifest")),
            }
        }
        Ok(Self {
            series,
            entries,
            opened: 0,
            file: None,
            groups: VecDeque::new(),
            expected: Vec::new(),
            unexported_rows: 0,
            unexported_since: None,
        })
    }

    fn invalid(&self, problem: impl ToString) -> ExportError {
        ExportError::invalid(&self.series.file_name(self.opened as u64), problem)
    }

    /// Reads the next file, and compares it with its entry. Returns false after the last one.
    fn open_next(&mut self) -> Result<bool> {
        let Some(entry) = self.entries.get(self.opened) else {
            return Ok(false);
        };
        self.opened += 1;
        let number = self.opened as u64;
        let bytes = self.series.objects.get(&self.series.file_name(number))?;
        let bytes = bytes.ok_or_else(|| self.invalid("is missing"))?;
        if Entry::new(entry.extent.clone(), &bytes) != *entry {
            return Err(self.invalid("its size or SHA-256 differs from the manifest"));
        }
        let (described, file) = self.series.describe(number, &bytes)?;
        let rows = file
            .group_sizes()
            .map(|it| it as u64)
            .fold(0, u64::saturating_add);
        if described != *entry || rows != entry.extent.rows || !file.has_schema_of(self.series.table) {
            return Err(self.invalid("its footer differs from the manifest"));
        }
        self.groups = file.group_sizes().enumerate().collect();
        self.file = Some(file);
        Ok(true)
    }

    /// Takes the ledger's next records, and compares each row group that they complete.
    fn expect(&mut self, records: Vec<Record>) -> Result<()> {
        self.expected.extend(records);
        loop {
            match (self.groups.front().copied(), &self.file) {
                (Some((_, rows)), _) if rows > self.expected.len() => return Ok(()),
                (Some((group, rows)), Some(file)) => {
                    let column = file.differing_column(group, &self.expected[..rows]);
                    if let Some(column) = column.map_err(|error| self.invalid(error))? {
                        return Err(self.invalid(format!("column {column} differs from the ledger")));
                    }
                    self.expected.drain(..rows);
                    self.groups.pop_front();
                }
                _ if self.opened < self.entries.len() => drop(self.open_next()?),
                _ => {
                    let first_time = self.expected.first().map(|it| TimestampNs(it.timestamp_ns));
                    self.unexported_since = self.unexported_since.or(first_time);
                    self.unexported_rows += self.expected.drain(..).count() as u64;
                    return Ok(());
                }
            }
        }
    }

    fn require_exhausted(&self) -> Result<()> {
        match self.groups.is_empty() {
            true => Ok(()),
            false => Err(self.invalid("has rows that are not in the ledger")),
        }
    }
}
