//! Renders the alert pages as HTML. All content from logs and labels is escaped.

use super::alerts::{AlertDetails, FiredAlert, request_duration_ms};
use super::events::ClusterEvent;
use super::lines::CollectedLines;
use jiff::Timestamp;
use logs::{Record, escape_for_terminal};
use maud::{DOCTYPE, Html, html};
use serde_json::Value;
use std::collections::HashMap;

/// Fields that are omitted from a line's extra fields.
const OMITTED_FIELDS: [&str; 2] = ["trace.id", "log.logger"];

fn render_page(title: &str, content: &Html) -> String {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width";
                title { (title) }
                link rel="stylesheet" href="/style.css";
            }
            body {
                p { a href="/alerts" { "All alerts" } }
                h1 { (title) }
                (content)
            }
        }
    };
    page.into_string()
}

/// Renders an error page.
pub fn error_page(problem: &str) -> String {
    render_page("This page cannot be shown", &html! { p { (problem) } })
}

fn time_element(timestamp: Timestamp) -> Html {
    html! { time datetime=(timestamp) { (format!("{timestamp:.0}")) } }
}

fn link_to(alert: &FiredAlert) -> String {
    let mut query = form_urlencoded::Serializer::new(String::new());
    query.append_pair("at", &alert.last_seen.as_second().to_string());
    if let Some(host) = &alert.host {
        query.append_pair("host", host);
    }
    format!("/alerts/{}?{}", alert.name, query.finish())
}

fn alerts_table(fired_alerts: &[FiredAlert], shows_last_seen: bool) -> Html {
    html! {
        table {
            tr {
                th { "Alert" } th { "Severity" } th { "Host" }
                @if shows_last_seen { th { "Last seen" } }
            }
            @for alert in fired_alerts {
                tr {
                    td { a href=(link_to(alert)) { (alert.name) } }
                    td class=(alert.severity) { (alert.severity) }
                    td { (alert.host.as_deref().unwrap_or_default()) }
                    @if shows_last_seen {
                        td { @if alert.is_resolved { (time_element(alert.last_seen)) } @else { strong { "now" } } }
                    }
                }
            }
        }
    }
}

/// Renders the list of recent alerts.
pub fn recent_alerts(fired_alerts: &[FiredAlert]) -> String {
    let content = match fired_alerts.is_empty() {
        true => html! { p { "No alerts fired in the last day." } },
        false => alerts_table(fired_alerts, true),
    };
    render_page("Alerts in the last day", &content)
}

/// Renders an alert's detail page.
pub fn alert_details(details: &AlertDetails) -> String {
    let content = html! {
        @for summary in &details.summaries { p { strong { (summary) } } }
        @if let Some(cause) = &details.cause { p.cause { "Likely cause: " strong { (cause.description) } " (" (render_first_seen(cause)) ")." } }
        p {
            @match details.firing_period {
                None => "This alert did not fire in the preceding day. The logs for the requested time follow.",
                Some(span) => {
                    "Firing since " (time_element(span.started_at)) ", "
                    @match span.ended_at {
                        None => strong { "and still firing" },
                        Some(ended) => { "resolved at " (time_element(ended)) },
                    }
                    "."
                }
            }
            @if !details.host.is_empty() { " Host: " (details.host) "." }
            @if let Some(runbook) = &details.runbook { " Runbook: " (runbook_link(runbook)) }
        }
        @if !details.events.is_empty() {
            h2 { "What happened, from cause to effect" }
            table { @for event in &details.events { tr { td { (event.description) } td { (render_first_seen(event)) } } } }
        }
        @if !details.failover_lines.lines.is_empty() {
            h2 { "The failover, step by step" }
            (lines_table(&details.failover_lines))
        }
        @if !details.other_alerts.is_empty() {
            h2 { "Other alerts at the same time" }
            (alerts_table(&details.other_alerts, false))
        }
        h2 { "Requests that were slow or failed" }
        @if details.slow_requests.is_empty() { p { "None." } } @else { (slow_requests_table(&details.slow_requests)) }
        h2 { "Warnings and errors in the logs" }
        (lines_table(&details.warnings))
    };
    render_page(&details.name, &content)
}

fn render_first_seen(event: &ClusterEvent) -> Html {
    match event.first_seen {
        Some(at) => html! { "seen at " (time_element(at)) },
        None => html! { "started earlier" },
    }
}

fn slow_requests_table(slow: &[(Record, usize)]) -> Html {
    let trace_link = |record: &Record| {
        let trace = record.trace_id().unwrap_or_default();
        format!("/traces/{trace}?at={}", record.timestamp.as_second())
    };
    html! {
        table {
            tr { th { "Time" } th { "Host" } th { "Request" } th { "Status" } th { "Count" } th { "Slowest" } th { "Longest wait" } th { "Trace" } }
            @for (record, count) in slow {
                tr {
                    td { (time_element(record.timestamp)) }
                    td { (record.host) }
                    td { (field_text(record, "shanraq.operation")) }
                    td { (field_text(record, "shanraq.status")) }
                    td.number { (count) }
                    td.number { (format!("{:.0} ms", request_duration_ms(record).unwrap_or_default())) }
                    td { (field_text(record, "shanraq.waited_for")) }
                    td { a href=(trace_link(record)) { (record.trace_id().unwrap_or_default().get(..8).unwrap_or("logs")) } }
                }
            }
        }
    }
}

/// Renders a runbook reference, which is a URL or a file in the manual.
fn runbook_link(target: &str) -> Html {
    match target.starts_with("https://") || target.starts_with("http://") {
        true => html! { a href=(target) { (target) } },
        false => html! { (target) " in the manual (set " code { "monitor.runbooks" } " to get a link)" },
    }
}

