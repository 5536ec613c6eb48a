//! Account statements as files. A statement is built completely before its response starts, so a failure is
//! never a truncated file.

use crate::gateway_port::GatewayPort;
use crate::payment_files::stored_mapping;
use api::error::ApiError;
use api::operations::RequiredNode::{Reader, Writer};
use api::operations::{Operation, RequiredShard, RestBinding};
use api::rest::endpoint::{Endpoint, ResponseKind};
use api::rest::input::Input;
use api::rest::params::{self, choice, flag, present};
use api::rest::reply::{RestResult, Untyped, json_response, with_content_type};
use api::service::call::Call;
use api::service::state::ApiState;
use api_types::statements::IssuedStatement;
use axum::body::Body;
use axum::http::{HeaderValue, header};
use gateway::{LabeledAccount, Permission, action};
use ledger::{AccountId, TimestampNs};
use payments::{
    Mapping, PaymentsError, StatementFormat, StatementPeriod, StatementRequest, account_names,
    write_statement_in_zone,
};
use std::io::{self, Write};

/// A statement is held in memory until it is complete.
const STATEMENT_BYTES_MAX: usize = 32 << 20;

/// The values of `format`. The first is the default.
pub(crate) const FORMATS: [(&str, StatementFormat); 6] = [
    ("camt053", StatementFormat::Camt053V08),
    ("camt053-v02", StatementFormat::Camt053V02),
    ("camt052", StatementFormat::Camt052V08),
    ("camt052-v02", StatementFormat::Camt052V02),
    ("csv", StatementFormat::Csv),
    ("json", StatementFormat::Json),
];

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(Reader, Permission::ReadBooks, "getStatement", "Download an account's statement, of up to 32 MiB. It is complete, or the request fails.")
            .on_shard(RequiredShard::Any).with_targets(action::ACCOUNTS_AND_TRANSFERS).equivalent_to(&action::GET_ACCOUNT_TRANSFERS).long_running()
            .rest(RestBinding::new("GET", "/v1/accounts/{id}/statement")
                .parameters(&["AccountId", "StatementFrom", "StatementTo", "StatementFormat", "StatementTimeZone", "StatementPending"]).error_statuses(&[404, 422]))
            .untyped_handler(ResponseKind::File, get_statement),
        Operation::new(Writer, Permission::ReadBooks, "issueStatement", "Get an account's statement with a receipt, which proves that the ledger issued it.")
            .with_targets(action::ACCOUNTS_AND_TRANSFERS).equivalent_to(&action::GET_ACCOUNT_TRANSFERS).changes_state().long_running()
            .rest(RestBinding::new("POST", "/v1/accounts/{id}/statement/receipt")
                .parameters(&["AccountId", "StatementFrom", "StatementTo", "StatementFormat", "StatementTimeZone", "StatementPending"]).error_statuses(&[404, 422]))
            .handler(issue_statement),
    ]
}

/// A buffer that fails when it would exceed its limit.
struct LimitedBuffer(Vec<u8>);

