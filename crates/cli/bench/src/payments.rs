//! The `payments` workload, which can grow one ledger over many runs.

use crate::stream::{self, ClosedLoop};
use crate::traffic::{ACCOUNT_COUNT, AccountDistribution, IdOrder, TrafficGenerator};
use crate::workloads::{BATCH_SIZE_MAX, Bench, create_accounts, progress_bar};
use crate::{BenchArgs, BenchReport};
use anyhow::Result;
use connect::grpc::Channel;
use proto::ledger_client::LedgerClient;
use std::sync::Arc;
use wire::v1 as proto;

/// The flags that only this workload takes, with their values.
pub fn options(args: &BenchArgs) -> [(&'static str, Option<u64>); 3] {
    [
        ("--accounts", args.accounts),
        ("--request-transfers", args.request_transfers),
        ("--named-percent", args.named_percent),
    ]
}

/// Opens the accounts from 1 to `count`, unless an earlier run reached the last one. A repeated request would be
/// journaled again.
pub async fn open_accounts(client: &mut LedgerClient<Channel>, count: u64) -> Result<()> {
    let request = proto::LookupRequest {
        ids: vec![proto::Uint128 { low: count, high: 0 }],
    };
    if client
        .lookup_accounts(request)
        .await?
        .into_inner()
        .accounts
        .is_empty()
    {
        for first_id in (1..=count).step_by(BATCH_SIZE_MAX) {
            create_accounts(
                client,
                first_id,
                (count - first_id + 1).min(BATCH_SIZE_MAX as u64),
            )
            .await?;
        }
    }
    Ok(())
}

pub async fn run(args: &BenchArgs) -> Result<BenchReport> {
    let mut bench = Bench::start(args).await?;
    let batch_size = args
        .request_transfers
        .map_or(BATCH_SIZE_MAX, |count| count as usize);
    let load = ClosedLoop {
        streams: 1,
        // Concurrent small requests would share blocks.
        max_in_flight: if batch_size == BATCH_SIZE_MAX { 4 } else { 1 },
        batch_size,
        transfers: args.transfers.unwrap_or(200_000),
    };
    let traffic = |stream| {
        TrafficGenerator::new(args.seed, stream, AccountDistribution::Uniform, IdOrder::Random).with_payments(
            args.accounts.unwrap_or(ACCOUNT_COUNT),
            args.named_percent.unwrap_or(0),
        )
    };
    let bar = progress_bar(load.transfers, "payments");
    let progress = bar.clone();
    let on_progress = Arc::new(move |count| progress.inc(count));
    let outcome = stream::closed_loop(bench.server.endpoint(), load, traffic, on_progress).await?;
    bar.finish_and_clear();
    bench.wait_until_indexed().await?;
    let elapsed = bench.started_at.elapsed();
    bench.add_result("request_transfers", batch_size);
    bench.into_report(&outcome, elapsed)
}
