//! Tests that compaction changes no block, whatever fails, and that old segments are read only when needed.

use crate::common::{OPTIONS, TERM, directory, draft, fill_to_height, keys, memory_storage, open};
use faulty_storage::{Fault, FaultRates, FaultyStorage, Operation};
use journal::{
    CompactStatus, EncryptedBlock, Journal, JournalError, LocalJournal, LocalOptions, ReadOnlyJournal,
    SegmentCompactor, WalkSummary, walk,
};
use ledger::Height;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::Arc;
use storage::Storage;

fn segment(first_height: u64) -> PathBuf {
    directory().join(format!("{first_height:020}.segment"))
}

fn compactor(storage: &Arc<FaultyStorage>) -> SegmentCompactor {
    SegmentCompactor::new(storage.clone(), directory(), keys(), OPTIONS.shard)
}

/// Returns the number of segments that were compacted.
fn finish(compactor: &mut SegmentCompactor) -> Result<u32, JournalError> {
    let mut count = 0;
    loop {
        match compactor.step()? {
            CompactStatus::Idle => return Ok(count),
            CompactStatus::Unchanged => {}
            CompactStatus::Compacted => count += 1,
        }
    }
}

fn stored_blocks(journal: &LocalJournal) -> Vec<EncryptedBlock> {
    let reader = journal.reader();
    reader.scan_encrypted(Height(1)).map(Result::unwrap).collect()
}

fn filled(storage: &Arc<FaultyStorage>, height: u64) -> LocalJournal {
    let (mut journal, _) = open(storage).unwrap();
    fill_to_height(&mut journal, height);
    journal
}

fn walk_all(storage: &FaultyStorage) -> WalkSummary {
    walk(storage, directory(), &keys(), OPTIONS.shard, &mut |_| {
        ControlFlow::Continue(())
    })
    .unwrap()
}

fn assert_recovers(storage: &Arc<FaultyStorage>, blocks: &[EncryptedBlock]) {
    storage.crash();
    storage.restart();
    let (journal, _) = open(storage).unwrap();
    finish(&mut compactor(storage)).unwrap();
    assert_eq!(stored_blocks(&journal), blocks);
    assert_eq!(walk_all(storage).problems, 0);
    assert!(storage.read(&segment(1)).unwrap().len() < 4096);
    let names = storage.list(directory()).unwrap();
    assert!(!names.iter().any(|name| name.ends_with(".compacting")));
}

#[test]
fn readers_see_the_same_blocks_before_during_and_after_compaction() {
    let storage = memory_storage(1);
    let options = LocalOptions {
        segment_bytes: 150 * 4096,
        ..OPTIONS
    };
    let reopen = || {
        LocalJournal::open(storage.clone(), directory(), keys(), options)
            .unwrap()
            .0
    };
    let mut journal = reopen();
    fill_to_height(&mut journal, 760);
    let blocks = stored_blocks(&journal);
    let assert_finds_blocks = |journal: &LocalJournal| {
        let view = ReadOnlyJournal::new(storage.clone(), directory(), OPTIONS.shard);
        for index in [70, 149, 128, 64, 63, 0, 299, 150, 749, 759] {
            let header = &blocks[index].header;
            assert_eq!(journal.reader().read(header.height).unwrap().hash, header.hash);
            assert_eq!(view.header(header.height).unwrap().as_ref(), Some(header));
        }
    };
    let journal = reopen();
    assert_finds_blocks(&journal);

    let reader = journal.reader();
    let mut scan = reader.scan_encrypted(Height(1)).map(Result::unwrap);
    assert_eq!(scan.next().as_ref(), blocks.first());
    assert_eq!(finish(&mut compactor(&storage)).unwrap(), 5);
    assert_eq!(scan.collect::<Vec<_>>(), &blocks[1..]);
    assert_finds_blocks(&journal);
    assert_finds_blocks(&reopen());
    assert_eq!(finish(&mut compactor(&storage)).unwrap(), 0);
    let bytes_per_block = storage.read(&segment(1)).unwrap().len() / 150;
    assert!(bytes_per_block < blocks[0].bytes.len(), "{bytes_per_block}");

    // Damage costs one frame of 16 pages.
    storage.flip_bit(&segment(1), 75 * bytes_per_block, 0);
    assert!((743..760).contains(&walk_all(&storage).blocks));
}

