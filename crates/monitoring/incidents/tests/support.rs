//! A monitor's events, built as the monitor service builds them.

use incidents::{
    Alert, Event, FailoverReport, MaintenanceRequest, Records, Refusal, Requester, StepKind, StepRequest,
};
use jiff::{SignedDuration, Timestamp};
use std::collections::BTreeMap;

pub const QUIET: SignedDuration = SignedDuration::from_secs(300);

/// Seconds after 2027-01-15 00:00 UTC.
pub fn at(second: i64) -> Timestamp {
    Timestamp::from_second(1_799_971_200 + second).unwrap()
}

pub fn alert(name: &str, severity: &str) -> Alert {
    Alert {
        name: name.to_owned(),
        severity: severity.to_owned(),
        labels: BTreeMap::from([("host".to_owned(), "h3".to_owned())]),
    }
}

#[derive(Clone)]
pub struct Monitor {
    pub name: &'static str,
    pub events: Vec<Event>,
}

impl Monitor {
    pub fn new(name: &'static str) -> Self {
        let events = vec![Event::records_begin(at(0))];
        Self { name, events }
    }

    pub fn records(&self) -> Records {
        Records::from_events(&self.events)
    }

    pub fn sees(&mut self, second: i64, alerts: &[(&str, &str)]) {
        let records = self.records();
        let after = alerts
            .iter()
            .map(|(name, severity)| alert(name, severity))
            .collect();
        let summary = |alert: &Alert| format!("{} on h3.", alert.name);
        let before = records.firing_on(self.name);
        self.events
            .extend(records.alert_events(self.name, at(second), [&before, &after], summary));
    }

    pub fn sees_failover(&mut self, second: i64, reason: &str) {
        let report = FailoverReport {
            at: at(second),
            term: second.to_string(),
            writer: "h2".to_owned(),
            reason: reason.to_owned(),
            has_failed: false,
        };
        self.events.extend(self.records().failover_event(&report));
    }

    pub fn ticks(&mut self, second: i64) {
        self.events
            .extend(self.records().automatic_resolution(at(second), QUIET));
    }

    pub fn requester(&self) -> Requester {
        Requester {
            name: "ada".to_owned(),
            request_id: format!("{}-{}", self.name, self.events.len()),
        }
    }

    pub fn request(&mut self, second: i64, request: &StepRequest) -> Result<(), Refusal> {
        let event = self
            .records()
            .take_step(&self.requester(), "latest", request, at(second))?;
        self.events.push(event);
        Ok(())
    }

    pub fn step(&mut self, second: i64, step: StepKind, text: Option<&str>) -> Result<(), Refusal> {
        let request = StepRequest {
            step,
            text: text.map(str::to_owned),
            ..StepRequest::default()
        };
        self.request(second, &request)
    }

    /// Announces an hour of maintenance, and returns its id.
    pub fn announces(&mut self, start: i64, title: &str, is_rollout: bool) -> String {
        let request = MaintenanceRequest {
            title: title.to_owned(),
            start: Some(at(start)),
            duration: SignedDuration::from_hours(1),
            is_rollout,
        };
        let by = self.requester();
        self.events
            .push(self.records().announce(&by, &request, at(1)).unwrap());
        by.created_id()
    }
}
