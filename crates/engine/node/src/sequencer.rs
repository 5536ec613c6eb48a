//! The sequencer: orders commands, applies them to the state and fills the next block.
//!
//! It must not read clocks, do I/O or start threads: time is an argument and effects are returned as a
//! [`Batch`], so the simulator runs this same code.
//!
//! Invariants: at most one block is being committed, and no reply is sent before the block whose state it saw
//! is durable.

mod account_parts;
mod actions;
mod approvals;
mod audit_intents;
mod batch;
mod cross_shard;
mod dedicated_blocks;
mod due_work;
mod erased_accounts;
mod job;
mod order;
mod outages;
mod parts;
mod pins;
mod replay;
mod screening;
#[cfg(test)]
mod shard_tests;
mod waiting_reads;
mod waiting_writes;

pub use batch::Batch;

use crate::holds::HoldAgeTracker;
use crate::idempotency::{self, KeyUse};
use crate::import_locks::ImportLocks;
use crate::inbox::QueuedWrite;
use crate::lent_ledger::LentLedger;
use crate::outcome_pool::OutcomePool;
use crate::reads::{DeferredReply, StateRead};
use crate::recovery::apply_block;
use crate::reply::ReplySender;
use crate::shared::SharedState;
use crate::snapshots::{SnapshotMark, SnapshotPolicy};
use crate::state_size::{self, StateSize};
use crate::{NodeError, NodeOptions, Preconditions, Reply, SubmitError};
use access_state::{Access, ChangeResult};
use actions::{RequestAction, action_for};
use controls_state::Controls;
use cross_shard::{CrossShard, Route};
use dedicated_blocks::DedicatedEntry;
use due_work::SCHEDULED_PER_COMMAND;
use journal::{Block, Draft};
use ledger::{AccountNumber, Archive, CommandBody, Height, Outcome, RowNumber, TimestampNs};
use records::Records;
use shards::{Placement, ShardId};
use state::{Command, Snapshot, State};
use std::collections::VecDeque;
use std::sync::atomic::Ordering;
use std::time::Instant;
use waiting_reads::ABANDONED_READ_SWEEP_MIN;
use waiting_writes::Place;

/// The result of applying another writer's final block.
pub struct AppliedBlock {
    /// The outcomes to add to the history index.
    pub outcomes: Vec<Outcome>,
    /// The state after this block, if a snapshot is due.
    pub snapshot: Option<Snapshot>,
    /// Next row of history after this block.
    pub next_row: RowNumber,
}

/// The state after the last block of a node that has stopped.
pub struct FinalState {
    pub height: Height,
    pub snapshot: Snapshot,
}

pub struct Sequencer<A: Archive> {
    state: State,
    history: A,
    open_block: Batch,
    /// The encoded intents that the open block will end with.
    audit_intents: Vec<u8>,
    /// The entry that the next block will hold alone, and the waiting caller.
    dedicated_entry: Option<(DedicatedEntry, ReplySender)>,
    /// The open block accepts nothing more, because it holds such an entry.
    open_block_is_closed: bool,
    /// The access revision as of the last sealed block.
    sealed_access_revision: u64,
    /// When the records last changed, as of the last sealed block.
    sealed_records_time: TimestampNs,
    /// The revision of the controls as of the last sealed block.
    sealed_controls_revision: u64,
    committing_height: Option<Height>,
    durable_height: Height,
    reads_in_flight: VecDeque<DeferredReply>,
    /// Whole-state reads that wait until the open block is sealed, because their result must correspond to a
    /// height.
    block_boundary_reads: Vec<StateRead>,
    /// The number of reads attached to the block that is being committed.
    committing_block_reads: usize,
    /// The number of waiting reads that triggers the next sweep for abandoned ones.
    next_sweep_at_reads: usize,
    /// For each account, the last block that changed it; 0 if this process has not changed it.
    account_change_heights: Vec<Height>,
    outcome_pool: OutcomePool,
    hold_ages: HoldAgeTracker,
    state_size: StateSize,
    import_locks: ImportLocks,
    cross_shard: CrossShard,
    outages: outages::Outages,
    pins: pins::Pins,
    /// Whether this writer is refused, or has not caught up with shard 0.
    pub(crate) is_gate_closed: bool,
    snapshot_policy: SnapshotPolicy,
    block_events_max: usize,
    block_bytes_max: usize,
}

