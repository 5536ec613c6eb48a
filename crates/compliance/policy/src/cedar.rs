//! Uses Cedar to evaluate the expressions that have no compiled form, and caches their results.

use crate::clock::Clock;
use crate::condition::Inputs;
use crate::event::{Field, FieldType, Fields};
use crate::source::with_stack;
use crate::{Action, Environment, Event};
use access_state::{Actor, ActorKind};
use cedar_policy::{
    Authorizer, Context, Decision, Entities, Entity, EntityId, EntityUid, Policy, PolicySet, Request,
    RestrictedExpression,
};
use serde_json::{Value, json};
use std::collections::{BTreeMap, HashSet};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// A user and the operation that they request.
#[derive(Clone, Copy)]
pub(crate) struct Subject<'a> {
    pub user: &'a Actor,
    pub action: &'a Action,
}

/// The inputs that an expression reads.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct InputsRead {
    pub fields: Fields,
    pub user: bool,
    pub action: bool,
    pub network: bool,
    pub time: bool,
    pub second_factor_age: bool,
}

/// The cached results of all expressions in one policy set, keyed by the inputs that each reads.
pub(crate) type ResultCache = quick_cache::sync::Cache<ResultKey, Option<bool>>;

#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct ResultKey {
    expression: u64,
    /// The user's number and revision.
    user: Option<(u64, u64)>,
    action: Option<&'static str>,
    environment: Environment,
    event: Event,
}

/// A boolean expression.
pub(crate) struct Expression {
    id: u64,
    /// The expression in Cedar's JSON form.
    text: String,
    /// One policy, which permits when the expression is true.
    policy: PolicySet,
    pub inputs_read: InputsRead,
    /// The time input that the expression compares with a constant by `<`, `<=`, `>` or `>=`. `None` for any
    /// other kind of expression.
    pub clock: Option<Clock>,
    stack_bytes: usize,
    result_cache: Arc<ResultCache>,
}

impl PartialEq for Expression {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl std::fmt::Debug for Expression {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(&self.text)
    }
}

/// Placeholder values for the parts of the environment that an expression does not read.
pub(crate) const PLACEHOLDER_ENVIRONMENT: Environment = Environment {
    network: std::net::IpAddr::V4(Ipv4Addr::UNSPECIFIED),
    time_s: 0,
    second_factor_age_s: None,
};

impl Expression {
    pub(crate) fn new(
        body: &Value,
        stack_bytes: usize,
        result_cache: Arc<ResultCache>,
    ) -> Result<Self, String> {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        let unconstrained_scope = || json!({ "op": "All" });
        let policy = json!({
            "effect": "permit", "principal": unconstrained_scope(), "action": unconstrained_scope(), "resource": unconstrained_scope(),
            "conditions": [{ "kind": "when", "body": body }],
        });
        let policy = Policy::from_json(None, policy).map_err(|error| error.to_string())?;
        Ok(Self {
            id: NEXT_ID.fetch_add(1, Ordering::Relaxed),
            text: body.to_string(),
            policy: PolicySet::from_policies([policy]).map_err(|error| error.to_string())?,
            inputs_read: InputsRead::from_expression(body),
            clock: Clock::compared_by(body),
            stack_bytes,
            result_cache,
        })
    }

    /// Returns `None` if an input that the expression reads is unknown, or if Cedar reports an error.
    pub(crate) fn evaluate(&self, inputs: &Inputs<'_>) -> Option<bool> {
        let reads = &self.inputs_read;
        let subject = match reads.user || reads.action {
            true => Some(inputs.subject?),
            false => None,
        };
        let event = match reads.fields {
            Fields::NONE => Event::default(),
            fields => inputs.event?.restricted_to(fields),
        };
        let mut environment = PLACEHOLDER_ENVIRONMENT;
        if reads.network {
            environment.network = inputs.environment?.network;
        }
        if reads.time {
            environment.time_s = inputs.environment?.time_s;
        }
        if reads.second_factor_age {
            environment.second_factor_age_s = inputs.environment?.second_factor_age_s;
        }
        let user = subject.filter(|_| reads.user).map(|subject| subject.user);
        let key = ResultKey {
            expression: self.id,
            user: user.map(|user| (user.number, user.revision)),
            action: subject
                .filter(|_| reads.action)
                .map(|subject| subject.action.name),
            environment,
            event,
        };
        metrics::Cache::PolicyResults
            .count(self.result_cache.get(&key))
            .unwrap_or_else(|| {
                let result = with_stack(self.stack_bytes, || {
                    self.evaluate_with_cedar(subject, &environment, &event)
                });
                self.result_cache.insert(key, result);
                result
            })
    }

