//! Tests of the local journal: appending, reading, segment rollover, reopening and error handling.

use crate::common;

use common::{
    OPTIONS, TERM, directory, draft, fill_to_height, is_as_written, keys, memory_storage, open, request,
};
use faulty_storage::{Fault, Operation};
use journal::{
    AppendError, Draft, Journal, JournalError, LocalJournal, LocalOptions, PrepareStatus, ShardId, Term,
    TransferRequest, WriterId,
};
use ledger::{ActorId, Height, TimestampNs};
use std::path::Path;
use std::sync::Arc;
use storage::{DataKey, FileSystem, KeyId, KeyRing, Storage};

#[test]
fn an_empty_journal_reopens_as_empty() {
    let storage = memory_storage(1);
    for _ in 0..3 {
        let (journal, recovered) = open(&storage).unwrap();
        assert_eq!(recovered.head.height, Height(0));
        assert_eq!(recovered.torn_tail, None);
        assert_eq!(journal.reader().scan(Height(1)).count(), 0);
        assert!(matches!(
            journal.reader().read(Height(0)),
            Err(JournalError::NoBlock { .. })
        ));
        assert!(matches!(
            journal.reader().read(Height(1)),
            Err(JournalError::NoBlock { .. })
        ));
    }
}

#[test]
fn blocks_read_back_unchanged_across_segments_and_reopens() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("journal");
    let open = || LocalJournal::open(Arc::new(FileSystem), &path, keys(), OPTIONS).unwrap();
    for head_height in [1, 3, 4, 5, 90, 400] {
        let (mut journal, recovered) = open();
        assert_eq!(recovered.torn_tail, None);
        let head = fill_to_height(&mut journal, head_height);
        assert_eq!(head.timestamp, common::block_timestamp(head_height));
        let reader = journal.reader();
        assert_eq!(reader.head(), Height(head_height));
        let blocks: Vec<_> = reader.scan(Height(1)).map(Result::unwrap).collect();
        assert_eq!(blocks.len() as u64, head_height);
        assert!(blocks.iter().all(|block| is_as_written(block, 1)));
        assert_eq!(blocks.last().unwrap().hash, head.hash);
        for height in 1..=head_height {
            assert_eq!(reader.read(Height(height)).unwrap(), blocks[height as usize - 1]);
            assert_eq!(
                reader.scan(Height(height)).count() as u64,
                head_height - height + 1
            );
        }
        drop(journal);
        assert_eq!(open().0.head(), head, "reopening recovers the same head");
    }
}

#[test]
fn a_request_is_found_by_the_time_of_any_of_its_transfers() {
    let (mut journal, _) = open(&memory_storage(1)).unwrap();
    let requests = [(1_000, 300), (1_300, 1), (2_000, 5)];
    let mut block = Draft::new();
    for (first, count) in requests {
        let (command, outcome) = request(first.into(), count as usize);
        let mut command = command.ledger_command().unwrap().clone();
        command.actor = ActorId(first.into());
        block.push(TimestampNs(first), &command.into(), &outcome);
    }
    journal.append(TERM, &mut block).unwrap();
    let reader = journal.reader();
    for at in [999, 1_000, 1_299, 1_300, 1_301, 2_000, 2_004, 2_005] {
        let expected = requests
            .iter()
            .find(|(first, count)| (*first..first + count).contains(&at));
        assert_eq!(
            reader
                .as_local()
                .unwrap()
                .find_request(Height(1), TimestampNs(at)),
            expected.map(|&(first, count)| TransferRequest {
                actor: ActorId(first.into()),
                first: TimestampNs(first),
                last: TimestampNs(first + count - 1),
            }),
            "{at}"
        );
    }
}

#[test]
fn a_block_larger_than_a_segment_gets_a_larger_segment() {
    let storage = memory_storage(1);
    let (mut journal, _) = open(&storage).unwrap();
    let sizes = [1, 8_190, 1, 2_000, 8_190, 3];
    for (height, count) in (1..).zip(sizes) {
        journal.append(TERM, &mut draft(height, count)).unwrap();
    }
    let (journal, _) = open(&storage).unwrap();
    let blocks: Vec<_> = journal.reader().scan(Height(1)).map(Result::unwrap).collect();
    assert!(
        blocks
            .iter()
            .zip(sizes)
            .all(|(block, count)| is_as_written(block, count))
    );
    assert_eq!(blocks.len(), sizes.len());
}

