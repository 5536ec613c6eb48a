//! Sanctions hits and suspicious patterns: the queue, and one case with its evidence and its next steps.

use super::{button, finish, given, hits_table};
use crate::controls::label;
use crate::json::Json as _;
use crate::layout::PageResult;
use crate::money::directory::{Directory, short_id};
use crate::params::{Params, encode, url};
use crate::ui::{self, Field, Tone};
use crate::visitor::Visitor;
use axum::extract::Path;
use axum::http::{HeaderValue, header};
use maud::{Markup, html};
use serde_json::{Value, json};

pub(super) const PATH: &str = "/console/compliance-cases";
const API: &str = "/v1/compliance/cases";
/// An observation shows this many of its accounts and transfers. The export has all of them.
const LINKS_MAX: usize = 12;

pub(super) fn link(v: &Visitor, id: &str) -> Markup {
    html! { a href={ (PATH) "/" (id) } { (t!(v, "case-number", id = id)) } }
}

fn status_badge(v: &Visitor, case: &Value) -> Markup {
    let tone = match case.text("status") {
        "open" => Tone::Warn,
        "escalated" => Tone::Bad,
        "cleared" => Tone::Good,
        _ => Tone::Neutral,
    };
    ui::badge(tone, &label(v, "case-status", case.text("status")))
}

/// A sanctions hit has a name as long as it has its evidence.
fn is_evidence_withheld(case: &Value) -> bool {
    case["kind"] == "sanctions_hit"
        && case["name"].is_null()
        && matches!(case.text("status"), "cleared" | "confirmed")
}

pub(super) async fn list(v: Visitor, query: Params) -> PageResult {
    queue(&v, &query, html! {}).await
}

pub(super) async fn switch_monitoring(v: Visitor, form: Params) -> PageResult {
    let switched = v
        .put(
            "/v1/aml/rules",
            &json!({ "enabled": form.get("enabled") == "true" }),
        )
        .await;
    finish(&v, switched.map(|_| PATH.to_owned()), async |notice| {
        queue(&v, &Params::default(), notice).await
    })
    .await
}

async fn queue(v: &Visitor, query: &Params, notice: Markup) -> PageResult {
    let (view, before) = (query.get("view"), query.get("before"));
    let assignee = if view == "mine" { v.me.text("name") } else { "" };
    let only_open = (view != "all").to_string();
    let list = v
        .get(&url(
            API,
            &[("open", &only_open), ("assignee", assignee), ("before", before)],
        ))
        .await?;
    let is_monitoring = match v.can("getMonitoringRules") {
        true => Some(v.get("/v1/aml/rules").await?["enabled"] == true),
        false => None,
    };
    let head = html! {
        th { (t!(v, "case")) } th { (t!(v, "case-subject")) } th { (t!(v, "compliance-status")) }
        th.secondary { (t!(v, "case-assignee")) } th.secondary { (t!(v, "case-opened")) }
    };
    let rows = html! {
        @for case in list.list("cases") {
            tr {
                td { (link(v, case.text("id"))) div.muted { (label(v, "case-kind", case.text("kind"))) } }
                td {
                    @if is_evidence_withheld(case) { em { (t!(v, "case-name-withheld")) } } @else { strong { bdi { (case.text("name")) } } }
                    div.muted lang="en" { (case.text("detail")) }
                }
                td { (status_badge(v, case)) }
                td.secondary { bdi { (case.text("assignee")) } }
                td.secondary { (v.time(case.number("opened"))) }
            }
        }
    };
    let first = (!before.is_empty()).then(|| url(PATH, &[("view", view)]));
    let next = list["next_before"]
        .as_str()
        .map(|before| url(PATH, &[("view", view), ("before", before)]));
    let content = html! {
        (notice)
        p.actions {
            @for (name, key) in [("", "cases-view-open"), ("mine", "cases-view-mine"), ("all", "cases-view-all")] {
                a.button href=(url(PATH, &[("view", name)])) aria-current=[(view == name).then_some("true")] { (t!(v, key)) }
            }
        }
        section.card {
            @if list.list("cases").is_empty() {
                (ui::empty(&t!(v, "cases-none"), html! { p.muted { (t!(v, "compliance-cases-hint")) } }))
            } @else {
                (ui::table(&t!(v, "compliance-cases"), head, rows))
            }
            (ui::pagination(v, first.as_deref(), next.as_deref()))
        }
        @if let Some(is_on) = is_monitoring { (monitoring_card(v, is_on)) }
    };
    Ok(v.page(&t!(v, "compliance-cases"), content))
}

fn monitoring_card(v: &Visitor, is_on: bool) -> Markup {
    let (tone, state, switch) = match is_on {
        true => (Tone::Good, "compliance-on", "monitoring-turn-off"),
        false => (Tone::Neutral, "compliance-off", "monitoring-turn-on"),
    };
    let body = html! {
        p.muted { (t!(v, "monitoring-hint")) }
        @if v.can("setMonitoringRules") { (button(v, PATH, &t!(v, switch), &[("enabled", &(!is_on).to_string())])) }
    };
    ui::card_with(&t!(v, "monitoring"), ui::badge(tone, &t!(v, state)), body)
}

pub(super) async fn show(v: Visitor, Path(id): Path<String>) -> PageResult {
    page(&v, &id, &Params::default(), html! {}).await
}

pub(super) async fn step(v: Visitor, Path(id): Path<String>, form: Params) -> PageResult {
    let body = given(&["step", "assignee", "note"].map(|name| (name, form.get(name))));
    let taken = v.post(&format!("{API}/{}/steps", encode(&id)), &body).await;
    let location = format!("{PATH}/{}", encode(&id));
    finish(&v, taken.map(|_| location), async |notice| {
        page(&v, &id, &form, notice).await
    })
    .await
}

