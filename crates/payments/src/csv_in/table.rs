//! A table with a heading for each column. Owns: where the table begins in its file, which sign separates its cells,
//! which column is which, and what stands in none. Must not: know what the columns mean.

use super::records::{Record, Records};
use crate::mapping::CsvOptions;
use crate::model::{Issue, Reason};
use crate::original::HEAD;
use crate::text::{Coding, TextReader, Utf8Check};
use crate::{Located, PaymentsError, reading};

/// Signs that separate cells; the first is taken when several would do.
const DELIMITERS: &[char] = &[',', ';', '\t', '|'];

/// The headings stand in one of the first lines; titles may stand above them.
const HEADING_LINE_MAX: u64 = 50;

/// So many unknown headings are told, each cut after so many characters.
const NAMES_TOLD: usize = 5;
const NAME_CHARS_TOLD: usize = 40;

/// A table of known columns.
pub(crate) struct Table<'a> {
    records: Records<'a>,
    columns: Vec<Column>,
    headings: Vec<String>,
    /// The rows above the headings that have not been returned yet.
    titles: std::vec::IntoIter<Record>,
}

/// What a column is.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Column {
    Known(&'static str),
    /// It has a name, but is not read.
    Ignored,
    /// It has none, so that nothing may stand in it.
    Unnamed,
}

pub(crate) struct CsvRow<'t> {
    columns: &'t [Column],
    record: Record,
    /// From 1, as editors count.
    pub(crate) line: u64,
    /// Bytes of the file read by now.
    pub(crate) position: u64,
    /// What is wrong with it as a whole.
    pub(crate) wrong: Option<String>,
    /// Whether it stands above the headings.
    pub(crate) is_title: bool,
}

/// Where a table begins, and how its cells are separated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Layout {
    delimiter: char,
    line: u64,
}

impl<'a> Table<'a> {
    /// The table in bytes that are in memory.
    pub(crate) fn of(
        bytes: &'a [u8],
        options: &CsvOptions,
        known: &'static [&'static str],
        required: usize,
    ) -> Result<Self, PaymentsError> {
        let mut check = Utf8Check::default();
        check.add(bytes);
        let coding = Coding::of_table(bytes, check.is_utf8(), options.encoding.as_deref())?;
        let head = &bytes[..bytes.len().min(HEAD)];
        reading::glance(head, check.is_utf8(), options)?;
        let head = coding.glance(head);
        Self::open(TextReader::new(bytes, coding), &head, options, known, required)
    }

    /// Finds the headings and checks them; `head` is the beginning of the file. The first `required` of the known
    /// columns must be there.
    pub(crate) fn open(
        text: TextReader<'a>,
        head: &str,
        options: &CsvOptions,
        known: &'static [&'static str],
        required: usize,
    ) -> Result<Self, PaymentsError> {
        let layout = layout(head, options, known);
        let mut records = Records::new(text, layout.delimiter);
        let mut above = Vec::new();
        let headings = loop {
            match records.next()? {
                Some(record) if record.line >= layout.line && !record.is_blank() => break record,
                Some(record) => above.push(record),
                None => break Record::default(),
            }
        };
        let columns = columns(&headings, options, known, required)?;
        // What is booked must not begin in the middle of a table.
        let is_row = |record: &&Record| {
            let cells = columns.iter().zip(&record.cells);
            let filled = cells.filter(|(column, cell)| {
                matches!(column, Column::Known(name) if known[..required].contains(name)) && !cell.is_empty()
            });
            filled.count() == required
        };
        if let Some(row) = above.iter().find(is_row) {
            let text = format!("a row above the headings, which are in line {}", headings.line);
            return Err(wrong(row.line, "", &text));
        }
        Ok(Self {
            records,
            columns,
            headings: headings.cells,
            titles: above.into_iter(),
        })
    }

    /// The next row, if there is one. Titles come first; blank rows below them are left out.
    pub(crate) fn next(&mut self) -> Result<Option<CsvRow<'_>>, PaymentsError> {
        if let Some(record) = self.titles.next() {
            let (line, position) = (record.line, record.position);
            return Ok(Some(CsvRow {
                columns: &self.columns,
                line,
                position,
                record,
                wrong: None,
                is_title: true,
            }));
        }
        let record = loop {
            match self.records.next()? {
                None => return Ok(None),
                // Where files were put together, the headings stand there once more.
                Some(record) if record.is_blank() || record.cells == self.headings => {}
                Some(record) => break record,
            }
        };
        if let Some(cell) = record.swallowing {
            let column = self.columns.get(cell).map_or("", Column::name);
            let text = "a cell that holds what looks like other rows: is a closing quote missing?";
            return Err(wrong(record.line, column, text));
        }
        let wrong = self.stray(&record);
        Ok(Some(CsvRow {
            columns: &self.columns,
            line: record.line,
            position: record.position,
            record,
            wrong,
            is_title: false,
        }))
    }

    /// A text that stands in no column: it may belong to the one before, and then all that follow are shifted.
    fn stray(&self, record: &Record) -> Option<String> {
        let at = record.cells.iter().enumerate().position(|(at, cell)| {
            let is_named = self
                .columns
                .get(at)
                .is_some_and(|column| *column != Column::Unnamed);
            !is_named && !cell.is_empty()
        })?;
        let text = &record.cells[at];
        let columns = self.columns.len();
        Some(format!(
            "has {text:?} in cell {}, which has no heading (there are {columns}): is a text with the separator in it not in quotes?",
            at + 1
        ))
    }
}

