//! The pages of the compliance staff: cases, sanctions lists, limits and freezes, reconciliation, closed periods
//! and data protection.

mod cases;
mod limits;
mod periods;
mod privacy;
mod reconciliation;
mod screening;

use crate::json::Json as _;
use crate::layout::{NavItem, PageResult, redirect};
use crate::problem::Problem;
use crate::ui;
use crate::visitor::Visitor;
use axum::Router;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use axum::routing::{get, post};
use maud::{Markup, html};
use privacy::{erasures, export, person, settings};
use serde_json::{Value, json};

pub(crate) const NAVIGATION: &[NavItem] = &[
    NavItem {
        label: "compliance-cases",
        href: cases::PATH,
        operation: "listComplianceCases",
    },
    NavItem {
        label: "screening",
        href: screening::PATH,
        operation: "getScreening",
    },
    NavItem {
        label: "limits",
        href: limits::PATH,
        operation: "listLimits",
    },
    NavItem {
        label: "reconciliation",
        href: reconciliation::PATH,
        operation: "reconcileStatements",
    },
    NavItem {
        label: "periods",
        href: periods::PATH,
        operation: "closePeriod",
    },
    NavItem {
        label: "data-requests",
        href: erasures::PATH,
        operation: "getPerson",
    },
    NavItem {
        label: "privacy",
        href: settings::PATH,
        operation: "getPrivacy",
    },
];

pub(crate) fn routes() -> Router {
    Router::new()
        .route(cases::PATH, get(cases::list).post(cases::switch_monitoring))
        .route(
            "/console/compliance-cases/{id}",
            get(cases::show).post(cases::step),
        )
        .route("/console/compliance-cases/{id}/evidence", get(cases::export))
        .route(screening::PATH, get(screening::show).post(screening::change))
        .route(screening::IMPORT_PATH, post(screening::import))
        .route(limits::PATH, get(limits::show).post(limits::change))
        .route(
            reconciliation::PATH,
            get(reconciliation::list).post(reconciliation::import),
        )
        .route(
            "/console/reconciliation/{id}",
            get(reconciliation::show).post(reconciliation::resolve),
        )
        .route(periods::PATH, get(periods::list).post(periods::close))
        .route("/console/periods/{cutoff}", get(periods::show))
        .route(erasures::PATH, get(erasures::list))
        .route(person::PATH, get(person::show))
        .route(person::ERASE_PATH, post(person::erase))
        .route(person::CANCEL_PATH, post(person::cancel))
        .route(export::PATH, get(export::download))
        .route(settings::PATH, get(settings::show).post(settings::change))
}

/// Ends a form: goes to the given page after a success, and otherwise shows the form's page again with the reason.
async fn finish(
    v: &Visitor,
    result: Result<String, Problem>,
    page: impl AsyncFnOnce(Markup) -> PageResult,
) -> PageResult {
    match result {
        Ok(location) => Ok(redirect(&location)),
        Err(problem) if problem.status == StatusCode::UNAUTHORIZED => Err(problem),
        Err(problem) => Ok((problem.status, page(ui::problem_notice(v, &problem)).await?).into_response()),
    }
}

/// A form's own complaint. `key` names a message `refusal-KEY`.
fn complaint(key: &str) -> Problem {
    Problem {
        status: StatusCode::UNPROCESSABLE_ENTITY,
        document: json!({ "result": key }),
    }
}

/// The one account that an id, an IBAN or a name stands for.
async fn find_account(v: &Visitor, text: &str) -> Result<Value, Problem> {
    if text.is_empty() {
        return Err(complaint("no_such_account"));
    }
    let found = v
        .query("/v1/accounts/search", &json!({ "query": text, "limit": 20 }))
        .await?;
    let exact = |field: &'static str| {
        found
            .list("accounts")
            .iter()
            .filter(move |it| it.text(field) == text)
    };
    let (by_id, by_name): (Vec<_>, Vec<_>) = (exact("id").collect(), exact("name").collect());
    match (&by_id[..], &by_name[..], found.list("accounts")) {
        ([account], ..) | (_, [account], _) => Ok(Value::clone(account)),
        (.., [account]) => Ok(account.clone()),
        (.., []) => Err(complaint("no_such_account")),
        _ => Err(complaint("several_accounts")),
    }
}

/// A form of one button, with hidden fields.
fn button(v: &Visitor, action: &str, label: &str, fields: &[(&str, &str)]) -> Markup {
    let content =
        html! { @for (name, value) in fields { (ui::hidden(name, value)) } button.quiet { (label) } };
    ui::form(v, action, content)
}

/// The fields that are not empty, as a JSON object of strings.
fn given(fields: &[(&str, &str)]) -> Value {
    let fields = fields.iter().filter(|(_, value)| !value.is_empty());
    fields
        .map(|(name, value)| ((*name).to_owned(), json!(value)))
        .collect()
}

/// A table of the list entries that a name matches.
fn hits_table(v: &Visitor, hits: &[Value]) -> Markup {
    let head = html! {
        th { (t!(v, "hit-listed-name")) } th { (t!(v, "screening-list")) }
        th.number { (t!(v, "hit-score")) } th { (t!(v, "hit-explanation")) }
    };
    let rows = html! {
        @for hit in hits {
            tr {
                td {
                    bdi { (hit.text("listed_name")) }
                    @if hit["cleared"] == true { " " (ui::badge(ui::Tone::Good, &t!(v, "case-status-cleared"))) }
                    div.muted { @for program in hit.list("programs") { bdi { (program.as_str().unwrap_or_default()) } " " } }
                }
                td { (screening::source_name(v, hit.text("source"))) div.id.muted { bdi { (hit.text("reference")) } } }
                td.number { (format!("{:.0} %", hit["score"].as_f64().unwrap_or_default() * 100.0)) }
                td lang="en" { @for line in hit.list("explanation") { div { (line.as_str().unwrap_or_default()) } } }
            }
        }
    };
    ui::table(&t!(v, "hits"), head, rows)
}
