//! Collects an alert's details: when it started and ended, which other alerts fired, which requests were
//! slow, and what the services logged.

use super::events::{self, ClusterEvent};
use super::lines::{CollectedLines, LogQuery, LogReaders};
use super::require_safe_label;
use crate::prometheus::{PrometheusClient, Sample, fill_labels};
use anyhow::{Context, Result};
use jiff::{SignedDuration, Timestamp};
use logs::{Level, Record};
use std::collections::BTreeSet;

/// How far before an alert its context starts.
const LOOKBACK: SignedDuration = SignedDuration::from_secs(60);
/// Only the start of a long alert is shown, because that is where the cause is.
const SHOWN_DURATION_MAX: SignedDuration = SignedDuration::from_mins(5);
/// A link to an alert has the time of the rule's evaluation in whole seconds, which may be just before the
/// alert's first sample.
const LINK_TIME_SLACK: SignedDuration = SignedDuration::from_secs(2);
/// The maximum number of slow request groups shown, slowest first.
const SLOW_REQUEST_GROUPS_MAX: usize = 10;
/// Excludes the heartbeat alert, which is not an incident.
const FIRING_SELECTOR: &str = "alertstate=\"firing\", severity=~\"page|ticket|notice\"";
/// Name fragments of alerts that report symptoms, which a cluster event may have caused.
const SYMPTOM_NAME_FRAGMENTS: [&str; 15] = [
    "Changed",
    "Interrupted",
    "Down",
    "Lost",
    "Requests",
    "Nobody",
    "Standby",
    "PrimaryRefusesSessions",
    "EtcdWithoutLeader",
    "NodeBehind",
    "IndexBehind",
    "JournalIsSlow",
    "TablesAreOld",
    "SqlReadersWait",
    "Network",
];

/// The data sources for alert pages.
pub struct AlertSources {
    pub prometheus: PrometheusClient,
    pub log_readers: LogReaders,
}

/// An alert that has fired.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FiredAlert {
    pub name: String,
    pub severity: String,
    /// The affected host, if the alert has one.
    pub host: Option<String>,
    /// When the alert was last seen firing.
    pub last_seen: Timestamp,
    pub is_resolved: bool,
}

/// Everything shown on an alert's detail page.
pub struct AlertDetails {
    pub name: String,
    pub host: String,
    /// The summary annotation of each of the alert's series.
    pub summaries: BTreeSet<String>,
    pub runbook: Option<String>,
    /// `None` if the alert has not fired.
    pub firing_period: Option<FiringPeriod>,
    /// The event that most likely caused it.
    pub cause: Option<ClusterEvent>,
    pub events: Vec<ClusterEvent>,
    /// What nodes, sentinels and Patroni logged about a failover.
    pub failover_lines: CollectedLines,
    pub other_alerts: Vec<FiredAlert>,
    /// The slowest request of each kind, and how many there were.
    pub slow_requests: Vec<(Record, usize)>,
    pub warnings: CollectedLines,
}

/// The period during which an alert fired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FiringPeriod {
    pub started_at: Timestamp,
    /// `None` while the alert is still firing.
    pub ended_at: Option<Timestamp>,
}

impl AlertSources {
    /// Returns the alerts of the last day, newest first.
    pub fn recent_alerts(&self, now: Timestamp) -> Result<Vec<FiredAlert>> {
        self.fired_alerts("1d:15s", now)
    }

    /// Returns the alerts that are firing now. This is much cheaper than [`Self::recent_alerts`].
    pub fn firing_alerts(&self, now: Timestamp) -> Result<Vec<FiredAlert>> {
        let mut alerts = self.fired_alerts("5s:5s", now)?;
        alerts.retain(|alert| !alert.is_resolved);
        Ok(alerts)
    }

    /// Returns the alerts that fired in the subquery range `subquery_range` before `until`.
    fn fired_alerts(&self, subquery_range: &str, until: Timestamp) -> Result<Vec<FiredAlert>> {
        let last_seen_query = format!("timestamp(ALERTS{{{FIRING_SELECTOR}}})");
        let per_alert = |inner: &str| format!("max by (alertname, severity, host) ({inner})");
        let firing_now = self
            .prometheus
            .query_instant(&per_alert(&last_seen_query), Timestamp::now())?;
        let expression = per_alert(&format!(
            "{last_seen_query} or max_over_time({last_seen_query}[{subquery_range}])"
        ));
        let samples = self.prometheus.query_instant(&expression, until)?.into_iter();
        let mut alerts: Vec<FiredAlert> = samples
            .filter_map(|sample| fired_alert(sample, &firing_now))
            .collect();
        alerts.sort_by(|a, b| b.last_seen.cmp(&a.last_seen).then_with(|| a.name.cmp(&b.name)));
        Ok(alerts)
    }

