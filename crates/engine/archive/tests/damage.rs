//! Property test: after any damage, readers return the journal's blocks or report the damage, expiry loses
//! nothing, and a scrub repairs the archive without modifying an object. `SHANRAQ_SEEDS` sets the number of
//! seeds.

use crate::support;
use crate::support::damage;

use archive::{
    ArchiveError, ArchiveLocation, Archiver, Chain, Retention, ScrubEvent, Scrubber, Store, Timeline,
};
use damage::{JournalPrefix, Snapshot, count_intact_prefix, is_in_folder, list_files, snapshot};
use jiff::{SignedDuration, Timestamp};
use journal::{BlockReader, Journal, LocalJournal};
use ledger::{Height, TimestampNs};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::fs;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;
use support::{append_blocks, block_hashes, open_journal, test_keys};

pub const BLOCK_COUNT: u64 = 24;
const FORK_HEIGHT: u64 = 10;
const REGRESSION_SEEDS: [u64; 2] = [171, 601];

/// A journal, and a second one that shares its first [`FORK_HEIGHT`] blocks.
fn forked_journals(directory: &Path) -> (LocalJournal, LocalJournal) {
    let [first, second] = ["first", "second"].map(|name| directory.join(name));
    [&first, &second]
        .iter()
        .for_each(|path| fs::create_dir_all(path).unwrap());
    let mut original = open_journal(&first);
    append_blocks(&mut original, FORK_HEIGHT as u32);
    for file in list_files(&first) {
        fs::copy(&file, second.join(file.file_name().unwrap())).unwrap();
    }
    let mut restored = open_journal(&second);
    append_blocks(&mut original, (BLOCK_COUNT - FORK_HEIGHT) as u32);
    append_blocks(&mut restored, (BLOCK_COUNT - FORK_HEIGHT) as u32);
    (original, restored)
}

pub fn open_store(root: &Path) -> Arc<Store> {
    fs::create_dir_all(root).unwrap();
    Arc::new(Store::open(&ArchiveLocation::from_url(&format!("file://{}", root.display()))).unwrap())
}

/// Archives the blocks after `from` in objects of random sizes, and returns their timeline.
pub fn archive_in_random_steps(
    store: &Arc<Store>,
    blocks: &dyn BlockReader,
    mut from: u64,
    random: &mut StdRng,
) -> Timeline {
    let mut archiver = Archiver::new(store.clone()).with_objects_per_merge(random.random_range(2..6));
    while from < BLOCK_COUNT {
        from = BLOCK_COUNT.min(from + random.random_range(1..4));
        archiver.upload_and_merge(&JournalPrefix(blocks, from)).unwrap();
    }
    archiver.record_completeness(TimestampNs(1_000)).unwrap();
    archiver.timeline().unwrap().clone()
}

/// Counts the blocks that can be read from the first on, and asserts that they equal the journal's.
fn count_readable_blocks(store: &Arc<Store>, timeline: &Timeline, blocks: &dyn BlockReader) -> u64 {
    let Ok(chain) = Chain::open(store.clone(), test_keys(), timeline) else {
        return 0;
    };
    let mut count = 0;
    for block in chain.blocks(Height(1), chain.head()) {
        match block {
            Ok(block) => assert_eq!(block, blocks.read(Height(count + 1)).unwrap()),
            Err(error) => {
                assert!(
                    matches!(
                        error,
                        ArchiveError::Missing { .. }
                            | ArchiveError::Orphaned { .. }
                            | ArchiveError::Damaged { .. }
                    ),
                    "{error}"
                );
                break;
            }
        }
        count += 1;
    }
    let copies = chain.copies(Height(1), chain.head());
    assert_eq!(copies.take_while(Result::is_ok).count() as u64, count);
    // In these journals, block n has the timestamp n.
    for timestamp in 1..=BLOCK_COUNT {
        match chain.block_at(TimestampNs(timestamp)) {
            Ok(found) if found.is_certain => assert_eq!(found.block.unwrap().height, Height(timestamp)),
            found => assert!(timestamp > count, "block {timestamp} is readable, but: {found:?}"),
        }
    }
    count
}

