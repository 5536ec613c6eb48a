//! The compiled form of a policy, and its evaluation.
//!
//! Evaluation uses three-valued logic: true, false and unknown. A condition is unknown if it reads a missing
//! input, or if Cedar fails to evaluate it, for example on overflow. `false && unknown` is false and `true ||
//! unknown` is true.

use crate::cedar::{Expression, Subject};
use crate::event::{Field, Fields};
use crate::{Action, Environment, Event};
use access_state::Actor;
use std::collections::BTreeSet;
use std::sync::Arc;

/// A policy's scope and conditions.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Condition {
    Constant(bool),
    All(Vec<Self>),
    Any(Vec<Self>),
    Not(Box<Self>),
    /// If, then, else.
    If(Box<[Self; 3]>),
    /// The field has one of these values, which are sorted.
    OneOf(Field, Arc<[u128]>),
    LessThan(Field, u128),
    FieldsEqual(Field, Field),
    /// The field equals this attribute of the user.
    EqualsAttribute(Field, String),
    Role(String),
    User(String),
    /// The operation is one of these.
    Action(BTreeSet<&'static str>),
    /// Any other expression, interpreted by Cedar.
    Cedar(Arc<Expression>),
}

/// The inputs of an evaluation. Those that are `None` are unknown.
#[derive(Clone, Copy, Default)]
pub(crate) struct Inputs<'a> {
    pub subject: Option<Subject<'a>>,
    pub environment: Option<&'a Environment>,
    pub event: Option<&'a Event>,
}

impl Condition {
    pub(crate) fn one_of(field: Field, values: impl IntoIterator<Item = u128>) -> Self {
        let sorted: BTreeSet<u128> = values.into_iter().collect();
        match sorted.is_empty() {
            true => Self::Constant(false),
            false => Self::OneOf(field, sorted.into_iter().collect()),
        }
    }

    pub(crate) fn negated(self) -> Self {
        match self {
            Self::Constant(value) => Self::Constant(!value),
            other => Self::Not(Box::new(other)),
        }
    }

    pub(crate) fn all(parts: impl IntoIterator<Item = Self>) -> Self {
        Self::join(parts, false)
    }

    pub(crate) fn any(parts: impl IntoIterator<Item = Self>) -> Self {
        Self::join(parts, true)
    }

    /// Joins parts by `||` if `short_circuit_value` is true, else by `&&`. Constants are folded and chains are flattened.
    fn join(parts: impl IntoIterator<Item = Self>, short_circuit_value: bool) -> Self {
        let mut joined = Vec::new();
        for part in parts {
            match (part, short_circuit_value) {
                (Self::Constant(value), _) if value == short_circuit_value => {
                    return Self::Constant(short_circuit_value);
                }
                (Self::Constant(_), _) => {}
                (Self::Any(inner), true) | (Self::All(inner), false) if joined.is_empty() => joined = inner,
                (Self::Any(inner), true) | (Self::All(inner), false) => joined.extend(inner),
                (other, _) => joined.push(other),
            }
        }
        match joined.len() {
            0 => Self::Constant(!short_circuit_value),
            1 => joined.remove(0),
            _ if short_circuit_value => Self::Any(joined),
            _ => Self::All(joined),
        }
    }

    /// Partially evaluates the condition for an operation and, if given, a user. Fields outside `present_fields` are
    /// 0.
    pub(crate) fn bind(&self, user: Option<&Actor>, action: &Action, present_fields: Fields) -> Self {
        self.map_leaves(&|leaf| leaf.bind_leaf(user, action, present_fields))
    }

    /// Replaces every comparison, and folds the constants that result.
    pub(crate) fn map_leaves(&self, replace: &impl Fn(&Self) -> Self) -> Self {
        let map = |part: &Self| part.map_leaves(replace);
        match self {
            Self::All(parts) => Self::all(parts.iter().map(map)),
            Self::Any(parts) => Self::any(parts.iter().map(map)),
            Self::Not(inner) => map(inner).negated(),
            Self::If(parts) => match map(&parts[0]) {
                Self::Constant(value) => map(&parts[if value { 1 } else { 2 }]),
                test => Self::If(Box::new([test, map(&parts[1]), map(&parts[2])])),
            },
            leaf => replace(leaf),
        }
    }

