//! Regression tests for bugs that the simulator found, on a real disk with the node's real threads.

use crate::support::{call, open, options, stop, two_accounts};
use ledger::{CreateTransferResult, Height, LedgerId, TransferId};
use node::{Node, NodeError, RequestBody};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tempfile::TempDir;

const TIMEOUT: Duration = Duration::from_secs(60);
/// The number of distinct trial balances to check.
const TRIAL_BALANCE_SAMPLES: usize = 150;
/// The number of concurrent clients.
const CLIENT_COUNT: u128 = 64;

pub fn transfers(first_id: u128, count: u128) -> RequestBody {
    crate::support::transfers(first_id..first_id + count, 1)
}

pub async fn open_with_accounts(directory: &Path) -> Node {
    let node = open(directory);
    call(&node, two_accounts()).await;
    node
}

/// The total amount moved by the end of each block, computed from the feed alone.
async fn moved_by_height(node: &Node) -> BTreeMap<Height, u128> {
    let mut feed = node.feed(Height(1));
    let mut moved = BTreeMap::new();
    let mut sum = 0;
    for _ in 0..node.status().height.0 {
        let block = feed.next().await.unwrap().expect("the block is readable");
        for entry in &block.entries {
            if let journal::Results::Transfers(results) = &entry.results {
                let is_created = |result: &&CreateTransferResult| **result == CreateTransferResult::Created;
                sum += results.iter().filter(is_created).count() as u128;
            }
        }
        moved.insert(block.height, sum);
    }
    moved
}

/// Seed 1: a trial balance must show the state at the end of the block that it reports, not partway through.
#[tokio::test(flavor = "multi_thread")]
async fn trial_balance_matches_the_height_it_reports() {
    let directory = TempDir::new().unwrap();
    let node = Arc::new(open_with_accounts(directory.path()).await);
    let should_stop = Arc::new(AtomicBool::new(false));
    let clients: Vec<_> = (0..CLIENT_COUNT)
        .map(|client_number| {
            let (node, should_stop) = (node.clone(), should_stop.clone());
            tokio::spawn(async move {
                let mut id = 1 + (client_number << 64);
                // Large requests make blocks that another thread commits; meanwhile the next one fills.
                let count = if client_number.is_multiple_of(16) {
                    2_000
                } else {
                    1
                };
                while !should_stop.load(Ordering::Relaxed) {
                    call(&node, transfers(id, count)).await;
                    id += count;
                }
            })
        })
        .collect();
    let mut samples = BTreeSet::new();
    let mut deadline = Instant::now() + TIMEOUT;
    while samples.len() < TRIAL_BALANCE_SAMPLES {
        assert!(Instant::now() < deadline, "the load produces no blocks");
        let trial_balance = node.trial_balance(LedgerId(1)).await.unwrap();
        if samples.insert((trial_balance.height, trial_balance.totals.debits_posted.0)) {
            deadline = Instant::now() + TIMEOUT;
        }
    }
    should_stop.store(true, Ordering::Relaxed);
    for client in clients {
        client.await.unwrap();
    }
    let moved = moved_by_height(&node).await;
    for (height, sum) in &samples {
        assert_eq!(moved[height], *sum, "at height {height}");
    }
    stop(&node);
}

/// Seed 15154: a flipped bit in the manifest's key id must not be mistaken for a missing key and prevent
/// startup.
#[tokio::test(flavor = "multi_thread")]
async fn flipped_bit_in_the_history_manifest_is_repaired_at_startup() {
    let directory = TempDir::new().unwrap();
    let node = open_with_accounts(directory.path()).await;
    for round in 0..5 {
        call(&node, transfers(1 + round * 40, 40)).await;
    }
    stop(&node);
    let manifest = directory.path().join("history/MANIFEST");
    let length = std::fs::read(&manifest).unwrap().len();
    for offset in (0..length).step_by(3) {
        let mut bytes = std::fs::read(&manifest).unwrap();
        // A rebuild writes a new manifest, which may be shorter.
        let offset = offset.min(bytes.len() - 1);
        bytes[offset] ^= 1 << (offset % 8);
        std::fs::write(&manifest, bytes).unwrap();
        let node = open(directory.path());
        let found = node.transfers((1..=200).map(TransferId).collect()).await.unwrap();
        assert_eq!(found.len(), 200, "byte {offset}");
        stop(&node);
    }
    let report = node::verify(&options(directory.path()), |_, _, _| {}).expect("verification runs");
    assert!(report.is_ok(), "{:?}", report.problems);
}

