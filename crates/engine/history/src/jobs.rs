//! Background jobs that flush memtables to files and merge runs.
//!
//! A job owns everything it needs and uses little memory. It does not change the live index;
//! [`crate::Writer::install`] does.

use crate::codec::ByteReader;
use crate::extent::Extent;
use crate::file::{FileMeta, IndexDirectory, PageFile};
use crate::memory::{MemTable, WriteBuffer};
use crate::page::{PAGE_BYTES, PAYLOAD_BYTES};
use crate::run::{IdRange, Run, RunBuilder, UNIQUE_PER_PAGE, next_chunk, unique_entry_at};
use crate::view::RecordKind;
use crate::{HistoryError, Position};
use std::sync::Arc;

/// A flush or a merge, to be run on any thread at low priority.
pub struct Job {
    pub(crate) job_id: u64,
    pub(crate) directory: Arc<IndexDirectory>,
    pub(crate) work: Work,
}

pub(crate) enum Work {
    Flush(Flush),
    Merge(Merge),
}

pub(crate) struct Flush {
    pub buffer: Arc<WriteBuffer>,
    pub position: Position,
    /// The store file to append to and its next free page, or the description of a new file to create.
    pub store: Result<(Arc<PageFile>, u64), FileMeta>,
    pub row_run_file: FileMeta,
    pub account_run_file: FileMeta,
    pub row_id_ranges: (IdRange, IdRange),
}

pub(crate) struct Merge {
    pub kind: RecordKind,
    pub inputs: Vec<Arc<Run>>,
    pub output: FileMeta,
}

/// Throttles a job's writes to a disk that it shares with the journal.
pub trait Throttle {
    /// The number of bytes to write between syncs. A concurrent commit may have to wait for this much.
    fn step_bytes(&self) -> usize;

    /// Called after each `step_bytes` bytes have been written and synced; may sleep.
    fn after_step(&self);
}

/// No throttling. Used at startup, at shutdown and in tests.
pub struct Unthrottled;

impl Throttle for Unthrottled {
    fn step_bytes(&self) -> usize {
        1 << 20
    }

    fn after_step(&self) {}
}

/// A job's result, for [`crate::Writer::install`].
pub struct JobResult {
    pub(crate) job_id: u64,
    pub(crate) output: JobOutput,
}

pub(crate) enum JobOutput {
    Flush {
        position: Position,
        extent: Option<Arc<Extent>>,
        store: Option<(Arc<PageFile>, u64)>,
        row_run: Option<Arc<Run>>,
        account_run: Option<Arc<Run>>,
    },
    Merge {
        kind: RecordKind,
        inputs: Vec<Arc<Run>>,
        output: Arc<Run>,
    },
}

impl Job {
    /// Identifies the job to [`crate::Writer::job_failed`].
    #[must_use]
    pub fn id(&self) -> u64 {
        self.job_id
    }

    /// Whether this job is a flush. A flush should not wait behind a merge.
    #[must_use]
    pub fn is_flush(&self) -> bool {
        matches!(self.work, Work::Flush(_))
    }

    /// Runs the job independently of the writer, with the given throttle and bounded memory. Its files are
    /// durable on return.
    ///
    /// # Errors
    /// Any I/O error, or [`HistoryError::Damaged`] if an input run fails authentication. The job's new files
    /// are removed, because a retry uses different ones and leftovers would fill a nearly full disk.
    pub fn run(self, throttle: &dyn Throttle) -> Result<JobResult, HistoryError> {
        let Self {
            job_id,
            directory: folder,
            work,
        } = self;
        let files = work.new_files();
        match execute(&folder, work, throttle) {
            Ok(result) => Ok(JobResult {
                job_id,
                output: result,
            }),
            Err(error) => {
                files.into_iter().for_each(|file| folder.discard(file));
                Err(error)
            }
        }
    }
}

impl Work {
    /// The files that this job creates.
    fn new_files(&self) -> Vec<FileMeta> {
        match self {
            Self::Flush(flush) => {
                let store = flush.store.as_ref().err().copied();
                store
                    .into_iter()
                    .chain([flush.row_run_file, flush.account_run_file])
                    .collect()
            }
            Self::Merge(merge) => vec![merge.output],
        }
    }
}

fn execute(
    directory: &IndexDirectory,
    work: Work,
    throttle: &dyn Throttle,
) -> Result<JobOutput, HistoryError> {
    let output = match work {
        Work::Flush(flush) => run_flush(directory, flush, throttle)?,
        Work::Merge(merge) => run_merge(directory, merge, throttle)?,
    };
    directory
        .storage
        .sync_directory(&directory.dir)
        .map_err(|source| directory.io_error(&directory.dir, source))?;
    Ok(output)
}

