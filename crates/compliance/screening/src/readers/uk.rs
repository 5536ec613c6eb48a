//! The UK Sanctions List as CSV or XML, and both CSV layouts of OFSI's consolidated list.
//!
//! Names 1 to 5 are given names. Name 6 is the family name, or the whole name of an entity.

use super::builder::{EntryBuilder, ListBuilder, NameType, parse_kind};
use super::date::{DateOrder, parse_date};
use super::unread::UnreadColumns;
use crate::error::ListError;
use crate::input::table::{Row, RowErrors, Table};
use crate::input::xml::{Document, Element};
use crate::list::{List, Source};

const REFERENCE: &[&str] = &["uniqueid", "groupid"];
#[rustfmt::skip]
const REMARKS: [&str; 6] = [
    "otherinformation", "passportadditionalinformation", "passportdetails", "nationalidentifieradditionalinformation",
    "nationalidentificationdetails", "nidetails",
];

pub(super) fn is_header(row: &Row) -> bool {
    row.column(&["name6"]).is_some() && row.column(REFERENCE).is_some()
}

/// Reads a table with one row for each combination of an entry's names, addresses and dates of birth.
pub(super) fn read_csv(
    table: &Table<'_>,
    ends_in_line_break: bool,
    warnings: &mut Vec<String>,
) -> Result<List, ListError> {
    let header = &table.header;
    let mut read = Vec::new();
    let mut column = |names: &[&str]| header.column(names).inspect(|at| read.push(*at));
    let name_parts = ["name1", "name2", "name3", "name4", "name5", "name6"].map(|name| column(&[name]));
    let reference = column(REFERENCE);
    let kind = column(&["designationtype", "grouptype", "individualentityship"]);
    let name_type = column(&["nametype", "aliastype"]);
    let strength = column(&["aliasstrength", "aliasquality"]);
    let original_script = column(&["namenonlatinscript"]);
    let regime = column(&["regimename", "regime"]);
    let [born, registration] = ["dob", "businessregistrationnumbers"].map(|name| column(&[name]));
    let remarks = REMARKS.map(|name| column(&[name]));
    let countries = [
        "nationality",
        "nationalityies",
        "countryofbirth",
        "country",
        "addresscountry",
    ]
    .map(|name| column(&[name]));
    if kind.is_none() || name_parts.contains(&None) {
        return Err(
            header.damaged("the header lacks one of Name 1 to Name 6, or Group Type or Designation Type")
        );
    }
    if header.column(&["uniqueid"]).is_none() {
        warnings.push(
            "OFSI's consolidated list closed on 28 January 2026; import the UK Sanctions List instead"
                .to_owned(),
        );
    }
    // A row that is cut inside its last column has the right width, but would have the wrong reference.
    if reference == Some(header.width() - 1) && !ends_in_line_break {
        return Err(ListError::Damaged(
            "the last row has no line break, so the file is probably truncated".into(),
        ));
    }
    let mut list = ListBuilder::new(table.text.len());
    let mut unread = UnreadColumns::all_except(header, read);
    let width = header.used_width();
    for row in table.rows() {
        let row = row?;
        unread.note(&row);
        row.require_width(width)?;
        let mut add = || {
            let entry = list.entry(row.cell(reference), parse_kind(row.cell(kind))?)?;
            let name_type = parse_name_type(row.cell(name_type), row.cell(strength));
            entry.name(&name_parts.map(|part| row.cell(part)).join(" "), name_type)?;
            entry.name(
                row.cell(original_script),
                NameType::alias(name_type == NameType::WeakAlias),
            )?;
            // OFSI writes an unknown day or month as 00.
            entry.born(row.cell(born).trim_start_matches("00/"))?;
            countries
                .iter()
                .try_for_each(|column| entry.country(row.cell(*column)))?;
            remarks.iter().try_for_each(|it| entry.remark(row.cell(*it)))?;
            entry.registration(row.cell(registration))?;
            entry.program(row.cell(regime))
        };
        add().map_err(|error| row.locate(error))?;
    }
    warnings.extend(unread.warning(header));
    let mut title_cells = table.titles.iter().flat_map(Row::cells);
    let published =
        title_cells.find_map(|cell| parse_date(cell.trim_start_matches("Report Date:"), DateOrder::DayFirst));
    list.finish(Source::Uk, published)
}

pub(super) fn read_xml(document: &mut Document<'_>) -> Result<List, ListError> {
    let mut list = ListBuilder::new(document.text.len());
    let root = document.read(&["Designation"], |record| {
        let entry = list.entry(
            record.text_of("UniqueID"),
            parse_kind(record.text_of("IndividualEntityShip"))?,
        )?;
        for name in record.grandchildren("Names", "Name") {
            let parts = ["Name1", "Name2", "Name3", "Name4", "Name5", "Name6"].map(|part| name.text_of(part));
            entry.name(
                &parts.join(" "),
                parse_name_type(name.text_of("NameType"), name.text_of("AliasStrength")),
            )?;
        }
        for name in record.grandchildren("NonLatinNames", "NonLatinName") {
            entry.name(name.text_of("NameNonLatinScript"), NameType::Alias)?;
        }
        add_details(entry, record)?;
        entry.program(record.text_of("RegimeName"))
    })?;
    list.finish(
        Source::Uk,
        parse_date(root.text_of("DateGenerated"), DateOrder::DayFirst),
    )
}

fn add_details(entry: &mut EntryBuilder, record: &Element) -> Result<(), ListError> {
    for person in record.grandchildren("IndividualDetails", "Individual") {
        person
            .grandchildren("DOBs", "DOB")
            .try_for_each(|it| entry.born(it.text()))?;
        person
            .grandchildren("Nationalities", "Nationality")
            .try_for_each(|it| entry.country(it.text()))?;
        for place in person.grandchildren("BirthDetails", "Location") {
            entry.country(place.text_of("CountryOfBirth"))?;
        }
        for passport in person.grandchildren("PassportDetails", "Passport") {
            entry.remark(passport.text_of("PassportAdditionalInformation"))?;
        }
        for document in person.grandchildren("NationalIdentifierDetails", "NationalIdentifier") {
            entry.remark(document.text_of("NationalIdentifierAdditionalInformation"))?;
        }
    }
    for entity in record.grandchildren("EntityDetails", "Entity") {
        entity
            .grandchildren("BusinessRegistrationNumbers", "BusinessRegistrationNumber")
            .try_for_each(|it| entry.registration(it.text()))?;
    }
    for wallet in record.grandchildren("CryptoWalletAddresses", "CryptoWalletAddress") {
        entry.identifier(wallet.text().rsplit([' ', ':']).next().unwrap_or_default())?;
    }
    for address in record.grandchildren("Addresses", "Address") {
        entry.country(address.text_of("AddressCountry"))?;
    }
    entry.remark(record.text_of("OtherInformation"))
}

fn parse_name_type(name_type: &str, strength: &str) -> NameType {
    match name_type.to_ascii_lowercase().as_str() {
        "primary name" | "prime alias" => NameType::Primary,
        _ => NameType::alias(strength.to_ascii_lowercase().starts_with("low")),
    }
}
