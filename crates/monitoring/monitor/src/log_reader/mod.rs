//! Serves a host's log lines over HTTP and, on a monitoring host, the detail pages for alerts and the
//! same data as JSON for the nodes. This module defines the routes and limits concurrent reads.

mod alerts;
mod events;
mod json;
mod lines;
mod pages;
mod volume;

pub(crate) use json::nanoseconds;

use crate::log_view::LocalLogs;
use crate::prometheus::PrometheusClient;
use alerts::AlertSources;
use anyhow::{Context, Result, anyhow, ensure};
use axum::Router;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::get;
use connect::tls::TlsTable;
use jiff::Timestamp;
use lines::{LogQuery, LogReaders};
use runtime::tls_config::TlsConfig;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// The maximum number of concurrent log reads. Further requests wait.
const CONCURRENT_READS_MAX: usize = 4;
const STYLESHEET: &str = include_str!("style.css");
/// Pages run no scripts and load only their own stylesheet.
const CONTENT_SECURITY_POLICY: HeaderValue = HeaderValue::from_static(
    "default-src 'none'; style-src 'self'; frame-ancestors 'none'; base-uri 'none'; form-action 'none'",
);

/// The configuration that `shanraq cluster render` writes.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// The host's name in the topology.
    pub host: String,
    /// The host's log directory.
    logs: PathBuf,
    /// Address and port.
    pub listen: SocketAddr,
    /// Allows plaintext beyond loopback, for a network that is private to the cluster. Default: false.
    #[serde(default)]
    pub plain_network: bool,
    /// The data sources for alert pages. Set only on a monitoring host.
    pub alerts: Option<AlertsConfig>,
    /// The credentials for a Prometheus and Alertmanagers outside the cluster.
    pub monitoring_access: Option<topology::MonitoringAccess>,
    /// Where incidents and the planner's history are stored.
    pub directory: Option<PathBuf>,
    /// Set only on a monitoring host.
    pub incidents: Option<crate::incident_service::Config>,
    /// The feed of releases and advisories, if this host reads it.
    pub updates: Option<topology::UpdateFeed>,
    /// Set only on the planner's host.
    pub autoscale: Option<crate::scaling::Config>,
    /// The URL of the planner, if it runs on another host.
    pub planner: Option<String>,
    /// The server's certificates. Without them, traffic is unencrypted.
    pub tls: Option<TlsTable>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AlertsConfig {
    /// The Prometheus server that evaluates the alerts: `http://host:port` or `https://host:port`.
    pub prometheus: String,
    /// The `host:port` of each host's log reader.
    hosts: BTreeMap<String, String>,
}

/// State shared by all requests.
struct ReaderState {
    local_logs: LocalLogs,
    alerts: Option<AlertSources>,
    permits: Semaphore,
}

/// The query parameters that select a page's time, host and service.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PageParams {
    /// Seconds since 1970. Default: now.
    at: Option<i64>,
    /// The host. Empty or absent matches any.
    #[serde(default)]
    host: String,
    /// The Prometheus job. Empty or absent matches any.
    #[serde(default)]
    job: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct AlertListParams {
    /// Whether to omit resolved alerts.
    firing: bool,
}

/// An error, rendered as an HTML page.
struct ErrorPage(StatusCode, String);

impl IntoResponse for ErrorPage {
    fn into_response(self) -> Response {
        (self.0, Html(pages::error_page(&self.1))).into_response()
    }
}

impl From<anyhow::Error> for ErrorPage {
    fn from(error: anyhow::Error) -> Self {
        Self(StatusCode::BAD_GATEWAY, format!("{error:#}"))
    }
}

type PageResult = Result<Response, ErrorPage>;

/// Builds the router for a host's lines and, on a monitoring host, the alert pages. `reads_journal` adds the
/// systemd journal to the log files.
pub fn router(config: &Config, tls_config: &TlsConfig, reads_journal: bool) -> Result<Router> {
    let alerts = config.alerts.as_ref().map(|alerts| {
        let prometheus = PrometheusClient::new(
            "alerts.prometheus",
            &alerts.prometheus,
            &tls_config.outbound_tls(),
        )?
        .with_access(config.monitoring_access.as_ref());
        let log_readers = LogReaders::new(&alerts.hosts, &tls_config.outbound_tls())?;
        anyhow::Ok(AlertSources {
            prometheus,
            log_readers,
        })
    });
    let state = Arc::new(ReaderState {
        local_logs: LocalLogs {
            host: config.host.clone(),
            directory: config.logs.clone(),
            reads_journal,
        },
        alerts: alerts.transpose()?,
        permits: Semaphore::new(CONCURRENT_READS_MAX),
    });
    let mut router = Router::new()
        .route("/lines", get(local_lines))
        .route("/volume", get(local_volume));
    if state.alerts.is_some() {
        router = router
            .route("/", get(recent_alerts_page))
            .route("/alerts", get(recent_alerts_page))
            .route("/alerts/{name}", get(alert_details))
            .route("/traces/{id}", get(trace_page))
            .route("/style.css", get(stylesheet))
            .route("/api/alerts", get(alerts_json))
            .route("/api/alerts/{name}", get(alert_details_json))
            .route("/api/lines", get(lines_json))
            .route("/api/volume", get(volume_json));
    }
    Ok(router.with_state(state))
}

async fn stylesheet() -> Response {
    ([(header::CONTENT_TYPE, "text/css")], STYLESHEET).into_response()
}

/// Runs a job that reads files or waits for other hosts on the blocking pool, with limited concurrency.
async fn run_blocking<T: Send + 'static>(
    state: Arc<ReaderState>,
    job: impl FnOnce(&ReaderState) -> Result<T> + Send + 'static,
) -> Result<T> {
    let _permit = state
        .permits
        .acquire()
        .await
        .context("the semaphore was closed")?;
    let worker_state = state.clone();
    tokio::task::spawn_blocking(move || job(&worker_state)).await?
}

