//! The API server: one port for gRPC (HTTP/2) and REST (HTTP/1.1 and HTTP/2), plus a member port in a
//! cluster.
//!
//! This module accepts and limits connections, resolves each request's operation and caller, adds the
//! response headers, and shuts down gracefully. Sharing a port costs gRPC almost nothing: the router matches
//! the path once per call, and a stream is one call.

mod request;

use crate::error::ApiError;
use crate::error::{error_response, is_grpc};
use crate::grpc;
use crate::middleware::console::provide_local_api;
use crate::middleware::headers;
use crate::middleware::read_only::reject_writes;
use crate::middleware::routing::route_request;
use crate::net::protocol_timeout::ProtocolTimeout;
use crate::net::proxy_protocol::{ClientAddress, ProxiedStream};
use crate::net::tls_accept;
use crate::net::write_timeout::WriteTimeout;
use crate::operations;
use crate::rest;
use crate::service::audit_tasks;
use crate::service::cluster::{Cluster, build_forwarder};
use crate::service::completion::RequestObserver;
use crate::service::config::{ApiConfig, ServerTls};
use crate::service::control_checks::ControlChecks;
use crate::service::metrics::Metrics;
use crate::service::read_balancing::{ConnectionHandle, ReadBalancer};
use crate::service::shard_network::{self, ShardNetwork};
use crate::service::stages::{self, Stage};
use crate::service::state::{ApiServices, ApiState};
use crate::service::workers::Workers;
use ::service::tasks::AsyncTasks;
use auth::{Gateway, ListenerKind, Observer};
use axum::Router;
use axum::extract::Request;
use axum::http::{HeaderValue, Version, header};
use axum::middleware::{from_fn, from_fn_with_state};
use axum::response::Response;
use connect::tls::Listener;
use futures::future::BoxFuture;
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use hyper_util::server::graceful::{GracefulShutdown, Watcher};
use hyper_util::service::TowerToHyperService;
use identity::local::RelyingParty;
use node::{ClusterView, Node};
use socket2::{SockRef, TcpKeepalive};
use std::future::Future;
use std::io::{Error, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tower::ServiceExt as _;
use traces::Tracer;

/// HTTP/2 flow control: a whole request of 8,190 transfers fits in a stream's window, and several fit in a
/// connection's.
const STREAM_WINDOW_BYTES: u32 = 8 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 16 << 20;
const FRAME_BYTES_MAX: u32 = 1 << 20;
/// Another node forwards all its calls over one connection, including Submit streams that stay open for days.
/// A call beyond this limit would wait for another to end.
const STREAMS_MAX: u32 = 16_384;
const HTTP2_KEEP_ALIVE: Duration = Duration::from_secs(20);
/// TCP keepalive: the interval between probes of a silent peer. After `TCP_PROBES_MAX` unanswered probes the
/// connection is dropped.
const TCP_PROBE_INTERVAL: Duration = Duration::from_secs(20);
const TCP_PROBES_MAX: u32 = 3;
/// The connection limit of [`serve_router`].
const ROUTER_CONNECTIONS_MAX: usize = 64;
/// How long shutdown waits for the trace collector.
const TRACE_FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
/// How long to back off after `accept` fails for lack of resources.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

/// The listeners of a cluster member.
pub struct Listeners {
    /// For clients, and for members that know no member address.
    pub api: TcpListener,
    /// For members only, which identify the original caller of each forwarded request. While authentication
    /// is disabled, anything that reaches this listener is trusted.
    pub members: Option<TcpListener>,
}

/// Serves until `shutdown` completes, then stops accepting connections and requests and drains those in
/// flight.
///
/// # Errors
/// Returns an error if the listener fails permanently.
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
    run_boxed(node, None, Some(listeners), config, Box::pin(shutdown)).await
}

/// Like [`serve`], for an added shard that only the other shards of its process reach.
///
/// # Errors
/// Returns an error if traces cannot be exported.
pub async fn serve_embedded(
    node: Node,
    config: ApiConfig,
    shutdown: impl Future<Output = ()> + Send,
) -> std::io::Result<()> {
    run_boxed(node, None, None, config, Box::pin(shutdown)).await
}

