//! The events of this node's shard: what happened in its final blocks, reduced to what the caller may read.
//!
//! Events are not stored. They are derived from the journal whenever they are read, under the policies of that
//! moment. Each has the ledger timestamp of its cause, which is unique within a shard.

use crate::accounts::account_ids;
use crate::action::GET_APPROVAL_RULES;
use crate::reads::account_events::{
    AccountCause, AccountScope, AccountUpdate, CLOSED, FROZEN, OPENED, RENAMED, with_closings,
};
use crate::reads::event_cursor::{END_OF_BLOCK, EventCursor, hash_prefix};
use crate::reads::feed::{belongs_in_feed, produces_row, rows_between};
use crate::reads::order_events::KnownOrders;
use crate::reads::payment_files::read_receipt;
use crate::reads::read_filter::ReadFilter;
use crate::{AuthError, Filtered, OrderUpdate, Reads, Receipt, Request, UploadStatus, VisibleTransfer};
use access_state::PROBE_LEDGER;
use boxed_async::boxed;
use controls_state::recovery::{Gap, RecoveryAction};
use foldhash::HashMap;
use journal::{Entry, Results};
use ledger::{
    CommandBody, CreateTransferResult, EncryptedMetadata, Events, Height, TimestampNs, Transfer,
    TransferFlags,
};
use node::replay::Origin;
use node::{ReadError, Withheld};
use payment_view::Completeness;
use records::{Collection, Document, Webhook};
use state::Command;
use std::time::{Duration, Instant};

/// A search that finds few events returns after this long, with the position that it has reached.
const SEARCH_TIME_MAX: Duration = Duration::from_millis(500);
/// The most causes that are resolved at once. The first step takes only as many as the page needs.
const CAUSES_PER_STEP_MAX: usize = 4_096;
/// A page ends once its orders have this many legs, because each event repeats their postings.
const ORDER_LEGS_PER_PAGE_MAX: usize = 8_192;
const ORDER_TIME_MAX: Duration = Duration::from_secs(5);
const PERMISSION_RECHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The names of all event types. They are part of the API.
pub const EVENT_TYPES: [&str; 18] = [
    BOOKED,
    PLACED,
    POSTED,
    VOIDED,
    EXPIRED,
    APPLIED,
    FAILED,
    PROPOSED,
    APPROVED,
    REJECTED,
    NOT_BOOKED,
    IMPORTED,
    HISTORY_LOST,
    ORDER_UPDATED,
    OPENED,
    RENAMED,
    CLOSED,
    FROZEN,
];
const BOOKED: &str = "transfer.booked";
pub(super) const PLACED: &str = "hold.placed";
const POSTED: &str = "hold.posted";
const VOIDED: &str = "hold.voided";
const EXPIRED: &str = "hold.expired";
const APPLIED: &str = "scheduled_transfer.applied";
const FAILED: &str = "scheduled_transfer.failed";
const PROPOSED: &str = "proposal.created";
const APPROVED: &str = "proposal.approved";
const REJECTED: &str = "proposal.rejected";
const NOT_BOOKED: &str = "proposal.failed";
const IMPORTED: &str = "import.finished";
const HISTORY_LOST: &str = "history.lost";
const ORDER_UPDATED: &str = "transaction.updated";

/// Selects a page of events.
#[derive(Clone, Copy, Debug)]
pub struct EventQuery<'a> {
    /// Some of [`EVENT_TYPES`]. Empty selects all but `transaction.updated` and those about accounts, which released
    /// consumers do not expect.
    pub types: &'a [String],
    pub limit: usize,
    /// How long to wait if there is no event yet.
    pub wait: Duration,
}

impl EventQuery<'_> {
    fn selects(&self, kind: &str) -> bool {
        let is_default = kind != ORDER_UPDATED && !Webhook::is_account_event(kind);
        self.types.is_empty() && is_default || self.types.iter().any(|name| name == kind)
    }

    fn selects_accounts(&self) -> bool {
        self.types.iter().any(|name| Webhook::is_account_event(name))
    }

    /// Whether a cause can lead to a selected event.
    fn needs(&self, cause: &Cause) -> bool {
        self.selects(cause.kind)
            || matches!(cause.source, Source::Row(_)) && self.selects(ORDER_UPDATED)
            || cause.kind == PLACED && self.selects(CLOSED)
    }
}

/// An event that the caller may read.
#[derive(Debug)]
pub struct Event {
    /// One of [`EVENT_TYPES`].
    pub kind: &'static str,
    pub timestamp: TimestampNs,
    /// Where and when a replayed event first happened.
    pub origin: Option<Origin>,
    /// The position after this event.
    pub cursor: EventCursor,
    pub subject: EventSubject,
}

