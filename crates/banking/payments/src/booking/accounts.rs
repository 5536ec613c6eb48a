//! Tracks the ledger accounts that an import uses: which exist, which may be opened, and their available
//! funds.
//!
//! A payment is sent only if its freshly read accounts allow it. A rejection by the ledger would use up the
//! transfer id, and the same file could never pay it later.

use crate::planning::directory_reader::DirectoryReader;
use ledger::{Account, AccountFlags, AccountId, Amount, CreateAccountResult, EVENTS_PER_REQUEST_MAX};
use payment_model::port::{check_result_count, split_requests};
use payment_model::{
    AccountKind, AccountNumber, LedgerPort, MappedAccount, NewAccount, NumberState, PaymentsError, Reason,
};
use std::collections::{HashMap, HashSet};

const RESERVED: &str = "its number is only an alias of an account, or that account is hidden from you; give the \
                        account its number with `shanraq account set-number`, or remove the alias. After a restore, replay first";

/// The kind of import that needs a missing account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AccountOpener {
    /// A list of opening balances.
    Bank,
    /// A payment file.
    Payment,
}

/// Why an account cannot accept a payment.
pub(crate) type Rejection = (Reason, String);

/// Cached state of the accounts that payments use.
#[derive(Default)]
pub(crate) struct AccountCache {
    /// Accounts as read or created, adjusted for the payments sent since.
    accounts: HashMap<AccountId, Account>,
    /// The overdraft limits of those accounts that may need theirs.
    overdrafts: HashMap<AccountId, Amount>,
    /// Accounts that cannot be used, with the reason.
    unusable: HashMap<AccountId, String>,
    /// Accounts that already have a note, so that each is reported once.
    noted_ids: HashSet<AccountId>,
    /// Notes about existing accounts that differ from the mapping.
    pub(crate) notes: Vec<String>,
    pub(crate) opened_count: u64,
}

