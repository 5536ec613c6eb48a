//! Pins other shards' accounts for the requests and due transfers that need them.
//!
//! All work that asks within one block shares one `Pin`, which ends with the block in which its last handle is dropped.
//! Work uses only pins that were requested after it arrived, so it sees every change that was acknowledged by then.

use super::cross_shard::Route;
use super::outages::transfers_in;
use super::{SCHEDULED_PER_COMMAND, Sequencer};
use crate::{NodeError, Reply};
use ledger::{AccountId, ActorId, Archive, CommandBody, TimestampNs, Transfer};
use shards::{AttemptId, Coverage, PINNED_ACCOUNTS_MAX, Refusal, ShardId};
use state::Command;
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

/// The pause of the schedule while its due transfers cannot run.
const SCHEDULE_RETRY_DELAY_NS: u64 = 50_000_000;

/// Set when the `Pin` is journaled.
type SharedAttempt = Arc<OnceLock<AttemptId>>;

/// Keeps accounts pinned. The default pins nothing.
#[derive(Default)]
pub(super) struct PinHandle {
    attempt: Option<SharedAttempt>,
    peers: BTreeSet<ShardId>,
}

impl PinHandle {
    /// The oldest pins that the holder may use.
    pub(super) fn since(&self) -> AttemptId {
        let attempt = self.attempt.as_ref().and_then(|it| it.get());
        attempt.copied().unwrap_or(AttemptId::MAX)
    }
}

#[derive(Default)]
pub(super) struct Pins {
    unsent: Vec<(SharedAttempt, BTreeSet<AccountId>)>,
    sent: Vec<SharedAttempt>,
    pub(super) of_schedule: Option<PinHandle>,
    pub(super) schedule_resumes_at: TimestampNs,
}

impl<A: Archive> Sequencer<A> {
    pub(super) fn request_pins(&mut self, accounts: BTreeSet<AccountId>) -> PinHandle {
        let peers: BTreeSet<_> = accounts
            .iter()
            .filter_map(|id| self.shards().peer_of(*id))
            .collect();
        if peers.is_empty() {
            return PinHandle::default();
        }
        let attempt = match self.pins.unsent.last_mut() {
            Some((attempt, others)) if others.len() + accounts.len() <= PINNED_ACCOUNTS_MAX => {
                others.extend(accounts);
                attempt.clone()
            }
            _ => {
                let attempt = SharedAttempt::default();
                self.pins.unsent.push((attempt.clone(), accounts));
                attempt
            }
        };
        PinHandle {
            attempt: Some(attempt),
            peers,
        }
    }

    /// Like [`Self::request_pins`], for new transfers.
    pub(super) fn request_pins_for(&mut self, events: &[Transfer]) -> Result<PinHandle, NodeError> {
        let accounts = self
            .shards()
            .accounts_to_pin(self.state.ledger(), &self.history, events)?;
        Ok(self.request_pins(accounts))
    }

    /// Whether an answer is missing, and all owners are reachable.
    pub(super) fn awaits_pins(&self, handle: &PinHandle) -> bool {
        let attempt = handle.since();
        let is_missing =
            |peer: &ShardId| attempt == AttemptId::MAX || self.shards().awaits_pin(attempt, *peer);
        handle.peers.iter().any(is_missing) && !handle.peers.iter().any(|it| self.outages.is_unreachable(*it))
    }

    /// Journals the new pins, and ends those without a handle, which include those of an earlier writer.
    pub(super) fn journal_pins(&mut self, now: TimestampNs) -> Result<(), NodeError> {
        if self.state.shards().is_none() || self.is_committing() || self.open_block_is_closed {
            return Ok(());
        }
        self.pins.sent.retain(|it| Arc::strong_count(it) > 1);
        let held: BTreeSet<_> = self.pins.sent.iter().filter_map(|it| it.get()).collect();
        let unused: Vec<_> = self
            .shards()
            .requested_pins()
            .filter(|it| !held.contains(it))
            .collect();
        for attempt in unused {
            self.apply_step(now, shards::Command::Unpin(attempt).into())?;
        }
        for (attempt, accounts) in std::mem::take(&mut self.pins.unsent) {
            if Arc::strong_count(&attempt) > 1 {
                let timestamp = self.apply_step(now, shards::Command::Pin(accounts).into())?;
                attempt.get_or_init(|| AttemptId(timestamp));
                self.pins.sent.push(attempt);
            }
        }
        Ok(())
    }