#[test]
fn an_empty_segment_that_is_too_small_is_replaced() {
    let storage = memory_storage(1);
    let (mut journal, _) = open(&storage).unwrap();
    // The fifth block needs a second segment, and its write runs out of space after the segment was renamed.
    fill_to_height(&mut journal, 4);
    storage.plan_fault(Operation::Write, 1, Fault::Full);
    assert!(matches!(
        journal.append(TERM, &mut draft(5, 1)),
        Err(AppendError::Full(_))
    ));
    journal.append(TERM, &mut draft(5, 3_000)).unwrap();
    let (journal, recovered) = open(&storage).unwrap();
    assert_eq!(recovered.head, journal.head());
    assert!(is_as_written(&journal.reader().read(Height(5)).unwrap(), 3_000));
}

#[test]
fn one_append_is_one_write_and_one_sync() {
    let storage = memory_storage(1);
    let (mut journal, _) = open(&storage).unwrap();
    fill_to_height(&mut journal, 1);
    let operations_before = storage.operation_count();
    fill_to_height(&mut journal, 2);
    // The third operation is the watermark write, which is not synced.
    assert_eq!(storage.operation_count() - operations_before, 3);
}

#[test]
fn a_draft_is_cleared_on_success_and_kept_on_failure() {
    let storage = memory_storage(1);
    let (mut journal, _) = open(&storage).unwrap();
    let mut first_draft = draft(1, 1);
    journal.append(TERM, &mut first_draft).unwrap();
    assert!(first_draft.is_empty());
    let mut second_draft = draft(2, 1);
    storage.plan_fault(Operation::Write, 0, Fault::Full);
    let error = journal.append(TERM, &mut second_draft).unwrap_err();
    assert!(error.is_retryable());
    assert_eq!(second_draft.body(), draft(2, 1).body());
    journal.append(TERM, &mut second_draft).unwrap();
    assert_eq!(journal.head().height, Height(2));
}

#[test]
fn a_partly_written_watermark_does_not_prevent_the_next_start() {
    for seed in 0..24 {
        let storage = memory_storage(seed);
        let (mut journal, _) = open(&storage).unwrap();
        fill_to_height(&mut journal, 1);
        storage.plan_fault(Operation::Write, 1, Fault::Short);
        fill_to_height(&mut journal, 2);
        assert_eq!(
            storage.fault_counts().failed_operations,
            1,
            "the watermark write failed"
        );
        storage.restart_process();
        assert_eq!(open(&storage).unwrap().1.head.height, Height(2), "seed {seed}");
    }
}

#[test]
fn the_head_is_fully_recovered_when_the_next_segment_starts_with_a_torn_block() {
    let storage = memory_storage(1);
    let (mut journal, _) = open(&storage).unwrap();
    fill_to_height(&mut journal, 3);
    let mut last_draft = draft(4, 1);
    let last_entry_time = TimestampNs(last_draft.last_timestamp().0 + 1);
    let (command, outcome) = request(4_000, 1);
    last_draft.push(last_entry_time, &command, &outcome);
    let head = journal.append(TERM, &mut last_draft).unwrap();
    fill_to_height(&mut journal, 5);
    let torn_segment = directory().join("00000000000000000005.segment");
    let file = storage.open(&torn_segment).unwrap();
    file.write_all_at(&[0; 2048], 2048).unwrap();
    storage.remove(&directory().join("durable")).unwrap();
    let (_, recovered) = open(&storage).unwrap();
    assert!(recovered.torn_tail.is_some());
    assert_eq!(recovered.head, head);
    assert_eq!(recovered.head.timestamp, last_entry_time);
}

#[test]
fn the_append_uses_the_prepared_segment() {
    let storage = memory_storage(1);
    let (mut journal, _) = open(&storage).unwrap();
    let preparer = journal.preparer();
    assert_eq!(preparer.step().unwrap(), PrepareStatus::Completed);
    assert_eq!(preparer.step().unwrap(), PrepareStatus::AlreadyReady);
    let operations_before = storage.operation_count();
    fill_to_height(&mut journal, 1);
    assert_eq!(
        storage.operation_count() - operations_before,
        5,
        "rename, sync of the directory, write, sync, watermark"
    );
    assert_eq!(preparer.step().unwrap(), PrepareStatus::Completed);
}

