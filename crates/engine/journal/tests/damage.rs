//! Tests that opening a journal rejects any corruption of its files, and that the walk reports its location.

use crate::common;

use common::{OPTIONS, TERM, directory, draft, fill_to_height, keys, memory_storage, open};
use faulty_storage::{Fault, FaultRates, FaultyStorage, Operation};
use journal::{Damage, Journal, JournalError, LocalJournal, ShardId, WalkSummary, walk};
use ledger::Height;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::{FileSystem, Storage};

const PAGE_BYTES: usize = 4096;

/// The result of a walk. Each problem is a file, offset, height and message.
struct WalkResult {
    summary: WalkSummary,
    problems: Vec<(PathBuf, u64, Height, String)>,
}

fn run_walk(storage: &dyn Storage, directory: &Path) -> WalkResult {
    let mut problems = Vec::new();
    let summary = walk(storage, directory, &keys(), ShardId(0), &mut |report| {
        if let Some(problem) = report.problem {
            problems.push((
                report.file.to_owned(),
                report.offset,
                report.expected_height,
                problem.to_string(),
            ));
        }
        ControlFlow::Continue(())
    })
    .unwrap();
    assert_eq!(summary.problems, problems.len() as u64);
    WalkResult { summary, problems }
}

/// An on-disk journal of 10 one-page blocks in segments of 4, 4 and 2. The last segment has two free pages.
struct Fixture {
    _directory: tempfile::TempDir,
    path: PathBuf,
}

impl Fixture {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("journal");
        let fixture = Self {
            _directory: directory,
            path,
        };
        fill_to_height(&mut fixture.open().unwrap(), 10);
        let intact = fixture.run_walk();
        assert_eq!((intact.summary.blocks, intact.summary.problems), (10, 0));
        assert_eq!(
            (intact.summary.head.height, intact.summary.events),
            (Height(10), 10)
        );
        fixture
    }

    fn open(&self) -> Result<LocalJournal, JournalError> {
        LocalJournal::open(Arc::new(FileSystem), &self.path, keys(), OPTIONS).map(|(journal, _)| journal)
    }

    fn run_walk(&self) -> WalkResult {
        run_walk(&FileSystem, &self.path)
    }

    fn segment_path(&self, first_height: u64) -> PathBuf {
        self.path.join(format!("{first_height:020}.segment"))
    }

    fn edit_segment(&self, first_height: u64, change: impl FnOnce(&mut Vec<u8>)) {
        let path = self.segment_path(first_height);
        let mut bytes = std::fs::read(&path).unwrap();
        change(&mut bytes);
        std::fs::write(path, bytes).unwrap();
    }

    /// Asserts that both opening and the walk report this location, and that the walk accepts all earlier
    /// blocks.
    fn assert_damaged_at(&self, first_height: u64, page: u64, height: u64) {
        let location = (
            self.segment_path(first_height),
            page * PAGE_BYTES as u64,
            Height(height),
        );
        match self.open().map(|_| ()).unwrap_err() {
            JournalError::Damaged {
                file, offset, height, ..
            } => assert_eq!((file, offset, height), location),
            JournalError::SegmentGap { file, expected, .. } => assert_eq!((file, 0, expected), location),
            other => panic!("{other}"),
        }
        let report = self.run_walk();
        let (file, offset, expected, _) = report.problems[0].clone();
        assert_eq!((file, offset, expected), location);
        assert_eq!(report.summary.head.height, Height(height - 1));
    }
}

