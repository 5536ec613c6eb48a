//! The replicated state of recovery: the gaps in the ledger's history, the transfers that wait for a replay, and the
//! replay that is in progress.

mod command;

pub use command::{Gap, GapCause, PrivacyChange, Rebooking, RecoveryAction, ReplayList, Restriction, Stop};

use crate::compliance::{ComplianceAction, pairs};
use crate::privacy::Privacy;
use crate::{CaseKind, Controls, Map, Refusal};
use access_state::Access;
use ledger::TimestampNs;
use serde::{Deserialize, Serialize};

/// The name of a legal hold's restriction starts with this.
pub const LEGAL_HOLD_PREFIX: &str = "legal-hold:";

/// The first rules version with [`RecoveryAction::AnnounceGap`].
pub const ANNOUNCEMENTS_SINCE: u32 = 10;

/// The state of recovery. It is empty until history is lost.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Recovery {
    /// By the time at which they were recorded.
    #[serde(with = "pairs")]
    gaps: Map<u64, Gap>,
    awaited_gap: Option<u128>,
    /// For each id, the index in `awaited_timelines` of the list that decides it.
    #[serde(with = "pairs")]
    waiting: Map<u128, usize>,
    awaited_timelines: Vec<String>,
    #[serde(with = "pairs")]
    stopped: Map<u128, Stop>,
    /// The lists that may be replayed, by the number of the user who replays them.
    #[serde(with = "pairs")]
    replays: Map<u64, ReplayList>,
    /// By the time at which they were recorded.
    #[serde(default, with = "pairs", skip_serializing_if = "Map::is_empty")]
    rebookings: Map<u64, Rebooking>,
    /// The id of the last gap that was announced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    announced_gap: Option<u128>,
}

impl Recovery {
    pub(crate) fn is_unused(&self) -> bool {
        self.gaps.is_empty()
            && !self.is_paused()
            && !self.has_suspended_timers()
            && self.replays.is_empty()
            && self.announced_gap.is_none()
    }

    /// Whether this is the last gap that was announced.
    #[must_use]
    pub fn has_announced(&self, id: u128) -> bool {
        self.announced_gap == Some(id)
    }

    /// The gaps, oldest first, by the time at which they were recorded.
    pub fn gaps(&self) -> impl DoubleEndedIterator<Item = (&u64, &Gap)> {
        self.gaps.iter()
    }

    /// The records of replayed transfers, oldest first, by the time at which they were journaled.
    pub fn rebookings(&self) -> impl Iterator<Item = (&u64, &Rebooking)> {
        self.rebookings.iter()
    }

    /// Whether some gap lost entries of this timeline.
    #[must_use]
    pub fn has_lost(&self, timeline: &str) -> bool {
        self.gaps.values().any(|gap| gap.timelines.contains(timeline))
    }

    /// Whether this added shard still lacks the restrictions of its restore.
    #[must_use]
    pub fn is_paused(&self) -> bool {
        self.awaited_gap.is_some()
    }

    /// The id of the gap that this paused shard waits for.
    #[must_use]
    pub fn awaited_gap(&self) -> Option<u128> {
        self.awaited_gap
    }

    /// Whether any transfer waits or is stopped.
    #[must_use]
    pub fn has_suspended_timers(&self) -> bool {
        !self.waiting.is_empty() || !self.stopped.is_empty()
    }

    /// The ids of the holds and scheduled transfers that a replay decides, and the hashes of the account numbers that it assigns.
    pub fn waiting(&self) -> impl ExactSizeIterator<Item = &u128> {
        self.waiting.keys()
    }

    /// [`Self::waiting`], by the timeline whose list decides them.
    pub fn waiting_by_timeline(&self) -> impl Iterator<Item = (&String, Vec<u128>)> {
        let ids = |list: usize| {
            self.waiting
                .iter()
                .filter(|(_, index)| **index == list)
                .map(|(id, _)| *id)
                .collect()
        };
        self.awaited_timelines
            .iter()
            .enumerate()
            .map(move |(list, timeline)| (timeline, ids(list)))
    }

    /// Whether an id is one of [`Self::waiting`].
    #[must_use]
    pub fn is_waiting(&self, id: u128) -> bool {
        self.waiting.contains_key(&id)
    }

    /// The scheduled transfers that must never run.
    pub fn stops(&self) -> impl Iterator<Item = &Stop> {
        self.stopped.values()
    }

    /// One of [`Self::stops`].
    #[must_use]
    pub fn stop(&self, id: u128) -> Option<&Stop> {
        self.stopped.get(&id)
    }

    /// The list that a user may replay.
    #[must_use]
    pub fn replay_of(&self, user: u64) -> Option<&ReplayList> {
        self.replays.get(&user)
    }

    /// Whether any replay has begun and not ended.
    #[must_use]
    pub fn is_replaying(&self) -> bool {
        !self.replays.is_empty()
    }

