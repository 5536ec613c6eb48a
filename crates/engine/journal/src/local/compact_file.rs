//! The file format of a compacted segment: the original file, compressed in frames that can be read separately.
//!
//! [`CompactFile`] presents the original bytes at their original offsets, so readers need not know the format.

use super::segment::PAGE_BYTES;
use aws_lc_rs::digest::{Context, SHA256};
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use storage::StorageFile;

const MAGIC: [u8; 8] = *b"SHQPACK1";
/// The size of every number and checksum in the file.
const WORD_BYTES: usize = 8;
/// The magic, the original length and the number of indexed pages.
const PREFIX_BYTES: usize = 3 * WORD_BYTES;
/// The number of original bytes in a frame.
const FRAME_BYTES: u64 = 64 << 10;
/// The file is synced in pieces of this size, so that a concurrent commit never waits long.
const PIECE_BYTES: usize = 256 << 10;
/// What a damaged frame reads as. It is no valid header, padding or free space, so readers report the damage with
/// the height of the block that it hits, and can still read the other frames.
const DAMAGE_FILL: u8 = 0xff;

/// A read-only view of a compacted segment.
pub(super) struct CompactFile {
    file: Arc<dyn StorageFile>,
    disk_bytes: u64,
    pub(super) original_bytes: u64,
    /// The pages of every 64th block.
    pub(super) indexed_pages: Vec<u32>,
    frame_table_offset: u64,
    last_frame: Mutex<Frame>,
}

#[derive(Default)]
struct Frame {
    number: Option<u64>,
    bytes: Vec<u8>,
}

impl CompactFile {
    /// Returns `None` unless the file begins with an intact summary. A damaged summary is no valid block header
    /// either, so the caller then reports damage at offset 0.
    pub(super) fn open(file: &Arc<dyn StorageFile>, disk_bytes: u64) -> io::Result<Option<Self>> {
        if disk_bytes.is_multiple_of(PAGE_BYTES) || disk_bytes < PREFIX_BYTES as u64 {
            return Ok(None);
        }
        let mut summary = vec![0; PREFIX_BYTES];
        file.read_exact_at(&mut summary, 0)?;
        let page_count = word(&summary, 2);
        if !summary.starts_with(&MAGIC)
            || page_count >= (disk_bytes - PREFIX_BYTES as u64) / WORD_BYTES as u64
        {
            return Ok(None);
        }
        summary.resize(PREFIX_BYTES + (page_count as usize + 1) * WORD_BYTES, 0);
        file.read_exact_at(&mut summary[PREFIX_BYTES..], PREFIX_BYTES as u64)?;
        let Some(content) = without_checksum(0, &summary) else {
            return Ok(None);
        };
        let pages = (0..page_count as usize).map(|slot| word(&content[PREFIX_BYTES..], slot) as u32);
        Ok(Some(Self {
            file: file.clone(),
            disk_bytes,
            original_bytes: word(content, 1),
            indexed_pages: pages.collect(),
            frame_table_offset: summary.len() as u64,
            last_frame: Mutex::default(),
        }))
    }

    /// Decompresses a frame into `out`, which has its original length. Returns whether the frame is intact.
    fn read_frame(&self, number: u64, out: &mut [u8]) -> io::Result<bool> {
        let mut bounds = [0; 2 * WORD_BYTES];
        let bounds_offset = self.frame_table_offset + number * WORD_BYTES as u64;
        if bounds_offset + bounds.len() as u64 > self.disk_bytes {
            return Ok(false);
        }
        self.file.read_exact_at(&mut bounds, bounds_offset)?;
        let (start, end) = (word(&bounds, 0), word(&bounds, 1));
        if start >= end || end > self.disk_bytes {
            return Ok(false);
        }
        let mut stored = vec![0; (end - start) as usize];
        self.file.read_exact_at(&mut stored, start)?;
        let Some(compressed) = without_checksum(number, &stored) else {
            return Ok(false);
        };
        let length = lz4_flex::block::decompress_into(compressed, out).ok();
        Ok(length == Some(out.len()))
    }
}

