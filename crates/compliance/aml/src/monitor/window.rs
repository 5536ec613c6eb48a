//! The recent payments, in order and by account.
//!
//! Payments are numbered from 1, so a time window is a range of sequence numbers and 0 is outside every
//! window. An account is kept for as long as one of its payments is, and its slot is then reused.

mod eviction;

pub(super) use eviction::Renumbering;

use super::fan::Spokes;
use super::pass_through::Forwarding;
use super::past::{Turnover, size_of};
use super::rare::Rare;
use super::sum::RunningSum;
use crate::{Customers, OutsideParties, Payment, Rule};
use foldhash::HashMap;
use std::collections::{BTreeSet, VecDeque};
use std::hint::black_box;

/// A payment's sequence number.
pub(super) type Sequence = u64;
/// An account's index in the window.
pub(super) type Slot = u32;

/// A retained payment.
pub(super) struct Entry {
    pub id: u128,
    pub amount: u128,
    pub timestamp_ns: u64,
    pub payer: Slot,
    pub payee: Slot,
    /// The ids of the paying and the paid account. A slot may stand for all accounts of a customer.
    accounts: [u128; 2],
}

impl Entry {
    /// The payer and the payee, each with the account that they used.
    pub fn sides(&self) -> [(Slot, u128); 2] {
        [(self.payer, self.accounts[0]), (self.payee, self.accounts[1])]
    }
}

/// A payment as one of its accounts sees it.
#[derive(Clone, Copy)]
pub(super) struct Link {
    pub sequence: Sequence,
    pub counterparty: Slot,
    pub is_counterparty_exempt: bool,
    /// Whether this incoming payment counts toward a crowd.
    pub is_in_crowd: bool,
}

#[derive(Clone, Copy)]
pub(super) enum Direction {
    Incoming,
    Outgoing,
}

/// An account's payments in one direction. Every list is oldest first.
#[derive(Default)]
pub(super) struct Flow {
    /// Every retained payment.
    pub links: VecDeque<Link>,
    pub spokes: Spokes,
    /// The latest payments just under the threshold. Some may have left the window.
    pub near_threshold: Rare<Vec<Sequence>>,
    pub sum: Rare<RunningSum>,
}

/// An exempt account has only an identity: its lists stay empty.
#[derive(Default)]
pub(super) struct Account {
    pub id: u128,
    pub is_exempt: bool,
    pub is_outside: bool,
    /// Whether `id` is one of [`Customers`].
    pub is_owner: bool,
    /// Whether a live monitor has found a cycle with this origin.
    pub has_cycle_case: bool,
    pub ledger: u32,
    latest: Sequence,
    pub turnover: Turnover,
    pub incoming: Flow,
    pub outgoing: Flow,
    pub forwarding: Rare<Forwarding>,
    /// For each rule, the payment that suppresses further alerts until it leaves the rule's window.
    pub reported: Rare<[Sequence; Rule::ALL.len()]>,
}

impl Account {
    /// Whether the account is monitored, and the ledger has all of its payments.
    pub fn is_customer(&self) -> bool {
        !self.is_exempt && !self.is_outside
    }

    pub fn flow_mut(&mut self, direction: Direction) -> &mut Flow {
        match direction {
            Direction::Incoming => &mut self.incoming,
            Direction::Outgoing => &mut self.outgoing,
        }
    }

    /// `start` is the first payment in the rule's window.
    pub fn is_reported(&self, rule: Rule, start: Sequence) -> bool {
        self.reported[rule as usize] >= start
    }
}

pub(super) struct Window {
    entries: VecDeque<Entry>,
    /// The sequence number of `entries[0]`.
    first: Sequence,
    accounts: Vec<Account>,
    /// Never iterated, so the hasher's seed cannot affect an alert.
    slots: HashMap<(u32, u128), Slot>,
    free_slots: Vec<Slot>,
}

impl Window {
    pub fn new() -> Self {
        Self {
            entries: VecDeque::new(),
            first: 1,
            accounts: Vec::new(),
            slots: HashMap::default(),
            free_slots: Vec::new(),
        }
    }

    pub fn payment_count(&self) -> usize {
        self.entries.len()
    }

    pub fn account_count(&self) -> usize {
        self.slots.len()
    }

    /// Every slot is below this number.
    pub fn slot_count(&self) -> usize {
        self.accounts.len()
    }

    pub fn oldest(&self) -> Option<&Entry> {
        self.entries.front()
    }

    /// The payment must still be retained.
    pub fn entry(&self, sequence: Sequence) -> &Entry {
        &self.entries[(sequence - self.first) as usize]
    }

    pub fn account(&self, slot: Slot) -> &Account {
        &self.accounts[slot as usize]
    }

    pub fn account_mut(&mut self, slot: Slot) -> &mut Account {
        &mut self.accounts[slot as usize]
    }

    /// Both accounts list a payment between them, and one may be very busy. Returns the shorter list, and the counterparty
    /// to look for in it.
    pub fn shorter_links(&self, payer: Slot, payee: Slot) -> (&VecDeque<Link>, Slot) {
        let (sent, received) = (
            &self.account(payer).outgoing.links,
            &self.account(payee).incoming.links,
        );
        if sent.len() <= received.len() {
            (sent, payee)
        } else {
            (received, payer)
        }
    }