#[test]
fn a_preparer_that_is_far_behind_syncs_less_often_than_it_writes() {
    const PIECES: u64 = 128;
    let storage = memory_storage(1);
    let options = LocalOptions {
        segment_bytes: PIECES * (64 << 10),
        ..LocalOptions::default()
    };
    let (journal, _) = LocalJournal::open(storage.clone(), directory(), keys(), options).unwrap();
    let operations_before = storage.operation_count();
    assert_eq!(journal.preparer().step().unwrap(), PrepareStatus::Completed);
    let other_operations = storage.operation_count() - operations_before - PIECES;
    assert!(
        other_operations <= 8,
        "{other_operations} operations besides the writes"
    );
}

#[test]
fn the_next_segment_grows_twice_as_fast_as_the_one_in_use_fills() {
    let storage = memory_storage(1);
    let options = LocalOptions {
        segment_bytes: 1 << 20,
        ..LocalOptions::default()
    };
    let (mut journal, _) = LocalJournal::open(storage.clone(), directory(), keys(), options).unwrap();
    let preparer = journal.preparer();
    fill_to_height(&mut journal, 1);
    assert_eq!(preparer.step().unwrap(), PrepareStatus::InProgress);
    let operations_after_first_step = storage.operation_count();
    assert_eq!(preparer.step().unwrap(), PrepareStatus::InProgress);
    assert_eq!(
        storage.operation_count(),
        operations_after_first_step,
        "nothing more is due"
    );
    let half_segment_blocks = (1 << 20) / 4_096 / 2;
    fill_to_height(&mut journal, half_segment_blocks / 2);
    assert_eq!(preparer.step().unwrap(), PrepareStatus::InProgress);
    fill_to_height(&mut journal, half_segment_blocks);
    assert_eq!(preparer.step().unwrap(), PrepareStatus::Completed);
    fill_to_height(&mut journal, 2 * half_segment_blocks + 1);
    assert_eq!(
        preparer.step().unwrap(),
        PrepareStatus::InProgress,
        "the next segment has been started"
    );
}

#[test]
fn a_segment_that_is_not_ready_when_it_is_needed_is_finished_by_the_append() {
    let storage = memory_storage(1);
    let (mut journal, _) = open(&storage).unwrap();
    fill_to_height(&mut journal, 40);
    assert_eq!(open(&storage).unwrap().1.head.height, Height(40));
}

#[test]
fn a_full_disk_rejects_appends_cleanly_until_space_is_freed() {
    let storage = memory_storage(1);
    let (mut journal, _) = open(&storage).unwrap();
    fill_to_height(&mut journal, 4);
    storage.set_capacity(Some(4 * 4096 + 3 * 4096));
    for _ in 0..3 {
        assert!(matches!(
            journal.append(TERM, &mut draft(5, 1)),
            Err(AppendError::Full(_))
        ));
        assert!(matches!(journal.preparer().step(), Err(JournalError::Io { .. })));
    }
    assert_eq!(journal.reader().scan(Height(1)).count(), 4, "reads still work");
    storage.set_capacity(None);
    fill_to_height(&mut journal, 5);
    assert_eq!(open(&storage).unwrap().1.head.height, Height(5));
}

#[test]
fn the_space_of_the_next_segment_stays_reserved_across_a_restart() {
    let storage = memory_storage(1);
    let (mut journal, _) = open(&storage).unwrap();
    fill_to_height(&mut journal, 4);
    assert_eq!(journal.preparer().step().unwrap(), PrepareStatus::Completed);
    let used_bytes = 2 * OPTIONS.segment_bytes + 4_096;
    storage.set_capacity(Some(used_bytes));
    storage.restart_process();
    let (mut journal, _) = open(&storage).unwrap();
    assert_eq!(journal.preparer().missing_bytes(), 0);
    // Another file fills the rest of the disk.
    let other = storage.create(Path::new("/data/other")).unwrap();
    while other.write_all_at(&[1], other.length().unwrap()).is_ok() {}
    fill_to_height(&mut journal, 8);
    assert_eq!(open(&storage).unwrap().1.head.height, Height(8));
}

