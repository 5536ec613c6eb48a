//! Streaming CSV record parser (RFC 4180) with limits on line and cell size.
//!
//! It tolerates common deviations: inner quotes that are not doubled, whitespace around quotes, and CR-only
//! line endings. An unclosed quote would swallow the following rows, so it is detected and reported.

use bank_files::text::{self, TextReader};
use payment_model::{LocatedError, PaymentsError};
use std::io::{self, BufRead};
use text_input::ROW_CELLS_MAX;

/// The maximum length of a line.
const LINE_BYTES_MAX: usize = 1024 * 1024;
/// The maximum length of a multi-line cell.
const CELL_BYTES_MAX: usize = 64 * 1024;

/// Reads the raw records of a CSV file.
pub(super) struct RecordReader<'a> {
    text: TextReader<'a>,
    delimiter: char,
    /// The number of the last line read.
    line_number: u64,
    /// Whether the last line ended in CR. A following LF is then part of the same line break.
    ended_in_cr: bool,
}

/// One row.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Record {
    /// Trimmed of surrounding whitespace.
    pub(super) cells: Vec<String>,
    /// The line on which the record starts, from 1.
    pub(super) line: u64,
    /// Bytes of the file read so far.
    pub(super) bytes_read: u64,
    /// The index of a cell that appears to contain parts of other rows.
    pub(super) runaway_cell: Option<usize>,
}

impl Record {
    /// Whether all cells are empty.
    pub(super) fn is_blank(&self) -> bool {
        self.cells.iter().all(String::is_empty)
    }
}

impl<'a> RecordReader<'a> {
    pub(super) fn new(text: TextReader<'a>, delimiter: char) -> Self {
        Self {
            text,
            delimiter,
            line_number: 0,
            ended_in_cr: false,
        }
    }

    /// Returns the next record, including blank ones.
    pub(super) fn next(&mut self) -> Result<Option<Record>, PaymentsError> {
        let Some(mut line) = self.read_line()? else {
            return Ok(None);
        };
        let mut record = Record {
            line: self.line_number,
            ..Record::default()
        };
        let mut offset = 0;
        loop {
            if record.cells.len() == ROW_CELLS_MAX {
                let text = format!("the row has more than {ROW_CELLS_MAX} cells");
                return Err(PaymentsError::Csv(LocatedError::new(record.line, "", text)));
            }
            let leading_whitespace = line[offset..]
                .find(|c: char| c == self.delimiter || !c.is_whitespace())
                .unwrap_or(0);
            if line[offset + leading_whitespace..].starts_with('"') {
                let mut cell = QuotedCell::new(self.delimiter);
                let mut cell_offset = offset + leading_whitespace + 1;
                offset = loop {
                    if let Some(end) = cell.parse_from(&line, cell_offset) {
                        break end;
                    }
                    let next = match cell.text.len() {
                        ..=CELL_BYTES_MAX => self.read_line()?,
                        _ => None,
                    };
                    line = next.ok_or_else(|| unclosed_quote_error(&record))?;
                    cell_offset = 0;
                    cell.next_line();
                };
                if cell.line_count > 1 && cell.has_opening_quote {
                    record.runaway_cell.get_or_insert(record.cells.len());
                }
                record.cells.push(trim_cell(&cell.text));
            } else {
                let end = line[offset..]
                    .find(self.delimiter)
                    .map_or(line.len(), |end| offset + end);
                record.cells.push(trim_cell(&line[offset..end]));
                offset = end;
            }
            if offset == line.len() {
                break;
            }
            offset += self.delimiter.len_utf8();
        }
        record.bytes_read = self.text.bytes_read();
        Ok(Some(record))
    }