fn field_text(record: &Record, name: &str) -> String {
    match record.extra.get(name) {
        Some(Value::String(text)) => escape_for_terminal(text),
        Some(value) => value.to_string(),
        None => String::new(),
    }
}

/// Renders the page for one request.
pub fn trace_page(id: &str, collected: &CollectedLines) -> String {
    let slow = collected
        .lines
        .iter()
        .filter(|record| request_duration_ms(record).is_some());
    let content = html! {
        @for record in slow { (stage_breakdown(record)) }
        h2 { "Log lines from all hosts" }
        (lines_table(collected))
    };
    render_page(&format!("Request {id}"), &content)
}

/// Renders a request's time per stage.
fn stage_breakdown(record: &Record) -> Html {
    let total_ms = request_duration_ms(record).unwrap_or_default();
    let stage_ms = |stage: &str| record.extra.get(&format!("shanraq.{stage}_ms"))?.as_f64();
    html! {
        p {
            (field_text(record, "shanraq.operation")) " took " strong { (format!("{total_ms:.1} ms")) } " on " (record.host)
            @if record.extra.contains_key("shanraq.waited_for") {
                ", mostly waiting for " strong { (field_text(record, "shanraq.waited_for")) }
            }
            "."
        }
        table {
            tr { th { "Stage" } th { "Duration" } th {} }
            @for stage in api_types::stages::stage_names() {
                @if let Some(ms) = stage_ms(stage) {
                    tr {
                        td { (stage) }
                        td.number { (format!("{ms:.1} ms")) }
                        td { meter min="0" max=(total_ms.max(ms)) value=(ms) {} }
                    }
                }
            }
        }
    }
}

/// A line with its count and last occurrence.
struct RepeatedLine<'a> {
    first: &'a Record,
    count: usize,
    last_seen: Timestamp,
}

/// Collapses a service's repeated messages into their first occurrence.
fn collapse_repeats(lines: &[Record]) -> Vec<RepeatedLine<'_>> {
    let mut indexes = HashMap::new();
    let mut collapsed: Vec<RepeatedLine<'_>> = Vec::new();
    for record in lines {
        let index = indexes.entry((
            &record.host,
            &record.service,
            record.level.as_str(),
            &record.message,
        ));
        let index = *index.or_insert(collapsed.len());
        match collapsed.get_mut(index) {
            Some(existing) => {
                existing.count += 1;
                existing.last_seen = record.timestamp;
            }
            None => collapsed.push(RepeatedLine {
                first: record,
                count: 1,
                last_seen: record.timestamp,
            }),
        }
    }
    collapsed
}

fn lines_table(collected: &CollectedLines) -> Html {
    html! {
        @for (host, error) in &collected.failed_hosts { p.error { "The log of " (host) " cannot be read: " (error) } }
        @for host in &collected.truncated_hosts { p.dim { "Only the first lines from " (host) " are shown." } }
        @if collected.lines.is_empty() { p { "No lines." } } @else {
            table {
                tr { th { "Time" } th { "Host" } th { "Service" } th { "Level" } th { "Message" } }
                @for RepeatedLine { first: record, count: times, last_seen: last } in collapse_repeats(&collected.lines) {
                    tr {
                        td { time datetime=(record.timestamp) { (format!("{:.3}", record.timestamp)) } }
                        td { (record.host) }
                        td { (record.service) }
                        td class=(record.level.as_str()) { (record.level.as_str()) }
                        td.text {
                            (escape_for_terminal(&record.message))
                            @if times > 1 { strong { " " (times) " times, until " (format!("{last:.0}")) } }
                            span.dim { (extra_fields(record)) }
                        }
                    }
                }
            }
        }
    }
}

fn extra_fields(record: &Record) -> String {
    let fields = record.extra.iter();
    let fields = fields.filter(|(name, _)| !OMITTED_FIELDS.contains(&name.as_str()));
    let rendered = fields.map(|(name, value)| {
        let name = name.strip_prefix("shanraq.").unwrap_or(name);
        match value {
            Value::String(text) => format!(" {name}={}", escape_for_terminal(text)),
            value => format!(" {name}={value}"),
        }
    });
    rendered.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_content_is_escaped_and_repeats_are_collapsed() {
        let line = |second: u32, host: &str| {
            let text = format!(
                r#"{{"@timestamp":"2026-12-22T07:54:{second:02}Z","log.level":"warn","message":"<script>alert(1)</script>\u001b[2J","service.name":"node","host.name":"{host}","shanraq.why":"<b>"}}"#
            );
            Record::from_json(&text).unwrap()
        };
        let collected = CollectedLines {
            lines: vec![line(1, "h1"), line(2, "h2"), line(3, "h1")],
            failed_hosts: vec![("h3".to_owned(), "<i>".to_owned())],
            truncated_hosts: Vec::new(),
        };
        let page = trace_page("0af7651916cd43dd8448eb211c80319c", &collected);
        assert_eq!(
            page.matches("&lt;script&gt;alert(1)&lt;/script&gt;\\u001b[2J")
                .count(),
            2,
            "{page}"
        );
        assert!(page.contains("2 times, until 2026-12-22T07:54:03Z"), "{page}");
        assert!(page.contains("The log of h3 cannot be read: &lt;i&gt;"), "{page}");
        for tag in ["<script", "<b>", "<i>"] {
            assert!(!page.contains(tag), "{page}");
        }
    }
}
