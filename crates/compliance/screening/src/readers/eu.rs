//! The EU's financial sanctions file (FSF), as XML or CSV. It marks no name as primary, so the first one is.

use super::builder::{EntryBuilder, ListBuilder, NameType, parse_kind};
use super::date::{DateOrder, parse_date};
use super::unread::UnreadColumns;
use crate::error::ListError;
use crate::input::table::{Row, RowErrors, Table};
use crate::input::xml::{Document, Element};
use crate::list::{List, Source};

pub(super) fn read_xml(document: &mut Document<'_>) -> Result<List, ListError> {
    let mut list = ListBuilder::new(document.text.len());
    let root = document.read(&["sanctionEntity"], |record| {
        let subject = record.children("subjectType").next();
        let kind = parse_kind(subject.map_or("", |subject| subject.attribute("code")))?;
        let entry = list.entry(
            or_else(
                record.attribute("euReferenceNumber"),
                record.attribute("logicalId"),
            ),
            kind,
        )?;
        for alias in record.children("nameAlias") {
            let parts = ["firstName", "middleName", "lastName"]
                .map(|part| alias.attribute(part))
                .join(" ");
            let is_weak = alias.attribute("strong") == "false";
            let name_type = if is_weak {
                NameType::WeakAlias
            } else {
                NameType::Primary
            };
            entry.name(or_else(alias.attribute("wholeName"), &parts), name_type)?;
        }
        add_details(entry, record)?;
        record
            .children("regulation")
            .try_for_each(|regulation| entry.program(regulation.attribute("programme")))
    })?;
    list.finish(
        Source::Eu,
        parse_date(root.attribute("generationDate"), DateOrder::DayFirst),
    )
}

fn add_details(entry: &mut EntryBuilder, record: &Element) -> Result<(), ListError> {
    for birth in record.children("birthdate") {
        add_birth(
            entry,
            ["birthdate", "year", "yearRangeFrom", "yearRangeTo", "circa"].map(|it| birth.attribute(it)),
            birth.text_of("remark"),
        )?;
    }
    for place in ["citizenship", "birthdate", "address"]
        .into_iter()
        .flat_map(|name| record.children(name))
    {
        entry.country(place.attribute("countryDescription"))?;
    }
    for document in record.children("identification") {
        let [code, description] =
            ["identificationTypeCode", "identificationTypeDescription"].map(|it| document.attribute(it));
        let numbers = ["number", "latinNumber"].map(|it| document.attribute(it));
        add_document(entry, [code, description, document.text_of("remark")], numbers)?;
    }
    for contact in record.grandchildren("address", "contactInfo") {
        entry.remark(contact.attribute("value"))?;
    }
    let nested = ["nameAlias", "address", "identification", "citizenship"]
        .into_iter()
        .flat_map(|parent| record.grandchildren(parent, "remark"));
    record
        .children("remark")
        .chain(nested)
        .try_for_each(|it| entry.remark(it.text()))
}

fn add_birth(
    entry: &mut EntryBuilder,
    [date, year, from, to, circa]: [&str; 5],
    remark: &str,
) -> Result<(), ListError> {
    let is_estimate = ["true", "yes", "1"]
        .iter()
        .any(|it| it.eq_ignore_ascii_case(circa));
    entry.birth(or_else(date, year), [from, to], is_estimate)?;
    entry.remark(&format!("born {remark}"))
}

/// A BIC may have the type `other`, with its label in the document's remark.
fn add_document(entry: &mut EntryBuilder, labels: [&str; 3], numbers: [&str; 2]) -> Result<(), ListError> {
    for number in numbers {
        entry.document(&labels.join(" "), number)?;
        entry.registration(number)?;
    }
    Ok(())
}

pub(super) fn is_header(row: &Row) -> bool {
    row.column(&["entitylogicalid"]).is_some() && row.column(&["namealiaswholename"]).is_some()
}

/// Reads version 1.1 of the CSV edition, which has one row for each name, address or document of an entry.
pub(super) fn read_csv(table: &Table<'_>, warnings: &mut Vec<String>) -> Result<List, ListError> {
    let mut read = Vec::new();
    let mut column = |name| table.header.column(&[name]).inspect(|at| read.push(*at));
    let [date, id, reference, kind, program, whole_name] = [
        "filegenerationdate",
        "entitylogicalid",
        "entityeureferencenumber",
        "entitysubjecttype",
        "entityregulationprogramme",
        "namealiaswholename",
    ]
    .map(&mut column);
    let name_parts = ["namealiasfirstname", "namealiasmiddlename", "namealiaslastname"].map(&mut column);
    let birth = [
        "birthdatebirthdate",
        "birthdateyear",
        "birthdateyearrangefrom",
        "birthdateyearrangeto",
        "birthdatecirca",
    ]
    .map(&mut column);
    let birth_remark = column("birthdateremark");
    let labels = [
        "identificationtypecode",
        "identificationtypedescription",
        "identificationremark",
    ]
    .map(&mut column);
    let numbers = ["identificationnumber", "identificationlatinnumber"].map(&mut column);
    let countries = [
        "citizenshipcountrydescription",
        "birthdatecountrydescription",
        "addresscountrydescription",
    ]
    .map(&mut column);
    let remarks = [
        "entityremark",
        "namealiasremark",
        "addressremark",
        "addresscontactinfo",
        "citizenshipremark",
        "identificationremark",
    ]
    .map(&mut column);
    let mut list = ListBuilder::new(table.text.len());
    let mut unread = UnreadColumns::all_except(&table.header, read);
    let mut published = None;
    let width = table.header.used_width();
    for row in table.rows() {
        let row = row?;
        unread.note(&row);
        row.require_width(width)?;
        published = published.or_else(|| parse_date(row.cell(date), DateOrder::DayFirst));
        let mut add = || {
            let entry = list.entry(
                or_else(row.cell(reference), row.cell(id)),
                parse_kind(row.cell(kind))?,
            )?;
            let parts = name_parts.map(|part| row.cell(part)).join(" ");
            entry.name(or_else(row.cell(whole_name), &parts), NameType::Primary)?;
            add_birth(entry, birth.map(|it| row.cell(it)), row.cell(birth_remark))?;
            add_document(
                entry,
                labels.map(|it| row.cell(it)),
                numbers.map(|it| row.cell(it)),
            )?;
            countries.iter().try_for_each(|it| entry.country(row.cell(*it)))?;
            remarks.iter().try_for_each(|it| entry.remark(row.cell(*it)))?;
            entry.program(row.cell(program))
        };
        add().map_err(|error| row.locate(error))?;
    }
    warnings.extend(unread.warning(&table.header));
    list.finish(Source::Eu, published)
}

fn or_else<'a>(preferred: &'a str, fallback: &'a str) -> &'a str {
    if preferred.is_empty() { fallback } else { preferred }
}
