//! Journal entries from a CSV file: the upload, its preview and its result.

use super::document;
use crate::json::parse_outcome;
use crate::layout::PageResult;
use crate::multipart::{self, Upload};
use crate::params::url;
use crate::problem::refusal;
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use api_types::journal_files::{EntryStatus, JournalFile};
use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use maud::{Html, html};
use report_tables::{RowKind, files};
use table_export::Format;

pub(super) const PATH: &str = "/console/journal";
pub(super) const FORM_PATH: &str = "/console/journal/new";
pub(super) const SAMPLE_PATH: &str = "/console/journal/sample.csv";

pub(super) async fn show(v: Visitor) -> PageResult {
    v.require("createTransaction")?;
    Ok(page(&v, html! {}))
}

/// It fits the demo bank.
pub(super) async fn sample(v: Visitor) -> Response {
    let day = jiff::Timestamp::now().to_zoned_datetime(v.zone.clone()).date();
    let text = format!(
        "entry,date,account,debit,credit,currency,description\r\n\
         JE-{day}-1,{day},5100,1200.00,,EUR,Bonus\r\n\
         JE-{day}-1,{day},1110,,1200.00,EUR,Bonus\r\n"
    );
    document::attachment("journal", Format::Csv, text.into())
}

fn page(v: &Visitor, outcome: Html) -> Response {
    let sample = html! { a.button href=(SAMPLE_PATH) { (t!(v, "files-sample")) } };
    let content = html! {
        @if ui::is_empty(&outcome) { p.actions { a.button.primary href=(FORM_PATH) { (t!(v, "financial-journal-entry")) } } }
        (outcome)
        @if v.can("previewJournalFile") { (document::upload_card(v, PATH, t!(v, "journal-file-hint"), sample)) }
    };
    v.page(&t!(v, "journal"), content)
}

pub(super) async fn upload(v: Visitor, request: Request) -> PageResult {
    let form = Upload::read_or_carried(request).await?;
    let encoding = ("encoding", form.fields.get("encoding"));
    let target = match form.fields.given("previewed") {
        Some(digest) => url("/v1/journal-files", &[("previewed", digest), encoding]),
        None => url("/v1/journal-files/preview", &[encoding]),
    };
    match form.send(&v, &target).await.and_then(parse_outcome) {
        Ok(file) => Ok(page(&v, outcome(&v, &form, &file))),
        Err(problem) if problem.status == StatusCode::UNAUTHORIZED => Err(problem),
        Err(problem) => {
            let notice = html! {
                (ui::problem_notice(&v, &problem))
                @if problem.is_outcome_unknown() { (ui::notice(Tone::Neutral, t!(v, "files-retry-is-safe"))) }
            };
            Ok((problem.status, page(&v, notice)).into_response())
        }
    }
}

fn outcome(v: &Visitor, form: &Upload, file: &JournalFile) -> Html {
    let link = |row: RowKind| match row {
        RowKind::Transaction(id) => Some(format!("/console/transactions/{id}")),
        _ => None,
    };
    let reasons = html! {
        p { strong { (t!(v, "journal-refused")) } }
        @for entry in &file.entries {
            @if let Some(reason) = &entry.reason {
                p {
                    bdi { (entry.number) } ": "
                    @if reason.contains(' ') { span lang="en" { (reason) } } @else { (refusal(v.language, reason)) }
                }
            }
        }
    };
    html! {
        @if file.count(EntryStatus::Refused) > 0 {
            (ui::notice(Tone::Bad, reasons))
        } @else if file.count(EntryStatus::Ready) == 0 {
            (ui::notice(Tone::Good, t!(v, "journal-done")))
        } @else {
            (multipart::form(v, PATH, html! {
                (form.carried())
                (ui::hidden("previewed", &file.digest))
                p.actions { button.primary { (t!(v, "journal-book")) } }
            }))
        }
        section.card { (document::tables(v, &files::journal_rows(file, &|key| v.language.translate(key, None)), link)) }
    }
}
