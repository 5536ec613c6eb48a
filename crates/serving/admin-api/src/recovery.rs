//! Handlers for gaps in the ledger's history, and for their replay.

use api::error::ApiError;
use api::events::history_gap;
use api::operations::RequiredNode::Writer;
use api::operations::{Operation, RestBinding};
use api::rest::endpoint::Endpoint;
use api::rest::input::Input;
use api::rest::params;
use api::rest::reply::{RestResult, json_response};
use api::service::call::Call;
use api::service::state::ApiState;
use api_types::recovery::{BeginReplay, EndReplay, RecoveryStatus, ReplayBatch, ReplayResult, ReplayResults};
use api_types::values::Uint64;
use controls_state::Setting;
use gateway::Permission;
use node::replay::{BATCH_PROOFS_MAX, StepResult};

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::Replay, "getRecovery", "Get the gaps in the ledger's history, and what waits for a replay.")
            .rest(RestBinding::new("GET", "/v1/recovery"))
            .handler(get),
        Operation::new(Writer, Permission::Replay, "beginReplay", "Begin to replay a list of lost history.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/recovery/replay").error_statuses(&[422]))
            .handler(begin),
        Operation::new(Writer, Permission::Replay, "replayBatch", "Replay a batch of that list, in the names of its makers.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/recovery/replay/batch").error_statuses(&[422]))
            .handler(replay),
        Operation::new(Writer, Permission::Replay, "endReplay", "End your replay, or the wait of some of its transfers.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/recovery/replay/end").error_statuses(&[422]))
            .handler(end),
        Operation::new(Writer, Permission::Replay, "waiveReplay", "Give up the replay, so that nothing waits for it any more.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/recovery/waiver").error_statuses(&[422]))
            .handler(waive),
    ]
}

fn status(state: &ApiState, call: &Call) -> RestResult<RecoveryStatus> {
    let controls = state.gateway.controls.controls(call.auth_request())?;
    let recovery = controls.recovery();
    let seals = state.gateway.controls.seal_status();
    json_response(&RecoveryStatus {
        gaps: recovery.gaps().map(|(at, gap)| history_gap(*at, gap)).collect(),
        waiting: Uint64(recovery.waiting().len() as u64),
        replaying: recovery.is_replaying(),
        differing_periods: seals.differing,
        comparing_periods: seals.is_pending,
    })
}

async fn get(state: ApiState, call: Call, input: Input) -> RestResult<RecoveryStatus> {
    params::parse_query(input.uri.query(), &[])?;
    status(&state, &call)
}

async fn begin(state: ApiState, call: Call, mut input: Input<BeginReplay>) -> RestResult<RecoveryStatus> {
    let BeginReplay { batches, timelines } = input.read(&state, &call).await?.parse()?;
    let is_hash = |text: &String| text.len() == 64 && text.bytes().all(|it| it.is_ascii_hexdigit());
    if !batches.iter().all(is_hash) {
        return Err(ApiError::NothingToPropose(
            "batches: each must be a SHA-256 hash in hexadecimal",
        ));
    }
    state
        .gateway
        .controls
        .begin_replay(call.auth_request(), batches, timelines)
        .await?;
    status(&state, &call)
}

async fn replay(state: ApiState, call: Call, mut input: Input<ReplayBatch>) -> RestResult<ReplayResults> {
    let ReplayBatch { proofs, first, end } = input.read(&state, &call).await?.parse()?;
    if proofs.len() > BATCH_PROOFS_MAX {
        return Err(ApiError::invalid_parameter(
            "proofs",
            "a batch holds at most 1,000",
        ));
    }
    let results = state
        .gateway
        .controls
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

async fn end(state: ApiState, call: Call, mut input: Input<EndReplay>) -> RestResult<RecoveryStatus> {
    let EndReplay { ids } = input.read(&state, &call).await?.parse()?;
    let ids = ids.map(|ids| ids.into_iter().map(|id| id.0).collect());
    state
        .gateway
        .controls
        .end_replay(call.auth_request(), ids)
        .await?;
    status(&state, &call)
}

async fn waive(state: ApiState, call: Call, input: Input) -> RestResult<RecoveryStatus> {
    params::parse_query(input.uri.query(), &[])?;
    let controls = state.gateway.controls.controls(call.auth_request())?;
    if controls.recovery().is_replaying() || controls.recovery().waiting().len() > 0 {
        state
            .gateway
            .set_control(call.auth_request(), Setting::WaiveReplay)
            .await?;
    }
    status(&state, &call)
}
