//! The change feed: final blocks, reduced to the events that the caller may read.
//!
//! Permissions are checked for every block, and twice a second while no block arrives. A block holds requests
//! and their result codes. The amount that a transfer actually moved is in the history, whose rows are in
//! block order, so the rows of one block form one time range.

use crate::reads::read_filter::ReadFilter;
use crate::unfiltered::Holds;
use crate::{Action, AuthError, Caller, Filtered, HasAccounts as _, Reads, Request, VisibleTransfer};
use boxed_async::boxed;
use history::{Filter, Order};
use journal::{Block, BlockHash, Entry, Results, ShardId, WriterId};
use ledger::{
    Account, AccountId, ActorId, CommandBody, CreateAccountResult, CreateTransferResult,
    DescribeLedgerResult, EVENTS_PER_REQUEST_MAX, Events, Height, LedgerDescription, TimestampNs, Transfer,
    TransferFlags, TransferId,
};
use node::{ReadError, TransferView};
use std::sync::Arc;
use std::time::{Duration, Instant};

const PERMISSION_RECHECK_INTERVAL: Duration = Duration::from_millis(500);
const PROGRESS_INTERVAL_NS: u64 = 1_000_000_000;
/// A feed has no deadline, but each lookup for it needs one.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3_600);

/// What a client wants in addition to requests and results.
#[derive(Clone, Copy, Debug)]
pub struct FeedOptions {
    /// The stored form of each transfer that was applied.
    pub include_applied: bool,
    pub include_metadata: bool,
    /// A block for every second of ledger time, even if none has a readable entry. A merge of several feeds needs it.
    pub include_progress: bool,
}

/// An open feed.
pub struct Feed {
    reads: Reads,
    caller: Caller,
    action: &'static Action,
    options: FeedOptions,
    blocks: node::ChangeFeed,
    /// The timestamp of the last block that was returned.
    returned_until: TimestampNs,
}

/// The header of a block, and its readable entries.
#[derive(Debug)]
pub struct FeedBlock {
    pub shard: ShardId,
    pub height: Height,
    pub epoch: u64,
    pub writer: WriterId,
    pub timestamp: TimestampNs,
    pub rules_version: u32,
    pub previous_hash: BlockHash,
    pub hash: BlockHash,
    pub entries: Vec<FeedEntry>,
}

/// Consecutive events of one request. Event `i` has the entry's timestamp plus `i`, so a request is split
/// wherever an event is omitted.
#[derive(Debug)]
pub struct FeedEntry {
    pub timestamp: TimestampNs,
    pub actor: ActorId,
    pub body: FeedBody,
}

#[derive(Debug)]
pub enum FeedBody {
    Epoch,
    Accounts(Vec<FeedEvent<Account, CreateAccountResult>>),
    Transfers(Vec<FeedEvent<Transfer, CreateTransferResult>>),
    /// The ids of the holds that expired.
    Expiries(Vec<FeedEvent<TransferId, ()>>),
    LedgerDescribed(LedgerDescription, DescribeLedgerResult),
}

/// An event as it was requested, and its result.
#[derive(Debug)]
pub struct FeedEvent<E, R> {
    pub event: E,
    pub result: R,
    /// JSON text, if the client asked for it.
    pub metadata: Option<Vec<u8>>,
    /// The history row that the event produced, if the client asked for it.
    pub applied: Option<Box<VisibleTransfer>>,
}

impl Reads {
    /// Opens the feed at a block height. Heights start at 1.
    #[must_use]
    pub fn feed(&self, request: Request<'_>, from_height: Height, options: FeedOptions) -> Feed {
        Feed {
            reads: self.clone(),
            caller: request.caller.clone(),
            action: request.action,
            options,
            blocks: self.node.published_feed(from_height),
            returned_until: TimestampNs(0),
        }
    }
}

