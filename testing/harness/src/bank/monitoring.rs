//! The step in which a pattern spans a restart.

use super::model::{Bank, Payment, items, text};
use crate::wait::wait_until;
use serde_json::{Value, json};

/// No customer of another step has nearly this much.
const THRESHOLD: u64 = 30_000;

impl Bank {
    /// Three deposits just under the threshold open one case, although the node is killed before the last.
    pub fn structure_deposits(&mut self) {
        let off = json!({ "enabled": false });
        let rules = json!({
            "ledgers": [1],
            "exempt_accounts": self.own_accounts().map(|id| id.to_string()),
            "structuring": { "thresholds": [{ "ledger": 1, "amount": THRESHOLD.to_string() }] },
            "fan_in": off, "fan_out": off, "pass_through": off, "cycle": off,
        });
        self.change(
            "PUT",
            "/v1/aml/rules",
            &json!({ "enabled": true, "rules": rules }),
        );
        let credit = self.new_id();
        self.create_account(credit, &[]);
        for is_last in [false, false, true] {
            if is_last {
                self.environment.kill_and_restart();
            }
            // A case can prevent an erasure, so it must name no account of another step.
            let (id, debit) = (self.new_id(), self.new_id());
            self.create_account(debit, &[]);
            self.book(Payment {
                id,
                debit,
                credit,
                amount: THRESHOLD - 1,
            });
        }
        let subject = format!("Account {credit}:");
        let mut cases: Vec<Value> = Vec::new();
        wait_until("the deposits open a case", || {
            cases = items(&self.get("/v1/compliance/cases")["cases"]).to_vec();
            cases.retain(|it| text(&it["detail"]).starts_with(&subject));
            !cases.is_empty()
        });
        assert!(cases.len() == 1 && cases[0]["kind"] == "structuring", "{cases:?}");
        let path = format!("/v1/compliance/cases/{}", text(&cases[0]["id"]));
        assert_eq!(
            items(&self.get(&format!("{path}/evidence"))["transfers"]).len(),
            3
        );
        self.change("PUT", "/v1/aml/rules", &off);
        self.post(
            &format!("{path}/steps"),
            &json!({ "step": "clear", "note": "savings" }),
        );
    }
}
