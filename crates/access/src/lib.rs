//! Who may use the ledger (pure): people and programs, their roles, keys and sessions, and the policies.
//!
//! Owns: what is known of everybody, what a change may do, and who may make it. Must not: check a password or a key, evaluate a
//! policy, read clocks, do I/O. Secrets come here as keyed hashes or sealed.
//! Invariant: from the first administrator on nobody anonymous changes anything, and an administrator with a way in always remains.

#![deny(missing_docs)]

mod actor;
mod apply;
mod change;
mod key;
mod link;
mod result;
mod saved;

pub use actor::{Actor, ActorKind, Credential, RoleName, is_role_name, is_user_name};
pub use change::{Change, Command, PROBE, first_administrator};
pub use key::{Key, KeyVerifier, Session};
pub use link::{is_link, link_url};
pub use result::ChangeResult;
pub use saved::RestoreError;

use ledger::{ActorId, TimestampNs};
use rpds::{RedBlackTreeMapSync as Map, RedBlackTreeSetSync as Set};
use std::sync::Arc;

/// The role that may do everything that no policy forbids.
pub const ADMINISTRATOR: &str = "administrator";
/// The role that decides who may do what, and touches no money.
pub const SECURITY_OFFICER: &str = "security_officer";

/// Everybody and their rights, as they stand after some block. Cheap to clone: what did not change is shared.
#[derive(Clone, Debug, Default)]
pub struct Access {
    revision: u64,
    is_closed: bool,
    actors: Map<u64, Arc<Actor>>,
    by_name: Map<String, u64>,
    /// Users by issuer URL and subject.
    by_link: Map<(String, String), u64>,
    keys: Map<String, Arc<Key>>,
    /// What ends by itself, the first first.
    ends: Set<(u64, String)>,
    policies: Arc<str>,
    settings: Map<String, Arc<str>>,
}

impl Access {
    /// Rises with every change.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Whether only those get in who say who they are. Once true it stays so.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// The same for whoever asks, as if there were an administrator already.
    #[must_use]
    pub fn closed(&self) -> Self {
        Self {
            is_closed: true,
            ..self.clone()
        }
    }

    /// Whether that is somebody who may send commands at all; everybody may until the first administrator exists.
    #[must_use]
    pub fn admits(&self, actor: ActorId) -> bool {
        !self.is_closed || self.actor(actor).is_some_and(|actor| !actor.is_disabled)
    }

    /// By number.
    #[must_use]
    pub fn actor(&self, actor: ActorId) -> Option<&Arc<Actor>> {
        self.actors.get(&u64::try_from(actor.0).ok()?)
    }

    /// By name.
    #[must_use]
    pub fn named(&self, name: &str) -> Option<&Arc<Actor>> {
        self.actors.get(self.by_name.get(name)?)
    }

    /// Everybody there ever was, in the order in which they came.
    pub fn actors(&self) -> impl Iterator<Item = &Arc<Actor>> {
        self.actors.values()
    }

    /// A key or session by its public part.
    #[must_use]
    pub fn key(&self, id: &str) -> Option<&Arc<Key>> {
        self.keys.get(id)
    }

    /// All keys and sessions that have not ended, by id.
    pub fn keys(&self) -> impl Iterator<Item = &Arc<Key>> {
        self.keys.values()
    }

    /// The keys, invitations and sessions of one user.
    pub fn keys_of(&self, user: &Actor) -> impl Iterator<Item = &Arc<Key>> {
        self.keys.values().filter(|key| key.actor == user.number)
    }

    /// When [`first_administrator`] enabled authentication. `None` if it is disabled, or was enabled in another way.
    #[must_use]
    pub fn authenticated_since(&self) -> Option<TimestampNs> {
        // No other command creates two users, so no other two share their time of creation.
        let probe = self.named(PROBE)?;
        let administrator = self.actors.get(&(probe.number - 1))?;
        (administrator.created == probe.created).then_some(TimestampNs(probe.created))
    }

    /// The policies that somebody has written, beside those of the roles; empty at first.
    #[must_use]
    pub fn policies(&self) -> &Arc<str> {
        &self.policies
    }

    /// A setting of access, such as an issuer of tokens, as it was given.
    #[must_use]
    pub fn setting(&self, name: &str) -> Option<&Arc<str>> {
        self.settings.get(name)
    }

    /// The settings whose names begin with `prefix`, by the rest of their names.
    pub fn settings_under<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a Arc<str>)> {
        let from = self.settings.range(prefix.to_owned()..);
        from.map_while(move |(name, value)| Some((name.strip_prefix(prefix)?, value)))
    }

    /// Whether an administrator would still get in: enabled, and with a key without an end or a credential.
    fn has_administrator(&self) -> bool {
        let lasting = |actor: &Actor| {
            let has_key = |key: &Arc<Key>| key.actor == actor.number && key.lasts();
            actor.credentials.values().any(|it| it.proves_alone) || self.keys.values().any(has_key)
        };
        let mut administrators = self
            .actors
            .values()
            .filter(|it| it.roles.contains(ADMINISTRATOR) && !it.is_disabled);
        administrators.any(|actor| lasting(actor))
    }

    /// Whether somebody may change the rights of others.
    #[must_use]
    pub fn manages(&self, actor: ActorId) -> bool {
        let may = |actor: &Arc<Actor>| {
            !actor.is_disabled
                && (actor.roles.contains(ADMINISTRATOR) || actor.roles.contains(SECURITY_OFFICER))
        };
        !self.is_closed || self.actor(actor).is_some_and(may)
    }

    /// Whether a key gets anybody in at that time.
    #[must_use]
    pub fn is_valid(&self, key: &Key, now: TimestampNs) -> bool {
        key.ends.is_none_or(|end| now.0 < end)
            && self
                .actors
                .get(&key.actor)
                .is_some_and(|actor| !actor.is_disabled)
    }
}
