//! A failure that an added shard finds must reach the whole ledger's report.

use harness::environment::{Control, Environment, Layout};
use harness::wait::wait_for;
use serde_json::Value;

fn status_of_card_numbers(bank: &Environment) -> Value {
    let report = bank.admin.call("GET", "/v1/compliance/report", &Value::Null);
    let mut controls = report["controls"].as_array().unwrap().iter();
    controls.find(|it| it["id"] == "card_numbers").unwrap()["status"].clone()
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_failure_on_an_added_shard_fails_its_control_until_its_case_is_closed() {
    let mut bank = Environment::start(Layout::Shards(2), Control::ALL);
    assert_ne!(status_of_card_numbers(&bank), "fail");
    // Requests enter at shard 0, which would find a card number first.
    bank.while_stopped(|bank| {
        std::fs::write(
            bank.path("data/shards/1/audit-spool/card_number_stored.failure"),
            "",
        )
        .unwrap();
    });
    let case = wait_for("the failure has a case", || {
        let list = bank.admin.get("/v1/cases?open=true");
        list["cases"]
            .as_array()?
            .iter()
            .find(|it| it["kind"] == "control_failure")
            .cloned()
    });
    assert!(case["detail"].as_str().unwrap().contains("of shard 1"), "{case}");

    bank.kill_and_restart();
    assert_eq!(status_of_card_numbers(&bank), "fail");
    bank.restore("");
    assert_eq!(status_of_card_numbers(&bank), "fail");

    let id = case["id"].as_str().unwrap();
    bank.approvers[0].run_ok(&format!("compliance case close {id} --note erased"));
    assert_ne!(status_of_card_numbers(&bank), "fail");
}
