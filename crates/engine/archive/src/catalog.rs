//! Decides, from names alone, which objects a chain is read from.
//!
//! A block can be stored in a *small object* (as first uploaded), a *merged object* (many small ones
//! combined) and *repair copies* (written again after damage). The last two are both called copies.
//!
//! The *plan* holds one choice for each block: a repair copy is preferred to a merged object, and a merged
//! object to small ones. The others are *fallbacks*, which are read only when the plan fails.

use crate::pack::{ObjectBlocks, height_to_name, parse_height, parse_number};
use crate::{ArchiveError, Store, Timeline};
use bytes::Bytes;
use jiff::Timestamp;
use journal::{Damage, HEADER_BYTES, Header};
use ledger::Height;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// An object that holds blocks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CatalogEntry {
    pub(crate) object: String,
    pub(crate) first_height: Height,
    /// The last block that is expected in it. For a small object, this is estimated from the name of the next
    /// one.
    pub(crate) last_height: Height,
    /// Blocks above this height are past a fork and belong to another timeline.
    pub(crate) fork_height: Height,
    pub(crate) bytes: u64,
    /// When a merged object or repair copy was written. `None` for a small object.
    pub(crate) copied_at: Option<Timestamp>,
    pub(crate) is_repair: bool,
}

/// A timeline, and the last of its blocks that belongs to a chain.
#[derive(Clone, Debug)]
pub(crate) struct TimelineSpan {
    pub(crate) timeline: Timeline,
    pub(crate) last_height: Height,
}

pub(crate) struct Catalog {
    /// The chain's own timeline, then its ancestors, then branches that hold repair copies of shared blocks.
    spans: Vec<TimelineSpan>,
    /// Ordered by first block.
    plan: Vec<CatalogEntry>,
    /// All merged objects and repair copies.
    copies: Vec<CatalogEntry>,
}

impl Timeline {
    fn copies_folder(&self) -> String {
        format!("{}/merged/{}", self.ledger, self.name)
    }

    pub(crate) fn merged_object(&self, first: Height, last: Height) -> String {
        format!(
            "{}/{}-{}",
            self.copies_folder(),
            height_to_name(first),
            height_to_name(last)
        )
    }

    /// The time in the name keeps a repair from colliding with the damaged object that it replaces.
    pub(crate) fn repair_object(&self, first: Height, last: Height) -> String {
        format!(
            "{}-{:020}",
            self.merged_object(first, last),
            Timestamp::now().as_nanosecond()
        )
    }

    /// The small object that starts with block `first`.
    pub(crate) fn small_entry(&self, first: Height, last: Height, bytes: u64) -> CatalogEntry {
        CatalogEntry {
            object: self.small_object(first),
            first_height: first,
            last_height: last,
            fork_height: Height(u64::MAX),
            bytes,
            copied_at: None,
            is_repair: false,
        }
    }
}

impl Catalog {
    /// Lists the objects of one timeline, without its ancestors.
    pub(crate) fn for_timeline(store: &Store, timeline: &Timeline) -> Result<Self, ArchiveError> {
        Self::for_spans(store, vec![TimelineSpan::unbounded(timeline)])
    }

    /// Small objects are listed only where no copy covers them, because there can be millions.
    pub(crate) fn for_spans(store: &Store, spans: Vec<TimelineSpan>) -> Result<Self, ArchiveError> {
        let mut copies = Vec::new();
        for TimelineSpan {
            timeline,
            last_height: until,
        } in &spans
        {
            let copies_in_span = store
                .list_copies(timeline)?
                .into_iter()
                .filter(|copy| copy.first_height <= *until);
            copies.extend(copies_in_span.map(|copy| CatalogEntry {
                last_height: copy.last_height.min(*until),
                fork_height: *until,
                ..copy
            }));
        }
        let mut covered = HeightSet::default();
        let non_redundant = copies
            .iter()
            .filter(|copy| covered.add(copy.first_height.0, copy.last_height.0));
        let mut plan: Vec<CatalogEntry> = non_redundant.cloned().collect();
        for span in &spans {
            plan.extend(span.small_objects(store, &covered.gaps())?);
        }
        plan.sort_by_key(|entry| entry.first_height);
        Ok(Self { spans, plan, copies })
    }

