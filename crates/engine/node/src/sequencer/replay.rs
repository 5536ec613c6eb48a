//! Applies the steps of an authenticated replay, and holds back the requests that would interfere with it.
//!
//! A step is journaled only if it has its original result, so one that no longer fits leaves its ids unused.

use super::cross_shard::Route;
use super::outages::transfers_in;
use super::waiting_writes::Place;
use super::{CommandWrite, Sequencer};
use crate::idempotency::{self, KeyUse};
use crate::reads::DeferredReply;
use crate::replay::{Effect, KEY_REUSED, Step, StepResult};
use crate::reply::ReplySender;
use crate::{NodeError, Reply, SubmitError};
use ledger::{
    ActorId, Archive, CommandBody, Control, CreateTransferResult, Events, TimestampNs, Transfer,
    TransferFlags, TransferId, Used,
};
use shards::Refusal;
use state::{Command, Verdict};
use std::time::Instant;

/// What a step needs.
enum Plan {
    Apply(Command),
    Answer(StepResult),
}

fn differs(what: impl Into<String>) -> Plan {
    Plan::Answer(StepResult::Differs(what.into()))
}

fn command_of(step: &Step, body: CommandBody, verdict: Verdict) -> Command {
    let actor = ActorId(step.maker.into());
    Command::from(ledger::Command { actor, body }).replayed(Some(step.origin), verdict)
}

impl<A: Archive> Sequencer<A> {
    pub(super) fn apply_replay_step(
        &mut self,
        now: TimestampNs,
        step: &Step,
        deadline: Option<Instant>,
        reply: ReplySender,
        place: Place,
    ) -> Result<(), NodeError> {
        let recovery = self.state.controls().recovery();
        if !recovery.is_replaying() || recovery.is_paused() {
            reply.send(Err(SubmitError::SHARD_UNAVAILABLE));
            return Ok(());
        }
        // Only shard 0 stores keys.
        let markers = step.markers.filter(|_| self.cross_shard.is_first_shard());
        let marker = markers.map(|it| {
            command_of(
                step,
                idempotency::marker_command(ActorId(0), &it).body,
                Verdict::ByRules,
            )
        });
        let result = match self.plan_step(now, step)? {
            Plan::Answer(result) => result,
            Plan::Apply(command) => match self.state.shard_refusal(&self.history, now, &command)? {
                None => self.apply_if_it_fits(now, command, marker)?,
                Some(Refusal::NeedsProtocol) => {
                    let write = CommandWrite {
                        command,
                        preconditions: None,
                        deadline,
                        reply,
                        place,
                    };
                    let events = transfers_in(&write.command);
                    if events.is_empty() || !events.iter().all(shards::is_portable) {
                        return self.replay_with_pins(now, step, write, marker);
                    }
                    return self.begin_across_shards(now, write, Vec::new(), marker);
                }
                Some(refusal) => {
                    self.send_when_durable(DeferredReply::Rejection(reply, refusal.into()));
                    return Ok(());
                }
            },
        };
        self.reply_when_durable(reply, Reply::Replayed(result));
        Ok(())
    }

    /// Replays what shards cannot vote on: due, scheduled, balancing and closing transfers.
    fn replay_with_pins(
        &mut self,
        now: TimestampNs,
        step: &Step,
        mut write: CommandWrite,
        marker: Option<Command>,
    ) -> Result<(), NodeError> {
        // A replay needs every shard.
        let route = match self.outages.unreachable.is_empty() {
            true => self.route_across_shards(&write.command, &mut write.place.pins)?,
            false => {
                write.reply.send(Err(SubmitError::SHARD_UNAVAILABLE));
                return Ok(());
            }
        };
        match route {
            None => self.hold_write(write, Some(step)),
            Some(Route::InParts) => self.send_when_durable(DeferredReply::Rejection(
                write.reply,
                Refusal::NotAcrossShards.into(),
            )),
            Some(Route::Local | Route::Pinned) => {
                let attempt = shards::AttemptId(self.state.next_timestamp(now));
                let result = self.apply_if_it_fits(now, write.command, marker)?;
                self.reply_when_finished(attempt, write.reply, Reply::Replayed(result));
            }
        }
        Ok(())
    }

