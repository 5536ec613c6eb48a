//! The clients of a round. Each stays with one region, so that both regions are asked to write throughout.
//!
//! A writer books transfers of 1 between its own two accounts, and repeats an id until it is acknowledged. An account's
//! total is therefore the number of its transfers.

use super::api::RegionApi;
use crate::history::{Call, Consistency};
use crate::load::{Recorder, RestClient};
use crate::polling::eventually;
pub(super) use crate::polling::{now, number};
use anyhow::{Result, ensure};
use ledger::{AccountId, Amount, Code, LedgerId, Transfer, TransferId};
use serde_json::{Value, json};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::task::JoinSet;

const THINK_TIME: Duration = Duration::from_millis(100);
const BACKOFF: Duration = Duration::from_millis(300);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
pub(super) const STALENESS_BOUND: Duration = Duration::from_secs(6);
const BOUNDED: Consistency = Consistency::Bounded(STALENESS_BOUND.as_nanos() as u64);

/// The durability that a writer needs, and how it asks for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Local,
    Region,
    /// A ledger with the default setting.
    MayDegrade,
    /// A `local` ledger, with the durability header.
    Header,
}

impl Kind {
    pub(super) const ALL: [Self; 4] = [Self::Local, Self::Region, Self::MayDegrade, Self::Header];

    pub(super) fn ledger(self) -> u32 {
        match self {
            Self::Local | Self::Header => 1,
            Self::Region => 2,
            Self::MayDegrade => 3,
        }
    }
}

/// An acknowledged transfer. All times are since the Unix epoch; every process shares this machine's clock.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ack {
    pub(super) id: u128,
    pub(super) kind: Kind,
    pub(super) account: u128,
    /// Whether the response said `region`.
    pub(super) is_region: bool,
    pub(super) sent: Duration,
    pub(super) booked: Duration,
    pub(super) received: Duration,
}

/// A successful read of the first writer's account.
#[derive(Clone, Copy, Debug)]
pub(super) struct Read {
    pub(super) consistency: Consistency,
    pub(super) sent: Duration,
    pub(super) total: u64,
}

#[derive(Clone, Debug, Default)]
pub(super) struct History {
    /// Every attempt of the writers. It is filled when they stop.
    pub(super) calls: Vec<Call>,
    pub(super) acks: Vec<Ack>,
    pub(super) reads: Vec<Read>,
    /// Each writer's debit account. Its transfers have the ids that follow.
    pub(super) accounts: Vec<u128>,
}

pub(super) struct Load {
    shared: Arc<Shared>,
    tasks: JoinSet<Result<()>>,
}

#[derive(Default)]
struct Shared {
    history: Mutex<History>,
    recorder: Recorder,
    /// Responses name no durability until the cluster has regions.
    starts_without_regions: bool,
}

pub(super) fn time(nanoseconds: &Value) -> Result<Duration> {
    Ok(Duration::from_nanos(number(nanoseconds)? as u64))
}

/// Sets a ledger's durability.
pub(super) async fn set_durability(
    cluster: &RegionApi,
    home: &str,
    kind: Kind,
    durability: &str,
) -> Result<()> {
    let path = format!("/v1/ledgers/{}/durability", kind.ledger());
    let body = json!({ "durability": durability, "may_degrade": kind == Kind::MayDegrade && durability == "region" });
    eventually("the setting", async || {
        cluster.request(home, "PUT", &path, &body).await.map(drop)
    })
    .await
}

/// A transfer of 1.
pub(super) fn transfer(id: u128, payer: u128, payee: u128, kind: Kind) -> Transfer {
    Transfer {
        id: TransferId(id),
        debit_account_id: AccountId(payer),
        credit_account_id: AccountId(payee),
        amount: Amount(1),
        ledger: LedgerId(kind.ledger()),
        code: Code(1),
        ..Transfer::default()
    }
}

/// The account that a writer pays. With shards, it is on the other one.
pub(super) fn payee_of(account: u128, shard_prefix: u128) -> u128 {
    (account + 1) ^ shard_prefix
}

pub(super) async fn create_accounts(
    cluster: &RegionApi,
    home: &str,
    ids: [u128; 2],
    kind: Kind,
) -> Result<()> {
    let account = |id: u128| json!({ "id": id.to_string(), "ledger": kind.ledger(), "code": 1 });
    let body = json!({ "accounts": ids.map(account) });
    eventually("accounts", async || {
        cluster
            .request(home, "POST", "/v1/accounts", &body)
            .await
            .map(drop)
    })
    .await
}

