//! Handlers for gaps in the ledger's history, and for their replay.

use crate::error::ApiError;
use crate::rest::deserializer::from_body;
use crate::rest::handlers::{BufferedRequest, RestResult, json_response};
use crate::rest::params;
use crate::rest::values::{Id, Uint64};
use crate::service::call::Call;
use crate::service::state::ApiState;
use axum::extract::{RawQuery, Request, State};
use controls::Setting;
use controls::recovery::Gap;
use node::replay::{BATCH_PROOFS_MAX, StepResult};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Lost history, and its replay.
#[derive(Serialize, JsonSchema)]
pub(super) struct RecoveryStatus {
    /// Oldest first.
    gaps: Vec<HistoryGap>,
    /// The number of holds and scheduled transfers that wait until a replay ends or is waived.
    waiting: Uint64,
    /// Whether a replay has begun and not ended.
    replaying: bool,
}

/// A period whose history is lost. Times are in nanoseconds since 1970.
#[derive(Serialize, JsonSchema)]
pub(super) struct HistoryGap {
    /// `restore`, `forced_failover`, `shortened_journal` or `salvage`.
    cause: &'static str,
    /// The time of the last entry that survived.
    after: Uint64,
    /// The time of the last lost entry that any copy held.
    known_until: Uint64,
    /// When the ledger recorded the gap.
    recorded: Uint64,
    /// The timelines whose replay lists the ledger accepts.
    timelines: Vec<String>,
}

impl HistoryGap {
    pub(super) fn new(recorded_at: u64, gap: &Gap) -> Self {
        Self {
            cause: gap.cause.name(),
            after: Uint64(gap.after),
            known_until: Uint64(gap.known_until),
            recorded: Uint64(recorded_at),
            timelines: gap.timelines.iter().cloned().collect(),
        }
    }
}

/// The list to replay.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct BeginReplay {
    /// For each batch, SHA-256 in hexadecimal over its proofs, each preceded by its length in 8 little-endian bytes.
    batches: Vec<String>,
    /// The timelines that the proofs name. Ending the replay ends the wait for them.
    timelines: Vec<String>,
}

/// A batch of the list.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ReplayBatch {
    /// At most 1,000 proofs, as the list has them.
    proofs: Vec<String>,
    /// The number of them that have a result already.
    first: u32,
    /// The position before which to stop. Default: the end.
    end: Option<u32>,
}

/// The results of the next proofs of a batch. Send the batch again for the rest.
#[derive(Serialize, JsonSchema)]
pub(super) struct ReplayResults {
    /// In order.
    results: Vec<ReplayResult>,
}

/// What became of one proof.
#[derive(Serialize, JsonSchema)]
struct ReplayResult {
    /// `done`, `exists`, `skipped`, `refused`, `differs` or `not_authentic`.
    result: &'static str,
    /// Why it was refused, or what differs.
    #[serde(skip_serializing_if = "Option::is_none")]
    detail: Option<String>,
}

/// What to end.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct EndReplay {
    /// If given, only these holds and scheduled transfers stop waiting, and the replay continues.
    ids: Option<Vec<Id>>,
}

fn status(state: &ApiState, call: &Call) -> RestResult {
    let controls = state.gateway.controls(call.auth_request())?;
    let recovery = controls.recovery();
    json_response(&RecoveryStatus {
        gaps: recovery
            .gaps()
            .map(|(at, gap)| HistoryGap::new(*at, gap))
            .collect(),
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
        ReplayResult { result, detail }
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
