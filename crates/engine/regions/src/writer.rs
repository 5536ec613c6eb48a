//! The writer's side of the protocol: its permit, the partner's lag, and the changes between paired and alone.
//!
//! Invariant: the writer acts as if it were alone only while the record is known to say so. An uncertain renewal
//! counts as paired.

use crate::{
    LAG_MAX, PERMIT_DURATION, Pairing, Position, Record, RecordError, ReleaseState, STALL_TIMEOUT,
    WriterAddress,
};
use std::collections::VecDeque;
use std::time::Duration;

/// A writer that is alone starts pairing when the lag falls below this.
const PAIRING_LAG_MAX: Duration = Duration::from_secs(1);
/// A copy counts as advancing for this long after it last did.
const ADVANCING_FOR: Duration = Duration::from_secs(1);
/// Blocks that become durable within this time share one entry in the queue of uncopied blocks.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(10);
/// Bounds that queue while the partner is gone. The last entry then stands for all later blocks.
const SAMPLES_MAX: usize = 4_096;

/// The state of one writer's term.
#[derive(Clone, Debug)]
pub struct Writer {
    address: WriterAddress,
    region: String,
    partner: String,
    /// The partner's data is being replaced, so its copies do not count.
    is_partner_deposed: bool,
    /// The generation in which the term began.
    generation: u64,
    epoch: u64,
    permit_until: Duration,
    /// Whether responses are released as if there were no partner.
    is_alone: bool,
    /// The record may say paired once this height is copied. `None` while the writer wants to be alone.
    pairing_height: Option<u64>,
    is_degrading_allowed: bool,
    head: Position,
    copied: Position,
    /// Durable blocks that are not copied yet, each with the earliest time at which it can have become durable.
    uncopied: VecDeque<(Position, Duration)>,
    observed_at: Duration,
    advanced_at: Option<Duration>,
}

/// A change of the record that the caller must store by compare-and-swap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Renewal {
    pub record: Record,
    sent_at: Duration,
}

/// The highest height that at least `copies` servers hold, given the height of each one that responds.
#[must_use]
pub fn copied_height(heights: impl IntoIterator<Item = u64>, copies: usize) -> u64 {
    let mut heights: Vec<u64> = heights.into_iter().collect();
    heights.sort_unstable_by(|a, b| b.cmp(a));
    heights.get(copies.max(1) - 1).copied().unwrap_or(0)
}

impl Writer {
    /// Starts without a permit. `record` is the one that allowed the term, whose first block is `head`.
    #[must_use]
    pub fn new(
        record: &Record,
        partner: &str,
        address: WriterAddress,
        epoch: u64,
        head: Position,
        now: Duration,
    ) -> Self {
        Self {
            address,
            region: record.home.clone(),
            partner: partner.to_owned(),
            is_partner_deposed: record.deposed.contains(partner),
            generation: record.generation,
            epoch,
            permit_until: Duration::ZERO,
            is_alone: false,
            pairing_height: (record.pairing == Pairing::Paired).then_some(0),
            is_degrading_allowed: false,
            head,
            copied: record.copied,
            uncopied: VecDeque::from([(head, now)]),
            observed_at: now,
            advanced_at: None,
        }
    }

    /// Notes the last durable block, which must have been read after `now`. Call it several times a second.
    pub fn observe_head(&mut self, head: Position, now: Duration) {
        let since = std::mem::replace(&mut self.observed_at, now);
        if head.height <= self.head.height {
            return;
        }
        self.head = head;
        let is_full = self.uncopied.len() >= SAMPLES_MAX;
        match self.uncopied.back_mut() {
            Some((last, last_since)) if is_full || since < *last_since + SAMPLE_INTERVAL => *last = head,
            _ => self.uncopied.push_back((head, since)),
        }
    }

    /// Notes that enough servers of the partner hold this term's blocks up to `height`.
    pub fn observe_copied(&mut self, height: u64, now: Duration) {
        let height = height.min(self.head.height);
        if height <= self.copied.height || self.is_partner_deposed {
            return;
        }
        self.advanced_at = Some(now);
        while let Some((position, _)) = self.uncopied.pop_front_if(|(it, _)| it.height <= height) {
            self.copied = position;
        }
        self.copied.height = height;
    }

    /// The age of the oldest block that the partner lacks.
    #[must_use]
    pub fn lag(&self, now: Duration) -> Duration {
        let oldest = self.uncopied.front();
        oldest.map_or(Duration::ZERO, |(_, since)| now.saturating_sub(*since))
    }

    /// The last block that is known to be durable.
    #[must_use]
    pub fn head(&self) -> Position {
        self.head
    }

