//! Closes periods, and checks that nothing changes their reports afterwards.

use super::model::{Bank, Payment, items, number, text};
use crate::wait::wait_for;
use serde_json::{Value, json};
use std::collections::BTreeSet;

impl Bank {
    pub fn book_journal_file(&mut self) {
        let Payment {
            id, debit, credit, ..
        } = self.own_payment(1);
        let day = jiff::Timestamp::now().strftime("%F");
        let rows = format!("entry,date,account,debit,credit\nJ{id},{day},#{debit},0.01\n,,#{credit},,0.01\n");
        let command = format!(
            "report journal {}",
            self.write(&format!("journal-{id}.csv"), &rows)
        );
        self.admin.run_ok(&command);
        let found = self.post("/v1/payments/query", &json!({ "reference": format!("J{id}") }));
        let id = Payment::from_json(&found["payments"][0]["legs"][0]).id;
        self.model.posted.insert(
            id,
            Payment {
                id,
                debit,
                credit,
                amount: 1,
            },
        );
        self.model.journal_files.push(command);
    }

    /// Completes the chart, and closes everything so far.
    pub fn close_period(&mut self) {
        let checklist = self.get("/v1/close-checklist?through=now");
        let used = items(&checklist["figures"])
            .iter()
            .filter_map(|it| it["code"].as_u64());
        let line = |code: u64| json!({ "code": code, "name": "Deposits", "account_type": "liability" });
        let chart = json!({ "accounts": Value::from_iter(BTreeSet::from_iter(used.chain([1])).into_iter().map(line)) });
        self.change("PUT", "/v1/chart-of-accounts", &chart);
        assert_eq!(self.get("/v1/chart-of-accounts"), chart);
        let serial = self.id_beside(1);
        let settings = json!({ "first_month": 1 + serial as u32 % 12, "reporting_currency": "EUR", "bank_name": format!("Bank {serial}") });
        self.change("PUT", "/v1/accounting-settings", &settings);
        let rate = json!({ "currency": "KZT", "day": "2100-01-01", "rate": serial.to_string() });
        self.change("POST", "/v1/exchange-rates", &json!({ "rates": [rate] }));
        self.change("POST", "/v1/periods", &json!({ "through": "now" }));
        let cutoff = wait_for("the period is sealed", || {
            let newest = self.get("/v1/periods")["periods"][0].take();
            newest["seal"].is_string().then(|| number(&newest["cutoff"]))
        });
        for report in ["trial-balance?", "balance-sheet?presentation=fiscal&"] {
            let path = format!("/v1/financial-reports/{report}ledger=1&to={}", cutoff - 1);
            let closed = self.get(&path);
            self.model.closed_reports.push((path, closed));
        }
    }

    pub fn check_closed_periods(&self) {
        for (path, closed) in &self.model.closed_reports {
            assert_eq!(&self.get(path), closed, "a closed period has changed");
        }
        for period in items(&self.get("/v1/periods")["periods"]) {
            let stored = self.get(&format!("/v1/periods/{}", text(&period["cutoff"])));
            assert!(
                stored["differs_from_seal"].is_null(),
                "a closed period has changed: {stored}"
            );
        }
    }
}
