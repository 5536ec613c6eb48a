//! One REST handler per operation. Each parses the parameters, then the body, calls the node and renders the
//! response.

use super::requests::{self, Batch};
use super::{openapi, params, views};
use crate::error::ApiError;
use crate::service::call::{Call, RequestContext};
use crate::service::page::Kind;
use crate::service::readiness::{ReadinessRole, failed_health_checks, is_ready};
use crate::service::stages::{self, Stage};
use crate::service::state::ApiState;
use ::metrics::{Collector, Exposition};
use api_types::ledgers::{DescribeLedgerResult, LedgerList};
use api_types::values::Decimal;
use auth::RequestKey;
use axum::body::{Body, Bytes, to_bytes};
use axum::extract::{FromRequestParts, Path, RawQuery, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::Response;
use ledger::{AccountId, LedgerId, TimestampNs, TransactionOutcome, TransferId};
use node::{AccountEntryFilter, WriterLocation};
use serde::Serialize;
use std::collections::HashSet;
use wire::keys::RequestKind;

pub(super) type RestResult = Result<Response, ApiError>;

pub(super) fn json_response(value: &impl Serialize) -> RestResult {
    let body = serde_json::to_vec(value).map_err(|error| {
        tracing::error!(%error, "failed to serialize a response as JSON");
        ApiError::Internal
    })?;
    Ok(with_content_type(Body::from(body), "application/json"))
}

pub(super) fn with_content_type(body: Body, content_type: &'static str) -> Response {
    let mut response = Response::new(body);
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

/// The deadline starts when the request arrives, so it includes reading the body.
impl FromRequestParts<ApiState> for Call {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &ApiState) -> Result<Self, ApiError> {
        let context = parts
            .extensions
            .get::<RequestContext>()
            .ok_or(ApiError::Internal)?;
        let timeout_max = state.config.bounds.timeout_max();
        let is_long_running = context.operation.is_some_and(|it| it.is_long_running);
        let timeout =
            params::timeout(&parts.headers, timeout_max)?.or(is_long_running.then_some(timeout_max));
        context.clone().into_call(state.deadline(timeout))
    }
}

/// The headers and body of a request.
pub(super) struct BufferedRequest {
    headers: HeaderMap,
    pub(super) body: Bytes,
}

impl BufferedRequest {
    pub(super) async fn read(state: &ApiState, call: &Call, request: Request) -> Result<Self, ApiError> {
        params::parse_query(request.uri().query(), &[])?;
        if !params::is_json(request.headers()) {
            return Err(ApiError::UnsupportedMediaType);
        }
        Self::read_body(state, call, request).await
    }

    /// Reads a body that is a file. The caller checks the query.
    pub(super) async fn read_file(state: &ApiState, call: &Call, request: Request) -> Result<Self, ApiError> {
        if !params::is_file(request.headers()) {
            return Err(ApiError::UnsupportedFileType);
        }
        Self::read_body(state, call, request).await
    }

    async fn read_body(state: &ApiState, call: &Call, request: Request) -> Result<Self, ApiError> {
        let (parts, body) = request.into_parts();
        let operation_limit = call.operation.rest.as_ref().and_then(|rest| rest.body_bytes_max);
        let limit_bytes = state
            .config
            .max_request_bytes
            .min(operation_limit.unwrap_or(usize::MAX));
        let read_result = tokio::time::timeout_at(call.deadline.into(), to_bytes(body, limit_bytes)).await;
        stages::record_until_now(Stage::Receive);
        // Either the body is too large or the connection broke. In the second case the response is never read
        // anyway.
        let body = read_result
            .map_err(|_| ApiError::DeadlineExceeded)?
            .map_err(|_| ApiError::BodyTooLarge { limit_bytes })?;
        Ok(Self {
            headers: parts.headers,
            body,
        })
    }

    /// The request's idempotency key, if it has one.
    async fn request_key(
        &self,
        state: &ApiState,
        call: &Call,
        kind_and_count: (RequestKind, usize),
    ) -> Result<Option<RequestKey>, ApiError> {
        state.request_key(call, &self.headers, kind_and_count).await
    }
}

/// Derives ids from the idempotency key for events that have none, and returns the derived ids. Without a key
/// the id stays 0, which the ledger rejects with a specific result code.
fn fill_ids<E>(
    key: Option<&RequestKey>,
    batch: &mut Batch<E>,
    set_id: impl Fn(&mut E, u128),
) -> Vec<Option<u128>> {
    let mut derived_ids = vec![None; batch.events.len()];
    let Some(key) = key else {
        return derived_ids;
    };
    for &index in &batch.indexes_without_id {
        let position = index as usize;
        let id = key.derived_id(index);
        set_id(&mut batch.events[position], id);
        derived_ids[position] = Some(id);
    }
    derived_ids
}

pub(crate) async fn create_accounts(
    State(state): State<ApiState>,
    call: Call,
    request: Request,
) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let mut batch = requests::parse_accounts(&input.body)?;
    let kind_and_count = (RequestKind::Accounts, batch.events.len());
    let key = input.request_key(&state, &call, kind_and_count).await?;
    let ids = fill_ids(key.as_ref(), &mut batch, |account, id| account.id = AccountId(id));
    let events = state.gateway.build_events(batch.events, batch.metadata)?;
    let replies = state
        .gateway
        .create_accounts(call.auth_request(), events, key.as_ref())
        .await?;
    let results = replies
        .iter()
        .zip(ids)
        .map(|(reply, id)| views::account_result(reply, id))
        .collect();
    json_response(&views::Results { results })
}

