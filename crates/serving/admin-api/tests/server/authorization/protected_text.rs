//! An erasure spares the text of held, frozen and investigated accounts, and says what it leaves.

use super::approvals::{enable_approval, proposal_of};
use super::bank::{Bank, FAR_FUTURE, transfer};
use super::compliance::{LISTED, cases, import_list, take_step, to};
use serde_json::{Value, json};

const NAME: &str = "Imre Solvang";

impl Bank {
    async fn hold_owner(&self, owner: &str) -> Value {
        let hold = json!({ "name": "suit", "reason": "order", "owner": owner });
        self.as_root("/v1/legal-holds", hold).await.ok()
    }

    async fn assert_erasure_blocked(&self, account: u128, reason: &str) {
        let problem = self.erase(account, true).await.problem(422);
        assert!(problem["detail"].as_str().unwrap().contains(reason), "{problem}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unbooked_transfers_are_counted_exported_and_protected() {
    let bank = Bank::with_privacy().await;
    let scheduled = json!({ "flags": ["scheduled"], "not_before": FAR_FUTURE });
    bank.book(&bank.root_key, &[transfer(1, 1, 2, 5, to(NAME, scheduled))])
        .await;
    bank.close(2).await;
    for _ in 0..2 {
        bank.book(&bank.root_key, &[transfer(2, 3, 2, 5, to(NAME, json!({})))])
            .await;
    }
    bank.as_root("/v1/accounts/3/freeze", json!({ "reason": "order" }))
        .await
        .ok();
    bank.assert_erasure_blocked(2, "account 3, which is frozen").await;
    let periods = json!({ "customer_text_days": 0, "grace_days": 0 });
    let status = bank
        .put(&bank.root_key, "/v1/privacy/retention", periods)
        .await
        .ok();
    assert_eq!(status["last_retention_run"]["kept"], 1);

    enable_approval(&bank).await;
    let large = transfer(3, 1, 2, 1_000_000_000, to(NAME, json!({})));
    proposal_of(
        &bank
            .as_root("/v1/transfers", json!({ "transfers": [large] }))
            .await,
    );
    assert_eq!(bank.read("/v1/persons?owner=102").await["shared_transfers"], "3");
    let export = bank.read("/v1/persons/export?owner=102").await;
    for (index, state) in ["scheduled", "failed", "proposed"].into_iter().enumerate() {
        let exported = &export["unbooked_transfers"][index];
        assert!(
            exported["state"] == state && exported.to_string().contains(NAME),
            "{export}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_counterparty_is_protected_by_an_open_case_and_by_a_confirmed_one() {
    let bank = Bank::with_privacy().await;
    import_list(&bank, LISTED).await;
    let transfers = [
        transfer(1, 3, 2, 5, to(NAME, json!({}))),
        transfer(2, 3, 1, 5, to(LISTED, json!({}))),
    ];
    bank.book(&bank.root_key, &transfers).await;
    bank.close(2).await;
    bank.assert_erasure_blocked(2, "which is open").await;
    let case = &cases(&bank).await[0];
    take_step(&bank, case, "escalate").await;
    take_step(&bank, case, "confirm").await;
    bank.assert_erasure_blocked(2, "which is confirmed").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hold_during_the_grace_period_makes_the_text_readable_until_it_ends() {
    let bank = Bank::with_privacy().await;
    bank.book(&bank.root_key, &[transfer(1, 3, 2, 5, to(NAME, json!({})))])
        .await;
    bank.close(2).await;
    bank.erase(2, false).await.ok();
    for (owner, is_matched) in [("999", false), ("103", true)] {
        assert_eq!(
            bank.hold_owner(owner).await["legal_holds"][0]["owner_has_accounts"],
            is_matched
        );
        assert_eq!(
            bank.read("/v1/transfers/1").await.to_string().contains(NAME),
            is_matched
        );
        bank.as_root("/v1/legal-holds/end", json!({ "name": "suit" }))
            .await
            .ok();
        assert_eq!(bank.read("/v1/transfers/1").await["metadata_withheld"], "erased");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_payee_of_a_large_transaction_protects_its_text_and_is_told_that_it_remains() {
    let bank = Bank::with_privacy().await;
    let accounts: Vec<Value> = (20..=90)
        .map(|id| json!({ "id": id, "user_data_128": id, "ledger": 978, "code": 1 }))
        .collect();
    bank.as_root("/v1/accounts", json!({ "accounts": accounts }))
        .await
        .ok();
    let posting = |id: u32, side: &str, amount: u32| json!({ "account_id": id, "ledger": 978, "side": side, "amount": amount });
    let mut postings = vec![posting(1, "debit", 71)];
    postings.extend((20..=90).map(|id| posting(id, "credit", 1)));
    let lines = [20, 21].map(|id| json!({ "account_id": id, "grade": format!("grade-{id}") }));
    let payroll =
        json!({ "id": "50", "code": 1, "postings": postings, "metadata": { "note": NAME, "lines": lines } });
    bank.as_root("/v1/transactions", payroll).await.ok();
    for owner in [20, 21] {
        let export = bank
            .read(&format!("/v1/persons/export?owner={owner}"))
            .await
            .to_string();
        let shown = [NAME, "grade-20", "grade-21"].map(|it| export.contains(it));
        assert_eq!(shown, [true, owner == 20, owner == 21], "{export}");
    }
    bank.close(21).await;
    bank.close(89).await;
    bank.hold_owner("90").await;
    bank.assert_erasure_blocked(21, "account 90").await;
    let status = bank.erase(89, true).await.ok();
    assert!(
        status["remains"][0].as_str().unwrap().contains("stays readable"),
        "{status}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_case_does_not_protect_the_other_customers_of_a_cash_account() {
    let bank = Bank::with_privacy().await;
    let cash = json!({ "id": 4, "ledger": 978, "code": 1 });
    bank.as_root("/v1/accounts", json!({ "accounts": [cash] }))
        .await
        .ok();
    import_list(&bank, LISTED).await;
    let transfers = [
        transfer(1, 4, 2, 5, to(NAME, json!({}))),
        transfer(2, 3, 4, 5, to(LISTED, json!({}))),
    ];
    bank.book(&bank.root_key, &transfers).await;
    bank.close(2).await;
    bank.assert_erasure_blocked(2, "which is open").await;
    let rules = json!({ "enabled": true, "rules": { "exempt_accounts": ["4"], "structuring": { "enabled": false } } });
    bank.put(&bank.root_key, "/v1/aml/rules", rules).await.ok();
    bank.assert_erasure_blocked(4, "which is open").await;
    assert_eq!(bank.erase(2, true).await.ok()["status"], "suppressed");
}