#[test]
fn a_block_rejected_for_lack_of_space_is_absent_after_a_crash() {
    for seed in 0..1_500 {
        let storage = memory_storage(seed);
        let (mut journal, _) = open(&storage).unwrap();
        fill_to_height(&mut journal, 1);
        // The write runs out of space, and for two seeds in three so does one of the two zeroing writes after
        // it.
        storage.plan_fault(Operation::Write, 0, Fault::Full);
        storage.plan_fault(Operation::Write, 1 + seed % 3, Fault::Full);
        assert!(matches!(
            journal.append(TERM, &mut draft(2, 150)),
            Err(AppendError::Full(_))
        ));
        if seed % 2 == 0 {
            storage.crash();
            storage.restart();
        } else {
            storage.restart_process();
        }
        let (mut journal, recovered) = open(&storage).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        assert_eq!(recovered.head.height, Height(1), "seed {seed}");
        fill_to_height(&mut journal, 3);
    }
}

#[test]
fn leftovers_of_a_rejected_block_are_erased_before_a_smaller_block_is_written() {
    for seed in 0..40 {
        let storage = memory_storage(seed);
        let (mut journal, _) = open(&storage).unwrap();
        fill_to_height(&mut journal, 1);
        storage.plan_fault(Operation::Write, 0, Fault::Full);
        storage.plan_fault(Operation::Write, 1, Fault::Full);
        let result = journal.append(TERM, &mut draft(2, 150));
        assert!(matches!(result, Err(AppendError::Full(_))));
        fill_to_height(&mut journal, 2);
        let (_, recovered) = open(&storage).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        assert_eq!(
            (recovered.head.height, recovered.torn_tail),
            (Height(2), None),
            "seed {seed}"
        );
    }
}

#[test]
fn all_appends_fail_after_a_failed_write_or_sync() {
    for (operation, fault) in [
        (Operation::Sync, Fault::Io),
        (Operation::Sync, Fault::Full),
        (Operation::Write, Fault::Io),
        (Operation::Write, Fault::Short),
    ] {
        let storage = memory_storage(1);
        let (mut journal, _) = open(&storage).unwrap();
        fill_to_height(&mut journal, 1);
        storage.plan_fault(operation, 0, fault);
        let failed = journal.append(TERM, &mut draft(2, 1));
        assert!(
            matches!(failed, Err(AppendError::Fatal(JournalError::Io { .. }))),
            "{operation:?}"
        );
        let retried = journal.append(TERM, &mut draft(2, 1));
        assert!(
            matches!(retried, Err(AppendError::Fatal(JournalError::Stopped))),
            "{operation:?}"
        );
    }
}

/// A failed sync leaves a block in the page cache that is not on disk and that no later sync writes.
#[test]
fn a_block_found_after_a_failed_sync_is_made_durable_before_it_counts() {
    for seed in 0..50 {
        let storage = memory_storage(seed);
        let (mut journal, _) = open(&storage).unwrap();
        fill_to_height(&mut journal, 1);
        storage.plan_fault(Operation::Sync, 0, Fault::Io);
        assert!(journal.append(TERM, &mut draft(2, 1)).is_err());
        storage.restart_process();
        let (journal, recovered) = open(&storage).unwrap();
        assert_eq!(
            recovered.head.height,
            Height(2),
            "the readable block is recovered"
        );
        drop(journal);
        storage.crash();
        storage.restart();
        assert_eq!(
            open(&storage).unwrap().1.head.height,
            Height(2),
            "seed {seed}: the block survives a crash"
        );
    }
}

#[test]
fn epochs_never_decrease_and_have_a_single_writer() {
    let storage = memory_storage(1);
    let (mut journal, _) = open(&storage).unwrap();
    let term = |epoch, writer| Term {
        epoch,
        writer: WriterId(writer),
    };
    let mut append = |height, term| journal.append(term, &mut draft(height, 1));
    append(1, term(5, 1)).unwrap();
    append(2, term(5, 1)).unwrap();
    assert!(matches!(append(3, term(5, 2)), Err(AppendError::SteppedDown)));
    assert!(matches!(append(3, term(4, 1)), Err(AppendError::SteppedDown)));
    append(3, term(6, 2)).unwrap();
    assert!(matches!(append(4, term(5, 1)), Err(AppendError::SteppedDown)));
    let (journal, _) = open(&storage).unwrap();
    assert_eq!((journal.head().epoch, journal.head().writer), (6, WriterId(2)));
}