    /// Returns the details of the alert firing at `at`, or of its last occurrence in the preceding day. An
    /// empty `host` or `job` matches any.
    pub fn details(&self, name: &str, host: &str, job: &str, at: Timestamp) -> Result<AlertDetails> {
        let mut labels = Vec::new();
        for (label, value) in [("alertname", name), ("host", host), ("job", job)] {
            require_safe_label(label, value)?;
            labels.extend((!value.is_empty()).then(|| format!("{label}=\"{value}\"")));
        }
        let (firing_period, series) = self.find_firing_period(&labels.join(","), at + LINK_TIME_SLACK)?;
        let started_at = firing_period.map_or(at, |span| span.started_at);
        let ended_at = firing_period.map_or(Some(at), |span| span.ended_at);
        let (since, until) = (
            started_at - LOOKBACK,
            ended_at
                .unwrap_or_else(Timestamp::now)
                .min(started_at + SHOWN_DURATION_MAX),
        );
        let events = events::between(&self.prometheus, since, until)?;
        let is_symptom =
            firing_period.is_some() && SYMPTOM_NAME_FRAGMENTS.iter().any(|part| name.contains(part));
        let cause = events::likely_cause(&events, name, host, job, started_at);
        let (mut warnings, failover_lines) = self.warning_and_failover_lines(since, until)?;
        let (slow_requests, lines) = warnings
            .lines
            .into_iter()
            .partition::<Vec<_>, _>(is_request_report);
        warnings.lines = lines;
        warnings.lines.retain_mut(condense);
        let window_s = (until.as_second() - since.as_second()).max(1);
        let other_alerts = self.fired_alerts(&format!("{window_s}s:5s"), until)?;
        let mut annotations = self.prometheus.alert_annotations(name)?;
        let summary = |(labels, _): &Sample| Some(fill_labels(annotations.get("summary")?, labels));
        Ok(AlertDetails {
            name: name.to_owned(),
            host: host.to_owned(),
            summaries: series.iter().filter_map(summary).collect(),
            runbook: annotations.remove("runbook_url"),
            firing_period,
            cause: cause.filter(|_| is_symptom).cloned(),
            events,
            failover_lines,
            other_alerts: other_alerts
                .into_iter()
                .filter(|other| other.name != name)
                .collect(),
            slow_requests: group_slow_requests(slow_requests),
            warnings,
        })
    }

    /// The hosts on which no service answers. A request for logs must not wait for them.
    fn down_hosts(&self) -> Result<Vec<String>> {
        let samples = self
            .prometheus
            .query_instant("max by (host) (up) < 1", Timestamp::now())?;
        Ok(samples
            .into_iter()
            .filter_map(|(mut labels, _)| labels.remove("host"))
            .collect())
    }

    /// Returns the warnings and errors, and the log lines of a failover. They are read separately so that
    /// routine lines cannot crowd warnings out.
    fn warning_and_failover_lines(
        &self,
        since: Timestamp,
        until: Timestamp,
    ) -> Result<(CollectedLines, CollectedLines)> {
        let down_hosts = self.down_hosts()?;
        let read_at_level = |level: Level| {
            let query = LogQuery {
                since,
                until,
                level: level.as_str().to_owned(),
                ..LogQuery::default()
            };
            anyhow::Ok(
                self.log_readers
                    .collect_lines(&query.check().map_err(anyhow::Error::msg)?, &down_hosts),
            )
        };
        let (warnings, info_lines) = std::thread::scope(|scope| {
            let info_lines = scope.spawn(|| read_at_level(Level::Info));
            (
                read_at_level(Level::Warn),
                info_lines.join().expect("the reader thread does not panic"),
            )
        });
        let failover = CollectedLines {
            lines: info_lines?.lines.into_iter().filter(is_failover_step).collect(),
            ..CollectedLines::default()
        };
        Ok((warnings?, failover))
    }

