//! Loads a cluster for minutes, with TLS, every control, an archive and a separate server for the SQL tables.

use super::cpu::CpuMeter;
use super::{ClusterBench, Options, WINDOW, metric, poll, probe};
use crate::overload::SERVED_PERCENT_MIN;
use anyhow::{Context, Result, ensure};
use harness::binary::run_checked;
use harness::certificates::{CertificateSpec, TestCa};
use harness::cluster::loopback::LoopbackTopology;
use harness::cluster::{Cluster, public_directory};
use harness::postgres::Servers;
use serde_json::{Value, json};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use topology::Role;

const HOST_SIZE: &str = "memory_mb = 8192\ndisk_gb = 16";
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1_800);
const TARGET_PER_SECOND: f64 = 100_000.0;
const BOOKS_SETTINGS: [&str; 4] = [
    "shared_buffers = 1GB",
    "maintenance_work_mem = 512MB",
    "max_wal_size = 4GB",
    "max_connections = 40",
];

/// What the writer has booked, and how far the background work is behind.
struct Sample {
    at: Instant,
    booked: f64,
    sql_lag_rows: f64,
    monitoring_lag_s: f64,
    archive_lag_s: f64,
}

pub(super) fn run(options: &Options) -> Result<()> {
    let (topology, stores) = (LoopbackTopology::reserve(), public_directory());
    let (books, tables) = start_stores(options, stores.path())?;
    let cluster = Cluster::start(&[], |folder| {
        topology.write_sized(folder, "on", &tables, HOST_SIZE)
    });
    let bench = ClusterBench::attach(options, cluster)?;
    let mut status = bench
        .cluster
        .wait_for_status("healthy", |status| status["healthy"] == true);
    let postmaster = std::fs::read_to_string(books.primary.data_directory.join("postmaster.pid"))?;
    let process_id: u64 = postmaster.lines().next().unwrap_or_default().parse()?;
    let books_host =
        json!({ "processes": [{ "process": "postgres of the SQL tables", "process_id": process_id }] });
    status["hosts"]
        .as_array_mut()
        .context("the cluster has no hosts")?
        .push(books_host);

    let mut report = json!({});
    let result = measure(&bench, &status, &mut report);
    let has_failed_over = bench.add_disturbances(&status, &mut report);
    println!("{report}");
    result?;
    ensure!(!has_failed_over, "a failover happened");
    let served_percent = report["load"]["served_percent"].as_f64();
    ensure!(
        served_percent.is_none_or(|it| it >= SERVED_PERCENT_MIN),
        "the cluster served too few requests"
    );
    Ok(())
}

/// Returns the server of the SQL tables, and the topology's tables that name the stores.
fn start_stores(options: &Options, folder: &Path) -> Result<(Servers, String)> {
    for store in ["archive", "key-store"] {
        std::fs::create_dir(folder.join(store))?;
    }
    std::fs::write(folder.join("password"), harness::postgres::PROJECTION_PASSWORD)?;
    let certificate = CertificateSpec {
        names: &["127.0.0.1"],
        ..CertificateSpec::default()
    };
    TestCa::new("books").write(folder, &certificate);
    run_checked(Command::new("chmod").args(["-R", "go="]).arg(folder));
    run_checked(Command::new("chown").args(["-R", "postgres:"]).arg(folder));
    let folder = folder.display();
    let tls =
        format!("ssl = on\nssl_cert_file = '{folder}/certificate.pem'\nssl_key_file = '{folder}/key.pem'");
    let books = Servers::start(&harness::postgres::Options {
        is_lean: false,
        standbys: 0,
        wal_segment_mib: 16,
        settings: BOOKS_SETTINGS
            .map(String::from)
            .into_iter()
            .chain([tls])
            .collect(),
        directory: None,
    });
    books.create_projection_databases(&["books"]);
    let port = books.primary.port;
    let partition = options
        .partition_s
        .map(|it| format!("partition_s = {it}"))
        .unwrap_or_default();
    let tables = format!(
        "[archive]\nurl = 'file://{folder}/archive'\n[privacy]\nkey_store = '{folder}/key-store'\n\
         [projection_server]\nhosts = ['127.0.0.1:{port}']\ndatabase = 'books'\nuser = 'projector'\npassword_file = '{folder}/password'\n\
         authorities = '{folder}/authorities.pem'\nowner = {{ user = 'shanraq_owner', password_file = '{folder}/password' }}\n{partition}\n"
    );
    Ok((books, tables))
}

