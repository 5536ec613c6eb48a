//! Reads the `Idempotency-Key` header of REST and gRPC requests.

use crate::error::{ApiError, ErrorLocation};
use axum::http::{HeaderMap, HeaderName};

const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");

/// The idempotency key: 1 to 255 visible ASCII characters or spaces.
pub fn idempotency_key(headers: &HeaderMap) -> Result<Option<&[u8]>, ApiError> {
    let mut values = headers.get_all(IDEMPOTENCY_KEY).iter();
    let Some(value) = values.next() else {
        return Ok(None);
    };
    let bytes = value.as_bytes();
    let has_valid_length = (1..=wire::KEY_BYTES_MAX).contains(&bytes.len());
    if !has_valid_length || !bytes.iter().all(|b| (0x20..0x7f).contains(b)) || values.next().is_some() {
        let location = ErrorLocation::Header("Idempotency-Key");
        return Err(ApiError::invalid_field(
            location,
            "must be given once, with 1 to 255 visible ASCII characters",
        ));
    }
    if wire::keys::unquoted(bytes).is_empty() {
        let location = ErrorLocation::Header("Idempotency-Key");
        return Err(ApiError::invalid_field(
            location,
            "must not be an empty quoted string",
        ));
    }
    Ok(Some(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers_with(name: &'static str, value: &str) -> HeaderMap {
        let mut headers = HeaderMap::new();
        headers.insert(name, value.parse().unwrap());
        headers
    }

    #[test]
    fn idempotency_keys_are_bounded() {
        assert_eq!(
            idempotency_key(&headers_with("idempotency-key", "a b")),
            Ok(Some(&b"a b"[..]))
        );
        assert!(idempotency_key(&headers_with("idempotency-key", "")).is_err());
        assert!(idempotency_key(&headers_with("idempotency-key", "\"\"")).is_err());
        assert_eq!(idempotency_key(&HeaderMap::new()), Ok(None));
    }
}
