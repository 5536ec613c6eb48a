//! Authorizes, validates and applies access changes. Each command is applied atomically.

use crate::{Access, Actor, Change, ChangeResult, Command, Key};
use ledger::{ActorId, TimestampNs};
use std::sync::Arc;

/// Limit on actors, keys and sessions combined. It is far above a bank's needs, yet keeps snapshots small.
const ENTRIES_MAX: usize = 1_000_000;
/// The maximum number of expired keys removed per command, which is more than a command can add.
const SWEEP_KEYS_MAX: usize = 64;

impl Access {
    /// Applies a command at time `now`. The caller must have authenticated the actor; authorization happens
    /// here.
    pub fn apply(&mut self, now: TimestampNs, command: &Command) -> ChangeResult {
        let mut next = self.clone();
        for change in &command.changes {
            let result = match next.is_change_permitted(command.actor, change) {
                true => next.apply_change(now, change),
                false => ChangeResult::NotAllowed,
            };
            if result != ChangeResult::Done {
                return result;
            }
        }
        let has_administrator = next.has_usable_administrator();
        if next.requires_authentication && !has_administrator {
            return ChangeResult::LastAdministrator;
        }
        next.requires_authentication |= has_administrator;
        next.sweep_expired_keys(now);
        next.revision += 1;
        *self = next;
        ChangeResult::Done
    }

    /// Access managers may make any change. Other actors may change only their own credentials and sessions.
    fn is_change_permitted(&self, actor: u64, change: &Change) -> bool {
        let is_own = |name: &str| self.numbers_by_name.get(name) == Some(&actor);
        let is_enabled = || self.actors.get(&actor).is_some_and(|it| !it.is_disabled);
        let is_self_service = match change {
            Change::SetCredential { name, .. } => is_own(name),
            Change::AddKey { name, key } => is_own(name) && key.session.is_some(),
            Change::EndKey { id, .. } => self.keys.get(id).is_some_and(|key| key.actor == actor),
            _ => false,
        };
        self.can_manage_access(ActorId(actor.into())) || is_self_service && is_enabled()
    }

    fn apply_change(&mut self, now: TimestampNs, change: &Change) -> ChangeResult {
        match change {
            Change::AddActor {
                name,
                kind,
                roles,
                attributes,
            } => self.add_actor(Actor {
                number: self.number_for(name),
                name: name.clone(),
                kind: *kind,
                roles: roles.clone(),
                attributes: attributes.clone(),
                credentials: Default::default(),
                is_disabled: false,
                created: now.0,
                revision: 1,
            }),
            Change::ChangeActor {
                name,
                revision,
                roles,
                attributes,
                is_disabled,
            } => self.edit_actor(name, *revision, |actor| {
                replace_if_some(&mut actor.roles, roles);
                replace_if_some(&mut actor.attributes, attributes);
                replace_if_some(&mut actor.is_disabled, is_disabled);
            }),
            Change::SetCredential {
                name,
                revision,
                kind,
                credential,
            } => self.edit_actor(name, *revision, |actor| {
                match credential {
                    Some(credential) => actor.credentials.insert(kind.clone(), credential.clone()),
                    None => actor.credentials.remove(kind),
                };
            }),
            Change::ResetCredentials { name } => {
                if let Some(actor) = self.actor_by_name(name).cloned() {
                    self.remove_keys_of(&actor);
                }
                // No sign-on may claim the user by name afterwards.
                self.apply_change(now, &Change::mark_linked_explicitly(name));
                self.edit_actor(name, None, |actor| actor.credentials.clear())
            }
            Change::AddKey { name, key } => self.add_key(now, name, key),
            Change::EndKey { id, at } => self.revoke_key(now, id, *at),
            Change::SetPolicies { instead_of, text } => {
                if instead_of.as_ref().is_some_and(|it| **it != *self.policies) {
                    return ChangeResult::Stale;
                }
                self.policies = text.as_str().into();
                ChangeResult::Done
            }
            Change::Set { name, value } => {
                match value {
                    Some(value) => self.settings.insert_mut(name.clone(), value.as_str().into()),
                    None => drop(self.settings.remove_mut(name)),
                }
                ChangeResult::Done
            }
        }
    }

