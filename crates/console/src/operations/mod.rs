//! Operations pages: the cluster, backups, alerts, logs and settings.

use crate::layout::NavItem;
use axum::Router;

pub(crate) const NAVIGATION: &[NavItem] = &[];

pub(crate) fn routes() -> Router {
    Router::new()
}
