//! Payments and proposals that began under the previous release's rules continue after the latest are activated.

use super::approvals::{approve, enable_approval, proposal_of};
use super::bank::Bank;
use crate::access::enable_authentication;
use crate::connections::start_writer_under_previous_rules;
use crate::orders::progress;
use crate::single_transfers::outcome;
use crate::transactions::{post, send_with_key, transaction};
use harness::wait::eventually_async;
use ledger::{AccountId, ActorId, CommandBody, Height, RULES_FLOOR, RULES_VERSION};
use node::{Node, NodeOptions, RecoverySource, RequestBody};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;

const PERSON: &str = "Imre Solvang";

/// With euro accounts 1 to 3.
async fn bank_under_previous_rules() -> Bank {
    let server = start_writer_under_previous_rules().await;
    let root_key = enable_authentication(&server).await;
    let bank = Bank { server, root_key };
    let accounts =
        [1_u32, 2, 3].map(|id| json!({ "id": id, "ledger": 978, "code": 10, "user_data_128": 100 + id }));
    bank.as_root("/v1/accounts", json!({ "accounts": accounts }))
        .await
        .ok();
    bank
}

async fn activate_latest_rules(node: &Node) {
    assert_eq!(node.rules_version(), RULES_FLOOR);
    let request = node::Request {
        actor: ActorId(0),
        body: RequestBody::ActivateRules(RULES_VERSION),
        deadline: None,
    };
    node.submit_and_wait(request).await.unwrap();
    eventually_async(async || node.controls().has_safe_defaults()).await;
}

fn sale(amount: i32) -> Value {
    let mut sale = transaction(7, &[(1, -amount), (2, amount - 10), (3, 10)]);
    sale["pending"] = json!(true);
    sale["reference"] = json!("order-7");
    sale["creditor"] = json!({ "name": PERSON });
    sale
}

/// The rules versions under which attributes were journaled, each with whether they were a block.
fn encodings(node: &Node) -> Vec<(u32, bool)> {
    let (reader, mut found) = (node.journal_reader(), BTreeSet::new());
    for height in 1..=reader.head().0 {
        let block = reader.read(Height(height)).unwrap();
        for entry in &block.entries {
            if let Some(CommandBody::CreateTransfers(transfers)) = entry.command.ledger_body()
                && !transfers.metadata.is_empty()
            {
                found.insert((block.rules_version, transfers.has_attribute_block()));
            }
        }
    }
    Vec::from_iter(found)
}

/// A follower fails to start if any result differs from the journaled one.
async fn assert_journal_replays(bank: &Bank) {
    let (writer, directory) = (&bank.server.node, tempfile::tempdir().unwrap());
    let mut options = NodeOptions::new(directory.path());
    options.disk_reserve_bytes = 0;
    let key_store = account_keys::DirectoryStore::new(bank.server.directory().join("key-store"));
    options.key_store = Some(Arc::new(key_store));
    let source = RecoverySource::from_reader(writer.journal_reader(), writer.keys().clone()).unwrap();
    let follower = Node::follow(&options, &source, Arc::new(|| ()), |_, _| {}).unwrap();
    let accounts = async |node: &Node| {
        let views = node.accounts([1, 2, 3].map(AccountId).to_vec()).await.unwrap();
        Vec::from_iter(views.into_iter().map(|it| it.account))
    };
    assert_eq!(accounts(&follower).await, accounts(writer).await);
    follower.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn earlier_payments_are_retried_captured_refunded_erased_and_replayed() {
    let bank = bank_under_previous_rules().await;
    bank.as_root("/v1/privacy/enable", json!({})).await.ok();
    let send_earlier = async || {
        let mut outcomes = Vec::new();
        for (path, body) in [
            ("transactions", sale(100)),
            (
                "transactions/7/capture",
                json!({ "id": 8, "amount": 40, "final": false }),
            ),
            ("transactions/7/refunds", json!({ "id": 11, "amount": 10 })),
        ] {
            outcomes.push(outcome(&send_with_key(&bank, "POST", path, body).await));
        }
        outcomes
    };
    let repeated = ["200 already_committed", "200 booked", "200 booked"];
    assert_eq!(
        send_earlier().await,
        ["200 committed", "201 booked", "201 booked"]
    );
    let before = bank.read("/v1/transactions/7").await;
    assert_eq!(before["transfers"][0]["reference"], "order-7");

    activate_latest_rules(&bank.server.node).await;
    assert_eq!(send_earlier().await, repeated);
    assert_eq!(bank.read("/v1/transactions/7").await, before);
    for expected in ["201 booked", "200 booked"] {
        for (route, body) in [
            ("capture", json!({ "id": 9, "amount": 20, "final": false })),
            (
                "refunds",
                json!({ "id": 12, "amount": 20, "creditor": { "name": PERSON } }),
            ),
            ("capture", json!({ "id": 10 })),
        ] {
            let path = format!("transactions/7/{route}");
            assert_eq!(post(&bank, &path, body).await, expected, "{route}");
        }
    }
    assert_eq!(
        encodings(&bank.server.node),
        [(RULES_FLOOR, false), (RULES_VERSION, true)]
    );

    let paths = ["/v1/transactions/7", "/v1/transactions/12"];
    for path in paths {
        assert!(bank.read(path).await.to_string().contains(PERSON), "{path}");
    }
    bank.close(2).await;
    assert_eq!(bank.erase(2, true).await.ok()["status"], "destroyed");
    for path in paths {
        let shown = bank.read(path).await.to_string();
        assert!(!shown.contains(PERSON) && !shown.contains("order-7"), "{shown}");
    }
    assert_eq!(send_earlier().await, repeated);
    assert_eq!(progress(&bank, 7).await, "partly_refunded 0 100 30 70");
    assert_journal_replays(&bank).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_repeat_of_an_earlier_proposal_finds_it_and_is_booked_once() {
    let bank = bank_under_previous_rules().await;
    let [maker, approver] = enable_approval(&bank).await;
    let send = || bank.post(&maker, "/v1/transactions", sale(2_000));
    let proposal = proposal_of(&send().await);

    activate_latest_rules(&bank.server.node).await;
    assert_eq!(proposal_of(&send().await), proposal);
    approve(&bank, &approver, &proposal).await.ok();
    assert_eq!(outcome(&send().await), "200 already_committed");
    assert_eq!(progress(&bank, 7).await, "held 2000 0 0 0");
}
