//! Links between users and their accounts at identity providers.
//!
//! A link is stored as a credential whose kind is `sso.` followed by the issuer's URL, and whose value is the
//! subject. Earlier versions keep such credentials without using them, so links need no new format.

use crate::{Access, Actor, Change, Credential};
use std::sync::Arc;

const LINK_KIND_PREFIX: &str = "sso.";
/// A setting with this prefix and a user's name records that they have had a key, which may since have been
/// revoked.
const HAD_CREDENTIAL_PREFIX: &str = "had_credential.";
/// A setting with this prefix and a user's name records that an access manager has set or removed one of
/// their links.
const LINKED_EXPLICITLY_PREFIX: &str = "linked_explicitly.";

/// Whether a credential of this kind is a link.
#[must_use]
pub fn is_link_kind(kind: &str) -> bool {
    kind.starts_with(LINK_KIND_PREFIX)
}

/// The issuer's URL, if a credential of this kind is a link.
#[must_use]
pub fn link_issuer_url(kind: &str) -> Option<&str> {
    kind.strip_prefix(LINK_KIND_PREFIX)
}

impl Actor {
    /// The user's links, as the issuer's URL and the subject.
    pub fn links(&self) -> impl Iterator<Item = (&str, &str)> {
        let credentials = self.credentials.iter();
        credentials.filter_map(|(kind, stored)| Some((link_issuer_url(kind)?, stored.value.as_str())))
    }
}

impl Change {
    /// Links a user to a subject at an issuer, or removes the link.
    #[must_use]
    pub fn set_link(name: &str, issuer_url: &str, subject: Option<&str>) -> Self {
        Self::SetCredential {
            name: name.to_owned(),
            revision: None,
            kind: format!("{LINK_KIND_PREFIX}{issuer_url}"),
            credential: subject.map(|subject| Credential {
                value: subject.to_owned(),
                proves_alone: false,
            }),
        }
    }

    /// Records for [`Access::has_had_credential`] that a user has a key.
    #[must_use]
    pub fn mark_had_credential(name: &str) -> Self {
        Self::Set {
            name: format!("{HAD_CREDENTIAL_PREFIX}{name}"),
            value: Some(String::new()),
        }
    }

    /// Records for [`Access::has_had_link`] that a manager has set or removed one of the user's links.
    #[must_use]
    pub fn mark_linked_explicitly(name: &str) -> Self {
        Self::Set {
            name: format!("{LINKED_EXPLICITLY_PREFIX}{name}"),
            value: Some(String::new()),
        }
    }

    /// Whether this change can only have been written by a version that supports links.
    #[must_use]
    pub fn implies_link_support(&self) -> bool {
        match self {
            Self::SetCredential { kind, .. } => is_link_kind(kind),
            Self::Set { name, .. } => name.starts_with(HAD_CREDENTIAL_PREFIX),
            _ => false,
        }
    }
}

impl Access {
    /// The user who is linked to this subject at this issuer.
    #[must_use]
    pub fn actor_by_link(&self, issuer_url: &str, subject: &str) -> Option<&Arc<Actor>> {
        let number = self
            .numbers_by_link
            .get(&(issuer_url.to_owned(), subject.to_owned()))?;
        self.actors.get(number)
    }

    /// Whether the user has a link, or a manager has removed one. Nobody can claim such a user by name.
    #[must_use]
    pub fn has_had_link(&self, user: &Actor) -> bool {
        user.links().next().is_some()
            || self
                .settings
                .contains_key(&format!("{LINKED_EXPLICITLY_PREFIX}{}", user.name))
    }

    /// Whether the user has or had a password, a passkey, a link, a key or an invitation. Sessions do not
    /// count.
    #[must_use]
    pub fn has_had_credential(&self, user: &Actor) -> bool {
        let marker = format!("{HAD_CREDENTIAL_PREFIX}{}", user.name);
        !user.credentials.is_empty()
            || self.settings.contains_key(&marker)
            || self.has_had_link(user)
            || self.keys_of(user).any(|key| key.session.is_none())
    }

    /// Stores a user and updates the link index.
    pub(crate) fn put_actor(&mut self, actor: Actor) {
        let index_key = |(issuer, subject): (&str, &str)| (issuer.to_owned(), subject.to_owned());
        for link in self
            .actors
            .get(&actor.number)
            .into_iter()
            .flat_map(|old| old.links())
        {
            self.numbers_by_link.remove_mut(&index_key(link));
        }
        for link in actor.links() {
            self.numbers_by_link.insert_mut(index_key(link), actor.number);
        }
        self.actors.insert_mut(actor.number, Arc::new(actor));
    }
}
