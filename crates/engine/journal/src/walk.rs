//! Walks a journal's files block by block for `inspect` and `verify`, continuing past damage. It must not
//! modify anything.

use crate::header::Header;
use crate::local::{
    PAGE_BYTES, PageContent, Segment, Tail, classify_tail, disk_extent, list_segments, read_watermark,
};
use crate::{Block, BlockDecryptor, Damage, Head, JournalError, ShardId, TornTail};
use ledger::Height;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use storage::{KeyRing, Storage};

const READ_AHEAD_BYTES: u64 = 1 << 20;

/// A report on one block on disk, or on a position where a block was expected.
#[derive(Debug)]
pub struct BlockReport<'a> {
    /// The segment file.
    pub file: &'a Path,
    /// The byte offset in the file, before any compaction.
    pub offset: u64,
    /// The height expected at this position.
    pub expected_height: Height,
    /// The header, if it is readable.
    pub header: Option<&'a Header>,
    /// The on-disk size including padding, or 0 if unknown. In a compacted segment, the block's share of the file.
    pub disk_bytes: u64,
    /// The block, if its content is valid. Its position in the chain may still be wrong.
    pub block: Option<&'a Block>,
    /// The error in the block or its position, if any.
    pub problem: Option<&'a JournalError>,
}

/// The totals of a walk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WalkSummary {
    /// The last block of the unbroken chain before the first problem.
    pub head: Head,
    /// The number of segments.
    pub segments: u64,
    /// The number of valid blocks.
    pub blocks: u64,
    /// The number of events in the valid blocks.
    pub events: u64,
    /// The total size of all segments.
    pub disk_bytes: u64,
    /// The number of problems reported.
    pub problems: u64,
    /// An incomplete write at the end, which opening the journal would discard. It does not count as a
    /// problem.
    pub torn_tail: Option<TornTail>,
    /// Whether the visitor stopped the walk.
    pub stopped: bool,
}

/// Walks all blocks of a journal that is not being written, and reports each block and each problem to the
/// visitor.
///
/// After damage, the walk resumes at the next readable header. A damaged watermark is reported last, after
/// the blocks have been checked without it, so that the report also shows whether the blocks are intact.
///
/// # Errors
/// [`JournalError::Io`] or [`JournalError::InvalidSegmentName`] if the walk itself is impossible.
pub fn walk(
    storage: &dyn Storage,
    directory: &Path,
    keys: &KeyRing,
    shard: ShardId,
    visitor: &mut dyn FnMut(&BlockReport) -> ControlFlow<()>,
) -> Result<WalkSummary, JournalError> {
    let files = list_segments(storage, directory)?;
    let (durable, damaged_watermark) = match read_watermark(storage, directory) {
        Ok(durable) => (durable.unwrap_or_default(), None),
        Err(JournalError::DamagedWatermark { file }) => (Height::default(), Some(file)),
        Err(error) => return Err(error),
    };
    let mut walker = Walker {
        shard,
        durable_height: durable,
        decryptor: BlockDecryptor::new(keys.clone()),
        previous_head: Head::default(),
        summary: WalkSummary {
            segments: files.len() as u64,
            ..WalkSummary::default()
        },
        visitor,
    };
    for (i, (first, path)) in files.iter().enumerate() {
        let mut segment = Segment::open(storage, path, READ_AHEAD_BYTES)?;
        walker.summary.disk_bytes += segment.disk_bytes;
        let is_last = i + 1 == files.len();
        if walker.walk_segment(&mut segment, *first, is_last)?.is_break() {
            walker.summary.stopped = true;
            return Ok(walker.summary);
        }
    }
    if walker.previous_head.height < durable {
        let head = walker.previous_head.height;
        let problem = JournalError::MissingBlocks {
            directory: directory.to_owned(),
            head,
            durable,
        };
        let file = files.last().map_or(directory, |(_, path)| path.as_path());
        walker.summary.stopped = walker.report_problem(file, 0, None, None, problem).is_break();
    }
    if let Some(file) = damaged_watermark {
        let problem = JournalError::DamagedWatermark { file: file.clone() };
        walker.summary.stopped = walker.report_problem(&file, 0, None, None, problem).is_break();
    }
    Ok(walker.summary)
}

struct Walker<'a> {
    shard: ShardId,
    durable_height: Height,
    decryptor: BlockDecryptor,
    /// The previous block in file order, valid or not, according to its header.
    previous_head: Head,
    summary: WalkSummary,
    visitor: &'a mut dyn FnMut(&BlockReport) -> ControlFlow<()>,
}

