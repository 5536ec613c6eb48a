//! Searches the journal for facts that neither the state nor the history index stores: who submitted a
//! transfer, the fields of a failed transfer, and a document's attachment. Blocks are located by timestamp, so this works for data
//! from every release.

use super::Node;
use super::feed::BlockSources;
use crate::ReadError;
use crate::query_threads::{read_blocks, run_query};
use boxed_async::boxed;
use controls_state::{Action, NewProposal, PaymentApproval};
use journal::{Block, Entry, Results};
use ledger::{
    ActorId, CommandBody, CreateTransferResult, DatedTransfer, EncryptedMetadata, Height, TimestampNs,
    Transfer, TransferFlags, TransferId,
};
use state::Command;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard};

/// A cache is emptied when it holds this many entries.
const CACHE_ENTRIES_MAX: usize = 1 << 20;
const CACHE_ENTRY_BYTES: usize = 128;
/// One search for failed transfers reads at most this many events. A block counts as at least [`BLOCK_COST_EVENTS`].
const SEARCH_EVENTS_MAX: usize = 1 << 20;
const BLOCK_COST_EVENTS: usize = 256;
/// A request across shards is journaled before the block that books it. The search for it reads this many blocks.
const AUTHOR_BLOCKS_MAX: usize = 16;

/// A cache of earlier search results. It needs no invalidation because final blocks never change.
#[derive(Default)]
pub(super) struct SearchCache {
    /// Heights of blocks, by the timestamp of their first entry.
    heights: BTreeMap<TimestampNs, Height>,
    /// Entries that submit transfers, by their first timestamp: the last timestamp, and the author.
    authors: BTreeMap<TimestampNs, (TimestampNs, ActorId)>,
}

struct JournalSearch {
    sources: BlockSources,
    head: Height,
    cache: Arc<Mutex<SearchCache>>,
    /// Events read so far.
    events_read: usize,
    /// Consecutive transfers are often in one block.
    last_block: Option<Arc<Block>>,
}

impl Node {
    pub(super) async fn local_schedule_authors(
        &self,
        accepted: Vec<(TransferId, TimestampNs)>,
    ) -> Result<Vec<ActorId>, ReadError> {
        let mut search = self.start_search();
        read_blocks(move || {
            accepted
                .into_iter()
                .map(|(id, at)| search.find_author(id, at))
                .collect()
        })
        .await
    }

    pub(super) async fn local_failed_transfers(
        &self,
        failed: Vec<(TransferId, TimestampNs)>,
    ) -> Result<HashMap<TransferId, DatedTransfer>, ReadError> {
        let mut search = self.start_search();
        read_blocks(move || search.find_failed_transfers(failed)).await
    }

    pub(super) async fn local_attachment(
        &self,
        written_at: TimestampNs,
    ) -> Result<EncryptedMetadata, ReadError> {
        let mut search = self.start_search();
        run_query(move || {
            let height = search.height_at(written_at)?;
            let block = search.read_block(height)?;
            let attachment = block.entries.iter().find_map(|entry| match &entry.command {
                Command::Documents(command) => {
                    let index = usize::try_from(written_at.0.checked_sub(entry.timestamp.0)?).ok()?;
                    Some(command.documents.get(index)?.attachment.clone())
                }
                Command::Controls(command) if entry.timestamp == written_at => {
                    Some(command.attachment.clone())
                }
                _ => None,
            });
            attachment.ok_or(ReadError::Unavailable)
        })
        .await
    }

    /// The ids of the transfers that were approved. Only shard 0 can read those of an old proposal.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn approved_transfers(&self, approval: PaymentApproval) -> Result<Vec<TransferId>, ReadError> {
        let ids_of = |proposal: &NewProposal| {
            Some(Vec::from_iter(
                proposal.content.transfers()?.events.iter().map(|it| it.id),
            ))
        };
        if let Some(stored) = self.controls().proposal(approval.proposal)
            && let Some(ids) = ids_of(&stored.request).filter(|ids| ids.len() == stored.transfer_count)
        {
            return Ok(ids);
        }
        let mut search = self.start_search();
        read_blocks(move || {
            let height = search.height_at(approval.proposed_at)?;
            let block = search.read_block(height)?;
            let entry = block
                .entries
                .iter()
                .find(|it| it.timestamp == approval.proposed_at);
            if let Some(Command::Controls(command)) = entry.map(|it| &it.command)
                && let Action::Propose(proposal) = &command.action
            {
                return Ok(ids_of(proposal).unwrap_or_default());
            }
            Err(ReadError::Unavailable)
        })
        .await
    }

    /// The last block of this shard that begins at or before `at`, or the first block if there is none.
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn height_at(&self, at: TimestampNs) -> Result<Height, ReadError> {
        let mut search = self.start_search();
        read_blocks(move || search.height_at(at)).await
    }

    fn start_search(&self) -> JournalSearch {
        JournalSearch {
            sources: self.block_sources(),
            head: *self.inner.shared.durable_height.borrow(),
            cache: self.inner.search_cache.clone(),
            events_read: 0,
            last_block: None,
        }
    }
}

