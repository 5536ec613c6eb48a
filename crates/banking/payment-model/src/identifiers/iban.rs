//! IBAN validation (format, length per country, check digits) and diagnosis of typos. This module is pure.

use super::IdentError;
use super::normalize::{self, digit_lookalike, latin_lookalike, to_electronic_format};

/// Converts an IBAN to electronic format and validates its format, length and check digits.
///
/// Unambiguous variations are accepted: any kind of space or hyphen, lower case, an "IBAN" prefix, full-width
/// characters and spreadsheet text quoting.
///
/// # Errors
/// Returns the most specific cause that can be determined.
pub fn parse_iban(text: &str) -> Result<String, IdentError> {
    let iban = to_electronic_format(text);
    match validate_iban(&iban) {
        Ok(()) => Ok(iban),
        Err(IdentError::Empty) => Err(IdentError::Empty),
        Err(error) => {
            let placeholder_error = normalize::reject_placeholder(text.trim()).err();
            Err(placeholder_error.or_else(|| find_typo(&iban)).unwrap_or(error))
        }
    }
}

pub(super) fn validate_iban(iban: &str) -> Result<(), IdentError> {
    if iban.is_empty() {
        return Err(IdentError::Empty);
    }
    let bytes = iban.as_bytes();
    let is_well_formed = (15..=34).contains(&bytes.len())
        && bytes[..2].iter().all(u8::is_ascii_uppercase)
        && bytes[2..4].iter().all(u8::is_ascii_digit)
        && bytes[4..].iter().all(u8::is_ascii_alphanumeric);
    if !is_well_formed {
        return Err(IdentError::IbanForm);
    }
    if let Some((_, expected, _)) = country_format(&iban[..2])
        && usize::from(*expected) != bytes.len()
    {
        return Err(IdentError::IbanLength {
            actual: bytes.len(),
            expected: usize::from(*expected),
        });
    }
    // 00, 01 and 99 give the same remainder as 97, 98 and 02, but are never issued.
    let are_check_digits_issued = !matches!(&bytes[2..4], b"00" | b"01" | b"99");
    if are_check_digits_issued && mod97(bytes) == 1 {
        Ok(())
    } else {
        Err(IdentError::IbanCheck)
    }
}

/// Finds the letter that invalidates an IBAN: one from another alphabet, or one typed in place of a digit.
fn find_typo(iban: &str) -> Option<IdentError> {
    if let Some((letter, lookalike)) = iban
        .chars()
        .find_map(|letter| Some((letter, latin_lookalike(letter)?)))
    {
        return Some(IdentError::ForeignLetter { letter, lookalike });
    }
    let letter_for_digit_error =
        |letter: char| digit_lookalike(letter).map(|digit| IdentError::LetterForDigit { letter, digit });
    if let Some(error) = iban.chars().skip(2).take(2).find_map(letter_for_digit_error) {
        return Some(error);
    }
    // Letters can be valid in later positions, so only the check digits can confirm a typo.
    iban.chars()
        .skip(4)
        .filter(|letter| digit_lookalike(*letter).is_some())
        .find_map(|letter| {
            let with_digits = iban
                .chars()
                .enumerate()
                .map(|(at, other)| match digit_lookalike(other) {
                    Some(digit) if at >= 4 && other == letter => digit,
                    _ => other,
                });
            validate_iban(&with_digits.collect::<String>())
                .ok()
                .and(letter_for_digit_error(letter))
        })
}

/// Whether an identifier that was not given as an IBAN appears to be one, valid or not. If its scheme names
/// another type of identifier, only an exact match of the IBAN format counts.
pub(super) fn resembles_iban(text: &str, has_other_scheme: bool) -> bool {
    let letters: Vec<char> = to_electronic_format(text).chars().collect();
    let as_latin = |at: usize| {
        letters
            .get(at)
            .map(|letter| latin_lookalike(*letter).unwrap_or(*letter))
    };
    let (Some(first), Some(second), Some(rest)) = (as_latin(0), as_latin(1), letters.get(2..)) else {
        return false;
    };
    let Some((_, length, allows_letters)) = country_format(&format!("{first}{second}")) else {
        return false;
    };
    let (check_digits, bban) = rest.split_at(rest.len().min(2));
    let may_be_check_digit = |letter: &char| {
        letter.is_ascii_digit()
            || (!has_other_scheme && digit_lookalike(latin_lookalike(*letter).unwrap_or(*letter)).is_some())
    };
    let length_difference = letters.len().abs_diff(usize::from(*length));
    let digit_count = bban.iter().filter(|letter| letter.is_ascii_digit()).count();
    let non_digit_count = bban.len() - digit_count;
    let is_plausible_bban = non_digit_count <= 2 || (*allows_letters && digit_count >= non_digit_count);
    check_digits.iter().all(may_be_check_digit)
        && length_difference <= if has_other_scheme { 0 } else { 2 }
        && is_plausible_bban
}

