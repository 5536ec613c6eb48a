//! Merges the feeds of all shards on a node of shard 0. Each shard filters and audits its own blocks for the caller.
//!
//! Blocks stay whole, so one height for each shard is an exact position. A shard that fails ends the stream.

use super::feed::{self, BlockStream};
use crate::error::{ApiError, ErrorLocation};
use crate::service::call::Call;
use crate::service::cluster::no_writer_error;
use crate::service::state::ApiState;
use axum::body::Body;
use axum::http::{HeaderMap, HeaderValue, Request};
use axum::response::Response;
use futures::StreamExt as _;
use node::ShardId;
use shard_network::{EXPECTED_SHARD, Forwarder, build_forwarder};
use std::time::Duration;
use tonic::{Code, Status};
use tower::util::BoxService;
use wire::v1::ledger_client::LedgerClient;
use wire::v1::{FeedBlock, FeedRequest};

const OPEN_ATTEMPTS: u32 = 20;
const OPEN_RETRY_DELAY: Duration = Duration::from_millis(250);

type Transport = BoxService<Request<tonic::body::Body>, Response, Status>;

struct Source {
    blocks: BlockStream,
    next: Option<FeedBlock>,
}

struct MergedFeed {
    state: ApiState,
    call: Call,
    request: FeedRequest,
    from_heights: Vec<u64>,
    /// On the shared connections, a slow consumer would use up the flow control window of the cross-shard protocol.
    forwarder: Forwarder,
    sources: Vec<Source>,
}

fn parse_heights(value: &HeaderValue) -> Option<Vec<u64>> {
    value
        .to_str()
        .ok()?
        .split(',')
        .map(|it| it.trim().parse().ok())
        .collect()
}

pub(super) fn start(
    state: &ApiState,
    call: Call,
    request: FeedRequest,
    headers: &HeaderMap,
) -> Result<BlockStream, ApiError> {
    let from_heights = match headers.get(wire::FROM_HEIGHTS) {
        None => vec![request.from_height],
        Some(value) => parse_heights(value).ok_or_else(|| {
            ApiError::invalid_field(
                ErrorLocation::Header(wire::FROM_HEIGHTS),
                "must list one height for each shard, separated by commas",
            )
        })?,
    };
    let merged = MergedFeed {
        state: state.clone(),
        call,
        request,
        from_heights,
        forwarder: build_forwarder(state.config.tls.outbound.clone()),
        sources: Vec::new(),
    };
    Ok(Box::pin(futures::stream::try_unfold(merged, MergedFeed::advance)))
}

/// A block is final before any of its effects begins, so its end orders it better than its start.
fn ends_at(block: &FeedBlock) -> u64 {
    block.entries.last().map_or(block.timestamp, |it| it.timestamp)
}

fn unavailable(shard: u32) -> Status {
    ApiError::ShardUnavailable(shard).into()
}

/// Reports a broken connection as a reason to resume later.
fn failure_of(shard: u32, status: Status) -> Status {
    match status.code() {
        Code::Unknown | Code::Internal | Code::Cancelled
            if !status.metadata().contains_key(wire::ERROR_CODE) =>
        {
            unavailable(shard)
        }
        _ => status,
    }
}

impl MergedFeed {
    async fn advance(mut self) -> Result<Option<(FeedBlock, Self)>, Status> {
        let mut stopping = self.state.stopping.clone();
        tokio::select! {
            filled = self.fill_sources() => filled?,
            _ = stopping.wait_for(|stop| *stop) => return Err(no_writer_error().into()),
        }
        // The block may have waited since before the caller lost its permission.
        self.state
            .gateway
            .admit(&self.call.caller, &self.call.operation.action)
            .map_err(ApiError::from)?;
        let earliest = self
            .sources
            .iter_mut()
            .min_by_key(|it| it.next.as_ref().map(ends_at));
        let block = earliest
            .and_then(|it| it.next.take())
            .expect("every shard has a block");
        Ok(Some((block, self)))
    }

    /// Waits for the next block of every shard, including one that is added meanwhile.
    async fn fill_sources(&mut self) -> Result<(), Status> {
        let mut shard = 0;
        while shard < self.state.gateway.shard_count() {
            if self.sources.len() == shard as usize {
                self.open_source(shard).await?;
            }
            let source = &mut self.sources[shard as usize];
            if source.next.is_none() {
                let block = source.blocks.next().await.ok_or_else(|| unavailable(shard))?;
                source.next = Some(block.map_err(|status| failure_of(shard, status))?);
            }
            shard += 1;
        }
        Ok(())
    }

    async fn open_source(&mut self, shard: u32) -> Result<(), Status> {
        let request = FeedRequest {
            from_height: self.from_heights.get(shard as usize).copied().unwrap_or(1),
            ..self.request
        };
        let blocks: BlockStream = if shard == self.state.gateway.shard().0 {
            feed::start(&self.state, &self.call, request, true)
        } else {
            self.open_remote(shard, request).await?
        };
        self.sources.push(Source { blocks, next: None });
        Ok(())
    }

    /// A shard that was just added may still be starting, and rejects the caller until it has received the users.
    async fn open_remote(&mut self, shard: u32, request: FeedRequest) -> Result<BlockStream, Status> {
        let mut client = LedgerClient::new(self.transport(shard)).max_decoding_message_size(usize::MAX);
        for _ in 0..OPEN_ATTEMPTS {
            match client.feed(request).await {
                Err(status) if matches!(status.code(), Code::Unauthenticated | Code::Unavailable) => {
                    tokio::time::sleep(OPEN_RETRY_DELAY).await
                }
                response => return Ok(Box::pin(response?.into_inner())),
            }
        }
        Err(unavailable(shard))
    }

    /// Calls another shard as the feed's caller.
    fn transport(&self, shard: u32) -> Transport {
        let state = self.state.clone();
        let caller = self.call.caller.clone();
        let forwarder = self.forwarder.clone();
        BoxService::new(tower::service_fn(
            move |mut request: Request<tonic::body::Body>| {
                let headers = request.headers_mut();
                headers.insert(wire::SHARD, HeaderValue::from(shard));
                headers.insert(EXPECTED_SHARD, HeaderValue::from(shard));
                state.gateway.add_caller_headers(&caller, headers);
                send(state.clone(), forwarder.clone(), shard, request.map(Body::new))
            },
        ))
    }
}

async fn send(
    state: ApiState,
    forwarder: Forwarder,
    shard: u32,
    request: Request<Body>,
) -> Result<Response, Status> {
    let network = state.shards.as_ref().ok_or_else(|| unavailable(shard))?;
    let sent = network.send_via(&forwarder, ShardId(shard), request).await;
    sent.map(|(response, _)| response).map_err(|_| unavailable(shard))
}
