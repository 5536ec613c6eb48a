//! The closed-loop workloads, and the harness that all workloads share.

use super::histogram::Latencies;
use super::stream::{self, ClosedLoop, LoadResult};
use super::traffic::{self, ACCOUNT_COUNT, AccountDistribution, IdOrder};
use super::{BenchArgs, BenchReport, Machine, TlsMode, Workload, engine, flood, large_history, open_loop};
use crate::kernel_counters::{SystemCallCounter, loopback_bytes};
use crate::single_requests;
use crate::target::{BenchServer, own_cpu_seconds};
use anyhow::{Context, Result, ensure};
use clap::ValueEnum;
use connect::grpc::Channel;
use indicatif::{ProgressBar, ProgressStyle};
use proto::ledger_client::LedgerClient;
use std::sync::Arc;
use std::time::{Duration, Instant};
use wire::v1 as proto;

/// The maximum number of events in a request.
pub const BATCH_SIZE_MAX: usize = 8_190;

/// Runs a workload.
pub async fn run(args: &BenchArgs) -> Result<BenchReport> {
    match args.workload {
        Workload::Batch => run_batch(args, AccountDistribution::Uniform, IdOrder::Ordered).await,
        Workload::BatchRandom => run_batch(args, AccountDistribution::Uniform, IdOrder::Random).await,
        Workload::Hot => run_batch(args, AccountDistribution::Hot, IdOrder::Ordered).await,
        Workload::Open100k | Workload::TwoPhase => open_loop::fixed_rate_writes(args).await,
        Workload::Balance => open_loop::balance_reads(args).await,
        Workload::Calls => run_calls(args).await,
        Workload::Single => run_single(args).await,
        Workload::Flood => flood::run(args).await,
        Workload::Unary => single_requests::unary(args).await,
        Workload::Rest => single_requests::rest(args).await,
        Workload::Growth => large_history::growth(args).await,
        Workload::Memory => large_history::memory(args).await,
        Workload::Restart => large_history::restart(args).await,
        Workload::History => large_history::history(args).await,
        Workload::Report => large_history::report(args).await,
        Workload::Reads => crate::reads::run(args).await,
        Workload::FinancialReports => crate::financial_reports::run(args).await,
        Workload::Shards => crate::shards::run(args).await,
        Workload::ShardPayments => crate::shards::payments::run(args).await,
        Workload::Payments => crate::payments::run(args).await,
        Workload::RealPayments => crate::real_payments::run(args).await,
        Workload::Engine => {
            ensure!(
                args.server.is_none() && !args.all_controls && args.instructions.is_none(),
                "--workload engine runs no server, so --server, --all-controls and --instructions do not apply"
            );
            tokio::task::block_in_place(|| engine::run(args))
        }
    }
}

/// A server with accounts, and the measurements needed to report on a run against it.
pub struct Bench<'a> {
    /// The command-line arguments.
    pub args: &'a BenchArgs,
    /// The server under test.
    pub server: BenchServer,
    /// A connection to the server.
    pub client: LedgerClient<Channel>,
    /// When the measurement started.
    pub started_at: Instant,
    /// CPU seconds of the server at that time.
    pub server_cpu_at_start_s: f64,
    /// CPU seconds of this process at that time.
    pub client_cpu_at_start_s: f64,
    disk_bytes_at_start: u64,
    loopback_bytes_at_start: u64,
    system_calls: Option<SystemCallCounter>,
    durability: String,
    extra: serde_json::Map<String, serde_json::Value>,
}

impl<'a> Bench<'a> {
    /// Starts the server and creates its accounts.
    pub async fn start(args: &'a BenchArgs) -> Result<Self> {
        let durability = args.durability.clone();
        let server = BenchServer::start(args)?;
        let mut client = stream::connect(server.endpoint()).await?;
        match args.accounts {
            // Its accounts have owners, so it opens them itself.
            _ if args.workload == Workload::RealPayments => {}
            Some(count) => crate::payments::open_accounts(&mut client, count).await?,
            None if args.address.is_some() => {
                crate::payments::open_accounts(&mut client, ACCOUNT_COUNT).await?
            }
            None if args.overdrafts => {
                crate::control_overhead::open_overdraft_accounts(&mut client, server.endpoint()).await?
            }
            None => create_accounts(&mut client, 1, ACCOUNT_COUNT).await?,
        }
        crate::control_overhead::configure(args, server.endpoint())?;
        let mut bench = Self {
            args,
            server,
            client,
            started_at: Instant::now(),
            server_cpu_at_start_s: 0.0,
            client_cpu_at_start_s: 0.0,
            disk_bytes_at_start: 0,
            loopback_bytes_at_start: 0,
            system_calls: None,
            durability,
            extra: serde_json::Map::new(),
        };
        // That workload has far more to prepare, which must not be slowed by counting.
        if args.workload != Workload::RealPayments {
            bench.begin_measurement()?;
        }
        Ok(bench)
    }

