//! Handlers that list and revoke the clearances of sanctions hits.

use super::cases::{PAGE_LIMITS, account_number, evidence};
use crate::shared::{user_name, wait_for_follow_up};
use access_state::Access;
use api::error::ApiError;
use api::operations::RequiredNode::Writer;
use api::operations::{Operation, RestBinding, SMALL_BODY_BYTES_MAX};
use api::rest::endpoint::Endpoint;
use api::rest::input::Input;
use api::rest::params::{self, count_parameter};
use api::rest::reply::{RestResult, json_response};
use api::service::call::Call;
use api::service::state::ApiState;
use api_types::compliance::cases::{Clearance, ClearanceList, RevokeClearance};
use api_types::values::{Decimal, Uint64};
use compliance_jobs::Service;
use controls_state::compliance::{Compliance, ComplianceAction};
use gateway::Permission;
use std::collections::BTreeSet;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::Compliance, "listClearances", "List the cleared sanctions hits, including revoked ones.")
            .rest(RestBinding::new("GET", "/v1/compliance/clearances").parameters(&["CasesBefore", "CaseLimit"]))
            .handler(list),
        Operation::new(Writer, Permission::Compliance, "revokeClearance", "End the clearance of a sanctions hit, and rescreen.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/compliance/clearances/{id}/revocation")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["CaseId"]).error_statuses(&[422]))
            .handler(revoke),
    ]
}

fn clearance(service: &Service, access: &Access, state: &Compliance, id: u64) -> Result<Clearance, ApiError> {
    let stored = state.case(id);
    let (case, revocation) = (stored.as_deref(), state.revocation(id));
    let evidence = case.map(|it| evidence(service, it)).transpose()?.flatten();
    let cleared = case.and_then(|it| it.events.last()).map(|it| it.stamp);
    let without_number = case.filter(|it| it.hit_key().is_some_and(|key| key.number.is_none()));
    let pairs = without_number.into_iter().flat_map(|it| it.account_pairs());
    let accounts: BTreeSet<u128> = pairs.flat_map(|it| it.0).collect();
    Ok(Clearance {
        id: Uint64(id),
        account_number: case.and_then(|it| account_number(it, evidence.as_ref())),
        name: evidence.map(|it| it.name),
        account_ids: accounts.into_iter().map(Decimal).collect(),
        cleared: cleared.map(|it| Uint64(it.at)),
        cleared_by: cleared.and_then(|it| user_name(access, it.by)),
        revoked: revocation.map(|it| Uint64(it.stamp.at)),
        revoked_by: revocation.and_then(|it| user_name(access, it.stamp.by)),
        reason: revocation.map(|it| it.reason.clone()),
    })
}

async fn list(state: ApiState, call: Call, input: Input) -> RestResult<ClearanceList> {
    let values = params::parse_query(input.uri.query(), &["before", "limit"])?;
    let [before, limit] = params::given(&values);
    let limit = count_parameter("limit", limit, PAGE_LIMITS)? as usize;
    let before = before.map_or(Ok(u64::MAX), |text| params::uint64("before", Some(text)))?;
    let service = state.gateway.controls.compliance_service(call.auth_request())?;
    let (controls, access) = (
        state.gateway.controls.controls(call.auth_request())?,
        state.gateway.access(),
    );
    let mut ids = controls.compliance().clearances();
    ids.extend(controls.compliance().revocations().map(|(id, _)| *id));
    let (mut remaining, mut clearances) = (ids.range(..before).rev(), Vec::new());
    for id in remaining.by_ref().take(limit) {
        clearances.push(clearance(service, &access, controls.compliance(), *id)?);
    }
    let next_before = remaining.next().and(clearances.last()).map(|last| last.id);
    json_response(&ClearanceList {
        clearances,
        next_before,
    })
}

async fn revoke(state: ApiState, call: Call, mut input: Input<RevokeClearance>) -> RestResult<Clearance> {
    let body = input.read(&state, &call).await?;
    let (case, gateway) = (params::uint64("id", Some(&input.path_value))?, &state.gateway);
    let reason = body.parse()?.reason.0;
    let service = gateway.controls.compliance_service(call.auth_request())?;
    let action = ComplianceAction::RevokeClearance { case, reason };
    gateway
        .controls
        .record_compliance(call.auth_request(), action, Vec::new())
        .await?;
    wait_for_follow_up(&call, service.wait_until(|it| !it.screening().is_rescreen_due())).await;
    let controls = gateway.controls.controls(call.auth_request())?;
    json_response(&clearance(
        service,
        &gateway.access(),
        controls.compliance(),
        case,
    )?)
}
