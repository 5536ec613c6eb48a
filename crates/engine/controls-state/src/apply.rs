//! Applies commands that have passed [`Controls::refusal`].

use crate::compliance::{
    CaseStep, ComplianceAction, ComplianceSetting, Stamp, case_status_item, customer_freeze_item,
    freeze_item, overdraft_item, removal_item,
};
use crate::content::ExternalValue;
use crate::privacy::PrivacyAction;
use crate::refusal::is_approver;
use crate::{
    Action, CaseClosure, CaseKind, Command, Content, Controls, Exception, ExternalSubject, Permit, Proposal,
    ProposalStatus, Setting,
};
use access_state::{Access, Change};
use ledger::{ActorId, TimestampNs};
use std::collections::BTreeSet;
use std::sync::Arc;

impl Proposal {
    /// The command that follows this proposal's approval, if there is one.
    #[must_use]
    pub fn permit(&self, access: &Access) -> Option<Permit> {
        match &self.request.content {
            Content::Transfers { events, is_refund } => Some(Permit::Transfers {
                proposal: self.id,
                actor: ActorId(self.maker.into()),
                events: events.clone(),
                is_refund: *is_refund,
            }),
            Content::Access(changes) => {
                let is_reset = |owner: u64| {
                    let name = access.actor(ActorId(owner.into())).map(|user| user.name.clone());
                    name.is_some_and(|name| changes.contains(&Change::ResetCredentials { name }))
                };
                // A key that is already gone cannot be revoked again.
                let is_needed = |change: &&Change| match change {
                    Change::EndKey { id, .. } => access.key(id).is_some_and(|key| !is_reset(key.actor)),
                    _ => true,
                };
                Some(Permit::Access {
                    command: access_state::Command {
                        actor: self.maker,
                        changes: changes.iter().filter(is_needed).cloned().collect(),
                    },
                    has_split_secret: self.request.approver_part.is_some(),
                })
            }
            Content::PaymentFile { .. } | Content::Setting(_) | Content::External { .. } => None,
        }
    }
}

fn name_of(access: &Access, actor: u64) -> Option<&str> {
    access.actor(ActorId(actor.into())).map(|user| user.name.as_str())
}

impl Controls {
    /// The command that directly follows a proposal's approval. With shards, transfers follow later instead.
    #[must_use]
    pub fn permit_for(&self, access: &Access, proposal: &Proposal) -> Option<Permit> {
        let permit = proposal.permit(access)?;
        (!self.is_sharded || matches!(permit, Permit::Access { .. })).then_some(permit)
    }

