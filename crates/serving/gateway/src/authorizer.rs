//! Decides what a caller may do, from the current state of their user, credential and the policies.
//!
//! Until the first administrator exists, it allows whatever the API lets through. After that, anything that no role or policy
//! permits is denied.

use crate::action::SpecialCredential;
use crate::authenticator::KEY_REVOKED;
use crate::caller::Proof;
use crate::login::{is_invitation, service_account_of, sign_on_issuer};
use crate::users::presents_recovered_key;
use crate::{Action, AuthError, Caller, Identity, Permission};
use access_state::{Access, Actor, ActorKind, Key, PROBE_LEDGER};
use arc_swap::ArcSwapOption;
use ledger::{ActorId, TimestampNs};
use node::{Node, SystemClock};
use policy::{Environment, Evaluator, Event, KnownFields, Policies, Target, Verdict};
use std::sync::{Arc, Mutex, PoisonError};

pub(crate) const SECOND_NS: u64 = 1_000_000_000;
/// The only role that needs no second factor.
const VIEWER_ROLE: &str = "viewer";

/// Holds the compiled policies.
pub(crate) struct Authorizer {
    node: Node,
    pub actions: Vec<&'static Action>,
    compiled: ArcSwapOption<CompiledPolicies>,
    /// Lets one thread compile while the others wait for its result.
    compile_lock: Mutex<()>,
}

struct CompiledPolicies {
    source: Arc<str>,
    /// `None` if this version cannot parse the policies. Then only administrators are allowed, so that they
    /// can replace them.
    policies: Option<Arc<Policies>>,
}

/// What a caller may do within one operation.
#[derive(Clone, Debug)]
pub(crate) enum Permissions {
    All,
    /// Only the records of the probe's ledger.
    ProbeLedgerOnly,
    /// Each record needs its own decision.
    PerRecord(Evaluator),
}

impl Permissions {
    pub(crate) fn is_all(&self) -> bool {
        matches!(self, Self::All)
    }

    pub(crate) fn allows(&self, event: &Event) -> bool {
        match self {
            Self::All => true,
            Self::ProbeLedgerOnly => event.ledger == PROBE_LEDGER.0,
            Self::PerRecord(evaluator) => evaluator.allows(event),
        }
    }

    /// See [`Evaluator::allows_all`].
    pub(crate) fn allows_all(&self, event: &Event, known: KnownFields) -> bool {
        match self {
            Self::PerRecord(evaluator) => evaluator.allows_all(event, known),
            _ => self.allows(event),
        }
    }

    pub(crate) fn reads_account_details(&self) -> bool {
        matches!(self, Self::PerRecord(evaluator) if evaluator.reads_account_details())
    }

    /// Whether some accounts of a ledger may be allowed and others not.
    pub(crate) fn distinguishes_accounts(&self) -> bool {
        matches!(self, Self::PerRecord(evaluator) if evaluator.distinguishes_records(Target::Account))
    }
}

/// The current state of a user and their credential.
#[derive(Clone, Copy)]
pub(crate) struct CurrentUser<'a> {
    pub actor: &'a Arc<Actor>,
    pub key: Option<&'a Arc<Key>>,
    /// When the key or token expires.
    pub expires_at_ns: Option<u64>,
}

/// Looks the caller up again, and refuses a credential that is no longer valid.
pub(crate) fn current_user<'a>(
    access: &'a Access,
    caller: &Caller,
    now: TimestampNs,
) -> Result<CurrentUser<'a>, AuthError> {
    let (actor, proof) = match &caller.identity {
        Identity::User { actor, proof } => (actor, proof),
        Identity::Unknown => {
            return Err(AuthError::Unauthenticated(
                "the key is unknown, expired or revoked",
            ));
        }
        _ => return Err(AuthError::Unauthenticated("a key is required")),
    };
    let revoked_error = || AuthError::Unauthenticated(KEY_REVOKED);
    let actor = access.actor(ActorId(actor.number.into()));
    let actor = actor
        .filter(|actor| !actor.is_disabled)
        .ok_or_else(revoked_error)?;
    let (key, expires_at_ns) = match proof {
        Proof::Key(key) => {
            let key = access.key(&key.id).ok_or_else(revoked_error)?;
            (Some(key), key.ends)
        }
        Proof::Token(claims) => {
            let account = service_account_of(access, claims)?;
            account
                .filter(|account| account.number == actor.number)
                .ok_or_else(revoked_error)?;
            (None, Some(claims.ends))
        }
        Proof::Webhook => (None, None),
        Proof::Certificate if actor.kind == ActorKind::Program => (None, None),
        Proof::Certificate => return Err(AuthError::Unauthenticated("a key is required")),
    };
    match expires_at_ns.is_none_or(|end| now.0 < end) {
        true => Ok(CurrentUser {
            actor,
            key,
            expires_at_ns,
        }),
        false => Err(revoked_error()),
    }
}

