//! Streams a snapshot to and from its file, with one chunk in memory. No byte is returned before it is authenticated.

use super::{HEADER_BYTES, file_key, parse_header};
use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::Arc;
use storage::{DataKey, KeyRing, NONCE_BYTES, Nonce, Storage, StorageFile, TAG_BYTES};

const CHUNK_BYTES: usize = 1 << 20;
/// A chunk's length and tag.
const PREFIX_BYTES: usize = 4 + TAG_BYTES;
/// Syncing in steps keeps a large snapshot from delaying the journal's own syncs.
const CHUNKS_PER_SYNC: usize = 32;

/// A snapshot file, and the position of its next chunk.
struct ChunkFile {
    file: Arc<dyn StorageFile>,
    header: [u8; HEADER_BYTES],
    key: DataKey,
    offset: u64,
    number: usize,
}

impl ChunkFile {
    fn new(file: Arc<dyn StorageFile>, header: [u8; HEADER_BYTES], key: DataKey) -> Self {
        Self {
            file,
            header,
            key,
            offset: HEADER_BYTES as u64,
            number: 0,
        }
    }

    /// Encrypts `chunk` in place and appends it.
    fn write_chunk(&mut self, chunk: &mut [u8], is_last: bool) -> io::Result<()> {
        let tag = self
            .key
            .encrypt(nonce(self.number), &associated_data(&self.header, is_last), chunk);
        let mut prefix = [0; PREFIX_BYTES];
        prefix[..4].copy_from_slice(&(chunk.len() as u32).to_le_bytes());
        prefix[4..].copy_from_slice(&tag);
        self.file.write_all_at(&prefix, self.offset)?;
        self.file.write_all_at(chunk, self.offset + PREFIX_BYTES as u64)?;
        self.offset += (PREFIX_BYTES + chunk.len()) as u64;
        self.number += 1;
        if is_last || self.number.is_multiple_of(CHUNKS_PER_SYNC) {
            self.file.sync_data()?;
        }
        Ok(())
    }

    /// Returns the next chunk's plaintext, which is empty after the last chunk.
    fn read_chunk(&mut self) -> io::Result<Vec<u8>> {
        let file_bytes = self.file.length()?;
        if self.number > 0 && self.offset == file_bytes {
            return Ok(Vec::new());
        }
        let mut prefix = [0_u8; PREFIX_BYTES];
        self.file.read_exact_at(&mut prefix, self.offset)?;
        let length = u32::from_le_bytes(prefix[..4].try_into().expect("the slice has 4 bytes")) as usize;
        let tag: [u8; TAG_BYTES] = prefix[4..].try_into().expect("the tag follows the length");
        if length > CHUNK_BYTES {
            return Err(io::Error::other("a chunk is too long"));
        }
        let mut chunk = vec![0; length];
        self.file
            .read_exact_at(&mut chunk, self.offset + PREFIX_BYTES as u64)?;
        let end = self.offset + (PREFIX_BYTES + length) as u64;
        let associated = associated_data(&self.header, end == file_bytes);
        self.key
            .decrypt(nonce(self.number), &associated, &mut chunk, &tag)
            .map_err(io::Error::other)?;
        self.offset = end;
        self.number += 1;
        Ok(chunk)
    }
}

/// Encrypts what is written to it. It must be dropped after an error.
pub(super) struct ChunkWriter {
    file: ChunkFile,
    chunk: Vec<u8>,
}

impl ChunkWriter {
    pub(super) fn new(
        file: Arc<dyn StorageFile>,
        header: [u8; HEADER_BYTES],
        key: DataKey,
    ) -> io::Result<Self> {
        file.write_all_at(&header, 0)?;
        Ok(Self {
            file: ChunkFile::new(file, header, key),
            chunk: Vec::new(),
        })
    }

    /// Writes the last chunk and syncs the file.
    pub(super) fn finish(mut self) -> io::Result<()> {
        self.file.write_chunk(&mut self.chunk, true)
    }
}

