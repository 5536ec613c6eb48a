//! Compiles one policy from Cedar's JSON form to a [`Condition`], and records literals that no request can
//! match.

use crate::Action;
use crate::cedar::{Expression, InputsRead, ResultCache, attribute_path};
use crate::condition::Condition;
use crate::event::{Field, FieldType, Fields};
use crate::source::{INTERPRETED_OPERATORS_MAX, INTERPRETED_VALUES_MAX};
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Maximum number of inputs in a compiled set. Each input gets its own copy of the list of literals.
const INPUTS_MAX: usize = 16;

/// The roles, users and operations that a policy references, and the problems found while compiling it.
#[derive(Clone, Debug, Default)]
pub(crate) struct References {
    pub roles: BTreeSet<String>,
    pub users: BTreeSet<String>,
    /// Operations referenced by name rather than through their permission.
    pub operations: BTreeSet<&'static str>,
    /// Reasons to reject the policy: comparisons that are always false or too expensive.
    pub problems: Vec<String>,
}

pub(crate) struct Compiler<'a> {
    pub actions: &'a [Action],
    pub result_cache: &'a Arc<ResultCache>,
    pub stack_bytes: usize,
    /// Stored policies are exempt from the cost limits.
    pub is_stored: bool,
    pub references: References,
}

