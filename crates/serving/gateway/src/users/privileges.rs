//! The rules against privilege escalation. They perform no I/O, and no policy can override them.
//!
//! - Only an administrator creates an administrator, or obtains a credential for one.
//! - No other user may raise their own privileges through a role, an attribute, a policy or an issuer.
//! - A scoped or expiring credential never yields one with more scope or a longer life.

use crate::authorizer::CurrentUser;
use crate::login::{IssuerSetting, is_invitation};
use crate::{Action, AuthError, evaluator};
use access_state::{ADMINISTRATOR, Access, Actor, Change, Key};
use policy::{Comparer, Environment, Policies};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

fn forbid_if(is_forbidden: bool, reason: &'static str) -> Result<(), AuthError> {
    match is_forbidden {
        true => Err(AuthError::Forbidden(reason)),
        false => Ok(()),
    }
}

const ONLY_ADMINISTRATOR_MAY_GRANT: &str = "only an administrator may grant the role administrator";

/// Checks the creation or change of a user. Without `policies`, any role counts as one that a policy names.
pub(crate) fn check_user_change(
    access: &Access,
    manager: &Actor,
    policies: Option<&Policies>,
    change: &Change,
) -> Result<(), AuthError> {
    if manager.is_administrator() {
        return Ok(());
    }
    let (user, roles, attributes, is_disabled) = match change {
        Change::AddActor { roles, .. } => {
            return forbid_if(roles.contains(ADMINISTRATOR), ONLY_ADMINISTRATOR_MAY_GRANT);
        }
        Change::ChangeActor {
            name,
            roles,
            attributes,
            is_disabled,
            ..
        } => (super::require_user(access, name)?, roles, attributes, is_disabled),
        _ => return Err(AuthError::Internal),
    };
    let roles = roles.as_ref().unwrap_or(&user.roles);
    let changes_attributes = attributes
        .as_ref()
        .is_some_and(|attributes| *attributes != user.attributes);
    // A demotion counts too: the manager could issue a key for the user before their role is restored.
    if user.is_administrator() || roles.contains(ADMINISTRATOR) {
        forbid_if(!user.is_administrator(), ONLY_ADMINISTRATOR_MAY_GRANT)?;
        let is_enabled_again = user.is_disabled && *is_disabled == Some(false);
        forbid_if(
            *roles != user.roles || changes_attributes || is_enabled_again,
            "only an administrator may change the roles or attributes of an administrator, or enable one",
        )?;
    }
    // Losing a role also raises privileges if a policy forbids something to that role.
    let is_named_by_policy =
        |role: &String| policies.is_none_or(|policies| policies.referenced_roles().contains(role.as_str()));
    let may_gain = !roles.is_subset(&user.roles)
        || user.roles.difference(roles).any(is_named_by_policy)
        || changes_attributes;
    forbid_if(
        user.number == manager.number && may_gain,
        "only an administrator may change their own roles or attributes; ask another user",
    )
}

/// The scope and expiry that a credential passes on. A full login session passes on neither.
fn inherited_limits<'a>(manager: &CurrentUser<'a>) -> (Option<&'a BTreeSet<String>>, Option<u64>) {
    match manager.key {
        Some(key) if key.session.is_some() && key.scope.is_none() => (None, None),
        key => (key.and_then(|key| key.scope.as_ref()), manager.expires_at_ns),
    }
}

/// Checks a change that lets someone log in without limits: an invitation, a link or an issuer.
fn require_unlimited_credential(manager: &CurrentUser<'_>) -> Result<(), AuthError> {
    forbid_if(
        inherited_limits(manager) != (None, None),
        "this gives someone a login, which a credential with a scope or an expiry cannot do; log in, or use an unlimited key",
    )
}

fn check_owner(manager: &CurrentUser<'_>, owner: &Actor) -> Result<(), AuthError> {
    forbid_if(
        owner.is_administrator() && !manager.actor.is_administrator(),
        "only an administrator may issue a key, an invitation or a link for an administrator",
    )
}

pub(super) fn check_new_key(
    actions: &[&Action],
    manager: &CurrentUser<'_>,
    owner: &Actor,
    key: &Key,
) -> Result<(), AuthError> {
    check_owner(manager, owner)?;
    if is_invitation(key) {
        return require_unlimited_credential(manager);
    }
    let (scope, expires_at_ns) = inherited_limits(manager);
    let is_within = |scope: &BTreeSet<String>, name: &String| {
        scope.contains(name)
            || actions
                .iter()
                .any(|action| action.name == name && scope.contains(action.permission.name()))
    };
    forbid_if(
        scope.is_some_and(|scope| {
            key.scope
                .as_ref()
                .is_none_or(|new_scope| !new_scope.iter().all(|name| is_within(scope, name)))
        }),
        "scope: the new key needs a scope that lies within that of your own key",
    )?;
    forbid_if(
        expires_at_ns.is_some_and(|limit| key.ends.is_none_or(|new_expiry| new_expiry > limit)),
        "ends: the new key must expire no later than your own credential",
    )
}

pub(super) fn check_link(manager: &CurrentUser<'_>, owner: &Actor) -> Result<(), AuthError> {
    check_owner(manager, owner)?;
    require_unlimited_credential(manager)
}

/// Checks that an issuer may be configured. `settings` are the stored one, if there is one, and the new one.
pub(super) fn check_issuer<'a>(
    access: &Access,
    manager: &CurrentUser<'_>,
    name: &str,
    settings: impl IntoIterator<Item = &'a IssuerSetting>,
) -> Result<(), AuthError> {
    require_unlimited_credential(manager)?;
    for setting in settings.into_iter().filter(|_| !manager.actor.is_administrator()) {
        let mut roles = setting.issuer.claims.role_names.values();
        forbid_if(
            roles.any(|role| role == ADMINISTRATOR),
            ONLY_ADMINISTRATOR_MAY_GRANT,
        )?;
        let is_linked = |user: &Arc<Actor>| {
            user.is_administrator() && user.links().any(|(url, _)| url == setting.issuer.url)
        };
        forbid_if(
            access.actors().any(is_linked),
            "only an administrator may change an issuer at which an administrator signs on",
        )?;
        forbid_if(
            setting.sets_roles_of(name, manager.actor),
            "only an administrator may change the issuer that sets their own roles",
        )?;
    }
    Ok(())
}

/// Rejects policies under which a manager who is not an administrator could do anything that they cannot do
/// now.
pub(super) fn check_policies(
    actions: &[&Action],
    manager: &Arc<Actor>,
    environment: Environment,
    [old, new]: [&Policies; 2],
    deadline: Instant,
) -> Result<(), AuthError> {
    if manager.is_administrator() {
        return Ok(());
    }
    let mut comparer = Comparer::new(environment);
    for action in actions {
        if Instant::now() >= deadline {
            return Err(AuthError::DeadlineExceeded);
        }
        let [old, new] = [old, new].map(|policies| evaluator(policies, manager, action, environment));
        forbid_if(
            comparer.compare(old.grant(), new.grant()).may_gain,
            "these policies could give you rights that you do not have now; an administrator must apply them",
        )?;
    }
    Ok(())
}
