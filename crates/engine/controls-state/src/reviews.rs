//! Reviews: proposals whose transfers wait for the decision on their sanctions cases.
//!
//! A review waits while a case blocks one of its ids. Its release permits nothing: the transfers are then sent like any
//! other request of their maker, and every control judges them again.

use crate::compliance::CaseStatus;
use crate::{Content, Controls, DAY_NS, GuardedCommand, Proposal, ProposalStatus, Reason, Refusal};
use access_state::Access;
use ledger::envelope::Envelope;
use ledger::{ActorId, Events, TimestampNs, Transfer, TransferId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

/// The first rules version with reviews, country rules, dismissed hits, partial freezes and retained list entries.
pub const REVIEWS_SINCE: u32 = 10;

/// The result of released transfers that have come to need an approver while they waited.
pub const APPROVAL_REQUIRED: &str = "approval_required";

pub(crate) const REVIEW_LIFETIME_NS: u64 = 7 * DAY_NS;
pub(crate) const OPEN_REVIEWS_MAX: usize = 10_000;
/// Every review depends on this item, which changes when history is lost that no copy holds.
pub(crate) const HISTORY_ITEM: &str = "history of the ledger";

/// What a proposal waits for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WaitKind {
    /// An approver.
    #[default]
    Approval,
    /// An approver, but the maker has opted in to reviews and must not be able to tell the two apart.
    UndisclosedApproval,
    /// Its cases, and then an approver unless the reason is [`Reason::Review`].
    Review,
}

impl WaitKind {
    /// Whether the maker may learn why the proposal waits.
    #[must_use]
    pub fn is_disclosed(&self) -> bool {
        *self == Self::Approval
    }
}

/// What the cases of a review say. A later variant outranks an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ReviewCases {
    /// No case blocks a transfer.
    Clear,
    /// A case is open.
    Open,
    /// A case was confirmed.
    Confirmed,
}

impl Proposal {
    /// The transfers that it stores, if any.
    #[must_use]
    pub fn stored_transfers(&self) -> &[Transfer] {
        self.request.content.transfers().map_or(&[], |it| &it.events)
    }

    pub(crate) fn review_key(&self) -> Option<(u64, TransferId)> {
        let first = self.stored_transfers().first()?;
        self.is_review().then_some((self.maker, first.id))
    }

    /// Whether the transfers had a hit when they were proposed.
    #[must_use]
    pub fn is_review(&self) -> bool {
        self.request.wait == WaitKind::Review
    }

    /// Whether its maker has opted in, and no journal entry of its own has ended it. Events derive from entries, so even one
    /// that has expired or is outdated needs [`crate::Action::EndReview`].
    #[must_use]
    pub fn awaits_end(&self) -> bool {
        !self.request.wait.is_disclosed()
            && !self.is_ended
            && self
                .decision
                .as_ref()
                .is_none_or(|it| it.status == ProposalStatus::Outdated)
    }

    /// The expiry that does not reveal a review: a day after the proposal, extended by a day at a time.
    #[must_use]
    pub fn undisclosed_expiry(&self, now: TimestampNs) -> u64 {
        let waited_until = self.decision.as_ref().map_or(now.0, |it| it.at);
        let days = waited_until.saturating_sub(self.created_at) / DAY_NS + 1;
        match self.status(now) {
            ProposalStatus::Approved => self.expires_at(),
            _ => self.expires_at().min(self.created_at + days * DAY_NS),
        }
    }
}

/// Each index with its text and attributes, apart from the day, which a marker may state instead.
fn other_attributes(transfers: &Events<Transfer>) -> impl Iterator<Item = (u32, Envelope<'_>)> {
    transfers.metadata.iter().filter_map(|it| {
        let envelope = Envelope {
            accounting_day: None,
            ..it.envelope()
        };
        (envelope != Envelope::default()).then_some((it.index, envelope))
    })
}

