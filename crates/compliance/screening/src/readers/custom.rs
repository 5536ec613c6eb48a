//! The operator's own lists and the US Consolidated Screening List (CSL): CSV with one party in each row.
//!
//! A column that has values is either read or named in a warning.

use super::builder::{EntryBuilder, ListBuilder, NameType, parse_kind};
use super::unread::UnreadColumns;
use super::us_names;
use crate::error::{ListError, quoted};
use crate::input::table::{Row, RowErrors, Table};
use crate::list::{EntryKind, List, Source};
use crate::{identifier, normalize};
use std::collections::BTreeSet;
use text_input::csv::PROBED_ROWS;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Column {
    Name,
    Given,
    Middle,
    Family,
    Reference,
    Kind,
    Aliases,
    Identifiers,
    Documents,
    Born,
    Countries,
    Programs,
    Remarks,
}

const NAME: &[&str] = &["name", "fullname"];
const FAMILY: &[&str] = &["surname", "lastname", "familyname"];
/// Normalized headings, which may be followed by a number.
#[rustfmt::skip]
const HEADINGS: &[(Column, &[&str])] = &[
    (Column::Given, &["firstname", "firstnames", "givenname", "givennames", "forename", "forenames"]),
    (Column::Middle, &["middlename", "middlenames", "patronymic"]),
    (Column::Family, FAMILY),
    (Column::Aliases, &["alias", "aliases", "aka", "alsoknownas", "altname", "altnames", "alternatenames", "alternativenames", "othernames", "fullname"]),
    (Column::Identifiers, &["bic", "bics", "swift", "swiftbic", "swiftcode", "iban", "ibans", "account", "accounts", "accountno", "accountnumber", "accountnumbers"]),
    (Column::Born, &["dob", "born", "birthdate", "dateofbirth", "datesofbirth"]),
    (Column::Countries, &["country", "countries", "nationality", "nationalities", "citizenship", "citizenships", "vesselflag"]),
    (Column::Programs, &["program", "programs"]),
];
/// What people write into a cell that has no value.
const PLACEHOLDERS: [&str; 6] = ["", "-", "n/a", "none", "null", "unknown"];

pub(super) fn is_header(row: &Row) -> bool {
    row.column(NAME).or(row.column(FAMILY)).is_some()
}

/// The number of known columns, so that a title such as `Name;Fraud team` loses to the real header.
pub(super) fn header_score(row: &Row) -> usize {
    match is_header(row) {
        true => Layout::new(row).positions.iter().map(Vec::len).sum(),
        false => 0,
    }
}

/// Refuses a file whose names would come from another column if a later row were its header.
fn require_clear_header(table: &Table<'_>) -> Result<(), ListError> {
    let (header, score) = (&table.header, header_score(&table.header));
    let mut rows = table.rows().take(PROBED_ROWS).map_while(Result::ok);
    let rival = rows.find(|row| header_score(row) >= score && row.column(NAME) != header.column(NAME));
    rival.filter(|_| header.width() > 1).map_or(Ok(()), |row| {
        Err(row.damaged(&format!(
            "this row and line {} could both be the header; remove the title rows, or add a column such as `reference`",
            header.line
        )))
    })
}

struct Layout {
    /// The positions of the columns of each meaning, in ascending order.
    positions: [Vec<usize>; Column::Remarks as usize + 1],
    source: Source,
}

impl Layout {
    fn new(header: &Row) -> Self {
        let meaning = |cell| {
            let heading = normalize(cell);
            let stem = heading.trim_end_matches(|it: char| it.is_ascii_digit());
            let known = HEADINGS.iter().find(|(_, headings)| headings.contains(&stem));
            known.map(|(column, _)| *column)
        };
        let mut columns: Vec<Option<Column>> = header.cells().map(meaning).collect();
        let mut assign = |headings: &[&str], column| {
            if let Some(position) = header.column(headings) {
                columns[position] = Some(column);
            }
        };
        assign(NAME, Column::Name);
        let is_csl = ["source", "entitynumber", "altnames"]
            .iter()
            .all(|it| header.column(&[it]).is_some());
        let source = if is_csl {
            assign(&["entitynumber"], Column::Reference);
            assign(&["type"], Column::Kind);
            assign(&["source"], Column::Programs);
            assign(&["ids"], Column::Documents);
            assign(&["remarks"], Column::Remarks);
            Source::UsCsl
        } else {
            assign(&["reference"], Column::Reference);
            assign(&["kind"], Column::Kind);
            Source::Custom
        };
        let mut layout = Self {
            positions: Default::default(),
            source,
        };
        for (position, column) in columns.into_iter().enumerate() {
            if let Some(column) = column {
                layout.positions[column as usize].push(position);
            }
        }
        layout
    }

