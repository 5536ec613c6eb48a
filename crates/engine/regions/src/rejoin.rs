//! The progress of a deposed region's rejoin. It is stored beside the record, by compare-and-swap.
//!
//! Invariant: no service sets data aside before [`RejoinStage::Emptying`] is stored for the current generation.

use crate::{Failover, FailoverKind, Record, Salvage, Validation};
use serde::{Deserialize, Serialize};

/// The latest rejoin of the partner region.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rejoin {
    /// Increases with each rejoin. It is about the time of its start, in seconds since the Unix epoch.
    pub id: u64,
    pub region: String,
    /// The generation in which it is valid.
    pub generation: u64,
    pub stage: RejoinStage,
    /// The names of the restrictions not to carry over.
    pub leave_out: Vec<String>,
    /// What the archive holds; `None` if nothing was salvaged.
    pub salvage: Option<Salvage>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RejoinStage {
    /// The home's writers store the lost blocks in the archive, and carry their restrictions over.
    Salvaging,
    /// The region's services set their data aside.
    Emptying,
    /// The services have nothing to do, or an operator's command does the work.
    Idle,
}

impl Rejoin {
    /// The rejoin that follows `previous`.
    #[must_use]
    pub fn begin(previous: Option<&Self>, record: &Record, region: &str, time_ns: u64) -> Self {
        Self {
            id: previous.map_or(1, |it| it.id + 1).max(time_ns / 1_000_000_000),
            region: region.to_owned(),
            generation: record.generation,
            stage: RejoinStage::Salvaging,
            leave_out: Vec::new(),
            salvage: None,
        }
    }

    /// The rejoin that may begin without an operator, at most once in a generation.
    #[must_use]
    pub fn automatic(previous: Option<&Self>, record: &Record, time_ns: u64) -> Option<Self> {
        let failover = record.failovers.last()?;
        let is_due = failover.kind == FailoverKind::Automatic
            && failover.validation.as_ref().is_some_and(Validation::has_passed)
            && record.deposed.contains(&failover.from)
            && record.unsalvaged_failover(&failover.from).is_some()
            && !record.is_paused
            && previous.is_none_or(|it| it.generation < record.generation);
        is_due.then(|| Self::begin(previous, record, &failover.from, time_ns))
    }

    /// Whether the work of this stage is due.
    #[must_use]
    pub fn is_at(&self, stage: RejoinStage, record: &Record) -> bool {
        self.stage == stage && self.generation == record.generation && record.deposed.contains(&self.region)
    }
}

impl Failover {
    /// Its name in the archive. Generations alone repeat after a cluster is rebuilt.
    #[must_use]
    pub fn archive_name(&self) -> String {
        format!("{}-{}", self.generation, self.decided_ns)
    }
}

impl Record {
    /// The failover that took the home from a region, unless the region has had it since.
    #[must_use]
    pub fn failover_from(&self, region: &str) -> Option<&Failover> {
        let failover = self
            .failovers
            .iter()
            .rfind(|it| it.from == region || it.to == region);
        failover.filter(|it| it.to != region)
    }

    /// That failover, if it left a gap that has not been salvaged.
    #[must_use]
    pub fn unsalvaged_failover(&self, region: &str) -> Option<&Failover> {
        self.failover_from(region)
            .filter(|it| it.gap.as_ref().is_some_and(|gap| gap.salvage.is_none()))
    }

    /// Lets an emptied region replicate again. A gap that was closed before its transfers were known opens again.
    pub fn readmit(&mut self, region: &str, salvage: Option<Salvage>) {
        self.deposed.remove(region);
        if let Some(salvage) = salvage
            && let Some(generation) = self.unsalvaged_failover(region).map(|it| it.generation)
            && let Ok(gap) = self.gap_mut(generation)
        {
            gap.salvage = Some(salvage);
            if salvage.transfers > 0 {
                gap.closed_because = None;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Pairing, Position};

    fn failed_over(pairing: Pairing, is_balanced: Option<bool>) -> Record {
        let mut record = Record {
            pairing,
            ..Record::first("east", 1)
        };
        record.fail_over("west", "east", 0);
        record.failovers[0].validation = is_balanced.map(|is_balanced| Validation {
            finished_ns: 0,
            surviving: Position::default(),
            has_copied_blocks: true,
            is_balanced,
        });
        record
    }

    #[test]
    fn rejoin_begins_by_itself_only_once_after_a_validated_automatic_failover() {
        let mut record = failed_over(Pairing::Paired, Some(true));
        let refused = [
            failed_over(Pairing::Alone, Some(true)),
            failed_over(Pairing::Paired, Some(false)),
            failed_over(Pairing::Paired, None),
            Record {
                is_paused: true,
                ..record.clone()
            },
        ];
        assert!(refused.iter().all(|it| Rejoin::automatic(None, it, 0).is_none()));
        let rejoin = Rejoin::automatic(None, &record, 0).unwrap();
        assert!(rejoin.is_at(RejoinStage::Salvaging, &record));
        assert_eq!(Rejoin::automatic(Some(&rejoin), &record, 0), None);
        record.fail_over("east", "west", 0);
        record.fail_over("west", "east", 0);
        assert!(!rejoin.is_at(RejoinStage::Salvaging, &record));
    }

    #[test]
    fn salvaged_transfers_reopen_a_gap_once() {
        let mut record = failed_over(Pairing::Paired, Some(true));
        for is_open in [true, false] {
            record.gap_mut(2).unwrap().closed_because = Some("dismissed".to_owned());
            record.readmit(
                "east",
                Some(Salvage {
                    blocks: 1,
                    transfers: 1,
                }),
            );
            assert_eq!(record.failovers[0].open_gap().is_some(), is_open);
        }
    }
}
