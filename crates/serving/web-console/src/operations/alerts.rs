//! The alerts of the last day, and the context of one alert.

use super::logs::{line_table, monitored_page, request_table};
use crate::json::Json as _;
use crate::layout::PageResult;
use crate::params::{Params, encode, url};
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use axum::extract::Path;
use maud::{Html, html};
use serde_json::Value;

pub(crate) const PATH: &str = "/console/alerts";

pub(super) async fn list(v: Visitor) -> PageResult {
    let list = v.get("/cluster/alerts").await;
    monitored_page(&v, &t!(v, "alerts"), list, |list| {
        let body = match list.list("alerts") {
            [] => ui::empty(&t!(v, "alerts-none"), html! {}),
            alerts => alert_table(&v, alerts),
        };
        html! { div id="alerts" data-poll { (ui::card(&t!(v, "alerts-last-day"), body)) } }
    })
}

pub(super) async fn show(v: Visitor, Path(name): Path<String>, query: Params) -> PageResult {
    let path = format!("/cluster/alerts/{}", encode(&name));
    let context = v
        .get(&url(
            &path,
            &[("at", query.get("at")), ("host", query.get("host"))],
        ))
        .await;
    monitored_page(&v, &name, context, |context| {
        if context["started"].is_null() {
            return ui::notice(Tone::Neutral, t!(v, "alerts-not-fired"));
        }
        html! {
            (summary(&v, context))
            @if !context.list("events").is_empty() {
                (ui::card(&t!(v, "alerts-events"), event_table(&v, context.list("events"))))
            }
            @if !context.list("other_alerts").is_empty() {
                (ui::card(&t!(v, "alerts-others"), alert_table(&v, context.list("other_alerts"))))
            }
            (ui::card(&t!(v, "traces-slow"), request_table(&v, context.list("slow_requests").iter())))
            (ui::card(&t!(v, "alerts-logs"), line_table(&v, &context["logs"], false)))
        }
    })
}

/// The address of the page about an alert's latest occurrence.
pub(crate) fn link(alert: &Value) -> String {
    let path = format!("{PATH}/{}", encode(alert.text("name")));
    url(
        &path,
        &[("at", alert.text("last_seen")), ("host", alert.text("host"))],
    )
}

fn alert_table(v: &Visitor, alerts: &[Value]) -> Html {
    let head = html! {
        th { (t!(v, "alerts-alert")) }
        th { (t!(v, "alerts-severity")) }
        th.secondary { (t!(v, "logs-host")) }
        th.number { (t!(v, "alerts-last-seen")) }
    };
    let rows = html! {
        @for alert in alerts {
            tr {
                td { a href=(link(alert)) { bdi { (alert.text("name")) } } }
                td { (severity(v, alert.text("severity"))) }
                td.secondary { (alert.text("host")) }
                td.number {
                    @if alert["firing"] == true { strong { (t!(v, "alerts-firing")) } }
                    @else { (v.time(alert.number("last_seen"))) }
                }
            }
        }
    };
    ui::table(&t!(v, "alerts"), head, rows)
}

pub(super) fn severity(v: &Visitor, name: &str) -> Html {
    match name {
        "page" => ui::badge(Tone::Bad, &t!(v, "alerts-page")),
        "ticket" => ui::badge(Tone::Warn, &t!(v, "alerts-ticket")),
        "notice" => ui::badge(Tone::Neutral, &t!(v, "alerts-notice")),
        other => ui::badge(Tone::Neutral, other),
    }
}

fn summary(v: &Visitor, context: &Value) -> Html {
    let runbook = context.text("runbook");
    let is_url = runbook.starts_with("https://") || runbook.starts_with("http://");
    let resolved = match context["resolved"].is_null() {
        true => ui::badge(Tone::Bad, &t!(v, "alerts-firing")),
        false => v.precise_time(context.number("resolved")),
    };
    let rows = [
        (
            t!(v, "alerts-cause"),
            html! { @if let Some(cause) = context["likely_cause"].as_str() { strong lang="en" { (cause) } } },
        ),
        (t!(v, "alerts-started"), v.precise_time(context.number("started"))),
        (t!(v, "alerts-resolved"), resolved),
        (
            t!(v, "alerts-runbook"),
            html! { @if is_url { a href=(runbook) { (runbook) } } @else { (runbook) } },
        ),
    ];
    html! {
        section.card {
            @for text in context.list("summaries").iter().filter_map(Value::as_str) { p lang="en" { (text) } }
            (ui::facts(&rows))
        }
    }
}

fn event_table(v: &Visitor, events: &[Value]) -> Html {
    let head = html! { th { (t!(v, "alerts-event")) } th.number { (t!(v, "ops-time")) } };
    let rows = html! {
        @for event in events {
            tr {
                td lang="en" { (event.text("description")) }
                td.number {
                    @if event["time"].is_null() { (t!(v, "alerts-earlier")) }
                    @else { (v.precise_time(event.number("time"))) }
                }
            }
        }
    };
    ui::table(&t!(v, "alerts-events"), head, rows)
}
