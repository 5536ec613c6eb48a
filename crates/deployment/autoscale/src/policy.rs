//! The operator's settings.

use crate::error::{AutoscaleError, require, require_positive, require_within};
use crate::peaks::KnownPeak;
use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};

pub(crate) const HOUR: i64 = 3_600;
pub(crate) const DAY: i64 = 24 * HOUR;
pub(crate) const WEEK: i64 = 7 * DAY;
pub(crate) const READERS_LIMIT: u32 = 10_000;

/// Whether the caller applies decisions.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    /// Decisions are only logged.
    #[default]
    Observe,
    /// Readers are started and stopped.
    Act,
}

/// The `[autoscale]` table. Only `reads_per_node` is required.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Policy {
    /// Default: `observe`.
    #[serde(default)]
    pub mode: Mode,
    /// The reads per second that one node can serve.
    pub reads_per_node: f64,
    /// Default: 0.
    #[serde(default)]
    pub min_readers: u32,
    /// Default: 10.
    #[serde(default = "number::<10>")]
    pub max_readers: u32,
    /// The time from starting a reader until it serves. Default: 600.
    #[serde(default = "number::<600>")]
    pub startup_seconds: u32,
    /// How long the load must have been low before a reader is removed. Default: 600.
    #[serde(default = "number::<600>")]
    pub scale_in_delay_seconds: u32,
    /// The least time between two removals. Default: 300.
    #[serde(default = "number::<300>")]
    pub scale_in_interval_seconds: u32,
    /// The highest utilization that a removal may leave the remaining nodes with. Default: 0.7.
    #[serde(default = "percent::<70>")]
    pub scale_in_threshold: f64,
    /// The P99 read latency above which a reader is added. Default: none, so latency is ignored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latency_target_ms: Option<f64>,
    /// How long latency must exceed its target, and how long a new reader gets to lower it. Default: 60.
    #[serde(default = "number::<60>")]
    pub latency_delay_seconds: u32,
    /// The utilization below which high latency is not attributed to a lack of readers. Default: 0.5.
    #[serde(default = "percent::<50>")]
    pub latency_busy_threshold: f64,
    /// Whether the forecast adds readers. Known peaks apply either way. Default: true.
    #[serde(default = "enabled")]
    pub forecast: bool,
    /// How far beyond the startup time forecasts and known peaks are provided for. Default: 3600.
    #[serde(default = "number::<3600>")]
    pub lookahead_seconds: u32,
    /// The share of the time in which the load should stay below the forecast's upper bound. Default: 0.9.
    #[serde(default = "percent::<90>")]
    pub forecast_quantile: f64,
    /// The forecast predicts the peak load of intervals of this length. It must divide a day. Default: 300.
    #[serde(default = "number::<300>")]
    pub forecast_step_seconds: u32,
    /// The IANA time zone of seasons, known peaks and budget months. Default: `UTC`.
    #[serde(default = "utc", with = "jiff::fmt::serde::tz::required")]
    pub time_zone: TimeZone,
    /// The price of one reader for one hour, in any currency. Default: 0.
    #[serde(default)]
    pub hourly_price: f64,
    /// The unit in which readers are billed. A reader is kept until its paid period ends. Default: 1.
    #[serde(default = "number::<1>")]
    pub billing_period_seconds: u32,
    /// The spending limit for a calendar month, in the currency of `hourly_price`. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub monthly_budget: Option<f64>,
    /// Whether the budget also limits the readers that measured demand needs. Default: false.
    #[serde(default)]
    pub hard_budget: bool,
    /// Peaks that the operator expects, such as paydays. Default: none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub known_peaks: Vec<KnownPeak>,
}

fn number<const N: u32>() -> u32 {
    N
}

fn percent<const N: u32>() -> f64 {
    f64::from(N) / 100.0
}

fn enabled() -> bool {
    true
}

fn utc() -> TimeZone {
    TimeZone::UTC
}

