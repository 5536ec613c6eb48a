//! Reads a CSV table that moves money: every column must be known or ignored, every cell must be in a column, and all rows
//! must write amounts and dates in one way.

use super::cells::AmountFormat;
use crate::readers::reading;
use crate::readers::verified_file::HEAD_BYTES;
use payment_model::mapping::CsvOptions;
use payment_model::{Issue, LocatedError, PaymentsError, Reason};
use text_input::cells::{Convention, DateOrder, DecimalMark, Number};
use text_input::csv::{Layout, Record, Rows, UNITS_ROW};
use text_input::{NamedEncoding, RowProblem, TextError, TextReader};

const AMOUNT_COLUMNS: [&str; 3] = ["amount", "debit", "credit"];
const DATE_COLUMNS: [&str; 2] = ["execution_date", "date"];

/// Limits on the number and length of the unknown column names in an error message.
const REPORTED_NAMES_MAX: usize = 5;
const REPORTED_NAME_CHARS_MAX: usize = 40;

/// The columns of one kind of file.
#[derive(Clone, Copy)]
pub(crate) struct Schema<'a> {
    pub(crate) options: &'a CsvOptions,
    pub(crate) columns: &'static [&'static str],
    /// This many of the first columns must be present.
    pub(crate) required_count: usize,
}

/// A table of known columns.
pub(crate) struct Table<'a> {
    rows: Rows<TextReader<'a>>,
    columns: Vec<Column>,
    /// The name and position of each known column.
    positions: Vec<(&'static str, usize)>,
    /// The rows above the header that have not been returned yet.
    title_rows: std::vec::IntoIter<Record>,
    /// Whether no row below the header has been returned yet.
    is_at_start: bool,
    delimiter: u8,
    amounts: AmountFormat,
    /// What the rows have shown. Each is `None` if the mapping decides.
    decimal_mark: Option<Convention<DecimalMark>>,
    date_order: Option<Convention<DateOrder>>,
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
    pub(crate) amounts: AmountFormat,
    /// The line number, from 1.
    pub(crate) line: u64,
    /// Bytes of the file read so far.
    pub(crate) bytes_read: u64,
    /// An error that concerns the whole row.
    pub(crate) error: Option<String>,
    /// Whether the row is above the header.
    pub(crate) is_title: bool,
}

