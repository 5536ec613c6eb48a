//! The peer that Shanraq is compared with: a stored-procedure ledger on PostgreSQL
//! (`testing/perf/sql/ledger.sql`). This module loads it with `pgbench`, and parses measurements from
//! pgbench's logs and from the reports of `shanraq tools bench`.

use anyhow::{Context, Result, ensure};
use serde::Serialize;
use serde_json::Value;
use std::path::Path;
use tooling::postgres::{SUPERUSER, Servers, binary_path};
use tooling::process::capture;

/// The peer's tables and procedures.
const LEDGER_SQL: &str = include_str!("../sql/ledger.sql");
/// The peer's load.
const PGBENCH_SCRIPT: &str = include_str!("../sql/calls.pgbench");
/// How many accounts the load is spread over, all equally likely.
pub const ACCOUNT_COUNT: u64 = 10_000;

/// The parameters of the peer's load.
#[derive(Clone, Copy, Debug)]
pub struct PeerLoad {
    /// The number of transfers, each in its own call and transaction.
    pub transfers: u64,
    /// The number of connections, each with one call in flight.
    pub clients: u64,
    /// Seeds pgbench's random choices.
    pub seed: u64,
}

/// One system's throughput and latency.
#[derive(Debug, Serialize)]
pub struct Measurement {
    pub transfers: u64,
    pub seconds: f64,
    pub per_second: f64,
    pub p50_ms: f64,
    pub p99_ms: f64,
    pub max_ms: f64,
}

/// Creates the peer's tables, runs the load and audits the result. The server must be empty.
pub fn measure(servers: &Servers, load: PeerLoad) -> Result<Measurement> {
    let directory = servers.directory();
    sql(servers, LEDGER_SQL)?;
    sql(
        servers,
        &format!(
            "insert into accounts (id, ledger, code, timestamp) select i, 1, 1, i from generate_series(1, {ACCOUNT_COUNT}) i"
        ),
    )?;
    sql(servers, "vacuum (analyze, freeze) accounts")?;
    std::fs::write(directory.join("calls.pgbench"), PGBENCH_SCRIPT)?;
    // Warm up with a fifth of the load, to fill caches, plan statements and create reusable WAL segments.
    let per_client = load.transfers.div_ceil(load.clients);
    let warm_up_calls = per_client.div_ceil(5);
    let warm_up_load = PeerLoad {
        seed: load.seed.wrapping_add(1),
        ..load
    };
    run_pgbench(servers, warm_up_load, warm_up_calls, 0)?;
    sql(servers, "checkpoint")?;
    let log_prefix = run_pgbench(servers, load, per_client, warm_up_calls)?;
    let measurement = read_logs(directory, &log_prefix)?;
    audit(servers, (warm_up_calls + per_client) * load.clients)?;
    Ok(measurement)
}

pub fn sql(servers: &Servers, sql: &str) -> Result<String> {
    servers
        .primary
        .try_sql("postgres", sql)
        .map_err(anyhow::Error::msg)
}

/// Runs the load. Each client makes `per_client` calls, numbered from `first_call`. Returns the prefix of the
/// log files.
fn run_pgbench(servers: &Servers, load: PeerLoad, per_client: u64, first_call: u64) -> Result<String> {
    let log_prefix = format!("calls-{first_call}");
    let threads = std::thread::available_parallelism()?
        .get()
        .min(load.clients as usize);
    let mut pgbench = std::process::Command::new(binary_path("pgbench"));
    // The Unix socket is faster than TCP.
    pgbench
        .current_dir(servers.directory())
        .env("PGHOST", servers.directory());
    pgbench
        .env("PGPORT", servers.primary.port.to_string())
        .env("PGUSER", SUPERUSER);
    pgbench.args([
        "--no-vacuum",
        "--protocol=prepared",
        "--file=calls.pgbench",
        "--log",
    ]);
    pgbench.arg(format!("--log-prefix={log_prefix}"));
    pgbench
        .arg(format!("--client={}", load.clients))
        .arg(format!("--jobs={threads}"));
    pgbench
        .arg(format!("--transactions={per_client}"))
        .arg(format!("--random-seed={}", load.seed));
    pgbench
        .arg(format!("--define=n={first_call}"))
        .arg(format!("--define=accounts={ACCOUNT_COUNT}"));
    let output = capture(&mut pgbench)?;
    ensure!(
        output.contains("number of failed transactions: 0 "),
        "pgbench reports failures:\n{output}"
    );
    Ok(log_prefix)
}

