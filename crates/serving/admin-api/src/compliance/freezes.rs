//! Handlers for frozen accounts.

use crate::shared::{page, user_name};
use access::Access;
use api::error::ApiError;
use api::operations::RequiredNode::Writer;
use api::operations::{Operation, RestBinding, SMALL_BODY_BYTES_MAX};
use api::rest::endpoint::Endpoint;
use api::rest::input::Input;
use api::rest::params;
use api::rest::reply::{RestResult, json_response};
use api::service::call::Call;
use api::service::state::ApiState;
use api_types::compliance::freezes::{AccountFreeze, ChangeFreeze, FreezeList};
use api_types::values::{Decimal, Uint64};
use auth::Permission;
use controls::compliance::{ComplianceAction, ComplianceSetting, Freeze};
use ledger::AccountId;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::Compliance, "listFreezes", "List the frozen accounts.")
            .rest(RestBinding::new("GET", "/v1/freezes").parameters(&["ItemOffset", "ConcernedAccount"]))
            .handler(list),
        Operation::new(Writer, Permission::Compliance, "freezeAccount", "Refuse all transfers from and to an account.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/accounts/{id}/freeze")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["AccountId"]).error_statuses(&[404, 422]))
            .handler(freeze),
        Operation::new(Writer, Permission::Compliance, "unfreezeAccount", "End an account's freeze, unless an open case causes it.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/accounts/{id}/unfreeze")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["AccountId"]).error_statuses(&[404, 422]))
            .handler(unfreeze),
    ]
}

fn account_freeze(access: &Access, account: u128, freeze: Option<&Freeze>) -> AccountFreeze {
    let order = freeze.and_then(|it| it.order.as_ref());
    AccountFreeze {
        account_id: Decimal(account),
        frozen: freeze.is_some(),
        since: freeze.map(|it| Uint64(it.since)),
        ordered_by: order.and_then(|(stamp, _)| user_name(access, stamp.by)),
        reason: order.map(|(_, reason)| reason.clone()),
        customer: freeze.and_then(|it| it.customer).map(Decimal),
        cases: freeze
            .iter()
            .flat_map(|it| &it.cases)
            .map(|id| Uint64(*id))
            .collect(),
    }
}

async fn list(state: ApiState, call: Call, input: Input) -> RestResult<FreezeList> {
    let [offset, account] = params::parse_query(input.uri.query(), &["offset", "account_id"])?;
    let account = account
        .map(|id| params::parse_id("account_id", &id))
        .transpose()?;
    state.gateway.compliance_service(call.auth_request())?;
    let (controls, access) = (
        state.gateway.controls(call.auth_request())?,
        state.gateway.access(),
    );
    let matching = controls
        .compliance()
        .freezes()
        .filter(|(id, _)| account.is_none_or(|it| it == **id));
    let (freezes, next_offset) = page(matching, offset.as_deref())?;
    let freezes = freezes
        .into_iter()
        .map(|(id, it)| account_freeze(&access, *id, Some(it)));
    json_response(&FreezeList {
        freezes: freezes.collect(),
        next_offset,
    })
}

async fn freeze(state: ApiState, call: Call, input: Input<ChangeFreeze>) -> RestResult<AccountFreeze> {
    let (account, reason) = read_change(&state, &call, input).await?;
    state
        .gateway
        .record_compliance(
            call.auth_request(),
            ComplianceAction::Freeze { account, reason },
            Vec::new(),
        )
        .await?;
    respond(&state, &call, account)
}

async fn unfreeze(state: ApiState, call: Call, input: Input<ChangeFreeze>) -> RestResult<AccountFreeze> {
    let (account, reason) = read_change(&state, &call, input).await?;
    let request = call.auth_request();
    if state
        .gateway
        .controls(request)?
        .compliance()
        .freeze(account)
        .is_some()
    {
        state
            .gateway
            .set_compliance(request, ComplianceSetting::Unfreeze { account, reason })
            .await?;
    }
    respond(&state, &call, account)
}

/// The account, which exists, and the reason.
async fn read_change(
    state: &ApiState,
    call: &Call,
    mut input: Input<ChangeFreeze>,
) -> Result<(u128, String), ApiError> {
    let body = input.read(state, call).await?;
    let account = params::path_id(&input.path_value)?;
    let reason = body.parse()?.reason.0;
    state
        .gateway
        .compliance_account(call.auth_request(), AccountId(account))
        .await?;
    Ok((account, reason))
}

fn respond(state: &ApiState, call: &Call, account: u128) -> RestResult<AccountFreeze> {
    let gateway = &state.gateway;
    let controls = gateway.controls(call.auth_request())?;
    json_response(&account_freeze(
        &gateway.access(),
        account,
        controls.compliance().freeze(account),
    ))
}
