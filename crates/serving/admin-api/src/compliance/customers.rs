//! Handlers for customers and their freezes.

use crate::shared::{page, user_name};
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
use api_types::compliance::customers::{Customer, CustomerSettings, FrozenCustomerList};
use api_types::compliance::freezes::ChangeFreeze;
use api_types::values::{Decimal, Uint64};
use controls_state::compliance::{ComplianceCase, ComplianceSetting, Freeze};
use gateway::Permission;
use ledger::EVENTS_PER_REQUEST_MAX;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::timeout;

/// How long a response waits for other shards. An officer must be able to work while one is down.
const SHARD_WAIT_MAX: Duration = Duration::from_secs(2);

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::Compliance, "getCustomerSettings", "Get whether the accounts of one owner count as one customer.")
            .rest(RestBinding::new("GET", "/v1/compliance/customers"))
            .handler(get_settings),
        Operation::new(Writer, Permission::Compliance, "setCustomerSettings", "Set whether the accounts of one owner count as one customer.")
            .changes_state()
            .rest(RestBinding::new("PUT", "/v1/compliance/customers").max_body_bytes(SMALL_BODY_BYTES_MAX).error_statuses(&[422]))
            .handler(set_settings),
        Operation::new(Writer, Permission::Compliance, "listFrozenCustomers", "List the frozen customers.")
            .rest(RestBinding::new("GET", "/v1/freezes/customers").parameters(&["ItemOffset"]))
            .handler(list_frozen),
        Operation::new(Writer, Permission::Compliance, "getCustomer", "Get a customer's accounts and freeze.")
            .rest(RestBinding::new("GET", "/v1/customers/{id}").parameters(&["CustomerOwner"]).error_statuses(&[404]))
            .handler(get),
        Operation::new(Writer, Permission::Compliance, "freezeCustomer", "Freeze all accounts of a customer, including those that are opened later.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/customers/{id}/freeze")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["CustomerOwner"]).error_statuses(&[404, 422]))
            .handler(freeze),
        Operation::new(Writer, Permission::Compliance, "unfreezeCustomer", "End a customer's freeze. An account with a freeze of its own stays frozen.")
            .changes_state()
            .rest(RestBinding::new("POST", "/v1/customers/{id}/unfreeze")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["CustomerOwner"]).error_statuses(&[404, 422]))
            .handler(unfreeze),
    ]
}

/// `accounts` is `None` if they could not be read.
fn customer_view(
    access: &Access,
    owner: u128,
    freeze: Option<&Freeze>,
    accounts: Option<Vec<u128>>,
    shows_cases: bool,
) -> Customer {
    let order = freeze.and_then(|it| it.total.last());
    Customer {
        owner: Decimal(owner),
        incomplete: accounts
            .as_ref()
            .is_none_or(|it| it.len() >= EVENTS_PER_REQUEST_MAX),
        account_ids: accounts
            .into_iter()
            .flatten()
            .take(EVENTS_PER_REQUEST_MAX)
            .map(Decimal)
            .collect(),
        frozen: freeze.is_some(),
        orders: freeze
            .map(|it| super::freezes::orders(access, it))
            .unwrap_or_default(),
        since: freeze.map(|it| Uint64(it.since)),
        ordered_by: order.and_then(|(stamp, _)| user_name(access, stamp.by)),
        reason: order.map(|(_, reason)| reason.clone()),
        cases: super::freezes::cases(freeze, shows_cases),
    }
}

async fn read_customer(state: &ApiState, call: &Call, owner: u128) -> Result<Customer, ApiError> {
    let service = state.gateway.controls.compliance_service(call.auth_request())?;
    let found = timeout(SHARD_WAIT_MAX, service.accounts_of_customer(owner)).await;
    let accounts: Option<Vec<u128>> = found
        .ok()
        .and_then(Result::ok)
        .map(|all| all.iter().map(|it| it.id.0).collect());
    call.auth_request()
        .note_revealed_accounts(accounts.iter().flatten().copied());
    let controls = state.gateway.controls.controls(call.auth_request())?;
    let freeze = controls.compliance().customer_freeze(owner);
    if let (Some(_), Some(accounts)) = (freeze, &accounts) {
        // Other shards enforce a new freeze before this one can list their accounts as frozen.
        let reported =
            service.wait_until(|it| !accounts.iter().any(|id| it.lacks_customer_freeze(*id, owner)));
        let _ = timeout(SHARD_WAIT_MAX, reported).await;
    }
    let shows_cases = state.gateway.shows_cases(call.auth_request().caller);
    Ok(customer_view(
        &state.gateway.access(),
        owner,
        freeze,
        accounts,
        shows_cases,
    ))
}

