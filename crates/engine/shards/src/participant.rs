//! The participant: a shard that owns an account of another shard's chain.
//!
//! A vote without an objection is the promise to book the legs, whenever the decision arrives. Three things keep it:
//! reservations hold the funds and the room below an overflow, pins keep the accounts open, and booking skips the
//! controls. Only the coordinator ever resolves the copy of a hold.

use crate::books::{INTERNAL_CODE, objection_of, without_metadata};
use crate::codec::struct_codec;
use crate::controls::ParticipantGuard;
use crate::machine::Step;
use crate::message::{LegTotals, Message, Objection, Share, Vote};
use crate::routing::resolves_hold;
use crate::{AttemptId, Fault, ShardId, Shards, accounts_of};
use ledger::{
    Account, AccountFlags, AccountId, Amount, Balances, EventMetadata, Events, LedgerId, TimestampNs,
    Transfer, TransferFlags, TransferId, TransferReply,
};
use std::collections::BTreeMap;

/// Legs that this shard has promised to book.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Prepared {
    pub(crate) share: Share,
    /// When the controls admitted the first leg. Each further leg is one nanosecond later.
    pub(crate) admitted_at: TimestampNs,
    reservations: Vec<TransferId>,
}
struct_codec! { Prepared { share, admitted_at, reservations } }

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Side {
    Debit,
    Credit,
}

/// How much more one side of an account can take, pending or posted, before its limit or an overflow stops it.
fn headroom(flags: AccountFlags, overdraft: Amount, balances: &Balances, side: Side) -> u128 {
    let (pending, posted, limit, cover) = match side {
        Side::Debit => (
            balances.debits_pending,
            balances.debits_posted,
            AccountFlags::DEBITS_MUST_NOT_EXCEED_CREDITS,
            Amount(balances.credits_posted.0.saturating_add(overdraft.0)),
        ),
        Side::Credit => (
            balances.credits_pending,
            balances.credits_posted,
            AccountFlags::CREDITS_MUST_NOT_EXCEED_DEBITS,
            balances.debits_posted,
        ),
    };
    let ceiling = if flags.contains(limit) { cover.0 } else { u128::MAX };
    ceiling - pending.0 - posted.0
}

impl Shards {
    pub(crate) fn pin(&mut self, share: &Share) {
        for account in &share.accounts {
            *self.pins.entry(*account).or_default() += 1;
        }
    }

    fn unpin(&mut self, share: &Share) {
        for account in &share.accounts {
            if let Some(count @ 2..) = self.pins.remove(account) {
                self.pins.insert(*account, count - 1);
            }
        }
    }
}

