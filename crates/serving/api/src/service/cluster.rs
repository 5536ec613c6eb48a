//! Decides which member of a cluster serves a request, and forwards requests to the writer.
//!
//! Forwarded requests go to the writer's member listener if it has one. Bodies are forwarded unchanged and
//! must not be inspected.

use crate::error::ApiError;
use crate::operations::RequiredNode;
use crate::service::call::RequestContext;
use crate::service::read_balancing::ReadBalancer;
use crate::service::stages::{self, Stage};
use crate::service::writer_wait::WriterWait;
use crate::service::{trace, writer_change};
use axum::body::Body;
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Uri, Version, header};
use axum::middleware::Next;
use axum::response::Response;
use gateway::{Gateway, Identity};
use http_server::ConnectionHandle;
use node::{ClusterView, MemberAddress, WriterLocation};
use shard_network::Forwarder;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Names the node that forwarded a request. A request is forwarded at most once.
pub(crate) const FORWARDED_BY: HeaderName = HeaderName::from_static("shanraq-forwarded-by");
/// The retry delay while there is no writer.
const NO_WRITER_RETRY_AFTER: Duration = Duration::from_millis(100);

/// Response extension that names the node to which the request was forwarded.
#[derive(Clone)]
pub(crate) struct ForwardedTo(pub String);

/// The consistency level of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Consistency {
    Linearizable,
    Bounded(Duration),
    Any,
}

/// The API's handle on the cluster.
#[derive(Clone)]
pub struct Cluster {
    pub members: Arc<dyn ClusterView>,
    pub(crate) forwarder: Forwarder,
    pub(crate) writer_wait: Arc<WriterWait>,
    pub read_balancer: Arc<ReadBalancer>,
}

impl Cluster {
    /// Serves a read that another node could also serve. If this node has more than its share or is about to
    /// stop, makes the client reconnect.
    pub(crate) async fn serve_balanced_read(
        &self,
        mut request: Request,
        next: Next,
        is_draining: bool,
    ) -> Response {
        // HTTP/2 has its own way to end a connection safely at shutdown.
        let must_leave = is_draining && request.version() != Version::HTTP_2;
        let connection = request.extensions_mut().remove::<ConnectionHandle>();
        let connection_to_close = connection.filter(|connection| {
            self.read_balancer
                .record_read(connection, || self.members.peer_read_rates())
                || must_leave
        });
        let (version, started) = (request.version(), Instant::now());
        let mut response = next.run(request).await;
        self.read_balancer.latency.record(started.elapsed());
        if let Some(connection) = connection_to_close {
            connection.close_after(version, &mut response);
        }
        response
    }

    /// Decides which node serves a request.
    pub(crate) async fn serving_node(
        &self,
        required_node: RequiredNode,
        consistency: Consistency,
    ) -> WriterLocation {
        match (required_node, consistency) {
            (RequiredNode::AnyNode, _) => return WriterLocation::Local,
            (RequiredNode::Reader, Consistency::Any) => {
                self.members.note_unbounded_read();
                return WriterLocation::Local;
            }
            (RequiredNode::Reader, Consistency::Bounded(max_age))
                if self.members.is_fresher_than(max_age) =>
            {
                return WriterLocation::Local;
            }
            _ => {}
        }
        match self.members.writer() {
            // The response must include everything that another writer acknowledged before the request
            // arrived.
            WriterLocation::Local if required_node == RequiredNode::Reader => {
                let started = Instant::now();
                let is_confirmed = self.members.confirm_writer().await;
                stages::record(Stage::Confirm, started);
                match is_confirmed {
                    true => WriterLocation::Local,
                    false => WriterLocation::NoWriter,
                }
            }
            location => location,
        }
    }

    /// Forwards a request and returns the writer's response, streaming both.
    pub(crate) async fn forward(
        &self,
        mut request: Request,
        gateway: &Gateway,
        context: &RequestContext,
        writer: &MemberAddress,
    ) -> Result<Response, ApiError> {
        let address = writer.peer_address();
        let path = request.uri().path_and_query().map_or("/", |path| path.as_str());
        let target: Result<Uri, _> = format!("http://{address}{path}").parse();
        *request.uri_mut() = target.map_err(|_| ApiError::Internal)?;
        *request.version_mut() = Version::HTTP_2;
        let own_name = HeaderValue::from_str(self.members.name()).map_err(|_| ApiError::Internal)?;
        request.headers_mut().insert(FORWARDED_BY, own_name);
        prepare_forwarding(request.headers_mut(), gateway, context);
        let sent_at = Instant::now();
        let result = tokio::select! {
            biased;
            result = self.forwarder.request(request) => Some(result),
            () = writer_change::replaced(self.members.clone(), writer.name.clone()) => None,
        };
        stages::record(Stage::Forward, sent_at);
        match result.ok_or(ApiError::ResponseLost)? {
            Ok(response) => {
                let mut response = response.map(|body| {
                    writer_change::until_replaced(Body::new(body), self.members.clone(), writer.name.clone())
                });
                response.extensions_mut().insert(ForwardedTo(writer.name.clone()));
                Ok(response)
            }
            Err(error) => {
                tracing::debug!(%error, address, "failed to forward a request to the writer");
                Err(match error.is_connect() {
                    true => no_writer_error(),
                    // The request may have been sent.
                    false => ApiError::ResponseLost,
                })
            }
        }
    }
}

/// Replaces the headers of a client's request with those that another node needs.
pub(crate) fn prepare_forwarding(headers: &mut HeaderMap, gateway: &Gateway, context: &RequestContext) {
    if let Some(allowance) = budget::Allowance::current()
        && context.operation.is_none_or(|it| it.changes_state)
    {
        // From here on, only the other node can say that nothing was done.
        allowance.set_phase(budget::Phase::Changing);
    }
    // These headers describe the client's connection, not the request.
    for name in [
        header::CONNECTION,
        header::HOST,
        header::TRANSFER_ENCODING,
        header::UPGRADE,
    ] {
        headers.remove(name);
    }
    trace::propagate(context.trace, headers);
    // If this node could not identify the caller, the writer checks the credentials itself.
    if !matches!(context.caller.identity, Identity::Unknown) {
        headers.remove(header::AUTHORIZATION);
        gateway.add_caller_headers(&context.caller, headers);
    }
}

/// The error for when there is currently no writer. The request had no effect.
pub(crate) fn no_writer_error() -> ApiError {
    ApiError::Unavailable {
        retry_after: NO_WRITER_RETRY_AFTER,
    }
}
