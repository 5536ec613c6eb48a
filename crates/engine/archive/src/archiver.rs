//! Uploads a journal's final blocks to the archive, without gaps and without overwriting anything.
//!
//! Each object starts where the previous one ends, and its name can be taken only once. Two writers can
//! therefore archive the same chain during a failover: the second finds the name taken and continues after
//! the first one's object.

use crate::catalog::Catalog;
use crate::merged::{MERGE_AFTER_OBJECTS, UnmergedObjects};
use crate::pack::{OBJECT_TARGET_BYTES, Pack};
use crate::store::PutOutcome;
use crate::timeline::ledger_name;
use crate::{ArchiveError, Merge, Store, Timeline};
use journal::{BlockReader, Head, ShardId};
use ledger::{Height, TimestampNs};
use std::sync::Arc;

/// After this long without an upload, the cached position is discarded and the end of the archive is looked
/// up again.
const POSITION_MAX_AGE_NS: u64 = 3_600_000_000_000;

/// Archives one journal.
pub struct Archiver {
    store: Arc<Store>,
    /// `None` until it has been looked up.
    position: Option<UploadPosition>,
    /// Uploads that have not been reported yet.
    unreported_uploads: UploadSummary,
    /// The number of small objects per merged object.
    objects_per_merge: u64,
    due_merges: Vec<Merge>,
    refuses_other_ledgers: bool,
    /// The object name of the last completeness record.
    last_completeness_object: Option<String>,
    /// The timeline that an earlier archiver of this journal continued.
    earlier_timeline: Option<Timeline>,
}

/// Where the next block goes.
struct UploadPosition {
    /// `None` if the next block starts a timeline.
    timeline: Option<Timeline>,
    /// The last archived block.
    last_archived: Head,
    /// `None` until it has been looked up.
    unmerged: Option<UnmergedObjects>,
    /// The blocks up to here were archived once and are lost. They are written as repair copies, because a
    /// small object could end up behind the name of a damaged one.
    lost_until: Height,
}

/// The result of an upload.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UploadSummary {
    /// The last block of the journal that is in the archive.
    pub height: Height,
    /// How many objects were written.
    pub objects: u64,
    /// Their total size.
    pub bytes: u64,
}

impl UploadPosition {
    fn new(timeline: Option<Timeline>, last_archived: Head) -> Self {
        Self {
            timeline,
            last_archived,
            unmerged: None,
            lost_until: Height(0),
        }
    }
}

impl Archiver {
    /// Continues where the archive ends.
    #[must_use]
    pub fn new(store: Arc<Store>) -> Self {
        Self {
            store,
            position: None,
            unreported_uploads: UploadSummary::default(),
            objects_per_merge: MERGE_AFTER_OBJECTS,
            due_merges: Vec::new(),
            refuses_other_ledgers: false,
            last_completeness_object: None,
            earlier_timeline: None,
        }
    }

    /// Sets the number of small objects per merged object. The default is 10,000.
    #[must_use]
    pub fn with_objects_per_merge(self, objects_per_merge: u64) -> Self {
        Self {
            objects_per_merge,
            ..self
        }
    }

    /// Sets whether the archiver refuses to add its ledger to an archive that holds another one.
    #[must_use]
    pub fn refusing_other_ledgers(self, refuses_other_ledgers: bool) -> Self {
        Self {
            refuses_other_ledgers,
            ..self
        }
    }

    /// Sets the timeline that an earlier archiver of this journal continued. Uploads can then resume even if
    /// the journal has lost the old blocks that identify it.
    #[must_use]
    pub fn with_earlier_timeline(self, earlier_timeline: Option<Timeline>) -> Self {
        Self {
            earlier_timeline,
            ..self
        }
    }

