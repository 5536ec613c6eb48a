//! Tests uploads from a journal that has lost its first block, whose hash names the ledger in the archive.

use crate::damage::open_store;
use crate::support::{append_blocks, block_hashes, open_journal, test_keys};
use archive::{ArchiveError, Archiver, Chain};
use journal::{Block, BlockReader, BlockScan, EncryptedBlockScan, Journal, JournalError};
use ledger::Height;
use std::fs;

struct WithoutFirstBlock<'a>(&'a dyn BlockReader);

impl BlockReader for WithoutFirstBlock<'_> {
    fn head(&self) -> Height {
        self.0.head()
    }

    fn read(&self, height: Height) -> Result<Block, JournalError> {
        self.0.read(if height.0 == 1 { Height(u64::MAX) } else { height })
    }

    fn scan(&self, from: Height) -> BlockScan<'_> {
        assert!(from.0 > 1);
        self.0.scan(from)
    }

    fn scan_encrypted(&self, from: Height) -> EncryptedBlockScan<'_> {
        assert!(from.0 > 1);
        self.0.scan_encrypted(from)
    }
}

#[test]
fn the_journal_is_blamed_only_if_a_reachable_archive_cannot_be_continued() {
    let directory = tempfile::tempdir().unwrap();
    let [journal_path, root, elsewhere] =
        ["journal", "archive", "elsewhere"].map(|it| directory.path().join(it));
    fs::create_dir(&journal_path).unwrap();
    let (mut journal, store) = (open_journal(&journal_path), open_store(&root));
    append_blocks(&mut journal, 3);
    let mut archiver = Archiver::new(store.clone());
    archiver.upload(&*journal.reader()).unwrap();
    let timeline = archiver.timeline().unwrap();
    append_blocks(&mut journal, 2);
    let blocks = journal.reader();
    let upload = |knows_timeline: bool| {
        Archiver::new(store.clone())
            .with_earlier_timeline(knows_timeline.then(|| timeline.clone()))
            .upload(&WithoutFirstBlock(&*blocks))
    };

    fs::rename(&root, &elsewhere).unwrap();
    for knows_timeline in [true, false] {
        assert!(matches!(upload(knows_timeline), Err(ArchiveError::Store { .. })));
    }
    fs::create_dir(&root).unwrap();
    assert!(matches!(upload(true), Err(ArchiveError::Journal(_))));

    fs::rename(&elsewhere, &root).unwrap();
    assert!(matches!(upload(false), Err(ArchiveError::Journal(_))));
    assert_eq!(upload(true).unwrap().height, Height(5));
    let archived = Chain::open(store.clone(), test_keys(), timeline).unwrap();
    assert_eq!(block_hashes(&archived), block_hashes(&*blocks));
}
