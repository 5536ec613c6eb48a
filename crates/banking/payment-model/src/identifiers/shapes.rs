//! Validates a party's account number and bank code, which are free text unless they have the shape of an IBAN or a BIC.

use super::normalize::{latin_lookalike, to_electronic_format};
use super::{
    IdentError, has_known_country, iban, is_well_formed_bic, looks_like_iban, names_other_scheme, parse_bic,
    parse_iban,
};

/// What a field's name says about the identifier in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Label {
    /// The field is named after the standard, as `iban` and `bic` are.
    Standard,
    /// It may hold any identifier.
    Neutral,
    /// It is meant for identifiers of other schemes, or for a name.
    Other,
}

/// Accepts every account that [`super::AccountRef::other`] accepts, unless it is labelled as an IBAN.
///
/// # Errors
/// The number has the shape of an IBAN, and is not a valid one.
pub fn check_account_number(text: &str, label: Label) -> Result<(), IdentError> {
    if text.bytes().all(|it| it.is_ascii_digit()) || iban::validate_iban(text).is_ok() {
        return Ok(());
    }
    let (label, id) = match text.split_once(':') {
        Some((scheme, id)) if scheme.trim().eq_ignore_ascii_case("IBAN") => (Label::Standard, id),
        Some((scheme, id)) if names_other_scheme(scheme.trim()) => (Label::Other, id),
        Some((_, id)) => (label, id),
        None => (label, text),
    };
    let has_shape = iban::resembles_iban(id, label == Label::Other)
        || label == Label::Standard && looks_like_iban(&to_electronic_format(id));
    if has_shape {
        parse_iban(id).map(drop)
    } else {
        Ok(())
    }
}

/// A bank's name or member id can look much like a BIC. One of the wrong length therefore counts only if it is labelled as a
/// BIC, or has the country of the party's IBAN in the right place. `has_account_in` tells that for a country code.
///
/// # Errors
/// The code has the shape of a BIC, and is not a valid one.
pub fn check_bank_code(
    text: &str,
    label: Label,
    has_account_in: impl FnOnce(&str) -> bool,
) -> Result<(), IdentError> {
    // A name in capitals, such as `JPMORGAN`, differs from a BIC only by its country.
    let bytes = text.as_bytes();
    let is_accepted = is_well_formed_bic(bytes) && (label == Label::Other || has_known_country(bytes));
    if is_accepted || !text.contains(|it: char| it.is_ascii_alphabetic()) {
        return Ok(());
    }
    let letters = text.trim().chars().take(13);
    let code: String = letters.map(|it| latin_lookalike(it).unwrap_or(it)).collect();
    // Six characters name a bank and its country. A shorter text may be a placeholder, such as `NONE`.
    let shortest = if label == Label::Standard { 6 } else { 7 };
    let is_code = (shortest..=12).contains(&code.len())
        && code.bytes().all(|it| it.is_ascii_alphanumeric())
        && code.bytes().take(4).all(|it| it.is_ascii_alphabetic());
    if !is_code {
        return Ok(());
    }
    let may_be_name = code.contains(char::is_lowercase) || code.ends_with("BANK");
    let digit_count = code.bytes().take(8).filter(u8::is_ascii_digit).count();
    let has_shape = label == Label::Standard
        || !may_be_name && (matches!(code.len(), 8 | 11) && digit_count <= 2 || has_account_in(&code[4..6]));
    if has_shape {
        parse_bic(text).map(drop)
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::Label::{Neutral, Other, Standard};
    use super::*;

    #[test]
    fn only_a_number_with_the_shape_of_an_iban_is_refused() {
        for (text, label, is_accepted) in [
            ("DE89370400440532013000", Neutral, true),
            ("de89 3704 0044 0532 0130 00", Standard, true),
            ("DE89370400440532013001", Neutral, false),
            ("de89 3704 0044 0532 0130 01", Neutral, false),
            ("DE8937040044053201300", Neutral, false),
            ("DE8937O400440532013000", Neutral, false),
            ("IBAN:DE89370400440532013001", Neutral, false),
            ("DX89370400440532013000", Standard, false),
            ("DE8937040044053201300", Other, true),
            ("CUST:DE8937040044053201300", Neutral, true),
            ("370400440532013000", Standard, true),
            ("AB12345678901234", Neutral, true),
            ("DEPOSIT-2026-000123", Neutral, true),
            ("be12f3a4-c5d6-4718-9abc-def012345678", Neutral, true),
            ("NOTPROVIDED", Standard, true),
            ("KZ16", Neutral, true),
        ] {
            assert_eq!(check_account_number(text, label).is_ok(), is_accepted, "{text}");
        }
    }

    #[test]
    fn only_a_code_with_the_shape_of_a_bic_is_refused() {
        for (text, label, is_accepted) in [
            ("DEUTDEFF", Neutral, true),
            ("deutdeff500", Standard, true),
            ("DEUTD3FF", Neutral, false),
            ("DEUTDEF", Neutral, false),
            ("DEUTDEFF50", Neutral, false),
            ("INGBNL2", Standard, false),
            ("COBADE", Standard, false),
            ("COBADE", Neutral, true),
            ("NONE", Standard, true),
            ("NOTPROVIDED", Standard, true),
            ("COBAZZFF", Standard, false),
            ("cobazzff", Standard, false),
            ("COBAZZFFXXX", Neutral, false),
            ("RBKOXKPR", Standard, true),
            ("JPMORGAN", Other, true),
            ("\u{422}ULPKZKA", Neutral, false),
            ("37040044", Standard, true),
            ("GBDSC123456", Neutral, true),
            ("SANTANDER", Neutral, true),
            ("REVOLUT", Neutral, true),
            ("Bank24go", Neutral, true),
            ("Deutsche Bank", Neutral, true),
            ("Сбербанк", Neutral, true),
        ] {
            let result = check_bank_code(text, label, |country| country == "DE");
            assert_eq!(result.is_ok(), is_accepted, "{text}");
        }
    }
}
