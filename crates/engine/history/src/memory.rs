//! Memtables: committed data that is not yet in a run, namely record pages, key tables, metadata and account
//! ids.
//!
//! One thread writes while others read. A reader relies only on the record numbers that were published to it.

use crate::append_only::{LeveledHashTable, SegmentedVec};
use crate::codec::BlobRef;
use crate::page::RecordPage;
use ledger::hot_path::prefetch;
use ledger::{AccountId, AccountNumber, EncryptedMetadata};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

/// How many postings ahead the counting sort prefetches its output.
const SCATTER_PREFETCH_DISTANCE: usize = 32;

/// Records of one kind (rows or accounts) and their keys. Record numbers inside the table are relative to
/// `first_record`.
pub(crate) struct MemTable {
    /// Number of the first record.
    pub first_record: u64,
    pages: SegmentedVec<OnceLock<RecordPage>>,
    page_count: AtomicUsize,
    /// Keys that identify one record. The value is its relative number + 1.
    unique_keys: LeveledHashTable,
    /// Keys shared by many records. The value is the index + 1 of the key's newest posting.
    postings: LeveledHashTable,
    /// Linked postings: the relative record number in the high half, and the previous posting's index + 1 in
    /// the low half.
    posting_chain: SegmentedVec<AtomicU64>,
    posting_count: AtomicUsize,
}

/// Caches the most recently hashed value, because consecutive records often share it.
#[derive(Clone, Copy, Default)]
pub(crate) struct LastKeyCache {
    value: u64,
    key: u64,
}

fn low_half(value: u64) -> u32 {
    u32::try_from(value & u64::from(u32::MAX)).expect("the value is masked to 32 bits")
}

impl MemTable {
    pub fn new(first_record: u64, expected_records: usize) -> Self {
        Self {
            first_record,
            pages: SegmentedVec::default(),
            page_count: AtomicUsize::new(0),
            unique_keys: LeveledHashTable::for_keys(expected_records),
            postings: LeveledHashTable::for_keys(expected_records / 8),
            posting_chain: SegmentedVec::default(),
            posting_count: AtomicUsize::new(0),
        }
    }

    /// The number of finished pages, excluding the page being filled.
    pub fn page_count(&self) -> usize {
        self.page_count.load(Ordering::Acquire)
    }

    pub fn page(&self, index: usize) -> &RecordPage {
        self.pages
            .get(index)
            .and_then(OnceLock::get)
            .expect("the index is below the page count")
    }

    pub fn push_page(&self, page: RecordPage) {
        let index = self.page_count.load(Ordering::Relaxed);
        assert!(
            self.pages.get_or_allocate(index).set(page).is_ok(),
            "a page is pushed once"
        );
        self.page_count.store(index + 1, Ordering::Release);
    }

    /// Returns the finished page that holds record `number`, if any.
    pub fn page_of(&self, number: u64) -> Option<&RecordPage> {
        let (mut low, mut high) = (0, self.page_count());
        while low < high {
            let middle = usize::midpoint(low, high);
            if self.page(middle).first_record() <= number {
                low = middle + 1
            } else {
                high = middle
            }
        }
        let page = self.page(low.checked_sub(1)?);
        (number - page.first_record() < page.count()).then_some(page)
    }

    /// Adds a key that identifies one record.
    #[inline]
    pub fn insert_unique(&self, key: u64, relative_number: u32) {
        self.unique_keys.insert(key, u64::from(relative_number) + 1);
    }

    /// Calls `check` with the number of each record that has this unique key, until it returns `Some`.
    #[inline]
    pub fn find_unique<T, E>(
        &self,
        key: u64,
        mut check: impl FnMut(u64) -> Result<Option<T>, E>,
    ) -> Result<Option<T>, E> {
        self.unique_keys
            .find(key, |value| check(self.first_record + value - 1))
    }

    /// See [`LeveledHashTable::prefetch`], for a unique key.
    #[inline]
    pub fn prefetch_unique(&self, key: u64) {
        self.unique_keys.prefetch(key);
    }

