//! Holds that are captured in parts or increased, with every control on.

use super::model::{Bank, items, send, text};
use harness::wait::{eventually, wait_for};
use serde_json::{Value, json};

fn hold(bank: &mut Bank, amount: u64, payee: &str) -> u128 {
    let hold = bank.own_payment(amount);
    let mut request = hold.with("flags", json!(["pending"]));
    request["metadata"] = json!({ "payee": payee });
    assert_eq!(send(&bank.admin, &request)["result"], "created");
    hold.id
}

fn follow_up(bank: &mut Bank, hold: u128, route: &str, mut body: Value) -> Value {
    body["id"] = json!(bank.id_beside(hold).to_string());
    bank.admin
        .request_when_available("POST", &format!("/v1/transfers/{hold}/{route}"), &body)
        .1
}

fn list(bank: &Bank, names: &str) {
    bank.admin.run_ok(&bank.list_import(names));
    eventually(|| bank.get("/v1/screening")["rescreening"] == false);
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_clearance_covers_the_kept_rest_of_a_hold_but_not_its_increase() {
    let bank = &mut Bank::start(2);
    let hold = hold(bank, 100, "Ixa Quorvane");
    list(bank, "Ixa Quorvane");
    let case = wait_for("a case", || {
        items(&bank.get("/v1/compliance/cases?open=true")["cases"])
            .first()
            .cloned()
    });
    let steps = format!("/v1/compliance/cases/{}/steps", text(&case["id"]));
    bank.change("POST", &steps, &json!({ "step": "clear", "note": "a namesake" }));
    let part = json!({ "amount": 25, "final": false });
    eventually(|| follow_up(bank, hold, "capture", part.clone())["status"] == "booked");
    list(bank, "Ixa Quorvane\nBelk Zhumrath");
    assert_eq!(follow_up(bank, hold, "capture", part)["status"], "booked");
    // The new hold would have exactly the cleared amount.
    assert_eq!(
        follow_up(bank, hold, "adjust", json!({ "add_amount": 50 }))["refused_by"],
        "compliance"
    );
}

#[test]
#[ignore = "slow: runs the binary"]
fn an_increase_is_approved_with_its_new_total_and_a_replay_without_proofs_refuses_renewals() {
    let bank = &mut Bank::start(1);
    let limit = bank.model.approval_limit;
    let hold = hold(bank, limit, "Hotel");
    bank.mark();
    assert_eq!(
        follow_up(
            bank,
            hold,
            "capture",
            json!({ "amount": limit - 1, "final": false })
        )["status"],
        "booked"
    );
    let increase = json!({ "id": bank.id_beside(hold).to_string(), "add_amount": 1 });
    let path = format!("/v1/transfers/{hold}/adjust");
    let proposal = bank.propose("POST", &path, &increase);
    assert_eq!(bank.propose("POST", &path, &increase), proposal);
    assert_eq!(
        bank.get(&format!("/v1/proposals/{proposal}"))["transfers"][1]["new_total"],
        (limit + 1).to_string()
    );
    bank.environment.approve(&proposal);
    assert_eq!(bank.post(&path, &increase)["repeated"], true);

    bank.mark();
    bank.restore(1, "");
    let replay = format!("{} --as-requests", bank.replay_command());
    let mut output = bank.admin.run(&replay);
    if output.stderr.contains("waits as proposal") {
        bank.get_approval_for(&replay);
        output = bank.admin.run(&replay);
    }
    assert!(
        output.code != 0 && output.stderr.contains("needs its proof"),
        "{output:?}"
    );
    assert_eq!(
        bank.get(&format!("/v1/transfers/{hold}"))["hold"]["state"],
        "open"
    );
}
