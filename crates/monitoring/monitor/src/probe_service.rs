//! `shanraq monitor probe`: a synthetic client that continuously writes to and reads from a ledger, and exports the
//! results.

use crate::baselines::Baselines;
use crate::probing::{Probe, ProbeError, ProbeStats};
use crate::prometheus::PrometheusClient;
use anyhow::{Context, Result, bail};
use axum::Router;
use axum::http::header::CONTENT_TYPE;
use axum::routing::get;
use client::{Client, Options, Secret};
use connect::tls::TlsTable;
use metrics::Collector as _;
use runtime::log_config::LogConfig;
use runtime::tasks::TaskRunner;
use runtime::tls_config::{ApiCallers, TlsConfig};
use serde::Deserialize;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The configuration that `shanraq cluster render` writes.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct ProbeConfig {
    /// The probe's name. Each probe uses its own accounts.
    name: String,
    /// The ledger's client address: `host:port` or `https://host:port`.
    ledger: String,
    /// The file with the probe's access key. Default: none.
    key_file: Option<PathBuf>,
    /// Address and port for `GET /metrics`.
    listen: SocketAddr,
    /// Allows plaintext beyond loopback, for a network that is private to the cluster. Default: false.
    #[serde(default)]
    plain_network: bool,
    /// The interval between rounds. Default: 1,000.
    #[serde(default = "every_ms")]
    every_ms: u64,
    /// The request timeout, after which the ledger counts as down. Default: 1,000.
    #[serde(default = "within_ms")]
    within_ms: u64,
    /// The Prometheus server that provides baselines: `host:port` or `https://host:port`. Default: no
    /// baselines.
    monitor: Option<String>,
    /// The credentials for a Prometheus outside the cluster.
    monitoring_access: Option<topology::MonitoringAccess>,
    /// The probe's certificates. Without them, traffic is unencrypted.
    tls: Option<TlsTable>,
}

fn every_ms() -> u64 {
    1_000
}

fn within_ms() -> u64 {
    1_000
}

/// A shorter interval while the ledger is down, to time its recovery precisely.
const DOWN_INTERVAL_MS: u64 = 100;

/// Runs until a stop signal arrives.
pub fn run(config_file: &Path) -> Result<()> {
    let invalid_context = || format!("{} is invalid", config_file.display());
    let text = toml_file::read_to_string(config_file)
        .with_context(|| format!("cannot read {}", config_file.display()))?;
    let mut config: ProbeConfig = toml::from_str(&text).with_context(invalid_context)?;
    let tls_config = TlsConfig::read(config.tls.as_mut(), None, config_file).with_context(invalid_context)?;
    for (name, value) in [("every_ms", config.every_ms), ("within_ms", config.within_ms)] {
        if !(10..=60_000).contains(&value) {
            bail!("{name}: must be between 10 and 60000");
        }
    }
    tls_config.require_tls_or_loopback("listen", config.listen, config.plain_network)?;
    let _log = runtime::log::start(&LogConfig::default(), "probe")?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(probe_and_serve(config, &tls_config, config_file))
}

async fn probe_and_serve(config: ProbeConfig, tls_config: &TlsConfig, config_file: &Path) -> Result<()> {
    tls_config.start_reloading()?;
    let listener = tokio::net::TcpListener::bind(config.listen).await;
    let listener = listener.with_context(|| format!("listen: cannot listen on {}", config.listen))?;
    let key = config.key_file.as_ref().map(|key| {
        let key = config_file.parent().unwrap_or(Path::new("")).join(key);
        Secret::from_file(&key).context("key_file")
    });
    let options = Options {
        timeout: Duration::from_millis(config.within_ms),
        tls: tls_config.outbound_tls(),
        key: key.transpose()?,
        ..Options::default()
    };
    let client = Client::connect_with(&config.ledger, options)
        .await
        .context("ledger")?;
    let stats = Arc::new(ProbeStats::new());
    let baselines = Arc::new(Baselines::default());
    let mut tasks = TaskRunner::default();
    if let Some(monitor) = &config.monitor {
        let prometheus = PrometheusClient::new("monitor", monitor, &tls_config.outbound_tls())?;
        baselines.spawn_refresh(
            prometheus.with_access(config.monitoring_access.as_ref()),
            &mut tasks,
        )?;
    }
    let task_statuses = tasks.statuses();
    let exported_stats = stats.clone();
    let dns = crate::dns_probe::DnsProbe::read(config_file)?;
    let handler = move || async move {
        let dns_metrics = match &dns {
            Some(dns) => dns.render().await,
            None => String::new(),
        };
        let mut task_metrics = metrics::Exposition::default();
        task_statuses.write(&mut task_metrics);
        let text = exported_stats.render() + &baselines.render() + &dns_metrics + &task_metrics.into_text();
        ([(CONTENT_TYPE, metrics::CONTENT_TYPE)], text)
    };
    let router = Router::new().route("/metrics", get(handler));
    let probe = Probe::new(client, access_state::PROBE_LEDGER, &config.name);
    tokio::select! {
        served = http_server::serve_router(listener, router, tls_config.server_tls(ApiCallers::Clients).api) => served.context("listen"),
        () = runtime::signals::stop_signal()? => Ok(()),
        () = run_rounds(probe, &stats, Duration::from_millis(config.every_ms)) => Ok(()),
    }
}

async fn run_rounds(mut probe: Probe, stats: &ProbeStats, interval: Duration) {
    loop {
        let started_at = Instant::now();
        let result = probe.run_round(stats).await;
        let ended_at = Instant::now();
        let down_for = stats.down_for(ended_at);
        let availability_changed = stats.record_round(started_at, ended_at, result.is_ok());
        match result {
            Err(ProbeError::Incorrect(error)) => {
                tracing::error!(
                    error,
                    code = "PRB-0001",
                    "the ledger returned an incorrect response"
                );
            }
            Err(ProbeError::Down(error)) if availability_changed => {
                tracing::warn!(
                    error,
                    code = "PRB-0002",
                    "the ledger is unavailable for writes or reads"
                );
            }
            Ok(()) if availability_changed => {
                let down_ms = down_for.unwrap_or_default().as_millis() as u64;
                tracing::info!(down_ms, "the ledger is available again");
            }
            _ => {}
        }
        let pause = match stats.down_for(ended_at) {
            Some(_) => Duration::from_millis(DOWN_INTERVAL_MS),
            None => interval.saturating_sub(started_at.elapsed()),
        };
        tokio::time::sleep(pause).await;
    }
}
