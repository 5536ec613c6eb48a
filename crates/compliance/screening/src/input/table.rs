//! Reads CSV as spreadsheets save it: with any common delimiter, title rows, empty rows and padded cells.

use crate::error::ListError;
pub(crate) use text_input::DELIMITERS;
use text_input::{Records, StringRecord};

/// How many rows may precede the header.
pub(crate) const TITLE_ROWS_MAX: usize = 10;

/// A row with at least one value.
pub(crate) struct Row {
    pub line: u64,
    cells: StringRecord,
}

impl Row {
    /// The trimmed cell, which is empty if the row or the table lacks the column.
    pub fn cell(&self, column: impl Into<Option<usize>>) -> &str {
        column
            .into()
            .and_then(|column| self.cells.get(column))
            .unwrap_or_default()
            .trim()
    }

    /// The cell with its surrounding white space.
    pub fn raw_cell(&self, column: usize) -> &str {
        self.cells.get(column).unwrap_or_default()
    }

    pub fn cells(&self) -> impl Iterator<Item = &str> {
        self.cells.iter().map(str::trim)
    }

    pub fn width(&self) -> usize {
        self.cells.len()
    }

    /// The number of cells up to the last one that has a value.
    pub fn used_width(&self) -> usize {
        (0..self.width())
            .rfind(|&column| !self.cell(column).is_empty())
            .map_or(0, |last| last + 1)
    }

    /// Finds the first of `names` in a header. Only the lower-cased letters and digits of a cell count.
    pub fn column(&self, names: &[&str]) -> Option<usize> {
        names.iter().find_map(|name| {
            self.cells().position(|cell| {
                cell.chars()
                    .filter(|c| c.is_alphanumeric())
                    .flat_map(char::to_lowercase)
                    .eq(name.chars())
            })
        })
    }

    /// Fails unless the row has exactly `width` cells, apart from empty ones at its end.
    pub fn require_width(&self, width: usize) -> Result<(), ListError> {
        if self.width() >= width && self.used_width() <= width {
            return Ok(());
        }
        Err(self.damaged(&format!(
            "the row has {} columns instead of {width}; the file is truncated, or a value lacks quotation marks",
            self.width()
        )))
    }

    pub fn damaged(&self, message: &str) -> ListError {
        self.locate(ListError::Damaged(message.into()))
    }

    pub fn locate(&self, error: ListError) -> ListError {
        error.at(format_args!("line {}", self.line))
    }
}

/// Iterates over the rows that have a value, up to the first error.
pub(crate) fn rows(text: &str, delimiter: u8) -> impl Iterator<Item = Result<Row, ListError>> {
    let mut records = Records::new(text, delimiter);
    let mut has_failed = false;
    std::iter::from_fn(move || {
        if has_failed || records.unclosed_quote_line().is_some() {
            return None;
        }
        let mut cells = StringRecord::new();
        let line = match records.read(&mut cells) {
            Ok(line) => line.or(records.unclosed_quote_line())?,
            Err(error) => {
                has_failed = true;
                return Some(Err(super::list_error(error)));
            }
        };
        let row = Row { line, cells };
        Some(match records.unclosed_quote_line() {
            Some(_) => Err(row.damaged("a quotation mark is never closed; the file is truncated or damaged")),
            None => Ok(row),
        })
    })
}

/// Tries a delimiter on up to `count` rows. An unreadable row only ends them, because the delimiter may be wrong.
pub(crate) fn first_rows(text: &str, delimiter: u8, count: usize) -> Result<Vec<Row>, ListError> {
    rows(text, delimiter)
        .take(count)
        .filter(|row| matches!(row, Ok(_) | Err(ListError::Stopped(_))))
        .collect()
}

/// A CSV file with a header.
pub(crate) struct Table<'a> {
    pub text: &'a str,
    delimiter: u8,
    pub titles: Vec<Row>,
    pub header: Row,
}

impl<'a> Table<'a> {
    /// Finds the delimiter and the first row for which `is_header` holds.
    pub fn find(text: &'a str, is_header: impl Fn(&Row) -> bool) -> Result<Option<Self>, ListError> {
        let mut tables = Vec::new();
        for delimiter in DELIMITERS {
            let mut titles = first_rows(text, delimiter, TITLE_ROWS_MAX + 1)?;
            // Below the first row, a single cell is more likely a value than a header.
            let position =
                (0..titles.len()).find(|&at| is_header(&titles[at]) && (at == 0 || titles[at].width() > 1));
            if let Some(position) = position {
                let mut header = titles.remove(position);
                // Every row is compared with the header.
                header.cells.trim();
                titles.truncate(position);
                tables.push(Self {
                    text,
                    delimiter,
                    titles,
                    header,
                });
            }
        }
        Ok(tables
            .into_iter()
            .min_by_key(|table| (table.titles.len(), usize::MAX - table.header.width())))
    }

    /// The rows below the header, without repetitions of the header.
    pub fn rows(&self) -> impl Iterator<Item = Result<Row, ListError>> {
        let is_header = |row: &Row| row.width() > 1 && row.cells().eq(self.header.cells());
        let is_skipped = move |row: &Row| row.line <= self.header.line || is_header(row);
        rows(self.text, self.delimiter).filter(move |row| !row.as_ref().is_ok_and(is_skipped))
    }

    /// The name in a row of a file that a person wrote. Such a row may lack its last cells, and in a table of
    /// one column a comma needs no quotation marks.
    pub fn name_in(&self, row: &Row, column: usize) -> Result<String, ListError> {
        let name = if self.header.width() == 1 {
            row.cells
                .iter()
                .take(row.used_width())
                .collect::<Vec<_>>()
                .join(",")
                .trim()
                .to_owned()
        } else if row.width() <= column || row.used_width() > self.header.width() {
            return row.require_width(self.header.width()).map(|()| String::new());
        } else {
            row.cell(column).to_owned()
        };
        if name.contains('\n') {
            return Err(row
                .damaged("the name spans several lines; remove the line break or the stray quotation mark"));
        }
        Ok(name)
    }
}
