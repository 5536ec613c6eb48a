//! The pages of the bank's controls: two-person approval, cases, the audit trail, the data keys and the controls report.

mod audit;
mod cases;
mod data_keys;
mod diff;
mod inbox;
pub(crate) mod proof;
mod proposal;
mod report;

use crate::layout::NavItem;
use crate::routing::{get, post};
use crate::visitor::Visitor;
use axum::Router;
use maud::{Html, html};

pub(crate) const NAVIGATION: &[NavItem] = &[
    NavItem {
        label: "approvals",
        href: inbox::PATH,
        operation: "listProposals",
    },
    NavItem {
        label: "cases",
        href: cases::PATH,
        operation: "listCases",
    },
    NavItem {
        label: "audit",
        href: audit::PATH,
        operation: "searchAudit",
    },
    NavItem {
        label: "data-keys",
        href: data_keys::PATH,
        operation: "getDataKeys",
    },
    NavItem {
        label: "controls-report",
        href: report::PATH,
        operation: "getControlsReport",
    },
];

pub(crate) fn routes() -> Router {
    Router::new()
        .route(inbox::PATH, get(inbox::list))
        .route("/console/approvals/{id}", get(proposal::show))
        .route("/console/approvals/{id}/approve", post(proposal::approve))
        .route("/console/approvals/{id}/reject", post(proposal::reject))
        .route(cases::PATH, get(cases::list))
        .route("/console/cases/{id}/close", post(cases::close))
        .route(audit::PATH, get(audit::search))
        .route("/console/transfers/{id}/proof", get(proof::download))
        .route(data_keys::PATH, get(data_keys::list))
        .route(report::PATH, get(report::show))
}

/// Says that a request has become a proposal, and links to it.
pub(crate) fn waiting(v: &Visitor, id: &str) -> Html {
    html! {
        p { strong { (t!(v, "approval-waiting", id = id)) } }
        p { a href=(proposal::path_of(id)) { (t!(v, "approval-open")) } }
    }
}

/// The translation of one of the API's names, or the name itself if a newer writer has added it.
pub(crate) fn label(v: &Visitor, prefix: &str, name: &str) -> String {
    let message = v.language.lookup(&format!("{prefix}-{name}"), None);
    message.unwrap_or_else(|| name.to_owned())
}
