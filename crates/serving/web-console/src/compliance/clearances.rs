//! The cleared sanctions hits, and their revocation.

use super::{cases, finish};
use crate::layout::PageResult;
use crate::money::directory::Directory;
use crate::params::{Params, encode, url};
use crate::ui::{self, Field, Tone};
use crate::visitor::Visitor;
use api_types::compliance::cases::{ClearanceList, RevokeClearance};
use maud::{Html, html};

pub(super) const PATH: &str = "/console/clearances";
const API: &str = "/v1/compliance/clearances";

pub(super) async fn list(v: Visitor, query: Params) -> PageResult {
    page(&v, &query, html! {}).await
}

pub(super) async fn revoke(v: Visitor, form: Params) -> PageResult {
    let body = RevokeClearance {
        reason: form.get("reason").into(),
    };
    let path = format!("{API}/{}/revocation", encode(form.get("case")));
    let revoked = v.post(&path, &body).await;
    finish(&v, revoked.map(|_| PATH.to_owned()), async |notice| {
        page(&v, &form, notice).await
    })
    .await
}

async fn page(v: &Visitor, form: &Params, notice: Html) -> PageResult {
    let before = form.get("before");
    let list: ClearanceList = v.get_as(&url(API, &[("before", before)])).await?;
    let accounts: Vec<_> = list
        .clearances
        .iter()
        .flat_map(|it| it.account_ids.clone())
        .collect();
    let directory = Directory::load(v, &accounts).await?;
    let head = html! {
        th { (t!(v, "case")) } th { (t!(v, "clearance-scope")) } th { (t!(v, "compliance-status")) }
    };
    let rows = html! {
        @for it in &list.clearances {
            tr {
                td {
                    @if it.cleared.is_some() { (cases::link(v, it.id)) } @else { (t!(v, "case-number", id = it.id.to_string())) }
                    div { (ui::user_text(it.name.as_deref())) }
                }
                td {
                    (ui::user_text(it.account_number.as_deref()))
                    @for &id in &it.account_ids { div { (directory.link(v, id)) } }
                }
                td {
                    @if let Some(at) = it.revoked {
                        (ui::badge(Tone::Neutral, &t!(v, "clearance-revoked")))
                        div.muted { (v.time(at)) " " (ui::user_text(it.revoked_by.as_deref())) }
                        (ui::user_text(it.reason.as_deref()))
                    } @else {
                        (ui::badge(Tone::Good, &t!(v, "case-status-cleared")))
                        @if let Some(at) = it.cleared { div.muted { (v.time(at)) " " (ui::user_text(it.cleared_by.as_deref())) } }
                    }
                }
            }
        }
    };
    let revocation = html! {
        (Field::new("case", t!(v, "clearance-case"), form.get("case")).required())
        (Field::new("reason", t!(v, "freeze-reason"), form.get("reason")).hint(t!(v, "clearance-reason-hint")).required())
        p.actions { button.danger { (t!(v, "clearance-revoke")) } }
    };
    let next = list
        .next_before
        .map(|before| url(PATH, &[("before", &before.to_string())]));
    let content = html! {
        (notice)
        section.card {
            @if list.clearances.is_empty() {
                (ui::empty(&t!(v, "clearances-none"), html! {}))
            } @else {
                (ui::table(&t!(v, "clearances"), head, rows))
            }
            (ui::pagination(v, (!before.is_empty()).then_some(PATH), next.as_deref()))
        }
        @if !list.clearances.is_empty() && v.can("revokeClearance") {
            (ui::card(&t!(v, "clearance-revoke"), ui::form(v, PATH, revocation)))
        }
    };
    Ok(v.page(&t!(v, "clearances"), content))
}
