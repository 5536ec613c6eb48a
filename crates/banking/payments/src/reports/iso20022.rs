//! Building blocks shared by the ISO 20022 messages: timestamps, identifiers, accounts and banks.
//!
//! The output is schema-valid for any input, and a truncated identifier can never be mistaken for another
//! one. This module is pure and must not depend on any particular message.

use crate::reports::xml_writer::{XmlWriter, strip_forbidden, truncate_chars};
use jiff::tz::TimeZone;
use ledger::TimestampNs;
use payment_model::calendar::to_timestamp;
use payment_model::ids::sha256_hex;
use std::borrow::Cow;
use std::io::{self, Write};

/// The maximum length of a non-IBAN account identifier.
const ACCOUNT_CHARS_MAX: usize = 34;
/// The maximum length of an account name.
const ACCOUNT_NAME_CHARS_MAX: usize = 70;
/// The maximum length of the name of a person, company or bank.
pub(crate) const NAME_CHARS_MAX: usize = 140;
/// The maximum length of message, payment and most other identifiers.
pub(crate) const ID_CHARS_MAX: usize = 35;

/// The schema generations, as far as they affect this module's output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SchemaGeneration {
    /// The 2009 schemas, with `BIC`: camt.053.001.02 and pain.002.001.03.
    V2009,
    /// Later schemas, with `BICFI` and account proxies.
    Modern,
}

/// A non-IBAN account, with the scheme that makes its identifier unique.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct OtherAccount {
    pub(crate) id: String,
    pub(crate) scheme: Option<String>,
}

/// An alias for an account, such as a phone number.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ProxyId {
    pub(crate) id: String,
    pub(crate) kind: Option<String>,
}

/// The content of an account's `Id` element.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AccountNumber {
    Iban(String),
    Other(OtherAccount),
}

/// Fits an identifier into `max_chars` characters. One that is too long, or contains characters that XML
/// forbids, is visibly truncated and ends in a hash of the original, so that it cannot collide with another
/// identifier.
pub(crate) fn fit_identifier(given: &str, max_chars: usize) -> Cow<'_, str> {
    const HASH_CHARS: usize = 10;
    let given = given.trim();
    let clean = strip_forbidden(given);
    if clean.len() == given.len() && truncate_chars(given, max_chars).len() == given.len() {
        return Cow::Borrowed(given);
    }
    let head = truncate_chars(&clean, max_chars.saturating_sub(3 + HASH_CHARS));
    let hash = sha256_hex(given.as_bytes());
    Cow::Owned(format!("{head}...{}", &hash[..HASH_CHARS]))
}

/// Formats a mandatory identifier, substituting `NOTPROVIDED` if it is empty.
pub(crate) fn required_identifier(given: &str) -> Cow<'_, str> {
    let id = fit_identifier(given, ID_CHARS_MAX);
    if id.is_empty() {
        Cow::Borrowed("NOTPROVIDED")
    } else {
        id
    }
}

/// Writes an account's `Id`, its full identifier as `Nm` if the `Id` was truncated, and its proxy if the
/// schema supports one.
pub(crate) fn write_account<W: Write>(
    xml: &mut XmlWriter<W>,
    number: &AccountNumber,
    currency: Option<&str>,
    proxy: Option<&ProxyId>,
) -> io::Result<()> {
    let mut full_id = None;
    match number {
        AccountNumber::Iban(iban) => xml.write_nested(&["Id", "IBAN"], iban)?,
        AccountNumber::Other(OtherAccount { id, scheme }) => {
            let fitted_id = fit_identifier(id, ACCOUNT_CHARS_MAX);
            full_id = Some(id.trim()).filter(|id| *id != fitted_id);
            xml.open("Id");
            xml.open("Othr");
            xml.write_optional("Id", Some(&fitted_id))?;
            if let Some(scheme) = scheme {
                const CODES: &[&str] = &["AIIN", "BBAN", "CUID", "UPIC"];
                write_code_or_text(xml, "SchmeNm", scheme, |scheme| CODES.contains(&scheme))?;
            }
            xml.close()?;
            xml.close()?;
        }
    }
    xml.write_optional("Ccy", currency)?;
    if let Some(full_id) = full_id {
        xml.write_text("Nm", full_id, ACCOUNT_NAME_CHARS_MAX)?;
    }
    if let Some(proxy) = proxy.filter(|proxy| !strip_forbidden(&proxy.id).trim().is_empty()) {
        xml.open("Prxy");
        if let Some(kind) = &proxy.kind {
            write_code_or_text(xml, "Tp", kind, is_short_code)?;
        }
        xml.write_text("Id", &proxy.id, 2_048)?;
        xml.close()?;
    }
    Ok(())
}

