//! The running sum of an account's payments in one direction.

use super::rare::HasInitial;
use super::window::{Renumbering, Sequence, release_spare};
use std::collections::VecDeque;

const MAX_EVIDENCE: usize = 200;

/// Holds no more of the latest payments than it takes to reach the threshold.
#[derive(Clone)]
pub(super) struct RunningSum {
    amounts: VecDeque<(Sequence, u128)>,
    pub total: u128,
}

impl HasInitial for RunningSum {
    const INITIAL: &'static Self = &Self {
        amounts: VecDeque::new(),
        total: 0,
    };
}

impl RunningSum {
    /// Returns whether the threshold is reached. It must be below 2^126, so that the total cannot overflow.
    pub fn add(&mut self, sequence: Sequence, amount: u128, threshold: u128) -> bool {
        let amount = amount.min(threshold);
        self.amounts.push_back((sequence, amount));
        self.total += amount;
        while self.total - self.amounts[0].1 >= threshold {
            self.forget_before(self.first() + 1);
        }
        self.total >= threshold
    }

    pub fn forget_before(&mut self, start: Sequence) {
        while let Some(&(sequence, amount)) = self.amounts.front()
            && sequence < start
        {
            self.total -= amount;
            self.amounts.pop_front();
        }
        release_spare(&mut self.amounts);
    }

    /// The sum must not be empty.
    pub fn first(&self) -> Sequence {
        self.amounts[0].0
    }

    /// The payments that an alert cites, oldest first. No amount exceeds the threshold.
    pub fn latest(&self) -> impl Iterator<Item = (Sequence, u128)> {
        let skipped = self.amounts.len().saturating_sub(MAX_EVIDENCE);
        self.amounts.range(skipped..).copied()
    }

    pub fn renumber(&mut self, renumbering: &Renumbering) {
        self.amounts
            .retain_mut(|(sequence, _)| renumbering.apply(sequence));
        self.total = self.amounts.iter().map(|(_, amount)| amount).sum();
        release_spare(&mut self.amounts);
    }
}
