//! One large standalone ledger with the default constants.
//!
//! The disk holds at most the archive, one base backup and one copy of the ledger.

use super::bank::{BATCHED, Bank, Running};
use super::report::{Report, Target, figure};
use super::usage::{Usage, anonymous_bytes, bytes_below};
use std::time::Duration;

pub fn run(transfers: u64, accounts: u64, report: &mut Report) {
    let mut bank = Bank::create("", None);
    bank.accounts = accounts;
    bank.timeout = Duration::from_secs(4 * 3_600);
    // Each restart and the restore follow a snapshot by this many transfers.
    let tail = transfers / 200;
    let tenth = transfers / 10;

    let node = bank.start();
    let first_rate = load(&mut bank, &node, tenth - tail);
    let young = Usage::after_stop(&bank, node, None);
    let node = bank.start();
    let node = crash_after(&mut bank, node, tail);
    let young_restart = node.start_seconds;

    for _ in 0..8 {
        load(&mut bank, &node, tenth);
    }
    let last_rate = load(&mut bank, &node, tenth - tail);
    report.check_ratio(
        "transfers per second",
        last_rate,
        first_rate,
        Target::AtLeast(0.8),
    );
    Usage::after_stop(&bank, node, None).print_growth(&young, 9 * tenth, "batched transfer, standalone");
    let node = bank.start_and_back_up();
    let node = crash_after(&mut bank, node, tail);
    report.check_ratio(
        "seconds of a restart",
        node.start_seconds,
        young_restart,
        Target::AtMost(2.0),
    );
    drop(node);

    for directory in ["data/journal", "data/history", "data/snapshots"] {
        bank.remove(directory);
    }
    let [from_backup, full_replay] = ["", "--full-replay"].map(|options| {
        let node = bank.restore(options);
        let seconds = figure(
            &format!("seconds of a restore and its first start {options}"),
            node.start_seconds,
        );
        figure("  blocks replayed", node.replayed_blocks());
        print_resources(&bank, &node);
        drop(node);
        bank.remove("restored");
        seconds
    });
    report.check_ratio(
        "seconds of a full replay against a restore",
        full_replay,
        from_backup,
        Target::AtLeast(5.0),
    );
}

fn load(bank: &mut Bank, node: &Running, transfers: u64) -> f64 {
    let rate = bank.load(node, transfers, BATCHED);
    figure(&format!("transfers per second, up to {}", bank.transfers()), rate);
    figure(
        "  seconds that monitoring lags",
        node.metric("shanraq_aml_lag_seconds"),
    );
    print_resources(bank, node);
    rate
}

/// Books transfers, kills the node, and starts it again.
fn crash_after(bank: &mut Bank, node: Running, transfers: u64) -> Running {
    bank.load(&node, transfers, BATCHED);
    bank.wait_until_archived(&node);
    drop(node);
    let node = bank.start();
    figure("seconds of a restart", node.start_seconds);
    figure("  blocks replayed", node.replayed_blocks());
    print_resources(bank, &node);
    node
}

fn print_resources(bank: &Bank, node: &Running) {
    figure("  GB of memory", anonymous_bytes(node) as f64 / 1e9);
    figure(
        "  GB of disk, with the archive",
        bytes_below(&bank.path("")) as f64 / 1e9,
    );
}
