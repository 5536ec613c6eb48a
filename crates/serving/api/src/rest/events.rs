//! `GET /v1/events`.

use crate::error::ApiError;
use crate::events::{EventPage, all_shards, check_types, read, start};
use crate::operations::RequiredNode::AnyNode;
use crate::operations::{Operation, RequiredShard, RestBinding};
use crate::rest::endpoint::Endpoint;
use crate::rest::input::Input;
use crate::rest::params;
use crate::rest::reply::{RestResult, json_response};
use crate::service::call::Call;
use crate::service::state::ApiState;
use gateway::{EventQuery, action};
use std::time::{Duration, Instant};

const LIMIT_MAX: u32 = 1_000;

const WAIT_MAX_S: u32 = 60;

/// A wait ends this long before the request's deadline, so that the response is a page and not a timeout.
const DEADLINE_MARGIN: Duration = Duration::from_millis(500);

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::from_action(AnyNode, action::LIST_EVENTS, "List the events after a cursor, oldest first, or wait for the next one.")
            .on_shard(RequiredShard::Named).long_running()
            .rest(RestBinding::new("GET", "/v1/events")
                .parameters(&["EventCursor", "EventsSince", "EventTypes", "EventLimit", "EventWait"]))
            .handler(list),
    ]
}

async fn list(state: ApiState, call: Call, input: Input) -> RestResult<EventPage> {
    let values = params::parse_query(input.uri.query(), &["cursor", "since", "types", "limit", "wait"])?;
    let [cursor, since, types, limit, wait] = params::present(&values);
    let types: Vec<String> = types
        .iter()
        .flat_map(|it| it.split(','))
        .map(|it| it.trim().to_owned())
        .collect();
    check_types(&types).map_err(|detail| ApiError::invalid_parameter("types", detail))?;
    let limit = params::small_integer("limit", limit.unwrap_or("100"), LIMIT_MAX)?;
    if limit == 0 {
        return Err(ApiError::invalid_parameter("limit", "must be at least 1"));
    }
    let wait = Duration::from_secs(params::small_integer("wait", wait.unwrap_or("0"), WAIT_MAX_S)?.into());
    let remaining = call.deadline.saturating_duration_since(Instant::now());
    let query = EventQuery {
        types: &types,
        limit: limit as usize,
        wait: wait.min(remaining.saturating_sub(DEADLINE_MARGIN)),
    };
    let shards = match input.headers.contains_key(wire::SHARD) {
        true => vec![state.gateway.shard()],
        false => all_shards(&state),
    };
    let cursor =
        start(cursor, since, shards.len()).map_err(|(name, it)| ApiError::invalid_parameter(name, it))?;
    let mut stopping = state.stopping.clone();
    tokio::select! {
        page = read(&state, call.auth_request(), &shards, &cursor, query) => json_response(&page?),
        _ = stopping.wait_for(|stop| *stop) => Err(node::ReadError::Unavailable.into()),
    }
}
