//! What a proposal would do, as its reader may see it.
//!
//! The replicated state reads no customer's text, so its own differences leave that out or hold it encrypted.

use crate::action::APPROVE_PROPOSAL;
use crate::writes::party_changes::successors;
use crate::writes::stated_texts::StatedText;
use crate::{AccountLabel, AuthError, Controls, HasAccounts as _, Payments, Request, VisibleProposal};
use boxed_async::boxed;
use compliance_jobs::Evidence;
use controls_state::compliance::{
    Compliance, ComplianceCase, ComplianceSetting, Freeze, LimitSubject, PartialFreeze, exempt_accounts,
};
use controls_state::contract::{ChangeKind, PersonalData};
use controls_state::privacy::PrivacySetting;
use controls_state::{Content, Difference, Operation, ProposalStatus, Setting};
use data_encoding::BASE64;
use ledger::{AccountId, Events, Transfer};
use payment_view::StatedPayment;
use serde_json::Value;
use std::borrow::Cow;
use std::sync::Arc;

const ERASED: &str = "(erased)";

/// The lines that [`Gateway::encrypted_line`] has made.
fn encrypted_lines(text: &str) -> impl Iterator<Item = (AccountId, Vec<u8>)> {
    text.lines().filter_map(|line| {
        let (account, ciphertext) = line.split_once(' ')?;
        Some((
            AccountId(account.parse().ok()?),
            BASE64.decode(ciphertext.as_bytes()).ok()?,
        ))
    })
}

fn has_encrypted_lines(operation: &Operation) -> bool {
    operation.kind.contract().personal_data == PersonalData::AccountKey
}

fn causes(freeze: Option<&Freeze>, shows_cases: bool) -> Vec<String> {
    let orders = freeze
        .into_iter()
        .flat_map(|it| &it.total)
        .map(|(_, reason)| format!("by order: {reason:?}"));
    let cases = freeze
        .filter(|_| shows_cases)
        .into_iter()
        .flat_map(|it| &it.cases);
    orders
        .chain(
            freeze
                .into_iter()
                .flat_map(|it| &it.partial)
                .map(PartialFreeze::describe),
        )
        .chain(cases.map(|case| format!("by the sanctions hit of case {case}")))
        .collect()
}

/// Names the accounts that would leave their customer's freeze. `is_released` gets an account and its owner.
fn releases(compliance: &Compliance, is_released: impl Fn(u128, u128) -> bool) -> Vec<String> {
    let frozen = compliance
        .freezes()
        .filter_map(|(id, it)| Some((*id, it.customer?)));
    let released = frozen.filter(|(id, owner)| is_released(*id, *owner));
    released
        .map(|(id, owner)| format!("account {id} leaves the freeze of customer {owner}"))
        .collect()
}

/// The sanctions case that a setting decides.
fn decided_case<'a>(
    compliance: &'a Compliance,
    setting: &ComplianceSetting,
) -> Option<Cow<'a, ComplianceCase>> {
    match setting {
        ComplianceSetting::ClearHit { case, .. } | ComplianceSetting::ReopenHit { case, .. } => {
            compliance.case(*case)
        }
        _ => None,
    }
}

/// The particular accounts whose restrictions or records a setting changes.
fn subject_accounts(compliance: &Compliance, setting: &ComplianceSetting) -> Vec<u128> {
    use ComplianceSetting as S;
    match setting {
        S::Unfreeze { account, .. }
        | S::NarrowFreeze { account, .. }
        | S::Overdraft { account, .. }
        | S::ResetReconciliation(account)
        | S::Limit {
            subject: LimitSubject::Account(account),
            ..
        } => vec![*account],
        S::UnfreezeCustomer { owner, .. } => {
            let frozen = compliance.freezes().filter(|(_, it)| it.customer == Some(*owner));
            frozen.map(|(id, _)| *id).collect()
        }
        S::ClearHit { .. } | S::ReopenHit { .. } => {
            decided_case(compliance, setting).map_or_else(Vec::new, |it| it.subject_accounts().to_vec())
        }
        S::Screening(_)
        | S::RemoveList(_)
        | S::Limit { .. }
        | S::Monitoring(_)
        | S::ClosePeriod { .. }
        | S::TimeZone(_)
        | S::Chart(_)
        | S::OwnersAreCustomers(_)
        | S::DropRetained { .. }
        | S::Accounting(_)
        | S::Rates(_) => Vec::new(),
    }
}

