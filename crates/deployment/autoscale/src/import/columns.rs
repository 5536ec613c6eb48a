//! Finds the columns with the times and the values, in a file that need not have a header.

use super::{
    CsvOptions, MAX_CSV_ROWS, Row, SERIAL_DATE, is_number, is_serial_date, parse_time, quoted, row_error,
};
use crate::error::AutoscaleError;
use text_input::TextError;
use text_input::cells::{DateOrder, Moment};
use text_input::csv::{Layout, Record, Records, Table};

/// The column of numbers is chosen from this many rows.
const PROBED_ROWS: usize = 200;
const VALUE_NAMES: [&str; 2] = ["value", "load"];
const TIME_NAMES: [&str; 4] = ["timestamp", "time", "datetime", "date"];

/// The data rows of a file.
pub(super) fn read_rows(text: &str, options: &CsvOptions) -> Result<Vec<Row>, AutoscaleError> {
    let layout = Layout::detect(text, score_as_data).map_err(TextError::from)?;
    let Table {
        mut titles,
        header: sample,
        ..
    } = Table::open(text.as_bytes(), layout)?;
    let found = time_column(&sample).ok_or_else(|| no_rows(text))?;
    // A mistyped row above the sample counts as data, so that it is refused rather than skipped.
    let last_title = titles.iter().rposition(|record| !is_dated(record.cell(found)));
    let early_rows = titles.split_off(last_title.map_or(0, |index| index + 1));
    // A row of units may follow the row with the names.
    let header = titles
        .into_iter()
        .filter(|record| record.used_width() > 1 && as_time(record.cell(found)).is_none())
        .max_by_key(|record| names_value_column(record, options))
        .unwrap_or_default();
    // The table's own rows would take one that shares the sample's labels for a second header.
    let is_later = |record: &Record| {
        record.line > sample.line && record.used_width() > 0 && !record.cells().eq(sample.cells())
    };
    let rows =
        Records::new(text.as_bytes(), layout.delimiter).filter(|it| it.as_ref().map_or(true, is_later));
    let is_skipped = |record: &Record| record.cell(0).starts_with('#') || record.cells().eq(header.cells());
    let data = early_rows.into_iter().chain([sample.clone()]).map(Ok).chain(rows);
    let data = data.filter(|record| !record.as_ref().is_ok_and(is_skipped));
    let probed: Vec<Record> = data.clone().take(PROBED_ROWS).collect::<Result<_, _>>()?;
    let width = match header.used_width() {
        0 => probed.iter().map(Record::used_width).max().unwrap_or(0),
        width => width,
    };
    let names = Names {
        header: &header,
        width,
    };

    let time = match &options.time_column {
        Some(choice) => names.chosen(choice)?,
        None => {
            let mut named = TIME_NAMES.iter().filter_map(|name| names.find(name));
            named
                .find(|column| as_time(sample.cell(*column)).is_some())
                .unwrap_or(found)
        }
    };
    let day = as_time(sample.cell(time)).filter(|moment| moment.time.is_none());
    let is_clock =
        |cell: &str| cell.contains(':') && day.is_some_and(|it| Moment::with_time(it.date, cell).is_some());
    let clock = sample.cells().position(is_clock);
    let value = match &options.value_column {
        Some(choice) => names.chosen(choice)?,
        None => names.value_column(&probed, [Some(time), clock])?,
    };

    let mut read = Vec::new();
    for record in data {
        let record = record?;
        if record.used_width() > width {
            let reason = format!(
                "the row has {} cells instead of {width}; quote numbers that contain the delimiter",
                record.used_width()
            );
            return Err(row_error(record.line, reason));
        }
        if read.len() == MAX_CSV_ROWS {
            let reason = format!("the file has over {MAX_CSV_ROWS} rows; export it with a longer step");
            return Err(AutoscaleError::InvalidFile(reason));
        }
        read.push(Row {
            line: record.line,
            time: match clock {
                Some(clock) => format!("{} {}", record.cell(time), record.cell(clock)),
                None => record.cell(time).to_owned(),
            },
            value: record.cell(value).to_owned(),
            implies_point: layout.delimiter == b',' && !record.cell(value).contains(','),
        });
    }
    Ok(read)
}

