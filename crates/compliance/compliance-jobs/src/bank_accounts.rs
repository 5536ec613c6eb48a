//! The accounts that are known to be the bank's own. Many parties pay through them, so they identify nobody.
//!
//! They are the declared ones, and the clearing accounts that payment files opened. Those are recognized by their
//! derived ids, so the result is the same on every shard and under every mapping.
//!
//! Any other account may be a clearing account too, so it counts as a customer's only on positive evidence.

use controls_state::compliance::Compliance;
use ledger::{AccountId, EVENTS_PER_REQUEST_MAX};
use node::{AccountView, Node, Withheld};
use payment_model::account_names::{clearing_owner, identification, is_derived};
use std::collections::BTreeSet;

/// The bank's accounts, as one batch needs them. An account that cannot be classified counts as the bank's, which
/// narrows its clearances.
pub(crate) struct BankAccounts {
    /// `None` if the declarations cannot be read.
    pub declared: Option<BTreeSet<u128>>,
    /// The clearing accounts among those of the batch. They cannot have a number in the directory.
    undeclared: BTreeSet<u128>,
    /// The accounts of the batch that have evidence of a customer.
    customers: BTreeSet<u128>,
}

impl BankAccounts {
    pub(crate) async fn read(node: &Node, compliance: &Compliance, mut ids: Vec<AccountId>) -> Self {
        ids.retain(|id| id.0 != 0);
        ids.sort_unstable();
        ids.dedup();
        let (mut undeclared, mut customers) = (BTreeSet::new(), BTreeSet::new());
        for ids in ids.chunks(EVENTS_PER_REQUEST_MAX) {
            let Ok(views) = node.accounts(ids.to_vec()).await else {
                undeclared.extend(ids.iter().map(|id| id.0));
                continue;
            };
            for view in views {
                if view.withheld == Some(Withheld::KeyUnavailable) || clearing_name(&view).is_some() {
                    undeclared.insert(view.account.id.0);
                } else if has_customer(&view) {
                    customers.insert(view.account.id.0);
                }
            }
        }
        Self {
            declared: compliance.declared_bank_accounts(),
            undeclared,
            customers,
        }
    }

    /// A declaration outranks the account's own evidence.
    pub(crate) fn is_customer(&self, account: u128) -> bool {
        self.customers.contains(&account) && !self.contains(account)
    }

    pub(crate) fn contains(&self, account: u128) -> bool {
        self.undeclared.contains(&account) || self.declared.as_ref().is_none_or(|it| it.contains(&account))
    }
}

/// Whose money an account holds, as far as a control may be relaxed for it.
pub(crate) enum Holder {
    Bank,
    /// With their owner.
    Customer(u128),
    Unknown,
}

/// Only an approved declaration takes an account from its customer. A clearing account has an owner of its own.
pub(crate) fn holder_of(view: &AccountView, is_approved_as_own: bool, owners_are_customers: bool) -> Holder {
    let owner = Some(view.account.user_data_128).filter(|it| owners_are_customers && *it != 0);
    let is_clearing =
        || clearing_name(view).is_some_and(|name| owner.is_none_or(|it| it == clearing_owner(&name)));
    match is_approved_as_own || is_clearing() {
        true => Holder::Bank,
        false => owner.map_or(Holder::Unknown, Holder::Customer),
    }
}

fn fields_of(view: &AccountView) -> serde_json::Value {
    let parsed = view
        .metadata
        .as_deref()
        .and_then(|json| serde_json::from_slice(json).ok());
    parsed.unwrap_or_default()
}

/// Whether the account states a `customer_id`, or a payment file opened it under a customer's number. A name or a
/// number in the directory proves nothing, because a clearing account that was opened by hand may have both.
pub(crate) fn has_customer(view: &AccountView) -> bool {
    let customer = &fields_of(view)["customer_id"];
    customer.as_u64().is_some_and(|id| id != 0)
        || customer.as_str().is_some_and(|id| !id.trim().is_empty())
        || opening_number(view).is_some()
}

/// The id of an account that a file opened is a 128-bit hash.
pub(crate) fn may_be_derived(account: u128) -> bool {
    account > u128::from(u64::MAX)
}

/// The number under which a payment file opened the account.
pub(crate) fn opening_number(view: &AccountView) -> Option<String> {
    let number = identification(
        view.account.id,
        fields_of(view)["currency"].as_str()?,
        view.metadata.as_deref()?,
    );
    number.map(|it| it.to_string())
}

/// The name under which a payment file opened the account as a clearing account.
fn clearing_name(view: &AccountView) -> Option<String> {
    let metadata = view
        .metadata
        .as_deref()
        .filter(|_| may_be_derived(view.account.id.0))?;
    let fields = fields_of(view);
    let name = fields["clearing"].as_str()?;
    is_derived(view.account.id, fields["currency"].as_str()?, metadata).then(|| name.to_owned())
}
