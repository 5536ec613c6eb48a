//! Overloads a cluster through HAProxy, with twice its capacity or with competing threads. No request may be cut off, and
//! neither the writer nor the primary may change.
//!
//! The clients make plain gRPC calls and never retry, because the client library would hide a broken connection.

use crate::polling::eventually;
use crate::test_cluster::remove_cluster;
use anyhow::{Context, Result, ensure};
use client::tls::{Credentials, TlsPaths};
use client::{Client, Tls};
use connect::grpc::Channel;
use ledger::{Account, AccountId, Code, LedgerId, Transfer};
use local_cluster::{HostMode, LocalCluster};
use std::collections::BTreeMap;
use std::error::Error as _;
use std::path::PathBuf;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};
use tonic::codegen::http::uri::PathAndQuery;
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;
use tooling::process::capture;
use topology::{HostName, Role, Secrets, host_port};
use wire::convert::transfer_to_wire;
use wire::v1::CreateTransfersRequest;

const CONNECTIONS: usize = 8;
const CAPACITY_DURATION: Duration = Duration::from_secs(15);
/// Enough concurrent requests to saturate the cluster.
const SATURATING_REQUESTS: usize = 64;
pub(crate) const SERVED_PERCENT_MIN: f64 = 80.0;
/// Far above a node's default deadline.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
const PAYER: AccountId = AccountId(1);
const PAYEE: AccountId = AccountId(2);

/// What to run.
#[derive(clap::Args)]
pub struct Options {
    /// The `shanraq` binary.
    #[arg(long)]
    binary: PathBuf,
    /// How long the overload lasts.
    #[arg(long, default_value_t = 120, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    seconds: u64,
    /// Transfers per request.
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u64).range(1..=8_190))]
    batch: u64,
    /// Instead of offering twice the capacity, send a light load while this many threads spin.
    #[arg(long)]
    busy_threads: Option<u16>,
    /// Encrypt all connections of the cluster.
    #[arg(long)]
    tls: bool,
    /// Directory for the cluster. The user `postgres` must be able to access it.
    #[arg(long, default_value = "/var/lib/shanraq/overload")]
    dir: PathBuf,
}

/// Runs the scenario on a new cluster, whose files are kept after a failure.
///
/// # Errors
/// A request was cut off, a leader changed, or the cluster served too little.
pub fn run(options: &Options) -> Result<()> {
    let commands = tooling::cluster::Cluster::new(&options.binary, &options.dir);
    remove_cluster(&commands)?;
    let result = start_cluster(options).and_then(|local| {
        if options.busy_threads.is_none() {
            // Real clients have their own machines. Starved ones would send their bodies after the deadline.
            rustix::process::setpriority_process(None, -20)?;
        }
        tokio::runtime::Runtime::new()?.block_on(scenario(&local, options))
    });
    let stopped = match result.is_ok() {
        true => remove_cluster(&commands),
        false => commands.down(),
    };
    result.and(stopped)
}

fn start_cluster(options: &Options) -> Result<LocalCluster> {
    let mut local = local_cluster::prepare(&options.dir, Some(HostMode::Netns), &options.binary)?;
    if options.tls {
        local = local.with_tls()?;
    }
    // If the secrets already exist, the ledger starts with authentication disabled, so clients need no keys.
    tooling::cluster::use_test_key(&options.dir)?;
    Secrets::open(&options.dir.join("secrets"))?;
    std::fs::write(
        options.dir.join("cluster.toml"),
        toml::to_string_pretty(local.topology())?,
    )?;
    let mut command = tooling::binary::isolated(&options.binary);
    capture(
        command
            .args(["cluster", "up", "--detach", "--dir"])
            .arg(&options.dir),
    )?;
    Ok(LocalCluster::open(&options.dir)?)
}

