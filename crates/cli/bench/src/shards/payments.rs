//! The `shard-payments` workload: real payments on one shard and on four, with the same CPU quota for each.
//!
//! A quarter of the payments go to a random customer, and the others through the clearing account of their own shard. A run
//! counts booked payments, and lasts until monitoring, the indexes and the archives have caught up.

use super::first_shard;
use super::processes::{SHARDS, ShardedLedger, cores_per_shard, thread_usage};
use crate::real_payments::{self, Population};
use crate::rounds::{ROUNDS, median};
use crate::stream::{self, ClosedLoop, LoadResult};
use crate::target::BenchServer;
use crate::traffic::{AccountDistribution, IdOrder};
use crate::{BenchArgs, BenchReport, Machine, control_overhead, workloads};
use anyhow::{Result, ensure};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

const STREAMS: usize = 16;

/// One timed pass.
struct Pass {
    booked_per_second: f64,
    /// As [`ShardedLedger::usage`], for each booked payment.
    usage: [f64; 3],
    figures: Value,
}

/// The payments of each shard.
async fn prepare(args: &BenchArgs, ledger: &ShardedLedger, payments: u64) -> Result<Vec<Arc<Population>>> {
    let (options, first) = (&args.real_payments, ledger.servers[0].endpoint());
    let population = options.population(args.accounts.unwrap_or(1_000_000))?;
    let populations = Vec::from_iter(
        (0..ledger.bases.len()).map(|home| Arc::new(population.on_shard(&ledger.bases, home))),
    );
    control_overhead::configure(args, first)?;
    real_payments::open_accounts(first, &populations[0]).await?;
    real_payments::enable_controls(&first.admin_client()?, options, &populations[0], payments)?;
    Ok(populations)
}

async fn run_pass(
    args: &BenchArgs,
    ledger: &ShardedLedger,
    populations: &[Arc<Population>],
    (pass, per_shard): (usize, u64),
    total: &mut LoadResult,
) -> Result<Pass> {
    let load = ClosedLoop {
        streams: STREAMS,
        max_in_flight: 1,
        batch_size: args.request_transfers.unwrap_or(100) as usize,
        transfers: per_shard,
    };
    let first = &ledger.servers[..1];
    let (started, usage_before, threads_before) = (Instant::now(), ledger.usage(), thread_usage(first));
    let mut tasks = tokio::task::JoinSet::new();
    for (shard, (server, population)) in ledger.servers.iter().zip(populations).enumerate() {
        let (args, endpoint, population) = (args.clone(), server.endpoint().clone(), population.clone());
        let first_stream = ((pass * SHARDS + shard) * STREAMS) as u64;
        let traffic = move |stream| {
            let traffic = args.traffic(
                first_stream + stream,
                AccountDistribution::Uniform,
                IdOrder::Random,
            );
            traffic.with_population(population.clone())
        };
        tasks.spawn(async move { stream::closed_loop(&endpoint, load, traffic, Arc::new(drop)).await });
    }
    let mut booked = 0;
    while let Some(result) = tasks.join_next().await {
        let result = result??;
        booked += result.transfers.saturating_sub(result.errors);
        total.merge(result);
    }
    let sent_at = Instant::now();
    catch_up(ledger).await?;
    let (usage_after, booked) = (ledger.usage(), booked.max(1) as f64);
    let usage = [0, 1, 2].map(|at| (usage_after[at] - usage_before[at]) / booked);
    let threads = thread_usage(first).into_iter().map(|(name, seconds)| {
        let used = seconds - threads_before.get(&name).unwrap_or(&0.0);
        (name, (used * 1e7 / booked).round() / 10.0)
    });
    Ok(Pass {
        booked_per_second: booked / started.elapsed().as_secs_f64(),
        usage,
        figures: json!({
            "cpu_us": usage[0] * 1e6,
            "catch_up_seconds": sent_at.elapsed().as_secs_f64(),
            "first_shard_cpu_us_by_thread": BTreeMap::from_iter(threads.filter(|(_, us)| *us > 0.0)),
        }),
    })
}

pub(super) async fn catch_up(ledger: &ShardedLedger) -> Result<()> {
    let sent_at = Instant::now();
    for server in &ledger.servers {
        workloads::wait_until_indexed(&mut stream::connect(server.endpoint()).await?).await?;
    }
    real_payments::wait_for_controls(&ledger.servers[0].endpoint().admin_client()?, sent_at).await?;
    for server in &ledger.servers[1..] {
        real_payments::wait_for_archive(&server.endpoint().admin_client()?).await?;
    }
    Ok(())
}

/// Runs the workload. The report's common figures are those of four shards.
pub async fn run(args: &BenchArgs) -> Result<BenchReport> {
    ensure!(
        args.address.is_none()
            && args.config.is_none()
            && !args.real_payments.has_variant()
            && args.request_rate.is_none(),
        "--workload shard-payments: takes no --address, --config, --variant or --request-rate"
    );
    let (machine, per_shard) = (Machine::detect(), args.transfers.unwrap_or(100_000));
    let cores = cores_per_shard(&machine);
    let mut layouts = Vec::new();
    for count in [1, SHARDS] {
        let ledger = ShardedLedger::start(args, count).await?;
        let populations = prepare(args, &ledger, per_shard * (SHARDS * (ROUNDS + 1)) as u64).await?;
        layouts.push((ledger, populations, Vec::new()));
    }
    let mut total = LoadResult::default();
    let bar = workloads::progress_bar((layouts.len() * (ROUNDS + 1)) as u64, "passes");
    // The first pass warms the caches. The layouts take turns.
    for pass in 0..=ROUNDS {
        for (ledger, populations, passes) in &mut layouts {
            let _quotas = (pass > 0).then(|| ledger.limit_cpu(cores)).transpose()?;
            let result = run_pass(args, ledger, populations, (pass, per_shard), &mut total).await?;
            passes.extend((pass > 0).then_some(result));
            bar.inc(1);
        }
    }
    bar.finish_and_clear();
    let [one, four] = [0, 1].map(|at| median(layouts[at].2.iter().map(|it| it.booked_per_second).collect()));
    let (ledger, populations, passes) = &layouts[1];
    let last = &passes[ROUNDS - 1];
    let mut extra = first_shard::measure(args, ledger, &populations[1], &mut total).await?;
    extra.extend([
        ("cores_per_shard".to_owned(), cores.into()),
        ("one_shard_per_second".to_owned(), one.into()),
        ("over_one_shard".to_owned(), (four / one).into()),
        ("one_shard".to_owned(), layouts[0].2[ROUNDS - 1].figures.clone()),
        ("four_shards".to_owned(), last.figures.clone()),
        ("refusals".to_owned(), json!(total.refusals)),
    ]);
    let errors = total.errors - total.compliance_refusals;
    Ok(BenchReport {
        workload: workloads::workload_name(args.workload),
        transfers: total.transfers,
        transfers_per_second: four,
        latency: total.latencies.percentiles(),
        cpu_seconds_per_million: last.usage[0] * 1e6,
        client_cpu_seconds_per_million: last.usage[1] * 1e6,
        resident_bytes: ledger.servers.iter().map(BenchServer::resident_bytes).sum(),
        disk_bytes_per_transfer: last.usage[2],
        durability: super::DURABILITY.to_owned(),
        errors,
        error_example: total.error_example.filter(|_| errors > 0),
        seed: args.seed,
        machine,
        command: workloads::command_to_repeat(args),
        extra,
    })
}
