//! Transfers that are not due yet.

use super::accounts::{PAGE_SIZE, page_links};
use super::directory::Directory;
use super::transfers::{Effect, Payment};
use super::{done_notice, transfer, transfers};
use crate::json::{parse, request_body};
use crate::layout::PageResult;
use crate::params::{Params, url};
use crate::problem::{Problem, refusal};
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use api_types::queries::Lookup;
use api_types::schedule::{IdState, ScheduledTransfer, ScheduledTransferPage, TransferStates};
use api_types::values::{Decimal, Id};
use maud::{Html, html};

pub(super) async fn list(v: Visitor, params: Params) -> PageResult {
    let query = [("limit", &*PAGE_SIZE.to_string()), ("page", params.get("page"))];
    let page: ScheduledTransferPage = v.get_as(&url("/v1/transfers/scheduled", &query)).await?;
    let rows = &page.transfers;
    let accounts: Vec<_> = rows
        .iter()
        .flat_map(|row| [row.debit_account_id, row.credit_account_id])
        .collect();
    let directory = Directory::load(&v, &accounts).await?;
    let body = html! {
        @if rows.is_empty() {
            (ui::empty(&t!(v, "schedule-empty"), html! { p.muted { (t!(v, "schedule-empty-hint")) } }))
        } @else {
            (table(&v, &directory, rows))
        }
        @if page.restricted { p.muted { (t!(v, "money-restricted")) } }
        (page_links(&v, "/console/schedule", &params, page.next_page.as_deref()))
    };
    let content = html! {
        @if v.can("putTransfer") {
            p.actions { a.button.primary href="/console/transfers/new" { (t!(v, "new-transfer")) } }
        }
        (ui::card(&t!(v, "schedule-order"), body))
    };
    Ok(v.page(&t!(v, "schedule"), content))
}

fn cancel_link(v: &Visitor, id: Decimal) -> Html {
    html! {
        @if v.can("cancelTransfers") {
            a.button.danger href={ "/console/schedule/" (id) "/cancel" } { (t!(v, "schedule-cancel")) }
        }
    }
}

fn table(v: &Visitor, directory: &Directory, rows: &[ScheduledTransfer]) -> Html {
    let due = |row: &ScheduledTransfer| html! { a href={ "/console/transfers/" (row.id) } { (v.time(row.not_before)) } };
    let head = html! {
        th.secondary { (t!(v, "schedule-due")) }
        th { (t!(v, "from-and-to")) }
        th.number { (t!(v, "amount")) }
        th.secondary { span.visually-hidden { (t!(v, "schedule-cancel")) } }
    };
    let rows = html! {
        @for row in rows {
            @let effect = if row.flags.iter().any(|flag| flag == "pending") { Effect::Held } else { Effect::Booked };
            tr {
                td.secondary { (due(row)) }
                td { (transfers::parties(v, directory, &row.into(), effect)) div.phone-only { (due(row)) } }
                td.number { (directory.money(v, row.ledger, row.amount)) }
                td.number.secondary { (cancel_link(v, row.id)) }
            }
        }
    };
    ui::table(&t!(v, "schedule"), head, rows)
}

/// A scheduled transfer. The API cannot read one by its id, so it is found only among the next thousand.
pub(super) async fn find(v: &Visitor, id: u128) -> Result<Option<ScheduledTransfer>, Problem> {
    let Ok(response) = v.get("/v1/transfers/scheduled?limit=1000").await else {
        return Ok(None);
    };
    let page: ScheduledTransferPage = parse(response)?;
    Ok(page.transfers.into_iter().find(|row| row.id.0 == id))
}

/// The page of a transfer that is scheduled, or was cancelled or refused.
pub(super) async fn show_unapplied(v: &Visitor, id: u128, params: &Params, not_found: Problem) -> PageResult {
    let lookup = request_body(&Lookup { ids: vec![Id(id)] })?;
    let response = v.query("/v1/transfers/states", &lookup).await.ok();
    let states: Option<TransferStates> = response.map(parse).transpose()?;
    let state = states.and_then(|it| it.states.into_iter().next());
    let mut facts = Vec::new();
    let (mut figure, mut actions) = (html! {}, html! {});
    let badge = if let Some(due) = not_found.scheduled_for() {
        if let Some(row) = find(v, id).await?.as_ref().map(Payment::from) {
            let directory = Directory::load(v, &[row.debit_account_id, row.credit_account_id]).await?;
            figure = transfer::figure(v, &directory, &row);
            facts = transfer::party_facts(v, &directory, &row);
        }
        facts.push((t!(v, "schedule-due"), v.time(due)));
        actions = cancel_link(v, Decimal(id));
        ui::badge(Tone::Warn, &t!(v, "transfer-scheduled"))
    } else if let Some(state) = state.filter(|it| it.state == IdState::Failed) {
        let reason = state.refused_by.or(state.reason).unwrap_or_default();
        facts.push((t!(v, "transfer-reason"), html! { (refusal(v.language, &reason)) }));
        ui::badge(Tone::Neutral, &t!(v, "transfer-not-booked"))
    } else {
        return Err(not_found);
    };
    facts.push((t!(v, "money-id"), html! { span.id { (id) } }));
    let content = html! {
        div.stack.narrow {
            (done_notice(v, params))
            p.actions { (actions) }
            (ui::card_with(&t!(v, "money-details"), badge, html! { (figure) (ui::facts(&facts)) }))
        }
    };
    Ok(v.page(&t!(v, "transfer"), content))
}
