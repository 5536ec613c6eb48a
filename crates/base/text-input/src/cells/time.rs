//! Dates and times: ISO 8601, the usual formats of spreadsheets, and Unix time.

use super::{is_digits, normalize, strip_text_quoting};
use jiff::Timestamp;
use jiff::civil::{Date, DateTime, Time};
use jiff::fmt::temporal::Pieces;
use jiff::tz::Offset;
use serde::Deserialize;
use std::fmt;

/// No date with its time and the name of its zone is longer.
const TEXT_BYTES_MAX: usize = 100;
const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];

/// The order of day, month and year.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DateOrder {
    /// 22/11/2026
    Dmy,
    /// 11/22/2026
    Mdy,
    /// 2026/11/22
    Ymd,
}

impl DateOrder {
    /// The order, if the cell's date ends in its year and only one of the other two numbers can be a month.
    pub fn shown_by(cell: &str) -> Option<Self> {
        let text = strip_text_quoting(cell);
        let mut parts = text.split(['-', '/', '.', ' ', ',', 'T']);
        let first = parts.next()?.parse::<u8>().ok()?;
        let second = parts.next()?.parse::<u8>().ok()?;
        // 27-03-21 may also start with its year.
        if parts.next()?.len() != 4 && text.bytes().take(3).any(|byte| byte == b'-') {
            return None;
        }
        match (first, second) {
            (13..=31, 1..=12) => Some(Self::Dmy),
            (1..=12, 13..=31) => Some(Self::Mdy),
            _ => None,
        }
    }
}

impl fmt::Display for DateOrder {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Dmy => "the order day-month-year",
            Self::Mdy => "the order month-day-year",
            Self::Ymd => "the order year-month-day",
        })
    }
}

/// Why a cell is not a date. Each message completes a sentence that starts with the cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DateError {
    #[error("is not a valid date; use the format 2026-11-22")]
    Invalid,
    #[error("has an invalid time; use the format 2026-11-22T15:00:00+05:00")]
    InvalidTime,
    #[error("is a spreadsheet serial date; format the column as dates")]
    Serial,
    #[error("can be read as two dates; use the format 2026-11-22")]
    Ambiguous,
    #[error("is not a valid date in {0}")]
    NotInOrder(DateOrder),
}

/// A date, with its time of day and its offset if they were written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Moment {
    pub date: Date,
    pub time: Option<Time>,
    pub offset: Option<Offset>,
}

impl Moment {
    /// Parses a date as [`parse_date`] does, and the time of day that may follow it.
    ///
    /// # Errors
    /// Fails if either is invalid, or if the date is ambiguous.
    pub fn parse(cell: &str, order: Option<DateOrder>) -> Result<Self, DateError> {
        let text = normalize(cell);
        let (date, time) = split_time(&text)?;
        let date = parse_bare_date(date, order)?;
        if time.is_empty() {
            return Ok(Self {
                date,
                time: None,
                offset: None,
            });
        }
        Self::with_time(date, time).ok_or(DateError::InvalidTime)
    }

    /// Parses a time of day in ISO 8601 or in a common format of spreadsheets.
    pub fn with_time(date: Date, text: &str) -> Option<Self> {
        // XML Schema allows this for the end of a day.
        if let Some(rest) = text.strip_prefix("24:00:00") {
            return Self::with_time(date.tomorrow().ok()?, &format!("00:00:00{rest}"));
        }
        let mut formats = ["%H:%M:%S", "%H:%M", "%I:%M:%S %p", "%I:%M %p"].into_iter();
        if let Some(time) = formats.find_map(|format| Time::strptime(format, text).ok()) {
            return Some(Self {
                date,
                time: Some(time),
                offset: None,
            });
        }
        let padding = if text.find(':') == Some(1) { "0" } else { "" };
        let date_time = format!("{date}T{padding}{}", text.replace(" UTC", "Z").replace(' ', ""));
        let pieces = Pieces::parse(&date_time).ok()?;
        Some(Self {
            date,
            time: pieces.time(),
            offset: pieces.to_numeric_offset(),
        })
    }

