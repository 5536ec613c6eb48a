//! The first page, with the list of receipts, and the page of one receipt.

use super::{MAPPING_PATH, PATH, tables, upload};
use crate::json::Json as _;
use crate::layout::PageResult;
use crate::params::{Params, encode, url};
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use axum::extract::Path;
use maud::{Markup, html};
use serde_json::Value;

const PAGE_SIZE: &str = "50";

pub(super) async fn list(v: Visitor, params: Params) -> PageResult {
    index(&v, &params, html! {}).await
}

/// The upload form and the receipts, below a notice.
pub(super) async fn index(v: &Visitor, params: &Params, notice: Markup) -> PageResult {
    let page = v
        .get(&url(
            "/v1/payment-files",
            &[("limit", PAGE_SIZE), ("page", params.get("page"))],
        ))
        .await?;
    let mapping = v.get("/v1/payment-mapping").await.map(drop);
    let form = match &mapping {
        Err(problem) if problem.is_not_found() => ui::empty(
            &t!(v, "problem-API-0041"),
            html! {
                p.muted { (t!(v, "files-mapping-hint")) }
                @if v.can("setPaymentMapping") { p { a.button.primary href=(MAPPING_PATH) { (t!(v, "files-mapping-create")) } } }
            },
        ),
        _ => upload::form(v),
    };
    let mapping_link = html! { @if mapping.is_ok() { a href=(MAPPING_PATH) { (t!(v, "files-mapping")) } } };
    let receipts = html! {
        @if page.list("receipts").is_empty() {
            (ui::empty(&t!(v, "files-empty"), html! { p.muted { (t!(v, "files-empty-hint")) } }))
        } @else {
            (table(v, page.list("receipts")))
        }
        (page_links(v, PATH, params, &page))
    };
    let content = html! {
        (notice)
        @if v.can("uploadPaymentFile") { (ui::card_with(&t!(v, "files-upload"), mapping_link, form)) }
        (ui::card(&t!(v, "files-receipts"), receipts))
    };
    Ok(v.page(&t!(v, "files"), content))
}

fn page_links(v: &Visitor, path: &str, params: &Params, page: &Value) -> Markup {
    let link = |token: &str| url(path, &[("refused", params.get("refused")), ("page", token)]);
    let first = (!params.get("page").is_empty()).then(|| link(""));
    ui::pagination(
        v,
        first.as_deref(),
        page["next_page"].as_str().map(link).as_deref(),
    )
}

fn status_tone(receipt: &Value) -> Tone {
    match receipt.text("status") {
        "complete" if receipt["counts"].number("refused") == 0 => Tone::Good,
        "complete" | "running" => Tone::Neutral,
        _ => Tone::Bad,
    }
}

fn format_name(receipt: &Value) -> &str {
    match receipt.text("format") {
        "csv" => "CSV",
        other => other,
    }
}

fn table(v: &Visitor, receipts: &[Value]) -> Markup {
    let head = html! {
        th { (t!(v, "files-started")) }
        th.secondary { (t!(v, "files-uploader")) }
        th.secondary { (t!(v, "files-format")) }
        th { (t!(v, "files-outcome")) }
    };
    let rows = html! {
        @for receipt in receipts {
            tr {
                td { a href={ (PATH) "/" (receipt.text("id")) } { (v.time(receipt.number("started"))) } }
                td.secondary { bdi { (receipt["uploader"].as_str().unwrap_or("—")) } }
                td.secondary { (format_name(receipt)) }
                td {
                    @match receipt.text("status") {
                        "complete" => { (tables::counts(v, &receipt["counts"], false)) }
                        status => { (ui::badge(status_tone(receipt), &t!(v, &format!("files-status-{status}")))) }
                    }
                }
            }
        }
    };
    ui::table(&t!(v, "files-receipts"), head, rows)
}

pub(super) async fn show(v: Visitor, Path(id): Path<String>, params: Params) -> PageResult {
    let (id, refused) = (encode(&id), params.get("refused"));
    let query = [
        ("limit", PAGE_SIZE),
        ("page", params.get("page")),
        ("refused", refused),
    ];
    let page = v.get(&url(&format!("/v1/payment-files/{id}"), &query)).await?;
    let (path, receipt) = (format!("{PATH}/{id}"), &page["receipt"]);
    let payments: Vec<&Value> = page.list("payments").iter().collect();
    let filter = html! {
        @if refused == "true" {
            a href=(path) { (t!(v, "files-show-all")) }
        } @else if receipt["counts"].number("refused") > 0 {
            a href={ (path) "?refused=true" } { (t!(v, "files-show-refused")) }
        }
    };
    let title = t!(
        v,
        if refused == "true" {
            "files-refused"
        } else {
            "files-payments"
        }
    );
    let list = html! {
        @if receipt["counts"].number("refused") > 0 { p.muted { (t!(v, "files-refused-by-line")) } }
        (tables::payments(&v, &title, &payments, false))
        (page_links(&v, &path, &params, &page))
    };
    let content = html! {
        @if receipt.is_null() { (ui::notice(Tone::Neutral, t!(v, "files-partly-hidden"))) } @else { (summary(&v, receipt)) }
        @if !payments.is_empty() { (ui::card_with(&title, filter, list)) }
    };
    Ok(v.page(&t!(v, "files-receipt"), content))
}

fn summary(v: &Visitor, receipt: &Value) -> Markup {
    let facts = [
        (
            t!(v, "files-outcome"),
            tables::counts(v, &receipt["counts"], false),
        ),
        (
            t!(v, "files-payments"),
            html! { (v.count(receipt.number("payment_count"))) },
        ),
        (t!(v, "files-started"), v.time(receipt.number("started"))),
        (
            t!(v, "files-uploader"),
            html! { @if let Some(name) = receipt["uploader"].as_str() { bdi { (name) } } },
        ),
        (t!(v, "files-format"), html! { (format_name(receipt)) }),
        (
            "SHA-256".to_owned(),
            html! { span.id { (receipt.text("sha256")) } },
        ),
    ];
    html! {
        (ui::notice(status_tone(receipt), t!(v, &format!("files-explain-{}", receipt.text("status")))))
        (ui::card_with(&t!(v, "files-summary"), html! { span.id.muted { (receipt.text("id")) } }, ui::facts(&facts)))
    }
}
