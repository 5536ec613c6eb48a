//! Parses amounts and dates in the formats that users and spreadsheets write.
//!
//! The parsers are pure and never guess: an ambiguous cell is rejected unless the mapping specifies the
//! format.

use super::totals::SignedAmount;
use jiff::civil::{Date, Time};
use payment_model::identifiers::{normalize_char, strip_text_quoting};
use payment_model::mapping::{CsvOptions, DateOrder, ThousandsSeparator};
use payment_model::{AmountError, Decimal, StatedTime};

/// Parses an amount. The mapping selects the decimal separator; other separators may group thousands.
pub(crate) fn parse_decimal(text: &str, options: &CsvOptions) -> Result<Decimal, AmountError> {
    let (decimal_mark, other_mark) = if options.decimal_comma {
        (',', '.')
    } else {
        ('.', ',')
    };
    let text: String = strip_text_quoting(text).chars().map(normalize_char).collect();
    let text = text.trim();
    let (whole, fraction) = match text.rsplit_once(decimal_mark) {
        Some((whole, fraction)) => (whole, Some(fraction)),
        None => (text, None),
    };
    if !fraction.is_none_or(is_digits) {
        return Err(amount_error(text, decimal_mark, other_mark));
    }
    let Some(separator) = whole
        .chars()
        .find(|c| !c.is_ascii_digit())
        .map(normalize_separator)
    else {
        let number = format!("{whole}.{}", fraction.unwrap_or(""));
        let may_be_thousands = fraction.is_some_and(|fraction| are_thousands_groups(&[whole, fraction]));
        return match may_be_thousands && !whole.starts_with('0') {
            true => Decimal::parse_perhaps_thousands(&number),
            false => Decimal::parse_padded(&number),
        };
    };
    let groups: Vec<&str> = whole.split(|c| normalize_separator(c) == separator).collect();
    let is_group_separator = matches!(separator, '.' | ',' | ' ' | '\'') && separator != decimal_mark;
    if !is_group_separator || !are_thousands_groups(&groups) {
        return Err(amount_error(text, decimal_mark, other_mark));
    }
    // A single separator before three digits could be a decimal separator.
    let is_unambiguous = separator != other_mark
        || fraction.is_some()
        || groups.len() > 2
        || options.thousands_separator.map(separator_char) == Some(separator);
    if !is_unambiguous {
        return Err(AmountError::Ambiguous { separator });
    }
    Decimal::parse_padded(&format!("{}.{}", groups.concat(), fraction.unwrap_or("")))
}

fn is_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Accepts groups of three digits, or Indian grouping: twos, then a final three.
fn are_thousands_groups(groups: &[&str]) -> bool {
    let is_group = |group: &str, length| group.len() == length && is_digits(group);
    let [first, middle @ .., last] = groups else {
        return false;
    };
    let is_first_valid = (1..=3).any(|length| is_group(first, length));
    let middle_groups_have = |length| middle.iter().all(|group| is_group(group, length));
    is_first_valid
        && is_group(last, 3)
        && (middle_groups_have(3) || (first.len() < 3 && middle_groups_have(2)))
}

/// Strips the row's currency from an amount such as `1,250.50 EUR` or `€ 1.250,50`. Any other unit is left in
/// place, so that the amount is rejected.
pub(super) fn without_currency<'t>(text: &'t str, currency: &str) -> &'t str {
    const CURRENCY_SYMBOLS: &[(&str, &[&str])] = &[
        ("€", &["EUR"]),
        ("£", &["GBP"]),
        ("$", &["USD", "CAD", "AUD", "NZD", "SGD", "HKD"]),
        ("¥", &["JPY", "CNY"]),
        ("₸", &["KZT"]),
        ("₽", &["RUB"]),
        ("₴", &["UAH"]),
        ("₺", &["TRY"]),
        ("₹", &["INR"]),
        ("zł", &["PLN"]),
        ("Kč", &["CZK"]),
    ];
    let text = strip_text_quoting(text);
    // A total often has no currency cell of its own.
    let symbols = CURRENCY_SYMBOLS
        .iter()
        .filter(|(_, codes)| currency.is_empty() || codes.contains(&currency));
    let units = symbols.map(|(symbol, _)| *symbol).chain([currency]);
    let mut stripped = units.filter(|name| !name.is_empty()).filter_map(|name| {
        let prefix = text
            .get(..name.len())
            .filter(|begin| begin.eq_ignore_ascii_case(name));
        let suffix_split = text
            .len()
            .checked_sub(name.len())
            .and_then(|at| text.split_at_checked(at));
        match prefix {
            Some(_) => Some(&text[name.len()..]),
            None => suffix_split
                .filter(|(_, end)| end.eq_ignore_ascii_case(name))
                .map(|(rest, _)| rest),
        }
    });
    stripped.next().map_or(text, str::trim)
}

