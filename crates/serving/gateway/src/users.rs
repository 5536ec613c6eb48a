//! Changes to users, keys, issuers and policies.
//!
//! Each change is planned and authorized against one revision of the access state, and applied only if that
//! revision is still current.
//! These checks apply only to new requests. Journal replay does not repeat them.

mod issuers;
mod key_file;
mod policies;
pub(crate) mod privileges;
pub(crate) mod promotion;
mod setup_link;

pub use issuers::issuer_name_of;
pub(crate) use key_file::presents_recovered_key;
pub use key_file::{Bootstrap, Recovery, bootstrap_message, recovery_message, without_approval};
pub use setup_link::{SETUP_LINK_LIFETIME_S, setup_token};

use crate::authorizer::{CurrentUser, SECOND_NS, current_user};
use crate::controls::rules_activation::unexpected_reply;
use crate::login::{INVITATION_NOTE, is_invitation, not_a_person_error, own_access_only, sign_on_issuer};
use crate::{AuthError, Enforcer, Reads, Request};
use access_state::{Access, Actor, ActorKind, Change, ChangeResult, Key};
use ledger::ActorId;
use node::{Preconditions, Reply, RequestBody, SubmitError, SystemClock};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The operations on users, keys, issuers and policies.
#[derive(Clone)]
pub struct Users {
    pub(crate) enforcer: Arc<Enforcer>,
    pub(crate) reads: Reads,
}

/// How long an invitation is valid.
const INVITATION_LIFETIME_NS: u64 = 3 * 86_400 * SECOND_NS;

#[derive(Debug)]
pub struct NewUser {
    pub name: String,
    pub kind: ActorKind,
    pub roles: BTreeSet<String>,
    pub attributes: BTreeMap<String, String>,
}

/// Fields that are `None` are left unchanged.
#[derive(Debug)]
pub struct UserChange {
    pub roles: Option<BTreeSet<String>>,
    pub attributes: Option<BTreeMap<String, String>>,
    pub is_disabled: Option<bool>,
    /// The change is rejected if the user has a different revision.
    pub revision: Option<u64>,
    /// Subjects to link, by the issuer's name. `None` removes the link.
    pub links: BTreeMap<String, Option<String>>,
}

#[derive(Debug)]
pub struct NewKey {
    /// The name of the key's owner.
    pub name: String,
    /// The expiry time, in nanoseconds since the epoch.
    pub expires_at_ns: Option<u64>,
    pub scope: Option<BTreeSet<String>>,
    pub note: String,
}

/// A key or an invitation. Its secret is shown only once.
pub struct IssuedKey {
    pub id: String,
    pub secret: String,
    pub expires_at_ns: Option<u64>,
    /// The proposal that must be approved before the key works.
    pub proposal: Option<u64>,
    /// Whether `secret` lacks its end, which the approver receives.
    pub is_partial: bool,
}

impl IssuedKey {
    fn new(key: Key, secret: String) -> Self {
        Self {
            id: key.id,
            secret,
            expires_at_ns: key.ends,
            proposal: None,
            is_partial: false,
        }
    }
}

/// The length of the part of a secret that only the approver receives. Each half has 128 bits.
const APPROVER_PART_CHARACTERS: usize = 32;

const NO_ADMINISTRATOR: &str =
    "there is no administrator yet; create the first one with `shanraq access init`";

/// Only the holder of the key file can create the first administrator, so nobody else may change access before.
fn require_administrator(access: &Access) -> Result<(), AuthError> {
    match access.requires_authentication() {
        true => Ok(()),
        false => Err(AuthError::access_change_rejected(NO_ADMINISTRATOR)),
    }
}

pub(crate) fn revoke(key: &Arc<Key>) -> Change {
    Change::EndKey {
        id: key.id.clone(),
        at: 0,
    }
}

fn require_user<'a>(access: &'a Access, name: &str) -> Result<&'a Arc<Actor>, AuthError> {
    access
        .actor_by_name(name)
        .ok_or_else(|| AuthError::access_change_rejected(ChangeResult::NoSuchActor))
}

/// Records that a person has a key, before it is removed or as it is added, so that no sign-on can claim them
/// by name later.
fn remember_credential(user: &Actor) -> Option<Change> {
    (user.kind == ActorKind::Person).then(|| Change::mark_had_credential(&user.name))
}

impl Users {
    pub async fn add_user(&self, request: Request<'_>, user: NewUser) -> Result<(), AuthError> {
        let add_user = Change::AddActor {
            name: user.name,
            kind: user.kind,
            roles: user.roles,
            attributes: user.attributes,
        };
        self.manage_access(request, |access, manager| {
            privileges::check_user_change(access, manager.actor, None, &add_user)?;
            Ok(vec![add_user.clone()])
        })
        .await
    }

