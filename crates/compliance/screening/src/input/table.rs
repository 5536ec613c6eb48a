//! The rows of a list in CSV, with errors that name their line.

use crate::error::ListError;
pub(crate) use text_input::csv::Record as Row;
use text_input::csv::{self, Layout, PROBED_ROWS, Records, Rows};

/// Words that tell a title from a party's name.
const TITLE_WORDS: [&str; 8] = [
    "list",
    "lists",
    "sanctions",
    "blacklist",
    "blocklist",
    "watchlist",
    "parties",
    "report",
];

/// Errors about one row.
pub(crate) trait RowErrors {
    /// Fails unless the row has exactly `width` cells, apart from empty ones at its end.
    fn require_width(&self, width: usize) -> Result<(), ListError>;

    fn locate(&self, error: ListError) -> ListError;

    fn damaged(&self, message: &str) -> ListError {
        self.locate(ListError::Damaged(message.into()))
    }
}

impl RowErrors for Row {
    fn require_width(&self, width: usize) -> Result<(), ListError> {
        if self.width() >= width && self.used_width() <= width {
            return Ok(());
        }
        Err(self.damaged(&format!(
            "the row has {} columns instead of {width}; the file is truncated, or a value lacks quotation marks",
            self.width()
        )))
    }

    fn locate(&self, error: ListError) -> ListError {
        error.at(format_args!("line {}", self.line))
    }
}

/// The rows of a file without a header, up to the first error.
pub(crate) fn rows(text: &str, delimiter: u8) -> impl Iterator<Item = Result<Row, ListError>> {
    Records::new(text.as_bytes(), delimiter).map(|row| row.map_err(ListError::from))
}

/// In a file of one column, a row above the header may be a party, as after sorting, and must then not be skipped.
fn require_titles(titles: &[Row], header: &Row) -> Result<(), ListError> {
    let is_title_word = |word: &str| TITLE_WORDS.iter().any(|it| it.eq_ignore_ascii_case(word));
    let is_title = |cell: &str| cell.contains([':', '=']) || cell.split([' ', '-', '_']).any(is_title_word);
    let stands_apart = matches!(titles, [only] if only.line + 1 < header.line);
    match titles.iter().find(|row| !row.cells().any(is_title)) {
        Some(row) if !stands_apart => Err(row.damaged(&format!(
            "this row could be a title or a name; remove it, or move it below the header on line {}",
            header.line
        ))),
        _ => Ok(()),
    }
}

/// A CSV file with a header.
pub(crate) struct Table<'a> {
    pub text: &'a str,
    pub titles: Vec<Row>,
    pub header: Row,
    rows: Rows<&'a [u8]>,
}

impl<'a> Table<'a> {
    /// The header is the row with the highest `score`, or else the first row.
    pub fn find(text: &'a str, score: impl Fn(&Row) -> usize) -> Result<Self, ListError> {
        let mut table = csv::Table::find(text, &score)?;
        if score(&table.header) == 0 {
            let mut probed = rows(text, b',').take(PROBED_ROWS).map_while(Result::ok);
            if let Some(header) = probed.find(|row| row.width() == 1 && score(row) > 0) {
                let layout = Layout {
                    delimiter: b',',
                    header_line: header.line,
                };
                table = csv::Table::open(text.as_bytes(), layout)?;
                require_titles(&table.titles, &table.header)?;
            }
        }
        let csv::Table { titles, header, rows } = table;
        Ok(Self {
            text,
            titles,
            header,
            rows,
        })
    }

    pub fn rows(&self) -> impl Iterator<Item = Result<Row, ListError>> {
        self.rows.clone().map(|row| row.map_err(ListError::from))
    }

    /// The name in a row of a file that a person wrote. Such a row may lack its last cells, and in a table of
    /// one column a comma needs no quotation marks.
    pub fn name_in(&self, row: &Row, column: usize) -> Result<String, ListError> {
        let name = if self.header.width() == 1 {
            let parts = Vec::from_iter((0..row.used_width()).map(|column| row.raw_cell(column)));
            parts.join(",").trim().to_owned()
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
