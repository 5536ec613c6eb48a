//! An incident, and the things that belong to one.

use crate::event::{Alert, Category, Severity, Step};
use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use std::collections::BTreeSet;

/// One period of trouble, however many alerts and failovers it caused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Incident {
    pub id: String,
    pub category: Category,
    pub severity: Severity,
    /// The summary of its first page, or else of whatever opened it.
    pub title: String,
    /// What opened it: an alert's name, `failover` or `manual`.
    pub kind: String,
    pub opened: Timestamp,
    /// When it reached its severity. The time to acknowledge it counts from here.
    pub(crate) severity_since: Timestamp,
    /// The last time that one of its alerts started or ended, or that a failover happened.
    pub last_signal: Timestamp,
    /// The alerts that keep it open.
    pub firing: BTreeSet<Alert>,
    /// Whether a person declared it or published an update, so that a person must also resolve it.
    pub needs_person: bool,
    pub acknowledged: Option<(Timestamp, String)>,
    /// Whether anybody ever did, even at a lower severity.
    pub(crate) was_acknowledged: bool,
    /// The last step that a person took, for recognizing a repeated request.
    pub(crate) last_step: Option<(Timestamp, String, Step)>,
    pub resolved: Option<Timestamp>,
    /// As the probe has measured it so far. It is final shortly after the recovery.
    pub downtime: Option<SignedDuration>,
    /// The texts for the public status page, oldest first.
    pub updates: Vec<(Timestamp, String)>,
    pub actions: Vec<Action>,
    /// The finished review. Its text is the cause.
    pub review: Option<Entry>,
    /// Its own part of the timeline, oldest first.
    pub(crate) entries: Vec<Entry>,
}

/// A line of a timeline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub at: Timestamp,
    /// Absent if the system wrote it.
    pub by: Option<String>,
    pub text: String,
}

/// Work that a review asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Action {
    pub id: String,
    pub text: String,
    pub owner: String,
    /// The last day on which it is on time, in UTC.
    pub due: Date,
    pub completed: Option<Timestamp>,
}

/// A period in which failovers and lost hosts are expected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Maintenance {
    pub id: String,
    pub title: String,
    pub start: Timestamp,
    pub end: Timestamp,
    /// When it was announced, or ended by hand.
    pub changed: Timestamp,
    /// Whether a rollout announced it. Such a window is not public, and it pauses autoscaling.
    pub is_rollout: bool,
}

impl Incident {
    pub fn is_open(&self) -> bool {
        self.resolved.is_none()
    }

    /// `open`, `acknowledged`, `resolved` or `reviewed`.
    pub fn status(&self) -> &'static str {
        match (self.is_open(), &self.acknowledged, &self.review) {
            (true, None, _) => "open",
            (true, Some(_), _) => "acknowledged",
            (false, _, None) => "resolved",
            (false, _, Some(_)) => "reviewed",
        }
    }

    /// When the trouble ended, which for an outage is earlier than its resolution. `None` while it lasts.
    pub fn recovered(&self) -> Option<Timestamp> {
        let is_measured = self.category == Category::Availability && self.kind != "manual";
        match is_measured && self.firing.is_empty() {
            true => Some(self.last_signal),
            false => self.resolved,
        }
    }

    /// The time to recovery. Alerts fire after an outage has begun, so the downtime counts if it is longer.
    pub fn duration(&self, now: Timestamp) -> SignedDuration {
        let elapsed = self.recovered().unwrap_or(now).duration_since(self.opened);
        elapsed.max(self.downtime.unwrap_or_default())
    }

    pub(crate) fn record(&mut self, at: Timestamp, by: Option<&str>, text: String) {
        let by = by.map(str::to_owned);
        self.entries.push(Entry { at, by, text });
    }
}

impl Action {
    pub fn is_overdue(&self, now: Timestamp) -> bool {
        self.completed.is_none() && self.due < now.to_zoned_datetime(TimeZone::UTC).date()
    }

    /// `open`, `overdue` or `done`.
    pub fn status(&self, now: Timestamp) -> &'static str {
        match self.completed {
            Some(_) => "done",
            None if self.is_overdue(now) => "overdue",
            None => "open",
        }
    }
}

impl Maintenance {
    pub fn is_active(&self, at: Timestamp) -> bool {
        (self.start..self.end).contains(&at)
    }
}

/// The id of an action or a maintenance window: a hash of its event's key, which is the same on every monitor.
pub(crate) fn short_id(key: &str) -> String {
    let fnv = |hash: u32, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    format!("{:08x}", key.bytes().fold(0x811c_9dc5, fnv))
}
