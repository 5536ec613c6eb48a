//! What happens around every request: authentication and admission before it, and its audit record, metrics and
//! trace after it.

use crate::error::{ApiError, ErrorCode, error_response, is_grpc};
use crate::grpc;
use crate::middleware::memory::RequestAllowance;
use crate::middleware::{browser, cross_site, owner};
use crate::operations::Operation;
use crate::service::audit_record::PendingRecord;
use crate::service::call::RequestContext;
use crate::service::cluster::ForwardedTo;
use crate::service::completion::CompletedRequest;
use crate::service::memory::run_within;
use crate::service::metrics::Protocol;
use crate::service::stages::{RemoteStages, Stage, Stages};
use crate::service::state::ApiState;
use crate::service::trace::{TraceContext, TraceId};
use axum::extract::{MatchedPath, Request, State};
use axum::http::StatusCode;
use axum::middleware::Next;
use axum::response::Response;
use budget::{Budget, Occupant, Refusal};
use connect::tls::PeerCertificate;
use gateway::{Caller, Identity, ListenerKind, Permission};
use http_server::ClientAddress;
use std::borrow::Cow;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Instant;

const MEMBERS_SERVICE_PREFIX: &str = "/shanraq.members.v1.Members/";

fn client_of(request: &Request) -> Result<&ClientAddress, ApiError> {
    request.extensions().get().ok_or(ApiError::Internal)
}

/// Whether a request would be served without any credential, although it needs one once there is an administrator.
fn is_for_owner_only(
    state: &ApiState,
    operation: Option<&Operation>,
    caller: &Caller,
    request: &Request,
) -> bool {
    let is_public = || match operation {
        Some(operation) => operation.action.permission == Permission::Nothing,
        // Health checks and reflection.
        None => request.uri().path().starts_with("/grpc."),
    };
    let holds_data_keys = matches!(caller.identity, Identity::Member | Identity::Monitor(_));
    state.config.requires_owner
        && !state.gateway.requires_authentication()
        && !holds_data_keys
        && !is_public()
}

/// Authenticates the caller and checks that it may call the operation.
async fn admit_request(
    state: &ApiState,
    listener_kind: ListenerKind,
    operation: Option<&'static Operation>,
    trace: TraceId,
    request: &mut Request,
    record: &mut Option<PendingRecord>,
) -> Result<RequestContext, ApiError> {
    let client_ip = client_of(request)?.ip();
    let is_for_members = request.uri().path().starts_with(MEMBERS_SERVICE_PREFIX);
    let certificate = request.extensions().get::<PeerCertificate>().cloned();
    if let Some(operation) =
        operation.filter(|_| !state.config.is_read_only || state.gateway.trail().is_recording())
    {
        *record = PendingRecord::begin(&state.gateway, operation, client_ip, trace);
        record
            .iter()
            .for_each(|record| record.note_path(request.uri().path()));
    }
    let headers = request.headers_mut();
    let caller = state
        .gateway
        .authenticate(listener_kind, client_ip, certificate.as_ref(), headers)
        .await;
    if let Some(record) = record.as_ref()
        && !caller.as_ref().is_ok_and(|it| it.actor().is_some())
    {
        record.note_refused_key(request.headers());
    }
    let caller = caller?;
    let caller = match record {
        Some(record) => record.identify(caller),
        None => Arc::new(caller),
    };
    // The node that forwarded a request has checked it, and has removed its `Host`.
    if !caller.is_forwarded {
        cross_site::require_same_origin(request, state.config.relying_party.as_ref())?;
        if is_for_owner_only(state, operation, &caller, request) {
            owner::require_owner(request, client_of(request)?)?;
        }
    }
    match operation {
        // This node may be lagging, so the writer decides. The writer never forwards a request again.
        Some(operation) if state.defers_to_writer(&caller, operation, request.headers()) => {}
        Some(operation) if state.defers_to_first_shard(&caller, operation, request.headers()) => {}
        Some(operation) => state.gateway.admit(&caller, &operation.action)?,
        None if is_for_members => state.gateway.admit_member(&caller)?,
        None => {}
    }
    let reads_books = operation.is_some_and(|it| {
        matches!(
            it.action.permission,
            Permission::ReadBooks | Permission::ReadAudit
        )
    });
    if reads_books && record.is_some() && state.gateway.trail().is_backlog_full() {
        return Err(ApiError::AuditUnavailable(
            "too many audit records are not committed, so reads are refused",
        ));
    }
    Ok(RequestContext {
        operation,
        caller,
        trace,
    })
}