    /// Starts a new timeline after block `last`, even if an existing one ends exactly there. A restore uses
    /// this.
    ///
    /// # Errors
    /// [`ArchiveError::Journal`].
    pub fn with_new_timeline(
        store: Arc<Store>,
        blocks: &dyn BlockReader,
        last: Height,
    ) -> Result<Self, ArchiveError> {
        Ok(Self {
            position: Some(UploadPosition::new(None, head_at(blocks, last)?)),
            ..Self::new(store)
        })
    }

    /// The timeline that the last upload continued. `None` if the archive is ahead of the journal, or both
    /// are empty.
    #[must_use]
    pub fn timeline(&self) -> Option<&Timeline> {
        self.position.as_ref()?.timeline.as_ref()
    }

    /// Uploads the missing blocks and then runs the merges that are due.
    ///
    /// # Errors
    /// See [`Archiver::upload`] and [`Merge::run`].
    pub fn upload_and_merge(&mut self, blocks: &dyn BlockReader) -> Result<UploadSummary, ArchiveError> {
        let mut summary = self.upload(blocks)?;
        for merge in self.take_merges() {
            if let Some(bytes) = merge.run(&self.store, blocks)? {
                summary.objects += 1;
                summary.bytes += bytes;
            }
        }
        Ok(summary)
    }

    /// Takes the merges that are due after the uploads so far.
    pub fn take_merges(&mut self) -> Vec<Merge> {
        std::mem::take(&mut self.due_merges)
    }

    /// Uploads every final block after the end of the archive.
    ///
    /// # Errors
    /// [`ArchiveError`]. Uploaded objects remain, and the next call continues after them.
    pub fn upload(&mut self, blocks: &dyn BlockReader) -> Result<UploadSummary, ArchiveError> {
        let journal_head = blocks.head();
        let cached_position = self.position.take();
        let mut is_cached = cached_position.is_some();
        let mut position = cached_position.map_or_else(|| self.find_position(blocks), Ok)?;
        let mut conflicting_object = None;
        while position.last_archived.height < journal_head {
            let Some(pack) = next_pack(blocks, self.store.shard(), &position.last_archived)? else {
                break;
            };
            // A machine may have been resumed from an old snapshot, and expiry may have freed the next name
            // since.
            let is_stale = pack.first.timestamp.0 > position.last_archived.timestamp.0 + POSITION_MAX_AGE_NS;
            if std::mem::take(&mut is_cached) && is_stale && position.timeline.is_some() {
                position = self.find_position(blocks)?;
                continue;
            }
            // Every shard forks at a region failover, even one that lost nothing, so that timelines can be paired.
            if pack.first.writer.is_of_failover()
                && position
                    .timeline
                    .as_ref()
                    .is_some_and(|it| it.first_height < pack.first.height)
            {
                position = UploadPosition::new(None, position.last_archived);
            }
            let timeline = position
                .timeline
                .clone()
                .map_or_else(|| begin_timeline(blocks, &pack), Ok)?;
            let mut object = timeline.small_object(pack.first.height);
            // The name is taken, yet the archive still ends before it: that object is damaged.
            if conflicting_object
                .take()
                .is_some_and(|conflicting| conflicting == object)
                || pack.first.height <= position.lost_until
            {
                object = timeline.repair_object(pack.first.height, pack.last.height);
            }
            let bytes = pack.bytes.len() as u64;
            if self.store.put_new(&object, pack.bytes)? == PutOutcome::AlreadyExists {
                conflicting_object = Some(object);
                position = self.find_position(blocks)?;
                continue;
            }
            self.unreported_uploads.objects += 1;
            self.unreported_uploads.bytes += bytes;
            let is_new_timeline = position.timeline.is_none();
            let unmerged = position
                .unmerged
                .or(is_new_timeline.then(|| UnmergedObjects::starting_after(position.last_archived.height)));
            position = UploadPosition {
                unmerged: Some(self.track_for_merge(&timeline, unmerged, bytes, pack.last.height)),
                timeline: Some(timeline),
                last_archived: pack.last.as_head(),
                lost_until: position.lost_until,
            };
        }
        let height = position.last_archived.height;
        self.position = Some(position).filter(|position| position.timeline.is_some());
        let summary = std::mem::take(&mut self.unreported_uploads);
        Ok(UploadSummary { height, ..summary })
    }

