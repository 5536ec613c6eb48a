//! The API server: one port for gRPC (HTTP/2) and REST (HTTP/1.1 and HTTP/2), plus a member port in a
//! cluster.
//!
//! This module builds the routes, starts the background tasks, and shuts down in order.
//! Sharing a port costs gRPC almost nothing: the router matches
//! the path once per call, and a stream is one call.

mod request;

use crate::error::{ApiError, error_response, is_grpc};
use crate::middleware::console::provide_local_api;
use crate::middleware::read_only::reject_writes;
use crate::middleware::routing::route_request;
use crate::operations::OperationTable;
use crate::rest::endpoint::Endpoint;
use crate::service::cluster::Cluster;
use crate::service::completion::RequestObserver;
use crate::service::config::{ApiConfig, ServerTls};
use crate::service::control_checks::ControlChecks;
use crate::service::metrics::Metrics;
use crate::service::read_balancing::ReadBalancer;
use crate::service::stages::{self, Stage};
use crate::service::state::{ApiServices, ApiState};
use crate::service::workers::Workers;
use crate::service::write_admission::WriteAdmission;
use crate::service::writer_wait::WriterWait;
use crate::service::{audit_tasks, control_failures, receive, shard_calls};
use crate::{grpc, rest};
use axum::Router;
use axum::middleware::{from_fn, from_fn_with_state};
use futures::future::BoxFuture;
use gateway::{Gateway, ListenerKind, Observer};
use http_server::Acceptor;
use hyper_util::server::graceful::GracefulShutdown;
use login_methods::local::RelyingParty;
use node::{ClusterView, Node};
use runtime::tasks::AsyncTasks;
use shard_network::{LocalShard, ShardNetwork, WriterRefusal, build_writer_forwarder};
use std::future::Future;
use std::io::Error;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::watch;
use traces::Tracer;

/// How long shutdown waits for the trace collector.
const TRACE_FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// Everything that a server offers. `admin-api` assembles it, because this crate knows only the money path.
pub struct Api {
    pub operations: OperationTable,
    /// The operations that have a REST handler.
    pub endpoints: Vec<Endpoint>,
    start_deliveries: fn(&ApiState, &mut AsyncTasks),
}

impl Api {
    /// The money path and `more_endpoints`. The server calls `start_deliveries` unless it is read-only, and cancels those
    /// tasks before it drains its requests.
    pub fn new(more_endpoints: Vec<Endpoint>, start_deliveries: fn(&ApiState, &mut AsyncTasks)) -> Self {
        let mut endpoints = rest::endpoints();
        let money_path = endpoints
            .iter()
            .map(|it| it.operation.clone())
            .chain(grpc::operations::all());
        let operations =
            OperationTable::new(money_path.chain(more_endpoints.iter().map(|it| it.operation.clone())));
        endpoints.extend(more_endpoints);
        Self {
            operations,
            endpoints,
            start_deliveries,
        }
    }
}

/// The listeners of a cluster member.
pub struct Listeners {
    /// For clients, and for members that know no member address.
    pub api: TcpListener,
    /// For members only, which identify the original caller of each forwarded request.
    pub members: Option<TcpListener>,
}

/// Serves until `shutdown` completes, then stops accepting connections and requests and drains those in
/// flight.
///
/// # Errors
/// Returns an error if the listener fails permanently.
pub async fn serve(
    api: &'static Api,
    node: Node,
    listener: TcpListener,
    config: ApiConfig,
    shutdown: impl Future<Output = ()> + Send,
) -> std::io::Result<()> {
    let listeners = Listeners {
        api: listener,
        members: None,
    };
    run_boxed(api, node, None, Some(listeners), config, Box::pin(shutdown)).await
}

/// Like [`serve`], for an added shard that only the other shards of its process reach.
///
/// # Errors
/// Returns an error if traces cannot be exported.
pub async fn serve_embedded(
    api: &'static Api,
    node: Node,
    config: ApiConfig,
    shutdown: impl Future<Output = ()> + Send,
) -> std::io::Result<()> {
    run_boxed(api, node, None, None, config, Box::pin(shutdown)).await
}

/// Like [`serve`], for a cluster member. Requests that need the writer are forwarded to it.
///
/// # Errors
/// See [`serve`].
pub async fn serve_member(
    api: &'static Api,
    node: Node,
    members: Arc<dyn ClusterView>,
    listeners: Listeners,
    config: ApiConfig,
    shutdown: impl Future<Output = ()> + Send,
) -> std::io::Result<()> {
    let cluster = Cluster {
        members,
        forwarder: build_writer_forwarder(config.tls.outbound.clone()),
        writer_wait: Arc::new(WriterWait::new()),
        read_balancer: Arc::new(ReadBalancer::new()),
    };
    run_boxed(
        api,
        node,
        Some(cluster),
        Some(listeners),
        config,
        Box::pin(shutdown),
    )
    .await
}

/// Rust compiles a future in the crate that polls it. Boxing it here compiles the server once, with this
/// crate's optimization level.
#[inline(never)]
fn run_boxed<'a>(
    api: &'static Api,
    node: Node,
    cluster: Option<Cluster>,
    listeners: Option<Listeners>,
    config: ApiConfig,
    shutdown: BoxFuture<'a, ()>,
) -> BoxFuture<'a, std::io::Result<()>> {
    Box::pin(run(api, node, cluster, listeners, config, shutdown))
}

