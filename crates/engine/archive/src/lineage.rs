//! Finds the timelines that a chain is made of, by the hashes at their forks. It needs no key.

use crate::catalog::{Catalog, TimelineSpan};
use crate::scan::{Scan, SharedScanState};
use crate::{ArchiveError, Store, Timeline};
use journal::{Damage, Header};
use ledger::Height;

impl Store {
    /// The catalog of a timeline and of the ancestors that can be identified. The blocks of a lost ancestor
    /// are missing from it, unless the timeline has repair copies of them.
    pub(crate) fn lineage_catalog(
        &self,
        timeline: &Timeline,
        timelines: &[Timeline],
    ) -> Result<Catalog, ArchiveError> {
        let mut spans = vec![TimelineSpan::unbounded(timeline)];
        while let Some(parent) = self.find_parent(&spans, timelines)? {
            spans.push(parent);
        }
        // The writer of a branch repairs the blocks that it shares with this chain, too.
        let ancestry = spans.clone();
        for branch in timelines
            .iter()
            .filter(|timeline| ancestry.iter().all(|span| span.timeline != **timeline))
        {
            if !self
                .list_copies(branch)?
                .iter()
                .any(|copy| copy.first_height < branch.first_height)
            {
                continue;
            }
            let parent = self.find_parent(&[TimelineSpan::unbounded(branch)], timelines)?;
            let last_shared = parent.and_then(|parent| {
                let span = ancestry.iter().find(|span| span.timeline == parent.timeline)?;
                Some(span.last_height.min(parent.last_height))
            });
            spans.extend(last_shared.map(|until| TimelineSpan {
                timeline: branch.clone(),
                last_height: until,
            }));
        }
        Catalog::for_spans(self, spans)
    }

    /// Finds the timeline that holds the block before the first one of the oldest span.
    fn find_parent(
        &self,
        spans: &[TimelineSpan],
        timelines: &[Timeline],
    ) -> Result<Option<TimelineSpan>, ArchiveError> {
        let TimelineSpan {
            timeline: child,
            last_height: until,
        } = spans.last().expect("a chain has a timeline");
        if child.first_height == Height(1) {
            return Ok(None);
        }
        let fork_height = Height(child.first_height.0 - 1);
        let Some(first_header) =
            self.find_header(&Catalog::for_timeline(self, child)?, child.first_height, |_| true)?
        else {
            return Ok(None);
        };
        let mut candidates: Vec<&Timeline> = timelines
            .iter()
            .rev()
            .filter(|timeline| spans.iter().all(|span| span.timeline != **timeline))
            .collect();
        // A later timeline can hold the block only as a repair copy.
        candidates.sort_by_key(|timeline| timeline.first_height > fork_height);
        for timeline in candidates {
            let catalog = Catalog::for_timeline(self, timeline)?;
            if self
                .find_header(&catalog, fork_height, |header| {
                    header.hash == first_header.previous_hash
                })?
                .is_some()
            {
                return Ok(Some(TimelineSpan {
                    timeline: timeline.clone(),
                    last_height: fork_height.min(*until),
                }));
            }
        }
        Ok(None)
    }

    /// Returns the first header at this height that satisfies `accepts`. No key is needed.
    fn find_header(
        &self,
        catalog: &Catalog,
        height: Height,
        accepts: impl Fn(&Header) -> bool,
    ) -> Result<Option<Header>, ArchiveError> {
        let scan_state = SharedScanState::default();
        let mut scan = Scan::new(self, catalog, &scan_state, height, height);
        match scan.next_with(|header, _| {
            accepts(header)
                .then(|| header.clone())
                .ok_or(Damage::HashMismatch)
        }) {
            Some(Err(error)) if error.is_damage() => Ok(None),
            header => header.transpose(),
        }
    }
}
