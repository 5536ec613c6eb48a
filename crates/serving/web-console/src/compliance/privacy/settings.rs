//! The state of privacy, the legal holds, the retention periods, and the rule for card numbers.

use super::{STATUS_API, person, person_field, selection_fields, split_ids, warnings, with_named_person};
use crate::compliance::review::{self, Setting};
use crate::compliance::{button, complaint, finish, given};
use crate::layout::PageResult;
use crate::money::directory::short_id;
use crate::operations::confirmation::Confirmation;
use crate::params::{Params, url};
use crate::problem::Problem;
use crate::ui::{self, Field, Tone};
use crate::visitor::Visitor;
use api_types::privacy::{
    EnablePrivacy, PrivacyStatus, ReleaseLegalHold, RetentionPeriods, SetCardNumberRule, StoredLegalHold,
};
use api_types::values::Decimal;
use axum::http::StatusCode;
use maud::{Html, html};
use serde_json::Value;

pub(in crate::compliance) const PATH: &str = "/console/privacy";
const HOLDS_API: &str = "/v1/legal-holds";
const PERIODS: [&str; 3] = ["customer_text_days", "closed_cases_days", "grace_days"];
/// A hold shows this many of its accounts at once.
const LINKS_MAX: usize = 12;

pub(in crate::compliance) async fn show(v: Visitor) -> PageResult {
    page(&v, &Params::default(), html! {}).await
}

pub(in crate::compliance) async fn change(v: Visitor, form: Params) -> PageResult {
    // A shorter period can erase data, so scripts must confirm it too.
    if form.get("action") == "retention"
        && form.get("confirmed") != "yes"
        && let Ok(periods) = retention_body(&form)
    {
        return review_retention(&v, &form, &periods).await;
    }
    if form.get("action") == "card_numbers" && review::is_due(&form) {
        let status: PrivacyStatus = v.get_as(STATUS_API).await?;
        let setting = Setting {
            name: t!(v, "card-numbers-exempt"),
            old: status.card_number_exemptions.join(", "),
            new: Vec::from_iter(exempt_fields(&form)).join(", "),
        };
        return Ok(review::page(&v, PATH, &form, html! {}, &[setting]));
    }
    if let Some(page) = confirmation(&v, &form).and_then(|it| it.ask(&v, &form)) {
        return Ok(page);
    }
    let location = apply(&v, &form).await.map(|_| PATH.to_owned());
    finish(&v, location, async |notice| page(&v, &form, notice).await).await
}

async fn review_retention(v: &Visitor, form: &Params, new: &RetentionPeriods) -> PageResult {
    let status: PrivacyStatus = v.get_as(STATUS_API).await?;
    // In the order of `PERIODS`.
    let texts = |it: &RetentionPeriods| {
        [it.customer_text_days, it.closed_cases_days, Some(it.grace_days)]
            .map(|days| days.map_or_else(|| t!(v, "retention-unlimited"), |days| days.to_string()))
    };
    let mut settings = Vec::new();
    for ((period, old), new) in PERIODS.into_iter().zip(texts(&status.retention)).zip(texts(new)) {
        settings.push(Setting {
            name: t!(v, &format!("retention-{period}")),
            old,
            new,
        });
    }
    let subject =
        html! { p { strong { (t!(v, "retention-question")) } } p { (t!(v, "retention-consequence")) } };
    Ok(review::page(v, PATH, form, subject, &settings))
}

/// The question for a change that cannot be undone, or that can let the retention job erase data.
fn confirmation(v: &Visitor, form: &Params) -> Option<Confirmation<'static>> {
    let (question, consequence, verb) = match form.get("action") {
        "enable" => (
            t!(v, "privacy-enable-question"),
            t!(v, "privacy-enable-consequence"),
            t!(v, "privacy-enable"),
        ),
        "release" => (
            t!(v, "legal-hold-release-question", name = form.get("hold")),
            t!(v, "legal-hold-release-consequence"),
            t!(v, "legal-hold-release"),
        ),
        _ => return None,
    };
    Some(Confirmation {
        question,
        consequence,
        verb,
        action: PATH,
        back: PATH,
    })
}

async fn apply(v: &Visitor, form: &Params) -> Result<Value, Problem> {
    match form.get("action") {
        "enable" => {
            v.post(&format!("{STATUS_API}/enable"), &EnablePrivacy::default())
                .await
        }
        "retention" => {
            v.put(&format!("{STATUS_API}/retention"), &retention_body(form)?)
                .await
        }
        "card_numbers" => {
            let body = SetCardNumberRule {
                refuse: None,
                exempt_fields: Some(exempt_fields(form).map(Into::into).collect()),
            };
            v.put(&format!("{STATUS_API}/card-numbers"), &body).await
        }
        "place" => {
            let selection = with_named_person(v, form).await?;
            v.post(HOLDS_API, &hold_body(&selection)?).await
        }
        "release" => {
            let name = form.get("hold").into();
            v.post(&format!("{HOLDS_API}/end"), &ReleaseLegalHold { name })
                .await
        }
        _ => Err(Problem::from_status(StatusCode::BAD_REQUEST)),
    }
}

