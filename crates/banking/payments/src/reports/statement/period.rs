//! Parses a statement's period and time zone.

use jiff::civil::{Date, DateTime};
use jiff::fmt::temporal::{DateTimeParser, Pieces};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan};
use ledger::TimestampNs;

/// A smaller number is a year, a date or a time in a coarser unit. As nanoseconds, it would be in early 1970.
const PLAUSIBLE_NS_MIN: u64 = 10_000_000_000_000_000;

/// The period that a statement covers.
#[derive(Clone, Debug)]
pub struct StatementPeriod {
    /// The first timestamp, at least 1.
    pub from: TimestampNs,
    /// The last timestamp, never in the future.
    pub to: TimestampNs,
    /// The zone of the statement's dates.
    pub zone: TimeZone,
    /// Whether the requested end was in the future, so that the period ends now.
    pub is_shortened: bool,
    /// Whether the zone is the offset of the start, although the end has a different one.
    pub has_mixed_offsets: bool,
}

/// An invalid period or time zone.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{parameter}: {text}")]
pub struct PeriodError {
    /// `from`, `to` or `time_zone`.
    pub parameter: &'static str,
    pub text: String,
}

impl StatementPeriod {
    /// Parses the start and the end, which default to the beginning and to `now`. Without `zone_name`, the
    /// zone is the offset in one of the two times, or UTC.
    ///
    /// # Errors
    /// Fails if a value is malformed, or the period is reversed or starts in the future.
    pub fn parse(
        [from, to]: [Option<&str>; 2],
        zone_name: Option<&str>,
        now: TimestampNs,
    ) -> Result<Self, PeriodError> {
        let invalid = |parameter| move |text| PeriodError { parameter, text };
        let offsets: Vec<TimeZone> = from.into_iter().chain(to).filter_map(embedded_zone).collect();
        let zone = match zone_name {
            Some(name) => parse_zone(name).map_err(invalid("time_zone"))?,
            None => offsets.first().cloned().unwrap_or(TimeZone::UTC),
        };
        let first = from.map_or(Ok(1), |text| parse_bound(text, &zone, DayBound::First));
        let last = to.map_or(Ok(now.0), |text| parse_bound(text, &zone, DayBound::Last));
        let (first, last) = (
            first.map_err(invalid("from"))?.max(1),
            last.map_err(invalid("to"))?,
        );
        let (from, to) = (from.unwrap_or("the beginning"), to.unwrap_or("which is now"));
        if first > last {
            return Err(invalid("from")(format!(
                "{from} is after the end of the period, {to}"
            )));
        }
        if first > now.0 {
            return Err(invalid("from")(format!("{from} is in the future")));
        }
        Ok(Self {
            from: TimestampNs(first),
            // A closing balance for a future time would be wrong as soon as anything else is booked.
            to: TimestampNs(last).min(now),
            zone,
            is_shortened: last > now.0,
            has_mixed_offsets: zone_name.is_none() && offsets.first() != offsets.last(),
        })
    }
}

fn parse_zone(name: &str) -> Result<TimeZone, String> {
    let zone = DateTimeParser::new().parse_time_zone(name.trim());
    zone.map_err(|_| format!("{name:?} is not a time zone; use a value such as Asia/Almaty or +05:00"))
}

/// Extracts the time zone or offset from a timestamp.
fn embedded_zone(text: &str) -> Option<TimeZone> {
    let pieces = Pieces::parse(text.trim()).ok()?;
    let named_zone = pieces.to_time_zone().ok()?;
    named_zone.or_else(|| pieces.to_numeric_offset().map(TimeZone::fixed))
}

/// Whether a date stands for the start or the end of that day.
#[derive(Clone, Copy)]
enum DayBound {
    First,
    Last,
}

fn parse_bound(text: &str, zone: &TimeZone, bound: DayBound) -> Result<u64, String> {
    let text = text.trim();
    let is_number = text.bytes().all(|byte| byte.is_ascii_digit());
    if is_number && text.len() == 8 {
        let (year, month, day) = (&text[..4], &text[4..6], &text[6..]);
        return Err(format!(
            "{text} is neither a date nor a timestamp; write a date as {year}-{month}-{day}"
        ));
    }
    let is_beginning = matches!((bound, text), (DayBound::First, "0" | "1"));
    if !is_beginning && text.parse::<u64>().is_ok_and(|number| number < PLAUSIBLE_NS_MIN) {
        return Err(format!(
            "{text} is too small for nanoseconds since 1970; write a date as 2026-12-01"
        ));
    }
    let instant = match is_number {
        true => text.parse().ok(),
        false => parse_instant(text, zone, bound).ok(),
    };
    let instant = instant.ok_or_else(|| {
        format!("{text:?}: write a date as 2026-12-01 or a timestamp as 2026-12-01T08:00:00+05:00")
    })?;
    u64::try_from(instant).map_err(|_| format!("{text:?} is before 1970 or too far in the future"))
}

