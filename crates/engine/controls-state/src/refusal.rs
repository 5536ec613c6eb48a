//! The checks that a command must pass before it is journaled, and again on replay.

use crate::cases::CASES_MAX;
use crate::compliance::{ComplianceAction, ComplianceRefusal};
use crate::content::{is_invitation, new_approvers};
use crate::privacy::{PrivacyAction, PrivacyRefusal};
use crate::protection::can_reset_login;
use crate::{
    APPROVER, Action, CaseKind, Command, Content, Controls, Exception, NewProposal, Permit, Proposal,
    ProposalStatus, SECOND_NS, Setting,
};
use access_state::{ADMINISTRATOR, Access, Actor, ActorKind, Change, ChangeResult, Key, SECURITY_OFFICER};
use ledger::{ActorId, TimestampNs};
use std::fmt;
use std::sync::Arc;

/// How recently an approver must have presented a second factor.
const SECOND_FACTOR_AGE_MAX_NS: u64 = 300 * SECOND_NS;
const OPEN_PROPOSALS_MAX: usize = 1_000;
const OPEN_PROPOSALS_PER_MAKER_MAX: usize = 100;
const PROPOSAL_BYTES_MAX: usize = 16 << 20;
/// Every snapshot holds the open proposals.
const OPEN_BYTES_MAX: usize = 64 << 20;
/// An identity provider cannot grant these roles while approval is on.
const PRIVILEGED_ROLES: [&str; 3] = [APPROVER, SECURITY_OFFICER, ADMINISTRATOR];

/// Why a command cannot be applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the Display implementation describes each variant")]
pub enum Refusal {
    NotAllowed,
    TooFewApprovers,
    UnusedInvitation,
    ApprovalIsOff,
    TooLarge,
    TooMany,
    NoSuchProposal,
    NotPending(ProposalStatus),
    WrongHash,
    NotAnApprover,
    OwnProposal,
    HoldsMakersKey,
    StaleSecondFactor,
    OpenRecoveryCase,
    ChangeFails(ChangeResult),
    PrivilegedSignOn,
    NoSuchCase,
    CaseIsClosed,
    OwnCase,
    Duplicate,
    NoReplay,
    AwaitsReview,
    DestructionSuspended(u64),
    Compliance(ComplianceRefusal),
    Privacy(PrivacyRefusal),
    NotWithShards(crate::NotWithShards),
}

fn require(condition: bool, refusal: Refusal) -> Result<(), Refusal> {
    condition.then_some(()).ok_or(refusal)
}

/// Whether the user is an enabled person with the approver role.
#[must_use]
pub fn is_approver(user: &Actor) -> bool {
    user.kind == ActorKind::Person && !user.is_disabled && user.roles.contains(APPROVER)
}

impl Controls {
    /// Why the command cannot be applied at `now`, if there is a reason.
    #[must_use]
    pub fn refusal(&self, access: &Access, now: TimestampNs, command: &Command) -> Option<Refusal> {
        self.check(access, now, command).err()
    }

    /// Like [`Self::refusal`], and also refuses what this rules version no longer accepts.
    #[must_use]
    pub fn refusal_under(
        &self,
        rules_version: u32,
        access: &Access,
        now: TimestampNs,
        command: &Command,
    ) -> Option<Refusal> {
        match &command.action {
            Action::Compliance(action) if self.compliance.is_retired(rules_version, action) => {
                Some(Refusal::Compliance(ComplianceRefusal::RetiredClearing))
            }
            // Earlier rules apply the cap to rescreens too.
            Action::Compliance(ComplianceAction::Record(findings))
                if rules_version < crate::REVIEWS_SINCE
                    && !self.compliance.has_room_under(rules_version, findings) =>
            {
                Some(Refusal::Compliance(ComplianceRefusal::TooManyCases))
            }
            _ => self.refusal(access, now, command),
        }
    }

