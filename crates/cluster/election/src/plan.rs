//! Decides a member's next action in the election from the observed state. The module is pure and executes
//! nothing.

use crate::view::{Keys, View};
use crate::{Member, TermRevision};
use etcd::LeaseId;

/// What a member does next. Each action is at most one etcd transaction, which is safe to retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// Create the member key.
    Register,
    /// Wait until the other process that holds our name is gone.
    WaitForName,
    /// Revoke the lease of a predecessor that has certainly exited but still holds our name, and possibly the
    /// writer key.
    RevokePredecessor(LeaseId),
    /// Delete a writer key that is on our lease but belongs to no current term of ours: we either resigned,
    /// or won without receiving the response. A term starts only when that response is received.
    Release(TermRevision),
    /// Try to become the writer.
    Campaign {
        /// Leadership was handed over to us, so there is no need to wait for others.
        is_invited: bool,
    },
    /// Report that the writer of this term is unresponsive.
    ReportSilence(TermRevision),
    /// Withdraw our report, because the writer is responding or has been replaced.
    WithdrawReport,
    /// Delete the writer key of this term, because a majority reports the writer as unresponsive.
    EndTerm(TermRevision),
    /// Do nothing until the state changes.
    Wait,
}

/// This member's local state.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LocalState<'a> {
    pub(crate) member: &'a Member,
    pub(crate) lease: LeaseId,
    pub(crate) term: Option<TermRevision>,
    pub(crate) is_resigning: bool,
    /// The member must not campaign yet, for example because it has just resigned.
    pub(crate) is_barred: bool,
    /// The term of another member that is not responding to heartbeats.
    pub(crate) silent_term: Option<TermRevision>,
}

/// Chooses the next action from the keys in etcd and this member's local state.
pub(crate) fn plan(keys: &Keys, view: &View, local: LocalState<'_>) -> Action {
    match view.member(keys, &local.member.name) {
        None => return Action::Register,
        Some(entry) if entry.lease != local.lease => {
            let instance = &local.member.instance;
            let is_same_instance = entry.value.as_ref().is_ok_and(|it| it.instance == *instance);
            return match is_same_instance && !instance.is_empty() {
                true => Action::RevokePredecessor(entry.lease),
                false => Action::WaitForName,
            };
        }
        Some(_) => {}
    }
    if let Some(writer) = &view.writer {
        return match writer.lease == local.lease {
            true if local.term != Some(writer.create_revision) && !local.is_resigning => {
                Action::Release(writer.create_revision)
            }
            true => Action::Wait,
            false => plan_as_follower(keys, view, local, writer.create_revision),
        };
    }
    if !local.member.may_write || local.is_resigning {
        return Action::Wait;
    }
    match &view.handover {
        Some(entry) if entry.value.as_ref() == Ok(&local.member.name) => {
            Action::Campaign { is_invited: true }
        }
        Some(_) => Action::Wait,
        None if local.is_barred => Action::Wait,
        None => Action::Campaign { is_invited: false },
    }
}

