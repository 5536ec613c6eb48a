//! Makes the payments of a caller who has opted in wait for review. [`crate::controls::review_task`] ends the wait.

use crate::control_commands::proposer_of;
use crate::controls::review_task::waiting_findings;
use crate::writes::operations::WriteOptions;
use crate::{AuthError, Request, Writes};
use boxed_async::boxed;
use compliance_jobs::FINDINGS_PER_COMMAND;
use controls_state::compliance::{ComplianceAction, Finding};
use controls_state::{Action, Proposal, ProposalStatus, Reason, WaitKind};
use ledger::{Events, Transfer, TransferId};
use node::{Preconditions, RequestBody, SubmitError, TransferRecord};
use std::collections::BTreeSet;

fn waits_as(proposal: u64) -> SubmitError {
    SubmitError::ApprovalRequired {
        reason: Reason::Review,
        proposal: Some(proposal),
    }
}

/// Gives a request that waits for approval the response of one that waits for review.
pub(crate) fn without_reason(error: AuthError) -> AuthError {
    match error {
        AuthError::Submit(SubmitError::ApprovalRequired {
            proposal: Some(id), ..
        }) => waits_as(id).into(),
        other => other,
    }
}

impl Writes {
    /// Fails with the number of the request's proposal if it now waits. Otherwise the request continues, and its hits refuse their payments.
    #[boxed]
    pub(crate) async fn hold_for_review(
        &self,
        request: Request<'_>,
        transfers: &Events<Transfer>,
        options: &WriteOptions,
        findings: &[Finding],
    ) -> Result<(), AuthError> {
        let findings = waiting_findings(&self.node, findings);
        let findings = self.await_read(request.deadline, findings).await?;
        if findings.is_empty() || !self.node.controls().compliance().has_room_for(&findings) {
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

    /// Gives the repeat of a request that waits, or was rejected, the same response as before, whether or not it opts in.
    pub(crate) fn check_repeated_review(
        &self,
        request: Request<'_>,
        transfers: &Events<Transfer>,
    ) -> Result<(), AuthError> {
        match self
            .node
            .controls()
            .review_of(request.caller.actor().map_or(0, |it| it.number), transfers)
        {
            Some(it) if it.rejection().is_some() || it.is_open(self.node.ledger_time()) => {
                Err(self.with_proposal_status(waits_as(it.id)))
            }
            _ => Ok(()),
        }
    }

    /// Whether a restore has kept the outcome of this review, but not its transfers.
    pub(crate) async fn awaits_replay(&self, request: Request<'_>, proposal: &Proposal) -> bool {
        let is_released =
            proposal.is_review() && proposal.status(self.node.ledger_time()) == ProposalStatus::Approved;
        if !is_released || self.node.controls().recovery().gaps().next().is_none() {
            return false;
        }
        let ids = proposal.stored_transfers().iter().map(|it| it.id).collect();
        // The decision must stay readable while a shard is down.
        let Ok(records) = self
            .await_read(request.deadline, self.node.transfer_records(ids))
            .await
        else {
            return true;
        };
        let unused = records.iter().filter(|it| **it == TransferRecord::Unused).count();
        unused == records.len() && (proposal.refused.values().sum::<u32>() as usize) < proposal.transfer_count
    }

    /// Refuses to cancel a transfer that waits, because it would seem not to exist and then be booked.
    pub(crate) fn require_not_waiting(
        &self,
        request: Request<'_>,
        ids: &[TransferId],
    ) -> Result<(), AuthError> {
        let (controls, now) = (self.node.controls(), self.node.ledger_time());
        let ids = BTreeSet::from_iter(ids);
        for proposal in controls
            .proposals()
            .filter(|it| !it.request.wait.is_disclosed() && it.is_open(now))
        {
            if let Some(transfer) = proposal.stored_transfers().iter().find(|it| ids.contains(&it.id))
                && self.may_see(request.caller, proposal)
            {
                return Err(AuthError::invalid_field(
                    "/ids",
                    format!(
                        "transfer {} waits as proposal {}; withdraw that with `shanraq approval reject`",
                        transfer.id, proposal.id
                    ),
                ));
            }
        }
        Ok(())
    }

    pub(crate) async fn open_review_cases(&self, mut findings: Vec<Finding>) -> Result<(), AuthError> {
        findings.retain(|it| self.node.controls().compliance().is_new(it));
        for findings in findings.chunks(FINDINGS_PER_COMMAND) {
            self.submit_as_system(Action::Compliance(ComplianceAction::Record(findings.to_vec())))
                .await?;
        }
        Ok(())
    }
}
