//! Commits a request in parts, because other shards must vote on some of its chains.
//!
//! Its chains start in order: local and pinned ones as ordinary commands, the others as attempts. A chain waits
//! for the undecided ones with which it shares an account or an id.

use super::job::Job;
use super::order::{Ticket, keys_of};
use super::waiting_writes::Waiting;
use super::{CommandWrite, Sequencer};
use crate::idempotency::uses_id;
use crate::reads::DeferredReply;
use crate::replay::StepResult;
use crate::{NodeError, Reply, SubmitError};
use controls_state::compliance::{Finding, Target};
use ledger::{AccountId, Archive, CommandBody, TimestampNs, Transfer, TransferFlags, TransferId};
use shards::{AttemptId, Coverage, Refusal, RequestId, transfer_chains};
use state::Command;
use std::collections::{BTreeMap, HashSet};
use std::ops::Range;
use std::time::Instant;

/// What a chain needs next.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Need {
    Nothing,
    Pins,
    Votes,
    Time,
}

impl<A: Archive> Sequencer<A> {
    /// Starts the job of a request that has passed every other check.
    pub(super) fn begin_across_shards(
        &mut self,
        now: TimestampNs,
        mut write: CommandWrite,
        hits: Vec<Finding>,
        marker: Option<Command>,
    ) -> Result<(), NodeError> {
        let ticket = self.ticket_for(&mut write);
        let is_refund = write.command.is_refund();
        let origin = write.command.origin();
        let command = match write.command {
            Command::Ledger(command) | Command::Refund(command) => command,
            Command::Replayed(replayed) => replayed.command,
            _ => unreachable!("only transfers cross shards"),
        };
        let CommandBody::CreateTransfers(request) = command.body else {
            unreachable!("only transfers cross shards");
        };
        let mut end = 0;
        let chains = transfer_chains(&request.events).map(|chain| {
            end += chain.len();
            end - chain.len()..end
        });
        let part_of = write.preconditions.as_ref().and_then(|it| it.part_of);
        let mut job = Job {
            request_id: part_of.unwrap_or_else(|| self.local_request_id(now, ticket)),
            actor: command.actor,
            is_refund,
            origin,
            marker: marker.clone(),
            late_marker: None,
            replies: vec![None; request.events.len()],
            chains: chains.collect(),
            request,
            open_attempts: 0,
            hits: BTreeMap::new(),
            refused: HashSet::new(),
            missing_accounts: write
                .preconditions
                .iter()
                .flat_map(|it| &it.missing_accounts)
                .copied()
                .collect(),
            screening_revision: self.state.controls().compliance().screening().revision,
            failure: None,
            place: write.place,
            import_lock_holder: write.preconditions.as_ref().and_then(|it| it.import_lock_holder),
            undecided: BTreeMap::new(),
            deadline: write.deadline,
            reply: write.reply,
        };
        for finding in hits {
            if let Target::Payment(id) = finding.target {
                job.refused.insert(TransferId(id));
                job.hits.entry(id).or_default().push(finding);
            }
        }
        if let Some(rejection) = self.outage_rejection(&job, 0..job.replies.len())? {
            job.failure = Some(rejection);
        } else if self.has_unportable_chain(now, &job)? {
            job.failure = Some(Refusal::NotAcrossShards.into());
        } else if marker.is_some() && job.origin.is_none() && self.is_malformed(now, &job)? {
            job.late_marker = job.marker.take();
        } else {
            self.record_marker_apart(now, marker)?;
        }
        self.cross_shard.held_events += job.replies.len();
        self.advance(now, ticket, job)
    }

    fn local_request_id(&self, now: TimestampNs, ticket: Ticket) -> RequestId {
        let shard_and_ticket = u64::from(self.shards().shard().0) << 56 ^ ticket;
        RequestId(u128::from(self.state.next_timestamp(now).0) << 64 | u128::from(shard_and_ticket))
    }