pub(super) async fn export(v: Visitor, Path(id): Path<u64>) -> PageResult {
    let mut response = v.download(&format!("{API}/{id}/evidence")).await?;
    let disposition = HeaderValue::from_str(&format!("attachment; filename=\"case-{id}.json\""));
    response
        .headers_mut()
        .extend(disposition.ok().map(|value| (header::CONTENT_DISPOSITION, value)));
    Ok(response)
}

async fn page(v: &Visitor, id: &str, form: &Params, notice: Markup) -> PageResult {
    let case = v.get(&format!("{API}/{}", encode(id))).await?;
    let observed = case.list("observations").iter();
    let accounts = observed.flat_map(|it| it.list("account_ids").iter().take(LINKS_MAX));
    let directory = Directory::load(
        v,
        &accounts.map(|id| json!({ "account_id": id })).collect::<Vec<_>>(),
    )
    .await?;
    let text = |field: &str| html! { @if !case.text(field).is_empty() { bdi { (case.text(field)) } } };
    let facts = ui::facts(&[
        (t!(v, "case-screened-name"), text("name")),
        (t!(v, "case-field"), text("field")),
        (t!(v, "case-metadata"), text("metadata")),
        (t!(v, "case-opened"), v.time(case.number("opened"))),
        (t!(v, "case-assignee"), text("assignee")),
    ]);
    let evidence = html! {
        @if is_evidence_withheld(&case) { (ui::notice(Tone::Neutral, t!(v, "case-evidence-withheld"))) }
        (facts)
        @if !case.list("hits").is_empty() { (hits_table(v, case.list("hits"))) }
        @if v.can("exportComplianceCase") {
            p.actions { a.button href={ (PATH) "/" (case.text("id")) "/evidence" } { (t!(v, "case-export")) } }
        }
    };
    let is_open = matches!(case.text("status"), "open" | "escalated");
    let content = html! {
        (notice)
        @if case["status"] == "cleared" && !case.list("hits").is_empty() { (ui::notice(Tone::Good, t!(v, "case-cleared-hint"))) }
        (ui::card_with(&t!(v, "case-evidence"), status_badge(v, &case), evidence))
        (ui::card(&t!(v, "case-observations", count = v.count(case.number("observation_count"))), observations(v, &case, &directory)))
        @if !case.list("history").is_empty() { (ui::card(&t!(v, "case-history"), history(v, &case))) }
        @if is_open && v.can("updateComplianceCase") { (steps(v, &case, form)) }
    };
    Ok(v.page(
        &t!(
            v,
            "case-title",
            id = case.text("id"),
            kind = label(v, "case-kind", case.text("kind"))
        ),
        content,
    ))
}

fn observations(v: &Visitor, case: &Value, directory: &Directory) -> Markup {
    fn ids<'a>(observation: &'a Value, field: &str) -> impl Iterator<Item = &'a str> {
        observation
            .list(field)
            .iter()
            .take(LINKS_MAX)
            .filter_map(Value::as_str)
    }
    let head = html! {
        th { (t!(v, "compliance-time")) } th { (t!(v, "case-detail")) }
        th { (t!(v, "accounts")) } th.secondary { (t!(v, "transfers")) }
    };
    let rows = html! {
        @for it in case.list("observations") {
            tr {
                td { (v.time(it.number("timestamp"))) }
                td lang="en" { (it.text("detail")) }
                td { @for id in ids(it, "account_ids") { div { (directory.link(v, id)) } } }
                td.secondary { @for id in ids(it, "transfer_ids") { div { a.id href={ "/console/transfers/" (id) } { (short_id(id)) } } } }
            }
        }
    };
    ui::table(&t!(v, "case-detail"), head, rows)
}

fn history(v: &Visitor, case: &Value) -> Markup {
    let head = html! { th { (t!(v, "compliance-time")) } th { (t!(v, "case-step")) } th { (t!(v, "controls-note")) } };
    let rows = html! {
        @for event in case.list("history") {
            tr {
                td { (v.time(event.number("timestamp"))) div.muted { bdi { (event.text("user")) } } }
                td { (label(v, "case-step", event.text("step"))) " " bdi { (event.text("assignee")) } }
                td { @for line in event.text("note").lines() { div { bdi { (line) } } } }
            }
        }
    };
    ui::table(&t!(v, "case-history"), head, rows)
}

fn steps(v: &Visitor, case: &Value, form: &Params) -> Markup {
    let action = format!("{PATH}/{}", case.text("id"));
    let further_step = if case["status"] == "escalated" {
        "confirm"
    } else {
        "escalate"
    };
    let decide = html! {
        (Field::new("note", t!(v, "controls-note"), form.get("note")).lines(3).hint(t!(v, "case-note-hint")).required())
        p.actions {
            @for step in ["comment", "clear", further_step] {
                button name="step" value=(step) { (t!(v, &format!("case-do-{step}"))) }
            }
        }
    };
    let assignee = Some(form.get("assignee"))
        .filter(|name| !name.is_empty())
        .unwrap_or(v.me.text("name"));
    let assign = html! {
        (Field::new("assignee", t!(v, "compliance-user"), assignee).required())
        p.actions { button name="step" value="assign" { (t!(v, "case-do-assign")) } }
    };
    html! {
        div.columns {
            (ui::card(&t!(v, "case-decide"), ui::form(v, &action, decide)))
            (ui::card(&t!(v, "case-assignee"), ui::form(v, &action, assign)))
        }
    }
}
