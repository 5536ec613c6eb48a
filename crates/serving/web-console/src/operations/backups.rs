//! The archive's lag, the base backups, and restore drills.

use super::confirmation::Confirmation;
use super::{bytes, decimal, promptly, read_promptly, shards};
use crate::json::Json as _;
use crate::layout::{PageResult, redirect};
use crate::params::Params;
use crate::problem::Problem;
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use axum::http::Method;
use maud::{Html, html};
use serde_json::Value;

pub(super) const PATH: &str = "/console/backups";
const API: &str = "/v1/backups";
const ROWS_MAX: usize = 30;
/// Uploads normally lag by about a second.
const LAG_MAX_S: f64 = 60.0;

pub(crate) fn is_archive_late(archive: &Value) -> bool {
    archive["lag_seconds"].as_f64().is_some_and(|lag| lag > LAG_MAX_S)
}

/// The backups of each shard, in order. Each read fails on its own.
pub(crate) async fn read_all(v: &Visitor) -> Result<Vec<Result<Value, Problem>>, Problem> {
    let count = promptly(shards::count(v)).await?;
    Ok(futures::future::join_all((0..count).map(|shard| read_shard(v, shard))).await)
}

async fn read_shard(v: &Visitor, shard: usize) -> Result<Value, Problem> {
    match shard {
        0 => read_promptly(v, API).await,
        _ => promptly(v.on_shard(shard, Method::GET, API)).await,
    }
}

/// Starts a drill on every shard that can run one, and returns the first refusal.
pub(crate) async fn start_drills(v: &Visitor) -> Result<Value, Problem> {
    let mut outcome = Ok(Value::Null);
    for shard in 0..shards::count(v).await? {
        let started = v.on_shard(shard, Method::POST, "/v1/backups/drills").await;
        outcome = outcome.and(started);
    }
    outcome
}

pub(super) async fn show(v: Visitor) -> PageResult {
    v.require("getBackups")?;
    let readings = read_all(&v).await?;
    let content = html! {
        div.stack id="backups" data-poll {
            @for (shard, reading) in readings.iter().enumerate() {
                @if readings.len() > 1 { h2 { (shards::name(&v, shard)) } }
                (panels(&v, reading))
            }
        }
    };
    Ok(v.page(&t!(v, "ops-backups"), content))
}

fn panels(v: &Visitor, reading: &Result<Value, Problem>) -> Html {
    match reading {
        Err(problem) => html! { section.card { (ui::failed(v, problem)) } },
        Ok(backups) if backups["archive"].is_null() => html! {
            section.card {
                (ui::empty(&t!(v, "ops-no-archive"), html! {
                    p.muted { (t!(v, "ops-no-archive-hint")) }
                    pre.snippet { "[archive]\nurl = \"s3://bucket/path\"" }
                }))
            }
        },
        Ok(backups) => html! { (figures(v, backups)) (drills(v, backups)) (base_backups(v, backups)) },
    }
}

fn figures(v: &Visitor, backups: &Value) -> Html {
    let archive = &backups["archive"];
    let note = |key: &str| html! { p.muted { (t!(v, key)) } };
    let lag = decimal(v, &archive["lag_seconds"], 1);
    html! {
        @if is_archive_late(archive) { (ui::notice(Tone::Warn, t!(v, "overview-archive-late", seconds = lag.as_str()))) }
        @if archive.number("bundle_missing_keys") > 0 {
            (ui::notice(Tone::Warn, html! { (t!(v, "ops-bundle-incomplete")) " " code { "shanraq backup bundle" } }))
        }
        div.grid {
            (ui::stat(&t!(v, "ops-archive-lag"), &lag, &t!(v, "ops-second-unit"), note("ops-archive-lag-note")))
            (ui::stat(&t!(v, "ops-archived"), &v.count(archive.number("height")), "", note("ops-archived-note")))
        }
    }
}

fn drills(v: &Visitor, backups: &Value) -> Html {
    let start = html! {
        @if backups["drill_running"] == true {
            (ui::badge(Tone::Neutral, &t!(v, "ops-drill-running")))
        } @else if v.can("startDrill") {
            (ui::form(v, PATH, html! { button { (t!(v, "ops-start-drill")) } }))
        }
    };
    let head = html! {
        th { (t!(v, "ops-time")) }
        th { (t!(v, "ops-result")) }
        th.number.secondary { (t!(v, "ops-last-block")) }
        th.number { (t!(v, "ops-duration")) }
    };
    let rows = html! {
        @for drill in backups.list("drills").iter().take(ROWS_MAX) {
            tr {
                td { (v.time(drill.number("time"))) }
                td {
                    @if drill["passed"] == true { (ui::badge(Tone::Good, &t!(v, "ops-passed"))) } @else {
                        (ui::badge(Tone::Bad, &t!(v, "ops-failed"))) " " span.muted lang="en" { (drill.text("problem")) }
                    }
                }
                td.number.secondary { @if !drill["height"].is_null() { (v.count(drill.number("height"))) } }
                td.number { (t!(v, "ops-seconds", seconds = decimal(v, &drill["seconds"], 1))) }
            }
        }
    };
    let body = match (backups["drills_problem"].as_str(), backups.list("drills")) {
        (Some(problem), _) => ui::empty(&t!(v, "problem-other"), html! { p.muted lang="en" { (problem) } }),
        (None, []) => ui::empty(
            &t!(v, "ops-no-drills"),
            html! { p.muted { (t!(v, "ops-drill-hint")) } },
        ),
        (None, _) => ui::table(&t!(v, "ops-drills"), head, rows),
    };
    ui::card_with(&t!(v, "ops-drills"), start, body)
}

fn base_backups(v: &Visitor, backups: &Value) -> Html {
    let head = html! {
        th { (t!(v, "ops-time")) }
        th.secondary { (t!(v, "ops-names")) }
        th.number { (t!(v, "ops-last-block")) }
        th.number { (t!(v, "ops-size")) }
    };
    let rows = html! {
        @for backup in backups.list("base_backups").iter().take(ROWS_MAX) {
            tr {
                td { (v.time(backup.number("time"))) }
                td.secondary {
                    @for name in backup.list("names").iter().filter_map(Value::as_str) { (ui::badge(Tone::Neutral, name)) " " }
                }
                td.number { (v.count(backup.number("height"))) }
                td.number { (bytes(v, backup.number("bytes"))) }
            }
        }
    };
    let body = match backups.list("base_backups") {
        [] => ui::empty(
            &t!(v, "ops-no-base-backups"),
            html! { p.muted { (t!(v, "ops-base-backup-hint")) } },
        ),
        _ => ui::table(&t!(v, "ops-base-backups"), head, rows),
    };
    ui::card(&t!(v, "ops-base-backups"), body)
}

pub(super) async fn start_drill(v: Visitor, form: Params) -> PageResult {
    v.require("startDrill")?;
    let confirmation = Confirmation {
        question: t!(v, "ops-drill-question"),
        consequence: t!(v, "ops-drill-consequence"),
        verb: t!(v, "ops-start-drill"),
        action: PATH,
        back: PATH,
    };
    if let Some(page) = confirmation.ask(&v, &form) {
        return Ok(page);
    }
    start_drills(&v).await?;
    Ok(redirect(PATH))
}