impl Write for LimitedBuffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self.0.len() + bytes.len() <= STATEMENT_BYTES_MAX {
            true => self.0.write(bytes),
            false => Err(io::ErrorKind::FileTooLarge.into()),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

async fn get_statement(state: ApiState, call: Call, input: Input) -> RestResult<Untyped> {
    let statement = build_statement(&state, &call, &input.path_value, input.uri.query()).await?;
    let mut response = with_content_type(Body::from(statement.file), statement.content_type);
    let disposition = format!("attachment; filename=\"{}\"", statement.file_name);
    let disposition = HeaderValue::from_str(&disposition).map_err(|_| ApiError::Internal)?;
    response
        .headers_mut()
        .insert(header::CONTENT_DISPOSITION, disposition);
    Ok(response)
}

async fn issue_statement(state: ApiState, call: Call, input: Input) -> RestResult<IssuedStatement> {
    // A policy that forbids statements forbids these too.
    state
        .gateway
        .admit(&call.caller, state.operations.action_named("getStatement"))?;
    let statement = build_statement(&state, &call, &input.path_value, input.uri.query()).await?;
    json_response(&IssuedStatement {
        receipt: state
            .gateway
            .statement_receipt(call.auth_request(), &statement.file)
            .await?,
        statement: String::from_utf8(statement.file).map_err(|_| ApiError::Internal)?,
        file_name: statement.file_name,
    })
}

struct Statement {
    file: Vec<u8>,
    file_name: String,
    content_type: &'static str,
}

async fn build_statement(
    state: &ApiState,
    call: &Call,
    id: &str,
    query: Option<&str>,
) -> Result<Statement, ApiError> {
    let id = AccountId(params::path_id(id)?);
    let values = params::parse_query(query, &["from", "to", "format", "time_zone", "pending"])?;
    let [from, to, format, zone, pending] = present(&values);
    let (format, with_pending) = (choice("format", format, &FORMATS)?, flag("pending", pending)?);
    let mapping = stored_mapping(state)?;
    let bank = state.gateway.time_zone()?;
    let zone = zone.or(bank.name.as_deref());
    let now = state.gateway.now();
    let period = StatementPeriod::parse([from, to], zone, now)
        .map_err(|error| ApiError::invalid_parameter(error.parameter, error.text))?;
    let request = StatementRequest {
        servicer_bic: mapping.as_ref().and_then(Mapping::bank_bic).map(str::to_owned),
        with_pending,
        ..statement_request(state, call, id, &period, now).await?
    };
    let (extension, content_type) = match format {
        StatementFormat::Csv => ("csv", "text/csv; charset=utf-8"),
        StatementFormat::Json => ("json", "application/json"),
        _ => ("xml", "application/xml"),
    };
    let file_name = format!("{}.{extension}", file_stem(&request, &period));
    let mut port = GatewayPort::new(state, call);
    port.with_pending = with_pending;
    let write = move || {
        let mut file = LimitedBuffer(Vec::new());
        match write_statement_in_zone(&period.zone, &mut port, &request, format, &mut file, &mut |_| ()) {
            Ok(_) => Ok(file.0),
            Err(PaymentsError::Write(_)) => Err(ApiError::StatementTooLarge {
                limit_bytes: STATEMENT_BYTES_MAX,
            }),
            Err(error) => Err(port.to_api_error(&error)),
        }
    };
    let file =
        api::service::memory::before_changes(state.statement_workers.run(call.deadline, write)).await?;
    Ok(Statement {
        file,
        file_name,
        content_type,
    })
}

/// Reads what a statement says about its account.
async fn statement_request(
    state: &ApiState,
    call: &Call,
    id: AccountId,
    period: &StatementPeriod,
    now: TimestampNs,
) -> Result<StatementRequest, ApiError> {
    let as_operation = |name| gateway::Request {
        action: state.operations.action_named(name),
        ..call.auth_request()
    };
    let gateway = &state.gateway;
    if gateway
        .reads
        .lookup_accounts(call.auth_request(), vec![id])
        .await?
        .items
        .is_empty()
    {
        return Err(ApiError::AccountNotFound);
    }
    let found = gateway
        .reads
        .lookup_accounts(as_operation("lookupAccounts"), vec![id])
        .await?;
    let account = gateway.reads.with_labels(found)?.into_inner().items.pop();
    let LabeledAccount {
        view, label, number, ..
    } = account.ok_or(ApiError::AccountNotFound)?;
    let ledgers = gateway.reads.ledgers(as_operation("listLedgers")).await?;
    let ledger = ledgers.iter().find(|it| it.ledger == view.account.ledger);
    let currency = ledger.map(|it| it.currency.clone()).unwrap_or_default();
    Ok(StatementRequest {
        account: id,
        identification: number
            .and_then(|it| payments::AccountRef::parse(&it).ok())
            .or_else(|| {
                account_names::identification(
                    id,
                    &currency,
                    &wire::metadata::repaired(view.metadata.unwrap_or_default()),
                )
            }),
        currency,
        scale: ledger.map_or(0, |it| it.scale),
        owner: Some(label.name).filter(|name| !name.is_empty()),
        servicer_bic: None,
        from: period.from,
        to: period.to,
        created_at: now,
        message_id: format!("{:x}-{:x}", id.0 as u64, now.0),
        with_pending: false,
    })
}

/// For example, `statement-KZ169980000000000000-2026-12-31`.
fn file_stem(request: &StatementRequest, period: &StatementPeriod) -> String {
    let name = request
        .identification
        .as_ref()
        .map_or_else(|| request.account.to_string(), ToString::to_string);
    let name = name.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_");
    let end = jiff::Timestamp::from_nanosecond(period.to.0.into()).unwrap_or_default();
    format!("statement-{name}-{}", period.zone.to_datetime(end).date())
}
