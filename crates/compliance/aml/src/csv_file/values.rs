//! Parses amounts, times and ledgers. A value that could be read in two ways is rejected.
//!
//! Each error is the rest of a sentence that starts with the value.

use crate::settings::{DAY_S, SECOND_NS};
use jiff::tz::Offset;
use text_input::cells::{Convention, DateOrder, DecimalMark, Moment, Number};

/// The serial numbers that spreadsheets give the first days of these years. No data set has so many daily steps.
const SPREADSHEET_1970: u64 = 25_569;
const SPREADSHEET_2100: u64 = 73_051;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum TimeKind {
    Step,
    Calendar,
}

pub(super) fn ledger(text: &str) -> Result<u32, String> {
    text.parse()
        .map_err(|_| format!("is not a ledger number from 0 to {}", u32::MAX))
}

/// Converts a decimal amount into minor units. `marks` is what the rows above have shown.
pub(super) fn amount(
    text: &str,
    scale: u32,
    line: u64,
    marks: &mut Convention<DecimalMark>,
) -> Result<u128, String> {
    if text.starts_with(['-', '−']) {
        return Err("is negative; swap the payer and the payee instead".to_owned());
    }
    marks.observe(line, DecimalMark::shown_by(text))?;
    let mark = marks.get().unwrap_or_default();
    let number = Number::parse(text.strip_prefix('+').unwrap_or(text), mark)
        .map_err(|_| "is not an amount; write it like 1234.50, without a currency")?;
    match number.unclear_separator {
        None => {}
        // The rows below must not contradict this reading.
        Some(separator) if separator == mark.symbol() && scale >= 3 => marks.observe(line, Some(mark))?,
        Some(_) => {
            return Err(
                "is ambiguous; remove the thousands separator, or use a decimal point and a scale of 3"
                    .to_owned(),
            );
        }
    }
    let (whole, fraction) = number.plain.split_once('.').unwrap_or_default();
    let fraction = fraction.trim_end_matches('0');
    let Some(padding) = (scale as usize).checked_sub(fraction.len()) else {
        return Err(format!(
            "has more than {scale} decimal places; round it or raise the scale"
        ));
    };
    let digits = whole.bytes().chain(fraction.bytes());
    digits
        .chain(std::iter::repeat_n(b'0', padding))
        .try_fold(0_u128, |value, digit| {
            value.checked_mul(10)?.checked_add((digit - b'0').into())
        })
        .ok_or_else(|| "is too large; amounts must be below 2^128 minor units".to_owned())
}

pub(super) fn is_time_of_day(text: &str) -> bool {
    text.find(':').is_some_and(|at| at <= 2)
}

/// Converts a time into nanoseconds since 1970. Step 0 is the start of 1970, and a time without an offset is in UTC.
pub(super) fn time(text: &str, step_s: u32, order: Option<DateOrder>) -> Result<(u64, TimeKind), String> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let is_number = !whole.is_empty()
        && whole
            .bytes()
            .chain(fraction.bytes())
            .all(|byte| byte.is_ascii_digit());
    let moment = match Moment::from_number(text) {
        Some(moment) => moment,
        None if is_number => return step(whole, fraction, step_s),
        None => Moment::parse(text, order).map_err(|error| error.to_string())?,
    };
    let timestamp = moment
        .offset
        .unwrap_or(Offset::UTC)
        .to_timestamp(moment.civil())
        .ok();
    let time_ns = timestamp.and_then(|it| u64::try_from(it.as_nanosecond()).ok());
    Ok((
        time_ns.ok_or("is outside the years 1970 to 2553")?,
        TimeKind::Calendar,
    ))
}

fn step(whole: &str, fraction: &str, step_s: u32) -> Result<(u64, TimeKind), String> {
    let (count, kind) = match whole.parse().unwrap_or(u64::MAX) {
        count @ SPREADSHEET_1970..SPREADSHEET_2100 if step_s == DAY_S => {
            (count - SPREADSHEET_1970, TimeKind::Calendar)
        }
        count => (count, TimeKind::Step),
    };
    let time_ns = multiply(count, fraction, u64::from(step_s) * SECOND_NS);
    Ok((
        time_ns.ok_or("is too large for a step number; set a shorter step")?,
        kind,
    ))
}

/// Digits after the ninth decimal place are ignored.
fn multiply(whole: u64, fraction: &str, unit_ns: u64) -> Option<u64> {
    let fraction = &fraction[..fraction.len().min(9)];
    let numerator = fraction.parse::<u128>().unwrap_or(0) * u128::from(unit_ns);
    let fraction_ns = numerator / 10_u128.pow(fraction.len() as u32);
    whole.checked_mul(unit_ns)?.checked_add(fraction_ns as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_spreadsheet_serial_number_is_a_date_unless_steps_are_shorter_than_a_day() {
        assert!(time("46053.5", DAY_S, None) == time("2026-01-31T12:00:00Z", DAY_S, None));
        assert!(time("46053", 1, None) == Ok((46_053 * SECOND_NS, TimeKind::Step)));
    }
}
