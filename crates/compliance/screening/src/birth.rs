//! Compares a date of birth with the dates, years and ranges that a list publishes.

use crate::readers::month_number;
use crate::{EntryKind, Hit};
use std::ops::RangeInclusive;

const YEARS: RangeInclusive<u16> = 1901..=2099;
/// What systems store when they do not know the date.
const PLACEHOLDERS: [&str; 2] = ["1901-01-01", "1970-01-01"];
/// By how many years a listed date may be wrong.
const EXACT_MARGIN_YEARS: u16 = 1;
/// The same for a bare year.
const YEAR_MARGIN_YEARS: u16 = 5;
/// The words of a date besides its month: an unknown day or month, the ending of an ordinal, and the marks of a timestamp.
const DATE_WORDS: [&str; 8] = ["dd", "mm", "st", "nd", "rd", "th", "t", "z"];
/// How many words after "born" or "DOB" can describe the date.
const MENTION_WORDS_MAX: usize = 6;
/// The starts of the words that make a mentioned date an estimate. One list misspells "approximate".
const ESTIMATE_WORDS: [&str; 7] = [
    "approx", "appox", "circa", "around", "about", "between", "estimat",
];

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

    /// Whether the listed person was born at another time. Nobody is ruled out if the list has no date, or if one of its dates is a
    /// range, an estimate or unreadable.
    pub fn rules_out(self, hit: &Hit) -> bool {
        hit.kind == EntryKind::Individual
            && possible_years(&hit.dates_of_birth).is_some_and(|it| !it.contains(&self.year))
    }
}

/// The years in which a person with these listed dates may have been born, or `None` if that may be any year.
pub(crate) fn possible_years(dates: &[String]) -> Option<RangeInclusive<u16>> {
    let each: Vec<_> = dates.iter().map(|it| years_of(it)).collect::<Option<_>>()?;
    // Some lists give the two ends of a range as separate values.
    Some(each.iter().map(|it| *it.start()).min()?..=each.iter().map(|it| *it.end()).max()?)
}

/// Reads one date or year. Any other word or sign may mark an estimate, in any language.
fn years_of(listed: &str) -> Option<RangeInclusive<u16>> {
    let listed = listed.to_lowercase();
    let mut words = listed
        .split(|it: char| !it.is_alphabetic())
        .filter(|it| !it.is_empty());
    let is_plain = words.all(|it| DATE_WORDS.contains(&it) || month_number(it).is_some())
        && listed
            .chars()
            .all(|it| it.is_alphanumeric() || " -/.,:".contains(it));
    let numbers = listed
        .split(|it: char| !it.is_ascii_digit())
        .filter_map(|it| it.parse::<u16>().ok());
    let (years, others): (Vec<u16>, Vec<u16>) = numbers.partition(|it| *it > 31);
    let [year] = years[..] else {
        return None;
    };
    let margin = match others.iter().any(|it| *it > 0) {
        true => EXACT_MARGIN_YEARS,
        false => YEAR_MARGIN_YEARS,
    };
    (is_plain && YEARS.contains(&year)).then(|| year - margin..=year + margin)
}

/// The years of birth that a remark mentions, and "approximate" if it calls a date of birth that.
pub(crate) fn mentioned_in(remark: &str) -> Vec<String> {
    let remark = remark.to_lowercase();
    let words = Vec::from_iter(
        remark
            .split(|it: char| !it.is_alphanumeric())
            .filter(|it| !it.is_empty()),
    );
    let mut found = Vec::new();
    for position in 0..words.len() {
        let label_length = match words[position..] {
            ["born" | "dob" | "dpob" | "birthdate", ..] => 1,
            ["date" | "dates" | "year", "of", "birth", ..] => 3,
            _ => continue,
        };
        for word in words[position.saturating_sub(1)..]
            .iter()
            .take(1 + label_length + MENTION_WORDS_MAX)
        {
            if ESTIMATE_WORDS.iter().any(|it| word.starts_with(it)) {
                found.push("approximate".to_owned());
            }
        }
        let mut following = words[position + label_length..].iter().take(MENTION_WORDS_MAX);
        let year = following.find(|it| it.parse().is_ok_and(|year| YEARS.contains(&year)));
        found.extend(year.map(|it| (*it).to_owned()));
    }
    found
}
