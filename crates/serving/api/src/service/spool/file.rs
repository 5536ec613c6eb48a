//! The file of a spool. It has no name, and its key exists only in memory, so neither outlives the request.

use budget::{Pool, Reservation};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::sync::OnceLock;
use storage::{DataKey, FileSystem, KeyId, NONCE_BYTES, Nonce, Storage as _, TAG_BYTES};

static DIRECTORY: OnceLock<SpoolDirectory> = OnceLock::new();

/// Where the bodies go that do not fit into memory.
pub struct SpoolDirectory {
    pub path: PathBuf,
    /// The free space that they leave to the journal and the index.
    pub free_bytes_min: u64,
    /// Each open file takes one unit.
    pub descriptors: Pool,
}

impl SpoolDirectory {
    /// Sets the directory of this process, unless it has one.
    pub fn install(self) {
        DIRECTORY.get_or_init(|| self);
    }
}

pub(super) struct SpoolFile {
    file: File,
    length: u64,
    key: DataKey,
    _descriptor: Reservation,
}

pub(super) struct StoredChunk {
    offset: u64,
    length: usize,
    tag: [u8; TAG_BYTES],
}

fn nonce(offset: u64) -> Nonce {
    let mut nonce = [0; NONCE_BYTES];
    nonce[..8].copy_from_slice(&offset.to_le_bytes());
    nonce
}

impl SpoolFile {
    pub fn create() -> Option<Box<Self>> {
        let directory = DIRECTORY.get()?;
        Some(Box::new(Self {
            _descriptor: directory.descriptors.try_reserve(1)?,
            file: tempfile::tempfile_in(&directory.path).ok()?,
            length: 0,
            key: DataKey::generate(KeyId(1)),
        }))
    }

    /// Returns `None` if the disk has no room, or fails.
    pub fn append(&mut self, bytes: &[u8]) -> Option<StoredChunk> {
        let directory = DIRECTORY.get()?;
        if FileSystem.available_bytes(&directory.path).ok()? < directory.free_bytes_min {
            return None;
        }
        let (offset, mut encrypted) = (self.length, bytes.to_vec());
        // Even a failed write uses up its offset, which is its nonce.
        self.length += bytes.len() as u64;
        let tag = self.key.encrypt(nonce(offset), &[], &mut encrypted);
        self.file.write_all_at(&encrypted, offset).ok()?;
        Some(StoredChunk {
            offset,
            length: bytes.len(),
            tag,
        })
    }

    pub fn read(&self, chunk: &StoredChunk) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; chunk.length];
        self.file.read_exact_at(&mut bytes, chunk.offset)?;
        let decrypted = self.key.decrypt(nonce(chunk.offset), &[], &mut bytes, &chunk.tag);
        decrypted.map_err(|_| io::Error::other("a temporary file is damaged"))?;
        Ok(bytes)
    }
}
