//! Transfers across shards, and the reads that must see one ledger.

use super::{Ids, SHARDS, send, with};
use client::{Client, FeedPosition};
use harness::node::Node;
use harness::wait::eventually;
use serde_json::{Value, json};

#[test]
#[ignore = "slow: runs the binary"]
fn chains_holds_transactions_and_refunds_cross_shards_and_are_reported_once() {
    let node = Node::temporary();
    let ids = Ids::grow(&node);
    let pay = |transfers: &[Value]| send(&node, "", transfers);
    let totals = |shard| {
        let account = node.get(&format!("/v1/accounts/{}", ids.on(shard, 1)));
        ["debits_posted", "credits_posted", "debits_pending"]
            .map(|it| account[it].as_str().unwrap().parse::<u64>().unwrap())
    };
    let batch = [
        ids.transfer(10, [1, 2], 100),
        ids.transfer(10, [0, 1], 20),
        ids.transfer(10, [2, 0], 3),
    ];
    assert_eq!(pay(&batch), ["created"; 3]);
    assert_eq!(pay(&batch), ["exists"; 3]);
    let (_, retry) = node.request("", "POST", "/v1/transfers", &json!({ "transfers": [batch[0]] }));
    assert_eq!(
        ["debit_account", "credit_account"].map(|it| retry["results"][0][it].is_null()),
        [false, true]
    );
    assert_eq!(
        pay(&[ids.transfer(10, [1, 0], 100)]),
        ["exists_with_different_credit_account_id"]
    );

    let linked = json!({ "flags": ["linked"] });
    let to_nobody = with(
        ids.transfer(12, [1, 2], 1),
        &json!({ "credit_account_id": ids.on(2, 9) }),
    );
    assert_eq!(
        pay(&[with(ids.transfer(11, [1, 0], 5), &linked), to_nobody]),
        ["linked_event_failed", "credit_account_not_found"]
    );
    let two_homes = [
        with(ids.transfer(13, [1, 0], 5), &linked),
        ids.transfer(13, [2, 0], 5),
    ];
    assert_eq!(pay(&two_homes), ["API-0072"]);
    let balancing = with(
        ids.transfer(13, [1, 0], 5),
        &json!({ "flags": ["balancing_credit"] }),
    );
    assert_eq!(pay(&[balancing]), ["API-0072"]);

    let hold = |number, timeout| {
        with(
            ids.transfer(number, [2, 1], 50),
            &json!({ "flags": ["pending"], "timeout": timeout }),
        )
    };
    assert_eq!(pay(&[hold(13, 0), hold(14, 1)]), ["created"; 2]);
    let post = json!({ "id": ids.on(2, 15), "pending_id": ids.on(2, 13), "amount": 40, "flags": ["post_pending_transfer"] });
    assert_eq!(pay(&[post]), ["created"]);
    let posting = |shard, side, amount| json!({ "account_id": ids.on(shard, 1), "ledger": 1, "side": side, "amount": amount });
    let postings = [
        posting(0, "debit", 7),
        posting(1, "credit", 3),
        posting(2, "credit", 4),
    ];
    let transaction = json!({ "id": ids.on(1, 16), "code": 1, "postings": postings });
    for result in ["committed", "already_committed"] {
        assert_eq!(
            node.request("", "POST", "/v1/transactions", &transaction).1["result"],
            result
        );
    }
    let stored = node.get(&format!("/v1/transactions/{}", ids.on(1, 16)));
    assert_eq!(stored["transfers"].as_array().unwrap().len(), 2);
    let refund = |number, amount| {
        let path = format!("/v1/transfers/{}/refunds", ids.on(1, 10));
        node.request(
            "",
            "POST",
            &path,
            &json!({ "id": ids.on(1, number), "amount": amount }),
        )
        .0
    };
    assert_eq!([refund(17, 60), refund(18, 60)], [201, 422]);

    eventually(|| totals(2) == [103, 104, 0]);
    assert_eq!([totals(0), totals(1)], [[27, 3, 0], [100, 123, 0]]);
    let report = node.get("/v1/ledgers/1/trial-balance");
    assert_eq!(
        [&report["accounts"], &report["totals"]["credits_posted"]],
        ["3", "230"]
    );
    let (mut query, mut times) = (json!({ "ledger": 1, "limit": 2 }), Vec::new());
    loop {
        let (_, page) = node.request("", "POST", "/v1/transfers/query", &query);
        times.extend(
            page["transfers"]
                .as_array()
                .unwrap()
                .iter()
                .map(|it| it["timestamp"].to_string()),
        );
        match &page["next_page"] {
            Value::Null => break,
            next => query["page"] = next.clone(),
        }
    }
    assert_eq!(times.len(), 10, "nine transfers and an expiry");
    assert!(times.iter().rev().is_sorted());
    let (_, accounts) = node.request("", "POST", "/v1/accounts/query", &json!({}));
    assert_eq!(accounts["accounts"].as_array().unwrap().len(), SHARDS);
}

