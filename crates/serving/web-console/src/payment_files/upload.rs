//! Uploading a file: the form, the plan, and the payment.
//!
//! The node stores no files, so the plan's page carries the file in a hidden field to the request that pays it.

use super::{PATH, PLAN_PATH, SAMPLE_PATH, receipts, tables};
use crate::json::{parse, parse_outcome};
use crate::layout::{PageResult, redirect};
use crate::multipart::{self, Upload};
use crate::params::{Params, url};
use crate::problem::Problem;
use crate::ui::{self, Field, Tone};
use crate::visitor::Visitor;
use api_types::payment_files::{FilePayment, FilePaymentOutcome, PaymentFileOutcome};
use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use maud::{Html, html};
use serde_json::Value;

/// A plan shows this many payments that need attention, and this many others.
const ROWS_MAX: usize = 100;

/// Posts the file with the numbers of the suspected duplicates to pay, and the plan's confirmation code.
async fn send(v: &Visitor, form: &Upload, path: &str) -> Result<Value, Problem> {
    let confirmed = form.fields.iter().filter(|(name, _)| *name == "confirm");
    let (confirmed, code): (Vec<&str>, _) =
        (confirmed.map(|(_, row)| row).collect(), form.fields.get("code"));
    let confirm = match &confirmed[..] {
        [] => String::new(),
        rows if rows.contains(&"all") => format!("all@{code}"),
        rows => format!("{}@{code}", rows.join(",")),
    };
    form.send(
        v,
        &url(
            path,
            &[
                ("later", form.fields.get("later")),
                ("confirm", &confirm),
                ("encoding", form.fields.get("encoding")),
            ],
        ),
    )
    .await
}

/// The form in which the visitor chooses a file.
pub(super) fn form(v: &Visitor) -> Html {
    let choices =
        ["refuse", "wait", "schedule", "book"].map(|name| (name, t!(v, &format!("files-later-{name}"))));
    let as_mapped = t!(v, "files-encoding-mapped");
    let encodings = [("", as_mapped.as_str()), ("utf-8", "UTF-8")];
    let fields = html! {
        div.columns {
            (Field::new("file", t!(v, "files-file"), "").kind("file").hint(t!(v, "files-file-hint")).required())
            (multipart::encoding_field_with(v, &encodings))
            (Field::new("later", t!(v, "files-later"), "refuse").options(choices))
        }
        p.actions {
            button.primary { (t!(v, "files-check")) }
            a.button href=(SAMPLE_PATH) { (t!(v, "files-sample")) }
        }
    };
    multipart::form(v, PLAN_PATH, fields)
}

/// Shows the first page again, with the reason for a failure.
async fn failure(v: &Visitor, problem: Problem) -> PageResult {
    if problem.status == StatusCode::UNAUTHORIZED {
        return Err(problem);
    }
    let notice = html! {
        (ui::problem_notice(v, &problem))
        @if problem.proposal().is_some() { (ui::notice(Tone::Neutral, t!(v, "proposal-upload-again"))) }
        @if problem.is_outcome_unknown() { (ui::notice(Tone::Neutral, t!(v, "files-retry-is-safe"))) }
    };
    Ok((
        problem.status,
        receipts::index(v, &Params::default(), notice).await?,
    )
        .into_response())
}

pub(super) async fn plan(v: Visitor, request: Request) -> PageResult {
    let planned = async {
        let form = Upload::read_or_carried(request).await?;
        Ok((parse(send(&v, &form, "/v1/payment-files/plan").await?)?, form))
    };
    match planned.await {
        Ok((plan, form)) => Ok(v.page(&t!(v, "files-plan"), plan_page(&v, &form, &plan))),
        Err(problem) => failure(&v, problem).await,
    }
}

pub(super) async fn pay(v: Visitor, request: Request) -> PageResult {
    let paid = async {
        let response = send(&v, &Upload::read_or_carried(request).await?, "/v1/payment-files").await?;
        let outcome: PaymentFileOutcome = parse_outcome(response)?;
        outcome.receipt_id.ok_or_else(Problem::unreadable_outcome)
    };
    match paid.await {
        Ok(receipt_id) => Ok(redirect(&format!("{PATH}/{receipt_id}"))),
        Err(problem) => failure(&v, problem).await,
    }
}

fn plan_page(v: &Visitor, form: &Upload, plan: &PaymentFileOutcome) -> Html {
    let (payments, counts) = (&plan.payments, &plan.counts);
    let (suspected, rest): (Vec<&FilePayment>, Vec<_>) = payments
        .iter()
        .partition(|it| it.details.needs_confirmation == Some(true));
    let (refused, others): (Vec<&FilePayment>, Vec<_>) = rest
        .into_iter()
        .partition(|it| it.outcome == FilePaymentOutcome::Refused);
    let has_work = counts.paid + counts.scheduled > 0 || !suspected.is_empty();
    let mut payable = others.clone();
    payable.retain(|it| {
        matches!(
            it.outcome,
            FilePaymentOutcome::Paid | FilePaymentOutcome::Scheduled
        )
    });
    let totals = ui::facts(&[
        (t!(v, "files-total"), tables::totals(v, &payable)),
        (t!(v, "files-suspected"), tables::totals(v, &suspected)),
        (t!(v, "files-refused"), tables::totals(v, &refused)),
    ]);
    let summary = html! {
        div.stack {
            (tables::counts(v, counts, true))
            (totals)
            @for note in &plan.notes { p.muted lang="en" { (note) } }
            p.muted { (t!(v, if has_work { "files-plan-hint" } else { "files-nothing-to-pay" })) }
            p.actions {
                @if has_work && v.can("uploadPaymentFile") { button.primary { (t!(v, "files-pay")) } }
                a.button href=(PATH) { (t!(v, "files-back")) }
            }
        }
    };
    let suspicion_hint = html! {
        p.muted { (t!(v, "files-suspected-hint")) }
        @if suspected.len() > ROWS_MAX {
            label.choice { input type="checkbox" name="confirm" value="all"; (t!(v, "files-confirm-all")) }
        }
    };
    let fields = html! {
        (ui::card_with(&t!(v, "files-summary"), html! { bdi.muted { (form.file_name) } }, summary))
        (plan_section(v, &t!(v, "files-suspected"), suspicion_hint, &suspected))
        (plan_section(v, &t!(v, "files-refused"), html! {}, &refused))
        (plan_section(v, &t!(v, "files-payments"), html! {}, &others))
        (ui::hidden("later", form.fields.get("later")))
        (ui::hidden("code", &plan.confirmation_code))
        (form.carried())
    };
    multipart::form(v, PATH, fields)
}

fn plan_section(v: &Visitor, title: &str, hint: Html, payments: &[&FilePayment]) -> Html {
    let shown = &payments[..payments.len().min(ROWS_MAX)];
    let extent = t!(
        v,
        "files-shown",
        shown = v.count(shown.len()),
        total = v.count(payments.len())
    );
    html! {
        @if !payments.is_empty() {
            (ui::card_with(title, html! { span.muted { (extent) } }, html! { (hint) (tables::payments(v, title, shown, true)) }))
        }
    }
}
