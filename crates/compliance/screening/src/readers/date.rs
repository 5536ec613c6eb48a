//! Reads the date of an edition.

const MONTHS: [&str; 12] = [
    "jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec",
];

/// How a publisher orders a numeric date that ends in its year.
#[derive(Clone, Copy)]
pub(super) enum DateOrder {
    DayFirst,
    MonthFirst,
}

/// The number, from 1, of the month with this English name or abbreviation.
pub(crate) fn month_number(word: &str) -> Option<usize> {
    let word = word.to_ascii_lowercase();
    MONTHS
        .iter()
        .position(|name| word.starts_with(name))
        .map(|index| index + 1)
}

/// Converts the date at the start of `text` to `YYYY-MM-DD`.
pub(super) fn parse_date(text: &str, order: DateOrder) -> Option<String> {
    let mut parts = text.trim().split(['-', '/', '.', ' ']);
    let (first, second, third) = (parts.next()?, parts.next()?, parts.next()?.split('T').next()?);
    let (year, month, day) = match order {
        _ if first.len() == 4 => (first, second, third),
        DateOrder::DayFirst => (third, second, first),
        DateOrder::MonthFirst => (third, first, second),
    };
    let month = month_number(month).or_else(|| month.parse().ok())?;
    let (year, day): (u16, u8) = (year.parse().ok()?, day.parse().ok()?);
    let is_valid = (1900..=9999).contains(&year) && (1..=12).contains(&month) && (1..=31).contains(&day);
    is_valid.then(|| format!("{year}-{month:02}-{day:02}"))
}
