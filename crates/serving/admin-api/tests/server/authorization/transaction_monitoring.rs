//! Transaction monitoring on a real node.

use super::bank::{Bank, transfer};
use super::compliance::{cases, take_step};
use crate::login::json_str;
use serde_json::{Value, json};
use std::ops::Range;
use std::time::{Duration, Instant};

/// Each payment is a hold that names its payee, and a capture that does not.
async fn pay_other_banks(bank: &Bank, ids: Range<u128>) {
    for id in ids {
        let hold = json!({ "flags": ["pending"], "metadata": { "creditor_account": format!("ACC{id}") } });
        let capture = json!({ "flags": ["post_pending_transfer"], "pending_id": id.to_string() });
        let both = [transfer(id, 1, 2, 5, hold), transfer(100 + id, 1, 2, 5, capture)];
        bank.book(&bank.root_key, &both).await;
    }
}

async fn wait_for_newest_case(bank: &Bank, transfers: usize) -> Value {
    let deadline = Instant::now() + Duration::from_mins(1);
    loop {
        if let Some(case) = cases(bank).await.first() {
            let path = format!("/v1/compliance/cases/{}/evidence", json_str(&case["id"]));
            let evidence = bank.get(&bank.root_key, &path).await.ok();
            if evidence["transfers"].as_array().unwrap().len() == transfers {
                return evidence;
            }
        }
        assert!(Instant::now() < deadline, "no case cites {transfers} transfers");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn payees_at_other_banks_open_a_case_join_it_and_open_another_once_it_is_closed() {
    let bank = Bank::with_accounts().await;
    let rules = |window_s: u32| {
        let fan_out = json!({ "min_counterparties": 3, "window_s": window_s });
        json!({ "enabled": true, "rules": { "exempt_accounts": ["2"], "fan_out": fan_out, "structuring": { "enabled": false } } })
    };
    pay_other_banks(&bank, 1..6).await;
    bank.book(&bank.root_key, &[transfer(50, 1, 2, 5, json!({}))])
        .await;
    bank.put(&bank.root_key, "/v1/aml/rules", rules(9_000)).await.ok();
    let evidence = wait_for_newest_case(&bank, 5).await;
    assert_eq!(evidence["later_transfers"][0]["id"], "50");
    take_step(&bank, &evidence["case"], "clear").await;

    // New rules replay the history, as a restart does.
    pay_other_banks(&bank, 6..9).await;
    bank.put(&bank.root_key, "/v1/aml/rules", rules(9_001)).await.ok();
    pay_other_banks(&bank, 9..10).await;
    wait_for_newest_case(&bank, 4).await;
    assert_eq!(cases(&bank).await.len(), 2);
    let report = bank
        .post(&bank.root_key, "/v1/aml/backtest", json!({}))
        .await
        .ok();
    assert_eq!(report["flagged_accounts"], json!(["1"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn all_alerts_about_a_customer_join_one_case_which_no_earlier_decision_closes() {
    let bank = Bank::with_accounts().await;
    let key = &bank.root_key;
    let accounts = [("4", "0"), ("5", "101")]
        .map(|(id, owner)| json!({ "id": id, "ledger": 978, "code": 10, "user_data_128": owner }));
    bank.post(key, "/v1/accounts", json!({ "accounts": accounts }))
        .await
        .ok();
    assert_eq!(
        bank.get(key, "/v1/aml/rules").await.ok()["proposed_exempt_accounts"],
        json!(["4"])
    );
    let threshold = |amount: &str| json!({ "thresholds": [{ "ledger": 978, "amount": amount }] });
    let rules = json!({
        "ledgers": [978], "exempt_accounts": ["4"], "structuring": threshold("1000000"), "sum": threshold("9000000"),
    });
    bank.put(key, "/v1/aml/rules", json!({ "enabled": true, "rules": rules }))
        .await
        .ok();

    let deposits = [1, 2, 3].map(|id| {
        transfer(
            id,
            4,
            1,
            950_000,
            json!({ "metadata": { "debtor_name": "Ada Quill" } }),
        )
    });
    bank.book(key, &deposits).await;
    let case = wait_for_newest_case(&bank, 3).await["case"].take();
    let payment = &case["observations"][0]["payments"][2];
    assert_eq!(
        [
            &payment["amount"],
            &payment["debtor"]["name"],
            &payment["credit_account_id"]
        ],
        ["950000", "Ada Quill", "1"]
    );
    take_step(&bank, &case, "escalate").await;

    // This is the customer's other account.
    bank.book(key, &[transfer(4, 4, 5, 8_000_000, json!({}))]).await;
    assert_eq!(
        wait_for_newest_case(&bank, 4).await["case"]["other_rules"],
        json!(["sum"])
    );
    assert_eq!(cases(&bank).await.len(), 1);
    let path = format!("/v1/compliance/cases/{}/steps", json_str(&case["id"]));
    let mut confirm = json!({ "step": "confirm", "note": "reported" });
    assert_eq!(bank.post(key, &path, confirm.clone()).await.status, 422);
    confirm["observation_count"] = json!("2");
    assert_eq!(bank.post(key, &path, confirm).await.ok()["status"], "confirmed");
}