impl<A: Archive> Sequencer<A> {
    /// Continues from a state at height `durable_height`. The first command of the term is `BeginEpoch`.
    pub fn new(
        state: State,
        history: A,
        durable_height: Height,
        last_snapshot: SnapshotMark,
        options: &NodeOptions,
    ) -> Self {
        let hold_ages = HoldAgeTracker::from_ledger(state.ledger());
        let account_change_heights = vec![Height(0); state.ledger().accounts_len() as usize];
        Self {
            open_block: Batch::empty(Height(durable_height.0 + 1), Draft::new(), state.rules_version()),
            audit_intents: Vec::new(),
            dedicated_entry: None,
            open_block_is_closed: false,
            sealed_access_revision: state.access().revision(),
            sealed_records_time: state.records().changed_at(),
            sealed_controls_revision: state.controls().revision(),
            state,
            history,
            committing_height: None,
            durable_height,
            reads_in_flight: VecDeque::new(),
            block_boundary_reads: Vec::new(),
            committing_block_reads: 0,
            next_sweep_at_reads: ABANDONED_READ_SWEEP_MIN,
            account_change_heights,
            outcome_pool: OutcomePool::default(),
            hold_ages,
            import_locks: ImportLocks::default(),
            state_size: StateSize::default(),
            cross_shard: CrossShard::new(ShardId(options.shard)),
            outages: outages::Outages::default(),
            pins: pins::Pins::default(),
            is_gate_closed: false,
            snapshot_policy: SnapshotPolicy::new(options, last_snapshot),
            block_events_max: options.block_events_max,
            block_bytes_max: options.block_bytes_max,
        }
    }

    /// Starts an empty journal under the latest rules, since no older binary has to read it.
    pub fn use_latest_rules_if_empty(&mut self) {
        if self.durable_height == Height(0) && !self.open_block_has_entries() {
            self.activate_rules(ledger::RULES_VERSION);
        }
    }

    /// The open block must be empty.
    fn activate_rules(&mut self, version: u32) {
        self.state.activate_rules(version);
        self.open_block.draft.set_rules_version(version);
    }

    /// Writes the command that begins a writer's term. Its block activates [`ledger::RULES_FLOOR`] if the ledger is below it.
    ///
    /// # Errors
    /// [`NodeError::Archive`], which is fatal.
    pub fn begin_epoch(&mut self, now: TimestampNs) -> Result<(), NodeError> {
        if self.state.rules_version() < ledger::RULES_FLOOR {
            self.activate_rules(ledger::RULES_FLOOR);
            // The release that wrote the earlier blocks must be able to decode this one, to name the version that it lacks.
            self.open_block_is_closed = self.durable_height > Height(0);
        }
        self.apply(now, Command::BeginEpoch).map(drop)
    }

    /// Applies a write to the open block; its reply is sent when the block is durable. A request whose
    /// deadline has passed, or whose idempotency key belongs to a different request, is rejected without
    /// effect.
    ///
    /// # Errors
    /// [`NodeError::Archive`], which is fatal.
    pub fn apply_write(
        &mut self,
        now: TimestampNs,
        instant: Instant,
        write: QueuedWrite,
    ) -> Result<(), NodeError> {
        let QueuedWrite {
            mut request,
            preconditions,
            mut reply,
            ..
        } = write;
        reply.times.dequeued_at = Some(instant);
        let deadline = request.deadline;
        if deadline.is_some_and(|deadline| deadline <= instant) {
            reply.send(Err(SubmitError::Expired));
            return Ok(());
        }
        if self.state.rules_version() < ledger::ATTRIBUTES_SINCE
            && request
                .body
                .transfers_mut()
                .is_some_and(|it| it.has_attribute_block())
        {
            reply.send(Err(SubmitError::LACKS_RULES));
            return Ok(());
        }
        if let Some(preconditions) = &preconditions {
            self.add_audit_intent(now, &preconditions.audit_intent)?;
        }
        let command = match action_for(request) {
            RequestAction::Command(command) => command,
            RequestAction::Replay(step) => {
                return self.apply_replay_step(now, &step, deadline, reply, Place::default());
            }
            RequestAction::Shards(steps) => return self.apply_steps(now, instant, steps, reply),
            RequestAction::ActivateRules(version) => {
                return self.request_rules_activation(now, version, reply);
            }
            RequestAction::CheckPaymentFile(actor, content) => {
                return self.check_payment_file(now, actor, content, preconditions.as_deref(), reply);
            }
            RequestAction::AcquireLocks(request) => {
                let is_held = self.import_locks.acquire(request, instant);
                self.send_when_durable(DeferredReply::Reply(reply, Reply::ImportLocksHeld(is_held)));
                return Ok(());
            }
            RequestAction::RenewLocks(holder) => {
                reply.send(Ok(Reply::ImportLocksHeld(
                    self.import_locks.renew(holder, instant),
                )));
                return Ok(());
            }
        };
        let write = CommandWrite {
            command,
            preconditions,
            deadline,
            reply,
            place: Place::default(),
        };
        match write
            .preconditions
            .as_deref()
            .is_some_and(Preconditions::begins_review)
        {
            true => self.begin_review(now, write),
            false => self.apply_command(now, instant, write),
        }
    }