    /// See [`LeveledHashTable::prefetch`], for a posting key.
    #[inline]
    pub fn prefetch_postings(&self, key: u64) {
        self.postings.prefetch(key);
    }

    /// Adds a posting. Record numbers must be ascending.
    #[inline(always)]
    pub fn add_posting(&self, key: u64, relative_number: u32) {
        let index = self.posting_count.load(Ordering::Relaxed);
        self.posting_count.store(index + 1, Ordering::Relaxed);
        assert!(
            index < u32::MAX as usize,
            "a memtable must have fewer than 2^32 postings"
        );
        let entry = |previous_link: u64| u64::from(relative_number) << 32 | previous_link;
        if let Some(slot) = self.postings.slot(key) {
            self.posting_chain
                .get_or_allocate(index)
                .store(entry(slot.value()), Ordering::Release);
            slot.set(index as u64 + 1);
        } else {
            self.posting_chain
                .get_or_allocate(index)
                .store(entry(0), Ordering::Release);
            self.postings.insert(key, index as u64 + 1);
        }
    }

    /// Returns the link to a key's newest posting, or 0 if it has none.
    pub fn chain_head(&self, key: u64) -> u32 {
        self.postings.slot(key).map_or(0, |slot| low_half(slot.value()))
    }

    /// Returns a posting's relative record number and the link to the previous posting.
    #[inline]
    pub fn chain_entry(&self, link: u32) -> (u32, u32) {
        let entry = self
            .posting_chain
            .get(link as usize - 1)
            .expect("a link leads to a posting")
            .load(Ordering::Acquire);
        (low_half(entry >> 32), low_half(entry))
    }

    /// Collects the record numbers of a posting chain, oldest first.
    pub fn chain_from_oldest(&self, mut link: u32, numbers: &mut Vec<u64>) {
        numbers.clear();
        while link != 0 {
            let (relative_number, previous_link) = self.chain_entry(link);
            numbers.push(self.first_record + u64::from(relative_number));
            link = previous_link;
        }
        numbers.reverse();
    }

    /// Returns all postings sorted by key. The table must no longer be written to. This is a two-pass
    /// counting sort over the chain in storage order, because following each key's links would miss the cache
    /// at every step.
    pub fn sorted_postings(&self) -> SortedPostings {
        let count = self.posting_count.load(Ordering::Acquire);
        let entries = || {
            self.posting_chain
                .iter()
                .take(count)
                .map(|entry| entry.load(Ordering::Acquire))
        };
        let mut key_ordinals: Vec<u32> = Vec::with_capacity(count);
        let mut ends: Vec<u32> = Vec::new();
        for previous_link in entries().map(low_half) {
            let ordinal = if previous_link == 0 {
                ends.push(0);
                u32::try_from(ends.len() - 1).expect("there are fewer than 2^32 keys")
            } else {
                key_ordinals[previous_link as usize - 1]
            };
            ends[ordinal as usize] += 1;
            key_ordinals.push(ordinal);
        }
        let mut keys = self.postings.sorted_entries();
        let mut start = 0;
        for (_, head) in &mut keys {
            let ordinal = key_ordinals[low_half(*head) as usize - 1] as usize;
            let length = ends[ordinal];
            ends[ordinal] = start;
            start += length;
            *head = u64::from(start);
        }
        let mut numbers = vec![0; count];
        for (index, entry) in entries().enumerate() {
            if let Some(&upcoming) = key_ordinals.get(index + SCATTER_PREFETCH_DISTANCE) {
                prefetch(&numbers[ends[upcoming as usize] as usize]);
            }
            let next_position = &mut ends[key_ordinals[index] as usize];
            numbers[*next_position as usize] = low_half(entry >> 32);
            *next_position += 1;
        }
        SortedPostings { keys, numbers }
    }

    /// Returns each unique key with its record's relative number + 1, sorted by key.
    pub fn sorted_unique(&self) -> Vec<(u64, u64)> {
        self.unique_keys.sorted_entries()
    }
}

/// Every key, and the relative numbers of its records.
pub(crate) struct SortedPostings {
    /// Each key and the end of its range in `numbers`.
    keys: Vec<(u64, u64)>,
    numbers: Vec<u32>,
}