    /// Records that the uploaded blocks hold every request up to `until`. The caller must know that all such
    /// requests were final before the last upload started. Returns false if the previous record has vanished,
    /// which suggests that the archive was wiped or replaced.
    ///
    /// # Errors
    /// [`ArchiveError::Store`], or [`ArchiveError::OtherLedger`] if the archive was replaced by another
    /// ledger's.
    pub fn record_completeness(&mut self, until: TimestampNs) -> Result<bool, ArchiveError> {
        let Some(UploadPosition {
            timeline: Some(timeline),
            last_archived,
            ..
        }) = &self.position
        else {
            return Ok(true);
        };
        let is_intact = match &self.last_completeness_object {
            Some(previous) => self.store.get_if_present(previous)?.is_some(),
            None => true,
        };
        if !is_intact && self.refuses_other_ledgers {
            self.store.require_no_other_ledger(Some(&timeline.ledger))?;
        }
        self.last_completeness_object =
            Some(self.store.record_completeness(timeline, last_archived, until)?);
        Ok(is_intact)
    }

    /// Counts the object that was just written, and queues the merges that are due.
    fn track_for_merge(
        &mut self,
        timeline: &Timeline,
        cached: Option<UnmergedObjects>,
        bytes: u64,
        last: Height,
    ) -> UnmergedObjects {
        let found = cached.map_or_else(
            || self.store.list_unmerged(timeline, last),
            |cached| Ok((cached, vec![(bytes, last)])),
        );
        let (mut unmerged, objects) = found.unwrap_or_else(|error| {
            tracing::warn!(%error, "earlier small objects of the archive will not be merged");
            (UnmergedObjects::starting_after(last), Vec::new())
        });
        for (bytes, last) in objects {
            self.due_merges
                .extend(unmerged.add(timeline, bytes, last, self.objects_per_merge));
        }
        unmerged
    }

    /// Finds the end of this journal's timeline or, if that ends with a different block, the last block that
    /// both share.
    fn find_position(&self, blocks: &dyn BlockReader) -> Result<UploadPosition, ArchiveError> {
        let no_timeline = UploadPosition::new(None, Head::default());
        if blocks.head() == Height(0) {
            return Ok(no_timeline);
        }
        let timeline = match self.find_timeline(blocks) {
            Ok(Some(timeline)) => timeline,
            Ok(None) => return Ok(no_timeline),
            Err(error @ ArchiveError::Journal(_)) => self.earlier_timeline_if_newest()?.ok_or(error)?,
            Err(error) => return Err(error),
        };
        let before_timeline = || head_at(blocks, Height(timeline.first_height.0 - 1));
        let extent = self.store.extent(&timeline)?;
        let end = extent
            .last_readable
            .filter(|end| end.height >= timeline.first_height);
        if let Some(end) = end
            && !contains_block(blocks, &end)?
        {
            let catalog = Catalog::for_timeline(&self.store, &timeline)?;
            let last_shared = self
                .find_last_shared_block(&catalog, &timeline, blocks)?
                .map_or_else(before_timeline, Ok)?;
            let is_damage = self.ends_with_foreign_object(&catalog, &last_shared)?;
            return Ok(UploadPosition::new(is_damage.then_some(timeline), last_shared));
        }
        let last_archived = end.map_or_else(before_timeline, Ok)?;
        Ok(UploadPosition {
            lost_until: extent.height.min(blocks.head()),
            ..UploadPosition::new(Some(timeline), last_archived)
        })
    }

    fn find_timeline(&self, blocks: &dyn BlockReader) -> Result<Option<Timeline>, ArchiveError> {
        let ledger = ledger_name(blocks)?;
        let hash_at = |height| Ok::<_, ArchiveError>(blocks.read(height)?.hash);
        let timeline = self.store.timeline_of(&ledger, blocks.head(), hash_at)?;
        if timeline.is_none() && self.refuses_other_ledgers {
            self.store.require_no_other_ledger(Some(&ledger))?;
        }
        Ok(timeline)
    }

