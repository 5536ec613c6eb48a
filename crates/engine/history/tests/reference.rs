//! Compares the index with a naive model, using flush sizes small enough to exercise every code path.

use crate::support;

use history::{HistoryError, Options, Writer};
use ledger::{AccountNumber, Height, Outcome, RowNumber};
use rand::RngExt;
use support::{Model, file_system, keys, run_jobs};

fn options() -> Options {
    Options {
        flush_rows: 60,
        merge_fan_in: 3,
        store_file_bytes: 300_000,
        ..Options::default()
    }
}

#[test]
fn queries_match_a_full_scan_across_flushes_merges_and_restarts() {
    for seed in 1..5 {
        let directory = tempfile::tempdir().unwrap();
        let mut model = Model::new(seed);
        let open = || Writer::open(file_system(), directory.path(), &keys(), options()).unwrap();
        let (mut writer, mut reader) = open();
        let mut held_jobs = Vec::new();
        for _ in 0..120 {
            model.append_random_block(&mut writer);
            match model.random.random_range(0..10) {
                0 => run_jobs(&mut writer),
                // Hold the job, so that it finishes several blocks later.
                1..4 => held_jobs.extend(writer.next_job()),
                4 | 5 => {
                    for job in held_jobs.drain(..) {
                        writer.install(job.run(&history::Unthrottled).unwrap()).unwrap();
                    }
                }
                6 => writer.freeze(),
                7 if model.random.random_range(0..3) == 0 => {
                    held_jobs.clear();
                    let durable = writer.durable_position();
                    drop((writer, reader));
                    (writer, reader) = open();
                    assert_eq!(
                        (writer.durable_position(), writer.published_position()),
                        (durable, durable)
                    );
                    // The replay may start before the index's durable position.
                    let from = (durable.height.0 as usize).saturating_sub(model.random.random_range(0..4));
                    model.replay_from(&mut writer, from.max(1));
                }
                _ => {}
            }
            if model.random.random_range(0..4) == 0 {
                model.check_queries(&reader);
            }
        }
        held_jobs.clear();
        run_jobs(&mut writer);
        model.check_queries(&reader);
        assert!(writer.durable_position().next_row.0 > 1_000, "the runs were used");
    }
}

#[test]
fn a_reader_sees_nothing_before_the_commit_and_all_of_it_after() {
    let directory = tempfile::tempdir().unwrap();
    let mut model = Model::new(11);
    let (mut writer, reader) = Writer::open(file_system(), directory.path(), &keys(), options()).unwrap();
    let mut scratch_model = Model::new(11);
    let scratch_directory = tempfile::tempdir().unwrap();
    let (mut scratch_writer, _) =
        Writer::open(file_system(), scratch_directory.path(), &keys(), options()).unwrap();
    for _ in 0..30 {
        let position_before = reader.published_position();
        scratch_model.append_random_block(&mut scratch_writer);
        for outcome in scratch_model.blocks.last().unwrap() {
            writer.append(outcome).unwrap();
            run_jobs(&mut writer);
            model.check_queries(&reader);
        }
        assert_eq!(reader.published_position(), position_before);
        model = {
            let position = scratch_model.position();
            writer.commit(position.height, position.hash).unwrap();
            let mut copy = Model::new(11);
            copy.rows.clone_from(&scratch_model.rows);
            copy.metadata.clone_from(&scratch_model.metadata);
            copy.accounts.clone_from(&scratch_model.accounts);
            copy.account_metadata.clone_from(&scratch_model.account_metadata);
            copy.blocks.clone_from(&scratch_model.blocks);
            copy
        };
        model.check_queries(&reader);
    }
}

#[test]
fn merged_files_are_deleted_when_their_last_reader_is_dropped() {
    let directory = tempfile::tempdir().unwrap();
    let mut model = Model::new(12);
    let (mut writer, reader) = Writer::open(file_system(), directory.path(), &keys(), options()).unwrap();
    for _ in 0..60 {
        model.append_random_block(&mut writer);
        run_jobs(&mut writer);
    }
    let files_before_reopen = std::fs::read_dir(directory.path()).unwrap().count();
    drop((writer, reader));
    let (_writer, reader) = Writer::open(file_system(), directory.path(), &keys(), options()).unwrap();
    let files_after_reopen = std::fs::read_dir(directory.path()).unwrap().count();
    assert_eq!(
        files_before_reopen, files_after_reopen,
        "nothing was left over for the next start to remove"
    );
    assert!(reader.published_position().next_row.0 > 0);
}