impl StorageFile for CompactFile {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        if offset + buffer.len() as u64 > self.original_bytes {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let mut frame = self.last_frame.lock().unwrap_or_else(PoisonError::into_inner);
        let mut copied = 0;
        while copied < buffer.len() {
            let position = offset + copied as u64;
            let number = position / FRAME_BYTES;
            if frame.number != Some(number) {
                frame.number = None;
                frame.bytes = vec![0; frame_length(self.original_bytes, number)];
                if !self.read_frame(number, &mut frame.bytes)? {
                    frame.bytes.fill(DAMAGE_FILL);
                }
                frame.number = Some(number);
            }
            let available = &frame.bytes[(position % FRAME_BYTES) as usize..];
            let length = available.len().min(buffer.len() - copied);
            buffer[copied..copied + length].copy_from_slice(&available[..length]);
            copied += length;
        }
        Ok(())
    }

    fn write_all_at(&self, _: &[u8], _: u64) -> io::Result<()> {
        Err(read_only_error())
    }

    fn sync_data(&self) -> io::Result<()> {
        Err(read_only_error())
    }

    fn length(&self) -> io::Result<u64> {
        Ok(self.original_bytes)
    }

    fn set_length(&self, _: u64) -> io::Result<()> {
        Err(read_only_error())
    }
}

/// Writes the compacted form of `original` to the empty file `target`, and syncs it.
pub(super) fn write(
    original: &dyn StorageFile,
    indexed_pages: &[u32],
    target: &dyn StorageFile,
) -> io::Result<()> {
    let original_bytes = original.length()?;
    let frame_count = original_bytes.div_ceil(FRAME_BYTES);
    let mut front = MAGIC.to_vec();
    front.extend(original_bytes.to_le_bytes());
    front.extend((indexed_pages.len() as u64).to_le_bytes());
    front.extend(
        indexed_pages
            .iter()
            .flat_map(|&page| u64::from(page).to_le_bytes()),
    );
    let summary_checksum = checksum(0, &front);
    front.extend(summary_checksum);

    let mut piece_offset = front.len() as u64 + (frame_count + 1) * WORD_BYTES as u64;
    let mut piece: Vec<u8> = Vec::new();
    front.extend(piece_offset.to_le_bytes());
    for number in 0..frame_count {
        if piece.len() >= PIECE_BYTES {
            target.write_all_at(&piece, piece_offset)?;
            target.sync_data()?;
            piece_offset += piece.len() as u64;
            piece.clear();
        }
        let mut frame = vec![0; frame_length(original_bytes, number)];
        original.read_exact_at(&mut frame, number * FRAME_BYTES)?;
        let compressed = lz4_flex::block::compress(&frame);
        piece.extend_from_slice(&compressed);
        piece.extend(checksum(number, &compressed));
        front.extend((piece_offset + piece.len() as u64).to_le_bytes());
    }
    // The length tells the two formats apart, which saves a read whenever a plain segment is opened.
    if (piece_offset + piece.len() as u64).is_multiple_of(PAGE_BYTES) {
        piece.push(0);
    }
    target.write_all_at(&piece, piece_offset)?;
    target.write_all_at(&front, 0)?;
    target.sync_data()
}

fn frame_length(original_bytes: u64, number: u64) -> usize {
    FRAME_BYTES.min(original_bytes - number * FRAME_BYTES) as usize
}

fn word(bytes: &[u8], index: usize) -> u64 {
    u64::from_le_bytes(
        *bytes[index * WORD_BYTES..]
            .first_chunk()
            .expect("the word was read"),
    )
}

fn checksum(frame_number: u64, bytes: &[u8]) -> [u8; WORD_BYTES] {
    let mut context = Context::new(&SHA256);
    context.update(&frame_number.to_le_bytes());
    context.update(bytes);
    let digest = context.finish();
    *digest.as_ref().first_chunk().expect("SHA-256 gives 32 bytes")
}

/// Strips the checksum at the end of `bytes`, if it is correct.
fn without_checksum(frame_number: u64, bytes: &[u8]) -> Option<&[u8]> {
    let (content, stored) = bytes.split_last_chunk::<WORD_BYTES>()?;
    (checksum(frame_number, content) == *stored).then_some(content)
}

fn read_only_error() -> io::Error {
    io::Error::other("a compacted segment is read-only")
}
