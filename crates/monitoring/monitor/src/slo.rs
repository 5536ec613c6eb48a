//! Computes monthly and yearly SLO compliance, error budgets, MTBF and MTTR from Prometheus' aggregates. It
//! must not decide what counts as failed or slow; the cluster's recording rules do that.

use crate::prometheus::PrometheusClient;
use anyhow::{Context, Result};
use jiff::Timestamp;
use jiff::civil::{Date, date};
use jiff::tz::TimeZone;
use serde::Serialize;
use std::collections::BTreeMap;
use topology::{OBJECTIVES, Objective, RATE_EVERY_S};

/// A month or a year in UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Period {
    start: Date,
    /// The first day after the period.
    end: Date,
}

/// The result of one SLO for one class of operations.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct SloResult {
    pub objective: &'static str,
    pub operations: String,
    pub requests: f64,
    /// Requests that violated the SLO.
    pub missed: f64,
    /// The required fraction of good requests; `reached` is the actual one.
    pub target: f64,
    pub reached: f64,
    /// The remaining fraction of the error budget. Negative if the SLO is missed.
    pub budget_left: f64,
}

/// Availability as measured by the probe.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct ProbeSummary {
    pub watched_s: f64,
    pub down_s: f64,
    pub outages: f64,
    /// The fraction of the observed time in which the probe could write and read.
    pub uptime: f64,
    /// The mean time from the end of one outage to the next; `None` if there were none.
    pub mean_time_between_failures_s: Option<f64>,
    /// The mean duration of an outage.
    pub mean_time_to_recover_s: Option<f64>,
}

/// The SLO report for one period.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct SloReport {
    pub period: String,
    pub objectives: Vec<SloResult>,
    /// `None` if no probe was running.
    pub probe: Option<ProbeSummary>,
}

impl Period {
    /// Returns the current year followed by the last `months` months, newest first.
    pub fn year_and_recent_months(now: Timestamp, months: u32) -> Result<Vec<Self>> {
        let today = now.to_zoned_datetime(TimeZone::UTC).date();
        let year = date(today.year(), 1, 1);
        let mut periods = vec![Self {
            start: year,
            end: year.checked_add(jiff::Span::new().years(1))?,
        }];
        let mut end = today.first_of_month().checked_add(jiff::Span::new().months(1))?;
        for _ in 0..months {
            let start = end.checked_sub(jiff::Span::new().months(1))?;
            periods.push(Self { start, end });
            end = start;
        }
        Ok(periods)
    }

    fn name(self) -> String {
        let is_year =
            self.start.year() != self.end.year() && self.start.month() == 1 && self.end.month() == 1;
        match is_year {
            true => self.start.strftime("%Y").to_string(),
            false => self.start.strftime("%Y-%m").to_string(),
        }
    }

    /// Returns the start and end in seconds since 1970, with the end capped at `now`.
    fn unix_range(self, now: Timestamp) -> Result<(i64, i64)> {
        let unix_seconds =
            |date: Date| Ok::<_, jiff::Error>(date.to_zoned_datetime(TimeZone::UTC)?.timestamp().as_second());
        Ok((
            unix_seconds(self.start)?,
            unix_seconds(self.end)?.min(now.as_second()),
        ))
    }
}

/// Sums a metric over a period, from its hourly aggregates plus the current hour, which has no aggregate yet.
struct PeriodSum<'a> {
    prometheus: &'a PrometheusClient,
    start_s: i64,
    end_s: i64,
}

impl PeriodSum<'_> {
    /// Sums by the `operations` label, if present. `partial_hour_query` builds the query for the last given number of
    /// seconds.
    fn total(
        &self,
        hourly_series: &str,
        partial_hour_query: impl Fn(i64) -> String,
    ) -> Result<BTreeMap<String, f64>> {
        let last_full_hour = self.end_s - self.end_s.rem_euclid(3_600);
        let mut sums = BTreeMap::new();
        let mut add = |expression: &str, at: i64| -> Result<()> {
            for (labels, value) in self
                .prometheus
                .query_instant(expression, Timestamp::from_second(at)?)?
            {
                let operations = labels.get("operations").cloned().unwrap_or_default();
                if value.is_finite() {
                    *sums.entry(operations).or_default() += value;
                }
            }
            Ok(())
        };
        if last_full_hour > self.start_s {
            // Exclude the hour that ended exactly when the period started.
            let span_s = last_full_hour - self.start_s - 1;
            add(
                &format!("sum by (operations) (sum_over_time({hourly_series}[{span_s}s:1h]))"),
                last_full_hour,
            )?;
        }
        if self.end_s > last_full_hour.max(self.start_s) {
            add(
                &partial_hour_query(self.end_s - last_full_hour.max(self.start_s)),
                self.end_s,
            )?;
        }
        Ok(sums)
    }

    fn request_totals(&self, name: &str) -> Result<BTreeMap<String, f64>> {
        self.total(&format!("shanraq:hour:{name}"), |span_s| {
            format!("sum by (operations) (sum_over_time(shanraq:{name}:rate1m[{span_s}s])) * {RATE_EVERY_S}")
        })
    }

    fn probe_total(&self, name: &str) -> Result<Option<f64>> {
        let sums = self.total(&format!("shanraq:hour:probe_{name}"), |span_s| {
            topology::probe_increase(name, &format!("{span_s}s"))
        })?;
        Ok(sums.into_values().next())
    }
}

