//! Determines which later access changes a restored ledger must keep. This module does no I/O.
//!
//! A restore undoes grants, because an intruder's changes may be the reason for it. It does not undo
//! revocations. The exceptions are later administrators and approvers, who are added if too few would be left otherwise.
//!
//! An attribute or an issuer's setting can grant as well as revoke. If one has changed, its user is disabled or its issuer removed.

use access_state::{Access, Actor, Change, ChangeResult, Command, ISSUER_SETTING_PREFIX, PROBE};
use ledger::TimestampNs;
use std::collections::BTreeSet;

/// What a restored ledger takes over from the discarded part of its history.
#[derive(Debug, Default)]
pub struct Revocations {
    /// The command to append to the restored journal. It is known to succeed.
    pub command: Option<Command>,
    /// Differences that a person has to review.
    pub warnings: Vec<String>,
    /// The names of all revocations, including those that were left out.
    pub restrictions: BTreeSet<String>,
    /// The grants that are undone.
    pub undone: Vec<String>,
}

/// What else the command must do.
#[derive(Debug, Default)]
pub struct RevocationOptions {
    /// Changes to make first.
    pub first_changes: Vec<Change>,
    /// The restrictions that the operator leaves out.
    pub left_out: BTreeSet<String>,
    /// Whether approval will be on.
    pub needs_approvers: bool,
}

/// The later users who keep what they were granted.
#[derive(Clone, Copy)]
struct LaterGrants {
    administrators: bool,
    approvers: bool,
}

/// Approval needs this many people.
const APPROVERS_MIN: usize = 2;

/// Compares the access state at the restore target with the `latest` one.
///
/// # Errors
/// Returns the result with which the restored state rejects the changes.
pub fn revocations(
    restored: &Access,
    latest: &Access,
    options: &RevocationOptions,
    now: TimestampNs,
) -> Result<Revocations, ChangeResult> {
    let mut warnings = review_warnings(restored, latest);
    // The journal has no system actor for such changes, so they carry the name of an administrator.
    let author = restored
        .actors()
        .find(|user| restored.requires_authentication() && is_active_administrator(user));
    if !latest.requires_authentication() {
        return Ok(Revocations {
            undone: undone_grants(restored, latest, now),
            ..Revocations::default()
        });
    }
    let changes_with = |grants: LaterGrants| {
        let mut changes = [options.first_changes.clone(), setting_changes(restored, latest)].concat();
        // The author goes last, because they may lose the right to make further changes.
        let is_author = |user: &&std::sync::Arc<Actor>| author.is_some_and(|it| it.name == user.name);
        let (authors, others): (Vec<_>, Vec<_>) = latest.actors().partition(is_author);
        for user in others.into_iter().chain(authors) {
            let keeps_later_grants = grants.administrators && is_active_administrator(user)
                || grants.approvers && can_approve(user)
                || author.is_none() && user.name == PROBE;
            changes.extend(
                UserChanges {
                    restored,
                    latest,
                    user,
                    keeps_later_grants,
                }
                .changes(now),
            );
        }
        changes
    };
    let attempt = |grants: LaterGrants| {
        let mut changes = changes_with(grants);
        changes.retain(|it| restriction_name(it).is_none_or(|name| !options.left_out.contains(&name)));
        let command = Command {
            actor: author.map_or(0, |it| it.number),
            changes,
        };
        let mut result = restored.clone();
        match result.apply(now, &command) {
            ChangeResult::Done => Ok((command, result)),
            refusal => Err(refusal),
        }
    };
    let lacks_approvers = |access: &Access| {
        options.needs_approvers && access.actors().filter(|it| can_approve(it)).count() < APPROVERS_MIN
    };
    let mut grants = LaterGrants {
        administrators: false,
        approvers: false,
    };
    let restrictions = changes_with(grants).iter().filter_map(restriction_name).collect();
    grants.administrators = author.is_none() || attempt(grants).is_err();
    grants.approvers = lacks_approvers(&attempt(grants)?.1);
    let (command, result) = attempt(grants)?;
    warnings.extend(grants.administrators.then(|| ADMINISTRATORS_ADDED.to_owned()));
    warnings.extend(grants.approvers.then(|| {
        if lacks_approvers(&result) {
            TOO_FEW_APPROVERS
        } else {
            APPROVERS_ADDED
        }
        .to_owned()
    }));
    Ok(Revocations {
        command: Some(command).filter(|it| !it.changes.is_empty()),
        warnings,
        restrictions,
        undone: undone_grants(&result, latest, now),
    })
}

