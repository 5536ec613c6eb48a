//! Pins, which let a home shard book transfers on other shards' accounts as an ordinary ledger command.
//!
//! The owner of a pinned account keeps it open and far from an overflow, so it can book whatever the home has booked
//! on a side without limits. Only the home ends a pin, and its channel delivers every booking before that.

use crate::codec::struct_codec;
use crate::coordinator::Finishing;
use crate::machine::Step;
use crate::message::{Leg, Message, Share};
use crate::routing::{is_portable, named_ids, resolves_hold};
use crate::{AMOUNT_MAX, Answer, AttemptId, Fault, ShardId, Shards, VOTE_TIMEOUT_NS, accounts_of};
use ledger::{
    AccountFlags, AccountId, ActorId, Balances, Ledger, LedgerId, Outcome, RowKind, TimestampNs, Transfer,
    TransferFlags as Flags, TransferId,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// An account below this total can take more than 2^47 transfers of [`AMOUNT_MAX`].
const TOTAL_MAX: u128 = 1 << 120;

/// An account as its owner found it when it was asked for a pin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Grant {
    pub(crate) ledger: LedgerId,
    pub(crate) flags: AccountFlags,
    pub(crate) is_near_overflow: bool,
    pub(crate) restrictions: crate::Restrictions,
}
struct_codec! { Grant { ledger, flags, is_near_overflow, restrictions } }

impl Grant {
    pub(crate) fn is_pinned(&self) -> bool {
        !self.flags.contains(AccountFlags::CLOSED) && !self.is_near_overflow
    }
}

/// An owner's answer. `None` is an account that does not exist. Ids that the shard does not own are left out.
pub(crate) type Grants = Arc<BTreeMap<AccountId, Option<Grant>>>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Pins {
    /// As a home: each peer's answer, once it has arrived.
    pub(crate) requested: BTreeMap<AttemptId, BTreeMap<ShardId, Option<Grants>>>,
    /// As an owner, by home.
    pub(crate) granted: BTreeMap<(ShardId, AttemptId), Grants>,
}
struct_codec! { Pins { requested, granted } }

impl Pins {
    pub(crate) fn is_empty(&self) -> bool {
        self.requested.is_empty() && self.granted.is_empty()
    }

    /// The pins on one of this shard's accounts, each with its home.
    pub(crate) fn on(&self, account: AccountId) -> impl Iterator<Item = (ShardId, Grant)> {
        self.granted.iter().filter_map(move |((home, _), grants)| {
            let grant = (*grants.get(&account)?)?;
            grant.is_pinned().then_some((*home, grant))
        })
    }

    /// Whether one command with these transfers could bring a pinned account near an overflow.
    pub(crate) fn could_overflow(&self, ledger: &Ledger, events: &[Transfer]) -> bool {
        let large = || events.iter().filter(|it| is_large(it));
        let is_small = |id| {
            ledger
                .account(id)
                .is_none_or(|(_, it)| greater_total(&it.balances) <= AMOUNT_MAX.0)
        };
        // A sweep names a large amount, but moves no more than its account has.
        let is_sweep = |it: &Transfer| {
            it.flags.contains(Flags::BALANCING_DEBIT) && is_small(it.debit_account_id)
                || it.flags.contains(Flags::BALANCING_CREDIT) && is_small(it.credit_account_id)
        };
        !self.granted.is_empty()
            && large().any(|it| self.has(it.debit_account_id) || self.has(it.credit_account_id))
            && !large().all(is_sweep)
    }

    pub(crate) fn has(&self, account: AccountId) -> bool {
        self.on(account).next().is_some()
    }
}

fn is_large(event: &Transfer) -> bool {
    event.amount > AMOUNT_MAX && !resolves_hold(event)
}

fn greater_total(totals: &Balances) -> u128 {
    let debits = totals.debits_pending.0 + totals.debits_posted.0;
    debits.max(totals.credits_pending.0 + totals.credits_posted.0)
}

