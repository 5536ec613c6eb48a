//! The listeners: one port for gRPC (HTTP/2) and REST (HTTP/1.1 and HTTP/2), and in a cluster one more for members.
//!
//! Owns: connections, their bounds, what every request gets (its operation and who asks) and every answer (headers), the stop.
//! One port costs gRPC nothing that counts: the router looks at a path once a call, and a stream is one call.

use crate::bounds::LiveBounds;
use crate::browser;
use crate::call::Asked;
use crate::door;
use crate::edge::Edge;
use crate::ended::{Ended, Protocol, Watch};
use crate::error::ApiError;
use crate::first_bytes::FirstBytes;
use crate::in_time::in_time;
use crate::metrics::Metrics;
use crate::operation::Operation;
use crate::past::only_reads;
use crate::placement::{AnsweredBy, Cluster, forwarder, is_grpc, place, refuse};
use crate::proxied::{ClientAddress, Proxied};
use crate::settings::LiveStatus;
use crate::sharing::{Sharing, Visitor};
use crate::stages::{self, Stage, Stages, ToldStages};
use crate::trace::{TraceContext, TraceId};
use crate::unread::Unread;
use crate::{cross_site, grpc, headers, operation, rest};
use auth::{Entrance, Gateway, Observer};
use axum::Router;
use axum::extract::{MatchedPath, Request, State};
use axum::http::{HeaderValue, Version, header};
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::Response;
use connect::Tls;
use connect::tls::{Listener, PeerCertificate};
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use hyper_util::server::graceful::{GracefulShutdown, Watcher};
use hyper_util::service::TowerToHyperService;
use identity::local::RelyingParty;
use metrics::Counted;
use node::{Members, Node};
use socket2::{SockRef, TcpKeepalive};
use std::future::Future;
use std::io::{Error, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tower::ServiceExt as _;
use traces::{TraceOptions, Tracer};

/// Bounds of the edges. The defaults are fit for production.
#[derive(Clone, Debug)]
pub struct ApiConfig {
    /// What may be changed while it runs; clones share it.
    pub bounds: Arc<LiveBounds>,
    /// What the node says of its settings; clones share it.
    pub settings: Arc<LiveStatus>,
    /// The largest body of a REST request and the largest gRPC message, in bytes.
    pub max_request_bytes: usize,
    /// How many connections may be open at once; further ones wait to be accepted.
    pub max_connections: usize,
    /// Who may say, by the PROXY protocol (version 2), whose connection it passes on. From anybody else that is no request.
    pub balancers: Vec<IpAddr>,
    /// How others are let in, and how other members are reached. Default: in clear.
    pub tls: ServerTls,
    /// Where people open the ledger in their browser: passkeys are bound to it. Default: `localhost` and the port, for a node alone.
    pub relying_party: Option<RelyingParty>,
    /// The URLs of the identity providers from which TLS 1.2 is accepted. Default: none.
    pub tls12_issuers: Vec<String>,
    /// How long a client may take to say which protocol it speaks, TLS included, and to send the head of an HTTP/1.1 request.
    pub head_timeout: Duration,
    /// How long a client may leave its answers unread before its connection ends.
    pub unread_timeout: Duration,
    /// How long a stop waits for requests that are under way.
    pub drain_timeout: Duration,
    /// Where traces of requests go. Default: nowhere.
    pub traces: Option<TraceOptions>,
    /// What else `/metrics` shows.
    pub counted: Vec<Arc<dyn Counted>>,
    /// Whether the ledger is shown as it was: whatever would change it is refused. Default: false.
    pub is_past: bool,
}

/// TLS, as a node speaks it.
#[derive(Clone, Debug, Default)]
pub struct ServerTls {
    /// At the listener for clients, who may show a certificate. None: in clear.
    pub api: Option<Listener>,
    /// At the one for members, who must. None: in clear.
    pub members: Option<Listener>,
    /// With the member to which requests are passed on.
    pub others: Tls,
}

impl Default for ApiConfig {
    fn default() -> Self {
        Self {
            bounds: Arc::default(),
            settings: Arc::default(),
            max_request_bytes: wire::REQUEST_BYTES_MAX,
            max_connections: 4_096,
            balancers: Vec::new(),
            tls: ServerTls::default(),
            relying_party: None,
            tls12_issuers: Vec::new(),
            head_timeout: Duration::from_secs(10),
            unread_timeout: Duration::from_secs(60),
            drain_timeout: Duration::from_secs(10),
            traces: None,
            counted: Vec::new(),
            is_past: false,
        }
    }
}

/// HTTP/2 flow control: a whole request of 8,190 transfers fits in a stream's window, several in a connection's.
const STREAM_WINDOW_BYTES: u32 = 8 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 16 << 20;
const FRAME_BYTES: u32 = 1 << 20;
/// All calls that another node passes on come over one connection, Submit streams that stay open for days among them: one too many
/// would wait for another to end.
const STREAMS_MAX: u32 = 16_384;
const KEEP_ALIVE: Duration = Duration::from_secs(20);
/// How often the kernel asks a peer that is silent whether it is still there; unanswered, it tries this often.
const PROBE_INTERVAL: Duration = Duration::from_secs(20);
const PROBES: u32 = 3;
/// How many ask at once for what [`serve_router`] shows.
const SMALL_CONNECTIONS_MAX: usize = 64;
/// How long a stop waits for the collector of traces.
const FLUSH_WITHIN: Duration = Duration::from_secs(1);
/// How long to wait after an accept that failed for want of resources.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

const MEMBERS_SERVICE: &str = "/shanraq.members.v1.Members/";

/// Where a member of a cluster listens.
pub struct Listeners {
    /// For clients, and for members that know of no other.
    pub api: TcpListener,
    /// For members alone, which say there who asked what they pass on. Whoever reaches it is believed.
    pub members: Option<TcpListener>,
}

/// Serves until `shutdown` completes; then takes no more connections and requests, and waits for those under way.
///
/// # Errors
/// When the listener fails for good.
pub async fn serve(
    node: Node,
    listener: TcpListener,
    config: ApiConfig,
    shutdown: impl Future<Output = ()> + Send,
) -> std::io::Result<()> {
    let listeners = Listeners {
        api: listener,
        members: None,
    };
    run(node, None, listeners, config, shutdown).await
}

/// The same for a member of a cluster: what needs the writer is passed on to it.
///
/// # Errors
/// As [`serve`].
pub async fn serve_member(
    node: Node,
    members: Arc<dyn Members>,
    listeners: Listeners,
    config: ApiConfig,
    shutdown: impl Future<Output = ()> + Send,
) -> std::io::Result<()> {
    let cluster = Cluster {
        members,
        forwarder: forwarder(config.tls.others.clone()),
        sharing: Arc::new(Sharing::new()),
    };
    run(node, Some(cluster), listeners, config, shutdown).await
}

/// Serves what another program has to show, such as its metrics, as the API is served: over TLS, and slow clients end.
///
/// # Errors
/// When the listener fails for good.
pub async fn serve_router(
    listener: TcpListener,
    router: Router,
    tls: Option<Listener>,
) -> std::io::Result<()> {
    let (_never, stopping) = watch::channel(false);
    let doorway = Doorway {
        router,
        tls,
        slots: Arc::new(Semaphore::new(SMALL_CONNECTIONS_MAX)),
        balancers: Vec::new(),
        head_timeout: ApiConfig::default().head_timeout,
        unread_timeout: ApiConfig::default().unread_timeout,
        metrics: Arc::new(Metrics::new()),
        stopping,
    };
    doorway.admit(listener, &GracefulShutdown::new()).await
}

async fn run(
    node: Node,
    cluster: Option<Cluster>,
    listeners: Listeners,
    config: ApiConfig,
    shutdown: impl Future<Output = ()> + Send,
) -> std::io::Result<()> {
    let (stop, stopping) = watch::channel(false);
    let party = match (&config.relying_party, &cluster) {
        (None, None) => Some(on_this_machine(&listeners.api, &config.tls)?),
        (party, _) => party.clone(),
    };
    let name = cluster.as_ref().map(|cluster| cluster.members.name());
    let tracer = config.traces.as_ref().map(|traces| Tracer::start(traces, name));
    let tracer = tracer.transpose().map_err(Error::other)?;
    let observer = Observer {
        read: |began| stages::note(Stage::Read, began),
        written: stages::note_write,
        timed_out: || stages::note_until_now(Stage::Unanswered),
    };
    let edge = Edge {
        gateway: Arc::new(Gateway::new(
            node,
            operation::actions(),
            party,
            config.tls12_issuers.clone(),
            cluster.is_some(),
            observer,
        )),
        config: Arc::new(config),
        metrics: Arc::new(Metrics::new()),
        examination: Arc::default(),
        watch: Arc::new(Watch::new(tracer.clone())),
        stopping,
        cluster,
    };
    let (config, graceful) = (edge.config.clone(), GracefulShutdown::new());
    let router = router(&edge);
    let api = Doorway::new(&edge, &router, Entrance::Api);
    let members = Doorway::new(&edge, &router, Entrance::Members);
    let served = tokio::select! {
        served = api.admit(listeners.api, &graceful) => served,
        served = members.admit_if(listeners.members, &graceful) => served,
        () = shutdown => Ok(()),
    };
    stop.send_replace(true);
    if tokio::time::timeout(config.drain_timeout, graceful.shutdown())
        .await
        .is_err()
    {
        tracing::warn!("requests were still under way when the time to drain was over");
    }
    if let Some(tracer) = tracer {
        tracer.flush(FLUSH_WITHIN).await;
    }
    served
}

/// Where people on this machine open a node alone in their browser.
fn on_this_machine(listener: &TcpListener, tls: &ServerTls) -> std::io::Result<RelyingParty> {
    let scheme = if tls.api.is_some() { "https" } else { "http" };
    let url = format!("{scheme}://localhost:{}", listener.local_addr()?.port());
    RelyingParty::new(&url).map_err(Error::other)
}

/// Everything that is answered, by whichever listener it comes.
fn router(edge: &Edge) -> Router {
    let router = rest::router(edge.clone())
        .route_service("/shanraq.v1.Ledger/{method}", grpc::service(edge.clone()))
        .route_service(
            "/grpc.health.v1.Health/{method}",
            grpc::health_service(edge.clone()),
        )
        .merge(grpc::reflection_routes(edge.clone()));
    match &edge.cluster {
        Some(_) => router
            .route_service(
                "/shanraq.members.v1.Members/{method}",
                grpc::members_service(edge.clone()),
            )
            .layer(from_fn_with_state(edge.clone(), place)),
        None if edge.config.is_past => router.layer(from_fn(only_reads)),
        None => router,
    }
}

/// What takes the connections of one listener. Each has room of its own, so that clients cannot keep members out.
struct Doorway {
    router: Router,
    tls: Option<Listener>,
    slots: Arc<Semaphore>,
    /// Who may name a connection's client.
    balancers: Vec<IpAddr>,
    head_timeout: Duration,
    unread_timeout: Duration,
    metrics: Arc<Metrics>,
    stopping: watch::Receiver<bool>,
}

impl Doorway {
    fn new(edge: &Edge, router: &Router, entrance: Entrance) -> Self {
        let config = &edge.config;
        let (balancers, tls) = match entrance {
            Entrance::Api => (config.balancers.clone(), &config.tls.api),
            Entrance::Members => (Vec::new(), &config.tls.members),
        };
        Self {
            router: router
                .clone()
                .layer(from_fn_with_state((edge.clone(), entrance), around)),
            tls: tls.clone(),
            slots: Arc::new(Semaphore::new(config.max_connections)),
            balancers,
            head_timeout: config.head_timeout,
            unread_timeout: config.unread_timeout,
            metrics: edge.metrics.clone(),
            stopping: edge.stopping.clone(),
        }
    }

    /// Where there is no listener, nobody comes.
    async fn admit_if(
        &self,
        listener: Option<TcpListener>,
        graceful: &GracefulShutdown,
    ) -> std::io::Result<()> {
        match listener {
            Some(listener) => self.admit(listener, graceful).await,
            None => std::future::pending().await,
        }
    }

    /// Takes connections until the listener fails for good. Cancel safe.
    async fn admit(&self, listener: TcpListener, graceful: &GracefulShutdown) -> std::io::Result<()> {
        let builder = protocol(self.head_timeout);
        loop {
            let slot = self.slots.clone().acquire_owned().await.map_err(Error::other)?;
            let (stream, peer) = accept(&listener).await?;
            let client = ClientAddress::new(peer);
            let visit = Visit {
                stream: Proxied::new(stream, client.clone(), &self.balancers),
                router: self.router.clone(),
                client: client.clone(),
                tls: self.tls.clone(),
                head_timeout: self.head_timeout,
                unread_timeout: self.unread_timeout,
                stopping: self.stopping.clone(),
            };
            let serving = visit.serve(builder.clone(), graceful.watcher());
            let metrics = self.metrics.clone();
            tokio::spawn(async move {
                metrics.connections.fetch_add(1, Ordering::Relaxed);
                if let Err(error) = serving.await {
                    tracing::debug!(error, %client, "a connection ended early");
                }
                metrics.connections.fetch_sub(1, Ordering::Relaxed);
                drop(slot);
            });
        }
    }
}

/// A connection that was accepted.
struct Visit {
    stream: Proxied<TcpStream>,
    router: Router,
    client: ClientAddress,
    tls: Option<Listener>,
    head_timeout: Duration,
    unread_timeout: Duration,
    stopping: watch::Receiver<bool>,
}

impl Visit {
    /// To its end. Whoever is slow to begin holds nobody up. A stop waits for `_under_way`.
    async fn serve(
        mut self,
        builder: Builder<TokioExecutor>,
        _under_way: Watcher,
    ) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        let opened = tokio::select! {
            opened = door::open(self.stream, self.tls.as_ref(), self.head_timeout) => opened?,
            // Nothing was asked yet.
            _ = self.stopping.wait_for(|is| *is) => return Ok(()),
        };
        let router = match opened.is_refused {
            true => Router::new().fallback(refuse_clear),
            false => self.router,
        };
        let is_encrypted = matches!(opened.line, door::Line::Encrypted(_));
        let must_be = is_encrypted && self.tls.is_some_and(|tls| !tls.takes_clear());
        let (peer, client) = (opened.peer, self.client);
        let visitor = Visitor::default();
        let the_same = visitor.clone();
        let service = router.map_request(move |mut request: hyper::Request<Incoming>| {
            request.extensions_mut().insert(the_same.clone());
            request.extensions_mut().insert(client.clone());
            if let Some(peer) = &peer {
                request.extensions_mut().insert(peer.clone());
            }
            request
        });
        let service = service.map_response(move |mut response: Response| {
            headers::protect(response.headers_mut(), must_be);
            response
        });
        let stream = FirstBytes::new(opened.line, self.head_timeout);
        let stream = TokioIo::new(Unread::new(stream, self.unread_timeout));
        let mut connection = pin!(builder.serve_connection(stream, TowerToHyperService::new(service)));
        tokio::select! {
            ended = connection.as_mut() => return ended,
            _ = self.stopping.wait_for(|is| *is) => {}
            () = visitor.is_sent_away() => {}
        }
        connection.as_mut().graceful_shutdown();
        connection.await
    }
}

