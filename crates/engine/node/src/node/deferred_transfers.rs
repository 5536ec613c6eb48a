//! Books the transfers of a proposal that was approved on a ledger with shards, or released from its review.

use super::Node;
use crate::{Preconditions, Reply, Request, RequestBody, Screened, Share, SubmitError};
use boxed_async::boxed;
use controls_state::{Action, Content, Reason, Refusal};
use ledger::{ActorId, CreateTransferResult};
use std::collections::BTreeMap;

/// The name of an error that no repetition would overcome.
fn final_refusal(error: SubmitError, is_released: bool) -> Result<&'static str, SubmitError> {
    match error {
        SubmitError::RefundRefused(refusal) => Ok(refusal.name()),
        SubmitError::NotAcrossShards(_) => Ok("not_across_shards"),
        SubmitError::ApprovalRequired { .. } if is_released => Ok(controls_state::APPROVAL_REQUIRED),
        SubmitError::AccessRevoked | SubmitError::ControlsRefused(_) | SubmitError::Invalid(_)
            if is_released =>
        {
            Ok("not_allowed")
        }
        other => Err(other),
    }
}

impl Node {
    /// Sends the transfers in their maker's name, and records their results. Every shard must know the decision.
    ///
    /// # Errors
    /// [`SubmitError`]. Repeating the call books nothing twice.
    #[boxed]
    pub async fn book_approved(&self, id: u64, screened: Option<Screened>) -> Result<(), SubmitError> {
        let controls = self.controls();
        let Some(proposal) = controls.proposal(id).filter(|it| it.is_deferred) else {
            return Ok(());
        };
        let Content::Transfers { events, is_refund } = &proposal.request.content else {
            return Ok(());
        };
        let body = match is_refund {
            true => RequestBody::Refund(events.clone()),
            false => RequestBody::CreateTransfers(events.clone()),
        };
        let request = Request {
            actor: ActorId(proposal.maker.into()),
            body,
            deadline: None,
        };
        let preconditions = Preconditions {
            screened,
            ..Preconditions::default()
        };
        let result = match self.submit_for(Share::default(), request, Some(preconditions)) {
            Ok(reply) => reply.await.unwrap_or(Err(SubmitError::Unknown)),
            Err(error) => Err(error),
        };
        let mut refused = BTreeMap::new();
        match result {
            Ok(Reply::Transfers(replies)) => {
                for reply in replies.iter().filter(|it| {
                    !matches!(
                        it.result,
                        CreateTransferResult::Created | CreateTransferResult::Exists
                    )
                }) {
                    *refused.entry(reply.result.name().to_owned()).or_default() += 1;
                }
            }
            Ok(_) => return Err(SubmitError::Unknown),
            Err(error) => {
                let name = final_refusal(error, proposal.request.reason == Reason::Review)?;
                refused.insert(name.to_owned(), events.events.len() as u32);
            }
        }
        let executed = controls_state::Command::new(
            0,
            Action::Executed {
                proposal: id,
                refused,
            },
        );
        let request = Request {
            actor: ActorId(0),
            body: RequestBody::Controls(executed.into()),
            deadline: None,
        };
        match self.submit_and_wait(request).await {
            Ok(_) | Err(SubmitError::ControlsRefused(Refusal::Duplicate)) => Ok(()),
            Err(error) => Err(error),
        }
    }
}
