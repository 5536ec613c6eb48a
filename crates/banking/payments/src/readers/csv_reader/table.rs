//! Reads a CSV table with a header row: locates the header, detects the delimiter, identifies the columns,
//! and flags cells outside any column.
//!
//! This module must not depend on what the columns mean.

use super::records::{Record, RecordReader};
use crate::readers::reading;
use crate::readers::verified_file::HEAD_BYTES;
use bank_files::text::{TextEncoding, TextReader, Utf8Check};
use payment_model::mapping::CsvOptions;
use payment_model::{Issue, LocatedError, PaymentsError, Reason};

/// Candidate delimiters. The first one wins a tie.
const DELIMITERS: &[char] = &[',', ';', '\t', '|'];

/// The last line on which the header may appear. Title rows may precede it.
const HEADER_LINE_MAX: u64 = 50;

/// Limits on the number and length of the unknown column names in an error message.
const REPORTED_NAMES_MAX: usize = 5;
const REPORTED_NAME_CHARS_MAX: usize = 40;

/// A table of known columns.
pub(crate) struct Table<'a> {
    records: RecordReader<'a>,
    columns: Vec<Column>,
    /// The name and position of each known column.
    positions: Vec<(&'static str, usize)>,
    headings: Vec<String>,
    /// The rows above the header that have not been returned yet.
    title_rows: std::vec::IntoIter<Record>,
}

/// How a column is treated.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Column {
    Known(&'static str),
    /// Named, but not read.
    Ignored,
    /// Has no name, so its cells must be empty.
    Unnamed,
}

pub(crate) struct CsvRow<'t> {
    columns: &'t [Column],
    positions: &'t [(&'static str, usize)],
    record: Record,
    /// The line number, from 1.
    pub(crate) line: u64,
    /// Bytes of the file read so far.
    pub(crate) bytes_read: u64,
    /// An error that concerns the whole row.
    pub(crate) error: Option<String>,
    /// Whether the row is above the header.
    pub(crate) is_title: bool,
}

/// The header's line number and the delimiter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Layout {
    delimiter: char,
    line: u64,
}

