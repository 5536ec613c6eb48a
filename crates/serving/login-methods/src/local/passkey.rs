//! Passkeys (WebAuthn Level 3): key pairs held by a user's authenticator and bound to this origin. A passkey
//! with user verification counts as two factors; any other is a second factor in addition to a password.
//! Nothing stored here or sent over the network can be reused to log in.
//!
//! This module builds the options for browsers and validates their responses. Attestation is not requested,
//! so any authenticator model is accepted.

mod key;
mod origin;
mod relying_party;
mod response;

pub use relying_party::{PasskeyChallenge, PasskeyUser, PendingPasskey, RelyingParty};
pub use response::PasskeyError;

use crate::{StoredValueError, stored_format};
use data_encoding::BASE64URL_NOPAD;
use key::PublicKey;
use serde::{Deserialize, Serialize};

/// The public part of a passkey.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Passkey {
    /// The credential id, in base64url.
    id: String,
    /// The COSE public key as the authenticator sent it, in base64url.
    key: String,
    /// The signature counter, if the authenticator has one.
    uses: u32,
    /// Whether the passkey can be synced to other devices (backup eligible), as most can.
    is_synced: bool,
    /// Whether the authenticator verified the user at registration.
    is_verified: bool,
    /// When the last challenge that this passkey signed was issued, in nanoseconds since the epoch. Prevents
    /// replay.
    answered: u64,
    /// The transports that the authenticator reported. Browsers expect them back as hints.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    transports: Vec<String>,
}

impl Passkey {
    /// Parses the output of [`Self::to_text`].
    ///
    /// # Errors
    /// [`StoredValueError`].
    pub fn from_text(stored: &str) -> Result<Self, StoredValueError> {
        let passkey: Self = stored_format::read("passkey", stored)?;
        match passkey.public_key() {
            Some(_) => Ok(passkey),
            None => Err(StoredValueError::new("passkey", "the public key is invalid")),
        }
    }

    /// Serializes the passkey for storage.
    #[must_use]
    pub fn to_text(&self) -> String {
        stored_format::write(self)
    }

    /// The credential id.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Whether the passkey can log its user in without a password.
    #[must_use]
    pub fn allows_passwordless_login(&self) -> bool {
        self.is_verified
    }

    fn public_key(&self) -> Option<PublicKey> {
        let key = BASE64URL_NOPAD.decode(self.key.as_bytes()).ok()?;
        PublicKey::read(&mut key.as_slice())
    }
}