impl Compiler<'_> {
    pub(crate) fn policy(&mut self, policy: &Value) -> Result<Condition, String> {
        let mut parts = Vec::new();
        for variable in ["principal", "action", "resource"] {
            parts.push(self.scope(variable, &policy[variable]));
        }
        for clause in policy["conditions"].as_array().into_iter().flatten() {
            let body = self.compile_expression(&clause["body"])?;
            parts.push(if clause["kind"] == "unless" {
                body.negated()
            } else {
                body
            });
        }
        Ok(Condition::all(parts))
    }

    fn scope(&mut self, variable: &str, scope: &Value) -> Condition {
        match scope["op"].as_str() {
            Some("All") => Condition::Constant(true),
            Some("is") if scope["entity_type"] != entity_type(variable) => Condition::Constant(false),
            Some("is") if scope["in"].is_null() => Condition::Constant(true),
            Some("is") => self.entities(variable, &[&scope["in"]["entity"]], true),
            operator => {
                let entity_list = scope["entities"].as_array();
                let entities = entity_list.map_or_else(|| vec![&scope["entity"]], |all| all.iter().collect());
                self.entities(variable, &entities, operator == Some("in"))
            }
        }
    }

    /// Whether the variable is one of these entities or, with `includes_members`, a member of one.
    fn entities(&mut self, variable: &str, entities: &[&Value], includes_members: bool) -> Condition {
        let mut parts = Vec::new();
        let mut ledgers = Vec::new();
        for entity in entities {
            let entity = entity.get("__entity").unwrap_or(entity);
            let id = entity["id"].as_str().unwrap_or_default();
            match (variable, entity["type"].as_str().unwrap_or_default()) {
                ("principal", "User") => parts.push(self.compile_user_match(id)),
                ("principal", "Role") if includes_members => {
                    self.references.roles.insert(id.to_owned());
                    parts.push(Condition::Role(id.to_owned()));
                }
                ("principal", "Role") => self.report_impossible(format!(
                    "a user never equals a role; write `principal in Role::{id:?}`"
                )),
                ("action", "Action") => parts.push(self.compile_action_match(id, includes_members)),
                ("resource", "Ledger") => ledgers.extend(self.text(Field::Ledger, id)),
                (_, other) => self.report_impossible(format!("`{variable}` is never a {other}")),
            }
        }
        parts.push(Condition::one_of(Field::Ledger, ledgers));
        Condition::any(parts)
    }

    fn compile_user_match(&mut self, name: &str) -> Condition {
        self.references.users.insert(name.to_owned());
        Condition::User(name.to_owned())
    }

    fn compile_action_match(&mut self, id: &str, includes_members: bool) -> Condition {
        let members = self.actions.iter().filter(|action| action.permission == id);
        let mut names: BTreeSet<_> = members.map(|action| action.name).collect();
        if !includes_members && !names.is_empty() {
            names.clear();
            self.report_impossible(format!(
                "{id:?} is a permission, which no operation equals; write `action in Action::{id:?}`"
            ));
        }
        if let Some(action) = self.actions.iter().find(|action| action.name == id) {
            self.references.operations.insert(action.name);
            names.insert(action.name);
        }
        Condition::Action(names)
    }

    fn compile_expression(&mut self, node: &Value) -> Result<Condition, String> {
        let Some((operator, operands)) = node.as_object().and_then(|node| node.iter().next()) else {
            return Err(format!("{node} is not an expression"));
        };
        let (left, right) = (&operands["left"], &operands["right"]);
        let compiled = match operator.as_str() {
            "Value" => operands.as_bool().map(Condition::Constant),
            "&&" => Some(Condition::all([
                self.compile_expression(left)?,
                self.compile_expression(right)?,
            ])),
            "||" => Some(Condition::any([
                self.compile_expression(left)?,
                self.compile_expression(right)?,
            ])),
            "!" => Some(self.compile_expression(&operands["arg"])?.negated()),
            "if-then-else" => Some(Condition::If(Box::new([
                self.compile_expression(&operands["if"])?,
                self.compile_expression(&operands["then"])?,
                self.compile_expression(&operands["else"])?,
            ]))),
            "==" | "!=" if right["Value"].is_boolean() && attribute_path(left).is_none() => {
                let (operand, expects_true) = (
                    self.compile_expression(left)?,
                    right["Value"] == (operator == "=="),
                );
                Some(if expects_true { operand } else { operand.negated() })
            }
            "==" => self.compile_overlap(&[left], &[right]),
            "!=" => self.compile_overlap(&[left], &[right]).map(Condition::negated),
            "contains" => set_elements(left).and_then(|set| self.compile_overlap(&set, &[right])),
            "containsAny" => set_elements(left)
                .zip(set_elements(right))
                .and_then(|(one, other)| self.compile_overlap(&one, &other)),
            "containsAll" => set_elements(left)
                .zip(set_elements(right))
                .and_then(|(all, wanted)| {
                    let parts = wanted.iter().map(|one| self.compile_overlap(&all, &[one]));
                    let parts = (wanted.len() <= INPUTS_MAX).then(|| parts.collect::<Option<Vec<_>>>());
                    Some(Condition::all(parts??))
                }),
            "in" => self.compile_membership(left, &set_elements(right).unwrap_or_else(|| vec![right])),
            "<" => compile_less_than(left, right),
            ">" => compile_less_than(right, left),
            "<=" => compile_less_than(right, left).map(Condition::negated),
            ">=" => compile_less_than(left, right).map(Condition::negated),
            "." => field_of_type(node, FieldType::Flag).map(|flag| Condition::one_of(flag, [1])),
            _ => None,
        };
        compiled.map_or_else(|| self.compile_interpreted(node), Ok)
    }

    fn compile_interpreted(&mut self, node: &Value) -> Result<Condition, String> {
        match exceeded_limit(node) {
            Some(reason) if !self.is_stored => return Err(reason),
            reason => self.references.problems.extend(reason),
        }
        let expression = Expression::new(node, self.stack_bytes, self.result_cache.clone())?;
        Ok(Condition::Cedar(Arc::new(expression)))
    }

    fn compile_membership(&mut self, variable: &Value, groups: &[&Value]) -> Option<Condition> {
        let entities = literals(groups).filter(|all| all.iter().all(|one| one["__entity"].is_object()))?;
        Some(self.entities(variable["Var"].as_str()?, &entities, true))
    }

    /// Whether any expression on one side equals any on the other. `None` if that has no compiled form.
    fn compile_overlap(&mut self, one: &[&Value], other: &[&Value]) -> Option<Condition> {
        for (inputs, values) in [(one, other), (other, one)] {
            if let Some(values) = literals(values).filter(|_| inputs.len() <= INPUTS_MAX) {
                let parts: Option<Vec<_>> = inputs
                    .iter()
                    .map(|input| self.compile_one_of(input, &values))
                    .collect();
                if let Some(parts) = parts {
                    return Some(Condition::any(parts));
                }
            }
        }
        if one.len() * other.len() > INPUTS_MAX {
            return None;
        }
        let pairs = one
            .iter()
            .flat_map(|one| other.iter().map(move |other| (one, other)));
        let parts =
            pairs.map(|(one, other)| compile_equality(one, other).or_else(|| compile_equality(other, one)));
        Some(Condition::any(parts.collect::<Option<Vec<_>>>()?))
    }

    fn compile_one_of(&mut self, input: &Value, values: &[&Value]) -> Option<Condition> {
        let conditional = &input["if-then-else"];
        if attribute_path(&conditional["then"])
            .and(attribute_path(&conditional["else"]))
            .is_some()
        {
            let (then, otherwise) = (
                self.compile_one_of(&conditional["then"], values)?,
                self.compile_one_of(&conditional["else"], values)?,
            );
            return Some(Condition::If(Box::new([
                self.compile_expression(&conditional["if"]).ok()?,
                then,
                otherwise,
            ])));
        }
        let path = attribute_path(input)?;
        if input["Var"].is_string() && values.iter().all(|value| value["__entity"].is_object()) {
            return Some(self.entities(&path, values, false));
        }
        if path == "principal.name" {
            let names = values
                .iter()
                .map(|name| Some(self.compile_user_match(name.as_str()?)));
            return Some(Condition::any(names.collect::<Option<Vec<_>>>()?));
        }
        let field = Field::ALL.into_iter().find(|field| field.path() == path)?;
        let mut valid_values = Vec::new();
        for value in values {
            valid_values.extend(match field.kind() {
                FieldType::Text => self.text(field, value.as_str()?),
                FieldType::Number => self.number(field, value.as_i64()?),
                FieldType::Flag => Some(value.as_bool()?.into()),
                FieldType::Entity => return None,
            });
        }
        Some(Condition::one_of(field, valid_values))
    }

    fn text(&mut self, field: Field, text: &str) -> Option<u128> {
        let value = field.parse(text);
        if value.is_none() {
            self.report_impossible(format!(
                "`{}` is never {text:?}; write a decimal number up to {} without leading zeros",
                field.path(),
                field.max_value()
            ));
        }
        value
    }

    fn number(&mut self, field: Field, number: i64) -> Option<u128> {
        let value = u128::try_from(number)
            .ok()
            .filter(|value| *value <= field.max_value());
        if value.is_none() {
            self.report_impossible(format!(
                "`{}` is never {number}; use a value between 0 and {}",
                field.path(),
                field.max_value()
            ));
        }
        value
    }

    fn report_impossible(&mut self, reason: String) {
        self.references.problems.push(reason);
    }
}

