//! REST: how an operation is declared, parsed and answered, and the operations that move or show money.
//!
//! On the batch path, `requests` parses the JSON bodies by hand. Other bodies are types that derive their parser and their schema.

mod account_numbers;
mod account_openings;
mod accounts;
mod batches;
pub mod body;
mod customers;
pub mod deserializer;
mod details;
pub mod endpoint;
mod events;
mod holds;
pub mod input;
mod items;
pub mod params;
mod payments;
pub mod reply;
pub mod requests;
mod schedule;
mod transactions;
mod transfers;

use crate::error::{ApiError, is_grpc};
use crate::service::state::ApiState;
use axum::Router;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, Method};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodFilter, on};
use endpoint::Endpoint;

pub(crate) fn endpoints() -> Vec<Endpoint> {
    [
        batches::endpoints(),
        transfers::endpoints(),
        transactions::endpoints(),
        holds::endpoints(),
        accounts::endpoints(),
        account_numbers::endpoints(),
        customers::endpoints(),
        payments::endpoints(),
        schedule::endpoints(),
        events::endpoints(),
    ]
    .into_iter()
    .flatten()
    .collect()
}

pub(crate) fn router(endpoints: &'static [Endpoint], state: ApiState) -> Router {
    let mut router = Router::new();
    for endpoint in endpoints {
        let binding = endpoint.binding();
        let method: Method = binding.method.parse().expect("the table has valid methods");
        let method = MethodFilter::try_from(method).expect("the table has standard methods");
        let serve = move |State(state): State<ApiState>, request: Request| endpoint.serve(state, request);
        router = router.route(binding.path, on(method, serve));
    }
    router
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
