//! Parses the timestamps that services log and the times that users enter. A time without a zone is UTC,
//! which is what the cluster's services are configured to write.

use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

/// Parses `2026-12-22T07:54:11.773Z` and its variants: a space separator, a decimal comma, and another
/// offset, ` UTC` or no zone at the end.
pub fn parse(text: &str) -> Option<Timestamp> {
    let text = text.replacen(',', ".", 1);
    if let Ok(timestamp) = text.parse() {
        return Some(timestamp);
    }
    let civil: DateTime = text.strip_suffix(" UTC").unwrap_or(&text).parse().ok()?;
    Some(civil.to_zoned_datetime(TimeZone::UTC).ok()?.timestamp())
}

/// Parses the format of C's `asctime`: `Tue Dec 22 07:54:11 2026`.
pub fn parse_asctime(text: &str) -> Option<Timestamp> {
    let civil = DateTime::strptime("%a %b %e %H:%M:%S %Y", text).ok()?;
    Some(civil.to_zoned_datetime(TimeZone::UTC).ok()?.timestamp())
}

/// Parses a time relative to `now`, such as `10m`, `2h` or `1d` (ago), or an absolute date and time.
///
/// # Errors
/// Fails with a message that shows the accepted forms.
pub fn parse_since(text: &str, now: Timestamp) -> Result<Timestamp, String> {
    let units = [('s', 1), ('m', 60), ('h', 3_600), ('d', 86_400), ('w', 604_800)];
    let relative = units.iter().find_map(|(unit, seconds)| {
        let count: u32 = text.strip_suffix(*unit)?.parse().ok()?;
        now.checked_sub(SignedDuration::from_secs(i64::from(count) * seconds))
            .ok()
    });
    let start_of_day = || {
        Some(
            text.parse::<jiff::civil::Date>()
                .ok()?
                .to_zoned_datetime(TimeZone::UTC)
                .ok()?
                .timestamp(),
        )
    };
    relative.or_else(|| parse(text))
        .or_else(start_of_day)
        .ok_or_else(|| format!("{text:?} is neither a relative time such as 30s, 10m, 2h or 1d, nor a timestamp such as 2026-12-22T07:54:00Z"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_services_timestamp_format_is_parsed() {
        let timestamp = parse("2026-12-22T07:54:11.773Z");
        assert!(timestamp.is_some());
        for text in [
            "2026-12-22 07:54:11.773 UTC",
            "2026-12-22 07:54:11,773",
            "2026-12-22T07:54:11.773000+00:00",
            "2026-12-22T08:54:11.773+0100",
        ] {
            assert_eq!(parse(text), timestamp, "{text}");
        }
        assert_eq!(
            parse_asctime("Tue Dec 22 07:54:11 2026"),
            parse("2026-12-22 07:54:11")
        );
        assert_eq!(
            parse_asctime("Tue Dec  1 07:54:11 2026"),
            parse("2026-12-01 07:54:11")
        );
        assert_eq!(parse("soon"), None);
    }

    #[test]
    fn relative_and_absolute_times_are_parsed_and_other_text_is_rejected() {
        let now = parse("2026-12-22 08:00:00").unwrap();
        assert_eq!(Ok(parse("2026-12-22 07:50:00").unwrap()), parse_since("10m", now));
        assert_eq!(
            Ok(parse("2026-12-21 00:00:00").unwrap()),
            parse_since("2026-12-21", now)
        );
        for invalid in ["10", "m", "-1h", "ten minutes", ""] {
            assert!(
                parse_since(invalid, now).unwrap_err().contains("10m"),
                "{invalid}"
            );
        }
    }
}
