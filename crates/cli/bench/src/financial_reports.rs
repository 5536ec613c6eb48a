//! The `financial-reports` workload: times the first page of each report, as the console asks for it.

use crate::reads::{send, time_requests};
use crate::target::ServerEndpoint;
use crate::traffic::{ACCOUNT_COUNT, AccountDistribution, IdOrder};
use crate::workloads::{Bench, create_accounts, send_batches};
use crate::{BenchArgs, BenchReport};
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

const ACCOUNTS: u64 = 100_000;
const SEAL_TIMEOUT: Duration = Duration::from_secs(120);
const REPORTS: [&str; 8] = [
    "balance-sheet?prior=true",
    "income-statement?prior=true",
    "trial-balance?",
    "accounts?",
    "general-ledger?",
    "general-ledger?author=true",
    "general-ledger?account_id=7",
    "general-ledger?account_id=7&author=true",
];

pub async fn run(args: &BenchArgs) -> Result<BenchReport> {
    ensure!(
        args.address.is_none(),
        "this workload closes periods, so it runs only on a ledger of its own"
    );
    let mut bench = Bench::start(args).await?;
    create_accounts(&mut bench.client, ACCOUNT_COUNT + 1, ACCOUNTS - ACCOUNT_COUNT).await?;
    let transfers = args.transfers.unwrap_or(10_000_000);
    let outcome = send_batches(
        &bench,
        transfers,
        AccountDistribution::Among(ACCOUNTS),
        IdOrder::Random,
        "loading",
    )
    .await?;
    bench.wait_until_indexed().await?;
    let (elapsed, endpoint) = (bench.started_at.elapsed(), bench.server.endpoint());
    let timings = tokio::task::block_in_place(|| {
        let mut requests = Vec::new();
        for (period, from, to) in prepare_periods(endpoint)? {
            for report in REPORTS {
                let start = if report.starts_with("balance-sheet") {
                    String::new()
                } else {
                    format!("&from={from}")
                };
                let path =
                    format!("/v1/financial-reports/{report}&ledger=1&presentation=fiscal{start}&to={to}");
                requests.push((format!("{period}: {report}"), path, None));
            }
        }
        time_requests(endpoint, requests)
    })?;
    timings.add_to(&mut bench);
    bench.into_report(&outcome, elapsed)
}

fn call(endpoint: &ServerEndpoint, path: &str, body: Option<Value>) -> Result<Value> {
    let (status, response) = send(endpoint, path, body.map(|it| it.to_string()).as_deref())?;
    let response: Value = serde_json::from_slice(&response)?;
    ensure!(status == 200, "{path}: {response}");
    Ok(response)
}

/// Closes the first two fifths of the history. Returns the name, first time and last time of each period to report on.
fn prepare_periods(endpoint: &ServerEndpoint) -> Result<[(&'static str, u64, u64); 4]> {
    let time = |value: &Value| {
        value
            .as_str()
            .and_then(|it| it.parse::<u64>().ok())
            .context("a response lacks its time")
    };
    let edge = |order: &str| {
        time(
            &call(
                endpoint,
                "/v1/transfers/query",
                Some(json!({ "limit": 1, "order": order })),
            )?["transfers"][0]["timestamp"],
        )
    };
    let (first, last) = (edge("oldest_first")?, edge("newest_first")?);
    let fifth = |count: u64| first + (last - first) / 5 * count;
    let close = |through: u64| {
        call(
            endpoint,
            "/v1/periods",
            Some(json!({ "through": jiff::Timestamp::from_nanosecond(through.into())?.to_string() })),
        )?;
        let deadline = Instant::now() + SEAL_TIMEOUT;
        loop {
            let newest = call(endpoint, "/v1/periods", None)?["periods"][0].take();
            if newest["sha256"].is_string() {
                return time(&newest["cutoff"]);
            }
            ensure!(Instant::now() < deadline, "the period was not sealed");
            std::thread::sleep(Duration::from_millis(100));
        }
    };
    let (closed_from, open_from) = (close(fifth(1))?, close(fifth(2))?);
    Ok([
        ("closed", closed_from, open_from - 1),
        ("current", open_from, last),
        ("ended", open_from, fifth(3)),
        ("arbitrary", fifth(3), fifth(4)),
    ])
}
