//! Posting lists across runs and memtables, in record order: seeking, union and intersection.
//!
//! A posting may belong to another value with the same hash, so the caller must verify each record.

use crate::view::{RecordKind, View};
use crate::{HistoryError, Order};

/// The batch size for reading a memtable's postings newest first.
const CHAIN_BATCH_LEN: usize = 512;

/// A cursor over one key's record numbers. Successive [`PostingCursor::seek`] targets must follow the sort order.
pub(crate) struct PostingCursor<'v> {
    view: &'v View,
    kind: RecordKind,
    key: u64,
    order: Order,
    /// How many sources (runs, then memtables) are exhausted, counted in the sort order.
    exhausted_sources: usize,
    /// A batch of ascending record numbers from the current source.
    batch: Vec<u64>,
    /// When reading a memtable newest first, the next link to follow. `None` before the first batch.
    next_link: Option<u32>,
}

impl<'v> PostingCursor<'v> {
    pub fn new(view: &'v View, kind: RecordKind, key: u64, order: Order) -> Self {
        Self {
            view,
            kind,
            key,
            order,
            exhausted_sources: 0,
            batch: Vec::new(),
            next_link: None,
        }
    }

    /// The first number at or beyond `target` in the order.
    pub fn seek(&mut self, target: u64) -> Result<Option<u64>, HistoryError> {
        loop {
            let found = match self.order {
                Order::OldestFirst => self
                    .batch
                    .get(self.batch.partition_point(|&number| number < target)),
                Order::NewestFirst => {
                    let after = self.batch.partition_point(|&number| number <= target);
                    after.checked_sub(1).map(|at| &self.batch[at])
                }
            };
            if let Some(&number) = found {
                return Ok(Some(number));
            }
            if !self.load_batch(target)? {
                return Ok(None);
            }
        }
    }

    /// Loads the next batch that can contain `target` or a later number. Returns `false` at the end.
    fn load_batch(&mut self, target: u64) -> Result<bool, HistoryError> {
        let runs = self.view.durable.runs(self.kind);
        let sources = runs.len() + self.view.write_buffers.len();
        while self.exhausted_sources < sources {
            let source = match self.order {
                Order::OldestFirst => self.exhausted_sources,
                Order::NewestFirst => sources - 1 - self.exhausted_sources,
            };
            let loaded = match (runs.get(source), self.order) {
                (Some(run), Order::OldestFirst) => {
                    run.meta.end() > target
                        && run.load_chunk_at_or_after(self.key, target, &mut self.batch)?
                }
                (Some(run), Order::NewestFirst) => {
                    run.meta.first_record <= target
                        && run.load_chunk_at_or_before(self.key, target, &mut self.batch)?
                }
                (None, _) => self.load_from_memtable(source - runs.len(), target),
            };
            if loaded {
                return Ok(true);
            }
            self.batch.clear();
            self.next_link = None;
            self.exhausted_sources += 1;
        }
        Ok(false)
    }

    fn load_from_memtable(&mut self, index: usize, target: u64) -> bool {
        let table = self.kind.memtable(&self.view.write_buffers[index]);
        let ends_at = self
            .view
            .write_buffers
            .get(index + 1)
            .map(|next| self.kind.memtable(next).first_record);
        let is_out_of_range = match self.order {
            Order::OldestFirst => ends_at.is_some_and(|end| end <= target),
            Order::NewestFirst => table.first_record > target,
        };
        if is_out_of_range {
            return false;
        }
        let mut link = self.next_link.unwrap_or_else(|| table.chain_head(self.key));
        match self.order {
            Order::OldestFirst => {
                if self.next_link.is_some() {
                    return false;
                }
                self.next_link = Some(0);
                table.chain_from_oldest(link, &mut self.batch);
                self.batch.last().is_some_and(|&last| last >= target)
            }
            Order::NewestFirst => {
                self.batch.clear();
                while link != 0 && self.batch.len() < CHAIN_BATCH_LEN {
                    let (relative_number, previous_link) = table.chain_entry(link);
                    let number = table.first_record + u64::from(relative_number);
                    if number <= target {
                        self.batch.push(number);
                    }
                    link = previous_link;
                }
                self.next_link = Some(link);
                self.batch.reverse();
                !self.batch.is_empty()
            }
        }
    }
}

/// The union of several posting lists.
pub(crate) struct PostingUnion<'v>(pub Vec<PostingCursor<'v>>);

impl PostingUnion<'_> {
    fn seek(&mut self, target: u64) -> Result<Option<u64>, HistoryError> {
        let mut best: Option<u64> = None;
        for postings in &mut self.0 {
            if let Some(found) = postings.seek(target)? {
                best = Some(match (best, postings.order) {
                    (None, _) => found,
                    (Some(best), Order::OldestFirst) => best.min(found),
                    (Some(best), Order::NewestFirst) => best.max(found),
                });
            }
        }
        Ok(best)
    }
}

/// The record numbers in a range that occur in every group. With no groups, the whole range.
pub(crate) struct Candidates<'v> {
    groups: Vec<PostingUnion<'v>>,
    order: Order,
    /// The remaining range, `low..high`.
    low: u64,
    high: u64,
}

impl<'v> Candidates<'v> {
    pub fn new(groups: Vec<PostingUnion<'v>>, order: Order, low: u64, high: u64) -> Self {
        Self {
            groups,
            order,
            low,
            high,
        }
    }

    /// Returns the next candidate in the sort order.
    pub fn next(&mut self) -> Result<Option<u64>, HistoryError> {
        while self.low < self.high {
            let target = match self.order {
                Order::OldestFirst => self.low,
                Order::NewestFirst => self.high - 1,
            };
            let mut candidate = target;
            for group in &mut self.groups {
                let Some(found) = group.seek(candidate)? else {
                    self.high = self.low;
                    return Ok(None);
                };
                candidate = found;
                if candidate != target {
                    break;
                }
            }
            match self.order {
                Order::OldestFirst => self.low = candidate,
                Order::NewestFirst if candidate < self.low => self.high = self.low,
                Order::NewestFirst => self.high = candidate + 1,
            }
            if candidate == target {
                match self.order {
                    Order::OldestFirst => self.low += 1,
                    Order::NewestFirst => self.high -= 1,
                }
                return Ok(Some(candidate));
            }
        }
        Ok(None)
    }
}
