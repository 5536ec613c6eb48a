//! Matches an account's outgoing payments with the money that just arrived, first in, first out.

use super::past::{Size, size_of};
use super::rare::HasInitial;
use super::window::{Renumbering, Sequence, Slot, Window, position};
use super::{percent_of, push_bounded};
use crate::settings::PassThrough;

/// An outgoing payment is matched with at most this many incoming payments, the latest ones.
const MAX_OPEN_RECEIPTS: usize = 100;

/// An adaptive rule adds up at most this many forwarded payments, the latest ones.
const MAX_FORWARDED: u32 = 100;

/// How far an account has forwarded its incoming payments.
#[derive(Clone)]
pub(super) struct Forwarding {
    /// Incoming payments before this one are forwarded or too old.
    next_receipt: Sequence,
    /// How much of `next_receipt` has left.
    spent: u128,
    /// The latest forwarded payments, oldest first, each with the outgoing payment that completed it.
    pub completed: Vec<[Sequence; 2]>,
}

impl HasInitial for Forwarding {
    const INITIAL: &'static Self = &Self {
        next_receipt: 0,
        spent: 0,
        completed: Vec::new(),
    };
}

impl Forwarding {
    pub fn renumber(&mut self, renumbering: &Renumbering) {
        if !renumbering.apply(&mut self.next_receipt) {
            self.spent = 0;
        }
        self.completed
            .retain_mut(|pair| pair.iter_mut().all(|it| renumbering.apply(it)));
    }
}

/// Spends the receipts since `start` on the payment `outgoing`, if they cover enough of it. Returns whether
/// some receipts were left out because there were too many. A receipt below `min_receipt` is not recorded as forwarded.
pub(super) fn forward(
    window: &mut Window,
    rule: &PassThrough,
    payer: Slot,
    outgoing: Sequence,
    start: Sequence,
    min_receipt: Size,
) -> bool {
    let account = window.account(payer);
    let (links, state) = (&account.incoming.links, &account.forwarding);
    let first_open = position(links, start.max(state.next_receipt));
    let first = first_open.max(links.len().saturating_sub(MAX_OPEN_RECEIPTS));
    let amount = window.entry(outgoing).amount;

    let (mut unfunded, mut next_receipt, mut spent) = (amount, state.next_receipt, state.spent);
    let mut completed = 0;
    for link in links.range(first..) {
        let received = window.entry(link.sequence).amount;
        let spent_before = if link.sequence == next_receipt { spent } else { 0 };
        let taken = unfunded.min(received - spent_before);
        unfunded -= taken;
        (next_receipt, spent) = (link.sequence, spent_before + taken);
        if spent >= percent_of(received, rule.match_percent) {
            // What remains of the receipt is the account's commission.
            (next_receipt, spent) = (link.sequence + 1, 0);
            completed += 1;
        }
        if unfunded == 0 {
            break;
        }
    }

    if amount - unfunded >= percent_of(amount, rule.match_percent) {
        let receipts = links.range(first..first + completed).map(|it| it.sequence);
        let receipts: Vec<Sequence> = receipts
            .filter(|&it| size_of(window.entry(it).amount) >= min_receipt)
            .collect();
        let state = window.account_mut(payer).forwarding.make_mut();
        (state.next_receipt, state.spent) = (next_receipt, spent);
        for receipt in receipts {
            push_bounded(
                &mut state.completed,
                [receipt, outgoing],
                rule.min_payments.unwrap_or(MAX_FORWARDED),
            );
        }
    }
    first > first_open
}
