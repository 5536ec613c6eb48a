//! The batch operations and the basic reads. Each handler parses the parameters, then the body, calls the node and renders
//! the response.

use crate::error::ApiError;
use crate::operations::RequiredNode::{Reader, Writer};
use crate::operations::{Operation, RequiredShard, RestBinding, SMALL_BODY_BYTES_MAX};
use crate::rest::account_openings::create_accounts;
use crate::rest::endpoint::Endpoint;
use crate::rest::input::Input;
use crate::rest::params;
use crate::rest::reply::{RestResult, json_response, large_response, rendered_response};
use crate::rest::requests::{self, Batch};
use crate::rest::transactions::legs_and_text;
use crate::rest::transfers::{repeated_hold_state, require_booked};
use crate::service::call::Call;
use crate::service::page::Kind;
use crate::service::state::ApiState;
use crate::views;
use api_types::accounts::{AccountPage, Balance, StoredAccount};
use api_types::ledgers::{DescribeLedger, DescribeLedgerResult, LedgerList, TrialBalance};
use api_types::queries::{Lookup, Query as QueryTransfers, QueryAccounts};
use api_types::transactions::{CreateTransaction, StoredTransaction, TransactionResult};
use api_types::transfers::{CreateTransfers, TransferPage, TransferResults};
use api_types::values::Decimal;
use gateway::{Permission, RequestKey, action};
use ledger::{AccountId, LedgerId, TimestampNs, TransactionOutcome, TransferId};
use node::AccountEntryFilter;
use std::collections::HashSet;
use wire::keys::RequestKind;

/// The filter and paging parameters of a list operation.
const LIST_PARAMETERS: &[&str] = &[
    "AccountId",
    "Debits",
    "Credits",
    "UserData128Filter",
    "UserData64Filter",
    "UserData32Filter",
    "LedgerFilter",
    "CodeFilter",
    "TimestampMin",
    "TimestampMax",
    "Limit",
    "Order",
    "Page",
];

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::from_action(Writer, action::CREATE_ACCOUNTS, "Create accounts, in order; one result per account.")
            .on_shard(RequiredShard::Any).changes_state()
            .rest(RestBinding::new("POST", "/v1/accounts").parameters(&["IdempotencyKey"]).error_statuses(&[409, 422]))
            .grpc("CreateAccounts")
            .handler(create_accounts),
        Operation::from_action(Writer, action::CREATE_TRANSFERS, "Create transfers, in order; one result per transfer.")
            .on_shard(RequiredShard::Any).changes_state()
            .rest(RestBinding::new("POST", "/v1/transfers").parameters(&["IdempotencyKey"]).error_statuses(&[422]))
            .grpc("CreateTransfers")
            .handler(create_transfers),
        Operation::from_action(Writer, action::CREATE_TRANSACTION, "Move money between any number of accounts atomically.")
            .on_shard(RequiredShard::Any).changes_state()
            .rest(RestBinding::new("POST", "/v1/transactions").parameters(&["IdempotencyKey"]).error_statuses(&[409, 422]))
            .grpc("CreateTransaction")
            .handler(create_transaction),
        Operation::from_action(Reader, action::LOOKUP_ACCOUNTS, "Look up accounts by id, in request order; missing accounts are omitted.")
            .on_shard(RequiredShard::Any)
            .rest(RestBinding::new("POST", "/v1/accounts/lookup"))
            .grpc("LookupAccounts")
            .handler(lookup_accounts),
        Operation::from_action(Reader, action::LOOKUP_TRANSFERS, "Look up transfers by id, in request order; missing transfers are omitted.")
            .on_shard(RequiredShard::Any)
            .rest(RestBinding::new("POST", "/v1/transfers/lookup"))
            .grpc("LookupTransfers")
            .handler(lookup_transfers),
        Operation::from_action(Reader, action::QUERY_ACCOUNTS, "List the accounts that match all filters.")
            .rest(RestBinding::new("POST", "/v1/accounts/query").max_body_bytes(SMALL_BODY_BYTES_MAX))
            .grpc("QueryAccounts")
            .handler(query_accounts),
        Operation::from_action(Reader, action::QUERY_TRANSFERS, "List the transfers and expiries that match all filters.")
            .rest(RestBinding::new("POST", "/v1/transfers/query").max_body_bytes(SMALL_BODY_BYTES_MAX))
            .grpc("QueryTransfers")
            .handler(query_transfers),
        Operation::new(Reader, Permission::ReadBooks, "getAccount", "Get the current state of an account.")
            .on_shard(RequiredShard::Any).with_targets(action::ACCOUNTS)
            .rest(RestBinding::new("GET", "/v1/accounts/{id}").parameters(&["AccountId"]).error_statuses(&[404]))
            .handler(get_account),
        Operation::from_action(Reader, action::GET_ACCOUNT_TRANSFERS, "List the transfers and expiries of an account.")
            .on_shard(RequiredShard::Any)
            .rest(RestBinding::new("GET", "/v1/accounts/{id}/transfers")
                .parameters(LIST_PARAMETERS).error_statuses(&[404]))
            .handler(account_transfers),
        Operation::from_action(Reader, action::GET_ACCOUNT_BALANCE, "Get an account's balances, now or at a point in time.")
            .on_shard(RequiredShard::Any)
            .rest(RestBinding::new("GET", "/v1/accounts/{id}/balance")
                .parameters(&["AccountId", "At"]).error_statuses(&[404]))
            .grpc("AccountBalance")
            .handler(account_balance),
        Operation::new(Reader, Permission::ReadBooks, "getTransaction", "Get a committed transaction.")
            .on_shard(RequiredShard::Any).with_targets(action::TRANSFERS)
            .rest(RestBinding::new("GET", "/v1/transactions/{id}").parameters(&["TransactionId"]).error_statuses(&[404]))
            .handler(get_transaction),
        Operation::new(Reader, Permission::ReadBooks, "listLedgers", "List every ledger that has a description or an account.")
            .with_targets(action::LEDGERS_AND_ACCOUNTS)
            .rest(RestBinding::new("GET", "/v1/ledgers"))
            .grpc("ListLedgers")
            .handler(list_ledgers),
        Operation::from_action(Writer, action::DESCRIBE_LEDGER, "Set a ledger's name, currency and scale.")
            .changes_state()
            .rest(RestBinding::new("PUT", "/v1/ledgers/{ledger}")
                .max_body_bytes(SMALL_BODY_BYTES_MAX).parameters(&["LedgerId"]))
            .grpc("DescribeLedger")
            .handler(describe_ledger),
        Operation::from_action(Reader, action::TRIAL_BALANCE, "Get the totals of a ledger at one consistent height.")
            .rest(RestBinding::new("GET", "/v1/ledgers/{ledger}/trial-balance").parameters(&["LedgerId"]))
            .grpc("TrialBalance")
            .handler(trial_balance),
    ]
}

