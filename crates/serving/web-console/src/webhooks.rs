//! Webhooks and their delivery logs.

use crate::json::Json as _;
use crate::layout::{NavItem, PageResult};
use crate::params::encode;
use crate::routing::{get, post};
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use axum::Router;
use axum::extract::Path;
use axum::response::{IntoResponse, Redirect};
use maud::{Html, html};
use serde_json::Value;

const PATH: &str = "/console/webhooks";

pub(crate) const NAVIGATION: &[NavItem] = &[NavItem {
    label: "webhooks",
    href: PATH,
    operation: "listWebhooks",
}];

pub(crate) fn routes() -> Router {
    Router::new()
        .route(PATH, get(list))
        .route("/console/webhooks/{id}", get(show).merge(post(send_test)))
}

fn state_badge(v: &Visitor, webhook: &Value) -> Html {
    let (tone, label) = match webhook.text("state") {
        "active" => (Tone::Good, "webhooks-active"),
        "disabled" => (Tone::Bad, "webhooks-disabled"),
        _ => (Tone::Bad, "webhooks-failing"),
    };
    ui::badge(tone, &t!(v, label))
}

async fn list(v: Visitor) -> PageResult {
    let (list, title) = (v.get("/v1/webhooks").await?, t!(v, "webhooks"));
    let head = html! {
        th { (t!(v, "webhooks-url")) }
        th { (t!(v, "webhooks-owner")) }
        th { (t!(v, "webhooks-state")) }
    };
    let rows = html! {
        @for webhook in list.list("webhooks") {
            tr {
                td { a href={ (PATH) "/" (webhook.text("id")) } { (webhook.text("url")) } }
                td { (webhook.text("owner")) }
                td { (state_badge(&v, webhook)) }
            }
        }
    };
    let body = match list.list("webhooks") {
        [] => ui::empty(
            &t!(v, "webhooks-none"),
            html! { code { "shanraq webhook add URL" } },
        ),
        _ => ui::table(&title, head, rows),
    };
    Ok(v.page(&title, ui::card(&t!(v, "webhooks-endpoints"), body)))
}

async fn show(v: Visitor, Path(id): Path<String>) -> PageResult {
    let webhook = v.get(&format!("/v1/webhooks/{}", encode(&id))).await?;
    let types: Vec<&str> = webhook.list("types").iter().filter_map(Value::as_str).collect();
    let facts = ui::facts(&[
        (t!(v, "webhooks-url"), html! { (webhook.text("url")) }),
        (t!(v, "webhooks-owner"), html! { (webhook.text("owner")) }),
        (t!(v, "webhooks-types"), html! { (types.join(", ")) }),
        (t!(v, "webhooks-state"), state_badge(&v, &webhook)),
        (t!(v, "webhooks-problem"), html! { (webhook.text("problem")) }),
    ]);
    let test_form = html! {
        @if v.can("testWebhook") {
            (ui::form(&v, &format!("{PATH}/{}", webhook.text("id")), html! { button { (t!(v, "webhooks-test")) } }))
        }
    };
    let body = html! {
        (ui::card(&t!(v, "webhooks-endpoint"), html! { (facts) (test_form) }))
        div id="deliveries" data-poll { (delivery_log(&v, webhook.list("deliveries"))) }
    };
    Ok(v.page(&t!(v, "webhooks-title", id = webhook.text("id")), body))
}

fn delivery_log(v: &Visitor, attempts: &[Value]) -> Html {
    let title = t!(v, "webhooks-log");
    let head = html! {
        th { (t!(v, "webhooks-time")) }
        th { (t!(v, "webhooks-event")) }
        th.number { (t!(v, "webhooks-duration")) }
        th { (t!(v, "webhooks-result")) }
    };
    let rows = html! {
        @for attempt in attempts {
            tr {
                td { (v.precise_time(attempt.number("started"))) }
                td { (attempt.text("type")) br; span.muted { (attempt.text("message_id")) } }
                td.number { (v.count(attempt.number("duration_ms"))) }
                td {
                    @match attempt.text("error") {
                        "" => (ui::badge(Tone::Good, &t!(v, "webhooks-delivered"))),
                        error => { (ui::badge(Tone::Bad, &t!(v, "webhooks-failed"))) " " (error) },
                    }
                }
            }
        }
    };
    let content = html! {
        @if !attempts.is_empty() { (ui::table(&title, head, rows)) }
        p.muted { (t!(v, "webhooks-log-hint")) }
    };
    ui::card(&title, content)
}

/// The outcome appears at the top of the delivery log.
async fn send_test(v: Visitor, Path(id): Path<String>) -> PageResult {
    let id = encode(&id);
    v.post(&format!("/v1/webhooks/{id}/test"), &Value::Null).await?;
    Ok(Redirect::to(&format!("{PATH}/{id}")).into_response())
}
