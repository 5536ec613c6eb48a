//! Formats and parses amounts as text and integers. No amount passes through a float.

use crate::i18n::Language;
use crate::visitor::Visitor;
use std::fmt::Display;

const SPACES: [char; 4] = [' ', '\u{a0}', '\u{202f}', '\u{2009}'];

/// The group separator and the decimal separator.
fn separators(language: Language) -> (char, char) {
    match language {
        Language::English => (',', '.'),
        Language::Kazakh | Language::Russian => ('\u{a0}', ','),
    }
}

/// Formats a whole number of minor units, which may be negative, with `scale` decimals.
pub(crate) fn format(language: Language, minor_units: impl Display, scale: usize) -> String {
    let (group, decimal) = separators(language);
    let text = minor_units.to_string();
    let (sign, digits) = text
        .strip_prefix('-')
        .map_or(("", text.as_str()), |digits| ("−", digits));
    let digits = format!("{digits:0>width$}", width = scale + 1);
    let whole_digits = digits.len() - scale;
    let mut formatted = sign.to_owned();
    for (index, digit) in digits.chars().enumerate() {
        if index == whole_digits {
            formatted.push(decimal);
        } else if (1..whole_digits).contains(&index) && (whole_digits - index).is_multiple_of(3) {
            formatted.push(group);
        }
        formatted.push(digit);
    }
    formatted
}

impl Visitor {
    /// An amount in minor units, given as an integer or a decimal string: `1,234.50`.
    pub(crate) fn amount(&self, minor_units: impl Display, scale: usize) -> String {
        format(self.language, minor_units, scale)
    }

    /// A whole number with group separators.
    pub(crate) fn count(&self, number: impl Display) -> String {
        format(self.language, number, 0)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AmountError {
    Malformed,
    /// The separator in `1,500` could mark thousands or decimals.
    Ambiguous,
    TooPrecise,
    TooLarge,
}

/// Removes the code or the symbol of `currency` from either end. That of another currency stays, and fails to parse.
pub(crate) fn without_currency(text: &str, currency: &str) -> String {
    const SYMBOLS: [(&str, &str); 6] = [
        ("EUR", "€"),
        ("USD", "$"),
        ("GBP", "£"),
        ("JPY", "¥"),
        ("KZT", "₸"),
        ("RUB", "₽"),
    ];
    let text = text.trim().to_uppercase();
    let symbol = SYMBOLS
        .iter()
        .find(|(code, _)| *code == currency)
        .map(|(_, symbol)| *symbol);
    let code = Some(currency).filter(|code| code.chars().all(char::is_alphabetic));
    let bare = code
        .into_iter()
        .chain(symbol)
        .find_map(|it| text.strip_prefix(it).or(text.strip_suffix(it)));
    bare.unwrap_or(&text).to_owned()
}

/// Parses an amount as people type it, such as `1 234,50` or `1,234.50`, into minor units.
pub(crate) fn parse(language: Language, text: &str, scale: usize) -> Result<u128, AmountError> {
    let mut text = text.trim().replace(SPACES, " ");
    if text.starts_with(['.', ',']) {
        text.insert(0, '0');
    }
    let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    let is_first_group = |part: &str| is_digits(part) && part.len() <= 3 && !part.starts_with('0');
    let last_mark = text.chars().rfind(|c| matches!(c, '.' | ','));
    let decimal_mark = last_mark.filter(|mark| text.matches(*mark).count() == 1);
    let (whole, fraction) = decimal_mark
        .and_then(|mark| text.split_once(mark))
        .unwrap_or((&text, "0"));
    let group_mark = whole
        .chars()
        .find(|c| matches!(c, '.' | ',' | ' '))
        .unwrap_or(' ');
    let groups: Vec<&str> = whole.split(group_mark).collect();
    let is_grouped = is_first_group(groups[0])
        && groups[1..]
            .iter()
            .all(|group| group.len() == 3 && is_digits(group));
    if !is_digits(fraction) || !(is_digits(whole) || is_grouped) {
        return Err(AmountError::Malformed);
    }
    let is_natural_decimal = scale >= 3 && decimal_mark == Some(separators(language).1);
    if fraction.len() == 3 && is_first_group(whole) && !is_natural_decimal {
        return Err(AmountError::Ambiguous);
    }
    let fraction = fraction.trim_end_matches('0');
    if fraction.len() > scale {
        return Err(AmountError::TooPrecise);
    }
    // The ledger reads the largest amount as "everything that is held".
    let minor_units = format!("{}{fraction:0<scale$}", groups.concat()).parse().ok();
    minor_units
        .filter(|units| *units < u128::MAX)
        .ok_or(AmountError::TooLarge)
}

#[cfg(test)]
mod tests {
    use super::AmountError::{Ambiguous, Malformed, TooLarge, TooPrecise};
    use super::*;

    #[test]
    fn amounts_are_parsed_as_people_type_them() {
        for (text, scale, expected) in [
            ("12", 2, Ok(1_200)),
            (".50", 2, Ok(50)),
            ("12,5", 2, Ok(1_250)),
            ("1 234,50", 2, Ok(123_450)),
            ("1,234.50", 2, Ok(123_450)),
            ("1.234,50", 2, Ok(123_450)),
            ("1,234,567", 0, Ok(1_234_567)),
            ("1.234", 3, Ok(1_234)),
            ("1,234", 3, Err(Ambiguous)),
            ("1,500", 2, Err(Ambiguous)),
            ("1.500", 2, Err(Ambiguous)),
            ("0.125", 2, Err(TooPrecise)),
            ("12 34", 2, Err(Malformed)),
            ("1,23.4", 2, Err(Malformed)),
            ("-5", 2, Err(Malformed)),
            ("1e3", 2, Err(Malformed)),
            ("", 2, Err(Malformed)),
            ("340282366920938463463374607431768211455", 0, Err(TooLarge)),
        ] {
            assert_eq!(parse(Language::English, text, scale), expected, "{text}");
        }
    }

    #[test]
    fn only_the_expected_currency_may_be_named() {
        for (text, expected) in [
            ("12.50 eur", Ok(1_250)),
            ("€12.50", Ok(1_250)),
            ("12.50 USD", Err(Malformed)),
            ("$12", Err(Malformed)),
        ] {
            assert_eq!(
                parse(Language::English, &without_currency(text, "EUR"), 2),
                expected,
                "{text}"
            );
        }
    }

    #[test]
    fn formatted_amounts_parse_to_the_same_value() {
        assert_eq!(format(Language::English, "-123456", 2), "−1,234.56");
        for language in Language::ALL {
            for scale in [2, 3, 18] {
                for units in [0, 5, 1_234, 100_000, 123_456_789, u128::MAX - 1] {
                    assert_eq!(parse(language, &format(language, units, scale), scale), Ok(units));
                }
            }
        }
    }
}
