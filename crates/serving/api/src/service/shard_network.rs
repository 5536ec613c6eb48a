//! Carries calls and forwarded requests between shards, within the process or over HTTP/2.
//!
//! A call goes to the member listener of a shard's writer, with the proof that its sender holds the data keys. A node
//! that is not the writer answers 421, and the caller tries the shard's other nodes.

use crate::net::proxy_protocol::ClientAddress;
use crate::service::cluster::{Forwarder, build_forwarder};
use crate::service::config::ShardsConfig;
use crate::service::shard_directory::{Directory, ShardNode};
use axum::Router;
use axum::body::{Body, Bytes, to_bytes};
use axum::extract::Request;
use axum::http::{StatusCode, Version};
use axum::response::Response;
use connect::Tls;
use futures::future::BoxFuture;
use node::{CallKind, ShardId, ShardTransport, TransportError};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;
use storage::{Derived, KeyRing};
use tower::ServiceExt as _;

pub(super) const READ_PATH: &str = "/shanraq.shards.v1/read";
pub(super) const WRITE_PATH: &str = "/shanraq.shards.v1/write";
/// The shard that the caller expects, in case another one has taken over the address.
pub(super) const EXPECTED_SHARD: &str = "shanraq-expected-shard";
/// A trial balance for a restricted caller carries all accounts of a shard.
pub(super) const BODY_BYTES_MAX: usize = 1 << 31;

pub struct ShardNetwork {
    pub(super) config: ShardsConfig,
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

    pub(super) fn directory(&self) -> MutexGuard<'_, Directory> {
        self.directory.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The running nodes of all shards, as far as this node knows. `None` if the shards are in this process.
    pub fn running_nodes(&self) -> Option<Vec<ShardNode>> {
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

    pub(super) async fn send_to(
        &self,
        address: &str,
        mut request: Request,
    ) -> Result<Response, TransportError> {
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

    pub(crate) fn request(&self, shard: ShardId, path: &str, body: &Bytes) -> Request {
        let request = Request::post(path)
            .header(connect::MEMBER_HEADER, &self.member_proofs.get()[0])
            .header(EXPECTED_SHARD, shard.0);
        request
            .body(Body::from(body.clone()))
            .expect("the path and the headers are valid")
    }

    /// Calls the shard's nodes in turn, until one is its writer. A call that `is_repeatable` survives a lost response.
    pub(crate) async fn post(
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
pub(super) async fn read_body(response: Response) -> Result<Vec<u8>, TransportError> {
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
