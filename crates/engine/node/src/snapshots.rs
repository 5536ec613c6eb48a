//! State snapshot files, which bound the restart time.
//!
//! A snapshot is derived from the journal and may be deleted at any time. Every byte is authenticated. A
//! snapshot that cannot be loaded is skipped with an ERROR in the log, and replay starts from an earlier
//! point.
//!
//! File: `magic (8) · format version u32 · key id u32 · height u64 · block hash (32) · rows u64 ·
//! rules version u32 · salt (16)`, little endian, then chunks of at most 1 MiB, each
//! `length u32 · tag (16) · ciphertext`. The key is derived from the salt and the nonce is the chunk number.
//! The header and a last-chunk flag are associated data.

mod chunks;
mod policy;

pub use policy::{SnapshotMark, SnapshotPolicy};

use crate::NodeError;
use chunks::{ChunkReader, ChunkWriter};
use history::Position;
use ledger::{Height, RowNumber};
use state::{Snapshot, State};
use std::io;
use std::path::{Path, PathBuf};
use storage::{DataKey, KeyId, KeyRing, Storage};

const MAGIC: &[u8; 8] = b"SHQSNAP\0";
const FORMAT_VERSION: u32 = 1;
const HEADER_BYTES: usize = 8 + 4 + 4 + 8 + 32 + 8 + 4 + 16;
/// The minimum number of snapshots to retain, because history may be behind the newest one.
const RETAINED_MIN: usize = 3;

/// The block at which a snapshot was taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotPosition {
    /// The block's height.
    pub height: Height,
    /// The block's hash.
    pub hash: [u8; 32],
    /// Next row of history.
    pub next_row: RowNumber,
}

impl SnapshotPosition {
    /// Whether history that is durable up to the given position covers this snapshot. Comparing rows is not
    /// enough, because a block may add no rows.
    #[must_use]
    pub fn is_within(self, history: Position) -> bool {
        self.next_row <= history.next_row && self.height <= history.height
    }
}

/// Writes a snapshot durably.
pub fn write(
    storage: &dyn Storage,
    directory: &Path,
    keys: &KeyRing,
    position: SnapshotPosition,
    snapshot: &Snapshot,
) -> Result<(), NodeError> {
    let mut salt = [0; 16];
    aws_lc_rs::rand::fill(&mut salt).expect("the system's random generator works");
    let data_key = keys.current();
    let header = encode_header(data_key.id(), position, snapshot.rules_version(), salt);
    let header: [u8; HEADER_BYTES] = header[..].try_into().expect("the header has a fixed length");
    let path = directory.join(file_name(position.height));
    let temporary = path.with_extension("tmp");
    remove(storage, &temporary)?;
    let written = storage.create(&temporary).and_then(|file| {
        let mut chunks = ChunkWriter::new(file, header, file_key(&data_key, &salt))?;
        snapshot.encode(&mut chunks)?;
        chunks.finish()
    });
    if written.is_err() {
        // Report the first error. If the removal fails, the next start removes the file.
        let _ = storage.remove(&temporary);
    }
    written
        .and_then(|()| storage.commit_temporary(&temporary, &path))
        .map_err(|source| NodeError::File { path, source })
}

/// Removes partial snapshot files left by a crash.
pub fn remove_unfinished(storage: &dyn Storage, directory: &Path) -> Result<(), NodeError> {
    let file_names = storage.list(directory).map_err(|source| NodeError::File {
        path: directory.to_owned(),
        source,
    })?;
    for name in file_names.iter().filter(|name| name.ends_with(".tmp")) {
        remove(storage, &directory.join(name))?;
    }
    Ok(())
}

/// Removes the snapshots that, according to `contradicts`, definitely do not match the journal. Snapshots
/// with an unreadable header are left alone.
pub fn remove_contradicted(
    storage: &dyn Storage,
    directory: &Path,
    mut contradicts: impl FnMut(SnapshotPosition) -> bool,
) -> Result<(), NodeError> {
    for path in list_snapshots(storage, directory)? {
        let Ok(position) = read_position(storage, &path) else {
            continue;
        };
        if contradicts(position) {
            tracing::warn!(code = "NOD-0025", file = %path.display(), "removing a snapshot that does not match the journal");
            remove(storage, &path)?;
        }
    }
    Ok(())
}