pub(crate) async fn create_transfers(
    State(state): State<ApiState>,
    call: Call,
    request: Request,
) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let mut batch = requests::parse_transfers(&input.body)?;
    let kind_and_count = (RequestKind::Transfers, batch.events.len());
    let key = input.request_key(&state, &call, kind_and_count).await?;
    let ids = fill_ids(key.as_ref(), &mut batch, |transfer, id| {
        transfer.id = TransferId(id);
    });
    let events = state.gateway.build_events(batch.events, batch.metadata)?;
    let replies = state
        .gateway
        .create_transfers(call.auth_request(), events, key.as_ref(), None)
        .await?;
    let results = replies
        .iter()
        .zip(ids)
        .map(|(reply, id)| views::transfer_result(reply, id))
        .collect();
    json_response(&views::Results { results })
}

pub(crate) async fn create_transaction(
    State(state): State<ApiState>,
    call: Call,
    request: Request,
) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let mut parsed = requests::parse_transaction(&input.body)?;
    let kind_and_count = (RequestKind::Transaction, parsed.postings.len());
    let key = input.request_key(&state, &call, kind_and_count).await?;
    if let (false, Some(key)) = (parsed.has_id, &key) {
        parsed.head.id = key.derived_id(0);
    }
    let (ids, reply) = state
        .create_transaction(
            &call,
            &parsed.head,
            &parsed.postings,
            parsed.metadata,
            key.as_ref(),
        )
        .await?;
    let (result, failed_transfer) = match reply.outcome {
        TransactionOutcome::Committed => ("committed", None),
        TransactionOutcome::AlreadyCommitted => ("already_committed", None),
        TransactionOutcome::Refused { index, result } => (result.name(), Some(index)),
    };
    let legs = reply.results.iter().zip(ids);
    json_response(&views::TransactionResult {
        result,
        id: Decimal(parsed.head.id),
        failed_transfer,
        transfers: legs
            .map(|(reply, id)| views::transfer_result(reply, Some(id.0)))
            .collect(),
    })
}

pub(crate) async fn lookup_accounts(
    State(state): State<ApiState>,
    call: Call,
    request: Request,
) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let ids = requests::parse_ids(&input.body)?;
    let ids: Vec<_> = ids.into_iter().map(AccountId).collect();
    let found = state.gateway.lookup_accounts(call.auth_request(), ids).await?;
    json_response(&views::account_page(state.gateway.with_labels(found)?)?)
}

pub(crate) async fn lookup_transfers(
    State(state): State<ApiState>,
    call: Call,
    request: Request,
) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let ids = requests::parse_ids(&input.body)?;
    let ids: Vec<_> = ids.into_iter().map(TransferId).collect();
    let found = state
        .gateway
        .lookup_transfers(call.auth_request(), ids.clone())
        .await?;
    let applied_ids: HashSet<TransferId> = found.items.iter().map(|it| it.transfer.id).collect();
    let missing_ids: Vec<TransferId> = ids.into_iter().filter(|id| !applied_ids.contains(id)).collect();
    let scheduled = state.gateway.due_times(call.auth_request(), &missing_ids).await?;
    let mut page = views::transfer_page(found)?;
    page.scheduled = scheduled.iter().map(|(id, _)| Decimal(id.0)).collect();
    json_response(&page)
}

pub(crate) async fn query_accounts(
    State(state): State<ApiState>,
    call: Call,
    request: Request,
) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let filter = requests::parse_filter(&input.body, Kind::Accounts)?;
    let found = state.gateway.query_accounts(call.auth_request(), filter).await?;
    json_response(&views::account_page(state.gateway.with_labels(found)?)?)
}