impl SortedPostings {
    /// Iterates in ascending order of key and record number.
    pub fn iter(&self) -> impl Iterator<Item = (u64, &[u32])> {
        let mut start = 0;
        self.keys.iter().map(move |&(key, end)| {
            let numbers = &self.numbers[start..low_half(end) as usize];
            start = low_half(end) as usize;
            (key, numbers)
        })
    }
}

impl LastKeyCache {
    /// Returns the key of a value, hashing it only if it differs from the previous value.
    #[inline]
    pub fn key(&mut self, value: u64, hash: impl FnOnce() -> u64) -> u64 {
        if self.value != value || self.key == 0 {
            *self = Self { value, key: hash() };
        }
        self.key
    }
}

/// The row and account memtables and the metadata that one flush writes.
pub(crate) struct WriteBuffer {
    pub rows: MemTable,
    pub accounts: MemTable,
    /// The offset of the first metadata value.
    pub first_blob_offset: u64,
    blobs: SegmentedVec<OnceLock<(u64, EncryptedMetadata)>>,
    blob_count: AtomicUsize,
}

impl WriteBuffer {
    pub fn new(first_row: u64, first_account: u64, first_blob_offset: u64, rows: usize) -> Self {
        Self {
            rows: MemTable::new(first_row, rows),
            accounts: MemTable::new(first_account, 0),
            first_blob_offset,
            blobs: SegmentedVec::default(),
            blob_count: AtomicUsize::new(0),
        }
    }

    pub fn push_blob(&self, offset: u64, blob: EncryptedMetadata) {
        let index = self.blob_count.load(Ordering::Relaxed);
        assert!(
            self.blobs.get_or_allocate(index).set((offset, blob)).is_ok(),
            "metadata is pushed once"
        );
        self.blob_count.store(index + 1, Ordering::Release);
    }

    pub fn blobs(&self) -> impl Iterator<Item = &(u64, EncryptedMetadata)> {
        (0..self.blob_count.load(Ordering::Acquire)).map(|index| self.blob_at(index))
    }

    fn blob_at(&self, index: usize) -> &(u64, EncryptedMetadata) {
        self.blobs
            .get(index)
            .and_then(OnceLock::get)
            .expect("the index is below the blob count")
    }

    pub fn find_blob(&self, blob: BlobRef) -> Option<EncryptedMetadata> {
        let (mut low, mut high) = (0, self.blob_count.load(Ordering::Acquire));
        while low < high {
            let middle = usize::midpoint(low, high);
            if self.blob_at(middle).0 < blob.offset {
                low = middle + 1
            } else {
                high = middle
            }
        }
        if low >= self.blob_count.load(Ordering::Acquire) {
            return None;
        }
        let (offset, ciphertext) = self.blob_at(low);
        (*offset == blob.offset && ciphertext.len() == blob.length as usize).then(|| ciphertext.clone())
    }
}

/// Maps account numbers to ids, using 16 bytes per account.
#[derive(Default)]
pub(crate) struct AccountIds {
    ids: SegmentedVec<[AtomicU64; 2]>,
}

impl AccountIds {
    #[allow(clippy::cast_possible_truncation, reason = "the id is stored in two halves")]
    pub fn set(&self, number: AccountNumber, id: AccountId) {
        let [low, high] = self.ids.get_or_allocate(number.0 as usize);
        low.store(id.0 as u64, Ordering::Relaxed);
        high.store((id.0 >> 64) as u64, Ordering::Relaxed);
    }

    #[inline]
    pub fn prefetch(&self, number: AccountNumber) {
        if let Some([low, _]) = self.ids.get(number.0 as usize) {
            prefetch(low);
        }
    }

    /// Returns `None` if the account does not exist. No account has id 0.
    #[inline(always)]
    pub fn get(&self, number: AccountNumber) -> Option<AccountId> {
        let [low, high] = self.ids.get(number.0 as usize)?;
        let id = u128::from(low.load(Ordering::Relaxed)) | u128::from(high.load(Ordering::Relaxed)) << 64;
        (id != 0).then_some(AccountId(id))
    }
}