/// The policy evaluator for a user and an operation. The node and `policy explain` both use this function.
///
/// A stream is decided as the first operation that it carries.
#[must_use]
pub fn evaluator(
    policies: &Policies,
    user: &Arc<Actor>,
    action: &Action,
    environment: Environment,
) -> Evaluator {
    match action.stream_actions.first() {
        Some(carried) => evaluator_via(policies, user, carried, Some(action), environment),
        None => evaluator_via(policies, user, action, None, environment),
    }
}

/// Like [`evaluator`], for a request that also counts as the operation `via`, whose prohibitions then apply
/// too.
fn evaluator_via(
    policies: &Policies,
    user: &Arc<Actor>,
    action: &Action,
    via: Option<&Action>,
    environment: Environment,
) -> Evaluator {
    // An operation that is decided as another one still has its own prohibitions.
    let (action, equivalent) = match action.decided_as() {
        other if other.name != action.name => (other, Some(action)),
        _ => (action, action.equivalent),
    };
    let [equivalent, via] = [equivalent, via].map(|other| other.map(Action::to_policy_action));
    let own = action.to_policy_action();
    let mut others = [equivalent, via, None, None, None];
    for (index, &name) in action.same_effect_as().iter().enumerate() {
        others[2 + index] = Some(policy::Action { name, ..own });
    }
    let grant = policies.grant(user, &own, others.each_ref().map(Option::as_ref));
    grant.evaluator(environment)
}

/// Whether a person with these roles must present a second factor before they can do anything.
pub(crate) fn needs_second_factor(person: &Actor) -> bool {
    person.roles.iter().any(|role| role != VIEWER_ROLE)
}

impl Authorizer {
    pub(crate) fn new(node: Node, actions: Vec<&'static Action>) -> Self {
        Self {
            node,
            actions,
            compiled: ArcSwapOption::empty(),
            compile_lock: Mutex::new(()),
        }
    }

    pub(crate) fn policy_actions(&self) -> Vec<policy::Action> {
        self.actions
            .iter()
            .map(|action| action.to_policy_action())
            .collect()
    }

    /// The stored policies, compiled. `None` if they cannot be read.
    pub(crate) fn policies(&self, access: &Access) -> Option<Arc<Policies>> {
        let text = access.policies();
        let cached = || {
            let compiled = self.compiled.load();
            let compiled = compiled
                .as_ref()
                .filter(|compiled| Arc::ptr_eq(&compiled.source, text))?;
            Some(compiled.policies.clone())
        };
        cached().unwrap_or_else(|| {
            let _compiling = self.compile_lock.lock().unwrap_or_else(PoisonError::into_inner);
            cached().unwrap_or_else(|| self.compile(text))
        })
    }

    fn compile(&self, text: &Arc<str>) -> Option<Arc<Policies>> {
        let policies = match Policies::load(text, &self.policy_actions()) {
            Ok(policies) => Some(Arc::new(policies)),
            Err(error) => {
                let line = error.0.first().map(|problem| problem.line);
                tracing::error!(
                    line,
                    "the stored policies cannot be read; only administrators are allowed"
                );
                None
            }
        };
        // A warning's text may quote an account, so only its line number is logged.
        for warning in policies.iter().flat_map(|policies| policies.warnings()) {
            let (code, line) = ("API-0028", warning.line);
            tracing::warn!(
                code,
                line,
                "a stored policy still applies, but would now be rejected; see `shanraq access policy show`"
            );
        }
        self.compiled.store(Some(Arc::new(CompiledPolicies {
            source: text.clone(),
            policies: policies.clone(),
        })));
        policies
    }

    /// Fails if the operation is denied entirely. A stream is admitted if any operation that it carries is.
    pub(crate) fn admit(&self, access: &Access, caller: &Caller, action: &Action) -> Result<(), AuthError> {
        let Some(first_carried) = action.stream_actions.first() else {
            return self.permissions(access, caller, action, None).map(drop);
        };
        let check_carried = |carried| self.permissions(access, caller, carried, Some(action)).map(drop);
        match check_carried(first_carried) {
            Err(_)
                if action.stream_actions[1..]
                    .iter()
                    .any(|carried| check_carried(carried).is_ok()) =>
            {
                Ok(())
            }
            Err(AuthError::NotAllowed(_)) => Err(AuthError::NotAllowed(action.name)),
            other => other,
        }
    }

