//! Sanctions hits and suspicious patterns: the queue, and one case with its evidence and its next steps.

use super::{button, finish, hits_table, review};
use crate::controls::label;
use crate::layout::PageResult;
use crate::money::directory::{Directory, short_id};
use crate::money::readable;
use crate::params::{Params, encode, url};
use crate::ui::{self, Field, Tone};
use crate::visitor::Visitor;
use api_types::compliance::cases::{CaseDetails, CaseStatus, CaseSummary, ComplianceCaseList, TakeCaseStep};
use api_types::compliance::monitoring::{MonitoringStatus, SetMonitoring};
use api_types::values::{Decimal, Uint64};
use axum::extract::Path;
use axum::http::{HeaderValue, header};
use maud::{Html, html};

pub(super) const PATH: &str = "/console/compliance-cases";
const API: &str = "/v1/compliance/cases";
/// An observation shows this many of its accounts and transfers. The export has all of them.
const LINKS_MAX: usize = 12;

pub(super) fn link(v: &Visitor, id: Uint64) -> Html {
    html! { a href={ (PATH) "/" (id) } { (t!(v, "case-number", id = id.to_string())) } }
}

/// What happened, with amounts in the currency of `account`.
fn detail(v: &Visitor, directory: &Directory, text: &str, account: Option<Decimal>) -> String {
    let ledger = account.and_then(|id| directory.account(id)).map(|it| it.ledger);
    readable::text(v, directory, text, ledger)
}

fn status_badge(v: &Visitor, case: &CaseSummary) -> Html {
    let tone = match case.status {
        CaseStatus::Open => Tone::Warn,
        CaseStatus::Escalated => Tone::Bad,
        CaseStatus::Cleared => Tone::Good,
        CaseStatus::Confirmed => Tone::Neutral,
    };
    ui::badge(tone, &label(v, "case-status", case.status.name()))
}

/// A sanctions hit has a name as long as it has its evidence.
fn is_evidence_withheld(case: &CaseSummary) -> bool {
    case.kind == "sanctions_hit"
        && case.name.is_none()
        && matches!(case.status, CaseStatus::Cleared | CaseStatus::Confirmed)
}

pub(super) async fn list(v: Visitor, query: Params) -> PageResult {
    queue(&v, &query, html! {}).await
}

pub(super) async fn switch_monitoring(v: Visitor, form: Params) -> PageResult {
    if review::is_due(&form) {
        let setting = review::switch(&v, t!(v, "monitoring"), form.get("enabled") == "true");
        return Ok(review::page(&v, PATH, &form, html! {}, &[setting]));
    }
    let switched = v
        .put(
            "/v1/aml/rules",
            &SetMonitoring {
                enabled: form.get("enabled") == "true",
                rules: None,
            },
        )
        .await;
    finish(&v, switched.map(|_| PATH.to_owned()), async |notice| {
        queue(&v, &Params::default(), notice).await
    })
    .await
}