/// Builds an IBAN from a country code and a BBAN, computing the check digits.
///
/// # Panics
/// Never for ASCII letters and digits; other characters count as zero.
#[must_use]
pub fn make_iban(country: &str, bban: &str) -> String {
    let with_zero_check_digits = format!("{country}00{bban}");
    format!(
        "{country}{:02}{bban}",
        98 - mod97(with_zero_check_digits.as_bytes())
    )
}

/// ISO 7064 MOD 97-10 over the characters from the fifth on, then the first four.
fn mod97(bytes: &[u8]) -> u32 {
    let (head, tail) = bytes.split_at(4.min(bytes.len()));
    tail.iter().chain(head).fold(0, |sum, byte| match byte {
        b'0'..=b'9' => (sum * 10 + u32::from(byte - b'0')) % 97,
        b'A'..=b'Z' => (sum * 100 + u32::from(byte - b'A') + 10) % 97,
        _ => sum,
    })
}

/// A country code, its IBAN length, and whether letters may follow the check digits.
type CountryFormat = (&'static str, u8, bool);

/// For countries that are not listed, only the format and the check digits are validated.
fn country_format(code: &str) -> Option<&'static CountryFormat> {
    let index = COUNTRIES.binary_search_by(|country| country.0.cmp(code)).ok()?;
    Some(&COUNTRIES[index])
}

