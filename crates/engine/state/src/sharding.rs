//! Runs the cross-shard protocol beside the other state machines, and connects it with their controls.

use crate::{Command, State};
use controls_state::GuardedCommand;
use controls_state::compliance::{Compliance, Sides, Usage};
use controls_state::contract::{self, ChangeKind};
use ledger::{
    AccountId, AccountNumber, ActorId, Archive, ArchiveFault, Candidate, CommandBody, Control, Ledger,
    LedgerId, Outcome, RenewedHold, Stage, TimestampNs, Transfer, TransferFlags,
};
use records::{Records, RefundRefusal};
use shards::{Answer, AttemptId, Chain, Fault, Host, Placement, Refusal, Scope, ShardId, Shards};

/// The code of a veto because a chain's conditions no longer hold. Lower codes are refund refusals.
const OUTDATED: u16 = 100;

/// The refund refusal that [`Answer::Vetoed`] stands for, or `None` if the chain's conditions no longer held.
#[must_use]
pub fn vetoed_refund(code: u16) -> Option<RefundRefusal> {
    RefundRefusal::ALL.get(usize::from(code)).copied()
}

struct ShardControls<'a> {
    compliance: &'a Compliance,
    usage: &'a mut Usage,
    records: &'a mut Records,
    recovery: &'a controls_state::recovery::Recovery,
}

fn sides_of(scope: Scope) -> Sides {
    Sides {
        debit: scope.debit,
        credit: scope.credit,
        sender: scope.sender,
    }
}

impl shards::Controls for ShardControls<'_> {
    fn restrictions(&self, account: AccountId, ledger: LedgerId) -> shards::Restrictions {
        crate::pinned::restrictions(self.compliance, account, ledger)
    }

    fn closed_before(&self) -> TimestampNs {
        TimestampNs(self.compliance.closed_before())
    }

    fn admit(&mut self, actor: ActorId, candidate: Candidate<'_>, scope: Scope) -> Result<(), Control> {
        self.usage
            .admit(self.compliance, actor, candidate, None, sides_of(scope))
    }

    fn admit_renewal(
        &mut self,
        actor: ActorId,
        candidate: Candidate<'_>,
        renewed: RenewedHold,
        scope: Scope,
    ) -> Result<(), Control> {
        self.usage
            .admit(self.compliance, actor, candidate, Some(renewed), sides_of(scope))
    }

    fn overdraft_limit(&self, account: AccountId) -> ledger::Amount {
        self.usage.overdraft_limit(self.compliance, account)
    }

    fn highest_overdraft(&self, account: AccountId) -> ledger::Amount {
        ledger::Amount(self.compliance.overdraft(account.0).highest)
    }

    fn frozen_amount(&self, account: AccountId) -> ledger::Amount {
        self.usage.frozen_amount(self.compliance, account)
    }

    fn admit_as_replayed(&mut self, first_booked_at: TimestampNs) {
        self.usage.set_replayed(Some(first_booked_at));
    }

    fn commit(&mut self) {
        self.usage.commit();
    }

    fn roll_back(&mut self) {
        self.usage.roll_back();
    }

    fn release(&mut self, transfer: &Transfer, debit: AccountNumber, admitted_at: TimestampNs) {
        self.usage.release(self.compliance, transfer, debit, admitted_at);
    }

    fn veto(
        &mut self,
        ledger: &Ledger,
        archive: &dyn Archive,
        chain: &Chain,
    ) -> Result<Option<u16>, ArchiveFault> {
        let conditions = &chain.conditions;
        self.usage.set_refused(conditions.refused.iter().map(|id| id.0));
        if self.recovery.is_paused()
            || chain.origin.is_some() && !self.recovery.is_replaying()
            || conditions.screening_revision != self.compliance.screening().revision
            || conditions
                .missing_accounts
                .iter()
                .any(|id| ledger.account(*id).is_some())
        {
            return Ok(Some(OUTDATED));
        }
        if !chain.is_refund {
            return Ok(None);
        }
        let refusal = self
            .records
            .check_refunds(ledger, &archive, &chain.events.events)?;
        Ok(refusal.map(|refusal| refusal as u16))
    }

    fn record(&mut self, chain: &Chain, outcome: &Outcome) {
        if chain.is_refund {
            self.records.record_refunds(outcome);
        }
    }
}

