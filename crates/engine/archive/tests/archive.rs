//! Tests that a chain can be archived and read back intact, with several writers and damaged objects.

use crate::support;

use archive::{ArchiveError, ArchiveLocation, Archiver, Chain, ScrubEvent, Scrubber, Store};
use journal::{BlockReader, Journal, LocalJournal};
use ledger::{Height, TimestampNs};
use std::fs;
use std::ops::ControlFlow;
use std::os::unix::fs::{MetadataExt, chown};
use std::path::PathBuf;
use std::sync::Arc;
use support::{append_blocks, block_hashes, open_journal, test_keys};

/// A journal and its archive.
struct Fixture {
    directory: tempfile::TempDir,
    journal: LocalJournal,
}

impl Fixture {
    fn new(blocks: u32) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("journal");
        fs::create_dir(&path).unwrap();
        let mut journal = open_journal(&path);
        append_blocks(&mut journal, blocks);
        Self { directory, journal }
    }

    fn store(&self) -> Arc<Store> {
        let archive = self.directory.path().join("archive");
        fs::create_dir_all(&archive).unwrap();
        let url = format!("file://{}", archive.display());
        let location = ArchiveLocation::from_url(&url);
        Arc::new(Store::open(&location).unwrap())
    }

    /// Opens the archive's newest timeline.
    fn open_chain(&self) -> Chain {
        let store = self.store();
        let timeline = store
            .timelines(&store.select_ledger(None).unwrap())
            .unwrap()
            .pop()
            .unwrap();
        Chain::open(store, test_keys(), &timeline).unwrap()
    }

    /// Returns a second journal with the same blocks so far.
    fn copy_journal(&self) -> LocalJournal {
        let copy = self.directory.path().join("copy");
        fs::create_dir(&copy).unwrap();
        for file in fs::read_dir(self.directory.path().join("journal")).unwrap() {
            let file = file.unwrap().path();
            fs::copy(&file, copy.join(file.file_name().unwrap())).unwrap();
        }
        open_journal(&copy)
    }

    fn objects(&self) -> Vec<PathBuf> {
        let mut pending = vec![self.directory.path().join("archive")];
        let mut objects = Vec::new();
        while let Some(path) = pending.pop() {
            match path.is_dir() {
                true => pending.extend(fs::read_dir(&path).unwrap().map(|it| it.unwrap().path())),
                false => objects.push(path),
            }
        }
        objects.sort();
        objects
    }
}

#[test]
fn region_failover_starts_a_timeline_even_if_no_block_was_lost() {
    let mut fixture = Fixture::new(3);
    let writer = journal::WriterId::of_failover(7);
    fixture.journal.begin_term(writer, TimestampNs(1)).unwrap();
    let fork = fixture.journal.head().height;
    for _ in 0..2 {
        append_blocks(&mut fixture.journal, 2);
        Archiver::new(fixture.store())
            .upload(&*fixture.journal.reader())
            .unwrap();
        let chain = fixture.open_chain();
        assert_eq!(chain.timeline().first_height, fork);
        assert_eq!(block_hashes(&chain), block_hashes(&*fixture.journal.reader()));
    }
}

#[test]
fn chain_round_trips_through_several_objects() {
    let mut fixture = Fixture::new(3);
    let mut archiver = Archiver::new(fixture.store());
    for blocks in [0, 2, 5, 1] {
        append_blocks(&mut fixture.journal, blocks);
        let summary = archiver.upload_and_merge(&*fixture.journal.reader()).unwrap();
        assert_eq!(
            (summary.height, summary.objects),
            (fixture.journal.head().height, 1)
        );
    }
    assert_eq!(
        archiver
            .upload_and_merge(&*fixture.journal.reader())
            .unwrap()
            .objects,
        0
    );
    let archived = fixture.open_chain();
    assert_eq!(block_hashes(&archived), block_hashes(&*fixture.journal.reader()));
    for height in [1, 4, 5, 6, 11] {
        let height = Height(height);
        let read = archived.read(height).unwrap();
        assert_eq!(read, fixture.journal.reader().read(height).unwrap());
    }
    assert!(archived.read(Height(12)).is_err());
}

