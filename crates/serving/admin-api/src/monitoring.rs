//! Handlers that report on the node and its surroundings: activity, the cluster, backups and live settings.

use api::operations::RequiredNode::{AnyNode, Writer};
use api::operations::{Operation, RequiredShard, RestBinding};
use api::rest::endpoint::Endpoint;
use api::rest::input::Input;
use api::rest::params;
use api::rest::reply::{RestResult, json_response};
use api::service::activity::Activity;
use api::service::call::Call;
use api::service::monitoring::{Backups, ClusterMap, MapNode, SettingsHistory};
use api::service::state::ApiState;
use api_types::values::Uint64;
use gateway::Permission;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::Watch, "getActivity", "Get the writer's throughput, refusals and latency over the last hour.")
            .on_shard(RequiredShard::Named)
            .rest(RestBinding::new("GET", "/v1/activity"))
            .handler(activity),
        Operation::new(AnyNode, Permission::Watch, "getClusterMap", "List the nodes and PostgreSQL servers with their roles and state.")
            .on_shard(RequiredShard::Named)
            .rest(RestBinding::new("GET", "/cluster/map").error_statuses(&[400]))
            .handler(cluster_map),
        Operation::new(AnyNode, Permission::Watch, "getSettingsHistory", "List the versions of the live settings, newest first.")
            .rest(RestBinding::new("GET", "/cluster/settings").error_statuses(&[400, 503]))
            .handler(settings_history),
        Operation::new(Writer, Permission::Watch, "getBackups", "Get the archive's lag, the base backups and the results of restore drills.")
            .on_shard(RequiredShard::Named)
            .rest(RestBinding::new("GET", "/v1/backups"))
            .handler(backups),
        Operation::new(Writer, Permission::Operate, "startDrill", "Start a restore drill on the writer's host, unless one is running.")
            .on_shard(RequiredShard::Named).changes_state()
            .rest(RestBinding::new("POST", "/v1/backups/drills").error_statuses(&[422]))
            .handler(start_drill),
    ]
}

async fn activity(state: ApiState, _: Call, input: Input) -> RestResult<Activity> {
    params::parse_query(input.uri.query(), &[])?;
    json_response(&state.recent_activity())
}

async fn cluster_map(state: ApiState, _: Call, input: Input) -> RestResult<ClusterMap> {
    params::parse_query(input.uri.query(), &[])?;
    let map = state.config.monitoring.cluster_map().await;
    json_response(&map.unwrap_or_else(|| standalone_map(&state)))
}

fn standalone_map(state: &ApiState) -> ClusterMap {
    let node = MapNode {
        name: String::new(),
        role: if state.config.is_read_only {
            "reader"
        } else {
            "writer"
        },
        reachable: true,
        height: Some(Uint64(state.gateway.status().height.0)),
    };
    ClusterMap {
        standalone: true,
        nodes: vec![node],
        postgres: Vec::new(),
        postgres_problem: None,
    }
}

async fn backups(state: ApiState, _: Call, input: Input) -> RestResult<Backups> {
    params::parse_query(input.uri.query(), &[])?;
    json_response(&state.config.monitoring.backups().await)
}

async fn start_drill(state: ApiState, _: Call, input: Input) -> RestResult<Backups> {
    params::parse_query(input.uri.query(), &[])?;
    state.config.monitoring.start_drill()?;
    json_response(&state.config.monitoring.backups().await)
}

async fn settings_history(state: ApiState, _: Call, input: Input) -> RestResult<SettingsHistory> {
    params::parse_query(input.uri.query(), &[])?;
    json_response(&state.config.monitoring.settings_history().await?)
}
