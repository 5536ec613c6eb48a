//! This member's election state: its lease, its term and its latest view of etcd. The module is pure; time is
//! an argument.
//!
//! A term ends permanently when its lease expires by the local clock, when its key is seen to be gone, or
//! when the member resigns. No late response can revive it. This module must not read clocks or contact etcd.

use crate::view::View;
use crate::{BootTime, ElectionError, Member, MemberName};
use etcd::LeaseId;
use std::fmt;
use std::time::Duration;

/// Identifies a term by the etcd revision that created its writer key. Later terms have higher revisions,
/// unless the etcd cluster is recreated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TermRevision(pub i64);

impl fmt::Display for TermRevision {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}

/// The number of consecutive missed heartbeats before a writer can count as unresponsive.
const MISSED_HEARTBEATS_MIN: u32 = 2;

/// How long a member that suddenly finds itself alone keeps serving reads before it campaigns. If writers are
/// exiting one after another, the last member would exit too and nothing would serve requests. The others
/// have usually restarted by then.
const LONE_MEMBER_DELAY: Duration = Duration::from_secs(1);

/// A member's position in the election.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Leadership {
    /// The member holds a lease but is not the writer.
    Following {
        /// `None` if there is no writer or its record cannot be parsed. This can be the member itself, if a
        /// key from its previous term has not been removed yet.
        writer: Option<Member>,
    },
    /// The member is the writer, as long as [`crate::Elector::is_leading_now`] returns true.
    Leading {
        /// When the member learned that it had won.
        since: BootTime,
        /// Identifies the term.
        term_revision: TermRevision,
    },
    /// The member holds no valid lease, because etcd is unreachable or has no quorum.
    Unknown,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Lease {
    id: LeaseId,
    expires_at: BootTime,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Term {
    revision: TermRevision,
    started_at: BootTime,
}

#[derive(Debug, Default)]
pub(crate) struct ElectionState {
    lease: Option<Lease>,
    term: Option<Term>,
    view: View,
    /// After resigning, the member lets others campaign first until this time.
    barred_until: Option<BootTime>,
    /// The member does not campaign until this time, whether or not another member leads.
    abstains_until: Option<BootTime>,
    /// After all other members disappear, the member keeps serving reads until this time.
    lone_delay_until: Option<BootTime>,
    /// The member has stepped down, and the transaction that releases its key is in flight.
    pub(crate) is_resigning: bool,
    /// The writers of the last two observed terms, oldest first.
    seen_writers: Vec<(TermRevision, MemberName)>,
    heartbeat: Option<HeartbeatMonitor>,
}

/// Tracks the writer's responses to this member's heartbeats.
#[derive(Clone, Copy, Debug)]
struct HeartbeatMonitor {
    /// The term being monitored. Heartbeats from earlier terms do not count.
    term: TermRevision,
    /// When the writer last responded, or when monitoring started.
    last_response_at: BootTime,
    /// Missed heartbeats since then. Time alone is not enough, because a member that was itself frozen has
    /// sent none.
    missed_count: u32,
}

impl ElectionState {
    /// Records a new lease that is valid until `expires_at`.
    pub(crate) fn begin_lease(&mut self, id: LeaseId, expires_at: BootTime) {
        self.lease = Some(Lease { id, expires_at });
        self.term = None;
    }

    /// Drops the lease and the term.
    pub(crate) fn end_lease(&mut self) {
        self.lease = None;
        self.term = None;
    }

    /// Extends the lease to `expires_at`. Returns false if it has already expired, which is permanent.
    pub(crate) fn extend_lease(&mut self, now: BootTime, id: LeaseId, expires_at: BootTime) -> bool {
        match self.live_lease(now) {
            Some(lease) if lease.id == id => {
                self.lease = Some(Lease {
                    id,
                    expires_at: lease.expires_at.max(expires_at),
                });
                true
            }
            _ => false,
        }
    }

    /// When the lease expires unless it is renewed.
    pub(crate) fn lease_expiry(&self) -> Option<BootTime> {
        self.lease.map(|it| it.expires_at)
    }

    fn live_lease(&self, now: BootTime) -> Option<Lease> {
        self.lease.filter(|it| now < it.expires_at)
    }

    /// The lease, if it is still valid.
    pub(crate) fn lease(&self, now: BootTime) -> Option<LeaseId> {
        self.live_lease(now).map(|it| it.id)
    }

    /// Records that our writer key was created at `revision`.
    pub(crate) fn start_term(&mut self, now: BootTime, id: LeaseId, revision: TermRevision) {
        if self.lease(now) == Some(id) {
            self.term = Some(Term {
                revision,
                started_at: now,
            });
            self.barred_until = None;
        }
    }

    /// Records the result of a linearizable read, and returns whether anything changed. A late result that is
    /// older than the current view is ignored.
    pub(crate) fn observe(&mut self, now: BootTime, view: View) -> bool {
        if view.revision < self.view.revision {
            return false;
        }
        match (self.view.members.len(), view.members.len()) {
            (0 | 1, 1) => {}
            (_, 1) => self.lone_delay_until = Some(now.plus(LONE_MEMBER_DELAY)),
            _ => self.lone_delay_until = None,
        }
        let writer = view.writer.as_ref();
        if let Some(term) = self.term
            && view.revision.0 >= term.revision.0
            && writer.is_none_or(|it| it.create_revision != term.revision)
        {
            self.term = None;
        }
        if writer.is_some_and(|it| self.lease.is_none_or(|lease| lease.id != it.lease)) {
            self.barred_until = None;
        }
        self.remember_writer(&view);
        let has_changed = !self.view.has_same_contents(&view);
        self.view = view;
        has_changed
    }

    fn remember_writer(&mut self, view: &View) {
        let Some(writer_key) = &view.writer else { return };
        let is_new_term = self
            .seen_writers
            .last()
            .is_none_or(|(last, _)| *last < writer_key.create_revision);
        if let Ok(member) = &writer_key.value
            && is_new_term
        {
            self.seen_writers
                .push((writer_key.create_revision, member.name.clone()));
            let excess = self.seen_writers.len().saturating_sub(2);
            self.seen_writers.drain(..excess);
        }
    }

    /// The last observed writer before `term`.
    pub(crate) fn writer_before(&self, term: TermRevision) -> Option<MemberName> {
        let earlier = self.seen_writers.iter().rev().find(|(seen, _)| *seen < term);
        earlier.map(|(_, name)| name.clone())
    }

    /// Ends the term `revision` if it is still the current one.
    pub(crate) fn depose(&mut self, revision: TermRevision) {
        if self.term.is_some_and(|it| it.revision == revision) {
            self.term = None;
        }
    }

    /// Stops leading before the key is released, and lets others campaign first until `barred_until`.
    pub(crate) fn step_down(
        &mut self,
        now: BootTime,
        barred_until: BootTime,
    ) -> Result<TermRevision, ElectionError> {
        let term = self.term(now).ok_or(ElectionError::NotLeading)?;
        self.term = None;
        self.is_resigning = true;
        self.barred_until = Some(barred_until);
        Ok(term)
    }

    /// Suppresses campaigning until `until`.
    pub(crate) fn abstain_until(&mut self, until: BootTime) {
        self.abstains_until = Some(until);
    }

    /// The time until which this member must not campaign, if it is in the future.
    pub(crate) fn barred_until(&self, now: BootTime) -> Option<BootTime> {
        self.barred_until
            .max(self.abstains_until)
            .max(self.lone_delay_until)
            .filter(|it| now < *it)
    }

    /// The current term, if it has not ended.
    pub(crate) fn term(&self, now: BootTime) -> Option<TermRevision> {
        self.live_lease(now)?;
        self.term.map(|it| it.revision)
    }

    /// The remaining validity of the lease.
    pub(crate) fn lease_remaining(&self, now: BootTime) -> Option<Duration> {
        self.live_lease(now)
            .and_then(|lease| lease.expires_at.duration_since(now))
    }

    /// The current term, if `writer` holds it and this member is not leading.
    fn term_of(&self, writer: &MemberName) -> Option<TermRevision> {
        let writer_key = self.view.writer.as_ref()?;
        let is_that_writer = writer_key
            .value
            .as_ref()
            .is_ok_and(|member| member.name == *writer);
        (is_that_writer && self.term.is_none()).then_some(writer_key.create_revision)
    }

    /// Records a heartbeat result. Returns true if the writer is or just was unresponsive, so that action may
    /// be needed.
    pub(crate) fn record_heartbeat(
        &mut self,
        now: BootTime,
        writer: &MemberName,
        responded: bool,
        silent_after: Duration,
    ) -> bool {
        let Some(term) = self.term_of(writer) else {
            return false;
        };
        let was_silent = self.silent_term(now, silent_after).is_some();
        match &mut self.heartbeat {
            Some(heartbeat) if heartbeat.term == term && !responded => heartbeat.missed_count += 1,
            heartbeat => {
                *heartbeat = Some(HeartbeatMonitor {
                    term,
                    last_response_at: now,
                    missed_count: 0,
                });
            }
        }
        was_silent || self.silent_term(now, silent_after).is_some()
    }

    /// The term whose writer has missed heartbeats for at least `silent_after`.
    pub(crate) fn silent_term(&self, now: BootTime, silent_after: Duration) -> Option<TermRevision> {
        let HeartbeatMonitor {
            term,
            last_response_at: at,
            missed_count: missed_heartbeats,
        } = self.heartbeat?;
        let writer_term = self
            .view
            .writer
            .as_ref()
            .map(|writer_key| writer_key.create_revision);
        let is_silent = missed_heartbeats >= MISSED_HEARTBEATS_MIN && at.plus(silent_after) <= now;
        (is_silent && writer_term == Some(term)).then_some(term)
    }

    /// The state as published to watchers.
    pub(crate) fn leadership(&self, now: BootTime) -> Leadership {
        match (self.live_lease(now), self.term) {
            (None, _) => Leadership::Unknown,
            (Some(_), Some(term)) => Leadership::Leading {
                since: term.started_at,
                term_revision: term.revision,
            },
            (Some(_), None) => Leadership::Following {
                writer: self.view.writer.as_ref().and_then(|it| it.value.clone().ok()),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::{LeasedKey, Revision};

    const OWN_LEASE: LeaseId = LeaseId(1);
    const NOW: BootTime = BootTime(30);
    const OTHER_LEASE: LeaseId = LeaseId(2);

    fn view(revision: i64, writer: Option<(LeaseId, i64)>) -> View {
        let writer_key = |(lease, created)| LeasedKey {
            key: "writer".into(),
            create_revision: TermRevision(created),
            lease,
            value: Err(ElectionError::Stopped),
        };
        View {
            revision: Revision(revision),
            writer: writer.map(writer_key),
            ..View::default()
        }
    }

    /// Leads term 5 with a lease until 100.
    fn leading_state() -> ElectionState {
        let mut state = ElectionState::default();
        state.begin_lease(OWN_LEASE, BootTime(100));
        state.start_term(BootTime(10), OWN_LEASE, TermRevision(5));
        assert_eq!(state.term(BootTime(99)), Some(TermRevision(5)));
        state
    }

    #[test]
    fn a_term_ends_when_its_lease_expires() {
        let state = leading_state();
        assert_eq!(state.term(BootTime(100)), None);
        assert_eq!(state.leadership(BootTime(100)), Leadership::Unknown);
        assert!(matches!(
            state.leadership(BootTime(99)),
            Leadership::Leading { .. }
        ));
    }

    #[test]
    fn a_late_renewal_does_not_revive_an_expired_lease() {
        let mut state = leading_state();
        assert!(state.extend_lease(BootTime(99), OWN_LEASE, BootTime(150)));
        assert!(!state.extend_lease(BootTime(150), OWN_LEASE, BootTime(300)));
        assert_eq!(state.term(BootTime(150)), None);
        assert!(!state.extend_lease(BootTime(120), OTHER_LEASE, BootTime(300)));
    }

    #[test]
    fn a_renewal_never_shortens_the_lease() {
        let mut state = leading_state();
        assert!(state.extend_lease(BootTime(50), OWN_LEASE, BootTime(90)));
        assert_eq!(state.lease_expiry(), Some(BootTime(100)));
    }

    #[test]
    fn a_new_lease_does_not_carry_an_old_term() {
        let mut state = leading_state();
        state.begin_lease(OTHER_LEASE, BootTime(500));
        assert_eq!(state.term(BootTime(50)), None);
        state.start_term(BootTime(60), OWN_LEASE, TermRevision(6));
        assert_eq!(
            state.term(BootTime(61)),
            None,
            "the win belongs to a lease that is no longer ours"
        );
    }

    #[test]
    fn a_writer_whose_key_is_gone_or_replaced_is_deposed() {
        for seen in [
            view(6, None),
            view(6, Some((OTHER_LEASE, 6))),
            view(7, Some((OWN_LEASE, 7))),
        ] {
            let mut state = leading_state();
            state.observe(NOW, seen);
            assert_eq!(state.term(BootTime(50)), None);
            state.observe(NOW, view(8, Some((OWN_LEASE, 5))));
            assert_eq!(state.term(BootTime(50)), None, "deposed permanently");
        }
    }

    #[test]
    fn a_view_from_before_the_term_does_not_end_it() {
        let mut state = leading_state();
        state.observe(NOW, view(4, None));
        assert_eq!(state.term(BootTime(50)), Some(TermRevision(5)));
        state.observe(NOW, view(5, Some((OWN_LEASE, 5))));
        assert_eq!(state.term(BootTime(50)), Some(TermRevision(5)));
    }

    #[test]
    fn a_member_that_steps_down_stops_leading_and_waits_for_another_writer() {
        let mut state = leading_state();
        assert_eq!(state.step_down(BootTime(20), BootTime(80)), Ok(TermRevision(5)));
        assert_eq!(state.term(BootTime(20)), None);
        assert_eq!(
            state.step_down(BootTime(21), BootTime(80)),
            Err(ElectionError::NotLeading)
        );
        state.observe(NOW, view(5, Some((OWN_LEASE, 5))));
        assert_eq!(state.barred_until(BootTime(30)), Some(BootTime(80)));
        state.observe(NOW, view(6, None));
        assert_eq!(state.barred_until(BootTime(30)), Some(BootTime(80)));
        assert_eq!(state.barred_until(BootTime(80)), None);
        state.observe(NOW, view(7, Some((OTHER_LEASE, 7))));
        assert_eq!(state.barred_until(BootTime(30)), None);
    }

    #[test]
    fn a_member_left_alone_campaigns_after_a_second_or_when_another_joins() {
        let view_with_members = |revision, names: &[&str]| View {
            members: names.iter().map(|name| member_key(name)).collect(),
            ..view(revision, None)
        };
        let mut state = ElectionState::default();
        state.observe(NOW, view_with_members(1, &["a"]));
        assert_eq!(state.barred_until(NOW), None, "the member was always alone");
        state.observe(NOW, view_with_members(2, &["a", "b", "c"]));
        assert_eq!(state.barred_until(NOW), None);
        state.observe(NOW, view_with_members(3, &["a"]));
        let until = NOW.plus(LONE_MEMBER_DELAY);
        state.observe(until, view_with_members(4, &["a"]));
        assert_eq!(state.barred_until(NOW), Some(until));
        assert_eq!(state.barred_until(until), None);
        state.observe(NOW, view_with_members(5, &["a", "c"]));
        assert_eq!(state.barred_until(NOW), None);
    }

    #[test]
    fn the_previous_writer_is_remembered_whether_or_not_the_new_one_was_seen() {
        let writer_before =
            |state: &ElectionState, term| state.writer_before(TermRevision(term)).map(|it| it.to_string());
        let mut state = ElectionState::default();
        assert_eq!(writer_before(&state, 9), None);
        for (name, created) in [("a", 2), ("b", 4), ("a", 6)] {
            state.observe(NOW, view_with_writer(name, created));
        }
        state.observe(NOW, view(7, None));
        assert_eq!(
            writer_before(&state, 9).as_deref(),
            Some("a"),
            "a term of our own, not seen yet"
        );
        assert_eq!(writer_before(&state, 6).as_deref(), Some("b"), "an observed term");
        state.observe(NOW, view_with_writer("a", 9));
        assert_eq!(
            writer_before(&state, 9).as_deref(),
            Some("a"),
            "the same one again"
        );
        assert_eq!(writer_before(&state, 6), None, "forgotten");
    }

    #[test]
    fn deposing_one_term_leaves_the_next_alone() {
        let mut state = leading_state();
        state.depose(TermRevision(4));
        assert_eq!(state.term(BootTime(50)), Some(TermRevision(5)));
        state.depose(TermRevision(5));
        assert_eq!(state.term(BootTime(50)), None);
    }

    const SILENT_AFTER: Duration = Duration::from_nanos(30);

    fn member_name(text: &str) -> MemberName {
        MemberName::new(text).unwrap()
    }

    fn member(name: &str) -> Member {
        Member {
            name: member_name(name),
            grpc_address: "127.0.0.1:1".into(),
            rest_address: "127.0.0.1:1".into(),
            members_address: None,
            may_write: true,
            instance: String::new(),
        }
    }

    fn view_with_writer(name: &str, created: i64) -> View {
        let mut seen = view(created, Some((OTHER_LEASE, created)));
        seen.writer.as_mut().unwrap().value = Ok(member(name));
        seen
    }

    fn member_key(name: &str) -> LeasedKey<Member> {
        LeasedKey {
            key: name.into(),
            create_revision: TermRevision(1),
            lease: OTHER_LEASE,
            value: Ok(member(name)),
        }
    }

    #[test]
    fn a_writer_is_silent_only_after_missing_heartbeats_for_long_enough() {
        let mut state = ElectionState::default();
        let b = member_name("b");
        assert!(
            !state.record_heartbeat(BootTime(0), &b, false, SILENT_AFTER),
            "there is no writer"
        );
        state.observe(NOW, view_with_writer("b", 5));
        // The first heartbeat of a term only starts the timer.
        assert!(!state.record_heartbeat(BootTime(10), &b, false, SILENT_AFTER));
        assert!(!state.record_heartbeat(BootTime(20), &b, false, SILENT_AFTER));
        assert!(!state.record_heartbeat(BootTime(30), &b, false, SILENT_AFTER));
        assert_eq!(state.silent_term(BootTime(39), SILENT_AFTER), None);
        assert_eq!(
            state.silent_term(BootTime(40), SILENT_AFTER),
            Some(TermRevision(5))
        );
        assert!(
            !state.record_heartbeat(BootTime(41), &member_name("c"), true, SILENT_AFTER),
            "a response from another member"
        );
        assert!(state.record_heartbeat(BootTime(42), &b, true, SILENT_AFTER));
        assert_eq!(
            state.silent_term(BootTime(100), SILENT_AFTER),
            None,
            "no heartbeats were sent, so none were missed"
        );
        assert!(
            !state.record_heartbeat(BootTime(101), &b, false, SILENT_AFTER),
            "one heartbeat was interrupted by a freeze"
        );
        assert!(state.record_heartbeat(BootTime(102), &b, false, SILENT_AFTER));
    }

    #[test]
    fn silence_applies_to_one_term_and_never_to_our_own() {
        let mut state = ElectionState::default();
        let b = member_name("b");
        state.observe(NOW, view_with_writer("b", 5));
        for at in [0, 10, 20, 40] {
            state.record_heartbeat(BootTime(at), &b, false, SILENT_AFTER);
        }
        assert_eq!(
            state.silent_term(BootTime(40), SILENT_AFTER),
            Some(TermRevision(5))
        );
        state.observe(NOW, view_with_writer("b", 6));
        assert_eq!(
            state.silent_term(BootTime(41), SILENT_AFTER),
            None,
            "the same one, elected again"
        );
        let mut state = leading_state();
        state.observe(NOW, view_with_writer("b", 4));
        assert!(
            !state.record_heartbeat(BootTime(50), &b, false, SILENT_AFTER),
            "we lead"
        );
    }
}