    /// Parses what programs write as one number: `20260131`, `20260131093000`, or Unix time from March 1973 on. Its size
    /// tells seconds, milliseconds, microseconds and nanoseconds apart.
    pub fn from_number(cell: &str) -> Option<Self> {
        let text = strip_text_quoting(cell);
        let (whole, fraction) = text.split_once(['.', ',']).unwrap_or((text, ""));
        if !is_digits(whole) || !is_digits(fraction) {
            return None;
        }
        if matches!(text.len(), 8 | 12 | 14)
            && matches!(whole.get(..2), Some("19" | "20"))
            && fraction.is_empty()
            && let Ok(moment) = Self::parse(&format!("{} {}", &text[..8], &text[8..]), None)
        {
            return Some(moment);
        }
        let count: u64 = whole.parse().ok()?;
        let unit_ns: i128 = match count {
            0..100_000_000 => return None,
            100_000_000..100_000_000_000 => 1_000_000_000,
            100_000_000_000..100_000_000_000_000 => 1_000_000,
            100_000_000_000_000..100_000_000_000_000_000 => 1_000,
            _ => 1,
        };
        let billionths: i128 = format!("{fraction:0<9.9}").parse().ok()?;
        let time_ns = i128::from(count) * unit_ns + billionths * unit_ns / 1_000_000_000;
        let civil = Offset::UTC.to_datetime(Timestamp::from_nanosecond(time_ns).ok()?);
        Some(Self {
            date: civil.date(),
            time: Some(civil.time()),
            offset: Some(Offset::UTC),
        })
    }

    /// The date and time as written. A date alone stands for its midnight.
    pub fn civil(self) -> DateTime {
        self.date.to_datetime(self.time.unwrap_or_default())
    }
}

/// Parses a date, and ignores any time of day after it. A year of two digits is in this century, and needs an `order`.
///
/// # Errors
/// Fails if the date is invalid, or if it is ambiguous without an `order`.
pub fn parse_date(cell: &str, order: Option<DateOrder>) -> Result<Date, DateError> {
    parse_bare_date(split_time(&normalize(cell))?.0, order)
}

fn split_time(text: &str) -> Result<(&str, &str), DateError> {
    if text.len() > TEXT_BYTES_MAX {
        return Err(DateError::Invalid);
    }
    let mut splits = text
        .match_indices(['T', 't', ' '])
        .map(|(at, _)| (&text[..at], text[at + 1..].trim_start()));
    let found = splits.find(|(date, time)| {
        let word = time.split(' ').next().unwrap_or_default();
        word.starts_with(|c: char| c.is_ascii_digit()) && (word.contains(':') || date.parse::<Date>().is_ok())
    });
    Ok(found.unwrap_or((text, "")))
}

fn parse_bare_date(text: &str, order: Option<DateOrder>) -> Result<Date, DateError> {
    // Russian dates are followed by an abbreviation of "year".
    let text = text.trim_end_matches(['г', '.', ',', ' ']);
    if let Ok(date) = text.parse::<Date>()
        && text.starts_with(|c: char| c.is_ascii_digit())
    {
        return Ok(date);
    }
    let parts = text.split(['-', '/', '.', ' ']).filter(|part| !part.is_empty());
    let parts: Vec<&str> = parts.map(|part| part.trim_end_matches(',')).collect();
    let [first, second, third] = parts[..] else {
        let is_serial = text.len() == 5 && is_digits(text);
        return Err(if is_serial {
            DateError::Serial
        } else {
            DateError::Invalid
        });
    };
    let date_of = |year: &str, month: &str, day: &str| to_date(year, month, day, order.is_some());
    if first.len() == 4 && is_digits(first) {
        return date_of(first, second, third).ok_or(DateError::Invalid);
    }
    let has_short_year = third.len() != 4;
    if let Some((month, day)) = [(second, first), (first, second)]
        .into_iter()
        .find(|(month, _)| named_month(month).is_some())
    {
        let error = match third.len() == 2 && order.is_none() {
            true => DateError::Ambiguous,
            false => DateError::Invalid,
        };
        return date_of(third, month, day).ok_or(error);
    }
    let (Some(first_number), Some(second_number)) = (day_or_month(first), day_or_month(second)) else {
        return Err(DateError::Invalid);
    };
    let resolved_order = match order {
        Some(order) => order,
        None if has_short_year => return Err(DateError::Ambiguous),
        // Every locale that separates dates with dots puts the day first.
        None if text.contains('.') => DateOrder::Dmy,
        None if first_number == second_number || second_number > 12 => DateOrder::Mdy,
        None if first_number > 12 => DateOrder::Dmy,
        None => return Err(DateError::Ambiguous),
    };
    let date = match resolved_order {
        DateOrder::Dmy => date_of(third, second, first),
        DateOrder::Mdy => date_of(third, first, second),
        DateOrder::Ymd => date_of(first, second, third),
    };
    date.ok_or(order.map_or(DateError::Invalid, DateError::NotInOrder))
}

