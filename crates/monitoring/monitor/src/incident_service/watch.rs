//! Turns what Prometheus has stored into events. It reads ranges instead of instants, so that it also records
//! what happened while this service was down.

use super::signals::SIGNALS;
use super::{INTERVAL, Incidents, WATCHING_TIMEOUT, now};
use crate::failure_log::FailureLog;
use crate::prometheus::{Labels, PrometheusClient, fill_labels};
use anyhow::Result;
use incidents::{Alert, Category, Event, Fact, FailoverReport, Incident};
use jiff::{SignedDuration, Timestamp};
use runtime::tasks::{BackgroundTask, NextRun, Shutdown};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;
use topology::IncidentTimes;

const STEP_S: i64 = 5;
const BACKFILL_MAX_S: i64 = 6 * 3_600;
/// On Kubernetes, Prometheus also evaluates other applications' alerts, which have other severities.
const FIRING: &str = "ALERTS{alertstate=\"firing\", severity=~\"page|ticket|notice\"}";
const FAILOVERS: &str = "max by (term, writer, reason, checks) (shanraq_failover_timestamp_seconds)";
/// An outage begins up to this long before its first alert fires.
const DOWNTIME_BEFORE: SignedDuration = SignedDuration::from_secs(90);
/// By this long after the recovery, the probe has counted all of the downtime and has been scraped.
const DOWNTIME_AFTER: SignedDuration = SignedDuration::from_secs(20);
/// How often the downtime of a continuing outage is updated.
const INTERIM_EVERY_S: i64 = 30;
/// If Prometheus has no figure by then, it never will.
const DOWNTIME_GIVE_UP: SignedDuration = SignedDuration::from_hours(6);

pub(super) struct Watch {
    incidents: Arc<Incidents>,
    prometheus: PrometheusClient,
    quiet_period: SignedDuration,
    /// The last step that was read, in seconds since 1970.
    read_until: Option<i64>,
    /// The last step at which each signal held, by its text.
    signals_seen: HashMap<String, i64>,
    failures: FailureLog,
}

impl Watch {
    pub(super) fn new(
        incidents: Arc<Incidents>,
        prometheus: &PrometheusClient,
        times: IncidentTimes,
    ) -> Self {
        Self {
            incidents,
            prometheus: prometheus.clone(),
            quiet_period: SignedDuration::from_secs(times.resolve_after_seconds.into()),
            read_until: None,
            signals_seen: HashMap::new(),
            failures: FailureLog::new("read alerts from Prometheus"),
        }
    }

    fn poll(&mut self) -> Result<()> {
        let incidents = self.incidents.clone();
        let records = || incidents.store.records();
        let recorded_until = records().recorded_until(&incidents.host).unwrap_or_else(now);
        let last = now().as_second() / STEP_S * STEP_S;
        let read_until = self.read_until.unwrap_or(recorded_until.as_second());
        let first = (read_until / STEP_S * STEP_S + STEP_S).max(last - BACKFILL_MAX_S);
        if first <= last {
            let mut events = self.alert_events(first, last)?;
            events.extend(self.failover_events()?);
            events.extend(self.signal_events(first, last)?);
            incidents.record(events);
        }
        // This also follows a clock that was set back.
        self.read_until = Some(last.max(read_until.min(last + 60)));
        incidents.note_watching(&incidents.host, Duration::ZERO);
        let is_watching = |name: &str| {
            incidents
                .watched_ago(name)
                .is_some_and(|ago| ago < WATCHING_TIMEOUT)
        };
        incidents.record(records().abandoned_alert_events(now(), is_watching));
        incidents.record(self.downtime_events()?);
        incidents.record(Vec::from_iter(
            records().automatic_resolution(now(), self.quiet_period),
        ));
        Ok(())
    }

    fn alert_events(&self, first: i64, last: i64) -> Result<Vec<Event>> {
        let steps = (first..=last).step_by(STEP_S as usize);
        let mut steps: BTreeMap<i64, BTreeSet<Alert>> =
            steps.map(|second| (second, BTreeSet::new())).collect();
        for (labels, points) in self.prometheus.query_range(FIRING, [first, last, STEP_S])? {
            let alert = to_alert(labels);
            for (second, _) in points {
                steps.entry(second).or_default().insert(alert.clone());
            }
        }
        let (records, host) = (self.incidents.store.records(), &self.incidents.host);
        let mut templates: HashMap<String, String> = HashMap::new();
        let mut summary = |alert: &Alert| {
            let template = templates.entry(alert.name.clone()).or_insert_with(|| {
                let mut annotations = self.prometheus.alert_annotations(&alert.name).unwrap_or_default();
                annotations
                    .remove("summary")
                    .unwrap_or_else(|| alert.name.clone())
            });
            fill_labels(template, &alert.labels)
        };
        let (mut before, mut events) = (records.firing_on(host), Vec::new());
        let settled = self
            .prometheus
            .query_range(&is_settled_query(host), [first, last, STEP_S])?;
        let settled: BTreeSet<i64> = settled
            .into_iter()
            .flat_map(|(_, points)| points)
            .map(|(second, _)| second)
            .collect();
        for (second, mut after) in steps {
            if !settled.contains(&second) {
                after.extend(before.iter().cloned());
            }
            let at = Timestamp::from_second(second)?;
            events.extend(records.alert_events(host, at, [&before, &after], &mut summary));
            before = after;
        }
        Ok(events)
    }

