//! Access control commands. The journal stores them as JSON, so field names and order are part of the disk
//! format.

use crate::{ADMINISTRATOR, Access, ActorKind, Credential, Key, KeyVerifier, RoleName};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A list of changes that is applied atomically.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Command {
    /// The sender's actor number. 0 is anonymous, which is allowed only while authentication is disabled.
    pub actor: u64,
    /// The changes, applied in order.
    pub changes: Vec<Change>,
}

/// One change to the access control state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Change {
    /// Creates an actor.
    AddActor {
        /// A unique name that is never reused.
        name: String,
        /// Human user or service account.
        kind: ActorKind,
        /// The actor's roles.
        roles: BTreeSet<RoleName>,
        /// Attributes that policies can refer to.
        attributes: BTreeMap<String, String>,
    },
    /// Updates an actor. Fields that are `None` stay unchanged.
    ChangeActor {
        /// The actor's name.
        name: String,
        /// If set, the change is rejected as stale unless the actor has this revision.
        revision: Option<u64>,
        /// The new roles.
        roles: Option<BTreeSet<RoleName>>,
        /// The new attributes.
        attributes: Option<BTreeMap<String, String>>,
        /// Whether the actor is disabled. Disabling revokes all of the actor's keys and sessions.
        is_disabled: Option<bool>,
    },
    /// Sets, replaces or removes a password, second factor or passkey.
    SetCredential {
        /// The actor's name.
        name: String,
        /// If set, the change is rejected as stale unless the actor has this revision.
        revision: Option<u64>,
        /// The credential kind, such as `password` or `totp`.
        kind: String,
        /// The credential in its stored form, or `None` to remove it.
        credential: Option<Credential>,
    },
    /// Adds an API key or a login session.
    AddKey {
        /// The owner's name.
        name: String,
        /// The key. Its `actor` and `made` fields are overwritten when the change is applied.
        key: Key,
    },
    /// Revokes a key or session, immediately or at a later time.
    EndKey {
        /// The public id of the key or session.
        id: String,
        /// The revocation time in nanoseconds since the Unix epoch, or 0 for immediately.
        at: u64,
    },
    /// Replaces the custom policies.
    SetPolicies {
        /// If set, the change is rejected as stale unless this is the active policy text.
        instead_of: Option<String>,
        /// The new policy text.
        text: String,
    },
    /// Sets, replaces or removes an access setting.
    Set {
        /// The setting's name.
        name: String,
        /// The new value, or `None` to remove the setting.
        value: Option<String>,
    },
    /// Removes all of an actor's credentials, keys and sessions. It needs [`ledger::CONTROLS_SINCE`].
    ResetCredentials {
        /// The actor's name.
        name: String,
    },
}

impl Change {
    /// The name of the actor whom the change is about, if it has one.
    #[must_use]
    pub fn user_name(&self) -> Option<&str> {
        match self {
            Self::AddActor { name, .. }
            | Self::ChangeActor { name, .. }
            | Self::SetCredential { name, .. }
            | Self::AddKey { name, .. }
            | Self::ResetCredentials { name } => Some(name),
            Self::EndKey { .. } | Self::SetPolicies { .. } | Self::Set { .. } => None,
        }
    }
}

/// The name of the health probe's service account. The probe's transfers are attributed to it.
pub const PROBE: &str = "probe";

/// Returns the changes that create the first administrator with a key, which enables authentication. They
/// also create the probe's service account, without keys or roles, so that the probe keeps working.
#[must_use]
pub fn first_administrator_changes(
    access: &Access,
    name: String,
    key_id: String,
    verifier: KeyVerifier,
) -> Vec<Change> {
    let key = Key {
        note: "first key".to_owned(),
        ..Key::new(key_id, verifier)
    };
    let administrator = Change::AddActor {
        name: name.clone(),
        kind: ActorKind::Person,
        roles: BTreeSet::from([ADMINISTRATOR.to_owned()]),
        attributes: BTreeMap::new(),
    };
    let has_probe = name == PROBE || access.actor_by_name(PROBE).is_some();
    let probe = Change::AddActor {
        name: PROBE.to_owned(),
        kind: ActorKind::Program,
        roles: BTreeSet::new(),
        attributes: BTreeMap::new(),
    };
    let mut changes = vec![
        administrator,
        Change::mark_had_credential(&name),
        Change::AddKey { name, key },
    ];
    changes.extend((!has_probe).then_some(probe));
    changes
}

impl Command {
    /// Serializes the command to the JSON stored in the journal.
    ///
    /// # Panics
    /// Never: every field can be serialized to JSON.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("strings and numbers always serialize to JSON")
    }

    /// Parses the output of [`Command::encode`]. Returns `None` for anything else, including non-canonical
    /// JSON.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let command: Self = serde_json::from_slice(bytes).ok()?;
        (command.encode() == bytes).then_some(command)
    }
}
