//! A pool of reusable outcomes, so that applying a command does not allocate. The pool is bounded, so that a
//! few large requests do not pin memory forever.

use ledger::Outcome;

/// An outcome with capacity for more rows or accounts than this counts as large.
const LARGE_CAPACITY_THRESHOLD: usize = 256;
/// The most large outcomes to retain: as many as are in flight at once with large requests.
const LARGE_COUNT_MAX: usize = 4;
/// The most total capacity, in rows and accounts, to retain in small outcomes.
const SMALL_CAPACITY_MAX: usize = 65_536;

#[derive(Default)]
pub struct OutcomePool {
    small: Vec<Outcome>,
    large: Vec<Outcome>,
    /// The total capacity of the small outcomes.
    small_capacity: usize,
}

impl OutcomePool {
    /// Takes a pooled outcome, which is not cleared, or creates a new one.
    pub fn take(&mut self) -> Outcome {
        if let Some(outcome) = self.large.pop() {
            return outcome;
        }
        let Some(outcome) = self.small.pop() else {
            return Outcome::default();
        };
        self.small_capacity -= capacity_of(&outcome);
        outcome
    }

    /// Takes at most `count` pooled outcomes.
    pub fn take_up_to(&mut self, count: usize) -> Vec<Outcome> {
        let pooled = self.large.len() + self.small.len();
        (0..count.min(pooled)).map(|_| self.take()).collect()
    }

    /// Returns outcomes to the pool and drops those that exceed its limits.
    pub fn recycle(&mut self, outcomes: &mut Vec<Outcome>) {
        for outcome in outcomes.drain(..) {
            let capacity = capacity_of(&outcome);
            if capacity > LARGE_CAPACITY_THRESHOLD {
                if self.large.len() < LARGE_COUNT_MAX {
                    self.large.push(outcome);
                }
            } else if self.small_capacity + capacity <= SMALL_CAPACITY_MAX {
                self.small_capacity += capacity;
                self.small.push(outcome);
            }
        }
    }
}

/// An outcome's capacity in rows or accounts, at least 1.
fn capacity_of(outcome: &Outcome) -> usize {
    let capacities = [
        outcome.rows.capacity(),
        outcome.new_accounts.capacity(),
        outcome.transfers.capacity(),
        outcome.accounts.capacity(),
        outcome.expired.capacity(),
        outcome.row_metadata.capacity(),
        outcome.account_metadata.capacity(),
    ];
    capacities.into_iter().max().unwrap_or_default().max(1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use ledger::{Row, TransferId};

    fn with_capacity(rows: usize) -> Outcome {
        Outcome {
            rows: Vec::<Row>::with_capacity(rows),
            ..Outcome::default()
        }
    }

    fn retained_capacity(pool: &OutcomePool) -> usize {
        pool.small.iter().chain(&pool.large).map(capacity_of).sum()
    }

    #[test]
    fn only_a_few_large_outcomes_are_retained() {
        let mut pool = OutcomePool::default();
        pool.recycle(&mut (0..100).map(|_| with_capacity(8_190)).collect());
        assert_eq!(retained_capacity(&pool), LARGE_COUNT_MAX * 8_190);
        let expired = Outcome {
            expired: Vec::<TransferId>::with_capacity(8_190),
            ..Outcome::default()
        };
        pool.recycle(&mut vec![expired]);
        assert_eq!(
            retained_capacity(&pool),
            LARGE_COUNT_MAX * 8_190,
            "expirations count as well"
        );
        pool.recycle(&mut (0..100_000).map(|_| with_capacity(16)).collect());
        assert_eq!(
            retained_capacity(&pool),
            LARGE_COUNT_MAX * 8_190 + SMALL_CAPACITY_MAX
        );
    }

    #[test]
    fn pooled_outcomes_are_reused_and_free_their_capacity() {
        let mut pool = OutcomePool::default();
        for _ in 0..3 {
            pool.recycle(&mut (0..10_000).map(|_| with_capacity(16)).collect());
            assert_eq!(retained_capacity(&pool), SMALL_CAPACITY_MAX);
            assert_eq!(pool.take_up_to(usize::MAX).len(), SMALL_CAPACITY_MAX / 16);
            assert_eq!(retained_capacity(&pool), 0);
        }
        assert_eq!(
            pool.take().rows.capacity(),
            0,
            "an empty pool creates new outcomes"
        );
    }
}