impl Load {
    /// Starts writers in both full regions, and readers in every region.
    pub(super) async fn start(cluster: &RegionApi, home: &str, partner: &str) -> Result<Self> {
        let (shared, mut tasks) = (Arc::new(Shared::default()), JoinSet::new());
        set_durability(cluster, home, Kind::Local, "local").await?;
        set_durability(cluster, home, Kind::Region, "region").await?;
        let writers = [home, partner]
            .into_iter()
            .flat_map(|region| Kind::ALL.map(|kind| (region, kind)));
        let first_account = now().as_millis() << 40;
        let prefix = cluster.shard_prefix(home).await?;
        for ((region, kind), index) in writers.zip(0..) {
            // Each kind has a payer on each shard.
            let own_prefix = if region == home { 0 } else { prefix };
            let account = own_prefix | first_account | index << 32;
            let payee = payee_of(account, prefix);
            create_accounts(cluster, home, [account, payee], kind).await?;
            shared.history().accounts.push(account);
            let mut client = cluster.client(region, REQUEST_TIMEOUT)?;
            if kind == Kind::Header {
                client = client.with_header(wire::DURABILITY, "region");
            }
            tasks.spawn(write(shared.clone(), client, kind, account, payee));
        }
        for (region, _) in &cluster.sites {
            tasks.spawn(read(
                shared.clone(),
                cluster.client(region, REQUEST_TIMEOUT)?,
                first_account,
            ));
        }
        Ok(Self { shared, tasks })
    }

    /// Starts one `local` writer.
    pub(super) async fn start_without_regions(cluster: &RegionApi, site: &str) -> Result<Self> {
        let shared = Arc::new(Shared {
            starts_without_regions: true,
            ..Shared::default()
        });
        let account = now().as_millis() << 40;
        let payee = payee_of(account, 0);
        create_accounts(cluster, site, [account, payee], Kind::Local).await?;
        shared.history().accounts.push(account);
        let client = cluster.client(site, REQUEST_TIMEOUT)?;
        let mut tasks = JoinSet::new();
        tasks.spawn(write(shared.clone(), client, Kind::Local, account, payee));
        Ok(Self { shared, tasks })
    }

    pub(super) fn history(&self) -> MutexGuard<'_, History> {
        self.shared.history()
    }

    /// Stops the clients once each writer's last transfer is acknowledged.
    pub(super) async fn stop(mut self) -> Result<History> {
        self.shared.recorder.stop();
        eventually("the clients to finish", async || {
            while let Some(result) = self.tasks.try_join_next() {
                if let Err(error) = result? {
                    return Ok(Err(error));
                }
            }
            ensure!(self.tasks.is_empty(), "{} are still running", self.tasks.len());
            Ok(Ok(()))
        })
        .await??;
        let calls = self.shared.recorder.calls_from(0);
        Ok(History {
            calls,
            ..self.history().clone()
        })
    }
}

impl Shared {
    fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().expect("the history's mutex is not poisoned")
    }
}

async fn write(
    shared: Arc<Shared>,
    mut client: RestClient,
    kind: Kind,
    account: u128,
    payee: u128,
) -> Result<()> {
    let mut id = account + 1;
    loop {
        let (sent, request) = (now(), vec![transfer(id, account, payee, kind)].into());
        let (_, response) = client.submit(&shared.recorder, 0, &request).await?;
        let Some(response) = response.ok().filter(|it| it.status == 200) else {
            tokio::time::sleep(BACKOFF).await;
            continue;
        };
        let result = &response.body["results"][0];
        ensure!(
            result["result"] == "created" || result["result"] == "exists",
            "transfer {id}: {}",
            response.body
        );
        ensure!(
            response.durability.is_some() || shared.starts_without_regions,
            "a response names no durability"
        );
        shared.history().acks.push(Ack {
            id,
            kind,
            account,
            is_region: response.durability.as_deref() == Some("region"),
            sent,
            booked: time(&result["timestamp"])?,
            received: now(),
        });
        if shared.recorder.is_stopped() {
            return Ok(());
        }
        id += 1;
        tokio::time::sleep(THINK_TIME).await;
    }
}

async fn read(shared: Arc<Shared>, mut client: RestClient, account: u128) -> Result<()> {
    let levels = [Consistency::Linearizable, BOUNDED, Consistency::Any]
        .into_iter()
        .cycle();
    for consistency in levels.take_while(|_| !shared.recorder.is_stopped()) {
        let sent = now();
        if let Ok(response) = client
            .send("GET", &format!("/v1/accounts/{account}"), consistency, "")
            .await
            && matches!(response.status, 200 | 404)
        {
            let total = number(&response.body["debits_posted"]).unwrap_or(0) as u64;
            shared.history().reads.push(Read {
                consistency,
                sent,
                total,
            });
        }
        tokio::time::sleep(BACKOFF).await;
    }
    Ok(())
}