pub(crate) async fn query_transfers(
    State(state): State<ApiState>,
    call: Call,
    request: Request,
) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let filter = requests::parse_filter(&input.body, Kind::Transfers)?;
    json_response(&views::transfer_page(
        state
            .gateway
            .query_transfers(call.auth_request(), None, filter)
            .await?,
    )?)
}

pub(crate) async fn get_account(
    State(state): State<ApiState>,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    let id = AccountId(params::path_id(&id)?);
    params::parse_query(query.as_deref(), &[])?;
    let found = state
        .gateway
        .lookup_accounts(call.auth_request(), vec![id])
        .await?;
    let found = state.gateway.with_labels(found)?.into_inner().items;
    let view = found.into_iter().next().ok_or(ApiError::AccountNotFound)?;
    json_response(&views::account(view)?)
}

pub(crate) async fn get_transaction(
    State(state): State<ApiState>,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    let id = params::path_id(&id)?;
    params::parse_query(query.as_deref(), &[])?;
    let legs = state.gateway.transaction(call.auth_request(), id).await?;
    json_response(&views::transaction(id, legs)?)
}

pub(crate) async fn account_transfers(
    State(state): State<ApiState>,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    let account = AccountId(params::path_id(&id)?);
    let (debits, credits, filter) = params::account_transfers_query(query.as_deref())?;
    let account_filter = Some(AccountEntryFilter {
        account,
        debits,
        credits,
    });
    let page = state
        .gateway
        .query_transfers(call.auth_request(), account_filter, filter)
        .await?;
    json_response(&views::transfer_page(page)?)
}

pub(crate) async fn account_balance(
    State(state): State<ApiState>,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    let id = params::path_id(&id)?;
    let [at] = params::parse_query(query.as_deref(), &["at"])?;
    let at = params::timestamp("at", at.as_deref())?.unwrap_or(TimestampNs(u64::MAX));
    let balance = state
        .gateway
        .balance_at(call.auth_request(), AccountId(id), at)
        .await?;
    json_response(&views::balance(id, &balance))
}

pub(crate) async fn list_ledgers(
    State(state): State<ApiState>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    let ledgers = state.gateway.ledgers(call.auth_request()).await?;
    json_response(&LedgerList {
        ledgers: ledgers.into_inner().into_iter().map(views::ledger).collect(),
    })
}

pub(crate) async fn describe_ledger(
    State(state): State<ApiState>,
    call: Call,
    Path(ledger): Path<String>,
    request: Request,
) -> RestResult {
    let ledger = LedgerId(params::small_integer("ledger", &ledger, u32::MAX)?);
    let input = BufferedRequest::read(&state, &call, request).await?;
    let update = requests::parse_description(ledger, &input.body)?;
    // Omitted fields keep their stored values or default from the currency.
    let stored = match update.is_complete() {
        true => None,
        false => {
            state
                .gateway
                .description_to_replace(call.auth_request(), ledger)
                .await?
        }
    };
    let description = update.fill_omitted(stored)?;
    let result = state
        .gateway
        .describe_ledger(call.auth_request(), description)
        .await?;
    json_response(&DescribeLedgerResult {
        result: result.name().to_owned(),
    })
}

pub(crate) async fn trial_balance(
    State(state): State<ApiState>,
    Path(ledger): Path<String>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    let ledger = LedgerId(params::small_integer("ledger", &ledger, u32::MAX)?);
    params::parse_query(query.as_deref(), &[])?;
    let trial_balance = state.gateway.trial_balance(call.auth_request(), ledger).await?;
    json_response(&views::trial_balance(trial_balance))
}

pub(crate) async fn openapi() -> Response {
    with_content_type(Body::from(openapi::json_text()), "application/json")
}