pub fn scrub(store: &Store, timeline: &Timeline, blocks: &dyn BlockReader) -> u64 {
    let mut repaired = 0;
    let observer = &mut |event: ScrubEvent<'_>| {
        if let ScrubEvent::Repaired { blocks, .. } = event {
            repaired += blocks;
        }
        ControlFlow::Continue(())
    };
    let mut scrubber = Scrubber {
        store,
        timeline,
        blocks,
        keys: &test_keys(),
        observer,
    };
    assert!(scrubber.run(blocks.head()).unwrap());
    repaired
}

fn check_seed(seed: u64, root: &Path, journals: &(LocalJournal, LocalJournal), foreign: &Snapshot) {
    let (random, store) = (&mut StdRng::seed_from_u64(seed), open_store(root));
    let is_restored = random.random_bool(0.3);
    let mut blocks = journals.0.reader();
    let mut timeline = archive_in_random_steps(&store, &*blocks, 0, random);
    if is_restored {
        blocks = journals.1.reader();
        timeline = archive_in_random_steps(&store, &*blocks, FORK_HEIGHT, random);
    }
    let in_two_days = Timestamp::now() + SignedDuration::from_hours(48);
    let expire = || {
        store
            .expire_at(&timeline.ledger, Retention::default(), in_two_days)
            .unwrap()
    };
    if random.random_bool(0.3) {
        assert!(expire().objects > 0);
    }
    let undamaged = snapshot(root);
    if random.random_bool(0.05) {
        list_files(root)
            .iter()
            .filter(|file| !is_in_folder(file, "complete"))
            .for_each(|file| fs::remove_file(file).unwrap());
    }
    println!(
        "seed {seed}: {:?}",
        damage::damage_randomly(root, foreign, random)
    );

    let intact_count = count_intact_prefix(&*blocks, &undamaged, &snapshot(root));
    let readable_count = count_readable_blocks(&store, &timeline, &*blocks);
    // The parent of a timeline is identified by the two blocks at the fork.
    assert!(
        readable_count >= intact_count || is_restored && intact_count <= FORK_HEIGHT,
        "{readable_count} of {intact_count} intact blocks are readable"
    );
    expire();
    assert!(
        count_readable_blocks(&store, &timeline, &*blocks) >= readable_count,
        "expiry lost blocks"
    );

    let damaged = snapshot(root);
    let mut archiver = Archiver::new(store.clone());
    assert_eq!(
        archiver.upload_and_merge(&*blocks).unwrap().height,
        Height(BLOCK_COUNT)
    );
    let timeline = archiver.timeline().unwrap();
    scrub(&store, timeline, &*blocks);
    let repaired = snapshot(root);
    assert!(
        damaged
            .iter()
            .all(|(path, bytes)| repaired.get(path) == Some(bytes)),
        "a repair changed an object"
    );
    assert_eq!(
        scrub(&store, timeline, &*blocks),
        0,
        "a second pass repaired more"
    );
    for _ in 0..2 {
        let chain = Chain::open(store.clone(), test_keys(), timeline).unwrap();
        assert!(
            block_hashes(&chain) == block_hashes(&*blocks),
            "{:?} {:#?}",
            chain.extent(),
            list_files(root)
        );
        assert_eq!(chain.damage(), [""; 0]);
        expire();
    }
}

#[test]
fn damage_is_bypassed_or_named_and_a_scrub_repairs_it() {
    let directory = tempfile::tempdir().unwrap();
    let (own, other) = (
        forked_journals(&directory.path().join("own")),
        forked_journals(&directory.path().join("other")),
    );
    let foreign = directory.path().join("foreign");
    archive_in_random_steps(
        &open_store(&foreign),
        &*other.0.reader(),
        0,
        &mut StdRng::seed_from_u64(0),
    );
    let foreign = snapshot(&foreign);
    let count = std::env::var("SHANRAQ_SEEDS").map_or(100, |seeds| seeds.parse().unwrap());
    for seed in REGRESSION_SEEDS.into_iter().chain(0..count) {
        let root = tempfile::tempdir_in(directory.path()).unwrap();
        check_seed(seed, root.path(), &own, &foreign);
    }
}
