//! The clients of the campaign. Writers open accounts, and pay between random ones with transfers, linked chains and
//! holds. Each repeats a request until it has an answer. A reader checks the ledger while they do.

use crate::history::{Consistency, shard_prefix};
use crate::load::{Recorder, Request, RequestFailure, RestClient, RestResponse};
use crate::polling::{eventually, now, number};
use anyhow::{Result, bail, ensure};
use ledger::{AccountId, Amount, Code, LedgerId, Transfer, TransferFlags, TransferId};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::task::JoinSet;

pub(super) const LEDGER: LedgerId = LedgerId(1);
const WRITERS: usize = 6;
/// The only account that may be overdrawn.
const TREASURY: u128 = 1;
const HOLD_TIMEOUT_S: u32 = 2;
const THINK_TIME: Duration = Duration::from_millis(10);
const BACKOFF: Duration = Duration::from_millis(200);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// How many chains [`Load::wait_for_chains`] waits for.
const CHAINS_AWAITED: usize = 40;
pub(super) const TRIAL_BALANCE: &str = "/v1/ledgers/1/trial-balance";
/// The results with which the load's chains may fail.
const REFUSALS: [&str; 4] = [
    "exceeds_credits",
    "id_already_failed",
    "linked_event_failed",
    "pending_transfer_expired",
];

#[derive(Clone, Copy, Debug)]
pub(super) struct Leg {
    pub(super) id: u128,
    pub(super) debit: u128,
    pub(super) credit: u128,
    /// What it adds to the accounts' posted totals.
    pub(super) posted: u128,
}

/// Linked transfers, and what their client was told. Times are since the Unix epoch.
#[derive(Clone, Debug)]
pub(super) struct Chain {
    pub(super) legs: Vec<Leg>,
    pub(super) is_booked: bool,
    pub(super) sent: Duration,
    pub(super) answered: Duration,
}

impl Chain {
    pub(super) fn crosses_shards(&self) -> bool {
        self.legs
            .iter()
            .any(|leg| shard_prefix(leg.debit) != shard_prefix(leg.credit))
    }
}

#[derive(Clone, Default)]
pub(super) struct History {
    /// Every attempt to book a chain.
    pub(super) recorder: Arc<Recorder>,
    pub(super) accounts: Vec<u128>,
    pub(super) chains: Vec<Chain>,
    /// Why requests had to be repeated.
    pub(super) failures: Vec<String>,
}

/// A client that repeats a request until it has an answer.
pub(super) struct Api {
    client: RestClient,
    failures: Vec<String>,
}

impl Api {
    pub(super) fn new(addresses: &[String], ca_file: Option<&Path>, first: usize) -> Result<Self> {
        let mut client = RestClient::new(addresses, first, REQUEST_TIMEOUT);
        if let Some(file) = ca_file {
            client = client.with_ca_file(file)?;
        }
        Ok(Self {
            client,
            failures: Vec::new(),
        })
    }

    /// Sends a GET if there is no body, and a POST otherwise.
    pub(super) async fn call(&mut self, path: &str, body: &Value) -> Result<Value> {
        let (method, body) = match body {
            Value::Null => ("GET", String::new()),
            body => ("POST", body.to_string()),
        };
        let give_up_at = now() + crate::polling::TIMEOUT;
        loop {
            let response = self
                .client
                .send(method, path, Consistency::Linearizable, &body)
                .await;
            if let Some(body) = self.answer_or_back_off(path, response, give_up_at).await? {
                return Ok(body);
            }
        }
    }

    async fn submit(&mut self, recorder: &Recorder, request: &Request) -> Result<Value> {
        let give_up_at = now() + crate::polling::TIMEOUT;
        loop {
            let (_, response) = self.client.submit(recorder, 0, request).await?;
            if let Some(body) = self
                .answer_or_back_off("/v1/transfers", response, give_up_at)
                .await?
            {
                return Ok(body);
            }
        }
    }

    async fn answer_or_back_off(
        &mut self,
        path: &str,
        response: Result<RestResponse, RequestFailure>,
        give_up_at: Duration,
    ) -> Result<Option<Value>> {
        let failure = match response {
            Ok(response) if response.status == 200 => return Ok(Some(response.body)),
            Ok(response) if matches!(response.status, 429 | 502..=504) => response.body.to_string(),
            Ok(response) => bail!("{path}: {} {}", response.status, response.body),
            Err(failure) => format!("{failure:?}"),
        };
        ensure!(now() < give_up_at, "{path} has no answer: {failure}");
        self.failures.push(format!("{path}: {failure}"));
        tokio::time::sleep(BACKOFF).await;
        Ok(None)
    }