/// Writes a choice of `Cd` and `Prtry`.
pub(crate) fn write_code_or_text<W: Write>(
    xml: &mut XmlWriter<W>,
    name: &'static str,
    text: &str,
    is_code: impl Fn(&str) -> bool,
) -> io::Result<()> {
    xml.open(name);
    if is_code(text) {
        xml.write_leaf("Cd", text)?;
    } else {
        xml.write_text("Prtry", text, ID_CHARS_MAX)?;
    }
    xml.close()
}

/// Whether the text has the format of an external code: up to four upper-case letters or digits.
pub(crate) fn is_short_code(text: &str) -> bool {
    (1..=4).contains(&text.len())
        && text
            .bytes()
            .all(|byte| byte.is_ascii_uppercase() || byte.is_ascii_digit())
}

/// Writes a bank's BIC, or else its clearing system member id. Writes nothing if there is neither.
pub(crate) fn write_agent<W: Write>(
    xml: &mut XmlWriter<W>,
    name: &'static str,
    bank_id: &str,
    generation: SchemaGeneration,
) -> io::Result<()> {
    let bank_id = bank_id.trim();
    xml.open(name);
    xml.open("FinInstnId");
    match (payment_model::parse_stored_bic(bank_id), generation) {
        (Ok(bic), SchemaGeneration::Modern) => xml.write_leaf("BICFI", &bic)?,
        (Ok(bic), SchemaGeneration::V2009) if is_valid_2009_bic(&bic) => xml.write_leaf("BIC", &bic)?,
        (Ok(bic), SchemaGeneration::V2009) => xml.write_nested(&["Othr", "Id"], &bic)?,
        (Err(_), _) => {
            xml.open("ClrSysMmbId");
            xml.write_optional("MmbId", Some(&fit_identifier(bank_id, ID_CHARS_MAX)))?;
            xml.close()?;
        }
    }
    xml.close()?;
    xml.close()
}

/// Whether a BIC matches the stricter 2009 pattern: six letters, a seventh character other than 0 or 1, and
/// an eighth other than O.
fn is_valid_2009_bic(bic: &str) -> bool {
    let bytes = bic.as_bytes();
    bytes[..6].iter().all(u8::is_ascii_uppercase) && !matches!(bytes[6], b'0' | b'1') && bytes[7] != b'O'
}

/// The date of a timestamp in the given zone.
pub(crate) fn date_in_zone(at: TimestampNs, zone: &TimeZone) -> jiff::civil::Date {
    zone.to_datetime(to_timestamp(at)).date()
}

/// Whether a decimal fits the standard's limit of 18 digits, with at most `decimals` after the point.
pub(crate) fn fits_decimal_limits(text: &str, decimals: usize) -> bool {
    let fraction = text.split_once('.').map_or(0, |(_, fraction)| fraction.len());
    text.bytes().filter(u8::is_ascii_digit).count() <= 18 && fraction <= decimals
}

/// Whether the text is three upper-case letters.
pub(crate) fn is_currency(text: &str) -> bool {
    text.len() == 3 && text.bytes().all(|byte| byte.is_ascii_uppercase())
}

