//! Restart, restore, rebuild, join and takeover at both ages, with shrunken constants.

use super::bank::{BATCHED, Bank, Requests, Running};
use super::database::Database;
use super::report::{Report, Target, figure};
use super::usage::numbered_files;
use super::{AGES, LEVEL, Size};
use harness::deadlines::wait_for_exit;
use harness::wait::{wait_until, wait_with_backoff};
use std::time::Instant;

/// Each request fills one index run.
const ONE_RUN: Requests = Requests {
    transfers: 128,
    ..BATCHED
};
const TAKEOVERS: usize = 5;

struct Standalone {
    restart_blocks: f64,
    restore_blocks: f64,
    rebuild_cpu_seconds: f64,
}

struct Pruned {
    database_kib: f64,
    join_blocks: f64,
}

/// Takes a base backup and books the same number of blocks after it at every age, so that replays are comparable.
fn back_up_and_book_tail(bank: &mut Bank, node: Running, size: &Size) -> Running {
    let height = node.height();
    node.stop();
    let node = bank.start_and_back_up();
    bank.load_to_height(&node, height + size.tail_blocks());
    wait_until("the node takes a snapshot after `snapshot_every_blocks`", || {
        let snapshots = numbered_files(&bank.path("data/snapshots"), "bin");
        snapshots
            .last()
            .is_some_and(|file| file.height > height + size.snapshot_blocks / 2)
    });
    bank.wait_until_archived(&node);
    node
}

pub fn standalone(size: &Size, report: &mut Report) {
    let mut bank = Bank::create(&size.node_settings(), None);
    let [young, old] = AGES.map(|age| {
        let node = bank.start();
        bank.load(
            &node,
            age * size.transfers - bank.transfers() - size.tail_blocks(),
            ONE_RUN,
        );
        drop(back_up_and_book_tail(&mut bank, node, size));
        println!("at {} transfers", bank.transfers());
        let restart_blocks = figure("  blocks replayed by a restart", bank.start().replayed_blocks());
        let restore_blocks = figure(
            "  blocks replayed after a restore",
            bank.restore("").replayed_blocks(),
        );
        bank.remove("restored");
        Standalone {
            restart_blocks,
            restore_blocks,
            rebuild_cpu_seconds: rebuild(&bank),
        }
    });
    report.check_ratio(
        "blocks replayed by a restart",
        old.restart_blocks,
        young.restart_blocks,
        LEVEL,
    );
    report.check_ratio(
        "blocks replayed after a restore",
        old.restore_blocks,
        young.restore_blocks,
        LEVEL,
    );
    if size.is_timed {
        report.check_ratio(
            "CPU seconds of a rebuild",
            old.rebuild_cpu_seconds,
            young.rebuild_cpu_seconds,
            Target::AtMost(15.0),
        );
    }
}

/// Returns the CPU seconds of a start from the journal alone.
fn rebuild(bank: &Bank) -> f64 {
    let snapshot = numbered_files(&bank.path("data/snapshots"), "bin")
        .pop()
        .expect("there is a snapshot");
    bank.remove("data/history");
    bank.remove("data/snapshots");
    let node = bank.launch(&mut bank.serve_command("data", ""));
    let seconds = figure(
        "  CPU seconds of a rebuild",
        node.metric("process_cpu_seconds_total"),
    );
    figure("  open files after it", node.metric("process_open_fds"));
    assert!(
        node.replayed_blocks() >= snapshot.height as f64,
        "the rebuild skipped blocks"
    );
    bank.check_books(&node);
    seconds
}

pub fn pruned(size: &Size, report: &mut Report) {
    let partition = size.partition_heights;
    let database = Database::start(partition);
    let mut bank = Bank::create(&size.node_settings(), Some(&database));
    let second = bank.path("second");
    std::fs::create_dir(&second).expect("the directory is created");
    bank.archive += &format!(
        "prune_after = '1s'\n[archive.second]\nurl = 'file://{}'\n",
        second.display()
    );
    let [young, old] = AGES.map(|age| {
        // The newest partition is half full at both ages.
        let full_partitions = age * 5 / 2;
        let node = bank.start();
        bank.load(&node, 1, BATCHED);
        bank.load_to_height(
            &node,
            full_partitions * partition + partition / 2 - size.tail_blocks(),
        );
        let node = back_up_and_book_tail(&mut bank, node, size);
        wait_with_backoff("the old partitions are pruned", || {
            (database.lowest_height() >= (full_partitions - 1) * partition).then_some(())
        });
        println!("at {} blocks", node.height());
        let database_kib = figure("  KiB in PostgreSQL", database.bytes() as f64 / 1_024.0);
        drop(node);
        let join_blocks = bank
            .start_in(&format!("joined-{age}"), &bank.archive)
            .replayed_blocks();
        figure("  blocks replayed by a join", join_blocks);
        Pruned {
            database_kib,
            join_blocks,
        }
    });
    report.check_ratio(
        "blocks replayed by a join",
        old.join_blocks,
        young.join_blocks,
        LEVEL,
    );
    report.check_ratio(
        "KiB in PostgreSQL with retention",
        old.database_kib,
        young.database_kib,
        LEVEL,
    );
}

/// The writer resigns, because the time to detect a crash is constant and would hide any growth. The journal has many
/// small partitions, and keeps them all.
pub fn takeover(size: &Size, report: &mut Report) {
    let database = Database::start(20);
    let etcd = harness::etcd::Servers::start(1);
    let mut bank = Bank::create(&size.node_settings(), Some(&database));
    let start_member = |bank: &Bank, name: &str| {
        let member = format!(
            "[cluster]\nname = '{name}'\netcd = {:?}\nadvertise = '$ADDRESS'\n",
            etcd.endpoints()
        );
        bank.start_in(name, &format!("{}{member}", bank.archive))
    };
    let wait_until_writer = |node: &Running| wait_until("the member writes", || node.is_writer());
    let mut writer = start_member(&bank, "data");
    wait_until_writer(&writer);
    let mut successors = ["other", "data"].into_iter().cycle();
    let [young, old] = AGES.map(|age| {
        bank.load_to_height(&writer, age * 1_000);
        println!("at {} blocks", writer.height());
        let mut best_ms = f64::INFINITY;
        for name in successors.by_ref().take(TAKEOVERS) {
            let successor = start_member(&bank, name);
            wait_until("the successor is ready", || successor.is_ready());
            let started = Instant::now();
            writer.process.signal("TERM");
            wait_until_writer(&successor);
            bank.pay(&successor);
            best_ms = best_ms.min(figure(
                "  milliseconds of a takeover",
                started.elapsed().as_secs_f64() * 1e3,
            ));
            wait_for_exit(&mut writer.process.child);
            writer = successor;
            bank.record_books(&writer);
        }
        best_ms
    });
    report.check_ratio("milliseconds of a takeover", old, young, LEVEL);
}