impl State {
    /// The state of the cross-shard protocol, if this ledger has ever taken part in it.
    #[must_use]
    pub fn shards(&self) -> Option<&Shards> {
        self.shards.as_ref()
    }

    /// The placement, once there are several shards and this one has the users and controls.
    #[must_use]
    pub fn placement(&self) -> Option<&Placement> {
        let shards = self.shards.as_ref().filter(|_| self.controls.is_sharded())?;
        Some(shards.placement())
    }

    /// Whether an account or transfer id belongs to this shard; see [`Shards::owns`].
    #[must_use]
    pub fn owns(&self, id: u128) -> bool {
        self.shards.as_ref().is_none_or(|shards| shards.owns(id))
    }

    pub(crate) fn is_added_shard(&self) -> bool {
        self.shards
            .as_ref()
            .is_some_and(|it| it.shard() != ShardId::FIRST)
    }

    /// Why this shard may not apply a command now. Such a command is never journaled.
    ///
    /// # Errors
    /// [`ArchiveFault`] if a hold cannot be looked up.
    pub fn shard_refusal<A: Archive>(
        &self,
        archive: &A,
        now: TimestampNs,
        command: &Command,
    ) -> Result<Option<Refusal>, ArchiveFault> {
        let Some(shards) = &self.shards else {
            let Command::Shard(step) = command else {
                return Ok(None);
            };
            return match self.first_shard_state(step) {
                Some(shards) => shards.check(&self.ledger, archive, now, step),
                None => Ok(Some(Refusal::WrongShard)),
            };
        };
        let is_local = |kind: ChangeKind| kind.contract().shards == contract::Shards::Local;
        let needs_first_shard = match (command, command.ledger_body()) {
            (Command::Shard(step), _) => return shards.check(&self.ledger, archive, now, step),
            // A failure touches no account, so it needs no other shard.
            (Command::Replayed(it), _) if let crate::Verdict::Failed(id, _) = it.verdict => {
                return shards.check_local(
                    &self.ledger,
                    archive,
                    &CommandBody::CancelScheduled(vec![id]),
                    false,
                );
            }
            (_, Some(body)) if is_local(crate::kinds::ledger_kind(body)) => {
                return shards.check_local(&self.ledger, archive, body, command.is_refund());
            }
            // An added shard enforces its findings, and passes them to shard 0.
            (Command::Controls(command), _) if command.is_finding() => false,
            _ => !command.kinds().into_iter().all(is_local),
        };
        Ok((needs_first_shard && self.is_added_shard()).then_some(Refusal::WrongShard))
    }

    /// Any ledger can become shard 0, but only an empty one can become an added shard.
    fn first_shard_state(&self, step: &shards::Command) -> Option<Shards> {
        let is_empty = self.ledger.accounts_len() == 0 && self.ledger.rows().0 == 0;
        match step {
            shards::Command::Start(internal) => Shards::new(ShardId::FIRST, Placement::new(*internal)),
            shards::Command::Deliver(envelope) if is_empty => Shards::from_first_message(envelope),
            _ => None,
        }
    }

    pub(crate) fn apply_shard_command<A: Archive>(
        &mut self,
        archive: &A,
        now: TimestampNs,
        step: &shards::Command,
        outcome: &mut Outcome,
    ) -> Result<(), ArchiveFault> {
        if self.shards.is_none() {
            self.shards = self.first_shard_state(step);
        }
        let shards = self.shards.as_mut().expect("the command has passed the check");
        // The findings in the previous entry are among the conditions of the chain that begins.
        self.usage.set_refused([]);
        let host = Host {
            ledger: &mut self.ledger,
            archive,
            controls: &mut ShardControls {
                compliance: self.controls.compliance(),
                usage: &mut self.usage,
                records: &mut self.records,
                recovery: self.controls.recovery(),
            },
        };
        let effects = shards.apply(host, now, step).map_err(|fault| match fault {
            Fault::Archive(fault) => fault,
            other => ArchiveFault(Box::new(other)),
        })?;
        self.usage.set_refused([]);
        self.usage.set_replayed(None);
        self.usage.follow_rows(&effects.outcome.rows, true);
        (*outcome, self.decision, self.answers) = (effects.outcome, effects.decision, effects.answers);
        if let Some(payload) = effects.payload {
            self.apply_update(archive, &payload)?;
        }
        if matches!(step, shards::Command::AddShard(_)) {
            self.initialize_newest_shard();
        }
        self.controls
            .record_command(&self.access, now, GuardedCommand::Other, |_| unreachable!());
        // The longest step books 8,190 legs, voids twice as many reservations, and creates as many mirrors.
        let timestamps = self.last_timestamp().0 - outcome.timestamp.0 + 1;
        outcome.elsewhere = Some(u16::try_from(timestamps).expect("a step takes fewer than 2^16 timestamps"));
        Ok(())
    }

