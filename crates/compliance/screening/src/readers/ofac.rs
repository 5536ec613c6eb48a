//! OFAC's SDN and consolidated lists, as `sdnList` XML or as CSV files without headers.

use super::builder::{ListBuilder, NameType, parse_kind};
use super::date::{DateOrder, parse_date};
use crate::error::{ListError, quoted};
use crate::input::table::{Row, RowErrors, rows};
use crate::input::xml::{Document, Element};
use crate::list::{EntryKind, List, Source};
use std::collections::{BTreeMap, HashMap};
use text_input::csv::Layout;

/// The value of an empty cell.
const NULL: &str = "-0-";
/// The last row of a CSV file, and the only evidence that the file is complete.
const END_MARKER: &str = "\u{1a}";
/// The prefixes of the programs that make up most of the consolidated list.
const NON_SDN_PROGRAMS: &[&str] = &[
    "NS-",
    "FSE-",
    "CMIC",
    "CCMC",
    "CAPTA",
    "561",
    "SSIDES",
    "UKRAINE-EO13662",
];

pub(super) fn read_xml(document: &mut Document<'_>) -> Result<List, ListError> {
    let full_name = |name: &Element| format!("{} {}", name.text_of("firstName"), name.text_of("lastName"));
    let mut list = ListBuilder::new(document.text.len());
    let mut count = 0;
    let root = document.read(&["sdnEntry"], |record| {
        count += 1;
        let entry = list.entry(record.text_of("uid"), parse_kind(record.text_of("sdnType"))?)?;
        entry.name(&full_name(record), NameType::Primary)?;
        for alias in record.grandchildren("akaList", "aka") {
            entry.name(
                &full_name(alias),
                NameType::alias(alias.text_of("category") == "weak"),
            )?;
        }
        for id in record.grandchildren("idList", "id") {
            entry.document(id.text_of("idType"), id.text_of("idNumber"))?;
        }
        for birth in record.grandchildren("dateOfBirthList", "dateOfBirthItem") {
            entry.born(birth.text_of("dateOfBirth"))?;
        }
        for (parent, name) in [
            ("nationalityList", "nationality"),
            ("citizenshipList", "citizenship"),
            ("addressList", "address"),
        ] {
            record
                .grandchildren(parent, name)
                .try_for_each(|it| entry.country(it.text_of("country")))?;
        }
        entry.remark(record.text_of("remarks"))?;
        record
            .grandchildren("programList", "program")
            .try_for_each(|program| entry.program(program.text()))
    })?;
    // The schema misspells this element.
    let information = root.children("publshInformation").next();
    let field = |name| information.map_or("", |information| information.text_of(name));
    let stated = field("Record_Count");
    if !stated.is_empty() && stated.parse() != Ok(count) {
        return Err(ListError::Damaged(format!(
            "the file states {} records, but contains {count}; download it again",
            quoted(stated)
        )));
    }
    finish(list, parse_date(field("Publish_Date"), DateOrder::MonthFirst))
}

/// Both lists have the same format and do not name themselves, so their programs tell them apart.
fn finish(list: ListBuilder, published: Option<String>) -> Result<List, ListError> {
    let mut list = list.finish(Source::Ofac, published)?;
    let is_non_sdn = |program: &String| NON_SDN_PROGRAMS.iter().any(|prefix| program.starts_with(prefix));
    let non_sdn = list
        .entries
        .iter()
        .filter(|entry| entry.programs.iter().any(is_non_sdn))
        .count();
    if non_sdn * 2 > list.entries.len() {
        list.source = Source::OfacConsolidated;
    }
    Ok(list)
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    /// The title and the six columns about ships are ignored.
    Entries,
    /// The row's number and the type of alias are ignored.
    Aliases,
    /// The row's number, the street and the city are ignored.
    Addresses,
    Comments,
}

impl Part {
    const ALL: [Self; 4] = [Self::Entries, Self::Aliases, Self::Addresses, Self::Comments];

    fn width(self) -> usize {
        match self {
            Self::Entries => 12,
            Self::Aliases => 5,
            Self::Addresses => 6,
            Self::Comments => 2,
        }
    }

    fn file_name(self) -> &'static str {
        match self {
            Self::Entries => "sdn.csv",
            Self::Aliases => "alt.csv",
            Self::Addresses => "add.csv",
            Self::Comments => "sdn_comments.csv",
        }
    }

    fn starts_with(self, row: &Row) -> bool {
        let is_number = |column| row.cell(column).parse::<u64>().is_ok();
        let has_number = is_number(1) || matches!(self, Self::Entries | Self::Comments);
        row.width() == self.width() && is_number(0) && has_number
    }
}

struct CsvFile {
    text: String,
    delimiter: u8,
}

/// The CSV files of one edition.
#[derive(Default)]
pub(super) struct CsvFiles(BTreeMap<Part, CsvFile>);

