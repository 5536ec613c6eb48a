//! Handlers for cases.

use super::deserializer::from_body;
use super::handlers::{BufferedRequest, RestResult, json_response};
use super::params;
use super::values::{Note, Uint64};
use crate::error::ApiError;
use crate::service::call::Call;
use crate::service::state::ApiState;
use access::Access;
use axum::extract::{Path, RawQuery, Request, State};
use controls::Case;
use ledger::ActorId;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Cases.
#[derive(Serialize, JsonSchema)]
pub(super) struct CaseList {
    /// Newest first.
    cases: Vec<StoredCase>,
}

/// An exception to the controls, or a suspected intrusion.
#[derive(Serialize, JsonSchema)]
struct StoredCase {
    /// The case's number.
    id: Uint64,
    /// The exception or the rule, such as `recovery` or `password_guessing`.
    kind: &'static str,
    /// The user, network or witness concerned.
    subject: String,
    /// What happened.
    detail: String,
    /// In nanoseconds since 1970.
    opened: Uint64,
    /// Whether only an approver may close it.
    needs_approver: bool,
    /// When it was closed, in nanoseconds since 1970. Absent while it is open.
    #[serde(skip_serializing_if = "Option::is_none")]
    closed: Option<Uint64>,
    /// The name of the user who closed it.
    #[serde(skip_serializing_if = "Option::is_none")]
    closed_by: Option<String>,
    /// What they found.
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<String>,
}

pub(super) fn user_name(access: &Access, number: u64) -> Option<String> {
    access.actor(ActorId(number.into())).map(|user| user.name.clone())
}

impl StoredCase {
    fn new(access: &Access, case: &Case) -> Self {
        let closure = case.closure.as_ref();
        Self {
            id: Uint64(case.id),
            kind: case.kind.name(),
            subject: case.subject.clone(),
            detail: case.detail.clone(),
            opened: Uint64(case.opened_at),
            needs_approver: case.needs_approver,
            closed: closure.map(|it| Uint64(it.at)),
            closed_by: closure.and_then(|it| user_name(access, it.by)),
            note: closure.map(|it| it.note.clone()),
        }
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
        cases: cases.map(|case| StoredCase::new(&access, case)).collect(),
    })
}

/// The closure of a case.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct CloseCase {
    /// What you found, in at most 1,000 characters. It stays in the journal, so leave out personal data.
    note: Note,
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
    json_response(&StoredCase::new(
        &state.gateway.access(),
        controls.case(id).ok_or(ApiError::NotFound("case"))?,
    ))
}
