//! Handlers for cases.

use crate::shared::user_name;
use access_state::Access;
use api::error::ApiError;
use api::operations::RequiredNode::Writer;
use api::operations::{Operation, RestBinding, SMALL_BODY_BYTES_MAX};
use api::rest::endpoint::Endpoint;
use api::rest::input::Input;
use api::rest::params;
use api::rest::reply::{RestResult, json_response};
use api::service::call::Call;
use api::service::state::ApiState;
use api_types::cases::{CaseList, CloseCase, StoredCase, StoredSuspension};
use api_types::values::Uint64;
use controls_state::Case;
use gateway::Permission;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::Review, "listCases", "List the exceptions to the controls and the suspected intrusions, newest first.")
            .rest(RestBinding::new("GET", "/v1/cases").parameters(&["OnlyOpen"]))
            .handler(list),
        Operation::new(Writer, Permission::Review, "closeCase", "Close a case with a note, and lift its suspensions.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/cases/{id}/closure")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["CaseId"]).error_statuses(&[404, 422]))
            .handler(close),
    ]
}

fn stored_case(access: &Access, case: &Case) -> StoredCase {
    let closure = case.closure.as_ref();
    StoredCase {
        id: Uint64(case.id),
        kind: case.kind.name().to_owned(),
        subject: case.subject.clone(),
        detail: case.detail.clone(),
        opened: Uint64(case.opened_at),
        needs_approver: case.needs_approver,
        closed: closure.map(|it| Uint64(it.at)),
        closed_by: closure.and_then(|it| user_name(access, it.by)),
        note: closure.map(|it| it.note.clone()),
        suspensions: case
            .suspensions_at(node::SystemClock::wall_clock_now())
            .map(|it| StoredSuspension {
                target: it.target.to_string(),
                until: Uint64(it.until),
            })
            .collect(),
    }
}

async fn list(state: ApiState, call: Call, input: Input) -> RestResult<CaseList> {
    let [open] = params::parse_query(input.uri.query(), &["open"])?;
    let only_open = params::flag("open", open.as_deref())?;
    let (controls, access) = (
        state.gateway.controls.controls(call.auth_request())?,
        state.gateway.access(),
    );
    let cases = controls
        .cases()
        .rev()
        .filter(|case| !only_open || case.closure.is_none());
    json_response(&CaseList {
        cases: cases.map(|case| stored_case(&access, case)).collect(),
    })
}

async fn close(state: ApiState, call: Call, mut input: Input<CloseCase>) -> RestResult<StoredCase> {
    let body = input.read(&state, &call).await?;
    let (id, note) = (
        params::uint64("id", Some(&input.path_value))?,
        body.parse()?.note.0,
    );
    state
        .gateway
        .controls
        .close_case(call.auth_request(), id, note)
        .await?;
    let controls = state.gateway.controls.controls(call.auth_request())?;
    json_response(&stored_case(
        &state.gateway.access(),
        controls.case(id).ok_or(ApiError::NotFound("case"))?,
    ))
}
