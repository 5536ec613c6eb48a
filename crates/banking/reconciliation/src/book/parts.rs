//! Stores a large record in consecutive parts, of which only the last changes the book.
//!
//! Every part takes one sequence number. The parts of an interrupted import have no last part, so they are never read again.

use super::{Book, Record};
use crate::ReconcileError;
use budget::Refusal;
use std::io;

/// Precedes the JSON in each part but the last. A record in one part is plain JSON, which starts with neither tag.
const LEADING: u8 = 1;
/// Precedes the number of leading parts, as four big-endian bytes, and the end of the JSON.
const LAST: u8 = 2;

/// What is stored under one sequence number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Part<'a> {
    /// A piece of a record's JSON.
    pub json: &'a [u8],
    /// If this part completes a record, how many parts directly before it belong to that record.
    pub leading_count: Option<u32>,
}

impl<'a> Part<'a> {
    /// Reads one of [`Record::to_parts`].
    #[must_use]
    pub fn decode(bytes: &'a [u8]) -> Self {
        let (json, leading_count) = match bytes {
            [LEADING, json @ ..] => (json, None),
            [LAST, a, b, c, d, json @ ..] => (json, Some(u32::from_be_bytes([*a, *b, *c, *d]))),
            json => (json, Some(0)),
        };
        Self { json, leading_count }
    }
}

struct PartWriter {
    leading: Vec<Vec<u8>>,
    /// What follows the leading parts.
    json: Vec<u8>,
    json_bytes_max: usize,
}

impl io::Write for PartWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        budget::checkpoint()?;
        self.json.extend_from_slice(bytes);
        while self.json.len() > self.json_bytes_max {
            self.leading
                .push([&[LEADING], &self.json[..self.json_bytes_max]].concat());
            self.json.drain(..self.json_bytes_max);
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Record {
    /// The parts to store under consecutive numbers from [`Record::sequence`] on.
    ///
    /// # Errors
    /// Fails if the request is stopped.
    pub fn to_parts(&self, json_bytes_max: usize) -> Result<Vec<Vec<u8>>, ReconcileError> {
        let mut writer = PartWriter {
            leading: Vec::new(),
            json: Vec::new(),
            json_bytes_max,
        };
        serde_json::to_writer(&mut writer, self).map_err(|error| {
            io::Error::from(error)
                .downcast::<Refusal>()
                .expect("a record serializes to JSON")
        })?;
        let mut parts = writer.leading;
        parts.push(match parts.len() as u32 {
            0 => writer.json,
            count => [&[LAST][..], &count.to_be_bytes(), &writer.json].concat(),
        });
        Ok(parts)
    }

    /// Parses the joined JSON of a record's parts, for a book that has skipped the leading ones.
    #[must_use]
    pub fn from_parts(json: &[u8], leading_count: u32) -> Option<Self> {
        let mut record: Self = serde_json::from_slice(json).ok()?;
        record.sequence = record.sequence.checked_add(u64::from(leading_count))?;
        Some(record)
    }
}

impl Book {
    /// Counts a part that completes no record.
    pub fn skip_part(&mut self) {
        self.record_count += 1;
    }
}
