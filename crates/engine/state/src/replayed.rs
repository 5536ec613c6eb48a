//! Applies the commands that reproduce lost history, and keeps the ledger's timers in step with
//! [`controls_state::recovery`].

use crate::{Command, State};
use controls_state::recovery::{Recovery, RecoveryAction, Stop};
use controls_state::{Action, DAY_NS, GuardedCommand};
use ledger::{
    ActorId, Archive, ArchiveFault, CommandBody, CreateTransferResult, EventMetadata, Events, Outcome,
    TimestampNs, Transfer, TransferId,
};
use shards::codec::enum_codec;
use shards::{Origin, ShardId};

/// A ledger command of lost history, in the name of its original maker. No control judges it again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replayed {
    /// Where and when it first happened. Its events keep the ids that follow from this.
    pub origin: Origin,
    /// What decides its result.
    pub verdict: Verdict,
    /// Whether its transfers are refunds.
    pub is_refund: bool,
    /// The command.
    pub command: ledger::Command,
}

/// What decides the result of a replayed command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The ledger's own rules.
    ByRules,
    /// Its only transfer, which has this id, fails as it did before.
    Failed(TransferId, CreateTransferResult),
    /// This hold expires.
    Expired(TransferId),
}
enum_codec! { Verdict { 1 => ByRules, 2 => Failed(id, result), 3 => Expired(id) } }

impl Command {
    /// Marks a ledger command as replayed, if there is an origin.
    #[must_use]
    pub fn replayed(self, origin: Option<Origin>, verdict: Verdict) -> Self {
        let is_refund = self.is_refund();
        match (self, origin) {
            (Self::Ledger(command) | Self::Refund(command), Some(origin)) => {
                Self::Replayed(Box::new(Replayed {
                    origin,
                    verdict,
                    is_refund,
                    command,
                }))
            }
            (command, _) => command,
        }
    }

    /// Where and when the command first happened, if it is replayed or begins a replayed chain.
    #[must_use]
    pub fn origin(&self) -> Option<Origin> {
        match self {
            Self::Replayed(replayed) => Some(replayed.origin),
            Self::Shard(step) => match &**step {
                shards::Command::Begin(chain) => chain.origin,
                _ => None,
            },
            _ => None,
        }
    }

    /// Whether the command is valid only during a replay. Stopping a transfer is valid at any time.
    #[must_use]
    pub fn needs_replay(&self) -> bool {
        let only_stops = matches!(self, Self::Replayed(it) if matches!(it.verdict, Verdict::Failed(..)))
            || matches!(self.ledger_body(), Some(CommandBody::CancelScheduled(_)));
        self.origin().is_some() && !only_stops
    }

    /// The step of recovery that the command makes, if any.
    #[must_use]
    pub fn recovery_action(&self) -> Option<&RecoveryAction> {
        match self {
            Self::Controls(controls_state::Command {
                action: Action::Recovery(action),
                ..
            }) => Some(action),
            _ => None,
        }
    }
}

impl State {
    pub(crate) fn apply_replayed<A: Archive>(
        &mut self,
        archive: &A,
        now: TimestampNs,
        replayed: &Replayed,
        outcome: &mut Outcome,
    ) -> Result<(), ArchiveFault> {
        let Replayed {
            origin,
            verdict,
            is_refund,
            ref command,
        } = *replayed;
        match verdict {
            Verdict::Failed(id, result) => self.ledger.fail_transfer(now, id, result, outcome),
            Verdict::Expired(id) => self.ledger.expire_holds(now, &[id], outcome),
            Verdict::ByRules => {
                self.usage.set_replayed(Some(origin.at));
                self.apply_to_ledger(archive, now, command, outcome)?;
                self.usage.set_replayed(None);
            }
        }
        if is_refund {
            self.records.record_refunds(outcome);
        }
        if let CommandBody::CreateTransfers(events) = &command.body
            && origin.at.0 / DAY_NS >= now.0 / DAY_NS
        {
            // A restore must not renew the maker's daily total.
            let transfers = GuardedCommand::Transfers {
                actor: command.actor,
                events,
                is_refund,
            };
            self.controls
                .record_command(&self.access, now, transfers, |index| {
                    outcome.transfers[index].result
                });
        }
        Ok(())
    }

    /// The result with which a replayed chain would fail now, if any. A balancing transfer must move its whole amount.
    ///
    /// # Errors
    /// Same as [`ledger::Ledger::preview`].
    pub fn replay_obstacle<A: Archive>(
        &mut self,
        archive: &A,
        now: TimestampNs,
        chain: &Events<Transfer>,
    ) -> Result<Option<CreateTransferResult>, ArchiveFault> {
        let mut guard = ExactAmounts {
            compliance: self.controls.compliance(),
            chain: chain.events.iter(),
        };
        let (replies, shortfall) = self.ledger.preview_guarded(archive, &mut guard, now, chain)?;
        if shortfall.is_some() {
            return Ok(Some(CreateTransferResult::ExceedsCredits));
        }
        let mut results = replies.iter().map(|reply| reply.result);
        Ok(results.find(|it| {
            !matches!(
                it,
                CreateTransferResult::Created | CreateTransferResult::LinkedEventFailed
            )
        }))
    }