    async fn new_id(&mut self, beside: Option<u128>) -> Result<u128> {
        let body = beside.map_or(json!({}), |id| json!({ "beside": id.to_string() }));
        number(&self.call("/v1/ids", &body).await?["ids"][0])
    }
}

#[derive(Default)]
struct Shared {
    history: Mutex<History>,
    is_stopped: AtomicBool,
    error: Mutex<Option<anyhow::Error>>,
}

impl Shared {
    fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().expect("no client panics")
    }

    fn error(&self) -> MutexGuard<'_, Option<anyhow::Error>> {
        self.error.lock().expect("no client panics")
    }
}

pub(super) struct Load {
    shared: Arc<Shared>,
    tasks: JoinSet<()>,
}

impl Load {
    /// Continues a history.
    pub(super) async fn start(
        addresses: &[String],
        ca_file: Option<&Path>,
        mut history: History,
        seed: u64,
    ) -> Result<Self> {
        if history.accounts.is_empty() {
            let accounts = json!({ "accounts": [{ "id": TREASURY.to_string(), "ledger": 1, "code": 1 }] });
            Api::new(addresses, ca_file, 0)?
                .call("/v1/accounts", &accounts)
                .await?;
            history.accounts.push(TREASURY);
        }
        let (shared, mut tasks) = (Arc::new(Shared::default()), JoinSet::new());
        *shared.history() = history;
        for index in 0..=WRITERS {
            let mut client = Client {
                api: Api::new(addresses, ca_file, index)?,
                random: StdRng::seed_from_u64(seed ^ index as u64),
                shared: shared.clone(),
            };
            tasks.spawn(async move {
                if let Err(error) = client.run(index < WRITERS).await {
                    client.shared.error().get_or_insert(error);
                }
                client.shared.history().failures.append(&mut client.api.failures);
            });
        }
        Ok(Self { shared, tasks })
    }

    /// Waits until some chains of a kind have been sent and answered.
    pub(super) async fn wait_for_chains(&self, is_wanted: fn(&Chain) -> bool) -> Result<()> {
        let started = now();
        eventually("the clients to make progress", async || {
            let history = self.shared.history();
            let count = history
                .chains
                .iter()
                .filter(|it| it.sent > started && is_wanted(it))
                .count();
            ensure!(
                count >= CHAINS_AWAITED || self.shared.error().is_some(),
                "{count} chains were answered"
            );
            Ok(())
        })
        .await?;
        self.shared.error().take().map_or(Ok(()), Err)
    }

    /// Stops the clients once each has the answer to its last request.
    pub(super) async fn stop(self) -> Result<History> {
        self.shared.is_stopped.store(true, Ordering::Relaxed);
        self.tasks.join_all().await;
        let history = self.shared.history().clone();
        self.shared.error().take().map_or(Ok(history), Err)
    }
}

struct Client {
    api: Api,
    random: StdRng,
    shared: Arc<Shared>,
}

impl Client {
    async fn run(&mut self, is_writer: bool) -> Result<()> {
        while !self.shared.is_stopped.load(Ordering::Relaxed) {
            let has_payees = self.shared.history().accounts.len() > 1;
            match self.random.random_range(0..20) {
                _ if !is_writer => self.read().await?,
                choice if choice < 2 || !has_payees => self.open_account().await?,
                2..=10 => self.pay(1).await?,
                11..=15 => self.pay(3).await?,
                _ => self.hold().await?,
            }
            tokio::time::sleep(THINK_TIME).await;
        }
        Ok(())
    }

    /// Picks two of the newest accounts, so that payments compete for their funds.
    fn pick_accounts(&mut self) -> [u128; 2] {
        let accounts = &self.shared.history().accounts;
        let newest = &accounts[accounts.len().saturating_sub(12)..];
        newest
            .sample_array(&mut self.random)
            .expect("there are two accounts")
    }

    async fn open_account(&mut self) -> Result<()> {
        let id = self.api.new_id(None).await?;
        let flags = ["debits_must_not_exceed_credits"];
        let body = json!({ "accounts": [{ "id": id.to_string(), "ledger": 1, "code": 2, "flags": flags }] });
        let reply = self.api.call("/v1/accounts", &body).await?;
        ensure!(is_stored(&reply["results"][0]), "account {id}: {reply}");
        self.shared.history().accounts.push(id);
        let funding = Leg {
            id: self.api.new_id(Some(TREASURY)).await?,
            debit: TREASURY,
            credit: id,
            posted: 200,
        };
        self.send(vec![funding], Transfer::default()).await.map(drop)
    }

