//! The list of recent transfers, and the parts of it that other pages reuse.

use super::accounts::{page_links, page_query};
use super::directory::{Directory, account_name, account_number, metadata_text};
use crate::controls::label;
use crate::layout::PageResult;
use crate::params::Params;
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use api_types::payments::{Party, PaymentFacts, PaymentState};
use api_types::schedule::ScheduledTransfer;
use api_types::transfers::{StoredTransfer, TransferKind, TransferPage};
use api_types::values::Decimal;
use maud::{Html, html};
use serde_json::Value;

pub(super) const REFERENCE_CHARS_MAX: usize = 140;

pub(super) fn is_valid_reference(text: &str) -> bool {
    text.chars().count() <= REFERENCE_CHARS_MAX && !text.contains(char::is_control)
}

/// Who pays whom, how much and for what: the part that booked, scheduled and drafted transfers share.
pub(super) struct Payment {
    pub(super) debit_account_id: Decimal,
    pub(super) credit_account_id: Decimal,
    pub(super) amount: u128,
    pub(super) ledger: u32,
    pub(super) metadata: Option<Value>,
    pub(super) metadata_withheld: Option<String>,
    pub(super) facts: PaymentFacts,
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
            facts: row.facts.clone(),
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
            facts: PaymentFacts {
                reference: row.reference.clone(),
                description: row.description.clone(),
                details: row.details.clone(),
                ..PaymentFacts::default()
            },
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
    Refund,
    Held,
    Captured,
    Released,
    Expired,
}

impl Effect {
    pub(super) fn of(row: &StoredTransfer) -> Self {
        match row.kind {
            TransferKind::Expiry => Self::Expired,
            _ if row.has_flag("pending") => Self::Held,
            _ if row.has_flag("post_pending_transfer") => Self::Captured,
            _ if row.has_flag("void_pending_transfer") => Self::Released,
            _ if row.facts.refund_of.is_some() => Self::Refund,
            _ => Self::Booked,
        }
    }

    pub(super) fn moves_money(self) -> bool {
        matches!(self, Self::Booked | Self::Refund | Self::Captured)
    }

    pub(super) fn name(self, v: &Visitor) -> String {
        match self {
            Self::Booked => t!(v, "transfer"),
            Self::Refund => t!(v, "refund"),
            Self::Held => t!(v, "hold"),
            Self::Captured => t!(v, "hold-posted"),
            Self::Released => t!(v, "hold-voided"),
            Self::Expired => t!(v, "hold-expired"),
        }
    }

    /// A badge for everything but an ordinary transfer.
    pub(super) fn badge(self, v: &Visitor) -> Html {
        let tone = match self {
            Self::Booked => return html! {},
            Self::Held => Tone::Warn,
            Self::Captured => Tone::Good,
            Self::Refund | Self::Released | Self::Expired => Tone::Neutral,
        };
        ui::badge(tone, &self.name(v))
    }
}

/// The name of a payment's `state`.
pub(super) fn state_name(v: &Visitor, state: PaymentState) -> String {
    match state {
        PaymentState::Held => t!(v, "hold-open"),
        PaymentState::Booked => t!(v, "transfer-booked"),
        PaymentState::Voided => t!(v, "hold-voided"),
        PaymentState::Expired => t!(v, "hold-expired"),
        PaymentState::PartlyRefunded => t!(v, "transfer-partly-refunded"),
        PaymentState::Refunded => t!(v, "transfer-refunded"),
    }
}

pub(super) fn state_badge(v: &Visitor, state: PaymentState) -> Html {
    let tone = match state {
        PaymentState::Held | PaymentState::PartlyRefunded => Tone::Warn,
        PaymentState::Booked => Tone::Good,
        _ => Tone::Neutral,
    };
    ui::badge(tone, &state_name(v, state))
}

/// The facts of a drafted transfer, for which the API reports none. `metadata` is that of its form.
pub(super) fn own_facts(metadata: &Option<Value>, reference: Option<String>) -> PaymentFacts {
    PaymentFacts {
        description: metadata_text(metadata, "remittance").map(str::to_owned),
        reference,
        ..PaymentFacts::default()
    }
}

