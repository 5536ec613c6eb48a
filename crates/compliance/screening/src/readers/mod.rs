//! Detects the format of a list and reads it. A reader returns every entry of the file or an error.

mod builder;
mod custom;
mod date;
mod eu;
mod ignored;
mod ofac;
mod packed_names;
mod uk;
mod un;
mod unread;
mod us_names;

pub(crate) use date::month_number;

use crate::error::{ListError, quoted};
use crate::input::read_text;
use crate::input::table::{Row, Table};
use crate::input::xml::Document;
use crate::list::List;

/// Reads one list, and detects its format from the content. Every file may be compressed with gzip.
///
/// OFAC's CSV edition consists of up to four files, which may be given in any order. Every other list is one file.
///
/// # Errors
/// Fails if a file is empty, truncated, damaged, too large or in an unknown format, or if the files do not belong
/// together.
pub fn read_list(files: &[&[u8]]) -> Result<List, ListError> {
    read_list_with_warnings(files, None).map(|(list, _)| list)
}

/// Like [`read_list`], for files in any encoding, and also names the unknown fields and the values that were not read.
///
/// # Errors
/// The same as [`read_list`].
pub fn read_list_with_warnings(
    files: &[&[u8]],
    encoding: Option<text_input::NamedEncoding>,
) -> Result<(List, Vec<String>), ListError> {
    let mut warnings = Vec::new();
    if files.is_empty() {
        return Err(ListError::Empty("no file was given".into()));
    }
    let mut ofac_files = ofac::CsvFiles::default();
    for (position, bytes) in files.iter().enumerate() {
        let locate = |error: ListError| match files.len() {
            1 => error,
            count => error.at(format_args!("file {} of {count}", position + 1)),
        };
        let mut text = read_text(bytes, encoding).map_err(locate)?;
        if !is_xml(&text) && ofac_files.add(&mut text).map_err(locate)? {
            continue;
        }
        let list = read_single_file(&text, &mut warnings).map_err(locate)?;
        if files.len() == 1 {
            warnings.extend(encoding.and_then(|_| spelling_check(&list)));
            return Ok((list, warnings));
        }
        return Err(locate(ListError::FileSet(format!(
            "this file is a whole list ({}); give it alone, because only OFAC's CSV files belong together",
            list.source
        ))));
    }
    Ok((ofac_files.finish()?, warnings))
}

fn spelling_check(list: &List) -> Option<String> {
    let mut sample = text_input::SpellingSample::default();
    for name in list.entries.iter().flat_map(|entry| &entry.names) {
        sample.add(&name.text);
    }
    sample.warning()
}

fn is_xml(text: &str) -> bool {
    text.trim_start().starts_with('<')
}

fn read_single_file(text: &str, warnings: &mut Vec<String>) -> Result<List, ListError> {
    if is_xml(text) {
        let mut document = Document::open(text)?;
        let list = read_xml(&mut document)?;
        let mut fields = document.unread_fields();
        fields.retain(|(parent, name)| !ignored::has_field(list.source, parent, name));
        let paths = fields
            .iter()
            .map(|(parent, name)| format!("{:?}", format!("{parent}/{name}")));
        warnings.extend(unread::warning("fields", paths));
        return Ok(list);
    }
    // A publisher's header wins over a row that merely has a cell `name`.
    let table = Table::find(text, |row: &Row| match uk::is_header(row) || eu::is_header(row) {
        true => usize::MAX,
        false => custom::header_score(row),
    })?;
    if uk::is_header(&table.header) {
        return uk::read_csv(&table, text.ends_with('\n'), warnings);
    }
    if eu::is_header(&table.header) {
        return eu::read_csv(&table, warnings);
    }
    if custom::is_header(&table.header) {
        return custom::read_csv(&table, warnings);
    }
    Err(ListError::UnknownFormat(format!(
        "the file starts with {}, and is not an OFAC, UN, EU or UK list; your own list needs a CSV header with the \
         column `name`",
        quoted(text.trim_start())
    )))
}

fn read_xml(document: &mut Document<'_>) -> Result<List, ListError> {
    let advice = match document.root.name.as_str() {
        "sdnList" => return ofac::read_xml(document),
        "CONSOLIDATED_LIST" => return un::read_xml(document),
        "export" => return eu::read_xml(document),
        "Designations" => return uk::read_xml(document),
        "Sanctions" | "sanctionsData" => "for OFAC, use sdn.xml instead of the advanced or enhanced edition",
        "ArrayOfFinancialSanctionsTarget" => "OFSI's list is closed, so use the UK Sanctions List",
        "html" | "HTML" => "the download returned a web page",
        _ => "use an OFAC, UN, EU or UK list",
    };
    let root = quoted(&document.root.name);
    Err(ListError::UnknownFormat(format!(
        "XML with the root element {root} is not supported; {advice}"
    )))
}