    /// Tells a restore that the command which was just journaled is a part of this request.
    pub(super) fn mark_part(
        &mut self,
        now: TimestampNs,
        request: Option<RequestId>,
    ) -> Result<(), NodeError> {
        match request {
            Some(request) => self
                .apply(now, shards::Command::EndOfPart(request).into())
                .map(drop),
            None => Ok(()),
        }
    }

    pub(super) fn resume_job(
        &mut self,
        now: TimestampNs,
        instant: Instant,
        ticket: Ticket,
    ) -> Result<(), NodeError> {
        let mut job = self
            .cross_shard
            .jobs
            .remove(&ticket)
            .expect("a waiting job is stored");
        job.undecided
            .retain(|_, it| self.cross_shard.attempts.contains_key(it) && !self.shards().is_finishing(*it));
        let exists = |account: &AccountId| self.state.ledger().account(*account).is_some();
        if job.deadline.is_some_and(|it| it <= instant) {
            job.failure.get_or_insert(SubmitError::Expired);
            job.undecided.clear();
        } else if job.screening_revision != self.state.controls().compliance().screening().revision
            || job.missing_accounts.iter().any(exists)
        {
            job.failure.get_or_insert(SubmitError::PreconditionFailed);
        } else if job
            .import_lock_holder
            .is_some_and(|it| !self.import_locks.renew(it, instant))
        {
            job.failure.get_or_insert(SubmitError::LockLost);
        }
        self.advance(now, ticket, job)
    }

    /// Skips a nanosecond, which shows that the marker does not belong to the previous entry.
    fn record_marker_apart(&mut self, now: TimestampNs, marker: Option<Command>) -> Result<(), NodeError> {
        self.record_marker(TimestampNs(self.state.next_timestamp(now).0 + 1), marker)
    }

    /// The job's failure if these chains need an unreachable shard. A replay waits instead.
    fn outage_rejection(&self, job: &Job, positions: Range<usize>) -> Result<Option<SubmitError>, NodeError> {
        let events = &job.request.events;
        if job.origin.is_some() || !self.needs_unreachable_shard(&events[positions])? {
            return Ok(None);
        }
        self.unknown_if_begun(events, SubmitError::SHARD_UNAVAILABLE)
            .map(Some)
    }

