//! Prevents a security officer from becoming an administrator through a user whom they provisioned. Performs
//! no I/O.
//!
//! An officer may have kept any key or invitation that they issued, and may control any link that they made
//! or that is at an issuer which they configured. When such a user becomes an administrator, the same commit
//! revokes their credentials.

use super::revoke;
use crate::login::{IssuerSetting, stored_issuers};
use access_state::{ADMINISTRATOR, Access, Actor, Change};
use ledger::ActorId;
use std::collections::BTreeSet;

/// A setting with this prefix and a user's name records that a manager who is not an administrator gave them
/// a credential.
const PROVISIONED_PREFIX: &str = "provisioned_by_officer.";

fn provisioned_marker(user: &Actor) -> String {
    format!("{PROVISIONED_PREFIX}{}", user.name)
}

/// Records who gives a user a key, an invitation or a link, if that matters for a later promotion.
pub(super) fn record_provisioner(manager: &Actor, user: &Actor) -> Option<Change> {
    (!manager.is_administrator() && manager.number != user.number).then(|| Change::Set {
        name: provisioned_marker(user),
        value: Some(String::new()),
    })
}

/// The changes that must precede giving a user these roles. The link at `promoting_issuer`, a URL, stays:
/// that issuer grants the role to its subject.
pub(crate) fn revocations(
    access: &Access,
    user: &Actor,
    roles: &BTreeSet<String>,
    promoting_issuer: Option<&str>,
) -> Vec<Change> {
    if user.is_administrator() || !roles.contains(ADMINISTRATOR) {
        return Vec::new();
    }
    let is_set_by_officer = |setting: &IssuerSetting| {
        let author = access.actor(ActorId(setting.set_by.into()));
        author.is_some_and(|author| !author.is_administrator())
    };
    let issuers = stored_issuers(access).filter_map(|(_, text)| IssuerSetting::from_json(text).ok());
    let has_link_at_officers_issuer = issuers
        .filter(is_set_by_officer)
        .any(|setting| user.links().any(|(url, _)| url == setting.issuer.url));
    if access.setting(&provisioned_marker(user)).is_none() && !has_link_at_officers_issuer {
        return Vec::new();
    }
    let removed = user
        .credentials
        .keys()
        .filter(|kind| access_state::link_issuer_url(kind).is_none_or(|url| Some(url) != promoting_issuer));
    let removed = removed.map(|kind| Change::SetCredential {
        name: user.name.clone(),
        revision: None,
        kind: kind.clone(),
        credential: None,
    });
    let markers = [
        Change::mark_linked_explicitly(&user.name),
        Change::Set {
            name: provisioned_marker(user),
            value: None,
        },
    ];
    access
        .keys_of(user)
        .map(revoke)
        .chain(removed)
        .chain(markers)
        .collect()
}