impl CsvFiles {
    /// Takes a file's text, or returns `false` if it is not one of OFAC's CSV files.
    pub fn add(&mut self, text: &mut String) -> Result<bool, ListError> {
        let part_of = |row: &Row| Part::ALL.into_iter().find(|part| part.starts_with(row));
        let delimiter = Layout::detect(text, |row| usize::from(part_of(row).is_some()))?.delimiter;
        let first_row = rows(text, delimiter).next().and_then(Result::ok);
        let Some(part) = first_row.as_ref().and_then(part_of) else {
            return Ok(false);
        };
        let file =
            check_file(std::mem::take(text), delimiter, part).map_err(|error| error.at(part.file_name()))?;
        match self.0.insert(part, file) {
            None => Ok(true),
            Some(_) => Err(ListError::FileSet(format!(
                "two files have the layout of OFAC's {}",
                part.file_name()
            ))),
        }
    }

    fn visit_rows(
        &self,
        part: Part,
        mut visit: impl FnMut(&Row) -> Result<(), ListError>,
    ) -> Result<(), ListError> {
        for row in self
            .0
            .get(&part)
            .into_iter()
            .flat_map(|file| rows(&file.text, file.delimiter))
        {
            let row = row?;
            if row.raw_cell(0).trim() != END_MARKER {
                visit(&row).map_err(|error| row.locate(error).at(part.file_name()))?;
            }
        }
        Ok(())
    }

    pub fn finish(self) -> Result<List, ListError> {
        if !self.0.contains_key(&Part::Entries) {
            let given: Vec<_> = self.0.keys().map(|part| part.file_name()).collect();
            return Err(ListError::FileSet(format!(
                "the layout is that of OFAC's {}, which needs sdn.csv or cons_prim.csv too; your own list needs a \
                 header with the column `name`",
                given.join(" and ")
            )));
        }
        let mut list = ListBuilder::new(self.0.values().map(|file| file.text.len()).sum());
        let mut comments = HashMap::new();
        self.visit_rows(Part::Comments, |row| {
            list.count_record(row.cell(0).len() + row.raw_cell(1).len())?;
            comments.insert(row.cell(0).to_owned(), row.raw_cell(1).to_owned());
            Ok(())
        })?;
        self.visit_rows(Part::Entries, |row| {
            add_entry(&mut list, row, &comments.remove(row.cell(0)).unwrap_or_default())
        })?;
        self.visit_rows(Part::Aliases, |row| {
            let Some(entry) = list.existing(row.cell(0)) else {
                return Err(ListError::FileSet(format!(
                    "sdn.csv lacks the entry {}; use the files of one edition",
                    quoted(row.cell(0))
                )));
            };
            entry.remark(value(row, 4))?;
            entry.name(value(row, 3), NameType::Alias)
        })?;
        self.visit_rows(Part::Addresses, |row| {
            list.existing(row.cell(0)).map_or(Ok(()), |entry| {
                entry.remark(value(row, 5))?;
                entry.country(value(row, 4))
            })
        })?;
        finish(list, None)
    }
}

fn check_file(text: String, delimiter: u8, part: Part) -> Result<CsvFile, ListError> {
    let mut has_end_marker = false;
    for row in rows(&text, delimiter) {
        let row = row?;
        if has_end_marker {
            return Err(row.damaged("the file continues after OFAC's end marker"));
        }
        has_end_marker = row.raw_cell(0).trim() == END_MARKER;
        if has_end_marker {
            continue;
        }
        row.require_width(part.width())?;
        if row.cell(0).parse::<u64>().is_err() {
            return Err(row.damaged("the row does not start with an entry number"));
        }
    }
    if !has_end_marker && matches!(part, Part::Entries | Part::Aliases) {
        return Err(ListError::Damaged(
            "the file lacks OFAC's end marker (byte 0x1A), so it is truncated or was edited; download it again, or \
             use the XML edition"
                .into(),
        ));
    }
    Ok(CsvFile { text, delimiter })
}

fn value(row: &Row, column: usize) -> &str {
    Some(row.cell(column))
        .filter(|cell| *cell != NULL)
        .unwrap_or_default()
}

/// `comment` continues the remarks, which OFAC cuts after 1,000 characters.
fn add_entry(list: &mut ListBuilder, row: &Row, comment: &str) -> Result<(), ListError> {
    let kind = match value(row, 2) {
        "" => EntryKind::Entity,
        word => parse_kind(word)?,
    };
    let entry = list.entry(row.cell(0), kind)?;
    entry.name(value(row, 1), NameType::Primary)?;
    for program in value(row, 3).split(['[', ']']) {
        entry.program(program.trim())?;
    }
    // The remarks hold the weak aliases, in the form `a.k.a. 'NAME'; f.k.a. 'NAME'.`
    let remarks = format!("{}{comment}", row.raw_cell(11));
    for remark in remarks.split(';') {
        if let Some((alias, _)) = remark
            .split_once(".k.a. '")
            .and_then(|(_, rest)| rest.rsplit_once('\''))
        {
            entry.name(alias, NameType::WeakAlias)?;
        }
        let fact = remark.trim().trim_start_matches("alt. ").trim_end_matches('.');
        match fact.split_once(' ') {
            Some(("DOB", date)) => entry.born(date)?,
            Some(("nationality" | "citizen", country)) => entry.country(country)?,
            Some(("Digital", rest)) => entry.document(fact, rest.rsplit(' ').next().unwrap_or_default())?,
            _ => entry.remark(fact)?,
        }
    }
    Ok(())
}