#[test]
fn invalid_drafts_are_rejected() {
    let storage = memory_storage(1);
    let open = || open(&storage).unwrap().0;
    let error = open().append(TERM, &mut Draft::new()).unwrap_err();
    assert!(matches!(error, AppendError::Fatal(JournalError::InvalidDraft(_))));
    let mut journal = open();
    fill_to_height(&mut journal, 1);
    let error = journal.append(TERM, &mut draft(1, 1)).unwrap_err();
    let last = TimestampNs(common::block_timestamp(1).0);
    let AppendError::Fatal(JournalError::TimestampOutOfOrder {
        draft: reported_draft_time,
        last: reported_last_time,
    }) = error
    else {
        panic!("{error}");
    };
    assert_eq!((reported_draft_time, reported_last_time), (last, last));
}

#[test]
fn a_wrong_shard_or_key_is_rejected() {
    let storage = memory_storage(1);
    fill_to_height(&mut open(&storage).unwrap().0, 2);
    let open = |keys, options| {
        let storage: Arc<dyn Storage> = storage.clone();
        LocalJournal::open(storage, directory(), keys, options).map(|_| ())
    };
    let key = |id, byte| KeyRing::new(DataKey::new(KeyId(id), [byte; 32]));
    let other_shard = LocalOptions {
        shard: ShardId(1),
        ..OPTIONS
    };
    for error in [
        open(keys(), other_shard).unwrap_err(),
        open(key(1, 43), OPTIONS).unwrap_err(),
        open(key(2, 42), OPTIONS).unwrap_err(),
    ] {
        assert!(matches!(error, JournalError::Damaged { .. }), "{error}");
    }
    open(keys(), OPTIONS).unwrap();
}

#[test]
fn old_blocks_stay_readable_when_the_key_is_rotated() {
    let storage = memory_storage(1);
    let file = directory().with_file_name("keys");
    storage.create_directory(file.parent().unwrap()).unwrap();
    let line = |id: u32| format!("{id} {}\n", format!("{id:02x}").repeat(32));
    let key_ring_from = |text: String| {
        storage.replace(&file, text.as_bytes()).unwrap();
        KeyRing::read_or_create(&*storage, &file).unwrap()
    };
    let open = |keys| {
        let storage: Arc<dyn Storage> = storage.clone();
        LocalJournal::open(storage, directory(), keys, OPTIONS).map(|(journal, _)| journal)
    };
    fill_to_height(&mut open(key_ring_from(line(1))).unwrap(), 3);
    let mut journal = open(key_ring_from(line(1) + &line(2))).unwrap();
    fill_to_height(&mut journal, 6);
    assert_eq!(journal.reader().scan(Height(1)).filter(Result::is_ok).count(), 6);
    // The second segment needs the second key only.
    assert!(
        open(key_ring_from(line(2)))
            .unwrap()
            .reader()
            .read(Height(1))
            .is_err()
    );
    assert!(open(key_ring_from(line(1))).is_err());
}

#[test]
fn blocks_are_read_while_others_are_appended() {
    let storage = memory_storage(1);
    let (mut journal, _) = open(&storage).unwrap();
    let reader = journal.reader();
    std::thread::scope(|scope| {
        scope.spawn(|| fill_to_height(&mut journal, 300));
        let mut last_seen_height = 0;
        while last_seen_height < 300 {
            for block in reader.scan(Height(last_seen_height + 1)) {
                let block = block.unwrap();
                assert_eq!(block.height, Height(last_seen_height + 1));
                assert!(is_as_written(&block, 1));
                last_seen_height += 1;
            }
            std::thread::yield_now();
        }
    });
}

