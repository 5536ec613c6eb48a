//! Screens every request that can bring a name into the ledger, and records its hits.

use crate::writes::stated_texts::{StatedText, text_at};
use crate::{AuthError, Enforcer, Request};
use compliance_jobs::{Subject, SubjectText};
use controls_state::compliance::{CaseStatus, ComplianceAction, Target};
use controls_state::contract::PersonalData;
use ledger::envelope::Envelope;
use ledger::{Events, Transfer, TransferFlags, TransferId};
use node::{Preconditions, ReadError, Reply, RequestBody, Screened, SubmitError, increases};
use payment_view::Ancestry;
use records::PutDocument;
use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

/// How long a request that posts a hold waits for a rescreen, before the client is told to retry.
const RESCREEN_WAIT: Duration = Duration::from_secs(2);

pub(crate) fn needs_approval(reply: &Result<Reply, AuthError>) -> bool {
    matches!(
        reply,
        Err(AuthError::Submit(SubmitError::ApprovalRequired { .. }))
    )
}

/// The transfers that have metadata. Those that are not among `texts` are decrypted.
pub(crate) fn payment_subjects(transfers: &Events<Transfer>, texts: &[StatedText]) -> Vec<Subject> {
    let with_text = transfers.metadata.iter().filter(|at| at.has_text());
    let subjects = with_text.filter_map(|at| {
        let transfer = *node::first_to_pay(&transfers.events, at.index as usize)?;
        Some(Subject {
            target: Target::Payment(transfer.id.0),
            transfer: Some(transfer),
            with_reference: at.envelope().reference_hash.map(|_| at.sealed.clone()),
            text: match text_at(texts, at.index as usize) {
                Some(stated) => SubjectText::Stated(stated.clone()),
                None => SubjectText::Stored(at.sealed.clone()),
            },
        })
    });
    subjects.collect()
}

/// Who sent a request, as a case names them.
pub(crate) fn sender_of(request: Request<'_>) -> String {
    let user = request.caller.actor();
    user.map_or("an anonymous client", |it| &it.name).to_owned()
}

pub(crate) fn holder(account: u128, metadata: &ledger::EncryptedMetadata) -> Subject {
    Subject {
        target: Target::Holder(account),
        transfer: None,
        with_reference: None,
        text: SubjectText::Stored(metadata.clone()),
    }
}

impl Enforcer {
    /// The text of an earlier transfer, as that of a new payment.
    fn inherited_subject(
        &self,
        payment: Transfer,
        earlier: &node::TransferView,
    ) -> Result<Subject, ReadError> {
        if earlier.withheld == Some(node::Withheld::KeyUnavailable) {
            self.node.key_set()?;
        }
        let text = node::PlainText {
            metadata: Some(earlier.metadata.clone().unwrap_or_else(|| b"{}".to_vec())),
            reference: earlier.reference.clone(),
        };
        let sealed = self.node.encrypt_event_text(None, &[], Envelope::default(), text);
        Ok(Subject {
            target: Target::Payment(payment.id.0),
            transfer: Some(payment),
            with_reference: earlier.reference.as_ref().map(|_| sealed.clone()),
            text: SubjectText::Stored(sealed),
        })
    }

    /// A refund pays the parties of its original, whose names may have been listed since.
    pub(crate) async fn refund_subjects(&self, refunds: &[Transfer]) -> Result<Vec<Subject>, ReadError> {
        let originals = refunds.iter().map(|refund| TransferId(refund.user_data_128));
        let originals = self.node.transfers(originals.collect()).await?;
        let ancestry = Ancestry::of(&self.node, &originals).await?;
        let by_id: HashMap<u128, _> = originals.iter().map(|it| (it.row.transfer.id.0, it)).collect();
        let (mut subjects, mut screened) = (Vec::new(), HashSet::new());
        for refund in refunds {
            let lineage = by_id.get(&refund.user_data_128).map(|it| ancestry.lineage(it));
            for view in lineage.unwrap_or_default() {
                if screened.insert(view.row.transfer.id) {
                    subjects.push(self.inherited_subject(*refund, view)?);
                }
            }
            // One hit fails a whole chain, so each chain needs each text once.
            if !refund.flags.contains(TransferFlags::LINKED) {
                screened.clear();
            }
        }
        Ok(subjects)
    }

