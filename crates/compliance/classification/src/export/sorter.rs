//! An external merge sort with a fixed memory budget.
//!
//! Sorted runs share one temporary file that has no name, so a killed process leaves nothing of it behind.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// A value with a binary encoding.
pub(super) trait Record: Ord + Sized {
    fn write(&self, output: &mut impl Write) -> io::Result<()>;
    fn read(input: &mut impl Read) -> io::Result<Self>;
}

/// A record's place among the consecutive records with the same key.
#[derive(Clone, Copy, Debug)]
pub(super) struct Occurrence {
    pub is_first: bool,
    pub is_last: bool,
}

pub(super) struct Sorter<R> {
    directory: PathBuf,
    memory_bytes: usize,
    buffer: Vec<R>,
    file: Option<File>,
    runs: Vec<Run>,
}

#[derive(Clone, Copy)]
struct Run {
    offset: u64,
    records: usize,
}

impl<R: Record> Sorter<R> {
    pub fn new(directory: &Path, memory_bytes: usize) -> Self {
        Self {
            directory: directory.to_owned(),
            memory_bytes,
            buffer: Vec::with_capacity((memory_bytes / size_of::<R>()).max(1)),
            file: None,
            runs: Vec::new(),
        }
    }

    pub fn push(&mut self, record: R) -> io::Result<()> {
        if self.buffer.len() == self.buffer.capacity() {
            self.spill()?;
        }
        self.buffer.push(record);
        Ok(())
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
        let mut output = BufWriter::new(file);
        for record in self.buffer.drain(..) {
            record.write(&mut output)?;
        }
        output.flush()
    }

    /// Visits all records in ascending order. `key` must be a prefix of that order.
    pub fn drain<K: Eq>(
        self,
        key: impl Fn(&R) -> K,
        mut visit: impl FnMut(&R, Occurrence) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut previous: Option<R> = None;
        let mut is_first = true;
        self.merge(|next| {
            if let Some(record) = &previous {
                let is_last = key(record) != key(&next);
                visit(record, Occurrence { is_first, is_last })?;
                is_first = is_last;
            }
            previous = Some(next);
            Ok(())
        })?;
        let is_last = true;
        previous.map_or(Ok(()), |record| visit(&record, Occurrence { is_first, is_last }))
    }

    fn merge(mut self, mut visit: impl FnMut(R) -> io::Result<()>) -> io::Result<()> {
        if self.file.is_some() {
            self.spill()?;
        }
        let Some(file) = &self.file else {
            self.buffer.sort_unstable();
            return self.buffer.into_iter().try_for_each(visit);
        };
        // The read buffers take over the sort buffer's memory.
        drop(self.buffer);
        let buffer_bytes = self.memory_bytes / self.runs.len();
        let open = |run: &Run| {
            let offset = run.offset;
            (
                BufReader::with_capacity(buffer_bytes, FileReader { file, offset }),
                run.records,
            )
        };
        let mut readers: Vec<_> = self.runs.iter().map(open).collect();
        let mut next_of = |run: usize| -> io::Result<Option<Reverse<(R, usize)>>> {
            let (reader, remaining) = &mut readers[run];
            if *remaining == 0 {
                return Ok(None);
            }
            *remaining -= 1;
            Ok(Some(Reverse((R::read(reader)?, run))))
        };
        let mut heads = BinaryHeap::new();
        for run in 0..self.runs.len() {
            heads.extend(next_of(run)?);
        }
        while let Some(Reverse((record, run))) = heads.pop() {
            visit(record)?;
            heads.extend(next_of(run)?);
        }
        Ok(())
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