    /// Whether every chain fails validation, as far as this shard can tell. Any other request spends its idempotency key
    /// before it begins, because its attempts outlive a crash.
    fn is_malformed(&mut self, now: TimestampNs, job: &Job) -> Result<bool, NodeError> {
        for positions in &job.chains {
            let mut is_invalid = job.request.events[positions.end - 1]
                .flags
                .contains(TransferFlags::LINKED);
            for index in positions.clone() {
                is_invalid = is_invalid || self.is_invalid_event(now, job, index)?;
            }
            if !is_invalid {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn is_invalid_event(&mut self, now: TimestampNs, job: &Job, index: usize) -> Result<bool, NodeError> {
        let (event, ledger) = (&job.request.events[index], self.state.ledger_mut());
        // A preview stops before it compares ledgers if the other account has no mirror yet.
        let has_wrong_ledger = event.ledger.0 != 0
            && [event.debit_account_id, event.credit_account_id]
                .into_iter()
                .any(|id| {
                    ledger
                        .account(id)
                        .is_some_and(|(_, it)| it.ledger != event.ledger)
                });
        let replies = ledger.preview(&self.history, now, &job.events(index..index + 1))?;
        Ok(has_wrong_ledger || replies.iter().any(|it| !uses_id(it.result)))
    }

    /// Finds the refusals that depend on a stored hold or a pin, before any part of the request is booked.
    fn has_unportable_chain(&self, now: TimestampNs, job: &Job) -> Result<bool, NodeError> {
        let resolves_hold = TransferFlags::POST_PENDING_TRANSFER | TransferFlags::VOID_PENDING_TRANSFER;
        let is_plain = |it: &Transfer| {
            (it.flags - resolves_hold - TransferFlags::LINKED - TransferFlags::PENDING).is_empty()
        };
        for positions in &job.chains {
            let events = &job.request.events[positions.clone()];
            if !events.iter().all(is_plain) && self.coverage_in(job, events)? != Coverage::Covered {
                let begin = shards::Command::Begin(job.chain(positions.clone()));
                let refusal = self
                    .shards()
                    .check(self.state.ledger(), &self.history, now, &begin)?;
                if refusal == Some(Refusal::NotAcrossShards) {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// Starts as many of the job's chains as possible, and then answers the job or stores it.
    fn advance(&mut self, now: TimestampNs, id: Ticket, mut job: Job) -> Result<(), NodeError> {
        while job.failure.is_none() && !job.chains.is_empty() && self.start_chains(now, id, &mut job)? {}
        let has_chains = job.failure.is_none() && !job.chains.is_empty();
        if !has_chains {
            job.place = Default::default();
        }
        if has_chains || !job.undecided.is_empty() {
            self.cross_shard.waiting.insert(id, Waiting::Job);
        } else {
            self.cross_shard.order.remove(id);
        }
        if has_chains || job.open_attempts > 0 {
            self.cross_shard.jobs.insert(id, job);
            return Ok(());
        }
        self.cross_shard.held_events -= job.replies.len();
        if job.late_marker.is_some() && job.replies.iter().flatten().any(|it| uses_id(it.result)) {
            self.record_marker_apart(now, job.late_marker.take())?;
        }
        let has_effect = job.replies.iter().any(Option::is_some);
        match (job.replies.into_iter().collect::<Option<Vec<_>>>(), job.failure) {
            (Some(replies), _) if job.origin.is_some() => {
                let result = StepResult::from_names(replies.iter().map(|it| it.result.name()));
                self.reply_when_durable(job.reply, Reply::Replayed(result));
            }
            (Some(replies), _) => self.reply_when_durable(job.reply, Reply::Transfers(replies)),
            (None, failure) => {
                let failure = failure.filter(|_| !has_effect).unwrap_or(SubmitError::Unknown);
                self.send_when_durable(DeferredReply::Rejection(job.reply, failure));
            }
        }
        Ok(())
    }

    fn coverage_in(&self, job: &Job, events: &[Transfer]) -> Result<Coverage, NodeError> {
        if job.origin.is_some() {
            return Ok(Coverage::NeedsVotes);
        }
        Ok(self
            .state
            .coverage_of_chains(&self.history, job.place.pins.since(), events)?)
    }

    fn need_of(&self, job: &Job, positions: &Range<usize>) -> Result<Need, NodeError> {
        let (ledger, events) = (self.state.ledger(), &job.request.events[positions.clone()]);
        let mut keys = events.iter().flat_map(|it| keys_of(ledger, it));
        if keys.any(|key| job.undecided.contains_key(&key)) || job.origin.is_none() && self.is_paused() {
            return Ok(Need::Time);
        }
        // A journaled hit refuses only the entry after it. A chain that starts again has it among its conditions.
        if events
            .iter()
            .any(|it| job.refused.contains(&it.id) && !job.hits.contains_key(&it.id.0))
        {
            return Ok(Need::Votes);
        }
        Ok(
            match self
                .shards()
                .check_transfers(ledger, &self.history, events, job.is_refund)?
            {
                None => Need::Nothing,
                Some(Refusal::Busy) => Need::Time,
                Some(Refusal::NeedsProtocol) => match self.coverage_in(job, events)? {
                    Coverage::Covered => Need::Nothing,
                    Coverage::NeedsPins => Need::Pins,
                    Coverage::NeedsVotes | Coverage::Refused => Need::Votes,
                },
                Some(_) => Need::Votes,
            },
        )
    }

    /// Pins the accounts of the chains that are left.
    fn renew_pins(&mut self, job: &mut Job) -> Result<(), NodeError> {
        let rest = job.chains[0].start..job.replies.len();
        job.failure = self.outage_rejection(job, rest.clone())?;
        if job.failure.is_none() && !self.awaits_pins(&job.place.pins) {
            job.place.pins = self.request_pins_for(&job.request.events[rest])?;
        }
        Ok(())
    }

    /// Starts the job's next chain, and those that can share its command. Returns false if it must wait.
    fn start_chains(&mut self, now: TimestampNs, id: Ticket, job: &mut Job) -> Result<bool, NodeError> {
        if let Some(rejection) = self.outage_rejection(job, job.chains[0].clone())? {
            job.failure = Some(rejection);
            return Ok(true);
        }
        let (mut positions, mut count) = (job.chains[0].clone(), 1);
        let need = self.need_of(job, &positions)?;
        // Chains that pass the check one by one must also pass it as one command.
        let can_share = |at: &Range<usize>| {
            !job.request.events[at.clone()]
                .iter()
                .any(shards::may_wait_for_pins)
        };
        while need == Need::Nothing
            && let Some(next) = job
                .chains
                .get(count)
                .filter(|next| next.start == positions.end && can_share(next))
            && self.need_of(job, next)? == Need::Nothing
        {
            (positions.end, count) = (next.end, count + 1);
        }
        job.place.is_stalled = false;
        let (command, refusal) = match need {
            Need::Time => {
                job.place.stall_if_exclusive(&job.request.events[positions]);
                return Ok(false);
            }
            Need::Pins => return self.renew_pins(job).map(|()| false),
            Need::Nothing => (
                Command::transfers(job.actor, job.events(positions.clone()), job.is_refund),
                None,
            ),
            Need::Votes => {
                let begin = shards::Command::Begin(job.chain(positions.clone())).into();
                let refusal = self.state.shard_refusal(&self.history, now, &begin)?;
                (begin, refusal)
            }
        };
        job.failure = match refusal {
            Some(Refusal::Busy) => return Ok(false),
            Some(refusal) => Some(refusal.into()),
            None => self.rejection_of_part(now, &command)?,
        };
        if job.failure.is_some() {
            return Ok(true);
        }
        job.chains.drain(..count);
        self.apply_part(now, id, job, positions, command).map(|()| true)
    }

    fn apply_part(
        &mut self,
        now: TimestampNs,
        id: Ticket,
        job: &mut Job,
        positions: Range<usize>,
        command: Command,
    ) -> Result<(), NodeError> {
        self.record_hits(now, job.take_hits(positions.clone()))?;
        let attempt = if command.ledger_command().is_some() {
            let (attempt, reply) = self.apply_pinned(now, &command)?;
            if let Reply::Transfers(replies) = reply {
                job.record(positions.clone(), replies);
            }
            self.record_marker(now, job.marker.clone())?;
            self.mark_part(now, Some(job.request_id))?;
            if !self.shards().is_finishing(attempt) {
                return Ok(());
            }
            job.open_attempts += 1;
            attempt
        } else {
            let attempt = AttemptId(self.apply_step(now, command)?);
            let answer = self.state.take_answers().pop();
            self.record_marker(now, job.marker.clone())?;
            self.mark_part(now, Some(job.request_id))?;
            job.open_attempts += 1;
            if let Some((_, answer)) = answer {
                job.take_answer(positions, answer);
                return Ok(());
            }
            let keys = job.request.events[positions.clone()]
                .iter()
                .flat_map(|it| keys_of(self.state.ledger(), it));
            job.undecided.extend(keys.map(|key| (key, attempt)));
            attempt
        };
        self.cross_shard.attempts.insert(attempt, (id, positions));
        Ok(())
    }

    /// Repeats the checks that replay makes for each command, because the state may have changed since the job began.
    fn rejection_of_part(
        &self,
        now: TimestampNs,
        command: &Command,
    ) -> Result<Option<SubmitError>, NodeError> {
        let refund_refusal = self.state.refund_refusal(&self.history, command)?;
        let reason = self
            .state
            .approval_requirement(&self.history, now, command.guarded())?;
        Ok((self.rejection_for(command))
            .or(self
                .state
                .controls_refusal(now, command)
                .map(SubmitError::ControlsRefused))
            .or(refund_refusal.map(SubmitError::RefundRefused))
            .or(reason.map(|reason| SubmitError::ApprovalRequired {
                reason,
                proposal: None,
            })))
    }
}
