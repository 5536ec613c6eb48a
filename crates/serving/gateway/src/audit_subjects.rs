//! Adds the subject that a change's contract declares to its audit record, so that no handler can forget it. The write
//! path notes the accounts and transfers of ledger commands itself.

use crate::{Enforcer, Request};
use access_state::Change;
use controls_state::compliance::{ComplianceAction, ComplianceSetting};
use controls_state::contract::{AuditSubject, ChangeKind};
use controls_state::privacy::{PrivacyAction, PrivacySetting};
use controls_state::{Action, Setting};
use evidence::record::SubjectKind;
use history::Filter;
use ledger::EVENTS_PER_REQUEST_MAX;
use node::RequestBody;
use std::time::Duration;

const OWNER_LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

fn note(request: Request<'_>, change: ChangeKind, ids: impl FnOnce() -> Vec<u128>) {
    let kind = match change.contract().audit_subject {
        AuditSubject::None => return,
        AuditSubject::Account => SubjectKind::Account,
        AuditSubject::Transfer => SubjectKind::Transfer,
        AuditSubject::Ledger => SubjectKind::Ledger,
        AuditSubject::User => SubjectKind::User,
        AuditSubject::Proposal => SubjectKind::Proposal,
        AuditSubject::Case => SubjectKind::Case,
    };
    request.note_missing(kind, ids());
}

impl Enforcer {
    pub(crate) fn note_subjects(&self, request: Request<'_>, body: &RequestBody) {
        match body {
            RequestBody::Controls(command) => {
                note(request, command.action.kind(), || {
                    self.subjects_of(&command.action)
                });
                if let (Some(notes), Action::Approve { proposal, .. }) =
                    (&request.caller.audit_notes, &command.action)
                {
                    let controls = self.node.controls();
                    if let Some(events) = controls
                        .proposal(*proposal)
                        .and_then(|it| it.request.content.transfers())
                    {
                        notes.add_transfers(&events.events);
                    }
                }
            }
            RequestBody::PutDocuments(documents) => {
                for document in documents {
                    note(request, state::document_kind(document.collection), || {
                        vec![document.key]
                    });
                }
            }
            RequestBody::ChangeAccess(changes) => {
                for change in changes {
                    note(request, change.into(), || {
                        Vec::from_iter(self.user_of(change).map(u128::from))
                    });
                }
            }
            _ => {}
        }
    }

    /// Notes the accounts that a legal hold or a freeze covers through their owner. A shard that is down must not prevent it.
    pub(crate) async fn note_owner(&self, request: Request<'_>, owner: Option<u128>) {
        let Some(owner) = owner.filter(|it| *it != 0 && request.caller.audit_notes.is_some()) else {
            return;
        };
        let filter = Filter {
            user_data_128: owner,
            limit: EVENTS_PER_REQUEST_MAX as u32,
            ..Filter::default()
        };
        let found = tokio::time::timeout(OWNER_LOOKUP_TIMEOUT, self.node.query_accounts(filter)).await;
        if let Ok(Ok(page)) = found {
            request.note_missing(
                SubjectKind::Account,
                page.items.iter().map(|it| it.account.id.0).collect(),
            );
        }
    }

    fn user_of(&self, change: &Change) -> Option<u64> {
        let access = self.node.access();
        match change {
            Change::EndKey { id, .. } => access.key(id).map(|key| key.actor),
            other => access.number_of(other.user_name()?),
        }
    }

    fn subjects_of(&self, action: &Action) -> Vec<u128> {
        match action {
            Action::Approve { proposal: id, .. }
            | Action::Reject { proposal: id, .. }
            | Action::UseApproval { proposal: id, .. }
            | Action::CloseCase { case: id, .. }
            | Action::Set(Setting::Compliance(ComplianceSetting::ClearHit { case: id, .. }))
            | Action::Set(Setting::Compliance(ComplianceSetting::ReopenHit { case: id, .. }))
            | Action::Compliance(ComplianceAction::ConfirmHit { case: id, .. })
            | Action::Compliance(ComplianceAction::RevokeClearance { case: id, .. })
            | Action::Compliance(ComplianceAction::UpdateCase { case: id, .. }) => vec![(*id).into()],
            Action::Compliance(
                ComplianceAction::Freeze { account, .. }
                | ComplianceAction::FreezePartly { account, .. }
                | ComplianceAction::LowerOverdraft { account, .. }
                | ComplianceAction::Reconcile { account, .. },
            )
            | Action::Set(Setting::Compliance(
                ComplianceSetting::Unfreeze { account, .. }
                | ComplianceSetting::NarrowFreeze { account, .. }
                | ComplianceSetting::Overdraft { account, .. }
                | ComplianceSetting::ResetReconciliation(account),
            )) => vec![*account],
            Action::Compliance(ComplianceAction::FreezeCustomer { owner, .. })
            | Action::Set(Setting::Compliance(ComplianceSetting::UnfreezeCustomer { owner, .. })) => {
                let controls = self.node.controls();
                let frozen = controls
                    .compliance()
                    .freezes()
                    .filter(|(_, it)| it.customer == Some(*owner));
                frozen.map(|(id, _)| *id).collect()
            }
            Action::Set(Setting::Compliance(ComplianceSetting::Limit { ledger, .. })) => {
                vec![(*ledger).into()]
            }
            Action::Privacy(PrivacyAction::CancelErasure(accounts))
            | Action::Set(Setting::Privacy(PrivacySetting::Erase { accounts, .. })) => accounts.clone(),
            Action::Privacy(PrivacyAction::PlaceHold { hold, .. }) => hold.accounts.iter().copied().collect(),
            Action::Set(Setting::Privacy(PrivacySetting::ReleaseHold(name))) => {
                let controls = self.node.controls();
                let holds = controls.privacy().holds().filter(|(it, _)| *it == name);
                holds
                    .flat_map(|(_, (_, hold))| hold.accounts.iter().copied())
                    .collect()
            }
            other => {
                debug_assert!(false, "the contract of {:?} declares a subject", other.kind());
                Vec::new()
            }
        }
    }
}
