//! Test journals whose blocks are all distinct.

pub mod damage;

use journal::{BlockHash, BlockReader, Journal, LocalJournal, LocalOptions, WriterId};
use ledger::{Height, TimestampNs};
use std::path::Path;
use std::sync::Arc;
use storage::{DataKey, FileSystem, KeyId, KeyRing};

pub fn test_keys() -> KeyRing {
    KeyRing::new(DataKey::new(KeyId(1), [7; 32]))
}

pub fn open_journal(path: &Path) -> LocalJournal {
    let options = LocalOptions {
        segment_bytes: 64 << 10,
        ..LocalOptions::default()
    };
    LocalJournal::open(Arc::new(FileSystem), path, test_keys(), options)
        .unwrap()
        .0
}

/// Adds blocks that no other journal has.
pub fn append_blocks(journal: &mut LocalJournal, blocks: u32) {
    for _ in 0..blocks {
        let writer = WriterId(u128::from(std::process::id()) << 64 | random());
        journal.begin_term(writer, TimestampNs(1)).unwrap();
    }
}

fn random() -> u128 {
    use std::hash::{BuildHasher, RandomState};
    RandomState::new().hash_one(0).into()
}

pub fn block_hashes(blocks: &dyn BlockReader) -> Vec<BlockHash> {
    blocks.scan(Height(1)).map(|block| block.unwrap().hash).collect()
}