    /// Returns when the alert with these labels started and ended, and its series. Prometheus stores each
    /// series' start time.
    fn find_firing_period(&self, labels: &str, at: Timestamp) -> Result<(Option<FiringPeriod>, Vec<Sample>)> {
        let firing = format!("ALERTS{{{labels},alertstate=\"firing\"}}");
        let query_time = |expression: &str, at| {
            let second = self.prometheus.query_instant(expression, at)?.pop();
            anyhow::Ok(second.and_then(|(_, second)| Timestamp::from_second(second.ceil() as i64).ok()))
        };
        let last_seen_query =
            format!("max(timestamp({firing}) or max_over_time(timestamp({firing})[1d:15s]))");
        let Some(last_seen) = query_time(&last_seen_query, at)? else {
            return Ok((None, Vec::new()));
        };
        let start_time_query =
            format!("sort(ALERTS_FOR_STATE{{{labels}}} and ignoring (alertstate) {firing})");
        let series = self.prometheus.query_instant(&start_time_query, last_seen)?;
        let started_at = series
            .first()
            .map_or(last_seen.as_second(), |(_, second)| *second as i64);
        let started_at = Timestamp::from_second(started_at).context("the alert has an invalid start time")?;
        let now = Timestamp::now().max(last_seen);
        let window_s = (now.as_second() - last_seen.as_second()).max(1);
        let step = (window_s / 5_000).max(5);
        let not_firing = format!("(vector(time()) unless on () {firing})");
        let ended_at = query_time(
            &format!("min_over_time({not_firing}[{window_s}s:{step}s]) or {not_firing}"),
            now,
        )?;
        Ok((Some(FiringPeriod { started_at, ended_at }), series))
    }
}

/// Keeps HAProxy's server status lines, without the numbers that make each unique. Its lines about single
/// requests and backup servers are redundant and dropped.
fn condense(record: &mut Record) -> bool {
    if record.service != "haproxy" {
        return true;
    }
    if let Some(end) = record.message.find(", check duration") {
        record.message.truncate(end);
    }
    !record.extra.contains_key("haproxy.milliseconds") && !record.message.starts_with("Backup Server ")
}

fn is_failover_step(record: &Record) -> bool {
    let logger = record.extra.get("log.logger").and_then(|logger| logger.as_str());
    let failover_loggers = ["member::lead", "member::reporter", "sentinel::"];
    let is_failover_logger =
        logger.is_some_and(|logger| failover_loggers.iter().any(|part| logger.starts_with(part)));
    is_failover_logger || record.service == "patroni" && record.message.starts_with("promoted self")
}

/// Groups requests that differ only in their duration into one row.
fn group_slow_requests(mut records: Vec<Record>) -> Vec<(Record, usize)> {
    records.sort_by(|a, b| {
        request_duration_ms(b)
            .partial_cmp(&request_duration_ms(a))
            .expect("durations are never NaN")
    });
    let mut groups: Vec<(Record, usize)> = Vec::new();
    for record in records {
        let fields = ["shanraq.operation", "shanraq.status", "shanraq.waited_for"];
        let is_same_group = |other: &Record| {
            other.host == record.host
                && fields
                    .iter()
                    .all(|name| other.extra.get(*name) == record.extra.get(*name))
        };
        match groups.iter_mut().find(|(other, _)| is_same_group(other)) {
            Some((_, count)) => *count += 1,
            None => groups.push((record, 1)),
        }
    }
    groups.truncate(SLOW_REQUEST_GROUPS_MAX);
    groups
}

/// Whether a line reports a slow or failed request.
pub fn is_request_report(record: &Record) -> bool {
    record.trace_id().is_some() && request_duration_ms(record).is_some()
}

/// Returns the duration of a slow request.
pub fn request_duration_ms(record: &Record) -> Option<f64> {
    record.extra.get("shanraq.took_ms")?.as_f64()
}

fn fired_alert((labels, seen): Sample, firing_now: &[Sample]) -> Option<FiredAlert> {
    let seen = Timestamp::from_second(seen as i64).ok()?;
    Some(FiredAlert {
        name: labels.get("alertname")?.clone(),
        severity: labels.get("severity").cloned().unwrap_or_default(),
        host: labels.get("host").cloned(),
        last_seen: seen,
        is_resolved: firing_now.iter().all(|(other, _)| *other != labels),
    })
}
