//! Merges the events of all shards. A cursor holds one position per shard, separated by dots.

mod views;

pub use views::{Event, EventPage, history_gap};

use crate::error::ApiError;
use crate::service::state::ApiState;
use crate::service::time;
use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::http::StatusCode;
use futures::future::{select_all, try_join_all};
use gateway::{AuthError, EVENT_TYPES, EventCursor, EventQuery};
use node::ShardId;
use std::time::{Duration, Instant};

/// More than a full page with the largest metadata.
const PAGE_BYTES_MAX: usize = 16 << 20;
const OUTAGE_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// What a read does about an unreachable shard.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OnOutage {
    Fail,
    Skip,
}

pub fn all_shards(state: &ApiState) -> Vec<ShardId> {
    (0..state.gateway.shard_count().max(1)).map(ShardId).collect()
}

pub fn check_types(types: &[String]) -> Result<(), String> {
    match types.iter().all(|name| EVENT_TYPES.contains(&name.as_str())) {
        true => Ok(()),
        false => Err(format!("must be some of {}", EVENT_TYPES.join(", "))),
    }
}

/// The cursor that a request asks for. An error has the name of the field and the problem.
pub fn start(
    cursor: Option<&str>,
    since: Option<&str>,
    shard_count: usize,
) -> Result<String, (&'static str, String)> {
    let position = match (cursor, since) {
        (Some(_), Some(_)) => return Err(("since", "cannot be combined with a cursor".to_owned())),
        (Some("now"), None) => EventCursor::Now,
        (Some(cursor), None) => {
            let problem = || ("cursor", "is not a cursor of this ledger".to_owned());
            return parse_cursor(cursor, shard_count)
                .map(|it| join(&it))
                .ok_or_else(problem);
        }
        (None, Some(since)) => EventCursor::Since(time::parse(since).map_err(|detail| ("since", detail))?),
        (None, None) => EventCursor::BEGINNING,
    };
    Ok(join(&vec![position; shard_count]))
}

/// A shard that was added after the cursor was issued is read from its beginning.
fn parse_cursor(text: &str, shard_count: usize) -> Option<Vec<EventCursor>> {
    let positions = text.splitn(shard_count, '.').map(|it| it.parse().ok());
    let mut positions = positions.collect::<Option<Vec<_>>>()?;
    positions.resize(shard_count, EventCursor::BEGINNING);
    Some(positions)
}

fn join(positions: &[impl ToString]) -> String {
    let texts: Vec<String> = positions.iter().map(ToString::to_string).collect();
    texts.join(".")
}

/// A page of the events of these shards. Cancel safe.
pub async fn read(
    state: &ApiState,
    request: gateway::Request<'_>,
    shards: &[ShardId],
    cursor: &str,
    query: EventQuery<'_>,
) -> Result<EventPage, ApiError> {
    read_merged(state, request, shards, cursor, query, OnOutage::Fail).await
}

/// Like [`read`], but an unreachable shard keeps its position, so that a later page has its events.
pub async fn read_reachable(
    state: &ApiState,
    request: gateway::Request<'_>,
    shards: &[ShardId],
    cursor: &str,
    query: EventQuery<'_>,
) -> Result<EventPage, ApiError> {
    read_merged(state, request, shards, cursor, query, OnOutage::Skip).await
}

async fn read_merged(
    state: &ApiState,
    request: gateway::Request<'_>,
    shards: &[ShardId],
    cursor: &str,
    query: EventQuery<'_>,
    on_outage: OnOutage,
) -> Result<EventPage, ApiError> {
    let parse = |cursor: &str| parse_cursor(cursor, shards.len()).ok_or(AuthError::UnknownCursor);
    let read_each = |positions: &[EventCursor], query| {
        let read = |(shard, position): (&ShardId, &EventCursor)| {
            Box::pin(read_or_skip(state, request, *shard, *position, query, on_outage))
        };
        shards.iter().zip(positions).map(read).collect::<Vec<_>>()
    };
    let mut positions = parse(cursor)?;
    if let [shard] = shards {
        return read_shard(state, request, *shard, positions[0], query).await;
    }
    let waits_until = Instant::now() + query.wait;
    loop {
        let wait = Duration::ZERO;
        let pages = try_join_all(read_each(&positions, EventQuery { wait, ..query })).await?;
        let page = merge(&positions, pages, query.limit);
        let wait = waits_until.saturating_duration_since(Instant::now());
        if !page.events.is_empty() || page.has_more || wait.is_zero() {
            return Ok(page);
        }
        positions = parse(&page.cursor)?;
        let first_news = select_all(read_each(
            &positions,
            EventQuery {
                wait,
                limit: 1,
                ..query
            },
        ));
        if let Ok((Err(error), ..)) = tokio::time::timeout(wait, first_news).await {
            return Err(error);
        }
    }
}

