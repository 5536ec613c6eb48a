//! The index's single writer. It tracks the active memtables, those waiting for a flush, the durable files
//! and the published view. Every change to the durable state writes a new manifest.

use crate::appender::{Appender, PREFETCH_ROWS};
use crate::file::{FileMeta, IndexDirectory, PageFile};
use crate::hash::KeyHasher;
use crate::jobs::{Flush, Job, JobOutput, JobResult, Merge, Work};
use crate::manifest::{self, Manifest};
use crate::memory::{AccountIds, WriteBuffer};
use crate::page::PAGE_BYTES;
use crate::run::{IdRange, Run};
use crate::view::{DurableState, RecordKind, View};
use crate::{HistoryError, Options, Position, Reader, open};
use arc_swap::ArcSwap;
use ledger::{AccountNumber, EncryptedMetadata, Height, Outcome, RowNumber};
use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;
use storage::{KeyRing, Storage};

/// A manifest with this many extents is too small to be worth a delayed flush.
const SMALL_MANIFEST_EXTENTS: usize = 256;

/// Appends to the index. Owned by one thread.
pub struct Writer {
    pub(crate) directory: Arc<IndexDirectory>,
    pub(crate) options: Options,
    pub(crate) hash_seed: [u8; 16],
    pub(crate) current_view: Arc<ArcSwap<View>>,
    pub(crate) account_ids: Arc<AccountIds>,
    pub(crate) appender: Appender,
    pub(crate) frozen_buffers: VecDeque<FrozenBuffer>,
    pub(crate) published: Position,
    pub(crate) durable: Arc<DurableState>,
    pub(crate) durable_blob_offset: u64,
    pub(crate) next_file_number: u64,
    /// The store file that is appended to, and its next free page.
    pub(crate) store_file: Option<(Arc<PageFile>, u64)>,
    pub(crate) next_job_id: u64,
    pub(crate) running_flush: Option<u64>,
    pub(crate) running_merge: Option<u64>,
    pub(crate) freeze_requested: bool,
}

/// A full write buffer that is waiting to be flushed.
pub(crate) struct FrozenBuffer {
    buffer: Arc<WriteBuffer>,
    position: Position,
    next_blob_offset: u64,
    id_ranges: (IdRange, IdRange),
}

impl Writer {
    /// Opens the index, or creates an empty one, and removes files that the manifest does not list. Opening
    /// reads all filters, directories and accounts.
    ///
    /// # Errors
    /// [`HistoryError::Damaged`] if the index must be [`Writer::reset`] and rebuilt from the journal;
    /// otherwise any I/O error.
    pub fn open(
        storage: Arc<dyn Storage>,
        dir: &Path,
        keys: &KeyRing,
        options: Options,
    ) -> Result<(Self, Reader), HistoryError> {
        let directory = IndexDirectory {
            storage,
            dir: dir.to_owned(),
            keys: keys.clone(),
            random_bytes: options.entropy,
        };
        let writer = open::open(Arc::new(directory), options)?;
        let reader = Reader {
            current_view: writer.current_view.clone(),
        };
        Ok((writer, reader))
    }

    /// Returns the position and file names of the on-disk index, with the manifest last, or `None` if there
    /// is no index. Intended for copying the index while a writer may be running.
    ///
    /// # Errors
    /// [`HistoryError`] if the manifest cannot be read.
    pub fn list_files(
        storage: Arc<dyn Storage>,
        dir: &Path,
        keys: &KeyRing,
    ) -> Result<Option<(Position, Vec<String>)>, HistoryError> {
        let directory = IndexDirectory {
            storage,
            dir: dir.to_owned(),
            keys: keys.clone(),
            random_bytes: || [0; 16],
        };
        let position_and_names = |manifest: Manifest| {
            let names = manifest
                .file_names()
                .into_iter()
                .chain([manifest::FILE_NAME.to_owned()]);
            (manifest.position, names.collect())
        };
        Ok(Manifest::read(&directory)?.map(position_and_names))
    }

