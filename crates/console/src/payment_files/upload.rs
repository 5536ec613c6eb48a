//! Uploading a file: the form, the plan, and the payment.
//!
//! The node stores no files, so the plan's page carries the file in a hidden field to the request that pays it.

use super::{PATH, PLAN_PATH, SAMPLE_PATH, receipts, tables};
use crate::json::Json as _;
use crate::layout::{PageResult, redirect};
use crate::params::{Params, url};
use crate::problem::Problem;
use crate::ui::{self, Field, Tone};
use crate::visitor::{Visitor, json_body};
use axum::extract::Request;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use data_encoding::BASE64;
use maud::{Markup, html};
use multer::{Constraints, Multipart, SizeLimit};
use serde_json::{Value, json};

/// The API's limit of 8 MiB in Base64, and the other fields.
const FORM_BYTES_MAX: u64 = 12 << 20;
/// A plan shows this many payments that need attention, and this many others.
const ROWS_MAX: usize = 100;

/// A submitted form with a file.
#[derive(Default)]
struct FileForm {
    file: Vec<u8>,
    name: String,
    later: String,
    /// The plan's confirmation code.
    code: String,
    /// The numbers of the suspected duplicates to pay, or `all`.
    confirmed: Vec<String>,
}

impl FileForm {
    async fn read(request: Request) -> Result<Self, Problem> {
        Self::parse(request).await.map_err(|error| {
            let (status, code) = match error {
                multer::Error::StreamSizeExceeded { .. } => (StatusCode::PAYLOAD_TOO_LARGE, "API-0004"),
                _ => (StatusCode::BAD_REQUEST, "API-0001"),
            };
            let document = json!({ "code": code, "detail": "expected a form with a file of at most 8 MiB" });
            Problem { status, document }
        })
    }

    async fn parse(request: Request) -> multer::Result<Self> {
        let content_type = request
            .headers()
            .get(header::CONTENT_TYPE)
            .and_then(|value| value.to_str().ok());
        let boundary = multer::parse_boundary(content_type.unwrap_or_default())?;
        let limits = Constraints::new().size_limit(SizeLimit::new().whole_stream(FORM_BYTES_MAX));
        let mut fields =
            Multipart::with_constraints(request.into_body().into_data_stream(), boundary, limits);
        let mut form = Self::default();
        while let Some(field) = fields.next_field().await? {
            match field.name().unwrap_or_default() {
                "file" => {
                    form.name = field.file_name().unwrap_or_default().to_owned();
                    form.file = field.bytes().await?.into();
                }
                "content" => {
                    form.file = BASE64
                        .decode(&field.bytes().await?)
                        .map_err(|_| multer::Error::IncompleteStream)?
                }
                "later" => form.later = field.text().await?,
                "code" => form.code = field.text().await?,
                "confirm" => form.confirmed.push(field.text().await?),
                _ => {}
            }
        }
        Ok(form)
    }

    async fn send(&self, v: &Visitor, path: &str) -> Result<Value, Problem> {
        let confirm = match &self.confirmed[..] {
            [] => String::new(),
            rows if rows.iter().any(|row| row == "all") => format!("all@{}", self.code),
            rows => format!("{}@{}", rows.join(","), self.code),
        };
        let request = Request::post(url(path, &[("later", &self.later), ("confirm", &confirm)]))
            .header(header::CONTENT_TYPE, "application/octet-stream")
            .header(header::CONTENT_LENGTH, self.file.len());
        json_body(v.raw(request, self.file.clone()).await?).await
    }
}

fn multipart_form(v: &Visitor, action: &str, fields: Markup) -> Markup {
    html! {
        form method="post" action=(action) enctype="multipart/form-data" {
            fieldset.stack disabled[v.is_stale()] { (fields) }
        }
    }
}

/// The form in which the visitor chooses a file.
pub(super) fn form(v: &Visitor) -> Markup {
    let choices =
        ["refuse", "wait", "schedule", "book"].map(|name| (name, t!(v, &format!("files-later-{name}"))));
    let fields = html! {
        div.columns {
            (Field::new("file", t!(v, "files-file"), "").kind("file").hint(t!(v, "files-file-hint")).required())
            (Field::new("later", t!(v, "files-later"), "refuse").options(choices))
        }
        p.actions {
            button.primary { (t!(v, "files-check")) }
            a.button href=(SAMPLE_PATH) { (t!(v, "files-sample")) }
        }
    };
    multipart_form(v, PLAN_PATH, fields)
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
        let form = FileForm::read(request).await?;
        Ok((form.send(&v, "/v1/payment-files/plan").await?, form))
    };
    match planned.await {
        Ok((plan, form)) => Ok(v.page(&t!(v, "files-plan"), plan_page(&v, &form, &plan))),
        Err(problem) => failure(&v, problem).await,
    }
}

pub(super) async fn pay(v: Visitor, request: Request) -> PageResult {
    let paid = async { FileForm::read(request).await?.send(&v, "/v1/payment-files").await };
    match paid.await {
        Ok(outcome) => Ok(redirect(&format!("{PATH}/{}", outcome.text("receipt_id")))),
        Err(problem) => failure(&v, problem).await,
    }
}

fn plan_page(v: &Visitor, form: &FileForm, plan: &Value) -> Markup {
    let (payments, counts) = (plan.list("payments"), &plan["counts"]);
    let (suspected, rest): (Vec<&Value>, Vec<_>) =
        payments.iter().partition(|it| it["needs_confirmation"] == true);
    let (refused, others): (Vec<&Value>, Vec<_>) =
        rest.into_iter().partition(|it| it["outcome"] == "refused");
    let has_work = counts.number("paid") + counts.number("scheduled") > 0 || !suspected.is_empty();
    let summary = html! {
        div.stack {
            (tables::counts(v, counts, true))
            @for note in plan.list("notes") { p.muted lang="en" { (note.as_str().unwrap_or_default()) } }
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
        (ui::card_with(&t!(v, "files-summary"), html! { bdi.muted { (form.name) } }, summary))
        (plan_section(v, &t!(v, "files-suspected"), suspicion_hint, &suspected))
        (plan_section(v, &t!(v, "files-refused"), html! {}, &refused))
        (plan_section(v, &t!(v, "files-payments"), html! {}, &others))
        (ui::hidden("later", &form.later))
        (ui::hidden("code", plan.text("confirmation_code")))
        (ui::hidden("content", &BASE64.encode(&form.file)))
    };
    multipart_form(v, PATH, fields)
}

fn plan_section(v: &Visitor, title: &str, hint: Markup, payments: &[&Value]) -> Markup {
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
