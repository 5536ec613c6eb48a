//! Actors: human users and service accounts.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The name of a role: lower-case letters, digits and `_`.
pub type RoleName = String;

/// Whether an actor is a human user or a service account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ActorKind {
    /// A human user, who logs in.
    Person,
    /// A service account, which authenticates with keys or a certificate.
    Program,
}

/// A user or service account. Actors are never removed, because the journal keeps referring to them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Actor {
    /// Identifies the actor in journaled commands. Starts at 1.
    pub number: u64,
    /// A unique name that is never reused.
    pub name: String,
    /// Human user or service account.
    pub kind: ActorKind,
    /// The roles that determine the actor's permissions.
    pub roles: BTreeSet<RoleName>,
    /// Attributes that policies can refer to, such as a department or a limit.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub attributes: BTreeMap<String, String>,
    /// The actor's credentials, keyed by credential kind.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub credentials: BTreeMap<String, Credential>,
    /// A disabled actor cannot authenticate.
    #[serde(default)]
    pub is_disabled: bool,
    /// The creation time, in nanoseconds since the Unix epoch.
    pub created: u64,
    /// Increases with every change to this actor.
    pub revision: u64,
}

impl Actor {
    /// Whether the user has the role `administrator`, disabled or not.
    #[must_use]
    pub fn is_administrator(&self) -> bool {
        self.roles.contains(crate::ADMINISTRATOR)
    }
}

/// Whether a user can have this name.
#[must_use]
pub fn is_valid_user_name(name: &str) -> bool {
    let is_allowed =
        |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"._-@+".contains(&byte);
    (1..=64).contains(&name.len()) && name.bytes().all(is_allowed)
}

/// Whether a role can have this name.
#[must_use]
pub fn is_valid_role_name(name: &str) -> bool {
    !name.is_empty()
        && name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

/// A password verifier, the encrypted secret of a second factor, or a passkey.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Credential {
    /// The credential, in a format defined by the code that verifies it.
    pub value: String,
    /// Whether this is a primary credential: sufficient to log in, apart from a second factor.
    pub proves_alone: bool,
}