    /// Removes all files of the index, the manifest first. No writer or reader may be open on it.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn reset(storage: &dyn Storage, dir: &Path) -> Result<(), HistoryError> {
        open::reset(storage, dir)
    }

    /// The position that survives a crash. After a restart, replay every block above this height.
    #[must_use]
    pub fn durable_position(&self) -> Position {
        self.durable.position
    }

    /// The position that readers see.
    #[must_use]
    pub fn published_position(&self) -> Position {
        self.published
    }

    /// The number of full memtables waiting to be flushed, each of about [`Options::flush_rows`] rows. Above
    /// 1, the index is falling behind: run its jobs before appending more.
    #[must_use]
    pub fn flush_backlog(&self) -> usize {
        self.frozen_buffers.len()
    }

    /// How far merging is behind: the number of runs in the fullest tier beyond what one merge consumes.
    #[must_use]
    pub fn merge_backlog(&self) -> usize {
        let fan_in = self.options.merge_fan_in as usize;
        let largest_tier = |runs: &[Arc<Run>]| {
            runs.chunk_by(|a, b| a.meta.tier == b.meta.tier)
                .map(<[_]>::len)
                .max()
        };
        let largest_tiers =
            [&self.durable.row_runs, &self.durable.account_runs].map(|runs| largest_tier(runs).unwrap_or(0));
        largest_tiers[0].max(largest_tiers[1]).saturating_sub(fan_in)
    }

    /// Appends rows and accounts, skipping those already present so that a replay may start early. They
    /// become visible at [`Writer::commit`].
    ///
    /// # Errors
    /// [`HistoryError::Gap`] or [`HistoryError::Inconsistent`]. The writer must not be used afterwards.
    pub fn append(&mut self, outcome: &Outcome) -> Result<(), HistoryError> {
        let mut metadata = outcome.account_metadata.iter().peekable();
        for (index, account) in outcome.new_accounts.iter().enumerate() {
            let blob = next_metadata(&mut metadata, index);
            let number = u64::from(outcome.first_account.0) + index as u64;
            if number < self.appender.next_account {
                let account_number = u32::try_from(number)
                    .map(AccountNumber)
                    .unwrap_or(AccountNumber::NONE);
                if self.account_ids.get(account_number) != Some(account.id) {
                    let reason = "another account has this number";
                    return Err(HistoryError::Inconsistent { number, reason });
                }
                continue;
            }
            expect_next("account", number, self.appender.next_account)?;
            self.appender.push_account(account, blob)?;
        }
        let mut metadata = outcome.row_metadata.iter().peekable();
        for (group, rows) in outcome.rows.chunks(PREFETCH_ROWS).enumerate() {
            // The next rows are still in the cache of the sequencer's core, or in none.
            let next_rows = outcome.rows.iter().skip((group + 1) * PREFETCH_ROWS);
            let mut next_rows = next_rows.take(PREFETCH_ROWS);
            let keys = self.appender.prefetch(rows);
            for (offset, (row, keys)) in rows.iter().zip(&keys).enumerate() {
                if let Some(row) = next_rows.next() {
                    ledger::hot_path::prefetch(row);
                }
                let index = group * PREFETCH_ROWS + offset;
                let blob = next_metadata(&mut metadata, index);
                let number = outcome.first_row.0 + index as u64;
                if number < self.appender.next_row {
                    continue;
                }
                expect_next("row", number, self.appender.next_row)?;
                self.appender.push_row(row, keys, blob)?;
            }
        }
        Ok(())
    }

    /// Publishes everything appended so far as the given block. A block that is already indexed is ignored.
    ///
    /// # Errors
    /// [`HistoryError::Inconsistent`] if a different block was committed at this height.
    pub fn commit(&mut self, height: Height, hash: [u8; 32]) -> Result<(), HistoryError> {
        if height <= self.published.height {
            let is_same_block = height < self.published.height || hash == self.published.hash;
            if !is_same_block || self.has_uncommitted() {
                let reason = "a different block was committed at this height";
                return Err(HistoryError::Inconsistent {
                    number: height.0,
                    reason,
                });
            }
            return Ok(());
        }
        let accounts = u32::try_from(self.appender.next_account).map(AccountNumber);
        self.published = Position {
            height,
            hash,
            next_row: RowNumber(self.appender.next_row),
            next_account: accounts.map_err(|_| HistoryError::Full("account numbers are exhausted"))?,
        };
        let flush_rows = self.flush_rows() as u64;
        if self.freeze_requested
            || self.appender.row_count() >= flush_rows
            || self.appender.account_count() >= flush_rows
            || self.appender.blob_bytes() >= self.options.flush_metadata_bytes
        {
            self.freeze_now();
        }
        self.publish();
        Ok(())
    }

    /// Makes the next job flush everything committed, regardless of size, for a clean shutdown. If called in
    /// the middle of a block, it takes effect when that block is committed.
    pub fn freeze(&mut self) {
        if self.has_uncommitted() {
            self.freeze_requested = true;
        } else if self.published != self.newest_frozen_position() {
            self.freeze_now();
            self.publish();
        }
    }

    /// Every flush rewrites the manifest, which lists all extents. Flushing about one row for each of them keeps that
    /// work per row constant.
    fn flush_rows(&self) -> usize {
        let amortizing_rows = self.durable.extents.len().saturating_sub(SMALL_MANIFEST_EXTENTS);
        amortizing_rows.max(self.options.flush_rows as usize)
    }

    fn newest_frozen_position(&self) -> Position {
        self.frozen_buffers
            .back()
            .map_or(self.durable.position, |frozen| frozen.position)
    }

    fn has_uncommitted(&self) -> bool {
        self.appender.next_row != self.published.next_row.0
            || self.appender.next_account != u64::from(self.published.next_account.0)
    }

    fn freeze_now(&mut self) {
        self.freeze_requested = false;
        let rows = self.flush_rows();
        let (buffer, bounds) = self.appender.rotate(rows);
        self.frozen_buffers.push_back(FrozenBuffer {
            buffer,
            position: self.published,
            next_blob_offset: self.appender.next_blob_offset,
            id_ranges: bounds,
        });
    }

    pub(crate) fn build_view(&self) -> View {
        let (row_tail, account_tail) = self.appender.partial_pages();
        let frozen = self.frozen_buffers.iter().map(|frozen| frozen.buffer.clone());
        View {
            position: self.published,
            durable: self.durable.clone(),
            write_buffers: frozen.chain([self.appender.buffer.clone()]).collect(),
            covers: self.appender.covers.all().to_vec(),
            partial_row_page: row_tail,
            partial_account_page: account_tail,
            hasher: KeyHasher::new(self.hash_seed),
            account_ids: self.account_ids.clone(),
        }
    }

    fn publish(&self) {
        self.current_view.store(Arc::new(self.build_view()));
    }

    /// Publishes a new view after data has moved between memory and files, without exposing uncommitted
    /// records.
    fn republish(&self) {
        let current = self.current_view.load();
        let mut view = self.build_view();
        view.partial_row_page.clone_from(&current.partial_row_page);
        view.partial_account_page
            .clone_from(&current.partial_account_page);
        self.current_view.store(Arc::new(view));
    }

    fn next_file_meta(&mut self) -> FileMeta {
        self.next_file_number += 1;
        self.directory.new_file_meta(self.next_file_number - 1)
    }

    /// Returns the next job, if any. At most one flush and one merge run at a time.
    pub fn next_job(&mut self) -> Option<Job> {
        self.next_job_within(u64::MAX)
    }

    /// Like [`Writer::next_job`], but leaves merges of more than `records_max` rows or accounts for later.
    pub fn next_job_within(&mut self, records_max: u64) -> Option<Job> {
        if let Some(flush) = self.next_flush() {
            return Some(self.start_job(Work::Flush(flush)));
        }
        let merge = self.next_merge(records_max)?;
        Some(self.start_job(Work::Merge(merge)))
    }

    fn start_job(&mut self, work: Work) -> Job {
        let job_id = self.next_job_id;
        self.next_job_id += 1;
        match work {
            Work::Flush(_) => self.running_flush = Some(job_id),
            Work::Merge(_) => self.running_merge = Some(job_id),
        }
        Job {
            job_id,
            directory: self.directory.clone(),
            work,
        }
    }

    fn next_flush(&mut self) -> Option<Flush> {
        if self.running_flush.is_some() || self.frozen_buffers.is_empty() {
            return None;
        }
        let store_pages_max = self.options.store_file_bytes / PAGE_BYTES as u64;
        let store = match self
            .store_file
            .clone()
            .filter(|(_, next_page)| *next_page < store_pages_max)
        {
            Some(store) => Ok(store),
            None => Err(self.next_file_meta()),
        };
        let (row_run, account_run) = (self.next_file_meta(), self.next_file_meta());
        let frozen = &self.frozen_buffers[0];
        Some(Flush {
            buffer: frozen.buffer.clone(),
            position: frozen.position,
            store,
            row_run_file: row_run,
            account_run_file: account_run,
            row_id_ranges: frozen.id_ranges,
        })
    }

    fn next_merge(&mut self, records_max: u64) -> Option<Merge> {
        if self.running_merge.is_some() {
            return None;
        }
        let (kind, inputs) = [RecordKind::Rows, RecordKind::Accounts]
            .into_iter()
            .find_map(|kind| {
                let fan_in = self.options.merge_fan_in.max(2) as usize;
                Some((
                    kind,
                    find_mergeable_runs(self.durable.runs(kind), fan_in, records_max)?,
                ))
            })?;
        Some(Merge {
            kind,
            inputs,
            output: self.next_file_meta(),
        })
    }

    /// Reports a failed job. [`Writer::next_job`] then returns the same work with new files.
    pub fn job_failed(&mut self, job_id: u64) {
        if self.running_flush == Some(job_id) {
            self.running_flush = None;
            // The end of the store file is in an unknown state, and no page may be written twice.
            self.store_file = None;
        }
        if self.running_merge == Some(job_id) {
            self.running_merge = None;
        }
    }

    /// Durably installs a job's result, so that readers use its files. Merged input files are deleted once no
    /// reader holds them.
    ///
    /// # Errors
    /// Any I/O error. The index is then unchanged, and the job is reissued with new files. The files it
    /// created are removed, unless a manifest that lists them may have reached the disk.
    pub fn install(&mut self, job_result: JobResult) -> Result<(), HistoryError> {
        let job_id = Some(job_result.job_id);
        if job_id != self.running_flush && job_id != self.running_merge {
            return Ok(());
        }
        let mut durable = DurableState::clone(&self.durable);
        let mut next_blob_offset = self.durable_blob_offset;
        let mut flushed_store_file = None;
        let mut merged_runs = Vec::new();
        let created_files = self.files_created(&job_result.output);
        match job_result.output {
            JobOutput::Flush {
                position,
                extent,
                store,
                row_run,
                account_run,
            } => {
                durable.position = position;
                durable.extents.extend(extent);
                durable.row_runs.extend(row_run);
                durable.account_runs.extend(account_run);
                next_blob_offset = self.frozen_buffers[0].next_blob_offset;
                flushed_store_file = Some(store);
            }
            JobOutput::Merge { kind, inputs, output } => {
                replace_runs(durable.runs_mut(kind), &inputs, output);
                merged_runs = inputs;
            }
        }
        let temporary_manifest = self
            .build_manifest(&durable, next_blob_offset)
            .write_temporary(&self.directory);
        if temporary_manifest.is_err() {
            // No manifest can list these files yet. After a later failure, one might.
            created_files.iter().for_each(|file| file.retire());
        }
        if let Err(error) = temporary_manifest.and_then(|written| Manifest::commit(&self.directory, &written))
        {
            self.job_failed(job_result.job_id);
            return Err(error);
        }
        self.durable = Arc::new(durable);
        self.durable_blob_offset = next_blob_offset;
        if let Some(store) = flushed_store_file {
            self.store_file = store;
            self.frozen_buffers.pop_front();
            self.running_flush = None;
        } else {
            self.running_merge = None;
        }
        self.republish();
        for run in merged_runs {
            run.file.retire();
        }
        Ok(())
    }

    /// The files that a job created, which the live index does not refer to yet.
    fn files_created(&self, output: &JobOutput) -> Vec<Arc<PageFile>> {
        match output {
            JobOutput::Flush {
                store,
                row_run,
                account_run,
                ..
            } => {
                let is_new = |file: &Arc<PageFile>| {
                    let mut known = self.durable.extents.iter();
                    known.all(|extent| extent.file.file_meta.number != file.file_meta.number)
                };
                let store = store.iter().map(|(file, _)| file).filter(|file| is_new(file));
                let runs = [row_run, account_run].into_iter().flatten();
                store.chain(runs.map(|run| &run.file)).cloned().collect()
            }
            JobOutput::Merge { output, .. } => vec![output.file.clone()],
        }
    }

    fn build_manifest(&self, durable: &DurableState, next_blob_offset: u64) -> Manifest {
        let mut store_files: Vec<FileMeta> = durable
            .extents
            .iter()
            .map(|extent| extent.file.file_meta)
            .collect();
        store_files.dedup();
        let metas = |runs: &[Arc<Run>]| runs.iter().map(|run| run.meta.clone()).collect();
        Manifest {
            hash_seed: self.hash_seed,
            position: durable.position,
            next_file_number: self.next_file_number,
            next_blob_offset,
            store_files,
            extents: durable.extents.iter().map(|extent| extent.meta.clone()).collect(),
            row_runs: metas(&durable.row_runs),
            account_runs: metas(&durable.account_runs),
        }
    }
}

