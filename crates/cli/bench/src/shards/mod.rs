//! Measures how throughput grows with shards, and the latency of a cross-shard transfer.
//!
//! Each shard is a process with the same CPU quota, which models separate hosts on one machine. The layouts take turns.
//! Each run follows a warm-up, from whose rate it takes its size.

mod first_shard;
pub mod payments;
mod processes;

use crate::histogram::{Latencies, Percentiles};
use crate::rounds::median;
use crate::stream::{self, ClosedLoop, LoadResult};
use crate::target::BenchServer;
use crate::traffic::{self, ACCOUNT_COUNT, AccountDistribution, IdOrder, ShardTraffic, TrafficGenerator};
use crate::workloads::{self, BATCH_SIZE_MAX};
use crate::{BenchArgs, BenchReport, Machine, TlsMode};
use anyhow::{Result, ensure};
use processes::{SHARDS, ShardedLedger, cores_per_shard, thread_usage};
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;
use tokio::task::JoinSet;
use wire::v1 as proto;

const ROUNDS: usize = 3;
/// Each layout's name, its shards, and its share of cross-shard transfers.
const LAYOUTS: [(&str, usize, u32); 5] = [
    ("one_shard", 1, 0),
    ("four_shards", SHARDS, 0),
    ("four_shards_10_percent_across", SHARDS, 10),
    ("four_shards_random_payees", SHARDS, 75),
    ("four_shards_all_across", SHARDS, 100),
];
/// The transfers in a request, and the requests in flight on each stream.
const REQUESTS: [(usize, usize); 2] = [(BATCH_SIZE_MAX, 2), (32, 64)];
/// A stream numbers its transfers in the 24 bits below the prefix.
const TRANSFERS_PER_SHARD_MAX: u64 = 1 << 24;
/// Shorter runs are dominated by page faults, and vary severalfold.
const RUN_SECONDS: f64 = 10.0;
const STREAMS: usize = 2;
const DURABILITY: &str =
    "written and fdatasync'ed to the journal of every shard involved before the response";
const LATENCY_SAMPLES: usize = 2_000;

impl ShardedLedger {
    async fn start_with_accounts(args: &BenchArgs, count: usize) -> Result<Self> {
        let ledger = Self::start(args, count).await?;
        let mut client = stream::connect(ledger.servers[0].endpoint()).await?;
        for &id_high in &ledger.bases {
            let accounts = (1..=ACCOUNT_COUNT).map(|id| proto::Account {
                id_high,
                ..traffic::account(id)
            });
            workloads::send_accounts(&mut client, &accounts.collect::<Vec<_>>()).await?;
        }
        Ok(ledger)
    }

    fn traffic(
        &self,
        shard: usize,
        cross_percent: u32,
        seed: u64,
    ) -> impl Fn(u64) -> TrafficGenerator + use<> {
        let mut others = self.bases.clone();
        let home = others.remove(shard);
        let shards = ShardTraffic {
            home,
            others,
            cross_percent,
        };
        move |stream| {
            TrafficGenerator::new(
                seed + shard as u64,
                stream,
                AccountDistribution::Uniform,
                IdOrder::Ordered,
            )
            .with_shards(shards.clone())
        }
    }

    /// Sends batches to every shard until all are durable and indexed. Returns the transfers per second. Each `pass` has its own ids.
    async fn throughput(
        &self,
        (load, pass): (ClosedLoop, u64),
        cross_percent: u32,
        seed: u64,
        total: &mut LoadResult,
    ) -> Result<f64> {
        let (started, mut tasks) = (Instant::now(), JoinSet::new());
        for (shard, server) in self.servers.iter().enumerate() {
            let (endpoint, traffic) = (
                server.endpoint().clone(),
                self.traffic(shard, cross_percent, seed),
            );
            let traffic = move |stream| traffic(stream + pass * STREAMS as u64);
            tasks.spawn(async move { stream::closed_loop(&endpoint, load, traffic, Arc::new(|_| {})).await });
        }
        let before = total.transfers;
        while let Some(result) = tasks.join_next().await {
            total.merge(result??);
        }
        for server in &self.servers {
            workloads::wait_until_indexed(&mut stream::connect(server.endpoint()).await?).await?;
        }
        Ok((total.transfers - before) as f64 / started.elapsed().as_secs_f64())
    }

    /// Sends local and cross-shard transfers in turns, one at a time, and returns the latencies of each kind.
    async fn latencies(&self, seed: u64) -> Result<[Percentiles; 2]> {
        let mut client = stream::connect(self.servers[0].endpoint()).await?;
        let mut kinds = [0, 100].map(|percent| {
            (
                self.traffic(0, percent, seed)(percent.into()),
                Latencies::default(),
            )
        });
        for _ in 0..LATENCY_SAMPLES {
            for (traffic, latencies) in &mut kinds {
                let (transfers, sent_at) = (traffic.next_transfers(1), Instant::now());
                let reply = client
                    .create_transfers(proto::CreateTransfersRequest { transfers })
                    .await?;
                latencies.record(sent_at.elapsed());
                let result = reply.into_inner().results.first().map(|it| it.result());
                ensure!(
                    result == Some(proto::CreateTransferResult::Created),
                    "a transfer failed: {result:?}"
                );
            }
        }
        Ok(kinds.map(|(_, latencies)| latencies.percentiles()))
    }
}

