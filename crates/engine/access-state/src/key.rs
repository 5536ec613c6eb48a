//! API keys and login sessions: the stored records of secrets that clients present with every request.

use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// An API key or a session. The secret is shown once at creation and is never stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Key {
    /// The public id, used to look up and revoke the key.
    pub id: String,
    /// The owner's actor number.
    pub actor: u64,
    /// The keyed hash used to verify the secret.
    pub verifier: KeyVerifier,
    /// The creation time, in nanoseconds since the Unix epoch.
    pub made: u64,
    /// The expiry time, in nanoseconds since the Unix epoch. By default the key never expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ends: Option<u64>,
    /// Restricts the key to these permissions. `None` grants all of the owner's permissions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scope: Option<BTreeSet<String>>,
    /// The owner's description of the key's purpose.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub note: String,
    /// Login details, present only for a session.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session: Option<Session>,
}

impl Key {
    /// Creates a non-expiring key with all of its owner's permissions. The owner and creation time are set
    /// when the key is added.
    #[must_use]
    pub fn new(id: String, verifier: KeyVerifier) -> Self {
        Self {
            id,
            actor: 0,
            verifier,
            made: 0,
            ends: None,
            scope: None,
            note: String::new(),
            session: None,
        }
    }

    /// Whether this is an API key, as opposed to a session, and never expires.
    pub(crate) fn is_permanent(&self) -> bool {
        self.ends.is_none() && self.session.is_none()
    }
}

/// A keyed hash of a key's secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeyVerifier {
    /// The id of the data key used to compute the hash.
    pub data_key: u32,
    /// The hash, in hexadecimal.
    pub mac: String,
}

/// How a user logged in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Session {
    /// The authentication factors that the user presented.
    pub factors: BTreeSet<String>,
    /// When the user last presented a second factor, in nanoseconds since the Unix epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub second_factor: Option<u64>,
    /// The network that the login came from: an IPv4 address (`192.0.2.7`) or an IPv6 /64 prefix
    /// (`2001:db8:0:1::/64`).
    pub network: String,
}