#[test]
fn a_crash_at_any_step_loses_nothing() {
    for seed in 0..4 {
        for step in 0..100 {
            let storage = memory_storage(seed);
            let blocks = stored_blocks(&filled(&storage, 9));
            storage.crash_at(storage.operation_count() + step);
            let is_finished = finish(&mut compactor(&storage)).is_ok();
            assert_recovers(&storage, &blocks);
            if is_finished {
                break;
            }
        }
    }
}

#[test]
fn a_full_or_failing_disk_only_delays_compaction() {
    use Operation::{Create, Read, Rename, Sync, SyncDirectory, Write};
    for operation in [Create, Read, Rename, Sync, SyncDirectory, Write] {
        let storage = memory_storage(1);
        let blocks = stored_blocks(&filled(&storage, 5));
        let mut compactor = compactor(&storage);
        storage.set_capacity(Some(2 * OPTIONS.segment_bytes + 500));
        assert!(matches!(finish(&mut compactor), Err(JournalError::Io { .. })));
        storage.set_capacity(None);
        storage.plan_fault(operation, 0, Fault::Io);
        assert!(matches!(finish(&mut compactor), Err(JournalError::Io { .. })));
        finish(&mut compactor).unwrap();
        assert!(storage.read(&segment(1)).unwrap().len() < 4096);
        assert_recovers(&storage, &blocks);
    }
}

#[test]
fn a_bit_flipped_by_a_read_is_never_kept() {
    for seed in 0..40 {
        let storage = memory_storage(seed);
        let blocks = stored_blocks(&filled(&storage, 5));
        storage.set_rates(FaultRates {
            flip_ppm: 150_000,
            ..FaultRates::default()
        });
        let _ = finish(&mut compactor(&storage));
        storage.set_rates(FaultRates::default());
        assert_recovers(&storage, &blocks);
    }
}

#[test]
fn damage_is_detected_before_and_after_compaction() {
    let storage = memory_storage(1);
    let journal = filled(&storage, 5);
    for offset in [40, 210, 4000] {
        storage.flip_bit(&segment(1), offset, 0);
        let result = finish(&mut compactor(&storage));
        assert!(matches!(result, Err(JournalError::Damaged { .. })));
        storage.flip_bit(&segment(1), offset, 0);
    }
    assert_eq!(finish(&mut compactor(&storage)).unwrap(), 1);
    let file = storage.open(&segment(1)).unwrap();
    let length = file.length().unwrap();
    for offset in (0..64).chain((64..length as usize).step_by(7)) {
        storage.flip_bit(&segment(1), offset, 3);
        assert!(walk_all(&storage).problems > 0, "byte {offset}");
        assert!(journal.reader().read(Height(2)).is_err(), "byte {offset}");
        storage.flip_bit(&segment(1), offset, 3);
    }
    for length in [length - 1, 44, 30, 3, 0] {
        file.set_length(length).unwrap();
        assert!(walk_all(&storage).problems > 0, "{length} bytes");
        assert!(open(&storage).is_err(), "{length} bytes");
    }
}

#[test]
fn dense_segments_are_left_alone() {
    let storage = memory_storage(1);
    let (mut journal, _) = open(&storage).unwrap();
    for height in 1..=3 {
        journal.append(TERM, &mut draft(height, 500)).unwrap();
    }
    assert_eq!(finish(&mut compactor(&storage)).unwrap(), 0);
}

#[test]
fn old_segments_are_checked_by_the_compactor_instead_of_at_opening() {
    let storage = memory_storage(1);
    filled(&storage, 30);
    finish(&mut compactor(&storage)).unwrap();
    storage.remove(&segment(5)).unwrap();
    let (journal, _) = open(&storage).unwrap();
    assert!(journal.reader().read(Height(6)).is_err());
    let result = finish(&mut compactor(&storage));
    assert!(matches!(result, Err(JournalError::SegmentGap { .. })));
    storage.remove(&segment(1)).unwrap();
    assert!(matches!(open(&storage), Err(JournalError::SegmentGap { .. })));
}
