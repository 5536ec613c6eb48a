//! Requests whose transfers involve other shards, and the steps of the protocol that commit them.
//!
//! Such a request waits for its pins, and then runs as one ordinary command. If an account cannot be pinned, it becomes a
//! job. It is answered when every shard has booked its legs. No client sees the protocol's `busy`.
//!
//! None of this is replicated. After a restart the attempts finish without a caller, who retries with the same ids.

use super::job::Job;
use super::order::{Order, Ticket};
use super::outages::transfers_in;
use super::waiting_writes::Waiting;
use super::{Batch, CommandWrite, Sequencer};
use crate::reads::DeferredReply;
use crate::reply::ReplySender;
use crate::{NodeError, Reply, StepsApplied, SubmitError};
use ledger::{Archive, TimestampNs};
use shards::{Answer, AttemptId, Refusal, ShardId, Shards};
use state::{Command, State};
use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::time::{Duration, Instant};

/// While jobs and waiting writes hold this many events, further ones are rejected as overload.
const HELD_EVENTS_MAX: usize = 262_144;
const OVERLOAD_RETRY_DELAY: Duration = Duration::from_millis(50);

/// How an admitted write is applied.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Route {
    Local,
    /// As one command, against the mirrors of pinned accounts.
    Pinned,
    /// As a job.
    InParts,
}

pub(super) struct CrossShard {
    shard: ShardId,
    pub jobs: BTreeMap<Ticket, Job>,
    pub last_ticket: Ticket,
    /// The job of each open attempt, and the positions of its chains.
    pub attempts: HashMap<AttemptId, (Ticket, Range<usize>)>,
    /// The replies to whole requests, until the other shards have booked their legs.
    booked: HashMap<AttemptId, (ReplySender, Reply)>,
    pub waiting: BTreeMap<Ticket, Waiting>,
    pub order: Order,
    /// Whether anything has changed for the waiting writes and jobs since they were last tried.
    pub may_resume: bool,
    pub held_events: usize,
    /// For each peer, the number of the last message that a sealed block has taken along.
    collected: BTreeMap<ShardId, u64>,
    sealed_placement_version: u64,
}

impl CrossShard {
    pub(super) fn new(shard: ShardId) -> Self {
        Self {
            shard,
            jobs: BTreeMap::new(),
            last_ticket: 0,
            attempts: HashMap::new(),
            booked: HashMap::new(),
            waiting: BTreeMap::new(),
            order: Order::default(),
            may_resume: false,
            held_events: 0,
            collected: BTreeMap::new(),
            sealed_placement_version: 0,
        }
    }

    pub(super) fn is_first_shard(&self) -> bool {
        self.shard == ShardId::FIRST
    }

    /// Adds the new messages and the new placement to a block that is being sealed.
    pub(super) fn collect_changes(&mut self, state: &State, batch: &mut Batch) {
        let Some(shards) = state.shards() else { return };
        for (peer, _) in shards.backlogs() {
            let collected = self.collected.entry(peer).or_default();
            batch
                .outgoing
                .extend(shards.outgoing(peer, *collected, state.last_timestamp()));
            *collected = shards.sent(peer).number;
        }
        if let Some(placement) = state
            .placement()
            .filter(|it| it.version() != self.sealed_placement_version)
        {
            self.sealed_placement_version = placement.version();
            batch.placement = Some(placement.clone());
        }
    }
}

impl<A: Archive> Sequencer<A> {
    pub(super) fn shards(&self) -> &Shards {
        self.state.shards().expect("only a shard has jobs")
    }

    /// Returns the write and its route, or `None` if it was rejected or has to wait.
    pub(super) fn admit_on_shard(
        &mut self,
        now: TimestampNs,
        mut write: CommandWrite,
    ) -> Result<Option<(CommandWrite, Route)>, NodeError> {
        let refusal = match self.cross_shard.is_first_shard() || self.state.placement().is_some() {
            true if self.is_paused() => Some(Refusal::Busy),
            true => self.state.shard_refusal(&self.history, now, &write.command)?,
            false => Some(Refusal::WrongShard),
        };
        let rejection = match refusal {
            None if !self.is_behind_earlier_write(&write) => return Ok(Some((write, Route::Local))),
            None | Some(Refusal::NeedsProtocol | Refusal::Busy)
                if self.cross_shard.held_events >= HELD_EVENTS_MAX && write.place.ticket.is_none() =>
            {
                SubmitError::Overloaded {
                    retry_after: OVERLOAD_RETRY_DELAY,
                }
            }
            Some(Refusal::NeedsProtocol) => {
                match self.route_across_shards(&write.command, &mut write.place.pins)? {
                    Some(route) if !self.is_behind_earlier_write(&write) => return Ok(Some((write, route))),
                    _ => self.hold_write(write, None),
                }
                return Ok(None);
            }
            Some(Refusal::Busy)
                if !self.is_paused() && self.needs_unreachable_shard(transfers_in(&write.command))? =>
            {
                self.unknown_if_begun(transfers_in(&write.command), SubmitError::SHARD_UNAVAILABLE)?
            }
            None | Some(Refusal::Busy) => {
                write.place.stall_if_exclusive(transfers_in(&write.command));
                self.hold_write(write, None);
                return Ok(None);
            }
            // Shard 0 stores the proposals for every shard's transfers.
            Some(refusal @ (Refusal::WrongShard | Refusal::NotAcrossShards))
                if write.command.ledger_command().is_some()
                    && self.state.is_actor_allowed(&write.command) =>
            {
                let rejection = self.enforce_controls(now, &write.command, write.preconditions.as_deref())?;
                rejection.unwrap_or(refusal.into())
            }
            Some(refusal) => refusal.into(),
        };
        self.send_when_durable(DeferredReply::Rejection(write.reply, rejection));
        Ok(None)
    }