#[test]
fn every_flipped_byte_is_detected_and_located() {
    let storage = memory_storage(1);
    fill_to_height(&mut open(&storage).unwrap().0, 6);
    let mut bit = 0;
    let segment_path = |first_height: u64| directory().join(format!("{first_height:020}.segment"));
    for (first_height, blocks) in [(1, 4), (5, 2)] {
        for offset in 0..blocks * PAGE_BYTES {
            bit = (bit + 3) % 8;
            storage.flip_bit(&segment_path(first_height), offset, bit);
            let location = (
                segment_path(first_height),
                (offset / PAGE_BYTES * PAGE_BYTES) as u64,
                Height(first_height + (offset / PAGE_BYTES) as u64),
            );
            let report = run_walk(&*storage, directory());
            assert!(
                report.summary.torn_tail.is_none(),
                "byte {offset} of {first_height}"
            );
            let (file, reported_offset, height, _) =
                report.problems.first().expect("the walk finds a problem").clone();
            assert_eq!(
                (file, reported_offset, height),
                location,
                "byte {offset} of {first_height}"
            );
            // Opening reads only the headers of segments before the last.
            if first_height == 5 || offset % PAGE_BYTES < 200 {
                let error = open(&storage).map(|_| ()).unwrap_err();
                let JournalError::Damaged {
                    file,
                    offset: reported_offset,
                    height,
                    ..
                } = error
                else {
                    panic!("byte {offset} of {first_height}: {error}");
                };
                assert_eq!((file, reported_offset, height), location);
            }
            storage.flip_bit(
                &directory().join(format!("{first_height:020}.segment")),
                offset,
                bit,
            );
        }
    }
    open(&storage).unwrap();
}

#[test]
fn the_reader_also_detects_a_flipped_byte() {
    let storage = memory_storage(1);
    let (mut journal, _) = open(&storage).unwrap();
    fill_to_height(&mut journal, 3);
    let file = directory().join(format!("{:020}.segment", 1));
    for offset in [PAGE_BYTES, PAGE_BYTES + 199, PAGE_BYTES + 210, 2 * PAGE_BYTES - 1] {
        storage.flip_bit(&file, offset, 0);
        assert!(matches!(
            journal.reader().read(Height(2)),
            Err(JournalError::Damaged { .. })
        ));
        let reader = journal.reader();
        let is_readable: Vec<bool> = reader.scan(Height(1)).map(|block| block.is_ok()).collect();
        assert_eq!(is_readable, [true, false], "a scan ends at the first error");
        storage.flip_bit(&file, offset, 0);
    }
}

#[test]
fn a_removed_block_is_detected_and_located() {
    // Zero a block at the start, in the middle and at the end of a segment.
    for (first, page, height) in [(1, 0, 1), (1, 2, 3), (5, 3, 8), (9, 0, 9)] {
        let fixture = Fixture::new();
        fixture.edit_segment(first, |bytes| bytes[page * PAGE_BYTES..][..PAGE_BYTES].fill(0));
        let report = fixture.run_walk();
        assert!(!report.problems.is_empty());
        assert!(fixture.open().is_err());
        assert_eq!(report.summary.head.height, Height(height - 1));
    }
    // Remove a block and shift the following ones up.
    let fixture = Fixture::new();
    fixture.edit_segment(5, |bytes| drop(bytes.drain(PAGE_BYTES..2 * PAGE_BYTES)));
    fixture.assert_damaged_at(5, 1, 6);
}

#[test]
fn removing_the_last_block_is_detected() {
    let fixture = Fixture::new();
    fixture.edit_segment(9, |bytes| bytes[PAGE_BYTES..2 * PAGE_BYTES].fill(0));
    let error = fixture.open().map(|_| ()).unwrap_err();
    let JournalError::MissingBlocks { head, durable, .. } = error else {
        panic!("{error}");
    };
    assert_eq!((head, durable), (Height(9), Height(10)));
    assert_eq!(fixture.run_walk().summary.problems, 1);
}

#[test]
fn swapped_blocks_are_detected_and_located() {
    let fixture = Fixture::new();
    fixture.edit_segment(5, |bytes| {
        let (front, back) = bytes.split_at_mut(2 * PAGE_BYTES);
        front[PAGE_BYTES..].swap_with_slice(&mut back[..PAGE_BYTES]);
    });
    fixture.assert_damaged_at(5, 1, 6);
}

#[test]
fn a_duplicated_block_is_detected_and_located() {
    let fixture = Fixture::new();
    fixture.edit_segment(9, |bytes| {
        bytes.copy_within(PAGE_BYTES..2 * PAGE_BYTES, 2 * PAGE_BYTES)
    });
    fixture.assert_damaged_at(9, 2, 11);
    let fixture = Fixture::new();
    fixture.edit_segment(1, |bytes| {
        bytes.copy_within(PAGE_BYTES..2 * PAGE_BYTES, 2 * PAGE_BYTES)
    });
    fixture.assert_damaged_at(1, 2, 3);
}

