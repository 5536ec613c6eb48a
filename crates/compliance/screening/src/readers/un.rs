//! The consolidated list of the UN Security Council, as XML.

use super::builder::{ListBuilder, NameType};
use super::date::{DateOrder, parse_date};
use crate::error::ListError;
use crate::input::xml::Document;
use crate::list::{EntryKind, List, Source};

pub(super) fn read_xml(document: &mut Document<'_>) -> Result<List, ListError> {
    let mut list = ListBuilder::new(document.text.len());
    let root = document.read(&["INDIVIDUAL", "ENTITY"], |record| {
        let (kind, alias_element) = match record.name.as_str() {
            "INDIVIDUAL" => (EntryKind::Individual, "INDIVIDUAL_ALIAS"),
            _ => (EntryKind::Entity, "ENTITY_ALIAS"),
        };
        let entry = list.entry(record.text_of("REFERENCE_NUMBER"), kind)?;
        let parts =
            ["FIRST_NAME", "SECOND_NAME", "THIRD_NAME", "FOURTH_NAME"].map(|part| record.text_of(part));
        entry.name(&parts.join(" "), NameType::Primary)?;
        entry.name(record.text_of("NAME_ORIGINAL_SCRIPT"), NameType::Alias)?;
        for alias in record.children(alias_element) {
            let name_type = NameType::alias(alias.text_of("QUALITY").eq_ignore_ascii_case("low"));
            entry.born(alias.text_of("DATE_OF_BIRTH"))?;
            // One element can hold several spellings.
            for name in alias.text_of("ALIAS_NAME").split(';') {
                entry.name(name, name_type)?;
            }
        }
        for birth in record.children("INDIVIDUAL_DATE_OF_BIRTH") {
            let [date, year, from, to, note] =
                ["DATE", "YEAR", "FROM_YEAR", "TO_YEAR", "NOTE"].map(|part| birth.text_of(part));
            let is_estimate = birth.text_of("TYPE_OF_DATE") == "APPROXIMATELY";
            let stated = [date, year].into_iter().find(|it| !it.is_empty());
            let is_only_note = stated.is_none() && from.is_empty() && to.is_empty();
            entry.birth(
                if is_only_note {
                    note
                } else {
                    stated.unwrap_or_default()
                },
                [from, to],
                is_estimate,
            )?;
            entry.remark(&format!("born {note}"))?;
        }
        for document in record.children("INDIVIDUAL_DOCUMENT") {
            entry.document(document.text_of("TYPE_OF_DOCUMENT"), document.text_of("NUMBER"))?;
        }
        for parent in [
            alias_element,
            "INDIVIDUAL_ADDRESS",
            "ENTITY_ADDRESS",
            "INDIVIDUAL_PLACE_OF_BIRTH",
            "INDIVIDUAL_DOCUMENT",
        ] {
            record
                .grandchildren(parent, "NOTE")
                .try_for_each(|it| entry.remark(it.text()))?;
        }
        for (parent, name) in [
            ("NATIONALITY", "VALUE"),
            ("INDIVIDUAL_PLACE_OF_BIRTH", "COUNTRY"),
            ("INDIVIDUAL_ADDRESS", "COUNTRY"),
            ("ENTITY_ADDRESS", "COUNTRY"),
        ] {
            record
                .grandchildren(parent, name)
                .try_for_each(|it| entry.country(it.text()))?;
        }
        entry.remark(record.text_of("COMMENTS1"))?;
        entry.program(record.text_of("UN_LIST_TYPE"))
    })?;
    list.finish(
        Source::Un,
        parse_date(root.attribute("dateGenerated"), DateOrder::DayFirst),
    )
}
