//! Sorts records of `N` words on disk, so that comparing millions of payments takes bounded memory.

use std::io;

/// How much of a sorter's input is held in memory.
const BUFFER_BYTES: usize = if cfg!(test) { 1 << 10 } else { 1 << 20 };

pub(crate) type SortedRecords<const N: usize> = external_sort::Sorted<[u64; N]>;
pub(crate) type MergeReader<'a, const N: usize> = external_sort::MergeReader<'a, [u64; N]>;

/// Holds the first write error until [`Sorter::finish`].
pub(crate) struct Sorter<const N: usize>(io::Result<external_sort::Sorter<[u64; N]>>);

impl<const N: usize> Default for Sorter<N> {
    fn default() -> Self {
        Self(Ok(external_sort::Sorter::new(
            tempfile::env::temp_dir(),
            BUFFER_BYTES,
        )))
    }
}

impl<const N: usize> Sorter<N> {
    pub(crate) fn push(&mut self, record: [u64; N]) {
        if let Ok(Err(error)) = self.0.as_mut().map(|sorter| sorter.push(record)) {
            self.0 = Err(error);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.as_ref().is_ok_and(external_sort::Sorter::is_empty)
    }

    pub(crate) fn finish(self) -> io::Result<SortedRecords<N>> {
        budget::reserve(0)?;
        self.0.and_then(external_sort::Sorter::finish).map_err(|error| {
            let text = format!(
                "cannot write a temporary file in {} (set TMPDIR to use another directory): {error}",
                tempfile::env::temp_dir().display()
            );
            io::Error::new(error.kind(), text)
        })
    }
}
