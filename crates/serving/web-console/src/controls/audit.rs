//! The search of audit records, and the status of the audit trail.

use crate::json::Json as _;
use crate::layout::PageResult;
use crate::params::{Params, encode, url};
use crate::security::strings;
use crate::ui::{self, Field, Tone};
use crate::visitor::Visitor;
use axum::http::StatusCode;
use maud::{Html, html};
use serde_json::Value;

pub(super) const PATH: &str = "/console/audit";
pub(super) const STATUS: &str = "/v1/audit";
const TRAIL_IS_OFF: &str = "API-0063";
/// A record with more subjects than this shows them only on request.
const OPEN_SUBJECTS_MAX: usize = 3;

/// The form's fields, which have the names of the API's parameters.
const FILTERS: [&str; 10] = [
    "from",
    "to",
    "user",
    "operation",
    "refused",
    "account",
    "transfer",
    "network",
    "credential",
    "trace_id",
];

/// Converts the value of a `datetime-local` input, in the bank's zone, to RFC 3339. The API reports any other text as invalid.
fn rfc_3339(v: &Visitor, text: &str) -> String {
    let local = jiff::civil::DateTime::strptime("%Y-%m-%dT%H:%M", text);
    match local.and_then(|time| v.zone.to_timestamp(time)) {
        Ok(time) => time.to_string(),
        Err(_) => text.to_owned(),
    }
}

pub(super) async fn search(v: Visitor, query: Params) -> PageResult {
    v.require("searchAudit")?;
    let filters = FILTERS.map(|name| (name, query.get(name)));
    let [from, to] = ["from", "to"].map(|name| rfc_3339(&v, query.get(name)));
    let position = [("from", from.as_str()), ("to", &to), ("page", query.get("page"))];
    let request = url("/v1/audit/records", &[&position, &filters[2..]].concat());
    let (found, status) = tokio::join!(v.get(&request), v.get(STATUS));
    let is_off = status.as_ref().is_ok_and(|status| status["enabled"] == false);
    let results = match found {
        Ok(page) => {
            let first = (!query.get("page").is_empty()).then(|| url(PATH, &filters));
            let next = page["next"].as_str();
            let next = next.map(|next| url(PATH, &[&filters[..], &[("page", next)]].concat()));
            let pagination = ui::pagination(&v, first.as_deref(), next.as_deref());
            ui::card(&t!(v, "audit-records"), html! { (table(&v, &page)) (pagination) })
        }
        Err(problem) if problem.status == StatusCode::UNAUTHORIZED => return Err(problem),
        Err(problem) if problem.code() == TRAIL_IS_OFF && is_off => html! {},
        Err(problem) => ui::problem_notice(&v, &problem),
    };
    let content = html! {
        @if is_off { (ui::notice(Tone::Warn, t!(v, "problem-API-0063"))) }
        (form(&v, &query))
        (results)
        @match status {
            Ok(status) => { (status_card(&v, &status)) }
            Err(problem) => { (ui::card(&t!(v, "audit-log"), ui::failed(&v, &problem))) }
        }
    };
    Ok(v.page(&t!(v, "audit"), content))
}

fn form(v: &Visitor, query: &Params) -> Html {
    let field = |name: &str| Field::new(name, t!(v, &format!("audit-filter-{name}")), query.get(name));
    let outcomes = [
        ("", t!(v, "audit-any-outcome")),
        ("true", t!(v, "audit-only-refused")),
    ];
    html! {
        form.card.form-card method="get" action=(PATH) {
            div.grid {
                (field("from").kind("datetime-local")) (field("to").kind("datetime-local"))
                (field("user")) (field("operation")) (field("refused").options(outcomes))
                @for name in &FILTERS[5..] { (field(name)) }
            }
            p.actions { button.primary { (t!(v, "audit-search")) } }
        }
    }
}

