//! The on-disk layout of segment files: their names, page alignment and padding, and reading blocks from
//! them.

use super::compact_file::CompactFile;
use crate::header::{HEADER_BYTES, Header};
use crate::{Block, BlockDecryptor, Damage, EncryptedBlock, Head, JournalError};
use ledger::Height;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::{Storage, StorageFile};

/// Blocks start at multiples of this size.
pub(crate) const PAGE_BYTES: u64 = 4096;
/// The size of an atomic disk write.
pub(crate) const SECTOR_BYTES: usize = 512;
/// Fills the last page of a block. It is nonzero, so that no sector of a complete block looks unwritten.
pub(crate) const PADDING: u8 = 0xa5;
/// The minimum padding after every block, so that the end of a complete block never looks unwritten.
pub(crate) const PADDING_BYTES_MIN: usize = 8;

/// The on-disk size of a block with a body of this length.
pub(crate) fn disk_extent(body_bytes: usize) -> u64 {
    ((HEADER_BYTES + body_bytes + PADDING_BYTES_MIN) as u64).next_multiple_of(PAGE_BYTES)
}

const SEGMENT_SUFFIX: &str = ".segment";

/// File name of the segment that begins at a height.
pub(crate) fn segment_file_name(first_height: Height) -> String {
    format!("{:020}{SEGMENT_SUFFIX}", first_height.0)
}

/// Whether the directory holds any segment. If so, its key file must already exist, because the key is
/// created first.
///
/// # Errors
/// Any I/O error.
pub fn has_segments(storage: &dyn Storage, directory: &Path) -> io::Result<bool> {
    let names = storage.list(directory)?;
    Ok(names.iter().any(|name| name.ends_with(SEGMENT_SUFFIX)))
}

/// The segments of a directory with their first heights, in order.
pub(crate) fn list_segments(
    storage: &dyn Storage,
    directory: &Path,
) -> Result<Vec<(Height, PathBuf)>, JournalError> {
    let names = storage
        .list(directory)
        .map_err(|source| io_error("list", directory, source))?;
    let mut segments = Vec::new();
    for name in names.iter().filter(|name| name.ends_with(SEGMENT_SUFFIX)) {
        let file = directory.join(name);
        let first = name
            .strip_suffix(SEGMENT_SUFFIX)
            .and_then(|digits| digits.parse().ok());
        match first.map(Height) {
            Some(first) if segment_file_name(first) == *name => segments.push((first, file)),
            _ => return Err(JournalError::InvalidSegmentName { file }),
        }
    }
    segments.sort();
    Ok(segments)
}

pub(crate) fn io_error(action: &'static str, path: &Path, source: io::Error) -> JournalError {
    JournalError::Io {
        action,
        path: path.to_owned(),
        source,
    }
}

/// Zeroes the remains of an incomplete write, without syncing. The header's sector is zeroed last, so that an
/// interrupted erase still looks like a torn write.
pub(crate) fn erase(file: &dyn StorageFile, offset: u64, length: u64) -> io::Result<()> {
    let header_sector_bytes = length.min(SECTOR_BYTES as u64);
    file.write_all_at(
        &vec![0; (length - header_sector_bytes) as usize],
        offset + header_sector_bytes,
    )?;
    file.write_all_at(&[0; SECTOR_BYTES][..header_sector_bytes as usize], offset)
}

/// An open segment with a window of its bytes in memory. A compacted segment has its original bytes,
/// offsets and length here.
pub(crate) struct Segment {
    pub(crate) path: PathBuf,
    pub(crate) file: Arc<dyn StorageFile>,
    pub(crate) length: u64,
    pub(crate) disk_bytes: u64,
    compacted: Option<Arc<CompactFile>>,
    window: Vec<u8>,
    window_offset: u64,
    /// The file offset from which the window still matches the file.
    valid_from: u64,
    /// The minimum number of bytes to read at once.
    read_ahead: u64,
}

