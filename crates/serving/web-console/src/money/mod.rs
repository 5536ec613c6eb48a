//! The Money pages: accounts, transfers, the forms that move money, the schedule and the trial balance.

mod account;
mod accounts;
mod chain;
mod customer;
pub(crate) mod directory;
mod forms;
mod label;
mod payment_export;
mod payment_search;
pub(crate) mod readable;
mod reference_search;
pub(crate) mod resolver;
mod schedule;
mod transfer;
pub(crate) mod transfers;
pub(crate) mod trial_balance;

use crate::layout::NavItem;
use crate::params::Params;
use crate::problem::Problem;
use crate::routing::{get, post};
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use axum::Router;
use axum::http::StatusCode;
use maud::{Html, html};

pub(crate) const NAVIGATION: &[NavItem] = &[
    NavItem {
        label: "accounts",
        href: "/console/accounts",
        operation: "queryAccounts",
    },
    NavItem {
        label: "transfers",
        href: "/console/transfers",
        operation: "queryTransfers",
    },
    NavItem {
        label: "schedule",
        href: "/console/schedule",
        operation: "scheduledTransfers",
    },
    NavItem {
        label: "menu-reports",
        href: "/console/reports",
        operation: "getFinancialReport",
    },
    NavItem {
        label: "journal",
        href: "/console/journal",
        operation: "createTransaction",
    },
    NavItem {
        label: "trial-balance",
        href: "/console/trial-balance",
        operation: "trialBalance",
    },
];

pub(crate) fn routes() -> Router {
    Router::new()
        .route(
            "/console/accounts",
            get(accounts::list).merge(post(accounts::search)),
        )
        .route("/console/accounts/{id}", get(account::show))
        .route("/console/accounts/{id}/statement", get(account::statement))
        .route("/console/accounts/{id}/customer", get(customer::show))
        .route(
            "/console/accounts/{id}/label",
            get(label::edit).merge(post(label::save)),
        )
        .route(
            "/console/transfers",
            get(transfers::list).merge(post(payment_search::search)),
        )
        .route("/console/transfers/{id}", get(transfer::show))
        .route("/console/transactions/{id}", get(transfer::show_transaction))
        .route("/console/schedule", get(schedule::list))
        .route("/console/trial-balance", get(trial_balance::show))
        .merge(forms::routes())
}

/// Parses an id from a URL or a form, so that no other text reaches the path of an API call.
pub(crate) fn parse_id(text: &str) -> Result<u128, Problem> {
    text.parse()
        .map_err(|_| Problem::from_status(StatusCode::NOT_FOUND))
}

/// The confirmation on the page that a form leads to.
fn done_notice(v: &Visitor, params: &Params) -> Html {
    let message = v
        .language
        .lookup(&format!("money-done-{}", params.get("done")), None);
    html! { @if let Some(message) = message { (ui::notice(Tone::Good, message)) } }
}
