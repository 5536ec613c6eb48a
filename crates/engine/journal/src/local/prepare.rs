//! Preallocates the next segment in the file `next.prepared`, which is renamed when it is needed.
//!
//! A segment is zero-filled and synced before use. Commits then change no file system metadata, and a torn
//! write leaves zeros in the part it did not reach. The file is filled in small steps, paced by the active
//! segment. Writing it all at once would occupy the disk for about 100 ms and delay commits.

use super::segment::io_error;
use crate::JournalError;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use storage::{Storage, StorageFile};

/// Zeros are written and synced in pieces of this size, so that a concurrent commit never waits long.
const PIECE_BYTES: u64 = 64 << 10;
/// Under heavy load, one sync per piece cannot keep up, and a commit would have to finish the segment. A step
/// therefore syncs up to this much at once, in proportion to how far it is behind.
const CATCH_UP_BYTES_MAX: u64 = 2 << 20;
const CATCH_UP_DIVISOR: u64 = 8;
/// How many times faster the next segment is prepared than the active one fills, so that it is ready early.
const PREPARE_SPEEDUP: u64 = 2;

/// Preallocates the next segment so that appends do not have to; see [`SegmentPreparer::step`].
#[derive(Clone)]
pub struct SegmentPreparer {
    shared: Arc<PreparerState>,
}

/// The result of one [`SegmentPreparer::step`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PrepareStatus {
    /// The next segment was already prepared.
    AlreadyReady,
    /// The next segment is partly prepared. More work is due when the active segment fills further.
    InProgress,
    /// This step finished the next segment.
    Completed,
}

struct PreparerState {
    storage: Arc<dyn Storage>,
    path: PathBuf,
    segment_bytes: u64,
    /// Bytes used in the active segment, or `u64::MAX` if there is none.
    active_bytes_used: AtomicU64,
    next: Mutex<Option<NextSegment>>,
}

/// The segment being prepared, which does not have its final name yet.
pub(crate) struct NextSegment {
    pub(crate) file: Arc<dyn StorageFile>,
    pub(crate) length: u64,
    /// The number of bytes that are durably zeroed.
    zeroed_bytes: u64,
    /// Bytes that a previous process already allocated. Rewriting them needs no new disk space.
    allocated_bytes: u64,
}

impl SegmentPreparer {
    /// Reuses a file that a previous process began. If its space were released on a nearly full disk, other
    /// files could take it, and the journal would have no space at the end of the active segment.
    pub(crate) fn new(
        storage: Arc<dyn Storage>,
        directory: &Path,
        segment_bytes: u64,
    ) -> Result<Self, JournalError> {
        let path = directory.join("next.prepared");
        let next = reuse_existing(&*storage, &path, segment_bytes)
            .map_err(|source| io_error("open", &path, source))?;
        Ok(Self {
            shared: Arc::new(PreparerState {
                storage,
                path,
                segment_bytes,
                active_bytes_used: AtomicU64::new(u64::MAX),
                next: Mutex::new(next),
            }),
        })
    }

    /// Prepares as much of the next segment as the active segment's fill level calls for. Call it every few
    /// milliseconds from a dedicated thread; it does no work once the segment is ready.
    ///
    /// # Errors
    /// [`JournalError::Io`]. The journal is unaffected, and the next call retries.
    pub fn step(&self) -> Result<PrepareStatus, JournalError> {
        loop {
            let mut next = self.lock();
            let zeroed_bytes = next.as_ref().map_or(0, |next| next.zeroed_bytes);
            let length = next
                .as_ref()
                .map_or(self.shared.segment_bytes, |next| next.length);
            if zeroed_bytes == length {
                return Ok(PrepareStatus::AlreadyReady);
            }
            let active_bytes_used = self.shared.active_bytes_used.load(Ordering::Relaxed);
            let due_bytes = active_bytes_used.saturating_mul(PREPARE_SPEEDUP);
            if zeroed_bytes >= due_bytes {
                return Ok(PrepareStatus::InProgress);
            }
            let catch_up_bytes = ((due_bytes - zeroed_bytes) / CATCH_UP_DIVISOR).min(CATCH_UP_BYTES_MAX);
            let bytes = catch_up_bytes.next_multiple_of(PIECE_BYTES).max(PIECE_BYTES);
            self.zero_more(&mut next, length, bytes)
                .map_err(|source| io_error("prepare", &self.shared.path, source))?;
            if zeroed_bytes + bytes >= length {
                return Ok(PrepareStatus::Completed);
            }
        }
    }