#[test]
fn a_truncated_block_is_detected_and_located() {
    for cut in [1, 100, PAGE_BYTES - 1] {
        let fixture = Fixture::new();
        fixture.edit_segment(9, |bytes| bytes.truncate(2 * PAGE_BYTES - cut));
        fixture.assert_damaged_at(9, 1, 10);
    }
    // A multi-page block, truncated at a page boundary.
    let storage = memory_storage(1);
    let (mut journal, _) = open(&storage).unwrap();
    journal.append(TERM, &mut draft(1, 200)).unwrap();
    let file = directory().join(format!("{:020}.segment", 1));
    storage
        .open(&file)
        .unwrap()
        .set_length(2 * PAGE_BYTES as u64)
        .unwrap();
    assert!(matches!(
        open(&storage).map(|_| ()).unwrap_err(),
        JournalError::Damaged {
            damage: Damage::Truncated,
            offset: 0,
            ..
        }
    ));
}

#[test]
fn missing_swapped_and_misnamed_segments_are_rejected() {
    let fixture = Fixture::new();
    std::fs::remove_file(fixture.segment_path(5)).unwrap();
    fixture.assert_damaged_at(9, 0, 5);

    let fixture = Fixture::new();
    std::fs::remove_file(fixture.segment_path(1)).unwrap();
    fixture.assert_damaged_at(5, 0, 1);

    let fixture = Fixture::new();
    std::fs::remove_file(fixture.segment_path(9)).unwrap();
    assert!(matches!(
        fixture.open().map(|_| ()),
        Err(JournalError::MissingBlocks { .. })
    ));
    assert_eq!(fixture.run_walk().summary.problems, 1);

    let fixture = Fixture::new();
    std::fs::rename(fixture.segment_path(5), fixture.path.join("swap")).unwrap();
    std::fs::rename(fixture.segment_path(1), fixture.segment_path(5)).unwrap();
    std::fs::rename(fixture.path.join("swap"), fixture.segment_path(1)).unwrap();
    fixture.assert_damaged_at(1, 0, 1);

    let fixture = Fixture::new();
    std::fs::copy(fixture.segment_path(9), fixture.segment_path(11)).unwrap();
    assert!(fixture.open().is_err());
    assert!(!fixture.run_walk().problems.is_empty());

    let fixture = Fixture::new();
    std::fs::rename(fixture.segment_path(9), fixture.path.join("9.segment")).unwrap();
    assert!(matches!(
        fixture.open().map(|_| ()),
        Err(JournalError::InvalidSegmentName { .. })
    ));
}

#[test]
fn a_block_from_another_journal_is_rejected() {
    let (fixture, other) = (Fixture::new(), Fixture::new());
    // A block with the same height and key from another journal has valid ciphertext, so only the chain can
    // differ.
    other.edit_segment(9, |bytes| bytes.truncate(4 * PAGE_BYTES));
    let foreign = std::fs::read(other.segment_path(9)).unwrap();
    fixture.edit_segment(9, |bytes| {
        bytes[PAGE_BYTES..2 * PAGE_BYTES].copy_from_slice(&foreign[PAGE_BYTES..2 * PAGE_BYTES])
    });
    // These two journals hold the same commands, so the block fits: the chain hashes content, not files.
    fixture.open().unwrap();
    let diverged_segment = {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("journal");
        let open = LocalJournal::open(Arc::new(FileSystem), &path, keys(), OPTIONS);
        let (mut journal, _) = open.unwrap();
        journal.append(TERM, &mut draft(1, 2)).unwrap();
        fill_to_height(&mut journal, 10);
        std::fs::read(path.join(format!("{:020}.segment", 9))).unwrap()
    };
    fixture.edit_segment(9, |bytes| {
        bytes[PAGE_BYTES..2 * PAGE_BYTES].copy_from_slice(&diverged_segment[PAGE_BYTES..2 * PAGE_BYTES])
    });
    fixture.assert_damaged_at(9, 1, 10);
}