    /// The position of the first plain, pending or scheduled transfer that a control of this shard's accounts would refuse.
    pub fn first_refusal(
        &mut self,
        now: TimestampNs,
        actor: ActorId,
        chain: &[Transfer],
    ) -> Option<(u32, Control)> {
        let now = self.next_timestamp(now);
        let refusal = (0..).zip(chain).find_map(|(index, transfer)| {
            let [debit, credit] = [transfer.debit_account_id, transfer.credit_account_id].map(|id| {
                self.ledger
                    .account(id)
                    .filter(|(_, it)| self.owns(id.0) && it.ledger == transfer.ledger)
                    .map(|(number, _)| number)
            });
            let sides = Sides {
                debit: debit.is_some(),
                credit: credit.is_some(),
                sender: false,
            };
            let candidate = Candidate {
                stage: match transfer.flags.contains(TransferFlags::SCHEDULED) {
                    true => Stage::Scheduling,
                    false => Stage::Immediate,
                },
                transfer,
                debit: debit.unwrap_or(AccountNumber::NONE),
                credit: credit.unwrap_or(AccountNumber::NONE),
                now,
            };
            if candidate.stage == Stage::Immediate
                && sides.debit
                && self.touches_frozen_amount(&chain[..index as usize], transfer)
            {
                return Some((index, Control::Compliance));
            }
            let admitted = self
                .usage
                .admit(self.controls.compliance(), actor, candidate, None, sides);
            admitted.err().map(|control| (index, control))
        });
        self.usage.roll_back();
        refusal
    }

    /// Whether a transfer would take some of a frozen amount, after the `earlier` ones of its chain.
    fn touches_frozen_amount(&self, earlier: &[Transfer], transfer: &Transfer) -> bool {
        let id = transfer.debit_account_id;
        let frozen = ledger::Amount(self.controls.compliance().frozen_amount(id.0));
        let Some((_, account)) = self.ledger.account(id).filter(|_| frozen.0 > 0) else {
            return false;
        };
        let mut balances = account.balances;
        for leg in earlier {
            if leg.debit_account_id == id {
                balances.debits_posted.0 = balances.debits_posted.0.saturating_add(leg.amount.0);
            } else if leg.credit_account_id == id && !leg.flags.contains(TransferFlags::PENDING) {
                balances.credits_posted.0 = balances.credits_posted.0.saturating_add(leg.amount.0);
            }
        }
        balances.would_touch(frozen, transfer.amount)
    }

    /// Takes the entry that must follow a step that decided a chain. The step's own outcome holds the chain's rows.
    pub fn take_decision(&mut self) -> Option<(Command, Outcome)> {
        let decision = self.decision.take()?;
        let outcome = Outcome {
            timestamp: decision.timestamp,
            transfers: decision.replies,
            first_row: self.ledger.rows(),
            first_account: AccountNumber(self.ledger.accounts_len()),
            ..Outcome::default()
        };
        let chain = decision.chain;
        Some((
            Command::transfers(chain.actor, chain.events, chain.is_refund)
                .replayed(chain.origin, crate::Verdict::ByRules),
            outcome,
        ))
    }

    /// Takes the answers of the attempts that the last step ended.
    pub fn take_answers(&mut self) -> Vec<(AttemptId, Answer)> {
        std::mem::take(&mut self.answers)
    }
}
