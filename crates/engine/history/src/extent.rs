//! Extents: the on-disk storage of records. An extent is what one flush writes to a store file: row pages,
//! account pages, their directory and the metadata. Store files are append-only, and no page is written
//! twice.

use crate::codec::{BlobRef, ByteReader};
use crate::file::{PageFile, PageWriter, read_stream};
use crate::memory::{MemTable, WriteBuffer};
use crate::page::{PAGE_BYTES, RecordPage};
use crate::{HistoryError, Throttle};
use ledger::TimestampNs;
use std::sync::Arc;

/// Metadata is buffered up to this size before it is written.
const BLOB_WRITE_BYTES: usize = 256 << 10;

/// The location of an extent's row pages or account pages.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PagesMeta {
    /// Number of the first record.
    pub first_record: u64,
    /// The number of records.
    pub count: u64,
    /// The first page in the file.
    pub start_page: u64,
    pub page_count: u64,
}

/// The manifest's description of an extent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ExtentMeta {
    /// Number of the store file.
    pub file_number: u64,
    pub rows: PagesMeta,
    pub accounts: PagesMeta,
    /// The first page of the directory stream.
    pub directory_page: u64,
    /// The global offset of the extent's first metadata value.
    pub first_blob_offset: u64,
    pub blob_bytes: u64,
    /// The first page of the metadata.
    pub blob_start_page: u64,
}

/// An extent's row pages or account pages, with the first record number and timestamp of each page.
pub(crate) struct PageDirectory {
    pub meta: PagesMeta,
    first_records: Vec<u64>,
    first_timestamps: Vec<u64>,
}

/// The data that one flush wrote to a store file.
pub(crate) struct Extent {
    pub meta: ExtentMeta,
    pub file: Arc<PageFile>,
    pub rows: PageDirectory,
    pub accounts: PageDirectory,
}

impl PageDirectory {
    fn new(meta: PagesMeta) -> Self {
        Self {
            meta,
            first_records: Vec::new(),
            first_timestamps: Vec::new(),
        }
    }

    /// Returns the index of the page that holds record `number`, which must be in this extent.
    pub fn page_of(&self, number: u64) -> u64 {
        (self.first_records.partition_point(|&first| first <= number) - 1) as u64
    }

    /// Whether the first record is before `time`, or at it if `inclusive`. Returns `None` if there are no
    /// records.
    pub fn begins_before(&self, time: TimestampNs, inclusive: bool) -> Option<bool> {
        let first = *self.first_timestamps.first()?;
        Some(first < time.0 || (inclusive && first == time.0))
    }

    /// Returns the last page whose first record is before `time`, or at it if `inclusive`.
    pub fn last_page_before(&self, time: TimestampNs, inclusive: bool) -> Option<u64> {
        let pages = self
            .first_timestamps
            .partition_point(|&first| first < time.0 || (inclusive && first == time.0));
        Some(pages.checked_sub(1)? as u64)
    }
}

impl Extent {
    pub fn open(file: Arc<PageFile>, meta: ExtentMeta) -> Result<Self, HistoryError> {
        let mut rows = PageDirectory::new(meta.rows.clone());
        let mut accounts = PageDirectory::new(meta.accounts.clone());
        let bytes = directory_bytes(&meta);
        let mut directory = Vec::with_capacity(usize::try_from(bytes).unwrap_or(0));
        read_stream(&file, meta.directory_page, bytes, |bytes| {
            directory.extend_from_slice(bytes)
        })?;
        let mut bytes = ByteReader(&directory);
        for pages in [&mut rows, &mut accounts] {
            for _ in 0..pages.meta.page_count {
                pages
                    .first_records
                    .push(bytes.u64().expect("the whole directory was read"));
                pages
                    .first_timestamps
                    .push(bytes.u64().expect("the whole directory was read"));
            }
            let first_record = pages.first_records.first().copied();
            if first_record != (pages.meta.count > 0).then_some(pages.meta.first_record) {
                return Err(file.damage_error(
                    meta.directory_page,
                    "the extent's directory starts at the wrong record",
                ));
            }
        }
        Ok(Self {
            meta,
            file,
            rows,
            accounts,
        })
    }

