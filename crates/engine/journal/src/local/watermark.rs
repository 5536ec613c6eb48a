//! The watermark: a small file next to the segments that records the last acknowledged height.
//!
//! It is written after each append but not synced, so it survives a process crash but not always a machine
//! crash. It can lag the journal but is never ahead of it. Recovery uses it to avoid mistaking a damaged,
//! acknowledged last block for a torn write. The file holds two records and each write replaces the older
//! one, so a partial write leaves one valid record and does not prevent the next start.

use super::segment::io_error;
use crate::JournalError;
use aws_lc_rs::digest::{SHA256, digest};
use ledger::Height;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::{Storage, StorageFile};

const MAGIC: [u8; 8] = *b"SHQDURA1";
const RECORD_BYTES: usize = 24;
const RECORD_COUNT: usize = 2;

pub(crate) struct Watermark {
    pub(crate) path: PathBuf,
    file: Arc<dyn StorageFile>,
    /// The index of the record to write next.
    next_slot: usize,
}

/// Reads the watermark. Returns `None` if the file does not exist.
pub(crate) fn read(storage: &dyn Storage, directory: &Path) -> Result<Option<Height>, JournalError> {
    let path = directory.join("durable");
    if !storage
        .exists(&path)
        .map_err(|source| io_error("check for", &path, source))?
    {
        return Ok(None);
    }
    let bytes = storage
        .read(&path)
        .map_err(|source| io_error("read", &path, source))?;
    match latest_record(&bytes) {
        Some((height, _)) => Ok(Some(height)),
        None => Err(JournalError::DamagedWatermark { file: path }),
    }
}

impl Watermark {
    /// Opens the file, first creating it durably with `height` if it does not exist.
    pub(crate) fn open(
        storage: &dyn Storage,
        directory: &Path,
        height: Height,
    ) -> Result<Self, JournalError> {
        let path = directory.join("durable");
        let error = |action| {
            let path = path.clone();
            move |source| JournalError::Io { action, path, source }
        };
        if !storage.exists(&path).map_err(error("check for"))? {
            let both_records = [encode(height); RECORD_COUNT].concat();
            storage.replace(&path, &both_records).map_err(error("create"))?;
        }
        let bytes = storage.read(&path).map_err(error("read"))?;
        let (_, newest_slot) =
            latest_record(&bytes).ok_or_else(|| JournalError::DamagedWatermark { file: path.clone() })?;
        let file = storage.open(&path).map_err(error("open"))?;
        Ok(Self {
            path,
            file,
            next_slot: (newest_slot + 1) % RECORD_COUNT,
        })
    }

    /// Records that `height` is durable. After a failure the previous record stays valid, and the next write
    /// retries the same slot.
    pub(crate) fn write(&mut self, height: Height) -> io::Result<()> {
        self.file
            .write_all_at(&encode(height), (self.next_slot * RECORD_BYTES) as u64)?;
        self.next_slot = (self.next_slot + 1) % RECORD_COUNT;
        Ok(())
    }
}

/// Returns the greatest valid height and the index of its record.
fn latest_record(bytes: &[u8]) -> Option<(Height, usize)> {
    let records = bytes
        .as_chunks::<RECORD_BYTES>()
        .0
        .iter()
        .take(RECORD_COUNT)
        .enumerate();
    records
        .filter_map(|(slot, record)| Some((decode(record)?, slot)))
        .max()
}

fn encode(height: Height) -> [u8; RECORD_BYTES] {
    let mut bytes = [0; RECORD_BYTES];
    bytes[..8].copy_from_slice(&MAGIC);
    bytes[8..16].copy_from_slice(&height.0.to_le_bytes());
    let checksum = digest(&SHA256, &bytes[..16]);
    bytes[16..].copy_from_slice(&checksum.as_ref()[..8]);
    bytes
}

fn decode(bytes: &[u8]) -> Option<Height> {
    let bytes: [u8; RECORD_BYTES] = bytes.try_into().ok()?;
    let height = Height(u64::from_le_bytes(bytes[8..16].try_into().ok()?));
    (encode(height) == bytes).then_some(height)
}
