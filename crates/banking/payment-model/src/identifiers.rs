//! Parses and validates account and bank identifiers: IBANs, BICs, and other ids as a scheme and a value.
//!
//! Mistyped IBANs and placeholder values are rejected. This module is pure and must not know which accounts
//! belong to this bank; the mapping decides that.

mod countries;
mod iban;
mod normalize;
mod shapes;

pub use iban::{make_iban, parse_iban};
pub use shapes::{Label, check_account_number, check_bank_code};

use serde::{Deserialize, Serialize};
use std::fmt;

/// An account identifier as given in a payment.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub enum AccountRef {
    /// An IBAN in electronic format: upper case, no spaces, valid check digits.
    Iban(String),
    /// Any other identifier.
    Other {
        /// The scheme (`SchmeNm`), for example `BBAN`; empty if none is given.
        scheme: String,
        /// The identifier as given, trimmed.
        id: String,
    },
}

impl AccountRef {
    /// The scheme used to derive ids: `IBAN`, or the given one.
    #[must_use]
    pub fn scheme(&self) -> &str {
        match self {
            Self::Iban(_) => "IBAN",
            Self::Other { scheme, .. } => scheme,
        }
    }

    /// The identifier without its scheme.
    #[must_use]
    pub fn id(&self) -> &str {
        match self {
            Self::Iban(iban) => iban,
            Self::Other { id, .. } => id,
        }
    }

    /// Parses an account from a CSV cell or an argument: `SCHEME:ID`, an IBAN if it looks like one, or any
    /// other identifier.
    ///
    /// # Errors
    /// Fails if the text is an invalid IBAN, a placeholder, or too long.
    pub fn parse(text: &str) -> Result<Self, IdentError> {
        let text = normalize::normalize_text(text);
        if let Some((scheme, id)) = text.split_once(':') {
            return Self::other(scheme, id);
        }
        if looks_like_iban(&normalize::to_electronic_format(&text)) || begins_with_iban(&text) {
            return parse_iban(&text).map(Self::Iban);
        }
        Self::other("", &text)
    }

    /// Creates an identifier under a scheme. An IBAN is recognized whatever the scheme says, because payment
    /// software passes on whatever its users typed.
    ///
    /// # Errors
    /// Fails if the identifier is empty, too long, a placeholder or an invalid IBAN.
    pub fn other(scheme: &str, id: &str) -> Result<Self, IdentError> {
        let (scheme, id) = (scheme.trim(), id.trim());
        if id.is_empty() {
            return Err(IdentError::Empty);
        }
        if id.chars().count() > 70 || scheme.chars().count() > 35 {
            return Err(IdentError::TooLong);
        }
        if scheme.eq_ignore_ascii_case("IBAN")
            || begins_with_iban(id)
            || iban::resembles_iban(id, names_other_scheme(scheme))
        {
            return parse_iban(id).map(Self::Iban);
        }
        normalize::reject_placeholder(id)?;
        Ok(Self::Other {
            scheme: scheme.to_owned(),
            id: id.to_owned(),
        })
    }
}

fn names_other_scheme(scheme: &str) -> bool {
    !scheme.is_empty() && !scheme.eq_ignore_ascii_case("BBAN")
}

/// Whether the text is prefixed with the word "IBAN".
fn begins_with_iban(text: &str) -> bool {
    let has_prefix = text
        .get(..4)
        .is_some_and(|word| word.eq_ignore_ascii_case("IBAN"));
    has_prefix && !text[4..].starts_with(|c: char| c.is_ascii_digit())
}

impl fmt::Display for AccountRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Other { scheme, id } if !scheme.is_empty() => write!(f, "{scheme}:{id}"),
            _ => f.write_str(self.id()),
        }
    }
}

