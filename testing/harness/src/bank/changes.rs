//! The steps that make the remaining kinds of change. None of them may affect a payment.

use super::model::{Bank, items, text};
use crate::wait::eventually;
use serde_json::{Value, json};

impl Bank {
    pub fn add_and_remove_webhook(&mut self) {
        let webhook = json!({ "url": format!("{}/other", self.environment.webhook.origin), "types": ["import.finished"] });
        self.change("POST", "/v1/webhooks", &webhook);
        let added = self.post("/v1/webhooks", &webhook);
        let update = format!("/v1/webhooks/{}/update", text(&added["id"]));
        let moved = json!({ "url": format!("{}/moved", self.environment.webhook.origin) });
        self.change("POST", &update, &moved);
        assert_eq!(self.post(&update, &moved)["url"], moved["url"]);
        self.mark();
        self.post(
            &format!("/v1/webhooks/{}/remove", text(&added["id"])),
            &Value::Null,
        );
    }

    pub fn change_screening(&mut self) {
        self.admin.run_ok(&self.list_import("Fenn Drubrakk\n"));
        self.get_approval_for(&self.list_import(""));
        self.admin.run_ok(&self.list_import(""));
        self.change("POST", "/v1/screening/lists/custom/end", &Value::Null);
        self.mark();
        self.admin.run_ok(&self.list_import(""));
        let field = format!("party{}", self.id_beside(1));
        self.change("PUT", "/v1/screening", &json!({ "fields": [field] }));
        let rules = json!({ "exempt_accounts": [], "structuring": { "enabled": false } });
        for enabled in [true, false] {
            self.change(
                "PUT",
                "/v1/aml/rules",
                &json!({ "enabled": enabled, "rules": rules }),
            );
        }
    }

    pub fn change_privacy(&mut self) {
        let customer = self.former_customer();
        // A restore to the next mark keeps this hold, and with it its name.
        let name = format!("brief{}", self.id_beside(1));
        self.place_legal_hold(&name, customer.account);
        self.mark();
        self.change("POST", "/v1/legal-holds/end", &json!({ "name": name }));
        self.erase(customer.account, false);
        self.mark();
        self.post(
            "/v1/persons/cancel",
            &json!({ "account_ids": [customer.account.to_string()] }),
        );
        self.place_legal_hold(&format!("hold{}", self.model.held.len()), customer.account);
        self.model.held.push(customer);
        let days = 7 + self.model.held.len();
        self.change("PUT", "/v1/privacy/retention", &json!({ "grace_days": days }));
    }

    pub fn change_staff(&mut self) {
        let name = format!("clerk{}", self.id_beside(1));
        self.change(
            "POST",
            "/v1/access/actors",
            &json!({ "name": name, "kind": "person", "roles": ["viewer"] }),
        );
        self.change(
            "PUT",
            &format!("/v1/access/actors/{name}"),
            &json!({ "roles": ["approver"] }),
        );
        if let Some(case) = items(&self.get("/v1/cases?open=true")["cases"]).first() {
            self.environment.approvers[1].call(
                "POST",
                &format!("/v1/cases/{}/closure", text(&case["id"])),
                &json!({ "note": "reviewed" }),
            );
        }
    }

    pub fn keep_the_books(&mut self) {
        // This zone has the days of UTC, by which the other steps date their files.
        self.change("PUT", "/v1/time-zone", &json!({ "time_zone": "Africa/Abidjan" }));
        assert_eq!(self.get("/v1/access/me")["bank"]["time_zone"], "Africa/Abidjan");
        let account = self.id_beside(1);
        self.create_account(account, &[]);
        let day = jiff::Timestamp::now().strftime("%y%m%d");
        let statement =
            format!(":20:D\n:25:KZ989980000000009000\n:28C:1/1\n:60F:C{day}KZT0,00\n:62F:C{day}KZT0,00\n-\n");
        self.admin.run_ok(&format!(
            "ledger reconcile import --account {account} {}",
            self.write("day.sta", &statement)
        ));
        self.change(
            "POST",
            &format!("/v1/reconciliations/{account}/reset"),
            &Value::Null,
        );
        self.book_journal_file();
        self.close_period();
        eventually(|| {
            self.admin
                .send("POST", "/v1/accounts/2/statement/receipt?format=csv", "", "")
                .is_some_and(|(status, _)| status == 200)
        });
    }
}
