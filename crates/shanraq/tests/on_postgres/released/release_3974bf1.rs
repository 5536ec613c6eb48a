//! Compatibility with release 3974bf1: a data directory, its archive, and a journal in PostgreSQL with its projection.

use super::recording::Recording;
use super::surface::assert_routes_and_metrics_exist;
use super::{Release, assert_accepts_writes, items};

const RELEASE: Release = Release("3974bf1");

#[test]
#[ignore = "slow: runs the binary"]
fn a_data_directory_opens_completely_and_a_repeated_import_books_nothing() {
    let ledger = Recording::of(RELEASE);
    assert_eq!(items(&ledger.expected["requests"]).len(), 57);
    ledger.assert_opens(|node| {
        ledger.assert_logins_work(node);
        assert_accepts_writes(&ledger.user(node, "admin"));
        ledger.assert_repeated_import_books_nothing(node);
        assert_routes_and_metrics_exist(RELEASE, &ledger.user(node, "admin"));
    });
}

#[test]
#[ignore = "slow: runs the binary"]
fn an_archive_restores_with_the_recovery_key() {
    let ledger = Recording::of(RELEASE);
    let node = ledger.assert_restores();
    ledger.assert_logins_work(&node);
    assert_accepts_writes(&ledger.user(&node, "admin"));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_journal_in_postgresql_and_its_projection_open_completely() {
    RELEASE.assert_opens_in_postgres();
}
