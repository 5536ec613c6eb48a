//! Salvage reaches a ledger that has continued since the loss. A lost change must not override what people have decided
//! meanwhile. Each function describes a change that is therefore undone, or returns `None`.

use super::Loss;
use access_state::{Access, Change};
use controls_state::privacy::{Privacy, PrivacyAction, PrivacySetting};
use controls_state::recovery::{GapCause, PrivacyChange};

pub(super) fn privacy_change(loss: &Loss, current: &Privacy, change: &PrivacyChange) -> Option<String> {
    // This holds for a restore too: the earlier keys may have turned up, and only they open the text that is restored.
    if matches!(change, PrivacyChange::Setting(_, PrivacySetting::Enable { .. })) {
        return current.keys().map(|_| "replacing the account keys".to_owned());
    }
    let tail = loss.tails.first().filter(|_| loss.cause == GapCause::Salvage)?;
    let placed_at = |name: &String| {
        current
            .holds()
            .find(|(it, _)| *it == name)
            .map(|(_, (stamp, _))| stamp.at)
    };
    match change {
        PrivacyChange::Action(_, action) => match action {
            PrivacyAction::PlaceHold { name, .. } => {
                placed_at(name).map(|_| format!("placing the legal hold {name:?}, whose name is in use"))
            }
            PrivacyAction::BeginDestruction { .. } => {
                Some("beginning to destroy keys; those erasures are checked again".to_owned())
            }
            PrivacyAction::CarryOver(_) => Some("an earlier restore's data protection state".to_owned()),
            PrivacyAction::CancelErasure(accounts) => {
                let reordered = accounts.iter().find(|id| {
                    current
                        .erasure(**id)
                        .is_some_and(|it| it.ordered.at > change.made_at())
                });
                reordered.map(|id| format!("cancelling the erasure of account {id}, which was ordered again"))
            }
            PrivacyAction::Expire { .. }
            | PrivacyAction::FinishExpiry(_)
            | PrivacyAction::LiftCaps
            | PrivacyAction::SuspendErasure { .. }
            | PrivacyAction::FinishDestruction(_) => None,
        },
        PrivacyChange::Setting(stamp, setting) => {
            let applies = match setting {
                PrivacySetting::ReleaseHold(name) => {
                    placed_at(name).is_none_or(|at| (tail.before.time.0 + 1..stamp.at).contains(&at))
                }
                PrivacySetting::RefuseCardNumbers(refuses) => *refuses,
                PrivacySetting::CardNumberExemptions(fields) => {
                    fields.is_subset(current.card_number_exemptions())
                }
                PrivacySetting::Enable { .. } | PrivacySetting::Erase { .. } => true,
                PrivacySetting::Adopt | PrivacySetting::Retention(_) => false,
            };
            (!applies).then(|| {
                format!(
                    "changing the {}",
                    controls_state::Setting::Privacy(setting.clone())
                        .item()
                        .escape_debug()
                )
            })
        }
    }
}

pub(super) fn access_change(loss: &Loss, current: &Access, change: &Change) -> Option<String> {
    let tail = loss.tails.first().filter(|_| loss.cause == GapCause::Salvage)?;
    let Change::SetCredential {
        name,
        kind,
        credential: Some(_),
        ..
    } = change
    else {
        return None;
    };
    let [now, before] =
        [current, &tail.before.access].map(|it| it.actor_by_name(name)?.credentials.get(kind));
    let is_from_tail =
        tail.access_changes.values().flat_map(|it| &it.changes).any(
            |it| matches!(it, Change::SetCredential { credential: Some(lost), .. } if Some(lost) == now),
        );
    (now != before && !is_from_tail)
        .then(|| format!("setting the credential {kind:?} of {name}, which has changed since"))
}

#[cfg(test)]
mod tests {
    use super::super::{Governance, Tail};
    use super::*;
    use controls_state::compliance::ComplianceAction;
    use controls_state::compliance::ComplianceSetting::Unfreeze;
    use controls_state::privacy::ErasureStage;
    use controls_state::{Action, Setting};
    use journal::{Command, Entry, Results};
    use ledger::TimestampNs;
    use storage::{DataKey, KeyId, KeyRing};

    fn entry(at: u64, action: Action) -> Entry {
        Entry {
            timestamp: TimestampNs(at),
            command: Command::Controls(controls_state::Command::new(0, action)),
            results: Results::None,
        }
    }

