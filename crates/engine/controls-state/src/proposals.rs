//! Proposals: requests that wait for a second person.

use crate::content::{APPROVAL_ITEM, Operation, POLICIES_ITEM, Setting, user_item};
use crate::reviews::{HISTORY_ITEM, REVIEW_LIFETIME_NS, WaitKind};
use crate::{Content, Controls, DAY_NS, Difference, Reason};
use access_state::{Access, Change};
use ledger::{ActorId, TimestampNs};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// How long a proposal can be approved, and how long an approved payment file can be paid.
pub(crate) const LIFETIME_NS: u64 = DAY_NS;
/// Older finished proposals remain only in the journal.
const FINISHED_PROPOSALS_MAX: usize = 1_000;
/// A finished proposal keeps only its first transfers.
const FINISHED_TRANSFERS_MAX: usize = 10;

/// A proposal as its maker submits it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NewProposal {
    /// The request.
    pub content: Content,
    /// SHA-256 of [`Content::encode`], in hexadecimal.
    pub hash: String,
    /// Why the request needs approval.
    pub reason: Reason,
    /// The API key that the maker used. Revoking it makes the proposal outdated.
    pub api_key: Option<String>,
    /// For a credential of another person: the encrypted half of its secret, which only the approver receives.
    pub approver_part: Option<String>,
    /// What it waits for.
    #[serde(default, skip_serializing_if = "WaitKind::is_disclosed")]
    pub wait: WaitKind,
}

/// A stored proposal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    /// The proposal's number, starting at 1.
    pub id: u64,
    /// The actor number of the user who made the request.
    pub maker: u64,
    /// In nanoseconds since the epoch.
    pub created_at: u64,
    /// The request. A finished proposal keeps only its first transfers.
    pub request: NewProposal,
    /// What the request changes.
    pub differences: Vec<Difference>,
    /// The number of proposed transfers.
    pub transfer_count: usize,
    /// The sum of their amounts, by ledger.
    pub totals: BTreeMap<u32, u128>,
    /// How the proposal ended, unless it is pending or expired.
    pub decision: Option<Decision>,
    /// The results of the approved transfers that the ledger refused: the number of each, by name.
    pub refused: BTreeMap<String, u32>,
    /// Whether the approved transfers still have to be sent to their shards. Until then, they are exempt like the
    /// payments of an approved file.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_deferred: bool,
    /// Whether [`crate::Action::EndReview`] was applied to it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_ended: bool,
    /// When an approved payment file was stopped before it expired.
    stopped_at: Option<u64>,
    /// The size of the encoded content.
    pub(crate) bytes: usize,
    /// The items whose change makes the proposal outdated.
    dependencies: BTreeSet<String>,
}

/// How a proposal ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decision {
    /// Neither `Pending` nor `Expired`.
    pub status: ProposalStatus,
    /// The actor number of the user who decided, or 0.
    pub by: u64,
    /// In nanoseconds since the epoch.
    pub at: u64,
    /// The reason for a rejection, or what made the proposal outdated.
    pub note: String,
}

/// The stage that a proposal has reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProposalStatus {
    /// It waits for an approver.
    Pending,
    /// It was approved.
    Approved,
    /// An approver rejected it.
    Rejected,
    /// Its maker withdrew it.
    Withdrawn,
    /// Nobody decided in time.
    Expired,
    /// Something that it depends on has changed.
    Outdated,
}

impl ProposalStatus {
    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Approved => "approved",
            Self::Rejected => "rejected",
            Self::Withdrawn => "withdrawn",
            Self::Expired => "expired",
            Self::Outdated => "outdated",
        }
    }
}

impl Proposal {
    /// When the proposal can no longer be approved. An approved payment file must be paid by then.
    #[must_use]
    pub fn expires_at(&self) -> u64 {
        let approval = self
            .decision
            .as_ref()
            .filter(|it| it.status == ProposalStatus::Approved);
        let starts_at = approval.map_or(self.created_at, |it| it.at);
        let lifetime = if self.is_review() && approval.is_none() {
            REVIEW_LIFETIME_NS
        } else {
            LIFETIME_NS
        };
        self.stopped_at.unwrap_or(starts_at.saturating_add(lifetime))
    }

    /// The decision, if an approver rejected the proposal.
    #[must_use]
    pub fn rejection(&self) -> Option<&Decision> {
        self.decision
            .as_ref()
            .filter(|it| it.status == ProposalStatus::Rejected)
    }

    /// The status at this time.
    #[must_use]
    pub fn status(&self, now: TimestampNs) -> ProposalStatus {
        match &self.decision {
            Some(decision) => decision.status,
            None if now.0 < self.expires_at() => ProposalStatus::Pending,
            None => ProposalStatus::Expired,
        }
    }

