//! Each shard's part of the record. All shards share one PostgreSQL cluster per region, and so one home.
//!
//! A shard's writer renews a [view](Record::for_shard), which looks like the record of a ledger without shards, and
//! stores it [merged](Record::merged) into the one record. Any shard's permit therefore delays a takeover.
//!
//! In the whole record, `pairing` and a failover's `validation` cover all shards. Heights, epochs and the writer are
//! those of shard 0.

use crate::{Failover, Pairing, Position, RENEWAL_INTERVAL, Record, RecordError, Validation, WriterAddress};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// With more writers, conflicts on the record could delay a renewal beyond its permit.
pub const SHARDS_MAX: u32 = 8;
/// A shard's writer adds a block every second. One that falls this far behind the others counts as gone.
const SILENCE_MAX_NS: u64 = 10_000_000_000;
/// Long enough for a running shard to elect a writer after a failover.
const MISSED_RENEWALS_MAX: u32 = 60;

/// What a shard's writer last stored. The fields mean the same as in [`Record`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardRecord {
    pub pairing: Pairing,
    pub epoch: u64,
    pub writer: Option<WriterAddress>,
    pub head: Position,
    pub copied: Position,
    pub is_degrading_allowed: bool,
    /// Shard 0's renewals since this shard's last one. Counted only until it is added, as it writes no blocks before.
    #[serde(default)]
    pub missed_renewals: u32,
}

/// One shard's side of a failover. The fields mean the same as in [`Failover`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardFailover {
    pub previous_epoch: u64,
    pub copied_height: u64,
    pub validation: Option<Validation>,
}

impl ShardRecord {
    /// Resets the shard for a new generation, and returns where the last one ended.
    pub(crate) fn end_generation(&mut self, is_forced: bool) -> ShardFailover {
        let failover = ShardFailover {
            previous_epoch: self.epoch,
            copied_height: self.copied.height,
            validation: None,
        };
        let copied = if is_forced {
            Position::default()
        } else {
            self.copied
        };
        *self = Self {
            epoch: self.epoch,
            head: copied,
            copied,
            ..Self::default()
        };
        failover
    }
}

impl Failover {
    /// The last block of a shard that survived. `None` until the shard has validated, or if it joined later.
    #[must_use]
    pub fn surviving(&self, shard: u32) -> Option<Position> {
        Some(self.for_shard(shard)?.validation?.surviving)
    }

    fn for_shard(&self, shard: u32) -> Option<Self> {
        let Some(part) = self.shards.get(&shard) else {
            return (shard == 0).then(|| self.clone());
        };
        Some(Self {
            previous_epoch: part.previous_epoch,
            copied_height: part.copied_height,
            validation: part.validation.clone(),
            ..self.clone()
        })
    }

    /// Notes a shard's validation. Returns that of the whole ledger, once every shard has one.
    fn add_validation(&mut self, shard: u32, validation: &Validation) -> Option<Validation> {
        if self.shards.is_empty() {
            return Some(validation.clone());
        }
        self.shards.get_mut(&shard)?.validation = Some(validation.clone());
        let mut whole = self.shards.get(&0)?.validation.clone()?;
        for part in self.shards.values() {
            let part = part.validation.as_ref()?;
            whole.finished_ns = whole.finished_ns.max(part.finished_ns);
            whole.surviving.time_ns = whole.surviving.time_ns.min(part.surviving.time_ns);
            whole.has_copied_blocks &= part.has_copied_blocks;
            whole.is_balanced &= part.is_balanced;
        }
        Some(whole)
    }
}

impl Record {
    /// Whether an added shard has ever had a permit.
    #[must_use]
    pub fn has_added_shards(&self) -> bool {
        self.shards.len() > 1
    }

    /// Whether every shard has had a writer in this generation, and has not handed over.
    #[must_use]
    pub fn has_all_writers(&self) -> bool {
        self.writer.is_some() && self.shards.values().all(|it| it.writer.is_some())
    }

    /// The last writer of a shard that got a permit in this generation.
    #[must_use]
    pub fn writer_of(&self, shard: u32) -> Option<&WriterAddress> {
        match shard {
            0 => self.writer.as_ref(),
            _ => self.shards.get(&shard)?.writer.as_ref(),
        }
    }

    /// The shards whose writers have stopped renewing while others continue.
    pub fn silent_shards(&self) -> impl Iterator<Item = u32> {
        let newest_ns = self.shards.values().map(|it| it.head.time_ns).max().unwrap_or(0);
        self.shards
            .iter()
            .filter(move |(_, it)| newest_ns - it.head.time_ns > SILENCE_MAX_NS)
            .map(|(shard, _)| *shard)
    }