fn append(text: &mut String, lines: impl IntoIterator<Item = String>) {
    text.extend(lines.into_iter().map(|line| format!("\n{line}")));
}

impl AccountLabel {
    /// The quotes keep a name from posing as anything else.
    pub(crate) fn describe(&self) -> String {
        let parts = [
            Some(format!("{:?}", self.name)),
            (!self.aliases.is_empty()).then(|| format!("with the aliases {:?}", self.aliases)),
            self.address.as_ref().map(|it| format!("at {it:?}")),
            self.date_of_birth.as_ref().map(|it| format!("born on {it}")),
        ];
        Vec::from_iter(parts.into_iter().flatten()).join(", ")
    }
}

impl Controls {
    fn decrypt_lines(&self, text: &str) -> Result<String, AuthError> {
        let mut lines = Vec::new();
        for (account, ciphertext) in encrypted_lines(text) {
            self.node.key_set()?;
            let (plaintext, _) = self.node.read_text([account; 2], Some(&ciphertext))?;
            let plaintext = plaintext
                .as_deref()
                .map_or(ERASED.into(), String::from_utf8_lossy);
            lines.push(format!("account {account}: {plaintext}"));
        }
        Ok(lines.join("\n"))
    }

    /// Whether the caller may read the accounts that an operation is about, or `None` if it is about none.
    #[boxed]
    pub(crate) async fn shows_operation(
        &self,
        request: Request<'_>,
        operation: &Operation,
    ) -> Result<Option<bool>, AuthError> {
        // The accounts of an opening do not exist yet, so no policy can single them out.
        if matches!(
            operation.kind,
            ChangeKind::PaymentMapping | ChangeKind::CreateAccounts
        ) {
            return Ok(Some(
                self.reads.write_result_filter(request.caller).shows_all_totals(),
            ));
        }
        if has_encrypted_lines(operation) {
            let accounts: Vec<_> = encrypted_lines(&operation.difference.after)
                .map(|(id, _)| id)
                .collect();
            return self.reads.shows_accounts(request, &accounts).await.map(Some);
        }
        Ok(None)
    }

    /// Whether the caller may read the accounts that a proposed setting is about. An approver must.
    #[boxed]
    pub(crate) async fn shows_subject(
        &self,
        request: Request<'_>,
        content: &Content,
    ) -> Result<bool, AuthError> {
        let controls = self.node.controls();
        let compliance = controls.compliance();
        let accounts = match content {
            Content::Setting(Setting::Compliance(setting)) => {
                let is_about_payment =
                    decided_case(compliance, setting).is_some_and(|it| it.hit_holders().next().is_none());
                if is_about_payment && !self.reads.write_result_filter(request.caller).shows_all_records() {
                    return Ok(false);
                }
                subject_accounts(compliance, setting)
            }
            Content::Setting(Setting::Privacy(PrivacySetting::Erase { accounts, .. })) => accounts.clone(),
            _ => return Ok(true),
        };
        let accounts = Vec::from_iter(accounts.into_iter().map(AccountId));
        self.reads.shows_accounts(request, &accounts).await
    }

