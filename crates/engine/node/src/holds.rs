//! Tracks the age of the oldest open hold (pending transfer).
//!
//! The ledger indexes holds by id and expiry time, and only it knows which are open; this module adds
//! creation order. Closed holds stay queued until they reach the front or are swept. Sweeping is incremental,
//! so no call takes long.

use ledger::{Ledger, Row, RowKind, TimestampNs, TransferFlags, TransferId};
use std::collections::VecDeque;

/// Sweeping starts when the queues hold more than twice the number of open holds plus this many.
const SWEEP_SLACK: usize = 4_096;

#[derive(Debug, Default)]
pub struct HoldAgeTracker {
    /// Entries already checked in the current sweep. All are older than those in `unswept`.
    swept: VecDeque<(TimestampNs, TransferId)>,
    unswept: VecDeque<(TimestampNs, TransferId)>,
}

impl HoldAgeTracker {
    /// Builds the queue from the ledger's open holds.
    pub fn from_ledger(ledger: &Ledger) -> Self {
        let mut open_holds: Vec<_> = ledger.pendings().map(|it| (it.timestamp, it.id)).collect();
        open_holds.sort_unstable();
        Self {
            swept: VecDeque::new(),
            unswept: open_holds.into(),
        }
    }

    /// Records a newly created row.
    #[inline]
    pub fn add(&mut self, row: &Row, ledger: &Ledger) {
        if row.kind != RowKind::Applied || !row.transfer.flags.contains(TransferFlags::PENDING) {
            return;
        }
        self.unswept.push_back((row.transfer.timestamp, row.transfer.id));
        if self.swept.len() + self.unswept.len() <= 2 * ledger.open_pendings() + SWEEP_SLACK {
            return;
        }
        // Check two entries for each one added, so that a sweep eventually finishes.
        for _ in 0..2 {
            match self.unswept.pop_front() {
                Some(hold) if ledger.open_pending(hold.1).is_some() => self.swept.push_back(hold),
                Some(_) => {}
                None => std::mem::swap(&mut self.swept, &mut self.unswept),
            }
        }
    }

    /// The creation time of the oldest open hold.
    pub fn oldest_created_at(&mut self, ledger: &Ledger) -> Option<TimestampNs> {
        for queue in [&mut self.swept, &mut self.unswept] {
            while let Some((created_at, id)) = queue.front() {
                if ledger.open_pending(*id).is_some() {
                    return Some(*created_at);
                }
                queue.pop_front();
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ledger::{ActorId, Command, CommandBody, Events, NoArchive, Outcome, Transfer};

    fn apply(ledger: &mut Ledger, body: CommandBody) -> Outcome {
        let (mut outcome, actor) = (Outcome::default(), ActorId(0));
        let command = Command { actor, body };
        ledger
            .apply(&NoArchive, TimestampNs(1), &command, &mut outcome)
            .unwrap();
        outcome
    }

    fn events<E>(events: Vec<E>) -> Events<E> {
        let metadata = Vec::new();
        Events { events, metadata }
    }

    fn transfer(id: u128, pending_id: u128, flags: TransferFlags) -> CommandBody {
        CommandBody::CreateTransfers(events(vec![Transfer {
            pending_id: TransferId(pending_id),
            flags,
            ..fixtures::transfer(id, 1)
        }]))
    }

    /// A hold that stays open forever keeps later closed holds from reaching the front.
    #[test]
    fn oldest_hold_matches_the_ledger_and_closed_holds_are_swept() {
        let mut ledger = Ledger::new();
        let account = fixtures::account;
        apply(
            &mut ledger,
            CommandBody::CreateAccounts(events(vec![account(1), account(2)])),
        );
        let mut holds = HoldAgeTracker::from_ledger(&ledger);
        let mut open_ids = Vec::new();
        let mut seed = 7_u64;
        for id in 1..=30_000 {
            let outcome = apply(&mut ledger, transfer(id, 0, TransferFlags::PENDING));
            assert_eq!(outcome.rows.len(), 1, "{outcome:?}");
            holds.add(&outcome.rows[0], &ledger);
            open_ids.push(id);
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            // The first hold stays open until the end.
            if open_ids.len() > 5 {
                let voided_id = open_ids.remove(1 + (seed >> 33) as usize % (open_ids.len() - 1));
                apply(
                    &mut ledger,
                    transfer(1_000_000 + id, voided_id, TransferFlags::VOID_PENDING_TRANSFER),
                );
            }
            let oldest = ledger.pendings().map(|it| it.timestamp).min();
            assert_eq!(holds.oldest_created_at(&ledger), oldest);
            assert!(
                holds.swept.len() + holds.unswept.len() <= SWEEP_SLACK + 64,
                "after {id}"
            );
        }
        assert_eq!(
            HoldAgeTracker::from_ledger(&ledger).oldest_created_at(&ledger),
            holds.oldest_created_at(&ledger)
        );
        apply(
            &mut ledger,
            transfer(3_000_000, 1, TransferFlags::VOID_PENDING_TRANSFER),
        );
        let oldest = ledger.pendings().map(|it| it.timestamp).min();
        assert_eq!(holds.oldest_created_at(&ledger), oldest);
    }
}
