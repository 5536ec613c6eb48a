//! Streams the change feed as protobuf messages.

use super::reads::{metadata_string, stored_transfer_to_wire};
use crate::error::ApiError;
use crate::service::call::Call;
use crate::service::state::ApiState;
use futures::Stream;
use gateway::{AuthError, FeedBlock, FeedBody, FeedEntry, FeedEvent, FeedOptions, Filtered};
use ledger::Height;
use node::ReadError;
use std::pin::Pin;
use std::time::Duration;
use tonic::Status;
use wire::convert;
use wire::v1::{self, feed_entry};

/// The response stream of the `Feed` call.
pub(crate) type BlockStream = Pin<Box<dyn Stream<Item = Result<v1::FeedBlock, Status>> + Send>>;

/// Streams blocks from a given height until the client disconnects or loses permission, or the node stops.
pub(super) fn start(
    state: &ApiState,
    call: &Call,
    request: v1::FeedRequest,
    include_progress: bool,
) -> BlockStream {
    let log_context = call.log_context();
    let options = FeedOptions {
        include_applied: request.resolved,
        include_metadata: request.metadata,
        include_progress,
    };
    let feed = state
        .gateway
        .reads
        .feed(call.auth_request(), Height(request.from_height), options);
    let stream_state = Some((feed, state.stopping.clone()));
    Box::pin(futures::stream::unfold(
        stream_state,
        move |stream_state| async move {
            let (mut feed, mut stopping) = stream_state?;
            let next = tokio::select! {
                next = log_context.scope(feed.next()) => next,
                _ = stopping.wait_for(|stop| *stop) => Err(ReadError::Unavailable.into()),
            };
            let next = next.map_err(|error| match error {
                // A feed that ends has not reached the end of the journal: the client should resume later or on
                // another node.
                AuthError::Read(ReadError::Unavailable) => ApiError::Unavailable {
                    retry_after: Duration::from_secs(1),
                },
                error => error.into(),
            });
            match next.and_then(block_to_wire) {
                Ok(block) => Some((Ok(block), Some((feed, stopping)))),
                Err(error) => Some((Err(error.into()), None)),
            }
        },
    ))
}

fn block_to_wire(block: Filtered<FeedBlock>) -> Result<v1::FeedBlock, ApiError> {
    let block = block.into_inner();
    Ok(v1::FeedBlock {
        shard: block.shard.0,
        height: block.height.0,
        epoch: block.epoch,
        writer: Some(block.writer.0.into()),
        timestamp: block.timestamp.0,
        rules_version: block.rules_version,
        previous_hash: block.previous_hash.0.to_vec(),
        hash: block.hash.0.to_vec(),
        entries: block
            .entries
            .into_iter()
            .map(entry_to_wire)
            .collect::<Result<_, _>>()?,
    })
}

fn entry_to_wire(entry: FeedEntry) -> Result<v1::FeedEntry, ApiError> {
    let body = match entry.body {
        FeedBody::Epoch => feed_entry::Body::Epoch(v1::FeedEpoch {}),
        FeedBody::Accounts(events) => feed_entry::Body::Accounts(v1::FeedAccounts {
            results: events.iter().map(|it| i32::from(it.result.code())).collect(),
            accounts: events_to_wire(events, |account, metadata_json| v1::Account {
                metadata_json,
                ..convert::account_to_wire(account)
            })?,
        }),
        FeedBody::Transfers(mut events) => feed_entry::Body::Transfers(v1::FeedTransfers {
            results: events.iter().map(|it| i32::from(it.result.code())).collect(),
            applied: take_applied_transfers(&mut events)?,
            transfers: events_to_wire(events, |transfer, metadata_json| v1::Transfer {
                metadata_json,
                ..convert::event_to_wire(transfer)
            })?,
        }),
        FeedBody::Expiries(mut events) => feed_entry::Body::Expiries(v1::FeedExpiries {
            pending_ids: events.iter().map(|it| it.event.0.into()).collect(),
            applied: take_applied_transfers(&mut events)?,
        }),
        FeedBody::LedgerDescribed(description, result) => feed_entry::Body::Described(v1::FeedDescription {
            description: Some(convert::description_to_wire(&description)),
            result: i32::from(result.code()),
        }),
    };
    Ok(v1::FeedEntry {
        timestamp: entry.timestamp.0,
        actor: Some(entry.actor.0.into()),
        body: Some(body),
    })
}

fn events_to_wire<E, R, W>(
    events: Vec<FeedEvent<E, R>>,
    to_wire: impl Fn(&E, String) -> W,
) -> Result<Vec<W>, ApiError> {
    events
        .into_iter()
        .map(|it| Ok(to_wire(&it.event, metadata_string(it.metadata)?)))
        .collect()
}

fn take_applied_transfers<E, R>(events: &mut [FeedEvent<E, R>]) -> Result<Vec<v1::StoredTransfer>, ApiError> {
    let rows = events.iter_mut().filter_map(|it| it.applied.take());
    rows.map(|row| stored_transfer_to_wire(*row)).collect()
}