fn run_flush(
    directory: &IndexDirectory,
    flush: Flush,
    throttle: &dyn Throttle,
) -> Result<JobOutput, HistoryError> {
    let buffer = &*flush.buffer;
    if buffer.rows.page_count() + buffer.accounts.page_count() == 0 {
        let (position, store) = (flush.position, flush.store.ok());
        return Ok(JobOutput::Flush {
            position,
            extent: None,
            store,
            row_run: None,
            account_run: None,
        });
    }
    let (file, start_page) = match flush.store {
        Ok(store) => store,
        Err(file_meta) => (directory.create(file_meta)?, 0),
    };
    let (extent, next_page) = Extent::write(&file, start_page, buffer, throttle)?;
    let row_run = flush_table(
        directory,
        flush.row_run_file,
        &buffer.rows,
        extent.rows.meta.count,
        flush.row_id_ranges,
        throttle,
    )?;
    let bounds = (IdRange::default(), IdRange::default());
    let account_run = flush_table(
        directory,
        flush.account_run_file,
        &buffer.accounts,
        extent.accounts.meta.count,
        bounds,
        throttle,
    )?;
    Ok(JobOutput::Flush {
        position: flush.position,
        extent: Some(Arc::new(extent)),
        store: Some((file, next_page)),
        row_run,
        account_run,
    })
}

fn to_relative_u32(number: u64) -> u32 {
    u32::try_from(number).expect("a run covers less than 2^32 records")
}

fn flush_table(
    directory: &IndexDirectory,
    file_meta: FileMeta,
    table: &MemTable,
    count: u64,
    (ids, pendings): (IdRange, IdRange),
    throttle: &dyn Throttle,
) -> Result<Option<Arc<Run>>, HistoryError> {
    if count == 0 {
        return Ok(None);
    }
    let unique_keys = table.sorted_unique();
    let record_range = table.first_record..=table.first_record + count - 1;
    let mut builder = RunBuilder::new(
        directory,
        file_meta,
        0,
        record_range,
        unique_keys.len() as u64,
        throttle,
    )?;
    builder.set_id_ranges(ids, pendings);
    for (key, number) in unique_keys {
        builder.add_unique(key, to_relative_u32(number - 1))?;
    }
    builder.end_unique()?;
    for (key, numbers) in table.sorted_postings().iter() {
        for &number in numbers {
            builder.add_posting(key, number)?;
        }
    }
    Ok(Some(Arc::new(builder.finish()?)))
}

fn run_merge(
    directory: &IndexDirectory,
    merge: Merge,
    throttle: &dyn Throttle,
) -> Result<JobOutput, HistoryError> {
    let inputs = &merge.inputs;
    let (first, last) = (&inputs[0].meta, &inputs[inputs.len() - 1].meta);
    let unique_count = inputs.iter().map(|run| run.meta.unique_key_count).sum();
    let tier = inputs
        .iter()
        .map(|run| run.meta.tier)
        .max()
        .unwrap_or(0)
        .saturating_add(1);
    let mut builder = RunBuilder::new(
        directory,
        merge.output,
        tier,
        first.first_record..=last.end() - 1,
        unique_count,
        throttle,
    )?;
    let bounds = inputs.iter().fold(
        (IdRange::default(), IdRange::default()),
        |(ids, pendings), run| {
            (
                ids.union(run.meta.id_range),
                pendings.union(run.meta.pending_id_range),
            )
        },
    );
    builder.set_id_ranges(bounds.0, bounds.1);
    merge_unique(inputs, &mut builder)?;
    merge_postings(inputs, &mut builder)?;
    Ok(JobOutput::Merge {
        kind: merge.kind,
        inputs: merge.inputs,
        output: Arc::new(builder.finish()?),
    })
}

/// Reads a run's pages sequentially.
struct PageScan<'r> {
    run: &'r Run,
    next_page: u64,
    end_page: u64,
    buffer: Vec<u8>,
    buffer_index: usize,
    buffered_pages: usize,
}

/// Pages that a merge reads at once from each input.
const MERGE_READ_PAGES: usize = 16;

impl<'r> PageScan<'r> {
    fn new(run: &'r Run, page: u64, pages: u64) -> Self {
        Self {
            run,
            next_page: page,
            end_page: page + pages,
            buffer: vec![0; MERGE_READ_PAGES * PAGE_BYTES],
            buffer_index: 0,
            buffered_pages: 0,
        }
    }

    /// Returns the next page's number and payload.
    fn next(&mut self) -> Result<Option<(u64, &[u8])>, HistoryError> {
        if self.buffer_index == self.buffered_pages {
            let remaining_pages = usize::try_from(self.end_page - self.next_page).unwrap_or(MERGE_READ_PAGES);
            self.buffered_pages = remaining_pages.min(MERGE_READ_PAGES);
            self.buffer_index = 0;
            if self.buffered_pages == 0 {
                return Ok(None);
            }
            self.run.file.read_pages(
                self.next_page,
                &mut self.buffer[..self.buffered_pages * PAGE_BYTES],
            )?;
        }
        let start = self.buffer_index * PAGE_BYTES;
        self.buffer_index += 1;
        self.next_page += 1;
        Ok(Some((
            self.next_page - 1,
            &self.buffer[start..start + PAYLOAD_BYTES],
        )))
    }
}

