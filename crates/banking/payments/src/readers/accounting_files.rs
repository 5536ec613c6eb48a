//! Reads an accountant's CSV files: journal entries, and the chart of accounts. The first error refuses the whole file.

use crate::readers::csv_reader::{CsvRow, Schema, Table, csv_error};
use jiff::civil::Date;
use ledger::{EVENTS_PER_REQUEST_MAX, Side};
use payment_model::canonical_entry_number;
use payment_model::mapping::CsvOptions;
use payment_model::port::NAME_CHARS_MAX;
use payment_model::{Decimal, PaymentsError};
use std::collections::HashMap;
use text_input::cells::{DecimalMark, parse_date, strip_text_quoting};
use text_input::{NamedEncoding, TextError};

const JOURNAL_COLUMNS: &[&str] = &[
    "entry",
    "date",
    "account",
    "debit",
    "credit",
    "currency",
    "description",
];
const JOURNAL_SYNONYMS: &[(&str, &str)] = &[
    ("accounting_date", "date"),
    ("account_code", "account"),
    ("memo", "description"),
];
const CHART_COLUMNS: &[&str] = &["code", "name", "type", "opposite_code"];
const CHART_SYNONYMS: &[(&str, &str)] = &[
    ("account_code", "code"),
    ("account_name", "name"),
    ("account_type", "type"),
];
/// The most entries of a journal file.
pub const ENTRIES_MAX: usize = 1_000;
/// The most codes of a chart of accounts.
pub const CHART_CODES_MAX: usize = 1_000;
const DESCRIPTION_CHARS_MAX: usize = 1_000;

/// Postings that are booked together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileEntry {
    /// What identifies it permanently.
    pub number: String,
    pub date: Date,
    /// The different descriptions of its rows, joined.
    pub description: String,
    /// Never empty.
    pub postings: Vec<FilePosting>,
}

/// One row of an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FilePosting {
    pub line: u64,
    /// As it is written.
    pub account: String,
    /// In capitals. Empty if the account decides.
    pub currency: String,
    pub side: Side,
    pub amount: Decimal,
}

/// One row of a chart of accounts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChartLine {
    pub code: u16,
    pub name: String,
    pub account_type: &'static str,
    pub opposite_code: Option<u16>,
}

/// The text of a file, which is in UTF-8 unless it has a byte order mark or `encoding` is given.
///
/// # Errors
/// Fails if it is no text, or too large.
pub fn decode(
    bytes: &[u8],
    max_bytes: usize,
    encoding: Option<NamedEncoding>,
) -> Result<String, PaymentsError> {
    text_input::decode(bytes.into(), max_bytes, encoding).map_err(|error| match error {
        TextError::Stopped(refusal) => refusal.into(),
        TextError::Encoding { line, reason } => csv_error(line, "", &reason.to_string()),
        error => csv_error(1, "", &error.to_string()),
    })
}

/// The first three columns are required, and rows above the header are refused if they have them.
fn open_table<'a>(
    text: &'a str,
    columns: &'static [&'static str],
    synonyms: &[(&str, &str)],
) -> Result<Table<'a>, PaymentsError> {
    let options = CsvOptions::built_in(synonyms);
    let schema = Schema {
        options: &options,
        columns,
        required_count: 3,
    };
    // An invalid row refuses the whole file.
    Table::from_bytes(text.as_bytes(), None, schema, |_| true)
}