/// Sorted by code: the SWIFT registry, plus unregistered countries whose banks issue IBANs.
#[rustfmt::skip]
static COUNTRIES: &[CountryFormat] = &[
    ("AD", 24, true), ("AE", 23, false), ("AL", 28, true), ("AO", 25, false), ("AT", 20, false), ("AZ", 28, true), ("BA", 20, false),
    ("BE", 16, false), ("BF", 28, true), ("BG", 22, true), ("BH", 22, true), ("BI", 27, false), ("BJ", 28, true), ("BR", 29, true),
    ("BY", 28, true), ("CF", 27, false), ("CG", 27, false), ("CH", 21, true), ("CI", 28, true), ("CM", 27, false), ("CR", 22, false),
    ("CV", 25, false), ("CY", 28, true), ("CZ", 24, false), ("DE", 22, false), ("DJ", 27, false), ("DK", 18, false), ("DO", 28, true),
    ("DZ", 26, false), ("EE", 20, false), ("EG", 29, false), ("ES", 24, false), ("FI", 18, false), ("FK", 18, true), ("FO", 18, false),
    ("FR", 27, true), ("GA", 27, false), ("GB", 22, true), ("GE", 22, true), ("GI", 23, true), ("GL", 18, false), ("GQ", 27, false),
    ("GR", 27, true), ("GT", 28, true), ("GW", 25, true), ("HN", 28, true), ("HR", 21, false), ("HU", 28, false), ("IE", 22, true),
    ("IL", 23, false), ("IQ", 23, true), ("IR", 26, false), ("IS", 26, false), ("IT", 27, true), ("JO", 30, true), ("KM", 27, false),
    ("KW", 30, true), ("KZ", 20, true), ("LB", 28, true), ("LC", 32, true), ("LI", 21, true), ("LT", 20, false), ("LU", 20, true),
    ("LV", 21, true), ("LY", 25, false), ("MA", 28, false), ("MC", 27, true), ("MD", 24, true), ("ME", 22, false), ("MG", 27, false),
    ("MK", 19, true), ("ML", 28, true), ("MN", 20, false), ("MR", 27, false), ("MT", 31, true), ("MU", 30, true), ("MZ", 25, false),
    ("NE", 28, true), ("NI", 28, true), ("NL", 18, true), ("NO", 15, false), ("OM", 23, true), ("PK", 24, true), ("PL", 28, false),
    ("PS", 29, true), ("PT", 25, false), ("QA", 29, true), ("RO", 24, true), ("RS", 22, false), ("RU", 33, true), ("SA", 24, true),
    ("SC", 31, true), ("SD", 18, false), ("SE", 24, false), ("SI", 19, false), ("SK", 24, false), ("SM", 27, true), ("SN", 28, true),
    ("SO", 23, false), ("ST", 25, false), ("SV", 28, true), ("TD", 27, false), ("TG", 28, true), ("TL", 23, false), ("TN", 24, false),
    ("TR", 26, true), ("UA", 29, true), ("VA", 22, false), ("VG", 24, true), ("XK", 20, false), ("YE", 30, true),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_is_sorted_so_that_every_country_is_found() {
        assert!(COUNTRIES.windows(2).all(|pair| pair[0].0 < pair[1].0));
    }

    #[test]
    fn ibans_are_validated_by_their_check_digits() {
        for iban in [
            "GB82 WEST 1234 5698 7654 32",
            "de89370400440532013000",
            "KZ86125KZT5004100100",
            "NO9386011117947",
            "CR05015202001026284066",
        ] {
            assert!(parse_iban(iban).is_ok(), "{iban}");
        }
        assert_eq!(parse_iban("DE89370400440532013001"), Err(IdentError::IbanCheck));
        assert_eq!(
            parse_iban("DE8937040044053201300"),
            Err(IdentError::IbanLength {
                actual: 21,
                expected: 22
            })
        );
        assert_eq!(parse_iban("DEX9370400440532013000"), Err(IdentError::IbanForm));
        assert_eq!(parse_iban("DE89ü70400440532013000"), Err(IdentError::IbanForm));
        assert_eq!(parse_iban(" "), Err(IdentError::Empty));
    }

    #[test]
    fn iban_formatting_is_stripped() {
        let iban = Ok("DE89370400440532013000".to_owned());
        for written in [
            "DE89\u{a0}3704\u{202f}0044 0532 0130 00",
            "IBAN DE89 3704 0044 0532 0130 00",
            "iban: de89 3704 0044 0532 0130 00",
            "DE89-3704-0044-0532-0130-00",
            "DE89\u{2011}370400440532013000",
            "'DE89370400440532013000",
            "=\"DE89370400440532013000\"",
            "\u{200e}DE89370400440532013000\u{feff}",
            "ＤＥ８９３７０４００４４０５３２０１３０００",
        ] {
            assert_eq!(parse_iban(written), iban, "{written}");
        }
    }

    #[test]
    fn error_names_the_mistyped_letter() {
        let o_for_zero = IdentError::LetterForDigit {
            letter: 'O',
            digit: '0',
        };
        for (text, error) in [
            ("DE8937O400440532013000", o_for_zero),
            ("DEO9370400440532013000", o_for_zero),
            ("DE8937O4OO44O532O13OOO", o_for_zero),
            (
                "КZ86125KZT5004100100",
                IdentError::ForeignLetter {
                    letter: 'К',
                    lookalike: 'K',
                },
            ),
            (
                "KZ86125КZT5004100100",
                IdentError::ForeignLetter {
                    letter: 'К',
                    lookalike: 'K',
                },
            ),
            ("1.91431E+18", IdentError::MangledNumber),
        ] {
            assert_eq!(parse_iban(text), Err(error), "{text}");
        }
    }

    #[test]
    fn a_single_changed_digit_never_passes() {
        let valid = "DE89370400440532013000";
        for at in 2..valid.len() {
            for digit in b'0'..=b'9' {
                let mut bytes = valid.as_bytes().to_vec();
                if bytes[at] == digit {
                    continue;
                }
                bytes[at] = digit;
                let text = String::from_utf8(bytes).expect("the IBAN is ASCII");
                assert_eq!(parse_iban(&text), Err(IdentError::IbanCheck), "{text}");
            }
        }
    }

    #[test]
    fn generated_ibans_are_valid() {
        assert_eq!(make_iban("DE", "370400440532013000"), "DE89370400440532013000");
        for number in 0..500u32 {
            let iban = make_iban("KZ", &format!("999{number:013}"));
            assert_eq!(parse_iban(&iban), Ok(iban.clone()));
        }
    }
}
