//! Appends a node's history to a dataset, after removing whatever its journal no longer has.
//!
//! Invariants: a file begins where its predecessor ends, and is never overwritten. Only a confirmed writer removes one. The
//! dataset is the only stored state, so a step may be interrupted anywhere.

use crate::columns::Record;
use crate::file::FileBuilder;
use crate::manifest::{Entry, Extent, FORMAT, LEDGER_OBJECT, Listing, Series, admission_object, admissions};
use crate::{ExportError, Objects, Result, Table, exported_shards};
use history::{Filter, Order, Position};
use ledger::{EVENTS_PER_REQUEST_MAX, Height, RowNumber};
use node::{Node, ReadError, ShardId};
use std::ops::Range;
use storage::hex;
use tokio::runtime::Runtime;

/// Bounds the memory of a step, and the size of an upload.
pub const RECORDS_PER_FILE: u64 = 262_144;

/// What a step did.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The number of files written.
    pub files: u64,
    /// Their rows.
    pub rows: u64,
    /// Their size.
    pub bytes: u64,
    /// The number of files removed.
    pub removed_files: u64,
    /// The block up to which the dataset is now complete. `None` if another step is due at once.
    pub complete_height: Option<Height>,
}

/// The last file of a series.
#[derive(Clone)]
struct Tip {
    number: u64,
    entry: Entry,
}

/// Exports one node's shard.
pub struct Exporter {
    node: Node,
    records_per_file: u64,
    confirm_writer: Box<dyn Fn() -> bool + Send>,
    /// The node's reads are asynchronous.
    runtime: Runtime,
    ledger_name: Option<String>,
    /// For each table, the file up to which the dataset needs no further check.
    tips: [Option<Tip>; Table::ALL.len()],
}

impl Exporter {
    /// `confirm_writer` must return true only if no other node had taken over when it was called.
    ///
    /// # Errors
    /// If the process has no file descriptors left.
    pub fn new(
        node: Node,
        records_per_file: u64,
        confirm_writer: impl Fn() -> bool + Send + 'static,
    ) -> std::io::Result<Self> {
        Ok(Self {
            node,
            records_per_file,
            confirm_writer: Box::new(confirm_writer),
            runtime: tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()?,
            ledger_name: None,
            tips: Default::default(),
        })
    }

    /// Makes the next step list the whole dataset, and not only what follows its last file.
    pub fn forget_position(&mut self) {
        self.tips = Default::default();
    }

    /// Brings the dataset in line with the journal, and adds at most one file to each table. The node must be the writer.
    ///
    /// # Errors
    /// [`ExportError`]. The step can be repeated after any of them.
    pub fn step(&mut self, objects: &dyn Objects) -> Result<Progress> {
        let position = self.read(self.node.scan_history(|it| Ok(it.published_position())))?;
        let mut progress = Progress {
            complete_height: Some(position.height),
            ..Progress::default()
        };
        if position.height == Height(0) {
            return Ok(progress);
        }
        let shard = self.node.shard().0;
        match self.node.shard() {
            ShardId::FIRST => self.govern_shards(objects, &mut progress)?,
            _ => self.require_admission(objects)?,
        }
        let all_series = Table::ALL.map(|table| Series {
            objects,
            table,
            shard,
        });
        for (index, series) in all_series.into_iter().enumerate() {
            self.tips[index] = self.resume(series, self.tips[index].clone(), &mut progress)?;
        }
        for (index, series) in all_series.into_iter().enumerate() {
            if let Some(tip) = self.append(series, self.tips[index].as_ref(), &position, &mut progress)? {
                self.tips[index] = Some(tip);
            }
        }
        Ok(progress)
    }

    fn read<T>(&self, query: impl Future<Output = Result<T, ReadError>>) -> Result<T> {
        self.runtime.block_on(query).map_err(ExportError::ledger)
    }

    fn admission_of(&self, shard: u32) -> Option<String> {
        let prefix = self.node.placement()?.prefix(ShardId(shard))?;
        Some(admission_object(shard, prefix.bits()))
    }

    /// Only shard 0 can tell whether the dataset is this ledger's.
    fn require_admission(&self, objects: &dyn Objects) -> Result<()> {
        let name = self
            .admission_of(self.node.shard().0)
            .ok_or(ExportError::NotAdmitted)?;
        objects.get(&name)?.map(drop).ok_or(ExportError::NotAdmitted)
    }