impl Step<'_> {
    pub(crate) fn prepare(&mut self, peer: ShardId, attempt: AttemptId, share: &Share) -> Result<(), Fault> {
        let mut vote = Vote {
            accounts: BTreeMap::new(),
            objection: Some(Objection::BUSY),
        };
        if share.accounts.iter().all(|account| self.state.owns(account.0)) {
            let accounts = share.accounts.iter().filter_map(|id| self.ledger.account(*id));
            vote.accounts = accounts.map(|(_, it)| (it.id, it.ledger)).collect();
            let transit = |ledger: &LedgerId| (self.transit_account(*ledger), *ledger);
            let transit_accounts: Vec<_> = vote.accounts.values().map(transit).collect();
            self.open_accounts(transit_accounts, AccountFlags::empty())?;
            vote.objection = self.promise(peer, attempt, share)?;
        }
        self.send(peer, Message::Vote { attempt, vote });
        Ok(())
    }

    /// Previews the legs under the ledger's rules and the controls. If they pass, reserves what they need.
    fn promise(
        &mut self,
        peer: ShardId,
        attempt: AttemptId,
        share: &Share,
    ) -> Result<Option<Objection>, Fault> {
        let admitted_at = TimestampNs(self.ledger.last_timestamp().0 + 1);
        let legs = self.with_stand_ins(share);
        let mut guard = ParticipantGuard {
            controls: self.controls,
            actor: share.actor,
            owns: &|account| share.accounts.contains(&account),
            legs: share.legs.iter(),
        };
        let (replies, refused_by) =
            self.ledger
                .preview_guarded(&self.archive, &mut guard, admitted_at, &legs)?;
        if let Some(Objection { index, cause }) = objection_of(&replies, refused_by) {
            self.controls.roll_back();
            return Ok(Some(Objection {
                index: share.legs[index as usize].index,
                cause: cause.on_participant(),
            }));
        }
        self.controls.commit();
        let prepared = Prepared {
            share: share.clone(),
            admitted_at,
            reservations: self.reserve(share, &replies)?,
        };
        self.state.pin(share);
        self.state.prepared.insert((peer, attempt), prepared);
        Ok(None)
    }

    /// The legs, with the transit account in place of other shards' accounts, which may not exist.
    fn with_stand_ins(&self, share: &Share) -> Events<Transfer> {
        let mut legs = copies(share);
        for leg in &mut legs.events {
            let (inherits, transit) = (resolves_hold(leg), self.transit_account(leg.ledger));
            for account in [&mut leg.debit_account_id, &mut leg.credit_account_id] {
                if inherits {
                    *account = AccountId(0);
                } else if !share.accounts.contains(account) {
                    *account = transit;
                }
            }
        }
        legs
    }

    /// For each side of each account, reserves the most headroom that the previewed legs use at any point.
    fn reserve(&mut self, share: &Share, replies: &[TransferReply]) -> Result<Vec<TransferId>, Fault> {
        let mut needs = BTreeMap::<(AccountId, LedgerId, Side), u128>::new();
        for (leg, reply) in share.legs.iter().zip(replies) {
            for (id, side, after) in [
                (leg.transfer.debit_account_id, Side::Debit, &reply.debit),
                (leg.transfer.credit_account_id, Side::Credit, &reply.credit),
            ] {
                let Some(account) = self.own_account(share, id) else {
                    continue;
                };
                let overdraft = self.controls.highest_overdraft(id);
                let before = headroom(account.flags, overdraft, &account.balances, side);
                let used = before.saturating_sub(headroom(account.flags, overdraft, after, side));
                let need = needs.entry((id, account.ledger, side)).or_default();
                *need = used.max(*need);
            }
        }
        let mut reservations = Vec::new();
        for ((account, ledger, side), amount) in needs.into_iter().filter(|(_, amount)| *amount > 0) {
            let (debit_account_id, credit_account_id) = match side {
                Side::Debit => (account, self.transit_account(ledger)),
                Side::Credit => (self.transit_account(ledger), account),
            };
            reservations.push(Transfer {
                id: self.next_internal_id(),
                debit_account_id,
                credit_account_id,
                amount: Amount(amount),
                ledger,
                code: INTERNAL_CODE,
                flags: TransferFlags::PENDING,
                ..Transfer::default()
            });
        }
        let ids = reservations.iter().map(|reservation| reservation.id).collect();
        self.book(without_metadata(reservations))?;
        Ok(ids)
    }

    fn own_account(&self, share: &Share, id: AccountId) -> Option<&Account> {
        let (_, account) = self.ledger.account(id)?;
        share.accounts.contains(&id).then_some(account)
    }

    /// Ends a promise, if there is one, and voids its reservations.
    fn take_prepared(&mut self, peer: ShardId, attempt: AttemptId) -> Result<Option<Prepared>, Fault> {
        let prepared = self.state.prepared.remove(&(peer, attempt));
        if let Some(prepared) = &prepared {
            self.state.unpin(&prepared.share);
            self.void(&prepared.reservations)?;
        }
        Ok(prepared)
    }

    pub(crate) fn book_prepared(&mut self, peer: ShardId, attempt: AttemptId) -> Result<(), Fault> {
        let prepared = self.take_prepared(peer, attempt)?;
        let share = prepared.expect("the commit has passed the check").share;
        self.book_share(peer, attempt, &share)
    }

    /// Books the legs that their home has booked.
    pub(crate) fn book_share(
        &mut self,
        peer: ShardId,
        attempt: AttemptId,
        share: &Share,
    ) -> Result<(), Fault> {
        // The commit proves that both accounts of every leg exist, in the leg's ledger.
        let new_legs = share.legs.iter().filter(|leg| !resolves_hold(&leg.transfer));
        let accounts =
            new_legs.flat_map(|leg| accounts_of(&leg.transfer).map(|id| (id, leg.transfer.ledger)));
        let mirrors: Vec<_> = accounts.filter(|(id, _)| !self.state.owns(id.0)).collect();
        self.open_accounts(mirrors, AccountFlags::empty())?;
        let replies = self.book(copies(share))?;
        let listed: foldhash::HashSet<_> = share.accounts.iter().collect();
        let own = |account, totals| listed.contains(&account).then_some(totals);
        let totals = share.legs.iter().zip(replies).map(|(leg, reply)| LegTotals {
            index: leg.index,
            debit: own(leg.transfer.debit_account_id, reply.debit),
            credit: own(leg.transfer.credit_account_id, reply.credit),
        });
        let totals = totals.collect();
        self.send(peer, Message::Finished { attempt, totals });
        Ok(())
    }

    pub(crate) fn release_prepared(&mut self, peer: ShardId, attempt: AttemptId) -> Result<(), Fault> {
        if let Some(Prepared {
            share, admitted_at, ..
        }) = self.take_prepared(peer, attempt)?
        {
            for (time, leg) in (admitted_at.0..).zip(&share.legs) {
                let debit = leg.transfer.debit_account_id;
                if share.accounts.contains(&debit)
                    && !resolves_hold(&leg.transfer)
                    && let Some((number, _)) = self.ledger.account(debit)
                {
                    self.controls.release(&leg.transfer, number, TimestampNs(time));
                }
            }
        }
        let totals = Vec::new();
        self.send(peer, Message::Finished { attempt, totals });
        Ok(())
    }
}

/// The legs as a participant stores them: a closed chain, whose holds expire only when their home shard says so.
fn copies(share: &Share) -> Events<Transfer> {
    let mut copies = without_metadata(Vec::with_capacity(share.legs.len()));
    for (index, leg) in (0..).zip(&share.legs) {
        copies.events.push(Transfer {
            timeout: 0,
            ..leg.transfer
        });
        let metadata = leg.metadata.clone();
        copies
            .metadata
            .extend(metadata.map(|sealed| EventMetadata { index, sealed }));
    }
    if let Some(last) = copies.events.last_mut() {
        last.flags.remove(TransferFlags::LINKED);
    }
    copies
}
