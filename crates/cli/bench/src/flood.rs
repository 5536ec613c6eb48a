//! The `flood` workload: how a flood from one key affects the latency of another.
//!
//! The same generator alternately floods the measured ledger and a second ledger on the same machine, which
//! isolates the effect of sharing a ledger.

use super::stream::{self, ClosedLoop, LoadResult, OpenLoop};
use super::traffic::{ACCOUNT_COUNT, AccountDistribution, IdOrder, TrafficGenerator};
use super::workloads::{Bench, create_accounts};
use super::{BenchArgs, BenchReport, TlsMode};
use crate::rounds::median;
use crate::target::{BenchServer, ServerEndpoint};
use anyhow::{Context, Result, ensure};
use connect::{Secret, Token};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;
use storage::{FileSystem, Storage, split_access_key};

/// Rounds per scenario. The median is reported.
const ROUNDS: u64 = 3;
/// Calls per second of the measured client.
const RATE: u64 = 200;
/// Excluded from the results while the flood ramps up.
const WARM_UP: Duration = Duration::from_secs(2);

/// Sends one transfer per call while another key floods.
pub async fn run(args: &BenchArgs) -> Result<BenchReport> {
    ensure!(
        args.address.is_none(),
        "--address cannot be used with this workload, which starts its own servers"
    );
    let args = BenchArgs {
        tls: TlsMode::On,
        ..args.clone()
    };
    let mut bench = Bench::start(&args).await?;
    let other_server = BenchServer::start(&args)?;
    create_accounts(
        &mut stream::connect(other_server.endpoint()).await?,
        1,
        ACCOUNT_COUNT,
    )
    .await?;
    let flood_endpoint = tokio::task::block_in_place(|| endpoint_with_new_key(&bench.server))?;
    bench.begin_measurement()?;
    let (mut separate_ledger_p99s, mut shared_ledger_p99s) = (Vec::new(), Vec::new());
    let (mut total, mut stream_number) = (LoadResult::default(), 0);
    for round in 0..ROUNDS {
        for (flood_target, p99s) in [
            (other_server.endpoint(), &mut separate_ledger_p99s),
            (&flood_endpoint, &mut shared_ledger_p99s),
        ] {
            let flood = Flood::start(flood_target.clone(), args.seed + 1 + round)?;
            let load = OpenLoop {
                streams: 1,
                connections: 1,
                rate: RATE,
                batch_size: 1,
                duration: Duration::from_secs(args.seconds) / (2 * ROUNDS as u32) + WARM_UP,
                warm_up: WARM_UP,
                two_phase: false,
            };
            stream_number += 1;
            let traffic = move |_| {
                TrafficGenerator::new(
                    args.seed,
                    stream_number,
                    AccountDistribution::Uniform,
                    IdOrder::Ordered,
                )
            };
            let outcome = stream::open_loop(bench.server.endpoint(), load, traffic).await?;
            flood.stop();
            p99s.push(outcome.latencies.percentiles().p99_us);
            total.merge(outcome);
        }
    }
    let (separate_p99_us, shared_p99_us) = (median(separate_ledger_p99s), median(shared_ledger_p99s));
    bench.add_result("p99_us_while_another_ledger_is_flooded", separate_p99_us);
    bench.add_result("p99_us_while_this_ledger_is_flooded", shared_p99_us);
    bench.add_result("p99_shared_over_beside", shared_p99_us / separate_p99_us);
    let elapsed = bench.started_at.elapsed();
    bench.into_report(&total, elapsed)
}

/// Unbounded load on its own runtime.
struct Flood(tokio::runtime::Runtime);

impl Flood {
    fn start(endpoint: ServerEndpoint, seed: u64) -> Result<Self> {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("flood")
            .enable_all()
            .build()?;
        let load = ClosedLoop {
            streams: 16,
            max_in_flight: 8,
            batch_size: 512,
            transfers: u64::MAX / 2,
        };
        runtime.spawn(async move {
            // An overload rejection ends the inner loop; the next iteration sends the batch again.
            loop {
                let traffic = move |stream| {
                    TrafficGenerator::new(seed, stream, AccountDistribution::Uniform, IdOrder::Random)
                };
                let _ = stream::closed_loop(&endpoint, load, traffic, Arc::new(|_| {})).await;
            }
        });
        Ok(Self(runtime))
    }

    fn stop(self) {
        self.0.shutdown_background();
    }
}

/// Returns the server's endpoint with the key of a new service account.
fn endpoint_with_new_key(server: &BenchServer) -> Result<ServerEndpoint> {
    let endpoint = server.endpoint();
    let directory = tempfile::tempdir()?;
    let key_file = directory.path().join("key");
    let key = endpoint.key().context("the benchmark server has no access key")?;
    FileSystem.replace(&key_file, key.reveal().as_bytes())?;
    let run_cli = |args: &[&str]| -> Result<String> {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(args).env("SHANRAQ_KEY_FILE", &key_file);
        command.env("SHANRAQ_ADDRESS", format!("https://{}", endpoint.address));
        command.envs(server.ca_bundle().map(|file| ("SHANRAQ_CA_FILE", file)));
        let output = command.output()?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{args:?}: {stderr}");
        Ok(String::from_utf8(output.stdout)?.trim().to_owned())
    };
    run_cli(&[
        "access",
        "user",
        "add",
        "flood",
        "--service-account",
        "--role",
        "accountant",
    ])?;
    let key = run_cli(&["access", "key", "add", "flood"])?;
    split_access_key(&key).context("`key add` printed an invalid access key")?;
    Ok(ServerEndpoint {
        token: Token::Key(Secret::new(key)),
        ..endpoint.clone()
    })
}
