//! Turns cells into exact amounts and execution dates. An ambiguous cell is rejected unless the mapping settles it.

use super::totals::SignedAmount;
use jiff::civil::Time;
use payment_model::mapping::ThousandsSeparator;
use payment_model::{AmountError, Decimal, StatedTime};
use text_input::cells::{DateError, DateOrder, DecimalMark, Moment, Number, NumberError, strip_text_quoting};

/// How one file writes its amounts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AmountFormat {
    pub(crate) mark: DecimalMark,
    pub(super) thousands_separator: Option<ThousandsSeparator>,
}

impl AmountFormat {
    /// Parses an amount without a sign, which may have the symbol or the code of `currency`.
    pub(super) fn parse(self, text: &str, currency: &str) -> Result<Decimal, AmountError> {
        let number =
            Number::parse(without_currency(text, currency), self.mark).map_err(|error| match error {
                NumberError::NotANumber => AmountError::NotADecimal,
                NumberError::InvalidSeparator(separator) => AmountError::InvalidSeparator { separator },
            })?;
        let configured = self.thousands_separator.map(ThousandsSeparator::symbol);
        match number.unclear_separator {
            Some(separator) if separator == self.mark.symbol() => {
                Decimal::parse_perhaps_thousands(&number.plain)
            }
            Some(separator) if Some(separator) != configured => Err(AmountError::Ambiguous { separator }),
            _ => Decimal::parse_padded(&number.plain),
        }
    }

    /// Like [`Self::parse`]. A leading or trailing minus, or parentheses, make the amount negative.
    pub(crate) fn parse_signed(self, text: &str, currency: &str) -> Result<SignedAmount, AmountError> {
        const MINUS: [char; 5] = ['-', '\u{2212}', '\u{2013}', '\u{2010}', '\u{ff0d}'];
        let text = without_currency(text, currency);
        let in_parentheses = text.strip_prefix('(').and_then(|text| text.strip_suffix(')'));
        let negative = in_parentheses
            .or(text.strip_prefix(MINUS))
            .or(text.strip_suffix(MINUS));
        let digits = negative.or(text.strip_prefix('+')).unwrap_or(text);
        Ok(SignedAmount {
            is_negative: negative.is_some(),
            amount: self.parse(digits, currency)?,
        })
    }
}

/// Strips the row's currency from an amount such as `1,250.50 EUR` or `€ 1.250,50`. Any other unit is left in
/// place, so that the amount is rejected.
fn without_currency<'t>(text: &'t str, currency: &str) -> &'t str {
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

/// Parses a date with an optional time of day. Midnight counts as no time, because spreadsheets append it to
/// plain dates.
pub(super) fn parse_execution_date(text: &str, order: Option<DateOrder>) -> Result<StatedTime, String> {
    match Moment::parse(text, order) {
        Ok(moment) if moment.offset.is_none() && moment.time == Some(Time::midnight()) => {
            Ok(moment.date.into())
        }
        Ok(moment) => Ok(moment.into()),
        Err(error @ DateError::Ambiguous) => {
            Err(format!("{text:?} {error}, or set csv.date_order in the mapping"))
        }
        Err(error @ DateError::NotInOrder(_)) => Err(format!("{text:?} {error} (mapping: csv.date_order)")),
        Err(error) => Err(format!("{text:?} {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ledger::Amount;

    const POINT: AmountFormat = AmountFormat {
        mark: DecimalMark::Point,
        thousands_separator: None,
    };
    const COMMA: AmountFormat = AmountFormat {
        mark: DecimalMark::Comma,
        thousands_separator: None,
    };

    #[test]
    fn unambiguous_amounts_are_parsed() {
        for (text, format, expected) in [
            ("1234.56", POINT, "1234.56"),
            ("1,234.56", POINT, "1234.56"),
            ("1,234,567", POINT, "1234567"),
            ("12,34,567.89", POINT, "1234567.89"),
            ("1 234.56", POINT, "1234.56"),
            ("1'234.56", POINT, "1234.56"),
            ("1\u{2019}234.56", POINT, "1234.56"),
            ("'1234.56", POINT, "1234.56"),
            ("=\"1234.56\"", POINT, "1234.56"),
            ("1234,56", COMMA, "1234.56"),
            ("1.234,56", COMMA, "1234.56"),
            ("1.234.567", COMMA, "1234567"),
            ("1\u{a0}234,56", COMMA, "1234.56"),
            ("1\u{202f}234\u{202f}567,8", COMMA, "1234567.8"),
            ("250", COMMA, "250"),
            ("１２．５", POINT, "12.5"),
            (".5", POINT, "0.5"),
        ] {
            let amount = format
                .parse(text, "")
                .unwrap_or_else(|error| panic!("{text}: {error}"));
            assert_eq!(Ok(amount), Decimal::parse(expected), "{text}");
        }
        let thousands = AmountFormat {
            thousands_separator: Some(ThousandsSeparator::Point),
            ..COMMA
        };
        assert_eq!(thousands.parse("1.234", ""), Decimal::parse("1234"));
    }

    #[test]
    fn ambiguous_amounts_are_rejected_with_a_helpful_message() {
        for (text, format, expected) in [
            ("1,234", POINT, "thousands"),
            ("1.234", COMMA, "thousands"),
            ("1.50", COMMA, "csv.decimal_comma"),
            ("10,50", POINT, "csv.decimal_comma"),
            ("1.234,56", POINT, "csv.decimal_comma"),
            ("1,234.56", COMMA, "csv.decimal_comma"),
            ("1.234.56", COMMA, "csv.decimal_comma"),
            ("1.234.567", POINT, "csv.decimal_comma"),
            ("1 23.5", POINT, "is not a decimal number"),
            ("-5", POINT, "is not a decimal number"),
            ("1e3", POINT, "is not a decimal number"),
            ("EUR 5", POINT, "is not a decimal number"),
            ("", POINT, "is not a decimal number"),
        ] {
            let error = format.parse(text, "").expect_err(text).to_string();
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
        let to_minor = |text: &str, scale| POINT.parse(text, "").and_then(|amount| amount.to_minor(scale));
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
}
