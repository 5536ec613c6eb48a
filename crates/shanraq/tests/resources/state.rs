//! A state that fills its memory.

use super::{memory_setting, take_peak_mib};
use harness::client::Client;
use harness::environment::{APPROVAL_THRESHOLD, Control, Environment, Layout, add_shards};
use harness::node::Node;
use harness::wait::wait_until;
use serde_json::{Value, json};

const LIMIT_MIB: u64 = 320;
const BATCH: u64 = 4_000;

fn create_accounts(client: &Client, batch: u64) -> (u16, Value) {
    let accounts = (1..=BATCH).map(|it| json!({ "id": batch * BATCH + it, "ledger": 1, "code": 1 }));
    client.request(
        "",
        "POST",
        "/v1/accounts",
        &json!({ "accounts": Value::from_iter(accounts) }),
    )
}

/// The transfer's result, or the error's code.
fn book(client: &Client, id: u64, fields: Value) -> String {
    let mut transfer = json!({ "id": id, "debit_account_id": 1, "credit_account_id": 2, "amount": 1, "ledger": 1, "code": 1 });
    transfer
        .as_object_mut()
        .unwrap()
        .extend(fields.as_object().unwrap().clone());
    let (_, response) = client.request("", "POST", "/v1/transfers", &json!({ "transfers": [transfer] }));
    response
        .get("code")
        .unwrap_or(&response["results"][0]["result"])
        .as_str()
        .unwrap()
        .to_owned()
}

#[test]
fn a_full_node_refuses_only_new_state_and_starts_again() {
    let mut environment = Environment::start_with(Layout::Node, &[], |_| memory_setting(LIMIT_MIB));
    let client = &environment.admin.clone();
    let hold = || json!({ "flags": ["pending"] });
    let mut batch = 0;
    while client.get("/status")["memory"]["state_percent"].as_u64().unwrap() < 85 {
        assert_eq!(create_accounts(client, batch).0, 200);
        batch += 1;
    }
    wait_until("the node warns", || client.has_problem("NOD-0054"));
    assert_eq!(book(client, 1, hold()), "created");
    assert_eq!(
        book(client, 4, json!({ "amount": 9, "flags": ["pending"] })),
        "created"
    );
    while create_accounts(client, batch).0 == 200 {
        batch += 1;
    }
    let check = |payment_id: u64| {
        let (status, refusal) = create_accounts(client, batch);
        assert_eq!(
            (status, &refusal["code"], &refusal["outcome"]),
            (503, &json!("API-0011"), &json!("nothing_done"))
        );
        assert_eq!(book(client, 2, hold()), "API-0011");
        assert_eq!(
            book(client, 2, json!({ "not_before": "4000000000000000000" })),
            "API-0011"
        );
        assert_eq!(
            create_accounts(client, batch - 1).1["results"][0]["result"],
            "exists"
        );
        assert_eq!(book(client, 1, hold()), "exists");
        assert_eq!(book(client, payment_id, json!({})), "created");
        client.get("/readyz");
        assert!(take_peak_mib(client) <= LIMIT_MIB);
    };
    check(10);
    environment.kill_and_restart();
    check(11);
    environment.while_stopped(|it| {
        for derived in ["data/snapshots", "data/history"] {
            std::fs::remove_dir_all(it.path(derived)).unwrap();
        }
    });
    check(12);
    let capture = json!({ "id": "5", "amount": "1", "final": false });
    assert_eq!(
        client.request("", "POST", "/v1/transfers/4/capture", &capture).0,
        201
    );
    let closing = json!({ "debit_account_id": 3, "amount": 0, "flags": ["pending", "closing_debit"] });
    assert_eq!(book(client, 6, closing), "created");
    assert_eq!(
        book(
            client,
            3,
            json!({ "flags": ["post_pending_transfer"], "pending_id": 1 })
        ),
        "created"
    );

    environment
        .while_stopped(|it| std::fs::write(it.path("node.toml"), memory_setting(4 * LIMIT_MIB)).unwrap());
    assert_eq!(book(client, 2, hold()), "created", "a refusal uses no id");
    assert!(!client.has_problem("NOD-0054"));
}

#[test]
fn full_shards_book_an_approved_hold_and_refuse_a_longer_label() {
    let environment = Environment::start_with(Layout::Shards(2), &[Control::Approval], |_| {
        memory_setting(LIMIT_MIB)
    });
    let (client, maker) = (&environment.admin, environment.add_person("maker", "teller"));
    let rename = |name: &str| {
        client
            .request("", "PUT", "/v1/accounts/1/label", &json!({ "name": name }))
            .0
    };
    assert_eq!(create_accounts(client, 0).0, 200);
    assert_eq!(rename("Anna"), 200);
    let hold = json!({ "debit_account_id": 1, "credit_account_id": 2, "amount": APPROVAL_THRESHOLD + 1, "ledger": 1, "code": 1, "flags": ["pending"] });
    let (_, waiting) = maker.request("", "PUT", "/v1/transfers/1", &hold);
    let refusal = (1..)
        .map(|batch| create_accounts(client, batch))
        .find(|it| it.0 != 200);
    assert_eq!(refusal.unwrap().1["code"], "API-0011");

    let (_, repeated) = maker.request("", "PUT", "/v1/transfers/1", &hold);
    assert_eq!(repeated["proposal"], waiting["proposal"], "{repeated}");
    environment.approve(waiting["proposal"].as_str().unwrap());
    assert_eq!(client.get("/v1/transfers/1")["id"], "1");
    assert_eq!((rename(&"Anna".repeat(30)), rename("Anne")), (503, 200));
}