    pub(crate) fn spans(&self) -> &[TimelineSpan] {
        &self.spans
    }

    pub(crate) fn plan(&self) -> &[CatalogEntry] {
        &self.plan
    }

    /// Every object that may hold block `height` or the rest of its planned object, and the last height that
    /// they were listed for.
    pub(crate) fn fallbacks(
        &self,
        store: &Store,
        height: Height,
    ) -> Result<(Vec<CatalogEntry>, Height), ArchiveError> {
        let plan_index = self.plan.partition_point(|entry| entry.first_height <= height);
        let nearby = &self.plan[plan_index.saturating_sub(2)..plan_index];
        let from = nearby.first().map_or(height, |entry| entry.first_height);
        let to = nearby
            .iter()
            .map(|entry| entry.last_height)
            .fold(height, Height::max);
        let mut fallbacks = Vec::new();
        for span in &self.spans {
            let small_objects = span.small_objects(store, &[from..=to])?;
            // An object may reach past a stray name, so the estimate of its last block cannot rule it out.
            let skipped = small_objects
                .partition_point(|entry| entry.first_height <= height)
                .saturating_sub(2);
            fallbacks.extend(small_objects.into_iter().skip(skipped).map(|entry| CatalogEntry {
                last_height: entry.last_height.max(height),
                ..entry
            }));
        }
        let overlaps = |copy: &&CatalogEntry| copy.first_height <= to && copy.last_height >= height;
        fallbacks.extend(self.copies.iter().filter(overlaps).cloned());
        fallbacks.sort_by_key(|entry| entry.first_height);
        Ok((fallbacks, to))
    }

    /// The error for a block that no object holds.
    pub(crate) fn missing_block_error(&self, store: &Store, height: Height) -> ArchiveError {
        match self
            .spans
            .iter()
            .find(|span| span.timeline.first_height <= height)
        {
            Some(owner) => ArchiveError::Missing {
                height,
                timeline: store.url(&owner.timeline.folder()),
            },
            None => {
                let oldest = self
                    .spans
                    .iter()
                    .map(|span| &span.timeline)
                    .min()
                    .expect("a chain has a timeline");
                ArchiveError::Orphaned {
                    timeline: store.url(&oldest.folder()),
                    first_height: oldest.first_height,
                }
            }
        }
    }
}

impl TimelineSpan {
    pub(crate) fn unbounded(timeline: &Timeline) -> Self {
        Self {
            timeline: timeline.clone(),
            last_height: Height(u64::MAX),
        }
    }

    /// The small objects that start in these ascending ranges.
    pub(crate) fn small_objects(
        &self,
        store: &Store,
        ranges: &[RangeInclusive<Height>],
    ) -> Result<Vec<CatalogEntry>, ArchiveError> {
        let folder = self.timeline.folder();
        let full_listing = match store.supports_offset_listing() {
            true => None,
            false => Some(store.list_heights(&folder, self.timeline.first_height..=self.last_height)?),
        };
        let mut entries = Vec::new();
        for range in ranges {
            let (from, to) = (
                self.timeline.first_height.max(*range.start()),
                self.last_height.min(*range.end()),
            );
            let listed = match &full_listing {
                _ if from > to => continue,
                Some(full_listing) => full_listing[full_listing.partition_point(|it| it.0 < from)
                    ..full_listing.partition_point(|it| it.0 <= to)]
                    .to_vec(),
                None => store.list_heights(&folder, from..=to)?,
            };
            let last_heights = listed
                .iter()
                .skip(1)
                .map(|(next, _)| Height(next.0 - 1))
                .chain([to]);
            entries.extend(
                listed
                    .iter()
                    .zip(last_heights)
                    .map(|(&(first, bytes), last)| CatalogEntry {
                        fork_height: self.last_height,
                        ..self.timeline.small_entry(first, last, bytes)
                    }),
            );
        }
        Ok(entries)
    }
}