    /// Whether this is an approved payment file, deferred request or operation that may still be carried out.
    #[must_use]
    pub fn is_payable(&self, now: TimestampNs) -> bool {
        (self.is_deferred
            || matches!(
                self.request.content,
                Content::PaymentFile { .. } | Content::Setting(Setting::Allow(_))
            ))
            && self.status(now) == ProposalStatus::Approved
            && now.0 < self.expires_at()
    }

    /// Whether the state still needs the whole content.
    #[must_use]
    pub fn is_open(&self, now: TimestampNs) -> bool {
        self.status(now) == ProposalStatus::Pending || self.is_payable(now)
    }
}

impl Controls {
    /// Looks up a proposal.
    #[must_use]
    pub fn proposal(&self, id: u64) -> Option<&Arc<Proposal>> {
        self.proposals.get(&id)
    }

    /// All stored proposals, oldest first.
    pub fn proposals(&self) -> impl DoubleEndedIterator<Item = &Arc<Proposal>> {
        self.proposals.values()
    }

    /// The maker's pending proposal with this hash.
    #[must_use]
    pub fn pending_proposal(&self, maker: u64, hash: &str, now: TimestampNs) -> Option<&Arc<Proposal>> {
        self.proposals().find(|it| {
            it.maker == maker && it.request.hash == hash && it.status(now) == ProposalStatus::Pending
        })
    }

    /// The maker's rejected proposal with this hash. Transfers have ids of their own, so their rejection lasts. Any other
    /// request can be proposed again after a day.
    #[must_use]
    pub fn rejected_proposal(&self, maker: u64, hash: &str, now: TimestampNs) -> Option<&Arc<Proposal>> {
        self.proposals().rfind(|it| {
            let lasts = matches!(it.request.content, Content::Transfers { .. });
            let stands = |decision: &Decision| lasts || now.0 < decision.at.saturating_add(LIFETIME_NS);
            it.maker == maker && it.request.hash == hash && it.rejection().is_some_and(stands)
        })
    }

    /// The number of the approved proposal that lets the maker perform this operation.
    #[must_use]
    pub fn approval_of(&self, maker: u64, operation: &Operation, now: TimestampNs) -> Option<u64> {
        let content = Content::Setting(Setting::Allow(operation.clone()));
        let mut usable = self
            .proposals()
            .filter(|it| it.maker == maker && it.is_payable(now));
        usable.find(|it| it.request.content == content).map(|it| it.id)
    }

    /// Whether the transfer belongs to an approved payment file or deferred request that may still be booked.
    #[must_use]
    pub fn has_approved(&self, id: ledger::TransferId, now: TimestampNs) -> bool {
        let proposal = self.approved_payments.get(&id).and_then(|it| self.proposal(it.0));
        proposal.is_some_and(|it| it.is_payable(now))
    }

    /// Whether a request of exactly these transfers, on whichever day, waits for an approver or for a review.
    #[must_use]
    pub fn is_waiting(&self, transfers: &[ledger::Transfer], now: TimestampNs) -> bool {
        let undated = |it: &ledger::Transfer| ledger::DatedTransfer::new(*it, None).without_marker().transfer;
        self.proposals().any(|it| {
            let stored = it.stored_transfers().iter().map(undated);
            stored.eq(transfers.iter().map(undated)) && it.status(now) == ProposalStatus::Pending
        })
    }

    /// The last number that a proposal has had.
    #[must_use]
    pub fn last_proposal_id(&self) -> u64 {
        self.last_proposal
    }

    pub(crate) fn use_approval(&mut self, id: u64, now: TimestampNs) {
        self.edit_proposal(id, |proposal| proposal.stopped_at = Some(now.0));
    }

    /// Stores a proposal that was rejected in lost history. It keeps its number, unless another one has that.
    pub(crate) fn carry_rejection(&mut self, rejected: &Proposal) {
        let is_its_own = |it: &Arc<Proposal>| {
            it.created_at == rejected.created_at
                && it
                    .decision
                    .as_ref()
                    .is_none_or(|it| it.status != ProposalStatus::Approved)
        };
        let id = if self.proposal(rejected.id).is_none_or(is_its_own) {
            rejected.id
        } else {
            self.last_proposal + 1
        };
        self.last_proposal = self.last_proposal.max(id);
        self.proposals.insert_mut(
            id,
            Arc::new(Proposal {
                id,
                ..rejected.clone()
            }),
        );
    }

