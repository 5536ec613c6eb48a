//! Finds a file's delimiter, header and columns, and extracts the data rows.

use super::{CsvOptions, MAX_CSV_ROWS, Row, number, quoted, row_error, time};
use crate::error::AutoscaleError;
use std::cmp::Reverse;

/// In order of preference. A comma is late because it may also be a decimal mark.
const DELIMITERS: [u8; 5] = *b"\t;|, ";
/// The layout is detected from this many rows and columns.
const PROBED_ROWS: usize = 200;
const PROBED_COLUMNS: usize = 1_000;
const VALUE_NAMES: [&str; 2] = ["value", "load"];
const TIME_NAMES: [&str; 4] = ["timestamp", "time", "datetime", "date"];

struct Record {
    line: u64,
    /// Trimmed, and without empty cells at the end.
    cells: Vec<String>,
}

impl Record {
    fn cell(&self, column: usize) -> &str {
        self.cells.get(column).map_or("", String::as_str)
    }
}

/// The records that are neither empty nor comments. Each line is one record, so an unclosed quote cannot
/// swallow the rows after it.
fn records(text: &str, delimiter: u8) -> impl Iterator<Item = Record> {
    text.lines().zip(1..).filter_map(move |(text, line)| {
        let is_comment = text.starts_with("# ") || text.starts_with("##");
        let mut cells = if is_comment {
            Vec::new()
        } else {
            split(text, char::from(delimiter))
        };
        while cells.pop_if(|cell| cell.is_empty()).is_some() {}
        (!cells.is_empty()).then_some(Record { line, cells })
    })
}

/// Splits at delimiters outside quotes, and drops the quotes and a spreadsheet's text markers.
fn split(line: &str, delimiter: char) -> Vec<String> {
    let mut in_quotes = false;
    let cells = line.split(|c| {
        in_quotes ^= c == '"';
        c == delimiter && !in_quotes
    });
    let cells = cells.filter(|cell| delimiter != ' ' || !cell.is_empty());
    let unquoted = |cell: &str| {
        let cell = cell.trim().trim_start_matches('=');
        cell.trim_matches(['"', '\'']).trim().to_owned()
    };
    cells.take(PROBED_COLUMNS).map(unquoted).collect()
}

pub(super) struct Layout {
    pub delimiter: u8,
    header: Vec<String>,
    first_line: u64,
    time_column: usize,
    /// The time of day, if it has its own column.
    clock_column: Option<usize>,
    value_column: usize,
    /// The most cells that a row may have.
    width: usize,
}

fn file_error(reason: String) -> AutoscaleError {
    AutoscaleError::InvalidFile(reason)
}

fn probe(text: &str, delimiter: u8) -> Vec<Record> {
    records(text, delimiter).take(PROBED_ROWS).collect()
}

fn count(records: &[Record], column: usize, matches: impl Fn(&str) -> bool) -> usize {
    records
        .iter()
        .filter(|record| matches(record.cell(column)))
        .count()
}

fn width(records: &[Record]) -> usize {
    records.iter().map(|record| record.cells.len()).max().unwrap_or(0)
}

/// The delimiter that gives the most rows with a time and another cell. A space is the last resort.
fn detect_delimiter(text: &str) -> Option<u8> {
    let rows_with_time = |delimiter| {
        let has_time = |record: &&Record| record.cells.iter().any(|cell| time::is_time(cell));
        let has_value = |record: &&Record| {
            delimiter != b' ' || record.cells[1..].iter().any(|cell| number::is_number(cell))
        };
        let records = probe(text, delimiter);
        records
            .iter()
            .filter(|record| record.cells.len() > 1)
            .filter(has_time)
            .filter(has_value)
            .count()
    };
    let scores = DELIMITERS
        .into_iter()
        .map(|delimiter| (delimiter, rows_with_time(delimiter)));
    let best = scores
        .filter(|(_, rows)| *rows > 0)
        .min_by_key(|(delimiter, rows)| (*delimiter == b' ', Reverse(*rows)));
    best.map(|(delimiter, _)| delimiter)
}

/// The first column in which times are common. Written dates win over numbers that could be Unix times.
fn detect_time_column(records: &[Record]) -> usize {
    let is_written = |cell: &str| time::is_time(cell) && !number::is_number(cell);
    let counts: Vec<_> = (0..width(records))
        .map(|column| count(records, column, time::is_time))
        .collect();
    let most = counts.iter().copied().max().unwrap_or(0);
    let common = (0..counts.len()).filter(|column| counts[*column] * 2 > most);
    common
        .min_by_key(|column| count(records, *column, is_written) * 2 <= most)
        .unwrap_or(0)
}

/// A first row with a mistyped time or value counts as data, so that it is refused rather than skipped.
fn first_data_row(records: &[Record], time_column: usize) -> Option<usize> {
    let is_dated = |record: &Record| {
        let cell = record.cell(time_column);
        cell.starts_with(char::is_numeric)
            || cell.matches(char::is_numeric).count() >= 6
            || time::is_time(cell)
    };
    let has_number = |record: &Record| {
        let mut cells = record.cells.iter().enumerate();
        cells.any(|(column, cell)| column != time_column && number::is_number(cell))
    };
    let complete = records
        .iter()
        .position(|record| is_dated(record) && has_number(record));
    let complete = complete.or_else(|| {
        records
            .iter()
            .position(|record| time::is_time(record.cell(time_column)))
    })?;
    let above = records[..complete].iter().rposition(|record| !is_dated(record));
    Some(above.map_or(0, |index| index + 1))
}

