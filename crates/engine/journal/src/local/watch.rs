//! Notices when the segment that the writer has open is deleted, replaced, overwritten or unmounted.
//!
//! Writes to such a file still succeed. The check runs on another thread, so it adds no system call to a commit.

use super::LocalReader;
use super::index::BlockIndex;
use super::segment_copy::SegmentCopy;
use crate::HEADER_BYTES;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use storage::StorageFile;

const HEADER_END_BYTES: usize = 8;
/// Each check compares this much of the file with its copy, and the next one continues there.
const CHUNK_BYTES: usize = 64 << 10;

#[derive(Clone)]
pub(super) struct LastWrite {
    pub path: PathBuf,
    pub file: Arc<dyn StorageFile>,
    pub copy: Arc<SegmentCopy>,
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

/// What the watch has seen of the open segment.
#[derive(Clone)]
pub(super) struct Watched {
    /// An earlier write is checked, because a later one would land on top of overwritten content.
    write: LastWrite,
    is_lost: bool,
}

impl BlockIndex {
    /// Records a durable write. A segment is watched from its first one.
    pub(super) fn record_write(&self, write: LastWrite) {
        let mut watched = self.watched();
        if watched
            .as_ref()
            .is_none_or(|it| !Arc::ptr_eq(&it.write.copy, &write.copy))
        {
            *watched = Some(Watched {
                write: write.clone(),
                is_lost: false,
            });
        }
        *self.last_write() = Some(write);
    }

    /// Whether the open segment, which is at `path`, lacks something that was written to it.
    pub(super) fn has_lost(&self, path: &Path) -> bool {
        let watched = self.watched().clone().filter(|it| it.write.path == path);
        watched.is_some_and(|it| it.is_lost || !it.write.is_in_place())
    }
}

/// Watches the open segment of one journal.
pub struct JournalWatch {
    journal: LocalReader,
    next_chunk: usize,
    buffer: Vec<u8>,
}

impl JournalWatch {
    /// Starts to watch.
    #[must_use]
    pub fn new(journal: LocalReader) -> Self {
        Self {
            journal,
            next_chunk: 0,
            buffer: vec![0; CHUNK_BYTES],
        }
    }

    /// Makes the next check compare the whole segment.
    pub fn distrust(&self) {
        self.journal.suspect(self.journal.index.head());
    }

    /// Stops at a chunk that differs, so that the next call finds it at once.
    fn compare(&mut self, write: &LastWrite, chunks_max: usize) -> bool {
        let chunks = write.copy.written().len().div_ceil(CHUNK_BYTES);
        for _ in 0..chunks.min(chunks_max) {
            self.next_chunk %= chunks;
            if !write
                .copy
                .is_stored_in(&*write.file, self.next_chunk * CHUNK_BYTES, &mut self.buffer)
            {
                return false;
            }
            self.next_chunk += 1;
        }
        true
    }

    /// The path of the open segment, if what the writer has written is no longer there.
    pub fn lost_segment(&mut self) -> Option<PathBuf> {
        let index = self.journal.index.clone();
        let newest = Watched {
            write: index.last_write().clone()?,
            is_lost: false,
        };
        let Watched {
            write,
            is_lost: was_lost,
        } = index.watched().clone()?;
        let is_suspect = index.is_open_segment_suspect.swap(false, Relaxed);
        // A file that is put back may lack the blocks that were written before the loss was noticed.
        let is_intact = write.is_in_place()
            && match was_lost || is_suspect {
                true => {
                    write.file.length().ok() == write.copy.length().ok() && self.compare(&write, usize::MAX)
                }
                false => self.compare(&write, 1),
            };
        // Compaction replaces a segment once it is sealed.
        let is_lost = !is_intact
            && index
                .last_write()
                .as_ref()
                .is_some_and(|it| it.path == write.path);
        let path = is_lost.then(|| write.path.clone());
        *index.watched() = Some(if is_lost {
            Watched { write, is_lost }
        } else {
            newest
        });
        path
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
        let storage = &self.journal.storage;
        let path = directory.join(open.path.file_name().unwrap_or_default());
        let copy = storage.open(&path).or_else(|_| storage.create(&path))?;
        copy.write_all_at(&open.copy.written(), 0)?;
        copy.set_length(open.copy.length()?)?;
        copy.sync_data()?;
        storage.sync_directory(directory)
    }
}
