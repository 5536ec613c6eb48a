//! The logs of all hosts, slow and failed requests, and the trace of one request.

use super::decimal;
use crate::json::Json as _;
use crate::layout::PageResult;
use crate::params::{Params, url};
use crate::problem::Problem;
use crate::ui::{self, Field, Tone};
use crate::visitor::Visitor;
use jiff::Timestamp;
use maud::{Html, html};
use serde_json::Value;
use std::collections::HashMap;

pub(super) const LOGS: &str = "/console/logs";
pub(super) const TRACES: &str = "/console/traces";
const API: &str = "/cluster/logs";
const LEVELS: [&str; 4] = ["warn", "error", "info", "debug"];
/// The periods to choose from, in minutes. The first is the default.
const PERIODS: [(u32, &str); 4] = [
    (60, "logs-hour"),
    (5, "logs-minutes"),
    (360, "logs-hours"),
    (1_440, "logs-day"),
];
const MINUTE_NS: u128 = 60_000_000_000;
/// Fields of a slow request that a list of lines leaves to the request's own page.
const STAGE_SUFFIX: &str = "_ms";

/// A page whose data comes from a monitoring host. If there is none, the page says how to get one.
pub(super) fn monitored_page(
    v: &Visitor,
    title: &str,
    data: Result<Value, Problem>,
    render: impl FnOnce(&Value) -> Html,
) -> PageResult {
    let content = match data {
        Err(problem) if problem.is_not_found() => html! {
            section.card {
                (ui::empty(&t!(v, "logs-no-monitor"), html! {
                    p.muted { (t!(v, "logs-no-monitor-hint")) } pre { "shanraq cluster up" }
                }))
            }
        },
        data => render(&data?),
    };
    Ok(v.page(title, content))
}

/// The `since` and `until` parameters for the chosen period, which ends now unless the query has `until`.
pub(super) fn period(query: &Params) -> [String; 2] {
    let chosen = PERIODS
        .iter()
        .find(|(minutes, _)| query.get("minutes") == minutes.to_string());
    let length = u128::from(chosen.unwrap_or(&PERIODS[0]).0) * MINUTE_NS;
    let now = || Timestamp::now().as_nanosecond().unsigned_abs();
    let until = query.get("until").parse().unwrap_or_else(|_| now());
    [until.saturating_sub(length), until].map(|time: u128| time.to_string())
}

pub(super) fn period_field(v: &Visitor, query: &Params) -> Field {
    let options = PERIODS.map(|(minutes, key)| (minutes.to_string(), t!(v, key)));
    Field::new("minutes", t!(v, "logs-period"), query.get("minutes")).options(options)
}

pub(super) async fn show_logs(v: Visitor, query: Params) -> PageResult {
    let [since, until] = period(&query);
    let level = LEVELS.into_iter().find(|level| *level == query.get("level"));
    let filters = [
        ("level", level.unwrap_or(LEVELS[0])),
        ("host", query.get("host")),
        ("service", query.get("service")),
    ];
    let parameters = [&filters[..], &[("since", &since), ("until", &until)]].concat();
    let (logs, invalid) = read_unless_invalid(&v, &url(API, &parameters)).await;
    monitored_page(&v, &t!(v, "logs"), logs, |logs| {
        let older = logs["lines"][0].number("time").saturating_sub(1).to_string();
        let position = [("minutes", query.get("minutes")), ("until", &older)];
        let older = (logs["truncated"] == true).then(|| url(LOGS, &[&filters[..], &position].concat()));
        let newest =
            (!query.get("until").is_empty()).then(|| url(LOGS, &[&filters[..], &position[..1]].concat()));
        let levels = LEVELS.map(|level| (level, t!(v, &format!("logs-level-{level}"))));
        html! {
            form.card.form-card method="get" action=(LOGS) {
                div.field-row {
                    (period_field(&v, &query))
                    (Field::new("level", t!(v, "logs-level"), filters[0].1).options(levels))
                    (Field::new("host", t!(v, "logs-host"), filters[1].1))
                    (Field::new("service", t!(v, "logs-service"), filters[2].1))
                }
                p.actions {
                    button { (t!(v, "logs-show")) }
                    a.button href=(url(super::log_volume::PATH, &position[..1])) { (t!(v, "logs-volume")) }
                }
            }
            (invalid.unwrap_or_else(|| ui::card(&t!(v, "logs-newest-first"), html! {
                (line_table(&v, logs, true))
                (ui::pagination(&v, newest.as_deref(), older.as_deref()))
            })))
        }
    })
}

