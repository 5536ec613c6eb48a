//! The bytes that a ledger takes in each place.

use super::bank::{Bank, Running};
use super::database::Database;
use super::report::figure;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A segment or a snapshot.
pub struct NumberedFile {
    pub height: u64,
    pub bytes: u64,
}

pub struct Usage {
    /// In PostgreSQL or in segments.
    pub journal: u64,
    /// The history index and the audit tiles.
    pub index: u64,
    pub snapshot: u64,
    pub archived_blocks: u64,
}

impl Usage {
    /// Stops the node first, so that its index and its snapshot are complete.
    pub fn after_stop(bank: &Bank, node: Running, database: Option<&Database>) -> Self {
        bank.wait_until_archived(&node);
        node.stop();
        let bytes = |name: &str| bytes_below(&bank.path(name));
        let base_backups: u64 = entries(&bank.path("archive"))
            .iter()
            .map(|ledger| bytes_below(&ledger.join("files")))
            .sum();
        Self {
            journal: database.map_or_else(|| bytes("data/journal"), Database::bytes),
            index: bytes("data/history") + bytes("data/transparency-log"),
            snapshot: numbered_files(&bank.path("data/snapshots"), "bin")
                .last()
                .expect("a shutdown takes a snapshot")
                .bytes,
            archived_blocks: bytes("archive") - base_backups,
        }
    }

    pub fn print_growth(&self, before: &Self, count: u64, unit: &str) {
        println!("bytes per {unit}");
        figure("  journal", growth(before.journal, self.journal, count));
        figure(
            "  index and audit tiles, also in a base backup",
            growth(before.index, self.index, count),
        );
        figure(
            "  each snapshot, also in a base backup",
            growth(before.snapshot, self.snapshot, count),
        );
        figure(
            "  archived blocks, before merged objects expire",
            growth(before.archived_blocks, self.archived_blocks, count),
        );
    }
}

pub fn growth(before: u64, after: u64, count: u64) -> f64 {
    (after as f64 - before as f64) / count as f64
}

/// The memory that a stopped ledger needs once it is started. Its caches are then empty, the allocator returns free
/// pages at once, and the lowest sample leaves out the buffers of background tasks.
pub fn memory_after_start(bank: &Bank) -> u64 {
    let mut command = bank.serve_command("data", "");
    command
        .env("MIMALLOC_PURGE_DELAY", "0")
        .env("MIMALLOC_ALLOW_THP", "0");
    let node = bank.launch(&mut command);
    bank.check_books(&node);
    let samples = (0..30).map(|_| {
        std::thread::sleep(Duration::from_millis(100));
        anonymous_bytes(&node)
    });
    samples.min().expect("there are samples")
}

/// Resident memory without the pages of the binary.
pub fn anonymous_bytes(node: &Running) -> u64 {
    let status =
        fs::read_to_string(format!("/proc/{}/status", node.process.child.id())).expect("the node runs");
    let kib = status.lines().find_map(|line| {
        line.strip_prefix("RssAnon:")?
            .split_whitespace()
            .next()?
            .parse::<u64>()
            .ok()
    });
    kib.expect("the kernel reports anonymous memory") * 1_024
}

/// The sorted entries of a directory, or none if it does not exist.
pub fn entries(directory: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<PathBuf> = fs::read_dir(directory)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
        .collect();
    paths.sort();
    paths
}

/// Sums lengths, because the file system's rounding matters only for shrunken files.
pub fn bytes_below(path: &Path) -> u64 {
    match path.is_dir() {
        true => entries(path).iter().map(|entry| bytes_below(entry)).sum(),
        false => path.metadata().map_or(0, |metadata| metadata.len()),
    }
}

/// The files with this extension, in the order of the heights in their names.
pub fn numbered_files(directory: &Path, extension: &str) -> Vec<NumberedFile> {
    entries(directory)
        .iter()
        .filter(|path| path.extension().is_some_and(|it| it == extension))
        .filter_map(|path| {
            Some(NumberedFile {
                height: path
                    .file_stem()?
                    .to_str()?
                    .trim_start_matches("snapshot-")
                    .parse()
                    .ok()?,
                bytes: bytes_below(path),
            })
        })
        .collect()
}