    /// Appends the contents of `write_buffer` to a store file and syncs it. Returns the extent and the file's next
    /// free page.
    pub fn write(
        file: &Arc<PageFile>,
        start_page: u64,
        write_buffer: &WriteBuffer,
        throttle: &dyn Throttle,
    ) -> Result<(Self, u64), HistoryError> {
        let mut writer = PageWriter::new(file.clone(), start_page, throttle);
        let rows = write_pages(&mut writer, &write_buffer.rows)?;
        let accounts = write_pages(&mut writer, &write_buffer.accounts)?;
        let directory_page = writer.next_page();
        for pages in [&rows, &accounts] {
            for (number, time) in pages.first_records.iter().zip(&pages.first_timestamps) {
                writer.write_stream(&number.to_le_bytes())?;
                writer.write_stream(&time.to_le_bytes())?;
            }
        }
        writer.end_stream()?;
        writer.flush()?;
        let blob_page = writer.next_page();
        let blob_bytes = write_blobs(file, blob_page * PAGE_BYTES as u64, write_buffer)?;
        writer.finish()?;
        let meta = ExtentMeta {
            file_number: file.file_meta.number,
            rows: rows.meta.clone(),
            accounts: accounts.meta.clone(),
            directory_page,
            first_blob_offset: write_buffer.first_blob_offset,
            blob_bytes,
            blob_start_page: blob_page,
        };
        let next_page = blob_page + blob_bytes.div_ceil(PAGE_BYTES as u64);
        Ok((
            Self {
                meta,
                file: file.clone(),
                rows,
                accounts,
            },
            next_page,
        ))
    }

    /// Reads the record page at `index` within `pages`.
    pub fn read_record_page(&self, pages: &PageDirectory, index: u64) -> Result<RecordPage, HistoryError> {
        let number = pages.meta.start_page + index;
        let mut buffer = [0; PAGE_BYTES];
        self.file.read_page(number, &mut buffer)?;
        RecordPage::from_payload(&buffer).ok_or_else(|| self.file.damage_error(number, "invalid record page"))
    }

    /// Reads a metadata value. The caller must verify its checksum.
    pub fn read_blob(&self, blob: BlobRef) -> Result<Vec<u8>, HistoryError> {
        let start = self.meta.blob_start_page * PAGE_BYTES as u64;
        let end = blob.offset + u64::from(blob.length);
        if end > self.meta.first_blob_offset + self.meta.blob_bytes {
            return Err(self
                .file
                .damage_error(self.meta.blob_start_page, "metadata lies outside of its extent"));
        }
        let mut bytes = vec![0; blob.length as usize];
        self.file
            .read_raw(start + blob.offset - self.meta.first_blob_offset, &mut bytes)?;
        Ok(bytes)
    }
}

fn directory_bytes(meta: &ExtentMeta) -> u64 {
    16 * (meta.rows.page_count + meta.accounts.page_count)
}

/// Writes all metadata at file offset `start`, and returns the number of bytes written.
fn write_blobs(file: &PageFile, start: u64, write_buffer: &WriteBuffer) -> Result<u64, HistoryError> {
    let mut buffer = Vec::new();
    let mut written = 0;
    for (_, blob) in write_buffer.blobs() {
        buffer.extend_from_slice(blob);
        if buffer.len() >= BLOB_WRITE_BYTES {
            file.write_raw(start + written, &buffer)?;
            written += buffer.len() as u64;
            buffer.clear();
        }
    }
    if !buffer.is_empty() {
        file.write_raw(start + written, &buffer)?;
        written += buffer.len() as u64;
    }
    Ok(written)
}

fn write_pages(writer: &mut PageWriter, table: &MemTable) -> Result<PageDirectory, HistoryError> {
    let mut pages = PageDirectory::new(PagesMeta {
        first_record: table.first_record,
        count: 0,
        start_page: writer.next_page(),
        page_count: table.page_count() as u64,
    });
    for index in 0..table.page_count() {
        let page = table.page(index);
        pages.first_records.push(page.first_record());
        pages.first_timestamps.push(page.first_time().0);
        pages.meta.count += page.count();
        writer.push(page.payload())?;
    }
    Ok(pages)
}
