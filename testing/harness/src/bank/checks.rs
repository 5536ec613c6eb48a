//! Compares the bank with the model. The test's module `planted` shows that each check can fail.

use super::model::{Bank, NamedCustomer, Payment, items, number, send, text};
use super::restrictions::erasure_of;
use super::{HISTORY_CHECKS, STATE_CHECKS};
use crate::endpoint::Delivery;
use crate::wait::eventually;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

const POSTING_EVENTS: [&str; 3] = ["transfer.booked", "hold.posted", "scheduled_transfer.applied"];

impl Bank {
    pub fn check_everything(&mut self) {
        for check in STATE_CHECKS.iter().chain(HISTORY_CHECKS) {
            (check.run)(self);
        }
    }

    pub fn check_audit_exports(&self) {
        self.check_audit_trail(|_| ());
    }

    pub fn check_payments(&self) {
        let ids: Vec<String> = self.model.posted.keys().map(u128::to_string).collect();
        let found = self.post("/v1/transfers/lookup", &json!({ "ids": ids }));
        let found: Vec<Payment> = items(&found["transfers"])
            .iter()
            .map(Payment::from_json)
            .collect();
        for payment in self.model.posted.values() {
            assert!(
                found.contains(payment),
                "an acknowledged payment is missing: {payment:?}"
            );
        }
        for account in self.model.customers.iter().copied().chain(self.own_accounts()) {
            let stored = self.get(&format!("/v1/accounts/{account}"));
            let totals = ["debits_posted", "credits_posted"].map(|field| number(&stored[field]) as u64);
            assert_eq!(
                totals,
                self.totals(account),
                "the balance of account {account} is wrong"
            );
            assert_eq!(
                number(&stored["debits_pending"]) as u64,
                self.reserved(account),
                "the holds of account {account}"
            );
        }
        for id in &self.model.failed {
            assert_eq!(self.state_of(*id), "failed", "the refused transfer {id}");
        }
    }

    /// Idempotency keys, the refund cap and payment files still prevent a second booking.
    pub fn check_repeats(&mut self) {
        for key in self.model.used_keys.clone() {
            let payment = self.local_payment(1, 1);
            assert_eq!(
                self.send_with_key(payment, &key).0,
                422,
                "the idempotency key {key} was forgotten"
            );
        }
        for original in self.model.refunded.clone() {
            let refund = json!({ "id": self.id_beside(original).to_string(), "amount": 1 });
            let (_, response) = self.admin.request_when_available(
                "POST",
                &format!("/v1/transfers/{original}/refunds"),
                &refund,
            );
            assert_eq!(response["result"], "exceeds_refundable_amount", "{response}");
        }
        if let Some(command) = self.model.journal_files.last() {
            assert!(
                self.admin.run_ok(command).stdout.contains("1 booked earlier"),
                "a journal file was booked again"
            );
        }
        if let Some(file) = self.model.payment_files.last() {
            self.upload(file);
            let paid = number(&self.get("/v1/ledgers/978/trial-balance")["totals"]["debits_posted"]);
            assert_eq!(
                paid,
                100 * (1..=self.model.payment_files.len() as u128).sum::<u128>(),
                "the payment files"
            );
        }
    }

    pub fn check_freezes(&mut self) {
        for debit in self.model.frozen.clone() {
            let payment = Payment {
                debit,
                ..self.own_payment(0)
            };
            assert_eq!(
                send(&self.admin, &payment.json())["refused_by"],
                "compliance",
                "a frozen account paid"
            );
        }
        let frozen: BTreeSet<_> = items(&self.get("/v1/freezes")["freezes"])
            .iter()
            .filter(|it| it["customer"].is_null() && it["frozen"] == true)
            .map(|it| number(&it["account_id"]))
            .collect();
        assert_eq!(frozen, self.model.frozen, "a lifted freeze is back");
    }

    pub fn check_lists(&mut self) {
        for name in self.model.listed_names.clone() {
            let transfer = self.own_payment(1).with("metadata", json!({ "payee": name }));
            assert_eq!(
                send(&self.admin, &transfer)["refused_by"],
                "compliance",
                "a listed party was paid"
            );
        }
        self.check_clearances();
        for case in &self.model.confirmed_cases {
            let cases = self.get(&format!("/v1/compliance/cases?limit=1&before={}", case + 1));
            assert_eq!(cases["cases"][0]["status"], "confirmed", "case {case}: {cases}");
        }
    }

