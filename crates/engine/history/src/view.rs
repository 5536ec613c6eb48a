//! The immutable view that a reader sees (files, memtables and published position), and record lookup by
//! number and by timestamp.

use crate::codec::{BlobRef, ByteReader, take_account, take_row, take_row_accounts};
use crate::cover::Cover;
use crate::extent::{Extent, PageDirectory};
use crate::hash::KeyHasher;
use crate::memory::{AccountIds, MemTable, WriteBuffer};
use crate::page::RecordPage;
use crate::run::Run;
use crate::{HistoryError, Position};
use ledger::{Account, EncryptedMetadata, Row, TimestampNs};
use std::sync::Arc;

/// The two kinds of record in the index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecordKind {
    /// Rows of transfers, expiries and failed ids.
    Rows,
    Accounts,
}

impl RecordKind {
    pub fn memtable(self, write_buffer: &WriteBuffer) -> &MemTable {
        match self {
            Self::Rows => &write_buffer.rows,
            Self::Accounts => &write_buffer.accounts,
        }
    }

    pub fn pages(self, extent: &Extent) -> &PageDirectory {
        match self {
            Self::Rows => &extent.rows,
            Self::Accounts => &extent.accounts,
        }
    }
}

/// The on-disk part of the index, as listed in the manifest.
#[derive(Clone, Default)]
pub(crate) struct DurableState {
    pub position: Position,
    pub extents: Vec<Arc<Extent>>,
    pub row_runs: Vec<Arc<Run>>,
    pub account_runs: Vec<Arc<Run>>,
}

impl DurableState {
    pub fn runs(&self, kind: RecordKind) -> &Vec<Arc<Run>> {
        match kind {
            RecordKind::Rows => &self.row_runs,
            RecordKind::Accounts => &self.account_runs,
        }
    }

    pub fn runs_mut(&mut self, kind: RecordKind) -> &mut Vec<Arc<Run>> {
        match kind {
            RecordKind::Rows => &mut self.row_runs,
            RecordKind::Accounts => &mut self.account_runs,
        }
    }
}

/// A consistent snapshot of history up to one block.
pub(crate) struct View {
    pub position: Position,
    pub durable: Arc<DurableState>,
    /// Oldest first. The last one is still being written to.
    pub write_buffers: Vec<Arc<WriteBuffer>>,
    /// Oldest first, and contiguous up to the last row. There is always at least one.
    pub covers: Vec<Arc<Cover>>,
    /// The partly filled row page, as of `position`.
    pub partial_row_page: Option<Arc<RecordPage>>,
    /// The partly filled account page, as of `position`.
    pub partial_account_page: Option<Arc<RecordPage>>,
    pub hasher: KeyHasher,
    pub account_ids: Arc<AccountIds>,
}

impl View {
    /// One past the number of the last visible record.
    pub fn end(&self, kind: RecordKind) -> u64 {
        match kind {
            RecordKind::Rows => self.position.next_row.0,
            RecordKind::Accounts => u64::from(self.position.next_account.0),
        }
    }

    fn partial_page(&self, kind: RecordKind) -> Option<&RecordPage> {
        match kind {
            RecordKind::Rows => self.partial_row_page.as_deref(),
            RecordKind::Accounts => self.partial_account_page.as_deref(),
        }
    }

    /// Counts the visible records before `time`, or at it too if `inclusive`.
    pub fn count_before(
        &self,
        kind: RecordKind,
        time: TimestampNs,
        inclusive: bool,
    ) -> Result<u64, HistoryError> {
        let starts_before =
            |page: &RecordPage| page.first_time() < time || (inclusive && page.first_time() == time);
        let count_through = |page: &RecordPage| {
            let count = page
                .count_before(time, inclusive)
                .ok_or_else(missing_record_error)?;
            Ok((page.first_record() + count).min(self.end(kind)))
        };
        if let Some(tail) = self.partial_page(kind)
            && starts_before(tail)
        {
            return count_through(tail);
        }
        for buffer in self.write_buffers.iter().rev() {
            let table = kind.memtable(buffer);
            let (mut low, mut high) = (0, table.page_count());
            while low < high {
                let middle = usize::midpoint(low, high);
                if starts_before(table.page(middle)) {
                    low = middle + 1
                } else {
                    high = middle
                }
            }
            if low > 0 {
                return count_through(table.page(low - 1));
            }
        }
        // An extent without records of this kind is compared using the nearest earlier extent that has some.
        let extents = &self.durable.extents;
        let (mut low, mut high) = (0, extents.len());
        while low < high {
            let middle = usize::midpoint(low, high);
            let nearest_nonempty = extents[low..=middle]
                .iter()
                .enumerate()
                .rev()
                .find_map(|(i, extent)| Some((low + i, kind.pages(extent).begins_before(time, inclusive)?)));
            match nearest_nonempty {
                Some((at, false)) => high = at,
                _ => low = middle + 1,
            }
        }
        for extent in extents[..low].iter().rev() {
            let pages = kind.pages(extent);
            if let Some(page) = pages.last_page_before(time, inclusive) {
                return count_through(&extent.read_record_page(pages, page)?);
            }
        }
        Ok(0)
    }