impl<'a> Table<'a> {
    /// Opens a table that is held in memory.
    pub(crate) fn from_bytes(
        bytes: &'a [u8],
        options: &CsvOptions,
        known_columns: &'static [&'static str],
        required_count: usize,
    ) -> Result<Self, PaymentsError> {
        let mut check = Utf8Check::default();
        check.add(bytes);
        let encoding = TextEncoding::detect_for_csv(bytes, check.is_utf8(), options.encoding.as_deref())?;
        let head = &bytes[..bytes.len().min(HEAD_BYTES)];
        reading::sniff_text(head, check.is_utf8(), options)?;
        let head = encoding.decode_lossy(head);
        Self::open(
            TextReader::new(bytes, encoding),
            &head,
            options,
            known_columns,
            required_count,
        )
    }

    /// Locates and validates the header. `head` is the start of the file. The first `required_count` of
    /// `known_columns` must be present.
    pub(crate) fn open(
        text: TextReader<'a>,
        head: &str,
        options: &CsvOptions,
        known_columns: &'static [&'static str],
        required_count: usize,
    ) -> Result<Self, PaymentsError> {
        let layout = detect_layout(head, options, known_columns);
        let mut records = RecordReader::new(text, layout.delimiter);
        let mut title_rows = Vec::new();
        let headings = loop {
            budget::checkpoint()?;
            match records.next()? {
                Some(record) if record.is_blank() => {}
                Some(record) if record.line >= layout.line => break record,
                Some(record) => title_rows.push(record),
                None => break Record::default(),
            }
        };
        let columns = identify_columns(&headings, options, known_columns, required_count)?;
        // A data row above the header would otherwise be skipped silently.
        let is_data_row = |record: &&Record| {
            let cells = columns.iter().zip(&record.cells);
            let filled = cells.filter(|(column, cell)| {
                matches!(column, Column::Known(name) if known_columns[..required_count].contains(name))
                    && !cell.is_empty()
            });
            filled.count() == required_count
        };
        if let Some(row) = title_rows.iter().find(is_data_row) {
            let text = format!(
                "found a data row above the header, which is on line {}",
                headings.line
            );
            return Err(csv_error(row.line, "", &text));
        }
        let names = columns.iter().map(Column::name).zip(0..);
        Ok(Self {
            records,
            positions: names.filter(|(name, _)| !name.is_empty()).collect(),
            columns,
            headings: headings.cells,
            title_rows: title_rows.into_iter(),
        })
    }

    /// Returns the next row. Title rows come first; blank rows are skipped.
    pub(crate) fn next(&mut self) -> Result<Option<CsvRow<'_>>, PaymentsError> {
        if let Some(record) = self.title_rows.next() {
            let (line, bytes_read) = (record.line, record.bytes_read);
            return Ok(Some(CsvRow {
                columns: &self.columns,
                positions: &self.positions,
                line,
                bytes_read,
                record,
                error: None,
                is_title: true,
            }));
        }
        let record = loop {
            budget::checkpoint()?;
            match self.records.next()? {
                None => return Ok(None),
                // Concatenated files repeat the header.
                Some(record) if record.is_blank() || record.cells == self.headings => {}
                Some(record) => break record,
            }
        };
        if let Some(cell) = record.runaway_cell {
            let column = self.columns.get(cell).map_or("", Column::name);
            let text = "the cell appears to contain other rows; check for a missing closing quote";
            return Err(csv_error(record.line, column, text));
        }
        let error = self.stray_cell_error(&record);
        Ok(Some(CsvRow {
            columns: &self.columns,
            positions: &self.positions,
            line: record.line,
            bytes_read: record.bytes_read,
            record,
            error,
            is_title: false,
        }))
    }

    /// Reports text outside any column. It may belong to the previous cell, in which case all later cells are
    /// shifted.
    fn stray_cell_error(&self, record: &Record) -> Option<String> {
        let index = record.cells.iter().enumerate().position(|(index, cell)| {
            let is_named = self
                .columns
                .get(index)
                .is_some_and(|column| *column != Column::Unnamed);
            !is_named && !cell.is_empty()
        })?;
        let text = &record.cells[index];
        let column_count = self.columns.len();
        Some(format!(
            "the row has {text:?} in cell {}, which has no header (there are {column_count} columns); put \
             quotes around text that contains the delimiter",
            index + 1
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

fn identify_columns(
    headings: &Record,
    options: &CsvOptions,
    known_columns: &'static [&'static str],
    required_count: usize,
) -> Result<Vec<Column>, PaymentsError> {
    let line = headings.line.max(1);
    let mut columns = Vec::with_capacity(headings.cells.len());
    let mut unknown = Vec::new();
    for heading in &headings.cells {
        let name = options.resolve_column(heading);
        let column = match known_columns.iter().find(|known| **known == name) {
            Some(known) => Column::Known(known),
            None if heading.is_empty() => Column::Unnamed,
            None => Column::Ignored,
        };
        if matches!(column, Column::Known(_)) && columns.contains(&column) {
            return Err(csv_error(line, &name, "this column appears twice"));
        }
        if column == Column::Ignored && !options.is_ignored(heading) {
            unknown.push(heading.chars().take(REPORTED_NAME_CHARS_MAX).collect::<String>());
        }
        columns.push(column);
    }
    let is_present = |name: &str| columns.iter().any(|column| column.name() == name);
    if let Some(missing) = known_columns[..required_count]
        .iter()
        .find(|name| !is_present(name))
    {
        let text = match unknown.is_empty() || options.is_built_in {
            true => "this column is missing".to_owned(),
            false => {
                unknown.truncate(REPORTED_NAMES_MAX);
                format!(
                    "this column is missing; if it is one of {unknown:?}, add that name to csv.columns in the mapping"
                )
            }
        };
        return Err(csv_error(line, missing, &text));
    }
    if let Some(heading) = unknown.first() {
        let advice = match options.is_built_in {
            true => "Rename or remove it",
            false => "Map it with csv.columns or skip it with csv.ignore_columns in the mapping",
        };
        let text = format!(
            "unknown column; expected one of {}. {advice}; columns named x_… are always skipped",
            known_columns.join(", ")
        );
        return Err(csv_error(line, heading, &text));
    }
    Ok(columns)
}

/// Picks the line and delimiter that yield the most known column names. Falls back to the first non-blank
/// line.
fn detect_layout(head: &str, options: &CsvOptions, known_columns: &[&str]) -> Layout {
    let declared = declared_delimiter(head);
    let mut best: Option<(usize, Layout)> = None;
    for delimiter in DELIMITERS.iter().copied().chain(declared) {
        if declared.is_some_and(|declared| declared != delimiter) {
            continue;
        }
        let Ok(encoding) = TextEncoding::detect_for_csv(b"", true, None) else {
            continue;
        };
        let mut records = RecordReader::new(TextReader::new(head.as_bytes(), encoding), delimiter);
        // `head` may end inside a cell. The complete records are enough.
        while let Ok(Some(record)) = records.next() {
            if record.line > HEADER_LINE_MAX {
                break;
            }
            if record.is_blank() || (record.line == 1 && declared.is_some()) {
                continue;
            }
            let is_known = |cell: &&String| known_columns.contains(&options.resolve_column(cell).as_str());
            let known_count = record.cells.iter().filter(is_known).count();
            let line = record.line;
            if best.is_none_or(|(most, _)| known_count > most) {
                best = Some((known_count, Layout { delimiter, line }));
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

/// Returns the delimiter declared by a first line such as `sep=;`, a spreadsheet convention.
fn declared_delimiter(head: &str) -> Option<char> {
    let line = head
        .lines()
        .next()?
        .trim_matches(|c: char| c == '"' || c == ' ' || c == '\u{feff}');
    let name = line.get(..4).filter(|name| name.eq_ignore_ascii_case("sep="))?;
    let delimiter = line[name.len()..].chars().next().unwrap_or('\t');
    (delimiter.is_ascii() && !delimiter.is_ascii_alphanumeric()).then_some(delimiter)
}

impl CsvRow<'_> {
    /// Returns the cell in `column`, or `None` if it is empty or absent.
    pub(crate) fn get(&self, column: &str) -> Option<&str> {
        let &(_, index) = self.positions.iter().find(|(name, _)| *name == column)?;
        self.record
            .cells
            .get(index)
            .map(String::as_str)
            .filter(|cell| !cell.is_empty())
    }

    /// Like [`Self::get`], with line breaks replaced by spaces.
    pub(crate) fn get_single_line(&self, column: &str) -> Option<String> {
        self.get(column).map(|cell| cell.replace('\n', " "))
    }

    /// Returns the non-empty cells with their column names. The name is empty for columns that are not read.
    pub(crate) fn non_empty_cells(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let cells = self.record.cells.iter().enumerate();
        cells
            .filter(|(_, cell)| !cell.is_empty())
            .map(|(at, cell)| (self.columns.get(at).map_or("", Column::name), cell.as_str()))
    }

    /// Creates an issue located at this row.
    pub(crate) fn issue(&self, column: &str, reason: Reason, text: String) -> Issue {
        Issue {
            line: self.line,
            path: column.to_owned(),
            reason,
            text,
        }
    }
}

pub(crate) fn csv_error(line: u64, column: &str, text: &str) -> PaymentsError {
    PaymentsError::Csv(LocatedError::new(line, column, text))
}
