//! The API reference, rendered from the OpenAPI specification.

use crate::layout::NavItem;
use axum::Router;

pub(crate) const NAVIGATION: &[NavItem] = &[];

pub(crate) fn routes() -> Router {
    Router::new()
}
