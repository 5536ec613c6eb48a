//! A party's `PstlAdr`, from the file to the metadata.

use crate::PaymentsError;
use crate::metadata::METADATA_BYTES_MAX;
use crate::model::Party;
use crate::plan::PaymentView;
use crate::xml::Cursor;
use serde_json::{Map, Value};

/// The elements of an address, and their keys in the metadata.
#[rustfmt::skip]
const PARTS: [(&str, &str); 22] = [
    ("AdrTp", "type"), ("Cd", "type"), ("Id", "type"), ("CareOf", "care_of"), ("Dept", "department"),
    ("SubDept", "sub_department"), ("StrtNm", "street"), ("BldgNb", "house"), ("BldgNm", "building"), ("Flr", "floor"),
    ("UnitNb", "unit"), ("PstBx", "post_box"), ("Room", "room"), ("PstCd", "post_code"), ("TwnNm", "town"),
    ("TwnLctnNm", "town_location"), ("DstrctNm", "district"), ("CtrySubDvsn", "region"), ("Ctry", "country"),
    ("AdrLine", "lines"), ("Issr", "type_issuer"), ("SchmeNm", "type_scheme"),
];
/// The elements that can name a party.
const NAMING_PARTS: [&str; 6] = ["AdrLine", "CareOf", "Dept", "SubDept", "StrtNm", "BldgNm"];
/// What is kept if the whole addresses do not fit.
const ESSENTIAL_KEYS: [&str; 3] = ["town", "region", "country"];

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

/// Adds the parties' addresses to a payment's metadata, as far as they fit.
pub(crate) fn add_to(metadata: String, view: PaymentView<'_>) -> String {
    let PaymentView { batch, payment, .. } = view;
    let ultimate_debtor = match payment.ultimate_debtor == Party::default() {
        true => &batch.ultimate_debtor,
        false => &payment.ultimate_debtor,
    };
    let mut parties = vec![
        ("debtor_postal_address", &batch.debtor),
        ("creditor_postal_address", &payment.creditor),
        ("ultimate_debtor_postal_address", ultimate_debtor),
        ("ultimate_creditor_postal_address", &payment.ultimate_creditor),
    ];
    parties.retain(|(_, party)| !party.postal_address.is_empty());
    if parties.is_empty() {
        return metadata;
    }
    let mut fields: Value = serde_json::from_str(&metadata).expect("the metadata is a JSON object");
    for is_whole in [true, false] {
        for (key, party) in &parties {
            let mut address = address_json(party);
            address.retain(|part, _| is_whole || ESSENTIAL_KEYS.contains(&part.as_str()));
            fields[key] = address.into();
        }
        let text = fields.to_string();
        if text.len() <= METADATA_BYTES_MAX {
            return text;
        }
    }
    metadata
}

/// `lines` is always a list, and another part only if the file repeats it.
fn address_json(party: &Party) -> Map<String, Value> {
    let mut address = Map::new();
    for (_, key) in PARTS {
        let stated = party.postal_address.iter().filter(|(part, _)| *part == key);
        let texts: Vec<&str> = stated.map(|(_, text)| text.as_str()).collect();
        let value = match texts[..] {
            [] => continue,
            [text] if key != "lines" => text.into(),
            _ => texts.into(),
        };
        address.insert(key.to_owned(), value);
    }
    address
}
