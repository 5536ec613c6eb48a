//! What each unfinished transfer has added to the counters of the limits, so that exactly that can be given back.
//!
//! A transfer is unfinished while it is held, scheduled, or prepared for another shard.

use super::limits::{Counter, Owner};

/// A transfer has at most two charges: one for its sender, and one for its debit account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ChargeKey {
    pub(super) transfer: u128,
    pub(super) is_user: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Charge {
    pub(super) owner: Owner,
    /// The hour and the day that were charged, and what the transfer added to each.
    pub(super) added: Counter,
}

impl Charge {
    /// The difference between two values of a counter in the same windows.
    pub(super) fn between(owner: Owner, before: Counter, after: Counter) -> Self {
        let added = Counter {
            hourly_count: after.hourly_count - before.hourly_count,
            hourly_amount: after.hourly_amount - before.hourly_amount,
            daily_count: after.daily_count - before.daily_count,
            daily_amount: after.daily_amount - before.daily_amount,
            ..after
        };
        Self { owner, added }
    }

    pub(super) fn key(&self, transfer: u128) -> ChargeKey {
        ChargeKey {
            transfer,
            is_user: matches!(self.owner, Owner::User { .. }),
        }
    }

    /// The charge of a renewal that keeps `rest` of this hold. It stays in the hold's windows, and is no further transfer.
    pub(super) fn kept(&self, rest: u128) -> Self {
        let added = Counter {
            hourly_amount: self.added.hourly_amount.min(rest),
            daily_amount: self.added.daily_amount.min(rest),
            ..self.unused(0)
        };
        Self { added, ..*self }
    }

    /// What is given back when the transfer ends after moving `moved`. The transfer itself stays counted.
    pub(super) fn unused(&self, moved: u128) -> Counter {
        Counter {
            hourly_count: 0,
            hourly_amount: self.added.hourly_amount.saturating_sub(moved),
            daily_count: 0,
            daily_amount: self.added.daily_amount.saturating_sub(moved),
            ..self.added
        }
    }
}

impl Counter {
    /// The counter with the amounts of `part`, in those windows of `part` that it still counts.
    pub(super) fn with_amounts(mut self, part: Self) -> Self {
        if self.hour == part.hour {
            self.hourly_amount = self.hourly_amount.saturating_add(part.hourly_amount);
        }
        if self.day_end == part.day_end {
            self.daily_amount = self.daily_amount.saturating_add(part.daily_amount);
        }
        self
    }

    /// The counter without `part`, in those windows of `part` that it still counts.
    pub(super) fn without(mut self, part: Self) -> Self {
        // A sum that has saturated is unknown, so nothing can be subtracted from it.
        let subtract = |sum: u128, amount: u128| match sum {
            u128::MAX => sum,
            _ => sum.saturating_sub(amount),
        };
        if self.hour == part.hour {
            self.hourly_count = self.hourly_count.saturating_sub(part.hourly_count);
            self.hourly_amount = subtract(self.hourly_amount, part.hourly_amount);
        }
        if self.day_end == part.day_end {
            self.daily_count = self.daily_count.saturating_sub(part.daily_count);
            self.daily_amount = subtract(self.daily_amount, part.daily_amount);
        }
        // A snapshot omits a counter without transfers, so it must hold nothing else.
        if self.is_empty() { Self::default() } else { self }
    }
}