#[test]
fn a_damaged_watermark_is_rejected_and_a_missing_one_is_recreated() {
    let fixture = Fixture::new();
    let path = fixture.path.join("durable");
    let intact = std::fs::read(&path).unwrap();
    let record_bytes = intact.len() / 2;
    for i in 0..record_bytes {
        let mut bytes = intact.clone();
        bytes[i] ^= 4;
        bytes[intact.len() - 1 - i] ^= 4;
        std::fs::write(&path, bytes).unwrap();
        assert!(matches!(
            fixture.open().map(|_| ()),
            Err(JournalError::DamagedWatermark { .. })
        ));
        // The walk reports the watermark and still verifies the blocks.
        let report = fixture.run_walk();
        assert_eq!((report.summary.problems, report.summary.blocks), (1, 10));
        assert_eq!((&report.problems[0].0, report.problems[0].2), (&path, Height(11)));
    }
    std::fs::remove_file(&path).unwrap();
    fixture.open().unwrap();
    // Both records of a new file are identical.
    let recreated = std::fs::read(&path).unwrap();
    assert_eq!(recreated[..record_bytes], recreated[record_bytes..]);
    assert!(
        intact[..record_bytes] == recreated[..record_bytes]
            || intact[record_bytes..] == recreated[..record_bytes]
    );
}

#[test]
fn a_watermark_with_one_damaged_record_uses_the_other() {
    let fixture = Fixture::new();
    let path = fixture.path.join("durable");
    let intact = std::fs::read(&path).unwrap();
    for i in 0..intact.len() {
        let mut bytes = intact.clone();
        bytes[i] ^= 4;
        std::fs::write(&path, bytes).unwrap();
        fixture.open().unwrap();
    }
}

/// Opening rewrites the last block, so a bit flipped while reading it must not reach the disk.
#[test]
fn a_bit_flipped_by_a_read_at_opening_is_never_written() {
    for seed in 0..200 {
        let storage = memory_storage(seed);
        let (mut journal, _) = open(&storage).unwrap();
        fill_to_height(&mut journal, 3);
        storage.restart_process();
        storage.set_rates(FaultRates {
            flip_ppm: 200_000,
            ..FaultRates::default()
        });
        let _ = open(&storage);
        storage.set_rates(FaultRates::default());
        let (_, recovered) = open(&storage).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        assert_eq!(recovered.head.height, Height(3), "seed {seed}");
    }
}

/// A partly zeroed last block is a torn write if it was never acknowledged, and damage otherwise.
#[test]
fn an_acknowledged_block_is_never_mistaken_for_a_torn_one() {
    let build = |acknowledged: bool| -> Arc<FaultyStorage> {
        let storage = memory_storage(1);
        let (mut journal, _) = open(&storage).unwrap();
        fill_to_height(&mut journal, 1);
        if !acknowledged {
            // The write succeeds but the sync fails, so the watermark is not updated.
            storage.plan_fault(Operation::Sync, 0, Fault::Io);
        }
        assert_eq!(journal.append(TERM, &mut draft(2, 50)).is_ok(), acknowledged);
        storage.restart_process();
        let file = storage
            .open(&directory().join(format!("{:020}.segment", 1)))
            .unwrap();
        file.write_all_at(&[0; 512], PAGE_BYTES as u64 + 1024).unwrap();
        storage
    };
    assert!(matches!(
        open(&build(true)).map(|_| ()),
        Err(JournalError::Damaged { .. })
    ));
    let storage = build(false);
    let torn = run_walk(&*storage, directory()).summary.torn_tail.unwrap();
    let (_, recovered) = open(&storage).unwrap();
    assert_eq!(recovered.head.height, Height(1));
    assert_eq!(recovered.torn_tail.as_ref(), Some(&torn));
    assert_eq!(torn.offset, PAGE_BYTES as u64);
    assert_eq!(
        open(&storage).unwrap().1.torn_tail,
        None,
        "the torn tail is discarded only once"
    );
}

/// A write can stop at any byte, so a torn block may be missing only its last byte.
#[test]
fn a_write_that_lacks_its_last_bytes_is_torn() {
    for missing_bytes in [1, 3, 7, 8, 300] {
        let storage = memory_storage(1);
        let (mut journal, _) = open(&storage).unwrap();
        fill_to_height(&mut journal, 1);
        storage.plan_fault(Operation::Sync, 0, Fault::Io);
        journal.append(TERM, &mut draft(2, 1)).unwrap_err();
        storage.restart_process();
        let file = storage
            .open(&directory().join(format!("{:020}.segment", 1)))
            .unwrap();
        file.write_all_at(&vec![0; missing_bytes], (2 * PAGE_BYTES - missing_bytes) as u64)
            .unwrap();
        let (_, recovered) = open(&storage).unwrap();
        assert!(recovered.torn_tail.is_some());
        assert_eq!(recovered.head.height, Height(1));
    }
}

