//! Keyed hashes (HMAC) of secrets that are shown to a user once. Without the key, the stored hashes cannot be
//! brute-forced.

use aws_lc_rs::hmac;
use std::fmt;

/// An HMAC key, with the number of the data key that it was derived from.
pub struct MacKey {
    /// Stored with each hash, so that the key can be looked up again.
    pub number: u32,
    secret: hmac::Key,
}

impl MacKey {
    /// Creates a key from a secret that must not be used for anything else.
    #[must_use]
    pub fn new(number: u32, secret: &[u8; 32]) -> Self {
        Self {
            number,
            secret: hmac::Key::new(hmac::HMAC_SHA256, secret),
        }
    }

    /// Computes the MAC of `parts`. The boundaries between the parts are authenticated too.
    pub(crate) fn sign(&self, purpose: &str, parts: &[&str]) -> hmac::Tag {
        hmac::sign(&self.secret, encode_message(purpose, parts).as_bytes())
    }

    /// Verifies the MAC of `parts` in constant time.
    pub(crate) fn verify(&self, purpose: &str, parts: &[&str], tag: &[u8]) -> bool {
        hmac::verify(&self.secret, encode_message(purpose, parts).as_bytes(), tag).is_ok()
    }
}

impl fmt::Debug for MacKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "MacKey({}, …)", self.number)
    }
}

/// Length-prefixes each part, so that different lists never produce the same message.
fn encode_message(purpose: &str, parts: &[&str]) -> String {
    let parts = parts.iter().map(|part| format!("{}:{part}", part.len()));
    std::iter::once(purpose.to_owned()).chain(parts).collect()
}