    /// What the caller may currently do. Fails if the operation is denied entirely.
    pub(crate) fn permissions(
        &self,
        access: &Access,
        caller: &Caller,
        action: &Action,
        via: Option<&Action>,
    ) -> Result<Permissions, AuthError> {
        if !access.requires_authentication() || action.permission == Permission::Nothing {
            return Ok(Permissions::All);
        }
        match caller.identity {
            // Nodes may operate the cluster, but only named users may access money.
            Identity::Member if matches!(action.permission, Permission::Watch | Permission::Operate) => {
                return Ok(Permissions::All);
            }
            Identity::Monitor(_) => return monitor_permissions(access, action),
            _ => {}
        }
        let now = match &caller.identity {
            Identity::User {
                proof: Proof::Key(key),
                ..
            } => crate::authenticator::expiry_time(&self.node, key),
            _ => SystemClock::wall_clock_now(),
        };
        let user = current_user(access, caller, now)?;
        crate::suspensions::check_credential(&self.node, caller, now)?;
        if let Some(key) = user.key {
            check_key_restrictions(key, user.actor, action)?;
        }
        let uses_recovered_key = || {
            action.open_to == Some(SpecialCredential::RecoveredKey)
                && presents_recovered_key(access, &user, now)
        };
        if action.permission == Permission::OwnAccess || uses_recovered_key() {
            return Ok(Permissions::All);
        }
        let denied = Err(AuthError::NotAllowed(action.name));
        let Some(policies) = self.policies(access) else {
            return if user.actor.is_administrator() {
                Ok(Permissions::All)
            } else {
                denied
            };
        };
        let evaluator = evaluator_via(
            &policies,
            user.actor,
            action,
            via,
            policy_environment(&self.node, caller, &user, now),
        );
        match evaluator.verdict() {
            Verdict::Never => denied,
            // A scheduled transfer is also authorized for its due time, when the verdict may differ.
            Verdict::Always if !(action.permission == Permission::Post && evaluator.grant().reads_time()) => {
                Ok(Permissions::All)
            }
            _ => Ok(Permissions::PerRecord(evaluator)),
        }
    }
}

pub(crate) fn policy_environment(
    node: &Node,
    caller: &Caller,
    user: &CurrentUser<'_>,
    session_now: TimestampNs,
) -> Environment {
    let session = user.key.and_then(|key| key.session.as_ref());
    let second_factor_at = session.and_then(|session| session.second_factor);
    Environment {
        network: caller.client_ip,
        time_s: node.now().0 / SECOND_NS,
        second_factor_age_s: second_factor_at.map(|at| session_now.0.saturating_sub(at) / SECOND_NS),
    }
}

fn monitor_permissions(access: &Access, action: &Action) -> Result<Permissions, AuthError> {
    if action.open_to != Some(SpecialCredential::Monitor) {
        return Err(AuthError::NotAllowed(action.name));
    }
    if action.targets.is_empty() {
        return Ok(Permissions::All);
    }
    match access
        .actor_by_name(access_state::PROBE)
        .is_some_and(|probe| !probe.is_disabled)
    {
        true => Ok(Permissions::ProbeLedgerOnly),
        false => Err(AuthError::Unauthenticated(
            "the user `probe` does not exist or is disabled",
        )),
    }
}

/// Checks the restrictions of the key itself: its scope and, for a session, the second-factor rule.
fn check_key_restrictions(key: &Key, owner: &Actor, action: &Action) -> Result<(), AuthError> {
    let is_in_scope = |name| key.scope.as_ref().is_none_or(|scope| scope.contains(name));
    let is_permitted_by_key = match is_invitation(key) {
        true => action.open_to == Some(SpecialCredential::Invitation),
        false => {
            is_in_scope(action.permission.name())
                || is_in_scope(action.name)
                || is_in_scope(action.decided_as().name)
        }
    };
    if !is_permitted_by_key {
        return Err(AuthError::NotAllowed(action.name));
    }
    // An identity provider enforces its own rule on second factors.
    let has_password_only = key
        .session
        .as_ref()
        .is_some_and(|session| session.second_factor.is_none())
        && sign_on_issuer(key).is_none();
    let requires_second_factor = match action.permission {
        Permission::OwnAccess => false,
        Permission::ReadBooks => needs_second_factor(owner),
        _ => true,
    };
    if has_password_only && requires_second_factor {
        return Err(AuthError::Forbidden(
            "this operation needs a login with a second factor; set one up and log in again",
        ));
    }
    Ok(())
}