impl Feed {
    /// Waits for the next block. For a restricted caller, blocks without a readable entry are skipped. Not
    /// cancel safe.
    ///
    /// # Errors
    /// Fails if the caller has lost permission to read the feed, or if the node stops. The feed then ends.
    #[boxed]
    pub async fn next(&mut self) -> Result<Filtered<FeedBlock>, AuthError> {
        loop {
            let block = self.next_block().await?;
            let deadline = Instant::now() + LOOKUP_TIMEOUT;
            let request = Request {
                action: self.action,
                caller: &self.caller,
                deadline,
            };
            let filter = self.reads.read_filter(request, None)?;
            let entries = BlockFilter::new(&self.reads, &filter, self.options, deadline, &block)
                .await?
                .readable_entries(&block)
                .await?;
            let shows_progress = self.options.include_progress
                && block.timestamp.0 >= self.returned_until.0 + PROGRESS_INTERVAL_NS;
            if entries.is_empty() && !filter.shows_all_records() && !shows_progress {
                continue;
            }
            self.reads.record_feed_block(request, &entries).await;
            self.reads.sync_records_for_read().await?;
            self.returned_until = block.timestamp;
            return Ok(Filtered(FeedBlock {
                shard: block.shard,
                height: block.height,
                epoch: block.epoch,
                writer: block.writer,
                timestamp: block.timestamp,
                rules_version: block.rules_version,
                previous_hash: block.previous_hash,
                hash: block.hash,
                entries,
            }));
        }
    }

    async fn next_block(&mut self) -> Result<Arc<Block>, AuthError> {
        let mut next = std::pin::pin!(self.blocks.next());
        loop {
            match tokio::time::timeout(PERMISSION_RECHECK_INTERVAL, &mut next).await {
                Ok(block) => return Ok(block.ok_or(ReadError::Unavailable)??),
                Err(_) => self.reads.admit(&self.caller, self.action)?,
            }
        }
    }
}

/// Reduces one block to its readable entries.
struct BlockFilter<'a> {
    reads: &'a Reads,
    filter: &'a ReadFilter,
    options: FeedOptions,
    deadline: Instant,
    /// The block's rows in order, each with the id that it belongs to. `None` if they are not needed.
    rows: Option<std::vec::IntoIter<(TransferId, Option<VisibleTransfer>)>>,
}

/// `None` if an event is hidden; otherwise its history row, if one is included.
type Visibility = Option<Option<Box<VisibleTransfer>>>;

impl<'a> BlockFilter<'a> {
    async fn new(
        reads: &'a Reads,
        filter: &'a ReadFilter,
        options: FeedOptions,
        deadline: Instant,
        block: &Block,
    ) -> Result<Self, AuthError> {
        let mut rows = None;
        if options.include_applied || !filter.shows_all_records() {
            let views = block_rows(reads, block).await?;
            // An expiry has no id of its own.
            let event_id = |view: &TransferView| match view.row.transfer.id {
                TransferId(0) => view.row.transfer.pending_id,
                id => id,
            };
            let ids: Vec<TransferId> = views.iter().map(event_id).collect();
            let visible = reads.filter_rows(deadline, filter, views).await?;
            rows = Some(ids.into_iter().zip(visible).collect::<Vec<_>>().into_iter());
        }
        Ok(Self {
            reads,
            filter,
            options,
            deadline,
            rows,
        })
    }

    async fn readable_entries(mut self, block: &Block) -> Result<Vec<FeedEntry>, AuthError> {
        let mut entries = Vec::new();
        for entry in block.entries.iter().filter(|entry| belongs_in_feed(entry)) {
            let bodies = self.readable_runs(entry).await?;
            entries.extend(bodies.into_iter().map(|(offset, body)| FeedEntry {
                timestamp: TimestampNs(entry.timestamp.0 + offset),
                actor: entry.command.actor(),
                body,
            }));
        }
        Ok(entries)
    }