async fn queue(v: &Visitor, query: &Params, notice: Html) -> PageResult {
    let (view, before) = (query.get("view"), query.get("before"));
    let assignee = if view == "mine" {
        v.name().unwrap_or_default()
    } else {
        ""
    };
    let only_open = (view != "all").to_string();
    let list: ComplianceCaseList = v
        .get_as(&url(
            API,
            &[("open", &only_open), ("assignee", assignee), ("before", before)],
        ))
        .await?;
    let accounts: Vec<Decimal> = list
        .cases
        .iter()
        .flat_map(|it| readable::accounts_in(&it.detail).into_iter().chain(it.account_id))
        .collect();
    let directory = Directory::load(v, &accounts).await?;
    let monitoring = match v.can("getMonitoringRules") {
        true => Some(v.get_as::<MonitoringStatus>("/v1/aml/rules").await?),
        false => None,
    };
    let head = html! {
        th { (t!(v, "case")) } th { (t!(v, "case-subject")) } th { (t!(v, "compliance-status")) }
        th.secondary { (t!(v, "case-assignee")) } th.secondary { (t!(v, "case-opened")) }
    };
    let rows = html! {
        @for case in &list.cases {
            tr {
                td { (link(v, case.id)) div.muted { (label(v, "case-kind", &case.kind)) } }
                td {
                    @if is_evidence_withheld(case) { em { (t!(v, "case-name-withheld")) } } @else { strong { bdi { (case.name.as_deref().unwrap_or_default()) } } }
                    @if let Some(id) = case.account_id.filter(|_| case.kind != "sanctions_hit") { (directory.link(v, id)) }
                    div.muted lang="en" { (detail(v, &directory, &case.detail, case.account_id)) }
                }
                td { (status_badge(v, case)) }
                td.secondary { bdi { (case.assignee.as_deref().unwrap_or_default()) } }
                td.secondary { (v.time(case.opened)) }
            }
        }
    };
    let first = (!before.is_empty()).then(|| url(PATH, &[("view", view)]));
    let next = list
        .next_before
        .map(|before| url(PATH, &[("view", view), ("before", &before.to_string())]));
    let content = html! {
        (notice)
        p.actions {
            @for (name, key) in [("", "cases-view-open"), ("mine", "cases-view-mine"), ("all", "cases-view-all")] {
                a.button href=(url(PATH, &[("view", name)])) aria-current=[(view == name).then_some("true")] { (t!(v, key)) }
            }
            @if v.can("listClearances") { a.button href=(super::clearances::PATH) { (t!(v, "clearances")) } }
        }
        section.card {
            @if list.cases.is_empty() {
                (ui::empty(&t!(v, "cases-none"), html! { p.muted { (t!(v, "compliance-cases-hint")) } }))
            } @else {
                (ui::table(&t!(v, "compliance-cases"), head, rows))
            }
            (ui::pagination(v, first.as_deref(), next.as_deref()))
        }
        @if let Some(status) = &monitoring { (monitoring_card(v, status)) }
    };
    Ok(v.page(&t!(v, "compliance-cases"), content))
}

fn monitoring_card(v: &Visitor, status: &MonitoringStatus) -> Html {
    let is_on = status.enabled;
    let (tone, state, switch) = match is_on {
        true => (Tone::Good, "compliance-on", "monitoring-turn-off"),
        false => (Tone::Neutral, "compliance-off", "monitoring-turn-on"),
    };
    let body = html! {
        p.muted { (t!(v, "monitoring-hint")) }
        @if is_on { details { summary { (t!(v, "controls-rules-in-force")) } pre { (format!("{:#}", serde_json::json!(status.rules))) } } }
        @if v.can("setMonitoringRules") { (button(v, PATH, &t!(v, switch), &[("enabled", &(!is_on).to_string()), review::FIELD])) }
    };
    ui::card_with(&t!(v, "monitoring"), ui::badge(tone, &t!(v, state)), body)
}

pub(super) async fn show(v: Visitor, Path(id): Path<String>) -> PageResult {
    page(&v, &id, &Params::default(), html! {}).await
}

