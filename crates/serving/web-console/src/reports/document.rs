//! Rows as a page, a printable page or a spreadsheet.

use crate::i18n::Language;
use crate::layout::PageResult;
use crate::problem::Problem;
use crate::ui;
use crate::visitor::Visitor;
use axum::body::Body;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use maud::{Html, html};
use report_tables::{Row, RowKind};
use table_export::{Cell, Format, TableWriter};

pub(super) const PRINTED_ROWS_MAX: usize = 10_000;

/// Excel expects the separators of the user's region.
pub(super) fn file_format(v: &Visitor, name: &str) -> Option<Format> {
    match (name, v.language) {
        ("xlsx", _) => Some(Format::Xlsx),
        ("excel-csv", Language::English) => Some(Format::Csv),
        ("excel-csv", Language::Kazakh | Language::Russian) => Some(Format::SemicolonCsv),
        _ => None,
    }
}

fn too_long() -> Problem {
    Problem::from_response(
        StatusCode::UNPROCESSABLE_ENTITY,
        serde_json::json!({ "result": "document_too_long" }),
    )
}

pub(super) fn write(writer: &mut TableWriter, rows: &[Row]) -> Result<(), Problem> {
    rows.iter()
        .try_for_each(|row| row.write_to(writer))
        .map_err(|_| too_long())
}

pub(super) fn finish(writer: TableWriter) -> Result<Body, Problem> {
    writer.finish().map(Body::from).map_err(|_| too_long())
}

pub(super) fn attachment(name: &str, format: Format, body: Body) -> Response {
    let name = name.replace(|letter: char| !letter.is_ascii_alphanumeric(), "-");
    let headers = [
        (header::CONTENT_TYPE, format.content_type().to_owned()),
        (
            header::CONTENT_DISPOSITION,
            format!("attachment; filename=\"{name}.{}\"", format.extension()),
        ),
    ];
    (headers, body).into_response()
}

/// The card in which the visitor chooses a CSV file to preview.
pub(super) fn upload_card(v: &Visitor, action: &str, hint: String, download: Html) -> Html {
    let fields = html! {
        (ui::Field::new("file", t!(v, "files-file"), "").kind("file").hint(hint).required())
        (crate::multipart::encoding_field(v))
        p.actions { button { (t!(v, "preview")) } (download) }
    };
    ui::card(
        &t!(v, "journal-upload"),
        crate::multipart::form(v, action, fields),
    )
}

pub(super) fn printable(v: &Visitor, title: &str, rows: &[Row]) -> PageResult {
    if rows.len() > PRINTED_ROWS_MAX {
        return Err(too_long());
    }
    let content = html! {
        p.actions.muted { (t!(v, "financial-print-hint")) }
        section.card { (tables(v, rows, |_| None)) }
    };
    Ok(v.page(title, content))
}

/// The notes, and a table for each header. `link` gives the target of a row's first cell.
pub(super) fn tables(v: &Visitor, rows: &[Row], link: impl Fn(RowKind) -> Option<String>) -> Html {
    let (notes, rows) = rows.split_at(rows.iter().take_while(|row| row.kind == RowKind::Note).count());
    let groups = rows.chunk_by(|_, next| next.kind != RowKind::Header);
    html! {
        div { @for note in notes { p { bdi { (note.cells[0].as_str()) } } } }
        @for group in groups { (table(v, &group[0], &group[1..], &link)) }
    }
}

fn table(v: &Visitor, header: &Row, rows: &[Row], link: &impl Fn(RowKind) -> Option<String>) -> Html {
    let is_numeric = |column: usize| {
        rows.iter()
            .any(|row| matches!(row.cells.get(column), Some(Cell::Number(_))))
    };
    let head = html! {
        @for (column, cell) in header.cells.iter().enumerate() { th class=[is_numeric(column).then_some("number")] { (cell.as_str()) } }
    };
    let body = html! {
        @for row in rows {
            tr class=[(row.kind == RowKind::Summary).then_some("total")] {
                @for (column, value) in row.cells.iter().enumerate() { (cell(v, value, link(row.kind).filter(|_| column == 0))) }
                @for _ in row.cells.len()..header.cells.len() { td {} }
            }
        }
        @if rows.is_empty() { tr { td.muted colspan=(header.cells.len()) { (t!(v, "financial-empty")) } } }
    };
    ui::table(header.cells[0].as_str(), head, body)
}

fn cell(v: &Visitor, cell: &Cell, link: Option<String>) -> Html {
    match (cell, link) {
        (Cell::Number(number), _) => {
            let scale = number.split_once('.').map_or(0, |(_, fraction)| fraction.len());
            html! { td.number { (v.amount(number.replace('.', ""), scale)) } }
        }
        (Cell::Text(text) | Cell::Date(text), Some(link)) => html! { td { a href=(link) { (text) } } },
        // A narrow column may break other text anywhere.
        (Cell::Text(code), None) if code.parse::<u16>().is_ok() => html! { td { (code) } },
        (Cell::Text(text) | Cell::Date(text), None) => html! { td { bdi { (text) } } },
    }
}
