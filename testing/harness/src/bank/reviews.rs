//! A payment in review is booked at most once, only after its case is cleared, and never after a confirmation.

use super::model::{Bank, Payment, items, send, text};
use crate::client::Client;
use crate::wait::wait_for;
use rand::RngExt;
use serde_json::{Value, json};

#[derive(Clone)]
pub struct Review {
    pub payment: Payment,
    /// The path of its proposal.
    pub path: String,
}

/// Sends a request that opts in to reviews.
pub fn opt_in(client: &Client, path: &str, body: &Value) -> Value {
    wait_for(path, || {
        let (status, response) =
            client.try_request("POST", path, "shanraq-review: true", &body.to_string())?;
        (status != 503).then_some(response)
    })
}

impl Bank {
    pub fn begin_review(&mut self) {
        let credit = self.new_id();
        self.create_account(credit, &[]);
        let payment = Payment {
            credit,
            ..self.own_payment(3)
        };
        let request = json!({ "transfers": [payment.with("metadata", json!({ "payee": self.model.listed_names[0] }))] });
        let first = opt_in(&self.admin, "/v1/transfers", &request);
        let repeated = opt_in(&self.admin, "/v1/transfers", &request);
        assert_eq!(
            send(&self.admin, &request["transfers"][0])["proposal"],
            first["proposal"]
        );
        assert_eq!(
            [&first["code"], &first["proposal"]],
            [&json!("API-0060"), &repeated["proposal"]],
            "{first}"
        );
        self.model.in_review.push(Review {
            payment,
            path: format!("/v1/proposals/{}", text(&first["proposal"])),
        });
        self.mark();
    }

    /// Waits for an open case that involves the account.
    pub fn open_case_of(&self, account: u128) -> String {
        let path = format!("/v1/compliance/cases?open=true&account_id={account}");
        wait_for(&path, || {
            items(&self.get(&path)["cases"])
                .first()
                .map(|it| text(&it["id"]).to_owned())
        })
    }

    pub fn clear_case(&mut self, case: String) {
        self.change(
            "POST",
            &format!("/v1/compliance/cases/{case}/steps"),
            &json!({ "step": "clear", "note": "a namesake" }),
        );
        self.model.releasing_cases.push(case);
    }

    pub fn confirm_case(&self, case: &str) {
        for step in ["escalate", "confirm"] {
            self.post(
                &format!("/v1/compliance/cases/{case}/steps"),
                &json!({ "step": step, "note": "checked" }),
            );
        }
    }

    /// Waits until the proposal at this path has its outcome.
    pub fn outcome_of(&self, path: &str) -> Value {
        wait_for(path, || {
            Some(self.get(path)).filter(|it| it["status"] != "pending" && it["awaits_booking"].is_null())
        })
    }

    pub fn decide_review(&mut self) {
        let status = ["approved", "rejected", "withdrawn"][self.random.random_range(0..3)];
        self.end_review(status);
        if status == "withdrawn" {
            self.end_review("approved");
        }
    }

    /// Brings the oldest review that still waits to this status.
    pub fn end_review(&mut self, status: &str) {
        self.check_reviews();
        if self.model.in_review.is_empty() {
            self.begin_review();
        }
        let review = self.model.in_review.remove(0);
        let case = self.open_case_of(review.payment.credit);
        if status == "withdrawn" {
            self.post(
                &format!("{}/rejection", review.path),
                &json!({ "reason": "paid in cash" }),
            );
        }
        match status {
            "rejected" => self.confirm_case(&case),
            _ => self.clear_case(case),
        }
        self.mark();
        let outcome = self.outcome_of(&review.path);
        assert_eq!(outcome["status"], status, "{outcome}");
        match status {
            "approved" => {
                assert_eq!(
                    self.get(&format!("/v1/transfers/{}", review.payment.id))["amount"],
                    "3"
                );
                self.model.posted.insert(review.payment.id, review.payment);
            }
            _ => self.model.ended_reviews.push(review),
        }
    }

    pub fn check_reviews(&mut self) {
        for review in std::mem::take(&mut self.model.in_review) {
            let proposal = self.get(&review.path);
            if proposal["note"] == "changed since: policies" {
                self.model.ended_reviews.push(review);
            } else {
                assert_eq!(proposal["status"], "pending", "a review was lost: {proposal}");
                self.model.in_review.push(review);
            }
        }
        for review in &self.model.ended_reviews {
            assert_ne!(
                self.get(&review.path)["status"],
                "pending",
                "an ended review is back"
            );
        }
        for review in self.model.in_review.iter().chain(&self.model.ended_reviews) {
            let path = format!("/v1/transfers/{}", review.payment.id);
            assert_eq!(
                self.admin.request_when_available("GET", &path, &Value::Null).0,
                404,
                "an uncleared payment was booked"
            );
        }
    }
}
