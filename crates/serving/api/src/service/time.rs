//! Parses days and timestamps in requests. A timestamp is in nanoseconds since the Unix epoch, or in RFC 3339.

use jiff::civil::{Date, DateTime};
use ledger::TimestampNs;

const EXPECTED_TIMESTAMP: &str = "must be nanoseconds since 1970, or RFC 3339 such as 2026-01-31T12:00:00Z";

/// The error completes a sentence that starts with the field's name.
pub(crate) fn parse_day(text: &str) -> Result<Date, &'static str> {
    Date::strptime("%F", text).map_err(|_| "must be a day such as 2026-11-30")
}

pub(crate) fn parse(text: &str) -> Result<TimestampNs, String> {
    if !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit()) {
        let number = crate::service::number::parse_decimal(text, u128::from(u64::MAX))
            .map_err(|detail| detail.unwrap_or_else(|| EXPECTED_TIMESTAMP.to_owned()))?;
        return check_nanoseconds(u64::try_from(number).expect("the number fits u64"));
    }
    let timestamp: jiff::Timestamp = text.parse().map_err(|_| match text.parse::<DateTime>() {
        Ok(local) => format!("has no time zone: use {local}Z, or add an offset as in {local}+05:00"),
        Err(_) => EXPECTED_TIMESTAMP.to_owned(),
    })?;
    // No timestamp lies before 1970 or after 2554. The lower bound is 1 because 0 means "unbounded".
    let nanoseconds = timestamp.as_nanosecond().clamp(1, i128::from(u64::MAX));
    Ok(TimestampNs(
        u64::try_from(nanoseconds).expect("the value is clamped to u64"),
    ))
}

/// Validates a timestamp in nanoseconds. A number that looks like a present-day time in a coarser unit is
/// rejected with a suggested correction, because as nanoseconds it would mean early 1970, before every
/// transfer. The rejected range runs without gaps from 1973 in seconds to 2286 in microseconds.
pub(crate) fn check_nanoseconds(number: u64) -> Result<TimestampNs, String> {
    let (unit, nanoseconds) = match number {
        0..100_000_000 | 10_000_000_000_000_000.. => return Ok(TimestampNs(number)),
        100_000_000..10_000_000_000 => ("seconds", number * 1_000_000_000),
        10_000_000_000..10_000_000_000_000 => ("milliseconds", number * 1_000_000),
        _ => ("microseconds", number * 1_000),
    };
    let suggested =
        jiff::Timestamp::from_nanosecond(nanoseconds.into()).map_err(|_| EXPECTED_TIMESTAMP.to_owned())?;
    Err(format!(
        "must be in nanoseconds: {number} {unit} since 1970 are {nanoseconds}, or {suggested}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nanoseconds_and_rfc_3339_parse_to_the_same_timestamp() {
        let timestamp = Ok(TimestampNs(1_769_860_800_000_000_001));
        assert_eq!(parse("1769860800000000001"), timestamp);
        assert_eq!(parse("2026-01-31T12:00:00.000000001Z"), timestamp);
        assert_eq!(parse("2026-01-31T17:00:00.000000001+05:00"), timestamp);
    }

    #[test]
    fn other_formats_are_rejected() {
        for text in ["", "yesterday", "2026-01-31", "-1", "1.5", "18446744073709551616"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn coarser_units_are_not_mistaken_for_nanoseconds() {
        for text in ["1769860800", "1769860800000", "1769860800000000"] {
            let error = parse(text).unwrap_err();
            let suggested = "are 1769860800000000000, or 2026-01-31T12:00:00Z";
            assert!(error.ends_with(suggested), "{error}");
        }
        // The bounds of the rejected range, then timestamps of a test ledger that starts in 1970.
        for text in ["100000000", "9999999999999999"] {
            assert!(parse(text).is_err(), "{text}");
        }
        for number in [0, 1, 99_999_999, 10_000_000_000_000_000, u64::MAX] {
            assert_eq!(parse(&number.to_string()), Ok(TimestampNs(number)));
        }
    }

    #[test]
    fn a_date_or_local_time_needs_a_time_zone() {
        for (text, suggested) in [
            ("2026-12-01", "2026-12-01T00:00:00Z"),
            ("2026-12-01T08:30:00", "2026-12-01T08:30:00+05:00"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.contains(suggested), "{error}");
        }
    }

    #[test]
    fn out_of_range_times_are_clamped() {
        assert_eq!(parse("1969-12-31T23:59:59Z"), Ok(TimestampNs(1)));
        assert_eq!(parse("3000-01-01T00:00:00Z"), Ok(TimestampNs(u64::MAX)));
    }
}