/// What an event is about.
#[derive(Debug)]
pub enum EventSubject {
    Transfer(Box<VisibleTransfer>),
    Order(Box<OrderUpdate>),
    Accounts(Box<AccountUpdate>),
    FailedTransfer(Box<FailedTransfer>),
    /// The number of a new proposal is unknown once the controls no longer keep it.
    Proposal(Option<u64>),
    Import(u128, Receipt),
    Gap(Box<Gap>),
}

/// A scheduled transfer that failed when it was due.
#[derive(Debug)]
pub struct FailedTransfer {
    pub transfer: Transfer,
    pub result: CreateTransferResult,
    pub reference: Option<String>,
}

/// Events in the order of their timestamps.
#[derive(Debug)]
pub struct EventPage {
    pub events: Vec<Event>,
    /// The position after the page. It may be later than that of the last event.
    pub cursor: EventCursor,
    /// Whether final blocks remain to be searched.
    pub has_more: bool,
}

/// Something in the journal that may become an event.
struct Cause {
    kind: &'static str,
    timestamp: TimestampNs,
    origin: Option<Origin>,
    source: Source,
}

enum Source {
    /// The history row with this timestamp.
    Row(TimestampNs),
    FailedTransfer(Box<Transfer>, CreateTransferResult, Option<EncryptedMetadata>),
    NewProposal {
        maker: u64,
    },
    Proposal(u64),
    Receipt(u128, EncryptedMetadata),
    Account(AccountCause),
    Gap(Box<Gap>),
}

/// The cause at a position of an entry, if there is one.
fn cause_at(entry: &Entry, index: usize, accounts: Option<AccountScope>) -> Option<Cause> {
    let timestamp = TimestampNs(entry.timestamp.0 + index as u64);
    let (kind, source) = match accounts.and_then(|scope| AccountCause::at(entry, index, scope)) {
        Some(cause) => (cause.kind(), Source::Account(cause)),
        None => source_at(entry, index, timestamp)?,
    };
    Some(Cause {
        kind,
        origin: entry.command.origin().map(|it| Origin {
            at: TimestampNs(it.at.0 + index as u64),
            ..it
        }),
        timestamp,
        source,
    })
}

fn source_at(entry: &Entry, index: usize, timestamp: TimestampNs) -> Option<(&'static str, Source)> {
    let (kind, source) = match (&entry.command, entry.command.ledger_body(), &entry.results) {
        (Command::Documents(command), ..) => {
            let is_receipt = |it: &&records::PutDocument| it.collection == Collection::ImportReceipts;
            let document = command.documents.get(index).filter(is_receipt)?;
            (IMPORTED, Source::Receipt(document.key, document.value.clone()))
        }
        (Command::Controls(command), ..) if index == 0 => match command.action {
            controls_state::Action::Recovery(
                RecoveryAction::RecordGap(ref gap) | RecoveryAction::AnnounceGap(ref gap),
            ) => (HISTORY_LOST, Source::Gap(gap.clone())),
            controls_state::Action::Propose(_) => (PROPOSED, Source::NewProposal { maker: command.actor }),
            controls_state::Action::Approve { proposal, .. } => (APPROVED, Source::Proposal(proposal)),
            controls_state::Action::EndReview {
                proposal,
                is_released,
            } => (
                if is_released { APPROVED } else { REJECTED },
                Source::Proposal(proposal),
            ),
            controls_state::Action::Executed {
                proposal,
                ref refused,
            } if refused.keys().any(|it| it != controls_state::APPROVAL_REQUIRED) => {
                (NOT_BOOKED, Source::Proposal(proposal))
            }
            controls_state::Action::Reject { proposal, .. } => (REJECTED, Source::Proposal(proposal)),
            _ => return None,
        },
        _ if !belongs_in_feed(entry) => return None,
        (_, _, Results::Expired(ids)) if index < ids.len() => (EXPIRED, Source::Row(timestamp)),
        (
            _,
            Some(body @ (CommandBody::CreateTransfers(events) | CommandBody::ApplyScheduled(events))),
            Results::Transfers(results),
        ) => transfer_cause(body, events, index, *results.get(index)?, timestamp)?,
        _ => return None,
    };
    Some((kind, source))
}

