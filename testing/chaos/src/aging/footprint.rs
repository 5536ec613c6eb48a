//! Bytes per account and per transfer. Index runs keep their real size here, because small ones are mostly padding.

use super::Size;
use super::bank::{BATCHED, Bank, Requests, SINGLE};
use super::database::Database;
use super::report::{Report, Target, figure};
use super::usage::{Usage, anonymous_bytes, growth, memory_after_start, numbered_files};
use harness::wait::wait_for;

const YOUNG_ROWS: u64 = 500_000;
const ADDED_ACCOUNTS: u64 = 300_000;
/// The length of a compacted segment is never a multiple of this.
const PAGE_BYTES: u64 = 4_096;

fn grow(bank: &mut Bank, transfers: u64, requests: Requests, database: Option<&Database>) -> Usage {
    let node = bank.start();
    bank.load(&node, transfers, requests);
    Usage::after_stop(bank, node, database)
}

pub fn compaction(size: &Size, report: &mut Report) {
    let count = size.single_transfers;
    let mut bank = Bank::create("segment_bytes = 524288\n", None);
    let before = grow(&mut bank, 1, SINGLE, None);
    let node = bank.start();
    let first_height = node.height();
    bank.load(&node, count, SINGLE);
    let blocks_per_transfer = figure(
        "blocks per single transfer",
        growth(first_height, node.height(), count),
    );
    // Only sealed segments count, because the open one does not grow with the history.
    let bytes_per_block = wait_for("the sealed segments are compacted", || {
        let mut segments = numbered_files(&bank.path("data/journal"), "segment");
        segments.retain(|segment| segment.height > first_height);
        // The last segment may be empty, and then does not seal its predecessor.
        segments.pop();
        let end = segments.pop()?;
        let blocks = end.height - segments.first()?.height;
        let bytes: u64 = segments.iter().map(|segment| segment.bytes).sum();
        let is_compacted = segments
            .iter()
            .all(|segment| !segment.bytes.is_multiple_of(PAGE_BYTES));
        is_compacted.then_some(bytes as f64 / blocks as f64)
    });
    let after = Usage::after_stop(&bank, node, None);
    println!("bytes per single transfer, standalone");
    let journal = figure("  compacted journal", bytes_per_block * blocks_per_transfer);
    let index = figure(
        "  index and audit tiles",
        growth(before.index, after.index, count),
    );
    report.check(
        "disk bytes per single transfer, after compaction",
        journal + index,
        Target::AtMost(600.0),
    );
    // The compacted segments alone must yield the same books.
    bank.remove("data/history");
    bank.remove("data/snapshots");
    bank.start_in("data", "");
}

pub fn memory(report: &mut Report) {
    let mut bank = Bank::create("segment_bytes = 4194304\nblock_cache_bytes = 1048576\n", None);
    let young = grow(&mut bank, YOUNG_ROWS, BATCHED, None);
    let young_memory = memory_after_start(&bank);
    figure("MB of memory after a start, young", young_memory as f64 / 1e6);
    let added_rows = 9 * YOUNG_ROWS;
    let node = bank.start();
    for _ in 0..3 {
        bank.load(&node, added_rows / 3, BATCHED);
        let name = format!(
            "MB of memory with caches and buffers, at {} rows",
            bank.transfers()
        );
        figure(&name, anonymous_bytes(&node) as f64 / 1e6);
    }
    let old = Usage::after_stop(&bank, node, None);
    let old_memory = memory_after_start(&bank);
    report.check(
        "bytes of memory per row",
        growth(young_memory, old_memory, added_rows),
        Target::AtMost(4.0),
    );
    old.print_growth(&young, added_rows, "batched transfer, standalone");

    bank.accounts += ADDED_ACCOUNTS;
    grow(&mut bank, 1, SINGLE, None).print_growth(&old, ADDED_ACCOUNTS, "account, standalone");
    figure(
        "  memory",
        growth(old_memory, memory_after_start(&bank), ADDED_ACCOUNTS),
    );
    grow(&mut bank, 3 * ADDED_ACCOUNTS, BATCHED, None);
    figure(
        "  memory, with limit counters and three transfers each",
        growth(old_memory, memory_after_start(&bank), ADDED_ACCOUNTS),
    );
}

pub fn with_postgres() {
    let server = Database::start(1_000_000);
    let database = Some(&server);
    let mut bank = Bank::create("", database);
    let mut before = grow(&mut bank, 10_000, BATCHED, database);
    for (kind, count, shape) in [("single", 3_000, SINGLE), ("batched", 100_000, BATCHED)] {
        for (text, named_percent) in [("without", 0), ("with", 100)] {
            let after = grow(
                &mut bank,
                count,
                Requests {
                    named_percent,
                    ..shape
                },
                database,
            );
            after.print_growth(
                &before,
                count,
                &format!("{kind} transfer {text} names, journal in PostgreSQL"),
            );
            before = after;
        }
    }
    bank.accounts += ADDED_ACCOUNTS;
    grow(&mut bank, 1, SINGLE, database).print_growth(
        &before,
        ADDED_ACCOUNTS,
        "account, journal in PostgreSQL",
    );
}