impl JournalSearch {
    fn lock_cache(&self) -> MutexGuard<'_, SearchCache> {
        self.cache.lock().expect("the cache mutex is not poisoned")
    }

    fn cache_with_room(&self) -> MutexGuard<'_, SearchCache> {
        let mut cache = self.lock_cache();
        if cache.heights.len().max(cache.authors.len())
            >= CACHE_ENTRIES_MAX.min(budget::cache_bytes(10) / CACHE_ENTRY_BYTES)
        {
            *cache = SearchCache::default();
        }
        cache
    }

    fn read_block(&mut self, height: Height) -> Result<Arc<Block>, ReadError> {
        if let Some(block) = self.last_block.as_ref().filter(|it| it.height == height) {
            return Ok(block.clone());
        }
        let block = self.sources.find(height)?.ok_or(ReadError::Unavailable)?;
        self.last_block = Some(block.clone());
        let events: usize = block
            .entries
            .iter()
            .map(|entry| entry.results.event_count())
            .sum();
        self.events_read += events.max(BLOCK_COST_EVENTS);
        let mut cache = self.cache_with_room();
        cache.heights.insert(block.timestamp, height);
        for entry in &block.entries {
            if transfers_with_results(entry)
                .any(|(transfer, _)| transfer.flags.contains(TransferFlags::SCHEDULED))
            {
                let last_timestamp = TimestampNs(entry.timestamp.0 + entry.results.event_count() as u64 - 1);
                cache
                    .authors
                    .insert(entry.timestamp, (last_timestamp, entry.command.actor()));
            }
        }
        Ok(block)
    }

    /// The last block that begins at or before `at`, or the first block if there is none.
    fn height_at(&mut self, at: TimestampNs) -> Result<Height, ReadError> {
        if let Some(block) = &self.last_block
            && block.timestamp <= at
            && block
                .entries
                .last()
                .is_some_and(|it| at <= it.last_event_timestamp())
        {
            return Ok(block.height);
        }
        let cache = self.lock_cache();
        let mut low = cache
            .heights
            .range(..=at)
            .next_back()
            .map_or(1, |(_, height)| height.0);
        let mut later_blocks = cache
            .heights
            .range(at..)
            .filter(|(starts_at, _)| **starts_at > at);
        let mut high = later_blocks
            .next()
            .map_or(self.head.0, |(_, height)| height.0 - 1);
        drop(cache);
        if low < high
            && let Some(bounds) = self.sources.journal.get().search_bounds(at)
        {
            low = low.max(bounds.start().0).min(high);
            high = high.min(bounds.end().0);
        }
        while low < high {
            let pivot = self.read_pivot(low, high)?;
            match pivot.timestamp <= at {
                true => low = pivot.height.0,
                false => high = pivot.height.0 - 1,
            }
        }
        Ok(Height(low))
    }

    /// Reads the middle block of those after `low` and up to `high`. If it is damaged, reads one nearer to either end,
    /// so that damage does not hide the blocks around it.
    fn read_pivot(&mut self, low: u64, high: u64) -> Result<Arc<Block>, ReadError> {
        let mut distance = (high - low).div_ceil(2);
        while distance > 0 {
            for height in [low + distance, high + 1 - distance] {
                match self.read_block(Height(height)) {
                    Err(ReadError::HistoryUnreadable) => {}
                    result => return result,
                }
            }
            distance /= 2;
        }
        Err(ReadError::HistoryUnreadable)
    }

    fn find_author(&mut self, id: TransferId, accepted_at: TimestampNs) -> Result<ActorId, ReadError> {
        let cached_author = |search: &Self| {
            let cache = search.lock_cache();
            let (_, (last_timestamp, author)) = cache.authors.range(..=accepted_at).next_back()?;
            (accepted_at <= *last_timestamp).then_some(*author)
        };
        if let Some(author) = ::metrics::Cache::JournalSearch.count(cached_author(self)) {
            return Ok(author);
        }
        let newest = self.height_at(accepted_at)?;
        if self.last_block.as_ref().is_none_or(|it| it.height != newest)
            && let Some(request) = self.sources.find_request(newest, accepted_at)?
        {
            let mut cache = self.cache_with_room();
            cache.authors.insert(request.first, (request.last, request.actor));
            return Ok(request.actor);
        }
        for height in (1..=newest.0).rev().take(AUTHOR_BLOCKS_MAX) {
            let block = self.read_block(Height(height))?;
            let mut earlier = block.entries.iter().filter(|it| it.timestamp <= accepted_at);
            let submitter = || earlier.rfind(|it| submits(it, id)).map(|it| it.command.actor());
            if let Some(author) = cached_author(self).or_else(submitter) {
                return Ok(author);
            }
        }
        Err(ReadError::Unavailable)
    }

    fn find_failed_transfers(
        &mut self,
        mut failed: Vec<(TransferId, TimestampNs)>,
    ) -> Result<HashMap<TransferId, DatedTransfer>, ReadError> {
        failed.sort_unstable_by_key(|(_, previous_timestamp)| *previous_timestamp);
        let wanted_ids: HashSet<TransferId> = failed.iter().map(|(id, _)| *id).collect();
        let mut found = HashMap::new();
        // The block in which each cancelled transfer was cancelled.
        let mut cancellation_heights = HashMap::new();
        let mut forward_cursor = Height(1);
        for (id, previous_timestamp) in failed {
            if found.contains_key(&id)
                || cancellation_heights.contains_key(&id)
                || self.events_read >= SEARCH_EVENTS_MAX
            {
                continue;
            }
            forward_cursor = forward_cursor.max(self.height_at(previous_timestamp)?);
            while !found.contains_key(&id)
                && !cancellation_heights.contains_key(&id)
                && forward_cursor <= self.head
                && self.events_read < SEARCH_EVENTS_MAX
            {
                let block = self.read_block(forward_cursor)?;
                collect_wanted_transfers(&block, &wanted_ids, &mut found);
                cancellation_heights.extend(
                    cancelled_ids(&block)
                        .filter(|id| wanted_ids.contains(id))
                        .map(|id| (id, forward_cursor)),
                );
                forward_cursor.0 += 1;
            }
        }
        // A cancellation names only the id. The transfer is in the earlier block that scheduled it.
        let mut cancellation_heights: Vec<(TransferId, Height)> = cancellation_heights.into_iter().collect();
        cancellation_heights.sort_unstable_by_key(|(_, height)| std::cmp::Reverse(*height));
        let mut backward_cursor = self.head;
        for (id, height) in cancellation_heights {
            backward_cursor = backward_cursor.min(height);
            while !found.contains_key(&id) && backward_cursor.0 > 0 && self.events_read < SEARCH_EVENTS_MAX {
                collect_wanted_transfers(&*self.read_block(backward_cursor)?, &wanted_ids, &mut found);
                backward_cursor.0 -= 1;
            }
        }
        Ok(found)
    }
}