    fn apply_command(
        &mut self,
        now: TimestampNs,
        instant: Instant,
        write: CommandWrite,
    ) -> Result<(), NodeError> {
        let Some((write, route)) = self.admit_on_shard(now, write)? else {
            return Ok(());
        };
        let CommandWrite {
            command,
            mut preconditions,
            deadline,
            reply,
            place,
        } = write;
        let holder = preconditions.as_ref().and_then(|it| it.import_lock_holder);
        if holder.is_some_and(|holder| !self.import_locks.renew(holder, instant)) {
            reply.send(Err(SubmitError::LockLost));
            return Ok(());
        }
        let awaits_replay = self.awaits_replay(&command)?.then_some(SubmitError::AwaitsReplay);
        if let Some(rejection) = self.rejection_for(&command).or(awaits_replay) {
            reply.send(Err(rejection));
            return Ok(());
        }
        if let Some(preconditions) = &preconditions
            && preconditions.are_outdated(&self.state, &self.history)?
        {
            self.send_when_durable(DeferredReply::Rejection(reply, SubmitError::PreconditionFailed));
            return Ok(());
        }
        if let Some(refusal) = self.state.refund_refusal(&self.history, &command)? {
            self.send_when_durable(DeferredReply::Rejection(
                reply,
                SubmitError::RefundRefused(refusal),
            ));
            return Ok(());
        }
        let markers = match preconditions
            .as_ref()
            .and_then(|preconditions| preconditions.markers)
        {
            None => None,
            Some(markers) => match idempotency::lookup_key_use(self.state.ledger(), &self.history, &markers)?
            {
                KeyUse::First => Some(markers),
                // Each batch of a file repeats the file's markers, so that a replay list can tell whose it is.
                KeyUse::Retry => holder.map(|_| markers),
                KeyUse::Conflict => {
                    self.send_when_durable(DeferredReply::Rejection(
                        reply,
                        SubmitError::IdempotencyKeyConflict,
                    ));
                    return Ok(());
                }
            },
        };
        let screened = preconditions.as_mut().and_then(|it| it.screened.take());
        let parts = preconditions.as_mut().and_then(|it| it.account_parts.take());
        if let Some(parts) = &parts
            && let Some(rejection) = self.parts_rejection(now, command.actor(), parts, screened.as_ref())?
        {
            self.send_when_durable(DeferredReply::Rejection(reply, rejection));
            return Ok(());
        }
        let hits = match self.check_screening(&command, screened)? {
            Ok(hits) => hits,
            Err(rejection) => {
                self.send_when_durable(DeferredReply::Rejection(reply, rejection));
                return Ok(());
            }
        };
        // The hits take one timestamp, and the command must be judged at the time that it really gets.
        let command_time =
            TimestampNs(self.state.next_timestamp(now).0 + u64::from(!hits.payments.is_empty()));
        if let Some(rejection) = self.enforce_controls(command_time, &command, preconditions.as_deref())? {
            if let (
                SubmitError::ApprovalRequired {
                    proposal: Some(_), ..
                },
                Some(markers),
            ) = (&rejection, &markers)
            {
                self.claim_key_for_proposal(now, &command, markers)?;
            }
            self.send_when_durable(DeferredReply::Rejection(reply, rejection));
            return Ok(());
        }
        if let Command::Controls(command) = command {
            return self.apply_controls_command(now, command, hits.payments, reply);
        }
        let marker = markers.map(|markers| idempotency::marker_command(command.actor(), &markers).into());
        if route == Route::InParts {
            let write = CommandWrite {
                place,
                command,
                preconditions,
                deadline,
                reply,
            };
            return self.begin_across_shards(now, write, hits.payments, marker);
        }
        let part_of = preconditions.as_ref().and_then(|it| it.part_of);
        self.record_hits(now, hits.payments)?;
        if route == Route::Pinned {
            let (attempt, response) = self.apply_pinned(now, &command)?;
            self.record_hits(now, hits.holders)?;
            self.record_marker(now, marker.filter(|_| idempotency::consumes_key(&response)))?;
            self.mark_part(now, part_of)?;
            self.reply_when_finished(attempt, reply, response);
            return Ok(());
        }
        let (actor, accounts_before) = (command.actor(), self.state.ledger().accounts_len());
        let response = self.apply(now, command)?;
        self.record_hits(now, hits.holders)?;
        let response = response.expect("a client's command has a reply");
        self.record_marker(now, marker.filter(|_| idempotency::consumes_key(&response)))?;
        if let Some(parts) = parts {
            self.apply_parts(now, actor, *parts, accounts_before)?;
        }
        self.mark_part(now, part_of)?;
        self.open_block.replies.push((reply, response));
        Ok(())
    }

