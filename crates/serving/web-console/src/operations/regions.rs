//! The region map on the cluster page, and the past changes of the home region.

use super::decimal;
use crate::json::Json as _;
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use maud::{Html, html};
use serde_json::Value;

/// Renders the response of `/cluster/regions`. It is empty without regions.
pub(super) fn card(v: &Visitor, map: &Value) -> Html {
    let (regions, state) = (map.list("regions"), &map["state"]);
    if regions.is_empty() {
        return html! {};
    }
    let warnings = [
        (state.is_null(), "ops-regions-unknown"),
        (state["pairing"] == "alone", "ops-regions-alone"),
        (state["degrading_allowed"] == true, "ops-regions-degraded"),
        (state["failover_paused"] == true, "ops-regions-paused"),
    ];
    let content = html! {
        @for (_, key) in warnings.iter().filter(|(applies, _)| *applies) { (ui::notice(Tone::Warn, t!(v, key))) }
        ul.hosts { @for region in regions { (tile(v, region, state)) } }
        @if !map.list("failovers").is_empty() { (failover_table(v, map.list("failovers"))) }
    };
    html! { div id="regions" data-poll { (ui::card(&t!(v, "ops-regions"), content)) } }
}

fn tile(v: &Visitor, region: &Value, state: &Value) -> Html {
    let (role, is_deposed) = (region.text("role"), region["deposed"] == true);
    let name = t!(v, &format!("ops-region-{role}"));
    let badge = match role {
        _ if is_deposed => ui::badge(Tone::Bad, &t!(v, "ops-region-deposed")),
        "home" => ui::badge(Tone::Good, &name),
        _ => html! { (name) },
    };
    let lag = match role {
        "home" | "witness" => &Value::Null,
        _ if region["own"] == true => &state["staleness_seconds"],
        "partner" => &state["lag_seconds"],
        _ => &Value::Null,
    };
    let lag = html! { @if !lag.is_null() { (t!(v, "ops-seconds", seconds = decimal(v, lag, 2))) } };
    html! {
        li.down[is_deposed] {
            h3 { (region.text("name")) }
            (ui::facts(&[(t!(v, "ops-region-role"), badge), (t!(v, "ops-replica-lag"), lag)]))
        }
    }
}

fn failover_table(v: &Visitor, failovers: &[Value]) -> Html {
    let head = html! {
        th { (t!(v, "ops-time")) }
        th { (t!(v, "ops-region-new-home")) }
        th { (t!(v, "ops-cause")) }
        th.number { (t!(v, "ops-result")) }
    };
    let rows = html! {
        @for failover in failovers {
            @let gap = &failover["gap"];
            @let (tone, outcome) = match failover["validated"].as_bool() {
                None => (Tone::Neutral, "ops-outcome-open"),
                Some(false) => (Tone::Bad, "ops-outcome-failed"),
                Some(true) if gap.is_object() && gap["closed_because"].is_null() => (Tone::Warn, "ops-region-gap-open"),
                Some(true) => (Tone::Good, "ops-outcome-completed"),
            };
            tr {
                td { (v.time(failover.number("time"))) }
                td { (failover.text("to")) }
                td {
                    (t!(v, &format!("ops-region-{}", failover.text("kind"))))
                    @if let Some(note) = gap["closed_because"].as_str() { p.muted { (note) } }
                }
                td.number { (ui::badge(tone, &t!(v, outcome))) }
            }
        }
    };
    ui::table(&t!(v, "ops-region-moves"), head, rows)
}
