//! Serves the calls of other shards. `shard-network` decides whose calls count.

use crate::error::ApiError;
use crate::operations::RequiredNode;
use crate::service::call::RequestContext;
use crate::service::cluster::Consistency;
use crate::service::state::ApiState;
use axum::Router;
use axum::body::to_bytes;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use node::WriterLocation;
use shard_network::{BODY_BYTES_MAX, EXPECTED_SHARD, HEALTH_PATH, READ_PATH, REPORT_PATH, WRITE_PATH};

/// The routes that other shards call.
pub(crate) fn routes(state: &ApiState) -> Router {
    [READ_PATH, WRITE_PATH, REPORT_PATH, HEALTH_PATH]
        .into_iter()
        .fold(Router::new(), |routes, path| routes.route(path, post(serve)))
        .with_state(state.clone())
}

async fn serve(State(state): State<ApiState>, request: Request) -> Result<Response, ApiError> {
    let (parts, body) = request.into_parts();
    let context = parts
        .extensions
        .get::<RequestContext>()
        .ok_or(ApiError::Internal)?;
    let port = state.gateway.shard_port(&context.caller)?;
    let required_node = match parts.uri.path() {
        READ_PATH => RequiredNode::Reader,
        _ => RequiredNode::Writer,
    };
    let is_writer = match &state.cluster {
        Some(cluster) => {
            cluster
                .serving_node(required_node, Consistency::Linearizable)
                .await
                == WriterLocation::Local
        }
        None => true,
    };
    let is_expected =
        (parts.headers.get(EXPECTED_SHARD)).is_some_and(|it| *it == state.gateway.shard().to_string());
    if !is_writer || !is_expected {
        return Ok(StatusCode::MISDIRECTED_REQUEST.into_response());
    }
    if let Some(network) = &state.shards
        && let Some(rejection) = network.fence_call(parts.uri.path(), &parts.headers)
    {
        return Ok(rejection);
    }
    let malformed = || ApiError::invalid_parameter("body", "is not a call between shards");
    let body = to_bytes(body, BODY_BYTES_MAX).await.map_err(|_| malformed())?;
    let response = match (parts.uri.path(), &state.shards) {
        (REPORT_PATH, Some(network)) => {
            let report = serde_json::from_slice(&body).map_err(|_| malformed())?;
            let Some(reply) = state
                .local_shard
                .answer_report(network, report, &parts.headers)
                .await
            else {
                return Ok(StatusCode::MISDIRECTED_REQUEST.into_response());
            };
            serde_json::to_vec(&reply).ok()
        }
        (HEALTH_PATH, _) => state
            .local_shard
            .health()
            .await
            .and_then(|it| serde_json::to_vec(&it).ok()),
        _ => port.serve(&body).await,
    };
    Ok(response.ok_or_else(malformed)?.into_response())
}

/// Whether a request asks for the merged feed.
pub(crate) fn names_all_shards(headers: &axum::http::HeaderMap) -> bool {
    headers.get(wire::SHARD).is_some_and(|it| *it == wire::ALL_SHARDS)
}