/// Derives ids from the idempotency key for events that have none, and returns the derived ids. Without a key
/// the id stays 0, which the ledger rejects with a specific result code.
fn fill_ids<E>(
    key: Option<&RequestKey>,
    batch: &mut Batch<E>,
    derive_ids: impl FnOnce(&RequestKey, &[E]) -> Vec<u128>,
    set_id: impl Fn(&mut E, u128),
) -> Vec<Option<u128>> {
    let mut derived_ids = vec![None; batch.events.len()];
    let Some(key) = key.filter(|_| !batch.indexes_without_id.is_empty()) else {
        return derived_ids;
    };
    let ids = derive_ids(key, &batch.events);
    for &index in &batch.indexes_without_id {
        let position = index as usize;
        let id = ids[position];
        set_id(&mut batch.events[position], id);
        derived_ids[position] = Some(id);
    }
    derived_ids
}

async fn create_transfers(
    state: ApiState,
    call: Call,
    mut input: Input<CreateTransfers>,
) -> RestResult<TransferResults> {
    let body = input.read(&state, &call).await?;
    let mut batch = requests::parse_transfers(&body.bytes)?;
    let kind_and_count = (RequestKind::Transfers, batch.events.len());
    let key = state.request_key(&call, &input.headers, kind_and_count).await?;
    let ids = fill_ids(
        key.as_ref(),
        &mut batch,
        |key, transfers| state.gateway.writes.derive_transfer_ids(key, transfers),
        |transfer, id| {
            transfer.id = TransferId(id);
        },
    );
    if !batch.open_ledgers.is_empty() {
        state
            .gateway
            .writes
            .resolve_ledgers(call.auth_request(), &mut batch.events, &batch.open_ledgers)
            .await?;
    }
    let mut events = state
        .gateway
        .build_payments(batch.events, batch.stated, batch.references);
    if !batch.dates.is_empty() {
        let writes = &state.gateway.writes;
        writes
            .date_batch(call.auth_request(), &mut events, &batch.dates)
            .await?;
    }
    let replies = state
        .gateway
        .writes
        .create_transfers(call.auth_request(), events, key.as_ref(), None)
        .await?;
    let results = replies
        .iter()
        .zip(ids)
        .enumerate()
        .map(|(index, (reply, id))| {
            views::transfer_result(reply, id).with_refused_field(replies.refused_field(index))
        })
        .collect();
    rendered_response(&views::Results { results })
}