impl Store {
    /// The repair copies of a timeline, newest first, and then its merged objects.
    pub(crate) fn list_copies(&self, timeline: &Timeline) -> Result<Vec<CatalogEntry>, ArchiveError> {
        let folder = timeline.copies_folder();
        let parsed = self.list(&folder)?.into_iter().filter_map(|listed| {
            let mut fields = listed.name.splitn(3, '-');
            let (first, last) = (parse_height(fields.next()?)?, parse_height(fields.next()?)?);
            let repaired_at_ns = fields.next().map_or(Some(0), parse_number)?;
            let entry = CatalogEntry {
                object: format!("{folder}/{}", listed.name),
                copied_at: Some(listed.written_at),
                is_repair: repaired_at_ns > 0,
                ..timeline.small_entry(first, last, listed.bytes)
            };
            (first <= last).then_some((repaired_at_ns, entry))
        });
        let mut copies: Vec<(u64, CatalogEntry)> = parsed.collect();
        copies.sort_by_key(|(repaired_at_ns, entry)| {
            (
                Reverse(*repaired_at_ns),
                entry.first_height,
                Reverse(entry.last_height),
            )
        });
        Ok(copies.into_iter().map(|(_, entry)| entry).collect())
    }

    /// Downloads and parses an object. Returns what can be used of it, and its damage if it has any.
    pub(crate) fn load_object(
        &self,
        entry: &CatalogEntry,
    ) -> Result<(ObjectBlocks, Option<ArchiveError>), ArchiveError> {
        match self.get_if_present(&entry.object)? {
            Some(bytes) => Ok(self.parse_object(entry, bytes)),
            None => Ok((
                ObjectBlocks::default(),
                Some(self.damage_error(entry, entry.first_height, Damage::Truncated)),
            )),
        }
    }

    pub(crate) fn parse_object(
        &self,
        entry: &CatalogEntry,
        bytes: Bytes,
    ) -> (ObjectBlocks, Option<ArchiveError>) {
        let (mut content, damage) = ObjectBlocks::parse(bytes, entry.first_height);
        content
            .blocks
            .retain(|(header, _)| header.height <= entry.fork_height);
        // The name of a copy states its last block, so a truncation between two blocks shows.
        let next = content
            .last_header()
            .map_or(entry.first_height, |last| Height(last.height.0 + 1));
        let truncated =
            (entry.copied_at.is_some() && next <= entry.last_height).then_some((next, Damage::Truncated));
        let damage = damage
            .filter(|(height, _)| *height <= entry.fork_height)
            .or(truncated);
        (
            content,
            damage.map(|(height, damage)| self.damage_error(entry, height, damage)),
        )
    }

    pub(crate) fn damage_error(&self, entry: &CatalogEntry, height: Height, damage: Damage) -> ArchiveError {
        ArchiveError::Damaged {
            object: self.url(&entry.object),
            height,
            damage,
        }
    }

    /// The header of an object's first block, if it is intact.
    pub(crate) fn first_header(&self, entry: &CatalogEntry) -> Result<Option<Header>, ArchiveError> {
        if entry.bytes < HEADER_BYTES as u64 {
            return Ok(None);
        }
        let start = self.get_range(&entry.object, 0..HEADER_BYTES as u64)?;
        Ok(Header::decode(&start)
            .ok()
            .filter(|header| header.height == entry.first_height))
    }
}

/// A set of heights, stored as the first and last of each maximal run.
#[derive(Default)]
struct HeightSet(BTreeMap<u64, u64>);

impl HeightSet {
    /// Returns whether the set grew.
    fn add(&mut self, mut first: u64, mut last: u64) -> bool {
        while let Some((&start, &end)) = self
            .0
            .range(..=last + 1)
            .next_back()
            .filter(|(_, end)| **end + 1 >= first)
        {
            if start <= first && last <= end {
                return false;
            }
            self.0.remove(&start);
            (first, last) = (first.min(start), last.max(end));
        }
        self.0.insert(first, last);
        true
    }

    fn gaps(&self) -> Vec<RangeInclusive<Height>> {
        let starts = [1].into_iter().chain(self.0.values().map(|last| last + 1));
        let ends = self.0.keys().map(|first| first - 1).chain([u64::MAX]);
        let gaps = starts.zip(ends).filter(|(start, end)| start <= end);
        gaps.map(|(start, end)| Height(start)..=Height(end)).collect()
    }
}
