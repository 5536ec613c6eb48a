//! Notices when the segment that the writer has open is deleted, replaced, overwritten or unmounted.
//!
//! Writes to such a file still succeed. The check runs on another thread, so it adds no system call to a commit.

use super::LocalReader;
use crate::HEADER_BYTES;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::StorageFile;

const HEADER_END_BYTES: usize = 8;
const COPY_BYTES: u64 = 1 << 20;

#[derive(Clone)]
pub(super) struct LastWrite {
    pub path: PathBuf,
    pub file: Arc<dyn StorageFile>,
    pub offset: u64,
    /// Identifies the block at `offset`.
    pub header_end: [u8; HEADER_END_BYTES],
}

impl LastWrite {
    fn is_in_place(&self) -> bool {
        let (mut stored, at) = (
            [0; HEADER_END_BYTES],
            self.offset + (HEADER_BYTES - HEADER_END_BYTES) as u64,
        );
        self.file.is_at(&self.path)
            && self.file.read_exact_at(&mut stored, at).is_ok()
            && stored == self.header_end
    }
}

/// Watches the open segment of one journal.
pub struct JournalWatch {
    journal: LocalReader,
    /// An earlier write is checked, because a later one would land on top of overwritten content.
    watched: Option<LastWrite>,
}

impl JournalWatch {
    /// Starts to watch.
    #[must_use]
    pub fn new(journal: LocalReader) -> Self {
        Self {
            journal,
            watched: None,
        }
    }

    /// The path of the open segment, if what the writer has written is no longer there.
    pub fn lost_segment(&mut self) -> Option<PathBuf> {
        let newest = self.journal.index.last_write().clone()?;
        let watched = self.watched.get_or_insert_with(|| newest.clone());
        // Compaction replaces a segment once it is sealed.
        let is_open = || {
            self.journal
                .index
                .last_write()
                .as_ref()
                .is_some_and(|it| it.path == watched.path)
        };
        if !watched.is_in_place() && is_open() {
            return Some(watched.path.clone());
        }
        *watched = newest;
        None
    }

    /// Copies the open segment into a directory, under its own name.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn save_open_segment(&self, directory: &Path) -> io::Result<()> {
        let open = self
            .journal
            .index
            .last_write()
            .clone()
            .ok_or(io::ErrorKind::NotFound)?;
        let (storage, length) = (&self.journal.storage, open.file.length()?);
        let path = directory.join(open.path.file_name().unwrap_or_default());
        let copy = storage.open(&path).or_else(|_| storage.create(&path))?;
        for offset in (0..length).step_by(COPY_BYTES as usize) {
            let mut bytes = vec![0; COPY_BYTES.min(length - offset) as usize];
            open.file.read_exact_at(&mut bytes, offset)?;
            copy.write_all_at(&bytes, offset)?;
        }
        copy.sync_data()?;
        storage.sync_directory(directory)
    }
}
