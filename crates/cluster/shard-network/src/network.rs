//! Carries calls and forwarded requests between shards, within the process or over HTTP/2.
//!
//! A call goes to the member listener of a shard's writer, with the proof that its sender holds the data keys. A node
//! that is not the writer answers 421, and the caller tries the shard's other nodes.

use crate::config::ShardsConfig;
use crate::directory::{Directory, ShardNode};
use crate::forwarder::{Forwarder, build_forwarder};
use crate::health::PeerProbe;
use crate::marks::{Marks, SUPERSEDED};
use crate::writers::{WriterRefusal, Writers};
use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderValue, StatusCode, Version};
use axum::response::Response;
use futures::future::BoxFuture;
use http_server::ClientAddress;
use node::{CallKind, ClusterView, Node, ShardId, ShardTransport, TransportError, WriterGate};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::Instant;
use storage::Derived;
use tower::ServiceExt as _;

pub const READ_PATH: &str = "/shanraq.shards.v1/read";
pub const WRITE_PATH: &str = "/shanraq.shards.v1/write";
pub const HEALTH_PATH: &str = "/shanraq.shards.v1/health";
pub const REPORT_PATH: &str = "/shanraq.shards.v1/report";
/// The caller's [`WriterGate::restore_id`], or [`NOT_ADDED`]. A release that does not send it can only have the id 0.
pub(crate) const RESTORE: &str = "shanraq-restore";
pub(crate) const NOT_ADDED: &str = "none";
/// The shard that the caller expects, in case another one has taken over the address.
pub const EXPECTED_SHARD: &str = "shanraq-expected-shard";
/// Whose memory a read takes: `payment` or `other`. A read without it is background work, which is never refused.
pub const MEMORY_CLASS: &str = "shanraq-memory-class";
/// One response can carry all open holds of a shard.
pub const BODY_BYTES_MAX: usize = 1 << 31;

/// Reads the body of a response within the memory budget. `None` if it is cut short or refused.
pub type ReceiveBody = fn(Body) -> BoxFuture<'static, Option<Bytes>>;

pub struct ShardNetwork {
    pub(crate) config: ShardsConfig,
    directory: Mutex<Directory>,
    /// Weak, because the member owns the node, which owns this transport.
    pub(crate) cluster: OnceLock<Weak<dyn ClusterView>>,
    writers: Mutex<Writers>,
    marks: Mutex<Marks>,
    pub(crate) shard: ShardId,
    pub gate: WriterGate,
    /// Why this process is refused.
    refusal: Mutex<Option<WriterRefusal>>,
    /// Tells this process from others at its address.
    pub(crate) process: u64,
    pub(crate) started_at: Instant,
    /// When this writer sent the last report that shard 0 has admitted.
    admitted_report_at: Mutex<Option<Instant>>,
    forwarder: Forwarder,
    receive: ReceiveBody,
    pub(crate) probe: PeerProbe,
    member_proofs: Derived<Vec<String>>,
}

impl ShardNetwork {
    pub fn new(config: ShardsConfig, node: &Node, probe: PeerProbe, receive: ReceiveBody) -> Self {
        let directory = match &config {
            ShardsConfig::Remote { first_shard, .. } => Directory::new(first_shard),
            ShardsConfig::Embedded(_) => Directory::default(),
        };
        // Shards in one process exchange no reports, which would keep the marks current.
        let is_remote = matches!(config, ShardsConfig::Remote { .. });
        let marks = probe
            .config
            .marks_file
            .as_deref()
            .filter(|_| is_remote)
            .map(Marks::read);
        let network = Self {
            config,
            directory: Mutex::new(directory),
            cluster: OnceLock::new(),
            writers: Mutex::default(),
            marks: Mutex::new(marks.unwrap_or_default()),
            shard: node.shard(),
            gate: node.writer_gate(),
            refusal: Mutex::default(),
            process: rand::random(),
            started_at: Instant::now(),
            admitted_report_at: Mutex::default(),
            forwarder: build_forwarder(probe.tls.clone()),
            receive,
            probe,
            member_proofs: Derived::new(node.keys(), storage::member_proofs),
        };
        match (&network.config, network.probe.config.writer_refusal) {
            (ShardsConfig::Embedded(_), _) => network.admit(),
            (_, Some(refusal)) => network.refuse(refusal),
            (_, None) => {}
        }
        network
    }