/// Merges one page per shard by time. `starts` are the positions from which they were read.
fn merge(starts: &[EventCursor], pages: Vec<EventPage>, limit: usize) -> EventPage {
    let has_more = pages.iter().any(|page| page.has_more);
    let mut positions: Vec<String> = starts.iter().map(ToString::to_string).collect();
    let (mut ends, mut all) = (Vec::new(), Vec::new());
    for (shard, page) in pages.into_iter().enumerate() {
        if page.events.is_empty() {
            positions[shard].clone_from(&page.cursor);
        }
        ends.push(page.cursor);
        all.extend(page.events.into_iter().map(|event| (shard, event)));
    }
    all.sort_by(|(_, one), (_, other)| one.timestamp.cmp(&other.timestamp));
    let is_truncated = all.len() > limit;
    let events = all.into_iter().take(limit).map(|(shard, mut event)| {
        positions[shard] = std::mem::take(&mut event.cursor);
        event.cursor = join(&positions);
        event
    });
    EventPage {
        events: events.collect(),
        cursor: join(if is_truncated { &positions } else { &ends }),
        has_more: has_more || is_truncated,
    }
}

async fn read_or_skip(
    state: &ApiState,
    request: gateway::Request<'_>,
    shard: ShardId,
    position: EventCursor,
    query: EventQuery<'_>,
    on_outage: OnOutage,
) -> Result<EventPage, ApiError> {
    // `Now` is no fixed position, so keeping it would lose events.
    let may_skip = on_outage == OnOutage::Skip && position != EventCursor::Now;
    let outage = async {
        while !state.gateway.unreachable_shards().contains(&shard) {
            tokio::time::sleep(OUTAGE_POLL_INTERVAL).await;
        }
    };
    tokio::select! {
        biased;
        () = outage, if may_skip => {}
        page = read_shard(state, request, shard, position, query) => return page,
    }
    tokio::time::sleep(query.wait.min(OUTAGE_POLL_INTERVAL)).await;
    Ok(EventPage {
        events: Vec::new(),
        cursor: position.to_string(),
        has_more: false,
    })
}

async fn read_shard(
    state: &ApiState,
    request: gateway::Request<'_>,
    shard: ShardId,
    position: EventCursor,
    query: EventQuery<'_>,
) -> Result<EventPage, ApiError> {
    if shard != state.gateway.shard() {
        return read_other_shard(state, request, shard, position, query).await;
    }
    let page = state
        .gateway
        .reads
        .events(request, position, query)
        .await?
        .into_inner();
    let events = page.events.into_iter().map(|event| Event::new(shard, event));
    Ok(EventPage {
        events: events.collect::<Result<_, _>>()?,
        cursor: page.cursor.to_string(),
        has_more: page.has_more,
    })
}

/// The other shard authorizes the caller again, and filters its own events.
async fn read_other_shard(
    state: &ApiState,
    request: gateway::Request<'_>,
    shard: ShardId,
    position: EventCursor,
    query: EventQuery<'_>,
) -> Result<EventPage, ApiError> {
    let (types, wait_s) = (query.types.join(","), query.wait.as_millis().div_ceil(1_000));
    let path = format!(
        "/v1/events?cursor={position}&types={types}&limit={}&wait={wait_s}",
        query.limit
    );
    let outbound = Request::get(path)
        .header(wire::SHARD, shard.0)
        .body(Body::empty());
    let mut outbound = outbound.map_err(|_| ApiError::Internal)?;
    state
        .gateway
        .add_caller_headers(request.caller, outbound.headers_mut());
    let exchange = async {
        let (response, _) = state.shards.as_ref()?.send(shard, outbound).await.ok()?;
        match response.status() {
            StatusCode::OK => {
                let body = to_bytes(response.into_body(), PAGE_BYTES_MAX).await.ok()?;
                serde_json::from_slice(&body).ok().map(Ok)
            }
            StatusCode::BAD_REQUEST => Some(Err(AuthError::UnknownCursor.into())),
            _ => None,
        }
    };
    let result = tokio::time::timeout_at(request.deadline.into(), exchange).await;
    result.ok().flatten().ok_or(ApiError::ShardUnavailable(shard.0))?
}

/// Fuzzing entry point for cursors.
pub fn fuzz(text: &str) {
    if let Ok(cursor) = start(Some(text), None, 3) {
        assert_eq!(start(Some(&cursor), None, 3), Ok(cursor));
    }
}
