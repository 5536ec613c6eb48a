//! Turns the account numbers and currency codes of a request into account ids and ledgers.
//!
//! An unknown number gets the id that derives from it, so the ledger refuses it like any missing account, and the response
//! tells no more than it would for an id.

use crate::{AuthError, NamedAccount, Request, Writes};
use boxed_async::boxed;
use ledger::{AccountId, LedgerId, Posting};
use payment_model::{AccountNumber, AccountRef};

/// What a posting states in place of its account's id or its ledger.
#[derive(Clone, Debug)]
pub struct PostingNames {
    /// The posting's position.
    pub index: usize,
    pub account_number: Option<String>,
    /// The code, and the pointer to the field that has it.
    pub currency: Option<(String, String)>,
}

fn parse_number(text: &str, pointer: &str) -> Result<AccountRef, AuthError> {
    AccountRef::parse(text)
        .map_err(|error| AuthError::invalid_field(pointer, format!("is not valid: {error}")))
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
        let currencies = self.reads.currency_by_ledger(request).await?;
        let mut ambiguous = Vec::new();
        for PostingNames {
            index,
            account_number,
            currency,
        } in names
        {
            let posting = &mut postings[*index];
            if let Some((code, pointer)) = currency {
                let mut ledgers = currencies
                    .iter()
                    .filter(|(_, it)| it.eq_ignore_ascii_case(code.trim()));
                let unknown = || {
                    AuthError::invalid_field(
                        pointer,
                        "is the currency of no ledger; describe one with `shanraq ledger describe`",
                    )
                };
                posting.ledger = LedgerId(*ledgers.next().ok_or_else(unknown)?.0);
                ambiguous.extend(ledgers.next().map(|_| *index));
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
