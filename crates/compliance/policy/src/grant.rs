//! The policies that apply to one user and one operation, and the decisions that follow from them.
//!
//! An event is allowed if a `permit` matches and no `forbid` does. Evaluation fails closed: a `forbid` that
//! cannot be evaluated counts as matching, while a `permit` that cannot be evaluated does not.

use crate::cedar::Subject;
use crate::condition::{Condition, Inputs};
use crate::event::{Field, Fields, KnownFields};
use crate::policies::Rule;
use crate::source::with_stack;
use crate::{Action, Environment, Event, PolicyControl, Target};
use access_state::Actor;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The outcome of authorization before any individual event of the request is evaluated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Every event is allowed.
    Always,
    /// No event is allowed.
    Never,
    /// Each event needs its own decision.
    Depends,
}

/// A decision with its reasons.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// Whether the event is allowed.
    pub is_allowed: bool,
    /// The determining policies, by `@id` or position. Empty if no policy permits the event, or if the
    /// operation is exempt from policies.
    pub determining_policies: Vec<String>,
}

/// A policy partially evaluated for one user and one operation.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct BoundRule {
    id: Arc<str>,
    pub is_forbid: bool,
    pub condition: Condition,
    /// The operation that the policy is evaluated against.
    action: Action,
}

/// The policies that apply to one user and one operation.
#[derive(Debug)]
pub struct Grant {
    user: Arc<Actor>,
    pub(crate) action: Action,
    pub(crate) rules: Vec<BoundRule>,
    fields_read: Fields,
    reads_time: bool,
}

impl Grant {
    pub(crate) fn new(
        rules: &[Rule],
        user: &Arc<Actor>,
        action: &Action,
        equivalent_actions: &[Option<&Action>],
    ) -> Self {
        let applies = |rule: &&Rule| match action.policy_control {
            PolicyControl::Policies => true,
            PolicyControl::BuiltInRoles => rule.is_forbid || rule.is_built_in,
            PolicyControl::Exempt => false,
        };
        let present_fields = action.fields();
        let mut bound_rules = Vec::new();
        for rule in rules.iter().filter(applies) {
            let is_forbidden_by_name =
                |other: &&Action| rule.is_forbid && rule.references.operations.contains(other.name);
            for effective_action in std::iter::once(action).chain(
                equivalent_actions
                    .iter()
                    .copied()
                    .flatten()
                    .filter(is_forbidden_by_name),
            ) {
                let condition = with_stack(rule.stack_bytes, || {
                    rule.condition.bind(Some(user), effective_action, present_fields)
                });
                if condition != Condition::Constant(false) {
                    bound_rules.push(BoundRule {
                        id: rule.id.clone(),
                        is_forbid: rule.is_forbid,
                        condition,
                        action: *effective_action,
                    });
                }
            }
        }
        let fields = bound_rules.iter().map(|rule| rule.condition.fields());
        let mut grant = Self {
            user: user.clone(),
            action: *action,
            fields_read: fields.fold(Fields::NONE, Fields::union),
            rules: bound_rules,
            reads_time: false,
        };
        grant.reads_time = grant.input_paths().contains("context.time");
        grant
    }

    fn evaluate_rule(
        &self,
        rule: &BoundRule,
        environment: &Environment,
        event: Option<&Event>,
    ) -> Option<bool> {
        rule.condition
            .evaluate(&self.inputs_for_rule(rule, environment, event))
    }

    fn inputs_for_rule<'a>(
        &'a self,
        rule: &'a BoundRule,
        environment: &'a Environment,
        event: Option<&'a Event>,
    ) -> Inputs<'a> {
        Inputs {
            subject: Some(Subject {
                user: &self.user,
                action: &rule.action,
            }),
            environment: Some(environment),
            event,
        }
    }

    /// Creates an evaluator, resolving up front every rule that depends only on the environment.
    #[must_use]
    pub fn evaluator(self: Arc<Self>, environment: Environment) -> Evaluator {
        let (mut is_permitted, mut is_forbidden) =
            (self.action.policy_control == PolicyControl::Exempt, false);
        let (mut undecided_permits, mut undecided_forbids) = (Vec::new(), Vec::new());
        let empty_event = Event::default();
        for (index, rule) in self.rules.iter().enumerate() {
            let matches = match self.action.targets.is_empty() {
                true => self
                    .evaluate_rule(rule, &environment, Some(&empty_event))
                    .or(Some(rule.is_forbid)),
                false => self.evaluate_rule(rule, &environment, None),
            };
            match (matches, rule.is_forbid) {
                (Some(false), _) => {}
                (Some(true), true) => is_forbidden = true,
                (Some(true), false) => is_permitted = true,
                (None, true) => undecided_forbids.push(index),
                (None, false) => undecided_permits.push(index),
            }
        }
        let verdict = match (is_permitted, is_forbidden) {
            (_, true) => Verdict::Never,
            (false, _) if undecided_permits.is_empty() => Verdict::Never,
            (true, _) if undecided_forbids.is_empty() => Verdict::Always,
            _ => Verdict::Depends,
        };
        Evaluator {
            grant: self,
            environment,
            verdict,
            undecided_permits: (!is_permitted).then_some(undecided_permits),
            undecided_forbids,
        }
    }

    /// Whether a policy reads `context.time`.
    #[must_use]
    pub fn reads_time(&self) -> bool {
        self.reads_time
    }

    /// The inputs that the grant's policies read, by their paths in policy text.
    #[must_use]
    pub fn input_paths(&self) -> BTreeSet<&'static str> {
        let present_fields = self.action.fields();
        let fields = self.fields_read.iter().filter(|field| present_fields.has(*field));
        let mut inputs: BTreeSet<_> = fields.map(Field::path).collect();
        for rule in &self.rules {
            rule.condition.for_each_leaf(&mut |leaf| {
                if let Condition::Cedar(expression) = leaf {
                    inputs.extend(expression.inputs_read.environment_paths());
                }
            });
        }
        inputs
    }
}