#[test]
#[ignore = "slow: runs the binary"]
fn new_ids_follow_the_weights() {
    let node = Node::temporary();
    let ids = Ids::grow(&node);
    node.run("cluster shard add 4").assert_fails(1, &["the number 3"]);
    node.run_ok("cluster shard weight 1 3");
    node.run_ok("cluster shard weight 2 4");
    let mut counts = [0_u32; SHARDS];
    for _ in 0..32 {
        for id in node.request("", "POST", "/v1/ids", &json!({ "count": 1_000 })).1["ids"]
            .as_array()
            .unwrap()
        {
            let prefix = id.as_str().unwrap().parse::<u128>().unwrap() >> 88 << 88;
            counts[ids.0.iter().position(|it| *it == prefix).unwrap_or(0)] += 1;
        }
    }
    for (count, expected) in counts.into_iter().zip([4_000, 12_000, 16_000]) {
        assert!(count.abs_diff(expected) < expected / 10, "{counts:?}");
    }
    let beside = node
        .run_ok(&format!("cluster shard ids --beside {}", ids.on(1, 1)))
        .stdout;
    assert_eq!(beside.trim().parse::<u128>().unwrap() >> 88, ids.0[1] >> 88);
}

#[tokio::test]
#[ignore = "slow: runs the binary"]
async fn the_merged_feed_has_each_transfer_once_and_resumes_from_its_position() {
    let node = Node::temporary();
    let ids = Ids::grow(&node);
    for (number, route) in (10..).zip([[1, 2], [0, 1], [2, 2], [2, 0], [1, 0]]) {
        send(&node, "", &[ids.transfer(number, route, 1)]);
    }
    let client = Client::connect(&node.address).await.unwrap();
    let (mut position, mut seen) = (FeedPosition::default(), Vec::new());
    while seen.len() < 5 {
        let mut feed = client.merged_feed(position).await.unwrap();
        let next = feed.next().await.unwrap();
        if let client::Change::Transfers(transfers) = &next.entry.change {
            seen.extend(
                transfers
                    .iter()
                    .map(|it| (next.shard, it.0.id.0 - ids.0[next.shard])),
            );
        }
        position = feed.position().clone();
    }
    assert_eq!(seen, [(1, 10), (0, 11), (2, 12), (2, 13), (1, 14)]);
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_key_derives_ids_beside_a_hold_or_a_scheduled_or_balancing_debit_and_otherwise_on_the_first_shard() {
    let node = Node::temporary();
    let ids = Ids::grow(&node);
    let holds =
        [10, 11, 12].map(|number| with(ids.transfer(number, [1, 0], 5), &json!({ "flags": ["pending"] })));
    assert_eq!(send(&node, "", &holds), ["created"; 3]);
    let pay = |key: &str, transfers: &[Value]| {
        let header = format!("idempotency-key: {key}");
        let body = json!({ "transfers": transfers }).to_string();
        node.try_request("POST", "/v1/transfers", &header, &body)
            .unwrap()
            .1
    };
    let tomorrow = std::time::UNIX_EPOCH.elapsed().unwrap() + std::time::Duration::from_hours(24);
    let mut plain = ids.transfer(0, [1, 0], 1);
    plain.as_object_mut().unwrap().remove("id");
    let batch = [
        plain.clone(),
        with(plain.clone(), &json!({ "flags": ["linked"] })),
        json!({ "pending_id": ids.on(1, 10), "flags": ["post_pending_transfer", "linked"] }),
        json!({ "pending_id": ids.on(1, 11), "flags": ["post_pending_transfer"] }),
        json!({ "pending_id": ids.on(1, 12), "flags": ["void_pending_transfer"] }),
        with(
            plain.clone(),
            &json!({ "not_before": tomorrow.as_nanos().to_string() }),
        ),
    ];
    let first_id = wire::derive_id(ledger::ActorId(0), b"order", 0).to_string();
    for expected in ["created", "exists"] {
        let reply = pay("order", &batch);
        let results = reply["results"].as_array().unwrap_or_else(|| panic!("{reply}"));
        assert!(results.iter().all(|it| it["result"] == expected), "{reply}");
        assert_eq!(results[0]["id"], first_id);
    }
    assert_eq!(pay("order", &batch[4..])["code"], "API-0015");
    assert_eq!(node.get("/v1/accounts/1")["credits_posted"], "12");
    let sweep = [with(plain, &json!({ "flags": ["balancing_debit"] }))];
    for expected in ["created", "exists"] {
        assert_eq!(pay("sweep", &sweep)["results"][0]["result"], expected);
    }
}
