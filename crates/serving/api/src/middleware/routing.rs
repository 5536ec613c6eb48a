//! Routes a request within a cluster: serves it locally or forwards it to the writer, according to the
//! operation and the requested read consistency.

use crate::error::{ApiError, ErrorLocation, error_response, is_grpc};
use crate::middleware::forwarded_details::forward_without_loss;
use crate::operations::{self, Operation, RequiredNode};
use crate::service::bounds::LiveBounds;
use crate::service::call::RequestContext;
use crate::service::cluster::{Cluster, Consistency, FORWARDED_BY, no_writer_error};
use crate::service::state::ApiState;
use crate::service::timeout_headers::{grpc_timeout, rest_timeout, set_timeout};
use crate::service::writer_wait::Availability;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, HeaderValue};
use axum::middleware::Next;
use axum::response::Response;
use gateway::{Caller, DurabilityNotes, Identity, Permission};
use node::WriterLocation;
use regions::Durability;
use std::time::Duration;
use wire::{CONSISTENCY, DURABILITY, OUTCOME, RETRY_AFTER_MS};

fn requested_consistency(headers: &HeaderMap, bounds: &LiveBounds) -> Result<Consistency, ApiError> {
    let Some(value) = headers.get(CONSISTENCY) else {
        return Ok(Consistency::Linearizable);
    };
    let parse_bounded = |text: &str| {
        let (name, max_age) = text.split_once(';')?;
        let max_age = max_age.trim().strip_prefix("max-age-ms=")?.parse().ok()?;
        let max_age = bounds.capped_max_age(Duration::from_millis(max_age));
        (name.trim() == "bounded").then_some(Consistency::Bounded(max_age))
    };
    match value.to_str().map(str::trim) {
        Ok("linearizable") => Ok(Consistency::Linearizable),
        Ok("any") => Ok(Consistency::Any),
        text => text.ok().and_then(parse_bounded).ok_or_else(|| {
            ApiError::invalid_field(
                ErrorLocation::Header(CONSISTENCY),
                "must be linearizable, any, or bounded; max-age-ms=N",
            )
        }),
    }
}

/// The request's timeout, or `None` if it is invalid, which the handler reports.
fn request_timeout(headers: &HeaderMap, bounds: &LiveBounds) -> Option<Duration> {
    let requested = match is_grpc(headers) {
        true => grpc_timeout(headers),
        false => rest_timeout(headers, bounds.timeout_max()),
    };
    requested.ok().map(|it| bounds.timeout(it))
}

/// Holds a request while the writer or the primary is being replaced. Returns whether it has waited with success.
async fn wait_out_pause(
    state: &ApiState,
    cluster: &Cluster,
    operation: Option<&Operation>,
    headers: &mut HeaderMap,
) -> bool {
    let (members, needs_journal) = (&cluster.members, operation.is_some_and(Operation::books));
    let availability = || match members.writer() {
        _ if *state.stopping.borrow() || members.is_isolated() => Availability::Stopping,
        WriterLocation::Remote(_) => Availability::Available,
        WriterLocation::Local if !needs_journal || !state.gateway.is_journal_unresponsive() => {
            Availability::Available
        }
        WriterLocation::Local | WriterLocation::NoWriter => Availability::Paused {
            has_lease: members.lease_remaining().is_some_and(|it| !it.is_zero()),
        },
    };
    let Some(timeout) = request_timeout(headers, &state.config.bounds) else {
        return false;
    };
    let Some(rest) = cluster.writer_wait.wait(timeout, availability).await else {
        return false;
    };
    // Without a header, these have no deadline or a longer one.
    if operation.is_some_and(|it| !it.is_stream() && !it.is_long_running) {
        set_timeout(headers, rest);
    }
    true
}

/// Middleware that serves or forwards each request on a cluster member.
pub(crate) async fn route_request(
    State(state): State<ApiState>,
    mut request: Request,
    next: Next,
) -> Response {
    let Some(cluster) = &state.cluster else {
        return next.run(request).await;
    };
    let headers = request.headers();
    let (is_grpc, is_forwarded) = (is_grpc(headers), headers.contains_key(FORWARDED_BY));
    let Some(context) = request.extensions().get::<RequestContext>().cloned() else {
        return error_response(ApiError::Internal, is_grpc);
    };
    let required_node = match context.caller.identity {
        Identity::Unknown => RequiredNode::Writer,
        _ => operations::required_node(context.operation, request.uri().path()),
    };
    let consistency = match requested_consistency(headers, &state.config.bounds) {
        Ok(consistency) => consistency,
        Err(error) => return error_response(error, is_grpc),
    };
    let durability = context
        .caller
        .durability
        .as_ref()
        .filter(|_| required_node != RequiredNode::AnyNode);
    let shows_ledger_data = context.operation.is_some_and(Operation::is_ledger_operation);
    if (durability.is_some() || shows_ledger_data) && cluster.members.is_isolated() {
        return error_response(no_writer_error(), is_grpc);
    }
    // Only the writer knows what the partner region holds.
    let consistency = match durability.is_some_and(|notes| notes.is_region_demanded) {
        true => Consistency::Linearizable,
        false => consistency,
    };
    let is_balanced_read =
        required_node == RequiredNode::Reader && consistency != Consistency::Linearizable && !is_forwarded;
    let mut location = cluster.serving_node(required_node, consistency).await;
    let is_paused = match location {
        WriterLocation::NoWriter => !is_balanced_read,
        WriterLocation::Local => {
            required_node == RequiredNode::Writer && state.gateway.is_journal_unresponsive()
        }
        WriterLocation::Remote(_) => false,
    };
    if is_paused
        && Box::pin(wait_out_pause(
            &state,
            cluster,
            context.operation,
            request.headers_mut(),
        ))
        .await
    {
        location = cluster.serving_node(required_node, consistency).await;
    }
    let result = match location {
        WriterLocation::Local => match state.admit_deferred(&context) {
            Ok(()) if is_balanced_read => {
                let is_draining = state
                    .config
                    .is_draining
                    .load(std::sync::atomic::Ordering::Relaxed);
                let response = cluster.serve_balanced_read(request, next, is_draining).await;
                Ok(with_durability(response, durability.map(|_| Durability::Local)))
            }
            Ok(()) => match durability.filter(|_| !context.operation.is_some_and(Operation::is_stream)) {
                Some(notes) => state.release(&context, notes, next.run(request).await).await,
                None => Ok(next.run(request).await),
            },
            Err(error) => Err(error),
        },
        WriterLocation::Remote(writer) if !is_forwarded => {
            let forward = |request| cluster.forward(request, &state.gateway, &context, &writer);
            Box::pin(forward_without_loss(&state, request, forward)).await
        }
        WriterLocation::Remote(_) | WriterLocation::NoWriter => Err(no_writer_error()),
    };
    result.unwrap_or_else(|error| error_response(error, is_grpc))
}

