//! Ends the reviews whose cases are decided, and books the released ones. Every step resumes from the replicated state.

use crate::{AuthError, Controls};
use compliance_jobs::FINDINGS_PER_COMMAND;
use controls_state::compliance::{Finding, Target};
use controls_state::{APPROVAL_REQUIRED, Action, Proposal, Reason, Refusal};
use ledger::TransferId;
use node::{Node, ReadError, SubmitError, TransferRecord};
use runtime::tasks::{AsyncTasks, LONG_RUN_STUCK_AFTER, Schedule};
use std::collections::BTreeSet;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The findings that are worth waiting for, as blocks on their transfers: those of new payments whose hits can all be cleared.
pub(crate) async fn waiting_findings(node: &Node, findings: &[Finding]) -> Result<Vec<Finding>, ReadError> {
    let id_of = |finding: &Finding| match finding.target {
        Target::Payment(id) => Some(TransferId(id)),
        _ => None,
    };
    let refused: BTreeSet<_> = findings
        .iter()
        .filter(|it| !it.can_be_cleared())
        .filter_map(id_of)
        .collect();
    let mut waiting = Vec::new();
    for chunk in findings.chunks(FINDINGS_PER_COMMAND) {
        let (ids, chunk): (Vec<_>, Vec<_>) = chunk.iter().filter_map(|it| Some((id_of(it)?, it))).unzip();
        let records = node.transfer_records(ids.clone()).await?;
        for ((id, finding), record) in ids.into_iter().zip(chunk).zip(records) {
            if record == TransferRecord::Unused && !refused.contains(&id) {
                let mut finding = finding.clone();
                finding.target = Target::WaitingPayment(id.0);
                finding.observation.detail.push_str(" It waits for this case.");
                waiting.push(finding);
            }
        }
    }
    Ok(waiting)
}

impl Controls {
    pub(crate) fn start_review_task(&self, tasks: &mut AsyncTasks) {
        let schedule = Schedule {
            stuck_after: LONG_RUN_STUCK_AFTER,
            ..Schedule::new("reviews", POLL_INTERVAL)
        };
        tasks.spawn(schedule, self.clone(), |gateway| {
            Box::pin(async move {
                match gateway.advance_reviews().await {
                    Err(error) if !gateway.node.is_stopping() => {
                        Err(std::io::Error::other(format!("a review cannot continue: {error:?}")).into())
                    }
                    _ => Ok(()),
                }
            })
        });
    }

    /// A review that fails does not hold up the others.
    async fn advance_reviews(&self) -> Result<(), AuthError> {
        if !self.node.is_first_writer() {
            return Ok(());
        }
        let now = self.node.ledger_time();
        let reviews: Vec<_> = self
            .node
            .controls()
            .proposals()
            .filter(|it| it.awaits_end() || it.is_review() && it.is_payable(now))
            .cloned()
            .collect();
        let mut result = Ok(());
        for review in reviews {
            match self.advance_review(&review).await {
                // Another change came first.
                Ok(())
                | Err(AuthError::Submit(SubmitError::ControlsRefused(
                    Refusal::Duplicate | Refusal::AwaitsReview,
                ))) => {}
                failure => result = failure,
            }
        }
        result
    }

    async fn advance_review(&self, review: &Proposal) -> Result<(), AuthError> {
        let (now, needs_approver) = (self.node.ledger_time(), review.request.reason != Reason::Review);
        if review.is_payable(now) && !needs_approver {
            return self.book_proposal(review.id).await;
        }
        if !review.awaits_end() {
            return Ok(());
        }
        let end = |is_released| {
            self.submit_as_system(Action::EndReview {
                proposal: review.id,
                is_released,
            })
        };
        match self.node.controls().due_review_end(review, now) {
            None => Ok(()),
            Some(true) => {
                // The lists may have grown, or a restore may have undone the clearance.
                let screened = self.screen_proposal(review.id).await?;
                if screened.is_none() && self.node.is_screening_on() {
                    return Err(SubmitError::ScreeningUnavailable.into());
                }
                let findings = waiting_findings(&self.node, &screened.unwrap_or_default().findings).await?;
                if !findings.is_empty() {
                    return self.writes.open_review_cases(findings).await;
                }
                // A release would announce an approval that nobody has given.
                if self
                    .node
                    .controls()
                    .approval_needed_by(&self.node.access(), now, review)
                    .is_some()
                {
                    let refused = [(APPROVAL_REQUIRED.to_owned(), review.transfer_count as u32)].into();
                    return self
                        .submit_as_system(Action::Executed {
                            proposal: review.id,
                            refused,
                        })
                        .await;
                }
                end(true).await?;
                self.book_proposal(review.id).await
            }
            Some(false) => end(false).await,
        }
    }
}
