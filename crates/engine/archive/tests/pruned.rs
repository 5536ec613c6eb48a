//! The damage property for a pruned journal: it reads its own blocks or fails, and its two archives repair each
//! other.

use crate::damage::{BLOCK_COUNT, archive_in_random_steps, open_store, scrub};
use crate::support::damage::{damage_randomly, list_files, snapshot};
use crate::support::{block_hashes, open_journal, test_keys};
use archive::{ArchiveLocation, ArchiveSet, Archiver, Chain, Retention, ScrubEvent, Scrubber};
use jiff::{SignedDuration, Timestamp};
use journal::{
    Block, BlockDecryptor, BlockReader, BlockScan, EncryptedBlock, EncryptedBlockScan, HEADER_BYTES, Header,
    Journal, JournalError, LocalJournal, PrunedBlocks, PrunedRange, Term, WriterId, epoch_draft,
};
use ledger::{Height, TimestampNs};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::fs;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

/// A journal of one term. With `cut`, it forks as after a restore: that block differs, and a new term follows.
fn write_journal(path: &Path, cut: Option<u64>) -> LocalJournal {
    fs::create_dir_all(path).unwrap();
    let mut journal = open_journal(path);
    for height in 1..=BLOCK_COUNT {
        let epoch = 1 + u64::from(cut.is_some_and(|cut| height > cut));
        let term = Term {
            epoch,
            writer: WriterId(epoch.into()),
        };
        let time = TimestampNs(2 * height + u64::from(cut == Some(height)));
        journal.append(term, &mut epoch_draft(time, None)).unwrap();
    }
    journal
}

/// A journal that has kept only its first and its last block.
struct PrunedJournal {
    kept: [EncryptedBlock; 2],
    archives: ArchiveSet,
}

impl PrunedJournal {
    fn new(blocks: &dyn BlockReader, roots: &[PathBuf]) -> Self {
        let location = |root: &PathBuf| ArchiveLocation::from_url(&format!("file://{}", root.display()));
        Self {
            kept: [1, BLOCK_COUNT]
                .map(|height| blocks.scan_encrypted(Height(height)).next().unwrap().unwrap()),
            archives: ArchiveSet::new(roots.iter().map(location)),
        }
    }

    fn fetch(&self, from: Height) -> Result<Vec<EncryptedBlock>, JournalError> {
        if let Some(block) = self.kept.iter().find(|block| block.header.height == from) {
            return Ok(vec![block.clone()]);
        }
        let range = PrunedRange {
            first_hash: self.kept[0].header.hash,
            from,
            until: Height((from.0 + 3).min(BLOCK_COUNT - 1)),
            anchor: self.kept[1].header.clone(),
        };
        self.archives.read(&range, &test_keys())
    }
}

impl BlockReader for PrunedJournal {
    fn head(&self) -> Height {
        Height(BLOCK_COUNT)
    }

    fn read(&self, height: Height) -> Result<Block, JournalError> {
        let EncryptedBlock { header, mut bytes } = self.fetch(height)?.remove(0);
        Ok(BlockDecryptor::new(test_keys())
            .decrypt(&header, &mut bytes[HEADER_BYTES..])
            .unwrap())
    }

    fn scan(&self, from: Height) -> BlockScan<'_> {
        Box::new((from.0..=BLOCK_COUNT).map(|height| self.read(Height(height))))
    }

    fn scan_encrypted(&self, from: Height) -> EncryptedBlockScan<'_> {
        Box::new((from.0..=BLOCK_COUNT).map(|height| self.fetch(Height(height)).map(|mut it| it.remove(0))))
    }
}

