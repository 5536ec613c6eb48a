//! A transfer's proof: its card on the transfer's page, and its download.

use super::audit;
use crate::layout::PageResult;
use crate::money::parse_id;
use crate::params::url;
use crate::ui;
use crate::visitor::Visitor;
use axum::extract::Path;
use axum::http::header;
use axum::response::IntoResponse as _;
use maud::{Html, html};

fn file_name(id: u128) -> String {
    format!("transfer-{id}.tlog-proof")
}

/// The card, or nothing for a visitor who may not get proofs.
pub(crate) async fn card(v: &Visitor, id: u128) -> Html {
    if !v.can("proveTransfer") {
        return html! {};
    }
    let is_off = v
        .get(audit::STATUS)
        .await
        .is_ok_and(|status| status["enabled"] == false);
    let body = html! {
        @if is_off {
            p.muted { (t!(v, "problem-API-0063")) }
        } @else {
            p { (t!(v, "proof-hint")) }
            pre { "shanraq-verify " (file_name(id)) " --key log.key" }
            p.actions {
                a.button href={ "/console/transfers/" (id) "/proof" } { (t!(v, "proof-download")) }
                @if v.can("searchAudit") {
                    a.button href=(url(audit::PATH, &[("transfer", &id.to_string())])) { (t!(v, "audit-records")) }
                }
            }
        }
    };
    ui::card(&t!(v, "proof"), body)
}

pub(super) async fn download(v: Visitor, Path(id): Path<String>) -> PageResult {
    let id = parse_id(&id)?;
    let proof = v.download(&format!("/v1/transfers/{id}/proof")).await?;
    let headers = [
        (header::CONTENT_TYPE, "text/plain; charset=utf-8".to_owned()),
        (
            header::CONTENT_DISPOSITION,
            format!("attachment; filename=\"{}\"", file_name(id)),
        ),
    ];
    Ok((headers, proof.into_body()).into_response())
}