fn names_value_column(record: &Record, options: &CsvOptions) -> bool {
    let is_name = |cell: &str| match &options.value_column {
        Some(choice) => cell.to_lowercase() == choice.trim().to_lowercase(),
        None => VALUE_NAMES.iter().any(|name| cell.eq_ignore_ascii_case(name)),
    };
    record.cells().any(is_name)
}

/// Rates a row by its time and its number. The first row that has both stands in for the header.
fn score_as_data(record: &Record) -> usize {
    time_column(record)
        .filter(|_| record.width() > 1)
        .map_or(0, |time| {
            let mut cells = record.cells().enumerate();
            1 + usize::from(cells.any(|(column, cell)| column != time && is_number(cell)))
        })
}

/// A written date wins over a number that could be Unix time.
fn time_column(record: &Record) -> Option<usize> {
    let times = (0..record.used_width()).filter(|column| as_time(record.cell(*column)).is_some());
    times.min_by_key(|column| is_number(record.cell(*column)))
}

fn as_time(cell: &str) -> Option<Moment> {
    let mut orders = [DateOrder::Dmy, DateOrder::Mdy].into_iter();
    orders.find_map(|order| parse_time(cell, Some(order)).ok())
}

fn is_dated(cell: &str) -> bool {
    cell.starts_with(char::is_numeric) || cell.matches(char::is_numeric).count() >= 6
}

/// The names of a file's columns. The header is empty if the file has none.
struct Names<'a> {
    header: &'a Record,
    width: usize,
}

impl Names<'_> {
    fn find(&self, name: &str) -> Option<usize> {
        let name = name.trim().to_lowercase();
        self.header.cells().position(|cell| cell.to_lowercase() == name)
    }

    fn list(&self, columns: impl Iterator<Item = usize>) -> String {
        let name = |column: usize| match self.header.cell(column) {
            "" => (column + 1).to_string(),
            name => quoted(name),
        };
        let mut names: Vec<String> = columns.take(7).map(name).collect();
        if let Some(seventh) = names.get_mut(6) {
            *seventh = "…".to_owned();
        }
        names.join(", ")
    }

    /// The column that the user has given by its name or its position.
    fn chosen(&self, choice: &str) -> Result<usize, AutoscaleError> {
        let position = choice
            .parse::<usize>()
            .ok()
            .and_then(|number| number.checked_sub(1));
        let position = position.filter(|column| *column < self.width);
        self.find(choice).or(position).ok_or_else(|| {
            let (choice, columns) = (quoted(choice), self.list(0..self.width));
            AutoscaleError::InvalidFile(format!(
                "the file has no column {choice}; its columns are {columns}"
            ))
        })
    }

    fn value_column(&self, rows: &[Record], times: [Option<usize>; 2]) -> Result<usize, AutoscaleError> {
        if let Some(column) = VALUE_NAMES.iter().find_map(|name| self.find(name)) {
            return Ok(column);
        }
        // Data frames are saved with their row numbers in a first column without a name.
        let first = usize::from(self.header.cells().next() == Some(""));
        let others: Vec<usize> = (first..self.width)
            .filter(|column| !times.contains(&Some(*column)))
            .collect();
        let mut numeric = others.clone();
        numeric.retain(|column| rows.iter().any(|row| is_number(row.cell(*column))));
        let problem = match (&numeric[..], &others[..]) {
            ([column], _) | ([], [column]) => return Ok(*column),
            ([], _) => "no column holds numbers".to_owned(),
            _ => format!(
                "several columns hold numbers ({})",
                self.list(numeric.iter().copied())
            ),
        };
        Err(AutoscaleError::InvalidFile(format!(
            "{problem}; set the value column"
        )))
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
        Some((text, line)) if is_serial_date(text) => {
            row_error(line, format!("{} {SERIAL_DATE}", quoted(text)))
        }
        Some((text, line)) => row_error(line, format!("{} is not {expected}", quoted(text))),
        None => AutoscaleError::InvalidFile(format!("no row has {expected}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_that_share_their_labels_are_all_data() {
        let text =
            "time,job,host,zone,value\n2026-11-22 10:00,api,h1,east,5\n2026-11-22 10:01,api,h1,east,7\n";
        let rows = read_rows(text, &CsvOptions::default()).unwrap();
        assert_eq!(
            Vec::from_iter(rows.iter().map(|it| it.value.as_str())),
            ["5", "7"]
        );
    }
}
