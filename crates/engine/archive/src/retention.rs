//! The retention policy for base backups: keeps the last one of each day, week and month, for a configured
//! number of each. This module is pure.

use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde::Deserialize;
use std::collections::BTreeSet;

/// How many daily, weekly and monthly backups to retain, in UTC. The newest backup is always retained.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Retention {
    /// The number of days whose last backup is retained.
    pub daily: u32,
    /// The same for weeks, which start on Monday.
    pub weekly: u32,
    /// The same for months.
    pub monthly: u32,
}

impl Default for Retention {
    fn default() -> Self {
        Self {
            daily: 7,
            weekly: 5,
            monthly: 12,
        }
    }
}

/// Maps a timestamp to the index of its day, week or month.
type Period = fn(Timestamp) -> i64;

/// Returns the timestamps to retain. Periods without a backup do not count towards the limits.
pub(crate) fn select_retained(timestamps: &[Timestamp], retention: Retention) -> BTreeSet<Timestamp> {
    let sorted: BTreeSet<Timestamp> = timestamps.iter().copied().collect();
    let mut retained: BTreeSet<Timestamp> = sorted.last().copied().into_iter().collect();
    let periods: [(u32, Period); 3] = [
        (retention.daily, day_index),
        (retention.weekly, |timestamp| {
            (day_index(timestamp) + 3).div_euclid(7)
        }),
        (retention.monthly, |timestamp| {
            let date = TimeZone::UTC.to_datetime(timestamp);
            12 * i64::from(date.year()) + i64::from(date.month())
        }),
    ];
    for (count, period) in periods {
        let mut seen_periods = BTreeSet::new();
        for &timestamp in sorted.iter().rev() {
            if seen_periods.len() < count as usize && seen_periods.insert(period(timestamp)) {
                retained.insert(timestamp);
            }
        }
    }
    retained
}

fn day_index(timestamp: Timestamp) -> i64 {
    timestamp.as_second().div_euclid(24 * 3_600)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn retained_of(timestamps: &[&str], [daily, weekly, monthly]: [u32; 3]) -> Vec<String> {
        let timestamps: Vec<Timestamp> = timestamps.iter().map(|it| it.parse().unwrap()).collect();
        let retention = Retention {
            daily,
            weekly,
            monthly,
        };
        select_retained(&timestamps, retention)
            .iter()
            .map(Timestamp::to_string)
            .collect()
    }

    #[test]
    fn the_last_of_each_period_is_kept() {
        let timestamps = [
            "2026-10-31T23:00:00Z",
            "2026-11-29T03:00:00Z", // Sunday
            "2026-11-30T03:00:00Z",
            "2026-12-01T03:00:00Z",
            "2026-12-01T04:00:00Z",
            "2026-12-02T03:00:00Z",
        ];
        assert_eq!(retained_of(&timestamps, [0, 0, 0]), ["2026-12-02T03:00:00Z"]);
        assert_eq!(
            retained_of(&timestamps, [2, 0, 0]),
            ["2026-12-01T04:00:00Z", "2026-12-02T03:00:00Z"]
        );
        assert_eq!(
            retained_of(&timestamps, [0, 2, 0]),
            ["2026-11-29T03:00:00Z", "2026-12-02T03:00:00Z"]
        );
        assert_eq!(
            retained_of(&timestamps, [0, 0, 9]),
            [
                "2026-10-31T23:00:00Z",
                "2026-11-30T03:00:00Z",
                "2026-12-02T03:00:00Z"
            ]
        );
    }
}