/// Authorizes the events of one request.
#[derive(Clone, Debug)]
pub struct Evaluator {
    grant: Arc<Grant>,
    environment: Environment,
    verdict: Verdict,
    /// The undecided permits, by index into the grant's rules. `None` if another one already matches.
    undecided_permits: Option<Vec<usize>>,
    undecided_forbids: Vec<usize>,
}

impl Evaluator {
    /// The verdict that applies to all events.
    #[must_use]
    pub fn verdict(&self) -> Verdict {
        self.verdict
    }

    /// Whether the event is allowed.
    #[must_use]
    pub fn allows(&self, event: &Event) -> bool {
        if self.verdict != Verdict::Depends {
            return self.verdict == Verdict::Always;
        }
        let grant = &self.grant;
        let matches =
            |index: &usize| grant.evaluate_rule(&grant.rules[*index], &self.environment, Some(event));
        let is_permitted = |permits: &Vec<usize>| permits.iter().any(|rule| matches(rule) == Some(true));
        self.undecided_permits.as_ref().is_none_or(is_permitted)
            && self
                .undecided_forbids
                .iter()
                .all(|rule| matches(rule) == Some(false))
    }

    /// Whether every record that matches `event` in the known fields is allowed. Returns false if this cannot
    /// be proved.
    #[must_use]
    pub fn allows_all(&self, event: &Event, known: KnownFields) -> bool {
        if self.verdict != Verdict::Depends {
            return self.verdict == Verdict::Always;
        }
        let unknown_fields = known.unknown_fields();
        let matches =
            |index: &usize| {
                let rule = &self.grant.rules[*index];
                let condition = rule.condition.map_leaves(&|leaf| match leaf
                    .fields()
                    .intersects(unknown_fields)
                {
                    true => leaf.clone(),
                    false => {
                        let value =
                            leaf.evaluate(&self.grant.inputs_for_rule(rule, &self.environment, Some(event)));
                        value.map_or_else(|| leaf.clone(), Condition::Constant)
                    }
                });
                condition.evaluate(&self.grant.inputs_for_rule(rule, &self.environment, None))
            };
        let is_permitted = |permits: &Vec<usize>| permits.iter().any(|rule| matches(rule) == Some(true));
        self.undecided_permits.as_ref().is_none_or(is_permitted)
            && self
                .undecided_forbids
                .iter()
                .all(|rule| matches(rule) == Some(false))
    }

    /// Like [`Evaluator::allows`], but also returns the determining policies. Ignores fields that do not
    /// apply to the operation.
    #[must_use]
    pub fn explain(&self, event: &Event) -> Decision {
        let event = &event.restricted_to(self.grant.action.fields());
        let is_allowed = self.allows(event);
        let is_determining = |rule: &&BoundRule| {
            let matches = self.grant.evaluate_rule(rule, &self.environment, Some(event));
            rule.is_forbid != is_allowed && matches.unwrap_or(rule.is_forbid)
        };
        let determining_policies: BTreeSet<&str> = self
            .grant
            .rules
            .iter()
            .filter(is_determining)
            .map(|rule| &*rule.id)
            .collect();
        Decision {
            is_allowed,
            determining_policies: determining_policies.into_iter().map(str::to_owned).collect(),
        }
    }

    /// Returns an evaluator for the same policies at a different time.
    #[must_use]
    pub fn at_time(&self, time_s: u64) -> Self {
        self.grant.clone().evaluator(Environment {
            time_s,
            ..self.environment
        })
    }

    /// The grant being evaluated.
    #[must_use]
    pub fn grant(&self) -> &Arc<Grant> {
        &self.grant
    }

    /// Whether a policy reads the owner or code of an account, which the caller must then look up.
    #[must_use]
    pub fn reads_account_details(&self) -> bool {
        use Field::{AccountCode, AccountOwner, CreditCode, CreditOwner, DebitCode, DebitOwner};
        let details = [
            DebitOwner,
            DebitCode,
            CreditOwner,
            CreditCode,
            AccountOwner,
            AccountCode,
        ];
        self.grant.fields_read.intersects(details.into_iter().collect())
    }

    /// Whether two records of this kind in one ledger can get different decisions.
    #[must_use]
    pub fn distinguishes_records(&self, target: Target) -> bool {
        let non_ledger_fields = target.fields().iter().filter(|field| *field != Field::Ledger);
        self.verdict == Verdict::Depends && self.grant.fields_read.intersects(non_ledger_fields.collect())
    }
}
