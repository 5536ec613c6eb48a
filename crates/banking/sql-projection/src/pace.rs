//! Decides whether to wait for a partition's span to end, so that it can be loaded whole. This module is pure.
//!
//! Loading a whole partition takes about a third of the time that its rows take one by one. A projection that could not have
//! kept up row by row in the last span therefore waits, and any other keeps its short lag.

use ledger::TimestampNs;
use std::time::Duration;

const ROW_BY_ROW_SLOWDOWN: u32 = 3;
/// The projection waits if it would have needed this share of the last span to keep up row by row.
const BUSY_SHARE_MAX: f64 = 0.8;
/// A longer span is never waited for.
const SPAN_MAX: Duration = Duration::from_secs(600);

pub(crate) struct PartitionPace {
    span: Duration,
    /// The partition in which the last step ended.
    partition: u64,
    /// How long its steps have taken, or would have taken row by row.
    row_by_row_time: Duration,
}

impl PartitionPace {
    pub fn new(partition_ns: u64) -> Self {
        Self {
            span: Duration::from_nanos(partition_ns),
            partition: 0,
            row_by_row_time: Duration::ZERO,
        }
    }

    pub fn partition_of(&self, time: TimestampNs) -> u64 {
        time.0 / self.span.as_nanos() as u64
    }

    pub fn record_step(&mut self, end: TimestampNs, duration: Duration, was_staged: bool) {
        if self.partition != self.partition_of(end) {
            (self.partition, self.row_by_row_time) = (self.partition_of(end), Duration::ZERO);
        }
        self.row_by_row_time += duration * if was_staged { ROW_BY_ROW_SLOWDOWN } else { 1 };
    }

    /// The lag that waiting causes: the span, and as much again to load it. Zero unless the projection would wait.
    pub fn planned_lag(&self) -> Duration {
        match self.span <= SPAN_MAX && self.row_by_row_time > self.span.mul_f64(BUSY_SHARE_MAX) {
            true => 2 * self.span,
            false => Duration::ZERO,
        }
    }

    /// Whether the block of this time begins the next partition, and should wait until that has ended.
    pub fn should_wait(&self, block: TimestampNs, now: TimestampNs) -> bool {
        let next = self.partition + 1;
        !self.planned_lag().is_zero() && self.partition_of(block) == next && self.partition_of(now) == next
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn second(number: u64) -> TimestampNs {
        TimestampNs(number * 1_000_000_000)
    }

    #[test]
    fn only_a_span_after_one_that_was_too_busy_is_waited_for() {
        for (span_s, busy_s, was_staged, block_s, now_s, waits) in [
            (100, 79, false, 201, 202, false),
            (100, 81, false, 201, 202, true),
            (100, 26, true, 201, 202, false),
            (100, 27, true, 201, 299, true),
            (100, 81, false, 199, 202, false),
            (100, 81, false, 201, 300, false),
            (100, 81, false, 301, 302, false),
            (1_000, 900, false, 1_001, 1_002, false),
        ] {
            let mut pace = PartitionPace::new(second(span_s).0);
            pace.record_step(second(50), Duration::from_secs(span_s), false);
            pace.record_step(second(150), Duration::from_secs(busy_s), was_staged);
            assert_eq!(
                pace.should_wait(second(block_s), second(now_s)),
                waits,
                "{span_s} {busy_s} {block_s} {now_s}"
            );
        }
    }
}
