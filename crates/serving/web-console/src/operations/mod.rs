//! Operations pages: the cluster, incidents, alerts, logs and traces, autoscaling, backups and drills, and the live settings.

pub(crate) mod alerts;
mod autoscale;
pub(crate) mod backups;
mod cluster;
pub(crate) mod confirmation;
mod incidents;
mod log_volume;
mod logs;
mod regions;
mod settings;
pub(crate) mod shards;

pub(crate) use backups::is_archive_late;
pub(crate) use cluster::hosts;

use crate::layout::NavItem;
use crate::problem::Problem;
use crate::routing::{get, post};
use crate::visitor::Visitor;
use axum::Router;
use axum::http::StatusCode;
use serde_json::{Value, json};
use std::time::Duration;

/// These pages matter most when something hangs, so no panel may hold up the others for longer.
const PANEL_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) const NAVIGATION: &[NavItem] = &[
    NavItem {
        label: "ops-cluster",
        href: cluster::PATH,
        operation: "getClusterMap",
    },
    NavItem {
        label: "incidents",
        href: incidents::PATH,
        operation: "listIncidents",
    },
    NavItem {
        label: "alerts",
        href: alerts::PATH,
        operation: "listAlerts",
    },
    NavItem {
        label: "logs",
        href: logs::LOGS,
        operation: "listLogLines",
    },
    NavItem {
        label: "traces",
        href: logs::TRACES,
        operation: "listLogLines",
    },
    NavItem {
        label: "autoscale",
        href: autoscale::PATH,
        operation: "getAutoscaling",
    },
    NavItem {
        label: "ops-backups",
        href: backups::PATH,
        operation: "getBackups",
    },
    NavItem {
        label: "ops-settings",
        href: settings::PATH,
        operation: "getSettingsHistory",
    },
];

pub(crate) fn routes() -> Router {
    Router::new()
        .route(cluster::PATH, get(cluster::show))
        .route(cluster::HANDOVER, post(cluster::hand_over))
        .route(incidents::PATH, get(incidents::list).merge(post(incidents::open)))
        .route(
            "/console/incidents/{id}",
            get(incidents::show).merge(post(incidents::take_step)),
        )
        .route("/console/incidents/{id}/review", get(incidents::download_review))
        .route(autoscale::PATH, get(autoscale::show))
        .route(log_volume::PATH, get(log_volume::show))
        .route(alerts::PATH, get(alerts::list))
        .route("/console/alerts/{name}", get(alerts::show))
        .route(logs::LOGS, get(logs::show_logs))
        .route(logs::TRACES, get(logs::show_traces))
        .route(
            backups::PATH,
            get(backups::show).merge(post(backups::start_drill)),
        )
        .route(settings::PATH, get(settings::show))
}

/// Reads the data of one panel, or gives up after a few seconds.
pub(crate) async fn read_promptly(v: &Visitor, path: &str) -> Result<Value, Problem> {
    promptly(v.get(path)).await
}

/// Gives up on a panel after a few seconds.
pub(crate) async fn promptly<T>(panel: impl Future<Output = Result<T, Problem>>) -> Result<T, Problem> {
    let timed_out = |_| Problem {
        status: StatusCode::GATEWAY_TIMEOUT,
        document: json!({ "code": "API-0012", "detail": "there was no answer in time" }),
    };
    tokio::time::timeout(PANEL_TIMEOUT, panel)
        .await
        .map_err(timed_out)?
}

/// Formats a measurement with this many decimals.
pub(crate) fn decimal(v: &Visitor, value: &Value, decimals: usize) -> String {
    let scaled = value.as_f64().unwrap_or(0.0) * 10_f64.powi(decimals as i32);
    v.amount(scaled.round() as u64, decimals)
}

/// Formats a number of seconds in the largest unit that it reaches twice. An absent one gives no text.
fn duration(v: &Visitor, seconds: &Value) -> String {
    let Some(seconds) = seconds.as_f64() else {
        return String::new();
    };
    let units = [
        (86_400.0, "unit-days"),
        (3_600.0, "unit-hours"),
        (60.0, "unit-minutes"),
    ];
    let (length, unit) = units
        .into_iter()
        .find(|(length, _)| seconds >= 2.0 * length)
        .unwrap_or((1.0, "unit-seconds"));
    format!(
        "{}\u{a0}{}",
        decimal(v, &(seconds / length).into(), 1),
        t!(v, unit)
    )
}

/// Formats a size with a binary prefix.
fn bytes(v: &Visitor, count: u128) -> String {
    let power = (count.max(1).ilog2() / 10).min(4);
    let unit = ["B", "KiB", "MiB", "GiB", "TiB"][power as usize];
    let value = count as f64 / 1024_f64.powi(power as i32);
    format!(
        "{}\u{a0}{unit}",
        decimal(v, &value.into(), usize::from(power > 0))
    )
}