/// Like [`serve`], for a cluster member. Requests that need the writer are forwarded to it.
///
/// # Errors
/// See [`serve`].
pub async fn serve_member(
    node: Node,
    members: Arc<dyn ClusterView>,
    listeners: Listeners,
    config: ApiConfig,
    shutdown: impl Future<Output = ()> + Send,
) -> std::io::Result<()> {
    let cluster = Cluster {
        members,
        forwarder: build_forwarder(config.tls.outbound.clone()),
        read_balancer: Arc::new(ReadBalancer::new()),
    };
    run_boxed(node, Some(cluster), Some(listeners), config, Box::pin(shutdown)).await
}

/// Serves another service's routes, such as its metrics, with the API's TLS support and slow-client timeouts.
///
/// # Errors
/// Returns an error if the listener fails permanently.
#[inline(never)]
pub fn serve_router(
    listener: TcpListener,
    router: Router,
    tls: Option<Listener>,
) -> BoxFuture<'static, std::io::Result<()>> {
    let (stop_sender, stopping) = watch::channel(false);
    let acceptor = Acceptor {
        router,
        tls,
        connection_slots: Arc::new(Semaphore::new(ROUTER_CONNECTIONS_MAX)),
        load_balancers: Vec::new(),
        head_timeout: ApiConfig::default().head_timeout,
        write_timeout: ApiConfig::default().write_timeout,
        metrics: Arc::new(Metrics::new()),
        stopping,
    };
    Box::pin(async move {
        let _stop_sender = stop_sender;
        acceptor.run(listener, &GracefulShutdown::new()).await
    })
}

/// Rust compiles a future in the crate that polls it. Boxing it here compiles the server once, with this
/// crate's optimization level.
#[inline(never)]
fn run_boxed(
    node: Node,
    cluster: Option<Cluster>,
    listeners: Option<Listeners>,
    config: ApiConfig,
    shutdown: BoxFuture<'_, ()>,
) -> BoxFuture<'_, std::io::Result<()>> {
    Box::pin(run(node, cluster, listeners, config, shutdown))
}