fn transfer_cause(
    body: &CommandBody,
    events: &Events<Transfer>,
    index: usize,
    result: CreateTransferResult,
    timestamp: TimestampNs,
) -> Option<(&'static str, Source)> {
    let transfer = events.events.get(index)?;
    let is_due = matches!(body, CommandBody::ApplyScheduled(_));
    if !produces_row(body, transfer, result) {
        let position = events
            .metadata
            .binary_search_by_key(&index, |it| it.index as usize)
            .ok();
        let text = || position.map(|at| events.metadata[at].sealed.clone());
        return is_due.then(|| {
            (
                FAILED,
                Source::FailedTransfer(Box::new(*transfer), result, text()),
            )
        });
    }
    let has = |flag| transfer.flags.contains(flag);
    let kind = match () {
        () if has(TransferFlags::PENDING) => PLACED,
        () if has(TransferFlags::POST_PENDING_TRANSFER) => POSTED,
        () if has(TransferFlags::VOID_PENDING_TRANSFER) => VOIDED,
        () if is_due => APPLIED,
        () => BOOKED,
    };
    let row_timestamp = match has(TransferFlags::IMPORTED) {
        true => transfer.timestamp,
        false => timestamp,
    };
    Some((kind, Source::Row(row_timestamp)))
}

impl Reads {
    /// The events after `cursor`. Cancel safe.
    ///
    /// # Errors
    /// [`AuthError::UnknownCursor`] if the cursor's block is not in this journal. The caller's permission is checked
    /// again while the call waits.
    #[boxed]
    pub async fn events(
        &self,
        request: Request<'_>,
        mut cursor: EventCursor,
        query: EventQuery<'_>,
    ) -> Result<Filtered<EventPage>, AuthError> {
        let waits_until = Instant::now() + query.wait;
        loop {
            let (filter, head) = (self.read_filter(request, None)?, self.published_height());
            let search = self.search_events(request, &filter, cursor, head, query);
            let page = self.await_read(request.deadline, search).await?;
            let now = Instant::now();
            if !page.events.is_empty() || page.has_more || now >= waits_until {
                self.note_events(request, &page);
                self.sync_records_for_read().await?;
                return Ok(Filtered(page));
            }
            cursor = page.cursor;
            let wake_at = waits_until.min(now + PERMISSION_RECHECK_INTERVAL);
            let mut blocks = self.node.published_feed(Height(head.0 + 1));
            if let Ok(false) = tokio::time::timeout_at(wake_at.into(), blocks.wait_for_next()).await {
                return Err(ReadError::Unavailable.into());
            }
        }
    }

    fn published_height(&self) -> Height {
        let durable = *self.node.watch_height().borrow();
        durable.min(self.node.publishable_height())
    }

    async fn search_events(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        mut cursor: EventCursor,
        head: Height,
        query: EventQuery<'_>,
    ) -> Result<EventPage, AuthError> {
        let stops_at = Instant::now() + SEARCH_TIME_MAX;
        let (mut events, mut step_size) = (Vec::new(), query.limit);
        let (start, delivered_row) = (cursor, cursor.rewind_to_row());
        let delivered_closing = cursor.rewind_to_closing();
        let (rewound, mut leg_count) = (cursor, 0);
        let accounts = query.selects_accounts().then(|| self.account_scope(request));
        loop {
            let (mut causes, mut has_more) = self
                .next_causes(&mut cursor, head, step_size, stops_at, accounts)
                .await?;
            causes.retain(|(it, _)| query.needs(it));
            let mut found = self.resolve_causes(request, filter, causes).await?;
            if query.selects(ORDER_UPDATED) {
                let (with_orders, stopped_at) = self
                    .add_order_events(request, filter, found, &mut leg_count)
                    .await?;
                found = with_orders;
                if let Some(position) = stopped_at {
                    (cursor, has_more) = (position, true);
                }
            }
            if accounts.is_some() {
                found = with_closings(found);
                Box::pin(self.hide_accounts(request, &mut found)).await?;
            }
            found.retain(|it| {
                let is_delivered = it.kind != ORDER_UPDATED && Some(it.timestamp) == delivered_row
                    || it.kind == CLOSED && Some(it.timestamp) == delivered_closing;
                query.selects(it.kind) && !is_delivered
            });
            events.extend(found);
            if events.len() > query.limit {
                events.truncate(query.limit);
                (cursor, has_more) = (events[query.limit - 1].cursor, true);
            }
            if !has_more
                || events.len() == query.limit
                || leg_count >= ORDER_LEGS_PER_PAGE_MAX
                || Instant::now() >= stops_at
            {
                return Ok(EventPage {
                    events,
                    cursor: if cursor == rewound { start } else { cursor },
                    has_more,
                });
            }
            step_size = (2 * step_size).min(CAUSES_PER_STEP_MAX);
        }
    }

