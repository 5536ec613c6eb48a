//! The scheduled drill: a switchover to the partner region and back, which the nodes start by themselves.

use crate::{FailoverKind, Pairing, Record, Validation};
use serde::{Deserialize, Serialize};

const HOUR_NS: u64 = 3_600_000_000_000;
/// A drill must start and return within this time after it is due. Later, it could hit business hours.
const WINDOW_NS: u64 = HOUR_NS;

/// The schedule, and the state of the current drill.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Drill {
    /// When the next drill is due, in nanoseconds since the Unix epoch.
    pub due_ns: u64,
    pub every_days: u16,
    /// The generation in which the current drill began.
    pub started_in: Option<u64>,
    /// Whether the last drill did not start, or did not return.
    pub has_failed: bool,
}

impl Record {
    /// Takes the drill's next step, if one is due. Returns whether the record has changed.
    pub fn advance_drill(&mut self, partner: &str, time_ns: u64) -> bool {
        let Some(mut drill) = self.drill.filter(|drill| time_ns >= drill.due_ns) else {
            return false;
        };
        if self.switchover_to.is_some() {
            return false;
        }
        let last = self.failovers.last();
        let is_ready = self.pairing == Pairing::Paired
            && !self.is_paused
            && self.silent_shards().next().is_none()
            && last.is_none_or(|it| it.validation.as_ref().is_some_and(Validation::has_passed));
        let was_planned =
            last.is_some_and(|it| it.kind == FailoverKind::Switchover) && self.deposed.is_empty();
        let is_late = time_ns - drill.due_ns > WINDOW_NS;
        let has_failed = match drill
            .started_in
            .map(|generation| self.generation.saturating_sub(generation))
        {
            Some(2) if was_planned && is_ready => false,
            _ if is_late => true,
            Some(moves) if moves == 0 || moves > 2 || !was_planned => true,
            _ if !is_ready => return false,
            _ => {
                drill.started_in.get_or_insert(self.generation);
                (self.drill, self.switchover_to) = (Some(drill), Some(partner.to_owned()));
                return true;
            }
        };
        let period_ns = u64::from(drill.every_days.max(1)) * 24 * HOUR_NS;
        self.drill = Some(Drill {
            due_ns: drill.due_ns + ((time_ns - drill.due_ns) / period_ns + 1) * period_ns,
            started_in: None,
            has_failed,
            ..drill
        });
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Position;

    const DUE_NS: u64 = 1_000;
    const NEXT_NS: u64 = DUE_NS + 7 * 24 * HOUR_NS;

    fn scheduled() -> Record {
        Record {
            pairing: Pairing::Paired,
            drill: Some(Drill {
                due_ns: DUE_NS,
                every_days: 7,
                started_in: None,
                has_failed: false,
            }),
            ..Record::first("east", 1)
        }
    }

    fn validate_and_pair(record: &mut Record) {
        let validation = Validation {
            finished_ns: 0,
            surviving: Position::default(),
            has_copied_blocks: true,
            is_balanced: true,
        };
        record.set_validation(record.generation, &validation);
        record.pairing = Pairing::Paired;
    }

    fn outcome(record: &Record) -> (&str, u64, bool) {
        let drill = record.drill.unwrap();
        (&record.home, drill.due_ns, drill.has_failed)
    }

    #[test]
    fn drill_switches_over_and_back_and_waits_for_each_validation() {
        let mut record = scheduled();
        assert!(!record.advance_drill("west", DUE_NS - 1));
        for partner in ["west", "east"] {
            assert!(record.advance_drill(partner, DUE_NS));
            assert!(!record.advance_drill(partner, DUE_NS));
            record.pairing = Pairing::Handed;
            record.complete_switchover(DUE_NS);
            assert_eq!(record.home, partner);
            assert!(!record.advance_drill("any", DUE_NS));
            validate_and_pair(&mut record);
        }
        assert!(record.advance_drill("west", DUE_NS));
        assert_eq!(outcome(&record), ("east", NEXT_NS, false));
    }

    #[test]
    fn drill_that_cannot_start_in_its_hour_is_skipped_and_fails() {
        let mut record = Record {
            is_paused: true,
            ..scheduled()
        };
        assert!(!record.advance_drill("west", DUE_NS + WINDOW_NS));
        record.is_paused = false;
        assert!(record.advance_drill("west", DUE_NS + WINDOW_NS + 1));
        assert_eq!(
            (outcome(&record), &record.switchover_to),
            (("east", NEXT_NS, true), &None)
        );
    }

    #[test]
    fn drill_does_not_return_after_a_real_failover() {
        let mut record = scheduled();
        record.advance_drill("west", DUE_NS);
        record.fail_over("west", "east", DUE_NS);
        validate_and_pair(&mut record);
        assert!(record.advance_drill("east", DUE_NS));
        assert_eq!(
            (outcome(&record), &record.switchover_to),
            (("west", NEXT_NS, true), &None)
        );
    }
}
