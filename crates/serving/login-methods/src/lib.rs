//! Authentication primitives: bearer tokens for service accounts, single sign-on, and passwords, second
//! factors and passkeys for local users.
//!
//! This crate validates credentials and defines their stored text formats. It must not know which users exist
//! or what they may do, hold state other than caches, or read clocks. Randomness is passed in as a [`Seed`].
//!
//! Every version of a stored format remains readable. Each value starts with its version or, like a password
//! hash, names its algorithm.
//!
//! # File map
//!
//! - Bearer tokens, their claims and signing keys, and single sign-on: `issuer/`.
//! - Password hashing: `local/password.rs`. Password strength: `local/weakness.rs`.
//! - Delays after failed logins: `local/attempts.rs`.
//! - Second factors: `local/totp.rs`, `local/recovery.rs`, `local/passkey/`.

#![deny(missing_docs)]

mod concurrency_limiter;
mod error;
pub mod issuer;
pub mod local;
mod mac;
mod seed;
mod stored_format;

pub use error::{IdentityError, StoredValueError, TokenError};
pub use mac::MacKey;
pub use seed::Seed;