    /// Journals the use of an idempotency key, unless one of its two hashes happens to have a shard's prefix.
    fn record_marker(&mut self, now: TimestampNs, marker: Option<Command>) -> Result<(), NodeError> {
        if let Some(marker) = marker
            && self.state.shard_refusal(&self.history, now, &marker)?.is_none()
        {
            self.apply(now, marker)?;
        }
        Ok(())
    }

    /// Records when the most recent write finished applying.
    pub fn mark_applied(&mut self, instant: Instant) {
        if let Some((reply, _)) = self.open_block.replies.last_mut() {
            reply.times.applied_at.get_or_insert(instant);
        }
    }

    /// The reason to reject a command without applying it, if any.
    fn rejection_for(&self, command: &Command) -> Option<SubmitError> {
        if !self.state.is_actor_allowed(command) {
            return Some(SubmitError::AccessRevoked);
        }
        if let Some(rejection) = self.reopening_rejection(command) {
            return Some(rejection);
        }
        let lacks_rules = self.state.rules_version() < command.first_rules_version();
        lacks_rules.then_some(SubmitError::LACKS_RULES)
    }

    /// Whether the state has filled its memory, and this request would add to it.
    pub(crate) fn lacks_memory_for(&mut self, body: &crate::RequestBody) -> Result<bool, NodeError> {
        self.state_size.update(&self.state);
        Ok(budget::Budget::of_process().state_percent() >= 100
            && state_size::would_grow(&self.state, &self.history, body)?)
    }

    /// The current access-control state.
    pub fn access(&self) -> &Access {
        self.state.access()
    }

    /// The current documents and refunds.
    pub fn records(&self) -> &Records {
        self.state.records()
    }

    /// The current controls.
    pub fn controls(&self) -> &Controls {
        self.state.controls()
    }

    /// The current placement, if there are shards.
    pub fn placement(&self) -> Option<&Placement> {
        self.state.placement()
    }

    /// Publishes frequently read values, so that other threads need not query the sequencer.
    pub fn publish_state(&mut self, shared: &SharedState) {
        if let Some(shards) = self.state.shards() {
            shared
                .open_attempts
                .store(shards.open_attempts(), Ordering::Relaxed);
        }
        let ledger = self.state.ledger();
        self.state_size.update(&self.state);
        let scheduled = ledger.scheduled_len() as u64;
        let oldest_hold_ns = self
            .hold_ages
            .oldest_created_at(ledger)
            .map_or(0, |created_at| created_at.0);
        shared
            .metrics
            .open_holds
            .store(ledger.open_pendings() as u64, Ordering::Relaxed);
        shared
            .metrics
            .oldest_hold_ns
            .store(oldest_hold_ns, Ordering::Relaxed);
        shared
            .rules_version
            .store(self.state.rules_version(), Ordering::Relaxed);
        shared
            .metrics
            .scheduled_transfers
            .store(scheduled, Ordering::Relaxed);
    }

