//! The steps that restrict what may happen, or lift a restriction.

use super::model::{Bank, NamedCustomer, Payment, Teller, items, number, send, text};
use crate::wait::eventually;
use serde_json::{Value, json};

impl Bank {
    pub fn freeze_account(&mut self, account: u128) {
        self.post(
            &format!("/v1/accounts/{account}/freeze"),
            &json!({ "reason": "court order" }),
        );
        self.model.frozen.insert(account);
    }

    pub fn freeze(&mut self) {
        let account = self.any_payment().debit;
        self.freeze_account(account);
    }

    /// Two courts freeze an account, and the second one lifts its order.
    pub fn freeze_twice(&mut self) {
        let account = self.any_payment().debit;
        self.freeze_account(account);
        self.mark();
        let path = format!("/v1/accounts/{account}");
        let frozen = self.post(&format!("{path}/freeze"), &json!({ "reason": "second court" }));
        let second = items(&frozen["orders"])
            .iter()
            .rfind(|it| it["reason"] == "second court")
            .unwrap();
        self.change(
            "POST",
            &format!("{path}/unfreeze"),
            &json!({ "reason": "lifted", "order": second["order"] }),
        );
    }

    pub fn freeze_amount(&mut self) {
        let credit = self.new_id();
        self.create_account(credit, &[]);
        let deposit = Payment {
            credit,
            ..self.own_payment(10)
        };
        self.book(deposit);
        for amount in ["4", "6"] {
            self.post(
                &format!("/v1/accounts/{credit}/freeze"),
                &json!({ "reason": "garnishment", "amount": amount }),
            );
            self.mark();
        }
        self.model.garnished.push(credit);
    }

    pub fn check_frozen_amounts(&mut self) {
        for debit in self.model.garnished.clone() {
            let payment = Payment {
                debit,
                ..self.own_payment(1)
            };
            assert_eq!(
                send(&self.admin, &payment.json())["refused_by"],
                "compliance",
                "a frozen amount was paid"
            );
        }
    }

    pub fn unfreeze(&mut self) {
        if let Some(account) = self.model.frozen.pop_first() {
            self.change(
                "POST",
                &format!("/v1/accounts/{account}/unfreeze"),
                &json!({ "reason": "lifted" }),
            );
        }
    }

    /// The command that imports the model's list with further lines.
    pub fn list_import(&self, more: &str) -> String {
        format!(
            "compliance screening import {}",
            self.write(
                "list.csv",
                &format!("name\n{}\n{more}", self.model.listed_names.join("\n"))
            )
        )
    }

    /// Pays a party, and then lists it.
    pub fn list_name(&mut self) {
        let Some(name) =
            ["Ixa Quorvane", "Belk Zhumrath", "Wend Pyxlowe"].get(self.model.listed_names.len() - 1)
        else {
            return;
        };
        let payment = self.own_payment(5);
        assert!(self.send_transaction(payment, name));
        self.model.listed_names.push((*name).to_owned());
        self.admin.run_ok(&self.list_import(""));
    }

    pub fn confirm_hit(&mut self) {
        self.check_lists();
        let open_case = || {
            let list = self.get("/v1/compliance/cases?open=true");
            let refused = items(&list["cases"])
                .iter()
                .find(|it| !text(&it["detail"]).contains("It waits"));
            refused.map_or(Value::Null, |it| it["id"].clone())
        };
        eventually(|| open_case().is_string());
        let case = number(&open_case());
        for step in ["escalate", "confirm"] {
            self.post(
                &format!("/v1/compliance/cases/{case}/steps"),
                &json!({ "step": step, "note": "checked" }),
            );
            self.mark();
        }
        self.model.confirmed_cases.push(case);
    }

    pub fn hire_teller(&mut self) -> Teller {
        let name = format!("till{}", self.id_beside(1));
        let client = self.environment.add_service_account(&name, "teller");
        std::mem::replace(&mut self.teller, Teller { name, client })
    }

    pub fn key_id(&self, teller: &Teller) -> String {
        text(
            &items(&self.get("/v1/access/keys")["keys"])
                .iter()
                .find(|it| it["name"] == teller.name)
                .unwrap()["id"],
        )
        .to_owned()
    }

    pub fn replace_teller(&mut self) {
        let former = self.hire_teller();
        self.post(
            &format!("/v1/access/keys/{}/end", self.key_id(&former)),
            &json!({}),
        );
        self.model.revoked.push(former.client);
    }