    /// How to apply a command that involves other shards, or `None` if it must wait for `pins`.
    pub(super) fn route_across_shards(
        &mut self,
        command: &Command,
        pins: &mut PinHandle,
    ) -> Result<Option<Route>, NodeError> {
        if self.needs_unreachable_shard(transfers_in(command))? {
            return Ok(Some(Route::InParts));
        }
        *pins = match self.state.coverage(&self.history, pins.since(), command)? {
            Coverage::Covered => return Ok(Some(Route::Pinned)),
            Coverage::NeedsVotes | Coverage::Refused => return Ok(Some(Route::InParts)),
            Coverage::NeedsPins => match command.ledger_body() {
                Some(CommandBody::ApplyScheduled(due)) => self.request_pins_of_payees(&due.events),
                _ => self.request_pins_for(transfers_in(command))?,
            },
        };
        Ok(None)
    }

    fn request_pins_of_payees(&mut self, due: &[Transfer]) -> PinHandle {
        let payees = due.iter().map(|it| it.credit_account_id);
        self.request_pins(payees.filter(|id| !self.state.owns(id.0)).collect())
    }

    /// Applies new transfers that the pins cover. The reply lacks other shards' totals until the attempt is answered.
    pub(super) fn apply_pinned(
        &mut self,
        now: TimestampNs,
        command: &Command,
    ) -> Result<(AttemptId, Reply), NodeError> {
        let mut outcome = self.outcome_pool.take();
        self.state.apply(&self.history, now, command, &mut outcome)?;
        self.shards().hide_mirror_totals(
            self.state.ledger(),
            &self.history,
            transfers_in(command),
            &mut outcome.transfers,
        )?;
        let attempt = AttemptId(outcome.timestamp);
        Ok((
            attempt,
            self.add_entry(command, outcome).expect("transfers have a reply"),
        ))
    }

    /// Applies due transfers in order, except those whose payee's shard is unavailable. Returns whether it applied any.
    pub(super) fn apply_due_with_pins(&mut self, now: TimestampNs) -> Result<bool, NodeError> {
        if self
            .pins
            .of_schedule
            .as_ref()
            .is_some_and(|it| self.awaits_pins(it))
        {
            return Ok(false);
        }
        let pins = self.pins.of_schedule.take();
        let since = pins.as_ref().map_or(AttemptId::MAX, PinHandle::since);
        let can_run = |it: &Transfer| {
            self.shards().peer_of(it.credit_account_id).is_none_or(|peer| {
                !self.outages.is_unreachable(peer) && !self.awaits_rescreen(std::slice::from_ref(it))
            })
        };
        let mut due = self
            .state
            .select_due(self.state.next_timestamp(now), SCHEDULED_PER_COMMAND, can_run);
        let fails = |it| {
            self.shards()
                .due_failure(self.state.ledger(), since, it)
                .is_some()
        };
        let count = match due.events.first().is_some_and(fails) {
            true => 1,
            false => due
                .events
                .iter()
                .take_while(|it| self.state.covers_due(&self.history, since, it))
                .count(),
        };
        if count == 0 && pins.is_none() && !due.events.is_empty() {
            self.pins.of_schedule = Some(self.request_pins_of_payees(&due.events));
            return Ok(false);
        }
        let is_usable = |it| fails(it) || self.state.covers_due(&self.history, since, it);
        let pins = pins.filter(|_| due.events.get(count).is_some_and(is_usable));
        due.events.truncate(count);
        due.metadata.retain(|it| (it.index as usize) < count);
        let command = ledger::Command {
            actor: ActorId(0),
            body: CommandBody::ApplyScheduled(due),
        }
        .into();
        if count == 0 || self.state.shard_refusal(&self.history, now, &command)? == Some(Refusal::Busy) {
            self.pins.schedule_resumes_at = TimestampNs(now.0 + SCHEDULE_RETRY_DELAY_NS);
            return Ok(false);
        }
        self.pins.of_schedule = pins;
        self.apply(now, command).map(|_| true)
    }
}