fn retention_body(form: &Params) -> Result<RetentionPeriods, Problem> {
    let days = |text: &str| text.parse().map_err(|_| complaint("not_a_number"));
    Ok(RetentionPeriods {
        customer_text_days: form.given("customer_text_days").map(days).transpose()?,
        closed_cases_days: form.given("closed_cases_days").map(days).transpose()?,
        grace_days: days(form.get("grace_days"))?,
    })
}

fn hold_body(form: &Params) -> Result<Value, Problem> {
    let (ids, everything) = (
        split_ids(form.get("account_ids")),
        form.get("everything") == "true",
    );
    if everything != (ids.is_empty() && form.get("owner").is_empty()) {
        return Err(complaint("hold_scope"));
    }
    let mut body = given(&["name", "reason", "owner"].map(|name| (name, form.get(name))));
    body["everything"] = everything.into();
    if !ids.is_empty() {
        body["account_ids"] = ids.into();
    }
    Ok(body)
}

async fn page(v: &Visitor, form: &Params, notice: Html) -> PageResult {
    let status: PrivacyStatus = v.get_as(STATUS_API).await?;
    let content = html! {
        (notice)
        (warnings(v, &status))
        (ui::card(&t!(v, "legal-holds"), holds(v, &status.legal_holds)))
        @if v.can("placeLegalHold") { (ui::card(&t!(v, "legal-hold-place"), hold_form(v, form))) }
        div.columns {
            (ui::card(&t!(v, "retention"), retention(v, &status, form)))
            div.stack { (keys_card(v, &status)) (card_numbers_card(v, &status)) }
        }
    };
    Ok(v.page(&t!(v, "privacy"), content))
}

fn keys_card(v: &Visitor, status: &PrivacyStatus) -> Html {
    let is_on = status.enabled;
    let count = |count: u32| html! { @if is_on { (v.count(count)) } };
    let facts = ui::facts(&[
        (
            t!(v, "freeze-since"),
            html! { @if let Some(since) = status.enabled_since { (v.time(since)) } },
        ),
        (
            t!(v, "privacy-key-store"),
            html! { @if let Some(store) = status.key_store.as_deref() { span.id { (store) } } },
        ),
        (t!(v, "privacy-pending"), count(status.pending_erasures)),
        (t!(v, "privacy-completed"), count(status.completed_erasures)),
    ]);
    let body = html! {
        p.muted { (t!(v, if is_on { "privacy-on-hint" } else { "privacy-off-hint" })) }
        (facts)
        @if status.key_store.is_none() {
            (ui::notice(Tone::Warn, t!(v, "privacy-no-key-store")))
        } @else if !is_on && v.can("enablePrivacy") {
            (ui::form(v, PATH, html! { p.actions { button.primary name="action" value="enable" { (t!(v, "privacy-enable")) } } }))
        }
    };
    let badge = match is_on {
        true => ui::badge(Tone::Good, &t!(v, "compliance-on")),
        false => ui::badge(Tone::Neutral, &t!(v, "compliance-off")),
    };
    ui::card_with(&t!(v, "privacy-state"), badge, body)
}

fn exempt_fields(form: &Params) -> impl Iterator<Item = &str> {
    form.get("exempt")
        .split(',')
        .map(str::trim)
        .filter(|it| !it.is_empty())
}

fn card_numbers_card(v: &Visitor, status: &PrivacyStatus) -> Html {
    let badge = match status.refuses_card_numbers {
        true => ui::badge(Tone::Good, &t!(v, "card-numbers-refused")),
        false => ui::badge(Tone::Neutral, &t!(v, "card-numbers-counted")),
    };
    let (label, exempt) = (
        t!(v, "card-numbers-exempt"),
        status.card_number_exemptions.join(", "),
    );
    let body = html! {
        p.muted { (t!(v, "card-numbers-hint")) }
        @if v.can("setCardNumberRule") {
            (ui::form(v, PATH, html! {
                (Field::new("exempt", label, &exempt))
                input type="hidden" name=(review::FIELD.0) value=(review::FIELD.1);
                p.actions { button name="action" value="card_numbers" { (t!(v, "card-numbers-change")) } }
            }))
        } @else {
            (ui::facts(&[(label, html! { (exempt) })]))
        }
    };
    ui::card_with(&t!(v, "card-numbers"), badge, body)
}