/// Completes a request's audit record, unless something else records the request.
fn finish_record(record: PendingRecord, response: &Response, is_stream: bool, listener_kind: ListenerKind) {
    let grpc_code = response
        .headers()
        .get(wire::ERROR_CODE)
        .and_then(|code| code.to_str().ok());
    let error_code = match (
        response.extensions().get::<ErrorCode>(),
        grpc_code,
        response.status(),
    ) {
        (Some(ErrorCode(code)), ..) => Some(Cow::Borrowed(*code)),
        (_, Some(code), _) => Some(code.to_owned().into()),
        (_, _, StatusCode::UNAUTHORIZED) => Some("API-0018".into()),
        (_, _, status) if status.as_u16() >= 400 => Some(format!("HTTP-{}", status.as_u16()).into()),
        _ => Some(grpc::status_code(response.headers()))
            .filter(|code| *code != 0)
            .map(|code| format!("GRPC-{code}").into()),
    };
    // The writer decides on a key that a follower does not know, but only the follower knows the client's address.
    let is_unknown_key = record.has_unknown_key() && error_code.as_deref() == Some("API-0018");
    let is_recorded_elsewhere = match response.extensions().get::<ForwardedTo>() {
        Some(_) => !is_unknown_key,
        None => is_unknown_key && listener_kind == ListenerKind::Members || is_stream && error_code.is_none(),
    };
    match is_recorded_elsewhere {
        true => record.discard(),
        false => record.finish(error_code),
    }
}

async fn within_budget(
    allowance: Option<RequestAllowance>,
    is_health_check: bool,
    handler: Pin<&mut impl Future<Output = Response>>,
) -> Result<Response, ApiError> {
    let Some(allowance) = allowance else {
        return Ok(handler.await);
    };
    let admit = || {
        Budget::of_process()
            .try_admit(Occupant::Request(allowance.0.class()))
            .ok_or(Refusal::Busy)
    };
    let _slot = (!is_health_check).then(admit).transpose()?;
    let response = run_within(&allowance.0, handler).await?;
    match allowance.is_held_by(&response) {
        true => Box::pin(allowance.spool(response)).await,
        false => Ok(response),
    }
}

/// Middleware for every request: admits the caller, then records the audit record, metrics, stage timings and trace headers.
pub(super) async fn request_middleware(
    State((state, listener_kind)): State<(ApiState, ListenerKind)>,
    matched: Option<MatchedPath>,
    mut request: Request,
    next: Next,
) -> Response {
    let mut stages = Stages::new(Instant::now());
    let path_template = matched.as_ref().map_or("", MatchedPath::as_str);
    let operation = state
        .operations
        .find(request.method(), path_template, request.uri().path());
    let trace_context = TraceContext::from_headers(request.headers());
    let is_grpc = is_grpc(request.headers());
    browser::authorize_from_cookie(operation, request.headers_mut());
    let mut record = None;
    let admitted = admit_request(
        &state,
        listener_kind,
        operation,
        trace_context.trace,
        &mut request,
        &mut record,
    )
    .await;
    stages.end(Stage::Admit, Instant::now());
    let mut is_forwarded = false;
    let mut response = match admitted {
        Ok(request_context) => {
            let log_context = request_context.log_context();
            is_forwarded = request_context.caller.is_forwarded;
            let allowance = RequestAllowance::of(operation, &request);
            let is_health_check = matches!(path_template, "/healthz" | "/readyz" | "/status" | "/metrics");
            request.extensions_mut().insert(request_context);
            // Each scope would otherwise hold two copies of the future.
            let routed = pin!(state.route_to_shard(request, next));
            let measured = pin!(within_budget(allowance, is_health_check, routed));
            let timed = pin!(stages.scope(measured));
            let response;
            (response, stages) = log_context.scope(timed).await;
            response.unwrap_or_else(|error| error_response(error, is_grpc))
        }
        Err(error) => error_response(error, is_grpc),
    };
    if let Some(record) = record {
        finish_record(
            record,
            &response,
            operation.is_some_and(Operation::is_stream),
            listener_kind,
        );
        // A write has journaled a provisional record before its response.
        let is_read = operation.is_some_and(|it| it.is_audited() && !it.changes_state);
        if is_read
            && state.gateway.trail().syncs_before_reads()
            && let Err(error) = state.gateway.sync_records_for_read().await
        {
            response = error_response(error.into(), is_grpc);
        }
    }
    let now = Instant::now();
    let (elapsed, status) = (now - stages.started_at, response.status().as_u16());
    // The gRPC service counts client calls itself, by method. Member, health and reflection calls are not
    // counted.
    if !path_template.starts_with("/shanraq.") && !path_template.starts_with("/grpc.") {
        state.metrics.record_rest(operation, status, elapsed);
    }
    stages.end(Stage::Reply, now);
    let Some(operation) = operation.filter(|it| !it.is_stream()) else {
        return response;
    };
    if is_forwarded {
        stages.write_header(elapsed, response.headers_mut());
    } else {
        let forwarded_to = response.extensions_mut().remove::<ForwardedTo>();
        let remote_stages = forwarded_to
            .and_then(|ForwardedTo(name)| Some((RemoteStages::take(response.headers_mut())?, name)));
        let (protocol, status) = match is_grpc {
            true => (Protocol::Grpc, grpc::status_code(response.headers())),
            false => (Protocol::Rest, status),
        };
        let trace_info = state.record_completed(&CompletedRequest {
            operation,
            protocol,
            trace_context: &trace_context,
            stages,
            duration: elapsed,
            status,
            remote_stages,
        });
        trace_context.write_response_header(
            trace_info.span_id,
            trace_info.is_sampled,
            response.headers_mut(),
        );
    }
    response
}