async fn run(
    node: Node,
    cluster: Option<Cluster>,
    listeners: Option<Listeners>,
    config: ApiConfig,
    shutdown: impl Future<Output = ()> + Send,
) -> std::io::Result<()> {
    let (stop_sender, stopping) = watch::channel(false);
    let (api_listener, member_listener) = listeners.map_or((None, None), |it| (Some(it.api), it.members));
    let address = api_listener.as_ref().map(TcpListener::local_addr).transpose()?;
    let relying_party = match (&config.relying_party, &cluster, address) {
        (None, None, Some(address)) => Some(localhost_relying_party(address, &config.tls)?),
        (relying_party, ..) => relying_party.clone(),
    };
    let shards = (config.shards.clone())
        .map(|it| Arc::new(ShardNetwork::new(it, node.keys(), config.tls.outbound.clone())));
    let member_name = cluster.as_ref().map(|cluster| cluster.members.name());
    let tracer = config
        .traces
        .as_ref()
        .map(|traces| Tracer::start(traces, member_name));
    let tracer = tracer.transpose().map_err(Error::other)?;
    let observer = Observer {
        on_read: |started| stages::record(Stage::Read, started),
        on_write: stages::record_write,
        on_write_timeout: || stages::record_until_now(Stage::Unanswered),
    };
    let state = ApiState(Arc::new(ApiServices {
        gateway: Arc::new(Gateway::new(
            node,
            operations::actions(),
            relying_party,
            config.tls12_issuers.clone(),
            member_name,
            observer,
        )),
        config: Arc::new(config),
        metrics: Arc::new(Metrics::new()),
        activity: Arc::default(),
        control_checks: Arc::new(ControlChecks::new(address.is_none_or(|it| it.ip().is_loopback()))),
        health_cache: Arc::default(),
        deliveries: Default::default(),
        import_workers: Workers::default(),
        statement_workers: Workers::default(),
        observer: Arc::new(RequestObserver::new(tracer.clone())),
        stopping,
        cluster,
        shards,
    }));
    let (config, graceful) = (state.config.clone(), GracefulShutdown::new());
    let router = router(&state);
    tokio::spawn(state.gateway.update_search_index());

    let api_acceptor = Acceptor::new(&state, &with_console(&state, &router), ListenerKind::Api);
    let member_acceptor = Acceptor::new(&state, &router, ListenerKind::Members);
    let shard_tasks = state.shards.as_ref().map(|network| {
        let channels = state.gateway.connect_shards(network.clone());
        network.set_embedded_routes(state.gateway.shard(), Some(member_acceptor.router.clone()));
        let mut reports = AsyncTasks::new(&config.tasks);
        state.start_shard_reports(&mut reports);
        (AbortOnDrop(tokio::spawn(channels)), reports)
    });
    // Deliveries stop before the requests have drained, and the other tasks after that.
    let mut deliveries = AsyncTasks::new(&config.tasks);
    let mut tasks = AsyncTasks::new(&config.tasks);
    state.start_recording_activity(&mut tasks);
    if !config.is_read_only {
        state.start_audit_tasks(&mut tasks);
        state.gateway.start_compliance_tasks(&mut tasks);
        state.start_control_checks(&mut tasks);
        crate::rest::webhooks::deliver_webhooks(&state, &mut deliveries);
    }
    let result = tokio::select! {
        result = api_acceptor.run_if_bound(api_listener, &graceful) => result,
        result = member_acceptor.run_if_bound(member_listener, &graceful) => result,
        () = shutdown => Ok(()),
    };
    drop(deliveries);
    stop_sender.send_replace(true);
    if tokio::time::timeout(config.drain_timeout, graceful.shutdown())
        .await
        .is_err()
    {
        tracing::warn!("the drain timeout expired with requests still in flight");
    }
    drop(tasks);
    state.finish_audit().await;
    drop(shard_tasks);
    if let Some(network) = &state.shards {
        network.set_embedded_routes(state.gateway.shard(), None);
    }
    if let Some(tracer) = tracer {
        tracer.flush(TRACE_FLUSH_TIMEOUT).await;
    }
    result
}

struct AbortOnDrop<T>(tokio::task::JoinHandle<T>);

impl<T> Drop for AbortOnDrop<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// The default passkey origin of a standalone node, for browsers on the same machine.
fn localhost_relying_party(address: SocketAddr, tls: &ServerTls) -> std::io::Result<RelyingParty> {
    let scheme = if tls.api.is_some() { "https" } else { "http" };
    let url = format!("{scheme}://localhost:{}", address.port());
    RelyingParty::new(&url).map_err(Error::other)
}

/// All routes, shared by both listeners.
fn router(state: &ApiState) -> Router {
    let router = rest::router(state.clone())
        .route_service("/shanraq.v1.Ledger/{method}", grpc::service(state.clone()))
        .route_service(
            "/grpc.health.v1.Health/{method}",
            grpc::health_service(state.clone()),
        )
        .merge(grpc::reflection_routes(state.clone()))
        .merge(shard_network::routes(state));
    match &state.cluster {
        Some(_) => router
            .route(
                audit_tasks::COMMIT_PATH,
                axum::routing::post(audit_tasks::commit_batch).with_state(state.clone()),
            )
            .route_service(
                "/shanraq.members.v1.Members/{method}",
                grpc::members_service(state.clone()),
            )
            .layer(from_fn_with_state(state.clone(), route_request)),
        None if state.config.is_read_only => router.layer(from_fn(reject_writes)),
        None => router,
    }
}

/// Adds the web console, whose pages are served by the node that receives them.
fn with_console(state: &ApiState, router: &Router) -> Router {
    let Some(console) = state.config.console.clone() else {
        return router.clone();
    };
    let api = with_request_middleware(state, router, ListenerKind::Api);
    let console = console.route_layer(from_fn_with_state(api, provide_local_api));
    router.clone().merge(console)
}