    pub fn disable_teller(&mut self) {
        let former = self.hire_teller();
        self.admin.call(
            "PUT",
            &format!("/v1/access/actors/{}", former.name),
            &json!({ "disabled": true }),
        );
        self.model.revoked.push(former.client);
    }

    pub fn lower_approval_limit(&mut self) {
        self.model.approval_limit -= 1_000;
        let rules = crate::environment::approval_rules(self.model.approval_limit);
        let proposal = self.propose("PUT", "/v1/approval-rules", &rules);
        self.mark();
        self.environment.approve(&proposal);
    }

    /// Lets a new account pay more than the limit that it gets afterwards.
    pub fn lower_account_limit(&mut self) {
        let debit = self.new_id();
        self.create_account(debit, &[]);
        let payment = Payment {
            debit,
            ..self.own_payment(50)
        };
        self.book(payment);
        self.change(
            "PUT",
            "/v1/limits",
            &json!({ "owner": { "ledger": 1, "account_id": debit.to_string() }, "daily_amount": "1" }),
        );
        self.model.limited.push(debit);
    }

    pub fn forbid_code(&mut self) {
        let code = self.id_beside(1) as u16;
        let rule = format!(
            r#"forbid (principal, action in Action::"post", resource) when {{ context.code == {code} }};"#
        );
        let policies = format!("{}\n{rule}", text(&self.get("/v1/access/policies")["policies"]));
        self.change("PUT", "/v1/access/policies", &json!({ "policies": policies }));
        self.model.forbidden_codes.push(code);
    }

    pub fn reject_payment(&mut self) {
        let payment = self.own_payment(self.model.approval_limit + 1);
        let proposal = self.propose("POST", "/v1/transfers", &json!({ "transfers": [payment.json()] }));
        self.mark();
        self.environment.approvers[0].call(
            "POST",
            &format!("/v1/proposals/{proposal}/rejection"),
            &json!({ "reason": "forged invoice" }),
        );
        self.model.rejected.push(payment);
    }

    /// Adds a customer who is the second payee of a transaction, and closes their account.
    pub fn former_customer(&mut self) -> NamedCustomer {
        let account = self.new_id();
        let name = format!("Customer {}x", self.id_beside(1));
        self.create_account(account, &[]);
        self.give_number(account);
        self.admin.call(
            "PUT",
            &format!("/v1/accounts/{account}/label"),
            &json!({ "name": name }),
        );
        // The bank's own accounts are part of cases, which would protect the transaction's text.
        let [payer, first_payee] = [(); 2].map(|()| self.id_beside(1));
        self.create_account(payer, &[]);
        self.create_account(first_payee, &[]);
        let payment = Payment {
            debit: payer,
            credit: account,
            ..self.own_payment(7)
        };
        assert!(self.send_transaction_with(first_payee, payment, &name));
        let payout = self.local_payment(account, 7);
        self.book(payout);
        let closing = self
            .local_payment(account, 0)
            .with("flags", json!(["pending", "closing_debit"]));
        assert_eq!(send(&self.admin, &closing)["result"], "created");
        self.mark();
        NamedCustomer {
            account,
            payer,
            transaction: payment.id,
            name,
        }
    }

    pub fn erase(&self, account: u128, immediately: bool) {
        self.change("POST", "/v1/persons/erase", &erasure_of(account, immediately));
    }

    pub fn erase_customer(&mut self) {
        let customer = self.former_customer();
        self.environment
            .administer("POST", "/v1/privacy/adopt", &Value::Null);
        self.erase(customer.account, self.model.erased.len().is_multiple_of(2));
        self.model.erased.push(customer);
    }

    pub fn place_legal_hold(&self, name: &str, account: u128) {
        self.post(
            "/v1/legal-holds",
            &json!({ "name": name, "reason": "lawsuit", "account_ids": [account.to_string()] }),
        );
    }

    pub fn hold_customer(&mut self) {
        let customer = self.former_customer();
        self.place_legal_hold(&format!("hold{}", self.model.held.len()), customer.account);
        self.model.held.push(customer);
    }

    pub fn rotate_secret(&mut self) {
        let webhook = self.post("/v1/webhooks/1/rotate", &json!({ "overlap_hours": 0 }));
        self.model.webhook_secret = Some(text(&webhook["secret"]).to_owned());
    }
}

pub fn erasure_of(account: u128, immediately: bool) -> Value {
    json!({ "account_ids": [account.to_string()], "reference": "request", "immediately": immediately })
}
