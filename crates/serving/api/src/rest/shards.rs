//! Handlers that list, add and weight shards, and issue ids on them.

use super::deserializer::from_body;
use super::handlers::{BufferedRequest, RestResult, json_response};
use super::params;
use crate::error::ApiError;
use crate::service::call::Call;
use crate::service::state::ApiState;
use api_types::values::{Decimal, Id, Uint64};
use axum::extract::{Path, RawQuery, Request, State};
use futures::future::try_join_all;
use node::{ShardId, ShardStatus};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::time::{Duration, Instant};

/// How long the list waits for a shard's writer.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

const IDS_MAX: u32 = 1_000;

/// The ids to issue.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct IssueIds {
    /// How many. Default: 1.
    #[schemars(range(min = 1, max = 1_000))]
    count: Option<u32>,
    /// Issues them on the shard of this id: another account of the customer, the debit account of a transfer, or the
    /// transfer that a post, void or refund refers to. Without it, each id goes to a shard chosen by the weights.
    beside: Option<Id>,
}

/// New ids for accounts, transfers or transactions.
#[derive(Serialize, JsonSchema)]
pub(super) struct IssuedIds {
    /// They are random, and not reserved.
    ids: Vec<Decimal>,
}

/// Which shard owns which ids.
#[derive(Serialize, JsonSchema)]
pub(super) struct Placement {
    /// Ordered by number. A ledger without added shards has shard 0.
    shards: Vec<ShardPlacement>,
}

/// One shard's ids.
#[derive(Serialize, JsonSchema)]
struct ShardPlacement {
    /// The first 40 bits of the ids that it owns, as 10 hexadecimal digits. Shard 0 owns all other ids.
    #[serde(skip_serializing_if = "Option::is_none")]
    prefix: Option<String>,
    /// Its share of new customers, relative to the other shards' weights.
    weight: u32,
}

/// A shard's share of new customers.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct SetShardWeight {
    /// Relative to the other shards' weights. Shard 0 starts with 1. With 0, a shard gets no new customers.
    weight: u32,
}

/// The shards of the ledger.
#[derive(Serialize, JsonSchema)]
pub(super) struct ShardList {
    /// Ordered by number. A ledger without added shards has shard 0.
    shards: Vec<Shard>,
    /// The numbers of the shards whose nodes are running, and that have not been added yet.
    waiting: Vec<u32>,
}

/// One shard.
#[derive(Serialize, JsonSchema)]
struct Shard {
    /// The shard's number.
    shard: u32,
    /// The first 40 bits of the ids that it owns, as 10 hexadecimal digits. Shard 0 owns all other ids.
    #[serde(skip_serializing_if = "Option::is_none")]
    prefix: Option<String>,
    /// Its share of new customers, relative to the other shards' weights.
    weight: u32,
    /// The names of its running nodes. Empty if all shards run in one process.
    nodes: Vec<String>,
    /// The name of its writer, if that is one of `nodes`.
    #[serde(skip_serializing_if = "Option::is_none")]
    writer: Option<String>,
    /// Absent if the shard has no writer that answers.
    #[serde(skip_serializing_if = "Option::is_none")]
    progress: Option<ShardProgress>,
}

/// What a shard has in progress with the others.
#[derive(Serialize, JsonSchema)]
struct ShardProgress {
    /// The shard's last final block.
    height: Uint64,
    /// The transfers that it has promised to book, and whose outcome their home shard has not sent yet.
    in_doubt: Uint64,
    /// When it promised the oldest of them, in nanoseconds since the epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    in_doubt_since: Option<Uint64>,
    /// The cross-shard chains that it coordinates and has not answered yet.
    open_chains: Uint64,
    /// Its messages that other shards have not journaled yet.
    backlog: Uint64,
    /// Why channels to other shards have stopped. An operator must act on each.
    faults: Vec<String>,
}

impl From<ShardStatus> for ShardProgress {
    fn from(status: ShardStatus) -> Self {
        Self {
            height: Uint64(status.height.0),
            in_doubt: Uint64(status.in_doubt),
            in_doubt_since: status.in_doubt_since.map(|it| Uint64(it.0)),
            open_chains: Uint64(status.open_attempts),
            backlog: Uint64(status.backlog),
            faults: status.faults.iter().map(ToString::to_string).collect(),
        }
    }
}

fn placements(state: &ApiState) -> Vec<ShardPlacement> {
    let to_view = |it: wire::v1::ShardPlacement| ShardPlacement {
        prefix: (it.prefix != 0).then(|| format!("{:010x}", it.prefix)),
        weight: it.weight,
    };
    state
        .gateway
        .published_placement()
        .shards
        .into_iter()
        .map(to_view)
        .collect()
}