    /// The events of an `ApplyScheduled` for one transfer, if it is on the schedule.
    #[must_use]
    pub fn scheduled_events(&self, id: TransferId) -> Option<Events<Transfer>> {
        let scheduled = self.ledger.scheduled(id)?;
        let metadata = scheduled
            .metadata
            .clone()
            .map(|sealed| EventMetadata { index: 0, sealed });
        Some(Events {
            events: vec![scheduled.transfer],
            metadata: Vec::from_iter(metadata),
        })
    }

    /// The command that ends a transfer as it ended in lost history, if it is on the schedule.
    #[must_use]
    pub fn stop_command(&self, stop: &Stop) -> Option<Command> {
        let id = TransferId(stop.id);
        let events = self.scheduled_events(id)?;
        let (body, verdict) = match CreateTransferResult::from_code(stop.result) {
            None | Some(CreateTransferResult::ScheduledTransferCancelled) => {
                (CommandBody::CancelScheduled(vec![id]), Verdict::ByRules)
            }
            Some(result) => (CommandBody::ApplyScheduled(events), Verdict::Failed(id, result)),
        };
        let origin = Origin {
            shard: ShardId(stop.shard),
            at: TimestampNs(stop.ended.at),
        };
        let actor = ActorId(stop.ended.by.into());
        Some(Command::from(ledger::Command { actor, body }).replayed(Some(origin), verdict))
    }

    /// A transfer that must never run, and is still on the schedule.
    #[must_use]
    pub fn next_stop(&self) -> Option<&Stop> {
        self.controls.recovery().stop(self.open_stops.first()?.0)
    }

    /// Updates the timers after a command of the controls. `before` is the state to which it was applied.
    pub(crate) fn follow_recovery(&mut self, before: &Recovery, action: &Action) {
        match action {
            Action::Recovery(RecoveryAction::Suspend { waiting, stopped, .. }) => {
                self.update_timers(waiting.iter().copied().chain(stopped.iter().map(|it| it.id)))
            }
            Action::Recovery(RecoveryAction::Release(ids)) => self.update_timers(ids.iter().copied()),
            _ if self.controls.recovery().waiting().len() < before.waiting().len() => {
                self.update_timers(before.waiting().copied())
            }
            _ => {}
        }
    }

    /// Derives the timers from the controls, because the ledger's snapshot does not hold them.
    pub(crate) fn rebuild_timers(&mut self) {
        let recovery = self.controls.recovery().clone();
        self.update_timers(
            recovery
                .waiting()
                .copied()
                .chain(recovery.stops().map(|it| it.id)),
        );
    }

    /// Notices the stopped transfers that a command has put on the schedule or taken off it.
    pub(crate) fn follow_schedule(&mut self, command: &Command) {
        match command
            .ledger_body()
            .filter(|_| self.controls.recovery().has_suspended_timers())
        {
            Some(CommandBody::CreateTransfers(it) | CommandBody::ApplyScheduled(it)) => {
                let scheduled = it
                    .events
                    .iter()
                    .filter(|it| it.flags.contains(ledger::TransferFlags::SCHEDULED));
                self.update_timers(scheduled.map(|it| it.id.0));
            }
            Some(CommandBody::CancelScheduled(ids)) => self.update_timers(ids.iter().map(|id| id.0)),
            _ => {}
        }
    }

    fn update_timers(&mut self, ids: impl Iterator<Item = u128>) {
        let recovery = self.controls.recovery();
        for id in ids.map(TransferId) {
            let is_stopped = recovery.stop(id.0).is_some() && self.ledger.scheduled(id).is_some();
            match is_stopped || recovery.is_waiting(id.0) {
                true => self.ledger.suspend_timer(id),
                false => self.ledger.resume_timer(id),
            }
            if is_stopped {
                self.open_stops.insert(id);
            } else {
                self.open_stops.remove(&id);
            }
        }
    }
}

/// Refuses a transfer that would move less than its amount.
struct ExactAmounts<'a> {
    compliance: &'a controls_state::compliance::Compliance,
    chain: std::slice::Iter<'a, Transfer>,
}

impl ledger::Guard for ExactAmounts<'_> {
    fn closed_before(&self) -> TimestampNs {
        TimestampNs(self.compliance.closed_to_replay_before())
    }

    fn overdraft_limit(&self, account: ledger::AccountId) -> ledger::Amount {
        ledger::Amount(self.compliance.overdraft(account.0).highest)
    }

    fn admit(&mut self, candidate: ledger::Candidate<'_>) -> Result<(), ledger::Control> {
        let requested = self.chain.find(|it| it.id == candidate.transfer.id);
        let is_exact = requested.is_some_and(|it| it.amount == candidate.transfer.amount);
        if is_exact || candidate.stage == ledger::Stage::Posting {
            Ok(())
        } else {
            Err(ledger::Control::Limit)
        }
    }

    fn commit(&mut self) {}

    fn roll_back(&mut self) {}
}