fn with_durability(mut response: Response, durability: Option<Durability>) -> Response {
    if let Some(durability) = durability {
        response
            .headers_mut()
            .insert(DURABILITY, HeaderValue::from_static(durability.name()));
    }
    response
}

impl ApiState {
    /// Holds back a response in a cluster with regions, and marks it with the durability that it got. A write has
    /// waited already.
    async fn release(
        &self,
        context: &RequestContext,
        notes: &DurabilityNotes,
        response: Response,
    ) -> Result<Response, ApiError> {
        let status = response.status();
        // These say nothing about the ledger's state.
        let is_failure = status.is_server_error()
            || matches!(status.as_u16(), 400 | 401 | 403 | 429)
            || response.headers().contains_key(RETRY_AFTER_MS)
            || response
                .headers()
                .get(OUTCOME)
                .is_some_and(|outcome| outcome == "unknown");
        let changes_state = context.operation.is_some_and(|it| it.changes_state);
        let durability = match notes.written() {
            _ if is_failure => None,
            Some(durability) => Some(durability),
            // It changes the cluster, not the ledger, and may have ended this node's term.
            None if context
                .operation
                .is_none_or(|it| matches!(it.action.permission, Permission::Operate | Permission::Watch)) =>
            {
                None
            }
            None => match self.gateway.release_read(notes, self.deadline(None)).await {
                Ok(durability) => Some(durability),
                Err(_) if changes_state => return Err(ApiError::ResponseLost),
                Err(error) => return Err(error.into()),
            },
        };
        Ok(with_durability(response, durability))
    }

    /// Checks a caller whose authentication was deferred to the writer, since this node may have become the
    /// writer in the meantime.
    fn admit_deferred(&self, context: &RequestContext) -> Result<(), ApiError> {
        match (&context.caller.identity, context.operation) {
            (Identity::Unknown, Some(operation)) => {
                Ok(self.gateway.admit(&context.caller, &operation.action)?)
            }
            _ => Ok(()),
        }
    }

    /// Whether the caller presents a key that this node does not know while it may be lagging behind the
    /// writer.
    pub(crate) fn defers_to_writer(
        &self,
        caller: &Caller,
        operation: &Operation,
        headers: &HeaderMap,
    ) -> bool {
        let is_follower = || {
            let cluster = self.cluster.as_ref();
            cluster.is_some_and(|cluster| matches!(cluster.members.writer(), WriterLocation::Remote(_)))
        };
        matches!(caller.identity, Identity::Unknown)
            && operation.action.permission != Permission::Nothing
            && !headers.contains_key(FORWARDED_BY)
            && is_follower()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::service::bounds::RequestBounds;

    #[test]
    fn the_consistency_header_accepts_three_levels_and_rejects_anything_else() {
        let bounds = LiveBounds::default();
        let parse_header = |text: &'static str| {
            let mut headers = HeaderMap::new();
            headers.insert(CONSISTENCY, HeaderValue::from_static(text));
            requested_consistency(&headers, &bounds)
        };
        assert_eq!(
            requested_consistency(&HeaderMap::new(), &bounds),
            Ok(Consistency::Linearizable)
        );
        assert_eq!(parse_header("linearizable"), Ok(Consistency::Linearizable));
        assert_eq!(parse_header("any"), Ok(Consistency::Any));
        let bounded = Consistency::Bounded(Duration::from_millis(250));
        assert_eq!(parse_header("bounded; max-age-ms=250"), Ok(bounded));
        assert_eq!(parse_header("bounded;max-age-ms=250"), Ok(bounded));
        bounds.set(&RequestBounds {
            bounded_age_max_ms: 250,
            ..RequestBounds::default()
        });
        assert_eq!(
            parse_header("bounded; max-age-ms=60000"),
            Ok(bounded),
            "the age is capped at the configured maximum"
        );
        for invalid_value in [
            "",
            "bounded",
            "bounded; max-age-ms=",
            "bounded; max-age-ms=-1",
            "eventual",
            "any; max-age-ms=1",
        ] {
            let error = parse_header(invalid_value).unwrap_err().to_string();
            assert!(error.contains(CONSISTENCY), "{invalid_value}: {error}");
        }
    }
}
