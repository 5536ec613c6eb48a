//! The exact, signed amounts of a statement, before the ledger's scale is known.

use payment_model::{Decimal, format_minor};
use std::fmt;

/// The decimal places that an [`Amount`] holds. ISO 20022 allows five.
const SCALE: u8 = 12;
/// The exclusive limit of a parsed amount: 18 digits before the point. The sum of all amounts of a file
/// therefore fits in 128 bits.
const UNITS_LIMIT: i128 = 10i128.pow(18 + SCALE as u32);

/// An exact amount. It is positive for a credit on the statement, and negative for a debit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Amount(i128);

impl Amount {
    /// Parses an unsigned decimal with at most 18 digits before the point and 12 after it.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let units = Decimal::parse_xml(text).ok()?.to_minor(SCALE).ok()?.0;
        i128::try_from(units)
            .ok()
            .filter(|units| *units < UNITS_LIMIT)
            .map(Self)
    }

    /// Converts to minor units with `exponent` decimal places. Returns `None` if that would round or
    /// overflow.
    #[must_use]
    pub fn to_minor(self, exponent: u8) -> Option<i128> {
        let factor = 10i128.checked_pow(u32::from(exponent.abs_diff(SCALE)))?;
        if exponent >= SCALE {
            self.0.checked_mul(factor)
        } else {
            (self.0 % factor == 0).then(|| self.0 / factor)
        }
    }

    /// Whether this is a debit.
    #[must_use]
    pub fn is_negative(self) -> bool {
        self.0 < 0
    }

    pub(crate) fn negated_if(self, condition: bool) -> Self {
        if condition { Self(-self.0) } else { self }
    }

    /// Formats the amount with at least `decimals` decimal places, and more if it needs them.
    pub(crate) fn to_text(self, decimals: u8) -> String {
        let (minor, exponent) = (decimals..SCALE)
            .find_map(|exponent| Some((self.to_minor(exponent)?, exponent)))
            .unwrap_or((self.0, SCALE));
        format_signed(minor, exponent)
    }
}

/// Formats signed minor units as a decimal.
pub(crate) fn format_signed(minor: i128, exponent: u8) -> String {
    let sign = if minor < 0 { "-" } else { "" };
    format!("{sign}{}", format_minor(minor.unsigned_abs(), exponent))
}

impl std::ops::Sub for Amount {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self(self.0 - other.0)
    }
}

impl std::iter::Sum for Amount {
    fn sum<I: Iterator<Item = Self>>(amounts: I) -> Self {
        Self(amounts.map(|amount| amount.0).sum())
    }
}

impl fmt::Display for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.to_text(2))
    }
}