/// Describes the size limit that an interpreted expression exceeds, if any.
fn exceeded_limit(node: &Value) -> Option<String> {
    /// Returns the number of operators and the number of values.
    fn size(node: &Value) -> (usize, usize) {
        let add = |sum: (usize, usize), part| {
            let part = size(part);
            (sum.0 + part.0, sum.1 + part.1)
        };
        match node {
            _ if node.get("Value").is_some() || attribute_path(node).is_some() => (0, 1),
            Value::Array(parts) => parts.iter().fold((0, 0), add),
            // An operator is an object with one key. Its operands may be in a second object.
            Value::Object(parts) => parts.values().fold((usize::from(parts.len() == 1), 0), add),
            _ => (0, 0),
        }
    }
    let (operators, values) = size(node);
    if operators > INTERPRETED_OPERATORS_MAX {
        return Some(format!(
            "a comparison has {operators} operators; the limit is {INTERPRETED_OPERATORS_MAX}"
        ));
    }
    (values > INTERPRETED_VALUES_MAX && InputsRead::from_expression(node).fields != Fields::NONE).then(|| {
        format!(
            "a computed comparison has {values} values; the limit is {INTERPRETED_VALUES_MAX}. \
             A set may be larger if it is tested directly: [\"1\", \"2\"].contains(context.credit.id)"
        )
    })
}

fn entity_type(variable: &str) -> &'static str {
    if variable == "principal" { "User" } else { "Ledger" }
}

fn set_elements(node: &Value) -> Option<Vec<&Value>> {
    Some(node["Set"].as_array()?.iter().collect())
}

/// The values, if every expression is a literal.
fn literals<'a>(nodes: &[&'a Value]) -> Option<Vec<&'a Value>> {
    nodes.iter().map(|node| node.get("Value")).collect()
}

fn field_of_type(node: &Value, kind: FieldType) -> Option<Field> {
    let path = attribute_path(node)?;
    let mut fields = Field::ALL.into_iter();
    fields.find(|field| field.path() == path && field.kind() == kind)
}

/// Compiles an equality between a field and either another field or a user attribute.
fn compile_equality(one: &Value, other: &Value) -> Option<Condition> {
    let fields_equal = |kind| {
        Some(Condition::FieldsEqual(
            field_of_type(one, kind)?,
            field_of_type(other, kind)?,
        ))
    };
    fields_equal(FieldType::Text)
        .or_else(|| fields_equal(FieldType::Number))
        .or_else(|| {
            let tag = &other["getTag"];
            let name = tag["right"]["Value"]
                .as_str()
                .filter(|_| tag["left"]["Var"] == "principal")?;
            Some(Condition::EqualsAttribute(
                field_of_type(one, FieldType::Text)?,
                name.to_owned(),
            ))
        })
}

/// `left < right`, between a field and a literal.
fn compile_less_than(left: &Value, right: &Value) -> Option<Condition> {
    let less_than = |field, bound: i128| Condition::LessThan(field, u128::try_from(bound).unwrap_or(0));
    match (
        field_of_type(left, FieldType::Number),
        field_of_type(right, FieldType::Number),
    ) {
        (Some(field), None) => Some(less_than(field, right["Value"].as_i64()?.into())),
        (None, Some(field)) => Some(less_than(field, i128::from(left["Value"].as_i64()?) + 1).negated()),
        _ => None,
    }
}