/// Chooses the error for an invalid amount: wrong separators, or not a number at all.
fn amount_error(text: &str, decimal_mark: char, other_mark: char) -> AmountError {
    let is_number = text.starts_with(|c: char| c.is_ascii_digit())
        && text
            .chars()
            .all(|c| c.is_ascii_digit() || matches!(normalize_separator(c), '.' | ',' | ' ' | '\''));
    match is_number {
        true if text.contains(other_mark) => AmountError::InvalidSeparator {
            separator: other_mark,
        },
        true if text.matches(decimal_mark).count() > 1 => AmountError::InvalidSeparator {
            separator: decimal_mark,
        },
        _ => AmountError::NotADecimal,
    }
}

/// Maps all kinds of whitespace and apostrophes to their ASCII form.
fn normalize_separator(c: char) -> char {
    match c {
        c if c.is_whitespace() => ' ',
        '\u{2018}' | '\u{2019}' | '\u{2bc}' | '`' | '\u{b4}' => '\'',
        c => c,
    }
}

fn separator_char(thousands: ThousandsSeparator) -> char {
    match thousands {
        ThousandsSeparator::Point => '.',
        ThousandsSeparator::Comma => ',',
        ThousandsSeparator::Blank => ' ',
        ThousandsSeparator::Apostrophe => '\'',
    }
}

/// Parses a date with an optional time of day. Midnight counts as no time, because spreadsheets append it to
/// plain dates.
pub(super) fn parse_date_and_time(text: &str, order: Option<DateOrder>) -> Result<StatedTime, String> {
    let date = parse_date(text, order)?;
    let normalized: String = strip_text_quoting(text).chars().map(normalize_char).collect();
    let time = normalized[without_time(&normalized).len()..].trim_start_matches(['T', ' ']);
    if time.is_empty() {
        return Ok(date.into());
    }
    let stated = StatedTime::with_time(date, time)
        .ok_or_else(|| format!("{text:?} has an invalid time; use the format 2026-11-22T15:00:00+05:00"))?;
    Ok(
        if stated.offset.is_none() && stated.time == Some(Time::midnight()) {
            date.into()
        } else {
            stated
        },
    )
}

/// Parses an amount with an optional currency symbol. A leading or trailing minus, or parentheses, make it
/// negative.
pub(crate) fn parse_signed_amount(
    text: &str,
    currency: &str,
    options: &CsvOptions,
) -> Result<SignedAmount, AmountError> {
    const MINUS: [char; 5] = ['-', '\u{2212}', '\u{2013}', '\u{2010}', '\u{ff0d}'];
    let text = without_currency(text, currency);
    let in_parentheses = text.strip_prefix('(').and_then(|text| text.strip_suffix(')'));
    let negative = in_parentheses
        .or(text.strip_prefix(MINUS))
        .or(text.strip_suffix(MINUS));
    let digits = negative.or(text.strip_prefix('+')).unwrap_or(text);
    Ok(SignedAmount {
        is_negative: negative.is_some(),
        amount: parse_decimal(without_currency(digits, currency), options)?,
    })
}

