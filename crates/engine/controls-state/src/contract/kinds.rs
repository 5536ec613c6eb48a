//! Gives each command of the controls and each access change its kind.

use super::ChangeKind as Kind;
use crate::compliance::{ComplianceAction, ComplianceSetting};
use crate::privacy::{PrivacyAction, PrivacySetting};
use crate::recovery::RecoveryAction;
use crate::{Action, Setting};
use access_state::Change;

impl From<&Change> for Kind {
    fn from(change: &Change) -> Self {
        match change {
            Change::AddActor { .. } => Self::AddUser,
            Change::ChangeActor { .. } => Self::ChangeUser,
            Change::SetCredential { .. } => Self::SetCredential,
            Change::ResetCredentials { .. } => Self::ResetCredentials,
            Change::AddKey { .. } => Self::AddKey,
            Change::EndKey { .. } => Self::RevokeKey,
            Change::SetPolicies { .. } => Self::SetPolicies,
            Change::Set { .. } => Self::AccessSetting,
        }
    }
}

impl Action {
    /// The kind of change.
    #[must_use]
    pub fn kind(&self) -> Kind {
        match self {
            Self::Set(setting) => setting.kind(),
            Self::Propose(new) if new.wait == crate::WaitKind::Review => Kind::Review,
            Self::EndReview { .. } => Kind::EndReview,
            Self::Propose(_) => Kind::Propose,
            Self::Approve { .. } | Self::Executed { .. } | Self::UseApproval { .. } => Kind::Approve,
            Self::Reject { .. } => Kind::Reject,
            Self::Exempt { .. } | Self::Observe { .. } | Self::OpenCase { .. } | Self::Suspend { .. } => {
                Kind::Exception
            }
            Self::CloseCase { .. } => Kind::CloseControlCase,
            Self::AdoptDefaults { .. } => Kind::AdoptDefaults,
            Self::StartLog(_) => Kind::StartLog,
            Self::Audit(_) => Kind::AuditRecords,
            Self::AuditIntents(_) => Kind::AuditIntents,
            Self::Notarize { .. } => Kind::Notarize,
            Self::Compliance(action) => match action {
                ComplianceAction::ImportList { .. } => Kind::ImportList,
                ComplianceAction::CheckList(_) => Kind::CheckList,
                ComplianceAction::FinishRescreen { .. } => Kind::Rescreen,
                ComplianceAction::Record(_) => Kind::Finding,
                ComplianceAction::UpdateCase { .. } | ComplianceAction::ConfirmHit { .. } => Kind::UpdateCase,
                ComplianceAction::RevokeClearance { .. } => Kind::RevokeClearance,
                ComplianceAction::Freeze { .. } | ComplianceAction::FreezePartly { .. } => Kind::Freeze,
                ComplianceAction::FreezeCustomer { .. } => Kind::FreezeCustomer,
                ComplianceAction::RecordTrialBalance { .. } => Kind::TrialBalance,
                ComplianceAction::Reconcile { .. } => Kind::Reconcile,
                ComplianceAction::MappingTimeZone(_) => Kind::MappingTimeZone,
                ComplianceAction::KeepTimeZone(_) => Kind::KeepTimeZone,
                ComplianceAction::LowerOverdraft { .. } => Kind::LowerOverdraft,
            },
            Self::Privacy(action) => match action {
                PrivacyAction::PlaceHold { .. } => Kind::PlaceLegalHold,
                PrivacyAction::CancelErasure(_) => Kind::CancelErasure,
                PrivacyAction::Expire { .. }
                | PrivacyAction::FinishExpiry(_)
                | PrivacyAction::LiftCaps
                | PrivacyAction::SuspendErasure { .. }
                | PrivacyAction::BeginDestruction { .. }
                | PrivacyAction::FinishDestruction(_) => Kind::Destruction,
                PrivacyAction::CarryOver(_) => Kind::CarryOver,
            },
            Self::Recovery(action) => match action {
                RecoveryAction::AwaitGap(_) => Kind::PauseShard,
                RecoveryAction::RecordRebooking(_) => Kind::Rebooking,
                RecoveryAction::Carry(_)
                | RecoveryAction::Suspend { .. }
                | RecoveryAction::RecordGap(_)
                | RecoveryAction::AnnounceGap(_) => Kind::CarryOver,
                RecoveryAction::Release(_) | RecoveryAction::EndReplay => Kind::EndReplay,
            },
        }
    }
}

impl Setting {
    /// The kind of change.
    #[must_use]
    pub fn kind(&self) -> Kind {
        match self {
            Self::Approval(_) => Kind::ApprovalRules,
            Self::Audit { .. } => Kind::AuditSettings,
            Self::Compliance(setting) => match setting {
                ComplianceSetting::Screening(_) => Kind::ScreeningSettings,
                ComplianceSetting::RemoveList(_) | ComplianceSetting::DropRetained { .. } => Kind::RemoveList,
                ComplianceSetting::Limit { .. } => Kind::Limit,
                ComplianceSetting::Overdraft { .. } => Kind::RaiseOverdraft,
                ComplianceSetting::ClearHit { .. } | ComplianceSetting::ReopenHit { .. } => Kind::ClearHit,
                ComplianceSetting::Unfreeze { .. } | ComplianceSetting::NarrowFreeze { .. } => Kind::Unfreeze,
                ComplianceSetting::UnfreezeCustomer { .. } => Kind::UnfreezeCustomer,
                ComplianceSetting::OwnersAreCustomers(_) => Kind::CustomerSetting,
                ComplianceSetting::Monitoring(_) => Kind::MonitoringRules,
                ComplianceSetting::ClosePeriod { .. } => Kind::ClosePeriod,
                ComplianceSetting::ResetReconciliation(_) => Kind::ResetReconciliation,
                ComplianceSetting::Chart(_) => Kind::ChartOfAccounts,
                ComplianceSetting::Accounting(_) => Kind::AccountingSettings,
                ComplianceSetting::Rates(_) => Kind::ExchangeRates,
                ComplianceSetting::TimeZone(_) => Kind::TimeZone,
            },
            Self::Privacy(setting) => match setting {
                PrivacySetting::Enable { .. }
                | PrivacySetting::Adopt
                | PrivacySetting::Retention(_)
                | PrivacySetting::RefuseCardNumbers(_)
                | PrivacySetting::CardNumberExemptions(_) => Kind::PrivacySettings,
                PrivacySetting::Erase { .. } => Kind::Erase,
                PrivacySetting::ReleaseHold(_) => Kind::ReleaseLegalHold,
            },
            Self::Allow(_) => Kind::AllowOperation,
            Self::BeginReplay(_) | Self::WaiveReplay => Kind::BeginReplay,
        }
    }
}