fn table(v: &Visitor, page: &Value) -> Html {
    if page.list("records").is_empty() {
        let key = if page["next"].is_null() {
            "audit-none"
        } else {
            "audit-none-yet"
        };
        return ui::empty(&t!(v, key), html! {});
    }
    let head = html! {
        th { (t!(v, "money-time")) }
        th { (t!(v, "audit-filter-user")) }
        th { (t!(v, "audit-filter-operation")) }
        th { (t!(v, "audit-subjects")) }
        th.secondary { (t!(v, "audit-origin")) }
    };
    let rows = html! {
        @for record in page.list("records") {
            @let tone = if record["outcome"] == "ok" { Tone::Good } else { Tone::Warn };
            tr {
                td { (v.precise_time(record.number("time"))) }
                td {
                    @if let Some(user) = record["user"].as_str() { bdi { (user) } } @else { span.muted { (t!(v, "audit-anonymous")) } }
                    p.id.muted { (record.text("credential")) }
                }
                td {
                    span lang="en" { (record.text("operation")) } " " (ui::badge(tone, record.text("outcome")))
                    @if record.number("count") > 1 { " × " (v.count(record.number("count"))) }
                }
                td { (subjects(v, record)) }
                td.secondary {
                    p.id { (record.text("address")) }
                    p.muted { (t!(v, "audit-position", node = record.text("node"), height = record.text("height"))) }
                    p.id.muted { (record.text("trace_id")) }
                }
            }
        }
    };
    ui::table(&t!(v, "audit-records"), head, rows)
}

/// What a request named. Accounts and transfers link to their own records, because they may not exist.
fn subjects(v: &Visitor, record: &Value) -> Html {
    let (subjects, more) = (record.list("subjects"), record.number("more_subjects"));
    let list = html! {
        @for subject in subjects {
            @let (kind, id) = (subject.text("kind"), subject.text("id"));
            p.audit-subject {
                (super::label(v, "audit-subject", kind)) " "
                @if matches!(kind, "account" | "transfer") {
                    a.id href={ (PATH) "?" (kind) "=" (encode(id)) } { (id) }
                } @else {
                    bdi.id { (id) }
                }
            }
        }
        @if more > 0 { p.muted { (t!(v, "audit-more-subjects", count = v.count(more))) } }
    };
    match subjects.len() > OPEN_SUBJECTS_MAX {
        true => {
            html! { details { summary { (t!(v, "audit-show-subjects", count = subjects.len())) } (list) } }
        }
        false => list,
    }
}

fn status_card(v: &Visitor, status: &Value) -> Html {
    let witnesses = html! {
        @for witness in status.list("witnesses") {
            p {
                span.id { (witness.text("url")) } " "
                @if witness["cosigned"] == true {
                    (ui::badge(Tone::Good, &t!(v, "audit-cosigned")))
                } @else {
                    (ui::badge(Tone::Warn, &t!(v, "audit-not-cosigned")))
                }
            }
            p.id.muted { (witness.text("key")) }
            @if let Some(problem) = witness["problem"].as_str() { p.error lang="en" { (problem) } }
        }
        @if status.list("witnesses").is_empty() { (t!(v, "audit-no-witnesses")) }
    };
    let number = |field: &str| match status[field].as_u64() {
        Some(0) | None => html! { (t!(v, "controls-off")) },
        Some(seconds) => html! { (seconds) },
    };
    let facts = ui::facts(&[
        (
            t!(v, "audit-key"),
            html! { @if let Some(key) = status["key"].as_str() { span.id { (key) } } },
        ),
        (
            t!(v, "audit-earlier-keys"),
            html! { @for key in strings(status, "earlier_keys") { p.id { (key) } } },
        ),
        (
            t!(v, "audit-checkpoint-size"),
            html! { @if let Some(size) = status["checkpoint_size"].as_str() { (v.count(size)) } },
        ),
        (t!(v, "audit-witnesses"), witnesses),
        (t!(v, "audit-suspend-credential"), number("suspend_credential_s")),
        (t!(v, "audit-suspend-network"), number("suspend_network_s")),
        (
            t!(v, "audit-durable-reads"),
            html! { @if status["durable_reads"] == true { (t!(v, "controls-on")) } @else { (t!(v, "controls-off")) } },
        ),
        (t!(v, "audit-search-days"), number("search_days")),
    ]);
    let badge = match status["enabled"] == true {
        true => ui::badge(Tone::Good, &t!(v, "controls-on")),
        false => ui::badge(Tone::Neutral, &t!(v, "controls-off")),
    };
    ui::card_with(&t!(v, "audit-log"), badge, facts)
}
