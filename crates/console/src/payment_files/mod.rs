//! Payment files: upload, plan and results.

use crate::layout::NavItem;
use axum::Router;

pub(crate) const NAVIGATION: &[NavItem] = &[];

pub(crate) fn routes() -> Router {
    Router::new()
}
