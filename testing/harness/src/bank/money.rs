//! The steps that move money, one for each route.

use super::model::{Bank, Payment, items, send};
use crate::wait::{eventually, wait_for};
use rand::RngExt;
use serde_json::{Value, json};

pub const MAPPING: &str = "overdraft = ['KZ719980000000009001']\n[bank]\nname = 'Bank'\nbics = ['TULPKZKA']\ntime_zone = 'UTC'\n\
    [[currency]]\ncode = 'EUR'\n\
                       [[own]]\niban_prefix = 'KZ??998'\ncode = 2010\nopened_by_payments = true\n[[clearing]]\naccount = 'CORRESPONDENT'\ncode = 1100\n";

pub fn in_milliseconds(count: i64) -> Value {
    json!((jiff::Timestamp::now() + jiff::SignedDuration::from_millis(count)).to_string())
}

impl Bank {
    pub fn pay(&mut self) {
        let payment = self.any_payment();
        let path = format!("/v1/transfers/{}", payment.id);
        let (status, response) = self.teller.client.request_when_available(
            "PUT",
            &path,
            &payment.with("metadata", json!({ "payee": "Shop" })),
        );
        self.record(payment, status == 201, &response);
        self.model.refundable.extend((status == 201).then_some(payment));
    }

    pub fn pay_through_grpc(&mut self) {
        let payment @ Payment {
            id,
            debit,
            credit,
            amount,
        } = self.any_payment();
        let output = self.teller.client.run(&format!("transfer create --id {id} --debit {debit} --credit {credit} --ledger 1 --code 1 --amount {amount}"));
        self.record(payment, output.code == 0, &output);
    }

    pub fn send_with_key(&self, payment: Payment, key: &str) -> (u16, Value) {
        let body = json!({ "transfers": [payment.json()] }).to_string();
        self.admin
            .try_request("POST", "/v1/transfers", &format!("idempotency-key: {key}"), &body)
            .unwrap()
    }

    pub fn pay_with_key(&mut self) {
        let payment = Payment {
            id: self.id_beside(1),
            ..self.any_payment()
        };
        let key = format!("order-{}", payment.id);
        let (_, response) = self.send_with_key(payment, &key);
        self.record(payment, response["results"][0]["result"] == "created", &response);
        self.model.used_keys.push(key);
    }

    /// Books a transaction that pays the amount to the bank and again to the payee. Returns whether it was booked.
    pub fn send_transaction(&mut self, payment: Payment, payee: &str) -> bool {
        self.send_transaction_with(2, payment, payee)
    }

    pub fn send_transaction_with(
        &mut self,
        first_payee: u128,
        Payment {
            id,
            debit,
            credit,
            amount,
        }: Payment,
        payee: &str,
    ) -> bool {
        let posting = |account: u128, side, amount| json!({ "account_id": account.to_string(), "ledger": 1, "side": side, "amount": amount });
        let postings = [
            posting(debit, "debit", 2 * amount),
            posting(first_payee, "credit", amount),
            posting(credit, "credit", amount),
        ];
        let body =
            json!({ "id": id.to_string(), "code": 1, "postings": postings, "metadata": { "payee": payee } });
        let (status, response) = self
            .admin
            .request_when_available("POST", "/v1/transactions", &body);
        assert!(status == 200 || response["code"] == "API-0030", "{response}");
        let is_booked = response["transfers"][0]["result"] == "created";
        if is_booked {
            let stored = self.get(&format!("/v1/transactions/{id}"));
            for (leg, credit) in items(&stored["transfers"]).iter().zip([first_payee, credit]) {
                let id = Payment::from_json(leg).id;
                self.model.posted.insert(
                    id,
                    Payment {
                        id,
                        debit,
                        credit,
                        amount,
                    },
                );
            }
        }
        is_booked
    }

    pub fn pay_two(&mut self) {
        let payment = self.any_payment();
        let fits = self.may_pay(&Payment {
            amount: 2 * payment.amount,
            ..payment
        });
        assert_eq!(self.send_transaction(payment, "Shop"), fits, "{payment:?}");
    }

    pub fn pay_with_approval(&mut self) {
        let payment = self.own_payment(self.model.approval_limit + 1);
        let proposal = self.propose("POST", "/v1/transfers", &json!({ "transfers": [payment.json()] }));
        self.mark();
        self.environment.approve(&proposal);
        self.model.posted.insert(payment.id, payment);
    }

    pub fn sweep(&mut self) {
        let customer = self.any_payment().debit;
        let request = self.local_payment(customer, 5_000);
        let result = send(&self.admin, &request.with("flags", json!(["balancing_debit"])));
        self.record(
            Payment {
                amount: request.amount.min(self.available(customer)),
                ..request
            },
            result["result"] == "created",
            &result,
        );
    }

