//! Splits text into records with line numbers.
//!
//! Any line ending, whitespace around quotes, and inner quotes that are not doubled are tolerated. A quote that may have
//! swallowed other cells or rows is an error.

use crate::{EncodingProblem, RowProblem, TextError};
use std::io::BufRead;

/// The most cells of a row: four times what a spreadsheet can save.
pub const ROW_CELLS_MAX: usize = 65_536;
/// The longest row, in bytes of UTF-8.
pub const ROW_BYTES_MAX: usize = 4 << 20;
/// A longer row takes too much time for the budget to be checked only now and then.
const SHORT_ROW_BYTES_MAX: usize = 4 << 10;

/// One row. Columns count from 0.
#[derive(Clone, Debug, Default)]
pub struct Record {
    /// The line on which the row starts, from 1.
    pub line: u64,
    /// The cells without their delimiters and quotes.
    text: String,
    cells: Vec<Cell>,
}

/// Offsets into a record's text. The untrimmed cell starts where the previous one ends.
#[derive(Clone, Copy, Debug)]
struct Cell {
    trimmed_start: u32,
    trimmed_end: u32,
    end: u32,
}

impl Record {
    /// The cell without surrounding whitespace and end-of-file markers. It is empty if the row lacks the column.
    pub fn cell(&self, column: impl Into<Option<usize>>) -> &str {
        let cell = column.into().and_then(|column| self.cells.get(column));
        cell.map_or("", |it| {
            &self.text[it.trimmed_start as usize..it.trimmed_end as usize]
        })
    }

    /// The untrimmed cell.
    pub fn raw_cell(&self, column: usize) -> &str {
        let cell = self.cells.get(column);
        cell.map_or("", |it| &self.text[self.start_of(column)..it.end as usize])
    }

    pub fn cells(&self) -> impl Iterator<Item = &str> {
        (0..self.width()).map(move |column| self.cell(column))
    }

    pub fn lacks_digits(&self) -> bool {
        !self.cells().any(|cell| cell.contains(char::is_numeric))
    }

    pub fn width(&self) -> usize {
        self.cells.len()
    }

    /// The number of cells up to the last one that has a value.
    pub fn used_width(&self) -> usize {
        let last = self
            .cells
            .iter()
            .rposition(|it| it.trimmed_start < it.trimmed_end);
        last.map_or(0, |last| last + 1)
    }

    /// The columns of a header that have this name. Only letters and digits count, in either case.
    pub fn columns_named(&self, name: &str) -> impl Iterator<Item = usize> {
        (0..self.width()).filter(move |column| comparable(self.cell(*column)).eq(comparable(name)))
    }

    /// The column of the first of `names` that a header has.
    pub fn column(&self, names: &[&str]) -> Option<usize> {
        names.iter().find_map(|name| self.columns_named(name).next())
    }

    fn start_of(&self, column: usize) -> usize {
        let previous = column.checked_sub(1);
        previous.map_or(0, |previous| self.cells[previous].end as usize)
    }

    fn end_cell(&mut self) {
        let is_padding = |c: char| c.is_whitespace() || matches!(c, '\u{1a}' | '\0');
        let rest = self.text[self.start_of(self.width())..].trim_start_matches(is_padding);
        let trimmed_start = self.text.len() - rest.len();
        let cell = Cell {
            trimmed_start: trimmed_start as u32,
            trimmed_end: (trimmed_start + rest.trim_end_matches(is_padding).len()) as u32,
            end: self.text.len() as u32,
        };
        self.cells.push(cell);
    }
}

fn comparable(name: &str) -> impl Iterator<Item = char> {
    let letters = name.chars().filter(|c| c.is_alphanumeric());
    letters.flat_map(char::to_lowercase)
}

/// The records that have more than whitespace, up to the first error. They may differ in width.
#[derive(Clone)]
pub struct Records<R> {
    pub(super) source: R,
    delimiter: char,
    line: String,
    line_count: u64,
    /// Whether the last line ended in CR. A following LF is then part of the same line break.
    ended_in_cr: bool,
    /// The width of the last record, which the next one probably has too.
    last_width: usize,
    has_failed: bool,
}

impl<R: BufRead> Records<R> {
    /// The source must be UTF-8, and the delimiter ASCII.
    pub fn new(source: R, delimiter: u8) -> Self {
        assert!(delimiter.is_ascii());
        Self {
            source,
            delimiter: char::from(delimiter),
            line: String::new(),
            line_count: 0,
            ended_in_cr: false,
            last_width: 0,
            has_failed: false,
        }
    }

