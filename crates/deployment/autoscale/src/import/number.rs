//! Numbers with a decimal point or comma, and with grouped thousands.

use crate::decision::is_measurement;

const MISSING: [&str; 9] = ["", "-", "na", "n/a", "#n/a", "nan", "null", "none", "undefined"];
const SPACERS: [char; 6] = [' ', '\u{A0}', '\u{202F}', '\u{2009}', '\'', '’'];

/// The character before a number's fraction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DecimalMark {
    Point,
    Comma,
}

pub(super) fn is_missing(cell: &str) -> bool {
    MISSING.iter().any(|word| cell.eq_ignore_ascii_case(word))
}

/// Whether the cell is a number with either mark, even a negative one.
pub(super) fn is_number(cell: &str) -> bool {
    with_mark(cell, DecimalMark::Point)
        .or_else(|| with_mark(cell, DecimalMark::Comma))
        .is_some()
}

/// The decimal mark, if the cell is a number with only one of the two.
pub(super) fn shown_mark(cell: &str) -> Option<DecimalMark> {
    if !cell.contains(['.', ',']) {
        return None;
    }
    match (
        with_mark(cell, DecimalMark::Point),
        with_mark(cell, DecimalMark::Comma),
    ) {
        (Some(_), None) => Some(DecimalMark::Point),
        (None, Some(_)) => Some(DecimalMark::Comma),
        _ => None,
    }
}

fn with_mark(cell: &str, mark: DecimalMark) -> Option<f64> {
    let (decimal, group) = match mark {
        DecimalMark::Point => ('.', ','),
        DecimalMark::Comma => (',', '.'),
    };
    let (whole, fraction) = cell.split_once(decimal).unwrap_or((cell, ""));
    let separates = |c: char| c == group || SPACERS.contains(&c);
    if let Some((first, rest)) = whole.split_once(separates) {
        let first = first.trim_start_matches(['+', '-']);
        let is_group = |digits: &str| digits.len() == 3 && digits.bytes().all(|byte| byte.is_ascii_digit());
        if !(1..=3).contains(&first.len()) || first.starts_with('0') || !rest.split(separates).all(is_group) {
            return None;
        }
    }
    let mut plain = whole.replace(separates, "");
    if !fraction.is_empty() {
        plain = format!("{plain}.{fraction}");
    }
    plain.parse().ok().filter(|value: &f64| value.is_finite())
}

/// The cell's value, or `None` if it is empty. The error completes the sentence "the value … ".
pub(super) fn parse(cell: &str, mark: Option<DecimalMark>) -> Result<Option<f64>, &'static str> {
    if is_missing(cell) {
        return Ok(None);
    }
    match with_mark(cell, mark.unwrap_or(DecimalMark::Point)) {
        Some(_) if mark.is_none() && cell.contains(['.', ',']) => {
            Err("could have decimals or grouped thousands; set the decimal mark")
        }
        Some(value) if is_measurement(&value) => Ok(Some(value.abs())),
        Some(value) if value < 0.0 => Err("is negative, which a load cannot be"),
        Some(_) => Err("is too large"),
        None if is_number(cell) => {
            Err("does not use the file's decimal mark; write all numbers the same way")
        }
        None => Err("is not a number; remove any unit, or leave the cell empty"),
    }
}