    fn cells<'a>(&'a self, row: &'a Row, column: Column) -> impl Iterator<Item = &'a str> {
        self.positions[column as usize]
            .iter()
            .take_while(|at| **at < row.width())
            .map(|at| row.cell(*at))
            .filter(|cell| !cell.is_empty())
    }

    fn values<'a>(&'a self, row: &'a Row, column: Column) -> impl Iterator<Item = &'a str> {
        let values = self
            .cells(row, column)
            .flat_map(|cell| cell.split([';', '|', '\n']))
            .map(str::trim);
        values.filter(|value| !PLACEHOLDERS.iter().any(|it| it.eq_ignore_ascii_case(value)))
    }

    fn identifiers<'a>(&'a self, row: &'a Row) -> impl Iterator<Item = &'a str> {
        // The comma of a number such as 4,07E+19 separates nothing.
        self.values(row, Column::Identifiers)
            .flat_map(|value| value.split_terminator(if value.contains("E+") { ';' } else { ',' }))
    }

    /// The row's names. The column `name` may hold the whole name, or the half that the other columns lack.
    fn names(&self, row: &Row, name: &str) -> [String; 2] {
        let [given, middle, family] = [Column::Given, Column::Middle, Column::Family]
            .map(|part| self.values(row, part).collect::<Vec<_>>().join(" "));
        if !given.is_empty() && !family.is_empty() && !name.is_empty() {
            return [name.to_owned(), format!("{given} {middle} {family}")];
        }
        let words: BTreeSet<String> = name.split([' ', ',']).map(normalize).collect();
        let [given, middle, family] = [&given, &middle, &family].map(|part| {
            let is_in_name = words.len() > 1 && part.split(' ').all(|word| words.contains(&normalize(word)));
            if is_in_name { "" } else { part.as_str() }
        });
        [
            format!("{given} {name} {middle} {family}").trim().to_owned(),
            String::new(),
        ]
    }

    fn add_row(&self, list: &mut ListBuilder, row: &Row, name: &str) -> Result<(), ListError> {
        let [name, from_parts] = self.names(row, name);
        let identifier = self
            .values(row, Column::Identifiers)
            .next()
            .filter(|_| name.is_empty());
        let normalized = normalize(identifier.unwrap_or(&name));
        if normalized.is_empty() && name.is_empty() {
            return Err(ListError::Damaged(
                "the name is empty; fill it in, or remove the row".into(),
            ));
        }
        if normalized.is_empty() || self.source.is_own() && name.contains("??") {
            return Err(ListError::Damaged(format!(
                "the name {} has lost its letters; correct it, and save the file as UTF-8",
                quoted(&name)
            )));
        }
        // A line number would change with every edit of the file, and cleared hits depend on the reference.
        let reference = self.cells(row, Column::Reference).next().unwrap_or(&normalized);
        let kind = self
            .cells(row, Column::Kind)
            .next()
            .map_or(Ok(EntryKind::Individual), parse_kind)?;
        let entry = list.entry(reference, kind)?;
        let family = self.values(row, Column::Family).collect::<Vec<_>>().join(" ");
        for (text, name_type) in [(&name, NameType::Primary), (&from_parts, NameType::Alias)] {
            let marked = family_first(text, &family).filter(|_| kind == EntryKind::Individual);
            entry.name(marked.as_ref().unwrap_or(text), name_type)?;
        }
        if self.source == Source::UsCsl {
            let is_nickname = self.nickname_test(row);
            for text in [name.as_str()]
                .into_iter()
                .chain(self.values(row, Column::Aliases).filter(|it| !is_nickname(it)))
            {
                us_names::add_aliases(entry, text)?;
            }
        }
        self.add_values(entry, row)
    }