/// Whether the text is a UETR: a version 4 UUID in lower-case hexadecimal, in groups of 8-4-4-4-12.
pub(crate) fn is_uetr(text: &str) -> bool {
    let groups: Vec<&str> = text.split('-').collect();
    let lengths: Vec<usize> = groups.iter().map(|group| group.len()).collect();
    lengths == [8, 4, 4, 4, 12]
        && text
            .bytes()
            .all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f' | b'-'))
        && groups[2].starts_with('4')
        && groups[3].starts_with(['8', '9', 'a', 'b'])
}

/// Formats a number in base 36. 128 bits take at most 25 characters, which fits a 35-character identifier.
pub(crate) fn base36(mut number: u128) -> String {
    // Dividing 128 bits is slow, so the number is first cut into pieces of 12 digits.
    const PIECE: u128 = 36_u128.pow(12);
    let mut digits = [b'0'; 36];
    for digits in digits.rchunks_mut(12) {
        let mut piece = (number % PIECE) as u64;
        number /= PIECE;
        for digit in digits.iter_mut().rev() {
            *digit = b"0123456789abcdefghijklmnopqrstuvwxyz"[(piece % 36) as usize];
            piece /= 36;
        }
    }
    let first = digits
        .iter()
        .position(|it| *it != b'0')
        .unwrap_or(digits.len() - 1);
    String::from_utf8_lossy(&digits[first..]).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use payment_model::calendar::format_date_time;

    #[test]
    fn ids_fit_where_the_standard_has_35_characters() {
        assert_eq!(base36(u128::MAX), "f5lxx1zz5pnorynqglhzmsp33");
        assert_eq!(base36(0), "0");
    }

    #[test]
    fn only_well_formed_uetrs_are_accepted() {
        assert!(is_uetr("8a562c67-ca16-48ba-b074-65581be6f001"));
        assert!(!is_uetr("8A562C67-CA16-48BA-B074-65581BE6F001"));
        assert!(!is_uetr("8a562c67-ca16-18ba-b074-65581be6f001"));
    }

    #[test]
    fn truncated_identifiers_do_not_collide() {
        let long = "ACCOUNT-OF-THE-BRANCH-IN-THE-NORTH-0001";
        let truncated = fit_identifier(long, 34);
        assert_eq!(truncated.chars().count(), 34, "{truncated}");
        assert!(truncated.starts_with("ACCOUNT-OF-THE-BRANCH...") && *truncated != long[..34]);
        assert_ne!(truncated, fit_identifier(&long.replace("0001", "0002"), 34));
        assert_ne!(
            fit_identifier("KTO\u{1}4711", 34),
            "KTO4711",
            "dropping a forbidden character must not yield another valid identifier"
        );
        assert_eq!(fit_identifier(" KTO:4711 ", 34), "KTO:4711");
        assert_eq!(fit_identifier(&"ü".repeat(34), 34), "ü".repeat(34));
        assert_eq!(fit_identifier(" ", 34), "");
    }

    #[test]
    fn timestamps_use_the_offset_of_their_zone() {
        let at = TimestampNs(1_767_225_600_000_000_000);
        let fixed = |hours| TimeZone::fixed(jiff::tz::offset(hours));
        assert_eq!(format_date_time(at, &TimeZone::UTC), "2026-01-01T00:00:00Z");
        assert_eq!(format_date_time(at, &fixed(5)), "2026-01-01T05:00:00+05:00");
        assert_eq!(format_date_time(at, &fixed(-3)), "2025-12-31T21:00:00-03:00");
        assert_eq!(date_in_zone(at, &fixed(-3)).to_string(), "2025-12-31");
        let zone_with_seconds =
            TimeZone::fixed(jiff::tz::Offset::from_seconds(-2_670).expect("the offset is in range"));
        assert_eq!(format_date_time(at, &zone_with_seconds), "2026-01-01T00:00:00Z");
    }
}
