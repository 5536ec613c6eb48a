//! Dates and times: RFC 3339, Unix time, and the usual spreadsheet formats.

use jiff::Timestamp;
use jiff::civil::{Date, DateTime, Time};
use jiff::tz::Offset;
use std::ops::Range;

const UNKNOWN_FORMAT: &str = "is not a valid date; write it as 2027-03-21 14:30:00, RFC 3339 or Unix time";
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
/// 1985 to 2100. Outside it, a number is more likely a compact date or a spreadsheet's day count.
const UNIX_SECONDS: Range<i128> = 473_385_600..4_102_444_800;

/// How to read a date such as 01/02/2027.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DateOrder {
    DayFirst,
    MonthFirst,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Moment {
    Exact(Timestamp),
    Local(DateTime),
}

pub(super) fn is_time(cell: &str) -> bool {
    parse(cell, Some(DateOrder::DayFirst)).is_ok() || parse(cell, Some(DateOrder::MonthFirst)).is_ok()
}

pub(super) fn is_time_of_day(cell: &str) -> bool {
    cell.contains(':') && at_time(Date::ZERO, &cell.to_ascii_lowercase()).is_some()
}

/// The order, if the cell is a date with only one of the two.
pub(super) fn shown_order(cell: &str) -> Option<DateOrder> {
    let is_valid = |order| parse(cell, Some(order)).is_ok();
    match (is_valid(DateOrder::DayFirst), is_valid(DateOrder::MonthFirst)) {
        (true, false) => Some(DateOrder::DayFirst),
        (false, true) => Some(DateOrder::MonthFirst),
        _ => None,
    }
}

/// The error completes the sentence "the time … ".
pub(super) fn parse(cell: &str, order: Option<DateOrder>) -> Result<Moment, &'static str> {
    if cell.len() > 80 {
        return Err(UNKNOWN_FORMAT);
    }
    if let Some(moment) = unix_time(cell).or_else(|| compact(cell)) {
        return Ok(moment);
    }
    let cell = cell.to_lowercase().replace(['\u{A0}', '\u{202F}'], " ");
    let (parts, rest) = split_date(&cell).ok_or(UNKNOWN_FORMAT)?;
    let separator = cell[parts[0].len()..].chars().next();
    let [year, month, day] = match (parts, order) {
        ([year, ..], _) if year.len() == 4 && is_digits(year) => parts,
        ([month, day, year], _) if !is_digits(month) => [year, month, day],
        ([day, month, year], _) if !is_digits(month) => [year, month, day],
        ([.., year], _) if year.len() != 4 && separator == Some('-') => return Err(UNKNOWN_FORMAT),
        ([month, day, year], Some(DateOrder::MonthFirst)) => [year, month, day],
        ([day, month, year], Some(DateOrder::DayFirst)) => [year, month, day],
        // No common convention puts the month first and separates with points.
        ([day, month, year], None) if separator == Some('.') || day == month => [year, month, day],
        (_, None) => return Err("could have the day or the month first; set the date order"),
    };
    date(year, month, day)
        .and_then(|date| at_time(date, rest))
        .ok_or(UNKNOWN_FORMAT)
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Seconds, milliseconds, microseconds or nanoseconds, which their size tells apart.
fn unix_time(cell: &str) -> Option<Moment> {
    let (whole, fraction) = cell.split_once(['.', ',']).unwrap_or((cell, "0"));
    let count: i128 = whole.parse().ok().filter(|_| is_digits(fraction))?;
    let mut units = [1, 1_000, 1_000_000, 1_000_000_000].into_iter();
    let per_second = units.find(|per_second| UNIX_SECONDS.contains(&(count / per_second)))?;
    let unit_nanoseconds = 1_000_000_000 / per_second;
    let fraction: f64 = format!("0.{fraction}").parse().ok()?;
    let nanoseconds = count * unit_nanoseconds + (fraction * unit_nanoseconds as f64).round() as i128;
    Timestamp::from_nanosecond(nanoseconds).ok().map(Moment::Exact)
}

/// 20270321, 202703211430 or 20270321T143000Z.
fn compact(cell: &str) -> Option<Moment> {
    let (digits, rest) = cell.split_at_checked(8)?;
    if !is_digits(digits) || !(digits.starts_with("19") || digits.starts_with("20")) {
        return None;
    }
    let date = date(&digits[..4], &digits[4..6], &digits[6..])?;
    let rest = rest.trim_start_matches(['T', ' ']);
    let (clock, zone) = split_while(rest, |c| c.is_ascii_digit());
    let time = match clock.len() {
        4 => format!("{}:{}{zone}", &clock[..2], &clock[2..]),
        6 => format!("{}:{}:{}{zone}", &clock[..2], &clock[2..4], &clock[4..]),
        _ => rest.to_owned(),
    };
    at_time(date, &time.to_ascii_lowercase())
}

