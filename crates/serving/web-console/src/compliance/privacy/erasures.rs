//! The start of a data subject request: the search for a person, and the list of erasures.

use super::{person, selection_fields};
use crate::layout::PageResult;
use crate::money::directory::short_id;
use crate::params::{Params, url};
use crate::problem::Problem;
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use api_types::privacy::{ErasureList, StoredErasure};
use maud::{Html, html};

pub(in crate::compliance) const PATH: &str = "/console/data-requests";

pub(in crate::compliance) async fn list(v: Visitor, query: Params) -> PageResult {
    page(&v, &query, html! {}).await
}

pub(super) async fn page(v: &Visitor, query: &Params, notice: Html) -> PageResult {
    if !v.can("listErasures") {
        v.require("getPerson")?;
    }
    let search = html! {
        form.fields method="post" action=(PATH) {
            (super::person_field(v, query))
            (selection_fields(v, query))
            p.actions { button.primary { (t!(v, "person-find")) } }
        }
    };
    let erasures = match v.can("listErasures") {
        true => erasures_card(v, query).await?,
        false => html! {},
    };
    let content =
        html! { (notice) @if v.can("getPerson") { (ui::card(&t!(v, "person-find"), search)) } (erasures) };
    Ok(v.page(&t!(v, "data-requests"), content))
}

async fn erasures_card(v: &Visitor, query: &Params) -> Result<Html, Problem> {
    let (open, offset) = (query.get("open"), query.get("offset"));
    let list: ErasureList = v
        .get_as(&url("/v1/erasures", &[("open", open), ("offset", offset)]))
        .await?;
    let head = html! {
        th { (t!(v, "compliance-account")) } th { (t!(v, "erasure-reference")) }
        th.secondary { (t!(v, "erasure-ordered")) } th { (t!(v, "erasure-key")) }
    };
    let rows = html! {
        @for erasure in &list.erasures {
            @let id = erasure.account_id;
            tr {
                td { a.id href=[v.can("getPerson").then(|| url(person::PATH, &[("account_ids", &id.to_string())]))] title=(id) { (short_id(id)) } }
                td { bdi { (erasure.reference) } }
                td.secondary { (ordered(v, erasure)) }
                td { (key_state(v, erasure)) }
            }
        }
    };
    let first = (!offset.is_empty()).then(|| url(PATH, &[("open", open)]));
    let next = list
        .next_offset
        .map(|offset| url(PATH, &[("open", open), ("offset", &offset.to_string())]));
    let body = html! {
        p.actions {
            @for (value, key) in [("", "cases-view-all"), ("true", "erasures-view-open")] {
                a.button href=(url(PATH, &[("open", value)])) aria-current=[(open == value).then_some("true")] { (t!(v, key)) }
            }
        }
        @if list.erasures.is_empty() {
            (ui::empty(&t!(v, "erasures-none"), html! {}))
        } @else {
            (ui::table(&t!(v, "erasures"), head, rows))
            p.muted { (t!(v, "erasures-hint")) }
        }
        (ui::pagination(v, first.as_deref(), next.as_deref()))
    };
    Ok(ui::card(&t!(v, "erasures"), body))
}

/// When an erasure was ordered, and by whom.
pub(super) fn ordered(v: &Visitor, erasure: &StoredErasure) -> Html {
    html! { (v.time(erasure.ordered)) div.muted { bdi { (erasure.ordered_by.as_deref().unwrap_or_default()) } } }
}

/// What has become of an erased account's key. This says nothing about text that is older than the key.
pub(super) fn key_state(v: &Visitor, erasure: &StoredErasure) -> Html {
    html! {
        @if let Some(time) = erasure.key_destroyed {
            (ui::badge(Tone::Neutral, &t!(v, "erasure-key-destroyed"))) div { (v.time(time)) }
        } @else if let Some(time) = erasure.due {
            (ui::badge(Tone::Warn, &t!(v, "erasure-key-due"))) div { (v.time(time)) }
        } @else {
            (ui::badge(Tone::Warn, &t!(v, "erasure-key-destroying")))
        }
    }
}
