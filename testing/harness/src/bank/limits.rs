//! The steps that use up a limit exactly: with a voided hold and a transaction, and with a hold that is captured in parts.

use super::model::{Bank, Payment, items, send};
use serde_json::json;

impl Bank {
    /// Opens an account that may make two payments of together 100 a day.
    fn open_limited_account(&mut self) -> u128 {
        let debit = self.new_id();
        self.create_account(debit, &[]);
        let owner = json!({ "ledger": 1, "account_id": debit.to_string() });
        let limit = json!({ "owner": owner, "daily_count": 2, "daily_amount": "100" });
        self.change("PUT", "/v1/limits", &limit);
        debit
    }

    /// Keeping the rest is no new payment. An increase is one, and counts with the new total.
    pub fn capture_in_parts(&mut self) {
        let hold = Payment {
            debit: self.open_limited_account(),
            ..self.own_payment(60)
        };
        let mut request = hold.with("flags", json!(["pending"]));
        request["metadata"] = json!({ "payee": "Hotel" });
        assert_eq!(send(&self.admin, &request)["result"], "created");
        for (route, mut body, expected) in [
            ("capture", json!({ "amount": 20, "final": false }), "booked"),
            ("capture", json!({ "amount": 5, "final": false }), "booked"),
            ("adjust", json!({ "add_amount": 41 }), "limit"),
            ("adjust", json!({ "add_amount": 40, "timeout": 3_600 }), "held"),
            ("capture", json!({ "amount": 70 }), "booked"),
        ] {
            self.mark();
            let id = self.id_beside(hold.id);
            body["id"] = json!(id.to_string());
            let (_, response) = self.admin.request_when_available(
                "POST",
                &format!("/v1/transfers/{}/{route}", hold.id),
                &body,
            );
            assert!(
                [&response["status"], &response["refused_by"]].contains(&&json!(expected)),
                "{route} {body}: {response}"
            );
            if expected == "booked" {
                let post =
                    Payment::from_json(&items(&self.get(&format!("/v1/transactions/{id}"))["transfers"])[0]);
                assert_eq!(
                    post,
                    Payment {
                        id: post.id,
                        amount: body["amount"].as_u64().unwrap(),
                        ..hold
                    }
                );
                self.model.posted.insert(post.id, post);
            }
        }
    }

    pub fn use_up_limit(&mut self) {
        let debit = self.open_limited_account();
        let hold = Payment {
            debit,
            ..self.own_payment(90)
        };
        assert_eq!(
            send(&self.admin, &hold.with("flags", json!(["pending"])))["result"],
            "created"
        );
        self.mark();
        let id = self.id_beside(hold.id).to_string();
        let void = json!({ "id": id, "pending_id": hold.id.to_string(), "amount": 90, "flags": ["void_pending_transfer"] });
        assert_eq!(send(&self.admin, &void)["result"], "created");

        let too_much = Payment {
            debit,
            ..self.own_payment(51)
        };
        assert!(
            !self.send_transaction(too_much, "Shop"),
            "a leg's amount did not count"
        );
        let exact = Payment {
            debit,
            ..self.own_payment(50)
        };
        assert!(
            self.send_transaction(exact, "Shop"),
            "the limit was not available"
        );
    }
}
