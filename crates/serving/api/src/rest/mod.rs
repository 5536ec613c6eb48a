//! The REST API: paths, headers and parameters. For ledger operations, `requests` parses the JSON bodies by
//! hand and `views` renders the responses. The other bodies derive their parser and their schema, and most
//! of their types are in `api_types`.

pub(crate) mod access;
mod accounts;
mod approvals;
mod audit;
mod body;
mod cases;
mod compliance;
mod deserializer;
mod diagnostics;
mod events;
pub(crate) mod handlers;
mod incidents;
pub(crate) mod login;
mod monitoring;
pub(crate) mod openapi;
pub(crate) mod params;
mod payment_files;
mod privacy;
mod recovery;
mod regions;
pub(crate) mod requests;
mod routes;
pub(crate) mod schedule;
mod shards;
mod statements;
mod transfers;
mod views;
pub(crate) mod webhooks;

use crate::error::ApiError;
use crate::error::is_grpc;
use crate::operations::OPERATIONS;
use crate::service::page;
use crate::service::state::ApiState;
use axum::Router;
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Response};

/// Builds the router for all REST operations.
pub(crate) fn router(state: ApiState) -> Router {
    let rows = OPERATIONS
        .iter()
        .filter_map(|row| Some((row, row.rest.as_ref()?)));
    rows.fold(Router::new(), |router, (row, rest)| {
        router.route(rest.path, routes::route(row, rest))
    })
    .method_not_allowed_fallback(|| async { ApiError::MethodNotAllowed })
    .fallback(no_such_path)
    .with_state(state)
}

/// A gRPC client that calls an unknown service expects a gRPC response.
async fn no_such_path(headers: HeaderMap) -> Response {
    if is_grpc(&headers) {
        return tonic::Status::unimplemented("unknown service").into_http();
    }
    ApiError::NoSuchPath.into_response()
}

/// Fuzzing entry point: parses a body as the routes do. `kind` selects the route and may have any value. Must
/// not panic on any input.
pub(crate) fn fuzz(kind: u8, bytes: &[u8]) {
    let _: Option<ApiError> = match kind % 9 {
        0 => requests::parse_accounts(bytes).err(),
        1 => requests::parse_transfers(bytes).err(),
        2 => requests::parse_ids(bytes).err(),
        3 => requests::parse_transaction(bytes)
            .map(|parsed| split_transaction(&parsed))
            .err(),
        4 => requests::parse_filter(bytes, page::Kind::Transfers).err(),
        5 => requests::parse_description(ledger::LedgerId(1), bytes)
            .and_then(|update| update.fill_omitted(None))
            .err(),
        7 => requests::parse_transfer(bytes).err(),
        8 => {
            for line in String::from_utf8_lossy(bytes).lines() {
                events::fuzz(line);
                webhooks::fuzz(line);
            }
            None
        }
        _ => params::fuzz(bytes),
    }
    .inspect(|error| {
        let _ = error.to_string();
    });
}

fn split_transaction(parsed: &requests::ParsedTransaction) {
    let _ = ledger::split(&parsed.head, &parsed.postings, wire::derive_leg_id);
}