    fn plan_step(&mut self, now: TimestampNs, step: &Step) -> Result<Plan, NodeError> {
        let ledger = self.state.ledger();
        if let Some(markers) = &step.markers
            && idempotency::lookup_key_use(ledger, &self.history, markers)? == KeyUse::Conflict
        {
            return Ok(differs(KEY_REUSED));
        }
        if self.pays_confirmed_hit(&step.effect)? {
            return Ok(Plan::Answer(StepResult::Refused(
                Control::Compliance.name().to_owned(),
            )));
        }
        let apply = |body, verdict| Plan::Apply(command_of(step, body, verdict));
        let usage = |id| ledger.find_id_usage(&self.history, id);
        Ok(match &step.effect {
            Effect::Described(it) => apply(CommandBody::DescribeLedger(it.clone()), Verdict::ByRules),
            Effect::Accounts(chain) => apply(CommandBody::CreateAccounts(chain.clone()), Verdict::ByRules),
            Effect::Transfers { chain, is_refund } => {
                let id = chain.events[0].id;
                if self.state.controls().recovery().stop(id.0).is_some()
                    && matches!(usage(id)?, Some(Used::Burnt(_)))
                {
                    return Ok(Plan::Answer(StepResult::Exists));
                }
                let command = Command::transfers(ActorId(step.maker.into()), chain.clone(), *is_refund);
                Plan::Apply(command.replayed(Some(step.origin), Verdict::ByRules))
            }
            Effect::Failed(transfer, result) => match usage(transfer.id)? {
                Some(Used::Burnt(_)) => Plan::Answer(StepResult::Exists),
                None if ledger.scheduled(transfer.id).is_none() => {
                    let events = Events {
                        events: vec![*transfer],
                        metadata: Vec::new(),
                    };
                    apply(
                        CommandBody::CreateTransfers(events),
                        Verdict::Failed(transfer.id, *result),
                    )
                }
                _ => differs("originally rejected, but now exists"),
            },
            Effect::Stopped(id, result) => match (
                step.to_stop().and_then(|it| self.state.stop_command(&it)),
                usage(*id)?,
            ) {
                (Some(command), _) => Plan::Apply(command),
                (None, None) => Plan::Answer(StepResult::Skipped),
                (None, Some(Used::Burnt(_))) => Plan::Answer(StepResult::Exists),
                (None, Some(Used::Applied { .. })) => {
                    differs(format!("the result was {}, and is now created", result.name()))
                }
            },
            Effect::Executed(original) => self.plan_execution(now, step, original)?,
            Effect::Expired(id) if ledger.open_pending(*id).is_some() => {
                apply(CommandBody::ExpirePending { limit: 1 }, Verdict::Expired(*id))
            }
            Effect::Expired(id) => self.compare_with_expiry(now, *id)?,
            Effect::Labeled(..) | Effect::Numbered { .. } => unreachable!("it is written as a document"),
        })
    }