impl AccountCache {
    /// Re-reads the accounts, and opens the missing ones that may be opened, in order of first use.
    pub(crate) fn load_and_open<'a>(
        &mut self,
        ledger: &mut dyn LedgerPort,
        used_accounts: impl Iterator<Item = &'a MappedAccount>,
        opener: AccountOpener,
    ) -> Result<(), PaymentsError> {
        let mut used_accounts: Vec<&MappedAccount> = used_accounts.collect();
        let holder_names: HashMap<AccountId, &str> = used_accounts
            .iter()
            .copied()
            .rev()
            .filter_map(|it| Some((it.id(), it.holder_name.as_deref()?)))
            .collect();
        let mut seen = HashSet::new();
        used_accounts.retain(|account| seen.insert(account.id()));
        self.accounts.clear();
        for request in used_accounts.chunks(EVENTS_PER_REQUEST_MAX) {
            let ids: Vec<AccountId> = request.iter().map(|account| account.id()).collect();
            let found = ledger.lookup_accounts(&ids)?;
            self.accounts
                .extend(found.into_iter().map(|account| (account.id, account)));
        }
        let mut missing = Vec::new();
        for account in used_accounts {
            match self.accounts.get(&account.id()).copied() {
                _ if account.number_state == NumberState::Reserved => {
                    self.refuse(&account.definition, RESERVED)
                }
                // The mapping does not describe an account that was opened in another way.
                existing if account.number_state != NumberState::Derived => {
                    let is_usable = existing.is_some_and(|it| it.ledger == account.definition.account.ledger);
                    if !is_usable {
                        self.refuse(
                            &account.definition,
                            "it is not in the mapping's ledger for this currency",
                        );
                    }
                }
                Some(existing) => {
                    if let Some(result) = difference(&existing, &account.definition.account)
                        && self.noted_ids.insert(existing.id)
                    {
                        self.notes.push(format!(
                            "account {}: {result}; using it unchanged",
                            display_name(&account.definition)
                        ));
                    }
                }
                None if opener == AccountOpener::Bank || account.opened_by_payments => {
                    missing.push(with_name(
                        &account.definition,
                        holder_names.get(&account.id()).copied(),
                    ));
                }
                None => {}
            }
        }
        self.refuse_claimed(ledger, &mut missing)?;
        self.create_accounts(ledger, &missing)
    }

    /// Reads the overdraft limits of the accounts whose own funds do not cover their debits.
    pub(crate) fn load_overdrafts(
        &mut self,
        ledger: &mut dyn LedgerPort,
        debits: impl Iterator<Item = (AccountId, Amount)>,
    ) -> Result<(), PaymentsError> {
        let mut totals = HashMap::<AccountId, u128>::new();
        for (id, Amount(amount)) in debits {
            let total = totals.entry(id).or_default();
            *total = total.saturating_add(amount);
        }
        totals.retain(|id, total| {
            self.accounts
                .get(id)
                .is_some_and(|it| lacks_funds(it, *total, Amount(0)))
        });
        self.overdrafts.clear();
        for ids in Vec::from_iter(totals.into_keys()).chunks(EVENTS_PER_REQUEST_MAX) {
            self.overdrafts.extend(ledger.overdraft_limits(ids)?);
        }
        Ok(())
    }

    fn refuse(&mut self, account: &NewAccount, reason: &str) {
        let text = format!("account {} cannot be used: {reason}", display_name(account));
        self.unusable.insert(account.account.id, text);
    }

    /// Removes the accounts whose numbers went to other accounts since the import began.
    fn refuse_claimed(
        &mut self,
        ledger: &mut dyn LedgerPort,
        missing: &mut Vec<NewAccount>,
    ) -> Result<(), PaymentsError> {
        let mut reader = DirectoryReader::new(ledger);
        missing
            .iter()
            .filter_map(number_of)
            .try_for_each(|number| reader.add(number))?;
        let claimed = reader.finish()?;
        for account in missing.iter().filter(|it| claimed.contains_key(&it.account.id)) {
            self.refuse(
                account,
                "another account has just been given its number; import the file again",
            );
        }
        missing.retain(|it| !claimed.contains_key(&it.account.id));
        Ok(())
    }

    /// Creates accounts without checking who may open them.
    fn create_accounts(
        &mut self,
        ledger: &mut dyn LedgerPort,
        new_accounts: &[NewAccount],
    ) -> Result<(), PaymentsError> {
        for request in split_requests(new_accounts, |account| account.metadata.as_deref()) {
            let replies = ledger.create_accounts(request)?;
            check_result_count("accounts", request.len(), replies.len())?;
            for (account, reply) in request.iter().zip(&replies) {
                self.record_result(account, reply.result);
            }
        }
        Ok(())
    }

    fn record_result(&mut self, new_account: &NewAccount, result: CreateAccountResult) {
        use CreateAccountResult as R;
        let name = display_name(new_account);
        match result {
            R::Created => self.opened_count += 1,
            R::Exists => {}
            // The ledger enforces the existing account's rules, and the money still reaches the same account.
            R::ExistsWithDifferentFlags
            | R::ExistsWithDifferentCode
            | R::ExistsWithDifferentUserData128
            | R::ExistsWithDifferentUserData64
            | R::ExistsWithDifferentUserData32
            | R::ExistsWithDifferentMetadata => {
                if self.noted_ids.insert(new_account.account.id) {
                    self.notes
                        .push(format!("account {name}: {result}; using it unchanged"));
                }
            }
            rejection => {
                let text = format!("account {name} cannot be used: {rejection}");
                self.unusable.insert(new_account.account.id, text);
                return;
            }
        }
        self.accounts
            .entry(new_account.account.id)
            .or_insert(new_account.account);
    }

    /// Returns the reason if the account cannot be used.
    pub(crate) fn unusable_reason(&self, account: &MappedAccount) -> Option<&str> {
        self.unusable.get(&account.id()).map(String::as_str)
    }

    /// Returns the debit and credit accounts, or the reason why one of them accepts no payments.
    pub(crate) fn usable_pair(
        &self,
        debit: &MappedAccount,
        credit: &MappedAccount,
    ) -> Result<[Account; 2], Rejection> {
        for account in [debit, credit] {
            if let Some(text) = self.unusable_reason(account) {
                return Err((Reason::Narrative, text.to_owned()));
            }
        }
        let payer = self.usable_account(debit, Reason::InvalidDebtorAccount, Reason::ClosedAccount)?;
        let payee = self.usable_account(
            credit,
            Reason::InvalidCreditorAccount,
            Reason::ClosedCreditorAccount,
        )?;
        Ok([payer, payee])
    }

    /// Applies the amount to both cached balances, or returns the reason why an account cannot accept it.
    pub(crate) fn reserve(
        &mut self,
        debit: &MappedAccount,
        credit: &MappedAccount,
        amount: Amount,
    ) -> Result<(), Rejection> {
        let [payer, payee] = self.usable_pair(debit, credit)?;
        if lacks_funds(
            &payer,
            amount.0,
            self.overdrafts.get(&payer.id).copied().unwrap_or_default(),
        ) {
            let text = "the debtor's account has insufficient funds".to_owned();
            return Err((Reason::InsufficientFunds, text));
        }
        let total_credits = payee
            .balances
            .credits_posted
            .0
            .saturating_add(payee.balances.credits_pending.0)
            .saturating_add(amount.0);
        if payee.flags.contains(AccountFlags::CREDITS_MUST_NOT_EXCEED_DEBITS)
            && total_credits > payee.balances.debits_posted.0
        {
            let text = "the amount exceeds the credit limit of the creditor's account".to_owned();
            return Err((Reason::NotAllowedAmount, text));
        }
        if let Some(payer) = self.accounts.get_mut(&debit.id()) {
            payer.balances.debits_posted.0 = payer.balances.debits_posted.0.saturating_add(amount.0);
        }
        if let Some(payee) = self.accounts.get_mut(&credit.id()) {
            payee.balances.credits_posted.0 = payee.balances.credits_posted.0.saturating_add(amount.0);
        }
        Ok(())
    }

    fn usable_account(
        &self,
        account: &MappedAccount,
        missing_reason: Reason,
        closed_reason: Reason,
    ) -> Result<Account, Rejection> {
        let Some(found) = self.accounts.get(&account.id()) else {
            let text = format!(
                "account {} does not exist; open it, import an opening balance for it, or set opened_by_payments in \
                 the mapping",
                display_name(&account.definition)
            );
            return Err((missing_reason, text));
        };
        if found.flags.contains(AccountFlags::CLOSED) {
            let side = if closed_reason == Reason::ClosedAccount {
                "debtor's"
            } else {
                "creditor's"
            };
            return Err((closed_reason, format!("the {side} account is closed")));
        }
        Ok(*found)
    }
}

