//! The steps that all money forms share: fill in, preview, confirm.
//!
//! The node keeps no state between steps; the browser carries every field, and each step validates them again.
//! A form gets its id when it is first rendered, so a repeated submission books once. The id is replaced only
//! when the ledger says that it can never succeed, and so never after an unknown outcome.

mod change;
mod close_account;
mod draft;
mod follow_up;
mod open_account;
mod outside_payment;
mod payment;
mod subject;
mod transaction;
mod whole_transaction;

use super::{directory::Directory, parse_id};
use crate::layout::{PageResult, redirect};
use crate::params::Params;
use crate::problem::{Problem, refusal};
use crate::routing::{get, post};
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use api_types::transactions::CreateTransaction;
use api_types::transfers::{NewTransfer, Preview, PreviewedAccount};
use axum::Router;
use axum::extract::Path;
use axum::http::{Method, StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};
use axum::routing::MethodRouter;
use change::Change;
use draft::Draft;
use maud::{Html, html};
use serde_json::json;
use subject::Subject;

pub(super) fn routes() -> Router {
    Router::new()
        .route("/console/accounts/new", form::<open_account::OpenAccount>())
        .route(
            "/console/accounts/{id}/close",
            form::<close_account::CloseAccount>(),
        )
        .route(
            "/console/transfers/new-outside",
            form::<outside_payment::OutsidePayment>(),
        )
        .route("/console/transfers/new", form::<payment::Transfer>())
        .route("/console/transfers/new-hold", form::<payment::Hold>())
        .route(
            "/console/transfers/new-transaction",
            form::<transaction::Transaction<false>>(),
        )
        .route("/console/journal/new", form::<transaction::Transaction<true>>())
        .route("/console/transfers/{id}/capture", form::<follow_up::Capture>())
        .route("/console/transfers/{id}/void", form::<follow_up::Void>())
        .route("/console/transfers/{id}/refund", form::<follow_up::Refund>())
        .route("/console/transfers/{id}/reversal", form::<follow_up::Reversal>())
        .route(
            "/console/transactions/{id}/reversal",
            form::<whole_transaction::Reversal>(),
        )
        .route(
            "/console/transactions/{id}/capture",
            form::<whole_transaction::Capture>(),
        )
        .route(
            "/console/transactions/{id}/void",
            form::<whole_transaction::Void>(),
        )
        .route("/console/schedule/{id}/cancel", form::<follow_up::Cancellation>())
}

/// One kind of form.
trait MoneyForm: 'static {
    type Subject: Subject;

    /// The operation that a visitor needs.
    const OPERATION: &'static str;
    /// A form without fields starts at its preview.
    const HAS_FIELDS: bool = true;
    /// Whether the shards' weights decide where the id belongs.
    const IS_PLACED_BY_WEIGHT: bool = false;

    fn title(v: &Visitor) -> String;

    /// Whether nothing is left to do with the subject. A link to the form then leads to the subject's page.
    fn is_finished(_: &Self::Subject) -> bool {
        false
    }

    /// Sets the initial values.
    fn prefill(_: &mut Draft, _: &Self::Subject) {}

    fn fields(_: &Draft, _: &Self::Subject) -> Html {
        html! {}
    }

    /// Turns the fields into requests. If a field is invalid, it records the error and may return `None`.
    fn plan(draft: &mut Draft, subject: &Self::Subject) -> impl Future<Output = Option<Plan>> + Send;
}

/// What a confirmation will do.
struct Plan {
    summary: Html,
    check: Check,
    requests: Vec<Change>,
    /// What to show afterwards, as a path below both `/v1/` and `/console/`.
    result: String,
    /// The last part of the key of the confirmation message.
    done: &'static str,
}

