//! Formats the API's timestamps, in the bank's time zone. The server does this because browsers lack Kazakh month names.

use crate::visitor::Visitor;
use jiff::{Timestamp, ZonedDateTime};
use maud::{Html, html};

/// Converts nanoseconds since 1970. A time beyond the calendar's range becomes its last instant.
pub(crate) fn timestamp(nanoseconds: u128) -> Timestamp {
    let time = i128::try_from(nanoseconds)
        .ok()
        .filter(|time| *time <= Timestamp::MAX.as_nanosecond());
    time.and_then(|time| Timestamp::from_nanosecond(time).ok())
        .unwrap_or(Timestamp::MAX)
}

/// Parses `2026-11-30` or `30.11.2026`.
pub(crate) fn parse_day(text: &str) -> Option<jiff::civil::Date> {
    let day = ["%Y-%m-%d", "%d.%m.%Y"]
        .into_iter()
        .find_map(|format| jiff::civil::Date::strptime(format, text).ok());
    day.filter(|day| day.year() >= 1970)
}

impl Visitor {
    pub(crate) fn zone_name(&self) -> &str {
        self.zone.iana_name().unwrap_or("UTC")
    }

    /// Converts nanoseconds since 1970 to the bank's time.
    pub(crate) fn local_time(&self, nanoseconds: u128) -> ZonedDateTime {
        timestamp(nanoseconds).to_zoned_datetime(self.zone.clone())
    }

    /// The day of a time in nanoseconds since 1970: `27 Dec 2026`.
    pub(crate) fn date(&self, nanoseconds: u128) -> String {
        self.day_name(self.local_time(nanoseconds).date())
    }

    /// Like [`Self::date`], for a day that displays as `2026-12-27`.
    pub(crate) fn day(&self, day: &impl ToString) -> String {
        let text = day.to_string();
        parse_day(&text).map_or(text, |date| self.day_name(date))
    }

    fn day_name(&self, date: jiff::civil::Date) -> String {
        let months = t!(self, "months");
        let month = months
            .split(' ')
            .nth(date.month() as usize - 1)
            .unwrap_or_default();
        format!("{} {month} {}", date.day(), date.year())
    }

    /// A `time` element for nanoseconds since 1970: `27 Dec 2026, 14:05`.
    pub(crate) fn time(&self, nanoseconds: impl Into<u128>) -> Html {
        self.time_as(nanoseconds.into(), "%H:%M")
    }

    /// Like [`Self::time`], with seconds.
    pub(crate) fn precise_time(&self, nanoseconds: u128) -> Html {
        self.time_as(nanoseconds, "%T")
    }

    fn time_as(&self, nanoseconds: u128, clock_format: &str) -> Html {
        let time = timestamp(nanoseconds);
        let local = self.local_time(nanoseconds);
        html! {
            time datetime=(format!("{time:.3}")) title=(local.strftime("%F %T %Z")) {
                (self.date(nanoseconds)) ", " (local.strftime(clock_format))
            }
        }
    }
}
