//! REST handlers for scheduled transfers and transfer states.

use crate::error::{ApiError, ErrorLocation};
use crate::operations::RequiredNode::{Reader, Writer};
use crate::operations::{Operation, RequiredShard, RestBinding};
use crate::rest::endpoint::Endpoint;
use crate::rest::input::Input;
use crate::rest::reply::{RestResult, json_response, rendered_response};
use crate::rest::{params, requests};
use crate::service::call::Call;
use crate::service::page;
use crate::service::state::{ApiState, check_count};
use crate::views::{FlagNames, decimal64, raw_metadata};
use api_types::payments::PaymentDetails;
use api_types::queries::Lookup;
use api_types::schedule::IdState;
use api_types::schedule::{
    CancelResult, CancelResults, ScheduledTransferPage, TransferState, TransferStates,
};
use api_types::values::Decimal;
use gateway::{Permission, VisibleScheduledTransfer, action};
use ledger::{AccountId, TransferId};
use node::ScheduledQuery;
use payment_view::Fields;
use serde::Serialize;
use serde_json::value::RawValue;
use wire::flags;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Writer, Permission::Post, "cancelTransfers", "Cancel scheduled transfers, in order; one result per id.")
            .on_shard(RequiredShard::Any).with_targets(action::TRANSFERS).changes_state()
            .rest(RestBinding::new("POST", "/v1/transfers/cancel"))
            .grpc("CancelTransfers")
            .handler(cancel_transfers),
        Operation::new(Reader, Permission::ReadBooks, "transferStates", "Look up transfer states by id: scheduled, applied, or failed with a reason.")
            .on_shard(RequiredShard::Any).with_targets(action::TRANSFERS)
            .rest(RestBinding::new("POST", "/v1/transfers/states"))
            .grpc("TransferStates")
            .handler(transfer_states),
        Operation::from_action(Reader, action::SCHEDULED_TRANSFERS, "List scheduled transfers, earliest due first.")
            .rest(RestBinding::new("GET", "/v1/transfers/scheduled").parameters(&["OfAccount", "Limit", "SchedulePage"]))
            .grpc("ScheduledTransfers")
            .handler(list_scheduled),
    ]
}

async fn read_transfer_ids(
    state: &ApiState,
    call: &Call,
    mut input: Input<Lookup>,
) -> Result<Vec<TransferId>, ApiError> {
    let body = input.read(state, call).await?;
    let ids = requests::parse_ids(&body.bytes)?;
    Ok(ids.into_iter().map(TransferId).collect())
}

async fn cancel_transfers(state: ApiState, call: Call, input: Input<Lookup>) -> RestResult<CancelResults> {
    let ids = read_transfer_ids(&state, &call, input).await?;
    let results = state
        .gateway
        .writes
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

async fn transfer_states(state: ApiState, call: Call, input: Input<Lookup>) -> RestResult<TransferStates> {
    let ids = read_transfer_ids(&state, &call, input).await?;
    let states = state
        .gateway
        .reads
        .transfer_states(call.auth_request(), &ids)
        .await?
        .into_inner();
    let states = ids.into_iter().zip(states).map(|(id, state)| {
        let with_state = |state| TransferState {
            id: Decimal(id.0),
            state,
            reason: None,
            refused_by: None,
            not_before: None,
            timestamp: None,
        };
        match state {
            node::TransferState::Unused => with_state(IdState::Unused),
            node::TransferState::Scheduled { not_before } => TransferState {
                not_before: Some(decimal64(not_before.0)),
                ..with_state(IdState::Scheduled)
            },
            node::TransferState::Applied { timestamp } => TransferState {
                timestamp: Some(decimal64(timestamp.0)),
                ..with_state(IdState::Applied)
            },
            node::TransferState::Failed { reason, refused_by } => TransferState {
                refused_by: refused_by.map(|control| control.name().to_owned()),
                reason: reason.map(|reason| reason.name().to_owned()),
                ..with_state(IdState::Failed)
            },
        }
    });
    json_response(&TransferStates {
        states: states.collect(),
    })
}

async fn list_scheduled(state: ApiState, call: Call, input: Input) -> RestResult<ScheduledTransferPage> {
    #[derive(Serialize)]
    struct Page<T> {
        transfers: Vec<T>,
        #[serde(skip_serializing_if = "Option::is_none")]
        next_page: Option<String>,
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        restricted: bool,
    }
    let [account, limit, page_token] =
        params::parse_query(input.uri.query(), &["account_id", "limit", "page"])?;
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
        .reads
        .scheduled_transfers(call.auth_request(), query)
        .await?
        .into_inner();
    rendered_response(&Page {
        transfers: scheduled_page
            .items
            .into_iter()
            .map(scheduled_view)
            .collect::<Result<_, _>>()?,
        next_page: scheduled_page.next.map(page::format_scheduled_token),
        restricted: scheduled_page.is_restricted,
    })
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
        reference: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        description: Option<String>,
        #[serde(flatten)]
        details: PaymentDetails,
        #[serde(skip_serializing_if = "Option::is_none")]
        metadata: Option<Box<RawValue>>,
        #[serde(skip_serializing_if = "Option::is_none")]
        metadata_withheld: Option<&'static str>,
    }
    let waiting = visible.scheduled;
    let transfer = &waiting.transfer;
    let fields = Fields::parse(waiting.metadata.as_deref().unwrap_or_default());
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
        reference: waiting.reference,
        description: fields.description(),
        details: fields.details(),
        metadata: raw_metadata(waiting.metadata)?,
        metadata_withheld: waiting.withheld.map(node::Withheld::name),
    })
}
