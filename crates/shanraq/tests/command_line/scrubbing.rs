//! Tests that a running node detects damage to its archive, repairs it, and reports it in its metrics.

use crate::command_line::backups::ArchiveFixture;
use crate::command_line::damage::{is_in_folder, list_files};
use harness::node::Node;
use harness::wait::eventually;
use std::fs;

pub fn archive_metric(node: &Node, name: &str) -> f64 {
    let metrics = node.get_text("/metrics");
    let value = metrics
        .lines()
        .find_map(|line| line.strip_prefix(&format!("shanraq_archive_{name} ")));
    value
        .expect("the metric exists")
        .parse()
        .expect("the number parses")
}

/// A restored ledger with two timelines, whose node has not started yet.
fn restored_fixture() -> ArchiveFixture {
    let fixture = ArchiveFixture::with_lost_node();
    fixture.restore("data", &["--after-transfer", "4"]).json();
    fixture
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_wiped_archive_is_written_again_while_the_ledger_is_idle() {
    let fixture = restored_fixture();
    let node = fixture.serve_with("data", "interval = \"50ms\"\n");
    eventually(|| archive_metric(&node, "scrub_timestamp_seconds") > 0.0);
    assert!(archive_metric(&node, "repaired_blocks_total") < 1.0);
    let ledger = fs::read_dir(fixture.path("archive"))
        .expect("the archive is readable")
        .next()
        .expect("the archive has a ledger");
    fs::rename(
        ledger.expect("the entry is readable").path(),
        fixture.path("lost"),
    )
    .expect("the folder moves");

    let height = archive_metric(&node, "height");
    eventually(|| archive_metric(&node, "repaired_blocks_total") >= height);
    eventually(|| archive_metric(&node, "lag_seconds") <= 0.0);
    drop(node);
    fixture.restore("again", &[]).json();
    assert_eq!(fixture.verified_balance("again"), 1_111);
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_gap_that_cannot_be_repaired_counts_as_lag() {
    let fixture = restored_fixture();
    let first_object = list_files(&fixture.path("archive")).swap_remove(0);
    fs::write(&first_object, b"").expect("the object is emptied");
    // A file at the path of the folder for repair copies makes every repair fail.
    let blocker = first_object
        .ancestors()
        .nth(2)
        .expect("the object is in the ledger's folder")
        .join("merged");
    fs::write(&blocker, b"").expect("the file is written");

    let node = fixture.serve("data");
    eventually(|| archive_metric(&node, "failures_total") > 0.0);
    assert!(archive_metric(&node, "height") < 1.0 && archive_metric(&node, "lag_seconds") > 0.0);
    fs::remove_file(&blocker).expect("the file is removed");
    eventually(|| archive_metric(&node, "height") > 1.0 && archive_metric(&node, "lag_seconds") <= 0.0);
    assert!(
        fs::read(&first_object)
            .expect("the object still exists")
            .is_empty()
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_node_reports_keys_that_the_newest_bundle_lacks() {
    let fixture = ArchiveFixture::new();
    let keys = fixture.path("data/keys").display().to_string();
    let expect_missing_keys = |expected: f64| {
        let node = fixture.serve("data");
        fixture.wait_for_archive(&node);
        eventually(|| (archive_metric(&node, "bundle_missing_keys") - expected).abs() < 0.5);
    };
    let create_bundle = || {
        fixture
            .run_backup(&["bundle", "--json", "--to", &fixture.url(), "--key-file", &keys])
            .json()
    };
    expect_missing_keys(1.0);
    create_bundle();
    let key_file = fs::read_to_string(&keys).expect("the key file is readable");
    fs::write(
        &keys,
        format!(
            "{}\n2 {}\n",
            key_file.lines().nth(1).expect("the file has a key"),
            "7".repeat(64)
        ),
    )
    .expect("the rotated key file is written");
    expect_missing_keys(1.0);
    create_bundle();
    let verified = fixture.run_backup(&["verify", "--json", "--from", &fixture.url(), "--key-file", &keys]);
    assert!(verified.code == 0 && verified.stderr.is_empty(), "{verified:?}");
    let newest_bundle = list_files(&fixture.path("archive"))
        .into_iter()
        .rfind(|file| is_in_folder(file, "kit"));
    fs::write(newest_bundle.expect("a bundle exists"), b"damaged").expect("the object is written");
    expect_missing_keys(2.0);
}

#[test]
#[ignore = "slow: runs the binary"]
fn an_idle_node_reports_lag_while_its_store_is_gone_and_adds_nothing_to_another_ledgers() {
    let (fixture, other) = (restored_fixture(), ArchiveFixture::with_lost_node());
    let node = fixture.serve("data");
    eventually(|| archive_metric(&node, "scrub_timestamp_seconds") > 0.0);
    fs::rename(fixture.path("archive"), fixture.path("away")).expect("the folder moves");
    eventually(|| archive_metric(&node, "lag_seconds") > 2.0);

    fs::rename(other.path("archive"), fixture.path("archive")).expect("the folder moves");
    eventually(|| {
        fs::read_to_string(fixture.path("log"))
            .expect("the log is readable")
            .contains("ARC-0012")
    });
    assert!(archive_metric(&node, "lag_seconds") > 2.0);
    assert_eq!(
        fs::read_dir(fixture.path("archive"))
            .expect("the archive is readable")
            .count(),
        1
    );
}
