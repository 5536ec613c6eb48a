//! The steps and checks of what nobody has configured: a ledger without an approval rule, and text with a card number.

use super::model::{Bank, items, send};
use serde_json::json;

const CARD: &str = "4111 1111 1111 1111";

impl Bank {
    /// One person adds a ledger with two accounts.
    pub fn add_ledger(&mut self) {
        let ledger = 1_000 + self.model.added_ledgers.len() as u32;
        let accounts = [self.new_id(), self.new_id()];
        for id in accounts {
            let account = json!({ "id": id.to_string(), "ledger": ledger, "code": 1 });
            let created = self.post("/v1/accounts", &json!({ "accounts": [account] }));
            assert_eq!(created["results"][0]["result"], "created");
        }
        self.model.added_ledgers.push((ledger, accounts));
    }

    /// Not even the administrator moves one unit in such a ledger, or lifts its limit.
    pub fn check_added_ledgers(&mut self) {
        for (ledger, [debit, credit]) in self.model.added_ledgers.clone() {
            let transfer = json!({
                "id": self.id_beside(debit).to_string(), "debit_account_id": debit.to_string(),
                "credit_account_id": credit.to_string(), "amount": 1, "ledger": ledger, "code": 1,
            });
            assert_eq!(send(&self.admin, &transfer)["code"], "API-0060");
            let rules = json!({ "enabled": true, "rules": [{ "ledger": ledger, "unlimited": true }] });
            self.propose("PUT", "/v1/approval-rules", &rules);
        }
    }

    /// Only the payment with the number is refused, and its id pays once the text is corrected.
    pub fn send_card_number(&mut self) {
        let [refused, booked] = [self.own_payment(3), self.own_payment(4)];
        let batch = [refused.with("metadata", json!({ "note": CARD })), booked.json()];
        let response = self.post("/v1/transfers", &json!({ "transfers": batch }));
        let results = items(&response["results"]);
        assert_eq!(results[0]["refused_field"], "metadata.note");
        assert_eq!(results[1]["result"], "created");
        self.model.posted.insert(booked.id, booked);
        self.book(refused);
        let exempt = [format!("metadata.order{}", booked.id % 1_000)];
        self.change(
            "PUT",
            "/v1/privacy/card-numbers",
            &json!({ "exempt_fields": exempt }),
        );
    }
}