fn find_name(header: &[String], name: &str) -> Option<usize> {
    let name = name.trim().to_lowercase();
    header.iter().position(|cell| cell.to_lowercase() == name)
}

fn column_list(header: &[String], columns: impl Iterator<Item = usize>) -> String {
    let name = |column: usize| {
        header
            .get(column)
            .map_or((column + 1).to_string(), |name| quoted(name))
    };
    let mut names: Vec<String> = columns.take(7).map(name).collect();
    if let Some(seventh) = names.get_mut(6) {
        *seventh = "…".to_owned();
    }
    names.join(", ")
}

fn chosen_column(choice: &str, header: &[String], width: usize) -> Result<usize, AutoscaleError> {
    let position = || {
        choice
            .parse::<usize>()
            .ok()?
            .checked_sub(1)
            .filter(|column| *column < width)
    };
    find_name(header, choice).or_else(position).ok_or_else(|| {
        let columns = column_list(header, 0..width);
        file_error(format!(
            "the file has no column {}; its columns are {columns}",
            quoted(choice)
        ))
    })
}

impl Layout {
    pub fn detect(text: &str, options: &CsvOptions) -> Result<Self, AutoscaleError> {
        let delimiter = detect_delimiter(text).ok_or_else(|| no_rows(text))?;
        let records = probe(text, delimiter);
        let detected = detect_time_column(&records);
        let (above, data) =
            records.split_at(first_data_row(&records, detected).ok_or_else(|| no_rows(text))?);
        let is_header = |record: &&Record| record.cells.len() > 1 && !time::is_time(record.cell(detected));
        let header = above
            .iter()
            .rfind(is_header)
            .map(|record| record.cells.clone())
            .unwrap_or_default();
        let width = if header.is_empty() {
            width(data)
        } else {
            header.len()
        };

        let named = TIME_NAMES.iter().filter_map(|name| find_name(&header, name));
        let time_column = match &options.time_column {
            Some(choice) => chosen_column(choice, &header, width)?,
            None => named
                .into_iter()
                .find(|column| count(data, *column, time::is_time) > 0)
                .unwrap_or(detected),
        };
        let has_no_clock = count(data, time_column, |cell| {
            cell.contains(':') || cell.len() > 9 && number::is_number(cell)
        }) == 0;
        let is_clock =
            |column: &usize| has_no_clock && count(data, *column, time::is_time_of_day) * 2 > data.len();
        let mut layout = Self {
            delimiter,
            header,
            first_line: data[0].line,
            time_column,
            clock_column: (0..width).find(is_clock),
            value_column: 0,
            width,
        };
        layout.value_column = match &options.value_column {
            Some(choice) => chosen_column(choice, &layout.header, width)?,
            None => layout.detect_value_column(data)?,
        };
        Ok(layout)
    }

    fn detect_value_column(&self, data: &[Record]) -> Result<usize, AutoscaleError> {
        if let Some(column) = VALUE_NAMES.iter().find_map(|name| find_name(&self.header, name)) {
            return Ok(column);
        }
        // Data frames are saved with their row numbers in a first column without a name.
        let is_index = |column: usize| column == 0 && self.header.first().is_some_and(String::is_empty);
        let is_time = |column: usize| column == self.time_column || Some(column) == self.clock_column;
        let others: Vec<usize> = (0..self.width)
            .filter(|column| !is_time(*column) && !is_index(*column))
            .collect();
        let mut numeric = others.clone();
        numeric.retain(|column| count(data, *column, number::is_number) > 0);
        match (&numeric[..], &others[..]) {
            ([column], _) | ([], [column]) => Ok(*column),
            ([], _) => Err(file_error(
                "no column holds numbers; set the value column".to_owned(),
            )),
            _ => Err(file_error(format!(
                "several columns hold numbers ({}); set the value column",
                column_list(&self.header, numeric.into_iter())
            ))),
        }
    }

    pub fn rows(&self, text: &str) -> Result<Vec<Row>, AutoscaleError> {
        let mut rows = Vec::new();
        for record in records(text, self.delimiter) {
            if record.line < self.first_line || record.cells == self.header {
                continue;
            }
            if record.cells.len() > self.width {
                let reason = format!(
                    "the row has {} cells instead of {}; quote numbers that contain the delimiter",
                    record.cells.len(),
                    self.width
                );
                return Err(row_error(record.line, reason));
            }
            if rows.len() == MAX_CSV_ROWS {
                let reason = format!("the file has over {MAX_CSV_ROWS} rows; export it with a longer step");
                return Err(file_error(reason));
            }
            let date = record.cell(self.time_column);
            rows.push(Row {
                line: record.line,
                time: match self.clock_column {
                    Some(column) => format!("{date} {}", record.cell(column)),
                    None => date.to_owned(),
                },
                value: record.cell(self.value_column).to_owned(),
            });
        }
        Ok(rows)
    }
}

/// Points to the first line that looks like data, if there is one.
fn no_rows(text: &str) -> AutoscaleError {
    let expected = "a time and a value, such as `2027-03-21 14:30:00,1250`";
    let is_data = |(text, _): &(&str, u64)| {
        text.trim_start_matches([' ', '"'])
            .starts_with(|c: char| c.is_ascii_digit())
    };
    match text.lines().zip(1..).find(is_data) {
        Some((text, line)) => row_error(line, format!("{} is not {expected}", quoted(text))),
        None => file_error(format!("no row has {expected}")),
    }
}