#[test]
fn earlier_versions_of_the_mapping_and_of_labels_stop_growing() {
    let environment = Environment::start_with(Layout::Node, &[], |_| memory_setting(256));
    let client = &environment.admin;
    let put = |path: &str, body: Value| client.request("", "PUT", path, &body).0;
    let rename = |name: &str| put("/v1/accounts/1/label", json!({ "name": name }));
    let set_mapping = |version: usize| {
        let mapping = format!("{}# {version} {}", super::inputs::MAPPING, "x".repeat(200_000));
        put("/v1/payment-mapping", json!({ "mapping": mapping }))
    };
    assert_eq!((create_accounts(client, 0).0, rename("Anna")), (200, 200));
    let refused = (0..300).find(|it| set_mapping(*it) != 200).unwrap();
    assert_eq!([set_mapping(refused), rename("Anne")], [503, 503]);
    assert_eq!([set_mapping(refused - 1), rename("Anna")], [200, 200]);
    assert_eq!(book(client, 1, json!({})), "created");
    // An upload also stores a receipt.
    let file = "payment_id,debtor_account,creditor_account,amount,currency\n1,KZ059980000000000101,DE89370400440532013000,1.00,EUR\n";
    let (status, outcome) = client
        .try_request("POST", "/v1/payment-files", "content-type: text/csv", file)
        .unwrap();
    assert_eq!(
        (status, outcome["receipt_id"].is_string()),
        (200, true),
        "{outcome}"
    );
}

#[test]
fn a_full_shard_makes_the_others_refuse_whole_requests_that_would_add_to_it() {
    let directory = tempfile::tempdir().unwrap();
    let addresses = [(); 2].map(|()| harness::ports::address());
    let start = |shard: usize, limit_mib: u64| {
        let (mut config, file) = (memory_setting(limit_mib), directory.path().join("node.toml"));
        config += &match shard {
            0 => "[shard]\nnumber = 0\n".to_owned(),
            _ => format!(
                "key_file = '0/keys'\n[shard]\nnumber = 1\nfirst = [{:?}]\n",
                addresses[0]
            ),
        };
        std::fs::write(&file, config).unwrap();
        let mut serve = harness::binary::shanraq();
        serve
            .args(["serve", "--json", "--listen", &addresses[shard], "--config"])
            .arg(file);
        Node::start(serve.args(["--dir", &shard.to_string()]).current_dir(&directory))
    };
    let (first, second) = (start(0, 640), start(1, 2_048));
    let prefix = add_shards(&first, 2)[1];
    let remote = |number: u128| (prefix + number).to_string();
    let open = |ids: &[String]| {
        let accounts = Value::from_iter(ids.iter().map(|id| json!({ "id": id, "ledger": 1, "code": 1 })));
        second
            .request("", "POST", "/v1/accounts", &json!({ "accounts": accounts }))
            .0
    };
    let pay = |id: u128, payer: u128, flags: &[&str]| {
        book(
            &second,
            0,
            json!({ "id": remote(id), "debit_account_id": remote(payer), "flags": flags }),
        )
    };
    assert_eq!(
        (open(&[1, 2, 3].map(remote)), create_accounts(&first, 0).0),
        (200, 200)
    );
    assert_eq!(pay(1, 1, &["pending"]), "created");
    // Scheduled text fills the state with the least work.
    let schedule = |batch: u64| {
        let transfers = (0..1_000).map(|it| json!({ "id": 1_000 * batch + it, "debit_account_id": 1, "credit_account_id": 2, "amount": 1,
            "ledger": 1, "code": 1, "not_before": "4000000000000000000", "metadata": super::inputs::longest_metadata() }));
        first
            .request(
                "",
                "POST",
                "/v1/transfers",
                &json!({ "transfers": Value::from_iter(transfers) }),
            )
            .0
    };
    assert_eq!((1..).map(schedule).find(|it| *it != 200), Some(503));

    let mut ids = 100..;
    wait_until("the other shard refuses holds", || {
        pay(ids.next().unwrap(), 1, &["pending"]) == "API-0011"
    });
    assert_eq!([pay(1, 1, &["pending"]), pay(2, 2, &[])], ["exists", "created"]);
    assert_eq!(open(&[remote(4), "99999".to_owned()]), 503);
    assert_eq!(pay(3, 4, &[]), "debit_account_not_found");
    assert_eq!(open(&[remote(4), "1".to_owned()]), 200);

    // With a smaller limit, the state has more than twice its share.
    drop(first);
    let _first = start(0, LIMIT_MIB);
    wait_until("the other shard refuses holds again", || {
        pay(ids.next().unwrap(), 1, &["pending"]) == "API-0011"
    });
    assert_eq!([pay(4, 3, &[]), pay(4, 2, &[])], ["API-0011", "created"]);
}
