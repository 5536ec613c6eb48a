//! Parses amounts on the command line, as minor units or as decimals, and suggests a fix for invalid input.
//!
//! An integer always means minor units, which is what scripts pass. A number with a decimal point must have
//! exactly the ledger's number of decimals. Programs often print 12.50 and 12.00 as `12.5` and `12`, which
//! would otherwise silently be read in different units. The parser never guesses.
//!
//! With a currency, the number is always in whole units: `100EUR` is 100.00.

use anyhow::{Context, Result, bail, ensure};
use std::str::FromStr;
use wire::v1::LedgerDescription;

/// An amount as written on the command line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AmountArg {
    /// `1250`.
    Minor(u128),
    /// `12.50`: the digits without the decimal point, and the number of decimals.
    Decimal {
        /// All digits as one integer: 1250 for `12.50`.
        digits: u128,
        /// The number of digits after the point: 2 for `12.50`.
        decimals: usize,
    },
    /// `12.50EUR`, `12.5 EUR` or `12EUR`.
    Money {
        digits: u128,
        decimals: usize,
        currency: String,
    },
}

impl FromStr for AmountArg {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let number = text.trim_end_matches(|letter: char| letter.is_ascii_alphabetic());
        let currency = text[number.len()..].to_owned();
        // A shorter suffix is more likely a multiplier, as in `5k`.
        if currency.len() < "EUR".len() {
            return Self::parse_number(text);
        }
        Ok(match Self::parse_number(number.trim_end())? {
            Self::Minor(digits) => Self::Money {
                digits,
                decimals: 0,
                currency,
            },
            Self::Decimal { digits, decimals } | Self::Money { digits, decimals, .. } => Self::Money {
                digits,
                decimals,
                currency,
            },
        })
    }
}

impl AmountArg {
    fn parse_number(text: &str) -> Result<Self, &'static str> {
        if let Ok(minor) = text.parse() {
            return Ok(Self::Minor(minor));
        }
        let is_number = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
        if text.starts_with(['-', '−']) {
            return Err("an amount cannot be negative; to reverse the direction, swap --debit and --credit");
        }
        if is_number(text) {
            return Err("the value is above the largest amount, 2^128 - 1");
        }
        let Some((whole, decimals)) = text.split_once('.').filter(|(a, b)| is_number(a) && is_number(b))
        else {
            return Err(
                "put the currency last (12.50EUR), use minor units (1250 for 12.50), or write all decimals of the ledger's currency with a point (12.50) and no other separator",
            );
        };
        let digits = format!("{whole}{decimals}").parse();
        Ok(Self::Decimal {
            digits: digits.map_err(|_| "the value is above the largest amount, 2^128 - 1 minor units")?,
            decimals: decimals.len(),
        })
    }

    /// The currency, if one was written.
    pub fn currency(&self) -> Option<&str> {
        match self {
            Self::Money { currency, .. } => Some(currency),
            Self::Minor(_) | Self::Decimal { .. } => None,
        }
    }

    /// Converts to minor units. A plain integer does not need the ledger's description. The caller adds the
    /// name of its flag to an error.
    pub fn to_minor(&self, ledger: u32, description: Option<&LedgerDescription>) -> Result<u128> {
        let (digits, decimals) = match *self {
            Self::Minor(minor) => return Ok(minor),
            Self::Decimal { digits, decimals } | Self::Money { digits, decimals, .. } => (digits, decimals),
        };
        let Some(description) = description else {
            bail!(
                "the number of decimals of ledger {ledger} is not set; use minor units (1250 for 12.50), or set it first: \
                                 shanraq ledger describe --ledger {ledger} --currency EUR"
            );
        };
        let (scale, currency) = (description.scale as usize, &description.currency);
        if let Some(given) = self.currency() {
            ensure!(
                given == currency.as_str(),
                "the currency of ledger {ledger} is {currency}, not {given}"
            );
            ensure!(
                decimals <= scale,
                "{currency} has {scale} decimals, not {decimals}"
            );
            return (decimals..scale)
                .try_fold(digits, |minor, _| minor.checked_mul(10))
                .context("the value is above the largest amount, 2^128 - 1 minor units");
        }
        if scale == 0 {
            bail!("ledger {ledger} {currency} has no decimals; use a whole number");
        }
        if decimals != scale {
            bail!(
                "ledger {ledger} {currency} has {scale} decimals, not {decimals}; write all of them, as in 1.{:0>scale$}, or use minor \
                                 units",
                ""
            );
        }
        Ok(digits)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_to_minor(text: &str, scale: u32) -> Result<u128, String> {
        let amount: AmountArg = text.parse().map_err(str::to_owned)?;
        let description = LedgerDescription {
            ledger: 7,
            currency: "EUR".into(),
            scale,
            ..LedgerDescription::default()
        };
        amount
            .to_minor(7, Some(&description))
            .map_err(|error| error.to_string())
    }

    #[test]
    fn an_amount_with_a_currency_is_in_whole_units() {
        for (text, scale, minor) in [
            ("100EUR", 2, 10_000),
            ("12.50EUR", 2, 1250),
            ("12.5 EUR", 2, 1250),
            ("7EUR", 0, 7),
        ] {
            assert_eq!(parse_to_minor(text, scale), Ok(minor), "{text}");
        }
        let too_large = format!("{}EUR", u128::MAX);
        for text in [
            "1.000EUR",
            "1,000EUR",
            "5USD",
            "5kEUR",
            "5k",
            "-5EUR",
            "EUR",
            too_large.as_str(),
        ] {
            assert!(parse_to_minor(text, 2).is_err(), "{text}");
        }
    }

    #[test]
    fn a_whole_number_is_minor_units_and_a_point_needs_every_decimal() {
        assert_eq!(parse_to_minor("1250", 2), Ok(1250));
        assert_eq!(parse_to_minor("12.50", 2), Ok(1250));
        assert_eq!(parse_to_minor("0.005", 3), Ok(5));
        assert_eq!(parse_to_minor(&u128::MAX.to_string(), 2), Ok(u128::MAX));
        for (text, scale, expected) in [
            ("12.5", 2, "2 decimals, not 1; write all of them, as in 1.00"),
            ("12.500", 2, "not 3"),
            ("12.50", 0, "no decimals"),
            ("-5", 2, "swap --debit and --credit"),
            ("12,50", 2, "with a point"),
            ("1,250.00", 2, "no other separator"),
            ("12.", 2, "1250 for 12.50"),
            (".50", 2, "1250 for 12.50"),
            ("EUR 5", 2, "1250 for 12.50"),
            ("", 2, "1250 for 12.50"),
            ("400000000000000000000000000000000000000", 2, "above the largest"),
            ("4000000000000000000000000000000000000.00", 2, "above the largest"),
        ] {
            let error = parse_to_minor(text, scale).expect_err(text);
            assert!(error.contains(expected), "{text}: {error}");
        }
        let amount = AmountArg::Decimal {
            digits: 1250,
            decimals: 2,
        };
        let error = amount
            .to_minor(7, None)
            .expect_err("the scale is unknown")
            .to_string();
        assert!(error.contains("shanraq ledger describe --ledger 7"), "{error}");
    }
}
