//! One person: their accounts, what an erasure covers, and the forms that order or cancel it.
//!
//! A change names the accounts that its page showed, never the owner, who may have gained an account since.
//! The fields `owner` and `account_ids` only say which page to return to.

use super::{STATUS_API, erasures, export, selection_url, settings, split_ids, warnings, with_named_person};
use crate::compliance::{complaint, finish, hidden_id};
use crate::controls::label;
use crate::layout::PageResult;
use crate::params::{Params, url};
use crate::problem::Problem;
use crate::ui::{self, Field, Tone};
use crate::visitor::Visitor;
use api_types::privacy::ErasureStatus;
use api_types::privacy::{
    AccountIds, CancelErasure, ErasePerson, PersonAccountStatus, PersonStatus, PrivacyStatus, StoredErasure,
};
use api_types::values::{List, Uint64};
use axum::response::Response;
use maud::{Html, html};
use serde_json::Value;

pub(in crate::compliance) const PATH: &str = "/console/data-requests/person";
pub(in crate::compliance) const ERASE_PATH: &str = "/console/data-requests/erase";
pub(in crate::compliance) const CANCEL_PATH: &str = "/console/data-requests/cancel";
const API: &str = "/v1/persons";

pub(in crate::compliance) async fn show(v: Visitor, query: Params) -> PageResult {
    page(&v, &query, html! {}).await
}

/// A name arrives by `POST`, so that only ids reach the address.
pub(in crate::compliance) async fn find_by_name(v: Visitor, form: Params) -> PageResult {
    let location = with_named_person(&v, &form)
        .await
        .map(|selection| selection_url(PATH, &selection, ""));
    finish(&v, location, async |notice| {
        erasures::page(&v, &form, notice).await
    })
    .await
}

/// The form is posted twice: the first time shows what will happen, and the second time, with `confirmed`, does it.
pub(in crate::compliance) async fn erase(v: Visitor, form: Params) -> PageResult {
    v.require("erasePerson")?;
    let result = if form.get("confirmed") == "yes" {
        let body = ErasePerson {
            owner: None,
            account_ids: Some(shown_accounts(&form)?),
            reference: form.get("reference").into(),
            immediately: Some(is_immediate(&form)),
        };
        v.post(&format!("{API}/erase"), &body).await
    } else {
        match confirmation(&v, &form).await {
            Ok(page) => return Ok(page),
            Err(problem) => Err(problem),
        }
    };
    return_to_person(&v, &form, result).await
}

pub(in crate::compliance) async fn cancel(v: Visitor, form: Params) -> PageResult {
    let body = CancelErasure {
        owner: None,
        account_ids: Some(shown_accounts(&form)?),
    };
    let result = v.post(&format!("{API}/cancel"), &body).await;
    return_to_person(&v, &form, result).await
}

async fn return_to_person(v: &Visitor, form: &Params, result: Result<Value, Problem>) -> PageResult {
    let location = result.map(|_| selection_url(PATH, form, ""));
    finish(v, location, async |notice| page(v, form, notice).await).await
}

fn shown_accounts(form: &Params) -> Result<AccountIds, Problem> {
    let ids = split_ids(form.get("shown")).into_iter().map(hidden_id);
    ids.collect::<Result<_, _>>().map(List)
}

fn is_immediate(form: &Params) -> bool {
    form.get("immediately") == "true"
}

fn can_be_cancelled(account: &PersonAccountStatus) -> bool {
    account.erasure.as_ref().is_some_and(|it| it.due.is_some())
}

/// The state of privacy, or `None` if the visitor may not read it.
async fn privacy_status(v: &Visitor) -> Result<Option<PrivacyStatus>, Problem> {
    match v.can("getPrivacy") {
        true => v.get_as(STATUS_API).await.map(Some),
        false => Ok(None),
    }
}

async fn find(v: &Visitor, form: &Params) -> Result<PersonStatus, Problem> {
    if form.get("owner").is_empty() && split_ids(form.get("account_ids")).is_empty() {
        return Err(complaint("nobody_named"));
    }
    v.get_as(&selection_url(API, form, "")).await
}

async fn page(v: &Visitor, form: &Params, notice: Html) -> PageResult {
    let person = match find(v, form).await {
        Ok(person) => person,
        Err(problem) => {
            let search = async |reason| erasures::page(v, form, html! { (notice) (reason) }).await;
            return finish(v, Err(problem), search).await;
        }
    };
    let status = privacy_status(v).await?;
    let accounts = &person.accounts;
    let pending: Vec<_> = accounts.iter().filter(|it| can_be_cancelled(it)).collect();
    let has_readable = accounts.iter().any(|it| it.erasure.is_none());
    let export = html! {
        p.muted { (export::hint(v)) }
        p.actions { a.button href=(selection_url(export::PATH, form, "")) { (t!(v, "person-export-download")) } }
    };
    let cancel = html! {
        (hidden_fields(form, pending.iter().copied()))
        p.muted { (t!(v, "erasure-cancel-hint")) }
        p.actions { button { (t!(v, "erasure-cancel")) } }
    };
    let content = html! {
        (notice)
        @if let Some(status) = &status { (warnings(v, status)) }
        (summary(v, &person))
        div.columns {
            @if v.can("exportPerson") { (ui::card(&t!(v, "person-export"), export)) }
            @if v.can("erasePerson") && (has_readable || !pending.is_empty()) {
                (ui::card(&t!(v, "person-erase"), erase_form(v, accounts, status.as_ref(), form)))
            }
            @if v.can("cancelErasure") && !pending.is_empty() {
                (ui::card(&t!(v, "erasure-cancel"), ui::form(v, CANCEL_PATH, cancel)))
            }
        }
    };
    Ok(v.page(&t!(v, "person-title"), content))
}