/// What is answered to whoever speaks in clear where only TLS is spoken.
async fn refuse_clear(request: Request) -> Response {
    let mut response = refuse(ApiError::WantsTls, is_grpc(request.headers()));
    if request.version() < Version::HTTP_2 {
        let headers = response.headers_mut();
        headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
    response
}

fn protocol(head_timeout: Duration) -> Builder<TokioExecutor> {
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(head_timeout);
    builder
        .http2()
        .timer(TokioTimer::new())
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(FRAME_BYTES)
        .max_concurrent_streams(STREAMS_MAX)
        .keep_alive_interval(KEEP_ALIVE)
        .keep_alive_timeout(KEEP_ALIVE);
    builder
}

/// The next connection. What concerns one connection, or will pass, is waited out.
async fn accept(listener: &TcpListener) -> std::io::Result<(TcpStream, SocketAddr)> {
    loop {
        match listener.accept().await {
            Ok((stream, peer)) => {
                if let Err(error) = prepare(&stream) {
                    tracing::debug!(%error, "a connection went away while it was accepted");
                    continue;
                }
                return Ok((stream, peer));
            }
            Err(error) => match error.kind() {
                ErrorKind::ConnectionAborted | ErrorKind::ConnectionReset | ErrorKind::Interrupted => {}
                ErrorKind::InvalidInput | ErrorKind::NotConnected => return Err(error),
                // Most likely out of file descriptors: connections that end give some back.
                _ => {
                    tracing::warn!(%error, "no connection can be accepted now");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            },
        }
    }
}

/// Small answers do not wait for more to come, and a peer that is gone without a word is found out.
fn prepare(stream: &TcpStream) -> std::io::Result<()> {
    let probes = TcpKeepalive::new()
        .with_time(PROBE_INTERVAL)
        .with_interval(PROBE_INTERVAL)
        .with_retries(PROBES);
    stream.set_nodelay(true)?;
    SockRef::from(stream).set_tcp_keepalive(&probes)
}

/// Finds out who asks, and whether they may.
async fn let_in(
    edge: &Edge,
    entrance: Entrance,
    operation: Option<&'static Operation>,
    trace: TraceId,
    request: &mut Request,
) -> Result<Asked, ApiError> {
    let from = request
        .extensions()
        .get::<ClientAddress>()
        .ok_or(ApiError::Fault)?
        .ip();
    let is_for_members = request.uri().path().starts_with(MEMBERS_SERVICE);
    let certificate = request.extensions().get::<PeerCertificate>().cloned();
    let headers = request.headers_mut();
    let caller = edge
        .gateway
        .authenticate(entrance, from, certificate.as_ref(), headers)
        .await?;
    // The node that forwarded a request has checked it, and has removed its `Host`.
    if entrance == Entrance::Api && !caller.is_forwarded {
        cross_site::check(request, edge.config.relying_party.as_ref())?;
    }
    match operation {
        // A node that is behind asks the writer, which passes nobody on.
        Some(operation) if edge.is_undecided(&caller, operation, request.headers()) => {}
        Some(operation) => edge.gateway.admit(&caller, &operation.action)?,
        None if is_for_members => edge.gateway.admit_member(&caller)?,
        None => {}
    }
    Ok(Asked::new(operation, caller, trace))
}

/// Around every request: who calls; and around every answer: the standard headers and its measures.
async fn around(
    State((edge, entrance)): State<(Edge, Entrance)>,
    matched: Option<MatchedPath>,
    mut request: Request,
    next: Next,
) -> Response {
    let mut stages = Stages::new(Instant::now());
    let path = matched.as_ref().map_or("", MatchedPath::as_str);
    let operation = operation::of(request.method(), path, request.uri().path());
    let context = TraceContext::of(request.headers());
    let is_grpc = is_grpc(request.headers());
    browser::present(operation, request.headers_mut());
    let let_in = let_in(&edge, entrance, operation, context.trace, &mut request).await;
    stages.until(Stage::Admit, Instant::now());
    let mut is_passed_on = false;
    let mut response = match let_in {
        Ok(asked) => {
            let log = asked.for_log();
            is_passed_on = asked.caller.is_forwarded;
            if is_grpc && operation.is_some_and(|it| !it.is_stream()) {
                let timeout = grpc::grpc_timeout(request.headers()).unwrap_or_default();
                let until = edge.deadline(timeout).into();
                request = request.map(|body| in_time(body, until));
            }
            request.extensions_mut().insert(asked);
            let response;
            (response, stages) = log.during(stages.during(next.run(request))).await;
            response
        }
        Err(error) => refuse(error, is_grpc),
    };
    let now = Instant::now();
    let (took, status) = (now - stages.begun, response.status().as_u16());
    // gRPC calls of clients are counted by method where they are; those between members, of health and of reflection are not.
    if !path.starts_with("/shanraq.") && !path.starts_with("/grpc.") {
        edge.metrics.rest(operation, status, took);
    }
    stages.until(Stage::Reply, now);
    let Some(operation) = operation.filter(|it| !it.is_stream()) else {
        return response;
    };
    if is_passed_on {
        stages.tell(took, response.headers_mut());
    } else {
        let by = response.extensions_mut().remove::<AnsweredBy>();
        let there = by.and_then(|AnsweredBy(name)| Some((ToldStages::take(response.headers_mut())?, name)));
        let (protocol, status) = match is_grpc {
            true => (Protocol::Grpc, grpc::code(response.headers())),
            false => (Protocol::Rest, status),
        };
        let named = edge.ended(&Ended {
            operation,
            protocol,
            context: &context,
            stages,
            took,
            status,
            there,
        });
        context.answer(named.span, named.is_kept, response.headers_mut());
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn peers_of_accepted_connections_are_probed_when_they_are_silent() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (client, accepted) = tokio::join!(TcpStream::connect(address), accept(&listener));
        let (_client, (accepted, _)) = (client.unwrap(), accepted.unwrap());
        assert!(SockRef::from(&accepted).keepalive().unwrap());
        assert!(accepted.nodelay().unwrap());
    }
}