    /// Whether a replay is unfinished, or entries from this time on were lost and no transfer has been replayed since.
    #[must_use]
    pub fn may_lack_entries_from(&self, time: u64) -> bool {
        let is_unreplayed = |(at, gap): (&u64, &Gap)| {
            gap.known_until > gap.after
                && gap.known_until >= time
                && self.rebookings.range(*at..).all(|(_, it)| it.is_carried)
        };
        self.is_replaying() || !self.waiting.is_empty() || self.gaps().any(is_unreplayed)
    }

    pub(crate) fn begin_replay(&mut self, user: u64, list: &ReplayList) {
        self.replays.insert_mut(user, list.clone());
    }

    pub(crate) fn end_replays(&mut self) {
        self.replays = Map::default();
        self.waiting = Map::default();
        self.awaited_timelines.clear();
    }

    fn end_replay_of(&mut self, user: u64) {
        let Some(ReplayList { timelines, .. }) = self.replay_of(user) else {
            return;
        };
        let awaits_other_list = |index: usize| !timelines.contains(&self.awaited_timelines[index]);
        self.waiting = self
            .waiting
            .iter()
            .map(|(id, index)| (*id, *index))
            .filter(|(_, index)| awaits_other_list(*index))
            .collect();
        self.replays.remove_mut(&user);
    }

    fn await_list(&mut self, timeline: &str, ids: &[u128]) {
        let index = self
            .awaited_timelines
            .iter()
            .position(|it| it == timeline)
            .unwrap_or_else(|| {
                self.awaited_timelines.push(timeline.to_owned());
                self.awaited_timelines.len() - 1
            });
        ids.iter().for_each(|id| self.waiting.insert_mut(*id, index));
    }

    pub(crate) fn check(&self, actor: u64, action: &RecoveryAction) -> Result<(), Refusal> {
        match action.is_from_system() || self.replay_of(actor).is_some() {
            true => Ok(()),
            false => Err(Refusal::NoReplay),
        }
    }
}

impl RecoveryAction {
    pub(crate) fn is_from_system(&self) -> bool {
        !matches!(self, Self::Release(_) | Self::EndReplay)
    }
}

impl PrivacyChange {
    /// When the change was first made, in nanoseconds since the epoch.
    #[must_use]
    pub fn made_at(&self) -> u64 {
        let (Self::Action(stamp, _) | Self::Setting(stamp, _)) = self;
        stamp.at
    }

    /// Makes the change.
    pub fn apply_to(&self, privacy: &mut Privacy) {
        match self {
            Self::Action(stamp, action) => privacy.apply(*stamp, action),
            Self::Setting(stamp, setting) => privacy.set(*stamp, setting),
        }
    }
}

impl Controls {
    /// Gaps and replays.
    #[must_use]
    pub fn recovery(&self) -> &Recovery {
        &self.recovery
    }

    /// The open case about a legal hold that was left out. No key is destroyed until an approver closes it.
    #[must_use]
    pub fn case_that_suspends_destruction(&self) -> Option<u64> {
        let mut open = self.cases().filter(|it| it.closure.is_none());
        open.find(|it| is_about_legal_hold(it.kind, &it.subject))
            .map(|it| it.id)
    }

    pub(crate) fn apply_recovery(
        &mut self,
        access: &Access,
        now: TimestampNs,
        actor: u64,
        action: &RecoveryAction,
    ) {
        let recovery = &mut self.recovery;
        match action {
            RecoveryAction::AwaitGap(id) => {
                recovery.awaited_gap = Some(*id);
                self.audit.end_log();
            }
            RecoveryAction::Carry(restriction) => self.carry(access, now, restriction),
            RecoveryAction::Suspend {
                timeline,
                waiting,
                stopped,
            } => {
                recovery.await_list(timeline, waiting);
                stopped
                    .iter()
                    .for_each(|stop| recovery.stopped.insert_mut(stop.id, *stop));
            }
            RecoveryAction::RecordGap(gap) => self.record_gap(now, gap),
            RecoveryAction::AnnounceGap(gap) => recovery.announced_gap = Some(gap.id),
            RecoveryAction::Release(ids) => {
                for id in ids {
                    recovery.waiting.remove_mut(id);
                }
            }
            RecoveryAction::RecordRebooking(times) => recovery.rebookings.insert_mut(now.0, *times),
            RecoveryAction::EndReplay => recovery.end_replay_of(actor),
        }
    }