    /// Adds the event about an order after that of the row which changed it. If the time or the page's size runs out, it
    /// drops the later events, and also returns the position that it has reached.
    async fn add_order_events(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        events: Vec<Event>,
        leg_count: &mut usize,
    ) -> Result<(Vec<Event>, Option<EventCursor>), AuthError> {
        // The dropped events are read again by the next call, so this must not stop after only a few.
        let now = Instant::now();
        let stops_at = now + ORDER_TIME_MAX.min(request.deadline.saturating_duration_since(now) / 2);
        let (mut all, mut known) = (Vec::new(), KnownOrders::default());
        for mut event in events {
            let cursor = event.cursor;
            let update = match &event.subject {
                EventSubject::Transfer(row) => {
                    Box::pin(self.order_update(request, filter, row, &mut known)).await?
                }
                _ => None,
            };
            let order_event = update.map(|update| {
                *leg_count += update.legs.len();
                event.cursor = cursor.before_order_event();
                Event {
                    kind: ORDER_UPDATED,
                    cursor,
                    subject: EventSubject::Order(Box::new(update)),
                    ..event
                }
            });
            all.push(event);
            all.extend(order_event);
            if *leg_count >= ORDER_LEGS_PER_PAGE_MAX || Instant::now() >= stops_at {
                return Ok((all, Some(cursor)));
            }
        }
        Ok((all, None))
    }

    /// Moves the cursor past up to `count` causes. Returns them with their positions, and whether it stopped before
    /// the end of the block at `head`.
    async fn next_causes(
        &self,
        cursor: &mut EventCursor,
        head: Height,
        count: usize,
        stops_at: Instant,
        accounts: Option<AccountScope>,
    ) -> Result<(Vec<(Cause, EventCursor)>, bool), AuthError> {
        let (first, after) = match *cursor {
            EventCursor::Now if head == Height(0) => {
                *cursor = EventCursor::BEGINNING;
                return Ok((Vec::new(), false));
            }
            EventCursor::Now => (head, END_OF_BLOCK),
            EventCursor::Since(at) => (
                self.node.height_at(at).await?,
                TimestampNs(at.0.saturating_sub(1)),
            ),
            // A member of a cluster may only be behind the node that issued the cursor.
            EventCursor::After { height, .. } if height > head && !self.is_in_cluster => {
                return Err(AuthError::UnknownCursor);
            }
            EventCursor::After {
                height,
                timestamp: END_OF_BLOCK,
                ..
            } => (Height(height.0.saturating_add(1)), TimestampNs(0)),
            EventCursor::After {
                height, timestamp, ..
            } => (height, timestamp),
        };
        let (mut blocks, mut causes) = (self.node.published_feed(first), Vec::new());
        for height in first.0..=head.0 {
            let block = blocks.next().await.ok_or(ReadError::Unavailable)??;
            match *cursor {
                EventCursor::After {
                    height,
                    hash_prefix: expected,
                    ..
                } => {
                    let hash = if height == block.height {
                        &block.hash
                    } else {
                        &block.previous_hash
                    };
                    if hash_prefix(hash) != expected {
                        return Err(AuthError::UnknownCursor);
                    }
                }
                // The time may be in the future, so it must not be replaced with the end of an earlier block.
                EventCursor::Since(_) if block.last_event_timestamp() <= after => continue,
                _ => {}
            }
            for entry in &block.entries {
                let skipped = after.0.saturating_add(1).saturating_sub(entry.timestamp.0);
                let indexes =
                    usize::try_from(skipped).unwrap_or(usize::MAX)..entry.results.event_count().max(1);
                for cause in indexes.filter_map(|index| cause_at(entry, index, accounts)) {
                    if causes.len() == count {
                        return Ok((causes, true));
                    }
                    *cursor = EventCursor::after(&block, cause.timestamp);
                    causes.push((cause, *cursor));
                }
            }
            *cursor = EventCursor::after(&block, END_OF_BLOCK);
            if height < head.0 && Instant::now() >= stops_at {
                return Ok((causes, true));
            }
        }
        Ok((causes, false))
    }

