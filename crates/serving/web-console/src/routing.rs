//! Routes every page through one handler type, so that axum's adapters are compiled once instead of once per page.

use axum::extract::Request;
use axum::handler::Handler;
use axum::response::Response;
use axum::routing::{MethodFilter, MethodRouter, on};
use std::pin::Pin;
use std::sync::Arc;

type Page = Arc<dyn Fn(Request) -> Pin<Box<dyn Future<Output = Response> + Send>> + Send + Sync>;

pub(crate) fn get<T: 'static>(handler: impl Handler<T, ()>) -> MethodRouter {
    route(MethodFilter::GET, erase(handler))
}

pub(crate) fn post<T: 'static>(handler: impl Handler<T, ()>) -> MethodRouter {
    route(MethodFilter::POST, erase(handler))
}

fn erase<T: 'static>(handler: impl Handler<T, ()>) -> Page {
    Arc::new(move |request| Box::pin(handler.clone().call(request, ())))
}

fn route(method: MethodFilter, page: Page) -> MethodRouter {
    on(method, move |request: Request| page(request))
}
