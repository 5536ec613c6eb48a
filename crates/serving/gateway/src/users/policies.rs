//! Replaces the policies, and warns about effects that their author may not intend.

use super::{privileges, require_administrator};
use crate::authorizer::{CurrentUser, SECOND_NS, current_user, policy_environment};
use crate::{AuthError, Caller, Permission, Request, Users, evaluator};
use access_state::{Access, Actor, Change};
use node::{SubmitError, SystemClock};
use policy::{Environment, Event, Policies, Verdict};
use std::collections::BTreeSet;
use std::sync::Arc;

impl Users {
    /// Validates policies and replaces the current ones. With `expected_current`, the current ones must match it.
    /// Returns warnings. It calls [`budget::begin_changes`] once the policies are checked.
    pub async fn set_policies(
        &self,
        request: Request<'_>,
        text: String,
        expected_current: Option<String>,
    ) -> Result<Vec<String>, AuthError> {
        let new_policies = Arc::new(self.validate_policies(request, text.clone()).await?);
        let change = Change::SetPolicies {
            instead_of: expected_current,
            text,
        };
        loop {
            let checked = self.node.access();
            let author = self
                .require_no_escalation(request, &checked, &new_policies)
                .await?;
            let plan = |access: &Access, manager: CurrentUser<'_>| {
                let is_same_author = Arc::ptr_eq(manager.actor, &author);
                match is_same_author && Arc::ptr_eq(access.policies(), checked.policies()) {
                    true => Ok(vec![change.clone()]),
                    false => Err(SubmitError::PreconditionFailed.into()),
                }
            };
            budget::begin_changes().map_err(node::ReadError::from)?;
            match self.manage_access(request, plan).await {
                Err(AuthError::Submit(SubmitError::PreconditionFailed)) => {}
                result => break result?,
            }
        }
        let (access, now) = (self.node.access(), SystemClock::wall_clock_now());
        // This compiles them for all later requests, which would otherwise wait for it.
        self.authorizer.policies(&access);
        let mut warnings = unknown_name_warnings(&access, &new_policies);
        if let Ok(user) = current_user(&access, request.caller, now)
            && !evaluator(
                &new_policies,
                user.actor,
                request.action,
                policy_environment(&self.node, request.caller, &user, now),
            )
            .allows(&Event::default())
        {
            warnings.push(
                "these policies do not let you replace them; a key from `shanraq access recover` can, for one hour".to_owned(),
            );
        }
        Ok(warnings)
    }

    /// Compares the caller's rights under both policies. That can take long, so it runs below commit priority.
    /// Returns the user who was compared.
    async fn require_no_escalation(
        &self,
        request: Request<'_>,
        access: &Access,
        new_policies: &Arc<Policies>,
    ) -> Result<Arc<Actor>, AuthError> {
        self.authorizer.admit(access, request.caller, request.action)?;
        require_administrator(access)?;
        let now = SystemClock::wall_clock_now();
        let manager = current_user(access, request.caller, now)?;
        // If the stored policies cannot be read, only an administrator gets this far.
        if let Some(old) = self.authorizer.policies(access) {
            let environment = policy_environment(&self.node, request.caller, &manager, now);
            let (actions, actor) = (self.authorizer.actions.clone(), manager.actor.clone());
            let (new, deadline) = (new_policies.clone(), request.deadline);
            let check = move || {
                Ok(privileges::check_policies(
                    &actions,
                    &actor,
                    environment,
                    [&old, &new],
                    deadline,
                ))
            };
            self.await_read(deadline, node::run_query(check)).await??;
        }
        Ok(manager.actor.clone())
    }

    /// The permissions of which the user has at least a part, if they logged in now from the caller's address.
    #[must_use]
    pub fn permissions_of(
        &self,
        access: &Access,
        user: &Arc<Actor>,
        caller: &Caller,
    ) -> BTreeSet<&'static str> {
        let Some(policies) = self.authorizer.policies(access).filter(|_| !user.is_disabled) else {
            return BTreeSet::new();
        };
        let environment = Environment {
            network: caller.client_ip,
            time_s: self.node.now().0 / SECOND_NS,
            second_factor_age_s: Some(0),
        };
        let governed = self
            .authorizer
            .actions
            .iter()
            .filter(|it| !matches!(it.permission, Permission::Nothing | Permission::OwnAccess));
        let granted = governed
            .filter(|action| evaluator(&policies, user, action, environment).verdict() != Verdict::Never);
        granted.map(|action| action.permission.name()).collect()
    }

    /// Compiles the `policies` field of a request, below commit priority.
    pub(crate) async fn validate_policies(
        &self,
        request: Request<'_>,
        text: String,
    ) -> Result<Policies, AuthError> {
        let actions = self.authorizer.policy_actions();
        let validate = move || {
            Policies::validate(&text, &actions)
                .map_err(|error| AuthError::invalid_field("/policies", error.to_string()))
        };
        self.await_read(request.deadline, node::run_query(move || Ok(validate())))
            .await?
    }

    /// Warnings about invalid or questionable parts of the stored policies, which still apply.
    #[must_use]
    pub fn policy_warnings(&self, access: &Access) -> Vec<String> {
        let Some(policies) = self.authorizer.policies(access) else {
            return vec![
                "this version cannot read the stored policies, so only administrators are allowed".to_owned(),
            ];
        };
        let invalid_parts = policies.warnings().into_iter().map(|problem| problem.to_string());
        invalid_parts
            .chain(unknown_name_warnings(access, &policies))
            .collect()
    }
}

/// Names that may be misspelt. They are not rejected, because a policy may be written before its users exist.
fn unknown_name_warnings(access: &Access, policies: &Policies) -> Vec<String> {
    const WARNINGS_MAX: usize = 10;
    let is_unused = |role: &&str| {
        !policy::ROLE_NAMES.contains(role) && !access.actors().any(|user| user.roles.contains(*role))
    };
    let roles = policies
        .referenced_roles()
        .into_iter()
        .filter(is_unused)
        .map(|role| format!("no user has the role {role:?}"));
    let users = policies
        .referenced_users()
        .into_iter()
        .filter(|name| access.actor_by_name(name).is_none());
    roles
        .chain(users.map(|name| format!("no user is called {name:?}")))
        .take(WARNINGS_MAX)
        .collect()
}
