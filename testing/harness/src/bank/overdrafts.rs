//! The steps that change a customer's overdraft limit. The model applies the limit in force to every payment and hold.

use super::model::{Bank, Payment, send};
use rand::RngExt;
use serde_json::json;

impl Bank {
    /// Raises a limit, and lets the customer draw on it.
    pub fn raise_overdraft(&mut self) {
        let payment = self.any_payment();
        let limit =
            self.model.overdrafts.get(&payment.debit).unwrap_or(&0) + self.random.random_range(1..=900);
        self.change(
            "PUT",
            &format!("/v1/accounts/{}/overdraft", payment.debit),
            &json!({ "limit": limit }),
        );
        self.model.overdrafts.insert(payment.debit, limit);
        self.mark();
        let spare = self.random.random_range(0..limit);
        let amount = self
            .available_with_overdraft(payment.debit)
            .saturating_sub(spare)
            .max(1);
        let payment = Payment { amount, ..payment };
        let result = send(&self.admin, &payment.json());
        self.record(payment, result["result"] == "created", &result);
    }

    /// One person lowers the highest limit, whatever the customer owes.
    pub fn lower_overdraft(&mut self) {
        if self.model.overdrafts.values().all(|it| *it == 0) {
            self.raise_overdraft();
            self.mark();
        }
        let (account, limit) = self
            .model
            .overdrafts
            .iter_mut()
            .max_by_key(|(_, limit)| **limit)
            .unwrap();
        *limit = self.random.random_range(0..*limit);
        self.admin.call(
            "PUT",
            &format!("/v1/accounts/{account}/overdraft"),
            &json!({ "limit": *limit }),
        );
    }

    pub fn check_overdrafts(&mut self) {
        for (debit, limit) in self.model.overdrafts.clone() {
            let shown = self.get(&format!("/v1/accounts/{debit}"));
            assert_eq!(
                shown["overdraft_limit"].as_str().unwrap_or("0"),
                limit.to_string(),
                "the overdraft limit of {debit}"
            );
            for flags in [json!([]), json!(["pending"])] {
                let excess = Payment {
                    debit,
                    ..self.own_payment(self.available_with_overdraft(debit) + 1)
                };
                let result = send(&self.admin, &excess.with("flags", flags));
                assert_eq!(
                    result["result"], "exceeds_credits",
                    "a debit passed the overdraft limit: {result}"
                );
            }
        }
    }
}