    /// The differences of a proposal whose content the caller may read. While it is pending, they include what it would do
    /// to the current state.
    #[boxed]
    pub(crate) async fn proposal_effects(
        &self,
        request: Request<'_>,
        visible: &VisibleProposal,
    ) -> Result<Vec<Difference>, AuthError> {
        let mut differences = visible.proposal.differences.clone();
        let is_pending = visible.status == ProposalStatus::Pending;
        let takes_part = u128::from(visible.proposal.maker) == request.caller.actor_id().0
            || self.admit(request.caller, &APPROVE_PROPOSAL).is_ok();
        match (&visible.proposal.request.content, differences.first_mut()) {
            (Content::Setting(Setting::Allow(operation)), Some(difference))
                if has_encrypted_lines(operation) =>
            {
                difference.before = self.decrypt_lines(&difference.before)?;
                difference.after = self.decrypt_lines(&difference.after)?;
            }
            (Content::Setting(Setting::Compliance(ComplianceSetting::Monitoring(Some(rules)))), _)
                if is_pending
                    && takes_part
                    && self.reads.write_result_filter(request.caller).shows_all_totals() =>
            {
                let exempt = exempt_accounts(rules).unwrap_or_default();
                let lines = releases(self.node.controls().compliance(), |id, _| exempt.contains(&id));
                differences.extend((!lines.is_empty()).then(|| Difference {
                    item: "freezes of customers".to_owned(),
                    before: String::new(),
                    after: lines.join("\n"),
                }));
            }
            (Content::Setting(Setting::Compliance(setting)), Some(difference))
                if is_pending && takes_part =>
            {
                let is_shown = self
                    .shows_subject(request, &visible.proposal.request.content)
                    .await?;
                let shows_cases = self.shows_cases(request.caller);
                self.add_compliance_effects(setting, is_shown, shows_cases, difference)
                    .await?;
            }
            (Content::Transfers { events, is_refund }, _) if is_pending => {
                // A proposal can be read and rejected while a shard is down.
                let effects = self.follow_up_effects(request, events, *is_refund).await;
                differences = effects.unwrap_or_else(|_| {
                    vec![Difference {
                        item: "parties of the original payments".to_owned(),
                        before: "cannot be read now; try again before you approve".to_owned(),
                        after: String::new(),
                    }]
                });
            }
            _ => {}
        }
        Ok(differences)
    }

    async fn add_compliance_effects(
        &self,
        setting: &ComplianceSetting,
        is_shown: bool,
        shows_cases: bool,
        Difference { before, after, .. }: &mut Difference,
    ) -> Result<(), AuthError> {
        let controls = self.node.controls();
        let compliance = controls.compliance();
        if let ComplianceSetting::ClearHit { case, note, .. } | ComplianceSetting::ReopenHit { case, note } =
            setting
            && let Some(case) = compliance.case(*case)
        {
            match is_shown {
                true => append(after, self.describe_hit(&case, note.as_deref())?),
                false => append(after, ["your policies hide the name and the reason".to_owned()]),
            }
        }
        if let ComplianceSetting::DropRetained { source, .. } = setting {
            append(before, self.compliance.retained_names(source).await?);
        }
        if !is_shown {
            return Ok(());
        }
        match setting {
            ComplianceSetting::Unfreeze { account, .. } => {
                append(before, causes(compliance.freeze(*account), shows_cases))
            }
            ComplianceSetting::NarrowFreeze { account, order, .. } => {
                let order = compliance.freeze(*account).and_then(|it| it.order_at(*order));
                append(before, order.map(|it| format!("by order: {:?}", it.reason)));
            }
            ComplianceSetting::UnfreezeCustomer { owner, order, .. } => {
                let freeze = compliance.customer_freeze(*owner);
                if order.is_none() || causes(freeze, true).len() == 1 {
                    append(after, releases(compliance, |_, customer| customer == *owner));
                }
                match order.and_then(|at| freeze?.order_at(at)) {
                    Some(order) => append(before, [format!("by order: {:?}", order.reason)]),
                    None => append(before, causes(freeze, shows_cases)),
                }
            }
            ComplianceSetting::ClearHit { case, .. } => {
                let frozen = compliance.customers_frozen_by(*case).into_iter();
                append(before, frozen.map(|owner| format!("it freezes customer {owner}")));
            }
            ComplianceSetting::RemoveList(source) => {
                let lists = &compliance.screening().lists;
                append(
                    before,
                    lists
                        .get(source)
                        .map(|it| format!("{} entries", it.summary.entries)),
                );
                after.extend((lists.len() == 1).then_some("screening is off, because no list remains"));
            }
            _ => {}
        }
        Ok(())
    }

