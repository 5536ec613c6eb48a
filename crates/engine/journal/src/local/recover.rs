//! Recovery on open: checks the newest segments, finds the last block, and tells a torn write from damage.
//!
//! A *torn tail* is left by a write that a machine or process crash interrupted. It was never acknowledged
//! and is discarded. A tail counts as torn only if no valid block follows it, its height is above the
//! watermark, and at least one of its sectors is still zero. Anything else is *damage*: the node refuses to
//! start and an operator must intervene.

use super::index::SegmentIndex;
use super::segment::{
    PAGE_BYTES, PageContent, SECTOR_BYTES, Segment, decrypt_extent, disk_extent, erase, io_error,
    list_segments,
};
use super::{ActiveSegment, TornTail, watermark};
use crate::header::Header;
use crate::{BlockDecryptor, Damage, Head, JournalError, ShardId};
use ledger::Height;
use std::path::Path;
use storage::{KeyError, KeyRing, Storage};

/// Read-ahead sizes for scanning only headers and for reading whole blocks.
const HEADER_READ_AHEAD_BYTES: u64 = 64 << 10;
const BLOCK_READ_AHEAD_BYTES: u64 = 1 << 20;
/// Only this many segments are read, so that opening takes no longer as the journal grows. The compactor checks
/// the older ones.
pub(super) const SCANNED_SEGMENTS_MAX: usize = 4;
/// A sector that ends with this many zeros was not written completely.
const UNWRITTEN_BYTES: usize = 8;

pub(super) struct Recovery {
    pub(super) head: Head,
    pub(super) segments: Vec<SegmentIndex>,
    pub(super) active: Option<ActiveSegment>,
    pub(super) torn_tail: Option<TornTail>,
}

/// The contents of a segment after its last valid block.
pub(crate) enum Tail {
    /// Only zeros.
    Clean,
    /// An incomplete write.
    Torn(TornTail),
    /// Anything else.
    Damaged(JournalError),
}

pub(super) fn recover(
    storage: &dyn Storage,
    directory: &Path,
    keys: &KeyRing,
    shard: ShardId,
) -> Result<Recovery, JournalError> {
    storage
        .create_directory(directory)
        .map_err(|source| io_error("create", directory, source))?;
    let leftover = directory.join("durable.tmp");
    if storage
        .exists(&leftover)
        .map_err(|source| io_error("check for", &leftover, source))?
    {
        storage
            .remove(&leftover)
            .map_err(|source| io_error("remove", &leftover, source))?;
    }
    let files = list_segments(storage, directory)?;
    let durable_height = watermark::read(storage, directory)?;
    if durable_height.is_none() && !files.is_empty() {
        tracing::warn!(directory = %directory.display(), "the watermark file `durable` is missing; loss of the last block cannot be detected");
    }
    // A file that the previous process renamed just before it died may not be durable yet.
    storage
        .sync_directory(directory)
        .map_err(|source| io_error("sync", directory, source))?;
    let durable_height = durable_height.unwrap_or_default();
    let mut scan = RecoveryScan {
        storage,
        shard,
        durable_height,
        decryptor: BlockDecryptor::new(keys.clone()),
        head: Head::default(),
    };
    let recovery = scan.scan_segments(&files)?;
    if recovery.head.height < durable_height {
        let head = recovery.head.height;
        return Err(JournalError::MissingBlocks {
            directory: directory.to_owned(),
            head,
            durable: durable_height,
        });
    }
    Ok(recovery)
}

struct RecoveryScan<'a> {
    storage: &'a dyn Storage,
    shard: ShardId,
    durable_height: Height,
    decryptor: BlockDecryptor,
    head: Head,
}