    /// Returns warnings for the caller.
    pub async fn change_user(
        &self,
        request: Request<'_>,
        name: &str,
        update: UserChange,
    ) -> Result<Vec<String>, AuthError> {
        let are_credentials_revoked = AtomicBool::new(false);
        let change = Change::ChangeActor {
            name: name.to_owned(),
            revision: None,
            roles: update.roles.clone(),
            attributes: update.attributes,
            is_disabled: update.is_disabled,
        };
        self.manage_access(request, |access, manager| {
            let user = require_user(access, name)?;
            let policies = self.authorizer.policies(access);
            privileges::check_user_change(access, manager.actor, policies.as_deref(), &change)?;
            if update.revision.is_some_and(|revision| revision != user.revision) {
                return Err(AuthError::access_change_rejected(ChangeResult::Stale));
            }
            let roles = update.roles.as_ref().unwrap_or(&user.roles);
            let mut changes = promotion::revocations(access, user, roles, None);
            let is_reset = !changes.is_empty();
            if is_reset && self.node.is_approval_enabled() {
                // The user may gain credentials while the change waits for its approval.
                changes.insert(
                    0,
                    Change::ResetCredentials {
                        name: name.to_owned(),
                    },
                );
            }
            are_credentials_revoked.store(is_reset, Ordering::Relaxed);
            match update.is_disabled {
                Some(true) if access.has_had_credential(user) => changes.extend(remember_credential(user)),
                // Release `3974bf1` could issue keys to a disabled user, and no list showed them.
                Some(false) if user.is_disabled && !is_reset => {
                    changes.extend(access.keys_of(user).map(revoke))
                }
                _ => {}
            }
            for (issuer, subject) in &update.links {
                let link_changes = issuers::link_changes(access, manager, user, issuer, subject.as_deref())?;
                let sessions = access
                    .keys_of(user)
                    .filter(|key| sign_on_issuer(key) == Some(issuer));
                let revokes_sessions = !link_changes.is_empty() && !user.is_disabled && !is_reset;
                changes.extend(
                    link_changes
                        .into_iter()
                        .chain(sessions.filter(|_| revokes_sessions).map(revoke)),
                );
            }
            // This change comes last, because it may remove the author's own permission to make the others.
            changes.push(change.clone());
            Ok(changes)
        })
        .await?;
        let warning = format!(
            "a security officer could have kept a credential of {name}, so their keys, sessions, password, second factors and links \
             are revoked; give them a new key, invitation or link"
        );
        Ok(Vec::from_iter(
            are_credentials_revoked.into_inner().then_some(warning),
        ))
    }

    pub async fn create_key(&self, request: Request<'_>, new_key: NewKey) -> Result<IssuedKey, AuthError> {
        let is_known = |name: &String| {
            let mut actions = self.authorizer.actions.iter();
            actions.any(|action| action.name == name || action.permission.name() == name)
        };
        if let Some(unknown) = new_key.scope.iter().flatten().find(|name| !is_known(name)) {
            let detail =
                format!("{unknown} is neither an operation nor a permission; /openapi.json lists both");
            return Err(AuthError::invalid_field("/scope", detail));
        }
        if new_key
            .expires_at_ns
            .is_some_and(|end| end <= SystemClock::wall_clock_now().0)
        {
            return Err(AuthError::invalid_field("/ends", "is in the past"));
        }
        self.issue_key(request, new_key).await
    }

    /// Issues a key with which a person can only set up their login. Their earlier invitations are revoked.
    pub async fn invite(&self, request: Request<'_>, name: String) -> Result<IssuedKey, AuthError> {
        let invitation = NewKey {
            name,
            expires_at_ns: Some(SystemClock::wall_clock_now().0 + INVITATION_LIFETIME_NS),
            scope: Some(own_access_only()),
            note: INVITATION_NOTE.to_owned(),
        };
        self.issue_key(request, invitation).await
    }

    async fn issue_key(&self, request: Request<'_>, new_key: NewKey) -> Result<IssuedKey, AuthError> {
        let (key, secret) = self.generate_key();
        let key = Key {
            ends: new_key.expires_at_ns,
            scope: new_key.scope,
            note: new_key.note,
            ..key
        };
        // While approval is on, nobody learns the whole credential of another person.
        let is_other_person = |owner: &Arc<Actor>| {
            owner.kind == ActorKind::Person && ActorId(owner.number.into()) != request.caller.actor_id()
        };
        let is_partial = self
            .node
            .access()
            .actor_by_name(&new_key.name)
            .is_none_or(is_other_person);
        let (own_part, approver_part) =
            secret.split_at(secret.len() - APPROVER_PART_CHARACTERS * usize::from(is_partial));
        let preconditions = Preconditions {
            proposer: self.proposer(request.caller).map(|proposer| node::Proposer {
                approver_part: is_partial.then(|| self.encrypt_approver_part(approver_part)),
                ..proposer
            }),
            ..Preconditions::default()
        };
        let issued = self.manage_access_with(request, preconditions, |access, manager| {
            let owner = require_user(access, &new_key.name)?;
            privileges::check_new_key(&self.authorizer.actions, &manager, owner, &key)?;
            if owner.is_disabled {
                return Err(AuthError::access_change_rejected(format!(
                    "{} is disabled; enable the user first",
                    owner.name
                )));
            }
            if is_invitation(&key) && owner.kind != ActorKind::Person {
                return Err(not_a_person_error());
            }
            let replaced_invitations = access
                .keys_of(owner)
                .filter(|earlier| is_invitation(&key) && is_invitation(earlier));
            let add_key = Change::AddKey {
                name: owner.name.clone(),
                key: key.clone(),
            };
            Ok(replaced_invitations
                .map(revoke)
                .chain(remember_credential(owner))
                .chain(promotion::record_provisioner(manager.actor, owner))
                .chain([add_key])
                .collect())
        });
        match issued.await {
            Err(AuthError::Submit(SubmitError::ApprovalRequired {
                proposal: proposal @ Some(_),
                ..
            })) => Ok(IssuedKey {
                proposal,
                is_partial,
                ..IssuedKey::new(key, own_part.to_owned())
            }),
            result => result.map(|()| IssuedKey::new(key, secret.clone())),
        }
    }