    /// The readable runs of an entry, each with the position of its first event.
    async fn readable_runs(&mut self, entry: &Entry) -> Result<Vec<(u64, FeedBody)>, AuthError> {
        let Some(command) = entry.command.ledger_body() else {
            return Ok(vec![(0, FeedBody::Epoch)]);
        };
        Ok(match (command, &entry.results) {
            (CommandBody::CreateAccounts(events), Results::Accounts(results)) => {
                let visibility = events
                    .events
                    .iter()
                    .map(|account| self.filter.shows_account(account).then_some(None));
                let mut results = results.clone();
                let by_id = events.events.iter().map(|account| account.id).zip(&mut results);
                self.reads
                    .filter_account_results(self.deadline, self.filter, by_id.collect())
                    .await;
                split_into_runs(
                    self.feed_events(events, &results, visibility.collect(), Account::accounts)?,
                    FeedBody::Accounts,
                )
            }
            (
                CommandBody::CreateTransfers(events) | CommandBody::ApplyScheduled(events),
                Results::Transfers(results),
            ) => {
                let visibility = self.transfer_visibility(command, events, results).await?;
                let mut results = results.clone();
                self.reads
                    .filter_recorded_results(self.deadline, self.filter, &events.events, &mut results)
                    .await?;
                let holds = self.holds_of_old_metadata(events).await?;
                split_into_runs(
                    self.feed_events(events, &results, visibility, |it| {
                        holds.effective_transfer(it).accounts()
                    })?,
                    FeedBody::Transfers,
                )
            }
            (CommandBody::ExpirePending { .. }, Results::Expired(ids)) => {
                let visibility = ids
                    .iter()
                    .map(|id| self.next_row(*id))
                    .collect::<Result<_, _>>()?;
                let events = Events {
                    events: ids.clone(),
                    metadata: Vec::new(),
                };
                split_into_runs(
                    self.feed_events(&events, &vec![(); ids.len()], visibility, |_| [AccountId(0); 2])?,
                    FeedBody::Expiries,
                )
            }
            (CommandBody::DescribeLedger(description), Results::Described(result)) => {
                let body = FeedBody::LedgerDescribed(description.clone(), *result);
                self.filter
                    .shows_ledger(description.ledger)
                    .then_some((0, body))
                    .into_iter()
                    .collect()
            }
            (CommandBody::CancelScheduled(_), _) => Vec::new(),
            _ => {
                tracing::error!(timestamp = %entry.timestamp, "a journal entry's results do not match its command");
                return Err(AuthError::Internal);
            }
        })
    }

    /// The holds that tell whose text it is, if a post or a void does not name its accounts.
    async fn holds_of_old_metadata(&self, events: &Events<Transfer>) -> Result<Holds, AuthError> {
        if !self.options.include_metadata || self.reads.node.account_keys().loaded().is_none() {
            return Ok(Holds::default());
        }
        let with_metadata = events.metadata.iter().map(|at| &events.events[at.index as usize]);
        self.reads
            .look_up_holds(self.deadline, with_metadata.collect::<Vec<_>>())
            .await
    }

    async fn transfer_visibility(
        &mut self,
        command: &CommandBody,
        transfers: &Events<Transfer>,
        results: &[CreateTransferResult],
    ) -> Result<Vec<Visibility>, AuthError> {
        let events = || transfers.events.iter().zip(results);
        let rejected = events()
            .enumerate()
            .filter(|(_, (_, result))| **result != CreateTransferResult::Created);
        let rejected = Vec::from_iter(rejected.map(|(index, _)| transfers.dated(index)));
        let mut rejected_visibility = self
            .reads
            .shows_attempts(self.deadline, self.filter, &rejected)
            .await?
            .into_iter();
        let visibility = events().map(|(transfer, result)| match *result {
            _ if produces_row(command, transfer, *result) => self.next_row(transfer.id),
            // A scheduled transfer appears when it is applied, not when it is accepted.
            CreateTransferResult::Created => Ok(None),
            _ => Ok((rejected_visibility.next() == Some(true)).then_some(None)),
        });
        visibility.collect()
    }

    fn next_row(&mut self, id: TransferId) -> Result<Visibility, AuthError> {
        let Some(rows) = &mut self.rows else {
            return Ok(Some(None));
        };
        let Some((_, row)) = rows.next().filter(|(row_id, _)| *row_id == id) else {
            tracing::error!("the history and the journal disagree on the transfers of a block");
            return Err(AuthError::Internal);
        };
        Ok(row.map(|mut row| {
            row.metadata.take_if(|_| !self.options.include_metadata);
            self.options.include_applied.then(|| Box::new(row))
        }))
    }

    fn feed_events<E: Copy, R: Copy>(
        &self,
        events: &Events<E>,
        results: &[R],
        visibility: Vec<Visibility>,
        accounts_of: impl Fn(&E) -> [AccountId; 2],
    ) -> Result<Vec<Option<FeedEvent<E, R>>>, AuthError> {
        let feed_events =
            events
                .events
                .iter()
                .zip(results)
                .zip(visibility)
                .map(|((event, result), shown)| {
                    shown.map(|applied| FeedEvent {
                        event: *event,
                        result: *result,
                        metadata: None,
                        applied,
                    })
                });
        let mut feed_events: Vec<_> = feed_events.collect();
        for metadata in events.metadata.iter().filter(|_| self.options.include_metadata) {
            if let Some(event) = &mut feed_events[metadata.index as usize] {
                // A consumer would never come back for text that is only missing during an outage.
                let node = &self.reads.node;
                node.key_set()?;
                event.metadata = node
                    .read_text(accounts_of(&event.event), Some(&metadata.sealed))?
                    .0;
            }
        }
        Ok(feed_events)
    }
}

