//! External sort of fixed-size records, so that comparing millions of payments takes bounded memory.
//!
//! Full buffers are sorted and written to one unnamed temporary file as runs, which are merged while they are
//! read.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::File;
use std::io::{self, Write};
use std::ops::Range;
use std::os::unix::fs::FileExt;

/// How much of a sorter's input is held in memory.
const BUFFER_BYTES: usize = if cfg!(test) { 1 << 10 } else { 1 << 20 };
/// How much of each run is read at a time.
const READ_BYTES: usize = BUFFER_BYTES / 256 + 256;

/// Collects records of `N` words, which are ordered word by word.
#[derive(Default)]
pub(crate) struct Sorter<const N: usize> {
    buffer: Vec<[u64; N]>,
    file: Option<File>,
    /// The byte ranges of the runs in the file.
    runs: Vec<Range<u64>>,
    /// The first write error, which [`Sorter::finish`] reports.
    error: Option<io::Error>,
}

impl<const N: usize> Sorter<N> {
    pub(crate) fn push(&mut self, record: [u64; N]) {
        if size_of_val(self.buffer.as_slice()) >= BUFFER_BYTES {
            self.spill();
        }
        self.buffer.push(record);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.buffer.is_empty()
    }

    fn spill(&mut self) {
        if self.error.is_none() {
            self.error = self.write_run().err();
        }
        self.buffer.clear();
    }

    fn write_run(&mut self) -> io::Result<()> {
        let file = match &self.file {
            Some(file) => file,
            None => self.file.insert(tempfile::tempfile()?),
        };
        self.buffer.sort_unstable();
        let mut out = io::BufWriter::with_capacity(64 << 10, file);
        for word in self.buffer.as_flattened() {
            out.write_all(&word.to_ne_bytes())?;
        }
        out.flush()?;
        let start = self.runs.last().map_or(0, |run| run.end);
        self.runs
            .push(start..start + size_of_val(self.buffer.as_slice()) as u64);
        Ok(())
    }

    pub(crate) fn finish(mut self) -> io::Result<SortedRecords<N>> {
        budget::reserve(0)?;
        if self.file.is_some() {
            self.spill();
            self.buffer = Vec::new();
        }
        if let Some(error) = self.error.take() {
            let directory = tempfile::env::temp_dir();
            let text = format!(
                "cannot write a temporary file in {} (set TMPDIR to use another directory): {error}",
                directory.display()
            );
            return Err(io::Error::new(error.kind(), text));
        }
        self.buffer.sort_unstable();
        Ok(SortedRecords(self))
    }
}

/// Records in order. They can be read any number of times.
pub(crate) struct SortedRecords<const N: usize>(Sorter<N>);

impl<const N: usize> SortedRecords<N> {
    pub(crate) fn reader(&self) -> io::Result<MergeReader<'_, N>> {
        let Sorter {
            buffer, file, runs, ..
        } = &self.0;
        let on_disk = runs.iter().map(|run| RunCursor {
            unread_bytes: run.clone(),
            buffered: Vec::new().into_iter(),
        });
        let in_memory = RunCursor {
            unread_bytes: 0..0,
            buffered: buffer.clone().into_iter(),
        };
        let mut reader = MergeReader {
            file: file.as_ref(),
            runs: on_disk.chain([in_memory]).collect(),
            heads: BinaryHeap::new(),
        };
        (0..reader.runs.len()).try_for_each(|run| reader.advance(run))?;
        Ok(reader)
    }
}

struct RunCursor<const N: usize> {
    unread_bytes: Range<u64>,
    buffered: std::vec::IntoIter<[u64; N]>,
}

/// Merges the runs.
pub(crate) struct MergeReader<'s, const N: usize> {
    file: Option<&'s File>,
    runs: Vec<RunCursor<N>>,
    /// The next record of each run that has one.
    heads: BinaryHeap<Reverse<([u64; N], usize)>>,
}

impl<const N: usize> MergeReader<'_, N> {
    pub(crate) fn peek(&self) -> Option<&[u64; N]> {
        self.heads.peek().map(|Reverse((record, _))| record)
    }

    pub(crate) fn next(&mut self) -> io::Result<Option<[u64; N]>> {
        let Some(Reverse((record, run))) = self.heads.pop() else {
            return Ok(None);
        };
        self.advance(run)?;
        Ok(Some(record))
    }

    /// Returns the next record if its first word is `key`. Records with a smaller key are skipped.
    pub(crate) fn next_with_key(&mut self, key: u64) -> io::Result<Option<[u64; N]>> {
        while self.peek().is_some_and(|record| record[0] < key) {
            self.next()?;
        }
        match self.peek() {
            Some(record) if record[0] == key => self.next(),
            _ => Ok(None),
        }
    }

    fn advance(&mut self, index: usize) -> io::Result<()> {
        let run = &mut self.runs[index];
        if let Some(file) = self
            .file
            .filter(|_| run.buffered.len() == 0 && !run.unread_bytes.is_empty())
        {
            let length =
                (run.unread_bytes.end - run.unread_bytes.start).min((READ_BYTES / (8 * N) * 8 * N) as u64);
            let mut bytes = vec![0; length as usize];
            file.read_exact_at(&mut bytes, run.unread_bytes.start)?;
            run.unread_bytes.start += length;
            let words: Vec<u64> = bytes
                .as_chunks()
                .0
                .iter()
                .copied()
                .map(u64::from_ne_bytes)
                .collect();
            run.buffered = words.as_chunks().0.to_vec().into_iter();
        }
        self.heads
            .extend(run.buffered.next().map(|record| Reverse((record, index))));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_sorted_for_any_number_of_runs() {
        for count in [0, 1, 42, 43, 44, 5_000] {
            let mut expected: Vec<[u64; 3]> = (0..count).map(|n: u64| [n * 7_919 % 101, n % 3, n]).collect();
            let mut sorter = Sorter::default();
            expected.iter().for_each(|record| sorter.push(*record));
            expected.sort_unstable();
            let sorted = sorter.finish().unwrap();
            for _ in 0..2 {
                let mut reader = sorted.reader().unwrap();
                let read: Vec<_> = std::iter::from_fn(|| reader.next().unwrap()).collect();
                assert_eq!(read, expected);
            }
        }
    }
}