fn split_while(text: &str, matches: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|c| !matches(c)).unwrap_or(text.len()))
}

/// The first three numbers or words, and the text after them.
fn split_date(cell: &str) -> Option<([&str; 3], &str)> {
    let mut parts = [""; 3];
    let mut rest = cell;
    for (index, part) in parts.iter_mut().enumerate() {
        if index > 0 {
            rest = rest.trim_start_matches(['-', '/', '.', ',', ' ']);
        }
        let numeric = rest.chars().next()?.is_ascii_digit();
        (*part, rest) = split_while(rest, |c| {
            if numeric {
                c.is_ascii_digit()
            } else {
                c.is_ascii_alphabetic()
            }
        });
    }
    Some((parts, rest))
}

fn date(year: &str, month: &str, day: &str) -> Option<Date> {
    let year = match (year.len(), year.parse::<i16>().ok()?) {
        (4, year) => year,
        (2, year @ 70..) => 1900 + year,
        (2, year) => 2000 + year,
        _ => return None,
    };
    let named = MONTHS
        .iter()
        .zip(1..)
        .find(|(name, _)| month.len() >= 3 && name.starts_with(month));
    let month = named.map(|(_, number)| number).or_else(|| month.parse().ok())?;
    Date::new(year, month, day.parse().ok()?).ok()
}

/// Reads the lower-case text after a date: an optional time, AM or PM, and offset.
fn at_time(mut date: Date, text: &str) -> Option<Moment> {
    let text = text.trim_start_matches(['t', ' ', ',', '_', '@']);
    let (clock, rest) = split_while(text, |c| c.is_ascii_digit() || matches!(c, ':' | '.' | ','));
    let (clock, fraction) = clock.split_once(['.', ',']).unwrap_or((clock, "0"));
    let fields: Option<Vec<i8>> = clock
        .split_terminator(':')
        .map(|field| field.parse().ok())
        .collect();
    let (mut hour, minute, second) = match fields?[..] {
        [] if fraction == "0" => (0, 0, 0),
        [hour, minute] if fraction == "0" => (hour, minute, 0),
        [hour, minute, second] if is_digits(fraction) => (hour, minute, second),
        _ => return None,
    };
    let mut rest = rest.trim_start();
    for (suffix, added) in [("am", 0), ("pm", 12)] {
        if let Some(after) = rest.strip_prefix(suffix).filter(|_| (1..=12).contains(&hour)) {
            (hour, rest) = (hour % 12 + added, after.trim_start());
        }
    }
    if (hour, minute, second) == (24, 0, 0) {
        (date, hour) = (date.tomorrow().ok()?, 0);
    }
    let nanoseconds = format!("{fraction:0<9.9}").parse().ok()?;
    let local = date.to_datetime(Time::new(hour, minute, second, nanoseconds).ok()?);
    if rest.is_empty() {
        return Some(Moment::Local(local));
    }
    offset(rest)?.to_timestamp(local).ok().map(Moment::Exact)
}

/// `z`, `utc`, `+05`, `+0500` or `gmt+5:00`. A zone's name may follow a numeric offset.
fn offset(text: &str) -> Option<Offset> {
    let text = ["z", "utc", "gmt"]
        .iter()
        .find_map(|name| text.strip_prefix(name))
        .unwrap_or(text);
    let text = text.split([' ', '[']).next()?;
    let (sign, digits) = match text.split_at_checked(1) {
        Some(("+", digits)) => (1, digits),
        Some(("-", digits)) => (-1, digits),
        _ => return text.is_empty().then_some(Offset::UTC),
    };
    let unseparated = || digits.split_at_checked(2).filter(|_| digits.len() == 4);
    let (hours, minutes) = digits
        .split_once(':')
        .or_else(unseparated)
        .unwrap_or((digits, "0"));
    let (hours, minutes) = (
        hours.parse::<u8>().ok()?,
        minutes.parse::<u8>().ok().filter(|m| *m < 60)?,
    );
    Offset::from_seconds(sign * (i32::from(hours) * 3_600 + i32::from(minutes) * 60)).ok()
}
