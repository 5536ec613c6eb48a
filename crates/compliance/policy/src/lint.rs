//! Finds policies that can never take effect. Cedar's validator accepts these because they are well typed.

use crate::clock::Clock;
use crate::condition::{Condition, Inputs};
use crate::event::{Field, Fields};
use crate::policies::Rule;
use crate::samples::Samples;
use crate::{Action, PolicyControl};

/// Explains why a policy, or a comparison in it, can never match. Returns `None` if the policy may match.
pub(crate) fn never_matches_reason(rule: &Rule, actions: &[Action]) -> Option<String> {
    if let Some(reason) = rule.references.problems.first() {
        return Some(reason.clone());
    }
    if let Some(role) = rule
        .references
        .roles
        .iter()
        .find(|role| !access_state::is_valid_role_name(role))
    {
        return Some(format!(
            "invalid role name {role:?}; a role name may contain only letters, digits and _"
        ));
    }
    if let Some(user) = rule
        .references
        .users
        .iter()
        .find(|user| !access_state::is_valid_user_name(user))
    {
        return Some(format!(
            "invalid user name {user:?}; a user name may contain only lower-case letters, digits and . _ - @ +"
        ));
    }
    let is_governed = |action: &&Action| match action.policy_control {
        PolicyControl::Policies => true,
        PolicyControl::BuiltInRoles => rule.is_forbid,
        PolicyControl::Exempt => false,
    };
    if actions
        .iter()
        .filter(is_governed)
        .any(|action| can_match(&rule.condition, action))
    {
        return None;
    }
    let all_fields = Field::ALL.into_iter().collect();
    let in_scope =
        |action: &&Action| rule.condition.bind(None, action, all_fields) != Condition::Constant(false);
    let actions_in_scope: Vec<&Action> = actions.iter().filter(in_scope).collect();
    let present_fields = actions_in_scope
        .iter()
        .map(|action| action.fields())
        .fold(Fields::NONE, Fields::union);
    let absent_field = rule
        .condition
        .fields()
        .iter()
        .find(|field| !present_fields.has(*field));
    Some(match (actions_in_scope.first(), absent_field) {
        (Some(action), _) if !actions_in_scope.iter().any(is_governed) => match action.policy_control {
            PolicyControl::Exempt => format!(
                "policies do not apply to {}, which is allowed for every user",
                action.name
            ),
            _ => format!(
                "a policy cannot permit {}; give the user the role security_officer",
                action.name
            ),
        },
        (Some(action), Some(field)) => format!(
            "the policy can never match, because `{}` has no value for {}",
            field.path(),
            action.name
        ),
        _ => "the policy can never match, because no request meets its conditions".to_owned(),
    })
}

fn can_match(condition: &Condition, action: &Action) -> bool {
    action.target_field_sets().any(|present_fields| {
        let bound_condition = condition.bind(None, action, present_fields);
        let matches_at_some_time = |clock: Clock| {
            let intervals = clock.conditions_per_interval(&bound_condition);
            intervals
                .is_none_or(|mut intervals| intervals.any(|then| has_matching_event(&then, present_fields)))
        };
        has_matching_event(&bound_condition, present_fields)
            && Clock::ALL.into_iter().all(matches_at_some_time)
    })
}

fn has_matching_event(bound_condition: &Condition, present_fields: Fields) -> bool {
    let samples = Samples::new([bound_condition], present_fields);
    let mut is_sampled_exactly = samples.are_complete();
    bound_condition.for_each_leaf(&mut |leaf| {
        let is_compiled = !matches!(leaf, Condition::FieldsEqual(..) | Condition::Cedar(_));
        is_sampled_exactly &= is_compiled || leaf.fields() == Fields::NONE;
    });
    let may_match = |event| {
        let inputs = Inputs {
            event: Some(&event),
            ..Inputs::default()
        };
        bound_condition.evaluate(&inputs) != Some(false)
    };
    !is_sampled_exactly || samples.events().any(may_match)
}
