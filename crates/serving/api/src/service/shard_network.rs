//! Carries calls and forwarded requests between shards, within the process or over HTTP/2.
//!
//! A call goes to the member listener of a shard's writer, with the proof that its sender holds the data keys. A node
//! that is not the writer answers 421, and the caller tries the shard's other nodes.

use crate::error::ApiError;
use crate::net::proxy_protocol::ClientAddress;
use crate::operations::RequiredNode;
use crate::service::call::RequestContext;
use crate::service::cluster::{Consistency, Forwarder, build_forwarder};
use crate::service::config::ShardsConfig;
use crate::service::shard_directory::{Directory, ShardNode};
use crate::service::state::ApiState;
use ::service::tasks::{AsyncTasks, Schedule};
use axum::Router;
use axum::body::{Body, Bytes, to_bytes};
use axum::extract::{Request, State};
use axum::http::{StatusCode, Version};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use connect::Tls;
use futures::future::BoxFuture;
use node::{CallKind, ShardId, ShardTransport, TransportError, WriterLocation};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use storage::{Derived, KeyRing};
use tower::ServiceExt as _;

const READ_PATH: &str = "/shanraq.shards.v1/read";
const WRITE_PATH: &str = "/shanraq.shards.v1/write";
const REPORT_PATH: &str = "/shanraq.shards.v1/report";
/// The shard that the caller expects, in case another one has taken over the address.
const EXPECTED_SHARD: &str = "shanraq-expected-shard";
/// A trial balance for a restricted caller carries all accounts of a shard.
const BODY_BYTES_MAX: usize = 1 << 31;
const REPORT_INTERVAL: Duration = Duration::from_millis(500);
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) struct ShardNetwork {
    config: ShardsConfig,
    directory: Mutex<Directory>,
    forwarder: Forwarder,
    member_proofs: Derived<Vec<String>>,
}

impl ShardNetwork {
    pub(crate) fn new(config: ShardsConfig, keys: &KeyRing, tls: Tls) -> Self {
        let directory = match &config {
            ShardsConfig::Remote { first_shard, .. } => Directory::new(first_shard),
            ShardsConfig::Embedded(_) => Directory::default(),
        };
        Self {
            config,
            directory: Mutex::new(directory),
            forwarder: build_forwarder(tls),
            member_proofs: Derived::new(keys, storage::member_proofs),
        }
    }

    fn directory(&self) -> MutexGuard<'_, Directory> {
        self.directory.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The running nodes of all shards, as far as this node knows. `None` if the shards are in this process.
    pub(crate) fn running_nodes(&self) -> Option<Vec<ShardNode>> {
        matches!(self.config, ShardsConfig::Remote { .. }).then(|| self.directory().running(Instant::now()))
    }

    /// Makes a shard's routes reachable for the other shards of its process, or withdraws them.
    pub(crate) fn set_embedded_routes(&self, shard: ShardId, routes: Option<Router>) {
        if let ShardsConfig::Embedded(shards) = &self.config {
            let mut shards = shards.0.write().unwrap_or_else(PoisonError::into_inner);
            match routes {
                Some(routes) => shards.insert(shard, routes),
                None => shards.remove(&shard),
            };
        }
    }

    /// Sends a request to a shard's most likely writer, once. Returns the response and the name of that node.
    pub(crate) async fn send(
        &self,
        shard: ShardId,
        request: Request,
    ) -> Result<(Response, String), TransportError> {
        let ShardsConfig::Embedded(shards) = &self.config else {
            let node = self.directory().candidates(shard.0).into_iter().next();
            let node = node.ok_or(TransportError::NotDelivered)?;
            return Ok((self.send_to(&node.address, request).await?, node.name));
        };
        let routes = shards
            .0
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .get(&shard)
            .cloned();
        let (mut parts, body) = request.into_parts();
        parts.extensions.clear();
        (parts.extensions).insert(ClientAddress::new(SocketAddr::from((Ipv4Addr::LOCALHOST, 0))));
        let routes = routes.ok_or(TransportError::NotDelivered)?;
        let Ok(response) = routes.oneshot(Request::from_parts(parts, body)).await;
        Ok((response, format!("shard-{shard}")))
    }

    async fn send_to(&self, address: &str, mut request: Request) -> Result<Response, TransportError> {
        let path = request.uri().path_and_query().map_or("/", |path| path.as_str());
        *request.uri_mut() = format!("http://{address}{path}")
            .parse()
            .map_err(|_| TransportError::NotDelivered)?;
        *request.version_mut() = Version::HTTP_2;
        let result = self.forwarder.request(request).await;
        result.map(|response| response.map(Body::new)).map_err(|error| {
            tracing::debug!(%error, address, "failed to reach another shard");
            self.directory().record_call(address, false);
            match error.is_connect() {
                true => TransportError::NotDelivered,
                false => TransportError::ResponseLost,
            }
        })
    }

    fn request(&self, shard: ShardId, path: &str, body: &Bytes) -> Request {
        let request = Request::post(path)
            .header(connect::MEMBER_HEADER, &self.member_proofs.get()[0])
            .header(EXPECTED_SHARD, shard.0);
        request
            .body(Body::from(body.clone()))
            .expect("the path and the headers are valid")
    }

    /// Calls the shard's nodes in turn, until one is its writer. A call that `is_repeatable` survives a lost response.
    async fn post(
        &self,
        shard: ShardId,
        path: &str,
        body: Bytes,
        is_repeatable: bool,
    ) -> Result<Vec<u8>, TransportError> {
        if matches!(self.config, ShardsConfig::Embedded(_)) {
            return read_body(self.send(shard, self.request(shard, path, &body)).await?.0).await;
        }
        let candidates = self.directory().candidates(shard.0);
        for ShardNode { address, .. } in candidates {
            let result = match self.send_to(&address, self.request(shard, path, &body)).await {
                Ok(response) => read_body(response).await,
                Err(error) => Err(error),
            };
            self.directory().record_call(&address, result.is_ok());
            match result {
                Err(error) if is_repeatable || error == TransportError::NotDelivered => {}
                result => return result,
            }
        }
        Err(TransportError::NotDelivered)
    }
}

/// Any other status than 200 is given before the call is served.
async fn read_body(response: Response) -> Result<Vec<u8>, TransportError> {
    if response.status() != StatusCode::OK {
        return Err(TransportError::NotDelivered);
    }
    let body = to_bytes(response.into_body(), BODY_BYTES_MAX).await;
    body.map(Vec::from).map_err(|_| TransportError::ResponseLost)
}

impl ShardTransport for ShardNetwork {
    fn call(
        &self,
        shard: ShardId,
        kind: CallKind,
        request: Vec<u8>,
    ) -> BoxFuture<'_, Result<Vec<u8>, TransportError>> {
        match kind {
            CallKind::Read => Box::pin(self.post(shard, READ_PATH, request.into(), true)),
            CallKind::Write => Box::pin(self.post(shard, WRITE_PATH, request.into(), false)),
        }
    }
}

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
