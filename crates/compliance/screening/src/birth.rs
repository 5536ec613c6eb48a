//! Compares a date of birth with the dates, years and ranges that a list publishes.

use crate::{EntryKind, Hit};

const YEARS: std::ops::RangeInclusive<u16> = 1901..=2099;
/// What systems store when they do not know the date.
const PLACEHOLDERS: [&str; 2] = ["1901-01-01", "1970-01-01"];
/// By how many years a listed date may be wrong.
const EXACT_MARGIN_YEARS: u16 = 1;
/// The same for a bare year, a range or an estimate.
const ESTIMATE_MARGIN_YEARS: u16 = 5;

/// A person's date of birth. Only its year is compared, because lists often confuse day and month.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BirthDate {
    year: u16,
}

impl BirthDate {
    /// Reads `YYYY-MM-DD`. A placeholder, and any other text, is no date.
    pub fn parse(text: &str) -> Option<Self> {
        let parts: Vec<u16> = text
            .trim()
            .split('-')
            .map(|it| it.parse().ok())
            .collect::<Option<_>>()?;
        let [year, 1..=12, 1..=31] = parts[..] else {
            return None;
        };
        (YEARS.contains(&year) && !PLACEHOLDERS.contains(&text.trim())).then_some(Self { year })
    }

    /// Whether the listed person was born at another time. A listed date that is missing or unreadable rules out nobody.
    pub fn rules_out(self, hit: &Hit) -> bool {
        let ranges: Option<Vec<_>> = hit.dates_of_birth.iter().map(|it| possible_years(it)).collect();
        // Some lists give the two ends of a range as separate values.
        let span = ranges
            .into_iter()
            .flatten()
            .reduce(|one, other| (one.0.min(other.0), one.1.max(other.1)));
        hit.kind == EntryKind::Individual
            && span.is_some_and(|(first, last)| !(first..=last).contains(&self.year))
    }
}

fn possible_years(listed: &str) -> Option<(u16, u16)> {
    let listed = listed.to_lowercase();
    let numbers = || {
        listed
            .split(|it: char| !it.is_ascii_digit())
            .filter_map(|it| it.parse::<u16>().ok())
    };
    let years = || numbers().filter(|it| *it > 31);
    let mentions = |words: &[&str]| words.iter().any(|it| listed.contains(it));
    if years().any(|it| !YEARS.contains(&it)) || mentions(&["before", "after", "0s", "<", ">"]) {
        return None;
    }
    let is_exact = numbers().any(|it| (1..=31).contains(&it)) && !mentions(&["circa", "approx"]);
    let margin = if is_exact {
        EXACT_MARGIN_YEARS
    } else {
        ESTIMATE_MARGIN_YEARS
    };
    Some((years().min()? - margin, years().max()? + margin))
}
