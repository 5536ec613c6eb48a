//! Tests that the shared test environment has every control that it claims, in each layout and across a crash.

use harness::binary::run;
use harness::client::Client;
use harness::environment::{
    AMOUNT_LIMIT, APPROVAL_THRESHOLD, Control, Environment, LISTED_NAME, Layout, TELLER_AMOUNT_MAX,
};
use harness::wait::wait_until;
use serde_json::{Value, json};

pub fn assert_load_and_controls_survive_a_crash(layout: Layout) {
    let mut bank = Environment::start(layout, Control::ALL);
    let teller = bank.add_person("till", "teller");
    let load = bank.start_load(2);
    load.wait_for_more(10);
    bank.kill_and_restart();
    load.wait_for_more(10);
    for id in load.stop_and_verify() {
        wait_until("the webhook has every transfer", || {
            bank.webhook.transfer_ids().contains(&id)
        });
    }

    let payee = bank.id_on_last_shard(2).to_string();
    let pay = |payer: &Client, id: u32, amount: u64, name: &str| {
        let transfer = json!({
            "id": id, "debit_account_id": 1, "credit_account_id": payee, "amount": amount, "ledger": 1, "code": 1,
            "metadata": { "payee": name },
        });
        payer
            .request_when_available("POST", "/v1/transfers", &json!({ "transfers": [transfer] }))
            .1
    };
    assert_eq!(
        pay(&Client::new(&bank.admin.address), 10, 1, "Shop")["status"],
        401
    );
    assert_eq!(
        pay(&teller, 11, TELLER_AMOUNT_MAX, "Shop")["results"][0]["result"],
        "created"
    );
    assert_eq!(pay(&teller, 12, TELLER_AMOUNT_MAX + 1, "Shop")["status"], 403);
    assert_eq!(
        pay(&teller, 13, 1, LISTED_NAME)["results"][0]["refused_by"],
        "compliance"
    );
    for (id, amount, result) in [
        (14, APPROVAL_THRESHOLD + 1, "exists"),
        (15, AMOUNT_LIMIT, "id_already_failed"),
    ] {
        bank.approve(pay(&bank.admin, id, amount, "Shop")["proposal"].as_str().unwrap());
        assert_eq!(
            pay(&bank.admin, id, amount, "Shop")["results"][0]["result"],
            result
        );
    }

    assert_eq!(
        bank.admin.call("GET", "/v1/privacy", &Value::Null)["enabled"],
        true
    );
    let auditor = bank.add_service_account("reviewer", "auditor");
    wait_until("the trail names the teller", || {
        auditor.call("GET", "/v1/audit/records?user=till", &Value::Null)["records"][0].is_object()
    });
    let list = format!(
        "backup list --json --from file://{}",
        bank.path("archive").display()
    );
    wait_until("the archive has blocks", || run(&list).stdout.contains("height"));
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_node_has_every_control() {
    assert_load_and_controls_survive_a_crash(Layout::Node);
}

#[test]
#[ignore = "slow: runs the binary"]
fn two_shards_have_every_control() {
    assert_load_and_controls_survive_a_crash(Layout::Shards(2));
}

#[test]
#[ignore = "slow: runs the binary"]
#[should_panic(expected = "the balance differs")]
fn the_load_checker_notices_money_that_no_client_was_told_about() {
    let bank = Environment::start(Layout::Node, &[]);
    let load = bank.start_load(1);
    bank.admin
        .run_ok("transfer create --id 9 --debit 1 --credit 2 --amount 5 --ledger 1 --code 7");
    load.stop_and_verify();
}