    /// An increase is screened as a new payment of the new total, because a clearance may cover only the old amount.
    async fn increase_subjects(&self, transfers: &Events<Transfer>) -> Result<Vec<Subject>, ReadError> {
        let increases = Vec::from_iter(increases(transfers));
        let originals = self
            .node
            .transfers(increases.iter().map(|(_, mark)| mark.original).collect())
            .await?;
        let ancestry = Ancestry::of(&self.node, &originals).await?;
        let by_id: HashMap<TransferId, _> = originals.iter().map(|it| (it.row.transfer.id, it)).collect();
        let (mut subjects, mut screened) = (Vec::new(), HashSet::new());
        for (renewal, mark) in increases {
            let lineage = by_id.get(&mark.original).map(|it| ancestry.lineage(it));
            for view in lineage
                .into_iter()
                .flatten()
                .filter(|it| screened.insert(it.row.transfer.id))
            {
                let total = Transfer {
                    amount: mark.total,
                    ..*renewal
                };
                subjects.push(self.inherited_subject(total, view)?);
            }
        }
        Ok(subjects)
    }

    pub(crate) async fn screen_transfers(
        &self,
        request: Request<'_>,
        transfers: &Events<Transfer>,
        texts: &[StatedText],
        is_refund: bool,
    ) -> Result<(Option<Screened>, Vec<Target>), AuthError> {
        if transfers
            .events
            .iter()
            .any(|it| it.flags.contains(TransferFlags::POST_PENDING_TRANSFER))
            && self.node.controls().compliance().screening().is_rescreen_due()
            && self.node.rescreened_shards().is_empty()
        {
            let limit = RESCREEN_WAIT.min(request.deadline.saturating_duration_since(Instant::now()) / 2);
            let _ = tokio::time::timeout(
                limit,
                self.compliance.wait_until(|it| !it.screening().is_rescreen_due()),
            )
            .await;
        }
        let subjects = self
            .subjects_of_transfers(request.deadline, transfers, texts, is_refund)
            .await?;
        let has_text = !subjects.is_empty();
        let (screened, named) = self.screen_and_list_named(request, subjects).await?;
        let screened = self.with_holders(request.deadline, &transfers.events, screened, has_text);
        Ok((Box::pin(screened).await?, named))
    }

    /// Everything that is screened for these transfers.
    pub(crate) async fn subjects_of_transfers(
        &self,
        deadline: Instant,
        transfers: &Events<Transfer>,
        texts: &[StatedText],
        is_refund: bool,
    ) -> Result<Vec<Subject>, AuthError> {
        let mut subjects = payment_subjects(transfers, texts);
        if !self.node.is_screening_on() {
            return Ok(subjects);
        }
        // The evidence of a hit belongs to the accounts, which a post need not name.
        let mut payments: Vec<&mut Transfer> = subjects
            .iter_mut()
            .filter_map(|it| it.transfer.as_mut())
            .collect();
        self.inherit_accounts(deadline, &mut payments).await?;
        if is_refund {
            subjects.extend(
                self.await_read(deadline, self.refund_subjects(&transfers.events))
                    .await?,
            );
        } else if increases(transfers).next().is_some() {
            subjects.extend(Box::pin(self.await_read(deadline, self.increase_subjects(transfers))).await?);
        }
        Ok(subjects)
    }

    pub(crate) async fn screen(
        &self,
        request: Request<'_>,
        subjects: Vec<Subject>,
    ) -> Result<Option<Screened>, AuthError> {
        Ok(self.screen_and_list_named(request, subjects).await?.0)
    }

    async fn screen_and_list_named(
        &self,
        request: Request<'_>,
        subjects: Vec<Subject>,
    ) -> Result<(Option<Screened>, Vec<Target>), AuthError> {
        if subjects.is_empty() || !self.node.is_screening_on() {
            return Ok((None, Vec::new()));
        }
        let screened = self
            .compliance
            .screen(subjects, sender_of(request), request.deadline);
        let screened = tokio::time::timeout_at(request.deadline.into(), screened).await;
        let (screened, named) = screened.map_err(|_| AuthError::DeadlineExceeded)??.unzip();
        Ok((screened, named.unwrap_or_default()))
    }

    /// Opens cases for the hits of transfers that need approval. Their proposal may exist and be approved, so a failure
    /// is an unknown outcome, which makes the maker repeat the same request.
    pub(crate) async fn record_hits_before_approval(
        &self,
        request: Request<'_>,
        transfers: &Events<Transfer>,
        is_refund: bool,
    ) -> Result<(), AuthError> {
        if !self.node.is_screening_on() {
            return Ok(());
        }
        let opened = Box::pin(self.open_cases(request, transfers, is_refund)).await;
        opened.map_err(|error| {
            tracing::warn!(
                ?error,
                "cannot record the sanctions hits of a request that needs approval"
            );
            AuthError::OutcomeUnknown
        })
    }