async fn create_transaction(
    state: ApiState,
    call: Call,
    mut input: Input<CreateTransaction>,
) -> RestResult<TransactionResult> {
    let body = input.read(&state, &call).await?;
    let mut parsed = requests::parse_transaction(&body.bytes)?;
    let kind_and_count = (RequestKind::Transaction, parsed.postings.len());
    let key = state.request_key(&call, &input.headers, kind_and_count).await?;
    if let (false, Some(key)) = (parsed.has_id, &key) {
        parsed.head.id = key.derived_id(0);
    }
    let (legs, text) = legs_and_text(&state, &call, &mut parsed).await?;
    let reply = state
        .gateway
        .writes
        .create_transaction(call.auth_request(), parsed.head.id, &legs, &text, key.as_ref())
        .await?;
    require_booked(&reply)?;
    let hold_state = match reply.outcome {
        TransactionOutcome::AlreadyCommitted if parsed.hold_timeout.is_some() => {
            Some(repeated_hold_state(&state, &call, &reply.transfers).await?)
        }
        _ => None,
    };
    let result = match reply.outcome == TransactionOutcome::AlreadyCommitted {
        true => "already_committed",
        false => "committed",
    };
    let legs = reply.results.iter().zip(&reply.transfers);
    rendered_response(&views::TransactionResult {
        result,
        id: Decimal(parsed.head.id),
        hold_state,
        transfers: legs
            .map(|(reply, leg)| views::transfer_result(reply, Some(leg.id.0)))
            .collect(),
    })
}

async fn lookup_accounts(state: ApiState, call: Call, mut input: Input<Lookup>) -> RestResult<AccountPage> {
    let body = input.read(&state, &call).await?;
    let ids = requests::parse_ids(&body.bytes)?;
    let ids: Vec<_> = ids.into_iter().map(AccountId).collect();
    let found = state
        .gateway
        .reads
        .lookup_accounts(call.auth_request(), ids)
        .await?;
    large_response(move || views::account_page(state.gateway.reads.with_labels(found)?)).await
}

async fn lookup_transfers(state: ApiState, call: Call, mut input: Input<Lookup>) -> RestResult<TransferPage> {
    let body = input.read(&state, &call).await?;
    let ids = requests::parse_ids(&body.bytes)?;
    let ids: Vec<_> = ids.into_iter().map(TransferId).collect();
    let found = state
        .gateway
        .reads
        .lookup_transfers(call.auth_request(), ids.clone())
        .await?;
    let applied_ids: HashSet<TransferId> = found.items.iter().map(|it| it.transfer.id).collect();
    let missing_ids: Vec<TransferId> = ids.into_iter().filter(|id| !applied_ids.contains(id)).collect();
    let scheduled = state
        .gateway
        .reads
        .due_times(call.auth_request(), &missing_ids)
        .await?;
    let found = state
        .gateway
        .reads
        .with_payment_facts(call.auth_request(), found)
        .await?;
    large_response(move || {
        let mut page = views::transfer_page(found)?;
        page.scheduled = scheduled.iter().map(|(id, _)| Decimal(id.0)).collect();
        Ok(page)
    })
    .await
}

async fn query_accounts(
    state: ApiState,
    call: Call,
    mut input: Input<QueryAccounts>,
) -> RestResult<AccountPage> {
    let body = input.read(&state, &call).await?;
    let filter = requests::parse_filter(&body.bytes, Kind::Accounts)?;
    let found = state
        .gateway
        .reads
        .query_accounts(call.auth_request(), filter)
        .await?;
    large_response(move || views::account_page(state.gateway.reads.with_labels(found)?)).await
}

