//! Account numbers. A number and a currency name the account that the directory lists for them, and otherwise
//! the account whose id derives from them, as payment files open it.

use crate::{AuthError, Request, Writes};
use boxed_async::boxed;
use controls_state::Difference;
use controls_state::contract::ChangeKind;
use ledger::{Account, AccountId};
use node::replay::StepResult;
use node::{RequestBody, SubmitError};
use payment_model::{AccountNumber, AccountRef, account_names, is_opened_by_import};
use records::NumberEntry;
use std::collections::BTreeSet;

/// Why an account was not given a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NumberRefusal {
    /// The account is missing, hidden or erased.
    AccountNotFound,
    LedgerHasNoCurrency,
    /// Another account has the number in this currency.
    Taken,
    HasOtherNumber,
}

impl NumberRefusal {
    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::AccountNotFound => "account_not_found",
            Self::LedgerHasNoCurrency => "ledger_has_no_currency",
            Self::Taken => "account_number_taken",
            Self::HasOtherNumber => "account_has_other_number",
        }
    }
}

/// What giving an account a number takes.
pub(crate) enum NumberPlan {
    /// Nothing: the account has the number, or cannot get it.
    Settled(Result<(), NumberRefusal>),
    /// The entry must be stored, unless an account has the id `twin`, which derives from the number.
    Store {
        entry: NumberEntry,
        twin: Option<AccountId>,
    },
}

impl Writes {
    /// Gives an account its number, permanently. Repeating a successful call succeeds.
    #[boxed]
    pub async fn set_account_number(
        &self,
        request: Request<'_>,
        id: AccountId,
        number: &AccountRef,
    ) -> Result<Result<(), NumberRefusal>, AuthError> {
        if self.first_unmanageable(request, vec![id]).await?.is_some() || self.node.is_erased(id) {
            return Ok(Err(NumberRefusal::AccountNotFound));
        }
        self.check_for_card_number("account_number", &number.to_string())?;
        let Some(view) = self
            .await_read(request.deadline, self.node.accounts(vec![id]))
            .await?
            .pop()
        else {
            return Ok(Err(NumberRefusal::AccountNotFound));
        };
        let currencies = self.reads.currency_by_ledger(request).await?;
        let Some(currency) = currencies.get(&view.account.ledger.0) else {
            return Ok(Err(NumberRefusal::LedgerHasNoCurrency));
        };
        let in_currency = AccountNumber::new(number, currency);
        let contested = BTreeSet::from([id.0, self.number_hash(&in_currency)]);
        let _held = self.part_locks.acquire(contested, request.deadline).await?;
        let (entry, twin) = match self.plan_number(id, &view.metadata.unwrap_or_default(), &in_currency)? {
            NumberPlan::Settled(outcome) => return Ok(outcome),
            NumberPlan::Store { entry, twin } => (entry, twin),
        };
        let difference = self.foreign_number(id, number)?;
        let write = self.put_number_without_twin(request, entry, twin);
        self.with_second_person(request, ChangeKind::AccountNumber, difference, write)
            .await
    }

    /// The key of a number in the directory.
    pub(crate) fn number_hash(&self, number: &AccountNumber) -> u128 {
        self.node.account_number_hasher()(number.derived_id())
    }

    /// Decides from the directory, and from the account's `metadata`, whether the account may get a number.
    pub(crate) fn plan_number(
        &self,
        id: AccountId,
        metadata: &[u8],
        number: &AccountNumber,
    ) -> Result<NumberPlan, AuthError> {
        let (derived, hash) = (number.derived_id(), self.number_hash(number));
        if let Some(outcome) = self.stored_number_outcome(id, hash) {
            return Ok(NumberPlan::Settled(outcome));
        }
        if [hash, derived.0]
            .iter()
            .any(|it| self.node.controls().recovery().is_waiting(*it))
        {
            return Err(SubmitError::AwaitsReplay.into());
        }
        let twin = (derived != id).then_some(derived);
        if twin.is_some() && account_names::is_derived(id, &number.currency, metadata) {
            return Ok(NumberPlan::Settled(Err(NumberRefusal::HasOtherNumber)));
        }
        let entry = NumberEntry {
            account: id,
            hash,
            number: self.node.encrypt_account_number(&number.account.to_string()),
        };
        Ok(NumberPlan::Store { entry, twin })
    }

    /// Whether approval is on, and a mapping exists that does not call the number the bank's own.
    pub(crate) fn number_needs_approval(&self, number: &AccountRef) -> Result<bool, AuthError> {
        if !self.node.is_approval_enabled() {
            return Ok(false);
        }
        let mapping = self.parsed_mapping()?;
        Ok(mapping.is_some_and(|parsed| !parsed.is_ok_and(|it| it.is_own(number))))
    }