    async fn open_cases(
        &self,
        request: Request<'_>,
        transfers: &Events<Transfer>,
        is_refund: bool,
    ) -> Result<(), AuthError> {
        let (screened, _) = self.screen_transfers(request, transfers, &[], is_refund).await?;
        if screened.is_none() && !payment_subjects(transfers, &[]).is_empty() {
            return Err(SubmitError::ScreeningUnavailable.into());
        }
        let mut hits = screened.unwrap_or_default().findings;
        hits.retain(|it| !it.key.is_empty());
        for hits in hits.chunks(compliance_jobs::FINDINGS_PER_COMMAND) {
            let ids: Vec<TransferId> = hits
                .iter()
                .map(|it| TransferId(it.observation.transfers.first().copied().unwrap_or(0)))
                .collect();
            let records = self
                .await_read(request.deadline, self.node.transfer_records(ids))
                .await?;
            let (controls, mut findings) = (self.node.controls(), Vec::new());
            for (hit, record) in hits.iter().zip(records) {
                // A maker repeats the request to learn the decision.
                let is_known = controls.compliance().latest_case(&hit.key).is_some_and(|case| {
                    case.status != CaseStatus::Cleared
                        && case
                            .observations
                            .iter()
                            .any(|it| it.transfers == hit.observation.transfers)
                });
                if record == node::TransferRecord::Unused && !is_known {
                    let mut finding = hit.clone();
                    finding.target = Target::Pattern;
                    finding.observation.detail.push_str(" It needs approval.");
                    findings.push(finding);
                }
            }
            // Without room, the hits have no case until the approval screens the transfers again.
            if !findings.is_empty() && controls.compliance().has_room_for(&findings) {
                let action = controls_state::Action::Compliance(ComplianceAction::Record(findings));
                self.act_as_system(request, action).await?;
            }
        }
        Ok(())
    }

    /// Submits a request with the names that it brings, again if the lists change meanwhile.
    pub(crate) async fn submit_screened(
        &self,
        request: Request<'_>,
        body: RequestBody,
    ) -> Result<Reply, AuthError> {
        self.submit_screened_if(request, body, Preconditions::default())
            .await
    }

    /// If the `conditions` can be outdated, the caller handles [`SubmitError::PreconditionFailed`].
    pub(crate) async fn submit_screened_if(
        &self,
        request: Request<'_>,
        body: RequestBody,
        conditions: Preconditions,
    ) -> Result<Reply, AuthError> {
        loop {
            let screened = match &body {
                RequestBody::PutDocuments(documents) => {
                    let is_label = |it: &&PutDocument| {
                        state::document_kind(it.collection).contract().personal_data
                            == PersonalData::AccountKey
                    };
                    let labels = documents
                        .iter()
                        .filter(is_label)
                        .map(|it| holder(it.key, &it.value));
                    self.screen(request, labels.collect()).await?
                }
                RequestBody::Controls(command) => match self.approved_transfers(command) {
                    Some((transfers, is_refund)) => {
                        self.screen_transfers(request, &transfers, &[], is_refund)
                            .await?
                            .0
                    }
                    None => None,
                },
                _ => None,
            };
            let preconditions = Preconditions {
                screened,
                ..conditions.clone()
            };
            let pending = self.enqueue(request, request.caller.actor_id(), body.clone(), preconditions)?;
            match self.await_reply(pending, request.deadline).await {
                Err(AuthError::Submit(SubmitError::PreconditionFailed)) if !conditions.can_be_outdated() => {}
                reply => {
                    if let RequestBody::CheckPaymentFile { events, .. } = &body
                        && needs_approval(&reply)
                    {
                        self.record_hits_before_approval(request, events, false).await?;
                    }
                    return reply;
                }
            }
        }
    }

    fn approved_transfers(&self, command: &controls_state::Command) -> Option<(Events<Transfer>, bool)> {
        let controls_state::Action::Approve { proposal, .. } = command.action else {
            return None;
        };
        match &self.node.controls().proposal(proposal)?.request.content {
            controls_state::Content::Transfers { events, is_refund } => Some((events.clone(), *is_refund)),
            _ => None,
        }
    }
}
