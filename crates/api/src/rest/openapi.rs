//! The description of the REST interface, OpenAPI 3.1. Owns: its text. Written by hand, since the bodies are read by hand:
//! tests hold it against the fields that are read, the flags, the result codes and the routes that are counted, and against what
//! a node answers to its examples.
//!
//! It is made for programs that make clients from it: see `fields` for the forms that they all understand. Names of operations,
//! schemas and fields stay, since they are names in other people's programs.

mod access;
mod examples;
mod fields;
mod login;
mod schemas;

use crate::operation::{Answer, OPERATIONS, Operation, Rest};
use auth::Permission;
use fields::{choice, id, moment, narrow, page_token, reference};
use serde_json::{Map, Value, json};
use std::sync::OnceLock;

/// The document.
pub(crate) fn text() -> &'static str {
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
                other numbers beyond 32 bits are strings of decimal digits, since not every language's numbers hold them; an id \
                may also be given as a UUID. A business refusal is a result, not an error; errors are RFC 9457 problem documents.",
        },
        "servers": [{ "url": "/" }],
        "paths": paths(),
        "components": {
            "schemas": schemas::all(), "responses": problems(), "parameters": parameters(),
            "securitySchemes": { "key": { "type": "http", "scheme": "bearer", "description": "A key that begins with shq_." } },
        },
        // Nothing, as long as there is no administrator.
        "security": [{ "key": [] }, {}],
    })
}

/// Problems that every operation below `/v1` may answer with.
const COMMON: [u16; 5] = [400, 429, 500, 503, 504];
/// Of whatever needs a permission.
const GUARDED: [u16; 2] = [401, 403];
/// And those with a body.
const WITH_BODY: [u16; 2] = [413, 415];

/// An operation of the table. What is below `/v1` may be refused in the same ways, and waits as long as it is told.
fn described(operation: &Operation, rest: &Rest) -> Value {
    let is_common = rest.path.starts_with("/v1/");
    let example = examples::of(operation.action.name);
    let mut responses = Map::new();
    let (kind, schema) = match rest.answer {
        Answer::Schema(name) => ("application/json", reference(name)),
        Answer::AnyObject(text) => ("application/json", fields::any_object(text)),
        Answer::Metrics | Answer::Redirect => ("text/plain", json!({ "type": "string" })),
        Answer::Page => ("text/html", json!({ "type": "string" })),
    };
    let mut content = json!({ "schema": schema });
    if let Some(example) = example {
        content["example"] = example.answer.clone();
    }
    match rest.answer {
        Answer::Redirect => responses.insert("303".into(), json!({ "description": "Go on there." })),
        _ => responses.insert("200".into(), answered("Answered.", kind, content)),
    };
    let common: &[u16] = if is_common { &COMMON } else { &[] };
    let with_body: &[u16] = if rest.body.is_some() { &WITH_BODY } else { &[] };
    let guarded: &[u16] = if operation.action.permission == Permission::Nothing {
        &[]
    } else {
        &GUARDED
    };
    for status in common.iter().chain(guarded).chain(with_body).chain(rest.problems) {
        responses.insert(status.to_string(), problem(*status));
    }
    let names = rest.parameters.iter().copied();
    let parameters: Vec<Value> = names
        .chain(is_common.then_some("RequestTimeout"))
        .map(|name| json!({ "$ref": format!("#/components/parameters/{name}") }))
        .collect();
    let mut value = json!({
        "operationId": operation.action.name, "summary": operation.summary, "responses": responses,
        "x-permission": operation.action.permission.name(), "x-audited": operation.is_audited,
    });
    if !parameters.is_empty() {
        value["parameters"] = parameters.into();
    }
    if let Some(body) = rest.body {
        let mut content = json!({ "schema": reference(body) });
        if let Some(request) = example.and_then(|example| example.request.as_ref()) {
            content["example"] = request.clone();
        }
        value["requestBody"] = json!({ "required": true, "content": { "application/json": content } });
    }
    value
}

fn answered(text: &str, kind: &str, content: Value) -> Value {
    json!({ "description": text, "content": Map::from_iter([(kind.to_owned(), content)]) })
}

fn problem(status: u16) -> Value {
    json!({ "$ref": format!("#/components/responses/Problem{status}") })
}

fn paths() -> Value {
    let mut paths = Map::new();
    for operation in &OPERATIONS {
        let Some(rest) = &operation.rest else { continue };
        let methods = paths.entry(rest.path).or_insert_with(|| json!({}));
        methods[rest.method.to_lowercase()] = described(operation, rest);
    }
    Value::Object(paths)
}

fn members(object: Value) -> Map<String, Value> {
    match object {
        Value::Object(members) => members,
        _ => unreachable!("it is written as an object"),
    }
}

