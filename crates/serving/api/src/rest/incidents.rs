//! Handlers for incidents and autoscaling. They pass each request to a monitoring host, with the caller's name.

use super::deserializer::from_body;
use super::diagnostics::{ask_monitor, name, send_to_monitor, time};
use super::handlers::{BufferedRequest, RestResult};
use super::params;
use crate::error::ApiError;
use crate::service::call::Call;
use crate::service::state::ApiState;
use api_types::incidents::CATEGORIES;
use api_types::values::{CaseNote, ShortText};
use axum::extract::{Path, RawQuery, Request, State};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Value, json};

const STEPS: [&str; 7] = [
    "acknowledge",
    "note",
    "publish",
    "resolve",
    "add_action",
    "complete_action",
    "finish_review",
];
pub(super) const REPORT_DAYS_MAX: u32 = 3_660;
const SCALING_LOG_ENTRIES: usize = 100;

/// An incident that no alert has opened. It joins the open incident of its category, if there is one.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct OpenIncident {
    /// What the incident threatens.
    #[schemars(extend("enum" = CATEGORIES))]
    category: ShortText,
    /// What is wrong, in one line of at most 200 characters. It is never published.
    title: ShortText,
}

/// A step in the handling of an incident. Leave customer data out of its text, which is never erased.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct TakeIncidentStep {
    /// `publish` puts the text on the public status page. `finish_review` records the text as the cause.
    #[schemars(extend("enum" = STEPS))]
    step: ShortText,
    /// At most 4,000 characters. `resolve` may omit it, and `acknowledge` and `complete_action` must.
    text: Option<CaseNote>,
    /// For `add_action`: who does it.
    owner: Option<ShortText>,
    /// For `add_action`: a date such as `2027-01-31`.
    due: Option<ShortText>,
    /// For `complete_action`: the action's id.
    action: Option<ShortText>,
    /// For `resolve`: whether to resolve the incident although one of its alerts is firing. Default: false.
    force: Option<bool>,
}

pub(super) async fn list(State(state): State<ApiState>, RawQuery(query): RawQuery, call: Call) -> RestResult {
    let [open, before] = params::parse_query(query.as_deref(), &["open", "before"])?;
    let mut path = format!("/api/incidents?open={}", params::flag("open", open.as_deref())?);
    path.extend(time("before", before.as_deref())?.map(|before| format!("&before={before}")));
    ask_monitor(&state, &call, path).await
}

pub(super) async fn get(
    State(state): State<ApiState>,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    ask_monitor(
        &state,
        &call,
        format!("/api/incidents/{}", name("id", Some(&id))?),
    )
    .await
}

pub(super) async fn report(
    State(state): State<ApiState>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    let [days] = params::parse_query(query.as_deref(), &["days"])?;
    let days = days.as_deref().unwrap_or("365").parse().ok();
    let days = days.filter(|days| (1..=REPORT_DAYS_MAX).contains(days));
    let days =
        days.ok_or_else(|| ApiError::invalid_parameter("days", format!("must be 1 to {REPORT_DAYS_MAX}")))?;
    ask_monitor(&state, &call, format!("/api/incident-report?days={days}")).await
}

pub(super) async fn autoscaling(
    State(state): State<ApiState>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    ask_monitor(
        &state,
        &call,
        format!("/api/autoscale?entries={SCALING_LOG_ENTRIES}"),
    )
    .await
}

pub(super) async fn open(State(state): State<ApiState>, call: Call, request: Request) -> RestResult {
    let body: OpenIncident = from_body(&BufferedRequest::read(&state, &call, request).await?.body)?;
    let request =
        json!({ "category": one_of("category", &body.category, &CATEGORIES)?, "title": body.title.0 });
    change(&state, &call, "/api/incidents".to_owned(), request).await
}

pub(super) async fn take_step(
    State(state): State<ApiState>,
    call: Call,
    Path(id): Path<String>,
    request: Request,
) -> RestResult {
    let body: TakeIncidentStep = from_body(&BufferedRequest::read(&state, &call, request).await?.body)?;
    let request = json!({
        "step": one_of("step", &body.step, &STEPS)?,
        "text": body.text.map(String::from),
        "owner": body.owner.map(String::from),
        "due": body.due.map(String::from),
        "action": body.action.map(String::from),
        "force": body.force.unwrap_or(false),
    });
    change(
        &state,
        &call,
        format!("/api/incidents/{}", name("id", Some(&id))?),
        request,
    )
    .await
}

/// The request id lets the node try another monitor without recording the change twice.
async fn change(state: &ApiState, call: &Call, path: String, request: Value) -> RestResult {
    let name = call.caller.actor().map_or("anonymous", |actor| &actor.name);
    let by = json!({ "name": name, "request_id": format!("{:032x}", rand::random::<u128>()) });
    let body = json!({ "by": by, "request": request }).to_string();
    send_to_monitor(state, call, path, Some(body)).await
}

fn one_of<'a>(field: &str, text: &'a ShortText, names: &[&str]) -> Result<&'a str, ApiError> {
    match names.contains(&text.0.as_str()) {
        true => Ok(&text.0),
        false => Err(ApiError::invalid_body_field(
            field,
            format!("must be one of {}", names.join(", ")),
        )),
    }
}
