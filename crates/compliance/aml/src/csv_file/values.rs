//! Parses amounts, times and ledgers. A value that could be read in two ways is rejected.
//!
//! Each error is the rest of a sentence that starts with the value.

use crate::settings::{DAY_S, SECOND_NS};
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;

/// Smaller numbers are steps. As Unix time, they would be before March 1973.
const MIN_UNIX_SECONDS: u64 = 100_000_000;
/// The serial numbers that spreadsheets give the first days of these years. No data set has so many daily steps.
const SPREADSHEET_1970: u64 = 25_569;
const SPREADSHEET_2100: u64 = 73_051;
const GROUP_SEPARATORS: [char; 7] = ['.', ',', ' ', '\'', '’', '\u{a0}', '\u{202f}'];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum TimeKind {
    Step,
    Calendar,
}

pub(super) fn ledger(text: &str) -> Result<u32, String> {
    text.parse()
        .map_err(|_| format!("is not a ledger number from 0 to {}", u32::MAX))
}

/// Converts a decimal amount into minor units.
pub(super) fn amount(text: &str, scale: u32) -> Result<u128, String> {
    if text.starts_with(['-', '−']) {
        return Err("is negative; swap the payer and the payee instead".to_owned());
    }
    let text = text.strip_prefix('+').unwrap_or(text);
    // The last point or comma is the decimal separator, unless it repeats as in 1,000,000.
    let separator = text
        .rfind(['.', ','])
        .filter(|&at| !text[..at].contains(&text[at..=at]));
    let (whole, fraction) = separator.map_or((text, ""), |at| (&text[..at], &text[at + 1..]));
    let is_number = is_digits(fraction) && (is_digits(whole) || is_grouped(whole));
    if !is_number || (whole.is_empty() && fraction.is_empty()) {
        return Err("is not an amount; write it like 1234.50, without a currency".to_owned());
    }
    let could_be_thousands = fraction.len() == 3 && (1..=3).contains(&whole.len()) && !whole.starts_with('0');
    if could_be_thousands && (scale < 3 || text.contains(',')) {
        return Err(
            "is ambiguous; remove the thousands separator, or use a decimal point and a scale of 3"
                .to_owned(),
        );
    }
    let fraction = fraction.trim_end_matches('0');
    let Some(padding) = (scale as usize).checked_sub(fraction.len()) else {
        return Err(format!(
            "has more than {scale} decimal places; round it or raise the scale"
        ));
    };
    let digits = whole.bytes().filter(u8::is_ascii_digit).chain(fraction.bytes());
    digits
        .chain(std::iter::repeat_n(b'0', padding))
        .try_fold(0_u128, |value, digit| {
            value.checked_mul(10)?.checked_add((digit - b'0').into())
        })
        .ok_or_else(|| "is too large; amounts must be below 2^128 minor units".to_owned())
}

/// An empty text qualifies.
fn is_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Accepts groups of three digits, and the Indian groups of two before the last one.
fn is_grouped(text: &str) -> bool {
    let groups: Vec<&str> = text.split(GROUP_SEPARATORS).collect();
    let [first, middle @ .., last] = &groups[..] else {
        return false;
    };
    groups.iter().all(|group| is_digits(group))
        && (1..=3).contains(&first.len())
        && middle.iter().all(|group| (2..=3).contains(&group.len()))
        && last.len() == 3
}

pub(super) fn is_time_of_day(text: &str) -> bool {
    text.find(':').is_some_and(|at| at <= 2)
}

