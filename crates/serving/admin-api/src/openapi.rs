//! The OpenAPI 3.1 specification of the REST API, which is committed as `openapi/shanraq.json`.
//!
//! The schemas are derived from the types of the bodies. Tests check them against the fields that the batch parser reads, the flags,
//! the result codes, the routes in the metrics, and a node's responses to the examples.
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
mod parameters;

use api::rest::endpoint::{Endpoint, ResponseKind};
use api::rest::input::RequestKind;
use derived::DerivedSchemas;
use fields::reference;
use gateway::Permission;
use serde_json::{Map, Value, json};

pub(crate) fn document(endpoints: &[Endpoint]) -> Value {
    let mut derived = DerivedSchemas::new();
    let paths = paths(endpoints, &mut derived);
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
        "paths": paths,
        "components": {
            "schemas": derived.finish(), "responses": problem_responses(), "parameters": parameters::all(),
            "securitySchemes": { "key": { "type": "http", "scheme": "bearer", "description": "A key that begins with shq_." } },
        },
        // No credentials are needed until the first administrator exists.
        "security": [{ "key": [] }, {}],
    })
}

/// Error statuses that every operation under `/v1` may return.
const COMMON_ERROR_STATUSES: [u16; 6] = [400, 413, 429, 500, 503, 504];
/// Error statuses of operations that need a permission.
const AUTH_ERROR_STATUSES: [u16; 2] = [401, 403];
/// Error statuses of operations with a request body.
const BODY_ERROR_STATUSES: [u16; 2] = [413, 415];

/// The OpenAPI object for one operation. All operations under `/v1` share the common errors and accept
/// `Request-Timeout`.
fn operation_object(endpoint: &Endpoint, derived: &mut DerivedSchemas) -> Value {
    let operation = &endpoint.operation;
    let rest = endpoint.binding();
    let is_under_v1 = rest.path.starts_with("/v1/");
    let example = examples::for_operation(operation.action.name);
    let mut responses = Map::new();
    let (media_type, schema) = match endpoint.response {
        ResponseKind::Schema(schema) => ("application/json", schema(&mut derived.responses).into()),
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
    match endpoint.response {
        ResponseKind::Redirect => responses.insert(
            "303".into(),
            json!({ "description": "Redirect to the URL in `Location`." }),
        ),
        _ => responses.insert("200".into(), response_object(meaning, media_type, content)),
    };
    if matches!(endpoint.response, ResponseKind::File) {
        for format in ["application/xml", "text/csv", "application/json"] {
            responses["200"]["content"][format] = json!({});
        }
        if rest.returns_plain_text {
            responses["200"]["content"]["text/plain"] = json!({});
        }
    }
    let common_errors: &[u16] = if is_under_v1 { &COMMON_ERROR_STATUSES } else { &[] };
    let body_errors: &[u16] = if !matches!(endpoint.request, RequestKind::Empty) {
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
    if let RequestKind::Json(schema) = endpoint.request {
        let mut content = json!({ "schema": schema(&mut derived.requests) });
        if let Some(request) = example.and_then(|example| example.request.as_ref()) {
            content["example"] = request.clone();
        }
        value["requestBody"] = json!({ "required": true, "content": { "application/json": content } });
    }
    if matches!(endpoint.request, RequestKind::File) {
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

fn paths(endpoints: &[Endpoint], derived: &mut DerivedSchemas) -> Value {
    let mut paths = Map::new();
    for endpoint in endpoints {
        let rest = endpoint.binding();
        let methods = paths
            .entry(rest.path.replace("{*", "{"))
            .or_insert_with(|| json!({}));
        methods[rest.method.to_lowercase()] = operation_object(endpoint, derived);
    }
    Value::Object(paths)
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
    (
        413,
        "The body is too large, or the request needs more memory than the node has.",
    ),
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

#[cfg(test)]
mod tests;
