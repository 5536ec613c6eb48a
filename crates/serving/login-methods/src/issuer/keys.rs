//! An issuer's signing keys (JWKS) and the schedule for refreshing them.

use jsonwebtoken::jwk::{Jwk, PublicKeyUse};
use jsonwebtoken::{Algorithm, DecodingKey, Header};
use ledger::TimestampNs;
use serde::Deserialize;
use serde_json::Value;
use std::str::FromStr as _;

const SECOND_NS: u64 = 1_000_000_000;
/// Keys are refreshed at least this often, so that revoked keys stop being trusted.
const REFRESH_INTERVAL_NS: u64 = 3_600 * SECOND_NS;
/// Rate limit for the fetches that tokens with unknown keys trigger.
const FETCH_INTERVAL_MIN_NS: u64 = 30 * SECOND_NS;
/// More than any issuer has. Bounded because every key may be tried for a token without a key id.
const KEYS_MAX: usize = 64;

/// An issuer's keys, as fetched.
#[derive(Debug, Default)]
pub(super) struct KeySet {
    keys: Vec<Key>,
    /// The raw document, kept to detect changes.
    raw_document: Vec<u8>,
}

#[derive(Debug)]
struct Key {
    id: Option<String>,
    /// The algorithm that the key is restricted to, if any.
    algorithm: Option<Algorithm>,
    public_key: DecodingKey,
}

impl KeySet {
    /// Parses a JWKS document. Unsupported keys and keys that are not for signing are skipped.
    pub(super) fn parse(text: Vec<u8>) -> Result<Self, String> {
        #[derive(Deserialize)]
        struct Document {
            keys: Vec<Value>,
        }
        let document: Document =
            serde_json::from_slice(&text).map_err(|error| format!("invalid key set: {error}"))?;
        let keys: Vec<Key> = document
            .keys
            .into_iter()
            .take(KEYS_MAX)
            .filter_map(Key::parse)
            .collect();
        match keys.is_empty() {
            true => Err("the key set contains no usable signing key".to_owned()),
            false => Ok(Self {
                keys,
                raw_document: text,
            }),
        }
    }

    pub(super) fn is_same_document(&self, other: &Self) -> bool {
        self.raw_document == other.raw_document
    }

    /// The keys that may have signed a token with this header.
    pub(super) fn candidates<'a>(&'a self, header: &'a Header) -> impl Iterator<Item = &'a DecodingKey> {
        let is_candidate = |key: &&Key| {
            key.public_key.family() == header.alg.family()
                && key.algorithm.is_none_or(|algorithm| algorithm == header.alg)
                && (header.kid.is_none() || key.id == header.kid)
        };
        self.keys.iter().filter(is_candidate).map(|key| &key.public_key)
    }
}

impl Key {
    fn parse(key: Value) -> Option<Self> {
        let jwk: Jwk = serde_json::from_value(key).ok()?;
        let is_for_signatures = matches!(jwk.common.public_key_use, None | Some(PublicKeyUse::Signature));
        let algorithm = match jwk.common.key_algorithm {
            Some(algorithm) => Some(Algorithm::from_str(&algorithm.to_string()).ok()?),
            None => None,
        };
        is_for_signatures.then_some(())?;
        Some(Self {
            public_key: DecodingKey::from_jwk(&jwk).ok()?,
            id: jwk.common.key_id,
            algorithm,
        })
    }
}

/// The times of the last attempted and the last successful key fetch.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct FetchSchedule {
    last_success: Option<TimestampNs>,
    last_attempt: Option<TimestampNs>,
}

impl FetchSchedule {
    /// Whether to fetch now. `is_key_missing` means that a token refers to a key that is not cached.
    pub(super) fn is_due(&self, now: TimestampNs, is_key_missing: bool) -> bool {
        let elapsed_ns =
            |then: Option<TimestampNs>| then.map_or(u64::MAX, |then| now.0.saturating_sub(then.0));
        let is_stale = elapsed_ns(self.last_success) >= REFRESH_INTERVAL_NS;
        (is_key_missing || is_stale) && elapsed_ns(self.last_attempt) >= FETCH_INTERVAL_MIN_NS
    }

    pub(super) fn record_attempt(&mut self, now: TimestampNs) {
        self.last_attempt = Some(now);
    }

    pub(super) fn record_success(&mut self, now: TimestampNs) {
        self.last_success = Some(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_fetched_hourly_and_on_an_unknown_key_with_a_rate_limit() {
        let at = |seconds: u64| TimestampNs(seconds * SECOND_NS);
        let mut schedule = FetchSchedule::default();
        assert!(schedule.is_due(at(0), false), "no keys have been fetched yet");
        schedule.record_attempt(at(0));
        assert!(
            !schedule.is_due(at(29), true),
            "a failed fetch is rate-limited too"
        );
        assert!(schedule.is_due(at(30), false));
        schedule.record_attempt(at(30));
        schedule.record_success(at(30));
        let table = [
            (59, true, false),
            (60, true, true),
            (60, false, false),
            (3_629, false, false),
            (3_630, false, true),
        ];
        for (seconds, is_key_missing, expected) in table {
            assert_eq!(
                schedule.is_due(at(seconds), is_key_missing),
                expected,
                "{seconds} {is_key_missing}"
            );
        }
    }

    #[test]
    fn unsupported_and_non_signing_keys_are_skipped() {
        let ec_key_prefix = r#"{"kty":"EC","crv":"P-256","kid":"a","x":"f83OJ3D2xF1Bg8vub9tLe1gHMzV76e8Tus9uPHvRVEU","y":"x_FEzRu9m36HLN_tue659LNpXW6pCyStikYjKIWI5a0""#;
        let parse_keys = |keys: &str| KeySet::parse(format!(r#"{{"keys":[{keys}]}}"#).into_bytes());
        let header = |kid: &str| Header {
            kid: Some(kid.to_owned()),
            ..Header::new(Algorithm::ES256)
        };
        let key_set = parse_keys(&format!(
            r#"{{"kty":"new"}},{ec_key_prefix},"use":"sig","alg":"ES256"}}"#
        ))
        .expect("one key is usable");
        assert_eq!(key_set.candidates(&header("a")).count(), 1);
        assert_eq!(key_set.candidates(&header("b")).count(), 0);
        assert_eq!(
            key_set.candidates(&Header::new(Algorithm::ES256)).count(),
            1,
            "a token without a key id"
        );
        assert_eq!(key_set.candidates(&Header::new(Algorithm::ES384)).count(), 0);
        assert_eq!(key_set.candidates(&Header::new(Algorithm::RS256)).count(), 0);
        for unusable in [format!(r#"{ec_key_prefix},"use":"enc"}}"#), String::new()] {
            assert!(parse_keys(&unusable).is_err(), "{unusable}");
        }
        assert!(KeySet::parse(b"<html>".to_vec()).is_err());
    }
}
