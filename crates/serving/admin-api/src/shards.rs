//! Handlers that list, add and weight shards, and issue ids on them.

use api::error::ApiError;
use api::operations::RequiredNode::{Reader, Writer};
use api::operations::{Operation, RequiredShard, RestBinding, SMALL_BODY_BYTES_MAX};
use api::rest::endpoint::Endpoint;
use api::rest::input::Input;
use api::rest::params;
use api::rest::reply::{RestResult, json_response};
use api::service::call::Call;
use api::service::state::ApiState;
use api_types::values::{Decimal, Id, Uint64};
use futures::future::{join, join_all, try_join_all};
use gateway::Permission;
use node::{ShardId, ShardStatus};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::time::{Duration, Instant};

/// How long the list waits for a shard's writer.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

const IDS_MAX: u32 = 1_000;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Reader, Permission::Nothing, "getPlacement", "Get the shards' id prefixes and weights, from which clients issue ids.")
            .on_shard(RequiredShard::Any)
            .rest(RestBinding::new("GET", "/v1/placement"))
            .grpc("Placement")
            .handler(placement),
        Operation::new(Reader, Permission::Nothing, "issueIds", "Get random ids, spread over the shards by their weights or on the shard of another id. Nothing is stored.")
            .on_shard(RequiredShard::Any)
            .rest(RestBinding::new("POST", "/v1/ids").max_body_bytes(SMALL_BODY_BYTES_MAX))
            .handler(issue_ids),
        Operation::new(Writer, Permission::Watch, "listShards", "List the shards with their weights, their nodes and the transfers in doubt.")
            .rest(RestBinding::new("GET", "/v1/shards"))
            .handler(list),
        Operation::new(Writer, Permission::Operate, "addShard", "Add the shard with the next number. Repeating the request completes an interrupted one.")
            .changes_state().long_running()
            .rest(RestBinding::new("PUT", "/v1/shards/{shard}")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["ShardNumber"]).error_statuses(&[422]))
            .handler(add),
        Operation::new(Writer, Permission::Operate, "setShardWeight", "Set a shard's share of new customers. Existing accounts never move.")
            .changes_state()
            .rest(RestBinding::new("PUT", "/v1/shards/{shard}/weight")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["ShardNumber"]).error_statuses(&[422]))
            .handler(set_weight),
    ]
}

/// The ids to issue.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct IssueIds {
    /// How many. Default: 1.
    #[schemars(range(min = 1, max = 1_000))]
    count: Option<u32>,
    /// Issues them on the shard of this id: another account of the customer, the debit account of a transfer, or the
    /// transfer that a post, void or refund refers to. Without it, each id goes to a shard chosen by the weights.
    beside: Option<Id>,
}

/// New ids for accounts, transfers or transactions.
#[derive(Serialize, JsonSchema)]
pub(crate) struct IssuedIds {
    /// They are random, and not reserved.
    ids: Vec<Decimal>,
}

/// Which shard owns which ids.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Placement {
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
pub(crate) struct SetShardWeight {
    /// Relative to the other shards' weights. Shard 0 starts with 1. With 0, a shard gets no new customers.
    weight: u32,
}

/// The shards of the ledger.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ShardList {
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
    /// The running copies and replaced processes that may not write, each with its address and the reason.
    refused: Vec<String>,
    /// Why its writer cannot work although it answers, such as a wrong clock or full storage.
    problems: Vec<String>,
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
async fn placement(state: ApiState, _: Call, input: Input) -> RestResult<Placement> {
    params::parse_query(input.uri.query(), &[])?;
    json_response(&Placement {
        shards: placements(&state),
    })
}

async fn issue_ids(state: ApiState, call: Call, mut input: Input<IssueIds>) -> RestResult<IssuedIds> {
    let IssueIds { count, beside } = input.read(&state, &call).await?.parse()?;
    let count = count.unwrap_or(1);
    if !(1..=IDS_MAX).contains(&count) {
        return Err(crate::shared::invalid_field(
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

async fn shard_list(state: &ApiState, call: &Call) -> RestResult<ShardList> {
    let placements = placements(state);
    let count = placements.len();
    let request = gateway::Request {
        deadline: Instant::now() + STATUS_TIMEOUT,
        ..call.auth_request()
    };
    let statuses = (0..count as u32).map(|shard| state.gateway.shard_status(request, ShardId(shard)));
    let statuses = try_join_all(statuses);
    let problems = join_all((0..count as u32).map(|shard| state.local_shard.shard_problems(ShardId(shard))));
    let (statuses, problems) = join(statuses, problems).await;
    let statuses = statuses?;
    let mut nodes = state
        .shards
        .as_ref()
        .and_then(|it| it.running_nodes())
        .unwrap_or_default();
    nodes.sort_by(|a, b| (a.shard, &a.name).cmp(&(b.shard, &b.name)));
    let refused = state
        .shards
        .as_ref()
        .map(|it| it.refused_processes())
        .unwrap_or_default();
    let shards = (0..).zip(placements).zip(statuses.into_iter().zip(problems)).map(
        |((shard, placement), (status, problems))| {
            let nodes = nodes.iter().filter(|it| it.shard == shard);
            Shard {
                shard,
                prefix: placement.prefix,
                weight: placement.weight,
                writer: (nodes.clone().find(|it| it.is_writer && status.is_some())).map(|it| it.name.clone()),
                nodes: nodes.map(|it| it.name.clone()).collect(),
                refused: refused
                    .iter()
                    .filter(|(of, _)| *of == shard)
                    .map(|(_, text)| text.clone())
                    .collect(),
                problems,
                progress: status.map(ShardProgress::from),
            }
        },
    );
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

async fn list(state: ApiState, call: Call, input: Input) -> RestResult<ShardList> {
    params::parse_query(input.uri.query(), &[])?;
    shard_list(&state, &call).await
}

async fn read_weight(
    state: &ApiState,
    call: &Call,

    mut input: Input<SetShardWeight>,
) -> Result<(ShardId, u32), ApiError> {
    let shard = ShardId(params::small_integer("shard", &input.path_value, 255u32)?);
    let SetShardWeight { weight } = input.read(state, call).await?.parse()?;
    Ok((shard, weight))
}

async fn add(state: ApiState, call: Call, input: Input<SetShardWeight>) -> RestResult<ShardList> {
    let (shard, weight) = read_weight(&state, &call, input).await?;
    let refuse = |reason: String| Err(ApiError::ShardsRefused(reason));
    let Some(network) = state.shards.as_ref() else {
        return refuse("this node cannot have shards".to_owned());
    };
    let recorded = state
        .cluster
        .as_ref()
        .and_then(|it| it.members.recorded_writer(shard.0));
    if call.caller.durability.is_some() && recorded.is_none() {
        return refuse(format!(
            "shard {shard} has no writer that has joined the regions; start its nodes"
        ));
    }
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

async fn set_weight(state: ApiState, call: Call, input: Input<SetShardWeight>) -> RestResult<ShardList> {
    let (shard, weight) = read_weight(&state, &call, input).await?;
    state
        .gateway
        .set_shard_weight(call.auth_request(), shard, weight)
        .await?;
    shard_list(&state, &call).await
}
