//! Enforces two-person approval: turns a protected request into a proposal, and follows an approval with the
//! proposed command in the same block.

use super::dedicated_blocks::DedicatedEntry;
use super::{CommandWrite, Sequencer};
use crate::reads::DeferredReply;
use crate::reply::ReplySender;
use crate::{IdempotencyMarkers, NodeError, Preconditions, Reply, SubmitError};
use aws_lc_rs::digest::{SHA256, digest};
use controls_state::compliance::Finding;
use controls_state::{Action, Content, Exception, GuardedCommand, NewProposal, Reason};
use ledger::{ActorId, Archive, EventMetadata, Events, TimestampNs, Transfer};
use state::Command;

/// An actor id beyond 64 bits was never assigned, so it maps to a number that matches no user.
pub(super) fn actor_number(actor: ActorId) -> u64 {
    u64::try_from(actor.0).unwrap_or(u64::MAX)
}

fn hash_of(content: &Content) -> String {
    storage::hex(digest(&SHA256, &content.encode()).as_ref())
}

/// The hash of the same request in another stored form. Returns `None` if `rewrite` fails.
fn hash_with(content: &Content, rewrite: fn(&mut Events<Transfer>) -> bool) -> Option<String> {
    let mut other = content.transfers().map(|_| content.clone())?;
    let (Content::Transfers { events, .. } | Content::PaymentFile { events, .. }) = &mut other else {
        return None;
    };
    rewrite(events).then(|| hash_of(&other))
}

/// The form of a proposal from before rules version 9.
fn without_attributes(transfers: &mut Events<Transfer>) -> bool {
    if transfers.metadata.is_empty() || !transfers.rewrite_as_headers() {
        return false;
    }
    transfers.metadata.retain(EventMetadata::has_text);
    for entry in &mut transfers.metadata {
        entry.sealed = entry.envelope().ciphertext.unwrap_or_default().into();
    }
    true
}

/// A proposal from before an upgrade has headers and markers. One that a restore has kept may have blocks before new requests do.
fn in_other_encoding(transfers: &mut Events<Transfer>) -> bool {
    if transfers.has_attribute_block() {
        return transfers.rewrite_as_headers();
    }
    transfers.rewrite_days(|_, it| it.without_marker());
    for entry in &mut transfers.metadata {
        entry.sealed = entry.envelope().encode();
    }
    transfers.has_attribute_block()
}

impl<A: Archive> Sequencer<A> {
    /// Returns the rejection of a command that the controls do not let through. It may journal an exception or a
    /// proposal.
    pub(super) fn enforce_controls(
        &mut self,
        now: TimestampNs,
        command: &Command,
        preconditions: Option<&Preconditions>,
    ) -> Result<Option<SubmitError>, NodeError> {
        if let Some(refusal) = self.state.controls_refusal(now, command) {
            return Ok(Some(SubmitError::ControlsRefused(refusal)));
        }
        let reason = self
            .state
            .approval_requirement(&self.history, now, command.guarded())?;
        if let (Some(exception), Command::Access(changes)) =
            (preconditions.and_then(|it| it.exception.clone()), command)
        {
            // A recovery opens a case even if it would have needed no approval.
            let is_recorded = match exception {
                Exception::SignOn => reason.is_some(),
                _ => self.state.controls().is_active(),
            };
            let command = Some(changes.clone());
            return match is_recorded {
                true => self.apply_unless_refused(now, 0, Action::Exempt { exception, command }),
                false => Ok(None),
            };
        }
        let Some(reason) = reason else {
            return Ok(None);
        };
        let content = command.guarded().to_content(self.state.access());
        let content = content.expect("a command that needs approval can be proposed");
        self.propose(now, command.actor(), content, reason, preconditions)
            .map(Some)
    }

    /// Stores a request for transfers as a review, unless it waits already. The reply names no proposal at the cap of reviews.
    pub(super) fn begin_review(&mut self, now: TimestampNs, write: CommandWrite) -> Result<(), NodeError> {
        let CommandWrite {
            command,
            preconditions,
            reply,
            ..
        } = write;
        let reason = self
            .state
            .approval_requirement(&self.history, now, command.guarded())?
            .unwrap_or(Reason::Review);
        let content = command.guarded().to_content(self.state.access());
        let not_stored = SubmitError::ApprovalRequired {
            reason,
            proposal: None,
        };
        let rejection = match (self.rejection_for(&command), content) {
            (None, Some(content)) => {
                match self.propose(now, command.actor(), content, reason, preconditions.as_deref())? {
                    SubmitError::ControlsRefused(_) => not_stored,
                    stored => stored,
                }
            }
            _ => not_stored,
        };
        self.send_when_durable(DeferredReply::Rejection(reply, rejection));
        Ok(())
    }

    fn apply_unless_refused(
        &mut self,
        now: TimestampNs,
        actor: u64,
        action: Action,
    ) -> Result<Option<SubmitError>, NodeError> {
        let command = Command::Controls(controls_state::Command::new(actor, action));
        if let Some(refusal) = self.state.controls_refusal(now, &command) {
            return Ok(Some(SubmitError::ControlsRefused(refusal)));
        }
        self.apply(now, command).map(|_| None)
    }