/// Checks the padding and decrypts a block in place. `bytes` is its complete on-disk extent.
pub(crate) fn decrypt_extent(
    bytes: &mut [u8],
    header: &Header,
    decryptor: &mut BlockDecryptor,
) -> Result<Block, Damage> {
    let (body, padding) = bytes[HEADER_BYTES..].split_at_mut(header.stored_bytes());
    if padding.iter().all(|&byte| byte == PADDING) {
        decryptor.decrypt(header, body)
    } else {
        Err(Damage::CorruptPadding)
    }
}

/// What a page starts with.
pub(crate) enum PageContent {
    /// The page's first sector is zero, or the file ends here.
    Empty,
    /// A block header.
    Block(Box<Header>),
}

impl Segment {
    /// Opens a segment. `read_ahead` is the read size: one page for a point lookup, more for a scan.
    pub(crate) fn open(storage: &dyn Storage, path: &Path, read_ahead: u64) -> Result<Self, JournalError> {
        let file = storage
            .open(path)
            .map_err(|source| io_error("open", path, source))?;
        Self::from_file(file, path, read_ahead)
    }

    pub(crate) fn from_file(
        file: Arc<dyn StorageFile>,
        path: &Path,
        read_ahead: u64,
    ) -> Result<Self, JournalError> {
        let disk_bytes = file
            .length()
            .map_err(|source| io_error("get the length of", path, source))?;
        let compacted = CompactFile::open(&file, disk_bytes)
            .map_err(|source| io_error("read", path, source))?
            .map(Arc::new);
        let file = match &compacted {
            Some(view) => view.clone() as Arc<dyn StorageFile>,
            None => file,
        };
        Ok(Self {
            path: path.to_owned(),
            file,
            length: compacted.as_ref().map_or(disk_bytes, |view| view.original_bytes),
            disk_bytes,
            compacted,
            window: Vec::new(),
            window_offset: 0,
            valid_from: 0,
            read_ahead: read_ahead.max(PAGE_BYTES),
        })
    }

    pub(crate) fn is_compacted(&self) -> bool {
        self.compacted.is_some()
    }

    /// The pages of every 64th block, which only a compacted segment stores.
    pub(crate) fn stored_index(&self) -> &[u32] {
        match &self.compacted {
            Some(view) => view.indexed_pages.as_slice(),
            None => &[],
        }
    }

    /// Returns the header at `offset`, where a block must start.
    pub(crate) fn require_header(&mut self, offset: u64, height: Height) -> Result<Header, JournalError> {
        match self.page_at(offset, height)? {
            PageContent::Block(header) => Ok(*header),
            PageContent::Empty => Err(self.damage_error(offset, height, Damage::Hole)),
        }
    }

    /// The head from which to check a chain that begins with block `height` at `offset`.
    pub(crate) fn head_before(&mut self, offset: u64, height: Height) -> Result<Head, JournalError> {
        let header = self.require_header(offset, height)?;
        Ok(Head {
            height: Height(height.0.saturating_sub(1)),
            hash: header.previous_hash,
            epoch: header.epoch,
            writer: header.writer,
            ..Head::default()
        })
    }

    /// Inspects the page at `offset`, which must be page-aligned.
    pub(crate) fn page_at(
        &mut self,
        offset: u64,
        expected_height: Height,
    ) -> Result<PageContent, JournalError> {
        if offset >= self.length {
            return Ok(PageContent::Empty);
        }
        if self.length - offset < PAGE_BYTES {
            return Err(self.damage_error(offset, expected_height, Damage::UnalignedLength(self.length)));
        }
        let page = self.read_bytes(offset, PAGE_BYTES)?;
        if page[..SECTOR_BYTES].iter().all(|&byte| byte == 0) {
            return Ok(PageContent::Empty);
        }
        match Header::decode(page) {
            Ok(header) => Ok(PageContent::Block(Box::new(header))),
            Err(damage) => Err(self.damage_error(offset, expected_height, damage)),
        }
    }

    /// Returns the header at `offset`, if there is a valid one.
    pub(crate) fn header_at(&mut self, offset: u64) -> Result<Option<Header>, JournalError> {
        if offset >= self.length || self.length - offset < PAGE_BYTES {
            return Ok(None);
        }
        Ok(Header::decode(self.read_bytes(offset, PAGE_BYTES)?).ok())
    }

