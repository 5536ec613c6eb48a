//! Validates signed tokens (JWT, RFC 7519 and 8725): algorithm, signature, type, issuer, audience and
//! validity period.

use super::claims::string_set;
use super::keys::KeySet;
use crate::TokenError;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Algorithm, Header, Validation, dangerous, decode, decode_header};
use ledger::TimestampNs;
use serde_json::{Map, Value};

/// The maximum tolerated clock skew between an issuer and this node.
pub(super) const CLOCK_SKEW_NS: u64 = 30 * 1_000_000_000;

/// The requirements that a token must meet.
#[derive(Clone, Copy, Debug)]
pub(super) struct TokenRequirements<'a> {
    pub(super) issuer: &'a str,
    pub(super) audiences: &'a [String],
    pub(super) algorithms: &'a [Algorithm],
    /// Accepted `typ` values, in lower case. A token without `typ` is always accepted.
    pub(super) token_types: &'a [&'a str],
}

/// Reads the `iss` claim without verifying the token.
pub(super) fn claimed_issuer(token: &str) -> Result<String, TokenError> {
    let claims: Map<String, Value> =
        dangerous::insecure_decode_claims(token).map_err(|_| TokenError::Malformed)?;
    let issuer = claims.get("iss").and_then(Value::as_str);
    issuer.map(str::to_owned).ok_or(TokenError::UnknownIssuer)
}

/// Verifies a token and returns its claims.
pub(super) fn verify(
    token: &str,
    keys: &KeySet,
    requirements: &TokenRequirements<'_>,
    now: TimestampNs,
) -> Result<Map<String, Value>, TokenError> {
    let header = decode_header(token).map_err(|_| TokenError::Malformed)?;
    if !requirements.algorithms.contains(&header.alg) {
        return Err(TokenError::DisallowedAlgorithm);
    }
    let token_type = header.typ.as_deref().map(str::to_ascii_lowercase);
    let token_type = token_type
        .as_deref()
        .map(|token_type| token_type.trim_start_matches("application/"));
    if token_type.is_some_and(|token_type| !requirements.token_types.contains(&token_type)) {
        return Err(TokenError::WrongType);
    }
    let claims = verify_signature(token, &header, keys)?;
    if claims.get("iss").and_then(Value::as_str) != Some(requirements.issuer) {
        return Err(TokenError::UnknownIssuer);
    }
    if !audiences(&claims)
        .iter()
        .any(|it| requirements.audiences.contains(it))
    {
        return Err(TokenError::WrongAudience);
    }
    check_validity_period(&claims, now)?;
    Ok(claims)
}

fn verify_signature(token: &str, header: &Header, keys: &KeySet) -> Result<Map<String, Value>, TokenError> {
    // This module checks issuer, audience and validity itself, using the caller's clock.
    let mut signature_only = Validation::new(header.alg);
    signature_only.required_spec_claims.clear();
    signature_only.validate_exp = false;
    signature_only.validate_aud = false;
    let mut rejection = TokenError::UnknownKey;
    for key in keys.candidates(header) {
        match decode::<Map<String, Value>>(token, key, &signature_only) {
            Ok(token) => return Ok(token.claims),
            Err(error) if matches!(error.kind(), ErrorKind::InvalidSignature) => {
                rejection = TokenError::InvalidSignature
            }
            Err(_) => rejection = TokenError::Malformed,
        }
    }
    Err(rejection)
}

/// The token's audiences. A string `aud` is a single audience, even if it contains spaces.
pub(super) fn audiences(claims: &Map<String, Value>) -> Vec<String> {
    // Cognito's access tokens have no `aud`. They name the client that they were issued to.
    let client_id = claims
        .get("client_id")
        .filter(|_| claims.get("token_use").is_some_and(|kind| kind == "access"));
    match claims.get("aud").or(client_id) {
        None => Vec::new(),
        Some(Value::String(audience)) => vec![audience.clone()],
        Some(list) => string_set(list).into_iter().collect(),
    }
}

fn check_validity_period(claims: &Map<String, Value>, now: TimestampNs) -> Result<(), TokenError> {
    if expiry(claims).is_none_or(|expires_at| now >= expires_at) {
        return Err(TokenError::Expired);
    }
    let not_before = match claims.contains_key("nbf") {
        true => time_claim(claims, "nbf").ok_or(TokenError::NotYetValid)?,
        false => now,
    };
    match not_before.0 <= now.0.saturating_add(CLOCK_SKEW_NS) {
        true => Ok(()),
        false => Err(TokenError::NotYetValid),
    }
}

/// When the token expires, including the allowance for clock skew.
pub(super) fn expiry(claims: &Map<String, Value>) -> Option<TimestampNs> {
    let expires_at = time_claim(claims, "exp")?;
    Some(TimestampNs(expires_at.0.saturating_add(CLOCK_SKEW_NS)))
}

/// A claim in seconds since the epoch, which may have a fraction.
pub(super) fn time_claim(claims: &Map<String, Value>, name: &str) -> Option<TimestampNs> {
    let value = claims.get(name)?;
    let seconds = value.as_u64().or_else(|| {
        let seconds = value.as_f64().filter(|it| (0.0..1e11).contains(it))?;
        Some(seconds as u64)
    })?;
    Some(TimestampNs(seconds.saturating_mul(1_000_000_000)))
}

