//! Account reads and restore targets see all shards at one time.

use super::{Ids, send, with};
use crate::command_line::backups::ArchiveFixture;
use harness::node::Node;
use harness::wait::eventually;
use serde_json::{Value, json};

fn number(value: &Value) -> u64 {
    value.as_str().unwrap().parse().unwrap()
}

/// The posted debits and credits of the accounts on one page.
fn posted(node: &Node, path: &str, body: &Value) -> [u64; 2] {
    let (status, page) = node.request("", "POST", path, body);
    assert_eq!(status, 200, "{page}");
    let accounts = page["accounts"].as_array().unwrap();
    ["debits_posted", "credits_posted"].map(|side| accounts.iter().map(|it| number(&it[side])).sum())
}

#[test]
#[ignore = "slow: runs the binary"]
fn no_page_of_accounts_shows_money_that_nobody_paid() {
    let fixture = ArchiveFixture::new();
    let node = &fixture.serve("data");
    let ids = Ids::grow(node);
    let reads = [
        ("/v1/accounts/query", json!({ "code": 1 })),
        (
            "/v1/accounts/lookup",
            json!({ "ids": [ids.on(0, 1), ids.on(1, 1)] }),
        ),
    ];
    std::thread::scope(|scope| {
        let payers = [100, 200, 300, 400].map(|first: u128| {
            scope.spawn(move || {
                for id in first..first + 25 {
                    assert_eq!(send(node, "", &[ids.transfer(id, [0, 1], 1)]), ["created"]);
                }
            })
        });
        while payers.iter().any(|it| !it.is_finished()) {
            for (path, body) in &reads {
                let [paid, received] = posted(node, path, body);
                assert!(received <= paid, "{path}: {paid} paid, {received} received");
            }
        }
    });
    for (path, body) in &reads {
        assert_eq!(posted(node, path, body), [100, 100]);
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_restore_has_the_whole_request_and_no_later_payment() {
    let fixture = ArchiveFixture::new();
    let node = fixture.serve("data");
    let ids = Ids::grow(&node);
    let salaries = [(10, 1), (11, 2), (12, 1)].map(|(id, payee)| ids.transfer(id, [0, payee], 1));
    assert_eq!(send(&node, "", &salaries), ["created"; 3]);
    assert_eq!(send(&node, "", &[ids.transfer(20, [0, 1], 100)]), ["created"]);
    let paid_at_ns = number(&node.get(&format!("/v1/transfers/{}", ids.on(0, 20)))["timestamp"]);
    fixture.keep_keys();
    let now = jiff::Timestamp::now().to_string();
    eventually(|| fixture.restore("latest", &["--test", "--at", &now]).code == 0);
    drop(node);

    let totals = |node: &Node| posted(node, "/v1/accounts/query", &json!({ "code": 1 }));
    let view = fixture.serve_restored(&["--after-transfer", &ids.on(0, 10)]);
    assert_eq!(totals(&view), [3, 3]);

    let before = jiff::Timestamp::from_nanosecond(i128::from(paid_at_ns) - 1)
        .unwrap()
        .to_string();
    let output = fixture.restore("before", &["--test", "--at", &before]);
    assert_eq!(output.code, 0, "{output:?}");
    let restored = Node::start_in(&fixture.path("before"));
    // The id is free, so the payment was neither kept nor booked again.
    eventually(|| send(&restored, "", &[ids.transfer(20, [0, 1], 10)]) == ["created"]);
    assert_eq!(totals(&restored), [13, 13]);
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_restore_resumes_after_it_has_copied_a_shard_or_finished_one() {
    let fixture = ArchiveFixture::new();
    let node = fixture.serve("data");
    let ids = Ids::grow(&node);
    for id in 10..14 {
        assert_eq!(send(&node, "", &[ids.transfer(id, [0, 1], 1)]), ["created"]);
    }
    let paid_at_ns = number(&node.get(&format!("/v1/transfers/{}", ids.on(0, 12)))["timestamp"]);
    fixture.keep_keys();
    let now = jiff::Timestamp::now().to_string();
    eventually(|| fixture.restore("latest", &["--test", "--at", &now]).code == 0);
    drop(node);
    let before = jiff::Timestamp::from_nanosecond(i128::from(paid_at_ns) - 1)
        .unwrap()
        .to_string();
    let paid = ids.on(0, 11);

    for (name, target) in [
        ("time", ["--at", &before]),
        ("transfer", ["--after-transfer", &paid]),
    ] {
        let target = [&["--test"], &target[..]].concat();
        // A file in the way stops the restore between shard 0 and shard 1.
        let obstacle = fixture.path(name).join("shards/1/obstacle");
        std::fs::create_dir_all(&obstacle).unwrap();
        let unfinished = fixture.path(name).join("journal.migrating");
        std::fs::create_dir(&unfinished).unwrap();
        fixture
            .restore(name, &target)
            .assert_fails(1, &["shard 1", "obstacle"]);
        std::fs::remove_dir(obstacle).unwrap();
        for is_copied_again in [false, true] {
            if is_copied_again {
                // Only the last step, which finishes shard 0, is missing.
                std::fs::rename(fixture.path(name).join("journal"), &unfinished).unwrap();
            }
            let output = fixture.restore(name, &target);
            assert_eq!(
                (output.code, output.stderr.contains("copied again")),
                (0, is_copied_again),
                "{output:?}"
            );
        }
        let restored = Node::start_in(&fixture.path(name));
        eventually(|| send(&restored, "", &[ids.transfer(13, [0, 1], 10)]) == ["created"]);
        assert_eq!(
            posted(&restored, "/v1/accounts/query", &json!({ "code": 1 })),
            [12, 12]
        );
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn no_target_splits_a_request_with_several_homes_or_with_votes() {
    let fixture = ArchiveFixture::new();
    let node = fixture.serve("data");
    let ids = Ids::grow(&node);
    let limited =
        json!({ "id": ids.on(1, 2), "ledger": 1, "code": 1, "flags": ["credits_must_not_exceed_debits"] });
    node.post("/v1/accounts", &json!({ "accounts": [limited] }).to_string());
    let funding = with(
        ids.transfer(9, [1, 0], 1_000),
        &json!({ "debit_account_id": ids.on(1, 2) }),
    );
    assert_eq!(send(&node, "", &[funding]), ["created"]);
    // Three senders overlap. Each request pays 1, 10 and 100 from two homes, and shard 1 votes on the second transfer.
    let request = |id: u128| {
        let voted = with(
            ids.transfer(id + 1, [0, 1], 10),
            &json!({ "credit_account_id": ids.on(1, 2) }),
        );
        [
            ids.transfer(id, [0, 2], 1),
            voted,
            ids.transfer(id + 2, [2, 1], 100),
        ]
    };
    std::thread::scope(|scope| {
        for first in [10, 20, 30] {
            let node = &node;
            scope.spawn(move || assert_eq!(send(node, "", &request(first)), ["created"; 3]));
        }
    });
    let booked_at = |id: &str| number(&node.get(&format!("/v1/transfers/{id}"))["timestamp"]);
    let parts = [ids.on(0, 20), ids.on(0, 21), ids.on(2, 22)];
    let last_ns = parts.iter().map(|id| booked_at(id)).max().unwrap();
    let first = parts.iter().min_by_key(|id| booked_at(id)).unwrap();
    fixture.keep_keys();
    let now = jiff::Timestamp::now().to_string();
    eventually(|| fixture.restore("latest", &["--test", "--at", &now]).code == 0);
    drop(node);

    let within = jiff::Timestamp::from_nanosecond(i128::from(last_ns) - 1)
        .unwrap()
        .to_string();
    for (target, has_request) in [(["--after-transfer", first], true), (["--at", &within], false)] {
        let view = fixture.serve_restored(&target);
        let count_of = |first: u128| {
            let ids = request(first).map(|it| it["id"].clone());
            let (_, found) = view.request("", "POST", "/v1/transfers/lookup", &json!({ "ids": ids }));
            found["transfers"].as_array().unwrap().len()
        };
        assert_eq!(count_of(20), 3 * usize::from(has_request), "{target:?}");
        assert_eq!([10, 30].map(|first| count_of(first) % 3), [0, 0], "{target:?}");
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_period_has_both_sides_of_a_transfer_and_every_page_of_accounts() {
    let node = Node::temporary();
    let ids = Ids::grow(&node);
    let accounts: Vec<Value> = (100..700)
        .map(|it| json!({ "id": ids.on(2, it), "ledger": 1, "code": 1 }))
        .collect();
    node.post("/v1/accounts", &json!({ "accounts": accounts }).to_string());
    let hold = with(
        ids.transfer(10, [1, 2], 5),
        &json!({ "flags": ["pending"], "credit_account_id": ids.on(2, 699) }),
    );
    let capture = json!({ "id": ids.on(1, 11), "pending_id": ids.on(1, 10), "flags": ["post_pending_transfer"], "amount": 3 });
    for transfer in [hold, capture, ids.transfer(12, [1, 2], 100)] {
        assert_eq!(send(&node, "", &[transfer]), ["created"]);
    }
    for (id, pending, posted) in [(10, 5, 0), (11, 0, 3), (12, 0, 103)] {
        let booked_at_ns = number(&node.get(&format!("/v1/transfers/{}", ids.on(1, id)))["timestamp"]);
        let through = jiff::Timestamp::from_nanosecond(i128::from(booked_at_ns) + 1).unwrap();
        let (_, period) = node.request(
            "",
            "POST",
            "/v1/periods",
            &json!({ "through": through.to_string() }),
        );
        let lines = &period["ledgers"][0]["by_code"];
        assert!(lines[0]["accounts"] == 603 && lines[1].is_null(), "{period}");
        let sums = [
            "debits_pending",
            "credits_pending",
            "debits_posted",
            "credits_posted",
        ]
        .map(|it| number(&lines[0][it]));
        assert_eq!(sums, [pending, pending, posted, posted]);
    }
}
