//! Converts amounts at an exchange rate, exactly and with one rounding.

use super::sections::TOTAL_MAX;

const DIGITS_MAX: usize = 18;

/// A factor of `mantissa` times ten to the power of `exponent`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Rate {
    mantissa: u128,
    exponent: i32,
}

impl Rate {
    pub const ONE: Self = Self {
        mantissa: 1,
        exponent: 0,
    };

    /// Reads a positive decimal.
    pub fn parse(text: &str) -> Option<Self> {
        let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
        let digits = format!("{whole}{fraction}");
        let is_decimal = digits.len() <= DIGITS_MAX && digits.bytes().all(|it| it.is_ascii_digit());
        Some(Self {
            mantissa: digits.parse().ok().filter(|it| is_decimal && *it > 0)?,
            exponent: -(fraction.len() as i32),
        })
    }

    /// The rate between minor units with these numbers of decimal places.
    pub fn between(self, from_scale: u8, to_scale: u8) -> Self {
        Self {
            exponent: self.exponent + i32::from(to_scale) - i32::from(from_scale),
            ..self
        }
    }

    /// Rounds half away from zero. `None` if the result is too large to add up.
    pub fn apply(self, amount: i128) -> Option<i128> {
        let product = amount.unsigned_abs().checked_mul(self.mantissa)?;
        let power = 10_u128.checked_pow(self.exponent.unsigned_abs())?;
        let size = match self.exponent < 0 {
            true => product.checked_add(power / 2)? / power,
            false => product.checked_mul(power)?,
        };
        (size <= TOTAL_MAX).then(|| size as i128 * amount.signum())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_are_rounded_half_away_from_zero() {
        for (rate, scales, amount, expected) in [
            ("0.9214", (2, 2), 10_000, Some(9_214)),
            ("0.5", (2, 2), -3, Some(-2)),
            ("0.0061", (0, 2), 1_000, Some(610)),
            ("163", (2, 0), 150, Some(245)),
            ("3", (0, 3), 7, Some(21_000)),
            ("999999999999999999", (2, 2), 1 << 100, None),
        ] {
            let rate = Rate::parse(rate).unwrap().between(scales.0, scales.1);
            assert_eq!(rate.apply(amount), expected);
        }
        for text in [
            "",
            "0",
            "0.00",
            "-1",
            "+1",
            "1,5",
            "1e3",
            "1.2.3",
            "1234567890.123456789",
        ] {
            assert_eq!(Rate::parse(text), None, "{text}");
        }
    }
}
