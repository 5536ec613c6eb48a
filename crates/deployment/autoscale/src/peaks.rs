//! Peaks that the operator expects, such as paydays.

use crate::error::{AutoscaleError, require, require_positive, require_within};
use crate::forecast::Forecaster;
use crate::policy::Policy;
use jiff::Timestamp;
use jiff::civil::{Date, Time};
use jiff::tz::TimeZone;
use serde::de::{self, Deserializer, Visitor};
use serde::{Deserialize, Serialize, Serializer};
use std::fmt;

/// A recurring or one-off peak. It applies on every day that any of its three lists names.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KnownPeak {
    /// Shown in explanations.
    pub name: String,
    /// Numbers from 1 to 31, or `"last"`. A month that lacks the day has no peak.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub days_of_month: Vec<DayOfMonth>,
    /// For example `["monday", "fri"]`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub weekdays: Vec<Weekday>,
    /// Quoted dates, for example `["2027-03-21"]`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dates: Vec<Date>,
    /// The local start time, for example `"09:00"`. Default: midnight.
    #[serde(default)]
    pub from: Time,
    /// The local end time. Unless it is after `from`, it is on the next day. Default: midnight.
    #[serde(default)]
    pub to: Time,
    /// The expected reads per second. Set either this or `factor`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub load: Option<f64>,
    /// The expected load as a multiple of the usual load at that time of the week.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub factor: Option<f64>,
}

/// A day of the month: a number, or `"last"`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DayOfMonth {
    Day(i64),
    Last,
}

impl Serialize for DayOfMonth {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Day(day) => serializer.serialize_i64(*day),
            Self::Last => serializer.serialize_str("last"),
        }
    }
}

impl<'de> Deserialize<'de> for DayOfMonth {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(DayVisitor)
    }
}

struct DayVisitor;

impl Visitor<'_> for DayVisitor {
    type Value = DayOfMonth;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a day of the month from 1 to 31, or \"last\"")
    }

    fn visit_i64<E: de::Error>(self, day: i64) -> Result<DayOfMonth, E> {
        Ok(DayOfMonth::Day(day))
    }

    fn visit_u64<E: de::Error>(self, day: u64) -> Result<DayOfMonth, E> {
        Ok(DayOfMonth::Day(i64::try_from(day).unwrap_or(i64::MAX)))
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<DayOfMonth, E> {
        if text.eq_ignore_ascii_case("last") {
            return Ok(DayOfMonth::Last);
        }
        let day = text.parse().map(DayOfMonth::Day);
        day.map_err(|_| E::invalid_value(de::Unexpected::Str(text), &self))
    }
}

/// A day of the week, in lower case, in full or as three letters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Weekday {
    #[serde(alias = "mon")]
    Monday,
    #[serde(alias = "tue")]
    Tuesday,
    #[serde(alias = "wed")]
    Wednesday,
    #[serde(alias = "thu")]
    Thursday,
    #[serde(alias = "fri")]
    Friday,
    #[serde(alias = "sat")]
    Saturday,
    #[serde(alias = "sun")]
    Sunday,
}

impl KnownPeak {
    pub(crate) fn validate(&self, path: &str) -> Result<(), AutoscaleError> {
        require(
            !self.name.trim().is_empty(),
            &format!("{path}.name"),
            "must not be empty",
        )?;
        let days = self.days_of_month.len() + self.weekdays.len() + self.dates.len();
        require(days > 0, path, "needs `days_of_month`, `weekdays` or `dates`")?;
        for day in &self.days_of_month {
            if let DayOfMonth::Day(day) = day {
                require_within(*day, (1, 31), &format!("{path}.days_of_month"))?;
            }
        }
        match (self.load, self.factor) {
            (Some(load), None) => require_positive(load, &format!("{path}.load")),
            (None, Some(factor)) => require_within(factor, (1.0, 1000.0), &format!("{path}.factor")),
            _ => require(false, path, "needs exactly one of `load` and `factor`"),
        }
    }

    fn applies_on(&self, date: Date) -> bool {
        let weekday = date.weekday().to_monday_zero_offset();
        self.dates.contains(&date)
            || self.weekdays.iter().any(|day| *day as i8 == weekday)
            || self.days_of_month.iter().any(|day| match day {
                DayOfMonth::Day(day) => *day == i64::from(date.day()),
                DayOfMonth::Last => date.day() == date.days_in_month(),
            })
    }

    /// The start and end of the peak that begins on `date`, in Unix seconds.
    fn window(&self, date: Date, zone: &TimeZone) -> Option<(i64, i64)> {
        if !self.applies_on(date) {
            return None;
        }
        let end_date = if self.to > self.from {
            date
        } else {
            date.tomorrow().ok()?
        };
        let start = zone.to_timestamp(date.to_datetime(self.from)).ok()?;
        let end = zone.to_timestamp(end_date.to_datetime(self.to)).ok()?;
        Some((start.as_second(), end.as_second()))
    }
}

/// The highest known peak from `now` until `ahead_seconds` later, and its load.
pub(crate) fn highest<'a>(
    policy: &'a Policy,
    forecaster: &Forecaster,
    now: Timestamp,
    ahead_seconds: i64,
) -> Option<(&'a KnownPeak, f64)> {
    if policy.known_peaks.is_empty() {
        return None;
    }
    let today = policy.time_zone.to_datetime(now).date();
    let dates = [today.yesterday().ok(), Some(today), today.tomorrow().ok()];
    let now = now.as_second();
    let load_on = |peak: &KnownPeak, date| {
        let (start, end) = peak.window(date, &policy.time_zone)?;
        let (from, to) = (start.max(now), (end - 1).min(now + ahead_seconds));
        if from > to {
            return None;
        }
        // A factor never multiplies the load during the peak, which already includes it.
        let usual = || {
            forecaster
                .usual_peak(from, to)
                .or_else(|| forecaster.load_before(start))
        };
        peak.load.or_else(|| Some(peak.factor? * usual()?))
    };
    let peaks = policy.known_peaks.iter();
    peaks
        .flat_map(|peak| {
            dates
                .iter()
                .filter_map(move |date| Some((peak, load_on(peak, (*date)?)?)))
        })
        .max_by(|a, b| a.1.total_cmp(&b.1))
}
