//! Cases: the open ones with a form that closes each, and the closed ones.

use super::label;
use crate::layout::{PageResult, redirect};
use crate::params::{Params, encode};
use crate::security::paginate;
use crate::ui::{self, Field, Tone};
use crate::visitor::Visitor;
use api_types::cases::{CaseList, CloseCase, StoredCase};
use axum::extract::Path;
use axum::response::IntoResponse as _;
use maud::{Html, html};

pub(super) const PATH: &str = "/console/cases";

/// The name of a case's note field. It is also the field's id, so each case needs its own.
fn note_field(id: &str) -> String {
    format!("note-{id}")
}

pub(super) async fn list(v: Visitor, query: Params) -> PageResult {
    page(&v, &query, html! {}).await
}

pub(super) async fn close(v: Visitor, Path(id): Path<String>, form: Params) -> PageResult {
    let body = CloseCase {
        note: form.get(&note_field(&id)).into(),
    };
    match v.post(&format!("/v1/cases/{}/closure", encode(&id)), &body).await {
        Ok(_) => Ok(redirect(PATH)),
        Err(problem) => {
            let page = page(&v, &form, ui::problem_notice(&v, &problem)).await?;
            Ok((problem.status, page).into_response())
        }
    }
}

async fn page(v: &Visitor, form: &Params, notice: Html) -> PageResult {
    let list: CaseList = v.get_as("/v1/cases").await?;
    let mut cases: Vec<_> = list.cases.iter().collect();
    cases.sort_by_key(|case| case.closed.is_some());
    let (shown, pagination) = paginate(v, PATH, "from", form, &cases);
    let content = html! {
        (notice)
        div.stack.narrow {
            p.muted { (t!(v, "cases-hint")) }
            @if shown.is_empty() { section.card { (ui::empty(&t!(v, "cases-none"), html! {})) } }
            @for case in shown { (card(v, case, form)) }
            (pagination)
        }
    };
    Ok(v.page(&t!(v, "cases"), content))
}

fn card(v: &Visitor, case: &StoredCase, form: &Params) -> Html {
    let (id, is_open) = (&case.id.to_string(), case.closed.is_none());
    let facts = ui::facts(&[
        (t!(v, "case-subject"), ui::user_text(Some(&case.subject))),
        (
            t!(v, "case-detail"),
            html! { span lang="en" { (ui::user_text(Some(&case.detail))) } },
        ),
        (t!(v, "case-opened"), v.time(case.opened)),
        (
            t!(v, "case-suspended"),
            html! { @for it in &case.suspensions { p { span.id { (it.target) } ": " (v.time(it.until)) } } },
        ),
        (
            t!(v, "case-closed"),
            html! { @if let Some(closed) = case.closed { (v.time(closed)) } },
        ),
        (t!(v, "case-closed-by"), ui::user_text(case.closed_by.as_deref())),
        (t!(v, "controls-note"), ui::user_text(case.note.as_deref())),
    ]);
    let field = note_field(id);
    let fields = html! {
        (Field::new(&field, t!(v, "case-finding"), form.get(&field)).hint(t!(v, "controls-note-hint")).required())
        p.actions { button { (t!(v, "case-close", id = id)) } }
    };
    let needs_approver = is_open && case.needs_approver;
    let body = html! {
        (facts)
        @if needs_approver { p.muted { (t!(v, "case-needs-approver")) } }
        @if !case.suspensions.is_empty() { p.muted { (t!(v, "case-lifts-suspensions")) } }
        @if is_open && v.can("closeCase") && (!needs_approver || v.can("approveProposal")) {
            (ui::form(v, &format!("{PATH}/{id}/close"), fields))
        }
    };
    let badge = match is_open {
        true => ui::badge(Tone::Warn, &t!(v, "case-open")),
        false => ui::badge(Tone::Neutral, &t!(v, "case-closed")),
    };
    let title = t!(v, "case-title", id = id, kind = label(v, "case-kind", &case.kind));
    ui::card_with(&title, badge, body)
}
