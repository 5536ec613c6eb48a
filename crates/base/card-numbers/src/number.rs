//! What makes digits a card number: the issuer prefix, the length and the Luhn check digit.

use crate::fold::to_ascii;
use crate::scan::is_separator;
use std::fmt;
use std::ops::RangeInclusive;

pub(crate) const DIGITS_MIN: usize = 13;
pub(crate) const DIGITS_MAX: usize = 19;

const FROM_16: &[usize] = &[16, 17, 18, 19];
const FROM_13: &[usize] = &[13, 14, 15, 16, 17, 18, 19];

/// A scheme's name, its ranges of the first four digits, and its lengths.
type Scheme = (&'static str, &'static [RangeInclusive<u16>], &'static [usize]);

/// The first match wins. UATP is absent, because its numbers begin with 1, as Unix timestamps do.
#[rustfmt::skip]
#[expect(clippy::single_range_in_vec_init, reason = "some schemes have one range")]
const SCHEMES: &[Scheme] = &[
    ("visa", &[4000..=4999], &[13, 16, 19]),
    ("mastercard", &[2221..=2720, 5100..=5599], &[16]),
    ("amex", &[3400..=3499, 3700..=3799], &[15]),
    ("diners", &[3000..=3059, 3095..=3095, 3600..=3699, 3800..=3999], &[14, 16]),
    ("discover", &[6011..=6011, 6440..=6599], FROM_16),
    ("jcb", &[3528..=3589], FROM_16),
    ("unionpay", &[6200..=6299, 8100..=8171], FROM_16),
    ("mir", &[2200..=2204], FROM_16),
    ("maestro", &[5018..=5018, 5020..=5020, 5038..=5038, 5893..=5893, 6304..=6304, 6759..=6763], FROM_13),
    // Other debit ranges and domestic schemes, such as RuPay, Elo, Verve, Dankort, Uzcard, Troy and Humo.
    ("other", &[5000..=5099, 6700..=6799], &[16, 19]),
    ("other", &[5600..=5899, 6000..=6099, 6300..=6399, 8600..=8600, 9792..=9792, 9860..=9860], &[16]),
];

/// A valid card number. It has no `Display`, and its `Debug` output shows no digit.
#[derive(Clone, PartialEq, Eq)]
pub struct CardNumber {
    digits: [u8; DIGITS_MAX],
    length: usize,
    scheme: &'static str,
}

/// Why a text is not a card number. The messages never quote the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ParseError {
    /// It contains something other than digits and separators.
    Character,
    /// It has fewer than 13 or more than 19 digits.
    Length,
    /// No known scheme issues numbers of this length with this prefix.
    Scheme,
    /// The Luhn check fails.
    CheckDigit,
}

/// Parses one card number. Spaces, dashes and dots are ignored, and full-width digits are accepted.
///
/// # Errors
/// [`ParseError`].
pub fn parse(text: &str) -> Result<CardNumber, ParseError> {
    CardNumber::from_ascii(text.trim().chars().map(to_ascii))
}

impl CardNumber {
    pub(crate) fn from_ascii(text: impl Iterator<Item = u8>) -> Result<Self, ParseError> {
        let (mut digits, mut length) = ([0; DIGITS_MAX], 0);
        for byte in text.filter(|byte| !is_separator(*byte)) {
            if !byte.is_ascii_digit() {
                return Err(ParseError::Character);
            }
            *digits.get_mut(length).ok_or(ParseError::Length)? = byte;
            length += 1;
        }
        if length < DIGITS_MIN {
            return Err(ParseError::Length);
        }
        let prefix = digits[..4]
            .iter()
            .fold(0, |sum, digit| 10 * sum + u16::from(digit - b'0'));
        let issues_it = |(_, prefixes, lengths): &&Scheme| {
            prefixes.iter().any(|range| range.contains(&prefix)) && lengths.contains(&length)
        };
        let scheme = SCHEMES.iter().find(issues_it).ok_or(ParseError::Scheme)?.0;
        match passes_luhn(&digits[..length]) {
            true => Ok(Self {
                digits,
                length,
                scheme,
            }),
            false => Err(ParseError::CheckDigit),
        }
    }

    /// The number in plaintext, as ASCII digits without separators.
    #[must_use]
    pub fn reveal(&self) -> &str {
        str::from_utf8(&self.digits[..self.length]).expect("the digits are ASCII")
    }

    /// The last four digits, which may be stored and displayed.
    #[must_use]
    pub fn last_four(&self) -> &str {
        &self.reveal()[self.length - 4..]
    }

    /// `visa`, `mastercard`, `amex`, `diners`, `discover`, `jcb`, `unionpay`, `mir`, `maestro` or `other`.
    #[must_use]
    pub fn scheme(&self) -> &'static str {
        self.scheme
    }
}

fn passes_luhn(digits: &[u8]) -> bool {
    const DOUBLED: [u8; 10] = [0, 2, 4, 6, 8, 1, 3, 5, 7, 9];
    let values = digits.iter().rev().map(|digit| digit - b'0').enumerate();
    let weighted = values.map(|(index, value)| match index % 2 {
        0 => value,
        _ => DOUBLED[usize::from(value)],
    });
    weighted.sum::<u8>() % 10 == 0
}

impl fmt::Debug for CardNumber {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("CardNumber(..)")
    }
}

impl fmt::Display for ParseError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Character => "a card number contains only digits, spaces, dashes and dots",
            Self::Length => "a card number has 13 to 19 digits",
            Self::Scheme => "no known card scheme issues numbers with this prefix and length",
            Self::CheckDigit => "the card number's check digit is wrong",
        })
    }
}

impl std::error::Error for ParseError {}