    pub fn check_revocations(&mut self) {
        for client in self.model.revoked.clone() {
            assert_eq!(
                send(&client, &self.own_payment(1).json())["status"],
                401,
                "a revoked credential paid"
            );
        }
    }

    pub fn check_limits_and_policies(&mut self) {
        for debit in self.model.limited.clone() {
            let payment = Payment {
                debit,
                ..self.own_payment(2)
            };
            assert_eq!(
                send(&self.admin, &payment.json())["refused_by"],
                "limit",
                "a limit was relaxed"
            );
        }
        for code in self.model.forbidden_codes.clone() {
            let transfer = self.own_payment(1).with("code", json!(code));
            assert_eq!(
                send(&self.admin, &transfer)["status"],
                403,
                "a prohibition was lifted"
            );
        }
    }

    pub fn check_approval(&mut self) {
        let payment = self.own_payment(self.model.approval_limit + 1);
        self.propose("POST", "/v1/transfers", &json!({ "transfers": [payment.json()] }));
        for payment in &self.model.rejected {
            assert_eq!(
                send(&self.admin, &payment.json())["code"],
                "API-0074",
                "a rejection was forgotten"
            );
        }
    }

    /// Each place that can show a customer's name.
    fn places_of(&self, customer: &NamedCustomer) -> [String; 3] {
        let found = self.post("/v1/accounts/search", &json!({ "query": customer.name }));
        [
            self.get(&format!("/v1/transactions/{}", customer.transaction)),
            found,
            json!(self.events()),
        ]
        .map(|it| it.to_string())
    }

    pub fn check_erasures(&self) {
        for customer in &self.model.erased {
            let places = self
                .places_of(customer)
                .into_iter()
                .chain([customer.payer, customer.account].map(|it| self.statement(it)));
            for place in places {
                assert!(
                    !place.contains(&customer.name),
                    "erased text is readable in {place:.300}"
                );
            }
        }
    }

    pub fn check_list_has_no_erased_text(&self) {
        let list = std::fs::read_to_string(self.list_path()).unwrap();
        assert!(
            self.model.erased.iter().all(|it| !list.contains(&it.name)),
            "erased text is readable in the replay list"
        );
    }

    pub fn check_legal_holds(&self) {
        for customer in &self.model.held {
            let (_, response) = self.admin.request_when_available(
                "POST",
                "/v1/persons/erase",
                &erasure_of(customer.account, false),
            );
            response["proposal"]
                .as_str()
                .map(|id| self.environment.approve(id));
            for place in self.places_of(customer) {
                assert!(
                    place.contains(&customer.name),
                    "text under a legal hold is gone from {place:.300}"
                );
            }
        }
    }

    pub fn check_trial_balance(&self) {
        let balance = self.get("/v1/ledgers/1/trial-balance");
        let mut sum: u64 = self.model.posted.values().map(|it| it.amount).sum();
        for payer in &self.model.other_payers {
            sum += number(&self.get(&format!("/v1/accounts/{payer}"))["debits_posted"]) as u64;
        }
        let totals =
            ["debits_posted", "credits_posted"].map(|field| number(&balance["totals"][field]) as u64);
        assert_eq!(totals, [sum; 2], "the trial balance is wrong");
    }

    fn statement(&self, account: u128) -> String {
        self.admin
            .get_text(&format!("/v1/accounts/{account}/statement?from=2020-01-01"))
    }

    pub fn check_statements(&self) {
        for account in self.model.customers.iter().copied().chain([1]) {
            let mut totals = [0; 2];
            for entry in self.statement(account).split("<Ntry>").skip(1) {
                let value_after = |tag| entry.split_once(tag).unwrap().1.split('<').next().unwrap();
                totals[usize::from(value_after("<CdtDbtInd>") == "CRDT")] += value_after("<Amt Ccy=\"KZT\">")
                    .replace('.', "")
                    .parse::<u64>()
                    .unwrap();
            }
            assert_eq!(
                totals,
                self.totals(account),
                "the statement of account {account} is wrong"
            );
        }
    }

