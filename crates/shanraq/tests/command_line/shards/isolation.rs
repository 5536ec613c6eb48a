//! A shard's outage, or a malformed request, affects nothing else.

use super::writers::Processes;
use super::{Ids, send, with};
use harness::endpoint::Endpoint;
use harness::node::Node;
use harness::wait::eventually;
use serde_json::json;

#[test]
#[ignore = "slow: runs the binary"]
fn only_work_that_needs_a_stopped_shard_is_refused() {
    let (mut bank, endpoint) = (Processes::new(), Endpoint::listen());
    bank.extra_config = format!("[webhooks]\nallow = [{:?}]\n", endpoint.origin);
    let (first, second, _third) = (bank.start(0, "0"), bank.start(1, "1"), bank.start(2, "2"));
    let ids = Ids::grow(&first);
    first.run_ok(&format!("webhook add {}", endpoint.origin));
    let hold = |number, payee: &str| {
        let fields = json!({ "flags": ["pending"], "metadata": { "creditor_name": payee } });
        with(ids.transfer(number, [2, 0], 1), &fields)
    };
    let holds = [hold(10, "Harbour Supplies"), hold(11, "Orlo Vantrek")];
    assert_eq!(send(&first, "", &holds), ["created", "created"]);
    let (booked, refused) = (ids.transfer(12, [0, 1], 1), ids.transfer(13, [0, 1], 1));
    assert_eq!(send(&first, "", std::slice::from_ref(&booked)), ["created"]);
    let holder =
        json!({ "id": ids.on(2, 3), "ledger": 1, "code": 1, "metadata": { "name": "Orlo Vantrek" } });
    first.post("/v1/accounts", &json!({ "accounts": [holder] }).to_string());
    drop(second);

    let directory = tempfile::tempdir().unwrap();
    let list = directory.path().join("list.csv");
    std::fs::write(&list, "name\nOrlo Vantrek\n").unwrap();
    let mut import = first
        .command(&format!("compliance screening import {}", list.display()))
        .spawn()
        .unwrap();
    eventually(|| first.get("/v1/screening")["rescreening"] == true);
    import.kill().unwrap();
    import.wait().unwrap();
    // The rescreen is still waiting for shard 1.
    let to_holder = with(
        ids.transfer(15, [0, 2], 1),
        &json!({ "credit_account_id": ids.on(2, 3) }),
    );
    assert_eq!(send(&first, "", &[to_holder]), ["compliance"]);
    // This succeeds once shard 0 has noticed the outage, and shard 2 has the list.
    let spare = json!({ "id": ids.on(2, 2), "ledger": 1, "code": 1 });
    first.post("/v1/accounts", &json!({ "accounts": [spare] }).to_string());
    first.run_ok(&format!("account freeze {} --reason order", ids.on(2, 2)));

    let capture = |hold: u128| {
        let post = json!({ "id": ids.on(2, hold + 10), "pending_id": ids.on(2, hold), "flags": ["post_pending_transfer"] });
        send(&first, "", &[post])
    };
    eventually(|| capture(10) == ["created"]);
    assert_eq!(capture(11), ["compliance"]);
    drop(endpoint.wait_for_transfer(ids.0[2] + 20));

    assert_eq!(send(&first, "", std::slice::from_ref(&booked)), ["exists"]);
    let batch = [ids.transfer(14, [0, 2], 1), refused.clone()];
    assert_eq!(send(&first, "", &batch), ["API-0010"]);
    let partly_booked = json!({ "transfers": [booked, refused] });
    assert_eq!(first.request("", "POST", "/v1/transfers", &partly_booked).0, 504);

    let _second = bank.start(1, "1");
    eventually(|| first.get("/v1/screening")["rescreening"] == false);
    assert_eq!(send(&first, "", &batch), ["created", "created"]);
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_malformed_request_does_not_spend_its_idempotency_key() {
    let node = Node::temporary();
    let ids = Ids::grow(&node);
    let pay = |ledger: u32, code: u16| {
        let transfer = with(
            ids.transfer(10, [0, 1], 5),
            &json!({ "ledger": ledger, "code": code }),
        );
        let body = json!({ "transfers": [transfer] }).to_string();
        node.try_request("POST", "/v1/transfers", "idempotency-key: order-17", &body)
            .unwrap()
            .1
    };
    assert_eq!(
        pay(2, 1)["results"][0]["result"],
        "transfer_must_have_the_same_ledger_as_accounts"
    );
    assert_eq!(pay(1, 0)["results"][0]["result"], "code_must_not_be_zero");
    assert_eq!(pay(1, 1)["results"][0]["result"], "created");
    assert_eq!(pay(1, 2)["code"], "API-0015");
}
