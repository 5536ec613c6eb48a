//! Decides which parts of an opening must be stored, checks them, and compares them with those of an existing account.

use super::{AccountOpening, invalid};
use crate::writes::account_numbers::NumberPlan;
use crate::{AccountLabel, AuthError, NumberRefusal, Request, Writes};
use ledger::{AccountId, EncryptedMetadata, LedgerDescription};
use node::{AccountParts, Preconditions};
use payment_model::AccountRef;
use records::Collection;
use std::collections::BTreeSet;

/// The parts that a request stores, and what it relies on.
#[derive(Default)]
pub(crate) struct PartsPlan {
    pub(super) parts: AccountParts,
    /// What screening reads of the parts.
    pub(crate) texts: Vec<(AccountId, EncryptedMetadata)>,
    /// The hashes of the numbers, and the ids that derive from them.
    pub(super) missing_accounts: Vec<AccountId>,
    /// Whether the operation of any part would need a second person.
    pub(super) needs_approval: bool,
}

#[derive(Clone, Copy)]
pub(super) enum Part<'a> {
    Label(&'a AccountLabel),
    Number(&'a AccountRef),
    OverdraftLimit(u128),
}

/// How an existing account compares with a part.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stored {
    Missing,
    Same,
    Different,
}

impl PartsPlan {
    /// Hands the parts to the sequencer.
    pub(crate) fn add_to(&self, preconditions: &mut Preconditions) {
        preconditions.missing_accounts.extend(&self.missing_accounts);
        if self.parts != AccountParts::default() {
            preconditions.account_parts = Some(Box::new(self.parts.clone()));
        }
    }

    /// Takes everything but the texts.
    pub(super) fn take_parts(&mut self) -> Self {
        Self {
            parts: std::mem::take(&mut self.parts),
            missing_accounts: std::mem::take(&mut self.missing_accounts),
            ..Self::default()
        }
    }
}

impl AccountOpening {
    pub(super) fn parts(&self) -> Vec<Part<'_>> {
        let parts = [
            self.label.as_ref().map(Part::Label),
            self.number.as_ref().map(Part::Number),
            self.overdraft_limit.map(Part::OverdraftLimit),
        ];
        parts.into_iter().flatten().collect()
    }
}

impl Writes {
    /// Fails if any part that the request would store is refused.
    pub(super) async fn plan_parts(
        &self,
        request: Request<'_>,
        openings: &[AccountOpening],
        mut new_ledgers: Vec<LedgerDescription>,
        is_one_block: bool,
    ) -> Result<PartsPlan, AuthError> {
        let ids = Vec::from_iter(openings.iter().map(|it| it.account.id));
        let stored = self.account_facts(request.deadline, &ids).await?;
        let (mut plan, mut ledgers_in_use) = (PartsPlan::default(), BTreeSet::new());
        let mut twins: Vec<(usize, AccountId)> = Vec::new();
        for (index, opening) in openings.iter().enumerate() {
            let parts = match stored[index] {
                Some(_) if is_one_block => continue,
                Some(_) => self.unfinished_parts(opening)?,
                None => {
                    self.check_default_code(index, opening)?;
                    ledgers_in_use.insert(opening.account.ledger);
                    opening.parts()
                }
            };
            for part in parts {
                match part {
                    Part::Label(label) => self.add_label(&mut plan, opening, label)?,
                    Part::Number(number) => {
                        let twin = self.add_number(&mut plan, index, opening, number)?;
                        twins.extend(twin.map(|twin| (index, twin)));
                    }
                    Part::OverdraftLimit(limit) => {
                        plan.needs_approval |= self.node.is_approval_enabled();
                        plan.parts.overdraft_limits.push((opening.account.id, limit));
                    }
                }
            }
        }
        let twin_ids = Vec::from_iter(twins.iter().map(|(_, twin)| *twin));
        let twin_facts = self.account_facts(request.deadline, &twin_ids).await?;
        for ((index, twin), facts) in twins.into_iter().zip(twin_facts) {
            if facts.is_some() || ids.contains(&twin) {
                let refusal = NumberRefusal::Taken;
                return Err(AuthError::NumberRefused { index, refusal });
            }
        }
        plan.missing_accounts.extend(twin_ids);
        new_ledgers.retain(|it| ledgers_in_use.contains(&it.ledger));
        plan.parts.ledgers = new_ledgers;
        Ok(plan)
    }

    fn check_default_code(&self, index: usize, opening: &AccountOpening) -> Result<(), AuthError> {
        // Before its first block, a ledger has neither a chart nor accounts, and shows no defaults yet.
        if !opening.has_default_code || self.node.status().height.0 == 0 {
            return Ok(());
        }
        let (controls, code) = (self.node.controls(), opening.account.code.0);
        // The upgrade would take the new account for one of an earlier release.
        if !controls.has_safe_defaults() {
            return Err(AuthError::RulesNotActive);
        }
        if !controls
            .compliance()
            .report_chart(u64::MAX)
            .has_default_type(code)
        {
            let detail = format!(
                "stands for the code {code}, which the chart of accounts or an account from before the upgrade uses otherwise; give `code`"
            );
            return Err(invalid(index, "kind", detail));
        }
        Ok(())
    }

