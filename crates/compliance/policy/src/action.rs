//! The operations that policies can name, and the Cedar schema derived from them.

use crate::event::{Field, Fields};
use std::collections::BTreeSet;

/// An operation and the permission that it needs. Policies may name either.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Action {
    /// The operation's name.
    pub name: &'static str,
    /// The permission, which Cedar sees as an action group.
    pub permission: &'static str,
    /// The extent to which policies apply to the operation.
    pub policy_control: PolicyControl,
    /// The kinds of record that it reads or writes.
    pub targets: &'static [Target],
}

/// The extent to which policies apply to an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PolicyControl {
    /// Policies can permit and forbid it.
    Policies,
    /// Only a built-in role permits it. Policies can still forbid it.
    BuiltInRoles,
    /// Every user may call it, regardless of the policies.
    Exempt,
}

/// A kind of record. It determines which fields of an [`crate::Event`] have a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// `resource`.
    Ledger,
    /// `resource`, `context.account` and `context.flags`.
    Account,
    /// `resource`, and `amount`, `code`, `backdated_days`, `debit`, `credit` and `flags` of `context`.
    Transfer,
}

impl Target {
    pub(crate) fn fields(self) -> Fields {
        let has_value = |field: &Field| match field {
            Field::Ledger => true,
            Field::AccountId | Field::AccountOwner | Field::AccountCode => self == Self::Account,
            Field::Closing | Field::Imported => self != Self::Ledger,
            _ => self == Self::Transfer,
        };
        Field::ALL.into_iter().filter(has_value).collect()
    }
}

impl Action {
    /// For each of the operation's targets, the fields that have a value. An operation without targets yields
    /// one empty set.
    pub(crate) fn target_field_sets(&self) -> impl Iterator<Item = Fields> {
        let field_sets = self.targets.iter().map(|target| target.fields());
        field_sets.chain(self.targets.is_empty().then_some(Fields::NONE))
    }

    /// The fields that have a value for at least one of its targets.
    pub(crate) fn fields(&self) -> Fields {
        self.target_field_sets().fold(Fields::NONE, Fields::union)
    }
}

const SCHEMA_TYPES: &str = "
type Party = { id: String, owner: String, code: Long };
type Flags = {
    pending: Bool, post: Bool, void: Bool, balancing: Bool, closing: Bool, imported: Bool, scheduled: Bool,
};
type RequestContext = {
    amount: Long,
    code: Long,
    backdated_days: Long,
    flags: Flags,
    debit: Party,
    credit: Party,
    account: Party,
    network: ipaddr,
    time: datetime,
    second_factor_age: Long,
};
entity Role;
entity User in [Role] = { name: String, is_person: Bool } tags String;
entity Ledger;
";

/// The schema that policies are validated against, in Cedar's schema format.
#[must_use]
pub fn schema(actions: &[Action]) -> String {
    let permissions: BTreeSet<&str> = actions.iter().map(|action| action.permission).collect();
    let groups = permissions.iter().map(|name| format!("action \"{name}\";\n"));
    let operations = actions.iter().map(|Action { name, permission, .. }| {
        format!(
            "action \"{name}\" in [\"{permission}\"] \
             appliesTo {{ principal: [User], resource: [Ledger], context: RequestContext }};\n"
        )
    });
    std::iter::once(SCHEMA_TYPES.to_owned())
        .chain(groups)
        .chain(operations)
        .collect()
}
