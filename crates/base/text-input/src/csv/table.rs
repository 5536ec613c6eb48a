//! Finds a file's delimiter and its header row, which title rows may precede.

use super::{Record, Records};
use crate::{RowProblem, TextError};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::io::BufRead;

/// The delimiters that spreadsheets and exports use.
const DELIMITERS: &[u8] = b",;\t|";
/// The header is among this many rows that have a value.
pub const PROBED_ROWS: usize = 50;
/// A row is a header if this many of its first [`PROBED_CELLS`] are names from the file's header.
const HEADER_NAMES_MIN: usize = 3;
const PROBED_CELLS: usize = 8;

/// The message for a first row that has no digit where numbers are required.
pub const UNITS_ROW: &str =
    "the row below the header has no number, so it seems to hold units or hints; remove it";

/// How a file is laid out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Layout {
    pub delimiter: u8,
    pub header_line: u64,
}

/// How well a row fits as the header. Earlier fields decide.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Fit {
    score: usize,
    line: Reverse<u64>,
    width: usize,
    /// Names and numbers contain commas, so another delimiter that splits a row as well is more likely meant.
    splits_without_comma: bool,
}

impl Layout {
    /// Picks the delimiter and the row with the highest `score`, such as the number of known column names. If every score is
    /// 0, the header is the first row. `head` is the start of the file, or all of it.
    ///
    /// # Errors
    /// Fails if the request is stopped.
    pub fn detect(head: &str, score: impl Fn(&Record) -> usize) -> Result<Self, budget::Refusal> {
        let declared = declared_delimiter(head);
        let delimiters = declared.as_ref().map_or(DELIMITERS, std::slice::from_ref);
        let mut best: Option<(Fit, u8)> = None;
        for &delimiter in delimiters {
            let records = Records::new(head.as_bytes(), delimiter).skip(usize::from(declared.is_some()));
            for (index, record) in records.take(PROBED_ROWS).enumerate() {
                let (points, line, width) = match record {
                    // Below the first row, a single cell is more likely a value than a header.
                    Ok(record) if index > 0 && record.width() == 1 => continue,
                    Ok(record) => (score(&record), record.line, record.width()),
                    Err(TextError::Stopped(refusal)) => return Err(refusal),
                    // Unless another row is the header, opening the table reports the limit.
                    Err(TextError::Row {
                        line,
                        reason: RowProblem::TooWide,
                    }) => (0, line, usize::MAX),
                    // The delimiter may be wrong, or `head` may end within a cell.
                    Err(_) => break,
                };
                let fit = Fit {
                    score: points,
                    line: Reverse(line),
                    width,
                    splits_without_comma: width > 1 && delimiter != b',',
                };
                if best.is_none_or(|(other, _)| fit > other) {
                    best = Some((fit, delimiter));
                }
            }
        }
        Ok(Self {
            delimiter: best.map_or(delimiters[0], |(_, delimiter)| delimiter),
            header_line: best.map_or(1, |(fit, _)| fit.line.0),
        })
    }
}

/// The delimiter in a first line such as `sep=;`, which is a convention of spreadsheets.
fn declared_delimiter(head: &str) -> Option<u8> {
    let line = head.lines().next()?.trim_matches(['"', ' ', '\u{feff}']);
    let (name, rest) = line.split_at_checked(4)?;
    let delimiter = rest.bytes().next().unwrap_or(b'\t');
    let is_delimiter = delimiter.is_ascii() && !delimiter.is_ascii_alphanumeric();
    (name.eq_ignore_ascii_case("sep=") && is_delimiter).then_some(delimiter)
}

/// A file with a header row.
pub struct Table<R> {
    /// The rows above the header.
    pub titles: Vec<Record>,
    /// It has no cells if the file is empty.
    pub header: Record,
    pub rows: Rows<R>,
}

impl<R: BufRead> Table<R> {
    /// Reads `source` from its start up to the header.
    ///
    /// # Errors
    /// Fails if one of those rows is unreadable.
    pub fn open(source: R, layout: Layout) -> Result<Self, TextError> {
        let mut rows = Rows {
            records: Records::new(source, layout.delimiter),
            header: Record::default(),
            names: BTreeSet::new(),
        };
        let mut titles = Vec::new();
        let header = loop {
            match rows.next().transpose()? {
                Some(record) if record.line < layout.header_line => titles.push(record),
                record => break record.unwrap_or_default(),
            }
        };
        rows.header = header.clone();
        rows.names = used_cells(&header)
            .filter(|it| !it.is_empty())
            .map(str::to_owned)
            .collect();
        Ok(Self { titles, header, rows })
    }
}

impl<'a> Table<&'a [u8]> {
    /// Opens a file that is in memory with the layout that [`Layout::detect`] gives.
    ///
    /// # Errors
    /// As [`Table::open`].
    pub fn find(text: &'a str, score: impl Fn(&Record) -> usize) -> Result<Self, TextError> {
        Self::open(text.as_bytes(), Layout::detect(text, score)?)
    }
}

/// The rows below a header that have a value. Joined files repeat the header, which is skipped if it is the same.
#[derive(Clone)]
pub struct Rows<R> {
    records: Records<R>,
    header: Record,
    names: BTreeSet<String>,
}

impl<R> Rows<R> {
    fn is_header(&self, record: &Record) -> bool {
        let cells = used_cells(record).take(PROBED_CELLS);
        let found = cells.filter(|cell| self.names.contains(*cell)).count();
        found >= self.names.len().clamp(2, HEADER_NAMES_MIN)
    }

    pub fn source(&self) -> &R {
        &self.records.source
    }
}

impl<R: BufRead> Iterator for Rows<R> {
    type Item = Result<Record, TextError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let record = match self.records.next()? {
                Ok(record) => record,
                Err(error) => return Some(Err(error)),
            };
            let is_repeated = self.header.width() > 1 && used_cells(&record).eq(used_cells(&self.header));
            if is_repeated || record.used_width() == 0 || is_code_fence(&record) {
                continue;
            }
            return Some(match self.is_header(&record) {
                true => Err(TextError::Row {
                    line: record.line,
                    reason: RowProblem::OtherHeader,
                }),
                false => Ok(record),
            });
        }
    }
}

/// A table that was copied from Markdown has such a line above and below it.
fn is_code_fence(record: &Record) -> bool {
    matches!(record.cell(0), "```" | "```csv") && record.used_width() == 1
}

/// The cells up to the last value. A joined file may start with a byte order mark.
fn used_cells(record: &Record) -> impl Iterator<Item = &str> {
    let cells = record.cells().take(record.used_width());
    cells.map(|cell| cell.trim_start_matches('\u{feff}'))
}
