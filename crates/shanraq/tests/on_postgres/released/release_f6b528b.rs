//! Compatibility with release f6b528b: a ledger with every control on, a ledger with two shards, and a card vault.

use super::recording::Recording;
use super::{Release, items};
use crate::support::offline::{system_request, with_shard};
use harness::node::Node;
use harness::wait::{wait_for, wait_until};
use serde_json::Value;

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
    assert_eq!(wait_for("shard 1 answers", version), 8);
    let reports =
        ["balance-sheet", "accounts"].map(|kind| format!("/v1/financial-reports/{kind}?ledger=978"));
    for path in &reports {
        let (_, problem) = admin.request("", "GET", path, &Value::Null);
        assert_eq!(problem["code"], "API-0017", "{path}");
    }
    admin.post("/cluster/activate", "");
    wait_for("shard 1 has the new rules", || version().filter(|it| *it > 8));
    for path in &reports {
        assert_eq!(admin.get(path)["ledger"], 978);
    }
    wait_until("shard 1 warns of its activation", || {
        std::fs::read_to_string(&log)
            .unwrap()
            .contains("prevents a rollback")
    });
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_standalone_node_activates_the_rules_that_lift_a_cap() {
    const HALF_OF_THE_CAP: u32 = 5_000;
    let ledger = Recording::of(RELEASE);
    with_shard(&ledger.path("data"), 0, |node| {
        let open_case = |number: u32| {
            let action = controls_state::Action::OpenCase {
                kind: controls_state::CaseKind::BulkRead,
                subject: number.to_string(),
                user: None,
                detail: String::new(),
                observed_at: 0,
            };
            node.submit(system_request(action)).unwrap()
        };
        let replies: Vec<_> = (0..HALF_OF_THE_CAP).map(open_case).collect();
        for reply in replies {
            reply.blocking_recv().unwrap().unwrap();
        }
        assert_eq!(node.rules_version(), 8);
    });
    let node = ledger.serve("data", "");
    let admin = ledger.user(&node, "admin");
    wait_for("the new rules are active", || {
        let (_, status) = admin.try_request("GET", "/status", "", "")?;
        status["rules_version"].as_u64().filter(|it| *it > 8)
    });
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