    fn locate(&self, kind: RecordKind, number: u64) -> Result<PageRef<'_>, HistoryError> {
        if let Some(tail) = self.partial_page(kind)
            && tail.first_record() <= number
        {
            return Ok(PageRef::InMemory(tail));
        }
        let following_index = self
            .write_buffers
            .partition_point(|memory| kind.memtable(memory).first_record <= number);
        if following_index > 0 {
            let page = kind
                .memtable(&self.write_buffers[following_index - 1])
                .page_of(number)
                .ok_or_else(missing_record_error)?;
            return Ok(PageRef::InMemory(page));
        }
        let extents = &self.durable.extents;
        let following_index =
            extents.partition_point(|extent| kind.pages(extent).meta.first_record <= number);
        let extent = &extents[following_index.checked_sub(1).ok_or_else(missing_record_error)?];
        let pages = kind.pages(extent);
        if number - pages.meta.first_record >= pages.meta.count {
            return Err(missing_record_error());
        }
        Ok(PageRef::FromDisk(
            extent.read_record_page(pages, pages.page_of(number))?,
        ))
    }

    /// Reads the metadata that a record refers to.
    pub fn read_blob(&self, blob: BlobRef) -> Result<EncryptedMetadata, HistoryError> {
        if blob.length == 0 {
            return Ok(EncryptedMetadata::from([]));
        }
        let following_index = self
            .write_buffers
            .partition_point(|memory| memory.first_blob_offset <= blob.offset);
        if following_index > 0 {
            return self.write_buffers[following_index - 1]
                .find_blob(blob)
                .ok_or_else(missing_record_error);
        }
        let extents = &self.durable.extents;
        let following_index = extents.partition_point(|extent| extent.meta.first_blob_offset <= blob.offset);
        let extent = &extents[following_index.checked_sub(1).ok_or_else(missing_record_error)?];
        let bytes = extent.read_blob(blob)?;
        if self.hasher.checksum(&bytes) != blob.checksum {
            return Err(extent.file.damage_error(
                extent.meta.blob_start_page,
                "metadata does not match its checksum",
            ));
        }
        Ok(bytes.into())
    }
}

/// The error for record numbers, directories and pages that are inconsistent with each other.
fn missing_record_error() -> HistoryError {
    HistoryError::Damaged {
        file: "records".to_owned(),
        page: 0,
        reason: "a record is missing from its expected location".to_owned(),
    }
}

enum PageRef<'v> {
    InMemory(&'v RecordPage),
    FromDisk(RecordPage),
}

/// Reads records by number, caching the last page.
pub(crate) struct RecordReader<'v> {
    view: &'v View,
    kind: RecordKind,
    cached_page: Option<PageRef<'v>>,
}

impl<'v> RecordReader<'v> {
    pub fn new(view: &'v View, kind: RecordKind) -> Self {
        Self {
            view,
            kind,
            cached_page: None,
        }
    }

    fn page(&self) -> Option<&RecordPage> {
        match self.cached_page.as_ref()? {
            PageRef::InMemory(page) => Some(page),
            PageRef::FromDisk(page) => Some(page),
        }
    }

    fn record(&mut self, number: u64) -> Result<(TimestampNs, ByteReader<'_>), HistoryError> {
        budget::checkpoint()?;
        let holds_record =
            |page: &RecordPage| page.first_record() <= number && number - page.first_record() < page.count();
        if !self.page().is_some_and(holds_record) {
            self.cached_page = Some(self.view.locate(self.kind, number)?);
        }
        let page = self.page().ok_or_else(missing_record_error)?;
        let index = number
            .checked_sub(page.first_record())
            .ok_or_else(missing_record_error)?;
        page.record(index).ok_or_else(missing_record_error)
    }

    pub fn row(&mut self, number: u64) -> Result<(Row, Option<BlobRef>), HistoryError> {
        let ids = &*self.view.account_ids;
        let (time, mut bytes) = self.record(number)?;
        take_row(&mut bytes, time, |account| ids.get(account)).ok_or_else(missing_record_error)
    }

    /// The numbers of a row's debit and credit accounts, without decoding the rest.
    pub fn row_accounts(&mut self, number: u64) -> Result<Option<[u32; 2]>, HistoryError> {
        take_row_accounts(&mut self.record(number)?.1).ok_or_else(missing_record_error)
    }

    pub fn account(&mut self, number: u64) -> Result<(Account, Option<BlobRef>), HistoryError> {
        let (time, mut bytes) = self.record(number)?;
        take_account(&mut bytes, time).ok_or_else(missing_record_error)
    }
}
