//! The OpenAPI 3.1 specification of the REST API, which is committed as `openapi/shanraq.json`.
//!
//! The schemas of the batch path are written by hand, because its bodies are parsed by hand. The others are
//! derived from their types. Tests check them against the parsed fields, the flags, the result
//! codes, the routes in the metrics, and a node's responses to the examples.
//!
//! The specification targets client generators; see `fields` for the schema forms that all of them support.
//! Names of operations, schemas and fields must stay stable because they become identifiers in generated
//! code.

mod compliance_parameters;
mod control_parameters;
mod derived;
mod event_parameters;
mod examples;
mod fields;
mod node_schemas;
mod request_schemas;
mod schemas;

use crate::operations::{OPERATIONS, Operation, ResponseKind, RestBinding};
use crate::rest::{payment_files, statements};
use crate::service::page::Kind;
use auth::Permission;
use fields::{id, page_token, reference, schedule_page_token, string_enum, timestamp, uint32};
use serde_json::{Map, Value, json};
use std::sync::OnceLock;

/// The specification as JSON text.
pub(crate) fn json_text() -> &'static str {
    static TEXT: OnceLock<String> = OnceLock::new();
    TEXT.get_or_init(|| document().to_string())
}

pub(crate) fn document() -> Value {
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Shanraq ledger",
            "version": env!("CARGO_PKG_VERSION"),
            "license": { "name": "Apache-2.0", "identifier": "Apache-2.0" },
            "description": "A double-entry ledger. Amounts are in minor units of their ledger: 1250 for 12.50. Ids, amounts and \
                other numbers wider than 32 bits are decimal strings, because some languages cannot represent them as numbers; an id \
                may also be given as a UUID. In a batch, a business rejection is a result, not an error. Errors are RFC 9457 problem documents.",
        },
        "servers": [{ "url": "/" }],
        "paths": paths(),
        "components": {
            "schemas": schemas::all(), "responses": problem_responses(), "parameters": parameters(),
            "securitySchemes": { "key": { "type": "http", "scheme": "bearer", "description": "A key that begins with shq_." } },
        },
        // No credentials are needed until the first administrator exists.
        "security": [{ "key": [] }, {}],
    })
}

/// Error statuses that every operation under `/v1` may return.
const COMMON_ERROR_STATUSES: [u16; 5] = [400, 429, 500, 503, 504];
/// Error statuses of operations that need a permission.
const AUTH_ERROR_STATUSES: [u16; 2] = [401, 403];
/// Error statuses of operations with a request body.
const BODY_ERROR_STATUSES: [u16; 2] = [413, 415];

/// The OpenAPI object for one operation. All operations under `/v1` share the common errors and accept
/// `Request-Timeout`.
fn operation_object(operation: &Operation, rest: &RestBinding) -> Value {
    let is_under_v1 = rest.path.starts_with("/v1/");
    let example = examples::for_operation(operation.action.name);
    let mut responses = Map::new();
    let (media_type, schema) = match rest.response {
        ResponseKind::Schema(name) => ("application/json", reference(name)),
        ResponseKind::AnyObject(text) => ("application/json", fields::any_object(text)),
        ResponseKind::Metrics | ResponseKind::Redirect => ("text/plain", json!({ "type": "string" })),
        // Generators use the first media type, and this one makes their clients return the bytes unparsed.
        ResponseKind::File => ("application/octet-stream", file_schema()),
        ResponseKind::Page => ("text/html", json!({ "type": "string" })),
    };
    let mut content = json!({ "schema": schema });
    if let Some(example) = example {
        content["example"] = example.answer.clone();
    }
    for (status, meaning) in rest.success_statuses {
        responses.insert(
            status.to_string(),
            response_object(meaning, media_type, content.clone()),
        );
    }
    let meaning = match rest.success_statuses {
        [] => "Success.",
        _ => "An earlier request with the same id and content was accepted. Nothing more was booked.",
    };
    match rest.response {
        ResponseKind::Redirect => responses.insert(
            "303".into(),
            json!({ "description": "Redirect to the URL in `Location`." }),
        ),
        _ => responses.insert("200".into(), response_object(meaning, media_type, content)),
    };
    if matches!(rest.response, ResponseKind::File) {
        for format in ["application/xml", "text/csv", "application/json"] {
            responses["200"]["content"][format] = json!({});
        }
    }
    let common_errors: &[u16] = if is_under_v1 { &COMMON_ERROR_STATUSES } else { &[] };
    let body_errors: &[u16] = if rest.body_schema.is_some() || rest.takes_file {
        &BODY_ERROR_STATUSES
    } else {
        &[]
    };
    let auth_errors: &[u16] = if operation.action.permission == Permission::Nothing {
        &[]
    } else {
        &AUTH_ERROR_STATUSES
    };
    for status in common_errors
        .iter()
        .chain(auth_errors)
        .chain(body_errors)
        .chain(rest.error_statuses)
    {
        responses.insert(status.to_string(), problem_reference(*status));
    }
    let names = rest.parameters.iter().copied();
    let parameters: Vec<Value> = names
        .chain(is_under_v1.then_some("RequestTimeout"))
        .map(|name| json!({ "$ref": format!("#/components/parameters/{name}") }))
        .collect();
    let mut value = json!({
        "operationId": operation.action.name, "summary": operation.summary, "responses": responses,
        "x-permission": operation.action.permission.name(), "x-audited": operation.is_audited(),
    });
    if !parameters.is_empty() {
        value["parameters"] = parameters.into();
    }
    if let Some(body) = rest.body_schema {
        let mut content = json!({ "schema": reference(body) });
        if let Some(request) = example.and_then(|example| example.request.as_ref()) {
            content["example"] = request.clone();
        }
        value["requestBody"] = json!({ "required": true, "content": { "application/json": content } });
    }
    if rest.takes_file {
        value["requestBody"] =
            json!({ "required": true, "content": { FILE_MEDIA_TYPE: { "schema": file_schema() } } });
    }
    value
}

