//! Compares what two policy sets allow for one user. `policy diff` prints the result, and the node uses it to
//! prevent privilege escalation.

use crate::condition::Condition;
use crate::event::{Field, Fields};
use crate::grant::BoundRule;
use crate::samples::Samples;
use crate::{Environment, Event, Grant, Verdict};
use std::collections::BTreeSet;
use std::sync::Arc;

/// How the decisions for one user and one operation change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Difference {
    /// An event that becomes allowed.
    pub gained: Option<Event>,
    /// An event that becomes denied.
    pub lost: Option<Event>,
    /// Inputs for which only some values were compared. Other values may change too.
    pub partly_compared_inputs: BTreeSet<&'static str>,
    /// Whether the new grant may allow more than the old one, for any value of any input.
    pub may_gain: bool,
}

/// Compares grants. Users with the same roles have equal grants, so results are reused.
pub struct Comparer {
    environment: Environment,
    cache: Vec<(Arc<Grant>, Arc<Grant>, Difference)>,
}

/// Maximum number of cached results.
const CACHE_ENTRIES_MAX: usize = 1_024;

impl Comparer {
    /// Creates a comparer that evaluates its sample events in `environment`.
    #[must_use]
    pub fn new(environment: Environment) -> Self {
        Self {
            environment,
            cache: Vec::new(),
        }
    }

    /// Both grants must be for the same user and operation.
    pub fn compare(&mut self, old: &Arc<Grant>, new: &Arc<Grant>) -> Difference {
        let has_permit_rule = |grant: &Grant| grant.rules.iter().any(|rule| !rule.is_forbid);
        let is_unchanged = includes_rules(old, new, true)
            && includes_rules(new, old, true)
            && (permits_all(old) && permits_all(new)
                || includes_rules(old, new, false) && includes_rules(new, old, false));
        if is_unchanged || !has_permit_rule(old) && !has_permit_rule(new) {
            return Difference::default();
        }
        let is_same = |one: &Grant, other: &Grant| one.action == other.action && one.rules == other.rules;
        let mut cached = self.cache.iter();
        if let Some((.., difference)) =
            cached.find(|cached| is_same(&cached.0, old) && is_same(&cached.1, new))
        {
            return difference.clone();
        }
        let (mut difference, reads_user) = self.compare_on_samples(old, new);
        let only_narrows = !has_permit_rule(new)
            || (permits_all(old) || includes_rules(old, new, false)) && includes_rules(new, old, true);
        difference.may_gain =
            difference.gained.is_some() || !only_narrows && !difference.partly_compared_inputs.is_empty();
        if !reads_user && self.cache.len() < CACHE_ENTRIES_MAX {
            self.cache.push((old.clone(), new.clone(), difference.clone()));
        }
        difference
    }

    /// Evaluates both grants on sample events. Also returns whether the result depends on the user's
    /// identity.
    fn compare_on_samples(&self, old: &Arc<Grant>, new: &Arc<Grant>) -> (Difference, bool) {
        let conditions = || old.rules.iter().chain(&new.rules).map(|rule| &rule.condition);
        let mut difference = Difference::default();
        let mut reads_user = false;
        let (old_evaluator, new_evaluator) = (
            old.clone().evaluator(self.environment),
            new.clone().evaluator(self.environment),
        );
        // Unchanged policies count too: they cannot cause a difference, but they can hide one from the
        // samples.
        for condition in conditions() {
            condition.for_each_leaf(&mut |leaf| {
                if let Condition::Cedar(expression) = leaf {
                    difference
                        .partly_compared_inputs
                        .extend(expression.inputs_read.environment_paths());
                    reads_user |= expression.inputs_read.user;
                }
                if matches!(leaf, Condition::Cedar(_) | Condition::FieldsEqual(..)) {
                    difference
                        .partly_compared_inputs
                        .extend(leaf.fields().iter().map(Field::path));
                }
            });
        }
        if old_evaluator.verdict() == new_evaluator.verdict() && old_evaluator.verdict() != Verdict::Depends {
            return (difference, reads_user);
        }
        for present_fields in old.action.target_field_sets() {
            let samples = Samples::new(conditions(), present_fields);
            if !samples.are_complete() {
                let fields_read = conditions()
                    .map(Condition::fields)
                    .fold(Fields::NONE, Fields::union);
                difference
                    .partly_compared_inputs
                    .extend(fields_read.iter().map(Field::path));
            }
            for event in samples.events() {
                match (old_evaluator.allows(&event), new_evaluator.allows(&event)) {
                    (false, true) => difference.gained = difference.gained.or(Some(event)),
                    (true, false) => difference.lost = difference.lost.or(Some(event)),
                    _ => {}
                }
            }
        }
        (difference, reads_user)
    }
}

/// Whether `superset` contains every `forbid` rule (or every `permit` rule, if `is_forbid` is false) of
/// `subset`.
fn includes_rules(superset: &Grant, subset: &Grant, is_forbid: bool) -> bool {
    let is_in_superset = |rule: &BoundRule| {
        let is_equal = |other: &BoundRule| other.is_forbid == is_forbid && other.condition == rule.condition;
        superset.rules.iter().any(is_equal)
    };
    subset
        .rules
        .iter()
        .filter(|rule| rule.is_forbid == is_forbid)
        .all(is_in_superset)
}

fn permits_all(grant: &Grant) -> bool {
    let is_unconditional = |rule: &BoundRule| !rule.is_forbid && rule.condition == Condition::Constant(true);
    grant.rules.iter().any(is_unconditional)
}