    fn carry(&mut self, access: &Access, now: TimestampNs, restriction: &Restriction) {
        let last_case = self.last_case_id();
        match restriction {
            Restriction::Freeze {
                account,
                ordered,
                reason,
                is_added,
            } => {
                self.outdate_proposals(now, &crate::compliance::freeze_item(*account));
                let freeze = ComplianceAction::Freeze {
                    account: *account,
                    reason: reason.clone(),
                    is_added: *is_added,
                };
                self.compliance.apply(ordered.at, ordered.by, last_case, &freeze);
            }
            Restriction::CustomerFreeze {
                owner,
                ordered,
                reason,
                is_added,
            } => {
                let freeze = ComplianceAction::FreezeCustomer {
                    owner: *owner,
                    reason: reason.clone(),
                    is_added: *is_added,
                };
                self.outdate_relaxing(now, &freeze);
                self.compliance.apply(ordered.at, ordered.by, last_case, &freeze);
            }
            Restriction::List { list, salt } => {
                let import = ComplianceAction::ImportList {
                    list: list.summary.clone(),
                    salt: salt.clone(),
                    is_forced: true,
                };
                self.compliance.apply(now.0, list.imported.by, last_case, &import);
            }
            Restriction::ComplianceCase(carried) => {
                let id = self.free_case_number(carried.case.id);
                self.compliance.carry_case(now.0, id, carried);
            }
            Restriction::Confirmation(it) => self.compliance.keep_confirmation(it.clone()),
            Restriction::Revocation(it) => self.compliance.apply_revocation(it),
            Restriction::ControlCase(case) => {
                let id = self.free_case_number(case.id);
                self.cases
                    .insert_mut(id, crate::Case { id, ..case.clone() }.into());
                self.index_suspensions();
            }
            Restriction::Suspension {
                kind,
                subject,
                suspension,
            } => self.add_suspension(now, *kind, subject, suspension),
            Restriction::Review(review) => self.carry_review(now, review),
            Restriction::PartialFreeze { account, order } => {
                let freeze = ComplianceAction::FreezePartly {
                    account: *account,
                    reason: order.reason.clone(),
                    amount: order.amount,
                };
                self.outdate_relaxing(now, &freeze);
                self.compliance
                    .apply(order.ordered.at, order.ordered.by, last_case, &freeze);
            }
            Restriction::Overdraft { account, overdraft } => {
                self.outdate_proposals(now, &crate::compliance::overdraft_item(*account));
                self.compliance.carry_overdraft(*account, *overdraft);
            }
            Restriction::Period(carried) => {
                self.compliance.carry_period(now.0, carried);
                self.outdate_closed_dates(now);
            }
            Restriction::Rejection(proposal) => self.carry_rejection(proposal),
            Restriction::Setting(crate::Setting::Approval(rules)) => {
                // The case about turning approval on is carried by itself.
                self.approval = rules.clone().map(Into::into);
                self.outdate_proposals(now, crate::content::APPROVAL_ITEM);
            }
            Restriction::Setting(setting) => self.set(access, now, 0, setting),
            Restriction::Privacy(change) => {
                change.apply_to(&mut self.privacy);
                self.compliance.request_rescreen();
            }
        }
    }

    /// A carried case keeps its number, unless this history has given it to another one.
    fn free_case_number(&self, wanted: u64) -> u64 {
        match self.case(wanted).is_some() || self.compliance.case(wanted).is_some() {
            true => self.last_case_id() + 1,
            false => wanted,
        }
    }

    fn record_gap(&mut self, now: TimestampNs, gap: &Gap) {
        self.recovery.gaps.insert_mut(now.0, gap.clone());
        self.recovery.awaited_gap.take_if(|id| *id == gap.id);
        self.last_proposal = self.last_proposal.max(gap.last_proposal);
        let cause = match gap.cause {
            GapCause::Restore => Some("The ledger was restored from its archive"),
            GapCause::ForcedFailover => Some("A region was forced to take over"),
            GapCause::ShortenedJournal => Some("The journal had lost its last blocks"),
            GapCause::Salvage | GapCause::Failover => None,
        };
        if let Some(cause) = cause {
            if self.is_active() || self.last_case_id() > 0 || !self.compliance.is_unused() {
                self.open_restore_case(now, cause);
            }
            self.fork(now);
            self.recovery.replays = Map::default();
            if gap.cause != GapCause::Restore {
                // A review may have been withdrawn in blocks that nobody can read.
                self.outdate_proposals(now, crate::reviews::HISTORY_ITEM);
            }
            if self.is_sharded {
                // This vetoes the cross-shard chains that were undecided, so that only the replay decides them.
                self.compliance.outdate_screening();
            }
        }
        for name in &gap.left_out {
            let detail =
                format!("The operator left out the restriction {name} when lost history was carried over.");
            self.open_case(now, CaseKind::RestrictionLeftOut, name, None, detail);
        }
    }

    pub(crate) fn open_restore_case(&mut self, now: TimestampNs, cause: &str) {
        let detail = format!(
            "{cause}. Later entries, approvals and audit records are gone, and the transparency log continues under a \
             new origin."
        );
        self.open_case(now, CaseKind::Restore, "ledger", None, detail);
    }

    /// Ends what must not continue on two timelines.
    pub(crate) fn fork(&mut self, now: TimestampNs) {
        self.audit.end_log();
        self.privacy.set_inherited(true);
        // A proposal may have been rejected, or paid elsewhere, in the part that was lost.
        self.outdate_proposals(now, crate::content::APPROVAL_ITEM);
        self.external = Map::default();
    }
}

pub(crate) fn is_about_legal_hold(kind: CaseKind, subject: &str) -> bool {
    kind == CaseKind::RestrictionLeftOut && subject.starts_with(LEGAL_HOLD_PREFIX)
}
