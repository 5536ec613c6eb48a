//! The first page, with the list of receipts, and the page of one receipt.

use super::{MAPPING_PATH, PATH, tables, upload};
use crate::layout::PageResult;
use crate::params::{Params, encode, url};
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use api_types::payment_files::{FilePayment, ReceiptList, ReceiptPage, ReceiptStatus, ReceiptSummary};
use axum::extract::Path;
use maud::{Html, html};

const PAGE_SIZE: &str = "50";

pub(super) async fn list(v: Visitor, params: Params) -> PageResult {
    index(&v, &params, html! {}).await
}

/// The upload form and the receipts, below a notice.
pub(super) async fn index(v: &Visitor, params: &Params, notice: Html) -> PageResult {
    let page: ReceiptList = v
        .get_as(&url(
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
        @if page.receipts.is_empty() {
            (ui::empty(&t!(v, "files-empty"), html! { p.muted { (t!(v, "files-empty-hint")) } }))
        } @else {
            (table(v, &page.receipts))
        }
        (page_links(v, PATH, params, page.next_page.as_deref()))
    };
    let content = html! {
        (notice)
        @if v.can("uploadPaymentFile") { (ui::card_with(&t!(v, "files-upload"), mapping_link, form)) }
        (ui::card(&t!(v, "files-receipts"), receipts))
    };
    Ok(v.page(&t!(v, "files"), content))
}

fn page_links(v: &Visitor, path: &str, params: &Params, next_page: Option<&str>) -> Html {
    let link = |token: &str| url(path, &[("refused", params.get("refused")), ("page", token)]);
    let first = (!params.get("page").is_empty()).then(|| link(""));
    ui::pagination(v, first.as_deref(), next_page.map(link).as_deref())
}

fn status_tone(receipt: &ReceiptSummary) -> Tone {
    match receipt.status {
        ReceiptStatus::Complete if receipt.counts.refused == 0 => Tone::Good,
        ReceiptStatus::Complete | ReceiptStatus::Running => Tone::Neutral,
        ReceiptStatus::Failed | ReceiptStatus::Interrupted => Tone::Bad,
    }
}

fn format_name(receipt: &ReceiptSummary) -> &str {
    match receipt.format.as_str() {
        "csv" => "CSV",
        other => other,
    }
}

fn table(v: &Visitor, receipts: &[ReceiptSummary]) -> Html {
    let head = html! {
        th { (t!(v, "files-started")) }
        th.secondary { (t!(v, "files-uploader")) }
        th.secondary { (t!(v, "files-format")) }
        th { (t!(v, "files-outcome")) }
    };
    let rows = html! {
        @for receipt in receipts {
            tr {
                td { a href={ (PATH) "/" (receipt.id) } { (v.time(receipt.started)) } }
                td.secondary { bdi { (receipt.uploader.as_deref().unwrap_or("—")) } }
                td.secondary { (format_name(receipt)) }
                td {
                    @match receipt.status {
                        ReceiptStatus::Complete => { (tables::counts(v, &receipt.counts, false)) }
                        status => { (ui::badge(status_tone(receipt), &t!(v, &format!("files-status-{}", status.name())))) }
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
    let page: ReceiptPage = v.get_as(&url(&format!("/v1/payment-files/{id}"), &query)).await?;
    let (path, receipt) = (format!("{PATH}/{id}"), page.receipt.as_ref());
    let has_refused = receipt.is_some_and(|it| it.counts.refused > 0);
    let payments: Vec<&FilePayment> = page.payments.iter().collect();
    let filter = html! {
        @if refused == "true" {
            a href=(path) { (t!(v, "files-show-all")) }
        } @else if has_refused {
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
        @if has_refused { p.muted { (t!(v, "files-refused-by-line")) } }
        (tables::payments(&v, &title, &payments, false))
        (page_links(&v, &path, &params, page.next_page.as_deref()))
    };
    let content = html! {
        @if let Some(receipt) = receipt { (summary(&v, receipt)) } @else { (ui::notice(Tone::Neutral, t!(v, "files-partly-hidden"))) }
        @if !payments.is_empty() { (ui::card_with(&title, filter, list)) }
    };
    Ok(v.page(&t!(v, "files-receipt"), content))
}

fn summary(v: &Visitor, receipt: &ReceiptSummary) -> Html {
    let facts = [
        (t!(v, "files-outcome"), tables::counts(v, &receipt.counts, false)),
        (
            t!(v, "files-payments"),
            html! { (v.count(receipt.payment_count)) },
        ),
        (t!(v, "files-started"), v.time(receipt.started)),
        (
            t!(v, "files-uploader"),
            html! { @if let Some(name) = receipt.uploader.as_deref() { bdi { (name) } } },
        ),
        (t!(v, "files-format"), html! { (format_name(receipt)) }),
        ("SHA-256".to_owned(), html! { span.id { (receipt.sha256) } }),
    ];
    html! {
        (ui::notice(status_tone(receipt), t!(v, &format!("files-explain-{}", receipt.status.name()))))
        (ui::card_with(&t!(v, "files-summary"), html! { span.id.muted { (receipt.id) } }, ui::facts(&facts)))
    }
}