/// A mistyped owner must not look like a customer who was frozen.
async fn existing_customer(state: &ApiState, call: &Call, id: &str) -> Result<Customer, ApiError> {
    let owner = Some(params::path_id(id)?)
        .filter(|it| *it != 0)
        .ok_or(ApiError::NotFound("customer"))?;
    let customer = read_customer(state, call, owner).await?;
    match customer.frozen || customer.incomplete || !customer.account_ids.is_empty() {
        true => Ok(customer),
        false => Err(ApiError::NotFound("customer")),
    }
}

/// The customers of a case. While the shard of the hit account is down, none is known and the case cannot be confirmed.
pub(super) async fn of_case(
    state: &ApiState,
    call: &Call,
    case: &ComplianceCase,
) -> Result<Vec<Customer>, ApiError> {
    let service = state.gateway.controls.compliance_service(call.auth_request())?;
    let owners = timeout(SHARD_WAIT_MAX, service.customers_of_case(case)).await;
    let mut customers = Vec::new();
    for owner in owners.ok().and_then(Result::ok).unwrap_or_default() {
        customers.push(read_customer(state, call, owner).await?);
    }
    Ok(customers)
}

fn settings(state: &ApiState, call: &Call) -> Result<CustomerSettings, ApiError> {
    let enabled = state
        .gateway
        .controls
        .controls(call.auth_request())?
        .compliance()
        .owners_are_customers();
    Ok(CustomerSettings { enabled })
}

async fn get_settings(state: ApiState, call: Call, input: Input) -> RestResult<CustomerSettings> {
    params::parse_query(input.uri.query(), &[])?;
    json_response(&settings(&state, &call)?)
}

async fn set_settings(
    state: ApiState,
    call: Call,
    mut input: Input<CustomerSettings>,
) -> RestResult<CustomerSettings> {
    let CustomerSettings { enabled } = input.read(&state, &call).await?.parse()?;
    state.gateway.require_all_books(call.auth_request())?;
    if enabled != settings(&state, &call)?.enabled {
        let setting = ComplianceSetting::OwnersAreCustomers(enabled);
        state
            .gateway
            .controls
            .set_compliance(call.auth_request(), setting)
            .await?;
    }
    json_response(&CustomerSettings { enabled })
}

async fn list_frozen(state: ApiState, call: Call, input: Input) -> RestResult<FrozenCustomerList> {
    let [offset] = params::parse_query(input.uri.query(), &["offset"])?;
    state.gateway.require_all_books(call.auth_request())?;
    let (controls, access) = (
        state.gateway.controls.controls(call.auth_request())?,
        state.gateway.access(),
    );
    let mut accounts = BTreeMap::<Option<u128>, Vec<u128>>::new();
    for (id, freeze) in controls.compliance().freezes() {
        accounts.entry(freeze.customer).or_default().push(*id);
    }
    let (frozen, next_offset) = page(controls.compliance().customer_freezes(), offset.as_deref())?;
    let shows_cases = state.gateway.shows_cases(call.auth_request().caller);
    let customers = frozen.into_iter().map(|(&owner, freeze)| {
        let own = accounts.remove(&Some(owner)).unwrap_or_default();
        call.auth_request().note_revealed_accounts(own.iter().copied());
        customer_view(&access, owner, Some(freeze), Some(own), shows_cases)
    });
    json_response(&FrozenCustomerList {
        customers: customers.collect(),
        next_offset,
    })
}

async fn get(state: ApiState, call: Call, input: Input) -> RestResult<Customer> {
    params::parse_query(input.uri.query(), &[])?;
    json_response(&existing_customer(&state, &call, &input.path_value).await?)
}

fn reason_of(change: ChangeFreeze) -> Result<String, ApiError> {
    match change.partial_field() {
        Some(field) => Err(crate::shared::invalid_field(
            field,
            "is not for this change of a customer's freeze",
        )),
        None => Ok(change.reason.0),
    }
}

async fn freeze(state: ApiState, call: Call, mut input: Input<ChangeFreeze>) -> RestResult<Customer> {
    let reason = reason_of(input.read(&state, &call).await?.parse()?)?;
    let owner = existing_customer(&state, &call, &input.path_value).await?.owner.0;
    state
        .gateway
        .controls
        .freeze_customer(call.auth_request(), owner, reason)
        .await?;
    json_response(&read_customer(&state, &call, owner).await?)
}

async fn unfreeze(state: ApiState, call: Call, mut input: Input<ChangeFreeze>) -> RestResult<Customer> {
    let mut change: ChangeFreeze = input.read(&state, &call).await?.parse()?;
    let order = change.order.take().map(|it| it.0);
    let reason = reason_of(change)?;
    let customer = existing_customer(&state, &call, &input.path_value).await?;
    let owner = customer.owner.0;
    if customer.frozen || order.is_some() {
        let setting = ComplianceSetting::UnfreezeCustomer { owner, reason, order };
        state
            .gateway
            .controls
            .set_compliance(call.auth_request(), setting)
            .await?;
    }
    json_response(&read_customer(&state, &call, owner).await?)
}