    /// The disk space that the next segment still needs to allocate.
    #[must_use]
    pub fn missing_bytes(&self) -> u64 {
        self.lock().as_ref().map_or(self.shared.segment_bytes, |next| {
            next.length - next.zeroed_bytes.max(next.allocated_bytes)
        })
    }

    /// Reports how many bytes of the active segment are used.
    pub(crate) fn set_active_bytes_used(&self, bytes: u64) {
        self.shared.active_bytes_used.store(bytes, Ordering::Relaxed);
    }

    /// Renames the prepared segment to `path`, first finishing or creating it if necessary. It has at least
    /// `length` bytes.
    ///
    /// The rename happens under the lock. Otherwise a concurrent step could find no segment and start a new
    /// one, removing this file before it is renamed.
    pub(crate) fn take_prepared(&self, length: u64, path: &Path) -> io::Result<NextSegment> {
        let mut next = self.lock();
        if next.as_ref().is_some_and(|next| next.length < length) {
            // The prepared segment is too small for this block, so start over; both would use the same file
            // name.
            *next = None;
        }
        self.zero_more(&mut next, length.max(self.shared.segment_bytes), u64::MAX)?;
        self.shared.storage.rename(&self.shared.path, path)?;
        Ok(next.take().expect("the segment was just prepared"))
    }

    /// Starts a segment of `length` bytes if none is in progress, and zeroes up to `bytes` more of it.
    fn zero_more(&self, next: &mut Option<NextSegment>, length: u64, bytes: u64) -> io::Result<()> {
        let PreparerState { storage, path, .. } = &*self.shared;
        if next.is_none() {
            if storage.exists(path)? {
                storage.remove(path)?;
            }
            let file = storage.create(path)?;
            *next = Some(NextSegment {
                file,
                length,
                zeroed_bytes: 0,
                allocated_bytes: 0,
            });
        }
        let segment = next.as_mut().expect("a segment is in progress");
        let until = segment.length.min(segment.zeroed_bytes.saturating_add(bytes));
        if let Err(error) = segment.zero_until(until) {
            // Release the space immediately. If the removal fails, the next attempt removes the file first.
            *next = None;
            let _ = storage.remove(path);
            return Err(error);
        }
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, Option<NextSegment>> {
        // The value is only ever replaced as a whole, so it is still valid after another thread panics.
        self.shared.next.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl NextSegment {
    /// Writes zeros up to `until` and makes them durable.
    fn zero_until(&mut self, until: u64) -> io::Result<()> {
        let zeros = vec![0; PIECE_BYTES as usize];
        if self.zeroed_bytes < until {
            for offset in (self.zeroed_bytes..until).step_by(zeros.len()) {
                self.file
                    .write_all_at(&zeros[..PIECE_BYTES.min(until - offset) as usize], offset)?;
            }
            self.file.sync_data()?;
            self.zeroed_bytes = until;
        }
        Ok(())
    }
}

/// Opens the file left by a previous process, to be zeroed again from the start. Returns `None` if it is
/// absent or too long.
fn reuse_existing(storage: &dyn Storage, path: &Path, segment_bytes: u64) -> io::Result<Option<NextSegment>> {
    if !storage.exists(path)? {
        return Ok(None);
    }
    let file = storage.open(path)?;
    let allocated = file.length()?;
    Ok((allocated <= segment_bytes).then_some(NextSegment {
        file,
        length: segment_bytes,
        zeroed_bytes: 0,
        allocated_bytes: allocated,
    }))
}
