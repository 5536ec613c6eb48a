//! The previews of an accountant's files: journal entries, and a new chart of accounts.

use crate::{Row, RowKind};
use api_types::journal_files::{JournalFile, JournalFileEntry};
use api_types::reports::{ChartAccount, ChartOfAccounts};
use payments::PaymentsError;
use payments::accounting_files;
use std::collections::BTreeMap;
use table_export::Cell;

/// Translates a key of [`crate::LABELS`].
type Translate<'a> = &'a dyn Fn(&str) -> String;

fn label(translate: Translate<'_>, key: &str) -> Cell {
    Cell::Text(translate(&format!("financial-{key}")))
}

fn header(translate: Translate<'_>, keys: &[&str]) -> Row {
    Row {
        kind: RowKind::Header,
        cells: keys.iter().map(|key| label(translate, key)).collect(),
    }
}

/// One row for each posting. The first of an entry has what they share.
pub fn journal_rows(file: &JournalFile, translate: Translate<'_>) -> Vec<Row> {
    let columns = [
        "entry",
        "status",
        "date",
        "description",
        "code",
        "name",
        "debit",
        "credit",
        "currency",
    ];
    let entries = file.entries.iter().flat_map(|it| entry_rows(it, translate));
    std::iter::once(header(translate, &columns))
        .chain(entries)
        .collect()
}

fn entry_rows(entry: &JournalFileEntry, translate: Translate<'_>) -> Vec<Row> {
    let mut shared = vec![
        Cell::text(&entry.number),
        label(translate, &format!("entry-{}", entry.status.name())),
        Cell::Date(entry.accounting_date.clone()),
        Cell::text(&entry.description),
    ];
    let mut transaction = entry.transaction_id;
    let rows = entry.postings.iter().map(|posting| {
        let mut cells = std::mem::replace(&mut shared, vec![Cell::EMPTY; 4]);
        cells.push(Cell::text(posting.code));
        cells.push(match posting.name.as_str() {
            "" => Cell::Text(format!("#{}", posting.account_id)),
            name => Cell::text(name),
        });
        let amount = Cell::amount(posting.amount.0.magnitude, posting.scale.into());
        cells.extend(if posting.amount.0.is_negative {
            [Cell::EMPTY, amount]
        } else {
            [amount, Cell::EMPTY]
        });
        cells.push(Cell::text(&posting.currency));
        Row {
            kind: transaction.take().map_or(RowKind::Derived, RowKind::Transaction),
            cells,
        }
    });
    rows.collect()
}

/// The chart in a CSV file's text.
pub fn read_chart(text: &str) -> Result<ChartOfAccounts, PaymentsError> {
    let accounts = accounting_files::read_chart(text)?
        .into_iter()
        .map(|line| ChartAccount {
            code: line.code.into(),
            name: line.name.as_str().into(),
            account_type: line.account_type.to_owned(),
            opposite_code: line.opposite_code.map(u32::from),
        });
    Ok(ChartOfAccounts {
        accounts: accounts.collect(),
    })
}

/// What [`read_chart`] reads.
pub fn chart_rows(chart: &ChartOfAccounts) -> Vec<Row> {
    let header = Row {
        kind: RowKind::Header,
        cells: ["code", "name", "type", "opposite_code"].map(Cell::text).into(),
    };
    let rows = chart.accounts.iter().map(|it| Row {
        kind: RowKind::Code(it.code),
        cells: vec![
            Cell::amount(it.code, 0),
            Cell::text(&it.name.0),
            Cell::text(&it.account_type),
            it.opposite_code.map_or(Cell::EMPTY, |code| Cell::amount(code, 0)),
        ],
    });
    std::iter::once(header).chain(rows).collect()
}

/// A header, and a row for each code that is added, changed or removed.
pub fn chart_changes(old: &ChartOfAccounts, new: &ChartOfAccounts, translate: Translate<'_>) -> Vec<Row> {
    let mut codes = BTreeMap::<u32, [String; 2]>::new();
    for (version, chart) in [old, new].into_iter().enumerate() {
        for it in &chart.accounts {
            let opposite = it
                .opposite_code
                .map(|code| format!(" ↔ {code}"))
                .unwrap_or_default();
            codes.entry(it.code).or_default()[version] = format!(
                "{} ({}){opposite}",
                it.name.0,
                label(translate, &it.account_type).as_str()
            );
        }
    }
    let changed = codes
        .into_iter()
        .filter(|(_, [old, new])| old != new)
        .map(|(code, [old, new])| Row {
            kind: RowKind::Code(code),
            cells: vec![
                Cell::text(code),
                Cell::Text(old),
                if new.is_empty() {
                    label(translate, "removed")
                } else {
                    Cell::Text(new)
                },
            ],
        });
    std::iter::once(header(translate, &["code", "before", "after"]))
        .chain(changed)
        .collect()
}