#[test]
fn gaps_and_inconsistencies_are_rejected_with_specific_errors() {
    let directory = tempfile::tempdir().unwrap();
    let mut model = Model::new(13);
    let (mut writer, _) = Writer::open(file_system(), directory.path(), &keys(), options()).unwrap();
    while model.rows.len() < 10 {
        model.append_random_block(&mut writer);
    }
    let next_row = model.rows.len() as u64;
    let row = *model
        .rows
        .iter()
        .rfind(|row| row.debit != AccountNumber::NONE)
        .unwrap();
    let gap = Outcome {
        first_row: RowNumber(next_row + 1),
        rows: vec![row],
        ..Outcome::default()
    };
    assert!(matches!(
        writer.append(&gap),
        Err(HistoryError::Gap { what: "row", found, expected }) if found == next_row + 1 && expected == next_row
    ));
    let mut out_of_order_row = row;
    out_of_order_row.transfer.timestamp.0 = 1;
    let outcome = Outcome {
        first_row: RowNumber(next_row),
        rows: vec![out_of_order_row],
        ..Outcome::default()
    };
    assert!(
        matches!(writer.append(&outcome), Err(HistoryError::Inconsistent { number, .. }) if number == next_row)
    );
    let mut unknown_account = row;
    unknown_account.debit = AccountNumber(u32::MAX - 1);
    let mut swapped = row;
    std::mem::swap(&mut swapped.debit, &mut swapped.credit);
    for mut wrong in [unknown_account, swapped] {
        wrong.transfer.timestamp = model.rows.last().unwrap().transfer.timestamp;
        let outcome = Outcome {
            first_row: RowNumber(next_row),
            rows: vec![wrong],
            ..Outcome::default()
        };
        assert!(matches!(
            writer.append(&outcome),
            Err(HistoryError::Inconsistent { .. })
        ));
    }
    let position = model.position();
    writer.commit(position.height, position.hash).unwrap();
    assert!(writer.commit(position.height, [0xee; 32]).is_err());
    let outcome = Outcome {
        first_account: AccountNumber(0),
        new_accounts: vec![model.accounts[1]],
        ..Outcome::default()
    };
    assert!(matches!(
        writer.append(&outcome),
        Err(HistoryError::Inconsistent { number: 0, .. })
    ));
    writer.commit(Height(position.height.0 + 1), [1; 32]).unwrap();
    // The same checks still apply after a restart.
    writer.freeze();
    run_jobs(&mut writer);
    drop(writer);
    let (mut writer, _) = Writer::open(file_system(), directory.path(), &keys(), options()).unwrap();
    assert_eq!(writer.durable_position().next_row.0, next_row);
    let outcome = Outcome {
        first_row: RowNumber(next_row),
        rows: vec![out_of_order_row],
        ..Outcome::default()
    };
    assert!(
        matches!(writer.append(&outcome), Err(HistoryError::Inconsistent { number, .. }) if number == next_row)
    );
    let mut out_of_order_account = model.accounts[0];
    out_of_order_account.id.0 ^= 2;
    let first_account = AccountNumber(model.accounts.len() as u32);
    let outcome = Outcome {
        first_account,
        new_accounts: vec![out_of_order_account],
        ..Outcome::default()
    };
    assert!(matches!(
        writer.append(&outcome),
        Err(HistoryError::Inconsistent { .. })
    ));
}

#[test]
fn a_reset_leaves_an_empty_index() {
    let directory = tempfile::tempdir().unwrap();
    let mut model = Model::new(14);
    let (mut writer, reader) = Writer::open(file_system(), directory.path(), &keys(), options()).unwrap();
    for _ in 0..20 {
        model.append_random_block(&mut writer);
        run_jobs(&mut writer);
    }
    drop((writer, reader));
    Writer::reset(&storage::FileSystem, directory.path()).unwrap();
    assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0);
    let (mut writer, reader) = Writer::open(file_system(), directory.path(), &keys(), options()).unwrap();
    assert_eq!(reader.published_position(), history::Position::default());
    model.replay_from(&mut writer, 1);
    model.check_queries(&reader);
}

#[test]
fn flushes_grow_with_the_manifest() {
    use storage::Storage as _;
    let disk = std::sync::Arc::new(faulty_storage::FaultyStorage::new(1));
    let directory = std::path::Path::new("/history");
    disk.create_directory(directory).unwrap();
    let options = Options {
        flush_rows: 1,
        ..Options::default()
    };
    let (mut writer, reader) = Writer::open(disk, directory, &keys(), options).unwrap();
    let mut model = Model::new(1);
    let mut flushes = 0;
    for _ in 0..500 {
        model.append_random_block(&mut writer);
        flushes += writer.flush_backlog();
        run_jobs(&mut writer);
    }
    assert!((256..440).contains(&flushes), "{flushes} flushes");
    model.check_queries(&reader);
}
