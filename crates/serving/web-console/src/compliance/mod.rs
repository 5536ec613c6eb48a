//! The pages of the compliance staff: cases, sanctions lists, limits and freezes, reconciliation, closed periods
//! and data protection.

mod cases;
mod clearances;
pub(crate) mod close_checklist;
mod limit_review;
mod limits;
pub(crate) mod monitoring;
mod periods;
mod privacy;
mod reconciliation;
pub(crate) mod restrictions;
mod review;
mod screening;

use crate::layout::{NavItem, PageResult, redirect};
use crate::money::directory::{account_name, account_number};
use crate::money::resolver::{Resolution, resolve};
use crate::problem::Problem;
use crate::routing::{get, post};
use crate::ui;
use crate::visitor::Visitor;
use api_types::accounts::StoredAccount;
use api_types::compliance::screening::SanctionsHit;
use api_types::values::Id;
use axum::Router;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use maud::{Html, html};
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
        operation: "listErasures",
    },
    NavItem {
        label: "privacy",
        href: settings::PATH,
        operation: "getPrivacy",
    },
];

pub(crate) fn routes() -> Router {
    Router::new()
        .route(cases::PATH, get(cases::list).merge(post(monitoring::switch)))
        .route(
            "/console/compliance-cases/{id}",
            get(cases::show).merge(post(cases::step)),
        )
        .route("/console/compliance-cases/{id}/evidence", get(cases::export))
        .route(
            clearances::PATH,
            get(clearances::list).merge(post(clearances::revoke)),
        )
        .route(
            screening::PATH,
            get(screening::show).merge(post(screening::change)),
        )
        .route(screening::IMPORT_PATH, post(screening::import))
        .route(limits::PATH, get(limits::show).merge(post(limits::change)))
        .route(
            reconciliation::PATH,
            get(reconciliation::list).merge(post(reconciliation::import)),
        )
        .route(
            "/console/reconciliation/{id}",
            get(reconciliation::show).merge(post(reconciliation::resolve)),
        )
        .route(periods::PATH, get(periods::list).merge(post(periods::close)))
        .route(
            periods::TIME_ZONE_PATH,
            get(periods::list).merge(post(periods::set_time_zone)),
        )
        .route("/console/periods/{cutoff}", get(periods::show))
        .route(
            erasures::PATH,
            get(erasures::list).merge(post(person::find_by_name)),
        )
        .route(person::PATH, get(person::show))
        .route(person::ERASE_PATH, post(person::erase))
        .route(person::CANCEL_PATH, post(person::cancel))
        .route(export::PATH, get(export::download))
        .route(settings::PATH, get(settings::show).merge(post(settings::change)))
}

/// Ends a form: goes to the given page after a success, and otherwise shows the form's page again with the reason.
async fn finish(
    v: &Visitor,
    result: Result<String, Problem>,
    page: impl AsyncFnOnce(Html) -> PageResult,
) -> PageResult {
    match result {
        Ok(location) => Ok(redirect(&location)),
        Err(problem) if problem.status == StatusCode::UNAUTHORIZED => Err(problem),
        Err(problem) => Ok((problem.status, page(notice_with_choices(v, &problem)).await?).into_response()),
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
async fn find_account(v: &Visitor, text: &str) -> Result<StoredAccount, Problem> {
    if text.is_empty() {
        return Err(complaint("no_such_account"));
    }
    match resolve(v, text, None).await? {
        Resolution::Selected(account) => Ok(*account),
        Resolution::Choices(accounts) if accounts.is_empty() => Err(complaint("no_such_account")),
        Resolution::Choices(accounts) => {
            let mut problem = complaint("several_accounts");
            problem.document["choices"] = json!(accounts);
            Err(problem)
        }
    }
}

/// Explains a problem, and lists the accounts that [`find_account`] offers.
fn notice_with_choices(v: &Visitor, problem: &Problem) -> Html {
    let choices: Vec<StoredAccount> =
        serde_json::from_value(problem.document["choices"].clone()).unwrap_or_default();
    html! {
        (ui::problem_notice(v, problem))
        @for account in &choices {
            p {
                bdi { (account_name(v, account)) } " " bdi.id.muted { (account_number(account)) } " "
                span.id { "#" (account.id) }
            }
        }
    }
}

/// A form of one button, with hidden fields.
fn button(v: &Visitor, action: &str, label: &str, fields: &[(&str, &str)]) -> Html {
    let content =
        html! { @for (name, value) in fields { (ui::hidden(name, value)) } div { button { (label) } } };
    ui::form(v, action, content)
}

/// The fields that are not empty, as a JSON object of strings. It is for forms in which people type ids:
/// the API accepts several spellings of an id, and explains a malformed one.
fn given(fields: &[(&str, &str)]) -> Value {
    let fields = fields.iter().filter(|(_, value)| !value.is_empty());
    fields
        .map(|(name, value)| ((*name).to_owned(), json!(value)))
        .collect()
}

/// Parses an id that a page put into a hidden field.
fn hidden_id(text: &str) -> Result<Id, Problem> {
    text.parse()
        .map(Id)
        .map_err(|_| Problem::from_status(StatusCode::BAD_REQUEST))
}

/// Starts from the score's decimal form, so that it rounds like the number that the API shows.
fn percent(score: f32) -> f64 {
    score.to_string().parse().unwrap_or(f64::from(score)) * 100.0
}

/// A table of the list entries that a name matches.
fn hits_table(v: &Visitor, hits: &[SanctionsHit]) -> Html {
    let head = html! {
        th { (t!(v, "hit-listed-name")) } th { (t!(v, "screening-list")) }
        th.number { (t!(v, "hit-score")) } th { (t!(v, "hit-explanation")) }
    };
    let rows = html! {
        @for hit in hits {
            tr {
                td {
                    bdi { (hit.listed_name) }
                    @if hit.cleared == Some(true) { " " (ui::badge(ui::Tone::Good, &t!(v, "case-status-cleared"))) }
                    div.muted { @for program in &hit.programs { bdi { (program) } " " } }
                    @if !hit.dates_of_birth.is_empty() { div { (t!(v, "hit-born")) ": " bdi { (hit.dates_of_birth.join("; ")) } } }
                    @if !hit.countries.is_empty() { div { (t!(v, "hit-countries")) ": " bdi { (hit.countries.join("; ")) } } }
                }
                td { (screening::source_name(v, &hit.source)) div.id.muted { bdi { (hit.reference) } } }
                td.number { (format!("{:.0} %", percent(hit.score))) }
                td lang="en" { @for line in &hit.explanation { div { (line) } } }
            }
        }
    };
    ui::table(&t!(v, "hits"), head, rows)
}