async fn scenario(local: &LocalCluster, options: &Options) -> Result<()> {
    let before = leaders(local).await?;
    let mut load = Load::connect(local, options).await?;
    let duration = Duration::from_secs(options.seconds);
    let mut served_percent = None;
    if let Some(threads) = options.busy_threads {
        spin(threads, duration);
        load.offer(10.0, duration).await?;
    } else {
        let capacity = load.measure_capacity().await?;
        ensure!(capacity > 0.0, "no request was served: {:?}", load.failures);
        let served = load.offer(2.0 * capacity, duration).await?;
        // The capacity changes as the ledger grows, so it is measured on both sides.
        let final_capacity = load.measure_capacity().await?;
        // Otherwise the mean would make a cluster that stopped serving look better.
        ensure!(
            final_capacity >= capacity / 2.0,
            "the capacity fell from {capacity:.0} to {final_capacity:.0} requests a second"
        );
        let percent = 100.0 * served / capacity.midpoint(final_capacity);
        println!(
            "requests a second: a capacity of {capacity:.0} before and {final_capacity:.0} after; {served:.0} under overload \
             ({percent:.0} % of their mean)"
        );
        served_percent = Some(percent);
    }
    println!(
        "{} served, {} told to retry, failures: {:?}",
        load.served, load.refused, load.failures
    );
    let after = leaders(local).await?;
    ensure!(
        before == after,
        "a failover happened: {before:?} became {after:?}"
    );
    ensure!(load.failures.is_empty(), "requests were cut off or timed out");
    let booked = load.client.balance(PAYEE, None).await?.credits_posted.0;
    let acknowledged = u128::from(load.served * options.batch);
    ensure!(
        booked == acknowledged,
        "{acknowledged} transfers were acknowledged, but the ledger has {booked}"
    );
    ensure!(
        load.served > 0 && served_percent.is_none_or(|percent| percent >= SERVED_PERCENT_MIN),
        "the cluster served too few requests"
    );
    Ok(())
}

#[derive(Debug, PartialEq)]
struct Leaders {
    writer: HostName,
    epoch: u64,
    primary: HostName,
}

async fn leaders(local: &LocalCluster) -> Result<Leaders> {
    eventually("a writer and a primary", async || {
        let status = local_cluster::observe(local)?;
        Ok(Leaders {
            writer: status.writer.context("the ledger has no writer")?,
            epoch: status.epoch.context("the writer has no epoch")?,
            primary: status.primary.context("PostgreSQL has no primary")?,
        })
    })
    .await
}

fn spin(threads: u16, duration: Duration) {
    let started = std::time::Instant::now();
    for _ in 0..threads {
        std::thread::spawn(move || {
            while started.elapsed() < duration {
                std::hint::spin_loop();
            }
        });
    }
}

enum Outcome {
    Served,
    /// Nothing was done, and the response says when to retry.
    Refused,
    Failed(String),
}

struct Load {
    /// Opens the accounts and reads the final balance.
    client: Client,
    channels: Vec<Channel>,
    batch: u64,
    in_flight: JoinSet<Outcome>,
    sent: u64,
    served: u64,
    refused: u64,
    failures: BTreeMap<String, u64>,
}

impl Load {
    async fn connect(local: &LocalCluster, options: &Options) -> Result<Self> {
        let topology = local.topology();
        let balancer = topology
            .hosts_with(Role::Balancer)
            .next()
            .context("the cluster has no balancer")?;
        let scheme = if options.tls { "https" } else { "http" };
        let url = format!("{scheme}://{}", host_port(balancer, topology.ports.balancer_api));
        let tls = match options.tls {
            true => Tls::On(Credentials::read(TlsPaths {
                authorities: Some(local.operator_files().join("authorities.pem")),
                ..TlsPaths::default()
            })?),
            false => Tls::Off,
        };
        let grpc_options = connect::grpc::Options {
            tls: tls.clone(),
            carries_batches: true,
            ..Default::default()
        };
        let server = connect::grpc::endpoint(&url, &grpc_options)?;
        let client = Client::connect_with(
            &url,
            client::Options {
                tls,
                ..crate::test_cluster::client_options()
            },
        )
        .await?;
        let accounts = [PAYER, PAYEE].map(|id| Account {
            id,
            ledger: LedgerId(1),
            code: Code(1),
            ..Account::default()
        });
        client.submit_accounts(accounts.to_vec()).await?;
        Ok(Self {
            client,
            channels: (0..CONNECTIONS).map(|_| server.connect_lazy()).collect(),
            batch: options.batch,
            in_flight: JoinSet::new(),
            sent: 0,
            served: 0,
            refused: 0,
            failures: BTreeMap::new(),
        })
    }

