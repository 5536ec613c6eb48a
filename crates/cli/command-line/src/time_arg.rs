//! Times on the command line. A date is a day in the bank's time zone, which only the node knows.

use crate::commands::time_zone;
use anyhow::{Context, Error, Result, ensure};
use cli_client::grpc::RemoteArgs;
use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use std::str::FromStr;

/// A date, RFC 3339, or nanoseconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeArg {
    Nanoseconds(u64),
    Day(Date),
}

/// The instant for which a date stands.
#[derive(Clone, Copy)]
pub enum DayBound {
    Start,
    /// The last nanosecond, for an inclusive end.
    End,
    /// The following midnight, for an exclusive end.
    NextStart,
}

impl FromStr for TimeArg {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        if let Ok(nanoseconds) = text.parse::<u64>() {
            // Eight digits are almost certainly a date, not a time in the first 0.1 s of 1970.
            ensure!(
                text.len() != 8,
                "{text} would be read as nanoseconds since 1970; write a date as {}-{}-{}T00:00:00Z",
                &text[..4],
                &text[4..6],
                &text[6..]
            );
            return Ok(Self::Nanoseconds(nanoseconds));
        }
        // The date parser alone would also accept a time of day, and drop it.
        if let Ok(day) = text.parse::<Date>()
            && day.to_string() == text
        {
            return Ok(Self::Day(day));
        }
        let timestamp: Timestamp = text.parse().with_context(|| {
            format!("{text:?} is neither RFC 3339 nor nanoseconds since 1970, nor a date such as 2026-12-31")
        })?;
        u64::try_from(timestamp.as_nanosecond())
            .map(Self::Nanoseconds)
            .with_context(|| format!("{text:?} is before 1970 or too far in the future"))
    }
}

impl TimeArg {
    /// Nanoseconds since 1970. Only a date needs a request.
    pub fn nanoseconds(self, bound: DayBound, remote: &RemoteArgs) -> Result<u64> {
        match self {
            Self::Nanoseconds(nanoseconds) => Ok(nanoseconds),
            Self::Day(day) => bound_of(day, bound, time_zone::of_bank(remote)?),
        }
    }
}

/// Replaces a date with RFC 3339, for an option that the node parses. Other text is left as it is.
pub fn expand_date(text: Option<&str>, bound: DayBound, remote: &RemoteArgs) -> Result<Option<String>> {
    let Some(Ok(day @ TimeArg::Day(_))) = text.map(TimeArg::from_str) else {
        return Ok(text.map(str::to_owned));
    };
    let nanoseconds = day.nanoseconds(bound, remote)?;
    Ok(Some(
        Timestamp::from_nanosecond(i128::from(nanoseconds))?.to_string(),
    ))
}

fn bound_of(day: Date, bound: DayBound, zone: TimeZone) -> Result<u64> {
    let nanoseconds = match bound {
        DayBound::Start => day.to_zoned_datetime(zone)?.timestamp().as_nanosecond(),
        DayBound::End => {
            day.tomorrow()?
                .to_zoned_datetime(zone)?
                .timestamp()
                .as_nanosecond()
                - 1
        }
        DayBound::NextStart => day
            .tomorrow()?
            .to_zoned_datetime(zone)?
            .timestamp()
            .as_nanosecond(),
    };
    u64::try_from(nanoseconds).with_context(|| format!("{day} is before 1970 or too far in the future"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ambiguous_time_is_rejected() {
        let error = TimeArg::from_str("20260101").unwrap_err().to_string();
        let hint = error.rsplit(' ').next().unwrap();
        for text in [hint, "1767225600000000000"] {
            assert_eq!(
                TimeArg::from_str(text).unwrap(),
                TimeArg::Nanoseconds(1_767_225_600_000_000_000)
            );
        }
        for text in ["2026-01-01T09:00", "2026-02-30", "01/02/2026"] {
            assert!(TimeArg::from_str(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_day_follows_daylight_saving_time() {
        for (bound, expected) in [
            (DayBound::Start, "2026-03-28T23:00:00Z"),
            (DayBound::End, "2026-03-29T21:59:59.999999999Z"),
            (DayBound::NextStart, "2026-03-29T22:00:00Z"),
        ] {
            let zone = TimeZone::get("Europe/Berlin").unwrap();
            let found = bound_of(jiff::civil::date(2026, 3, 29), bound, zone).unwrap();
            assert_eq!(TimeArg::Nanoseconds(found), TimeArg::from_str(expected).unwrap());
        }
    }
}
