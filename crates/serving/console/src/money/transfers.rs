//! The list of recent transfers, and the parts of it that other pages reuse.

use super::accounts::{page_links, page_query};
use super::directory::Directory;
use crate::controls::label;
use crate::json::Json as _;
use crate::layout::PageResult;
use crate::params::Params;
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use maud::{Markup, html};
use serde_json::Value;

/// What a row of the history did.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    Booked,
    Held,
    Captured,
    Released,
    Expired,
}

impl Effect {
    pub(super) fn of(row: &Value) -> Self {
        match row.text("kind") {
            "expiry" => Self::Expired,
            _ if row.has("flags", "pending") => Self::Held,
            _ if row.has("flags", "post_pending_transfer") => Self::Captured,
            _ if row.has("flags", "void_pending_transfer") => Self::Released,
            _ => Self::Booked,
        }
    }

    pub(super) fn moves_money(self) -> bool {
        matches!(self, Self::Booked | Self::Captured)
    }

    /// A badge for everything but an ordinary transfer.
    pub(super) fn badge(self, v: &Visitor) -> Markup {
        match self {
            Self::Booked => html! {},
            Self::Held => ui::badge(Tone::Warn, &t!(v, "hold")),
            Self::Captured => ui::badge(Tone::Good, &t!(v, "hold-posted")),
            Self::Released => ui::badge(Tone::Neutral, &t!(v, "hold-voided")),
            Self::Expired => ui::badge(Tone::Neutral, &t!(v, "hold-expired")),
        }
    }
}

/// The text of a transfer, from the metadata field that statements show.
pub(super) fn description_text(row: &Value) -> String {
    let metadata = &row["metadata"];
    let lines: Vec<&str> = metadata
        .list("remittance")
        .iter()
        .filter_map(Value::as_str)
        .collect();
    let text = metadata["remittance"]
        .as_str()
        .or(metadata["description"].as_str());
    text.map_or_else(|| lines.join(" "), |text| text.replace('\n', " "))
}

/// The text of a transfer, or why it is withheld.
pub(super) fn description(v: &Visitor, row: &Value) -> Markup {
    let text = description_text(row);
    html! {
        @if !text.is_empty() { bdi { (text) } }
        @if let Some(reason) = row["metadata_withheld"].as_str() { em { (label(v, "metadata", reason)) } }
    }
}

pub(super) fn metadata_details(v: &Visitor, row: &Value) -> Markup {
    html! {
        @match row.text("metadata_withheld") {
            "" => {}
            "erased" => { (ui::notice(Tone::Neutral, t!(v, "metadata-erased-hint"))) }
            _ => { (ui::notice(Tone::Warn, t!(v, "metadata-key_unavailable-hint"))) }
        }
        @if row["metadata"].is_object() {
            details { summary { (t!(v, "money-metadata")) } pre { (format!("{:#}", row["metadata"])) } }
        }
    }
}

/// The row's time, as a link to its details. An expiry has no page of its own, so it leads to its hold.
pub(super) fn time_link(v: &Visitor, row: &Value) -> Markup {
    let is_expiry = Effect::of(row) == Effect::Expired && row.number("pending_id") != 0;
    let id = row.text(if is_expiry { "pending_id" } else { "id" });
    html! { a href={ "/console/transfers/" (id) } { (v.time(row.number("timestamp"))) } }
}

/// The cell that names both accounts and the description.
pub(super) fn parties(v: &Visitor, directory: &Directory, row: &Value) -> Markup {
    html! {
        (directory.link(v, row.text("debit_account_id"))) span.muted { " → " }
        (directory.link(v, row.text("credit_account_id"))) " " (Effect::of(row).badge(v))
        div.muted { (description(v, row)) }
    }
}

pub(super) fn table(v: &Visitor, directory: &Directory, label: &str, rows: &[Value]) -> Markup {
    let head = html! {
        th.secondary { (t!(v, "money-time")) }
        th { (t!(v, "from-and-to")) }
        th.number { (t!(v, "amount")) }
    };
    let rows = html! {
        @for row in rows {
            tr {
                td.secondary { (time_link(v, row)) }
                td { (parties(v, directory, row)) div.phone-only { (time_link(v, row)) } }
                td.number { (directory.money(v, row, row.text("amount"))) }
            }
        }
    };
    ui::table(label, head, rows)
}

pub(super) async fn list(v: Visitor, params: Params) -> PageResult {
    let page = v.query("/v1/transfers/query", &page_query(&params)).await?;
    let (rows, title) = (page.list("transfers"), t!(v, "transfers"));
    let directory = Directory::load(&v, rows).await?;
    let body = html! {
        @if rows.is_empty() {
            (ui::empty(&t!(v, "transfers-empty"), html! {}))
        } @else {
            (table(&v, &directory, &title, rows))
        }
        (page_links(&v, "/console/transfers", &params, &page))
    };
    let content = html! {
        @if v.can("putTransfer") {
            p.actions {
                a.button.primary href="/console/transfers/new" { (t!(v, "new-transfer")) }
                a.button href="/console/transfers/new-hold" { (t!(v, "place-hold")) }
                @if v.can("createTransaction") {
                    a.button href="/console/transfers/new-transaction" { (t!(v, "new-transaction")) }
                }
            }
        }
        (ui::card(&t!(v, "newest-first"), body))
    };
    Ok(v.page(&title, content))
}