fn expect_next(what: &'static str, found: u64, expected: u64) -> Result<(), HistoryError> {
    if found == expected {
        Ok(())
    } else {
        Err(HistoryError::Gap {
            what,
            found,
            expected,
        })
    }
}

fn next_metadata<'m>(
    metadata: &mut std::iter::Peekable<std::slice::Iter<'m, (u32, EncryptedMetadata)>>,
    index: usize,
) -> Option<&'m EncryptedMetadata> {
    metadata
        .next_if(|(at, _)| *at as usize == index)
        .map(|(_, sealed)| sealed)
}

/// Finds `fan_in` adjacent runs of one tier whose records together fit `records_max` and a run's 32-bit numbering.
/// The newest tier goes first. Within a tier the oldest runs do, because a run that is left between two higher tiers
/// would keep them apart for good.
fn find_mergeable_runs(runs: &[Arc<Run>], fan_in: usize, records_max: u64) -> Option<Vec<Arc<Run>>> {
    let records_max = records_max.min(u64::from(u32::MAX));
    let tiers = runs.chunk_by(|a, b| a.meta.tier == b.meta.tier).rev();
    let found = tiers
        .flat_map(|tier| tier.windows(fan_in))
        .find(|window| window[fan_in - 1].meta.end() - window[0].meta.first_record <= records_max)?;
    Some(found.to_vec())
}

fn replace_runs(runs: &mut Vec<Arc<Run>>, inputs: &[Arc<Run>], output: Arc<Run>) {
    let start = runs
        .iter()
        .position(|run| Arc::ptr_eq(run, &inputs[0]))
        .expect("a merge input is a live run");
    let end = start + inputs.len();
    assert!(
        runs[start..end]
            .iter()
            .zip(inputs)
            .all(|(run, input)| Arc::ptr_eq(run, input)),
        "merge inputs must be adjacent live runs"
    );
    runs.splice(start..end, [output]);
}