/// Reads log lines. An invalid filter gives no lines and a notice, so that the form stays on the page.
async fn read_unless_invalid(v: &Visitor, path: &str) -> (Result<Value, Problem>, Option<Html>) {
    match v.get(path).await {
        Err(problem) if problem.status == 400 => (Ok(Value::Null), Some(ui::problem_notice(v, &problem))),
        result => (result, None),
    }
}

/// Shows one request if the query has its `id`, and otherwise lists the slow and failed ones.
pub(super) async fn show_traces(v: Visitor, query: Params) -> PageResult {
    let [since, until] = period(&query);
    let id = query.get("id").to_lowercase();
    let selection = match id.is_empty() {
        true => [("level", "warn"), ("requests", "true")],
        false => [("level", "trace"), ("trace_id", &id)],
    };
    let parameters = [&selection[..], &[("since", &since), ("until", &until)]].concat();
    let (logs, invalid) = read_unless_invalid(&v, &url(API, &parameters)).await;
    monitored_page(&v, &t!(v, "traces"), logs, |logs| {
        let lines = logs.list("lines");
        html! {
            form.card.form-card method="get" action=(TRACES) {
                div.field-row {
                    (period_field(&v, &query))
                    (Field::new("id", t!(v, "traces-id"), &id).hint(t!(v, "traces-id-hint")))
                }
                p.actions { button { (t!(v, "logs-show")) } }
            }
            @if let Some(notice) = invalid { (notice) }
            @else if id.is_empty() {
                (ui::card(&t!(v, "traces-slow"), html! { (gaps(&v, logs)) (request_table(&v, lines.iter().rev())) }))
            } @else {
                @for line in lines.iter().filter(|line| line["took_ms"].is_number()) { (stage_card(&v, line)) }
                (ui::card(&t!(v, "traces-lines"), line_table(&v, logs, false)))
            }
        }
    })
}

/// A link to the request of a line, with a period that has the line in its middle.
fn trace_link(line: &Value, text: &str) -> Html {
    let until = line.number("time") + u128::from(PERIODS[0].0) * MINUTE_NS / 2;
    let href = url(
        TRACES,
        &[("id", line.text("trace_id")), ("until", &until.to_string())],
    );
    html! { a href=(href) { (text) } }
}

fn milliseconds(v: &Visitor, value: &Value) -> String {
    format!("{}\u{a0}{}", decimal(v, value, 1), t!(v, "overview-milliseconds"))
}

pub(super) fn request_table<'a>(v: &Visitor, lines: impl ExactSizeIterator<Item = &'a Value>) -> Html {
    if lines.len() == 0 {
        return ui::empty(&t!(v, "traces-none"), html! {});
    }
    let head = html! {
        th { (t!(v, "ops-time")) }
        th { (t!(v, "traces-request")) }
        th.secondary { (t!(v, "logs-host")) }
        th.secondary { (t!(v, "traces-waited-for")) }
        th.number { (t!(v, "ops-duration")) }
    };
    let rows = html! {
        @for line in lines {
            @let fields = &line["fields"];
            tr {
                td { (v.precise_time(line.number("time"))) }
                td {
                    bdi { (trace_link(line, fields["operation"].as_str().unwrap_or(line.text("trace_id")))) }
                    @if let Some(status) = fields["status"].as_str() { " " (ui::badge(Tone::Bad, &t!(v, "traces-failed", status = status))) }
                }
                td.secondary { (line.text("host")) }
                td.secondary lang="en" { (fields.text("waited_for")) }
                td.number { (milliseconds(v, &line["took_ms"])) }
            }
        }
    };
    ui::table(&t!(v, "traces-slow"), head, rows)
}

