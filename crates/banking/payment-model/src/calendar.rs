//! Converts the execution dates and times in payment files to days in the bank's time zone.

use crate::Mapping;
use jiff::Timestamp;
use jiff::civil::{Date, Time, date};
use jiff::tz::{Offset, TimeZone};
use ledger::TimestampNs;
use serde::{Deserialize, Serialize};
use text_input::cells::Moment;

/// German payment software uses this date to mean "execute immediately".
pub const IMMEDIATE_DATE: Date = date(1999, 1, 1);

/// A date as written in a file, with an optional time of day.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatedTime {
    pub date: Date,
    pub time: Option<Time>,
    /// The UTC offset of `time`. If absent, the bank's time zone applies.
    #[serde(with = "offset_seconds")]
    pub offset: Option<Offset>,
}

mod offset_seconds {
    use jiff::tz::Offset;
    use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};

    pub fn serialize<S: Serializer>(offset: &Option<Offset>, serializer: S) -> Result<S::Ok, S::Error> {
        offset.map(Offset::seconds).serialize(serializer)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Offset>, D::Error> {
        Option::deserialize(deserializer)?
            .map(Offset::from_seconds)
            .transpose()
            .map_err(Error::custom)
    }
}

impl From<Date> for StatedTime {
    fn from(date: Date) -> Self {
        Self {
            date,
            time: None,
            offset: None,
        }
    }
}

impl From<Moment> for StatedTime {
    fn from(Moment { date, time, offset }: Moment) -> Self {
        Self { date, time, offset }
    }
}

impl StatedTime {
    /// Parses `xs:date` or `xs:dateTime`.
    pub fn parse(text: &str) -> Option<Self> {
        let (date, rest) = text.split_at_checked(10)?;
        let date: Date = date.parse().ok()?;
        match rest.chars().next() {
            None | Some('Z' | '+' | '-') => Some(date.into()),
            Some('T') => Moment::with_time(date, &rest[1..]).map(Self::from),
            Some(_) => None,
        }
    }
}

/// A calendar day, as the number of days since 0000-01-01. Earlier dates are clamped to that day.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Day(pub u32);

impl Day {
    pub fn from_date(date: Date) -> Self {
        Self(u32::try_from(date.duration_since(Date::ZERO).as_hours() / 24).unwrap_or(0))
    }

    pub fn date(self) -> Date {
        Date::ZERO.saturating_add(jiff::SignedDuration::from_hours(24 * i64::from(self.0)))
    }
}

/// Encodes 2026-11-22 as 20261122, the format of a payment's `user_data_32`.
pub fn encode_date(date: Date) -> u32 {
    let year = u32::try_from(date.year()).unwrap_or(0);
    let (month, day) = (date.month().unsigned_abs(), date.day().unsigned_abs());
    year * 10_000 + u32::from(month) * 100 + u32::from(day)
}

/// Decodes the date in a `user_data_32`, if it holds one.
pub fn decode_date(number: u32) -> Option<Date> {
    let year = i16::try_from(number / 10_000).ok()?;
    let date = Date::new(year, (number / 100 % 100) as i8, (number % 100) as i8);
    date.ok().filter(|date| *date != IMMEDIATE_DATE)
}

/// When a payment is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DueTime {
    /// The date in the bank's time zone.
    pub date: Date,
    pub at: Timestamp,
    /// Whether the file states a time of day.
    pub(crate) has_time: bool,
}

/// The bank's time zone, and the time of one import.
#[derive(Clone, Debug)]
pub struct Calendar {
    zone: TimeZone,
    pub now: Timestamp,
    /// How many days apart two payments may be and still match, if one of them is undated.
    pub undated_window_days: u32,
}

impl Calendar {
    pub fn new(mapping: &Mapping, now: Timestamp) -> Self {
        Self {
            zone: mapping.zone(),
            now,
            undated_window_days: mapping.undated_window_days().into(),
        }
    }

    pub fn today(&self) -> Date {
        self.date_at(self.now)
    }

    pub fn date_at(&self, at: Timestamp) -> Date {
        self.zone.to_datetime(at).date()
    }

    pub fn is_within_undated_window(&self, one: Day, other: Day) -> bool {
        one.0.abs_diff(other.0) <= self.undated_window_days
    }

    /// Resolves a stated date or time in the bank's time zone. Returns `None` for the date that means
    /// "execute immediately".
    pub fn due_time(&self, stated: StatedTime) -> Option<DueTime> {
        if stated.date == IMMEDIATE_DATE {
            return None;
        }
        let local = stated.date.to_datetime(stated.time.unwrap_or(Time::MIN));
        let at = match stated.offset {
            Some(offset) => offset.to_timestamp(local),
            None => self.zone.to_timestamp(local),
        };
        let at = at.unwrap_or(if stated.date.year() < 0 {
            Timestamp::MIN
        } else {
            Timestamp::MAX
        });
        let date = if stated.offset.is_some() {
            self.date_at(at)
        } else {
            stated.date
        };
        Some(DueTime {
            date,
            at,
            has_time: stated.time.is_some(),
        })
    }

    /// Returns the start of a day, clamped to the range of ledger timestamps.
    pub fn start_of(&self, day: Day) -> TimestampNs {
        self.due_time(day.date().into())
            .map_or(TimestampNs(0), |due| to_ledger_time(due.at))
    }

    /// Formats the due date or time for messages.
    pub fn format_due(&self, due: DueTime) -> String {
        match due.has_time {
            true => due
                .at
                .display_with_offset(self.zone.to_offset(due.at))
                .to_string(),
            false => due.date.to_string(),
        }
    }
}

pub fn to_ledger_time(at: Timestamp) -> TimestampNs {
    TimestampNs(at.as_nanosecond().clamp(0, TimestampNs::MAX.0.into()) as u64)
}

/// Formats a timestamp as `xs:dateTime`, to the second, with the zone's offset at that time.
pub fn format_date_time(at: TimestampNs, zone: &TimeZone) -> String {
    let at = to_timestamp(at);
    let offset = zone.to_offset(at).seconds();
    // Some historical offsets include seconds, which the schema does not allow.
    if offset == 0 || offset % 60 != 0 {
        return at.strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
    }
    let zoned = at.to_zoned_datetime(zone.clone());
    zoned.strftime("%Y-%m-%dT%H:%M:%S%:z").to_string()
}

/// Converts a ledger timestamp. Ledger timestamps end in the year 2554, well within the supported range.
pub fn to_timestamp(at: TimestampNs) -> Timestamp {
    Timestamp::from_nanosecond(i128::from(at.0)).unwrap_or(Timestamp::MAX)
}