impl Write for ChunkWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        // Only a further byte shows that a full chunk is not the last.
        if self.chunk.len() == CHUNK_BYTES && !bytes.is_empty() {
            self.file.write_chunk(&mut self.chunk, false)?;
            self.chunk.clear();
        }
        let count = bytes.len().min(CHUNK_BYTES - self.chunk.len());
        self.chunk.extend_from_slice(&bytes[..count]);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Reads a snapshot's plaintext.
pub(super) struct ChunkReader {
    file: ChunkFile,
    chunk: io::Cursor<Vec<u8>>,
    /// Why a read failed. The decoders report every such failure as a truncation.
    pub(super) failure: Option<String>,
}

impl ChunkReader {
    pub(super) fn open(storage: &dyn Storage, path: &Path, keys: &KeyRing) -> io::Result<Self> {
        let file = storage.open(path)?;
        let mut header = [0; HEADER_BYTES];
        file.read_exact_at(&mut header, 0)?;
        let (_, key_id, salt) = parse_header(&header).map_err(io::Error::other)?;
        let data_key = keys.get(key_id).map_err(io::Error::other)?;
        Ok(Self {
            file: ChunkFile::new(file, header, file_key(&data_key, &salt)),
            chunk: io::Cursor::default(),
            failure: None,
        })
    }

    /// Authenticates the whole file.
    pub(super) fn ends_intact(mut self) -> bool {
        io::copy(&mut self, &mut io::sink()).is_ok()
    }
}

impl Read for ChunkReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.chunk.position() == self.chunk.get_ref().len() as u64 {
            let chunk = self.file.read_chunk();
            self.failure = chunk.as_ref().err().map(ToString::to_string);
            self.chunk = io::Cursor::new(chunk?);
        }
        self.chunk.read(buffer)
    }
}

fn nonce(chunk: usize) -> Nonce {
    let mut nonce = [0; NONCE_BYTES];
    nonce[..8].copy_from_slice(&(chunk as u64).to_le_bytes());
    nonce
}

fn associated_data(header: &[u8; HEADER_BYTES], is_last_chunk: bool) -> [u8; HEADER_BYTES + 1] {
    let mut bytes = [u8::from(is_last_chunk); HEADER_BYTES + 1];
    bytes[..HEADER_BYTES].copy_from_slice(header);
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::snapshots::{SnapshotPosition, encode_header};
    use ledger::{Height, RowNumber};
    use storage::{FileSystem, KeyId};

    #[test]
    fn any_length_is_read_back_and_a_missing_last_chunk_is_detected() {
        let directory = tempfile::tempdir().unwrap();
        let keys = KeyRing::new(DataKey::new(KeyId(1), [7; 32]));
        let position = SnapshotPosition {
            height: Height(1),
            hash: [1; 32],
            next_row: RowNumber(0),
        };
        let header: [u8; HEADER_BYTES] = encode_header(KeyId(1), position, 1, [2; 16]).try_into().unwrap();
        for length in [1, CHUNK_BYTES, CHUNK_BYTES + 1, 2 * CHUNK_BYTES] {
            let path = directory.path().join(length.to_string());
            let plaintext: Vec<u8> = (0..length).map(|at| (at % 251) as u8).collect();
            let file = FileSystem.create(&path).unwrap();
            let mut writer =
                ChunkWriter::new(file.clone(), header, file_key(&keys.current(), &[2; 16])).unwrap();
            writer.write_all(&plaintext).unwrap();
            writer.finish().unwrap();
            let open = || ChunkReader::open(&FileSystem, &path, &keys).unwrap();
            let mut read_back = Vec::new();
            open().read_to_end(&mut read_back).unwrap();
            assert!(read_back == plaintext && open().ends_intact(), "{length} bytes");
            let last_chunk_at = HEADER_BYTES + (length - 1) / CHUNK_BYTES * (PREFIX_BYTES + CHUNK_BYTES);
            file.set_length(last_chunk_at as u64).unwrap();
            assert!(!open().ends_intact(), "{length} bytes");
        }
    }
}