    /// Claims the dataset for this ledger, admits its added shards, and removes those that a restore has undone.
    fn govern_shards(&mut self, objects: &dyn Objects, progress: &mut Progress) -> Result<()> {
        let own = match self.ledger_name.clone() {
            Some(name) => name,
            None => archive::ledger_name(&*self.node.journal_reader()).map_err(ExportError::ledger)?,
        };
        self.ledger_name = Some(own.clone());
        let found = get_or_create(objects, LEDGER_OBJECT, &own)?;
        if found != own {
            return Err(ExportError::OtherLedger { found, own });
        }
        // A shard has a folder only after it is in the placement, so the folders are listed first.
        let (exported, admitted) = (exported_shards(objects)?, admissions(objects)?);
        let shard_count = self.node.shard_count();
        for &shard in exported.range(shard_count..) {
            for series in Table::ALL.map(|table| Series {
                objects,
                table,
                shard,
            }) {
                self.remove(series, &series.list(0)?, progress)?;
                series.remove_staged()?;
            }
        }
        let undone = admitted.into_iter().filter(|(shard, _)| *shard >= shard_count);
        let undone = Vec::from_iter(undone.map(|(_, name)| name));
        if !undone.is_empty() && (self.confirm_writer)() {
            objects.remove(undone)?;
        }
        for name in (1..shard_count).filter_map(|shard| self.admission_of(shard)) {
            get_or_create(objects, &name, "")?;
        }
        Ok(())
    }

    /// Finds the last file that belongs to this journal, completes the series up to it, and removes everything after it.
    fn resume(&self, series: Series<'_>, known: Option<Tip>, progress: &mut Progress) -> Result<Option<Tip>> {
        let known = match known {
            Some(tip) if series.entry(tip.number)?.as_ref() == Some(&tip.entry) => Some(tip),
            _ => None,
        };
        let after = number_of(known.as_ref());
        let mut listing = series.list(after)?;
        let consecutive = listing
            .entries
            .iter()
            .zip(after + 1..)
            .take_while(|(it, next)| *it == next);
        let mut tip = self.last_in_journal(series, known, after + consecutive.count() as u64)?;
        let recorded = number_of(tip.as_ref());
        while let Some(next) = self.adopt_next(series, tip.as_ref())? {
            tip = Some(next);
        }
        let missing = (after + 1..=recorded).filter(|it| listing.files.binary_search(it).is_err());
        let missing = Vec::from_iter(missing);
        listing.entries.retain(|it| *it > number_of(tip.as_ref()));
        listing.files.retain(|it| *it > number_of(tip.as_ref()));
        self.remove(series, &listing, progress)?;
        series.remove_staged()?;
        for number in missing {
            self.rewrite(series, number, progress)?;
        }
        Ok(tip)
    }

    /// The last of the entries up to `last` whose block is in the journal. Those that are form a prefix, with `low` in it.
    fn last_in_journal(
        &self,
        series: Series<'_>,
        mut low: Option<Tip>,
        mut last: u64,
    ) -> Result<Option<Tip>> {
        let mut number = last;
        while number > number_of(low.as_ref()) {
            match series.entry(number)? {
                Some(entry) if self.is_in_journal(&entry.extent)? => low = Some(Tip { number, entry }),
                _ => last = number - 1,
            }
            number = (number_of(low.as_ref()) + last).div_ceil(2);
        }
        Ok(low)
    }

    fn is_in_journal(&self, extent: &Extent) -> Result<bool> {
        let height = Height(extent.height);
        if height > self.node.status().height {
            return Ok(false);
        }
        let block = self
            .node
            .final_block(height)
            .and_then(|it| it.ok_or(ReadError::BlockUnavailable));
        Ok(hex(&block.map_err(ExportError::ledger)?.hash.0) == extent.hash)
    }

    /// Records the file after `tip`, if it continues the series. Its exporter was interrupted, or is still at work.
    fn adopt_next(&self, series: Series<'_>, tip: Option<&Tip>) -> Result<Option<Tip>> {
        let number = number_of(tip) + 1;
        let Some(bytes) = series.objects.get(&series.file_name(number))? else {
            return Ok(None);
        };
        let (entry, _) = series.describe(number, &bytes)?;
        let is_adopted = entry.extent.first == end_of(tip)
            && self.is_in_journal(&entry.extent)?
            && series.add_entry(number, &entry)?;
        Ok(is_adopted.then_some(Tip { number, entry }))
    }

    /// To a deposed writer, its successor's files look like those of a lost timeline.
    fn remove(&self, series: Series<'_>, listing: &Listing, progress: &mut Progress) -> Result<()> {
        if listing.entries.is_empty() && listing.files.is_empty() {
            return Ok(());
        }
        if !(self.confirm_writer)() {
            return Err(ExportError::NotWriter);
        }
        series.remove(listing)?;
        progress.removed_files += listing.files.len() as u64;
        tracing::warn!(
            folder = series.file_folder(),
            files = listing.files.len(),
            "removed Parquet files that do not continue this ledger's history, as after a restore"
        );
        Ok(())
    }

