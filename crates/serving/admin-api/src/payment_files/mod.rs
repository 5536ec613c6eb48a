//! Handlers for payment files: the mapping, plans, uploads and receipts.

mod upload;
pub(crate) mod views;

use crate::gateway_port::GatewayPort;
use api::error::ApiError;
use api::operations::RequiredNode::{Reader, Writer};
use api::operations::{Operation, RestBinding};
use api::rest::endpoint::Endpoint;
use api::rest::input::{FileBody, Input};
use api::rest::params::{self, choice, count_parameter, flag, present};
use api::rest::reply::{RestResult, json_response};
use api::service::call::Call;
use api::service::idempotency::idempotency_key;
use api::service::page::{INVALID_PAGE_TOKEN, LIMIT_DEFAULT};
use api::service::state::ApiState;
use api::views::decimal64;
use api_types::payment_files::{
    PaymentFileOutcome, PaymentMapping, ReceiptList, ReceiptPage, SetPaymentMapping,
};
use gateway::{Permission, ReceiptQuery, action};
use ledger::TimestampNs;
use payments::{FuturePaymentPolicy, ImportOptions, Mapping};
use upload::Upload;
use views::{receipt_list, receipt_page};

/// The smallest, default and largest size of a page.
const PAGE_LIMITS: [u32; 3] = [1, LIMIT_DEFAULT, 1_000];
/// What errors call the mapping.
const MAPPING_NAME: &str = "mapping";

/// The values of `later`. The first is the default.
pub(crate) const FUTURE_PAYMENTS: [(&str, FuturePaymentPolicy); 4] = [
    ("refuse", FuturePaymentPolicy::Refuse),
    ("wait", FuturePaymentPolicy::Wait),
    ("schedule", FuturePaymentPolicy::Schedule),
    ("book", FuturePaymentPolicy::Book),
];

const MAPPING_BODY_BYTES_MAX: usize = 1 << 20;

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Reader, Permission::ReadBooks, "getPaymentMapping", "Get the mapping with which uploaded payment files are imported.")
            .with_targets(action::ACCOUNTS).equivalent_to(&action::LOOKUP_ACCOUNTS)
            .rest(RestBinding::new("GET", "/v1/payment-mapping").error_statuses(&[404]))
            .handler(get_mapping),
        Operation::new(Writer, Permission::ManageAccounts, "setPaymentMapping", "Validate a mapping and replace the stored one with it.")
            .with_targets(action::ACCOUNTS).equivalent_to(&action::CREATE_ACCOUNTS).changes_state()
            .rest(RestBinding::new("PUT", "/v1/payment-mapping")
                .max_body_bytes(MAPPING_BODY_BYTES_MAX).error_statuses(&[422]))
            .handler(set_mapping),
        Operation::new(Reader, Permission::ReadBooks, "planPaymentFile", "Get the outcome that each payment of a file would have, without booking anything.")
            .with_targets(action::TRANSFERS).long_running()
            .rest(RestBinding::new("POST", "/v1/payment-files/plan")
                .max_body_bytes(payments::UPLOAD_BYTES_MAX).parameters(&["Later", "Confirm", "Encoding"]).error_statuses(&[422]))
            .handler(plan),
        Operation::new(Writer, Permission::Post, "uploadPaymentFile", "Pay a pain.001 or CSV file, and store a receipt. Uploading it again pays nothing twice.")
            .with_targets(action::TRANSFERS).equivalent_to(&action::CREATE_TRANSFERS).changes_state().long_running()
            .rest(RestBinding::new("POST", "/v1/payment-files")
                .max_body_bytes(payments::UPLOAD_BYTES_MAX).parameters(&["Later", "Confirm", "Encoding", "WithStatusReport", "IdempotencyKey"]).error_statuses(&[422]))
            .handler(upload),
        Operation::new(Reader, Permission::ReadBooks, "listPaymentFiles", "List the receipts of uploaded payment files, newest first.")
            .with_targets(action::TRANSFERS).equivalent_to(&action::LOOKUP_TRANSFERS)
            .rest(RestBinding::new("GET", "/v1/payment-files").parameters(&["ReceiptLimit", "ReceiptPageToken"]))
            .handler(list_receipts),
        Operation::new(Reader, Permission::ReadBooks, "getPaymentFile", "Get the receipt of an upload, with the outcome of each payment.")
            .with_targets(action::TRANSFERS).equivalent_to(&action::LOOKUP_TRANSFERS)
            .rest(RestBinding::new("GET", "/v1/payment-files/{id}")
                .parameters(&["ReceiptId", "OnlyRefused", "ReceiptLimit", "ReceiptPageToken"]).error_statuses(&[404]))
            .handler(get_receipt),
    ]
}

fn payment_mapping(stored: gateway::StoredMapping) -> PaymentMapping {
    PaymentMapping {
        mapping: stored.text,
        timestamp: decimal64(stored.changed_at.0),
    }
}

/// The stored mapping, if there is one, with the bank's time zone.
pub(crate) fn stored_mapping(state: &ApiState) -> Result<Option<Mapping>, ApiError> {
    let mapping = state.gateway.parsed_mapping()?;
    let mut mapping = mapping.transpose().map_err(|error| ApiError::from(&error))?;
    if let (Some(mapping), Some(name)) = (&mut mapping, state.gateway.time_zone()?.name) {
        mapping.set_time_zone(&name).map_err(|_| ApiError::Internal)?;
    }
    Ok(mapping)
}