    pub fn refund(&mut self) {
        let Some(original) = self.model.refundable.pop() else {
            return;
        };
        let refund = Payment {
            id: self.id_beside(original.id),
            debit: original.credit,
            credit: original.debit,
            ..original
        };
        let (route, body) = match self.random.random() {
            true => (
                "refunds",
                json!({ "id": refund.id.to_string(), "amount": refund.amount }),
            ),
            false => ("reversal", json!({ "id": refund.id.to_string() })),
        };
        let (status, response) = self.admin.request_when_available(
            "POST",
            &format!("/v1/transfers/{}/{route}", original.id),
            &body,
        );
        self.record(refund, status == 201, &response);
        self.model.refunded.extend((status == 201).then_some(original.id));
    }

    fn place_hold(&mut self, timeout: u32) -> Option<Payment> {
        let hold = self.any_payment();
        let mut request = hold.with("flags", json!(["pending"]));
        request["timeout"] = json!(timeout);
        let result = send(&self.teller.client, &request);
        assert_eq!(
            result["result"] == "created",
            self.may_pay(&hold),
            "{hold:?}: {result}"
        );
        self.mark();
        (result["result"] == "created").then_some(hold)
    }

    fn wait_for_release(&self, hold: Payment) {
        eventually(|| {
            super::model::number(&self.get(&format!("/v1/accounts/{}", hold.debit))["debits_pending"])
                == self.reserved(hold.debit).into()
        });
    }

    /// Places a hold and leaves it open, or resolves it within a timeout that has passed by the time of a replay.
    pub fn hold(&mut self) {
        let flag = match self.random.random_range(0..4) {
            0 => {
                let hold = self.place_hold(0);
                return self.model.open_holds.extend(hold);
            }
            1 => "void_pending_transfer",
            _ => "post_pending_transfer",
        };
        let Some(hold) = self.place_hold(1) else { return };
        let resolution = Payment {
            id: self.id_beside(hold.id),
            ..hold
        };
        let request = json!({ "id": resolution.id.to_string(), "pending_id": hold.id.to_string(), "amount": hold.amount, "flags": [flag] });
        match send(&self.teller.client, &request)["result"].as_str() {
            Some("created") => self
                .model
                .posted
                .extend(flag.starts_with("post").then_some((resolution.id, resolution))),
            Some("pending_transfer_expired") => self.wait_for_release(hold),
            other => panic!("{request}: {other:?}"),
        }
    }

    pub fn let_hold_expire(&mut self) {
        if let Some(hold) = self.place_hold(1) {
            self.wait_for_release(hold);
        }
    }

    /// Schedules a payment, and calls `meanwhile`, which returns whether it has stopped the payment in time.
    fn schedule_with(&mut self, meanwhile: impl FnOnce(&mut Self, Payment) -> bool) {
        let mut payment = self.any_payment();
        payment.id = self.id_beside(payment.debit);
        let may_pay = self.may_pay(&payment);
        send(
            &self.teller.client,
            &payment.with("not_before", in_milliseconds(150)),
        );
        self.mark();
        let is_stopped = meanwhile(self, payment);
        let state = wait_for("the payment is due", || {
            Some(self.state_of(payment.id)).filter(|it| it != "scheduled")
        });
        assert_eq!(
            state == "applied",
            may_pay && !is_stopped,
            "{payment:?} is {state}"
        );
        match state == "applied" {
            true => self.model.posted.extend([(payment.id, payment)]),
            false => self.model.failed.push(payment.id),
        }
    }

    pub fn schedule(&mut self) {
        self.schedule_with(|bank, payment| {
            bank.random.random_ratio(1, 3) && {
                bank.freeze_account(payment.debit);
                bank.state_of(payment.id) != "applied"
            }
        });
    }

    pub fn schedule_and_cancel(&mut self) {
        self.schedule_with(|bank, payment| {
            bank.post(
                "/v1/transfers/cancel",
                &json!({ "ids": [payment.id.to_string()] }),
            )["results"][0]["result"]
                == "cancelled"
        });
    }

    /// Pays 1.00 in ledger 978.
    pub fn upload_payment_file(&mut self) {
        let number = self.id_beside(1);
        // A file with the amount of an earlier one would be refused as a suspected duplicate.
        let euros = self.model.payment_files.len() + 1;
        let header = "payment_id,debtor_account,creditor_account,amount,currency,remittance";
        let file = format!(
            "{header}\n{number},KZ719980000000009001,DE89370400440532013000,{euros}.00,EUR,Invoice {number}\n"
        );
        let path = self.write(&format!("{number}.csv"), &file);
        self.upload(&path);
        self.model.payment_files.push(path);
    }

    pub fn upload(&self, path: &str) {
        self.put_with_approval("/v1/payment-mapping", &json!({ "mapping": MAPPING }));
        self.admin.run_ok(&format!("payment-file upload {path}"));
    }
}