    /// The requests per second that the cluster serves to clients that wait for their responses.
    async fn measure_capacity(&mut self) -> Result<f64> {
        let started = Instant::now();
        let served_before = self.served;
        while started.elapsed() < CAPACITY_DURATION {
            self.send();
            self.collect(SATURATING_REQUESTS - 1).await?;
        }
        self.collect(0).await?;
        Ok((self.served - served_before) as f64 / started.elapsed().as_secs_f64())
    }

    /// Sends `rate` requests per second without waiting for responses. Returns how many were served per second.
    async fn offer(&mut self, rate: f64, duration: Duration) -> Result<f64> {
        let started = Instant::now();
        let served_before = self.served;
        let mut due = started;
        while due < started + duration {
            sleep_until(due).await;
            self.send();
            due += Duration::from_secs_f64(1.0 / rate);
            while let Some(outcome) = self.in_flight.try_join_next() {
                self.count(outcome?);
            }
        }
        self.collect(0).await?;
        Ok((self.served - served_before) as f64 / started.elapsed().as_secs_f64())
    }

    fn send(&mut self) {
        self.sent += 1;
        let ids = self.sent * self.batch..(self.sent + 1) * self.batch;
        let channel = self.channels[self.sent as usize % CONNECTIONS].clone();
        self.in_flight.spawn(create_transfers(channel, ids));
    }

    /// Waits until at most `remaining` requests are in flight.
    async fn collect(&mut self, remaining: usize) -> Result<()> {
        while self.in_flight.len() > remaining
            && let Some(outcome) = self.in_flight.join_next().await
        {
            self.count(outcome?);
        }
        Ok(())
    }

    fn count(&mut self, outcome: Outcome) {
        match outcome {
            Outcome::Served => self.served += 1,
            Outcome::Refused => self.refused += 1,
            Outcome::Failed(reason) => *self.failures.entry(reason).or_default() += 1,
        }
    }
}

async fn create_transfers(channel: Channel, ids: std::ops::Range<u64>) -> Outcome {
    let transfer = |id: u64| {
        transfer_to_wire(&Transfer {
            debit_account_id: PAYER,
            credit_account_id: PAYEE,
            ..fixtures::transfer(id.into(), 1)
        })
    };
    let request = CreateTransfersRequest {
        transfers: ids.map(transfer).collect(),
    };
    let Ok(result) = timeout(RESPONSE_TIMEOUT, call(channel, request)).await else {
        return Outcome::Failed("no response".to_owned());
    };
    match result {
        Ok(_) => Outcome::Served,
        Err(status) if status.metadata().contains_key(wire::RETRY_AFTER_MS) => Outcome::Refused,
        Err(status) => Outcome::Failed(format!(
            "{:?}: {} ({:?})",
            status.code(),
            status.message(),
            status.source()
        )),
    }
}

/// Skips the results, whose decoding would take CPU time from the cluster. The final balance checks them.
async fn call(channel: Channel, request: CreateTransfersRequest) -> Result<Response<()>, Status> {
    let mut grpc = tonic::client::Grpc::new(channel);
    grpc.ready()
        .await
        .map_err(|error| Status::from_error(error.into()))?;
    let path = PathAndQuery::from_static("/shanraq.v1.Ledger/CreateTransfers");
    let mut request = Request::new(request);
    let key = format!("Bearer {}", tooling::cluster::TEST_KEY);
    request
        .metadata_mut()
        .insert("authorization", key.parse().expect("the key is ASCII"));
    grpc.unary(request, path, ProstCodec::default()).await
}
