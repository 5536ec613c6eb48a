//! Hits and monitoring cover all accounts of a customer, on every shard.

use super::model::{Bank, Payment, items, send, text};
use super::parties::as_approver;
use harness::wait::eventually;
use serde_json::{Value, json};

fn newest_open_case(bank: &Bank) -> String {
    let newest = || bank.get("/v1/compliance/cases?open=true")["cases"][0]["id"].clone();
    eventually(|| newest().is_string());
    format!("/v1/compliance/cases/{}", text(&newest()))
}

fn confirm(bank: &Bank, case: &str) {
    for step in ["escalate", "confirm"] {
        bank.post(
            &format!("{case}/steps"),
            &json!({ "step": step, "note": "checked" }),
        );
    }
}

fn can_pay(bank: &mut Bank, debit: u128) -> bool {
    let payment = bank.local_payment(debit, 1);
    send(&bank.admin, &payment.json())["result"] == "created"
}

#[test]
#[ignore = "slow: runs the binary"]
fn a_confirmed_holder_is_frozen_with_all_accounts_until_two_people_clear_the_hit() {
    let bank = &mut Bank::start(2);
    let (name, [current, savings]) = (bank.model.listed_names[0].clone(), bank.open_accounts_of(77));
    let to_listed = bank
        .local_payment(savings, 1)
        .with("metadata", json!({ "creditor_name": name }));
    send(&bank.admin, &to_listed);
    confirm(bank, &newest_open_case(bank));
    assert!(can_pay(bank, savings), "a hit on a payee froze the payer");

    bank.admin.call(
        "PUT",
        &format!("/v1/accounts/{current}/label"),
        &json!({ "name": name }),
    );
    let case = newest_open_case(bank);
    assert!(
        bank.get(&case)["customers"][0]["account_ids"]
            .to_string()
            .contains(&savings.to_string())
    );
    assert!(can_pay(bank, savings));
    confirm(bank, &case);
    let later = bank.open_accounts_of(77);
    bank.model
        .frozen_customers
        .insert(77, [[current, savings], later].concat());
    bank.check_frozen_customers();
    bank.mark();
    bank.restore(0, "");
    assert_eq!(bank.replay().code, 0);
    bank.environment.kill_and_restart();
    bank.check_frozen_customers();

    let unfreeze = format!("/v1/accounts/{}/unfreeze", later[0]);
    assert_eq!(
        bank.admin
            .request_when_available("POST", &unfreeze, &json!({ "reason": "no" }))
            .1["proposal"],
        Value::Null
    );
    let rules = json!({ "enabled": true, "rules": { "exempt_accounts": [later[0].to_string()], "structuring": { "enabled": false } } });
    let declaration = bank.propose("PUT", "/v1/aml/rules", &rules);
    assert!(
        as_approver(bank, &declaration)
            .to_string()
            .contains("leaves the freeze of customer 77")
    );
    bank.environment.approve(&declaration);
    assert!(can_pay(bank, later[0]) && !can_pay(bank, later[1]));
    bank.change("PUT", "/v1/aml/rules", &json!({ "enabled": false }));
    bank.check_frozen_customers();

    for step in ["reopen", "clear"] {
        assert!(!can_pay(bank, savings));
        let proposal = bank.propose(
            "POST",
            &format!("{case}/steps"),
            &json!({ "step": step, "note": "born 1990" }),
        );
        let seen = as_approver(bank, &proposal).to_string();
        assert!(seen.contains(&name) && seen.contains("born 1990"), "{seen}");
        bank.environment.approve(&proposal);
    }
    assert!(can_pay(bank, savings) && can_pay(bank, later[0]));
    bank.erase_customer();
    bank.check_audit_exports();
}

#[test]
#[ignore = "slow: runs the binary"]
fn monitoring_adds_up_a_customers_accounts_and_ignores_moves_between_them() {
    let bank = &mut Bank::start(2);
    let rules = json!({ "ledgers": [1], "exempt_accounts": ["1"], "structuring": { "thresholds": [{ "ledger": 1, "amount": "100" }] } });
    bank.change(
        "PUT",
        "/v1/aml/rules",
        &json!({ "enabled": true, "rules": rules }),
    );
    let [saver, nobody, splitter] = [77, 0, 78].map(|owner| bank.open_accounts_of(owner));
    let deposits = |[first, second]: [u128; 2]| [[1, first], [1, second], [1, first]];
    for [debit, credit] in [[saver; 3], deposits(nobody), deposits(splitter)].concat() {
        let payment = Payment {
            debit,
            credit,
            ..bank.own_payment(99)
        };
        bank.book(payment);
    }
    let case = bank.get(&newest_open_case(bank));
    assert!(text(&case["detail"]).contains("customer 78"), "{case}");
    assert_eq!(
        items(&case["observations"][0]["account_ids"])[..2],
        splitter.map(|id| json!(id.to_string()))
    );
    assert_eq!(items(&bank.get("/v1/compliance/cases")["cases"]).len(), 1);
}
