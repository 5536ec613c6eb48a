//! Handlers for payment files: the mapping, plans, uploads and receipts.

mod upload;
pub(super) mod views;

use super::accounts::count_parameter;
use super::deserializer::from_body_with_nulls;
use super::handlers::{BufferedRequest, RestResult, json_response};
use super::params::{self, choice, flag, present};
use super::views::decimal64;
use crate::error::ApiError;
use crate::service::call::Call;
use crate::service::gateway_port::GatewayPort;
use crate::service::page::{INVALID_PAGE_TOKEN, LIMIT_DEFAULT};
use crate::service::state::ApiState;
use api_types::payment_files::{PaymentMapping, SetPaymentMapping};
use auth::ReceiptQuery;
use axum::extract::{Path, RawQuery, Request, State};
use ledger::TimestampNs;
use payments::{FuturePaymentPolicy, ImportOptions, Mapping};
use upload::Upload;
use views::{receipt_list, receipt_page};

/// The smallest, default and largest size of a page.
const PAGE_LIMITS: [u32; 3] = [1, LIMIT_DEFAULT, 1_000];
/// What errors call the mapping.
const MAPPING_NAME: &str = "mapping";

/// The values of `later`. The first is the default.
pub(super) const FUTURE_PAYMENTS: [(&str, FuturePaymentPolicy); 4] = [
    ("refuse", FuturePaymentPolicy::Refuse),
    ("wait", FuturePaymentPolicy::Wait),
    ("schedule", FuturePaymentPolicy::Schedule),
    ("book", FuturePaymentPolicy::Book),
];

fn payment_mapping(stored: auth::StoredMapping) -> PaymentMapping {
    PaymentMapping {
        mapping: stored.text,
        timestamp: decimal64(stored.changed_at.0),
    }
}

/// The stored mapping, if there is one.
pub(super) fn stored_mapping(state: &ApiState) -> Result<Option<Mapping>, ApiError> {
    let stored = state.gateway.mapping_for_import()?;
    let mapping = stored.map(|stored| Mapping::parse(&stored.text, MAPPING_NAME));
    mapping.transpose().map_err(|error| ApiError::from(&error))
}

pub(super) async fn get_mapping(
    State(state): State<ApiState>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    params::parse_query(query.as_deref(), &[])?;
    let stored = state.gateway.visible_mapping(call.auth_request())?.into_inner();
    json_response(&payment_mapping(
        stored.ok_or(ApiError::NotFound("payment mapping"))?,
    ))
}

pub(super) async fn set_mapping(State(state): State<ApiState>, call: Call, request: Request) -> RestResult {
    let input = BufferedRequest::read(&state, &call, request).await?;
    let SetPaymentMapping { mapping } = from_body_with_nulls(&input.body)?;
    Mapping::parse(&mapping, MAPPING_NAME).map_err(|error| ApiError::from(&error))?;
    state.gateway.set_mapping(call.auth_request(), &mapping).await?;
    let stored = state.gateway.mapping_for_import()?;
    json_response(&payment_mapping(stored.ok_or(ApiError::Internal)?))
}

/// Reads the file and the options that plans and uploads share.
async fn read_upload(
    state: &ApiState,
    call: &Call,
    [later, confirm]: [Option<&str>; 2],
    request: Request,
) -> Result<Upload, ApiError> {
    let file = BufferedRequest::read_file(state, call, request).await?.body;
    // The whole file is refused before any of it is booked or quoted in a report.
    if state.gateway.refuses_card_numbers() {
        for (number, line) in (1..).zip(String::from_utf8_lossy(&file).lines()) {
            // After a comma, a number would be taken for the decimal places of an amount.
            if let Some(cell) = line.split(',').find(|cell| card_numbers::contains(cell)) {
                state
                    .gateway
                    .check_for_card_number(&format!("line {number} of the file"), cell)?;
            }
        }
    }
    let confirmation = confirm.map(str::parse).transpose();
    let confirmation = confirmation.map_err(|_| {
        ApiError::invalid_parameter(
            "confirm",
            "must be 3,5-9@CODE or all@CODE, with the numbers and the code of the file's plan",
        )
    })?;
    Ok(Upload {
        options: ImportOptions {
            future_payments: choice("later", later, &FUTURE_PAYMENTS)?,
            refuse_duplicates: true,
            confirmations: confirmation.into_iter().collect(),
            ..ImportOptions::new(jiff::Timestamp::now())
        },
        mapping: stored_mapping(state)?.ok_or(ApiError::NoPaymentMapping)?,
        port: GatewayPort::new(state, call),
        call: call.clone(),
        file,
    })
}

pub(super) async fn plan(
    State(state): State<ApiState>,
    RawQuery(query): RawQuery,
    call: Call,
    request: Request,
) -> RestResult {
    let values = params::parse_query(query.as_deref(), &["later", "confirm"])?;
    let upload = read_upload(&state, &call, present(&values), request).await?;
    state
        .import_workers
        .run(call.deadline, move || json_response(&upload.plan()?))
        .await
}

pub(super) async fn upload(
    State(state): State<ApiState>,
    RawQuery(query): RawQuery,
    call: Call,
    request: Request,
) -> RestResult {
    let values = params::parse_query(query.as_deref(), &["later", "confirm", "status_report"])?;
    let [later, confirm, status_report] = present(&values);
    let with_status_report = flag("status_report", status_report)?;
    let upload = read_upload(&state, &call, [later, confirm], request).await?;
    state
        .import_workers
        .run(call.deadline, move || {
            json_response(&upload.pay(with_status_report)?)
        })
        .await
}

/// The number in a page token, or `first` without a token.
fn page_position<T: std::str::FromStr>(token: Option<&str>, first: T) -> Result<T, ApiError> {
    let position = token.map_or(Ok(first), str::parse);
    position.map_err(|_| ApiError::invalid_parameter("page", INVALID_PAGE_TOKEN))
}

pub(super) async fn list_receipts(
    State(state): State<ApiState>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    let values = params::parse_query(query.as_deref(), &["limit", "page"])?;
    let [limit, page] = present(&values);
    let limit = count_parameter("limit", limit, PAGE_LIMITS)? as usize;
    let before = TimestampNs(page_position(page, u64::MAX)?);
    let receipts = state
        .gateway
        .receipts(call.auth_request(), before, limit + 1)
        .await?;
    json_response(&receipt_list(receipts, limit))
}

pub(super) async fn get_receipt(
    State(state): State<ApiState>,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
    call: Call,
) -> RestResult {
    let values = params::parse_query(query.as_deref(), &["limit", "page", "refused"])?;
    let [limit, page, refused] = present(&values);
    let query = ReceiptQuery {
        id: params::path_id(&id)?,
        after: page_position(page, 0)?,
        limit: count_parameter("limit", limit, PAGE_LIMITS)? as usize,
        only_refused: flag("refused", refused)?,
    };
    let page = state.gateway.receipt(call.auth_request(), query).await?;
    // Without the ledgers' descriptions, the payments are listed without amounts.
    let request = auth::Request {
        action: crate::operations::action_named("listLedgers"),
        ..call.auth_request()
    };
    let ledgers = state
        .gateway
        .ledgers(request)
        .await
        .map(auth::Filtered::into_inner);
    json_response(&receipt_page(page, &ledgers.unwrap_or_default()))
}
