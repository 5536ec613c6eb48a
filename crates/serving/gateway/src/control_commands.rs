//! Submits commands to the controls, and turns a change that needs a second person into a proposal.

use crate::action::GET_APPROVAL_RULES;
use crate::controls::rules_activation::unexpected_reply;
use crate::{AuthError, Caller, Enforcer, Request};
use access_state::ActorKind;
use controls_state::contract::{Approval, ChangeKind};
use controls_state::{Action, Operation, Proposal, Setting, WaitKind};
use data_encoding::BASE64;
use ledger::{AccountId, ActorId, Height};
use node::{Preconditions, Proposer, Reply, RequestBody, SubmitError};

pub(crate) fn proposer_of(caller: &Caller, wait: WaitKind) -> Proposer {
    Proposer {
        api_key: caller
            .key()
            .filter(|key| key.session.is_none())
            .map(|key| key.id.clone()),
        approver_part: None,
        wait,
    }
}

impl Enforcer {
    /// Set if a request that needs approval should become a proposal. A program must ask for that, because it would
    /// otherwise take the refusal as final and might pay again in another way.
    pub(crate) fn proposer(&self, caller: &Caller) -> Option<Proposer> {
        let is_person = caller.actor()?.kind == ActorKind::Person;
        (caller.wants_proposal.unwrap_or(is_person) && self.node.is_approval_enabled())
            .then(|| proposer_of(caller, WaitKind::Approval))
    }

    pub(crate) fn encrypt_approver_part(&self, part: &str) -> String {
        BASE64.encode(&self.node.encrypt_metadata(part.as_bytes()))
    }

    pub(crate) async fn submit_to_controls(
        &self,
        request: Request<'_>,
        body: RequestBody,
    ) -> Result<Height, AuthError> {
        self.admit(request.caller, request.action)?;
        if let RequestBody::Controls(command) = &body {
            self.check_command_for_card_numbers(&command.action)?;
            self.require_rules(command.first_rules_version())?;
        }
        match self.submit_screened(request, body).await? {
            Reply::Controls(height) => Ok(height),
            other => Err(unexpected_reply(&other)),
        }
    }

    pub(crate) async fn act(&self, request: Request<'_>, action: Action) -> Result<Height, AuthError> {
        let body = RequestBody::Controls(Box::new(controls_state::Command::new(0, action)));
        self.submit_to_controls(request, body).await
    }

    /// Replaces the approval rules or the audit settings.
    pub async fn set_control(&self, request: Request<'_>, setting: Setting) -> Result<(), AuthError> {
        self.act(request, Action::Set(setting)).await.map(drop)
    }

    /// Runs a change whose contract may demand approval beforehand. `difference` describes it if the contract's condition
    /// holds. Without an approval, the change becomes a proposal.
    pub(crate) async fn with_second_person<T>(
        &self,
        request: Request<'_>,
        kind: ChangeKind,
        difference: Option<controls_state::Difference>,
        change: impl Future<Output = Result<T, AuthError>>,
    ) -> Result<T, AuthError> {
        let is_protected =
            matches!(kind.contract().approval, Approval::Beforehand(_)) && self.node.is_approval_enabled();
        let Some(difference) = difference.filter(|_| is_protected) else {
            return change.await;
        };
        let operation = Operation {
            kind,
            difference,
            openings: Vec::new(),
        };
        if let Some(proposal) = self.require_approval(request, operation).await? {
            let overdrafts = Default::default();
            self.act(request, Action::UseApproval { proposal, overdrafts })
                .await?;
        }
        change.await
    }

    /// The approved proposal that lets the caller perform an operation, or `None` if approval is off. Without one, the
    /// operation becomes a proposal, and the error names that.
    pub(crate) async fn require_approval(
        &self,
        request: Request<'_>,
        operation: Operation,
    ) -> Result<Option<u64>, AuthError> {
        let maker = request.caller.actor().map_or(0, |user| user.number);
        let approval = self
            .node
            .controls()
            .approval_of(maker, &operation, self.node.ledger_time());
        if approval.is_none() {
            self.set_or_propose(request, Setting::Allow(operation)).await?;
        }
        Ok(approval)
    }

    /// Like [`Self::set_control`], for a setting whose approval does nothing until its maker returns. It is therefore safe to
    /// propose for a program that did not ask for that.
    pub(crate) async fn set_or_propose(
        &self,
        request: Request<'_>,
        setting: Setting,
    ) -> Result<(), AuthError> {
        let mut caller = request.caller.clone();
        caller.wants_proposal.get_or_insert(true);
        self.set_control(
            Request {
                caller: &caller,
                ..request
            },
            setting,
        )
        .await
    }

    /// Says what has become of the proposal that holds a request.
    pub(crate) fn with_proposal_status(&self, error: SubmitError) -> AuthError {
        let SubmitError::ApprovalRequired {
            proposal: Some(proposal),
            ..
        } = error
        else {
            return error.into();
        };
        match self.node.controls().proposal(proposal) {
            Some(it) if let Some(decision) = it.rejection() => AuthError::ProposalRejected {
                proposal,
                reason: decision.note.clone(),
            },
            Some(it) if it.request.content.needs_repeat() => AuthError::RepeatAfterApproval { proposal },
            _ => error.into(),
        }
    }

    /// Whether any transfers can need approval.
    #[must_use]
    pub fn has_amount_rules(&self) -> bool {
        self.node.controls().has_amount_rules()
    }

    pub(crate) fn may_see(&self, caller: &Caller, proposal: &Proposal) -> bool {
        u128::from(proposal.maker) == caller.actor_id().0 || self.admit(caller, &GET_APPROVAL_RULES).is_ok()
    }

    /// A line of a [`Difference`] that an erasure of the account can destroy. Equal text gives an equal line.
    pub(crate) fn encrypted_line(&self, account: AccountId, text: &str) -> Result<String, AuthError> {
        let mut ciphertext = self.node.encrypt_metadata(text.as_bytes());
        if let Some(set) = self.node.key_set()? {
            self.node.make_erasable(&set, [account; 2], &mut ciphertext)?;
        }
        Ok(format!("{account} {}\n", BASE64.encode(&ciphertext)))
    }

    pub(crate) async fn act_as_system(&self, request: Request<'_>, action: Action) -> Result<(), AuthError> {
        self.command_as_system(request, controls_state::Command::new(0, action))
            .await
    }

    pub(crate) async fn command_as_system(
        &self,
        request: Request<'_>,
        command: controls_state::Command,
    ) -> Result<(), AuthError> {
        let body = RequestBody::Controls(Box::new(command));
        let pending = self.enqueue(request, ActorId(0), body, Preconditions::default())?;
        self.await_reply(pending, request.deadline).await.map(drop)
    }

    pub(crate) async fn submit_as_system(&self, action: Action) -> Result<(), AuthError> {
        let body = RequestBody::Controls(controls_state::Command::new(0, action).into());
        self.node
            .submit_and_wait(node::Request {
                actor: ActorId(0),
                body,
                deadline: None,
            })
            .await?;
        Ok(())
    }
}
