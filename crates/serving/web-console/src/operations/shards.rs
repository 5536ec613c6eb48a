//! The table of shards on the cluster page.

use crate::json::Json as _;
use crate::problem::Problem;
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use maud::{Html, html};
use serde_json::Value;

pub(super) async fn count(v: &Visitor) -> Result<usize, Problem> {
    Ok(v.get("/v1/placement").await?.list("shards").len().max(1))
}

pub(crate) fn name(v: &Visitor, shard: usize) -> String {
    format!("{} {shard}", t!(v, "ops-shard"))
}

/// The tone and the message key of a shard's state.
pub(crate) fn condition(shard: &Value) -> (Tone, &'static str) {
    let progress = &shard["progress"];
    match progress.list("faults") {
        _ if progress.is_null() => (Tone::Bad, "ops-shard-unavailable"),
        [] if !shard.list("problems").is_empty() => (Tone::Bad, "ops-shard-impaired"),
        [] if !shard.list("refused").is_empty() => (Tone::Warn, "ops-shard-refused"),
        [] => (Tone::Good, "ops-shard-working"),
        _ => (Tone::Bad, "ops-shard-stopped"),
    }
}

/// Renders the response of `/v1/shards`. It is empty without added shards.
pub(super) fn card(v: &Visitor, list: &Value) -> Html {
    let (title, shards) = (t!(v, "ops-shards"), list.list("shards"));
    if shards.len() < 2 {
        return html! {};
    }
    let head = html! {
        th { (t!(v, "ops-shard")) }
        th { (t!(v, "ops-shard-writer")) }
        th.number { (t!(v, "ops-shard-weight")) }
        th.number { (t!(v, "ops-shard-in-doubt")) }
        th.number { (t!(v, "ops-shard-state")) }
    };
    let rows = html! {
        @for shard in shards {
            @let progress = &shard["progress"];
            @let (tone, state) = condition(shard);
            tr {
                td { (shard["shard"]) }
                td { (shard.text("writer")) }
                td.number { (v.count(shard.number("weight"))) }
                td.number { @if !progress.is_null() { (v.count(progress.number("in_doubt"))) } }
                td.number { (ui::badge(tone, &t!(v, state))) }
            }
        }
    };
    let content = html! { (ui::table(&title, head, rows)) p.muted { (t!(v, "ops-shards-hint")) } };
    html! { div id="shards" data-poll { (ui::card(&title, content)) } }
}
