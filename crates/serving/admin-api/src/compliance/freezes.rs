//! Handlers for frozen accounts.

use crate::shared::{invalid_field, page, user_name};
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
use api_types::compliance::freezes::{AccountFreeze, ChangeFreeze, FreezeList, FreezeOrder};
use api_types::values::{Decimal, Uint64};
use controls_state::compliance::{ComplianceAction, ComplianceSetting, Freeze, Stamp};
use gateway::Permission;
use ledger::AccountId;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::Compliance, "listFreezes", "List the frozen accounts.")
            .rest(RestBinding::new("GET", "/v1/freezes").parameters(&["ItemOffset", "ConcernedAccount"]))
            .handler(list),
        Operation::new(Writer, Permission::Compliance, "freezeAccount", "Refuse all transfers of an account or its debits, or freeze an amount.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/accounts/{id}/freeze")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["AccountId"]).error_statuses(&[404, 422]))
            .handler(freeze),
        Operation::new(Writer, Permission::Compliance, "unfreezeAccount", "End an account's freeze, unless an open case causes it, or lift or reduce one order.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/accounts/{id}/unfreeze")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["AccountId"]).error_statuses(&[404, 422]))
            .handler(unfreeze),
    ]
}

pub(super) fn orders(access: &Access, freeze: &Freeze) -> Vec<FreezeOrder> {
    let view = |ordered: Stamp, reason: &str, extent: &str, amount: Option<u128>| FreezeOrder {
        order: Uint64(ordered.at),
        extent: extent.to_owned(),
        amount: amount.map(Decimal),
        ordered_by: user_name(access, ordered.by),
        reason: reason.to_owned(),
    };
    let total = freeze
        .total
        .iter()
        .map(|(ordered, reason)| view(*ordered, reason, "all", None));
    let partial = freeze.partial.iter().map(|it| {
        view(
            it.ordered,
            &it.reason,
            it.amount.map_or("debits", |_| "amount"),
            it.amount,
        )
    });
    total.chain(partial).collect()
}

/// The cases that cause a freeze, if the caller may see cases.
pub(super) fn cases(freeze: Option<&Freeze>, shows_cases: bool) -> Vec<Uint64> {
    let shown = freeze.filter(|_| shows_cases).into_iter();
    shown.flat_map(|it| &it.cases).copied().map(Uint64).collect()
}

fn account_freeze(
    access: &Access,
    account: u128,
    freeze: Option<&Freeze>,
    shows_cases: bool,
) -> AccountFreeze {
    let order = freeze.and_then(|it| it.total.last());
    AccountFreeze {
        account_id: Decimal(account),
        frozen: freeze.is_some_and(Freeze::is_total),
        orders: freeze.map(|it| orders(access, it)).unwrap_or_default(),
        since: freeze.map(|it| Uint64(it.since)),
        ordered_by: order.and_then(|(stamp, _)| user_name(access, stamp.by)),
        reason: order.map(|(_, reason)| reason.clone()),
        customer: freeze.and_then(|it| it.customer).map(Decimal),
        cases: cases(freeze, shows_cases),
    }
}

async fn list(state: ApiState, call: Call, input: Input) -> RestResult<FreezeList> {
    let [offset, account] = params::parse_query(input.uri.query(), &["offset", "account_id"])?;
    let account = account
        .map(|id| params::parse_id("account_id", &id))
        .transpose()?;
    state.gateway.controls.compliance_service(call.auth_request())?;
    let (controls, access) = (
        state.gateway.controls.controls(call.auth_request())?,
        state.gateway.access(),
    );
    let matching = controls
        .compliance()
        .freezes()
        .filter(|(id, _)| account.is_none_or(|it| it == **id));
    let (freezes, next_offset) = page(matching, offset.as_deref())?;
    call.auth_request()
        .note_revealed_accounts(freezes.iter().map(|(id, _)| **id));
    let shows_cases = state.gateway.shows_cases(call.auth_request().caller);
    let freezes = freezes
        .into_iter()
        .map(|(id, it)| account_freeze(&access, *id, Some(it), shows_cases));
    json_response(&FreezeList {
        freezes: freezes.collect(),
        next_offset,
    })
}

async fn freeze(state: ApiState, call: Call, input: Input<ChangeFreeze>) -> RestResult<AccountFreeze> {
    let (account, change) = read_change(&state, &call, input).await?;
    let reason = change.reason.0;
    let action = match (change.debits_only == Some(true), change.amount.map(|it| it.0)) {
        _ if change.order.is_some() => {
            return Err(invalid_field(
                "order",
                "is only for unfreezing; a freeze always adds an order",
            ));
        }
        (true, Some(_)) => return Err(invalid_field("amount", "cannot be combined with `debits_only`")),
        (false, Some(0)) => return Err(invalid_field("amount", "must be more than 0")),
        (false, None) => {
            state
                .gateway
                .controls
                .freeze_account(call.auth_request(), account, reason)
                .await?;
            return respond(&state, &call, account);
        }
        (_, amount) => ComplianceAction::FreezePartly {
            account,
            reason,
            amount,
        },
    };
    state
        .gateway
        .controls
        .record_compliance(call.auth_request(), action, Vec::new())
        .await?;
    respond(&state, &call, account)
}

async fn unfreeze(state: ApiState, call: Call, input: Input<ChangeFreeze>) -> RestResult<AccountFreeze> {
    let (account, change) = read_change(&state, &call, input).await?;
    let (request, reason) = (call.auth_request(), change.reason.0);
    let setting = match (change.order, change.amount) {
        _ if change.debits_only == Some(true) => {
            return Err(invalid_field(
                "debits_only",
                "is only for freezing; add that order, and then lift the wider one",
            ));
        }
        (Some(Uint64(order)), amount) => ComplianceSetting::NarrowFreeze {
            account,
            order,
            amount: amount.map_or(0, |it| it.0),
            reason,
        },
        (None, Some(_)) => return Err(invalid_field("amount", "needs the `order` that it reduces")),
        (None, None)
            if state
                .gateway
                .controls
                .controls(request)?
                .compliance()
                .freeze(account)
                .is_none() =>
        {
            return respond(&state, &call, account);
        }
        (None, None) => ComplianceSetting::Unfreeze { account, reason },
    };
    state.gateway.controls.set_compliance(request, setting).await?;
    respond(&state, &call, account)
}

/// The account, which exists, and the change.
async fn read_change(
    state: &ApiState,
    call: &Call,
    mut input: Input<ChangeFreeze>,
) -> Result<(u128, ChangeFreeze), ApiError> {
    let body = input.read(state, call).await?;
    let account = params::path_id(&input.path_value)?;
    let change = body.parse()?;
    state
        .gateway
        .controls
        .compliance_account(call.auth_request(), AccountId(account))
        .await?;
    Ok((account, change))
}

fn respond(state: &ApiState, call: &Call, account: u128) -> RestResult<AccountFreeze> {
    let gateway = &state.gateway;
    let controls = gateway.controls.controls(call.auth_request())?;
    json_response(&account_freeze(
        &gateway.access(),
        account,
        controls.compliance().freeze(account),
        gateway.shows_cases(call.auth_request().caller),
    ))
}
