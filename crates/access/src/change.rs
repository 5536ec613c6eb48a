//! What can be changed. Part of the disk format: entries of the journal hold a command as JSON, fields in this order.

use crate::{ADMINISTRATOR, Access, ActorKind, Credential, Key, KeyVerifier, RoleName};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Changes that are made together or not at all.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Command {
    /// Who asks, by number; 0 is nobody, as long as the door is open.
    pub actor: u64,
    /// In order.
    pub changes: Vec<Change>,
}

/// One change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Change {
    /// Somebody new.
    AddActor {
        /// Unique for ever.
        name: String,
        /// Person or program.
        kind: ActorKind,
        /// What they may do.
        roles: BTreeSet<RoleName>,
        /// What policies may ask for.
        attributes: BTreeMap<String, String>,
    },
    /// What is given takes the place of what was; the rest stays.
    ChangeActor {
        /// Who.
        name: String,
        /// Refused as stale when the entry has another revision.
        revision: Option<u64>,
        /// What they may do.
        roles: Option<BTreeSet<RoleName>>,
        /// What policies may ask for.
        attributes: Option<BTreeMap<String, String>>,
        /// Whether they are kept out. Their keys and sessions end with it.
        is_disabled: Option<bool>,
    },
    /// A new password, second factor or passkey in place of the one before; none takes it away.
    SetCredential {
        /// Whose.
        name: String,
        /// Refused as stale when the entry has another revision.
        revision: Option<u64>,
        /// Such as `password` or `totp`.
        kind: String,
        /// As it is kept.
        credential: Option<Credential>,
    },
    /// A key of a program, or the session of a person who logged in.
    AddKey {
        /// Whose, by name.
        name: String,
        /// The key; its `actor` and `made` are filled in.
        key: Key,
    },
    /// A key or session ends, at once or at a later time.
    EndKey {
        /// Its public part.
        id: String,
        /// In nanoseconds since the epoch; 0: at once.
        at: u64,
    },
    /// Policies in place of those before.
    SetPolicies {
        /// Refused as stale when these are not the ones in force.
        instead_of: Option<String>,
        /// As written.
        text: String,
    },
    /// A setting of access in place of the one before; none takes it away.
    Set {
        /// Which.
        name: String,
        /// As written.
        value: Option<String>,
    },
}

/// The program that looks whether the ledger works, on whose account its transfers are.
pub const PROBE: &str = "probe";

/// What makes the first administrator, with a key, and so closes the door. The probe, which has no key and no rights of its own, goes on.
#[must_use]
pub fn first_administrator(access: &Access, name: String, id: String, verifier: KeyVerifier) -> Vec<Change> {
    let key = Key {
        note: "first key".to_owned(),
        ..Key::new(id, verifier)
    };
    let administrator = Change::AddActor {
        name: name.clone(),
        kind: ActorKind::Person,
        roles: BTreeSet::from([ADMINISTRATOR.to_owned()]),
        attributes: BTreeMap::new(),
    };
    let has_probe = name == PROBE || access.named(PROBE).is_some();
    let probe = Change::AddActor {
        name: PROBE.to_owned(),
        kind: ActorKind::Program,
        roles: BTreeSet::new(),
        attributes: BTreeMap::new(),
    };
    let mut changes = vec![
        administrator,
        Change::had_credential(&name),
        Change::AddKey { name, key },
    ];
    changes.extend((!has_probe).then_some(probe));
    changes
}

impl Command {
    /// As the journal holds it.
    ///
    /// # Panics
    /// Never: what it is made of has a form in JSON.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("names, numbers and texts have a form in JSON")
    }

    /// Reads what [`Command::encode`] wrote, and nothing else.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let command: Self = serde_json::from_slice(bytes).ok()?;
        (command.encode() == bytes).then_some(command)
    }
}