/// Why an identifier is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IdentError {
    #[error("is empty")]
    Empty,
    /// Longer than the standard allows.
    #[error("is too long")]
    TooLong,
    /// Not two letters, two digits, and 11 to 30 letters or digits.
    #[error("is not a well-formed IBAN")]
    IbanForm,
    /// The length is wrong for the IBAN's country.
    #[error("has {actual} characters, but IBANs of its country have {expected}")]
    IbanLength {
        /// The actual length.
        actual: usize,
        /// The country's IBAN length.
        expected: usize,
    },
    /// The mod-97 check failed.
    #[error("has wrong check digits")]
    IbanCheck,
    /// A letter appears in place of a digit.
    #[error("has the letter {letter} in place of the digit {digit}")]
    LetterForDigit {
        /// The letter that was found.
        letter: char,
        /// The digit that was probably intended.
        digit: char,
    },
    /// A non-Latin letter that looks like a Latin one.
    #[error("has the letter {letter} from another alphabet in place of the Latin {lookalike}")]
    ForeignLetter {
        /// The letter that was found.
        letter: char,
        /// The Latin letter that it resembles.
        lookalike: char,
    },
    /// The value was converted to a number, which may have lost digits.
    #[error("was converted to a number by a spreadsheet or another program; format accounts as text")]
    MangledNumber,
    /// A placeholder for a missing identifier, such as `N/A`.
    #[error("is not an account identifier")]
    Placeholder,
    /// Not 8 or 11 characters in the format of ISO 9362.
    #[error("is not a valid BIC")]
    BicForm,
    /// A BIC's fifth and sixth characters are not the code of a country.
    #[error("is not a valid BIC, because its fifth and sixth characters name no country")]
    BicCountry,
}

fn looks_like_iban(text: &str) -> bool {
    let bytes = text.as_bytes();
    bytes.len() >= 15
        && bytes[..2].iter().all(u8::is_ascii_alphabetic)
        && bytes[2..4].iter().all(u8::is_ascii_digit)
}

fn is_well_formed_bic(bytes: &[u8]) -> bool {
    matches!(bytes.len(), 8 | 11)
        && bytes.iter().all(u8::is_ascii_alphanumeric)
        && bytes[4..6].iter().all(u8::is_ascii_uppercase)
}

/// Whether a well-formed BIC names a country that exists.
fn has_known_country(bic: &[u8]) -> bool {
    countries::is_country([bic[4], bic[5]])
}

/// Converts a BIC to upper case, and validates its format and its country.
///
/// # Errors
/// Those of [`parse_stored_bic`], or [`IdentError::BicCountry`].
pub fn parse_bic(text: &str) -> Result<String, IdentError> {
    let bic = parse_stored_bic(text)?;
    match has_known_country(bic.as_bytes()) {
        true => Ok(bic),
        false => Err(IdentError::BicCountry),
    }
}

/// Converts a BIC to upper case and validates only its format: four alphanumerics, two letters, two alphanumerics,
/// and optionally three more. What is stored must stay readable even if its country does not exist.
///
/// # Errors
/// [`IdentError::BicForm`] or [`IdentError::Empty`].
pub fn parse_stored_bic(text: &str) -> Result<String, IdentError> {
    let letters = normalize::normalize_text(text);
    let letters = letters.chars().filter(|c| *c != ' ').flat_map(char::to_uppercase);
    let bic: String = letters.take(12).collect();
    if bic.is_empty() {
        return Err(IdentError::Empty);
    }
    if is_well_formed_bic(bic.as_bytes()) {
        return Ok(bic);
    }
    let non_latin = bic
        .chars()
        .find_map(|letter| Some((letter, normalize::latin_lookalike(letter)?)));
    Err(non_latin.map_or(IdentError::BicForm, |(letter, lookalike)| {
        IdentError::ForeignLetter { letter, lookalike }
    }))
}

/// Normalizes a BIC for comparison: upper case, without the `XXX` suffix. The 8-character form also denotes
/// the bank's primary office.
#[must_use]
pub fn primary_bic(bic: &str) -> String {
    let bic = bic.trim().to_ascii_uppercase();
    match bic.strip_suffix("XXX") {
        Some(bank) if bank.len() == 8 => bank.to_owned(),
        _ => bic,
    }
}