/// Chooses the next action while another member is the writer.
fn plan_as_follower(keys: &Keys, view: &View, local: LocalState<'_>, term: TermRevision) -> Action {
    let (is_silent, our_report) = (
        local.silent_term == Some(term),
        view.reported_silent_term(keys, &local.member.name),
    );
    match our_report {
        Some(_) if !is_silent => Action::WithdrawReport,
        Some(reported_term) if reported_term == term && view.majority_reports_silence(term) => {
            Action::EndTerm(term)
        }
        Some(reported_term) if reported_term == term => Action::Wait,
        _ if is_silent => Action::ReportSilence(term),
        _ => Action::Wait,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MemberName;
    use crate::view::{LeasedKey, SilenceReport};

    const OWN_LEASE: LeaseId = LeaseId(1);
    const OTHER_LEASE: LeaseId = LeaseId(2);
    const INSTANCE: &str = "i";

    fn name(text: &str) -> MemberName {
        MemberName::new(text).unwrap()
    }

    fn member(text: &str) -> Member {
        Member {
            name: name(text),
            grpc_address: "a:1".into(),
            rest_address: "a:2".into(),
            members_address: None,
            may_write: true,
            instance: INSTANCE.into(),
        }
    }

    fn leased_key<T>(key: String, lease: LeaseId, value: T) -> LeasedKey<T> {
        let created = TermRevision(7);
        LeasedKey {
            key,
            create_revision: created,
            lease,
            value: Ok(value),
        }
    }

    /// Plans for the registered member `a` after applying `change`.
    fn plan_after(change: impl FnOnce(&Keys, &mut View, &mut Member, &mut LocalState<'static>)) -> Action {
        let keys = Keys::new("/t/");
        let mut view = View::default();
        let key = keys.member(&name("a"));
        view.members.push(leased_key(key, OWN_LEASE, member("a")));
        let mut me = member("a");
        let mut local = LocalState {
            member: Box::leak(Box::new(member("a"))),
            lease: OWN_LEASE,
            term: None,
            is_resigning: false,
            is_barred: false,
            silent_term: None,
        };
        change(&keys, &mut view, &mut me, &mut local);
        let local = LocalState { member: &me, ..local };
        plan(&keys, &view, local)
    }

    fn set_writer(keys: &Keys, view: &mut View, lease: LeaseId) {
        view.writer = Some(leased_key(keys.writer.clone(), lease, member("b")));
    }

    #[test]
    fn only_eligible_members_campaign_when_there_is_no_writer() {
        let uninvited = Action::Campaign { is_invited: false };
        assert_eq!(plan_after(|_, _, _, _| ()), uninvited);
        assert_eq!(plan_after(|_, _, me, _| me.may_write = false), Action::Wait);
        assert_eq!(plan_after(|_, _, _, local| local.is_barred = true), Action::Wait);
        assert_eq!(
            plan_after(|_, _, _, local| local.is_resigning = true),
            Action::Wait
        );
        assert_eq!(
            plan_after(|keys, view, _, _| set_writer(keys, view, OTHER_LEASE)),
            Action::Wait
        );
    }

    #[test]
    fn a_member_registers_before_it_campaigns() {
        assert_eq!(plan_after(|_, view, _, _| view.members.clear()), Action::Register);
    }

    #[test]
    fn only_a_process_of_the_same_instance_is_known_to_be_gone() {
        let held_by = |instance: &str| {
            plan_after(|_, view, _, _| {
                view.members[0].lease = OTHER_LEASE;
                view.members[0].value.as_mut().unwrap().instance = instance.to_owned();
            })
        };
        assert_eq!(held_by("other"), Action::WaitForName);
        assert_eq!(held_by(""), Action::WaitForName);
        let without_instance = plan_after(|_, view, member, local| {
            view.members[0].lease = OTHER_LEASE;
            view.members[0].value.as_mut().unwrap().instance.clear();
            member.instance.clear();
            local.member = Box::leak(Box::new(member.clone()));
        });
        assert_eq!(without_instance, Action::WaitForName);
        assert_eq!(held_by(INSTANCE), Action::RevokePredecessor(OTHER_LEASE));
    }

    #[test]
    fn only_the_target_of_a_handover_campaigns() {
        let plan_handover_to = |it: &str| {
            let to = name(it);
            plan_after(move |keys, view, _, local| {
                local.is_barred = true;
                view.handover = Some(leased_key(keys.handover.clone(), OTHER_LEASE, to));
            })
        };
        assert_eq!(plan_handover_to("a"), Action::Campaign { is_invited: true });
        assert_eq!(plan_handover_to("b"), Action::Wait);
    }

    #[test]
    fn our_own_key_without_a_term_is_released_and_with_one_kept() {
        let released = plan_after(|keys, view, _, _| set_writer(keys, view, OWN_LEASE));
        assert_eq!(released, Action::Release(TermRevision(7)));
        let kept = plan_after(|keys, view, _, local| {
            set_writer(keys, view, OWN_LEASE);
            local.term = Some(TermRevision(7));
        });
        assert_eq!(kept, Action::Wait);
        let resigning = plan_after(|keys, view, _, local| {
            set_writer(keys, view, OWN_LEASE);
            local.is_resigning = true;
        });
        assert_eq!(
            resigning,
            Action::Wait,
            "the handover's own transaction removes it"
        );
    }

    /// Plans for member `a` of `count` members, while `b` holds term 7 and the members in `reporters` report
    /// it as unresponsive.
    fn plan_with_reports(count: usize, reporters: &[&str], silent_term: Option<i64>) -> Action {
        plan_after(|keys, view, _, local| {
            let names = ["b", "c", "d", "e"].map(name);
            for other in &names[..count - 1] {
                let entry = leased_key(keys.member(other), OTHER_LEASE, member(other.as_str()));
                view.members.push(entry);
            }
            set_writer(keys, view, OTHER_LEASE);
            let silences = reporters.iter().map(|it| {
                leased_key(
                    keys.silence_report(&name(it)),
                    OTHER_LEASE,
                    SilenceReport { term: 7 },
                )
            });
            view.silence_reports.extend(silences);
            local.silent_term = silent_term.map(TermRevision);
        })
    }

    #[test]
    fn an_unresponsive_writer_is_reported_and_deposed_only_by_a_majority() {
        let term = TermRevision(7);
        assert_eq!(plan_with_reports(3, &[], Some(7)), Action::ReportSilence(term));
        assert_eq!(plan_with_reports(3, &["c"], Some(7)), Action::ReportSilence(term));
        assert_eq!(
            plan_with_reports(3, &["a"], Some(7)),
            Action::Wait,
            "one of three"
        );
        assert_eq!(plan_with_reports(3, &["a", "c"], Some(7)), Action::EndTerm(term));
        assert_eq!(
            plan_with_reports(5, &["a", "c"], Some(7)),
            Action::Wait,
            "two of five"
        );
        assert_eq!(
            plan_with_reports(5, &["a", "c", "d"], Some(7)),
            Action::EndTerm(term)
        );
        assert_eq!(
            plan_with_reports(2, &["a"], Some(7)),
            Action::Wait,
            "one of two is not a majority"
        );
    }

    #[test]
    fn a_writer_that_responds_again_is_not_deposed_whatever_others_report() {
        assert_eq!(plan_with_reports(3, &["a", "c"], None), Action::WithdrawReport);
        assert_eq!(plan_with_reports(3, &["c"], None), Action::Wait);
        assert_eq!(
            plan_with_reports(3, &["a", "c"], Some(6)),
            Action::WithdrawReport,
            "the silence belongs to an earlier term"
        );
    }

    #[test]
    fn reports_about_an_earlier_term_do_not_count_for_this_one() {
        let action = plan_after(|keys, view, _, local| {
            set_writer(keys, view, OTHER_LEASE);
            for reporter in ["a", "c"] {
                view.silence_reports.push(leased_key(
                    keys.silence_report(&name(reporter)),
                    OTHER_LEASE,
                    SilenceReport { term: 6 },
                ));
            }
            local.silent_term = Some(TermRevision(7));
        });
        assert_eq!(action, Action::ReportSilence(TermRevision(7)));
    }
}