async fn run(
    api: &'static Api,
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
    let shards = (config.shards.clone()).map(|shards| {
        let probe = config.peer_probe(node.keys().clone());
        Arc::new(ShardNetwork::new(shards, &node, probe, receive::receive_response))
    });
    let members = cluster.as_ref().map(|cluster| cluster.members.clone());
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
        write_admission: WriteAdmission::new(),
        local_shard: LocalShard::new(node.clone(), shards.clone(), members),
        gateway: Arc::new(Gateway::new(
            node,
            api.operations.actions(),
            relying_party,
            &config.outbound,
            member_name,
            observer,
        )),
        config: Arc::new(config),
        operations: &api.operations,
        metrics: Arc::new(Metrics::new(&api.operations)),
        activity: Arc::default(),
        control_checks: Arc::new(ControlChecks::new(address.is_none_or(|it| it.ip().is_loopback()))),
        health_cache: Arc::default(),
        deliveries: Default::default(),
        import_workers: Workers::default(),
        statement_workers: Workers::default(),
        reconciliation_worker: Workers::new(1),
        plan_workers: Workers::default(),
        backtest_workers: Workers::default(),
        list_workers: Workers::default(),
        observer: Arc::new(RequestObserver::new(tracer.clone())),
        stopping,
        cluster,
        shards,
    }));
    let (config, graceful) = (state.config.clone(), GracefulShutdown::new());
    let router = router(api, &state);
    tokio::spawn(state.gateway.reads.update_search_index());

    let api_acceptor = acceptor(&state, &with_console(&state, &router), ListenerKind::Api);
    let member_acceptor = acceptor(&state, &router, ListenerKind::Members);
    let shard_tasks = state.shards.as_ref().map(|network| {
        let channels = state.gateway.controls.connect_shards(network.clone());
        network.set_embedded_routes(state.gateway.shard(), Some(member_acceptor.router.clone()));
        let mut reports = AsyncTasks::new(&config.tasks);
        state.local_shard.start_reports(&mut reports);
        (AbortOnDrop(tokio::spawn(channels)), reports)
    });
    // Deliveries stop before the requests have drained, and the other tasks after that.
    let mut deliveries = AsyncTasks::new(&config.tasks);
    let mut tasks = AsyncTasks::new(&config.tasks);
    state.start_recording_activity(&mut tasks);
    if !config.is_read_only {
        state.gateway.controls.start_upgrade(&mut tasks).await;
        if config.enables_privacy {
            state.gateway.controls.start_privacy(&mut tasks).await;
        }
        crate::service::readiness::start_watching_problems(&state, &mut tasks);
        state.start_audit_tasks(&mut tasks);
        state.gateway.controls.start_compliance_tasks(&mut tasks);
        state.start_control_checks(&mut tasks);
        state.start_reporting_failures(&mut tasks);
        if config.fencing.writer_refusal != Some(WriterRefusal::CopiedDirectory) {
            (api.start_deliveries)(&state, &mut deliveries);
        }
    } else if let Some(dropbox) = config.audit_dropbox.clone() {
        state.gateway.trail().record_offline(dropbox);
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
    // A failure that cannot be sent stays on disk until the next start.
    let _ = state.report_failures().await;
    drop(shard_tasks);
    if let Some(network) = &state.shards {
        network.set_embedded_routes(state.gateway.shard(), None);
    }
    if let Some(tracer) = tracer {
        tracer.flush(TRACE_FLUSH_TIMEOUT).await;
    }
    result
}

fn acceptor(state: &ApiState, router: &Router, listener_kind: ListenerKind) -> Acceptor {
    let config = &state.config;
    let (load_balancers, tls) = match listener_kind {
        ListenerKind::Api => (config.load_balancers.clone(), &config.tls.api),
        ListenerKind::Members => (Vec::new(), &config.tls.members),
    };
    Acceptor {
        router: with_request_middleware(state, router, listener_kind),
        tls: tls.clone(),
        tls_required: |headers| error_response(ApiError::TlsRequired, is_grpc(headers)),
        connections_max: config.max_connections,
        load_balancers,
        head_timeout: config.head_timeout,
        write_timeout: config.write_timeout,
        connections: state.metrics.connections.clone(),
        stopping: state.stopping.clone(),
    }
}

fn with_request_middleware(state: &ApiState, router: &Router, listener_kind: ListenerKind) -> Router {
    let middleware = from_fn_with_state((state.clone(), listener_kind), request::request_middleware);
    router.clone().layer(middleware)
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
fn router(api: &'static Api, state: &ApiState) -> Router {
    let router = rest::router(&api.endpoints, state.clone())
        .route_service("/shanraq.v1.Ledger/{method}", grpc::service(state.clone()))
        .route_service(
            "/grpc.health.v1.Health/{method}",
            grpc::health_service(state.clone()),
        )
        .merge(grpc::reflection_routes(state.clone()))
        .merge(shard_calls::routes(state));
    match &state.cluster {
        Some(_) => router
            .route(
                control_failures::REPORT_PATH,
                axum::routing::post(control_failures::receive).with_state(state.clone()),
            )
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
