//! Security pages: users, keys, sessions, roles and policies.

use crate::layout::NavItem;
use axum::Router;

pub(crate) const NAVIGATION: &[NavItem] = &[];

pub(crate) fn routes() -> Router {
    Router::new()
}