/// Removes obsolete snapshots after one was written at `newest`. Snapshots above that height belong to blocks
/// that are no longer in the journal and would displace usable ones. The snapshot that recovery would use now
/// is always kept, because newer ones may be corrupt or ahead of the durable `history`.
pub fn prune(
    storage: &dyn Storage,
    directory: &Path,
    keys: &KeyRing,
    newest: Height,
    history: Position,
) -> Result<(), NodeError> {
    let mut paths = list_snapshots(storage, directory)?;
    let newest_path = directory.join(file_name(newest));
    let first_newer = paths.partition_point(|path| *path <= newest_path);
    for path in paths.drain(first_newer..) {
        remove(storage, &path)?;
    }
    let surplus = paths.len().saturating_sub(RETAINED_MIN);
    if surplus == 0 {
        return Ok(());
    }
    let is_usable = |path: &PathBuf| {
        read_position(storage, path).is_ok_and(|position| position.is_within(history))
            && ChunkReader::open(storage, path, keys).is_ok_and(ChunkReader::ends_intact)
    };
    let recovery_index = paths.iter().rposition(is_usable);
    for (index, path) in paths[..surplus].iter().enumerate() {
        if recovery_index != Some(index) {
            remove(storage, path)?;
        }
    }
    Ok(())
}

/// The position and path of the newest snapshot that `history` covers.
pub fn newest_within(
    storage: &dyn Storage,
    directory: &Path,
    history: Position,
) -> Result<Option<(SnapshotPosition, PathBuf)>, NodeError> {
    let found = list_snapshots(storage, directory)?
        .into_iter()
        .rev()
        .find_map(|path| {
            let position = read_position(storage, &path).ok()?;
            position.is_within(history).then_some((position, path))
        });
    Ok(found)
}

/// Reads a snapshot's position from its header only.
fn read_position(storage: &dyn Storage, path: &Path) -> Result<SnapshotPosition, String> {
    let mut header = [0; HEADER_BYTES];
    let read = storage
        .open(path)
        .and_then(|file| file.read_exact_at(&mut header, 0));
    read.map_err(|error| error.to_string())?;
    parse_header(&header).map(|(position, ..)| position)
}

/// Loads the newest snapshot that is readable and that `accept` approves.
pub fn load_newest(
    storage: &dyn Storage,
    directory: &Path,
    keys: &KeyRing,
    hash_seed: u64,
    mut accept: impl FnMut(SnapshotPosition) -> bool,
) -> Result<Option<(SnapshotPosition, State)>, NodeError> {
    for path in list_snapshots(storage, directory)?.into_iter().rev() {
        match load(storage, &path, keys, hash_seed, &mut accept) {
            Ok(Some(found)) => return Ok(Some(found)),
            Ok(None) => {}
            Err(reason) => {
                tracing::error!(code = "NOD-0014", file = %path.display(), reason, "cannot load a snapshot; skipping it");
            }
        }
    }
    Ok(None)
}

fn load(
    storage: &dyn Storage,
    path: &Path,
    keys: &KeyRing,
    hash_seed: u64,
    accept: &mut impl FnMut(SnapshotPosition) -> bool,
) -> Result<Option<(SnapshotPosition, State)>, String> {
    let position = read_position(storage, path)?;
    if !accept(position) {
        return Ok(None);
    }
    let mut chunks = ChunkReader::open(storage, path, keys).map_err(|error| error.to_string())?;
    let restored = State::restore_from(&mut chunks, hash_seed);
    let state = restored.map_err(|error| chunks.failure.unwrap_or_else(|| error.to_string()))?;
    if state.ledger().rows() != position.next_row {
        return Err("the snapshot's row count differs from its header".to_owned());
    }
    Ok(Some((position, state)))
}

fn list_snapshots(storage: &dyn Storage, directory: &Path) -> Result<Vec<PathBuf>, NodeError> {
    let names = storage.list(directory).map_err(|source| NodeError::File {
        path: directory.to_owned(),
        source,
    })?;
    let snapshots = names
        .into_iter()
        .filter(|name| name.starts_with("snapshot-") && name.ends_with(".bin"));
    Ok(snapshots.map(|name| directory.join(name)).collect())
}

fn remove(storage: &dyn Storage, path: &Path) -> Result<(), NodeError> {
    match storage.remove(path) {
        Err(source) if source.kind() != io::ErrorKind::NotFound => Err(NodeError::File {
            path: path.to_owned(),
            source,
        }),
        _ => Ok(()),
    }
}

fn file_name(height: Height) -> String {
    format!("snapshot-{:020}.bin", height.0)
}

fn encode_header(key_id: KeyId, position: SnapshotPosition, rules_version: u32, salt: [u8; 16]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(HEADER_BYTES);
    bytes.extend_from_slice(MAGIC);
    bytes.extend_from_slice(&FORMAT_VERSION.to_le_bytes());
    bytes.extend_from_slice(&key_id.0.to_le_bytes());
    bytes.extend_from_slice(&position.height.0.to_le_bytes());
    bytes.extend_from_slice(&position.hash);
    bytes.extend_from_slice(&position.next_row.0.to_le_bytes());
    bytes.extend_from_slice(&rules_version.to_le_bytes());
    bytes.extend_from_slice(&salt);
    bytes
}