    /// Whether this shard may lack restrictions of shard 0, after a restart or a restore.
    fn is_paused(&self) -> bool {
        self.is_gate_closed || self.state.controls().recovery().is_paused()
    }

    /// Whether the open block is full and must be committed before the next write.
    pub fn is_full(&self) -> bool {
        self.open_block_events() >= self.block_events_max
            || self.open_block.draft.body_bytes() >= self.block_bytes_max
            || self.open_block_is_closed
            || self.dedicated_entry.is_some()
    }

    pub fn open_block_events(&self) -> usize {
        self.open_block.draft.event_count() as usize
    }

    /// Whether a block is in flight to the journal.
    pub fn is_committing(&self) -> bool {
        self.committing_height.is_some()
    }

    /// Whether the open block holds anything.
    pub fn open_block_has_entries(&self) -> bool {
        !self.open_block.draft.is_empty()
    }

    /// Closes the open block for the journal, if it holds anything and the one before is durable.
    ///
    /// # Errors
    /// [`NodeError::Archive`], which is fatal.
    pub fn seal(
        &mut self,
        now: TimestampNs,
        reusable_draft: Option<Draft>,
    ) -> Result<Option<Batch>, NodeError> {
        self.journal_pins(now)?;
        if self.committing_height.is_some() || !self.open_block_has_entries() {
            return Ok(None);
        }
        // The intents take the very next timestamp, so that a restore can keep them with the last write.
        self.journal_audit_intents(self.state.last_timestamp())?;
        let height = self.open_block.height;
        let rules_version = self.state.rules_version();
        let next_block = Batch::empty(
            Height(height.0 + 1),
            reusable_draft.unwrap_or_default(),
            rules_version,
        );
        let mut batch = std::mem::replace(&mut self.open_block, next_block);
        batch.next_row = self.state.ledger().rows();
        batch.snapshot = self.snapshot_policy.take_if_due(&mut self.state, height);
        let access = self.state.access();
        batch.access = (access.revision() != self.sealed_access_revision).then(|| access.clone());
        self.sealed_access_revision = access.revision();
        let records = self.state.records();
        batch.records = (records.changed_at() != self.sealed_records_time).then(|| records.clone());
        self.sealed_records_time = records.changed_at();
        let controls = self.state.controls();
        batch.controls = (controls.revision() != self.sealed_controls_revision).then(|| controls.clone());
        self.sealed_controls_revision = controls.revision();
        self.cross_shard.collect_changes(&self.state, &mut batch);
        for read in self.block_boundary_reads.drain(..) {
            let (response, _) = read.execute(
                &mut self.state,
                &self.history,
                &self.account_change_heights,
                height,
            );
            batch.reads.push(response);
        }
        self.committing_height = Some(height);
        self.committing_block_reads = batch.reads.len();
        self.open_block_is_closed = false;
        self.begin_dedicated_block(now)?;
        Ok(Some(batch))
    }

    /// Marks the in-flight block as durable and sends the reads that waited only for it.
    pub fn mark_durable(&mut self, height: Height) {
        assert_eq!(
            self.committing_height,
            Some(height),
            "blocks become durable in order"
        );
        self.committing_height = None;
        self.committing_block_reads = 0;
        self.durable_height = height;
        for response in self.reads_in_flight.drain(..) {
            response.send();
        }
    }

