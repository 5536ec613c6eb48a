//! Handlers for cases.

use super::deserializer::from_body;
use super::handlers::{BufferedRequest, RestResult, json_response};
use super::params;
use crate::error::ApiError;
use crate::service::call::Call;
use crate::service::state::ApiState;
use access::Access;
use api_types::cases::{CaseList, CloseCase, StoredCase};
use api_types::values::Uint64;
use axum::extract::{Path, RawQuery, Request, State};
use controls::Case;
use ledger::ActorId;

pub(super) fn user_name(access: &Access, number: u64) -> Option<String> {
    access.actor(ActorId(number.into())).map(|user| user.name.clone())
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
    }
}

pub(super) async fn list(State(state): State<ApiState>, RawQuery(query): RawQuery, call: Call) -> RestResult {
    let [open] = params::parse_query(query.as_deref(), &["open"])?;
    let only_open = params::flag("open", open.as_deref())?;
    let (controls, access) = (
        state.gateway.controls(call.auth_request())?,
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

pub(super) async fn close(
    State(state): State<ApiState>,
    call: Call,
    Path(id): Path<String>,
    request: Request,
) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let (id, note) = (
        params::uint64("id", Some(&id))?,
        from_body::<CloseCase>(&input.body)?.note.0,
    );
    state.gateway.close_case(call.auth_request(), id, note).await?;
    let controls = state.gateway.controls(call.auth_request())?;
    json_response(&stored_case(
        &state.gateway.access(),
        controls.case(id).ok_or(ApiError::NotFound("case"))?,
    ))
}
