//! Makes the payments of a caller who has opted in wait for review. [`crate::review_task`] ends the wait.

use super::writes::WriteOptions;
use super::{PaymentOutcome, Payments, Receipt};
use crate::approvals::proposer_of;
use crate::review_task::waiting_findings;
use crate::{AuthError, Gateway, Request};
use boxed_async::boxed;
use controls::compliance::{Finding, Target};
use controls::{REVIEWS_SINCE, Reason, WaitKind};
use ledger::{EventMetadata, Events, Transfer, TransferId};
use node::{Preconditions, Proposer, RequestBody, SubmitError, TransferRecord};
use std::collections::{BTreeMap, BTreeSet};

fn waits_as(proposal: u64) -> SubmitError {
    SubmitError::ApprovalRequired {
        reason: Reason::Review,
        proposal: Some(proposal),
    }
}

/// Gives a request that waits for approval the response of one that waits for review.
pub(super) fn without_reason(error: AuthError) -> AuthError {
    match error {
        AuthError::Submit(SubmitError::ApprovalRequired {
            proposal: Some(id), ..
        }) => waits_as(id).into(),
        other => other,
    }
}

/// Whether an import would suspect one payment of repeating the other, if that were booked.
fn looks_alike(one: &Transfer, other: &Transfer) -> bool {
    let parties = |it: &Transfer| (it.debit_account_id, it.credit_account_id, it.amount);
    parties(one) == parties(other)
}

impl Gateway {
    /// The proposer of transfers whose sender has opted in, and which have no hit.
    pub(super) fn undisclosed_proposer(&self, request: Request<'_>) -> Proposer {
        let has_rules = self.node.rules_version() >= REVIEWS_SINCE;
        proposer_of(
            request.caller,
            if has_rules {
                WaitKind::UndisclosedApproval
            } else {
                WaitKind::Approval
            },
        )
    }

    /// Fails with the number of the request's proposal if it now waits. Otherwise the request continues, and its hits refuse their payments.
    #[boxed]
    pub(super) async fn hold_for_review(
        &self,
        request: Request<'_>,
        transfers: &Events<Transfer>,
        options: &WriteOptions,
        findings: &[Finding],
    ) -> Result<(), AuthError> {
        let findings = waiting_findings(&self.node, findings);
        let findings = self.await_read(request.deadline, findings).await?;
        if findings.is_empty()
            || !self.node.controls().compliance().has_room_for(&findings)
            || self.require_rules(REVIEWS_SINCE).is_err()
        {
            return Ok(());
        }
        if let Some(markers) = options.markers {
            self.claim_key(request, markers, transfers.events.first().map(|it| it.id))
                .await?;
        }
        let body = match options.is_refund {
            true => RequestBody::Refund(transfers.clone()),
            false => RequestBody::CreateTransfers(transfers.clone()),
        };
        let preconditions = Preconditions {
            proposer: Some(proposer_of(request.caller, WaitKind::Review)),
            ..Preconditions::default()
        };
        let queued = self.enqueue(request, request.caller.actor_id(), body, preconditions)?;
        let id = match self.await_reply(queued, request.deadline).await {
            Err(AuthError::Submit(SubmitError::ApprovalRequired { proposal, .. })) => proposal,
            Err(error) => return Err(error),
            Ok(_) => return Err(AuthError::Internal),
        };
        let Some(id) = id else {
            return Ok(());
        };
        // The review is stored, and the background task opens any case that is missing.
        let _opened =
            tokio::time::timeout_at(request.deadline.into(), self.open_review_cases(findings)).await;
        Err(waits_as(id).into())
    }

    /// Makes each payment of a file's batch that has a hit a review of its own. Returns the ids of those that wait.
    ///
    /// An import finds duplicates only among booked payments, so one that resembles a waiting payment of an earlier batch does not wait.
    #[boxed]
    pub async fn hold_file_payments(
        &self,
        request: Request<'_>,
        payments: Payments,
    ) -> Result<BTreeSet<TransferId>, AuthError> {
        self.require_may_book(request, &payments.events).await?;
        let (screened, _) = self
            .screen_transfers(request, &payments, &payments.texts, false)
            .await?;
        let mut hits = BTreeMap::<TransferId, Vec<Finding>>::new();
        for finding in screened.unwrap_or_default().findings {
            if let Target::Payment(id) = finding.target {
                hits.entry(TransferId(id)).or_default().push(finding);
            }
        }
        let (earlier, mut waiting) = (self.transfers_in_review(), BTreeSet::new());
        for text in &payments.metadata {
            let transfer = payments.events[text.index as usize];
            let Some(findings) = hits.get(&transfer.id) else {
                continue;
            };
            if earlier
                .get(&transfer.id)
                .is_some_and(|it| looks_alike(it, &transfer))
            {
                waiting.insert(transfer.id);
            } else if !earlier.values().any(|it| looks_alike(it, &transfer)) {
                let single = Events {
                    events: vec![transfer],
                    metadata: vec![EventMetadata {
                        index: 0,
                        sealed: text.sealed.clone(),
                    }],
                };
                match self
                    .hold_for_review(request, &single, &WriteOptions::default(), findings)
                    .await
                {
                    Ok(()) | Err(AuthError::ProposalRejected { .. }) => {}
                    Err(AuthError::Submit(SubmitError::ApprovalRequired { .. })) => {
                        waiting.extend([transfer.id])
                    }
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(waiting)
    }

    fn transfers_in_review(&self) -> BTreeMap<TransferId, Transfer> {
        let controls = self.node.controls();
        let requests = controls
            .open_reviews(self.node.ledger_time())
            .filter_map(|it| it.request.content.transfers());
        requests
            .flat_map(|it| &it.events)
            .map(|it| (it.id, *it))
            .collect()
    }

    /// Updates a receipt's counts, and returns what has become of each payment that waited.
    pub(super) async fn resolve_waiting(
        &self,
        request: Request<'_>,
        receipt: &mut Receipt,
    ) -> Result<BTreeMap<u128, PaymentOutcome>, AuthError> {
        let mut outcomes = BTreeMap::new();
        if receipt.counts.remove(&PaymentOutcome::Waiting).is_none() {
            return Ok(outcomes);
        }
        // A review ends after its booking, so it must be read first.
        let in_review = self.transfers_in_review();
        let ids: Vec<TransferId> = receipt.waiting.iter().copied().map(TransferId).collect();
        for (id, record) in ids
            .iter()
            .zip(self.transfer_records(request.deadline, &ids).await?)
        {
            let outcome = match record {
                TransferRecord::Applied(..) => PaymentOutcome::Paid,
                TransferRecord::Scheduled(_) => PaymentOutcome::Scheduled,
                TransferRecord::Unused if in_review.contains_key(id) => PaymentOutcome::Waiting,
                TransferRecord::Unused | TransferRecord::Failed { .. } => PaymentOutcome::Refused,
            };
            *receipt.counts.entry(outcome).or_default() += 1;
            outcomes.insert(id.0, outcome);
        }
        Ok(outcomes)
    }
}