    pub fn refusal(&self) -> Option<WriterRefusal> {
        *self.refusal.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn admitted_report_at(&self) -> MutexGuard<'_, Option<Instant>> {
        self.admitted_report_at
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn admit(&self) {
        *self.refusal.lock().unwrap_or_else(PoisonError::into_inner) = None;
        self.gate.admit();
    }

    pub(crate) fn refuse(&self, reason: WriterRefusal) {
        self.gate.refuse();
        let mut refusal = self.refusal.lock().unwrap_or_else(PoisonError::into_inner);
        if refusal.replace(reason) != Some(reason) {
            tracing::warn!(code = "NOD-0031", %reason, "this process may not write for its shard");
        }
    }

    /// Whether a request of another shard comes from a different restore of the ledger than this node.
    pub fn is_from_other_restore(&self, headers: &HeaderMap) -> bool {
        let theirs = headers
            .get(RESTORE)
            .and_then(|it| it.to_str().ok())
            .unwrap_or("0");
        matches!(self.config, ShardsConfig::Remote { .. })
            && (self.gate.restore_id().zip(theirs.parse::<u128>().ok()))
                .is_some_and(|(own, theirs)| own != theirs)
    }

    pub(crate) fn marks(&self) -> MutexGuard<'_, Marks> {
        self.marks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn writers(&self) -> MutexGuard<'_, Writers> {
        self.writers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// On the writer of shard 0, the shard and a description of each running process that is refused.
    pub fn refused_processes(&self) -> Vec<(u32, String)> {
        let mut refused = self.writers().refused(Instant::now());
        refused.extend(
            self.refusal()
                .map(|reason| (0, format!("this process: {reason}"))),
        );
        refused
    }

    pub(crate) fn directory(&self) -> MutexGuard<'_, Directory> {
        self.directory.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The running nodes of all shards, as far as this node knows. `None` if the shards are in this process.
    pub fn running_nodes(&self) -> Option<Vec<ShardNode>> {
        matches!(self.config, ShardsConfig::Remote { .. }).then(|| self.directory().running(Instant::now()))
    }

    /// Makes a shard's routes reachable for the other shards of its process, or withdraws them.
    pub fn set_embedded_routes(&self, shard: ShardId, routes: Option<Router>) {
        if let ShardsConfig::Embedded(shards) = &self.config {
            let mut shards = shards.0.write().unwrap_or_else(PoisonError::into_inner);
            match routes {
                Some(routes) => shards.insert(shard, routes),
                None => shards.remove(&shard),
            };
        }
    }

    /// Sends a request to a shard's most likely writer, once. Returns the response and the name of that node.
    pub async fn send(&self, shard: ShardId, request: Request) -> Result<(Response, String), TransportError> {
        self.send_via(&self.forwarder, shard, request).await
    }

    /// Like [`Self::send`], over the caller's connections.
    pub async fn send_via(
        &self,
        forwarder: &Forwarder,
        shard: ShardId,
        request: Request,
    ) -> Result<(Response, String), TransportError> {
        let ShardsConfig::Embedded(shards) = &self.config else {
            let node = self.candidates(shard).into_iter().next();
            let node = node.ok_or(TransportError::NotDelivered)?;
            return Ok((self.exchange(forwarder, &node.address, request).await?, node.name));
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

    pub(crate) async fn send_to(&self, address: &str, request: Request) -> Result<Response, TransportError> {
        self.exchange(&self.forwarder, address, request).await
    }

    async fn exchange(
        &self,
        forwarder: &Forwarder,
        address: &str,
        mut request: Request,
    ) -> Result<Response, TransportError> {
        let path = request.uri().path_and_query().map_or("/", |path| path.as_str());
        *request.uri_mut() = format!("http://{address}{path}")
            .parse()
            .map_err(|_| TransportError::NotDelivered)?;
        *request.version_mut() = Version::HTTP_2;
        if self.refusal().is_some() && request.uri().path() != REPORT_PATH {
            return Err(TransportError::NotDelivered);
        }
        let restore = self
            .gate
            .restore_id()
            .map_or_else(|| NOT_ADDED.to_owned(), |id| id.to_string());
        let restore = HeaderValue::from_str(&restore).expect("the value is ASCII");
        request.headers_mut().insert(RESTORE, restore);
        let result = forwarder.request(request).await;
        if result
            .as_ref()
            .is_ok_and(|it| it.headers().contains_key(SUPERSEDED))
        {
            self.refuse(WriterRefusal::Superseded);
        }
        result.map(|response| response.map(Body::new)).map_err(|error| {
            tracing::debug!(%error, address, "failed to reach another shard");
            self.directory().record_call(address, false);
            match error.is_connect() {
                true => TransportError::NotDelivered,
                false => TransportError::ResponseLost,
            }
        })
    }

    pub fn request(&self, shard: ShardId, path: &str, body: &Bytes) -> Request {
        let request = Request::post(path)
            .header(connect::MEMBER_HEADER, &self.member_proofs.get()[0])
            .header(EXPECTED_SHARD, shard.0);
        let mut request = request
            .body(Body::from(body.clone()))
            .expect("the path and the headers are valid");
        if let Some(allowance) = budget::Allowance::current() {
            let class = match allowance.class() {
                budget::Class::Payment => "payment",
                budget::Class::Other => "other",
            };
            request
                .headers_mut()
                .insert(MEMORY_CLASS, axum::http::HeaderValue::from_static(class));
        }
        self.add_mark_headers(shard, request.headers_mut());
        self.add_generation_header(request.headers_mut());
        request
    }

    /// Any other status than 200 is given before the call is served.
    pub(crate) async fn read_body(&self, response: Response) -> Result<Vec<u8>, TransportError> {
        if response.status() != StatusCode::OK {
            return Err(TransportError::NotDelivered);
        }
        let body = (self.receive)(response.into_body()).await;
        body.map(Vec::from).ok_or(TransportError::ResponseLost)
    }

    /// Calls the shard's nodes in turn, until one is its writer. A call that `is_repeatable` survives a lost response.
    pub async fn post(
        &self,
        shard: ShardId,
        path: &str,
        body: Bytes,
        is_repeatable: bool,
    ) -> Result<Vec<u8>, TransportError> {
        if matches!(self.config, ShardsConfig::Embedded(_)) {
            return self
                .read_body(self.send(shard, self.request(shard, path, &body)).await?.0)
                .await;
        }
        for ShardNode { address, .. } in self.candidates(shard) {
            let result = match self.send_to(&address, self.request(shard, path, &body)).await {
                Ok(response) => self.read_body(response).await,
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
