//! Handlers for gaps in the ledger's history, and for their replay.

use crate::error::ApiError;
use crate::rest::deserializer::from_body;
use crate::rest::handlers::{BufferedRequest, RestResult, json_response};
use crate::rest::params;
use crate::service::call::Call;
use crate::service::state::ApiState;
use api_types::recovery::{
    BeginReplay, EndReplay, HistoryGap, RecoveryStatus, ReplayBatch, ReplayResult, ReplayResults,
};
use api_types::values::Uint64;
use axum::extract::{RawQuery, Request, State};
use controls::Setting;
use controls::recovery::Gap;
use node::replay::{BATCH_PROOFS_MAX, StepResult};

pub(super) fn history_gap(recorded_at: u64, gap: &Gap) -> HistoryGap {
    HistoryGap {
        cause: gap.cause.name().to_owned(),
        after: Uint64(gap.after),
        known_until: Uint64(gap.known_until),
        recorded: Uint64(recorded_at),
        timelines: gap.timelines.iter().cloned().collect(),
    }
}

fn status(state: &ApiState, call: &Call) -> RestResult {
    let controls = state.gateway.controls(call.auth_request())?;
    let recovery = controls.recovery();
    json_response(&RecoveryStatus {
        gaps: recovery.gaps().map(|(at, gap)| history_gap(*at, gap)).collect(),
        waiting: Uint64(recovery.waiting().len() as u64),
        replaying: recovery.is_replaying(),
    })
}

pub(super) async fn get(State(state): State<ApiState>, RawQuery(query): RawQuery, call: Call) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    status(&state, &call)
}

pub(super) async fn begin(State(state): State<ApiState>, call: Call, request: Request) -> RestResult {
    let BeginReplay { batches, timelines } =
        from_body(&BufferedRequest::read(&state, &call, request).await?.body)?;
    let is_hash = |text: &String| text.len() == 64 && text.bytes().all(|it| it.is_ascii_hexdigit());
    if !batches.iter().all(is_hash) {
        return Err(ApiError::NothingToPropose(
            "batches: each must be a SHA-256 hash in hexadecimal",
        ));
    }
    state
        .gateway
        .begin_replay(call.auth_request(), batches, timelines)
        .await?;
    status(&state, &call)
}

pub(super) async fn replay(State(state): State<ApiState>, call: Call, request: Request) -> RestResult {
    let ReplayBatch { proofs, first, end } =
        from_body(&BufferedRequest::read(&state, &call, request).await?.body)?;
    if proofs.len() > BATCH_PROOFS_MAX {
        return Err(ApiError::invalid_parameter(
            "proofs",
            "a batch holds at most 1,000",
        ));
    }
    let results = state
        .gateway
        .replay(
            call.auth_request(),
            &proofs,
            first as usize..end.unwrap_or(u32::MAX) as usize,
        )
        .await?;
    let results = results.into_iter().map(|result| {
        let (result, detail) = match result {
            None => ("not_authentic", None),
            Some(StepResult::Done) => ("done", None),
            Some(StepResult::Exists) => ("exists", None),
            Some(StepResult::Skipped) => ("skipped", None),
            Some(StepResult::Refused(reason)) => ("refused", Some(reason)),
            Some(StepResult::Differs(what)) => ("differs", Some(what)),
        };
        ReplayResult {
            result: result.to_owned(),
            detail,
        }
    });
    json_response(&ReplayResults {
        results: results.collect(),
    })
}

pub(super) async fn end(State(state): State<ApiState>, call: Call, request: Request) -> RestResult {
    let EndReplay { ids } = from_body(&BufferedRequest::read(&state, &call, request).await?.body)?;
    let ids = ids.map(|ids| ids.into_iter().map(|id| id.0).collect());
    state.gateway.end_replay(call.auth_request(), ids).await?;
    status(&state, &call)
}

pub(super) async fn waive(
    State(state): State<ApiState>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    let controls = state.gateway.controls(call.auth_request())?;
    if controls.recovery().is_replaying() || controls.recovery().waiting().len() > 0 {
        state
            .gateway
            .set_control(call.auth_request(), Setting::WaiveReplay)
            .await?;
    }
    status(&state, &call)
}