#[test]
fn merged_objects_replace_small_ones() {
    let mut fixture = Fixture::new(0);
    let mut archiver = Archiver::new(fixture.store()).with_objects_per_merge(3);
    for round in 0..8 {
        if round == 5 {
            // Simulates a restart with two unmerged objects.
            archiver = Archiver::new(fixture.store()).with_objects_per_merge(3);
        }
        append_blocks(&mut fixture.journal, 2);
        archiver.upload_and_merge(&*fixture.journal.reader()).unwrap();
    }
    let objects = fixture.objects();
    let is_merged = |object: &&PathBuf| object.to_str().unwrap().contains("/merged/");
    let (merged, small): (Vec<_>, Vec<_>) = objects.iter().partition(is_merged);
    assert_eq!((merged.len(), small.len()), (2, 8));
    let journal_hashes = block_hashes(&*fixture.journal.reader());
    assert_eq!(block_hashes(&fixture.open_chain()), journal_hashes);
    // Remove the small objects that have been merged.
    small[..6]
        .iter()
        .for_each(|object| fs::remove_file(object).unwrap());
    assert_eq!(block_hashes(&fixture.open_chain()), journal_hashes);
    append_blocks(&mut fixture.journal, 1);
    Archiver::new(fixture.store())
        .upload_and_merge(&*fixture.journal.reader())
        .unwrap();
    let journal_hashes = block_hashes(&*fixture.journal.reader());
    assert_eq!(block_hashes(&fixture.open_chain()), journal_hashes);
    // A missing merged object is replaced by its small objects if they exist, and is otherwise reported.
    fs::remove_file(merged[1]).unwrap();
    let error = fixture
        .open_chain()
        .scan(Height(1))
        .find_map(Result::err)
        .unwrap();
    let error = error.to_string();
    assert!(
        error.contains("ARC-0004") && error.contains("block 7 "),
        "{error}"
    );
}

#[test]
fn two_archivers_of_one_chain_continue_after_each_other() {
    let mut fixture = Fixture::new(2);
    let mut old_writer = Archiver::new(fixture.store());
    let mut new_writer = Archiver::new(fixture.store());
    for blocks in [1, 3, 2] {
        append_blocks(&mut fixture.journal, blocks);
        let reader = fixture.journal.reader();
        assert_eq!(
            new_writer.upload_and_merge(&*reader).unwrap().height,
            reader.head()
        );
        // The object name that it has cached is already taken.
        assert_eq!(
            old_writer.upload_and_merge(&*reader).unwrap().height,
            reader.head()
        );
        std::mem::swap(&mut old_writer, &mut new_writer);
    }
    assert_eq!(fixture.objects().len(), 3);
    assert_eq!(
        block_hashes(&fixture.open_chain()),
        block_hashes(&*fixture.journal.reader())
    );
}

#[test]
fn rolled_back_journal_starts_a_new_timeline_and_keeps_the_old_one() {
    let mut fixture = Fixture::new(4);
    let mut archiver = Archiver::new(fixture.store());
    archiver.upload_and_merge(&*fixture.journal.reader()).unwrap();
    append_blocks(&mut fixture.journal, 2);
    archiver.upload_and_merge(&*fixture.journal.reader()).unwrap();
    let mut older_journal = fixture.copy_journal();
    append_blocks(&mut fixture.journal, 3);
    archiver.upload_and_merge(&*fixture.journal.reader()).unwrap();

    let mut older_archiver = Archiver::new(fixture.store());
    let while_behind = older_archiver.upload_and_merge(&*older_journal.reader()).unwrap();
    assert_eq!(
        (while_behind.height, while_behind.objects),
        (Height(6), 0),
        "all of its blocks are already archived"
    );
    append_blocks(&mut older_journal, 1);
    let after_fork = older_archiver.upload_and_merge(&*older_journal.reader()).unwrap();
    assert_eq!((after_fork.height, after_fork.objects), (Height(7), 1));
    assert_eq!(
        block_hashes(&fixture.open_chain()),
        block_hashes(&*older_journal.reader())
    );
    append_blocks(&mut older_journal, 1);
    // Simulates a restart.
    Archiver::new(fixture.store())
        .upload_and_merge(&*older_journal.reader())
        .unwrap();
    assert_eq!(
        block_hashes(&fixture.open_chain()),
        block_hashes(&*older_journal.reader())
    );

    append_blocks(&mut fixture.journal, 1);
    archiver.upload_and_merge(&*fixture.journal.reader()).unwrap();
    let store = fixture.store();
    let timelines = store.timelines(&store.select_ledger(None).unwrap()).unwrap();
    assert_eq!(timelines.len(), 2);
    let first_chain = Chain::open(store, test_keys(), &timelines[0]).unwrap();
    assert_eq!(
        block_hashes(&first_chain),
        block_hashes(&*fixture.journal.reader())
    );
}