    fn check(&self, access: &Access, now: TimestampNs, command: &Command) -> Result<(), Refusal> {
        let actor = command.actor;
        require(!command.is_from_system() || actor == 0, Refusal::NotAllowed)?;
        match &command.action {
            Action::Set(setting) => self.check_setting(access, now, actor, setting),
            Action::Propose(proposal) => self.check_proposal(access, now, actor, proposal),
            Action::Approve {
                proposal,
                hash,
                session,
                ..
            } => {
                let proposal = self.require_pending(*proposal, now)?;
                self.check_may_approve(access, actor, proposal)?;
                check_second_factor(access, now, actor, session)?;
                require(proposal.request.hash == *hash, Refusal::WrongHash)?;
                match (&proposal.request.content, self.permit_for(access, proposal)) {
                    (Content::Setting(setting), _) => {
                        self.check_setting(access, now, proposal.maker, setting)
                    }
                    (_, Some(Permit::Access { command, .. })) => check_succeeds(access, now, &command),
                    _ => Ok(()),
                }
            }
            Action::Reject { proposal: id, .. } => {
                // Nothing can stop the booking of a released review.
                let payable = self.proposal(*id).filter(|it| it.is_payable(now) && !it.is_ended);
                match payable
                    .map_or_else(|| self.require_pending(*id, now), |it| Ok(&**it))?
                    .maker
                    == actor
                {
                    true => Ok(()),
                    false => self.require_approver(access, actor).map(drop),
                }
            }
            Action::EndReview {
                proposal,
                is_released,
            } => self.check_review_end(now, *proposal, *is_released),
            Action::Executed { proposal, refused }
                if refused.contains_key(crate::APPROVAL_REQUIRED)
                    && self.check_review_end(now, *proposal, true).is_ok() =>
            {
                Ok(())
            }
            Action::Executed { proposal, .. } => {
                let proposal = self.proposal(*proposal).filter(|it| it.is_deferred);
                require(proposal.is_some(), Refusal::Duplicate)
            }
            Action::Exempt {
                exception: Exception::SignOn,
                command,
            } => {
                let mut changes = command.iter().flat_map(|it| &it.changes);
                require(
                    !changes.any(|it| is_privileged(access, it)),
                    Refusal::PrivilegedSignOn,
                )
            }
            Action::Observe { subject, value } => {
                require(self.approval.is_some(), Refusal::ApprovalIsOff)?;
                require(self.external_value(*subject) != Some(value), Refusal::Duplicate)
            }
            Action::OpenCase {
                kind,
                subject,
                observed_at,
                ..
            } => {
                require(!self.has_case(*kind, subject, *observed_at), Refusal::Duplicate)?;
                let open_cases = self.cases().filter(|it| it.closure.is_none());
                require(open_cases.count() < CASES_MAX, Refusal::TooMany)
            }
            Action::CloseCase { case, session, .. } => self.check_closure(access, now, actor, *case, session),
            Action::Suspend {
                kind,
                subject,
                suspension,
            } => require(
                self.case_to_suspend(now, *kind, subject, suspension).is_some(),
                Refusal::Duplicate,
            ),
            Action::AdoptDefaults { .. } => require(!self.has_safe_defaults, Refusal::Duplicate),
            Action::StartLog(_) => require(self.audit.log.is_none(), Refusal::Duplicate),
            Action::Audit(batch) => {
                let last = self.audit.streams.get(&batch.stream);
                require(
                    last.is_none_or(|(sequence, _)| batch.sequence > *sequence),
                    Refusal::Duplicate,
                )
            }
            Action::Compliance(action) => {
                let checked = self.compliance.check(action, self.approval.is_some());
                checked.map_err(Refusal::Compliance)
            }
            Action::UseApproval { proposal, .. } => {
                let proposal = self
                    .proposal(*proposal)
                    .filter(|it| it.maker == actor && it.is_payable(now));
                require(proposal.is_some(), Refusal::Duplicate)
            }
            Action::Recovery(action) => self.recovery.check(actor, action),
            Action::Privacy(action) => {
                if let (PrivacyAction::BeginDestruction { .. }, Some(case)) =
                    (action, self.case_that_suspends_destruction())
                {
                    return Err(Refusal::DestructionSuspended(case));
                }
                let checked = self.privacy.check(&self.compliance, now.0, action);
                checked.map_err(Refusal::Privacy)
            }
            Action::Exempt { .. } | Action::Notarize { .. } | Action::AuditIntents(_) => Ok(()),
        }
    }

    fn check_setting(
        &self,
        access: &Access,
        now: TimestampNs,
        actor: u64,
        setting: &Setting,
    ) -> Result<(), Refusal> {
        if let Some(conflict) = setting.conflict_with_shards().filter(|_| self.is_sharded) {
            return Err(Refusal::NotWithShards(conflict));
        }
        if let Setting::Compliance(setting) = setting {
            return self
                .compliance
                .check_setting(now.0, setting)
                .map_err(Refusal::Compliance);
        }
        if let Setting::Privacy(setting) = setting {
            let checked = self.privacy.check_setting(&self.compliance, setting);
            return checked.map_err(Refusal::Privacy);
        }
        if matches!(
            setting,
            Setting::Allow(_) | Setting::BeginReplay(_) | Setting::WaiveReplay
        ) {
            return Ok(());
        }
        let is_initial =
            actor == 0 && matches!(setting, Setting::Audit { .. }) && !self.is_audit_configured();
        require(
            is_initial || access.can_manage_access(ActorId(actor.into())),
            Refusal::NotAllowed,
        )?;
        if !matches!(setting, Setting::Approval(Some(_))) || self.approval.is_some() {
            return Ok(());
        }
        let is_enrolled = |user: &&Arc<Actor>| is_approver(user) && !user.credentials.is_empty();
        let has_approvers = access.actors().filter(is_enrolled).count() >= 2;
        require(
            has_approvers && access.requires_authentication(),
            Refusal::TooFewApprovers,
        )?;
        // One person issued these, and could use them later to take over the owner's login.
        let can_set_up_login = |key: &Arc<Key>| {
            let approver = access
                .actor(ActorId(key.actor.into()))
                .filter(|owner| is_approver(owner));
            access.is_key_valid(key, now)
                && (is_invitation(key) || approver.is_some_and(|owner| can_reset_login(owner, key)))
        };
        require(!access.keys().any(can_set_up_login), Refusal::UnusedInvitation)
    }

