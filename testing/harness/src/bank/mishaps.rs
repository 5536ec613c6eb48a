//! The steps in which a machine or its operator errs: a wrong clock, removed files, and a second writer.

use super::model::{Bank, Payment, items, number, send};
use crate::client::Client;
use crate::clock::set_offset;
use crate::node::{Node, serve_command};
use crate::wait::{eventually, wait_until};
use rand::RngExt;
use serde_json::{Value, json};
use std::fs;
use std::time::{Duration, UNIX_EPOCH};

impl Bank {
    /// Starts with a clock that is far off, and then steps it as far in the other direction. Confirms it if it ends up behind.
    pub fn step_clock(&mut self) {
        let (file, is_ahead) = (self.environment.path("clock"), self.random.random::<bool>());
        let offset = |is_ahead| if is_ahead { "+400d" } else { "-400d" };
        set_offset(&file, offset(is_ahead));
        self.environment.kill_and_restart();
        for (is_ahead, is_confirmed) in [(is_ahead, false), (!is_ahead, is_ahead)] {
            set_offset(&file, offset(is_ahead));
            eventually(|| {
                self.admin.has_problem("NOD-0010") && self.admin.has_problem("NOD-0042") != is_ahead
            });
            if is_confirmed {
                self.admin.call("POST", "/cluster/confirm-clock", &json!({}));
            }
            self.pay();
            if !is_confirmed {
                self.begin_review();
                self.check_reviews();
                self.capture_timed_hold();
            }
            let payment = self.own_payment(1);
            self.book(payment);
            let booked_ns = number(&self.get(&format!("/v1/transfers/{}", payment.id))["timestamp"]);
            let error_ns = UNIX_EPOCH.elapsed().unwrap().as_nanos().abs_diff(booked_ns);
            assert!(
                error_ns < Duration::from_hours(24).as_nanos(),
                "the payment is dated {booked_ns}"
            );
        }
        self.environment.while_stopped(|_| fs::remove_file(file).unwrap());
        self.check_payments();
    }

    /// Captures a week's hold in two parts. The rest after the first must still last a week.
    fn capture_timed_hold(&mut self) {
        let credit = self.new_id();
        self.create_account(credit, &[]);
        let hold = Payment {
            credit,
            ..self.own_payment(2)
        };
        let mut request = hold.with("flags", json!(["pending"]));
        request["timeout"] = json!(604_800);
        assert_eq!(send(&self.admin, &request)["result"], "created");
        for is_final in [false, true] {
            let id = self.id_beside(hold.id);
            let capture = json!({ "id": id.to_string(), "amount": 1, "final": is_final });
            let path = format!("/v1/transfers/{}/capture", hold.id);
            assert_eq!(self.admin.request_when_available("POST", &path, &capture).0, 201);
            let post =
                Payment::from_json(&items(&self.get(&format!("/v1/transactions/{id}"))["transfers"])[0]);
            self.model.posted.insert(post.id, post);
        }
        let transfers = self.get(&format!("/v1/accounts/{credit}/transfers"));
        let lasts_a_week = |it: &&Value| it["timeout"].as_u64() > Some(600_000);
        assert_eq!(
            items(&transfers["transfers"]).iter().filter(lasts_a_week).count(),
            2,
            "{transfers}"
        );
    }

    /// Takes the journal of shard 0 away from the running node, and puts it back.
    pub fn remove_journal(&mut self) {
        let [journal, elsewhere] = ["data/journal", "elsewhere"].map(|it| self.environment.path(it));
        fs::rename(&journal, &elsewhere).unwrap();
        self.check_refuses_payments(&self.admin.clone(), "NOD-0040");
        fs::rename(elsewhere, journal).unwrap();
        eventually(|| !self.admin.has_problem("NOD-0040"));
        self.mark();
        self.check_payments();
    }

    /// Restores the bank, and starts its former data directory beside it.
    pub fn start_abandoned_directory(&mut self) {
        self.restore_and_replay();
        self.mark();
        let height = number(&self.get("/status")["height"]);
        wait_until("the restored bank has archived a payment", || {
            let archived = &self.get("/v1/backups")["archive"]["height"];
            archived.is_string() && number(archived) >= height
        });
        let mut serve = serve_command(&self.environment.path("abandoned"));
        let node = Node::start(serve.arg("--config").arg(self.environment.path("node.toml")));
        let mut admin = self.admin.clone();
        admin.address.clone_from(&node.address);
        self.check_refuses_payments(&admin, "NOD-0041");
    }

    fn check_refuses_payments(&mut self, client: &Client, code: &str) {
        wait_until(code, || client.has_problem(code));
        let body = json!({ "transfers": [self.local_payment(1, 1).json()] }).to_string();
        for (method, path, body) in [("GET", "/readyz", ""), ("POST", "/v1/transfers", &body)] {
            let (status, response) = client.try_request(method, path, "", body).unwrap();
            assert_eq!(status, 503, "{path}: {response}");
        }
    }
}