/// Whether other shards' pins can make a command with this event busy. That may depend on its other events.
#[must_use]
pub fn may_wait_for_pins(event: &Transfer) -> bool {
    is_large(event)
        || event
            .flags
            .intersects(Flags::CLOSING_DEBIT | Flags::CLOSING_CREDIT)
}

impl Shards {
    /// The [`crate::Command::Pin`]s of this shard that have not ended.
    pub fn requested_pins(&self) -> impl Iterator<Item = AttemptId> {
        self.request_pins.requested.keys().copied()
    }

    /// When each pin that other shards hold here was requested, and how many accounts it names.
    pub fn granted_pins(&self) -> impl Iterator<Item = (TimestampNs, usize)> {
        let granted = self.request_pins.granted.iter();
        granted.map(|((_, attempt), grants)| (attempt.0, grants.len()))
    }

    /// Whether a pin is still requested, and `peer` has not answered it.
    #[must_use]
    pub fn awaits_pin(&self, attempt: AttemptId, peer: ShardId) -> bool {
        let answers = self.request_pins.requested.get(&attempt);
        answers.is_some_and(|it| matches!(it.get(&peer), Some(None)))
    }

    /// Whether a peer may send these legs.
    pub(crate) fn expects_booking(&self, home: ShardId, share: &Share) -> bool {
        let of_home = self
            .request_pins
            .granted
            .range((home, AttemptId::MIN)..=(home, AttemptId::MAX));
        let is_pinned = |id: &AccountId| {
            let mut grants = of_home.clone().filter_map(|(_, grants)| *grants.get(id)?);
            grants.any(|it| it.is_pinned())
        };
        share.accounts.iter().all(is_pinned) && share.legs.iter().all(|leg| is_portable(&leg.transfer))
    }

    /// Sends the peers their legs of a ledger command, and claims the ids of those chains until they are booked.
    pub(crate) fn send_booked(&mut self, ledger: &Ledger, outcome: &Outcome) {
        let mut legs_by_peer = BTreeMap::<ShardId, Vec<Leg>>::new();
        let mut claims = Vec::new();
        let mut next_row = 0;
        for chain in outcome
            .rows
            .split_inclusive(|row| !row.transfer.flags.contains(Flags::LINKED))
        {
            let booked = (next_row..)
                .zip(chain)
                .filter(|(_, row)| row.kind == RowKind::Applied);
            next_row += chain.len() as u32;
            let mut crosses = false;
            for (number, row) in booked.clone() {
                for account in [row.transfer.debit_account_id, row.transfer.credit_account_id] {
                    let Some(peer) = self.peer_of(account) else {
                        continue;
                    };
                    crosses = true;
                    let legs = legs_by_peer.entry(peer).or_default();
                    if legs.last().is_none_or(|leg| leg.transfer.id != row.transfer.id) {
                        legs.push(leg_of(outcome, number));
                    }
                }
            }
            if crosses {
                let ids = booked.flat_map(|(_, row)| named_ids(std::slice::from_ref(&row.transfer)));
                claims.extend(ids.map(TransferId));
                for last in legs_by_peer.values_mut().filter_map(|it| it.last_mut()) {
                    last.transfer.flags.remove(Flags::LINKED);
                }
            }
        }
        if legs_by_peer.is_empty() {
            return;
        }
        let attempt = AttemptId(outcome.timestamp);
        self.claims.extend(&claims);
        let finishing = Finishing {
            claims: claims.into_iter().collect(),
            waiting: legs_by_peer.keys().copied().collect(),
            answer: Answer::Applied(Vec::new()),
        };
        self.finishing.insert(attempt, finishing);
        for (peer, legs) in legs_by_peer {
            let accounts = legs.iter().flat_map(|leg| accounts_of(&leg.transfer));
            let share = Share {
                actor: ActorId::default(),
                accounts: accounts.filter(|id| self.peer_of(*id) == Some(peer)).collect(),
                legs,
            };
            self.send(ledger, peer, Message::Apply { attempt, share });
        }
    }
}