    fn access_entry(at: u64, actor: u64, changes: Vec<Change>) -> Entry {
        Entry {
            timestamp: TimestampNs(at),
            command: Command::Access(access_state::Command { actor, changes }),
            results: Results::Access(access_state::ChangeResult::Done),
        }
    }

    fn password(at: u64, value: &str) -> Entry {
        let credential = Some(access_state::Credential {
            value: value.to_owned(),
            proves_alone: true,
        });
        access_entry(
            at,
            1,
            vec![Change::SetCredential {
                name: "admin".to_owned(),
                revision: None,
                kind: "password".to_owned(),
                credential,
            }],
        )
    }

    #[test]
    fn a_lost_suspension_of_an_older_case_stays_in_force() {
        let (kind, subject) = (controls_state::CaseKind::RefusalBurst, "till".to_owned());
        let case = Action::OpenCase {
            kind,
            subject: subject.clone(),
            user: None,
            detail: String::new(),
            observed_at: 1,
        };
        let mut before = Governance::default();
        before.add(&entry(1, case));
        let suspension = controls_state::Suspension {
            target: controls_state::Suspended::Tokens(7),
            until: u64::MAX,
        };
        let mut tail = Tail::new("timeline".to_owned(), 0, before.clone());
        tail.add(&entry(
            2,
            Action::Suspend {
                kind,
                subject,
                suspension,
            },
        ));
        let loss = Loss {
            cause: GapCause::ForcedFailover,
            tails: vec![tail],
            leave_out: Vec::new(),
            has_list: false,
        };
        let keys = KeyRing::new(DataKey::new(KeyId(1), [0; 32]));
        assert!(loss.plan(before, &keys).unwrap().state.controls.has_suspensions());
    }

    #[test]
    fn salvage_overrides_nothing_that_was_decided_after_the_failover() {
        let mut before = Governance::default();
        let verifier = access_state::KeyVerifier {
            data_key: 1,
            mac: String::new(),
        };
        before.add(&access_entry(
            1,
            0,
            access_state::first_administrator_changes(
                &before.access,
                "admin".to_owned(),
                "k".to_owned(),
                verifier,
            ),
        ));
        before.add(&password(2, "first"));
        let freeze = |account| {
            Action::Compliance(ComplianceAction::Freeze {
                account,
                reason: String::new(),
                is_added: false,
            })
        };
        let erase = PrivacySetting::Erase {
            accounts: vec![9],
            reference: String::new(),
            is_immediate: true,
            shared_transfers: 0,
            hold_revision: 0,
        };
        let lost = [
            entry(10, freeze(1)),
            entry(11, freeze(2)),
            password(12, "lost"),
            entry(13, Action::Set(Setting::Privacy(erase))),
            entry(
                14,
                Action::Privacy(PrivacyAction::BeginDestruction {
                    accounts: vec![9],
                    hold_revision: 0,
                    compliance_revision: None,
                }),
            ),
        ];
        let carry = |cause, entries: &[Entry], current| {
            let mut tail = Tail::new("timeline".to_owned(), 0, before.clone());
            entries.iter().for_each(|it| tail.add(it));
            let loss = Loss {
                cause,
                tails: vec![tail],
                leave_out: Vec::new(),
                has_list: false,
            };
            loss.plan(current, &KeyRing::new(DataKey::new(KeyId(1), [0; 32])))
                .unwrap()
                .state
        };
        let mut current = carry(GapCause::ForcedFailover, &lost[..1], before.clone());
        assert!(current.controls.compliance().freeze(1).is_some());
        current.add(&entry(
            current.time.0 + 1,
            Action::Set(Setting::Compliance(Unfreeze {
                account: 1,
                reason: String::new(),
            })),
        ));
        current.add(&password(current.time.0 + 1, "newest"));

        let Governance { access, controls, .. } = carry(GapCause::Salvage, &lost, current);
        assert!(controls.compliance().freezes().map(|(id, _)| *id).eq([2]));
        assert_eq!(
            access.actor_by_name("admin").unwrap().credentials["password"].value,
            "newest"
        );
        assert!(matches!(
            controls.privacy().erasure(9).unwrap().stage,
            ErasureStage::Pending(_)
        ));
    }
}
