//! CSV for spreadsheets, which guess the type of each field.

use crate::Cell;

/// Excel's limit for a string in a formula.
const CONSTANT_CHARS_MAX: usize = 255;

pub(crate) struct CsvWriter {
    delimiter: &'static str,
    decimal_mark: &'static str,
    output: String,
}

impl CsvWriter {
    pub fn new(delimiter: &'static str, decimal_mark: &'static str) -> Self {
        Self {
            delimiter,
            decimal_mark,
            output: "\u{feff}".to_owned(),
        }
    }

    pub fn row(&mut self, cells: &[Cell]) {
        let field = |cell: &Cell| match cell.decimal_places() {
            Some(_) => cell.as_str().replace('.', self.decimal_mark),
            None if cell.as_str().is_empty() || cell.date_serial().is_some() => cell.as_str().to_owned(),
            None => format!("\"{}\"", protect(cell.as_str()).replace('"', "\"\"")),
        };
        let fields: Vec<String> = cells.iter().map(field).collect();
        self.output.push_str(&fields.join(self.delimiter));
        self.output.push_str("\r\n");
    }

    pub fn take(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.output).into_bytes()
    }
}

/// Writes what may be read as a number or a date as a string constant, and puts an apostrophe before a formula.
fn protect(text: &str) -> String {
    let may_be_converted = text.contains(|it: char| it.is_ascii_digit())
        && text.chars().filter(|it| it.is_alphabetic()).count() <= "September".len()
        && text
            .chars()
            .all(|it| it.is_alphanumeric() || " +-.,:/%()$€".contains(it));
    // A spreadsheet that expects another delimiter starts a cell after each of those.
    let mut may_start_cell = !may_be_converted || text.len() > CONSTANT_CHARS_MAX / 2;
    let is_constant = !may_start_cell;
    let mut inert = String::new();
    for character in text.chars() {
        if may_start_cell && "=+-@＝＋－＠".contains(character) {
            inert.push('\'');
        }
        inert.push(character);
        may_start_cell = ",;|\t\r\n".contains(character) || may_start_cell && " \"".contains(character);
    }
    if is_constant {
        format!("=\"{inert}\"")
    } else {
        inert
    }
}