fn to_date(year: &str, month: &str, day: &str, allows_short_year: bool) -> Option<Date> {
    let number = year.parse::<i16>().ok().filter(|_| is_digits(year))?;
    let year = match year.len() {
        4 => number,
        2 if allows_short_year => 2000 + number,
        _ => return None,
    };
    let month = day_or_month(month).or_else(|| named_month(month))?;
    Date::new(year, month, day_or_month(day)?).ok()
}

fn day_or_month(text: &str) -> Option<i8> {
    text.parse().ok().filter(|_| text.len() <= 2 && is_digits(text))
}

/// Parses an English month name, as in `22-Nov-2026`.
fn named_month(name: &str) -> Option<i8> {
    let name = name.to_ascii_lowercase();
    let index = MONTHS
        .iter()
        .position(|month| name.len() >= 3 && month.starts_with(&name))?;
    i8::try_from(index + 1).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use jiff::civil::date;

    #[test]
    fn unambiguous_dates_are_parsed_in_any_order() {
        for text in [
            "2026-11-22",
            "2026/11/22",
            "2026.11.22",
            "20261122",
            "22.11.2026",
            "22/11/2026",
            "11/22/2026",
            "22-11-2026",
            "22-Nov-2026",
            "22 November 2026",
            "Nov 22, 2026",
            "2026-11-22T00:00:00",
            "22.11.2026 0:00",
            "22.11.2026 г.",
            "2026-11-22 00:00:00",
        ] {
            assert_eq!(parse_date(text, None), Ok(date(2026, 11, 22)), "{text}");
        }
        assert_eq!(parse_date("3.4.2026", None), Ok(date(2026, 4, 3)));
        assert_eq!(parse_date("05/05/2026", None), Ok(date(2026, 5, 5)));
    }

    #[test]
    fn an_ambiguous_date_needs_an_order() {
        for text in ["03/04/2026", "03-04-26"] {
            assert_eq!(parse_date(text, None), Err(DateError::Ambiguous));
            assert_eq!(parse_date(text, Some(DateOrder::Dmy)), Ok(date(2026, 4, 3)));
            assert_eq!(parse_date(text, Some(DateOrder::Mdy)), Ok(date(2026, 3, 4)));
        }
        assert_eq!(parse_date("22-Nov-26", None), Err(DateError::Ambiguous));
        assert_eq!(
            parse_date("11/22/2026", Some(DateOrder::Dmy)),
            Err(DateError::NotInOrder(DateOrder::Dmy))
        );
        assert_eq!(parse_date("46348", None), Err(DateError::Serial));
        for text in [
            "22.13.2026",
            "2026-02-30",
            "tomorrow",
            "22/11",
            "",
            "2026-11-22x",
            "1/2/3/4",
        ] {
            assert_eq!(parse_date(text, None), Err(DateError::Invalid), "{text}");
        }
    }

    #[test]
    fn a_cell_shows_its_order_only_if_the_other_cannot_read_it() {
        for (cell, expected) in [
            ("22/11/2026 9:00", Some(DateOrder::Dmy)),
            ("11/22/26", Some(DateOrder::Mdy)),
            ("03/04/2026", None),
            ("2026-11-22", None),
            ("26-11-22", None),
            ("13.5", None),
        ] {
            assert_eq!(DateOrder::shown_by(cell), expected, "{cell}");
        }
    }

    #[test]
    fn a_time_is_read_in_each_spelling() {
        let expected = Some(date(2027, 3, 21).at(14, 30, 0, 0));
        for text in [
            "2027-03-21T14:30:00.000Z",
            "20270321T143000Z",
            "3/21/2027, 2:30\u{202f}PM",
            "21 March 2027 14:30",
        ] {
            assert_eq!(
                Moment::parse(text, None).ok().map(Moment::civil),
                expected,
                "{text}"
            );
        }
        for text in ["202703211430", "1805639400", "1805639400000.0"] {
            assert_eq!(Moment::from_number(text).map(Moment::civil), expected, "{text}");
        }
        assert_eq!(
            Moment::parse("2027-03-21 25:00", None),
            Err(DateError::InvalidTime)
        );
    }
}
