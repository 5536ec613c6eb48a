//! Decides which transfers can proceed while other shards are unreachable. Replay does not repeat these checks.

use super::Sequencer;
use crate::node::sharding::PartialRescreen;
use crate::shared::SharedState;
use crate::{NodeError, SubmitError};
use ledger::{Archive, CommandBody, Transfer};
use shards::{ShardId, transfer_chains};
use state::Command;
use std::sync::Arc;

#[derive(Default)]
pub(super) struct Outages {
    pub(super) unreachable: Vec<ShardId>,
    rescreen: Option<Arc<PartialRescreen>>,
}

impl Outages {
    pub(super) fn is_unreachable(&self, peer: ShardId) -> bool {
        self.unreachable.contains(&peer)
    }
}

/// The transfers that a command books directly.
pub(super) fn transfers_in(command: &Command) -> &[Transfer] {
    match command.ledger_body() {
        Some(CommandBody::CreateTransfers(request)) => request.events.as_slice(),
        _ => &[],
    }
}

impl<A: Archive> Sequencer<A> {
    pub(crate) fn observe_outages(&mut self, shared: &SharedState) {
        if self.state.shards().is_some() {
            let outages = Outages {
                unreachable: shared.outbox.unreachable(),
                rescreen: shared.gate.partial_rescreen.load_full(),
            };
            self.cross_shard.may_resume |= outages.unreachable != self.outages.unreachable;
            self.outages = outages;
        }
    }

    /// The shards of a transfer's accounts. A post or void has those of its open hold.
    fn account_shards(&self, event: &Transfer) -> [Option<ShardId>; 2] {
        let transfer = self
            .state
            .ledger()
            .open_pending(event.pending_id)
            .unwrap_or(event);
        [transfer.debit_account_id, transfer.credit_account_id].map(|id| {
            self.state
                .placement()
                .filter(|_| id.0 != 0)
                .map(|it| it.owner(id.0))
        })
    }

    fn is_in_progress(&self, event: &Transfer) -> bool {
        self.state.shards().is_some_and(|it| it.is_claimed(event.id))
    }

    /// Whether one of the chains would wait for an unreachable shard. The retry of a finished chain needs no other shard.
    pub(super) fn needs_unreachable_shard(&self, events: &[Transfer]) -> Result<bool, NodeError> {
        if self.outages.unreachable.is_empty() {
            return Ok(false);
        }
        for chain in transfer_chains(events) {
            let mut owners = chain.iter().flat_map(|it| self.account_shards(it)).flatten();
            if owners.any(|shard| self.outages.unreachable.contains(&shard))
                && (self.is_in_progress(&chain[0])
                    || !self.state.ledger().is_used(&self.history, chain[0].id)?)
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Replaces a rejection with an unknown outcome if an earlier request has booked one of the transfers, or still may.
    pub(super) fn unknown_if_begun(
        &self,
        events: &[Transfer],
        rejection: SubmitError,
    ) -> Result<SubmitError, NodeError> {
        for event in events {
            if self.is_in_progress(event) || self.state.ledger().is_used(&self.history, event.id)? {
                return Ok(SubmitError::Unknown);
            }
        }
        Ok(rejection)
    }

    /// Whether a rescreen has yet to cover this shard, or an account of these transfers.
    pub(super) fn awaits_rescreen(&self, events: &[Transfer]) -> bool {
        let screening = self.state.controls().compliance().screening();
        let covers = |rescreen: &PartialRescreen| {
            let mut owners = events.iter().flat_map(|it| self.account_shards(it)).flatten();
            rescreen.revision == screening.revision && owners.all(|shard| rescreen.shards.contains(&shard))
        };
        screening.is_rescreen_due() && !self.outages.rescreen.as_deref().is_some_and(covers)
    }
}
