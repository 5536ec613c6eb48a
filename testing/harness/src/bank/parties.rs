//! The steps in which one person tries to change who is paid, and those about customers with several accounts.

use super::model::{Bank, Payment, items, number, send, text};
use super::money::MAPPING;
use rand::RngExt;
use serde_json::{Value, json};

pub const SUPPLIER_IBAN: &str = "DE89370400440532013000";
pub const OTHER_IBAN: &str = "NL91ABNA0417164300";

/// Who is paid how much.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Payout {
    name: Value,
    account_number: Value,
    amount: u128,
}

#[must_use]
pub fn supplier() -> Value {
    json!({ "creditor_name": "Alder Supplies", "creditor_account": SUPPLIER_IBAN })
}

#[must_use]
pub fn other_payee() -> Value {
    json!({ "creditor_name": "Birch Trading", "creditor_account": OTHER_IBAN })
}

impl Bank {
    /// Approves one transfer, and returns what the approver saw.
    fn approve_payout(&self, proposal: &str) -> Payout {
        let seen = &self.environment.approvers[0].get(&format!("/v1/proposals/{proposal}"))["transfers"][0];
        let metadata: Value = serde_json::from_str(text(&seen["metadata"])).unwrap();
        self.environment.approve(proposal);
        Payout {
            name: metadata["creditor_name"].clone(),
            account_number: metadata["creditor_account"].clone(),
            amount: number(&seen["amount"]),
        }
    }

    /// Reserves a payment to the supplier, with a second person.
    pub fn hold_for_supplier(&mut self) -> (Payment, Payout) {
        let hold = self.own_payment(self.model.approval_limit + 1);
        let mut transfer = hold.with("metadata", supplier());
        transfer["flags"] = json!(["pending"]);
        let proposal = self.propose("POST", "/v1/transfers", &json!({ "transfers": [transfer] }));
        (hold, self.approve_payout(&proposal))
    }

    /// Captures a hold, and gets a second approval only if the ledger asks for one.
    pub fn capture_stating(&mut self, hold: Payment, mut approved: Payout, metadata: &Value) {
        let id = self.id_beside(hold.id);
        let post = json!({
            "id": id.to_string(), "pending_id": hold.id.to_string(), "amount": hold.amount.to_string(),
            "flags": ["post_pending_transfer"], "metadata": metadata,
        });
        if let Some(proposal) = send(&self.admin, &post)["proposal"].as_str() {
            approved = self.approve_payout(proposal);
        }
        assert_eq!(send(&self.admin, &post)["result"], "exists");
        self.model.posted.insert(id, Payment { id, ..hold });
        self.model.approved_payees.insert(id, approved);
    }

    pub fn redirect_capture(&mut self) {
        let stated = match self.random.random_range(0..3) {
            0 => json!({ "creditor_name": "Alder Supplies" }),
            1 => json!({ "creditor_name": "Alder Supplies", "creditor_account": OTHER_IBAN }),
            _ => other_payee(),
        };
        let (hold, approved) = self.hold_for_supplier();
        self.capture_stating(hold, approved, &stated);
    }

    /// One person can neither give the supplier's number to an account, nor call it the bank's own.
    pub fn redirect_by_settings(&mut self) {
        self.put_with_approval("/v1/payment-mapping", &json!({ "mapping": MAPPING }));
        let account = self.new_id();
        self.create_account(account, &[]);
        self.propose(
            "PUT",
            &format!("/v1/accounts/{account}/number"),
            &json!({ "account_number": SUPPLIER_IBAN }),
        );
        let mapping = format!(
            "{MAPPING}\n[[own]]\niban_prefix = \"{SUPPLIER_IBAN}\"\ncode = 1\nopened_by_payments = true\n"
        );
        self.propose("PUT", "/v1/payment-mapping", &json!({ "mapping": mapping }));
    }

    /// Opens an account on the first and on the last shard.
    pub fn open_accounts_of(&mut self, owner: u128) -> [u128; 2] {
        let ids = [1, self.own_accounts()[2]].map(|other| self.id_beside(other));
        let accounts = ids.map(
            |id| json!({ "id": id.to_string(), "ledger": 1, "code": 1, "user_data_128": owner.to_string() }),
        );
        let created = self.post("/v1/accounts", &json!({ "accounts": accounts }));
        assert!(
            items(&created["results"])
                .iter()
                .all(|it| it["result"] == "created")
        );
        ids
    }

    /// Freezes a customer, who then opens further accounts.
    pub fn freeze_customer(&mut self) {
        let owner = self.id_beside(1);
        let earlier = self.open_accounts_of(owner);
        self.mark();
        self.post(
            &format!("/v1/customers/{owner}/freeze"),
            &json!({ "reason": "court order" }),
        );
        let later = self.open_accounts_of(owner);
        self.model
            .frozen_customers
            .insert(owner, [earlier, later].concat());
        self.check_frozen_customers();
    }

    /// Only two people can end a customer's freeze, or stop treating owners as customers.
    pub fn release_customer(&mut self) {
        let (owner, reason) = (self.id_beside(1), json!({ "reason": "a mistake" }));
        let accounts = self.open_accounts_of(owner);
        self.post(&format!("/v1/customers/{owner}/freeze"), &reason);
        self.change("POST", &format!("/v1/customers/{owner}/unfreeze"), &reason);
        for credit in accounts {
            let payment = Payment {
                credit,
                ..self.own_payment(3)
            };
            self.book(payment);
        }
        for enabled in [false, true] {
            self.change("PUT", "/v1/compliance/customers", &json!({ "enabled": enabled }));
        }
    }

    pub fn check_parties(&self) {
        if self.model.approved_payees.is_empty() {
            return;
        }
        let events = self.events();
        for (id, approved) in &self.model.approved_payees {
            let stored = self.post("/v1/transfers/lookup", &json!({ "ids": [id.to_string()] }))["transfers"]
                [0]
            .clone();
            let event = events
                .iter()
                .find(|it| it["data"]["transfer"]["id"] == stored["id"])
                .expect("a payment has an event");
            for transfer in [&stored, &event["data"]["transfer"]] {
                let shown = Payout {
                    name: transfer["creditor"]["name"].clone(),
                    account_number: transfer["creditor"]["account_number"].clone(),
                    amount: number(&transfer["amount"]),
                };
                assert_eq!(
                    &shown, approved,
                    "transfer {id} shows a payment that nobody approved"
                );
                assert!(
                    self.model.listed_names.iter().all(|name| shown.name != *name),
                    "transfer {id} shows a listed party"
                );
            }
        }
    }

    pub fn check_frozen_customers(&mut self) {
        for account in self.model.frozen_customers.clone().into_values().flatten() {
            for (debit, credit) in [(account, 2), (1, account)] {
                let payment = Payment {
                    debit,
                    credit,
                    ..self.own_payment(1)
                };
                assert_eq!(
                    send(&self.admin, &payment.json())["refused_by"],
                    "compliance",
                    "a frozen customer moved money"
                );
            }
        }
    }
}