    /// Stores a proposal if the maker wants one, unless the same one is pending or was rejected. Returns the request's rejection.
    fn propose(
        &mut self,
        now: TimestampNs,
        maker: ActorId,
        content: Content,
        reason: Reason,
        preconditions: Option<&Preconditions>,
    ) -> Result<SubmitError, NodeError> {
        let (maker, hash) = (actor_number(maker), hash_of(&content));
        let mut hashes = vec![hash.clone()];
        hashes.extend(hash_with(&content, in_other_encoding));
        hashes.extend(hash_with(&content, without_attributes));
        let controls = self.state.controls();
        if let Some(rejected) = hashes
            .iter()
            .find_map(|hash| controls.rejected_proposal(maker, hash, now))
        {
            return Ok(SubmitError::ApprovalRequired {
                reason,
                proposal: Some(rejected.id),
            });
        }
        let pending_id = |sequencer: &Self| {
            let (controls, at) = (sequencer.state.controls(), sequencer.state.next_timestamp(now));
            let pending = hashes
                .iter()
                .find_map(|hash| controls.pending_proposal(maker, hash, at));
            pending.map(|proposal| proposal.id)
        };
        let proposer = preconditions.and_then(|it| it.proposer.clone());
        if let (None, Some(proposer)) = (
            pending_id(self),
            proposer.filter(|_| self.cross_shard.is_first_shard()),
        ) {
            let proposal = NewProposal {
                content,
                hash,
                reason,
                api_key: proposer.api_key,
                approver_part: proposer.approver_part,
                wait: proposer.wait,
            };
            if let Some(rejection) =
                self.apply_unless_refused(now, maker, Action::Propose(Box::new(proposal)))?
            {
                return Ok(rejection);
            }
        }
        let proposal = pending_id(self);
        Ok(SubmitError::ApprovalRequired { reason, proposal })
    }

    /// Binds an idempotency key to a request that has a proposal, so that the key cannot make a second one.
    pub(super) fn claim_key_for_proposal(
        &mut self,
        now: TimestampNs,
        command: &Command,
        markers: &IdempotencyMarkers,
    ) -> Result<(), NodeError> {
        let first_id = self.transfers_of(command).map(|(it, _)| it.events[0].id);
        let claim = crate::claim_command(command.actor(), markers, first_id);
        // The skipped nanosecond shows that the markers do not belong to the previous entry.
        self.record_marker(
            TimestampNs(self.state.next_timestamp(now).0 + 1),
            Some(claim.into()),
        )
    }

    pub(super) fn check_payment_file(
        &mut self,
        now: TimestampNs,
        actor: ActorId,
        content: Content,
        preconditions: Option<&Preconditions>,
        reply: ReplySender,
    ) -> Result<(), NodeError> {
        let plan = content
            .transfers()
            .map_or(GuardedCommand::Other, |events| GuardedCommand::Transfers {
                actor,
                events,
                is_refund: false,
            });
        let response = match self.state.approval_requirement(&self.history, now, plan)? {
            None => DeferredReply::Reply(reply, Reply::Controls(self.open_block.height)),
            Some(_) if !self.state.access().is_actor_allowed(actor) => {
                DeferredReply::Rejection(reply, SubmitError::AccessRevoked)
            }
            Some(reason) => {
                DeferredReply::Rejection(reply, self.propose(now, actor, content, reason, preconditions)?)
            }
        };
        self.send_when_durable(response);
        Ok(())
    }

    /// Applies a command that [`Self::enforce_controls`] has let through. `hits` are those of the transfers that it
    /// approves.
    pub(super) fn apply_controls_command(
        &mut self,
        now: TimestampNs,
        command: controls_state::Command,
        hits: Vec<Finding>,
        reply: ReplySender,
    ) -> Result<(), NodeError> {
        let approved = match &command.action {
            Action::Notarize { .. } => {
                return self.request_dedicated_block(now, DedicatedEntry::Notarize(Box::new(command)), reply);
            }
            Action::Approve { proposal, .. } => {
                let controls = self.state.controls();
                (controls.proposal(*proposal))
                    .and_then(|it| controls.permit_for(self.state.access(), it))
                    .map(Command::from)
            }
            _ => None,
        };
        if let Some(approved) = &approved {
            let refund_refusal = self.state.refund_refusal(&self.history, approved)?;
            if let Some(rejection) = self
                .rejection_for(approved)
                .or(refund_refusal.map(SubmitError::RefundRefused))
            {
                self.send_when_durable(DeferredReply::Rejection(reply, rejection));
                return Ok(());
            }
        }
        if approved.is_some() {
            self.record_hits(now, hits)?;
        }
        self.apply(now, Command::Controls(command))?;
        if let Some(approved) = approved {
            self.apply(now, approved)?;
        }
        self.open_block
            .replies
            .push((reply, Reply::Controls(self.open_block.height)));
        Ok(())
    }
}