fn parse_header(header: &[u8; HEADER_BYTES]) -> Result<(SnapshotPosition, KeyId, [u8; 16]), String> {
    let read_u32 =
        |at: usize| u32::from_le_bytes(header[at..at + 4].try_into().expect("the slice has 4 bytes"));
    let read_u64 =
        |at: usize| u64::from_le_bytes(header[at..at + 8].try_into().expect("the slice has 8 bytes"));
    if header[..8] != *MAGIC {
        return Err("the file is not a snapshot".to_owned());
    }
    if read_u32(8) != FORMAT_VERSION {
        return Err(format!(
            "the snapshot has format version {}; this binary supports {FORMAT_VERSION}",
            read_u32(8)
        ));
    }
    if read_u32(64) > ledger::RULES_VERSION {
        return Err(format!(
            "the snapshot has rules version {}; this binary supports up to {}",
            read_u32(64),
            ledger::RULES_VERSION
        ));
    }
    let hash = header[24..56].try_into().expect("the hash has 32 bytes");
    let position = SnapshotPosition {
        height: Height(read_u64(16)),
        hash,
        next_row: RowNumber(read_u64(56)),
    };
    Ok((
        position,
        KeyId(read_u32(12)),
        header[68..84].try_into().expect("the salt has 16 bytes"),
    ))
}

fn file_key(key: &DataKey, salt: &[u8; 16]) -> DataKey {
    let mut purpose = b"snapshot ".to_vec();
    purpose.extend_from_slice(salt);
    key.derive(&purpose)
}

#[cfg(test)]
mod tests {
    use super::*;
    use faulty_storage::FaultyStorage;

    fn position_at(height: u64) -> SnapshotPosition {
        SnapshotPosition {
            height: Height(height),
            hash: [height as u8; 32],
            next_row: RowNumber(0),
        }
    }

    fn keys() -> KeyRing {
        KeyRing::new(DataKey::new(KeyId(1), [7; 32]))
    }

    fn history_at(height: u64) -> Position {
        Position {
            height: Height(height),
            ..Position::default()
        }
    }

    fn with_snapshots(heights: impl IntoIterator<Item = u64>) -> (FaultyStorage, &'static Path) {
        let (storage, directory) = (FaultyStorage::new(3), Path::new("/snapshots"));
        storage.create_directory(directory).unwrap();
        let snapshot = State::with_hash_seed(1).snapshot();
        for height in heights {
            write(&storage, directory, &keys(), position_at(height), &snapshot).unwrap();
            prune(&storage, directory, &keys(), Height(height), history_at(height)).unwrap();
        }
        (storage, directory)
    }

    fn file_names(heights: &[u64]) -> Vec<String> {
        heights.iter().map(|height| file_name(Height(*height))).collect()
    }

    #[test]
    fn prune_keeps_the_newest_and_drops_those_from_abandoned_heights() {
        let (storage, directory) = with_snapshots(1..=5);
        assert_eq!(storage.list(directory).unwrap(), file_names(&[3, 4, 5]));
        let (storage, directory) = with_snapshots([10, 20, 30, 15, 16]);
        assert_eq!(storage.list(directory).unwrap(), file_names(&[10, 15, 16]));
    }

    #[test]
    fn prune_keeps_the_newest_usable_snapshot() {
        let (storage, directory) = with_snapshots(1..=3);
        let snapshot = State::with_hash_seed(1).snapshot();
        storage
            .replace(&directory.join(file_name(Height(3))), b"short")
            .unwrap();
        for height in 4..=7 {
            write(&storage, directory, &keys(), position_at(height), &snapshot).unwrap();
            prune(&storage, directory, &keys(), Height(height), history_at(3)).unwrap();
        }
        assert_eq!(storage.list(directory).unwrap(), file_names(&[2, 5, 6, 7]));
        prune(&storage, directory, &keys(), Height(7), history_at(5)).unwrap();
        assert_eq!(storage.list(directory).unwrap(), file_names(&[5, 6, 7]));
    }

    #[test]
    fn only_readable_snapshots_that_contradict_the_journal_are_removed() {
        let (storage, directory) = with_snapshots([1, 2, 3]);
        let unreadable = directory.join(file_name(Height(4)));
        storage.replace(&unreadable, b"short").unwrap();
        remove_contradicted(&storage, directory, |position| position == position_at(2)).unwrap();
        assert_eq!(storage.list(directory).unwrap(), file_names(&[1, 3, 4]));
    }
}