    /// The US list does not mark weak aliases, as most of a person's one-word aliases are in OFAC's own files.
    fn nickname_test(&self, row: &Row) -> impl Fn(&str) -> bool {
        let applies = self.source == Source::UsCsl
            && self
                .cells(row, Column::Kind)
                .any(|it| it.eq_ignore_ascii_case("individual"));
        move |alias| applies && alias.bytes().all(|it| it.is_ascii_alphabetic())
    }

    fn add_values(&self, entry: &mut EntryBuilder, row: &Row) -> Result<(), ListError> {
        let is_nickname = self.nickname_test(row);
        let values = |column| self.values(row, column);
        self.cells(row, Column::Remarks)
            .try_for_each(|it| entry.remark(it))?;
        values(Column::Aliases).try_for_each(|it| entry.name(it, NameType::alias(is_nickname(it))))?;
        values(Column::Programs).try_for_each(|it| entry.program(it))?;
        values(Column::Born).try_for_each(|it| entry.born(it))?;
        values(Column::Countries).try_for_each(|it| entry.country(it))?;
        self.identifiers(row).try_for_each(|it| entry.identifier(it))?;
        // A document's type, number and country are separated by commas, in an order that has varied.
        for document in values(Column::Documents) {
            if let Some(label) = document.split(',').find(|part| identifier::is_label(part)) {
                document
                    .split(',')
                    .filter(|part| *part != label)
                    .try_for_each(|part| entry.document_number(part))?;
            }
        }
        Ok(())
    }
}

/// Rewrites a name that ends in `family` as "Family, Given", which tells the matcher a second given name from a surname.
fn family_first(name: &str, family: &str) -> Option<String> {
    let words: Vec<&str> = name.split_whitespace().collect();
    if family.is_empty() || words.len() < 3 || name.contains([',', '(', '/']) {
        return None;
    }
    let start = words.len().checked_sub(family.split_whitespace().count())?;
    let (given, last) = (words[..start].join(" "), words[start..].join(" "));
    (start > 0 && normalize(&last) == normalize(family)).then(|| format!("{last}, {given}"))
}

pub(super) fn read_csv(table: &Table<'_>, warnings: &mut Vec<String>) -> Result<List, ListError> {
    require_clear_header(table)?;
    let (header, layout) = (&table.header, Layout::new(&table.header));
    let name_column = header.column(NAME);
    let (mut list, mut ambiguous_line) = (ListBuilder::new(table.text.len()), None);
    let mut unread = UnreadColumns::all_except(header, layout.positions.concat());
    let (mut invalid_count, mut invalid_line) = (0, None);
    for row in table.rows() {
        let row = row?;
        if row.used_width() > header.width() && name_column.is_none() {
            row.require_width(header.width())?;
        }
        let name = name_column
            .map(|column| match layout.source {
                // The publisher's names have line breaks. In a list that a person wrote, one reveals a stray quotation mark.
                Source::UsCsl
                    if row.cell(column).contains('\n')
                        && row.cell(column).matches(',').count() < header.width() / 2 =>
                {
                    row.require_width(header.width())
                        .map(|()| row.cell(column).split_whitespace().collect::<Vec<_>>().join(" "))
                }
                _ => table.name_in(&row, column),
            })
            .transpose()?;
        layout
            .add_row(&mut list, &row, &name.unwrap_or_default())
            .map_err(|error| row.locate(error))?;
        unread.note(&row);
        for _ in layout
            .identifiers(&row)
            .filter(|it| identifier::parse(it).is_none())
        {
            invalid_count += 1;
            invalid_line.get_or_insert(row.line);
        }
        if layout.source.is_own()
            && layout
                .values(&row, Column::Aliases)
                .any(|alias| alias.contains(','))
        {
            ambiguous_line.get_or_insert(row.line);
        }
    }
    warnings.extend(unread.warning(header));
    warnings.extend(ambiguous_line.map(|line| {
        format!("line {line}: an alias with a comma is read as one name; separate several aliases with `;`")
    }));
    warnings.extend(invalid_line.map(|line| {
        format!(
            "line {line}: a value that is not a BIC or an account number is ignored ({invalid_count} in all)"
        )
    }));
    list.finish(layout.source, None)
}