impl Controls {
    /// The maker's latest review of this very request. A finished one is compared as far as it is stored.
    #[must_use]
    pub fn review_of(&self, maker: u64, request: &Events<Transfer>) -> Option<&Arc<Proposal>> {
        let review = self.proposal(*self.reviews.get(&(maker, request.events.first()?.id))?)?;
        let stored = review.request.content.transfers()?;
        let mut sent = other_attributes(request);
        let is_same = review.transfer_count == request.events.len()
            && std::iter::zip(request.all_dated(), stored.all_dated())
                .all(|(one, other)| one.without_marker() == other.without_marker())
            && other_attributes(stored).all(|kept| sent.next() == Some(kept));
        is_same.then_some(review)
    }

    /// Why the transfers of a review would need an approver if they were sent now.
    #[must_use]
    pub fn approval_needed_by(&self, access: &Access, now: TimestampNs, review: &Proposal) -> Option<Reason> {
        let Content::Transfers { events, is_refund } = &review.request.content else {
            return None;
        };
        let command = GuardedCommand::Transfers {
            actor: ActorId(review.maker.into()),
            events,
            is_refund: *is_refund,
        };
        let Ok(reason) = self.requirement(access, now, command, |_| Ok::<_, Infallible>(true));
        reason
    }

    /// Whether a confirmed case blocks the transfer, which waits in a review, as a hold or in the schedule.
    #[must_use]
    pub fn is_blocked_by_confirmed_case(&self, id: TransferId) -> bool {
        self.cases_of(std::iter::once(id)) == ReviewCases::Confirmed
    }

    /// Records the results of deferred transfers. A review that needs an approver waits again.
    pub(crate) fn record_execution(
        &mut self,
        access: &Access,
        now: TimestampNs,
        id: u64,
        refused: &BTreeMap<String, u32>,
    ) {
        let reason = self
            .proposal(id)
            .filter(|_| refused.contains_key(APPROVAL_REQUIRED))
            // The rules may have been relaxed since the attempt, so the next one can succeed.
            .map(|it| self.approval_needed_by(access, now, it).unwrap_or(Reason::Review));
        self.edit_proposal(id, |proposal| {
            proposal.is_deferred = false;
            match reason {
                Some(reason) => {
                    (proposal.request.reason, proposal.decision, proposal.is_ended) = (reason, None, false)
                }
                None => proposal.refused.clone_from(refused),
            }
        });
    }

    /// The reviews whose transfers may still be booked, oldest first.
    pub fn open_reviews(&self, now: TimestampNs) -> impl Iterator<Item = &Arc<Proposal>> {
        self.proposals()
            .filter(move |it| it.is_review() && it.is_open(now))
    }

    fn review_cases(&self, review: &Proposal) -> ReviewCases {
        self.cases_of(review.stored_transfers().iter().map(|it| it.id))
    }

    fn cases_of(&self, transfers: impl Iterator<Item = TransferId>) -> ReviewCases {
        let cases = transfers.flat_map(|id| self.compliance.blocking_cases(id.0));
        // Clearing removes a block, so a blocking case that has left the state was confirmed.
        let verdicts = cases.map(|id| match self.compliance.case(id).map(|it| it.status) {
            Some(CaseStatus::Open | CaseStatus::Escalated) => ReviewCases::Open,
            _ => ReviewCases::Confirmed,
        });
        verdicts.max().unwrap_or(ReviewCases::Clear)
    }

    /// Whether no approver can make the proposal take effect now.
    pub(crate) fn awaits_officer(&self, proposal: &Proposal) -> bool {
        proposal.is_review()
            && (proposal.request.reason == Reason::Review
                || self.review_cases(proposal) != ReviewCases::Clear)
    }

    /// Whether a review that awaits its end must now be released or ended unpaid, or `None` if it waits on.
    #[must_use]
    pub fn due_review_end(&self, review: &Proposal, now: TimestampNs) -> Option<bool> {
        match (review.status(now), self.review_cases(review)) {
            (ProposalStatus::Pending, ReviewCases::Clear) => {
                (review.request.reason == Reason::Review).then_some(true)
            }
            (ProposalStatus::Pending, ReviewCases::Open) => None,
            _ => Some(false),
        }
    }