fn with_request_middleware(state: &ApiState, router: &Router, listener_kind: ListenerKind) -> Router {
    let middleware = from_fn_with_state((state.clone(), listener_kind), request::request_middleware);
    router.clone().layer(middleware)
}

/// Accepts the connections of one listener. Each listener has its own connection limit, so that clients
/// cannot lock members out.
struct Acceptor {
    router: Router,
    tls: Option<Listener>,
    connection_slots: Arc<Semaphore>,
    /// Peers that may send a PROXY protocol header.
    load_balancers: Vec<IpAddr>,
    head_timeout: Duration,
    write_timeout: Duration,
    metrics: Arc<Metrics>,
    stopping: watch::Receiver<bool>,
}

impl Acceptor {
    fn new(state: &ApiState, router: &Router, listener_kind: ListenerKind) -> Self {
        let config = &state.config;
        let (load_balancers, tls) = match listener_kind {
            ListenerKind::Api => (config.load_balancers.clone(), &config.tls.api),
            ListenerKind::Members => (Vec::new(), &config.tls.members),
        };
        Self {
            router: with_request_middleware(state, router, listener_kind),
            tls: tls.clone(),
            connection_slots: Arc::new(Semaphore::new(config.max_connections)),
            load_balancers,
            head_timeout: config.head_timeout,
            write_timeout: config.write_timeout,
            metrics: state.metrics.clone(),
            stopping: state.stopping.clone(),
        }
    }

    /// Never completes if there is no listener.
    async fn run_if_bound(
        &self,
        listener: Option<TcpListener>,
        graceful: &GracefulShutdown,
    ) -> std::io::Result<()> {
        match listener {
            Some(listener) => self.run(listener, graceful).await,
            None => std::future::pending().await,
        }
    }

    /// Accepts connections until the listener fails permanently. Cancel safe.
    async fn run(&self, listener: TcpListener, graceful: &GracefulShutdown) -> std::io::Result<()> {
        let builder = http_builder(self.head_timeout);
        loop {
            let slot = self
                .connection_slots
                .clone()
                .acquire_owned()
                .await
                .map_err(Error::other)?;
            let (stream, peer) = accept(&listener).await?;
            let client = ClientAddress::new(peer);
            let connection = AcceptedConnection {
                stream: ProxiedStream::new(stream, client.clone(), &self.load_balancers),
                router: self.router.clone(),
                client: client.clone(),
                tls: self.tls.clone(),
                head_timeout: self.head_timeout,
                write_timeout: self.write_timeout,
                stopping: self.stopping.clone(),
            };
            let serving = connection.serve(builder.clone(), graceful.watcher());
            let metrics = self.metrics.clone();
            tokio::spawn(async move {
                metrics.connections.fetch_add(1, Ordering::Relaxed);
                if let Err(error) = serving.await {
                    tracing::debug!(error, %client, "connection closed with an error");
                }
                metrics.connections.fetch_sub(1, Ordering::Relaxed);
                drop(slot);
            });
        }
    }
}

struct AcceptedConnection {
    stream: ProxiedStream<TcpStream>,
    router: Router,
    client: ClientAddress,
    tls: Option<Listener>,
    head_timeout: Duration,
    write_timeout: Duration,
    stopping: watch::Receiver<bool>,
}

