//! Converts alerts and log lines to the JSON documents that nodes pass on to their clients.

use super::alerts::{AlertDetails, FiredAlert, is_request_report, request_duration_ms};
use super::lines::CollectedLines;
use api_types::diagnostics::{Alert, AlertContext, AlertList, ClusterEvent, LogLine, LogLines, RequestStage};
use api_types::values::Uint64;
use jiff::Timestamp;
use logs::{Record, escape_for_terminal};
use serde_json::Value;

/// The most lines in one document.
const LINES_MAX: usize = 500;

pub fn alert_list(alerts: Vec<FiredAlert>) -> AlertList {
    let alerts = alerts.into_iter().map(|alert| Alert {
        name: alert.name,
        severity: alert.severity,
        host: alert.host,
        last_seen: nanoseconds(alert.last_seen),
        firing: !alert.is_resolved,
    });
    AlertList {
        alerts: alerts.collect(),
    }
}

pub fn alert_context(details: AlertDetails) -> AlertContext {
    let mut logs = details.warnings;
    let mut failover_steps = details.failover_lines.lines;
    failover_steps.retain(|step| !logs.lines.contains(step));
    logs.lines.extend(failover_steps);
    logs.lines.sort_by_key(|record| record.timestamp);
    let events = details.events.into_iter().map(|event| ClusterEvent {
        description: event.description,
        time: event.first_seen.map(nanoseconds),
    });
    let period = details.firing_period;
    AlertContext {
        summaries: details.summaries.into_iter().collect(),
        runbook: details.runbook,
        started: period.map(|period| nanoseconds(period.started_at)),
        resolved: period.and_then(|period| period.ended_at).map(nanoseconds),
        likely_cause: details.cause.map(|cause| cause.description),
        events: events.collect(),
        other_alerts: alert_list(details.other_alerts).alerts,
        slow_requests: details
            .slow_requests
            .iter()
            .map(|(record, _)| log_line(record))
            .collect(),
        // The first lines show the cause.
        logs: log_lines(logs, 0),
    }
}

pub fn newest_lines(collected: CollectedLines) -> LogLines {
    let skipped = collected.lines.len().saturating_sub(LINES_MAX);
    log_lines(collected, skipped)
}

fn log_lines(collected: CollectedLines, skipped: usize) -> LogLines {
    LogLines {
        lines: collected.lines[skipped..]
            .iter()
            .take(LINES_MAX)
            .map(log_line)
            .collect(),
        truncated: collected.lines.len() > LINES_MAX || !collected.truncated_hosts.is_empty(),
        unreadable_hosts: collected.failed_hosts.into_iter().collect(),
    }
}

fn log_line(record: &Record) -> LogLine {
    let stage = |name: &str| {
        let ms = record.extra.get(&format!("shanraq.{name}_ms"))?.as_f64()?;
        Some(RequestStage {
            name: name.to_owned(),
            ms,
        })
    };
    let took_ms = request_duration_ms(record).filter(|_| is_request_report(record));
    let stages = api_types::stages::stage_names()
        .filter(|_| took_ms.is_some())
        .filter_map(stage);
    let fields = record.extra.iter().filter(|(name, _)| *name != "trace.id");
    let fields = fields.map(|(name, value)| {
        let text = match value {
            Value::String(text) => escape_for_terminal(text),
            other => escape_for_terminal(&other.to_string()),
        };
        (name.strip_prefix("shanraq.").unwrap_or(name).to_owned(), text)
    });
    LogLine {
        time: nanoseconds(record.timestamp),
        host: record.host.clone(),
        service: record.service.clone(),
        level: record.level.as_str().to_owned(),
        message: escape_for_terminal(
            &record
                .message
                .split_ascii_whitespace()
                .collect::<Vec<_>>()
                .join(" "),
        ),
        trace_id: record.trace_id().map(str::to_owned),
        fields: fields.collect(),
        took_ms,
        stages: stages.collect(),
    }
}

pub(crate) fn nanoseconds(time: Timestamp) -> Uint64 {
    Uint64(time.as_nanosecond().try_into().unwrap_or_default())
}
