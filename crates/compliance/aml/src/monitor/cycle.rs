//! Searches for a cycle that the newest payment closes.
//!
//! The newest payment's payee is the origin. The search walks backward in time from the payer along incoming
//! payments, and looks for an earlier payment from the origin. It tries shorter cycles first, and newer
//! payments first. Every payment that it examines costs one step of a fixed budget.

use super::past::{Size, size_of};
use super::percent_of;
use super::window::{Link, Sequence, Slot, Window, position};
use crate::Rule;
use crate::settings::Cycle;
use std::collections::VecDeque;
use std::collections::vec_deque::Iter;

/// The most payments between two members that count toward a cycle's total.
const MAX_ROUNDS: usize = 25;

/// The search used up its steps before it could rule out a cycle.
pub(super) struct Truncated;

/// Buffers that are reused between searches.
#[derive(Default)]
pub(super) struct CycleFinder {
    /// For each slot, the last search whose origin had paid that account.
    marks: Vec<Sequence>,
    /// The payments of the candidate cycle, newest first, each with its payer.
    path: Vec<(Sequence, Slot)>,
}

impl CycleFinder {
    /// Returns the payments of a cycle since `start` that has a member which is not yet reported, or whose origin
    /// has a case. There is none unless the closing hop has carried the `required` total.
    pub fn find(
        &mut self,
        window: &Window,
        rule: &Cycle,
        required: Option<Size>,
        closing: Sequence,
        start: Sequence,
    ) -> Result<Option<Vec<Sequence>>, Truncated> {
        let entry = window.entry(closing);
        let first_hops = between(&window.account(entry.payee).outgoing.links, start, closing);
        if first_hops.len() == 0 || window.account(entry.payer).incoming.links.is_empty() {
            return Ok(None);
        }
        if required.is_some_and(|it| carry(window, rule, closing, start, it, |_| ()).is_none()) {
            return Ok(None);
        }
        self.path.clear();
        self.path.push((closing, entry.payer));
        self.marks.resize(window.slot_count(), 0);
        let mut search = Search {
            finder: self,
            window,
            rule,
            start,
            closing,
            origin: entry.payee,
            amount: entry.amount,
            first_hops,
            has_marks: false,
            steps_left: rule.max_search_steps as usize,
        };
        for length in rule.min_length..=rule.max_length {
            if length > 2 {
                search.mark_first_hops();
            }
            if search.extend(entry.payer, closing, length - 1)? {
                return Ok(Some(self.path.iter().map(|&(sequence, _)| sequence).collect()));
            }
        }
        Ok(None)
    }
}

/// Returns the payments since `start` that carried at least `required` over each hop of a cycle, oldest first, or `None` if
/// some hop carried less. `hops` is newest first. Adding up the rounds finds money that goes round in portions.
pub(super) fn rounds(
    window: &Window,
    rule: &Cycle,
    hops: &[Sequence],
    mut start: Sequence,
    required: Size,
) -> Option<Vec<Sequence>> {
    let mut payments = Vec::new();
    for (index, &hop) in hops.iter().rev().enumerate() {
        let oldest = carry(window, rule, hop, start, required, |it| payments.push(it))?;
        // Money cannot go on before it has left the origin.
        if index == 0 {
            start = oldest;
        }
    }
    payments.sort_unstable();
    Some(payments)
}

/// Visits `hop` and the earlier payments between its parties until they reach `required`, and returns the last one visited.
fn carry(
    window: &Window,
    rule: &Cycle,
    hop: Sequence,
    start: Sequence,
    required: Size,
    mut visit: impl FnMut(Sequence),
) -> Option<Sequence> {
    let entry = window.entry(hop);
    let (links, counterparty) = window.shorter_links(entry.payer, entry.payee);
    let (mut carried, mut rounds) = (0.0, 0);
    for link in between(links, start, hop + 1)
        .rev()
        .take(rule.max_search_steps as usize)
    {
        if link.counterparty == counterparty && rounds < MAX_ROUNDS {
            visit(link.sequence);
            rounds += 1;
            carried += size_of(window.entry(link.sequence).amount);
            if carried >= required {
                return Some(link.sequence);
            }
        }
    }
    None
}

struct Search<'a> {
    finder: &'a mut CycleFinder,
    window: &'a Window,
    rule: &'a Cycle,
    start: Sequence,
    closing: Sequence,
    origin: Slot,
    amount: u128,
    /// The origin's outgoing payments.
    first_hops: Iter<'a, Link>,
    has_marks: bool,
    steps_left: usize,
}

impl Search<'_> {
    /// Marks the accounts that the origin paid, so that the others can be skipped without being loaded. A busy
    /// origin would use up the budget here, so it gets no marks.
    fn mark_first_hops(&mut self) {
        if !self.has_marks && self.first_hops.len() <= self.steps_left / 2 {
            self.steps_left -= self.first_hops.len();
            for link in self.first_hops.clone() {
                self.finder.marks[link.counterparty as usize] = self.closing;
            }
            self.has_marks = true;
        }
    }

    /// Extends the path with `hops` payments that lead from the origin to `account` and precede `before`.
    fn extend(&mut self, account: Slot, before: Sequence, hops: u32) -> Result<bool, Truncated> {
        if hops == 1 {
            return self.close(account, before);
        }
        let window = self.window;
        for link in between(&window.account(account).incoming.links, self.start, before).rev() {
            self.step()?;
            let payer = link.counterparty;
            if hops == 2 && self.has_marks && self.finder.marks[payer as usize] != self.closing {
                continue;
            }
            let is_visited = payer == self.origin || self.finder.path.iter().any(|&(_, slot)| slot == payer);
            if is_visited || link.is_counterparty_exempt || !self.has_similar_amount(link) {
                continue;
            }
            self.finder.path.push((link.sequence, payer));
            if self.extend(payer, link.sequence, hops - 1)? {
                return Ok(true);
            }
            self.finder.path.pop();
        }
        Ok(false)
    }

    /// Completes the path with a payment from the origin to `account`.
    fn close(&mut self, account: Slot, before: Sequence) -> Result<bool, Truncated> {
        let window = self.window;
        let is_reported = |slot| window.account(slot).is_reported(Rule::Cycle, self.start);
        if !window.account(self.origin).has_cycle_case
            && is_reported(self.origin)
            && self.finder.path.iter().all(|&(_, slot)| is_reported(slot))
        {
            return Ok(false);
        }
        let (links, counterparty) = window.shorter_links(self.origin, account);
        for link in between(links, self.start, before).rev() {
            self.step()?;
            if link.counterparty == counterparty && self.has_similar_amount(link) {
                self.finder.path.push((link.sequence, self.origin));
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn has_similar_amount(&self, link: &Link) -> bool {
        let amount = self.window.entry(link.sequence).amount;
        amount.min(self.amount) >= percent_of(amount.max(self.amount), self.rule.match_percent)
    }

    fn step(&mut self) -> Result<(), Truncated> {
        self.steps_left = self.steps_left.checked_sub(1).ok_or(Truncated)?;
        Ok(())
    }
}

fn between(links: &VecDeque<Link>, start: Sequence, before: Sequence) -> Iter<'_, Link> {
    links.range(position(links, start)..position(links, before))
}
