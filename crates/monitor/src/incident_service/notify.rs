//! Sends escalations, published updates and overdue actions to the Alertmanagers, which deliver them. They do
//! not pass through Prometheus, so an incident escalates even while that is down.

use super::{Config, INTERVAL, Incidents, now};
use crate::endpoint::Endpoint;
use crate::failure_log::FailureLog;
use anyhow::Result;
use connect::Tls;
use connect::http::HttpRequest;
use incidents::{Records, Severity};
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use service::tasks::{BackgroundTask, NextRun, Shutdown};
use std::sync::Arc;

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
    pub(super) fn new(incidents: Arc<Incidents>, config: &Config, tls: &Tls) -> Result<Self> {
        let alertmanager = |url: &String| {
            let endpoint = Endpoint::new("incidents.alertmanagers", url, tls, INTERVAL)?;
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

    /// The alerts that should be firing, as Alertmanager's API takes them.
    fn alerts(&self, records: &Records, now: Timestamp) -> Vec<Value> {
        let Config { cluster, times, .. } = &self.config;
        let runbook = format!("{}/incidents.md", self.config.runbooks.trim_end_matches('/'));
        let alert = |name: &str, severity: &str, (label, value): (&str, &str), summary: &str| {
            json!({
                "labels": { "cluster": cluster, "alertname": name, "severity": severity, label: value },
                "annotations": { "summary": summary, "runbook_url": runbook },
                "endsAt": now + LIFETIME,
            })
        };
        let allowed = |severity| {
            SignedDuration::from_secs(i64::from(match severity {
                Severity::Page => times.escalate_after_seconds,
                Severity::Ticket => times.escalate_tickets_after_seconds,
            }))
        };
        let mut alerts = Vec::new();
        for incident in records.to_escalate(now, allowed) {
            let summary = format!(
                "Nobody has acknowledged incident {}: {}",
                incident.id, incident.title
            );
            alerts.push(alert(
                "IncidentUnacknowledged",
                "escalation",
                ("incident", &incident.id),
                &summary,
            ));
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
        let alerts = self.alerts(&self.incidents.store.records(), now());
        if !alerts.is_empty() {
            let body = Value::from(alerts).to_string();
            for (alertmanager, failures) in &mut self.alertmanagers {
                failures.note(alertmanager.call("/api/v2/alerts", HttpRequest::Post(&body)));
            }
        }
        NextRun::After(INTERVAL)
    }
}