    fn read_line(&mut self) -> Result<Option<String>, PaymentsError> {
        let mut line = Vec::new();
        let mut has_line = false;
        loop {
            let text = match self.text.fill_buf() {
                Ok(text) => text,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => return Err(text::to_payments_error(&error)),
            };
            if text.is_empty() {
                break;
            }
            if std::mem::take(&mut self.ended_in_cr) && text[0] == b'\n' {
                self.text.consume(1);
                continue;
            }
            has_line = true;
            let end = text.iter().position(|byte| matches!(byte, b'\n' | b'\r'));
            line.extend_from_slice(&text[..end.unwrap_or(text.len())]);
            self.ended_in_cr = end.is_some_and(|end| text[end] == b'\r');
            let consumed = end.map_or(text.len(), |end| end + 1);
            self.text.consume(consumed);
            if line.len() > LINE_BYTES_MAX {
                let text = format!("the line is longer than {LINE_BYTES_MAX} bytes");
                return Err(PaymentsError::Csv(LocatedError::new(
                    self.line_number + 1,
                    "",
                    text,
                )));
            }
            if end.is_some() {
                break;
            }
        }
        self.line_number += u64::from(has_line);
        // The reader yields UTF-8, and a line break never splits a character.
        Ok(has_line.then(|| String::from_utf8_lossy(&line).into_owned()))
    }
}

fn unclosed_quote_error(record: &Record) -> PaymentsError {
    let text = format!(
        "the quote that opens cell {} is not closed",
        record.cells.len() + 1
    );
    PaymentsError::Csv(LocatedError::new(record.line, "", text))
}

/// Trims whitespace and legacy end-of-file markers.
fn trim_cell(cell: &str) -> String {
    cell.trim_matches(|c: char| c.is_whitespace() || matches!(c, '\u{1a}' | '\0'))
        .to_owned()
}

/// Parser state for a quoted cell.
struct QuotedCell {
    delimiter: char,
    text: String,
    line_count: usize,
    /// Whether the cell contains a lone quote, which shows that the file does not double its quotes.
    has_lone_quote: bool,
    /// Whether the cell contains a quote that looks like the opening quote of another cell. This cell was
    /// then probably left unclosed, and contains other rows if it spans several lines.
    has_opening_quote: bool,
}

impl QuotedCell {
    fn new(delimiter: char) -> Self {
        Self {
            delimiter,
            text: String::new(),
            line_count: 1,
            has_lone_quote: false,
            has_opening_quote: false,
        }
    }

    /// Continues parsing at `offset`. If the cell ends on this line, returns the offset after the closing
    /// quote and any whitespace.
    fn parse_from(&mut self, line: &str, mut offset: usize) -> Option<usize> {
        while let Some(quote) = line[offset..].find('"').map(|found| offset + found) {
            self.text.push_str(&line[offset..quote]);
            offset = quote + 1;
            let is_double = line[offset..].starts_with('"');
            // If the file doubles its quotes, a pair is one literal quote. Otherwise the second may close the
            // cell.
            let is_escaped = is_double && !self.has_lone_quote;
            if !is_escaped && let Some(end) = self.cell_end_after(line, offset + usize::from(is_double)) {
                self.text.push_str(if is_double { "\"" } else { "" });
                return Some(end);
            }
            self.has_opening_quote |= match line[..quote].chars().next_back() {
                Some(before) => before == self.delimiter,
                None => !is_double,
            };
            self.has_lone_quote |= !is_escaped;
            self.text.push('"');
            offset += usize::from(is_escaped);
        }
        self.text.push_str(&line[offset..]);
        None
    }

    /// Returns the offset of the delimiter or the end of the line, if only whitespace precedes it.
    fn cell_end_after(&self, line: &str, offset: usize) -> Option<usize> {
        let rest = line[offset..].trim_start_matches(|c: char| c != self.delimiter && c.is_whitespace());
        (rest.is_empty() || rest.starts_with(self.delimiter)).then_some(line.len() - rest.len())
    }

