//! Streams all payments that match a filter as a spreadsheet, with one row for each transfer.

use super::directory::Directory;
use super::payment_search::API;
use super::transfers::{Effect, state_name};
use crate::i18n::Language;
use crate::layout::PageResult;
use crate::visitor::Visitor;
use api_types::payments::{Payment, PaymentPage, QueryPayments};
use api_types::transfers::StoredTransfer;
use axum::body::Body;
use axum::http::header;
use axum::response::IntoResponse as _;
use std::io;
use table_export::{Cell, Format, TableWriter};

/// The message key and the width of each column.
const COLUMNS: [(&str, u8); 14] = [
    ("money-time", 26),
    ("payments-entry-type", 14),
    ("amount", 16),
    ("ledger-currency", 10),
    ("compliance-status", 16),
    ("transfer-payer", 28),
    ("transfer-from", 26),
    ("transfer-payee", 28),
    ("transfer-to", 26),
    ("money-reference", 20),
    ("money-description", 36),
    ("money-id", 42),
    ("payments-first-id", 42),
    ("financial-date", 16),
];

struct Export {
    v: Visitor,
    ledgers: Directory,
    query: QueryPayments,
    writer: TableWriter,
    /// It is read before the response begins, so that a refusal gets an error page.
    first_page: Option<PaymentPage>,
}

impl Export {
    fn cells(&self, payment: &Payment, row: &StoredTransfer) -> [Cell; 14] {
        let v = &self.v;
        let payer = row.facts.details.debtor.clone().unwrap_or_default();
        let payee = row.facts.details.creditor.clone().unwrap_or_default();
        [
            Cell::text(v.local_time(row.timestamp.0).strftime("%F %T %:z")),
            Cell::Text(Effect::of(row).name(v)),
            Cell::amount(row.amount, self.ledgers.scale(row.ledger)),
            Cell::Text(self.ledgers.currency(v, row.ledger)),
            Cell::Text(state_name(v, payment.state)),
            Cell::Text(payer.name.unwrap_or_default()),
            Cell::Text(
                payer
                    .account_number
                    .unwrap_or_else(|| format!("#{}", row.debit_account_id)),
            ),
            Cell::Text(payee.name.unwrap_or_default()),
            Cell::Text(
                payee
                    .account_number
                    .unwrap_or_else(|| format!("#{}", row.credit_account_id)),
            ),
            Cell::Text(row.facts.reference.clone().unwrap_or_default()),
            Cell::Text(row.facts.description.clone().unwrap_or_default()),
            Cell::text(row.id),
            Cell::text(payment.legs.first().unwrap_or(row).id),
            row.facts.accounting_date.clone().map_or(Cell::EMPTY, Cell::Date),
        ]
    }
}

/// The bytes of one page, and what remains to export. An error aborts the response, so no partial file looks complete.
async fn next_chunk(export: Option<Export>) -> io::Result<Option<(Vec<u8>, Option<Export>)>> {
    let Some(mut export) = export else { return Ok(None) };
    let page: PaymentPage = match export.first_page.take() {
        Some(page) => {
            let headings = COLUMNS.map(|(key, _)| Cell::Text(t!(export.v, key)));
            export.writer.bold_row(&headings).map_err(io::Error::other)?;
            page
        }
        None => export
            .v
            .query_as(API, &export.query)
            .await
            .map_err(|problem| io::Error::other(problem.code().to_owned()))?,
    };
    for payment in &page.payments {
        for row in payment.legs.iter().chain(&payment.follow_ups) {
            let cells = export.cells(payment, row);
            export.writer.row(&cells).map_err(io::Error::other)?;
        }
    }
    if page.next_page.is_none() {
        return Ok(Some((export.writer.finish().map_err(io::Error::other)?, None)));
    }
    export.query.page = page.next_page;
    Ok(Some((export.writer.take(), Some(export))))
}

pub(super) async fn download(
    v: Visitor,
    ledgers: Directory,
    mut query: QueryPayments,
    format: &str,
) -> PageResult {
    let format = match (format, v.language) {
        ("csv", Language::English) => Format::Csv,
        ("csv", _) => Format::SemicolonCsv,
        _ => Format::Xlsx,
    };
    query.limit = Some(100);
    let first_page = Some(v.query_as(API, &query).await?);
    let writer = TableWriter::new(format, &COLUMNS.map(|(_, width)| width));
    let export = Export {
        v,
        ledgers,
        query,
        writer,
        first_page,
    };
    let headers = [
        (header::CONTENT_TYPE, format.content_type().to_owned()),
        (
            header::CONTENT_DISPOSITION,
            format!("attachment; filename=\"payments.{}\"", format.extension()),
        ),
    ];
    let chunks = futures::stream::try_unfold(Some(export), next_chunk);
    Ok((headers, Body::from_stream(chunks)).into_response())
}
