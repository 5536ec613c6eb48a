//! The transparency log's tree on disk. Its entry `n` is the hash of block `n + 1`.
//!
//! The files are derived data and are not synced. Every row has a checksum, because signing a wrong root would look
//! like a fork. File 0 has a row per block, and file `n` the root of each subtree of `256^n` blocks, which makes it
//! level `n` of the C2SP tiles.

use journal::BlockHash;
use ledger::{Height, TimestampNs};
use node::BlockSummary;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;
use transparency::Hash;
use transparency::tree::{Tree, leaf_hash, root_of, sha256};

const TILE_HEIGHT: u32 = 8;
pub(crate) const TILE_WIDTH: u64 = 1 << TILE_HEIGHT;
/// Enough for `2^48` blocks.
pub(crate) const LEVELS: usize = 6;
const CHECKSUM_BYTES: usize = 7;

pub(crate) struct Store {
    files: Vec<File>,
    size: u64,
}

/// A block's row also has its timestamp and a flag.
fn row_bytes(level: usize) -> usize {
    32 + if level == 0 { 9 } else { 0 } + CHECKSUM_BYTES
}

fn checksum(level: usize, index: u64, payload: &[u8]) -> [u8; CHECKSUM_BYTES] {
    let hash = sha256(&[&[level as u8], &index.to_le_bytes(), payload]);
    *hash.first_chunk().expect("a hash is longer than a checksum")
}

fn rows_at(level: usize, size: u64) -> u64 {
    size >> (TILE_HEIGHT * level as u32)
}

impl Store {
    /// Opens or creates the files, and keeps at most `size_max` blocks.
    pub(crate) fn open(directory: &Path, size_max: u64) -> io::Result<Self> {
        fs::create_dir_all(directory)?;
        let mut store = Self {
            files: Vec::new(),
            size: 0,
        };
        let mut size = size_max;
        for level in 0..LEVELS {
            let mut options = File::options();
            let file = options
                .read(true)
                .write(true)
                .create(true)
                .open(directory.join(level.to_string()))?;
            let rows = file.metadata()?.len() / row_bytes(level) as u64;
            // A crash may have cut any file short.
            size = size.min((rows + 1).saturating_mul(1 << (TILE_HEIGHT * level as u32)) - 1);
            store.files.push(file);
        }
        store.truncate(size)?;
        Ok(store)
    }

    /// The number of blocks.
    pub(crate) fn size(&self) -> u64 {
        self.size
    }

    pub(crate) fn truncate(&mut self, size: u64) -> io::Result<()> {
        for (level, file) in self.files.iter().enumerate() {
            file.set_len(rows_at(level, size) * row_bytes(level) as u64)?;
            // Rows of another history must not come back after a crash.
            file.sync_data()?;
        }
        self.size = size;
        Ok(())
    }

    /// Appends the next blocks.
    pub(crate) fn append(&mut self, blocks: &[BlockSummary]) -> io::Result<()> {
        let new_size = self.size + blocks.len() as u64;
        let rows = blocks.iter().map(|it| {
            [
                &it.hash.0[..],
                &it.timestamp.0.to_le_bytes(),
                &[it.has_audit_records.into()],
            ]
            .concat()
        });
        self.write(0, self.size, rows)?;
        for level in 1..LEVELS {
            for index in rows_at(level, self.size)..rows_at(level, new_size) {
                let root = root_of(&self.hashes(level - 1, index * TILE_WIDTH..(index + 1) * TILE_WIDTH)?);
                self.write(level, index, std::iter::once(root.to_vec()))?;
            }
        }
        self.size = new_size;
        Ok(())
    }

    fn write(&self, level: usize, first: u64, payloads: impl Iterator<Item = Vec<u8>>) -> io::Result<()> {
        let mut bytes = Vec::new();
        for (index, payload) in (first..).zip(payloads) {
            bytes.extend_from_slice(&payload);
            bytes.extend_from_slice(&checksum(level, index, &payload));
        }
        self.files[level].write_all_at(&bytes, first * row_bytes(level) as u64)
    }

