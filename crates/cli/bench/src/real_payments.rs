//! The `real-payments` workload: payments with names, numbers and references, with every control on.
//!
//! It counts only booked payments, and all time until monitoring, the index and the archive have caught up. The first half
//! of the run warms the caches, and the second half is reported.

mod overload;
mod population;
pub mod unary;

pub use population::Population;

use crate::stream::{self, ClosedLoop, LoadResult, OpenLoop};
use crate::target::ServerEndpoint;
use crate::traffic::{AccountDistribution, IdOrder};
use crate::workloads::{BATCH_SIZE_MAX, Bench, progress_bar};
use crate::{BenchArgs, BenchReport};
use anyhow::{Context, Result, ensure};
use clap::{Args, ValueEnum};
use cli_client::admin_client::AdminClient;
use population::{Text, sanctions_list};
use serde_json::json;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use wire::v1 as proto;

const STREAMS: usize = 16;
/// Monitoring's caps leave room for this many payments a second while `overload` runs.
const OVERLOAD_RATE_MAX: u64 = 100_000;
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1_800);

// The flags that only this workload takes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
pub struct RealPaymentArgs {
    /// A sanctions list for `real-payments`, or a directory with OFAC's CSV files. Can be repeated. Default: an invented list.
    #[arg(long = "list", value_name = "FILE")]
    lists: Vec<PathBuf>,
    /// Number of names on the invented list of `real-payments`. Default: 35,000, or none with `--list`.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=200_000))]
    list_names: Option<u64>,
    /// A UTF-8 file with one full name per line, from whose words `real-payments` builds its names. Default: invented words.
    #[arg(long, value_name = "FILE")]
    names: Option<PathBuf>,
    /// Another form of `real-payments`.
    #[arg(long, value_enum)]
    variant: Option<Variant>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Variant {
    /// Both parties of every payment are new.
    NewNames,
    /// A list is imported as the reported half begins.
    ListUpdate,
    /// In place of the second half, up to 10,000 payments are sent one at a time, in turns with bare transfers.
    Single,
    /// In place of the second half, unary calls offer twice the measured capacity for `--seconds`.
    Overload,
    /// The parties and texts are typed details instead of metadata. A server before 0.6.0 ignores them.
    Typed,
    /// The payments have no text.
    Bare,
}

impl RealPaymentArgs {
    pub fn has_variant(&self) -> bool {
        self.variant.is_some()
    }

    pub fn population(&self, customers: u64) -> Result<Population> {
        let names = self
            .names
            .as_ref()
            .map(std::fs::read_to_string)
            .transpose()
            .context("--names")?;
        let population = Population::new(
            customers,
            self.variant == Some(Variant::NewNames),
            names.as_deref(),
        )?;
        Ok(match self.variant {
            Some(Variant::Typed) => population.with_text(Text::Details),
            Some(Variant::Bare) => population.with_text(Text::None),
            _ => population,
        })
    }

