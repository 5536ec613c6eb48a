//! A table of open pending transfers or of scheduled transfers, indexed by id and by due time.
//!
//! Slot numbers are never observable; only ids and the (due time, rank, id) order are. The table must not
//! depend on ledger rules.

use crate::cow::{CowChunks, SharedChunks};
use crate::hash::IdHasher;
use crate::{AccountNumber, TimestampNs, Transfer, TransferId};
use hashbrown::HashTable;
use std::collections::BTreeSet;

const NS_PER_S: u64 = 1_000_000_000;

/// A pending transfer that has not been posted, voided or expired.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct OpenPending {
    /// The transfer as stored. Id 0 marks a free slot.
    pub(crate) transfer: Transfer,
    pub(crate) debit: AccountNumber,
    pub(crate) credit: AccountNumber,
}

/// An item in a [`DueTable`]. The default value has id 0, which marks a free slot.
pub(crate) trait DueItem: Clone + Default {
    fn id(&self) -> TransferId;

    /// The time at which the item is due, or `None` if it is never due.
    fn due_time(&self) -> Option<TimestampNs>;

    /// The length of the metadata that the item keeps.
    fn metadata_bytes(&self) -> usize {
        0
    }

    /// Orders items with the same due time after [`DueTable::order_by_rank`] has been called.
    fn rank(&self) -> u64 {
        0
    }
}

impl DueItem for OpenPending {
    #[inline]
    fn id(&self) -> TransferId {
        self.transfer.id
    }

    #[inline]
    fn due_time(&self) -> Option<TimestampNs> {
        if self.transfer.timeout == 0 {
            return None;
        }
        // The sum was checked for overflow when the transfer was created.
        Some(TimestampNs(
            self.transfer.timestamp.0 + u64::from(self.transfer.timeout) * NS_PER_S,
        ))
    }
}

/// Returns when a transfer with this timestamp and timeout expires, or `None` if that time is out of range.
pub(crate) fn expiry_time(timestamp: TimestampNs, timeout_s: u32) -> Option<TimestampNs> {
    let due = timestamp.0.checked_add(u64::from(timeout_s) * NS_PER_S)?;
    (due <= TimestampNs::MAX.0).then_some(TimestampNs(due))
}

/// The pending transfers that are open.
pub(crate) type OpenPendings = DueTable<OpenPending>;

/// Items indexed by id and by due time.
#[derive(Debug)]
pub(crate) struct DueTable<T> {
    slots: CowChunks<T>,
    free_slots: Vec<u32>,
    index: HashTable<u32>,
    due_order: BTreeSet<(TimestampNs, u64, TransferId)>,
    /// The ids that are left out of `due_order`, whether or not the table has them.
    suspended: BTreeSet<TransferId>,
    is_ranked: bool,
    pub(crate) metadata_bytes: usize,
    hasher: IdHasher,
}

impl<T: DueItem> DueTable<T> {
    pub(crate) fn new(hasher: IdHasher) -> Self {
        Self {
            slots: CowChunks::default(),
            free_slots: Vec::new(),
            index: HashTable::new(),
            due_order: BTreeSet::new(),
            suspended: BTreeSet::new(),
            is_ranked: false,
            metadata_bytes: 0,
            hasher,
        }
    }

    /// Switches to ordering items with the same due time by rank, including the items already in the table.
    pub(crate) fn order_by_rank(&mut self) {
        if !std::mem::replace(&mut self.is_ranked, true) {
            self.due_order = self.iter().filter_map(|item| self.due_key(item)).collect();
        }
    }

    #[inline]
    fn due_key(&self, item: &T) -> Option<(TimestampNs, u64, TransferId)> {
        let rank = if self.is_ranked { item.rank() } else { 0 };
        let due_time = item.due_time()?;
        (!self.is_suspended(item.id())).then_some((due_time, rank, item.id()))
    }

    #[inline]
    pub(crate) fn is_suspended(&self, id: TransferId) -> bool {
        self.suspended.contains(&id)
    }

    pub(crate) fn suspend(&mut self, id: TransferId) {
        if let Some(due_key) = self.get(id).and_then(|item| self.due_key(item)) {
            self.due_order.remove(&due_key);
        }
        self.suspended.insert(id);
    }

    pub(crate) fn resume(&mut self, id: TransferId) {
        self.suspended.remove(&id);
        self.due_order
            .extend(self.get(id).and_then(|item| self.due_key(item)));
    }

    pub(crate) fn len(&self) -> usize {
        self.index.len()
    }

    #[inline(always)]
    pub(crate) fn get(&self, id: TransferId) -> Option<&T> {
        if self.index.is_empty() {
            return None;
        }
        let hash = self.hasher.hash(id.0);
        let slot = self
            .index
            .find(hash, |&slot| self.slots.get(slot as usize).id() == id)?;
        Some(self.slots.get(*slot as usize))
    }

    /// The item's id must not be in the table yet.
    pub(crate) fn insert(&mut self, item: T) {
        let (id, due_key) = (item.id(), self.due_key(&item));
        self.metadata_bytes += item.metadata_bytes();
        let slot = match self.free_slots.pop() {
            Some(slot) => {
                *self.slots.get_mut(slot as usize) = item;
                slot
            }
            None => self.slots.push(item) as u32,
        };
        let (slots, hasher) = (&self.slots, self.hasher);
        self.index.insert_unique(hasher.hash(id.0), slot, |&other| {
            hasher.hash(slots.get(other as usize).id().0)
        });
        if let Some(due_key) = due_key {
            self.due_order.insert(due_key);
        }
    }

    pub(crate) fn remove(&mut self, id: TransferId) -> Option<T> {
        let hash = self.hasher.hash(id.0);
        let slots = &self.slots;
        let entry = self
            .index
            .find_entry(hash, |&slot| slots.get(slot as usize).id() == id)
            .ok()?;
        let (slot, _) = entry.remove();
        let item = std::mem::take(self.slots.get_mut(slot as usize));
        self.free_slots.push(slot);
        self.metadata_bytes -= item.metadata_bytes();
        if let Some(due_key) = self.due_key(&item) {
            self.due_order.remove(&due_key);
        }
        Some(item)
    }

    /// Returns the id of any item that has a due time.
    pub(crate) fn any_id(&self) -> Option<TransferId> {
        self.due_order.first().map(|&(.., id)| id)
    }

    /// Returns the earliest due time.
    pub(crate) fn next_due_time(&self) -> Option<TimestampNs> {
        self.due_order.first().map(|&(due, ..)| due)
    }

    /// Returns the id of the earliest item that is due at `now`.
    pub(crate) fn first_due_id(&self, now: TimestampNs) -> Option<TransferId> {
        self.due_order
            .first()
            .filter(|&&(due, ..)| due <= now)
            .map(|&(.., id)| id)
    }

    /// Yields the items that are due at `now`, earliest first.
    pub(crate) fn all_due(&self, now: TimestampNs) -> impl Iterator<Item = &T> {
        let due = self.due_order.range(..=(now, u64::MAX, TransferId(u128::MAX)));
        due.filter_map(|&(.., id)| self.get(id))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        self.slots.iter().filter(|item| item.id().0 != 0)
    }

    pub(crate) fn share(&mut self) -> SharedChunks<T> {
        self.slots.share()
    }
}
