//! Tests that a replay is short, merges the index, and resumes after an interruption.

use crate::healing::{open_with_accounts, transfers};
use crate::support::{call, options, stop};
use ledger::LedgerId;
use node::Node;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::Path;
use tempfile::TempDir;

/// Each block fills one run of the index, and every second one makes a snapshot due.
const BLOCK_ROWS: u128 = 64;

async fn stopped_ledger(blocks: u128) -> TempDir {
    let directory = TempDir::new().unwrap();
    let node = open_with_accounts(directory.path()).await;
    for block in 0..blocks {
        call(&node, transfers(1 + block * BLOCK_ROWS, BLOCK_ROWS)).await;
    }
    stop(&node);
    directory
}

/// Runs `work` until it has reported its progress `reports` times.
fn interrupt_at(mut reports: u32, work: impl FnOnce(&mut dyn FnMut())) {
    let mut report = || {
        reports -= 1;
        if reports == 0 {
            resume_unwind(Box::new("interrupted"));
        }
    };
    assert!(catch_unwind(AssertUnwindSafe(|| work(&mut report))).is_err());
}

fn interrupt_verification(directory: &Path) {
    interrupt_at(8, |report| {
        drop(node::verify(&options(directory), |_, _, _| report()))
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_after_a_clean_shutdown_replays_nothing() {
    let directory = stopped_ledger(0).await;
    let node = Node::open(&options(directory.path()), |height, _| {
        panic!("replayed block {height}")
    })
    .unwrap();
    assert_eq!(node.trial_balance(LedgerId(1)).await.unwrap().account_count, 2);
    stop(&node);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_rebuild_has_merged_its_runs_and_resumes() {
    let directory = stopped_ledger(40).await;
    let options = options(directory.path());
    for derived in ["history", "snapshots"] {
        std::fs::remove_dir_all(directory.path().join(derived)).unwrap();
    }
    interrupt_at(36, |report| drop(Node::open(&options, |_, _| report())));
    let files = std::fs::read_dir(directory.path().join("history"))
        .unwrap()
        .count();
    assert!(files < 16, "{files} files");

    let mut replayed = Vec::new();
    let node = Node::open(&options, |height, _| replayed.push(height.0)).unwrap();
    assert!(replayed[0] >= 36, "{replayed:?}");
    // Ids from before the interruption are still used.
    call(&node, transfers(1, 40 * BLOCK_ROWS)).await;
    let totals = node.trial_balance(LedgerId(1)).await.unwrap().totals;
    assert_eq!(totals.debits_posted.0, 40 * BLOCK_ROWS);
    stop(&node);
    assert!(node::verify(&options, |_, _, _| {}).unwrap().is_ok());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_verification_resumes_but_still_checks_every_block() {
    let directory = stopped_ledger(10).await;
    let verify = || node::verify(&options(directory.path()), |_, _, _| {}).unwrap();
    interrupt_verification(directory.path());
    let resumed = verify();
    assert!(resumed.is_ok() && resumed.resumed_blocks >= 6, "{resumed:?}");
    assert_eq!(u128::from(resumed.index_rows), 10 * BLOCK_ROWS);
    assert_eq!(verify().resumed_blocks, 0);

    interrupt_verification(directory.path());
    let files = std::fs::read_dir(directory.path().join("journal")).unwrap();
    let paths = files.map(|file| file.unwrap().path());
    let segment = paths
        .filter(|path| path.extension().is_some_and(|it| it == "segment"))
        .min()
        .unwrap();
    let mut bytes = std::fs::read(&segment).unwrap();
    bytes[200] ^= 4;
    std::fs::write(&segment, bytes).unwrap();
    assert!(!verify().is_ok());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_verification_of_another_journal_is_not_resumed() {
    let first = stopped_ledger(10).await;
    for blocks in [1, 10] {
        let other = TempDir::new().unwrap();
        std::fs::copy(first.path().join("keys"), other.path().join("keys")).unwrap();
        let node = open_with_accounts(other.path()).await;
        for id in 1..=blocks {
            call(&node, transfers(id, 1)).await;
        }
        stop(&node);
        interrupt_verification(first.path());
        std::fs::rename(first.path().join("verify.tmp"), other.path().join("verify.tmp")).unwrap();
        let report = node::verify(&options(other.path()), |_, _, _| {}).unwrap();
        assert!(report.is_ok() && report.resumed_blocks == 0, "{report:?}");
        assert_eq!(u128::from(report.rows), blocks);
    }
}
