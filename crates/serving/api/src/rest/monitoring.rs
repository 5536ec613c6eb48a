//! Handlers that report on the node and its surroundings: activity, the cluster, backups and live settings.

use super::handlers::{RestResult, json_response};
use super::params;
use crate::service::call::Call;
use crate::service::monitoring::{ClusterMap, MapNode};
use crate::service::state::ApiState;
use api_types::values::Uint64;
use axum::extract::{RawQuery, State};

pub(super) async fn activity(
    State(state): State<ApiState>,
    RawQuery(query): RawQuery,
    _: Call,
) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    json_response(&state.recent_activity())
}

pub(super) async fn cluster_map(State(state): State<ApiState>, RawQuery(query): RawQuery) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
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

pub(super) async fn backups(State(state): State<ApiState>, RawQuery(query): RawQuery, _: Call) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    json_response(&state.config.monitoring.backups().await)
}

pub(super) async fn start_drill(
    State(state): State<ApiState>,
    RawQuery(query): RawQuery,
    _: Call,
) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    state.config.monitoring.start_drill()?;
    json_response(&state.config.monitoring.backups().await)
}

pub(super) async fn settings_history(State(state): State<ApiState>, RawQuery(query): RawQuery) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    json_response(&state.config.monitoring.settings_history().await?)
}
