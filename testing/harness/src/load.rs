//! Steady load from background clients, and the check that the ledger holds exactly what they were told.

use crate::client::Client;
use crate::deadlines::TIMEOUT;
use crate::wait::wait_with_backoff;
use serde_json::{Value, json};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// The amount of every transfer, in minor units of ledger 1.
pub const AMOUNT: usize = 5;
/// Unpaced clients would use all the CPU that a recovery needs.
const PAUSE: Duration = Duration::from_millis(20);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Clients that each send transfers in sequence, and retry each with the same id until it is acknowledged.
pub struct Load {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

/// The accounts that a load opens and uses. Nothing else may credit `credit`.
#[derive(Clone, Copy)]
pub struct Accounts {
    pub debit: u128,
    pub credit: u128,
}

impl Default for Accounts {
    fn default() -> Self {
        Self { debit: 1, credit: 2 }
    }
}

struct Shared {
    routes: Vec<Client>,
    accounts: Accounts,
    should_stop: AtomicBool,
    acknowledged: Mutex<Acknowledged>,
}

#[derive(Default)]
struct Acknowledged {
    ids: Vec<u128>,
    longest_gap: Duration,
    last_at: Option<Instant>,
}

/// Sends a POST request to each of `routes` in turn, until one responds with 200. The request must be safe to repeat.
#[track_caller]
pub fn post_with_retry(routes: &[Client], path: &str, body: &Value) -> Value {
    let started = Instant::now();
    for route in routes.iter().cycle() {
        match route
            .with_timeout(REQUEST_TIMEOUT)
            .try_request("POST", path, "", &body.to_string())
        {
            Some((200, response)) => return response,
            Some((400..=404, refusal)) => panic!("POST {path} was refused: {refusal}"),
            other => assert!(
                started.elapsed() < TIMEOUT,
                "POST {path} never succeeded: {other:?}"
            ),
        }
        thread::sleep(PAUSE);
    }
    panic!("there is no route to the ledger");
}

#[track_caller]
fn assert_all_exist(response: &Value) {
    for item in response["results"].as_array().expect("the response has results") {
        assert!(
            item["result"] == "created" || item["result"] == "exists",
            "{response}"
        );
    }
}

impl Load {
    /// Opens the accounts, and starts `client_count` clients, which are spread over `routes`.
    pub fn start(routes: &[Client], client_count: usize, accounts: Accounts) -> Self {
        let opened = [accounts.debit, accounts.credit]
            .map(|id| json!({ "id": id.to_string(), "ledger": 1, "code": 10 }));
        assert_all_exist(&post_with_retry(
            routes,
            "/v1/accounts",
            &json!({ "accounts": opened }),
        ));
        let shared = Arc::new(Shared {
            routes: routes.to_vec(),
            accounts,
            should_stop: AtomicBool::new(false),
            acknowledged: Mutex::default(),
        });
        let spawn = |number| {
            let shared = shared.clone();
            thread::spawn(move || shared.send_transfers(number))
        };
        let threads = (0..client_count).map(spawn).collect();
        Self { shared, threads }
    }

    /// Waits until this many further transfers are acknowledged.
    pub fn wait_for_more(&self, count: usize) {
        let target = self.shared.acknowledged().ids.len() + count;
        wait_with_backoff(&format!("{count} more transfers"), || {
            assert!(
                !self.threads.iter().any(JoinHandle::is_finished),
                "a client has failed"
            );
            (self.shared.acknowledged().ids.len() >= target).then_some(())
        });
    }

    /// The longest time between two acknowledgements since the last call.
    pub fn take_longest_gap(&self) -> Duration {
        std::mem::take(&mut self.shared.acknowledged().longest_gap)
    }

    /// Stops the clients, and asserts that each acknowledged transfer is booked exactly once, and no other. Returns
    /// their ids in the order of acknowledgement.
    pub fn stop_and_verify(mut self) -> Vec<u128> {
        self.shared.should_stop.store(true, Ordering::Release);
        for thread in self.threads.drain(..) {
            thread.join().expect("no client has failed");
        }
        let ids = std::mem::take(&mut self.shared.acknowledged().ids);
        let look_up = |kind: &str, ids: &[u128]| {
            let body = json!({ "ids": ids.iter().map(u128::to_string).collect::<Vec<_>>() });
            post_with_retry(&self.shared.routes, &format!("/v1/{kind}/lookup"), &body)[kind].take()
        };
        for chunk in ids.chunks(1_000) {
            let found = look_up("transfers", chunk).as_array().map(Vec::len);
            assert_eq!(found, Some(chunk.len()), "acknowledged transfers are lost");
        }
        // Every client's last transfer was acknowledged, so no outcome is unknown.
        let credited = look_up("accounts", &[self.shared.accounts.credit]);
        assert_eq!(
            credited[0]["credits_posted"],
            (AMOUNT * ids.len()).to_string(),
            "the balance differs from the acknowledged total"
        );
        ids
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.shared.should_stop.store(true, Ordering::Release);
    }
}

impl Shared {
    fn acknowledged(&self) -> MutexGuard<'_, Acknowledged> {
        self.acknowledged
            .lock()
            .expect("no client panics while it holds the lock")
    }

    fn send_transfers(&self, client: usize) {
        let mut routes = self.routes.clone();
        routes.rotate_left(client % self.routes.len());
        let Accounts { debit, credit } = self.accounts;
        // The transfers' home is the shard of the debit account.
        let first_id = debit + 1_000_000 * (client as u128 + 1);
        for id in (first_id..).take_while(|_| !self.should_stop.load(Ordering::Acquire)) {
            let transfer = json!({
                "id": id.to_string(), "debit_account_id": debit.to_string(), "credit_account_id": credit.to_string(),
                "amount": AMOUNT, "ledger": 1, "code": 7,
            });
            assert_all_exist(&post_with_retry(
                &routes,
                "/v1/transfers",
                &json!({ "transfers": [transfer] }),
            ));
            self.acknowledged().record(id);
            thread::sleep(PAUSE);
        }
    }
}

impl Acknowledged {
    fn record(&mut self, id: u128) {
        let gap = self.last_at.replace(Instant::now()).map(|last| last.elapsed());
        self.longest_gap = self.longest_gap.max(gap.unwrap_or_default());
        self.ids.push(id);
    }
}
