//! Crashes the machine at every operation of a workload. Afterwards the journal must hold every acknowledged
//! block unchanged, and at most one more.

use crate::common;

use common::{TERM, draft, is_as_written, memory_storage, open};
use faulty_storage::{FaultRates, FaultyStorage};
use journal::{AppendError, Journal};
use ledger::Height;
use std::sync::Arc;

/// The number of transfers in the block at `height`. Sizes range from one sector to more than a segment.
fn transfer_count(height: u64) -> usize {
    [1, 20, 3, 150, 1, 1, 400, 60][height as usize % 8]
}

/// Appends blocks up to `target_height`, interleaved with preparer steps. Returns the last acknowledged height.
fn run_workload(storage: &Arc<FaultyStorage>, target_height: u64) -> u64 {
    let Ok((mut journal, recovered)) = open(storage) else {
        return 0;
    };
    let mut acknowledged = recovered.head.height.0;
    while acknowledged < target_height {
        let height = acknowledged + 1;
        if journal
            .append(TERM, &mut draft(height, transfer_count(height)))
            .is_err()
        {
            break;
        }
        acknowledged = height;
        if height.is_multiple_of(3) && journal.preparer().step().is_err() {
            break;
        }
    }
    acknowledged
}

/// Reopens the journal and checks that it holds all acknowledged blocks and at most one more, each unchanged.
/// Returns the head and whether a torn tail was discarded.
fn reopen_and_check(storage: &Arc<FaultyStorage>, acknowledged: u64, context: &str) -> (u64, bool) {
    let (journal, recovered) = open(storage).unwrap_or_else(|error| panic!("{context}: {error}"));
    let head = recovered.head.height.0;
    assert!(
        head == acknowledged || head == acknowledged + 1,
        "{context}: {acknowledged} were acknowledged, {head} found"
    );
    let mut blocks = 0;
    for block in journal.reader().scan(Height(1)) {
        let block = block.unwrap_or_else(|error| panic!("{context}: {error}"));
        assert!(
            is_as_written(&block, transfer_count(block.height.0)),
            "{context}: block {}",
            block.height
        );
        blocks += 1;
    }
    assert_eq!(blocks, head, "{context}");
    (head, recovered.torn_tail.is_some())
}

#[test]
fn a_crash_at_any_operation_loses_nothing_acknowledged() {
    const BLOCKS: u64 = 14;
    let storage = memory_storage(0);
    assert_eq!(run_workload(&storage, BLOCKS), BLOCKS);
    let operations = storage.operation_count();
    assert!(operations > 60, "the workload has {operations} operations");
    let mut torn_count = 0;
    for seed in 0..12 {
        for operation in 0..operations {
            let context = format!("seed {seed}, operation {operation}");
            let storage = memory_storage(seed * 1_000_003 + operation);
            storage.crash_at(operation);
            let acknowledged = run_workload(&storage, BLOCKS);
            assert!(storage.has_crashed(), "{context}");
            storage.restart();
            // The machine may crash again during recovery.
            storage.crash_at(storage.operation_count() + seed % 7);
            match open(&storage) {
                Ok((_, recovered)) => torn_count += u64::from(recovered.torn_tail.is_some()),
                Err(error) => assert!(storage.has_crashed(), "{context}: {error}"),
            }
            storage.crash();
            storage.restart();
            let (head, was_torn) = reopen_and_check(&storage, acknowledged, &context);
            torn_count += u64::from(was_torn);
            assert_eq!(
                run_workload(&storage, BLOCKS + 2),
                BLOCKS + 2,
                "{context}: appends must resume from height {head}"
            );
            reopen_and_check(&storage, BLOCKS + 2, &context);
        }
    }
    assert!(
        torn_count > 40,
        "only {torn_count} blocks were torn, too few for a meaningful test"
    );
}

#[test]
fn a_killed_process_leaves_at_most_one_block_more() {
    const BLOCKS: u64 = 14;
    let storage = memory_storage(0);
    run_workload(&storage, BLOCKS);
    for operation in 0..storage.operation_count() {
        let storage = memory_storage(operation);
        storage.crash_at(operation);
        let acknowledged = run_workload(&storage, BLOCKS);
        storage.restart_process();
        reopen_and_check(&storage, acknowledged, &format!("operation {operation}"));
    }
}

#[test]
fn random_faults_and_crashes_for_a_long_time_lose_nothing_acknowledged() {
    for seed in 0..60 {
        let storage = memory_storage(seed);
        let mut acknowledged = 0;
        for round in 0..12 {
            let context = format!("seed {seed}, round {round}");
            storage.set_rates(FaultRates {
                read_ppm: 2_000,
                write_ppm: 20_000,
                sync_ppm: 20_000,
                flip_ppm: 0,
            });
            storage.set_capacity((round % 3 == 1).then_some(80_000 + round * 40_000));
            if let Ok((mut journal, recovered)) = open(&storage) {
                acknowledged = recovered.head.height.0.max(acknowledged);
                for _ in 0..20 {
                    let height = journal.head().height.0 + 1;
                    match journal.append(TERM, &mut draft(height, transfer_count(height))) {
                        Ok(_) => acknowledged = height,
                        Err(AppendError::Full(_)) => {}
                        Err(_) => break,
                    }
                    let _ = journal.preparer().step();
                }
            }
            if round % 4 == 3 {
                storage.restart_process();
            } else {
                storage.crash();
                storage.restart();
            }
            storage.set_rates(FaultRates::default());
            storage.set_capacity(None);
            (acknowledged, _) = reopen_and_check(&storage, acknowledged, &context);
        }
    }
}