    /// How often each writer renews, so that the record changes at most about twice a second.
    #[must_use]
    pub fn renewal_interval(&self) -> Duration {
        RENEWAL_INTERVAL.max(RENEWAL_INTERVAL * self.shards.len() as u32 / 2)
    }

    /// Checks that a shard may take part. Shard 0 must have renewed its own part first.
    ///
    /// # Errors
    /// [`RecordError::ShardCannotJoin`].
    pub fn check_shard(&self, shard: u32) -> Result<(), RecordError> {
        match shard == 0 || (shard < SHARDS_MAX && self.shards.contains_key(&0)) {
            true => Ok(()),
            false => Err(RecordError::ShardCannotJoin(shard)),
        }
    }

    /// The record as one shard's writer sees it. Store it only through [`Self::merged`].
    #[must_use]
    pub fn for_shard(&self, shard: u32) -> Self {
        if shard == 0 && !self.has_added_shards() {
            return self.clone();
        }
        let part = self.shards.get(&shard).cloned().unwrap_or_default();
        Self {
            // No shard joins a home that has handed over.
            pairing: match self.pairing {
                Pairing::Handed => Pairing::Handed,
                Pairing::Paired | Pairing::Alone => part.pairing,
            },
            epoch: part.epoch,
            writer: part.writer,
            head: part.head,
            copied: part.copied,
            failovers: self
                .failovers
                .iter()
                .filter_map(|it| it.for_shard(shard))
                .collect(),
            ..self.clone()
        }
    }

    /// This record with a writer's renewal or handover of its view.
    #[must_use]
    pub fn merged(&self, shard: u32, view: &Self) -> Self {
        let mut whole = self.clone();
        let part = ShardRecord {
            pairing: view.pairing,
            epoch: view.epoch,
            writer: view.writer.clone(),
            head: view.head,
            copied: view.copied,
            is_degrading_allowed: self.is_degrading_allowed,
            missed_renewals: 0,
        };
        whole.shards.insert(shard, part);
        if shard == 0 {
            whole.epoch = view.epoch;
            whole.writer.clone_from(&view.writer);
            whole.primary.clone_from(&view.primary);
            whole.head = view.head;
            whole.copied = view.copied;
        }
        if let Some(seen) = view.failovers.last()
            && let Some(own) = &seen.validation
            && let Some(failover) = whole
                .failovers
                .iter_mut()
                .find(|it| it.generation == seen.generation)
            && let Some(validation) = failover.add_validation(shard, own)
        {
            whole.set_validation(seen.generation, &validation);
        }
        whole.derive_pairing();
        whole
    }

    /// Forgets the silent shards that a ledger with `shard_count` shards has not added. They would block every takeover.
    /// Call it once for each renewal of shard 0.
    pub fn drop_abandoned_shards(&mut self, shard_count: u32) {
        let mut abandoned = Vec::new();
        for (shard, part) in self.shards.range_mut(shard_count..) {
            part.missed_renewals += 1;
            if part.missed_renewals > MISSED_RENEWALS_MAX {
                abandoned.push(*shard);
            }
        }
        if abandoned.is_empty() {
            return;
        }
        self.shards.retain(|shard, _| !abandoned.contains(shard));
        for failover in &mut self.failovers {
            // A validated part stays, because a salvage needs it if the failover lost the shard's addition.
            failover
                .shards
                .retain(|shard, part| part.validation.is_some() || !abandoned.contains(shard));
        }
        if let Some(failover) = self.failovers.last_mut()
            && let Some(own) = failover.shards.get(&0).and_then(|it| it.validation.clone())
            && let Some(validation) = failover.add_validation(0, &own)
        {
            let generation = failover.generation;
            self.set_validation(generation, &validation);
        }
        self.derive_pairing();
    }

