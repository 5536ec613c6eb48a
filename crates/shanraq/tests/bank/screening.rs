//! Country rules, dates of birth, removed names and partial freezes, with every control on and across a restore.

use super::model::{Bank, Payment, items, send, text};
use harness::bank::reviews::opt_in;
use harness::wait::eventually;
use serde_json::{Value, json};

fn is_paid(bank: &mut Bank, field: &str, value: Value) -> bool {
    let transfer = bank.own_payment(1).with(field, value);
    is_booked(bank, &transfer)
}

#[track_caller]
fn is_booked(bank: &Bank, transfer: &Value) -> bool {
    let result = send(&bank.admin, transfer);
    assert!(
        result["result"] == "created" || result["refused_by"] == "compliance",
        "{result}"
    );
    result["result"] == "created"
}

#[test]
#[ignore = "slow: runs the binary"]
fn country_rules_references_and_removed_names_stop_payments() {
    let bank = &mut Bank::start(2);
    let iranian = json!({ "creditor_account": "IR06 2960 0000 0010 0324 2000 01" });
    assert!(is_paid(bank, "metadata", iranian.clone()));
    let settings = json!({ "refused_countries": ["Iran", "Crimea"], "reviewed_countries": ["by"] });
    bank.change("PUT", "/v1/screening", &settings);
    bank.admin.run_ok(&bank.list_import("Fenn Drubrakk\n"));
    bank.admin.run_ok(&bank.list_import("Oska Vrenholt\n"));
    bank.restore(0, "");
    for stopped in [
        iranian.clone(),
        json!({ "creditor_agent": "BMJIIRTH" }),
        json!({ "creditor_country": "IR" }),
        json!({ "payee": { "address": { "region": "Republic of Crimea" } } }),
        json!({ "payee": "Fenn Drubrakk" }),
        json!({ "payee": "Oska Vrenholt" }),
    ] {
        assert!(!is_paid(bank, "metadata", stopped.clone()), "{stopped}");
    }
    assert!(!is_paid(bank, "reference", json!("for Oska Vrenholt")));
    bank.get_approval_for(&bank.list_import("Oska Vrenholt\n"));
    assert!(is_paid(bank, "metadata", json!({ "payee": "Fenn Drubrakk" })));

    for (customer, metadata, can_be_cleared) in [
        (0, iranian, false),
        (1, json!({ "creditor_country": "Belarus" }), true),
    ] {
        let payment = Payment {
            debit: bank.model.customers[customer],
            ..bank.own_payment(1)
        };
        let response = opt_in(
            &bank.admin,
            "/v1/transfers",
            &json!({ "transfers": [payment.with("metadata", metadata.clone())] }),
        );
        assert_eq!(response["proposal"].is_string(), can_be_cleared, "{response}");
        bank.clear_case(bank.open_case_of(payment.debit));
        let again = Payment {
            id: bank.new_id(),
            ..payment
        };
        assert_eq!(is_booked(bank, &again.with("metadata", metadata)), can_be_cleared);
    }
}

#[test]
#[ignore = "slow: runs the binary"]
fn only_the_banks_own_date_of_birth_dismisses_a_hit() {
    let bank = &mut Bank::start(2);
    let name = "Oska Vrenholt";
    let list = bank.write("born.csv", &format!("name,date_of_birth\n{name},1954-03-02\n"));
    bank.admin
        .run_ok(&format!("compliance screening import --name born {list}"));
    let open = |bank: &mut Bank, metadata: Value| {
        let id = bank.id_beside(bank.own_accounts()[2]);
        bank.post(
            "/v1/accounts",
            &json!({ "accounts": [{ "id": id.to_string(), "ledger": 1, "code": 1, "metadata": metadata }] }),
        );
        id
    };
    let can_pay = |bank: &mut Bank, account| {
        let payment = bank.local_payment(account, 1);
        is_booked(bank, &payment.json())
    };
    let younger = json!({ "name": name, "date_of_birth": "1990-05-06" });
    let mut frozen = vec![open(bank, younger.clone())];
    bank.change("PUT", "/v1/screening", &json!({ "dismiss_by_birth_date": true }));
    bank.write("born.csv", &format!("name,date_of_birth\n{name},1920-03-02\n"));
    bank.admin
        .run_ok(&format!("compliance screening import --name born {list}"));
    frozen.extend(
        [
            json!({ "name": name }),
            json!({ "name": name, "date_of_birth": "1955-01-20" }),
            json!({ "name": "Ilka Dostrand", "signatory": name, "date_of_birth": "1990-05-06" }),
        ]
        .map(|metadata| open(bank, metadata)),
    );
    let namesakes = [(); 2].map(|()| open(bank, younger.clone()));
    assert!(frozen.into_iter().all(|it| !can_pay(bank, it)));
    assert!(!is_paid(bank, "metadata", younger));
    eventually(|| bank.get("/v1/screening")["dismissed_hits"] == 2);
    bank.environment.kill_and_restart();
    assert_eq!(namesakes.map(|it| can_pay(bank, it)), [true; 2]);

    let case = bank.get(&format!("/v1/compliance/cases?account_id={}", namesakes[0]))["cases"][0].take();
    assert_eq!([&case["kind"], &case["status"]], ["dismissed_hit", "cleared"]);
    bank.post(
        &format!("/v1/compliance/clearances/{}/revocation", text(&case["id"])),
        &json!({ "reason": "forged passport" }),
    );
    eventually(|| !can_pay(bank, namesakes[0]));
    assert!(can_pay(bank, namesakes[1]));
    bank.change("PUT", "/v1/screening", &json!({ "dismiss_by_birth_date": false }));
    eventually(|| !can_pay(bank, namesakes[1]));
}

#[test]
#[ignore = "slow: runs the binary"]
fn partial_freezes_add_up_and_a_restore_undoes_their_narrowing() {
    let bank = &mut Bank::start(2);
    bank.freeze_amount();
    let (account, mark) = (bank.model.garnished[0], bank.model.marks.len() - 1);
    // The transfer's id is once on each shard.
    let moves = |bank: &mut Bank, debit, credit, amount| {
        [1, bank.own_accounts()[2]].map(|home| {
            let payment = Payment {
                id: bank.id_beside(home),
                debit,
                credit,
                amount,
            };
            is_booked(bank, &payment.json())
        })
    };
    assert_eq!(moves(bank, account, 2, 1), [false; 2]);
    assert_eq!(moves(bank, 1, account, 2), [true; 2]);
    assert_eq!(moves(bank, account, 2, 3), [true, false]);
    let order = items(&bank.get("/v1/freezes")["freezes"][0]["orders"])[1]["order"].clone();
    bank.change(
        "POST",
        &format!("/v1/accounts/{account}/unfreeze"),
        &json!({ "reason": "partly paid", "order": order, "amount": "1" }),
    );
    assert_eq!(moves(bank, account, 2, 3), [true; 2]);
    assert_eq!(moves(bank, account, 2, 1), [false; 2]);
    bank.admin
        .run_ok(&format!("account freeze {account} --debits-only --reason order"));

    bank.restore(mark, "");
    assert_eq!(bank.replay().code, 0);
    let orders = bank.get("/v1/freezes")["freezes"][0]["orders"].take();
    assert_eq!(
        Value::from_iter(items(&orders).iter().map(|it| it["amount"].clone())),
        json!(["4", "6", null])
    );
    assert_eq!(moves(bank, 1, account, 100), [true; 2]);
    assert_eq!(moves(bank, account, 2, 1), [false; 2]);
}
