//! Policy sets: loads stored policies, validates new ones, and selects those that apply to a user and an
//! operation.

use crate::cedar::ResultCache;
use crate::compile::{Compiler, References};
use crate::condition::Condition;
use crate::source::{self, Statement, with_stack};
use crate::{Action, Grant, ROLES, lint, schema};
use access_state::Actor;
use cedar_policy::{Effect, Policy, PolicySet, Schema, ValidationMode, ValidationWarning, Validator};
use miette::Diagnostic;
use quick_cache::sync::Cache;
use std::collections::{BTreeSet, HashSet};
use std::fmt;
use std::sync::Arc;

const RESULT_CACHE_CAPACITY: usize = 1 << 16;
const GRANT_CACHE_CAPACITY: usize = 1 << 13;
/// Validation stops after this many problems.
const PROBLEMS_MAX: usize = 10;
/// Cedar quotes the offending text, which may be as long as the policy.
const MESSAGE_CHARS_MAX: usize = 400;

/// A validation error in a policy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {message}")]
pub struct Problem {
    /// The 1-based line number.
    pub line: usize,
    /// A description of the error.
    pub message: String,
}

/// The errors in a policy set: the first problem of each invalid policy, for up to ten policies.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct PolicyError(pub Vec<Problem>);

impl fmt::Display for PolicyError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let problems: Vec<String> = self.0.iter().map(ToString::to_string).collect();
        out.write_str(&problems.join("; "))
    }
}

/// One compiled policy.
pub(crate) struct Rule {
    /// The policy's `@id`, or its position if it has none.
    pub id: Arc<str>,
    pub is_forbid: bool,
    pub is_built_in: bool,
    pub condition: Condition,
    pub references: References,
    pub stack_bytes: usize,
    line: usize,
}

/// The user's number and revision, the operation, and the equivalent operations whose `forbid` rules also
/// apply.
type GrantKey = (
    u64,
    u64,
    &'static str,
    [Option<&'static str>; EQUIVALENT_ACTIONS_MAX],
);

const EQUIVALENT_ACTIONS_MAX: usize = 5;

/// The policies of the built-in roles together with custom ones.
pub struct Policies {
    rules: Vec<Rule>,
    actions: Vec<Action>,
    /// The size limit that the stored policies exceed, if any.
    size_limit_problem: Option<Problem>,
    grant_cache: Cache<GrantKey, Arc<Grant>>,
}

impl Policies {
    /// Checks policies that are about to be stored: size, syntax, types, and that each can match.
    ///
    /// # Errors
    /// [`PolicyError`], with line numbers.
    pub fn validate(text: &str, actions: &[Action]) -> Result<Self, PolicyError> {
        source::check_size(text).map_err(|problem| PolicyError(vec![problem]))?;
        let (schema, _) = Schema::from_cedarschema_str(&schema(actions)).expect("the schema is valid");
        Self::compile(text, actions, Some(&Validator::new(schema)))
    }

    /// Loads stored policies. They passed the validation of the version that stored them, so only their
    /// syntax is checked; [`Policies::warnings`] lists what [`Policies::validate`] would reject now.
    ///
    /// # Errors
    /// [`PolicyError`], with line numbers.
    pub fn load(text: &str, actions: &[Action]) -> Result<Self, PolicyError> {
        Self::compile(text, actions, None)
    }

    fn compile(text: &str, actions: &[Action], validator: Option<&Validator>) -> Result<Self, PolicyError> {
        let result_cache = Arc::new(ResultCache::new(RESULT_CACHE_CAPACITY));
        let (mut rules, mut problems, mut ids) = (Vec::new(), Vec::new(), HashSet::new());
        for (text, is_built_in) in [(ROLES, true), (text, false)] {
            for (position, statement) in (1..).zip(source::split_statements(text)) {
                // Stored policies are loaded for all requests, whichever of them needs them first.
                if validator.is_some() {
                    budget::reserve(0).map_err(|it| PolicyError(vec![statement.problem(it.to_string())]))?;
                }
                let rule_compiler = RuleCompiler {
                    statement,
                    actions,
                    result_cache: &result_cache,
                    validator: validator.filter(|_| !is_built_in),
                };
                match with_stack(statement.stack_bytes(), || {
                    rule_compiler.compile(position, is_built_in)
                }) {
                    Ok(rule) if ids.insert(rule.id.clone()) => rules.push(rule),
                    Ok(rule) => {
                        problems.push(statement.problem(format!("two policies have the id {:?}", rule.id)))
                    }
                    Err(problem) => problems.push(problem),
                }
                if problems.len() == PROBLEMS_MAX {
                    break;
                }
            }
        }
        if !problems.is_empty() {
            return Err(PolicyError(problems));
        }
        Ok(Self {
            rules,
            actions: actions.to_vec(),
            size_limit_problem: source::check_size(text).err(),
            grant_cache: Cache::new(GRANT_CACHE_CAPACITY),
        })
    }

    fn custom_rules(&self) -> impl Iterator<Item = &Rule> {
        self.rules.iter().filter(|rule| !rule.is_built_in)
    }

    /// The problems that validation would report if these policies were applied now.
    #[must_use]
    pub fn warnings(&self) -> Vec<Problem> {
        let lint_problems = self.custom_rules().filter_map(|rule| {
            let message = with_stack(rule.stack_bytes, || {
                lint::never_matches_reason(rule, &self.actions)
            })?;
            Some(Problem {
                line: rule.line,
                message,
            })
        });
        self.size_limit_problem
            .iter()
            .cloned()
            .chain(lint_problems)
            .take(PROBLEMS_MAX)
            .collect()
    }

    /// The roles that custom policies reference.
    #[must_use]
    pub fn referenced_roles(&self) -> BTreeSet<&str> {
        let roles = self.custom_rules().flat_map(|rule| &rule.references.roles);
        roles.map(String::as_str).collect()
    }

    /// The users that custom policies reference.
    #[must_use]
    pub fn referenced_users(&self) -> BTreeSet<&str> {
        let users = self.custom_rules().flat_map(|rule| &rule.references.users);
        users.map(String::as_str).collect()
    }

    /// The policies that apply when this user requests this operation. The result is cached by the user's
    /// number and revision, so two different users must differ in one of them.
    ///
    /// `equivalent_actions` are operations with the same effect: a `forbid` that names one of them applies too.
    #[must_use]
    pub fn grant<const N: usize>(
        &self,
        user: &Arc<Actor>,
        action: &Action,
        equivalent_actions: [Option<&Action>; N],
    ) -> Arc<Grant> {
        const { assert!(N <= EQUIVALENT_ACTIONS_MAX) };
        let equivalent_names = std::array::from_fn(|index| equivalent_actions.get(index)?.map(|it| it.name));
        let key = (user.number, user.revision, action.name, equivalent_names);
        metrics::Cache::PolicyGrants
            .count(self.grant_cache.get(&key))
            .unwrap_or_else(|| {
                let grant = Arc::new(Grant::new(&self.rules, user, action, &equivalent_actions));
                self.grant_cache.insert(key, grant.clone());
                grant
            })
    }
}

struct RuleCompiler<'a> {
    statement: Statement<'a>,
    actions: &'a [Action],
    result_cache: &'a Arc<ResultCache>,
    validator: Option<&'a Validator>,
}

