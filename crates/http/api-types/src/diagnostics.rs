//! Alerts and log lines, as a monitoring host reports them. A node authorizes the request and passes the
//! response on.

use crate::values::Uint64;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Alerts, most recently seen first.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct AlertList {
    /// One entry for each combination of name, severity and host.
    pub alerts: Vec<Alert>,
}

/// An alert that is firing or has fired.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Alert {
    /// The name of the alerting rule, such as `LedgerIsDown`.
    pub name: String,
    /// `page`, `ticket` or `notice`.
    pub severity: String,
    /// The affected host, if the alert concerns one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// When the alert was last seen firing, in nanoseconds since 1970.
    pub last_seen: Uint64,
    /// Whether it is firing now.
    pub firing: bool,
}

/// One occurrence of an alert, and what happened around its start.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct AlertContext {
    /// What the alert means, once for each of its series.
    pub summaries: Vec<String>,
    /// A URL, or a file in the manual.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub runbook: Option<String>,
    /// In nanoseconds since 1970. Absent if the alert did not fire in the day before `at`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started: Option<Uint64>,
    /// In nanoseconds since 1970. Absent while the alert is firing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resolved: Option<Uint64>,
    /// The event that most likely caused the alert.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub likely_cause: Option<String>,
    /// What happened to the cluster, from cause to effect.
    pub events: Vec<ClusterEvent>,
    /// The other alerts that fired at the same time.
    pub other_alerts: Vec<Alert>,
    /// The slowest request of each kind.
    pub slow_requests: Vec<LogLine>,
    /// The warnings, errors and failover steps that all hosts logged.
    pub logs: LogLines,
}

/// A change in the cluster, such as a lost host.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ClusterEvent {
    /// A sentence in English.
    pub description: String,
    /// When it was first seen, in nanoseconds since 1970. Absent if it began before the alert's context.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<Uint64>,
}

/// Log lines from all hosts.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct LogLines {
    /// Oldest first.
    pub lines: Vec<LogLine>,
    /// Whether more lines match than are listed.
    pub truncated: bool,
    /// The hosts whose logs could not be read, each with the reason.
    pub unreadable_hosts: BTreeMap<String, String>,
}

/// One log line of any service.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct LogLine {
    /// In nanoseconds since 1970.
    pub time: Uint64,
    /// The host's name in the topology.
    pub host: String,
    /// The service, such as `node` or `postgres`.
    pub service: String,
    /// The severity.
    #[schemars(extend("enum" = LOG_LEVELS))]
    pub level: String,
    /// The text on one line, with control characters escaped.
    pub message: String,
    /// The request that the line belongs to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trace_id: Option<String>,
    /// All other fields, as text.
    pub fields: BTreeMap<String, String>,
    /// The duration of the slow or failed request that the line reports.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub took_ms: Option<f64>,
    /// Where that request spent its time, in the order of the stages. Empty for other lines.
    pub stages: Vec<RequestStage>,
}

/// The time that a request spent in one stage.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct RequestStage {
    /// The stage, such as `queue` or `commit`.
    pub name: String,
    /// Its duration.
    pub ms: f64,
}

/// How many lines each host logged over a period, without debug lines.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct LogVolume {
    /// The start of the first interval, in nanoseconds since 1970.
    pub since: Uint64,
    /// The length of each of the period's 60 intervals.
    pub interval_seconds: f64,
    /// One for each host and level that has lines.
    pub series: Vec<LogVolumeSeries>,
    /// The hosts whose logs could not be read, each with the reason.
    pub unreadable_hosts: BTreeMap<String, String>,
}

/// The lines of one host at one level.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct LogVolumeSeries {
    /// The host's name in the topology.
    pub host: String,
    /// The severity.
    #[schemars(extend("enum" = LOG_LEVELS))]
    pub level: String,
    /// The number of lines in each interval, oldest first.
    pub counts: Vec<u32>,
}

/// From most to least severe.
pub const LOG_LEVELS: [&str; 6] = ["fatal", "error", "warn", "info", "debug", "trace"];