    fn failover_events(&self) -> Result<Vec<Event>> {
        let records = self.incidents.store.records();
        let event = |(mut labels, seconds): (Labels, f64)| {
            records.failover_event(&FailoverReport {
                at: Timestamp::from_millisecond((seconds * 1e3).round() as i64).ok()?,
                term: labels.remove("term")?,
                writer: labels.remove("writer")?,
                reason: labels.remove("reason")?,
                has_failed: labels.remove("checks")? == "failed",
            })
        };
        let reports = self.prometheus.query_instant(FAILOVERS, now())?;
        Ok(reports.into_iter().filter_map(event).collect())
    }

    /// One event for each time that a signal begins to hold.
    fn signal_events(&mut self, first: i64, last: i64) -> Result<Vec<Event>> {
        let (mut seen, mut events) = (self.signals_seen.clone(), Vec::new());
        for signal in &SIGNALS {
            for (labels, points) in self
                .prometheus
                .query_range(signal.condition, [first, last, STEP_S])?
            {
                let text = fill_labels(signal.text, &labels);
                for (second, _) in points {
                    if seen.insert(text.clone(), second) == Some(second - STEP_S) {
                        continue;
                    }
                    let mut event =
                        Event::change(Timestamp::from_second(second)?, text.clone(), signal.response);
                    if signal.is_state {
                        event.key = format!("state/{text}");
                    }
                    events.push(event);
                }
            }
        }
        self.signals_seen = seen;
        Ok(events)
    }

    /// Measures the downtime of each recent outage while it lasts, and a last time once it has ended.
    fn downtime_events(&self) -> Result<Vec<Event>> {
        let (records, now) = (self.incidents.store.records(), now());
        let is_outage = |incident: &&Incident| incident.category == Category::Availability;
        let (mut previous_end, mut events) = (Timestamp::MIN, Vec::new());
        for incident in records.incidents().iter().filter(is_outage) {
            let start = previous_end.max(incident.opened - DOWNTIME_BEFORE);
            let final_end = incident.recovered().map(|recovered| recovered + DOWNTIME_AFTER);
            let final_end = final_end.filter(|end| *end <= now);
            let interim_end = Timestamp::from_second(now.as_second() / INTERIM_EVERY_S * INTERIM_EVERY_S)?;
            let end = final_end.unwrap_or(interim_end);
            previous_end = end;
            let key = format!("downtime/{}/{}", incident.id, end.as_millisecond());
            if end <= incident.opened || end + DOWNTIME_GIVE_UP < now || records.has_event(&key) {
                continue;
            }
            let span = format!("{}s", end.duration_since(start).as_secs().max(2 * STEP_S));
            let samples = self
                .prometheus
                .query_instant(&topology::probe_increase("down_seconds", &span), end)?;
            let recorded_s = incident.downtime.unwrap_or_default().as_secs_f64();
            let measured = samples.first().map(|(_, seconds)| *seconds);
            let measured = measured.filter(|seconds| final_end.is_some() || *seconds > recorded_s + 1.0);
            events.extend(measured.map(|seconds| Event {
                at: now,
                key,
                fact: Fact::Downtime {
                    incident: incident.id.clone(),
                    milliseconds: (seconds * 1e3) as u64,
                },
            }));
        }
        Ok(events)
    }
}

impl BackgroundTask for Watch {
    const NAME: &'static str = "incident-watch";

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        let result = self.poll();
        NextRun::polling(INTERVAL, self.failures.note(result).is_none())
    }
}

/// Has a value while a host's Prometheus has been running for long enough to fire the alerts that it fired before a
/// restart. At other times, a missing alert has not ended.
fn is_settled_query(host: &str) -> String {
    let labels = format!("{{job=\"prometheus\", host=\"{host}\"}}");
    format!("time() - timestamp(up{labels}) < 30 and on () time() - process_start_time_seconds{labels} > 75")
}

fn to_alert(mut labels: Labels) -> Alert {
    let [name, severity] = ["alertname", "severity"].map(|name| labels.remove(name).unwrap_or_default());
    labels.retain(|name, _| !["__name__", "alertstate", "instance"].contains(&name.as_str()));
    Alert {
        name,
        severity,
        labels,
    }
}
