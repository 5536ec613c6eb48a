//! Turns the account numbers and currency codes of a request into account ids and ledgers, and finds the ledgers that it omits.
//!
//! An unknown number gets the id that derives from it, so the ledger refuses it like any missing account, and the response
//! tells no more than it would for an id.

use crate::{AuthError, NamedAccount, Request, Writes};
use boxed_async::boxed;
use ledger::{AccountId, LedgerId, Posting, Side, Transfer};
use payment_model::{AccountNumber, AccountRef};
use std::collections::BTreeMap;

/// What a posting states in place of its account's id or its ledger. With neither name, it takes the ledger of its account.
#[derive(Clone, Debug)]
pub struct PostingNames {
    /// The posting's position.
    pub index: usize,
    pub account_number: Option<String>,
    /// The code, and the pointer to the field that has it.
    pub currency: Option<(String, String)>,
}

/// A transfer that omits its ledger, or states a currency.
#[derive(Clone, Debug)]
pub struct OpenLedger {
    /// The transfer's position.
    pub index: usize,
    /// The code, and the pointer to the field that has it.
    pub currency: Option<(String, String)>,
}

/// The ledgers that have a currency. There is at least one.
fn ledgers_of(
    currencies: &BTreeMap<u32, String>,
    (code, pointer): &(String, String),
) -> Result<Vec<LedgerId>, AuthError> {
    let matching = currencies
        .iter()
        .filter(|(_, it)| it.eq_ignore_ascii_case(code.trim()));
    let ledgers = Vec::from_iter(matching.map(|(ledger, _)| LedgerId(*ledger)));
    if ledgers.is_empty() {
        let detail = "is the currency of no ledger; describe one with `shanraq ledger describe`";
        return Err(AuthError::invalid_field(pointer, detail));
    }
    Ok(ledgers)
}

fn parse_number(text: &str, pointer: &str) -> Result<AccountRef, AuthError> {
    AccountRef::parse(text)
        .map_err(|error| AuthError::invalid_field(pointer, format!("is not valid: {error}")))
}

/// The first ledger whose debits and credits differ, or are too large to add. Postings without a ledger do not count.
fn unbalanced_ledger(postings: &[Posting]) -> Option<LedgerId> {
    let mut sums = BTreeMap::<u32, [u128; 2]>::new();
    for posting in postings.iter().filter(|it| it.ledger.0 != 0) {
        let [debits, credits] = sums.entry(posting.ledger.0).or_default();
        let sum = match posting.side {
            Side::Debit => debits,
            Side::Credit => credits,
        };
        *sum = sum.saturating_add(posting.amount.0);
    }
    sums.into_iter()
        .find(|(_, [debits, credits])| debits != credits || *debits == u128::MAX)
        .map(|(ledger, _)| LedgerId(ledger))
}

/// Gives each of the `open` postings its `own` ledger. One without gets the ledger that lacks a posting, so that the refusal is
/// about its account and not about the sums.
fn fill_ledgers(postings: &mut [Posting], open: &[usize], own: &[Option<LedgerId>]) {
    for (index, ledger) in open.iter().zip(own) {
        postings[*index].ledger = ledger.unwrap_or(LedgerId(0));
    }
    let first = postings.iter().map(|it| it.ledger).find(|it| it.0 != 0);
    let fallback = unbalanced_ledger(postings).or(first).unwrap_or(LedgerId(1));
    for (index, ledger) in open.iter().zip(own) {
        postings[*index].ledger = ledger.unwrap_or(fallback);
    }
}

impl Writes {
    /// Fills in the accounts and ledgers of the postings that have names.
    #[boxed]
    pub async fn resolve_postings(
        &self,
        request: Request<'_>,
        postings: &mut [Posting],
        names: &[PostingNames],
    ) -> Result<(), AuthError> {
        let has_no_name = |it: &&PostingNames| it.account_number.is_none() && it.currency.is_none();
        let open = Vec::from_iter(names.iter().filter(has_no_name).map(|it| it.index));
        if open.len() < names.len() {
            self.resolve_names(request, postings, names).await?;
        }
        if !open.is_empty() {
            self.take_ledgers_of_accounts(request, postings, &open).await?;
        }
        Ok(())
    }

    /// The request is not authorized yet, and an unbalanced transaction is refused with the number of a ledger. In that case, only
    /// the accounts that the caller may read decide.
    async fn take_ledgers_of_accounts(
        &self,
        request: Request<'_>,
        postings: &mut [Posting],
        open: &[usize],
    ) -> Result<(), AuthError> {
        let ids = Vec::from_iter(open.iter().map(|index| postings[*index].account));
        let facts = self.account_facts(request.deadline, &ids).await?;
        let mut own = Vec::from_iter(facts.iter().map(|it| it.map(|it| LedgerId(it.ledger))));
        fill_ledgers(postings, open, &own);
        if unbalanced_ledger(postings).is_some() {
            let filter = self.reads.write_result_filter(request.caller);
            for ((ledger, id), facts) in own.iter_mut().zip(ids).zip(facts) {
                *ledger = ledger.filter(|_| filter.shows_totals(id, facts));
            }
            fill_ledgers(postings, open, &own);
        }
        Ok(())
    }