/// Liveness check: the process is responding.
pub(crate) async fn health() -> Response {
    with_content_type(Body::from(r#"{"status":"ok"}"#), "application/json")
}

/// Deep health check. The error lists the failed checks.
pub(crate) async fn deep_health(State(state): State<ApiState>) -> RestResult {
    let failures = failed_health_checks(&state).await;
    match failures.is_empty() {
        true => Ok(health().await),
        false => Err(ApiError::Unhealthy(failures.join("; "))),
    }
}

/// Readiness check: whether this node can serve or forward requests. `role=writer` checks that it is the
/// writer, and `role=reader` that it can serve reads from its own state, which needs no writer.
pub(crate) async fn ready(State(state): State<ApiState>, RawQuery(query): RawQuery) -> RestResult {
    let [role] = params::parse_query(query.as_deref(), &["role"])?;
    let role = match role.as_deref() {
        None => ReadinessRole::Any,
        Some("writer") => ReadinessRole::Writer,
        Some("reader") => ReadinessRole::Reader,
        Some(_) => {
            let reason = "must be writer or reader, or omitted";
            return Err(ApiError::invalid_parameter("role", reason));
        }
    };
    // For this status, HAProxy stops sending connections without cutting the open ones.
    if matches!(role, ReadinessRole::Reader)
        && state
            .config
            .is_draining
            .load(std::sync::atomic::Ordering::Relaxed)
    {
        return Err(ApiError::NotFound("reader that accepts new connections"));
    }
    if !is_ready(&state, role) {
        return Err(ApiError::Unavailable {
            retry_after: std::time::Duration::from_secs(1),
        });
    }
    json_response(&views::Readiness::from(&state.gateway.status()))
}

pub(crate) async fn status(State(state): State<ApiState>) -> RestResult {
    let members = state.cluster.as_ref().map(|cluster| &cluster.members);
    let standalone_writer = match state.config.is_read_only {
        true => WriterLocation::NoWriter,
        false => WriterLocation::Local,
    };
    let writer = members.map_or(standalone_writer, |members| members.writer());
    let name = members.map(|members| members.name());
    json_response(&views::StatusView::new(
        &state.status(),
        name,
        &writer,
        state.config.settings.get(),
    ))
}

/// Responds once the writer has stepped down. Its process then exits.
pub(crate) async fn handover(State(state): State<ApiState>, RawQuery(query): RawQuery) -> RestResult {
    let [successor] = params::parse_query(query.as_deref(), &["to"])?;
    let Some(cluster) = &state.cluster else {
        return Err(ApiError::NoSuchPath);
    };
    let handover = cluster
        .members
        .handover(successor.map(std::borrow::Cow::into_owned));
    handover
        .await
        .map_err(|reason| ApiError::invalid_parameter("to", reason))?;
    json_response(&views::StatusView::new(
        &state.gateway.status(),
        Some(cluster.members.name()),
        &cluster.members.writer(),
        state.config.settings.get(),
    ))
}

/// The reports on writer changes, newest first.
pub(crate) async fn list_reports(State(state): State<ApiState>, RawQuery(query): RawQuery) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    let Some(cluster) = &state.cluster else {
        return Err(ApiError::NoSuchPath);
    };
    let reports = cluster.members.failover_reports().join(",");
    Ok(with_content_type(
        Body::from(format!("{{\"reports\":[{reports}]}}")),
        "application/json",
    ))
}

/// The report on the latest writer change. There is none before the first change.
pub(crate) async fn latest_report(State(state): State<ApiState>, RawQuery(query): RawQuery) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    let cluster = state.cluster.as_ref().ok_or(ApiError::NoSuchPath)?;
    let latest = cluster.members.failover_reports().into_iter().next();
    let latest = latest.ok_or(ApiError::NoSuchPath)?;
    Ok(with_content_type(Body::from(latest), "application/json"))
}

/// Metrics in the format that the scraper's `Accept` header selects.
pub(crate) async fn metrics(State(state): State<ApiState>, headers: HeaderMap) -> Response {
    let accept = headers
        .get(header::ACCEPT)
        .and_then(|accept| accept.to_str().ok());
    let mut exposition = Exposition::for_accept_header(accept.unwrap_or_default());
    state.gateway.write_node_metrics(&mut exposition);
    state.write_control_metrics(&mut exposition);
    state.deliveries.write_metrics(&mut exposition);
    state.metrics.write(&mut exposition);
    if let Some(cluster) = &state.cluster {
        cluster
            .read_balancer
            .write_metrics(&mut exposition, &cluster.members.peer_read_rates());
        crate::service::failover_metrics::write(&mut exposition, &cluster.members.failover_reports());
        let version = state.config.settings.get().and_then(|status| status.version);
        let mut family = exposition.gauge(
            "shanraq_settings_version",
            "The version of the live settings in force.",
        );
        version.into_iter().for_each(|version| family.value(version));
    }
    state.gateway.write_abuse_metrics(&mut exposition);
    if let Some(tracer) = &state.observer.tracer {
        tracer.write(&mut exposition);
    }
    state
        .config
        .collectors
        .iter()
        .for_each(|it| it.write(&mut exposition));
    exposition.write_process_metrics(ledger::RULES_VERSION);
    let content_type = exposition.content_type();
    with_content_type(Body::from(exposition.into_text()), content_type)
}