    /// Applies a command at time `now`.
    pub fn apply(&mut self, access: &Access, now: TimestampNs, command: &Command) {
        self.permit = None;
        self.revision += u64::from(!matches!(command.action, Action::AuditIntents(_)));
        let actor = command.actor;
        match &command.action {
            Action::Set(setting) => self.set(access, now, actor, setting),
            Action::Propose(proposal) => self.add_proposal(access, now, actor, proposal),
            Action::Approve {
                proposal, is_logged, ..
            } => {
                if let Some(approved) = self.proposals.get(proposal).filter(|_| *is_logged) {
                    self.approval_log.add(approved, actor, now);
                }
                self.approve(access, now, actor, *proposal);
            }
            Action::Reject { proposal, reason } => {
                let status = match self.proposal(*proposal).is_some_and(|it| it.maker == actor) {
                    true => ProposalStatus::Withdrawn,
                    false => ProposalStatus::Rejected,
                };
                self.decide(*proposal, status, actor, now, reason);
            }
            Action::Executed { proposal, refused } => self.record_execution(access, now, *proposal, refused),
            Action::Exempt { exception, command } => {
                self.record_exception(access, now, exception);
                self.permit = command.clone().map(|command| {
                    Arc::new(Permit::Access {
                        command,
                        has_split_secret: false,
                    })
                });
            }
            Action::Observe { subject, value } => self.observe(now, *subject, value),
            // Several shards can report the same failure, and their messages cannot be refused.
            Action::OpenCase {
                kind: CaseKind::ControlFailure,
                subject,
                observed_at,
                ..
            } if self.has_case(CaseKind::ControlFailure, subject, *observed_at) => {}
            Action::OpenCase {
                kind,
                subject,
                user,
                detail,
                ..
            } => {
                let user = user.and_then(|user| name_of(access, user));
                self.open_case(now, *kind, subject, user, detail.clone());
            }
            Action::CloseCase { case, note, .. } => {
                if let Some(case) = self.cases.get_mut(case) {
                    Arc::make_mut(case).closure = Some(CaseClosure {
                        by: actor,
                        at: now.0,
                        note: note.clone(),
                    });
                }
                self.index_suspensions();
            }
            Action::Suspend {
                kind,
                subject,
                suspension,
            } => self.add_suspension(now, *kind, subject, suspension),
            Action::StartLog(identity) => self.audit.log = Some(Arc::new(identity.clone())),
            Action::Audit(batch) => self.audit.record_batch(now, batch),
            Action::AuditIntents(action) => self.apply_intent_action(*action),
            Action::Notarize { .. } => {}
            Action::AdoptDefaults {
                ledgers_in_use,
                codes_in_use,
            } => {
                self.adopt_defaults(access, now, ledgers_in_use);
                self.compliance.adopt_default_codes(codes_in_use);
            }
            Action::EndReview {
                proposal,
                is_released,
            } => self.end_review(now, *proposal, *is_released),
            Action::UseApproval { proposal, overdrafts } => {
                self.use_approval(*proposal, now);
                self.set_approved_overdrafts(access, now, *proposal, overdrafts);
            }
            Action::Recovery(action) => self.apply_recovery(access, now, actor, action),
            Action::Compliance(action) => {
                self.outdate_relaxing(now, action);
                let last_case_id = self.last_case_id();
                let closed_before = self.compliance.closed_case_count();
                self.compliance.apply(now.0, actor, last_case_id, action);
                // The decisions on hits from rules version 9 never drop a case.
                if matches!(action, ComplianceAction::UpdateCase { .. })
                    && self.compliance.closed_case_count() > closed_before
                {
                    self.enforce_closed_case_cap();
                }
            }
            Action::Privacy(action) => {
                match action {
                    PrivacyAction::CancelErasure(_) => self.compliance.request_rescreen(),
                    PrivacyAction::Expire { cases, .. } => self.compliance.remove_closed_cases(cases),
                    _ => {}
                }
                self.privacy.apply(Stamp { by: actor, at: now.0 }, action);
            }
        }
    }

    /// An approver must not undo a restriction that the maker did not know: the newest cause of a freeze, a lower overdraft
    /// limit, an escalation, or the names of another edition.
    pub(crate) fn outdate_relaxing(&mut self, now: TimestampNs, action: &ComplianceAction) {
        match action {
            ComplianceAction::LowerOverdraft { account, .. } => {
                self.outdate_proposals(now, &overdraft_item(*account))
            }
            ComplianceAction::ImportList { list, .. } => {
                self.outdate_proposals(now, &removal_item(&list.source))
            }
            ComplianceAction::Freeze { account, .. } | ComplianceAction::FreezePartly { account, .. } => {
                self.outdate_proposals(now, &freeze_item(*account))
            }
            ComplianceAction::FreezeCustomer { owner, .. } => {
                self.outdate_proposals(now, &customer_freeze_item(*owner))
            }
            ComplianceAction::UpdateCase {
                case,
                step: CaseStep::Escalate | CaseStep::Confirm,
                ..
            } => self.outdate_proposals(now, &case_status_item(*case)),
            ComplianceAction::ConfirmHit { case, customers, .. } => {
                self.outdate_proposals(now, &case_status_item(*case));
                for owner in customers {
                    self.outdate_proposals(now, &customer_freeze_item(*owner));
                }
            }
            _ => {}
        }
    }

    fn approve(&mut self, access: &Access, now: TimestampNs, approver: u64, id: u64) {
        self.decide(id, ProposalStatus::Approved, approver, now, "");
        let Some(proposal) = self.proposal(id).cloned() else {
            return;
        };
        self.permit = self.permit_for(access, &proposal).map(Arc::new);
        match &proposal.request.content {
            Content::Transfers { .. } if self.is_sharded => {
                self.edit_proposal(id, |proposal| proposal.is_deferred = true);
                self.index_payments(&proposal);
            }
            Content::Transfers { .. } | Content::Access(_) => {}
            Content::PaymentFile { .. } => self.index_payments(&proposal),
            Content::Setting(setting) => self.set(access, now, proposal.maker, setting),
            Content::External { subject, value } => {
                if let Some(known) = self.external.get_mut(subject) {
                    known.approved = Some(value.clone());
                }
                self.outdate_proposals(now, subject.item());
            }
        }
    }

