//! Payment references: which texts count as one, and how they are compared.

use serde_json::Value;
use std::cmp::Ordering;

/// Marks the id of a payment batch among a ledger entry's references.
pub(crate) const BATCH_PREFIX: &str = "batch:";

/// Texts that banks write where there is no reference, or where the reference is in another field.
const PLACEHOLDERS: [&str; 12] = [
    "NOTPROVIDED",
    "NOTAVAILABLE",
    "NONREF",
    "NOREF",
    "NONE",
    "NA",
    "EREF",
    "KREF",
    "MREF",
    "MARF",
    "PREF",
    "NICHTANGEGEBEN",
];

/// Returns the references in a transfer's JSON metadata, for [`crate::LedgerEntry::references`].
///
/// They are `end_to_end_id` and `uetr`, or `instruction_id` if both are missing, followed by
/// `payment_information_id` with the prefix `batch:`. Metadata of any other form has no references.
#[must_use]
pub fn references_from_metadata(metadata: &[u8]) -> Vec<String> {
    let fields: Value = serde_json::from_slice(metadata).unwrap_or_default();
    let field = |name: &str| reference(fields.get(name)?.as_str()?);
    let mut references: Vec<String> = field("end_to_end_id").into_iter().chain(field("uetr")).collect();
    if references.is_empty() {
        references.extend(field("instruction_id"));
    }
    references.extend(field("payment_information_id").map(|id| format!("{BATCH_PREFIX}{id}")));
    references
}

/// Returns the trimmed text, unless it is blank, zero or a placeholder.
pub(crate) fn reference(text: &str) -> Option<String> {
    let letters: String = text.chars().filter(|c| c.is_alphanumeric()).collect();
    let is_placeholder = letters.bytes().all(|byte| byte == b'0')
        || PLACEHOLDERS
            .iter()
            .any(|word| word.eq_ignore_ascii_case(&letters));
    (!is_placeholder).then(|| text.trim().to_owned())
}

/// The form in which references are compared. Banks change their case, and wrap them over lines.
pub(crate) fn comparison_key(reference: &str) -> String {
    key_chars(reference).collect()
}

pub(crate) fn key_chars(reference: &str) -> impl Iterator<Item = char> {
    let visible = reference.chars().filter(|c| !c.is_whitespace());
    visible.flat_map(char::to_lowercase)
}

/// Orders references by their [`comparison_key`], without allocating.
pub(crate) fn compare_keys(one: &str, other: &str) -> Ordering {
    let pairs = one.bytes().zip(other.bytes());
    let common = pairs.take_while(|(a, b)| a == b && a.is_ascii()).count();
    key_chars(&one[common..]).cmp(key_chars(&other[common..]))
}

/// Whether the text has the form of a UETR, which is a UUID.
pub(crate) fn is_uetr(text: &str) -> bool {
    text.len() == 36
        && text.bytes().enumerate().all(|(index, byte)| match index {
            8 | 13 | 18 | 23 => byte == b'-',
            _ => byte.is_ascii_hexdigit(),
        })
}