    pub(super) fn reply_when_durable(&mut self, sender: ReplySender, reply: Reply) {
        match self.open_block_has_entries() {
            true => self.open_block.replies.push((sender, reply)),
            false => self.send_when_durable(DeferredReply::Reply(sender, reply)),
        }
    }

    /// Replies once the other shards have booked their legs of the ledger command at `attempt`, if it has any.
    pub(super) fn reply_when_finished(&mut self, attempt: AttemptId, sender: ReplySender, reply: Reply) {
        match self.shards().is_finishing(attempt) {
            true => drop(self.cross_shard.booked.insert(attempt, (sender, reply))),
            false => self.reply_when_durable(sender, reply),
        }
    }

    /// Journals a step that has passed its check, and the chain that it decided. Returns the step's timestamp.
    pub(super) fn apply_step(&mut self, now: TimestampNs, step: Command) -> Result<TimestampNs, NodeError> {
        self.apply(now, step)?;
        let timestamp = self.open_block.draft.last_timestamp();
        if let Some((chain, outcome)) = self.state.take_decision() {
            self.add_entry(&chain, outcome);
        }
        Ok(timestamp)
    }

    pub(super) fn apply_steps(
        &mut self,
        now: TimestampNs,
        instant: Instant,
        steps: Vec<shards::Command>,
        reply: ReplySender,
    ) -> Result<(), NodeError> {
        let (mut applied, mut sender) = (StepsApplied::default(), None);
        for step in steps {
            let is_misdirected = match &step {
                shards::Command::Deliver(envelope) => {
                    sender = Some(envelope.from);
                    envelope.to != self.cross_shard.shard
                }
                shards::Command::Begin(_)
                | shards::Command::Pin(_)
                | shards::Command::Unpin(_)
                | shards::Command::Resume(_)
                | shards::Command::EndOfPart(_) => true,
                _ => self.state.shards().is_none() && !self.cross_shard.is_first_shard(),
            };
            let step = step.into();
            let controls_refusal = self.state.controls_refusal(now, &step);
            if let Some(rejection) = self
                .rejection_for(&step)
                .or(controls_refusal.map(SubmitError::ControlsRefused))
            {
                self.send_when_durable(DeferredReply::Rejection(reply, rejection));
                return Ok(());
            }
            applied.refusal = match is_misdirected {
                true => Some(Refusal::WrongShard),
                false if self.is_paused() && sender.is_some_and(|it| it != ShardId::FIRST) => {
                    Some(Refusal::Busy)
                }
                false => self.state.shard_refusal(&self.history, now, &step)?,
            };
            if applied.refusal.take_if(|it| *it == Refusal::Duplicate).is_some() {
                continue;
            }
            if applied.refusal.is_some() {
                break;
            }
            self.apply_step(now, step)?;
            self.pass_on_answers();
            if self.is_full() {
                break;
            }
        }
        applied.receipt = sender.and_then(|peer| Some(self.state.shards()?.receipt(peer)));
        self.reply_when_durable(reply, Reply::Shards(applied));
        self.cross_shard.may_resume = true;
        self.resume_waiting_writes(now, instant)
    }

    fn pass_on_answers(&mut self) {
        for (attempt, answer) in self.state.take_answers() {
            if let Some((sender, mut reply)) = self.cross_shard.booked.remove(&attempt) {
                if let (Answer::Applied(totals), Reply::Transfers(replies)) = (answer, &mut reply) {
                    for leg in totals {
                        if let Some(reply) = replies.get_mut(leg.index as usize) {
                            leg.complete(reply);
                        }
                    }
                }
                self.reply_when_durable(sender, reply);
                continue;
            }
            let Some((id, positions)) = self.cross_shard.attempts.remove(&attempt) else {
                continue;
            };
            let job = self
                .cross_shard
                .jobs
                .get_mut(&id)
                .expect("a job outlives its attempts");
            job.take_answer(positions, answer);
            self.cross_shard.waiting.insert(id, Waiting::Job);
        }
    }
}
