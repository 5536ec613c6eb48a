//! The planner's input and output.

use crate::forecast::ForecastStatus;
use crate::policy::Mode;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// What the caller measured at one moment. A negative or non-finite measurement counts as missing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct Observation {
    pub now: Timestamp,
    /// The reads per second that any node may serve, summed over the cluster.
    pub load: Option<f64>,
    /// The P99 latency of those reads.
    pub latency_p99_ms: Option<f64>,
    /// The writer-eligible nodes that also serve reads.
    pub base_nodes: u32,
    /// The readers that cost money: those that serve, start or have failed.
    pub readers_running: u32,
    /// The running readers that serve reads.
    pub readers_serving: u32,
    /// The running readers that are still starting.
    pub readers_starting: u32,
}

impl Observation {
    pub(crate) fn sanitized(&self) -> Self {
        Self {
            load: self.load.filter(is_measurement),
            latency_p99_ms: self.latency_p99_ms.filter(is_measurement),
            ..*self
        }
    }
}

/// The upper limit keeps sums and squares finite.
pub(crate) fn is_measurement(value: &f64) -> bool {
    (0.0..=1e18).contains(value)
}

/// The rule that set the desired count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Rule {
    /// The measured load needs this many readers.
    Load,
    /// The forecast's upper bound needs this many readers.
    Forecast,
    /// A known peak needs this many readers.
    KnownPeak,
    /// High latency added a reader, or keeps one.
    Latency,
    /// `min_readers` raised the count.
    Minimum,
    /// `max_readers` limited the count.
    Maximum,
    /// The budget limited the count.
    Budget,
    /// The load is unknown, so capacity is held.
    MissingData,
    /// A reader is spare, but the conditions for removing it are not met yet.
    ScaleInWait,
    /// A reader is spare, but its paid period has not ended.
    PaidPeriod,
    /// One reader is removed.
    ScaleIn,
}

impl Rule {
    /// The serialized name, for metric labels and tables.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Load => "load",
            Self::Forecast => "forecast",
            Self::KnownPeak => "known_peak",
            Self::Latency => "latency",
            Self::Minimum => "minimum",
            Self::Maximum => "maximum",
            Self::Budget => "budget",
            Self::MissingData => "missing_data",
            Self::ScaleInWait => "scale_in_wait",
            Self::PaidPeriod => "paid_period",
            Self::ScaleIn => "scale_in",
        }
    }
}

/// A condition that an operator may want an alert for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Flag {
    /// The load is unknown.
    MissingData,
    /// Demand needs more than `max_readers`.
    AtMaximum,
    /// The last added reader did not lower the latency, so latency adds no more.
    LatencyNotImproving,
    /// The budget does not cover the readers for the forecast or a known peak.
    ForecastDropped,
    /// The desired readers cost more than the budget allows.
    OverBudget,
    /// The hard budget withholds readers that measured demand needs.
    BudgetCapped,
    /// A running reader neither serves nor starts.
    ReaderNotServing,
}

impl Flag {
    /// Every flag, for exporting one gauge each.
    pub const ALL: [Self; 7] = [
        Self::MissingData,
        Self::AtMaximum,
        Self::LatencyNotImproving,
        Self::ForecastDropped,
        Self::OverBudget,
        Self::BudgetCapped,
        Self::ReaderNotServing,
    ];

    /// The serialized name, for metric labels and tables.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::MissingData => "missing_data",
            Self::AtMaximum => "at_maximum",
            Self::LatencyNotImproving => "latency_not_improving",
            Self::ForecastDropped => "forecast_dropped",
            Self::OverBudget => "over_budget",
            Self::BudgetCapped => "budget_capped",
            Self::ReaderNotServing => "reader_not_serving",
        }
    }
}

/// Spending on readers, in the currency of `hourly_price`.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Cost {
    /// The price of the desired readers for one hour.
    pub hourly: f64,
    pub spent_this_month: f64,
    /// The month's total, if the desired readers run for an hour and the recent average runs after that.
    pub projected_this_month: f64,
    pub monthly_budget: Option<f64>,
    /// The most readers that the budget allows now.
    pub affordable_readers: Option<u32>,
}

/// One result of the planner, with everything needed to explain it later.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Decision {
    pub observation: Observation,
    pub mode: Mode,
    pub forecast_status: ForecastStatus,
    /// The highest load to provide for within the lookahead: the forecast's upper bound, or a known peak.
    pub forecast_load: Option<f64>,
    /// The name of the known peak, if it set `forecast_load`.
    pub known_peak: Option<String>,
    /// The readers that the measured load needs.
    pub load_readers: Option<u32>,
    /// The readers that `forecast_load` needs, before the budget applies.
    pub forecast_readers: Option<u32>,
    /// The readers that latency asks for.
    pub latency_readers: Option<u32>,
    /// The count that this decision starts from: the last desired count, or the running readers if there is
    /// none or if something else has since started more.
    pub previous_readers: u32,
    pub desired_readers: u32,
    pub rule: Rule,
    pub cost: Cost,
    pub flags: Vec<Flag>,
    /// One English sentence.
    pub explanation: String,
}

impl Decision {
    /// Whether the desired count differs from the previous one.
    #[must_use]
    pub fn is_change(&self) -> bool {
        self.desired_readers != self.previous_readers
    }
}
