//! Transfers that are not due yet.

use super::accounts::{PAGE_SIZE, page_links};
use super::directory::Directory;
use super::{done_notice, transfer, transfers};
use crate::json::Json as _;
use crate::layout::PageResult;
use crate::params::{Params, url};
use crate::problem::{Problem, refusal};
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use maud::{Markup, html};
use serde_json::{Value, json};

pub(super) async fn list(v: Visitor, params: Params) -> PageResult {
    let query = [("limit", &*PAGE_SIZE.to_string()), ("page", params.get("page"))];
    let page = v.get(&url("/v1/transfers/scheduled", &query)).await?;
    let rows = page.list("transfers");
    let directory = Directory::load(&v, rows).await?;
    let body = html! {
        @if rows.is_empty() {
            (ui::empty(&t!(v, "schedule-empty"), html! { p.muted { (t!(v, "schedule-empty-hint")) } }))
        } @else {
            (table(&v, &directory, rows))
        }
        @if page["restricted"] == true { p.muted { (t!(v, "money-restricted")) } }
        (page_links(&v, "/console/schedule", &params, &page))
    };
    let content = html! {
        @if v.can("putTransfer") {
            p.actions { a.button.primary href="/console/transfers/new" { (t!(v, "new-transfer")) } }
        }
        (ui::card(&t!(v, "schedule-order"), body))
    };
    Ok(v.page(&t!(v, "schedule"), content))
}

fn cancel_link(v: &Visitor, id: &str) -> Markup {
    html! {
        @if v.can("cancelTransfers") {
            a.button.danger href={ "/console/schedule/" (id) "/cancel" } { (t!(v, "schedule-cancel")) }
        }
    }
}

fn table(v: &Visitor, directory: &Directory, rows: &[Value]) -> Markup {
    let due = |row: &Value| html! { a href={ "/console/transfers/" (row.text("id")) } { (v.time(row.number("not_before"))) } };
    let head = html! {
        th.secondary { (t!(v, "schedule-due")) }
        th { (t!(v, "from-and-to")) }
        th.number { (t!(v, "amount")) }
        th.secondary { span.visually-hidden { (t!(v, "schedule-cancel")) } }
    };
    let rows = html! {
        @for row in rows {
            tr {
                td.secondary { (due(row)) }
                td { (transfers::parties(v, directory, row)) div.phone-only { (due(row)) } }
                td.number { (directory.money(v, row, row.text("amount"))) }
                td.number.secondary { (cancel_link(v, row.text("id"))) }
            }
        }
    };
    ui::table(&t!(v, "schedule"), head, rows)
}

/// A scheduled transfer. The API cannot read one by its id, so it is found only among the next thousand.
pub(super) async fn find(v: &Visitor, id: u128) -> Option<Value> {
    let page = v.get("/v1/transfers/scheduled?limit=1000").await.ok()?;
    page.list("transfers")
        .iter()
        .find(|row| row.number("id") == id)
        .cloned()
}

/// The page of a transfer that is scheduled, or was cancelled or refused.
pub(super) async fn show_unapplied(v: &Visitor, id: u128, params: &Params, not_found: Problem) -> PageResult {
    let states = v
        .query("/v1/transfers/states", &json!({ "ids": [id.to_string()] }))
        .await
        .unwrap_or_default();
    let state = &states["states"][0];
    let mut facts = Vec::new();
    let (mut figure, mut actions) = (html! {}, html! {});
    let badge = if not_found.document["state"] == "scheduled" {
        if let Some(row) = find(v, id).await {
            let directory = Directory::load(v, std::slice::from_ref(&row)).await?;
            figure = transfer::figure(v, &directory, &row);
            facts = transfer::party_facts(v, &directory, &row);
        }
        facts.push((
            t!(v, "schedule-due"),
            v.time(not_found.document.number("not_before")),
        ));
        actions = cancel_link(v, &id.to_string());
        ui::badge(Tone::Warn, &t!(v, "transfer-scheduled"))
    } else if state["state"] == "failed" {
        facts.push((
            t!(v, "transfer-reason"),
            html! { (refusal(v.language, state["refused_by"].as_str().unwrap_or(state.text("reason")))) },
        ));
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
