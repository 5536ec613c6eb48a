//! An account's statement as a spreadsheet or a printable page.

use super::document;
use crate::layout::PageResult;
use crate::params::{Params, url};
use crate::visitor::Visitor;
use api_types::values::Decimal;
use report_tables::{Row, RowKind};
use serde::Deserialize;
use table_export::{Cell, TableWriter};

/// The API's statement in the format `json`. Amounts are decimals, and times are local.
#[derive(Deserialize)]
struct Statement {
    account_id: String,
    account: Option<String>,
    owner: Option<String>,
    currency: String,
    from: String,
    to: String,
    opening_balance: String,
    closing_balance: String,
    total_debits: String,
    total_credits: String,
    entries: Vec<Entry>,
}

#[derive(Deserialize)]
struct Entry {
    timestamp: String,
    direction: String,
    amount: String,
    transfer_id: Decimal,
    other_name: Option<String>,
    other_account: Option<String>,
    remittance: Option<String>,
}

/// The names and labels of the formats that the console produces itself.
pub(crate) fn formats(v: &Visitor) -> [(&'static str, String); 3] {
    [
        ("xlsx", "Excel (XLSX)".to_owned()),
        ("excel-csv", "Excel (CSV)".to_owned()),
        ("html", t!(v, "financial-print")),
    ]
}

fn to_minute(time: &str) -> String {
    time.get(.."2026-12-31T23:59".len())
        .unwrap_or(time)
        .replace('T', " ")
}

/// `path` is that of the statement in the API.
pub(crate) async fn hand_out(v: &Visitor, path: &str, params: &Params) -> PageResult {
    let query = [
        ("from", params.get("from")),
        ("to", params.get("to")),
        ("format", "json"),
    ];
    let statement: Statement = v.get_as(&url(path, &query)).await?;
    let Some(format) = document::file_format(v, params.get("format")) else {
        return document::printable(v, &t!(v, "statement"), &rows(v, &statement, false));
    };
    let mut writer = TableWriter::new(format, &[18, 32, 28, 42, 20, 20, 42]);
    document::write(&mut writer, &rows(v, &statement, true))?;
    let name = format!(
        "statement-{}-{}",
        statement.account.unwrap_or(statement.account_id),
        params.get("to")
    );
    Ok(document::attachment(&name, format, document::finish(writer)?))
}

fn rows(v: &Visitor, statement: &Statement, has_ids: bool) -> Vec<Row> {
    let label = |key: &str| Cell::Text(t!(v, &format!("financial-{key}")));
    let text = |text: &Option<String>| Cell::Text(text.clone().unwrap_or_default());
    let number = |amount: &str| Cell::Number(amount.to_owned());
    let on_side = |is_debit: bool, amount: &str| match is_debit {
        true => [number(amount), Cell::EMPTY],
        false => [Cell::EMPTY, number(amount)],
    };
    let balance = |amount: &str| on_side(amount.starts_with('-'), amount.trim_start_matches('-'));
    let summary = |key: &str, [debit, credit]: [Cell; 2]| Row {
        kind: RowKind::Summary,
        cells: vec![Cell::EMPTY, label(key), Cell::EMPTY, Cell::EMPTY, debit, credit],
    };
    let mut header = [
        "booked",
        "counterparty",
        "account",
        "description",
        "debit",
        "credit",
    ]
    .map(label)
    .to_vec();
    header.extend(has_ids.then(|| label("transfer-id")));
    let account = statement.account.as_ref().unwrap_or(&statement.account_id);
    let mut rows = vec![
        // A reader that ignores the byte order mark also ignores the first cell's quotes, so no customer text goes there.
        Row::note(t!(v, "statement")),
        Row::note(statement.owner.clone().unwrap_or_default()),
        Row::note(format!(
            "{} {account} {}",
            t!(v, "financial-account"),
            statement.currency
        )),
        Row::note(format!(
            "{} – {} ({})",
            to_minute(&statement.from),
            to_minute(&statement.to),
            v.zone_name()
        )),
        Row {
            kind: RowKind::Header,
            cells: header,
        },
        summary("opening", balance(&statement.opening_balance)),
    ];
    for entry in &statement.entries {
        let mut cells = vec![Cell::Date(to_minute(&entry.timestamp))];
        cells.extend([&entry.other_name, &entry.other_account, &entry.remittance].map(text));
        cells.extend(on_side(entry.direction == "debit", &entry.amount));
        cells.extend(has_ids.then(|| Cell::text(entry.transfer_id)));
        rows.push(Row {
            kind: RowKind::Transfer(entry.transfer_id),
            cells,
        });
    }
    rows.push(summary(
        "total",
        [number(&statement.total_debits), number(&statement.total_credits)],
    ));
    rows.push(summary("closing", balance(&statement.closing_balance)));
    rows
}