    fn read<T>(
        &self,
        level: usize,
        rows: Range<u64>,
        parse: impl Fn(u64, &Hash, &[u8]) -> T,
    ) -> io::Result<Vec<T>> {
        let mut bytes = vec![0; (rows.end - rows.start) as usize * row_bytes(level)];
        self.files[level].read_exact_at(&mut bytes, rows.start * row_bytes(level) as u64)?;
        let parse_row = |(index, row): (u64, &[u8])| {
            let (payload, stored) = row.split_last_chunk().expect("a row has a checksum");
            let (hash, rest) = payload.split_first_chunk().expect("a row has a hash");
            match checksum(level, index, payload) == *stored {
                true => Ok(parse(index, hash, rest)),
                false => Err(io::Error::other(format!(
                    "row {index} of level {level} is damaged"
                ))),
            }
        };
        rows.zip(bytes.chunks(row_bytes(level))).map(parse_row).collect()
    }

    /// The blocks at these indexes.
    pub(crate) fn blocks(&self, indexes: Range<u64>) -> io::Result<Vec<BlockSummary>> {
        self.read(0, indexes, |index, hash, rest| BlockSummary {
            height: Height(index + 1),
            hash: BlockHash(*hash),
            timestamp: TimestampNs(u64::from_le_bytes(
                *rest.first_chunk().expect("a block's row has a timestamp"),
            )),
            has_audit_records: rest[8] != 0,
        })
    }

    /// The hashes at a tile level.
    pub(crate) fn hashes(&self, level: usize, indexes: Range<u64>) -> io::Result<Vec<Hash>> {
        self.read(
            level,
            indexes,
            |_, hash, _| if level == 0 { leaf_hash(hash) } else { *hash },
        )
    }

    /// The number of hashes at a tile level.
    pub(crate) fn hash_count(&self, level: usize) -> u64 {
        rows_at(level, self.size)
    }

    /// The last block that begins at or before `time`, or 0 if there is none.
    pub(crate) fn height_at(&self, time: TimestampNs) -> io::Result<u64> {
        let (mut low, mut high) = (0, self.size);
        while low < high {
            let middle = low + (high - low) / 2;
            match self.blocks(middle..middle + 1)?[0].timestamp <= time {
                true => low = middle + 1,
                false => high = middle,
            }
        }
        Ok(low)
    }
}

impl Tree for Store {
    type Error = io::Error;

    fn complete_subtree(&self, level: u32, index: u64) -> io::Result<Hash> {
        let width = 1 << (level % TILE_HEIGHT);
        Ok(root_of(&self.hashes(
            (level / TILE_HEIGHT) as usize,
            index * width..(index + 1) * width,
        )?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn summaries(count: u64) -> Vec<BlockSummary> {
        let summary = |height: u64| BlockSummary {
            height: Height(height),
            hash: BlockHash(sha256(&[&height.to_le_bytes()])),
            timestamp: TimestampNs(10 * height),
            has_audit_records: height.is_multiple_of(3),
        };
        (1..=count).map(summary).collect()
    }

    #[test]
    fn the_stored_tree_equals_one_in_memory_across_three_levels_and_a_crash() {
        let (directory, blocks) = (tempfile::tempdir().unwrap(), summaries(66_000));
        let leaves: Vec<Hash> = blocks.iter().map(|it| leaf_hash(&it.hash.0)).collect();
        let mut store = Store::open(directory.path(), u64::MAX).unwrap();
        blocks.chunks(999).for_each(|chunk| store.append(chunk).unwrap());
        store.files[1].set_len(100 * row_bytes(1) as u64 + 5).unwrap();
        let mut store = Store::open(directory.path(), u64::MAX).unwrap();
        assert_eq!(store.size(), 101 * 256 - 1);
        store.append(&blocks[store.size() as usize..]).unwrap();
        for size in [1, 255, 256, 257, 65_536, 66_000] {
            assert_eq!(
                store.root(0..size).unwrap(),
                root_of(&leaves[..size as usize]),
                "{size}"
            );
        }
        assert_eq!(
            store.inclusion_proof(300, 66_000).unwrap(),
            leaves.inclusion_proof(300, 66_000).unwrap()
        );
        assert_eq!(store.blocks(7..9).unwrap(), blocks[7..9]);
        assert_eq!(
            [9, 10, 19, u64::MAX].map(|time| store.height_at(TimestampNs(time)).unwrap()),
            [0, 1, 1, 66_000]
        );
    }

    #[test]
    fn a_damaged_row_gives_an_error_instead_of_a_wrong_root() {
        let directory = tempfile::tempdir().unwrap();
        let mut store = Store::open(directory.path(), u64::MAX).unwrap();
        store.append(&summaries(300)).unwrap();
        store.files[1].write_all_at(&[0; 8], 3).unwrap();
        assert!(store.root(0..300).is_err());
    }
}