    fn add_label(
        &self,
        plan: &mut PartsPlan,
        opening: &AccountOpening,
        label: &AccountLabel,
    ) -> Result<(), AuthError> {
        let (id, controls) = (opening.account.id, self.node.controls());
        let mut document = self.label_document(id, label)?;
        let compliance = controls.compliance();
        let is_frozen = compliance.freeze(id.0).is_some()
            || compliance.lacks_customer_freeze(id.0, opening.account.user_data_128);
        plan.needs_approval |= is_frozen && controls.approval().is_some();
        let screened =
            compliance_jobs::with_birth_date(serde_json::json!(label), opening.metadata.as_deref());
        plan.texts
            .push((id, self.node.encrypt_metadata(screened.to_string().as_bytes())));
        self.make_part_erasable(id, &mut document.value)?;
        plan.parts.labels.push(document);
        Ok(())
    }

    /// Returns the id that derives from the number, if no account may have it.
    fn add_number(
        &self,
        plan: &mut PartsPlan,
        index: usize,
        opening: &AccountOpening,
        stated: &AccountRef,
    ) -> Result<Option<AccountId>, AuthError> {
        let refused = |refusal| AuthError::NumberRefused { index, refusal };
        self.check_for_card_number("account_number", &stated.to_string())?;
        let number = opening.number_in_currency();
        let number = number.ok_or_else(|| refused(NumberRefusal::LedgerHasNoCurrency))?;
        let metadata = opening.metadata.as_deref().unwrap_or_default();
        let (mut entry, twin) = match self.plan_number(opening.account.id, metadata.as_bytes(), &number)? {
            NumberPlan::Settled(outcome) => return outcome.map(|()| None).map_err(refused),
            NumberPlan::Store { entry, twin } => (entry, twin),
        };
        if plan.parts.numbers.iter().any(|it| it.hash == entry.hash) {
            return Err(refused(NumberRefusal::Taken));
        }
        plan.needs_approval |= self.number_needs_approval(stated)?;
        plan.texts.push((entry.account, entry.number.clone()));
        plan.missing_accounts.push(AccountId(entry.hash));
        self.make_part_erasable(entry.account, &mut entry.number)?;
        plan.parts.numbers.push(entry);
        Ok(twin)
    }

    fn make_part_erasable(&self, id: AccountId, text: &mut EncryptedMetadata) -> Result<(), AuthError> {
        if let Some(set) = self.node.key_set()? {
            self.node.make_erasable(&set, [id; 2], text)?;
        }
        Ok(())
    }

    /// What an interrupted opening across shards may have left out.
    fn unfinished_parts<'a>(&self, opening: &'a AccountOpening) -> Result<Vec<Part<'a>>, AuthError> {
        let (id, mut missing) = (opening.account.id, Vec::new());
        if self.node.is_erased(id) {
            return Ok(missing);
        }
        for part in opening.parts() {
            match self.compare_part(opening, part)? {
                Stored::Missing => missing.push(part),
                Stored::Same => {}
                Stored::Different => return Ok(Vec::new()),
            }
        }
        Ok(missing)
    }

    /// The result that names a part in which the existing account differs. An omitted part is not compared.
    pub(super) fn first_difference(
        &self,
        opening: &AccountOpening,
    ) -> Result<Option<&'static str>, AuthError> {
        for part in opening.parts() {
            if self.compare_part(opening, part)? != Stored::Same {
                return Ok(Some(match part {
                    Part::Label(_) => api_types::accounts::DIFFERENT_NAME,
                    Part::Number(_) => api_types::accounts::DIFFERENT_NUMBER,
                    Part::OverdraftLimit(_) => api_types::accounts::DIFFERENT_OVERDRAFT_LIMIT,
                }));
            }
        }
        Ok(None)
    }

    /// A retry may arrive after a renaming or a lowered limit, so the first name and the highest limit match too. An
    /// account without a limit never matches, because a restore keeps only the highest limit of a lost opening.
    fn compare_part(&self, opening: &AccountOpening, part: Part<'_>) -> Result<Stored, AuthError> {
        let (id, records) = (opening.account.id, self.node.records());
        let (is_present, is_same) = match part {
            Part::Label(_) | Part::Number(_) if self.node.is_erased(id) => (true, true),
            Part::Label(label) => {
                self.node.key_set()?;
                let current = records.document(Collection::AccountLabels, id.0);
                let first = records.earlier_versions(Collection::AccountLabels, id.0).last();
                let mut is_same = false;
                for document in current
                    .cloned()
                    .into_iter()
                    .chain(first.map(|it| it.to_document()))
                {
                    is_same |= AccountLabel::decrypt(&self.node, id, &document)? == *label;
                }
                (current.is_some(), is_same)
            }
            Part::Number(_) => {
                let hash = opening.number_in_currency().map(|it| self.number_hash(&it));
                let holder = hash.and_then(|it| records.number_holder(it));
                (records.number_of(id).is_some(), holder == Some(id))
            }
            Part::OverdraftLimit(limit) => {
                let stored = self.node.controls().compliance().overdraft(id.0);
                (
                    stored.highest > 0,
                    stored.limit > 0 && [stored.limit, stored.highest].contains(&limit),
                )
            }
        };
        Ok(match (is_present, is_same) {
            (false, _) => Stored::Missing,
            (true, true) => Stored::Same,
            (true, false) => Stored::Different,
        })
    }
}
