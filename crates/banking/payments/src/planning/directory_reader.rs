//! Asks the ledger's directory which accounts the numbers in a file name.

use payment_model::directory::Directory;
use payment_model::port::check_result_count;
use payment_model::{
    AccountNumber, LedgerPort, Mapping, NUMBERS_PER_CALL_MAX, NumberState, PaymentsError, VisitedPayment,
};
use std::collections::HashSet;

/// Up to this many numbers are remembered, so that a file that repeats them looks them up once.
const SEEN_NUMBERS_MAX: usize = 25_000;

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
