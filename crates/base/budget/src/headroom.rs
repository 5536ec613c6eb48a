//! Limits what no allowance measures, by how much of the heap is left.

use crate::{Budget, Class, Reservation, heap};
use std::sync::atomic::Ordering::Relaxed;

/// This many occupants of each kind are admitted even if the heap is full.
const GUARANTEED_SLOTS: u64 = 128;
/// What payments between shards may bring the state to while the other shares are unused.
const STATE_PERCENT_MAX: u64 = 200;

/// What may still be added to the state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fullness {
    #[default]
    HasRoom,
    /// The state has filled its share. It grows only as far as payments between existing accounts require.
    Full,
    /// The state must not grow at all.
    Exhausted,
}

/// Something that keeps buffers for as long as its client likes.
#[derive(Clone, Copy, Debug)]
pub enum Occupant {
    Request(Class),
    Stream,
}

impl Budget {
    /// Whether `spare_bytes` would be left if payments made the ledger copy all records that a view shares.
    fn fits_copy_of_state(&self, spare_bytes: u64) -> bool {
        self.lasting_bytes() + self.state_bytes.load(Relaxed) / 2 + spare_bytes <= self.shares.usable()
    }

    pub fn fullness(&self) -> Fullness {
        match self.state_percent() {
            ..100 => Fullness::HasRoom,
            100..STATE_PERCENT_MAX if self.fits_copy_of_state(0) => Fullness::Full,
            _ => Fullness::Exhausted,
        }
    }

    /// All views together cause at most one more copy of the state, so a further one needs room for only that.
    pub(crate) fn try_open_view(&'static self, must_not_wait: bool) -> Option<Reservation> {
        let of_requests = self
            .shares
            .requests
            .max(self.large_pool(Class::Other).used_bytes());
        let has_room = self.fits_copy_of_state(self.shares.payments + of_requests + self.shares.limit / 8);
        self.views
            .try_reserve_within(1, if has_room || must_not_wait { u64::MAX } else { 1 })
    }

    /// Whether all that is left of the heap is the reserve of payments.
    pub fn is_heap_tight(&self) -> bool {
        heap::total_bytes() + self.shares.payments > self.shares.usable()
    }

    /// Admits any number of occupants while the heap has room.
    pub fn try_admit(&'static self, occupant: Occupant) -> Option<Reservation> {
        let [payments, requests, streams] = &self.slots;
        let (slots, is_tight) = match occupant {
            Occupant::Request(Class::Payment) => (payments, heap::total_bytes() > self.shares.usable()),
            Occupant::Request(Class::Other) => (requests, self.is_heap_tight()),
            Occupant::Stream => (streams, self.is_heap_tight()),
        };
        let slot = slots.try_reserve_within(1, if is_tight { GUARANTEED_SLOTS } else { u64::MAX });
        if slot.is_none() {
            self.refusals.fetch_add(1, Relaxed);
        }
        slot
    }
}
