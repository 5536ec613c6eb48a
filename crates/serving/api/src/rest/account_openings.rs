//! The handler of `createAccounts`. Shard 0 serves a request that needs more than the ledger's own fields.

use crate::rest::input::Input;
use crate::rest::reply::{Reply, RestResult, json_response, rendered_response};
use crate::rest::requests::parse_accounts;
use crate::service::call::Call;
use crate::service::state::ApiState;
use crate::views::{self, decimal64};
use api_types::accounts::{AccountResult, AccountResults, CreateAccounts};
use api_types::values::Decimal;
use axum::body::Bytes;
use gateway::AccountOpening;
use ledger::{Account, AccountId};
use node::ShardId;
use wire::keys::RequestKind;

pub(super) async fn create_accounts(
    state: ApiState,
    call: Call,
    mut input: Input<CreateAccounts>,
) -> RestResult<AccountResults> {
    let body = input.read(&state, &call).await?;
    let openings = parse_accounts(&body.bytes)?;
    let has_key = input.headers.contains_key("idempotency-key");
    if !openings.iter().all(|it| it.is_plain() && (it.has_id || has_key)) {
        return Box::pin(open(state, call, input, body.bytes, openings)).await;
    }
    let kind_and_count = (RequestKind::Accounts, openings.len());
    let key = state.request_key(&call, &input.headers, kind_and_count).await?;
    let (mut accounts, mut metadata, mut derived_ids) = (Vec::new(), Vec::new(), Vec::new());
    for (index, opening) in (0u32..).zip(openings) {
        let derived = key
            .as_ref()
            .filter(|_| !opening.has_id)
            .map(|key| key.derived_id(index));
        accounts.push(Account {
            id: derived.map_or(opening.account.id, AccountId),
            ..opening.account
        });
        metadata.extend(opening.metadata.map(|json| (index, json)));
        derived_ids.push(derived);
    }
    let events = state
        .gateway
        .build_accounts(call.deadline, accounts, metadata)
        .await?;
    let replies = state
        .gateway
        .writes
        .create_accounts(call.auth_request(), events, key.as_ref())
        .await?;
    let results = replies
        .iter()
        .zip(derived_ids)
        .map(|(reply, id)| views::account_result(reply, id))
        .collect();
    rendered_response(&views::Results { results })
}

async fn open(
    state: ApiState,
    call: Call,
    input: Input<CreateAccounts>,
    body: Bytes,
    openings: Vec<AccountOpening>,
) -> RestResult<AccountResults> {
    let (uri, headers) = (input.uri, input.headers);
    if state.gateway.shard() != ShardId::FIRST {
        return state
            .post_to_first_shard(&call, uri, headers, body)
            .await
            .map(Reply::new);
    }
    let has_labels = openings.iter().any(|it| it.label.is_some());
    let kind_and_count = (RequestKind::Accounts, openings.len());
    let key = state.request_key(&call, &headers, kind_and_count).await?;
    let opened = state
        .gateway
        .writes
        .open_accounts(call.auth_request(), openings, key)
        .await?;
    if has_labels {
        tokio::spawn(state.gateway.reads.update_search_index());
    }
    let results = opened.iter().map(|it| AccountResult {
        id: it.id.map(|id| Decimal(id.0)),
        result: it.result.to_owned(),
        timestamp: decimal64(it.timestamp.0),
    });
    json_response(&AccountResults {
        results: results.collect(),
    })
}
