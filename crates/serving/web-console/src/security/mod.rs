//! Security pages: users, keys, sessions, roles and policies.

mod keys;
mod policies;
mod roles;
mod users;

use crate::controls;
use crate::json::Json as _;
use crate::layout::NavItem;
use crate::params::{Params, url};
use crate::routing::{get, post};
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use axum::Router;
use axum::response::Response;
use maud::{Html, ToHtml, html};
use serde_json::Value;

const ROWS_PER_PAGE: usize = 100;

pub(crate) const NAVIGATION: &[NavItem] = &[
    NavItem {
        label: "security-users",
        href: users::PATH,
        operation: "listActors",
    },
    NavItem {
        label: "security-keys-and-sessions",
        href: keys::PATH,
        operation: "listKeys",
    },
    NavItem {
        label: "security-roles",
        href: roles::PATH,
        operation: "listActors",
    },
    NavItem {
        label: "security-policies",
        href: policies::PATH,
        operation: "getPolicies",
    },
];

pub(crate) fn routes() -> Router {
    Router::new()
        .route(users::PATH, get(users::list).merge(post(users::create)))
        .route("/console/users/{name}", get(users::show))
        .route("/console/users/{name}/roles", post(users::set_roles))
        .route("/console/users/{name}/disable", post(users::disable))
        .route("/console/users/{name}/enable", post(users::enable))
        .route("/console/users/{name}/invite", post(users::invite))
        .route(keys::PATH, get(keys::list).merge(post(keys::create)))
        .route(keys::REVOKE, post(keys::revoke))
        .route(roles::PATH, get(roles::list))
        .route(policies::PATH, get(policies::show).merge(post(policies::submit)))
}

/// Whether to offer a change of access. There is nothing to change until authentication is enabled.
fn may_change(v: &Visitor, operation: &str) -> bool {
    v.me["closed"] == true && v.can(operation)
}

pub(crate) fn how_to_enable(v: &Visitor) -> Html {
    html! {
        p { (t!(v, "security-how-to-enable")) }
        pre { "shanraq access init --key-file shanraq-data/keys\nshanraq access user invite admin" }
    }
}

/// The link that accepts an invitation. The secret is in the fragment, which browsers do not send.
pub(crate) fn invitation_link(issued: &Value) -> Html {
    html! { pre.secret data-prepend-origin { "/login#invitation=" (issued.text("key")) } }
}

/// A page that begins with how to enable authentication, while it is disabled.
fn page(v: &Visitor, title: &str, content: &Html) -> Response {
    let instructions = html! {
        p { strong { (t!(v, "security-disabled")) } }
        (how_to_enable(v))
    };
    v.page(
        title,
        html! { @if v.me["closed"] == false { (ui::notice(Tone::Warn, instructions)) } (content) },
    )
}

/// The only page that ever shows a new key or invitation.
fn secret_page(v: &Visitor, title: &str, usage: impl ToHtml, issued: &Value, back: &str) -> Response {
    let content = html! {
        section.card.narrow {
            (ui::notice(Tone::Warn, t!(v, "security-shown-once")))
            pre.secret { (issued.text("key")) }
            @if let Some(proposal) = issued["proposal"].as_str() {
                (ui::notice(Tone::Neutral, html! {
                    (controls::waiting(v, proposal))
                    p { (t!(v, "approval-secret-waits")) }
                    @if issued["partial"] == true { p { (t!(v, "approval-secret-is-partial")) } }
                }))
            }
            div.stack { (usage) }
            @if !issued["ends"].is_null() { p.muted { (t!(v, "security-expires")) ": " (v.time(issued.number("ends"))) } }
            p.actions { a.button href=(back) { (t!(v, "security-done")) } }
        }
    };
    v.page(title, content)
}

/// The items that the query's `parameter` selects, and the links to the other pages.
pub(crate) fn paginate<'a, T>(
    v: &Visitor,
    path: &str,
    parameter: &str,
    query: &Params,
    all: &'a [T],
) -> (&'a [T], Html) {
    let start = query.get(parameter).parse().unwrap_or(0_usize).min(all.len());
    let end = all.len().min(start + ROWS_PER_PAGE);
    let next = (end < all.len()).then(|| url(path, &[(parameter, &end.to_string())]));
    (
        &all[start..end],
        ui::pagination(v, (start > 0).then_some(path), next.as_deref()),
    )
}

/// The items of an array of strings.
pub(crate) fn strings<'a>(object: &'a Value, field: &str) -> Vec<&'a str> {
    object.list(field).iter().filter_map(Value::as_str).collect()
}

/// The warnings of a response, which the API words in English.
pub(crate) fn warnings(response: &Value) -> Html {
    html! {
        @for warning in strings(response, "warnings") { (ui::notice(Tone::Warn, html! { span lang="en" { (warning) } })) }
    }
}