    /// The limits come from the proposal, so its maker cannot choose others.
    fn set_approved_overdrafts(
        &mut self,
        access: &Access,
        now: TimestampNs,
        id: u64,
        accounts: &BTreeSet<u128>,
    ) {
        let Some(proposal) = self.proposal(id).cloned() else {
            return;
        };
        let Content::Setting(Setting::Allow(operation)) = &proposal.request.content else {
            return;
        };
        for &(account, limit) in operation
            .openings
            .iter()
            .filter(|(account, _)| accounts.contains(account))
        {
            let setting = Setting::Compliance(ComplianceSetting::Overdraft { account, limit });
            self.set(access, now, proposal.maker, &setting);
        }
    }

    pub(crate) fn set(&mut self, access: &Access, now: TimestampNs, actor: u64, setting: &Setting) {
        let name = name_of(access, actor);
        let who = name.unwrap_or("anonymous");
        match setting {
            Setting::Approval(rules) if rules.as_ref() == self.approval() => return,
            Setting::Approval(rules) => {
                let was_off = std::mem::replace(&mut self.approval, rules.clone().map(Arc::new)).is_none();
                Arc::make_mut(&mut self.unconfirmed_ledgers)
                    .retain(|ledger| rules.as_ref().is_some_and(|it| !it.amounts.contains_key(ledger)));
                if rules.is_none() {
                    self.external = Default::default();
                } else if was_off {
                    let approvers = access.actors().filter(|user| is_approver(user));
                    let approvers: Vec<&str> = approvers.map(|user| user.name.as_str()).collect();
                    let detail = format!(
                        "{who} turned approval on. Confirm that these approvers are different people who alone hold \
                         their credentials, and who control no other user: {}.",
                        approvers.join(", ")
                    );
                    self.open_case(now, CaseKind::Setup, who, name, detail);
                }
            }
            Setting::Audit {
                settings,
                restarts_log,
            } => {
                if self.is_audit_enabled() && !settings.enabled {
                    let detail = format!("{who} turned the audit trail off.");
                    self.open_case(now, CaseKind::AuditDisabled, who, name, detail);
                }
                if *restarts_log {
                    self.audit.end_log();
                }
                self.audit.settings = Some(Arc::new(settings.clone()));
            }
            Setting::Allow(_) => return,
            Setting::BeginReplay(list) => self.recovery.begin_replay(actor, list),
            Setting::WaiveReplay => self.recovery.end_replays(),
            Setting::Compliance(setting) => {
                self.compliance.set(now.0, actor, setting);
                if matches!(setting, ComplianceSetting::ClosePeriod { .. }) {
                    self.outdate_closed_dates(now);
                }
            }
            Setting::Privacy(setting) => self.privacy.set(Stamp { by: actor, at: now.0 }, setting),
        }
        self.outdate_proposals(now, &setting.item());
    }

    fn record_exception(&mut self, access: &Access, now: TimestampNs, exception: &Exception) {
        match exception {
            Exception::SignOn | Exception::LostHistory => {}
            Exception::Recovery {
                name,
                disables_approval,
            } => {
                let suffix = if *disables_approval {
                    ", and turned approval off"
                } else {
                    ""
                };
                let detail =
                    format!("The holder of the key file issued an administrator key for {name}{suffix}.");
                self.open_case(now, CaseKind::Recovery, name, Some(name), detail);
                if *disables_approval {
                    self.set(access, now, 0, &Setting::Approval(None));
                }
            }
            Exception::Restore => {
                self.open_restore_case(now, "The ledger was restored from its archive");
                self.fork(now);
            }
        }
    }

    fn observe(&mut self, now: TimestampNs, subject: ExternalSubject, value: &str) {
        if !self.allows_external(subject, value) {
            let (kind, detail) = match subject {
                ExternalSubject::LiveSettings => (
                    CaseKind::EmergencySettings,
                    "These live settings took effect without approval",
                ),
                ExternalSubject::DataKey => (
                    CaseKind::UnapprovedDataKey,
                    "This data key became current without approval",
                ),
            };
            self.open_case(now, kind, subject.item(), None, format!("{detail}: {value}"));
        }
        let known = ExternalValue {
            current: value.to_owned(),
            approved: None,
        };
        self.external.insert_mut(subject, known);
        self.outdate_proposals(now, subject.item());
    }
}