impl RecoveryScan<'_> {
    fn scan_segments(&mut self, files: &[(Height, std::path::PathBuf)]) -> Result<Recovery, JournalError> {
        let mut segments = self.skip_old_segments(files)?;
        let files = &files[segments.len()..];
        let mut active = None;
        let mut torn_tail = None;
        let decrypt_from = self.first_segment_to_decrypt(files)?;
        for (i, (first_height, path)) in files.iter().enumerate() {
            let expected = Height(self.head.height.0 + 1);
            if *first_height != expected {
                return Err(JournalError::SegmentGap {
                    file: path.clone(),
                    found: *first_height,
                    expected,
                });
            }
            let decrypt = i >= decrypt_from;
            let read_ahead = if decrypt {
                BLOCK_READ_AHEAD_BYTES
            } else {
                HEADER_READ_AHEAD_BYTES
            };
            let mut segment = Segment::open(self.storage, path, read_ahead)?;
            let mut index = SegmentIndex::new(*first_height);
            let (offset, scan_error) = self.scan_segment(&mut segment, &mut index, decrypt)?;
            let is_last = i + 1 == files.len();
            let tail = match scan_error {
                Some(scan_error) if !is_last => return Err(scan_error),
                scan_error if is_last || decrypt => {
                    self.classify_segment_tail(&mut segment, offset, scan_error)?
                }
                _ => Tail::Clean,
            };
            match tail {
                Tail::Clean => {}
                Tail::Torn(torn) if is_last => {
                    if !self.storage.is_read_only() {
                        erase_torn_tail(&segment, &torn)?;
                    }
                    torn_tail = Some(torn);
                }
                Tail::Torn(torn) => {
                    return Err(segment.damage_error(
                        torn.offset,
                        Height(self.head.height.0 + 1),
                        Damage::Hole,
                    ));
                }
                Tail::Damaged(error) => return Err(error),
            }
            if is_last && !segment.is_compacted() {
                let is_empty = self.head.height < *first_height;
                let (file, length) = (segment.file.clone(), segment.length);
                active = Some(ActiveSegment {
                    path: path.clone(),
                    file,
                    length,
                    offset,
                    dirty_bytes: 0,
                    is_empty,
                });
            }
            if self.head.height >= *first_height {
                segments.push(index);
            }
        }
        Ok(Recovery {
            head: self.head,
            segments,
            active,
            torn_tail,
        })
    }

    /// Moves the head past the segments that are not read, and returns their empty indexes.
    fn skip_old_segments(
        &mut self,
        files: &[(Height, std::path::PathBuf)],
    ) -> Result<Vec<SegmentIndex>, JournalError> {
        let (old, newest) = files.split_at(files.len().saturating_sub(SCANNED_SEGMENTS_MAX));
        // If the first segment is missing, the scan reports the gap.
        if old
            .first()
            .is_none_or(|(first, _)| first.0 != self.head.height.0 + 1)
        {
            return Ok(Vec::new());
        }
        let (first_height, path) = &newest[0];
        self.head = Segment::open(self.storage, path, PAGE_BYTES)?.head_before(0, *first_height)?;
        Ok(old.iter().map(|(first, _)| SegmentIndex::new(*first)).collect())
    }

    /// Returns the index of the last segment that holds a block. From there on, blocks are decrypted; before
    /// it, only headers are read. If the final segment starts with a torn block, the head is in the previous
    /// one.
    fn first_segment_to_decrypt(
        &mut self,
        files: &[(Height, std::path::PathBuf)],
    ) -> Result<usize, JournalError> {
        let Some((first_height, path)) = files.last() else {
            return Ok(0);
        };
        let mut segment = Segment::open(self.storage, path, PAGE_BYTES)?;
        let is_empty = match segment.page_at(0, *first_height) {
            Ok(PageContent::Block(header)) => segment.decrypt_block(0, &header, &mut self.decryptor).is_err(),
            _ => true,
        };
        Ok(files.len().saturating_sub(if is_empty { 2 } else { 1 }))
    }

    /// Scans one segment. Returns the offset at which its blocks end, and the error that ended the scan, if
    /// any.
    fn scan_segment(
        &mut self,
        segment: &mut Segment,
        index: &mut SegmentIndex,
        decrypt: bool,
    ) -> Result<(u64, Option<JournalError>), JournalError> {
        let mut offset = 0;
        let mut last_block = None;
        let damage_error = loop {
            match self.check_block(segment, offset, decrypt) {
                Ok(None) => break None,
                Ok(Some(length_and_head)) => {
                    index.record(length_and_head.1.height, offset);
                    last_block = Some((offset, length_and_head.0));
                    offset += length_and_head.0;
                    self.head = length_and_head.1;
                }
                Err(damage_error @ JournalError::Damaged { .. }) => break Some(damage_error),
                Err(error) => return Err(error),
            }
        };
        if let Some((offset, length)) = last_block
            && decrypt
            && !self.storage.is_read_only()
            && !segment.is_compacted()
        {
            self.rewrite_block(segment, offset, length)?;
        }
        Ok((offset, damage_error))
    }

    /// Verifies the block at `offset`, and returns its on-disk length and the resulting head.
    fn check_block(
        &mut self,
        segment: &mut Segment,
        offset: u64,
        decrypt: bool,
    ) -> Result<Option<(u64, Head)>, JournalError> {
        let height = Height(self.head.height.0 + 1);
        let PageContent::Block(header) = segment.page_at(offset, height)? else {
            return Ok(None);
        };
        header
            .check_follows(self.shard, &self.head)
            .map_err(|damage| segment.damage_error(offset, height, damage))?;
        let length = disk_extent(header.stored_bytes());
        if length > segment.length - offset {
            return Err(segment.damage_error(offset, height, Damage::Truncated));
        }
        let head = if decrypt {
            Head::from_block(&segment.decrypt_block(offset, &header, &mut self.decryptor)?)
        } else {
            header.as_head()
        };
        Ok(Some((length, head)))
    }

    /// Rewrites the last block unchanged and syncs it. If the previous process died after a failed sync, the
    /// page cache may hold a block that is not on disk and is no longer marked dirty; only a new write makes
    /// it durable. The exact bytes to be written are verified, so that a bit flipped by this read is never
    /// persisted.
    fn rewrite_block(&mut self, segment: &mut Segment, offset: u64, length: u64) -> Result<(), JournalError> {
        let mut bytes = vec![0; length as usize];
        segment
            .file
            .read_exact_at(&mut bytes, offset)
            .map_err(|source| io_error("read", &segment.path, source))?;
        let verified = Header::decode(&bytes).and_then(|header| match disk_extent(header.stored_bytes()) {
            needed if needed == length => decrypt_extent(&mut bytes.clone(), &header, &mut self.decryptor),
            _ => Err(Damage::CorruptHeader),
        });
        if let Err(damage) = verified.and_then(|block| match Head::from_block(&block) == self.head {
            true => Ok(()),
            false => Err(Damage::HashMismatch),
        }) {
            return Err(segment.damage_error(offset, self.head.height, damage));
        }
        segment
            .file
            .write_all_at(&bytes, offset)
            .and_then(|()| segment.file.sync_data())
            .map_err(|source| io_error("rewrite", &segment.path, source))
    }

    fn classify_segment_tail(
        &self,
        segment: &mut Segment,
        offset: u64,
        read_error: Option<JournalError>,
    ) -> Result<Tail, JournalError> {
        classify_tail(
            segment,
            offset,
            &self.head,
            self.shard,
            self.durable_height,
            read_error,
        )
    }
}

