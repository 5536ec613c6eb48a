//! Sanctions hits and suspicious patterns: the queue, and one case with its evidence and its next steps.

use super::{finish, hits_table, monitoring};
use crate::controls::label;
use crate::layout::PageResult;
use crate::money::directory::{Directory, short_id};
use crate::money::readable;
use crate::params::{Params, encode, url};
use crate::ui::{self, Field, Tone};
use crate::visitor::Visitor;
use api_types::compliance::cases::{
    CaseDetails, CaseObservation, CaseStatus, CaseSummary, ComplianceCaseList, TakeCaseStep,
};
use api_types::payments::Party;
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

/// `query` is the page's query, or the refused form of the monitoring card.
pub(super) async fn queue(v: &Visitor, query: &Params, notice: Html) -> PageResult {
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
    let monitoring_card = monitoring::card(v, query).await?;
    let head = html! {
        th { (t!(v, "case")) } th { (t!(v, "case-subject")) } th { (t!(v, "compliance-status")) }
        th.secondary { (t!(v, "case-assignee")) } th.secondary { (t!(v, "case-opened")) }
    };
    let rows = html! {
        @for case in &list.cases {
            tr {
                td {
                    (link(v, case.id))
                    @for kind in std::iter::once(&case.kind).chain(&case.other_rules) { div.muted { (label(v, "case-kind", kind)) } }
                }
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
        (monitoring_card)
    };
    Ok(v.page(&t!(v, "compliance-cases"), content))
}

pub(super) async fn show(v: Visitor, Path(id): Path<String>) -> PageResult {
    page(&v, &id, &Params::default(), html! {}).await
}

pub(super) async fn step(v: Visitor, Path(id): Path<String>, form: Params) -> PageResult {
    let body = TakeCaseStep {
        step: form.get("step").to_owned(),
        assignee: form.given("assignee").map(Into::into),
        note: form.given("note").map(Into::into),
        observation_count: form.get("observation_count").parse().ok().map(Uint64),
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
    let cited = details.observations.iter().flat_map(|it| &it.payments);
    let sides = cited.flat_map(|it| [it.debit_account_id, it.credit_account_id]);
    let directory = Directory::load(v, &accounts.copied().chain(sides).collect::<Vec<_>>()).await?;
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

/// One side of a payment: the party that it states, and the account.
fn side(v: &Visitor, directory: &Directory, account: Decimal, party: Option<&Party>) -> Html {
    let stated = party
        .into_iter()
        .flat_map(|it| [&it.name, &it.account_number])
        .flatten();
    html! { @for text in stated { bdi { (text) } ", " } (directory.link(v, account)) }
}

/// An observation's payments with their amounts and parties, or only their ids if the visitor cannot read them.
fn payments(v: &Visitor, observation: &CaseObservation, directory: &Directory) -> Html {
    let is_unread = |id: &&Decimal| observation.payments.iter().all(|it| it.id != **id);
    html! {
        @for it in &observation.payments {
            div {
                a href={ "/console/transfers/" (it.id) } { (directory.money(v, it.ledger, it.amount)) } " "
                (side(v, directory, it.debit_account_id, it.debtor.as_ref())) " → "
                (side(v, directory, it.credit_account_id, it.creditor.as_ref())) " "
                span.muted { (v.time(it.timestamp)) }
            }
        }
        @for &id in observation.transfer_ids.iter().filter(is_unread).take(LINKS_MAX) {
            div { a.id.unbroken href={ "/console/transfers/" (id) } { (short_id(id)) } }
        }
    }
}

fn observations(v: &Visitor, details: &CaseDetails, directory: &Directory) -> Html {
    let head = html! {
        th { (t!(v, "compliance-time")) } th { (t!(v, "case-detail")) }
        th { (t!(v, "accounts")) }
    };
    let rows = html! {
        @for it in &details.observations {
            tr {
                td { (v.time(it.timestamp)) }
                td {
                    @if let Some(rule) = &it.rule { strong { (label(v, "case-kind", rule)) } }
                    div lang="en" { (detail(v, directory, &it.detail, it.account_ids.first().copied())) }
                    (payments(v, it, directory))
                }
                td { @for &id in it.account_ids.iter().take(LINKS_MAX) { div { (directory.link(v, id)) } } }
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
        (ui::hidden("observation_count", &case.observation_count.to_string()))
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