#[test]
fn the_archives_of_a_pruned_journal_repair_each_other() {
    let directory = tempfile::tempdir().unwrap();
    let own = write_journal(&directory.path().join("own"), None);
    let fork = write_journal(&directory.path().join("fork"), Some(10));
    let (blocks, in_two_days) = (own.reader(), Timestamp::now() + SignedDuration::from_hours(48));
    let hashes = block_hashes(&*blocks);
    for seed in 0..std::env::var("SHANRAQ_SEEDS").map_or(10, |seeds| seeds.parse().unwrap()) {
        let random = &mut StdRng::seed_from_u64(seed);
        let roots = ["a", "b"].map(|name| directory.path().join(format!("{seed}{name}")));
        for root in &roots {
            archive_in_random_steps(&open_store(root), &*blocks, 0, random);
        }
        let pruned = PrunedJournal::new(&*blocks, &roots);
        for root in &roots {
            if random.random_bool(0.2) {
                list_files(root)
                    .iter()
                    .for_each(|file| fs::remove_file(file).unwrap());
            }
            println!(
                "seed {seed}: {:?}",
                damage_randomly(root, &snapshot(root), random)
            );
            assert_eq!(block_hashes(&pruned), hashes);
            let store = open_store(root);
            let mut archiver = Archiver::new(store.clone());
            archiver.upload_and_merge(&pruned).unwrap();
            let timeline = archiver.timeline().unwrap();
            scrub(&store, timeline, &pruned);
            store
                .expire_at(&timeline.ledger, Retention::default(), in_two_days)
                .unwrap();
            assert_eq!(
                block_hashes(&Chain::open(store, test_keys(), timeline).unwrap()),
                hashes
            );
        }
        // With a fork beside it and both archives damaged, a read may fail, but never returns another block.
        for root in &roots {
            Archiver::new(open_store(root)).upload(&*fork.reader()).unwrap();
            damage_randomly(root, &snapshot(root), random);
        }
        let pruned = PrunedJournal::new(&*blocks, &roots);
        for block in (1..=BLOCK_COUNT).flat_map(|height| pruned.fetch(Height(height)).unwrap_or_default()) {
            assert_eq!(block.header.hash, hashes[block.header.height.0 as usize - 1]);
        }
    }
}

#[test]
fn a_block_that_both_archives_lost_does_not_stop_later_repairs() {
    let directory = tempfile::tempdir().unwrap();
    let [own, first, second] = ["own", "a", "b"].map(|name| directory.path().join(name));
    fs::create_dir(&own).unwrap();
    let mut journal = open_journal(&own);
    let mut archivers = [&first, &second].map(|root| Archiver::new(open_store(root)));
    let term = Term {
        epoch: 1,
        writer: WriterId(1),
    };
    for height in 1..=BLOCK_COUNT {
        journal
            .append(term, &mut epoch_draft(TimestampNs(height), None))
            .unwrap();
        for archiver in &mut archivers {
            archiver.upload(&*journal.reader()).unwrap();
        }
    }
    for (root, height) in [(&first, 4), (&second, 4), (&first, 9)] {
        let holds_block = |file: &PathBuf| {
            let bytes = fs::read(file).unwrap();
            let header = bytes.get(..HEADER_BYTES).and_then(|it| Header::decode(it).ok());
            header.is_some_and(|it| it.height == Height(height))
        };
        fs::remove_file(list_files(root).into_iter().find(holds_block).unwrap()).unwrap();
    }
    let (store, timeline) = (open_store(&first), archivers[0].timeline().unwrap());
    let mut gap = None;
    let result = Scrubber {
        store: &store,
        timeline,
        blocks: &PrunedJournal::new(&*journal.reader(), &[first, second]),
        keys: &test_keys(),
        observer: &mut |event: ScrubEvent<'_>| {
            match event {
                ScrubEvent::GapFound(height) => gap = Some(height),
                ScrubEvent::GapClosed => gap = None,
                _ => {}
            }
            ControlFlow::Continue(())
        },
    }
    .run(Height(BLOCK_COUNT));
    assert!(result.is_err());
    assert_eq!(gap, Some(Height(4)));
    Chain::open(store, test_keys(), timeline)
        .unwrap()
        .block(Height(9))
        .unwrap();
}
