//! Sends escalations, published updates and overdue actions to the Alertmanagers, which deliver them. They do
//! not pass through Prometheus, so an incident escalates even while that is down.

use super::{Config, INTERVAL, Incidents, now};
use crate::endpoint::Endpoint;
use crate::failure_log::FailureLog;
use anyhow::Result;
use connect::Tls;
use connect::http::HttpRequest;
use incidents::{Event, Incident, Records, Severity};
use jiff::{SignedDuration, Timestamp};
use runtime::tasks::{BackgroundTask, NextRun, Shutdown};
use serde_json::{Value, json};
use std::sync::Arc;
use topology::MonitoringAccess;

/// An alert ends this long after the last monitor has stopped repeating it.
const LIFETIME: SignedDuration = SignedDuration::from_secs(30);
/// For this long, a published update is repeated. Alertmanager delivers it once.
const UPDATE_PERIOD: SignedDuration = SignedDuration::from_mins(10);

pub(super) struct Notify {
    incidents: Arc<Incidents>,
    config: Config,
    alertmanagers: Vec<(Endpoint, FailureLog)>,
}

impl Notify {
    pub(super) fn new(
        incidents: Arc<Incidents>,
        config: &Config,
        access: Option<&MonitoringAccess>,
        tls: &Tls,
    ) -> Result<Self> {
        let alertmanager = |url: &String| {
            let endpoint = Endpoint::new("incidents.alertmanagers", url, tls, INTERVAL)?.with_access(access);
            Ok((endpoint, FailureLog::new("send alerts to an Alertmanager")))
        };
        Ok(Self {
            incidents,
            alertmanagers: config
                .alertmanagers
                .iter()
                .map(alertmanager)
                .collect::<Result<_>>()?,
            config: config.clone(),
        })
    }

    fn escalations<'a>(&self, records: &'a Records, now: Timestamp) -> Vec<(&'a Incident, Severity)> {
        let times = self.config.times;
        records.to_escalate(now, |severity| {
            SignedDuration::from_secs(i64::from(match severity {
                Severity::Page => times.escalate_after_seconds,
                Severity::Ticket => times.escalate_tickets_after_seconds,
            }))
        })
    }

    /// The alerts that should be firing, as Alertmanager's API takes them.
    fn alerts(&self, records: &Records, now: Timestamp) -> Vec<Value> {
        let cluster = &self.config.cluster;
        let runbook = format!("{}/incidents.md", self.config.runbooks.trim_end_matches('/'));
        let alert = |name: &str, severity: &str, (label, value): (&str, &str), summary: &str| {
            json!({
                "labels": { "cluster": cluster, "alertname": name, "severity": severity, label: value },
                "annotations": { "summary": summary, "runbook_url": runbook },
                "endsAt": now + LIFETIME,
            })
        };
        let mut alerts = Vec::new();
        for (incident, severity) in self.escalations(records, now) {
            let summary = format!(
                "Nobody has acknowledged incident {}: {}",
                incident.id, incident.title
            );
            let mut escalation = alert(
                "IncidentUnacknowledged",
                "escalation",
                ("incident", &incident.id),
                &summary,
            );
            escalation["labels"]["incident_severity"] = severity.as_str().into();
            alerts.push(escalation);
        }
        let updates = records.incidents().iter().flat_map(|incident| &incident.updates);
        for (at, text) in updates.filter(|(at, _)| now.duration_since(*at) < UPDATE_PERIOD) {
            let mut update = alert("IncidentUpdate", "update", ("published", &at.to_string()), text);
            // Its readers are outside the operations team.
            update["annotations"] = json!({ "summary": text });
            alerts.push(update);
        }
        for (incident, action) in records
            .open_actions()
            .filter(|(_, action)| action.is_overdue(now))
        {
            let summary = format!(
                "An action from incident {} was due on {}, and {} has not completed it: {}",
                incident.id, action.due, action.owner, action.text
            );
            alerts.push(alert(
                "ReviewActionIsOverdue",
                "ticket",
                ("action", &action.id),
                &summary,
            ));
        }
        alerts
    }
}

impl BackgroundTask for Notify {
    const NAME: &'static str = "incident-notify";

    fn run_once(&mut self, _: &Shutdown) -> NextRun {
        let (records, now) = (self.incidents.store.records(), now());
        let alerts = self.alerts(&records, now);
        if !alerts.is_empty() {
            let (body, mut is_accepted) = (Value::from(alerts).to_string(), false);
            for (alertmanager, failures) in &mut self.alertmanagers {
                is_accepted |= failures
                    .note(alertmanager.call("/api/v2/alerts", HttpRequest::Post(&body)))
                    .is_some();
            }
            let escalations = self
                .escalations(&records, now)
                .into_iter()
                .filter(|_| is_accepted);
            let event = |(incident, severity): (&Incident, Severity)| {
                let (id, severity) = (&incident.id, severity.as_str());
                let text =
                    format!("Incident {id} escalated, because nobody had acknowledged it as a {severity}.");
                Event {
                    key: format!("escalation/{id}/{severity}"),
                    ..Event::change(now, text, None)
                }
            };
            self.incidents.record(escalations.map(event).collect());
            return NextRun::polling(INTERVAL, !is_accepted && !self.alertmanagers.is_empty());
        }
        NextRun::After(INTERVAL)
    }
}