/// The text of a transfer, or why it is withheld.
pub(super) fn description(v: &Visitor, facts: &PaymentFacts, withheld: &Option<String>) -> Html {
    html! {
        (ui::user_text(facts.description.as_deref()))
        @if let Some(reason) = withheld { em { (label(v, "metadata", reason)) } }
    }
}

/// The description and the reference, below a row's accounts.
pub(super) fn text_lines(v: &Visitor, facts: &PaymentFacts, withheld: &Option<String>) -> Html {
    html! {
        div.muted { (description(v, facts, withheld)) }
        @if let Some(reference) = &facts.reference { div.muted { (t!(v, "money-reference")) ": " bdi { (reference) } } }
    }
}

/// What a payment says about a party beyond its account, such as the customer of another bank.
pub(super) fn stated_party(v: &Visitor, directory: &Directory, id: Decimal, party: &Option<Party>) -> Html {
    let Some(party) = party else { return html! {} };
    let account = directory.account(id);
    let name = party
        .name
        .as_deref()
        .filter(|name| account.is_none_or(|it| account_name(v, it) != *name));
    let number = party
        .account_number
        .as_deref()
        .filter(|number| account.is_none_or(|it| account_number(it) != *number));
    let parts = [name, number, party.bank.as_deref()];
    html! {
        @for (index, part) in parts.into_iter().flatten().enumerate() {
            @if index > 0 { ", " }
            bdi { (part) }
        }
    }
}

/// A link to an account, followed by the party that the payment states for it.
pub(crate) fn party_link(v: &Visitor, directory: &Directory, id: Decimal, party: &Option<Party>) -> Html {
    let stated = stated_party(v, directory, id, party);
    html! { (directory.link(v, id)) @if !ui::is_empty(&stated) { " (" (stated) ")" } }
}

pub(super) fn metadata_details(v: &Visitor, metadata: &Option<Value>, withheld: &Option<String>) -> Html {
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
pub(super) fn time_link(v: &Visitor, row: &StoredTransfer) -> Html {
    let is_expiry = Effect::of(row) == Effect::Expired && row.pending_id.0 != 0;
    let id = if is_expiry { row.pending_id } else { row.id };
    html! {
        a href={ "/console/transfers/" (id) } { (v.time(row.timestamp)) }
        @if let Some(day) = &row.facts.accounting_date { div.muted { (t!(v, "financial-date")) ": " (v.day(day)) } }
    }
}

/// The other side of a transfer. A pooled one has only the party that its text states.
pub(crate) fn counterparty(
    v: &Visitor,
    directory: &Directory,
    id: Decimal,
    party: &Option<Party>,
    is_pooled: bool,
) -> Html {
    match is_pooled && party.is_none() {
        true => html! { span.muted { (t!(v, "several-accounts")) } },
        false => party_link(v, directory, id, party),
    }
}

/// The cell that names both accounts and the description.
pub(super) fn parties(v: &Visitor, directory: &Directory, row: &Payment, effect: Effect) -> Html {
    html! {
        (party_link(v, directory, row.debit_account_id, &row.facts.details.debtor)) span.muted { " → " }
        (counterparty(v, directory, row.credit_account_id, &row.facts.details.creditor, row.facts.pooled)) " " (effect.badge(v))
        (text_lines(v, &row.facts, &row.metadata_withheld))
    }
}

pub(super) fn table(v: &Visitor, directory: &Directory, label: &str, rows: &[StoredTransfer]) -> Html {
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
                a.button href="/console/transfers/new-outside" { (t!(v, "pay-outside")) }
                a.button href="/console/transfers/new-hold" { (t!(v, "place-hold")) }
                @if v.can("createTransaction") {
                    a.button href="/console/transfers/new-transaction" { (t!(v, "new-transaction")) }
                }
            }
        }
        @if v.can("queryPayments") { (super::payment_search::filter_form(&v, &directory, &Params::default())) }
        (ui::card(&t!(v, "newest-first"), body))
    };
    Ok(v.page(&title, content))
}