/// Classifies the contents from `offset` on, just past the head block. `read_error` is the error from reading a
/// block at that offset, if there was one.
pub(crate) fn classify_tail(
    segment: &mut Segment,
    offset: u64,
    head: &Head,
    shard: ShardId,
    durable_height: Height,
    read_error: Option<JournalError>,
) -> Result<Tail, JournalError> {
    let Some(last_nonzero) = segment.last_nonzero(offset)? else {
        return Ok(Tail::Clean);
    };
    let height = Height(head.height.0 + 1);
    let read_error = read_error.unwrap_or_else(|| segment.damage_error(offset, height, Damage::Hole));
    let may_be_torn = match &read_error {
        JournalError::Damaged { damage, .. } => match damage {
            // The block may be intact but unreadable by this node, so it must not be discarded.
            Damage::UnsupportedVersion { .. } | Damage::DecryptionFailed(KeyError::UnknownKey(_)) => false,
            _ => true,
        },
        _ => false,
    };
    if !may_be_torn
        || height <= durable_height
        || has_later_block(segment, offset)?
        || !looks_torn(segment, offset, head, shard)?
    {
        return Ok(Tail::Damaged(read_error));
    }
    let bytes = (last_nonzero + 1 - offset).next_multiple_of(SECTOR_BYTES as u64);
    Ok(Tail::Torn(TornTail {
        file: segment.path.clone(),
        offset,
        bytes,
    }))
}

/// Whether any page after `offset` starts with a header whose checksum is valid.
fn has_later_block(segment: &mut Segment, offset: u64) -> Result<bool, JournalError> {
    let mut page_offset = offset + PAGE_BYTES;
    while page_offset < segment.length {
        let page = segment.read_bytes(page_offset, PAGE_BYTES.min(segment.length - page_offset))?;
        if matches!(
            Header::decode(page),
            Ok(_) | Err(Damage::UnsupportedVersion { .. })
        ) {
            return Ok(true);
        }
        page_offset += PAGE_BYTES;
    }
    Ok(false)
}

/// Whether some sector of the block at `offset` is still unwritten.
fn looks_torn(segment: &mut Segment, offset: u64, head: &Head, shard: ShardId) -> Result<bool, JournalError> {
    let remaining_bytes = segment.length - offset;
    let page = segment.read_bytes(offset, PAGE_BYTES.min(remaining_bytes))?;
    match Header::decode(page) {
        Ok(header) => {
            let extent = disk_extent(header.stored_bytes());
            if header.check_follows(shard, head).is_err() || extent > remaining_bytes {
                return Ok(false);
            }
            let bytes = segment.read_bytes(offset, extent)?;
            Ok(bytes.chunks(SECTOR_BYTES).any(is_unwritten) || bytes.last() == Some(&0))
        }
        // The intended length is unknown, but every block spans at least one page.
        Err(_) => Ok(page.chunks(SECTOR_BYTES).any(is_unwritten)),
    }
}

fn is_unwritten(sector: &[u8]) -> bool {
    sector.iter().rev().take(UNWRITTEN_BYTES).all(|&byte| byte == 0)
}

fn erase_torn_tail(segment: &Segment, torn: &TornTail) -> Result<(), JournalError> {
    tracing::warn!(
        file = %torn.file.display(), offset = torn.offset, bytes = torn.bytes,
        "discarding an incomplete write that was never acknowledged"
    );
    let length = torn.bytes.min(segment.length - torn.offset);
    erase(&*segment.file, torn.offset, length)
        .and_then(|()| segment.file.sync_data())
        .map_err(|source| io_error("zero", &segment.path, source))
}