    fn describe_hit(&self, case: &ComplianceCase, note: Option<&str>) -> Result<Vec<String>, AuthError> {
        let decrypt = |text: Option<&str>| text.map(|it| self.compliance.decrypt(case, it)).transpose();
        let note = decrypt(note)?.flatten();
        let mut lines = vec![format!(
            "reason: {:?}",
            note.as_deref().map_or(ERASED.into(), String::from_utf8_lossy)
        )];
        if let Some(json) = decrypt(case.evidence.as_deref())?.flatten() {
            let evidence: Evidence = serde_json::from_slice(&json).map_err(|_| AuthError::Internal)?;
            lines.push(format!(
                "screened text: {:?}, in {:?}",
                evidence.name, evidence.field
            ));
            let number = case
                .hit_key()
                .and_then(|key| key.number)
                .and(evidence.account_number());
            lines.extend(number.map(|it| format!("the decision applies to the account number {it}")));
            for hit in &evidence.hits {
                let (list, score) = (hit.source.name(), hit.score);
                let details = [&hit.programs[..], &hit.dates_of_birth, &hit.countries].concat();
                lines.push(format!(
                    "entry {:?} of the list {list}: {:?} {details:?}, score {score}",
                    hit.reference, hit.listed_name
                ));
            }
            lines.push(format!("metadata: {}", evidence.metadata));
        }
        lines.extend(case.observations.first().map(|it| it.detail.clone()));
        lines.push(format!("occurrences: {}", case.observation_count));
        Ok(lines)
    }

    /// For each post and refund, the text that it would inherit, and the text that it will show.
    async fn follow_up_effects(
        &self,
        request: Request<'_>,
        events: &Events<Transfer>,
        is_refund: bool,
    ) -> Result<Vec<Difference>, AuthError> {
        if !is_refund && events.events.iter().all(|it| it.pending_id.0 == 0) {
            return Ok(Vec::new());
        }
        let payments = self.with_stated_texts(events)?;
        let successors = successors(&payments, is_refund);
        if successors.is_empty() {
            return Ok(Vec::new());
        }
        let filter = self.reads.write_result_filter(request.caller);
        let mut holds = self.look_up_holds(request.deadline, &events.events).await?;
        holds.add_from_request(&events.events);
        let originals = self
            .writes
            .original_fields(request.deadline, &[&filter], &successors, is_refund)
            .await?;
        let differences = successors.iter().filter_map(|it| {
            let before = originals.get(&it.original).cloned().unwrap_or_default();
            let mut after = it.stated(&payments, &holds);
            let inherited = after.inherited_from(before.clone());
            after.0.extend(inherited.0);
            (!after.0.is_empty()).then(|| Difference {
                item: format!(
                    "parties and text of transfer {}, which follows {}",
                    events.events[it.index].id, it.original
                ),
                before: Value::Object(before.0).to_string(),
                after: Value::Object(after.0).to_string(),
            })
        });
        Ok(differences.collect())
    }

    fn with_stated_texts(&self, events: &Events<Transfer>) -> Result<Payments, AuthError> {
        let mut texts = Vec::new();
        for entry in &events.metadata {
            let index = entry.index as usize;
            let transfer = &events.events[index];
            if let (Some(json), _) = self.node.read_text(transfer.accounts(), Some(&entry.sealed))? {
                let stated = Arc::new(StatedPayment::read(String::from_utf8_lossy(&json).into_owned()));
                texts.push(StatedText { index, stated });
            }
        }
        Ok(Payments {
            stored: events.clone(),
            texts,
            unused_ids: Vec::new(),
            refusals: Default::default(),
        })
    }
}