const FILE_MEDIA_TYPE: &str = "application/octet-stream";

fn file_schema() -> Value {
    json!({ "type": "string", "format": "binary" })
}

fn response_object(description: &str, media_type: &str, content: Value) -> Value {
    json!({ "description": description, "content": Map::from_iter([(media_type.to_owned(), content)]) })
}

fn problem_reference(status: u16) -> Value {
    json!({ "$ref": format!("#/components/responses/Problem{status}") })
}

fn paths() -> Value {
    let mut paths = Map::new();
    for operation in &OPERATIONS {
        let Some(rest) = &operation.rest else { continue };
        let methods = paths
            .entry(rest.path.replace("{*", "{"))
            .or_insert_with(|| json!({}));
        methods[rest.method.to_lowercase()] = operation_object(operation, rest);
    }
    Value::Object(paths)
}

fn into_members(object: Value) -> Map<String, Value> {
    match object {
        Value::Object(members) => members,
        _ => unreachable!("the value is an object literal"),
    }
}

const STATUS_DESCRIPTIONS: [(u16, &str); 13] = [
    (400, "The request is invalid; the problem document says where."),
    (401, "Credentials are missing or invalid."),
    (403, "Permission denied."),
    (404, "The resource does not exist."),
    (
        405,
        "The path does not support the method; `Allow` lists the supported methods.",
    ),
    (409, "The id belongs to a transfer with different content."),
    (413, "The body is too large."),
    (
        415,
        "The body's Content-Type is not one that the operation accepts.",
    ),
    (
        422,
        "The request is well-formed but was refused; `code` and `result` say why.",
    ),
    (429, "The node is overloaded; nothing was done."),
    (500, "Internal error."),
    (
        503,
        "Writes are currently unavailable, or storage is full; nothing was done.",
    ),
    (
        504,
        "The deadline passed; `outcome` says whether the request may have taken effect.",
    ),
];

fn problem_responses() -> Value {
    let content = json!({ "application/problem+json": { "schema": reference("Problem") } });
    let response = |(status, description): &(u16, &str)| {
        let mut response = json!({ "description": description, "content": content });
        if *status == 401 {
            let scheme = json!({ "description": "Always `Bearer`.", "schema": { "type": "string" } });
            response["headers"] = json!({ "WWW-Authenticate": scheme });
        }
        if matches!(status, 429 | 503) {
            let seconds = json!({ "description": "Seconds.", "schema": { "type": "integer", "format": "int32", "minimum": 1 } });
            response["headers"] = json!({ "Retry-After": seconds });
        }
        (format!("Problem{status}"), response)
    };
    Value::Object(STATUS_DESCRIPTIONS.iter().map(response).collect())
}

/// Builds a parameter, moving the description from the schema to the parameter.
fn parameter(location: &str, name: &str, mut schema: Value) -> Value {
    let description = schema
        .as_object_mut()
        .and_then(|schema| schema.remove("description"));
    json!({ "name": name, "in": location, "required": location == "path", "schema": schema, "description": description })
}

