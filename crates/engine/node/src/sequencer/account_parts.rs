//! Checks the parts of new accounts before anything is applied, and journals them in the block of their accounts.

use super::Sequencer;
use super::actions::{RequestAction, action_for};
use crate::{AccountParts, NodeError, Request, Screened, SubmitError};
use ledger::{AccountNumber, ActorId, Archive, LedgerDescription, TimestampNs};
use state::Command;

/// More than the timestamps that the accounts and their parts can take. An approval must not expire among them.
const OPENING_NS_MAX: u64 = 1_000_000;

fn commands_of(actor: ActorId, parts: AccountParts) -> impl Iterator<Item = Command> {
    parts.into_requests().into_iter().map(move |body| {
        let deadline = None;
        match action_for(Request {
            actor,
            body,
            deadline,
        }) {
            RequestAction::Command(command) => command,
            _ => unreachable!("each part is one command"),
        }
    })
}

impl<A: Archive> Sequencer<A> {
    /// Why a request must be rejected because of its parts. That its numbers are free is among its other preconditions.
    pub(super) fn parts_rejection(
        &self,
        now: TimestampNs,
        actor: ActorId,
        parts: &AccountParts,
        screened: Option<&Screened>,
    ) -> Result<Option<SubmitError>, NodeError> {
        let screening = self.state.controls().compliance().screening();
        let has_text = !parts.labels.is_empty() || !parts.numbers.is_empty();
        if has_text && screening.is_on() {
            match screened {
                None => return Ok(Some(SubmitError::ScreeningUnavailable)),
                Some(it) if it.revision != screening.revision => {
                    return Ok(Some(SubmitError::PreconditionFailed));
                }
                Some(_) => {}
            }
        }
        let is_described = |new: &LedgerDescription| {
            let mut stored = self.state.ledger().descriptions();
            stored.any(|it| it.ledger == new.ledger || it.currency == new.currency)
        };
        if parts.ledgers.iter().any(is_described) {
            return Ok(Some(SubmitError::PreconditionFailed));
        }
        let end = TimestampNs(self.state.next_timestamp(now).0 + OPENING_NS_MAX);
        for command in commands_of(actor, parts.clone()) {
            if let Some(refusal) = self.state.shard_refusal(&self.history, now, &command)? {
                return Ok(Some(refusal.into()));
            }
            if let Some(refusal) = self.state.controls_refusal(end, &command) {
                return Ok(Some(SubmitError::ControlsRefused(refusal)));
            }
            // The sender has an approval for each part that needs one, so approval was turned on since.
            let reason = self
                .state
                .approval_requirement(&self.history, now, command.guarded())?;
            if reason.is_some() {
                return Ok(Some(SubmitError::PreconditionFailed));
            }
        }
        Ok(None)
    }

    /// Journals the parts of the accounts that were created since the ledger had `accounts_before`.
    pub(super) fn apply_parts(
        &mut self,
        now: TimestampNs,
        actor: ActorId,
        mut parts: AccountParts,
        accounts_before: u32,
    ) -> Result<(), NodeError> {
        let ledger = self.state.ledger();
        let created = accounts_before..ledger.accounts_len();
        parts.keep_for(created.map(|number| ledger.account_at(AccountNumber(number))));
        commands_of(actor, parts).try_for_each(|command| self.apply(now, command).map(drop))
    }
}