pub(super) async fn step(v: Visitor, Path(id): Path<String>, form: Params) -> PageResult {
    let body = TakeCaseStep {
        step: form.get("step").to_owned(),
        assignee: form.given("assignee").map(Into::into),
        note: form.given("note").map(Into::into),
    };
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

async fn page(v: &Visitor, id: &str, form: &Params, notice: Html) -> PageResult {
    let details: CaseDetails = v.get_as(&format!("{API}/{}", encode(id))).await?;
    let case = &details.summary;
    let observed = details.observations.iter();
    let accounts = observed.flat_map(|it| it.account_ids.iter().take(LINKS_MAX));
    let accounts = accounts.chain(details.customers.iter().flat_map(|it| &it.account_ids));
    let directory = Directory::load(v, &accounts.copied().collect::<Vec<_>>()).await?;
    let facts = ui::facts(&[
        (t!(v, "case-screened-name"), ui::user_text(case.name.as_deref())),
        (
            t!(v, "clearance-scope"),
            ui::user_text(details.account_number.as_deref()),
        ),
        (t!(v, "case-field"), ui::user_text(details.field.as_deref())),
        (t!(v, "case-metadata"), ui::user_text(details.metadata.as_deref())),
        (t!(v, "case-opened"), v.time(case.opened)),
        (t!(v, "case-assignee"), ui::user_text(case.assignee.as_deref())),
    ]);
    let evidence = html! {
        @if is_evidence_withheld(case) { (ui::notice(Tone::Neutral, t!(v, "case-evidence-withheld"))) }
        @if !details.confirmed_cases.is_empty() {
            (ui::notice(Tone::Warn, html! { (t!(v, "case-confirmed-namesakes")) @for &id in &details.confirmed_cases { " " (link(v, id)) } }))
        }
        @for customer in &details.customers {
            @let effect = if customer.frozen { t!(v, "case-customer-frozen") } else { t!(v, "case-customer-to-freeze") };
            (ui::notice(Tone::Warn, html! { (effect) @for &id in &customer.account_ids { br; (directory.link_with_number(v, id)) } }))
            @if customer.incomplete { (ui::notice(Tone::Neutral, t!(v, "case-customer-incomplete"))) }
        }
        (facts)
        @if !details.hits.is_empty() { (hits_table(v, &details.hits)) }
        @if v.can("exportComplianceCase") {
            p.actions { a.button href={ (PATH) "/" (case.id) "/evidence" } { (t!(v, "case-export")) } }
        }
    };
    let is_open = matches!(case.status, CaseStatus::Open | CaseStatus::Escalated);
    let content = html! {
        (notice)
        @if case.status == CaseStatus::Cleared && !details.hits.is_empty() { (ui::notice(Tone::Good, t!(v, "case-cleared-hint"))) }
        (ui::card_with(&t!(v, "case-evidence"), status_badge(v, case), evidence))
        (ui::card(&t!(v, "case-observations", count = v.count(case.observation_count)), observations(v, &details, &directory)))
        @if !details.history.is_empty() { (ui::card(&t!(v, "case-history"), history(v, &details))) }
        @if is_open && v.can("updateComplianceCase") { (steps(v, case, form)) }
        @if case.status == CaseStatus::Confirmed && case.kind == "sanctions_hit" && v.can("updateComplianceCase") { (reopening(v, case, form)) }
    };
    Ok(v.page(
        &t!(
            v,
            "case-title",
            id = case.id.to_string(),
            kind = label(v, "case-kind", &case.kind)
        ),
        content,
    ))
}

fn observations(v: &Visitor, details: &CaseDetails, directory: &Directory) -> Html {
    let head = html! {
        th { (t!(v, "compliance-time")) } th { (t!(v, "case-detail")) }
        th { (t!(v, "accounts")) } th.secondary { (t!(v, "transfers")) }
    };
    let rows = html! {
        @for it in &details.observations {
            tr {
                td { (v.time(it.timestamp)) }
                td lang="en" { (detail(v, directory, &it.detail, it.account_ids.first().copied())) }
                td { @for &id in it.account_ids.iter().take(LINKS_MAX) { div { (directory.link(v, id)) } } }
                td.secondary { @for &id in it.transfer_ids.iter().take(LINKS_MAX) { div { a.id.unbroken href={ "/console/transfers/" (id) } { (short_id(id)) } } } }
            }
        }
    };
    ui::table(&t!(v, "case-detail"), head, rows)
}

fn history(v: &Visitor, details: &CaseDetails) -> Html {
    let head = html! { th { (t!(v, "compliance-time")) } th { (t!(v, "case-step")) } th { (t!(v, "controls-note")) } };
    let rows = html! {
        @for event in &details.history {
            tr {
                td { (v.time(event.timestamp)) div.muted { bdi { (event.user.as_deref().unwrap_or_default()) } } }
                td { (label(v, "case-step", &event.step)) " " bdi { (event.assignee.as_deref().unwrap_or_default()) } }
                td { @for line in event.note.as_deref().unwrap_or_default().lines() { div { bdi { (line) } } } }
            }
        }
    };
    ui::table(&t!(v, "case-history"), head, rows)
}

fn reopening(v: &Visitor, case: &CaseSummary, form: &Params) -> Html {
    let fields = html! {
        (Field::new("note", t!(v, "controls-note"), form.get("note")).lines(3).required())
        p.actions { button name="step" value="reopen" { (t!(v, "case-do-reopen")) } }
    };
    ui::card(
        &t!(v, "case-do-reopen"),
        ui::form(v, &format!("{PATH}/{}", case.id), fields),
    )
}

fn steps(v: &Visitor, case: &CaseSummary, form: &Params) -> Html {
    let action = format!("{PATH}/{}", case.id);
    let further_step = if case.status == CaseStatus::Escalated {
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
        .unwrap_or(v.name().unwrap_or_default());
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