/// No parameter may share its name with a schema, because some generators create a type for each.
#[rustfmt::skip]
fn parameters() -> Value {
    let with_example = |name: &str, schema: Value, example: Value| {
        let mut parameter = parameter("path", name, schema);
        parameter["example"] = example;
        parameter
    };
    let boolean = |text: &str| json!({ "type": "boolean", "description": text });
    let idempotency_key = json!({ "type": "string", "minLength": 1, "maxLength": 255, "pattern": "^[!-~]([ -~]*[!-~])?$",
        "description": "Identifies this request, so that a retry has no additional effect. Ids of events that have none are derived from it." });
    let timeout = json!({ "type": "string",
        "pattern": "^(([1-9][0-9]?|[12][0-9]{2}|300)s?|([1-9][0-9]{0,4}|[12][0-9]{5}|300000)ms)$",
        "description": "How long the client will wait: seconds (5 or 5s) or milliseconds (250ms)." });
    let successor = json!({ "type": "string", "pattern": "^[a-z0-9-]{1,63}$", "description": "The member that should become the writer. Default: any member." });
    let mut parameters = into_members(json!({
        "AccountId": with_example("id", id("An account's id."), examples::WALLET_ACCOUNT_ID.into()),
        "TransferId": with_example("id", id("A transfer's id."), examples::HOLD_TRANSFER_ID.into()),
        "NewTransferId": parameter("path", "id", id("The transfer's id, chosen by the client; must not be 0 or 2^128 - 1.")),
        "SeriesFrom": parameter("query", "from", timestamp("The time of the first point. Default: 30 days before `to`.")),
        "SeriesTo": parameter("query", "to", timestamp("The time of the last point. Default: now.")),
        "SeriesPoints": parameter("query", "points", fields::int32(2, 200, "The number of points. Default: 31.")),
        "TransactionId": with_example("id", id("A transaction's id."), examples::TRANSACTION_ID.into()),
        "LedgerId": with_example("ledger", uint32("A ledger's number."), examples::LEDGER_ID.into()),
        "ShardNumber": parameter("path", "shard", fields::int32(0, 255, "A shard's number.")),
        "ActorName": parameter("path", "name", fields::text("The name of a user or service account.")),
        "IssuerName": parameter("path", "name", fields::text("The name of an identity provider.")),
        "Port": parameter("query", "port", uint32("The port on which the command-line client listens, on the browser's machine.")),
        "Challenge": parameter("query", "challenge", fields::text("The base64url SHA-256 hash of the verifier that the command-line client will present.")),
        "NextPage": parameter("query", "next", fields::text("A path under /console/ that the browser opens after the login.")),
        "ToPage": parameter("query", "page", boolean("Whether the browser continues to /login, with its session in a cookie.")),
        "SessionPlace": parameter("header", "Shanraq-Session",
            string_enum(&["cookie"], "Delivers the session to a page of this ledger in an HttpOnly cookie; `key` is then empty.")),
        "PasskeyId": parameter("path", "id", fields::text("A passkey's id.")),
        "KeyId": parameter("path", "id", fields::text("The public part of a key or session.")),
        "At": parameter("query", "at", timestamp("Includes everything with a timestamp at or before this time. Default: now.")),
        "Role": parameter("query", "role",
            string_enum(&["writer", "reader"], "The role to check: accepting writes, or serving reads from this node's own state.")),
        "To": parameter("query", "to", successor),
        "Debits": parameter("query", "debits", boolean("Whether to include transfers that debit the account. Default: true.")),
        "Credits": parameter("query", "credits", boolean("Whether to include transfers that credit the account. Default: true.")),
        "IdempotencyKey": parameter("header", "Idempotency-Key", idempotency_key),
        "OfAccount": parameter("query", "account_id", id("Only transfers that debit or credit this account. Default: all accounts.")),
        "RulesVersion": parameter("query", "version", uint32("The rules version to activate. Default: the latest that the writer supports.")),
        "SchedulePage": parameter("query", "page", schedule_page_token()),
        "RequestTimeout": parameter("header", "Request-Timeout", timeout),
    }));
    parameters.extend(control_parameters::all());
    parameters.extend(compliance_parameters::all());
    parameters.extend(event_parameters::all());
    parameters.extend(into_members(file_parameters()));
    parameters.extend(into_members(diagnostics_parameters()));
    for (name, schema) in request_schemas::filter_fields(page_token(Kind::Transfers)) {
        let component = match name {
            "user_data_128" => "UserData128Filter",
            "user_data_64" => "UserData64Filter",
            "user_data_32" => "UserData32Filter",
            "ledger" => "LedgerFilter",
            "code" => "CodeFilter",
            "timestamp_min" => "TimestampMin",
            "timestamp_max" => "TimestampMax",
            "limit" => "Limit",
            "order" => "Order",
            _ => "Page",
        };
        parameters.insert(component.to_owned(), parameter("query", name, schema));
    }
    Value::Object(parameters)
}