/// Times the load from its first transfer until the followers and the SQL tables have its last.
fn measure(bench: &ClusterBench<'_>, status: &Value, report: &mut Value) -> Result<()> {
    let writer = bench
        .local
        .topology()
        .hosts_with(Role::Node)
        .find(|it| status["writer"] == it.name.0);
    let writer = writer.context("the cluster has no writer")?;
    let sample = || {
        let node = bench.get(writer, bench.local.topology().ports.node, "/metrics")?;
        let booked = metric(&node, "shanraq_transfers_total{result=\"created\"}").unwrap_or(0.0);
        Some(Sample {
            at: Instant::now(),
            booked,
            sql_lag_rows: booked - metric(&bench.projection_metrics()?, "shanraq_projection_transfers")?,
            monitoring_lag_s: metric(&node, "shanraq_aml_lag_seconds").unwrap_or(0.0),
            archive_lag_s: metric(&node, "shanraq_archive_lag_seconds").unwrap_or(0.0),
        })
    };
    let probe_at_start = probe::read(bench)?;
    std::thread::sleep(3 * WINDOW);
    report["probe_when_idle"] = probe::read(bench)?.since(&probe_at_start);

    let mut command = bench.load_command("real-payments", bench.options.transfers)?;
    let mut load = command
        .args(&bench.options.load_arguments)
        .stdout(Stdio::piped())
        .spawn()?;
    // The load first opens its accounts. Meanwhile, only the probe books.
    let mut first = poll("the metrics", sample)?;
    while load.try_wait()?.is_none() {
        std::thread::sleep(SAMPLE_INTERVAL / 4);
        let previous = std::mem::replace(&mut first, poll("the metrics", sample)?);
        if first.booked >= previous.booked + 100.0 {
            break;
        }
    }
    let (meter, probe_before, mut samples) = (CpuMeter::start(status), probe::read(bench)?, Vec::new());
    while load.try_wait()?.is_none() {
        std::thread::sleep(SAMPLE_INTERVAL);
        samples.extend(sample());
    }
    let output = load.wait_with_output()?;
    report["load"] = serde_json::from_slice(&output.stdout).context("the load gave no report")?;
    report["probe_under_load"] = probe::read(bench)?.since(&probe_before);
    report["largest_lag"] = largest_lags(&samples);
    ensure!(output.status.success(), "the load failed");

    let last = poll("the metrics", sample)?;
    bench.wait_for_followers()?;
    while sample().is_none_or(|it| it.booked - it.sql_lag_rows < last.booked) {
        ensure!(
            last.at.elapsed() < CATCH_UP_TIMEOUT,
            "the SQL tables did not catch up"
        );
        std::thread::sleep(SAMPLE_INTERVAL);
    }
    let booked = last.booked - first.booked;
    let cpu_us = meter.read(1e6 / booked);
    report["sustained"] = json!({
        "load_seconds": (last.at - first.at).as_secs_f64(),
        "catch_up_seconds": last.at.elapsed().as_secs_f64(),
        "per_second_during_the_load": booked / (last.at - first.at).as_secs_f64(),
        "per_second_until_caught_up": booked / first.at.elapsed().as_secs_f64(),
        "cores_for_100k_per_second": cpu_us["total"] * TARGET_PER_SECOND / 1e6,
    });
    report["cpu_us_per_transfer"] = json!(cpu_us);
    Ok(())
}

/// Work keeps up if its lag is no greater in the last third than in the second.
fn largest_lags(samples: &[Sample]) -> Value {
    let mut lags = json!({});
    for (third, samples) in (1..).zip(samples.chunks(samples.len().div_ceil(3).max(1))) {
        let largest = |lag: fn(&Sample) -> f64| json!(samples.iter().map(lag).fold(0.0, f64::max));
        lags[format!("sql_rows_in_third_{third}")] = largest(|it| it.sql_lag_rows);
        lags[format!("monitoring_s_in_third_{third}")] = largest(|it| it.monitoring_lag_s);
        lags[format!("archive_s_in_third_{third}")] = largest(|it| it.archive_lag_s);
    }
    lags
}
