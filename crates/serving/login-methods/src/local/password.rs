//! Password hashing with Argon2id, stored in the PHC string format.

use crate::concurrency_limiter::ConcurrencyLimiter;
use crate::{IdentityError, Seed, StoredValueError};
use argon2::password_hash::{self, PasswordHasher as _, PasswordVerifier as _};
use argon2::{Algorithm, Argon2, Params, PasswordHash, Version};
use std::num::NonZeroUsize;
use std::sync::OnceLock;
use unicode_normalization::UnicodeNormalization as _;

/// The first Argon2id configuration that the OWASP Password Storage Cheat Sheet recommends: 19 MiB, two
/// passes, one lane.
const MEMORY_KIB: u32 = 19_456;
const PASSES: u32 = 2;
const LANES: u32 = 1;
/// Far longer than any real password. Longer input is not hashed.
const PASSWORD_BYTES_MAX: usize = 1_024;

/// Hashes passwords with bounded concurrency, because each hash takes 19 MiB and tens of milliseconds of CPU.
/// Calls block the thread.
#[derive(Debug)]
pub struct Hasher {
    limiter: ConcurrencyLimiter,
    dummy_hash: OnceLock<String>,
}

/// The result of verifying a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PasswordCheck {
    /// The password is wrong.
    Wrong,
    /// The password is correct.
    Correct,
    /// The password is correct, but its hash uses outdated parameters. Rehash it and store the result.
    CorrectNeedsRehash,
}

impl Hasher {
    /// `max_concurrent` limits concurrent hashes. Half of the node's cores is a good choice.
    #[must_use]
    pub fn new(max_concurrent: NonZeroUsize) -> Self {
        Self {
            limiter: ConcurrencyLimiter::new(max_concurrent),
            dummy_hash: OnceLock::new(),
        }
    }

    /// Hashes a password for storage.
    ///
    /// # Errors
    /// [`IdentityError::Busy`]; [`IdentityError::InvalidSetting`] if the password is longer than 1,024 bytes.
    pub fn hash(&self, password: &str, seed: &Seed) -> Result<String, IdentityError> {
        if password.len() > PASSWORD_BYTES_MAX {
            return Err(IdentityError::InvalidSetting {
                field: "password",
                reason: format!("is longer than {PASSWORD_BYTES_MAX} bytes"),
            });
        }
        let _permit = self.limiter.acquire()?;
        Ok(hash_with_salt(
            password,
            &seed.derive_bytes::<16>("password salt"),
        ))
    }

    /// Verifies a password against its stored hash. Without a hash, as for an unknown user, the check takes
    /// equally long and fails, so that timing does not reveal which users exist.
    ///
    /// # Errors
    /// [`IdentityError::Busy`], [`IdentityError::Stored`].
    pub fn check(&self, password: &str, stored_hash: Option<&str>) -> Result<PasswordCheck, IdentityError> {
        if password.len() > PASSWORD_BYTES_MAX {
            return Ok(PasswordCheck::Wrong);
        }
        let _permit = self.limiter.acquire()?;
        let dummy_hash = || {
            self.dummy_hash
                .get_or_init(|| hash_with_salt("", &[0; 16]))
                .as_str()
        };
        let parsed =
            PasswordHash::new(stored_hash.unwrap_or_else(dummy_hash)).map_err(unreadable_hash_error)?;
        let has_current_params = parsed.algorithm.as_str() == Algorithm::Argon2id.as_str()
            && Params::try_from(&parsed).is_ok_and(|params| {
                params.m_cost() >= MEMORY_KIB && params.t_cost() >= PASSES && params.p_cost() >= LANES
            });
        match argon2().verify_password(&normalize(password), &parsed) {
            Err(password_hash::Error::PasswordInvalid) => Ok(PasswordCheck::Wrong),
            Err(error) => Err(unreadable_hash_error(error).into()),
            Ok(()) if stored_hash.is_none() => Ok(PasswordCheck::Wrong),
            Ok(()) if has_current_params => Ok(PasswordCheck::Correct),
            Ok(()) => Ok(PasswordCheck::CorrectNeedsRehash),
        }
    }
}

fn unreadable_hash_error(error: impl std::fmt::Display) -> StoredValueError {
    StoredValueError::new("password", error)
}

fn hash_with_salt(password: &str, salt: &[u8]) -> String {
    let hash: password_hash::Result<PasswordHash> =
        argon2().hash_password_with_salt(&normalize(password), salt);
    hash.expect("the salt and password lengths are valid for Argon2")
        .to_string()
}

fn params() -> Params {
    Params::new(MEMORY_KIB, PASSES, LANES, None).expect("the Argon2 parameters are valid")
}

fn argon2() -> Argon2<'static> {
    Argon2::new(Algorithm::Argon2id, Version::V0x13, params())
}

/// Applies NFKC, because keyboards encode the same character in different ways.
fn normalize(password: &str) -> Vec<u8> {
    password.nfkc().collect::<String>().into_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hasher() -> Hasher {
        Hasher::new(NonZeroUsize::MIN)
    }

    fn check(password: &str, stored_hash: Option<&str>) -> PasswordCheck {
        hasher().check(password, stored_hash).expect("the check runs")
    }

    #[test]
    fn passwords_match_regardless_of_unicode_normalization() {
        let stored_hash = hasher()
            .hash("Gr\u{fc}ne Tinte", &Seed::from_bytes([1; 32]))
            .expect("hashing succeeds");
        assert!(
            stored_hash.starts_with("$argon2id$v=19$m=19456,t=2,p=1$"),
            "the hash format or parameters changed: {stored_hash}"
        );
        assert_eq!(
            check("Gru\u{308}ne Tinte", Some(&stored_hash)),
            PasswordCheck::Correct
        );
        assert_eq!(check("Grune Tinte", Some(&stored_hash)), PasswordCheck::Wrong);
    }

    #[test]
    fn a_weaker_hash_still_verifies_and_needs_a_rehash() {
        // Generated with the reference implementation:
        // echo -n password | argon2 somesalt -i -t 2 -m 12 -p 1 -e
        let stored_hash =
            "$argon2i$v=19$m=4096,t=2,p=1$c29tZXNhbHQ$QuwEJiXx4wjwzsNqZTfeDSW7nqhXbjXKyrVnp8/gBxw";
        assert_eq!(
            check("password", Some(stored_hash)),
            PasswordCheck::CorrectNeedsRehash
        );
        assert_eq!(check("Password", Some(stored_hash)), PasswordCheck::Wrong);
    }

    #[test]
    fn unknown_users_malformed_hashes_and_oversized_passwords_are_rejected() {
        assert_eq!(check("", None), PasswordCheck::Wrong);
        let error = hasher()
            .check("a", Some("$argon2id$nonsense"))
            .expect_err("the hash is malformed");
        assert_eq!(error.code(), "IDN-0005");
        let oversized = "a".repeat(PASSWORD_BYTES_MAX + 1);
        let error = hasher()
            .hash(&oversized, &Seed::random())
            .expect_err("the password is too long");
        assert!(
            matches!(
                error,
                IdentityError::InvalidSetting {
                    field: "password",
                    ..
                }
            ),
            "{error}"
        );
    }
}
