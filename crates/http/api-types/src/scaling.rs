//! The state of autoscaling, as the planner reports it. A node authorizes the request and passes the response on.

use crate::values::Uint64;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The state of autoscaling.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Autoscaling {
    /// Absent if the topology has no `[autoscale]` table.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub planner: Option<PlannerState>,
}

/// What the planner measures, expects and has decided. Loads are in reads per second.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct PlannerState {
    /// What applies the decisions. With `observe`, nothing does.
    #[schemars(extend("enum" = ["observe", "hook", "keda"]))]
    pub mode: String,
    /// The latest decision.
    pub decision: ScalingEntry,
    /// The load that the serving nodes can carry.
    pub capacity: f64,
    /// In the order in which they are started.
    pub readers: Vec<ReaderState>,
    /// The planner uses the forecast only while it is `active`.
    #[schemars(extend("enum" = ["disabled", "warming_up", "stale", "inaccurate", "active"]))]
    pub forecast_status: String,
    /// What readers have cost in this month.
    pub month_cost: f64,
    /// What they are expected to cost by its end.
    pub projected_month_cost: f64,
    /// Absent if none is set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub monthly_budget: Option<f64>,
    /// The last 24 hours, oldest first.
    pub past: Vec<LoadPoint>,
    /// The next 24 hours, without known peaks. Empty during the planner's first day.
    pub forecast: Vec<LoadPoint>,
    /// Changes, blocked changes and their outcomes, newest first.
    pub log: Vec<ScalingEntry>,
}

/// A reader that the planner can start and stop.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ReaderState {
    /// Its host's name.
    pub name: String,
    /// A reader has `failed` if it did not start.
    #[schemars(extend("enum" = ["serving", "starting", "stopping", "stopped", "failed"]))]
    pub state: String,
}

/// The peak load of one interval.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct LoadPoint {
    /// The start of the interval, in nanoseconds since 1970.
    pub time: Uint64,
    /// Measured or expected.
    pub load: f64,
    /// The lowest capacity in a past interval.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub capacity: Option<f64>,
    /// The load that the planner provides for in a future interval.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upper_bound: Option<f64>,
}

/// A decision, or what became of a reader.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ScalingEntry {
    /// In nanoseconds since 1970.
    pub time: Uint64,
    /// A sentence in English.
    pub explanation: String,
    /// Present for a decision.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub plan: Option<ScalingPlan>,
}

/// The inputs and the result of a decision.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ScalingPlan {
    /// The reads per second that any node may serve. Absent if no node answered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub load: Option<f64>,
    /// Their latency. Absent if there were too few.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency_p99_ms: Option<f64>,
    /// The readers that the load needs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub load_readers: Option<u32>,
    /// The readers that the forecast or a known peak needs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub forecast_readers: Option<u32>,
    /// The readers that the latency target needs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency_readers: Option<u32>,
    /// The result.
    pub desired_readers: u32,
    /// The rule that decided, such as `load`, `forecast` or `budget`.
    pub rule: String,
    /// The price of the desired readers for one hour.
    pub hourly_cost: f64,
    /// Conditions that may need attention, such as `at_maximum`.
    pub flags: Vec<String>,
}
