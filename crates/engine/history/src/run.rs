//! Sorted runs: immutable files that map keys to record numbers. This module defines their format, lookups
//! and construction.
//!
//! Layout, in encrypted pages: unique keys (12 bytes each, sorted by key); postings (chunks sorted by key and
//! first record number); then a stream with the page directories of both and the Bloom filter over the unique
//! keys. Record numbers are relative to the run's first.

use crate::bloom::{BLOCK_BYTES, Bloom};
use crate::codec::{ByteReader, put_varint64};
use crate::file::{FileMeta, IndexDirectory, PageFile, PageWriter, read_stream};
use crate::page::{PAGE_BYTES, PAYLOAD_BYTES};
use crate::{HistoryError, Throttle};
use std::ops::RangeInclusive;
use std::sync::Arc;

/// The size of a unique key entry on disk.
const UNIQUE_ENTRY_BYTES: usize = 12;
/// Unique keys in a page.
pub(crate) const UNIQUE_PER_PAGE: usize = PAYLOAD_BYTES / UNIQUE_ENTRY_BYTES;
/// The maximum size of a chunk header.
const CHUNK_HEADER_BYTES: usize = 18;

/// The manifest's description of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RunMeta {
    pub file: FileMeta,
    /// How many merges the run's contents have been through.
    pub tier: u8,
    /// The number of the first record covered.
    pub first_record: u64,
    /// The number of records covered.
    pub count: u64,
    /// The number of unique keys.
    pub unique_key_count: u64,
    /// The number of posting pages.
    pub posting_pages: u64,
    /// The range of transfer ids among the unique keys.
    pub id_range: IdRange,
    /// The range of resolved pending ids among the unique keys.
    pub pending_id_range: IdRange,
}

/// The minimum and maximum of a set of ids. With time-ordered ids, this check alone rules out a new id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct IdRange {
    pub min: u128,
    pub max: u128,
}

impl Default for IdRange {
    fn default() -> Self {
        Self {
            min: u128::MAX,
            max: 0,
        }
    }
}

impl IdRange {
    pub fn add(&mut self, id: u128) {
        self.min = self.min.min(id);
        self.max = self.max.max(id);
    }

    pub fn union(self, other: Self) -> Self {
        Self {
            min: self.min.min(other.min),
            max: self.max.max(other.max),
        }
    }

    #[inline]
    pub fn contains(&self, id: u128) -> bool {
        self.min <= id && id <= self.max
    }
}

impl RunMeta {
    fn unique_pages(&self) -> u64 {
        self.unique_key_count.div_ceil(UNIQUE_PER_PAGE as u64)
    }

    /// One past the number of the last record covered.
    pub fn end(&self) -> u64 {
        self.first_record + self.count
    }
}

/// An open run, with its page directories and filter in memory.
pub(crate) struct Run {
    pub meta: RunMeta,
    pub file: Arc<PageFile>,
    unique_page_first_keys: Vec<u64>,
    posting_page_first_keys: Vec<u64>,
    posting_page_first_numbers: Vec<u32>,
    filter: Bloom,
}

/// Part of one key's posting list, as ascending relative record numbers.
pub(crate) struct PostingChunk<'p> {
    pub key: u64,
    pub first: u32,
    pub count: u32,
    deltas: ByteReader<'p>,
}

impl PostingChunk<'_> {
    /// Calls `visit` with each number. Returns `None` if the chunk is malformed.
    pub fn for_each_number(mut self, mut visit: impl FnMut(u32)) -> Option<()> {
        let mut number = self.first;
        visit(number);
        for _ in 1..self.count {
            number = number.checked_add(self.deltas.varint_as()?)?;
            visit(number);
        }
        Some(())
    }
}

/// Reads the next chunk of a posting page. Returns `Some(None)` at the end of the page and `None` if it is
/// malformed.
pub(crate) fn next_chunk<'p>(bytes: &mut ByteReader<'p>) -> Option<Option<PostingChunk<'p>>> {
    if bytes.0.len() < 8 {
        return Some(None);
    }
    let key = bytes.u64()?;
    if key == 0 {
        return Some(None);
    }
    let count: u32 = bytes.varint_as()?;
    let first = bytes.varint_as()?;
    let mut deltas = ByteReader(&[]);
    if count > 1 {
        let length = usize::from(u16::from_le_bytes(bytes.take()?));
        let (head, tail) = bytes.0.split_at_checked(length)?;
        deltas = ByteReader(head);
        bytes.0 = tail;
    }
    (count > 0).then_some(Some(PostingChunk {
        key,
        first,
        count,
        deltas,
    }))
}