    /// Replaces a missing file.
    fn rewrite(&self, series: Series<'_>, number: u64, progress: &mut Progress) -> Result<()> {
        let Some(old) = series.entry(number)? else {
            return Ok(());
        };
        if !self.is_in_journal(&old.extent)? {
            return Ok(());
        }
        let file = self.build(series.table, old.extent.first..old.extent.end)?;
        // Another release may encode the same rows differently.
        if let Some(new) =
            publish(series, number, file, old.extent.clone(), progress)?.filter(|it| *it != old)
        {
            series.objects.remove(vec![series.entry_name(number)])?;
            series.add_entry(number, &new)?;
        }
        tracing::warn!(
            file = series.file_name(number),
            "a Parquet file was missing, and was written again"
        );
        Ok(())
    }

    /// Writes the file after `tip`, if there is anything new.
    fn append(
        &self,
        series: Series<'_>,
        tip: Option<&Tip>,
        position: &Position,
        progress: &mut Progress,
    ) -> Result<Option<Tip>> {
        let available = match series.table {
            Table::Accounts => position.next_account.0.into(),
            Table::Transfers => position.next_row.0,
        };
        let first = end_of(tip);
        let end = available.clamp(first, first + self.records_per_file);
        let file = self.build(series.table, first..end)?;
        if end < available {
            progress.complete_height = None;
        } else if file.rows == 0 && tip.is_some() {
            // The first file is written even if it is empty, because readers take the columns from it.
            return Ok(None);
        }
        if !self.runtime.block_on(self.node.survives_automatic_failover()) {
            return Err(ExportError::NotWriter);
        }
        let extent = Extent {
            format: FORMAT,
            first,
            end,
            rows: file.rows,
            height: position.height.0,
            hash: hex(&position.hash),
        };
        let number = number_of(tip) + 1;
        match publish(series, number, file, extent, progress)? {
            Some(entry) if series.add_entry(number, &entry)? => Ok(Some(Tip { number, entry })),
            _ => {
                progress.complete_height = None;
                Ok(None)
            }
        }
    }

    /// Encodes the shard's own records among these numbers, which must be final.
    fn build(&self, table: Table, numbers: Range<u64>) -> Result<FileBuilder> {
        let (node, placement, shard) = (&self.node, self.node.placement(), self.node.shard());
        let placement = placement.as_deref();
        let is_own = |id: u128| placement.is_none_or(|it| it.is_owned_by(shard, id));
        let has_days = node.rules_version() >= ledger::ATTRIBUTES_SINCE;
        let (mut file, mut next) = (FileBuilder::new(table, has_days), numbers.start);
        while next < numbers.end {
            let limit = (numbers.end - next).min(EVENTS_PER_REQUEST_MAX as u64);
            if table == Table::Accounts {
                let page = self.read(node.account_range(next as u32, limit as usize))?;
                let own = page.accounts.iter().filter(|it| is_own(it.id.0));
                own.for_each(|it| file.push(Record::account(it)));
                next += limit;
                continue;
            }
            let page = self.read(node.rows(Filter {
                after: next.checked_sub(1).map(RowNumber),
                limit: limit as u32,
                order: Order::OldestFirst,
                ..Filter::default()
            }))?;
            // A page skips the numbers of failed transfers, so it may reach beyond the end.
            for (number, row) in &page {
                if number.0 < numbers.end && placement.is_none_or(|it| it.is_home_of(shard, row)) {
                    file.push(Record::transfer(row, |account| is_own(account.0)));
                }
            }
            next = page.last().map_or(numbers.end, |(number, _)| number.0 + 1);
        }
        Ok(file)
    }
}

fn number_of(tip: Option<&Tip>) -> u64 {
    tip.map_or(0, |it| it.number)
}

fn end_of(tip: Option<&Tip>) -> u64 {
    tip.map_or(0, |it| it.entry.extent.end)
}

/// Stores a file, and returns its entry. `None` if another exporter has taken the number.
fn publish(
    series: Series<'_>,
    number: u64,
    file: FileBuilder,
    extent: Extent,
    progress: &mut Progress,
) -> Result<Option<Entry>> {
    let bytes = file.finish(serde_json::to_string(&extent).expect("numbers and strings serialize"));
    let entry = Entry::new(extent, &bytes);
    if !series.objects.create(&series.file_name(number), bytes)? {
        return Ok(None);
    }
    progress.files += 1;
    progress.rows += entry.extent.rows;
    progress.bytes += entry.bytes;
    Ok(Some(entry))
}

/// The text of an object, which gets `text` if it does not exist yet.
fn get_or_create(objects: &dyn Objects, name: &str, text: &str) -> Result<String> {
    let mut found = objects.get(name)?;
    if found.is_none() {
        objects.create(name, text.into())?;
        found = objects.get(name)?;
    }
    let found = found.ok_or_else(|| ExportError::invalid(name, "has vanished"))?;
    Ok(String::from_utf8_lossy(&found).into_owned())
}