async fn get_mapping(state: ApiState, call: Call, input: Input) -> RestResult<PaymentMapping> {
    params::parse_query(input.uri.query(), &[])?;
    let stored = state
        .gateway
        .reads
        .visible_mapping(call.auth_request())?
        .into_inner();
    json_response(&payment_mapping(
        stored.ok_or(ApiError::NotFound("payment mapping"))?,
    ))
}

async fn set_mapping(
    state: ApiState,
    call: Call,
    mut input: Input<SetPaymentMapping>,
) -> RestResult<PaymentMapping> {
    let SetPaymentMapping { mapping } = input.read(&state, &call).await?.parse_with_nulls()?;
    api::service::memory::reserve_before_changes(Mapping::parse_bytes_max(&mapping) as u64).await?;
    let validate = move || match Mapping::parse(&mapping, MAPPING_NAME) {
        Ok(_) => Ok(mapping),
        Err(error) => Err(ApiError::from(&error)),
    };
    let mapping = state.plan_workers.run(call.deadline, validate).await?;
    state
        .gateway
        .writes
        .set_mapping(call.auth_request(), &mapping)
        .await?;
    let stored = state.gateway.mapping_for_import()?;
    json_response(&payment_mapping(stored.ok_or(ApiError::Internal)?))
}

/// Reads the file and the options that plans and uploads share.
async fn read_upload(
    state: &ApiState,
    call: &Call,
    [later, confirm, encoding]: [Option<&str>; 3],
    mut input: Input<FileBody>,
) -> Result<Upload, ApiError> {
    let file = input.read_file(state, call).await?;
    let confirmation = confirm.map(str::parse).transpose();
    let confirmation = confirmation.map_err(|_| {
        ApiError::invalid_parameter(
            "confirm",
            "must be 3,5-9@CODE or all@CODE, with the numbers and the code of the file's plan",
        )
    })?;
    let encoding = crate::encoding::parse(encoding)?;
    let mut upload = Upload {
        options: ImportOptions {
            future_payments: choice("later", later, &FUTURE_PAYMENTS)?,
            confirmations: confirmation.into_iter().collect(),
            ..ImportOptions::new(
                jiff::Timestamp::UNIX_EPOCH + std::time::Duration::from_nanos(state.gateway.now().0),
            )
        },
        mapping: stored_mapping(state)?.ok_or(ApiError::NoPaymentMapping)?,
        port: GatewayPort::new(state, call),
        call: call.clone(),
        file,
    };
    upload.mapping.encoding = encoding;
    Ok(upload)
}

async fn plan(state: ApiState, call: Call, input: Input<FileBody>) -> RestResult<PaymentFileOutcome> {
    let query = input.uri.query().map(str::to_owned);
    let values = params::parse_query(query.as_deref(), &["later", "confirm", "encoding"])?;
    let upload = read_upload(&state, &call, present(&values), input).await?;
    state
        .plan_workers
        .run(call.deadline, move || json_response(&upload.plan()?))
        .await
}

async fn upload(state: ApiState, call: Call, input: Input<FileBody>) -> RestResult<PaymentFileOutcome> {
    let query = input.uri.query().map(str::to_owned);
    let values = params::parse_query(
        query.as_deref(),
        &["later", "confirm", "encoding", "status_report"],
    )?;
    let [later, confirm, encoding, status_report] = present(&values);
    let with_status_report = flag("status_report", status_report)?;
    let key = idempotency_key(&input.headers)?.map(<[u8]>::to_vec);
    let mut upload = read_upload(&state, &call, [later, confirm, encoding], input).await?;
    if let Some(key) = key {
        let key = state
            .gateway
            .writes
            .claim_key_for_file(call.auth_request(), &key, &upload.file)
            .await?;
        upload.port.key = Some(key.into());
    }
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

async fn list_receipts(state: ApiState, call: Call, input: Input) -> RestResult<ReceiptList> {
    let values = params::parse_query(input.uri.query(), &["limit", "page"])?;
    let [limit, page] = present(&values);
    let limit = count_parameter("limit", limit, PAGE_LIMITS)? as usize;
    let before = TimestampNs(page_position(page, u64::MAX)?);
    let receipts = state
        .gateway
        .reads
        .receipts(call.auth_request(), before, limit + 1)
        .await?;
    json_response(&receipt_list(receipts, limit, state.gateway.now()))
}

async fn get_receipt(state: ApiState, call: Call, input: Input) -> RestResult<ReceiptPage> {
    let values = params::parse_query(input.uri.query(), &["limit", "page", "refused"])?;
    let [limit, page, refused] = present(&values);
    let query = ReceiptQuery {
        id: params::path_id(&input.path_value)?,
        after: page_position(page, 0)?,
        limit: count_parameter("limit", limit, PAGE_LIMITS)? as usize,
        only_refused: flag("refused", refused)?,
    };
    let page = state.gateway.reads.receipt(call.auth_request(), query).await?;
    // Without the ledgers' descriptions, the payments are listed without amounts.
    let request = gateway::Request {
        action: state.operations.action_named("listLedgers"),
        ..call.auth_request()
    };
    let ledgers = state
        .gateway
        .reads
        .ledgers(request)
        .await
        .map(gateway::Filtered::into_inner);
    json_response(&receipt_page(
        page,
        &ledgers.unwrap_or_default(),
        state.gateway.now(),
    ))
}
