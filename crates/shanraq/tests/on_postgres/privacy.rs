//! Erases accounts in a cluster whose writer is killed at each step of the destruction of their keys.

use crate::on_postgres::members::wait_for_writer;
use crate::on_postgres::support::Fixture;
use harness::etcd::Servers;
use harness::node::Node;
use harness::wait::wait_for;
use serde_json::{Value, json};
use std::fs;

const PEOPLE: std::ops::RangeInclusive<u32> = 2..=5;

/// Reads from the node's own copy of the ledger.
fn get(node: &Node, path: &str) -> Option<Value> {
    let headers = "shanraq-consistency: bounded; max-age-ms=1000\r\n";
    node.try_request("GET", path, headers, "")
        .filter(|(status, _)| *status == 200)
        .map(|(_, body)| body)
}

#[test]
#[ignore = "needs PostgreSQL and etcd"]
fn a_new_writer_finishes_an_interrupted_destruction_and_nobody_else_loses_text() {
    let (fixture, etcd) = (Fixture::start(1), Servers::start(1));
    let (store, moved) = (fixture.path("store"), fixture.path("moved"));
    let config = fs::read_to_string(fixture.path("config.toml")).unwrap();
    fs::write(
        fixture.path("config.toml"),
        format!("[privacy]\nkey_store = {store:?}\n{config}"),
    )
    .unwrap();
    let names = ["a", "b"];
    let mut nodes = names.map(|name| fixture.serve_member(name, &etcd.endpoints()));
    let follower = &nodes[1 - wait_for_writer(&nodes)];
    follower.call("POST", "/cluster/activate", &json!({}));
    follower.call("POST", "/v1/privacy/enable", &json!({}));
    let accounts: Vec<Value> = (1..=5)
        .map(|id| json!({ "id": id, "ledger": 1, "code": 1 }))
        .collect();
    follower.call("POST", "/v1/accounts", &json!({ "accounts": accounts }));
    let closing = PEOPLE.map(|id| {
        json!({ "id": id, "debit_account_id": id, "credit_account_id": 1, "amount": 0, "ledger": 1, "code": 1,
            "flags": ["pending", "closing_debit"], "metadata": { "person": id } })
    });
    follower.call(
        "POST",
        "/v1/transfers",
        &json!({ "transfers": closing.collect::<Vec<_>>() }),
    );

    // The writer dies while account 2 is pending, while the store still has the key of 3, and when 4 is done.
    for (account, is_immediate, has_store) in [(2, false, true), (3, true, false), (4, true, true)] {
        let writer = wait_for_writer(&nodes);
        let erase = |node: &Node, immediately: bool| {
            let body =
                json!({ "account_ids": [account], "reference": "R", "immediately": immediately }).to_string();
            node.try_request("POST", "/v1/persons/erase", "request-timeout: 4\r\n", &body)
        };
        if !has_store {
            fs::rename(&store, &moved).unwrap();
        }
        wait_for("the erasure has reached its step", || {
            let (_, status) = erase(&nodes[writer], is_immediate)?;
            let is_due = status["accounts"][0]["erasure"].get("due").is_some();
            let expected = if is_immediate && has_store {
                "destroyed"
            } else {
                "pending"
            };
            (status["status"] == expected && is_due != is_immediate).then_some(())
        });
        nodes[writer].signal("KILL");
        if !has_store {
            fs::rename(&moved, &store).unwrap();
        }
        let survivor = &nodes[1 - writer];
        wait_for("the new writer destroys the key", || {
            if !is_immediate {
                erase(survivor, true)?;
            }
            (get(survivor, &format!("/v1/persons?account_ids={account}"))?["status"] == "destroyed")
                .then_some(())
        });
        nodes[writer] = fixture.serve_member(names[writer], &etcd.endpoints());
        for (node, person) in nodes
            .iter()
            .flat_map(|node| PEOPLE.map(move |person| (node, person)))
        {
            let transfer = wait_for("the node reads", || get(node, &format!("/v1/transfers/{person}")));
            match person <= account {
                true => assert_eq!(transfer["metadata_withheld"], "erased"),
                false => assert_eq!(transfer["metadata"]["person"], person),
            }
        }
    }
}
