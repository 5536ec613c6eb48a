//! The checks that a data protection command must pass before it is journaled, and again on replay.

use super::{ErasureStage, Privacy, PrivacyAction, PrivacySetting};
use crate::compliance::Compliance;
use crate::lifetime_caps::ERASED_ACCOUNTS_MAX;
use std::fmt;

/// The most accounts that one erasure or one legal hold names.
pub const ACCOUNTS_PER_COMMAND_MAX: usize = 1_000;
const HOLDS_MAX: usize = 1_000;

/// Why a data protection command cannot be applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the Display implementation describes each variant")]
pub enum PrivacyRefusal {
    PrivacyIsOff,
    KeysAreInherited,
    HoldsChanged,
    AccountIsOpen,
    OpenCase(u64),
    AccountIsFrozen,
    NotPending,
    TooManyErasures,
    NoSuchHold,
    HoldExists,
    TooManyHolds,
    ComplianceChanged,
    AccountIsErased,
}

use PrivacyRefusal as Refusal;

fn require(condition: bool, refusal: Refusal) -> Result<(), Refusal> {
    condition.then_some(()).ok_or(refusal)
}

impl Privacy {
    pub(crate) fn check(
        &self,
        compliance: &Compliance,
        now: u64,
        action: &PrivacyAction,
    ) -> Result<(), Refusal> {
        match action {
            PrivacyAction::PlaceHold { name, .. } => {
                require(!self.holds.contains_key(name), Refusal::HoldExists)?;
                require(self.holds.size() < HOLDS_MAX, Refusal::TooManyHolds)
            }
            PrivacyAction::CancelErasure(accounts) => require(
                accounts.iter().all(|id| self.is_pending(*id)),
                Refusal::NotPending,
            ),
            PrivacyAction::Expire {
                accounts,
                hold_revision,
                ..
            } => self.check_erasure(compliance, accounts, *hold_revision),
            PrivacyAction::BeginDestruction {
                accounts,
                hold_revision,
                compliance_revision,
            } => {
                require(
                    compliance_revision.is_none_or(|it| it == compliance.revision()),
                    Refusal::ComplianceChanged,
                )?;
                let stage = |id: &u128| self.erasure(*id).map(|it| it.stage);
                let is_due = |id| matches!(stage(id), Some(ErasureStage::Pending(at)) if at <= now);
                require(accounts.iter().all(is_due), Refusal::NotPending)?;
                require(
                    self.keys.is_some_and(|it| !it.is_inherited),
                    Refusal::KeysAreInherited,
                )?;
                self.check_erasure(compliance, accounts, *hold_revision)
            }
            PrivacyAction::FinishDestruction(accounts) => require(
                !accounts.iter().any(|id| self.is_pending(*id)),
                Refusal::NotPending,
            ),
            PrivacyAction::FinishExpiry(_)
            | PrivacyAction::LiftCaps
            | PrivacyAction::SuspendErasure { .. }
            | PrivacyAction::CarryOver(_) => Ok(()),
        }
    }

    pub(crate) fn check_setting(
        &self,
        compliance: &Compliance,
        setting: &PrivacySetting,
    ) -> Result<(), Refusal> {
        match setting {
            PrivacySetting::Erase {
                accounts,
                hold_revision,
                ..
            } => self.check_erasure(compliance, accounts, *hold_revision),
            PrivacySetting::Adopt => require(self.keys.is_some(), Refusal::PrivacyIsOff),
            PrivacySetting::Retention(retention) => require(
                self.keys.is_some() || retention.customer_text_days.is_none(),
                Refusal::PrivacyIsOff,
            ),
            PrivacySetting::ReleaseHold(name) => require(self.holds.contains_key(name), Refusal::NoSuchHold),
            PrivacySetting::Enable { .. }
            | PrivacySetting::RefuseCardNumbers(_)
            | PrivacySetting::CardNumberExemptions(_) => Ok(()),
        }
    }

    /// The sender checks the legal holds, because a hold on a counterparty counts too and only history shows those.
    fn check_erasure(
        &self,
        compliance: &Compliance,
        accounts: &[u128],
        hold_revision: u64,
    ) -> Result<(), Refusal> {
        require(hold_revision == self.hold_revision, Refusal::HoldsChanged)?;
        if accounts.is_empty() {
            return Ok(());
        }
        require(self.keys.is_some(), Refusal::PrivacyIsOff)?;
        let open_cases = compliance.open_cases_by_account();
        for account in accounts {
            if let Some(case) = open_cases.get(account) {
                return Err(Refusal::OpenCase(*case));
            }
            require(compliance.freeze(*account).is_none(), Refusal::AccountIsFrozen)?;
        }
        let new = accounts.iter().filter(|id| self.erasure(**id).is_none());
        require(
            self.is_uncapped || self.erasures.size() + new.count() <= ERASED_ACCOUNTS_MAX,
            Refusal::TooManyErasures,
        )
    }
}

impl fmt::Display for PrivacyRefusal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::PrivacyIsOff => "privacy is not enabled; see `shanraq privacy enable`",
            Self::KeysAreInherited => "a restored ledger destroys no key until `shanraq privacy adopt`",
            Self::HoldsChanged => "a legal hold was placed since the erasure was requested; request it again",
            Self::AccountIsOpen => "an account is open; close it first",
            Self::OpenCase(id) => return write!(formatter, "compliance case {id} is open"),
            Self::AccountIsFrozen => "an account is frozen",
            Self::NotPending => "the erasure is no longer pending",
            Self::TooManyErasures => "erasing more than 1,000,000 accounts needs rules version 9",
            Self::NoSuchHold => "there is no legal hold with this name",
            Self::HoldExists => "a different legal hold already has this name",
            Self::TooManyHolds => "at most 1,000 legal holds can be in force",
            Self::ComplianceChanged => "freezes or cases have changed since the erasure was checked",
            Self::AccountIsErased => "pending_id would reopen an erased account; open a new account instead",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compliance::{ComplianceAction, Stamp};

    #[test]
    fn a_freeze_after_the_last_check_stops_a_destruction() {
        let (mut privacy, mut compliance) = (Privacy::default(), Compliance::default());
        privacy.set(
            Stamp { by: 0, at: 1 },
            &PrivacySetting::Enable {
                key_set: 1,
                is_inherited: false,
            },
        );
        privacy.order_erasure(Stamp { by: 0, at: 2 }, &[5], "request", 0);
        let begin = PrivacyAction::BeginDestruction {
            accounts: vec![5],
            hold_revision: 0,
            compliance_revision: Some(compliance.revision()),
        };
        assert_eq!(privacy.check(&compliance, 3, &begin), Ok(()));
        let freeze = ComplianceAction::Freeze {
            account: 4,
            reason: "order".to_owned(),
            is_added: false,
        };
        compliance.apply(3, 1, 0, &freeze);
        assert_eq!(
            privacy.check(&compliance, 4, &begin),
            Err(Refusal::ComplianceChanged)
        );
    }
}
