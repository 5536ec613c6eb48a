//! Decides which ledger commands may book on the accounts that this shard has pinned on others.

use crate::{Command, State};
use controls_state::compliance::{Compliance, Freeze, LimitSubject};
use ledger::{
    AccountId, Archive, ArchiveFault, CommandBody, CreateTransferResult, Events, LedgerId, TimestampNs,
    Transfer, TransferId,
};
use shards::{AttemptId, Coverage, PINS_SINCE, PinView, Restrictions, Shards};

pub(crate) fn restrictions(compliance: &Compliance, account: AccountId, ledger: LedgerId) -> Restrictions {
    let freeze = compliance.freeze(account.0);
    Restrictions {
        is_frozen: freeze.is_some_and(Freeze::is_total),
        has_limit: freeze.is_some_and(|it| !it.partial.is_empty())
            || compliance
                .limit_for(ledger.0, LimitSubject::Account(account.0))
                .is_some(),
    }
}

impl State {
    /// Whether this is a shard whose rules have pins.
    fn uses_pins(&self) -> bool {
        self.shards.is_some() && self.rules_version() >= PINS_SINCE
    }

    fn with_pins<T>(
        &self,
        archive: &dyn Archive,
        since: AttemptId,
        is_replayed: bool,
        read: impl FnOnce(&Shards, PinView<'_>) -> T,
    ) -> Option<T> {
        let view = PinView {
            ledger: &self.ledger,
            archive,
            since,
            restrictions: &|account, ledger| {
                let mut known = restrictions(self.controls.compliance(), account, ledger);
                // No freeze stops a replay, so the owner has none to add.
                known.is_frozen |= is_replayed;
                known
            },
        };
        Some(read(self.shards.as_ref().filter(|_| self.uses_pins())?, view))
    }

    /// How to book a command that [`State::shard_refusal`] finds in need of the protocol, with the pins from `since` on.
    ///
    /// # Errors
    /// [`ArchiveFault`] if an id cannot be looked up.
    pub fn coverage<A: Archive>(
        &self,
        archive: &A,
        since: AttemptId,
        command: &Command,
    ) -> Result<Coverage, ArchiveFault> {
        let is_replayed = command.origin().is_some();
        let coverage = self.with_pins(archive, since, is_replayed, |shards, view| {
            match command.ledger_body() {
                Some(CommandBody::CreateTransfers(request)) => shards.coverage(view, &request.events),
                Some(body @ CommandBody::ApplyScheduled(due)) => Ok(match self.due_failure(since, body) {
                    Some(_) if is_replayed => Coverage::Refused,
                    Some(_) => Coverage::Covered,
                    None if due.events.iter().all(|it| shards.covers_due(view, it)) => Coverage::Covered,
                    None => Coverage::NeedsPins,
                }),
                _ => Ok(Coverage::Refused),
            }
        });
        coverage.unwrap_or(Ok(Coverage::NeedsVotes))
    }

    /// Like [`State::coverage`], for some chains of a client's request.
    ///
    /// # Errors
    /// Same as [`State::coverage`].
    pub fn coverage_of_chains<A: Archive>(
        &self,
        archive: &A,
        since: AttemptId,
        events: &[Transfer],
    ) -> Result<Coverage, ArchiveFault> {
        self.with_pins(archive, since, false, |shards, view| {
            shards.coverage(view, events)
        })
        .unwrap_or(Ok(Coverage::NeedsVotes))
    }

    /// See [`Shards::covers_due`].
    #[must_use]
    pub fn covers_due<A: Archive>(&self, archive: &A, since: AttemptId, due: &Transfer) -> bool {
        self.with_pins(archive, since, false, |shards, view| shards.covers_due(view, due))
            .unwrap_or(true)
    }

    /// The id and result of the command's only due transfer, if it fails because of another shard's account.
    #[must_use]
    pub fn due_failure(
        &self,
        since: AttemptId,
        body: &CommandBody,
    ) -> Option<(TransferId, CreateTransferResult)> {
        let (Some(shards), CommandBody::ApplyScheduled(due)) = (&self.shards, body) else {
            return None;
        };
        let [due] = &due.events[..] else { return None };
        Some((due.id, shards.due_failure(&self.ledger, since, due)?))
    }

    /// Whether these are the first due transfers, apart from some that wait for another shard.
    pub(crate) fn is_selection_of_due(&self, now: TimestampNs, selected: &Events<Transfer>) -> bool {
        let Some(shards) = self.shards.as_ref().filter(|_| self.uses_pins()) else {
            return false;
        };
        let ids: std::collections::BTreeSet<_> = selected.events.iter().map(|it| it.id).collect();
        let is_included = |it: &Transfer| ids.contains(&it.id) || shards.owns(it.credit_account_id.0);
        self.select_due(now, selected.events.len(), is_included) == *selected
    }

    /// The first `limit` due transfers that pass a filter. Takes time linear in those that it skips.
    #[must_use]
    pub fn select_due(
        &self,
        now: TimestampNs,
        limit: usize,
        is_included: impl Fn(&Transfer) -> bool,
    ) -> Events<Transfer> {
        let mut window = limit;
        loop {
            let due = self.ledger.due_transfers(now, window).events;
            let is_complete = due.len() < window;
            let events: Vec<_> = due.into_iter().filter(&is_included).take(limit).collect();
            if is_complete || events.len() == limit {
                let metadata = (0..).zip(&events).filter_map(|(index, it)| {
                    let sealed = self.ledger.scheduled(it.id)?.metadata.clone()?;
                    Some(ledger::EventMetadata { index, sealed })
                });
                return Events {
                    metadata: metadata.collect(),
                    events,
                };
            }
            window *= 4;
        }
    }
}
