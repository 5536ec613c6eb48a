//! A node's side of the shards' network: it serves the calls of other shards, and reports itself to shard 0.

use crate::error::ApiError;
use crate::operations::RequiredNode;
use crate::service::call::RequestContext;
use crate::service::cluster::Consistency;
use crate::service::config::ShardsConfig;
use crate::service::shard_directory::ShardNode;
use crate::service::shard_network::{
    BODY_BYTES_MAX, EXPECTED_SHARD, READ_PATH, ShardNetwork, WRITE_PATH, read_body,
};
use crate::service::state::ApiState;
use ::service::tasks::{AsyncTasks, Schedule};
use axum::Router;
use axum::body::{Bytes, to_bytes};
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use node::{ShardId, WriterLocation};
use std::time::{Duration, Instant};

const REPORT_PATH: &str = "/shanraq.shards.v1/report";

const REPORT_INTERVAL: Duration = Duration::from_millis(500);

const REPORT_TIMEOUT: Duration = Duration::from_secs(3);

/// The routes that other shards call.
pub(crate) fn routes(state: &ApiState) -> Router {
    [READ_PATH, WRITE_PATH, REPORT_PATH]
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
    let malformed = || ApiError::invalid_parameter("body", "is not a call between shards");
    let body = to_bytes(body, BODY_BYTES_MAX).await.map_err(|_| malformed())?;
    let response = match (parts.uri.path(), &state.shards) {
        (REPORT_PATH, Some(network)) => serde_json::from_slice(&body).ok().and_then(|node| {
            let (mut directory, now) = (network.directory(), Instant::now());
            directory.record(node, now);
            directory.record(state.own_report()?, now);
            serde_json::to_vec(&directory.running(now)).ok()
        }),
        _ => port.serve(&body).await,
    };
    Ok(response.ok_or_else(malformed)?.into_response())
}

impl ApiState {
    fn own_report(&self) -> Option<ShardNode> {
        let ShardsConfig::Remote { advertise, .. } = &self.shards.as_ref()?.config else {
            return None;
        };
        let members = self.cluster.as_ref().map(|it| &it.members);
        Some(ShardNode {
            shard: self.gateway.shard().0,
            name: members.map_or(advertise.as_str(), |it| it.name()).to_owned(),
            address: advertise.clone(),
            is_writer: members.is_none_or(|it| it.writer() == WriterLocation::Local),
        })
    }

    /// Keeps this node's directory, and its entry in the others', up to date.
    pub(crate) fn start_shard_reports(&self, tasks: &mut AsyncTasks) {
        // A report also shows that this node is alive, so the task does not back off.
        let schedule = Schedule {
            backoff_max: REPORT_INTERVAL,
            ..Schedule::new("shard-reports", REPORT_INTERVAL)
        };
        if self.own_report().is_some() {
            tasks.spawn(schedule, self.clone(), |state| {
                Box::pin(state.report_to_first_shard())
            });
        }
    }

    async fn report_to_first_shard(&self) -> anyhow::Result<()> {
        let (Some(network), Some(own)) = (&self.shards, self.own_report()) else {
            return Ok(());
        };
        if own.shard == 0 && own.is_writer {
            network.directory().record(own, Instant::now());
        } else if (own.shard > 0 || self.gateway.placement().is_some())
            && tokio::time::timeout(REPORT_TIMEOUT, self.report(network, &own)).await != Ok(Some(()))
        {
            let _ = tokio::time::timeout(REPORT_TIMEOUT, self.report_to_added_shards(network, &own)).await;
            anyhow::bail!(
                "the writer of shard 0 does not answer; check shard.first and node.key_file if this lasts"
            );
        }
        Ok(())
    }

    /// Lets a node that has started while shard 0 is down find this one.
    async fn report_to_added_shards(&self, network: &ShardNetwork, own: &ShardNode) {
        let body = Bytes::from(serde_json::to_vec(own).unwrap_or_default());
        let shards = self
            .gateway
            .placement()
            .into_iter()
            .flat_map(|it| Vec::from_iter(it.shards()));
        let others = shards.filter(|it| it.0 != 0 && it.0 != own.shard);
        let reports: Vec<_> = others
            .map(|shard| network.post(shard, REPORT_PATH, body.clone(), true))
            .collect();
        futures::future::join_all(reports).await;
    }

    async fn report(&self, network: &ShardNetwork, own: &ShardNode) -> Option<()> {
        let body = Bytes::from(serde_json::to_vec(own).ok()?);
        let response = match self.cluster.as_ref().map(|it| it.members.writer()) {
            Some(WriterLocation::Remote(writer)) if own.shard == 0 => {
                let request = network.request(ShardId::FIRST, REPORT_PATH, &body);
                read_body(network.send_to(writer.peer_address(), request).await.ok()?).await
            }
            _ => network.post(ShardId::FIRST, REPORT_PATH, body, true).await,
        };
        let nodes: Vec<ShardNode> = serde_json::from_slice(&response.ok()?).ok()?;
        let (mut directory, now) = (network.directory(), Instant::now());
        nodes.into_iter().for_each(|node| directory.record(node, now));
        Some(())
    }
}