/// Operators' scripts depend on these codes.
#[test]
fn error_codes_are_stable() {
    let height = Height(1);
    let io_error = || std::io::Error::from(std::io::ErrorKind::Other);
    let path = directory().to_owned();
    let errors = [
        JournalError::Io {
            action: "read",
            path: path.clone(),
            source: io_error(),
        },
        JournalError::Damaged {
            file: path.clone(),
            offset: 0,
            height,
            damage: journal::Damage::CorruptHeader,
        },
        JournalError::NoBlock { height, head: height },
        JournalError::MissingBlocks {
            directory: path.clone(),
            head: height,
            durable: height,
        },
        JournalError::SegmentGap {
            file: path.clone(),
            found: height,
            expected: height,
        },
        JournalError::InvalidSegmentName { file: path.clone() },
        JournalError::DamagedWatermark { file: path },
        JournalError::InvalidDraft(""),
        JournalError::TimestampOutOfOrder {
            draft: TimestampNs(1),
            last: TimestampNs(1),
        },
        JournalError::Stopped,
    ];
    for (number, error) in (1..).zip(&errors) {
        assert_eq!(error.code(), format!("JRN-{number:04}"));
        assert!(error.to_string().starts_with(error.code()));
    }
    let append_errors = [
        AppendError::Full(io_error()),
        AppendError::SteppedDown,
        AppendError::Unknown,
        AppendError::Fatal(JournalError::Stopped),
    ];
    for (number, error) in (101..).zip(&append_errors) {
        assert_eq!(error.code(), format!("JRN-{number:04}"));
        assert!(error.to_string().starts_with(error.code()));
    }
}

#[test]
fn a_concurrent_preparer_never_removes_the_segment_being_renamed() {
    let directory = tempfile::TempDir::new().unwrap();
    let storage: Arc<dyn storage::Storage> = Arc::new(storage::FileSystem);
    let options = LocalOptions {
        segment_bytes: 4_096,
        ..LocalOptions::default()
    };
    let keys = storage::KeyRing::new(storage::DataKey::new(storage::KeyId(1), [7; 32]));
    let (mut journal, _) = LocalJournal::open(storage, directory.path(), keys, options).unwrap();
    let preparer = journal.preparer();
    let stop = Arc::new(std::sync::atomic::AtomicBool::new(false));
    let stop_flag = stop.clone();
    let background = std::thread::spawn(move || {
        while !stop_flag.load(std::sync::atomic::Ordering::Relaxed) {
            preparer.step().unwrap();
        }
    });
    let term = journal::Term {
        epoch: 1,
        writer: journal::WriterId(1),
    };
    // Every block needs a segment of its own.
    for time in 1..=400 {
        let mut draft = epoch_draft(time);
        journal.append(term, &mut draft).unwrap();
    }
    stop.store(true, std::sync::atomic::Ordering::Relaxed);
    background.join().unwrap();
}

fn epoch_draft(time: u64) -> journal::Draft {
    let outcome = ledger::Outcome {
        timestamp: ledger::TimestampNs(time),
        ..ledger::Outcome::default()
    };
    let mut draft = journal::Draft::new();
    draft.push(outcome.timestamp, &journal::Command::BeginEpoch, &outcome);
    draft
}

#[test]
fn a_term_begins_with_an_epoch_block_that_replay_accepts() {
    let storage = memory_storage(1);
    let (mut journal, _) = open(&storage).unwrap();
    let first_term = journal
        .begin_term(WriterId(5), common::block_timestamp(1))
        .unwrap();
    assert_eq!((first_term.epoch, journal.head().height), (1, Height(1)));
    // The last command of a block takes as many nanoseconds as it has events.
    let mut long_draft = Draft::new();
    let (command, outcome) = request(7, 100);
    long_draft.push(common::block_timestamp(2), &command, &outcome);
    journal.append(first_term, &mut long_draft).unwrap();
    let second_term = journal
        .begin_term(WriterId(6), common::block_timestamp(1))
        .unwrap();
    assert_eq!((second_term.epoch, journal.head().height), (2, Height(3)));
    assert_eq!(
        journal.head().timestamp,
        TimestampNs(common::block_timestamp(2).0 + 100),
        "the clock is behind, so time continues from the last event"
    );
    journal
        .append(second_term, &mut draft(1_000, 1))
        .expect("the new term can append");
    assert!(matches!(
        journal.append(first_term, &mut draft(2_000, 1)),
        Err(AppendError::SteppedDown)
    ));
}