const ADMINISTRATORS_ADDED: &str = "no administrator from the restore target could still log in, so the latest administrators and their keys were added";
const APPROVERS_ADDED: &str = "fewer than two approvers from the restore target could still log in, so the latest approvers and their logins were added";
const TOO_FEW_APPROVERS: &str = "approval is on, but fewer than two approvers can log in; add one, or see `shanraq access recover --help`";

fn can_approve(user: &Actor) -> bool {
    controls_state::is_approver(user) && !user.credentials.is_empty()
}

/// The name by which an operator can leave a revocation out.
fn restriction_name(change: &Change) -> Option<String> {
    match change {
        Change::EndKey { id, .. } => Some(format!("key:{id}")),
        Change::Set { name, .. } => name
            .strip_prefix(ISSUER_SETTING_PREFIX)
            .map(|name| format!("issuer:{name}")),
        Change::ChangeActor { name, .. } => Some(format!("user:{name}")),
        Change::SetCredential { name, .. } | Change::ResetCredentials { name } => {
            Some(format!("login:{name}"))
        }
        Change::AddActor { .. } | Change::AddKey { .. } | Change::SetPolicies { .. } => None,
    }
}

/// Describes what `latest` grants and `result` does not.
fn undone_grants(result: &Access, latest: &Access, now: TimestampNs) -> Vec<String> {
    let mut undone = Vec::new();
    for later in latest.actors().filter(|user| !user.is_disabled) {
        let name = &later.name;
        let Some(user) = result.actor_by_name(name) else {
            undone.push(format!("adding the user {name}"));
            continue;
        };
        undone.extend(user.is_disabled.then(|| format!("enabling the user {name}")));
        undone.extend(
            later
                .roles
                .difference(&user.roles)
                .map(|role| format!("giving {name} the role {role}")),
        );
        let logins = later
            .credentials
            .keys()
            .filter(|kind| !user.credentials.contains_key(*kind));
        undone.extend(logins.map(|kind| format!("setting the credential {kind:?} of {name}")));
        let keys = latest.keys_of(later).filter(|key| {
            key.session.is_none() && latest.is_key_valid(key, now) && result.key(&key.id).is_none()
        });
        undone.extend(keys.map(|key| format!("adding the key {} of {name}", key.id)));
    }
    let issuers = latest.settings_with_prefix(ISSUER_SETTING_PREFIX);
    let added = issuers.filter(|(name, _)| {
        result
            .setting(&format!("{ISSUER_SETTING_PREFIX}{name}"))
            .is_none()
    });
    undone.extend(added.map(|(name, _)| format!("adding the issuer {name:?}")));
    undone
}

fn is_active_administrator(user: &Actor) -> bool {
    user.is_administrator() && !user.is_disabled
}

/// The users and issuers that wait for a review.
fn review_warnings(restored: &Access, latest: &Access) -> Vec<String> {
    let mut warnings = Vec::new();
    for (name, earlier) in restored.settings_with_prefix(ISSUER_SETTING_PREFIX) {
        if latest
            .setting(&format!("{ISSUER_SETTING_PREFIX}{name}"))
            .is_some_and(|later| later != earlier)
        {
            warnings.push(format!(
                "the issuer {name:?} was changed later, so it is removed; add it again with the right settings"
            ));
        }
    }
    for user in restored.actors() {
        if latest
            .actor_by_name(&user.name)
            .is_some_and(|later| later.attributes != user.attributes)
        {
            warnings.push(format!(
                "the attributes of {} were changed later; review them, and enable the user if the restore has disabled it",
                user.name
            ));
        }
    }
    warnings
}

