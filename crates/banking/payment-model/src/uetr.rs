//! Reads a UETR in any common spelling of a UUID.

use crate::payment_reference;

/// The UETR in lower case with hyphens. `None` for any other text, such as `N/A` or the nil UUID.
pub fn normalize_uetr(text: &str) -> Option<String> {
    let text = text.to_ascii_lowercase().replace(['-', '{', '}', ' '], "");
    let digits = text.strip_prefix("urn:uuid:").unwrap_or(&text);
    let is_uuid = digits.len() == 32
        && digits.bytes().all(|byte| byte.is_ascii_hexdigit())
        && digits.bytes().any(|byte| byte != b'0');
    is_uuid.then(|| {
        [0..8, 8..12, 12..16, 16..20, 20..32]
            .map(|group| &digits[group])
            .join("-")
    })
}

/// The `user_data_128` of the normalized UETR.
pub fn uetr_reference(text: &str) -> Option<u128> {
    normalize_uetr(text).as_deref().map(payment_reference)
}

/// The `user_data_128` of each common spelling, because a transfer is indexed by the UETR as it was written.
pub fn spelling_references(text: &str) -> Option<impl Iterator<Item = u128>> {
    let lower = normalize_uetr(text)?;
    let spellings = [lower.to_ascii_uppercase(), lower].into_iter().flat_map(|it| {
        [
            it.replace('-', ""),
            format!("{{{it}}}"),
            format!("urn:uuid:{it}"),
            it,
        ]
    });
    Some(spellings.map(|it| payment_reference(&it)))
}