    /// Reads, verifies and decrypts the block whose header is at `offset`.
    pub(crate) fn decrypt_block(
        &mut self,
        offset: u64,
        header: &Header,
        decryptor: &mut BlockDecryptor,
    ) -> Result<Block, JournalError> {
        let extent = self.checked_extent(offset, header)?;
        let result = decrypt_extent(self.read_bytes(offset, extent)?, header, decryptor);
        // The body was decrypted in place, so that part of the window no longer matches the file.
        self.valid_from = offset + extent;
        result.map_err(|damage| self.damage_error(offset, header.height, damage))
    }

    /// Reads and authenticates the block whose header is at `offset`, and returns it still encrypted.
    pub(crate) fn read_encrypted_block(
        &mut self,
        offset: u64,
        header: &Header,
        decryptor: &mut BlockDecryptor,
    ) -> Result<EncryptedBlock, JournalError> {
        let extent = self.checked_extent(offset, header)?;
        let stored_bytes = HEADER_BYTES + header.stored_bytes();
        let bytes = self.read_bytes(offset, extent)?[..stored_bytes].to_vec();
        decryptor
            .authenticate(header, &bytes[HEADER_BYTES..])
            .map_err(|damage| self.damage_error(offset, header.height, damage))?;
        let header = header.clone();
        Ok(EncryptedBlock { header, bytes })
    }

    /// Returns the on-disk size of the block at `offset`, after checking that it fits in the file.
    pub(crate) fn checked_extent(&self, offset: u64, header: &Header) -> Result<u64, JournalError> {
        let body_bytes = header.stored_bytes();
        if body_bytes > crate::BODY_BYTES_MAX {
            return Err(self.damage_error(offset, header.height, Damage::CorruptHeader));
        }
        let extent = disk_extent(body_bytes);
        if self.length - offset < extent {
            return Err(self.damage_error(offset, header.height, Damage::Truncated));
        }
        Ok(extent)
    }

    /// Returns `length` bytes at `offset`. The range must be within the file.
    pub(crate) fn read_bytes(&mut self, offset: u64, length: u64) -> Result<&mut [u8], JournalError> {
        let buffered_range = self.valid_from..self.window_offset + self.window.len() as u64;
        if !(buffered_range.start <= offset && offset + length <= buffered_range.end) {
            let read_length = length.max(self.read_ahead).min(self.length - offset);
            self.window.resize(read_length as usize, 0);
            self.window_offset = offset;
            self.valid_from = offset;
            if let Err(source) = self.file.read_exact_at(&mut self.window, offset) {
                self.window.clear();
                return Err(io_error("read", &self.path, source));
            }
        }
        let start = (offset - self.window_offset) as usize;
        Ok(&mut self.window[start..start + length as usize])
    }

    /// Returns the position of the last nonzero byte at or after `offset`, if any.
    pub(crate) fn last_nonzero(&mut self, offset: u64) -> Result<Option<u64>, JournalError> {
        static ZERO_PAGE: [u8; PAGE_BYTES as usize] = [0; PAGE_BYTES as usize];
        let mut last = None;
        let mut chunk_offset = offset;
        while chunk_offset < self.length {
            let length = self.read_ahead.max(1 << 20).min(self.length - chunk_offset);
            let bytes = self.read_bytes(chunk_offset, length)?;
            // Most chunks are all zeros, and comparing slices is much faster than searching byte by byte.
            let has_data = bytes
                .chunks(ZERO_PAGE.len())
                .any(|page| *page != ZERO_PAGE[..page.len()]);
            if has_data && let Some(position) = bytes.iter().rposition(|&byte| byte != 0) {
                last = Some(chunk_offset + position as u64);
            }
            chunk_offset += length;
        }
        Ok(last)
    }

    pub(crate) fn damage_error(&self, offset: u64, height: Height, damage: Damage) -> JournalError {
        JournalError::Damaged {
            file: self.path.clone(),
            offset,
            height,
            damage,
        }
    }
}
