//! Rounds times and amounts.

use jiff::Timestamp;
use jiff::tz::Offset;
use ledger::TimestampNs;
use std::num::NonZeroU8;
use std::str::FromStr;

const HOUR_S: u64 = 3_600;
const DAY_S: u64 = 24 * HOUR_S;

/// The precision of exported times, in UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeUnit {
    /// Written as `2026-03-14T09:00:00Z`.
    Hour,
    /// Written as `2026-03-14`.
    Day,
    /// Written as `2026-03`.
    Month,
}

impl TimeUnit {
    /// The name on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Hour => "hour",
            Self::Day => "day",
            Self::Month => "month",
        }
    }

    /// The start of the period that contains a time, in seconds since 1970.
    pub(super) fn period_start_s(self, time: TimestampNs) -> u64 {
        let seconds = time.0 / 1_000_000_000;
        match self {
            Self::Hour => seconds - seconds % HOUR_S,
            Self::Day => seconds - seconds % DAY_S,
            Self::Month => {
                let earlier_days = u64::from(utc(seconds).day().unsigned_abs()) - 1;
                seconds - seconds % DAY_S - earlier_days * DAY_S
            }
        }
    }

    pub(super) fn format(self, period_start_s: u64) -> String {
        let format = match self {
            Self::Hour => "%Y-%m-%dT%H:00:00Z",
            Self::Day => "%Y-%m-%d",
            Self::Month => "%Y-%m",
        };
        utc(period_start_s).strftime(format).to_string()
    }
}

impl FromStr for TimeUnit {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut units = [Self::Hour, Self::Day, Self::Month].into_iter();
        units
            .find(|unit| unit.name() == text)
            .ok_or("must be hour, day or month")
    }
}

fn utc(seconds: u64) -> jiff::civil::DateTime {
    let time = Timestamp::from_second(seconds.cast_signed()).expect("64 bits of nanoseconds end in 2554");
    Offset::UTC.to_datetime(time)
}

/// Rounds half up to significant digits, or down where the result would not fit.
pub(super) fn round_amount(amount: u128, digits: NonZeroU8) -> u128 {
    let length = amount.checked_ilog10().map_or(0, |log| log + 1);
    let step = 10_u128.pow(length.saturating_sub(digits.get().into()));
    let remainder = amount % step;
    let down = amount - remainder;
    if remainder >= step - remainder {
        down.checked_add(step).unwrap_or(down)
    } else {
        down
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_are_rounded_half_up_to_significant_digits() {
        for (amount, digits, expected) in [
            (0, 1, 0),
            (7, 2, 7),
            (1_249, 2, 1_200),
            (1_250, 2, 1_300),
            (9_950, 2, 10_000),
            (u128::MAX, 255, u128::MAX),
            (u128::MAX, 1, 3 * 10_u128.pow(38)),
            (u128::MAX, 4, 3_402 * 10_u128.pow(35)),
        ] {
            let rounded = round_amount(amount, NonZeroU8::new(digits).unwrap());
            assert_eq!(rounded, expected, "{amount} to {digits} digits");
        }
    }

    #[test]
    fn times_are_rounded_down_in_utc() {
        let time_of = |text: &str| text.parse::<Timestamp>().unwrap().as_nanosecond() as u64;
        let time = TimestampNs(time_of("2028-02-29T23:59:59.999999999Z"));
        for (unit, start, text) in [
            (TimeUnit::Hour, "2028-02-29T23:00Z", "2028-02-29T23:00:00Z"),
            (TimeUnit::Day, "2028-02-29T00:00Z", "2028-02-29"),
            (TimeUnit::Month, "2028-02-01T00:00Z", "2028-02"),
        ] {
            assert_eq!(unit.period_start_s(time) * 1_000_000_000, time_of(start));
            assert_eq!(unit.format(unit.period_start_s(time)), text);
            assert!(
                unit.format(unit.period_start_s(TimestampNs(u64::MAX)))
                    .starts_with("2554-07")
            );
            assert_eq!(unit.name().parse(), Ok(unit));
        }
    }
}