struct UniqueScan<'r> {
    scan: PageScan<'r>,
    entries: Vec<(u64, u32)>,
    position: usize,
    remaining_entries: u64,
    number_offset: u32,
}

impl UniqueScan<'_> {
    #[inline]
    fn peek(&self) -> Option<(u64, u32)> {
        self.entries.get(self.position).copied()
    }

    #[inline]
    fn advance(&mut self) -> Result<(), HistoryError> {
        self.position += 1;
        if self.position >= self.entries.len() {
            self.load_next_page()
        } else {
            Ok(())
        }
    }

    fn load_next_page(&mut self) -> Result<(), HistoryError> {
        self.entries.clear();
        self.position = 0;
        if let Some((_, page)) = self.scan.next()? {
            let count = usize::try_from(self.remaining_entries)
                .map_or(UNIQUE_PER_PAGE, |left| left.min(UNIQUE_PER_PAGE));
            self.remaining_entries -= count as u64;
            let number_offset = self.number_offset;
            self.entries.extend((0..count).map(|index| {
                let (key, number) = unique_entry_at(page, index);
                (key, number + number_offset)
            }));
        }
        Ok(())
    }
}

fn record_number_offset(run: &Run, builder: &RunBuilder) -> u32 {
    to_relative_u32(run.meta.first_record - builder.first_record())
}

fn merge_unique(inputs: &[Arc<Run>], builder: &mut RunBuilder) -> Result<(), HistoryError> {
    let mut scans = Vec::new();
    for run in inputs {
        let mut scan = UniqueScan {
            scan: PageScan::new(run, 0, run.first_posting_page()),
            entries: Vec::with_capacity(UNIQUE_PER_PAGE),
            position: 0,
            remaining_entries: run.meta.unique_key_count,
            number_offset: record_number_offset(run, builder),
        };
        scan.load_next_page()?;
        scans.push(scan);
    }
    loop {
        let heads = scans
            .iter()
            .enumerate()
            .filter_map(|(i, scan)| Some((scan.peek()?, i)));
        let Some(((key, number), scan_index)) = heads.min() else {
            return builder.end_unique();
        };
        builder.add_unique(key, number)?;
        scans[scan_index].advance()?;
    }
}

/// Iterates over the posting chunks of a run.
struct ChunkScan<'r> {
    scan: PageScan<'r>,
    page: Vec<u8>,
    page_number: u64,
    /// The read position within `page`.
    position: usize,
    key: u64,
    numbers: Vec<u32>,
    number_offset: u32,
}

impl ChunkScan<'_> {
    /// Reads the next chunk into `key` and `numbers`. Sets `key` to 0 at the end.
    fn advance(&mut self) -> Result<(), HistoryError> {
        self.numbers.clear();
        loop {
            let mut bytes = ByteReader(&self.page[self.position..]);
            let malformed = || {
                self.scan
                    .run
                    .file
                    .damage_error(self.page_number, "the posting list is malformed")
            };
            let unread_before = bytes.0.len();
            if let Some(chunk) = next_chunk(&mut bytes).ok_or_else(malformed)? {
                self.position += unread_before - bytes.0.len();
                self.key = chunk.key;
                let (numbers, number_offset) = (&mut self.numbers, self.number_offset);
                let decoded =
                    chunk.for_each_number(|number| numbers.push(number.saturating_add(number_offset)));
                return decoded.ok_or_else(|| {
                    self.scan
                        .run
                        .file
                        .damage_error(self.page_number, "the posting list is malformed")
                });
            }
            let Some((number, page)) = self.scan.next()? else {
                self.key = 0;
                return Ok(());
            };
            self.page.clear();
            self.page.extend_from_slice(page);
            self.page_number = number;
            self.position = 0;
        }
    }
}

fn merge_postings(inputs: &[Arc<Run>], builder: &mut RunBuilder) -> Result<(), HistoryError> {
    let mut scans = Vec::new();
    for run in inputs {
        let mut scan = ChunkScan {
            scan: PageScan::new(run, run.first_posting_page(), run.meta.posting_pages),
            page: Vec::with_capacity(PAYLOAD_BYTES),
            page_number: 0,
            position: 0,
            key: 0,
            numbers: Vec::new(),
            number_offset: record_number_offset(run, builder),
        };
        scan.advance()?;
        scans.push(scan);
    }
    // For equal keys, take the older run first so that record numbers stay ascending.
    while let Some((key, scan_index)) = scans
        .iter()
        .enumerate()
        .filter(|(_, scan)| scan.key != 0)
        .map(|(i, scan)| (scan.key, i))
        .min()
    {
        for &number in &scans[scan_index].numbers {
            builder.add_posting(key, number)?;
        }
        scans[scan_index].advance()?;
    }
    Ok(())
}