    /// A restore can undo the clearance that released a waiting payment, which must not follow a confirmation of that case.
    fn pays_confirmed_hit(&self, effect: &Effect) -> Result<bool, NodeError> {
        let unpaid = TransferFlags::PENDING | TransferFlags::VOID_PENDING_TRANSFER;
        let (transfers, unpaid) = match effect {
            // The case would not block the renewal of a hold.
            Effect::Transfers { chain, .. } if crate::preconditions::renewals(chain).next().is_some() => {
                (&chain.events[..], TransferFlags::PENDING)
            }
            Effect::Transfers { chain, .. } => (&chain.events[..], unpaid | TransferFlags::SCHEDULED),
            Effect::Executed(transfer) => (std::slice::from_ref(transfer), unpaid),
            _ => return Ok(false),
        };
        let is_confirmed = |id| self.state.controls().is_blocked_by_confirmed_case(id);
        for transfer in transfers.iter().filter(|it| !it.flags.intersects(unpaid)) {
            if (is_confirmed(transfer.id) || is_confirmed(transfer.pending_id))
                && self
                    .state
                    .ledger()
                    .find_id_usage(&self.history, transfer.id)?
                    .is_none()
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn plan_execution(
        &mut self,
        now: TimestampNs,
        step: &Step,
        original: &Transfer,
    ) -> Result<Plan, NodeError> {
        let Transfer { id, amount, .. } = *original;
        let Some(mut events) = self.state.scheduled_events(id) else {
            return Ok(match self.state.ledger().find_id_usage(&self.history, id)? {
                None => Plan::Answer(StepResult::Skipped),
                Some(Used::Applied { .. }) => Plan::Answer(StepResult::Exists),
                Some(Used::Burnt(reason)) => differs(format!(
                    "the result was created, and is now {}",
                    reason.map_or("failed", CreateTransferResult::name)
                )),
            });
        };
        let due = &mut events.events[0];
        let is_balancing = due
            .flags
            .intersects(TransferFlags::BALANCING_DEBIT | TransferFlags::BALANCING_CREDIT);
        if is_balancing {
            due.amount = due.amount.min(amount);
        }
        if due != original {
            return Ok(differs("another transfer is scheduled under its id"));
        }

        let immediate = Transfer {
            flags: due.flags - TransferFlags::SCHEDULED,
            timestamp: TimestampNs(0),
            ..*due
        };
        Ok(match self.try_transfer(now, immediate)? {
            Some(result) => Plan::Answer(StepResult::Refused(result.name().to_owned())),
            None => Plan::Apply(command_of(
                step,
                CommandBody::ApplyScheduled(events),
                Verdict::ByRules,
            )),
        })
    }

    fn compare_with_expiry(&mut self, now: TimestampNs, pending_id: TransferId) -> Result<Plan, NodeError> {
        let void = Transfer {
            pending_id,
            flags: TransferFlags::VOID_PENDING_TRANSFER,
            ..Transfer::default()
        };
        Ok(match self.try_transfer(now, void)? {
            Some(CreateTransferResult::PendingTransferAlreadyPosted) => {
                differs("it had expired, and is now posted")
            }
            Some(CreateTransferResult::PendingTransferNotFound) => Plan::Answer(StepResult::Skipped),
            _ => Plan::Answer(StepResult::Exists),
        })
    }

    /// The result with which a transfer would fail if its id were unused.
    fn try_transfer(
        &mut self,
        now: TimestampNs,
        transfer: Transfer,
    ) -> Result<Option<CreateTransferResult>, NodeError> {
        let mut id = TransferId(u128::MAX - 1);
        while self.state.ledger().is_used(&self.history, id)? {
            id.0 -= 1;
        }
        let chain = Events {
            events: vec![Transfer { id, ..transfer }],
            metadata: Vec::new(),
        };
        Ok(self.state.replay_obstacle(&self.history, now, &chain)?)
    }

    fn apply_if_it_fits(
        &mut self,
        now: TimestampNs,
        command: Command,
        marker: Option<Command>,
    ) -> Result<StepResult, NodeError> {
        if let Some(refusal) = self.state.refund_refusal(&self.history, &command)? {
            return Ok(StepResult::Refused(refusal.name().to_owned()));
        }
        if let Some(CommandBody::CreateTransfers(chain)) =
            command.ledger_body().filter(|_| command.needs_replay())
            && let Some(result) = self.state.replay_obstacle(&self.history, now, chain)?
        {
            return Ok(StepResult::from_names([result.name()]));
        }
        let result = match self.apply(now, command)? {
            Some(Reply::Accounts(replies)) => {
                StepResult::from_names(replies.iter().map(|it| it.result.name()))
            }
            Some(Reply::LedgerDescribed(result)) => StepResult::from_names([result.name()]),
            _ => StepResult::Done,
        };
        self.record_marker(now, marker)?;
        self.apply_next_stop(now)?;
        Ok(result)
    }

    /// Ends one scheduled transfer that was cancelled or refused in lost history. Returns whether there was one.
    pub(super) fn apply_next_stop(&mut self, now: TimestampNs) -> Result<bool, NodeError> {
        match self
            .state
            .next_stop()
            .and_then(|stop| self.state.stop_command(stop))
        {
            Some(command) if self.state.shard_refusal(&self.history, now, &command)?.is_none() => {
                self.apply(now, command).map(|_| true)
            }
            _ => Ok(false),
        }
    }

    /// Whether the command would post, void or cancel a transfer that a replay has yet to decide.
    pub(super) fn awaits_replay(&self, command: &Command) -> Result<bool, NodeError> {
        let (recovery, ledger) = (self.state.controls().recovery(), self.state.ledger());
        if recovery.waiting().len() == 0 {
            return Ok(false);
        }
        let ids = match (command.ledger_body(), self.transfers_of(command)) {
            (Some(CommandBody::CancelScheduled(ids)), _) => ids.clone(),
            (_, Some((transfers, _))) => transfers.events.iter().map(|it| it.pending_id).collect(),
            _ => Vec::new(),
        };
        for id in ids.into_iter().filter(|id| recovery.is_waiting(id.0)) {
            if ledger.open_pending(id).is_some() || ledger.find_id_usage(&self.history, id)?.is_none() {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