    fn check_proposal(
        &self,
        access: &Access,
        now: TimestampNs,
        maker: u64,
        new: &NewProposal,
    ) -> Result<(), Refusal> {
        let is_review = new.wait == crate::WaitKind::Review;
        require(self.approval.is_some() || is_review, Refusal::ApprovalIsOff)?;
        if let Content::Access(changes) = &new.content {
            let is_reset = |name: &str| {
                changes.contains(&Change::ResetCredentials {
                    name: name.to_owned(),
                })
            };
            let is_key_of_other_person = |change: &Change| {
                let owner = change.user_name().and_then(|name| access.actor_by_name(name));
                matches!(change, Change::AddKey { .. })
                    && owner.is_none_or(|owner| owner.kind == ActorKind::Person && owner.number != maker)
            };
            let is_split = new.approver_part.is_some() || !changes.iter().any(is_key_of_other_person);
            require(
                is_split && new_approvers(access, changes).all(is_reset),
                Refusal::NotAllowed,
            )?;
        }
        let bytes = new.content.encode().len();
        require(bytes <= PROPOSAL_BYTES_MAX, Refusal::TooLarge)?;
        let open = || {
            self.proposals()
                .filter(|it| it.is_open(now) && it.is_review() == is_review)
        };
        let is_below_cap = match is_review {
            true => open().count() < crate::reviews::OPEN_REVIEWS_MAX,
            false => {
                open().count() < OPEN_PROPOSALS_MAX
                    && open().filter(|it| it.maker == maker).count() < OPEN_PROPOSALS_PER_MAKER_MAX
            }
        };
        let has_room = is_below_cap && open().map(|it| it.bytes).sum::<usize>() + bytes <= OPEN_BYTES_MAX;
        require(has_room, Refusal::TooMany)
    }

    fn require_pending(&self, id: u64, now: TimestampNs) -> Result<&Proposal, Refusal> {
        let proposal = self.proposal(id).ok_or(Refusal::NoSuchProposal)?;
        match proposal.status(now) {
            ProposalStatus::Pending => Ok(proposal),
            status => Err(Refusal::NotPending(status)),
        }
    }

    /// Checks that the user may approve the proposal, apart from the age of their second factor.
    ///
    /// # Errors
    /// [`Refusal`].
    pub fn check_may_approve(&self, access: &Access, actor: u64, proposal: &Proposal) -> Result<(), Refusal> {
        require(proposal.maker != actor, Refusal::OwnProposal)?;
        self.require_approver(access, actor)?;
        require(!self.holds_key_of(actor, proposal.maker), Refusal::HoldsMakersKey)?;
        require(!self.awaits_officer(proposal), Refusal::AwaitsReview)
    }

    /// Whether `holder` was shown an API key of `owner`, or of somebody who was.
    fn holds_key_of(&self, holder: u64, owner: u64) -> bool {
        let mut reached = vec![owner];
        let mut next = 0;
        while let Some(user) = reached.get(next) {
            let holders = self.key_holders.get(user).into_iter().flatten();
            let new: Vec<u64> = holders.filter(|it| !reached.contains(it)).copied().collect();
            reached.extend(new);
            next += 1;
        }
        reached.contains(&holder)
    }

