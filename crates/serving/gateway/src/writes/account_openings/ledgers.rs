//! Finds the ledger of a new account's currency, or describes it from ISO 4217.

use super::{AccountOpening, OUTDATED, invalid};
use crate::accounts::ledger_event;
use crate::action::DESCRIBE_LEDGER;
use crate::{AuthError, Request, Writes};
use history::Filter;
use ledger::{LedgerDescription, LedgerId};
use payment_model::iso_currency;

const REMEDY: &str = "describe its ledger with `shanraq ledger describe`";

impl Writes {
    /// Gives each opening its ledger and that ledger's currency. Also returns the descriptions that are not stored yet.
    pub(super) async fn with_ledgers(
        &self,
        request: Request<'_>,
        stated: &[AccountOpening],
    ) -> Result<(Vec<AccountOpening>, Vec<LedgerDescription>), AuthError> {
        let mut described = self
            .await_read(request.deadline, self.node.ledger_descriptions())
            .await?;
        let (stored_count, mut openings) = (described.len(), stated.to_vec());
        for (index, opening) in openings.iter_mut().enumerate() {
            let Some(code) = &opening.currency else { continue };
            let matching: Vec<LedgerId> = described
                .iter()
                .filter(|it| it.currency.eq_ignore_ascii_case(code))
                .map(|it| it.ledger)
                .collect();
            opening.account.ledger = match matching[..] {
                [only] => only,
                [] => {
                    let new = self.first_description(request, index, code, &described).await?;
                    let ledger = new.ledger;
                    described.push(new);
                    ledger
                }
                _ => {
                    let detail = "is the currency of several ledgers; give `ledger` instead";
                    return Err(invalid(index, "currency", detail));
                }
            };
        }
        for opening in &mut openings {
            let description = described.iter().find(|it| it.ledger == opening.account.ledger);
            opening.currency = description
                .map(|it| it.currency.clone())
                .filter(|it| !it.is_empty());
        }
        Ok((openings, described.split_off(stored_count)))
    }

    /// A description is permanent, so it must not give a meaning to amounts that exist.
    async fn first_description(
        &self,
        request: Request<'_>,
        index: usize,
        code: &str,
        described: &[LedgerDescription],
    ) -> Result<LedgerDescription, AuthError> {
        let Some(standard) = iso_currency(&code.to_ascii_uppercase()) else {
            let detail = format!("is the currency of no ledger, and ISO 4217 does not define it; {REMEDY}");
            return Err(invalid(index, "currency", detail));
        };
        let new = LedgerDescription {
            ledger: LedgerId(standard.number.into()),
            name: standard.code.to_owned(),
            currency: standard.code.to_owned(),
            scale: standard.minor_units,
        };
        let permissions =
            self.authorizer
                .permissions(&self.node.access(), request.caller, &DESCRIBE_LEDGER, None)?;
        if !permissions.allows(&ledger_event(new.ledger)) {
            return Err(AuthError::NotAllowed(DESCRIBE_LEDGER.name));
        }
        if described.iter().any(|it| it.ledger == new.ledger)
            || self.contradicts_mapping(&new)?
            || self.has_accounts_without_description(request, new.ledger).await?
        {
            let detail = format!(
                "would get ledger {} by ISO 4217, but that number or the currency is already used otherwise; {REMEDY}",
                standard.number
            );
            return Err(invalid(index, "currency", detail));
        }
        Ok(new)
    }

    /// The first payment file would describe the mapping's ledgers.
    fn contradicts_mapping(&self, new: &LedgerDescription) -> Result<bool, AuthError> {
        let Some(Ok(mapping)) = self.parsed_mapping()? else {
            return Ok(false);
        };
        let mut related = mapping
            .currencies()
            .filter(|it| it.code == new.currency || it.ledger == new.ledger);
        Ok(related.any(|it| (&it.code, it.ledger, it.scale) != (&new.currency, new.ledger, new.scale)))
    }

    async fn has_accounts_without_description(
        &self,
        request: Request<'_>,
        ledger: LedgerId,
    ) -> Result<bool, AuthError> {
        let filter = Filter {
            ledger,
            limit: 1,
            ..Filter::default()
        };
        let page = self
            .await_read(request.deadline, self.node.query_accounts(filter))
            .await?;
        if page.items.is_empty() {
            return Ok(false);
        }
        // A concurrent request may have brought both.
        match self
            .await_read(request.deadline, self.node.ledger_description(ledger))
            .await?
        {
            Some(_) => Err(OUTDATED),
            None => Ok(true),
        }
    }
}
