//! Randomness passed as an argument: an operation derives all its random values from one seed.

use aws_lc_rs::{hmac, rand};
use std::fmt;

/// 32 random bytes for one operation. Reusing a seed produces the same secrets again.
pub struct Seed([u8; 32]);

impl Seed {
    /// Creates a seed from the operating system's random number generator.
    ///
    /// # Panics
    /// If the generator is unavailable, which can happen only early during boot.
    #[must_use]
    pub fn random() -> Self {
        let mut bytes = [0; 32];
        rand::fill(&mut bytes).expect("the system has a source of randomness");
        Self(bytes)
    }

    /// Creates a fixed seed, for tests.
    #[must_use]
    pub fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// Derives up to 32 bytes. Different purposes yield independent bytes.
    pub(crate) fn derive_bytes<const N: usize>(&self, purpose: &str) -> [u8; N] {
        const { assert!(N <= 32) };
        let derived = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &self.0), purpose.as_bytes());
        let mut bytes = [0; N];
        bytes.copy_from_slice(&derived.as_ref()[..N]);
        bytes
    }
}

impl fmt::Debug for Seed {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Seed(…)")
    }
}
