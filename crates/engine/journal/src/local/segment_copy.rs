//! The written part of the open segment in memory, which outlives the loss of its file.

use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};
use storage::StorageFile;

/// Reads like the segment's file.
pub(super) struct SegmentCopy {
    written: Mutex<Vec<u8>>,
    length: u64,
}

impl SegmentCopy {
    /// Starts the copy of a segment in the memory of its predecessor's.
    pub fn new(length: u64, previous: Option<&Self>) -> Self {
        let mut written = previous
            .map(|it| std::mem::take(&mut *it.written()))
            .unwrap_or_default();
        written.clear();
        written.reserve_exact(length as usize);
        Self {
            written: Mutex::new(written),
            length,
        }
    }

    pub fn written(&self) -> MutexGuard<'_, Vec<u8>> {
        self.written.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a durable write. What an earlier process wrote before it is read from the file.
    pub fn append(&self, file: &dyn StorageFile, offset: u64, bytes: &[u8]) {
        let mut written = self.written();
        if written.len() as u64 != offset {
            written.resize(offset as usize, 0);
            if let Err(error) = file.read_exact_at(&mut written, 0) {
                tracing::warn!(%error, "cannot read the start of the open segment into memory");
                // A copy with a hole would make the intact file look damaged. The next write tries again.
                written.clear();
                return;
            }
        }
        written.extend_from_slice(bytes);
    }

    /// Whether a file has what was written at `offset`, as far as `buffer` reaches.
    pub fn is_stored_in(&self, file: &dyn StorageFile, offset: usize, buffer: &mut [u8]) -> bool {
        let length = buffer.len().min(self.written().len().saturating_sub(offset));
        let stored = &mut buffer[..length];
        // During the read, the segment may be sealed and its successor may take the memory.
        file.read_exact_at(stored, offset as u64).is_ok()
            && self
                .written()
                .get(offset..offset + length)
                .is_none_or(|it| it == stored)
    }
}

impl StorageFile for SegmentCopy {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let written = self.written();
        let copied = io::Read::read(&mut written.get(offset as usize..).unwrap_or_default(), buffer)?;
        buffer[copied..].fill(0);
        Ok(())
    }

    fn length(&self) -> io::Result<u64> {
        Ok(self.length)
    }

    fn write_all_at(&self, _: &[u8], _: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn sync_data(&self) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn set_length(&self, _: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
