//! The HTTP routes of the incident service. Errors are plain text; that of an invalid field starts with its name.

use super::peers::Cursor;
use super::store::SubmitError;
use super::{Incidents, now, views};
use axum::extract::{DefaultBodyLimit, Path, Query, Request, State};
use axum::http::{Method, StatusCode};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use connect::tls::PeerCertificate;
use incidents::{Event, MaintenanceRequest, OpenRequest, Records, Refusal, Requester, StepRequest};
use jiff::Timestamp;
use runtime::tasks::lock;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

const BODY_BYTES_MAX: usize = 64 << 10;

/// The body of every change. Requiring JSON keeps other sites' forms out, even in a browser with a certificate.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Signed<T> {
    pub by: Requester,
    pub request: T,
}

#[derive(Deserialize)]
struct ListParams {
    #[serde(default)]
    open: bool,
    before: Option<Timestamp>,
}

#[derive(Deserialize)]
struct ReportParams {
    days: u16,
}

#[derive(Deserialize)]
struct EndRequest {
    /// Why a rollout was rolled back, if it was.
    rollback: Option<String>,
}

type Shared = State<Arc<Incidents>>;
type Answer = Result<Response, SubmitError>;

pub(super) fn router(incidents: Arc<Incidents>) -> Router {
    Router::new()
        .route("/api/incidents", get(list).post(open))
        .route("/api/incidents/{id}", get(show).post(take_step))
        .route("/api/incident-report", get(report))
        .route("/api/maintenance", post(announce))
        .route("/api/maintenance/{id}", post(end_maintenance))
        .route("/api/status-page", get(status_page))
        .route("/api/events", get(events))
        .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
        .layer(from_fn_with_state(incidents.clone(), require_writer))
        .with_state(incidents)
}

impl IntoResponse for SubmitError {
    fn into_response(self) -> Response {
        let status = match &self {
            Self::Refused(Refusal::Invalid(..)) => StatusCode::BAD_REQUEST,
            Self::Refused(Refusal::NotFound(_)) => StatusCode::NOT_FOUND,
            Self::Refused(Refusal::Conflict(_)) => StatusCode::CONFLICT,
            Self::Storage(_) => StatusCode::INSUFFICIENT_STORAGE,
        };
        (status, self.to_string()).into_response()
    }
}

/// Any certificate of the cluster may read. Only the operator may write, and nodes, which authorize their users.
async fn require_writer(State(incidents): Shared, request: Request, next: Next) -> Response {
    let component = request
        .extensions()
        .get::<PeerCertificate>()
        .and_then(PeerCertificate::component);
    let may_write = !incidents.has_tls || matches!(component, Some(("node", _) | ("client", "operator")));
    match may_write || request.method() == Method::GET {
        true => next.run(request).await,
        false => (
            StatusCode::FORBIDDEN,
            "only the operator's certificate may change incidents",
        )
            .into_response(),
    }
}

/// Stores an event on the blocking pool, because that waits for the disk.
async fn submit(
    incidents: &Arc<Incidents>,
    by: &Requester,
    event: impl FnOnce(&Records, &Requester) -> Result<Event, Refusal> + Send + 'static,
) -> Result<Arc<Records>, SubmitError> {
    let (incidents, by) = (incidents.clone(), by.clone());
    let job = move || incidents.store.submit(&by.key(), |records| event(records, &by));
    let result = tokio::task::spawn_blocking(job).await;
    result.map_err(|error| SubmitError::Storage(error.into()))?
}

fn details(records: &Records, id: &str) -> Answer {
    let incident = records.incident(id).ok_or(Refusal::NotFound("incident"))?;
    Ok(Json(views::details(records, incident, now())).into_response())
}

fn window(records: &Records, id: &str) -> Answer {
    let window = records.maintenance().iter().find(|it| it.id == id);
    Ok(Json(views::maintenance(
        window.ok_or(Refusal::NotFound("maintenance window"))?,
    ))
    .into_response())
}

async fn list(State(incidents): Shared, Query(params): Query<ListParams>) -> Response {
    let before = params.before.unwrap_or(Timestamp::MAX);
    Json(views::list(
        &incidents.store.records(),
        params.open,
        before,
        now(),
    ))
    .into_response()
}

async fn show(State(incidents): Shared, Path(id): Path<String>) -> Answer {
    details(&incidents.store.records(), &id)
}

async fn report(State(incidents): Shared, Query(params): Query<ReportParams>) -> Response {
    Json(views::report(
        &incidents.store.records(),
        params.days.into(),
        now(),
    ))
    .into_response()
}

async fn open(State(incidents): Shared, Json(Signed { by, request }): Json<Signed<OpenRequest>>) -> Answer {
    let category = request.category;
    let records = submit(&incidents, &by, move |records, by| {
        records.open(by, &request, now())
    })
    .await?;
    details(
        &records,
        records.newest(category).map_or("", |incident| &incident.id),
    )
}

async fn take_step(
    State(incidents): Shared,
    Path(id): Path<String>,
    Json(Signed { by, request }): Json<Signed<StepRequest>>,
) -> Answer {
    let target = id.clone();
    let event = move |records: &Records, by: &Requester| records.take_step(by, &target, &request, now());
    details(&*submit(&incidents, &by, event).await?, &id)
}

async fn announce(
    State(incidents): Shared,
    Json(Signed { by, request }): Json<Signed<MaintenanceRequest>>,
) -> Answer {
    let records = submit(&incidents, &by, move |records, by| {
        records.announce(by, &request, now())
    })
    .await?;
    window(&records, &by.created_id())
}

async fn end_maintenance(
    State(incidents): Shared,
    Path(id): Path<String>,
    Json(Signed { by, request }): Json<Signed<EndRequest>>,
) -> Answer {
    let target = id.clone();
    let records = submit(&incidents, &by, move |records, by| {
        records.end_maintenance(by, &target, now())
    })
    .await?;
    if let Some(cause) = request.rollback {
        let event = Event::change(now(), cause, Some(incidents::Response::Rollback));
        let _ = tokio::task::spawn_blocking(move || incidents.record(vec![event])).await;
    }
    window(&records, &id)
}

async fn status_page(State(incidents): Shared) -> Response {
    let files = lock(&incidents.status_files).clone();
    match files.is_empty() {
        true => (
            StatusCode::SERVICE_UNAVAILABLE,
            "the monitor has only just started",
        )
            .into_response(),
        false => Json(files).into_response(),
    }
}

async fn events(State(incidents): Shared, Query(cursor): Query<Cursor>) -> Response {
    match tokio::task::spawn_blocking(move || incidents.batch_after(cursor)).await {
        Ok(batch) => Json(batch).into_response(),
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}
