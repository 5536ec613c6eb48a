//! The web console: server-rendered pages that call the REST API in process, as their visitor.
//!
//! Each area is a module with `routes()` and `NAVIGATION`, a Fluent file per language in `locales/`, and a
//! style sheet in `assets/`. A handler takes a [`visitor::Visitor`] and returns a [`layout::PageResult`]:
//!
//! ```text
//! async fn show(v: Visitor) -> PageResult {
//!     let list: LedgerList = v.get_as("/v1/ledgers").await?; // `?` shows the failed or forbidden page.
//!     let body = html! { @for ledger in &list.ledgers { p { (ledger.name) } } };
//!     Ok(v.page(&t!(v, "overview-ledgers"), body))
//! }
//! ```
//!
//! A `GET` page must change nothing, and no page may contain an inline style or script.
//!
//! # File map
//!
//! - Accounts and transfers: `money/`. Uploads: `payment_files/`. Financial reports: `reports/`.
//! - Screening, limits, reconciliation, periods and privacy: `compliance/`.
//! - Approvals and audit: `controls/`. Users, keys and policies: `security/`.
//! - Cluster, alerts, incidents and backups: `operations/`. First steps: `setup/`.
//! - The menu: `menu.rs`. The frame and the content security policy: `layout.rs`.
//! - Languages: `i18n.rs`. Formats: `amount.rs`, `dates.rs`. Explanations of errors: `problem.rs`.

#[macro_use]
mod i18n;

mod amount;
mod assets;
mod compliance;
mod controls;
mod dates;
mod json;
mod layout;
mod menu;
mod money;
mod multipart;
mod operations;
mod overview;
mod params;
mod payment_files;
mod problem;
mod reference;
mod reports;
mod resume;
mod routing;
mod security;
mod session;
mod setup;
mod ui;
mod visitor;
mod webhooks;

use crate::routing::get;
use axum::Router;
use axum::extract::Request;
use axum::http::StatusCode;
use axum::middleware::from_fn;
use axum::response::{Redirect, Response};
use std::convert::Infallible;
use tower::util::BoxCloneSyncService;

/// The REST API as the visitor. The node adds it to the extensions of every request for a page.
pub type LocalApi = BoxCloneSyncService<Request, Response, Infallible>;

/// The console's routes.
pub fn router() -> Router {
    let not_found = problem::Problem::from_status(StatusCode::NOT_FOUND);
    Router::new()
        .merge(overview::routes())
        .merge(money::routes())
        .merge(reports::routes())
        .merge(payment_files::routes())
        .merge(security::routes())
        .merge(controls::routes())
        .merge(compliance::routes())
        .merge(operations::routes())
        .merge(webhooks::routes())
        .merge(reference::routes())
        .merge(session::routes())
        .merge(setup::routes())
        .route("/console/{*unknown}", get(not_found))
        .route_layer(from_fn(visitor::identify))
        .merge(assets::routes())
        .route("/", get(Redirect::to(layout::HOME)))
        .route("/console", get(Redirect::to(layout::HOME)))
}
