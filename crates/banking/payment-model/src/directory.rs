//! Account numbers, and which accounts they name.

use crate::{AccountKind, AccountRef, Mapping, account_id};
use ledger::AccountId;
use std::collections::HashMap;

/// The most numbers in one call of [`crate::LedgerPort::number_states`].
pub const NUMBERS_PER_CALL_MAX: usize = 4_000;

/// An IBAN or another account number, in one currency.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct AccountNumber {
    pub account: AccountRef,
    pub currency: String,
}

impl AccountNumber {
    #[must_use]
    pub fn new(account: &AccountRef, currency: &str) -> Self {
        Self {
            account: account.clone(),
            currency: currency.to_owned(),
        }
    }

    /// The id under which a file would open the account.
    #[must_use]
    pub fn derived_id(&self) -> AccountId {
        account_id(AccountKind::Own, &self.account, &self.currency)
    }

    /// Numbers enter the directory as text, so it cannot hold one whose text would be read as something else.
    #[must_use]
    pub fn can_be_listed(&self) -> bool {
        matches!(self.account, AccountRef::Iban(_))
            || AccountRef::parse(&self.account.to_string()).is_ok_and(|it| it == self.account)
    }
}

/// Which account a number names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NumberState {
    /// The account with the derived id, which need not exist yet.
    Derived,
    /// Another account, which was given the number.
    Assigned(AccountId),
    /// None that a file can use or open: the number is only an alias, or belongs to a hidden account.
    Reserved,
}

/// The states other than [`NumberState::Derived`], by derived id.
pub type Directory = HashMap<AccountId, NumberState>;

impl Mapping {
    /// A copy that maps the numbers of one file as the directory does.
    pub fn with_directory(&self, directory: Directory) -> Self {
        let mut mapping = self.clone();
        mapping.directory = directory;
        mapping.ids = crate::ids::IdCache::enabled();
        mapping
    }

    /// The id of the account that one of the file's numbers names.
    pub fn own_account_id(&self, account: &AccountRef, currency: &str) -> AccountId {
        let derived = self.ids.account_id(AccountKind::Own, account, currency);
        match self.directory.get(&derived) {
            Some(NumberState::Assigned(id)) => *id,
            _ => derived,
        }
    }

    /// Redirects an account with a derived id to the one that has its number.
    pub(crate) fn apply_directory(&self, mut account: crate::MappedAccount) -> crate::MappedAccount {
        account.number_state = self
            .directory
            .get(&account.id())
            .copied()
            .unwrap_or(NumberState::Derived);
        if let NumberState::Assigned(id) = account.number_state {
            account.definition.account.id = id;
        }
        account
    }
}