/// Extracting the [`Call`] validates the headers that every operation accepts.
pub(super) async fn placement(
    State(state): State<ApiState>,
    RawQuery(query): RawQuery,
    _: Call,
) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    json_response(&Placement {
        shards: placements(&state),
    })
}

pub(super) async fn issue_ids(State(state): State<ApiState>, call: Call, request: Request) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let IssueIds { count, beside } = from_body(&input.body)?;
    let count = count.unwrap_or(1);
    if !(1..=IDS_MAX).contains(&count) {
        return Err(super::compliance::invalid_field(
            "count",
            format!("must be from 1 to {IDS_MAX}"),
        ));
    }
    let placement = wire::Placement::from(state.gateway.published_placement());
    let issue = |_| {
        Decimal(
            beside
                .as_ref()
                .map_or_else(|| placement.new_id(), |it| placement.new_id_beside(it.0)),
        )
    };
    json_response(&IssuedIds {
        ids: (0..count).map(issue).collect(),
    })
}

async fn shard_list(state: &ApiState, call: &Call) -> RestResult {
    let placements = placements(state);
    let count = placements.len();
    let request = auth::Request {
        deadline: Instant::now() + STATUS_TIMEOUT,
        ..call.auth_request()
    };
    let statuses = (0..count as u32).map(|shard| state.gateway.shard_status(request, ShardId(shard)));
    let statuses = try_join_all(statuses).await?;
    let mut nodes = state
        .shards
        .as_ref()
        .and_then(|it| it.running_nodes())
        .unwrap_or_default();
    nodes.sort_by(|a, b| (a.shard, &a.name).cmp(&(b.shard, &b.name)));
    let shards = (0..)
        .zip(placements)
        .zip(statuses)
        .map(|((shard, placement), status)| {
            let nodes = nodes.iter().filter(|it| it.shard == shard);
            Shard {
                shard,
                prefix: placement.prefix,
                weight: placement.weight,
                writer: (nodes.clone().find(|it| it.is_writer && status.is_some())).map(|it| it.name.clone()),
                nodes: nodes.map(|it| it.name.clone()).collect(),
                progress: status.map(ShardProgress::from),
            }
        });
    let mut waiting: Vec<_> = nodes
        .iter()
        .map(|it| it.shard)
        .filter(|it| *it as usize >= count)
        .collect();
    waiting.dedup();
    json_response(&ShardList {
        shards: shards.collect(),
        waiting,
    })
}

pub(super) async fn list(State(state): State<ApiState>, RawQuery(query): RawQuery, call: Call) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    shard_list(&state, &call).await
}

async fn read_weight(
    state: &ApiState,
    call: &Call,
    shard: &str,
    request: Request,
) -> Result<(ShardId, u32), ApiError> {
    let shard = ShardId(params::small_integer("shard", shard, 255u32)?);
    let input = BufferedRequest::read(state, call, request).await?;
    let SetShardWeight { weight } = from_body(&input.body)?;
    Ok((shard, weight))
}

pub(super) async fn add(
    State(state): State<ApiState>,
    call: Call,
    Path(shard): Path<String>,
    request: Request,
) -> RestResult {
    let (shard, weight) = read_weight(&state, &call, &shard, request).await?;
    let refuse = |reason: String| Err(ApiError::ShardsRefused(reason));
    let Some(network) = state.shards.as_ref().filter(|_| call.caller.durability.is_none()) else {
        return refuse("a cluster with regions cannot have shards".to_owned());
    };
    let is_next = shard.0 == state.gateway.shard_count();
    // A shard can never be removed, and every revocation would wait for it.
    if is_next
        && let Some(nodes) = network.running_nodes()
        && !nodes.iter().any(|it| it.shard == shard.0 && it.is_writer)
    {
        return refuse(format!(
            "shard {shard} has no writer that reports to shard 0; start its nodes, and check their shard.first and key file"
        ));
    }
    state
        .gateway
        .add_shard(call.auth_request(), shard, weight)
        .await?;
    shard_list(&state, &call).await
}

pub(super) async fn set_weight(
    State(state): State<ApiState>,
    call: Call,
    Path(shard): Path<String>,
    request: Request,
) -> RestResult {
    let (shard, weight) = read_weight(&state, &call, &shard, request).await?;
    state
        .gateway
        .set_shard_weight(call.auth_request(), shard, weight)
        .await?;
    shard_list(&state, &call).await
}
