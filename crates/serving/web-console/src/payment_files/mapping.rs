//! The page on which the mapping is read and replaced.

use super::{MAPPING_PATH, PATH};
use crate::layout::{PageResult, redirect};
use crate::params::Params;
use crate::ui::{self, Field, Tone};
use crate::visitor::Visitor;
use api_types::payment_files::{PaymentMapping, SetPaymentMapping};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use maud::{Html, html};

const API_PATH: &str = "/v1/payment-mapping";

pub(super) async fn show(v: Visitor, params: Params) -> PageResult {
    let stored = match v.get_as::<PaymentMapping>(API_PATH).await {
        Err(problem) if problem.is_not_found() => String::new(),
        stored => stored?.mapping,
    };
    let notice = html! { @if params.get("saved") == "true" { (ui::notice(Tone::Good, t!(v, "files-mapping-saved"))) } };
    Ok(page(&v, &stored, notice))
}

pub(super) async fn save(v: Visitor, form: Params) -> PageResult {
    // Browsers send line breaks as CRLF.
    let text = form.get("mapping").replace("\r\n", "\n") + "\n";
    match v
        .put(
            API_PATH,
            &SetPaymentMapping {
                mapping: text.clone(),
            },
        )
        .await
    {
        Ok(_) => Ok(redirect(&format!("{MAPPING_PATH}?saved=true"))),
        Err(problem) if problem.status == StatusCode::UNAUTHORIZED => Err(problem),
        Err(problem) => {
            Ok((problem.status, page(&v, &text, ui::problem_notice(&v, &problem))).into_response())
        }
    }
}

fn page(v: &Visitor, text: &str, notice: Html) -> Response {
    let back = html! { a.button href=(PATH) { (t!(v, "files-back")) } };
    let content = html! {
        (notice)
        section.card.stack.file-mapping {
            p.muted { (t!(v, "files-mapping-hint")) }
            @if v.can("setPaymentMapping") {
                (ui::form(v, MAPPING_PATH, html! {
                    (Field::new("mapping", t!(v, "files-mapping-text"), text).lines(24).required())
                    p.actions { button.primary { (t!(v, "files-mapping-save")) } (back) }
                }))
            } @else {
                @if text.is_empty() { (ui::empty(&t!(v, "problem-API-0041"), html! {})) } @else { pre tabindex="0" { (text) } }
                p.actions { (back) }
            }
        }
    };
    v.page(&t!(v, "files-mapping"), content)
}