    fn evaluate_with_cedar(
        &self,
        subject: Option<Subject<'_>>,
        environment: &Environment,
        event: &Event,
    ) -> Option<bool> {
        let principal = entity_uid("User", subject.map_or("", |subject| &subject.user.name));
        let action = entity_uid("Action", subject.map_or("", |subject| subject.action.name));
        let entities = match subject {
            None => Entities::empty(),
            Some(subject) => {
                let group = HashSet::from([entity_uid("Action", subject.action.permission)]);
                let operation = Entity::new_no_attrs(action.clone(), group);
                Entities::from_entities([user_entity(subject.user)?, operation], None).ok()?
            }
        };
        let resource = entity_uid("Ledger", &event.ledger.to_string());
        let request = Request::new(
            principal,
            action,
            resource,
            build_context(environment, event)?,
            None,
        )
        .ok()?;
        let response = Authorizer::new().is_authorized(&request, &self.policy, &entities);
        let has_failed = response.diagnostics().errors().next().is_some();
        (!has_failed).then(|| response.decision() == Decision::Allow)
    }
}

impl InputsRead {
    pub(crate) fn from_expression(node: &Value) -> Self {
        let mut reads = Self::default();
        reads.add_expression(node);
        reads
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.fields == Fields::NONE && !self.user && !self.action && self.environment_paths().next().is_none()
    }

    fn add_expression(&mut self, node: &Value) {
        let Some(path) = attribute_path(node) else {
            match node {
                Value::Array(parts) => parts.iter().for_each(|part| self.add_expression(part)),
                Value::Object(parts) => parts.values().for_each(|part| self.add_expression(part)),
                _ => {}
            }
            return;
        };
        // Reading a record reads everything in it.
        let covers = |other: &str| {
            let rest = other.strip_prefix(path.as_str());
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        };
        let fields = Field::ALL.into_iter().filter(|field| covers(field.path()));
        self.fields = self.fields.union(fields.collect());
        self.user |= path.starts_with("principal");
        self.action |= path.starts_with("action");
        self.network |= covers("context.network");
        self.time |= covers("context.time");
        self.second_factor_age |= covers("context.second_factor_age");
    }

    /// The paths, as written in policies, of the environment inputs that the expression reads.
    pub(crate) fn environment_paths(&self) -> impl Iterator<Item = &'static str> {
        let inputs = [
            (self.network, "context.network"),
            (self.time, "context.time"),
            (self.second_factor_age, "context.second_factor_age"),
        ];
        inputs
            .into_iter()
            .filter_map(|(is_read, path)| is_read.then_some(path))
    }
}

/// The dotted path of an attribute access, such as `context.debit.id`. `None` for any other expression.
pub(crate) fn attribute_path(node: &Value) -> Option<String> {
    if let Some(variable) = node["Var"].as_str() {
        return Some(variable.to_owned());
    }
    let attribute = node["."]["attr"].as_str()?;
    Some(format!("{}.{attribute}", attribute_path(&node["."]["left"])?))
}

fn entity_uid(kind: &str, name: &str) -> EntityUid {
    let kind = kind.parse().expect("the entity types have valid names");
    EntityUid::from_type_name_and_id(kind, EntityId::new(name))
}

fn user_entity(user: &Actor) -> Option<Entity> {
    let string_value = |string_value: &str| RestrictedExpression::new_string(string_value.to_owned());
    let is_person = RestrictedExpression::new_bool(user.kind == ActorKind::Person);
    let attributes = [
        ("name".to_owned(), string_value(&user.name)),
        ("is_person".to_owned(), is_person),
    ];
    let roles = user.roles.iter().map(|role| entity_uid("Role", role));
    let tags = user
        .attributes
        .iter()
        .map(|(name, value)| (name.clone(), string_value(value)));
    Entity::new_with_tags(entity_uid("User", &user.name), attributes, roles, tags).ok()
}

fn build_context(environment: &Environment, event: &Event) -> Option<Context> {
    let long_value = |value: u128| RestrictedExpression::new_long(i64::try_from(value).unwrap_or(i64::MAX));
    let seconds = i64::try_from(environment.time_s).unwrap_or(i64::MAX);
    let time = jiff::Timestamp::from_second(seconds).unwrap_or(jiff::Timestamp::MAX);
    let time = time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
    let second_factor_age_s = environment.second_factor_age_s.map_or(u128::MAX, u128::from);
    let mut pairs = vec![
        (
            "network",
            RestrictedExpression::new_ip(environment.network.to_canonical().to_string()),
        ),
        ("time", RestrictedExpression::new_datetime(time)),
        ("second_factor_age", long_value(second_factor_age_s)),
    ];
    let mut records: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for field in Field::ALL {
        let value = match field.kind() {
            FieldType::Entity => continue,
            FieldType::Number => long_value(event.get(field)),
            FieldType::Text => RestrictedExpression::new_string(field.format(event.get(field))),
            FieldType::Flag => RestrictedExpression::new_bool(event.get(field) != 0),
        };
        let name = field.path().trim_start_matches("context.");
        match name.split_once('.') {
            Some((record, name)) => records.entry(record).or_default().push((name.to_owned(), value)),
            None => pairs.push((name, value)),
        }
    }
    for (name, members) in records {
        pairs.push((name, RestrictedExpression::new_record(members).ok()?));
    }
    Context::from_pairs(pairs.into_iter().map(|(name, value)| (name.to_owned(), value))).ok()
}
