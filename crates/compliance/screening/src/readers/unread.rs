//! Reports the columns and XML fields that have values, but are neither read nor declared in `ignored`.

use crate::error::quoted;
use crate::input::table::Row;

/// More than any publisher's format has.
const REPORTED_MAX: usize = 200;

/// The warning about these columns or fields, if there are any.
pub(super) fn warning(what: &str, names: impl ExactSizeIterator<Item = String>) -> Option<String> {
    let count = names.len();
    let names = names.take(REPORTED_MAX).collect::<Vec<_>>().join(", ");
    (count > 0).then(|| format!("the import ignores {count} of the {what}: {names}"))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Usage {
    /// It is read, or deliberately ignored.
    Known,
    Empty,
    Unknown,
}

/// Covers only the header's columns. In a table of one column, further cells are parts of the name.
pub(super) struct UnreadColumns(Vec<Usage>);

impl UnreadColumns {
    pub fn all_except(header: &Row, read: impl IntoIterator<Item = usize>) -> Self {
        let mut columns = vec![Usage::Empty; header.width()];
        for at in read.into_iter().chain(super::ignored::columns(header)) {
            columns[at] = Usage::Known;
        }
        Self(columns)
    }

    pub fn note(&mut self, row: &Row) {
        for (usage, cell) in self.0.iter_mut().zip(row.cells()) {
            if *usage == Usage::Empty && !cell.is_empty() {
                *usage = Usage::Unknown;
            }
        }
    }

    pub fn warning(&self, header: &Row) -> Option<String> {
        let headings: Vec<String> = (0..self.0.len())
            .filter(|&at| self.0[at] == Usage::Unknown)
            .map(|at| match header.cell(at) {
                "" => format!("column {}", at + 1),
                heading => quoted(heading),
            })
            .collect();
        warning("columns", headings.into_iter())
    }
}