/// Removes the issuers that were removed or changed. All other settings are markers that prevent replay or takeover, so
/// the latest ones are kept.
fn setting_changes(restored: &Access, latest: &Access) -> Vec<Change> {
    let issuers = restored
        .settings_with_prefix("")
        .filter(|(name, _)| name.starts_with(ISSUER_SETTING_PREFIX));
    let removed = issuers.filter(|(name, value)| latest.setting(name) != Some(value));
    let removed = removed.map(|(name, _)| Change::Set {
        name: name.to_owned(),
        value: None,
    });
    let markers = latest.settings_with_prefix("").filter(|(name, value)| {
        !name.starts_with(ISSUER_SETTING_PREFIX)
            && !Access::is_reservation(name)
            && restored.setting(name) != Some(value)
    });
    let markers = markers.map(|(name, value)| Change::Set {
        name: name.to_owned(),
        value: Some(value.to_string()),
    });
    removed.chain(markers).collect()
}

/// The changes for one user.
struct UserChanges<'a> {
    restored: &'a Access,
    latest: &'a Access,
    /// The user's latest state.
    user: &'a Actor,
    /// Whether the user also gets what was granted later.
    keeps_later_grants: bool,
}

impl UserChanges<'_> {
    fn changes(&self, now: TimestampNs) -> Vec<Change> {
        let Actor {
            name,
            kind,
            roles,
            attributes,
            is_disabled,
            ..
        } = self.user.clone();
        let Some(restored_user) = self.restored.actor_by_name(&name) else {
            let add_user = Change::AddActor {
                name,
                kind,
                roles,
                attributes,
            };
            return match self.keeps_later_grants {
                true => [vec![add_user], self.later_grants(None)].concat(),
                false => Vec::new(),
            };
        };
        let has_other_attributes = restored_user.attributes != attributes;
        let mut changes = self.revoked_keys(restored_user, now);
        for (kind, credential) in &restored_user.credentials {
            if self.user.credentials.get(kind) != Some(credential) {
                changes.push(self.set_credential(kind));
            }
        }
        let (roles, is_disabled): (BTreeSet<String>, bool) = match self.keeps_later_grants {
            true => (roles, false),
            false => (
                &restored_user.roles & &roles,
                restored_user.is_disabled || is_disabled || has_other_attributes,
            ),
        };
        if self.keeps_later_grants && restored_user.is_disabled {
            // Any edit of a disabled user drops their keys, so they are enabled first.
            changes.insert(0, self.set_roles(restored_user.roles.clone(), false));
        }
        if self.keeps_later_grants {
            changes.extend(self.later_grants(Some(restored_user)));
        }
        if self.keeps_later_grants && has_other_attributes {
            changes.push(Change::ChangeActor {
                name,
                revision: None,
                roles: None,
                attributes: Some(attributes),
                is_disabled: None,
            });
        }
        if (&roles, is_disabled) != (&restored_user.roles, restored_user.is_disabled) {
            changes.push(self.set_roles(roles, is_disabled));
        }
        changes
    }

    fn revoked_keys(&self, restored_user: &Actor, now: TimestampNs) -> Vec<Change> {
        let valid_keys = self
            .restored
            .keys_of(restored_user)
            .filter(|key| self.restored.is_key_valid(key, now));
        let revoked = valid_keys.filter_map(|key| {
            let revoke_at = match self.latest.key(&key.id) {
                None => 0,
                Some(latest_key) => latest_key.ends.filter(|_| latest_key.ends != key.ends)?,
            };
            Some(Change::EndKey {
                id: key.id.clone(),
                at: revoke_at,
            })
        });
        revoked.collect()
    }

    /// The credentials and keys that the user got later.
    fn later_grants(&self, restored_user: Option<&Actor>) -> Vec<Change> {
        let kinds = self.user.credentials.keys();
        let kinds = kinds.filter(|kind| {
            restored_user.is_none_or(|restored_user| !restored_user.credentials.contains_key(*kind))
        });
        let keys = self
            .latest
            .keys_of(self.user)
            .filter(|key| key.session.is_none() && self.restored.key(&key.id).is_none());
        let keys = keys.map(|key| Change::AddKey {
            name: self.user.name.clone(),
            key: (**key).clone(),
        });
        kinds.map(|kind| self.set_credential(kind)).chain(keys).collect()
    }

    fn set_credential(&self, kind: &str) -> Change {
        Change::SetCredential {
            name: self.user.name.clone(),
            revision: None,
            kind: kind.to_owned(),
            credential: self.user.credentials.get(kind).cloned(),
        }
    }

    fn set_roles(&self, roles: BTreeSet<String>, is_disabled: bool) -> Change {
        Change::ChangeActor {
            name: self.user.name.clone(),
            revision: None,
            roles: Some(roles),
            attributes: None,
            is_disabled: Some(is_disabled),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use access_state::{ADMINISTRATOR, ActorKind, Credential, Key, KeyVerifier, first_administrator_changes};

    const NOW: TimestampNs = TimestampNs(1_000);

    fn verifier() -> KeyVerifier {
        KeyVerifier {
            data_key: 1,
            mac: "mac".to_owned(),
        }
    }

    fn with_changes(access: &Access, actor: u64, changes: Vec<Change>) -> Access {
        let mut access = access.clone();
        assert_eq!(
            access.apply(TimestampNs(1), &Command { actor, changes }),
            ChangeResult::Done
        );
        access
    }

    fn add_user(name: &str, roles: &[&str]) -> Change {
        let roles = roles.iter().map(|role| (*role).to_owned()).collect();
        Change::AddActor {
            name: name.to_owned(),
            kind: ActorKind::Person,
            roles,
            attributes: [].into(),
        }
    }

    fn change_user(name: &str, roles: &[&str], is_disabled: bool) -> Change {
        let roles = Some(roles.iter().map(|role| (*role).to_owned()).collect());
        Change::ChangeActor {
            name: name.to_owned(),
            revision: None,
            roles,
            attributes: None,
            is_disabled: Some(is_disabled),
        }
    }

    fn add_key(name: &str, id: &str) -> Change {
        Change::AddKey {
            name: name.to_owned(),
            key: Key::new(id.to_owned(), verifier()),
        }
    }

    fn revoke(id: &str, at: u64) -> Change {
        Change::EndKey {
            id: id.to_owned(),
            at,
        }
    }

    fn set_credential(name: &str, kind: &str, value: Option<&str>) -> Change {
        let credential = value.map(|value| Credential {
            value: value.to_owned(),
            proves_alone: true,
        });
        Change::SetCredential {
            name: name.to_owned(),
            revision: None,
            kind: kind.to_owned(),
            credential,
        }
    }

    fn set_issuer(name: &str, value: Option<&str>) -> Change {
        Change::Set {
            name: format!("{ISSUER_SETTING_PREFIX}{name}"),
            value: value.map(str::to_owned),
        }
    }

    fn bank_access() -> Access {
        let empty = Access::default();
        let bootstrapped = with_changes(
            &empty,
            0,
            first_administrator_changes(&empty, "root".to_owned(), "root-1".to_owned(), verifier()),
        );
        let staff = vec![
            add_user("ann", &["teller", "auditor"]),
            add_key("ann", "ann-1"),
            add_key("ann", "ann-2"),
            add_key("ann", "ann-3"),
            set_credential("ann", "password", Some("leaked")),
            set_credential("ann", "passkey.1", Some("stolen")),
            add_user("bob", &["teller"]),
            add_key("bob", "bob-1"),
            set_issuer("old", Some("a")),
            set_issuer("changed", Some("a")),
        ];
        with_changes(&bootstrapped, 1, staff)
    }

    fn apply_revocations(restored: &Access, latest: &Access) -> (Access, Vec<String>) {
        let Revocations {
            command, warnings, ..
        } = revocations(restored, latest, &Default::default(), NOW).unwrap();
        let Command { actor, changes } = command.unwrap();
        (with_changes(restored, actor, changes), warnings)
    }

    fn key_ids(access: &Access) -> Vec<&str> {
        access.keys().map(|key| key.id.as_str()).collect()
    }

    #[test]
    fn revocations_are_kept_and_grants_are_undone() {
        let later_changes = vec![
            revoke("ann-1", 0),
            revoke("ann-2", 5_000),
            add_key("ann", "ann-4"),
            change_user("ann", &["teller", "operator"], false),
            set_credential("ann", "password", Some("new")),
            set_credential("ann", "passkey.1", None),
            set_credential("ann", "passkey.2", Some("added")),
            change_user("bob", &["teller"], true),
            add_user("eve", &[ADMINISTRATOR]),
            add_key("eve", "eve-1"),
            set_issuer("old", None),
            set_issuer("changed", Some("b")),
            set_issuer("new", Some("a")),
        ];
        let (access, warnings) =
            apply_revocations(&bank_access(), &with_changes(&bank_access(), 1, later_changes));
        assert_eq!(key_ids(&access), ["ann-2", "ann-3", "root-1"]);
        assert_eq!(access.key("ann-2").unwrap().ends, Some(5_000));
        let ann = access.actor_by_name("ann").unwrap();
        assert_eq!(ann.roles, BTreeSet::from(["teller".to_owned()]));
        let credentials: Vec<_> = ann
            .credentials
            .iter()
            .map(|(kind, it)| (kind.as_str(), it.value.as_str()))
            .collect();
        assert_eq!(credentials, [("password", "new")]);
        assert!(access.actor_by_name("bob").unwrap().is_disabled && access.actor_by_name("eve").is_none());
        assert_eq!(access.settings_with_prefix(ISSUER_SETTING_PREFIX).count(), 0);
        assert!(
            warnings.len() == 1 && warnings[0].contains("\"changed\""),
            "{warnings:?}"
        );
    }

    #[test]
    fn a_restore_never_locks_out_all_administrators() {
        let rotated = with_changes(
            &bank_access(),
            1,
            vec![add_key("root", "root-2"), revoke("root-1", 0)],
        );
        let (access, warnings) = apply_revocations(&bank_access(), &rotated);
        assert!(access.key("root-1").is_none() && access.key("root-2").is_some() && warnings.len() == 1);

        let successor = vec![
            add_user("sue", &[ADMINISTRATOR]),
            add_key("sue", "sue-1"),
            change_user("root", &[], true),
        ];
        let (access, _) = apply_revocations(&bank_access(), &with_changes(&bank_access(), 1, successor));
        assert!(access.actor_by_name("root").unwrap().is_disabled);
        assert!(access.actor_by_name("sue").unwrap().is_administrator() && access.key("sue-1").is_some());
    }

    #[test]
    fn an_unchanged_ledger_gets_no_command() {
        for access in [bank_access(), Access::default()] {
            let revocations = revocations(&access, &access, &Default::default(), NOW).unwrap();
            assert!(revocations.command.is_none());
        }
    }

    #[test]
    fn a_restore_to_before_the_first_administrator_keeps_authentication() {
        let (access, _) = apply_revocations(&Access::default(), &bank_access());
        assert!(access.requires_authentication());
        assert_eq!(key_ids(&access), ["root-1"]);
        assert!(access.actor_by_name(PROBE).is_some() && access.actor_by_name("ann").is_none());
    }

    #[test]
    fn changed_attributes_disable_a_user_but_not_the_last_administrator() {
        let to_south = |name: &str| Change::ChangeActor {
            name: name.to_owned(),
            revision: None,
            roles: None,
            attributes: Some([("branch".to_owned(), "south".to_owned())].into()),
            is_disabled: None,
        };
        let latest = with_changes(&bank_access(), 1, vec![to_south("bob"), to_south("root")]);
        let (access, _) = apply_revocations(&bank_access(), &latest);
        let [ann, bob, root] = ["ann", "bob", "root"].map(|name| access.actor_by_name(name).unwrap());
        assert_eq!(
            [ann.is_disabled, bob.is_disabled, root.is_disabled],
            [false, true, false]
        );
        assert_eq!(root.attributes["branch"], "south");
    }
}
