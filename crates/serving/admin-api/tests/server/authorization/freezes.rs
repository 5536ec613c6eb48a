//! Freezes add up, and only an approver who sees an account lifts one.

use super::approvals::{approve, enable_approval, enrol, proposal_of};
use super::bank::{Bank, transfer};
use serde_json::{Value, json};

/// Account 2, and its owner.
const SUBJECTS: [&str; 2] = ["/v1/accounts/2", "/v1/customers/102"];

async fn freeze(bank: &Bank, subject: &str, reason: &str) -> Value {
    let path = format!("{subject}/freeze");
    bank.post(&bank.root_key, &path, json!({ "reason": reason }))
        .await
        .ok()
}

async fn can_pay(bank: &Bank, id: u128) -> bool {
    bank.book(&bank.root_key, &[transfer(id, 2, 1, 5, Value::Null)])
        .await
        == "created"
}

#[tokio::test(flavor = "multi_thread")]
async fn lifting_one_order_leaves_the_other_in_force() {
    for subject in SUBJECTS {
        let bank = Bank::with_accounts().await;
        freeze(&bank, subject, "Berlin").await;
        let orders = freeze(&bank, subject, "Munich").await["orders"].take();
        assert_eq!([&orders[0]["reason"], &orders[1]["reason"]], ["Berlin", "Munich"]);
        let lift = async |order: &Value| {
            let body = json!({ "reason": "lifted", "order": order["order"] });
            bank.post(&bank.root_key, &format!("{subject}/unfreeze"), body)
                .await
        };
        assert_eq!(lift(&orders[1]).await.ok()["orders"], json!([orders[0]]));
        assert_eq!(lift(&orders[1]).await.status, 422, "{subject}");
        assert!(!can_pay(&bank, 1).await, "{subject}");
        assert_eq!(lift(&orders[0]).await.ok()["frozen"], false);
        assert!(can_pay(&bank, 2).await, "{subject}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_approver_who_may_read_the_account_lifts_its_freeze() {
    for subject in SUBJECTS {
        for (hidden_owner, is_lifted) in [("102", false), ("103", true)] {
            let bank = Bank::with_accounts().await;
            let officer = enrol(&bank, "officer", &["compliance_officer"]).await;
            bank.set_policies(&format!(
                r#"forbid (principal in Role::"approver", action in Action::"read_books", resource)
                when {{ [context.account.owner, context.debit.owner, context.credit.owner].contains("{hidden_owner}") }};"#
            ))
            .await;
            let [approver, _] = enable_approval(&bank).await;
            freeze(&bank, subject, "Court order 118").await;
            let path = format!("{subject}/unfreeze");
            let proposal = proposal_of(&bank.post(&officer, &path, json!({ "reason": "routine" })).await);
            let shown = bank
                .get(&approver, &format!("/v1/proposals/{proposal}"))
                .await
                .ok();
            assert_eq!(
                shown.to_string().contains("Court order 118"),
                is_lifted,
                "{shown}"
            );
            let status = approve(&bank, &approver, &proposal).await.status;
            assert_eq!(status, if is_lifted { 200 } else { 403 }, "{subject}");
            assert_eq!(can_pay(&bank, 1).await, is_lifted, "{subject}");
        }
    }
}