impl AcceptedConnection {
    /// Serves the connection until it closes. A slow handshake does not block other connections. Shutdown
    /// waits until `_in_flight` is dropped.
    async fn serve(
        mut self,
        builder: Builder<TokioExecutor>,
        _in_flight: Watcher,
    ) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        let accepted = tokio::select! {
            accepted = tls_accept::accept(self.stream, self.tls.as_ref(), self.head_timeout) => accepted?,
            // No request has been received yet.
            _ = self.stopping.wait_for(|is_stopping| *is_stopping) => return Ok(()),
        };
        let router = match accepted.is_plaintext_rejected {
            true => Router::new().fallback(reject_plaintext),
            false => self.router,
        };
        let is_encrypted = matches!(accepted.connection, tls_accept::Connection::Encrypted(_));
        let is_tls_only = is_encrypted && self.tls.is_some_and(|tls| !tls.allows_plaintext());
        let (peer_certificate, client) = (accepted.peer_certificate, self.client);
        let handle = ConnectionHandle::default();
        let request_handle = handle.clone();
        let service = router.map_request(move |mut request: hyper::Request<Incoming>| {
            request.extensions_mut().insert(request_handle.clone());
            request.extensions_mut().insert(client.clone());
            if let Some(certificate) = &peer_certificate {
                request.extensions_mut().insert(certificate.clone());
            }
            request
        });
        let service = service.map_response(move |mut response: Response| {
            headers::add_security_headers(response.headers_mut(), is_tls_only);
            response
        });
        let stream = ProtocolTimeout::new(accepted.connection, self.head_timeout);
        let stream = TokioIo::new(WriteTimeout::new(stream, self.write_timeout));
        let mut connection = pin!(builder.serve_connection(stream, TowerToHyperService::new(service)));
        tokio::select! {
            result = connection.as_mut() => return result,
            _ = self.stopping.wait_for(|is_stopping| *is_stopping) => {}
            () = handle.close_requested() => {}
        }
        connection.as_mut().graceful_shutdown();
        connection.await
    }
}

/// The response to a plaintext request on a TLS-only port.
async fn reject_plaintext(request: Request) -> Response {
    let mut response = error_response(ApiError::TlsRequired, is_grpc(request.headers()));
    if request.version() < Version::HTTP_2 {
        let headers = response.headers_mut();
        headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
    response
}

fn http_builder(head_timeout: Duration) -> Builder<TokioExecutor> {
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
        .max_frame_size(FRAME_BYTES_MAX)
        .max_concurrent_streams(STREAMS_MAX)
        .keep_alive_interval(HTTP2_KEEP_ALIVE)
        .keep_alive_timeout(HTTP2_KEEP_ALIVE);
    builder
}

/// Accepts the next connection. Per-connection and transient errors are retried.
async fn accept(listener: &TcpListener) -> std::io::Result<(TcpStream, SocketAddr)> {
    loop {
        match listener.accept().await {
            Ok((stream, peer)) => {
                if let Err(error) = configure_socket(&stream) {
                    tracing::debug!(%error, "connection closed while it was being accepted");
                    continue;
                }
                return Ok((stream, peer));
            }
            Err(error) => match error.kind() {
                ErrorKind::ConnectionAborted | ErrorKind::ConnectionReset | ErrorKind::Interrupted => {}
                ErrorKind::InvalidInput | ErrorKind::NotConnected => return Err(error),
                // Most likely out of file descriptors. Closing connections will free some.
                _ => {
                    tracing::warn!(%error, "failed to accept a connection; retrying");
                    tokio::time::sleep(ACCEPT_BACKOFF).await;
                }
            },
        }
    }
}

/// Disables Nagle's algorithm so that small responses are sent at once, and enables keepalive to detect dead
/// peers.
fn configure_socket(stream: &TcpStream) -> std::io::Result<()> {
    let keepalive = TcpKeepalive::new()
        .with_time(TCP_PROBE_INTERVAL)
        .with_interval(TCP_PROBE_INTERVAL)
        .with_retries(TCP_PROBES_MAX);
    stream.set_nodelay(true)?;
    SockRef::from(stream).set_tcp_keepalive(&keepalive)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn accepted_connections_use_keepalive_and_nodelay() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (client, accepted) = tokio::join!(TcpStream::connect(address), accept(&listener));
        let (_client, (accepted, _)) = (client.unwrap(), accepted.unwrap());
        assert!(SockRef::from(&accepted).keepalive().unwrap());
        assert!(accepted.nodelay().unwrap());
    }
}