    pub(crate) fn check_review_end(
        &self,
        now: TimestampNs,
        id: u64,
        is_released: bool,
    ) -> Result<(), Refusal> {
        let review = self
            .proposal(id)
            .filter(|it| it.awaits_end())
            .ok_or(Refusal::Duplicate)?;
        let is_due = self.due_review_end(review, now) == Some(is_released);
        is_due.then_some(()).ok_or(Refusal::AwaitsReview)
    }

    pub(crate) fn end_review(&mut self, now: TimestampNs, id: u64, is_released: bool) {
        if is_released {
            self.decide(id, ProposalStatus::Approved, 0, now, "");
        } else if self
            .proposal(id)
            .is_some_and(|it| it.status(now) == ProposalStatus::Pending)
        {
            self.decide(id, ProposalStatus::Rejected, 0, now, "declined");
        }
        self.edit_proposal(id, |review| {
            (review.is_ended, review.is_deferred) = (true, is_released)
        });
    }

    /// Stores the last state that a review had in lost history. One that has ended here stays as it is.
    pub(crate) fn carry_review(&mut self, now: TimestampNs, lost: &Proposal) {
        let id = match self.proposals().find(|it| it.created_at == lost.created_at) {
            Some(own) if !own.is_open(now) => return,
            Some(own) => own.id,
            None if self.proposal(lost.id).is_none() => lost.id,
            None => self.last_proposal + 1,
        };
        let mut review = lost.clone();
        review.id = id;
        // The clearance that released it may be undone.
        if review.is_payable(now) {
            (review.decision, review.is_deferred, review.is_ended) = (None, false, false);
        }
        self.last_proposal = self.last_proposal.max(id);
        self.insert_proposal(review);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Action, Command, NewProposal};

    fn with_proposal(reason: Reason, wait: WaitKind) -> Controls {
        let (mut controls, access) = (Controls::default(), Access::default());
        let content = Content::Transfers {
            events: fixtures::events(vec![Transfer::default()]),
            is_refund: false,
        };
        let review = NewProposal {
            content,
            hash: String::new(),
            reason,
            api_key: None,
            approver_part: None,
            wait,
        };
        controls.apply(
            &access,
            TimestampNs(0),
            &Command::new(0, Action::Propose(review.into())),
        );
        controls
    }

    #[test]
    fn an_expired_approval_gets_an_end_if_its_maker_has_opted_in() {
        for (wait, is_ended) in [(WaitKind::UndisclosedApproval, true), (WaitKind::Approval, false)] {
            let controls = with_proposal(Reason::Amount, wait);
            for is_released in [false, true] {
                assert!(controls.check_review_end(TimestampNs(1), 1, is_released).is_err());
            }
            assert_eq!(
                controls.check_review_end(TimestampNs(DAY_NS), 1, false).is_ok(),
                is_ended
            );
        }
    }

    #[test]
    fn a_review_expires_after_a_week_and_can_then_only_be_ended() {
        let mut controls = with_proposal(Reason::Review, WaitKind::Review);
        let [last, expired] = [7 * DAY_NS - 1, 7 * DAY_NS].map(TimestampNs);
        assert_eq!(
            controls
                .proposal(1)
                .unwrap()
                .undisclosed_expiry(TimestampNs(DAY_NS)),
            2 * DAY_NS
        );
        for (now, is_released) in [(last, true), (expired, false)] {
            assert_eq!(controls.check_review_end(now, 1, is_released), Ok(()));
            assert_eq!(
                controls.check_review_end(now, 1, !is_released),
                Err(Refusal::AwaitsReview)
            );
        }
        controls.end_review(expired, 1, false);
        assert_eq!(
            controls.proposal(1).unwrap().status(expired),
            ProposalStatus::Expired
        );
        assert_eq!(
            controls.check_review_end(expired, 1, false),
            Err(Refusal::Duplicate)
        );
    }
}
