//! A request for transfers that is committed in parts, because some of its chains involve other shards.

use super::waiting_writes::Place;
use crate::SubmitError;
use crate::reply::ReplySender;
use controls_state::compliance::Finding;
use ledger::{AccountId, ActorId, EventMetadata, Events, Transfer, TransferId, TransferReply};
use shards::{Answer, AttemptId, Chain, Conditions, RequestId};
use std::collections::{BTreeMap, HashSet, VecDeque};
use std::ops::Range;
use std::time::Instant;

pub(super) struct Job {
    pub request_id: RequestId,
    pub actor: ActorId,
    pub is_refund: bool,
    /// Set if the request is one replayed chain.
    pub origin: Option<shards::Origin>,
    /// The record of the request's idempotency key. It follows each part, so that a replay list can tell whose it is.
    pub marker: Option<state::Command>,
    /// Replaces `marker` in a malformed request. It is recorded at the end, if a failure has used an id.
    pub late_marker: Option<state::Command>,
    pub request: Events<Transfer>,
    pub replies: Vec<Option<TransferReply>>,
    /// The positions of the chains that have not started, or must start again.
    pub chains: VecDeque<Range<usize>>,
    pub open_attempts: usize,
    /// The screening hits that are not journaled yet, by transfer id.
    pub hits: BTreeMap<u128, Vec<Finding>>,
    pub refused: HashSet<TransferId>,
    pub missing_accounts: HashSet<AccountId>,
    pub screening_revision: u64,
    /// Once set, no further chain starts.
    pub failure: Option<SubmitError>,
    pub place: Place,
    pub import_lock_holder: Option<u128>,
    /// The accounts and ids of the chains that wait for votes.
    pub undecided: BTreeMap<u128, AttemptId>,
    pub deadline: Option<Instant>,
    pub reply: ReplySender,
}

impl Job {
    pub fn events(&self, positions: Range<usize>) -> Events<Transfer> {
        let metadata = &self.request.metadata;
        let [first, end] = [positions.start, positions.end]
            .map(|at| metadata.partition_point(|it| (it.index as usize) < at));
        let renumbered = |it: &EventMetadata| EventMetadata {
            index: it.index - positions.start as u32,
            sealed: it.sealed.clone(),
        };
        Events {
            metadata: metadata[first..end].iter().map(renumbered).collect(),
            events: self.request.events[positions].to_vec(),
        }
    }

    pub fn chain(&self, positions: Range<usize>) -> Chain {
        let events = self.events(positions);
        let accounts = events
            .events
            .iter()
            .flat_map(|it| [it.debit_account_id, it.credit_account_id]);
        let ids = events.events.iter().map(|it| it.id);
        let conditions = Conditions {
            missing_accounts: accounts.filter(|id| self.missing_accounts.contains(id)).collect(),
            screening_revision: self.screening_revision,
            refused: ids.filter(|id| self.refused.contains(id)).collect(),
        };
        Chain {
            actor: self.actor,
            is_refund: self.is_refund,
            events,
            conditions,
            origin: self.origin,
        }
    }

    pub fn take_hits(&mut self, positions: Range<usize>) -> Vec<Finding> {
        let ids = self.request.events[positions].iter().map(|it| it.id.0);
        ids.filter_map(|id| self.hits.remove(&id)).flatten().collect()
    }

    pub fn record(&mut self, positions: Range<usize>, replies: Vec<TransferReply>) {
        for (slot, reply) in self.replies[positions].iter_mut().zip(replies) {
            *slot = Some(reply);
        }
    }

    pub fn take_answer(&mut self, positions: Range<usize>, answer: Answer) {
        self.open_attempts -= 1;
        match answer {
            Answer::Decided { replies, .. } => self.record(positions, replies),
            Answer::Applied(totals) => {
                for leg in totals {
                    if let Some(Some(reply)) = self.replies[positions.clone()].get_mut(leg.index as usize) {
                        leg.complete(reply);
                    }
                }
            }
            Answer::NotReplayed(result) => {
                let reply = TransferReply {
                    result,
                    timestamp: ledger::TimestampNs(0),
                    debit: Default::default(),
                    credit: Default::default(),
                    reason: None,
                };
                self.replies[positions].fill(Some(reply));
            }
            Answer::Vetoed(code) => {
                let failure = state::vetoed_refund(code).map(SubmitError::RefundRefused);
                self.failure
                    .get_or_insert(failure.unwrap_or(SubmitError::PreconditionFailed));
            }
            Answer::Busy => {
                let index = self.chains.partition_point(|it| it.start < positions.start);
                self.chains.insert(index, positions);
            }
        }
    }
}
