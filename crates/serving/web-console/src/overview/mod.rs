//! The overview, which is the console's first page. It shows each panel that the visitor may read, and each
//! panel fails on its own.

mod activity;
mod books;
mod health;
mod work;

use crate::layout::{HOME, NavItem};
use crate::operations::{hosts, read_promptly};
use crate::problem::Problem;
use crate::routing::get;
use crate::ui;
use crate::visitor::Visitor;
use axum::Router;
use axum::response::Response;
use maud::{Html, html};
use serde_json::Value;

/// Serves the polled panels alone, because the ledgers' totals are too expensive to poll.
const LIVE: &str = "/console/live";

pub(crate) const NAVIGATION: &[NavItem] = &[NavItem {
    label: "overview",
    href: HOME,
    operation: "me",
}];

pub(crate) fn routes() -> Router {
    Router::new().route(HOME, get(show)).route(LIVE, get(show_live))
}

/// The result of a read, or `None` if the visitor may not make it.
type Reading = Option<Result<Value, Problem>>;

/// What the polled panels show.
struct Readings {
    ready: Reading,
    checks: Reading,
    status: Reading,
    map: Reading,
    shards: Reading,
    alerts: Reading,
    backups: Reading,
    activity: Reading,
}

impl Readings {
    async fn take(v: &Visitor) -> Self {
        let read = |operation: &'static str, path: &'static str| async move {
            match v.can(operation) {
                true => Some(read_promptly(v, path).await),
                false => None,
            }
        };
        // The list needs the writer, so a ledger without shards does not ask for it.
        let read_shards = async {
            let placement = read_promptly(v, "/v1/placement").await;
            if placement.is_ok_and(|it| it["shards"][1].is_null()) {
                return None;
            }
            read("listShards", "/v1/shards").await
        };
        let (ready, checks, status, map, shards, alerts, backups, activity) = tokio::join!(
            read("ready", "/readyz"),
            read("deepHealth", "/healthz/deep"),
            read("status", "/status"),
            read("getClusterMap", "/cluster/map"),
            read_shards,
            read("listAlerts", "/cluster/alerts?firing=true"),
            read("getBackups", "/v1/backups"),
            read("getActivity", "/v1/activity"),
        );
        Self {
            ready,
            checks,
            status,
            map,
            shards,
            // A node without a monitoring host has no alerts.
            alerts: alerts.filter(|alerts| !alerts.as_ref().is_err_and(Problem::is_not_found)),
            backups,
            activity,
        }
    }
}

async fn show(v: Visitor) -> Response {
    let (readings, waiting, ledgers, transfers) = tokio::join!(
        Readings::take(&v),
        work::panel(&v),
        books::ledgers(&v),
        books::latest_transfers(&v)
    );
    page(&v, &readings, &waiting, &ledgers, &transfers)
}

async fn show_live(v: Visitor) -> Response {
    let (readings, transfers) = tokio::join!(Readings::take(&v), books::latest_transfers(&v));
    page(&v, &readings, &html! {}, &html! {}, &transfers)
}

fn page(v: &Visitor, readings: &Readings, waiting: &Html, ledgers: &Html, transfers: &Html) -> Response {
    let findings = health::findings(v, readings);
    let content = html! {
        (waiting)
        div.stack id="health" data-poll=(LIVE) {
            (health::headline(v, readings, &findings))
            @if let Some(activity) = &readings.activity { (activity::figures(v, activity.as_ref())) }
        }
        div.columns {
            @if readings.map.is_some() {
                div.fill id="attention" data-poll=(LIVE) { (health::attention(v, &findings)) }
            }
            (ledgers)
        }
        @if !ui::is_empty(transfers) { div id="latest" data-poll=(LIVE) { (transfers) } }
        @if let Some(map) = &readings.map {
            @let link = html! { a href="/console/cluster" { (t!(v, "ops-cluster")) } };
            div id="hosts" data-poll=(LIVE) { (ui::card_with(&t!(v, "ops-hosts"), link, hosts(v, map.as_ref()))) }
        }
    };
    v.page(&t!(v, "overview"), content)
}
