//! Replays a load series through the planner, and through simpler sizing rules for comparison.

mod accuracy;
mod replay;
mod report;
mod timeline;

pub use report::{ForecastAccuracy, Outcome, Report};

use crate::error::{AutoscaleError, require_within};
use crate::history::Sample;
use crate::planner::duration;
use crate::policy::{DAY, Mode, Policy, READERS_LIMIT, WEEK};
use accuracy::Scorer;
use jiff::tz::TimeZone;
use replay::Replay;
use timeline::Timeline;

/// By default, the series' peak needs this many readers.
const READERS_AT_PEAK: f64 = 20.0;
const MAX_HEADROOM: f64 = 64.0;
const BISECTIONS: usize = 9;

/// The settings of [`backtest`]. The other fields override those of `policy`.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct BacktestOptions {
    /// Default: the default policy with at least one reader, no practical maximum, and readers that each
    /// serve a twentieth of the series' peak. The mode is ignored.
    pub policy: Option<Policy>,
    /// In the unit of the series' values.
    pub reads_per_node: Option<f64>,
    pub startup_seconds: Option<u32>,
    pub time_zone: Option<TimeZone>,
    /// The start of the series that is replayed but not scored. Default: seven days, or nothing if the series
    /// is shorter than ten.
    pub warm_up_seconds: Option<u32>,
    /// The writer-eligible nodes that also serve reads. Default: 0.
    pub base_nodes: u32,
}

impl BacktestOptions {
    fn policy(&self, timeline: &Timeline) -> Result<Policy, AutoscaleError> {
        let mut policy = self.policy.clone().unwrap_or_else(|| Policy {
            min_readers: u32::from(self.base_nodes == 0),
            max_readers: READERS_LIMIT,
            ..Policy::new(timeline.peak / READERS_AT_PEAK)
        });
        policy.mode = Mode::Act;
        policy.reads_per_node = self.reads_per_node.unwrap_or(policy.reads_per_node);
        policy.startup_seconds = self.startup_seconds.unwrap_or(policy.startup_seconds);
        policy.time_zone = self.time_zone.clone().unwrap_or(policy.time_zone);
        policy.validate()?;
        require_within(self.base_nodes, (0, READERS_LIMIT), "base_nodes")?;
        // A forecast cannot be finer than its data.
        let finest = timeline.step.clamp(policy.forecast_step_seconds.into(), DAY);
        let divisors = (300..=DAY).filter(|step| DAY % step == 0 && step % 60 == 0);
        let nearest = divisors.min_by_key(|step| (step - finest).abs());
        policy.forecast_step_seconds = nearest.unwrap_or(DAY) as u32;
        Ok(policy)
    }

    fn warm_up_seconds(&self, timeline: &Timeline) -> Result<i64, AutoscaleError> {
        let span = timeline.end - timeline.start;
        let default = if span >= 10 * DAY { WEEK } else { 0 };
        let warm_up = self.warm_up_seconds.map_or(default, i64::from);
        if warm_up + timeline.step > span {
            return Err(AutoscaleError::UnusableSeries(format!(
                "the series covers {}, which leaves nothing after a warm-up of {}; shorten the warm-up",
                duration(span),
                duration(warm_up)
            )));
        }
        Ok(warm_up)
    }
}

/// Replays `series` through the planner. The samples may be in any order, and invalid values count as gaps.
/// A value holds until the next sample, and a started reader serves after the startup time.
///
/// # Errors
///
/// `ASC-0001` for an invalid option. `ASC-0004` if the series has fewer than two samples, no load, less than
/// one sample a day or more than ten years, or if it ends within the warm-up.
pub fn backtest(series: &[Sample], options: &BacktestOptions) -> Result<Report, AutoscaleError> {
    let timeline = Timeline::new(series)?;
    let policy = options.policy(&timeline)?;
    let warm_up_seconds = options.warm_up_seconds(&timeline)?;
    let replay = Replay {
        timeline: &timeline,
        policy: &policy,
        base_nodes: options.base_nodes,
        scored_from: timeline.start + warm_up_seconds,
    };
    let mut scorer = Scorer::new(&timeline, &policy, replay.scored_from);
    let planner = replay.planner(&mut scorer);
    let load_only = replay.load_only(0.0);
    let (headroom, load_only_with_headroom) = equal_cost_headroom(&replay, load_only, planner.reader_hours);
    let (scored_minutes, missing_minutes) = replay.scored_and_missing_minutes();
    Ok(Report {
        samples: timeline.samples.len(),
        start: timeline.samples[0].time,
        end: timeline.samples[timeline.samples.len() - 1].time,
        step_seconds: timeline.step,
        warm_up_seconds,
        scored_minutes,
        missing_minutes,
        peak_load: timeline.peak,
        reads_per_node: policy.reads_per_node,
        startup_seconds: policy.startup_seconds,
        planner,
        fixed: replay.fixed(),
        load_only,
        load_only_with_headroom,
        headroom,
        forecast: scorer.finish(),
    })
}

/// The least headroom with which load-only sizing uses at least `reader_hours`. Rounding favors the baseline.
fn equal_cost_headroom(replay: &Replay, without: Outcome, reader_hours: f64) -> (f64, Outcome) {
    if without.reader_hours >= reader_hours {
        return (0.0, without);
    }
    let mut low = 0.0;
    let mut high = (2.0 * (reader_hours / without.reader_hours - 1.0)).clamp(0.02, MAX_HEADROOM);
    let mut outcome = replay.load_only(high);
    while outcome.reader_hours < reader_hours && high < MAX_HEADROOM {
        (low, high) = (high, (high * 2.0).min(MAX_HEADROOM));
        outcome = replay.load_only(high);
    }
    for _ in 0..BISECTIONS {
        if outcome.reader_hours <= reader_hours * 1.001 {
            break;
        }
        let middle = f64::midpoint(low, high);
        let candidate = replay.load_only(middle);
        if candidate.reader_hours >= reader_hours {
            (high, outcome) = (middle, candidate);
        } else {
            low = middle;
        }
    }
    (high, outcome)
}
