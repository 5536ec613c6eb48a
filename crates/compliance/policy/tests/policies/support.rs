//! Test fixtures: a small operation table and users.

use access_state::{Actor, ActorKind};
use policy::{Action, Environment, Evaluator, Policies, PolicyControl, Target};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

pub const ACTIONS: [Action; 9] = [
    action("getStatus", "watch", PolicyControl::Policies, &[]),
    action("actors", "read_access", PolicyControl::Policies, &[]),
    action(
        "getAccount",
        "read_books",
        PolicyControl::Policies,
        &[Target::Account],
    ),
    action(
        "createTransfers",
        "post",
        PolicyControl::Policies,
        &[Target::Transfer],
    ),
    action(
        "createAccounts",
        "manage_accounts",
        PolicyControl::Policies,
        &[Target::Account],
    ),
    action("handover", "operate", PolicyControl::Policies, &[]),
    action("addKey", "manage_access", PolicyControl::BuiltInRoles, &[]),
    action(
        "createTransaction",
        "post",
        PolicyControl::Policies,
        &[Target::Transfer],
    ),
    action("logOut", "own_access", PolicyControl::Exempt, &[]),
];

const fn action(
    name: &'static str,
    permission: &'static str,
    control: PolicyControl,
    targets: &'static [Target],
) -> Action {
    Action {
        name,
        permission,
        policy_control: control,
        targets,
    }
}

pub fn action_named(name: &str) -> &'static Action {
    ACTIONS.iter().find(|action| action.name == name).unwrap()
}

pub fn user_with_role(role: &str, attributes: &[(&str, &str)]) -> Arc<Actor> {
    static NUMBER: AtomicU64 = AtomicU64::new(1);
    Arc::new(Actor {
        number: NUMBER.fetch_add(1, Ordering::Relaxed),
        name: role.to_owned(),
        kind: ActorKind::Person,
        roles: [role.to_owned()].into(),
        attributes: attributes
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect(),
        credentials: BTreeMap::new(),
        is_disabled: false,
        created: 1,
        revision: 1,
    })
}

/// An environment at the given hour of 2023-11-15, UTC.
pub fn at_hour(hour: u64) -> Environment {
    Environment {
        network: [127, 0, 0, 1].into(),
        time_s: 1_700_006_400 + hour * 3_600,
        second_factor_age_s: None,
    }
}

pub fn validated_policies(text: &str) -> Policies {
    Policies::validate(text, &ACTIONS).unwrap_or_else(|error| panic!("{error}"))
}

pub fn evaluator(
    policies: &Policies,
    user: &Arc<Actor>,
    action: &str,
    environment: Environment,
) -> Evaluator {
    policies
        .grant(user, action_named(action), [None, None])
        .evaluator(environment)
}
