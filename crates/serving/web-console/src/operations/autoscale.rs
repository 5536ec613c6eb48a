//! The read load with its forecast, the readers, and the planner's decisions.

use super::decimal;
use super::logs::monitored_page;
use crate::json::Json as _;
use crate::layout::PageResult;
use crate::ui::{self, Line, TimeChart, Tone};
use crate::visitor::Visitor;
use maud::{Html, html};
use serde_json::Value;

pub(super) const PATH: &str = "/console/autoscale";
const DAY_NS: u128 = 86_400_000_000_000;

pub(super) async fn show(v: Visitor) -> PageResult {
    let state = v.get("/cluster/autoscale").await;
    monitored_page(&v, &t!(v, "autoscale"), state, |state| {
        let planner = &state["planner"];
        if planner.is_null() {
            return html! { section.card { (ui::empty(&t!(v, "autoscale-off"), html! { p.muted { (t!(v, "autoscale-off-hint")) } })) } };
        }
        let forecast = ui::badge(
            Tone::Neutral,
            &t!(
                v,
                &format!("autoscale-forecast-{}", planner.text("forecast_status"))
            ),
        );
        html! {
            div.stack id="autoscale" data-poll {
                (summary(&v, planner))
                (ui::card_with(&t!(v, "autoscale-chart"), forecast, chart(&v, planner)))
                (ui::card(&t!(v, "autoscale-decisions"), log_table(&v, planner.list("log"))))
            }
        }
    })
}

fn count(v: &Visitor, value: &Value) -> String {
    match value.is_number() {
        true => decimal(v, value, 0),
        false => "–".to_owned(),
    }
}

fn summary(v: &Visitor, planner: &Value) -> Html {
    let (decision, plan) = (&planner["decision"], &planner["decision"]["plan"]);
    let readers = html! {
        @for reader in planner.list("readers") {
            @let tone = match reader.text("state") { "serving" => Tone::Good, "failed" => Tone::Bad, _ => Tone::Neutral };
            p { (reader.text("name")) " " (ui::badge(tone, &t!(v, &format!("autoscale-reader-{}", reader.text("state"))))) }
        }
    };
    let cost = html! {
        p.muted { (t!(v, "autoscale-projected", amount = decimal(v, &planner["projected_month_cost"], 2))) }
        @if planner["monthly_budget"].is_number() { p.muted { (t!(v, "autoscale-budget", amount = decimal(v, &planner["monthly_budget"], 2))) } }
    };
    let capacity = html! { p.muted { (t!(v, "autoscale-capacity")) ": " (count(v, &planner["capacity"])) } };
    let tone = if plan.list("flags").is_empty() {
        Tone::Neutral
    } else {
        Tone::Warn
    };
    html! {
        (ui::notice(tone, html! {
            p lang="en" { (decision.text("explanation")) }
            @if planner["mode"] == "observe" { p { (t!(v, "autoscale-observing")) } }
        }))
        div.grid {
            (ui::stat(&t!(v, "autoscale-load"), &count(v, &plan["load"]), &t!(v, "autoscale-unit"), capacity))
            (ui::stat(&t!(v, "autoscale-desired"), &count(v, &plan["desired_readers"]), "", readers))
            (ui::stat(&t!(v, "autoscale-cost"), &decimal(v, &planner["month_cost"], 2), "", cost))
        }
    }
}

/// The last 24 hours and the next 24.
fn chart(v: &Visitor, planner: &Value) -> Html {
    let start = planner["decision"].number("time").saturating_sub(DAY_NS);
    let line = |style, label, list: &str, field: &str| {
        let point = |it: &Value| {
            Some((
                it.number("time").saturating_sub(start) as f64 / (2 * DAY_NS) as f64,
                it[field].as_f64()?,
            ))
        };
        Line {
            label,
            style,
            points: planner.list(list).iter().filter_map(point).collect(),
        }
    };
    let lines = [
        line(0, t!(v, "autoscale-load"), "past", "load"),
        line(1, t!(v, "autoscale-capacity"), "past", "capacity"),
        line(2, t!(v, "autoscale-forecast"), "forecast", "load"),
        line(3, t!(v, "autoscale-upper-bound"), "forecast", "upper_bound"),
    ];
    html! {
        (TimeChart {
            label: &t!(v, "autoscale-chart"),
            lines: &lines,
            x_labels: &[t!(v, "autoscale-day-ago"), t!(v, "autoscale-now"), t!(v, "autoscale-day-ahead")],
            format: &|value| count(v, &value.into()),
        })
    }
}

fn log_table(v: &Visitor, entries: &[Value]) -> Html {
    let columns = [
        ("load_readers", t!(v, "autoscale-by-load")),
        ("forecast_readers", t!(v, "autoscale-by-forecast")),
        ("latency_readers", t!(v, "autoscale-by-latency")),
    ];
    let head = html! {
        th { (t!(v, "ops-time")) }
        th { (t!(v, "autoscale-decision")) }
        @for (_, label) in &columns { th.number.secondary { (label) } }
    };
    let rows = html! {
        @for entry in entries {
            tr {
                td { (v.precise_time(entry.number("time"))) }
                td lang="en" { (entry.text("explanation")) }
                @for (field, _) in &columns { td.number.secondary { @if entry["plan"].is_object() { (count(v, &entry["plan"][field])) } } }
            }
        }
    };
    ui::table(&t!(v, "autoscale-decisions"), head, rows)
}
