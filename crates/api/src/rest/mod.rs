//! REST with JSON. Owns: paths, headers and parameters; bodies are read in `requests` and written in `views`.

pub(crate) mod access;
mod body;
pub(crate) mod handlers;
pub(crate) mod login;
pub(crate) mod openapi;
mod page;
mod params;
pub(crate) mod requests;
pub(crate) mod schedule;
mod time;
mod views;

pub(crate) use page::{
    Kind as PageKind, scheduled as scheduled_after, scheduled_token as scheduled_page_token,
    token as page_token,
};
pub(crate) use params::idempotency_key;
pub(crate) use time::nanoseconds;

use crate::edge::Edge;
use crate::error::ApiError;
use crate::operation::OPERATIONS;
use crate::placement::is_grpc;
use axum::Router;
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Response};

/// All paths.
pub(crate) fn router(edge: Edge) -> Router {
    let rows = OPERATIONS.iter().filter_map(|row| row.rest.as_ref());
    rows.fold(Router::new(), |router, rest| {
        router.route(rest.path, rest.route())
    })
    .method_not_allowed_fallback(|| async { ApiError::MethodNotAllowed })
    .fallback(no_such_path)
    .with_state(edge)
}

/// A gRPC client that asks for an unknown service expects a gRPC answer.
async fn no_such_path(headers: HeaderMap) -> Response {
    if is_grpc(&headers) {
        return tonic::Status::unimplemented("there is no such service").into_http();
    }
    ApiError::NoSuchPath.into_response()
}

/// The item that a page token continues after.
pub(crate) fn page_from(token: &str, kind: PageKind) -> Result<auth::PageToken, &'static str> {
    page::parse(token, kind).ok_or(page::BAD_PAGE)
}

/// Reads a body as the routes do, for a fuzzer: `kind` chooses the route, any number is allowed.
/// Whatever the bytes are, it returns.
pub(crate) fn fuzz(kind: u8, bytes: &[u8]) {
    let _: Option<ApiError> = match kind % 7 {
        0 => requests::accounts(bytes).err(),
        1 => requests::transfers(bytes).err(),
        2 => requests::lookup(bytes).err(),
        3 => requests::transaction(bytes).map(|read| split(&read)).err(),
        4 => requests::query(bytes, page::Kind::Transfers).err(),
        5 => requests::description(ledger::LedgerId(1), bytes)
            .and_then(|asked| asked.complete(None))
            .err(),
        _ => params::fuzz(bytes),
    }
    .inspect(|error| {
        let _ = error.to_string();
    });
}

fn split(read: &requests::Transaction) {
    let _ = ledger::split(&read.head, &read.postings, wire::derive_leg_id);
}
