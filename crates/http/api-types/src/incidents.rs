//! Incidents, as a monitoring host reports them. A node authorizes the request and passes the response on.

use crate::values::Uint64;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The categories of incidents.
pub const CATEGORIES: [&str; 3] = ["availability", "integrity", "security"];

/// Incidents, newest first.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct IncidentList {
    /// At most 200.
    pub incidents: Vec<Incident>,
    /// Whether there are older ones. Pass the last `opened` as `before` to list them.
    pub truncated: bool,
}

/// One period of trouble, however many alerts and failovers it caused.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Incident {
    /// The category's first letter and the time of opening, such as `A-20270115-031502`.
    pub id: String,
    /// At most one incident of each category is open.
    #[schemars(extend("enum" = CATEGORIES))]
    pub category: String,
    /// That of its most urgent alert.
    #[schemars(extend("enum" = ["page", "ticket"]))]
    pub severity: String,
    /// How far its handling has come.
    #[schemars(extend("enum" = ["open", "acknowledged", "resolved", "reviewed"]))]
    pub status: String,
    /// What opened it.
    pub title: String,
    /// In nanoseconds since 1970.
    pub opened: Uint64,
    /// The first person who acknowledged it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub acknowledged_by: Option<String>,
    /// In nanoseconds since 1970. Absent while it is open.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resolved: Option<Uint64>,
    /// The time to recovery, or the time so far.
    pub duration_seconds: f64,
    /// How long the probe found the ledger unavailable so far. It is final shortly after the recovery.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub downtime_seconds: Option<f64>,
}

/// An incident with its timeline and its review.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct IncidentDetails {
    /// Its summary.
    pub incident: Incident,
    /// The alerts that keep it open.
    pub firing: Vec<String>,
    /// Oldest first. It starts ten minutes before the incident.
    pub timeline: Vec<TimelineEntry>,
    /// The work that its review asks for.
    pub actions: Vec<ReviewAction>,
    /// Absent until the review is finished.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// The post-incident review or its draft, in Markdown.
    pub review: String,
}

/// Something that happened before or during an incident.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct TimelineEntry {
    /// In nanoseconds since 1970.
    pub time: Uint64,
    /// The person's name. Absent if the system wrote the entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// What happened.
    pub text: String,
}

/// Work that a review asks for.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ReviewAction {
    /// Eight hexadecimal digits.
    pub id: String,
    /// The id of its incident.
    pub incident: String,
    /// What is to be done.
    pub text: String,
    /// Who does it.
    pub owner: String,
    /// The last day on which it is on time, such as `2027-01-31`.
    pub due: String,
    /// An overdue action raises a ticket.
    #[schemars(extend("enum" = ["open", "overdue", "done"]))]
    pub status: String,
}

/// The figures of a period's incidents, and what is outstanding.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct IncidentReport {
    /// The start of the period, or of the records if they are younger, in nanoseconds since 1970.
    pub since: Uint64,
    /// The number of availability incidents.
    pub failures: u32,
    /// Their downtime, as the probe measured it.
    pub downtime_seconds: f64,
    /// That downtime as a fraction of what 99.99 % availability allows in a year.
    pub yearly_budget_spent: f64,
    /// The mean time between failures. Absent if there was none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mtbf_seconds: Option<f64>,
    /// The mean time to recovery. Absent if no failure has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mttr_seconds: Option<f64>,
    /// The mean time to acknowledgement. Absent if no incident was acknowledged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mtta_seconds: Option<f64>,
    /// The number of integrity incidents.
    pub integrity_incidents: u32,
    /// By kind and severity.
    pub security_incidents: Vec<SecurityIncidentCount>,
    /// From all reviews, whatever the period.
    pub open_actions: Vec<ReviewAction>,
    /// What the cluster does by itself.
    pub responses: Vec<AutomaticResponse>,
    /// The windows that have not ended.
    pub maintenance: Vec<MaintenanceWindow>,
}

/// The number of security incidents of one kind and severity.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct SecurityIncidentCount {
    /// The alert that opened them, or `manual`.
    pub kind: String,
    /// `page` or `ticket`.
    pub severity: String,
    /// How many opened in the period.
    pub count: u32,
}

/// Something that the cluster does by itself in response to a fault.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct AutomaticResponse {
    /// Such as `election` or `promotion`.
    pub name: String,
    /// A sentence in English.
    pub description: String,
    /// When it last happened, in nanoseconds since 1970. Absent if it never did.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_time: Option<Uint64>,
    /// What happened then.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_occurrence: Option<String>,
}

/// A period in which failovers and lost hosts open no incident.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct MaintenanceWindow {
    /// Eight hexadecimal digits.
    pub id: String,
    /// What is planned.
    pub title: String,
    /// In nanoseconds since 1970.
    pub start: Uint64,
    /// In nanoseconds since 1970.
    pub end: Uint64,
    /// Whether the status page shows it. It does not show rollouts.
    pub public: bool,
}