#[cfg(test)]
mod tests {
    use super::super::signer::{Signer, key_set};
    use super::*;
    use data_encoding::BASE64URL_NOPAD;
    use serde_json::json;

    const NOW: TimestampNs = TimestampNs(1_000_000_000_000);

    fn verify_with_defaults(token: &str, keys: &KeySet) -> Result<Map<String, Value>, TokenError> {
        let requirements = TokenRequirements {
            issuer: "https://login.example",
            audiences: &["ledger".to_owned()],
            algorithms: &[Algorithm::ES256, Algorithm::RS256],
            token_types: &["jwt", "at+jwt"],
        };
        verify(token, keys, &requirements, NOW)
    }

    /// Valid claims with overrides applied. A null override removes the claim.
    fn claims(overrides: Value) -> Value {
        let mut claims = json!({"iss": "https://login.example", "aud": "ledger", "sub": "payroll", "exp": 1_300, "nbf": 1_000});
        for (name, value) in overrides.as_object().expect("the overrides are a JSON object") {
            claims[name] = value.clone();
        }
        claims
            .as_object_mut()
            .expect("the claims are a JSON object")
            .retain(|_, value| !value.is_null());
        claims
    }

    #[test]
    fn issuer_audience_validity_and_type_are_checked() {
        let signer = Signer::new("a");
        let keys = key_set(&[&signer, &Signer::new("b")]);
        let table = [
            (json!({}), None),
            (json!({"aud": ["other", "ledger"]}), None),
            (json!({"nbf": null}), None),
            (json!({"exp": 1_300.5}), None),
            (json!({"exp": 971, "nbf": 1_030}), None),
            (
                json!({"iss": "https://login.example/"}),
                Some(TokenError::UnknownIssuer),
            ),
            (
                json!({"iss": ["https://login.example"]}),
                Some(TokenError::UnknownIssuer),
            ),
            (json!({"aud": "other"}), Some(TokenError::WrongAudience)),
            (json!({"aud": "other ledger"}), Some(TokenError::WrongAudience)),
            (json!({"aud": null}), Some(TokenError::WrongAudience)),
            (
                json!({"aud": null, "token_use": "access", "client_id": "ledger"}),
                None,
            ),
            (
                json!({"aud": null, "client_id": "ledger"}),
                Some(TokenError::WrongAudience),
            ),
            (
                json!({"aud": "other", "token_use": "access", "client_id": "ledger"}),
                Some(TokenError::WrongAudience),
            ),
            (json!({"exp": 970}), Some(TokenError::Expired)),
            (json!({"exp": null}), Some(TokenError::Expired)),
            (json!({"exp": "1300"}), Some(TokenError::Expired)),
            (json!({"nbf": 1_031}), Some(TokenError::NotYetValid)),
            (json!({"nbf": "0"}), Some(TokenError::NotYetValid)),
        ];
        for (overrides, expected_error) in table {
            let token = signer.sign("JWT", &claims(overrides.clone()));
            assert_eq!(
                verify_with_defaults(&token, &keys).err(),
                expected_error,
                "{overrides}"
            );
        }
        let logout_token = signer.sign("logout+jwt", &claims(json!({})));
        assert_eq!(
            verify_with_defaults(&logout_token, &keys).err(),
            Some(TokenError::WrongType)
        );
    }

    #[test]
    fn forged_and_tampered_tokens_are_rejected() {
        let (signer, forger) = (Signer::new("a"), Signer::new("a"));
        let keys = key_set(&[&signer]);
        let genuine = signer.sign("JWT", &claims(json!({})));
        let parts: Vec<&str> = genuine.split('.').collect();
        let encode_part = |value: Value| BASE64URL_NOPAD.encode(value.to_string().as_bytes());
        let escalated_claims = encode_part(claims(json!({"sub": "administrator"})));
        let table = [
            (
                forger.sign("JWT", &claims(json!({}))),
                TokenError::InvalidSignature,
            ),
            (
                Signer::new("c").sign("JWT", &claims(json!({}))),
                TokenError::UnknownKey,
            ),
            (
                format!("{}.{escalated_claims}.{}", parts[0], parts[2]),
                TokenError::InvalidSignature,
            ),
            (
                format!("{}.{}.", parts[0], parts[1]),
                TokenError::InvalidSignature,
            ),
            (
                format!("{}.{}.", encode_part(json!({"alg": "none"})), parts[1]),
                TokenError::Malformed,
            ),
            (
                format!(
                    "{}.{}.{}",
                    encode_part(json!({"alg": "HS256", "kid": "a"})),
                    parts[1],
                    parts[2]
                ),
                TokenError::DisallowedAlgorithm,
            ),
            ("a.b".to_owned(), TokenError::Malformed),
            (String::new(), TokenError::Malformed),
        ];
        for (token, expected_error) in table {
            assert_eq!(
                verify_with_defaults(&token, &keys).err(),
                Some(expected_error),
                "{token}"
            );
        }
        assert_eq!(claimed_issuer(&genuine).as_deref(), Ok("https://login.example"));
    }
}