#[test]
fn opening_does_not_create_a_missing_directory() {
    let fixture = Fixture::new(1);
    let url = format!("file://{}/not-mounted", fixture.directory.path().display());
    let error = Store::open(&ArchiveLocation::from_url(&url))
        .map(drop)
        .unwrap_err();
    let error = error.to_string();
    assert!(
        error.starts_with("ARC-0001") && error.contains("no such directory"),
        "{error}"
    );
}

#[test]
fn restored_ledger_branches_even_at_the_end_of_a_timeline() {
    let mut fixture = Fixture::new(3);
    Archiver::new(fixture.store())
        .upload_and_merge(&*fixture.journal.reader())
        .unwrap();
    let mut restored = fixture.copy_journal();
    append_blocks(&mut restored, 1);
    let mut branching = Archiver::with_new_timeline(fixture.store(), &*restored.reader(), Height(3)).unwrap();
    branching.upload_and_merge(&*restored.reader()).unwrap();
    append_blocks(&mut fixture.journal, 1);
    Archiver::new(fixture.store())
        .upload_and_merge(&*fixture.journal.reader())
        .unwrap();
    assert_eq!(
        block_hashes(&fixture.open_chain()),
        block_hashes(&*restored.reader())
    );
    assert_eq!(fixture.objects().len(), 3);
}

#[test]
fn damage_is_detected_and_the_object_is_named() {
    type Corruption = fn(&[PathBuf]);
    let corruptions: [(&str, Corruption, &str); 5] = [
        (
            "a changed byte",
            |objects| {
                let mut bytes = fs::read(&objects[1]).unwrap();
                *bytes.last_mut().unwrap() ^= 1;
                fs::write(&objects[1], bytes).unwrap();
            },
            "00000000000000000003",
        ),
        (
            "a truncated object",
            |objects| {
                let bytes = fs::read(&objects[1]).unwrap();
                fs::write(&objects[1], &bytes[..bytes.len() - 1]).unwrap();
            },
            "00000000000000000003",
        ),
        (
            "two swapped objects",
            |objects| {
                let aside = objects[0].with_extension("aside");
                fs::rename(&objects[1], &aside).unwrap();
                fs::rename(&objects[2], &objects[1]).unwrap();
                fs::rename(&aside, &objects[2]).unwrap();
            },
            "00000000000000000003",
        ),
        (
            "another ledger's object",
            |objects| {
                let other = archived_fixture();
                fs::copy(&other.objects()[1], &objects[1]).unwrap();
            },
            "00000000000000000003",
        ),
        (
            "a missing object",
            |objects| fs::remove_file(&objects[1]).unwrap(),
            "block 3 is missing",
        ),
    ];
    for (description, corrupt, expected_text) in corruptions {
        let fixture = archived_fixture();
        corrupt(&fixture.objects());
        let error = fixture.open_chain().scan(Height(1)).find_map(Result::err);
        let error = error.unwrap_or_else(|| panic!("not detected: {description}"));
        let message = format!("{error}");
        assert!(message.contains(expected_text), "{description}: {message}");
    }
}

/// A ledger of three objects with two blocks each.
fn archived_fixture() -> Fixture {
    let mut fixture = Fixture::new(0);
    let mut archiver = Archiver::new(fixture.store());
    for _ in 0..3 {
        append_blocks(&mut fixture.journal, 2);
        archiver.upload_and_merge(&*fixture.journal.reader()).unwrap();
    }
    fixture
}

#[test]
fn a_time_after_the_last_block_needs_a_completeness_record() {
    let fixture = archived_fixture();
    let end = fixture.journal.head().timestamp;
    let after_end = |nanoseconds| TimestampNs(end.0 + nanoseconds);
    assert!(fixture.open_chain().block_at(end).unwrap().is_certain);
    assert!(
        !fixture.open_chain().block_at(after_end(1)).unwrap().is_certain,
        "earlier releases wrote no record"
    );

    let mut archiver = Archiver::new(fixture.store());
    archiver.upload(&*fixture.journal.reader()).unwrap();
    assert!(archiver.record_completeness(after_end(100)).unwrap());
    let found = fixture.open_chain().block_at(after_end(100)).unwrap();
    assert!(found.is_certain && found.block.unwrap().height == Height(6));
    let error = fixture.open_chain().block_at(after_end(101)).unwrap_err();
    assert!(
        matches!(error, ArchiveError::Incomplete(until) if until.as_nanosecond() == after_end(100).0.into())
    );

    fs::remove_file(&fixture.objects()[2]).unwrap();
    let error = fixture.open_chain().block_at(after_end(100)).unwrap_err();
    assert!(
        matches!(
            error,
            ArchiveError::Missing {
                height: Height(5),
                ..
            }
        ),
        "{error}"
    );
    fixture
        .objects()
        .iter()
        .for_each(|object| fs::remove_file(object).unwrap());
    assert!(
        !archiver.record_completeness(after_end(200)).unwrap(),
        "the archiver notices the loss"
    );
}