/// A booked row as a plain event: the home has already scheduled, balanced and closed.
fn leg_of(outcome: &Outcome, row: u32) -> Leg {
    let transfer = outcome.rows[row as usize].transfer;
    let kept = Flags::LINKED | Flags::PENDING | Flags::POST_PENDING_TRANSFER | Flags::VOID_PENDING_TRANSFER;
    let metadata = outcome
        .row_metadata
        .binary_search_by_key(&row, |(index, _)| *index);
    Leg {
        index: (transfer.timestamp.0 - outcome.timestamp.0) as u32,
        transfer: Transfer {
            flags: transfer.flags & kept,
            timestamp: TimestampNs(0),
            ..transfer
        },
        metadata: metadata.ok().map(|at| outcome.row_metadata[at].1.clone()),
    }
}

impl Step<'_> {
    pub(crate) fn request_pins(&mut self, accounts: &BTreeSet<AccountId>) {
        let attempt = AttemptId(self.timestamp());
        let mut by_peer = BTreeMap::<ShardId, Vec<AccountId>>::new();
        for account in accounts {
            if let Some(peer) = self.state.peer_of(*account) {
                by_peer.entry(peer).or_default().push(*account);
            }
        }
        let answers = by_peer.keys().map(|peer| (*peer, None)).collect();
        self.state.request_pins.requested.insert(attempt, answers);
        for (peer, accounts) in by_peer {
            let accounts = accounts.into_iter().collect();
            self.send(peer, Message::Pin { attempt, accounts });
        }
    }

    pub(crate) fn grant_pins(&mut self, home: ShardId, attempt: AttemptId, accounts: &BTreeSet<AccountId>) {
        let grant = |id: AccountId| {
            let (_, account) = self.ledger.account(id)?;
            Some(Grant {
                ledger: account.ledger,
                flags: account.flags,
                is_near_overflow: greater_total(&account.balances) >= TOTAL_MAX,
                restrictions: self.controls.restrictions(id, account.ledger),
            })
        };
        let owned = accounts.iter().filter(|id| self.state.owns(id.0));
        let grants: Grants = Arc::new(owned.map(|id| (*id, grant(*id))).collect());
        self.state
            .request_pins
            .granted
            .insert((home, attempt), grants.clone());
        self.send(home, Message::Pinned { attempt, grants });
    }

    pub(crate) fn accept_grants(
        &mut self,
        peer: ShardId,
        attempt: AttemptId,
        grants: &Grants,
    ) -> Result<(), Fault> {
        let answers = self.state.request_pins.requested.get_mut(&attempt);
        let Some(answer) = answers.and_then(|it| it.get_mut(&peer)) else {
            return Ok(());
        };
        *answer = Some(grants.clone());
        let existing = grants
            .iter()
            .filter_map(|(id, grant)| Some((*id, grant.as_ref()?.ledger)));
        let mirrors: Vec<_> = existing
            .filter(|(id, _)| self.state.peer_of(*id) == Some(peer))
            .collect();
        self.open_accounts(mirrors, AccountFlags::empty())
    }

    pub(crate) fn end_pins(&mut self, attempt: AttemptId) {
        let answers = self.state.request_pins.requested.remove(&attempt);
        for peer in answers.unwrap_or_default().into_keys() {
            self.send(peer, Message::Unpin(attempt));
        }
    }

    pub(crate) fn end_overdue_pins(&mut self) {
        let is_overdue = |it: &AttemptId| it.0.0.saturating_add(VOTE_TIMEOUT_NS) <= self.timestamp().0;
        let overdue: Vec<_> = self.state.requested_pins().take_while(is_overdue).collect();
        for attempt in overdue {
            self.end_pins(attempt);
        }
    }
}
