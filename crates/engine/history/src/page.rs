//! Packs records with ascending numbers and timestamps into a slotted page.
//!
//! Layout: first record number (u64), first timestamp (u64), count (u16), then the records. Record offsets
//! (u16) grow backward from the end of the page.

use crate::codec::ByteReader;
use ledger::TimestampNs;
use ledger::hot_path::RecordBuffer;

/// The size of a page on disk.
pub(crate) const PAGE_BYTES: usize = 4096;
/// The usable bytes of a page. The remainder is the authentication tag.
pub(crate) const PAYLOAD_BYTES: usize = PAGE_BYTES - storage::TAG_BYTES;

const HEADER_BYTES: usize = 18;

/// A page of consecutively numbered records.
#[derive(Clone)]
pub(crate) struct RecordPage {
    bytes: Box<[u8]>,
}

impl RecordPage {
    /// Parses a decrypted page. Returns `None` if its record count is invalid.
    pub fn from_payload(bytes: &[u8]) -> Option<Self> {
        let page = Self {
            bytes: bytes.get(..PAYLOAD_BYTES)?.into(),
        };
        (page.count() > 0 && HEADER_BYTES + 2 * page.count() as usize <= PAYLOAD_BYTES).then_some(page)
    }

    pub fn payload(&self) -> &[u8] {
        &self.bytes
    }

    /// Number of the first record.
    pub fn first_record(&self) -> u64 {
        u64::from_le_bytes(self.bytes[..8].try_into().expect("the slice has 8 bytes"))
    }

    /// The timestamp of the first record.
    pub fn first_time(&self) -> TimestampNs {
        TimestampNs(u64::from_le_bytes(
            self.bytes[8..16].try_into().expect("the slice has 8 bytes"),
        ))
    }

    /// The number of records.
    pub fn count(&self) -> u64 {
        u64::from(u16::from_le_bytes([self.bytes[16], self.bytes[17]]))
    }

    /// Returns a record's timestamp and content, or `None` if the index is out of range or the page is
    /// malformed.
    pub fn record(&self, index: u64) -> Option<(TimestampNs, ByteReader<'_>)> {
        if index >= self.count() {
            return None;
        }
        let slot_offset = PAYLOAD_BYTES - 2 * (usize::try_from(index).ok()? + 1);
        let start = usize::from(u16::from_le_bytes([
            self.bytes[slot_offset],
            self.bytes[slot_offset + 1],
        ]));
        let mut bytes = ByteReader(self.bytes.get(start..slot_offset)?);
        let time = self.first_time().0.checked_add(bytes.varint64()?)?;
        Some((TimestampNs(time), bytes))
    }

    /// Counts the records before `time`, or at it too if `inclusive`.
    pub fn count_before(&self, time: TimestampNs, inclusive: bool) -> Option<u64> {
        for index in 0..self.count() {
            let (record_time, _) = self.record(index)?;
            if record_time > time || (record_time == time && !inclusive) {
                return Some(index);
            }
        }
        Some(self.count())
    }
}

/// Fills a page.
pub(crate) struct PageBuilder {
    first_time: u64,
    count: u16,
    bytes: Vec<u8>,
    time_delta: RecordBuffer<24>,
}

impl PageBuilder {
    pub fn new() -> Self {
        Self {
            first_time: 0,
            count: 0,
            bytes: Vec::with_capacity(PAYLOAD_BYTES),
            time_delta: RecordBuffer::default(),
        }
    }

    /// Adds a record. Returns `false` and changes nothing if it does not fit.
    pub fn push(&mut self, number: u64, time: TimestampNs, record: &[u8]) -> bool {
        if self.count == 0 {
            self.first_time = time.0;
            self.bytes.clear();
            self.bytes.extend_from_slice(&number.to_le_bytes());
            self.bytes.extend_from_slice(&time.0.to_le_bytes());
            self.bytes.extend_from_slice(&[0; PAYLOAD_BYTES - 16]);
            self.bytes.truncate(PAYLOAD_BYTES);
            self.set_next_record_offset(HEADER_BYTES);
        }
        let start = self.next_record_offset();
        self.time_delta.clear();
        self.time_delta.varint(time.0 - self.first_time);
        let time_delta = self.time_delta.as_slice();
        let end = start + time_delta.len() + record.len();
        let slot = PAYLOAD_BYTES - 2 * (usize::from(self.count) + 1);
        // Reserve two more bytes for the next record's offset.
        if end + 2 > slot {
            return false;
        }
        self.bytes[start..start + time_delta.len()].copy_from_slice(time_delta);
        self.bytes[start + time_delta.len()..end].copy_from_slice(record);
        self.count += 1;
        self.bytes[16..18].copy_from_slice(&self.count.to_le_bytes());
        self.set_next_record_offset(end);
        true
    }

    /// Reads the next record's offset, which is already stored in its slot.
    fn next_record_offset(&self) -> usize {
        let slot = PAYLOAD_BYTES - 2 * (usize::from(self.count) + 1);
        usize::from(u16::from_le_bytes([self.bytes[slot], self.bytes[slot + 1]]))
    }

    fn set_next_record_offset(&mut self, end: usize) {
        let slot = PAYLOAD_BYTES - 2 * (usize::from(self.count) + 1);
        self.bytes[slot..slot + 2]
            .copy_from_slice(&u16::try_from(end).expect("the offset fits").to_le_bytes());
    }

    /// Returns a copy of the page so far, or `None` if it is empty.
    pub fn snapshot(&self) -> Option<RecordPage> {
        (self.count > 0).then(|| RecordPage {
            bytes: self.bytes.as_slice().into(),
        })
    }

    /// Returns the page and empties the builder.
    pub fn finish(&mut self) -> Option<RecordPage> {
        let page = self.snapshot();
        self.count = 0;
        page
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_round_trip_until_the_page_is_full() {
        for length in [0_usize, 1, 60, 1000, 4000] {
            let mut builder = PageBuilder::new();
            let mut count = 0;
            while builder.push(
                100 + count,
                TimestampNs(1_000 + count * 300),
                &vec![count as u8; length],
            ) {
                count += 1;
            }
            assert!(count >= 1, "length {length}");
            let page = builder.finish().unwrap();
            let page = RecordPage::from_payload(page.payload()).unwrap();
            assert_eq!(
                (page.first_record(), page.count(), page.first_time()),
                (100, count, TimestampNs(1_000))
            );
            for i in 0..count {
                let (time, bytes) = page.record(i).unwrap();
                assert_eq!(time, TimestampNs(1_000 + i * 300));
                assert_eq!(bytes.0[..length], vec![i as u8; length]);
            }
            assert!(page.record(count).is_none());
            assert_eq!(page.count_before(TimestampNs(1_000), false), Some(0));
            assert_eq!(page.count_before(TimestampNs(1_000), true), Some(1));
            assert_eq!(page.count_before(TimestampNs(u64::MAX), true), Some(count));
            assert!(builder.snapshot().is_none());
        }
    }
}