fn for_each_row(
    mut table: Table<'_>,
    rows_max: usize,
    mut visit: impl FnMut(&CsvRow<'_>) -> Result<(), PaymentsError>,
) -> Result<(), PaymentsError> {
    let mut count = 0;
    while let Some(row) = table.next()? {
        count += usize::from(!row.is_title);
        match &row.error {
            Some(error) => return Err(csv_error(row.line, "", error)),
            None if count > rows_max => {
                return Err(csv_error(
                    row.line,
                    "",
                    &format!("the file has more than {rows_max} rows"),
                ));
            }
            None if row.is_title => {}
            None => visit(&row)?,
        }
    }
    match count {
        0 => Err(csv_error(1, "", "the file has no rows below its header")),
        _ => Ok(()),
    }
}

/// A cell as one line with single spaces.
fn cell(row: &CsvRow<'_>, column: &str) -> String {
    let text = strip_text_quoting(row.get(column).unwrap_or_default()).replace(['\u{feff}', '\u{200b}'], "");
    Vec::from_iter(text.split_whitespace()).join(" ")
}

/// Reads a journal. A row without an entry number continues the entry above it.
///
/// # Errors
/// Names the line and the column of the first invalid cell.
pub fn read_journal(text: &str) -> Result<Vec<FileEntry>, PaymentsError> {
    let table = open_table(text, JOURNAL_COLUMNS, JOURNAL_SYNONYMS)?;
    let mut journal = Journal::default();
    for_each_row(table, EVENTS_PER_REQUEST_MAX, |row| journal.add(row))?;
    journal.entries.iter().try_for_each(refuse_repeated_rows)?;
    Ok(journal.entries)
}

/// Rows that were pasted twice still balance, and would double the entry.
fn refuse_repeated_rows(entry: &FileEntry) -> Result<(), PaymentsError> {
    let rows = Vec::from_iter(
        entry
            .postings
            .iter()
            .map(|it| (&it.account, &it.currency, it.side, it.amount)),
    );
    let repeats_after =
        |length: &usize| rows.len().is_multiple_of(*length) && rows.starts_with(&rows[*length..]);
    match (2..=rows.len() / 2).find(repeats_after) {
        Some(length) => Err(csv_error(
            entry.postings[length].line,
            "entry",
            "the entry's rows repeat from here; remove them, or give them another number",
        )),
        None => Ok(()),
    }
}

#[derive(Default)]
struct Journal {
    entries: Vec<FileEntry>,
    /// By canonical number.
    positions: HashMap<String, usize>,
    /// The debits and credits so far.
    totals: [Decimal; 2],
}

impl Journal {
    fn add(&mut self, row: &CsvRow<'_>) -> Result<(), PaymentsError> {
        let invalid = |column: &str, text: &str| csv_error(row.line, column, text);
        let (side, amount) = match (read_amount(row, "debit")?, read_amount(row, "credit")?) {
            (Some(amount), None) => (Side::Debit, amount),
            (None, Some(amount)) => (Side::Credit, amount),
            (Some(debits), Some(credits)) if self.is_total(row, [debits, credits]) => return Ok(()),
            _ => {
                return Err(invalid(
                    "debit",
                    "a row needs either a debit or a credit, and a row of totals must match the rows above it",
                ));
            }
        };
        let total = &mut self.totals[usize::from(side == Side::Credit)];
        *total = total
            .checked_add(amount)
            .ok_or_else(|| invalid("debit", "the amounts are too large"))?;
        let account = cell(row, "account");
        if account.is_empty() {
            return Err(invalid("account", "is missing"));
        }
        let position = self.position_of(row)?;
        let (entry, description) = (&mut self.entries[position], cell(row, "description"));
        if !entry.description.contains(&description) {
            entry.description += if entry.description.is_empty() { "" } else { "; " };
            entry.description += &description;
        }
        if entry.description.chars().count() > DESCRIPTION_CHARS_MAX {
            return Err(invalid(
                "description",
                &format!("an entry's descriptions may have {DESCRIPTION_CHARS_MAX} characters together"),
            ));
        }
        let currency = cell(row, "currency").to_uppercase();
        entry.postings.push(FilePosting {
            line: row.line,
            account,
            currency,
            side,
            amount,
        });
        Ok(())
    }

    fn is_total(&self, row: &CsvRow<'_>, stated: [Decimal; 2]) -> bool {
        let account = cell(row, "account").to_lowercase();
        matches!(&*account, "" | "total" | "totals")
            && self.totals.iter().zip(stated).all(|(sum, it)| sum.same_value(it))
    }

    fn position_of(&mut self, row: &CsvRow<'_>) -> Result<usize, PaymentsError> {
        let invalid = |column: &str, text: &str| csv_error(row.line, column, text);
        let parse = |text: &str| {
            parse_date(text, None).map_err(|_| {
                invalid(
                    "date",
                    &format!("{text:?} is not one certain day; write 2026-11-30"),
                )
            })
        };
        let (number, date) = (cell(row, "entry"), row.get("date").map(parse).transpose()?);
        if number.contains("E+") {
            return Err(invalid(
                "entry",
                "a spreadsheet has rounded this number; format the column as text",
            ));
        }
        let position = match number.is_empty() {
            true => self
                .entries
                .len()
                .checked_sub(1)
                .ok_or_else(|| invalid("entry", "is missing"))?,
            false => *self
                .positions
                .entry(canonical_entry_number(&number))
                .or_insert(self.entries.len()),
        };
        match self.entries.get(position) {
            Some(entry) if position + 1 < self.entries.len() => {
                return Err(invalid(
                    "entry",
                    &format!(
                        "{number:?} is already on line {}; keep the rows of an entry together",
                        entry.postings[0].line
                    ),
                ));
            }
            Some(entry) if date.is_some_and(|it| it != entry.date) => {
                return Err(invalid(
                    "date",
                    &format!("entry {:?} already has the date {}", entry.number, entry.date),
                ));
            }
            Some(_) => {}
            None if position == ENTRIES_MAX => {
                return Err(invalid(
                    "entry",
                    &format!("the file has more than {ENTRIES_MAX} entries"),
                ));
            }
            None => self.entries.push(FileEntry {
                number,
                date: date.ok_or_else(|| invalid("date", "is missing"))?,
                description: String::new(),
                postings: Vec::new(),
            }),
        }
        Ok(position)
    }
}

/// Spreadsheets fill the unused side with a zero or a dash.
fn read_amount(row: &CsvRow<'_>, column: &str) -> Result<Option<Decimal>, PaymentsError> {
    let Some(text) = row.get(column).filter(|it| !matches!(*it, "-" | "–")) else {
        return Ok(None);
    };
    let example = match row.amounts.mark {
        DecimalMark::Point => "1250.50",
        DecimalMark::Comma => "1250,50",
    };
    let advice = match row
        .amounts
        .parse_signed(text, &cell(row, "currency").to_uppercase())
    {
        Ok(it) if it.amount.same_value(Decimal::default()) => return Ok(None),
        Ok(it) if !it.is_negative => return Ok(Some(it.amount)),
        Ok(_) => "is negative; put it on the other side".to_owned(),
        Err(_) => format!("is not one certain amount; write all amounts like {example}"),
    };
    Err(csv_error(row.line, column, &format!("{text:?} {advice}")))
}

/// Reads a chart of accounts.
///
/// # Errors
/// Names the line and the column of the first invalid cell.
pub fn read_chart(text: &str) -> Result<Vec<ChartLine>, PaymentsError> {
    let table = open_table(text, CHART_COLUMNS, CHART_SYNONYMS)?;
    let (mut chart, mut lines) = (Vec::new(), HashMap::new());
    for_each_row(table, CHART_CODES_MAX, |row| {
        let invalid = |column: &str, text: &str| csv_error(row.line, column, text);
        let code_in = |column: &str| {
            let text = cell(row, column);
            let code = text.parse::<u16>().ok().filter(|it| *it != 0);
            code.ok_or_else(|| {
                invalid(
                    column,
                    &format!("{text:?} must be a whole number from 1 to 65535, in digits only"),
                )
            })
        };
        let line = ChartLine {
            code: code_in("code")?,
            name: cell(row, "name"),
            account_type: match cell(row, "type").to_lowercase().as_str() {
                "asset" | "assets" => "asset",
                "liability" | "liabilities" => "liability",
                "equity" => "equity",
                "income" | "revenue" => "income",
                "expense" | "expenses" => "expense",
                _ => {
                    return Err(invalid(
                        "type",
                        "must be asset, liability, equity, income or expense",
                    ));
                }
            },
            opposite_code: row
                .get("opposite_code")
                .map(|_| code_in("opposite_code"))
                .transpose()?,
        };
        if let Some(control) = line.name.chars().find(|it| it.is_control()) {
            let code = u32::from(control);
            return Err(invalid(
                "name",
                &format!("has the invisible character U+{code:04X}; type the name again"),
            ));
        }
        if !(1..=NAME_CHARS_MAX).contains(&line.name.chars().count()) {
            return Err(invalid(
                "name",
                &format!("must be a text of 1 to {NAME_CHARS_MAX} characters"),
            ));
        }
        if let Some(first) = lines.insert(line.code, row.line) {
            return Err(invalid(
                "code",
                &format!("{} is already on line {first}", line.code),
            ));
        }
        chart.push(line);
        Ok(())
    })?;
    let has_two_sides = |code: u16| {
        chart
            .iter()
            .any(|it| it.code == code && matches!(it.account_type, "asset" | "liability"))
    };
    let is_misplaced = |it: &&ChartLine| {
        it.opposite_code
            .is_some_and(|other| !has_two_sides(other) || !has_two_sides(it.code))
    };
    if let Some(line) = chart.iter().find(is_misplaced) {
        return Err(csv_error(
            lines[&line.code],
            "opposite_code",
            "both codes must be assets or liabilities of this chart",
        ));
    }
    Ok(chart)
}