/// Reads pgbench's logs. Each line is `client number latency_us script epoch_s epoch_us`, timestamped at the
/// end of the call.
fn read_logs(directory: &Path, prefix: &str) -> Result<Measurement> {
    let mut latencies_us = Vec::new();
    let (mut begin_us, mut end_us) = (u64::MAX, 0);
    for entry in std::fs::read_dir(directory)? {
        let entry = entry?;
        if !entry
            .file_name()
            .to_string_lossy()
            .starts_with(&format!("{prefix}."))
        {
            continue;
        }
        for line in std::fs::read_to_string(entry.path())?.lines() {
            let (latency, ended) = parse_log_line(line)
                .with_context(|| format!("cannot parse the pgbench log line `{line}`"))?;
            begin_us = begin_us.min(ended - latency);
            end_us = end_us.max(ended);
            latencies_us.push(latency);
        }
    }
    ensure!(!latencies_us.is_empty(), "pgbench logged no calls");
    latencies_us.sort_unstable();
    let seconds = (end_us - begin_us) as f64 / 1e6;
    Ok(Measurement {
        transfers: latencies_us.len() as u64,
        seconds,
        per_second: latencies_us.len() as f64 / seconds,
        p50_ms: quantile_ms(&latencies_us, 0.50),
        p99_ms: quantile_ms(&latencies_us, 0.99),
        max_ms: quantile_ms(&latencies_us, 1.0),
    })
}

/// Parses a call's latency and end time, in microseconds.
fn parse_log_line(line: &str) -> Option<(u64, u64)> {
    let mut fields = line.split_whitespace().map(str::parse::<u64>);
    let latency = fields.nth(2)?.ok()?;
    let seconds = fields.nth(1)?.ok()?;
    Some((latency, seconds * 1_000_000 + fields.next()?.ok()?))
}

/// The nearest-rank quantile, in milliseconds.
fn quantile_ms(sorted_us: &[u64], quantile: f64) -> f64 {
    let rank = (sorted_us.len() as f64 * quantile).ceil() as usize;
    sorted_us[rank.clamp(1, sorted_us.len()) - 1] as f64 / 1_000.0
}

/// Checks that every call settled, because a peer that rejects calls would look fast.
fn audit(servers: &Servers, expected: u64) -> Result<()> {
    let row = sql(
        servers,
        "select transfers, amounts = debits and debits = credits, accounts_that_differ from audit",
    )?;
    ensure!(
        row == format!("{expected}|t|0"),
        "the peer's audit failed: got {row}, expected {expected}|t|0"
    );
    Ok(())
}

/// Extracts the results from a `shanraq tools bench --json` report.
pub fn measurement_from_report(report: &Value) -> Option<Measurement> {
    let number = |name: &str| report[name].as_f64();
    let (transfers, per_second) = (report["transfers"].as_u64()?, number("transfers_per_second")?);
    Some(Measurement {
        transfers,
        seconds: transfers as f64 / per_second,
        per_second,
        p50_ms: number("p50_us")? / 1_000.0,
        p99_ms: number("p99_us")? / 1_000.0,
        max_ms: number("max_us")? / 1_000.0,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_log_line_yields_latency_and_end_time() {
        assert_eq!(
            parse_log_line("3 17 12345 0 1700000000 250000"),
            Some((12_345, 1_700_000_000_250_000))
        );
        assert_eq!(parse_log_line("3 17 skipped 0 1700000000 250000"), None);
        assert_eq!(parse_log_line(""), None);
    }

    #[test]
    fn a_report_is_parsed_and_a_missing_metric_is_detected() {
        let mut report = json!({
            "transfers": 1_000, "transfers_per_second": 500.0, "p50_us": 1_500.0, "p99_us": 2_000.0, "max_us": 3_000.0
        });
        let measurement = measurement_from_report(&report).expect("the report has all metrics");
        assert_eq!(
            (measurement.seconds, measurement.p50_ms, measurement.max_ms),
            (2.0, 1.5, 3.0)
        );
        report
            .as_object_mut()
            .expect("the report is a JSON object")
            .remove("p99_us");
        assert!(measurement_from_report(&report).is_none());
    }

    #[test]
    fn quantiles_are_values_that_occurred() {
        let sorted: Vec<u64> = (1..=100).map(|n| n * 1_000).collect();
        assert_eq!(
            [0.5, 0.99, 1.0].map(|share| quantile_ms(&sorted, share)),
            [50.0, 99.0, 100.0]
        );
        assert_eq!(quantile_ms(&[7_000], 0.5), 7.0);
    }
}
