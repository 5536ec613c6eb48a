//! An external merge sort with a fixed memory budget.
//!
//! Sorted runs share one temporary file that has no name, so a killed process leaves nothing of it behind.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

/// A value with a binary encoding.
pub trait Record: Ord + Clone {
    fn write(&self, output: &mut impl Write) -> io::Result<()>;
    fn read(input: &mut impl Read) -> io::Result<Self>;
}

impl<const N: usize> Record for [u64; N] {
    fn write(&self, output: &mut impl Write) -> io::Result<()> {
        output.write_all(self.map(u64::to_ne_bytes).as_flattened())
    }

    fn read(input: &mut impl Read) -> io::Result<Self> {
        let mut words = [[0; 8]; N];
        input.read_exact(words.as_flattened_mut())?;
        Ok(words.map(u64::from_ne_bytes))
    }
}

/// Collects records, and writes a sorted run whenever its memory is full.
pub struct Sorter<R> {
    directory: PathBuf,
    memory_bytes: usize,
    buffer: Vec<R>,
    file: Option<File>,
    runs: Vec<Run>,
}

struct Run {
    offset: u64,
    records: usize,
}

impl<R: Record> Sorter<R> {
    /// The temporary file goes into `directory`.
    pub fn new(directory: PathBuf, memory_bytes: usize) -> Self {
        Self {
            directory,
            memory_bytes,
            buffer: Vec::new(),
            file: None,
            runs: Vec::new(),
        }
    }

    pub fn push(&mut self, record: R) -> io::Result<()> {
        let records_max = (self.memory_bytes / size_of::<R>()).max(1);
        let count = self.buffer.len();
        if count == records_max {
            self.spill()?;
        } else if count == self.buffer.capacity() {
            self.buffer.reserve_exact(count.max(4).min(records_max - count));
        }
        self.buffer.push(record);
        Ok(())
    }

    pub fn is_empty(&self) -> bool {
        self.buffer.is_empty() && self.runs.is_empty()
    }

    fn spill(&mut self) -> io::Result<()> {
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(tempfile::tempfile_in(&self.directory)?),
        };
        self.runs.push(Run {
            offset: file.metadata()?.len(),
            records: self.buffer.len(),
        });
        self.buffer.sort_unstable();
        let mut output = BufWriter::with_capacity(64 << 10, file);
        for record in self.buffer.drain(..) {
            record.write(&mut output)?;
        }
        output.flush()
    }

    pub fn finish(mut self) -> io::Result<Sorted<R>> {
        if self.file.is_some() {
            self.spill()?;
            // The read buffers take over its memory.
            self.buffer = Vec::new();
        }
        self.buffer.sort_unstable();
        Ok(Sorted(self))
    }
}

/// Records in ascending order. They can be read any number of times.
pub struct Sorted<R>(Sorter<R>);

/// A record's place among the consecutive records with the same key.
#[derive(Clone, Copy, Debug)]
pub struct Occurrence {
    pub is_first: bool,
    pub is_last: bool,
}

impl<R: Record> Sorted<R> {
    pub fn reader(&self) -> io::Result<MergeReader<'_, R>> {
        let sorter = &self.0;
        let buffer_bytes = (sorter.memory_bytes / sorter.runs.len().max(256)).max(256);
        let mut sources = vec![Source::Memory(sorter.buffer.iter())];
        if let Some(file) = &sorter.file {
            sources.extend(sorter.runs.iter().map(|&Run { offset, records }| Source::Run {
                input: BufReader::with_capacity(buffer_bytes, FileReader { file, offset }),
                records,
            }));
        }
        let heads = BinaryHeap::new();
        let mut reader = MergeReader { sources, heads };
        (0..reader.sources.len()).try_for_each(|source| reader.advance(source))?;
        Ok(reader)
    }

    /// Visits all records. `key` must be a prefix of their order.
    pub fn visit_by_key<K: Eq>(
        &self,
        key: impl Fn(&R) -> K,
        mut visit: impl FnMut(&R, Occurrence) -> io::Result<()>,
    ) -> io::Result<()> {
        let (mut reader, mut is_first) = (self.reader()?, true);
        while let Some(record) = reader.read()? {
            let is_last = reader.peek().is_none_or(|next| key(next) != key(&record));
            visit(&record, Occurrence { is_first, is_last })?;
            is_first = is_last;
        }
        Ok(())
    }
}

/// Merges the runs.
pub struct MergeReader<'a, R> {
    sources: Vec<Source<'a, R>>,
    /// The next record of each source that has one.
    heads: BinaryHeap<Reverse<(R, usize)>>,
}

enum Source<'a, R> {
    Memory(std::slice::Iter<'a, R>),
    Run {
        input: BufReader<FileReader<'a>>,
        records: usize,
    },
}

impl<R: Record> MergeReader<'_, R> {
    pub fn peek(&self) -> Option<&R> {
        self.heads.peek().map(|Reverse((record, _))| record)
    }

    pub fn read(&mut self) -> io::Result<Option<R>> {
        let Some(Reverse((record, source))) = self.heads.pop() else {
            return Ok(None);
        };
        self.advance(source)?;
        Ok(Some(record))
    }

    fn advance(&mut self, source: usize) -> io::Result<()> {
        let next = match &mut self.sources[source] {
            Source::Memory(records) => records.next().cloned(),
            Source::Run { records: 0, .. } => None,
            Source::Run { input, records } => {
                *records -= 1;
                Some(R::read(input)?)
            }
        };
        self.heads.extend(next.map(|record| Reverse((record, source))));
        Ok(())
    }
}

impl<const N: usize> MergeReader<'_, [u64; N]> {
    /// Returns the next record if its first word is `key`. Records with a smaller key are skipped.
    pub fn next_with_key(&mut self, key: u64) -> io::Result<Option<[u64; N]>> {
        while self.peek().is_some_and(|record| record[0] < key) {
            self.read()?;
        }
        match self.peek() {
            Some(record) if record[0] == key => self.read(),
            _ => Ok(None),
        }
    }
}

/// Reads a shared file from its own position.
struct FileReader<'a> {
    file: &'a File,
    offset: u64,
}

impl Read for FileReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.file.read_at(buffer, self.offset)?;
        self.offset += length as u64;
        Ok(length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_sorted_for_any_number_of_runs() {
        for count in [0, 1, 42, 43, 44, 5_000] {
            let mut expected: Vec<[u64; 3]> = (0..count).map(|n: u64| [n * 7_919 % 101, n % 3, n]).collect();
            let mut sorter = Sorter::new(std::env::temp_dir(), 1 << 10);
            expected.iter().for_each(|record| sorter.push(*record).unwrap());
            expected.sort_unstable();
            let sorted = sorter.finish().unwrap();
            for _ in 0..2 {
                let mut reader = sorted.reader().unwrap();
                let read: Vec<_> = std::iter::from_fn(|| reader.read().unwrap()).collect();
                assert_eq!(read, expected);
            }
        }
    }
}