fn hidden_fields<'a>(form: &Params, shown: impl IntoIterator<Item = &'a PersonAccountStatus>) -> Html {
    let ids: Vec<String> = shown.into_iter().map(|it| it.account_id.to_string()).collect();
    html! {
        @for name in ["owner", "account_ids"] { (ui::hidden(name, form.get(name))) }
        (ui::hidden("shown", &ids.join(",")))
    }
}

fn status_badge(v: &Visitor, status: ErasureStatus) -> Html {
    let tone = match status {
        ErasureStatus::Pending | ErasureStatus::Suppressed => Tone::Warn,
        ErasureStatus::Destroyed => Tone::Good,
        _ => Tone::Neutral,
    };
    ui::badge(tone, &label(v, "person-status", status.name()))
}

/// The accounts, and the text that an erasure covers.
fn summary(v: &Visitor, person: &PersonStatus) -> Html {
    let head = html! {
        th { (t!(v, "compliance-account")) } th { (t!(v, "compliance-status")) }
        th.secondary { (t!(v, "erasure-ordered")) } th { (t!(v, "erasure-key")) }
    };
    let rows = html! {
        @for account in &person.accounts {
            @let (id, erasure) = (account.account_id, &account.erasure);
            tr {
                td {
                    a.id href={ "/console/accounts/" (id) } { (id) }
                    div { bdi { (account.name.as_deref().unwrap_or_default()) } }
                    @if account.has_balance { div.muted { (t!(v, "person-has-balance")) } }
                }
                td {
                    (status_badge(v, account.status))
                    @if let Some(obstacle) = account.obstacle.as_deref() { div.error lang="en" { bdi { (obstacle) } } }
                }
                td.secondary { @if let Some(erasure) = erasure { (ordered_with_reference(v, erasure)) } }
                td { @if let Some(erasure) = erasure { (erasures::key_state(v, erasure)) } }
            }
        }
    };
    let count = |title: String, count: Uint64, hint: String| {
        ui::stat(&title, &v.count(count), "", html! { p.muted { (hint) } })
    };
    let title = t!(v, "accounts");
    html! {
        (ui::card_with(&title, status_badge(v, person.status), ui::table(&title, head, rows)))
        div.grid {
            (count(t!(v, "person-transfers"), person.transfers_with_text, t!(v, "person-transfers-hint")))
            (count(t!(v, "person-shared"), person.shared_transfers, t!(v, "person-shared-hint")))
            (count(t!(v, "person-suppressed"), person.suppressed_only, t!(v, "person-suppressed-hint")))
            @if let Some(cases) = person.cases { (count(t!(v, "person-cases"), cases, t!(v, "person-cases-hint"))) }
        }
        (ui::card(&t!(v, "person-remains"), html! { @for sentence in &person.remains { p lang="en" { (sentence) } } }))
    }
}

fn ordered_with_reference(v: &Visitor, erasure: &StoredErasure) -> Html {
    html! { (erasures::ordered(v, erasure)) div { bdi { (erasure.reference) } } }
}

fn erase_form(
    v: &Visitor,
    accounts: &[PersonAccountStatus],
    status: Option<&PrivacyStatus>,
    form: &Params,
) -> Html {
    if status.is_some_and(|it| !it.enabled) {
        return html! { p { (t!(v, "person-privacy-off")) } p { a href=(settings::PATH) { (t!(v, "privacy")) } } };
    }
    if accounts.iter().any(|it| it.obstacle.is_some()) {
        return html! { p { (t!(v, "person-obstacles")) } };
    }
    // A repeated order can only bring the destruction forward.
    let is_repeated = accounts.iter().all(|it| it.erasure.is_some());
    let fields = html! {
        (hidden_fields(form, accounts))
        (Field::new("reference", t!(v, "erasure-reference"), form.get("reference")).hint(t!(v, "controls-note-hint")).required())
        label.choice {
            input type="checkbox" name="immediately" value="true" checked[is_immediate(form)] required[is_repeated];
            (t!(v, "erasure-immediately"))
        }
        p.actions { button.danger { (t!(v, "erasure-review")) } }
    };
    ui::form(v, ERASE_PATH, fields)
}

async fn confirmation(v: &Visitor, form: &Params) -> Result<Response, Problem> {
    let person: PersonStatus = v.get_as(&url(API, &[("account_ids", form.get("shown"))])).await?;
    let status = privacy_status(v).await?;
    let timing = match (
        is_immediate(form),
        status.as_ref().map(|it| it.retention.grace_days),
    ) {
        (true, _) | (_, Some(0)) => t!(v, "erasure-timing-now"),
        (false, Some(days)) => t!(v, "erasure-timing-days", days = v.count(days)),
        (false, None) => t!(v, "erasure-timing-grace"),
    };
    let fields = html! {
        (hidden_fields(form, &person.accounts))
        @for name in ["reference", "immediately"] { (ui::hidden(name, form.get(name))) }
        p { (t!(v, "erasure-consequence")) }
        p { strong { (timing) } }
        (ui::facts(&[(t!(v, "erasure-reference"), html! { bdi { (form.get("reference")) } })]))
        p.actions {
            button.danger name="confirmed" value="yes" { (t!(v, "erasure-confirm")) }
            a.button href=(selection_url(PATH, form, "")) { (t!(v, "ops-cancel")) }
        }
    };
    let content = html! {
        @if let Some(status) = &status { (warnings(v, status)) }
        (summary(v, &person))
        section.card.narrow { (ui::form(v, ERASE_PATH, fields)) }
    };
    Ok(v.page(&t!(v, "erasure-question"), content))
}