#[test]
fn second_ledger_is_rejected_if_configured() {
    let (first, second) = (archived_fixture(), Fixture::new(1));
    let archiver = || Archiver::new(first.store()).refusing_other_ledgers(true);
    archiver().upload(&*first.journal.reader()).unwrap();
    let error = archiver().upload(&*second.journal.reader()).unwrap_err();
    assert!(matches!(error, ArchiveError::OtherLedger { .. }), "{error}");
    Archiver::new(first.store())
        .upload(&*second.journal.reader())
        .unwrap();
    archiver().upload(&*second.journal.reader()).unwrap();
}

#[test]
#[ignore = "needs root"]
fn objects_written_by_root_inherit_the_directory_owner() {
    const NOBODY: u32 = 65_534;
    let fixture = Fixture::new(1);
    let store = fixture.store();
    chown(
        fixture.directory.path().join("archive"),
        Some(NOBODY),
        Some(NOBODY),
    )
    .expect("the tests run as root");
    Archiver::new(store).upload(&*fixture.journal.reader()).unwrap();
    for path in fixture.objects()[0].ancestors().take(3) {
        assert_eq!(fs::metadata(path).unwrap().uid(), NOBODY, "{}", path.display());
    }
}

#[test]
fn a_foreign_last_object_is_damage_and_not_a_fork() {
    let (fixture, other) = (archived_fixture(), archived_fixture());
    fs::copy(&other.objects()[2], &fixture.objects()[2]).unwrap();
    Archiver::new(fixture.store())
        .upload(&*fixture.journal.reader())
        .unwrap();
    let store = fixture.store();
    assert_eq!(
        store
            .timelines(&store.select_ledger(None).unwrap())
            .unwrap()
            .len(),
        1
    );
    let chain = fixture.open_chain();
    assert_eq!(block_hashes(&chain), block_hashes(&*fixture.journal.reader()));
    assert_eq!(
        chain.extent().last_readable.unwrap().hash,
        fixture.journal.head().hash
    );
}

#[test]
fn a_damaged_record_still_shows_that_blocks_are_missing() {
    let fixture = archived_fixture();
    let mut archiver = Archiver::new(fixture.store());
    archiver.upload(&*fixture.journal.reader()).unwrap();
    archiver.record_completeness(TimestampNs(100)).unwrap();
    let objects = fixture.objects();
    fs::write(&objects[3], b"damaged").unwrap();
    fs::remove_file(&objects[2]).unwrap();
    let extent = fixture.open_chain().extent();
    assert!(
        extent.has_damaged_record && extent.height == Height(6),
        "{extent:?}"
    );
}

#[test]
fn a_timeline_uses_the_repairs_that_its_branch_made_to_shared_blocks() {
    let mut fixture = archived_fixture();
    let mut branch = fixture.copy_journal();
    append_blocks(&mut fixture.journal, 1);
    append_blocks(&mut branch, 1);
    let (store, mut archiver) = (fixture.store(), Archiver::new(fixture.store()));
    Archiver::new(store.clone())
        .upload(&*fixture.journal.reader())
        .unwrap();
    archiver.upload(&*branch.reader()).unwrap();
    fs::remove_file(&fixture.objects()[1]).unwrap();
    let (timeline, blocks) = (archiver.timeline().unwrap(), &*branch.reader());
    let observer = &mut |_: ScrubEvent<'_>| ControlFlow::Continue(());
    Scrubber {
        store: &store,
        timeline,
        blocks,
        keys: &test_keys(),
        observer,
    }
    .run(Height(7))
    .unwrap();
    let parent = store.timelines(&timeline.ledger).unwrap().swap_remove(0);
    assert_eq!(
        block_hashes(&Chain::open(store, test_keys(), &parent).unwrap()),
        block_hashes(&*fixture.journal.reader())
    );
}