    /// Describes the assignment of a number that needs approval.
    fn foreign_number(&self, id: AccountId, number: &AccountRef) -> Result<Option<Difference>, AuthError> {
        if !self.number_needs_approval(number)? {
            return Ok(None);
        }
        Ok(Some(Difference {
            item: format!("number of account {id}"),
            before: String::new(),
            after: self.encrypted_line(
                id,
                &format!("{number}, which the mapping does not call the bank's own"),
            )?,
        }))
    }

    async fn put_number_without_twin(
        &self,
        request: Request<'_>,
        entry: NumberEntry,
        twin: Option<AccountId>,
    ) -> Result<Result<(), NumberRefusal>, AuthError> {
        loop {
            if let Some(twin) = twin
                && self.account_facts(request.deadline, &[twin]).await?[0].is_some()
            {
                return Ok(Err(NumberRefusal::Taken));
            }
            match self.put_number(request, entry.clone(), twin).await {
                Err(AuthError::Submit(SubmitError::PreconditionFailed)) => {}
                outcome => return outcome,
            }
        }
    }

    /// The hashes of the unassigned numbers of those accounts that an import defined. They go into
    /// [`node::Preconditions::missing_accounts`] before [`Self::require_no_twins`] runs, so that no assignment falls between the two.
    pub(crate) fn unassigned_numbers(&self, accounts: &[Account]) -> Vec<AccountId> {
        let (records, hash) = (self.node.records(), self.node.account_number_hasher());
        accounts
            .iter()
            .filter(|it| is_opened_by_import(it))
            .map(|it| hash(it.id))
            .filter(|hash| records.number_holder(*hash).is_none())
            .map(AccountId)
            .collect()
    }

    /// Refuses a new account whose id derives from another account's number. An existing one passes, so retries still work.
    pub(crate) async fn require_no_twins(
        &self,
        request: Request<'_>,
        accounts: &[Account],
    ) -> Result<(), AuthError> {
        let (records, controls) = (self.node.records(), self.node.controls());
        if records.numbers().next().is_none() && controls.recovery().waiting().len() == 0 {
            return Ok(());
        }
        let hash = self.node.account_number_hasher();
        for (index, account) in accounts.iter().enumerate() {
            let id = account.id;
            let hash = hash(id);
            if (records.number_holder(hash).is_some_and(|holder| holder != id)
                || controls.recovery().is_waiting(hash))
                && self.account_facts(request.deadline, &[id]).await?[0].is_none()
            {
                return Err(AuthError::invalid_field(
                    format!("/accounts/{index}/id"),
                    "derives from the number of another account; upload the file, or import it again with a \
                     current `shanraq payment-file import`",
                ));
            }
        }
        Ok(())
    }

    /// `None` if the directory has neither the account nor the hash.
    fn stored_number_outcome(&self, account: AccountId, hash: u128) -> Option<Result<(), NumberRefusal>> {
        let records = self.node.records();
        match records.number_holder(hash) {
            Some(holder) if holder == account => Some(Ok(())),
            Some(_) => Some(Err(NumberRefusal::Taken)),
            None => records
                .number_of(account)
                .map(|_| Err(NumberRefusal::HasOtherNumber)),
        }
    }

    /// The sequencer keeps the first of concurrent entries. Entries never change, so a read tells which one that was.
    /// The write fails its precondition if `twin` exists.
    async fn put_number(
        &self,
        request: Request<'_>,
        entry: NumberEntry,
        twin: Option<AccountId>,
    ) -> Result<Result<(), NumberRefusal>, AuthError> {
        let (account, hash) = (entry.account, entry.hash);
        let body = RequestBody::PutDocuments(vec![entry.into_document()]);
        let conditions = node::Preconditions {
            missing_accounts: Vec::from_iter(twin),
            ..Default::default()
        };
        self.submit_screened_if(request, body, conditions).await?;
        self.stored_number_outcome(account, hash)
            .ok_or(AuthError::OutcomeUnknown)
    }

    pub(crate) async fn replay_number(
        &self,
        request: Request<'_>,
        entry: NumberEntry,
    ) -> Result<StepResult, AuthError> {
        if self.node.accounts(vec![entry.account]).await?.is_empty() {
            return Ok(StepResult::Skipped);
        }
        let outcome = match self.stored_number_outcome(entry.account, entry.hash) {
            Some(outcome) => outcome.map(|()| StepResult::Exists),
            None => self
                .put_number(request, entry, None)
                .await?
                .map(|()| StepResult::Done),
        };
        Ok(outcome.unwrap_or_else(|refusal| StepResult::Refused(refusal.name().to_owned())))
    }
}