const STATUSES: [(u16, &str); 12] = [
    (400, "The request is wrong; what is at fault is named."),
    (401, "Who asks is not known."),
    (403, "This is not allowed."),
    (404, "It does not exist."),
    (
        405,
        "The path does not know the method; Allow names those that it knows.",
    ),
    (413, "The body is too large."),
    (415, "The body is not declared to be JSON."),
    (
        422,
        "The postings make no transaction, or the idempotency key stands for another request.",
    ),
    (429, "Overloaded; nothing was done."),
    (500, "The node cannot answer."),
    (503, "No writes now, or storage is full; nothing was done."),
    (
        504,
        "The deadline passed; `outcome` says whether something may have been done.",
    ),
];

fn problems() -> Value {
    let content = json!({ "application/problem+json": { "schema": reference("Problem") } });
    let response = |(status, text): &(u16, &str)| {
        let mut response = json!({ "description": text, "content": content });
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
    Value::Object(STATUSES.iter().map(response).collect())
}

/// A parameter whose schema carries the description.
fn parameter(place: &str, name: &str, mut schema: Value) -> Value {
    let text = schema
        .as_object_mut()
        .and_then(|schema| schema.remove("description"));
    json!({ "name": name, "in": place, "required": place == "path", "schema": schema, "description": text })
}

/// None is called like a schema: some generators make a type of each.
#[rustfmt::skip]
fn parameters() -> Value {
    let with_example = |name: &str, schema: Value, example: Value| {
        let mut parameter = parameter("path", name, schema);
        parameter["example"] = example;
        parameter
    };
    let yes_or_no = |text: &str| json!({ "type": "boolean", "description": text });
    let key = json!({ "type": "string", "minLength": 1, "maxLength": 255, "pattern": "^[!-~]([ -~]*[!-~])?$",
        "description": "Stands for this request: the same request again does nothing twice. Makes the ids of events that name none." });
    let timeout = json!({ "type": "string",
        "pattern": "^(([1-9][0-9]?|[12][0-9]{2}|300)s?|([1-9][0-9]{0,4}|[12][0-9]{5}|300000)ms)$",
        "description": "How long the client will wait: seconds (5 or 5s) or milliseconds (250ms)." });
    let to = json!({ "type": "string", "pattern": "^[a-z0-9-]{1,63}$", "description": "Who is to follow; anyone, when left out." });
    let mut parameters = members(json!({
        "AccountId": with_example("id", id("An account's id."), examples::WALLET.into()),
        "TransferId": with_example("id", id("A transfer's id."), examples::HOLD.into()),
        "TransactionId": with_example("id", id("A transaction's id."), examples::TRANSACTION.into()),
        "LedgerId": with_example("ledger", narrow("A ledger's number."), examples::LEDGER.into()),
        "ActorName": parameter("path", "name", fields::text("Of a person or program.")),
        "IssuerName": parameter("path", "name", fields::text("Of an identity provider.")),
        "Port": parameter("query", "port", narrow("Of the command line on the browser's machine.")),
        "Challenge": parameter("query", "challenge", fields::text("SHA-256 of the word that it will show, as base64url.")),
        "ToPage": parameter("query", "page", yes_or_no("Whether the browser goes on to /login, with its session in a cookie.")),
        "SessionPlace": parameter("header", "Shanraq-Session",
            choice(&["cookie"], "Has a page of this ledger keep its session in a cookie that no script can read; `key` is empty then.")),
        "PasskeyId": parameter("path", "id", fields::text("Of a passkey.")),
        "KeyId": parameter("path", "id", fields::text("The public part of a key or session.")),
        "At": parameter("query", "at", moment("After everything stamped at or before it; now, when left out.")),
        "Role": parameter("query", "role",
            choice(&["writer", "reader"], "What is asked for: to write, or to read what this node has.")),
        "To": parameter("query", "to", to),
        "Debits": parameter("query", "debits", yes_or_no("Those that debit the account; they are included when this is left out.")),
        "Credits": parameter("query", "credits", yes_or_no("Those that credit the account; they are included when this is left out.")),
        "IdempotencyKey": parameter("header", "Idempotency-Key", key),
        "OfAccount": parameter("query", "account_id", id("Only those that debit or credit this account; all, when left out.")),
        "RulesVersion": parameter("query", "version", narrow("Which rules; the latest that the writer knows, when left out.")),
        "SchedulePage": parameter("query", "page", page_token("s1")),
        "RequestTimeout": parameter("header", "Request-Timeout", timeout),
    }));
    for (name, schema) in schemas::conditions(page_token("t")) {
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

#[cfg(test)]
#[path = "openapi_tests.rs"]
mod tests;
