//! Holds the writes that wait for pins, for an attempt in progress or for an earlier request, and tries them again in
//! the order of their arrival. A waiting write has had no effect, and passes every check again when its turn comes.

use super::order::{Footprint, Ticket};
use super::outages::transfers_in;
use super::pins::PinHandle;
use super::{CommandWrite, Sequencer};
use crate::replay::Step;
use crate::{NodeError, SubmitError};
use ledger::{Archive, CommandBody, TimestampNs, Transfer};
use state::Command;
use std::time::Instant;

/// What a write has acquired while it waited.
#[derive(Default)]
pub(super) struct Place {
    pub ticket: Option<Ticket>,
    pub pins: PinHandle,
    /// It may be waiting for another shard's pins to end. It then holds none, or two shards could wait for each other.
    pub is_stalled: bool,
}

impl Place {
    /// Gives up the pins of transfers that are busy, if other shards' pins can be the reason.
    pub(super) fn stall_if_exclusive(&mut self, events: &[Transfer]) {
        self.is_stalled = events.iter().any(shards::may_wait_for_pins);
        if self.is_stalled {
            self.pins = PinHandle::default();
        }
    }
}

pub(super) enum Waiting {
    Write(Box<CommandWrite>),
    /// The step is planned again when its turn comes.
    Replay(Box<CommandWrite>, Box<Step>),
    /// The job with this ticket.
    Job,
}

fn event_count(command: &Command) -> usize {
    match command.ledger_body() {
        Some(CommandBody::CreateTransfers(request)) => request.events.len(),
        Some(CommandBody::CreateAccounts(request)) => request.events.len(),
        _ => 1,
    }
}

impl<A: Archive> Sequencer<A> {
    fn footprint_of(&self, command: &Command) -> Option<Footprint> {
        let is_ordered = self.state.shards().is_some() && command.origin().is_none();
        Footprint::new(
            self.state.ledger(),
            command.ledger_command().filter(|_| is_ordered)?,
        )
    }

    /// Whether a write that has just arrived must wait for an earlier one.
    pub(super) fn is_behind_earlier_write(&self, write: &CommandWrite) -> bool {
        let order = &self.cross_shard.order;
        !order.is_empty()
            && write.place.ticket.is_none()
            && self
                .footprint_of(&write.command)
                .is_some_and(|it| order.conflict_before(Ticket::MAX, &it).is_some())
    }

    /// Gives the write a place in the order, unless it has one.
    pub(super) fn ticket_for(&mut self, write: &mut CommandWrite) -> Ticket {
        *write.place.ticket.get_or_insert_with(|| {
            self.cross_shard.last_ticket += 1;
            if let Some(footprint) = self.footprint_of(&write.command) {
                self.cross_shard
                    .order
                    .insert(self.cross_shard.last_ticket, footprint);
            }
            self.cross_shard.last_ticket
        })
    }

    pub(super) fn hold_write(&mut self, mut write: CommandWrite, step: Option<&Step>) {
        let ticket = self.ticket_for(&mut write);
        self.cross_shard.held_events += event_count(&write.command);
        let waiting = match step {
            None => Waiting::Write(Box::new(write)),
            Some(step) => Waiting::Replay(Box::new(write), Box::new(step.clone())),
        };
        self.cross_shard.waiting.insert(ticket, waiting);
    }

    /// Tries the jobs and writes that waited for a step of the protocol, as far as the open block has room.
    ///
    /// # Errors
    /// [`NodeError::Archive`], which is fatal.
    pub fn resume_waiting_writes(&mut self, now: TimestampNs, instant: Instant) -> Result<(), NodeError> {
        if !std::mem::take(&mut self.cross_shard.may_resume) {
            return Ok(());
        }
        let has_expired = |it: &CommandWrite| it.deadline.is_some_and(|at| at <= instant);
        for (ticket, mut waiting) in std::mem::take(&mut self.cross_shard.waiting) {
            let must_wait = match &mut waiting {
                _ if self.is_full() => true,
                Waiting::Write(it) | Waiting::Replay(it, _) => {
                    !has_expired(it) && !self.has_turn(ticket, it)?
                }
                Waiting::Job => false,
            };
            if must_wait {
                self.cross_shard.waiting.insert(ticket, waiting);
                continue;
            }
            if let Waiting::Write(it) | Waiting::Replay(it, _) = &waiting {
                self.cross_shard.held_events -= event_count(&it.command);
            }
            match waiting {
                Waiting::Write(it) | Waiting::Replay(it, _) if has_expired(&it) => {
                    let rejection = self.unknown_if_begun(transfers_in(&it.command), SubmitError::Expired)?;
                    it.reply.send(Err(rejection));
                }
                Waiting::Write(it) => self.apply_command(now, instant, *it)?,
                Waiting::Replay(it, step) => {
                    self.apply_replay_step(now, &step, it.deadline, it.reply, it.place)?
                }
                Waiting::Job => self.resume_job(now, instant, ticket)?,
            }
            if !self.cross_shard.waiting.contains_key(&ticket) {
                self.cross_shard.order.remove(ticket);
            }
        }
        self.cross_shard.may_resume = self.is_full();
        Ok(())
    }

    fn has_turn(&mut self, ticket: Ticket, write: &mut CommandWrite) -> Result<bool, NodeError> {
        let place = &mut write.place;
        if self.awaits_pins(&place.pins) {
            return Ok(false);
        }
        let was_stalled = std::mem::take(&mut place.is_stalled);
        let Some(blocker) = self.cross_shard.order.blocker_of(ticket) else {
            return Ok(true);
        };
        place.is_stalled = match self.cross_shard.waiting.get(&blocker) {
            Some(Waiting::Write(it) | Waiting::Replay(it, _)) => it.place.is_stalled,
            Some(Waiting::Job) => self.cross_shard.jobs[&blocker].place.is_stalled,
            None => false,
        };
        if place.is_stalled {
            place.pins = PinHandle::default();
        } else if was_stalled {
            place.pins = self.request_pins_for(transfers_in(&write.command))?;
        }
        Ok(false)
    }
}
