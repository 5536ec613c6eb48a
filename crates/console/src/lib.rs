//! The web console: server-rendered pages that call the REST API in process, as their visitor.

use axum::Router;
use axum::extract::Request;
use axum::response::{Redirect, Response};
use axum::routing::get;
use std::convert::Infallible;
use tower::util::BoxCloneSyncService;

/// The REST API as the visitor. The node adds it to the extensions of every request for a page.
pub type LocalApi = BoxCloneSyncService<Request, Response, Infallible>;

/// The console's routes.
pub fn router() -> Router {
    Router::new().route("/", get(Redirect::to("/console/")))
}
