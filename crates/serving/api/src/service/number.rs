//! Parses decimal numbers strictly, so that each number has exactly one spelling.

/// Parses an id: a decimal number, or a UUID interpreted as 128 bits.
pub(crate) fn parse_id(text: &str) -> Result<u128, String> {
    const EXPECTED: &str = "must be a non-negative integer, or a UUID with its hyphens";
    match wire::uuid(text) {
        Some(id) => Ok(id),
        None => {
            parse_decimal(text, u128::MAX).map_err(|detail| detail.unwrap_or_else(|| EXPECTED.to_owned()))
        }
    }
}

/// Parses a decimal without sign, fraction, exponent or leading zeros. The error is `None` if the text does
/// not have that form.
pub(crate) fn parse_decimal(text: &str, max: u128) -> Result<u128, Option<String>> {
    let has_no_leading_zero = text == "0" || !text.starts_with('0');
    if text.is_empty() || !has_no_leading_zero || !text.bytes().all(|b| b.is_ascii_digit()) {
        return Err(None);
    }
    match text.parse::<u128>() {
        Ok(number) if number <= max => Ok(number),
        _ => Err(Some(format!("must be at most {max}"))),
    }
}