/// Whether an entry contains the request for a transfer.
fn submits(entry: &Entry, id: TransferId) -> bool {
    if let Command::Shard(command) = &entry.command
        && let shards::Command::Begin(chain) = &**command
    {
        return chain.events.events.iter().any(|it| it.id == id);
    }
    transfers_with_results(entry).any(|(transfer, _)| transfer.id == id)
}

/// The transfers of an entry with their results.
fn transfers_with_results(entry: &Entry) -> impl Iterator<Item = (&Transfer, CreateTransferResult)> {
    let (transfers, results) = match (entry.command.ledger_body(), &entry.results) {
        (
            Some(CommandBody::CreateTransfers(events) | CommandBody::ApplyScheduled(events)),
            Results::Transfers(results),
        ) => (&events.events[..], &results[..]),
        _ => (&[][..], &[][..]),
    };
    transfers.iter().zip(results.iter().copied())
}

/// Adds the events of a block that used up one of the wanted ids.
fn collect_wanted_transfers(
    block: &Block,
    wanted_ids: &HashSet<TransferId>,
    found: &mut HashMap<TransferId, DatedTransfer>,
) {
    for entry in &block.entries {
        let Some(body @ (CommandBody::CreateTransfers(events) | CommandBody::ApplyScheduled(events))) =
            entry.command.ledger_body()
        else {
            continue;
        };
        let is_due = matches!(body, CommandBody::ApplyScheduled(_));
        for (index, (transfer, result)) in transfers_with_results(entry).enumerate() {
            let uses_id = is_due || result == CreateTransferResult::Created || result.burns_id();
            if uses_id && wanted_ids.contains(&transfer.id) {
                found.insert(transfer.id, events.dated(index));
            } else if result == CreateTransferResult::IdAlreadyFailed && wanted_ids.contains(&transfer.id) {
                // A control's refusal has the same result as the retries that follow it.
                found.entry(transfer.id).or_insert_with(|| events.dated(index));
            }
        }
    }
}

fn cancelled_ids(block: &Block) -> impl Iterator<Item = TransferId> {
    let cancelled =
        block
            .entries
            .iter()
            .filter_map(|entry| match (entry.command.ledger_body(), &entry.results) {
                (Some(CommandBody::CancelScheduled(ids)), Results::Cancelled(results)) => {
                    Some(ids.iter().zip(results))
                }
                _ => None,
            });
    let cancelled = cancelled
        .flatten()
        .filter(|(_, result)| **result == ledger::CancelTransferResult::Cancelled);
    cancelled.map(|(id, _)| *id)
}