impl<'a> Table<'a> {
    /// Opens a table that is held in memory, with the decimal mark that [`Self::find_decimal_mark`] gives.
    pub(crate) fn from_bytes(
        bytes: &'a [u8],
        named: Option<NamedEncoding>,
        schema: Schema<'_>,
        is_valid: impl Fn(&CsvRow<'_>) -> bool,
    ) -> Result<Self, PaymentsError> {
        let head = &bytes[..bytes.len().min(HEAD_BYTES)];
        reading::sniff_text(head, named)?;
        let encoding = NamedEncoding::choose(head, named)?;
        let layout = schema.detect_layout(&encoding.preview(head))?;
        let open = || Self::open(TextReader::new(bytes, encoding), layout, schema);
        let mark = open()?.find_decimal_mark(is_valid)?;
        Ok(open()?.with_decimal_mark(mark))
    }

    /// Reads and validates the header.
    pub(super) fn open(
        text: TextReader<'a>,
        layout: Layout,
        schema: Schema<'_>,
    ) -> Result<Self, PaymentsError> {
        let text_input::csv::Table { titles, header, rows } = text_input::csv::Table::open(text, layout)?;
        let columns = identify_columns(&header, schema)?;
        // A data row above the header would otherwise be skipped silently.
        let required = &schema.columns[..schema.required_count];
        let is_data_row = |record: &&Record| {
            let cells = columns.iter().zip(record.cells());
            let filled = cells.filter(|(column, cell)| required.contains(&column.name()) && !cell.is_empty());
            filled.count() == required.len()
        };
        if let Some(row) = titles.iter().find(is_data_row) {
            let text = format!(
                "found a data row above the header, which is on line {}",
                header.line
            );
            return Err(csv_error(row.line, "", &text));
        }
        let options = schema.options;
        let names = columns.iter().map(Column::name).zip(0..);
        Ok(Self {
            rows,
            positions: names.filter(|(name, _)| !name.is_empty()).collect(),
            columns,
            title_rows: titles.into_iter(),
            is_at_start: true,
            delimiter: layout.delimiter,
            amounts: AmountFormat {
                mark: options.decimal_mark.unwrap_or_default(),
                thousands_separator: options.thousands_separator,
            },
            decimal_mark: options.decimal_mark.is_none().then(Convention::default),
            date_order: options.date_order.is_none().then(Convention::default),
        })
    }

    /// The mapping's decimal mark, or else that of the first amount that shows one, or else a point. It also applies to the
    /// rows above that amount, so the table must be opened again.
    ///
    /// A row that is not `is_valid` apart from its amount never decides what an amount such as `1,250` pays.
    pub(super) fn find_decimal_mark(
        mut self,
        is_valid: impl Fn(&CsvRow<'_>) -> bool,
    ) -> Result<DecimalMark, PaymentsError> {
        if self.decimal_mark.is_none() {
            return Ok(self.amounts.mark);
        }
        let mut shown_by_invalid_row = None;
        let (mut unclear, mut conflict) = (Convention::<DecimalMark>::default(), None);
        while let Some(row) = self.next()? {
            if row.is_title || row.error.is_some() {
                continue;
            }
            for column in AMOUNT_COLUMNS {
                let Some(cell) = row.get(column) else { continue };
                match DecimalMark::shown_by(cell) {
                    Some(mark) if is_valid(&row) => return Ok(mark),
                    Some(mark) => shown_by_invalid_row = Some(mark),
                    None => {
                        if let Err(reason) = unclear.observe(row.line, unclear_mark(cell)) {
                            let text = format!("{cell:?} is ambiguous; read as three decimals, it {reason}");
                            conflict.get_or_insert(csv_error(row.line, column, &text));
                        }
                    }
                }
            }
        }
        let mark = shown_by_invalid_row.filter(|_| unclear.get().is_none());
        conflict.map_or(Ok(mark.unwrap_or_default()), Err)
    }

    pub(super) fn with_decimal_mark(mut self, mark: DecimalMark) -> Self {
        self.amounts.mark = mark;
        self
    }

    /// Returns the next row. Title rows come first; blank rows are skipped.
    pub(crate) fn next(&mut self) -> Result<Option<CsvRow<'_>>, PaymentsError> {
        let title = self.title_rows.next();
        let is_title = title.is_some();
        let record = match title.map(Ok).or_else(|| self.rows.next()) {
            None => return Ok(None),
            Some(Ok(record)) => record,
            Some(Err(TextError::Row {
                line,
                reason: reason @ RowProblem::UnclosedQuote { column },
            })) => {
                let name = self.columns.get(column).map_or("", Column::name);
                return Err(csv_error(line, name, &reason.to_string()));
            }
            Some(Err(error)) => return Err(error.into()),
        };
        let error = if is_title {
            None
        } else {
            self.units_error(&record)
                .or_else(|| self.stray_cell_error(&record))
                .or_else(|| self.split_amount_error(&record))
        };
        self.is_at_start &= is_title;
        if !is_title && error.is_none() {
            self.check_conventions(&record)?;
        }
        Ok(Some(CsvRow {
            columns: &self.columns,
            positions: &self.positions,
            amounts: self.amounts,
            line: record.line,
            bytes_read: self.rows.source().bytes_read(),
            record,
            error,
            is_title,
        }))
    }

    fn check_conventions(&mut self, record: &Record) -> Result<(), PaymentsError> {
        for &(name, index) in &self.positions {
            let cell = record.cell(index);
            let observed = match (&mut self.decimal_mark, &mut self.date_order) {
                (Some(mark), _) if AMOUNT_COLUMNS.contains(&name) => {
                    mark.observe(record.line, shown_mark(cell))
                }
                (_, Some(order)) if DATE_COLUMNS.contains(&name) => {
                    order.observe(record.line, DateOrder::shown_by(cell))
                }
                _ => continue,
            };
            observed.map_err(|reason| csv_error(record.line, name, &format!("{cell:?} {reason}")))?;
        }
        Ok(())
    }

    /// Reports a row directly below the header that has words for an amount, and no digit anywhere.
    fn units_error(&self, record: &Record) -> Option<String> {
        let is_amount_in_words = |&(name, index): &(&'static str, usize)| {
            AMOUNT_COLUMNS.contains(&name) && !record.cell(index).is_empty()
        };
        let has_units =
            self.is_at_start && record.lacks_digits() && self.positions.iter().any(is_amount_in_words);
        has_units.then(|| UNITS_ROW.to_owned())
    }

    /// Reports an amount such as `1,250.00` that its comma has split, if the surplus cell at the row's end is empty.
    fn split_amount_error(&self, record: &Record) -> Option<String> {
        if self.delimiter != b',' || record.width() <= self.columns.len() {
            return None;
        }
        let amounts = self
            .positions
            .iter()
            .filter(|(name, _)| AMOUNT_COLUMNS.contains(name));
        let pairs = amounts.map(|&(_, index)| [record.cell(index), record.cell(index + 1)]);
        let joined = pairs
            .filter(|[left, right]| left.ends_with(char::is_numeric) && right.starts_with(char::is_numeric))
            .map(|pair| pair.join(","))
            .find(|joined| {
                let number = joined.trim_matches(|c: char| !c.is_numeric());
                [DecimalMark::Point, DecimalMark::Comma]
                    .into_iter()
                    .any(|mark| Number::parse(number, mark).is_ok())
            })?;
        Some(format!(
            "the row has more cells than the header, so its amount may be {joined:?}; put the amount in quotes"
        ))
    }

    /// Reports text outside any column. It may belong to the previous cell, in which case all later cells are
    /// shifted.
    fn stray_cell_error(&self, record: &Record) -> Option<String> {
        let index = record.cells().enumerate().position(|(index, cell)| {
            let is_named = self
                .columns
                .get(index)
                .is_some_and(|column| *column != Column::Unnamed);
            !is_named && !cell.is_empty()
        })?;
        let text = record.cell(index);
        let column_count = self.columns.len();
        Some(format!(
            "the row has {text:?} in cell {}, which has no header (there are {column_count} columns); put \
             quotes around text that contains the delimiter",
            index + 1
        ))
    }
}

/// The point of `1.250` counts as decimal, so that no other row can change what such an amount pays.
fn shown_mark(cell: &str) -> Option<DecimalMark> {
    DecimalMark::shown_by(cell).or_else(|| unclear_mark(cell).filter(|mark| *mark == DecimalMark::Point))
}

/// The separator of an amount such as `1,250` or `1.250`, which may also group thousands.
fn unclear_mark(cell: &str) -> Option<DecimalMark> {
    let number = cell.trim_matches(|c: char| !c.is_numeric());
    if number.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    match Number::parse(number, DecimalMark::Point)
        .ok()?
        .unclear_separator?
    {
        '.' => Some(DecimalMark::Point),
        _ => Some(DecimalMark::Comma),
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

impl Schema<'_> {
    /// Picks the row and the delimiter that yield the most known column names. `head` is the start of the file.
    pub(super) fn detect_layout(self, head: &str) -> Result<Layout, PaymentsError> {
        let is_known = |cell: &&str| self.columns.contains(&self.options.resolve_column(cell).as_str());
        Ok(Layout::detect(head, |record| {
            record.cells().filter(is_known).count()
        })?)
    }
}

fn identify_columns(header: &Record, schema: Schema<'_>) -> Result<Vec<Column>, PaymentsError> {
    let Schema {
        options,
        columns: known_columns,
        required_count,
    } = schema;
    let line = header.line.max(1);
    let mut columns = Vec::with_capacity(header.width());
    let mut unknown = Vec::new();
    for heading in header.cells() {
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

impl CsvRow<'_> {
    /// Returns the cell in `column`, or `None` if it is empty or absent.
    pub(crate) fn get(&self, column: &str) -> Option<&str> {
        let &(_, index) = self.positions.iter().find(|(name, _)| *name == column)?;
        Some(self.record.cell(index)).filter(|cell| !cell.is_empty())
    }

    /// Like [`Self::get`], with line breaks replaced by spaces.
    pub(crate) fn get_single_line(&self, column: &str) -> Option<String> {
        self.get(column).map(|cell| cell.replace('\n', " "))
    }

    /// Returns the non-empty cells with their column names. The name is empty for columns that are not read.
    pub(crate) fn non_empty_cells(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let cells = self.record.cells().enumerate();
        cells
            .filter(|(_, cell)| !cell.is_empty())
            .map(|(at, cell)| (self.columns.get(at).map_or("", Column::name), cell))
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
