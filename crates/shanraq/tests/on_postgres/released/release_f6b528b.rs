//! Compatibility with release f6b528b: a ledger with every control on, a ledger with two shards, and a card vault.

use super::recording::Recording;
use super::{Release, items};
use harness::node::Node;
use harness::wait::{wait_for, wait_until};

const RELEASE: Release = Release("f6b528b");

fn sharded_ledger() -> Recording {
    Recording::named(RELEASE, "shards")
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_data_directory_opens_completely_and_its_evidence_verifies() {
    RELEASE.assert_main_ledger_opens(147);
}

#[test]
#[ignore = "slow: runs the binary"]
fn two_shards_open_completely_and_their_evidence_verifies() {
    let ledger = sharded_ledger();
    assert_eq!(items(&ledger.expected["requests"]).len(), 32);
    ledger.assert_opens(|node| ledger.assert_evidence_verifies(node));
}

#[test]
#[ignore = "slow: runs the binary"]
fn an_added_shard_follows_the_rules_of_shard_0() {
    let ledger = sharded_ledger();
    let log = ledger.path("node.log");
    let node = Node::start_with_log(&mut ledger.serve_command("data", ""), &log);
    let admin = ledger.user(&node, "admin");
    let version = || {
        let (_, status) = admin.try_request("GET", "/status", "shanraq-shard: 1\r\n", "")?;
        status["rules_version"].as_u64()
    };
    wait_for("shard 1 has the new rules", || {
        version().filter(|it| *it == u64::from(ledger::RULES_VERSION))
    });
    for kind in ["balance-sheet", "accounts"] {
        assert_eq!(
            admin.get(&format!("/v1/financial-reports/{kind}?ledger=978"))["ledger"],
            978
        );
    }
    wait_until("shard 0 adopts the new defaults", || {
        admin.get("/v1/audit")["durable_reads"] == true
    });
    let warnings = std::fs::read_to_string(&log).unwrap();
    assert_eq!(warnings.matches("activated a newer rules version").count(), 2);
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_journals_alone_give_the_same_responses() {
    for ledger in [Recording::of(RELEASE), sharded_ledger()] {
        ledger.remove_derived_files();
        ledger.assert_responses(&ledger.serve("data", ""));
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn the_archives_restore_with_their_recovery_keys() {
    for ledger in [Recording::of(RELEASE), sharded_ledger()] {
        ledger.assert_restores();
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_webhook_resumes_at_its_stored_position_with_its_stored_secret() {
    Recording::of(RELEASE).assert_webhook_resumes();
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_journal_in_postgresql_and_its_projection_open_completely() {
    RELEASE.assert_opens_in_postgres();
}

#[test]
#[ignore = "needs PostgreSQL"]
fn stored_cards_open_with_their_keys_and_audit_log() {
    super::cards::assert_open(RELEASE);
}
