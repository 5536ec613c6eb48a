//! The API reference, rendered from the OpenAPI specification. The specification's own text is in English.

mod schema;

use crate::json::Json as _;
use crate::layout::{NavItem, PageResult};
use crate::params::{Params, url};
use crate::problem::Problem;
use crate::routing::get;
use crate::ui;
use crate::visitor::Visitor;
use axum::Router;
use axum::http::StatusCode;
use maud::{Html, html};
use schema::{prose, resolve};
use serde_json::Value;

const PATH: &str = "/console/reference";

/// Each group's message key and path prefixes. An operation belongs to the first group that matches.
const GROUPS: [(&str, &[&str]); 7] = [
    ("reference-accounts", &["/v1/accounts"]),
    ("reference-transfers", &["/v1/transfers", "/v1/transactions"]),
    ("reference-ledgers", &["/v1/ledgers"]),
    ("reference-files", &["/v1/payment"]),
    (
        "reference-login",
        &["/v1/access/login", "/v1/access/me", "/login"],
    ),
    ("reference-access", &["/v1/access"]),
    ("reference-operations", &["/"]),
];

pub(crate) const NAVIGATION: &[NavItem] = &[NavItem {
    label: "reference",
    href: PATH,
    operation: "openapi",
}];

pub(crate) fn routes() -> Router {
    Router::new().route(PATH, get(show))
}

/// One operation of the specification.
pub(crate) struct Operation<'a> {
    method: &'a str,
    path: &'a str,
    object: &'a Value,
}

impl<'a> Operation<'a> {
    pub(crate) fn id(&self) -> &'a str {
        self.object.text("operationId")
    }

    pub(crate) fn permission(&self) -> &'a str {
        self.object.text("x-permission")
    }

    fn group(&self) -> Option<&'static str> {
        let matches = |prefixes: &[&str]| prefixes.iter().any(|prefix| self.path.starts_with(prefix));
        GROUPS
            .into_iter()
            .find(|(_, prefixes)| matches(prefixes))
            .map(|(key, _)| key)
    }

    fn method_badge(&self) -> Html {
        html! { span class={ "method " (self.method) } { (self.method.to_uppercase()) } }
    }
}

fn members(object: &Value) -> impl Iterator<Item = (&str, &Value)> {
    object
        .as_object()
        .into_iter()
        .flatten()
        .map(|(name, value)| (name.as_str(), value))
}

pub(crate) fn operations(specification: &Value) -> impl Iterator<Item = Operation<'_>> {
    members(&specification["paths"]).flat_map(|(path, methods)| {
        members(methods).map(move |(method, object)| Operation { method, path, object })
    })
}

async fn show(v: Visitor, query: Params) -> PageResult {
    let specification = v.get("/openapi.json").await?;
    let id = query.get("operation");
    if id.is_empty() {
        return Ok(v.page(&t!(v, "reference"), index(&v, &specification)));
    }
    let operation = operations(&specification).find(|operation| operation.id() == id);
    let operation = operation.ok_or_else(|| Problem::from_status(StatusCode::NOT_FOUND))?;
    Ok(v.page(id, details(&v, &specification, &operation)))
}

fn index(v: &Visitor, specification: &Value) -> Html {
    html! {
        section.card {
            p lang="en" { (prose(specification["info"].text("description"))) }
            p { (t!(v, "reference-authentication")) " " code { "Authorization: Bearer shq_…" } }
            p.actions { a.button href="/openapi.json" download { (t!(v, "reference-download")) } }
        }
        @for (key, _) in GROUPS {
            @let group: Vec<_> = operations(specification).filter(|it| it.group() == Some(key)).collect();
            @if !group.is_empty() {
                (ui::card(&t!(v, key), html! {
                    ul.endpoints lang="en" {
                        @for operation in group {
                            li {
                                a href=(url(PATH, &[("operation", operation.id())])) { (operation.method_badge()) code { (operation.path) } }
                                span { (prose(operation.object.text("summary"))) }
                            }
                        }
                    }
                }))
            }
        }
    }
}

fn details(v: &Visitor, specification: &Value, operation: &Operation<'_>) -> Html {
    let object = operation.object;
    let parameters = object.list("parameters");
    let (successes, errors): (Vec<_>, Vec<_>) =
        members(&object["responses"]).partition(|(status, _)| *status < "400");
    let statuses = |responses: &[(&str, &Value)]| {
        let mut rows: Vec<_> = responses
            .iter()
            .map(|(status, response)| {
                (
                    (*status).to_owned(),
                    prose(resolve(specification, response).text("description")),
                )
            })
            .collect();
        rows.sort_by(|left, right| left.0.cmp(&right.0));
        html! { div.statuses lang="en" { (ui::facts(&rows)) } }
    };
    let problem = &specification["components"]["schemas"]["Problem"];
    html! {
        section.card {
            p.endpoint { (operation.method_badge()) code { (operation.path) } }
            p lang="en" { (prose(object.text("summary"))) }
            p.muted {
                @match operation.permission() {
                    "nothing" => { (t!(v, "reference-no-permission")) }
                    permission => { (t!(v, "reference-permission")) " " code { (permission) } }
                }
            }
        }
        @if !parameters.is_empty() { (ui::card(&t!(v, "reference-parameters"), schema::parameters(v, specification, parameters))) }
        @if !object["requestBody"].is_null() {
            (ui::card(&t!(v, "reference-request"), schema::body(v, specification, &object["requestBody"])))
        }
        (ui::card(&t!(v, "reference-response"), html! {
            (statuses(&successes))
            @if let Some((_, response)) = successes.first() { (schema::body(v, specification, response)) }
        }))
        @if !errors.is_empty() {
            (ui::card(&t!(v, "reference-errors"), html! {
                (statuses(&errors))
                details { summary { (t!(v, "reference-problem")) } (schema::fields(v, specification, problem, 0)) }
            }))
        }
    }
}