    /// Returns the first retained payment from `start` on that is not older than `cutoff_ns`. The newest
    /// payment must qualify.
    pub fn advance(&self, start: Sequence, cutoff_ns: u64) -> Sequence {
        let mut start = start.max(self.first);
        while self.entry(start).timestamp_ns < cutoff_ns {
            start += 1;
        }
        start
    }

    /// `parties` are ledgers with ids.
    pub fn prefetch(&self, parties: &[(u32, u128)]) {
        let accounts: Vec<&Account> = parties
            .iter()
            .filter_map(|it| Some(self.account(*self.slots.get(it)?)))
            .collect();
        for account in &accounts {
            let lengths =
                [&account.incoming, &account.outgoing].map(|it| [it.links.len(), it.spokes.0.len()]);
            black_box((
                lengths,
                account.is_exempt,
                account.latest,
                account.turnover.previous_months(Direction::Incoming),
            ));
        }
        for flow in accounts.iter().flat_map(|it| [&it.incoming, &it.outgoing]) {
            black_box((flow.links.back().copied(), flow.spokes.0.first().copied()));
        }
    }

    /// Appends a payment between two different accounts.
    pub fn push(
        &mut self,
        payment: &Payment,
        outside: OutsideParties,
        customers: Customers,
        exempt_accounts: &BTreeSet<u128>,
    ) -> Sequence {
        let sequence = self.first + self.entries.len() as u64;
        let payer = self.slot(
            payment.ledger,
            customers.payer.unwrap_or(payment.payer),
            exempt_accounts,
        );
        let payee = self.slot(
            payment.ledger,
            customers.payee.unwrap_or(payment.payee),
            exempt_accounts,
        );
        self.account_mut(payer).is_outside = outside.payer.is_some();
        self.account_mut(payee).is_outside = outside.payee.is_some();
        self.account_mut(payer).is_owner = customers.payer.is_some();
        self.account_mut(payee).is_owner = customers.payee.is_some();
        for (slot, direction, counterparty) in sides(payer, payee) {
            let link = Link {
                sequence,
                counterparty,
                is_counterparty_exempt: self.account(counterparty).is_exempt,
                is_in_crowd: false,
            };
            let account = self.account_mut(slot);
            account.latest = sequence;
            if !account.is_exempt {
                account
                    .turnover
                    .add(direction, size_of(payment.amount), payment.timestamp_ns);
                let links = &mut account.flow_mut(direction).links;
                if links.capacity() == 0 {
                    links.reserve_exact(1);
                }
                links.push_back(link);
            }
        }
        self.entries.push_back(Entry {
            id: payment.id,
            amount: payment.amount,
            timestamp_ns: payment.timestamp_ns,
            payer,
            payee,
            accounts: [payment.payer, payment.payee],
        });
        sequence
    }

    /// Forgets the oldest payment, and each of its accounts that has no later one.
    pub fn pop(&mut self) {
        let Some(entry) = self.entries.pop_front() else {
            return;
        };
        for (slot, direction, _) in sides(entry.payer, entry.payee) {
            let account = &mut self.accounts[slot as usize];
            if account.latest == self.first {
                self.slots.remove(&(account.ledger, account.id));
                *account = Account::default();
                self.free_slots.push(slot);
            } else {
                let flow = account.flow_mut(direction);
                flow.links.pop_front();
                release_spare(&mut flow.links);
                if let Some(sum) = flow.sum.get_mut() {
                    sum.forget_before(self.first + 1);
                }
            }
        }
        self.first += 1;
    }

    fn slot(&mut self, ledger: u32, id: u128, exempt_accounts: &BTreeSet<u128>) -> Slot {
        *self.slots.entry((ledger, id)).or_insert_with(|| {
            let slot = self.free_slots.pop().unwrap_or_else(|| {
                self.accounts.push(Account::default());
                (self.accounts.len() - 1) as Slot
            });
            let account = &mut self.accounts[slot as usize];
            account.id = id;
            account.ledger = ledger;
            account.is_exempt = exempt_accounts.contains(&id);
            slot
        })
    }
}

/// Without this, every account that was once busy would keep its peak allocation.
pub(super) fn release_spare<T>(items: &mut VecDeque<T>) {
    if items.capacity() > 4 * items.len().max(2) {
        items.shrink_to(2 * items.len());
    }
}

/// Each party of a payment, with the payment's direction and the counterparty.
pub(super) fn sides(payer: Slot, payee: Slot) -> [(Slot, Direction, Slot); 2] {
    [
        (payer, Direction::Outgoing, payee),
        (payee, Direction::Incoming, payer),
    ]
}

/// The index of the first link whose sequence number is at least `sequence`. Recent links are the usual
/// target, so the search starts at the end and doubles its stride.
pub(super) fn position(links: &VecDeque<Link>, sequence: Sequence) -> usize {
    if links.front().is_none_or(|link| link.sequence >= sequence) {
        return 0;
    }
    let (mut high, mut stride) = (links.len(), 1);
    let mut low = high - 1;
    while links[low].sequence >= sequence {
        high = low;
        low = low.saturating_sub(stride);
        stride *= 2;
    }
    while high - low > 1 {
        let middle = low.midpoint(high);
        if links[middle].sequence >= sequence {
            high = middle;
        } else {
            low = middle;
        }
    }
    high
}