/// Returns the unique key entry at `index` in a page.
pub(crate) fn unique_entry_at(page: &[u8], index: usize) -> (u64, u32) {
    let offset = index * UNIQUE_ENTRY_BYTES;
    (
        u64::from_le_bytes(
            page[offset..offset + 8]
                .try_into()
                .expect("the slice has 8 bytes"),
        ),
        u32::from_le_bytes(
            page[offset + 8..offset + 12]
                .try_into()
                .expect("the slice has 4 bytes"),
        ),
    )
}

impl Run {
    pub fn open(directory: &IndexDirectory, meta: RunMeta) -> Result<Self, HistoryError> {
        let file = directory.open(meta.file)?;
        let unique_bytes = usize::try_from(meta.unique_pages() * 8).expect("a directory fits in memory");
        let posting_bytes = usize::try_from(meta.posting_pages * 12).expect("a directory fits in memory");
        let mut directories = Vec::with_capacity(unique_bytes + posting_bytes);
        let filter = Bloom::for_keys(meta.unique_key_count);
        let mut filter_offset = 0;
        let directory_bytes = unique_bytes + posting_bytes;
        // Pages hold whole words, so the filter can be loaded as the stream arrives.
        let bytes = directory_bytes.next_multiple_of(8) as u64 + Bloom::size_in_bytes(meta.unique_key_count);
        read_stream(
            &file,
            meta.unique_pages() + meta.posting_pages,
            bytes,
            |mut bytes| {
                let missing = directory_bytes.next_multiple_of(8) - directories.len();
                let (directory_part, filter_part) = bytes.split_at(missing.min(bytes.len()));
                directories.extend_from_slice(directory_part);
                bytes = filter_part;
                filter.load_bytes(filter_offset, bytes);
                filter_offset += bytes.len();
            },
        )?;
        let mut bytes = ByteReader(&directories);
        let unique_page_first_keys = (0..meta.unique_pages()).map_while(|_| bytes.u64()).collect();
        let (mut posting_page_first_keys, mut posting_page_first_numbers) = (Vec::new(), Vec::new());
        for _ in 0..meta.posting_pages {
            posting_page_first_keys.push(bytes.u64().expect("the whole directory was read"));
            posting_page_first_numbers.push(
                bytes
                    .take()
                    .map(u32::from_le_bytes)
                    .expect("the whole directory was read"),
            );
        }
        Ok(Self {
            meta,
            file,
            unique_page_first_keys,
            posting_page_first_keys,
            posting_page_first_numbers,
            filter,
        })
    }

    pub fn first_posting_page(&self) -> u64 {
        self.meta.unique_pages()
    }

    /// Whether the run may contain the unique key. Costs one cache line.
    #[inline]
    pub fn may_contain(&self, key: u64) -> bool {
        self.filter.may_contain(key)
    }

    /// Calls `check` with the number of each record that has this unique key, until it returns `Some`.
    pub fn find<T>(
        &self,
        key: u64,
        mut check: impl FnMut(u64) -> Result<Option<T>, HistoryError>,
    ) -> Result<Option<T>, HistoryError> {
        let following_page = self.unique_page_first_keys.partition_point(|&first| first < key);
        let mut buffer = [0; PAGE_BYTES];
        for page in following_page.saturating_sub(1)..self.unique_page_first_keys.len() {
            if self.unique_page_first_keys[page] > key {
                break;
            }
            self.file.read_page(page as u64, &mut buffer)?;
            let remaining_keys = self.meta.unique_key_count - (page * UNIQUE_PER_PAGE) as u64;
            let count =
                usize::try_from(remaining_keys).map_or(UNIQUE_PER_PAGE, |left| left.min(UNIQUE_PER_PAGE));
            let (mut low, mut high) = (0, count);
            while low < high {
                let middle = usize::midpoint(low, high);
                if unique_entry_at(&buffer, middle).0 < key {
                    low = middle + 1
                } else {
                    high = middle
                }
            }
            for index in low..count {
                let (entry_key, relative_number) = unique_entry_at(&buffer, index);
                if entry_key != key {
                    return Ok(None);
                }
                if let Some(result) = check(self.meta.first_record + u64::from(relative_number))? {
                    return Ok(Some(result));
                }
            }
        }
        Ok(None)
    }