fn lacks_funds(payer: &Account, amount: u128, overdraft: Amount) -> bool {
    let balances = &payer.balances;
    let debits = balances
        .debits_posted
        .0
        .saturating_add(balances.debits_pending.0)
        .saturating_add(amount);
    payer.flags.contains(AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS)
        && debits > balances.credits_posted.0.saturating_add(overdraft.0)
}

/// Returns how an existing account differs from the one that the mapping would create, ignoring whether it is
/// closed.
fn difference(existing: &Account, mapped: &Account) -> Option<CreateAccountResult> {
    use CreateAccountResult as R;
    let comparable_flags = |account: &Account| {
        account.flags - AccountFlags::CLOSED - AccountFlags::LINKED - AccountFlags::IMPORTED
    };
    if comparable_flags(existing) != comparable_flags(mapped) {
        Some(R::ExistsWithDifferentFlags)
    } else if existing.code != mapped.code {
        Some(R::ExistsWithDifferentCode)
    } else {
        None
    }
}

fn metadata_of(new_account: &NewAccount) -> serde_json::Value {
    let text = new_account.metadata.as_deref();
    text.and_then(|text| serde_json::from_str(text).ok())
        .unwrap_or_default()
}

fn number_of(new_account: &NewAccount) -> Option<AccountNumber> {
    let metadata = metadata_of(new_account);
    let account = payment_model::AccountRef::parse(metadata["account"].as_str()?).ok()?;
    Some(AccountNumber::new(&account, metadata["currency"].as_str()?))
}

/// Adds the holder's name to the metadata, where screening finds it.
fn with_name(definition: &NewAccount, name: Option<&str>) -> NewAccount {
    let mut named = definition.clone();
    if let Some(name) = name {
        let mut metadata = metadata_of(definition);
        metadata["name"] = name
            .chars()
            .take(payment_model::port::NAME_CHARS_MAX)
            .collect::<String>()
            .into();
        named.metadata = Some(metadata.to_string());
    }
    named
}

pub(crate) fn display_name(new_account: &NewAccount) -> String {
    let metadata = metadata_of(new_account);
    let kinds = [AccountKind::Own, AccountKind::Clearing, AccountKind::Opening];
    let field_text = |name: &str| metadata[name].as_str();
    let account = kinds.iter().find_map(|kind| field_text(kind.metadata_key()));
    match (account, field_text("currency")) {
        (Some(account), Some(currency)) => format!("{account} in {currency}"),
        _ => new_account.account.id.to_string(),
    }
}
