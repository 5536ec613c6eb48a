//! Payments and proposals that began under the previous release's rules continue after the latest are activated.

use super::approvals::{approve, enable_approval, proposal_of};
use super::bank::Bank;
use crate::access::enable_authentication;
use crate::connections::start_writer_under_previous_rules;
use crate::orders::progress;
use crate::single_transfers::outcome;
use crate::transactions::{post, send_with_key, transaction};
use harness::wait::eventually_async;
use ledger::{AccountId, AccountingDay, ActorId, CommandBody, Height, RULES_FLOOR, RULES_VERSION};
use node::{Node, NodeOptions, RecoverySource, RequestBody};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;

const PERSON: &str = "Imre Solvang";

/// With privacy, and the euro accounts 1 to 3.
async fn bank_under_previous_rules() -> Bank {
    let server = start_writer_under_previous_rules().await;
    let root_key = enable_authentication(&server).await;
    let bank = Bank { server, root_key };
    bank.as_root("/v1/privacy/enable", json!({})).await.ok();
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

fn dated(id: u32, amount: i32, day: &str) -> Value {
    let mut entry = transaction(id, &[(1, -amount), (2, amount - 10), (3, 10)]);
    entry["accounting_date"] = json!(day);
    entry
}

/// The day and the amount of each entry that counts in May 2020, sorted.
async fn entries_of_may(bank: &Bank) -> Vec<String> {
    let report = bank
        .read("/v1/financial-reports/general-ledger?ledger=978&from=2020-05-01&to=2020-05-31")
        .await;
    let line = |it: &Value| {
        ["accounting_date", "amount"]
            .map(|name| it[name].as_str().unwrap())
            .join(" ")
    };
    let mut lines = Vec::from_iter(report["entries"].as_array().unwrap().iter().map(line));
    lines.sort();
    lines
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
    let send_dated = |day: &str| bank.post(&maker, "/v1/transactions", dated(8, 1_500, day));
    let dated_proposal = proposal_of(&send_dated("2020-05-17").await);

    activate_latest_rules(&bank.server.node).await;
    assert_eq!(proposal_of(&send().await), proposal);
    approve(&bank, &approver, &proposal).await.ok();
    assert_eq!(outcome(&send().await), "200 already_committed");
    assert_eq!(progress(&bank, 7).await, "held 2000 0 0 0");

    assert_eq!(proposal_of(&send_dated("2020-05-17").await), dated_proposal);
    assert_ne!(proposal_of(&send_dated("2020-05-18").await), dated_proposal);
    approve(&bank, &approver, &dated_proposal).await.ok();
    assert_eq!(outcome(&send_dated("2020-05-17").await), "200 already_committed");
    assert_eq!(entries_of_may(&bank).await, ["2020-05-17 10", "2020-05-17 1490"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dated_request_is_booked_once_whichever_rules_have_stored_its_day() {
    let bank = bank_under_previous_rules().await;
    let send_earlier = async |day: &str| {
        let transfer = json!({ "debit_account_id": 1, "credit_account_id": 2, "amount": 5, "ledger": 978, "accounting_date": day });
        let mut outcomes = Vec::new();
        for (method, path, body) in [
            ("POST", "transactions", dated(7, 100, day)),
            ("PUT", "transfers/20", transfer),
            (
                "POST",
                "transfers/20/reversal",
                json!({ "id": 21, "accounting_date": day }),
            ),
        ] {
            outcomes.push(outcome(&send_with_key(&bank, method, path, body).await));
        }
        outcomes
    };
    assert_eq!(
        send_earlier("2020-05-17").await,
        ["200 committed", "201 booked", "201 booked"]
    );
    let (mut hold, mut with_user_data) = (dated(8, 50, "2020-05-01"), dated(9, 30, "2020-05-19"));
    hold["pending"] = json!(true);
    with_user_data["user_data_64"] = json!("42");
    for body in [&hold, &with_user_data] {
        assert_eq!(
            post(&bank, "transactions", body.clone()).await,
            "400 /accounting_date"
        );
    }
    let (before, earlier_entries) = (bank.read("/v1/transactions/7").await, entries_of_may(&bank).await);
    assert_eq!(before["user_data_64"], AccountingDay::DATE_MARKER.to_string());
    assert_eq!(earlier_entries.len(), 4);

    activate_latest_rules(&bank.server.node).await;
    assert_eq!(
        send_earlier("2020-05-17").await,
        ["200 already_committed", "200 booked", "200 booked"]
    );
    assert_eq!(send_earlier("2020-05-18").await, ["422 API-0015"; 3]);
    assert_eq!(bank.read("/v1/transactions/7").await, before);

    let capture = |day: &str| json!({ "id": 10, "amount": 25, "final": false, "accounting_date": day });
    let other_day = "409 exists_with_different_user_data_32";
    for (path, body, expected) in [
        ("transactions", dated(7, 100, "2020-05-18"), other_day),
        ("transactions", hold.clone(), "200 committed"),
        ("transactions", hold, "200 already_committed"),
        ("transactions", with_user_data.clone(), "200 committed"),
        ("transactions", with_user_data, "200 already_committed"),
        ("transactions/8/capture", capture("2020-05-20"), "201 booked"),
        ("transactions/8/capture", capture("2020-05-20"), "200 booked"),
        ("transactions/8/capture", capture("2020-05-21"), other_day),
        ("transactions/8/capture", json!({ "id": 11 }), "201 booked"),
    ] {
        assert_eq!(post(&bank, path, body.clone()).await, expected, "{path} {body}");
    }
    for (id, day, user_data) in [(8, "2020-05-01", "0"), (9, "2020-05-19", "42")] {
        let leg = bank.read(&format!("/v1/transactions/{id}")).await["transfers"][0].take();
        assert_eq!(
            (&leg["accounting_date"], &leg["user_data_64"]),
            (&json!(day), &json!(user_data))
        );
    }
    // Neither the hold nor its undated capture counts in May.
    let entries = entries_of_may(&bank).await;
    assert_eq!(entries[..4], earlier_entries);
    assert_eq!(
        entries[4..],
        ["2020-05-19 10", "2020-05-19 20", "2020-05-20 20", "2020-05-20 5"]
    );
    assert_journal_replays(&bank).await;
}
