//! Writes a table as XLSX, or as CSV for Excel, row by row. Ids stay exact, and text never becomes a number or a formula.
//!
//! To stream a table, send what [`TableWriter::take`] returns after each batch of rows. This crate does no I/O.

mod csv;
mod xlsx;

use jiff::civil::{Date, DateTime};

/// Spreadsheets round numbers to this many digits.
const EXACT_DIGITS_MAX: usize = 15;

/// A file format. CSV is UTF-8 with a byte order mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Xlsx,
    /// Commas between fields, and a decimal point.
    Csv,
    /// Semicolons between fields, and a decimal comma.
    SemicolonCsv,
}

impl Format {
    pub fn content_type(self) -> &'static str {
        match self {
            Self::Xlsx => "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet",
            Self::Csv | Self::SemicolonCsv => "text/csv; charset=utf-8",
        }
    }

    pub fn extension(self) -> &'static str {
        match self {
            Self::Xlsx => "xlsx",
            Self::Csv | Self::SemicolonCsv => "csv",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cell {
    /// Text or an id.
    Text(String),
    /// A decimal such as `-1250.50`. It is written as text if it is malformed, or if a spreadsheet would round it.
    Number(String),
    /// A day such as `2026-11-30`, or a minute such as `2026-11-30 14:05`. It is written as text if it is malformed.
    Date(String),
}

impl Cell {
    pub const EMPTY: Self = Self::Text(String::new());

    pub fn text(text: impl ToString) -> Self {
        Self::Text(text.to_string())
    }

    /// An amount in minor units, with `scale` decimal places.
    pub fn amount(minor_units: impl ToString, scale: usize) -> Self {
        let text = minor_units.to_string();
        let (sign, digits) = text.split_at(usize::from(text.starts_with('-')));
        let mut digits = format!("{digits:0>width$}", width = scale + 1);
        if scale > 0 && digits.is_ascii() {
            digits.insert(digits.len() - scale, '.');
        }
        Self::Number(format!("{sign}{digits}"))
    }

    pub fn as_str(&self) -> &str {
        let (Self::Text(text) | Self::Number(text) | Self::Date(text)) = self;
        text
    }

    /// The days since 30 December 1899 by which spreadsheets store a date, and whether it has a time.
    fn date_serial(&self) -> Option<(f64, bool)> {
        let Self::Date(text) = self else { return None };
        let has_time = text.contains(' ');
        let time = match has_time {
            true => DateTime::strptime("%F %R", text).ok()?,
            false => Date::strptime("%F", text).ok()?.into(),
        };
        let since = time.duration_since(jiff::civil::date(1899, 12, 30).into());
        // Excel counts a day that 1900 lacked.
        (time.year() > 1900).then_some((since.as_secs_f64() / 86_400.0, has_time))
    }

    /// `None` unless this is a number that a spreadsheet holds exactly.
    fn decimal_places(&self) -> Option<usize> {
        let Self::Number(text) = self else { return None };
        let unsigned = text.strip_prefix('-').unwrap_or(text);
        let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
        let is_decimal = !whole.is_empty()
            && whole
                .bytes()
                .chain(fraction.bytes())
                .all(|it| it.is_ascii_digit());
        (is_decimal && whole.len() + fraction.len() <= EXACT_DIGITS_MAX).then_some(fraction.len())
    }
}

/// The table exceeds a worksheet's limits. What was written so far is not a valid file.
#[derive(Debug, thiserror::Error)]
#[error("the table is too large for a worksheet; export a shorter period, or use CSV")]
pub struct TooLarge;

pub struct TableWriter(Writer);

enum Writer {
    Xlsx(Box<xlsx::Workbook>),
    Csv(csv::CsvWriter),
}

impl TableWriter {
    /// `column_widths` are in characters. Only XLSX uses them.
    pub fn new(format: Format, column_widths: &[u8]) -> Self {
        Self(match format {
            Format::Xlsx => {
                let workbook =
                    xlsx::Workbook::new(column_widths).expect("a worksheet has room for the columns");
                Writer::Xlsx(Box::new(workbook))
            }
            Format::Csv => Writer::Csv(csv::CsvWriter::new(",", ".")),
            Format::SemicolonCsv => Writer::Csv(csv::CsvWriter::new(";", ",")),
        })
    }

    pub fn row(&mut self, cells: &[Cell]) -> Result<(), TooLarge> {
        self.write(cells, false)
    }

    /// Adds a heading or a total.
    pub fn bold_row(&mut self, cells: &[Cell]) -> Result<(), TooLarge> {
        self.write(cells, true)
    }

    fn write(&mut self, cells: &[Cell], is_bold: bool) -> Result<(), TooLarge> {
        match &mut self.0 {
            Writer::Xlsx(workbook) => workbook.row(cells, is_bold)?,
            Writer::Csv(writer) => writer.row(cells),
        }
        Ok(())
    }

    /// Removes and returns the bytes that are ready, which may be none.
    pub fn take(&mut self) -> Vec<u8> {
        match &mut self.0 {
            Writer::Xlsx(workbook) => workbook.take(),
            Writer::Csv(writer) => writer.take(),
        }
    }

    /// Returns the rest of the file.
    pub fn finish(self) -> Result<Vec<u8>, TooLarge> {
        match self.0 {
            Writer::Xlsx(workbook) => workbook.finish(),
            Writer::Csv(mut writer) => Ok(writer.take()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io;

    const SHEET: &str = "xl/worksheets/sheet1.xml";

    #[test]
    fn csv_keeps_ids_exact_and_text_inert() {
        for (cell, expected) in [
            (Cell::text("Жалақы"), r#""Жалақы""#),
            (Cell::text("007"), r#""=""007""""#),
            (Cell::text("MAR1"), r#""=""MAR1""""#),
            (Cell::text("=1+1"), r#""'=1+1""#),
            (Cell::text("a,=b"), r#""a,'=b""#),
            (Cell::Date("2026-11-30".to_owned()), "2026-11-30"),
            (Cell::Date("=1+1".to_owned()), r#""'=1+1""#),
            (Cell::amount(-5, 2), "-0,05"),
            (Cell::amount(10_u64.pow(15), 0), r#""=""1000000000000000""""#),
        ] {
            let mut writer = TableWriter::new(Format::SemicolonCsv, &[]);
            writer.row(&[cell, Cell::EMPTY]).unwrap();
            assert_eq!(
                String::from_utf8(writer.finish().unwrap()).unwrap(),
                format!("\u{feff}{expected};\r\n")
            );
        }
    }

    fn unzip(file: &[u8], name: &str) -> String {
        let mut archive = zip::ZipArchive::new(io::Cursor::new(file)).unwrap();
        io::read_to_string(archive.by_name(name).unwrap()).unwrap()
    }

    #[test]
    fn xlsx_has_typed_cells_and_no_formulas() {
        let text = |text: &str| format!("<is><t>{text}</t></is>");
        let value = |value: &str| format!("<v>{value}</v>");
        for (cell, expected, format) in [
            (Cell::text("<1>"), text("&lt;1&gt;"), None),
            (Cell::text("007"), text("007"), None),
            (Cell::text("=1+1"), text("=1+1"), None),
            (Cell::text("\u{1}_x0041_"), text("_x0001__x005F_x0041_"), None),
            (Cell::Number("=1+1".to_owned()), text("=1+1"), None),
            (Cell::amount(10_u64.pow(15), 0), text("1000000000000000"), None),
            (
                Cell::amount(10_u64.pow(15) - 1, 2),
                value("9999999999999.99"),
                None,
            ),
            (Cell::amount(-12_500, 3), value("-12.5"), Some("#,##0.000")),
            (
                Cell::Date("2026-11-30".to_owned()),
                value("46356"),
                Some(r"yyyy\-mm\-dd"),
            ),
            (
                Cell::Date("2026-11-30 18:00".to_owned()),
                value("46356.75"),
                Some(r"yyyy\-mm\-dd hh:mm"),
            ),
        ] {
            let mut writer = TableWriter::new(Format::Xlsx, &[20]);
            writer.bold_row(&[cell]).unwrap();
            let file = writer.finish().unwrap();
            let sheet = unzip(&file, SHEET);
            assert!(sheet.contains(&expected) && !sheet.contains("<f>"), "{sheet}");
            let styles = unzip(&file, "xl/styles.xml");
            assert!(styles.contains("<b/>"), "{styles}");
            assert!(
                format.is_none_or(|it| styles.contains(&format!("\"{it}\""))),
                "{styles}"
            );
        }
    }

    #[test]
    fn xlsx_streams_its_rows() {
        const ROWS: u64 = 20_000;
        let mut writer = TableWriter::new(Format::Xlsx, &[]);
        for row in 0..ROWS {
            // These ids compress badly.
            writer
                .row(&[Cell::text(row.wrapping_mul(0x9e37_79b9_7f4a_7c15))])
                .unwrap();
        }
        let (streamed, rest) = (writer.take(), writer.finish().unwrap());
        assert!(streamed.len() > rest.len());
        let sheet = unzip(&[streamed, rest].concat(), SHEET);
        assert_eq!(sheet.matches("<row ").count() as u64, ROWS);
    }

    #[test]
    fn xlsx_refuses_what_a_worksheet_cannot_hold() {
        let mut writer = TableWriter::new(Format::Xlsx, &[]);
        assert!(writer.row(&[Cell::text("x".repeat(1 << 15))]).is_err());

        let mut writer = TableWriter::new(Format::Xlsx, &[]);
        for _ in 1..1_u32 << 20 {
            writer.row(&[]).unwrap();
        }
        assert!(writer.row(&[Cell::text("last")]).is_ok());
        assert!(writer.row(&[Cell::text("beyond")]).is_err());
    }
}
