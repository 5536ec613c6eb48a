//! Handlers for what applications do with customers. Those for freezes belong to the administrative API.

use crate::operations::RequiredNode::{Reader, Writer};
use crate::operations::{Operation, RestBinding, SMALL_BODY_BYTES_MAX};
use crate::rest::endpoint::Endpoint;
use crate::rest::input::Input;
use crate::rest::params;
use crate::rest::reply::{RestResult, json_response};
use crate::service::call::Call;
use crate::service::state::ApiState;
use api_types::accounts::{CorrectHolder, CustomerTotals, HolderCorrected};
use api_types::values::Decimal;
use gateway::{Permission, action};
use ledger::AccountId;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::ManageAccounts, "correctCustomer", "Correct a customer's name, address or date of birth on all of their accounts.")
            .with_targets(action::ACCOUNTS).equivalent_to(&action::CREATE_ACCOUNTS).changes_state()
            .rest(RestBinding::new("POST", "/v1/customers/{id}/corrections")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["CustomerOwner"]).error_statuses(&[404, 422]))
            .handler(correct_customer),
        Operation::new(Writer, Permission::ManageAccounts, "correctAccount", "Correct the name, address or date of birth of one account's holder.")
            .with_targets(action::ACCOUNTS).equivalent_to(&action::CREATE_ACCOUNTS).changes_state()
            .rest(RestBinding::new("POST", "/v1/accounts/{id}/corrections")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["AccountId"]).error_statuses(&[404, 422]))
            .handler(correct_account),
        Operation::new(Reader, Permission::ReadBooks, "getCustomerTotals", "Add up the accounts of a customer that you may read, for each currency.")
            .with_targets(action::ACCOUNTS).equivalent_to(&action::QUERY_ACCOUNTS)
            .rest(RestBinding::new("GET", "/v1/customers/{id}/totals").parameters(&["CustomerOwner"]).error_statuses(&[404]))
            .handler(totals),
    ]
}

async fn totals(state: ApiState, call: Call, input: Input) -> RestResult<CustomerTotals> {
    let owner = params::path_id(&input.path_value)?;
    params::parse_query(input.uri.query(), &[])?;
    let totals = state
        .gateway
        .reads
        .customer_totals(call.auth_request(), owner)
        .await?;
    json_response(&CustomerTotals {
        totals: totals.into_inner(),
    })
}

async fn correct_customer(
    state: ApiState,
    call: Call,
    mut input: Input<CorrectHolder>,
) -> RestResult<HolderCorrected> {
    let owner = params::path_id(&input.path_value)?;
    let correction = input.read(&state, &call).await?.parse_with_nulls()?;
    let writes = &state.gateway.writes;
    let ids = writes
        .correct_customer(call.auth_request(), owner, &correction)
        .await?;
    corrected(&state, &ids)
}

async fn correct_account(
    state: ApiState,
    call: Call,
    mut input: Input<CorrectHolder>,
) -> RestResult<HolderCorrected> {
    let id = AccountId(params::path_id(&input.path_value)?);
    let correction = input.read(&state, &call).await?.parse_with_nulls()?;
    let writes = &state.gateway.writes;
    writes
        .correct_account(call.auth_request(), id, &correction)
        .await?;
    corrected(&state, &[id])
}

fn corrected(state: &ApiState, ids: &[AccountId]) -> RestResult<HolderCorrected> {
    tokio::spawn(state.gateway.reads.update_search_index());
    json_response(&HolderCorrected {
        account_ids: ids.iter().map(|id| Decimal(id.0)).collect(),
    })
}