    /// Whether the copy has made no progress for too long, although there are blocks to copy.
    #[must_use]
    pub fn is_stalled(&self, now: Duration) -> bool {
        let idle_for = self
            .advanced_at
            .map_or(Duration::MAX, |at| now.saturating_sub(at));
        self.lag(now).min(idle_for) >= STALL_TIMEOUT
    }

    fn has_caught_up(&self, now: Duration) -> bool {
        self.advanced_at.is_some() && !self.is_partner_deposed && self.lag(now) < PAIRING_LAG_MAX
    }

    /// Whether the next renewal would change between paired and alone, and should therefore not wait.
    #[must_use]
    pub fn wants_renewal(&self, now: Duration) -> bool {
        match self.pairing_height {
            Some(_) => self.is_stalled(now),
            None => self.has_caught_up(now),
        }
    }

    /// Prepares the next renewal of `current`, the record as last read or written.
    ///
    /// The caller must publish [`Writer::release_state`] before it sends the renewal.
    ///
    /// # Errors
    /// Another writer or region has taken over. The permit ends at once.
    pub fn renew(&mut self, current: &Record, now: Duration) -> Result<Renewal, RecordError> {
        let is_own = current.generation == self.generation && current.epoch <= self.epoch;
        if !is_own || !current.lets_write(&self.region) {
            self.permit_until = Duration::ZERO;
            return Err(RecordError::Superseded);
        }
        self.is_partner_deposed = current.deposed.contains(&self.partner);
        if self.is_partner_deposed && self.advanced_at.take().is_some() {
            self.copied = Position::default();
            self.uncopied.push_back((self.head, now));
        }
        if self.is_stalled(now) || self.is_partner_deposed {
            self.pairing_height = None;
        } else if self.pairing_height.is_none() && self.has_caught_up(now) {
            // A block after the last observed one may have been acknowledged already, so the height is fixed by
            // the next renewal.
            self.pairing_height = Some(u64::MAX);
            self.is_alone = false;
        } else if self.pairing_height == Some(u64::MAX) {
            self.pairing_height = Some(self.head.height);
        }
        let mut record = current.clone();
        let is_paired = self
            .pairing_height
            .is_some_and(|height| height <= self.copied.height);
        // A term that began paired may have been preceded by a renewal that said alone.
        let may_pair = current.pairing == Pairing::Paired || self.advanced_at.is_some();
        record.pairing = match is_paired && may_pair {
            true => Pairing::Paired,
            false => Pairing::Alone,
        };
        if record.pairing == Pairing::Paired {
            record.is_degrading_allowed = false;
        } else {
            record.switchover_to = None;
        }
        record.epoch = self.epoch;
        record.writer = Some(self.address.clone());
        (record.head, record.copied) = (self.head, self.copied);
        Ok(Renewal { record, sent_at: now })
    }

    /// Notes that the renewal which [`Writer::renew`] last returned is stored.
    pub fn confirm(&mut self, renewal: &Renewal) {
        self.permit_until = renewal.sent_at + PERMIT_DURATION;
        self.is_alone = self.pairing_height.is_none();
        self.is_degrading_allowed = renewal.record.is_degrading_allowed;
    }

    /// Prepares the renewal that hands over. The writer must have stopped appending, and must never respond again.
    /// Returns `None` until the partner holds every block, or if no switchover is requested any more.
    ///
    /// # Errors
    /// As [`Writer::renew`].
    pub fn hand_over(&mut self, current: &Record, now: Duration) -> Result<Option<Record>, RecordError> {
        let mut record = self.renew(current, now)?.record;
        let is_ready = record.switchover_to.is_some() && self.copied.height == self.head.height;
        record.pairing = Pairing::Handed;
        record.writer = None;
        Ok(is_ready.then_some(record))
    }

    /// The state by which responses are released.
    #[must_use]
    pub fn release_state(&self, now: Duration) -> ReleaseState {
        let oldest_uncopied_at = self
            .uncopied
            .front()
            .map_or(self.observed_at, |(_, since)| *since);
        let is_advancing = self.advanced_at.is_some_and(|at| now < at + ADVANCING_FOR);
        ReleaseState {
            permit_until: self.permit_until,
            local_until: match self.is_alone {
                true => Duration::MAX,
                false => oldest_uncopied_at + LAG_MAX,
            },
            copied_height: self.copied.height,
            is_alone: self.is_alone,
            is_degrading_allowed: self.is_degrading_allowed,
            backlog: match is_advancing && !self.is_alone {
                true => self.lag(now),
                false => Duration::ZERO,
            },
        }
    }

    /// The last block that may be shown outside the bank: one that an automatic failover cannot lose. The caller
    /// keeps the maximum of all results.
    #[must_use]
    pub fn publishable_height(&self) -> u64 {
        match self.is_alone {
            true => self.head.height,
            false => self.copied.height,
        }
    }
}
