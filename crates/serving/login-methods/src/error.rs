//! Error types, with stable `IDN-00xx` codes. The messages are for operators: a client that fails to
//! authenticate learns only that it failed.

use crate::issuer::SignOnError;
use crate::local::PasskeyError;
use std::fmt;

/// A credential is invalid, or could not be verified.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// A configuration value is invalid.
    #[error("IDN-0001: `{field}` {reason}")]
    InvalidSetting {
        /// The configuration key.
        field: &'static str,
        /// Why the value is invalid.
        reason: String,
    },
    /// An issuer is unreachable, or its response violates OpenID Connect. Its cached metadata and keys stay
    /// in use.
    #[error("IDN-0002: request to issuer {issuer} failed: {reason}")]
    IssuerRequest {
        /// The issuer's URL.
        issuer: String,
        /// What went wrong.
        reason: String,
    },
    /// A token is invalid.
    #[error("IDN-0003: token rejected: {0}")]
    Token(TokenError),
    /// The node has no memory or CPU capacity for another concurrent check. The credential was not checked.
    #[error("IDN-0004: too many concurrent logins; try again shortly")]
    Busy,
    /// The single sign-on callback did not authenticate the user.
    #[error("IDN-0006: single sign-on failed: {0}")]
    SignOn(SignOnError),
    /// A passkey registration or login failed.
    #[error("IDN-0007: passkey rejected: {0}")]
    Passkey(#[from] PasskeyError),
    /// A stored value cannot be parsed.
    #[error(transparent)]
    Stored(#[from] StoredValueError),
}

impl IdentityError {
    /// The stable error code.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self {
            Self::InvalidSetting { .. } => "IDN-0001",
            Self::IssuerRequest { .. } => "IDN-0002",
            Self::Token(_) => "IDN-0003",
            Self::Busy => "IDN-0004",
            Self::SignOn(_) => "IDN-0006",
            Self::Passkey(_) => "IDN-0007",
            Self::Stored(_) => "IDN-0005",
        }
    }
}

/// A stored value cannot be parsed: it is corrupt, or a newer version wrote it.
#[derive(Debug, thiserror::Error)]
#[error("IDN-0005: the stored {value_kind} cannot be read: {reason}")]
pub struct StoredValueError {
    value_kind: &'static str,
    reason: String,
}

impl StoredValueError {
    pub(crate) fn new(value_kind: &'static str, reason: impl fmt::Display) -> Self {
        Self {
            value_kind,
            reason: reason.to_string(),
        }
    }
}

/// Why a token was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the error message documents each variant")]
pub enum TokenError {
    #[error("the token is not a well-formed signed JWT")]
    Malformed,
    #[error("the token's issuer is not configured")]
    UnknownIssuer,
    #[error("the token's signing algorithm is not allowed")]
    DisallowedAlgorithm,
    #[error("the token's signing key is not in the issuer's key set")]
    UnknownKey,
    #[error("the token's signature is invalid")]
    InvalidSignature,
    #[error("the token is for another audience")]
    WrongAudience,
    #[error("the token has expired or has no `exp` claim")]
    Expired,
    #[error("the token is not valid yet")]
    NotYetValid,
    #[error("the token has no valid subject")]
    MissingSubject,
    #[error("the token's nonce does not match this login")]
    NonceMismatch,
    #[error("the token has the wrong type (`typ`)")]
    WrongType,
}