/// Parses a date, ignoring any time of day after it.
///
/// # Errors
/// Returns a message for the user.
pub(crate) fn parse_date(text: &str, order: Option<DateOrder>) -> Result<Date, String> {
    let invalid_date = || format!("{text:?} is not a valid date; use the format 2026-11-22");
    let normalized: String = strip_text_quoting(text).chars().map(normalize_char).collect();
    // Russian dates are followed by an abbreviation of "year".
    let date_text = without_time(&normalized).trim_end_matches(['г', '.', ' ']);
    if let Ok(date) = date_text.parse::<Date>()
        && date_text.starts_with(|c: char| c.is_ascii_digit())
    {
        return Ok(date);
    }
    let parts: Vec<&str> = date_text
        .split(['-', '/', '.', ' '])
        .filter(|part| !part.is_empty())
        .collect();
    let [first, second, third] = parts[..] else {
        let is_serial = date_text.len() == 5 && date_text.bytes().all(|byte| byte.is_ascii_digit());
        return Err(match is_serial {
            true => format!("{text:?} is a spreadsheet serial date; format the column as dates"),
            false => invalid_date(),
        });
    };
    if let Some(month) = parse_month_name(second) {
        let has_two_digit_year = third.len() == 2 && order.is_none();
        let error = || {
            if has_two_digit_year {
                ambiguous_date_message(text)
            } else {
                invalid_date()
            }
        };
        return to_date(third, month, first, order).ok_or_else(error);
    }
    let parse_day_or_month = |text: &str| text.parse::<i8>().ok().filter(|_| text.len() <= 2);
    if first.len() == 4 {
        let month = parse_day_or_month(second).ok_or_else(invalid_date)?;
        return to_date(first, month, third, order).ok_or_else(invalid_date);
    }
    let (Some(first_number), Some(second_number)) = (parse_day_or_month(first), parse_day_or_month(second))
    else {
        return Err(invalid_date());
    };
    // Every locale that separates dates with dots puts the day first.
    let has_dots = date_text.contains('.') && third.len() == 4;
    let resolved_order = match order {
        Some(order) => order,
        None if has_dots => DateOrder::Dmy,
        None if third.len() != 4 => return Err(ambiguous_date_message(text)),
        None if first_number == second_number || second_number > 12 => DateOrder::Mdy,
        None if first_number > 12 => DateOrder::Dmy,
        None => return Err(ambiguous_date_message(text)),
    };
    let date = match resolved_order {
        DateOrder::Dmy => to_date(third, second_number, first, order),
        DateOrder::Mdy => to_date(third, first_number, second, order),
        DateOrder::Ymd if third.len() == 4 => None,
        DateOrder::Ymd => to_date(first, second_number, third, order),
    };
    date.ok_or_else(|| match order {
        None => invalid_date(),
        Some(order) => {
            let order = format!("{order:?}").to_lowercase();
            format!("{text:?} is not a valid date in {order} order (mapping: csv.date_order)")
        }
    })
}

fn ambiguous_date_message(text: &str) -> String {
    format!(
        "{text:?} can be read as two dates; use the format 2026-11-22, or set csv.date_order in the mapping"
    )
}

/// Strips the time of day, which spreadsheets append to plain dates.
fn without_time(text: &str) -> &str {
    let is_time = |time: &str| time.contains(':') && time.starts_with(|c: char| c.is_ascii_digit());
    match text.split_once(['T', ' ']) {
        Some((day, time)) if is_time(time.trim()) => day,
        _ => text,
    }
}

/// Two-digit years are taken as 20xx, and are accepted only if the mapping specifies the date order.
fn to_date(year: &str, month: i8, day: &str, order: Option<DateOrder>) -> Option<Date> {
    if !is_digits(year) || !is_digits(day) || day.len() > 2 {
        return None;
    }
    let year = match year.len() {
        4 => year.parse().ok()?,
        2 if order.is_some() => 2000 + year.parse::<i16>().ok()?,
        _ => return None,
    };
    Date::new(year, month, day.parse().ok()?).ok()
}

