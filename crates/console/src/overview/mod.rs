//! The overview, which is the console's first page.

use crate::layout::NavItem;
use axum::Router;

pub(crate) const NAVIGATION: &[NavItem] = &[];

pub(crate) fn routes() -> Router {
    let accounts = axum::response::Redirect::to("/console/accounts");
    Router::new().route("/console/", axum::routing::get(accounts))
}