/// Runs the workload. The report's latency is that across shards. Its other common figures are those of four shards
/// with full batches and without cross-shard traffic.
pub async fn run(args: &BenchArgs) -> Result<BenchReport> {
    let has_defaults = args.address.is_none() && args.config.is_none() && args.tls == TlsMode::Off;
    ensure!(
        has_defaults && args.monitoring.is_none() && args.limits.is_none() && args.privacy.is_none(),
        "--workload shards: starts its own servers, and takes no options for them"
    );
    let per_shard = args.transfers.unwrap_or(200_000);
    ensure!(
        (10..=TRANSFERS_PER_SHARD_MAX).contains(&per_shard),
        "--transfers: must be from 10 to {TRANSFERS_PER_SHARD_MAX}, the number with which each shard warms up"
    );
    let machine = Machine::detect();
    let cores = cores_per_shard(&machine);
    let (mut rates, mut total) = (
        REQUESTS.map(|_| LAYOUTS.map(|_| Vec::new())),
        LoadResult::default(),
    );
    let (mut usage_per_transfer, mut resident_bytes) = ([0.0; 3], 0);
    let mut thread_us = REQUESTS.map(|_| LAYOUTS.map(|_| BTreeMap::new()));
    let bar = workloads::progress_bar((ROUNDS * REQUESTS.len() * LAYOUTS.len()) as u64, "layouts");
    for turn in (0..REQUESTS.len()).cycle().take(ROUNDS * REQUESTS.len()) {
        let (batch_size, max_in_flight) = REQUESTS[turn];
        for (layout, (_, count, cross_percent)) in LAYOUTS.into_iter().enumerate() {
            let ledger = ShardedLedger::start_with_accounts(args, count).await?;
            let _quotas = ledger.limit_cpu(cores)?;
            let warm_up = ClosedLoop {
                streams: STREAMS,
                max_in_flight,
                batch_size,
                transfers: per_shard / if cross_percent == 100 { 10 } else { 1 },
            };
            let rate = ledger
                .throughput((warm_up, 0), cross_percent, args.seed, &mut total)
                .await?;
            let transfers = ((rate * RUN_SECONDS / count as f64) as u64)
                .clamp(warm_up.transfers, TRANSFERS_PER_SHARD_MAX);
            let (before, threads_before) = (ledger.usage(), thread_usage(&ledger.servers));
            let load = ClosedLoop { transfers, ..warm_up };
            rates[turn][layout].push(
                ledger
                    .throughput((load, 1), cross_percent, args.seed, &mut total)
                    .await?,
            );
            for (name, seconds) in thread_usage(&ledger.servers) {
                let used = seconds - threads_before.get(&name).unwrap_or(&0.0);
                let us = used * 1e6 / (transfers * count as u64) as f64;
                *thread_us[turn][layout].entry(name).or_insert(0.0) += us / ROUNDS as f64;
            }
            if (turn, count, cross_percent) == (0, SHARDS, 0) {
                let after = ledger.usage();
                usage_per_transfer =
                    [0, 1, 2].map(|at| (after[at] - before[at]) / (transfers as f64 * SHARDS as f64));
                resident_bytes = ledger.servers.iter().map(BenchServer::resident_bytes).sum();
            }
            bar.inc(1);
        }
    }
    bar.finish_and_clear();
    let [local, across] = ShardedLedger::start_with_accounts(args, 2)
        .await?
        .latencies(args.seed)
        .await?;
    let rates = rates.map(|rates| rates.map(median));
    let mut extra = serde_json::Map::new();
    for (((batch_size, _), rates), thread_us) in REQUESTS.into_iter().zip(rates).zip(thread_us) {
        for (((name, ..), rate), threads) in LAYOUTS.into_iter().zip(rates).zip(thread_us) {
            let threads = threads
                .into_iter()
                .map(|(name, us)| (name, (us * 100.0).round() / 100.0));
            let figures = json!({
                "transfers_per_second": rate.round(),
                "over_one_shard": rate / rates[0],
                "cpu_us_by_thread": BTreeMap::from_iter(threads.filter(|(_, us)| *us > 0.0)),
            });
            extra.insert(format!("{name}_in_requests_of_{batch_size}"), figures);
        }
    }
    extra.extend([
        ("cores_per_shard".to_owned(), cores.into()),
        ("refusals".to_owned(), json!(total.refusals)),
        ("local_p50_us".to_owned(), local.p50_us.into()),
        (
            "p50_over_local_p50".to_owned(),
            (across.p50_us / local.p50_us).into(),
        ),
    ]);
    Ok(BenchReport {
        workload: workloads::workload_name(args.workload),
        transfers: total.transfers,
        transfers_per_second: rates[0][1],
        latency: across,
        cpu_seconds_per_million: usage_per_transfer[0] * 1e6,
        client_cpu_seconds_per_million: usage_per_transfer[1] * 1e6,
        resident_bytes,
        disk_bytes_per_transfer: usage_per_transfer[2],
        durability: DURABILITY.to_owned(),
        errors: total.errors,
        error_example: total.error_example,
        seed: args.seed,
        machine,
        command: workloads::command_to_repeat(args),
        extra,
    })
}