#[tokio::test(flavor = "multi_thread")]
async fn partial_snapshot_is_removed_at_startup() {
    let directory = TempDir::new().unwrap();
    let node = open_with_accounts(directory.path()).await;
    call(&node, transfers(1, 200)).await;
    stop(&node);
    let partial_snapshot = directory
        .path()
        .join("snapshots/snapshot-00000000000000000009.tmp");
    std::fs::write(&partial_snapshot, [7; 1_000]).unwrap();
    let node = open(directory.path());
    assert!(!partial_snapshot.exists());
    stop(&node);
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_key_is_reported_and_not_regenerated() {
    let directory = TempDir::new().unwrap();
    let node = open_with_accounts(directory.path()).await;
    stop(&node);
    let (key_file, moved_key_file) = (directory.path().join("keys"), directory.path().join("aside"));
    std::fs::rename(&key_file, &moved_key_file).unwrap();
    let opened = Node::open(&options(directory.path()), |_, _| {}).map(drop);
    let verified = node::verify(&options(directory.path()), |_, _, _| {}).map(drop);
    for error in [opened.unwrap_err(), verified.unwrap_err()] {
        let is_missing =
            matches!(&error, NodeError::Key(storage::KeyError::Missing { path }) if *path == key_file);
        assert!(is_missing, "{error}");
        assert!(!key_file.exists());
    }
    std::fs::rename(&moved_key_file, &key_file).unwrap();
    stop(&open(directory.path()));
}

fn snapshot_names(directory: &Path) -> BTreeSet<String> {
    let files = std::fs::read_dir(directory.join("snapshots")).unwrap();
    files
        .map(|file| file.unwrap().file_name().into_string().unwrap())
        .collect()
}

fn copy_directory(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let to = to.join(entry.file_name());
        match entry.file_type().unwrap().is_dir() {
            true => copy_directory(&entry.path(), &to),
            false => drop(std::fs::copy(entry.path(), to).unwrap()),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_snapshots_are_replaced() {
    let directory = TempDir::new().unwrap();
    let node = open_with_accounts(directory.path()).await;
    for round in 0..5 {
        call(&node, transfers(1 + 200 * round, 200)).await;
    }
    stop(&node);
    let old_snapshots = snapshot_names(directory.path());
    for newer in old_snapshots.iter().skip(1) {
        std::fs::write(directory.path().join("snapshots").join(newer), [7; 1_000]).unwrap();
    }
    stop(&open(directory.path()));
    let new_snapshots = snapshot_names(directory.path());
    assert!(
        new_snapshots.last() > old_snapshots.last(),
        "expected a new snapshot: {new_snapshots:?}"
    );
    let node = Node::open(&options(directory.path()), |height, _| {
        panic!("replayed block {height}")
    });
    stop(&node.unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_to_an_earlier_point_removes_later_snapshots() {
    let directory = TempDir::new().unwrap();
    let (late_directory, early_directory) = (directory.path().join("late"), directory.path().join("early"));
    let node = open_with_accounts(&late_directory).await;
    call(&node, transfers(1, 200)).await;
    stop(&node);
    copy_directory(&late_directory, &early_directory);
    let early_snapshots = snapshot_names(&early_directory);
    let node = open(&late_directory);
    for round in 1..6 {
        call(&node, transfers(1_000 * round, 200)).await;
    }
    stop(&node);
    let stale = &snapshot_names(&late_directory) - &early_snapshots;
    assert!(!stale.is_empty(), "expected later snapshots");
    copy_directory(
        &late_directory.join("snapshots"),
        &early_directory.join("snapshots"),
    );
    stop(&open(&early_directory));
    assert!(
        snapshot_names(&early_directory).is_disjoint(&stale),
        "{:?}",
        snapshot_names(&early_directory)
    );
}