    pub fn events(&self) -> Vec<Value> {
        let (mut events, mut query) = (Vec::new(), "since=1".to_owned());
        loop {
            let page = self.get(&format!("/v1/events?limit=1000&{query}"));
            events.extend_from_slice(items(&page["events"]));
            if page["has_more"] == false {
                return events;
            }
            query = format!("cursor={}", text(&page["cursor"]));
        }
    }

    fn assert_events_match(&self, events: &[Value], source: &str) {
        let mut seen = BTreeSet::new();
        let mut posted = BTreeMap::new();
        for event in events {
            let (kind, data) = (text(&event["type"]), &event["data"]);
            let transfer = &data["transfer"];
            if transfer.is_object() || data["transfer_id"].is_string() {
                let subject = json!([kind, transfer["id"], transfer["pending_id"], data["transfer_id"]]);
                assert!(
                    seen.insert(subject.to_string()),
                    "{source} counts {subject} twice"
                );
            }
            if POSTING_EVENTS.contains(&kind) && transfer["ledger"] == 1 {
                posted.insert(number(&transfer["id"]), Payment::from_json(transfer));
            }
        }
        posted.retain(|_, it| !self.model.other_payers.contains(&it.debit));
        assert!(
            posted == self.model.posted,
            "{source} has other payments than the model"
        );
        assert_eq!(
            events.iter().any(|it| it["type"] == "history.lost"),
            self.model.restores > 0 || self.model.salvaged_transfers.is_some(),
            "the gap in {source}"
        );
    }

    pub fn check_events(&self) {
        self.assert_events_match(&self.events(), "the event feed");
    }

    pub fn check_webhook(&mut self) {
        for account in [1, self.own_accounts()[2]] {
            let last = Payment {
                id: self.id_beside(account),
                ..self.own_payment(1)
            };
            self.book(last);
            eventually(|| self.environment.webhook.transfer_ids().contains(&last.id));
            self.check_delivery_is_recorded(last);
        }
        let deliveries = self.environment.webhook.deliveries();
        let mut ids = BTreeSet::new();
        let events: Vec<Value> = deliveries
            .iter()
            .flat_map(Delivery::events)
            .filter(|it| ids.insert(it["id"].to_string()))
            .collect();
        self.assert_events_match(&events, "the receiver");
        assert!(
            self.model
                .webhook_secret
                .iter()
                .all(|it| deliveries.last().unwrap().is_signed_with(it)),
            "an old secret is back"
        );
        assert_eq!(
            items(&self.get("/v1/webhooks")["webhooks"]).len(),
            1,
            "a removed webhook is back"
        );
    }

    /// Verifies the export of each shard offline, after `tamper` has seen it, and then all of them as a set.
    pub fn check_audit_trail(&self, tamper: fn(&std::path::Path)) {
        let mut set = Vec::new();
        for shard in 0..items(&self.get("/v1/placement")["shards"]).len() {
            let fetch = |what: &str| {
                crate::wait::wait_for(what, || {
                    Some(self.admin.run(&format!("audit {what} --shard {shard}"))).filter(|it| it.code == 0)
                })
                .stdout
            };
            self.write(&format!("checkpoint-{shard}"), &fetch("checkpoint"));
            self.write(&format!("log-{shard}.key"), &fetch("key"));
            let export = self.environment.path(&format!("export-{shard}"));
            fetch(&format!("export --out {}", export.display()));
            tamper(&export);
            let arguments = format!("export-{shard} --key log-{shard}.key --checkpoint checkpoint-{shard}");
            let output = self.environment.run_offline(&format!("audit verify {arguments}"));
            assert_eq!(output.code, 0, "the verifier rejects shard {shard}: {output:?}");
            assert!(
                shard == 0 || output.stdout.contains("Approval was turned on"),
                "the verifier checks no approval on shard {shard}"
            );
            set.push(arguments);
        }
        let output = self
            .environment
            .run_offline(&format!("audit verify {}", set.join(" ")));
        assert_eq!(output.code, 0, "the verifier rejects the set: {output:?}");
    }
}
