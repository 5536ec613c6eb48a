//! Handlers for incidents and autoscaling. They pass each request to a monitoring host, with the caller's name.

use crate::diagnostics::{ask_monitor, name, send_to_monitor, time};
use api::error::ApiError;
use api::operations::RequiredNode::AnyNode;
use api::operations::{Operation, RestBinding, SMALL_BODY_BYTES_MAX};
use api::rest::endpoint::Endpoint;
use api::rest::input::Input;
use api::rest::params;
use api::rest::reply::RestResult;
use api::service::call::Call;
use api::service::state::ApiState;
use api_types::incidents::{CATEGORIES, IncidentDetails, IncidentList, IncidentReport};
use api_types::scaling::Autoscaling;
use api_types::values::{CaseNote, ShortText};
use gateway::Permission;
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
pub(crate) const REPORT_DAYS_MAX: u32 = 3_660;
const SCALING_LOG_ENTRIES: usize = 100;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(AnyNode, Permission::Watch, "listIncidents", "List the incidents, newest first.")
            .rest(RestBinding::new("GET", "/cluster/incidents")
                .parameters(&["OnlyOpenIncidents", "IncidentsBefore"]).error_statuses(&[400, 404, 503]))
            .handler(list),
        Operation::new(AnyNode, Permission::Watch, "getIncident", "Get an incident with its timeline and its review.")
            .rest(RestBinding::new("GET", "/cluster/incidents/{id}")
                .parameters(&["IncidentId"]).error_statuses(&[400, 404, 503]))
            .handler(get),
        Operation::new(AnyNode, Permission::Operate, "openIncident", "Declare an incident that no alert has opened.")
            .changes_state()
            .rest(RestBinding::new("POST", "/cluster/incidents")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[400, 404, 503, 504]))
            .handler(open),
        Operation::new(AnyNode, Permission::Operate, "takeIncidentStep", "Acknowledge, annotate, publish, resolve or review an incident.")
            .changes_state()
            .rest(RestBinding::new("POST", "/cluster/incidents/{id}/steps").max_body_bytes(SMALL_BODY_BYTES_MAX)
                .parameters(&["IncidentId"]).error_statuses(&[400, 404, 422, 503, 504]))
            .handler(take_step),
        Operation::new(AnyNode, Permission::Watch, "getIncidentReport", "Get MTBF, MTTR, security incidents, open actions and automatic responses.")
            .rest(RestBinding::new("GET", "/cluster/incident-report")
                .parameters(&["ReportDays"]).error_statuses(&[400, 404, 503]))
            .handler(report),
        Operation::new(AnyNode, Permission::Watch, "getAutoscaling", "Get the read load, its forecast, the readers and the last 100 scaling decisions.")
            .rest(RestBinding::new("GET", "/cluster/autoscale").error_statuses(&[400, 404, 503]))
            .handler(autoscaling),
    ]
}

/// An incident that no alert has opened. It joins the open incident of its category, if there is one.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct OpenIncident {
    /// What the incident threatens.
    #[schemars(extend("enum" = CATEGORIES))]
    category: ShortText,
    /// What is wrong, in one line of at most 200 characters. It is never published.
    title: ShortText,
}

/// A step in the handling of an incident. Leave customer data out of its text, which is never erased.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct TakeIncidentStep {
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

async fn list(state: ApiState, call: Call, input: Input) -> RestResult<IncidentList> {
    let [open, before] = params::parse_query(input.uri.query(), &["open", "before"])?;
    let mut path = format!("/api/incidents?open={}", params::flag("open", open.as_deref())?);
    path.extend(time("before", before.as_deref())?.map(|before| format!("&before={before}")));
    ask_monitor(&state, &call, path).await
}

async fn get(state: ApiState, call: Call, input: Input) -> RestResult<IncidentDetails> {
    params::parse_query(input.uri.query(), &[])?;
    ask_monitor(
        &state,
        &call,
        format!("/api/incidents/{}", name("id", Some(&input.path_value))?),
    )
    .await
}

async fn report(state: ApiState, call: Call, input: Input) -> RestResult<IncidentReport> {
    let [days] = params::parse_query(input.uri.query(), &["days"])?;
    let days = days.as_deref().unwrap_or("365").parse().ok();
    let days = days.filter(|days| (1..=REPORT_DAYS_MAX).contains(days));
    let days =
        days.ok_or_else(|| ApiError::invalid_parameter("days", format!("must be 1 to {REPORT_DAYS_MAX}")))?;
    ask_monitor(&state, &call, format!("/api/incident-report?days={days}")).await
}

async fn autoscaling(state: ApiState, call: Call, input: Input) -> RestResult<Autoscaling> {
    params::parse_query(input.uri.query(), &[])?;
    ask_monitor(
        &state,
        &call,
        format!("/api/autoscale?entries={SCALING_LOG_ENTRIES}"),
    )
    .await
}

async fn open(state: ApiState, call: Call, mut input: Input<OpenIncident>) -> RestResult<IncidentDetails> {
    let body: OpenIncident = input.read(&state, &call).await?.parse()?;
    let request =
        json!({ "category": one_of("category", &body.category, &CATEGORIES)?, "title": body.title.0 });
    change(&state, &call, "/api/incidents".to_owned(), request).await
}

async fn take_step(
    state: ApiState,
    call: Call,
    mut input: Input<TakeIncidentStep>,
) -> RestResult<IncidentDetails> {
    let body: TakeIncidentStep = input.read(&state, &call).await?.parse()?;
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
        format!("/api/incidents/{}", name("id", Some(&input.path_value))?),
        request,
    )
    .await
}

/// The request id lets the node try another monitor without recording the change twice.
async fn change(state: &ApiState, call: &Call, path: String, request: Value) -> RestResult<IncidentDetails> {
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