#[test]
fn an_apparently_torn_block_before_a_valid_one_is_damage() {
    let fixture = Fixture::new();
    std::fs::remove_file(fixture.path.join("durable")).unwrap();
    fixture.edit_segment(9, |bytes| bytes[512..1024].fill(0));
    fixture.assert_damaged_at(9, 0, 9);
}

#[test]
fn the_walk_continues_after_damage_and_reports_each_fault_once() {
    let fixture = Fixture::new();
    fixture.edit_segment(1, |bytes| bytes[PAGE_BYTES + 300] ^= 1);
    fixture.edit_segment(5, |bytes| bytes[2 * PAGE_BYTES + 300] ^= 1);
    fixture.edit_segment(9, |bytes| bytes[300] ^= 1);
    let report = fixture.run_walk();
    let heights: Vec<Height> = report.problems.iter().map(|problem| problem.2).collect();
    assert_eq!(heights, [Height(2), Height(7), Height(9)]);
    assert_eq!(
        (report.summary.blocks, report.summary.head.height),
        (7, Height(1))
    );
}

#[test]
fn the_visitor_can_stop_the_walk() {
    let fixture = Fixture::new();
    let mut visited = 0;
    let summary = walk(&FileSystem, &fixture.path, &keys(), ShardId(0), &mut |report| {
        visited += 1;
        assert!(report.block.is_some() && report.header.is_some());
        if report.expected_height == Height(6) {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    })
    .unwrap();
    assert_eq!((visited, summary.blocks, summary.stopped), (6, 6, true));
}

#[test]
fn segments_contain_no_plaintext() {
    let fixture = Fixture::new();
    let needle = common::transfer(1 << 32).id.0.to_le_bytes();
    for first in [1, 5, 9] {
        let bytes = std::fs::read(fixture.segment_path(first)).unwrap();
        assert!(!bytes.windows(8).any(|window| window == &needle[8..]));
    }
}

#[test]
fn random_corruption_never_panics_or_yields_wrong_blocks() {
    let mut opened = 0;
    for seed in 0..600_u64 {
        let storage = memory_storage(seed);
        fill_to_height(&mut open(&storage).unwrap().0, 6);
        let mut state = seed;
        let mut random = |bound: usize| {
            // Knuth's MMIX generator; the upper bits are the good ones.
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1_442_695_040_888_963_407);
            (state >> 33) as usize % bound
        };
        let name = format!("{:020}.segment", [1, 5][random(2)]);
        let file = storage.open(&directory().join(name)).unwrap();
        let length = file.length().unwrap() as usize;
        let mut bytes = vec![0; length];
        file.read_exact_at(&mut bytes, 0).unwrap();
        let from = random(length);
        let longest = [4, 700, 9_000][random(3)];
        let run_length = (1 + random(longest)).min(length - from);
        match random(4) {
            0 => bytes[from..from + run_length].fill(0),
            1 => bytes[from..from + run_length]
                .iter_mut()
                .for_each(|byte| *byte = random(256) as u8),
            2 => bytes.copy_within(from..from + run_length, random(length - run_length + 1)),
            _ => bytes.truncate(from),
        }
        file.set_length(bytes.len() as u64).unwrap();
        file.write_all_at(&bytes, 0).unwrap();
        let walk_result = run_walk(&*storage, directory());
        let result = open(&storage);
        if let Ok((journal, recovered)) = result {
            opened += 1;
            assert_eq!(recovered.head.height, Height(6), "seed {seed}");
            assert_eq!(walk_result.summary.torn_tail, recovered.torn_tail, "seed {seed}");
            for block in journal.reader().scan(Height(1)) {
                // Damage that opening skipped must be detected on read.
                assert!(
                    block.map_or(walk_result.summary.problems > 0, |block| common::is_as_written(
                        &block, 1
                    )),
                    "seed {seed}"
                );
            }
        } else {
            assert!(
                walk_result.summary.problems > 0,
                "seed {seed}: opening failed, but the walk found no problem"
            );
        }
    }
    assert!(
        (60..540).contains(&opened),
        "{opened} of 600 journals opened; the corruption is too mild or too severe"
    );
}
