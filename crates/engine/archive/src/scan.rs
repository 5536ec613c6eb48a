//! Reads a chain's blocks in order, taking each from any object that has an intact copy.

use crate::catalog::{Catalog, CatalogEntry};
use crate::pack::ObjectBlocks;
use crate::store::Prefetched;
use crate::{ArchiveError, Store};
use bytes::Bytes;
use journal::{Damage, Head, Header};
use ledger::Height;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};

/// State shared by the scans of one chain.
#[derive(Default)]
pub(crate) struct SharedScanState {
    /// The object that a single block was last read from. Callers often ask for the next block, too.
    last_object: Mutex<Option<(String, Arc<ObjectBlocks>)>>,
    /// The damage found so far, by object.
    damage: Mutex<BTreeMap<String, String>>,
}

impl SharedScanState {
    pub(crate) fn damage(&self) -> Vec<String> {
        self.damage
            .lock()
            .expect("the scan lock is not poisoned")
            .values()
            .cloned()
            .collect()
    }
}

pub(crate) struct Scan<'a> {
    store: &'a Store,
    catalog: &'a Catalog,
    scan_state: &'a SharedScanState,
    planned: ObjectQueue,
    fallbacks: ObjectQueue,
    /// The fallbacks were listed for blocks up to this height.
    fallbacks_until: Height,
    /// Downloaded objects that still hold blocks from `next_height` on.
    loaded: Vec<(CatalogEntry, Arc<ObjectBlocks>)>,
    /// Failures that could explain why a block has no copy, each with the last height that it can concern.
    errors: Vec<(Height, ArchiveError)>,
    next_height: Height,
    until: Height,
    previous_head: Option<Head>,
}

/// Objects that are yet to be read, ordered by first block.
#[derive(Default)]
struct ObjectQueue {
    entries: VecDeque<CatalogEntry>,
    /// `None` if objects are downloaded on demand.
    prefetched: Option<Prefetched>,
}

impl ObjectQueue {
    fn on_demand(entries: &[CatalogEntry], from: Height, until: Height) -> Self {
        let in_range = entries.iter().take_while(|entry| entry.first_height <= until);
        let entries: VecDeque<CatalogEntry> = in_range
            .filter(|entry| entry.last_height >= from)
            .cloned()
            .collect();
        Self {
            entries,
            prefetched: None,
        }
    }

    fn new(store: &Store, entries: &[CatalogEntry], from: Height, until: Height) -> Self {
        let entries = Self::on_demand(entries, from, until).entries;
        let prefetched = (from < until).then(|| {
            let names: Vec<String> = entries.iter().map(|entry| entry.object.clone()).collect();
            store.prefetch(names.into_iter())
        });
        Self { entries, prefetched }
    }

    /// The next object that may hold this block, with its bytes if they were prefetched.
    fn pop(&mut self, height: Height) -> Option<(CatalogEntry, Option<Result<Bytes, object_store::Error>>)> {
        loop {
            let entry = self.entries.pop_front_if(|entry| entry.first_height <= height)?;
            let bytes = self.prefetched.as_ref().and_then(|fetched| fetched.recv().ok());
            if entry.last_height >= height {
                return Some((entry, bytes));
            }
        }
    }
}

impl<'a> Scan<'a> {
    pub(crate) fn new(
        store: &'a Store,
        catalog: &'a Catalog,
        scan_state: &'a SharedScanState,
        from: Height,
        until: Height,
    ) -> Self {
        Self {
            store,
            catalog,
            scan_state,
            planned: ObjectQueue::new(store, catalog.plan(), from, until),
            fallbacks: ObjectQueue::default(),
            fallbacks_until: Height(0),
            loaded: Vec::new(),
            errors: Vec::new(),
            next_height: from,
            until,
            previous_head: None,
        }
    }

    /// Like [`Scan::new`], without prefetching, for a caller that may stop early.
    pub(crate) fn on_demand(
        store: &'a Store,
        catalog: &'a Catalog,
        scan_state: &'a SharedScanState,
        from: Height,
        until: Height,
    ) -> Self {
        Self {
            planned: ObjectQueue::on_demand(catalog.plan(), from, until),
            until,
            ..Self::new(store, catalog, scan_state, from, Height(0))
        }
    }

    /// Returns the result of `decode` for the first copy of the next block that it accepts. The scan ends
    /// after an error.
    pub(crate) fn next_with<T>(
        &mut self,
        mut decode: impl FnMut(&Header, &Bytes) -> Result<T, Damage>,
    ) -> Option<Result<T, ArchiveError>> {
        if self.next_height > self.until {
            return None;
        }
        let block = self.find_intact_copy(&mut decode);
        match block {
            Ok(_) => self.next_height.0 += 1,
            Err(_) => self.until = Height(0),
        }
        Some(block)
    }