async fn local_lines(State(state): State<Arc<ReaderState>>, Query(query): Query<LogQuery>) -> PageResult {
    let bad_request = |problem| ErrorPage(StatusCode::BAD_REQUEST, problem);
    let query = query.check().map_err(bad_request)?;
    let text = run_blocking(state, move |state| lines::read_local(&state.local_logs, &query)).await?;
    Ok(([(header::CONTENT_TYPE, "application/x-ndjson")], text).into_response())
}

async fn local_volume(State(state): State<Arc<ReaderState>>, Query(query): Query<LogQuery>) -> PageResult {
    let query = query
        .check()
        .map_err(|problem| ErrorPage(StatusCode::BAD_REQUEST, problem))?;
    let counts = run_blocking(state, move |state| volume::count_local(&state.local_logs, &query)).await?;
    Ok(axum::Json(counts).into_response())
}

fn html_response(text: String) -> Response {
    (
        [(header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY)],
        Html(text),
    )
        .into_response()
}

async fn render_alert_page(
    state: Arc<ReaderState>,
    render: impl FnOnce(&AlertSources) -> Result<String> + Send + 'static,
) -> PageResult {
    let text = run_blocking(state, move |state| {
        render(state.alerts.as_ref().context("this is not a monitoring host")?)
    });
    Ok(html_response(text.await?))
}

async fn recent_alerts_page(State(state): State<Arc<ReaderState>>) -> PageResult {
    render_alert_page(state, |alerts| {
        Ok(pages::recent_alerts(&alerts.recent_alerts(Timestamp::now())?))
    })
    .await
}

async fn alert_details(
    State(state): State<Arc<ReaderState>>,
    Path(name): Path<String>,
    Query(params): Query<PageParams>,
) -> PageResult {
    let at = params.timestamp()?;
    render_alert_page(state, move |alerts| {
        Ok(pages::alert_details(&alerts.details(
            &name,
            &params.host,
            &params.job,
            at,
        )?))
    })
    .await
}

async fn trace_page(
    State(state): State<Arc<ReaderState>>,
    Path(id): Path<String>,
    Query(params): Query<PageParams>,
) -> PageResult {
    let at = params.timestamp()?;
    let query = LogQuery::for_trace(&id, at).check();
    let query = query.map_err(|problem| ErrorPage(StatusCode::BAD_REQUEST, problem))?;
    render_alert_page(state, move |alerts| {
        Ok(pages::trace_page(
            &id,
            &alerts.log_readers.collect_lines(&query, &[]),
        ))
    })
    .await
}

/// Responds with a JSON document, or with the error as plain text.
async fn render_json<T: Serialize>(
    state: Arc<ReaderState>,
    read: impl FnOnce(&AlertSources) -> Result<T> + Send + 'static,
) -> Response {
    let json = run_blocking(state, move |state| {
        let document = read(state.alerts.as_ref().context("this is not a monitoring host")?)?;
        Ok(serde_json::to_vec(&document)?)
    });
    match json.await {
        Ok(json) => ([(header::CONTENT_TYPE, "application/json")], json).into_response(),
        Err(error) => (StatusCode::BAD_GATEWAY, format!("{error:#}")).into_response(),
    }
}

async fn alerts_json(
    State(state): State<Arc<ReaderState>>,
    Query(params): Query<AlertListParams>,
) -> Response {
    render_json(state, move |sources| {
        Ok(json::alert_list(match params.firing {
            true => sources.firing_alerts(Timestamp::now())?,
            false => sources.recent_alerts(Timestamp::now())?,
        }))
    })
    .await
}

async fn alert_details_json(
    State(state): State<Arc<ReaderState>>,
    Path(name): Path<String>,
    Query(params): Query<PageParams>,
) -> PageResult {
    let at = params.timestamp()?;
    let read = move |sources: &AlertSources| {
        Ok(json::alert_context(sources.details(
            &name,
            &params.host,
            &params.job,
            at,
        )?))
    };
    Ok(render_json(state, read).await)
}

/// Does not use Prometheus, so that logs stay readable while it is down.
async fn lines_json(State(state): State<Arc<ReaderState>>, Query(query): Query<LogQuery>) -> Response {
    let Some(sources) = &state.alerts else {
        return StatusCode::NOT_FOUND.into_response();
    };
    match sources.log_readers.check(LogQuery {
        newest: true,
        ..query
    }) {
        Ok(query) => {
            render_json(state, move |sources| {
                Ok(json::newest_lines(sources.log_readers.collect_lines(&query, &[])))
            })
            .await
        }
        Err(problem) => (StatusCode::BAD_REQUEST, problem).into_response(),
    }
}

async fn volume_json(State(state): State<Arc<ReaderState>>, Query(query): Query<LogQuery>) -> Response {
    render_json(state, move |sources| {
        volume::collect(&sources.log_readers, &query)
    })
    .await
}

impl PageParams {
    fn timestamp(&self) -> Result<Timestamp, ErrorPage> {
        let now = Timestamp::now();
        let timestamp = self.at.map_or(Ok(now), Timestamp::from_second);
        timestamp
            .map(|timestamp| timestamp.min(now))
            .map_err(|_| ErrorPage(StatusCode::BAD_REQUEST, "at: is not a valid timestamp".to_owned()))
    }
}

/// Accepts only names that are safe to embed in PromQL.
fn require_safe_label(field: &str, text: &str) -> Result<()> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    ensure!(
        text.len() <= 128 && text.chars().all(is_plain),
        anyhow!("{field}: must be at most 128 letters, digits, '-', '_' or '.'")
    );
    Ok(())
}
