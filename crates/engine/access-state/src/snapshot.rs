//! The snapshot encoding of the access control state. It is plain JSON so that other tools can read it.

use crate::{Access, Actor, Key};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The bytes are not valid output of [`Access::encode`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestoreError;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct AccessSnapshot {
    revision: u64,
    /// Whether authentication is required. The name is part of the stored format.
    is_closed: bool,
    policies: String,
    settings: BTreeMap<String, String>,
    actors: Vec<Actor>,
    keys: Vec<Key>,
}

impl Access {
    /// Serializes the complete state.
    ///
    /// # Panics
    /// Never: every field can be serialized to JSON.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let to_owned_pair = |(name, value): (&String, &Arc<str>)| (name.clone(), value.to_string());
        let snapshot = AccessSnapshot {
            revision: self.revision,
            is_closed: self.requires_authentication,
            policies: self.policies.to_string(),
            settings: self.settings.iter().map(to_owned_pair).collect(),
            actors: self.actors.values().map(|it| Actor::clone(it)).collect(),
            keys: self.keys.values().map(|it| Key::clone(it)).collect(),
        };
        serde_json::to_vec(&snapshot).expect("strings and numbers always serialize to JSON")
    }

    /// Parses the output of [`Access::encode`].
    ///
    /// # Errors
    /// [`RestoreError`] if the bytes cannot be parsed.
    pub fn decode(bytes: &[u8]) -> Result<Self, RestoreError> {
        let snapshot: AccessSnapshot = serde_json::from_slice(bytes).map_err(|_| RestoreError)?;
        let mut access = Self {
            revision: snapshot.revision,
            requires_authentication: snapshot.is_closed,
            policies: snapshot.policies.into(),
            ..Self::default()
        };
        for (name, value) in snapshot.settings {
            access.settings.insert_mut(name, value.into());
        }
        for actor in snapshot.actors {
            access
                .numbers_by_name
                .insert_mut(actor.name.clone(), actor.number);
            access.put_actor(actor);
        }
        for key in snapshot.keys {
            access.put_key(key);
        }
        Ok(access)
    }
}