    fn find_intact_copy<T>(
        &mut self,
        decode: &mut impl FnMut(&Header, &Bytes) -> Result<T, Damage>,
    ) -> Result<T, ArchiveError> {
        let height = self.next_height;
        self.loaded
            .retain(|(_, content)| content.last_header().is_some_and(|last| last.height >= height));
        self.errors.retain(|(last, _)| *last >= height);
        for candidate in 0.. {
            if candidate == self.loaded.len() && !self.load_more()? {
                break;
            }
            let (entry, content) = &self.loaded[candidate];
            let Some((header, ciphertext)) = content.block(height) else {
                continue;
            };
            match self
                .check_position(header)
                .and_then(|()| decode(header, ciphertext))
            {
                Ok(block) => {
                    self.previous_head = Some(header.as_head());
                    return Ok(block);
                }
                Err(damage) => {
                    let entry = CatalogEntry {
                        last_height: height,
                        ..entry.clone()
                    };
                    self.record_error(&entry, self.store.damage_error(&entry, height, damage));
                }
            }
        }
        // A store that failed to respond may well have the block, so its error goes first.
        self.errors.sort_by_key(|(_, error)| error.is_damage());
        let error = self.errors.drain(..).next().map(|(_, error)| error);
        Err(error.unwrap_or_else(|| self.catalog.missing_block_error(self.store, height)))
    }

    fn check_position(&self, header: &Header) -> Result<(), Damage> {
        let mut spans_starting_here =
            self.catalog.spans().iter().filter(|span| {
                span.timeline.first_height == header.height && span.last_height >= header.height
            });
        if spans_starting_here.any(|span| !span.timeline.starts_with_hash(header.hash)) {
            return Err(Damage::HashMismatch);
        }
        self.previous_head.as_ref().map_or(Ok(()), |previous_head| {
            header.check_follows(self.store.shard(), previous_head)
        })
    }

    /// Loads one more object that may hold the next block. Returns false if there is none.
    fn load_more(&mut self) -> Result<bool, ArchiveError> {
        let height = self.next_height;
        let mut next_object = self.planned.pop(height);
        if next_object.is_none() && self.fallbacks_until < height {
            let (mut fallbacks, until) = self.catalog.fallbacks(self.store, height)?;
            fallbacks.retain(|fallback| {
                !self
                    .loaded
                    .iter()
                    .any(|(entry, _)| entry.object == fallback.object)
            });
            self.fallbacks = ObjectQueue::new(self.store, &fallbacks, height, until.min(self.until));
            self.fallbacks_until = until;
        }
        if next_object.is_none() {
            next_object = self.fallbacks.pop(height);
        }
        let Some((entry, prefetched)) = next_object else {
            return Ok(false);
        };
        let content = self.load_content(&entry, prefetched);
        self.loaded.push((entry, content));
        Ok(true)
    }

    fn load_content(
        &mut self,
        entry: &CatalogEntry,
        prefetched: Option<Result<Bytes, object_store::Error>>,
    ) -> Arc<ObjectBlocks> {
        let scan_state = self.scan_state;
        let last_object = || {
            scan_state
                .last_object
                .lock()
                .expect("the scan lock is not poisoned")
        };
        let is_single_read = prefetched.is_none();
        if let Some((_, content)) = last_object()
            .as_ref()
            .filter(|(object, _)| *object == entry.object)
        {
            return content.clone();
        }
        let bytes = match prefetched {
            Some(bytes) => bytes.map_err(|error| self.store.store_error("read", &entry.object, error)),
            None => self.store.get(&entry.object),
        };
        let (content, fault) = match bytes {
            Ok(bytes) => self.store.parse_object(entry, bytes),
            // It expired after it was listed, so another object has its blocks.
            Err(error) if error.is_not_found() => (ObjectBlocks::default(), None),
            Err(error) => (ObjectBlocks::default(), Some(error)),
        };
        let content = Arc::new(content);
        match fault {
            Some(error) => self.record_error(entry, error),
            None if is_single_read => *last_object() = Some((entry.object.clone(), content.clone())),
            None => {}
        }
        content
    }

    fn record_error(&mut self, entry: &CatalogEntry, error: ArchiveError) {
        let mut damage = self
            .scan_state
            .damage
            .lock()
            .expect("the scan lock is not poisoned");
        damage
            .entry(entry.object.clone())
            .or_insert_with(|| error.to_string());
        self.errors.push((entry.last_height, error));
    }
}