    fn add_actor(&mut self, actor: Actor) -> ChangeResult {
        if !crate::is_valid_user_name(&actor.name) {
            return ChangeResult::BadName;
        }
        if self.numbers_by_name.contains_key(&actor.name) {
            return ChangeResult::NameTaken;
        }
        if self.actors.size() + self.keys.size() >= ENTRIES_MAX {
            return ChangeResult::TooMany;
        }
        self.numbers_by_name.insert_mut(actor.name.clone(), actor.number);
        self.put_actor(actor);
        ChangeResult::Done
    }

    fn edit_actor(
        &mut self,
        name: &str,
        revision: Option<u64>,
        edit: impl FnOnce(&mut Actor),
    ) -> ChangeResult {
        let Some(actor) = self.actor_by_name(name) else {
            return ChangeResult::NoSuchActor;
        };
        if revision.is_some_and(|revision| revision != actor.revision) {
            return ChangeResult::Stale;
        }
        let mut actor = Actor::clone(actor);
        edit(&mut actor);
        actor.revision += 1;
        if actor.is_disabled {
            self.remove_keys_of(&actor);
        }
        self.put_actor(actor);
        ChangeResult::Done
    }

    fn add_key(&mut self, now: TimestampNs, name: &str, key: &Key) -> ChangeResult {
        let Some(owner) = self.actor_by_name(name) else {
            return ChangeResult::NoSuchActor;
        };
        if self.keys.contains_key(&key.id) {
            return ChangeResult::KeyTaken;
        }
        if self.actors.size() + self.keys.size() >= ENTRIES_MAX {
            return ChangeResult::TooMany;
        }
        let key = Key {
            actor: owner.number,
            made: now.0,
            ..key.clone()
        };
        self.put_key(key);
        ChangeResult::Done
    }

    fn revoke_key(&mut self, now: TimestampNs, id: &str, revoke_at: u64) -> ChangeResult {
        let Some(key) = self.keys.get(id) else {
            return ChangeResult::NoSuchKey;
        };
        let mut key = Key::clone(key);
        self.remove_key(id);
        if revoke_at > now.0 {
            // Revocation never extends a key's lifetime.
            key.ends = Some(key.ends.map_or(revoke_at, |end| end.min(revoke_at)));
            self.put_key(key);
        }
        ChangeResult::Done
    }

    pub(crate) fn put_key(&mut self, key: Key) {
        if let Some(end) = key.ends {
            self.key_expiries.insert_mut((end, key.id.clone()));
        }
        self.keys.insert_mut(key.id.clone(), Arc::new(key));
    }

    fn remove_keys_of(&mut self, actor: &Actor) {
        let key_ids: Vec<String> = self.keys_of(actor).map(|key| key.id.clone()).collect();
        key_ids.iter().for_each(|id| self.remove_key(id));
    }

    fn remove_key(&mut self, id: &str) {
        if let Some(end) = self.keys.get(id).and_then(|key| key.ends) {
            self.key_expiries.remove_mut(&(end, id.to_owned()));
        }
        self.keys.remove_mut(id);
    }

    /// Removes a bounded number of expired keys and sessions.
    fn sweep_expired_keys(&mut self, now: TimestampNs) {
        let expired = self
            .key_expiries
            .iter()
            .take_while(|(end, _)| *end <= now.0)
            .take(SWEEP_KEYS_MAX);
        let expired: Vec<String> = expired.map(|(_, id)| id.clone()).collect();
        expired.iter().for_each(|id| self.remove_key(id));
    }
}

fn replace_if_some<T: Clone>(target: &mut T, value: &Option<T>) {
    if let Some(value) = value {
        target.clone_from(value);
    }
}