fn holds(v: &Visitor, holds: &[StoredLegalHold]) -> Html {
    if holds.is_empty() {
        return ui::empty(
            &t!(v, "legal-holds-none"),
            html! { p.muted { (t!(v, "legal-holds-hint")) } },
        );
    }
    let head = html! {
        th { (t!(v, "legal-hold")) } th { (t!(v, "legal-hold-covers")) } th.secondary { (t!(v, "freeze-since")) }
        th { span.visually-hidden { (t!(v, "legal-hold-release")) } }
    };
    let rows = html! {
        @for hold in holds {
            tr {
                td { strong { bdi { (hold.name) } } div { bdi { (hold.reason) } } }
                td { (coverage(v, hold)) }
                td.secondary { (v.time(hold.placed)) div.muted { bdi { (hold.placed_by.as_deref().unwrap_or_default()) } } }
                td {
                    @if v.can("releaseLegalHold") {
                        (button(v, PATH, &t!(v, "legal-hold-release"), &[("action", "release"), ("hold", &hold.name)]))
                    }
                }
            }
        }
    };
    ui::table(&t!(v, "legal-holds"), head, rows)
}

fn coverage(v: &Visitor, hold: &StoredLegalHold) -> Html {
    let links = |ids: &[Decimal]| {
        html! {
            @for id in ids {
                div.choice { a.id href={ "/console/accounts/" (id) } title=(id) { (short_id(id)) } }
            }
        }
    };
    let ids = &hold.account_ids;
    let (first, rest) = ids.split_at(ids.len().min(LINKS_MAX));
    html! {
        @if hold.everything { (ui::badge(Tone::Warn, &t!(v, "legal-hold-everything"))) }
        @if let Some(owner) = hold.owner {
            div.choice { a href=[v.can("getPerson").then(|| url(person::PATH, &[("owner", &owner.to_string())]))] { (t!(v, "privacy-owner")) " " span.id { (owner) } } }
        }
        @if hold.owner_has_accounts == Some(false) { (ui::badge(Tone::Warn, &t!(v, "legal-hold-unmatched"))) }
        (links(first))
        @if !rest.is_empty() { details { summary { "+" (v.count(rest.len())) } (links(rest)) } }
    }
}

fn hold_form(v: &Visitor, form: &Params) -> Html {
    let fields = html! {
        div.columns {
            (Field::new("name", t!(v, "period-name"), form.get("name")).hint(t!(v, "legal-hold-name-hint")).required())
            (Field::new("reason", t!(v, "freeze-reason"), form.get("reason")).hint(t!(v, "controls-note-hint")).required())
        }
        (person_field(v, form))
        (selection_fields(v, form))
        label.choice {
            input type="checkbox" name="everything" value="true" checked[form.get("everything") == "true"];
            (t!(v, "legal-hold-everything-choice"))
        }
        p.actions { button name="action" value="place" { (t!(v, "legal-hold-place")) } }
    };
    ui::form(v, PATH, fields)
}

fn retention(v: &Visitor, status: &PrivacyStatus, form: &Params) -> Html {
    let title = |name: &str| t!(v, &format!("retention-{name}"));
    let periods = &status.retention;
    let stored = [
        ("customer_text_days", periods.customer_text_days),
        ("closed_cases_days", periods.closed_cases_days),
        ("grace_days", Some(periods.grace_days)),
    ];
    let [customer_text, closed_cases, grace] = stored.map(|(name, days)| {
        let value = match form.get("action") {
            "retention" => form.get(name).to_owned(),
            _ => days.map(|days| days.to_string()).unwrap_or_default(),
        };
        Field::new(name, title(name), &value)
            .amount()
            .hint(t!(v, &format!("retention-{name}-hint")))
    });
    let fields = html! {
        (customer_text) (closed_cases) (grace.required())
        p.actions { button name="action" value="retention" { (t!(v, "compliance-save")) } }
    };
    let in_force = stored.map(|(name, days)| {
        let days = days.map_or_else(|| t!(v, "retention-unlimited"), |days| v.count(days));
        (title(name), html! { (days) })
    });
    let count = |count: u32| html! { (v.count(count)) };
    html! {
        p.muted { (t!(v, "retention-hint")) }
        (ui::facts(&in_force))
        @for sentence in &status.other_retention { p.muted lang="en" { (sentence) } }
        h3 { (t!(v, "retention-last-run")) }
        @if let Some(run) = &status.last_retention_run {
            (ui::facts(&[
                (t!(v, "compliance-time"), v.time(run.timestamp)),
                (t!(v, "retention-erased"), count(run.erased_accounts)),
                (t!(v, "retention-removed"), count(run.removed_cases)),
                (t!(v, "retention-kept"), count(run.kept)),
            ]))
        } @else {
            p.muted { (t!(v, "retention-not-run")) }
        }
        @if v.can("setRetention") { h3 { (t!(v, "retention-change")) } (ui::form(v, PATH, fields)) }
    }
}
