//! Converts incident records to the JSON documents that commands print and that nodes pass on.

use crate::log_reader::nanoseconds;
use api_types::incidents as view;
use incidents::{Action, BUDGET_PER_YEAR_S, Incident, Maintenance, Records, Response};
use jiff::{SignedDuration, Timestamp};

const PAGE_SIZE: usize = 200;

/// One page of the incidents that opened before a time, newest first.
pub(super) fn list(
    records: &Records,
    only_open: bool,
    before: Timestamp,
    now: Timestamp,
) -> view::IncidentList {
    let is_listed = |it: &&Incident| it.opened < before && (!only_open || it.is_open());
    let mut listed = records.incidents().iter().rev().filter(is_listed);
    view::IncidentList {
        incidents: listed
            .by_ref()
            .take(PAGE_SIZE)
            .map(|it| summary(it, now))
            .collect(),
        truncated: listed.next().is_some(),
    }
}

pub(super) fn details(records: &Records, incident: &Incident, now: Timestamp) -> view::IncidentDetails {
    let entries = records
        .timeline(incident)
        .into_iter()
        .map(|entry| view::TimelineEntry {
            time: nanoseconds(entry.at),
            by: entry.by.clone(),
            text: entry.text.clone(),
        });
    view::IncidentDetails {
        incident: summary(incident, now),
        firing: incident.firing.iter().map(|alert| alert.describe()).collect(),
        timeline: entries.collect(),
        actions: incident
            .actions
            .iter()
            .map(|it| action(incident, it, now))
            .collect(),
        cause: incident.review.as_ref().map(|review| review.text.clone()),
        review: records.review(incident, now),
    }
}

pub(super) fn report(records: &Records, days: u32, now: Timestamp) -> view::IncidentReport {
    let measures = records.measures(SignedDuration::from_hours(24 * i64::from(days)), now);
    let security = measures.security_incidents.into_iter();
    let responses = Response::ALL.into_iter().map(|(response, name, description)| {
        let last = records.last_response(response);
        view::AutomaticResponse {
            name: name.to_owned(),
            description: description.to_owned(),
            last_time: last.map(|entry| nanoseconds(entry.at)),
            last_occurrence: last.map(|entry| entry.text.clone()),
        }
    });
    let windows = records
        .maintenance()
        .iter()
        .filter(|it| it.end > now.max(it.start));
    view::IncidentReport {
        since: nanoseconds(measures.since),
        failures: measures.failures,
        downtime_seconds: measures.downtime_s,
        yearly_budget_spent: measures.downtime_s / BUDGET_PER_YEAR_S,
        mtbf_seconds: measures.mean_time_between_failures_s,
        mttr_seconds: measures.mean_time_to_recover_s,
        mtta_seconds: measures.mean_time_to_acknowledge_s,
        integrity_incidents: measures.integrity_incidents,
        security_incidents: security
            .map(|((kind, severity), count)| view::SecurityIncidentCount {
                kind,
                severity: severity.as_str().to_owned(),
                count,
            })
            .collect(),
        open_actions: records
            .open_actions()
            .map(|(incident, it)| action(incident, it, now))
            .collect(),
        responses: responses.collect(),
        maintenance: windows.map(maintenance).collect(),
    }
}

pub(super) fn maintenance(window: &Maintenance) -> view::MaintenanceWindow {
    view::MaintenanceWindow {
        id: window.id.clone(),
        title: window.title.clone(),
        start: nanoseconds(window.start),
        end: nanoseconds(window.end),
        public: !window.is_rollout,
    }
}

fn summary(incident: &Incident, now: Timestamp) -> view::Incident {
    view::Incident {
        id: incident.id.clone(),
        category: incident.category.as_str().to_owned(),
        severity: incident.severity.as_str().to_owned(),
        status: incident.status().to_owned(),
        title: incident.title.clone(),
        opened: nanoseconds(incident.opened),
        acknowledged_by: incident.acknowledged.as_ref().map(|(_, name)| name.clone()),
        resolved: incident.resolved.map(nanoseconds),
        duration_seconds: incident.duration(now).as_secs_f64(),
        downtime_seconds: incident.downtime.map(|it| it.as_secs_f64()),
    }
}

fn action(incident: &Incident, action: &Action, now: Timestamp) -> view::ReviewAction {
    view::ReviewAction {
        id: action.id.clone(),
        incident: incident.id.clone(),
        text: action.text.clone(),
        owner: action.owner.clone(),
        due: action.due.to_string(),
        status: action.status(now).to_owned(),
    }
}
