//! Exact decimal amounts, and their conversion to and from integer minor units.
//!
//! This module must not use floating point, round, or guess a separator.

use ledger::Amount;
use serde::{Deserialize, Serialize};

/// Why a text is not a valid amount.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AmountError {
    /// Not digits with at most one point.
    #[error("is not a decimal number (digits, at most one point, no sign, no exponent)")]
    NotADecimal,
    /// Too many digits to represent exactly.
    #[error("has more than 30 digits")]
    TooLong,
    /// More decimals than the currency has.
    #[error("has {decimals} decimals, but the currency has {scale}")]
    TooManyDecimals {
        /// The number of decimals given.
        decimals: u8,
        /// The currency's number of decimals.
        scale: u8,
    },
    /// Too many decimals, but the separator may have been meant as a thousands separator.
    #[error(
        "has 3 decimals, but the currency has {scale}; if the separator groups thousands, configure that in \
         the mapping (csv.decimal_comma, csv.thousands_separator)"
    )]
    PerhapsThousands {
        /// The currency's number of decimals.
        scale: u8,
    },
    /// The separator could be either a thousands or a decimal separator.
    #[error(
        "is ambiguous: {separator:?} before three digits could separate thousands or decimals; write it without \
         thousands separators, or configure them in the mapping (csv.thousands_separator, csv.decimal_comma)"
    )]
    Ambiguous { separator: char },
    /// The separator neither groups thousands nor is the file's decimal separator.
    #[error(
        "contains {separator:?}, which neither groups thousands nor is the file's decimal separator \
         (csv.decimal_comma, csv.thousands_separator)"
    )]
    InvalidSeparator { separator: char },
    #[error("is zero")]
    Zero,
}

/// The maximum number of digits, chosen so that sums of millions of amounts at any scale fit in 128 bits.
const DIGITS_MAX: usize = 30;

/// An exact non-negative decimal: `digits` × 10^−`decimals`.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Decimal {
    digits: u128,
    decimals: u8,
    excess_decimals: ExcessDecimals,
}

/// How to treat decimals beyond the currency's scale, once the currency is known.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
enum ExcessDecimals {
    /// They are an error.
    #[default]
    Invalid,
    /// They are ignored if they are zeros.
    Padding,
    /// They are an error, and may have been meant as a thousands group.
    Thousands,
}

impl PartialEq for Decimal {
    fn eq(&self, other: &Self) -> bool {
        (self.digits, self.decimals) == (other.digits, other.decimals)
    }
}

impl Eq for Decimal {}

impl Decimal {
    /// Parses digits with at most one point. Surrounding whitespace is ignored; signs and exponents are
    /// rejected.
    ///
    /// # Errors
    /// [`AmountError::NotADecimal`] or [`AmountError::TooLong`].
    pub fn parse(text: &str) -> Result<Self, AmountError> {
        let text = text.trim();
        let (whole, fraction) = match text.split_once('.') {
            Some((whole, fraction)) => (whole, fraction),
            None => (text, ""),
        };
        let all_digits = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
        if !all_digits(whole) || !all_digits(fraction) || (whole.is_empty() && fraction.is_empty()) {
            return Err(AmountError::NotADecimal);
        }
        let whole = whole.trim_start_matches('0');
        if whole.len() + fraction.len() > DIGITS_MAX {
            return Err(AmountError::TooLong);
        }
        let digits = whole
            .bytes()
            .chain(fraction.bytes())
            .fold(0u128, |sum, byte| sum * 10 + u128::from(byte - b'0'));
        // At most 30 by the check above.
        Ok(Self {
            digits,
            decimals: fraction.len() as u8,
            excess_decimals: ExcessDecimals::Invalid,
        })
    }

    /// Parses a decimal whose trailing zeros are insignificant.
    pub fn parse_padded(text: &str) -> Result<Self, AmountError> {
        let excess_decimals = ExcessDecimals::Padding;
        Self::parse(text).map(|decimal| Self {
            excess_decimals,
            ..decimal
        })
    }

    /// Parses a decimal whose three decimals may have been meant as a thousands group.
    pub fn parse_perhaps_thousands(text: &str) -> Result<Self, AmountError> {
        let excess_decimals = ExcessDecimals::Thousands;
        Self::parse(text).map(|decimal| Self {
            excess_decimals,
            ..decimal
        })
    }

    /// Parses an `xs:decimal`: a leading plus is allowed, and trailing zeros are insignificant.
    pub fn parse_xml(text: &str) -> Result<Self, AmountError> {
        let text = text.trim();
        Self::parse_padded(
            text.strip_prefix('+')
                .filter(|rest| !rest.starts_with(' '))
                .unwrap_or(text),
        )
    }

    /// Converts to minor units of a currency with the given scale.
    ///
    /// # Errors
    /// Fails if there are more decimals than the currency has. Trailing zeros count unless the file format
    /// makes them insignificant: 10.000 EUR could mean ten or ten thousand.
    pub fn to_minor(self, scale: u8) -> Result<Amount, AmountError> {
        let mut trimmed = self;
        while matches!(trimmed.excess_decimals, ExcessDecimals::Padding)
            && trimmed.decimals > scale
            && trimmed.digits.is_multiple_of(10)
        {
            trimmed.digits /= 10;
            trimmed.decimals -= 1;
        }
        if trimmed.decimals > scale {
            return Err(match self.excess_decimals {
                ExcessDecimals::Thousands => AmountError::PerhapsThousands { scale },
                _ => AmountError::TooManyDecimals {
                    decimals: self.decimals,
                    scale,
                },
            });
        }
        trimmed.scaled_to(scale).map(Amount).ok_or(AmountError::TooLong)
    }