    fn next_line(&mut self) {
        self.text.push('\n');
        self.line_count += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bank_files::text::TextEncoding;

    fn parse_records(text: &str, delimiter: char) -> Result<Vec<Record>, PaymentsError> {
        let encoding = TextEncoding::detect_for_csv(b"", true, None)?;
        let mut records = RecordReader::new(TextReader::new(text.as_bytes(), encoding), delimiter);
        std::iter::from_fn(|| records.next().transpose()).collect()
    }

    fn parse_cells(text: &str) -> Vec<Vec<String>> {
        let records = parse_records(text, ';').expect("the CSV parses");
        records.into_iter().map(|record| record.cells).collect()
    }

    #[test]
    fn cells_are_parsed_with_any_quoting_style() {
        for (line, expected) in [
            ("a;b", vec!["a", "b"]),
            ("a;b;", vec!["a", "b", ""]),
            ("", vec![""]),
            (" a ; \"b\" ", vec!["a", "b"]),
            ("\"a;b\";c", vec!["a;b", "c"]),
            ("\"\";\"\"", vec!["", ""]),
            ("\"Alma \"\"Bau\"\" Ltd\";1", vec!["Alma \"Bau\" Ltd", "1"]),
            ("\"Alma \"Bau\" Ltd\";1", vec!["Alma \"Bau\" Ltd", "1"]),
            ("\"Alma \"Bau\"\";1", vec!["Alma \"Bau\"", "1"]),
            ("\"\"\"Bau\"\" Ltd\";1", vec!["\"Bau\" Ltd", "1"]),
            ("Alma \"Bau\" Ltd;1", vec!["Alma \"Bau\" Ltd", "1"]),
            ("=\"0012\";1", vec!["=\"0012\"", "1"]),
            ("\u{1a}", vec![""]),
        ] {
            assert_eq!(
                parse_cells(line.trim_end_matches('\n')),
                if line.is_empty() { vec![] } else { vec![expected] },
                "{line}"
            );
        }
    }

    #[test]
    fn all_line_endings_are_accepted_including_inside_cells() {
        for newline in ["\n", "\r\n", "\r"] {
            let text = ["a;\"b", "c\";d", "", "e;f"].join(newline);
            let records = parse_records(&text, ';').expect("the CSV parses");
            let found: Vec<_> = records
                .iter()
                .map(|record| (record.line, record.cells.len()))
                .collect();
            assert_eq!(found, [(1, 3), (3, 1), (4, 2)], "{newline:?}");
            assert_eq!(records[0].cells[1], "b\nc");
            assert_eq!(records[0].runaway_cell, None);
        }
    }

    #[test]
    fn an_unclosed_quote_is_detected() {
        let error = parse_records("a;b\nc;\"d\ne;f\n", ';')
            .expect_err("the quote is unclosed")
            .to_string();
        assert_eq!(
            error,
            "PAY-0005: line 2: the quote that opens cell 2 is not closed"
        );
        // The second row ends up inside the name cell of the first.
        let swallowed = parse_records("1;\"Alma;10;EUR\n2;\"Bau\";20;EUR\n", ';').expect("the CSV parses");
        assert_eq!(swallowed[0].runaway_cell, Some(1));
        let swallowed =
            parse_records("\"1\";\"Alma;\"10\"\n\"2\";\"Bau\";\"20\"\n", ';').expect("the CSV parses");
        assert_eq!(
            swallowed.len(),
            2,
            "the quoted cell ends before the next one, so the row has too few cells"
        );
        let swallowed = parse_records("1;\"Alma;10\n\"2\";\"Bau\";20\n", ';').expect("the CSV parses");
        assert_eq!(swallowed[0].runaway_cell, Some(1));
        let multi_line = parse_records("1;\"Dear all;\n\"\"rent\"\"; thanks; bye\";20;EUR\n", ';')
            .expect("the CSV parses");
        assert_eq!((multi_line[0].runaway_cell, multi_line[0].cells.len()), (None, 4));
        let long = format!("a;\"{}", "b\n".repeat(CELL_BYTES_MAX));
        assert!(parse_records(&long, ';').is_err());
        assert!(parse_records(&"b".repeat(2 * LINE_BYTES_MAX), ';').is_err());
    }
}
