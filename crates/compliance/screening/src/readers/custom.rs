//! The operator's own list: CSV with the column `name`, and optionally `reference` and `kind`.

use super::builder::{ListBuilder, NameType, parse_kind};
use crate::error::{ListError, quoted};
use crate::input::table::{Row, Table};
use crate::list::{EntryKind, List, Source};
use crate::normalize;

const NAME: &[&str] = &["name", "fullname"];

pub(super) fn is_header(row: &Row) -> bool {
    row.column(NAME).is_some()
}

pub(super) fn read_csv(table: &Table<'_>) -> Result<List, ListError> {
    let name_column = table.header.column(NAME).unwrap_or_default();
    let reference_column = table.header.column(&["reference"]);
    let kind_column = table.header.column(&["kind"]);
    let mut list = ListBuilder::default();
    for row in table.rows() {
        let row = row?;
        let name = table.name_in(&row, name_column)?;
        let normalized = normalize(&name);
        if normalized.is_empty() || name.contains("??") {
            return Err(row.damaged(&format!(
                "the name {} is empty or has lost its letters; correct it, and save the file as UTF-8",
                quoted(&name)
            )));
        }
        // A line number would change with every edit of the file, and cleared hits depend on the reference.
        let reference = Some(row.cell(reference_column))
            .filter(|cell| !cell.is_empty())
            .unwrap_or(&normalized);
        let kind = match row.cell(kind_column) {
            "" => Ok(EntryKind::Individual),
            word => parse_kind(word),
        };
        kind.and_then(|kind| list.entry(reference, kind)?.name(&name, NameType::Primary))
            .map_err(|error| row.locate(error))?;
    }
    list.finish(Source::Custom, None)
}
