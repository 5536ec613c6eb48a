//! The Money pages: accounts, transfers, the forms that move money, the schedule and the trial balance.

mod accounts;
pub(crate) mod directory;

use crate::layout::NavItem;
use axum::Router;
use axum::routing::get;

pub(crate) const NAVIGATION: &[NavItem] = &[NavItem {
    label: "accounts",
    href: "/console/accounts",
    operation: "queryAccounts",
}];

pub(crate) fn routes() -> Router {
    Router::new().route("/console/accounts", get(accounts::list).post(accounts::search))
}