    async fn resolve_names(
        &self,
        request: Request<'_>,
        postings: &mut [Posting],
        names: &[PostingNames],
    ) -> Result<(), AuthError> {
        let currencies = self.reads.currency_by_ledger(request).await?;
        let mut ambiguous = Vec::new();
        for PostingNames {
            index,
            account_number,
            currency,
        } in names
        {
            let posting = &mut postings[*index];
            if let Some(currency) = currency {
                let ledgers = ledgers_of(&currencies, currency)?;
                posting.ledger = ledgers[0];
                ambiguous.extend((ledgers.len() > 1).then_some(*index));
            }
            if let Some(text) = account_number {
                let pointer = format!("/postings/{index}/account_number");
                let number = parse_number(text, &pointer)?;
                let no_currency = || AuthError::invalid_field(&pointer, "needs a ledger that has a currency");
                posting.account = self.id_for_number(
                    &number,
                    currencies.get(&posting.ledger.0).ok_or_else(no_currency)?,
                );
            }
        }
        // Among several ledgers with the currency, the account's own is meant.
        let ids = Vec::from_iter(ambiguous.iter().map(|index| postings[*index].account));
        for (index, facts) in ambiguous
            .into_iter()
            .zip(self.account_facts(request.deadline, &ids).await?)
        {
            let ledger = &mut postings[index].ledger;
            if let Some(facts) = facts.filter(|it| currencies.get(&it.ledger) == currencies.get(&ledger.0)) {
                *ledger = LedgerId(facts.ledger);
            }
        }
        Ok(())
    }

    /// Gives each of the `open` transfers that has no ledger that of its accounts.
    ///
    /// No error depends on an account, because the request is not authorized yet. If the accounts are missing or have another
    /// currency, the transfer gets a ledger with which it is authorized and refused as if it had stated that.
    #[boxed]
    pub async fn resolve_ledgers(
        &self,
        request: Request<'_>,
        transfers: &mut [Transfer],
        open: &[OpenLedger],
    ) -> Result<(), AuthError> {
        let mut currencies = BTreeMap::new();
        if open.iter().any(|it| it.currency.is_some()) {
            currencies = self.reads.currency_by_ledger(request).await?;
        }
        let mut effects = Vec::from_iter(open.iter().map(|it| transfers[it.index]));
        let mut holds = self.look_up_holds(request.deadline, &effects).await?;
        holds.add_from_request(transfers);
        for effect in &mut effects {
            *effect = holds.effective_transfer(effect);
        }
        let accounts = self.transfer_accounts(request.deadline, &effects).await?;
        for (position, OpenLedger { index, currency }) in open.iter().enumerate() {
            let [debit, credit] = accounts.for_transfer(position);
            let own = debit.or(credit).map(|it| LedgerId(it.ledger));
            let ledger = &mut transfers[*index].ledger;
            let Some(currency) = currency else {
                *ledger = own.unwrap_or(LedgerId(1));
                continue;
            };
            let candidates = ledgers_of(&currencies, currency)?;
            if ledger.0 == 0 {
                *ledger = own.filter(|it| candidates.contains(it)).unwrap_or(candidates[0]);
            } else if !candidates.contains(ledger) {
                return Err(AuthError::invalid_field(
                    &currency.1,
                    "is not the currency of `ledger`",
                ));
            }
        }
        Ok(())
    }

    /// The accounts that each number names. Each comes with the pointer to its field.
    #[boxed]
    pub async fn resolve_numbers(
        &self,
        request: Request<'_>,
        numbers: Vec<(String, String)>,
    ) -> Result<Vec<NamedAccount>, AuthError> {
        if numbers.is_empty() {
            return Ok(Vec::new());
        }
        let currencies = self.reads.currency_by_ledger(request).await?;
        let resolve = |(text, pointer): (String, String)| {
            let number = parse_number(&text, &pointer)?;
            Ok(NamedAccount::Number(
                currencies
                    .values()
                    .map(|it| self.id_for_number(&number, it))
                    .collect(),
            ))
        };
        numbers.into_iter().map(resolve).collect()
    }

    fn id_for_number(&self, number: &AccountRef, currency: &str) -> AccountId {
        let derived = || AccountNumber::new(number, currency).derived_id();
        self.reads
            .account_with_number(number, currency)
            .unwrap_or_else(derived)
    }
}