    /// Revokes a key or session at the given time, or immediately if `at_ns` is 0.
    pub async fn revoke_key(&self, request: Request<'_>, id: String, at_ns: u64) -> Result<(), AuthError> {
        self.manage_access(request, |access, _| {
            let key = access.key(&id).filter(|key| key.session.is_none());
            let owner = key.and_then(|key| access.actor(ActorId(key.actor.into())));
            let revocation = Change::EndKey {
                id: id.clone(),
                at: at_ns,
            };
            Ok(owner
                .and_then(|owner| remember_credential(owner))
                .into_iter()
                .chain([revocation])
                .collect())
        })
        .await
    }

    /// Authorizes the operation, lets `plan` authorize and list its changes, and applies them in the caller's
    /// name.
    pub(crate) async fn manage_access(
        &self,
        request: Request<'_>,
        plan: impl Fn(&Access, CurrentUser<'_>) -> Result<Vec<Change>, AuthError>,
    ) -> Result<(), AuthError> {
        self.manage_access_with(request, Preconditions::default(), plan)
            .await
    }

    async fn manage_access_with(
        &self,
        request: Request<'_>,
        preconditions: Preconditions,
        plan: impl Fn(&Access, CurrentUser<'_>) -> Result<Vec<Change>, AuthError>,
    ) -> Result<(), AuthError> {
        self.plan_and_apply(request, preconditions, |access| {
            self.authorizer.admit(access, request.caller, request.action)?;
            require_administrator(access)?;
            let manager = current_user(access, request.caller, SystemClock::wall_clock_now())?;
            let author = u64::try_from(request.caller.actor_id().0).map_err(|_| AuthError::Internal)?;
            Ok((author, plan(access, manager)?))
        })
        .await
    }

    /// Applies the changes that `plan` lists, in the name of the author that it returns. It plans again if
    /// access changed meanwhile.
    pub(crate) async fn plan_and_apply(
        &self,
        request: Request<'_>,
        preconditions: Preconditions,
        plan: impl Fn(&Access) -> Result<(u64, Vec<Change>), AuthError>,
    ) -> Result<(), AuthError> {
        loop {
            let access = self.node.access();
            let (author, changes) = plan(&access)?;
            let preconditions = Preconditions {
                access_revision: Some(access.revision()),
                ..preconditions.clone()
            };
            match self.apply_changes(request, author, changes, preconditions).await {
                Err(AuthError::Submit(SubmitError::PreconditionFailed)) => {}
                result => return require_done(result?),
            }
        }
    }

    /// Applies authorized changes in the name of the user `author`.
    pub(crate) async fn apply_changes(
        &self,
        request: Request<'_>,
        author: u64,
        changes: Vec<Change>,
        preconditions: Preconditions,
    ) -> Result<ChangeResult, AuthError> {
        let names: BTreeSet<String> = changes
            .iter()
            .filter_map(Change::user_name)
            .map(str::to_owned)
            .collect();
        let pending = self.enqueue(
            request,
            ActorId(author.into()),
            RequestBody::ChangeAccess(changes),
            preconditions,
        )?;
        let reply = self.await_reply(pending, request.deadline).await;
        // A new user has a number only now.
        names
            .iter()
            .for_each(|name| request.note_user(&self.node.access(), name));
        match reply? {
            Reply::Access(result) => Ok(result),
            other => Err(unexpected_reply(&other)),
        }
    }

    /// Like [`Self::apply_changes`] without preconditions, but any rejection is an error.
    pub(crate) async fn apply_changes_or_fail(
        &self,
        request: Request<'_>,
        author: u64,
        changes: Vec<Change>,
    ) -> Result<(), AuthError> {
        require_done(
            self.apply_changes(request, author, changes, Preconditions::default())
                .await?,
        )
    }
}

fn require_done(result: ChangeResult) -> Result<(), AuthError> {
    match result {
        ChangeResult::Done => Ok(()),
        rejection => Err(AuthError::access_change_rejected(rejection)),
    }
}
