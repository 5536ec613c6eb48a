//! Proposals, their approval, and cases. The replicated state enforces the rules; this module decides who may see
//! what, and passes requests on.

use crate::action::{APPROVE_PROPOSAL, GET_APPROVAL_RULES, LOOKUP_TRANSFERS};
use crate::{AuthError, Caller, Controls, Payments, Permission, Request};
use controls_state::{
    Action, Content, ExternalSubject, NewProposal, Proposal, ProposalStatus, Reason, Refusal, Setting,
    WaitKind,
};
use data_encoding::BASE64;
use http::HeaderMap;
use ledger::envelope::{Envelope, metadata_at};
use ledger::{DatedTransfer, Transfer};
use node::{RequestBody, SubmitError};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A transfer, the JSON text of its metadata, and its reference.
type TransferWithText = (DatedTransfer, Option<Vec<u8>>, Option<String>);

/// A proposal as one caller may see it.
pub struct VisibleProposal {
    pub proposal: Arc<Proposal>,
    pub status: ProposalStatus,
    /// Whether the caller may read the proposal's transfers or changes.
    pub shows_content: bool,
    /// Whether the caller may learn why it waits, and who decided.
    pub shows_reason: bool,
    /// Whether its approved transfers are still to be sent or replayed.
    pub awaits_booking: bool,
    /// Why the caller could not approve it, even with a fresh second factor.
    pub obstacle: Option<String>,
    /// The end of a new credential. Only its approver sees it.
    pub approver_part: Option<String>,
    /// The controls that refused its stored transfers. Only [`Gateway::proposal`] looks them up.
    pub refused_by: BTreeSet<&'static str>,
    /// What it changes, old and new. Only [`Gateway::proposal`] works them out.
    pub effects: Vec<controls_state::Difference>,
}

pub(crate) fn header_flag(headers: &HeaderMap, name: &'static str) -> Result<Option<bool>, AuthError> {
    // A request has few headers, so this is cheaper than normalizing and hashing the name.
    let header = headers.iter().find(|it| it.0.as_str().eq_ignore_ascii_case(name));
    match header.map(|(_, value)| value.as_bytes()) {
        None => Ok(None),
        Some(b"false") => Ok(Some(false)),
        Some(b"true") => Ok(Some(true)),
        Some(_) => Err(AuthError::InvalidHeader {
            name,
            detail: "must be true or false",
        }),
    }
}

fn session_id(caller: &Caller) -> String {
    caller.key().map(|key| key.id.clone()).unwrap_or_default()
}

impl Controls {
    /// The controls, for a caller who may use the operation. The caller must not show the content of proposals.
    pub fn controls(&self, request: Request<'_>) -> Result<Arc<controls_state::Controls>, AuthError> {
        self.admit(request.caller, request.action)?;
        Ok(self.node.controls())
    }

    /// Fails if the plan of a payment file needs approval and does not have it. The plan then becomes a proposal.
    pub async fn check_payment_file(
        &self,
        request: Request<'_>,
        sha256: String,
        plan: Payments,
    ) -> Result<(), AuthError> {
        plan.require_no_card_number()?;
        // The approval books nothing by itself, so this is safe for a program that did not ask for it.
        let mut caller = request.caller.clone();
        caller.wants_proposal = Some(true);
        self.submit_to_controls(
            Request {
                caller: &caller,
                ..request
            },
            RequestBody::CheckPaymentFile {
                sha256,
                events: plan.stored,
            },
        )
        .await
        .map(drop)
    }