async fn query_transfers(
    state: ApiState,
    call: Call,
    mut input: Input<QueryTransfers>,
) -> RestResult<TransferPage> {
    let body = input.read(&state, &call).await?;
    let filter = requests::parse_filter(&body.bytes, Kind::Transfers)?;
    transfer_page(&state, &call, None, filter).await
}

async fn transfer_page(
    state: &ApiState,
    call: &Call,
    account_filter: Option<AccountEntryFilter>,
    filter: history::Filter,
) -> RestResult<TransferPage> {
    let page = state
        .gateway
        .reads
        .query_transfers(call.auth_request(), account_filter, filter)
        .await?;
    let page = state
        .gateway
        .reads
        .with_payment_facts(call.auth_request(), page)
        .await?;
    large_response(move || views::transfer_page(page)).await
}

async fn get_account(state: ApiState, call: Call, input: Input) -> RestResult<StoredAccount> {
    let id = AccountId(params::path_id(&input.path_value)?);
    params::parse_query(input.uri.query(), &[])?;
    let found = state
        .gateway
        .reads
        .lookup_accounts(call.auth_request(), vec![id])
        .await?;
    let found = state.gateway.reads.with_labels(found)?.into_inner().items;
    let view = found.into_iter().next().ok_or(ApiError::AccountNotFound)?;
    rendered_response(&views::account(view)?)
}

async fn get_transaction(state: ApiState, call: Call, input: Input) -> RestResult<StoredTransaction> {
    let id = params::path_id(&input.path_value)?;
    params::parse_query(input.uri.query(), &[])?;
    let details = state
        .gateway
        .reads
        .transaction_details(call.auth_request(), id)
        .await?;
    // The path may have the id of one of its transfers.
    let id = details.legs[0].transfer.transaction_id.unwrap_or(id);
    large_response(move || views::transaction(id, details)).await
}

async fn account_transfers(state: ApiState, call: Call, input: Input) -> RestResult<TransferPage> {
    let account = AccountId(params::path_id(&input.path_value)?);
    let (debits, credits, filter) = params::account_transfers_query(input.uri.query())?;
    let account_filter = Some(AccountEntryFilter {
        account,
        debits,
        credits,
    });
    transfer_page(&state, &call, account_filter, filter).await
}

async fn account_balance(state: ApiState, call: Call, input: Input) -> RestResult<Balance> {
    let id = params::path_id(&input.path_value)?;
    let [at] = params::parse_query(input.uri.query(), &["at"])?;
    let at = params::timestamp("at", at.as_deref())?.unwrap_or(TimestampNs(u64::MAX));
    let balance = state
        .gateway
        .reads
        .balance_at(call.auth_request(), AccountId(id), at)
        .await?;
    json_response(&views::balance(id, &balance))
}

async fn list_ledgers(state: ApiState, call: Call, input: Input) -> RestResult<LedgerList> {
    params::parse_query(input.uri.query(), &[])?;
    let ledgers = state.gateway.reads.ledgers(call.auth_request()).await?;
    json_response(&LedgerList {
        ledgers: ledgers.into_inner().into_iter().map(views::ledger).collect(),
    })
}

async fn describe_ledger(
    state: ApiState,
    call: Call,
    mut input: Input<DescribeLedger>,
) -> RestResult<DescribeLedgerResult> {
    let ledger = LedgerId(params::small_integer("ledger", &input.path_value, u32::MAX)?);
    let body = input.read(&state, &call).await?;
    let update = requests::parse_description(ledger, &body.bytes)?;
    // Omitted fields keep their stored values or default from the currency.
    let stored = match update.is_complete() {
        true => None,
        false => {
            state
                .gateway
                .writes
                .description_to_replace(call.auth_request(), ledger)
                .await?
        }
    };
    let description = update.fill_omitted(stored)?;
    let result = state
        .gateway
        .writes
        .describe_ledger(call.auth_request(), description)
        .await?;
    json_response(&DescribeLedgerResult {
        result: result.name().to_owned(),
    })
}

async fn trial_balance(state: ApiState, call: Call, input: Input) -> RestResult<TrialBalance> {
    let ledger = LedgerId(params::small_integer("ledger", &input.path_value, u32::MAX)?);
    params::parse_query(input.uri.query(), &[])?;
    let trial_balance = state
        .gateway
        .reads
        .trial_balance(call.auth_request(), ledger)
        .await?;
    json_response(&views::trial_balance(trial_balance))
}