impl Policy {
    /// The default policy for nodes that serve `reads_per_node` reads per second.
    #[must_use]
    pub fn new(reads_per_node: f64) -> Self {
        Self {
            mode: Mode::Observe,
            reads_per_node,
            min_readers: 0,
            max_readers: 10,
            startup_seconds: 600,
            scale_in_delay_seconds: 600,
            scale_in_interval_seconds: 300,
            scale_in_threshold: 0.7,
            latency_target_ms: None,
            latency_delay_seconds: 60,
            latency_busy_threshold: 0.5,
            forecast: true,
            lookahead_seconds: 3_600,
            forecast_quantile: 0.9,
            forecast_step_seconds: 300,
            time_zone: TimeZone::UTC,
            hourly_price: 0.0,
            billing_period_seconds: 1,
            monthly_budget: None,
            hard_budget: false,
            known_peaks: Vec::new(),
        }
    }

    /// Checks every setting.
    ///
    /// # Errors
    ///
    /// `ASC-0001`, which names the first invalid field.
    pub fn validate(&self) -> Result<(), AutoscaleError> {
        const DAY: u32 = self::DAY as u32;
        require_positive(self.reads_per_node, "reads_per_node")?;
        for (field, value, range) in [
            ("max_readers", self.max_readers, (0, READERS_LIMIT)),
            ("min_readers", self.min_readers, (0, self.max_readers)),
            ("startup_seconds", self.startup_seconds, (0, DAY / 2)),
            ("lookahead_seconds", self.lookahead_seconds, (0, DAY / 2)),
            ("scale_in_delay_seconds", self.scale_in_delay_seconds, (0, DAY)),
            (
                "scale_in_interval_seconds",
                self.scale_in_interval_seconds,
                (0, DAY),
            ),
            ("latency_delay_seconds", self.latency_delay_seconds, (0, DAY)),
            ("forecast_step_seconds", self.forecast_step_seconds, (300, DAY)),
            (
                "billing_period_seconds",
                self.billing_period_seconds,
                (1, 31 * DAY),
            ),
        ] {
            require_within(value, range, field)?;
        }
        for (field, value, range) in [
            ("scale_in_threshold", self.scale_in_threshold, (0.05, 1.0)),
            ("latency_busy_threshold", self.latency_busy_threshold, (0.0, 1.0)),
            ("forecast_quantile", self.forecast_quantile, (0.5, 0.999)),
            ("hourly_price", self.hourly_price, (0.0, 1e12)),
        ] {
            require_within(value, range, field)?;
        }
        require(
            DAY.is_multiple_of(self.forecast_step_seconds),
            "forecast_step_seconds",
            "must divide a day, as 300, 900 and 3600 do",
        )?;
        if let Some(target) = self.latency_target_ms {
            require_positive(target, "latency_target_ms")?;
        }
        if let Some(budget) = self.monthly_budget {
            require_positive(budget, "monthly_budget")?;
            require(
                self.hourly_price > 0.0,
                "monthly_budget",
                "needs an `hourly_price` above 0",
            )?;
        }
        let has_budget = self.monthly_budget.is_some();
        require(
            has_budget || !self.hard_budget,
            "hard_budget",
            "needs a `monthly_budget`",
        )?;
        let mut peaks = self.known_peaks.iter().enumerate();
        peaks.try_for_each(|(index, peak)| peak.validate(&format!("known_peaks[{index}]")))
    }

    /// The readers that `load` needs besides the writer-eligible nodes.
    pub(crate) fn readers_for(&self, load: f64, base_nodes: u32) -> u32 {
        // The tolerance keeps a rounding error from adding a reader at exactly full load.
        let nodes = (load / self.reads_per_node - 1e-9).ceil() as u32;
        nodes.saturating_sub(base_nodes)
    }

    /// The reads per second that the writer-eligible nodes and `readers` serve together.
    pub(crate) fn capacity(&self, readers: u32, base_nodes: u32) -> f64 {
        (f64::from(readers) + f64::from(base_nodes)) * self.reads_per_node
    }

    /// How far ahead capacity is provided for, in seconds.
    pub(crate) fn lead_seconds(&self) -> i64 {
        i64::from(self.startup_seconds) + i64::from(self.lookahead_seconds)
    }
}