    /// Starts the measurement.
    pub fn begin_measurement(&mut self) -> Result<()> {
        let counted_process = self.server.process_id().filter(|_| self.args.system_calls);
        self.system_calls = counted_process.map(SystemCallCounter::start).transpose()?;
        if let Some(counter) = self.server.instructions() {
            counter.start()?;
        }
        self.loopback_bytes_at_start = loopback_bytes();
        self.disk_bytes_at_start = self.server.disk_bytes();
        self.server_cpu_at_start_s = self.server.cpu_seconds();
        self.client_cpu_at_start_s = own_cpu_seconds();
        self.started_at = Instant::now();
        Ok(())
    }

    /// Adds a workload-specific result to the report.
    pub fn add_result(&mut self, name: &str, value: impl Into<serde_json::Value>) {
        self.extra.insert(name.to_owned(), value.into());
    }

    /// Waits until history has indexed every durable block.
    pub async fn wait_until_indexed(&mut self) -> Result<()> {
        // The channel reconnects if the load has cost it its connection.
        for _ in 0..10 {
            if wait_until_indexed(&mut self.client).await.is_ok() {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
        wait_until_indexed(&mut self.client).await
    }

    /// Builds the report for a measurement that took `elapsed`.
    pub fn into_report(mut self, outcome: &LoadResult, elapsed: Duration) -> Result<BenchReport> {
        let transfers = outcome.transfers.max(1) as f64;
        let millions = transfers / 1e6;
        if self.server.process_id().is_some() {
            let bytes = loopback_bytes().saturating_sub(self.loopback_bytes_at_start);
            self.add_result("wire_bytes_per_transfer", bytes as f64 / transfers);
        }
        if let Some(counter) = self.system_calls.take() {
            self.add_result("system_calls_per_transfer", counter.finish()? as f64 / transfers);
        }
        if let Some(counter) = self.server.instructions() {
            self.add_result("instructions_per_transfer", counter.finish()? as f64 / transfers);
        }
        Ok(BenchReport {
            workload: workload_name(self.args.workload),
            transfers: outcome.transfers,
            transfers_per_second: outcome.transfers as f64 / elapsed.as_secs_f64(),
            latency: outcome.latencies.percentiles(),
            cpu_seconds_per_million: (self.server.cpu_seconds() - self.server_cpu_at_start_s) / millions,
            client_cpu_seconds_per_million: (own_cpu_seconds() - self.client_cpu_at_start_s) / millions,
            resident_bytes: self.server.resident_bytes(),
            disk_bytes_per_transfer: self.server.disk_bytes().saturating_sub(self.disk_bytes_at_start) as f64
                / millions
                / 1e6,
            durability: self.durability,
            errors: outcome.errors,
            error_example: outcome.error_example.clone(),
            seed: self.args.seed,
            machine: Machine::detect(),
            command: command_to_repeat(self.args),
            extra: self.extra,
        })
    }
}

/// Waits until a server's history has indexed every durable block.
pub async fn wait_until_indexed(client: &mut LedgerClient<Channel>) -> Result<()> {
    loop {
        let status = client.status(proto::StatusRequest {}).await?.into_inner();
        if status.indexed >= status.height {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

/// Returns the workload's name as written on the command line.
pub fn workload_name(workload: Workload) -> String {
    workload
        .to_possible_value()
        .expect("no workload is hidden")
        .get_name()
        .to_owned()
}

/// Returns the command line that reproduces this run.
pub fn command_to_repeat(args: &BenchArgs) -> String {
    let mut command = format!(
        "shanraq tools bench --workload {} --seed {}",
        workload_name(args.workload),
        args.seed
    );
    if let Some(transfers) = args.transfers {
        command += &format!(" --transfers {transfers}");
    }
    for (flag, value) in crate::payments::options(args) {
        if let Some(value) = value {
            command += &format!(" {flag} {value}");
        }
    }
    command += &args.real_payments.flags();
    if let Some(server) = &args.server {
        command += &format!(" --server {}", server.display());
    }
    if let Some(rate) = args.request_rate {
        command += &format!(" --request-rate {rate}");
    }
    if args.floor {
        command += " --floor";
    }
    if args.overdrafts {
        command += " --overdrafts";
    }
    if args.system_calls {
        command += " --system-calls";
    }
    if args.instructions.is_some() {
        command += " --instructions";
    }
    if args.named_payments && !args.all_controls {
        command += " --named-payments";
    }
    if let Some(address) = &args.address {
        command += &format!(" --address {address}");
    } else if args.all_controls {
        command += " --all-controls";
    } else if args.tls != TlsMode::Off {
        let mode = args.tls.to_possible_value().expect("no mode is hidden");
        command += &format!(" --tls {}", mode.get_name());
    }
    if let Some(monitoring_mode) = args.monitoring {
        let mode = monitoring_mode.to_possible_value().expect("no mode is hidden");
        command += &format!(" --monitoring {}", mode.get_name());
    }
    if let Some(mode) = args
        .limits
        .filter(|_| !args.all_controls)
        .and_then(|mode| mode.to_possible_value())
    {
        command += &format!(" --limits {}", mode.get_name());
    }
    if let Some(mode) = args.privacy.and_then(|mode| mode.to_possible_value()) {
        command += &format!(" --privacy {}", mode.get_name());
    }
    if let Some(config) = &args.config {
        command += &format!(" --config {}", config.display());
    }
    if args.rate != 100_000 {
        command += &format!(" --rate {}", args.rate);
    }
    if args.seconds != 60 {
        command += &format!(" --seconds {}", args.seconds);
    }
    command
}

/// A progress bar on standard error.
pub fn progress_bar(length: u64, message: &'static str) -> ProgressBar {
    let style = ProgressStyle::with_template("{msg:<12} {bar:40} {human_pos}/{human_len} {per_sec} {eta}");
    let bar = ProgressBar::new(length).with_message(message);
    bar.with_style(style.expect("the template is well-formed"))
}

/// Creates `count` accounts with ids starting at `first_id`.
pub async fn create_accounts(client: &mut LedgerClient<Channel>, first_id: u64, count: u64) -> Result<()> {
    let accounts: Vec<_> = (first_id..first_id + count).map(traffic::account).collect();
    send_accounts(client, &accounts).await
}

/// Creates these accounts.
pub async fn send_accounts(client: &mut LedgerClient<Channel>, accounts: &[proto::Account]) -> Result<()> {
    for accounts in accounts.chunks(BATCH_SIZE_MAX) {
        let request = proto::CreateAccountsRequest {
            accounts: accounts.to_vec(),
        };
        let reply = client.create_accounts(request).await?.into_inner();
        let accepted = [
            proto::CreateAccountResult::Created as i32,
            proto::CreateAccountResult::Exists as i32,
        ];
        let rejected = reply
            .results
            .iter()
            .find(|result| !accepted.contains(&result.result));
        ensure!(
            rejected.is_none(),
            "the benchmark numbers its accounts from 1, and needs a ledger that has no other accounts with those ids: {rejected:?}"
        );
    }
    Ok(())
}

/// Sends batches in a closed loop over two streams.
pub async fn send_batches(
    bench: &Bench<'_>,
    transfers: u64,
    distribution: AccountDistribution,
    id_order: IdOrder,
    message: &'static str,
) -> Result<LoadResult> {
    let load = ClosedLoop {
        streams: 2,
        max_in_flight: 2,
        batch_size: BATCH_SIZE_MAX,
        transfers,
    };
    let bar = progress_bar(transfers, message);
    let args = bench.args;
    let progress = bar.clone();
    let on_progress = Arc::new(move |count| progress.inc(count));
    let has_metadata = bench.args.privacy.is_some();
    let has_parties = bench.args.named_payments;
    let traffic = move |stream| {
        args.traffic(stream, distribution, id_order)
            .with_metadata(has_metadata)
            .with_parties(has_parties)
    };
    let endpoint = bench.server.endpoint();
    let outcome = match args.address {
        Some(_) => crate::reconnect::closed_loop(endpoint, load, traffic, on_progress).await?,
        None => stream::closed_loop(endpoint, load, traffic, on_progress).await?,
    };
    bar.finish_and_clear();
    Ok(outcome)
}

async fn run_batch(
    args: &BenchArgs,
    distribution: AccountDistribution,
    id_order: IdOrder,
) -> Result<BenchReport> {
    let mut bench = Bench::start(args).await?;
    let default_transfers = if args.named_payments { 200_000 } else { 8_000_000 };
    let mut outcome = send_batches(
        &bench,
        args.transfers.unwrap_or(default_transfers),
        distribution,
        id_order,
        "batches",
    )
    .await?;
    let time_until_durable = bench.started_at.elapsed();
    bench.wait_until_indexed().await?;
    let elapsed = bench.started_at.elapsed();
    bench.add_result(
        "index_behind_ms_at_the_end",
        (elapsed - time_until_durable).as_millis() as u64,
    );
    bench.add_result("request_transfers", BATCH_SIZE_MAX);
    bench.add_result("reconnects", outcome.reconnects);
    bench.add_result("resent_requests", outcome.resent_requests);
    if args.named_payments {
        // A few invented names resemble listed ones, as real names do.
        outcome.errors -= outcome.compliance_refusals;
        if outcome.errors == 0 {
            outcome.error_example = None;
        }
        bench.add_result("screening_hits", outcome.compliance_refusals);
        bench.add_result("list_entries", crate::parties::LIST_ENTRIES);
    }
    bench.into_report(&outcome, elapsed)
}

async fn run_calls(args: &BenchArgs) -> Result<BenchReport> {
    const CALLERS: u64 = 1_024;
    let mut bench = Bench::start(args).await?;
    let transfers = args.transfers.unwrap_or(4_000_000);
    let endpoint = bench.server.endpoint();
    let options = client::Options {
        tls: endpoint.tls.clone(),
        key: endpoint.key(),
        ..client::Options::default()
    };
    let client = client::Client::connect_with(&endpoint.address, options).await?;
    bench.begin_measurement()?;
    let bar = progress_bar(transfers, "calls");
    let mut callers = tokio::task::JoinSet::new();
    for caller in 0..CALLERS {
        let (client, bar) = (client.clone(), bar.clone());
        let mut traffic = args.traffic(caller, AccountDistribution::Uniform, IdOrder::Ordered);
        callers.spawn(async move {
            let mut outcome = LoadResult::default();
            for call in 0..transfers / CALLERS {
                let transfer = traffic.next_ledger_transfer();
                let sent_at = Instant::now();
                let reply = client.transfer(transfer).await;
                outcome.latencies.record(sent_at.elapsed());
                outcome.transfers += 1;
                match reply {
                    Ok(reply) if reply.result == ledger::CreateTransferResult::Created => {}
                    Ok(reply) => {
                        outcome.errors += 1;
                        outcome.error_example = Some(reply.result.to_string());
                    }
                    Err(error) => {
                        outcome.errors += 1;
                        outcome.error_example = Some(error.to_string());
                    }
                }
                if call % 256 == 0 {
                    bar.inc(256);
                }
            }
            outcome
        });
    }
    let mut total = LoadResult::default();
    while let Some(outcome) = callers.join_next().await {
        total.merge(outcome?);
    }
    bar.finish_and_clear();
    let elapsed = bench.started_at.elapsed();
    bench.add_result("concurrent_calls", CALLERS);
    bench.add_result("loop", "closed");
    bench.into_report(&total, elapsed)
}

async fn run_single(args: &BenchArgs) -> Result<BenchReport> {
    let mut bench = Bench::start(args).await?;
    let transfers = args.transfers.unwrap_or(20_000);
    let directory = bench.server.directory().unwrap_or_else(std::env::temp_dir);
    let raw_before = tokio::task::block_in_place(|| measure_raw_writes(&directory, 2_000))?;
    bench.begin_measurement()?;
    let load = ClosedLoop {
        streams: 1,
        max_in_flight: 1,
        batch_size: 1,
        transfers,
    };
    let traffic = move |stream| args.traffic(stream, AccountDistribution::Uniform, IdOrder::Ordered);
    let outcome = stream::closed_loop(bench.server.endpoint(), load, traffic, Arc::new(|_| {})).await?;
    let elapsed = bench.started_at.elapsed();
    let raw_after = tokio::task::block_in_place(|| measure_raw_writes(&directory, 2_000))?;
    let mut raw_latencies = raw_before;
    raw_latencies.merge(&raw_after);
    let raw_percentiles = raw_latencies.percentiles();
    bench.add_result("bare_write_fdatasync_p50_us", raw_percentiles.p50_us);
    bench.add_result("bare_write_fdatasync_p99_us", raw_percentiles.p99_us);
    bench.add_result(
        "p50_over_bare_p50",
        outcome.latencies.percentiles().p50_us / raw_percentiles.p50_us,
    );
    bench.add_result("loop", "closed");
    bench.into_report(&outcome, elapsed)
}

/// Measures raw disk latency: 4 KiB writes to a preallocated file, each followed by fdatasync.
fn measure_raw_writes(directory: &std::path::Path, count: u64) -> Result<Latencies> {
    use std::os::unix::fs::FileExt;
    let file = tempfile::tempfile_in(directory).context("cannot create a temporary file")?;
    file.write_all_at(&vec![0; 4_096 * count as usize], 0)?;
    file.sync_all()?;
    let mut latencies = Latencies::default();
    for number in 0..count {
        let page = [number as u8 | 1; 4_096];
        let started = Instant::now();
        file.write_all_at(&page, number * 4_096)?;
        file.sync_data()?;
        latencies.record(started.elapsed());
    }
    Ok(latencies)
}
