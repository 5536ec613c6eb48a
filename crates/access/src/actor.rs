//! People and programs.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The name of a role: lower-case letters, digits and `_`.
pub type RoleName = String;

/// What kind of user somebody is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ActorKind {
    /// Logs in.
    Person,
    /// Has keys or a certificate.
    Program,
}

/// Somebody who may be known to the ledger. Never removed: the journal goes on naming them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Actor {
    /// What commands in the journal are signed with; from 1.
    pub number: u64,
    /// Unique for ever.
    pub name: String,
    /// Person or program.
    pub kind: ActorKind,
    /// What they may do follows from these.
    pub roles: BTreeSet<RoleName>,
    /// What policies may ask for, such as a department or a limit.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub attributes: BTreeMap<String, String>,
    /// By what they prove who they are, by kind.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub credentials: BTreeMap<String, Credential>,
    /// Gets in no more.
    #[serde(default)]
    pub is_disabled: bool,
    /// When they came, in nanoseconds since the epoch.
    pub created: u64,
    /// Rises with every change of this entry.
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
pub fn is_user_name(name: &str) -> bool {
    let is_allowed =
        |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"._-@+".contains(&byte);
    (1..=64).contains(&name.len()) && name.bytes().all(is_allowed)
}

/// Whether a role can have this name.
#[must_use]
pub fn is_role_name(name: &str) -> bool {
    !name.is_empty()
        && name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

/// A password's verifier, the sealed secret of a second factor, a passkey.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Credential {
    /// In the form of whoever checks it.
    pub value: String,
    /// Whether somebody can log in by it without being asked for anything more than a second factor.
    pub proves_alone: bool,
}