/// How to predict the outcome of a plan.
enum Check {
    Nothing,
    Transfer(Box<NewTransfer>),
    Transaction(Box<CreateTransaction>),
    /// The result code of a refusal that is already certain.
    Refused(&'static str),
}

fn form<F: MoneyForm>() -> MethodRouter {
    get(handle::<F>).merge(post(handle::<F>))
}

async fn handle<F: MoneyForm>(
    v: Visitor,
    method: Method,
    uri: Uri,
    subject_id: Option<Path<String>>,
    params: Params,
) -> PageResult {
    v.require(F::OPERATION)?;
    let has_subject = subject_id.is_some();
    let subject_id = subject_id.map_or(Ok(0), |Path(id)| parse_id(&id))?;
    let subject = &F::Subject::load(&v, subject_id).await?;
    if method.is_safe() && F::is_finished(subject) {
        let (subject_page, _) = uri.path().rsplit_once('/').unwrap_or_default();
        return Ok(redirect(subject_page));
    }
    let directory = Directory::load(&v, &subject.accounts()).await?;
    let mut draft = Draft::new(v, uri.path(), directory);
    if F::IS_PLACED_BY_WEIGHT {
        draft.place_by_weight().await?;
    }
    if method.is_safe() {
        // A link may name the accounts, but not the id, the amount or the step.
        for name in ["from", "to"] {
            draft.prefill_account(name, params.get(name)).await;
        }
        F::prefill(&mut draft, subject);
    } else {
        draft.restore(params)?;
    }
    if F::HAS_FIELDS && (method.is_safe() || matches!(draft.get("step"), "edit" | "more")) {
        return Ok(edit_page::<F>(&draft, subject, html! {}));
    }
    let mut plan = F::plan(&mut draft, subject).await;
    let sibling = match plan.as_ref().map(|plan| &plan.check) {
        Some(Check::Transfer(transfer)) if !has_subject => transfer.debit_account_id.map_or(0, |id| id.0),
        _ => subject_id,
    };
    if draft.move_id_beside(sibling).await? {
        plan = F::plan(&mut draft, subject).await;
    }
    match plan.filter(|_| draft.is_valid()) {
        Some(plan) if draft.is_confirmed() => Ok(commit::<F>(&mut draft, subject, &plan).await),
        Some(plan) => Ok(preview::<F>(&mut draft, subject, &plan).await),
        None => Ok((
            StatusCode::UNPROCESSABLE_ENTITY,
            edit_page::<F>(&draft, subject, draft.error_notice()),
        )
            .into_response()),
    }
}

/// The problem that the single-transfer operations would report for a result code.
fn refused(result: &str, new_id_required: bool) -> Problem {
    let document = json!({ "result": result, "new_id_required": new_id_required });
    Problem {
        status: StatusCode::UNPROCESSABLE_ENTITY,
        document,
    }
}

async fn preview<F: MoneyForm>(draft: &mut Draft, subject: &F::Subject, plan: &Plan) -> Response {
    let v = draft.v.clone();
    if draft.get("outcome") == "unknown" {
        let notice = ui::notice(Tone::Bad, t!(v, "confirm-unknown"));
        return confirmation_page::<F>(draft, plan, notice, false);
    }
    let prediction: Result<Preview, Problem> = match &plan.check {
        Check::Nothing => return confirmation_page::<F>(draft, plan, html! {}, F::HAS_FIELDS),
        Check::Refused(result) => Err(refused(result, false)),
        Check::Transfer(body) => v.query_as("/v1/transfers/preview", body).await,
        Check::Transaction(body) => v.query_as("/v1/transactions/preview", body).await,
    };
    let outlook = match prediction {
        Ok(preview) if preview.result == "exists" => ui::notice(Tone::Warn, t!(v, "preview-exists")),
        Ok(preview) if preview.accepted => balances_after(draft, &preview.accounts),
        Ok(preview) => {
            let result = preview.refused_by.as_deref().unwrap_or(&preview.result);
            let is_used = result == "id_already_failed";
            return refusal_page::<F>(draft, subject, &refused(result, is_used));
        }
        // Posting does not need the right to read, so only the ledger's answer to the booking is final.
        Err(problem) if problem.is_forbidden() => ui::notice(Tone::Warn, t!(v, "preview-forbidden")),
        Err(problem) if problem.code() == "API-0072" => {
            ui::notice(Tone::Warn, t!(v, "preview-across-shards"))
        }
        Err(problem) => return refusal_page::<F>(draft, subject, &problem),
    };
    confirmation_page::<F>(draft, plan, outlook, F::HAS_FIELDS)
}

async fn commit<F: MoneyForm>(draft: &mut Draft, subject: &F::Subject, plan: &Plan) -> Response {
    let v = draft.v.clone();
    for (index, request) in plan.requests.iter().enumerate() {
        let Err(problem) = request.send(&v).await else {
            continue;
        };
        if problem.proposal().is_some() {
            return (
                problem.status,
                summary_page::<F>(draft, plan, ui::problem_notice(&v, &problem)),
            )
                .into_response();
        }
        // "Nothing was done" is true only of this attempt. Only the ledger's refusal settles an earlier one.
        let is_still_unknown = draft.get("outcome") == "unknown" && problem.result().is_none();
        if problem.is_outcome_unknown() || is_still_unknown {
            draft.params.set("outcome", "unknown");
            let notice = ui::notice(Tone::Bad, t!(v, "confirm-unknown"));
            return (problem.status, confirmation_page::<F>(draft, plan, notice, false)).into_response();
        }
        draft.is_partly_done = index > 0 && !matches!(request, Change::KeepClosedIfEmpty { .. });
        return refusal_page::<F>(draft, subject, &problem);
    }
    match v.get(&format!("/v1/{}", plan.result)).await {
        // The result may be cancelled, or hidden by a policy. Neither must look like a failure.
        Err(problem) if problem.scheduled_for().is_none() => {
            let notice = ui::notice(Tone::Good, t!(v, &format!("money-done-{}", plan.done)));
            summary_page::<F>(draft, plan, notice)
        }
        _ => redirect(&format!("/console/{}?done={}", plan.result, plan.done)),
    }
}

fn summary_page<F: MoneyForm>(draft: &Draft, plan: &Plan, notice: Html) -> Response {
    let content = html! {
        div.stack.narrow { (notice) section.card { (plan.summary) } }
        (draft.resume_at("preview"))
    };
    draft.v.page(&F::title(&draft.v), content)
}

fn refusal_page<F: MoneyForm>(draft: &mut Draft, subject: &F::Subject, problem: &Problem) -> Response {
    if problem.requires_new_id() {
        draft.replace_id();
    }
    let v = &draft.v;
    let notice = html! {
        @if let Some(result) = problem.result() {
            (ui::notice(Tone::Bad, html! { strong { (refusal(v.language, result)) } }))
        } @else {
            (ui::problem_notice(v, problem))
        }
        @if draft.is_partly_done { (ui::notice(Tone::Warn, t!(v, "confirm-partly-done"))) }
    };
    (problem.status, edit_page::<F>(draft, subject, notice)).into_response()
}

fn edit_page<F: MoneyForm>(draft: &Draft, subject: &F::Subject, notice: Html) -> Response {
    let v = &draft.v;
    let fields = html! {
        (ui::hidden("id", draft.get("id")))
        (draft.resume_at("edit"))
        @if draft.get("outcome") == "unknown" {
            (ui::hidden("outcome", "unknown"))
            (ui::notice(Tone::Bad, t!(v, "confirm-unknown")))
        }
        (F::fields(draft, subject))
        p.actions {
            button.primary name="step" value="preview" { (t!(v, "preview")) }
            @if !draft.get("rows").is_empty() {
                button name="step" value="more" formnovalidate { (t!(v, "add-posting")) }
            }
        }
    };
    let content = html! { div.stack.narrow { (notice) section.card.form-card { (ui::form(v, &draft.action, fields)) } } };
    v.page(&F::title(v), content)
}

fn confirmation_page<F: MoneyForm>(draft: &Draft, plan: &Plan, outlook: Html, may_edit: bool) -> Response {
    let v = &draft.v;
    let fields = html! {
        @for (name, value) in draft.params.iter().filter(|(name, _)| *name != "step") { (ui::hidden(name, value)) }
        p.actions {
            button.primary name="step" value="confirm" { (t!(v, "confirm")) }
            @if may_edit { button name="step" value="edit" { (t!(v, "confirm-edit")) } }
        }
    };
    let content = html! {
        div.stack.narrow {
            (ui::card(&t!(v, "confirm-title"), plan.summary.clone()))
            (outlook)
            (draft.resume_at("preview"))
            // Asking again after an unknown outcome must stay possible while there is no writer.
            @if draft.get("outcome") == "unknown" {
                form method="post" action=(draft.action) { (fields) }
            } @else {
                (ui::form(v, &draft.action, fields))
            }
        }
    };
    v.page(&F::title(v), content)
}

fn balances_after(draft: &Draft, accounts: &[PreviewedAccount]) -> Html {
    let (v, directory) = (&draft.v, &draft.directory);
    let known = |after: &PreviewedAccount| directory.account(after.account_id);
    let rows = html! {
        @for after in accounts {
            @if let Some(account) = known(after) {
                tr {
                    td { (directory.link(v, account.id)) }
                    td.number.secondary { (directory.money(v, account.ledger, account.net.balance)) }
                    td.number { (directory.money(v, account.ledger, after.net.balance)) }
                    td.number { (directory.money(v, account.ledger, after.net.available)) }
                }
            }
        }
    };
    let head = html! {
        th { (t!(v, "account")) }
        th.number.secondary { (t!(v, "preview-now")) }
        th.number { (t!(v, "preview-balance")) }
        th.number { (t!(v, "preview-available")) }
    };
    let title = t!(v, "preview-effect");
    html! { @if !ui::is_empty(&rows) { (ui::card(&title, ui::table(&title, head, rows))) } }
}