    /// Loads the key's first chunk with a number at or after `target`. Returns whether there is one.
    pub fn load_chunk_at_or_after(
        &self,
        key: u64,
        target: u64,
        numbers: &mut Vec<u64>,
    ) -> Result<bool, HistoryError> {
        let target = u32::try_from(target.saturating_sub(self.meta.first_record)).unwrap_or(u32::MAX);
        for page in self.find_posting_page(key, target).unwrap_or(0)..self.posting_page_first_keys.len() {
            if self.posting_page_first_keys[page] > key {
                break;
            }
            let found = self.scan_posting_page(page, |chunk| {
                if chunk.key == key {
                    self.read_chunk(chunk, numbers)?;
                    if numbers
                        .last()
                        .is_some_and(|&last| last >= self.meta.first_record + u64::from(target))
                    {
                        return Some(true);
                    }
                }
                Some(false)
            })?;
            if found {
                return Ok(true);
            }
        }
        numbers.clear();
        Ok(false)
    }

    /// Loads the key's last chunk with a number at or before `target`. Returns whether there is one.
    pub fn load_chunk_at_or_before(
        &self,
        key: u64,
        target: u64,
        numbers: &mut Vec<u64>,
    ) -> Result<bool, HistoryError> {
        numbers.clear();
        let Some(target) = target.checked_sub(self.meta.first_record) else {
            return Ok(false);
        };
        let target = u32::try_from(target).unwrap_or(u32::MAX);
        let Some(page) = self.find_posting_page(key, target) else {
            return Ok(false);
        };
        self.scan_posting_page(page, |chunk| {
            if (chunk.key, chunk.first) > (key, target) {
                return Some(true);
            }
            if chunk.key == key {
                self.read_chunk(chunk, numbers)?;
            }
            Some(false)
        })?;
        Ok(!numbers.is_empty())
    }

    fn read_chunk(&self, chunk: PostingChunk<'_>, numbers: &mut Vec<u64>) -> Option<()> {
        numbers.clear();
        chunk.for_each_number(|number| numbers.push(self.meta.first_record + u64::from(number)))
    }

    /// The last page that begins at or before (key, number).
    fn find_posting_page(&self, key: u64, number: u32) -> Option<usize> {
        let same_key_start = self.posting_page_first_keys.partition_point(|&first| first < key);
        let same_key_end = same_key_start
            + self.posting_page_first_keys[same_key_start..].partition_point(|&first| first <= key);
        let same_key_numbers = &self.posting_page_first_numbers[same_key_start..same_key_end];
        (same_key_start + same_key_numbers.partition_point(|&first| first <= number)).checked_sub(1)
    }