/// Whether two BICs name the same office of the same bank.
#[must_use]
pub fn same_bank(a: &str, b: &str) -> bool {
    primary_bic(a) == primary_bic(b)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bics_have_eight_or_eleven_characters() {
        assert_eq!(parse_bic("deutdeff"), Ok("DEUTDEFF".to_owned()));
        assert!(parse_bic("DEUTDEFF500").is_ok());
        for bad in ["DEUTDEF", "DEUT1EFF", "DEUTDEFF50", "DEUTDEFF5000", "DEUT-DEF"] {
            assert_eq!(parse_bic(bad), Err(IdentError::BicForm), "{bad}");
        }
        let cyrillic = parse_bic("ТULPKZKA")
            .expect_err("the BIC starts with a Cyrillic T")
            .to_string();
        assert!(cyrillic.contains("another alphabet"), "{cyrillic}");
    }

    #[test]
    fn a_new_bic_needs_a_country_that_exists() {
        for bic in ["BACAADAD", "RBKOXKPR", "SBICZWHX"] {
            assert_eq!(parse_bic(bic).as_deref(), Ok(bic));
        }
        assert_eq!(parse_bic("cobazzff"), Err(IdentError::BicCountry));
        assert_eq!(parse_stored_bic("cobazzff").as_deref(), Ok("COBAZZFF"));
    }

    #[test]
    fn primary_office_matches_with_and_without_xxx() {
        assert!(same_bank("tulpkzka", "TULPKZKAXXX") && same_bank("TULPKZKAXXX", "TULPKZKAXXX"));
        assert!(!same_bank("TULPKZKA", "TULPKZKA001") && !same_bank("TULPKXXX", "TULPK"));
    }

    #[test]
    fn iban_is_recognized_under_every_scheme() {
        let valid = Ok(AccountRef::Iban("KZ86125KZT5004100100".to_owned()));
        for scheme in ["", "BBAN", "IBAN", "CUST"] {
            assert_eq!(
                AccountRef::other(scheme, "KZ86 125K ZT50 0410 0100"),
                valid,
                "{scheme}"
            );
            let swapped = AccountRef::other(scheme, "KZ68125KZT5004100100");
            assert_eq!(swapped, Err(IdentError::IbanCheck), "{scheme}");
        }
        assert!(
            AccountRef::other("", "KZ8O125KZT5004100100").is_err(),
            "the letter O in place of a zero is rejected"
        );
        assert!(
            AccountRef::other("", "КZ86125KZT5004100100").is_err(),
            "a Cyrillic K is rejected"
        );
        assert!(
            AccountRef::other("", "KZ86125KZT500410010").is_err(),
            "an IBAN that is one character short is rejected"
        );
    }

    #[test]
    fn non_iban_identifiers_are_preserved() {
        for (scheme, id) in [
            ("", "100200300"),
            ("", "0007-123"),
            ("", "4711"),
            ("", "AB12345678901234"),
            ("", "DEPOSIT-2026-000123"),
            ("", "be12f3a4-c5d6-4718-9abc-def012345678"),
            ("", "KZ-17"),
            ("", "40702.810.5.0000"),
            ("", "12E5"),
            ("BBAN", "370400440532013000"),
            ("BBAN", "NWBK60161331926819"),
            ("UPIC", "08712345"),
            ("CUID", "012345"),
            ("CUST", "1"),
        ] {
            let account = AccountRef::other(scheme, id);
            let other = AccountRef::Other {
                scheme: scheme.to_owned(),
                id: id.to_owned(),
            };
            assert_eq!(account, Ok(other), "{scheme}:{id}");
        }
    }

    #[test]
    fn placeholders_and_mangled_numbers_are_rejected() {
        use IdentError::{MangledNumber, Placeholder};
        for (text, error) in [
            ("1.91431E+18", MangledNumber),
            ("1,91431E+18", MangledNumber),
            ("2E+15", MangledNumber),
            ("4711000123.0", MangledNumber),
            ("#N/A", Placeholder),
            ("#REF!", Placeholder),
            ("########", Placeholder),
            ("-", Placeholder),
            ("n/a", Placeholder),
            ("NOTPROVIDED", Placeholder),
            ("000000", Placeholder),
            ("Anna Akhmetova", Placeholder),
        ] {
            assert_eq!(AccountRef::parse(text), Err(error), "{text}");
            assert_eq!(AccountRef::other("", text), Err(error), "{text}");
        }
    }

    #[test]
    fn accounts_are_read_with_and_without_a_scheme() {
        assert_eq!(
            AccountRef::parse("DE89 3704 0044 0532 0130 00"),
            Ok(AccountRef::Iban("DE89370400440532013000".to_owned()))
        );
        assert_eq!(AccountRef::parse("BBAN:123"), AccountRef::other("BBAN", "123"));
        assert_eq!(AccountRef::parse("123"), AccountRef::other("", "123"));
        assert_eq!(
            AccountRef::parse("DE89370400440532013001"),
            Err(IdentError::IbanCheck)
        );
        assert_eq!(AccountRef::parse(""), Err(IdentError::Empty));
    }
}
