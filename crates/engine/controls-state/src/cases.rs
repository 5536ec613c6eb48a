//! Cases: exceptions and suspected intrusions that a person must review and close.

use crate::{Action, Command, Controls};
use ledger::TimestampNs;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// Beyond this many cases, the oldest closed one remains only in the journal, unless a legal hold is in force.
/// Beyond this many open ones, detections are dropped.
pub(crate) const CASES_MAX: usize = 10_000;

/// The first rules version with [`CaseKind::ControlFailure`].
pub const FAILURE_CASES_SINCE: u32 = 9;

/// What a case is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CaseKind {
    /// One person enrolled the first approvers and turned approval on.
    Setup,
    /// An administrator key was issued with the key file.
    Recovery,
    /// The ledger was restored from its archive.
    Restore,
    /// Live settings took effect without approval.
    EmergencySettings,
    /// A data key became current without approval.
    UnapprovedDataKey,
    /// The audit trail was turned off.
    AuditDisabled,
    /// An operator left out a restriction of lost history.
    RestrictionLeftOut,
    /// A node found that a control had failed.
    ControlFailure,
    /// A witness has seen another history.
    Fork,
    /// A user was refused many different requests.
    RefusalBurst,
    /// Many logins from one network failed.
    PasswordGuessing,
    /// Logins as one user failed from many networks.
    DistributedGuessing,
    /// A person read unusually many accounts.
    BulkRead,
    /// A privileged user was active from a new network.
    NewNetwork,
}

impl CaseKind {
    /// Every kind.
    pub const ALL: [Self; 14] = [
        Self::Setup,
        Self::Recovery,
        Self::Restore,
        Self::EmergencySettings,
        Self::UnapprovedDataKey,
        Self::AuditDisabled,
        Self::RestrictionLeftOut,
        Self::ControlFailure,
        Self::Fork,
        Self::RefusalBurst,
        Self::PasswordGuessing,
        Self::DistributedGuessing,
        Self::BulkRead,
        Self::NewNetwork,
    ];

    /// The name in the API and in metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Setup => "setup",
            Self::Recovery => "recovery",
            Self::Restore => "restore",
            Self::EmergencySettings => "emergency_settings",
            Self::UnapprovedDataKey => "unapproved_data_key",
            Self::AuditDisabled => "audit_disabled",
            Self::RestrictionLeftOut => "restriction_left_out",
            Self::ControlFailure => "control_failure",
            Self::Fork => "fork",
            Self::RefusalBurst => "refusal_burst",
            Self::PasswordGuessing => "password_guessing",
            Self::DistributedGuessing => "distributed_guessing",
            Self::BulkRead => "bulk_read",
            Self::NewNetwork => "new_network",
        }
    }

    /// Whether the case records that the controls failed or were bypassed, as opposed to a suspicion.
    #[must_use]
    pub fn is_exception(self) -> bool {
        self <= Self::Fork
    }
}

/// A case.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Case {
    /// The case's number, starting at 1.
    pub id: u64,
    /// What it is about.
    pub kind: CaseKind,
    /// The user, network or witness concerned.
    pub subject: String,
    /// The name of the user who may not close the case.
    pub user: Option<String>,
    /// What happened, in a sentence.
    pub detail: String,
    /// In nanoseconds since the epoch.
    pub opened_at: u64,
    /// Whether only an approver may close it.
    pub needs_approver: bool,
    /// How it was closed.
    pub closure: Option<CaseClosure>,
    /// What its intrusion rule has suspended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub suspensions: Vec<crate::Suspension>,
}

/// How a case was closed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CaseClosure {
    /// The actor number of the user who closed it.
    pub by: u64,
    /// In nanoseconds since the epoch.
    pub at: u64,
    /// What they found.
    pub note: String,
}

impl Command {
    /// Whether an added shard passes this command on to shard 0, which opens the cases.
    #[must_use]
    pub fn is_finding(&self) -> bool {
        matches!(
            self.action,
            Action::OpenCase {
                kind: CaseKind::ControlFailure,
                ..
            }
        ) || !self.findings().is_empty()
    }
}

impl Controls {
    /// Looks up a case.
    #[must_use]
    pub fn case(&self, id: u64) -> Option<&Arc<Case>> {
        self.cases.get(&id)
    }

    /// All stored cases, oldest first.
    pub fn cases(&self) -> impl DoubleEndedIterator<Item = &Arc<Case>> {
        self.cases.values()
    }

    /// Whether a case is open for this, or was closed after the evidence appeared.
    #[must_use]
    pub fn has_case(&self, kind: CaseKind, subject: &str, observed_at: u64) -> bool {
        let mut same = self.cases().filter(|it| it.kind == kind && it.subject == subject);
        same.any(|it| {
            it.closure
                .as_ref()
                .is_none_or(|closure| closure.at >= observed_at)
        })
    }

    /// The last number that a case has had. These cases and those of the compliance staff share one sequence.
    #[must_use]
    pub fn last_case_id(&self) -> u64 {
        let last = self.cases.last().map_or(0, |(id, _)| *id);
        let lost = self.recovery.gaps().map(|(_, gap)| gap.last_case);
        lost.fold(last.max(self.compliance.last_case_id()), u64::max)
    }

    pub(crate) fn open_case(
        &mut self,
        now: TimestampNs,
        kind: CaseKind,
        subject: &str,
        user: Option<&str>,
        detail: String,
    ) {
        let id = self.last_case_id() + 1;
        let oldest_closed = match self.may_drop_control_case() {
            true => self.cases().find(|it| it.closure.is_some()).map(|it| it.id),
            false => None,
        };
        if let Some(oldest_closed) = oldest_closed {
            self.cases.remove_mut(&oldest_closed);
        }
        let case = Case {
            id,
            kind,
            subject: subject.to_owned(),
            user: user.map(str::to_owned),
            detail,
            opened_at: now.0,
            needs_approver: kind.is_exception() && self.approval.is_some()
                || crate::recovery::is_about_legal_hold(kind, subject),
            closure: None,
            suspensions: Vec::new(),
        };
        self.cases.insert_mut(id, Arc::new(case));
    }
}
