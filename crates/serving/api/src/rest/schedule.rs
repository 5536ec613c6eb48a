//! REST handlers for scheduled transfers, transfer states and rules activation.

use super::handlers;
use super::handlers::{BufferedRequest, RestResult, json_response};
use super::params;
use super::requests;
use super::views::{FlagNames, decimal64, raw_metadata};
use crate::error::{ApiError, ErrorLocation};
use crate::service::call::Call;
use crate::service::page;
use crate::service::state::{ApiState, check_count};
use api_types::schedule::{CancelResult, CancelResults, TransferState, TransferStates};
use api_types::values::Decimal;
use auth::VisibleScheduledTransfer;
use axum::extract::{RawQuery, Request, State};
use ledger::{AccountId, TransferId};
use node::ScheduledQuery;
use serde::Serialize;
use serde_json::value::RawValue;
use wire::flags;

async fn read_transfer_ids(
    state: &ApiState,
    call: &Call,
    request: Request,
) -> Result<Vec<TransferId>, ApiError> {
    let input = BufferedRequest::read(state, call, request).await?;
    let ids = requests::parse_ids(&input.body)?;
    Ok(ids.into_iter().map(TransferId).collect())
}

pub(crate) async fn cancel_transfers(
    State(state): State<ApiState>,
    call: Call,
    request: Request,
) -> RestResult {
    let ids = read_transfer_ids(&state, &call, request).await?;
    let results = state
        .gateway
        .cancel_transfers(call.auth_request(), ids.clone())
        .await?
        .into_inner();
    let results = ids.into_iter().zip(results).map(|(id, result)| CancelResult {
        id: Decimal(id.0),
        result: result.name().to_owned(),
    });
    json_response(&CancelResults {
        results: results.collect(),
    })
}

pub(crate) async fn transfer_states(
    State(state): State<ApiState>,
    call: Call,
    request: Request,
) -> RestResult {
    let ids = read_transfer_ids(&state, &call, request).await?;
    let states = state
        .gateway
        .transfer_states(call.auth_request(), &ids)
        .await?
        .into_inner();
    let states = ids.into_iter().zip(states).map(|(id, state)| {
        let with_state = |state: &str| TransferState {
            id: Decimal(id.0),
            state: state.to_owned(),
            reason: None,
            refused_by: None,
            not_before: None,
            timestamp: None,
        };
        match state {
            node::TransferState::Unused => with_state("unused"),
            node::TransferState::Scheduled { not_before } => TransferState {
                not_before: Some(decimal64(not_before.0)),
                ..with_state("scheduled")
            },
            node::TransferState::Applied { timestamp } => TransferState {
                timestamp: Some(decimal64(timestamp.0)),
                ..with_state("applied")
            },
            node::TransferState::Failed { reason, refused_by } => TransferState {
                refused_by: refused_by.map(|control| control.name().to_owned()),
                reason: reason.map(|reason| reason.name().to_owned()),
                ..with_state("failed")
            },
        }
    });
    json_response(&TransferStates {
        states: states.collect(),
    })
}

pub(crate) async fn list_scheduled(
    State(state): State<ApiState>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    #[derive(Serialize)]
    struct Page<T> {
        transfers: Vec<T>,
        #[serde(skip_serializing_if = "Option::is_none")]
        next_page: Option<String>,
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        restricted: bool,
    }
    let [account, limit, page_token] =
        params::parse_query(query.as_deref(), &["account_id", "limit", "page"])?;
    let limit = match limit.as_deref() {
        Some(text) => params::small_integer("limit", text, u32::MAX)?,
        None => page::LIMIT_DEFAULT,
    };
    check_count(limit as usize, || ErrorLocation::Parameter("limit".to_owned()))?;
    let position = page_token.as_deref().map(page::parse_scheduled_token).transpose();
    let query = ScheduledQuery {
        account: match account.as_deref() {
            Some(text) => AccountId(params::parse_id("account_id", text)?),
            None => AccountId(0),
        },
        after: position.map_err(|detail| ApiError::invalid_parameter("page", detail))?,
        limit: limit as usize,
    };
    let scheduled_page = state
        .gateway
        .scheduled_transfers(call.auth_request(), query)
        .await?
        .into_inner();
    json_response(&Page {
        transfers: scheduled_page
            .items
            .into_iter()
            .map(scheduled_view)
            .collect::<Result<_, _>>()?,
        next_page: scheduled_page.next.map(page::format_scheduled_token),
        restricted: scheduled_page.is_restricted,
    })
}

/// Responds once the first block under the new rules is final.
pub(crate) async fn activate_rules(
    state: State<ApiState>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    let [version] = params::parse_query(query.as_deref(), &["version"])?;
    let latest_version = ledger::RULES_VERSION;
    let version = match version.as_deref() {
        Some(text) => params::small_integer("version", text, latest_version)?,
        None => latest_version,
    };
    state.gateway.activate_rules(call.auth_request(), version).await?;
    handlers::status(state).await
}

fn scheduled_view(visible: VisibleScheduledTransfer) -> Result<impl Serialize, ApiError> {
    #[derive(Serialize)]
    struct ScheduledView<F: Serialize> {
        id: Decimal,
        debit_account_id: Decimal,
        credit_account_id: Decimal,
        amount: Decimal,
        user_data_128: Decimal,
        user_data_64: Decimal,
        user_data_32: u32,
        timeout: u32,
        ledger: u32,
        code: u16,
        flags: F,
        not_before: Decimal,
        accepted: Decimal,
        #[serde(skip_serializing_if = "Option::is_none")]
        author: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        metadata: Option<Box<RawValue>>,
        #[serde(skip_serializing_if = "Option::is_none")]
        metadata_withheld: Option<&'static str>,
    }
    let waiting = visible.scheduled;
    let transfer = &waiting.transfer;
    Ok(ScheduledView {
        id: Decimal(transfer.id.0),
        debit_account_id: Decimal(transfer.debit_account_id.0),
        credit_account_id: Decimal(transfer.credit_account_id.0),
        amount: Decimal(transfer.amount.0),
        user_data_128: Decimal(transfer.user_data_128),
        user_data_64: decimal64(transfer.user_data_64),
        user_data_32: transfer.user_data_32,
        timeout: transfer.timeout,
        ledger: transfer.ledger.0,
        code: transfer.code.0,
        flags: FlagNames(flags::names_of(transfer.flags.bits(), flags::transfer_names())),
        not_before: decimal64(transfer.timestamp.0),
        accepted: decimal64(waiting.accepted_at.0),
        author: visible.author,
        metadata: raw_metadata(waiting.metadata)?,
        metadata_withheld: waiting.withheld.map(node::Withheld::name),
    })
}
