//! Splits an encrypted block into rows small enough to be stored inline, and reassembles it. This module is
//! pure.
//!
//! Invariant: reassembly fails unless the rows are complete, in order and from one block.

use journal::{BODY_BYTES_MAX, BlockHash, Damage, EncryptedBlock, HEADER_BYTES, Header, ShardId, WriterId};
use ledger::Height;

/// The size of every chunk but the last. One such row fits in an 8 KiB page, so it is never moved out of line
/// (TOAST).
pub const CHUNK_BYTES: usize = 8_000;
/// The size of the prefix before the encrypted block in chunk 0.
pub(crate) const PREFIX_BYTES: usize = 48;
/// The most chunks per block, because the `chunk` column is a smallint.
pub(crate) const CHUNKS_MAX: usize = i16::MAX as usize + 1;
/// The maximum draft size: 262 MB minus the headers.
pub const DRAFT_BYTES_MAX: usize = CHUNKS_MAX * CHUNK_BYTES - PREFIX_BYTES - HEADER_BYTES;

const MAGIC: [u8; 8] = *b"SHQCHNK1";

/// Whether a block body of this size can be stored.
pub(crate) fn fits_in_block(body_bytes: usize) -> bool {
    body_bytes <= DRAFT_BYTES_MAX.min(BODY_BYTES_MAX)
}

/// Fills in the prefix of a buffer that holds [`PREFIX_BYTES`] bytes followed by an encrypted block. The
/// chunks are then `buffer.chunks(CHUNK_BYTES)`. Returns their number.
pub(crate) fn write_prefix(buffer: &mut [u8], hash: BlockHash) -> usize {
    let count = buffer.len().div_ceil(CHUNK_BYTES);
    assert!(
        (1..=CHUNKS_MAX).contains(&count),
        "the block fits in the maximum number of chunks"
    );
    let total_bytes = buffer.len() as u32;
    buffer[..8].copy_from_slice(&MAGIC);
    buffer[8..12].copy_from_slice(&(count as u32).to_le_bytes());
    buffer[12..16].copy_from_slice(&total_bytes.to_le_bytes());
    buffer[16..48].copy_from_slice(&hash.0);
    count
}

/// One row of the journal table.
#[derive(Clone, Debug)]
pub(crate) struct ChunkRow {
    pub(crate) height: Height,
    pub(crate) chunk: i16,
    pub(crate) epoch: u64,
    pub(crate) writer: WriterId,
    pub(crate) bytes: Vec<u8>,
}

/// The rows in which a block would be stored.
pub(crate) fn split(block: EncryptedBlock) -> Vec<ChunkRow> {
    let mut buffer = [&[0; PREFIX_BYTES][..], &block.bytes[..]].concat();
    write_prefix(&mut buffer, block.header.hash);
    let chunks = buffer.chunks(CHUNK_BYTES).enumerate();
    chunks
        .map(|(number, bytes)| ChunkRow {
            height: block.header.height,
            chunk: number as i16,
            epoch: block.header.epoch,
            writer: block.header.writer,
            bytes: bytes.to_vec(),
        })
        .collect()
}

/// The number of chunks in a block, read from its first row.
pub(crate) fn chunk_count(first_row: &ChunkRow) -> Result<usize, Damage> {
    let magic = first_row.bytes.get(..8).ok_or(Damage::Truncated)?;
    if magic != MAGIC {
        return Err(Damage::InconsistentParts(
            "the first chunk has the wrong magic bytes",
        ));
    }
    let count = first_row.bytes.get(8..12).and_then(|bytes| bytes.first_chunk());
    Ok(u32::from_le_bytes(*count.ok_or(Damage::Truncated)?) as usize)
}

/// Reassembles a block's header and ciphertext from all of its rows. The total length, the header and the tag
/// would also reveal a missing chunk; the count is checked to give a clearer message.
pub(crate) fn reassemble(
    shard: ShardId,
    height: Height,
    rows: &[ChunkRow],
) -> Result<(Header, Vec<u8>), Damage> {
    let first_row = rows.first().ok_or(Damage::Hole)?;
    if chunk_count(first_row)? != rows.len() {
        return Err(Damage::InconsistentParts("the number of chunks is wrong"));
    }
    for (i, row) in rows.iter().enumerate() {
        let is_last = i + 1 == rows.len();
        let is_valid = row.height == height
            && row.chunk as usize == i
            && row.epoch == first_row.epoch
            && row.writer == first_row.writer
            && (is_last || row.bytes.len() == CHUNK_BYTES);
        if !is_valid {
            return Err(Damage::InconsistentParts(
                "a chunk's position, term or length does not match its block",
            ));
        }
    }
    let total_bytes: usize = rows.iter().map(|row| row.bytes.len()).sum();
    let prefix: &[u8; PREFIX_BYTES] = first_row.bytes.first_chunk().ok_or(Damage::Truncated)?;
    if prefix[12..16] != (total_bytes as u32).to_le_bytes() {
        return Err(Damage::Truncated);
    }
    let mut encrypted = Vec::with_capacity(total_bytes);
    for row in rows {
        encrypted.extend_from_slice(&row.bytes);
    }
    let header = Header::decode(&encrypted[PREFIX_BYTES..])?;
    check_header(&header, shard, height, first_row, prefix)?;
    let ciphertext = encrypted.split_off(PREFIX_BYTES + HEADER_BYTES);
    Ok((header, ciphertext))
}

fn check_header(
    header: &Header,
    shard: ShardId,
    height: Height,
    first_row: &ChunkRow,
    prefix: &[u8; PREFIX_BYTES],
) -> Result<(), Damage> {
    if header.shard != shard {
        return Err(Damage::WrongShard(header.shard.0));
    }
    if header.height != height {
        return Err(Damage::WrongHeight(header.height));
    }
    if (header.epoch, header.writer) != (first_row.epoch, first_row.writer) {
        return Err(Damage::InconsistentParts(
            "the term in the rows differs from the term in the block header",
        ));
    }
    if header.hash.0 != prefix[16..] {
        return Err(Damage::HashMismatch);
    }
    if header.body_bytes as usize > BODY_BYTES_MAX {
        return Err(Damage::CorruptHeader);
    }
    Ok(())
}