    /// Calls `visit` with each chunk of a page until it returns `true`.
    fn scan_posting_page(
        &self,
        page: usize,
        mut visit: impl FnMut(PostingChunk<'_>) -> Option<bool>,
    ) -> Result<bool, HistoryError> {
        let mut buffer = [0; PAGE_BYTES];
        let number = self.first_posting_page() + page as u64;
        self.file.read_page(number, &mut buffer)?;
        let mut bytes = ByteReader(&buffer[..PAYLOAD_BYTES]);
        let malformed = || self.file.damage_error(number, "the posting list is malformed");
        while let Some(chunk) = next_chunk(&mut bytes).ok_or_else(malformed)? {
            if visit(chunk).ok_or_else(malformed)? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Writes a run: first all unique keys, then all postings, each in order.
pub(crate) struct RunBuilder<'p> {
    file: Arc<PageFile>,
    page_writer: PageWriter<'p>,
    meta: RunMeta,
    filter: Bloom,
    unique_page_first_keys: Vec<u64>,
    posting_page_first_keys: Vec<u64>,
    posting_page_first_numbers: Vec<u32>,
    page: Vec<u8>,
    chunk: OpenChunk,
}

#[derive(Default)]
struct OpenChunk {
    key: u64,
    first: u32,
    last: u32,
    count: u32,
    deltas: Vec<u8>,
}

impl<'p> RunBuilder<'p> {
    /// `unique_count` sizes the filter, and must equal the number of unique keys that will be added.
    pub fn new(
        directory: &IndexDirectory,
        file: FileMeta,
        tier: u8,
        record_range: RangeInclusive<u64>,
        unique_count: u64,
        throttle: &'p dyn Throttle,
    ) -> Result<Self, HistoryError> {
        let file = directory.create(file)?;
        Ok(Self {
            page_writer: PageWriter::new(file.clone(), 0, throttle),
            meta: RunMeta {
                file: file.file_meta,
                tier,
                first_record: *record_range.start(),
                count: *record_range.end() - *record_range.start() + 1,
                unique_key_count: 0,
                posting_pages: 0,
                id_range: IdRange::default(),
                pending_id_range: IdRange::default(),
            },
            file,
            filter: Bloom::for_keys(unique_count),
            unique_page_first_keys: Vec::new(),
            posting_page_first_keys: Vec::new(),
            posting_page_first_numbers: Vec::new(),
            page: Vec::with_capacity(PAYLOAD_BYTES),
            chunk: OpenChunk::default(),
        })
    }

    pub fn first_record(&self) -> u64 {
        self.meta.first_record
    }

    pub fn set_id_ranges(&mut self, ids: IdRange, pendings: IdRange) {
        self.meta.id_range = ids;
        self.meta.pending_id_range = pendings;
    }

    /// Adds a unique key. Keys must be ascending.
    pub fn add_unique(&mut self, key: u64, relative_number: u32) -> Result<(), HistoryError> {
        if self.page.is_empty() {
            self.unique_page_first_keys.push(key);
        }
        self.page.extend_from_slice(&key.to_le_bytes());
        self.page.extend_from_slice(&relative_number.to_le_bytes());
        self.filter.insert(key);
        self.meta.unique_key_count += 1;
        if self.page.len() == UNIQUE_PER_PAGE * UNIQUE_ENTRY_BYTES {
            self.end_page()
        } else {
            Ok(())
        }
    }

    /// Must be called after the last unique key and before the first posting.
    pub fn end_unique(&mut self) -> Result<(), HistoryError> {
        if self.page.is_empty() {
            Ok(())
        } else {
            self.end_page()
        }
    }

    fn end_page(&mut self) -> Result<(), HistoryError> {
        self.page_writer.push(&self.page)?;
        self.page.clear();
        Ok(())
    }

    /// Adds a posting. Postings must be sorted by key, then by record number.
    #[inline]
    pub fn add_posting(&mut self, key: u64, relative_number: u32) -> Result<(), HistoryError> {
        let chunk = &mut self.chunk;
        let fits = self.page.len() + CHUNK_HEADER_BYTES + chunk.deltas.len() + 5 <= PAYLOAD_BYTES;
        if chunk.key == key && chunk.count > 0 && fits {
            // Two keys of one record may have the same hash.
            if chunk.last == relative_number {
                return Ok(());
            }
            assert!(chunk.last < relative_number, "a key's postings must be ascending");
            put_varint64(&mut chunk.deltas, u64::from(relative_number - chunk.last));
            chunk.last = relative_number;
            chunk.count += 1;
            return Ok(());
        }
        self.end_chunk();
        if self.page.len() + CHUNK_HEADER_BYTES > PAYLOAD_BYTES {
            self.meta.posting_pages += 1;
            self.end_page()?;
        }
        if self.page.is_empty() {
            self.posting_page_first_keys.push(key);
            self.posting_page_first_numbers.push(relative_number);
        }
        self.chunk.key = key;
        self.chunk.first = relative_number;
        self.chunk.last = relative_number;
        self.chunk.count = 1;
        Ok(())
    }

    fn end_chunk(&mut self) {
        let chunk = &mut self.chunk;
        if chunk.count == 0 {
            return;
        }
        self.page.extend_from_slice(&chunk.key.to_le_bytes());
        put_varint64(&mut self.page, u64::from(chunk.count));
        put_varint64(&mut self.page, u64::from(chunk.first));
        if chunk.count > 1 {
            let length = u16::try_from(chunk.deltas.len()).expect("deltas fit in a page");
            self.page.extend_from_slice(&length.to_le_bytes());
            self.page.extend_from_slice(&chunk.deltas);
        }
        chunk.deltas.clear();
        chunk.count = 0;
    }

    /// Writes the remaining data and syncs the file.
    pub fn finish(mut self) -> Result<Run, HistoryError> {
        self.end_chunk();
        if !self.page.is_empty() {
            self.meta.posting_pages += 1;
            self.end_page()?;
        }
        let mut directories = Vec::new();
        for first in &self.unique_page_first_keys {
            directories.extend_from_slice(&first.to_le_bytes());
        }
        for (key, number) in self
            .posting_page_first_keys
            .iter()
            .zip(&self.posting_page_first_numbers)
        {
            directories.extend_from_slice(&key.to_le_bytes());
            directories.extend_from_slice(&number.to_le_bytes());
        }
        directories.resize(directories.len().next_multiple_of(8), 0);
        self.page_writer.write_stream(&directories)?;
        assert_eq!(
            Bloom::size_in_bytes(self.meta.unique_key_count),
            self.filter.to_bytes().len() as u64 * BLOCK_BYTES as u64,
            "the declared number of unique keys must be exact"
        );
        for block in self.filter.to_bytes() {
            self.page_writer.write_stream(&block)?;
        }
        self.page_writer.finish()?;
        Ok(Run {
            meta: self.meta,
            file: self.file,
            unique_page_first_keys: self.unique_page_first_keys,
            posting_page_first_keys: self.posting_page_first_keys,
            posting_page_first_numbers: self.posting_page_first_numbers,
            filter: self.filter,
        })
    }
}
