//! Customers. A customer is the owner of accounts: their `user_data_128`, unless that is 0.
//!
//! A customer's freeze becomes a cause in the [`Freeze`] of each account, so whatever enforces or shows freezes needs no
//! owners. This state has no accounts: each shard reports those of frozen customers to [`Controls::freeze_with_customers`].

use super::{Compliance, Freeze, Map, pairs};
use crate::Controls;
use ledger::{Account, TimestampNs};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Customers {
    /// Whether owners are customers until somebody sets that.
    is_on_by_default: bool,
    pub(super) setting: Option<bool>,
    /// By owner.
    #[serde(with = "pairs")]
    freezes: Map<u128, Freeze>,
    /// See [`Compliance::customer_revision`].
    revision: u64,
}

impl Customers {
    pub(super) fn is_unused(&self) -> bool {
        !self.is_on_by_default && self.setting.is_none() && self.revision == 0
    }
}

pub(crate) fn customer_freeze_item(owner: u128) -> String {
    format!("freeze of customer {owner}")
}

impl Compliance {
    /// Whether hits and monitoring treat the accounts of one owner as one customer.
    #[must_use]
    pub fn owners_are_customers(&self) -> bool {
        self.customers.setting.unwrap_or(self.customers.is_on_by_default)
    }

    /// Makes owners customers, unless somebody has declared that the field means something else.
    pub(crate) fn treat_owners_as_customers(&mut self) {
        self.customers.is_on_by_default = true;
    }

    /// What somebody has set [`Self::owners_are_customers`] to.
    #[must_use]
    pub fn customer_setting(&self) -> Option<bool> {
        self.customers.setting
    }

    /// The customer to whom an account belongs.
    #[must_use]
    pub fn customer_of(&self, account: &Account) -> Option<u128> {
        let has_customer = self.owners_are_customers() && !self.is_approved_bank_account(account.id.0);
        Some(account.user_data_128).filter(|owner| *owner != 0 && has_customer)
    }

    /// The frozen customers, by owner.
    pub fn customer_freezes(&self) -> impl ExactSizeIterator<Item = (&u128, &Freeze)> {
        self.customers.freezes.iter()
    }

    /// The freeze of a customer, if they are frozen.
    #[must_use]
    pub fn customer_freeze(&self, owner: u128) -> Option<&Freeze> {
        self.customers.freezes.get(&owner)
    }

    /// Increases whenever existing accounts may have come under a customer's freeze.
    #[must_use]
    pub fn customer_revision(&self) -> u64 {
        self.customers.revision
    }

    /// Whether the account belongs to a frozen customer, and does not have that cause yet.
    #[must_use]
    pub fn lacks_customer_freeze(&self, account: u128, owner: u128) -> bool {
        self.customers.freezes.contains_key(&owner)
            && !self.is_approved_bank_account(account)
            && self.freeze(account).is_none_or(|it| it.customer.is_none())
    }

    /// The customers whom a case has frozen.
    #[must_use]
    pub fn customers_frozen_by(&self, case: u64) -> Vec<u128> {
        let frozen = self.customer_freezes().filter(|(_, it)| it.cases.contains(&case));
        frozen.map(|(owner, _)| *owner).collect()
    }

    /// Changes the causes of a customer's freeze, and thereby freezes or unfreezes them.
    pub(super) fn edit_customer_freeze(&mut self, now: u64, owner: u128, edit: impl FnOnce(&mut Freeze)) {
        let stored = self.customer_freeze(owner).cloned();
        self.customers.revision += u64::from(stored.is_none());
        let mut freeze = stored.unwrap_or_else(|| Freeze::beginning_at(now));
        edit(&mut freeze);
        if freeze.has_cause() {
            self.customers.freezes.insert_mut(owner, freeze);
        } else {
            self.customers.freezes.remove_mut(&owner);
            self.release_accounts(now);
        }
    }

    /// Applies a new declaration of the bank's own accounts to the frozen customers.
    pub(super) fn follow_declaration(&mut self, now: u64) {
        if !self.customers.freezes.is_empty() {
            self.customers.revision += 1;
            self.release_accounts(now);
        }
    }

    /// Removes a customer's freeze from the accounts that it no longer covers.
    fn release_accounts(&mut self, now: u64) {
        for (&account, freeze) in &self.freezes.clone() {
            if let Some(owner) = freeze.customer
                && (self.customer_freeze(owner).is_none() || self.is_approved_bank_account(account))
            {
                self.edit_freeze(now, account, |freeze| freeze.customer = None);
            }
        }
    }
}

impl Controls {
    /// Freezes accounts, each given with its owner. It skips those whose customer has been unfrozen since they were found.
    ///
    /// [`Compliance::revision`] stays, because commands name it, and the verifier does not repeat this step.
    pub fn freeze_with_customers(&mut self, now: TimestampNs, accounts: &[(u128, u128)]) {
        self.revision += 1;
        for &(account, owner) in accounts {
            if self.compliance.lacks_customer_freeze(account, owner) {
                self.compliance
                    .edit_freeze(now.0, account, |freeze| freeze.customer = Some(owner));
            }
        }
    }
}