    /// Applies another writer's next final block, which must reproduce its recorded results. Only valid on a
    /// sequencer that has accepted no writes of its own.
    ///
    /// # Errors
    /// The same errors as replay; all are fatal.
    pub fn apply_replicated_block(&mut self, block: &Block) -> Result<AppliedBlock, NodeError> {
        assert!(
            self.open_block.height == block.height && !self.open_block_has_entries() && !self.is_committing(),
            "a follower applies blocks in order and creates none"
        );
        let mut outcomes = self.outcome_pool.take_up_to(block.entries.len());
        apply_block(&mut self.state, &self.history, block, &mut outcomes)?;
        for outcome in &outcomes {
            self.track_changes(outcome);
        }
        self.durable_height = block.height;
        self.open_block.height = Height(block.height.0 + 1);
        self.open_block
            .draft
            .set_rules_version(self.state.rules_version());
        Ok(AppliedBlock {
            snapshot: self.snapshot_policy.take_if_due(&mut self.state, block.height),
            next_row: self.state.ledger().rows(),
            outcomes,
        })
    }

    /// The state at shutdown, unless it holds something that is not durable.
    pub(crate) fn final_state(&mut self) -> Option<FinalState> {
        let is_durable = !self.open_block_has_entries() && !self.is_committing();
        (is_durable && self.durable_height > Height(0)).then(|| FinalState {
            height: self.durable_height,
            snapshot: self.state.snapshot(),
        })
    }

    /// Lets other threads read accounts while `wait` runs. Everything applied so far must be final.
    pub fn lend_ledger_during(&mut self, lent: &LentLedger, wait: impl FnOnce()) {
        assert!(
            !self.open_block_has_entries() && !self.is_committing(),
            "only final state is lent"
        );
        lent.lend_during(self.state.ledger_mut(), wait);
    }

    /// Returns outcomes to the pool for reuse by later commands.
    pub fn recycle(&mut self, outcomes: &mut Vec<Outcome>) {
        self.outcome_pool.recycle(outcomes);
    }

    /// Evicts ids from memory that can now be looked up in history.
    pub fn forget_archived(&mut self, below: RowNumber) {
        self.state.ledger_mut().forget_archived(below);
    }

    fn apply(&mut self, now: TimestampNs, command: Command) -> Result<Option<Reply>, NodeError> {
        let mut outcome = self.outcome_pool.take();
        outcome.clear();
        self.state.apply(&self.history, now, &command, &mut outcome)?;
        Ok(self.add_entry(&command, outcome))
    }

    /// Adds an applied command to the open block, and returns its reply.
    fn add_entry(&mut self, command: &Command, mut outcome: Outcome) -> Option<Reply> {
        self.open_block.draft.push(outcome.timestamp, command, &outcome);
        self.open_block.first_timestamp = self.open_block.draft.first_timestamp();
        self.open_block.has_audit_records |= command.audit_batch().is_some();
        self.track_changes(&outcome);
        let reply = match command.ledger_body() {
            Some(CommandBody::CreateAccounts(_)) => {
                Some(Reply::Accounts(std::mem::take(&mut outcome.accounts)))
            }
            Some(CommandBody::CreateTransfers(_)) => {
                Some(Reply::Transfers(std::mem::take(&mut outcome.transfers)))
            }
            Some(CommandBody::DescribeLedger(_)) => outcome.described.map(Reply::LedgerDescribed),
            Some(CommandBody::CancelScheduled(_)) => {
                Some(Reply::Cancelled(std::mem::take(&mut outcome.cancelled)))
            }
            Some(CommandBody::ExpirePending { .. } | CommandBody::ApplyScheduled(_)) => None,
            None if matches!(command, Command::Shard(_)) => None,
            None if matches!(command, Command::Documents(_)) => Some(Reply::DocumentsWritten),
            None => outcome
                .elsewhere
                .and_then(ChangeResult::from_code)
                .map(Reply::Access),
        };
        self.open_block.outcomes.push(outcome);
        reply
    }

    fn track_changes(&mut self, outcome: &Outcome) {
        let height = self.open_block.height;
        self.account_change_heights
            .resize(self.state.ledger().accounts_len() as usize, height);
        for row in &outcome.rows {
            self.hold_ages.add(row, self.state.ledger());
            if row.debit != AccountNumber::NONE {
                self.account_change_heights[row.debit.0 as usize] = height;
                self.account_change_heights[row.credit.0 as usize] = height;
            }
        }
    }
}

/// A write that asks for one command.
struct CommandWrite {
    command: Command,
    preconditions: Option<Box<Preconditions>>,
    deadline: Option<Instant>,
    reply: ReplySender,
    place: Place,
}