    /// Proposes a new value of something outside the replicated state.
    pub async fn propose_external(
        &self,
        request: Request<'_>,
        subject: ExternalSubject,
        value: String,
    ) -> Result<VisibleProposal, AuthError> {
        let content = Content::External { subject, value };
        let hash =
            storage::hex(aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, &content.encode()).as_ref());
        let maker = request
            .caller
            .actor()
            .ok_or(AuthError::Forbidden("only a user can make a proposal"))?
            .number;
        let pending = || {
            self.node
                .controls()
                .pending_proposal(maker, &hash, self.node.now())
                .cloned()
        };
        if let Some(rejected) = self
            .node
            .controls()
            .rejected_proposal(maker, &hash, self.node.now())
        {
            return Err(self.with_proposal_status(SubmitError::ApprovalRequired {
                reason: Reason::ProtectedChange,
                proposal: Some(rejected.id),
            }));
        }
        if pending().is_none() {
            let proposal = NewProposal {
                content,
                hash: hash.clone(),
                reason: Reason::ProtectedChange,
                api_key: self
                    .proposer(request.caller)
                    .and_then(|proposer| proposer.api_key),
                approver_part: None,
                wait: WaitKind::Approval,
            };
            self.act(request, Action::Propose(Box::new(proposal))).await?;
        }
        self.proposal(request, pending().ok_or(AuthError::ResponseLost)?.id)
            .await
    }

    /// The proposals that the caller may see, newest first: their own, and everybody's for a reviewer.
    pub async fn proposals(
        &self,
        request: Request<'_>,
        only_pending: bool,
    ) -> Result<Vec<VisibleProposal>, AuthError> {
        let (controls, now, mut visible) = (self.controls(request)?, self.node.now(), Vec::new());
        let listed = controls
            .proposals()
            .rev()
            .filter(|it| !only_pending || it.status(now) == ProposalStatus::Pending);
        for proposal in listed
            .filter(|it| self.may_see(request.caller, it))
            .cloned()
            .collect::<Vec<_>>()
        {
            visible.push(self.visible_proposal(request, proposal).await?);
        }
        Ok(visible)
    }

    pub async fn proposal(&self, request: Request<'_>, id: u64) -> Result<VisibleProposal, AuthError> {
        let proposal = self.controls(request)?.proposal(id).cloned();
        let proposal = proposal.filter(|it| self.may_see(request.caller, it));
        let proposal = proposal.ok_or(AuthError::NotFound("proposal"))?;
        let mut visible = self.visible_proposal(request, proposal.clone()).await?;
        if visible.shows_content {
            visible.effects = self.proposal_effects(request, &visible).await?;
        }
        if let Some(events) = proposal.request.content.transfers()
            && visible.shows_content
            && !proposal.refused.is_empty()
        {
            let ids: Vec<_> = events.events.iter().map(|it| it.id).collect();
            let records = self
                .await_read(request.deadline, self.node.transfer_records(ids))
                .await;
            // The decision must stay readable while a shard is down.
            for record in records.unwrap_or_default() {
                if let node::TransferRecord::Failed { refused_by, .. } = record {
                    visible.refused_by.extend(refused_by.map(ledger::Control::name));
                }
            }
        }
        Ok(visible)
    }

    async fn visible_proposal(
        &self,
        request: Request<'_>,
        proposal: Arc<Proposal>,
    ) -> Result<VisibleProposal, AuthError> {
        let (caller, now) = (request.caller, self.node.now());
        let shows_content = self.shows_content(request, &proposal).await?;
        let (status, number) = (proposal.status(now), caller.actor().map_or(0, |user| user.number));
        let may_approve = self.admit(caller, &APPROVE_PROPOSAL).is_ok();
        let obstacle = match self
            .node
            .controls()
            .check_may_approve(&self.node.access(), number, &proposal)
        {
            _ if status != ProposalStatus::Pending => Some(Refusal::NotPending(status).to_string()),
            Err(refusal) => Some(refusal.to_string()),
            Ok(()) if !may_approve || !shows_content => Some(UNREADABLE.to_owned()),
            Ok(()) => {
                // A proposal can be read and rejected while a shard is down.
                let is_shown = self.shows_subject(request, &proposal.request.content).await;
                matches!(is_shown, Ok(false)).then(|| UNREADABLE.to_owned())
            }
        };
        let is_its_approver = may_approve
            && status == ProposalStatus::Approved
            && now.0 < proposal.expires_at()
            && proposal
                .decision
                .as_ref()
                .is_some_and(|decision| decision.by == number);
        let encrypted = proposal
            .request
            .approver_part
            .as_ref()
            .filter(|_| is_its_approver);
        let encrypted = encrypted.and_then(|text| BASE64.decode(text.as_bytes()).ok());
        let approver_part = self.node.decrypt_metadata(encrypted.map(Into::into))?;
        Ok(VisibleProposal {
            awaits_booking: proposal.is_deferred || self.writes.awaits_replay(request, &proposal).await,
            approver_part: approver_part.and_then(|bytes| String::from_utf8(bytes).ok()),
            shows_reason: proposal.request.wait.is_disclosed()
                || self.admit(caller, &GET_APPROVAL_RULES).is_ok(),
            proposal,
            status,
            shows_content,
            obstacle,
            refused_by: BTreeSet::new(),
            effects: Vec::new(),
        })
    }

    /// Proposed transfers are shown only to a caller who could read all of them once they are booked.
    async fn shows_content(&self, request: Request<'_>, proposal: &Proposal) -> Result<bool, AuthError> {
        if let Content::Setting(Setting::Allow(operation)) = &proposal.request.content
            && let Some(is_shown) = self.shows_operation(request, operation).await?
        {
            return Ok(is_shown);
        }
        let Some(events) = proposal.request.content.transfers() else {
            // A maker may have logged in with only a password, or may use a key with a narrow scope.
            let mut actions = self.authorizer.actions.iter();
            let shows_changes = [
                Permission::Review,
                Permission::ReadAccess,
                Permission::Operate,
                Permission::Compliance,
                Permission::CloseBooks,
                Permission::Privacy,
                Permission::Replay,
            ];
            return Ok(actions
                .any(|it| shows_changes.contains(&it.permission) && self.admit(request.caller, it).is_ok()));
        };
        Ok(
            match self
                .authorizer
                .permissions(&self.node.access(), request.caller, &LOOKUP_TRANSFERS, None)
            {
                Err(_) => false,
                Ok(permissions) if permissions.is_all() => true,
                Ok(_) if events.events.len() < proposal.transfer_count => false,
                Ok(permissions) => {
                    self.writes
                        .authorize_transfer_effects(
                            request.deadline,
                            &permissions,
                            &events.events,
                            &events.metadata,
                        )
                        .await?
                        .is_allowed
                }
            },
        )
    }

    /// The proposal's transfers in this range, each with its decrypted text. Empty if they are hidden.
    pub fn proposed_transfers(
        &self,
        visible: &VisibleProposal,
        range: std::ops::Range<usize>,
    ) -> Result<Vec<TransferWithText>, AuthError> {
        let Some(events) = visible
            .proposal
            .request
            .content
            .transfers()
            .filter(|_| visible.shows_content)
        else {
            return Ok(Vec::new());
        };
        let with_metadata = |(index, transfer): (usize, &Transfer)| {
            let stored = metadata_at(&events.metadata, index);
            let encrypted = stored.map(|it| &**it);
            let accounts = crate::HasAccounts::accounts(transfer);
            let (metadata, _) = self.node.read_text(accounts, encrypted)?;
            let (_, reference) = self.node.read_annotations(accounts, encrypted)?;
            let party_change = encrypted.and_then(|it| Envelope::parse(it).party_change);
            let effect = party_change.map_or(*transfer, |it| it.resolve(transfer));
            Ok((DatedTransfer::read(effect, stored), metadata, reference))
        };
        events
            .events
            .iter()
            .enumerate()
            .skip(range.start)
            .take(range.len())
            .map(with_metadata)
            .collect()
    }

    /// Approves a proposal. Transfers and access changes take effect in the same commit.
    pub async fn approve(
        &self,
        request: Request<'_>,
        id: u64,
        hash: String,
    ) -> Result<VisibleProposal, AuthError> {
        let visible = self.proposal(request, id).await?;
        if !visible.shows_content
            || !self
                .shows_subject(request, &visible.proposal.request.content)
                .await?
        {
            return Err(AuthError::Forbidden(UNREADABLE));
        }
        let _prepared = match &visible.proposal.request.content {
            Content::Setting(Setting::Compliance(setting)) => self.prepare_lists(request, setting).await,
            _ => None,
        };
        let approval = Action::Approve {
            is_logged: true,
            proposal: id,
            hash,
            session: session_id(request.caller),
        };
        self.act(request, approval).await?;
        self.proposal(request, id)
            .await
            .map_err(|_| AuthError::ResponseLost)
    }

    /// Rejects a proposal, or withdraws the caller's own.
    pub async fn reject(
        &self,
        request: Request<'_>,
        id: u64,
        reason: String,
    ) -> Result<VisibleProposal, AuthError> {
        if u128::from(self.proposal(request, id).await?.proposal.maker) != request.caller.actor_id().0 {
            self.admit(request.caller, &APPROVE_PROPOSAL)?;
        }
        self.act(request, Action::Reject { proposal: id, reason }).await?;
        self.proposal(request, id)
            .await
            .map_err(|_| AuthError::ResponseLost)
    }

    pub async fn close_case(&self, request: Request<'_>, case: u64, note: String) -> Result<(), AuthError> {
        self.controls(request)?
            .case(case)
            .ok_or(AuthError::NotFound("case"))?;
        let session = session_id(request.caller);
        self.act(request, Action::CloseCase { case, note, session })
            .await
            .map(drop)
    }
}

const UNREADABLE: &str = "your credential or the policies do not let you read and approve this proposal";