    async fn new_leg(&mut self, beside: Option<u128>) -> Result<Leg> {
        let [debit, credit] = self.pick_accounts();
        // The home of some transfers owns neither of their accounts.
        let beside = beside.or(self.random.random_bool(0.8).then_some(debit));
        Ok(Leg {
            id: self.api.new_id(beside).await?,
            debit,
            credit,
            posted: self.random.random_range(1..150),
        })
    }

    async fn pay(&mut self, count: usize) -> Result<()> {
        let mut legs: Vec<Leg> = Vec::new();
        while legs.len() < count {
            legs.push(self.new_leg(legs.first().map(|it| it.id)).await?);
        }
        self.send(legs, Transfer::default()).await.map(drop)
    }

    /// Places a hold, and posts it, voids it or lets it expire.
    async fn hold(&mut self) -> Result<()> {
        let leg = self.new_leg(None).await?;
        let amount = Amount(leg.posted);
        let fields = Transfer {
            amount,
            flags: TransferFlags::PENDING,
            timeout: HOLD_TIMEOUT_S,
            ..Transfer::default()
        };
        let (flags, posted) = match (
            self.send(vec![Leg { posted: 0, ..leg }], fields).await?,
            self.random.random_range(0..4),
        ) {
            (true, 0..=1) => (TransferFlags::POST_PENDING_TRANSFER, leg.posted),
            (true, 2) => (TransferFlags::VOID_PENDING_TRANSFER, 0),
            _ => return Ok(()),
        };
        let id = self.api.new_id(Some(leg.id)).await?;
        let fields = Transfer {
            amount,
            flags,
            pending_id: TransferId(leg.id),
            ..Transfer::default()
        };
        self.send(vec![Leg { id, posted, ..leg }], fields).await.map(drop)
    }

    /// Sends a chain whose transfers have the further `fields`, and returns whether it was booked.
    async fn send(&mut self, legs: Vec<Leg>, fields: Transfer) -> Result<bool> {
        let to_transfer = |leg: &Leg| Transfer {
            id: TransferId(leg.id),
            debit_account_id: AccountId(leg.debit),
            credit_account_id: AccountId(leg.credit),
            amount: fields.amount.max(Amount(leg.posted)),
            ledger: LEDGER,
            code: Code(1),
            ..fields
        };
        let mut transfers: Vec<Transfer> = legs.iter().map(to_transfer).collect();
        for transfer in transfers.iter_mut().rev().skip(1) {
            transfer.flags |= TransferFlags::LINKED;
        }
        let request = Request {
            transfers,
            chain: Some(self.random.random()),
        };
        let (sent, recorder) = (now(), self.shared.history().recorder.clone());
        let reply = self.api.submit(&recorder, &request).await?;
        let is_booked = is_stored(&reply["results"][0]);
        let mut results = reply["results"].as_array().into_iter().flatten();
        ensure!(
            is_booked || results.all(|it| REFUSALS.iter().any(|name| it["result"] == *name)),
            "{request:?}: {reply}"
        );
        let answered = now();
        self.shared.history().chains.push(Chain {
            legs,
            is_booked,
            sent,
            answered,
        });
        Ok(is_booked)
    }

    /// The trial balance must balance, and an account must show every credit that was acknowledged before the read.
    async fn read(&mut self) -> Result<()> {
        let (account, acknowledged) = {
            let history = self.shared.history();
            let booked = history
                .chains
                .iter()
                .filter(|it| it.is_booked)
                .flat_map(|it| &it.legs);
            let Some(account) = booked.clone().next_back().map(|it| it.credit) else {
                return Ok(());
            };
            (
                account,
                booked
                    .filter(|it| it.credit == account)
                    .map(|it| it.posted)
                    .sum::<u128>(),
            )
        };
        let seen = self
            .api
            .call(&format!("/v1/accounts/{account}"), &Value::Null)
            .await?;
        ensure!(
            number(&seen["credits_posted"])? >= acknowledged,
            "credits of {acknowledged} were acknowledged: {seen}"
        );
        let report = self.api.call(TRIAL_BALANCE, &Value::Null).await?;
        let totals = &report["totals"];
        ensure!(
            totals["debits_posted"] == totals["credits_posted"]
                && totals["debits_pending"] == totals["credits_pending"],
            "the trial balance does not balance: {report}"
        );
        Ok(())
    }
}

fn is_stored(result: &Value) -> bool {
    result["result"] == "created" || result["result"] == "exists"
}
