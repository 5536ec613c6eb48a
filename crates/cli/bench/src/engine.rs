//! The `engine` workload: the ledger state machine in isolation.

use super::stream::LoadResult;
use super::traffic::{self, ACCOUNT_COUNT, AccountDistribution, IdOrder, TrafficGenerator};
use super::workloads::{BATCH_SIZE_MAX, command_to_repeat, workload_name};
use super::{BenchArgs, BenchReport, Machine};
use anyhow::Result;
use std::time::{Duration, Instant};

/// Runs without a server or journal. Ids are evicted periodically, as if the history index had taken them
/// over.
pub fn run(args: &BenchArgs) -> Result<BenchReport> {
    use ledger::{ActorId, Command, CommandBody, Events, Ledger, NoArchive, RowNumber, TimestampNs};
    let transfers = args.transfers.unwrap_or(10_000_000);
    let mut ledger = Ledger::with_hash_seed(args.seed);
    let mut reply = ledger::Outcome::default();
    let events = (1..=ACCOUNT_COUNT)
        .map(traffic::ledger_account)
        .collect::<Vec<_>>();
    let command = |body| Command {
        actor: ActorId(0),
        body,
    };
    for chunk in events.chunks(BATCH_SIZE_MAX) {
        let body = CommandBody::CreateAccounts(Events {
            events: chunk.to_vec(),
            metadata: Vec::new(),
        });
        ledger.apply(&NoArchive, TimestampNs(1), &command(body), &mut reply)?;
    }
    let mut traffic = TrafficGenerator::new(args.seed, 0, AccountDistribution::Uniform, IdOrder::Ordered);
    let (mut result, mut busy_time) = (LoadResult::default(), Duration::ZERO);
    let mut batches = 0_u64;
    while result.transfers < transfers {
        let events: Vec<_> = (0..BATCH_SIZE_MAX)
            .map(|_| traffic.next_ledger_transfer())
            .collect();
        let body = CommandBody::CreateTransfers(Events {
            events,
            metadata: Vec::new(),
        });
        let command = command(body);
        reply.clear();
        let started = Instant::now();
        ledger.apply(&NoArchive, TimestampNs(1), &command, &mut reply)?;
        batches += 1;
        if batches.is_multiple_of(16) {
            ledger.forget_archived(RowNumber(ledger.rows().0));
        }
        let elapsed = started.elapsed();
        busy_time += elapsed;
        result.latencies.record(elapsed);
        result.transfers += reply.transfers.len() as u64;
        let created = ledger::CreateTransferResult::Created;
        result.errors += reply
            .transfers
            .iter()
            .filter(|reply| reply.result != created)
            .count() as u64;
    }
    let millions = result.transfers as f64 / 1e6;
    Ok(BenchReport {
        workload: workload_name(args.workload),
        transfers: result.transfers,
        transfers_per_second: result.transfers as f64 / busy_time.as_secs_f64(),
        latency: result.latencies.percentiles(),
        cpu_seconds_per_million: busy_time.as_secs_f64() / millions,
        client_cpu_seconds_per_million: 0.0,
        resident_bytes: 0,
        disk_bytes_per_transfer: 0.0,
        durability: "none: in-memory state machine only".to_owned(),
        errors: result.errors,
        error_example: None,
        seed: args.seed,
        machine: Machine::detect(),
        command: command_to_repeat(args),
        extra: serde_json::Map::new(),
    })
}