    /// Always asks the store, so that an unreachable archive is not mistaken for one that lacks a block.
    fn earlier_timeline_if_newest(&self) -> Result<Option<Timeline>, ArchiveError> {
        let Some(earlier) = &self.earlier_timeline else {
            return self.store.ledgers().map(|_| None);
        };
        let newest = self.store.timelines(&earlier.ledger)?.pop();
        Ok(newest.filter(|newest| newest == earlier))
    }

    /// Whether only one object follows `last_shared`, and it does not link to that block. After a real fork,
    /// the other branch does link to it.
    fn ends_with_foreign_object(&self, catalog: &Catalog, last_shared: &Head) -> Result<bool, ArchiveError> {
        let Some(last) = catalog
            .plan()
            .last()
            .filter(|last| last.first_height.0 == last_shared.height.0 + 1)
        else {
            return Ok(false);
        };
        Ok(self
            .store
            .first_header(last)?
            .is_some_and(|header| header.previous_hash != last_shared.hash))
    }

    /// Binary-searches for the last readable block of a timeline that this journal also has.
    fn find_last_shared_block(
        &self,
        catalog: &Catalog,
        timeline: &Timeline,
        blocks: &dyn BlockReader,
    ) -> Result<Option<Head>, ArchiveError> {
        let (plan, mut last_shared) = (catalog.plan(), None);
        let (mut low, mut high) = (
            plan.partition_point(|entry| entry.last_height < timeline.first_height),
            plan.len(),
        );
        while low < high {
            let middle = low + (high - low) / 2;
            let mut last_matching = None;
            for (header, _) in &self.store.load_object(&plan[middle])?.0.blocks {
                if !contains_block(blocks, &header.as_head())? {
                    break;
                }
                last_matching = Some(header.as_head());
            }
            match last_matching {
                Some(_) => (last_shared, low) = (last_matching, middle + 1),
                None => high = middle,
            }
        }
        Ok(last_shared)
    }
}

fn begin_timeline(blocks: &dyn BlockReader, pack: &Pack) -> Result<Timeline, ArchiveError> {
    let timeline = Timeline::from_first_block(&ledger_name(blocks)?, &pack.first);
    let height = pack.first.height;
    if height > Height(1) {
        tracing::warn!(code = "ARC-0007", %height, line = timeline.name, "the archive has different blocks from this height on, so a new timeline starts");
    }
    Ok(timeline)
}

fn head_at(blocks: &dyn BlockReader, height: Height) -> Result<Head, ArchiveError> {
    match height {
        Height(0) => Ok(Head::default()),
        height => Ok(Head::from_block(&blocks.read(height)?)),
    }
}

/// Whether the journal has exactly this block.
pub(crate) fn contains_block(blocks: &dyn BlockReader, block: &Head) -> Result<bool, ArchiveError> {
    Ok(block.height <= blocks.head() && blocks.read(block.height)?.hash == block.hash)
}

fn next_pack(
    blocks: &dyn BlockReader,
    shard: ShardId,
    previous: &Head,
) -> Result<Option<Pack>, ArchiveError> {
    let next = Height(previous.height.0 + 1);
    let until_failover = blocks.scan_encrypted(next).take_while(move |block| {
        !block
            .as_ref()
            .is_ok_and(|it| it.header.height > next && it.header.writer.is_of_failover())
    });
    let pack = Pack::from_blocks(Box::new(until_failover), Height(u64::MAX), OBJECT_TARGET_BYTES)?;
    if let Some(Pack { first, .. }) = &pack {
        first
            .check_follows(shard, previous)
            .map_err(|damage| ArchiveError::Damaged {
                object: "the journal".to_owned(),
                height: first.height,
                damage,
            })?;
    }
    Ok(pack)
}
