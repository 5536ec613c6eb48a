//! Many accounts with scattered payments, which make the ledger copy whatever a report is still reading.

use super::inputs::LEDGER;
use harness::client::Client;
use harness::load::post_with_retry;
use serde_json::{Value, json};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::Duration;

const FIRST_ID: u128 = 1 << 50;
const BATCH: u128 = 1_000;
const PAUSE: Duration = Duration::from_millis(250);

pub struct Crowd {
    running: Sender<()>,
    payments: JoinHandle<()>,
}

impl Crowd {
    pub fn start(client: &Client, accounts: u128) -> Self {
        let routes = [client.clone()];
        let id = |number: u128| (FIRST_ID + number).to_string();
        let post = move |kind: &str, batch: u128, item: &dyn Fn(u128) -> Value| {
            let items = Value::from_iter((batch * BATCH..(batch + 1) * BATCH).map(item));
            let response = post_with_retry(&routes, &format!("/v1/{kind}"), &json!({ kind: items }));
            let first = &response["results"][0];
            assert!(
                first["result"] == "created" || first["result"] == "exists",
                "{first}"
            );
        };
        for batch in 0..accounts / BATCH {
            post(
                "accounts",
                batch,
                &|it| json!({ "id": id(it), "ledger": LEDGER, "code": 4 }),
            );
        }
        let payment = move |it: u128| {
            let [debit, credit] = [2 * it, 2 * it + 1].map(|side| id(side * 7_919 % accounts));
            json!({ "id": id(it), "debit_account_id": debit, "credit_account_id": credit, "amount": "1", "ledger": LEDGER, "code": 4 })
        };
        let (running, stopped) = mpsc::channel();
        let payments = std::thread::spawn(move || {
            for batch in (0..).take_while(|_| stopped.recv_timeout(PAUSE) == Err(RecvTimeoutError::Timeout)) {
                post("transfers", batch, &payment);
            }
        });
        Self { running, payments }
    }

    pub fn stop(self) {
        drop(self.running);
        self.payments.join().unwrap();
    }
}
