//! Handlers for frozen accounts.

use super::page;
use crate::rest::cases::user_name;
use crate::rest::deserializer::from_body;
use crate::rest::handlers::{BufferedRequest, RestResult, json_response};
use crate::rest::params;
use crate::service::call::Call;
use crate::service::state::ApiState;
use access::Access;
use api_types::compliance::freezes::{AccountFreeze, ChangeFreeze, FreezeList};
use api_types::values::{Decimal, Uint64};
use axum::extract::{Path, RawQuery, Request, State};
use controls::compliance::{ComplianceAction, ComplianceSetting, Freeze};
use ledger::AccountId;

fn account_freeze(access: &Access, account: u128, freeze: Option<&Freeze>) -> AccountFreeze {
    let order = freeze.and_then(|it| it.order.as_ref());
    AccountFreeze {
        account_id: Decimal(account),
        frozen: freeze.is_some(),
        since: freeze.map(|it| Uint64(it.since)),
        ordered_by: order.and_then(|(stamp, _)| user_name(access, stamp.by)),
        reason: order.map(|(_, reason)| reason.clone()),
        cases: freeze
            .iter()
            .flat_map(|it| &it.cases)
            .map(|id| Uint64(*id))
            .collect(),
    }
}

pub(in crate::rest) async fn list(
    State(state): State<ApiState>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    let [offset] = params::parse_query(query.as_deref(), &["offset"])?;
    state.gateway.compliance_service(call.auth_request())?;
    let (controls, access) = (
        state.gateway.controls(call.auth_request())?,
        state.gateway.access(),
    );
    let (freezes, next_offset) = page(controls.compliance().freezes(), offset.as_deref())?;
    let freezes = freezes
        .into_iter()
        .map(|(id, it)| account_freeze(&access, *id, Some(it)));
    json_response(&FreezeList {
        freezes: freezes.collect(),
        next_offset,
    })
}

/// Serves both `freezeAccount` and `unfreezeAccount`.
pub(in crate::rest) async fn change(
    State(state): State<ApiState>,
    call: Call,
    Path(id): Path<String>,
    request: Request,
) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let (account, reason) = (
        params::path_id(&id)?,
        from_body::<ChangeFreeze>(&input.body)?.reason.0,
    );
    let (gateway, request) = (&state.gateway, call.auth_request());
    gateway.compliance_account(request, AccountId(account)).await?;
    if request.action.name == "freezeAccount" {
        gateway
            .record_compliance(request, ComplianceAction::Freeze { account, reason }, Vec::new())
            .await?;
    } else if gateway.controls(request)?.compliance().freeze(account).is_some() {
        gateway
            .set_compliance(request, ComplianceSetting::Unfreeze { account, reason })
            .await?;
    }
    let controls = gateway.controls(request)?;
    json_response(&account_freeze(
        &gateway.access(),
        account,
        controls.compliance().freeze(account),
    ))
}
