//! Previews a chain whose accounts are on several shards, without journaling anything.
//!
//! The ledger's rules run on a scratch ledger with copies of the accounts. Each owner then applies its controls.

use super::AllShards;
use super::own_shard::OwnShard;
use crate::{Clock as _, NotAcrossShards, ReadError};
use controls_state::compliance::Compliance;
use ledger::{
    Account, AccountFlags, AccountId, ActorId, Amount, ArchiveFault, Balances, Candidate, CommandBody,
    Control, Events, Guard, Ledger, NoArchive, Outcome, OverdraftsOnly, TimestampNs, Transfer,
    TransferFlags as Flags, TransferId, TransferReply,
};
use shards::Prefix;
use std::collections::BTreeSet;

impl AllShards {
    pub(super) async fn preview_across(
        &self,
        actor: ActorId,
        chain: Events<Transfer>,
    ) -> Result<(Vec<TransferReply>, Option<Control>), ReadError> {
        let events = &chain.events;
        // The other kinds depend on stored transfers, or on where the request's ids will be.
        let is_supported = |it: &Transfer| {
            (Flags::LINKED | Flags::PENDING | Flags::SCHEDULED).contains(it.flags)
                && it.amount <= shards::AMOUNT_MAX
        };
        if !events.iter().all(is_supported)
            || self
                .any_transfer_used(events.iter().map(|it| it.id).collect())
                .await?
        {
            return Err(NotAcrossShards::Preview.into());
        }
        let ids = events
            .iter()
            .flat_map(|it| [it.debit_account_id, it.credit_account_id]);
        let ids = Vec::from_iter(BTreeSet::from_iter(ids));
        let mut accounts = Vec::new();
        for ids in ids.chunks(ledger::EVENTS_PER_REQUEST_MAX) {
            accounts.extend(
                self.accounts(ids.to_vec())
                    .await?
                    .into_iter()
                    .map(|it| it.account),
            );
        }
        let mut refusals = Vec::new();
        for owner in BTreeSet::from_iter(accounts.iter().map(|it| self.placement.owner(it.id.0))) {
            refusals.extend(self.on(owner).first_refusal(actor, events.clone()).await?);
        }
        let first = refusals
            .into_iter()
            .min_by_key(|(index, control)| (*index, *control != Control::Compliance));
        let controls = self.node.controls();
        let mut guard = RefuseOne {
            refusal: first.and_then(|(index, control)| Some((events.get(index as usize)?.id, control))),
            compliance: controls.compliance(),
        };
        scratch_ledger(self.placement.internal(), &accounts)
            .and_then(|mut it| it.preview_guarded(&NoArchive, &mut guard, self.node.clock().now(), &chain))
            .map_err(|_| ReadError::Unavailable)
    }
}

impl OwnShard<'_> {
    pub(super) async fn first_refusal(
        self,
        actor: ActorId,
        chain: Vec<Transfer>,
    ) -> Result<Option<(u32, Control)>, ReadError> {
        let now = self.node.clock().now();
        self.node
            .inspect(move |state, _| state.first_refusal(now, actor, &chain))
            .await
    }
}

/// A ledger in which the accounts have their flags and totals. Each gets them from an internal account of its own.
fn scratch_ledger(internal: Prefix, originals: &[Account]) -> Result<Ledger, ArchiveFault> {
    let limits = AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS | AccountFlags::CREDITS_MUST_NOT_EXCEED_DEBITS;
    let (mut accounts, mut transfers) = (Events::default(), Events::default());
    for (number, original) in (1..).zip(originals) {
        let Account {
            id,
            ledger,
            code,
            flags,
            balances,
            ..
        } = *original;
        let Balances {
            debits_pending,
            debits_posted,
            credits_pending,
            credits_posted,
        } = balances;
        let other = AccountId(internal.id(number));
        for (id, flags) in [(id, flags & limits), (other, AccountFlags::empty())] {
            accounts.events.push(Account {
                id,
                ledger,
                code,
                flags,
                ..Account::default()
            });
        }
        let mut moves = vec![
            (other, id, credits_posted, Flags::empty()),
            (other, id, credits_pending, Flags::PENDING),
            (id, other, debits_posted, Flags::empty()),
            (id, other, debits_pending, Flags::PENDING),
        ];
        // The side that covers the other one comes first.
        if flags.contains(AccountFlags::CREDITS_MUST_NOT_EXCEED_DEBITS) {
            moves.reverse();
        }
        if flags.contains(AccountFlags::CLOSED) {
            moves.push((id, other, Amount(0), Flags::PENDING | Flags::CLOSING_DEBIT));
        }
        for (debit_account_id, credit_account_id, amount, flags) in moves {
            let id = TransferId(internal.id(transfers.events.len() as u128));
            transfers.events.push(Transfer {
                id,
                debit_account_id,
                credit_account_id,
                amount,
                ledger,
                code,
                flags,
                ..Transfer::default()
            });
        }
    }
    let mut scratch = Ledger::new();
    scratch.follow_rules(ledger::RULES_VERSION);
    for body in [
        CommandBody::CreateAccounts(accounts),
        CommandBody::CreateTransfers(transfers),
    ] {
        let command = ledger::Command {
            actor: ActorId(0),
            body,
        };
        let mut guard = OverdraftsOnly(|_| Amount(u128::MAX));
        scratch.apply_guarded(
            &NoArchive,
            &mut guard,
            TimestampNs(0),
            &command,
            &mut Outcome::default(),
        )?;
    }
    Ok(scratch)
}

/// The guard that refuses at most one transfer.
struct RefuseOne<'a> {
    refusal: Option<(TransferId, Control)>,
    compliance: &'a Compliance,
}

impl Guard for RefuseOne<'_> {
    fn overdraft_limit(&self, account: AccountId) -> Amount {
        Amount(self.compliance.overdraft(account.0).limit)
    }

    fn closed_before(&self) -> TimestampNs {
        TimestampNs(0)
    }

    fn admit(&mut self, candidate: Candidate<'_>) -> Result<(), Control> {
        match self.refusal {
            Some((id, control)) if id == candidate.transfer.id => Err(control),
            _ => Ok(()),
        }
    }

    fn commit(&mut self) {}

    fn roll_back(&mut self) {}
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_scratch_ledger_has_the_flags_and_totals_of_its_accounts() {
        for (flags, totals) in [
            (AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS, [1, 2, 7, 3]),
            (AccountFlags::CREDITS_MUST_NOT_EXCEED_DEBITS, [7, 3, 1, 2]),
            (AccountFlags::CLOSED, [0, u128::MAX, 1, u128::MAX - 1]),
        ] {
            let [debits_pending, debits_posted, credits_pending, credits_posted] = totals.map(Amount);
            let balances = Balances {
                debits_pending,
                debits_posted,
                credits_pending,
                credits_posted,
            };
            let account = Account {
                flags,
                balances,
                ..fixtures::account(1)
            };
            let scratch = scratch_ledger(Prefix::new(1 << 39).unwrap(), &[account]).unwrap();
            let (_, copy) = scratch.account(account.id).unwrap();
            assert_eq!((copy.flags, copy.balances), (flags, balances));
        }
    }
}