fn stage_card(v: &Visitor, line: &Value) -> Html {
    let title = t!(
        v,
        "traces-took",
        operation = line["fields"].text("operation"),
        duration = milliseconds(v, &line["took_ms"]),
        host = line.text("host")
    );
    let rows = line.list("stages").iter().map(|stage| {
        let bar = html! {
            span.stage {
                meter aria-label=(stage.text("name")) max=(line["took_ms"]) value=(stage["ms"]) {}
                span.number { (milliseconds(v, &stage["ms"])) }
            }
        };
        (stage.text("name").to_owned(), bar)
    });
    let waited_for =
        html! { @if let Some(text) = line["fields"]["waited_for"].as_str() { strong lang="en" { (text) } } };
    let rows: Vec<_> = [(t!(v, "traces-waited-for"), waited_for)]
        .into_iter()
        .chain(rows)
        .collect();
    ui::card(&title, ui::facts(&rows))
}

/// Says which lines are missing from a list.
pub(super) fn gaps(v: &Visitor, logs: &Value) -> Html {
    html! {
        @for (host, reason) in logs["unreadable_hosts"].as_object().into_iter().flatten() {
            (ui::notice(Tone::Warn, html! {
                p { (t!(v, "logs-unreadable", host = host.as_str())) }
                p.muted lang="en" { (reason.as_str().unwrap_or_default()) }
            }))
        }
        @if logs["truncated"] == true { p.muted { (t!(v, "logs-truncated")) } }
    }
}

pub(super) fn line_table(v: &Visitor, logs: &Value, is_newest_first: bool) -> Html {
    let mut lines: Vec<&Value> = logs.list("lines").iter().collect();
    if is_newest_first {
        lines.reverse();
    }
    // A failing service repeats itself many times a second, so each message is listed once, with its count.
    let mut distinct: Vec<(&Value, usize)> = Vec::new();
    let mut positions = HashMap::new();
    for line in &lines {
        let key = ["host", "service", "level", "message", "trace_id"].map(|field| line.text(field));
        let position = *positions.entry(key).or_insert(distinct.len());
        match distinct.get_mut(position) {
            Some((_, count)) => *count += 1,
            None => distinct.push((line, 1)),
        }
    }
    let head = html! {
        th { (t!(v, "ops-time")) }
        th.secondary { (t!(v, "logs-source")) }
        th { (t!(v, "logs-message")) }
    };
    let rows = html! { @for (line, count) in distinct { (line_row(v, line, count)) } };
    html! {
        (gaps(v, logs))
        @if lines.is_empty() { (ui::empty(&t!(v, "logs-none"), html! {})) }
        @else { (ui::table(&t!(v, "logs"), head, rows)) }
    }
}

fn line_row(v: &Visitor, line: &Value, count: usize) -> Html {
    let tone = match line.text("level") {
        "fatal" | "error" => Tone::Bad,
        "warn" => Tone::Warn,
        _ => Tone::Neutral,
    };
    let is_request = line["took_ms"].is_number();
    let fields = line["fields"].as_object().into_iter().flatten();
    let fields =
        fields.filter(|(name, _)| *name != "log.logger" && !(is_request && name.ends_with(STAGE_SUFFIX)));
    let fields: Vec<_> = fields
        .map(|(name, value)| format!("{name}={}", value.as_str().unwrap_or_default()))
        .collect();
    let source = format!("{} · {}", line.text("host"), line.text("service"));
    html! {
        tr {
            td { (v.precise_time(line.number("time"))) p.phone-only.muted { (source) } }
            td.secondary.log-source { (source) }
            td.log-message {
                (ui::badge(tone, line.text("level"))) " " bdi lang="en" { (line.text("message")) }
                @if count > 1 { " " strong { "×" (count) } }
                @if !line["trace_id"].is_null() { " " (trace_link(line, &t!(v, "traces-open"))) }
                @if !fields.is_empty() { p.muted.id { (fields.join(" ")) } }
            }
        }
    }
}