impl Column {
    fn name(&self) -> &'static str {
        match self {
            Self::Known(name) => name,
            Self::Ignored | Self::Unnamed => "",
        }
    }
}

fn columns(
    headings: &Record,
    options: &CsvOptions,
    known: &'static [&'static str],
    required: usize,
) -> Result<Vec<Column>, PaymentsError> {
    let line = headings.line.max(1);
    let mut columns = Vec::with_capacity(headings.cells.len());
    let mut unknown = Vec::new();
    for heading in &headings.cells {
        let name = options.column(heading);
        let column = match known.iter().find(|known| **known == name) {
            Some(known) => Column::Known(known),
            None if heading.is_empty() => Column::Unnamed,
            None => Column::Ignored,
        };
        if matches!(column, Column::Known(_)) && columns.contains(&column) {
            return Err(wrong(line, &name, "this column is there twice"));
        }
        if column == Column::Ignored && !options.is_ignored(heading) {
            unknown.push(heading.chars().take(NAME_CHARS_TOLD).collect::<String>());
        }
        columns.push(column);
    }
    let is_there = |name: &str| columns.iter().any(|column| column.name() == name);
    if let Some(missing) = known[..required].iter().find(|name| !is_there(name)) {
        let text = match unknown.is_empty() {
            true => "this column is missing".to_owned(),
            false => {
                unknown.truncate(NAMES_TOLD);
                format!(
                    "this column is missing; if one of {unknown:?} is it, say so in the mapping (csv.columns)"
                )
            }
        };
        return Err(wrong(line, missing, &text));
    }
    if let Some(heading) = unknown.first() {
        let text = format!(
            "unknown column; known are {}. Say in the mapping which of them it is (csv.columns) or that it is not read \
             (csv.ignore_columns); x_… never is",
            known.join(", ")
        );
        return Err(wrong(line, heading, &text));
    }
    Ok(columns)
}

/// The line with the most headings that are known, under the separator that shows the most of them. Without any, the
/// first line that has something in it.
fn layout(head: &str, options: &CsvOptions, known: &[&str]) -> Layout {
    let said = said(head);
    let mut best: Option<(usize, Layout)> = None;
    for delimiter in DELIMITERS.iter().copied().chain(said) {
        if said.is_some_and(|said| said != delimiter) {
            continue;
        }
        let Ok(coding) = Coding::of_table(b"", true, None) else {
            continue;
        };
        let mut records = Records::new(TextReader::new(head.as_bytes(), coding), delimiter);
        // The beginning may end within a cell: what is whole is enough.
        while let Ok(Some(record)) = records.next() {
            if record.line > HEADING_LINE_MAX {
                break;
            }
            if record.is_blank() || (record.line == 1 && said.is_some()) {
                continue;
            }
            let is_known = |cell: &&String| known.contains(&options.column(cell).as_str());
            let found = record.cells.iter().filter(is_known).count();
            let line = record.line;
            if best.is_none_or(|(most, _)| found > most) {
                best = Some((found, Layout { delimiter, line }));
            }
        }
    }
    best.map_or(
        Layout {
            delimiter: ',',
            line: 1,
        },
        |(_, layout)| layout,
    )
}

/// The separator that a first line `sep=;` names, as spreadsheets write and read it.
fn said(head: &str) -> Option<char> {
    let line = head
        .lines()
        .next()?
        .trim_matches(|c: char| c == '"' || c == ' ' || c == '\u{feff}');
    let name = line.get(..4).filter(|name| name.eq_ignore_ascii_case("sep="))?;
    let sign = line[name.len()..].chars().next().unwrap_or('\t');
    (sign.is_ascii() && !sign.is_ascii_alphanumeric()).then_some(sign)
}

impl CsvRow<'_> {
    /// The cell of that column; `None` when empty or absent.
    pub(crate) fn get(&self, column: &str) -> Option<&str> {
        let at = self
            .columns
            .iter()
            .position(|other| matches!(other, Column::Known(name) if *name == column))?;
        self.record
            .cells
            .get(at)
            .map(String::as_str)
            .filter(|cell| !cell.is_empty())
    }

    /// The same, on one line.
    pub(crate) fn owned(&self, column: &str) -> Option<String> {
        self.get(column).map(|cell| cell.replace('\n', " "))
    }

    /// Every cell that has something in it, with its column's name; empty when the column is not read.
    pub(crate) fn filled(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let cells = self.record.cells.iter().enumerate();
        cells
            .filter(|(_, cell)| !cell.is_empty())
            .map(|(at, cell)| (self.columns.get(at).map_or("", Column::name), cell.as_str()))
    }

    /// An issue of this row.
    pub(crate) fn issue(&self, column: &str, reason: Reason, text: String) -> Issue {
        Issue {
            line: self.line,
            path: column.to_owned(),
            reason,
            text,
        }
    }
}

fn wrong(line: u64, column: &str, text: &str) -> PaymentsError {
    PaymentsError::Csv(Located::new(line, column, text))
}
