//! Reads the `PstlAdr` of a party or a bank.

use bank_files::xml::Cursor;
use payment_model::{Party, PaymentsError};

/// The elements of an address, and their keys in the metadata.
#[rustfmt::skip]
pub(crate) const PARTS: [(&str, &str); 22] = [
    ("AdrTp", "type"), ("Cd", "type"), ("Id", "type"), ("CareOf", "care_of"), ("Dept", "department"),
    ("SubDept", "sub_department"), ("StrtNm", "street"), ("BldgNb", "house"), ("BldgNm", "building"), ("Flr", "floor"),
    ("UnitNb", "unit"), ("PstBx", "post_box"), ("Room", "room"), ("PstCd", "post_code"), ("TwnNm", "town"),
    ("TwnLctnNm", "town_location"), ("DstrctNm", "district"), ("CtrySubDvsn", "region"), ("Ctry", "country"),
    ("AdrLine", "lines"), ("Issr", "type_issuer"), ("SchmeNm", "type_scheme"),
];
/// The elements that can name a party.
const NAMING_PARTS: [&str; 6] = ["AdrLine", "CareOf", "Dept", "SubDept", "StrtNm", "BldgNm"];

pub(crate) fn read(cursor: &mut Cursor<'_>, party: &mut Party) -> Result<(), PaymentsError> {
    cursor.visit_texts(&mut |element, text| {
        let element = element.unwrap_or("AdrLine");
        if NAMING_PARTS.contains(&element) {
            party.address_lines.push(text.clone());
        }
        let known = PARTS.iter().find(|(name, _)| *name == element);
        party
            .postal_address
            .extend(known.map(|(_, key)| ((*key).to_owned(), text)));
    })
}
