//! The status of the data keys.

use super::label;
use crate::json::Json as _;
use crate::layout::PageResult;
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use maud::html;

pub(super) const PATH: &str = "/console/data-keys";

pub(super) async fn list(v: Visitor) -> PageResult {
    let status = v.get("/v1/data-keys").await?;
    let title = t!(v, "data-keys");
    let head = html! {
        th { (t!(v, "money-id")) } th { (t!(v, "security-state")) } th { (t!(v, "data-key-fingerprint")) }
    };
    let rows = html! {
        @for key in status.list("keys") {
            @let tone = if key["state"] == "current" { Tone::Good } else { Tone::Neutral };
            tr {
                td { (key.number("id")) }
                td { (ui::badge(tone, &label(&v, "data-key", key.text("state")))) }
                td { span.id { (key.text("fingerprint")) } }
            }
        }
    };
    let content = html! {
        @if let Some(problem) = status["problem"].as_str() {
            (ui::notice(Tone::Bad, html! { p { strong { (t!(v, "data-keys-problem")) } } p lang="en" { (problem) } }))
        }
        section.card.narrow {
            @if ui::is_empty(&rows) {
                (ui::empty(&t!(v, "data-keys-none"), html! {}))
            } @else {
                (ui::facts(&[(t!(v, "data-keys-provider"), html! { code { (status.text("provider")) } })]))
                (ui::table(&title, head, rows))
                p.muted { (t!(v, "data-keys-hint")) " " code { "shanraq node keys rotate" } }
            }
        }
    };
    Ok(v.page(&title, content))
}
