//! Computes SCRAM-SHA-256 verifiers in the format of PostgreSQL and PgBouncer, so that neither stores a
//! password.

use aws_lc_rs::{digest, hmac, pbkdf2};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::num::NonZeroU32;

/// PostgreSQL's own default.
const ITERATIONS: NonZeroU32 = NonZeroU32::new(4096).expect("4096 is not zero");

/// Returns `SCRAM-SHA-256$iterations:salt$stored key:server key`. The salt is derived from the password,
/// which is itself random, so rendering is deterministic and PgBouncer's copy equals the server's.
pub fn verifier(role: &str, password: &str) -> String {
    let salt = hmac_sha256(password.as_bytes(), format!("shanraq salt of {role}").as_bytes());
    let salt = &salt.as_ref()[..16];
    let mut salted_password = [0_u8; 32];
    pbkdf2::derive(
        pbkdf2::PBKDF2_HMAC_SHA256,
        ITERATIONS,
        salt,
        password.as_bytes(),
        &mut salted_password,
    );
    let stored_key = digest::digest(
        &digest::SHA256,
        hmac_sha256(&salted_password, b"Client Key").as_ref(),
    );
    let server_key = hmac_sha256(&salted_password, b"Server Key");
    format!(
        "SCRAM-SHA-256${ITERATIONS}:{}${}:{}",
        STANDARD.encode(salt),
        STANDARD.encode(stored_key),
        STANDARD.encode(server_key)
    )
}

fn hmac_sha256(key: &[u8], message: &[u8]) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn verifier_is_deterministic_and_differs_per_role() {
        let one = verifier("reader", "a password");
        assert_eq!(one, verifier("reader", "a password"));
        assert_ne!(one, verifier("writer", "a password"));
        assert_eq!(one.len(), "SCRAM-SHA-256$4096:".len() + 24 + 1 + 44 + 1 + 44);
    }
}