    fn derive_pairing(&mut self) {
        if self.shards.values().any(|it| it.pairing == Pairing::Alone) {
            self.pairing = Pairing::Alone;
            // That abandons a switchover, so the shards that have handed over elect writers again.
            self.switchover_to = None;
            for part in self
                .shards
                .values_mut()
                .filter(|it| it.pairing == Pairing::Handed)
            {
                part.pairing = Pairing::Paired;
            }
            return;
        }
        self.is_degrading_allowed = false;
        self.pairing = match self.shards.values().all(|it| it.pairing == Pairing::Handed) {
            true => Pairing::Handed,
            false => Pairing::Paired,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{FailoverKind, Standby, StandbyAction};
    use Pairing::{Alone, Handed, Paired};

    fn store(record: &mut Record, shard: u32, change: impl FnOnce(&mut Record)) {
        let mut view = record.for_shard(shard);
        change(&mut view);
        *record = record.merged(shard, &view);
    }

    fn paired() -> Record {
        let mut record = Record::first("east", 1);
        assert_eq!(record.check_shard(1), Err(RecordError::ShardCannotJoin(1)));
        for shard in 0..2 {
            record.check_shard(shard).unwrap();
            store(&mut record, shard, |view| {
                view.pairing = Paired;
                view.epoch = 5 + u64::from(shard);
                view.copied.height = 100 + u64::from(shard);
            });
        }
        record
    }

    #[test]
    fn any_unpaired_shard_forbids_a_takeover_and_keeps_the_permission_to_degrade() {
        let mut standby = Standby::default();
        standby.observe(1, Duration::ZERO);
        let decide = |record: &Record| standby.decide(record, "west", Duration::from_secs(1_000));
        for shard in 0..2 {
            let mut record = paired();
            store(&mut record, shard, |view| view.pairing = Alone);
            record.allow_degrading(true).unwrap();
            store(&mut record, 1 - shard, |view| view.is_degrading_allowed = false);
            assert_eq!(decide(&record), StandbyAction::AwaitOperator);
            assert!(record.is_degrading_allowed);
            store(&mut record, shard, |view| view.pairing = Paired);
            assert_eq!(decide(&record), StandbyAction::TakeOver);
            assert!(!record.is_degrading_allowed);
        }
    }

    #[test]
    fn abandoned_shard_blocks_neither_pairing_nor_validation() {
        let mut record = paired();
        record.fail_over("west", "east", 0);
        let validation = Validation {
            finished_ns: 0,
            surviving: Position::default(),
            has_copied_blocks: true,
            is_balanced: true,
        };
        store(&mut record, 0, |view| {
            view.pairing = Paired;
            view.set_validation(2, &validation);
        });
        for _ in 0..2 {
            store(&mut record, 1, |_| ());
            (0..MISSED_RENEWALS_MAX).for_each(|_| record.drop_abandoned_shards(1));
        }
        record.drop_abandoned_shards(2);
        assert!(record.has_added_shards() && record.unvalidated_failover().is_some());

        record.drop_abandoned_shards(1);
        assert!(!record.has_added_shards() && record.unvalidated_failover().is_none());
        assert_eq!(record.pairing, Paired);
        record.shards.clear();
        assert_eq!(record.check_shard(1), Err(RecordError::ShardCannotJoin(1)));
    }

    #[test]
    fn switchover_needs_every_shard_and_is_abandoned_by_any() {
        let mut record = paired();
        store(&mut record, 0, |view| view.head.time_ns = 2 * SILENCE_MAX_NS);
        assert_eq!(
            record.request_switchover("west"),
            Err(RecordError::ShardIsSilent(1))
        );

        let mut record = paired();
        record.request_switchover("west").unwrap();
        store(&mut record, 0, |view| view.pairing = Handed);
        assert!(record.lets_write("east") && !record.for_shard(0).lets_write("east"));
        let mut abandoned = record.clone();
        store(&mut abandoned, 1, |view| view.pairing = Alone);
        assert!(abandoned.switchover_to.is_none() && abandoned.for_shard(0).lets_write("east"));

        store(&mut record, 1, |view| view.pairing = Handed);
        assert!(!record.for_shard(2).lets_write("east"));
        record.complete_switchover(0);
        assert_eq!(record.failovers[0].kind, FailoverKind::Switchover);
        assert!(record.for_shard(1).lets_write("west"));
    }

    #[test]
    fn failover_is_validated_by_every_shard_against_its_own_journal() {
        let mut record = paired();
        record.fail_over("west", "east", 0);
        assert!(record.for_shard(0).check_candidate("west", 100).is_ok());
        assert!(record.for_shard(1).check_candidate("west", 100).is_err());
        assert_eq!(record.for_shard(1).failovers[0].previous_epoch, 6);
        for shard in 0..2 {
            assert!(record.unvalidated_failover().is_some());
            let validation = Validation {
                finished_ns: 0,
                surviving: Position {
                    height: 200 + u64::from(shard),
                    time_ns: 9 - u64::from(shard),
                },
                has_copied_blocks: true,
                is_balanced: shard == 0,
            };
            store(&mut record, shard, |view| view.set_validation(2, &validation));
        }
        let failover = &record.failovers[0];
        assert!(!failover.validation.as_ref().unwrap().has_passed());
        assert_eq!(
            failover.gap.as_ref().unwrap().after,
            Position {
                height: 200,
                time_ns: 8
            }
        );
        assert_eq!(failover.surviving(1).unwrap().height, 201);
    }
}
