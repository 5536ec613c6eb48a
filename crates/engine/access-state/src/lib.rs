//! The access control state machine: users and service accounts, their roles, keys and sessions, and the
//! policies.
//!
//! This crate stores that state and decides which changes are valid and who may make them. Once the first
//! administrator exists, anonymous changes are rejected and at least one administrator can always log in.
//!
//! It must not verify passwords or keys, evaluate policies, read clocks or perform I/O. Secrets arrive as
//! keyed hashes or ciphertext.
//!
//! # File map
//!
//! - Users, service accounts and roles: `actor.rs`. Keys and sessions: `key.rs`.
//! - Links to identity providers: `link.rs`.
//! - The commands: `change.rs`. Their validation: `apply.rs`.

#![deny(missing_docs)]

mod actor;
mod apply;
mod change;
mod key;
mod link;
mod probe;
mod reservation;
mod result;
mod snapshot;

pub use actor::{Actor, ActorKind, Credential, RoleName, is_valid_role_name, is_valid_user_name};
pub use change::{Change, Command, PROBE, first_administrator_changes};
pub use key::{Key, KeyVerifier, Session};
pub use link::{is_link_kind, link_issuer_url};
pub use probe::{PROBE_LEDGER, is_probe_account, is_probe_transfer, probe_accounts, probe_transfer_id};
pub use result::ChangeResult;
pub use snapshot::RestoreError;

use ledger::{ActorId, TimestampNs};
use rpds::{RedBlackTreeMapSync as Map, RedBlackTreeSetSync as Set};
use std::sync::Arc;

/// The role that may do everything that no policy forbids.
pub const ADMINISTRATOR: &str = "administrator";
/// The role that manages permissions but cannot move money.
pub const SECURITY_OFFICER: &str = "security_officer";
/// The prefix of the settings that each hold a token issuer, followed by its name.
pub const ISSUER_SETTING_PREFIX: &str = "issuer.";

/// The access control state as of some block. Cheap to clone, because unchanged data is shared.
#[derive(Clone, Debug, Default)]
pub struct Access {
    revision: u64,
    requires_authentication: bool,
    actors: Map<u64, Arc<Actor>>,
    numbers_by_name: Map<String, u64>,
    /// Actor numbers by identity provider account (issuer URL and subject).
    numbers_by_link: Map<(String, String), u64>,
    keys: Map<String, Arc<Key>>,
    /// Expiry times and ids of the keys that expire, earliest first.
    key_expiries: Set<(u64, String)>,
    policies: Arc<str>,
    settings: Map<String, Arc<str>>,
}

impl Access {
    /// Increases with every applied command.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Whether authentication is enabled. Once enabled, it cannot be disabled.
    #[must_use]
    pub fn requires_authentication(&self) -> bool {
        self.requires_authentication
    }

    /// Returns a copy that requires authentication, as if an administrator already existed.
    #[must_use]
    pub fn with_authentication_required(&self) -> Self {
        Self {
            requires_authentication: true,
            ..self.clone()
        }
    }

    /// Whether the actor may send commands at all. Anyone may until the first administrator exists.
    #[must_use]
    pub fn is_actor_allowed(&self, actor: ActorId) -> bool {
        !self.requires_authentication || self.actor(actor).is_some_and(|actor| !actor.is_disabled)
    }

    /// Looks up an actor by number.
    #[must_use]
    pub fn actor(&self, actor: ActorId) -> Option<&Arc<Actor>> {
        self.actors.get(&u64::try_from(actor.0).ok()?)
    }

    /// Looks up an actor by name.
    #[must_use]
    pub fn actor_by_name(&self, name: &str) -> Option<&Arc<Actor>> {
        self.actors.get(self.numbers_by_name.get(name)?)
    }

    /// All actors, including disabled ones, in creation order.
    pub fn actors(&self) -> impl Iterator<Item = &Arc<Actor>> {
        self.actors.values()
    }

    /// Looks up a key or session by its public id.
    #[must_use]
    pub fn key(&self, id: &str) -> Option<&Arc<Key>> {
        self.keys.get(id)
    }

    /// All stored keys and sessions, ordered by id. Expired ones remain until a later change removes them.
    pub fn keys(&self) -> impl Iterator<Item = &Arc<Key>> {
        self.keys.values()
    }

    /// The keys, invitations and sessions of one user.
    pub fn keys_of(&self, user: &Actor) -> impl Iterator<Item = &Arc<Key>> {
        self.keys.values().filter(|key| key.actor == user.number)
    }

    /// When [`first_administrator_changes`] enabled authentication. `None` if it is disabled, or was enabled in
    /// another way.
    #[must_use]
    pub fn authentication_enabled_at(&self) -> Option<TimestampNs> {
        // Enabling authentication creates the administrator and then the probe account in one command, so both
        // get its timestamp. No other command creates two users, so a user named `probe` that was added
        // separately never has the creation time of the user before it.
        let probe = self.actor_by_name(PROBE)?;
        let administrator = self.actors.get(&(probe.number - 1))?;
        (administrator.created == probe.created).then_some(TimestampNs(probe.created))
    }

    /// The custom policies, which apply in addition to those of the roles. Initially empty.
    #[must_use]
    pub fn policies(&self) -> &Arc<str> {
        &self.policies
    }

    /// Returns the stored value of an access setting, such as a token issuer.
    #[must_use]
    pub fn setting(&self, name: &str) -> Option<&Arc<str>> {
        self.settings.get(name)
    }

    /// Yields the settings whose names start with `prefix`, with the prefix removed.
    pub fn settings_with_prefix<'a>(
        &'a self,
        prefix: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a Arc<str>)> {
        let from_prefix = self.settings.range(prefix.to_owned()..);
        from_prefix.map_while(move |(name, value)| Some((name.strip_prefix(prefix)?, value)))
    }

    /// Whether an enabled administrator can log in, with either a non-expiring key or a primary credential.
    fn has_usable_administrator(&self) -> bool {
        let can_log_in = |actor: &Actor| {
            let has_key = |key: &Arc<Key>| key.actor == actor.number && key.is_permanent();
            actor.credentials.values().any(|it| it.proves_alone) || self.keys.values().any(has_key)
        };
        let mut administrators = self
            .actors
            .values()
            .filter(|it| it.roles.contains(ADMINISTRATOR) && !it.is_disabled);
        administrators.any(|actor| can_log_in(actor))
    }

    /// Whether the actor may change other actors' permissions.
    #[must_use]
    pub fn can_manage_access(&self, actor: ActorId) -> bool {
        let is_manager = |actor: &Arc<Actor>| {
            !actor.is_disabled
                && (actor.roles.contains(ADMINISTRATOR) || actor.roles.contains(SECURITY_OFFICER))
        };
        !self.requires_authentication || self.actor(actor).is_some_and(is_manager)
    }

    /// Whether the key is unexpired at `now` and its owner is enabled.
    #[must_use]
    pub fn is_key_valid(&self, key: &Key, now: TimestampNs) -> bool {
        key.ends.is_none_or(|end| now.0 < end)
            && self
                .actors
                .get(&key.actor)
                .is_some_and(|actor| !actor.is_disabled)
    }
}