    /// Returns the sum, or `None` on overflow.
    #[must_use]
    pub fn checked_add(self, other: Self) -> Option<Self> {
        let decimals = self.decimals.max(other.decimals);
        let digits = self
            .scaled_to(decimals)?
            .checked_add(other.scaled_to(decimals)?)?;
        Some(Self {
            digits,
            decimals,
            excess_decimals: ExcessDecimals::Padding,
        })
    }

    /// Whether both are numerically equal, ignoring trailing zeros.
    #[must_use]
    pub fn same_value(self, other: Self) -> bool {
        let decimals = self.decimals.max(other.decimals);
        self.scaled_to(decimals)
            .is_some_and(|mine| Some(mine) == other.scaled_to(decimals))
    }

    /// Formats the value with its original number of decimals.
    #[must_use]
    pub fn to_text(self) -> String {
        format_minor(self.digits, self.decimals)
    }

    fn scaled_to(self, decimals: u8) -> Option<u128> {
        let factor = 10u128.checked_pow(u32::from(decimals - self.decimals))?;
        self.digits.checked_mul(factor)
    }
}

/// Parses a decimal directly into minor units.
///
/// # Errors
/// Fails if the amount is invalid or zero.
pub fn parse_amount(text: &str, scale: u8) -> Result<Amount, AmountError> {
    match Decimal::parse(text)?.to_minor(scale)? {
        Amount(0) => Err(AmountError::Zero),
        amount => Ok(amount),
    }
}

/// Formats minor units as a decimal with exactly `scale` digits after the point.
#[must_use]
pub fn format_minor(minor: u128, scale: u8) -> String {
    let scale = usize::from(scale);
    if scale == 0 {
        return minor.to_string();
    }
    let digits = format!("{minor:0>width$}", width = scale + 1);
    let (whole, fraction) = digits.split_at(digits.len() - scale);
    format!("{whole}.{fraction}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_are_read_exactly_at_every_scale() {
        for (text, scale, minor) in [
            ("1", 2, 100),
            ("1.5", 2, 150),
            ("0.01", 2, 1),
            (".5", 2, 50),
            ("5.", 2, 500),
            (" 12.34 ", 2, 1234),
            ("1200", 0, 1200),
            ("1.234", 3, 1234),
            ("0000000000000000000000000000000000000000001.1", 2, 110),
            ("123456789012345678.99", 2, 12_345_678_901_234_567_899),
        ] {
            assert_eq!(parse_amount(text, scale), Ok(Amount(minor)), "{text}");
        }
    }

    #[test]
    fn invalid_and_inexact_amounts_are_rejected() {
        use AmountError::{NotADecimal, TooLong, TooManyDecimals, Zero};
        for (text, scale, error) in [
            ("", 2, NotADecimal),
            (".", 2, NotADecimal),
            ("-1", 2, NotADecimal),
            ("+1", 2, NotADecimal),
            ("1e3", 2, NotADecimal),
            ("1,50", 2, NotADecimal),
            ("1.2.3", 2, NotADecimal),
            ("1 000", 2, NotADecimal),
            ("١٢", 2, NotADecimal),
            (
                "1.001",
                2,
                TooManyDecimals {
                    decimals: 3,
                    scale: 2,
                },
            ),
            (
                "10.000",
                2,
                TooManyDecimals {
                    decimals: 3,
                    scale: 2,
                },
            ),
            (
                "100.0",
                0,
                TooManyDecimals {
                    decimals: 1,
                    scale: 0,
                },
            ),
            ("0", 2, Zero),
            ("0.00", 2, Zero),
            ("1234567890123456789012345678901", 2, TooLong),
        ] {
            assert_eq!(parse_amount(text, scale), Err(error), "{text}");
        }
        assert_eq!(parse_amount("999999999999999999999999999999", 18), Err(TooLong));
    }

    #[test]
    fn xml_amounts_allow_a_plus_and_trailing_zeros() {
        let minor = |text, scale| Decimal::parse_xml(text).and_then(|amount| amount.to_minor(scale));
        assert_eq!(minor("250000.00", 0), Ok(Amount(250_000)));
        assert_eq!(minor("10.000", 2), Ok(Amount(1_000)));
        assert_eq!(minor(" +1.07 ", 2), Ok(Amount(107)));
        assert_eq!(minor("0.000", 2), Ok(Amount(0)));
        assert!(minor("10.001", 2).is_err() && minor("0.5", 0).is_err());
        for text in ["++1", "+ 1", "-1", "+", "1e3", "INF"] {
            assert_eq!(minor(text, 2), Err(AmountError::NotADecimal), "{text}");
        }
    }

    #[test]
    fn decimals_add_up_across_scales() {
        let sum = ["1.5", "0.25", "100", "0.005"]
            .iter()
            .try_fold(Decimal::default(), |sum, text| {
                sum.checked_add(Decimal::parse(text).ok()?)
            });
        let sum = sum.expect("the sum does not overflow");
        assert!(sum.same_value(Decimal::parse("101.7550").expect("the decimal parses")));
        assert!(!sum.same_value(Decimal::parse("101.756").expect("the decimal parses")));
        assert_eq!(sum.to_text(), "101.755");
    }

    #[test]
    fn minor_units_are_written_with_the_scale_of_their_ledger() {
        for (minor, scale, text) in [
            (0, 2, "0.00"),
            (5, 2, "0.05"),
            (123_456, 2, "1234.56"),
            (1, 0, "1"),
            (1, 3, "0.001"),
        ] {
            assert_eq!(format_minor(minor, scale), text);
        }
    }
}
