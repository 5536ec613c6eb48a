//! The cards with a clearing account's proof of the balances and its matches.

use super::{API, PATH};
use crate::controls::label;
use crate::money::directory::short_id;
use crate::params::{Params, encode, url};
use crate::problem::Problem;
use crate::ui::{self, Field};
use crate::visitor::Visitor;
use api_types::compliance::reconciliation::{ReconciliationBalances, ReconciliationMatches, Summary};
use maud::{Html, html};

fn money(v: &Visitor, minor_units: i128, summary: &Summary) -> Html {
    html! { span.money { (v.amount(minor_units, summary.exponent.map_or(0, usize::from))) } }
}

/// The address of a page of a list. The console's parameter for the offset has the list's name.
fn source(id: &str, list: &str, form: &Params) -> String {
    url(
        &format!("{API}/{}/{list}", encode(id)),
        &[("offset", form.get(list))],
    )
}

fn pagination(v: &Visitor, path: &str, list: &str, form: &Params, next_offset: Option<u32>) -> Html {
    let next = next_offset.map(|offset| url(path, &[(list, offset.to_string().as_str())]));
    ui::pagination(v, (!form.get(list).is_empty()).then_some(path), next.as_deref())
}

pub(super) async fn balances(v: &Visitor, id: &str, form: &Params) -> Result<Html, Problem> {
    let list: ReconciliationBalances = v.get_as(&source(id, "balances", form)).await?;
    let (summary, opening, path) = (&list.summary, &list.opening, format!("{PATH}/{}", encode(id)));
    let head = html! {
        th { (t!(v, "reconciliation-statement")) } th.number { (t!(v, "reconciliation-closing")) }
        th.number { (t!(v, "breaks")) } th.number { (t!(v, "reconciliation-in-transit")) }
        th.number { (t!(v, "reconciliation-accepted")) } th.number { (t!(v, "reconciliation-unexplained")) }
        th.number { (t!(v, "reconciliation-ledger")) }
    };
    let rows = html! {
        @for it in &list.balances {
            tr {
                td { (v.day(&it.date)) div.muted { bdi { (it.statement_id) } } }
                @for amount in [it.bank_balance, it.open_items, it.in_transit, it.accepted_difference, it.unexplained_difference, it.ledger_balance] {
                    td.number { (money(v, amount, summary)) }
                }
            }
        }
    };
    let facts = ui::facts(&[
        (
            t!(v, "reconciliation-opening"),
            money(v, opening.difference, summary),
        ),
        (
            t!(v, "reconciliation-accepted"),
            money(v, opening.explained, summary),
        ),
        (t!(v, "controls-note"), ui::user_text(opening.note.as_deref())),
    ]);
    let explain = html! {
        (ui::hidden("amount", &opening.difference.to_string()))
        (Field::new("explanation", t!(v, "controls-note"), form.get("explanation")).required())
        p.actions { button { (t!(v, "reconciliation-explain")) } }
    };
    let content = html! {
        (ui::table(&t!(v, "reconciliation-proof"), head, rows))
        (pagination(v, &path, "balances", form, list.next_offset))
        @if opening.difference != 0 { (facts) }
        @if opening.difference != opening.explained && v.can("explainOpeningDifference") { (ui::form(v, &path, explain)) }
    };
    Ok(html! { @if !list.balances.is_empty() { (ui::card(&t!(v, "reconciliation-proof"), content)) } })
}

pub(super) async fn matches(v: &Visitor, id: &str, form: &Params) -> Result<Html, Problem> {
    let list: ReconciliationMatches = v.get_as(&source(id, "matches", form)).await?;
    let (summary, path) = (&list.summary, format!("{PATH}/{}", encode(id)));
    let head = html! {
        th { (t!(v, "reconciliation-match-number")) } th { (t!(v, "case-detail")) } th.number { (t!(v, "reconciliation-accepted")) }
    };
    let rows = html! {
        @for it in &list.matches {
            tr {
                td { (it.id) ". " (label(v, "break-rule", &it.rule)) div.muted { bdi { (it.note.as_deref().unwrap_or_default()) } } }
                td {
                    @for entry in &it.entries {
                        div {
                            (v.day(&entry.date)) " " (money(v, entry.amount, summary)) " "
                            @if let Some(id) = &entry.transfer_id { a.id href={ "/console/transfers/" (id) } { (short_id(id)) } }
                            @if let Some(id) = &entry.statement_id { bdi { (id) } }
                            @if let Some(position) = entry.position { " #" (position) }
                        }
                    }
                    @if it.entries_omitted > 0 { div.muted { "… +" (it.entries_omitted) } }
                }
                td.number { (money(v, it.difference, summary)) }
            }
        }
    };
    let undo = html! {
        (Field::new("match_id", t!(v, "reconciliation-match-number"), form.get("match_id")).amount().required())
        p.actions { button { (t!(v, "reconciliation-unmatch")) } }
    };
    let content = html! {
        (ui::table(&t!(v, "reconciliation-matches"), head, rows))
        (pagination(v, &path, "matches", form, list.next_offset))
        @if v.can("undoMatch") { (ui::form(v, &path, undo)) }
    };
    Ok(html! { @if !list.matches.is_empty() { (ui::card(&t!(v, "reconciliation-matches"), content)) } })
}