    fn require_approver<'a>(&self, access: &'a Access, actor: u64) -> Result<&'a Actor, Refusal> {
        let user = access
            .actor(ActorId(actor.into()))
            .filter(|user| is_approver(user));
        let user = user.ok_or(Refusal::NotAnApprover)?;
        let mut recoveries = self
            .cases()
            .filter(|it| it.kind == CaseKind::Recovery && it.closure.is_none());
        require(
            !recoveries.any(|it| it.subject == user.name),
            Refusal::OpenRecoveryCase,
        )?;
        Ok(user)
    }

    fn check_closure(
        &self,
        access: &Access,
        now: TimestampNs,
        actor: u64,
        case: u64,
        session: &str,
    ) -> Result<(), Refusal> {
        let case = self.case(case).ok_or(Refusal::NoSuchCase)?;
        require(case.closure.is_none(), Refusal::CaseIsClosed)?;
        let user = access.actor(ActorId(actor.into()));
        // Without approval there may be nobody else to close the case.
        let is_own = user.is_some_and(|user| case.user.as_ref() == Some(&user.name));
        require(
            !is_own || !case.needs_approver && self.approval.is_none(),
            Refusal::OwnCase,
        )?;
        if !case.needs_approver && access.can_manage_access(ActorId(actor.into())) {
            return Ok(());
        }
        self.require_approver(access, actor)?;
        check_second_factor(access, now, actor, session)
    }
}

fn check_second_factor(access: &Access, now: TimestampNs, actor: u64, session: &str) -> Result<(), Refusal> {
    let key = access
        .key(session)
        .filter(|key| key.actor == actor && access.is_key_valid(key, now));
    let presented_at = key.and_then(|key| key.session.as_ref()?.second_factor);
    let is_fresh = presented_at.is_some_and(|at| now.0.abs_diff(at) <= SECOND_FACTOR_AGE_MAX_NS);
    require(is_fresh, Refusal::StaleSecondFactor)
}

fn check_succeeds(access: &Access, now: TimestampNs, command: &access_state::Command) -> Result<(), Refusal> {
    match access.clone().apply(now, command) {
        ChangeResult::Done => Ok(()),
        result => Err(Refusal::ChangeFails(result)),
    }
}

/// Whether a change goes beyond what single sign-on may do without approval.
fn is_privileged(access: &Access, change: &Change) -> bool {
    let user = change.user_name().and_then(|name| access.actor_by_name(name));
    let has_role = |role: &str| user.is_some_and(|user| user.roles.contains(role));
    match change {
        Change::AddActor { roles, .. }
        | Change::ChangeActor {
            roles: Some(roles),
            attributes: None,
            is_disabled: None,
            ..
        } => PRIVILEGED_ROLES
            .iter()
            .any(|role| roles.contains(*role) && !has_role(role)),
        Change::SetCredential { kind, .. } => {
            !access_state::is_link_kind(kind) || PRIVILEGED_ROLES.into_iter().any(has_role)
        }
        _ => true,
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::NotAllowed => "only an administrator or a security officer may do this",
            Self::TooFewApprovers => "approval needs two people who have the role approver and have set up their login",
            Self::UnusedInvitation => {
                "an invitation is unused, or an approver without a password or a passkey has an API key; wait until it \
                 is used, or revoke it (see `shanraq access key list`)"
            }
            Self::ApprovalIsOff => "approval is off, so nothing needs a proposal",
            Self::TooLarge => "a proposal may hold at most 16 MiB; split the request or the file",
            Self::TooMany => "too many proposals are pending; the limits are 100 per maker, 1,000 and 64 MiB in total",
            Self::NoSuchProposal => "there is no such proposal",
            Self::NotPending(status) => return write!(formatter, "the proposal is no longer pending: it is {}", status.name()),
            Self::WrongHash => "hash: is not the hash of this proposal; read the proposal again",
            Self::NotAnApprover => "only a person with the role approver may do this",
            Self::OwnProposal => "you made this proposal, so another person must approve it",
            Self::HoldsMakersKey => "you issued an API key of this proposal's maker, so another person must approve it",
            Self::StaleSecondFactor => "this needs a login with a second factor in the last 5 minutes; log in again",
            Self::OpenRecoveryCase => "your access was recovered with the key file; another approver must close that case first",
            Self::ChangeFails(result) => return write!(formatter, "the proposed change can no longer be made: {result}"),
            Self::PrivilegedSignOn => {
                "while approval is on, single sign-on cannot make or link an approver, a security officer or an \
                 administrator; ask an administrator to propose it"
            }
            Self::NoSuchCase => "there is no such case",
            Self::CaseIsClosed => "the case is already closed",
            Self::OwnCase => "the case is about you, so another person must close it",
            Self::Duplicate => "this was already recorded",
            Self::AwaitsReview => "the payment waits for a compliance officer's decision",
            Self::NoReplay => "you have begun no replay of this list; run `shanraq transfer replay` again",
            Self::DestructionSuspended(case) => {
                return write!(formatter, "a legal hold was left out, so no key is destroyed until an approver closes case {case}");
            }
            Self::Compliance(refusal) => return refusal.fmt(formatter),
            Self::Privacy(refusal) => return refusal.fmt(formatter),
            Self::NotWithShards(conflict) => return conflict.fmt(formatter),
        })
    }
}
