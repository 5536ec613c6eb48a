//! The stored events. Their JSON form is a storage format: add variants and optional fields, and change none.

use jiff::Timestamp;
use jiff::civil::Date;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Something that a monitor observed or a person did.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Event {
    pub at: Timestamp,
    /// Of several events with the same key, only the earliest counts. This removes the duplicates that come
    /// from two monitors or from a retry.
    pub key: String,
    #[serde(flatten)]
    pub fact: Fact,
}

/// What happened.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Fact {
    /// The first monitor started. Measures cover the time since then.
    RecordsBegin,
    /// A monitor's Prometheus started to fire an alert. `opens` is absent if the alert only annotates.
    AlertFiring {
        monitor: String,
        alert: Alert,
        summary: String,
        opens: Option<Category>,
    },
    AlertResolved {
        monitor: String,
        alert: Alert,
    },
    /// A new writer took over. `opens` is absent if that was planned.
    Failover {
        text: String,
        opens: Option<Category>,
    },
    /// Context for timelines, such as a restart or a new version of the settings.
    Change {
        text: String,
        response: Option<Response>,
    },
    /// A person declared an incident.
    Opened {
        category: Category,
        title: String,
        by: String,
    },
    /// `by` is absent if a monitor took the step.
    Step {
        incident: String,
        by: Option<String>,
        step: Step,
    },
    /// How long the probe found the ledger unavailable during an incident.
    Downtime {
        incident: String,
        milliseconds: u64,
    },
    /// A maintenance window. A rollout announces itself with one that is not public.
    Maintenance {
        title: String,
        start: Timestamp,
        end: Timestamp,
        is_rollout: bool,
        by: String,
    },
    MaintenanceEnded {
        maintenance: String,
        by: String,
    },
}

/// A step in the handling of an incident.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Step {
    Acknowledge,
    Note {
        text: String,
    },
    /// Puts a text on the public status page.
    Publish {
        text: String,
    },
    /// Without `force`, this has no effect while one of the incident's alerts is firing.
    Resolve {
        text: Option<String>,
        force: bool,
    },
    AddAction {
        text: String,
        owner: String,
        due: Date,
    },
    CompleteAction {
        action: String,
    },
    FinishReview {
        cause: String,
    },
}

/// One series of an alerting rule.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Alert {
    pub name: String,
    /// `page`, `ticket` or `notice`.
    pub severity: String,
    /// The remaining labels, such as `host`.
    pub labels: BTreeMap<String, String>,
}

/// What an incident threatens. At most one incident of each category is open.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Category {
    Availability,
    Integrity,
    Security,
}

/// How urgent an incident is: that of its most urgent alert.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    Ticket,
    Page,
}

/// Something that the cluster does by itself in response to a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Response {
    Election,
    Promotion,
    Rejoin,
    Restart,
    BalancerRemoval,
    Rollback,
    AbuseBlocking,
    Scaling,
}

impl Event {
    /// A context event that is a duplicate only of one with the same time and text.
    pub fn change(at: Timestamp, text: String, response: Option<Response>) -> Self {
        Self {
            at,
            key: format!("change/{}/{text}", at.as_second()),
            fact: Fact::Change { text, response },
        }
    }

    /// The event that a monitor stores when it finds no records.
    pub fn records_begin(at: Timestamp) -> Self {
        Self {
            at,
            key: "records-begin".to_owned(),
            fact: Fact::RecordsBegin,
        }
    }
}

impl Alert {
    /// The name, followed by the label values that tell this series from the others.
    pub fn describe(&self) -> String {
        let values: Vec<&str> = self.labels.values().map(String::as_str).collect();
        match values.is_empty() {
            true => self.name.clone(),
            false => format!("{} ({})", self.name, values.join(", ")),
        }
    }
}

impl Category {
    pub const ALL: [Self; 3] = [Self::Availability, Self::Integrity, Self::Security];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Availability => "availability",
            Self::Integrity => "integrity",
            Self::Security => "security",
        }
    }

    /// The id of an incident of this category that opens at a time, such as `A-20270115-031502`.
    pub(crate) fn incident_id(self, at: Timestamp) -> String {
        let letter = self.as_str()[..1].to_uppercase();
        format!("{letter}-{}", at.strftime("%Y%m%d-%H%M%S"))
    }
}

impl Severity {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Ticket => "ticket",
            Self::Page => "page",
        }
    }
}

impl Response {
    /// Every response, with its name and what it does.
    #[rustfmt::skip]
    pub const ALL: [(Self, &'static str, &'static str); 8] = [
        (Self::Election, "election", "The nodes elect a new writer when the writer fails."),
        (Self::Promotion, "promotion", "A PostgreSQL standby is promoted when the primary fails."),
        (Self::Rejoin, "rejoin", "A former primary is rewound and rejoins as a standby."),
        (Self::Restart, "restart", "A service that exits is restarted."),
        (Self::BalancerRemoval, "balancer_removal", "HAProxy stops using a node that fails its health check."),
        (Self::Rollback, "rollback", "A rollout that harms the cluster is rolled back."),
        (Self::AbuseBlocking, "abuse_blocking", "Callers that guess keys, passwords or ids are blocked."),
        (Self::Scaling, "scaling", "Readers are started and stopped as the load changes."),
    ];
}