/// Computes the report for a period as of `now`.
pub fn slo_report(prometheus: &PrometheusClient, period: Period, now: Timestamp) -> Result<SloReport> {
    let (start_s, end_s) = period.unix_range(now).context("the period")?;
    let sum = PeriodSum {
        prometheus,
        start_s,
        end_s,
    };
    let requests = sum.request_totals("requests")?;
    let mut objectives = Vec::new();
    for objective in &OBJECTIVES {
        let missed = sum.request_totals(objective.bad_series)?;
        let active_operations = requests.iter().filter(|(_, count)| **count >= 1.0);
        objectives.extend(active_operations.map(|(operations, requests)| {
            let missed = missed.get(operations).copied().unwrap_or(0.0);
            slo_result(objective, operations.clone(), *requests, missed)
        }));
    }
    let probe = match sum.probe_total("watched_seconds")? {
        Some(watched_s) if watched_s > 0.0 => Some(probe_summary(
            watched_s,
            sum.probe_total("down_seconds")?.unwrap_or(0.0),
            sum.probe_total("outages")?.unwrap_or(0.0).round(),
        )),
        _ => None,
    };
    Ok(SloReport {
        period: period.name(),
        objectives,
        probe,
    })
}

/// The seconds that the probe observed on a day in UTC, and the seconds of downtime among them.
pub(crate) fn probe_day(prometheus: &PrometheusClient, day: Date, now: Timestamp) -> Result<(f64, f64)> {
    let period = Period {
        start: day,
        end: day.tomorrow()?,
    };
    let (start_s, end_s) = period.unix_range(now)?;
    let sum = PeriodSum {
        prometheus,
        start_s,
        end_s,
    };
    Ok(match sum.probe_total("watched_seconds")? {
        Some(watched_s) => (watched_s, sum.probe_total("down_seconds")?.unwrap_or(0.0)),
        None => (0.0, 0.0),
    })
}

fn slo_result(objective: &Objective, operations: String, requests: f64, missed: f64) -> SloResult {
    let missed_fraction = (missed / requests).clamp(0.0, 1.0);
    SloResult {
        objective: objective.name,
        operations,
        requests: requests.round(),
        missed: missed.round(),
        target: objective.target,
        reached: 1.0 - missed_fraction,
        budget_left: 1.0 - missed_fraction / (1.0 - objective.target),
    }
}

fn probe_summary(watched_s: f64, down_s: f64, outages: f64) -> ProbeSummary {
    let down_s = down_s.min(watched_s);
    let per_outage = |seconds: f64| (outages > 0.0).then(|| seconds / outages);
    ProbeSummary {
        watched_s,
        down_s,
        outages,
        uptime: 1.0 - down_s / watched_s,
        mean_time_between_failures_s: per_outage(watched_s - down_s),
        mean_time_to_recover_s: per_outage(down_s),
    }
}

impl SloReport {
    /// Whether every SLO was met.
    pub fn is_met(&self) -> bool {
        self.objectives.iter().all(|result| result.budget_left >= 0.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn periods_are_the_current_year_and_recent_months_in_utc() {
        let now: Timestamp = "2027-01-15T03:00:00Z".parse().unwrap();
        let periods = Period::year_and_recent_months(now, 3).unwrap();
        let names: Vec<String> = periods.iter().map(|period| period.name()).collect();
        assert_eq!(names, ["2027", "2027-01", "2026-12", "2026-11"]);
        let (start_s, end_s) = periods[1].unix_range(now).unwrap();
        assert_eq!(end_s - start_s, (14 * 24 + 3) * 3_600);
        let (start_s, end_s) = periods[2].unix_range(now).unwrap();
        assert_eq!(end_s - start_s, 31 * 86_400);
    }

    #[test]
    fn error_budget_and_uptime_follow_from_misses_and_outages() {
        let objective = Objective {
            name: "availability",
            bad_series: "requests_failed",
            target: 0.999,
        };
        let half_spent = slo_result(&objective, "book".to_owned(), 10_000.0, 5.0);
        assert!((half_spent.budget_left - 0.5).abs() < 1e-9, "{half_spent:?}");
        assert!(slo_result(&objective, "book".to_owned(), 10_000.0, 20.0).budget_left < -0.99);
        let two_outages = probe_summary(1_000.0, 10.0, 2.0);
        assert_eq!(two_outages.uptime, 0.99);
        assert_eq!(two_outages.mean_time_between_failures_s, Some(495.0));
        assert_eq!(two_outages.mean_time_to_recover_s, Some(5.0));
        assert_eq!(probe_summary(1_000.0, 0.0, 0.0).mean_time_to_recover_s, None);
    }
}