    /// The events of those causes that the caller may read.
    async fn resolve_causes(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        causes: Vec<(Cause, EventCursor)>,
    ) -> Result<Vec<Event>, AuthError> {
        let (mut row_times, mut attempts, mut results) = (Vec::new(), Vec::new(), Vec::new());
        for (cause, _) in &causes {
            match &cause.source {
                Source::Row(timestamp) => row_times.push(*timestamp),
                Source::FailedTransfer(transfer, result, stored) => {
                    attempts.push(ledger::DatedTransfer::read(**transfer, stored.as_ref()));
                    results.push(*result);
                }
                _ => {}
            }
        }
        let mut rows = self.visible_rows(request, filter, &row_times).await?;
        let shows_attempts = self.shows_attempts(request.deadline, filter, &attempts).await?;
        let failed = Vec::from_iter(attempts.iter().map(|it| it.transfer));
        self.filter_recorded_results(request.deadline, filter, &failed, &mut results)
            .await?;
        let (mut failures, mut events) = (shows_attempts.into_iter().zip(results), Vec::new());
        for (cause, cursor) in causes {
            let subject = match cause.source {
                Source::Row(timestamp) => {
                    let row = rows.remove(&timestamp).ok_or_else(|| {
                        tracing::error!(%timestamp, "the history lacks a transfer of the journal");
                        AuthError::Internal
                    })?;
                    row.filter(|it| it.transfer.ledger != PROBE_LEDGER)
                        .map(|it| EventSubject::Transfer(Box::new(it)))
                }
                Source::FailedTransfer(transfer, _, text) => {
                    let (_, reference) = self
                        .node
                        .read_annotations(account_ids(&transfer), text.as_deref())?;
                    let shown = failures.next().filter(|(is_shown, _)| *is_shown);
                    shown.map(|(_, result)| {
                        EventSubject::FailedTransfer(Box::new(FailedTransfer {
                            transfer: *transfer,
                            result,
                            reference,
                        }))
                    })
                }
                Source::NewProposal { maker } => {
                    let controls = self.node.controls();
                    let proposal = controls
                        .proposals()
                        .rfind(|it| it.created_at == cause.timestamp.0);
                    self.proposal_subject(request, proposal.map(|it| it.id), Some(maker))
                }
                Source::Account(it) => self.account_subject(it, cause.timestamp)?,
                Source::Gap(gap) => Some(EventSubject::Gap(gap)),
                // Only the receivers of makers who opt in know this type.
                Source::Proposal(id)
                    if cause.kind == NOT_BOOKED
                        && self
                            .node
                            .controls()
                            .proposal(id)
                            .is_none_or(|it| it.request.wait.is_disclosed()) =>
                {
                    None
                }
                Source::Proposal(id) => {
                    let maker = self.node.controls().proposal(id).map(|it| it.maker);
                    self.proposal_subject(request, Some(id), maker)
                }
                Source::Receipt(id, value) => {
                    let only_from = (!filter.shows_all_records()).then(|| request.caller.actor_id());
                    let timestamp = cause.timestamp;
                    read_receipt(&self.node, id, &Document { timestamp, value }, only_from)?
                        .filter(|it| it.receipt.status != UploadStatus::Running)
                        .map(|it| EventSubject::Import(id, it.receipt))
                }
            };
            events.extend(subject.map(|subject| Event {
                kind: cause.kind,
                origin: cause.origin,
                timestamp: cause.timestamp,
                cursor,
                subject,
            }));
        }
        Ok(events)
    }

    /// The history rows in the range of these timestamps. A hidden row is `None`.
    async fn visible_rows(
        &self,
        request: Request<'_>,
        filter: &ReadFilter,
        timestamps: &[TimestampNs],
    ) -> Result<HashMap<TimestampNs, Option<VisibleTransfer>>, AuthError> {
        let rows = rows_between(self, timestamps.iter().min(), timestamps.iter().max()).await?;
        let timestamps: Vec<_> = rows.iter().map(|it| it.row.transfer.timestamp).collect();
        let rows = self.filter_rows(request.deadline, filter, rows).await?;
        // A consumer would never come back for text that is only missing during an outage.
        if (rows.iter().flatten()).any(|it| it.withheld == Some(Withheld::KeyUnavailable)) {
            self.node.key_set()?;
        }
        let mut rows: Vec<VisibleTransfer> = rows.into_iter().flatten().collect();
        self.add_payment_facts(request, &[filter], &mut rows, Completeness::Required)
            .await?;
        let visible = rows.into_iter().map(|it| (it.transfer.timestamp, Some(it)));
        Ok(timestamps
            .into_iter()
            .map(|it| (it, None))
            .chain(visible)
            .collect())
    }

    /// Like the proposal itself, its events are for its maker and for reviewers.
    fn proposal_subject(
        &self,
        request: Request<'_>,
        id: Option<u64>,
        maker: Option<u64>,
    ) -> Option<EventSubject> {
        let is_maker = maker.map(u128::from) == Some(request.caller.actor_id().0);
        (is_maker || self.admit(request.caller, &GET_APPROVAL_RULES).is_ok())
            .then_some(EventSubject::Proposal(id))
    }
}