/// Parses an English month name, as in `22-Nov-2026`.
fn parse_month_name(name: &str) -> Option<i8> {
    const NAMES: &[&str] = &[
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
    let name = name.to_ascii_lowercase();
    let index = NAMES
        .iter()
        .position(|month| name.len() >= 3 && month.starts_with(&name))?;
    i8::try_from(index + 1).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use ledger::Amount;

    fn options(text: &str) -> CsvOptions {
        toml::from_str(text).expect("the CSV options parse")
    }

    #[test]
    fn unambiguous_amounts_are_parsed() {
        let (point, comma) = (options(""), options("decimal_comma = true"));
        for (text, options, expected) in [
            ("1234.56", &point, "1234.56"),
            ("1,234.56", &point, "1234.56"),
            ("1,234,567", &point, "1234567"),
            ("12,34,567.89", &point, "1234567.89"),
            ("1 234.56", &point, "1234.56"),
            ("1'234.56", &point, "1234.56"),
            ("1\u{2019}234.56", &point, "1234.56"),
            ("'1234.56", &point, "1234.56"),
            ("=\"1234.56\"", &point, "1234.56"),
            ("1234,56", &comma, "1234.56"),
            ("1.234,56", &comma, "1234.56"),
            ("1.234.567", &comma, "1234567"),
            ("1\u{a0}234,56", &comma, "1234.56"),
            ("1\u{202f}234\u{202f}567,8", &comma, "1234567.8"),
            ("250", &comma, "250"),
            ("１２．５", &point, "12.5"),
            (".5", &point, "0.5"),
        ] {
            let amount = parse_decimal(text, options).unwrap_or_else(|error| panic!("{text}: {error}"));
            assert_eq!(Ok(amount), Decimal::parse(expected), "{text}");
        }
        let thousands = options("decimal_comma = true\nthousands_separator = \".\"");
        assert_eq!(parse_decimal("1.234", &thousands), Decimal::parse("1234"));
    }

    #[test]
    fn ambiguous_amounts_are_rejected_with_a_helpful_message() {
        let (point, comma) = (options(""), options("decimal_comma = true"));
        for (text, options, expected) in [
            ("1,234", &point, "thousands"),
            ("1.234", &comma, "thousands"),
            ("1.50", &comma, "csv.decimal_comma"),
            ("10,50", &point, "csv.decimal_comma"),
            ("1.234,56", &point, "csv.decimal_comma"),
            ("1,234.56", &comma, "csv.decimal_comma"),
            ("1.234.56", &comma, "csv.decimal_comma"),
            ("1.234.567", &point, "csv.decimal_comma"),
            ("1 23.5", &point, "is not a decimal number"),
            ("-5", &point, "is not a decimal number"),
            ("1e3", &point, "is not a decimal number"),
            ("EUR 5", &point, "is not a decimal number"),
            ("", &point, "is not a decimal number"),
        ] {
            let error = parse_decimal(text, options).expect_err(text).to_string();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn only_the_rows_own_currency_is_stripped_from_an_amount() {
        for (text, currency, rest) in [
            ("1,250.50 EUR", "EUR", "1,250.50"),
            ("eur 5", "EUR", "5"),
            ("€\u{a0}5", "EUR", "5"),
            ("5 ₸", "KZT", "5"),
            ("5 USD", "EUR", "5 USD"),
            ("€5", "USD", "€5"),
            ("5", "", "5"),
            ("", "EUR", ""),
        ] {
            assert_eq!(without_currency(text, currency), rest, "{text}");
        }
    }

    #[test]
    fn extra_trailing_zeros_are_dropped_unless_they_may_be_thousands() {
        let to_minor =
            |text: &str, scale| parse_decimal(text, &options("")).and_then(|amount| amount.to_minor(scale));
        assert_eq!(to_minor("250000.00", 0), Ok(Amount(250_000)));
        assert_eq!(to_minor("10.5000", 2), Ok(Amount(1_050)));
        assert_eq!(to_minor("1,250.000", 2), Ok(Amount(125_000)));
        assert_eq!(to_minor("0.500", 2), Ok(Amount(50)));
        assert_eq!(to_minor("1.234", 3), Ok(Amount(1_234)));
        for text in ["10.000", "1.234"] {
            let error = to_minor(text, 2).expect_err(text).to_string();
            assert!(error.contains("thousands"), "{error}");
        }
        assert!(to_minor("10.0001", 2).is_err());
    }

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
            "2026-11-22T00:00:00",
            "22.11.2026 0:00",
            "22.11.2026 г.",
            "2026-11-22 00:00:00",
        ] {
            assert_eq!(
                parse_date(text, None),
                Ok(jiff::civil::date(2026, 11, 22)),
                "{text}"
            );
        }
        assert_eq!(parse_date("3.4.2026", None), Ok(jiff::civil::date(2026, 4, 3)));
        assert!(
            parse_date("22-Nov-26", None)
                .expect_err("the year could be 2022 or 2026")
                .contains("two dates")
        );
        assert_eq!(parse_date("05/05/2026", None), Ok(jiff::civil::date(2026, 5, 5)));
    }

    #[test]
    fn ambiguous_dates_require_date_order_in_the_mapping() {
        for (text, dmy, mdy) in [("03/04/2026", (4, 3), (3, 4)), ("03-04-26", (4, 3), (3, 4))] {
            let error = parse_date(text, None).expect_err("the date is ambiguous");
            assert!(
                error.contains("two dates") && error.contains("csv.date_order"),
                "{error}"
            );
            let day = |(month, day)| Ok(jiff::civil::date(2026, month, day));
            assert_eq!(parse_date(text, Some(DateOrder::Dmy)), day(dmy));
            assert_eq!(parse_date(text, Some(DateOrder::Mdy)), day(mdy));
        }
        for text in [
            "46348",
            "22.13.2026",
            "2026-02-30",
            "tomorrow",
            "22/11",
            "",
            "2026-11-22x",
            "1/2/3/4",
        ] {
            parse_date(text, None).expect_err(text);
        }
        assert!(
            parse_date("11/22/2026", Some(DateOrder::Dmy)).is_err(),
            "a date that contradicts csv.date_order is rejected"
        );
    }
}