/// Returns nanoseconds since 1970.
fn parse_instant(text: &str, zone: &TimeZone, bound: DayBound) -> Result<i128, jiff::Error> {
    let in_zone = |time: DateTime| {
        Ok::<_, jiff::Error>(time.to_zoned_datetime(zone.clone())?.timestamp().as_nanosecond())
    };
    if text.len() == "2026-12-01".len() {
        let day: Date = text.parse()?;
        return Ok(match bound {
            // East of Greenwich, 1970-01-01 starts before the Unix epoch.
            DayBound::First => in_zone(day.into())?.max(0),
            DayBound::Last => in_zone(day.checked_add(1.day())?.into())? - 1,
        });
    }
    match text.parse::<Timestamp>() {
        Ok(instant) => Ok(instant.as_nanosecond()),
        // A time without an offset is in the statement's zone.
        Err(_) => in_zone(text.parse()?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_ns(text: &str) -> u64 {
        let instant: Timestamp = text.parse().expect("the timestamp parses");
        u64::try_from(instant.as_nanosecond()).expect("the timestamp is after 1970")
    }

    fn parse(times: [Option<&str>; 2], zone: Option<&str>) -> Result<StatementPeriod, PeriodError> {
        StatementPeriod::parse(times, zone, TimestampNs(parse_ns("2026-12-01T00:00:00Z")))
    }

    #[test]
    fn a_date_covers_the_whole_day_in_the_banks_zone() {
        let bounds = |times| {
            let period = parse(times, Some("Europe/Berlin")).expect("the period is valid");
            [period.from.0, period.to.0]
        };
        let now = parse_ns("2026-12-01T00:00:00Z");
        // On the last Sunday of March the day has 23 hours.
        assert_eq!(
            bounds([Some("2026-03-29"); 2]),
            [
                parse_ns("2026-03-28T23:00:00Z"),
                parse_ns("2026-03-29T22:00:00Z") - 1
            ]
        );
        assert_eq!(
            bounds([Some("2026-03-29T12:00:00"), None]),
            [parse_ns("2026-03-29T10:00:00Z"), now]
        );
        assert_eq!(bounds([None, None]), [1, now]);
        assert_eq!(bounds([Some("0"), Some("2027-01-01")]), [1, now]);
        assert_eq!(
            bounds([Some("1769860800000000000"), None]),
            [1_769_860_800_000_000_000, now]
        );
    }

    #[test]
    fn the_most_explicit_zone_wins() {
        let times = [
            Some("2026-02-10T00:00:00+05:00"),
            Some("2026-02-10T23:59:59+05:00"),
        ];
        for (times, zone, hours) in [
            (times, Some("+03:00"), 3),
            (times, None, 5),
            ([Some("2026-02-10"), times[1]], None, 5),
            ([Some("2026-02-10"), None], None, 0),
        ] {
            let zone = parse(times, zone).expect("the period is valid").zone;
            assert_eq!(zone.to_offset(Timestamp::UNIX_EPOCH).seconds(), hours * 3_600);
        }
    }

    #[test]
    fn an_invalid_value_is_rejected_with_its_parameter() {
        for (times, zone, parameter, hint) in [
            ([None, Some("20260301")], None, "to", "2026-03-01"),
            ([Some("2026"); 2], None, "from", "nanoseconds"),
            ([None, Some("1769860800000")], None, "to", "nanoseconds"),
            ([None, Some("yesterday")], None, "to", "2026-12-01"),
            ([None, Some("2026-02-30")], None, "to", "2026-12-01"),
            ([Some("2026-03-02"), Some("2026-03-01")], None, "from", "is after"),
            ([Some("2027-01-01"); 2], None, "from", "future"),
            ([None, None], Some("Almaty"), "time_zone", "Asia/Almaty"),
        ] {
            let error = parse(times, zone).expect_err("the period is invalid");
            assert!(
                error.parameter == parameter && error.text.contains(hint),
                "{error}"
            );
        }
    }
}