impl RuleCompiler<'_> {
    fn compile(&self, position: usize, is_built_in: bool) -> Result<Rule, Problem> {
        let statement = &self.statement;
        let policy =
            Policy::parse(None, statement.text).map_err(|error| self.problem_from_diagnostic(&error))?;
        let json = policy
            .to_json()
            .map_err(|error| self.problem_from_diagnostic(&error))?;
        let mut compiler = Compiler {
            actions: self.actions,
            result_cache: self.result_cache,
            stack_bytes: statement.stack_bytes(),
            is_stored: self.validator.is_none(),
            references: References::default(),
        };
        let condition = compiler
            .policy(&json)
            .map_err(|message| statement.problem(message))?;
        let id = policy.annotation("id").filter(|id| !id.is_empty());
        let rule = Rule {
            id: id.map_or_else(|| format!("policy-{position}").into(), Arc::from),
            is_forbid: policy.effect() == Effect::Forbid,
            is_built_in,
            condition,
            references: compiler.references,
            stack_bytes: statement.stack_bytes(),
            line: statement.line_at(0),
        };
        if let Some(validator) = self.validator {
            self.validate(validator, policy, &rule)?;
        }
        Ok(rule)
    }

    fn validate(&self, validator: &Validator, policy: Policy, rule: &Rule) -> Result<(), Problem> {
        // Our message explains a mistake such as `action == Action::"post"` better than Cedar's error does.
        if let Some(reason) = rule.references.problems.first() {
            return Err(self.problem(None, reason));
        }
        let policy_set =
            PolicySet::from_policies([policy]).map_err(|error| self.problem_from_diagnostic(&error))?;
        let result = validator.validate(&policy_set, ValidationMode::Strict);
        if let Some(error) = result
            .validation_errors()
            .min_by_key(|error| diagnostic_offset(*error).unwrap_or(usize::MAX))
        {
            return Err(self.problem_from_diagnostic(error));
        }
        let is_impossible =
            |warning: &ValidationWarning| matches!(warning, ValidationWarning::ImpossiblePolicy(_));
        match lint::never_matches_reason(rule, self.actions) {
            Some(reason) => Err(self.problem(None, &reason)),
            None if result.validation_warnings().any(is_impossible) => Err(self.problem(
                None,
                "the policy can never match, because its condition is always false",
            )),
            None => Ok(()),
        }
    }

    fn problem_from_diagnostic(&self, error: &dyn Diagnostic) -> Problem {
        let message = error.to_string();
        // Each policy is parsed on its own, so Cedar's id for it is meaningless.
        let mut message = message.trim_start_matches("for policy `policy0`, ").to_owned();
        let label = error
            .labels()
            .and_then(|mut labels| Some(labels.next()?.label()?.to_owned()));
        for hint in label.into_iter().chain(error.help().map(|help| help.to_string())) {
            message = format!("{message} ({hint})");
        }
        self.problem(diagnostic_offset(error), &message)
    }

    fn problem(&self, offset: Option<usize>, message: &str) -> Problem {
        Problem {
            line: self.statement.line_at(offset.unwrap_or(0)),
            message: message.chars().take(MESSAGE_CHARS_MAX).collect(),
        }
    }
}

fn diagnostic_offset(error: &dyn Diagnostic) -> Option<usize> {
    error.labels()?.next().map(|label| label.offset())
}
