//! The map: a directory in memory over copy-on-write pages.

use crate::page::{KeyFilter, Page};
use crate::{PAGE_BYTES, STORE, StoredPage};
use rpds::RedBlackTreeMapSync as Map;
use std::fmt;
use std::sync::Arc;

/// An ordered map from keys of `N` bytes to byte strings. A clone shares its pages with the original.
///
/// Only the page that was changed last stays in memory, so changes are cheapest in the order of their keys.
#[derive(Clone, Default)]
pub struct SpillMap<const N: usize> {
    /// By the lowest key that each may hold.
    slots: Map<[u8; N], Slot<N>>,
    last_changed: Option<[u8; N]>,
    size: usize,
}

#[derive(Clone)]
struct Slot<const N: usize> {
    filter: KeyFilter,
    content: Content<N>,
}

#[derive(Clone)]
enum Content<const N: usize> {
    Resident(Arc<Page<N>>),
    Spilled(Arc<dyn StoredPage>),
}

impl<const N: usize> Slot<N> {
    fn new(page: Page<N>) -> Self {
        let mut filter = KeyFilter::default();
        for key in &page.keys {
            filter.insert(key);
        }
        Self {
            filter,
            content: Content::Resident(Arc::new(page)),
        }
    }

    fn page(&self) -> Arc<Page<N>> {
        match &self.content {
            Content::Resident(page) => page.clone(),
            Content::Spilled(stored) => Arc::new(Page::decode(&stored.read())),
        }
    }

    fn page_mut(&mut self) -> &mut Page<N> {
        self.content = Content::Resident(self.page());
        match &mut self.content {
            Content::Resident(page) => Arc::make_mut(page),
            Content::Spilled(_) => unreachable!("the page was just loaded"),
        }
    }

    fn spill(&mut self) {
        if let Some(stored) = STORE.get().and_then(|store| store.put(self.page().encode())) {
            self.content = Content::Spilled(stored);
        }
    }
}

impl<const N: usize> SpillMap<N> {
    /// The number of entries.
    #[must_use]
    pub fn size(&self) -> usize {
        self.size
    }

    /// The number of pages that are in memory.
    #[must_use]
    pub fn resident_pages(&self) -> usize {
        self.slots
            .values()
            .filter(|it| matches!(it.content, Content::Resident(_)))
            .count()
    }

    /// Looks up a value.
    #[must_use]
    pub fn get(&self, key: [u8; N]) -> Option<Vec<u8>> {
        if self.size == 0 {
            return None;
        }
        let (_, slot) = self.slots.range(..=key).next_back()?;
        let page = slot.filter.may_contain(&key).then(|| slot.page())?;
        let index = page.keys.binary_search(&key).ok()?;
        Some(page.value(index).to_vec())
    }

    /// The entries from `first` to `last`, inclusive. Pages are read as the iterator reaches them.
    pub fn range(
        &self,
        first: [u8; N],
        last: [u8; N],
    ) -> impl DoubleEndedIterator<Item = ([u8; N], Vec<u8>)> {
        let slots = self.slots.range(self.page_start(first).min(last)..=last);
        slots.flat_map(move |(_, slot)| {
            let page = slot.page();
            let start = page.keys.partition_point(|it| *it < first);
            let end = page.keys.partition_point(|it| *it <= last);
            (start..end).map(move |index| (page.keys[index], page.value(index).to_vec()))
        })
    }

    /// All entries, in the order of their keys.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = ([u8; N], Vec<u8>)> {
        self.range([0; N], [u8::MAX; N])
    }

    /// Adds or replaces an entry.
    pub fn insert(&mut self, key: [u8; N], value: &[u8]) {
        let start = self.page_start(key);
        let slot = self.slot_mut(start);
        slot.filter.insert(&key);
        let page = slot.page_mut();
        let is_new = page.insert(key, value);
        if page.encoded_bytes() > PAGE_BYTES && page.keys.len() > 1 {
            self.split(start, key);
        }
        self.size += usize::from(is_new);
    }

    /// Removes an entry, and returns its value.
    pub fn remove(&mut self, key: [u8; N]) -> Option<Vec<u8>> {
        let value = self.get(key)?;
        let start = self.page_start(key);
        let page = self.slot_mut(start).page_mut();
        page.remove(key);
        if page.keys.is_empty() {
            self.slots.remove_mut(&start);
        }
        self.size -= 1;
        Some(value)
    }

    fn page_start(&self, key: [u8; N]) -> [u8; N] {
        self.slots
            .range(..=key)
            .next_back()
            .map_or([0; N], |(start, _)| *start)
    }

    /// Spills the page that was changed before, if it is another one.
    fn slot_mut(&mut self, start: [u8; N]) -> &mut Slot<N> {
        if let Some(previous) = self.last_changed.replace(start)
            && previous != start
            && let Some(slot) = self.slots.get_mut(&previous)
        {
            slot.spill();
        }
        if !self.slots.contains_key(&start) {
            self.slots.insert_mut(start, Slot::new(Page::default()));
        }
        self.slots.get_mut(&start).expect("the slot exists")
    }

    fn split(&mut self, start: [u8; N], inserted: [u8; N]) {
        let is_last_page = start == self.page_start([u8::MAX; N]);
        let page = self.slot_mut(start).page_mut();
        // Ascending keys leave full pages behind.
        let is_append = is_last_page && page.keys.last() == Some(&inserted);
        let count = page.keys.len();
        let upper = page.split_off(if is_append { count - 1 } else { count / 2 });
        let upper_start = upper.keys[0];
        // The copy has no spare capacity.
        let mut lower = Slot::new(page.clone());
        let mut upper = Slot::new(upper);
        if inserted < upper_start {
            upper.spill();
        } else {
            lower.spill();
            self.last_changed = Some(upper_start);
        }
        self.slots.insert_mut(start, lower);
        self.slots.insert_mut(upper_start, upper);
    }
}

/// Page boundaries depend on the order of changes, and have no meaning.
impl<const N: usize> PartialEq for SpillMap<N> {
    fn eq(&self, other: &Self) -> bool {
        self.size == other.size && self.iter().eq(other.iter())
    }
}

impl<const N: usize> Eq for SpillMap<N> {}

impl<const N: usize> fmt::Debug for SpillMap<N> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_map().entries(self.iter()).finish()
    }
}