    fn bind_leaf(&self, user: Option<&Actor>, action: &Action, present_fields: Fields) -> Self {
        match (self, user) {
            (Self::Action(names), _) => Self::Constant(names.contains(action.name)),
            (Self::Role(role), Some(user)) => Self::Constant(user.roles.contains(role)),
            (Self::User(name), Some(user)) => Self::Constant(user.name == *name),
            (Self::EqualsAttribute(field, name), Some(user)) => {
                let value = user.attributes.get(name).and_then(|text| field.parse(text));
                Self::one_of(*field, value).bind_leaf(Some(user), action, present_fields)
            }
            // An attribute is never empty, so it never equals a field that has no value.
            (Self::EqualsAttribute(field, _), None) if !present_fields.has(*field) => Self::Constant(false),
            _ => {
                let empty_event = Event::default();
                let inputs = Inputs {
                    subject: user.map(|user| Subject { user, action }),
                    environment: None,
                    event: (!self.fields().intersects(present_fields)).then_some(&empty_event),
                };
                self.evaluate(&inputs)
                    .map_or_else(|| self.clone(), Self::Constant)
            }
        }
    }

    /// Returns `None` if the result is unknown.
    pub(crate) fn evaluate(&self, inputs: &Inputs<'_>) -> Option<bool> {
        match self {
            Self::Constant(value) => Some(*value),
            Self::All(parts) => short_circuit(false, parts, inputs),
            Self::Any(parts) => short_circuit(true, parts, inputs),
            Self::Not(inner) => inner.evaluate(inputs).map(|value| !value),
            Self::If(parts) => parts[if parts[0].evaluate(inputs)? { 1 } else { 2 }].evaluate(inputs),
            Self::OneOf(field, values) => Some(values.binary_search(&inputs.event?.get(*field)).is_ok()),
            Self::LessThan(field, bound) => Some(inputs.event?.get(*field) < *bound),
            Self::FieldsEqual(one, other) => Some(inputs.event?.get(*one) == inputs.event?.get(*other)),
            Self::Cedar(expression) => expression.evaluate(inputs),
            // `bind` resolves these.
            Self::EqualsAttribute(..) | Self::Role(_) | Self::User(_) | Self::Action(_) => None,
        }
    }

    /// Calls `visit` for every comparison.
    pub(crate) fn for_each_leaf<'a>(&'a self, visit: &mut impl FnMut(&'a Self)) {
        match self {
            Self::All(parts) | Self::Any(parts) => parts.iter().for_each(|part| part.for_each_leaf(visit)),
            Self::If(parts) => parts.iter().for_each(|part| part.for_each_leaf(visit)),
            Self::Not(inner) => inner.for_each_leaf(visit),
            leaf => visit(leaf),
        }
    }

    /// The event fields that the condition reads.
    pub(crate) fn fields(&self) -> Fields {
        let mut fields = Fields::NONE;
        self.for_each_leaf(&mut |leaf| {
            fields = fields.union(match leaf {
                Self::OneOf(field, _) | Self::LessThan(field, _) | Self::EqualsAttribute(field, _) => {
                    Fields::from_iter([*field])
                }
                Self::FieldsEqual(one, other) => Fields::from_iter([*one, *other]),
                Self::Cedar(expression) => expression.inputs_read.fields,
                _ => Fields::NONE,
            });
        });
        fields
    }
}

fn short_circuit(short_circuit_value: bool, parts: &[Condition], inputs: &Inputs<'_>) -> Option<bool> {
    let mut result = Some(!short_circuit_value);
    for part in parts {
        match part.evaluate(inputs) {
            Some(value) if value == short_circuit_value => return Some(short_circuit_value),
            Some(_) => {}
            None => result = None,
        }
    }
    result
}
