//! A workbook with one streamed worksheet. Strings are inline, so no row stays in memory, and no temporary file is used.

use crate::{Cell, TooLarge};
use rust_xlsxwriter::{Format, XlsxError};
use std::io::{self, Write};
use std::sync::{Arc, Mutex};

const FASTEST_COMPRESSION: u8 = 1;

pub(crate) struct Workbook {
    book: rust_xlsxwriter::Workbook,
    output: Output,
    next_row: u32,
}

/// The bytes that were written and not yet taken. They are shared because the library owns its writer.
#[derive(Clone, Default)]
struct Output(Arc<Mutex<Vec<u8>>>);

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().expect("no holder of the lock panics").write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Writing to memory fails only at the format's limits on rows, columns, a cell's length and the sheet's size.
impl From<XlsxError> for TooLarge {
    fn from(_: XlsxError) -> Self {
        Self
    }
}

impl Workbook {
    pub fn new(column_widths: &[u8]) -> Result<Self, XlsxError> {
        let output = Output::default();
        let mut book = rust_xlsxwriter::Workbook::new();
        book.set_zip_compression_level(FASTEST_COMPRESSION);
        book.save_to_writer_start(output.clone())?;
        let sheet = book.add_worksheet_with_streaming()?;
        for (column, width) in (0..).zip(column_widths) {
            sheet.set_column_width(column, *width)?;
        }
        Ok(Self {
            book,
            output,
            next_row: 0,
        })
    }

    pub fn row(&mut self, cells: &[Cell], is_bold: bool) -> Result<(), TooLarge> {
        let sheet = self.book.worksheet_from_index(0)?;
        for (column, cell) in (0..).zip(cells).filter(|(_, cell)| !cell.as_str().is_empty()) {
            let style = if is_bold {
                Format::new().set_bold()
            } else {
                Format::new()
            };
            match number_with_format(cell) {
                Some((number, format)) => {
                    let style = style.set_num_format(format);
                    sheet.write_number_with_format(self.next_row, column, number, &style)?
                }
                None => sheet.write_string_with_format(self.next_row, column, cell.as_str(), &style)?,
            };
        }
        self.next_row += 1;
        Ok(())
    }

    pub fn take(&mut self) -> Vec<u8> {
        std::mem::take(&mut *self.output.0.lock().expect("no holder of the lock panics"))
    }

    pub fn finish(mut self) -> Result<Vec<u8>, TooLarge> {
        self.book.save_to_writer_finish()?;
        Ok(self.take())
    }
}

/// The value and the number format of an amount or a date. `None` if the cell must be written as text.
fn number_with_format(cell: &Cell) -> Option<(f64, String)> {
    if let Some(places) = cell.decimal_places() {
        return Some((cell.as_str().parse().ok()?, format!("#,##{:.places$}", 0.0)));
    }
    let (days, has_time) = cell.date_serial()?;
    let time = if has_time { " hh:mm" } else { "" };
    Some((days, format!(r"yyyy\-mm\-dd{time}")))
}
