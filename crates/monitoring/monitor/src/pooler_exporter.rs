//! `shanraq cluster pooler-metrics`: exports PgBouncer's statistics to Prometheus. It must not use a
//! password; PgBouncer admits its own user over the Unix socket.
//!
//! Debian 12's exporter is unusable, because it reads columns that PgBouncer dropped in version 1.8.

use anyhow::{Context, Result};
use axum::Router;
use axum::extract::Extension;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use connect::tls::{PeerCertificate, TlsTable};
use metrics::Exposition;
use runtime::log_config::LogConfig;
use runtime::tls_config::{ApiCallers, TlsConfig};
use serde::Deserialize;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::net::UnixStream;
use tokio_postgres::{NoTls, SimpleQueryMessage, SimpleQueryRow};

/// The configuration that `shanraq cluster render` writes.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct PoolerMetricsConfig {
    /// Address and port for `GET /metrics`.
    listen: SocketAddr,
    /// Allows plaintext beyond loopback, for a network that is private to the cluster. Default: false.
    #[serde(default)]
    plain_network: bool,
    /// The directory of PgBouncer's socket.
    socket: PathBuf,
    /// PgBouncer's port, which is part of the socket's name.
    port: u16,
    /// The exporter's certificates. Without them, traffic is unencrypted.
    tls: Option<TlsTable>,
}

/// A healthy PgBouncer responds immediately.
const QUERY_TIMEOUT: Duration = Duration::from_secs(3);

/// Runs until a stop signal arrives.
pub fn run(config_file: &Path) -> Result<()> {
    let invalid_context = || format!("{} is invalid", config_file.display());
    let text = toml_file::read_to_string(config_file)
        .with_context(|| format!("cannot read {}", config_file.display()))?;
    let mut config: PoolerMetricsConfig = toml::from_str(&text).with_context(invalid_context)?;
    let tls_config = TlsConfig::read(config.tls.as_mut(), None, config_file).with_context(invalid_context)?;
    tls_config.require_tls_or_loopback("listen", config.listen, config.plain_network)?;
    let _log = runtime::log::start(&LogConfig::default(), "pooler-metrics")?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(serve(config, tls_config))
}

async fn serve(config: PoolerMetricsConfig, tls_config: TlsConfig) -> Result<()> {
    tls_config.start_reloading()?;
    let listen = config.listen;
    let listener = tokio::net::TcpListener::bind(listen)
        .await
        .with_context(|| format!("listen: cannot listen on {listen}"))?;
    // While a cluster migrates to TLS, scrapes arrive both with and without it.
    let requires_certificate = config.tls.as_ref().is_some_and(|tls| !tls.plain);
    let handler = move |certificate: Option<Extension<PeerCertificate>>| async move {
        if requires_certificate && certificate.is_none() {
            let reason = "a client certificate from the cluster's CA is required\n";
            return (StatusCode::UNAUTHORIZED, reason).into_response();
        }
        metrics_response(&config.socket, config.port).await
    };
    let router = Router::new().route("/metrics", get(handler));
    let tls = tls_config.server_tls(ApiCallers::Clients).api;
    tokio::select! {
        served = http_server::serve_router(listener, router, tls) => served.context("listen"),
        () = runtime::signals::stop_signal()? => Ok(()),
    }
}

async fn metrics_response(socket_directory: &Path, port: u16) -> Response {
    let scraped = tokio::time::timeout(QUERY_TIMEOUT, scrape(socket_directory, port)).await;
    match scraped.map_err(anyhow::Error::from).and_then(|scraped| scraped) {
        Ok(text) => ([(CONTENT_TYPE, metrics::CONTENT_TYPE)], text).into_response(),
        Err(error) => (StatusCode::BAD_GATEWAY, format!("PgBouncer: {error:#}\n")).into_response(),
    }
}

/// Queries PgBouncer on a new connection each time, because a persistent one would break when PgBouncer
/// restarts.
async fn scrape(socket_directory: &Path, port: u16) -> Result<String> {
    let mut connect_config = tokio_postgres::Config::new();
    connect_config
        .host_path(socket_directory)
        .port(port)
        .user("pgbouncer")
        .dbname("pgbouncer");
    let (client, connection) = connect_config.connect(NoTls).await?;
    let session = async {
        let pools = pool_rows(client.simple_query("show pools").await?);
        let totals = pool_rows(client.simple_query("show stats_totals").await?);
        drop(client);
        Ok::<_, tokio_postgres::Error>((pools, totals))
    };
    let (queried, _) = tokio::join!(session, connection);
    let (pools, totals) = queried?;
    let server = UnixStream::connect(socket_directory.join(format!(".s.PGSQL.{port}"))).await?;
    let start_time = server.peer_cred()?.pid().and_then(metrics::process_start_time);
    Ok(render_metrics(&pools, &totals, start_time))
}

/// Extracts the rows, excluding PgBouncer's admin console database.
fn pool_rows(messages: Vec<SimpleQueryMessage>) -> Vec<SimpleQueryRow> {
    let row = |message| match message {
        SimpleQueryMessage::Row(row) if row.get("database") != Some("pgbouncer") => Some(row),
        _ => None,
    };
    messages.into_iter().filter_map(row).collect()
}

/// Sums over all pools, so that no label reveals a user name.
fn render_metrics(pools: &[SimpleQueryRow], totals: &[SimpleQueryRow], start_time: Option<f64>) -> String {
    let column_value = |row: &SimpleQueryRow, column| -> f64 {
        let value = row.try_get(column).ok().flatten();
        value.and_then(|value| value.parse().ok()).unwrap_or(0.0)
    };
    let sum = |rows: &[SimpleQueryRow], column| -> f64 {
        rows.iter().fold(0.0, |sum, row| sum + column_value(row, column))
    };
    let mut exposition = Exposition::default();
    let mut clients = exposition.gauge("shanraq_pooler_clients", "SQL client connections, by state.");
    for (state, column) in [("active", "cl_active"), ("waiting", "cl_waiting")] {
        clients.labelled(&[("state", state)], sum(pools, column));
    }
    let mut servers = exposition.gauge("shanraq_pooler_servers", "Connections to PostgreSQL, by state.");
    for (state, column) in [("active", "sv_active"), ("idle", "sv_idle")] {
        servers.labelled(&[("state", state)], sum(pools, column));
    }
    let waits = pools
        .iter()
        .map(|row| column_value(row, "maxwait") + column_value(row, "maxwait_us") / 1e6);
    exposition
        .gauge(
            "shanraq_pooler_wait_seconds",
            "How long the oldest waiting client has waited for a server connection.",
        )
        .value(waits.fold(0.0, f64::max));
    exposition
        .counter("shanraq_pooler_queries_total", "Queries from SQL clients.")
        .value(sum(totals, "query_count"));
    exposition
        .counter(
            "shanraq_pooler_query_seconds_total",
            "Time that PostgreSQL spent on queries from SQL clients.",
        )
        .value(sum(totals, "query_time") / 1e6);
    exposition
        .counter("shanraq_pooler_sent_bytes_total", "Bytes sent to SQL clients.")
        .value(sum(totals, "bytes_sent"));
    if let Some(start_time) = start_time {
        exposition
            .gauge(
                "process_start_time_seconds",
                "Start time of PgBouncer, in seconds since the Unix epoch.",
            )
            .value(start_time);
    }
    exposition.into_text()
}
