//! Decides which events a monitor records for what it observes, and which incidents need attention.

use crate::event::{Alert, Category, Event, Fact, Severity, Step};
use crate::incident::Incident;
use crate::records::Records;
use jiff::{SignedDuration, Timestamp};
use std::collections::BTreeSet;

/// The alerts whose category is not that of an ordinary page, and the tickets that open an incident.
const CATEGORIES: [(&str, Category); 10] = [
    ("HostLost", Category::Availability),
    ("AnswersAreWrong", Category::Integrity),
    ("BooksAreInconsistent", Category::Integrity),
    ("TablesDiffer", Category::Integrity),
    ("DrillFailed", Category::Integrity),
    ("ArchiveWasRepaired", Category::Integrity),
    ("AuditRecordsAreMissing", Category::Integrity),
    ("CriticalCaseIsOpen", Category::Security),
    ("CaseIsOpen", Category::Security),
    ("AbuseDetected", Category::Security),
];
/// A rollout's last failover can complete just after its maintenance window has ended.
const MAINTENANCE_GRACE: SignedDuration = SignedDuration::from_secs(10);

/// The summary of a node's report on a change of writer.
#[derive(Clone, Debug)]
pub struct FailoverReport {
    /// When the new writer began to write.
    pub at: Timestamp,
    pub term: String,
    pub writer: String,
    /// As in `shanraq cluster report --json`.
    pub reason: String,
    /// Whether the check of the hash chain or of the balances failed.
    pub has_failed: bool,
}

impl Records {
    /// When the first monitor started.
    pub fn begin(&self) -> Option<Timestamp> {
        self.begin
    }

    /// The time up to which a monitor's alerts are certainly recorded.
    pub fn recorded_until(&self, monitor: &str) -> Option<Timestamp> {
        self.last_alert_events.get(monitor).copied().or(self.begin)
    }

    /// The alerts that are recorded as firing on a monitor.
    pub fn firing_on(&self, monitor: &str) -> BTreeSet<Alert> {
        let firing = self.firing.iter().filter(|(_, it)| it.monitors.contains(monitor));
        firing.map(|(alert, _)| alert.clone()).collect()
    }

    /// The events that take a monitor from the alerts `before` to the alerts `after`.
    pub fn alert_events(
        &self,
        monitor: &str,
        at: Timestamp,
        [before, after]: [&BTreeSet<Alert>; 2],
        mut summary: impl FnMut(&Alert) -> String,
    ) -> Vec<Event> {
        let started = after.difference(before).map(|alert| {
            let fact = Fact::AlertFiring {
                monitor: monitor.to_owned(),
                alert: alert.clone(),
                summary: summary(alert),
                opens: category(alert).filter(|category| {
                    let is_expected = *category == Category::Availability && alert.severity != "page";
                    !(is_expected && self.is_in_maintenance(at))
                }),
            };
            alert_event(monitor, at, alert, fact)
        });
        let ended = before
            .difference(after)
            .map(|alert| resolved_event(monitor, at, alert));
        started.chain(ended).collect()
    }

    /// Ends the alerts of the monitors that can no longer do that themselves. If such an alert is real, this
    /// monitor reports it too.
    pub fn abandoned_alert_events(&self, at: Timestamp, is_watching: impl Fn(&str) -> bool) -> Vec<Event> {
        let pairs = self.firing.iter();
        let pairs = pairs.flat_map(|(alert, it)| it.monitors.iter().map(move |monitor| (alert, monitor)));
        let abandoned = pairs.filter(|(_, monitor)| !is_watching(monitor));
        abandoned
            .map(|(alert, monitor)| resolved_event(monitor, at, alert))
            .collect()
    }

    /// The event for a change of writer, unless it is recorded already or is older than the records.
    pub fn failover_event(&self, report: &FailoverReport) -> Option<Event> {
        let FailoverReport { at, term, writer, .. } = report;
        let (cause, is_planned) = match report.reason.as_str() {
            "first_term" => ("The ledger started", true),
            "handed_over" => ("The writer handed over", true),
            "primary_changed" => ("PostgreSQL failed over", false),
            "stepped_down" => ("The writer could not reach PostgreSQL and stepped down", false),
            "lease_lost" => ("The writer was lost", false),
            _ => ("The writer stopped", false),
        };
        let mut text = format!("{cause}. The node on {writer} is the writer in term {term}.");
        let opens = if report.has_failed {
            text += " Its check of the hash chain or the balances failed.";
            Some(Category::Integrity)
        } else {
            (!is_planned && !self.is_in_maintenance(*at)).then_some(Category::Availability)
        };
        let key = format!("failover/{term}/{}/{}", at.as_second(), report.has_failed);
        let is_new = !self.has_event(&key) && self.begin.is_some_and(|begin| begin <= *at);
        let (at, fact) = (*at, Fact::Failover { text, opens });
        is_new.then_some(Event { at, key, fact })
    }

    /// Resolves the open outage if it has been quiet for long enough.
    pub fn automatic_resolution(&self, now: Timestamp, quiet_period: SignedDuration) -> Option<Event> {
        let incident = self
            .open_incidents()
            .find(|it| !it.needs_person && it.firing.is_empty())?;
        let fact = Fact::Step {
            incident: incident.id.clone(),
            by: None,
            step: Step::Resolve {
                text: None,
                force: false,
            },
        };
        let key = format!("resolve/{}/{}", incident.id, now.as_second());
        (now.duration_since(incident.last_signal) >= quiet_period).then_some(Event { at: now, key, fact })
    }

    /// The open incidents that nobody has acknowledged within the time that a severity allows. One that began as a
    /// ticket and became a page escalates once for each.
    pub fn to_escalate(
        &self,
        now: Timestamp,
        allowed: impl Fn(Severity) -> SignedDuration,
    ) -> Vec<(&Incident, Severity)> {
        let mut late = Vec::new();
        for incident in self.open_incidents().filter(|it| it.acknowledged.is_none()) {
            let earlier =
                (incident.opened < incident.severity_since).then_some((Severity::Ticket, incident.opened));
            for (severity, since) in earlier
                .into_iter()
                .chain([(incident.severity, incident.severity_since)])
            {
                let due = since.checked_add(allowed(severity)).unwrap_or(Timestamp::MAX);
                let was_current = severity == incident.severity
                    || due < incident.severity_since && !incident.was_acknowledged;
                late.extend((due <= now && was_current).then_some((incident, severity)));
            }
        }
        late
    }

    fn is_in_maintenance(&self, at: Timestamp) -> bool {
        let mut windows = self.maintenance().iter().filter(|it| it.start < it.end);
        windows.any(|it| it.start <= at && at.duration_since(it.end) < MAINTENANCE_GRACE)
    }
}

fn category(alert: &Alert) -> Option<Category> {
    let listed = CATEGORIES.iter().find(|(name, _)| *name == alert.name);
    let default = (alert.severity == "page").then_some(Category::Availability);
    listed.map(|(_, category)| *category).or(default)
}

fn resolved_event(monitor: &str, at: Timestamp, alert: &Alert) -> Event {
    let fact = Fact::AlertResolved {
        monitor: monitor.to_owned(),
        alert: alert.clone(),
    };
    alert_event(monitor, at, alert, fact)
}

fn alert_event(monitor: &str, at: Timestamp, alert: &Alert, fact: Fact) -> Event {
    let key = format!("alert/{monitor}/{}/{}", at.as_millisecond(), alert.describe());
    Event { at, key, fact }
}
