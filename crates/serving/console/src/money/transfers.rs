//! The list of recent transfers, and the parts of it that other pages reuse.

use super::accounts::{page_links, page_query};
use super::directory::Directory;
use crate::controls::label;
use crate::layout::PageResult;
use crate::params::Params;
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use api_types::schedule::ScheduledTransfer;
use api_types::transfers::{StoredTransfer, TransferPage};
use api_types::values::Decimal;
use maud::{Markup, html};
use serde_json::Value;

/// Who pays whom, how much and for what: the part that booked, scheduled and drafted transfers share.
pub(super) struct Payment {
    pub(super) debit_account_id: Decimal,
    pub(super) credit_account_id: Decimal,
    pub(super) amount: u128,
    pub(super) ledger: u32,
    pub(super) metadata: Option<Value>,
    pub(super) metadata_withheld: Option<String>,
}

impl From<&StoredTransfer> for Payment {
    fn from(row: &StoredTransfer) -> Self {
        Self {
            debit_account_id: row.debit_account_id,
            credit_account_id: row.credit_account_id,
            amount: row.amount.0,
            ledger: row.ledger,
            metadata: row.metadata.clone(),
            metadata_withheld: row.metadata_withheld.clone(),
        }
    }
}

impl From<&ScheduledTransfer> for Payment {
    fn from(row: &ScheduledTransfer) -> Self {
        Self {
            debit_account_id: row.debit_account_id,
            credit_account_id: row.credit_account_id,
            amount: row.amount.0,
            ledger: row.ledger,
            metadata: row.metadata.clone(),
            metadata_withheld: row.metadata_withheld.clone(),
        }
    }
}

/// The accounts on both sides of the transfers.
pub(crate) fn account_ids<'a>(rows: impl IntoIterator<Item = &'a StoredTransfer>) -> Vec<Decimal> {
    rows.into_iter()
        .flat_map(|row| [row.debit_account_id, row.credit_account_id])
        .collect()
}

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
    pub(super) fn of(row: &StoredTransfer) -> Self {
        match row.kind.as_str() {
            "expiry" => Self::Expired,
            _ if row.has_flag("pending") => Self::Held,
            _ if row.has_flag("post_pending_transfer") => Self::Captured,
            _ if row.has_flag("void_pending_transfer") => Self::Released,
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
pub(super) fn description_text(metadata: &Option<Value>) -> String {
    let Some(metadata) = metadata else {
        return String::new();
    };
    let lines: Vec<&str> = metadata["remittance"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
        .collect();
    let text = metadata["remittance"]
        .as_str()
        .or(metadata["description"].as_str());
    text.map_or_else(|| lines.join(" "), |text| text.replace('\n', " "))
}

/// The text of a transfer, or why it is withheld.
pub(super) fn description(v: &Visitor, metadata: &Option<Value>, withheld: &Option<String>) -> Markup {
    let text = description_text(metadata);
    html! {
        @if !text.is_empty() { bdi { (text) } }
        @if let Some(reason) = withheld { em { (label(v, "metadata", reason)) } }
    }
}

pub(super) fn metadata_details(v: &Visitor, metadata: &Option<Value>, withheld: &Option<String>) -> Markup {
    html! {
        @match withheld.as_deref() {
            None => {}
            Some("erased") => { (ui::notice(Tone::Neutral, t!(v, "metadata-erased-hint"))) }
            _ => { (ui::notice(Tone::Warn, t!(v, "metadata-key_unavailable-hint"))) }
        }
        @if let Some(metadata) = metadata {
            details { summary { (t!(v, "money-metadata")) } pre { (format!("{metadata:#}")) } }
        }
    }
}

/// The row's time, as a link to its details. An expiry has no page of its own, so it leads to its hold.
pub(super) fn time_link(v: &Visitor, row: &StoredTransfer) -> Markup {
    let is_expiry = Effect::of(row) == Effect::Expired && row.pending_id.0 != 0;
    let id = if is_expiry { row.pending_id } else { row.id };
    html! { a href={ "/console/transfers/" (id) } { (v.time(row.timestamp)) } }
}

/// The cell that names both accounts and the description.
pub(super) fn parties(v: &Visitor, directory: &Directory, row: &Payment, effect: Effect) -> Markup {
    html! {
        (directory.link(v, row.debit_account_id)) span.muted { " → " }
        (directory.link(v, row.credit_account_id)) " " (effect.badge(v))
        div.muted { (description(v, &row.metadata, &row.metadata_withheld)) }
    }
}

pub(super) fn table(v: &Visitor, directory: &Directory, label: &str, rows: &[StoredTransfer]) -> Markup {
    let head = html! {
        th.secondary { (t!(v, "money-time")) }
        th { (t!(v, "from-and-to")) }
        th.number { (t!(v, "amount")) }
    };
    let rows = html! {
        @for row in rows {
            tr {
                td.secondary { (time_link(v, row)) }
                td { (parties(v, directory, &row.into(), Effect::of(row))) div.phone-only { (time_link(v, row)) } }
                td.number { (directory.money(v, row.ledger, row.amount)) }
            }
        }
    };
    ui::table(label, head, rows)
}

pub(super) async fn list(v: Visitor, params: Params) -> PageResult {
    let page: TransferPage = v.query_as("/v1/transfers/query", &page_query(&params)).await?;
    let (rows, title) = (&page.transfers, t!(v, "transfers"));
    let directory = Directory::load(&v, &account_ids(rows)).await?;
    let body = html! {
        @if rows.is_empty() {
            (ui::empty(&t!(v, "transfers-empty"), html! {}))
        } @else {
            (table(&v, &directory, &title, rows))
        }
        (page_links(&v, "/console/transfers", &params, page.next_page.as_deref()))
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