    pub(crate) fn add_proposal(
        &mut self,
        access: &Access,
        now: TimestampNs,
        maker: u64,
        request: &NewProposal,
    ) {
        self.sweep_proposals(now);
        let differences = request.content.differences(self, access);
        let mut dependencies: BTreeSet<String> = differences.iter().map(|it| it.item.clone()).collect();
        let own_item = if request.wait == WaitKind::Review {
            HISTORY_ITEM
        } else {
            APPROVAL_ITEM
        };
        dependencies.extend([POLICIES_ITEM, own_item].map(str::to_owned));
        dependencies.extend(access.actor(ActorId(maker.into())).map(|it| user_item(&it.name)));
        dependencies.extend(request.content.premises());
        dependencies.extend(request.api_key.as_deref().map(key_item));
        if let Content::Access(changes) = &request.content {
            dependencies.extend(changes.iter().filter_map(Change::user_name).map(user_item));
        }
        let transfers = request.content.transfers().map_or(&[][..], |it| &it.events);
        let mut totals = BTreeMap::new();
        if let Some(events) = request.content.transfers() {
            for index in 0..transfers.len() {
                let committed = crate::protection::commitment(events, index);
                let total: &mut u128 = totals.entry(committed.ledger.0).or_default();
                *total = total.saturating_add(committed.amount.0);
            }
        }
        self.last_proposal += 1;
        let proposal = Proposal {
            id: self.last_proposal,
            maker,
            created_at: now.0,
            request: request.clone(),
            differences,
            transfer_count: transfers.len(),
            totals,
            decision: None,
            is_deferred: false,
            is_ended: false,
            stopped_at: None,
            refused: BTreeMap::new(),
            bytes: request.content.encode().len(),
            dependencies,
        };
        self.insert_proposal(proposal);
        self.outdate_closed_dates(now);
    }

    pub(crate) fn insert_proposal(&mut self, proposal: Proposal) {
        if let Some(key) = proposal.review_key() {
            self.reviews.insert_mut(key, proposal.id);
        }
        self.proposals.insert_mut(proposal.id, Arc::new(proposal));
    }

    pub(crate) fn edit_proposal(&mut self, id: u64, edit: impl FnOnce(&mut Proposal)) {
        if let Some(proposal) = self.proposals.get_mut(&id) {
            edit(Arc::make_mut(proposal));
            self.revision += 1;
        }
    }

    /// Ends a proposal. A payment file that is already approved keeps that status, but can no longer be paid.
    pub(crate) fn decide(&mut self, id: u64, status: ProposalStatus, by: u64, now: TimestampNs, note: &str) {
        let (at, note) = (now.0, note.to_owned());
        self.edit_proposal(id, |proposal| match &mut proposal.decision {
            Some(approval) => {
                (proposal.stopped_at, approval.note) = (Some(at), format!("no longer payable: {note}"))
            }
            undecided => *undecided = Some(Decision { status, by, at, note }),
        });
    }

    /// Ends the open proposals that depend on an item, so that an approver never sees a stale difference and a
    /// maker never acts on rights that they have lost.
    pub(crate) fn outdate_proposals(&mut self, now: TimestampNs, item: &str) {
        let is_affected =
            |it: &&Arc<Proposal>| it.is_open(now) && !it.is_ended && it.dependencies.contains(item);
        let ids: Vec<u64> = self.proposals().filter(is_affected).map(|it| it.id).collect();
        for id in ids {
            self.decide(
                id,
                ProposalStatus::Outdated,
                0,
                now,
                &format!("changed since: {item}"),
            );
        }
    }

    /// Indexes the payments of an approved file.
    pub(crate) fn index_payments(&mut self, proposal: &Proposal) {
        if let Some(events) = proposal.request.content.transfers() {
            for (index, transfer) in events.events.iter().enumerate() {
                self.approved_payments
                    .insert_mut(transfer.id, (proposal.id, index));
            }
        }
    }

    /// Frees the memory of finished proposals.
    fn sweep_proposals(&mut self, now: TimestampNs) {
        let finished: Vec<Arc<Proposal>> = self
            .proposals()
            .rev()
            .filter(|it| !it.is_open(now) && !it.awaits_end())
            .cloned()
            .collect();
        for (age, proposal) in finished.iter().enumerate() {
            let transfers = proposal.stored_transfers();
            for transfer in transfers {
                if self
                    .approved_payments
                    .get(&transfer.id)
                    .is_some_and(|(id, _)| *id == proposal.id)
                {
                    self.approved_payments.remove_mut(&transfer.id);
                }
            }
            if age >= FINISHED_PROPOSALS_MAX {
                self.proposals.remove_mut(&proposal.id);
                if let Some(key) = proposal
                    .review_key()
                    .filter(|key| self.reviews.get(key) == Some(&proposal.id))
                {
                    self.reviews.remove_mut(&key);
                }
            } else if transfers.len() > FINISHED_TRANSFERS_MAX {
                self.edit_proposal(proposal.id, truncate_transfers);
            }
        }
    }
}

pub(crate) fn key_item(id: &str) -> String {
    format!("API key {id}")
}

fn truncate_transfers(proposal: &mut Proposal) {
    if let Content::Transfers { events, .. } | Content::PaymentFile { events, .. } =
        &mut proposal.request.content
    {
        events.events = events.events[..FINISHED_TRANSFERS_MAX].to_vec();
        events
            .metadata
            .retain(|it| (it.index as usize) < FINISHED_TRANSFERS_MAX);
    }
}
