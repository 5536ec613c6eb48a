//! Handlers for the directory of account numbers.

use crate::error::ApiError;
use crate::operations::RequiredNode::{Reader, Writer};
use crate::operations::{Operation, RestBinding, SMALL_BODY_BYTES_MAX};
use crate::rest::body::Path;
use crate::rest::endpoint::Endpoint;
use crate::rest::input::Input;
use crate::rest::params;
use crate::rest::reply::{RestResult, json_response};
use crate::service::call::Call;
use crate::service::state::ApiState;
use api_types::account_numbers::{
    AccountNumberSet, LookupAccountNumbers, NumberRoute, NumberRoutes, SetAccountNumber, TwinAccounts,
    TwinList,
};
use api_types::values::Decimal;
use gateway::{NumberRefusal, Permission, action};
use ledger::AccountId;
use payment_model::{AccountNumber, AccountRef, NUMBERS_PER_CALL_MAX, NumberState, parse_bic};

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::from_action(Writer, action::SET_ACCOUNT_NUMBER, "Give an account its permanent IBAN or number.")
            .changes_state()
            .rest(RestBinding::new("PUT", "/v1/accounts/{id}/number")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["AccountId"]).error_statuses(&[404, 409, 422]))
            .handler(set_number),
        Operation::new(Reader, Permission::ReadBooks, "lookupAccountNumbers", "Get the account ids that payment files use for some numbers.")
            .with_targets(action::ACCOUNTS).equivalent_to(&action::LOOKUP_ACCOUNTS)
            .rest(RestBinding::new("POST", "/v1/accounts/numbers/lookup"))
            .handler(lookup_numbers),
        Operation::new(Reader, Permission::ReadBooks, "listTwinAccounts", "List the accounts that carry the number of another account.")
            .with_targets(action::ACCOUNTS).equivalent_to(&action::QUERY_ACCOUNTS).long_running()
            .rest(RestBinding::new("GET", "/v1/accounts/twins"))
            .handler(list_twins),
    ]
}

/// Parses a number that an account is to get.
pub(super) fn parse_number(text: &str, path: &Path<'_>) -> Result<AccountRef, ApiError> {
    if text.contains(char::is_control) {
        return Err(path.invalid("must not contain control characters"));
    }
    AccountRef::parse(text).map_err(|error| path.invalid(error.to_string()))
}

async fn set_number(
    state: ApiState,
    call: Call,
    mut input: Input<SetAccountNumber>,
) -> RestResult<AccountNumberSet> {
    let id = AccountId(params::path_id(&input.path_value)?);
    let SetAccountNumber { account_number } = input.read(&state, &call).await?.parse()?;
    let number = parse_number(&account_number.0, &Path::Key(&Path::Root, "account_number"))?;
    match state
        .gateway
        .writes
        .set_account_number(call.auth_request(), id, &number)
        .await?
    {
        Ok(()) => json_response(&AccountNumberSet {
            account_number: number.to_string(),
        }),
        Err(NumberRefusal::AccountNotFound) => Err(ApiError::AccountNotFound),
        Err(refusal) => Err(ApiError::NumberRefused {
            result: refusal.name(),
            pointer: None,
        }),
    }
}

async fn lookup_numbers(
    state: ApiState,
    call: Call,
    mut input: Input<LookupAccountNumbers>,
) -> RestResult<NumberRoutes> {
    let LookupAccountNumbers { numbers, payee } = input.read(&state, &call).await?.parse()?;
    if numbers.len() > NUMBERS_PER_CALL_MAX {
        return Err(ApiError::invalid_body_field(
            "numbers",
            "must have at most 4000 items",
        ));
    }
    let mut parsed = Vec::new();
    for (index, number) in numbers.iter().enumerate() {
        let account = AccountRef::parse(&number.account_number.0).map_err(|error| {
            ApiError::invalid_body_field(&format!("numbers/{index}/account_number"), error.to_string())
        })?;
        parsed.push(AccountNumber::new(&account, &number.currency.0));
    }
    let mut payee_route = None;
    if let (Some(bank), Some(number)) = (payee, parsed.first()) {
        let Ok(bic) = bank.bic.map(|it| parse_bic(&it.0)).transpose() else {
            return Err(ApiError::invalid_body_field("payee/bic", "must be a BIC"));
        };
        let route = state
            .gateway
            .reads
            .payee_route(call.auth_request(), number, bic)
            .await?;
        payee_route = Some(route.into_inner());
    }
    let states = state
        .gateway
        .reads
        .number_states(call.auth_request(), parsed.clone())
        .await?;
    let routes = parsed
        .iter()
        .zip(states.into_inner())
        .map(|(number, state)| NumberRoute {
            account_id: match state {
                NumberState::Derived => Some(Decimal(number.derived_id().0)),
                NumberState::Assigned(id) => Some(Decimal(id.0)),
                NumberState::Reserved => None,
            },
        });
    json_response(&NumberRoutes {
        routes: routes.collect(),
        payee: payee_route,
    })
}

async fn list_twins(state: ApiState, call: Call, _: Input) -> RestResult<TwinList> {
    let twins = state.gateway.reads.twin_accounts(call.auth_request()).await?;
    let twins = twins.into_inner().into_iter().map(|twin| TwinAccounts {
        account_number: twin.number.account.to_string(),
        currency: twin.number.currency,
        account_id: Decimal(twin.holder.0),
        twin_id: Decimal(twin.other.0),
    });
    json_response(&TwinList {
        twins: twins.collect(),
    })
}