    /// The flags as a command line states them, each after a space.
    pub fn flags(&self) -> String {
        let mut flags: String = self
            .lists
            .iter()
            .map(|it| format!(" --list {}", it.display()))
            .collect();
        flags.extend(self.list_names.map(|it| format!(" --list-names {it}")));
        flags.extend(self.names.iter().map(|it| format!(" --names {}", it.display())));
        let variant = self.variant.and_then(|it| it.to_possible_value());
        flags.extend(variant.map(|it| format!(" --variant {}", it.get_name())));
        flags
    }
}

pub async fn run(args: &BenchArgs) -> Result<BenchReport> {
    let options = &args.real_payments;
    let population = Arc::new(options.population(args.accounts.unwrap_or(1_000_000))?);
    let payments = args.transfers.unwrap_or(5_000_000);
    let mut bench = Bench::start(args).await?;
    let admin = bench.server.endpoint().admin_client()?;
    open_accounts(bench.server.endpoint(), &population).await?;
    let expected_payments = match options.variant {
        Some(Variant::Overload) => payments + args.seconds.min(3_600) * OVERLOAD_RATE_MAX,
        _ => payments,
    };
    enable_controls(&admin, options, &population, expected_payments)?;

    let first_half = send(&bench, &population, 0, payments.div_ceil(2)).await?;
    catch_up(&mut bench, &admin).await?;
    bench.begin_measurement()?;
    let updater = bench.server.endpoint().admin_client()?;
    let update = (options.variant == Some(Variant::ListUpdate)).then(|| {
        tokio::task::spawn_blocking(move || {
            updater.post_file(
                "/v1/screening/lists?name=benchmark-update",
                sanctions_list(10).as_bytes(),
            )
        })
    });
    let mut outcome = match options.variant {
        Some(Variant::Single) => {
            send_singly(&mut bench, &population, payments.div_ceil(2).min(10_000)).await?
        }
        Some(Variant::Overload) => overload::run(&mut bench, &population).await?,
        _ => send(&bench, &population, 1, payments.div_ceil(2)).await?,
    };
    let sent_after = bench.started_at.elapsed();
    if let Some(update) = update {
        update.await??;
    }
    let metrics = catch_up(&mut bench, &admin).await?;
    let elapsed = bench.started_at.elapsed();

    bench.add_result("refused_by_screening", outcome.compliance_refusals);
    bench.add_result("refusals", json!(outcome.refusals));
    bench.add_result("catch_up_seconds", (elapsed - sent_after).as_secs_f64());
    bench.add_result(
        "forgotten_payments",
        metric(&metrics, "shanraq_aml_forgotten_payments_total"),
    );
    bench.add_result("open_cases", metric(&metrics, "shanraq_compliance_open_cases"));
    outcome.transfers = outcome.transfers.saturating_sub(outcome.errors);
    outcome.errors = [&first_half, &outcome]
        .iter()
        .map(|it| it.errors - it.compliance_refusals)
        .sum();
    outcome.error_example = outcome
        .error_example
        .or(first_half.error_example)
        .filter(|_| outcome.errors > 0);
    bench.into_report(&outcome, elapsed)
}

pub async fn open_accounts(endpoint: &ServerEndpoint, population: &Population) -> Result<()> {
    use proto::CreateAccountResult::{Created, Exists};
    let mut client = stream::connect(endpoint).await?;
    let mut accounts = population.accounts().peekable();
    while accounts.peek().is_some() {
        let request = proto::CreateAccountsRequest {
            accounts: accounts.by_ref().take(BATCH_SIZE_MAX).collect(),
        };
        let reply = client.create_accounts(request).await?.into_inner();
        ensure!(
            reply
                .results
                .iter()
                .all(|it| matches!(it.result(), Created | Exists)),
            "the ledger has other accounts with the benchmark's ids; use a new ledger"
        );
    }
    Ok(())
}

fn read_list(path: &Path) -> Result<Vec<u8>> {
    if !path.is_dir() {
        return Ok(std::fs::read(path)?);
    }
    let files: Vec<Vec<u8>> = path
        .read_dir()?
        .map(|entry| std::fs::read(entry?.path()))
        .collect::<Result<_, _>>()?;
    Ok(screening::read_list(&Vec::from_iter(files.iter().map(Vec::as_slice)))?.encode())
}

pub fn enable_controls(
    admin: &AdminClient,
    options: &RealPaymentArgs,
    population: &Population,
    payments: u64,
) -> Result<()> {
    for path in &options.lists {
        let imported = read_list(path).and_then(|it| admin.post_file("/v1/screening/lists", &it));
        imported.with_context(|| format!("--list {}", path.display()))?;
    }
    if let Some(names) = options.list_names.or(options.lists.is_empty().then_some(35_000)) {
        admin.post_file(
            "/v1/screening/lists?name=benchmark",
            sanctions_list(names).as_bytes(),
        )?;
    }
    crate::control_overhead::wait_for_rescreen(admin)?;
    let rules = json!({
        "exempt_accounts": Vec::from_iter(population.clearing_accounts().map(|id| id.to_string())),
        "structuring": { "thresholds": [{ "ledger": 1, "amount": "1000000" }] },
        "max_payments": (2 * payments).clamp(1_000_000, 100_000_000),
        "max_accounts": (2 * payments + population.customers).clamp(1_000_000, 100_000_000),
    });
    admin.put("/v1/aml/rules", &json!({ "enabled": true, "rules": rules }))?;
    Ok(())
}

/// Offers `--request-rate`, or else as much as the server takes.
async fn send(
    bench: &Bench<'_>,
    population: &Arc<Population>,
    half: u64,
    transfers: u64,
) -> Result<LoadResult> {
    let (args, endpoint) = (bench.args, bench.server.endpoint());
    let batch_size = args.request_transfers.unwrap_or(100) as usize;
    let traffic = |stream| {
        args.traffic(
            half * STREAMS as u64 + stream,
            AccountDistribution::Uniform,
            IdOrder::Random,
        )
        .with_population(population.clone())
    };
    if let Some(requests) = args.request_rate {
        let rate = requests.saturating_mul(batch_size as u64);
        let load = OpenLoop {
            streams: STREAMS,
            connections: STREAMS,
            rate,
            batch_size,
            duration: Duration::from_secs_f64(transfers as f64 / rate as f64),
            warm_up: Duration::ZERO,
            two_phase: false,
        };
        return stream::open_loop(endpoint, load, traffic).await;
    }
    let load = ClosedLoop {
        streams: STREAMS,
        max_in_flight: 1,
        batch_size,
        transfers,
    };
    let bar = progress_bar(transfers, if half == 0 { "first half" } else { "second half" });
    stream::closed_loop(endpoint, load, traffic, Arc::new(move |count| bar.inc(count))).await
}

/// Returns the result of the real payments, and reports the latency of bare transfers between the same accounts.
async fn send_singly(
    bench: &mut Bench<'_>,
    population: &Arc<Population>,
    transfers: u64,
) -> Result<LoadResult> {
    const TURNS: u64 = 20;
    let load = ClosedLoop {
        streams: 1,
        max_in_flight: 1,
        batch_size: 1,
        transfers: transfers.div_ceil(TURNS),
    };
    let populations = [population.clone(), Arc::new(population.with_text(Text::None))];
    let mut results = [LoadResult::default(), LoadResult::default()];
    for turn in 0..2 * TURNS {
        let kind = turn as usize % 2;
        let traffic = |_| {
            bench
                .args
                .traffic(
                    STREAMS as u64 + turn,
                    AccountDistribution::Uniform,
                    IdOrder::Random,
                )
                .with_population(populations[kind].clone())
        };
        results[kind]
            .merge(stream::closed_loop(bench.server.endpoint(), load, traffic, Arc::new(drop)).await?);
    }
    let [real, bare] = results;
    ensure!(bare.errors == 0, "{} bare transfers failed", bare.errors);
    bench.add_result("bare_p50_us", bare.latencies.percentiles().p50_us);
    bench.add_result("bare_p99_us", bare.latencies.percentiles().p99_us);
    Ok(real)
}

fn metric(metrics: &str, name: &str) -> Option<f64> {
    let series = metrics
        .lines()
        .filter_map(|line| line.strip_prefix(name))
        .filter(|it| it.starts_with([' ', '{']));
    series
        .filter_map(|it| it.rsplit(' ').next()?.parse().ok())
        .reduce(f64::min)
}

/// Waits until the background work has covered everything that was sent, and returns the server's metrics.
async fn catch_up(bench: &mut Bench<'_>, admin: &AdminClient) -> Result<String> {
    let sent_at = Instant::now();
    bench.wait_until_indexed().await?;
    // A server's process metrics read the vDSO, which Valgrind has unmapped.
    if bench.server.instructions().is_some() {
        wait_until_idle(bench).await;
        return Ok(String::new());
    }
    wait_for_controls(admin, sent_at).await
}

/// Waits until monitoring has covered what was sent by `sent_at`, and the archive the journal. Returns the server's metrics.
pub async fn wait_for_controls(admin: &AdminClient, sent_at: Instant) -> Result<String> {
    wait_for_archive(admin).await?;
    poll_metrics(admin, "monitoring", |asked_at, metrics| {
        // The lag is rounded down to whole seconds.
        metric(metrics, "shanraq_aml_lag_seconds")
            .is_some_and(|lag_s| lag_s + 1.0 <= (asked_at - sent_at).as_secs_f64())
    })
    .await
}

pub async fn wait_for_archive(admin: &AdminClient) -> Result<()> {
    let status = admin.get("/status")?;
    let height: f64 = status["height"]
        .as_str()
        .context("the server reports no height")?
        .parse()?;
    let is_archived =
        |_, metrics: &str| metric(metrics, "shanraq_archive_height").is_none_or(|it| it >= height);
    poll_metrics(admin, "the archive", is_archived).await.map(drop)
}

async fn poll_metrics(
    admin: &AdminClient,
    subject: &str,
    has_caught_up: impl Fn(Instant, &str) -> bool,
) -> Result<String> {
    let started = Instant::now();
    loop {
        let (asked_at, metrics) = (Instant::now(), String::from_utf8(admin.download("/metrics")?)?);
        if has_caught_up(asked_at, &metrics) {
            return Ok(metrics);
        }
        ensure!(
            started.elapsed() < CATCH_UP_TIMEOUT,
            "{subject} did not catch up within 30 minutes"
        );
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

async fn wait_until_idle(bench: &Bench<'_>) {
    const INTERVAL: Duration = Duration::from_secs(3);
    // Under Callgrind, the timers of an idle server take a fifth of a core.
    const IDLE_CORES_MAX: f64 = 0.4;
    let started = Instant::now();
    while started.elapsed() < CATCH_UP_TIMEOUT {
        let before = bench.server.cpu_seconds();
        tokio::time::sleep(INTERVAL).await;
        if bench.server.cpu_seconds() - before < IDLE_CORES_MAX * INTERVAL.as_secs_f64() {
            return;
        }
    }
}