    fn read_filled(&mut self) -> Result<Option<Record>, TextError> {
        loop {
            let mut record = Record {
                line: self.line_count + 1,
                ..Record::default()
            };
            if !self.read_line(&record)? {
                return Ok(None);
            }
            if !self.line.is_empty() {
                self.split(&mut record)?;
            }
            if !record.text.trim_start().is_empty() {
                return Ok(Some(record));
            }
        }
    }

    fn split(&mut self, record: &mut Record) -> Result<(), TextError> {
        record.text.reserve(self.line.len());
        record.cells.reserve(self.last_width.min(self.line.len() + 1));
        let mut offset = 0;
        while offset <= self.line.len() {
            if record.width() == ROW_CELLS_MAX {
                return Err(row_error(record, RowProblem::TooWide));
            }
            let start = self.skip_spaces(offset);
            let end = if self.line[start..].starts_with('"') {
                self.read_quoted(start + 1, record)?
            } else {
                let length = self.line[start..].find(self.delimiter);
                let end = length.map_or(self.line.len(), |length| start + length);
                record.text.push_str(&self.line[offset..end]);
                end
            };
            record.end_cell();
            offset = end + 1;
        }
        self.last_width = record.width();
        Ok(())
    }

    /// Reads a cell from behind its opening quote. Returns the offset of the delimiter or the line's end that follows it.
    fn read_quoted(&mut self, mut offset: usize, record: &mut Record) -> Result<usize, TextError> {
        // A lone quote within the cell shows that the file does not double its quotes.
        let (mut has_lone_quote, mut spans_lines) = (false, false);
        loop {
            let Some(length) = self.line[offset..].find('"') else {
                record.text.push_str(&self.line[offset..]);
                record.text.push('\n');
                if has_lone_quote || !self.read_line(record)? {
                    break;
                }
                (offset, spans_lines) = (0, true);
                continue;
            };
            let before = &self.line[offset..offset + length];
            record.text.push_str(before);
            offset += length + 1;
            let is_pair = self.line[offset..].starts_with('"');
            if is_pair && !has_lone_quote {
                record.text.push('"');
                offset += 1;
                continue;
            }
            let end = self.skip_spaces(offset + usize::from(is_pair));
            if end == self.line.len() || self.line[end..].starts_with(self.delimiter) {
                record.text.extend(is_pair.then_some('"'));
                return Ok(end);
            }
            // This quote probably opens a later cell.
            if spans_lines || before.ends_with(self.delimiter) {
                break;
            }
            has_lone_quote = true;
            record.text.push('"');
        }
        let column = record.width();
        Err(row_error(record, RowProblem::UnclosedQuote { column }))
    }

    fn skip_spaces(&self, offset: usize) -> usize {
        let rest = self.line[offset..].trim_start_matches(|c: char| c != self.delimiter && c.is_whitespace());
        self.line.len() - rest.len()
    }

    /// Replaces `line` with the next line of `record`. Returns false at the end of the text.
    fn read_line(&mut self, record: &Record) -> Result<bool, TextError> {
        let mut line = std::mem::take(&mut self.line).into_bytes();
        line.clear();
        let mut has_break = false;
        while !has_break {
            let text = self
                .source
                .fill_buf()
                .map_err(|error| TextError::from_io(&error))?;
            if text.is_empty() {
                break;
            }
            if std::mem::take(&mut self.ended_in_cr) && text[0] == b'\n' {
                self.source.consume(1);
                continue;
            }
            let end = memchr::memchr2(b'\n', b'\r', text);
            let length = end.unwrap_or(text.len());
            if record.text.len() + line.len() + length > ROW_BYTES_MAX {
                return Err(row_error(record, RowProblem::TooLong));
            }
            line.extend_from_slice(&text[..length]);
            has_break = end.is_some();
            self.ended_in_cr = text.get(length) == Some(&b'\r');
            self.source.consume(length + usize::from(has_break));
        }
        match line.len() {
            ..=SHORT_ROW_BYTES_MAX => budget::checkpoint()?,
            _ => budget::reserve(0)?,
        }
        self.line_count += 1;
        self.line = String::from_utf8(line).map_err(|_| TextError::Encoding {
            line: self.line_count,
            reason: EncodingProblem::Malformed("UTF-8"),
        })?;
        Ok(has_break || !self.line.is_empty())
    }
}

fn row_error(record: &Record, reason: RowProblem) -> TextError {
    TextError::Row {
        line: record.line,
        reason,
    }
}

impl<R: BufRead> Iterator for Records<R> {
    type Item = Result<Record, TextError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.has_failed {
            return None;
        }
        let result = self.read_filled();
        self.has_failed = result.is_err();
        result.transpose()
    }
}