/// Splits events into consecutive runs, breaking at hidden ones.
fn split_into_runs<T>(events: Vec<Option<T>>, to_body: impl Fn(Vec<T>) -> FeedBody) -> Vec<(u64, FeedBody)> {
    let mut runs: Vec<(u64, Vec<T>)> = Vec::new();
    for (index, event) in (0..).zip(events) {
        match (event, runs.last_mut()) {
            (Some(event), Some((first_index, run))) if *first_index + run.len() as u64 == index => {
                run.push(event)
            }
            (Some(event), _) => runs.push((index, vec![event])),
            (None, _) => {}
        }
    }
    runs.into_iter()
        .map(|(first_index, run)| (first_index, to_body(run)))
        .collect()
}

/// Entries that only record an idempotency key, or that change users, policies, documents or controls, are not part of
/// the feed. Nor are the steps of the cross-shard protocol: a transfer is in the feed of its home shard.
pub(crate) fn belongs_in_feed(entry: &Entry) -> bool {
    use state::Command::{Access, Controls, Documents, Shard};
    !node::is_marker_command(&entry.command)
        && node::claim_in(&entry.command).is_none()
        && !matches!(entry.command, Access(_) | Documents(_) | Controls(_) | Shard(_))
}

pub(crate) fn produces_row(command: &CommandBody, transfer: &Transfer, result: CreateTransferResult) -> bool {
    let is_only_accepted = matches!(command, CommandBody::CreateTransfers(_))
        && transfer.flags.contains(TransferFlags::SCHEDULED);
    result == CreateTransferResult::Created && !is_only_accepted
}

/// The timestamps of the rows that an entry produced, in order.
fn row_timestamps(entry: &Entry) -> Vec<TimestampNs> {
    let event_timestamp = |index: u64| TimestampNs(entry.timestamp.0 + index);
    match (entry.command.ledger_body(), &entry.results) {
        (
            Some(command @ (CommandBody::CreateTransfers(events) | CommandBody::ApplyScheduled(events))),
            Results::Transfers(results),
        ) => {
            let events = (0..).zip(&events.events).zip(results);
            let with_rows =
                events.filter(|((_, transfer), result)| produces_row(command, transfer, **result));
            let timestamps = with_rows.map(|((index, transfer), _)| {
                match transfer.flags.contains(TransferFlags::IMPORTED) {
                    true => transfer.timestamp,
                    false => event_timestamp(index),
                }
            });
            timestamps.collect()
        }
        (_, Results::Expired(ids)) => (0..ids.len() as u64).map(event_timestamp).collect(),
        _ => Vec::new(),
    }
}

/// The history rows that a block produced, in event order.
async fn block_rows(reads: &Reads, block: &Block) -> Result<Vec<TransferView>, AuthError> {
    let timestamps: Vec<TimestampNs> = block.entries.iter().flat_map(row_timestamps).collect();
    rows_between(reads, timestamps.first(), timestamps.last()).await
}

/// This shard's history rows in an inclusive range of time, oldest first. There are none without both bounds.
pub(crate) async fn rows_between(
    reads: &Reads,
    first: Option<&TimestampNs>,
    last: Option<&TimestampNs>,
) -> Result<Vec<TransferView>, AuthError> {
    let (Some(first), Some(last)) = (first, last) else {
        return Ok(Vec::new());
    };
    let mut query = Filter {
        timestamp_min: *first,
        timestamp_max: *last,
        limit: EVENTS_PER_REQUEST_MAX as u32,
        order: Order::OldestFirst,
        ..Filter::default()
    };
    let mut rows = Vec::new();
    loop {
        let page = reads.node.query_own_transfers(query).await?;
        rows.extend(page.items);
        match page.next_cursor {
            Some(after) => query.after = Some(after),
            None => return Ok(rows),
        }
    }
}