/// The parameters of statements and payment files.
#[rustfmt::skip]
fn file_parameters() -> Value {
    let query = |name: &str, schema: Value| parameter("query", name, schema);
    let flag = |name: &str, text: &str| query(name, json!({ "type": "boolean", "description": format!("{text} Default: false.") }));
    json!({
        "StatementFrom": query("from", timestamp("The start of the period, inclusive. Default: the beginning. A date such as 2026-12-01 is also accepted.")),
        "StatementTo": query("to", timestamp("The end of the period, inclusive. Default and maximum: now. A date means the end of that day.")),
        "StatementFormat": query("format", string_enum(&statements::FORMATS.map(|(name, _)| name), "The file format. Default: `camt053`.")),
        "StatementTimeZone": query("time_zone",
            fields::text("The time zone of dates, such as Asia/Almaty or +05:00. Default: the stored mapping's, then the offset in `from` or `to`, then UTC.")),
        "StatementPending": flag("pending", "Whether to list the period's open holds too. camt.053 cannot hold them, so it becomes camt.052."),
        "Later": query("later", string_enum(&payment_files::FUTURE_PAYMENTS.map(|(name, _)| name), "How to handle payments that are not due yet. Default: `refuse`.")),
        "Confirm": query("confirm", fields::text("The suspected duplicates to pay: `3,5-9@CODE` or `all@CODE`, with the numbers and the `confirmation_code` of the plan.")),
        "WithStatusReport": flag("status_report", "Whether the response includes the status report (pain.002)."),
        "ReceiptId": parameter("path", "id", id("A receipt's id.")),
        "OnlyRefused": flag("refused", "Whether to list only the refused payments."),
        "ReceiptLimit": query("limit", fields::int32(1, 1_000, "The maximum number of results. Default: 100.")),
        "ReceiptPageToken": query("page", fields::text("The `next_page` value of the previous page.")),
    })
}

/// The parameters of alerts, logs and incidents.
#[rustfmt::skip]
fn diagnostics_parameters() -> Value {
    use super::diagnostics::{NAME_PATTERN, TRACE_ID_PATTERN};
    let query = |name: &str, schema: Value| parameter("query", name, schema);
    let flag = |name: &str, text: &str| query(name, json!({ "type": "boolean", "description": format!("{text} Default: false.") }));
    let name = |text: &str| fields::string_matching(NAME_PATTERN, text);
    json!({
        "OnlyFiring": flag("firing", "Whether to list only the alerts that are firing now."),
        "AlertName": parameter("path", "name", name("The name of an alerting rule.")),
        "AlertTime": query("at", timestamp("Selects the occurrence at this time, or the last one in the day before. Default: now.")),
        "HostFilter": query("host", name("Only this host. Default: all hosts.")),
        "ServiceFilter": query("service", name("Only this service, such as `node` or `postgres`. Default: all services.")),
        "LogsSince": query("since", timestamp("The start of the period, which lasts at most 24 hours. Default: one hour before `until`.")),
        "LogsUntil": query("until", timestamp("The end of the period. Default: now.")),
        "LogLevel": query("level", string_enum(&api_types::diagnostics::LOG_LEVELS, "The lowest severity. Default: `info`.")),
        "TraceFilter": query("trace_id", fields::string_matching(TRACE_ID_PATTERN, "Only the lines of this request.")),
        "OnlyOpenIncidents": flag("open", "Whether to list only the incidents that are open."),
        "IncidentsBefore": query("before", timestamp("List only the incidents that opened before this time.")),
        "IncidentId": parameter("path", "id", name("An incident's id, or `latest`.")),
        "ReportDays": query("days", fields::int32(1, super::incidents::REPORT_DAYS_MAX, "The length of the period, which ends now. Default: 365.")),
        "OnlyRequests": flag("requests", "Whether to list only the lines that report a slow or failed request."),
    })
}

#[cfg(test)]
#[path = "openapi_tests.rs"]
mod tests;
