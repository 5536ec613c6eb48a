//! The caps on closed cases and erasures, which apply until [`crate::privacy::PrivacyAction::LiftCaps`].
//!
//! A command lifts them, and not the rules version, because each shard activates a version at its own time while all
//! must store the same cases.

use crate::Controls;
use crate::cases::CASES_MAX;

/// The first rules version that can lift the caps, and split an object of the key store.
pub const UNCAPPED_SINCE: u32 = 9;
/// Beyond this many closed compliance cases, the one that was closed first remains only in the journal.
const CLOSED_CASES_MAX: usize = if cfg!(test) { 200 } else { 20_000 };
pub(crate) const ERASED_ACCOUNTS_MAX: usize = 1_000_000;

impl Controls {
    /// Whether the caps still apply, and half of one is used.
    #[must_use]
    pub fn is_near_a_cap(&self) -> bool {
        !self.privacy.is_uncapped()
            && (self.compliance.closed_case_count() >= CLOSED_CASES_MAX / 2
                || self.cases.size() >= CASES_MAX / 2
                || self.privacy.erasure_count() >= ERASED_ACCOUNTS_MAX / 2)
    }

    pub(crate) fn enforce_closed_case_cap(&mut self) {
        if !self.privacy.is_uncapped() && self.compliance.closed_case_count() > CLOSED_CASES_MAX {
            self.compliance.remove_first_closed_case();
        }
    }

    /// A control case names no account, so any legal hold keeps it.
    pub(crate) fn may_drop_control_case(&self) -> bool {
        let is_held = self.privacy.is_uncapped() && self.privacy.holds().len() > 0;
        self.cases.size() >= CASES_MAX && !is_held
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compliance::{CaseStep, ComplianceAction, Finding, Observation, Target};
    use crate::privacy::{LegalHold, PrivacyAction};
    use crate::{Action, CaseKind, Command};
    use access_state::Access;
    use ledger::TimestampNs;

    fn apply(controls: &mut Controls, action: Action) {
        let now = TimestampNs(controls.revision() + 1);
        controls.apply(&Access::default(), now, &Command::new(0, action));
    }

    fn open_and_clear_case(controls: &mut Controls) {
        let case = controls.last_case_id() + 1;
        let finding = Finding {
            kind: "structuring".to_owned(),
            key: "account".to_owned(),
            target: Target::Pattern,
            matches: Vec::new(),
            evidence: None,
            observation: Observation {
                at: case,
                detail: String::new(),
                accounts: vec![1],
                transfers: Vec::new(),
                rule: None,
            },
        };
        apply(
            controls,
            Action::Compliance(ComplianceAction::Record(vec![finding])),
        );
        apply(
            controls,
            Action::Compliance(ComplianceAction::UpdateCase {
                case,
                step: CaseStep::Clear,
                note: None,
                observation_count: None,
            }),
        );
    }

    #[test]
    fn closed_cases_are_dropped_only_until_the_caps_are_lifted() {
        let mut controls = Controls::default();
        assert!(!controls.is_near_a_cap());
        for _ in 0..=CLOSED_CASES_MAX {
            open_and_clear_case(&mut controls);
        }
        assert!(controls.compliance().case(1).is_none());
        assert!(controls.is_near_a_cap());

        apply(&mut controls, Action::Privacy(PrivacyAction::LiftCaps));
        let mut controls = Controls::decode(&controls.encode()).unwrap();
        open_and_clear_case(&mut controls);
        assert!(controls.compliance().case(2).is_some());
        assert!(!controls.is_near_a_cap());
    }

    #[test]
    fn a_legal_hold_keeps_control_cases() {
        let open = |controls: &mut Controls| {
            controls.open_case(TimestampNs(1), CaseKind::BulkRead, "user", None, String::new());
        };
        let mut controls = Controls::default();
        for _ in 0..CASES_MAX {
            open(&mut controls);
        }
        for case in [1, 2] {
            apply(
                &mut controls,
                Action::CloseCase {
                    case,
                    note: String::new(),
                    session: String::new(),
                },
            );
        }
        apply(&mut controls, Action::Privacy(PrivacyAction::LiftCaps));
        open(&mut controls);
        assert!(controls.case(1).is_none());

        let hold = LegalHold {
            reason: String::new(),
            owner: Some(7),
            accounts: Default::default(),
        };
        apply(
            &mut controls,
            Action::Privacy(PrivacyAction::PlaceHold {
                name: "lawsuit".to_owned(),
                hold,
            }),
        );
        open(&mut controls);
        assert!(controls.case(2).is_some());
    }
}
