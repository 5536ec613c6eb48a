//! This month's spending, and the readers that the rest of the budget pays for.

use crate::decision::Cost;
use crate::policy::{HOUR, Policy, WEEK};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use std::ops::Range;

#[derive(Debug, Clone, Default)]
pub(crate) struct Spending {
    /// In Unix seconds.
    month: Range<i64>,
    spent: f64,
    /// The mean number of running readers over about the last week.
    average_readers: f64,
    averaged_seconds: i64,
    /// The time of a restored total, until the readers that ran since then are charged.
    restored_at: Option<i64>,
}

fn month_of(now: Timestamp, zone: &TimeZone) -> Range<i64> {
    let first = zone.to_datetime(now).date().first_of_month();
    let bounds = || {
        let next = first.last_of_month().tomorrow().ok()?;
        let start = zone.to_timestamp(first.into()).ok()?;
        Some(start.as_second()..zone.to_timestamp(next.into()).ok()?.as_second())
    };
    bounds().unwrap_or(now.as_second()..now.as_second() + 1)
}

impl Spending {
    /// Charges `readers` for the `seconds` before `now`.
    pub(crate) fn accrue(&mut self, now: Timestamp, seconds: i64, readers: u32, policy: &Policy) {
        let seconds = self.restored_at.take().map_or(seconds, |at| now.as_second() - at);
        if now.as_second() >= self.month.end {
            self.month = month_of(now, &policy.time_zone);
            self.spent = 0.0;
        }
        let this_month = seconds.min(now.as_second() - self.month.start).max(0);
        self.spent += f64::from(readers) * policy.hourly_price * hours(this_month);
        self.average(f64::from(readers), seconds);
    }

    pub(crate) fn restore(&mut self, at: Timestamp, spent: f64, policy: &Policy) {
        self.month = month_of(at, &policy.time_zone);
        self.spent = spent;
        self.restored_at = Some(at.as_second());
        let elapsed = at.as_second() - self.month.start;
        if elapsed > 0 && policy.hourly_price > 0.0 {
            self.average(spent / policy.hourly_price / hours(elapsed), elapsed);
        }
    }

    fn average(&mut self, readers: f64, seconds: i64) {
        if seconds > 0 {
            self.averaged_seconds = (self.averaged_seconds + seconds).min(WEEK);
            let weight = (seconds as f64 / self.averaged_seconds as f64).min(1.0);
            self.average_readers += weight * (readers - self.average_readers);
        }
    }

    pub(crate) fn outlook(&self, now: Timestamp, policy: &Policy) -> Outlook {
        let (end, spent) = if now.as_second() < self.month.end {
            (self.month.end, self.spent)
        } else {
            (month_of(now, &policy.time_zone).end, 0.0)
        };
        let remaining = (end - now.as_second()).max(1);
        let committed = HOUR.max(policy.billing_period_seconds.into()).min(remaining);
        Outlook {
            spent,
            committed_hours: hours(committed),
            later_hours: hours(remaining - committed),
            later_readers: self.average_readers.max(policy.min_readers.into()),
        }
    }
}

pub(crate) fn hours(seconds: i64) -> f64 {
    seconds as f64 / HOUR as f64
}

/// The rest of the month. A decision commits to its readers for an hour, or one billing period if that is
/// longer. The recent average stands for the time after that, so a daily peak is not priced as permanent.
pub(crate) struct Outlook {
    spent: f64,
    committed_hours: f64,
    later_hours: f64,
    later_readers: f64,
}

impl Outlook {
    pub(crate) fn affordable_readers(&self, policy: &Policy) -> Option<u32> {
        let reader_hours = (policy.monthly_budget? - self.spent) / policy.hourly_price;
        let spread_evenly = reader_hours / (self.committed_hours + self.later_hours);
        let as_a_peak = (reader_hours - self.later_readers * self.later_hours) / self.committed_hours;
        Some((spread_evenly.max(as_a_peak) + 1e-9) as u32)
    }

    pub(crate) fn cost(&self, readers: u32, policy: &Policy) -> Cost {
        let reader_hours = f64::from(readers) * self.committed_hours + self.later_readers * self.later_hours;
        Cost {
            hourly: f64::from(readers) * policy.hourly_price,
            spent_this_month: self.spent,
            projected_this_month: self.spent + reader_hours * policy.hourly_price,
            monthly_budget: policy.monthly_budget,
            affordable_readers: self.affordable_readers(policy),
        }
    }
}
