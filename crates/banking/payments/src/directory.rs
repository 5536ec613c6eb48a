//! Asks the ledger's directory which accounts the numbers in a file name.

use crate::import::check_result_count;
use crate::walk::VisitedPayment;
use crate::{AccountKind, AccountRef, LedgerPort, Mapping, PaymentsError, account_id};
use ledger::AccountId;
use std::collections::{HashMap, HashSet};

/// The most numbers in one call of [`LedgerPort::number_states`].
pub const NUMBERS_PER_CALL_MAX: usize = 4_000;
/// Up to this many numbers are remembered, so that a file that repeats them looks them up once.
const SEEN_NUMBERS_MAX: usize = 25_000;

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
pub(crate) type Directory = HashMap<AccountId, NumberState>;

/// Looks up numbers in batches.
pub(crate) struct DirectoryReader<'p> {
    port: &'p mut dyn LedgerPort,
    seen: HashSet<AccountNumber>,
    waiting: Vec<AccountNumber>,
    found: Directory,
}

impl<'p> DirectoryReader<'p> {
    pub(crate) fn new(port: &'p mut dyn LedgerPort) -> Self {
        Self {
            port,
            seen: HashSet::new(),
            waiting: Vec::new(),
            found: Directory::new(),
        }
    }

    pub(crate) fn add(&mut self, number: AccountNumber) -> Result<(), PaymentsError> {
        if self.seen.contains(&number) {
            return Ok(());
        }
        if self.seen.len() == SEEN_NUMBERS_MAX {
            self.seen.clear();
        }
        self.seen.insert(number.clone());
        self.waiting.push(number);
        if self.waiting.len() == NUMBERS_PER_CALL_MAX {
            self.flush()?;
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<(), PaymentsError> {
        let waiting = std::mem::take(&mut self.waiting);
        let numbers: Vec<_> = waiting.into_iter().filter(AccountNumber::can_be_listed).collect();
        if numbers.is_empty() {
            return Ok(());
        }
        let states = self.port.number_states(&numbers)?;
        check_result_count("account numbers", numbers.len(), states.len())?;
        let found = numbers
            .iter()
            .zip(states)
            .filter(|(_, state)| *state != NumberState::Derived);
        self.found
            .extend(found.map(|(number, state)| (number.derived_id(), state)));
        Ok(())
    }

    /// Adds those of a payment's numbers that are the bank's own.
    pub(crate) fn add_payment(
        &mut self,
        mapping: &Mapping,
        visited: &VisitedPayment<'_>,
    ) -> Result<(), PaymentsError> {
        let Some(currency) = visited
            .payment
            .currency
            .as_deref()
            .and_then(|it| mapping.currency(it))
        else {
            return Ok(());
        };
        let accounts = [
            &visited.batch.debtor_account.account,
            &visited.payment.creditor_account.account,
        ];
        accounts
            .into_iter()
            .flatten()
            .filter(|it| mapping.is_own(it))
            .try_for_each(|account| self.add(AccountNumber::new(account, &currency.code)))
    }

    pub(crate) fn finish(mut self) -> Result<Directory, PaymentsError> {
        self.flush()?;
        Ok(self.found)
    }
}

impl Mapping {
    /// A copy that maps the numbers of one file as the directory does.
    pub(crate) fn with_directory(&self, directory: Directory) -> Self {
        let mut mapping = self.clone();
        mapping.directory = directory;
        mapping.ids = crate::ids::IdCache::enabled();
        mapping
    }

    /// The id of the account that one of the file's numbers names.
    pub(crate) fn own_account_id(&self, account: &AccountRef, currency: &str) -> AccountId {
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