impl Walker<'_> {
    fn walk_segment(
        &mut self,
        segment: &mut Segment,
        first_height: Height,
        is_last: bool,
    ) -> Result<ControlFlow<()>, JournalError> {
        let path: PathBuf = segment.path.clone();
        let expected = Height(self.previous_head.height.0 + 1);
        if first_height != expected {
            let problem = JournalError::SegmentGap {
                file: path.clone(),
                found: first_height,
                expected,
            };
            if self.report_problem(&path, 0, None, None, problem).is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        let mut offset = 0;
        loop {
            let expected = Height(self.previous_head.height.0 + 1);
            let page = segment.page_at(offset, expected);
            let (next_offset, flow) = match page {
                Ok(PageContent::Block(header)) => self.visit_block(segment, offset, &header, is_last)?,
                Ok(PageContent::Empty) => self.visit_gap(segment, offset, None, is_last)?,
                Err(error @ JournalError::Damaged { .. }) => {
                    self.visit_gap(segment, offset, Some(error), is_last)?
                }
                Err(error) => return Err(error),
            };
            let Some(next_offset) = next_offset else {
                return Ok(flow);
            };
            if flow.is_break() {
                return Ok(flow);
            }
            offset = next_offset;
        }
    }

    /// Checks a block with a readable header. Returns the offset at which to continue.
    fn visit_block(
        &mut self,
        segment: &mut Segment,
        offset: u64,
        header: &Header,
        is_last: bool,
    ) -> Result<(Option<u64>, ControlFlow<()>), JournalError> {
        let path = segment.path.clone();
        let expected = Height(self.previous_head.height.0 + 1);
        let chain_check = header
            .check_follows(self.shard, &self.previous_head)
            .map_err(|damage| segment.damage_error(offset, expected, damage));
        let decrypted = match segment.decrypt_block(offset, header, &mut self.decryptor) {
            Err(error @ JournalError::Io { .. }) => return Err(error),
            decrypted => decrypted,
        };
        if let (Ok(()), Err(_)) = (&chain_check, &decrypted)
            && is_last
        {
            let error = decrypted.expect_err("the result was just matched as an error");
            return self.visit_gap(segment, offset, Some(error), is_last);
        }
        let next_offset = Self::next_block_offset(segment, offset, header);
        let (block, content_check) = match decrypted {
            Ok(block) => (Some(block), Ok(())),
            Err(error) => (None, Err(error)),
        };
        let problem = chain_check.and(content_check).err();
        self.record_block(header, block.as_ref(), problem.is_some());
        let report = BlockReport {
            file: &path,
            offset,
            expected_height: expected,
            header: Some(header),
            disk_bytes: disk_extent(header.stored_bytes()).saturating_mul(segment.disk_bytes)
                / segment.length,
            block: block.as_ref(),
            problem: problem.as_ref(),
        };
        Ok((Some(next_offset?), (self.visitor)(&report)))
    }

    /// Returns the offset after a block, or the next page if the block's length exceeds the file.
    fn next_block_offset(segment: &Segment, offset: u64, header: &Header) -> Result<u64, JournalError> {
        let length = disk_extent(header.stored_bytes());
        let fits = length <= segment.length - offset;
        Ok(offset + if fits { length } else { PAGE_BYTES })
    }

    fn record_block(&mut self, header: &Header, block: Option<&Block>, has_problem: bool) {
        self.previous_head = block.map_or_else(|| header.as_head(), Head::from_block);
        if has_problem {
            self.summary.problems += 1;
            return;
        }
        self.summary.blocks += 1;
        self.summary.events += u64::from(header.event_count);
        if self.summary.problems == 0 {
            self.summary.head = self.previous_head;
        }
    }

    /// Handles a position without a valid block: the end of the segment, a torn tail or damage. Returns the
    /// offset at which to continue, if any.
    fn visit_gap(
        &mut self,
        segment: &mut Segment,
        offset: u64,
        error: Option<JournalError>,
        is_last: bool,
    ) -> Result<(Option<u64>, ControlFlow<()>), JournalError> {
        let path = segment.path.clone();
        let header = segment.header_at(offset)?;
        let tail = classify_tail(
            segment,
            offset,
            &self.previous_head,
            self.shard,
            self.durable_height,
            error,
        )?;
        let problem = match tail {
            Tail::Clean => return Ok((None, ControlFlow::Continue(()))),
            Tail::Torn(torn) if is_last => {
                self.summary.torn_tail = Some(torn);
                return Ok((None, ControlFlow::Continue(())));
            }
            Tail::Torn(_) => {
                segment.damage_error(offset, Height(self.previous_head.height.0 + 1), Damage::Hole)
            }
            Tail::Damaged(error) => error,
        };
        let disk_bytes = header
            .as_ref()
            .map_or(0, |header| disk_extent(header.stored_bytes()));
        let flow = self.report_problem(&path, offset, header.as_ref(), Some(disk_bytes), problem);
        // Skip to the next page that starts with a valid header, or to the end.
        let mut next_offset = offset + PAGE_BYTES;
        while next_offset < segment.length && segment.header_at(next_offset)?.is_none() {
            next_offset += PAGE_BYTES;
        }
        if let Some(header) = &header {
            // Check the next block against this header, so that one fault is reported only once.
            self.previous_head = header.as_head();
        }
        Ok(((next_offset < segment.length).then_some(next_offset), flow))
    }

    fn report_problem(
        &mut self,
        file: &Path,
        offset: u64,
        header: Option<&Header>,
        disk_bytes: Option<u64>,
        problem: JournalError,
    ) -> ControlFlow<()> {
        self.summary.problems += 1;
        (self.visitor)(&BlockReport {
            file,
            offset,
            expected_height: Height(self.previous_head.height.0 + 1),
            header,
            disk_bytes: disk_bytes.unwrap_or_default(),
            block: None,
            problem: Some(&problem),
        })
    }
}