/// Converts a time into nanoseconds since 1970. Step 0 is the start of 1970.
pub(super) fn time(text: &str, step_s: u32) -> Result<(u64, TimeKind), String> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let is_number = !whole.is_empty() && is_digits(whole) && is_digits(fraction);
    let (time_ns, kind) = if !is_number {
        let time_ns = calendar_time(text).ok_or(
            "is not a valid time; write it like 2026-01-31 or 2026-01-31T09:30:00Z, as Unix time or as a step number",
        )?;
        (u64::try_from(time_ns).ok(), TimeKind::Calendar)
    } else if let Some(time_ns) = compact_time(text) {
        (u64::try_from(time_ns).ok(), TimeKind::Calendar)
    } else {
        let count = whole.parse().unwrap_or(u64::MAX);
        let (unit_ns, kind) = match count {
            SPREADSHEET_1970..SPREADSHEET_2100 if step_s == DAY_S => {
                let time_ns = multiply(
                    &(count - SPREADSHEET_1970).to_string(),
                    fraction,
                    u64::from(DAY_S) * SECOND_NS,
                );
                return Ok((time_ns.unwrap_or_default(), TimeKind::Calendar));
            }
            ..MIN_UNIX_SECONDS => (u64::from(step_s) * SECOND_NS, TimeKind::Step),
            MIN_UNIX_SECONDS..100_000_000_000 => (SECOND_NS, TimeKind::Calendar),
            100_000_000_000..100_000_000_000_000 => (1_000_000, TimeKind::Calendar),
            100_000_000_000_000..100_000_000_000_000_000 => (1_000, TimeKind::Calendar),
            _ => (1, TimeKind::Calendar),
        };
        (multiply(whole, fraction, unit_ns), kind)
    };
    match (time_ns, kind) {
        (Some(time_ns), _) => Ok((time_ns, kind)),
        (None, TimeKind::Step) => Err("is too large for a step number; set a shorter step".to_owned()),
        (None, TimeKind::Calendar) => Err("is outside the years 1970 to 2553".to_owned()),
    }
}

/// Digits after the ninth decimal place are ignored.
fn multiply(whole: &str, fraction: &str, unit_ns: u64) -> Option<u64> {
    let fraction = &fraction[..fraction.len().min(9)];
    let numerator = fraction.parse::<u128>().unwrap_or(0) * u128::from(unit_ns);
    let fraction_ns = numerator / 10_u128.pow(fraction.len() as u32);
    let whole_ns = whole.parse::<u64>().ok()?.checked_mul(unit_ns)?;
    whole_ns.checked_add(fraction_ns as u64)
}

/// Parses 20260131 and 20260131093000.
fn compact_time(digits: &str) -> Option<i128> {
    if !digits.starts_with("19") && !digits.starts_with("20") {
        return None;
    }
    match digits.len() {
        8 => iso_time(digits),
        14 => iso_time(&format!("{}T{}", &digits[..8], &digits[8..])),
        _ => None,
    }
}

/// Also accepts 2026/01/31 and 31.01.2026. Dates such as 01/02/2026 have no agreed order.
fn calendar_time(text: &str) -> Option<i128> {
    let text = text.strip_suffix(" UTC").unwrap_or(text);
    iso_time(text).or_else(|| {
        let (date, clock) = text.split_once([' ', 'T']).unwrap_or((text, "00:00"));
        let (year, month, day) = match date.split(['-', '/', '.']).collect::<Vec<_>>()[..] {
            [year, month, day] if year.len() == 4 => (year, month, day),
            [day, month, year] if year.len() == 4 && date.contains('.') => (year, month, day),
            _ => return None,
        };
        let (hour, rest) = clock.split_once(':')?;
        iso_time(&format!(
            "{year}-{month:0>2}-{day:0>2}T{hour:0>2}:{}",
            rest.replace(' ', "")
        ))
    })
}

/// A time without an offset is in UTC.
fn iso_time(text: &str) -> Option<i128> {
    let civil = || Offset::UTC.to_timestamp(text.parse::<DateTime>().ok()?).ok();
    let timestamp = text.parse::<Timestamp>().ok().or_else(civil)?;
    Some(timestamp.as_nanosecond())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_spreadsheet_serial_number_is_a_date_unless_steps_are_shorter_than_a_day() {
        assert!(time("46053.5", DAY_S) == time("2026-01-31T12:00:00Z", DAY_S));
        assert!(time("46053", 1) == Ok((46_053 * SECOND_NS, TimeKind::Step)));
    }
}
